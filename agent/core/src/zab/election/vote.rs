//! Defines the votes that servers exchange in an election, and how they are compared.

use zk_wire::Zxid;

use crate::config::EmptyDiskPolicy;
use crate::members::{Electorate, Sid};

/// The placeholder candidate in the vote of a server that cannot lead.
pub const NOBODY: Sid = i64::MIN;

/// The state that a server reports in its notifications.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ElectionState {
    Looking,
    Following,
    Leading,
    Observing,
}

impl ElectionState {
    /// Returns the number that represents this state on the wire.
    pub fn number(self) -> i32 {
        match self {
            ElectionState::Looking => 0,
            ElectionState::Following => 1,
            ElectionState::Leading => 2,
            ElectionState::Observing => 3,
        }
    }

    /// Returns the state that `number` represents on the wire, if any.
    pub fn from_number(number: i32) -> Option<ElectionState> {
        [
            ElectionState::Looking,
            ElectionState::Following,
            ElectionState::Leading,
            ElectionState::Observing,
        ]
        .into_iter()
        .find(|state| state.number() == number)
    }
}

/// A vote for a candidate, with the values by which candidates are ranked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Vote {
    /// The candidate, or the leader if the election has ended.
    pub leader: Sid,
    /// The newest zxid in the candidate's log.
    pub zxid: Zxid,
    /// The round of the election (`electionEpoch`).
    pub round: i64,
    /// The candidate's current epoch (`peerEpoch`).
    pub epoch: i64,
}

impl Vote {
    pub(super) const NONE: Vote =
        Vote { leader: NOBODY, zxid: Zxid(i64::MIN), round: 0, epoch: i64::MIN };

    pub(super) fn rank(&self) -> (i64, i64, Sid) {
        (self.epoch, self.zxid.0, self.leader)
    }

    /// Returns whether the candidate is not a voter in `electorate`, so this server could never
    /// follow it.
    pub(super) fn is_for_non_voter(&self, electorate: &Electorate<'_>) -> bool {
        self.leader != NOBODY && !electorate.is_voter(self.leader)
    }
}

/// A decoded election notification.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct VoteNotification {
    pub from: Sid,
    /// The sender's state.
    pub state: ElectionState,
    /// The sender's vote, which names its leader if its election has ended.
    pub vote: Vote,
    /// The version of the notification format.
    pub version: i32,
}

/// The state that a voter advertises as a candidate in an election.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ElectionCandidate {
    /// The newest zxid in the voter's log.
    pub zxid: Zxid,
    /// The latest epoch that the voter has entered.
    pub epoch: i64,
    /// The restriction on voting that applies if the voter has lost its data.
    pub disk: EmptyDiskPolicy,
}

/// A vote together with its sender's state and notification format.
#[derive(Clone, Copy, Debug)]
pub(super) struct ReceivedVote {
    pub state: ElectionState,
    pub vote: Vote,
    pub version: i32,
}

impl ReceivedVote {
    /// Returns whether two votes count as the same. If both senders have a leader but only one uses
    /// a versioned format, only the leaders are compared.
    pub fn equals(&self, other: &ReceivedVote) -> bool {
        if self.state == ElectionState::Looking || other.state == ElectionState::Looking {
            self.vote == other.vote
        } else if (self.version > 0) != (other.version > 0) {
            self.vote.leader == other.vote.leader
        } else {
            self.vote.leader == other.vote.leader && self.vote.epoch == other.vote.epoch
        }
    }
}
