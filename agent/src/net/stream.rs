//! The byte stream of a client or peer connection: a socket, with or without TLS.
//!
//! The one place that handles readiness, short reads and the orderly end of TLS. It never blocks.

use std::io::{self, ErrorKind, IoSlice, Read, Write};
use std::os::fd::AsFd;

use mio::event::Event;
use mio::net::TcpStream;
use nix::sys::socket::{setsockopt, sockopt};
use zk_secure::tls::{Error, TlsStream};

/// The first byte of a connection with TLS. Without TLS a client begins with 0 to 3 or a letter, a
/// server with 0 (proposals, votes of old versions), 0xff (votes) or 0x5f (SASL).
pub const TLS_FIRST_BYTE: u8 = 0x16;
/// Reads that drain a closing connection, so that its last reply is not lost.
const LAST_READS_MAX: usize = 16;

/// The result of a handshake step: the connection's TLS state, and whether the handshake is complete.
pub type Shaken = (Box<TlsStream>, Result<bool, Error>);

/// A connection's bytes.
#[derive(Debug)]
pub struct Stream {
    socket: TcpStream,
    tls: Option<Box<TlsStream>>,
}

/// What the edge-triggered poll has reported of a socket, and in which queues of its table the
/// connection is.
#[derive(Debug, Default)]
pub struct Readiness {
    /// The socket may have something to read.
    pub readable: bool,
    /// The other side has closed its half; read until the end of the stream.
    pub hung_up: bool,
    /// The kernel's buffer was full; do not write before a writable event.
    pub blocked: bool,
    /// It is queued to be read.
    pub in_ready: bool,
    /// It is queued to be flushed.
    pub in_dirty: bool,
}

impl Readiness {
    /// Records an event; true when the socket should be read.
    #[inline]
    pub fn on_event(&mut self, event: &Event) -> bool {
        let hung_up = event.is_read_closed() || event.is_error();
        self.hung_up |= hung_up;
        self.readable |= hung_up || event.is_readable();
        hung_up || event.is_readable()
    }

    /// True when the caller has to queue the connection to be read.
    #[inline]
    pub fn enter_ready(&mut self) -> bool {
        !std::mem::replace(&mut self.in_ready, true)
    }

    /// True when the caller has to queue the connection to be flushed.
    #[inline]
    pub fn enter_dirty(&mut self) -> bool {
        !self.blocked && !std::mem::replace(&mut self.in_dirty, true)
    }
}

impl Stream {
    /// A new connection, without TLS so far. A socket option that fails does not end it.
    pub fn new(socket: TcpStream, keepalive: bool) -> Stream {
        let _ = socket.set_nodelay(true);
        if keepalive {
            let _ = setsockopt(&socket, sockopt::KeepAlive, &true);
        }
        Stream { socket, tls: None }
    }

    /// Peeks whether the other side begins with TLS; `None` when it has sent nothing yet.
    ///
    /// # Errors
    /// When the connection has ended.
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

    /// The socket, for its options and its registration.
    pub fn socket(&mut self) -> &mut TcpStream {
        &mut self.socket
    }

    /// The socket, without its TLS.
    pub fn into_socket(self) -> TcpStream {
        self.socket
    }

    /// Puts TLS on the connection.
    pub fn seal(&mut self, tls: Box<TlsStream>) {
        self.tls = Some(tls);
    }

    /// Takes the TLS state out and returns the next handshake step, for a helper thread.
    pub fn take_handshake_step(&mut self) -> Option<impl FnOnce() -> Shaken + use<>> {
        let mut tls = self.tls.take()?;
        Some(move || {
            let result = tls.shake();
            (tls, result)
        })
    }

    /// The other side's own certificate, if it has presented one.
    pub fn certificate(&self) -> Option<&[u8]> {
        Some(self.sealed()?.certificates()?.first()?)
    }

    /// The socket and the TLS state.
    pub fn parts(&mut self) -> (&mut TcpStream, Option<&mut TlsStream>) {
        (&mut self.socket, self.tls.as_deref_mut())
    }

    /// The connection's TLS, if it has one.
    pub fn sealed(&self) -> Option<&TlsStream> {
        self.tls.as_deref()
    }

    /// Reads once. Returns 0 at the end of the stream, and `None` when there is nothing to read.
    ///
    /// # Errors
    /// When the connection is broken.
    #[inline]
    pub fn read(&mut self, buffer: &mut [u8], ready: &mut Readiness) -> io::Result<Option<usize>> {
        loop {
            let read = match &mut self.tls {
                None => self.socket.read(buffer).map(|count| (count, count == buffer.len())),
                Some(tls) => (tls.read(&mut self.socket, buffer))
                    .map(|count| (count, tls.has_more() || !tls.is_drained())),
            };
            match read {
                Ok((count, has_more)) => {
                    // A short read has emptied the socket, and later bytes cause a new event. An end
                    // of the stream that came with this event causes none.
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

    /// As [`Stream::write`], for the frames of a client: with TLS each one ends its record.
    #[inline]
    pub fn write_frames(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match &mut self.tls {
            None => self.write(bytes),
            Some(tls) => tls
                .write_frames(&mut self.socket, bytes)
                .inspect_err(|error| self.log_write_error(error)),
        }
    }

    /// Logs the one failure of a write that is not the other side's or the network's.
    fn log_write_error(&self, error: &io::Error) {
        let cause = error.get_ref().and_then(|inner| inner.downcast_ref::<Error>());
        if let Some(cause) = cause.filter(|cause| cause.has_used_up_keys()) {
            let peer =
                self.socket.peer_addr().map_or("unknown".to_owned(), |address| address.to_string());
            log::warn!("net: tls_limit_reached peer={peer} reason=\"{cause}\"");
        }
    }

    /// Whether [`Stream::flush`] has something to write.
    #[inline]
    pub fn owes(&self) -> bool {
        self.tls.as_ref().is_some_and(|tls| tls.owed() > 0)
    }

    /// Prepares the close of a client's socket. `is_orderly`: its last reply must reach it.
    pub fn leave(&mut self, is_orderly: bool, buffer: &mut [u8], ready: &mut Readiness) {
        // Unread input would turn the close into a reset, which discards our last reply.
        for _ in 0..LAST_READS_MAX {
            let may_read = is_orderly && ready.readable && !buffer.is_empty();
            if !may_read || !matches!(self.read(buffer, ready), Ok(Some(1..))) {
                break;
            }
        }
        if is_orderly || !ready.hung_up {
            self.end();
        }
    }

    /// Sends TLS's close_notify, before the socket is closed.
    pub fn end(&mut self) {
        if let Some(tls) = &mut self.tls {
            tls.end();
            // It is omitted when the socket is full.
            let _ = tls.flush(&mut self.socket);
        }
    }
}

/// Makes the next close send a reset, which discards unsent data and notifies the peer at once.
pub fn reset_on_close(socket: &impl AsFd) {
    let linger = libc::linger { l_onoff: 1, l_linger: 0 };
    let _ = setsockopt(socket, sockopt::Linger, &linger);
}

/// `WouldBlock` means that the socket is full; any other error ends the connection.
impl Write for Stream {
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

    /// Writes what TLS still has to send: encrypted bytes that the socket did not take, and its own messages.
    #[inline]
    fn flush(&mut self) -> io::Result<()> {
        match &mut self.tls {
            None => Ok(()),
            Some(tls) => tls.flush(&mut self.socket),
        }
    }
}
