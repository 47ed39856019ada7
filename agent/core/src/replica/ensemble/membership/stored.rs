//! Loads and saves the membership that is stored with the data.
//!
//! Once a server has taken part in an epoch, only a reconfig can change the voters. When the
//! configuration file is edited, address changes apply immediately, and other changes are requested
//! from the leader.

use std::collections::BTreeSet;

use zk_wire::Zxid;

use super::decision::{ConfigReadTrigger, MemberRolesSource, decide};
use super::list::QuorumOmission;
use super::{MembershipSource, MembershipState};
use crate::bugs::{self, PlantedBug};
use crate::config::EnsembleConfig;
use crate::effect::Effect;
use crate::ids::StoredEpochs;
use crate::members::{EnsembleMembership, KnownMemberships, MemberEntry, Sid};
use crate::provenance::StoredMembership;
use crate::replica::context::StepContext;
use crate::replica::ensemble::voting::ElectionDriver;
use crate::request::reconfig::is_loopback_or_wildcard;

impl MembershipState {
    pub fn new(config: &EnsembleConfig, is_dynamic: bool, epochs: StoredEpochs) -> MembershipState {
        let file = &config.members;
        // The version must be at least as high as that of any membership from before a recovery.
        let recovery = config.provenance.lineage.recovery().0;
        let version =
            file.version.max(if bugs::on(PlantedBug::ForeignListAdopted) { 0 } else { recovery });
        let mut membership = MembershipState {
            me: config.me,
            known: KnownMemberships {
                committed: file.with_version(version),
                ..KnownMemberships::default()
            },
            loaded: None,
            was_member: file.version > 0,
            source: MembershipSource::File,
            file: file.clone(),
            template: None,
            is_dynamic,
            legacy_voters: BTreeSet::new(),
            heard: BTreeSet::new(),
            is_unsaved: false,
            must_move_ports: false,
            is_outdated: false,
            may_be_copy: false,
            is_file_rewritten: false,
            is_reloaded: false,
            is_list_shared: config.is_list_shared,
            omission: QuorumOmission::None,
            refuses_clients: false,
            required: Zxid::ZERO,
        };

        if let Some(stored) = &config.stored_membership {
            membership.is_outdated = stored.is_outdated(&config.provenance, epochs.current);
            membership.resume(stored.clone());
        }
        if membership.known.proposed.is_none()
            || membership.is_outdated
            || file.version > membership.known.committed.version
        {
            membership.known.proposed.clone_from(&config.proposed);
        }

        let active = membership.reconcile(file.clone(), ConfigReadTrigger::Startup);
        let predates_active =
            membership.supersedes(file) || (file.version == 0 && membership.is_reconfigured());
        membership.must_move_ports =
            predates_active && active.line(membership.me) != file.line(membership.me);
        membership.known.proposed.take_if(|next| next.version <= active.version);
        membership.known.committed = active;
        membership.compare_list();
        membership.is_unsaved = membership.stored() != config.stored_membership;
        membership
    }

    fn resume(&mut self, stored: StoredMembership) {
        self.source = MembershipSource::Data;
        self.known.committed = stored.committed;
        self.known.proposed = stored.proposed;
        self.known.edited = stored.edited.then(|| stored.file.clone());
        // Release 0.1.1 stores only `edited`. The omission is cleared if the list has none.
        if stored.omits_quorum || stored.edited {
            self.omission = QuorumOmission::Started;
        }
        self.file = stored.file;
        self.template = stored.template;
        self.remember_template();
        self.legacy_voters = stored.legacy_voters;
        self.required = stored.required;
    }

    /// Applies the configuration file after a reload.
    pub fn on_file_read(
        &mut self,
        cx: &mut StepContext,
        voting: &mut ElectionDriver,
        file: &EnsembleMembership,
    ) {
        self.is_file_rewritten = false;
        if *file == self.file {
            self.compare_list();
        } else {
            let members = self.reconcile(file.clone(), ConfigReadTrigger::Reload);
            self.replace(cx, voting, members);
        }
    }

    pub fn file(&self) -> &EnsembleMembership {
        &self.file
    }

    fn stored(&self) -> Option<StoredMembership> {
        let KnownMemberships { committed, proposed, edited, .. } = self.known.clone();
        let list = StoredMembership {
            committed,
            proposed,
            file: self.file.clone(),
            template: self.template.clone(),
            edited: edited.is_some(),
            omits_quorum: self.omission != QuorumOmission::None,
            legacy_voters: self.legacy_voters.clone(),
            required: self.required,
        };
        (self.source == MembershipSource::Data).then_some(list)
    }

