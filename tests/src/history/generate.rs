//! Generates correct histories from a small in-memory model of an ensemble.
//!
//! The model has a single log that commits immediately. Each server applies the log with some delay
//! to its own tree and watch tables, and sessions move between servers. No fault can make the
//! history incorrect.
//!
//! The generator shares only the tree model with the checker. It fires watches when a server
//! applies a transaction, whereas the checker looks up which watches should have fired.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use zk_wire::{Code, Op, Stat};

use super::record::{
    ClientHistory, CommittedKind, CommittedTxn, HistoryEntry, RecordedEvent, RecordedReply,
    RecordedRequest, ZnodeChange,
};
use super::watch_rules::{ModelWatchKind, WatchKey, touch_of, triggered_kinds, watch_of};
use crate::drive::model::{TreeChange, TreeModel};
use crate::rng::Rng;

const TIMEOUT_MS: i64 = 4_000;
const PATHS: [&str; 7] = ["/a", "/b", "/a/x", "/a/y", "/b/x", "/a/x/z", "/c"];

/// The size of a generated history.
#[derive(Clone, Copy, Debug)]
pub struct HistorySize {
    pub servers: usize,
    /// The number of concurrent clients.
    pub clients: usize,
    /// The number of random steps to simulate.
    pub steps: usize,
}

struct ModelTxn {
    committed: CommittedTxn,
    changes: Vec<TreeChange>,
    reply: RecordedReply,
    /// The changed paths, in order. A parent's change takes effect after its child's.
    touches: Vec<(String, ZnodeChange)>,
}

struct ModelServer {
    model: TreeModel,
    /// The number of log entries that this server has applied.
    applied: usize,
    /// The sessions that have each watch.
    watches: BTreeMap<WatchKey, BTreeSet<i64>>,
}

struct QueuedCall {
    call: u64,
    request: RecordedRequest,
    cxid: i32,
    /// The log index of a write, or the number of log entries that a sync waits for.
    txn: Option<usize>,
}

struct ModelClient {
    session: i64,
    server: Option<usize>,
    cxid: i32,
    queue: VecDeque<QueuedCall>,
    /// The replies and watch events that are in flight to the client.
    inbox: VecDeque<(RecordedEvent, Option<RecordedRequest>)>,
    /// The highest zxid that the client has received in a reply.
    last_zxid: i64,
    /// The watches that the client considers active.
    watches: BTreeSet<WatchKey>,
    /// The unanswered calls, oldest first.
    unanswered: VecDeque<(u64, RecordedRequest)>,
    last_active_ms: i64,
}

/// The modeled ensemble and its clients.
pub struct HistoryGenerator {
    rng: Rng,
    history: ClientHistory,
    now_ms: i64,
    zxid: i64,
    leader: TreeModel,
    log: Vec<ModelTxn>,
    servers: Vec<ModelServer>,
    clients: Vec<ModelClient>,
    sessions: i64,
    calls: u64,
}

/// Generates a correct history. The same seed always produces the same history.
pub fn generate(seed: u64, size: HistorySize) -> ClientHistory {
    let server = || ModelServer { model: TreeModel::fresh(), applied: 0, watches: BTreeMap::new() };
    let mut world = HistoryGenerator {
        rng: Rng::new(seed),
        history: ClientHistory::default(),
        now_ms: 1_000_000,
        zxid: 1 << 32,
        leader: TreeModel::fresh(),
        log: Vec::new(),
        servers: (0..size.servers).map(|_| server()).collect(),
        clients: Vec::new(),
        sessions: 0,
        calls: 0,
    };

    for _ in 0..size.clients {
        let client = world.new_session();
        world.clients.push(client);
    }
    for _ in 0..size.steps {
        world.step();
    }
    world.history.txns = world.log.into_iter().map(|txn| txn.committed).collect();
    world.history
}

fn parent_of(path: &str) -> &str {
    match path.rfind('/') {
        Some(0) | None => "/",
        Some(slash) => &path[..slash],
    }
}

impl HistoryGenerator {
    fn record(&mut self, event: RecordedEvent) {
        self.history.entries.push(HistoryEntry { at_ms: self.now_ms, event });
    }

