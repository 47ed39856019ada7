//! Checks the linearizability of each znode by searching for a valid order of its operations.
//!
//! [`check`](super::check) takes the order from the servers' zxids. This search, which is the Wing
//! and Gong algorithm with memoization, ignores zxids and asks only whether any valid order exists.
//! It covers writes, and reads that directly follow a sync in the same session. Such a pair counts
//! as one operation that lasts from the sync's request to the read's reply. The model of a znode
//! consists of its data and version. The result is exact unless the search reaches its step limit.
//!
//! The servers must guarantee `linearizable_sync`. This module uses no servers, sockets or clocks.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use zk_wire::{Code, Stat};

use super::order::{
    ActionOutcome, NEVER, ZnodeAction, ZnodeOperation, ZnodeOwner, is_linearizable,
};
use super::record::{HistoryEntry, RecordedEvent, RecordedReply, RecordedRequest};
use crate::drive::model::{ChangeResult, TreeChange};

/// The create flags for ephemeral znodes, sequential znodes, and znodes that the server reaps.
const EPHEMERAL: [i32; 2] = [1, 3];
const SEQUENTIAL: [i32; 3] = [2, 3, 6];
const REAPED: [i32; 2] = [4, 5];

/// The statistics of a search that found no violation.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SearchSummary {
    /// The number of znodes whose operations are linearizable.
    pub znodes: usize,
    /// The total number of operations on the linearizable znodes.
    pub operations: usize,
    /// The number of znodes for which the search reached its step limit.
    pub undecided: usize,
}

/// The operations that have been collected for one znode.
#[derive(Default)]
struct ZnodeRegister {
    operations: Vec<ZnodeOperation>,
}

/// A collector that groups the operations of a history by znode.
struct OperationCollector<'e> {
    registers: BTreeMap<&'e str, ZnodeRegister>,
    data: HashMap<Option<&'e [u8]>, usize>,
    calls: BTreeMap<u64, OutstandingCall<'e>>,
    /// The call number and entry index of each session's latest request, if that was a sync.
    synced: BTreeMap<i64, (u64, usize)>,
    /// The numbers of the failed calls, which are used to ignore reads after a failed sync.
    failed: BTreeSet<u64>,
}

struct OutstandingCall<'e> {
    session: i64,
    request: &'e RecordedRequest,
    from: usize,
    /// The call number and entry index of the sync that directly preceded this call.
    sync: Option<(u64, usize)>,
}

impl<'e> OperationCollector<'e> {
    fn data_id(&mut self, data: Option<&'e [u8]>) -> usize {
        let next = self.data.len();
        *self.data.entry(data).or_insert(next)
    }

    fn add(
        &mut self,
        path: &'e str,
        actions: Vec<(ZnodeAction, ActionOutcome)>,
        from: usize,
        to: usize,
    ) {
        let operation = ZnodeOperation { actions, from, to };
        self.registers.entry(path).or_default().operations.push(operation);
    }

    fn act(
        &mut self,
        change: &'e TreeChange,
        session: i64,
        index: usize,
    ) -> (&'e str, ZnodeAction) {
        match change {
            TreeChange::Create(_, path, data, flags, _) => {
                let owner = match flags {
                    flags if EPHEMERAL.contains(flags) => ZnodeOwner::Session(session),
                    flags if REAPED.contains(flags) => ZnodeOwner::Container(index),
                    _ => ZnodeOwner::Nobody,
                };
                (path, ZnodeAction::Create { data: self.data_id(data.as_deref()), owner })
            }
            TreeChange::Delete(path, version) => (path, ZnodeAction::Delete { version: *version }),
            TreeChange::SetData(path, data, version) => {
                (path, ZnodeAction::Set { data: self.data_id(data.as_deref()), version: *version })
            }
            TreeChange::CreateIfNotExists(path, data, flags) => {
                let owner = if EPHEMERAL.contains(flags) {
                    ZnodeOwner::Session(session)
                } else {
                    ZnodeOwner::Nobody
                };
                (path, ZnodeAction::CreateIfNotExists { data: self.data_id(Some(data)), owner })
            }
            TreeChange::CheckNotExists(path, version) => {
                (path, ZnodeAction::CheckNotExists { version: *version })
            }
            TreeChange::Check(path, version) | TreeChange::CheckStat(path, version, _) => {
                (path, ZnodeAction::Check { version: *version })
            }
        }
    }

