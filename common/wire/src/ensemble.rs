//! Parses and formats an ensemble's membership: its servers, their addresses and their voting
//! weights.
//!
//! This format appears in the dynamic configuration file, election notifications, NEWLEADER
//! packets, reconfigs and `/zookeeper/config`. Parsing follows ZooKeeper, and the output matches
//! ZooKeeper's byte for byte.
//!
//! Input that ZooKeeper accepts only by accident is rejected, so that it cannot spread to other
//! servers. This covers empty hosts, hosts with whitespace, and negative IDs, weights or versions.
//!
//! ```text
//! server.<sid>=<host>:<quorum port>:<election port>[|..]:<role>[;<host>:<client port>[;..]]
//! group.<g>=<sid>:<sid>..      weight.<sid>=<w>      hierarchical quorums only
//! version=<hex>                                      no newline after it
//! ```

mod error;
mod host;
mod quorum;

use std::collections::BTreeMap;

use crate::properties;

pub use error::{MembershipError, MembershipErrorKind};
pub use host::{HostPort, is_wildcard};

/// The maximum size of a membership in text form, which must fit in an election notification.
pub const TEXT_BYTES_MAX: usize = 512 << 10;

/// The settings that determine whether a membership is valid. They are the same on all servers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MembershipRules {
    /// The value of `standaloneEnabled`.
    pub standalone: bool,
    /// The value of `multiAddress.enabled`.
    pub several_addresses: bool,
    /// Whether a server line may include a TLS client port. ZooKeeper versions before 3.10 reject
    /// the entire membership if it contains one.
    pub secure_clients: bool,
}

/// An address at which a server accepts connections from other members.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct MemberAddress {
    /// The host name or IP address, without IPv6 brackets.
    pub host: String,
    /// The port used for replication.
    pub quorum_port: u16,
    /// The port used for leader election, which must differ from the quorum port.
    pub election_port: u16,
}

/// The addresses and role of one member, as defined by a `server.N` line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberSpec {
    /// The addresses that other members connect to, sorted by host. There is always at least one.
    pub addresses: Vec<MemberAddress>,
    /// Whether the server is an observer, and therefore does not vote.
    pub observer: bool,
    /// The plaintext client address, if the line has one.
    pub client: Option<HostPort>,
    /// The TLS client address, if the line has one.
    pub secure_client: Option<HostPort>,
}

/// One version of an ensemble's membership.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Ensemble {
    /// The zxid of the reconfig that created this membership, or 0 if it comes from a static file.
    pub version: i64,
    /// The members, indexed by server ID. IDs are in the range `0..i64::MAX`.
    pub servers: BTreeMap<i64, MemberSpec>,
    /// Whether quorums are hierarchical.
    pub hierarchical: bool,
    /// Maps the ID of each server that belongs to a group to the ID of that group.
    pub groups: BTreeMap<i64, i64>,
    /// Maps server IDs to non-negative weights. With hierarchical quorums, every voter has an
    /// entry.
    pub weights: BTreeMap<i64, i64>,
}

/// Splits `text` like Java's `String.split`, which drops trailing empty parts.
fn split(text: &str, separator: char) -> Vec<&str> {
    let mut parts: Vec<&str> = text.split(separator).collect();
    while parts.len() > 1 && parts.last().is_some_and(|part| part.is_empty()) {
        parts.pop();
    }
    parts
}

