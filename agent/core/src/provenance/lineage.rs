//! Who wrote which txns, and whether a learner's history is a part of its leader's.
//!
//! A lineage has a branch for each epoch, standalone period and recovery. An epoch without a branch is
//! unknown: it was led by Apache's server or an earlier release, or is too long ago.

use zk_wire::{Reader, Writer, Zxid};

use crate::bugs::{self, Bug};
use crate::ids::Epochs;

/// Branches of a lineage. Beyond that the oldest is dropped.
pub const BRANCHES_MAX: usize = 256;

/// The txns of one writer: from `first` to the next branch, within one epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Branch {
    /// The first zxid of the epoch, or the first txn of a standalone period.
    pub first: Zxid,
    /// The history has no txn between this zxid and `first`.
    pub after: Zxid,
    /// The last epoch that the writer had entered; none between it and the branch's had a quorum. That of
    /// a standalone period may be above the branch's. -1 for a recovery, which continues no epoch.
    pub parent_epoch: i64,
    /// Not 0. It equals `first` in an epoch that was skipped.
    pub id: u64,
}

/// A zxid with the id of its branch; 0 if that is unknown.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Position {
    /// The zxid.
    pub zxid: Zxid,
    /// The id.
    pub branch: u64,
}

/// How another server's position relates to a history.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Found {
    /// It is a part of it.
    Within,
    /// It may be a part of it.
    Unknown,
    /// Its writer belongs to the history, which has left out this txn.
    Tail,
    /// The same, and a standalone server has since written txns with this zxid or lower ones.
    Reused,
    /// Its writer is unknown, and the history has left out this txn. Those before it may differ too.
    UnknownTail,
    /// Its writer does not belong to the history.
    Apart,
}

/// Tells a running server from another one that was started on a copy of its disk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ServerProcess {
    /// Drawn at each startup; 0 from a release that sends none.
    pub id: u64,
    /// Its configuration file names none of the members that it dials.
    pub may_be_copy: bool,
}

impl ServerProcess {
    /// Appends it to a record. Earlier releases ignore these bytes.
    pub fn encode(self, out: &mut Vec<u8>) {
        out.put_long(self.id as i64);
        out.put_boolean(self.may_be_copy);
    }

    /// Reads it from the end of a record, where it may be missing.
    pub fn decode(reader: &mut Reader<'_>) -> ServerProcess {
        let id = reader.long("process").unwrap_or(0) as u64;
        ServerProcess { id, may_be_copy: reader.boolean("copy").unwrap_or(false) }
    }
}

/// What a learner states about its history.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Claim {
    /// Its commit floor.
    pub floor: Position,
    /// Its last txn.
    pub last: Position,
    /// The zxid that it will report: that of `last`, or the first of a later epoch.
    pub end: Position,
    /// A zxid, and the digest of its tree there.
    pub tree: (Zxid, u64),
    /// It wrote its last txn as a standalone server, and has followed no leader since.
    pub was_standalone: bool,
    /// The process that makes the claim.
    pub process: ServerProcess,
}

/// What a leader does with a learner.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// Equal zxids mean equal txns, so DIFF and TRUNC are possible.
    Continues,
    /// It is sent the database, and loses nothing that was committed.
    Database,
    /// It is sent the database, and sets its files aside: they may hold another history.
    SetsAside,
    /// It has txns that must not be discarded, and is refused.
    Diverged,
}

/// The branches of a history, oldest first.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Lineage(Vec<Branch>);

impl Lineage {
    /// From a file or a packet; `None` unless the branches are valid and in order.
    pub fn of(branches: Vec<Branch>) -> Option<Lineage> {
        let is_valid = |branch: &Branch| {
            Zxid::ZERO <= branch.after && branch.after < branch.first && branch.id != 0
        };
        let is_sorted = branches.is_sorted_by(|older, newer| older.first < newer.first);
        if !is_sorted || branches.len() > BRANCHES_MAX || !branches.iter().all(is_valid) {
            return None;
        }
        Some(Lineage(branches))
    }

    /// The branches.
    pub fn branches(&self) -> &[Branch] {
        &self.0
    }

    /// The first zxid of the recovery with which this history begins; 0 if there is none.
    pub fn recovery(&self) -> Zxid {
        match self.0.first() {
            Some(branch) if branch.parent_epoch < 0 => branch.first,
            _ => Zxid::ZERO,
        }
    }

    /// The epoch of the newest branch; 0 if there is none.
    pub fn last_epoch(&self) -> i64 {
        self.0.last().map_or(0, |branch| branch.first.epoch())
    }