    fn step(&mut self) {
        self.now_ms += self.rng.below(20) as i64;
        let client_index = self.rng.below(self.clients.len());
        match self.rng.below(20) {
            0..=5 if self.clients[client_index].server.is_some() => self.invoke(client_index),
            0..=5 => self.attach(client_index),
            6..=9 => self.serve(client_index),
            10..=13 => {
                let server = self.rng.below(self.servers.len());
                self.apply(server);
            }
            14..=18 => self.deliver(client_index),
            _ if self.rng.one_in(10) => self.detach(client_index),
            _ if self.rng.one_in(12) && self.clients[client_index].server.is_none() => {
                self.expire(client_index)
            }
            _ if self.rng.one_in(20) => {
                // Simulate a new leader, which increments the epoch and resets the counter.
                self.zxid = ((self.zxid >> 32) + 1) << 32;
            }
            _ => self.now_ms += 100,
        }
    }

    /// Commits a transaction and returns its log index.
    fn commit(&mut self, session: i64, cxid: i32, request: &RecordedRequest) -> usize {
        self.zxid += 1;
        let zxid = self.zxid;
        let time_ms = self.now_ms;
        let alive = session == 0 || !self.has_ended(session);
        let (changes, multi): (Vec<TreeChange>, bool) = match request {
            RecordedRequest::Change(change) => (vec![change.clone()], false),
            RecordedRequest::Multi(changes) => (changes.clone(), true),
            _ => (Vec::new(), false),
        };
        let closes = matches!(request, RecordedRequest::Close);

        let mut touches = Vec::new();
        let (kind, reply) = if !alive {
            let code = Code::SESSION_EXPIRED;
            (CommittedKind::Refused(code), RecordedReply::Failed(code))
        } else if closes {
            for (path, node) in &self.leader.nodes {
                if node.stat.ephemeral_owner == session {
                    touches.push((path.clone(), ZnodeChange::Deleted));
                }
            }
            self.leader.close_session(session, zxid);
            (CommittedKind::End, RecordedReply::Done)
        } else {
            match self.leader.multi(&changes, session, zxid, time_ms) {
                Ok(answers) => {
                    for (change, answer) in changes.iter().zip(&answers) {
                        touches.extend(touch_of(change, answer));
                    }
                    let reply = if multi {
                        RecordedReply::Multi(answers)
                    } else {
                        RecordedReply::Changed(answers[0].clone())
                    };
                    (CommittedKind::Write, reply)
                }
                Err((index, code)) => {
                    let failed = RecordedReply::MultiFailed(index, code);
                    (
                        CommittedKind::Refused(code),
                        if multi { failed } else { RecordedReply::Failed(code) },
                    )
                }
            }
        };

        let succeeded = kind == CommittedKind::Write;
        let cxid = if closes { 0 } else { cxid };
        let committed = CommittedTxn { zxid, session, cxid, time_ms, kind };
        let changes = if succeeded { changes } else { Vec::new() };
        self.log.push(ModelTxn { committed, changes, reply, touches });
        self.log.len() - 1
    }

    fn has_ended(&self, session: i64) -> bool {
        let ends = |txn: &ModelTxn| {
            txn.committed.session == session && txn.committed.kind == CommittedKind::End
        };
        self.log.iter().rev().any(ends)
    }

    fn new_session(&mut self) -> ModelClient {
        self.sessions += 1;
        self.zxid += 1;
        let session = (1 << 56) + self.sessions;
        let zxid = self.zxid;
        let kind = CommittedKind::Begin;
        let committed = CommittedTxn { zxid, session, cxid: 0, time_ms: self.now_ms, kind };
        let changes = Vec::new();
        let touches = Vec::new();
        self.log.push(ModelTxn { committed, changes, reply: RecordedReply::Done, touches });

        let server = self.rng.below(self.servers.len());
        while self.servers[server].applied < self.log.len() {
            self.apply(server);
        }
        self.record(RecordedEvent::Attached { session, timeout_ms: TIMEOUT_MS });
        ModelClient {
            session,
            server: Some(server),
            cxid: 0,
            queue: VecDeque::new(),
            inbox: VecDeque::new(),
            last_zxid: 0,
            watches: BTreeSet::new(),
            unanswered: VecDeque::new(),
            last_active_ms: self.now_ms,
        }
    }

