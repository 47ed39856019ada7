//! Times txns from the log to their commit. The txns of one turn are timed together.

use std::collections::VecDeque;

use zk_core::histogram::Histogram;
use zk_core::replica::ServerRole;
use zk_wire::Zxid;

/// Turns whose txns are timed at once; the txns of further turns join the newest.
const BATCHES_MAX: usize = 1024;

/// The txns of one turn. Times are in µs.
#[derive(Clone, Copy, Debug, Default)]
struct TimedBatch {
    last: Zxid,
    txns: u64,
    logged_us: i64,
    durable_us: i64,
}

/// Txns that were logged and that were committed.
#[derive(Clone, Copy, Debug, Default)]
pub struct Txns {
    /// Proposed, or received as proposals.
    pub logged: u64,
    /// Applied.
    pub committed: u64,
}

/// The stages of the txns of a server that serves.
#[derive(Debug, Default)]
pub struct Commits {
    /// The txns of this turn; they join `marks` at its end.
    open: TimedBatch,
    /// Txns that are not applied yet, oldest first.
    batches: VecDeque<TimedBatch>,
    /// How many of the marks are durable.
    durable: usize,
    /// `None` while the server does not serve.
    role: Option<ServerRole>,
    /// As a leader.
    pub led: Txns,
    /// As a follower or an observer.
    pub learned: Txns,
    /// Until a txn is durable here.
    pub log_us: Histogram,
    /// From then until it is applied.
    pub quorum_us: Histogram,
    /// Both together.
    pub total_us: Histogram,
    /// The same, only on a leader.
    pub led_us: Histogram,
    /// Txns that became durable together.
    pub batch_txns: Histogram,
}

impl Commits {
    /// The server's role has changed. Pending txns may never be applied.
    pub fn set_role(&mut self, role: ServerRole, serves: bool) {
        self.role = serves.then_some(role);
        self.batches.clear();
        self.durable = 0;
        self.open.txns = 0;
    }

    /// Whether a txn is being timed.
    #[inline]
    pub fn are_pending(&self) -> bool {
        self.open.txns > 0 || !self.batches.is_empty()
    }

    /// A txn is handed to the log in the turn that began at `turn_us`.
    #[inline]
    pub fn on_logged(&mut self, zxid: Zxid, turn_us: i64) {
        let open = &mut self.open;
        open.last = zxid;
        open.logged_us = turn_us;
        open.txns = open.txns.wrapping_add(1);
    }

    fn close_batch(&mut self) {
        let open = std::mem::take(&mut self.open);
        if open.txns == 0 || self.role.is_none() {
            return;
        }

        let is_full = self.batches.len() == BATCHES_MAX;
        match self.batches.back_mut() {
            Some(newest) if is_full => {
                newest.last = open.last;
                newest.txns += open.txns;
            }
            _ => self.batches.push_back(open),
        }
    }

    /// All txns through this one are durable.
    pub fn on_durable(&mut self, zxid: Zxid, now_us: i64) {
        self.close_batch();
        let mut durable_txns = 0;
        while let Some(batch) =
            self.batches.get_mut(self.durable).filter(|batch| batch.last <= zxid)
        {
            batch.durable_us = now_us;
            durable_txns += batch.txns;
            self.durable += 1;
        }
        if durable_txns > 0 {
            self.batch_txns.add(durable_txns as i64);
            if let Some(counts) = self.counts_for_role() {
                counts.logged += durable_txns;
            }
        }
    }

    /// A turn ends, and all txns through this one are applied.
    pub fn on_applied(&mut self, zxid: Zxid, now_us: i64) {
        self.close_batch();
        while let Some(&batch) = self.batches.front()
            && self.durable > 0
            && batch.last <= zxid
        {
            let TimedBatch { txns, logged_us, durable_us, .. } = batch;
            self.batches.pop_front();
            self.durable -= 1;
            self.log_us.add_times(durable_us - logged_us, txns);
            self.quorum_us.add_times(now_us - durable_us, txns);
            self.total_us.add_times(now_us - logged_us, txns);
            if matches!(self.role, Some(ServerRole::Leading(_))) {
                self.led_us.add_times(now_us - logged_us, txns);
            }
            if let Some(counts) = self.counts_for_role() {
                counts.committed += txns;
            }
        }
    }

    /// When a txn of this turn was logged, and when it became durable. A txn that was applied ahead
    /// of the disk has waited only for the quorum, so both times are the same.
    pub fn times_of(&self, zxid: Zxid) -> Option<(i64, i64)> {
        let (index, batch) =
            self.batches.iter().enumerate().find(|(_, batch)| batch.last >= zxid)?;
        let durable_us = if index < self.durable { batch.durable_us } else { batch.logged_us };
        Some((batch.logged_us, durable_us))
    }

    fn counts_for_role(&mut self) -> Option<&mut Txns> {
        match self.role? {
            ServerRole::Leading(_) => Some(&mut self.led),
            ServerRole::Following | ServerRole::Observing => Some(&mut self.learned),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_txn_is_timed_by_stage_however_many_wait() {
        let mut commits = Commits::default();
        commits.on_logged(Zxid(1), 0);
        commits.on_applied(Zxid(0), 10);
        assert!(!commits.are_pending(), "txns of catching up are not timed");
        commits.set_role(ServerRole::Following, true);
        commits.on_logged(Zxid(2), 100);
        commits.on_logged(Zxid(3), 100);
        commits.on_durable(Zxid(3), 130);
        assert_eq!(commits.times_of(Zxid(2)), Some((100, 130)));
        commits.on_applied(Zxid(3), 200);
        let sums = [&commits.log_us, &commits.quorum_us, &commits.total_us];
        assert_eq!(sums.map(|stage| stage.distribution().sum), [60, 140, 200]);
        for zxid in 4..5004 {
            commits.on_logged(Zxid(zxid), 300 + zxid);
            commits.on_applied(Zxid(3), 300 + zxid);
        }
        assert_eq!(commits.batches.len(), BATCHES_MAX);
        commits.on_durable(Zxid(5003), 9000);
        commits.on_applied(Zxid(5003), 9000);
        assert_eq!((commits.learned.committed, commits.led.committed), (5002, 0));
    }
}
