//! Provides TCP connections to a server, with optional TLS.
//!
//! This is the only module that handles encryption on the socket. An I/O error with a custom
//! payload ([`std::io::Error::get_ref`]) is a TLS error, and its message is meant for the user.

use std::io::{self, Read, Write};
use std::net::SocketAddr;

use mio::net::TcpStream;
use mio::{Interest, Registry, Token};
use zk_secure::tls::TlsStream;

/// A non-blocking connection that is established or still being set up.
#[derive(Debug)]
pub struct Transport {
    stream: TcpStream,
    /// The TLS state, which is boxed because most connections do not use TLS.
    sealed: Option<Box<TlsStream>>,
    /// Whether the TCP connection is established. Writing any earlier would consume the connection
    /// error that `connected` checks for.
    is_open: bool,
}

impl Transport {
    /// Starts connecting to `address`, using TLS if `tls` is provided.
    ///
    /// # Errors
    ///
    /// Fails if the socket cannot be created or the connection fails immediately.
    pub fn connect(address: SocketAddr, tls: Option<TlsStream>) -> io::Result<Transport> {
        Ok(Transport {
            stream: TcpStream::connect(address)?,
            sealed: tls.map(Box::new),
            is_open: false,
        })
    }

    /// Registers the socket for edge-triggered read and write events.
    ///
    /// # Errors
    ///
    /// Fails if the operating system rejects the registration.
    pub fn register(&mut self, registry: &Registry, token: Token) -> io::Result<()> {
        registry.register(&mut self.stream, token, Interest::READABLE | Interest::WRITABLE)
    }

    /// Closes the connection. With TLS, this first sends `close_notify` if it can do so without
    /// blocking.
    pub fn hang_up(mut self, registry: &Registry) {
        if let Some(tls) = &mut self.sealed {
            tls.end();
            let _ = tls.flush(&mut self.stream);
        }
        // This fails only if the socket was never registered.
        let _ = registry.deregister(&mut self.stream);
    }

    /// Returns whether the connection is established, including the TLS handshake.
    ///
    /// # Errors
    ///
    /// Fails if the TCP connection or the TLS handshake has failed.
    pub fn connected(&mut self) -> io::Result<bool> {
        if let Some(error) = self.stream.take_error()? {
            return Err(error);
        }
        match self.stream.peer_addr() {
            // If nothing listens on a port in the ephemeral range, the kernel can pick that same
            // port as the source, and TCP connects the socket to itself.
            Ok(peer) if self.stream.local_addr()? == peer => {
                Err(io::ErrorKind::ConnectionRefused.into())
            }
            Ok(_) => {
                self.is_open = true;
                self.stream.set_nodelay(true)?;
                match &mut self.sealed {
                    None => Ok(true),
                    Some(tls) => advance_handshake(tls, &mut self.stream),
                }
            }
            Err(error) if error.kind() == io::ErrorKind::NotConnected => Ok(false),
            Err(error) => Err(error),
        }
    }

    /// Reads the available bytes, and returns 0 at the end of the stream.
    ///
    /// # Errors
    ///
    /// Fails with `WouldBlock` if no data is available, or with a socket or TLS error.
    pub fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if let Some(tls) = &mut self.sealed {
            let read = tls.read(&mut self.stream, buffer);
            if tls.unsent_bytes() > 0 {
                // The next write sends the rest.
                let _ = tls.flush(&mut self.stream);
            }
            return read;
        }
        loop {
            match self.stream.read(buffer) {
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                result => return result,
            }
        }
    }

    /// Returns whether a read of `count` bytes into a buffer of `capacity` bytes has consumed all
    /// available data. The end of the stream may still be pending.
    pub fn is_drained(&self, count: usize, capacity: usize) -> bool {
        match &self.sealed {
            None => count < capacity,
            Some(tls) => tls.is_drained() && !tls.has_more(),
        }
    }

    /// Returns whether the TLS layer has buffered input, which does not trigger a socket event.
    pub fn has_more(&self) -> bool {
        self.sealed.as_ref().is_some_and(|tls| tls.has_more())
    }

    /// Writes as many bytes as the socket accepts.
    ///
    /// # Errors
    ///
    /// Fails with `WouldBlock` if the socket accepts nothing, or with a socket or TLS error.
    pub fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if let Some(tls) = &mut self.sealed {
            return tls.write(&mut self.stream, bytes);
        }
        loop {
            match self.stream.write(bytes) {
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                result => return result,
            }
        }
    }

    /// Writes the output that TLS has buffered. The next read reports any error.
    pub fn flush(&mut self) {
        if let Some(tls) = &mut self.sealed
            && self.is_open
            && tls.unsent_bytes() > 0
        {
            let _ = tls.flush(&mut self.stream);
        }
    }
}

