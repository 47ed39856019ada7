//! Plants one anomaly in a correct history, to test the checker.
//!
//! Each kind of anomaly is paired with the rule that must detect it. Nothing is planted if the
//! history has no suitable place, so a mutated history is always incorrect.

use std::collections::BTreeMap;

use zk_wire::{Code, Stat};

use super::record::{
    AnomalyList, CallIndex, ClientHistory, CommittedKind, CommittedTxn, ConsistencyRule,
    HistoryEntry, RecordedCall, RecordedEvent, RecordedReply, RecordedRequest,
};
use super::replay::{ReplayResult, replay};
use crate::drive::model::ChangeResult;
use crate::rng::Rng;

/// A kind of anomaly.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum PlantedAnomaly {
    /// An acknowledged write is lost.
    LostWrite,
    /// A write is applied twice.
    DoneTwice,
    /// The log contains a transaction that no client requested.
    Invented,
    /// Two transactions are in the wrong order.
    LogDisorder,
    /// A write is ordered before another write that had already completed when it was sent.
    SwappedWrites,
    /// A read returns the wrong data.
    WrongData,
    /// A read returns the wrong version.
    WrongVersion,
    /// A read returns an extra child.
    WrongChildren,
    /// A read does not find a znode that exists.
    LostZnode,
    /// A read finds a znode that should not exist, such as an ephemeral of an expired session.
    Ghost,
    /// Two stats show different times for one zxid.
    WrongTime,
    /// A session sees an older state than it has seen before.
    BackInTime,
    /// Two replies arrive in the wrong order.
    AnswerDisorder,
    /// A read after a sync shows a state from before the sync.
    StaleSync,
    /// A sequential znode gets the wrong sequence number.
    WrongNumber,
    /// The reply to a multi lacks one result.
    PartialMulti,
    /// A refused write gets the wrong error.
    WrongError,
    /// A watch event is never delivered.
    LostEvent,
    /// A watch event arrives after a reply that already reflects the change.
    LateEvent,
    /// A watch event is delivered twice.
    TwiceToldEvent,
    /// A watch event is delivered for a path that is not watched.
    WrongEvent,
    /// A live session is reported as expired.
    FalseExpiry,
    /// The transaction that ends an expired session is missing from the log.
    LostEnd,
    /// A session expires before its timeout.
    EarlyExpiry,
    /// A session writes after it has ended.
    WriteAfterEnd,
}

/// Every kind of anomaly, paired with the rule that detects it.
pub const PLANTED_ANOMALIES: &[(PlantedAnomaly, ConsistencyRule)] = &[
    (PlantedAnomaly::LostWrite, ConsistencyRule::Durable),
    (PlantedAnomaly::DoneTwice, ConsistencyRule::Once),
    (PlantedAnomaly::Invented, ConsistencyRule::Invented),
    (PlantedAnomaly::LogDisorder, ConsistencyRule::TxnOrder),
    (PlantedAnomaly::SwappedWrites, ConsistencyRule::RealTime),
    (PlantedAnomaly::WrongData, ConsistencyRule::Read),
    (PlantedAnomaly::WrongVersion, ConsistencyRule::Read),
    (PlantedAnomaly::WrongChildren, ConsistencyRule::Read),
    (PlantedAnomaly::LostZnode, ConsistencyRule::Read),
    (PlantedAnomaly::Ghost, ConsistencyRule::Read),
    (PlantedAnomaly::WrongTime, ConsistencyRule::Time),
    (PlantedAnomaly::BackInTime, ConsistencyRule::SessionOrder),
    (PlantedAnomaly::AnswerDisorder, ConsistencyRule::SessionOrder),
    (PlantedAnomaly::StaleSync, ConsistencyRule::Sync),
    (PlantedAnomaly::WrongNumber, ConsistencyRule::Result),
    (PlantedAnomaly::PartialMulti, ConsistencyRule::Result),
    (PlantedAnomaly::WrongError, ConsistencyRule::Result),
    (PlantedAnomaly::LostEvent, ConsistencyRule::WatchMissed),
    (PlantedAnomaly::LateEvent, ConsistencyRule::WatchMissed),
    (PlantedAnomaly::TwiceToldEvent, ConsistencyRule::WatchUnexpected),
    (PlantedAnomaly::WrongEvent, ConsistencyRule::WatchUnexpected),
    (PlantedAnomaly::FalseExpiry, ConsistencyRule::SessionEnd),
    (PlantedAnomaly::LostEnd, ConsistencyRule::SessionEnd),
    (PlantedAnomaly::EarlyExpiry, ConsistencyRule::SessionEnd),
    (PlantedAnomaly::WriteAfterEnd, ConsistencyRule::SessionEnd),
];

