//! The table of all settings that ZooKeeper or zk-agent reads.
//!
//! Each setting is declared once, with its type, range, default and reload behavior. The table
//! drives validation, the output of `check-config`, reloads, the container's environment variables,
//! migrations and the reference in `docs/reference/settings.md`.

mod key;
mod unused;
mod server;
mod access;
mod http;
mod essential;
mod java_arguments;
mod options;

use std::collections::BTreeMap;
use std::sync::LazyLock;

pub use essential::{is_essential, tunes_disabled_feature};
pub use java_arguments::{expand_option_files, option_file, split_arguments};
pub use key::{
    DefaultValue, ServerComponent, SettingKey, SettingRiskArea, SupportLevel, ValueType,
    ZooKeeperSettingSource,
};
pub use options::{
    IgnoredJavaOption, JavaOption, JavaOptions, NO_JMX, NO_JMX_REMEDY, OPTION_VARIABLES,
    OptionOrigin, SERVER_PROPERTY_PREFIXES, defined_property, key_from_option, monitoring_option,
};

/// The supported settings, grouped by their heading in the manual.
pub const SECTIONS: &[(&str, ServerComponent, &[SettingKey])] = &[
    ("Data", ServerComponent::Server, server::DATA),
    ("Clients", ServerComponent::Server, server::CLIENTS),
    ("Throttles", ServerComponent::Server, server::THROTTLE),
    ("Members", ServerComponent::Ensemble, server::ENSEMBLE),
    ("Access control", ServerComponent::Server, access::ACCESS),
    ("SASL", ServerComponent::Logins, access::LOGINS),
    ("SASL", ServerComponent::Sasl, access::SASL),
    ("SASL", ServerComponent::PeerSasl, access::PEER_SASL),
    ("TLS", ServerComponent::ClientTls, access::CLIENT_TLS),
    ("TLS", ServerComponent::PeerTls, access::PEER_TLS),
    ("TLS", ServerComponent::ClientStores, access::CLIENT_STORES),
    ("TLS", ServerComponent::PeerStores, access::PEER_STORES),
    ("The admin port", ServerComponent::Admin, http::ADMIN),
    ("Metrics", ServerComponent::Metrics, http::METRICS),
    ("Metrics", ServerComponent::MetricsStores, access::METRICS_STORES),
];

/// The prefixes by which ZooKeeper recognizes the keys that define the membership.
pub const MEMBERSHIP_PREFIXES: [&str; 3] = ["server.", "group", "weight"];

static ALL_KEYS: LazyLock<Vec<SettingKey>> = LazyLock::new(build_table);
static KEYS_BY_NAME: LazyLock<BTreeMap<&'static str, &'static SettingKey>> =
    LazyLock::new(|| ALL_KEYS.iter().map(|key| (key.name, key)).collect());
/// The keys whose names end in `*`, each with the prefix that it matches.
static WILDCARD_KEYS: LazyLock<Vec<(&'static str, &'static SettingKey)>> =
    LazyLock::new(|| ALL_KEYS.iter().filter_map(|key| Some((key.prefix()?, key))).collect());

/// Returns the keys in [`SECTIONS`], followed by the remaining keys, which have no effect.
pub fn all() -> impl Iterator<Item = SettingKey> {
    ALL_KEYS.iter().copied()
}

/// Looks up a key by name. An exact match takes precedence over a wildcard such as `server.*`.
pub fn find(name: &str) -> Option<SettingKey> {
    if let Some(&key) = KEYS_BY_NAME.get(name) {
        return Some(*key);
    }
    WILDCARD_KEYS.iter().find(|&&(prefix, _)| name.starts_with(prefix)).map(|&(_, key)| *key)
}

fn build_table() -> Vec<SettingKey> {
    let mut table = Vec::new();
    for &(_, component, keys) in SECTIONS {
        for &key in keys {
            let key = match component {
                // A reload rebuilds the TLS configuration from all keys with the same prefix.
                ServerComponent::ClientStores | ServerComponent::PeerStores => {
                    key.reloads().decides(SettingRiskArea::Access)
                }
                ServerComponent::MetricsStores => {
                    key.reloads().decides(SettingRiskArea::Access).file_only()
                }
                _ => key,
            };
            table.push(SettingKey { component, ..key });
        }
    }
    for &(support, keys) in unused::UNUSED {
        table.extend(keys.iter().map(|&key| SettingKey { support, ..key }));
    }
    table
}

/// Returns whether `name` defines a server, a group or a weight.
pub fn is_membership_key(name: &str) -> bool {
    MEMBERSHIP_PREFIXES.iter().any(|prefix| name.starts_with(prefix))
}

/// Returns the known key that was probably intended, if `name` looks like a typo.
pub fn nearest(name: &str) -> Option<String> {
    let known = all().filter(|key| key.prefix().is_none());
    let lowercase = name.to_ascii_lowercase();
    let candidates =
        known.map(|key| (edit_distance(&lowercase, &key.name.to_ascii_lowercase()), key.name));
    let (distance, key) = candidates.min()?;
    // A short name is close to many keys, so at most a quarter of the letters may differ.
    let distance_max = (name.chars().count() / 4).min(2);
    (distance <= distance_max).then(|| key.to_owned())
}

/// Returns the number of insertions, deletions, substitutions and adjacent swaps needed to turn `a`
/// into `b`, or `usize::MAX` if their lengths differ by more than two.
pub fn edit_distance(a: &str, b: &str) -> usize {
    if a.chars().count().abs_diff(b.chars().count()) > 2 {
        return usize::MAX;
    }
    strsim::osa_distance(a, b)
}

#[cfg(test)]
mod tests {
    use super::SupportLevel::{NoEffect, Supported};
    use super::*;

    #[test]
    fn each_name_finds_its_own_row() {
        for (index, key) in all().enumerate() {
            assert_eq!(find(key.name).unwrap().name, key.name);
            assert!(all().take(index).all(|other| other.name != key.name), "{}", key.name);
        }
    }

    /// Goal: the name-based check for secrets, which also covers unknown keys, agrees with the
    /// table.
    #[test]
    fn secrets_are_known_by_their_names() {
        for key in all().filter(|key| !key.name.ends_with("passwordPath")) {
            let is_secret = zk_wire::properties::is_secret(key.name);
            assert_eq!(key.value_type == ValueType::Secret, is_secret, "{}", key.name);
        }
    }

    #[test]
    fn families_are_known() {
        assert!(matches!(find("metricsProvider.maxQueueSize").unwrap().support, NoEffect(_)));
        for name in [
            "server.1",
            "group.1",
            "authProvider.sasl",
            "ssl.keyStore.location",
            "dataDir",
            "ssl.quorum.clientAuth",
            "ssl.quorum.members",
        ] {
            assert_eq!(find(name).unwrap().support, Supported, "{name}");
        }
        for name in ["ssl.nope", "datadir", "foo", ""] {
            assert!(find(name).is_none(), "{name}");
        }
    }

    #[test]
    fn typos_are_told_from_unknown_keys() {
        let cases = [
            ("datadir", Some("dataDir")),
            ("tickTme", Some("tickTime")),
            ("clientPrto", Some("clientPort")),
            ("autopurge.snapRetain", None),
            ("ssl.keystore.location", Some("ssl.keyStore.location")),
            ("maxclientcnxn", Some("maxClientCnxns")),
            ("foo", None),
            ("x", None),
            ("com.example.setting", None),
        ];
        for (name, meant) in cases {
            assert_eq!(nearest(name).as_deref(), meant, "{name}");
        }
    }
}
