//! Reads the monotonic clock and the wall clock.

use nix::time::{ClockId, clock_gettime};
use zk_core::Now;

/// Returns the current time on both clocks.
pub fn now() -> Now {
    now_and_us().0
}

/// Returns the current time on both clocks, and also the monotonic time in microseconds.
pub fn now_and_us() -> (Now, i64) {
    let us = mono_us();
    (Now { mono_ms: us / 1000, wall_ms: millis(ClockId::CLOCK_REALTIME) }, us)
}

/// Returns the time in microseconds on the same clock as `Now::mono_ms`.
pub fn mono_us() -> i64 {
    let time = read(ClockId::CLOCK_BOOTTIME);
    time.tv_sec() * 1_000_000 + time.tv_nsec() / 1000
}

/// Returns `CLOCK_MONOTONIC` in microseconds, which systemd requires in reload notifications.
pub fn monotonic_us() -> i128 {
    let time = read(ClockId::CLOCK_MONOTONIC);
    i128::from(time.tv_sec()) * 1_000_000 + i128::from(time.tv_nsec()) / 1000
}

fn millis(id: ClockId) -> i64 {
    let time = read(id);
    time.tv_sec() * 1000 + time.tv_nsec() / 1_000_000
}

fn read(id: ClockId) -> nix::sys::time::TimeSpec {
    clock_gettime(id).expect("Linux has had these clocks since 2.6.39")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn time_goes_forward() {
        let first = now();
        let second = now();
        assert!(second.mono_ms >= first.mono_ms);
        assert!(first.wall_ms > 1_700_000_000_000);
        assert!(monotonic_us() > 0);
    }
}