/// Returns a copy of the history with one anomaly, or `None` if there is no suitable place for it.
pub fn plant(
    history: &ClientHistory,
    kind: PlantedAnomaly,
    rng: &mut Rng,
) -> Option<ClientHistory> {
    let mut mutated = history.clone();
    let calls = CallIndex::from_history(history).expect("the input history is correct");
    match kind {
        PlantedAnomaly::LostWrite
        | PlantedAnomaly::DoneTwice
        | PlantedAnomaly::Invented
        | PlantedAnomaly::LogDisorder
        | PlantedAnomaly::LostEnd
        | PlantedAnomaly::EarlyExpiry
        | PlantedAnomaly::WriteAfterEnd => plant_in_log(&mut mutated, history, &calls, kind, rng)?,
        PlantedAnomaly::SwappedWrites => swap_writes(&mut mutated, history, &calls, rng)?,
        PlantedAnomaly::BackInTime
        | PlantedAnomaly::AnswerDisorder
        | PlantedAnomaly::LostEvent
        | PlantedAnomaly::LateEvent
        | PlantedAnomaly::TwiceToldEvent
        | PlantedAnomaly::WrongEvent
        | PlantedAnomaly::FalseExpiry => {
            plant_in_timeline(&mut mutated, history, &calls, kind, rng)?
        }
        PlantedAnomaly::StaleSync => stale_sync(&mut mutated, history, &calls, rng)?,
        PlantedAnomaly::WrongTime => wrong_time(&mut mutated, history, rng)?,
        _ => plant_in_reply(&mut mutated, history, &calls, kind, rng)?,
    }
    Some(mutated)
}

fn pick_random<T: Copy>(rng: &mut Rng, list: impl Iterator<Item = T>) -> Option<T> {
    let list: Vec<T> = list.collect();
    if list.is_empty() { None } else { Some(*rng.pick(&list)) }
}

fn returned<'a>(calls: &CallIndex<'a>, txn: &CommittedTxn) -> Option<RecordedCall<'a>> {
    let index = calls.by_cxid.get(&(txn.session, txn.cxid))?;
    Some(calls.list[*index]).filter(|call| call.returned.is_some())
}