    fn changes(
        &mut self,
        changes: &'e [TreeChange],
        session: i64,
        (from, to): (usize, usize),
        outcome: impl Fn(usize) -> ActionOutcome,
    ) {
        let mut acts: BTreeMap<&str, Vec<(ZnodeAction, ActionOutcome)>> = BTreeMap::new();
        for (number, change) in changes.iter().enumerate() {
            if matches!(change, TreeChange::Create(_, _, _, flags, _) if SEQUENTIAL.contains(flags))
            {
                // The name is not known in advance, and the search skips sequential znodes anyway.
                continue;
            }
            let (path, act) = self.act(change, session, from);
            let outcome = outcome(number);
            acts.entry(path).or_default().push((act, outcome));
            let may_have_succeeded =
                !matches!(outcome, ActionOutcome::Failed(_) | ActionOutcome::Nothing);
            if let ZnodeAction::Create { owner, .. } | ZnodeAction::CreateIfNotExists { owner, .. } =
                act
                && may_have_succeeded
                && to > from
                && owner != ZnodeOwner::Nobody
            {
                self.add(
                    path,
                    vec![(ZnodeAction::Ends(owner), ActionOutcome::Unknown)],
                    from,
                    NEVER,
                );
            }
        }
        for (path, acts) in acts {
            self.add(path, acts, from, to);
        }
    }

    fn returned(&mut self, call: OutstandingCall<'e>, to: usize, reply: Option<&'e RecordedReply>) {
        let OutstandingCall { session, request, from, sync } = call;
        let span = (from, if reply.is_some() { to } else { NEVER });
        match (request, reply) {
            (RecordedRequest::Change(change), reply) => {
                let outcome = outcome_of(reply);
                self.changes(std::slice::from_ref(change), session, span, |_| outcome);
            }
            (RecordedRequest::Multi(changes), reply) => {
                self.changes(changes, session, span, |number| match reply {
                    Some(RecordedReply::Multi(answers)) => {
                        ActionOutcome::Done(reply_version(&answers[number]))
                    }
                    // An earlier operation of the multi may have caused the failure.
                    Some(_) => ActionOutcome::Nothing,
                    None => ActionOutcome::Unknown,
                });
            }
            (_, Some(reply)) => {
                let sync = sync.filter(|(call, _)| !self.failed.contains(call));
                let Some(((path, _), (_, from))) = request.read_path().zip(sync) else { return };
                let seen = match reply {
                    RecordedReply::Data(data, stat) => {
                        Some((stat.version, Some(self.data_id(data.as_deref()))))
                    }
                    RecordedReply::Stat(stat) | RecordedReply::Children(_, stat) => {
                        Some((stat.version, None))
                    }
                    RecordedReply::Failed(Code::NO_NODE) => None,
                    _ => return,
                };
                self.add(
                    path,
                    vec![(ZnodeAction::Read(seen), ActionOutcome::Done(None))],
                    from,
                    to,
                );
            }
            _ => {}
        }
    }

    fn event(&mut self, index: usize, event: &'e RecordedEvent) {
        match event {
            RecordedEvent::Invoke { call, session, request, .. } => {
                let sync = self.synced.remove(session);
                if matches!(request, RecordedRequest::Sync) {
                    self.synced.insert(*session, (*call, index));
                }
                let session = *session;
                let from = index;
                self.calls.insert(*call, OutstandingCall { session, request, from, sync });
            }
            RecordedEvent::Return { call, reply, .. } => {
                if matches!(reply, RecordedReply::Failed(_)) {
                    self.failed.insert(*call);
                }
                let Some(call) = self.calls.remove(call) else { return };
                self.returned(call, index, Some(reply));
            }
            RecordedEvent::Detached { session } => {
                self.synced.remove(session);
            }
            _ => {}
        }
    }
}

