//! Compares the configuration file with the stored membership, and applies the decision table.

use super::decision::{
    ConfigReadTrigger, ConfigVersionComparison, MemberAddressSource, MemberHostsComparison,
    MemberRolesComparison, MemberRolesSource, MembershipComparison, StoredMembershipTrust, decide,
};
use super::list::ListEvent;
use super::{MembershipSource, MembershipState};
use crate::bugs::{self, PlantedBug};
use crate::members::{EnsembleMembership, MemberEntry, Sid};

impl MembershipState {
    /// Records the contents of the configuration file, and returns the membership that should be
    /// active.
    pub(super) fn reconcile(
        &mut self,
        file: EnsembleMembership,
        read_at: ConfigReadTrigger,
    ) -> EnsembleMembership {
        let facts = self.facts(&file, read_at);
        let decision = decide(facts);
        self.track_voter_edit(&file, read_at);
        self.track_staleness(ListEvent::Read(&file));
        // A regenerated template differs from a dynamic file even if nobody has edited it.
        let previous = if file.version == 0
            && self.is_reconfigured()
            && let Some(template) = &self.template
        {
            template.clone()
        } else {
            self.file.clone()
        };
        self.file = file;
        self.remember_template();

        let file = &self.file;
        let known = &mut self.known;
        let readdress = |members: &EnsembleMembership| match decision.addresses {
            MemberAddressSource::FileOnly => members.with_addresses_only_of(file),
            MemberAddressSource::ChangedLines => {
                members.with_addresses(file, |sid| file.line(sid) != previous.line(sid))
            }
            MemberAddressSource::Stored => members.clone(),
        };

        self.may_be_copy |= decision.may_be_copy && file.is_voter(self.me);
        if decision.roles != MemberRolesSource::File || facts.hosts == MemberHostsComparison::Other
        {
            known.proposed = known.proposed.as_ref().map(readdress);
        }

        match decision.roles {
            // The version must not decrease, or a stale member's membership would appear to be
            // newer.
            MemberRolesSource::File => file.with_version(file.version.max(known.committed.version)),
            MemberRolesSource::Stored => readdress(&known.committed),
        }
    }

    pub(super) fn remember_template(&mut self) {
        if self.is_dynamic && self.file.version == 0 {
            self.template = Some(self.file.clone());
        }
    }

    pub(super) fn facts(
        &self,
        file: &EnsembleMembership,
        read_at: ConfigReadTrigger,
    ) -> MembershipComparison {
        let stored = if self.source == MembershipSource::File {
            StoredMembershipTrust::Absent
        } else if self.is_outdated {
            StoredMembershipTrust::Outdated
        } else if self.legacy_voter().is_some() || bugs::on(PlantedBug::FileTrusted) {
            StoredMembershipTrust::Mixed
        } else {
            StoredMembershipTrust::Binding
        };
        let age = if file.version > self.known.committed.version {
            ConfigVersionComparison::Newer
        } else if self.supersedes(file) {
            ConfigVersionComparison::Superseded
        } else {
            ConfigVersionComparison::Current
        };
        MembershipComparison {
            read_at,
            stored,
            age,
            roles: self.roles_of(file),
            hosts: self.hosts_of(file),
        }
    }

    fn roles_of(&self, file: &EnsembleMembership) -> MemberRolesComparison {
        let active = &self.known.committed;
        if file.same_roles(active) {
            MemberRolesComparison::Same
        } else if self.known.edited.is_some() || !file.same_roles(&self.file) {
            MemberRolesComparison::Edited
        } else if active.voters().all(|sid| file.is_voter(sid)) {
            MemberRolesComparison::Wider
        } else {
            MemberRolesComparison::Narrower
        }
    }

    fn hosts_of(&self, file: &EnsembleMembership) -> MemberHostsComparison {
        let is_stored = |sid: Sid| {
            self.known.active_and_proposed().any(|members| members.shares_address(file, sid))
        };
        // Behind NAT, the addresses in the file have always differed from the stored ones.
        let is_known = |sid: Sid| is_stored(sid) || self.file.shares_address(file, sid);
        let members =
            self.known.active_and_proposed().flat_map(|members| members.servers.keys().copied());
        let others = Vec::from_iter(members.filter(|sid| *sid != self.me));
        let is_current = !self.supersedes(file);
        let is_shared = |sid: &Sid| if is_current { is_known(*sid) } else { is_stored(*sid) };
        if others.iter().any(is_shared) || bugs::on(PlantedBug::CopyTrusted) {
            return MemberHostsComparison::Shared;
        }

        let predates_reconfig = |sid: Sid| {
            !is_current
                && self.template.as_ref().is_some_and(|template| template.shares_address(file, sid))
        };
        let has_moved = |sid: &Sid| {
            file.servers.contains_key(sid) && !is_known(*sid) && !predates_reconfig(*sid)
        };
        // If a superseded file names this host, it may simply predate the other members' moves.
        let names_this_host = !file.servers.get(&self.me).is_some_and(MemberEntry::has_wildcard);
        if has_moved(&self.me) || (others.iter().any(has_moved) && (is_current || !names_this_host))
        {
            MemberHostsComparison::Other
        } else if others.is_empty() {
            MemberHostsComparison::Shared
        } else {
            MemberHostsComparison::OwnOnly
        }
    }
}

