//! Collects the `server.N`, `group.G` and `weight.N` lines that define the membership.
//!
//! `zk_wire::ensemble` parses each line. This module records its origin for error messages.

use std::collections::BTreeMap;
use std::path::PathBuf;

use zk_wire::ensemble::{Ensemble, MemberSpec, MembershipErrorKind, MembershipRules};

use crate::hosts;
use crate::names::DYNAMIC_CONFIG_FILE;
use crate::values::{SettingError, SettingOrigin};

/// A host and a port. An empty host stands for the wildcard address.
pub type ConfiguredEndpoint = (String, u16);

/// The parsing rules for configuration files, in which a server may always have multiple addresses
/// and a TLS client port.
pub const RULES: MembershipRules =
    MembershipRules { standalone: false, several_addresses: true, secure_clients: true };

/// A parsed `server.N` line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServerLine {
    /// The server's addresses and role.
    pub member: MemberSpec,
    /// The plaintext client address, if the line has one.
    pub client: Option<ConfiguredEndpoint>,
    /// The line in its original `key=value` form.
    pub text: String,
    pub origin: SettingOrigin,
}

impl ServerLine {
    /// Builds an error that points to this line.
    pub fn refuse(&self, reason: &str, remedy: &str) -> SettingError {
        self.origin.refuse(&self.text, reason, remedy)
    }

    /// Returns the host names that the other members use to reach this server.
    pub fn peer_hosts(&self) -> impl Iterator<Item = &str> {
        self.member.addresses.iter().map(|address| address.host.as_str())
    }

    /// Returns the addresses of the quorum and election ports.
    pub fn peer_endpoints(&self) -> impl Iterator<Item = ConfiguredEndpoint> {
        self.member.addresses.iter().flat_map(|address| {
            [address.quorum_port, address.election_port].map(|port| (address.host.clone(), port))
        })
    }

    /// Returns the hosts of the quorum, election and plaintext client ports.
    pub fn hosts(&self) -> impl Iterator<Item = &str> {
        self.peer_hosts().chain(self.client.iter().map(|(host, _)| host.as_str()))
    }
}

/// The membership as it is written in the configuration.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ConfiguredMembership {
    /// The `server.N` lines, indexed by server ID.
    pub servers: BTreeMap<i64, ServerLine>,
    /// The parsed membership, including groups and weights.
    pub ensemble: Ensemble,
    /// The dynamic configuration file from which the lines were read.
    pub dynamic_file: Option<PathBuf>,
}

impl ConfiguredMembership {
    /// Adds a `server.N`, `group.G` or `weight.N` line.
    ///
    /// # Errors
    /// Fails if the line is invalid or repeats a server ID.
    pub fn add(
        &mut self,
        key: &str,
        value: &str,
        origin: SettingOrigin,
    ) -> Result<(), SettingError> {
        let given = format!("{key}={value}");
        let refuse = |reason: String, remedy: &str| origin.refuse(&given, &reason, remedy);
        let remedy = if key.starts_with("server.") {
            "correct the line, as in server.1=zk1:2888:3888"
        } else {
            "correct the line"
        };
        self.ensemble
            .add(key, value, &RULES)
            .map_err(|error: MembershipErrorKind| refuse(error.to_string(), remedy))?;

        let Some(id) = key.strip_prefix("server.").and_then(|id| id.parse().ok()) else {
            return Ok(());
        };
        if let Some(line) = self.servers.get(&id) {
            let reason = format!("{} already uses this ID ({})", line.text, line.origin);
            return Err(refuse(reason, "give each server a unique ID"));
        }

        let member = self.ensemble.servers[&id].clone();
        let client = member.client.as_ref().map(|endpoint| {
            let host = if hosts::is_wildcard(&endpoint.host) { "" } else { &endpoint.host };
            (host.to_owned(), endpoint.port)
        });
        let line = ServerLine { member, client, text: given.clone(), origin: origin.clone() };
        let invalid = line.hosts().find_map(|host| Some((host, hosts::invalid_character(host)?)));
        if let Some((host, invalid)) = invalid {
            let reason = format!("{host:?} is not a host name: it contains {invalid:?}");
            return Err(refuse(reason, "use a host name or an IP address"));
        }
        self.servers.insert(id, line);
        Ok(())
    }

