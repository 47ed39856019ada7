//! The listening socket: how it is made, and the limits at accept.

use std::io::{self, ErrorKind};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, OwnedFd};

use mio::Registry;
use mio::net::{TcpListener, TcpStream};
use nix::sys::socket::{
    AddressFamily, Backlog, SockFlag, SockType, SockaddrStorage, bind, listen, setsockopt, socket,
    sockopt,
};

/// How long accepting pauses after an error that isn't the connection's own, such as running out of
/// descriptors.
pub const ACCEPT_PAUSE_MS: i64 = 10;
/// Consecutive transient failures of `accept` that are retried at once.
const ATTEMPTS_MAX: u32 = 16;

/// What the address `0.0.0.0` means. The address `::` means both IPv4 and IPv6 on every port.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ipv4Wildcard {
    /// For the client ports, which operators may have protected with only an IPv4 firewall.
    Ipv4Only,
    /// For the HTTP ports, as in Java. IPv6 is left out if another program has the port there.
    AlsoIpv6,
}

/// A socket that clients connect to.
#[derive(Debug)]
pub struct Listener {
    /// None once it is closed.
    socket: Option<TcpListener>,
    address: SocketAddr,
    /// There may be more to accept.
    ready: bool,
    /// Don't accept before this time, `Now::mono_ms`.
    resume_ms: i64,
    /// The last attempt failed, and the error was returned.
    failing: bool,
    /// It was not passed by a socket unit.
    own: bool,
}

impl Listener {
    /// Calls [`Listener::open`] with [`Ipv4Wildcard::Ipv4Only`].
    pub fn bind(address: SocketAddr, backlog: Option<i32>) -> io::Result<Listener> {
        Listener::open(address, Ipv4Wildcard::Ipv4Only, backlog)
    }

    /// Opens a TCP port of the server. A wildcard address falls back to IPv4 where the kernel has no
    /// IPv6. Without a `backlog`, the accept queue has the kernel's maximum length.
    pub fn open(
        mut address: SocketAddr,
        wildcard: Ipv4Wildcard,
        backlog: Option<i32>,
    ) -> io::Result<Listener> {
        address.set_ip(address.ip().to_canonical());
        let all_ipv4 = SocketAddr::new(IpAddr::V4(Ipv4Addr::UNSPECIFIED), address.port());
        let adds_ipv6 = address == all_ipv4 && wildcard == Ipv4Wildcard::AlsoIpv6;
        if adds_ipv6 {
            address.set_ip(Ipv6Addr::UNSPECIFIED.into());
        }

        let all_interfaces = address.ip() == Ipv6Addr::UNSPECIFIED;
        let fd = match open(address, backlog) {
            Err(nix::Error::EAFNOSUPPORT | nix::Error::EADDRNOTAVAIL) if all_interfaces => {
                open(all_ipv4, backlog)?
            }
            Err(error) if adds_ipv6 => {
                let fd = open(all_ipv4, backlog)?;
                log::warn!("sockets: ipv4_only address={all_ipv4} ipv6_error=\"{}\"", error.desc());
                fd
            }
            other => other?,
        };

        let socket = TcpListener::from_std(std::net::TcpListener::from(fd));
        let address = socket.local_addr()?;
        Ok(Listener {
            socket: Some(socket),
            address,
            ready: false,
            resume_ms: 0,
            failing: false,
            own: true,
        })
    }

    /// A socket that was opened before, by the service manager or by this program's last start, and
    /// listens already. `backlog`: as for [`Listener::bind`]; `None` leaves the queue as it is.
    ///
    /// # Errors
    /// An error of the operating system.
    pub fn passed(fd: OwnedFd, backlog: Option<Option<i32>>) -> io::Result<Listener> {
        if let Some(backlog) = backlog {
            listen(&fd, accept_backlog(backlog))?;
        }
        let socket = std::net::TcpListener::from(fd);
        socket.set_nonblocking(true)?;
        let address = socket.local_addr()?;
        Ok(Listener {
            socket: Some(TcpListener::from_std(socket)),
            address,
            // Connections may be waiting already.
            ready: true,
            resume_ms: 0,
            failing: false,
            own: backlog.is_some(),
        })
    }

