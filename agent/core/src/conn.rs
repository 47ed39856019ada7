//! A client's connection in the core: identities, the order of replies, and the figures of `cons`.

use std::collections::VecDeque;
use std::net::IpAddr;

use zk_wire::header::RequestHeader;
use zk_wire::{Code, Id, Op, Zxid};

use crate::ids::Client;
use crate::time::Now;

/// Above this many waiting requests the connection is not read.
pub const WAITING_MAX: usize = 4096;
/// The same for their bytes, with those that their replies will have.
pub const WAITING_BYTES_MAX: usize = 1 << 20;
/// Identities of a connection, at most. A learner sends them to the leader with each write.
pub const IDS_MAX: usize = 1024;
/// The same for their bytes.
pub const ID_BYTES_MAX: usize = 256 << 10;

/// How far a connection has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    /// The client has sent nothing yet.
    Fresh,
    /// The session is being created.
    Opening,
    /// Requests are answered.
    Open,
    /// A long list is being encoded for it. Its later requests are parked.
    Listing,
    /// The reply to its closeSession waits for the last txn of the session. Requests are ignored.
    Ending,
    /// Further frames are ignored.
    Closing,
}

/// The progress of a connection's handshake.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Handshake {
    /// The session is not known to exist yet.
    Pending,
    /// The client has resumed its session, and the response waits for earlier writes.
    Accepted,
    /// The response has been sent.
    Answered,
}

/// What a member knows about the leader's timer for a connection's session, on the monotonic clock.
#[derive(Clone, Copy, Debug)]
pub struct SessionLease {
    /// When the client last sent a frame.
    pub heard_ms: i64,
    /// The leader has renewed the session at this time or later.
    renewed_ms: i64,
    /// The leader does not expire the session before this time.
    pub expires_ms: i64,
}

impl SessionLease {
    const UNKNOWN: SessionLease =
        SessionLease { heard_ms: i64::MIN, renewed_ms: i64::MIN, expires_ms: i64::MIN };

    /// Records a renewal that happened at `at_ms` or later.
    pub fn renew(&mut self, at_ms: i64, timeout_ms: i32) {
        self.renewed_ms = self.renewed_ms.max(at_ms);
        self.expires_ms = self.expires_ms.max(at_ms + i64::from(timeout_ms));
    }

    /// Whether the client has shown a sign of life that the leader may not know of.
    pub fn has_unconfirmed_activity(&self) -> bool {
        self.heard_ms > self.renewed_ms
    }
}

/// Which servers know a connection's session.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SessionScope {
    /// All of them.
    Global,
    /// This server only.
    Local,
    /// It was local, and its createSession is pending.
    Upgrading,
    /// None: it was local and has ended, and its last reply is waiting.
    Ended,
}

/// A request that waits for its reply.
#[derive(Debug)]
pub enum Waiting {
    /// A write; it is answered when its txn is applied.
    Write,
    /// A sync that a leader has not confirmed, with its frame.
    Sync(Box<[u8]>),
    /// A request that is answered after the earlier ones, with the bytes that its reply is expected to have.
    Frame(Box<[u8]>, usize),
    /// The same, with a code that is already known, and no body.
    Refused(RequestHeader, Code),
}

impl Waiting {
    /// Lets a sync be answered like a read. Returns false for anything else.
    pub fn confirm(&mut self) -> bool {
        let Waiting::Sync(frame) = self else { return false };
        *self = Waiting::Frame(std::mem::take(frame), 0);
        true
    }
}

/// What `cons` shows of a connection. Times in ms.
#[derive(Clone, Debug, Default)]
pub struct ConnStats {
    /// Frames received.
    pub received: u64,
    /// Frames sent.
    pub sent: u64,
    /// Four letters of the last operation, `None` before the first.
    pub last_op: Option<&'static str>,
    /// Xid of the last request.
    pub last_cxid: i64,
    /// Zxid in the last reply.
    pub last_zxid: i64,
    /// When the last reply went out, on the monotonic clock.
    pub last_response_ms: i64,
    /// Wall clock when the connection was made.
    pub established_ms: i64,
    /// Latency of the last request.
    pub last_latency_ms: i64,
    /// Smallest latency; 0 until `crst`, as in Apache's server.
    pub min_latency_ms: i64,
    /// Largest latency.
    pub max_latency_ms: i64,
    /// Requests measured.
    pub count: u64,
    /// Sum of their latencies.
    pub total_latency_ms: i64,
}

impl ConnStats {
    /// Counts a reply.
    #[inline]
    pub fn answered(&mut self, now: Now, arrived_ms: i64, op: &'static str, xid: i32, zxid: Zxid) {
        let latency_ms = now.mono_ms - arrived_ms;
        self.sent += 1;
        self.count += 1;
        self.last_op = Some(op);
        self.last_cxid = i64::from(xid);
        self.last_zxid = zxid.0;
        self.last_response_ms = now.mono_ms;
        self.last_latency_ms = latency_ms;
        self.min_latency_ms = self.min_latency_ms.min(latency_ms);
        self.max_latency_ms = self.max_latency_ms.max(latency_ms);
        self.total_latency_ms += latency_ms;
    }

    /// Resets the counters, for `crst`.
    pub fn reset(&mut self) {
        let established_ms = self.established_ms;
        *self = ConnStats {
            established_ms,
            last_op: Some("NA"),
            last_cxid: -1,
            last_zxid: -1,
            min_latency_ms: i64::MAX,
            ..ConnStats::default()
        };
    }
}

