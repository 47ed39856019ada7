//! The only source of time and randomness in this library.

use nix::time::{ClockId, clock_gettime};

/// Returns the monotonic time in milliseconds.
///
/// This includes time spent in suspend, because the session timeout keeps running on the server
/// while this machine sleeps.
pub fn now_ms() -> u64 {
    let now = clock_gettime(ClockId::CLOCK_BOOTTIME).expect("Linux supports CLOCK_BOOTTIME");
    now.tv_sec() as u64 * 1000 + now.tv_nsec() as u64 / 1_000_000
}

/// Returns a random number from the kernel, so that forked processes never share a sequence.
pub fn seed() -> u64 {
    zk_secure::process::random_u64()
}

/// Returns a random ID for the name of a znode.
pub(crate) fn random_id() -> u128 {
    (u128::from(seed()) << 64) | u128::from(seed())
}