impl MemberSpec {
    /// Parses the value of `server.N=`, or of `N=` in a reconfig.
    pub fn parse(line: &str, rules: &MembershipRules) -> Result<MemberSpec, MembershipErrorKind> {
        let parts = split(line, ';');
        let parts_max = if rules.secure_clients { 3 } else { 2 };
        if parts.len() > parts_max {
            return Err(MembershipErrorKind::Form);
        }

        // Validate in the same order as ZooKeeper, so that both report the same error for a line
        // with several mistakes.
        let parse_client = |index: usize| match parts.get(index).filter(|text| !text.is_empty()) {
            Some(text) => HostPort::parse_client(text).map(Some),
            None => Ok(None),
        };
        let client = parse_client(1)?;
        let secure_client = parse_client(2)?;

        let texts = split(parts[0], '|');
        if texts.len() > 1 && !rules.several_addresses {
            return Err(MembershipErrorKind::SeveralAddresses);
        }
        let mut addresses: Vec<MemberAddress> = Vec::new();
        let mut role = None;
        for text in texts {
            let fields = host::fields(text)?;
            let [host, quorum, election, rest @ ..] = &fields[..] else {
                return Err(MembershipErrorKind::Form);
            };
            let host = host::normalize(host)?;
            let quorum_port = host::port(quorum)?;
            let election_port = host::port(election)?;
            if quorum_port == election_port {
                return Err(MembershipErrorKind::SamePorts);
            }
            let overlaps = |other: &MemberAddress| {
                let ports = [other.quorum_port, other.election_port];
                other.host == host
                    && [quorum_port, election_port].iter().any(|port| ports.contains(port))
            };
            if addresses.iter().any(overlaps) {
                return Err(MembershipErrorKind::SameHost);
            }
            addresses.push(MemberAddress { host, quorum_port, election_port });

            let observer = match rest {
                [] => continue,
                [text] if text.trim().eq_ignore_ascii_case("participant") => false,
                [text] if text.trim().eq_ignore_ascii_case("observer") => true,
                [_] => return Err(MembershipErrorKind::Role),
                _ => return Err(MembershipErrorKind::Form),
            };
            if *role.get_or_insert(observer) != observer {
                return Err(MembershipErrorKind::RolesDiffer);
            }
        }
        addresses.sort();
        Ok(MemberSpec { addresses, observer: role.unwrap_or(false), client, secure_client })
    }
}

impl std::fmt::Display for MemberSpec {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        for (index, address) in self.addresses.iter().enumerate() {
            let separator = if index == 0 { "" } else { "|" };
            let host = host::bracketed(&address.host);
            write!(f, "{separator}{host}:{}:{}", address.quorum_port, address.election_port)?;
        }
        f.write_str(if self.observer { ":observer" } else { ":participant" })?;
        match (&self.client, &self.secure_client) {
            (None, None) => Ok(()),
            (Some(client), None) => write!(f, ";{client}"),
            (None, Some(secure)) => write!(f, ";;{secure}"),
            (Some(client), Some(secure)) => write!(f, ";{client};{secure}"),
        }
    }
}

fn number(text: &str, kind: MembershipErrorKind) -> Result<i64, MembershipErrorKind> {
    text.parse().map_err(|_| kind)
}

/// Parses the number after the first dot in a key such as `server.3`.
fn key_number(key: &str, kind: MembershipErrorKind) -> Result<i64, MembershipErrorKind> {
    number(key.split_once('.').map_or(key, |(_, rest)| rest), kind)
}

impl Ensemble {
    /// Parses and validates a membership.
    ///
    /// # Errors
    /// Returns the first problem found, together with the offending key. The error's kind also
    /// indicates whether the same text would stop a ZooKeeper server's elections.
    pub fn parse(text: &str, rules: &MembershipRules) -> Result<Ensemble, MembershipError> {
        if text.len() > TEXT_BYTES_MAX {
            return Err(MembershipErrorKind::Length.at("the membership"));
        }
        let entries = properties::parse(text)
            .map_err(|_| MembershipErrorKind::Escape.at("the membership"))?;
        // If a key appears more than once, the last value wins.
        let entries = entries.into_iter().map(|entry| (entry.key, entry.value));
        let entries: BTreeMap<String, String> = entries.collect();
        let mut ensemble = Ensemble::default();
        for (key, value) in &entries {
            ensemble.add(key, value, rules).map_err(|kind| kind.at(key))?;
        }
        ensemble.complete(rules)?;
        Ok(ensemble)
    }

    /// Adds one entry. Call [`Self::complete`] after adding the last entry.
    ///
    /// # Errors
    /// Fails if the key is unknown or the value is invalid.
    pub fn add(
        &mut self,
        key: &str,
        value: &str,
        rules: &MembershipRules,
    ) -> Result<(), MembershipErrorKind> {
        if key.starts_with("server.") {
            let sid = key_number(key, MembershipErrorKind::Sid)?;
            if !(0..i64::MAX).contains(&sid) {
                return Err(MembershipErrorKind::Sid);
            }
            self.servers.insert(sid, MemberSpec::parse(value, rules)?);
        } else if key.starts_with("group") {
            self.hierarchical = true;
            let group = key_number(key, MembershipErrorKind::Group)?;
            for sid in split(value, ':') {
                if self.groups.insert(number(sid, MembershipErrorKind::Group)?, group).is_some() {
                    return Err(MembershipErrorKind::TwoGroups);
                }
            }
        } else if key.starts_with("weight") {
            self.hierarchical = true;
            let weight = number(value, MembershipErrorKind::Weight)?;
            // This limit keeps sums of weights from overflowing an `i64`.
            if !(0..1 << 32).contains(&weight) {
                return Err(MembershipErrorKind::Weight);
            }
            self.weights.insert(key_number(key, MembershipErrorKind::Weight)?, weight);
        } else if key == "version" {
            self.version =
                i64::from_str_radix(value, 16).map_err(|_| MembershipErrorKind::Version)?;
            if self.version < 0 {
                return Err(MembershipErrorKind::Version);
            }
        } else {
            return Err(MembershipErrorKind::Key);
        }
        Ok(())
    }

