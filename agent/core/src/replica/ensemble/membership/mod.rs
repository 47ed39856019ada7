//! Tracks the active membership and the transition to a new one.
//!
//! While a new membership is proposed, committing its transaction or establishing a leader requires
//! a quorum of both memberships. A server stores the proposed membership before it logs the
//! transaction. The membership becomes active when the transaction is committed or, if the leader
//! fails, when the next leader that has it is established.

mod decision;
mod list;
mod file;
mod stored;
mod warning;

use std::cell::LazyCell;
use std::collections::BTreeSet;

use zk_wire::Zxid;

use super::voting::{ElectionDriver, own_address};
use crate::bugs::{self, PlantedBug};
use crate::effect::{Effect, LogLevel};
use crate::log_events::CONFIGURATION_IN_FORCE;
use crate::members::{EnsembleMembership, KnownMemberships, MemberEntry, Sid};
use crate::replica::context::StepContext;
use crate::replica::pipeline::CommitPipeline;
use crate::request::prepare::CONFIG_PATH;
use crate::time::Now;
use crate::zab::notification::{self, NotificationTrailer};

use list::{ListEvent, QuorumOmission};

/// The origin of the active membership.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum MembershipSource {
    /// The membership comes from the configuration file. Any other server's stored membership
    /// replaces it.
    File,
    /// The membership was received from another server and has not been stored yet.
    Peer,
    /// The membership is stored with the data.
    Data,
}

#[derive(Debug)]
pub struct MembershipState {
    me: Sid,
    /// The active and proposed memberships. A proposed membership is always the newer of the two.
    known: KnownMemberships,
    /// The membership in the loaded tree. The configuration file may have an older one, for example
    /// when an operator configures a server that was removed.
    loaded: Option<EnsembleMembership>,
    /// Whether this server has been part of an active membership.
    was_member: bool,
    source: MembershipSource,
    /// The membership in the configuration file when it was last read.
    file: EnsembleMembership,
    /// With `reconfigEnabled`, the latest unversioned membership in the configuration file.
    /// Configuration management may restore it, which must not look like a move to other hosts.
    template: Option<EnsembleMembership>,
    /// Whether `reconfigEnabled` is set. If so, all members share the same membership text, and
    /// ZooKeeper servers take part in reconfigs.
    is_dynamic: bool,
    /// The voters that do not store a membership, according to their latest notifications.
    legacy_voters: BTreeSet<Sid>,
    /// The voters in the configuration file that have sent a notification since startup.
    heard: BTreeSet<Sid>,
    /// Whether the stored record was changed at startup and still has to be written.
    is_unsaved: bool,
    /// Whether the ports were opened at addresses from a superseded file, and still have to move to
    /// the stored addresses.
    must_move_ports: bool,
    /// Whether an earlier release has entered an epoch with this data without updating the stored
    /// membership. It is cleared once the server has a leader.
    is_outdated: bool,
    /// Whether this server may be running on a copy of a member's data. It is cleared once the
    /// server has a leader.
    may_be_copy: bool,
    /// Whether the server has written the active membership to a dynamic file since it read `file`.
    is_file_rewritten: bool,
    /// Whether the latest edit of the voters arrived by a reload while clients were not refused.
    is_reloaded: bool,
    is_list_shared: bool,
    omission: QuorumOmission,
    /// Whether the list describes another ensemble.
    refuses_clients: bool,
    /// The newest reconfig that another server has reported. This server can only lead if its
    /// history reaches this zxid.
    required: Zxid,
}

impl MembershipState {
    pub fn known(&self) -> &KnownMemberships {
        &self.known
    }

    pub fn required(&self) -> Zxid {
        self.required
    }

    /// Returns whether this server connects to its leader as an observer.
    ///
    /// An observer that is about to become a voter connects as a follower, because the new
    /// membership may need its acknowledgment.
    pub fn is_observer(&self) -> bool {
        if self.known.edited.as_ref().is_some_and(|edited| edited.is_voter(self.me)) {
            return false;
        }
        self.known.committed.is_observer(self.me, (!self.is_dynamic).then_some(&self.file))
    }

    /// Returns whether this server can remain the leader under `next`, which requires it to stay a
    /// voter at the same address.
    pub fn may_lead(&self, next: &EnsembleMembership) -> bool {
        let address = next.voter_addresses(self.me);
        address.is_some() && address == self.known.committed.voter_addresses(self.me)
    }

