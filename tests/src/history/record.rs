//! Defines the records of a history: calls, replies, watch events and committed transactions.

use std::collections::{BTreeMap, BTreeSet};

use zk_wire::request::flags;
use zk_wire::{Code, Stat};

use crate::drive::model::{ChangeResult, TreeChange};
use crate::keeper::{self, EncodedOperation};

/// The maximum number of anomalies that are reported per rule. The earliest are the most useful.
pub const ANOMALIES_MAX: usize = 8;

/// A request that a client sent.
#[derive(Clone, Debug)]
pub enum RecordedRequest {
    /// A single change to the tree.
    Change(TreeChange),
    /// Several changes that are applied atomically.
    Multi(Vec<TreeChange>),
    /// A getData request with its path and watch flag.
    GetData(String, bool),
    /// An exists request with its path and watch flag.
    Exists(String, bool),
    /// A getChildren2 request with its path and watch flag.
    Children(String, bool),
    KeeperList(KeeperList),
    /// Keeper's multiRead, with at least one part.
    MultiRead(Vec<RecordedRequest>),
    /// A reconfig request with the server lines to add and the IDs to remove, both comma-separated.
    Reconfig(String, String),
    Sync,
    /// A closeSession request.
    Close,
}

impl RecordedRequest {
    /// Returns whether the request produces a transaction.
    pub fn is_write(&self) -> bool {
        !matches!(self, RecordedRequest::Sync) && self.read_path().is_none()
    }

    /// Returns the path and the watch flag if the request is a read. For a multiRead, this is the
    /// first path.
    pub fn read_path(&self) -> Option<(&str, bool)> {
        match self {
            RecordedRequest::GetData(path, watch)
            | RecordedRequest::Exists(path, watch)
            | RecordedRequest::Children(path, watch) => Some((path, *watch)),
            RecordedRequest::KeeperList(list) => Some((&list.path, list.watch)),
            RecordedRequest::MultiRead(reads) => Some((reads.first()?.read_path()?.0, false)),
            _ => None,
        }
    }
}

/// One of ClickHouse Keeper's two list requests.
#[derive(Clone, Debug)]
pub struct KeeperList {
    pub path: String,
    pub watch: bool,
    pub filter: u8,
    /// Whether to include stats and data, or `None` for the operation that has neither option.
    pub details: Option<[bool; 2]>,
}

impl KeeperList {
    pub fn encode(&self) -> EncodedOperation {
        match self.details {
            Some(details) => keeper::detailed_list(&self.path, self.watch, self.filter, details),
            None => keeper::filtered_list(&self.path, self.watch, self.filter),
        }
    }
}

/// The contents of a reply that a client received.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RecordedReply {
    /// The result of a single change.
    Changed(ChangeResult),
    /// The results of a successful multi.
    Multi(Vec<ChangeResult>),
    /// The index and error code of the change that made a multi fail.
    MultiFailed(usize, Code),
    /// The reply to getData or reconfig.
    Data(Option<Vec<u8>>, Stat),
    /// The reply to an exists request.
    Stat(Stat),
    /// The reply to getChildren2.
    Children(BTreeSet<String>, Stat),
    /// The results of a multiRead. For a Keeper list, the parts are `Children`, any `Stat`s and any
    /// `Data` with a default stat, each in the order of the sorted names.
    Parts(Vec<RecordedReply>),
    /// The reply to sync or closeSession.
    Done,
    /// The error code in the reply header.
    Failed(Code),
}

/// The kind of a watch event.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ZnodeChange {
    /// The znode was created.
    Created,
    /// The znode was deleted.
    Deleted,
    /// The znode's data was set.
    Data,
    /// A child of the znode was created or deleted.
    Children,
}