fn reply_version(answer: &ChangeResult) -> Option<i32> {
    let version = |stat: &Stat| Some(stat.version);
    match answer {
        ChangeResult::Created(_, stat) => stat.as_ref().and_then(version),
        ChangeResult::Changed(stat) => version(stat),
        ChangeResult::Done => None,
    }
}

fn outcome_of(reply: Option<&RecordedReply>) -> ActionOutcome {
    match reply {
        None => ActionOutcome::Unknown,
        Some(RecordedReply::Changed(answer)) => ActionOutcome::Done(reply_version(answer)),
        Some(RecordedReply::Failed(code)) => ActionOutcome::Failed(*code),
        Some(_) => ActionOutcome::Nothing,
    }
}

/// Returns whether the path could have been generated by a sequential create.
fn is_numbered(path: &str) -> bool {
    path.len() >= 10 && path.bytes().rev().take(10).all(|byte| byte.is_ascii_digit())
}

/// Searches for a linearization of each znode's operations, with at most `steps_max` steps per
/// znode.
///
/// # Errors
/// Returns a message with the path and operation count of the first znode that is not linearizable.
pub fn search(entries: &[HistoryEntry], steps_max: usize) -> Result<SearchSummary, String> {
    let mut collector = OperationCollector {
        registers: BTreeMap::new(),
        data: HashMap::new(),
        calls: BTreeMap::new(),
        synced: BTreeMap::new(),
        failed: BTreeSet::new(),
    };
    for (index, entry) in entries.iter().enumerate() {
        collector.event(index, &entry.event);
    }
    // An unanswered call may have taken effect at any time.
    for (_, call) in std::mem::take(&mut collector.calls) {
        collector.returned(call, NEVER, None);
    }

    let built_in = BTreeSet::from(["/", "/zookeeper", "/zookeeper/config", "/zookeeper/quota"]);
    let mut searched = SearchSummary::default();
    for (path, register) in &collector.registers {
        if is_numbered(path) || built_in.contains(path) {
            continue;
        }
        match is_linearizable(&register.operations, steps_max) {
            Some(true) => {
                searched.znodes += 1;
                searched.operations += register.operations.len();
            }
            Some(false) => {
                let count = register.operations.len();
                return Err(format!("{path}: no order of {count} operations matches the replies"));
            }
            None => searched.undecided += 1,
        }
    }
    Ok(searched)
}

#[cfg(test)]
mod tests {
    use super::*;

    const PATH: &str = "/r";

    /// A builder for test histories, in which a reply answers the session's oldest outstanding
    /// call.
    struct HistoryScript {
        entries: Vec<HistoryEntry>,
        waiting: BTreeMap<i64, Vec<u64>>,
        calls: u64,
    }

    impl HistoryScript {
        fn new() -> HistoryScript {
            HistoryScript { entries: Vec::new(), waiting: BTreeMap::new(), calls: 0 }
        }

        fn call(&mut self, session: i64, request: RecordedRequest) -> &mut HistoryScript {
            self.calls += 1;
            let call = self.calls;
            let cxid = self.calls as i32;
            self.waiting.entry(session).or_default().push(call);
            let event = RecordedEvent::Invoke { call, session, cxid, request };
            self.entries.push(HistoryEntry { at_ms: 0, event });
            self
        }

        fn answer(&mut self, session: i64, reply: RecordedReply) -> &mut HistoryScript {
            let call = self.waiting.get_mut(&session).unwrap().remove(0);
            self.entries.push(HistoryEntry {
                at_ms: 0,
                event: RecordedEvent::Return { call, zxid: 1, reply },
            });
            self
        }

        fn set(&mut self, session: i64, data: &str) -> &mut HistoryScript {
            let data = Some(data.as_bytes().to_vec());
            self.call(
                session,
                RecordedRequest::Change(TreeChange::SetData(PATH.to_owned(), data, -1)),
            )
        }

        fn is_set(&mut self, session: i64, version: i32) -> &mut HistoryScript {
            let stat = Stat { version, ..Stat::default() };
            self.answer(session, RecordedReply::Changed(ChangeResult::Changed(stat)))
        }

