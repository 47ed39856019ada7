//! The ensemble as this server sees it, for operators.

use zk_wire::Zxid;

use crate::ids::{Cluster, PeerId};
use crate::members::{Members, Sid};

/// How far this server has come with its leader, in the terms of Apache's `zabstate`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ZabPhase {
    /// It looks for a leader.
    Election,
    /// The epoch is being agreed.
    Discovery,
    /// Histories are being made equal.
    Synchronization,
    /// It serves.
    Broadcast,
}

/// Why a member's data must not be served.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Trouble {
    /// It has committed txns that the leader lacks.
    Diverged,
    /// It repairs itself.
    Repairing,
    /// Its tree is not the leader's.
    WrongTree,
}

/// A learner as its leader sees it.
#[derive(Clone, Debug)]
pub struct LearnerStatus {
    /// Its id; negative if it has none.
    pub sid: Sid,
    /// Its connection.
    pub peer: PeerId,
    /// Whether it is an observer.
    pub observer: bool,
    /// Whether it has caught up.
    pub serves: bool,
    /// The newest txn that it is known to have. Observers acknowledge none.
    pub has: Zxid,
    /// When the oldest proposal was sent that it has not acknowledged, on the monotonic clock.
    pub owes_since_ms: Option<i64>,
    /// When it sent its first packet, on the wall clock.
    pub since_ms: i64,
    /// Packets that it has sent.
    pub packets: u64,
    /// Requests that it has forwarded.
    pub requests: u64,
}

/// Where this server would dial another voter. Only voters that run this release or a later one
/// have such a record: they listen on both ports in every role, and ignore a connection without
/// bytes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PeerPorts {
    /// The voter's id.
    pub sid: Sid,
    /// Changes when the voter restarts.
    pub process_id: u64,
    /// The addresses of its election port.
    pub election: Vec<(String, u16)>,
    /// The addresses of its quorum port.
    pub quorum: Vec<(String, u16)>,
}

/// What a member knows of the others.
#[derive(Clone, Debug)]
pub struct Overview {
    /// This server.
    pub me: Sid,
    /// The id of the ensemble whose data it has.
    pub id: Cluster,
    /// The configuration in force.
    pub members: Members,
    /// One that a leader has proposed.
    pub proposed: Option<Members>,
    /// The list of this server's file, if that was edited and is not in force yet.
    pub edited: Option<Members>,
    /// The newest epoch that this server has accepted.
    pub accepted_epoch: i64,
    /// The newest txn in its log. Unlike its last zxid, this does not rise with an election.
    pub last_txn: Zxid,
    /// This server's phase.
    pub phase: ZabPhase,
    /// The leader that was elected.
    pub leader: Option<Sid>,
    /// The members that are connected on the election port.
    pub linked: Vec<Sid>,
    /// The ports of the other voters, if this server is a voter.
    pub peer_ports: Vec<PeerPorts>,
    /// On the leader: its learners.
    pub learners: Vec<LearnerStatus>,
}
