//! When trees differ, a quorum decides which one is right, and the others are repaired.
//!
//! Only servers count that have compared a digest of this leader. Apache's report none.

use std::collections::BTreeSet;

use super::Leader;
use super::follower::Follower;
use crate::bugs::{self, Bug};
use crate::ids::PeerId;
use crate::replica::ensemble::host::{Host, RoleResult};
use crate::zab::extension;
use crate::zab::message::{Comparison, Message};

/// Time for a learner that was ordered to repair itself to connect again, in ms.
const RETURN_MS: i64 = 2_000;

impl Leader {
    pub(super) fn on_compared(&mut self, peer: PeerId, compared: Comparison, may_repair: bool) {
        if compared.zxid.epoch() == self.epoch {
            let follower = self.follower(peer);
            (follower.compared, follower.may_repair) = (Some(compared), may_repair);
            let since = follower.differs_since.unwrap_or(compared.zxid);
            follower.differs_since = (compared.difference != 0).then_some(since);
        }
    }

    /// Does nothing unless a tree is in doubt.
    pub(super) fn compare_trees(&mut self, host: &mut Host) -> RoleResult {
        let differing = self.peers_where(|f| f.differs_since.is_some());
        if differing.is_empty() && host.pipeline.comparison().difference == 0 {
            return Ok(());
        }
        for peer in self.peers_where(Follower::takes_messages) {
            host.cx.send_message(peer, &Message::Compare);
        }
        let agreeing = self.with_leader(|f| f.compared.is_some_and(|it| it.difference == 0));
        if host.peers.electorate().is_quorum(&agreeing) {
            host.pipeline.set_difference(0);
        }
        for peer in differing {
            self.step_down_if_outvoted(host, peer)?;
            self.order_repair_if_outvoted(host, peer);
        }
        Ok(())
    }

    /// If a quorum has the tree of this learner, the leader's own is wrong.
    fn step_down_if_outvoted(&self, host: &mut Host, peer: PeerId) -> RoleResult {
        let difference = |f: &Follower| f.compared.map_or(0, |it| it.difference);
        let (learner, electorate) = (&self.learners[&peer], host.peers.electorate());
        let is_alike = |f: &Follower| difference(f) == difference(learner) && f.is_settled();
        let alike: BTreeSet<_> =
            self.learners.values().filter(|f| is_alike(f)).map(|f| f.sid).collect();
        if !electorate.is_quorum(&alike)
            || !electorate.committed.is_voter(learner.sid)
            || bugs::on(Bug::LeaderAlwaysRight)
        {
            return Ok(());
        }
        host.pipeline.set_difference(difference(learner).wrapping_neg());
        if host.peers.custody.may_repair(&host.cx) {
            host.peers.custody.repair_tree(&mut host.cx);
        }
        self.hand_over(host, learner.sid, is_alike)
    }

    /// One learner repairs itself at a time.
    fn order_repair_if_outvoted(&mut self, host: &mut Host, peer: PeerId) {
        let Follower { differs_since, may_repair, .. } = self.learners[&peer];
        let agrees = |it: Comparison| it.difference == 0 && Some(it.zxid) >= differs_since;
        let agreeing = self.with_leader(|f| f.compared.is_some_and(agrees));
        let is_free = host.now_ms() >= self.next_repair_ms
            && self.learners.values().all(|f| f.is_settled() || !f.supports(extension::PROVENANCE));
        let is_outvoted = host.peers.electorate().is_quorum(&agreeing);
        if may_repair && is_free && (is_outvoted || bugs::on(Bug::LeaderAlwaysRight)) {
            self.next_repair_ms = host.now_ms() + RETURN_MS;
            host.cx.send_message(peer, &Message::Repair);
        }
    }
}
