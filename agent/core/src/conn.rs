//! The core's state for one client connection: its identities, reply queue and statistics.

use std::collections::VecDeque;
use std::net::IpAddr;

use zk_wire::connect::PASSWORD_BYTES;
use zk_wire::header::RequestHeader;
use zk_wire::{Code, Id, Op, Zxid, keeper};

use crate::ids::ClientHandle;
use crate::pending::UnappliedWrite;
use crate::request::estimate::ReplySizeEstimator;
use crate::time::Now;
use crate::tree::DataTree;

/// The server stops reading from a connection that has more than this many waiting requests.
pub const WAITING_MAX: usize = 4096;
/// The size of the waiting requests and expected replies that a connection may always have. Beyond
/// it, the connection draws on a limit that all connections share.
pub const WAITING_BYTES_MAX: usize = 1 << 20;
/// The maximum number of identities per connection. A learner forwards them with every write.
pub const IDS_MAX: usize = 1024;
/// The maximum total size of a connection's identities.
pub const ID_BYTES_MAX: usize = 256 << 10;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConnPhase {
    /// The client has sent nothing yet.
    Fresh,
    /// The session is being created.
    Opening,
    /// The session is established, and requests are being processed.
    Open,
    /// A long list is being encoded for the client. Later requests are queued.
    Listing,
    /// The closeSession reply is waiting for the session's last transaction. Requests are ignored.
    Ending,
    /// The connection is being closed, and further frames are ignored.
    Closing,
}

/// The progress of a connection's handshake.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HandshakeState {
    /// The session is not known to exist yet.
    Pending,
    /// The client has resumed its session, and the response waits for earlier writes.
    Accepted,
    /// The response has been sent.
    Answered,
}

/// A member's view of the leader's expiry timer for a session. Times use the monotonic clock.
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

    /// Returns whether the client has been active since the last confirmed renewal.
    pub fn has_unconfirmed_activity(&self) -> bool {
        self.heard_ms > self.renewed_ms
    }
}

/// The password that a connection was sent.
#[derive(Clone, Copy, Debug)]
pub struct IssuedPassword {
    /// The [ID](crate::session_key::SessionKey::id) of the key that the password was derived from.
    pub key_id: u64,
    /// The monotonic time of the response. A later request shows that the client has received it.
    pub sent_ms: i64,
    /// The time before which the connection is not closed, even if the password is outdated.
    pub kept_until_ms: i64,
    /// Whether the session has been counted as moved to this key.
    pub is_reported: bool,
}

/// The session that a client wants to resume, and the password that it presents.
#[derive(Debug)]
pub struct ResumeClaim {
    pub session: i64,
    pub password: [u8; PASSWORD_BYTES],
}

/// Describes which servers know about a connection's session.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SessionScope {
    /// All servers know about the session.
    Global,
    /// Only this server knows about the session.
    Local,
    /// The session is becoming global, and its createSession transaction is pending.
    Upgrading,
    /// The local session has ended, but its last reply has not been sent yet.
    Ended,
}

/// A request in a connection's reply queue.
#[derive(Debug)]
pub enum QueuedRequest {
    /// A write, which is answered when its transaction is applied.
    Write,
    /// A sync or a linearizable read that the leader has not confirmed yet, with the expected size
    /// of its reply.
    Sync(Box<[u8]>, usize),
    /// A request that only has to wait for earlier requests, with the expected size of its reply.
    Frame(Box<[u8]>, usize),
    /// A request that will be answered with this code and no body, after the earlier requests.
    Refused(RequestHeader, Code),
}

impl QueuedRequest {
    /// Returns the frame of a request that has not been executed yet.
    pub fn frame(&self) -> Option<&[u8]> {
        match self {
            QueuedRequest::Sync(frame, _) | QueuedRequest::Frame(frame, _) => Some(&frame[..]),
            QueuedRequest::Write | QueuedRequest::Refused(..) => None,
        }
    }