    /// Makes a branch the newest one.
    pub fn push(&mut self, branch: Branch) {
        self.0.retain(|older| older.first < branch.first);
        self.0.drain(..self.0.len().saturating_sub(BRANCHES_MAX - 1));
        self.0.push(branch);
    }

    /// Drops the branches that begin after a zxid. They may never have had a quorum, and then another
    /// leader's history can contradict them.
    pub fn keep_through(&mut self, zxid: Zxid) {
        self.0.retain(|branch| branch.first <= zxid);
    }

    /// The branch that holds a zxid.
    pub fn branch_of(&self, zxid: Zxid) -> Option<&Branch> {
        self.0
            .iter()
            .rfind(|branch| branch.first <= zxid)
            .filter(|branch| branch.first.epoch() == zxid.epoch())
    }

    /// A member has run standalone, and has logged no resumes then. Its next epoch gets a branch, and is never
    /// led. So a learner that still holds clients finds that it has missed a leader, and closes them.
    pub fn skip_epoch(&mut self, epochs: Epochs, last: Zxid) {
        // An epoch must be left for the leader.
        let leader_epoch = i32::try_from(epochs.accepted.max(last.epoch()).saturating_add(2));
        let Ok(first) = leader_epoch.map(|epoch| Zxid::new(epoch - 1, 0)) else { return };
        let after = self.txn_through(last);
        let parent_epoch = epochs.current.max(last.epoch());
        self.push(Branch { first, after, parent_epoch, id: first.0 as u64 });
    }

    /// The newest epoch that was skipped.
    pub fn skipped_epoch(&self) -> Option<i64> {
        self.0
            .iter()
            .rfind(|branch| branch.id == branch.first.0 as u64)
            .map(|branch| branch.first.epoch())
    }

    /// The last epoch before `epoch` that has had a quorum or was skipped. `None` unless the newest branch
    /// begins `epoch`.
    pub fn epoch_before(&self, epoch: i64) -> Option<i64> {
        let newest = self
            .0
            .last()
            .filter(|branch| (branch.first.epoch(), branch.first.counter()) == (epoch, 0))?;
        self.skipped_epoch().max(Some(newest.parent_epoch))
    }

    /// A zxid of this history with its branch.
    pub fn position(&self, zxid: Zxid) -> Position {
        Position { zxid, branch: self.branch_of(zxid).map_or(0, |branch| branch.id) }
    }

    /// The last txn through `zxid`, as far as it is known: an epoch's first zxid has no txn.
    pub fn txn_through(&self, mut zxid: Zxid) -> Zxid {
        while zxid.counter() == 0
            && let Some(branch) = self.branch_of(zxid).filter(|branch| branch.parent_epoch >= 0)
        {
            zxid = branch.after;
        }
        zxid
    }

    /// Looks for a position in this history, which has entered `epoch` and ends at `last`.
    pub fn find(&self, Position { zxid, branch }: Position, (epoch, last): (i64, Zxid)) -> Found {
        if zxid <= Zxid::ZERO {
            return Found::Within;
        }

        let mut later = self.0.iter().filter(|known| known.first > zxid);
        let end = later.clone().map(|known| known.after).fold(last, Zxid::min);
        let is_left_out = zxid.counter() != 0 && zxid > end;
        let own = self.position(zxid).branch;
        if self.0.iter().any(|known| known.id == branch) {
            return match (own == branch, is_left_out) {
                (true, false) => Found::Within,
                (true, true) => Found::Tail,
                (false, _) => Found::Reused,
            };
        }

        // A standalone server continues its last txn, also if it had entered later epochs without txns.
        let is_overwritten = |known: &Branch| {
            known.first.epoch() < zxid.epoch() && zxid.epoch() <= known.parent_epoch
        };
        let had_no_quorum = zxid.epoch() > epoch.max(last.epoch())
            || later.any(|known| {
                known.parent_epoch < zxid.epoch() && zxid.epoch() < known.first.epoch()
            });
        if had_no_quorum || (branch != 0 && own != 0) {
            Found::Apart
        } else if self.0.iter().any(is_overwritten) {
            Found::Reused
        } else if is_left_out {
            Found::UnknownTail
        } else {
            Found::Unknown
        }
    }

