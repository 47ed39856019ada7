//! Periodic maintenance that keeps the data directory complete and within its space budget.

use super::{DiskService, LogState};
use crate::disk::directory::layout::shed_spares;
use crate::disk::log::writer::LogWriter;
use crate::disk::log::zero_fill::ACTIVE_AFTER_WRITE;
use crate::disk::snapshots::purge::RetentionPolicy;
use crate::settings::HistoryLimits;

impl DiskService {
    /// Applies new history limits and requests a purge.
    pub fn limit_history(&mut self, limits: HistoryLimits) {
        self.options.housekeeping.retention.history = limits;
        self.snapshots.request_purge(limits);
    }

    pub fn retention(&self) -> &RetentionPolicy {
        &self.options.housekeeping.retention
    }

    /// Requests a purge that frees space as if the disk were full.
    pub fn request_space(&self) {
        if let Some(log) = self.log.writer() {
            log.request_space();
        }
    }

    /// Frees the space of the spares. This is needed while the log is not open, because no purge
    /// runs then.
    pub(super) fn give_up_spares(&self) {
        if let Err(error) = shed_spares(self.dir.logs(), u64::MAX) {
            log::warn!("disk: {error}");
        }
    }

    /// Starts a purge if one is due, and restores any metadata files that were found missing.
    #[inline]
    pub fn purge_if_due(&mut self, tree_bytes: u64, now_ms: i64) {
        let LogState::Open(log) = &self.log else { return };
        self.snapshots.purge_if_due(log, tree_bytes, now_ms);
        if self.snapshots.take_lacks_metadata_files() {
            self.restore_metadata_files();
        }
    }

    #[cold]
    fn restore_metadata_files(&mut self) {
        match self.dir.restore_removed_files().and_then(|()| self.epochs.restore_removed_file()) {
            Ok(()) => self.provenance.restore_removed_files(),
            // The loss has been logged, and the next check tries again.
            Err(error) => log::debug!("disk: files_not_restored error=\"{error}\""),
        }
    }

    /// Tells the log whether a snapshot will soon release old segments, so that it can wait for the
    /// space.
    #[inline]
    pub fn expect_snapshot(&mut self, is_coming: bool) {
        let is_expected =
            is_coming && self.snapshots.last_purge().snapshot_interval_bytes.is_some();
        if is_expected != self.expects_snapshot
            && let LogState::Open(log) = &self.log
        {
            self.expects_snapshot = is_expected;
            log.expect_snapshot(is_expected);
        }
    }

    /// Returns whether the log has waited too long for a postponed snapshot to free disk space.
    pub fn is_snapshot_overdue(&mut self, now_ms: i64) -> bool {
        let is_log_waiting = self.log.writer().is_some_and(LogWriter::waits_for_snapshot);
        self.schedule.is_overdue(is_log_waiting, now_ms)
    }

    /// Returns true at intervals while transactions wait for space that only a snapshot can free.
    ///
    /// The tree may then be reloaded, so this is never true while files are missing, or while the
    /// log has another fault. The tree could be the only complete copy of the data.
    #[inline]
    pub fn is_log_stuck(&mut self, now_ms: i64) -> bool {
        let last_purge = self.snapshots.last_purge();
        let is_waiting = last_purge.has_excess_log()
            && !last_purge.is_incomplete
            && self.snapshots.running().is_none()
            && self.log.writer().is_some_and(|log| {
                log.queued_bytes() > 0 && !log.has_space() && log.fault().is_none()
            });
        self.schedule.is_stuck(is_waiting, now_ms)
    }

    /// Returns whether the log was synced recently, in which case background writes should be
    /// throttled.
    pub fn is_log_active(&mut self, now_ms: i64) -> bool {
        let (syncs, until_ms) = &mut self.activity;
        if std::mem::replace(syncs, self.last_stats.syncs) != self.last_stats.syncs {
            *until_ms = now_ms + ACTIVE_AFTER_WRITE.as_millis() as i64;
        }
        now_ms < *until_ms
    }
}
