//! Runs the server's real [`SnapshotSchedule`] on a simulated host, as the event loop does.
//!
//! The simulated volume is so small that a few dozen transactions make a snapshot due. On some
//! hosts, the log also stops syncing while it waits for the space that a snapshot will free.

use zk_agent::disk::running::schedule::{SnapshotReason, SnapshotSchedule};
use zk_agent::disk::snapshots::purge::PurgeOutcome;
use zk_core::Event;
use zk_core::replica::ServerRole;

use super::SimWorld;
use super::disk::DiskCompletion;
use crate::rng::Rng;

/// The approximate size of a simulated transaction.
const TXN_BYTES: u64 = 80;
/// Another program removes the snapshots after one in this many transactions.
const REMOVAL_ONE_IN: usize = 500;

/// The snapshot schedule of one process, and the state of its volume.
pub(super) struct ScheduledSnapshots {
    pub schedule: SnapshotSchedule,
    last_purge: PurgeOutcome,
    /// Whether the volume has no space for the log while a snapshot is expected.
    pub is_volume_tight: bool,
    is_log_waiting: bool,
    rng: Rng,
}

impl ScheduledSnapshots {
    pub fn new(interval_txns: u32, seed: u64) -> ScheduledSnapshots {
        let mut rng = Rng::new(seed);
        let interval_txns = u64::from(interval_txns);
        ScheduledSnapshots {
            schedule: SnapshotSchedule::new(Some(interval_txns), seed),
            last_purge: PurgeOutcome {
                snapshot_interval_bytes: Some(interval_txns * TXN_BYTES),
                ..PurgeOutcome::default()
            },
            is_volume_tight: rng.one_in(2),
            is_log_waiting: false,
            rng,
        }
    }

    pub fn on_logged(&mut self, bytes: usize) {
        self.schedule.on_logged(1, bytes);
        self.last_purge.is_incomplete |= self.rng.one_in(REMOVAL_ONE_IN);
    }

    pub fn on_disk_done(&mut self, done: &DiskCompletion, now_ms: i64) {
        match done {
            DiskCompletion::Taken(..) => {
                self.schedule.on_ended(true, now_ms);
                self.last_purge.is_incomplete = false;
            }
            DiskCompletion::Reloaded(..) => self.schedule.on_ended(true, now_ms),
            DiskCompletion::Refused(_) => self.schedule.on_ended(false, now_ms),
            _ => {}
        }
    }
}

impl SimWorld {
    /// Returns whether a server's log is waiting for a snapshot to free disk space.
    pub(super) fn is_log_waiting(&self, server: usize) -> bool {
        self.servers[server].snapshots.as_ref().is_some_and(|snapshots| snapshots.is_log_waiting)
    }

    pub(super) fn begin_snapshot_if_due(&mut self, server: usize) {
        let state = &mut self.servers[server];
        let Some(snapshots) = &mut state.snapshots else { return };
        let is_coming = if state.disk.is_writing_snapshot() {
            true
        } else if let Some(reason) = snapshots.schedule.due(&snapshots.last_purge, self.now_ms) {
            self.request_snapshot(server, reason)
        } else {
            snapshots.schedule.awaits_retry(self.now_ms)
        };

        // The server may have crashed between two effects.
        let state = &mut self.servers[server];
        let Some(snapshots) = &mut state.snapshots else { return };
        let must_wait = is_coming && snapshots.is_volume_tight;
        let has_waited = std::mem::replace(&mut snapshots.is_log_waiting, must_wait);
        if has_waited && !must_wait && state.disk.wants_sync() {
            self.counts.count("log waited for a snapshot");
            self.flush(server);
        }
    }

    /// Asks the core for a snapshot, and returns whether the log may wait for it.
    fn request_snapshot(&mut self, server: usize, reason: SnapshotReason) -> bool {
        if reason == SnapshotReason::FilesRemoved {
            self.step(server, Event::SnapshotLost);
        }
        self.step(server, Event::SnapshotRequested);

        let state = &mut self.servers[server];
        if state.disk.is_writing_snapshot() {
            self.counts.count(match reason {
                SnapshotReason::LogLength => "scheduled snapshot",
                SnapshotReason::FilesRemoved => "replaced snapshot",
            });
        } else if let Some(snapshots) = &mut state.snapshots
            && snapshots.schedule.is_overdue(snapshots.is_log_waiting, self.now_ms)
        {
            self.counts.count("turn with an overdue snapshot");
            self.step(server, Event::SnapshotOverdue);
        }

        let state = &self.servers[server];
        let Some(replica) = &state.replica else { return false };
        let has_lagging_learner = match replica.role() {
            ServerRole::Leading(leader) => {
                leader.learners
                    > leader.synced_followers + leader.synced_observers + leader.synced_non_voting
            }
            _ => false,
        };
        state.disk.is_writing_snapshot() || (has_lagging_learner && !replica.is_writing_snapshot())
    }
}