/// An action or observation of a client. The recorder assigns the call numbers.
#[derive(Clone, Debug)]
pub enum RecordedEvent {
    /// The client starts to send requests without waiting for the handshake's reply.
    Connecting { session: i64 },
    /// The session was opened, or resumed on a new connection.
    Attached {
        session: i64,
        /// The negotiated session timeout.
        timeout_ms: i64,
    },
    /// The connection was lost, so its outstanding requests will never be answered.
    Detached { session: i64 },
    /// The client learned that its session has expired.
    Expired { session: i64 },
    /// The client sent a request.
    Invoke {
        /// The unique number of the call.
        call: u64,
        session: i64,
        /// The xid, unique among the writes of the session.
        cxid: i32,
        request: RecordedRequest,
    },
    /// The client received a reply.
    Return {
        /// The number of the call.
        call: u64,
        /// The zxid of the reply header.
        zxid: i64,
        reply: RecordedReply,
    },
    /// The client received a watch event.
    Watch {
        session: i64,
        /// The zxid of the event, if the server sent one.
        zxid: Option<i64>,
        touch: ZnodeChange,
        path: String,
    },
}

/// A timestamped event. Entries are stored in real-time order.
#[derive(Clone, Debug)]
pub struct HistoryEntry {
    /// The time on the clock that the leaders also use (see [`CommittedTxn::time_ms`]).
    pub at_ms: i64,
    pub event: RecordedEvent,
}

impl HistoryEntry {
    /// Returns whether this entry reports an expired session to a client.
    pub fn is_expiry(&self) -> bool {
        matches!(self.event, RecordedEvent::Expired { .. })
    }
}

/// The kind of a committed transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CommittedKind {
    /// A client's write succeeded.
    Write,
    /// A client's write was rejected.
    Refused(Code),
    /// A session was created.
    Begin,
    /// A session started to close, which takes several transactions.
    Ending,
    /// These ephemeral znodes of a closing session were deleted.
    Swept(Vec<String>),
    /// A session was closed or expired.
    End,
    /// The server deleted this container or TTL znode by itself.
    Reaped(String),
    /// An operator changed the membership with a reconfig.
    Members,
    /// The session's client reconnected.
    Resume,
}

/// A committed transaction, which must be identical in the logs of all members.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CommittedTxn {
    pub zxid: i64,
    /// The session ID, or 0 for a transaction that the server initiated.
    pub session: i64,
    /// The xid of the request, or 0 for a session transaction.
    pub cxid: i32,
    /// The time on the leader's clock.
    pub time_ms: i64,
    pub kind: CommittedKind,
}

/// The record of a test run, as seen by the clients and in the transaction log.
#[derive(Clone, Debug, Default)]
pub struct ClientHistory {
    /// The client events, in real-time order.
    pub entries: Vec<HistoryEntry>,
    /// The committed transactions, in log order.
    pub txns: Vec<CommittedTxn>,
}

/// The optional guarantees to check, which either go beyond ZooKeeper's or depend on timing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CheckedGuarantees {
    /// A read after a `sync` shows everything that any client saw before the sync was called.
    pub linearizable_sync: bool,
    /// Every read shows everything that any client saw before the read was called.
    pub linearizable_reads: bool,
    /// A reply reflects every earlier write of its session that ever takes effect, even if that
    /// write's connection was lost.
    pub session_order: bool,
    /// How much earlier than its timeout a session may expire, counted from its last activity. If
    /// `None`, expiry times are not checked.
    pub expiry_slack_ms: Option<i64>,
}

/// A consistency rule that a history can violate.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ConsistencyRule {
    /// The history must be well formed. A violation is a bug in the recorder, not in the server.
    Malformed,
    /// The zxids in the log are strictly increasing.
    TxnOrder,
    /// A request is applied at most once.
    Once,
    /// Every write in the log was requested by a client.
    Invented,
    /// An acknowledged write is in the log, at the zxid of its reply.
    Durable,
    /// The reply to a write is consistent with the state of the tree before the write.
    Result,
    /// A read shows the tree as it was at its zxid.
    Read,
    /// All stats show the same time for the same zxid.
    Time,
    /// A write has a higher zxid than any that a client had seen before it was sent. A create that
    /// fails without a transaction, or a linearizable read, may also have an equal zxid.
    RealTime,
    /// A session's replies arrive in order, and their zxids never decrease.
    SessionOrder,
    /// A read after a sync is up to date.
    Sync,
    /// A session ends when it should, and does nothing afterward.
    SessionEnd,
    /// A watch event arrives before any reply that reflects the change.
    WatchMissed,
    /// Every watch event corresponds to a watch and a change.
    WatchUnexpected,
    /// Watch events arrive in the order of the changes.
    WatchOrder,
}

