//! The ensemble's membership, including the joint quorums that apply during a reconfig.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::IpAddr;

use zk_wire::Zxid;
use zk_wire::ensemble::{
    Ensemble, HostPort, MemberSpec, MembershipError, MembershipRules, is_wildcard,
};

use crate::bugs::{self, PlantedBug};
use crate::ids::PeerPort;

/// A server's ID (`myid`).
pub type Sid = i64;

/// A placeholder for a member whose address this server has forgotten. It is never dialed.
const UNKNOWN_HOST: &str = "unknown.invalid";

/// One server of the ensemble.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberEntry {
    /// The hosts and ports for replication.
    pub quorum: Vec<(String, u16)>,
    /// The hosts and ports for leader election.
    pub election: Vec<(String, u16)>,
    /// Whether the server is an observer, which receives committed transactions but does not vote.
    pub observer: bool,
}

impl MemberEntry {
    /// Returns whether [`EnsembleMembership::with_addresses_only_of`] removed this member's
    /// address.
    pub fn lacks_address(&self) -> bool {
        self.quorum.iter().any(|(host, _)| host == UNKNOWN_HOST)
    }

    fn addresses(&self, port: PeerPort) -> &[(String, u16)] {
        match port {
            PeerPort::Election => &self.election,
            PeerPort::Quorum => &self.quorum,
        }
    }

    /// Returns whether the member has an address such as 0.0.0.0, which peers cannot connect to.
    pub fn has_wildcard(&self) -> bool {
        self.quorum.iter().any(|(host, _)| is_wildcard(host))
    }
}

/// A membership of the ensemble.
///
/// The public fields are derived from the wrapped [`Ensemble`] and must not be modified.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct EnsembleMembership {
    ensemble: Ensemble,
    /// The zxid at which this membership was created, or 0 if it comes from a configuration file.
    pub version: i64,
    pub servers: BTreeMap<Sid, MemberEntry>,
    /// The client address of each server whose `server.N` line includes one.
    pub clients: BTreeMap<Sid, HostPort>,
    /// The membership in ZooKeeper's text format, as it is sent to other servers.
    pub text: String,
}

// A derived implementation would print every server twice.
impl fmt::Debug for EnsembleMembership {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("EnsembleMembership")
            .field("version", &self.version)
            .field("servers", &self.servers)
            .field("groups", &self.ensemble.groups)
            .field("weights", &self.ensemble.weights)
            .field("clients", &self.clients)
            .field("text", &self.text)
            .finish()
    }
}

/// The parsing rules for memberships from other servers, whose settings may allow more than ours.
pub const LENIENT_RULES: MembershipRules =
    MembershipRules { standalone: false, several_addresses: true, secure_clients: true };

impl EnsembleMembership {
    /// Returns whether groups and weights decide what a quorum is.
    pub fn is_hierarchical(&self) -> bool {
        self.ensemble.hierarchical
    }

    /// Creates a membership from a copy of `ensemble`.
    pub fn from_ensemble(ensemble: &Ensemble) -> EnsembleMembership {
        EnsembleMembership::new(ensemble.clone())
    }

    fn new(ensemble: Ensemble) -> EnsembleMembership {
        let mut servers = BTreeMap::new();
        let mut clients = BTreeMap::new();
        for (sid, server) in &ensemble.servers {
            let mut quorum = Vec::new();
            let mut election = Vec::new();
            for address in &server.addresses {
                quorum.push((address.host.clone(), address.quorum_port));
                election.push((address.host.clone(), address.election_port));
            }
            servers.insert(*sid, MemberEntry { quorum, election, observer: server.observer });
            if let Some(client) = &server.client {
                clients.insert(*sid, client.clone());
            }
        }
        EnsembleMembership {
            version: ensemble.version,
            servers,
            clients,
            text: ensemble.to_string(),
            ensemble,
        }
    }

    pub fn ensemble(&self) -> &Ensemble {
        &self.ensemble
    }

    /// Returns a copy for editing. Sorts the addresses again, because an earlier edit may have
    /// replaced a host.
    fn to_ensemble(&self) -> Ensemble {
        let mut ensemble = self.ensemble.clone();
        for server in ensemble.servers.values_mut() {
            server.addresses.sort();
        }
        ensemble
    }

