//! Reads HTTP request bodies. A body is read only after the request has been authorized.

use std::io::{self, BufRead, ErrorKind, Read, Write};

use super::request::{BodyFraming, HttpRequest};

/// The maximum length of a chunk size line or a trailer line.
const LINE_BYTES_MAX: u64 = 1024;
/// The maximum number of trailer lines.
const TRAILERS_MAX: usize = 32;

/// A request body that is read from the connection on demand.
pub struct RequestBody<'a, L> {
    connection: &'a mut L,
    /// The body's framing, or `None` if there is nothing left to read.
    framing: Option<BodyFraming>,
    /// Whether the caller is waiting for `100 Continue` before it sends the body.
    expects_continue: bool,
    /// Returns whether the request is still authorized after its body has arrived.
    is_still_authorized: &'a dyn Fn() -> bool,
}

impl<'a, L: BufRead + Write> RequestBody<'a, L> {
    /// Prepares to read the body of `request`, whose headers have just been read from `connection`.
    pub fn new(request: &HttpRequest, connection: &'a mut L) -> RequestBody<'a, L> {
        let expects_continue = request
            .header("expect")
            .is_some_and(|value| value.eq_ignore_ascii_case("100-continue"));
        let framing = request.has_body().then_some(request.framing);
        RequestBody { connection, framing, expects_continue, is_still_authorized: &|| true }
    }

    /// Makes [`Self::copy_to`] fail unless `is_still_authorized` holds once the body has arrived.
    pub fn confirmed_by(self, is_still_authorized: &'a dyn Fn() -> bool) -> RequestBody<'a, L> {
        RequestBody { is_still_authorized, ..self }
    }

    /// Returns whether the entire body has been read, so that the connection can be reused.
    pub fn is_consumed(&self) -> bool {
        self.framing.is_none()
    }

    /// Copies the body to `out` and returns its length. Call this at most once.
    ///
    /// # Errors
    /// Returns `FileTooLarge` if the body exceeds `bytes_max`, and `InvalidData` if its chunked
    /// encoding is malformed. Returns `PermissionDenied` if the request is no longer authorized. I/O
    /// errors from the connection or from `out` are passed on.
    pub fn copy_to(&mut self, out: &mut impl Write, bytes_max: u64) -> io::Result<u64> {
        let Some(framing) = self.framing else { return Ok(0) };
        if matches!(framing, BodyFraming::Length(length) if length > bytes_max) {
            return Err(ErrorKind::FileTooLarge.into());
        }

        if self.expects_continue {
            self.connection.write_all(b"HTTP/1.1 100 Continue\r\n\r\n")?;
            self.connection.flush()?;
        }

        let length = match framing {
            BodyFraming::Length(length) => self.copy_exactly(out, length)?,
            BodyFraming::Chunked => self.copy_chunks(out, bytes_max)?,
        };
        self.framing = None;
        if !(self.is_still_authorized)() {
            let reason = "the caller's certificate or login can no longer be confirmed";
            return Err(io::Error::new(ErrorKind::PermissionDenied, reason));
        }
        Ok(length)
    }

    fn copy_exactly(&mut self, out: &mut impl Write, length: u64) -> io::Result<u64> {
        let copied = io::copy(&mut self.connection.take(length), out)?;
        if copied == length { Ok(length) } else { Err(ErrorKind::UnexpectedEof.into()) }
    }

    fn copy_chunks(&mut self, out: &mut impl Write, bytes_max: u64) -> io::Result<u64> {
        let mut total = 0;
        loop {
            let line = self.read_line()?;
            let digits = line
                .split(';')
                .next()
                .filter(|size| size.bytes().all(|byte| byte.is_ascii_hexdigit()));
            match digits.and_then(|digits| u64::from_str_radix(digits, 16).ok()) {
                None => return Err(malformed()),
                Some(0) => break,
                Some(length) if length > bytes_max - total => {
                    return Err(ErrorKind::FileTooLarge.into());
                }
                Some(length) => total += self.copy_exactly(out, length)?,
            }
            if !self.read_line()?.is_empty() {
                return Err(malformed());
            }
        }

        for _ in 0..=TRAILERS_MAX {
            if self.read_line()?.is_empty() {
                return Ok(total);
            }
        }
        Err(malformed())
    }

    fn read_line(&mut self) -> io::Result<String> {
        let mut line = String::new();
        self.connection.take(LINE_BYTES_MAX).read_line(&mut line)?;
        line.strip_suffix("\r\n").map(str::to_owned).ok_or_else(malformed)
    }
}

fn malformed() -> io::Error {
    io::Error::new(ErrorKind::InvalidData, "invalid chunked encoding")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn chunked(bytes: &str, bytes_max: u64) -> Result<Vec<u8>, ErrorKind> {
        let request =
            HttpRequest::parse(b"POST / HTTP/1.1\nHost: h\nTransfer-Encoding: chunked\n\n");
        let mut connection = io::Cursor::new(bytes.as_bytes().to_vec());
        let mut out = Vec::new();
        let copied =
            RequestBody::new(&request.ok().unwrap(), &mut connection).copy_to(&mut out, bytes_max);
        copied.map(|_| out).map_err(|error| error.kind())
    }

    #[test]
    fn chunks_are_joined_within_the_bound() {
        let body = "2;x=y\r\nab\r\nA\r\n0123456789\r\n0\r\nA: b\r\n\r\n";
        assert_eq!(chunked(body, 12).unwrap(), b"ab0123456789");
        assert_eq!(chunked(body, 11), Err(ErrorKind::FileTooLarge));
        assert_eq!(chunked("5\r\nab", 99), Err(ErrorKind::UnexpectedEof));
        for wrong in ["+2\r\nab\r\n0\r\n\r\n", "2\nab\r\n0\r\n\r\n", "1\r\nab\r\n0\r\n\r\n", "\r\n"]
        {
            assert_eq!(chunked(wrong, 99), Err(ErrorKind::InvalidData), "{wrong:?}");
        }
    }
}
