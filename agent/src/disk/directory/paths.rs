//! Resolves and locks the subdirectories of `dataDir` and `dataLogDir`.

use std::fs::Permissions;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};

use zk_config::stored_data;

use crate::disk::error::{DiskError, IoErrorContext, Result};
use crate::disk::files::{copy_owner, file_names, make_dir};
use crate::sys::date;
use crate::sys::file::{FileLock, try_lock};

/// The name of zk-agent's subdirectory in both `dataDir` and `dataLogDir`.
pub const AGENT_DIR: &str = stored_data::AGENT_SUBDIRECTORY;
/// The name of ZooKeeper's subdirectory.
pub const ZOOKEEPER_DIR: &str = stored_data::ZOOKEEPER_SUBDIRECTORY;
/// The file name prefix of log segments.
pub const LOG_PREFIX: &str = stored_data::AGENT_LOG_PREFIX;
/// The file name prefix of spares, which are obsolete segments that are kept for reuse.
pub const SPARE_PREFIX: &str = "spare-";
/// The file name prefix of snapshots.
pub const SNAPSHOT_PREFIX: &str = "snapshot-";
/// The name of the lock file.
pub const LOCK: &str = stored_data::LOCK_FILE;
/// The name of the file that identifies a data directory.
pub const IDENTITY: &str = "identity";
/// The name of the file that stores the accepted and current epochs.
pub const EPOCHS: &str = "epochs";
/// The name of the file that records an unfinished log truncation or data replacement.
pub const REWRITE: &str = "rewrite";
/// The name of a snapshot that is about to replace all of the server's data.
pub const RECEIVED: &str = "received";

/// The directories that contain one server's files.
#[derive(Clone, Debug)]
pub struct DataPaths {
    /// The configured `dataDir`.
    pub data_dir: PathBuf,
    /// The configured `dataLogDir`, which defaults to `dataDir`.
    pub log_dir: PathBuf,
    /// The directory for zk-agent's snapshots and metadata files.
    pub data: PathBuf,
    /// The directory for zk-agent's log segments.
    pub logs: PathBuf,
    /// The directory for ZooKeeper's snapshots and epoch files.
    pub zookeeper_data: PathBuf,
    /// The directory for ZooKeeper's transaction logs.
    pub zookeeper_logs: PathBuf,
}

impl DataPaths {
    /// Derives the paths from a server's settings. `log_dir` defaults to `data_dir`.
    pub fn new(data_dir: &Path, log_dir: Option<&Path>) -> DataPaths {
        let log_dir = log_dir.unwrap_or(data_dir);
        DataPaths {
            data_dir: data_dir.to_owned(),
            log_dir: log_dir.to_owned(),
            data: data_dir.join(AGENT_DIR),
            logs: log_dir.join(AGENT_DIR),
            zookeeper_data: data_dir.join(ZOOKEEPER_DIR),
            zookeeper_logs: log_dir.join(ZOOKEEPER_DIR),
        }
    }

    /// Derives the paths for read-only tools. Unlike [`Self::new`], this also accepts a directory
    /// that contains the files directly, such as an `aside-TIME` directory.
    pub fn for_reading(data_dir: &Path, log_dir: Option<&Path>) -> DataPaths {
        let mut paths = DataPaths::new(data_dir, log_dir);
        for (dir, agent_dir, zookeeper_dir) in [
            (&paths.data_dir, &mut paths.data, &mut paths.zookeeper_data),
            (&paths.log_dir, &mut paths.logs, &mut paths.zookeeper_logs),
        ] {
            if !agent_dir.is_dir() && contains_data_files(dir) {
                agent_dir.clone_from(dir);
            }
            if dir.ends_with(ZOOKEEPER_DIR) && !zookeeper_dir.is_dir() {
                zookeeper_dir.clone_from(dir);
            }
        }
        paths
    }

    /// Returns the path of the identity file in the data directory.
    pub fn identity_path(&self) -> PathBuf {
        self.data.join(IDENTITY)
    }

    pub fn epochs_path(&self) -> PathBuf {
        self.data.join(EPOCHS)
    }

    /// Returns whether the log and the snapshots are in different directories.
    pub fn has_separate_log(&self) -> bool {
        !is_same_dir(&self.data, &self.logs)
    }

    /// Fails if `zkctl migrate` has guarded these files, because ZooKeeper has newer data or a
    /// switch between the two servers is unfinished.
    pub fn check_not_replaced(&self) -> Result<()> {
        let Some(dir) = [&self.data, &self.logs].into_iter().find(|dir| is_guarded(dir)) else {
            return Ok(());
        };
        Err(DiskError::Refused {
            detail: format!(
                "this host was rolled back to ZooKeeper, or a switch was interrupted, so the data \
                 in {} may be outdated",
                dir.display()
            ),
            remedy: "to switch to zk-agent with the newest data, run `zkctl migrate \
                     from-zookeeper`, or `zkctl migrate in-place to-zk-agent` if both servers \
                     share the directory"
                .into(),
        })
    }