    /// Records the membership in a newly loaded tree, and overwrites it with the active membership.
    pub fn on_loaded(&mut self, pipeline: &mut CommitPipeline, now: Now) {
        let text =
            pipeline.tree().find(CONFIG_PATH).and_then(|number| pipeline.tree().data(number));
        self.loaded = text.and_then(|text| parse(text).ok());
        let is_newer =
            |loaded: &EnsembleMembership| loaded.reconfig_zxid().0 > self.known.newest().version;
        if self.is_outdated && self.is_dynamic && self.loaded.as_ref().is_some_and(is_newer) {
            // The earlier release has logged a reconfig that neither the file nor the stored record
            // has.
            self.known.proposed.clone_from(&self.loaded);
        }
        pipeline.update_config_znode(&self.known.committed, now);
    }

    /// Records a proposed membership. It is stored before any later effect is carried out.
    pub fn propose(
        &mut self,
        cx: &mut StepContext,
        voting: &mut ElectionDriver,
        members: EnsembleMembership,
    ) {
        self.propose_before(cx, voting, members, cx.effects.list.len());
    }

    /// Records a proposed membership, and stores it before the effect at `effect_index`.
    pub fn propose_before(
        &mut self,
        cx: &mut StepContext,
        voting: &mut ElectionDriver,
        members: EnsembleMembership,
        effect_index: usize,
    ) {
        let committed = &self.known.committed;
        if members.version == self.known.newest().version || members.version < committed.version {
            return;
        }

        let members = self.localized(members);
        cx.effects.list.insert(
            effect_index,
            Effect::MembershipProposed { members: Box::new(members.clone()) },
        );
        let text = members.text.replace('\n', " ");
        cx.log(LogLevel::Info, format!("ensemble: configuration_proposed {text}"));

        let sids = members.servers.keys().copied();
        let joining: Vec<Sid> = sids.filter(|sid| !committed.servers.contains_key(sid)).collect();
        // If a leader offers the active membership, it knows of no newer one, so the earlier
        // proposal has failed.
        self.known.proposed = (members.version > committed.version).then_some(members);
        self.save_before(cx, effect_index);
        if self.known.proposed.is_some() {
            voting.dial(cx, &self.known, joining);
        }
    }

    /// Proposes the active membership again with `version` if it has no version yet. The first
    /// leader does this for a membership that comes from a configuration file.
    pub fn assign_version(
        &mut self,
        cx: &mut StepContext,
        voting: &mut ElectionDriver,
        version: Zxid,
    ) {
        let KnownMemberships { committed, proposed, .. } = &self.known;
        if cx.config.reconfig_enabled && committed.version == 0 && proposed.is_none() {
            self.propose(cx, voting, committed.with_version(version.0));
        }
    }

    /// Activates a membership, and returns whether this server's role or its leader changes.
    /// `leader` is the next leader, if the previous leader has named one.
    pub fn activate(
        &mut self,
        cx: &mut StepContext,
        voting: &mut ElectionDriver,
        members: EnsembleMembership,
        leader: Option<Sid>,
    ) -> bool {
        if members.version <= self.known.committed.version {
            return false;
        }

        let members = self.localized(members);
        let was_observer = self.is_observer();
        cx.log(LogLevel::Info, format!("{CONFIGURATION_IN_FORCE} version={:x}", members.version));
        self.track_staleness(ListEvent::Activated(&members));
        let before = self.replace(cx, voting, members);
        if before.same_servers(&self.known.committed) {
            return false;
        }

        let current = voting.election.current().leader;
        let address = self.known.committed.voter_addresses(current);
        let has_moved = address.is_none() || address != before.voter_addresses(current);
        let leader_changes = match leader {
            Some(next) => next != current,
            None => has_moved,
        };
        leader_changes || self.is_observer() != was_observer
    }

    /// Adopts another server's active membership if it is newer, or if it has the same version but
    /// different voters. Returns whether the membership was adopted.
    ///
    /// Memberships with the same version come from configuration files, which are allowed to list
    /// different observers.
    pub fn adopt_from_leader(
        &mut self,
        cx: &mut StepContext,
        voting: &mut ElectionDriver,
        members: EnsembleMembership,
    ) -> bool {
        self.require_reconfig_of(&members);
        self.adopt_unproven(cx, voting, members)
    }

    fn require_reconfig_of(&mut self, members: &EnsembleMembership) {
        if members.version > self.known.committed.version {
            self.required = members.reconfig_zxid();
        }
    }

    /// Adopts a membership without requiring its reconfig to be in the history.
    ///
    /// The membership may come from a dynamic configuration file that has outlived its data, for
    /// example after a restore. In that case, no server has the reconfig.
    fn adopt_unproven(
        &mut self,
        cx: &mut StepContext,
        voting: &mut ElectionDriver,
        members: EnsembleMembership,
    ) -> bool {
        let own = &self.known.committed;
        if members.version > own.version {
            self.activate(cx, voting, members, None);
            return true;
        }

        let is_same =
            if own.is_voter(self.me) { members.same_quorums(own) } else { members.same_roles(own) };
        let differs = members.version == own.version && !is_same;
        if !differs || self.legacy_voter().is_some() || bugs::on(PlantedBug::FileTrusted) {
            return false;
        }

        self.track_staleness(ListEvent::Corrected);
        self.replace(cx, voting, self.localized(members));
        true
    }