/// A connection.
#[derive(Debug)]
pub struct Conn {
    /// Its number, and which use of that number it is.
    pub client: Client,
    /// The client's address.
    pub peer: IpAddr,
    /// Its identities; they are only ever added.
    pub ids: Vec<Id>,
    /// How far it has come.
    pub phase: Phase,
    /// In a stall, the handshake is answered while the phase is still `Opening`.
    pub handshake: Handshake,
    /// For how long its session is safe from expiry.
    pub lease: SessionLease,
    /// Its session, 0 before there is one.
    pub session: i64,
    /// Which servers know the session.
    pub scope: SessionScope,
    /// The session's slot in the global or the local table.
    pub slot: u32,
    /// Negotiated timeout in ms.
    pub timeout_ms: i32,
    /// Whether the client's handshake had the readOnly byte.
    pub says_read_only: bool,
    /// The order of replies. While it is empty, a read is answered at once.
    pub waiting: VecDeque<Waiting>,
    /// Syncs that a later write has confirmed, and whose own confirmation will still arrive.
    pub syncs_passed: u32,
    /// Bytes of the frames that wait, here or in the throttle, and of their expected replies.
    pub waiting_bytes: usize,
    /// The largest of its writes that wait and may not be pending at this server yet.
    pub write_bytes: usize,
    /// Requests that wait in the throttle.
    pub throttled: usize,
    /// Requests with an xid above 0 that are not answered.
    pub outstanding: u32,
    /// The xid of the SASL token that the shell is checking.
    pub sasl_xid: Option<i32>,
    /// Its session has a newer connection to another server.
    pub has_moved: bool,
    /// Whether reading is paused.
    pub paused: bool,
    /// For `cons`.
    pub stats: ConnStats,
}

impl Conn {
    /// A connection that was just made.
    pub fn new(client: Client, peer: IpAddr, wall_ms: i64) -> Conn {
        let stats = ConnStats {
            established_ms: wall_ms,
            last_cxid: -1,
            last_zxid: -1,
            ..ConnStats::default()
        };
        Conn {
            client,
            peer,
            ids: vec![Id::new("ip", &peer.to_string())],
            phase: Phase::Fresh,
            handshake: Handshake::Pending,
            lease: SessionLease::UNKNOWN,
            session: 0,
            scope: SessionScope::Global,
            slot: 0,
            timeout_ms: 0,
            says_read_only: false,
            waiting: VecDeque::new(),
            syncs_passed: 0,
            waiting_bytes: 0,
            write_bytes: 0,
            throttled: 0,
            outstanding: 0,
            sasl_xid: None,
            has_moved: false,
            paused: false,
            stats,
        }
    }

    /// Adds an identity unless it is there.
    pub fn add_id(&mut self, id: Id) {
        if !self.ids.contains(&id) {
            self.ids.push(id);
        }
    }

    /// Whether it has more identities than it may have.
    pub fn has_too_many_ids(&self) -> bool {
        let bytes = self.ids.iter().map(|id| id.id().len());
        self.ids.len() > IDS_MAX || bytes.sum::<usize>() > ID_BYTES_MAX
    }

    /// Queues a frame after the waiting requests.
    pub fn park(&mut self, frame: &[u8], reply_bytes: usize) {
        self.waiting_bytes += frame.len() + reply_bytes;
        self.waiting.push_back(Waiting::Frame(frame.into(), reply_bytes));
    }

    /// A write is about to wait.
    #[inline]
    pub fn note_write(&mut self, bytes: usize) {
        let is_first = self.waiting.is_empty() && self.throttled == 0;
        self.write_bytes = if is_first { bytes } else { self.write_bytes.max(bytes) };
    }

    /// Whether so much waits that no more should be read.
    pub fn is_full(&self) -> bool {
        self.waiting.len() + self.throttled > WAITING_MAX || self.waiting_bytes > WAITING_BYTES_MAX
    }
}

/// The four letters by which `cons` names an operation.
pub fn letters(op: Op) -> &'static str {
    match op {
        Op::PING => "PING",
        Op::CREATE | Op::CREATE2 | Op::CREATE_CONTAINER | Op::CREATE_TTL | Op::RESTORE_ZNODE => {
            "CREA"
        }
        Op::DELETE | Op::DELETE_CONTAINER => "DELE",
        Op::EXISTS => "EXIS",
        Op::GET_DATA => "GETD",
        Op::SET_DATA => "SETD",
        Op::GET_ACL => "GETA",
        Op::SET_ACL => "SETA",
        Op::GET_CHILDREN | Op::GET_CHILDREN2 => "GETC",
        Op::GET_ALL_CHILDREN_NUMBER => "GETACN",
        Op::SYNC => "SYNC",
        Op::MULTI => "MULT",
        Op::MULTI_READ => "MLTR",
        Op::RECONFIG => "RECO",
        Op::CHECK => "CHEC",
        Op::CHECK_WATCHES => "CHKW",
        Op::REMOVE_WATCHES => "REMW",
        Op::SET_WATCHES => "SETW",
        Op::SET_WATCHES2 => "STW2",
        Op::ADD_WATCH => "ADDW",
        Op::GET_EPHEMERALS => "GETE",
        Op::WHO_AM_I => "HOMI",
        Op::CLOSE_SESSION => "CLOS",
        Op::CREATE_SESSION => "SESS",
        _ => "NA",
    }
}