    /// Marks a sync as confirmed, so that it can be answered. Returns `false` for other requests.
    pub fn confirm(&mut self) -> bool {
        let QueuedRequest::Sync(frame, reply_bytes) = self else { return false };
        *self = QueuedRequest::Frame(std::mem::take(frame), *reply_bytes);
        true
    }
}

/// A create that has not been submitted, because its znode seems to exist already.
#[derive(Debug)]
pub struct DeferredCreate {
    pub request: UnappliedWrite,
    /// The number of identities that the connection had when it sent the create. Identities added
    /// later must not authorize it.
    pub identity_count: usize,
    pub body: Box<[u8]>,
}

/// The per-connection statistics that the `cons` command reports.
#[derive(Clone, Debug, Default)]
pub struct ConnStats {
    /// The number of frames received.
    pub received: u64,
    /// The number of frames sent.
    pub sent: u64,
    /// The abbreviated name of the last operation, if there has been one.
    pub last_op: Option<&'static str>,
    /// The xid of the last request.
    pub last_cxid: i64,
    /// The zxid in the last reply.
    pub last_zxid: i64,
    /// The monotonic time at which the last reply was sent.
    pub last_response_ms: i64,
    /// The wall-clock time at which the connection was established.
    pub established_ms: i64,
    pub last_latency_ms: i64,
    /// The lowest latency. As in ZooKeeper, it stays 0 until `crst` resets the statistics.
    pub min_latency_ms: i64,
    pub max_latency_ms: i64,
    /// The number of requests included in `total_latency_ms`.
    pub count: u64,
    pub total_latency_ms: i64,
}

