//! The results of an event. The shell carries them out in list order.

use std::borrow::Cow;
use std::ops::Range;

use zk_wire::Zxid;

use crate::audit::Audit;
use crate::ids::{Cluster, ConnId, Epochs, PeerId, Port};
use crate::members::Members;
use crate::provenance::{Provenance, StoredList};
use crate::refusal::Cause;

/// One thing to do. Byte ranges point into [`Effects::bytes`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Effect {
    /// Append a txn to the log and make it durable; answered by `Event::Durable`.
    Append {
        /// Its zxid; each one is larger than the one before.
        zxid: Zxid,
        /// TxnHeader, record and digest as Apache's servers write them.
        txn: Range<usize>,
    },
    /// Send these bytes, which are whole frames with their lengths, to a client.
    Send {
        /// The client.
        conn: ConnId,
        /// Replies and watch events, ready to be written. Several effects may share a range.
        frames: Range<usize>,
    },
    /// Close a connection after what was sent before has been flushed.
    Close {
        /// The connection.
        conn: ConnId,
    },
    /// Check a client's SASL token; answered by `ClientAuthenticated`. Meanwhile the client is not
    /// read.
    Authenticate {
        /// The client.
        conn: ConnId,
        /// The token; it may be empty.
        token: Range<usize>,
    },
    /// Stop reading requests from a connection.
    Pause {
        /// The connection.
        conn: ConnId,
    },
    /// Read requests from it again.
    Resume {
        /// The connection.
        conn: ConnId,
    },
    /// A snapshot has begun. The shell steps `Event::SnapshotSlice` until the last piece has come.
    SnapshotBegin {
        /// It holds every txn through this zxid, and no later one.
        zxid: Zxid,
        /// It is a leader's database. Once it is on disk it replaces the log and all other
        /// snapshots, atomically. Nothing is appended meanwhile.
        replaces: bool,
    },
    /// The running snapshot is given up.
    SnapshotAbandon,
    /// A piece of the running snapshot.
    SnapshotBytes {
        /// The piece, opaque to the shell; pieces are loaded in the order they came in.
        piece: Range<usize>,
        /// True for the last one.
        last: bool,
    },
    /// Connect to a peer, resolving its names again; answered by `PeerConnected` or `PeerClosed`.
    Dial {
        /// The number of the connection.
        peer: PeerId,
        /// Host names or addresses with their ports, all of the same server.
        addresses: Vec<(String, u16)>,
        /// Which port it is.
        port: Port,
    },
    /// Send bytes to a peer, in order.
    SendPeer {
        /// The connection.
        peer: PeerId,
        /// What to send. Several effects may share a range.
        bytes: Range<usize>,
    },
    /// Close a connection to a peer after what was sent before has been flushed.
    ClosePeer {
        /// The connection.
        peer: PeerId,
    },
    /// Read txns of the log for a learner; answered by `LogRead`. Each learner has one read at a
    /// time.
    ReadLog {
        /// The learner.
        peer: PeerId,
        /// The piece begins after this txn.
        after: Zxid,
        /// It ends with this txn at the latest, which is durable.
        through: Zxid,
        /// Bytes of txns after which the piece ends; it has at least one txn if there is one.
        bytes_max: usize,
    },
    /// Store the epochs durably, AFTER every earlier append; answered by `EpochsSaved`.
    SaveEpochs {
        /// What to write.
        epochs: Epochs,
    },
    /// Store the ensemble's id durably, BEFORE any later effect. The next start reads it as
    /// `EnsembleConfig::cluster`.
    SaveCluster {
        /// What to write, with an id.
        cluster: Cluster,
    },
    /// Store the provenance durably, BEFORE later txns, epochs and received databases.
    SaveProvenance {
        /// What to write.
        provenance: Box<Provenance>,
        /// Only the commit floor has risen, so nothing need wait.
        lazily: bool,
    },
    /// Store the list of members in the same way.
    SaveList {
        /// What to write.
        list: Box<StoredList>,
    },
    /// The files that the next received database replaces are set aside, not removed.
    SetAside,
    /// A repair has ended.
    Repaired,
    /// Durably remove all txns and snapshots after a zxid, then load the state again; answered by
    /// `Reloaded`. Nothing is removed without a zxid, or if no older state reaches that zxid.
    Reload {
        /// The newest txn that stays.
        cut: Option<Zxid>,
    },
    /// Store a proposed configuration durably, BEFORE any later effect. The next start reads it as
    /// `EnsembleConfig::proposed`, unless it is in force by then.
    MembersProposed {
        /// What was proposed.
        members: Box<Members>,
    },
    /// A configuration is in force: this server's own ports follow it.
    MembersInForce {
        /// What is in force.
        members: Box<Members>,
        /// Store it, as `EnsembleConfig::members` of the next start. False if this server has never
        /// been a member: it restarts with the list that it was given.
        kept: bool,
    },
    /// From now on clients are served, or not.
    Serve {
        /// Whether they are.
        on: bool,
    },
    /// Something an operator should read.
    Log {
        /// Its level.
        level: Level,
        /// One line, without client data.
        line: String,
    },
    /// A client or its request is refused. The shell adds the address, and limits the lines.
    Refused {
        /// Its connection.
        conn: ConnId,
        /// The kind of refusal.
        cause: Cause,
        /// What is wrong, and the remedy.
        reason: Cow<'static, str>,
    },
    /// A line of the audit log; only with `Config::audit`.
    Audit(Box<Audit>),
}

/// The level of a log line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Level {
    /// Something is wrong.
    Error,
    /// Something will be wrong.
    Warn,
    /// An operator should know it.
    Info,
    /// It helps to find a fault.
    Debug,
}

/// The effects in order, and their bytes. The shell reuses them, so that a turn allocates nothing.
#[derive(Debug, Default)]
pub struct Effects {
    /// What to do, in order.
    pub list: Vec<Effect>,
    /// The bytes of frames, txns and snapshot pieces.
    pub bytes: Vec<u8>,
}

impl Effects {
    /// An empty list.
    pub fn new() -> Effects {
        Effects::default()
    }

    /// Forgets everything that has been carried out; keeps the memory.
    pub fn clear(&mut self) {
        self.list.clear();
        self.bytes.clear();
    }

    /// Sends the frames in `bytes` from `start` on. Adjacent frames of one connection share an
    /// effect.
    pub fn send(&mut self, conn: ConnId, start: usize) {
        let end = self.bytes.len();
        if let Some(Effect::Send { conn: to, frames }) = self.list.last_mut()
            && *to == conn
            && frames.end == start
        {
            frames.end = end;
            return;
        }
        self.list.push(Effect::Send { conn, frames: start..end });
    }

    /// The same for a peer.
    pub fn send_peer(&mut self, peer: PeerId, start: usize) {
        let end = self.bytes.len();
        if let Some(Effect::SendPeer { peer: to, bytes }) = self.list.last_mut()
            && *to == peer
            && bytes.end == start
        {
            bytes.end = end;
            return;
        }
        self.list.push(Effect::SendPeer { peer, bytes: start..end });
    }

    /// Adds lines for the audit log.
    pub fn audit(&mut self, lines: Vec<Audit>) {
        self.list.extend(lines.into_iter().map(|line| Effect::Audit(Box::new(line))));
    }

    /// Adds a line for the log.
    pub fn log(&mut self, level: Level, line: String) {
        self.list.push(Effect::Log { level, line });
    }
}
