//! Where the members of an ensemble take clients, as this call reaches them: in plain text or by TLS.
//!
//! A member's line in the configuration names its port for plain text, and hardly ever one for TLS: servers
//! older than 3.10 refuse such a line. Where it names no port, the one of `-s` is taken.

use zk_wire::ensemble::{HostPort, Server};

use crate::fourletter::host;
use crate::secure;

/// The port of a server that nobody has named.
const PORT: &str = "2181";

/// What is known before the configuration is read.
#[derive(Clone, Debug)]
pub struct ClientAddresses {
    /// Whether this call speaks TLS.
    tls: bool,
    /// The servers of `-s`, as `host:port`.
    named: Vec<String>,
}

/// An address for people and connections: IPv6 in brackets.
pub fn joined(host: &str, port: &str) -> String {
    if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
}

/// The host that clients find a server at: one that listens everywhere has that of its other ports.
fn host_of<'a>(server: &'a Server, place: Option<&'a HostPort>) -> &'a str {
    let place = place.map(|place| place.host.as_str());
    let everywhere = |host: &&str| ["0.0.0.0", "::", "0:0:0:0:0:0:0:0", ""].contains(host);
    place.filter(|host| !everywhere(host)).unwrap_or(&server.addresses[0].host)
}

/// Where a server takes clients in plain text, if its line says so.
pub fn plain(server: &Server) -> Option<String> {
    let place = server.client.as_ref()?;
    Some(joined(host_of(server, Some(place)), &place.port.to_string()))
}

impl ClientAddresses {
    /// For a call with these servers.
    pub fn new(named: &[String]) -> ClientAddresses {
        ClientAddresses { tls: secure::security().has_tls(), named: named.to_vec() }
    }

    /// Where this call reaches a member. `None` where its line says nothing about plain text: it may serve
    /// no clients.
    pub fn known(&self, server: &Server) -> Option<String> {
        if self.tls { Some(self.of(server)) } else { plain(server) }
    }

    /// Where this call reaches a member, with the port of `-s` if its line names none.
    pub fn of(&self, server: &Server) -> String {
        let listed = if self.tls { &server.secure_client } else { &server.client };
        match listed {
            Some(place) => joined(host_of(server, Some(place)), &place.port.to_string()),
            None => {
                let found = host_of(server, server.client.as_ref());
                joined(found, self.port(found))
            }
        }
    }

    /// The port that `-s` has for a host, or else for its first server.
    fn port(&self, of: &str) -> &str {
        let same = self.named.iter().find(|named| host(named).eq_ignore_ascii_case(of));
        let named = same.or(self.named.first()).and_then(|named| named.rsplit_once(':'));
        named.map_or(PORT, |(_, port)| port)
    }
}

#[cfg(test)]
mod tests {
    use zk_wire::ensemble::Rules;

    use super::*;

    fn of(tls: bool, named: &[&str], line: &str) -> String {
        let rules = Rules { standalone: true, several_addresses: true, secure_clients: true };
        let named = named.iter().map(|text| (*text).to_owned()).collect();
        ClientAddresses { tls, named }.of(&Server::parse(line, &rules).unwrap())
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
                (&*of(false, &named, line), &*of(true, &named, line)),
                (plain, tls),
                "{line}"
            );
        }
    }

    #[test]
    fn a_member_without_a_plain_port_is_known_by_tls_alone() {
        let rules = Rules { standalone: true, several_addresses: true, secure_clients: true };
        let server = Server::parse("a:1:2", &rules).unwrap();
        let places = |tls: bool| ClientAddresses { tls, named: vec!["c:99".to_owned()] };
        assert_eq!(places(false).known(&server), None);
        assert_eq!(places(true).known(&server).as_deref(), Some("a:99"));
    }
}
