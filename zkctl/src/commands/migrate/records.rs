//! Reads and writes the files beside zk-agent's configuration that describe the replaced ZooKeeper.

use std::path::{Path, PathBuf};

use zk_config::stored_data::{MIGRATION_ORIGIN, MIGRATION_UNIT};

use super::undo::UndoStack;
use crate::base::failure::Result;
use crate::base::host::{self, file_failure};

/// The extension of the file that lists the keys that ZooKeeper got from Java options when it was
/// last seen running.
const MIGRATION_OPTIONS: &str = "migrated-options";

/// Returns the path of ZooKeeper's configuration, or `None` if the host was never switched.
pub fn zookeeper_config(agent_config: &Path) -> Result<Option<PathBuf>> {
    let file = agent_config.with_added_extension(MIGRATION_ORIGIN);
    if file.exists() { Ok(Some(host::read(&file)?.trim_end().into())) } else { Ok(None) }
}

/// Returns the name of ZooKeeper's systemd unit, if a switch has found one.
pub fn zookeeper_unit(agent_config: &Path) -> Option<String> {
    let text = host::read(&agent_config.with_added_extension(MIGRATION_UNIT)).ok()?;
    text.lines().next().map(str::to_owned)
}

/// Returns the keys that an earlier migration found in ZooKeeper's Java options.
pub fn former_options(agent_config: &Path) -> Vec<String> {
    let text = host::read(&agent_config.with_added_extension(MIGRATION_OPTIONS));
    text.unwrap_or_default().lines().map(str::to_owned).collect()
}

/// Records ZooKeeper's configuration file and unit.
pub fn save_zookeeper(
    agent_config: &Path,
    config: &Path,
    unit: Option<&str>,
    undo: &mut UndoStack,
) -> Result<()> {
    let config = std::path::absolute(config).map_err(|error| file_failure(config, &error))?;
    let unit = unit.map(|name| format!("{name}\n")).unwrap_or_default();
    let origin = format!("{}\n", config.display());
    for (extension, text) in [(MIGRATION_UNIT, unit), (MIGRATION_ORIGIN, origin)] {
        let file = agent_config.with_added_extension(extension);
        let previous = host::read(&file).ok();
        host::write(&file, &text)?;
        undo.push(move || {
            previous.map_or_else(|| host::remove(&file), |it| host::write(&file, &it))
        });
    }
    Ok(())
}

/// Records the keys that ZooKeeper gets from Java options.
pub fn save_options<'a>(agent_config: &Path, keys: impl Iterator<Item = &'a str>) -> Result<()> {
    let text: String = keys.map(|key| format!("{key}\n")).collect();
    host::write(&agent_config.with_added_extension(MIGRATION_OPTIONS), &text)
}
