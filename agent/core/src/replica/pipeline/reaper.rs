//! Deletes empty containers and expired TTL znodes, at a limited rate.

use std::collections::VecDeque;

use zk_wire::Op;

use super::CommitPipeline;
use super::sequencer::TxnSequencer;
use super::write::{PrepareOutcome, WriteRequest};
use crate::replica::context::StepContext;
use crate::request::prepare::is_due_for_deletion;
use crate::time::Now;
use crate::tree::ZnodeKind;
use crate::tree::znode::ROOT;

#[derive(Debug, Default)]
pub(super) struct ZnodeReaper {
    /// The time of the next scan. The first tick schedules it for one interval later.
    next_scan_ms: Option<i64>,
    next_delete_ms: i64,
    /// The index and czxid of each znode to delete. They are valid only for the tree that was
    /// scanned.
    pub candidates: VecDeque<(u32, i64)>,
}

impl ZnodeReaper {
    pub fn deadline_ms(&self, now: Now) -> i64 {
        let scan_ms = self.next_scan_ms.unwrap_or(now.mono_ms);
        if self.candidates.is_empty() { scan_ms } else { scan_ms.min(self.next_delete_ms) }
    }
}

impl CommitPipeline {
    pub fn reap(&mut self, cx: &mut StepContext, sequencer: &mut dyn TxnSequencer) {
        let now_ms = cx.now.mono_ms;
        let interval_ms = cx.config.container_check_ms.max(1);
        if now_ms >= *self.reaper.next_scan_ms.get_or_insert(now_ms + interval_ms) {
            let due = self.tree.reapable().filter(|number| self.is_reapable(cx, *number));
            let candidates =
                due.map(|number| (number, self.tree.node(number).stat.czxid)).collect();
            let next_scan_ms = Some(now_ms + interval_ms);
            self.reaper = ZnodeReaper { next_scan_ms, next_delete_ms: now_ms, candidates };
        }

        let pace_ms = 60_000 / i64::from(cx.config.container_per_minute_max.max(1));
        while now_ms >= self.reaper.next_delete_ms {
            let Some((number, czxid)) = self.reaper.candidates.pop_front() else { break };
            self.reaper.next_delete_ms += pace_ms;
            let node = self.tree.node(number);
            // Since the scan, the slot may have been reused or the znode may have gained a child.
            if node.live && node.stat.czxid == czxid && self.is_reapable(cx, number) {
                let path = self.tree.path(number);
                let write = WriteRequest::internal(Op::DELETE_CONTAINER, 0, cx.now);
                // No transaction is created if a pending transaction keeps the znode alive.
                let is_ttl = matches!(self.tree.kind(number), ZnodeKind::Ttl(_));
                let result = self.make_txn(cx, sequencer, write, |preparer, out| {
                    match preparer.reap(&path, out) {
                        Ok(()) => PrepareOutcome::Body { digest: true },
                        Err(_) => PrepareOutcome::Nothing,
                    }
                });
                cx.metrics.counts.ttl_deleted += u64::from(is_ttl && result.is_ok());
            }
        }
    }

    fn is_reapable(&self, cx: &StepContext, number: u32) -> bool {
        let node = self.tree.node(number);
        let age_ms = cx.now.wall_ms - node.stat.mtime_ms;
        let kind = self.tree.kind(number);
        node.children == 0
            && is_due_for_deletion(kind, node.parent == ROOT, node.stat.cversion, age_ms, cx.config)
    }
}
