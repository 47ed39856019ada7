//! Resolves tree digest mismatches between the members.
//!
//! The tree that a quorum has is considered correct, and the other servers repair theirs. Only
//! servers that have compared a digest from this leader count toward the quorum. ZooKeeper servers
//! do not report their comparisons.

use std::collections::BTreeSet;

use zk_wire::Zxid;

use super::{Leader, LearnerHandler};
use crate::bugs::{self, PlantedBug};
use crate::ids::PeerId;
use crate::replica::ensemble::context::{RoleContext, RoleResult};
use crate::zab::message::{DigestComparison, ExtensionMessage};

/// How long a learner has to reconnect after the leader requests a repair.
const RECONNECT_MS: i64 = 2_000;

/// The results of one learner's digest comparisons.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct DigestCheck {
    latest: Option<DigestComparison>,
    /// The transaction at which the learner first reported the current mismatch.
    differs_since: Option<Zxid>,
    /// Whether the learner is currently allowed to repair itself.
    may_repair: bool,
}

impl DigestCheck {
    pub fn has_mismatch(&self) -> bool {
        self.differs_since.is_some()
    }

    fn is_match(&self) -> bool {
        self.latest.is_some_and(|comparison| comparison.difference == 0)
    }

    fn difference(&self) -> u64 {
        self.latest.map_or(0, |comparison| comparison.difference)
    }
}

/// Delays each repair until the previously repaired learner has had time to reconnect.
#[derive(Debug)]
pub(super) struct RepairPacing {
    next_allowed_ms: i64,
}

impl RepairPacing {
    pub fn new(now_ms: i64) -> RepairPacing {
        RepairPacing { next_allowed_ms: now_ms }
    }
}

impl Leader {
    pub(super) fn on_compared(
        &mut self,
        peer: PeerId,
        comparison: DigestComparison,
        may_repair: bool,
    ) {
        if comparison.zxid.epoch() == self.epoch {
            let digest = &mut self.learner_mut(peer).digest;
            digest.latest = Some(comparison);
            digest.may_repair = may_repair;
            let since = digest.differs_since.unwrap_or(comparison.zxid);
            digest.differs_since = (comparison.difference != 0).then_some(since);
        }
    }

    /// Polls the learners' digests while any server has a mismatch, and acts once a quorum agrees.
    pub(super) fn compare_trees(&mut self, replica: &mut RoleContext) -> RoleResult {
        let differing = self.peers_where(|learner| learner.digest.has_mismatch());
        if differing.is_empty() && replica.pipeline.comparison().difference == 0 {
            return Ok(());
        }

        for peer in self.peers_where(LearnerHandler::accepts_messages) {
            replica.cx.send_message(peer, &ExtensionMessage::Compare);
        }

        let agreeing = self.ids_with_leader(|learner| learner.digest.is_match());
        if replica.peers.electorate().is_quorum(&agreeing) {
            replica.pipeline.set_digest_difference(0);
        }
        for peer in differing {
            self.step_down_if_outvoted(replica, peer)?;
            self.order_repair_if_outvoted(replica, peer);
        }
        Ok(())
    }

    /// Hands leadership over to a learner if a quorum has that learner's tree rather than the
    /// leader's.
    fn step_down_if_outvoted(&self, replica: &mut RoleContext, peer: PeerId) -> RoleResult {
        let learner = &self.learners[&peer];
        let electorate = replica.peers.electorate();
        let difference = learner.digest.difference();
        let has_same_tree =
            |other: &LearnerHandler| other.digest.difference() == difference && other.is_settled();
        let agreeing: BTreeSet<_> = self
            .learners
            .values()
            .filter(|other| has_same_tree(other))
            .map(|other| other.sid)
            .collect();
        if !electorate.is_quorum(&agreeing)
            || !electorate.committed.is_voter(learner.sid)
            || bugs::on(PlantedBug::LeaderAlwaysRight)
        {
            return Ok(());
        }

        replica.pipeline.set_digest_difference(difference.wrapping_neg());
        if replica.peers.provenance.may_repair(&replica.cx) {
            replica.peers.provenance.repair_tree(&mut replica.cx);
        }
        self.hand_over(replica, learner.sid, has_same_tree)
    }

    /// Tells a learner to repair itself if a quorum has the leader's tree. Only one learner is
    /// repaired at a time.
    fn order_repair_if_outvoted(&mut self, replica: &mut RoleContext, peer: PeerId) {
        let DigestCheck { differs_since, may_repair, .. } = self.learners[&peer].digest;
        let agrees = |comparison: DigestComparison| {
            comparison.difference == 0 && Some(comparison.zxid) >= differs_since
        };
        let agreeing = self.ids_with_leader(|learner| learner.digest.latest.is_some_and(agrees));
        let no_repair_running = replica.now_ms() >= self.repairs.next_allowed_ms
            && self.learners.values().all(|learner| learner.is_settled() || !learner.runs_agent);
        let is_outvoted = replica.peers.electorate().is_quorum(&agreeing);
        if may_repair
            && no_repair_running
            && (is_outvoted || bugs::on(PlantedBug::LeaderAlwaysRight))
        {
            self.repairs.next_allowed_ms = replica.now_ms() + RECONNECT_MS;
            replica.cx.send_message(peer, &ExtensionMessage::Repair);
        }
    }
}
