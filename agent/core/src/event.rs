//! What can happen to a replica.

use std::net::IpAddr;

use zk_wire::Zxid;

use crate::history::LogPiece;
use crate::ids::{ConnId, Epochs, PeerId, Port};
use crate::load::Recovered;
use crate::members::Members;
use crate::order::Order;

/// The result of one step of a client's SASL authentication.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SaslStep<'a> {
    /// The client has to answer this token.
    Continue(&'a [u8]),
    /// The client is this user; the token, if there is one, authenticates the server to it.
    Done(Option<&'a [u8]>, &'a str),
    /// The client is not authenticated.
    Refused,
}

/// Something that happened outside.
#[derive(Debug)]
pub enum Event<'a> {
    /// Time has passed.
    Tick,
    /// A client has connected.
    ClientOpened {
        /// Its place in the shell's table.
        conn: ConnId,
        /// The address it came from; it becomes the `ip` identity.
        peer: IpAddr,
        /// The subject of its certificate, which becomes the `x509` identity.
        certificate: Option<&'a str>,
    },
    /// The client that has just been opened is a caller on the unix socket, and so the super user.
    ClientTrusted {
        /// The client.
        conn: ConnId,
    },
    /// The client that has just been opened has given a SASL user's password to the admin port.
    ClientLoggedIn {
        /// The client.
        conn: ConnId,
        /// The user's ID in ACLs.
        user: &'a str,
    },
    /// The shell has checked the token of [`Effect::Authenticate`](crate::Effect::Authenticate).
    ClientAuthenticated {
        /// The client.
        conn: ConnId,
        /// The result.
        step: SaslStep<'a>,
    },
    /// A whole frame of a client, without its length. The first one is the ConnectRequest.
    ClientRequest {
        /// The client.
        conn: ConnId,
        /// The body of the frame.
        frame: &'a [u8],
    },
    /// A frame above `request_bytes_max` whose body the shell has skipped or will skip.
    ClientOversized {
        /// The client.
        conn: ConnId,
        /// The first bytes of the body, at least 8.
        head: &'a [u8],
    },
    /// A client lives, but the shell has no request of it: it declines to read, or one is still arriving.
    ClientUnread {
        /// The client.
        conn: ConnId,
    },
    /// A client's connection has ended, from either side.
    ClientClosed {
        /// The connection.
        conn: ConnId,
    },
    /// Every txn up to and including this zxid is on disk.
    Durable {
        /// The newest one on disk.
        zxid: Zxid,
    },
    /// Whether the log's disk has free space. Without it writes are refused.
    DiskSpace {
        /// True: writes may go on.
        available: bool,
    },
    /// The memory limit has changed.
    TreeLimit {
        /// The new `Config::tree_bytes_max`.
        bytes_max: u64,
    },
    /// The settings were read again.
    SettingsRead {
        /// The new `Config::hold_ms`.
        hold_ms: i64,
        /// The new `Config::logs_authors`.
        logs_authors: bool,
    },
    /// The last process has handed over these connections. It is the first event, or does not come.
    Adopted {
        /// From [`Replica::hand_over`](crate::Replica::hand_over).
        head: &'a [u8],
        /// Their new numbers, each with its bytes from
        /// [`Replica::hand_over_conn`](crate::Replica::hand_over_conn).
        conns: &'a [(ConnId, &'a [u8])],
    },
    /// The shell can take more of the running snapshot.
    SnapshotSlice {
        /// About how many bytes to give at most.
        bytes_max: usize,
    },
    /// The running snapshot is safely on disk.
    SnapshotTaken {
        /// Its zxid.
        zxid: Zxid,
    },
    /// The running snapshot could not be written; it is given up and tried again later.
    SnapshotFailed,
    /// The operator or the shell asks for a snapshot now. Ignored while one runs.
    SnapshotWanted,
    /// The newest snapshot was removed from the disk, so another one of the same state is useful.
    SnapshotLost,
    /// An operator's order for the leader; see [`Replica::answer`](crate::Replica::answer).
    Order {
        /// No other order of this process has it.
        number: i64,
        /// What to do.
        order: &'a Order,
    },
    /// An operator ends a session. Its client cannot prevent that by connecting again.
    EndSession {
        /// A global session, or a local one of this server.
        session: i64,
    },
    /// The file of settings was read again.
    FileRead {
        /// Its list.
        members: &'a Members,
    },
    /// This server is about to stop, and begins nothing new. The shell goes on stepping until
    /// [`Replica::is_idle`](crate::Replica::is_idle).
    Stopping,
    /// It stops now. It disconnects its learners, so that they elect another leader at once.
    Stopped,
    /// The same, but it holds its clients for the next process. The shell first waits for
    /// [`Replica::is_settled`](crate::Replica::is_settled).
    HandingOver,
    /// The shell has verified a peer's certificate. This comes BEFORE `PeerAccepted` or
    /// `PeerConnected`.
    PeerCertified {
        /// The connection.
        peer: PeerId,
        /// Its subject and the peer's address, for the log.
        subject: &'a str,
        /// The hosts that it names: names, perhaps with `*` as their first label, and addresses as text.
        names: &'a [String],
    },
    /// A peer has connected to one of our ports.
    PeerAccepted {
        /// The connection.
        peer: PeerId,
        /// To which port.
        port: Port,
    },
    /// The connection of [`Effect::Dial`](crate::Effect::Dial) is established.
    PeerConnected {
        /// The connection.
        peer: PeerId,
    },
    /// Bytes of a peer, in order, cut anywhere.
    PeerBytes {
        /// The connection.
        peer: PeerId,
        /// The bytes.
        bytes: &'a [u8],
    },
    /// Everything that was sent to a peer has been handed to the network.
    PeerDrained {
        /// The connection.
        peer: PeerId,
    },
    /// A peer's connection has ended, from either side, or could not be established.
    PeerClosed {
        /// The connection.
        peer: PeerId,
    },
    /// Txns of the log, as [`Effect::ReadLog`](crate::Effect::ReadLog) asked for.
    LogRead {
        /// The learner.
        peer: PeerId,
        /// The piece begins after this txn.
        after: Zxid,
        /// `None` if the log is unreadable or has been purged.
        piece: Option<&'a LogPiece>,
    },
    /// The epochs are on disk.
    EpochsSaved {
        /// The stored epochs.
        epochs: Epochs,
    },
    /// The log was truncated durably, and the state was loaded again.
    Reloaded {
        /// The state; the core takes it.
        recovered: &'a mut Option<Box<Recovered>>,
    },
}
