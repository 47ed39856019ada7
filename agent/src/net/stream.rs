//! What carries the bytes of a connection: a socket, with TLS on it or without.
//!
//! The one place that knows readiness, short reads and how a connection is closed in order. It never waits.

use std::io::{self, ErrorKind, Read, Write};

use mio::net::TcpStream;
use zk_secure::tls::Sealed;

/// A connection's bytes.
#[derive(Debug)]
pub struct Stream {
    socket: TcpStream,
    sealed: Option<Box<Sealed>>,
}

/// What a read has brought.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Got {
    /// Bytes; 0 at the end of the stream.
    pub count: usize,
    /// Whether there may be more to read before the next event.
    pub more: bool,
}

impl Stream {
    /// Without TLS.
    pub fn plain(socket: TcpStream) -> Stream {
        Stream { socket, sealed: None }
    }

    /// The socket, for its options and its registration.
    pub fn socket(&mut self) -> &mut TcpStream {
        &mut self.socket
    }

    /// Puts TLS on the connection.
    pub fn seal(&mut self, sealed: Box<Sealed>) {
        self.sealed = Some(sealed);
    }

    /// Takes the part out that does the cryptography, for a helper thread.
    pub fn take_sealed(&mut self) -> Option<Box<Sealed>> {
        self.sealed.take()
    }

    /// The part that does the cryptography, together with the socket.
    pub fn parts(&mut self) -> (&mut TcpStream, Option<&mut Sealed>) {
        (&mut self.socket, self.sealed.as_deref_mut())
    }

    /// The connection's TLS, if it has one.
    pub fn sealed(&self) -> Option<&Sealed> {
        self.sealed.as_deref()
    }

    /// Reads once.
    ///
    /// # Errors
    /// `WouldBlock` when there is nothing; anything else ends the connection.
    #[inline]
    pub fn read(&mut self, room: &mut [u8]) -> io::Result<Got> {
        loop {
            let got = match &mut self.sealed {
                None => {
                    self.socket.read(room).map(|count| Got { count, more: count == room.len() })
                }
                Some(sealed) => sealed.read(&mut self.socket, room).map(|count| {
                    let more = sealed.has_more() || !sealed.is_drained();
                    Got { count, more }
                }),
            };
            match got {
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                got => return got,
            }
        }
    }

    /// Writes as much as goes, and returns how much that was.
    ///
    /// # Errors
    /// `WouldBlock` when nothing goes; anything else ends the connection.
    #[inline]
    pub fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        loop {
            let written = match &mut self.sealed {
                None => self.socket.write(bytes),
                Some(sealed) => sealed.write(&mut self.socket, bytes),
            };
            match written {
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                written => return written,
            }
        }
    }

    /// As [`Stream::write`], for the frames of a client: with TLS each one ends its record.
    #[inline]
    pub fn write_frames(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match &mut self.sealed {
            None => self.write(bytes),
            Some(sealed) => sealed.write_frames(&mut self.socket, bytes),
        }
    }

    /// Writes what TLS still has to send: encrypted bytes that the socket did not take, and its own messages.
    ///
    /// # Errors
    /// `WouldBlock` while some of it is left; anything else ends the connection.
    #[inline]
    pub fn flush(&mut self) -> io::Result<()> {
        match &mut self.sealed {
            None => Ok(()),
            Some(sealed) => sealed.flush(&mut self.socket),
        }
    }

    /// Whether [`Stream::flush`] has something to write.
    #[inline]
    pub fn owes(&self) -> bool {
        self.sealed.as_ref().is_some_and(|sealed| sealed.owed() > 0)
    }

    /// Takes leave of the other side, as TLS wants it, before the socket is closed.
    pub fn end(&mut self) {
        if let Some(sealed) = &mut self.sealed {
            sealed.end();
            // The other side does without it when the socket has no room.
            let _ = sealed.flush(&mut self.socket);
        }
    }
}
