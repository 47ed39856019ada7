//! The core's inputs: events that the shell reports to the replica.

use std::net::IpAddr;

use zk_wire::Zxid;

use crate::ids::{ConnId, PeerId, PeerPort, StoredEpochs};
use crate::leader_command::LeaderCommand;
use crate::load::LoadedState;
use crate::members::EnsembleMembership;
use crate::txn_cache::LogChunk;

/// The result of one step of a client's SASL authentication.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SaslStep<'a> {
    /// The client has to answer this token.
    Continue(&'a [u8]),
    /// The client has authenticated as this user. The optional token proves the server's identity.
    Done(Option<&'a [u8]>, &'a str),
    /// Authentication has failed.
    Refused,
}

/// An external event for the core to handle.
#[derive(Debug)]
pub enum Event<'a> {
    /// Time has passed.
    Tick,
    /// A client has connected.
    ClientOpened {
        conn: ConnId,
        /// The client's address, which becomes its `ip` identity.
        peer: IpAddr,
        /// The subject of the client's certificate, which becomes its `x509` identity.
        certificate: Option<&'a str>,
    },
    /// The newly opened or adopted connection uses TLS, which the membership's ports do not accept.
    ClientUsesTls { conn: ConnId },
    /// The newly opened connection came through the Unix socket, so it has superuser access.
    ClientTrusted { conn: ConnId },
    /// The newly opened connection has logged in on the admin port with a SASL user's password.
    ClientLoggedIn {
        conn: ConnId,
        /// The user's ID in ACLs.
        user: &'a str,
    },
    /// The shell has checked the token of [`Effect::Authenticate`](crate::Effect::Authenticate).
    ClientAuthenticated { conn: ConnId, step: SaslStep<'a> },
    /// A client has sent a complete frame, given here without its length prefix. The first frame on
    /// a connection is the `ConnectRequest`.
    ClientRequest { conn: ConnId, frame: &'a [u8] },
    /// A client has sent a frame that exceeds `request_bytes_max`. The shell discards the body.
    ClientOversized {
        conn: ConnId,
        /// The start of the body, at least 8 bytes long.
        head: &'a [u8],
    },
    /// A client is alive, but the shell has no request to deliver, because reading is paused or a
    /// request is still arriving.
    ClientUnread { conn: ConnId },
    /// A client connection has been closed by either side.
    ClientClosed { conn: ConnId },
    /// All transactions up to and including `zxid` are on disk.
    Durable { zxid: Zxid },
    /// The log's disk has filled up or has free space again. Writes are rejected while it is full.
    DiskSpace { available: bool },
    /// The memory limit has changed.
    TreeLimitChanged {
        /// The new `Config::tree_bytes_max`.
        bytes_max: u64,
    },
    /// The configuration has been reloaded.
    SettingsReloaded {
        /// The new `Config::hold_ms`.
        hold_ms: i64,
        /// The new `Config::logs_authors`.
        logs_authors: bool,
        /// The new `Config::enforce_quota`.
        enforce_quota: bool,
        /// The new `Config::requests_certificates`.
        requests_certificates: bool,
    },
    /// The previous process has handed over its connections. This can only be the first event.
    ConnectionsAdopted {
        /// The shared state from [`Replica::hand_over`](crate::Replica::hand_over).
        head: &'a [u8],
        /// The new ID of each connection, with its state from
        /// [`Replica::hand_over_conn`](crate::Replica::hand_over_conn).
        conns: &'a [(ConnId, &'a [u8])],
    },
    /// The shell is ready for the next piece of the running snapshot.
    SnapshotSlice {
        /// The approximate maximum size of the piece.
        bytes_max: usize,
    },
    /// The running snapshot is safely on disk.
    SnapshotTaken { zxid: Zxid },
    /// The running snapshot could not be written. The core aborts it and tries again later.
    SnapshotFailed,
    /// An operator or the shell has requested a snapshot. This is ignored if one is running.
    SnapshotRequested,
    /// The newest snapshot has been deleted, so a new one is needed even if nothing has changed.
    SnapshotLost,
    /// The log has run out of disk space, and is waiting for a requested snapshot that has not
    /// started. A leader may interrupt a transfer to a learner to start it.
    SnapshotOverdue,
    /// Transactions have been waiting for disk space that only a new snapshot can free, and all
    /// stored files are intact. A member reloads its tree if it cannot take that snapshot
    /// otherwise. The event is repeated while the condition lasts.
    LogStuck,
    /// An operator has sent a command for the leader. The result is available from
    /// [`Replica::command_result`](crate::Replica::command_result).
    LeaderCommand {
        /// An ID for the command that is unique within this process.
        number: i64,
        order: &'a LeaderCommand,
    },
    /// An operator has asked to end a session. The client cannot prevent this by reconnecting.
    EndSession {
        /// The ID of a global session, or of a local session on this server.
        session: i64,
    },
    /// The membership has been reloaded from the configuration file.
    MembershipReloaded { members: &'a EnsembleMembership },
    /// The server is about to stop and must not start new work. The shell keeps delivering events
    /// until [`Replica::is_idle`](crate::Replica::is_idle) returns true.
    Stopping,
    /// The server is stopping now. A leader disconnects its learners, so that they start an
    /// election immediately.
    Stopped,
    /// The server is stopping now, but holds its clients for the next process. The shell first
    /// waits for [`Replica::is_settled`](crate::Replica::is_settled).
    HandingOver,
    /// The shell has verified a peer's certificate. This event comes *before* `PeerAccepted` or
    /// `PeerConnected`.
    PeerCertified {
        peer: PeerId,
        /// The certificate's subject and the peer's address, for log messages.
        subject: &'a str,
        /// The IP addresses and host names in the certificate. A name's first label may be `*`.
        names: &'a [String],
    },
    /// A peer has connected to one of our ports.
    PeerAccepted { peer: PeerId, port: PeerPort },
    /// The connection requested by [`Effect::Dial`](crate::Effect::Dial) has been established.
    PeerConnected { peer: PeerId },
    /// Bytes have arrived from a peer. They are in order, but may end in the middle of a packet.
    PeerBytes { peer: PeerId, bytes: &'a [u8] },
    /// Everything that was sent to a peer has been handed to the network.
    PeerDrained { peer: PeerId },
    /// A peer connection has been closed by either side, or could not be established.
    PeerClosed { peer: PeerId },
    /// The read requested by [`Effect::ReadLog`](crate::Effect::ReadLog) has finished.
    LogRead {
        peer: PeerId,
        /// The zxid after which reading started.
        after: Zxid,
        /// The transactions, or `None` if the log is unreadable or has been purged.
        chunk: Option<&'a LogChunk>,
    },
    /// The accepted and current epochs have been written to disk.
    EpochsSaved { epochs: StoredEpochs },
    /// The log has been durably truncated and the state has been reloaded.
    StateReloaded {
        /// The loaded state. The core takes ownership of it and leaves `None`.
        recovered: &'a mut Option<Box<LoadedState>>,
    },
}
