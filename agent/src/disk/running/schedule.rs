//! Decides when a snapshot is due. The core separately enforces `snapCount` and
//! `snapSizeLimitInKb`.
//!
//! A snapshot is due if the log has used up its share of the volume, if files have been removed, or
//! if replaying the log would take too long.

use zk_core::hash::SeededRng;

use crate::disk::snapshots::purge::PurgeOutcome;

/// Once the transaction limit is reached, a snapshot is delayed until the log has grown by at least
/// this size and half the last snapshot's size. A busy server would otherwise write mostly
/// snapshots.
const LOG_BYTES_MIN: u64 = 64 << 20;
/// A snapshot is delayed for at most `WAIT_MS` for every `SNAPSHOT_BYTES_PER_WAIT` of its size,
/// rounded up. With a fixed delay, a large tree would be written continuously under moderate load.
const WAIT_MS: i64 = 60_000;
const SNAPSHOT_BYTES_PER_WAIT: u64 = 256 << 20;
/// The time within which the core retries a failed snapshot, after a purge has freed space.
const RETRY_MS: i64 = 3_000;
/// A failed snapshot is worth another attempt once the free space has grown by this much and by
/// `1 / FREED_PART_MIN`. Smaller changes are the noise of other programs.
const FREED_BYTES_MIN: u64 = 1 << 20;
const FREED_PART_MIN: u64 = 8;
/// Space that the failed snapshot may have taken itself counts only after this multiple of that
/// snapshot's duration, because some filesystems free a partial file with a delay.
const FREED_PAUSE_FACTOR: i64 = 10;
/// The minimum time between snapshots that replace removed files, in case another program keeps
/// removing them.
const REPLACEMENT_PAUSE_MS: i64 = 1_000;
/// The time for which the log waits for a postponed snapshot before that snapshot is overdue. This
/// allows a purge to run, and a fast transfer to a learner to finish.
const OVERDUE_MS: i64 = 2_000;
/// The amount of snapshot data to serialize in one turn of a lightly loaded event loop.
const SLICE_BYTES_MIN: usize = 32 << 10;

/// The reason why a snapshot is due.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SnapshotReason {
    LogLength,
    FilesRemoved,
}

/// Tracks the log's growth since the last snapshot to decide when the next one is due.
#[derive(Debug)]
pub struct SnapshotSchedule {
    /// The default transaction limit, or `None` if the operator has configured `snapCount`.
    txns_max: Option<u64>,
    /// The number of transactions logged since the last snapshot started.
    txns: u64,
    bytes: u64,
    /// The number of bytes logged since the running snapshot's previous slice.
    bytes_since_slice: usize,
    /// A random percentage that scales the limits, so that members do not all take snapshots at the
    /// same time.
    percent: u64,
    /// The time at which `txns` reached its limit.
    waits_since_ms: Option<i64>,
    began_ms: i64,
    /// The time of the first failure since the last successful snapshot.
    fails_since_ms: Option<i64>,
    /// The free space on the snapshot volume after the last purge.
    free_bytes: u64,
    /// The free space when the last snapshot began, and its lowest value since then.
    began_free_bytes: u64,
    least_free_bytes: u64,
    /// The time from which any growth of the free space cuts the backoff short.
    early_retry_at_ms: i64,
    /// The time at which the log began to wait for a postponed snapshot.
    log_waits_since_ms: Option<i64>,
    /// The time at which the log ran out of space, or was last reported as stuck.
    log_full_since_ms: Option<i64>,
    rng: SeededRng,
}

impl SnapshotSchedule {
    pub fn new(txns_max: Option<u64>, seed: u64) -> SnapshotSchedule {
        let mut rng = SeededRng::new(seed);
        SnapshotSchedule {
            txns_max,
            txns: 0,
            bytes: 0,
            bytes_since_slice: 0,
            percent: draw_percent(&mut rng),
            waits_since_ms: None,
            began_ms: i64::MIN,
            fails_since_ms: None,
            free_bytes: 0,
            began_free_bytes: 0,
            least_free_bytes: 0,
            early_retry_at_ms: i64::MIN,
            log_waits_since_ms: None,
            log_full_since_ms: None,
            rng,
        }
    }