    /// Parses a membership received from another server.
    ///
    /// # Errors
    /// Returns an error if `text` is not a valid membership.
    pub fn parse(text: &str) -> Result<EnsembleMembership, MembershipError> {
        Ensemble::parse(text, &LENIENT_RULES).map(EnsembleMembership::new)
    }

    /// Returns a copy with a different version.
    pub fn with_version(&self, version: i64) -> EnsembleMembership {
        EnsembleMembership::new(Ensemble { version, ..self.ensemble.clone() })
    }

    /// Returns whether the servers, addresses, roles and weights are equal, ignoring the version.
    pub fn same_servers(&self, other: &EnsembleMembership) -> bool {
        self.servers == other.servers && self.clients == other.clients && self.same_quorums(other)
    }

    /// Returns whether both memberships have the same voters, groups and weights.
    pub fn same_quorums(&self, other: &EnsembleMembership) -> bool {
        self.voters().eq(other.voters())
            && self.ensemble.groups == other.ensemble.groups
            && self.ensemble.weights == other.ensemble.weights
    }

    /// Returns whether both memberships have the same quorums and the same observers.
    pub fn same_roles(&self, other: &EnsembleMembership) -> bool {
        self.same_quorums(other) && self.servers.keys().eq(other.servers.keys())
    }

    /// Returns a server's `server.N` line.
    pub fn line(&self, sid: Sid) -> Option<&str> {
        let key = format!("server.{sid}=");
        self.text.lines().find(|line| line.starts_with(&key))
    }

    /// Returns a copy in which the `chosen` servers use their addresses from `other`.
    pub fn with_addresses(
        &self,
        other: &EnsembleMembership,
        chosen: impl Fn(Sid) -> bool,
    ) -> EnsembleMembership {
        let mut ensemble = self.to_ensemble();
        for (sid, source) in other.to_ensemble().servers {
            if chosen(sid)
                && let Some(server) = ensemble.servers.get_mut(&sid)
            {
                *server = MemberSpec { observer: server.observer, ..source };
            }
        }
        EnsembleMembership::new(ensemble)
    }

    /// Returns a copy that uses only addresses from `file`. Other servers get a placeholder host.
    pub fn with_addresses_only_of(&self, file: &EnsembleMembership) -> EnsembleMembership {
        let mut ensemble = self.to_ensemble();
        for server in ensemble.servers.values_mut() {
            server.client = None;
            server.addresses.truncate(1);
            for address in &mut server.addresses {
                address.host = UNKNOWN_HOST.to_owned();
            }
        }
        EnsembleMembership::new(ensemble).with_addresses(file, |_| true)
    }

    /// Returns whether server `sid` has an election address that appears in both memberships.
    pub fn shares_address(&self, other: &EnsembleMembership, sid: Sid) -> bool {
        let both = self.servers.get(&sid).zip(other.servers.get(&sid));
        both.is_some_and(|(own, other)| {
            own.election.iter().any(|address| other.election.contains(address))
        })
    }

    /// Returns the zxid of the reconfig that created this membership. Returns zero for a membership
    /// from a file, even if a leader or a recovery has assigned it a version.
    pub fn reconfig_zxid(&self) -> Zxid {
        if Zxid(self.version).counter() == 0 { Zxid::ZERO } else { Zxid(self.version) }
    }

    /// Replaces the wildcard hosts of all servers except `me`. Each server gets the first
    /// non-wildcard host that `known` lists for it.
    pub fn without_wildcards(self, me: Sid, known: &[&EnsembleMembership]) -> EnsembleMembership {
        if !self.servers.iter().any(|(sid, member)| *sid != me && member.has_wildcard()) {
            return self;
        }

        let mut ensemble = self.to_ensemble();
        for (sid, server) in ensemble.servers.iter_mut().filter(|(sid, _)| **sid != me) {
            let known_address = known
                .iter()
                .filter_map(|members| members.servers.get(sid))
                .flat_map(|member| &member.quorum)
                .find(|(host, _)| !is_wildcard(host));
            let Some((host, _)) = known_address else { continue };
            for address in &mut server.addresses {
                if is_wildcard(&address.host) {
                    address.host.clone_from(host);
                }
            }
        }
        EnsembleMembership::new(ensemble)
    }

    /// Returns a server's quorum addresses, or `None` if it is not a voter.
    pub fn voter_addresses(&self, sid: Sid) -> Option<&[(String, u16)]> {
        self.servers.get(&sid).filter(|member| !member.observer).map(|member| &member.quorum[..])
    }

