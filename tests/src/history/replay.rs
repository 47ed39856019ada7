//! Replays the committed transactions in zxid order and compares every reply with a model tree.

use std::collections::{BTreeMap, BTreeSet};

use zk_wire::{Code, Stat};

use super::record::{Call, Calls, Committed, Found, History, Kind, Reply, Request, Rule, Touch};
use crate::drive::model::{Answer, Change, Model};

/// The error codes that depend only on the tree. The model cannot predict other errors, such as an
/// expired session or a full disk.
const TREE_ERRORS: [Code; 5] = [
    Code::NO_NODE,
    Code::NODE_EXISTS,
    Code::BAD_VERSION,
    Code::NOT_EMPTY,
    Code::NO_CHILDREN_FOR_EPHEMERALS,
];

/// The znode that contains the ensemble's membership.
const CONFIG: &str = "/zookeeper/config";

/// The facts that a replay collects for the session checks.
#[derive(Debug, Default)]
pub struct Replayed {
    /// The changes to each path, in zxid order.
    pub touches: BTreeMap<String, Vec<(i64, Touch)>>,
    /// The zxid and the leader's time in milliseconds at which each session ended.
    pub ends: BTreeMap<i64, (i64, i64)>,
    /// The zxid and time at which each session stopped being served. If closing a session takes
    /// several transactions, this is the first of them.
    pub stops: BTreeMap<i64, (i64, i64)>,
    /// The zxid of each write that is in the log, by session and xid.
    pub zxids: BTreeMap<(i64, i32), i64>,
    /// The zxids of the successful writes.
    pub done: BTreeSet<i64>,
    /// The number of reads that were compared with the tree.
    pub reads: usize,
}

/// The timestamp of each zxid, as learned from the stats in replies.
#[derive(Debug, Default)]
struct Times(BTreeMap<i64, i64>);

impl Times {
    /// Clears the timestamps of a stat. Returns false if one of them contradicts an earlier stat.
    fn strip(&mut self, stat: &mut Stat) -> bool {
        let mut is_consistent = true;
        for (zxid, time_ms) in [(stat.czxid, stat.ctime_ms), (stat.mzxid, stat.mtime_ms)] {
            is_consistent &= *self.0.entry(zxid).or_insert(time_ms) == time_ms;
        }
        stat.ctime_ms = 0;
        stat.mtime_ms = 0;
        is_consistent
    }

    fn strip_answer(&mut self, answer: &mut Answer) -> bool {
        match answer {
            Answer::Created(_, Some(stat)) | Answer::Changed(stat) => self.strip(stat),
            Answer::Created(_, None) | Answer::Done => true,
        }
    }

    fn strip_reply(&mut self, reply: &mut Reply) -> bool {
        match reply {
            Reply::Data(_, stat) | Reply::Stat(stat) | Reply::Children(_, stat) => self.strip(stat),
            Reply::Changed(answer) => self.strip_answer(answer),
            // Do not stop at a mismatch, because every stat must have its timestamps cleared.
            Reply::Multi(answers) => {
                let mut is_consistent = true;
                for answer in answers {
                    is_consistent &= self.strip_answer(answer);
                }
                is_consistent
            }
            Reply::MultiFailed(..) | Reply::Done | Reply::Failed(_) => true,
        }
    }
}

struct Replay<'h, 'f> {
    model: Model,
    times: Times,
    calls: &'h Calls<'h>,
    replayed: Replayed,
    anomalies: &'f mut Found,
}

/// Replays a history and adds any violations to `anomalies`.
pub fn replay(history: &History, calls: &Calls<'_>, anomalies: &mut Found) -> Replayed {
    let model = Model::fresh();
    let times = Times::default();
    let replayed = Replayed::default();
    let mut replay = Replay { model, times, calls, replayed, anomalies };

    let mut reads: Vec<(i64, usize)> = Vec::new();
    for (index, call) in calls.list.iter().enumerate() {
        if let (Some(_), Some((zxid, _))) = (call.request.read_path(), call.returned) {
            reads.push((zxid, index));
        }
    }
    reads.sort_unstable();
    let mut reads = reads.into_iter().peekable();

    let mut last = i64::MIN;
    for txn in &history.txns {
        if txn.zxid <= last {
            let text = format!("{:#x} is logged after {last:#x}", txn.zxid);
            replay.anomalies.add(Rule::TxnOrder, text);
            continue;
        }
        while let Some((_, index)) = reads.next_if(|(zxid, _)| *zxid < txn.zxid) {
            replay.check_read(&calls.list[index]);
        }
        replay.txn(txn);
        last = txn.zxid;
    }
    for (_, index) in reads {
        replay.check_read(&calls.list[index]);
    }
    replay.check_acknowledged_writes();
    replay.replayed
}