fn plant_in_log(
    mutated: &mut ClientHistory,
    history: &ClientHistory,
    calls: &CallIndex<'_>,
    kind: PlantedAnomaly,
    rng: &mut Rng,
) -> Option<()> {
    let txns = history.txns.iter().enumerate();
    let last = history.txns.last()?.zxid;
    match kind {
        PlantedAnomaly::LostWrite => {
            let is_candidate = |txn: &CommittedTxn| {
                txn.kind == CommittedKind::Write && returned(calls, txn).is_some()
            };
            let index = pick_random(
                rng,
                txns.filter(|(_, txn)| is_candidate(txn)).map(|(index, _)| index),
            )?;
            mutated.txns.remove(index);
        }
        PlantedAnomaly::DoneTwice => {
            let index = pick_random(
                rng,
                txns.filter(|(_, txn)| txn.kind == CommittedKind::Write).map(|(index, _)| index),
            )?;
            mutated.txns.push(CommittedTxn { zxid: last + 1, ..history.txns[index].clone() });
        }
        PlantedAnomaly::Invented => {
            let index = pick_random(
                rng,
                txns.filter(|(_, txn)| txn.kind == CommittedKind::Write).map(|(index, _)| index),
            )?;
            let twin = history.txns[index].clone();
            mutated.txns.push(CommittedTxn { zxid: last + 1, cxid: i32::MAX, ..twin });
        }
        PlantedAnomaly::LogDisorder => {
            let index = rng.below(history.txns.len() - 1);
            mutated.txns.swap(index, index + 1);
        }
        PlantedAnomaly::LostEnd => {
            let expired = history.entries.iter().filter_map(|entry| match entry.event {
                RecordedEvent::Expired { session } => Some(session),
                _ => None,
            });
            let session = pick_random(rng, expired)?;
            mutated.txns.retain(|txn| txn.session != session || txn.kind != CommittedKind::End);
        }
        PlantedAnomaly::EarlyExpiry => {
            let closes = |session: i64| {
                let mut list = calls.list.iter().filter(|call| call.session == session);
                list.any(|call| matches!(call.request, RecordedRequest::Close))
            };
            let was_answered = |session: i64| {
                let mut list = calls.list.iter().filter(|call| call.session == session);
                list.any(|call| call.returned.is_some_and(|(zxid, _)| zxid > 0))
            };
            let is_candidate = |txn: &CommittedTxn| {
                txn.kind == CommittedKind::End && !closes(txn.session) && was_answered(txn.session)
            };
            let index = pick_random(
                rng,
                txns.filter(|(_, txn)| is_candidate(txn)).map(|(index, _)| index),
            )?;
            mutated.txns[index].time_ms = 0;
        }
        _ => {
            // Replace a rejected, unanswered write with the end of a session that writes later.
            let is_unanswered = |txn: &CommittedTxn| {
                matches!(txn.kind, CommittedKind::Refused(_)) && returned(calls, txn).is_none()
            };
            let index = pick_random(
                rng,
                txns.filter(|(_, txn)| is_unanswered(txn)).map(|(index, _)| index),
            )?;
            let later = history.txns[index..].iter().filter(|txn| txn.kind == CommittedKind::Write);
            let session = pick_random(rng, later.map(|txn| txn.session))?;
            mutated.txns[index] =
                CommittedTxn { session, cxid: 0, kind: CommittedKind::End, ..mutated.txns[index] };
        }
    }
    Some(())
}

/// Swaps the zxids of two writes that did not overlap in time.
fn swap_writes(
    mutated: &mut ClientHistory,
    history: &ClientHistory,
    calls: &CallIndex<'_>,
    rng: &mut Rng,
) -> Option<()> {
    let mut completed: Vec<(usize, u64, i64)> = Vec::new();
    let mut invoked_at: BTreeMap<u64, usize> = BTreeMap::new();
    for (index, entry) in history.entries.iter().enumerate() {
        match &entry.event {
            RecordedEvent::Invoke { call, .. } => {
                invoked_at.insert(*call, index);
            }
            RecordedEvent::Return { call, zxid, reply: RecordedReply::Changed(_) } => {
                completed.push((index, *call, *zxid));
            }
            _ => {}
        }
    }

    let (first_at, first, first_zxid) = pick_random(rng, completed.iter().copied())?;
    let later = completed.iter().filter(|(_, call, _)| invoked_at[call] > first_at).copied();
    let (_, second, second_zxid) = pick_random(rng, later)?;
    for entry in &mut mutated.entries {
        if let RecordedEvent::Return { call, zxid, .. } = &mut entry.event {
            if *call == first {
                *zxid = second_zxid;
            } else if *call == second {
                *zxid = first_zxid;
            }
        }
    }

    let key = |call: u64| {
        let call = &calls.list[calls.by_number[&call]];
        (call.session, call.cxid)
    };
    for txn in &mut mutated.txns {
        if txn.zxid == first_zxid {
            (txn.session, txn.cxid) = key(second);
        } else if txn.zxid == second_zxid {
            (txn.session, txn.cxid) = key(first);
        }
    }
    Some(())
}

fn stat_of(reply: &mut RecordedReply) -> Option<&mut Stat> {
    match reply {
        RecordedReply::Data(_, stat)
        | RecordedReply::Stat(stat)
        | RecordedReply::Children(_, stat) => Some(stat),
        _ => None,
    }
}

fn reply_at(entry: &mut HistoryEntry) -> Option<&mut RecordedReply> {
    match &mut entry.event {
        RecordedEvent::Return { reply, .. } => Some(reply),
        _ => None,
    }
}