/// A violation of a rule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HistoryAnomaly {
    pub rule: ConsistencyRule,
    /// A description of the observed and the expected behavior.
    pub text: String,
}

impl std::fmt::Display for HistoryAnomaly {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{:?}: {}", self.rule, self.text)
    }
}

/// The anomalies that a check has found so far.
#[derive(Debug, Default)]
pub struct AnomalyList(Vec<HistoryAnomaly>);

impl AnomalyList {
    /// Adds an anomaly, unless its rule has already reached [`ANOMALIES_MAX`].
    pub fn add(&mut self, rule: ConsistencyRule, text: String) {
        if self.0.iter().filter(|anomaly| anomaly.rule == rule).count() < ANOMALIES_MAX {
            self.0.push(HistoryAnomaly { rule, text });
        }
    }

    /// Returns the anomalies as an error if there are any.
    pub fn finish(self) -> Result<(), Vec<HistoryAnomaly>> {
        if self.0.is_empty() { Ok(()) } else { Err(self.0) }
    }
}

/// A request paired with its reply.
#[derive(Clone, Copy, Debug)]
pub struct RecordedCall<'a> {
    pub session: i64,
    pub cxid: i32,
    pub request: &'a RecordedRequest,
    /// The zxid and contents of the reply, if one arrived.
    pub returned: Option<(i64, &'a RecordedReply)>,
}

impl RecordedCall<'_> {
    /// Returns the path if the call is a single, non-sequential create that found its znode. Such a
    /// call may have no transaction.
    pub fn existing_path(&self) -> Option<&str> {
        let RecordedRequest::Change(TreeChange::Create(_, path, _, mode, _)) = self.request else {
            return None;
        };
        let has_fixed_name = matches!(
            *mode,
            flags::PERSISTENT | flags::EPHEMERAL | flags::CONTAINER | flags::PERSISTENT_TTL
        );
        let (_, reply) = self.returned?;
        (has_fixed_name && *reply == RecordedReply::Failed(Code::NODE_EXISTS))
            .then_some(path.as_str())
    }
}

/// All calls of a history.
#[derive(Debug)]
pub struct CallIndex<'a> {
    /// The calls in the order in which they were made.
    pub list: Vec<RecordedCall<'a>>,
    /// The index in `list` of each call, keyed by call number.
    pub by_number: BTreeMap<u64, usize>,
    /// The index in `list` of each write, keyed by session and xid.
    pub by_cxid: BTreeMap<(i64, i32), usize>,
}

impl<'a> CallIndex<'a> {
    /// Pairs the requests in a history with their replies.
    pub fn from_history(history: &'a ClientHistory) -> Result<CallIndex<'a>, HistoryAnomaly> {
        let mut calls =
            CallIndex { list: Vec::new(), by_number: BTreeMap::new(), by_cxid: BTreeMap::new() };
        let malformed =
            |text: String| Err(HistoryAnomaly { rule: ConsistencyRule::Malformed, text });
        for HistoryEntry { event, .. } in &history.entries {
            match event {
                RecordedEvent::Invoke { call, session, cxid, request } => {
                    let index = calls.list.len();
                    let session = *session;
                    let cxid = *cxid;
                    calls.list.push(RecordedCall { session, cxid, request, returned: None });
                    if calls.by_number.insert(*call, index).is_some() {
                        return malformed(format!("call {call} is made twice"));
                    }
                    if request.is_write() && calls.by_cxid.insert((session, cxid), index).is_some()
                    {
                        return malformed(format!("session {session:#x} uses xid {cxid} twice"));
                    }
                }
                RecordedEvent::Return { call, zxid, reply } => {
                    let index = calls.by_number.get(call).copied();
                    match index.map(|index| &mut calls.list[index].returned) {
                        Some(slot @ None) => *slot = Some((*zxid, reply)),
                        Some(Some(_)) => {
                            return malformed(format!("call {call} is answered twice"));
                        }
                        None => {
                            return malformed(format!("call {call} has a reply but no request"));
                        }
                    }
                }
                _ => {}
            }
        }
        Ok(calls)
    }
}
