//! A simulated client. It pipelines requests, restores its session and watches after reconnecting,
//! and records every request and reply.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use zk_wire::connect::{ConnectRequest, ConnectResponse};
use zk_wire::header::{ReplyHeader, RequestHeader, xid};
use zk_wire::jute::Reader;
use zk_wire::request::SetWatchesRequest;
use zk_wire::watch::{WatcherEvent, event};
use zk_wire::{Code, Op, frame};

use super::keeper_client::{FLAGS_XID, KeeperClient};
use super::mirror::WatchMirror;
use super::recorder::HistoryRecorder;
use super::requests;
pub use super::workload::{ClientWorkload, ReconnectStyle};
use crate::drive::model::{ChangeResult, TreeChange};
use crate::history::record::ZnodeChange;
use crate::history::{RecordedEvent, RecordedReply, RecordedRequest};
use crate::rng::Rng;

/// The state of a client's connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClientPhase {
    /// The client is not connected.
    Disconnected,
    /// The client is waiting for the response to its connect request.
    Connecting,
    /// The session is established.
    Open,
}

/// The kind of a one-shot watch, by the request that set it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum OneShotWatch {
    Data,
    Exists,
    Children,
}

/// A request that is waiting for its reply.
#[derive(Debug)]
struct UnansweredRequest {
    call: u64,
    xid: i32,
    at_ms: i64,
    request: RecordedRequest,
}

#[derive(Debug)]
pub struct SimClient {
    pub number: usize,
    /// The server index and connection ID, while connected.
    pub connection: Option<(usize, u32)>,
    pub phase: ClientPhase,
    /// The time at which the client stops waiting for a reply.
    pub reply_deadline_ms: i64,
    /// Whether the client waits indefinitely and never disconnects on its own.
    pub patient: bool,
    pub reconnect_style: ReconnectStyle,
    /// The time of the client's next action.
    pub next_ms: i64,
    /// The session ID, or 0 if the client has no session.
    pub session: i64,
    password: [u8; 16],
    /// The password that the client had before its current one.
    pub(super) former_password: [u8; 16],
    timeout_ms: i32,
    pub(super) requested_timeout_ms: i32,
    last_zxid: i64,
    xid: i32,
    pending: VecDeque<UnansweredRequest>,
    watches: BTreeSet<(String, OneShotWatch)>,
    /// The last version that the client saw of each known znode.
    known_versions: BTreeMap<String, i32>,
    /// The state of the persistent watch, if the client mirrors the tree.
    pub mirror: Option<WatchMirror>,
    workload: ClientWorkload,
    pub(super) keeper: KeeperClient,
    /// Whether the client accepts a read-only server.
    pub accepts_read_only: bool,
    /// Whether new sessions start as local sessions.
    pub uses_local_sessions: bool,
    /// Whether the session is known to be global.
    pub(super) has_global_session: bool,
    /// Whether the client is connected to a read-only server.
    pub is_read_only: bool,
    /// Whether the client uses this connection without waiting for the handshake response.
    pub is_early: bool,
    sent_ms: i64,
    /// The number of replies received.
    pub answered: u64,
    /// The number of sessions that have expired.
    pub expired: u64,
    /// The number of times that the client has resumed a session.
    pub moved: u64,
}

/// The result of processing bytes from the server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClientAction {
    /// The connection stays open and no action is needed.
    Continue,
    /// The handshake has completed, so the client can restore its watches.
    RestoreWatches,
    /// The client closes the connection.
    Close,
}

impl SimClient {
    /// Creates a disconnected client.
    pub fn new(number: usize, requested_timeout_ms: i32, workload: ClientWorkload) -> SimClient {
        SimClient {
            number,
            connection: None,
            phase: ClientPhase::Disconnected,
            reply_deadline_ms: 0,
            patient: false,
            reconnect_style: ReconnectStyle::Rare,
            next_ms: 0,
            session: 0,
            password: [0; 16],
            former_password: [0; 16],
            timeout_ms: requested_timeout_ms,
            requested_timeout_ms,
            last_zxid: 0,
            xid: 0,
            pending: VecDeque::new(),
            watches: BTreeSet::new(),
            known_versions: BTreeMap::new(),
            mirror: (workload == ClientWorkload::Mirrors).then(WatchMirror::default),
            workload,
            keeper: KeeperClient::default(),
            accepts_read_only: false,
            uses_local_sessions: false,
            has_global_session: false,
            is_read_only: false,
            is_early: false,
            sent_ms: 0,
            answered: 0,
            expired: 0,
            moved: 0,
        }
    }