/// Converts the outcome of a multi or a single change into the expected reply.
fn expected_reply(outcome: Result<Vec<Answer>, (usize, Code)>, request: &Request) -> Reply {
    match (outcome, request) {
        (Ok(list), Request::Multi(_)) => Reply::Multi(list),
        (Ok(mut list), _) => Reply::Changed(list.remove(0)),
        (Err((index, code)), Request::Multi(_)) => Reply::MultiFailed(index, code),
        (Err((_, code)), _) => Reply::Failed(code),
    }
}

impl Replay<'_, '_> {
    fn touch(&mut self, path: &str, zxid: i64, touch: Touch) {
        self.replayed.touches.entry(path.to_owned()).or_default().push((zxid, touch));
        if matches!(touch, Touch::Created | Touch::Deleted) {
            let parent = &path[..path.rfind('/').unwrap_or(0)];
            // The root is "/" for clients, but "" in the model tree.
            let parent = if parent.is_empty() { "/" } else { parent };
            let list = self.replayed.touches.entry(parent.to_owned()).or_default();
            list.push((zxid, Touch::Children));
        }
    }

    fn txn(&mut self, txn: &Committed) {
        match &txn.kind {
            Kind::Begin | Kind::Resume => {}
            Kind::Members => self.touch(CONFIG, txn.zxid, Touch::Data),
            Kind::Ending => {
                self.replayed.stops.entry(txn.session).or_insert((txn.zxid, txn.time_ms));
            }
            Kind::Swept(paths) => {
                for path in paths {
                    let owner = self.model.stat(path).map(|stat| stat.ephemeral_owner);
                    if owner != Some(txn.session) || !self.replayed.stops.contains_key(&txn.session)
                    {
                        let text = format!(
                            "{path} (owner {owner:x?}) is wrongly deleted at {:#x}",
                            txn.zxid
                        );
                        self.anomalies.add(Rule::SessionEnd, text);
                    }
                    self.delete(path, txn.zxid);
                }
            }
            Kind::End => {
                self.replayed.stops.entry(txn.session).or_insert((txn.zxid, txn.time_ms));
                // A session may be closed and expire at the same time. Only the first end counts.
                self.replayed.ends.entry(txn.session).or_insert((txn.zxid, txn.time_ms));
                let owned = self.model.nodes.iter();
                let owned = owned.filter(|(_, node)| node.stat.ephemeral_owner == txn.session);
                let owned: Vec<String> = owned.map(|(path, _)| path.clone()).collect();
                self.model.close_session(txn.session, txn.zxid);
                for path in &owned {
                    self.touch(path, txn.zxid, Touch::Deleted);
                }
            }
            Kind::Reaped(path) => self.delete(path, txn.zxid),
            Kind::Write | Kind::Refused(_) => self.replay_write(txn),
        }
    }

    /// Replays a deletion that the server initiated.
    fn delete(&mut self, path: &str, zxid: i64) {
        match self.model.change(&Change::Delete(path.to_owned(), -1), 0, zxid, 0) {
            Ok(_) => self.touch(path, zxid, Touch::Deleted),
            Err(code) => self
                .anomalies
                .add(Rule::Result, format!("{path} cannot be reaped at {zxid:#x}: {code:?}")),
        }
    }

    fn replay_write(&mut self, txn: &Committed) {
        let key = (txn.session, txn.cxid);
        let name = format!("{:#x} of session {:#x}, xid {}", txn.zxid, key.0, key.1);
        let Some(&index) = self.calls.by_cxid.get(&key) else {
            self.anomalies.add(Rule::Invented, format!("no client requested {name}"));
            return;
        };
        if let Some(before) = self.replayed.zxids.insert(key, txn.zxid) {
            self.anomalies.add(Rule::Once, format!("{name} was already applied at {before:#x}"));
            return;
        }
        if txn.kind == Kind::Write {
            self.replayed.done.insert(txn.zxid);
        }
        let call = &self.calls.list[index];
        if self.replayed.stops.contains_key(&txn.session) && txn.kind == Kind::Write {
            self.anomalies.add(Rule::SessionEnd, format!("{name} comes after the session's end"));
        }

        let changes = match call.request {
            Request::Change(change) => std::slice::from_ref(change),
            Request::Multi(changes) => changes,
            Request::Reconfig(..) => {
                self.reconfig(txn, &name, call);
                return;
            }
            // The close arrived too late, or through a server that does not own the session.
            Request::Close if matches!(txn.kind, Kind::Refused(_)) => return,
            other => {
                self.anomalies.add(Rule::Invented, format!("{name} was requested as {other:?}"));
                return;
            }
        };

        let expected = match txn.kind {
            Kind::Refused(code) if !TREE_ERRORS.contains(&code) => Reply::Failed(code),
            _ => self.change(txn, changes, call.request),
        };
        let should_succeed = !matches!(expected, Reply::Failed(_) | Reply::MultiFailed(..));
        if should_succeed != (txn.kind == Kind::Write) {
            let text = format!("{name} is logged as {:?}, but should be {expected:?}", txn.kind);
            self.anomalies.add(Rule::Result, text);
        }

        let Some((zxid, reply)) = call.returned else { return };
        if zxid != txn.zxid {
            self.anomalies.add(Rule::Durable, format!("{name} was acknowledged as {zxid:#x}"));
        }
        self.compare(Rule::Result, &name, reply, &expected);
    }

