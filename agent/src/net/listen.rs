//! Opens listening sockets and accepts connections from them.

use std::io::{self, ErrorKind};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, OwnedFd};

use mio::Registry;
use mio::net::{TcpListener, TcpStream};
use nix::sys::socket::{
    AddressFamily, Backlog, SockFlag, SockType, SockaddrStorage, bind, listen, setsockopt, socket,
    sockopt,
};

/// How long to stop accepting after an error that affects all connections, such as running out of
/// file descriptors.
pub const ACCEPT_PAUSE_MS: i64 = 10;
/// The maximum number of consecutive transient `accept` errors that are retried immediately.
const ATTEMPTS_MAX: u32 = 16;

/// The meaning of the address `0.0.0.0`. The address `::` always means both IPv4 and IPv6.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ipv4Wildcard {
    /// Only IPv4. This is used for the client ports, which may be protected only by an IPv4
    /// firewall.
    Ipv4Only,
    /// Both IPv4 and IPv6. This is used for the HTTP ports, to match Java. IPv6 is skipped if
    /// another program uses the IPv6 port.
    AlsoIpv6,
}

/// A nonblocking listening socket that backs off after errors.
#[derive(Debug)]
pub struct PortListener {
    /// The socket, or `None` after it has been closed.
    socket: Option<TcpListener>,
    address: SocketAddr,
    /// Whether connections may be waiting to be accepted.
    ready: bool,
    /// The monotonic time at which accepting resumes after an error.
    resume_ms: i64,
    /// Whether an error has been returned since the last successful `accept`.
    failing: bool,
    /// Whether the server opened the socket itself, rather than receiving it from a socket unit.
    own: bool,
}

impl PortListener {
    /// Listens on a TCP address like [`PortListener::open`], treating `0.0.0.0` as IPv4 only.
    pub fn bind(address: SocketAddr, backlog: Option<i32>) -> io::Result<PortListener> {
        PortListener::open(address, Ipv4Wildcard::Ipv4Only, backlog)
    }

    /// Listens on a TCP address. A wildcard address falls back to IPv4 if the kernel does not
    /// support IPv6. Without a `backlog`, the accept queue has the kernel's maximum length.
    pub fn open(
        mut address: SocketAddr,
        wildcard: Ipv4Wildcard,
        backlog: Option<i32>,
    ) -> io::Result<PortListener> {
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

        Ok(PortListener { ready: false, own: true, ..PortListener::from_inherited(fd, None)? })
    }

    /// Wraps a socket that is already listening.
    ///
    /// For a socket from a socket unit, pass `None` to leave its accept queue unchanged. For a
    /// socket kept from the previous process, pass `Some` with the backlog for
    /// [`PortListener::bind`].
    ///
    /// # Errors
    /// Fails if the socket cannot be configured.
    pub fn from_inherited(fd: OwnedFd, backlog: Option<Option<i32>>) -> io::Result<PortListener> {
        if let Some(backlog) = backlog {
            listen(&fd, accept_backlog(backlog))?;
        }
        let socket = std::net::TcpListener::from(fd);
        socket.set_nonblocking(true)?;
        let address = socket.local_addr()?;
        Ok(PortListener {
            socket: Some(TcpListener::from_std(socket)),
            address,
            // Connections may be waiting already.
            ready: true,
            resume_ms: 0,
            failing: false,
            own: backlog.is_some(),
        })
    }