    /// Returns the number of unanswered requests, including a connect request.
    pub fn pending_count(&self) -> usize {
        self.pending.len() + usize::from(self.phase == ClientPhase::Connecting)
    }

    /// Returns when the oldest unanswered request or connect request was sent.
    pub fn waits_since_ms(&self) -> Option<i64> {
        match self.phase {
            ClientPhase::Connecting => Some(self.sent_ms),
            _ => self.pending.front().map(|asked| asked.at_ms),
        }
    }

    fn reset_reply_deadline(&mut self, now_ms: i64) {
        let ms = i64::from(self.timeout_ms) * 2 / 3;
        self.reply_deadline_ms = if self.patient { i64::MAX } else { now_ms + ms };
    }

    /// Returns the ping interval.
    pub fn ping_ms(&self) -> i64 {
        i64::from(self.timeout_ms) / 3
    }

    /// Starts the handshake and returns the encoded connect request.
    pub fn connect(&mut self, record: &mut HistoryRecorder) -> Vec<u8> {
        let now_ms = record.now_ms;
        if self.reconnect_style == ReconnectStyle::ResetsXids {
            self.xid = 0;
        }
        self.is_early = self.reconnect_style == ReconnectStyle::Eager && self.session != 0;
        if self.is_early {
            record.add(RecordedEvent::Connecting { session: self.session });
        }

        self.phase = ClientPhase::Connecting;
        self.sent_ms = now_ms;
        self.reset_reply_deadline(now_ms);

        let request = ConnectRequest {
            protocol_version: 0,
            last_zxid_seen: if self.workload == ClientWorkload::Appends {
                0
            } else {
                self.last_zxid
            },
            timeout_ms: self.requested_timeout_ms,
            session_id: self.session,
            password: Some(&self.password),
            read_only: Some(self.accepts_read_only),
        };
        let mut out = Vec::new();
        request.encode(&mut out);
        out
    }

    /// Returns the frame body of the next random request or ping.
    pub fn next_request(&mut self, rng: &mut Rng, record: &mut HistoryRecorder) -> Vec<u8> {
        if self.mirror.is_some() || rng.one_in(12) {
            return self.ping(record.now_ms);
        }
        if self.workload == ClientWorkload::Appends {
            return self.start_request(requests::numbered_create(record.calls), record);
        }

        let known: Vec<(String, i32)> =
            self.known_versions.iter().map(|(path, version)| (path.clone(), *version)).collect();
        let request = match rng.below(150) {
            0 => RecordedRequest::Close,
            _ if self.workload == ClientWorkload::Reads => requests::random_read(rng, &known),
            _ => requests::random_request(rng, record.calls + 1, &known),
        };
        let request = self.keeper.vary(request, rng, record.calls + 1, &known);
        self.start_request(request, record)
    }

    /// Records a request as sent and returns its frame body.
    pub fn start_request(
        &mut self,
        request: RecordedRequest,
        record: &mut HistoryRecorder,
    ) -> Vec<u8> {
        let mut out = Vec::new();
        self.xid += 1;
        record.calls += 1;
        requests::encode(self.xid, &request, &mut out);
        let call = record.calls;
        let session = self.session;
        let cxid = self.xid;
        record.add(RecordedEvent::Invoke { call, session, cxid, request: request.clone() });
        self.pending.push_back(UnansweredRequest {
            call,
            xid: cxid,
            at_ms: record.now_ms,
            request,
        });
        self.sent(record.now_ms);
        out
    }

    fn sent(&mut self, now_ms: i64) {
        if self.pending_count() <= 1 {
            self.reset_reply_deadline(now_ms);
        }
        self.sent_ms = now_ms;
    }

