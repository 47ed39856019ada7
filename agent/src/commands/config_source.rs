//! Locates the configuration and the data directories that a command uses.

use std::path::{Path, PathBuf};

use zk_config::packaged_unit::{CREDENTIALS_VARIABLE, SERVICE_CONFIG};
use zk_config::source::service_state_dir;

use crate::settings::offline::{self, OfflineToolSettings};
use crate::settings::{SettingError, SettingsSource, own_id};

/// Combines all sources of settings: the configuration file, the `-D` options from the command
/// line, and the Java flags in the environment.
pub fn settings_source(
    config: Option<PathBuf>,
    command_line: Vec<(String, String)>,
) -> SettingsSource {
    let source = SettingsSource::of_java_options(|name| std::env::var(name).unwrap_or_default())
        .with_command_line(command_line);

    SettingsSource {
        file: config,
        state_dir: state_dir(),
        credentials: std::env::var_os(CREDENTIALS_VARIABLE).map(PathBuf::from),
        own_addresses: Some(own_id::own_addresses as fn() -> _),
        ..source
    }
}

/// Loads the settings that a command needs to work on a server's files. The client port is resolved
/// only if `needs_port` is set, because that can require DNS lookups.
pub fn load_offline(
    config: Option<PathBuf>,
    overrides: Vec<(String, String)>,
    needs_port: bool,
) -> Result<OfflineToolSettings, SettingError> {
    offline::load(&settings_source(config, overrides), needs_port)
}

/// Returns the configuration file for a tool that was given neither `--config` nor a directory.
///
/// This is the packaged service's file, unless the user has data in the default data directory.
pub fn default_config_file() -> Option<PathBuf> {
    let has_user_data = state_dir().is_some_and(|dir| dir.join("zk-agent").is_dir());
    if has_user_data || !Path::new(SERVICE_CONFIG).is_file() {
        return None;
    }
    Some(SERVICE_CONFIG.into())
}

/// Returns the data directory of a server that runs without a configuration file.
fn state_dir() -> Option<PathBuf> {
    let variable = |name: &str| std::env::var_os(name).filter(|value| !value.is_empty());
    if let Some(dir) = service_state_dir() {
        return Some(dir);
    }
    if let Some(home) = variable("XDG_STATE_HOME") {
        return Some(PathBuf::from(home).join("zk-agent"));
    }
    variable("HOME").map(|home| PathBuf::from(home).join(".local/state/zk-agent"))
}
