//! Replays the committed transactions in zxid order and compares every reply with a model tree.

use std::collections::{BTreeMap, BTreeSet};

use zk_wire::{Code, Stat};

use super::record::{
    AnomalyList, CallIndex, ClientHistory, CommittedKind, CommittedTxn, ConsistencyRule,
    KeeperList, RecordedCall, RecordedReply, RecordedRequest, ZnodeChange,
};
use crate::drive::model::{ChangeResult, TreeChange, TreeModel};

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
pub struct ReplayResult {
    /// The changes to each path, in zxid order.
    pub changes: BTreeMap<String, Vec<(i64, ZnodeChange)>>,
    /// The zxid and the leader's time in milliseconds at which each session ended.
    pub session_ends: BTreeMap<i64, (i64, i64)>,
    /// The zxid and time at which each session stopped being served. If closing a session takes
    /// several transactions, this is the first of them.
    pub session_stops: BTreeMap<i64, (i64, i64)>,
    /// The zxid of each write that is in the log, by session and xid.
    pub zxids: BTreeMap<(i64, i32), i64>,
    /// The zxids of the successful writes.
    pub succeeded: BTreeSet<i64>,
    /// The indexes of the calls that failed with `NODEEXISTS` without a transaction. They are
    /// checked as linearizable reads.
    pub unlogged_creates: BTreeSet<usize>,
    /// The number of reads that were compared with the tree.
    pub reads: usize,
}

/// The timestamp of each zxid, as learned from the stats in replies.
#[derive(Debug, Default)]
struct ZxidTimestamps(BTreeMap<i64, i64>);

impl ZxidTimestamps {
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

    fn strip_answer(&mut self, answer: &mut ChangeResult) -> bool {
        match answer {
            ChangeResult::Created(_, Some(stat)) | ChangeResult::Changed(stat) => self.strip(stat),
            ChangeResult::Created(_, None) | ChangeResult::Done => true,
        }
    }

    fn strip_reply(&mut self, reply: &mut RecordedReply) -> bool {
        match reply {
            RecordedReply::Data(_, stat)
            | RecordedReply::Stat(stat)
            | RecordedReply::Children(_, stat) => self.strip(stat),
            RecordedReply::Changed(answer) => self.strip_answer(answer),
            // Do not stop at a mismatch, because every stat must have its timestamps cleared.
            RecordedReply::Multi(answers) => {
                let mut is_consistent = true;
                for answer in answers {
                    is_consistent &= self.strip_answer(answer);
                }
                is_consistent
            }
            RecordedReply::Parts(parts) => parts
                .iter_mut()
                .fold(true, |is_consistent, part| is_consistent & self.strip_reply(part)),
            RecordedReply::MultiFailed(..) | RecordedReply::Done | RecordedReply::Failed(_) => true,
        }
    }
}

struct HistoryReplayer<'h, 'f> {
    model: TreeModel,
    times: ZxidTimestamps,
    calls: &'h CallIndex<'h>,
    replayed: ReplayResult,
    anomalies: &'f mut AnomalyList,
}