    /// Decides whether to disconnect with a write in flight. This is more likely at low xids, so
    /// that the next connection reuses the xid of that write.
    pub fn should_reconnect(&self, rng: &mut Rng) -> bool {
        self.reconnect_style != ReconnectStyle::Rare
            && self.pending.back().is_some_and(|asked| asked.request.is_write())
            && rng.one_in(if self.xid <= 3 { 3 } else { 20 })
    }

    /// Returns whether a request to close the session is pending.
    pub fn is_closing(&self) -> bool {
        self.pending.back().is_some_and(|asked| matches!(asked.request, RecordedRequest::Close))
    }

    /// Returns an encoded ping if one is due.
    pub fn due_ping(&mut self, now_ms: i64) -> Option<Vec<u8>> {
        (now_ms - self.sent_ms >= self.ping_ms()).then(|| self.ping(now_ms))
    }

    fn ping(&mut self, now_ms: i64) -> Vec<u8> {
        let mut out = Vec::new();
        RequestHeader { xid: xid::PING, op: Op::PING }.encode(&mut out);
        self.sent_ms = now_ms;
        out
    }

    /// Returns the requests that restore the client's watches on a new connection, and read
    /// Keeper's feature flags.
    pub fn restore_watches(&mut self) -> Vec<Vec<u8>> {
        let mut frames = Vec::new();
        let mut lists: [Vec<_>; 5] = Default::default();
        for (path, kind) in &self.watches {
            let index = match kind {
                OneShotWatch::Data => 0,
                OneShotWatch::Exists => 1,
                OneShotWatch::Children => 2,
            };
            lists[index].push(Some(path.clone().into()));
        }

        if let Some(mirror) = &mut self.mirror {
            if mirror.armed {
                lists[4].push(Some("/".into()));
            } else {
                let mut out = Vec::new();
                self.xid += 1;
                requests::encode_add_watch(self.xid, "/", true, &mut out);
                mirror.pending_xid = Some(self.xid);
                frames.push(out);
            }
        }

        if lists.iter().any(|list| !list.is_empty()) {
            let mut out = Vec::new();
            RequestHeader { xid: xid::SET_WATCHES, op: Op::SET_WATCHES2 }.encode(&mut out);
            let lists = lists.map(Some);
            SetWatchesRequest { relative_zxid: self.last_zxid, lists }.encode(&mut out, true);
            frames.push(out);
        }
        frames.extend(self.keeper.flags_request());
        frames
    }

    /// Handles the loss of the connection and discards the pending requests.
    pub fn disconnected(&mut self, record: &mut HistoryRecorder) {
        self.connection = None;
        self.keeper.has_flags = false;
        self.pending.clear();
        let was_open =
            std::mem::replace(&mut self.phase, ClientPhase::Disconnected) == ClientPhase::Open;
        if (was_open || self.is_early) && self.session != 0 {
            record.add(RecordedEvent::Detached { session: self.session });
        }
        if let Some(mirror) = &mut self.mirror {
            mirror.detached();
        }
    }

    /// Resets the session state after the session has closed or expired.
    fn reset_session(&mut self) {
        self.session = 0;
        self.has_global_session = false;
        self.last_zxid = 0;
        self.xid = 0;
        self.timeout_ms = self.requested_timeout_ms;
        self.watches.clear();
        self.known_versions.clear();
        if let Some(mirror) = &mut self.mirror {
            mirror.on_session_end();
        }
    }

    /// Processes frames received from the server.
    ///
    /// # Errors
    /// Fails if the server violated the protocol.
    pub fn on_bytes(
        &mut self,
        mut bytes: &[u8],
        record: &mut HistoryRecorder,
    ) -> Result<ClientAction, String> {
        let mut action = ClientAction::Continue;
        while let frame::FrameStatus::Frame { length } = frame::peek(bytes, 1 << 20) {
            let body = &bytes[4..4 + length];
            bytes = &bytes[4 + length..];
            match self.on_frame(body, record)? {
                ClientAction::Continue => {}
                ClientAction::RestoreWatches => action = ClientAction::RestoreWatches,
                ClientAction::Close => return Ok(ClientAction::Close),
            }
        }
        if bytes.is_empty() { Ok(action) } else { Err("received an incomplete frame".to_owned()) }
    }

