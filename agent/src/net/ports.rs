//! Accepts clients on the main client port and on the optional second port for TLS.

use std::io;
use std::net::SocketAddr;
use std::os::fd::BorrowedFd;

use mio::net::TcpStream;
use mio::{Interest, Registry, Token};

use crate::net::listen::PortListener;
use crate::settings::PortTlsMode;

/// A newly accepted socket, the client's address, and the kind of port that it connected to.
pub type AcceptedClient = (TcpStream, SocketAddr, PortTlsMode);

#[derive(Debug)]
pub struct ClientListeners {
    /// The plaintext port if there is one, and otherwise the TLS port.
    pub main: PortListener,
    /// The protocols that the main port accepts.
    pub kind: PortTlsMode,
    /// An additional port that accepts only TLS.
    pub secure: Option<PortListener>,
}

impl ClientListeners {
    /// Returns the address of the port that accepts only TLS, if there is one.
    pub fn secure_address(&self) -> Option<SocketAddr> {
        match (&self.secure, self.kind) {
            (Some(listener), _) => Some(listener.address()),
            (None, PortTlsMode::Secure) => Some(self.main.address()),
            (None, _) => None,
        }
    }

    /// Returns the addresses of all ports that accept TLS.
    pub fn tls_addresses(&self) -> Vec<SocketAddr> {
        let main = (self.kind != PortTlsMode::Plain).then_some(&self.main);
        main.into_iter().chain(&self.secure).map(PortListener::address).collect()
    }

    /// Registers the listeners with a poll, using the given tokens.
    pub fn register(&mut self, registry: &Registry, main: Token, secure: Token) -> io::Result<()> {
        registry.register(self.main.source(), main, Interest::READABLE)?;
        match &mut self.secure {
            Some(listener) => registry.register(listener.source(), secure, Interest::READABLE),
            None => Ok(()),
        }
    }

    /// Records that the poll has reported a pending connection on the TLS port.
    pub fn on_secure_ready(&mut self) {
        if let Some(secure) = &mut self.secure {
            secure.on_ready();
        }
    }

    /// Returns whether `accept` should be called now.
    #[inline]
    pub fn has_work(&self, now_ms: i64) -> bool {
        self.main.has_work(now_ms) || self.secure.as_ref().is_some_and(|port| port.has_work(now_ms))
    }

    /// Returns the earliest time at which a paused listener resumes accepting.
    pub fn deadline_ms(&self) -> Option<i64> {
        let secure = self.secure.as_ref().and_then(PortListener::deadline_ms);
        [self.main.deadline_ms(), secure].into_iter().flatten().min()
    }

    /// Accepts the next pending client from either port, if any.
    ///
    /// # Errors
    /// See [`PortListener::accept`].
    pub fn accept(&mut self, now_ms: i64) -> io::Result<Option<AcceptedClient>> {
        if self.main.has_work(now_ms)
            && let Some((socket, peer)) = self.main.accept(now_ms)?
        {
            return Ok(Some((socket, peer, self.kind)));
        }
        let Some(secure) = self.secure.as_mut().filter(|port| port.has_work(now_ms)) else {
            return Ok(None);
        };
        let next = secure.accept(now_ms)?;
        Ok(next.map(|(socket, peer)| (socket, peer, PortTlsMode::Secure)))
    }

    /// Deregisters and closes the listeners.
    pub fn deregister_and_close(&mut self, poll: &Registry) {
        self.main.deregister_and_close(poll);
        if let Some(secure) = &mut self.secure {
            secure.deregister_and_close(poll);
        }
    }

    /// Returns the descriptors for the service manager to keep. See [`PortListener::own_fd`].
    pub fn own_fds(&self) -> Vec<BorrowedFd<'_>> {
        let secure = self.secure.as_ref().and_then(PortListener::own_fd);
        [self.main.own_fd(), secure].into_iter().flatten().collect()
    }
}
