//! A simulated client. It pipelines requests, restores its session and watches after reconnecting,
//! and records every request and reply.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use zk_wire::connect::{ConnectRequest, ConnectResponse, session_password};
use zk_wire::header::{ReplyHeader, RequestHeader, xid};
use zk_wire::jute::Reader;
use zk_wire::request::SetWatchesRequest;
use zk_wire::watch::{WatcherEvent, event};
use zk_wire::{Code, Op, frame};

use super::mirror::Mirror;
use super::requests;
use crate::drive::model::{Answer, Change};
use crate::history::record::Touch;
use crate::history::{Entry, Event, Reply, Request};
use crate::rng::Rng;

/// A chronological record of all client requests, replies and session events.
#[derive(Debug, Default)]
pub struct Recorder {
    pub entries: Vec<Entry>,
    /// Sessions that a read-only server granted.
    pub limited: BTreeSet<i64>,
    /// The current simulated time.
    pub now_ms: i64,
    calls: u64,
}

impl Recorder {
    fn add(&mut self, event: Event) {
        self.entries.push(Entry { at_ms: self.now_ms, event });
    }
}

/// The state of a client's connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    /// The client is not connected.
    Away,
    /// The client is waiting for the response to its connect request.
    Connecting,
    /// The session is established.
    Open,
}

/// The workload of a client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Habit {
    /// Sends all kinds of requests.
    All,
    /// Sends only reads and syncs. With no write to time out, the client can stay connected to a
    /// leader that has lost its quorum.
    Reads,
    /// Mirrors the tree using a persistent watch.
    Mirrors,
    /// Only creates znodes named after call numbers, and accepts a server whose state was rolled
    /// back.
    Appends,
}

/// The reconnection behavior of a client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Manner {
    /// Reconnects rarely and keeps incrementing its xids.
    Settled,
    /// Reconnects often and restarts its xids on each connection.
    Recounts,
    /// Reconnects often and sends requests without waiting for the handshake response.
    Eager,
}

/// The kind of a one-shot watch, by the request that set it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Left {
    Data,
    Exists,
    Children,
}

/// A request that is waiting for its reply.
#[derive(Debug)]
struct Asked {
    call: u64,
    xid: i32,
    at_ms: i64,
    request: Request,
}

#[derive(Debug)]
pub struct Client {
    pub number: usize,
    /// The server index and connection ID, while connected.
    pub at: Option<(usize, u32)>,
    pub phase: Phase,
    /// The time at which the client stops waiting for a reply.
    pub patience_ms: i64,
    /// Whether the client waits indefinitely and never disconnects on its own.
    pub patient: bool,
    pub manner: Manner,
    /// The time of the client's next action.
    pub next_ms: i64,
    /// The session ID, or 0 if the client has no session.
    pub session: i64,
    timeout_ms: i32,
    wanted_ms: i32,
    last_zxid: i64,
    xid: i32,
    asked: VecDeque<Asked>,
    watches: BTreeSet<(String, Left)>,
    /// The last version that the client saw of each known znode.
    known: BTreeMap<String, i32>,
    /// The state of the persistent watch, if the client mirrors the tree.
    pub mirror: Option<Mirror>,
    habit: Habit,
    /// Whether the client accepts a read-only server.
    pub reads_only: bool,
    /// Whether new sessions start as local sessions.
    pub locally: bool,
    /// Whether the session is known to be global.
    shared: bool,
    /// Whether the client is connected to a read-only server.
    pub limited: bool,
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
pub enum Taken {
    /// The connection stays open and no action is needed.
    Fine,
    /// The handshake has completed, so the client can restore its watches.
    Say,
    /// The client closes the connection.
    Close,
}

impl Client {
    /// Creates a disconnected client.
    pub fn new(number: usize, wanted_ms: i32, habit: Habit) -> Client {
        Client {
            number,
            at: None,
            phase: Phase::Away,
            patience_ms: 0,
            patient: false,
            manner: Manner::Settled,
            next_ms: 0,
            session: 0,
            timeout_ms: wanted_ms,
            wanted_ms,
            last_zxid: 0,
            xid: 0,
            asked: VecDeque::new(),
            watches: BTreeSet::new(),
            known: BTreeMap::new(),
            mirror: (habit == Habit::Mirrors).then(Mirror::default),
            habit,
            reads_only: false,
            locally: false,
            shared: false,
            limited: false,
            is_early: false,
            sent_ms: 0,
            answered: 0,
            expired: 0,
            moved: 0,
        }
    }

