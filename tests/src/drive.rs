//! Drives a single replica without a disk, sockets or a clock.
//!
//! The test chooses every event and can inspect every effect. The driver takes the place of the
//! shell: it stores the log, decides how much of it is durable, collects snapshots and closes
//! connections. [`chaos`] generates random events, and [`model`] predicts the results of requests.

pub mod chaos;
pub mod expansion;
pub mod model;

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};

use zk_core::{
    Config, ConnId, Effect, Effects, Event, LoadError, LoadedState, Now, Replica, StateLoader,
};
use zk_wire::frame::{self, FrameStatus};
use zk_wire::{Code, Op, Stat, Zxid};

use crate::raw::{RawReply, request};

/// An event that owns its bytes, so that it can be stored and passed to several replicas.
#[derive(Clone, Debug)]
pub enum DriverEvent {
    /// A client connects.
    Opened(u32),
    /// A client sends a complete frame.
    Frame(u32, Vec<u8>),
    /// A client sends the first bytes of an oversized frame.
    Oversized(u32, Vec<u8>),
    /// A connection is closed.
    Closed(u32),
    /// The log is durable up to this zxid.
    Durable(Zxid),
    /// The monotonic clock and the wall clock advance by these numbers of milliseconds.
    Tick(i64, i64),
    /// The disk reports whether it has space for the log.
    DiskSpace(bool),
    /// The shell requests a snapshot.
    SnapshotWanted,
    /// The shell requests the next piece of the snapshot, with this size limit in bytes.
    SnapshotSlice(usize),
    /// The snapshot has been written to disk.
    SnapshotTaken(Zxid),
    /// Writing the snapshot has failed.
    SnapshotFailed,
}

/// A snapshot that was collected from the replica's effects.
#[derive(Clone, Debug)]
pub struct CollectedSnapshot {
    pub zxid: Zxid,
    pub pieces: Vec<Vec<u8>>,
    /// Whether the last piece has been received.
    pub complete: bool,
}

/// A replica, together with the state that the shell would normally keep for it.
#[derive(Debug)]
pub struct ReplicaDriver {
    pub replica: Replica,
    pub config: Config,
    pub now: Now,
    /// All appended transactions in order, including those from before a restart.
    pub log: Vec<(Zxid, Vec<u8>)>,
    /// The newest zxid that was reported as durable.
    pub durable: Zxid,
    /// The bodies of the frames that the replica has sent and the test has not yet consumed.
    pub sent: Vec<(ConnId, Vec<u8>)>,
    pub open: BTreeSet<u32>,
    /// The connections that the replica has asked to close.
    pub closing: BTreeSet<u32>,
    /// The connections on which the replica has paused reading.
    pub paused: BTreeSet<u32>,
    /// The most recent snapshot, which may still be in progress.
    pub snapshot: Option<CollectedSnapshot>,
    /// The effects of the last step.
    pub effects: Effects,
}

impl ReplicaDriver {
    /// Creates a driver with an empty database.
    pub fn new(config: Config, now: Now) -> ReplicaDriver {
        let recovered = StateLoader::new(&config).finish();
        ReplicaDriver::from_recovered(config, now, recovered, Vec::new())
    }

    /// Creates a driver from recovered state and the log from which that state was loaded.
    pub fn from_recovered(
        config: Config,
        now: Now,
        recovered: LoadedState,
        log: Vec<(Zxid, Vec<u8>)>,
    ) -> ReplicaDriver {
        let durable = recovered.tree.last_zxid();
        ReplicaDriver {
            replica: Replica::new(config.clone(), recovered, now),
            config,
            now,
            log,
            durable,
            sent: Vec::new(),
            open: BTreeSet::new(),
            closing: BTreeSet::new(),
            paused: BTreeSet::new(),
            snapshot: None,
            effects: Effects::new(),
        }
    }

    /// Returns the zxid of the last logged transaction.
    pub fn logged(&self) -> Zxid {
        self.replica.status().logged
    }