    pub fn is_voter(&self, sid: Sid) -> bool {
        self.servers.get(&sid).is_some_and(|member| !member.observer)
    }

    /// Returns whether a server is an observer. For a non-member, the role comes from `file`.
    pub fn is_observer(&self, sid: Sid, file: Option<&EnsembleMembership>) -> bool {
        self.servers
            .get(&sid)
            .or_else(|| file?.servers.get(&sid))
            .is_some_and(|member| member.observer)
    }

    pub fn voters(&self) -> impl Iterator<Item = Sid> + '_ {
        self.servers.iter().filter(|(_, member)| !member.observer).map(|(sid, _)| *sid)
    }

    /// Returns the electorate that applies while no reconfig is pending.
    pub fn electorate(&self) -> Electorate<'_> {
        Electorate { committed: self, proposed: None }
    }

    fn counts(&self, sid: Sid) -> bool {
        self.is_voter(sid) || bugs::on(PlantedBug::Zk2959)
    }

    /// Returns whether the voters among `sids` form a quorum.
    pub fn is_quorum(&self, sids: &BTreeSet<Sid>) -> bool {
        self.has_quorum(|sid| sids.contains(&sid))
    }

    fn has_quorum(&self, agrees: impl Fn(Sid) -> bool) -> bool {
        if (bugs::on(PlantedBug::Zk2959) || bugs::on(PlantedBug::HalfIsQuorum))
            && !self.ensemble.hierarchical
        {
            let votes = self.servers.keys().filter(|sid| self.counts(**sid) && agrees(**sid));
            let tie_breaker = usize::from(bugs::on(PlantedBug::HalfIsQuorum));
            return votes.count() * 2 + tie_breaker > self.voters().count();
        }
        self.ensemble.has_quorum(agrees)
    }
}

/// All memberships that a server currently knows about.
#[derive(Clone, Debug, Default)]
pub struct KnownMemberships {
    /// The active membership.
    pub committed: EnsembleMembership,
    /// A newer membership that has been proposed but not committed.
    pub proposed: Option<EnsembleMembership>,
    /// An edited membership from the configuration file that has not taken effect. It does not
    /// affect quorums, but its servers may connect and are asked who the leader is.
    pub edited: Option<EnsembleMembership>,
    /// The servers in the configuration file. Behind NAT, these may be the only usable addresses.
    pub configured: BTreeMap<Sid, MemberEntry>,
}

impl KnownMemberships {
    /// Returns the joint electorate of the active and proposed memberships.
    pub fn electorate(&self) -> Electorate<'_> {
        Electorate { committed: &self.committed, proposed: self.proposed.as_ref() }
    }

    /// Iterates over the active membership and then the proposed membership, if any.
    pub fn active_and_proposed(&self) -> impl Iterator<Item = &EnsembleMembership> {
        std::iter::once(&self.committed).chain(&self.proposed)
    }

    /// Returns the proposed membership if there is one, or else the active membership.
    pub fn newest(&self) -> &EnsembleMembership {
        self.proposed.as_ref().unwrap_or(&self.committed)
    }

    /// Returns the servers that vote in the active or the proposed membership.
    pub fn voters(&self) -> BTreeSet<Sid> {
        self.active_and_proposed().flat_map(EnsembleMembership::voters).collect()
    }

    /// Returns a server's hosts from every known membership, or all hosts if `sid` is `None`.
    pub fn hosts(&self, sid: Option<Sid>) -> BTreeSet<&str> {
        let members =
            self.active_and_proposed().chain(&self.edited).flat_map(|members| &members.servers);
        let members = members.filter(|(member_sid, _)| sid.is_none_or(|sid| sid == **member_sid));
        let addresses =
            members.flat_map(|(_, member)| member.quorum.iter().chain(&member.election));
        addresses.map(|(host, _)| host.as_str()).collect()
    }

    /// Returns whether a server is in the active or the proposed membership.
    pub fn has_member(&self, sid: Sid) -> bool {
        self.active_and_proposed().any(|members| members.servers.contains_key(&sid))
    }

    /// Returns a server's stored addresses, followed by its addresses in the configuration file.
    pub fn addresses(&self, sid: Sid, port: PeerPort) -> Vec<(String, u16)> {
        let lists = || self.active_and_proposed().chain(&self.edited);
        let stored = lists().filter_map(|members| members.servers.get(&sid));
        // An outdated file may have an address that now belongs to another member.
        let is_usable = |address: &&(String, u16)| {
            let mut members = lists().flat_map(|members| members.servers.values());
            !members
                .any(|member| member.election.contains(address) || member.quorum.contains(address))
                && !bugs::on(PlantedBug::FileAddressesIgnored)
        };
        let configured =
            self.configured.get(&sid).into_iter().flat_map(|member| member.addresses(port));
        let mut addresses = Vec::new();
        for address in
            stored.flat_map(|member| member.addresses(port)).chain(configured.filter(is_usable))
        {
            if address.0 != UNKNOWN_HOST && !addresses.contains(address) {
                addresses.push(address.clone());
            }
        }
        addresses
    }
}

