//! A non-blocking connection to a server, for the reactor.
//!
//! The only module that knows whether the bytes go through TLS. An error with a text of this
//! library ([`std::io::Error::get_ref`]) is a TLS error: it has a cause and a remedy for the user.

use std::io::{self, Read, Write};
use std::net::SocketAddr;

use mio::net::TcpStream;
use mio::{Interest, Registry, Token};
use zk_secure::tls::TlsStream;

/// A connection, established or in progress.
#[derive(Debug)]
pub struct Transport {
    stream: TcpStream,
    /// Boxed, because most connections have none.
    sealed: Option<Box<TlsStream>>,
    /// TCP has connected. An earlier write would consume the error that `connected` waits for.
    is_open: bool,
}

impl Transport {
    /// Begins to connect, with TLS if it is given.
    pub fn connect(address: SocketAddr, tls: Option<TlsStream>) -> io::Result<Transport> {
        Ok(Transport {
            stream: TcpStream::connect(address)?,
            sealed: tls.map(Box::new),
            is_open: false,
        })
    }

    /// Registers the socket: edge-triggered, both directions.
    pub fn register(&mut self, registry: &Registry, token: Token) -> io::Result<()> {
        registry.register(&mut self.stream, token, Interest::READABLE | Interest::WRITABLE)
    }

    /// Takes the socket out of the registry, and leaves it open.
    pub fn deregister(&mut self, registry: &Registry) {
        // This fails only if the socket was never registered.
        let _ = registry.deregister(&mut self.stream);
    }

    /// Closes the connection, and sends TLS's close_notify if the socket accepts it at once.
    pub fn hang_up(mut self, registry: &Registry) {
        if let Some(tls) = &mut self.sealed {
            tls.end();
            let _ = tls.flush(&mut self.stream);
        }
        self.deregister(registry);
    }

    /// Whether the connection is established, including the TLS handshake: `Ok(false)` while in
    /// progress, an error if it failed.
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
                    Some(tls) => shake_hands(tls, &mut self.stream),
                }
            }
            Err(error) if error.kind() == io::ErrorKind::NotConnected => Ok(false),
            Err(error) => Err(error),
        }
    }

    /// Reads the available bytes. Returns `WouldBlock` if there are none, and 0 at end of stream.
    pub fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if let Some(tls) = &mut self.sealed {
            let read = tls.read(&mut self.stream, buffer);
            if tls.owed() > 0 {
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

    /// Whether the last read, which gave `count` bytes of `wanted`, has emptied the connection,
    /// except perhaps for the end of stream.
    pub fn is_drained(&self, count: usize, capacity: usize) -> bool {
        match &self.sealed {
            None => count < capacity,
            Some(tls) => tls.is_drained() && !tls.has_more(),
        }
    }

    /// Whether TLS has buffered input for which the socket raises no event.
    pub fn has_more(&self) -> bool {
        self.sealed.as_ref().is_some_and(|tls| tls.has_more())
    }

    /// Writes as much as the socket accepts; `WouldBlock` if it accepts nothing.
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
            && tls.owed() > 0
        {
            let _ = tls.flush(&mut self.stream);
        }
    }
}

/// A plain-text server reads the TLS ClientHello as an oversized frame and closes.
const NO_HANDSHAKE: &str = "the server closed the connection instead of answering by TLS; connect to \
                            its port for TLS (secureClientPort), or switch TLS off";

/// As [`TlsStream::shake_hands`], with a cause and a remedy when the server speaks plain text.
fn shake_hands(tls: &mut TlsStream, socket: &mut (impl Read + Write)) -> io::Result<bool> {
    tls.shake_hands(socket).map_err(|error| match error.kind() {
        io::ErrorKind::UnexpectedEof => io::Error::new(error.kind(), NO_HANDSHAKE),
        _ => error,
    })
}

/// A connection that blocks, for tools that ask a server without a session. Its time limits are those
/// of the socket.
#[derive(Debug)]
pub struct Stream {
    pub socket: std::net::TcpStream,
    /// TLS on it.
    pub sealed: Option<Box<TlsStream>>,
}

impl Stream {
    /// Wraps a connected socket, and completes the TLS handshake before it returns.
    pub fn new(mut socket: std::net::TcpStream, tls: Option<TlsStream>) -> io::Result<Stream> {
        let mut tls = tls.map(Box::new);
        if let Some(tls) = &mut tls
            && !shake_hands(tls, &mut socket)?
        {
            let reason = "the TLS handshake timed out; is this the server's port for TLS?";
            return Err(io::Error::other(reason));
        }
        Ok(Stream { socket, sealed: tls })
    }
}

impl Read for Stream {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        match &mut self.sealed {
            None => self.socket.read(buffer),
            Some(tls) => tls.read(&mut self.socket, buffer),
        }
    }
}

impl Write for Stream {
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

    /// In real life the kernel picks this port at random; the test binds it beforehand.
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
