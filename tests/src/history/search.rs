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

use super::order::{Act, NEVER, Operation, Outcome, Owner, is_linearizable};
use super::record::{Entry, Event, Reply, Request};
use crate::drive::model::{Answer, Change};

/// The create flags for ephemeral znodes, sequential znodes, and znodes that the server reaps.
const EPHEMERAL: [i32; 2] = [1, 3];
const SEQUENTIAL: [i32; 3] = [2, 3, 6];
const REAPED: [i32; 2] = [4, 5];

/// The statistics of a search that found no violation.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Searched {
    /// The number of znodes whose operations are linearizable.
    pub znodes: usize,
    /// The total number of operations on the linearizable znodes.
    pub operations: usize,
    /// The number of znodes for which the search reached its step limit.
    pub undecided: usize,
}

/// The operations that have been collected for one znode.
#[derive(Default)]
struct Register {
    operations: Vec<Operation>,
}

/// A collector that groups the operations of a history by znode.
struct Gather<'e> {
    registers: BTreeMap<&'e str, Register>,
    data: HashMap<Option<&'e [u8]>, usize>,
    calls: BTreeMap<u64, Called<'e>>,
    /// The call number and entry index of each session's latest request, if that was a sync.
    synced: BTreeMap<i64, (u64, usize)>,
    /// The numbers of the failed calls, which are used to ignore reads after a failed sync.
    failed: BTreeSet<u64>,
}

struct Called<'e> {
    session: i64,
    request: &'e Request,
    from: usize,
    /// The call number and entry index of the sync that directly preceded this call.
    sync: Option<(u64, usize)>,
}

impl<'e> Gather<'e> {
    fn data_id(&mut self, data: Option<&'e [u8]>) -> usize {
        let next = self.data.len();
        *self.data.entry(data).or_insert(next)
    }

    fn add(&mut self, path: &'e str, acts: Vec<(Act, Outcome)>, from: usize, to: usize) {
        let operation = Operation { acts, from, to };
        self.registers.entry(path).or_default().operations.push(operation);
    }

    fn act(&mut self, change: &'e Change, session: i64, index: usize) -> (&'e str, Act) {
        match change {
            Change::Create(_, path, data, flags, _) => {
                let owner = match flags {
                    flags if EPHEMERAL.contains(flags) => Owner::Session(session),
                    flags if REAPED.contains(flags) => Owner::Container(index),
                    _ => Owner::Nobody,
                };
                (path, Act::Create { data: self.data_id(data.as_deref()), owner })
            }
            Change::Delete(path, version) => (path, Act::Delete { version: *version }),
            Change::SetData(path, data, version) => {
                (path, Act::Set { data: self.data_id(data.as_deref()), version: *version })
            }
            Change::Check(path, version) => (path, Act::Check { version: *version }),
        }
    }

    fn changes(
        &mut self,
        changes: &'e [Change],
        session: i64,
        (from, to): (usize, usize),
        outcome: impl Fn(usize) -> Outcome,
    ) {
        let mut acts: BTreeMap<&str, Vec<(Act, Outcome)>> = BTreeMap::new();
        for (number, change) in changes.iter().enumerate() {
            if matches!(change, Change::Create(_, _, _, flags, _) if SEQUENTIAL.contains(flags)) {
                // The name is not known in advance, and the search skips sequential znodes anyway.
                continue;
            }
            let (path, act) = self.act(change, session, from);
            let outcome = outcome(number);
            acts.entry(path).or_default().push((act, outcome));
            let may_have_succeeded = !matches!(outcome, Outcome::Failed(_) | Outcome::Nothing);
            if let Act::Create { owner, .. } = act
                && may_have_succeeded
                && to > from
                && owner != Owner::Nobody
            {
                self.add(path, vec![(Act::Ends(owner), Outcome::Unknown)], from, NEVER);
            }
        }
        for (path, acts) in acts {
            self.add(path, acts, from, to);
        }
    }

    fn returned(&mut self, call: Called<'e>, to: usize, reply: Option<&'e Reply>) {
        let Called { session, request, from, sync } = call;
        let span = (from, if reply.is_some() { to } else { NEVER });
        match (request, reply) {
            (Request::Change(change), reply) => {
                let outcome = outcome_of(reply);
                self.changes(std::slice::from_ref(change), session, span, |_| outcome);
            }
            (Request::Multi(changes), reply) => {
                self.changes(changes, session, span, |number| match reply {
                    Some(Reply::Multi(answers)) => Outcome::Done(reply_version(&answers[number])),
                    // An earlier operation of the multi may have caused the failure.
                    Some(_) => Outcome::Nothing,
                    None => Outcome::Unknown,
                });
            }
            (_, Some(reply)) => {
                let sync = sync.filter(|(call, _)| !self.failed.contains(call));
                let Some(((path, _), (_, from))) = request.read_path().zip(sync) else { return };
                let seen = match reply {
                    Reply::Data(data, stat) => {
                        Some((stat.version, Some(self.data_id(data.as_deref()))))
                    }
                    Reply::Stat(stat) | Reply::Children(_, stat) => Some((stat.version, None)),
                    Reply::Failed(Code::NO_NODE) => None,
                    _ => return,
                };
                self.add(path, vec![(Act::Read(seen), Outcome::Done(None))], from, to);
            }
            _ => {}
        }
    }

