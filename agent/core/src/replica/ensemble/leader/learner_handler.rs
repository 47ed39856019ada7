//! Tracks the stage and the traffic of a learner that is connected to this leader.

use zk_wire::Zxid;

use super::LearnerHandler;
use crate::bugs::{self, PlantedBug};
use crate::ids::PeerId;
use crate::members::EnsembleMembership;
use crate::replica::ensemble::report::LearnerStatus;

/// A learner's progress in joining the leader. See `synchronize.rs` for the state diagram.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum LearnerStage {
    Connected,
    /// The learner has sent its ID and is waiting for the new epoch.
    Introduced,
    EpochSent,
    /// The learner has promised to follow the epoch and is waiting to be synchronized.
    Promised,
    /// The learner is waiting to be synchronized, and the log on disk cannot be used for that.
    LogUseless,
    /// The first chunk of the log is being read. Its contents determine the synchronization method.
    ReadingFirst,
    ReadingNext,
    /// The leader is waiting for the latest chunk of the log to be written to the socket.
    SendingChunk,
    SendingDatabase,
    /// The leader has sent its complete history and NEWLEADER.
    Offered,
    /// The learner has the leader's history on disk.
    Synced,
    /// The leader has sent UPTODATE. From now on, a follower receives every proposal and an
    /// observer receives every committed transaction.
    Serving,
}

impl LearnerStage {
    /// Returns whether the learner is waiting for the leader to start its synchronization.
    pub fn awaits_sync(self) -> bool {
        matches!(self, LearnerStage::Promised | LearnerStage::LogUseless)
    }

    /// Returns whether the learner is waiting for its synchronization to start or for UPTODATE.
    pub fn awaits_leader(self) -> bool {
        self.awaits_sync() || self == LearnerStage::Synced
    }
}

/// Counters of the traffic from one learner, which are shown to operators.
#[derive(Debug, Default)]
pub(super) struct LearnerTraffic {
    /// The wall-clock time at which the first packet arrived.
    since_ms: Option<i64>,
    packets: u64,
    requests: u64,
}

impl LearnerTraffic {
    pub fn count_packet(&mut self, wall_ms: i64) {
        self.since_ms.get_or_insert(wall_ms);
        self.packets += 1;
    }

    pub fn count_request(&mut self) {
        self.requests += 1;
    }

    pub fn reset_counts(&mut self) {
        self.packets = 0;
        self.requests = 0;
    }
}

impl LearnerHandler {
    pub fn status(&self, peer: PeerId) -> LearnerStatus {
        LearnerStatus {
            sid: self.sid,
            peer,
            observer: self.observer,
            serves: self.serves(),
            last_zxid: self.acked.max(self.position),
            unacked_since_ms: self.awaited_ack.map(|awaited| awaited.since_ms),
            since_ms: self.traffic.since_ms.unwrap_or(0),
            packets: self.traffic.packets,
            requests: self.traffic.requests,
        }
    }

    pub fn serves(&self) -> bool {
        self.stage == LearnerStage::Serving
    }

    pub fn accepts_messages(&self) -> bool {
        self.serves() && self.runs_agent
    }

    /// Returns whether the learner is serving, is not repairing itself and has not been demoted.
    pub fn is_settled(&self) -> bool {
        let is_repairing = self.accepts_messages() && self.file.members().is_none();
        self.serves() && !self.is_demoted && !is_repairing
    }

    /// Marks a follower as demoted if the new membership `next` makes it an observer.
    ///
    /// If `file_applies` is set, a server that is not in `next` takes its role from its own
    /// configuration file.
    pub fn on_roles_changed(&mut self, next: &EnsembleMembership, file_applies: bool) {
        let in_file = if file_applies { self.file.members() } else { None };
        self.is_demoted |= !self.observer && next.is_observer(self.sid, in_file);
    }

    /// Returns whether the learner receives proposals, or will receive them once it is up to date.
    ///
    /// This depends on how the learner introduced itself rather than on the membership, because a
    /// voter that has connected as an observer cannot help to commit anything.
    pub fn follows(&self) -> bool {
        self.stage > LearnerStage::Connected
            && (!self.observer || bugs::on(PlantedBug::ObserverKeepsLeader))
    }

    /// Returns whether the learner currently receives and acknowledges proposals.
    pub fn acknowledges(&self) -> bool {
        self.serves() && !self.observer
    }

    /// Returns whether the learner has all transactions through `last` on disk.
    ///
    /// The first zxid of an epoch has no transaction, so a learner reaches it by entering the
    /// epoch.
    pub fn has_on_disk(&self, last: Zxid) -> bool {
        self.acked >= last || (last.counter() == 0 && self.entered_epoch == last.epoch())
    }
}
