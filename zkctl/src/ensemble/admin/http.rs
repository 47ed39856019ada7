//! Parses an HTTP/1.1 response (RFC 9112) from any reader, using bounded memory.

use std::io::{self, BufRead, Read, Write};

/// The maximum size of the response headers, and of a chunk's size line.
const HEAD_BYTES_MAX: u64 = 32 << 10;

/// The maximum number of response headers.
const HEADERS_MAX: usize = 128;

/// The maximum size of a body that is read into memory. A server's metrics take less than 1 MiB.
const BODY_BYTES_MAX: u64 = 16 << 20;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AdminResponse {
    pub status: u16,
    /// The body, with invalid UTF-8 replaced by U+FFFD.
    pub body: String,
}

fn invalid(reason: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, reason)
}

fn truncated() -> io::Error {
    invalid("the response is incomplete")
}

/// The status and the relevant headers of a response.
pub struct ResponseHead {
    pub status: u16,
    /// The `last_zxid` header, which accompanies a snapshot.
    pub last_zxid: Option<String>,
    length: Option<u64>,
    is_chunked: bool,
}

/// Reads a complete response. A malformed response causes an `InvalidData` error.
pub fn read(reader: &mut impl BufRead) -> io::Result<AdminResponse> {
    head(reader)?.read_body(reader)
}

/// Reads the status line and the headers.
pub fn head(reader: &mut impl BufRead) -> io::Result<ResponseHead> {
    let mut head = reader.take(HEAD_BYTES_MAX);
    if head.fill_buf()?.is_empty() {
        return Err(invalid("the server closed the connection without responding"));
    }
    let mut bytes = Vec::new();
    while head.read_until(b'\n', &mut bytes)? > 0 {
        let mut slots = [httparse::EMPTY_HEADER; HEADERS_MAX];
        let mut response = httparse::Response::new(&mut slots);
        let status = response.parse(&bytes).map_err(|_| invalid("the response is not HTTP"))?;
        if status.is_complete() {
            return ResponseHead::new(&response);
        }
    }
    Err(invalid("the response is incomplete, or its headers are too long"))
}

impl ResponseHead {
    fn new(response: &httparse::Response<'_, '_>) -> io::Result<ResponseHead> {
        let value = |name: &str| {
            let header =
                response.headers.iter().rfind(|header| header.name.eq_ignore_ascii_case(name));
            header.map(|header| String::from_utf8_lossy(header.value).into_owned())
        };
        let length = value("content-length").map(|length| length.parse()).transpose();
        Ok(ResponseHead {
            status: response.code.expect("a complete response has a status"),
            last_zxid: value("last_zxid"),
            length: length.map_err(|_| invalid("the Content-Length header is not a number"))?,
            is_chunked: value("transfer-encoding")
                .is_some_and(|name| name.eq_ignore_ascii_case("chunked")),
        })
    }

    /// Reads the body into memory.
    pub fn read_body(&self, reader: &mut impl BufRead) -> io::Result<AdminResponse> {
        let mut body = Vec::new();
        self.copy_body(reader, &mut body, BODY_BYTES_MAX)?;
        Ok(AdminResponse { status: self.status, body: String::from_utf8_lossy(&body).into_owned() })
    }

    /// Copies the body to `writer`. Fails if the body is larger than `bytes_max`.
    pub fn copy_body(
        &self,
        reader: &mut impl BufRead,
        writer: &mut dyn Write,
        bytes_max: u64,
    ) -> io::Result<()> {
        let mut body = BodySink { writer, bytes: 0, bytes_max };
        if self.is_chunked {
            copy_chunks(reader, &mut body)
        } else if let Some(length) = self.length {
            body.append(reader, length)
        } else {
            let bytes = io::copy(&mut reader.take(bytes_max.saturating_add(1)), body.writer)?;
            body.count(bytes)
        }
    }
}

/// Reads a line and strips its line ending. The caller must limit the length of `reader`.
fn line(reader: &mut impl BufRead) -> io::Result<String> {
    let mut bytes = Vec::new();
    reader.read_until(b'\n', &mut bytes)?;
    match bytes.last() {
        Some(b'\n') => Ok(String::from_utf8_lossy(&bytes).trim_end().to_owned()),
        _ => Err(truncated()),
    }
}

/// The destination of a response body, with a size limit.
struct BodySink<'a> {
    writer: &'a mut dyn Write,
    bytes: u64,
    bytes_max: u64,
}

impl BodySink<'_> {
    fn count(&mut self, more_bytes: u64) -> io::Result<()> {
        self.bytes = self.bytes.saturating_add(more_bytes);
        if self.bytes > self.bytes_max {
            Err(invalid(&format!("the response contains more than {} MiB", self.bytes_max >> 20)))
        } else {
            Ok(())
        }
    }

    fn append(&mut self, reader: &mut impl BufRead, bytes: u64) -> io::Result<()> {
        self.count(bytes)?;
        if io::copy(&mut reader.take(bytes), self.writer)? == bytes {
            Ok(())
        } else {
            Err(truncated())
        }
    }
}

/// Copies a body with chunked transfer encoding, which ZooKeeper and proxies use for long
/// responses.
fn copy_chunks(reader: &mut impl BufRead, body: &mut BodySink<'_>) -> io::Result<()> {
    loop {
        let size = line(&mut reader.take(HEAD_BYTES_MAX))?;
        let size = size.split(';').next().unwrap_or_default();
        match u64::from_str_radix(size, 16)
            .map_err(|_| invalid("a response chunk has an invalid size"))?
        {
            0 => return Ok(()),
            bytes => body.append(reader, bytes)?,
        }
        if !line(&mut reader.take(2))?.is_empty() {
            return Err(invalid("a response chunk is longer than its declared size"));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ANSWERS: [&str; 2] = [
        "HTTP/1.1 503 No\r\ncontent-LENGTH: 5\r\n\r\nhello",
        "HTTP/1.1 503 No\r\nTransfer-Encoding: chunked\r\n\r\n2;x\r\nhe\r\n3\r\nllo\r\n0\r\n",
    ];

    #[test]
    fn a_body_ends_in_three_ways() {
        for text in [ANSWERS[0], ANSWERS[1], "HTTP/1.0 503\r\n\r\nhello"] {
            let expected = AdminResponse { status: 503, body: "hello".to_owned() };
            assert_eq!(read(&mut text.as_bytes()).unwrap(), expected, "{text}");
        }
    }

    #[test]
    fn a_part_of_an_answer_is_an_error_and_no_changed_byte_panics() {
        for text in ANSWERS.map(str::as_bytes) {
            for index in 0..text.len() {
                assert!(read(&mut &text[..index]).is_err(), "{index}");
                for byte in 0..=u8::MAX {
                    let mut changed = text.to_vec();
                    changed[index] = byte;
                    drop(read(&mut &changed[..]));
                }
            }
        }
    }

    #[test]
    fn an_endless_answer_is_refused() {
        for (start, reason) in [
            ("", "not HTTP"),
            ("HTTP/1.1 200 OK\r\n", "too long"),
            ("HTTP/1.1 200 OK\r\n\r\n", "more than 16 MiB"),
            ("HTTP/1.1 200 OK\r\nContent-Length: 99999999999\r\n\r\n", "more than 16 MiB"),
            ("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\nfffffffff\r\n", "more than"),
        ] {
            let mut endless = io::BufReader::new(start.as_bytes().chain(io::repeat(b'a')));
            let error = read(&mut endless).unwrap_err().to_string();
            assert!(error.contains(reason), "{start}: {error}");
        }
    }
}