    /// Returns the number of unanswered requests, including a connect request.
    pub fn waits(&self) -> usize {
        self.asked.len() + usize::from(self.phase == Phase::Connecting)
    }

    /// Returns when the oldest unanswered request or connect request was sent.
    pub fn waits_since_ms(&self) -> Option<i64> {
        match self.phase {
            Phase::Connecting => Some(self.sent_ms),
            _ => self.asked.front().map(|asked| asked.at_ms),
        }
    }

    fn take_patience(&mut self, now_ms: i64) {
        let ms = i64::from(self.timeout_ms) * 2 / 3;
        self.patience_ms = if self.patient { i64::MAX } else { now_ms + ms };
    }

    /// Returns the ping interval.
    pub fn ping_ms(&self) -> i64 {
        i64::from(self.timeout_ms) / 3
    }

    /// Starts the handshake and returns the encoded connect request.
    pub fn connect(&mut self, record: &mut Recorder) -> Vec<u8> {
        let now_ms = record.now_ms;
        if self.manner == Manner::Recounts {
            self.xid = 0;
        }
        self.is_early = self.manner == Manner::Eager && self.session != 0;
        if self.is_early {
            record.add(Event::Connecting { session: self.session });
        }

        self.phase = Phase::Connecting;
        self.sent_ms = now_ms;
        self.take_patience(now_ms);

        let password = session_password(self.session);
        let request = ConnectRequest {
            protocol_version: 0,
            last_zxid_seen: if self.habit == Habit::Appends { 0 } else { self.last_zxid },
            timeout_ms: self.wanted_ms,
            session_id: self.session,
            password: Some(&password[..]),
            read_only: Some(self.reads_only),
        };
        let mut out = Vec::new();
        request.encode(&mut out);
        out
    }

    /// Returns the frame body of the next random request or ping.
    pub fn ask(&mut self, rng: &mut Rng, record: &mut Recorder) -> Vec<u8> {
        if self.mirror.is_some() || rng.one_in(12) {
            return self.ping(record.now_ms);
        }
        if self.habit == Habit::Appends {
            return self.ask_for(requests::append(record.calls), record);
        }

        let known: Vec<(String, i32)> =
            self.known.iter().map(|(path, version)| (path.clone(), *version)).collect();
        let request = match rng.below(150) {
            0 => Request::Close,
            _ if self.habit == Habit::Reads => requests::read(rng, &known),
            _ => requests::request(rng, record.calls + 1, &known),
        };
        self.ask_for(request, record)
    }

    /// Records a request as sent and returns its frame body.
    pub fn ask_for(&mut self, request: Request, record: &mut Recorder) -> Vec<u8> {
        let mut out = Vec::new();
        self.xid += 1;
        record.calls += 1;
        requests::encode(self.xid, &request, &mut out);
        let call = record.calls;
        let session = self.session;
        let cxid = self.xid;
        record.add(Event::Invoke { call, session, cxid, request: request.clone() });
        self.asked.push_back(Asked { call, xid: cxid, at_ms: record.now_ms, request });
        self.sent(record.now_ms);
        out
    }

    fn sent(&mut self, now_ms: i64) {
        if self.waits() <= 1 {
            self.take_patience(now_ms);
        }
        self.sent_ms = now_ms;
    }

    /// Decides whether to disconnect with a write in flight. This is more likely at low xids, so
    /// that the next connection reuses the xid of that write.
    pub fn moves_on(&self, rng: &mut Rng) -> bool {
        self.manner != Manner::Settled
            && self.asked.back().is_some_and(|asked| asked.request.is_write())
            && rng.one_in(if self.xid <= 3 { 3 } else { 20 })
    }

