//! Decides whether the disk or the writes have recently been slow.

use std::collections::VecDeque;

use zk_core::histogram::{Histogram, HistogramSnapshot};

/// The 99th percentile of the log syncs from which the disk is slow.
pub const SLOW_SYNC_US: u64 = 250_000;
/// The 99th percentile of the commit latency from which writes are slow.
pub const SLOW_WRITE_US: u64 = 1_000_000;
/// The number of slow samples that a warning needs. On a quiet server, a single delay would
/// otherwise determine the percentile.
const SLOW_SAMPLES_MIN: u64 = 3;
/// The number of the traffic meter's periods that the window covers, which is about a minute.
const PERIODS_MAX: usize = 6;

/// A sliding window over a cumulative histogram of durations in microseconds.
#[derive(Debug, Default)]
pub struct LatencyWindow {
    /// The histogram at the start of each period, oldest first.
    period_starts: VecDeque<HistogramSnapshot>,
}

impl LatencyWindow {
    /// Starts a new period.
    pub fn rotate(&mut self, times_us: &Histogram) {
        if self.period_starts.len() == PERIODS_MAX {
            self.period_starts.pop_front();
        }
        self.period_starts.push_back(times_us.distribution());
    }

    /// Returns the recent 99th percentile in milliseconds, if it has reached `limit_us`.
    pub fn slow_p99_ms(&self, times_us: &Histogram, limit_us: u64) -> Option<u64> {
        let mut recent = times_us.distribution();
        if self.period_starts.len() == PERIODS_MAX {
            recent = recent.since(&self.period_starts[0]);
        }
        let p99_us = recent.quantile(0.99)? as u64;
        let slow_samples = recent.count.saturating_sub(recent.count_through(limit_us));
        (p99_us >= limit_us && slow_samples >= SLOW_SAMPLES_MIN).then_some(p99_us / 1000)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repeated_delays_are_reported_until_they_leave_the_window() {
        let mut times_us = Histogram::default();
        let mut window = LatencyWindow::default();
        for _ in 0..SLOW_SAMPLES_MIN {
            assert_eq!(window.slow_p99_ms(&times_us, SLOW_SYNC_US), None);
            times_us.add(1_300_000);
        }
        for _ in 0..PERIODS_MAX {
            assert!(window.slow_p99_ms(&times_us, SLOW_SYNC_US) > Some(1000));
            window.rotate(&times_us);
        }
        assert_eq!(window.slow_p99_ms(&times_us, SLOW_SYNC_US), None);
    }
}
