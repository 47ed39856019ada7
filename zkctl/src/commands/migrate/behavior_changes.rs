//! Lists the settings whose default or meaning differs between ZooKeeper and zk-agent.

use zk_config::names::{ADMIN_SWITCH, CLIENT_PORT_ADDRESS, SECURE_CLIENT_PORT_ADDRESS};
use zk_config::zookeeper::enables_purging;

use super::discovered_settings::{ResolvedSettings, has_value};

/// The first ZooKeeper release that limits a multiRead by default.
const RELEASE_3_9_7: &[u32] = &[3, 9, 7];
/// The first ZooKeeper release that closes its admin port and deletes unused containers by default.
/// It also has new names for its Prometheus metrics.
const RELEASE_3_10: &[u32] = &[3, 10];

/// Returns whether `old` makes zk-agent open an admin port that ZooKeeper has kept closed.
pub fn would_open_admin_port(old: &ResolvedSettings, release: &[u32]) -> bool {
    release >= RELEASE_3_10 && implies_admin_port(old)
}

/// Returns whether zk-agent opens its admin port only because other `admin.` keys are set.
fn implies_admin_port(old: &ResolvedSettings) -> bool {
    !old.contains_key(ADMIN_SWITCH) && old.keys().any(|key| key.starts_with("admin."))
}

/// Returns the keys whose behavior changes for a ZooKeeper server with the settings `old`. Each
/// comes with a description of the change and how to revert it.
///
/// `release` contains the numbers of ZooKeeper's version, and is empty if the version is unknown.
pub fn for_settings(old: &ResolvedSettings, release: &[u32]) -> Vec<(&'static str, &'static str)> {
    let has = |key: &str| old.contains_key(key);
    let has_value = |key, wanted| has_value(old, key, wanted);
    let had_admin = if release >= RELEASE_3_10 {
        has_value(ADMIN_SWITCH, "true")
    } else {
        !has_value(ADMIN_SWITCH, "false")
    };
    let keeps_admin = had_admin && old.keys().any(|key| key.starts_with("admin."));
    let purge_interval = old.get("autopurge.purgeInterval");
    let clients_tls = has("secureClientPort") || has_value("client.portUnification", "true");
    let servers_tls = has_value("sslQuorum", "true") || has_value("portUnification", "true");
    let has_prometheus = old
        .get("metricsProvider.className")
        .is_some_and(|class| class.ends_with("PrometheusMetricsProvider"));
    let versions = "TLS 1.2 is accepted as well as 1.3; set it to TLSv1.3 to reject 1.2";
    let ipv4_only =
        "0.0.0.0 no longer accepts IPv6 clients; set it to :: to accept both IPv4 and IPv6";
    let all = [
        (has_value(CLIENT_PORT_ADDRESS, "0.0.0.0"), CLIENT_PORT_ADDRESS, ipv4_only),
        (has_value(SECURE_CLIENT_PORT_ADDRESS, "0.0.0.0"), SECURE_CLIENT_PORT_ADDRESS, ipv4_only),
        (
            had_admin && !keeps_admin,
            ADMIN_SWITCH,
            "the admin port 8080 will be closed; set this key to true to open it, and set \
             admin.serverAddress=0.0.0.0 for remote access",
        ),
        (
            (release.is_empty() || release >= RELEASE_3_10) && implies_admin_port(old),
            ADMIN_SWITCH,
            "the admin port will be open, whereas ZooKeeper 3.10 and later keep it closed; set \
             this key to false to close it",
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
        (
            release >= RELEASE_3_9_7 && !has("multiRead.maxOps"),
            "multiRead.maxOps",
            "a read-only multi may have any number of operations; set it to 1000 to keep \
             ZooKeeper's limit",
        ),
        (
            release >= RELEASE_3_10 && !has("znode.container.maxNeverUsedIntervalMs"),
            "znode.container.maxNeverUsedIntervalMs",
            "a container znode that never had a child is kept; set it to 300000 to delete such a \
             znode after 5 minutes",
        ),
        (
            release >= RELEASE_3_10 && has_prometheus && !has("metricsProvider.naming"),
            "metricsProvider.naming",
            "the Prometheus metrics get the names of ZooKeeper 3.9, whose counters do not end in \
             _total; set it to 3.10 to keep your dashboards and alerts working",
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
    all.into_iter().filter_map(|(applies, key, text)| applies.then_some((key, text))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn defaults_are_compared_with_those_of_the_running_release() {
        let changed = |release: &[u32]| -> Vec<&str> {
            let old: ResolvedSettings =
                [("autopurge.purgeInterval".to_owned(), "0".to_owned())].into();
            for_settings(&old, release).into_iter().map(|(key, _)| key).collect()
        };
        assert_eq!(changed(&[]), [ADMIN_SWITCH]);
        assert_eq!(changed(&[3, 9, 6]), [ADMIN_SWITCH]);
        assert_eq!(changed(&[3, 9, 7]), [ADMIN_SWITCH, "multiRead.maxOps"]);
        assert_eq!(
            changed(&[3, 10, 0]),
            ["multiRead.maxOps", "znode.container.maxNeverUsedIntervalMs"]
        );
    }

    #[test]
    fn renamed_metrics_are_reported_only_for_the_prometheus_provider_of_3_10() {
        let prometheus = "org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider";
        let default = "org.apache.zookeeper.metrics.impl.DefaultMetricsProvider";
        for (class, release, is_reported) in [
            (prometheus, [3, 10, 0], true),
            (prometheus, [3, 9, 5], false),
            (default, [3, 10, 0], false),
        ] {
            let old = [("metricsProvider.className".to_owned(), class.to_owned())].into();
            let changes = for_settings(&old, &release);
            let has_row = changes.iter().any(|(key, _)| *key == "metricsProvider.naming");
            assert_eq!(has_row, is_reported, "{class} {release:?}");
        }
    }

    #[test]
    fn the_ipv4_wildcard_is_reported_for_both_client_ports() {
        for key in [CLIENT_PORT_ADDRESS, SECURE_CLIENT_PORT_ADDRESS] {
            for (address, is_reported) in [("0.0.0.0", true), ("::", false), ("127.0.0.1", false)] {
                let changes = for_settings(&[(key.to_owned(), address.to_owned())].into(), &[]);
                let names_remedy =
                    changes.iter().any(|(name, text)| *name == key && text.contains("::"));
                assert_eq!(names_remedy, is_reported, "{key}={address}");
            }
        }
    }
}