/// The memberships that must each provide a quorum. There are two while a reconfig is pending.
#[derive(Clone, Copy, Debug)]
pub struct Electorate<'a> {
    /// The active membership.
    pub committed: &'a EnsembleMembership,
    /// A membership that has been proposed but not committed.
    pub proposed: Option<&'a EnsembleMembership>,
}

impl Electorate<'_> {
    /// Returns whether a server votes in either membership.
    pub fn is_voter(&self, sid: Sid) -> bool {
        self.committed.is_voter(sid) || self.proposed.is_some_and(|next| next.is_voter(sid))
    }

    /// Returns whether a server's acknowledgment counts toward a quorum.
    pub fn counts(&self, sid: Sid) -> bool {
        self.committed.counts(sid) || self.is_voter(sid)
    }

    /// Iterates over the servers that vote in either membership, without duplicates.
    pub fn voters(&self) -> impl Iterator<Item = Sid> + '_ {
        let next = self.proposed.into_iter().flat_map(EnsembleMembership::voters);
        let joining = next.filter(|sid| !self.committed.is_voter(*sid));
        self.committed.voters().chain(joining)
    }

    /// Returns a server's weight in the active membership. A server with weight 0 cannot lead.
    pub fn weight(&self, sid: Sid) -> i64 {
        self.committed.ensemble.weight(sid)
    }

    /// Returns whether `sids` form a quorum in each membership.
    pub fn is_quorum(&self, sids: &BTreeSet<Sid>) -> bool {
        self.has_quorum(|sid| sids.contains(&sid))
    }

    /// Returns whether the servers for which `agrees` is true form a quorum in each membership.
    pub fn has_quorum(&self, agrees: impl Fn(Sid) -> bool) -> bool {
        self.committed.has_quorum(&agrees)
            && self.proposed.is_none_or(|next| next.has_quorum(&agrees))
    }
}

