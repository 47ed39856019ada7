//! The only source of time and randomness in this library.

use nix::time::{ClockId, clock_gettime};

/// Monotonic milliseconds, including time in suspend: the server's session timeout keeps running
/// while this machine sleeps.
pub fn now_ms() -> u64 {
    let now = clock_gettime(ClockId::CLOCK_BOOTTIME).expect("every Linux since 2.6.39 has it");
    now.tv_sec() as u64 * 1000 + now.tv_nsec() as u64 / 1_000_000
}

/// A random number from the operating system, by way of the standard library's hash keys.
pub fn seed() -> u64 {
    use std::hash::{BuildHasher, Hasher};
    std::hash::RandomState::new().build_hasher().finish()
}
