//! Scans a history in real-time order to check the ordering of replies and watch events, both
//! within and across sessions.

use std::collections::{BTreeMap, VecDeque};

use super::record::{
    AnomalyList, CallIndex, CheckedGuarantees, ClientHistory, ConsistencyRule, RecordedCall,
    RecordedEvent, RecordedReply, RecordedRequest, ZnodeChange,
};
use super::replay::ReplayResult;
use zk_wire::Code;

/// The kind of change that triggers a one-shot watch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum WatchClass {
    /// A change to the znode itself.
    Data,
    Children,
}

impl WatchClass {
    fn matches(self, touch: ZnodeChange) -> bool {
        match self {
            WatchClass::Data => touch != ZnodeChange::Children,
            WatchClass::Children => matches!(touch, ZnodeChange::Children | ZnodeChange::Deleted),
        }
    }
}

/// A watch that a client has set and has not yet received an event for.
#[derive(Clone, Copy, Debug)]
struct ArmedWatch {
    /// The change that will fire the watch.
    trigger: Option<(i64, ZnodeChange)>,
    /// Whether the connection was lost and the next one has not received a reply yet. Changes in
    /// this period are reported as a single event.
    is_restoring: bool,
    /// Whether the watch waits for the znode to be created.
    absent: bool,
}

#[derive(Debug, Default)]
struct ObservedSession {
    attached: bool,
    timeout_ms: i64,
    /// Whether the client has been told that the session ended.
    has_ended: bool,
    outstanding: VecDeque<usize>,
    /// The highest zxid in the session's replies.
    seen_zxid: i64,
    /// The highest zxid that a watch event has reported on this connection.
    notified_zxid: i64,
    /// The highest zxid of the session's successful writes, whether or not they were answered.
    written: i64,
    /// The value of `written` before the pending handshake. If the client abandons that handshake,
    /// it may reach the leader after the next one, so the writes sent after it are not ordered
    /// within the session.
    written_before: Option<i64>,
    /// The lowest zxid that a read may return because of an earlier sync.
    synced: i64,
    /// The time at which the latest answered request was sent.
    last_active_ms: Option<i64>,
    watches: BTreeMap<(String, WatchClass), ArmedWatch>,
}

/// The state at the moment when a call was made.
#[derive(Clone, Copy, Debug, Default)]
struct CallStart {
    at_ms: i64,
    /// The highest zxid that any client had seen.
    seen_zxid: i64,
    /// The highest zxid of the session's earlier writes.
    written: i64,
}

struct SessionChecker<'h, 'f> {
    promises: &'h CheckedGuarantees,
    calls: &'h CallIndex<'h>,
    replayed: &'h ReplayResult,
    anomalies: &'f mut AnomalyList,
    sessions: BTreeMap<i64, ObservedSession>,
    call_starts: Vec<CallStart>,
    /// The highest zxid that any client has seen so far.
    seen_zxid: i64,
    watches: usize,
}

/// Checks the ordering rules and returns the number of watch events.
pub fn scan(
    history: &ClientHistory,
    promises: &CheckedGuarantees,
    calls: &CallIndex<'_>,
    replayed: &ReplayResult,
    anomalies: &mut AnomalyList,
) -> usize {
    let sessions = BTreeMap::new();
    let call_starts = vec![CallStart::default(); calls.list.len()];
    let mut scan = SessionChecker {
        promises,
        calls,
        replayed,
        anomalies,
        sessions,
        call_starts,
        seen_zxid: 0,
        watches: 0,
    };
    for entry in &history.entries {
        scan.event(entry.at_ms, &entry.event);
    }
    scan.check_expiries();
    scan.watches
}