    fn on_frame(
        &mut self,
        body: &[u8],
        record: &mut HistoryRecorder,
    ) -> Result<ClientAction, String> {
        let mut reader = Reader::new(body);
        if self.phase == ClientPhase::Connecting {
            return self.on_connect_response(&mut reader, record);
        }
        let header = ReplyHeader::decode(&mut reader).map_err(|error| error.to_string())?;
        match header.xid {
            FLAGS_XID => self.keeper.on_flags(header.code)?,
            xid::NOTIFICATION => self.on_watch_event(&header, &mut reader, record)?,
            number
                if self
                    .mirror
                    .as_ref()
                    .is_some_and(|mirror| mirror.pending_xid == Some(number)) =>
            {
                let mirror = self.mirror.as_mut().expect("the match guard found a mirror");
                mirror.arm(header.zxid.0);
                self.last_zxid = self.last_zxid.max(header.zxid.0);
            }
            number if number < 0 => {
                // This is a ping or setWatches reply. Restored watches start at the reply's zxid.
                if number == xid::SET_WATCHES
                    && let Some(mirror) = &mut self.mirror
                {
                    mirror.arm(header.zxid.0);
                }
            }
            _ => return self.answered(&header, &mut reader, record),
        }
        Ok(ClientAction::Continue)
    }

    fn on_connect_response(
        &mut self,
        reader: &mut Reader<'_>,
        record: &mut HistoryRecorder,
    ) -> Result<ClientAction, String> {
        let response = ConnectResponse::decode(reader).map_err(|error| error.to_string())?;
        if response.session_id == 0 {
            if self.session == 0 {
                return Err("the server reported a new session as expired".to_owned());
            }
            self.expired += 1;
            // A local session is unknown to other servers, so a refusal does not prove expiry.
            if self.has_global_session {
                record.add(RecordedEvent::Expired { session: self.session });
            }
            self.reset_session();
            return Ok(ClientAction::Close);
        }

        if self.session != 0 && response.session_id != self.session {
            let asked = self.session;
            let given = response.session_id;
            return Err(format!("asked to resume session {asked:#x} but got {given:#x}"));
        }

        self.is_read_only = response.read_only == Some(true);
        if self.is_read_only && !self.accepts_read_only {
            return Err("a read-only server accepted a client that needs to write".to_owned());
        }
        self.has_global_session |= !self.uses_local_sessions && !self.is_read_only;
        if self.is_read_only {
            record.read_only_sessions.insert(response.session_id);
        }

        self.moved += u64::from(self.session != 0);
        self.session = response.session_id;
        let password = response.password.try_into().map_err(|_| "the password is not 16 bytes")?;
        if password != self.password {
            self.former_password = std::mem::replace(&mut self.password, password);
        }
        self.timeout_ms = response.timeout_ms;
        self.phase = ClientPhase::Open;
        record.add(RecordedEvent::Attached {
            session: self.session,
            timeout_ms: response.timeout_ms.into(),
        });
        Ok(ClientAction::RestoreWatches)
    }

    fn on_watch_event(
        &mut self,
        header: &ReplyHeader,
        reader: &mut Reader<'_>,
        record: &mut HistoryRecorder,
    ) -> Result<(), String> {
        let notification = WatcherEvent::decode(reader).map_err(|error| error.to_string())?;
        let (touch, triggered): (_, &[OneShotWatch]) = match notification.kind {
            event::CREATED => (ZnodeChange::Created, &[OneShotWatch::Data, OneShotWatch::Exists]),
            event::DATA_CHANGED => (ZnodeChange::Data, &[OneShotWatch::Data, OneShotWatch::Exists]),
            event::DELETED => (
                ZnodeChange::Deleted,
                &[OneShotWatch::Data, OneShotWatch::Exists, OneShotWatch::Children],
            ),
            event::CHILDREN_CHANGED => (ZnodeChange::Children, &[OneShotWatch::Children]),
            kind => return Err(format!("unknown watch event type {kind}")),
        };

        let mut watched = false;
        for kind in triggered {
            watched |= self.watches.remove(&(notification.path.clone(), *kind));
        }
        if let Some(mirror) = &mut self.mirror {
            return mirror.on_event(header.zxid.0, touch, notification.path);
        }

        let zxid = (header.zxid.0 > 0).then_some(header.zxid.0);
        // A client that restores several watches of a deleted znode gets one event for each; the
        // first event consumes them all, and libraries drop the rest.
        if zxid.is_none() && !watched && touch == ZnodeChange::Deleted {
            return Ok(());
        }
        record.add(RecordedEvent::Watch {
            session: self.session,
            zxid,
            touch,
            path: notification.path,
        });
        Ok(())
    }

