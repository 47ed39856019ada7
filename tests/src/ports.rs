//! Allocates ports that are unique across tests, processes and checkouts.
//!
//! A process reserves a block of ports by holding an `flock` on the block's directory until it
//! exits. It allocates each port only once. Scripts use the same scheme through `tests/lib`.

use std::fs::{self, File, Permissions};
use std::net::{SocketAddr, TcpStream};
use std::ops::Range;
use std::os::unix::fs::PermissionsExt;
use std::sync::Mutex;

use nix::fcntl::{Flock, FlockArg};

/// The parent of the lock directories. It ignores `$TMPDIR`, because all processes must agree on
/// it.
const LOCK_DIR: &str = "/tmp/zk-tests-ports";
/// The ports to allocate from, which lie below the kernel's ephemeral port range.
const PORTS: Range<u16> = 10_000..32_000;
const BLOCK_SIZE: u16 = 100;

/// Returns a loopback address with a newly allocated port on which nothing is listening.
pub fn free_address() -> SocketAddr {
    loopback(free_ports(1).start)
}

/// Allocates `count` consecutive ports, for programs that derive their ports from a base port.
pub fn free_ports(count: u16) -> Range<u16> {
    static UNUSED: Mutex<Range<u16>> = Mutex::new(0..0);
    let mut unused = UNUSED.lock().expect("port allocation failed in another test");
    loop {
        if unused.len() < count.into() {
            *unused = take_block();
        }
        let ports = unused.start..unused.start + count;
        unused.start = ports.end;
        // Probe with `connect` rather than `bind`. A child that another thread spawns at the same
        // time would briefly inherit the bound socket.
        if ports.clone().all(|port| TcpStream::connect(loopback(port)).is_err()) {
            return ports;
        }
    }
}

/// Waits for the lock on the block that contains `port`, and returns the lock and the block's
/// ports. This is for fixtures with hard-coded ports.
pub fn lock_block_of(port: u16) -> (Flock<File>, Range<u16>) {
    let first = port - port % BLOCK_SIZE;
    let path = format!("{LOCK_DIR}/{first}");
    ensure_dir(LOCK_DIR, 0o1777);
    ensure_dir(&path, 0o755);
    let lock = Flock::lock(
        File::open(path).expect("cannot open the lock directory"),
        FlockArg::LockExclusive,
    );
    (lock.expect("cannot lock the port block"), first..first + BLOCK_SIZE)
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
    let first = first.unwrap_or_else(|| panic!("cannot lock any port block in {LOCK_DIR}"));
    first..first + BLOCK_SIZE
}

/// Creates a directory if it is missing. Sets `mode` regardless of the umask, so that other users
/// can run tests too.
fn ensure_dir(path: &str, mode: u32) {
    if fs::create_dir(path).is_ok() {
        fs::set_permissions(path, Permissions::from_mode(mode))
            .expect("cannot set the permissions of the lock directory");
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_block_has_one_owner() {
        assert_ne!(super::take_block(), super::take_block());
    }
}