    fn event(&mut self, index: usize, event: &'e Event) {
        match event {
            Event::Invoke { call, session, request, .. } => {
                let sync = self.synced.remove(session);
                if matches!(request, Request::Sync) {
                    self.synced.insert(*session, (*call, index));
                }
                let session = *session;
                let from = index;
                self.calls.insert(*call, Called { session, request, from, sync });
            }
            Event::Return { call, reply, .. } => {
                if matches!(reply, Reply::Failed(_)) {
                    self.failed.insert(*call);
                }
                let Some(call) = self.calls.remove(call) else { return };
                self.returned(call, index, Some(reply));
            }
            Event::Detached { session } => {
                self.synced.remove(session);
            }
            _ => {}
        }
    }
}

fn reply_version(answer: &Answer) -> Option<i32> {
    let version = |stat: &Stat| Some(stat.version);
    match answer {
        Answer::Created(_, stat) => stat.as_ref().and_then(version),
        Answer::Changed(stat) => version(stat),
        Answer::Done => None,
    }
}

fn outcome_of(reply: Option<&Reply>) -> Outcome {
    match reply {
        None => Outcome::Unknown,
        Some(Reply::Changed(answer)) => Outcome::Done(reply_version(answer)),
        Some(Reply::Failed(code)) => Outcome::Failed(*code),
        Some(_) => Outcome::Nothing,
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
pub fn search(entries: &[Entry], steps_max: usize) -> Result<Searched, String> {
    let mut collector = Gather {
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
    let mut searched = Searched::default();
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
    struct Script {
        entries: Vec<Entry>,
        waiting: BTreeMap<i64, Vec<u64>>,
        calls: u64,
    }

    impl Script {
        fn new() -> Script {
            Script { entries: Vec::new(), waiting: BTreeMap::new(), calls: 0 }
        }

        fn call(&mut self, session: i64, request: Request) -> &mut Script {
            self.calls += 1;
            let call = self.calls;
            let cxid = self.calls as i32;
            self.waiting.entry(session).or_default().push(call);
            let event = Event::Invoke { call, session, cxid, request };
            self.entries.push(Entry { at_ms: 0, event });
            self
        }

        fn answer(&mut self, session: i64, reply: Reply) -> &mut Script {
            let call = self.waiting.get_mut(&session).unwrap().remove(0);
            self.entries.push(Entry { at_ms: 0, event: Event::Return { call, zxid: 1, reply } });
            self
        }

        fn set(&mut self, session: i64, data: &str) -> &mut Script {
            let data = Some(data.as_bytes().to_vec());
            self.call(session, Request::Change(Change::SetData(PATH.to_owned(), data, -1)))
        }

        fn is_set(&mut self, session: i64, version: i32) -> &mut Script {
            let stat = Stat { version, ..Stat::default() };
            self.answer(session, Reply::Changed(Answer::Changed(stat)))
        }

        fn create(&mut self, session: i64, flags: i32) -> &mut Script {
            let path = PATH.to_owned();
            let op = zk_wire::Op::CREATE;
            let data = Some(b"new".to_vec());
            self.call(session, Request::Change(Change::Create(op, path.clone(), data, flags, -1)));
            self.answer(session, Reply::Changed(Answer::Created(path, None)))
        }

        fn synced_read(&mut self, session: i64) -> &mut Script {
            self.call(session, Request::Sync);
            self.call(session, Request::GetData(PATH.to_owned(), false))
        }

        fn sees(&mut self, session: i64, version: i32, data: &str) -> &mut Script {
            self.answer(session, Reply::Done);
            let stat = Stat { version, ..Stat::default() };
            self.answer(session, Reply::Data(Some(data.as_bytes().to_vec()), stat))
        }

        fn sees_nothing(&mut self, session: i64) -> &mut Script {
            self.answer(session, Reply::Done);
            self.answer(session, Reply::Failed(Code::NO_NODE))
        }

        fn result(&self) -> Result<Searched, String> {
            search(&self.entries, 10_000)
        }
    }

    #[test]
    fn what_happens_one_after_the_other_has_one_order() {
        let mut script = Script::new();
        script.create(1, 0).set(1, "a").is_set(1, 1).synced_read(2).sees(2, 1, "a");
        assert_eq!(script.result(), Ok(Searched { znodes: 1, operations: 3, undecided: 0 }));
        script.synced_read(3).sees(3, 0, "new");
        assert!(script.result().is_err(), "an old value was read after a newer one");
    }

    #[test]
    fn what_overlaps_may_come_in_either_order() {
        for (first, second) in [("a", "b"), ("b", "a")] {
            let mut script = Script::new();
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
    fn who_was_not_answered_may_have_been_heard_or_not() {
        for (version, data) in [(0, "new"), (1, "lost")] {
            let mut script = Script::new();
            script.create(1, 0).set(2, "lost").synced_read(3).sees(3, version, data);
            assert!(script.result().is_ok(), "{data}");
        }
        let mut script = Script::new();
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
    fn ephemerals_go_by_themselves_and_others_do_not() {
        for (flags, may_disappear) in [(0, false), (1, true), (4, true)] {
            let mut script = Script::new();
            script.create(1, flags).synced_read(2).sees_nothing(2);
            assert_eq!(script.result().is_ok(), may_disappear, "{flags}");
            script.synced_read(2).sees(2, 0, "new");
            assert!(script.result().is_err(), "{flags}: a deleted znode reappeared");
        }
    }

    #[test]
    fn it_gives_up_in_time() {
        let mut script = Script::new();
        script.create(1, 0);
        for session in 2..40 {
            script.set(session, &format!("{session}"));
        }
        script.synced_read(1).sees(1, 38, "nobody wrote this");
        let result = script.result();
        assert_eq!(result, Ok(Searched { znodes: 0, operations: 0, undecided: 1 }));
    }
}