    #[inline]
    pub fn on_logged(&mut self, txns: u64, bytes: usize) {
        self.txns += txns;
        self.bytes += bytes as u64;
        self.bytes_since_slice += bytes;
    }

    /// Returns the size for the running snapshot's next slice.
    ///
    /// A saturated event loop has few, long turns. With slices of a fixed size, the log would then
    /// grow many times faster than the snapshot that allows it to be purged.
    pub fn next_slice_bytes(&mut self) -> usize {
        std::mem::take(&mut self.bytes_since_slice).max(SLICE_BYTES_MIN)
    }

    /// Records the start of a snapshot. `queued_bytes` have not reached the log yet, so they count
    /// toward the next snapshot.
    pub fn on_begun(&mut self, now_ms: i64, queued_bytes: usize) {
        self.txns = 0;
        self.bytes = queued_bytes as u64;
        self.bytes_since_slice = 0;
        self.percent = draw_percent(&mut self.rng);
        self.waits_since_ms = None;
        self.log_waits_since_ms = None;
        self.began_ms = now_ms;
        self.began_free_bytes = self.free_bytes;
        self.least_free_bytes = self.free_bytes;
    }

    pub fn on_ended(&mut self, is_taken: bool, now_ms: i64) {
        if is_taken {
            self.fails_since_ms = None;
        } else {
            self.fails_since_ms.get_or_insert(now_ms);
            self.early_retry_at_ms = now_ms + FREED_PAUSE_FACTOR * (now_ms - self.began_ms.max(0));
            // Bytes that stay queued for a full disk must not trigger one attempt after another.
            self.bytes = 0;
        }
    }

    /// Returns whether the last snapshot failed, and the next one would probably fail too.
    fn is_failing(&self, now_ms: i64) -> bool {
        let earlier_bytes = if now_ms < self.early_retry_at_ms {
            self.began_free_bytes
        } else {
            self.least_free_bytes
        };
        let freed_bytes = self.free_bytes.saturating_sub(earlier_bytes);
        self.fails_since_ms.is_some()
            && freed_bytes < FREED_BYTES_MIN + earlier_bytes / FREED_PART_MIN
    }

    /// Returns whether the first retry after a failure is still pending.
    pub fn awaits_retry(&self, now_ms: i64) -> bool {
        self.fails_since_ms.is_some_and(|since_ms| now_ms < since_ms + RETRY_MS)
    }

    /// Records whether the log is waiting for a postponed snapshot, and returns whether it has
    /// waited too long.
    pub fn is_overdue(&mut self, is_log_waiting: bool, now_ms: i64) -> bool {
        if !is_log_waiting {
            self.log_waits_since_ms = None;
            return false;
        }
        now_ms >= *self.log_waits_since_ms.get_or_insert(now_ms) + OVERDUE_MS
    }

    /// Records whether the log is waiting for space, and returns true each time that it has waited
    /// for another `OVERDUE_MS`.
    #[inline]
    pub fn is_stuck(&mut self, is_log_full: bool, now_ms: i64) -> bool {
        self.log_full_since_ms = is_log_full.then(|| self.log_full_since_ms.unwrap_or(now_ms));
        self.log_full_since_ms.take_if(|since_ms| now_ms >= *since_ms + OVERDUE_MS).is_some()
    }

