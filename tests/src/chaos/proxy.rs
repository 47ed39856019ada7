//! A TCP proxy that delays, truncates and corrupts the traffic between two servers.
//!
//! There is one listener for each pair of servers and each port. Data stays in order within a
//! connection, but can be reordered across connections because their delays are independent.

use std::io::{Read, Write};
use std::net::{Ipv4Addr, Shutdown, SocketAddrV4, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};
use std::time::Duration;

use nix::sys::socket::{AddressFamily, SockFlag, SockType, SockaddrIn, bind, connect, socket};

use crate::rng::Rng;

/// The maximum number of bytes that are forwarded at a time.
const CHUNK_BYTES: usize = 16 << 10;

/// The faults to inject into the connections of one pair of servers. The default injects none.
#[derive(Debug, Default)]
pub struct ProxyFaults {
    /// The maximum delay of a chunk.
    pub delay_ms: AtomicU64,
    /// The number of bytes to forward before closing every connection, or 0 for no limit.
    pub close_after_bytes: AtomicI64,
    /// Whether to append garbage to the next chunk and then close the connection.
    pub garbage: AtomicBool,
    /// The number of connections that have been truncated or corrupted.
    pub injected_count: AtomicU64,
}

impl ProxyFaults {
    /// Stops injecting faults.
    pub fn clear(&self) {
        self.delay_ms.store(0, Ordering::Relaxed);
        self.close_after_bytes.store(0, Ordering::Relaxed);
        self.garbage.store(false, Ordering::Relaxed);
    }
}

/// Accepts connections at `via` and forwards them to `to`, using `via` as the source address.
pub fn listen(via: SocketAddrV4, to: SocketAddrV4, faults: Arc<ProxyFaults>, seed: u64) {
    let listener = TcpListener::bind(via).expect("the hub has this address");
    std::thread::spawn(move || {
        let mut rng = Rng::new(seed);
        for client in listener.incoming().flatten() {
            let faults = Arc::clone(&faults);
            let seed = rng.next_u64();
            std::thread::spawn(move || {
                if let Ok(server) = dial(*via.ip(), to) {
                    relay(client, server, &faults, seed);
                }
            });
        }
    });
}

fn dial(from: Ipv4Addr, to: SocketAddrV4) -> nix::Result<TcpStream> {
    let fd = socket(AddressFamily::Inet, SockType::Stream, SockFlag::SOCK_CLOEXEC, None)?;
    bind(std::os::fd::AsRawFd::as_raw_fd(&fd), &SockaddrIn::from(SocketAddrV4::new(from, 0)))?;
    connect(std::os::fd::AsRawFd::as_raw_fd(&fd), &SockaddrIn::from(to))?;
    Ok(TcpStream::from(fd))
}

fn relay(client: TcpStream, server: TcpStream, faults: &Arc<ProxyFaults>, seed: u64) {
    let _ = client.set_nodelay(true);
    let _ = server.set_nodelay(true);
    let Ok(from) = client.try_clone() else { return };
    let Ok(to) = server.try_clone() else { return };

    let upstream_faults = Arc::clone(faults);
    let upstream = std::thread::spawn(move || pump(from, to, &upstream_faults, seed));
    pump(server, client, faults, seed + 1);
    let _ = upstream.join();
}

/// Forwards bytes in one direction until the connection closes.
fn pump(mut from: TcpStream, mut to: TcpStream, faults: &ProxyFaults, seed: u64) {
    let mut rng = Rng::new(seed);
    let mut chunk = [0u8; CHUNK_BYTES];
    while let Ok(count @ 1..) = from.read(&mut chunk) {
        let delay_ms = faults.delay_ms.load(Ordering::Relaxed);
        if delay_ms > 0 {
            std::thread::sleep(Duration::from_millis(rng.below(delay_ms as usize) as u64));
        }

        let mut bytes = &chunk[..count];
        let remaining = faults.close_after_bytes.load(Ordering::Relaxed);
        if remaining > 0 {
            faults.close_after_bytes.store((remaining - count as i64).max(1), Ordering::Relaxed);
            bytes = &bytes[..count.min(remaining as usize)];
        }

        let sends_garbage = faults.garbage.swap(false, Ordering::Relaxed);
        let garbage = if sends_garbage { rng.bytes(1 + count % 200) } else { Vec::new() };
        if to.write_all(bytes).and_then(|()| to.write_all(&garbage)).is_err() {
            break;
        }
        if sends_garbage || (remaining > 0 && remaining <= count as i64) {
            faults.injected_count.fetch_add(1, Ordering::Relaxed);
            break;
        }
    }
    let _ = from.shutdown(Shutdown::Both);
    let _ = to.shutdown(Shutdown::Both);
}
