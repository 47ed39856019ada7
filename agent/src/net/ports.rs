//! The ports where clients connect: one, or one with TLS and one without.

use std::io;
use std::net::SocketAddr;
use std::os::fd::BorrowedFd;

use mio::net::TcpStream;
use mio::{Interest, Registry, Token};

use crate::net::listen::Listener;
use crate::settings::PortKind;

/// A client that has connected.
pub type Arrival = (TcpStream, SocketAddr, PortKind);

#[derive(Debug)]
pub struct Ports {
    /// The port that the operator sees first: the one without TLS, if there is one.
    pub main: Listener,
    /// What its clients speak.
    pub kind: PortKind,
    /// A second one, with TLS.
    pub secure: Option<Listener>,
}

impl Ports {
    /// The port that accepts only TLS.
    pub fn secure_address(&self) -> Option<SocketAddr> {
        match (&self.secure, self.kind) {
            (Some(listener), _) => Some(listener.address()),
            (None, PortKind::Secure) => Some(self.main.address()),
            (None, _) => None,
        }
    }

    /// Registers the listeners under these tokens.
    ///
    /// # Errors
    /// An error of the operating system.
    pub fn register(&mut self, registry: &Registry, main: Token, secure: Token) -> io::Result<()> {
        registry.register(self.main.source(), main, Interest::READABLE)?;
        match &mut self.secure {
            Some(listener) => registry.register(listener.source(), secure, Interest::READABLE),
            None => Ok(()),
        }
    }

    /// The poll reports a connection at the second port.
    pub fn on_secure_ready(&mut self) {
        if let Some(secure) = &mut self.secure {
            secure.on_ready();
        }
    }

    /// Whether a client may be waiting that can be accepted at once.
    #[inline]
    pub fn have_work(&self, now_ms: i64) -> bool {
        self.main.has_work(now_ms) || self.secure.as_ref().is_some_and(|port| port.has_work(now_ms))
    }

    /// When accepting resumes after a pause.
    pub fn deadline_ms(&self) -> Option<i64> {
        let secure = self.secure.as_ref().and_then(Listener::deadline_ms);
        [self.main.deadline_ms(), secure].into_iter().flatten().min()
    }

    /// The next client, if there is one.
    ///
    /// # Errors
    /// As [`Listener::accept`].
    pub fn accept(&mut self, now_ms: i64) -> io::Result<Option<Arrival>> {
        if self.main.has_work(now_ms)
            && let Some((socket, peer)) = self.main.accept(now_ms)?
        {
            return Ok(Some((socket, peer, self.kind)));
        }
        let Some(secure) = self.secure.as_mut().filter(|port| port.has_work(now_ms)) else {
            return Ok(None);
        };
        let next = secure.accept(now_ms)?;
        Ok(next.map(|(socket, peer)| (socket, peer, PortKind::Secure)))
    }

    /// Ends listening.
    pub fn leave(&mut self, poll: &Registry) {
        self.main.leave(poll);
        if let Some(secure) = &mut self.secure {
            secure.leave(poll);
        }
    }

    /// The sockets that the service manager may keep, as [`Listener::own_fd`].
    pub fn own_fds(&self) -> Vec<BorrowedFd<'_>> {
        let secure = self.secure.as_ref().and_then(Listener::own_fd);
        [self.main.own_fd(), secure].into_iter().flatten().collect()
    }
}
