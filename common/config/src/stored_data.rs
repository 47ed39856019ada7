//! Detects whether a directory already holds a server's data.
//!
//! Releases differ in which variables and options can name a directory. Given two candidates, the
//! server uses the one that holds data, so that it never starts with an empty tree after an
//! upgrade.

use std::path::Path;

use crate::names;

/// The subdirectory of the data directory and the log directory that zk-agent uses.
pub const AGENT_SUBDIRECTORY: &str = "zk-agent";
/// The corresponding subdirectory of ZooKeeper.
pub const ZOOKEEPER_SUBDIRECTORY: &str = "version-2";
/// Records in a container's data directory that the server has used the file that `ZOOCFGDIR` or
/// `ZOOCFG` selects. The record is written empty. On older volumes, it may be a copy of that file
/// with the directories that hold the data.
pub const SELECTION_RECORD: &str = "conf/selected.cfg";
/// The file name prefix of zk-agent's log segments.
pub const AGENT_LOG_PREFIX: &str = "log-";
/// The file name prefix of ZooKeeper's log files.
const ZOOKEEPER_LOG_PREFIX: &str = "log.";
/// The file that a running server locks.
pub const LOCK_FILE: &str = "lock";
/// The directory in `version-2` that keeps ZooKeeper from starting after a migration. Every release
/// of ZooKeeper takes it for the newest log and fails to read it. No release of zk-agent reads it,
/// because its digits are uppercase.
pub const ZOOKEEPER_GUARD: &str = "log.7FFFFFFFFFFFFFFF";
/// The directory in `zk-agent` that keeps zk-agent from starting after a rollback. It has the name
/// of the file that marks an unfinished move, so that the previous release refuses to start too.
pub const AGENT_GUARD: &str = "moving";
/// The file in a guard that explains it to an operator.
pub const GUARD_NOTE_FILE: &str = "README";
/// The file in a guard that marks the guarded files as the newest, while a switch is in progress.
pub const GUARD_PAUSED_FILE: &str = "paused";
/// The extension of the file beside zk-agent's configuration that names ZooKeeper's configuration.
pub const MIGRATION_ORIGIN: &str = "migrated-from";
/// The extension of the file that names ZooKeeper's systemd unit. The file is empty if ZooKeeper
/// has no unit. Only a migration that guards the replaced server's files writes it.
pub const MIGRATION_UNIT: &str = "migrated-unit";

/// Returns the text of [`GUARD_NOTE_FILE`] for a server `old` that `new` has replaced.
pub fn guard_note(old: &str, new: &str) -> String {
    format!(
        "{new} has replaced {old} here. This directory keeps {old} from starting,\n\
         because its files lack the writes that {new} has acknowledged. Do not remove it.\n\
         To switch to {old} with the newest data, see zkctl migrate --help, or the page\n\
         \"Roll back to ZooKeeper\" in zk-agent's manual.\n"
    )
}

/// The purpose of one of a server's directories.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DirectoryRole {
    Data,
    Log,
}

impl DirectoryRole {
    /// Returns whether `directory` holds files of this role, in either format.
    pub fn is_stored_in(self, directory: &Path) -> bool {
        StoredDataFormat::of(self, directory) != StoredDataFormat::None
    }

    /// Returns the configuration key that sets the directory.
    pub fn key(self) -> &'static str {
        match self {
            DirectoryRole::Data => names::DATA_DIR,
            DirectoryRole::Log => names::DATA_LOG_DIR,
        }
    }
}

/// The kind of data in a directory, ordered by precedence. zk-agent's files supersede imported
/// ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum StoredDataFormat {
    None,
    ZooKeeper,
    ZkAgent,
}

impl StoredDataFormat {
    /// Looks in `directory` for the files that belong to `role`.
    pub fn of(role: DirectoryRole, directory: &Path) -> StoredDataFormat {
        let is_data = |name: &str| match role {
            // A startup that was refused leaves a lock file behind.
            DirectoryRole::Data => name != LOCK_FILE,
            DirectoryRole::Log => {
                name.starts_with(AGENT_LOG_PREFIX) || name.starts_with(ZOOKEEPER_LOG_PREFIX)
            }
        };
        let has_data = |subdirectory: &str| {
            let path = directory.join(subdirectory);
            // A volume created by another container image may be readable only by its user.
            let Ok(entries) = path.read_dir() else { return path.exists() };
            let mut names = entries.flatten().map(|entry| entry.file_name());
            names.any(|name| name != ZOOKEEPER_GUARD && is_data(&name.to_string_lossy()))
        };
        if has_data(AGENT_SUBDIRECTORY) {
            StoredDataFormat::ZkAgent
        } else if has_data(ZOOKEEPER_SUBDIRECTORY) {
            StoredDataFormat::ZooKeeper
        } else {
            StoredDataFormat::None
        }
    }
}
