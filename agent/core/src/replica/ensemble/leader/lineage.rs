//! Checks that a learner's history is compatible with the leader's before admitting the learner.

use std::collections::BTreeSet;

use zk_wire::Zxid;

use super::{Leader, LeaderPhase, LearnerHandler, session_keys};
use crate::bugs::{self, PlantedBug};
use crate::hash::hash;
use crate::ids::PeerId;
use crate::log_events::QUORUM_WAS_EMPTY;
use crate::members::Sid;
use crate::provenance::{
    LearnerDataClaim, Lineage, LineageBranch, LineageMatch, LineagePosition, SyncVerdict,
};
use crate::replica::ensemble::context::{PacketResult, RoleContext, refuse};
use crate::txn::Txn;
use crate::zab::epoch::first_zxid;
use crate::zab::extension;
use crate::zab::message::JoinTerms;
use crate::zab::packet::{PROTOCOL, kind};

/// Detects when a quorum of the voters has lost its data, so that the leader can warn about it.
#[derive(Debug, Default)]
pub(super) struct EmptyDiskTracker {
    /// The learners that have connected with empty disks.
    learners: BTreeSet<Sid>,
    /// The last zxid at election time, if the quorum depended on voters with empty disks.
    /// Cleared once the warning is logged.
    last_txn: Option<Zxid>,
}

impl EmptyDiskTracker {
    pub fn on_quorum_promised(
        &mut self,
        replica: &RoleContext,
        promised: &BTreeSet<Sid>,
        lineage: &Lineage,
    ) {
        let with_data = promised - &self.learners;
        if replica.peers.members.is_binding() && !replica.peers.electorate().is_quorum(&with_data) {
            let last = lineage.txn_through(replica.pipeline.logged());
            self.last_txn = (last.epoch() > 0).then_some(last);
        }
    }
}

/// Returns this server's lineage with a new branch for `epoch`, which follows the zxid `after`.
pub(super) fn lineage_with(replica: &RoleContext, epoch: i64, after: Zxid) -> Lineage {
    let mut lineage = replica.peers.provenance.lineage().clone();
    let random = replica.cx.config.ensemble.as_ref().map_or(0, |ensemble| ensemble.startup_nonce);
    let id = hash(epoch as u64, &random.to_be_bytes()).max(1);
    let parent_epoch = replica.peers.epochs.saved.current.max(after.epoch());
    let after = lineage.txn_through(after);
    lineage.push(LineageBranch { first: first_zxid(epoch), after, parent_epoch, id });
    lineage
}

/// Returns whether this server's history ends before the reconfig that created its membership.
///
/// A quorum of that membership has the reconfig unless disks were replaced, so the problem is also
/// reported to the operator.
pub(super) fn lacks_reconfig(replica: &mut RoleContext) -> bool {
    let required = replica.peers.members.required();
    let is_missing = replica.log_end() < required && !bugs::on(PlantedBug::ReconfigUnchecked);
    if is_missing {
        replica.peers.provenance.on_reconfig_missing(&mut replica.cx, required);
    }
    is_missing
}

/// Returns the transaction `zxid` if it is still in memory.
fn txn_at<'a>(replica: &'a RoleContext, zxid: Zxid) -> Option<Txn<'a>> {
    let applied = replica.peers.txn_cache.after(Zxid(zxid.0.saturating_sub(1))).take(1);
    let (_, txn) =
        applied.chain(replica.pipeline.pending().txns()).find(|(txn_zxid, _)| *txn_zxid == zxid)?;
    Txn::decode(txn).ok()
}

/// Compares tree digests to verify a learner whose last transaction is not covered by both
/// lineages.
fn verify_by_digest(replica: &RoleContext, claim: &LearnerDataClaim) -> SyncVerdict {
    let (zxid, digest) = claim.tree;
    let own = if zxid == replica.peers.txn_cache.last() {
        Some(replica.pipeline.tree().digest())
    } else {
        txn_at(replica, zxid).and_then(|txn| txn.digest)
    };
    match (own.map(|own| own == digest), claim.was_standalone) {
        (Some(true), _) => SyncVerdict::Continues,
        (Some(false), true) => SyncVerdict::Diverged,
        (Some(false), false) | (None, true) => SyncVerdict::SetsAside,
        (None, false) => SyncVerdict::NeedsSnapshot,
    }
}

fn refuse_diverged(sid: Sid, last: Zxid) -> PacketResult {
    refuse(format!(
        "server {sid} has transactions through {last}, some of which are not in this leader's \
         history; to let it join, set its data aside with `zkctl cluster replace`"
    ))
}

impl Leader {
    fn end_of_history(&self, replica: &RoleContext) -> (i64, Zxid) {
        (replica.peers.epochs.saved.current, self.last_proposed(replica.pipeline))
    }