impl SessionChecker<'_, '_> {
    fn event(&mut self, at_ms: i64, event: &RecordedEvent) {
        match event {
            RecordedEvent::Connecting { session } => {
                let session = self.sessions.entry(*session).or_default();
                session.attached = true;
                session.written_before = Some(session.written);
            }
            RecordedEvent::Attached { session, timeout_ms } => {
                let session_id = *session;
                let session = self.sessions.entry(session_id).or_default();
                if session.has_ended {
                    self.anomalies.add(
                        ConsistencyRule::SessionEnd,
                        format!("session {session_id:#x} was resumed after it ended"),
                    );
                }
                session.attached = true;
                session.timeout_ms = *timeout_ms;
                session.written_before = None;
            }
            RecordedEvent::Detached { session } => {
                let session = self.sessions.entry(*session).or_default();
                session.attached = false;
                session.written = session.written_before.take().unwrap_or(session.written);
                session.outstanding.clear();
                session.notified_zxid = 0;
                for watch in session.watches.values_mut() {
                    watch.is_restoring = true;
                }
            }
            RecordedEvent::Expired { session } => {
                if !self.replayed.session_ends.contains_key(session) {
                    let text = format!("live session {session:#x} was reported as expired");
                    self.anomalies.add(ConsistencyRule::SessionEnd, text);
                }
                self.sessions.entry(*session).or_default().has_ended = true;
            }
            RecordedEvent::Invoke { call, .. } => self.invoke(at_ms, self.calls.by_number[call]),
            RecordedEvent::Return { call, zxid, reply } => {
                self.returned(self.calls.by_number[call], *zxid, reply)
            }
            RecordedEvent::Watch { session, zxid, touch, path } => {
                self.watches += 1;
                self.on_watch_event(*session, *zxid, *touch, path);
            }
        }
    }

    fn invoke(&mut self, at_ms: i64, index: usize) {
        let call = &self.calls.list[index];
        let logged = match call.request {
            RecordedRequest::Close => {
                self.replayed.session_ends.get(&call.session).map(|(zxid, _)| *zxid)
            }
            _ => self.replayed.zxids.get(&(call.session, call.cxid)).copied(),
        };
        // The session may have expired before the client asked to close it.
        let expired = matches!(call.request, RecordedRequest::Close)
            && !matches!(call.returned, Some((_, RecordedReply::Done)));
        if let Some(zxid) = logged.filter(|zxid| *zxid <= self.seen_zxid && !expired) {
            let text = format!(
                "{:?} has zxid {zxid:#x}, but {:#x} had already been seen",
                call.request, self.seen_zxid
            );
            self.anomalies.add(ConsistencyRule::RealTime, text);
        }

        let session = self.sessions.entry(call.session).or_default();
        if !session.attached {
            let text = format!("session {:#x} sent a request without a connection", call.session);
            self.anomalies.add(ConsistencyRule::Malformed, text);
        }
        session.outstanding.push_back(index);
        self.call_starts[index] =
            CallStart { at_ms, seen_zxid: self.seen_zxid, written: session.written };
        if let Some(zxid) = logged.filter(|zxid| self.replayed.succeeded.contains(zxid)) {
            session.written = session.written.max(zxid);
        }
    }

