//! Parses and formats the hosts and ports in `server.N` lines the same way as Java.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use super::error::MembershipErrorKind;
use super::split;

/// A network address whose host name has not been resolved.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct HostPort {
    /// The host name or IP address, without IPv6 brackets.
    pub host: String,
    pub port: u16,
}

impl HostPort {
    /// Parses a client address of the form `[host:]port`. The host defaults to `0.0.0.0`.
    pub(super) fn parse_client(text: &str) -> Result<HostPort, MembershipErrorKind> {
        match &fields(text)?[..] {
            [port_text] => Ok(HostPort { host: "0.0.0.0".to_owned(), port: port(port_text)? }),
            [host, port_text] => Ok(HostPort { host: normalize(host)?, port: port(port_text)? }),
            _ => Err(MembershipErrorKind::Form),
        }
    }
}

impl fmt::Display for HostPort {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", bracketed(&self.host), self.port)
    }
}

/// Returns whether a host without brackets is `0.0.0.0` or any spelling of `::`.
pub fn is_wildcard(host: &str) -> bool {
    host.parse::<IpAddr>().is_ok_and(|address| address.is_unspecified())
}

/// Splits `text` at colons, except for those inside a leading IPv6 address in brackets.
pub fn fields(text: &str) -> Result<Vec<&str>, MembershipErrorKind> {
    let Some(rest) = text.strip_prefix('[') else { return Ok(split(text, ':')) };
    let (host, rest) = rest.split_once(']').ok_or(MembershipErrorKind::Form)?;
    let rest = rest.strip_prefix(':').ok_or(MembershipErrorKind::Form)?;
    let mut fields = vec![host];
    fields.extend(split(rest, ':'));
    Ok(fields)
}

/// Parses a decimal port number.
pub fn port(text: &str) -> Result<u16, MembershipErrorKind> {
    let number: i32 = text.parse().map_err(|_| MembershipErrorKind::Port)?;
    u16::try_from(number).map_err(|_| MembershipErrorKind::PortRange)
}

/// Normalizes a host to the form that Java prints. IP addresses are expanded, and host names are
/// left unchanged.
pub fn normalize(host: &str) -> Result<String, MembershipErrorKind> {
    // Java accepts these characters, but they would not survive being written and parsed again.
    let is_invalid = |c: char| c.is_control() || c.is_whitespace() || "\\=#!".contains(c);
    if host.is_empty() || host.contains(is_invalid) {
        return Err(MembershipErrorKind::Form);
    }
    if let Ok(address) = host.parse::<Ipv6Addr>() {
        return Ok(match address.to_ipv4_mapped() {
            Some(address) => address.to_string(),
            None => {
                let groups = address.segments().map(|group| format!("{group:x}"));
                groups.join(":")
            }
        });
    }
    Ok(short_ipv4(host).map_or_else(|| host.to_owned(), |address| address.to_string()))
}

/// Parses an IPv4 address with one to four decimal parts, such as `127.1`. The last part fills the
/// remaining bytes.
fn short_ipv4(host: &str) -> Option<Ipv4Addr> {
    let parts: Vec<&str> = host.split('.').collect();
    let is_decimal = |part: &&str| !part.is_empty() && part.bytes().all(|b| b.is_ascii_digit());
    if parts.len() > 4 || !parts.iter().all(is_decimal) {
        return None;
    }
    let (last, first) = parts.split_last()?;
    let mut address: u64 = 0;
    for part in first {
        address = address << 8 | u64::from(part.parse::<u8>().ok()?);
    }
    let bits = 8 * (4 - first.len() as u32);
    let last: u64 = last.parse().ok().filter(|last| *last < 1 << bits)?;
    u32::try_from(address << bits | last).ok().map(Ipv4Addr::from)
}

/// Wraps an IPv6 address in brackets so that `:port` can follow it. Other hosts are unchanged.
pub fn bracketed(host: &str) -> String {
    if host.contains(':') { format!("[{host}]") } else { host.to_owned() }
}
