//! Turns edits of the members' configuration files into reconfigs.
//!
//! Each learner reports its list. Neither stale lists nor the lists of a minority may take the
//! ensemble away from its voters. `agent/core/docs/membership.md` explains the rules.

use std::collections::BTreeSet;

use zk_wire::ensemble::Ensemble;

use super::Leader;
use super::commands::is_healthy;
use super::learner_handler::LearnerStage;
use crate::bugs::{self, PlantedBug};
use crate::effect::LogLevel;
use crate::members::{EnsembleMembership, LENIENT_RULES, Sid};
use crate::replica::ensemble::context::{RoleContext, RoleResult};
use crate::zab::message::{ListOrigin, ListStatus};

/// The minimum interval between attempts to pass leadership to a voter that serves clients. If that
/// voter cannot lead, each attempt costs an election.
const HANDOVER_PAUSE_MS: i64 = 30_000;

/// The membership in a server's configuration file, as reported by that server.
#[derive(Debug, Default)]
pub(super) struct ReportedMembership {
    members: Option<EnsembleMembership>,
    is_edit: bool,
    origin: ListOrigin,
}

impl ReportedMembership {
    /// Records a report that arrives while the membership `version` is active.
    pub fn new(
        members: EnsembleMembership,
        status: ListStatus,
        version: i64,
    ) -> ReportedMembership {
        let mut origin = status.origin.unwrap_or_default();
        if bugs::on(PlantedBug::LateReportCounts) {
            origin.version = version;
        }
        ReportedMembership { members: Some(members), is_edit: status.is_edit, origin }
    }

    /// Returns the membership, which a learner only reports once it is serving and is not repairing
    /// itself.
    pub fn members(&self) -> Option<&EnsembleMembership> {
        self.members.as_ref()
    }

    /// Returns the list if it is an edit of the membership `active`.
    fn edit_of(&self, active: &EnsembleMembership) -> Option<&EnsembleMembership> {
        let is_current = self.is_edit && self.origin.version == active.version;
        self.members().filter(|list| is_current && !list.same_roles(active))
    }
}

/// The positions of the connected servers on one edit.
#[derive(Default)]
struct EditSupport {
    /// The active voters that have the edit and are not stale.
    presenting: BTreeSet<Sid>,
    /// Whether any of those voters reports the edit as deliberate.
    is_deliberate: bool,
    /// The remaining voters whose lists have the same quorums as the edit, but are stale.
    stale: BTreeSet<Sid>,
    /// The voters of the new membership that have another list, or have not reported one yet.
    differing: BTreeSet<Sid>,
}

impl Leader {
    /// Starts the reconfig that a voter's edited file asks for, or records why it has to wait.
    pub(super) fn apply_file_edits(&mut self, replica: &mut RoleContext) {
        let known = replica.peers.known();
        let mut edits = Vec::from_iter(known.edited.clone().map(|edit| (edit, None)));
        for learner in self.learners.values() {
            if known.committed.is_voter(learner.sid)
                && let Some(edit) = learner.file.edit_of(&known.committed)
            {
                edits.push((edit.clone(), Some((learner.sid, learner.process))));
            }
        }

        let mut waits = BTreeSet::new();
        let mut confirmed = Vec::new();
        for (edit, sender) in edits {
            // Removed voters are not asked for their agreement, so an edit that removes voters is
            // only accepted from the process at the sender's stored address.
            if let Some((sid, process)) = sender
                && removes_voters(&replica.peers.known().committed, &edit)
                && !replica.confirm_address(sid, process)
            {
                let reason = format!(
                    "the leader has not reached the election port of server {sid}; check its \
                     address and the firewall"
                );
                waits.insert(describe_wait(&edit, &reason));
            } else {
                confirmed.push(edit);
            }
        }
        for edit in confirmed {
            if let Err(reason) = self.apply_edit(replica, &edit) {
                waits.insert(describe_wait(&edit, &reason));
            }
        }

        if self.is_changing(replica.peers.known()) {
            waits.clear();
        }
        for wait in waits.difference(&self.edit_waits) {
            replica.cx.log(LogLevel::Info, format!("ensemble: note {wait}"));
        }
        self.edit_waits = waits;
    }

    /// Returns the reason why each pending edit has not been applied.
    pub fn edit_waits(&self) -> &BTreeSet<String> {
        &self.edit_waits
    }