    fn returned(&mut self, index: usize, zxid: i64, reply: &RecordedReply) {
        let call = &self.calls.list[index];
        let failed = matches!(reply, RecordedReply::Failed(code) if *code != Code::NO_NODE);
        let is_unlogged_create = self.replayed.unlogged_creates.contains(&index);
        let seen_before = self.call_starts[index].seen_zxid;
        if is_unlogged_create && zxid < seen_before {
            let text = format!(
                "{:?} failed at {zxid:#x}, but {seen_before:#x} had already been seen",
                call.request
            );
            self.anomalies.add(ConsistencyRule::RealTime, text);
        }
        let is_read = call.request.read_path().is_some() && !failed;
        if self.promises.linearizable_reads && is_read && zxid < seen_before {
            let text = format!(
                "{:?} returned zxid {zxid:#x}, but {seen_before:#x} had already been seen",
                call.request
            );
            self.anomalies.add(ConsistencyRule::RealTime, text);
        }
        // The first zxid of an epoch has no transaction, so its state is that of the previous one.
        if zxid & 0xffff_ffff != 0 {
            self.seen_zxid = self.seen_zxid.max(zxid);
        }

        let session = self.sessions.entry(call.session).or_default();
        let first = session.outstanding.pop_front();
        if first != Some(index) || !session.attached {
            let text = format!(
                "session {:#x} received the reply to {:?} out of order",
                call.session, call.request
            );
            self.anomalies.add(ConsistencyRule::SessionOrder, text);
        }
        // An error without a transaction may have any zxid. A read at zxid 0 is still checked,
        // because it shows the state of an empty server and sets its watch.
        if zxid < 0 || (failed && (zxid == 0 || !call.request.is_write())) {
            return;
        }

        let written = if self.promises.session_order { self.call_starts[index].written } else { 0 };
        let newest = session.seen_zxid.max(session.notified_zxid).max(written);
        if zxid < newest {
            let text = format!("session {:#x} saw zxid {zxid:#x} after {newest:#x}", call.session);
            self.anomalies.add(ConsistencyRule::SessionOrder, text);
        }
        session.seen_zxid = session.seen_zxid.max(zxid);
        // A request answered with "session expired" did not renew the session.
        if *reply != RecordedReply::Failed(Code::SESSION_EXPIRED) {
            session.last_active_ms =
                session.last_active_ms.max(Some(self.call_starts[index].at_ms));
        }

        self.check_missed_watches(call.session, zxid);
        self.settle_watches(call.session, zxid);
        let ended = self.replayed.session_stops.get(&call.session).map(|(end, _)| *end);
        let session = self.sessions.entry(call.session).or_default();
        let closes = matches!(call.request, RecordedRequest::Close);
        let after = session.has_ended || ended.is_some_and(|end| zxid >= end);
        let was_served = is_unlogged_create || !matches!(reply, RecordedReply::Failed(_));
        if after && !closes && was_served {
            let text =
                format!("session {:#x} was served at {zxid:#x}, after it ended", call.session);
            self.anomalies.add(ConsistencyRule::SessionEnd, text);
        }
        session.has_ended |= closes;

        match call.request {
            RecordedRequest::Sync => {
                session.synced = session.synced.max(self.call_starts[index].seen_zxid)
            }
            request => {
                let stale = self.promises.linearizable_sync && zxid < session.synced;
                if stale && request.read_path().is_some() {
                    let text = format!(
                        "{request:?} returned zxid {zxid:#x} after a sync to {:#x}",
                        session.synced
                    );
                    self.anomalies.add(ConsistencyRule::Sync, text);
                }
                self.arm(call, zxid, reply);
            }
        }
    }

    fn trigger(&self, path: &str, class: WatchClass, after: i64) -> Option<(i64, ZnodeChange)> {
        let list = self.replayed.changes.get(path)?;
        let from = list.partition_point(|(zxid, _)| *zxid <= after);
        list[from..].iter().find(|(_, touch)| class.matches(*touch)).copied()
    }

    fn arm(&mut self, call: &RecordedCall<'_>, zxid: i64, reply: &RecordedReply) {
        let Some((path, true)) = call.request.read_path() else { return };
        let absent = *reply == RecordedReply::Failed(Code::NO_NODE);
        let exists = matches!(call.request, RecordedRequest::Exists(..));
        if absent && !exists {
            return;
        }

        let class = match call.request {
            RecordedRequest::Children(..) | RecordedRequest::KeeperList(_) => WatchClass::Children,
            _ => WatchClass::Data,
        };
        let armed =
            ArmedWatch { trigger: self.trigger(path, class, zxid), is_restoring: false, absent };
        let session = self.sessions.entry(call.session).or_default();
        session.watches.entry((path.to_owned(), class)).or_insert(armed);
    }