fn wrong_time(mutated: &mut ClientHistory, history: &ClientHistory, rng: &mut Rng) -> Option<()> {
    let mut entries_by_czxid: BTreeMap<i64, Vec<usize>> = BTreeMap::new();
    for (index, entry) in mutated.entries.iter_mut().enumerate() {
        if let Some(stat) = reply_at(entry).and_then(stat_of).filter(|stat| stat.czxid > 0) {
            entries_by_czxid.entry(stat.czxid).or_default().push(index);
        }
    }
    let index = pick_random(
        rng,
        entries_by_czxid.values().filter(|list| list.len() > 1).flatten().copied(),
    )?;
    assert!(index < history.entries.len());
    stat_of(reply_at(&mut mutated.entries[index])?)?.ctime_ms += 1;
    Some(())
}

/// Corrupts a reply. Returns false if this kind of anomaly does not apply to it.
fn corrupt_reply(
    kind: PlantedAnomaly,
    request: &RecordedRequest,
    reply: &mut RecordedReply,
) -> bool {
    match (kind, reply) {
        (PlantedAnomaly::WrongData, RecordedReply::Data(Some(data), _)) => data.push(b'!'),
        (PlantedAnomaly::WrongVersion, reply) => match stat_of(reply) {
            Some(stat) => stat.version += 1,
            None => return false,
        },
        (PlantedAnomaly::WrongChildren, RecordedReply::Children(names, _)) => {
            names.insert("ghost".into());
        }
        (
            PlantedAnomaly::LostZnode,
            reply
            @ (RecordedReply::Data(..) | RecordedReply::Stat(_) | RecordedReply::Children(..)),
        ) => {
            *reply = RecordedReply::Failed(Code::NO_NODE);
        }
        (PlantedAnomaly::Ghost, reply @ RecordedReply::Failed(Code::NO_NODE)) => match request {
            RecordedRequest::Exists(..) => *reply = RecordedReply::Stat(Stat::default()),
            RecordedRequest::GetData(..) => *reply = RecordedReply::Data(None, Stat::default()),
            _ => return false,
        },
        (PlantedAnomaly::WrongNumber, RecordedReply::Changed(ChangeResult::Created(path, _)))
            if path.ends_with(char::is_numeric) =>
        {
            let last = path.pop().expect("the path ends with a digit");
            path.push(if last == '9' { '0' } else { (last as u8 + 1) as char });
        }
        (PlantedAnomaly::PartialMulti, RecordedReply::Multi(answers)) => {
            answers.pop();
        }
        (PlantedAnomaly::WrongError, RecordedReply::Failed(code)) if request.is_write() => {
            *code = if *code == Code::NO_NODE { Code::NOT_EMPTY } else { Code::NO_NODE };
        }
        (PlantedAnomaly::WrongError, RecordedReply::MultiFailed(index, _)) => *index += 1,
        _ => return false,
    }
    true
}

fn plant_in_reply(
    mutated: &mut ClientHistory,
    history: &ClientHistory,
    calls: &CallIndex<'_>,
    kind: PlantedAnomaly,
    rng: &mut Rng,
) -> Option<()> {
    let is_candidate = |entry: &HistoryEntry| match &entry.event {
        RecordedEvent::Return { call, reply, .. } => {
            let request = calls.list[calls.by_number[call]].request;
            let expired = *reply == RecordedReply::Failed(Code::SESSION_EXPIRED);
            !expired && corrupt_reply(kind, request, &mut reply.clone())
        }
        _ => false,
    };
    let entries = history.entries.iter().enumerate();
    let index =
        pick_random(rng, entries.filter(|(_, entry)| is_candidate(entry)).map(|(index, _)| index))?;
    let RecordedEvent::Return { call, reply, .. } = &mut mutated.entries[index].event else {
        return None;
    };
    corrupt_reply(kind, calls.list[calls.by_number[call]].request, reply);
    Some(())
}

fn session_of(calls: &CallIndex<'_>, event: &RecordedEvent) -> i64 {
    match event {
        RecordedEvent::Attached { session, .. }
        | RecordedEvent::Connecting { session }
        | RecordedEvent::Detached { session }
        | RecordedEvent::Expired { session }
        | RecordedEvent::Invoke { session, .. }
        | RecordedEvent::Watch { session, .. } => *session,
        RecordedEvent::Return { call, .. } => calls.list[calls.by_number[call]].session,
    }
}

