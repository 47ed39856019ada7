//! The decision table that reconciles the stored membership with the configuration file.
//!
//! The design notes of zk-core show the table and explain its rows.

/// The occasion on which the configuration file is read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConfigReadTrigger {
    Startup,
    Reload,
}

/// The extent to which the stored membership can be trusted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StoredMembershipTrust {
    /// The server has neither stored a membership nor received one.
    Absent,
    /// An earlier release, which does not update the stored membership, has since entered an epoch
    /// with this data.
    Outdated,
    /// Another voter stores no membership and follows its own file, so no reconfig is possible.
    Mixed,
    /// The stored membership takes precedence over the configuration file.
    Binding,
}

/// The version of the file, compared with that of the stored membership.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConfigVersionComparison {
    /// A later reconfig wrote the file.
    Newer,
    Current,
    /// `reconfigEnabled` is set, and the file is an old dynamic file or a stale template.
    Superseded,
}

/// The voters and observers in the file, compared with the stored ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MemberRolesComparison {
    Same,
    /// The roles differ because the operator has edited the file since the last reconfig.
    Edited,
    /// The roles differ although the file was not edited, and the file lists every stored voter.
    Wider,
    /// The roles differ although the file was not edited, and the file omits a stored voter.
    Narrower,
}

/// The hosts in the file, compared with the stored ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MemberHostsComparison {
    /// The file names another member at its known address, or there is no other member.
    Shared,
    /// Only this server's own line is unchanged. The ensemble may be shrinking, or this may be a
    /// copy whose line has a wildcard or the name of the original.
    OwnOnly,
    /// The file describes other hosts: the whole ensemble has moved, or this is a copy.
    Other,
}

#[derive(Clone, Copy, Debug)]
pub struct MembershipComparison {
    pub read_at: ConfigReadTrigger,
    pub stored: StoredMembershipTrust,
    pub age: ConfigVersionComparison,
    pub roles: MemberRolesComparison,
    pub hosts: MemberHostsComparison,
}

/// The source from which the voters and observers are taken.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MemberRolesSource {
    File,
    Stored,
}

/// The source from which the members' addresses are taken.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MemberAddressSource {
    /// All stored addresses are discarded, even for members that the file does not list.
    FileOnly,
    /// A line that has changed in the file replaces the stored address.
    ChangedLines,
    Stored,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MembershipDecision {
    pub roles: MemberRolesSource,
    pub addresses: MemberAddressSource,
    /// Whether the other members must reach this process at its stored address before they trust
    /// it.
    pub may_be_copy: bool,
}

/// Decides which parts of a configuration file take effect. The first matching row of each table
/// applies.
pub fn decide(facts: MembershipComparison) -> MembershipDecision {
    use {
        ConfigReadTrigger::*, ConfigVersionComparison::*, MemberRolesComparison::*,
        StoredMembershipTrust::*,
    };

    let roles = match (facts.read_at, facts.stored, facts.age, facts.roles) {
        (_, _, Superseded, _) => MemberRolesSource::Stored,
        (_, Absent, _, _) => MemberRolesSource::File,
        (Startup, _, Newer, _) => MemberRolesSource::File,
        (Startup, Outdated, _, _) => MemberRolesSource::File,
        (Startup, Mixed, _, Edited | Wider) => MemberRolesSource::File,
        (_, _, _, _) => MemberRolesSource::Stored,
    };
    let addresses = match (roles, facts.read_at, facts.hosts, facts.age) {
        (MemberRolesSource::File, _, _, _) => MemberAddressSource::FileOnly,
        (_, Startup, MemberHostsComparison::Other, _) => MemberAddressSource::FileOnly,
        (_, _, _, Superseded) => MemberAddressSource::Stored,
        (_, _, _, Newer | Current) => MemberAddressSource::ChangedLines,
    };
    let may_be_copy = facts.read_at == Startup
        && facts.hosts == MemberHostsComparison::OwnOnly
        && addresses != MemberAddressSource::FileOnly;
    MembershipDecision { roles, addresses, may_be_copy }
}

#[cfg(test)]
mod tests {
    use super::{
        ConfigReadTrigger::*, ConfigVersionComparison::*, MemberHostsComparison::*,
        MemberRolesComparison::*, StoredMembershipTrust::*, *,
    };

    /// Checks a guarantee for every input to which it applies.
    fn check(
        applies: fn(MembershipComparison) -> bool,
        holds: fn(MembershipComparison, MembershipDecision) -> bool,
    ) {
        let all = (0..2 * 4 * 3 * 4 * 3).map(|number| MembershipComparison {
            read_at: [Startup, Reload][number % 2],
            stored: [Absent, Outdated, Mixed, Binding][number / 2 % 4],
            age: [Newer, Current, Superseded][number / 8 % 3],
            roles: [Same, Edited, Wider, Narrower][number / 24 % 4],
            hosts: [Shared, OwnOnly, Other][number / 96],
        });
        let chosen = Vec::from_iter(all.filter(|facts| applies(*facts)));
        assert!(!chosen.is_empty());
        for facts in chosen {
            assert!(holds(facts, decide(facts)), "{facts:?} gives {:?}", decide(facts));
        }
    }

    #[test]
    fn a_copy_forgets_the_original_or_must_be_confirmed() {
        check(
            |facts| facts.read_at == Startup && facts.hosts != Shared,
            |facts, decision| {
                decision.addresses == MemberAddressSource::FileOnly
                    || (decision.may_be_copy && facts.hosts != Other)
            },
        );
        check(
            |facts| facts.read_at == Reload || facts.hosts == Shared,
            |_, decision| !decision.may_be_copy,
        );
    }

    #[test]
    fn a_superseded_file_undoes_no_reconfig() {
        check(
            |facts| facts.age == Superseded,
            |_, decision| decision.roles == MemberRolesSource::Stored,
        );
        check(
            |facts| facts.age == Superseded && facts.hosts != Other,
            |_, decision| decision.addresses == MemberAddressSource::Stored,
        );
    }

    #[test]
    fn only_a_reconfig_changes_a_binding_or_running_membership() {
        check(
            |facts| match facts.read_at {
                Startup => facts.stored == Binding && facts.age == Current,
                Reload => facts.stored != Absent && facts.age != Superseded,
            },
            |_, decision| decision.roles == MemberRolesSource::Stored,
        );
    }

    #[test]
    fn the_addresses_of_a_current_file_apply() {
        check(
            |facts| facts.age != Superseded,
            |_, decision| decision.addresses != MemberAddressSource::Stored,
        );
        check(
            |facts| facts.hosts != Other || facts.read_at == Reload,
            |_, decision| {
                (decision.addresses == MemberAddressSource::FileOnly)
                    == (decision.roles == MemberRolesSource::File)
            },
        );
    }

    #[test]
    fn the_file_replaces_a_missing_or_outrun_membership() {
        check(
            |facts| {
                let is_outrun = facts.stored == Outdated || facts.age == Newer;
                facts.age != Superseded
                    && (facts.stored == Absent || (facts.read_at == Startup && is_outrun))
            },
            |_, decision| decision.roles == MemberRolesSource::File,
        );
    }

    #[test]
    fn a_mixed_ensemble_follows_its_files_but_drops_no_voter_without_an_edit() {
        check(
            |facts| (facts.read_at, facts.stored, facts.age) == (Startup, Mixed, Current),
            |facts, decision| match facts.roles {
                Edited | Wider => decision.roles == MemberRolesSource::File,
                Same | Narrower => decision.roles == MemberRolesSource::Stored,
            },
        );
    }
}