    /// Passes one event to the replica and applies its effects, which remain available in
    /// `effects`.
    pub fn step(&mut self, stimulus: &DriverEvent) {
        if let DriverEvent::Tick(mono_ms, wall_ms) = stimulus {
            self.now.mono_ms += mono_ms;
            self.now.wall_ms += wall_ms;
        }

        self.effects.clear();
        let event = match stimulus {
            DriverEvent::Opened(conn) => {
                assert!(self.open.insert(*conn), "connection {conn} is already open");
                Event::ClientOpened {
                    conn: ConnId(*conn),
                    peer: IpAddr::V4(Ipv4Addr::LOCALHOST),
                    certificate: None,
                }
            }
            DriverEvent::Frame(conn, frame) => Event::ClientRequest { conn: ConnId(*conn), frame },
            DriverEvent::Oversized(conn, head) => {
                Event::ClientOversized { conn: ConnId(*conn), head }
            }
            DriverEvent::Closed(conn) => {
                assert!(self.open.remove(conn), "connection {conn} is not open");
                self.closing.remove(conn);
                self.paused.remove(conn);
                Event::ClientClosed { conn: ConnId(*conn) }
            }
            DriverEvent::Durable(zxid) => {
                self.durable = *zxid;
                Event::Durable { zxid: *zxid }
            }
            DriverEvent::Tick(..) => Event::Tick,
            DriverEvent::DiskSpace(available) => Event::DiskSpace { available: *available },
            DriverEvent::SnapshotWanted => Event::SnapshotRequested,
            DriverEvent::SnapshotSlice(bytes_max) => Event::SnapshotSlice { bytes_max: *bytes_max },
            DriverEvent::SnapshotTaken(zxid) => Event::SnapshotTaken { zxid: *zxid },
            DriverEvent::SnapshotFailed => Event::SnapshotFailed,
        };

        self.replica.step(self.now, event, &mut self.effects);
        self.apply_effects();
    }

    fn apply_effects(&mut self) {
        let bytes = &self.effects.bytes;
        for effect in &self.effects.list {
            match effect {
                Effect::Append { zxid, txn } => self.log.push((*zxid, bytes[txn.clone()].to_vec())),
                Effect::Send { conn, frames } => {
                    let mut rest = &bytes[frames.clone()];
                    while let FrameStatus::Frame { length } = frame::peek(rest, usize::MAX) {
                        self.sent.push((*conn, rest[4..4 + length].to_vec()));
                        rest = &rest[4 + length..];
                    }
                    assert!(rest.is_empty(), "the replica sent a partial frame");
                }
                Effect::Close { conn } => {
                    self.closing.insert(conn.0);
                }
                Effect::Pause { conn, .. } => {
                    self.paused.insert(conn.0);
                }
                Effect::Resume { conn } => {
                    self.paused.remove(&conn.0);
                }
                Effect::SnapshotBegin { zxid, .. } => {
                    let pieces = Vec::new();
                    self.snapshot =
                        Some(CollectedSnapshot { zxid: *zxid, pieces, complete: false });
                }
                Effect::SnapshotBytes { piece, last } => {
                    let snapshot = self.snapshot.as_mut().expect("no snapshot is in progress");
                    assert!(!snapshot.complete, "the snapshot is already complete");
                    snapshot.pieces.push(bytes[piece.clone()].to_vec());
                    snapshot.complete = *last;
                }
                Effect::Log { .. } | Effect::ClientRefused { .. } | Effect::Audit(_) => {}
                other => panic!("unexpected effect from a standalone server: {other:?}"),
            }
        }
    }

    /// Sends a request on connection 0, and returns the code of its reply.
    pub fn call(&mut self, op: Op, record: &[u8]) -> Code {
        self.step(&DriverEvent::Frame(0, request(1, op, record)));
        self.settle();
        let (_, reply) = self.sent.drain(..).next_back().expect("the replica did not reply");
        RawReply::parse(&reply).header.code
    }

    /// Makes the entire log durable and removes the connections that the replica has closed.
    pub fn settle(&mut self) {
        // Committing a new session releases its queued requests, which may append to the log again.
        while self.logged() > self.durable {
            self.step(&DriverEvent::Durable(self.logged()));
        }
        while let Some(conn) = self.closing.first().copied() {
            self.step(&DriverEvent::Closed(conn));
        }
    }

    /// Opens a connection and resumes `session_id` on it, or requests a new session if the ID is 0.
    pub fn connect(&mut self, conn: u32, session_id: i64) {
        self.step(&DriverEvent::Opened(conn));
        let mut request = crate::raw::new_session(30_000);
        let password = zk_wire::connect::session_password(session_id);
        request.session_id = session_id;
        request.password = Some(&password);
        let mut body = Vec::new();
        request.encode(&mut body);
        self.step(&DriverEvent::Frame(conn, body));
    }
}

