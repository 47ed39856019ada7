//! Deletes empty containers and expired TTL znodes, at a limited rate.

use std::collections::VecDeque;

use zk_wire::Op;

use super::Pipeline;
use super::sequencer::Sequencer;
use super::write::{Prepared, Write};
use crate::replica::context::Cx;
use crate::request::prepare::is_due;
use crate::time::Now;
use crate::tree::Kind;

#[derive(Debug, Default)]
pub(super) struct Reaper {
    /// The time of the next scan. The first tick schedules it for one interval later.
    next_scan_ms: Option<i64>,
    next_delete_ms: i64,
    /// The index and czxid of each znode to delete. They are valid only for the tree that was
    /// scanned.
    pub found: VecDeque<(u32, i64)>,
}

impl Reaper {
    pub fn deadline_ms(&self, now: Now) -> i64 {
        let scan_ms = self.next_scan_ms.unwrap_or(now.mono_ms);
        if self.found.is_empty() { scan_ms } else { scan_ms.min(self.next_delete_ms) }
    }
}

impl Pipeline {
    pub fn reap(&mut self, cx: &mut Cx, sequencer: &mut dyn Sequencer) {
        let now_ms = cx.now.mono_ms;
        let interval_ms = cx.config.container_check_ms.max(1);
        if now_ms >= *self.reaper.next_scan_ms.get_or_insert(now_ms + interval_ms) {
            let due = self.tree.reapable().filter(|number| self.is_reapable(cx, *number));
            let found = due.map(|number| (number, self.tree.node(number).stat.czxid)).collect();
            let next_scan_ms = Some(now_ms + interval_ms);
            self.reaper = Reaper { next_scan_ms, next_delete_ms: now_ms, found };
        }

        let pace_ms = 60_000 / i64::from(cx.config.container_per_minute_max.max(1));
        while now_ms >= self.reaper.next_delete_ms {
            let Some((number, czxid)) = self.reaper.found.pop_front() else { break };
            self.reaper.next_delete_ms += pace_ms;
            let node = self.tree.node(number);
            // Since the scan, the slot may have been reused or the znode may have gained a child.
            if node.live && node.stat.czxid == czxid && self.is_reapable(cx, number) {
                let path = self.tree.path(number);
                let write = Write::of_server(Op::DELETE_CONTAINER, 0, cx.now);
                // No transaction is created if a pending transaction keeps the znode alive.
                let is_ttl = matches!(self.tree.kind(number), Kind::Ttl(_));
                let result = self.make(cx, sequencer, write, |preparer, out| {
                    match preparer.reap(&path, out) {
                        Ok(()) => Prepared::Body { digest: true },
                        Err(_) => Prepared::Nothing,
                    }
                });
                cx.measures.counts.ttl_deleted += u64::from(is_ttl && result.is_ok());
            }
        }
    }

    fn is_reapable(&self, cx: &Cx, number: u32) -> bool {
        let node = self.tree.node(number);
        let age_ms = cx.now.wall_ms - node.stat.mtime_ms;
        node.children == 0 && is_due(self.tree.kind(number), node.stat.cversion, age_ms, cx.config)
    }
}
