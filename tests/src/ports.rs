//! Ports that no two tests share, also across processes and checkouts.
//!
//! A process owns a block of ports while it holds the `flock` on the directory of that block, which
//! is until it ends. It hands out each port once. `tests/lib` does the same for scripts.

use std::fs::{self, File, Permissions};
use std::net::{SocketAddr, TcpStream};
use std::ops::Range;
use std::os::unix::fs::PermissionsExt;
use std::sync::Mutex;

use nix::fcntl::{Flock, FlockArg};

/// Not below `$TMPDIR`, because all processes must agree on it.
const LOCK_DIR: &str = "/tmp/zk-tests-ports";
/// Below the ports that the kernel gives to connections.
const PORTS: Range<u16> = 10_000..32_000;
const BLOCK_SIZE: u16 = 100;

/// A loopback address with a port of its own, at which no other program listens.
pub fn free_address() -> SocketAddr {
    loopback(free_ports(1).start)
}

/// Consecutive ports, for a program that counts up from the one that it is given.
pub fn free_ports(count: u16) -> Range<u16> {
    static UNUSED: Mutex<Range<u16>> = Mutex::new(0..0);
    let mut unused = UNUSED.lock().expect("there were ports for the other tests");
    loop {
        if unused.len() < count.into() {
            *unused = take_block();
        }
        let ports = unused.start..unused.start + count;
        unused.start = ports.end;
        // Not `bind`: a child that another thread starts meanwhile would hold the port a moment.
        if ports.clone().all(|port| TcpStream::connect(loopback(port)).is_err()) {
            return ports;
        }
    }
}

/// Waits for the block that contains `port`, and returns its lock and its ports. This is for fixtures
/// whose ports cannot be replaced.
pub fn lock_block_of(port: u16) -> (Flock<File>, Range<u16>) {
    let first = port - port % BLOCK_SIZE;
    let path = format!("{LOCK_DIR}/{first}");
    ensure_dir(LOCK_DIR, 0o1777);
    ensure_dir(&path, 0o755);
    let lock = Flock::lock(File::open(path).expect("it was created"), FlockArg::LockExclusive);
    (lock.expect("a directory can be locked"), first..first + BLOCK_SIZE)
}

fn loopback(port: u16) -> SocketAddr {
    SocketAddr::from(([127, 0, 0, 1], port))
}

fn take_block() -> Range<u16> {
    ensure_dir(LOCK_DIR, 0o1777);
    let first = PORTS.step_by(BLOCK_SIZE.into()).find(|first| {
        let path = format!("{LOCK_DIR}/{first}");
        ensure_dir(&path, 0o755);
        let lock = |file| Flock::lock(file, FlockArg::LockExclusiveNonblock).map(std::mem::forget);
        File::open(path).is_ok_and(|file| lock(file).is_ok())
    });
    let first = first.unwrap_or_else(|| panic!("no directory in {LOCK_DIR} can be locked"));
    first..first + BLOCK_SIZE
}

/// Creates a directory unless it exists. Other users need the mode, whatever our umask is.
fn ensure_dir(path: &str, mode: u32) {
    if fs::create_dir(path).is_ok() {
        fs::set_permissions(path, Permissions::from_mode(mode)).expect("it is ours");
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_block_has_one_owner() {
        assert_ne!(super::take_block(), super::take_block());
    }
}
