//! Detects the end of a burst of writes, after which the server releases unused memory.
//!
//! Releasing memory during a burst would slow it down, because the pages would be needed again
//! immediately.

/// The length of the intervals whose traffic is compared.
const INTERVAL_MS: i64 = 5000;
/// A burst of fewer bytes leaves too little memory behind to be worth releasing.
const BURST_BYTES_MIN: u64 = 16 << 20;
/// A burst has ended when the traffic has dropped from its peak by this factor.
const QUIET_FACTOR: u64 = 10;

/// Tracks the bytes that have been logged since memory was last released.
#[derive(Debug, Default)]
pub struct WriteBurst {
    interval_ends_ms: i64,
    /// The bytes logged in the current interval.
    logged_bytes: u64,
    peak_interval_bytes: u64,
    total_bytes: u64,
}

impl WriteBurst {
    #[inline]
    pub fn on_logged(&mut self, bytes: usize) {
        self.logged_bytes += bytes as u64;
    }

    /// Returns `true` once after each burst.
    ///
    /// The release waits while a synchronizing learner pins the transaction cache, because the
    /// cache cannot shrink until the learner has caught up.
    #[inline]
    pub fn should_release_memory(&mut self, is_cache_pinned: bool, now_ms: i64) -> bool {
        if now_ms < self.interval_ends_ms {
            return false;
        }
        let interval_bytes = std::mem::take(&mut self.logged_bytes);
        self.interval_ends_ms = now_ms + INTERVAL_MS;
        self.total_bytes += interval_bytes;
        self.peak_interval_bytes = self.peak_interval_bytes.max(interval_bytes);

        let has_ended = !is_cache_pinned
            && self.total_bytes >= BURST_BYTES_MIN
            && interval_bytes <= self.peak_interval_bytes / QUIET_FACTOR;
        if has_ended {
            self.total_bytes = 0;
            self.peak_interval_bytes = 0;
        }
        has_ended
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the intervals after which memory is released.
    fn releases(logged_mib: [usize; 5]) -> Vec<usize> {
        let mut burst = WriteBurst::default();
        let mut released = Vec::new();
        for (interval, mib) in logged_mib.into_iter().enumerate() {
            burst.on_logged(mib << 20);
            let now_ms = interval as i64 * INTERVAL_MS;
            if burst.should_release_memory(false, now_ms) {
                released.push(interval);
            }
        }
        released
    }

    #[test]
    fn memory_is_released_once_after_a_burst_of_writes() {
        assert_eq!(releases([1, 100, 50, 1, 1]), [3]);
    }

    #[test]
    fn the_release_waits_for_a_synchronizing_learner() {
        let mut burst = WriteBurst::default();
        burst.on_logged(100 << 20);
        assert!(!burst.should_release_memory(true, 0));
        assert!(!burst.should_release_memory(true, INTERVAL_MS));
        assert!(burst.should_release_memory(false, 2 * INTERVAL_MS));
    }

    #[test]
    fn memory_is_kept_under_steady_load_and_after_a_small_burst() {
        assert_eq!(releases([100, 60, 100, 30, 100]), [0; 0]);
        assert_eq!(releases([0, 15, 0, 0, 0]), [0; 0]);
    }

    #[test]
    fn a_burst_is_the_sum_of_its_intervals_and_ends_at_a_tenth_of_its_own_peak() {
        assert_eq!(releases([8, 8, 0, 0, 0]), [2]);
        assert_eq!(releases([100, 11, 10, 0, 0]), [2]);
        assert_eq!(releases([1000, 0, 20, 20, 0]), [1, 4]);
    }

    #[test]
    fn a_pause_within_an_interval_does_not_end_a_burst() {
        let mut burst = WriteBurst::default();
        burst.on_logged(100 << 20);
        assert!(!burst.should_release_memory(false, 0));
        assert!(!burst.should_release_memory(false, INTERVAL_MS - 1));
        assert!(burst.should_release_memory(false, INTERVAL_MS));
    }
}