    /// Replaces the active membership and returns the previous one.
    fn replace(
        &mut self,
        cx: &mut StepContext,
        voting: &mut ElectionDriver,
        members: EnsembleMembership,
    ) -> EnsembleMembership {
        let before = std::mem::replace(&mut self.known.committed, members);
        let members = &self.known.committed;
        self.known.proposed.take_if(|next| next.version <= members.version);

        let is_newer = members.version > before.version;
        let is_member = members.servers.contains_key(&self.me);
        self.was_member |= is_newer && is_member;
        if is_newer && is_member && !before.servers.contains_key(&self.me) {
            self.omission = QuorumOmission::None;
        }
        let writes_file = self.was_member && is_newer && self.is_dynamic;
        // A foreign list stays in the file, so that the server still refuses after a restart.
        // The comparison needs to know about the rewrite, or it would treat a member that has just
        // been removed as an outsider.
        self.is_file_rewritten |= writes_file && !self.refuses_clients;
        self.compare_list();
        // The comparison may have ended a refusal, in which case the file is rewritten after all.
        let kept = writes_file && !self.refuses_clients;
        self.is_file_rewritten |= kept;

        self.save(cx);
        self.announce(voting);
        let members = &self.known.committed;
        if *members == before {
            return before;
        }
        cx.push(Effect::MembershipActivated { members: Box::new(members.clone()), kept });

        voting.with_links(cx, &self.known, |links, actions| {
            // A server that was removed keeps its address.
            if let Some(address) = own_address(self.me, members) {
                links.set_address(address);
            }
            for sid in links.known() {
                let old = before.servers.get(&sid).map(|member| &member.election);
                let new = members.servers.get(&sid).map(|member| &member.election);
                if old != new {
                    links.forget(sid, actions);
                }
            }
        });
        before
    }

    /// Returns whether adopting the membership in a notification would let this server vote before
    /// it has heard from every voter in its file. A skipped voter may have a newer membership and
    /// newer data.
    pub fn would_skip_voter(&self, payload: &[u8]) -> bool {
        if self.source != MembershipSource::File {
            return false;
        }
        let Some(Ok(theirs)) = notification::config(payload).map(EnsembleMembership::parse) else {
            return false;
        };
        let is_skipped = |sid| !theirs.is_voter(sid) && !self.heard.contains(&sid);
        theirs.is_voter(self.me) && self.file.voters().any(is_skipped)
    }

    /// Adopts the membership in a notification if it is newer, or if it is binding and this server
    /// only has its configuration file. Returns whether the set of servers has changed.
    pub fn adopt_from_notification(
        &mut self,
        cx: &mut StepContext,
        voting: &mut ElectionDriver,
        pipeline: &mut CommitPipeline,
        payload: &[u8],
    ) -> bool {
        let Some(text) = notification::config(payload) else { return false };
        // Most notifications are handled without parsing their membership.
        let theirs = LazyCell::new(|| EnsembleMembership::parse(text));
        if self.known.committed.servers.values().any(MemberEntry::lacks_address)
            && let Ok(theirs) = &*theirs
        {
            self.learn_addresses(cx, voting, pipeline, theirs);
        }
        if self.is_moved_in_template()
            && let Ok(theirs) = &*theirs
        {
            self.follow_own_move(cx, voting, pipeline, theirs);
        }

        let own_version = self.known.committed.version;
        let trailer = NotificationTrailer::decode(payload);
        let may_adopt = match trailer {
            Some(trailer) if trailer.version == own_version => {
                trailer.is_binding && self.source == MembershipSource::File
            }
            Some(trailer) => trailer.version > own_version,
            None => self.is_dynamic && may_be_newer(text, own_version),
        };
        if !may_adopt {
            return false;
        }
        let Ok(members) = &*theirs else { return false };
        let version = trailer.map_or(members.version, |trailer| trailer.version);
        if trailer.is_none() && version <= own_version {
            return false;
        }

        let members = members.with_version(version);
        let before = self.known.committed.clone();
        voting.trailer.recovery = voting.trailer.recovery.max(trailer.unwrap_or_default().recovery);
        let vote = notification::decode(self.me, payload).map(|received| received.vote);
        if trailer.is_some_and(|trailer| trailer.is_binding)
            || vote.is_some_and(|vote| vote.zxid.0 >= version)
        {
            self.require_reconfig_of(&members);
        }
        self.adopt_unproven(cx, voting, self.with_own_address(members));
        if self.source == MembershipSource::File {
            self.source = MembershipSource::Peer;
        }

        // A server that has logged an even newer membership needs a quorum of that membership too.
        // Otherwise, it could lead a second ensemble of servers that missed the change.
        if self.is_dynamic
            && version > own_version
            && self.known.proposed.is_none()
            && let Some(newer) = self.loaded.clone()
            && newer.version > version
        {
            self.known.proposed = Some(newer.clone());
            cx.push(Effect::MembershipProposed { members: Box::new(newer) });
            self.save(cx);
        }

        pipeline.update_config_znode(&self.known.committed, cx.now);
        !before.same_servers(&self.known.committed)
    }

