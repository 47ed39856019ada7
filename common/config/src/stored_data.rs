//! Detects whether a directory already holds a server's data.
//!
//! Releases differ in which variables and options can name a directory. Given two candidates, the
//! server uses the one that holds data, so that it never starts with an empty tree after an
//! upgrade.

use std::path::Path;

/// What a directory holds, ordered by precedence. zk-agent's files supersede imported ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum StoredData {
    None,
    ZooKeeper,
    ZkAgent,
}

impl StoredData {
    /// Inspects `directory` as a value of `key`, which is `dataDir` or `dataLogDir`.
    pub fn of(key: &str, directory: &Path) -> StoredData {
        // A startup that was refused leaves a lock file behind.
        let is_data = |name: &str| match key {
            "dataLogDir" => name.starts_with("log-") || name.starts_with("log."),
            _ => name != "lock",
        };
        let has_data = |subdirectory: &str| {
            let path = directory.join(subdirectory);
            // A volume created by another container image may be readable only by its user.
            let Ok(entries) = path.read_dir() else { return path.exists() };
            entries.flatten().any(|entry| is_data(&entry.file_name().to_string_lossy()))
        };
        if has_data("zk-agent") {
            StoredData::ZkAgent
        } else if has_data("version-2") {
            StoredData::ZooKeeper
        } else {
            StoredData::None
        }
    }
}
