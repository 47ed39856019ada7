//! Measures the time from logging a transaction to applying it.
//!
//! All transactions from the same turn of the event loop are timed as one batch.

use std::collections::VecDeque;

use zk_core::histogram::Histogram;
use zk_core::replica::ServerRole;
use zk_wire::Zxid;

/// The maximum number of pending batches. Any further transactions are added to the newest batch.
const BATCHES_MAX: usize = 1024;

/// The transactions that were logged in one turn.
#[derive(Clone, Copy, Debug, Default)]
struct TimedTxnBatch {
    last: Zxid,
    txns: u64,
    logged_us: i64,
    durable_us: i64,
}

/// The numbers of logged and committed transactions.
#[derive(Clone, Copy, Debug, Default)]
pub struct TxnCounts {
    /// The number of transactions that were proposed or received as proposals.
    pub logged: u64,
    /// The number of transactions that were applied to the tree.
    pub committed: u64,
}

/// Commit latencies by stage. They are recorded only while the server is serving clients.
#[derive(Debug, Default)]
pub struct CommitMeter {
    /// The current turn's batch, which moves to `batches` when the turn ends.
    open: TimedTxnBatch,
    /// The batches that have not been applied yet, oldest first.
    batches: VecDeque<TimedTxnBatch>,
    /// The number of entries at the front of `batches` that are durable.
    durable: usize,
    /// The server's role, or `None` while it is not serving.
    role: Option<ServerRole>,
    /// The transactions that this server handled as the leader.
    pub as_leader: TxnCounts,
    /// The transactions that this server handled as a follower or observer.
    pub as_learner: TxnCounts,
    /// The time until a transaction is durable on this server.
    pub log_us: Histogram,
    /// The time from when a transaction is durable until it is applied.
    pub quorum_us: Histogram,
    /// The time from when a transaction is logged until it is applied.
    pub total_us: Histogram,
    /// The samples of `total_us` that were recorded while this server was the leader.
    pub leader_total_us: Histogram,
    /// The number of transactions that became durable at the same time.
    pub batch_txns: Histogram,
}

impl CommitMeter {
    /// Records a role change and discards the pending batches, which may never be applied.
    pub fn set_role(&mut self, role: ServerRole, serves: bool) {
        self.role = serves.then_some(role);
        self.batches.clear();
        self.durable = 0;
        self.open.txns = 0;
    }

    /// Returns whether any transaction is currently being timed.
    #[inline]
    pub fn has_pending(&self) -> bool {
        self.open.txns > 0 || !self.batches.is_empty()
    }

    /// Records that a transaction was passed to the log in the turn that started at `turn_us`.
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

    /// Records that all transactions up to and including `zxid` are durable.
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

    /// Records at the end of a turn that all transactions up to and including `zxid` are applied.
    pub fn on_applied(&mut self, zxid: Zxid, now_us: i64) {
        self.close_batch();
        while let Some(&batch) = self.batches.front()
            && self.durable > 0
            && batch.last <= zxid
        {
            let TimedTxnBatch { txns, logged_us, durable_us, .. } = batch;
            self.batches.pop_front();
            self.durable -= 1;
            self.log_us.add_times(durable_us - logged_us, txns);
            self.quorum_us.add_times(now_us - durable_us, txns);
            self.total_us.add_times(now_us - logged_us, txns);
            if matches!(self.role, Some(ServerRole::Leading(_))) {
                self.leader_total_us.add_times(now_us - logged_us, txns);
            }
            if let Some(counts) = self.counts_for_role() {
                counts.committed += txns;
            }
        }
    }

    /// Returns when a transaction applied in this turn was logged, and when it became durable.
    ///
    /// A transaction that was applied before the local disk sync has waited only for the quorum, so
    /// both times are the same.
    pub fn times_of(&self, zxid: Zxid) -> Option<(i64, i64)> {
        let (index, batch) =
            self.batches.iter().enumerate().find(|(_, batch)| batch.last >= zxid)?;
        let durable_us = if index < self.durable { batch.durable_us } else { batch.logged_us };
        Some((batch.logged_us, durable_us))
    }

    fn counts_for_role(&mut self) -> Option<&mut TxnCounts> {
        match self.role? {
            ServerRole::Leading(_) => Some(&mut self.as_leader),
            ServerRole::Following | ServerRole::Observing => Some(&mut self.as_learner),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_txn_is_timed_by_stage_however_many_wait() {
        let mut commits = CommitMeter::default();
        commits.on_logged(Zxid(1), 0);
        commits.on_applied(Zxid(0), 10);
        assert!(!commits.has_pending(), "transactions must not be timed during synchronization");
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
        assert_eq!((commits.as_learner.committed, commits.as_leader.committed), (5002, 0));
    }
}