    /// Encodes the payload of the LEADERINFO packet for a learner.
    pub(super) fn leader_info(
        &self,
        replica: &RoleContext,
        learner: &LearnerHandler,
        lineage: Lineage,
    ) -> Vec<u8> {
        let mut data = PROTOCOL.to_be_bytes().to_vec();
        if learner.runs_agent {
            let resumes = if self.resumes.is_logging() { extension::RESUMES } else { 0 };
            let flags = resumes | session_keys::leader_flags(replica);
            extension::put_marker_with(flags, replica.peers.id, &mut data);
            let is_binding = replica.peers.members.legacy_voter().is_none();
            let membership = is_binding.then(|| replica.peers.known().committed.text.clone());
            JoinTerms { verdict: learner.verdict, membership, lineage, leader: self.me }
                .encode(&mut data);
        }
        data
    }

    /// Returns the lineage that a learner stores when it follows this leader.
    pub(super) fn offered_lineage(&self, replica: &RoleContext) -> Lineage {
        if self.phase >= LeaderPhase::Entering {
            replica.peers.provenance.lineage().clone()
        } else {
            lineage_with(replica, self.epoch, replica.pipeline.logged())
        }
    }

    /// Verifies the history that a learner claims to have. A diverged learner is sent the verdict
    /// before it is disconnected, so that it can report the problem.
    pub(super) fn check_claim(
        &mut self,
        replica: &mut RoleContext,
        peer: PeerId,
        sid: Sid,
        claim: &LearnerDataClaim,
    ) -> PacketResult {
        if replica.suspects_copy(sid, claim.process) {
            return refuse(format!(
                "server {sid} has not been reached at its stored address, and may be running on a \
                 copy of that member's data"
            ));
        }

        self.learner_mut(peer).process = claim.process;
        let lineage = replica.peers.provenance.lineage();
        let end = self.end_of_history(replica);
        let verdict = lineage.verify(claim, end, || verify_by_digest(replica, claim));
        self.learner_mut(peer).verdict = verdict;
        if verdict != SyncVerdict::Diverged {
            if claim.end.zxid.max(claim.floor.zxid) == Zxid::ZERO {
                self.empty_disks.learners.insert(sid);
            }
            return Ok(());
        }

        // Before this leader starts serving, a learner can be ahead of it without having diverged.
        // In that case, the election merely ended too early.
        if self.serves() || claim.last.zxid <= end.1 {
            let data = self.leader_info(replica, &self.learners[&peer], Lineage::default());
            replica.cx.send_packet(peer, kind::LEADERINFO, Zxid::ZERO, Some(&data));
            return refuse_diverged(sid, claim.last.zxid);
        }
        refuse(format!("server {sid} is ahead of this leader, at zxid {}", claim.last.zxid))
    }

    /// Verifies a learner that has sent no claim, using only the last zxid that it has reported.
    pub(super) fn check_position(&mut self, replica: &RoleContext, peer: PeerId) -> PacketResult {
        let end = self.end_of_history(replica);
        let learner = self.learner_mut(peer);
        let lineage = replica.peers.provenance.lineage();
        let zxid = learner.position;
        if learner.runs_agent || zxid <= Zxid::ZERO {
            return Ok(());
        }

        let relation = lineage.find(LineagePosition { zxid, branch: 0 }, end);
        if relation == LineageMatch::Unrelated && zxid.counter() != 0 {
            return refuse_diverged(learner.sid, zxid);
        }
        let written_standalone =
            lineage.branch_of(zxid).is_some_and(|branch| branch.first.counter() != 0);
        if matches!(relation, LineageMatch::Unrelated | LineageMatch::Reused)
            || written_standalone
            || zxid.epoch() == 0
        {
            learner.verdict = SyncVerdict::NeedsSnapshot;
        }
        Ok(())
    }

    /// Warns once if this leader was elected with the help of empty voters that form a quorum. Such
    /// a quorum may have held the only copies of committed transactions.
    pub(super) fn warn_of_empty_quorum(&mut self, replica: &mut RoleContext) {
        let Some(last) = self.empty_disks.last_txn else { return };
        if !replica.peers.known().committed.is_quorum(&self.empty_disks.learners) {
            return;
        }
        self.empty_disks.last_txn = None;

        let time = match txn_at(replica, last) {
            Some(Txn { header, .. }) => {
                let age_s = replica.cx.now.wall_ms.saturating_sub(header.time_ms) / 1000;
                format!(" (Unix time {}, {age_s} s before this election)", header.time_ms / 1000)
            }
            None => String::new(),
        };
        let text = format!(
            "servers {:?}, which form a quorum, have returned with empty disks and are copying \
             this server's data; writes after {last}{time} may be missing",
            Vec::from_iter(&self.empty_disks.learners)
        );
        replica.peers.provenance.warn(&mut replica.cx, QUORUM_WAS_EMPTY, text);
    }
}
