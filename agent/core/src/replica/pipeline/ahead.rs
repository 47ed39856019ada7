//! Limits how far a member applies committed transactions ahead of its own disk.
//!
//! A quorum has such a transaction on disk, so clients may see it. Acknowledgements, votes, epochs,
//! the commit floor, snapshots and a handover still wait for this server's disk.

use std::collections::VecDeque;

use zk_wire::{Op, Zxid};

use super::Pipeline;
use crate::replica::cx::Cx;

/// When the disk is this far behind, further transactions wait for it. In ms.
const AHEAD_MS_MAX: i64 = 1_000;
/// The same limit in bytes of transactions.
const AHEAD_BYTES_MAX: usize = 8 << 20;

/// Transactions that were applied together before they were durable here.
#[derive(Debug)]
struct UnsyncedBatch {
    last: Zxid,
    applied_ms: i64,
    bytes: usize,
}

#[derive(Debug, Default)]
pub(super) struct AheadOfDisk {
    /// Oldest first.
    batches: VecDeque<UnsyncedBatch>,
    bytes: usize,
}

impl AheadOfDisk {
    pub fn on_durable(&mut self, durable: Zxid) {
        while let Some(batch) = self.batches.front().filter(|batch| batch.last <= durable) {
            self.bytes -= batch.bytes;
            self.batches.pop_front();
        }
    }
}

impl Pipeline {
    /// Returns the newest committed transaction that may be applied now, and counts the ones through
    /// it that are not durable.
    pub(super) fn advance_past_disk(&mut self, cx: &Cx) -> Zxid {
        let now_ms = cx.now.mono_ms;
        let mut last = self.durable;
        let oldest = self.ahead.batches.front();
        let is_stalled = oldest.is_some_and(|batch| now_ms - batch.applied_ms >= AHEAD_MS_MAX);
        if is_stalled || !self.disk_has_room || self.snapshot_waits_for_log() {
            return last;
        }
        // A learner that catches up gets these transactions from memory, since the log lacks them.
        let bytes_max = AHEAD_BYTES_MAX.min(cx.config.history_bytes_max) - self.ahead.bytes;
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