    /// Returns the reason for taking a snapshot now, if any. Do not call this while a snapshot is
    /// in progress.
    ///
    /// After a failure, the core retries with a backoff. Until then, only freed space or further
    /// growth of the log makes a snapshot due here.
    #[inline]
    pub fn due(&mut self, last_purge: &PurgeOutcome, now_ms: i64) -> Option<SnapshotReason> {
        self.free_bytes = last_purge.snapshot_free_bytes;
        self.least_free_bytes = self.least_free_bytes.min(self.free_bytes);
        if last_purge.is_incomplete
            && !self.is_failing(now_ms)
            && now_ms >= self.began_ms + REPLACEMENT_PAUSE_MS
        {
            return Some(SnapshotReason::FilesRemoved);
        }
        let interval = last_purge.snapshot_interval_bytes;
        let needs_space = interval.is_some_and(|bytes| self.bytes >= bytes / 100 * self.percent)
            || (last_purge.has_excess_log() && !self.is_failing(now_ms));
        let is_long = self.txns_max.is_some_and(|max| self.txns > max * self.percent / 100)
            && (self.bytes >= LOG_BYTES_MIN.max(last_purge.snapshot_bytes / 2)
                || now_ms >= *self.waits_since_ms.get_or_insert(now_ms) + wait_ms_max(last_purge));
        (needs_space || is_long).then_some(SnapshotReason::LogLength)
    }
}

fn wait_ms_max(last_purge: &PurgeOutcome) -> i64 {
    WAIT_MS * last_purge.snapshot_bytes.div_ceil(SNAPSHOT_BYTES_PER_WAIT).max(1) as i64
}

