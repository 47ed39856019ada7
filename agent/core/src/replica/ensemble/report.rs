//! The types that describe this server's view of the ensemble to operators.

use zk_wire::Zxid;

use crate::ids::{EnsembleId, PeerId};
use crate::members::{EnsembleMembership, Sid};

/// This server's phase in the quorum protocol, which ZooKeeper calls `zabstate`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ZabPhase {
    /// The server is looking for a leader.
    Election,
    /// The leader and its learners are agreeing on an epoch.
    Discovery,
    /// The leader is sending its history to the learners.
    Synchronization,
    /// The server is serving clients.
    Broadcast,
}

/// A problem that makes a member's data unfit to serve.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DataProblem {
    /// The member has committed transactions that the leader lacks.
    Diverged,
    /// The member is replacing its damaged data with a copy from the leader.
    Repairing,
    /// The member's tree digest differs from the leader's.
    WrongTree,
    /// The configuration file describes a different ensemble than the data belongs to.
    ForeignList,
}

/// The status of a learner, as seen by its leader.
#[derive(Clone, Debug)]
pub struct LearnerStatus {
    /// The learner's server ID, or a negative number if it has none.
    pub sid: Sid,
    /// The learner's connection to the leader.
    pub peer: PeerId,
    pub observer: bool,
    /// Whether the learner has caught up with the leader.
    pub serves: bool,
    /// The newest transaction that the learner is known to have. Observers send no acknowledgments,
    /// so their value stops advancing after synchronization.
    pub last_zxid: Zxid,
    /// The monotonic time at which the oldest unacknowledged proposal was sent.
    pub unacked_since_ms: Option<i64>,
    /// The wall-clock time at which the learner's first packet arrived.
    pub since_ms: i64,
    /// The number of packets received from the learner.
    pub packets: u64,
    /// The number of client requests that the learner has forwarded.
    pub requests: u64,
}

/// The addresses at which this server would connect to another voter.
///
/// This record only exists for voters that send a process ID. Such voters listen on both ports in
/// every role, and ignore connections that send no data.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VoterAddresses {
    pub sid: Sid,
    /// A random ID that changes whenever the voter restarts.
    pub process_id: u64,
    /// The addresses of the voter's election port.
    pub election: Vec<(String, u16)>,
    /// The addresses of the voter's quorum port.
    pub quorum: Vec<(String, u16)>,
}

/// One member's view of the ensemble.
#[derive(Clone, Debug)]
pub struct EnsembleOverview {
    /// This server's ID.
    pub me: Sid,
    /// The ID of the ensemble that this server's data belongs to.
    pub id: EnsembleId,
    /// The active membership.
    pub members: EnsembleMembership,
    /// A membership that a leader has proposed but not yet committed.
    pub proposed: Option<EnsembleMembership>,
    /// The membership in the configuration file, if an edit has not taken effect yet.
    pub edited: Option<EnsembleMembership>,
    /// The newest epoch that this server has accepted.
    pub accepted_epoch: i64,
    /// The newest transaction in the log. Unlike the last zxid, it does not advance with an
    /// election.
    pub last_txn: Zxid,
    pub phase: ZabPhase,
    /// The elected leader, or `None` during an election.
    pub leader: Option<Sid>,
    /// The members that are connected on the election port.
    pub linked: Vec<Sid>,
    /// The ports of the other voters, if this server is a voter.
    pub peer_ports: Vec<VoterAddresses>,
    /// The connected learners, if this server is the leader.
    pub learners: Vec<LearnerStatus>,
}
