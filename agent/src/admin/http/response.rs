//! Builds and sends HTTP responses.
//!
//! Every response has a `Content-Length`, and headers that stop browsers from caching it, sniffing
//! its content type or embedding it in a frame.

use std::borrow::Cow;
use std::fmt::Write as _;
use std::fs::File;
use std::io::{self, Read, Write};

use crate::json::{Json, object};
use crate::sys::clock;
use crate::sys::date;

/// The content security policy, which lets the console load only its own files and call only its
/// own server.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; \
    connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; \
    require-trusted-types-for 'script'";
/// The challenge sent with status 401. It does not name the `digest` scheme, because browsers would
/// mistake that for HTTP Digest authentication and open their own login dialog.
const CHALLENGE: &str = "ZooKeeper realm=\"zk-agent\"";
/// The largest body that is sent in the same write as the headers.
const SINGLE_WRITE_BYTES_MAX: usize = 16 << 10;

#[derive(Debug)]
pub enum ResponseBody {
    Text(Cow<'static, str>),
    /// A file and the number of bytes to send, starting at its current position.
    File(File, u64),
}

#[derive(Debug)]
pub struct HttpResponse {
    pub status: u16,
    pub content: ResponseBody,
    /// The header lines, each terminated by CRLF.
    headers: String,
}

impl HttpResponse {
    pub fn new(status: u16, media_type: &str, content: ResponseBody) -> HttpResponse {
        HttpResponse { status, content, headers: format!("Content-Type: {media_type}\r\n") }
    }

    /// Creates a response with a text body of the given media type.
    pub fn text(status: u16, media_type: &str, text: impl Into<Cow<'static, str>>) -> HttpResponse {
        HttpResponse::new(status, media_type, ResponseBody::Text(text.into()))
    }

    /// Creates a response with a compact JSON body.
    pub fn json(status: u16, value: &Json) -> HttpResponse {
        HttpResponse::text(status, "application/json", value.compact())
    }

    /// Creates a JSON response with `reason` in its `error` field.
    pub fn error(status: u16, reason: impl ToString) -> HttpResponse {
        HttpResponse::json(status, &object! { "error": reason.to_string() })
    }

    /// Adds a header. The name and value are not escaped, so they must not come from the request.
    pub fn with_header(mut self, name: &str, value: impl std::fmt::Display) -> HttpResponse {
        let _ = write!(self.headers, "{name}: {value}\r\n");
        self
    }

    /// Returns whether the body is a file, which is the case only for backups.
    pub fn is_download(&self) -> bool {
        matches!(self.content, ResponseBody::File(..))
    }

    /// Returns the amount of heap memory that the body uses.
    pub fn memory_bytes(&self) -> usize {
        if let ResponseBody::Text(Cow::Owned(text)) = &self.content { text.len() } else { 0 }
    }

    /// Writes the response to `out`. Set `has_body` to false for a `HEAD` request.
    ///
    /// # Errors
    /// Fails if the connection breaks or the client stops reading.
    pub fn send(self, out: &mut impl Write, has_body: bool, keep_alive: bool) -> io::Result<()> {
        let mut response = self.with_header("Date", date::format(clock::now().wall_ms, date::HTTP));
        if response.status == 401 {
            response = response.with_header("WWW-Authenticate", CHALLENGE);
        }

        let HttpResponse { status, content, headers } = response;
        let length = match &content {
            ResponseBody::Text(text) => text.len() as u64,
            ResponseBody::File(_, length) => *length,
        };
        let head = format!(
            "HTTP/1.1 {status} {}\r\n{headers}Content-Length: {length}\r\n\
             Cache-Control: no-store\r\n\
             X-Content-Type-Options: nosniff\r\nReferrer-Policy: no-referrer\r\n\
             Content-Security-Policy: {POLICY}\r\n{}\r\n",
            reason_phrase(status),
            if keep_alive { "" } else { "Connection: close\r\n" },
        );

        match content {
            _ if !has_body => out.write_all(head.as_bytes())?,
            ResponseBody::Text(text) if text.len() <= SINGLE_WRITE_BYTES_MAX => {
                out.write_all((head + &text).as_bytes())?;
            }
            ResponseBody::Text(text) => {
                out.write_all(head.as_bytes())?;
                out.write_all(text.as_bytes())?;
            }
            ResponseBody::File(file, _) => {
                out.write_all(head.as_bytes())?;
                if io::copy(&mut file.take(length), out)? < length {
                    return Err(io::ErrorKind::UnexpectedEof.into());
                }
            }
        }
        out.flush()
    }
}

fn reason_phrase(status: u16) -> &'static str {
    match status {
        200 => "OK",
        302 => "Found",
        400 => "Bad Request",
        401 => "Unauthorized",
        403 => "Forbidden",
        404 => "Not Found",
        405 => "Method Not Allowed",
        408 => "Request Timeout",
        409 => "Conflict",
        413 => "Content Too Large",
        414 => "URI Too Long",
        429 => "Too Many Requests",
        431 => "Request Header Fields Too Large",
        503 => "Service Unavailable",
        505 => "HTTP Version Not Supported",
        _ => "Server Error",
    }
}