    fn path(&mut self) -> String {
        let numbered = self.leader.nodes.keys().filter(|path| path.ends_with(char::is_numeric));
        let numbered: Vec<&String> = numbered.collect();
        match self.rng.below(6) {
            0 if !numbered.is_empty() => (*self.rng.pick(&numbered)).clone(),
            _ => (*self.rng.pick(&PATHS)).to_owned(),
        }
    }

    fn change(&mut self) -> TreeChange {
        let path = self.path();
        let data = Some(format!("{}", self.calls).into_bytes());
        let current_version = self.leader.nodes.get(&path).map_or(0, |node| node.stat.version);
        let version =
            *self.rng.weighted(&[(4, -1), (3, current_version), (1, current_version + 1)]);
        match self.rng.below(8) {
            0..=1 => TreeChange::Create(Op::CREATE, path, data, 0, -1),
            2 => TreeChange::Create(Op::CREATE2, path, data, 1, -1),
            3 => TreeChange::Create(Op::CREATE, format!("{path}/n-"), data, 2, -1),
            4..=5 => TreeChange::Delete(path, version),
            _ => TreeChange::SetData(path, data, version),
        }
    }

    fn invoke(&mut self, client_index: usize) {
        if self.clients[client_index].queue.len() >= 4 {
            return;
        }
        let watch = self.rng.one_in(2);
        let root = self.rng.one_in(8);
        let request = match self.rng.below(20) {
            0..=7 => RecordedRequest::Change(self.change()),
            8 => {
                let count = 1 + self.rng.below(3);
                let mut changes: Vec<TreeChange> = (0..count).map(|_| self.change()).collect();
                if self.rng.one_in(2) {
                    changes.insert(0, TreeChange::Check(self.path(), -1));
                }
                RecordedRequest::Multi(changes)
            }
            9..=11 => RecordedRequest::GetData(self.path(), watch),
            12..=13 => RecordedRequest::Exists(self.path(), watch),
            14..=16 if root => RecordedRequest::Children("/".to_owned(), watch),
            14..=16 => RecordedRequest::Children(self.path(), watch),
            19 if self.rng.one_in(20) => RecordedRequest::Close,
            _ => RecordedRequest::Sync,
        };

        self.calls += 1;
        let call = self.calls;
        let now_ms = self.now_ms;
        let client = &mut self.clients[client_index];
        if client.unanswered.iter().any(|(_, request)| matches!(request, RecordedRequest::Close)) {
            return;
        }
        client.cxid += 1;
        client.last_active_ms = now_ms;
        let session = client.session;
        let cxid = client.cxid;
        client.queue.push_back(QueuedCall { call, request: request.clone(), cxid, txn: None });
        client.unanswered.push_back((call, request.clone()));
        self.record(RecordedEvent::Invoke { call, session, cxid, request });
    }

    /// Lets the client's server take the next step in processing the client's oldest request.
    fn serve(&mut self, client_index: usize) {
        let client = &self.clients[client_index];
        let (Some(server), Some(head)) = (client.server, client.queue.front()) else { return };
        let request = head.request.clone();
        let cxid = head.cxid;
        let session = client.session;
        match (head.txn, &request) {
            (None, request) if request.is_write() => {
                let txn = self.commit(session, cxid, request);
                self.clients[client_index].queue[0].txn = Some(txn);
            }
            (None, RecordedRequest::Sync) => {
                // Everything that is committed now must be applied first.
                self.clients[client_index].queue[0].txn = Some(self.log.len());
            }
            (Some(wanted), RecordedRequest::Sync) if self.servers[server].applied >= wanted => {
                self.reply(client_index, RecordedReply::Done);
            }
            (Some(_), _) => {}
            (None, request) => {
                let reply = self.read(client_index, server, request);
                self.reply(client_index, reply);
            }
        }
    }