    pub(super) fn save_before(&self, cx: &mut StepContext, effect_index: usize) {
        if let Some(list) = self.stored() {
            cx.effects.list.insert(effect_index, Effect::SaveMembership { list: Box::new(list) });
        }
    }

    pub(super) fn save(&self, cx: &mut StepContext) {
        self.save_before(cx, cx.effects.list.len());
    }

    pub fn save_if_changed(&mut self, cx: &mut StepContext) {
        if std::mem::take(&mut self.must_move_ports) {
            cx.push(Effect::MembershipActivated {
                members: Box::new(self.known.committed.clone()),
                kept: false,
            });
        }
        if std::mem::take(&mut self.is_unsaved) {
            self.save(cx);
        }
    }

    /// Stores the membership with the data when this server takes part in an epoch. Returns whether
    /// the active membership has changed as a result.
    pub fn store(&mut self, cx: &mut StepContext, voting: &mut ElectionDriver) -> bool {
        self.is_outdated = false;
        self.may_be_copy = false;
        let is_new =
            std::mem::replace(&mut self.source, MembershipSource::Data) != MembershipSource::Data;
        self.announce(voting);
        if !is_new {
            return false;
        }

        // A new server may have just learned that the ensemble is mixed. It can then follow its
        // file without waiting for a restart.
        let follows_file = !self.known.committed.is_voter(self.me)
            && decide(self.facts(&self.file, ConfigReadTrigger::Startup)).roles
                == MemberRolesSource::File;
        if follows_file {
            let members = self.reconcile(self.file.clone(), ConfigReadTrigger::Startup);
            self.replace(cx, voting, members);
        } else {
            self.save(cx);
        }
        follows_file
    }

    /// Returns a voter that follows its own configuration file and cannot take part in a reconfig.
    pub fn legacy_voter(&self) -> Option<Sid> {
        let mut sids = self.legacy_voters.iter().copied();
        sids.find(|sid| !self.is_dynamic && self.known.committed.is_voter(*sid))
    }

    /// Returns whether the stored membership takes precedence over the configuration file.
    pub fn is_binding(&self) -> bool {
        self.source == MembershipSource::Data && self.legacy_voter().is_none()
    }

    /// Records that server `sid` has sent a notification, and whether it stores its membership.
    pub fn record_peer(
        &mut self,
        cx: &mut StepContext,
        voting: &mut ElectionDriver,
        sid: Sid,
        stores_membership: bool,
    ) {
        if self.file.is_voter(sid) {
            self.heard.insert(sid);
        }

        let is_voter = self.known.electorate().is_voter(sid) || self.file.is_voter(sid);
        let has_changed = if stores_membership || !is_voter {
            self.legacy_voters.remove(&sid)
        } else {
            self.legacy_voters.insert(sid)
        };
        if has_changed {
            self.save(cx);
            self.announce(voting);
        }
    }

    /// Returns `members` in the form expected by servers that do not store a membership. Without
    /// `reconfigEnabled`, they expect the version from the configuration file.
    pub fn for_legacy_peer(&self, members: &EnsembleMembership) -> EnsembleMembership {
        if self.is_dynamic { members.clone() } else { members.with_version(self.file.version) }
    }

    /// Updates the membership that this server advertises in its notifications.
    pub fn announce(&self, voting: &mut ElectionDriver) {
        voting.trailer.process.may_be_copy = self.may_be_copy;
        voting.membership_text = self.for_legacy_peer(&self.known.committed).text;
        voting.trailer.version = self.known.committed.version;
        voting.trailer.is_binding = self.is_binding();
    }

    /// Returns another server's membership with the addresses that are valid on this host.
    ///
    /// Addresses can differ between configuration files, most often because a server has 0.0.0.0 in
    /// its own line.
    pub(super) fn localized(&self, members: EnsembleMembership) -> EnsembleMembership {
        if self.is_dynamic {
            return members.without_wildcards(self.me, &[&self.known.committed, &self.file]);
        }

        let file = &self.file;
        let known = &self.known;
        // After a reconfig, an unedited file may have another server's address under the same ID.
        let is_current = members.version == 0 || known.edited.is_some();
        let is_local = |member: &MemberEntry| {
            member.quorum.iter().any(|(host, _)| is_loopback_or_wildcard(host))
        };
        let from_file =
            |sid| is_current || sid == self.me || members.servers.get(&sid).is_some_and(is_local);
        let members = members.with_addresses(file, from_file);
        members.with_addresses(&known.committed, |_| self.source == MembershipSource::Data)
    }
}
