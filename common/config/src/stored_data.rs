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

/// The purpose of one of a server's directories.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DirectoryRole {
    Data,
    Log,
}

impl DirectoryRole {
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
            entries.flatten().any(|entry| is_data(&entry.file_name().to_string_lossy()))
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
