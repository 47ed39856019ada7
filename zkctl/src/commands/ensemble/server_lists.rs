//! Tells a generated list of servers in an application's settings from one that has been edited.

use std::collections::BTreeSet;
use std::path::Path;

use zk_wire::ensemble::HostPort;

use super::client_settings::with_servers;
use super::members::ManagedMember;
use crate::commands::tls::serials;

/// Returns the addresses that a generated list can contain, including those of former members.
pub fn known_servers(dir: &Path, servers: &[HostPort], members: &[ManagedMember]) -> Vec<HostPort> {
    let mut hosts = BTreeSet::from_iter(servers.iter().map(|server| server.host.clone()));
    let configured = members.iter().flat_map(|member| &member.configured);
    hosts.extend(configured.map(|member| member.host.clone()));
    // Without this record, a list with a former member only causes a warning.
    hosts.extend(serials::all(dir).unwrap_or_default().into_iter().map(|(_, name)| name));
    let ports = BTreeSet::from_iter(servers.iter().map(|server| server.port));
    let with_ports =
        |host: String| ports.iter().map(move |&port| HostPort { host: host.clone(), port });
    hosts.into_iter().flat_map(with_ports).collect()
}

/// Returns whether the list of servers in `text` is in the generated form, and has only `known`
/// servers. Any other list has an operator's edits, such as a load balancer or other DNS names.
pub fn has_generated_list(text: &str, known: &[HostPort]) -> bool {
    // An editor may have changed the indentation or the line endings.
    let compact = |text: &str| text.split_whitespace().collect::<String>();
    let compact_text = compact(text);
    let position = |server: &HostPort| {
        let address = server.to_string();
        let (host, port) = address.rsplit_once(':')?;
        let node = compact_text.find(&format!("<host>{host}</host><port>{port}</port>"));
        node.or_else(|| words(text).position(|word| word == address))
    };
    let mut listed =
        Vec::from_iter(known.iter().filter(|server| position(server).is_some()).cloned());
    listed.sort_by_key(position);
    with_servers(text, &listed).is_some_and(|generated| compact(&generated) == compact_text)
}

/// Splits a text so that each address in a connection string is a word.
pub fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split([' ', '"', ',', '/'])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_list_of_known_servers_in_the_generated_form_counts_as_generated() {
        let known = ["zk1", "zk2", "fd77::3"].map(|host| HostPort { host: host.into(), port: 1 });
        let node =
            |host| format!("<node><host>{host}</host><port>1</port><secure>1</secure></node>");
        let nodes = [node("zk2"), node("[fd77::3]")].join("\r\n\t");
        let clickhouse = format!("<clickhouse><zookeeper>{nodes}</zookeeper></clickhouse>");
        for text in [&clickhouse, "hosts=\"zk2:1,[fd77::3]:1,zk1:1/a\"", "hosts=\"zk1:1/a\""] {
            assert!(has_generated_list(text, &known), "{text}");
        }
        for text in [
            &clickhouse.replace("zk2", "zk2.example"),
            &clickhouse.replace("</secure>", "</secure><availability_zone>a</availability_zone>"),
            "hosts=\"balancer:443/a\"",
            "hosts=\"zk1:1,zk2:2/a\"",
        ] {
            assert!(!has_generated_list(text, &known), "{text}");
        }
    }
}