    /// Its descriptor, if it is open and no socket unit holds it anyway: for the service manager to
    /// keep.
    pub fn own_fd(&self) -> Option<BorrowedFd<'_>> {
        if !self.own {
            return None;
        }
        self.socket.as_ref().map(|socket| socket.as_fd())
    }

    /// Where it listens, with the port that the kernel chose if 0 was asked for.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// For registering with the poll; panics once it is closed.
    pub fn source(&mut self) -> &mut TcpListener {
        self.socket.as_mut().expect("a server registers its listener before it closes it")
    }

    /// Moves to another address; open connections stay. If the address is in use, the old socket is
    /// closed and the bind repeated. The new socket is not registered with the poll.
    ///
    /// # Errors
    /// An error of the operating system; the listener is closed then.
    pub fn move_to(
        &mut self,
        address: SocketAddr,
        backlog: Option<i32>,
        poll: &Registry,
    ) -> io::Result<()> {
        let moved = match Listener::bind(address, backlog) {
            Err(error) if error.kind() == ErrorKind::AddrInUse && self.socket.is_some() => {
                self.leave(poll);
                Listener::bind(address, backlog)
            }
            other => other,
        };
        self.leave(poll);
        *self = moved?;
        Ok(())
    }

    /// Whether a socket unit has opened it.
    pub fn is_passed(&self) -> bool {
        !self.own
    }

    /// Whether the socket is closed.
    pub fn is_closed(&self) -> bool {
        self.socket.is_none()
    }

    /// Deregisters and closes the socket. The poll would keep reporting one that another process holds.
    pub fn leave(&mut self, poll: &Registry) {
        if let Some(socket) = &mut self.socket {
            // It may not be registered.
            let _ = poll.deregister(socket);
        }
        self.close();
    }

    /// Closes the socket. The kernel refuses waiting and later connections, unless the service
    /// manager holds the socket too: then they wait for the next start.
    pub fn close(&mut self) {
        self.socket = None;
        self.ready = false;
    }

    /// The poll reports a waiting connection.
    pub fn on_ready(&mut self) {
        self.ready = self.socket.is_some();
    }

    /// Whether a connection may be waiting that can be accepted now.
    pub fn has_work(&self, now_ms: i64) -> bool {
        self.ready && now_ms >= self.resume_ms
    }

    /// When accepting resumes after a pause.
    pub fn deadline_ms(&self) -> Option<i64> {
        self.ready.then_some(self.resume_ms)
    }

    /// The next connection, if any. After an error accepting pauses; of a series of errors only the
    /// first is returned.
    pub fn accept(&mut self, now_ms: i64) -> io::Result<Option<(TcpStream, SocketAddr)>> {
        let Some(socket) = &self.socket else { return Ok(None) };
        let mut attempts = 0;
        loop {
            match socket.accept() {
                Ok((socket, peer)) => {
                    self.failing = false;
                    let ip = peer.ip().to_canonical();
                    return Ok(Some((socket, SocketAddr::new(ip, peer.port()))));
                }
                Err(error) if error.kind() == ErrorKind::WouldBlock => {
                    self.ready = false;
                    return Ok(None);
                }
                Err(error) if is_transient(&error) && attempts < ATTEMPTS_MAX => attempts += 1,
                Err(error) => {
                    self.resume_ms = now_ms + ACCEPT_PAUSE_MS;
                    let was_reported = std::mem::replace(&mut self.failing, true);
                    return if was_reported { Ok(None) } else { Err(error) };
                }
            }
        }
    }
}

/// Whether this process can bind the IPv6 wildcard address.
pub fn has_ipv6() -> bool {
    std::net::UdpSocket::bind((Ipv6Addr::UNSPECIFIED, 0)).is_ok()
}

/// Whether an error of `accept` is transient.
fn is_transient(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::Interrupted | ErrorKind::ConnectionAborted)
}

