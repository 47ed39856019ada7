//! What operators ask of a leader: another list, by an order or by edited files, or another leader.

use zk_wire::ensemble::{Ensemble, Rules};

use super::admit::is_active;
use super::follower::Stage;
use super::{Follower, Leader, Leading};
use crate::effect::Level;
use crate::log_events::HANDING_OVER;
use crate::members::{LENIENT, Members, Sid};
use crate::order::{Answer, Order};
use crate::replica::ensemble::host::{Host, RoleResult, leave_routinely};
use crate::zab::extension;
use crate::zab::message::Message;

/// The membership in a learner's configuration file, as reported by that learner.
#[derive(Debug, Default)]
pub(super) struct ReportedFile {
    members: Option<Members>,
    /// Whether the file contains an edit that is waiting for a reconfig.
    has_edit: bool,
}

impl ReportedFile {
    pub fn new(members: Members, has_edit: bool) -> ReportedFile {
        ReportedFile { members: Some(members), has_edit }
    }

    /// Returns the membership, which a learner only reports once it is serving and is not repairing
    /// itself.
    pub fn members(&self) -> Option<&Members> {
        self.members.as_ref()
    }

    pub fn clear_edit(&mut self) {
        self.has_edit = false;
    }
}

/// Whether a learner could take over now.
fn is_able(host: &Host, follower: &Follower) -> bool {
    follower.is_settled() && !follower.digest.has_mismatch() && is_active(host, follower)
}

impl Leader {
    /// Carries out an order, and gives the answer to `reply` before this role may end.
    pub fn on_order(
        &mut self,
        host: &mut Host,
        order: &Order,
        reply: impl FnOnce(&mut Host, Answer),
    ) -> RoleResult {
        let taken = match order {
            Order::Status => Ok(()),
            Order::Members { text, version } => self.order_members(host, text, *version),
            Order::Leader(sid) => self.check_successor(host, *sid),
        };
        let (is_taken, able) = (taken.is_ok(), self.with_leader(|f| is_able(host, f)));
        reply(host, taken.map(|()| Vec::from_iter(able)));
        match order {
            Order::Leader(sid) if is_taken && *sid != self.me => {
                self.hand_over(host, *sid, |_| false)
            }
            _ => Ok(()),
        }
    }

    fn check_idle(&self, host: &Host) -> Result<(), String> {
        match self.is_changing(host.peers.known()) || host.peers.stopping {
            true => Err("the leader is busy with another change; try again".to_owned()),
            false => Ok(()),
        }
    }

    fn order_members(&mut self, host: &mut Host, text: &str, version: i64) -> Result<(), String> {
        let (config, in_force) = (host.cx.config, &host.peers.known().committed);
        let rules = Rules {
            standalone: false,
            several_addresses: config.several_addresses,
            secure_clients: host.peers.apache_member().is_none() || !config.reconfig_enabled,
        };
        let next = Ensemble::parse(text, &rules).map_err(|error| format!("the list: {error}"))?;
        if version != -1 && version != in_force.version {
            let now = in_force.version;
            return Err(format!("the list has version {now:#x}, not {version:#x}; read it again"));
        }
        self.change_members(host, next)
    }

    fn change_members(&mut self, host: &mut Host, next: Ensemble) -> Result<(), String> {
        self.check_idle(host)?;
        if let Some(sid) = host.peers.members.voter_without_list() {
            return Err(format!(
                "server {sid} runs Apache's server or an earlier release; upgrade it, or edit the list \
                 on all members and restart them in turn"
            ));
        }
        if !host.pipeline.disk_has_room() {
            return Err("the leader's disk is full; free some space".to_owned());
        }
        let able = self.with_leader(|f| is_able(host, f) && !f.observer);
        if !Members::of(&next).is_quorum(&able) {
            let able = Vec::from_iter(able);
            return Err(format!(
                "only servers {able:?} follow, which are no quorum of the new list; start the others, \
                 and give observers a vote one at a time or by the files"
            ));
        }
        let up = &mut Leading { leader: self, peers: host.peers };
        host.pipeline.reconfigure(&mut host.cx, up, next);
        Ok(())
    }

