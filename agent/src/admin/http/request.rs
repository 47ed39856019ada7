//! Parses the head of an HTTP request, which consists of the request line and the headers.

use std::str::FromStr;

use httparse::Status;
use percent_encoding::percent_decode_str;

use super::response::HttpResponse;

/// The maximum combined size of the request line and headers. It also bounds the number of headers.
pub const HEAD_BYTES_MAX: usize = 8 << 10;

/// The HTTP status code and error message for a malformed request.
pub type MalformedRequest = (u16, &'static str);

/// The way in which the end of a request body is determined.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BodyFraming {
    /// The body has this many bytes. The length is 0 if there is no body.
    Length(u64),
    /// The body uses chunked transfer encoding.
    Chunked,
}

/// A parsed HTTP request, without its body.
#[derive(Clone, PartialEq, Eq)]
pub struct HttpRequest {
    pub method: String,
    /// The percent-decoded path.
    pub path: String,
    /// The percent-decoded query parameters.
    pub query: Vec<(String, String)>,
    /// The header fields, with lowercase names.
    fields: Vec<(String, String)>,
    pub framing: BodyFraming,
    /// Whether the connection may stay open after the response.
    pub keep_alive: bool,
}

impl HttpRequest {
    /// Returns whether a body follows the headers.
    pub fn has_body(&self) -> bool {
        self.framing != BodyFraming::Length(0)
    }

    /// Parses the request line and the headers, which end at the first empty line.
    ///
    /// # Errors
    /// Fails if the request is malformed or ambiguous.
    pub fn parse(head: &[u8]) -> Result<HttpRequest, MalformedRequest> {
        let mut slots = vec![httparse::EMPTY_HEADER; head.split(|byte| *byte == b'\n').count()];
        let mut request = httparse::Request::new(&mut slots);
        let status = request.parse(head).map_err(|error| syntax_error(error, head))?;
        let (Status::Complete(_), Some(method), Some(mut target)) =
            (status, request.method, request.path)
        else {
            return Err((400, "the request headers are incomplete"));
        };
        let is_http_1_1 = request.version == Some(1);

        let field = |header: &httparse::Header<'_>| {
            (header.name.to_ascii_lowercase(), String::from_utf8_lossy(header.value).into_owned())
        };
        let mut fields: Vec<_> = request.headers.iter().map(field).collect();
        let count = |name: &str| fields.iter().filter(|(key, _)| key == name).count();
        if count("host") > 1 || count("authorization") > 1 {
            return Err((400, "duplicate Host or Authorization header"));
        }
        if count("host") == 0 && is_http_1_1 {
            return Err((400, "the Host header is missing"));
        }
        let framing = framing(&fields, is_http_1_1)?;

        if let Some(rest) =
            ["http://", "https://"].iter().find_map(|scheme| target.strip_prefix(scheme))
        {
            let (host, path) = rest.find('/').map_or((rest, "/"), |index| rest.split_at(index));
            fields.insert(0, ("host".to_owned(), host.to_owned()));
            target = path;
        }
        let (path, query) = target.split_once('?').unwrap_or((target, ""));
        let arguments = query.split('&').filter(|pair| !pair.is_empty()).map(|pair| {
            let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
            Ok((
                percent_decode(&name.replace('+', " "))?,
                percent_decode(&value.replace('+', " "))?,
            ))
        });

        let requests_close = |(name, value): &(String, String)| {
            name == "connection" && value.to_ascii_lowercase().contains("close")
        };
        Ok(HttpRequest {
            method: method.to_owned(),
            path: percent_decode(path)?,
            query: arguments.collect::<Result<_, _>>()?,
            keep_alive: is_http_1_1 && !fields.iter().any(requests_close),
            fields,
            framing,
        })
    }

    /// Returns all values of a header. `name` must be lowercase.
    pub fn headers<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a str> {
        self.fields.iter().filter(move |(key, _)| key == name).map(|(_, value)| value.as_str())
    }

    /// Returns the first value of a header. `name` must be lowercase.
    pub fn header<'a>(&'a self, name: &'a str) -> Option<&'a str> {
        self.headers(name).next()
    }

    /// Returns the value of a query parameter.
    pub fn query_param(&self, name: &str) -> Option<&str> {
        self.query.iter().find(|(key, _)| key == name).map(|(_, value)| value.as_str())
    }

    /// Parses a numeric query parameter. Returns `default` if the parameter is absent.
    ///
    /// # Errors
    /// Returns a 400 response if the value is not a number or is out of range.
    pub fn numeric_param<T: FromStr>(&self, name: &str, default: T) -> Result<T, HttpResponse> {
        let Some(text) = self.query_param(name) else { return Ok(default) };
        let reason = || format!("{name}={text} is not a valid number or is out of range");
        text.parse().map_err(|_| HttpResponse::error(400, reason()))
    }
}

fn syntax_error(error: httparse::Error, head: &[u8]) -> MalformedRequest {
    use httparse::Error::{HeaderName, HeaderValue, Version};
    let third_word = head.split(|byte| *byte == b' ').nth(2).unwrap_or_default();
    match error {
        Version if third_word.starts_with(b"HTTP/") => (505, "use HTTP/1.1"),
        HeaderName | HeaderValue => (400, "a header line must have the form NAME: VALUE"),
        _ => (400, "the request line must have the form METHOD TARGET HTTP/1.1"),
    }
}