impl ConnStats {
    /// Records a reply and its latency.
    #[inline]
    pub fn record_reply(
        &mut self,
        now: Now,
        arrived_ms: i64,
        op: &'static str,
        xid: i32,
        zxid: Zxid,
    ) {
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

    /// Resets the statistics for the `crst` command.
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

/// The protocol state of a client connection.
#[derive(Debug)]
pub struct ClientConn {
    pub client: ClientHandle,
    /// The client's address.
    pub peer: IpAddr,
    /// The client's authenticated identities. An identity is never removed.
    pub ids: Vec<Id>,
    /// Whether the client has presented a certificate on this connection.
    pub has_certificate: bool,
    /// The password in the handshake response, or `None` if no session has been granted.
    pub password: Option<IssuedPassword>,
    /// The resume whose password is judged again after a sync. Until then, there is no session.
    pub doubtful_resume: Option<Box<ResumeClaim>>,
    pub phase: ConnPhase,
    /// The handshake state. During a stall, the response is sent while `phase` is still `Opening`.
    pub handshake: HandshakeState,
    /// The period during which the leader is known not to expire the session.
    pub lease: SessionLease,
    /// The session ID, or 0 if there is no session yet.
    pub session: i64,
    pub scope: SessionScope,
    /// The session's slot in the global or the local table.
    pub slot: u32,
    /// The negotiated session timeout.
    pub timeout_ms: i32,
    /// Whether the client's handshake had the readOnly byte.
    pub has_read_only_flag: bool,
    /// Whether the client has received ClickHouse Keeper's feature flags on this connection.
    pub is_keeper: bool,
    pub uses_tls: bool,
    /// The unanswered requests, in reply order. If it is empty, reads are answered immediately.
    pub waiting: VecDeque<QueuedRequest>,
    /// The create that is waiting for a sync. It is the first entry and the only write in
    /// `waiting`, so its sync is the next to be confirmed after those in `syncs_passed`.
    pub deferred_create: Option<Box<DeferredCreate>>,
    /// Whether the latest write arrived while an earlier request was unanswered.
    pub is_pipelining: bool,
    /// The number of confirmations still expected for syncs that a later write made unnecessary.
    pub syncs_passed: u32,
    /// The total size of the queued and throttled requests and their expected replies.
    pub waiting_bytes: usize,
    /// The size of the largest waiting write, which may not be in the pending queue yet.
    pub write_bytes: usize,
    /// The number of requests that are waiting in the throttle.
    pub throttled: usize,
    /// The number of unanswered requests that have a positive xid.
    pub outstanding: u32,
    /// The xid of the SASL token that the shell is checking.
    pub sasl_xid: Option<i32>,
    /// Whether the session has a newer connection to another server.
    pub has_moved: bool,
    /// Whether a request was ignored because the session was closing. No later request may be
    /// executed, even if the close is never committed.
    pub has_ignored_request: bool,
    pub paused: bool,
    pub stats: ConnStats,
}

impl ClientConn {
    pub fn new(client: ClientHandle, peer: IpAddr, wall_ms: i64) -> ClientConn {
        let stats = ConnStats {
            established_ms: wall_ms,
            last_cxid: -1,
            last_zxid: -1,
            ..ConnStats::default()
        };
        ClientConn {
            client,
            peer,
            ids: vec![Id::new("ip", &peer.to_string())],
            has_certificate: false,
            password: None,
            doubtful_resume: None,
            phase: ConnPhase::Fresh,
            handshake: HandshakeState::Pending,
            lease: SessionLease::UNKNOWN,
            session: 0,
            scope: SessionScope::Global,
            slot: 0,
            timeout_ms: 0,
            has_read_only_flag: false,
            is_keeper: false,
            uses_tls: false,
            waiting: VecDeque::new(),
            deferred_create: None,
            is_pipelining: false,
            syncs_passed: 0,
            waiting_bytes: 0,
            write_bytes: 0,
            throttled: 0,
            outstanding: 0,
            sasl_xid: None,
            has_moved: false,
            has_ignored_request: false,
            paused: false,
            stats,
        }
    }

    /// Returns whether the handshake is complete and every request has been answered.
    pub fn is_idle(&self) -> bool {
        self.phase == ConnPhase::Open
            && self.waiting.is_empty()
            && self.throttled == 0
            && self.sasl_xid.is_none()
    }

    /// Adds an identity unless the connection already has it.
    pub fn add_id(&mut self, id: Id) {
        if !self.ids.contains(&id) {
            self.ids.push(id);
        }
    }

    /// Returns whether the identities exceed [`IDS_MAX`] or [`ID_BYTES_MAX`].
    pub fn has_too_many_ids(&self) -> bool {
        let bytes = self.ids.iter().map(|id| id.id().len());
        self.ids.len() > IDS_MAX || bytes.sum::<usize>() > ID_BYTES_MAX
    }

    /// Queues a frame after the waiting requests.
    pub fn park(&mut self, frame: &[u8], reply_bytes: usize) {
        self.waiting_bytes += frame.len() + reply_bytes;
        self.waiting.push_back(QueuedRequest::Frame(frame.into(), reply_bytes));
    }

    /// Queues a frame that also has to wait until the leader confirms a sync.
    pub fn park_until_confirmed(&mut self, frame: &[u8], reply_bytes: usize) {
        self.waiting_bytes += frame.len() + reply_bytes;
        self.waiting.push_back(QueuedRequest::Sync(frame.into(), reply_bytes));
    }

    /// Returns an estimator for this connection's reads, which assumes that `tree` does not change.
    #[inline]
    pub fn reply_estimator<'a>(&self, tree: &'a DataTree) -> ReplySizeEstimator<'a> {
        ReplySizeEstimator {
            tree,
            session: self.session,
            write_bytes: 0,
            is_keeper: self.is_keeper,
            bytes_max: usize::MAX,
        }
    }

    /// Records the size of a write that is about to be queued.
    #[inline]
    pub fn note_write(&mut self, bytes: usize) {
        let is_first = self.waiting.is_empty() && self.throttled == 0;
        self.write_bytes = if is_first { bytes } else { self.write_bytes.max(bytes) };
    }
}

/// Returns the abbreviation that the `cons` command uses for an operation.
pub fn op_abbreviation(op: Op) -> &'static str {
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
        _ if keeper::is_list(op) => "GETC",
        _ => "NA",
    }
}
