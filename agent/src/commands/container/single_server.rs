//! Decides whether a server that has an ID but no server list may run standalone.
//!
//! Many Compose files give their only server an ID other than 1. However, a member that has lost
//! its server list looks the same, and must not accept writes on its own.

use std::path::{Path, PathBuf};

use zk_config::membership::stored_id;
use zk_config::names;
use zk_config::stored_data::{DirectoryRole, StoredDataFormat, ZOOKEEPER_SUBDIRECTORY};

use super::applied_settings::ConfigWithJavaOptions;
use super::image_variables::EnvironmentSettings;
use super::variables::{self, conf_dir, script_dir, selected_path};
use super::{BITNAMI_CONF_DIR, EnvVariables, unknown_variables, unused_data};
use crate::disk::directory::identity::DirectoryIdentity;
use crate::disk::directory::paths::DataPaths;
use crate::disk::directory::provenance::MEMBERS;
use crate::settings::sasl::BETWEEN_SERVERS;
use crate::settings::unknown_keys::is_member_address;

/// The configuration directory of Confluent's image.
const CONFLUENT_CONF_DIR: &str = "/etc/kafka";

/// The settings that only a member needs.
const MEMBER_KEYS: [&str; 4] = ["reconfigEnabled", "sslQuorum", BETWEEN_SERVERS, "group.1"];

/// The variables for the server ID in images whose variables are not supported.
const UNSUPPORTED_ID_VARIABLES: [&str; 7] =
    ["MYID", "MY_ID", "SERVER_ID", "ZK_ID", "ZK_MYID", "ZOOKEEPER_ID", "ZOOKEEPER_MYID"];

/// Returns a warning if server 1 has no server list, but a variable describes an ensemble.
///
/// That variable alone may be meant for another container that shares the environment file.
///
/// # Errors
/// Fails if the server is new, and only an unsupported variable gives it an ID other than 1.
pub fn check_default_id(
    variables: &EnvVariables,
    data: &Path,
    has_explicit_id: bool,
) -> Result<Option<String>, String> {
    const REMEDY: &str = "set $ZOO_SERVERS and $ZOO_MY_ID, or unset the variable";
    let Some(listing) = member_variable(variables) else { return Ok(None) };
    let is_other_id = |name: &&str| {
        variables::get(variables, name).is_some_and(|id| id.parse::<i64>().is_ok_and(|id| id != 1))
    };
    if StoredDataFormat::of(DirectoryRole::Data, data) != StoredDataFormat::ZkAgent
        && !has_explicit_id
        && let Some(id) = UNSUPPORTED_ID_VARIABLES.into_iter().find(is_other_id)
    {
        return Err(format!(
            "${listing} indicates an ensemble, but neither it nor ${id} is supported, so each \
             member would run standalone; {REMEDY}"
        ));
    }
    Ok(Some(format!("this server runs standalone, but ${listing} indicates an ensemble; {REMEDY}")))
}

/// Returns the setting, variable or file that indicates an ensemble, if there is one.
pub fn ensemble_indication(
    requested: &EnvironmentSettings,
    applied: &ConfigWithJavaOptions,
    volumes: &[PathBuf],
) -> Option<String> {
    if let Some(key) = member_setting(applied) {
        return Some(format!("the setting {key}"));
    }
    let variables = &requested.variables;
    if let Some(name) =
        member_variable(variables).or(unknown_variables::ensemble_variable(requested))
    {
        return Some(format!("${name}"));
    }

    // Docker creates a directory in place of a mounted file whose source does not exist.
    let selected = selected_path(variables);
    if selected.is_dir() || !selected.exists() && selected != conf_dir(variables).join("zoo.cfg") {
        return Some(format!("the missing file {}", selected.display()));
    }

    let [data, _] = applied.directories()?;
    let known = [
        &data.join("conf"),
        conf_dir(variables),
        script_dir(variables),
        Path::new(BITNAMI_CONF_DIR),
        Path::new(CONFLUENT_CONF_DIR),
    ]
    .map(Path::to_owned);
    let file = member_data(&data)
        .or_else(|| {
            known.iter().flat_map(|directory| entries(directory)).find(|file| lists_members(file))
        })
        .or_else(|| misplaced_member_file(&data, volumes))?;
    Some(file.display().to_string())
}

/// Returns a member's configuration file or data at a path that only another image would use.
fn misplaced_member_file(data: &Path, volumes: &[PathBuf]) -> Option<PathBuf> {
    // A neighbor on a shared volume must not stop a server that already runs standalone.
    if StoredDataFormat::of(DirectoryRole::Data, data) == StoredDataFormat::ZkAgent {
        return None;
    }
    let installations =
        entries(Path::new("/opt")).filter(|path| path.to_string_lossy().contains("zookeeper"));
    let mut files = volumes
        .iter()
        .cloned()
        .chain(installations)
        .flat_map(|path| entries(&path).chain(entries(&path.join("conf"))).chain([path]));
    files.find(|file| lists_members(file)).or_else(|| {
        let may_be_own =
            |other: &&PathBuf| stored_id(other).is_none_or(|id| Some(id) == stored_id(data));
        unused_data::find(volumes).iter().filter(may_be_own).find_map(|other| member_data(other))
    })
}

fn member_variable(variables: &EnvVariables) -> Option<&String> {
    variables.iter().find(|(name, value)| describes_members(name, value)).map(|(name, _)| name)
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
    let is_several = |number: &str| number.trim().parse::<u32>().is_ok_and(|number| number > 1);
    let is_count = name == "SERVER_COUNT"
        || is_about_servers
            && ["REPLICAS", "SERVERS", "SERVER_COUNT"].iter().any(|end| name.ends_with(end));
    let member_id = name.split('_').skip_while(|word| *word != "SERVER").nth(1);
    let is_numbered = is_about_servers && member_id.is_some_and(is_several);
    let is_host_list = name == "SERVERS" && value.trim().contains([',', ' ']);
    if is_count && is_several(value) || is_numbered || is_host_list {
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

fn lists_members(file: &Path) -> bool {
    let name = file.file_name().unwrap_or_default().to_string_lossy();
    let is_config = [".cfg", ".dynamic", ".properties"].iter().any(|part| name.contains(part));
    is_config
        && !name.contains("sample")
        && file.is_file()
        && ConfigWithJavaOptions::read(file, &EnvVariables::new())
            .is_some_and(|config| config.is_ensemble())
}

fn entries(directory: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    let listing = directory.read_dir().into_iter().flatten();
    listing.take(unused_data::ENTRIES_MAX).flatten().map(|entry| entry.path())
}
