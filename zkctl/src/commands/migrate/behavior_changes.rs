//! Lists the settings whose default or meaning differs between ZooKeeper and zk-agent.

use zk_config::names::{CLIENT_PORT_ADDRESS, SECURE_CLIENT_PORT_ADDRESS};
use zk_config::zookeeper::enables_purging;

use super::discovered_settings::ResolvedSettings;

/// Returns the keys whose behavior changes for a ZooKeeper server with the settings `old`. Each
/// comes with a description of the change and how to revert it.
pub fn for_settings(old: &ResolvedSettings) -> Vec<(&'static str, &'static str)> {
    let has = |key: &str| old.contains_key(key);
    let has_value =
        |key: &str, wanted| old.get(key).is_some_and(|value| value.eq_ignore_ascii_case(wanted));
    let had_admin = !has_value("admin.enableServer", "false");
    let keeps_admin = had_admin && old.keys().any(|key| key.starts_with("admin."));
    let purge_interval = old.get("autopurge.purgeInterval");
    let clients_tls = has("secureClientPort") || has_value("client.portUnification", "true");
    let servers_tls = has_value("sslQuorum", "true") || has_value("portUnification", "true");
    let versions = "TLS 1.2 is accepted as well as 1.3; set it to TLSv1.3 to reject 1.2";
    let ipv4_only =
        "0.0.0.0 no longer accepts IPv6 clients; set it to :: to accept both IPv4 and IPv6";
    let all = [
        (has_value(CLIENT_PORT_ADDRESS, "0.0.0.0"), CLIENT_PORT_ADDRESS, ipv4_only),
        (has_value(SECURE_CLIENT_PORT_ADDRESS, "0.0.0.0"), SECURE_CLIENT_PORT_ADDRESS, ipv4_only),
        (
            had_admin && !keeps_admin,
            "admin.enableServer",
            "the admin port 8080 will be closed; set this key to true to open it, and set \
             admin.serverAddress=0.0.0.0 for remote access",
        ),
        (
            keeps_admin && !has("admin.serverAddress"),
            "admin.serverAddress",
            "the admin port will listen only on 127.0.0.1; set this key to 0.0.0.0 for remote \
             access",
        ),
        (
            keeps_admin && !has("admin.openRootAcl"),
            "admin.openRootAcl",
            "an open ACL on / no longer lets every caller take or restore a snapshot; set \
             admin.openRootAcl=allow to permit this",
        ),
        (
            purge_interval.is_none(),
            "autopurge.purgeInterval",
            "old snapshots and logs are deleted; set it to 0 to keep all",
        ),
        (
            purge_interval.is_some_and(|interval| enables_purging(interval) == Some(true)),
            "autopurge.purgeInterval",
            "old snapshots and logs are deleted after each snapshot, not at this interval",
        ),
        (clients_tls && !has("ssl.enabledProtocols"), "ssl.enabledProtocols", versions),
        (
            servers_tls
                && !has("ssl.quorum.members")
                && !has_value("ssl.quorum.hostnameVerification", "false"),
            "ssl.quorum.members",
            "a member's certificate must contain the host name in its server.N line; set \
             ssl.quorum.members=warn to accept other certificates",
        ),
    ];
    all.into_iter()
        .filter(|(applies, ..)| *applies)
        .map(|(_, key, message)| (key, message))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_ipv4_wildcard_is_reported_for_both_client_ports() {
        for key in [CLIENT_PORT_ADDRESS, SECURE_CLIENT_PORT_ADDRESS] {
            for (address, is_reported) in [("0.0.0.0", true), ("::", false), ("127.0.0.1", false)] {
                let changes = for_settings(&[(key.to_owned(), address.to_owned())].into());
                let names_remedy =
                    changes.iter().any(|(name, text)| *name == key && text.contains("::"));
                assert_eq!(names_remedy, is_reported, "{key}={address}");
            }
        }
    }
}
