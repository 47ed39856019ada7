//! Compares the replies that clients received with the committed transactions.
//!
//! This module builds a run's history from the clients' records and the served transactions.
//! `history::check` then verifies that history.

use std::collections::{BTreeMap, BTreeSet};

use zk_core::LocalSessionMode;
use zk_core::session::table::ENDING_TIMEOUT_MS;
use zk_core::txn::{Txn, TxnBody};
use zk_wire::{Code, Op, Zxid};

use super::SimWorld;
use super::invariants::{InvariantResult, broken};
use crate::history::record::{AnomalyList, CallIndex};
use crate::history::search::search;
use crate::history::{
    CheckSummary, CheckedGuarantees, ClientHistory, CommittedKind, CommittedTxn, RecordedEvent,
    RecordedReply, check, global_sessions, remove_local_closes, replay,
};

/// One run in N is also checked by the linearizability search, which trusts no zxid.
const SEARCHED_ONE_IN: u64 = 8;
/// The step limit of the linearizability search, per znode.
const SEARCH_STEPS_MAX: usize = 20_000;

/// Removes the close requests of local sessions, which have no transaction. Also normalizes error
/// codes, because the leader does not know a local session and reports it as expired.
fn normalize_local_sessions(history: &mut ClientHistory) {
    remove_local_closes(&mut history.entries, &global_sessions(&history.txns));

    let codes = [Code::EPHEMERAL_ON_LOCAL_SESSION, Code::SESSION_EXPIRED];
    for entry in &mut history.entries {
        if let RecordedEvent::Return { reply, .. } = &mut entry.event
            && let RecordedReply::Failed(code) | RecordedReply::MultiFailed(_, code) = reply
            && codes.contains(code)
        {
            *reply = RecordedReply::Failed(Code::SESSION_EXPIRED);
        }
    }

    for txn in &mut history.txns {
        if txn.kind == CommittedKind::Refused(Code::EPHEMERAL_ON_LOCAL_SESSION) {
            txn.kind = CommittedKind::Refused(Code::SESSION_EXPIRED);
        }
    }
}

/// Replaces the xids of calls and transactions with call numbers, because clients may reuse xids.
///
/// A transaction belongs to the latest earlier call with the same session and xid. This is
/// unambiguous because a session resumes only after the writes from its previous connections have
/// finished. Later writes on those connections are rejected without a reply.
///
/// `never_executed` contains the calls whose connection closed while waiting to resume. A call that
/// had to wait is dated at the end of the wait, because an epoch rollover delays older proposals.
fn number_by_calls(
    history: &mut ClientHistory,
    never_executed: &BTreeSet<u64>,
    parked_until_ms: &BTreeMap<u64, i64>,
) {
    let mut calls: BTreeMap<(i64, i32), Vec<(i64, i32)>> = BTreeMap::new();
    let mut answered = BTreeSet::new();
    for entry in &mut history.entries {
        match &mut entry.event {
            RecordedEvent::Invoke { call, session, cxid, request } => {
                let xid = std::mem::replace(cxid, *call as i32);
                if request.is_write() && !never_executed.contains(call) {
                    let at_ms =
                        parked_until_ms.get(call).map_or(entry.at_ms, |until_ms| until_ms - 1);
                    calls.entry((*session, xid)).or_default().push((at_ms, *cxid));
                }
            }
            RecordedEvent::Return {
                zxid,
                reply: RecordedReply::Failed(Code::SESSION_EXPIRED),
                ..
            } => {
                answered.insert(*zxid);
            }
            _ => {}
        }
    }

    history.txns.retain(|txn| match txn.kind {
        CommittedKind::Refused(Code::SESSION_MOVED) => false,
        CommittedKind::Refused(Code::SESSION_EXPIRED) => answered.contains(&txn.zxid),
        _ => true,
    });

    for txn in &mut history.txns {
        let calls = calls.get(&(txn.session, txn.cxid)).into_iter().flatten();
        txn.cxid = calls.rev().find(|(at_ms, _)| *at_ms < txn.time_ms).map_or(0, |(_, call)| *call);
    }
}

impl SimWorld {
    /// Returns the committed transactions in the history checker's format.
    fn committed_txns(&self) -> Vec<CommittedTxn> {
        let proposed = &self.monitor.proposed;
        let txns = self.monitor.served_zxids.iter().map(|zxid| {
            let proposal = &proposed[zxid];
            let txn = Txn::decode(&proposal.txn).expect("served transactions are valid");
            let header = txn.header;
            let kind = match &txn.body {
                TxnBody::CreateSession(ENDING_TIMEOUT_MS) => CommittedKind::Ending,
                TxnBody::CreateSession(_) => CommittedKind::Begin,
                // No client uses this xid.
                TxnBody::Multi(list) if header.cxid == 0 => {
                    let deleted = list.iter().map(|(_, body)| match body {
                        TxnBody::Delete(path) => path.to_string(),
                        other => format!("{other:?}"),
                    });
                    CommittedKind::Swept(deleted.collect())
                }
                TxnBody::CloseSession(_) => CommittedKind::End,
                TxnBody::Error(_) if txn.is_resume() => CommittedKind::Resume,
                TxnBody::Error(code) => CommittedKind::Refused(*code),
                TxnBody::Delete(path) if header.op == Op::DELETE_CONTAINER => {
                    CommittedKind::Reaped(path.clone().into_owned())
                }
                TxnBody::Multi(list) => match list.iter().find_map(|(_, body)| match body {
                    TxnBody::Error(code) if *code != Code::OK => Some(*code),
                    _ => None,
                }) {
                    Some(code) => CommittedKind::Refused(code),
                    None => CommittedKind::Write,
                },
                _ if header.op == Op::RECONFIG && header.session == 0 => CommittedKind::Members,
                _ => CommittedKind::Write,
            };
            let session = header.session;
            let cxid = header.cxid;
            // Use the simulation's clock, because the servers' clocks can jump.
            CommittedTxn { zxid: zxid.0, session, cxid, time_ms: proposal.at_ms, kind }
        });
        txns.collect()
    }

