//! A workload client that sends random requests on one session and records the results.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::TcpStream;
use std::sync::Arc;
use std::time::Duration;

use zk_wire::connect::{ConnectRequest, ConnectResponse};
use zk_wire::header::xid;
use zk_wire::{Code, Op, Reader};

use super::call;
use super::shared::{WorkloadPlan, WorkloadState};
use crate::drive::model::{ChangeResult, TreeChange};
use crate::history::record::ZnodeChange;
use crate::history::{RecordedEvent, RecordedReply, RecordedRequest};
use crate::raw::{self, RawConnection, new_session};
use crate::record;
use crate::rng::Rng;

/// Znodes that all clients compete for.
const PATHS: [&str; 8] = ["/a", "/b", "/a/x", "/a/y", "/b/x", "/a/x/z", "/c", "/b/x/y"];

/// The number of writes after which the clients switch to a new set of znodes. This keeps the
/// operations per znode few enough for the linearizability search to finish.
const ERA_WRITES: u64 = 1500;

/// How long a client waits for a response before it tries another server.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(3);

/// The delay between connection attempts.
const RETRY_DELAY: Duration = Duration::from_millis(20);

/// The maximum number of pipelined requests.
const BATCH_MAX: usize = 4;

/// The number of sequential znodes that a client creates before it starts deleting them.
const SEQUENTIAL_MAX: usize = 8;

/// The watch types that a client tracks separately, depending on the request that set the watch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum TrackedWatch {
    Data,
    Exists,
    Children,
}

/// Indicates that the connection was lost or should be closed.
struct ConnectionEnded;

#[derive(Debug)]
pub struct WorkloadClient {
    shared: Arc<WorkloadState>,
    number: usize,
    is_reader: bool,
    rng: Rng,
    timeout_ms: i32,
    create2_in_multi: bool,
    session: Option<ConnectResponse>,
    cxid: i32,
    /// The call ID, xid and request of each unanswered call, in the order sent.
    pending: VecDeque<(u64, i32, RecordedRequest)>,
    watches: BTreeSet<(String, TrackedWatch)>,
    /// Paths with more than one type of restored watch. The server reports a deletion once for each
    /// type, but the client records it only once.
    expected_duplicates: Vec<String>,
    /// The highest zxid seen in a reply.
    last_zxid: i64,
    /// The last observed version of each znode.
    versions: BTreeMap<String, i32>,
    sequential_paths: Vec<String>,
}

impl WorkloadClient {
    /// Creates a client that does not have a session yet.
    pub fn new(shared: Arc<WorkloadState>, number: usize, plan: &WorkloadPlan) -> WorkloadClient {
        WorkloadClient {
            shared,
            number,
            is_reader: number < plan.readers,
            rng: Rng::new(plan.seed.wrapping_mul(1000) + number as u64),
            timeout_ms: plan.timeout_ms,
            create2_in_multi: plan.create2_in_multi && number < plan.readers,
            session: None,
            cxid: 0,
            pending: VecDeque::new(),
            watches: BTreeSet::new(),
            expected_duplicates: Vec::new(),
            last_zxid: 0,
            versions: BTreeMap::new(),
            sequential_paths: Vec::new(),
        }
    }

    /// Sends requests to randomly chosen servers until the workload is stopped.
    pub fn run(&mut self) {
        while !self.shared.stopped() {
            let index = self.rng.below(self.shared.servers.len());
            let server = &self.shared.servers[index];
            if self.shared.paused() || !server.serves(self.is_reader) {
                std::thread::sleep(RETRY_DELAY);
                continue;
            }
            let Ok(stream) = TcpStream::connect_timeout(&server.address(), RESPONSE_TIMEOUT) else {
                std::thread::sleep(RETRY_DELAY);
                continue;
            };
            let mut raw = RawConnection::from_stream(stream);
            let Ok(session) = self.attach(&mut raw) else {
                std::thread::sleep(RETRY_DELAY);
                continue;
            };

            // This call returns only when the connection is finished, so the error is expected.
            let _ = self.send_batches(&mut raw, index);
            self.pending.clear();
            self.shared.record(RecordedEvent::Detached { session });
        }
    }

    /// Creates or resumes the session and restores its watches. Returns the session ID.
    fn attach(&mut self, raw: &mut RawConnection) -> Result<i64, ConnectionEnded> {
        let old = self.session.clone();
        let mut request =
            ConnectRequest { last_zxid_seen: self.last_zxid, ..new_session(self.timeout_ms) };
        if let Some(old) = &old {
            request.session_id = old.session_id;
            request.password = Some(&old.password[..]);
        }
        let mut body = Vec::new();
        request.encode(&mut body);
        raw.send_frame(&body);

        let frame = raw
            .frame_within(RESPONSE_TIMEOUT)
            .map_err(|_| ConnectionEnded)?
            .ok_or(ConnectionEnded)?;
        let session =
            ConnectResponse::decode(&mut Reader::new(&frame)).expect("invalid connect response");
        let session_id = session.session_id;
        if session_id == 0 {
            if let Some(old) = old {
                self.shared.record(RecordedEvent::Expired { session: old.session_id });
            }
            self.forget_session();
            return Err(ConnectionEnded);
        }

        if old.is_none() {
            self.cxid = 0;
        }
        let timeout_ms = i64::from(session.timeout_ms);
        self.session = Some(session);
        self.shared.record(RecordedEvent::Attached { session: session_id, timeout_ms });
        self.expected_duplicates.clear();
        if !self.watches.is_empty() {
            self.send_watches(raw);
        }
        Ok(session_id)
    }