    /// Returns whether a request to close the session is pending.
    pub fn closes(&self) -> bool {
        self.asked.back().is_some_and(|asked| matches!(asked.request, Request::Close))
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

    /// Returns the requests that restore the client's watches on a new connection.
    pub fn greet(&mut self) -> Vec<Vec<u8>> {
        let mut frames = Vec::new();
        let mut lists: [Vec<_>; 5] = Default::default();
        for (path, kind) in &self.watches {
            let index = match kind {
                Left::Data => 0,
                Left::Exists => 1,
                Left::Children => 2,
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
                mirror.asked = Some(self.xid);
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
        frames
    }

    /// Handles the loss of the connection and discards the pending requests.
    pub fn disconnected(&mut self, record: &mut Recorder) {
        self.at = None;
        self.asked.clear();
        let was_open = std::mem::replace(&mut self.phase, Phase::Away) == Phase::Open;
        if (was_open || self.is_early) && self.session != 0 {
            record.add(Event::Detached { session: self.session });
        }
        if let Some(mirror) = &mut self.mirror {
            mirror.detached();
        }
    }

    /// Resets the session state after the session has closed or expired.
    fn lost(&mut self) {
        self.session = 0;
        self.shared = false;
        self.last_zxid = 0;
        self.xid = 0;
        self.timeout_ms = self.wanted_ms;
        self.watches.clear();
        self.known.clear();
        if let Some(mirror) = &mut self.mirror {
            mirror.over();
        }
    }

    /// Processes frames received from the server.
    ///
    /// # Errors
    /// Fails if the server violated the protocol.
    pub fn take(&mut self, mut bytes: &[u8], record: &mut Recorder) -> Result<Taken, String> {
        let mut action = Taken::Fine;
        while let frame::Cut::Frame { length } = frame::cut(bytes, 1 << 20) {
            let body = &bytes[4..4 + length];
            bytes = &bytes[4 + length..];
            match self.take_frame(body, record)? {
                Taken::Fine => {}
                Taken::Say => action = Taken::Say,
                Taken::Close => return Ok(Taken::Close),
            }
        }
        if bytes.is_empty() { Ok(action) } else { Err("received an incomplete frame".to_owned()) }
    }

    fn take_frame(&mut self, body: &[u8], record: &mut Recorder) -> Result<Taken, String> {
        let mut reader = Reader::new(body);
        if self.phase == Phase::Connecting {
            return self.opened(&mut reader, record);
        }
        let header = ReplyHeader::decode(&mut reader).map_err(|error| error.to_string())?;
        match header.xid {
            xid::NOTIFICATION => self.told(&header, &mut reader, record)?,
            number if self.mirror.as_ref().is_some_and(|mirror| mirror.asked == Some(number)) => {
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
        Ok(Taken::Fine)
    }

    fn opened(&mut self, reader: &mut Reader<'_>, record: &mut Recorder) -> Result<Taken, String> {
        let response = ConnectResponse::decode(reader).map_err(|error| error.to_string())?;
        if response.session_id == 0 {
            if self.session == 0 {
                return Err("the server reported a new session as expired".to_owned());
            }
            self.expired += 1;
            // A local session is unknown to other servers, so a refusal does not prove expiry.
            if self.shared {
                record.add(Event::Expired { session: self.session });
            }
            self.lost();
            return Ok(Taken::Close);
        }

        if self.session != 0 && response.session_id != self.session {
            let asked = self.session;
            let given = response.session_id;
            return Err(format!("asked to resume session {asked:#x} but got {given:#x}"));
        }

        self.limited = response.read_only == Some(true);
        if self.limited && !self.reads_only {
            return Err("a read-only server accepted a client that needs to write".to_owned());
        }
        self.shared |= !self.locally && !self.limited;
        if self.limited {
            record.limited.insert(response.session_id);
        }

        self.moved += u64::from(self.session != 0);
        self.session = response.session_id;
        self.timeout_ms = response.timeout_ms;
        self.phase = Phase::Open;
        record
            .add(Event::Attached { session: self.session, timeout_ms: response.timeout_ms.into() });
        Ok(Taken::Say)
    }

    fn told(
        &mut self,
        header: &ReplyHeader,
        reader: &mut Reader<'_>,
        record: &mut Recorder,
    ) -> Result<(), String> {
        let notification = WatcherEvent::decode(reader).map_err(|error| error.to_string())?;
        let (touch, triggered): (_, &[Left]) = match notification.kind {
            event::CREATED => (Touch::Created, &[Left::Data, Left::Exists]),
            event::DATA_CHANGED => (Touch::Data, &[Left::Data, Left::Exists]),
            event::DELETED => (Touch::Deleted, &[Left::Data, Left::Exists, Left::Children]),
            event::CHILDREN_CHANGED => (Touch::Children, &[Left::Children]),
            kind => return Err(format!("unknown watch event type {kind}")),
        };

        let mut watched = false;
        for kind in triggered {
            watched |= self.watches.remove(&(notification.path.clone(), *kind));
        }
        if let Some(mirror) = &mut self.mirror {
            return mirror.told(header.zxid.0, touch, notification.path);
        }

        let zxid = (header.zxid.0 > 0).then_some(header.zxid.0);
        // A client that restores several watches of a deleted znode gets one event for each; the
        // first event consumes them all, and libraries drop the rest.
        if zxid.is_none() && !watched && touch == Touch::Deleted {
            return Ok(());
        }
        record.add(Event::Watch { session: self.session, zxid, touch, path: notification.path });
        Ok(())
    }

    fn answered(
        &mut self,
        header: &ReplyHeader,
        reader: &mut Reader<'_>,
        record: &mut Recorder,
    ) -> Result<Taken, String> {
        let pending = self.asked.pop_front().ok_or("received a reply with no request pending")?;
        if header.xid != pending.xid {
            return Err(format!(
                "received a reply with xid {}, expected {}",
                header.xid, pending.xid
            ));
        }

        self.answered += 1;
        self.take_patience(record.now_ms);
        let reply = requests::decode(&pending.request, header, reader);
        let reply = reply.map_err(|error| format!("{:?}: {error}", pending.request))?;
        let reads =
            pending.request.read_path().is_some() || matches!(pending.request, Request::Close);
        if self.limited && !reads && reply != Reply::Failed(Code::NOT_READ_ONLY) {
            return Err(format!(
                "a read-only server answered {:?} with {reply:?}",
                pending.request
            ));
        }

        if header.zxid.0 > 0 {
            self.last_zxid = self.last_zxid.max(header.zxid.0);
        }
        self.learn(&pending.request, &reply);
        record.add(Event::Return { call: pending.call, zxid: header.zxid.0, reply });
        if matches!(pending.request, Request::Close) {
            record.add(Event::Detached { session: self.session });
            self.lost();
            return Ok(Taken::Close);
        }
        Ok(Taken::Fine)
    }

    /// Records the znode versions and watches that result from a reply.
    fn learn(&mut self, request: &Request, reply: &Reply) {
        // A session that has an ephemeral is global.
        self.shared |= match (request, reply) {
            (Request::Change(change), Reply::Changed(_)) => change.is_ephemeral(),
            (Request::Multi(changes), Reply::Multi(_)) => changes.iter().any(Change::is_ephemeral),
            _ => false,
        };

        let missing = *reply == Reply::Failed(Code::NO_NODE);
        if let Some((path, true)) = request.read_path() {
            let watch_kind = match (request, reply) {
                (Request::Exists(..), Reply::Failed(_)) if missing => Some(Left::Exists),
                (_, Reply::Failed(_)) => None,
                (Request::Children(..), _) => Some(Left::Children),
                _ => Some(Left::Data),
            };
            if let Some(kind) = watch_kind {
                self.watches.insert((path.to_owned(), kind));
            }
        }

        match (request, reply) {
            (_, Reply::Changed(Answer::Created(path, _))) => self.know(path.clone(), 0),
            (Request::GetData(path, _) | Request::Exists(path, _), _) if missing => {
                self.known.remove(path);
            }
            (Request::GetData(path, _), Reply::Data(_, stat)) => {
                self.know(path.clone(), stat.version);
            }
            (Request::Exists(path, _), Reply::Stat(stat)) => self.know(path.clone(), stat.version),
            _ => {}
        }
    }

    fn know(&mut self, path: String, version: i32) {
        if self.known.len() >= 12 {
            self.known.pop_first();
        }
        self.known.insert(path, version);
    }
}