    fn answered(
        &mut self,
        header: &ReplyHeader,
        reader: &mut Reader<'_>,
        record: &mut HistoryRecorder,
    ) -> Result<ClientAction, String> {
        let pending = self.pending.pop_front().ok_or("received a reply with no request pending")?;
        if header.xid != pending.xid {
            return Err(format!(
                "received a reply with xid {}, expected {}",
                header.xid, pending.xid
            ));
        }

        self.answered += 1;
        self.reset_reply_deadline(record.now_ms);
        let reply = requests::decode(&pending.request, header, reader);
        let reply = reply.map_err(|error| format!("{:?}: {error}", pending.request))?;
        let reads = pending.request.read_path().is_some()
            || matches!(pending.request, RecordedRequest::Close);
        if self.is_read_only && !reads && reply != RecordedReply::Failed(Code::NOT_READ_ONLY) {
            return Err(format!(
                "a read-only server answered {:?} with {reply:?}",
                pending.request
            ));
        }

        if header.zxid.0 > 0 {
            self.last_zxid = self.last_zxid.max(header.zxid.0);
        }
        self.keeper.on_reply(&pending.request, &reply)?;
        self.learn(&pending.request, &reply);
        record.add(RecordedEvent::Return { call: pending.call, zxid: header.zxid.0, reply });
        if matches!(pending.request, RecordedRequest::Close) {
            record.add(RecordedEvent::Detached { session: self.session });
            self.reset_session();
            return Ok(ClientAction::Close);
        }
        Ok(ClientAction::Continue)
    }

    /// Records the znode versions and watches that result from a reply.
    fn learn(&mut self, request: &RecordedRequest, reply: &RecordedReply) {
        // A session that has an ephemeral is global.
        self.has_global_session |= match (request, reply) {
            (RecordedRequest::Change(change), RecordedReply::Changed(_)) => change.is_ephemeral(),
            (RecordedRequest::Multi(changes), RecordedReply::Multi(_)) => {
                changes.iter().any(TreeChange::is_ephemeral)
            }
            _ => false,
        };

        let missing = *reply == RecordedReply::Failed(Code::NO_NODE);
        if let Some((path, true)) = request.read_path() {
            let watch_kind = match (request, reply) {
                (RecordedRequest::Exists(..), RecordedReply::Failed(_)) if missing => {
                    Some(OneShotWatch::Exists)
                }
                (_, RecordedReply::Failed(_)) => None,
                (RecordedRequest::Children(..) | RecordedRequest::KeeperList(_), _) => {
                    Some(OneShotWatch::Children)
                }
                _ => Some(OneShotWatch::Data),
            };
            if let Some(kind) = watch_kind {
                self.watches.insert((path.to_owned(), kind));
            }
        }

        match (request, reply) {
            (_, RecordedReply::Changed(ChangeResult::Created(path, _))) => {
                self.remember_version(path.clone(), 0)
            }
            (RecordedRequest::GetData(path, _) | RecordedRequest::Exists(path, _), _)
                if missing =>
            {
                self.known_versions.remove(path);
            }
            (RecordedRequest::GetData(path, _), RecordedReply::Data(_, stat)) => {
                self.remember_version(path.clone(), stat.version);
            }
            (RecordedRequest::Exists(path, _), RecordedReply::Stat(stat)) => {
                self.remember_version(path.clone(), stat.version)
            }
            _ => {}
        }
    }

    fn remember_version(&mut self, path: String, version: i32) {
        if self.known_versions.len() >= 12 {
            self.known_versions.pop_first();
        }
        self.known_versions.insert(path, version);
    }
}