    /// Returns the zxid of the newest transaction at or below `zxid`. Replies from an idle leader
    /// carry the first zxid of its epoch, which other servers never see.
    fn last_txn_at(&self, zxid: i64) -> i64 {
        if zxid <= 0 || Zxid(zxid).counter() != 0 {
            return zxid;
        }
        let below = self.monitor.served_zxids.partition_point(|known| known.0 <= zxid);
        below.checked_sub(1).map_or(0, |index| self.monitor.served_zxids[index].0)
    }

    /// Removes sessions that saw uncommitted transactions, since they cannot be checked. As in
    /// ZooKeeper, a restarted read-only server exposes its entire log, including an uncommitted
    /// tail.
    fn remove_uncommitted_readers(&self, history: &mut ClientHistory) {
        let mut sessions = BTreeMap::new();
        let mut phantoms: BTreeSet<i64> = BTreeSet::new();
        let chain = &self.monitor.served_zxids;
        let missing = |zxid: i64| zxid > 0 && chain.binary_search(&Zxid(zxid)).is_err();
        for entry in &history.entries {
            match &entry.event {
                RecordedEvent::Invoke { call, session, .. } => {
                    sessions.insert(*call, *session);
                }
                RecordedEvent::Return { call, zxid, .. } if missing(*zxid) => {
                    phantoms.extend(self.record.read_only_sessions.get(&sessions[call]));
                }
                _ => {}
            }
        }

        history.entries.retain(|entry| {
            let session = match &entry.event {
                RecordedEvent::Return { call, .. } => sessions[call],
                RecordedEvent::Attached { session, .. }
                | RecordedEvent::Connecting { session }
                | RecordedEvent::Detached { session }
                | RecordedEvent::Expired { session }
                | RecordedEvent::Invoke { session, .. }
                | RecordedEvent::Watch { session, .. } => *session,
            };
            !phantoms.contains(&session)
        });
    }

    /// Builds the client history of the run.
    pub fn history(&self) -> ClientHistory {
        let mut entries = self.record.entries.clone();
        for entry in &mut entries {
            if let RecordedEvent::Return { zxid, .. } = &mut entry.event {
                *zxid = self.last_txn_at(*zxid);
            }
        }

        let mut history = ClientHistory { entries, txns: self.committed_txns() };
        self.remove_uncommitted_readers(&mut history);
        if self.plan.read_only || self.plan.local_sessions != LocalSessionMode::Off {
            normalize_local_sessions(&mut history);
        }
        if self.plan.reconnects_often {
            let never_executed = self.holds.parked_calls.values().flatten().copied().collect();
            number_by_calls(&mut history, &never_executed, &self.holds.parked_until_ms);
        }
        history
    }

    /// Invariant 26: the replies that clients received match the committed transactions.
    pub(super) fn i26_client_promises(&mut self) -> InvariantResult<CheckSummary> {
        let history = self.history();
        let sweeps = history.txns.iter().filter(|txn| matches!(txn.kind, CommittedKind::Swept(_)));
        self.counts.count_more("ephemerals go before their session", sweeps.count() as u64);
        // Learners report session activity only with their next ping, so exact expiry times can be
        // checked only with a single server.
        let has_exact_expiry = self.plan.fault_every_ms == 0 && self.servers.len() == 1;
        let promises = CheckedGuarantees {
            linearizable_sync: true,
            // A read-only server cannot confirm its reads.
            linearizable_reads: self.plan.linearizable_reads && !self.plan.read_only,
            session_order: true,
            expiry_slack_ms: has_exact_expiry.then_some(2_500),
        };

        let result = check(&history, &promises);
        let mut summary = result.map_err(|anomalies| {
            // Report one anomaly per rule, because the first anomaly is often not the root cause.
            let mut reports = Vec::new();
            for anomaly in &anomalies {
                if reports.iter().all(|(rule, _)| *rule != anomaly.rule) {
                    reports.push((anomaly.rule, anomaly.to_string()));
                }
            }
            let reports: Vec<String> = reports.into_iter().map(|(_, text)| text).collect();
            let count = anomalies.len();
            broken("i26_client_promises", format!("{count} anomalies: {}", reports.join("; ")))
        })?;

        self.check_mirrors(&history)?;
        if self.seed.is_multiple_of(SEARCHED_ONE_IN) {
            let searched = search(&history.entries, SEARCH_STEPS_MAX);
            let searched = searched.map_err(|text| broken("i26_client_promises", text))?;
            summary.searched = searched.operations;
            summary.undecided = searched.undecided;
        }
        Ok(summary)
    }

    fn check_mirrors(&self, history: &ClientHistory) -> InvariantResult {
        let mirrors: Vec<_> =
            self.clients.iter().filter_map(|client| client.mirror.as_ref()).collect();
        if mirrors.is_empty() {
            return Ok(());
        }
        let violation =
            |text: String| broken("i26_client_promises", format!("persistent watch: {text}"));
        let calls =
            CallIndex::from_history(history).map_err(|anomaly| violation(anomaly.to_string()))?;
        let replayed = replay::replay(history, &calls, &mut AnomalyList::default());
        for mirror in mirrors {
            mirror.check(&replayed.changes).map_err(violation)?;
        }
        Ok(())
    }
}
