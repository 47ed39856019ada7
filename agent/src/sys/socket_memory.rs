//! Measures and limits the kernel memory of a socket.

use std::io;
use std::os::fd::{AsFd, AsRawFd, RawFd};
use std::os::unix::net::UnixDatagram;

/// Under a memory limit, a socket accepts no more output while this many bytes await transmission.
pub const SOCKET_UNSENT_BYTES_MAX: u32 = 128 << 10;
const COUNTERS: usize = libc::SK_MEMINFO_WMEM_QUEUED as usize + 1;

/// Returns the memory that the socket's unsent and unacknowledged data occupies, in bytes.
///
/// # Errors
/// Fails if the descriptor is not an open socket, or the kernel is older than Linux 4.12.
pub fn send_queue_bytes(socket: RawFd) -> io::Result<usize> {
    Ok(memory_counters(socket)?[libc::SK_MEMINFO_WMEM_QUEUED as usize] as usize)
}

/// Returns whether a Unix socket has sent datagrams that their receiver has not read yet.
///
/// # Errors
/// Fails if the kernel is older than Linux 4.12.
pub fn has_unread_datagrams(socket: &UnixDatagram) -> io::Result<bool> {
    Ok(memory_counters(socket.as_raw_fd())?[libc::SK_MEMINFO_WMEM_ALLOC as usize] > 0)
}

/// Returns the first counters of `SO_MEMINFO`.
fn memory_counters(socket: RawFd) -> io::Result<[u32; COUNTERS]> {
    let mut counters = [0; COUNTERS];
    let mut length = size_of_val(&counters) as libc::socklen_t;
    let buffer = counters.as_mut_ptr().cast();
    // SAFETY: the kernel writes at most `length` bytes, which is the size of `counters`. The call
    // changes no socket, so it is harmless if the descriptor has been closed or reused.
    let result = unsafe {
        libc::getsockopt(socket, libc::SOL_SOCKET, libc::SO_MEMINFO, buffer, &raw mut length)
    };
    nix::Error::result(result)?;
    Ok(counters)
}

/// Makes the socket accept no more data while `bytes` are waiting to be transmitted.
///
/// Unlike `SO_SNDBUF`, this does not limit the data in flight, so distant clients keep their
/// throughput. Accepted connections inherit the limit from their listener.
///
/// # Errors
/// Fails if the socket is not a TCP socket.
pub fn limit_unsent(socket: &impl AsFd, bytes: u32) -> io::Result<()> {
    let fd = socket.as_fd().as_raw_fd();
    let length = size_of_val(&bytes) as libc::socklen_t;
    let value = (&raw const bytes).cast();
    let option = libc::TCP_NOTSENT_LOWAT;
    // SAFETY: the descriptor is borrowed, and the kernel reads only the `length` bytes of `bytes`.
    let result = unsafe { libc::setsockopt(fd, libc::IPPROTO_TCP, option, value, length) };
    nix::Error::result(result)?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::io::Write;
    use std::net::{TcpListener, TcpStream};

    use super::*;

    #[test]
    fn a_peer_that_does_not_read_occupies_little_more_than_the_limit() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        limit_unsent(&listener, 64 << 10).unwrap();
        let _peer = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        let (mut socket, _) = listener.accept().unwrap();
        socket.set_nonblocking(true).unwrap();
        while socket.write(&[0; 4096]).is_ok() {}
        let queued = send_queue_bytes(socket.as_raw_fd()).unwrap();
        assert!((1..512 << 10).contains(&queued), "{queued}");
    }
}
