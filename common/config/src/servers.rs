//! The server list: `server.N`, `group.G`, `weight.N`, line by line.
//!
//! `zk_wire::ensemble` parses each line; this module adds where it was given.

use std::collections::BTreeMap;
use std::path::PathBuf;

use zk_wire::ensemble::{Ensemble, Fault, Rules, Server};

use crate::hosts;
use crate::names::DYNAMIC_CONFIG_FILE;
use crate::values::{Origin, Refusal};

/// Host and port; an empty host is any.
pub type HostPort = (String, u16);

/// A file may name several addresses of a server, and its port for clients with TLS.
pub const RULES: Rules = Rules { standalone: false, several_addresses: true, secure_clients: true };

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServerLine {
    /// Its addresses and role.
    pub member: Server,
    /// Where its clients connect, if the line has that; an empty host is any.
    pub client: Option<HostPort>,
    pub given: String,
    /// Where the line was given.
    pub origin: Origin,
}

impl ServerLine {
    /// A refusal of this line.
    pub fn refuse(&self, reason: &str, remedy: &str) -> Refusal {
        Refusal {
            origin: self.origin.clone(),
            given: self.given.clone(),
            reason: reason.to_owned(),
            remedy: remedy.to_owned(),
            may_pass: false,
        }
    }

    /// The hosts at which the other servers reach this one.
    pub fn peer_hosts(&self) -> impl Iterator<Item = &str> {
        self.member.addresses.iter().map(|address| address.host.as_str())
    }

    /// The addresses of the quorum and election ports.
    pub fn peer_endpoints(&self) -> impl Iterator<Item = HostPort> {
        self.member.addresses.iter().flat_map(|address| {
            [address.quorum_port, address.election_port].map(|port| (address.host.clone(), port))
        })
    }

    /// All hosts that the line names.
    pub fn hosts(&self) -> impl Iterator<Item = &str> {
        self.peer_hosts().chain(self.client.iter().map(|(host, _)| host.as_str()))
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ServerList {
    /// Each server by its id.
    pub servers: BTreeMap<i64, ServerLine>,
    /// The parsed configuration.
    pub ensemble: Ensemble,
    /// The dynamic configuration file from which the lines were read.
    pub dynamic_file: Option<PathBuf>,
}

impl ServerList {
    /// Adds one key of the list.
    ///
    /// # Errors
    /// If the line is invalid, or its server is already in the list.
    pub fn add(&mut self, key: &str, value: &str, origin: Origin) -> Result<(), Refusal> {
        let given = format!("{key}={value}");
        let refuse = |reason: String, remedy: &str| Refusal {
            origin: origin.clone(),
            given: given.clone(),
            reason,
            remedy: remedy.to_owned(),
            may_pass: false,
        };
        let remedy = if key.starts_with("server.") {
            "correct the line, as in server.1=zk1:2888:3888"
        } else {
            "correct the line"
        };
        self.ensemble
            .add(key, value, &RULES)
            .map_err(|error: Fault| refuse(error.to_string(), remedy))?;

        let Some(id) = key.strip_prefix("server.").and_then(|id| id.parse().ok()) else {
            return Ok(());
        };
        if let Some(line) = self.servers.get(&id) {
            let reason = format!("{} has this number already ({})", line.given, line.origin);
            return Err(refuse(reason, "give each server a number of its own"));
        }

        let member = self.ensemble.servers[&id].clone();
        let client = member.client.as_ref().map(|endpoint| {
            let host = if hosts::is_wildcard(&endpoint.host) { "" } else { &endpoint.host };
            (host.to_owned(), endpoint.port)
        });
        let line = ServerLine { member, client, given: given.clone(), origin: origin.clone() };
        let invalid = line.hosts().find_map(|host| Some((host, hosts::odd_character(host)?)));
        if let Some((host, invalid)) = invalid {
            let reason = format!("{host:?} is not a host name: it contains {invalid:?}");
            return Err(refuse(reason, "write a name or an address"));
        }
        self.servers.insert(id, line);
        Ok(())
    }

    /// Describes a dynamic file without servers, which is the real cause of some other errors.
    pub fn empty_file_refusal(&self) -> Option<Refusal> {
        let path = self.dynamic_file.as_ref()?;
        self.servers.is_empty().then(|| Refusal {
            origin: Origin::WholeFile(path.clone()),
            given: DYNAMIC_CONFIG_FILE.to_owned(),
            reason: "the file is empty or has no server lines".to_owned(),
            remedy: "copy the server lines from another member".to_owned(),
            may_pass: false,
        })
    }

    /// How many servers vote, and how many don't.
    pub fn counts(&self) -> (usize, usize) {
        let voters = self.ensemble.voters().count();
        (voters, self.servers.len() - voters)
    }

    /// Validates the list as a whole.
    pub fn complete(&mut self) -> Result<(), Refusal> {
        let Err(error) = self.ensemble.complete(&RULES) else { return Ok(()) };
        let server_id = error.key.strip_prefix("server.").and_then(|id| id.parse().ok());
        let remedy = "correct the groups, or leave out groups and weights";
        let line =
            server_id.and_then(|id: i64| self.servers.get(&id)).or(self.servers.values().next());
        let line = line.expect("a list without servers has no groups");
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
        let mut list = ServerList::default();
        for (key, value) in [
            ("server.1", "a:2888:3888"),
            ("server.2", "a:2888:3888:PARTICIPANT;2181"),
            ("server.3", "[::1]:2888:3888:observer;[::1]:2181;2281"),
            ("server.4", "a:1:2|b:3:4;;2281"),
            ("group.1", "1:2:4"),
            ("weight.1", "0"),
        ] {
            assert_eq!(list.add(key, value, Origin::CommandLine), Ok(()), "{key}={value}");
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
        let mut list = ServerList::default();
        for (key, value) in [("server.1", "a:1:2"), ("server.2", "b:1:2"), ("group.1", "1")] {
            list.add(key, value, Origin::CommandLine).unwrap();
        }
        let refusal = list.complete().unwrap_err();
        assert_eq!(refusal.given, "server.2=b:1:2");
        assert_eq!(refusal.reason, "votes and is in no group");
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
            let refused = ServerList::default().add(key, value, Origin::CommandLine);
            assert!(refused.is_err(), "{key}={value}");
        }
    }
}