        fn create(&mut self, session: i64, flags: i32) -> &mut HistoryScript {
            let path = PATH.to_owned();
            let op = zk_wire::Op::CREATE;
            let data = Some(b"new".to_vec());
            self.call(
                session,
                RecordedRequest::Change(TreeChange::Create(op, path.clone(), data, flags, -1)),
            );
            self.answer(session, RecordedReply::Changed(ChangeResult::Created(path, None)))
        }

        fn synced_read(&mut self, session: i64) -> &mut HistoryScript {
            self.call(session, RecordedRequest::Sync);
            self.call(session, RecordedRequest::GetData(PATH.to_owned(), false))
        }

        fn sees(&mut self, session: i64, version: i32, data: &str) -> &mut HistoryScript {
            self.answer(session, RecordedReply::Done);
            let stat = Stat { version, ..Stat::default() };
            self.answer(session, RecordedReply::Data(Some(data.as_bytes().to_vec()), stat))
        }

        fn sees_nothing(&mut self, session: i64) -> &mut HistoryScript {
            self.answer(session, RecordedReply::Done);
            self.answer(session, RecordedReply::Failed(Code::NO_NODE))
        }

        fn result(&self) -> Result<SearchSummary, String> {
            search(&self.entries, 10_000)
        }
    }

    #[test]
    fn sequential_operations_have_only_one_valid_order() {
        let mut script = HistoryScript::new();
        script.create(1, 0).set(1, "a").is_set(1, 1).synced_read(2).sees(2, 1, "a");
        assert_eq!(script.result(), Ok(SearchSummary { znodes: 1, operations: 3, undecided: 0 }));
        script.synced_read(3).sees(3, 0, "new");
        assert!(script.result().is_err(), "an old value was read after a newer one");
    }

    #[test]
    fn concurrent_writes_may_take_effect_in_either_order() {
        for (first, second) in [("a", "b"), ("b", "a")] {
            let mut script = HistoryScript::new();
            script.create(1, 0).set(1, "a").set(2, "b").synced_read(3).sees(3, 1, first);
            script.synced_read(3).sees(3, 2, second);
            script.is_set(1, if first == "a" { 1 } else { 2 });
            script.is_set(2, if first == "b" { 1 } else { 2 });
            assert!(script.result().is_ok(), "{first}");
            script.synced_read(3).sees(3, 1, first);
            assert!(script.result().is_err(), "{first}: an overwritten value reappeared");
        }
    }

    #[test]
    fn an_unanswered_write_may_or_may_not_take_effect() {
        for (version, data) in [(0, "new"), (1, "lost")] {
            let mut script = HistoryScript::new();
            script.create(1, 0).set(2, "lost").synced_read(3).sees(3, version, data);
            assert!(script.result().is_ok(), "{data}");
        }
        let mut script = HistoryScript::new();
        script
            .create(1, 0)
            .set(2, "lost")
            .synced_read(3)
            .sees(3, 1, "lost")
            .synced_read(3)
            .sees(3, 0, "new");
        assert!(script.result().is_err(), "an observed write was rolled back");
    }

    #[test]
    fn only_ephemeral_and_reaped_znodes_may_disappear_without_a_delete() {
        for (flags, may_disappear) in [(0, false), (1, true), (4, true)] {
            let mut script = HistoryScript::new();
            script.create(1, flags).synced_read(2).sees_nothing(2);
            assert_eq!(script.result().is_ok(), may_disappear, "{flags}");
            script.synced_read(2).sees(2, 0, "new");
            assert!(script.result().is_err(), "{flags}: a deleted znode reappeared");
        }
    }

    #[test]
    fn the_search_is_undecided_at_its_step_limit() {
        let mut script = HistoryScript::new();
        script.create(1, 0);
        for session in 2..40 {
            script.set(session, &format!("{session}"));
        }
        script.synced_read(1).sees(1, 38, "nobody wrote this");
        let result = script.result();
        assert_eq!(result, Ok(SearchSummary { znodes: 0, operations: 0, undecided: 1 }));
    }
}