    /// Returns `members` with this server's address taken from its own file, unless a reconfig may
    /// have changed that address. The other members also take a moved server's address from their
    /// files.
    fn with_own_address(&self, members: EnsembleMembership) -> EnsembleMembership {
        let has_moved = !members.shares_address(&self.file, self.me)
            && self.file.servers.get(&self.me).is_some_and(|own| !own.has_wildcard());
        let host =
            |list: &EnsembleMembership| Some(list.servers.get(&self.me)?.quorum.first()?.0.clone());
        // A reconfig can move a server's ports, but cannot move it to another machine.
        let replaces_host = self.is_dynamic
            && self.source == MembershipSource::File
            && self.file.version == 0
            && self.file.same_roles(&members)
            && host(&self.file) != host(&members);
        if has_moved && (members.reconfig_zxid() == Zxid::ZERO || replaces_host) {
            return members.with_addresses(&self.file, |sid| sid == self.me);
        }
        members
    }

    /// Returns whether the file is a stale template that gives this server a different address.
    fn is_moved_in_template(&self) -> bool {
        self.is_reconfigured()
            && self.file.version == 0
            && list::moved_members(&self.file, &self.known.committed).any(|sid| sid == self.me)
    }

    /// Takes this server's address from a stale template if the sender of a notification has
    /// already applied that address from its own template. The sender could otherwise never follow
    /// this server.
    fn follow_own_move(
        &mut self,
        cx: &mut StepContext,
        voting: &mut ElectionDriver,
        pipeline: &mut CommitPipeline,
        theirs: &EnsembleMembership,
    ) {
        let active = &self.known.committed;
        if theirs.version == active.version && list::describes(&self.file, theirs) {
            self.replace(cx, voting, active.with_addresses(&self.file, |sid| sid == self.me));
            pipeline.update_config_znode(&self.known.committed, cx.now);
        }
    }

    /// Fills in discarded addresses from a notification. This is safe on a copy, which only hears
    /// from other copies that have discarded the same addresses.
    fn learn_addresses(
        &mut self,
        cx: &mut StepContext,
        voting: &mut ElectionDriver,
        pipeline: &mut CommitPipeline,
        theirs: &EnsembleMembership,
    ) {
        let active = &self.known.committed;
        let completed = active.with_addresses(theirs, |sid| {
            active.servers.get(&sid).is_some_and(MemberEntry::lacks_address)
                && !theirs.servers[&sid].has_wildcard()
        });
        if completed != *active {
            pipeline.update_config_znode(&completed, cx.now);
            self.replace(cx, voting, completed);
        }
    }

    /// Forgets a proposed membership whose transaction was lost in a power failure, and which this
    /// server therefore never acknowledged.
    ///
    /// If the server kept the membership, it could be the only possible leader and still find no
    /// quorum. It would need a new voter that has the transaction and is therefore ahead of it.
    pub fn forget_lost_proposal(&mut self, cx: &mut StepContext, logged: Zxid) {
        // A membership from a file has no transaction. Its version is the first zxid of an epoch.
        let is_lost = |version: Zxid| version.counter() != 0 && logged < version;
        let Some(lost) = self.known.proposed.take_if(|next| is_lost(Zxid(next.version))) else {
            return;
        };

        cx.push(Effect::MembershipProposed { members: Box::new(self.known.committed.clone()) });
        self.save(cx);
        let line = format!("ensemble: configuration_forgotten version={:x}", lost.version);
        cx.log(
            LogLevel::Warn,
            format!("{line} reason=\"the reconfig transaction is not in the log\""),
        );
    }
}

/// Returns false if the text ends with a version that is not newer than `version`. This quick check
/// avoids parsing the membership in most notifications.
fn may_be_newer(text: &str, version: i64) -> bool {
    let Some((_, digits)) = text.rsplit_once("version=") else { return true };
    i64::from_str_radix(digits.trim(), 16).is_ok_and(|theirs| theirs > version)
}

pub fn parse(data: &[u8]) -> Result<EnsembleMembership, String> {
    let text = std::str::from_utf8(data).map_err(|_| "the membership is not valid UTF-8")?;
    EnsembleMembership::parse(text).map_err(|error| error.to_string())
}

#[cfg(test)]
mod tests;
