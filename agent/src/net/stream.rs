//! Provides a nonblocking byte stream with optional TLS, for both client and peer connections.
//!
//! This module handles socket readiness, short reads and the graceful shutdown of TLS.

use std::io::{self, ErrorKind, IoSlice, Read, Write};
use std::os::fd::AsFd;

use mio::event::Event;
use mio::net::TcpStream;
use nix::sys::socket::{setsockopt, sockopt};
use zk_secure::tls::{CertificateDer, Error, TlsStream};

/// The first byte of a TLS connection. Without TLS, a client starts with a byte from 0 to 3 or a
/// letter. A server starts with 0 (quorum packets and legacy votes), 0xff (votes) or 0x5f (SASL).
pub const TLS_FIRST_BYTE: u8 = 0x16;
/// The maximum number of reads used to drain a closing connection, so that its last reply is not
/// lost.
const LAST_READS_MAX: usize = 16;

/// The TLS state after a handshake step, and whether the handshake is complete.
pub type HandshakeStepResult = (Box<TlsStream>, Result<bool, Error>);

/// A TCP socket with an optional TLS layer.
#[derive(Debug)]
pub struct SocketStream {
    socket: TcpStream,
    tls: Option<Box<TlsStream>>,
}

/// A socket's readiness as reported by the edge-triggered poll, and the work queues that it is in.
#[derive(Debug, Default)]
pub struct SocketReadiness {
    /// Whether the socket may have data to read.
    pub readable: bool,
    /// Whether the remote end has closed its side. The socket must then be read to the end.
    pub hung_up: bool,
    /// Whether the send buffer is full. Writing must then wait for a writable event.
    pub blocked: bool,
    /// Whether the connection is queued for reading.
    pub in_ready: bool,
    /// Whether the connection is queued for flushing.
    pub in_dirty: bool,
}

impl SocketReadiness {
    /// Records an event, and returns whether the socket should be read.
    #[inline]
    pub fn on_event(&mut self, event: &Event) -> bool {
        let hung_up = event.is_read_closed() || event.is_error();
        self.hung_up |= hung_up;
        self.readable |= hung_up || event.is_readable();
        hung_up || event.is_readable()
    }

    /// Marks the connection as queued for reading. Returns whether the caller must add it to the
    /// queue.
    #[inline]
    pub fn enter_ready(&mut self) -> bool {
        !std::mem::replace(&mut self.in_ready, true)
    }

    /// Marks the connection as queued for flushing, unless its send buffer is full. Returns whether
    /// the caller must add it to the queue.
    #[inline]
    pub fn enter_dirty(&mut self) -> bool {
        !self.blocked && !std::mem::replace(&mut self.in_dirty, true)
    }
}

impl SocketStream {
    /// Wraps a socket, initially without TLS. Errors from setting socket options are ignored.
    pub fn new(socket: TcpStream, keepalive: bool) -> SocketStream {
        let _ = socket.set_nodelay(true);
        if keepalive {
            let _ = setsockopt(&socket, sockopt::KeepAlive, &true);
        }
        SocketStream { socket, tls: None }
    }