fn draw_percent(rng: &mut SeededRng) -> u64 {
    50 + rng.below(50)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_snapshot_waits_for_bytes_unless_time_or_space_runs_out() {
        for (txns, log_mib, later_ms, interval_mib, is_due) in [
            (40_000, 500, 90_000, 4000, false),
            (100_000, 99, 59_000, 4000, false),
            (100_000, 100, 0, 4000, true),
            (100_000, 10, 60_000, 4000, true),
            (20, 10, 0, 10, true),
        ] {
            let snapshot_interval_bytes = Some(interval_mib << 20);
            let last_purge = PurgeOutcome {
                snapshot_bytes: 200 << 20,
                snapshot_interval_bytes,
                ..PurgeOutcome::default()
            };
            let mut schedule = SnapshotSchedule::new(Some(100_000), 1);
            schedule.on_logged(txns, log_mib << 20);
            schedule.due(&last_purge, 0);
            assert_eq!(
                schedule.due(&last_purge, later_ms).is_some(),
                is_due,
                "{txns} {log_mib} {later_ms}"
            );
            schedule.on_begun(later_ms, 0);
            assert_eq!(schedule.due(&last_purge, later_ms), None);
        }
    }

    #[test]
    fn after_a_failure_further_log_growth_makes_a_snapshot_due() {
        let last_purge = PurgeOutcome {
            snapshot_interval_bytes: Some(10 << 20),
            releasable_bytes: 50 << 20,
            is_incomplete: true,
            ..PurgeOutcome::default()
        };
        let mut schedule = SnapshotSchedule::new(Some(100_000), 1);
        schedule.on_begun(0, 20 << 20);
        schedule.on_ended(false, 0);
        assert_eq!(schedule.due(&last_purge, 10_000), None);

        schedule.on_logged(20, 10 << 20);
        assert_eq!(schedule.due(&last_purge, 10_000), Some(SnapshotReason::LogLength));
    }

    #[test]
    fn after_a_failure_freed_space_makes_a_snapshot_due() {
        let with_free_kib = |free_kib: u64| PurgeOutcome {
            snapshot_interval_bytes: Some(10 << 20),
            releasable_bytes: 50 << 20,
            snapshot_free_bytes: free_kib << 10,
            ..PurgeOutcome::default()
        };
        for (before_kib, failed_kib, later_kib, is_due) in [
            (0, 0, 500, false),
            (0, 0, 50_000, true),
            (50_000, 0, 50_000, true),
            (0, 50_000, 50_000, true),
            (50_000, 50_000, 52_000, false),
        ] {
            let mut schedule = SnapshotSchedule::new(None, 1);
            assert!(schedule.due(&with_free_kib(before_kib), 0).is_some());
            schedule.on_begun(0, 0);
            schedule.on_ended(false, 0);
            schedule.due(&with_free_kib(failed_kib), 0);
            let later = with_free_kib(later_kib);
            assert_eq!(schedule.due(&later, 1000).is_some(), is_due, "{before_kib} {failed_kib}");

            schedule.on_begun(1000, 0);
            schedule.on_ended(false, 1000);
            assert_eq!(schedule.due(&later, 2000), None, "the same space counts only once");
        }
    }

    #[test]
    fn the_space_of_a_partial_file_causes_no_rapid_retries() {
        let with_free_mib = |free_mib: u64| PurgeOutcome {
            needs_ration: true,
            snapshot_free_bytes: free_mib << 20,
            ..PurgeOutcome::default()
        };
        let mut schedule = SnapshotSchedule::new(None, 1);
        schedule.due(&with_free_mib(200), 0);
        schedule.on_begun(0, 0);
        schedule.on_ended(false, 2000);
        for (now_ms, free_mib, is_due) in
            [(2000, 0, false), (3000, 300, true), (21_000, 200, false), (22_000, 200, true)]
        {
            let reason = schedule.due(&with_free_mib(free_mib), now_ms);
            assert_eq!(reason.is_some(), is_due, "{free_mib} MiB at {now_ms} ms");
        }
        schedule.on_begun(22_000, 0);
        schedule.on_ended(false, 24_000);
        assert!(!schedule.awaits_retry(24_000), "the log waits only for the first retry");
    }

    #[test]
    fn a_snapshot_is_overdue_only_after_an_uninterrupted_wait() {
        let mut schedule = SnapshotSchedule::new(None, 1);
        assert!(!schedule.is_overdue(true, 0));
        assert!(!schedule.is_overdue(false, OVERDUE_MS));
        assert!(!schedule.is_overdue(true, 2 * OVERDUE_MS));
        assert!(schedule.is_overdue(true, 3 * OVERDUE_MS));
        schedule.on_begun(3 * OVERDUE_MS, 0);
        assert!(!schedule.is_overdue(true, 4 * OVERDUE_MS));
    }

    #[test]
    fn slices_keep_up_with_the_log() {
        let mut schedule = SnapshotSchedule::new(None, 1);
        schedule.on_logged(1_000, 300_000);
        schedule.on_begun(0, 0);
        assert_eq!(schedule.next_slice_bytes(), SLICE_BYTES_MIN);
        schedule.on_logged(1_000, 200_000);
        assert_eq!(schedule.next_slice_bytes(), 200_000);
        schedule.on_logged(1, 200);
        assert_eq!(schedule.next_slice_bytes(), SLICE_BYTES_MIN);
    }

    #[test]
    fn a_larger_snapshot_waits_longer() {
        let last_purge = PurgeOutcome { snapshot_bytes: 4 << 30, ..PurgeOutcome::default() };
        let mut schedule = SnapshotSchedule::new(Some(100_000), 1);
        schedule.on_logged(100_000, 100 << 20);
        assert_eq!(schedule.due(&last_purge, 0), None);
        assert_eq!(schedule.due(&last_purge, 15 * 60_000), None);
        assert_eq!(schedule.due(&last_purge, 16 * 60_000), Some(SnapshotReason::LogLength));
    }

    #[test]
    fn a_snapshot_restarts_the_transaction_count_and_the_wait() {
        let last_purge = PurgeOutcome::default();
        let mut schedule = SnapshotSchedule::new(Some(100), 1);
        schedule.on_logged(100, 1000);
        assert_eq!(schedule.due(&last_purge, 0), None);
        schedule.on_begun(0, 0);
        for now_ms in [0, WAIT_MS] {
            assert_eq!(schedule.due(&last_purge, now_ms), None);
        }
        schedule.on_logged(100, 1000);
        assert_eq!(schedule.due(&last_purge, WAIT_MS), None);
        assert_eq!(schedule.due(&last_purge, 2 * WAIT_MS), Some(SnapshotReason::LogLength));
    }
}