#[cfg(test)]
mod tests {
    use zk_wire::Zxid;

    use super::super::tests::{config, on_hosts};
    use super::*;
    use crate::config::EnsembleConfig;
    use crate::ids::{PeerPort, StoredEpochs};
    use crate::provenance::StoredMembership;

    /// Starts server 1 with the hosts `stored` from a reconfig and the hosts `file` in an
    /// unversioned configuration file.
    fn started(stored: &str, file: &str, is_dynamic: bool) -> MembershipState {
        let list = StoredMembership {
            committed: on_hosts(stored).with_version(0x1_0000_0005),
            proposed: None,
            file: on_hosts(stored).with_version(i64::from(is_dynamic) * 0x1_0000_0005),
            template: is_dynamic.then(|| on_hosts("old1 old2 old3")),
            edited: false,
            omits_quorum: false,
            legacy_voters: Default::default(),
            required: Zxid::ZERO,
        };
        resumed(list, file, is_dynamic)
    }

    fn resumed(list: StoredMembership, file: &str, is_dynamic: bool) -> MembershipState {
        let config = EnsembleConfig { stored_membership: Some(list), ..config(1, on_hosts(file)) };
        MembershipState::new(&config, is_dynamic, StoredEpochs::default())
    }

    #[test]
    fn the_warning_names_the_addresses_if_the_voters_are_equal() {
        let warning = started("a b c", "a b z", true).warning().unwrap();
        assert!(warning.contains("different addresses for the servers [3];"), "{warning}");
    }

    /// Returns what a server stores if a reconfig has left five voters.
    fn five_voters_with(file: &str, edited: bool) -> StoredMembership {
        StoredMembership {
            committed: on_hosts("a b c d e").with_version(0x1_0000_0005),
            proposed: None,
            file: on_hosts(file),
            template: None,
            edited,
            omits_quorum: false,
            legacy_voters: Default::default(),
            required: Zxid::ZERO,
        }
    }

    #[test]
    fn a_list_from_an_earlier_release_is_stale_unless_it_was_stored_as_an_edit() {
        for edited in [false, true] {
            let membership = resumed(five_voters_with("a - - - - f", edited), "a - - - - f", false);
            assert_eq!(membership.list_status().is_edit, edited);
            assert_eq!(membership.refuses_clients(), edited);
        }
    }

    #[test]
    fn a_list_that_had_every_voter_can_shrink_the_ensemble_while_serving() {
        for (previous, is_edit) in [("a b c d e", true), ("a b c d e f", true), ("a b c", false)] {
            let membership = resumed(five_voters_with(previous, false), "a b", false);
            assert_eq!(membership.list_status().is_edit, is_edit, "{previous}");
            assert_eq!(membership.refuses_clients(), !is_edit, "{previous}");
        }
    }

    #[test]
    fn the_hosts_in_the_file_decide_who_is_dialed() {
        for (stored, file, is_dynamic, dialed, may_be_copy) in [
            ("a b c", "x b c", false, "b c", false),
            ("a b c", "a b z", false, "b z", false),
            ("a b c", "a b z", true, "b c", false),
            ("a b c d", "a b d", true, "b c d", false),
            ("a b c", "a", false, "b c", true),
            ("a b c", "a y z", true, "b c", true),
            ("a b c", "old1 old2 old3", true, "b c", true),
            ("a b c", "x", false, "", false),
            ("a b c d e", "x y z", true, "y z", false),
            ("0.0.0.0 b c", "0.0.0.0", false, "b c", true),
            ("0.0.0.0 b c d e", "0.0.0.0 y z", false, "y z", false),
            ("0.0.0.0 b c", "0.0.0.0 y z", true, "y z", false),
        ] {
            let membership = started(stored, file, is_dynamic);
            let addresses =
                (2..=5).flat_map(|sid| membership.known.addresses(sid, PeerPort::Election));
            let hosts = Vec::from_iter(addresses.map(|(host, _)| host)).join(" ");
            assert_eq!(
                (&*hosts, membership.may_be_copy),
                (dialed, may_be_copy),
                "{stored}: {file}"
            );
            assert!(membership.known.committed.same_roles(&on_hosts(stored)));
        }
    }
}