fn open(address: SocketAddr, backlog: Option<i32>) -> nix::Result<OwnedFd> {
    let family = match address {
        SocketAddr::V4(_) => AddressFamily::Inet,
        SocketAddr::V6(_) => AddressFamily::Inet6,
    };
    let flags = SockFlag::SOCK_NONBLOCK | SockFlag::SOCK_CLOEXEC;
    let fd = socket(family, SockType::Stream, flags, None)?;
    setsockopt(&fd, sockopt::ReuseAddr, &true)?;
    if address.is_ipv6() {
        setsockopt(&fd, sockopt::Ipv6V6Only, &!address.ip().is_unspecified())?;
    }
    bind(fd.as_raw_fd(), &SockaddrStorage::from(address))?;
    listen(&fd, accept_backlog(backlog))?;
    Ok(fd)
}

/// The length of an accept queue. The kernel caps it at net.core.somaxconn; nix accepts no number
/// above the usual value of that, only "the maximum".
fn accept_backlog(backlog: Option<i32>) -> Backlog {
    Backlog::new(backlog.unwrap_or(libc::SOMAXCONN)).unwrap_or(Backlog::MAXALLOWABLE)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::reserve_port;

    #[test]
    fn everywhere_means_both_families() {
        let mut listener = Listener::bind("[::]:0".parse().unwrap(), None).unwrap();
        let port = listener.address().port();
        assert_ne!(port, 0);
        let _client = std::net::TcpStream::connect(("127.0.0.1", port)).unwrap();
        let (_, peer) = listener.accept(0).unwrap().unwrap();
        assert_eq!(peer.ip(), IpAddr::V4(Ipv4Addr::LOCALHOST), "mapped addresses are IPv4");
        assert!(listener.accept(0).unwrap().is_none());
        assert!(!listener.has_work(0));
    }

    #[test]
    fn a_closed_listener_refuses() {
        let (_reserved, address) = reserve_port();
        let mut listener = Listener::bind(address, None).unwrap();
        let _waiting = std::net::TcpStream::connect(listener.address()).unwrap();
        listener.on_ready();
        listener.close();
        assert!(!listener.has_work(0));
        assert!(listener.accept(0).unwrap().is_none());
        let late = std::net::TcpStream::connect(listener.address());
        assert_eq!(late.unwrap_err().kind(), ErrorKind::ConnectionRefused);
    }

    #[test]
    fn a_listener_moves_and_keeps_who_is_there() {
        let (_reserved, old) = reserve_port();
        let mut listener = Listener::bind(old, None).unwrap();
        let _early = std::net::TcpStream::connect(old).unwrap();
        let (_accepted, _) = listener.accept(0).unwrap().unwrap();
        // The same port on all addresses is taken by the old socket until that is closed.
        let all_interfaces = SocketAddr::new("0.0.0.0".parse().unwrap(), old.port());
        let poll = mio::Poll::new().unwrap();
        listener.move_to(all_interfaces, None, poll.registry()).unwrap();
        assert_eq!(listener.address(), all_interfaces);
        let _late = std::net::TcpStream::connect(old).unwrap();
        assert!(listener.accept(0).unwrap().is_some());
        let taken = Listener::bind("127.0.0.1:0".parse().unwrap(), None).unwrap();
        assert!(listener.move_to(taken.address(), None, poll.registry()).is_err());
        assert!(listener.is_closed());
    }

    #[test]
    fn a_queue_may_be_longer_than_the_kernel_allows() {
        let listener = Listener::bind("127.0.0.1:0".parse().unwrap(), Some(1 << 20)).unwrap();
        let _client = std::net::TcpStream::connect(listener.address()).unwrap();
        assert_eq!(accept_backlog(Some(50)), Backlog::new(50).unwrap());
    }

    #[test]
    fn a_taken_port_is_an_error() {
        let first = Listener::bind("127.0.0.1:0".parse().unwrap(), Some(5)).unwrap();
        let second = Listener::bind(first.address(), Some(5));
        assert_eq!(second.unwrap_err().kind(), ErrorKind::AddrInUse);
    }
}
