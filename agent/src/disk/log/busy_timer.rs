//! Lets other threads see how long the current disk operation has taken, to detect a hung disk.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

/// Measures the duration of a thread's current operation.
#[derive(Debug)]
pub struct BusyTimer {
    started: Instant,
    /// The operation's start time in microseconds after `started`, or 0 while the thread is idle or
    /// waiting for disk space.
    since_us: AtomicU64,
}

impl Default for BusyTimer {
    fn default() -> BusyTimer {
        BusyTimer { started: Instant::now(), since_us: AtomicU64::new(0) }
    }
}

impl BusyTimer {
    /// Marks the start of an operation.
    pub fn begin(&self) {
        let now_us = self.started.elapsed().as_micros() as u64;
        self.since_us.store(now_us.max(1), Ordering::Relaxed);
    }

    /// Marks the thread as idle or waiting for disk space.
    pub fn end(&self) {
        self.since_us.store(0, Ordering::Relaxed);
    }

    /// Returns how long the current operation has been running, or 0 if there is none.
    pub fn elapsed_ms(&self) -> i64 {
        match self.since_us.load(Ordering::Relaxed) {
            0 => 0,
            since => {
                let now_us = self.started.elapsed().as_micros() as u64;
                (now_us.saturating_sub(since) / 1000) as i64
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_timer_runs_from_the_start_of_an_operation_to_its_end() {
        let busy = BusyTimer::default();
        assert_eq!(busy.elapsed_ms(), 0);
        busy.begin();
        std::thread::sleep(std::time::Duration::from_millis(20));
        assert!(busy.elapsed_ms() >= 20);
        let before = Instant::now();
        busy.begin();
        assert!(
            busy.elapsed_ms() <= before.elapsed().as_millis() as i64 + 1,
            "each operation restarts the timer"
        );
        busy.end();
        assert_eq!(busy.elapsed_ms(), 0);
    }
}
