//! Warns before a rollback about the features of zk-agent that ZooKeeper would lack.

use super::discovered_settings::{DiscoveredSettings, is_on};
use super::fips;
use super::newest_data::ServerProgram;

const KEEPER_WARNING: &str = "agent.keeperFeatures is on, but ZooKeeper does not offer these \
    features; drop ClickHouse's refreshable views in Replicated databases, disable its \
    transactions, and remove use_xid_64; see docs/guides/connect-clickhouse.md";

/// Prints the warnings for a ZooKeeper that `start_command` will start in place of zk-agent.
pub fn print(agent: &DiscoveredSettings, zookeeper: &DiscoveredSettings, start_command: &str) {
    let warnings = [fips::warning(agent, zookeeper, start_command), keeper_warning(agent)];
    for warning in warnings.into_iter().flatten() {
        eprintln!("zkctl: {warning}");
    }
}

/// Returns a warning if ClickHouse may depend on Keeper's operations. It is not an error, because
/// the setting does not show which features ClickHouse uses.
fn keeper_warning(agent: &DiscoveredSettings) -> Option<&'static str> {
    let settings = agent.effective_settings(ServerProgram::ZkAgent);
    is_on(&settings, "agent.keeperFeatures").then_some(KEEPER_WARNING)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::migrate::discovered_settings::tests::discovered;

    #[test]
    fn only_enabled_keeper_features_cause_the_warning() {
        let option = "-Dzookeeper.agent.keeperFeatures=true";
        for (file, options, expected) in [
            ("", "", None),
            ("agent.keeperFeatures=false", "", None),
            ("agent.keeperFeatures=true", "", Some(KEEPER_WARNING)),
            ("agent.keeperFeatures=TRUE", "", Some(KEEPER_WARNING)),
            ("", option, Some(KEEPER_WARNING)),
            ("agent.keeperFeatures=false", option, None),
        ] {
            assert_eq!(keeper_warning(&discovered(file, options)), expected, "{file} {options}");
        }
    }
}