/// Returns whether a `name` from a certificate matches `host`. A leading `*` matches one label.
pub fn host_matches_name(host: &str, name: &str) -> bool {
    if let Ok(address) = host.parse::<IpAddr>() {
        let named = name.parse::<IpAddr>();
        return named.is_ok_and(|named| named.to_canonical() == address.to_canonical());
    }
    let name = name.trim_end_matches('.');
    let host = host.trim_end_matches('.');
    match (name.strip_prefix("*."), host.split_once('.')) {
        (Some(domain), Some((label, rest))) => {
            !label.is_empty() && domain.eq_ignore_ascii_case(rest)
        }
        (Some(_), None) => false,
        (None, _) => !name.is_empty() && name.eq_ignore_ascii_case(host),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wildcards_of_others_give_way_to_known_hosts() {
        let list = |text: &str| EnsembleMembership::parse(&text.replace(' ', "\n")).unwrap();
        let known = list("server.1=a:1:2 server.2=b:1:2 server.3=0.0.0.0:1:2");
        let offered =
            list("server.1=[::]:3:4;5 server.2=0.0.0.0:1:2 server.3=0.0.0.0:6:7 version=8");
        let wanted = list("server.1=a:3:4;5 server.2=0.0.0.0:1:2 server.3=0.0.0.0:6:7 version=8");
        assert_eq!(offered.without_wildcards(2, &[&known]), wanted);
    }

    fn members(sids: &[Sid]) -> EnsembleMembership {
        let lines: Vec<_> = sids.iter().map(|sid| format!("server.{sid}=h{sid}:1:2")).collect();
        EnsembleMembership::parse(&lines.join("\n")).unwrap()
    }

    fn set(sids: &[Sid]) -> BTreeSet<Sid> {
        sids.iter().copied().collect()
    }

    #[test]
    fn a_majority_counts_voters_only() {
        let five = members(&[1, 2, 3, 4, 5]);
        assert!(five.is_quorum(&set(&[1, 2, 3])));
        assert!(!five.is_quorum(&set(&[1, 2, 9])));
        let mut ensemble = five.to_ensemble();
        ensemble.servers.get_mut(&3).unwrap().observer = true;
        let five = EnsembleMembership::from_ensemble(&ensemble);
        assert!(!five.is_quorum(&set(&[1, 3])));
        assert!(!five.is_quorum(&set(&[1, 3, 2])) || five.voters().count() < 4);
        assert!(five.is_quorum(&set(&[1, 2, 4])));
    }

    #[test]
    fn groups_are_won_by_weight_and_zero_weight_groups_do_not_count() {
        let mut ensemble = members(&[1, 2, 3, 4, 5, 6, 7, 8, 9]).to_ensemble();
        ensemble.hierarchical = true;
        ensemble.groups = (1..=9).map(|sid| (sid, (sid - 1) / 3)).collect();
        let nine = EnsembleMembership::from_ensemble(&ensemble);
        assert!(nine.is_quorum(&set(&[1, 2, 4, 5])));
        assert!(!nine.is_quorum(&set(&[1, 4, 7, 2, 3])));
        ensemble.weights = (7..=9).map(|sid| (sid, 0)).collect();
        let nine = EnsembleMembership::from_ensemble(&ensemble);
        assert!(!nine.is_quorum(&set(&[1, 2])));
        assert!(nine.is_quorum(&set(&[1, 2, 5, 6])));
        assert!(!nine.is_quorum(&set(&[7, 8, 9, 1, 2])));
    }

    /// Goal: while a reconfig is pending, a decision needs a separate quorum in each membership.
    #[test]
    fn two_configurations_want_two_quorums() {
        let known = KnownMemberships {
            committed: members(&[1, 2, 3]),
            proposed: Some(members(&[3, 4, 5])),
            ..KnownMemberships::default()
        };
        let electorate = known.electorate();
        assert!(!electorate.is_quorum(&set(&[1, 2, 3])));
        assert!(!electorate.is_quorum(&set(&[3, 4, 5])));
        assert!(electorate.is_quorum(&set(&[2, 3, 4])));
        assert_eq!(known.voters(), set(&[1, 2, 3, 4, 5]));
        assert!(electorate.is_voter(5) && !electorate.is_voter(6));
    }

    #[test]
    fn a_text_is_read_and_gets_another_version() {
        let text = "server.1=a:1:2:participant;0.0.0.0:3\nserver.2=b:1:2:observer\nversion=0";
        let members = EnsembleMembership::parse(text).unwrap();
        assert_eq!((members.text.as_str(), members.version), (text, 0));
        assert_eq!(members.voter_addresses(1), Some(&[("a".to_owned(), 1)][..]));
        assert_eq!(members.voter_addresses(2), None);
        assert_eq!(members.clients[&1].port, 3);
        let stamped = members.with_version(0x1_0000_0000);
        assert_eq!(stamped, EnsembleMembership::parse(&stamped.text).unwrap());
        assert!(stamped.same_servers(&members) && stamped.text.ends_with("\nversion=100000000"));
    }

    #[test]
    fn an_empty_set_is_no_quorum() {
        assert!(!members(&[1]).is_quorum(&BTreeSet::new()));
    }

    #[test]
    fn names_in_certificates_are_compared_as_text() {
        for (name, host) in [
            ("zk1.example", "ZK1.Example"),
            ("zk1.example.", "zk1.example"),
            ("*.example", "zk1.example"),
            ("10.0.0.1", "10.0.0.1"),
            ("::1", "0:0:0:0:0:0:0:1"),
            ("::ffff:10.0.0.1", "10.0.0.1"),
        ] {
            assert!(host_matches_name(host, name), "{name} {host}");
        }
        for (name, host) in [
            ("", ""),
            ("zk1", "zk1.example"),
            ("*.example", "a.b.example"),
            ("*.example", ".example"),
            ("*.example", "example"),
            ("*", "zk1"),
            ("zk*.example", "zk1.example"),
            ("*.0.0.1", "10.0.0.1"),
            ("10.0.0.1", "10.0.0.10"),
        ] {
            assert!(!host_matches_name(host, name), "{name} {host}");
        }
    }
}
