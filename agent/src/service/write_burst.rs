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

/// Tracks the bytes that have been logged or deleted since memory was last released.
#[derive(Debug, Default)]
pub struct WriteBurst {
    interval_ends_ms: i64,
    /// The bytes logged in the current interval.
    logged_bytes: u64,
    /// The size of the tree at the start of the current interval.
    tree_bytes: u64,
    peak_interval_bytes: u64,
    total_bytes: u64,
}

impl WriteBurst {
    #[inline]
    pub fn on_logged(&mut self, bytes: usize) {
        self.logged_bytes += bytes as u64;
    }

    /// Returns `true` once after each burst. The tree's size is needed because small transactions
    /// can delete a lot of data.
    ///
    /// The release waits while a synchronizing learner pins the transaction cache, because the
    /// cache cannot shrink until the learner has caught up.
    #[inline]
    pub fn should_release_memory(
        &mut self,
        tree_bytes: u64,
        is_cache_pinned: bool,
        now_ms: i64,
    ) -> bool {
        if now_ms < self.interval_ends_ms {
            return false;
        }
        let deleted_bytes = self.tree_bytes.saturating_sub(tree_bytes);
        let interval_bytes = std::mem::take(&mut self.logged_bytes) + deleted_bytes;
        self.interval_ends_ms = now_ms + INTERVAL_MS;
        self.tree_bytes = tree_bytes;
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
    fn releases(logged_mib: [usize; 5], tree_mib: [u64; 5]) -> Vec<usize> {
        let mut burst = WriteBurst::default();
        let mut released = Vec::new();
        for interval in 0..5 {
            burst.on_logged(logged_mib[interval] << 20);
            let now_ms = interval as i64 * INTERVAL_MS;
            if burst.should_release_memory(tree_mib[interval] << 20, false, now_ms) {
                released.push(interval);
            }
        }
        released
    }

    #[test]
    fn memory_is_released_once_after_a_burst_of_writes_or_deletes() {
        assert_eq!(releases([1, 100, 50, 1, 1], [1; 5]), [3]);
        assert_eq!(releases([0; 5], [100, 1, 1, 1, 1]), [2]);
    }

    #[test]
    fn the_release_waits_for_a_synchronizing_learner() {
        let mut burst = WriteBurst::default();
        burst.on_logged(100 << 20);
        assert!(!burst.should_release_memory(0, true, 0));
        assert!(!burst.should_release_memory(0, true, INTERVAL_MS));
        assert!(burst.should_release_memory(0, false, 2 * INTERVAL_MS));
    }

    #[test]
    fn memory_is_kept_under_steady_load_and_after_a_small_burst() {
        assert_eq!(releases([100, 60, 100, 30, 100], [1; 5]), [0; 0]);
        assert_eq!(releases([0, 15, 0, 0, 0], [1; 5]), [0; 0]);
    }
}
