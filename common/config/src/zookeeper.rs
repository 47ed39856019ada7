//! The rules in which ZooKeeper reads a configuration differently from zk-agent, for migrations.

use zk_wire::ensemble::Ensemble;

use crate::client::ClientEndpoints;
use crate::names::{DATA_DIR, DATA_LOG_DIR, DYNAMIC_CONFIG_FILE, JAAS_FILE, KRB5_CONF, SASL_USERS};
use crate::server_config::ServerConfig;
use crate::servers::ServerList;

/// Keys that ZooKeeper takes only from an option, which has no prefix `zookeeper.`.
const OPTIONS_ONLY: [&str; 6] = [
    JAAS_FILE,
    KRB5_CONF,
    "java.security.krb5.realm",
    "jute.maxbuffer",
    "readonlymode.enabled",
    "znode.container.",
];

/// Keys that ZooKeeper takes only from zoo.cfg. An entry that ends with a dot is a prefix.
const FILE_ONLY: &str = "dataDir dataLogDir dynamicConfigFile server. group. weight. clientPort \
    clientPortAddress clientPortListenBacklog secureClientPort secureClientPortAddress tickTime \
    maxClientCnxns minSessionTimeout maxSessionTimeout initLimit syncLimit electionAlg peerType \
    localSessionsEnabled localSessionsUpgradingEnabled quorumListenOnAllIPs autopurge. oraclePath \
    standaloneEnabled reconfigEnabled sslQuorum portUnification quorum.auth. metricsProvider.";

/// Keys that only zk-agent has, and that admit somebody.
const OURS_ONLY: [&str; 1] = [SASL_USERS];

fn is_among<'a>(key: &str, mut keys: impl Iterator<Item = &'a str>) -> bool {
    keys.any(|it| it == key || it.ends_with('.') && key.starts_with(it))
}

/// Whether a key of zoo.cfg has an effect on zk-agent, and none on ZooKeeper.
pub fn apache_passes_over(key: &str) -> bool {
    is_among(key, OPTIONS_ONLY.into_iter().chain(OURS_ONLY))
}

/// The key that `-Dname` sets for ZooKeeper, if it sets one.
pub fn key_of_option(name: &str) -> Option<&str> {
    match name.strip_prefix("zookeeper.") {
        Some(key) => {
            (!apache_passes_over(key) && !is_among(key, FILE_ONLY.split(' '))).then_some(key)
        }
        None => is_among(name, OPTIONS_ONLY.into_iter()).then_some(name),
    }
}

/// Whether the value of a key is the path of a file that the server reads.
pub fn names_a_file(key: &str) -> bool {
    let of_tls = [".location", ".passwordPath", ".crlFile"].iter().any(|end| key.ends_with(end));
    [JAAS_FILE, KRB5_CONF].contains(&key)
        || OURS_ONLY.contains(&key)
        || key.contains("ssl.") && of_tls
}

/// Whether the value of a key is the path of a file or a directory.
pub fn is_path(key: &str) -> bool {
    names_a_file(key) || [DATA_DIR, DATA_LOG_DIR, DYNAMIC_CONFIG_FILE].contains(&key)
}

/// Returns the client ports of the member `id`. In ZooKeeper, the server's line overrides the keys.
pub fn client_endpoints(
    config: &ServerConfig,
    members: &Ensemble,
    id: Option<i64>,
) -> ClientEndpoints {
    let mut endpoints = config.client_endpoints(&ServerList::default(), None).unwrap_or_default();
    let servers = &members.servers;
    let own = if servers.len() == 1 {
        servers.values().next()
    } else {
        id.and_then(|id| servers.get(&id))
    };
    if let Some(own) = own {
        endpoints.plain = own.client.clone().or(endpoints.plain);
        endpoints.secure = own.secure_client.clone().or(endpoints.secure);
    }
    endpoints.plain.take_if(|place| place.port == 0);
    endpoints
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::keys;

    #[test]
    fn every_listed_key_is_in_the_table() {
        for name in FILE_ONLY.split(' ').chain(OPTIONS_ONLY) {
            let is_family = keys::all().any(|key| is_among(key.name, [name].into_iter()));
            assert!(is_family || keys::find(name).is_some(), "{name}");
        }
    }
}
