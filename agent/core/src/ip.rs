//! Parses and matches the rules of the `ip` ACL scheme: addresses with an optional prefix length.

use std::net::Ipv6Addr;

/// An IP address in network byte order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IpBytes {
    V4([u8; 4]),
    V6([u8; 16]),
}

impl IpBytes {
    fn bytes(&self) -> &[u8] {
        match self {
            IpBytes::V4(bytes) => bytes,
            IpBytes::V6(bytes) => bytes,
        }
    }
}

/// Parses an IPv4 or IPv6 address. IPv6 zones and embedded IPv4 addresses are not supported.
pub fn parse_address(text: &str) -> Option<IpBytes> {
    if text.contains(':') {
        parse_v6(text).map(IpBytes::V6)
    } else {
        parse_v4(text).map(IpBytes::V4)
    }
}

/// Unlike the standard parser, this accepts leading zeros, which stored ACLs may contain.
fn parse_v4(text: &str) -> Option<[u8; 4]> {
    let mut bytes = [0u8; 4];
    let mut parts = text.split('.');
    for byte in &mut bytes {
        let part = parts.next()?;
        if part.is_empty() || !part.bytes().all(|byte| byte.is_ascii_digit()) {
            return None;
        }
        *byte = part.parse::<u32>().ok().and_then(|number| u8::try_from(number).ok())?;
    }
    parts.next().is_none().then_some(bytes)
}

fn parse_v6(text: &str) -> Option<[u8; 16]> {
    let address: Ipv6Addr = text.parse().ok()?;
    (!text.contains('.')).then(|| address.octets())
}

fn parse_rule(text: &str) -> Option<(IpBytes, u32)> {
    let (address, bits) = match text.split_once('/') {
        None => (parse_address(text)?, None),
        Some((address, bits)) => (parse_address(address)?, Some(bits)),
    };
    let bits_max = address.bytes().len() as u32 * 8;
    match bits {
        None => Some((address, bits_max)),
        Some(bits) if bits.bytes().all(|byte| byte.is_ascii_digit()) => {
            bits.parse().ok().filter(|bits| *bits <= bits_max).map(|bits| (address, bits))
        }
        Some(_) => None,
    }
}

/// Returns whether `rule` is a valid ID for the `ip` scheme.
pub fn is_valid(rule: &str) -> bool {
    parse_rule(rule).is_some()
}

/// The set of IPv4 or IPv6 addresses that share a prefix.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct IpNetwork {
    address_bits: u8,
    /// The prefix length.
    pub bits: u8,
    prefix: [u8; 16],
}

impl IpNetwork {
    fn of(address: &[u8], bits: u32) -> IpNetwork {
        let address_bits = address.len() as u32 * 8;
        let bits = bits.min(address_bits);
        let mut padded = [0; 16];
        padded[..address.len()].copy_from_slice(address);
        let prefix = u128::from_be_bytes(padded).checked_shr(128 - bits).unwrap_or(0).to_be_bytes();
        IpNetwork { address_bits: address_bits as u8, bits: bits as u8, prefix }
    }
}

/// Returns the networks that a rule matches. A malformed rule matches none.
///
/// Like ZooKeeper, we compare an IPv4 client with the first four bytes of an IPv6 rule, so `::/0`
/// matches every client.
pub fn networks_of_rule(rule: &str) -> impl Iterator<Item = IpNetwork> + use<> {
    let rule = parse_rule(rule);
    [4, 16].into_iter().filter_map(move |length| {
        let (address, bits) = rule?;
        Some(IpNetwork::of(address.bytes().get(..length)?, bits))
    })
}

/// Returns the network that contains `peer` for each of the prefix lengths in `bits`.
pub fn networks_of_peer<'b>(
    peer: &str,
    bits: &'b [u8],
) -> impl Iterator<Item = IpNetwork> + use<'b> {
    let peer = parse_address(peer);
    bits.iter().filter_map(move |bits| Some(IpNetwork::of(peer?.bytes(), (*bits).into())))
}

/// Returns whether the address `peer` matches `rule`.
pub fn matches(peer: &str, rule: &str) -> bool {
    let Some(peer) = parse_address(peer) else { return false };
    networks_of_rule(rule)
        .any(|network| network == IpNetwork::of(peer.bytes(), network.bits.into()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_addresses_with_an_optional_prefix_length_are_valid_ids() {
        for good in
            ["1.2.3.4", "0.0.0.0/0", "1.2.3.4/32", "::", "::1/128", "1:2:3:4:5:6:7:8", "fe80::1/64"]
        {
            assert!(is_valid(good), "{good}");
        }
        for bad in [
            "",
            "1.2.3",
            "1.2.3.4.5",
            "256.1.1.1",
            "1.2.3.4/33",
            "a",
            "::1/129",
            "1:2:3:4:5:6:7::8",
            "1:2:3:4:5:6:7",
            "::ffff:1.2.3.4",
            "fe80::1%eth0",
            "1.2.3.4/",
            "12345::",
            ":::",
            "1.2.3.4/-1",
        ] {
            assert!(!is_valid(bad), "{bad}");
        }
    }

    #[test]
    fn an_address_matches_an_id_by_its_prefix() {
        assert!(matches("10.1.2.3", "10.0.0.0/8"));
        assert!(matches("10.1.2.3", "10.1.2.2/31"));
        assert!(!matches("10.1.2.3", "10.1.2.2"));
        assert!(matches("1.2.3.4", "9.9.9.9/0"));
        assert!(matches("::1", "::1"));
        assert!(matches("fe80:0:0:0:0:0:0:1", "fe80::/10"));
        assert!(!matches("::1", "0.0.0.0/0"));
        assert!(matches("1.2.3.4", "::/0"));
        assert!(!matches("1.2.3.4", "::1"));
    }
}