    /// Peeks at the first byte to detect TLS. Returns `None` if no data has arrived yet.
    ///
    /// # Errors
    /// Fails if the connection is closed or broken.
    pub fn begins_with_tls(&self) -> io::Result<Option<bool>> {
        let mut first = [0];
        match self.socket.peek(&mut first) {
            Ok(0) => Err(ErrorKind::UnexpectedEof.into()),
            Ok(_) => Ok(Some(first[0] == TLS_FIRST_BYTE)),
            Err(error)
                if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::Interrupted) =>
            {
                Ok(None)
            }
            Err(error) => Err(error),
        }
    }

    /// Returns the underlying socket, for setting options and registering it with a poll.
    pub fn socket(&mut self) -> &mut TcpStream {
        &mut self.socket
    }

    /// Returns the underlying socket and the TLS state.
    pub fn into_parts(self) -> (TcpStream, Option<Box<TlsStream>>) {
        (self.socket, self.tls)
    }

    /// Attaches a TLS layer to the connection.
    pub fn set_tls(&mut self, tls: Box<TlsStream>) {
        self.tls = Some(tls);
    }

    /// Moves the TLS state into a closure that runs the next handshake step on a worker thread.
    pub fn take_handshake_step(&mut self) -> Option<impl FnOnce() -> HandshakeStepResult + use<>> {
        let mut tls = self.tls.take()?;
        Some(move || {
            let result = tls.process_handshake();
            (tls, result)
        })
    }

    /// Returns the remote end's leaf certificate, if it presented one.
    pub fn certificate(&self) -> Option<&[u8]> {
        Some(self.chain().first()?)
    }

    /// Returns the remote end's certificates, leaf first. The chain is empty if it presented none.
    pub fn chain(&self) -> &[CertificateDer<'static>] {
        self.tls().and_then(TlsStream::certificates).unwrap_or_default()
    }

    /// Borrows the socket and the TLS state at the same time.
    pub fn parts(&mut self) -> (&mut TcpStream, Option<&mut TlsStream>) {
        (&mut self.socket, self.tls.as_deref_mut())
    }

    /// Returns the TLS state, if the connection has one.
    pub fn tls(&self) -> Option<&TlsStream> {
        self.tls.as_deref()
    }

    /// Performs one read. Returns `Some(0)` at the end of the stream, or `None` if no data is
    /// available.
    ///
    /// # Errors
    /// Fails if the connection is broken.
    #[inline]
    pub fn read(
        &mut self,
        buffer: &mut [u8],
        ready: &mut SocketReadiness,
    ) -> io::Result<Option<usize>> {
        loop {
            let read = match &mut self.tls {
                None => self.socket.read(buffer).map(|count| (count, count == buffer.len())),
                Some(tls) => (tls.read(&mut self.socket, buffer))
                    .map(|count| (count, tls.has_more() || !tls.is_drained())),
            };
            match read {
                Ok((count, has_more)) => {
                    // After a short read the socket is empty, and new data will trigger another
                    // event. A hangup is not reported again, so reading must continue in that case.
                    ready.readable &= has_more || ready.hung_up;
                    return Ok(Some(count));
                }
                Err(error) if error.kind() == ErrorKind::WouldBlock => {
                    ready.readable = false;
                    return Ok(None);
                }
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
    }

    /// Writes frames to a client like `write`, but ends the TLS record after each frame.
    #[inline]
    pub fn write_frames(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match &mut self.tls {
            None => self.write(bytes),
            Some(tls) => tls
                .write_frames(&mut self.socket, bytes)
                .inspect_err(|error| self.log_write_error(error)),
        }
    }

    /// Logs a write error if the TLS keys have reached their usage limit. All other write errors
    /// are caused by the remote end or the network.
    fn log_write_error(&self, error: &io::Error) {
        let cause = error.get_ref().and_then(|inner| inner.downcast_ref::<Error>());
        if let Some(cause) = cause.filter(|cause| cause.has_used_up_keys()) {
            let peer =
                self.socket.peer_addr().map_or("unknown".to_owned(), |address| address.to_string());
            log::warn!("net: tls_limit_reached peer={peer} reason=\"{cause}\"");
        }
    }

    /// Returns whether the TLS layer has buffered output that needs to be flushed.
    #[inline]
    pub fn has_tls_output(&self) -> bool {
        self.tls.as_ref().is_some_and(|tls| tls.unsent_bytes() > 0)
    }

    /// Prepares a client's socket to be closed. Set `is_orderly` if the last reply must be
    /// delivered.
    pub fn prepare_close(
        &mut self,
        is_orderly: bool,
        buffer: &mut [u8],
        ready: &mut SocketReadiness,
    ) {
        // Closing a socket with unread input sends a reset, which would discard the last reply.
        for _ in 0..LAST_READS_MAX {
            let may_read = is_orderly && ready.readable && !buffer.is_empty();
            if !may_read || !matches!(self.read(buffer, ready), Ok(Some(1..))) {
                break;
            }
        }
        if is_orderly || !ready.hung_up {
            self.send_close_notify();
        }
    }

    /// Sends the TLS `close_notify` alert. Call this before closing the socket.
    pub fn send_close_notify(&mut self) {
        if let Some(tls) = &mut self.tls {
            tls.end();
            // The alert is skipped if the send buffer is full.
            let _ = tls.flush(&mut self.socket);
        }
    }
}

/// Makes the next close send a reset, which discards unsent data and notifies the peer at once.
pub fn reset_on_close(socket: &impl AsFd) {
    let linger = libc::linger { l_onoff: 1, l_linger: 0 };
    let _ = setsockopt(socket, sockopt::Linger, &linger);
}

/// `WouldBlock` means that the send buffer is full. Any other error is fatal to the connection.
impl Write for SocketStream {
    #[inline]
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        loop {
            let written = match &mut self.tls {
                None => self.socket.write(bytes),
                Some(tls) => tls.write(&mut self.socket, bytes),
            };
            match written {
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                written => return written.inspect_err(|error| self.log_write_error(error)),
            }
        }
    }

    fn write_vectored(&mut self, slices: &[IoSlice<'_>]) -> io::Result<usize> {
        match self.tls {
            None => self.socket.write_vectored(slices),
            Some(_) => {
                self.write(slices.iter().find(|slice| !slice.is_empty()).map_or(&[], |slice| slice))
            }
        }
    }

    /// Writes the TLS layer's buffered output, which includes encrypted data and protocol messages.
    #[inline]
    fn flush(&mut self) -> io::Result<()> {
        match &mut self.tls {
            None => Ok(()),
            Some(tls) => tls.flush(&mut self.socket),
        }
    }
}
