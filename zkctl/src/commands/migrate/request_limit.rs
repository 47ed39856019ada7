//! Compares `agent.zookeeperMaxBuffer` with the limit of the ZooKeeper server on this host.

use zk_config::values::{SettingOrigin, SettingValues};

use super::discovered_settings::DiscoveredSettings;

pub const REQUEST_LIMIT: &str = "jute.maxbuffer";
pub const CONFIRMED_LIMIT: &str = "agent.zookeeperMaxBuffer";

/// Returns a warning if `agent` confirms a higher limit than the Java options of `zookeeper` set.
pub fn warning(agent: &DiscoveredSettings, zookeeper: &DiscoveredSettings) -> Option<String> {
    let mut values = SettingValues::new(None);
    values.set(CONFIRMED_LIMIT, agent.file.value(CONFIRMED_LIMIT)?, SettingOrigin::CommandLine);
    if let Some(limit) = zookeeper.property(REQUEST_LIMIT) {
        values.set(REQUEST_LIMIT, limit, SettingOrigin::CommandLine);
    }
    let confirmed = values.int(CONFIRMED_LIMIT).ok()?;
    let actual = values.int(REQUEST_LIMIT).ok()?;
    (actual < confirmed).then(|| {
        format!(
            "{CONFIRMED_LIMIT} is {confirmed}, but ZooKeeper's Java options on this host allow \
             only {actual} bytes; every ZooKeeper member needs -D{REQUEST_LIMIT}={confirmed}, or \
             a large write can make it leave the ensemble"
        )
    })
}
