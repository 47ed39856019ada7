//! Returns zk-agent to its own key stores and users file in a migration that follows a rollback.
//!
//! ZooKeeper runs with copies that only its user can read. The ensemble jobs manage the originals.

use std::path::Path;

use zk_config::names::{JAAS_FILE, SASL_USERS};

use super::access_check::have_same_contents;
use super::discovered_settings::{DiscoveredSettings, names_a_file};
use super::newest_data::ServerProgram;
use super::plan::{MigrationPlan, SettingDisposition};
use super::zookeeper_config::FILES_DIR;
use super::zookeeper_logins::{self, JaasForUsers};
use crate::base::{host, zoo_cfg};

/// Replaces each copy in the plan with its original in `agent_config`, unless they differ by now.
pub fn reuse(plan: &mut MigrationPlan, zookeeper: &DiscoveredSettings, agent_config: &Path) {
    let agent = DiscoveredSettings::from_file(zoo_cfg::read(agent_config).unwrap_or_default());
    let mut files = zookeeper.effective_settings(ServerProgram::ZooKeeper);
    files.retain(|key, _| names_a_file(key));
    let is_copy = |path: &String| host::parent(path.as_ref()).ends_with(FILES_DIR);
    // Sets `key` as it was before the rollback, and reports that in the row of `row_key`.
    let mut restore = |key: &str, row_key: &str| match agent.file.path(key) {
        Some(path) => {
            plan.file.set(key, &path);
            plan.mark(row_key, SettingDisposition::Renamed, &format!("{key}={path}, as before"));
        }
        None => plan.file.remove(|existing| existing == key),
    };

    for (key, path) in &files {
        if agent.file.path(key).is_some_and(|original| have_same_contents(key, &original, path)) {
            if is_copy(path) {
                restore(key, key);
            }
            // The CA's revocations apply again.
            if let Some(family) = key.strip_suffix("trustStore.location")
                && let crl_key = format!("{family}crlFile")
                && zookeeper.file.value(&crl_key).is_none()
            {
                restore(&crl_key, &crl_key);
            }
        }
    }
    let users = zookeeper_logins::convert(&agent, zookeeper);
    if files.get(JAAS_FILE).is_some_and(is_copy) && users == Ok(Some(JaasForUsers::Existing)) {
        restore(JAAS_FILE, JAAS_FILE);
        restore(SASL_USERS, JAAS_FILE);
    }
}