    /// Validates the membership as a whole. With hierarchical quorums, also assigns the default
    /// weight of 1 to voters that have none.
    ///
    /// # Errors
    /// Fails if the groups do not match the voters, or if there are too few voters.
    pub fn complete(&mut self, rules: &MembershipRules) -> Result<(), MembershipError> {
        let voters: Vec<i64> = self.voters().collect();
        if self.hierarchical {
            for sid in &voters {
                if !self.groups.contains_key(sid) {
                    return Err(MembershipErrorKind::NoGroup.at(&format!("server.{sid}")));
                }
                self.weights.entry(*sid).or_insert(1);
            }
            if let Some(sid) = self.groups.keys().find(|sid| !self.weights.contains_key(sid)) {
                return Err(MembershipErrorKind::NoVoter
                    .at(&format!("server {sid} of group {}", self.groups[sid])));
            }
        }

        let observers = self.servers.len() - voters.len();
        let has_too_few_voters = match voters.len() {
            0 => !rules.standalone || observers > 0,
            1 => rules.standalone && observers > 0,
            _ => false,
        };
        if has_too_few_voters {
            Err(MembershipErrorKind::Voters.at("the membership"))
        } else {
            Ok(())
        }
    }

    /// Returns the IDs of the voting members.
    pub fn voters(&self) -> impl Iterator<Item = i64> + '_ {
        self.servers.iter().filter(|(_, server)| !server.observer).map(|(sid, _)| *sid)
    }

    /// Returns whether the two memberships are equal apart from their versions.
    pub fn same_members(&self, other: &Ensemble) -> bool {
        self.servers == other.servers
            && self.groups == other.groups
            && self.weights == other.weights
            && self.hierarchical == other.hierarchical
    }
}

/// Computes a checksum of server IDs and hosts, so that memberships can be compared without
/// revealing them.
pub fn hosts_checksum<'a>(hosts: impl Iterator<Item = (i64, &'a str)>) -> u32 {
    let bytes = hosts.flat_map(|(id, host)| id.to_be_bytes().into_iter().chain(host.bytes()));
    bytes.fold(0, |sum, byte| sum.wrapping_mul(131).wrapping_add(byte.to_ascii_lowercase().into()))
}

impl std::fmt::Display for Ensemble {
    /// Writes the membership exactly as ZooKeeper does.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        for sid in hash_order(self.servers.keys()) {
            writeln!(f, "server.{sid}={}", self.servers[&sid])?;
        }
        if self.hierarchical {
            let mut groups: BTreeMap<i64, Vec<String>> = BTreeMap::new();
            for sid in hash_order(self.groups.keys()) {
                groups.entry(self.groups[&sid]).or_default().push(sid.to_string());
            }
            for group in hash_order(groups.keys()) {
                writeln!(f, "group.{group}={}", groups[&group].join(":"))?;
            }
            for sid in hash_order(self.weights.keys()) {
                writeln!(f, "weight.{sid}={}", self.weights[&sid])?;
            }
        }
        write!(f, "version={:x}", self.version)
    }
}

/// Sorts keys by hash bucket, which is the iteration order of a `java.util.HashMap`.
///
/// Java keeps keys in the same bucket in insertion order. That order is unknown here, so such keys
/// are sorted in ascending order.
fn hash_order<'a>(keys: impl Iterator<Item = &'a i64>) -> Vec<i64> {
    let mut keys: Vec<i64> = keys.copied().collect();
    let mut buckets = 16u32;
    while keys.len() > buckets as usize / 4 * 3 {
        buckets *= 2;
    }
    let bucket = |key: &i64| {
        let hash = (key ^ ((*key as u64) >> 32) as i64) as u32;
        (hash ^ (hash >> 16)) & (buckets - 1)
    };
    keys.sort_by_key(|key| (bucket(key), *key));
    keys
}
