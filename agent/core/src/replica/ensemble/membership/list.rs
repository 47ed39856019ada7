//! Decides what the *list* in a server's configuration file means: its IDs, roles and weights.
//!
//! A list that differs from the active membership is either a pending edit or *stale*. A stale list
//! has missed a change, and must not undo it. A list that omits a quorum of the active voters may
//! be *foreign*, which means that it describes another ensemble. The server then refuses clients.

use zk_wire::Zxid;

use super::decision::ConfigReadTrigger;
use super::{MembershipSource, MembershipState};
use crate::bugs::{self, PlantedBug};
use crate::members::{EnsembleMembership, MemberEntry, Sid};
use crate::zab::message::{ListOrigin, ListStatus};

/// An event that can turn a list into an edit, or make it stale.
#[derive(Clone, Copy)]
pub(super) enum ListEvent<'a> {
    /// The configuration file was read and has these contents.
    Read(&'a EnsembleMembership),
    /// This newer membership is about to become active.
    Activated(&'a EnsembleMembership),
    /// Another server's membership is about to replace one with the same version.
    Corrected,
}

/// Whether an edit has left out a quorum of the active voters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum QuorumOmission {
    None,
    /// The edit arrived by a reload, which never disconnects a member's clients.
    Reloaded,
    /// The server has started with the edit.
    Started,
}

impl MembershipState {
    /// Decides whether the list is stale after `event`. Call this before the event changes the file
    /// or the active membership, and [`Self::compare_list`] afterward.
    pub(super) fn track_staleness(&mut self, event: ListEvent<'_>) {
        let active = &self.known.committed;
        let was_edit = self.known.edited.is_some();
        let is_current = match event {
            ListEvent::Read(file) if self.supersedes(file) => false,
            ListEvent::Read(file) if self.is_dynamic && file.version != self.file.version => {
                self.is_reconfigured() || was_edit || !file.same_roles(&self.file)
            }
            ListEvent::Read(file) => {
                // A list that has missed only removals has seen every voter that it now drops.
                let shrinks_knowingly =
                    has_voters_of(&self.file, active) && has_voters_of(active, file);
                // Only the list of a voter in a binding membership can cause a reconfig.
                let drops_unseen_voter = self.is_binding()
                    && active.is_voter(self.me)
                    && !has_voters_of(file, active)
                    && !shrinks_knowingly
                    && !self.file.same_quorums(active)
                    && !bugs::on(PlantedBug::StaleListCounts);
                was_edit || (!file.same_roles(&self.file) && !drops_unseen_voter)
            }
            ListEvent::Activated(next) if self.is_dynamic && next.reconfig_zxid() != Zxid::ZERO => {
                was_edit && self.file.version == 0 && describes(active, next)
            }
            ListEvent::Activated(next) => was_edit && next.same_roles(active),
            // If a server starts without data, a differing file does not count as an edit.
            ListEvent::Corrected => {
                self.source == MembershipSource::Data && !self.supersedes(&self.file)
            }
        };
        let file = if let ListEvent::Read(file) = event { file } else { &self.file };
        self.known.edited = is_current.then(|| file.clone());
    }

    /// Records how a change to the voters has arrived. Call this before `file` replaces the
    /// previous file.
    pub(super) fn track_voter_edit(
        &mut self,
        file: &EnsembleMembership,
        read_at: ConfigReadTrigger,
    ) {
        if !self.edits_voters(file) {
            return;
        }
        self.is_reloaded = read_at == ConfigReadTrigger::Reload && !self.refuses_clients;
        self.omission =
            if self.is_reloaded { QuorumOmission::Reloaded } else { QuorumOmission::Started };
    }

    /// Returns whether the operator has changed the voters. With `reconfigEnabled`, the file also
    /// changes when it alternates between the template and the server's own dynamic files.
    fn edits_voters(&self, file: &EnsembleMembership) -> bool {
        let active = &self.known.committed;
        if !self.is_dynamic || file.version == self.file.version {
            return !file.same_quorums(&self.file);
        }
        match &self.template {
            _ if file.version > 0 => file.version >= active.version,
            Some(template) => !file.same_quorums(template),
            None => file.voters().any(|sid| !active.is_voter(sid)),
        }
    }

