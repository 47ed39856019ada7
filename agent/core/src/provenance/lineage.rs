//! Records which leader wrote which transactions, so that diverged learners can be detected.
//!
//! A lineage has one branch for each epoch, standalone period and recovery. An epoch has no branch
//! if it is too old, or if its leader ran ZooKeeper or an earlier release of zk-agent.

use zk_wire::{DecodeError, Reader, Writer, Zxid};

use crate::bugs::{self, PlantedBug};
use crate::ids::StoredEpochs;

/// The maximum number of branches in a lineage. Adding another drops the oldest.
pub const BRANCHES_MAX: usize = 256;

/// The transactions that one leader or standalone server wrote. A branch extends from `first` to
/// the next branch or to the end of the epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LineageBranch {
    /// The first zxid of the epoch, or the first transaction of a standalone period.
    pub first: Zxid,
    /// The zxid that this branch continues from. No transaction lies between it and `first`.
    pub after: Zxid,
    /// The last epoch that the writer had entered, or -1 for a recovery. No epoch between this one
    /// and the branch's epoch had a quorum. For a standalone period, it may exceed the branch's
    /// epoch.
    pub parent_epoch: i64,
    /// A nonzero ID. For a skipped epoch, it equals `first`.
    pub id: u64,
}

/// A zxid together with the branch that it belongs to.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LineagePosition {
    pub zxid: Zxid,
    /// The branch ID, or 0 if the branch is unknown.
    pub branch: u64,
}

/// The result of looking up another server's position in a lineage.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LineageMatch {
    /// The transaction is part of the lineage.
    Within,
    /// The transaction may be part of the lineage, but its branch cannot be verified.
    Unknown,
    /// The branch is part of the lineage, but ends before this transaction.
    Tail,
    /// The transaction was discarded, and a standalone server has since written other transactions
    /// with the same or lower zxids.
    Reused,
    /// The branch is unknown and the transaction was discarded. Earlier ones may differ too.
    UnknownTail,
    /// The branch is not part of the lineage.
    Unrelated,
}

/// Distinguishes a running server from another that was started from a copy of its disk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ProcessIdentity {
    /// A random ID chosen at startup, or 0 for ZooKeeper.
    pub id: u64,
    /// Whether the server's configuration file lists none of the members that it connects to.
    pub may_be_copy: bool,
}

impl ProcessIdentity {
    /// Appends the fields to a record.
    pub fn encode(self, out: &mut Vec<u8>) {
        out.put_long(self.id as i64);
        out.put_boolean(self.may_be_copy);
    }

    /// Reads the fields from a record.
    ///
    /// # Errors
    /// Returns an error that names the missing field.
    pub fn decode(reader: &mut Reader<'_>) -> Result<ProcessIdentity, DecodeError> {
        let id = reader.long("Process.id")? as u64;
        Ok(ProcessIdentity { id, may_be_copy: reader.boolean("Process.copy")? })
    }
}

/// A learner's description of its data, which the leader verifies before synchronizing it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LearnerDataClaim {
    /// The learner's commit floor.
    pub floor: LineagePosition,
    /// The learner's last transaction.
    pub last: LineagePosition,
    /// The zxid that the learner will report. This is either `last` or the start of a later epoch.
    pub end: LineagePosition,
    /// A zxid and the learner's tree digest at that zxid.
    pub tree: (Zxid, u64),
    /// Whether the learner wrote its last transaction while standalone and has had no leader since.
    pub was_standalone: bool,
    /// The process that makes the claim.
    pub process: ProcessIdentity,
}

/// The leader's decision on how to synchronize a learner.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SyncVerdict {
    /// Equal zxids refer to the same transactions, so the leader can use DIFF or TRUNC.
    Continues,
    /// The learner needs the whole database, but loses no committed transactions.
    NeedsSnapshot,
    /// The learner needs the whole database, and sets its files aside because they may contain
    /// different transactions.
    SetsAside,
    /// The learner is refused, because it has transactions that must not be discarded.
    Diverged,
}