    fn apply_edit(
        &mut self,
        replica: &mut RoleContext,
        edit: &EnsembleMembership,
    ) -> Result<(), String> {
        let active = &replica.peers.known().committed;
        // Every added voter must be running. If two of five voters had never started, the ensemble
        // could not tolerate a failure.
        let healthy = self.ids_with_leader(|learner| is_healthy(replica, learner));
        let added = BTreeSet::from_iter(edit.voters().filter(|sid| !active.is_voter(*sid)));
        let absent = Vec::from_iter(added.difference(&healthy));
        if !absent.is_empty() {
            return Err(format!("the added voters {absent:?} are not following; start them"));
        }

        let EditSupport { presenting, is_deliberate, stale, differing } =
            self.support(replica, edit);
        if !differing.is_empty() {
            let differing = Vec::from_iter(differing);
            return Err(format!(
                "the servers {differing:?} have not loaded it; edit their files and reload them"
            ));
        }

        // A few stale lists cannot veto an edit. Their servers may just have been down during the
        // previous change.
        let is_removal = removes_voters(active, edit);
        if presenting.len() < stale.len() + usize::from(is_removal)
            && !edit.same_quorums(active)
            && !bugs::on(PlantedBug::StaleListCounts)
        {
            let stale = Vec::from_iter(stale);
            return Err(format!(
                "the files of the servers {stale:?} have missed a change; load the active \
                 membership there (`zkctl cluster save-list`, or by hand with reconfigEnabled), \
                 and repeat the edit"
            ));
        }

        let others = BTreeSet::from_iter(active.voters().filter(|sid| !presenting.contains(sid)));
        if is_removal
            && !is_deliberate
            && active.is_quorum(&others)
            && !bugs::on(PlantedBug::MinorityReplacesVoters)
        {
            let others = Vec::from_iter(others);
            let remedy = if added.is_empty() {
                "correct the file, or remove each voter with `zkctl cluster remove`"
            } else {
                "add the new voters before you remove the old ones, or use `zkctl cluster`"
            };
            return Err(format!(
                "it removes voters, but the servers {others:?} form a quorum and do not have it; \
                 {remedy}"
            ));
        }

        let next =
            Ensemble::parse(&edit.text, &LENIENT_RULES).map_err(|error| error.to_string())?;
        self.change_members(replica, next)
    }

    fn support(&self, replica: &RoleContext, edit: &EnsembleMembership) -> EditSupport {
        let members = &replica.peers.members;
        let active = &members.known().committed;
        let own =
            ReportedMembership::new(members.file().clone(), members.list_status(), active.version);
        // A settled learner without a report runs ZooKeeper.
        let reporting = self.learners.values().filter(|learner| {
            learner.stage != LearnerStage::Connected
                && (learner.file.members().is_some() || !learner.is_settled())
        });
        let reports = reporting.map(|learner| (learner.sid, &learner.file));

        let mut support = EditSupport::default();
        for (sid, report) in reports.chain([(self.me, &own)]) {
            let has_list = report.members().is_some_and(|list| list.same_quorums(edit));
            if has_list && active.is_voter(sid) && report.edit_of(active).is_some() {
                support.presenting.insert(sid);
                support.is_deliberate |= report.origin.is_deliberate;
            } else if edit.is_voter(sid) && !has_list {
                support.differing.insert(sid);
            } else if edit.is_voter(sid) && active.is_voter(sid) {
                support.stale.insert(sid);
            }
        }
        support
    }

    /// Passes leadership to a voter that serves clients if this server refuses them.
    pub(super) fn yield_to_serving_voter(&self, replica: &mut RoleContext) -> RoleResult {
        let now_ms = replica.now_ms();
        let last_ms = replica.peers.attempts.yielded_ms;
        if !replica.peers.members.refuses_clients()
            || last_ms.is_some_and(|last_ms| now_ms - last_ms < HANDOVER_PAUSE_MS)
        {
            return Ok(());
        }
        let successor = self.learners.values().find(|learner| {
            !learner.file.origin.is_foreign
                && learner.acknowledges()
                && self.check_successor(replica, learner.sid).is_ok()
        });
        let Some(successor) = successor else { return Ok(()) };
        replica.peers.attempts.yielded_ms = Some(now_ms);
        self.hand_over(replica, successor.sid, |_| false)
    }
}

fn removes_voters(active: &EnsembleMembership, edit: &EnsembleMembership) -> bool {
    active.voters().any(|sid| !edit.is_voter(sid))
}

fn describe_wait(edit: &EnsembleMembership, reason: &str) -> String {
    let voters = Vec::from_iter(edit.voters());
    format!("the edit that lists the voters {voters:?} is waiting: {reason}")
}
