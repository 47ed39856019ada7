//! Infers this server's ID from the host's IP addresses, so that all hosts can have identical
//! configuration.
//!
//! This applies only if `myid` is missing and exactly one member has an address of this host. It is
//! a zk-agent extension: ZooKeeper refuses to start without `myid`.

use std::net::IpAddr;

use crate::hosts;
use crate::servers::ConfiguredMembership;

/// The error returned when the host's addresses do not identify exactly one member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IdInferenceError {
    /// A one-line explanation that lists the addresses that were compared.
    pub reason: String,
    /// Whether a retry may succeed, because a name did not resolve or the network is not up yet.
    pub is_transient: bool,
}

/// Returns the addresses of this host's network interfaces.
pub fn own_addresses() -> Vec<IpAddr> {
    let Ok(interfaces) = nix::ifaddrs::getifaddrs() else { return Vec::new() };
    let addresses = interfaces.filter_map(|interface| interface.address);
    let ips = addresses.filter_map(|address| {
        let v4 = address.as_sockaddr_in().map(|socket| IpAddr::V4(socket.ip()));
        v4.or_else(|| address.as_sockaddr_in6().map(|socket| IpAddr::V6(socket.ip())))
    });
    let mut own: Vec<IpAddr> = ips.collect();
    own.sort();
    own.dedup();
    own
}

/// Returns the ID of the member on this host and the address that matched. Blocks on DNS lookups.
///
/// # Errors
/// Fails unless exactly one member has an address of this host.
pub fn find(
    list: &ConfiguredMembership,
    own: &[IpAddr],
) -> Result<(i64, IpAddr), IdInferenceError> {
    let mut local_members: Vec<(i64, IpAddr)> = Vec::new();
    let mut unresolved = false;
    let mut descriptions = Vec::new();
    for (id, line) in &list.servers {
        let mut names: Vec<&str> = line.peer_hosts().collect();
        names.sort();
        names.dedup();
        let answers: Vec<Vec<IpAddr>> = names.iter().map(|name| hosts::addresses(name)).collect();
        unresolved |= answers.iter().any(Vec::is_empty);
        let matching = answers.into_iter().flatten().find(|ip| is_own(*ip, own));
        local_members.extend(matching.map(|ip| (*id, ip)));
        descriptions.push(format!("server.{id} {}", names.join("|")));
    }

    match local_members[..] {
        [matching] => Ok(matching),
        [] => Err(IdInferenceError {
            reason: format!(
                "the file is missing, and no server.N line matches an address of this host \
                 ({}): {}",
                comma_separated(own.iter().filter(|ip| !ip.is_loopback())),
                descriptions.join(", ")
            ),
            is_transient: unresolved || own.iter().all(IpAddr::is_loopback),
        }),
        _ => Err(IdInferenceError {
            reason: format!(
                "the file is missing, and more than one server.N line matches this host: {}",
                comma_separated(local_members.iter().map(|(id, ip)| format!("server.{id} {ip}")))
            ),
            is_transient: false,
        }),
    }
}

fn comma_separated<T: ToString>(items: impl IntoIterator<Item = T>) -> String {
    let items: Vec<String> = items.into_iter().map(|item| item.to_string()).collect();
    items.join(", ")
}

/// Returns whether `ip` refers to this host. This includes the wildcard address, which some
/// operators use in a server's own `server.N` line.
fn is_own(ip: IpAddr, own: &[IpAddr]) -> bool {
    // Every address in 127.0.0.0/8 is local, even if it is not assigned to an interface.
    ip.is_unspecified() || ip.is_loopback() || own.contains(&ip)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::values::SettingOrigin;

    fn list(lines: &[(i64, &str)]) -> ConfiguredMembership {
        let mut list = ConfiguredMembership::default();
        for (id, value) in lines {
            list.add(&format!("server.{id}"), value, SettingOrigin::CommandLine).unwrap();
        }
        list
    }

    const THREE: [(i64, &str); 3] =
        [(1, "10.9.0.1:1:2"), (2, "10.9.0.2:1:2|10.8.0.2:1:2"), (3, "[fd00::3]:1:2")];

    fn ip(text: &str) -> IpAddr {
        text.parse().unwrap()
    }

    #[test]
    fn the_only_one_with_an_address_of_the_host_is_found() {
        let find = |own: &[&str]| {
            let own: Vec<IpAddr> = own.iter().map(|text| ip(text)).collect();
            find(&list(&THREE), &own)
        };
        assert_eq!(find(&["127.0.0.1", "10.9.0.1"]), Ok((1, ip("10.9.0.1"))));
        assert_eq!(find(&["fd00::3", "10.9.0.77"]), Ok((3, ip("fd00::3"))));
        let IdInferenceError { reason: none, is_transient } =
            find(&["127.0.0.1", "10.9.0.77"]).unwrap_err();
        assert!(!is_transient, "the addresses are there, and are others");
        assert!(find(&["127.0.0.1", "::1"]).unwrap_err().is_transient, "the network comes later");
        assert!(none.contains("(10.9.0.77)") && none.contains("server.3 fd00:"), "{none}");
        let two = find(&["10.9.0.1", "10.8.0.2"]).unwrap_err().reason;
        assert!(two.contains("server.1 10.9.0.1, server.2 10.8.0.2"), "{two}");
    }

    #[test]
    fn an_ensemble_on_loopback_is_ambiguous() {
        let all = [(1, "127.0.0.1:1:2"), (2, "localhost:3:4"), (3, "127.0.0.1:5:6")];
        let refusal = find(&list(&all), &[]).unwrap_err().reason;
        assert!(refusal.contains("more than one"), "{refusal}");
    }

    #[test]
    fn a_name_without_an_answer_may_get_one() {
        let all = [(1, "zk1..invalid:1:2"), (2, "10.9.0.2:1:2")];
        assert!(find(&list(&all), &[ip("10.9.0.1")]).unwrap_err().is_transient);
        assert_eq!(find(&list(&all), &[ip("10.9.0.2")]), Ok((2, ip("10.9.0.2"))));
    }

    #[test]
    fn every_host_has_addresses() {
        assert!(own_addresses().iter().any(IpAddr::is_loopback));
    }
}