/// The branches that make up a server's data, oldest first.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Lineage(Vec<LineageBranch>);

impl Lineage {
    /// Validates branches from a file or packet. Returns `None` if they are invalid or out of
    /// order.
    pub fn from_branches(branches: Vec<LineageBranch>) -> Option<Lineage> {
        let is_valid = |branch: &LineageBranch| {
            Zxid::ZERO <= branch.after && branch.after < branch.first && branch.id != 0
        };
        let is_sorted = branches.is_sorted_by(|older, newer| older.first < newer.first);
        if !is_sorted || branches.len() > BRANCHES_MAX || !branches.iter().all(is_valid) {
            return None;
        }
        Some(Lineage(branches))
    }

    pub fn branches(&self) -> &[LineageBranch] {
        &self.0
    }

    /// Returns the first zxid of the recovery that started this lineage, or zero if there was none.
    pub fn recovery(&self) -> Zxid {
        match self.0.first() {
            Some(branch) if branch.parent_epoch < 0 => branch.first,
            _ => Zxid::ZERO,
        }
    }

    /// Returns the epoch of the newest branch, or 0 if the lineage is empty.
    pub fn last_epoch(&self) -> i64 {
        self.0.last().map_or(0, |branch| branch.first.epoch())
    }

    /// Appends a branch, removing any branches that do not start before it.
    pub fn push(&mut self, branch: LineageBranch) {
        self.0.retain(|older| older.first < branch.first);
        self.0.drain(..self.0.len().saturating_sub(BRANCHES_MAX - 1));
        self.0.push(branch);
    }

    /// Removes the branches that start after `zxid`. They may never have had a quorum, in which
    /// case they could conflict with another leader's lineage.
    pub fn keep_through(&mut self, zxid: Zxid) {
        self.0.retain(|branch| branch.first <= zxid);
    }

    /// Returns the branch that contains `zxid`.
    pub fn branch_of(&self, zxid: Zxid) -> Option<&LineageBranch> {
        self.0
            .iter()
            .rfind(|branch| branch.first <= zxid)
            .filter(|branch| branch.first.epoch() == zxid.epoch())
    }

    /// Adds a branch for an epoch that will never have a leader.
    ///
    /// This is needed after a member has run standalone, because it did not log session resumes
    /// during that time. A learner that is still holding clients sees the skipped epoch, concludes
    /// that it missed a leader, and disconnects them.
    pub fn skip_epoch(&mut self, epochs: StoredEpochs, last: Zxid) {
        // The epoch after the skipped one must still be valid, because the next leader uses it.
        let leader_epoch = i32::try_from(epochs.accepted.max(last.epoch()).saturating_add(2));
        let Ok(first) = leader_epoch.map(|epoch| Zxid::new(epoch - 1, 0)) else { return };
        let after = self.txn_through(last);
        let parent_epoch = epochs.current.max(last.epoch());
        self.push(LineageBranch { first, after, parent_epoch, id: first.0 as u64 });
    }

    /// Returns the most recently skipped epoch.
    pub fn skipped_epoch(&self) -> Option<i64> {
        self.0
            .iter()
            .rfind(|branch| branch.id == branch.first.0 as u64)
            .map(|branch| branch.first.epoch())
    }

    /// Returns the last epoch before `epoch` that had a quorum or was skipped. Returns `None`
    /// unless the newest branch starts at the beginning of `epoch`.
    pub fn epoch_before(&self, epoch: i64) -> Option<i64> {
        let newest = self
            .0
            .last()
            .filter(|branch| (branch.first.epoch(), branch.first.counter()) == (epoch, 0))?;
        self.skipped_epoch().max(Some(newest.parent_epoch))
    }

    /// Pairs a local zxid with the ID of its branch.
    pub fn position(&self, zxid: Zxid) -> LineagePosition {
        LineagePosition { zxid, branch: self.branch_of(zxid).map_or(0, |branch| branch.id) }
    }

