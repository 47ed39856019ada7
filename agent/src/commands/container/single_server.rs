//! Decides whether a server that has an ID but no server list may run standalone.
//!
//! Many Compose files give their only server an ID other than 1. However, a member that has lost
//! its server list looks the same, and must not accept writes on its own.

use std::path::{Path, PathBuf};

use zk_config::names;
use zk_config::stored_data::ZOOKEEPER_SUBDIRECTORY;

use super::applied_settings::ConfigWithJavaOptions;
use super::image_variables::EnvironmentSettings;
use super::variables::{conf_dir, script_dir};
use super::{BITNAMI_CONF_DIR, EnvVariables, unknown_variables};
use crate::disk::directory::identity::DirectoryIdentity;
use crate::disk::directory::paths::DataPaths;
use crate::disk::directory::provenance::MEMBERS;
use crate::settings::sasl::BETWEEN_SERVERS;
use crate::settings::unknown_keys::is_member_address;

/// The configuration directory of Confluent's image.
const CONFLUENT_CONF_DIR: &str = "/etc/kafka";

/// The settings that only a member needs.
const MEMBER_KEYS: [&str; 4] = ["reconfigEnabled", "sslQuorum", BETWEEN_SERVERS, "group.1"];

/// Returns the setting, variable or file that indicates an ensemble, if there is one.
pub fn ensemble_indication(
    requested: &EnvironmentSettings,
    applied: &ConfigWithJavaOptions,
) -> Option<String> {
    if let Some(key) = member_setting(applied) {
        return Some(format!("the setting {key}"));
    }
    let variables = &requested.variables;
    let listing = variables.iter().find(|(name, value)| describes_members(name, value));
    if let Some(name) =
        listing.map(|(name, _)| name).or(unknown_variables::ensemble_variable(requested))
    {
        return Some(format!("${name}"));
    }

    let [data, _] = applied.directories()?;
    let generated = data.join("conf");
    let directories = [
        &generated,
        conf_dir(variables),
        script_dir(variables),
        Path::new(BITNAMI_CONF_DIR),
        Path::new(CONFLUENT_CONF_DIR),
    ];
    let file =
        member_data(&data).or_else(|| directories.into_iter().find_map(file_with_members))?;
    Some(file.display().to_string())
}

fn member_setting(applied: &ConfigWithJavaOptions) -> Option<&'static str> {
    if applied.is_ensemble() {
        return Some("server.N");
    }
    for (key, expected) in [(names::STANDALONE_ENABLED, "false"), ("peerType", "observer")] {
        if applied.value(key).is_some_and(|value| value.eq_ignore_ascii_case(expected)) {
            return Some(key);
        }
    }
    MEMBER_KEYS.into_iter().find(|key| applied.enables_any(&[key]))
}

/// Returns whether a variable, which may belong to any image, lists members or counts them.
fn describes_members(name: &str, value: &str) -> bool {
    let is_about_servers = ["ZOO", "ZK", "SERVERS"].iter().any(|word| name.contains(word));
    let is_count = name.ends_with("REPLICAS") || name.ends_with("SERVERS");
    if is_about_servers && is_count && value.trim().parse::<u32>().is_ok_and(|count| count > 1) {
        return true;
    }
    // A time of day has the same form as a member's address.
    let mut entries = value.split([' ', '\n', ',', ';', '"', '\'']);
    entries.any(|entry| (is_about_servers || entry.contains("server.")) && is_member_address(entry))
}

/// Returns a file that shows that a member wrote the data directory.
fn member_data(data: &Path) -> Option<PathBuf> {
    let identity = DataPaths::new(data, None).identity_path();
    if matches!(DirectoryIdentity::load(&identity), Ok(Some(stored)) if stored.is_member()) {
        return Some(identity);
    }
    let members = identity.with_file_name(MEMBERS);
    if identity.exists() {
        // An export writes ZooKeeper's epoch files even for a standalone server.
        return members.exists().then_some(members);
    }
    let epochs =
        ["currentEpoch", "acceptedEpoch"].map(|name| data.join(ZOOKEEPER_SUBDIRECTORY).join(name));
    epochs.into_iter().chain([members]).find(|file| file.exists())
}

fn file_with_members(directory: &Path) -> Option<PathBuf> {
    let lists_members = |file: &PathBuf| {
        let name = file.file_name().unwrap_or_default().to_string_lossy();
        let is_config = [".cfg", ".dynamic", ".properties"].iter().any(|part| name.contains(part));
        is_config
            && !name.contains("sample")
            && file.is_file()
            && ConfigWithJavaOptions::read(file, &EnvVariables::new())
                .is_some_and(|config| config.is_ensemble())
    };
    directory.read_dir().ok()?.flatten().map(|entry| entry.path()).find(lists_members)
}
