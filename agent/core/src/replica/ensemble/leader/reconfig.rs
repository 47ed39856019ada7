//! Validates and commits reconfigs, and chooses a successor if the leader cannot stay in its role.

use std::cmp::Reverse;

use zk_wire::ensemble::{Ensemble, MembershipRules};
use zk_wire::request::ReconfigRequest;
use zk_wire::{Code, Zxid};

use super::{Leader, LeaderHandle, LearnerHandler};
use crate::bugs::{self, PlantedBug};
use crate::config::Config;
use crate::members::{EnsembleMembership, KnownMemberships, Sid};
use crate::replica::ensemble::context::{RoleContext, RoleResult, leave_routinely};
use crate::request::reconfig;

impl Leader {
    /// Returns whether a reconfig or a rollover is in progress, either of which blocks a new
    /// reconfig.
    ///
    /// During a rollover, the new membership version would belong to an epoch that another leader
    /// could still claim.
    pub(super) fn is_changing(&self, known: &KnownMemberships) -> bool {
        known.proposed.is_some() || self.rollover.is_some()
    }

    pub fn plan_members(
        &self,
        config: &Config,
        known: &KnownMemberships,
        request: &ReconfigRequest<'_>,
    ) -> Result<Ensemble, Code> {
        if self.is_changing(known) {
            return Err(Code::RECONFIG_IN_PROGRESS);
        }
        if request.config_id != -1 && request.config_id != known.committed.version {
            return Err(Code::BAD_VERSION);
        }

        let rules = MembershipRules {
            standalone: config.standalone_enabled,
            several_addresses: config.several_addresses,
            // ZooKeeper before 3.10 rejects a membership with secure ports and leaves its leader.
            secure_clients: false,
        };
        let next = reconfig::next(&known.committed.text, request, &rules)?;
        let available = &self.up_to_date() & &self.ids_with_leader(LearnerHandler::is_settled);
        let has_quorum = EnsembleMembership::from_ensemble(&next).is_quorum(&available);
        if has_quorum { Ok(next) } else { Err(Code::NEW_CONFIG_NO_QUORUM) }
    }

    /// Activates the membership `next`, whose transaction has just been committed. `sent` is the
    /// last commit that has been sent to the learners.
    pub(super) fn commit_reconfig(
        &mut self,
        replica: &mut RoleContext,
        sent: Zxid,
        next: EnsembleMembership,
    ) -> RoleResult {
        let leader = if replica.peers.members.may_lead(&next) {
            self.me
        } else {
            self.successor(&next).unwrap_or(self.me)
        };
        self.send_commits(replica, sent, Zxid(next.version), leader);
        self.apply(replica);

        let roles_change = !next.same_roles(&replica.peers.known().committed);
        if roles_change {
            for learner in self.learners.values_mut() {
                learner.on_roles_changed(&next, !replica.cx.config.reconfig_enabled);
            }
        }

        let needs_barrier = replica.pipeline.logged().0 > next.version
            && !next.same_quorums(&replica.peers.known().committed);
        replica.activate(next, Some(leader));
        if leader == self.me {
            if needs_barrier && !bugs::on(PlantedBug::NewListUnstored) {
                self.propose_barrier(replica);
            }
            return Ok(());
        }
        replica.peers.voting.designated = Some(leader);
        leave_routinely("the new membership requires a different leader")
    }

    /// Proposes a no-op that a quorum must acknowledge before anything more is committed.
    ///
    /// This is needed if transactions were proposed between a reconfig and its commit. New voters
    /// may have those transactions without knowing that they are voters, and would then let the old
    /// voters elect a leader that lacks them. Each server logs the no-op only after it has stored
    /// the new membership.
    fn propose_barrier(&mut self, replica: &mut RoleContext) {
        replica
            .pipeline
            .log_no_op(&mut replica.cx, &mut LeaderHandle { leader: self, peers: replica.peers });
        self.commits.set_barrier(replica.pipeline.logged());
    }

    /// Returns the most up-to-date voter of `next` that has the reconfig on disk.
    fn successor(&self, next: &EnsembleMembership) -> Option<Sid> {
        let followers = self
            .learners
            .values()
            .filter(|learner| learner.acknowledges() && learner.sid != self.me);
        let eligible = followers
            .filter(|learner| learner.acked.0 >= next.version && next.is_voter(learner.sid));
        eligible
            .max_by_key(|learner| (learner.acked, Reverse(learner.sid)))
            .map(|learner| learner.sid)
    }

    /// Activates a membership that was still proposed when this leader was established. Quorums of
    /// both the old and the new membership have acknowledged it by then.
    ///
    /// Returns false if this server cannot lead the new membership.
    pub(super) fn activate_inherited(&self, replica: &mut RoleContext) -> bool {
        let Some(next) = replica.peers.known().proposed.clone() else { return true };
        let remains_leader = replica.peers.members.may_lead(&next);
        replica.activate(next, remains_leader.then_some(self.me));
        replica.update_config_znode();
        remains_leader
    }
}