    /// Returns the last known transaction at or before `zxid`. The first zxid of an epoch does not
    /// belong to a transaction.
    pub fn txn_through(&self, mut zxid: Zxid) -> Zxid {
        while zxid.counter() == 0
            && let Some(branch) = self.branch_of(zxid).filter(|branch| branch.parent_epoch >= 0)
        {
            zxid = branch.after;
        }
        zxid
    }

    /// Looks up another server's position, given this server's current `epoch` and `last` zxid.
    pub fn find(
        &self,
        LineagePosition { zxid, branch }: LineagePosition,
        (epoch, last): (i64, Zxid),
    ) -> LineageMatch {
        if zxid <= Zxid::ZERO {
            return LineageMatch::Within;
        }

        let mut later = self.0.iter().filter(|known| known.first > zxid);
        let end = later.clone().map(|known| known.after).fold(last, Zxid::min);
        let is_left_out = zxid.counter() != 0 && zxid > end;
        let own = self.position(zxid).branch;
        if self.0.iter().any(|known| known.id == branch) {
            return match (own == branch, is_left_out) {
                (true, false) => LineageMatch::Within,
                (true, true) => LineageMatch::Tail,
                (false, _) => LineageMatch::Reused,
            };
        }

        // A standalone server continues from its last transaction, even if it had entered later
        // epochs that have no transactions.
        let is_overwritten = |known: &LineageBranch| {
            known.first.epoch() < zxid.epoch() && zxid.epoch() <= known.parent_epoch
        };
        let had_no_quorum = zxid.epoch() > epoch.max(last.epoch())
            || later.any(|known| {
                known.parent_epoch < zxid.epoch() && zxid.epoch() < known.first.epoch()
            });
        if had_no_quorum || (branch != 0 && own != 0) {
            LineageMatch::Unrelated
        } else if self.0.iter().any(is_overwritten) {
            LineageMatch::Reused
        } else if is_left_out {
            LineageMatch::UnknownTail
        } else {
            LineageMatch::Unknown
        }
    }