    /// The edit of a voter. One that removes voters counts only from the process at the voter's
    /// stored address, because the removed voters are not asked.
    fn edit_of<'a>(host: &mut Host, follower: &'a Follower) -> Option<&'a Members> {
        let active = &host.peers.known().committed;
        if !follower.file.has_edit || !active.is_voter(follower.sid) {
            return None;
        }
        let edit = follower.file.members().filter(|file| !host.peers.members.supersedes(file))?;
        let keeps_voters = active.voters().all(|sid| edit.is_voter(sid));
        (keeps_voters || host.confirm_address(follower.sid, follower.process)).then_some(edit)
    }

    /// Begins the reconfig that a voter's edited file asks for, once the new voters follow with
    /// that list.
    pub(super) fn follow_edits(&mut self, host: &mut Host) {
        let edits = Vec::from_iter(self.learners.values().filter_map(|f| Leader::edit_of(host, f)));
        let members = &host.peers.members;
        let known = members.known();
        let is_agreed = |edit: &&Members| {
            // A joining server has no file with the current version yet.
            let file_agrees = |sid, file: &Members| {
                file.same_quorums(edit)
                    && !(known.committed.is_voter(sid) && members.supersedes(file))
            };
            let agrees = |f: &Follower| match f.file.members() {
                _ if f.stage == Stage::Connected || !edit.is_voter(f.sid) => true,
                Some(file) => file_agrees(f.sid, file),
                None => f.is_settled(),
            };
            let leader_agrees = !edit.is_voter(self.me) || file_agrees(self.me, members.file());
            let follows = |sid| self.learners.values().any(|f| f.sid == sid && is_able(host, f));
            // Five voters of which two have never started would survive no failure.
            edit.voters().all(|sid| known.committed.is_voter(sid) || follows(sid))
                && !edit.same_roles(&known.committed)
                && leader_agrees
                && self.learners.values().all(agrees)
        };
        let agreed = known.edited.iter().chain(edits).filter(is_agreed);
        let agreed: Vec<_> = agreed.flat_map(|it| Ensemble::parse(&it.text, &LENIENT)).collect();
        // A refused change is tried again. Meanwhile the server with the edited file shows a
        // warning.
        let _begun = agreed.into_iter().any(|next| self.change_members(host, next).is_ok());
    }

    /// A learner's list has a newer version. If this history has passed that zxid, the list is from
    /// before a restore. A reconfig to the same members then makes the list in force the newer one.
    pub(super) fn supersede_list(&mut self, host: &mut Host, version: i64) {
        if self.serves()
            && version <= host.pipeline.committed().0
            && let Ok(same) = Ensemble::parse(&host.peers.known().committed.text, &LENIENT)
        {
            // If that is refused, the learner's next attempt repeats it.
            let _begun = self.change_members(host, same);
        }
    }

    fn check_successor(&self, host: &Host, sid: Sid) -> Result<(), String> {
        self.check_idle(host)?;
        let (electorate, found) =
            (host.peers.electorate(), self.learners.values().find(|f| f.sid == sid));
        let fault = match found {
            _ if sid == self.me => return Ok(()),
            _ if !electorate.is_voter(sid) || electorate.weight(sid) == 0 => "has no vote",
            Some(f) if !f.supports(extension::PROVENANCE) => "is Apache's or of an earlier release",
            Some(f) if is_able(host, f) => return Ok(()),
            _ => "is not up to date",
        };
        Err(format!("server {sid} {fault}; choose another leader"))
    }

    /// Names the next leader, which has been sent every proposal. `is_right`: whose tree was found
    /// right.
    pub(super) fn hand_over(
        &self,
        host: &mut Host,
        next: Sid,
        is_right: impl Fn(&Follower) -> bool,
    ) -> RoleResult {
        for (peer, follower) in self.learners.iter().filter(|(_, f)| f.takes_messages()) {
            host.cx.send_message(*peer, &Message::HandOver(next, is_right(follower)));
        }
        host.cx.log(Level::Info, format!("{HANDING_OVER} to={next}"));
        host.peers.voting.designated = Some(next);
        leave_routinely("it has handed over")
    }
}
