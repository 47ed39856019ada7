//! Helpers for unit tests that use real threads and sockets.

use std::net::SocketAddr;
use std::os::fd::{AsRawFd, OwnedFd};
use std::time::Duration;

use nix::sys::socket::{self, AddressFamily, SockFlag, SockType, SockaddrIn, sockopt};

/// The timeout for every wait in a test.
pub const TEST_TIMEOUT: Duration = Duration::from_secs(60);

/// A host name with an empty label, which fails to resolve without sending a DNS query.
pub const UNKNOWN_HOST: &str = "unknown..invalid";

/// Reserves a loopback port until the returned socket is dropped. The kernel does not assign the
/// port to another socket, and refuses connections until the test binds a listener to it.
pub fn reserve_port() -> (OwnedFd, SocketAddr) {
    let flags = SockFlag::SOCK_CLOEXEC;
    let fd = socket::socket(AddressFamily::Inet, SockType::Stream, flags, None).unwrap();
    socket::setsockopt(&fd, sockopt::ReuseAddr, &true).unwrap();
    socket::bind(fd.as_raw_fd(), &SockaddrIn::new(127, 0, 0, 1, 0)).unwrap();
    let address: SockaddrIn = socket::getsockname(fd.as_raw_fd()).unwrap();
    (fd, SocketAddr::V4(address.into()))
}