    /// Returns whether a znode that did not exist initially is absent at `zxid`.
    fn is_absent(&self, path: &str, zxid: i64) -> bool {
        let list = self.replayed.changes.get(path).map_or(&[][..], Vec::as_slice);
        let until = list.partition_point(|(touched, _)| *touched <= zxid);
        let existence_changes = [ZnodeChange::Created, ZnodeChange::Deleted];
        let last = list[..until].iter().rev().find(|(_, touch)| existence_changes.contains(touch));
        last.is_none_or(|(_, touch)| *touch == ZnodeChange::Deleted)
    }

    /// Reports the watches that should have fired before a reply at `zxid`.
    fn check_missed_watches(&mut self, session_id: i64, zxid: i64) {
        let Some(session) = self.sessions.get(&session_id) else { return };
        let late = |path: &str, watch: &ArmedWatch| {
            // A client gets no event for a znode that was created and deleted while it was
            // disconnected.
            let excused = watch.is_restoring && watch.absent && self.is_absent(path, zxid);
            watch.trigger.is_some_and(|(trigger, _)| trigger <= zxid) && !excused
        };
        let list = session.watches.iter().filter(|((path, _), watch)| late(path, watch));
        let keys: Vec<_> = list.map(|(key, _)| key.clone()).collect();
        for key in keys {
            let session = self.sessions.entry(session_id).or_default();
            let watch = session.watches.remove(&key).expect("the key was taken from this map");
            let text =
                format!("session {session_id:#x} saw {zxid:#x} before {watch:x?} fired on {key:?}");
            self.anomalies.add(ConsistencyRule::WatchMissed, text);
        }
    }

    /// Marks the watches as restored after a connection's first reply. Any watch that has not fired
    /// by then waits for a change after that reply.
    fn settle_watches(&mut self, session_id: i64, zxid: i64) {
        let mut watches = std::mem::take(&mut self.sessions.entry(session_id).or_default().watches);
        for ((path, class), watch) in watches.iter_mut().filter(|(_, watch)| watch.is_restoring) {
            watch.is_restoring = false;
            watch.trigger = self.trigger(path, *class, zxid);
        }
        self.sessions.entry(session_id).or_default().watches = watches;
    }

    fn on_watch_event(
        &mut self,
        session_id: i64,
        zxid: Option<i64>,
        touch: ZnodeChange,
        path: &str,
    ) {
        let session = self.sessions.entry(session_id).or_default();
        let mut changed = None;
        for class in [WatchClass::Data, WatchClass::Children] {
            let key = (path.to_owned(), class);
            let Some(watch) = session.watches.get(&key) else { continue };
            let Some((trigger_zxid, expected)) = watch.trigger else { continue };
            let matches = if watch.is_restoring {
                class.matches(touch)
            } else {
                touch == expected && zxid.is_none_or(|zxid| zxid == trigger_zxid)
            };
            if matches && session.attached {
                // An event that combines several changes has no single zxid.
                changed = changed.max(Some(if watch.is_restoring { 0 } else { trigger_zxid }));
                session.watches.remove(&key);
            }
        }

        let Some(changed) = changed else {
            let text = format!(
                "session {session_id:#x} got an unexpected {touch:?} event on {path}, \
                     zxid {zxid:x?}"
            );
            self.anomalies.add(ConsistencyRule::WatchUnexpected, text);
            return;
        };
        if changed != 0 && changed < session.notified_zxid {
            let text = format!(
                "session {session_id:#x} received the event for {changed:#x} after {:#x}",
                session.notified_zxid
            );
            self.anomalies.add(ConsistencyRule::WatchOrder, text);
        }
        session.notified_zxid = session.notified_zxid.max(changed);
        self.seen_zxid = self.seen_zxid.max(changed);
    }