/// Pairs the index of each entry that matches `first` with the index of the next entry on the same
/// connection that matches `second`.
fn pairs(
    history: &ClientHistory,
    calls: &CallIndex<'_>,
    first: impl Fn(&RecordedEvent) -> bool,
    second: impl Fn(&RecordedEvent, &RecordedEvent) -> bool,
) -> Vec<(usize, usize)> {
    let mut open: BTreeMap<i64, Vec<usize>> = BTreeMap::new();
    let mut matched = Vec::new();
    for (index, HistoryEntry { event, .. }) in history.entries.iter().enumerate() {
        let list = open.entry(session_of(calls, event)).or_default();
        if matches!(event, RecordedEvent::Detached { .. }) {
            list.clear();
        }
        let paired = |from: &usize| second(&history.entries[*from].event, event);
        matched.extend(list.iter().filter(|from| paired(from)).map(|from| (*from, index)));
        list.retain(|from| !paired(from));
        if first(event) {
            list.push(index);
        }
    }
    matched
}

/// Returns whether the event is a reply with a valid zxid and no error in its header.
fn answered(event: &RecordedEvent) -> bool {
    matches!(event, RecordedEvent::Return { zxid, reply, .. }
        if *zxid > 0 && !matches!(reply, RecordedReply::Failed(_)))
}

fn plant_in_timeline(
    mutated: &mut ClientHistory,
    history: &ClientHistory,
    calls: &CallIndex<'_>,
    kind: PlantedAnomaly,
    rng: &mut Rng,
) -> Option<()> {
    let number = |index: usize| match history.entries[index].event {
        RecordedEvent::Return { call, .. } => call,
        _ => 0,
    };
    // Two calls overlap if the second was sent before the first was answered.
    let overlap = |(from, to): &(usize, usize)| {
        let second = number(*to);
        let mut before = history.entries[..*from].iter().map(|entry| &entry.event);
        before.any(|event| matches!(event, RecordedEvent::Invoke { call, .. } if *call == second))
    };

    match kind {
        PlantedAnomaly::BackInTime => {
            let list = pairs(history, calls, answered, |_, to| answered(to));
            let (from, to) = pick_random(rng, list.into_iter())?;
            let RecordedEvent::Return { zxid: before, .. } = history.entries[from].event else {
                return None;
            };
            let RecordedEvent::Return { zxid, .. } = &mut mutated.entries[to].event else {
                return None;
            };
            *zxid = before - 1;
        }
        PlantedAnomaly::AnswerDisorder => {
            let list = pairs(history, calls, answered, |_, to| answered(to));
            let (from, to) = pick_random(rng, list.into_iter().filter(overlap))?;
            mutated.entries.swap(from, to);
        }
        PlantedAnomaly::FalseExpiry => {
            let ended = |session_id: i64| {
                history
                    .txns
                    .iter()
                    .any(|txn| txn.session == session_id && txn.kind == CommittedKind::End)
            };
            let sessions = calls.list.iter().map(|call| call.session);
            let session = pick_random(rng, sessions.filter(|session| !ended(*session)))?;
            let at_ms = history.entries.last()?.at_ms;
            mutated.entries.push(HistoryEntry { at_ms, event: RecordedEvent::Expired { session } });
        }
        _ => return plant_in_watch_events(mutated, history, calls, kind, rng),
    }
    Some(())
}

