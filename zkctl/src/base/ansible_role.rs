//! Recognizes a configuration file that the Ansible role manages, and would therefore overwrite.

use std::collections::BTreeMap;

use zk_config::keys::is_membership_key;
use zk_wire::properties::PropertiesDocument;

use super::failure::{Result, refuse};

/// The first line of the role's template `zoo.cfg.j2`.
const HEADER: &str = "# Made by ansible.";
/// The role's variable that selects the members.
const MEMBERS_VARIABLE: &str = "the hosts in zk_agent_group";

/// Returns whether the role has written these settings.
pub fn manages(settings: &PropertiesDocument) -> bool {
    settings.has_comment(HEADER)
}

/// Returns the role's variable that determines a setting.
fn variable(key: &str) -> &'static str {
    match key {
        _ if is_membership_key(key) => MEMBERS_VARIABLE,
        "standaloneEnabled" => MEMBERS_VARIABLE,
        "dataDir" => "zk_agent_data_dir",
        "tickTime" => "zk_agent_tick_time",
        "initLimit" => "zk_agent_init_limit",
        "syncLimit" => "zk_agent_sync_limit",
        "4lw.commands.whitelist" => "zk_agent_4lw",
        "clientPort" => "zk_agent_client_port",
        "secureClientPort" => "zk_agent_tls_port",
        "ssl.clientAuth" => "zk_agent_tls_client_auth",
        "sslQuorum" | "portUnification" => "zk_agent_tls_quorum",
        _ if key.starts_with("ssl.") && key.ends_with("Store.location") => "zk_agent_tls_dir",
        _ => "zk_agent_config",
    }
}

/// Describes how to keep the change from `current` to `next`, if the role would undo it.
pub fn describe_undo(current: &PropertiesDocument, next: &PropertiesDocument) -> Option<String> {
    if !manages(current) {
        return None;
    }
    let mut keys_by_variable: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for (key, _) in current.entries().chain(next.entries()) {
        if current.value(key) != next.value(key) {
            let keys = keys_by_variable.entry(variable(key)).or_default();
            if !keys.contains(&key) {
                keys.push(key);
            }
        }
    }
    let variables = keys_by_variable
        .iter()
        .map(|(variable, keys)| format!("{variable} (for {})", keys.join(", ")));
    let variables = Vec::from_iter(variables).join(", ");
    (!variables.is_empty()).then(|| {
        format!(
            "the Ansible role manages zoo.cfg, and overwrites this change unless you also change \
             {variables} in the inventory"
        )
    })
}

/// Fails if the role manages the configuration of `host`, and therefore its membership.
pub fn check_membership_change(host: &str, settings: &PropertiesDocument) -> Result<()> {
    if !manages(settings) {
        return Ok(());
    }
    refuse(format!(
        "the Ansible role manages zoo.cfg on {host}, and would overwrite the new membership; change \
         {MEMBERS_VARIABLE} in the inventory and run the playbook, or stop using the role and remove \
         the line {HEADER:?} from that file"
    ))
}
