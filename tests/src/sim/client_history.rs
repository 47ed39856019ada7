//! Compares the replies that clients received with the committed transactions.
//!
//! This module builds a run's history from the clients' records and the served transactions.
//! `history::check` then verifies that history.

use std::collections::{BTreeMap, BTreeSet};

use zk_core::LocalSessions;
use zk_core::session::table::ENDING_TIMEOUT_MS;
use zk_core::txn::{Body, Txn};
use zk_wire::{Code, Op, Zxid};

use super::World;
use super::invariants::{Held, broken};
use crate::history::record::{Calls, Found};
use crate::history::search::search;
use crate::history::{
    Committed, Event, History, Kind, Promises, Reply, Request, Summary, check, replay,
};

/// One run in N is also checked by the linearizability search, which trusts no zxid.
const SEARCHED_ONE_IN: u64 = 8;
/// The step limit of the linearizability search, per znode.
const SEARCH_STEPS_MAX: usize = 20_000;

/// Removes the close requests of local sessions, which have no transaction. Also normalizes error
/// codes, because the leader does not know a local session and reports it as expired.
fn normalize_local_sessions(history: &mut History) {
    let begins = history.txns.iter().filter(|txn| matches!(txn.kind, Kind::Begin));
    let global_sessions: BTreeSet<i64> = begins.map(|txn| txn.session).collect();
    let mut closes = BTreeSet::new();
    history.entries.retain(|entry| match &entry.event {
        Event::Invoke { call, session, request: Request::Close, .. } => {
            global_sessions.contains(session) || !closes.insert(*call)
        }
        Event::Return { call, .. } => !closes.contains(call),
        _ => true,
    });

    let codes = [Code::EPHEMERAL_ON_LOCAL_SESSION, Code::SESSION_EXPIRED];
    for entry in &mut history.entries {
        if let Event::Return { reply, .. } = &mut entry.event
            && let Reply::Failed(code) | Reply::MultiFailed(_, code) = reply
            && codes.contains(code)
        {
            *reply = Reply::Failed(Code::SESSION_EXPIRED);
        }
    }

    for txn in &mut history.txns {
        if txn.kind == Kind::Refused(Code::EPHEMERAL_ON_LOCAL_SESSION) {
            txn.kind = Kind::Refused(Code::SESSION_EXPIRED);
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
    history: &mut History,
    never_executed: &BTreeSet<u64>,
    parked_until_ms: &BTreeMap<u64, i64>,
) {
    let mut calls: BTreeMap<(i64, i32), Vec<(i64, i32)>> = BTreeMap::new();
    let mut answered = BTreeSet::new();
    for entry in &mut history.entries {
        match &mut entry.event {
            Event::Invoke { call, session, cxid, request } => {
                let xid = std::mem::replace(cxid, *call as i32);
                if request.is_write() && !never_executed.contains(call) {
                    let at_ms =
                        parked_until_ms.get(call).map_or(entry.at_ms, |until_ms| until_ms - 1);
                    calls.entry((*session, xid)).or_default().push((at_ms, *cxid));
                }
            }
            Event::Return { zxid, reply: Reply::Failed(Code::SESSION_EXPIRED), .. } => {
                answered.insert(*zxid);
            }
            _ => {}
        }
    }

    history.txns.retain(|txn| match txn.kind {
        Kind::Refused(Code::SESSION_MOVED) => false,
        Kind::Refused(Code::SESSION_EXPIRED) => answered.contains(&txn.zxid),
        _ => true,
    });

    for txn in &mut history.txns {
        let calls = calls.get(&(txn.session, txn.cxid)).into_iter().flatten();
        txn.cxid = calls.rev().find(|(at_ms, _)| *at_ms < txn.time_ms).map_or(0, |(_, call)| *call);
    }
}

impl World {
    /// Returns the committed transactions in the history checker's format.
    fn committed(&self) -> Vec<Committed> {
        let proposed = &self.monitor.proposed;
        let txns = self.monitor.chain.iter().map(|zxid| {
            let proposal = &proposed[zxid];
            let txn = Txn::decode(&proposal.txn).expect("served transactions are valid");
            let header = txn.header;
            let kind = match &txn.body {
                Body::CreateSession(ENDING_TIMEOUT_MS) => Kind::Ending,
                Body::CreateSession(_) => Kind::Begin,
                // No client uses this xid.
                Body::Multi(list) if header.cxid == 0 => {
                    let deleted = list.iter().map(|(_, body)| match body {
                        Body::Delete(path) => path.to_string(),
                        other => format!("{other:?}"),
                    });
                    Kind::Swept(deleted.collect())
                }
                Body::CloseSession(_) => Kind::End,
                Body::Error(_) if txn.is_resume() => Kind::Resume,
                Body::Error(code) => Kind::Refused(*code),
                Body::Delete(path) if header.op == Op::DELETE_CONTAINER => {
                    Kind::Reaped(path.clone().into_owned())
                }
                Body::Multi(list) => match list.iter().find_map(|(_, body)| match body {
                    Body::Error(code) if *code != Code::OK => Some(*code),
                    _ => None,
                }) {
                    Some(code) => Kind::Refused(code),
                    None => Kind::Write,
                },
                _ if header.op == Op::RECONFIG && header.session == 0 => Kind::Members,
                _ => Kind::Write,
            };
            let session = header.session;
            let cxid = header.cxid;
            // Use the simulation's clock, because the servers' clocks can jump.
            Committed { zxid: zxid.0, session, cxid, time_ms: proposal.at_ms, kind }
        });
        txns.collect()
    }

    /// Returns the zxid of the newest transaction at or below `zxid`. Replies from an idle leader
    /// carry the first zxid of its epoch, which other servers never see.
    fn settled(&self, zxid: i64) -> i64 {
        if zxid <= 0 || Zxid(zxid).counter() != 0 {
            return zxid;
        }
        let below = self.monitor.chain.partition_point(|known| known.0 <= zxid);
        below.checked_sub(1).map_or(0, |index| self.monitor.chain[index].0)
    }

    /// Removes sessions that saw uncommitted transactions, since they cannot be checked. As in
    /// ZooKeeper, a restarted read-only server exposes its entire log, including an uncommitted
    /// tail.
    fn remove_uncommitted_readers(&self, history: &mut History) {
        let mut sessions = BTreeMap::new();
        let mut phantoms: BTreeSet<i64> = BTreeSet::new();
        let chain = &self.monitor.chain;
        let missing = |zxid: i64| zxid > 0 && chain.binary_search(&Zxid(zxid)).is_err();
        for entry in &history.entries {
            match &entry.event {
                Event::Invoke { call, session, .. } => {
                    sessions.insert(*call, *session);
                }
                Event::Return { call, zxid, .. } if missing(*zxid) => {
                    phantoms.extend(self.record.limited.get(&sessions[call]));
                }
                _ => {}
            }
        }

        history.entries.retain(|entry| {
            let session = match &entry.event {
                Event::Return { call, .. } => sessions[call],
                Event::Attached { session, .. }
                | Event::Connecting { session }
                | Event::Detached { session }
                | Event::Expired { session }
                | Event::Invoke { session, .. }
                | Event::Watch { session, .. } => *session,
            };
            !phantoms.contains(&session)
        });
    }

    /// Builds the client history of the run.
    pub fn history(&self) -> History {
        let mut entries = self.record.entries.clone();
        for entry in &mut entries {
            if let Event::Return { zxid, .. } = &mut entry.event {
                *zxid = self.settled(*zxid);
            }
        }

        let mut history = History { entries, txns: self.committed() };
        self.remove_uncommitted_readers(&mut history);
        if self.plan.read_only || self.plan.local_sessions != LocalSessions::Off {
            normalize_local_sessions(&mut history);
        }
        if self.plan.restless {
            let never_executed = self.holds.parked_calls.values().flatten().copied().collect();
            number_by_calls(&mut history, &never_executed, &self.holds.parked_until_ms);
        }
        history
    }

    /// Invariant 26: the replies that clients received match the committed transactions.
    pub(super) fn i26_client_promises(&mut self) -> Held<Summary> {
        let history = self.history();
        let sweeps = history.txns.iter().filter(|txn| matches!(txn.kind, Kind::Swept(_)));
        self.counts.count_more("ephemerals go before their session", sweeps.count() as u64);
        // Learners report session activity only with their next ping, so exact expiry times can be
        // checked only with a single server.
        let has_exact_expiry = self.plan.fault_every_ms == 0 && self.servers.len() == 1;
        let promises = Promises {
            linearizable_sync: true,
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

    fn check_mirrors(&self, history: &History) -> Held {
        let mirrors: Vec<_> =
            self.clients.iter().filter_map(|client| client.mirror.as_ref()).collect();
        if mirrors.is_empty() {
            return Ok(());
        }
        let violation =
            |text: String| broken("i26_client_promises", format!("persistent watch: {text}"));
        let calls = Calls::of(history).map_err(|anomaly| violation(anomaly.to_string()))?;
        let replayed = replay::replay(history, &calls, &mut Found::default());
        for mirror in mirrors {
            mirror.check(&replayed.touches).map_err(violation)?;
        }
        Ok(())
    }
}
