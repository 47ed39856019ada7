//! A learner's connection as its leader sees it.

use zk_wire::Zxid;

use super::Follower;
use crate::bugs::{self, Bug};
use crate::ids::PeerId;
use crate::members::Members;
use crate::replica::ensemble::report::LearnerStatus;
use crate::zab::extension;

/// How far a learner has come. `bring_up.rs` has the diagram.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Stage {
    Connected,
    /// It has sent its id, and waits for the epoch.
    Introduced,
    EpochSent,
    /// It has promised the epoch, and waits to be brought up.
    Promised,
    /// The same, but the log on disk is of no use for it.
    LogUseless,
    /// The first piece of the log is being read. It decides how the learner is brought up.
    ReadingFirst,
    ReadingNext,
    /// The network has not taken the last piece of the log, or the end of the database.
    SendingPiece,
    SendingDatabase,
    /// It was sent the whole history and NEWLEADER.
    Offered,
    /// It has the history on disk.
    Synced,
    /// It was sent UPTODATE, and gets every proposal; an observer gets every committed txn.
    Serving,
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

impl Follower {
    pub fn status(&self, peer: PeerId) -> LearnerStatus {
        LearnerStatus {
            sid: self.sid,
            peer,
            observer: self.observer,
            serves: self.serves(),
            has: self.acked.max(self.position),
            owes_since_ms: self.lag.map(|(_, sent_ms)| sent_ms),
            since_ms: self.traffic.since_ms.unwrap_or(0),
            packets: self.traffic.packets,
            requests: self.traffic.requests,
        }
    }

    pub fn supports(&self, extension: u32) -> bool {
        self.extensions & extension != 0
    }

    pub fn serves(&self) -> bool {
        self.stage == Stage::Serving
    }

    pub fn takes_messages(&self) -> bool {
        self.serves() && self.supports(extension::PROVENANCE)
    }

    /// Whether it serves, does not repair itself, and keeps its role.
    pub fn is_settled(&self) -> bool {
        let is_repairing = self.takes_messages() && self.file.members().is_none();
        self.serves() && !self.is_demoted && !is_repairing
    }

    /// A list with other roles has come into force. `file_counts`: a server outside of the list has
    /// the role that its own file gives it.
    pub fn on_roles_changed(&mut self, next: &Members, file_applies: bool) {
        let in_file = if file_applies { self.file.members() } else { None };
        self.is_demoted |= !self.observer && next.makes_observer(self.sid, in_file);
    }

    /// Whether it gets proposals, now or once it is up to date. That depends on how it has
    /// introduced itself, not on the list: a voter that has connected as an observer commits
    /// nothing.
    pub fn follows(&self) -> bool {
        self.stage > Stage::Connected && (!self.observer || bugs::on(Bug::ObserverKeepsLeader))
    }

    /// Whether it gets proposals and acknowledges them.
    pub fn acknowledges(&self) -> bool {
        self.serves() && !self.observer
    }

    /// Whether it has all txns through `last` on disk. An epoch's first zxid has no txn: a server
    /// that has entered the epoch has everything before it.
    pub fn has(&self, last: Zxid) -> bool {
        self.acked >= last || (last.counter() == 0 && self.entered == last.epoch())
    }
}
