//! Starts scheduled snapshots and feeds their data to the disk in slices.

use zk_core::Event;
use zk_core::replica::ServerRole;

use super::RunningServer;
use crate::disk::running::schedule::SnapshotReason;

impl RunningServer {
    #[inline]
    pub(super) fn begin_snapshot_if_due(&mut self) {
        let now_ms = self.now.mono_ms;
        let disk = &mut self.disk;
        let is_coming = if disk.snapshots.running().is_some() {
            true
        } else if let Some(reason) = disk.schedule.due(disk.snapshots.last_purge(), now_ms) {
            self.request_snapshot(reason)
        } else {
            disk.schedule.awaits_retry(now_ms)
        };
        self.disk.expect_snapshot(is_coming);
        if self.disk.is_log_stuck(now_ms) {
            self.step(Event::LogStuck);
        }
    }

    /// Asks the core for a snapshot. Returns whether the snapshot can complete without further log
    /// writes, in which case the log may safely wait for it.
    #[cold]
    fn request_snapshot(&mut self, reason: SnapshotReason) -> bool {
        if reason == SnapshotReason::FilesRemoved {
            self.step(Event::SnapshotLost);
        }
        self.step(Event::SnapshotRequested);
        if self.disk.snapshots.running().is_none()
            && self.disk.is_snapshot_overdue(self.now.mono_ms)
        {
            self.step(Event::SnapshotOverdue);
        }
        // A server cannot write a snapshot while it sends its database to a learner or exports it.
        let is_sending = self.has_lagging_learner() || self.core.replica.is_exporting();
        let is_postponed = is_sending && !self.core.replica.is_writing_snapshot();
        self.disk.snapshots.running().is_some() || is_postponed
    }

    pub(super) fn slice_snapshot(&mut self) {
        let wanted_bytes = self.disk.snapshots.wanted_bytes();
        if wanted_bytes > 0 {
            let bytes_max = wanted_bytes.min(self.disk.schedule.next_slice_bytes());
            let is_awaited = self.has_lagging_learner()
                || self.lifecycle.is_stop_requested()
                || self.core.replica.is_snapshot_behind();
            self.disk.snapshots.yields = self.disk.is_log_active(self.now.mono_ms) && !is_awaited;
            self.step(Event::SnapshotSlice { bytes_max });
        }
    }

    /// Returns whether a learner may be receiving the database or waiting for it.
    fn has_lagging_learner(&self) -> bool {
        let ServerRole::Leading(leader) = self.core.replica.role() else { return false };
        leader.learners
            > leader.synced_followers + leader.synced_observers + leader.synced_non_voting
    }
}