fn plant_in_watch_events(
    mutated: &mut ClientHistory,
    history: &ClientHistory,
    calls: &CallIndex<'_>,
    kind: PlantedAnomaly,
    rng: &mut Rng,
) -> Option<()> {
    let fired = |event: &RecordedEvent| matches!(event, RecordedEvent::Watch { zxid: Some(_), .. });
    // Matches a reply that reflects the change which a watch event reported.
    let shows = |from: &RecordedEvent, to: &RecordedEvent| match (from, to) {
        (RecordedEvent::Watch { zxid: Some(changed), .. }, RecordedEvent::Return { zxid, .. }) => {
            answered(to) && zxid >= changed
        }
        _ => false,
    };
    // Until a connection's first reply, it is unknown when its watches were restored.
    let settled = |(from, _): &(usize, usize)| {
        let session_id = session_of(calls, &history.entries[*from].event);
        let before = history.entries[..*from].iter().rev().map(|entry| &entry.event);
        let mut own = before.filter(|event| session_of(calls, event) == session_id);
        own.find_map(|event| match event {
            RecordedEvent::Attached { .. } => Some(false),
            event => answered(event).then_some(true),
        }) == Some(true)
    };

    let events = history.entries.iter().enumerate();
    let events = events.filter(|(_, entry)| matches!(entry.event, RecordedEvent::Watch { .. }));
    match kind {
        PlantedAnomaly::LostEvent | PlantedAnomaly::LateEvent => {
            let list = pairs(history, calls, fired, shows);
            let (from, to) = pick_random(rng, list.into_iter().filter(settled))?;
            let entry = mutated.entries.remove(from);
            if kind == PlantedAnomaly::LateEvent {
                mutated.entries.insert(to, entry);
            }
        }
        PlantedAnomaly::TwiceToldEvent => {
            let index = pick_random(rng, events.map(|(index, _)| index))?;
            mutated.entries.insert(index, history.entries[index].clone());
        }
        _ => {
            let index = pick_random(rng, events.map(|(index, _)| index))?;
            let RecordedEvent::Watch { path, .. } = &mut mutated.entries[index].event else {
                return None;
            };
            path.push_str("/nobody");
        }
    }
    Some(())
}

/// The zxids that a session has seen, and the guarantee of its latest sync.
#[derive(Clone, Copy, Default)]
struct SessionSyncState {
    /// The highest zxid in the session's replies.
    newest: i64,
    /// The value of `newest` before the sync was answered.
    before: i64,
    /// The highest zxid that any client had seen when the sync was sent.
    floor: i64,
    /// The index of the sync's reply, if that is the session's latest event.
    index: Option<usize>,
}

/// Backdates the replies to a sync and the following read to a state from before the sync. The
/// znode has not changed in between, so only the zxid reveals the anomaly.
fn stale_sync(
    mutated: &mut ClientHistory,
    history: &ClientHistory,
    calls: &CallIndex<'_>,
    rng: &mut Rng,
) -> Option<()> {
    let replayed: ReplayResult = replay(history, calls, &mut AnomalyList::default());
    let mut candidates = Vec::new();
    let mut sessions: BTreeMap<i64, SessionSyncState> = BTreeMap::new();
    let mut floors: BTreeMap<u64, i64> = BTreeMap::new();
    let mut seen = 0;
    for (index, HistoryEntry { event, .. }) in history.entries.iter().enumerate() {
        let session_id = session_of(calls, event);
        let session = sessions.entry(session_id).or_default();
        match event {
            RecordedEvent::Invoke { call, .. } => {
                floors.insert(*call, seen);
            }
            RecordedEvent::Return { call, zxid, .. } => {
                seen = seen.max(*zxid);
                let request = calls.list[calls.by_number[call]].request;
                let is_unchanged = |path: &str, from: i64| {
                    let list = replayed.changes.get(path).map_or(&[][..], Vec::as_slice);
                    !list.iter().any(|(touch, _)| *touch > from && touch <= zxid)
                };
                if let (Some((path, false)), Some(sync)) = (request.read_path(), session.index)
                    && session.before < session.floor
                    && session.before > 0
                    && is_unchanged(path, session.before)
                {
                    candidates.push((sync, index, session.before));
                }
                session.index = None;
                if matches!(request, RecordedRequest::Sync) {
                    session.index = Some(index);
                    session.floor = floors[call];
                    session.before = session.newest;
                    session.newest = *zxid;
                } else {
                    session.newest = session.newest.max(*zxid);
                }
            }
            // A watch event between the two replies would also reveal that they are stale.
            _ => session.index = None,
        }
    }

    let (sync, read, old) = pick_random(rng, candidates.into_iter())?;
    for index in [sync, read] {
        let RecordedEvent::Return { zxid, .. } = &mut mutated.entries[index].event else {
            return None;
        };
        *zxid = old;
    }
    Some(())
}