    /// Discards the state of a session that was closed or has expired.
    fn forget_session(&mut self) {
        self.session = None;
        self.watches.clear();
    }

    /// Restores the watches from the previous connection.
    fn send_watches(&mut self, raw: &mut RawConnection) {
        let paths: Vec<&String> = self.watches.iter().map(|(path, _)| path).collect();
        let duplicates = paths.windows(2).filter(|pair| pair[0] == pair[1]);
        self.expected_duplicates = duplicates.map(|pair| pair[0].clone()).collect();
        let list = |kind: TrackedWatch| -> Vec<&str> {
            let matching = self.watches.iter().filter(|(_, watch)| *watch == kind);
            matching.map(|(path, _)| path.as_str()).collect()
        };
        let lists =
            [list(TrackedWatch::Data), list(TrackedWatch::Exists), list(TrackedWatch::Children)];
        let lists: Vec<&[&str]> = lists.iter().map(Vec::as_slice).collect();
        let record = record::set_watches(self.last_zxid, &lists);
        raw.send_request(xid::SET_WATCHES, Op::SET_WATCHES, &record);
    }

    fn send_batches(
        &mut self,
        raw: &mut RawConnection,
        index: usize,
    ) -> Result<(), ConnectionEnded> {
        loop {
            let leave = self.rng.one_in(150) || !self.shared.servers[index].serves(self.is_reader);
            if leave || self.shared.paused() {
                return Err(ConnectionEnded);
            }

            for _ in 0..=self.rng.below(BATCH_MAX) {
                let request = self.request();
                let close = matches!(request, RecordedRequest::Close);
                self.send_request(raw, request);
                if close {
                    break;
                }
            }
            while !self.pending.is_empty() {
                self.receive_frame(raw)?;
            }
            std::thread::sleep(Duration::from_micros(self.rng.below(8000) as u64));
        }
    }

    fn send_request(&mut self, raw: &mut RawConnection, request: RecordedRequest) {
        let session = self.session.as_ref().expect("a connected client has a session").session_id;
        self.cxid += 1;
        let call = self.shared.next_call_id();
        let cxid = self.cxid;
        let (op, record) = call::encode(&request);
        self.pending.push_back((call, cxid, request.clone()));
        self.shared.record(RecordedEvent::Invoke { call, session, cxid, request });
        raw.send_request(cxid, op, &record);
    }

    /// Reads and handles the next frame.
    fn receive_frame(&mut self, raw: &mut RawConnection) -> Result<(), ConnectionEnded> {
        let frame = raw
            .frame_within(RESPONSE_TIMEOUT)
            .map_err(|_| ConnectionEnded)?
            .ok_or(ConnectionEnded)?;
        let reply = raw::RawReply::parse(&frame);
        if reply.event().is_some() {
            self.on_event(&reply);
            return Ok(());
        }
        if reply.header.xid == xid::SET_WATCHES {
            self.expected_duplicates.clear();
            return Ok(());
        }

        let (call, cxid, request) =
            self.pending.pop_front().expect("received a reply without a pending request");
        let server = raw.peer();
        assert_eq!(
            reply.header.xid, cxid,
            "wrong xid in the reply to {request:?} from {server:?}; still pending: {:?}",
            self.pending
        );
        let zxid = reply.header.zxid.0;
        let answer = call::decode(&request, &reply);
        self.track_reply(&request, &answer);
        self.last_zxid = self.last_zxid.max(zxid);
        self.shared.record(RecordedEvent::Return { call, zxid, reply: answer.clone() });

        match (request, answer) {
            (RecordedRequest::Close, _) => {
                self.forget_session();
                Err(ConnectionEnded)
            }
            (_, RecordedReply::Failed(Code::SESSION_EXPIRED | Code::SESSION_MOVED)) => {
                Err(ConnectionEnded)
            }
            _ => Ok(()),
        }
    }