    /// Returns the descriptor for the service manager to keep across a restart. Returns `None` if
    /// the socket is closed or belongs to a socket unit.
    pub fn own_fd(&self) -> Option<BorrowedFd<'_>> {
        if !self.own {
            return None;
        }
        self.socket.as_ref().map(|socket| socket.as_fd())
    }

    /// Returns the bound address. If port 0 was requested, it contains the port that the kernel
    /// chose.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Returns the socket for registration with a poll. Panics if the listener is closed.
    pub fn source(&mut self) -> &mut TcpListener {
        self.socket.as_mut().expect("a server registers its listener before it closes it")
    }

    /// Rebinds to another address without affecting established connections. If the address is in
    /// use, this closes the old socket and tries again. The caller must register the new socket.
    ///
    /// # Errors
    /// Fails if the address cannot be bound, which leaves the listener closed.
    pub fn move_to(
        &mut self,
        address: SocketAddr,
        backlog: Option<i32>,
        poll: &Registry,
    ) -> io::Result<()> {
        let moved = match PortListener::bind(address, backlog) {
            Err(error) if error.kind() == ErrorKind::AddrInUse && self.socket.is_some() => {
                self.deregister_and_close(poll);
                PortListener::bind(address, backlog)
            }
            other => other,
        };
        self.deregister_and_close(poll);
        *self = moved?;
        Ok(())
    }

    /// Returns whether the socket was opened by a socket unit.
    pub fn is_from_socket_unit(&self) -> bool {
        !self.own
    }

    pub fn is_closed(&self) -> bool {
        self.socket.is_none()
    }

    /// Deregisters and closes the socket. Without deregistration, the poll would keep reporting
    /// events for a socket that another process also has open.
    pub fn deregister_and_close(&mut self, poll: &Registry) {
        if let Some(socket) = &mut self.socket {
            // The socket may never have been registered.
            let _ = poll.deregister(socket);
        }
        self.close();
    }

    /// Closes the socket. The kernel then refuses pending and new connections, unless the service
    /// manager also has the socket open. In that case they wait until the server restarts.
    pub fn close(&mut self) {
        self.socket = None;
        self.ready = false;
    }

    /// Records that the poll has reported a pending connection.
    pub fn on_ready(&mut self) {
        self.ready = self.socket.is_some();
    }

    /// Returns whether `accept` should be called now.
    pub fn has_work(&self, now_ms: i64) -> bool {
        self.ready && now_ms >= self.resume_ms
    }

    /// Returns the time at which accepting resumes, if connections may be pending.
    pub fn deadline_ms(&self) -> Option<i64> {
        self.ready.then_some(self.resume_ms)
    }

    /// Accepts the next pending connection, if any. An error pauses accepting briefly, and only the
    /// first of several consecutive errors is returned.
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

/// Returns whether this process can bind the IPv6 wildcard address.
pub fn has_ipv6() -> bool {
    std::net::UdpSocket::bind((Ipv6Addr::UNSPECIFIED, 0)).is_ok()
}

/// Returns whether `accept` can be retried immediately after this error.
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

/// Returns the accept queue length, which the kernel caps at `net.core.somaxconn`. The nix crate
/// rejects values above `SOMAXCONN`, so a larger value is replaced with the kernel's maximum.
fn accept_backlog(backlog: Option<i32>) -> Backlog {
    Backlog::new(backlog.unwrap_or(libc::SOMAXCONN)).unwrap_or(Backlog::MAXALLOWABLE)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::reserve_port;

    #[test]
    fn everywhere_means_both_families() {
        let mut listener = PortListener::bind("[::]:0".parse().unwrap(), None).unwrap();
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
        let mut listener = PortListener::bind(address, None).unwrap();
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
        let mut listener = PortListener::bind(old, None).unwrap();
        let _early = std::net::TcpStream::connect(old).unwrap();
        let (_accepted, _) = listener.accept(0).unwrap().unwrap();
        // The old socket conflicts with the wildcard address on the same port until it is closed.
        let all_interfaces = SocketAddr::new("0.0.0.0".parse().unwrap(), old.port());
        let poll = mio::Poll::new().unwrap();
        listener.move_to(all_interfaces, None, poll.registry()).unwrap();
        assert_eq!(listener.address(), all_interfaces);
        let _late = std::net::TcpStream::connect(old).unwrap();
        assert!(listener.accept(0).unwrap().is_some());
        let taken = PortListener::bind("127.0.0.1:0".parse().unwrap(), None).unwrap();
        assert!(listener.move_to(taken.address(), None, poll.registry()).is_err());
        assert!(listener.is_closed());
    }

    #[test]
    fn a_queue_may_be_longer_than_the_kernel_allows() {
        let listener = PortListener::bind("127.0.0.1:0".parse().unwrap(), Some(1 << 20)).unwrap();
        let _client = std::net::TcpStream::connect(listener.address()).unwrap();
        assert_eq!(accept_backlog(Some(50)), Backlog::new(50).unwrap());
    }

    #[test]
    fn a_taken_port_is_an_error() {
        let first = PortListener::bind("127.0.0.1:0".parse().unwrap(), Some(5)).unwrap();
        let second = PortListener::bind(first.address(), Some(5));
        assert_eq!(second.unwrap_err().kind(), ErrorKind::AddrInUse);
    }
}