/// The error for a plaintext server, which mistakes the TLS ClientHello for an oversized frame and
/// closes the connection.
const NO_HANDSHAKE: &str = "the server closed the connection during the TLS handshake; connect \
                            to its TLS port (secureClientPort), or disable TLS";

/// Advances the TLS handshake, and explains the failure if the server does not use TLS.
fn advance_handshake(tls: &mut TlsStream, socket: &mut (impl Read + Write)) -> io::Result<bool> {
    tls.drive_handshake(socket).map_err(|error| match error.kind() {
        io::ErrorKind::UnexpectedEof => io::Error::new(error.kind(), NO_HANDSHAKE),
        _ => error,
    })
}

/// A blocking connection for tools that query a server without a session. It uses the socket's
/// timeouts.
#[derive(Debug)]
pub struct BlockingStream {
    /// The underlying TCP socket.
    pub socket: std::net::TcpStream,
    /// The TLS state, or `None` for a plaintext connection.
    pub sealed: Option<Box<TlsStream>>,
}

impl BlockingStream {
    /// Wraps a connected socket, and completes the TLS handshake before it returns.
    ///
    /// # Errors
    ///
    /// Fails if the TLS handshake fails or times out.
    pub fn new(
        mut socket: std::net::TcpStream,
        tls: Option<TlsStream>,
    ) -> io::Result<BlockingStream> {
        let mut tls = tls.map(Box::new);
        if let Some(tls) = &mut tls
            && !advance_handshake(tls, &mut socket)?
        {
            let reason = "the TLS handshake timed out; is this the server's TLS port?";
            return Err(io::Error::other(reason));
        }
        Ok(BlockingStream { socket, sealed: tls })
    }
}

impl Read for BlockingStream {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        match &mut self.sealed {
            None => self.socket.read(buffer),
            Some(tls) => tls.read(&mut self.socket, buffer),
        }
    }
}

impl Write for BlockingStream {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match &mut self.sealed {
            None => self.socket.write(bytes),
            Some(tls) => tls.write(&mut self.socket, bytes),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        match &mut self.sealed {
            None => Ok(()),
            Some(tls) => tls.flush(&mut self.socket),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use nix::sys::socket::{
        AddressFamily, SockFlag, SockType, SockaddrIn, bind, connect, getsockname, socket,
    };
    use std::os::fd::AsRawFd;

    fn transport(stream: std::net::TcpStream) -> Transport {
        stream.set_nonblocking(true).unwrap();
        Transport { stream: TcpStream::from_std(stream), sealed: None, is_open: false }
    }

    /// In production, the kernel picks the matching source port by chance. The test forces it by
    /// binding first.
    #[test]
    fn a_connection_to_itself_is_none() {
        let own =
            socket(AddressFamily::Inet, SockType::Stream, SockFlag::SOCK_CLOEXEC, None).unwrap();
        bind(own.as_raw_fd(), &SockaddrIn::new(127, 0, 0, 1, 0)).unwrap();
        let address: SockaddrIn = getsockname(own.as_raw_fd()).unwrap();
        connect(own.as_raw_fd(), &address).unwrap();
        let refused = transport(own.into()).connected().unwrap_err();
        assert_eq!(refused.kind(), io::ErrorKind::ConnectionRefused);

        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let stream = std::net::TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        assert!(transport(stream).connected().unwrap());
    }
}