    fn read(
        &mut self,
        client_index: usize,
        server: usize,
        request: &RecordedRequest,
    ) -> RecordedReply {
        let (path, watch) = request.read_path().expect("the request is a read");
        let session = self.clients[client_index].session;
        let server = &mut self.servers[server];
        let key = if path == "/" { "" } else { path };
        let reply = match (server.model.stat(key), request) {
            (None, _) => RecordedReply::Failed(Code::NO_NODE),
            (Some(stat), RecordedRequest::GetData(..)) => {
                RecordedReply::Data(server.model.nodes[key].data.clone(), stat)
            }
            (Some(stat), RecordedRequest::Children(..)) => {
                RecordedReply::Children(server.model.children(key), stat)
            }
            (Some(stat), _) => RecordedReply::Stat(stat),
        };
        if watch && let Some(kind) = watch_of(request, &reply) {
            server.watches.entry((path.to_owned(), kind)).or_default().insert(session);
        }
        reply
    }

    /// Answers the client's oldest request.
    fn reply(&mut self, client_index: usize, reply: RecordedReply) {
        let server =
            self.clients[client_index].server.expect("a client with a request is connected");
        let applied = self.servers[server].applied;
        let zxid = applied.checked_sub(1).map_or(0, |last| self.log[last].committed.zxid);
        let pending =
            self.clients[client_index].queue.pop_front().expect("the client has a queued request");
        let event = RecordedEvent::Return { call: pending.call, zxid, reply };
        self.clients[client_index].inbox.push_back((event, Some(pending.request)));
    }

    /// Applies the next transaction on a server, fires its watches, and then replies to the writer.
    fn apply(&mut self, server: usize) {
        let log_index = self.servers[server].applied;
        let Some(txn) = self.log.get(log_index) else { return };
        let CommittedTxn { zxid, session, time_ms, ref kind, .. } = txn.committed;
        let touches = txn.touches.clone();
        let reply = txn.reply.clone();
        let replica = &mut self.servers[server];
        replica.applied = log_index + 1;
        if *kind == CommittedKind::End {
            replica.model.close_session(session, zxid);
        }
        for change in &txn.changes {
            replica
                .model
                .change(change, session, zxid, time_ms)
                .expect("the change succeeded on the leader");
        }

        for (path, touch) in touches {
            self.fire(server, &path, touch, zxid);
        }

        let client = self.clients.iter().position(|client| client.session == session);
        let Some(client) = client.filter(|index| self.clients[*index].server == Some(server))
        else {
            return;
        };
        let head = self.clients[client].queue.front();
        if head.is_some_and(|head| head.request.is_write() && head.txn == Some(log_index)) {
            self.reply(client, reply);
        }
    }

    fn fire(&mut self, server: usize, path: &str, touch: ZnodeChange, zxid: i64) {
        let mut watchers = BTreeSet::new();
        for kind in triggered_kinds(touch) {
            let removed = self.servers[server].watches.remove(&(path.to_owned(), *kind));
            watchers.extend(removed.unwrap_or_default());
        }

        let event_zxid = self.rng.one_in(2).then_some(zxid);
        for client in &mut self.clients {
            if client.server == Some(server) && watchers.contains(&client.session) {
                let session = client.session;
                let path = path.to_owned();
                let event = RecordedEvent::Watch { session, zxid: event_zxid, touch, path };
                client.inbox.push_back((event, None));
            }
        }
        if matches!(touch, ZnodeChange::Created | ZnodeChange::Deleted) {
            self.fire(server, parent_of(path), ZnodeChange::Children, zxid);
        }
    }

    /// Delivers the next reply or watch event to the client.
    fn deliver(&mut self, client_index: usize) {
        let Some((event, request)) = self.clients[client_index].inbox.pop_front() else { return };
        let client = &mut self.clients[client_index];
        match &event {
            RecordedEvent::Watch { touch, path, .. } => {
                for kind in triggered_kinds(*touch) {
                    client.watches.remove(&(path.clone(), *kind));
                }
            }
            RecordedEvent::Return { zxid, reply, .. } => {
                client.unanswered.pop_front();
                client.last_zxid = client.last_zxid.max(*zxid);
                let request = request.as_ref().expect("a reply is queued with its request");
                if let Some((path, true)) = request.read_path() {
                    client
                        .watches
                        .extend(watch_of(request, reply).map(|kind| (path.to_owned(), kind)));
                }
            }
            _ => {}
        }

        self.record(event);
        if matches!(request, Some(RecordedRequest::Close)) {
            self.replace_session(client_index);
        }
    }