    /// Checks a learner's claim against this lineage. `end` is this server's current epoch and last
    /// zxid. If the lineage is inconclusive, the result comes from `by_digest`.
    pub fn verify(
        &self,
        claim: &LearnerDataClaim,
        end: (i64, Zxid),
        by_digest: impl FnOnce() -> SyncVerdict,
    ) -> SyncVerdict {
        if bugs::on(PlantedBug::ZxidsTrusted) {
            return SyncVerdict::Continues;
        }
        let has_floor =
            matches!(self.find(claim.floor, end), LineageMatch::Within | LineageMatch::Unknown);
        if !has_floor {
            return if bugs::on(PlantedBug::FloorIgnored) {
                SyncVerdict::NeedsSnapshot
            } else {
                SyncVerdict::Diverged
            };
        }

        match self.find(claim.last, end) {
            LineageMatch::Unrelated => SyncVerdict::Diverged,
            LineageMatch::Reused => SyncVerdict::NeedsSnapshot,
            _ if matches!(
                self.find(claim.end, end),
                LineageMatch::Unrelated | LineageMatch::Reused
            ) =>
            {
                SyncVerdict::NeedsSnapshot
            }
            LineageMatch::Unknown | LineageMatch::UnknownTail => by_digest(),
            LineageMatch::Within | LineageMatch::Tail => SyncVerdict::Continues,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a lineage in which epoch 1 has no branch and ends at counter 9. Epoch 2 has five
    /// transactions, followed by three from a standalone server. Epoch 3 had no quorum.
    fn lineage() -> Lineage {
        let branch =
            |first, after, parent_epoch, id| LineageBranch { first, after, parent_epoch, id };
        let branches = vec![
            branch(Zxid::new(2, 0), Zxid::new(1, 9), 1, 20),
            branch(Zxid::new(2, 6), Zxid::new(2, 5), 2, 21),
            branch(Zxid::new(4, 0), Zxid::new(2, 8), 2, 40),
        ];
        Lineage::from_branches(branches).unwrap()
    }

    #[test]
    fn a_position_is_found_by_its_branch_and_by_the_gaps() {
        for (epoch, counter, branch, found) in [
            (0, 0, 0, LineageMatch::Within),
            (1, 9, 0, LineageMatch::Unknown),
            (1, 9, 10, LineageMatch::Unknown),
            (1, 10, 0, LineageMatch::UnknownTail),
            (2, 5, 20, LineageMatch::Within),
            (2, 5, 0, LineageMatch::Unknown),
            (2, 5, 99, LineageMatch::Unrelated),
            (2, 6, 20, LineageMatch::Reused),
            (3, 1, 0, LineageMatch::Unrelated),
            (4, 0, 40, LineageMatch::Within),
            (4, 8, 40, LineageMatch::Tail),
            (4, 8, 0, LineageMatch::UnknownTail),
            (5, 1, 50, LineageMatch::Unrelated),
        ] {
            let position = LineagePosition { zxid: Zxid::new(epoch, counter), branch };
            assert_eq!(lineage().find(position, (4, Zxid::new(4, 7))), found, "{position:?}");
        }
    }

    #[test]
    fn a_tail_is_given_up_only_above_the_floor() {
        let at = |counter| LineagePosition { zxid: Zxid::new(4, counter), branch: 40 };
        for (floor, verdict) in [(7, SyncVerdict::Continues), (8, SyncVerdict::Diverged)] {
            let claim = LearnerDataClaim {
                floor: at(floor),
                last: at(9),
                end: at(9),
                ..LearnerDataClaim::default()
            };
            assert_eq!(lineage().verify(&claim, (4, at(7).zxid), || unreachable!()), verdict);
        }
    }

    /// A restored ensemble may reuse an epoch, and a backup does not record its lineage.
    #[test]
    fn a_tail_of_an_unknown_writer_is_verified_by_the_digest() {
        let last = LineagePosition { zxid: Zxid::new(4, 9), branch: 0 };
        let claim = LearnerDataClaim { last, end: last, ..LearnerDataClaim::default() };
        let end = (4, Zxid::new(4, 7));
        assert_eq!(
            lineage().verify(&claim, end, || SyncVerdict::NeedsSnapshot),
            SyncVerdict::NeedsSnapshot
        );
    }

    #[test]
    fn an_epoch_without_txns_does_not_include_later_standalone_txns() {
        let branch =
            |first, after, parent_epoch, id| LineageBranch { first, after, parent_epoch, id };
        let last = LineagePosition { zxid: Zxid::new(4, 7), branch: 40 };
        let mut lineage = lineage();
        lineage.push(branch(Zxid::new(5, 0), last.zxid, 4, 50));
        let end = lineage.position(Zxid::new(5, 0));
        let claim = LearnerDataClaim { floor: last, last, end, ..LearnerDataClaim::default() };
        assert_eq!(
            lineage.verify(&claim, (5, end.zxid), || unreachable!()),
            SyncVerdict::Continues
        );
        lineage.push(branch(Zxid::new(4, 8), last.zxid, 5, 41));
        let own = (5, Zxid::new(4, 9));
        assert_eq!(lineage.verify(&claim, own, || unreachable!()), SyncVerdict::NeedsSnapshot);
        // ZooKeeper servers do not report a branch.
        assert_eq!(lineage.find(LineagePosition { branch: 0, ..end }, own), LineageMatch::Reused);
    }

    #[test]
    fn the_oldest_branches_are_dropped() {
        let mut lineage = lineage();
        for epoch in 5..1000 {
            let first = Zxid::new(epoch, 0);
            let after = Zxid::new(4, 7);
            lineage.push(LineageBranch { first, after, parent_epoch: 4, id: epoch as u64 });
        }
        assert_eq!(lineage.branches().len(), BRANCHES_MAX);
        assert_eq!(lineage.txn_through(Zxid::new(999, 0)), Zxid::new(4, 7));
    }
}
