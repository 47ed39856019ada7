//! Host names and addresses: syntax check and lookup.
//!
//! Blocks on the system's resolver. IPv4 addresses come first, as in Java.

use std::net::{IpAddr, SocketAddr, ToSocketAddrs};

/// A host without the brackets that an IPv6 address has before a port.
pub fn bare(host: &str) -> &str {
    host.trim_start_matches('[').trim_end_matches(']')
}

/// Whether a host is `0.0.0.0` or `::`, with or without brackets.
pub fn is_wildcard(host: &str) -> bool {
    zk_wire::ensemble::is_wildcard(bare(host))
}

/// The first character that cannot occur in a host name or address.
pub fn odd_character(host: &str) -> Option<char> {
    // `_` is part of many container names; `%` precedes the interface of an address.
    host.chars().find(|c| !(c.is_alphanumeric() || "-_.:%[]".contains(*c)))
}

/// The addresses of a host; empty if the name is unknown or the resolver does not answer.
pub fn look_up(host: &str, port: u16) -> Vec<SocketAddr> {
    match (bare(host), port).to_socket_addrs() {
        Ok(addresses) => ipv4_first(addresses.collect()),
        Err(_) => Vec::new(),
    }
}

fn ipv4_first(mut addresses: Vec<SocketAddr>) -> Vec<SocketAddr> {
    addresses.sort_by_key(SocketAddr::is_ipv6);
    addresses
}

/// Like [`look_up`], without a port, and with IPv4-mapped addresses as IPv4.
pub fn addresses(host: &str) -> Vec<IpAddr> {
    look_up(host, 0).into_iter().map(|address| address.ip().to_canonical()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ipv4_is_first_and_else_the_order_stays() {
        let parse_all = |texts: [&str; 4]| texts.map(|text| text.parse().unwrap()).to_vec();
        let resolved = parse_all(["[::2]:1", "10.0.0.2:1", "[::1]:1", "10.0.0.1:1"]);
        assert_eq!(
            ipv4_first(resolved),
            parse_all(["10.0.0.2:1", "10.0.0.1:1", "[::2]:1", "[::1]:1"])
        );
    }

    #[test]
    fn what_can_be_no_host_is_told_from_what_has_no_answer() {
        for host in
            ["zk-1.example.net", "my_zk", "::1", "[fe80::1%eth0]", "10.0.0.1", "bücher.example"]
        {
            assert_eq!(odd_character(host), None, "{host}");
        }
        for (host, odd) in [("${ZK1}", '$'), ("127.0.0.1 # here", ' '), ("\"a\"", '"'), ("a;", ';')]
        {
            assert_eq!(odd_character(host), Some(odd), "{host}");
        }
        assert_eq!(addresses("unknown..invalid"), [] as [IpAddr; 0]);
        assert_eq!(addresses("[::ffff:127.0.0.1]"), ["127.0.0.1".parse::<IpAddr>().unwrap()]);
    }
}