    fn on_event(&mut self, reply: &raw::RawReply) {
        let event = reply.event().expect("the caller checked that this is a watch event");
        let (touch, kinds): (ZnodeChange, &[TrackedWatch]) = match event.kind {
            1 => (ZnodeChange::Created, &[TrackedWatch::Data, TrackedWatch::Exists]),
            2 => (
                ZnodeChange::Deleted,
                &[TrackedWatch::Data, TrackedWatch::Exists, TrackedWatch::Children],
            ),
            3 => (ZnodeChange::Data, &[TrackedWatch::Data, TrackedWatch::Exists]),
            4 => (ZnodeChange::Children, &[TrackedWatch::Children]),
            other => panic!("unknown watch event type {other}"),
        };
        let mut was_watched = false;
        for kind in kinds {
            was_watched |= self.watches.remove(&(event.path.clone(), *kind));
        }
        let duplicate = self.expected_duplicates.iter().position(|path| *path == event.path);
        if let Some(duplicate) = duplicate
            && matches!(touch, ZnodeChange::Deleted)
            && !was_watched
        {
            self.expected_duplicates.remove(duplicate);
            return;
        }

        let session = self.session.as_ref().expect("a connected client has a session").session_id;
        let zxid = Some(reply.header.zxid.0).filter(|zxid| *zxid > 0);
        self.shared.record(RecordedEvent::Watch { session, zxid, touch, path: event.path });
    }

    /// Remembers the watches, versions and sequential znodes on which later requests depend.
    fn track_reply(&mut self, request: &RecordedRequest, answer: &RecordedReply) {
        if let Some((path, true)) = request.read_path() {
            let absent = *answer == RecordedReply::Failed(Code::NO_NODE);
            let watch = match request {
                RecordedRequest::Exists(..) if absent => Some(TrackedWatch::Exists),
                _ if matches!(answer, RecordedReply::Failed(_)) => None,
                RecordedRequest::Children(..) => Some(TrackedWatch::Children),
                _ => Some(TrackedWatch::Data),
            };
            if let Some(watch) = watch {
                self.watches.insert((path.to_owned(), watch));
            }
        }

        let read = request.read_path().map(|(path, _)| path.to_owned());
        match (answer, read) {
            (
                RecordedReply::Data(_, stat)
                | RecordedReply::Stat(stat)
                | RecordedReply::Children(_, stat),
                Some(path),
            ) => {
                self.versions.insert(path, stat.version);
            }
            (RecordedReply::Changed(ChangeResult::Changed(stat)), _) => {
                if let RecordedRequest::Change(TreeChange::SetData(path, ..)) = request {
                    self.versions.insert(path.clone(), stat.version);
                }
            }
            (RecordedReply::Changed(ChangeResult::Created(path, _)), _)
                if path.ends_with(|c: char| c.is_ascii_digit()) =>
            {
                self.sequential_paths.push(path.clone());
            }
            _ => {}
        }
    }

    /// Picks one of the paths that all clients are currently using.
    fn path(&mut self) -> String {
        let era = self.shared.done() / ERA_WRITES;
        // A name that ends in a digit would look like a sequential znode.
        let (top, rest) = self.rng.pick(&PATHS).split_at(2);
        format!("{top}{era}e{rest}")
    }

    fn change(&mut self) -> TreeChange {
        let path = self.path();
        let data = Some(format!("{}-{}-{}", self.number, self.cxid, path).into_bytes());
        let known_version = self.versions.get(&path).copied().unwrap_or(0);
        let version = *self.rng.weighted(&[(4, -1), (3, known_version), (1, known_version + 1)]);
        match self.rng.below(10) {
            0..=2 => TreeChange::Create(Op::CREATE, path, data, 0, -1),
            3 => TreeChange::Create(Op::CREATE2, path, data, 1, -1),
            4 if self.sequential_paths.len() < SEQUENTIAL_MAX => {
                TreeChange::Create(Op::CREATE, format!("{path}/n-"), data, 2, -1)
            }
            4 => TreeChange::Delete(self.sequential_paths.remove(0), -1),
            5..=6 => TreeChange::Delete(path, version),
            _ => TreeChange::SetData(path, data, version),
        }
    }

    fn request(&mut self) -> RecordedRequest {
        if self.rng.one_in(500) {
            return RecordedRequest::Close;
        }
        let path = self.path();
        let watch = self.rng.one_in(2);
        match self.rng.below(if self.is_reader { 20 } else { 9 }) {
            0..=6 => RecordedRequest::Change(self.change()),
            7 => {
                let count = 1 + self.rng.below(3);
                let mut changes: Vec<TreeChange> = (0..count).map(|_| self.change()).collect();
                for change in &mut changes {
                    if let TreeChange::Create(op, ..) = change
                        && !self.create2_in_multi
                    {
                        *op = Op::CREATE;
                    }
                }
                if self.rng.one_in(2) {
                    changes.insert(0, TreeChange::Check(path, -1));
                }
                RecordedRequest::Multi(changes)
            }
            8..=9 => RecordedRequest::Sync,
            10..=13 => RecordedRequest::GetData(path, watch),
            14..=15 => RecordedRequest::Exists(path, watch),
            _ => RecordedRequest::Children(path, watch),
        }
    }
}