    /// Returns an error if the dynamic file lists no servers. Callers report this root cause in
    /// place of a consequence, such as a missing client port.
    pub fn empty_file_error(&self) -> Option<SettingError> {
        let path = self.dynamic_file.as_ref()?;
        self.servers.is_empty().then(|| {
            SettingOrigin::WholeFile(path.clone()).refuse(
                DYNAMIC_CONFIG_FILE,
                "the file is empty or has no server lines",
                "copy the server lines from another member",
            )
        })
    }

    /// Returns the number of voters and the number of observers.
    pub fn counts(&self) -> (usize, usize) {
        let voters = self.ensemble.voters().count();
        (voters, self.servers.len() - voters)
    }

    /// Validates the membership as a whole, after all lines have been added.
    pub fn complete(&mut self) -> Result<(), SettingError> {
        let Err(error) = self.ensemble.complete(&RULES) else { return Ok(()) };
        let server_id = error.key.strip_prefix("server.").and_then(|id| id.parse().ok());
        let remedy = "correct the groups, or remove all groups and weights";
        let line =
            server_id.and_then(|id: i64| self.servers.get(&id)).or(self.servers.values().next());
        let line = line.expect("an ensemble has at least one server");
        let server_key = format!("server.{}", server_id.unwrap_or(-1));
        let reason =
            if error.key == server_key { error.fault.to_string() } else { error.to_string() };
        Err(line.refuse(&reason, remedy))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_are_read() {
        let mut list = ConfiguredMembership::default();
        for (key, value) in [
            ("server.1", "a:2888:3888"),
            ("server.2", "a:2888:3888:PARTICIPANT;2181"),
            ("server.3", "[::1]:2888:3888:observer;[::1]:2181;2281"),
            ("server.4", "a:1:2|b:3:4;;2281"),
            ("group.1", "1:2:4"),
            ("weight.1", "0"),
        ] {
            assert_eq!(list.add(key, value, SettingOrigin::CommandLine), Ok(()), "{key}={value}");
        }
        assert_eq!(list.counts(), (3, 1));
        assert_eq!(list.servers[&2].client, Some((String::new(), 2181)));
        assert_eq!(list.servers[&3].client, Some(("0:0:0:0:0:0:0:1".to_owned(), 2181)));
        assert_eq!(list.servers[&4].client, None);
        let endpoints =
            list.servers[&4].peer_endpoints().map(|(host, port)| format!("{host}:{port}"));
        assert_eq!(Vec::from_iter(endpoints), ["a:1", "a:2", "b:3", "b:4"]);
        assert_eq!(list.complete(), Ok(()));
        assert_eq!(list.ensemble.weights, [(1, 0), (2, 1), (4, 1)].into());
    }

    #[test]
    fn a_list_that_does_not_fit_together_is_refused() {
        let mut list = ConfiguredMembership::default();
        for (key, value) in [("server.1", "a:1:2"), ("server.2", "b:1:2"), ("group.1", "1")] {
            list.add(key, value, SettingOrigin::CommandLine).unwrap();
        }
        let refusal = list.complete().unwrap_err();
        assert_eq!(refusal.setting, "server.2=b:1:2");
        assert_eq!(refusal.reason, "is a voter but does not belong to a group");
    }

    #[test]
    fn bad_lines_are_refused() {
        for (key, value) in [
            ("server.x", "a:1:2"),
            ("server.-1", "a:1:2"),
            ("server.1", ""),
            ("server.1", "a:1"),
            ("server.1", "a:1:1"),
            ("server.1", ":1:2"),
            ("server.1", "a:1:2:king"),
            ("server.1", "a:1:2:observer:x"),
            ("server.1", "a:1:70000"),
            ("server.1", "a:1:2;port"),
            ("server.1", "a:1:2;1;2;3"),
            ("server.1", "a:1:2:participant|b:1:2:observer"),
            ("group.1", "1,2"),
            ("group.1", "1:2:1"),
            ("weight.1", "heavy"),
            ("weight.1", "-1"),
            ("weight", "1"),
        ] {
            let refused =
                ConfiguredMembership::default().add(key, value, SettingOrigin::CommandLine);
            assert!(refused.is_err(), "{key}={value}");
        }
    }
}
