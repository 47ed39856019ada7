//! The metadata that a server stores about the origin of its data.
//!
//! Two servers can have different transactions with the same zxid. To detect this, each server
//! records who wrote its transactions, which of them are committed, and which membership applies.
//! See the design notes in `agent/core` for the rules.

mod lineage;

use std::collections::BTreeSet;

use zk_wire::Zxid;

use crate::members::{EnsembleMembership, Sid};

pub use lineage::{
    BRANCHES_MAX, LearnerDataClaim, Lineage, LineageBranch, LineageMatch, LineagePosition,
    ProcessIdentity, SyncVerdict,
};

/// The minimum interval between automatic repairs. Repeated damage suggests a problem with the
/// machine, which an operator should investigate.
pub const REPAIR_PAUSE_MS: i64 = 24 * 3_600_000;

/// The origin, commit state and repair state of a server's transactions.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Provenance {
    pub lineage: Lineage,
    /// The newest epoch that the lineage once included, if it has since been truncated.
    pub dropped_epoch: Option<i64>,
    /// The commit floor, which is the newest transaction that was applied while serving clients.
    pub floor: Zxid,
    /// The transactions after this zxid were written in standalone mode and have no branch yet.
    pub standalone_after: Option<Zxid>,
    /// The phase of the repair in progress, if any. The server does not vote during a repair.
    pub repair: Option<RepairPhase>,
    /// The wall-clock time at which the last repair began.
    pub repaired_ms: Option<i64>,
}

/// The phase of an automatic repair.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RepairPhase {
    /// The files failed to load but have not been modified. If they load later, the repair ends.
    Waiting,
    /// The local data is unusable until the leader's database has replaced it.
    Fetching,
    /// The server has the database, but may still lack transactions that it once acknowledged.
    CatchingUp,
}

impl RepairPhase {
    /// Returns the phase that follows `current` when the files fail to load.
    pub(crate) fn after_damage(current: Option<RepairPhase>) -> RepairPhase {
        match current {
            None | Some(RepairPhase::Waiting) => RepairPhase::Waiting,
            Some(RepairPhase::Fetching | RepairPhase::CatchingUp) => RepairPhase::Fetching,
        }
    }
}

impl Provenance {
    /// Replaces the lineage, remembering the old lineage's last epoch if that was newer.
    pub fn set_lineage(&mut self, lineage: Lineage) {
        let newest = self.newest_epoch();
        self.dropped_epoch = (newest > lineage.last_epoch()).then_some(newest);
        self.lineage = lineage;
    }

    fn newest_epoch(&self) -> i64 {
        self.lineage.last_epoch().max(self.dropped_epoch.unwrap_or(0))
    }

    /// Returns whether the last repair began less than [`REPAIR_PAUSE_MS`] ago.
    pub fn was_repaired_recently(&self, wall_ms: i64) -> bool {
        self.repaired_ms.is_some_and(|at_ms| wall_ms.abs_diff(at_ms) < REPAIR_PAUSE_MS as u64)
    }

    pub fn begin_repair(&mut self, step: RepairPhase, wall_ms: i64) {
        self.repair = Some(step);
        self.repaired_ms = Some(wall_ms);
    }
}

/// The membership stored with a server's data. It takes precedence over the configuration file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredMembership {
    /// The active membership.
    pub committed: EnsembleMembership,
    /// A newer membership that a leader has proposed.
    pub proposed: Option<EnsembleMembership>,
    /// The membership that was last read from the configuration file.
    pub file: EnsembleMembership,
    /// With `reconfigEnabled`, the last configured membership that had no version. Configuration
    /// management may restore that file after reconfigs have changed every address, and this must
    /// not be mistaken for a move to other hosts.
    pub template: Option<EnsembleMembership>,
    /// Whether the configuration file differs from the active membership and is not stale.
    pub edited: bool,
    /// Whether an edit has left a quorum of the active voters out of the configuration file. A
    /// server that starts with such a file refuses clients.
    pub omits_quorum: bool,
    /// The voters that do not store a membership, because they run ZooKeeper.
    pub legacy_voters: BTreeSet<Sid>,
    /// The newest reconfig that another server has reported. This server may lead only if its
    /// transactions reach this zxid.
    pub required: Zxid,
}

impl StoredMembership {
    /// Returns whether an earlier release entered `current_epoch` with this data. Such a release
    /// updates neither this record nor the provenance, so the voters may have changed.
    pub fn is_outdated(&self, provenance: &Provenance, current_epoch: i64) -> bool {
        let recorded = provenance.newest_epoch().max(provenance.floor.epoch());
        // A leader that stores no membership sends no lineage either.
        let had_such_leader = self.legacy_voters.iter().any(|sid| self.committed.is_voter(*sid));
        recorded > 0
            && recorded.max(Zxid(self.committed.version).epoch()) < current_epoch
            && !had_such_leader
    }
}
