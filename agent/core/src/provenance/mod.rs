//! What a server stores about its data, so that equal zxids are not taken for equal histories: who
//! wrote the txns, which of them are committed, and which members decide. `agent/core/README.md` has the rules.

mod lineage;

use std::collections::BTreeSet;

use zk_wire::Zxid;

use crate::members::{Members, Sid};

pub use lineage::{BRANCHES_MAX, Branch, Claim, Found, Lineage, Position, ServerProcess, Verdict};

/// A server repairs itself once in this time, in ms. A second cause needs a look at the machine.
pub const REPAIR_PAUSE_MS: i64 = 24 * 3_600_000;

/// Where a server's txns come from.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Provenance {
    /// Who wrote them.
    pub lineage: Lineage,
    /// The newest epoch that the lineage has had, while it ends before that epoch.
    pub dropped_epoch: Option<i64>,
    /// The commit floor: the newest txn that was applied while clients were served.
    pub floor: Zxid,
    /// The txns after this one were written by a standalone server, and are in no branch yet.
    pub standalone_after: Option<Zxid>,
    /// The step of a running repair. Meanwhile the server does not vote.
    pub repair: Option<Repair>,
    /// When the last repair began, on the wall clock.
    pub repaired_ms: Option<i64>,
}

/// The steps of a repair.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Repair {
    /// The files do not load, and are unchanged. If they load again, no repair is needed.
    Waiting,
    /// The data is of no use until a leader's database has replaced it.
    Fetching,
    /// It has the database, and may still lack txns that it acknowledged before.
    CatchingUp,
}

impl Provenance {
    /// Replaces the lineage, and remembers how far the old one went.
    pub fn set_lineage(&mut self, lineage: Lineage) {
        let newest = self.newest_epoch();
        self.dropped_epoch = (newest > lineage.last_epoch()).then_some(newest);
        self.lineage = lineage;
    }

    fn newest_epoch(&self) -> i64 {
        self.lineage.last_epoch().max(self.dropped_epoch.unwrap_or(0))
    }

    /// Whether the last repair is less than [`REPAIR_PAUSE_MS`] ago.
    pub fn was_repaired_lately(&self, wall_ms: i64) -> bool {
        self.repaired_ms.is_some_and(|at_ms| wall_ms.abs_diff(at_ms) < REPAIR_PAUSE_MS as u64)
    }

    /// Notes the beginning of a repair.
    pub fn begin_repair(&mut self, step: Repair, wall_ms: i64) {
        self.repair = Some(step);
        self.repaired_ms = Some(wall_ms);
    }
}

/// The list of members that belongs to a server's data. It decides instead of the file of settings.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredList {
    /// The list in force.
    pub committed: Members,
    /// A newer one that a leader has proposed.
    pub proposed: Option<Members>,
    /// The list of the file, as it was last read.
    pub file: Members,
    /// With `reconfigEnabled`, the last file without a version. Configuration management may restore
    /// it after reconfigs have changed every address, which must not look like a move to other hosts.
    pub template: Option<Members>,
    /// The file was edited, and its list is not in force yet.
    pub edited: bool,
    /// The voters that store no list: Apache's servers and our earlier releases.
    pub without_list: BTreeSet<Sid>,
    /// The newest reconfig that this server has heard of from another one. It leads only with a
    /// history that reaches this zxid.
    pub required: Zxid,
}

impl StoredList {
    /// Whether an earlier release has entered `current_epoch` on this data. It maintains neither
    /// this record nor the provenance, and may have changed the voters.
    pub fn is_outrun(&self, provenance: &Provenance, current_epoch: i64) -> bool {
        let recorded = provenance.newest_epoch().max(provenance.floor.epoch());
        // A leader that stores no membership sends no lineage either.
        let had_such_leader = self.without_list.iter().any(|sid| self.committed.is_voter(*sid));
        recorded > 0
            && recorded.max(Zxid(self.committed.version).epoch()) < current_epoch
            && !had_such_leader
    }
}
