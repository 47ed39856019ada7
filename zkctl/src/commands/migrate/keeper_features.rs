//! Warns before a rollback if ClickHouse may depend on Keeper's operations, which ZooKeeper lacks.
//!
//! The check only warns, because the setting does not show which features ClickHouse uses.

use super::discovered_settings::DiscoveredSettings;
use super::newest_data::ServerProgram;

const WARNING: &str = "agent.keeperFeatures is on, but ZooKeeper does not offer these features; \
    drop ClickHouse's refreshable views in Replicated databases, disable its transactions, and \
    remove use_xid_64; see docs/guides/connect-clickhouse.md";

/// Returns a warning if zk-agent's settings enable `agent.keeperFeatures`.
pub fn warning(agent: &DiscoveredSettings) -> Option<&'static str> {
    let settings = agent.effective_settings(ServerProgram::ZkAgent);
    let value = settings.get("agent.keeperFeatures")?;
    value.eq_ignore_ascii_case("true").then_some(WARNING)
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
            ("agent.keeperFeatures=true", "", Some(WARNING)),
            ("agent.keeperFeatures=TRUE", "", Some(WARNING)),
            ("", option, Some(WARNING)),
            ("agent.keeperFeatures=false", option, None),
        ] {
            assert_eq!(warning(&discovered(file, options)), expected, "{file} {options}");
        }
    }
}
