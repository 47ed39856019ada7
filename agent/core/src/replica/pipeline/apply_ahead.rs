//! Limits how far a member applies committed transactions ahead of its own disk.
//!
//! A committed transaction is on the disks of a quorum, so clients may see it. Acknowledgments,
//! votes, epoch changes, the commit floor, snapshots and handovers still wait for the local disk.

use std::collections::VecDeque;

use zk_wire::{Op, Zxid};

use super::CommitPipeline;
use crate::config::Config;
use crate::replica::context::StepContext;

/// When the disk is this far behind, further transactions wait for it.
const AHEAD_BYTES_MAX: usize = 8 << 20;

/// Returns how long the tree may stay ahead of the disk.
///
/// The limit is `syncLimit`, after which a leader drops a stalled follower. With a shorter limit,
/// the follower would serve stale data in situations where a ZooKeeper follower stays current.
fn ahead_ms_max(config: &Config) -> i64 {
    let sync_ticks = config.ensemble.as_ref().map_or(0, |member| member.sync_ticks);
    i64::from(config.tick_ms) * i64::from(sync_ticks)
}

/// A batch of transactions that were applied before they reached the local disk.
#[derive(Debug)]
struct UnsyncedBatch {
    last: Zxid,
    applied_ms: i64,
    bytes: usize,
}

#[derive(Debug, Default)]
pub(super) struct ApplyAheadWindow {
    /// The batches that are not durable yet, oldest first.
    batches: VecDeque<UnsyncedBatch>,
    bytes: usize,
}

impl ApplyAheadWindow {
    pub fn on_durable(&mut self, durable: Zxid) {
        while let Some(batch) = self.batches.front().filter(|batch| batch.last <= durable) {
            self.bytes -= batch.bytes;
            self.batches.pop_front();
        }
    }
}

impl CommitPipeline {
    /// Returns the newest committed zxid that may be applied now, and records how far that puts the
    /// tree ahead of the disk.
    pub(super) fn advance_past_disk(&mut self, cx: &StepContext) -> Zxid {
        let now_ms = cx.now.mono_ms;
        let mut last = self.durable;
        let oldest = self.ahead.batches.front();
        let is_stalled =
            oldest.is_some_and(|batch| now_ms - batch.applied_ms >= ahead_ms_max(cx.config));
        if is_stalled || !self.has_disk_space || self.is_snapshot_waiting() {
            return last;
        }

        // These transactions must fit into the transaction cache, because they cannot be read from
        // the log for a learner that is catching up.
        let bytes_max = AHEAD_BYTES_MAX.min(cx.config.cache_bytes_max) - self.ahead.bytes;
        let mut bytes = 0;
        for txn in self.pending.entries_after(self.durable) {
            let is_reconfig = txn.request.op == Op::RECONFIG;
            if txn.zxid > self.committed || is_reconfig || bytes + txn.bytes.len() > bytes_max {
                break;
            }
            bytes += txn.bytes.len();
            last = txn.zxid;
        }

        if bytes > 0 {
            self.ahead.bytes += bytes;
            self.ahead.batches.push_back(UnsyncedBatch { last, applied_ms: now_ms, bytes });
        }
        last
    }
}