    /// Locks zk-agent's directories, creating them if necessary.
    ///
    /// # Errors
    /// Returns [`DiskError::Locked`] without waiting if another process holds either lock.
    pub fn lock(&self) -> Result<Vec<FileLock>> {
        let mut locks = vec![lock(&self.data)?];
        if self.has_separate_log() {
            if !self.logs.is_dir() {
                make_dir(&self.logs)?;
                copy_owner(&self.logs, &self.data)?;
            }
            locks.push(lock(&self.logs)?);
        }
        Ok(locks)
    }

    /// Returns the first time at or after `wall_ms` whose [`timestamped_name`] is unused in both
    /// directories.
    pub fn unused_timestamp(&self, prefix: &str, mut wall_ms: i64) -> i64 {
        while [&self.data, &self.logs]
            .iter()
            .any(|dir| dir.join(timestamped_name(prefix, wall_ms)).exists())
        {
            wall_ms += 1000;
        }
        wall_ms
    }
}

/// Returns whether one of zk-agent's directories contains the guard of a rollback.
pub(super) fn is_guarded(dir: &Path) -> bool {
    dir.join(stored_data::AGENT_GUARD).is_dir()
}

/// Parses the number in a file name that consists of `prefix` and 16 hex digits.
pub fn parse_file_number(name: &str, prefix: &str) -> Option<u64> {
    let digits = name.strip_prefix(prefix).filter(|digits| digits.len() == 16)?;
    u64::from_str_radix(digits, 16).ok()
}

fn contains_data_files(dir: &Path) -> bool {
    let is_data_file = |name: &String| {
        parse_file_number(name, LOG_PREFIX).or(parse_file_number(name, SNAPSHOT_PREFIX)).is_some()
    };
    dir.join(IDENTITY).is_file()
        || file_names(dir).is_ok_and(|names| names.iter().any(is_data_file))
}

/// Returns a name such as `damaged-20260706T100101Z`.
pub fn timestamped_name(prefix: &str, wall_ms: i64) -> String {
    format!("{prefix}{}", date::format(wall_ms, "%Y%m%dT%H%M%SZ"))
}

/// Returns whether two paths refer to the same directory, possibly through links or mounts.
pub fn is_same_dir(a: &Path, b: &Path) -> bool {
    let id = |path: &Path| path.metadata().ok().map(|metadata| (metadata.dev(), metadata.ino()));
    a == b || id(a).is_some_and(|a| Some(a) == id(b))
}

/// Locks `dir`, creating it if necessary. Call this before reading any file in the directory.
pub(crate) fn lock(dir: &Path) -> Result<FileLock> {
    // A directory that everybody can write was opened on purpose, for a server with another user ID.
    let is_shared = dir.metadata().is_ok_and(|metadata| metadata.mode() & libc::S_IWOTH != 0);
    make_dir(dir)?;
    let path = dir.join(LOCK);
    let Some(lock) = try_lock(&path).context("lock", &path)? else {
        return Err(DiskError::Locked { path });
    };
    copy_owner(&path, dir)?;
    if !is_shared {
        close_to_others(dir);
    }
    Ok(lock)
}

/// Denies other users access to a directory, whose files hold all data regardless of ACLs.
fn close_to_others(dir: &Path) {
    let Ok(metadata) = dir.metadata() else { return };
    if metadata.mode() & libc::S_IRWXO != 0 {
        // Only the owner can do this. A container with an arbitrary user ID has access through its
        // group, and must start all the same.
        let _ = std::fs::set_permissions(dir, Permissions::from_mode(metadata.mode() & 0o7770));
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn a_guard_in_either_directory_keeps_the_server_from_starting() {
        for guarded in ["data", "logs"] {
            let temp = tempfile::tempdir().unwrap();
            let paths = DataPaths::new(&temp.path().join("data"), Some(&temp.path().join("logs")));
            paths.check_not_replaced().unwrap();
            let dir = temp.path().join(guarded).join(AGENT_DIR);
            fs::create_dir_all(dir.join(stored_data::AGENT_GUARD)).unwrap();
            let error = paths.check_not_replaced().unwrap_err().to_string();
            assert!(error.contains(&format!("{} may be outdated", dir.display())), "{error}");
        }
    }

    #[test]
    fn locking_closes_a_directory_to_other_users_unless_they_may_write_to_it() {
        for (before, after) in [(0o755, 0o750), (0o701, 0o700), (0o777, 0o777)] {
            let temp = tempfile::tempdir().unwrap();
            fs::set_permissions(temp.path(), Permissions::from_mode(before)).unwrap();
            lock(temp.path()).unwrap();
            assert_eq!(temp.path().metadata().unwrap().mode() & 0o777, after, "{before:o}");
        }
    }
}