    /// Verifies a learner by this history, whose `end` is as in [`Lineage::find`]. `by_digest` decides
    /// where the lineage cannot.
    pub fn verify(
        &self,
        claim: &Claim,
        end: (i64, Zxid),
        by_digest: impl FnOnce() -> Verdict,
    ) -> Verdict {
        if bugs::on(Bug::ZxidsTrusted) {
            return Verdict::Continues;
        }
        let has_floor = matches!(self.find(claim.floor, end), Found::Within | Found::Unknown);
        if !has_floor {
            return if bugs::on(Bug::FloorIgnored) { Verdict::Database } else { Verdict::Diverged };
        }

        match self.find(claim.last, end) {
            Found::Apart => Verdict::Diverged,
            Found::Reused => Verdict::Database,
            _ if matches!(self.find(claim.end, end), Found::Apart | Found::Reused) => {
                Verdict::Database
            }
            Found::Unknown | Found::UnknownTail => by_digest(),
            Found::Within | Found::Tail => Verdict::Continues,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Epoch 1 is unknown and ends at 9. Epoch 2 has 5 txns, and 3 more of a standalone server. Epoch 3
    /// had no quorum.
    fn lineage() -> Lineage {
        let branch = |first, after, parent_epoch, id| Branch { first, after, parent_epoch, id };
        let branches = vec![
            branch(Zxid::new(2, 0), Zxid::new(1, 9), 1, 20),
            branch(Zxid::new(2, 6), Zxid::new(2, 5), 2, 21),
            branch(Zxid::new(4, 0), Zxid::new(2, 8), 2, 40),
        ];
        Lineage::of(branches).unwrap()
    }

    #[test]
    fn a_position_is_found_by_its_branch_and_by_the_gaps() {
        for (epoch, counter, branch, found) in [
            (0, 0, 0, Found::Within),
            (1, 9, 0, Found::Unknown),
            (1, 9, 10, Found::Unknown),
            (1, 10, 0, Found::UnknownTail),
            (2, 5, 20, Found::Within),
            (2, 5, 0, Found::Unknown),
            (2, 5, 99, Found::Apart),
            (2, 6, 20, Found::Reused),
            (3, 1, 0, Found::Apart),
            (4, 0, 40, Found::Within),
            (4, 8, 40, Found::Tail),
            (4, 8, 0, Found::UnknownTail),
            (5, 1, 50, Found::Apart),
        ] {
            let position = Position { zxid: Zxid::new(epoch, counter), branch };
            assert_eq!(lineage().find(position, (4, Zxid::new(4, 7))), found, "{position:?}");
        }
    }

    #[test]
    fn a_tail_is_given_up_only_above_the_floor() {
        let at = |counter| Position { zxid: Zxid::new(4, counter), branch: 40 };
        for (floor, verdict) in [(7, Verdict::Continues), (8, Verdict::Diverged)] {
            let claim = Claim { floor: at(floor), last: at(9), end: at(9), ..Claim::default() };
            assert_eq!(lineage().verify(&claim, (4, at(7).zxid), || unreachable!()), verdict);
        }
    }

    /// A restored quorum may lead an epoch again, and a backup does not say who wrote its txns.
    #[test]
    fn a_tail_of_an_unknown_writer_is_verified_by_the_digest() {
        let last = Position { zxid: Zxid::new(4, 9), branch: 0 };
        let claim = Claim { last, end: last, ..Claim::default() };
        let end = (4, Zxid::new(4, 7));
        assert_eq!(lineage().verify(&claim, end, || Verdict::Database), Verdict::Database);
    }

    #[test]
    fn an_epoch_without_txns_does_not_include_later_standalone_txns() {
        let branch = |first, after, parent_epoch, id| Branch { first, after, parent_epoch, id };
        let last = Position { zxid: Zxid::new(4, 7), branch: 40 };
        let mut lineage = lineage();
        lineage.push(branch(Zxid::new(5, 0), last.zxid, 4, 50));
        let end = lineage.position(Zxid::new(5, 0));
        let claim = Claim { floor: last, last, end, ..Claim::default() };
        assert_eq!(lineage.verify(&claim, (5, end.zxid), || unreachable!()), Verdict::Continues);
        lineage.push(branch(Zxid::new(4, 8), last.zxid, 5, 41));
        let own = (5, Zxid::new(4, 9));
        assert_eq!(lineage.verify(&claim, own, || unreachable!()), Verdict::Database);
        // Apache's servers name no branch.
        assert_eq!(lineage.find(Position { branch: 0, ..end }, own), Found::Reused);
    }

    #[test]
    fn the_oldest_branches_are_dropped() {
        let mut lineage = lineage();
        for epoch in 5..1000 {
            let first = Zxid::new(epoch, 0);
            let after = Zxid::new(4, 7);
            lineage.push(Branch { first, after, parent_epoch: 4, id: epoch as u64 });
        }
        assert_eq!(lineage.branches().len(), BRANCHES_MAX);
        assert_eq!(lineage.txn_through(Zxid::new(999, 0)), Zxid::new(4, 7));
    }
}
