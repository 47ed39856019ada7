//! Finds the local user who owns the other end of a TCP connection, using sock_diag(7).

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::os::fd::AsRawFd;

use nix::sys::socket::{AddressFamily, MsgFlags, SockFlag, SockProtocol, SockType};
use nix::sys::socket::{recv, send, socket};

/// The message type of both the request and the response, from `linux/sock_diag.h`.
const SOCK_DIAG_BY_FAMILY: u16 = 20;
/// The combined size of `struct nlmsghdr` and `struct inet_diag_req_v2`.
const REQUEST_BYTES: u32 = 72;
// The offsets in a response of the message type, the error code and the `inet_diag_msg` fields.
const TYPE_OFFSET: usize = 4;
const ERROR_OFFSET: usize = 16;
const REMOTE_PORT_OFFSET: usize = 22;
const USER_OFFSET: usize = 80;
const INODE_OFFSET: usize = 84;
/// The UID that the kernel reports for any user who is not mapped into this user namespace.
const OVERFLOW_USER: u32 = 65_534;

/// Returns the UID that owns the socket at `remote` that is connected to `local`. Returns `None` if
/// no process in this network namespace has such a socket.
///
/// # Errors
/// Fails if the netlink query fails.
pub fn owner(local: SocketAddr, remote: SocketAddr) -> io::Result<Option<u32>> {
    let flags = SockFlag::SOCK_CLOEXEC | SockFlag::SOCK_NONBLOCK;
    let netlink =
        socket(AddressFamily::Netlink, SockType::Raw, flags, SockProtocol::NetlinkSockDiag)?;
    send(netlink.as_raw_fd(), &encode_request(local, remote), MsgFlags::empty())?;
    // The kernel queues its response before `send` returns.
    let mut response = [0; INODE_OFFSET + 4];
    recv(netlink.as_raw_fd(), &mut response, MsgFlags::empty())?;

    let read_u32 =
        |offset: usize| u32::from_ne_bytes(std::array::from_fn(|byte| response[offset + byte]));
    if response[TYPE_OFFSET..][..2] != SOCK_DIAG_BY_FAMILY.to_ne_bytes() {
        return match (read_u32(ERROR_OFFSET) as i32).wrapping_neg() {
            libc::ENOENT => Ok(None),
            code => Err(io::Error::from_raw_os_error(code)),
        };
    }

    // If the connection is gone, the kernel may return a listener on the same port. A closed socket
    // has no inode and appears to belong to root.
    let is_connected = response[REMOTE_PORT_OFFSET..][..2] == local.port().to_be_bytes();
    Ok((is_connected && read_u32(INODE_OFFSET) != 0).then(|| read_u32(USER_OFFSET)))
}

fn encode_request(local: SocketAddr, remote: SocketAddr) -> Vec<u8> {
    let family = if remote.is_ipv4() { libc::AF_INET } else { libc::AF_INET6 };
    let mut bytes = Vec::from(REQUEST_BYTES.to_ne_bytes());
    bytes.extend(SOCK_DIAG_BY_FAMILY.to_ne_bytes());
    bytes.extend((libc::NLM_F_REQUEST as u16).to_ne_bytes());
    // The sequence number and sender ID are unused.
    bytes.extend([0; 8]);
    bytes.extend([family as u8, libc::IPPROTO_TCP as u8, 0, 0]);
    // Match sockets in any state.
    bytes.extend([0xff; 4]);
    bytes.extend([remote, local].iter().flat_map(|end| end.port().to_be_bytes()));
    for end in [remote, local] {
        match end.ip() {
            IpAddr::V4(address) => bytes.extend(address.octets().into_iter().chain([0; 12])),
            IpAddr::V6(address) => bytes.extend(address.octets()),
        }
    }
    // Match any interface and any cookie.
    bytes.extend([0; 4]);
    bytes.extend([0xff; 8]);
    bytes
}

/// Returns whether `user` can be distinguished from all other users. In a user namespace, all
/// unmapped users have the same UID.
pub fn is_distinct(user: u32) -> bool {
    match std::fs::read_to_string("/proc/self/uid_map") {
        Ok(map) => is_distinct_in(&map, user),
        // A kernel without user namespaces has no such file.
        Err(_) => user != OVERFLOW_USER,
    }
}

fn is_distinct_in(map: &str, user: u32) -> bool {
    map.lines().any(|line| {
        let numbers: Vec<u32> =
            line.split_whitespace().filter_map(|field| field.parse().ok()).collect();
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
        let local = listener.local_addr().unwrap();
        let caller = TcpStream::connect(local).unwrap();
        let (_accepted, remote) = listener.accept().unwrap();
        assert_eq!(owner(local, remote).unwrap(), Some(nix::unistd::geteuid().as_raw()));
        drop(caller);
        // Another test's child may hold a copy until it executes its program.
        assert!((0..1_000_000).any(|_| owner(local, remote).unwrap().is_none()));
        assert_eq!(owner(remote, local).unwrap(), Some(nix::unistd::geteuid().as_raw()));
        let other = TcpListener::bind("127.0.0.1:0").unwrap();
        assert_eq!(owner(local, other.local_addr().unwrap()).unwrap(), None);
    }

    #[test]
    fn users_outside_the_namespace_cannot_be_told_apart() {
        let initial = "  0  0 4294967295\n";
        let private = "0 0 1\n998 998 1\n65534 65534 1\n";
        let users = [0, 998, 1000, OVERFLOW_USER];
        assert_eq!(users.map(|user| is_distinct_in(initial, user)), [true; 4]);
        assert_eq!(users.map(|user| is_distinct_in(private, user)), [true, true, false, false]);
    }
}
