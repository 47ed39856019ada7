//! Blocking I/O with timeouts for an HTTP or HTTPS connection.

use std::io::{self, BufRead, ErrorKind, Read, Write};
use std::net::Shutdown;
use std::os::fd::AsFd;
use std::time::{Duration, Instant};

use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use zk_secure::tls::TlsServer;

use super::request::{HEAD_BYTES_MAX, HttpRequest, MalformedRequest};
use crate::net::stream::{SocketReadiness, SocketStream};

/// The time allowed for a TLS handshake, and for receiving a request's headers after the first
/// byte.
const HEAD_TIMEOUT: Duration = Duration::from_secs(10);
/// The maximum time spent discarding unread input before a socket is closed.
const LINGER_TIMEOUT: Duration = Duration::from_secs(1);
/// The maximum amount of unread input that is discarded before a socket is closed.
const LINGER_BYTES_MAX: u64 = 4 << 20;

/// A buffered connection to an HTTP client.
pub struct HttpConnection {
    pub stream: SocketStream,
    buffer: Box<[u8]>,
    /// The part of the buffer that has not been consumed yet.
    unread: std::ops::Range<usize>,
    /// How long a single read or write may wait for the client.
    idle_timeout: Duration,
    /// The deadline for the current operation, if it has one.
    deadline: Option<Instant>,
}

impl HttpConnection {
    /// Wraps a newly accepted stream, before any TLS handshake.
    pub fn new(stream: SocketStream, idle_timeout: Duration) -> HttpConnection {
        HttpConnection {
            stream,
            buffer: vec![0; HEAD_BYTES_MAX].into(),
            unread: 0..0,
            idle_timeout,
            deadline: None,
        }
    }

    /// Waits for the first byte and returns whether it starts a TLS handshake.
    ///
    /// # Errors
    /// Fails if the connection is closed or times out.
    pub fn begins_with_tls(&mut self) -> io::Result<bool> {
        loop {
            match self.stream.begins_with_tls()? {
                Some(is_tls) => return Ok(is_tls),
                None => self.wait(PollFlags::POLLIN)?,
            }
        }
    }

    /// Performs the TLS handshake.
    ///
    /// # Errors
    /// Returns an error if the handshake fails or times out.
    pub fn handshake(&mut self, tls: &TlsServer) -> io::Result<()> {
        self.deadline = Some(Instant::now() + HEAD_TIMEOUT);
        self.stream.set_tls(Box::new(tls.open()));
        while let (socket, Some(tls_stream)) = self.stream.parts()
            && !tls_stream.drive_handshake(socket)?
        {
            self.wait(if self.stream.has_tls_output() {
                PollFlags::POLLOUT
            } else {
                PollFlags::POLLIN
            })?;
        }
        self.flush()?;
        self.deadline = None;
        Ok(())
    }

    /// Reads the next request line and its headers.
    ///
    /// Returns `None` if the connection is closed or times out before a request starts.
    ///
    /// # Errors
    /// Fails if the headers are malformed, too large or incomplete, or do not arrive in time.
    pub fn read_request(&mut self) -> Result<Option<HttpRequest>, MalformedRequest> {
        if !self.fill_buf().is_ok_and(|bytes| !bytes.is_empty()) {
            return Ok(None);
        }

        self.deadline = Some(Instant::now() + HEAD_TIMEOUT);
        let mut head = Vec::new();
        let mut has_request_line = false;
        loop {
            let start = head.len();
            let bytes_left = HEAD_BYTES_MAX - head.len();
            let read = self.take(bytes_left as u64).read_until(b'\n', &mut head);
            match (read, &head[start..]) {
                (Err(_), _) => return Err((408, "timed out reading the request headers")),
                (_, b"\n" | b"\r\n") if has_request_line => break,
                (_, b"\n" | b"\r\n") => {}
                (_, [.., b'\n']) => has_request_line = true,
                _ if head.len() < HEAD_BYTES_MAX => {
                    return Err((400, "the request headers are incomplete"));
                }
                _ => {
                    return Err((
                        if has_request_line { 431 } else { 414 },
                        "the request headers exceed 8 KiB",
                    ));
                }
            }
        }

        self.deadline = None;
        HttpRequest::parse(&head).map(Some)
    }

    /// Closes the connection gracefully.
    ///
    /// Unread input is discarded first. Otherwise the kernel would reset the connection, and the
    /// client could lose the response.
    pub fn close(mut self) {
        self.stream.send_close_notify();
        if self.stream.socket().shutdown(Shutdown::Write).is_ok() {
            self.deadline = Some(Instant::now() + LINGER_TIMEOUT);
            let _ = io::copy(&mut self.take(LINGER_BYTES_MAX), &mut io::sink());
        }
    }

    fn wait(&mut self, event: PollFlags) -> io::Result<()> {
        let remaining =
            self.deadline.map(|deadline| deadline.saturating_duration_since(Instant::now()));
        let limit =
            remaining.map_or(self.idle_timeout, |remaining| remaining.min(self.idle_timeout));
        let mut fds = [PollFd::new((*self.stream.socket()).as_fd(), event)];
        match poll(&mut fds, PollTimeout::try_from(limit).unwrap_or(PollTimeout::MAX)) {
            Ok(1..) | Err(nix::Error::EINTR) if !limit.is_zero() => Ok(()),
            _ => Err(ErrorKind::TimedOut.into()),
        }
    }

    fn retry_write<T>(
        &mut self,
        mut write: impl FnMut(&mut SocketStream) -> io::Result<T>,
    ) -> io::Result<T> {
        loop {
            match write(&mut self.stream) {
                Err(error) if error.kind() == ErrorKind::WouldBlock => {
                    self.wait(PollFlags::POLLOUT)?
                }
                other => return other,
            }
        }
    }
}

impl BufRead for HttpConnection {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        while self.unread.is_empty() {
            match self.stream.read(&mut self.buffer, &mut SocketReadiness::default())? {
                Some(0) => break,
                Some(count) => self.unread = 0..count,
                None => self.wait(PollFlags::POLLIN)?,
            }
        }
        Ok(&self.buffer[self.unread.clone()])
    }

    fn consume(&mut self, count: usize) {
        self.unread.start += count;
    }
}

impl Read for HttpConnection {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        let count = self.fill_buf()?.read(into)?;
        self.consume(count);
        Ok(count)
    }
}

impl Write for HttpConnection {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.retry_write(|stream| stream.write(bytes))
    }

    fn flush(&mut self) -> io::Result<()> {
        self.retry_write(SocketStream::flush)
    }
}
