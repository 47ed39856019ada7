//! Which user of this host has the other end of a TCP connection, by the kernel's sock_diag(7).

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::os::fd::AsRawFd;

use nix::sys::socket::{AddressFamily, MsgFlags, SockFlag, SockProtocol, SockType};
use nix::sys::socket::{recv, send, socket};

/// The type of the request and of its answer, from `linux/sock_diag.h`.
const SOCK_DIAG_BY_FAMILY: u16 = 20;
/// `struct nlmsghdr` with `struct inet_diag_req_v2`.
const REQUEST_BYTES: u32 = 72;
/// Offsets in an answer: of the type, of an error's number, and of the fields of `struct inet_diag_msg`.
const TYPE_AT: usize = 4;
const ERROR_AT: usize = 16;
const REMOTE_PORT_AT: usize = 22;
const USER_AT: usize = 80;
const INODE_AT: usize = 84;
/// How the kernel shows each user that is not mapped into the user namespace of this process.
const OVERFLOW_USER: u32 = 65_534;

/// The user who opened the socket at `theirs` that is connected to `ours`. `None` if no process in this
/// network namespace holds such a socket.
///
/// # Errors
/// When the kernel cannot be asked.
pub fn owner(ours: SocketAddr, theirs: SocketAddr) -> io::Result<Option<u32>> {
    let flags = SockFlag::SOCK_CLOEXEC | SockFlag::SOCK_NONBLOCK;
    let link = socket(AddressFamily::Netlink, SockType::Raw, flags, SockProtocol::NetlinkSockDiag)?;
    send(link.as_raw_fd(), &request(ours, theirs), MsgFlags::empty())?;
    // The kernel has answered when the call returns.
    let mut answer = [0; INODE_AT + 4];
    recv(link.as_raw_fd(), &mut answer, MsgFlags::empty())?;
    let number = |at: usize| u32::from_ne_bytes(std::array::from_fn(|byte| answer[at + byte]));
    if answer[TYPE_AT..][..2] != SOCK_DIAG_BY_FAMILY.to_ne_bytes() {
        return match (number(ERROR_AT) as i32).wrapping_neg() {
            libc::ENOENT => Ok(None),
            code => Err(io::Error::from_raw_os_error(code)),
        };
    }
    // A listener on that port is found if the connection is gone. A closed socket has no inode, and is
    // shown as root's.
    let is_connected = answer[REMOTE_PORT_AT..][..2] == ours.port().to_be_bytes();
    Ok((is_connected && number(INODE_AT) != 0).then(|| number(USER_AT)))
}

fn request(ours: SocketAddr, theirs: SocketAddr) -> Vec<u8> {
    let family = if theirs.is_ipv4() { libc::AF_INET } else { libc::AF_INET6 };
    let mut bytes = Vec::from(REQUEST_BYTES.to_ne_bytes());
    bytes.extend(SOCK_DIAG_BY_FAMILY.to_ne_bytes());
    bytes.extend((libc::NLM_F_REQUEST as u16).to_ne_bytes());
    // No sequence number and no sender.
    bytes.extend([0; 8]);
    bytes.extend([family as u8, libc::IPPROTO_TCP as u8, 0, 0]);
    // In any state.
    bytes.extend([0xff; 4]);
    bytes.extend([theirs, ours].iter().flat_map(|end| end.port().to_be_bytes()));
    for end in [theirs, ours] {
        match end.ip() {
            IpAddr::V4(address) => bytes.extend(address.octets().into_iter().chain([0; 12])),
            IpAddr::V6(address) => bytes.extend(address.octets()),
        }
    }
    // On no particular interface, and with any cookie.
    bytes.extend([0; 4].into_iter().chain([0xff; 8]));
    bytes
}

/// Whether this process can tell a user from all others. In a user namespace it cannot for most.
pub fn is_distinct(user: u32) -> bool {
    match std::fs::read_to_string("/proc/self/uid_map") {
        Ok(map) => is_distinct_in(&map, user),
        // A kernel without user namespaces has no such file.
        Err(_) => user != OVERFLOW_USER,
    }
}

fn is_distinct_in(map: &str, user: u32) -> bool {
    map.lines().any(|line| {
        let numbers: Vec<u32> = line.split_whitespace().filter_map(|it| it.parse().ok()).collect();
        let [first, _, count] = numbers[..] else { return false };
        count == u32::MAX || (user != OVERFLOW_USER && user.wrapping_sub(first) < count)
    })
}

#[cfg(test)]
mod tests {
    use std::net::{TcpListener, TcpStream};

    use super::*;

    #[test]
    fn only_an_open_socket_has_an_owner() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let ours = listener.local_addr().unwrap();
        let caller = TcpStream::connect(ours).unwrap();
        let (_accepted, theirs) = listener.accept().unwrap();
        assert_eq!(owner(ours, theirs).unwrap(), Some(nix::unistd::geteuid().as_raw()));
        drop(caller);
        // Another test's child may hold a copy until it executes its program.
        assert!((0..1_000_000).any(|_| owner(ours, theirs).unwrap().is_none()));
        assert_eq!(owner(theirs, ours).unwrap(), Some(nix::unistd::geteuid().as_raw()));
        let other = TcpListener::bind("127.0.0.1:0").unwrap();
        assert_eq!(owner(ours, other.local_addr().unwrap()).unwrap(), None);
    }

    #[test]
    fn users_outside_the_namespace_cannot_be_told_apart() {
        let (whole, private) = ("  0  0 4294967295\n", "0 0 1\n998 998 1\n65534 65534 1\n");
        let users = [0, 998, 1000, OVERFLOW_USER];
        assert_eq!(users.map(|user| is_distinct_in(whole, user)), [true; 4]);
        assert_eq!(users.map(|user| is_distinct_in(private, user)), [true, true, false, false]);
    }
}
