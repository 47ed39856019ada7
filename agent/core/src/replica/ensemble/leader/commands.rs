//! Carries out membership changes and leadership transfers for operators.

use zk_wire::ensemble::{Ensemble, MembershipRules};

use super::admission::is_active;
use super::{Leader, LeaderHandle, LearnerHandler};
use crate::effect::LogLevel;
use crate::leader_command::{LeaderCommand, LeaderCommandResult};
use crate::log_events::HANDING_OVER;
use crate::members::{EnsembleMembership, LENIENT_RULES, Sid};
use crate::replica::ensemble::context::{RoleContext, RoleResult, leave_routinely};
use crate::zab::message::ExtensionMessage;

/// How long a server may store none of its pending proposals and still count as healthy. A server
/// that is merely behind keeps storing proposals, so a backlog alone never exceeds this limit.
const DISK_STALL_MS_MAX: i64 = 2_000;

/// Returns whether a learner is up to date, responsive, storing proposals and free of digest
/// mismatches.
pub(super) fn is_healthy(replica: &RoleContext, learner: &LearnerHandler) -> bool {
    let waiting_since_ms = learner.awaited_ack.map(|awaited| awaited.progress_ms);
    learner.is_settled()
        && !learner.digest.has_mismatch()
        && is_active(replica, learner)
        && !is_disk_stalled(replica, waiting_since_ms)
}

fn is_disk_stalled(replica: &RoleContext, waiting_since_ms: Option<i64>) -> bool {
    waiting_since_ms.is_some_and(|since_ms| replica.now_ms() - since_ms > DISK_STALL_MS_MAX)
}

impl Leader {
    /// Executes an operator's command. The answer is passed to `reply` rather than returned,
    /// because it must be sent before a handover ends this role.
    pub fn on_command(
        &mut self,
        replica: &mut RoleContext,
        command: &LeaderCommand,
        reply: impl FnOnce(&mut RoleContext, LeaderCommandResult),
    ) -> RoleResult {
        let outcome = match command {
            LeaderCommand::Status => Ok(()),
            LeaderCommand::ChangeMembership { text, version } => {
                self.request_membership(replica, text, *version)
            }
            LeaderCommand::TransferLeadership(sid) => self.check_successor(replica, *sid),
            LeaderCommand::ChangeSessionKey(choice) => self.change_session_key(replica, *choice),
        };
        let is_accepted = outcome.is_ok();
        let mut healthy = self.ids_with_leader(|learner| is_healthy(replica, learner));
        if is_disk_stalled(replica, self.clock.lagging_since_ms()) {
            healthy.remove(&self.me);
        }
        reply(replica, outcome.map(|()| Vec::from_iter(healthy)));
        match command {
            LeaderCommand::TransferLeadership(sid) if is_accepted && *sid != self.me => {
                self.hand_over(replica, *sid, |_| false)
            }
            _ => Ok(()),
        }
    }

    fn check_idle(&self, replica: &RoleContext) -> Result<(), String> {
        if self.is_changing(replica.peers.known()) || replica.peers.stopping {
            return Err("the leader is busy with another change; try again".to_owned());
        }
        Ok(())
    }

    fn request_membership(
        &mut self,
        replica: &mut RoleContext,
        text: &str,
        version: i64,
    ) -> Result<(), String> {
        let config = replica.cx.config;
        let active = &replica.peers.known().committed;
        let rules = MembershipRules {
            standalone: false,
            several_addresses: config.several_addresses,
            secure_clients: replica.peers.zookeeper_member().is_none() || !config.reconfig_enabled,
        };
        let next = Ensemble::parse(text, &rules)
            .map_err(|error| format!("invalid membership: {error}"))?;
        if version != -1 && version != active.version {
            let actual = active.version;
            return Err(format!(
                "the membership has version {actual:#x}, not {version:#x}; read it again"
            ));
        }
        self.change_members(replica, next)
    }

    pub(super) fn change_members(
        &mut self,
        replica: &mut RoleContext,
        next: Ensemble,
    ) -> Result<(), String> {
        self.check_idle(replica)?;
        if let Some(sid) = replica.peers.members.legacy_voter() {
            return Err(format!(
                "server {sid} runs ZooKeeper; migrate it, or edit the \
                 server lines on all members and restart them one at a time"
            ));
        }
        if !replica.pipeline.has_disk_space() {
            return Err("the leader's disk is full; free some space".to_owned());
        }
        let healthy =
            self.ids_with_leader(|learner| is_healthy(replica, learner) && !learner.observer);
        if !EnsembleMembership::from_ensemble(&next).is_quorum(&healthy) {
            let healthy = Vec::from_iter(healthy);
            return Err(format!(
                "only servers {healthy:?} are available, which is not a quorum of the new \
                 membership; start the others. To turn several observers into voters, promote them \
                 one at a time or edit the configuration files"
            ));
        }

        let upstream = &mut LeaderHandle { leader: self, peers: replica.peers };
        replica.pipeline.reconfigure(&mut replica.cx, upstream, next);
        Ok(())
    }

    /// Raises the version of the active membership above a learner's stale `version`.
    ///
    /// If this leader's history is already past that zxid, the learner's membership dates from
    /// before a restore. A reconfig to the same members then makes the active membership the newer
    /// one.
    pub(super) fn supersede_membership(&mut self, replica: &mut RoleContext, version: i64) {
        if self.serves()
            && version <= replica.pipeline.committed().0
            && let Ok(unchanged) =
                Ensemble::parse(&replica.peers.known().committed.text, &LENIENT_RULES)
        {
            // If the reconfig is rejected, it is retried when the learner reconnects.
            let _ = self.change_members(replica, unchanged);
        }
    }

    pub(super) fn check_successor(&self, replica: &RoleContext, sid: Sid) -> Result<(), String> {
        self.check_idle(replica)?;
        let electorate = replica.peers.electorate();
        let successor = self.learners.values().find(|learner| learner.sid == sid);
        let problem = match successor {
            _ if sid == self.me => return Ok(()),
            _ if !electorate.is_voter(sid) || electorate.weight(sid) == 0 => "has no vote",
            Some(learner) if !learner.runs_agent => "runs ZooKeeper",
            Some(learner) if is_healthy(replica, learner) => return Ok(()),
            _ => "is not up to date",
        };
        Err(format!("server {sid} {problem}; choose another leader"))
    }

    /// Steps down in favor of `next`, which has been sent every proposal. `has_correct_tree`
    /// selects the learners whose tree a quorum has confirmed.
    pub(super) fn hand_over(
        &self,
        replica: &mut RoleContext,
        next: Sid,
        has_correct_tree: impl Fn(&LearnerHandler) -> bool,
    ) -> RoleResult {
        for (peer, learner) in
            self.learners.iter().filter(|(_, learner)| learner.accepts_messages())
        {
            replica
                .cx
                .send_message(*peer, &ExtensionMessage::HandOver(next, has_correct_tree(learner)));
        }
        replica.cx.log(LogLevel::Info, format!("{HANDING_OVER} to={next}"));
        replica.peers.voting.designated = Some(next);
        leave_routinely("this server has handed over leadership")
    }
}
