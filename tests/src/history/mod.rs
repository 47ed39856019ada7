//! Checks whether a correct ZooKeeper ensemble could have produced what clients observed.
//!
//! A [`ClientHistory`] contains client events in real-time order and the transactions that the
//! ensemble committed. [`check`] replays the transactions in zxid order on a model tree, compares
//! every reply with the state at the reply's zxid, and verifies that this order is consistent with
//! real time. No search is needed, so the check is exact and takes about O(n log n) time. The zxids
//! do not have to be trusted, because any consistent order is valid, whatever its source.
//!
//! To test the checker itself, [`mod@generate`] produces correct histories and [`mutate`] plants an
//! anomaly in them. This module uses no servers, sockets or clocks.

pub mod record;
pub mod replay;
pub mod sessions;
mod order;
pub mod search;
mod watch_rules;
pub mod generate;
pub mod mutate;

use std::collections::BTreeSet;

pub use record::{
    CheckedGuarantees, ClientHistory, CommittedKind, CommittedTxn, ConsistencyRule, HistoryAnomaly,
    HistoryEntry, RecordedEvent, RecordedReply, RecordedRequest,
};

/// Counts of what was checked, which let a test assert that its coverage was sufficient.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CheckSummary {
    /// The number of calls that clients made.
    pub calls: usize,
    /// The number of calls that never received a reply.
    pub unknown: usize,
    /// The number of reads that were compared with the tree.
    pub reads: usize,
    /// The number of creates that failed without a transaction, and were checked as reads.
    pub unlogged_creates: usize,
    /// The number of replayed transactions.
    pub txns: usize,
    /// The number of checked watch events.
    pub watches: usize,
    /// The number of operations that the linearizability search covered, if it ran.
    pub searched: usize,
    /// The number of znodes for which the search reached its step limit.
    pub undecided: usize,
}

impl std::ops::AddAssign for CheckSummary {
    fn add_assign(&mut self, other: CheckSummary) {
        self.calls += other.calls;
        self.unknown += other.unknown;
        self.reads += other.reads;
        self.unlogged_creates += other.unlogged_creates;
        self.txns += other.txns;
        self.watches += other.watches;
        self.searched += other.searched;
        self.undecided += other.undecided;
    }
}

/// Checks a history. On failure, returns up to [`record::ANOMALIES_MAX`] anomalies for each rule.
pub fn check(
    history: &ClientHistory,
    promises: &CheckedGuarantees,
) -> Result<CheckSummary, Vec<HistoryAnomaly>> {
    let calls = record::CallIndex::from_history(history).map_err(|anomaly| vec![anomaly])?;
    let mut anomalies = record::AnomalyList::default();
    let replayed = replay::replay(history, &calls, &mut anomalies);
    let watches = sessions::scan(history, promises, &calls, &replayed, &mut anomalies);
    let summary = CheckSummary {
        calls: calls.list.len(),
        unknown: calls.list.iter().filter(|call| call.returned.is_none()).count(),
        reads: replayed.reads,
        unlogged_creates: replayed.unlogged_creates.len(),
        txns: history.txns.len(),
        watches,
        ..CheckSummary::default()
    };
    anomalies.finish().map(|()| summary)
}

/// Returns the sessions that a transaction has created.
pub fn global_sessions(txns: &[CommittedTxn]) -> BTreeSet<i64> {
    let begins = txns.iter().filter(|txn| matches!(txn.kind, CommittedKind::Begin));
    begins.map(|txn| txn.session).collect()
}

/// Removes the close requests of local sessions, which have no transaction.
pub fn remove_local_closes(entries: &mut Vec<HistoryEntry>, global_sessions: &BTreeSet<i64>) {
    let mut closes = BTreeSet::new();
    entries.retain(|entry| match &entry.event {
        RecordedEvent::Invoke { call, session, request: RecordedRequest::Close, .. } => {
            global_sessions.contains(session) || !closes.insert(*call)
        }
        RecordedEvent::Return { call, .. } => !closes.contains(call),
        _ => true,
    });
}
