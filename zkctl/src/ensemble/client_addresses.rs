//! Determines the client addresses of an ensemble's members, using TLS ports if zkctl uses TLS.
//!
//! A `server.N` line usually includes the plaintext port. It rarely includes a TLS port, because
//! ZooKeeper rejects that before 3.10. If the port is missing, it is taken from `-s`.

use std::fmt::Display;

use zk_wire::ensemble::{HostPort, MemberSpec, is_wildcard};

use crate::session::four_letter::host;

/// The default client port.
const DEFAULT_PORT: &str = "2181";

/// A resolver that derives a member's client address from its `server.N` line and the command line.
#[derive(Clone, Debug)]
pub struct ClientAddressResolver {
    /// Whether zkctl uses TLS.
    tls: bool,
    /// The servers specified with `-s`, as `host:port`.
    named: Vec<String>,
}

/// Formats `host:port`, putting an IPv6 address in brackets.
pub fn join_host_port(host: &str, port: impl Display) -> String {
    if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
}

/// Returns the host that clients should connect to. A wildcard address is replaced with the host of
/// the quorum address.
fn host_of<'a>(server: &'a MemberSpec, endpoint: Option<&'a HostPort>) -> &'a str {
    let endpoint = endpoint.map(|endpoint| endpoint.host.as_str());
    endpoint
        .filter(|host| !host.is_empty() && !is_wildcard(host))
        .unwrap_or(&server.addresses[0].host)
}

/// Returns the plaintext client address in a `server.N` line, if it has one.
pub fn plaintext_address(server: &MemberSpec) -> Option<String> {
    let endpoint = server.client.as_ref()?;
    Some(join_host_port(host_of(server, Some(endpoint)), endpoint.port))
}

impl ClientAddressResolver {
    /// Creates a resolver that takes missing ports from the `named` servers.
    pub fn new(named: &[String], tls: bool) -> ClientAddressResolver {
        ClientAddressResolver { tls, named: named.to_vec() }
    }

    /// Returns whether the member's port must be guessed because its `server.N` line has none.
    pub fn must_guess_port(&self, server: &MemberSpec) -> bool {
        if self.tls { server.secure_client.is_none() } else { server.client.is_none() }
    }

    /// Returns a member's client address, taking the port from `-s` if necessary.
    pub fn resolve(&self, server: &MemberSpec) -> String {
        let listed = if self.tls { &server.secure_client } else { &server.client };
        let host = host_of(server, listed.as_ref().or(server.client.as_ref()));
        match listed {
            Some(endpoint) => join_host_port(host, endpoint.port),
            None => join_host_port(host, self.port(host)),
        }
    }

    /// Returns the port that `-s` specifies for `name`, falling back to the first server's port.
    fn port(&self, name: &str) -> &str {
        let same = self.named.iter().find(|named| host(named).eq_ignore_ascii_case(name));
        let named = same.or(self.named.first()).and_then(|named| named.rsplit_once(':'));
        named.map_or(DEFAULT_PORT, |(_, port)| port)
    }
}

#[cfg(test)]
mod tests {
    use zk_wire::ensemble::MembershipRules;

    use super::*;

    fn resolve(tls: bool, named: &[&str], line: &str) -> String {
        let rules =
            MembershipRules { standalone: true, several_addresses: true, secure_clients: true };
        let named = named.iter().map(|text| (*text).to_owned()).collect();
        ClientAddressResolver { tls, named }.resolve(&MemberSpec::parse(line, &rules).unwrap())
    }

    #[test]
    fn a_line_names_the_port_or_the_call_does() {
        for (line, plain, tls) in [
            ("a:1:2;2181", "a:2181", "a:99"),
            ("a:1:2;0.0.0.0:2181", "a:2181", "a:99"),
            ("a:1:2;10.0.0.1:2181", "10.0.0.1:2181", "10.0.0.1:99"),
            ("a:1:2;2181;2281", "a:2181", "a:2281"),
            ("a:1:2;;b:2281", "a:99", "b:2281"),
            ("a:1:2", "a:99", "a:99"),
            ("B:1:2;[::]:5", "B:5", "B:77"),
            ("[fe80::1]:1:2", "[fe80:0:0:0:0:0:0:1]:99", "[fe80:0:0:0:0:0:0:1]:99"),
        ] {
            let named = ["c:99", "b:77"];
            assert_eq!(
                (&*resolve(false, &named, line), &*resolve(true, &named, line)),
                (plain, tls),
                "{line}"
            );
        }
    }
}