fn framing(
    fields: &[(String, String)],
    is_http_1_1: bool,
) -> Result<BodyFraming, MalformedRequest> {
    let is_framing = |name: &str| name == "content-length" || name == "transfer-encoding";
    let mut headers = fields.iter().filter(|(name, _)| is_framing(name));
    match (headers.next(), headers.next()) {
        (None, _) => Ok(BodyFraming::Length(0)),
        (Some(_), Some(_)) => {
            Err((400, "send only one Content-Length or Transfer-Encoding header"))
        }
        (Some((name, value)), None) if name == "content-length" => {
            let is_digits = value.bytes().all(|byte| byte.is_ascii_digit());
            match value.parse::<u64>() {
                Ok(length) if is_digits => Ok(BodyFraming::Length(length)),
                _ => Err((400, "Content-Length is not a number")),
            }
        }
        (Some((_, value)), None) if value.eq_ignore_ascii_case("chunked") && is_http_1_1 => {
            Ok(BodyFraming::Chunked)
        }
        _ => Err((400, "unsupported Transfer-Encoding; use chunked with HTTP/1.1")),
    }
}

fn percent_decode(text: &str) -> Result<String, MalformedRequest> {
    let decoded = percent_decode_str(text).decode_utf8().ok();
    // The decoder leaves an invalid escape unchanged, and shortens each valid one by two bytes.
    let decoded_bytes = text.len().saturating_sub(2 * text.matches('%').count());
    let decoded = decoded.filter(|decoded| decoded.len() == decoded_bytes);
    decoded.map(String::from).ok_or((400, "the URL is not valid percent-encoded UTF-8"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn targets_and_fields_are_decoded() {
        let head = b"\r\nGET http://h:1/a%2Fb?x=%C3%A4+%2B&y HTTP/1.1\r\nHOST: z\r\nA:  b \r\n\r\n";
        let request = HttpRequest::parse(head).ok().unwrap();
        assert_eq!((&*request.path, request.query_param("x")), ("/a/b", Some("ä +")));
        assert_eq!((request.header("host"), request.header("a")), (Some("h:1"), Some("b")));
        assert_eq!((request.query_param("y"), request.keep_alive), (Some(""), true));
        assert!(!HttpRequest::parse(b"GET / HTTP/1.0\n\n").ok().unwrap().keep_alive);
    }

    #[test]
    fn ambiguous_headers_are_refused() {
        for fields in [
            "Content-Length: 1\r\nTransfer-Encoding: chunked",
            "Content-Length: 1\r\nContent-Length: 1",
            "Content-Length: +1",
            "Content-Length: 1, 1",
            "Content-Length: 99999999999999999999",
            "Content-Length : 1",
            "Transfer-Encoding: gzip, chunked",
            "A: b\r\n Content-Length: 1",
            "A: b\rContent-Length: 1",
            "Host: second",
        ] {
            let head = format!("POST / HTTP/1.1\r\nHost: h\r\n{fields}\r\n\r\n");
            assert_eq!(
                HttpRequest::parse(head.as_bytes()).err().map(|e| e.0),
                Some(400),
                "{fields:?}"
            );
        }
    }

    #[test]
    fn any_number_of_headers_fits_within_the_size_limit() {
        let head = format!("GET / HTTP/1.1\r\nHost: h\r\n{}\r\n", "A: b\r\n".repeat(1000));
        assert_eq!(HttpRequest::parse(head.as_bytes()).ok().unwrap().headers("a").count(), 1000);
    }

    #[test]
    fn malformed_request_lines_are_refused() {
        for target in ["/%", "/%4", "/%41%zz", "/%ff", "/a b", "/\x01"] {
            let head = format!("GET {target} HTTP/1.1\r\nHost: h\r\n\r\n");
            assert_eq!(HttpRequest::parse(head.as_bytes()).err().unwrap().0, 400, "{target}");
        }
    }

    #[test]
    fn each_kind_of_malformed_head_gets_its_own_explanation() {
        for (head, status, text) in [
            ("GET / HTTP/1.1\nHost: h\n", 400, "incomplete"),
            ("GET / HTTP/2.0\n\n", 505, "use HTTP/1.1"),
            ("GET / FTP/1.1\n\n", 400, "the request line"),
            ("GET / HTTP/1.1\n\n", 400, "Host header is missing"),
            ("GET / HTTP/1.0\nno colon\n\n", 400, "a header line"),
            ("GET / HTTP/1.0\nAuthorization: ip\nAuthorization: x509\n\n", 400, "duplicate"),
            (
                "POST / HTTP/1.0\nTransfer-Encoding: chunked\n\n",
                400,
                "unsupported Transfer-Encoding",
            ),
            ("GET /%zz HTTP/1.0\n\n", 400, "percent-encoded"),
            ("GET /?a=%4 HTTP/1.0\n\n", 400, "percent-encoded"),
            ("GET /?%ff HTTP/1.0\n\n", 400, "percent-encoded"),
        ] {
            let refusal = HttpRequest::parse(head.as_bytes()).err().expect(head);
            assert!(refusal.0 == status && refusal.1.contains(text), "{head:?}: {refusal:?}");
        }
    }

    #[test]
    fn only_the_connection_header_ends_a_persistent_connection() {
        for (field, keep_alive) in
            [("Connection: TE, Close", false), ("Connection: keep-alive", true), ("A: close", true)]
        {
            let head = format!("GET / HTTP/1.1\nHost: h\n{field}\n\n");
            assert_eq!(
                HttpRequest::parse(head.as_bytes()).unwrap().keep_alive,
                keep_alive,
                "{field}"
            );
        }
    }
}
