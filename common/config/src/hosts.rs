//! Validates and resolves host names.
//!
//! Lookups block on the system resolver. As in Java, IPv4 addresses are returned first.

use std::net::{IpAddr, SocketAddr, ToSocketAddrs};

/// Removes the brackets around an IPv6 address.
pub fn strip_brackets(host: &str) -> &str {
    host.trim_start_matches('[').trim_end_matches(']')
}

/// Returns whether `host` is `0.0.0.0` or `::`, with or without brackets.
pub fn is_wildcard(host: &str) -> bool {
    zk_wire::ensemble::is_wildcard(strip_brackets(host))
}

/// Returns the first character that is not allowed in a host name or IP address.
pub fn invalid_character(host: &str) -> Option<char> {
    // Many container names contain `_`, and `%` introduces the zone of an IPv6 address.
    host.chars().find(|c| !(c.is_alphanumeric() || "-_.:%[]".contains(*c)))
}

/// Resolves a host name. The result is empty if the name is unknown or the resolver fails.
pub fn look_up(host: &str, port: u16) -> Vec<SocketAddr> {
    match (strip_brackets(host), port).to_socket_addrs() {
        Ok(addresses) => ipv4_first(addresses.collect()),
        Err(_) => Vec::new(),
    }
}

fn ipv4_first(mut addresses: Vec<SocketAddr>) -> Vec<SocketAddr> {
    addresses.sort_by_key(SocketAddr::is_ipv6);
    addresses
}

/// Resolves a host name to IP addresses, converting IPv4-mapped addresses to plain IPv4.
pub fn addresses(host: &str) -> Vec<IpAddr> {
    look_up(host, 0).into_iter().map(|address| address.ip().to_canonical()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ipv4_addresses_sort_first_and_the_order_is_otherwise_kept() {
        let parse_all = |texts: [&str; 4]| texts.map(|text| text.parse().unwrap()).to_vec();
        let resolved = parse_all(["[::2]:1", "10.0.0.2:1", "[::1]:1", "10.0.0.1:1"]);
        assert_eq!(
            ipv4_first(resolved),
            parse_all(["10.0.0.2:1", "10.0.0.1:1", "[::2]:1", "[::1]:1"])
        );
    }

    #[test]
    fn invalid_host_names_are_distinguished_from_unresolvable_ones() {
        for host in
            ["zk-1.example.net", "my_zk", "::1", "[fe80::1%eth0]", "10.0.0.1", "bücher.example"]
        {
            assert_eq!(invalid_character(host), None, "{host}");
        }
        for (host, odd) in [("${ZK1}", '$'), ("127.0.0.1 # here", ' '), ("\"a\"", '"'), ("a;", ';')]
        {
            assert_eq!(invalid_character(host), Some(odd), "{host}");
        }
        assert_eq!(addresses("unknown..invalid"), [] as [IpAddr; 0]);
        assert_eq!(addresses("[::ffff:127.0.0.1]"), ["127.0.0.1".parse::<IpAddr>().unwrap()]);
    }
}
