//! Explains to operators how the configuration file differs from the active membership.

use zk_wire::Zxid;

use super::MembershipState;
use super::list::{describes, moved_members};
use crate::members::{EnsembleMembership, MemberEntry};

impl MembershipState {
    /// Returns a warning with a suggested fix if the configuration file differs from the active
    /// membership.
    pub fn warning(&self) -> Option<String> {
        let remedy = self.remedy()?;
        Some(format!("{}; {remedy}", self.difference()))
    }

    fn difference(&self) -> String {
        let file = &self.file;
        let active = &self.known.committed;
        let observers = |members: &EnsembleMembership| {
            Vec::from_iter(members.servers.keys().copied().filter(|sid| !members.is_voter(*sid)))
        };
        let (role, listed, actual) = if !file.voters().eq(active.voters()) {
            ("voters", Vec::from_iter(file.voters()), Vec::from_iter(active.voters()))
        } else if observers(file) != observers(active) {
            ("observers", observers(file), observers(active))
        } else if !file.same_quorums(active) {
            return "the configuration file and the active membership have different groups or \
                    weights"
                .to_owned();
        } else {
            let moved = Vec::from_iter(moved_members(file, active));
            return format!(
                "the configuration file and the active membership have different addresses for the \
                 servers {moved:?}"
            );
        };
        format!(
            "the configuration file lists the {role} {listed:?}, but the active {role} are \
             {actual:?}"
        )
    }

    fn remedy(&self) -> Option<&'static str> {
        let file = &self.file;
        let active = &self.known.committed;
        let is_member = active.servers.contains_key(&self.me);
        let is_superseded =
            !self.is_file_rewritten && self.supersedes(file) && !describes(file, active);
        // The files of a new ensemble may list different observers, and an observer may follow
        // without being a member.
        let may_list_other_observers = !is_member || active.reconfig_zxid() == Zxid::ZERO;
        Some(match &self.known.edited {
            _ if active.servers.values().any(MemberEntry::lacks_address) => {
                "the data comes from an ensemble on other hosts, which this server does not \
                 contact; list every member in the configuration file. To use a copy of the data \
                 on its own, run `zk-agent recover`"
            }
            _ if self.may_be_copy && !(is_superseded && file.servers.len() > 1) => {
                "the configuration file names no other member, so the other members admit this \
                 server only after they have reached it at its stored address. If they are \
                 permanently lost, run `zkctl cluster recover`. To use a copy of the data on its \
                 own, run `zk-agent recover`"
            }
            _ if self.refuses_clients => {
                "the file omits a quorum of the active voters, so this server refuses clients \
                 until the file or the membership changes. To stay in this ensemble, list the \
                 active voters in the file, and add new voters before you remove old ones. To use \
                 this host in another ensemble, run `zkctl cluster reset`. To start an ensemble \
                 from this data, stop this server and run `zk-agent recover`. If the old quorum is \
                 permanently lost, run `zkctl cluster recover`"
            }
            _ if is_superseded && file.version == 0 => {
                "with reconfigEnabled, server lines without a version do not override a reconfig \
                 that they have missed; make them match the active membership before you edit them \
                 again, or change members and addresses with `zkctl reconfig` or `zkctl cluster`"
            }
            Some(_) if !self.is_binding() => {
                "a voter runs ZooKeeper, so restart this server \
                 to apply the change"
            }
            Some(_) => {
                "the change waits until the added voters are running, all running voters of the \
                 new membership have the change in their configuration files, and quorums of both \
                 memberships follow the same leader. Run `zkctl cluster status` on the leader to \
                 see which servers are missing. If the old quorum is permanently lost, run `zkctl \
                 cluster recover`"
            }
            None if self.is_file_rewritten || (file.same_roles(active) && !is_superseded) => {
                return None;
            }
            None if file.same_quorums(active) && may_list_other_observers => return None,
            None if !is_member => {
                "this server is not a member: if it was removed or replaced, stop and disable it. \
                 If it is new, add it to the members' configuration files or run `zkctl cluster \
                 join` here"
            }
            None if self.is_dynamic => {
                "the file has missed a change, so make it match `zkctl members` and reload before \
                 you edit it, or change the members with `zkctl reconfig` or `zkctl cluster`"
            }
            None => {
                "the file has missed a change, so run `zkctl cluster save-list` to write the \
                 active membership to the file before you edit it, or use `zkctl cluster join` and \
                 `remove` to change the members"
            }
        })
    }
}