/// Loads `snapshot`, if there is one, and replays the newer transactions from `log`.
pub fn load(
    config: &Config,
    snapshot: Option<&CollectedSnapshot>,
    log: &[(Zxid, Vec<u8>)],
) -> Result<LoadedState, LoadError> {
    let mut loader = StateLoader::new(config);
    let mut snapshot_zxid = Zxid::ZERO;
    if let Some(snapshot) = snapshot {
        for piece in &snapshot.pieces {
            loader.load_piece(piece)?;
        }
        loader.snapshot_end(snapshot.zxid)?;
        snapshot_zxid = snapshot.zxid;
    }
    for (zxid, txn) in log.iter().filter(|(zxid, _)| *zxid > snapshot_zxid) {
        loader.replay_txn(*zxid, txn)?;
    }
    Ok(loader.finish())
}

/// The state of a znode that must survive a restart.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ZnodeState {
    /// The stat as reported to clients.
    pub stat: Stat,
    /// The stored `ephemeralOwner` value, which also marks container and TTL znodes.
    pub owner: i64,
    /// The znode's data. `None` means null, which is distinct from empty data.
    pub data: Option<Vec<u8>>,
    /// The Jute-encoded ACL.
    pub acl: Vec<u8>,
}

/// The state of a database that must survive a restart, in a form that is easy to compare.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DatabaseState {
    /// All znodes by path. The root has the empty path.
    pub znodes: BTreeMap<String, ZnodeState>,
    /// The session IDs. Timeouts are excluded, because resuming a session can change its timeout
    /// without a transaction.
    pub sessions: BTreeSet<i64>,
    /// The paths of each session's ephemeral znodes.
    pub ephemerals: BTreeMap<i64, BTreeSet<String>>,
    /// The paths of all container and TTL znodes.
    pub reapable: BTreeSet<String>,
    /// The root paths of the subtrees that have a quota.
    pub quotas: Vec<String>,
    pub digest: u64,
    /// The zxid of the last applied transaction.
    pub zxid: Zxid,
    /// The total size of all paths and data.
    pub content_bytes: u64,
}

impl DatabaseState {
    /// Captures the state of `tree` and asserts that its indexes are consistent.
    pub fn of(tree: &zk_core::tree::DataTree, sessions: BTreeSet<i64>) -> DatabaseState {
        let mut znodes = BTreeMap::new();
        tree.walk(|path, number| {
            let node = tree.node(number);
            let info = ZnodeState {
                stat: tree.stat(number),
                owner: node.stat.ephemeral_owner,
                data: tree.data(number).map(<[u8]>::to_vec),
                acl: tree.acls.bytes(node.acl).to_vec(),
            };
            assert_eq!(tree.find(path), Some(number), "wrong index entry for {path:?}");
            assert_eq!(tree.children(number).count(), node.children as usize, "{path:?}");
            znodes.insert(path.to_owned(), info);
        });
        assert_eq!(znodes.len(), tree.len(), "some znodes are unreachable from the root");

        let owned = tree.ephemerals_by_session();
        let owned =
            owned.map(|(session, nodes)| (session, nodes.map(|node| tree.path(node)).collect()));
        DatabaseState {
            znodes,
            sessions,
            ephemerals: owned.collect(),
            reapable: tree.reapable().map(|number| tree.path(number)).collect(),
            quotas: tree.quotas.prefixes().map(str::to_owned).collect(),
            digest: tree.digest(),
            zxid: tree.last_zxid(),
            content_bytes: tree.content_bytes(),
        }
    }

    /// Captures the state that a running replica has applied.
    pub fn of_replica(replica: &Replica) -> DatabaseState {
        DatabaseState::of(replica.tree(), replica.sessions().map(|(id, _)| id).collect())
    }

    /// Captures the state that recovery has loaded.
    pub fn of_recovered(recovered: &LoadedState) -> DatabaseState {
        DatabaseState::of(&recovered.tree, recovered.sessions.keys().copied().collect())
    }

    /// Asserts equality znode by znode, so that a failure does not print the entire database.
    pub fn assert_same(&self, other: &DatabaseState, context: &str) {
        for path in self.znodes.keys().chain(other.znodes.keys()) {
            assert_eq!(self.znodes.get(path), other.znodes.get(path), "{context}: {path:?}");
        }
        let without_znodes =
            |state: &DatabaseState| DatabaseState { znodes: BTreeMap::new(), ..state.clone() };
        assert_eq!(without_znodes(self), without_znodes(other), "{context}");
    }
}