    /// Replaces the client's ended session with a new one.
    fn replace_session(&mut self, client_index: usize) {
        let session = self.clients[client_index].session;
        for server in &mut self.servers {
            for watchers in server.watches.values_mut() {
                watchers.remove(&session);
            }
        }
        self.clients[client_index] = self.new_session();
    }

    fn detach(&mut self, client_index: usize) {
        let session = self.clients[client_index].session;
        let Some(server) = self.clients[client_index].server.take() else { return };
        for watchers in self.servers[server].watches.values_mut() {
            watchers.remove(&session);
        }

        // Messages that were sent before the disconnect may or may not arrive.
        while !self.clients[client_index].inbox.is_empty() && self.rng.one_in(2) {
            self.deliver(client_index);
            if self.clients[client_index].session != session {
                return;
            }
        }

        // Outstanding writes may or may not be committed.
        let queue = std::mem::take(&mut self.clients[client_index].queue);
        for pending in queue {
            let write = pending.request.is_write() && pending.txn.is_none();
            if write && self.rng.one_in(2) {
                self.commit(session, pending.cxid, &pending.request);
            } else if write {
                break;
            }
        }

        let client = &mut self.clients[client_index];
        client.inbox.clear();
        client.unanswered.clear();
        self.record(RecordedEvent::Detached { session });
    }

    fn expire(&mut self, client_index: usize) {
        self.now_ms = self.now_ms.max(self.clients[client_index].last_active_ms + TIMEOUT_MS);
        let session = self.clients[client_index].session;
        if !self.has_ended(session) {
            self.commit(session, 0, &RecordedRequest::Close);
        }
    }

    /// Reconnects a client to a server that has applied the last zxid that the client saw.
    fn attach(&mut self, client_index: usize) {
        let session = self.clients[client_index].session;
        let last_zxid = self.clients[client_index].last_zxid;
        if self.has_ended(session) {
            self.record(RecordedEvent::Expired { session });
            self.replace_session(client_index);
            return;
        }

        let server = self.rng.below(self.servers.len());
        let last = |world: &HistoryGenerator| world.servers[server].applied.checked_sub(1);
        while last(self).is_none_or(|last| self.log[last].committed.zxid < last_zxid) {
            if self.servers[server].applied == self.log.len() {
                break;
            }
            self.apply(server);
        }

        self.record(RecordedEvent::Attached { session, timeout_ms: TIMEOUT_MS });
        self.clients[client_index].server = Some(server);
        self.clients[client_index].last_active_ms = self.now_ms;
        for (path, kind) in self.clients[client_index].watches.clone() {
            self.restore_watch(client_index, server, path, kind, last_zxid);
        }
    }

    /// Restores one watch as setWatches does. The watch either fires immediately or is set again.
    fn restore_watch(
        &mut self,
        client_index: usize,
        server: usize,
        path: String,
        kind: ModelWatchKind,
        last_zxid: i64,
    ) {
        let key = if path == "/" { "" } else { path.as_str() };
        let stat: Option<Stat> = self.servers[server].model.stat(key);
        let touch = match (kind, stat) {
            (ModelWatchKind::Exists, Some(_)) => Some(ZnodeChange::Created),
            (ModelWatchKind::Exists, None) => None,
            (_, None) => Some(ZnodeChange::Deleted),
            (ModelWatchKind::Data, Some(stat)) => {
                (stat.mzxid > last_zxid).then_some(ZnodeChange::Data)
            }
            (ModelWatchKind::Children, Some(stat)) => {
                (stat.pzxid > last_zxid).then_some(ZnodeChange::Children)
            }
        };

        let session = self.clients[client_index].session;
        match touch {
            Some(touch) => {
                let event = RecordedEvent::Watch { session, zxid: None, touch, path: path.clone() };
                // One event reports the deletion, whichever watches were set.
                let is_queued = self.clients[client_index].inbox.iter().any(|(event, _)| {
                    matches!(event,
                        RecordedEvent::Watch { path: queued_path, touch: queued_touch, .. }
                        if *queued_path == path && *queued_touch == touch)
                });
                if !is_queued {
                    self.clients[client_index].inbox.push_back((event, None));
                }
            }
            None => {
                let watchers = self.servers[server].watches.entry((path, kind)).or_default();
                watchers.insert(session);
            }
        }
    }
}
