//! Shared by the unit tests that use real threads and sockets.

use std::net::SocketAddr;
use std::os::fd::{AsRawFd, OwnedFd};
use std::time::Duration;

use nix::sys::socket::{self, AddressFamily, SockFlag, SockType, SockaddrIn, sockopt};

/// How long a test waits for anything.
pub const PATIENCE: Duration = Duration::from_secs(60);

/// A name with an empty label: its lookup fails without a query to a name server.
pub const UNKNOWN_HOST: &str = "unknown..invalid";

/// Reserves a port on loopback until the socket is dropped. The kernel assigns it to nobody else,
/// and refuses connections to it until the test binds a listener there.
pub fn reserve_port() -> (OwnedFd, SocketAddr) {
    let flags = SockFlag::SOCK_CLOEXEC;
    let fd = socket::socket(AddressFamily::Inet, SockType::Stream, flags, None).unwrap();
    socket::setsockopt(&fd, sockopt::ReuseAddr, &true).unwrap();
    socket::bind(fd.as_raw_fd(), &SockaddrIn::new(127, 0, 0, 1, 0)).unwrap();
    let address: SockaddrIn = socket::getsockname(fd.as_raw_fd()).unwrap();
    (fd, SocketAddr::V4(address.into()))
}