    /// Checks that no session expired too early.
    fn check_expiries(&mut self) {
        let Some(slack_ms) = self.promises.expiry_slack_ms else { return };
        let closes = self.calls.list.iter();
        let closes = closes.filter(|call| matches!(call.request, RecordedRequest::Close));
        let closed_sessions: Vec<i64> = closes.map(|call| call.session).collect();
        for (session_id, (zxid, time_ms)) in &self.replayed.session_stops {
            let Some(session) = self.sessions.get(session_id) else { continue };
            if closed_sessions.contains(session_id) {
                continue;
            }
            let Some(last_active_ms) = session.last_active_ms else { continue };
            let earliest_ms = last_active_ms + session.timeout_ms - slack_ms;
            if *time_ms < earliest_ms {
                let text = format!(
                    "session {session_id:#x} expired index {time_ms} ms (zxid {zxid:#x}), \
                     but should have lasted until {earliest_ms} ms"
                );
                self.anomalies.add(ConsistencyRule::SessionEnd, text);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use zk_wire::Op;

    use super::*;
    use crate::drive::model::{ChangeResult, TreeChange};
    use crate::history::{CheckSummary, CommittedKind, CommittedTxn, HistoryEntry, check};

    const PROMISES: CheckedGuarantees = CheckedGuarantees {
        linearizable_sync: true,
        linearizable_reads: false,
        session_order: false,
        expiry_slack_ms: None,
    };

    fn history(events: Vec<RecordedEvent>) -> ClientHistory {
        let entries = events.into_iter().enumerate();
        let entries =
            entries.map(|(index, event)| HistoryEntry { at_ms: index as i64, event }).collect();
        let txn =
            |zxid, session, cxid, kind| CommittedTxn { zxid, session, cxid, time_ms: 1, kind };
        let txns = vec![
            txn(1, 7, 0, CommittedKind::Begin),
            txn(2, 8, 0, CommittedKind::Begin),
            txn(3, 8, 1, CommittedKind::Write),
        ];
        ClientHistory { entries, txns }
    }

    /// Returns events in which a client of an empty server watches a znode that is created later.
    fn early_watch(read_zxid: i64, event_zxid: i64) -> Vec<RecordedEvent> {
        let exists = RecordedRequest::Exists("/c".to_owned(), true);
        let path = "/c".to_owned();
        let create = TreeChange::Create(Op::CREATE, path.clone(), None, 0, -1);
        let created = RecordedReply::Changed(ChangeResult::Created(path.clone(), None));
        vec![
            RecordedEvent::Attached { session: 7, timeout_ms: 4_000 },
            RecordedEvent::Attached { session: 8, timeout_ms: 4_000 },
            RecordedEvent::Invoke { call: 1, session: 7, cxid: 1, request: exists },
            RecordedEvent::Return {
                call: 1,
                zxid: read_zxid,
                reply: RecordedReply::Failed(Code::NO_NODE),
            },
            RecordedEvent::Invoke {
                call: 2,
                session: 8,
                cxid: 1,
                request: RecordedRequest::Change(create),
            },
            RecordedEvent::Return { call: 2, zxid: 3, reply: created },
            RecordedEvent::Watch {
                session: 7,
                zxid: Some(event_zxid),
                touch: ZnodeChange::Created,
                path,
            },
        ]
    }

    #[test]
    fn a_write_is_ordered_only_behind_a_handshake_that_was_answered() {
        let attached = |session| RecordedEvent::Attached { session, timeout_ms: 4_000 };
        for is_answered in [false, true] {
            let create = RecordedRequest::Change(TreeChange::Create(
                Op::CREATE,
                "/c".to_owned(),
                None,
                0,
                -1,
            ));
            let exists = RecordedRequest::Exists("/c".to_owned(), false);
            let mut events = vec![
                RecordedEvent::Connecting { session: 8 },
                RecordedEvent::Invoke { call: 1, session: 8, cxid: 1, request: create },
            ];
            if is_answered {
                events.push(attached(8));
            }
            events.extend([
                RecordedEvent::Detached { session: 8 },
                attached(8),
                RecordedEvent::Invoke { call: 2, session: 8, cxid: 2, request: exists },
                RecordedEvent::Return {
                    call: 2,
                    zxid: 2,
                    reply: RecordedReply::Failed(Code::NO_NODE),
                },
            ]);
            let result =
                check(&history(events), &CheckedGuarantees { session_order: true, ..PROMISES });
            let rule = result.err().map(|anomalies| anomalies[0].rule);
            assert_eq!(rule, is_answered.then_some(ConsistencyRule::SessionOrder));
        }
    }

    /// Session 8 creates `/c` at zxid 3. Session 7 then reads the state at zxid 2.
    #[test]
    fn a_stale_read_is_an_anomaly_only_if_reads_are_linearizable() {
        let mut events = early_watch(2, 3);
        events.pop();
        let request = RecordedRequest::Exists("/c".to_owned(), false);
        let reply = RecordedReply::Failed(Code::NO_NODE);
        events.push(RecordedEvent::Invoke { call: 3, session: 7, cxid: 2, request });
        events.push(RecordedEvent::Return { call: 3, zxid: 2, reply });
        let recorded = history(events);
        assert!(check(&recorded, &PROMISES).is_ok());
        let promises = CheckedGuarantees { linearizable_reads: true, ..PROMISES };
        assert_eq!(check(&recorded, &promises).unwrap_err()[0].rule, ConsistencyRule::RealTime);
    }

    /// Session 8 creates `/c` at zxid 3. Session 7 then gets `NODEEXISTS`, and ends at zxid 4.
    #[test]
    fn a_failed_create_without_a_transaction_is_a_linearizable_read() {
        for (path, flags, zxid, violated) in [
            ("/c", 0, 3, None),
            ("/missing", 0, 3, Some(ConsistencyRule::Result)),
            ("/zookeeper", 0, 2, Some(ConsistencyRule::RealTime)),
            ("/c", 0, 4, Some(ConsistencyRule::SessionEnd)),
            ("/c", 2, 3, Some(ConsistencyRule::Durable)),
        ] {
            let create = TreeChange::Create(Op::CREATE, path.to_owned(), None, flags, -1);
            let request = RecordedRequest::Change(create);
            let reply = RecordedReply::Failed(Code::NODE_EXISTS);
            let mut events = early_watch(2, 3);
            events.push(RecordedEvent::Invoke { call: 3, session: 7, cxid: 2, request });
            events.push(RecordedEvent::Return { call: 3, zxid, reply });
            let mut recorded = history(events);
            let kind = CommittedKind::End;
            recorded.txns.push(CommittedTxn { zxid: 4, session: 7, cxid: 0, time_ms: 1, kind });
            let rule = check(&recorded, &PROMISES).err().map(|anomalies| anomalies[0].rule);
            assert_eq!(rule, violated, "{path} with flags {flags} at {zxid}");
        }
    }

    /// A server with a stalled disk answers reads at zxid 0 for a session that a quorum has opened.
    /// The watches that these reads set must still fire.
    #[test]
    fn a_watch_of_a_read_at_zxid_0_stands() {
        for zxid in [0, 2] {
            let result = check(&history(early_watch(zxid, 3)), &PROMISES);
            let expected =
                CheckSummary { calls: 2, reads: 1, txns: 3, watches: 1, ..CheckSummary::default() };
            assert_eq!(result, Ok(expected), "read at {zxid}");
        }
        let anomalies = check(&history(early_watch(0, 2)), &PROMISES).unwrap_err();
        assert_eq!(
            anomalies[0].rule,
            ConsistencyRule::WatchUnexpected,
            "the event belongs to a different change"
        );
        let mut unseen = early_watch(0, 3);
        unseen.pop();
        let again = RecordedRequest::Exists("/c".to_owned(), false);
        unseen.push(RecordedEvent::Invoke { call: 3, session: 7, cxid: 2, request: again });
        let reply = RecordedReply::Failed(Code::NO_NODE);
        unseen.push(RecordedEvent::Return { call: 3, zxid: 3, reply });
        let anomalies = check(&history(unseen), &PROMISES).unwrap_err();
        assert!(
            anomalies.iter().any(|anomaly| anomaly.rule == ConsistencyRule::WatchMissed),
            "{anomalies:?}"
        );
    }
}