    /// Checks that the reply to a reconfig matches its log entry. The model does not track the
    /// membership itself.
    fn reconfig(&mut self, txn: &Committed, name: &str, call: &Call<'_>) {
        if txn.kind == Kind::Write {
            self.touch(CONFIG, txn.zxid, Touch::Data);
        }
        let Some((zxid, reply)) = call.returned else { return };
        if zxid != txn.zxid {
            self.anomalies.add(Rule::Durable, format!("{name} was acknowledged as {zxid:#x}"));
        }
        let is_consistent = match (&txn.kind, reply) {
            (Kind::Refused(code), Reply::Failed(reply_code)) => code == reply_code,
            (Kind::Write, Reply::Data(Some(_), stat)) => stat.mzxid == zxid,
            _ => false,
        };
        if !is_consistent {
            let text = format!("{name} is logged as {:?}, but returned {reply:?}", txn.kind);
            self.anomalies.add(Rule::Result, text);
        }
    }

    /// Applies the changes and returns the expected reply.
    fn change(&mut self, txn: &Committed, changes: &[Change], request: &Request) -> Reply {
        let outcome = match changes {
            [change] if matches!(request, Request::Change(_)) => {
                let result = self.model.change(change, txn.session, txn.zxid, 0);
                result.map(|answer| vec![answer]).map_err(|code| (0, code))
            }
            _ => self.model.multi(changes, txn.session, txn.zxid, 0),
        };
        if let Ok(answers) = &outcome {
            for (change, answer) in changes.iter().zip(answers) {
                match (change, answer) {
                    (Change::Create(..), Answer::Created(path, _)) => {
                        self.touch(path, txn.zxid, Touch::Created)
                    }
                    (Change::Delete(path, _), _) => self.touch(path, txn.zxid, Touch::Deleted),
                    (Change::SetData(path, ..), _) => self.touch(path, txn.zxid, Touch::Data),
                    _ => {}
                }
            }
        }
        expected_reply(outcome, request)
    }

    fn compare(&mut self, rule: Rule, name: &str, reply: &Reply, expected: &Reply) {
        let mut reply = reply.clone();
        if !self.times.strip_reply(&mut reply) {
            self.anomalies
                .add(Rule::Time, format!("{name} contradicts an earlier timestamp: {reply:?}"));
        }
        if reply != *expected {
            self.anomalies.add(rule, format!("{name} returned {reply:?}, expected {expected:?}"));
        }
    }

    fn check_read(&mut self, call: &Call<'_>) {
        let (Some((path, _)), Some((zxid, reply))) = (call.request.read_path(), call.returned)
        else {
            return;
        };
        if matches!(reply, Reply::Failed(code) if *code != Code::NO_NODE) {
            return;
        }

        self.replayed.reads += 1;
        let key = if path == "/" { "" } else { path };
        let expected = match (self.model.stat(key), call.request) {
            (None, _) => Reply::Failed(Code::NO_NODE),
            (Some(stat), Request::GetData(..)) => {
                Reply::Data(self.model.nodes[key].data.clone(), stat)
            }
            (Some(stat), Request::Children(..)) => Reply::Children(self.model.children(key), stat),
            (Some(stat), _) => Reply::Stat(stat),
        };
        // All timestamps in the model are 0, so `compare` checks the reply's separately.
        let name = format!("{:?} at {zxid:#x}", call.request);
        self.compare(Rule::Read, &name, reply, &expected);
    }

    /// Checks that every acknowledged write is in the log.
    fn check_acknowledged_writes(&mut self) {
        for call in &self.calls.list {
            if !call.request.is_write() {
                continue;
            }
            let Some((zxid, reply)) = call.returned else { continue };
            let must_be_logged = match reply {
                Reply::Failed(code) => TREE_ERRORS.contains(code),
                _ => true,
            };
            let logged = match call.request {
                Request::Close => self.replayed.ends.get(&call.session).map(|(zxid, _)| *zxid),
                _ => self.replayed.zxids.get(&(call.session, call.cxid)).copied(),
            };
            if must_be_logged && logged != Some(zxid) {
                let name = format!("{:?} of session {:#x}", call.request, call.session);
                let text =
                    format!("{name} was acknowledged as {zxid:#x} but logged at {logged:x?}");
                self.anomalies.add(Rule::Durable, text);
            }
        }
    }
}
