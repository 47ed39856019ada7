//! A response. Each one has a length, and headers that keep a browser from caching, guessing or framing it.

use std::borrow::Cow;
use std::fmt::Write as _;
use std::fs::File;
use std::io::{self, Read, Write};

use crate::json::{Json, object};
use crate::sys::clock;
use crate::sys::date::Date;

/// The console may load its own files and call its own server, and nothing else.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; \
    connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; \
    require-trusted-types-for 'script'";
/// The challenge of a 401. For `digest` a browser would open its own dialog, for HTTP's scheme of that name.
const CHALLENGE: &str = "ZooKeeper realm=\"zk-agent\"";
/// A body up to this size is sent in one write with its head.
const SINGLE_WRITE_BYTES_MAX: usize = 16 << 10;

/// What follows the head.
#[derive(Debug)]
pub enum Content {
    /// Text in memory.
    Text(Cow<'static, str>),
    /// This many bytes of a file, from its position on.
    File(File, u64),
}

#[derive(Debug)]
pub struct Response {
    pub status: u16,
    /// Its body.
    pub content: Content,
    /// Header lines, each with its end.
    headers: String,
}

impl Response {
    /// A response with a body of this type.
    pub fn new(status: u16, media_type: &str, content: Content) -> Response {
        Response { status, content, headers: format!("Content-Type: {media_type}\r\n") }
    }

    /// A response with a text of this type.
    pub fn text(status: u16, media_type: &str, text: impl Into<Cow<'static, str>>) -> Response {
        Response::new(status, media_type, Content::Text(text.into()))
    }

    /// A response with compact JSON.
    pub fn json(status: u16, value: &Json) -> Response {
        Response::text(status, "application/json", value.compact())
    }

    /// A failure with its reason.
    pub fn error(status: u16, reason: impl ToString) -> Response {
        Response::json(status, &object! { "error": reason.to_string() })
    }

    /// Adds a header field. Neither part may come from a caller.
    pub fn with(mut self, name: &str, value: impl std::fmt::Display) -> Response {
        let _ = write!(self.headers, "{name}: {value}\r\n");
        self
    }

    /// Whether the body is a file. Only a backup is sent as one.
    pub fn is_download(&self) -> bool {
        matches!(self.content, Content::File(..))
    }

    /// The bytes of memory that its body holds.
    pub fn memory_bytes(&self) -> usize {
        if let Content::Text(Cow::Owned(text)) = &self.content { text.len() } else { 0 }
    }

    /// Sends it; for HEAD without its body.
    ///
    /// # Errors
    /// When the connection is broken, or the other side does not read.
    pub fn send(self, out: &mut impl Write, has_body: bool, keeps_alive: bool) -> io::Result<()> {
        let mut response = self.with("Date", Date::from_ms(clock::now().wall_ms).http());
        if response.status == 401 {
            response = response.with("WWW-Authenticate", CHALLENGE);
        }

        let Response { status, content, headers } = response;
        let length = match &content {
            Content::Text(text) => text.len() as u64,
            Content::File(_, length) => *length,
        };
        let head = format!(
            "HTTP/1.1 {status} {}\r\n{headers}Content-Length: {length}\r\n\
             Cache-Control: no-store\r\n\
             X-Content-Type-Options: nosniff\r\nReferrer-Policy: no-referrer\r\n\
             Content-Security-Policy: {POLICY}\r\n{}\r\n",
            reason_phrase(status),
            if keeps_alive { "" } else { "Connection: close\r\n" },
        );

        match content {
            _ if !has_body => out.write_all(head.as_bytes())?,
            Content::Text(text) if text.len() <= SINGLE_WRITE_BYTES_MAX => {
                out.write_all((head + &text).as_bytes())?;
            }
            Content::Text(text) => {
                out.write_all(head.as_bytes())?;
                out.write_all(text.as_bytes())?;
            }
            Content::File(file, _) => {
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
