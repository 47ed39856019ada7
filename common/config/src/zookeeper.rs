//! Interprets a configuration the way ZooKeeper does, where that differs from zk-agent. Migrations
//! rely on these rules.

use zk_wire::ensemble::Ensemble;

use crate::client::ClientEndpoints;
use crate::keys::{self, ZooKeeperSettingSource};
use crate::names::{DATA_DIR, DATA_LOG_DIR, DYNAMIC_CONFIG_FILE, JAAS_FILE, KRB5_CONF, SASL_USERS};
use crate::server_config::ServerConfig;
use crate::servers::ConfiguredMembership;

/// The settings that grant access in zk-agent but do not exist in ZooKeeper.
const ZK_AGENT_ONLY: [&str; 1] = [SASL_USERS];

/// Returns where ZooKeeper looks for a key.
///
/// For an unknown name such as `quorum.auth.other`, the answer is taken from the known keys with
/// the same prefix, provided that there are several and they all agree.
fn source_of(name: &str) -> ZooKeeperSettingSource {
    if let Some(key) = keys::find(name) {
        return key.zookeeper_source;
    }
    let family = keys::all().filter(|key| key.family_contains(name));
    let sources: Vec<ZooKeeperSettingSource> = family.map(|key| key.zookeeper_source).collect();
    if sources.len() > 1 && sources.iter().all(|source| *source == sources[0]) {
        sources[0]
    } else {
        ZooKeeperSettingSource::FileOrOption
    }
}

/// Returns whether ZooKeeper ignores `key` in `zoo.cfg` although zk-agent applies it.
pub fn is_ignored_in_file(key: &str) -> bool {
    source_of(key) == ZooKeeperSettingSource::OptionOnly || ZK_AGENT_ONLY.contains(&key)
}

/// Returns the key that the Java option `-Dname` sets in ZooKeeper, if any.
pub fn key_of_option(name: &str) -> Option<&str> {
    match name.strip_prefix("zookeeper.") {
        Some(key) => (!is_ignored_in_file(key)
            && source_of(key) != ZooKeeperSettingSource::FileOnly)
            .then_some(key),
        None => (source_of(name) == ZooKeeperSettingSource::OptionOnly).then_some(name),
    }
}

/// Returns whether the value of `key` is the path of a TLS or SASL file that the server reads.
pub fn names_a_file(key: &str) -> bool {
    let is_tls_file =
        [".location", ".passwordPath", ".crlFile"].iter().any(|suffix| key.ends_with(suffix));
    [JAAS_FILE, KRB5_CONF].contains(&key)
        || ZK_AGENT_ONLY.contains(&key)
        || key.contains("ssl.") && is_tls_file
}

/// Returns whether the value of `key` is the path of a file or directory.
pub fn is_path(key: &str) -> bool {
    names_a_file(key) || [DATA_DIR, DATA_LOG_DIR, DYNAMIC_CONFIG_FILE].contains(&key)
}

/// Returns whether a value of `autopurge.purgeInterval` enables purging, or `None` if it is not a
/// duration. Since ZooKeeper 3.10, the number may have a unit in either case.
pub fn enables_purging(interval: &str) -> Option<bool> {
    let interval = interval.to_ascii_lowercase();
    let digits = ["ms", "s", "m", "h", "d"].iter().find_map(|unit| interval.strip_suffix(unit));
    digits.unwrap_or(&interval).trim().parse::<i64>().ok().map(|number| number > 0)
}

/// Returns the client ports of the member `id`. In ZooKeeper, the `server.N` line takes precedence
/// over settings such as `clientPort`.
pub fn client_endpoints(
    config: &ServerConfig,
    members: &Ensemble,
    id: Option<i64>,
) -> ClientEndpoints {
    let mut endpoints =
        config.client_endpoints(&ConfiguredMembership::default(), None).unwrap_or_default();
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
    endpoints.plain.take_if(|endpoint| endpoint.port == 0);
    endpoints
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_purge_interval_may_have_a_unit_in_either_case() {
        for interval in ["1", "30m", "12H", "1D", "500MS", "90s"] {
            assert_eq!(enables_purging(interval), Some(true), "{interval}");
        }
        for interval in ["0", "-1", "0H"] {
            assert_eq!(enables_purging(interval), Some(false), "{interval}");
        }
        for interval in ["", "often", "1w", "h"] {
            assert_eq!(enables_purging(interval), None, "{interval}");
        }
    }

    #[test]
    fn an_option_sets_a_key_only_if_zookeeper_reads_it() {
        for (option, key) in [
            ("zookeeper.skipACL", Some("skipACL")),
            ("skipACL", None),
            ("jute.maxbuffer", Some("jute.maxbuffer")),
            ("zookeeper.jute.maxbuffer", None),
            ("zookeeper.tickTime", None),
            ("zookeeper.metricsProvider.ssl.keyStore.location", None),
            ("zookeeper.quorum.auth.unknown", None),
            ("zookeeper.ssl.unknown", Some("ssl.unknown")),
            ("znode.container.unknown", Some("znode.container.unknown")),
            ("java.security.krb5.unknown", None),
            ("jute.unknown", None),
        ] {
            assert_eq!(key_of_option(option), key, "{option}");
        }
    }
}