/// Replays a history and adds any violations to `anomalies`.
pub fn replay(
    history: &ClientHistory,
    calls: &CallIndex<'_>,
    anomalies: &mut AnomalyList,
) -> ReplayResult {
    let model = TreeModel::fresh();
    let times = ZxidTimestamps::default();
    let replayed = ReplayResult::default();
    let mut replay = HistoryReplayer { model, times, calls, replayed, anomalies };

    let writes = history
        .txns
        .iter()
        .filter(|txn| matches!(txn.kind, CommittedKind::Write | CommittedKind::Refused(_)));
    let logged: BTreeSet<(i64, i32)> = writes.map(|txn| (txn.session, txn.cxid)).collect();
    let mut reads: Vec<(i64, usize)> = Vec::new();
    for (index, call) in calls.list.iter().enumerate() {
        let Some((zxid, _)) = call.returned else { continue };
        if call.existing_path().is_some() && !logged.contains(&(call.session, call.cxid)) {
            replay.replayed.unlogged_creates.insert(index);
            reads.push((zxid, index));
        } else if call.request.read_path().is_some() {
            reads.push((zxid, index));
        }
    }
    reads.sort_unstable();
    let mut reads = reads.into_iter().peekable();

    let mut last = i64::MIN;
    for txn in &history.txns {
        if txn.zxid <= last {
            let text = format!("{:#x} is logged after {last:#x}", txn.zxid);
            replay.anomalies.add(ConsistencyRule::TxnOrder, text);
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
fn expected_reply(
    outcome: Result<Vec<ChangeResult>, (usize, Code)>,
    request: &RecordedRequest,
) -> RecordedReply {
    match (outcome, request) {
        (Ok(list), RecordedRequest::Multi(_)) => RecordedReply::Multi(list),
        (Ok(mut list), _) => RecordedReply::Changed(list.remove(0)),
        (Err((index, code)), RecordedRequest::Multi(_)) => RecordedReply::MultiFailed(index, code),
        (Err((_, code)), _) => RecordedReply::Failed(code),
    }
}

impl HistoryReplayer<'_, '_> {
    fn touch(&mut self, path: &str, zxid: i64, touch: ZnodeChange) {
        self.replayed.changes.entry(path.to_owned()).or_default().push((zxid, touch));
        if matches!(touch, ZnodeChange::Created | ZnodeChange::Deleted) {
            let parent = &path[..path.rfind('/').unwrap_or(0)];
            // The root is "/" for clients, but "" in the model tree.
            let parent = if parent.is_empty() { "/" } else { parent };
            let list = self.replayed.changes.entry(parent.to_owned()).or_default();
            list.push((zxid, ZnodeChange::Children));
        }
    }

    fn txn(&mut self, txn: &CommittedTxn) {
        match &txn.kind {
            CommittedKind::Begin | CommittedKind::Resume => {}
            CommittedKind::Members => self.touch(CONFIG, txn.zxid, ZnodeChange::Data),
            CommittedKind::Ending => {
                self.replayed.session_stops.entry(txn.session).or_insert((txn.zxid, txn.time_ms));
            }
            CommittedKind::Swept(paths) => {
                for path in paths {
                    let owner = self.model.stat(path).map(|stat| stat.ephemeral_owner);
                    if owner != Some(txn.session)
                        || !self.replayed.session_stops.contains_key(&txn.session)
                    {
                        let text = format!(
                            "{path} (owner {owner:x?}) is wrongly deleted at {:#x}",
                            txn.zxid
                        );
                        self.anomalies.add(ConsistencyRule::SessionEnd, text);
                    }
                    self.delete(path, txn.zxid);
                }
            }
            CommittedKind::End => {
                self.replayed.session_stops.entry(txn.session).or_insert((txn.zxid, txn.time_ms));
                // A session may be closed and expire at the same time. Only the first end counts.
                self.replayed.session_ends.entry(txn.session).or_insert((txn.zxid, txn.time_ms));
                let owned = self.model.nodes.iter();
                let owned = owned.filter(|(_, node)| node.stat.ephemeral_owner == txn.session);
                let owned: Vec<String> = owned.map(|(path, _)| path.clone()).collect();
                self.model.close_session(txn.session, txn.zxid);
                for path in &owned {
                    self.touch(path, txn.zxid, ZnodeChange::Deleted);
                }
            }
            CommittedKind::Reaped(path) => self.delete(path, txn.zxid),
            CommittedKind::Write | CommittedKind::Refused(_) => self.replay_write(txn),
        }
    }

    /// Replays a deletion that the server initiated.
    fn delete(&mut self, path: &str, zxid: i64) {
        match self.model.change(&TreeChange::Delete(path.to_owned(), -1), 0, zxid, 0) {
            Ok(_) => self.touch(path, zxid, ZnodeChange::Deleted),
            Err(code) => self.anomalies.add(
                ConsistencyRule::Result,
                format!("{path} cannot be reaped at {zxid:#x}: {code:?}"),
            ),
        }
    }

    fn replay_write(&mut self, txn: &CommittedTxn) {
        let key = (txn.session, txn.cxid);
        let name = format!("{:#x} of session {:#x}, xid {}", txn.zxid, key.0, key.1);
        let Some(&index) = self.calls.by_cxid.get(&key) else {
            self.anomalies.add(ConsistencyRule::Invented, format!("no client requested {name}"));
            return;
        };
        if let Some(before) = self.replayed.zxids.insert(key, txn.zxid) {
            self.anomalies
                .add(ConsistencyRule::Once, format!("{name} was already applied at {before:#x}"));
            return;
        }
        if txn.kind == CommittedKind::Write {
            self.replayed.succeeded.insert(txn.zxid);
        }
        let call = &self.calls.list[index];
        if self.replayed.session_stops.contains_key(&txn.session)
            && txn.kind == CommittedKind::Write
        {
            self.anomalies
                .add(ConsistencyRule::SessionEnd, format!("{name} comes after the session's end"));
        }

        let changes = match call.request {
            RecordedRequest::Change(change) => std::slice::from_ref(change),
            RecordedRequest::Multi(changes) => changes,
            RecordedRequest::Reconfig(..) => {
                self.reconfig(txn, &name, call);
                return;
            }
            // The close arrived too late, or through a server that does not own the session.
            RecordedRequest::Close if matches!(txn.kind, CommittedKind::Refused(_)) => return,
            other => {
                self.anomalies
                    .add(ConsistencyRule::Invented, format!("{name} was requested as {other:?}"));
                return;
            }
        };

        let expected = match txn.kind {
            CommittedKind::Refused(code) if !TREE_ERRORS.contains(&code) => {
                RecordedReply::Failed(code)
            }
            _ => self.change(txn, changes, call.request),
        };
        let should_succeed =
            !matches!(expected, RecordedReply::Failed(_) | RecordedReply::MultiFailed(..));
        if should_succeed != (txn.kind == CommittedKind::Write) {
            let text = format!("{name} is logged as {:?}, but should be {expected:?}", txn.kind);
            self.anomalies.add(ConsistencyRule::Result, text);
        }

        let Some((zxid, reply)) = call.returned else { return };
        if zxid != txn.zxid {
            self.anomalies
                .add(ConsistencyRule::Durable, format!("{name} was acknowledged as {zxid:#x}"));
        }
        self.compare(ConsistencyRule::Result, &name, reply, &expected);
    }

    /// Checks that the reply to a reconfig matches its log entry. The model does not track the
    /// membership itself.
    fn reconfig(&mut self, txn: &CommittedTxn, name: &str, call: &RecordedCall<'_>) {
        if txn.kind == CommittedKind::Write {
            self.touch(CONFIG, txn.zxid, ZnodeChange::Data);
        }
        let Some((zxid, reply)) = call.returned else { return };
        if zxid != txn.zxid {
            self.anomalies
                .add(ConsistencyRule::Durable, format!("{name} was acknowledged as {zxid:#x}"));
        }
        let is_consistent = match (&txn.kind, reply) {
            (CommittedKind::Refused(code), RecordedReply::Failed(reply_code)) => code == reply_code,
            (CommittedKind::Write, RecordedReply::Data(Some(_), stat)) => stat.mzxid == zxid,
            _ => false,
        };
        if !is_consistent {
            let text = format!("{name} is logged as {:?}, but returned {reply:?}", txn.kind);
            self.anomalies.add(ConsistencyRule::Result, text);
        }
    }

    /// Applies the changes and returns the expected reply.
    fn change(
        &mut self,
        txn: &CommittedTxn,
        changes: &[TreeChange],
        request: &RecordedRequest,
    ) -> RecordedReply {
        // The result of a conditional create does not show whether it has created its znode.
        let mut existing = BTreeSet::new();
        for change in changes {
            if let TreeChange::CreateIfNotExists(path, ..) = change
                && self.model.nodes.contains_key(path)
            {
                existing.insert(path);
            }
        }
        let outcome = match changes {
            [change] if matches!(request, RecordedRequest::Change(_)) => {
                let result = self.model.change(change, txn.session, txn.zxid, 0);
                result.map(|answer| vec![answer]).map_err(|code| (0, code))
            }
            _ => self.model.multi(changes, txn.session, txn.zxid, 0),
        };
        if let Ok(answers) = &outcome {
            for (change, answer) in changes.iter().zip(answers) {
                match (change, answer) {
                    (_, ChangeResult::Created(path, _)) if existing.insert(path) => {
                        self.touch(path, txn.zxid, ZnodeChange::Created)
                    }
                    (TreeChange::Delete(path, _), _) => {
                        existing.remove(path);
                        self.touch(path, txn.zxid, ZnodeChange::Deleted)
                    }
                    (TreeChange::SetData(path, ..), _) => {
                        self.touch(path, txn.zxid, ZnodeChange::Data)
                    }
                    _ => {}
                }
            }
        }
        expected_reply(outcome, request)
    }

    fn compare(
        &mut self,
        rule: ConsistencyRule,
        name: &str,
        reply: &RecordedReply,
        expected: &RecordedReply,
    ) {
        let mut reply = reply.clone();
        if !self.times.strip_reply(&mut reply) {
            self.anomalies.add(
                ConsistencyRule::Time,
                format!("{name} contradicts an earlier timestamp: {reply:?}"),
            );
        }
        if reply != *expected {
            self.anomalies.add(rule, format!("{name} returned {reply:?}, expected {expected:?}"));
        }
    }

    fn check_read(&mut self, call: &RecordedCall<'_>) {
        let Some((zxid, reply)) = call.returned else { return };
        if let Some(path) = call.existing_path()
            && path != "/"
            && !self.model.nodes.contains_key(path)
        {
            let text = format!("a create found {path}, which does not exist at {zxid:#x}");
            self.anomalies.add(ConsistencyRule::Result, text);
        }
        if call.request.read_path().is_none()
            || matches!(reply, RecordedReply::Failed(code) if *code != Code::NO_NODE)
        {
            return;
        }

        self.replayed.reads += 1;
        let expected = self.expected_read(call.request);
        // All timestamps in the model are 0, so `compare` checks the reply's separately.
        let name = format!("{:?} at {zxid:#x}", call.request);
        self.compare(ConsistencyRule::Read, &name, reply, &expected);
    }

    fn expected_read(&self, request: &RecordedRequest) -> RecordedReply {
        let (path, _) = request.read_path().expect("the request is a read");
        let key = if path == "/" { "" } else { path };
        match (self.model.stat(key), request) {
            (_, RecordedRequest::MultiRead(reads)) => {
                RecordedReply::Parts(reads.iter().map(|read| self.expected_read(read)).collect())
            }
            (None, _) => RecordedReply::Failed(Code::NO_NODE),
            (Some(stat), RecordedRequest::GetData(..)) => {
                RecordedReply::Data(self.model.nodes[key].data.clone(), stat)
            }
            (Some(stat), RecordedRequest::Children(..)) => {
                RecordedReply::Children(self.model.children(key), stat)
            }
            (Some(stat), RecordedRequest::KeeperList(list)) => self.expected_list(list, key, stat),
            (Some(stat), _) => RecordedReply::Stat(stat),
        }
    }

    fn expected_list(&self, list: &KeeperList, parent: &str, stat: Stat) -> RecordedReply {
        let [with_stat, with_data] = list.details.unwrap_or_default();
        let mut names = BTreeSet::new();
        let mut stats = Vec::new();
        let mut values = Vec::new();
        for name in self.model.children(parent) {
            let path = format!("{parent}/{name}");
            let child = self.model.stat(&path).expect("a child exists");
            let matching_filter = if child.ephemeral_owner == 0 { 1 } else { 2 };
            if [0, matching_filter].contains(&list.filter) {
                let data = self.model.nodes[&path].data.clone();
                names.insert(name);
                stats.extend(with_stat.then_some(RecordedReply::Stat(child)));
                values.extend(with_data.then_some(RecordedReply::Data(data, Stat::default())));
            }
        }
        RecordedReply::Parts([vec![RecordedReply::Children(names, stat)], stats, values].concat())
    }

    /// Checks that every acknowledged write is in the log.
    fn check_acknowledged_writes(&mut self) {
        for (index, call) in self.calls.list.iter().enumerate() {
            if !call.request.is_write() || self.replayed.unlogged_creates.contains(&index) {
                continue;
            }
            let Some((zxid, reply)) = call.returned else { continue };
            let must_be_logged = match reply {
                RecordedReply::Failed(code) => TREE_ERRORS.contains(code),
                _ => true,
            };
            let logged = match call.request {
                RecordedRequest::Close => {
                    self.replayed.session_ends.get(&call.session).map(|(zxid, _)| *zxid)
                }
                _ => self.replayed.zxids.get(&(call.session, call.cxid)).copied(),
            };
            if must_be_logged && logged != Some(zxid) {
                let name = format!("{:?} of session {:#x}", call.request, call.session);
                let text =
                    format!("{name} was acknowledged as {zxid:#x} but logged at {logged:x?}");
                self.anomalies.add(ConsistencyRule::Durable, text);
            }
        }
    }
}