    /// Updates the state that depends on both the list and the active membership.
    pub(super) fn compare_list(&mut self) {
        let active = &self.known.committed;
        self.known.edited.take_if(|edit| edit.same_roles(active));

        let omitted = active.voters().filter(|sid| !self.file.servers.contains_key(sid));
        let omits_quorum = active.is_quorum(&omitted.collect());
        if !omits_quorum {
            self.omission = QuorumOmission::None;
        }
        let is_outsider = !active.servers.contains_key(&self.me) && !self.is_file_rewritten;
        // The leader will apply such an edit. Refusing until then would stall a rolling restart.
        let is_shrinking = self.known.edited.is_some()
            && self.file.is_voter(self.me)
            && has_voters_of(active, &self.file);
        self.refuses_clients = omits_quorum
            && !is_shrinking
            && (is_outsider || self.omission == QuorumOmission::Started)
            && !bugs::on(PlantedBug::ForeignListServes);

        // A superseded file may name a host that is still running although a reconfig has replaced
        // it.
        self.known.configured = if self.supersedes(&self.file) {
            Default::default()
        } else {
            self.file.servers.clone()
        };
    }

    /// Returns whether this server must refuse clients because its list is foreign.
    pub fn refuses_clients(&self) -> bool {
        self.refuses_clients
    }

    /// Returns what the leader needs to know about the list, apart from its contents.
    pub fn list_status(&self) -> ListStatus {
        let is_edit = self.known.edited.is_some();
        let only_removes = has_voters_of(&self.known.committed, &self.file);
        let origin = (is_edit || self.refuses_clients).then_some(ListOrigin {
            version: self.known.committed.version,
            is_deliberate: if only_removes { self.is_list_shared } else { self.is_reloaded },
            is_foreign: self.refuses_clients,
        });
        ListStatus { is_edit, origin }
    }

    /// Returns whether `reconfigEnabled` is set and a reconfig has created the active membership.
    pub(super) fn is_reconfigured(&self) -> bool {
        self.is_dynamic && self.known.committed.reconfig_zxid() != Zxid::ZERO
    }

    /// Returns whether `reconfigEnabled` is set and `file` is an old dynamic file or a stale
    /// template. Neither the roles nor the addresses of such a file apply.
    pub(super) fn supersedes(&self, file: &EnsembleMembership) -> bool {
        let active = &self.known.committed;
        if file.version > 0 {
            return self.is_dynamic && file.version < active.version;
        }
        let is_template_current = describes(file, active)
            || self.template.as_ref().is_some_and(|template| describes(template, active))
            || self.known.edited.as_ref().is_some_and(|edit| edit.version == 0)
            || bugs::on(PlantedBug::StaleListCounts);
        self.is_reconfigured() && (self.is_outdated || !is_template_current)
    }
}

/// Returns whether every voter of `other` is also a voter of `list`.
fn has_voters_of(list: &EnsembleMembership, other: &EnsembleMembership) -> bool {
    other.voters().all(|sid| list.is_voter(sid))
}

/// Returns whether `file` has the roles and the addresses of `members`.
pub(super) fn describes(file: &EnsembleMembership, members: &EnsembleMembership) -> bool {
    file.same_roles(members) && moved_members(file, members).next().is_none()
}

/// Returns the members that have other addresses in `file`. A wildcard matches any host and a
/// missing client address matches any address, because both differ between correct files.
pub(super) fn moved_members(
    file: &EnsembleMembership,
    members: &EnsembleMembership,
) -> impl Iterator<Item = Sid> {
    let ports = |entry: &MemberEntry| {
        Vec::from_iter(entry.quorum.iter().chain(&entry.election).map(|(_, port)| *port))
    };
    members.servers.iter().filter_map(move |(sid, member)| {
        let listed = file.servers.get(sid)?;
        let has_moved = if listed.has_wildcard() || member.has_wildcard() {
            ports(listed) != ports(member)
        } else {
            listed.quorum != member.quorum || listed.election != member.election
        };
        let clients = file.clients.get(sid).zip(members.clients.get(sid));
        (has_moved || clients.is_some_and(|(listed, active)| listed != active)).then_some(*sid)
    })
}
