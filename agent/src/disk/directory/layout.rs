//! Opens and locks a data directory, and defines the names of its files.
//!
//! ```text
//! <dataDir>/
//!   version-2/            ZooKeeper's files, which are imported but never modified
//!     log.7FFF.../        the guard that keeps ZooKeeper from starting on them
//!   zk-agent/
//!     moving/             the guard that `zkctl migrate` adds when ZooKeeper takes over
//!     lock                locked while a process uses the directory
//!     identity, epochs    see `identity`
//!     extent              see `log_extent`, which also describes the log's `generation` file
//!     session-keys        see `session_keys`
//!     snapshot-<zxid>     16 hex digits
//! <dataLogDir>/           defaults to dataDir
//!   zk-agent/
//!     lock, identity      only if dataLogDir differs from dataDir
//!     log-<serial>        one segment each, numbered consecutively with 16 hex digits
//!     spare-<serial>      an obsolete segment that is kept for reuse
//! tmp-*                   unfinished files, which are removed at startup
//! ```

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use zk_wire::Zxid;

use super::completeness::{check_directories, has_new_log_disk};
use super::identity::DirectoryIdentity;
use super::log_extent::{LogExtentRecord, WAS_CUT};
use super::paths::{
    DataPaths, IDENTITY, LOCK, LOG_PREFIX, SNAPSHOT_PREFIX, SPARE_PREFIX, lock, parse_file_number,
};
use super::provenance::PROVENANCE;
use super::set_aside;
use crate::disk::error::{DiskError, IoErrorContext, Result};
pub use crate::disk::files::temporary_path;
use crate::disk::files::{TEMPORARY_PREFIX, exists, remove};
use crate::sys::file::FileLock;

/// The number of times that a starting server tries to take the lock.
pub const LOCK_ATTEMPTS: u32 = 100;
/// The delay between two attempts to take the lock.
pub const LOCK_PAUSE: Duration = Duration::from_millis(100);

/// The directories of one server, locked for this process.
#[derive(Debug)]
pub struct DataDir {
    paths: DataPaths,
    identity: DirectoryIdentity,
    locks: Vec<FileLock>,
}

impl DataDir {
    /// Locks the directories, creating them if necessary, and checks that they belong to
    /// `server_id`.
    ///
    /// `log_dir` defaults to `data_dir`. If the directory is new, `wall_ms` becomes its creation
    /// time.
    ///
    /// # Errors
    /// Returns [`DiskError::Locked`] without waiting if another process is using the directory.
    pub fn open(
        data_dir: &Path,
        log_dir: Option<&Path>,
        server_id: i64,
        wall_ms: i64,
    ) -> Result<DataDir> {
        DataDir::open_checked(
            DataPaths::new(data_dir, log_dir),
            server_id,
            wall_ms,
            check_directories,
        )
    }

    /// Like [`DataDir::open`], but accepts a [new log disk](has_new_log_disk). In that case the
    /// caller must not load the data, and may only replace it with a copy from the leader.
    pub fn open_for_repair(paths: DataPaths, server_id: i64, wall_ms: i64) -> Result<DataDir> {
        DataDir::open_checked(paths, server_id, wall_ms, |paths| {
            if has_new_log_disk(paths)? { Ok(()) } else { check_directories(paths) }
        })
    }

    fn open_checked(
        paths: DataPaths,
        server_id: i64,
        wall_ms: i64,
        check: impl Fn(&DataPaths) -> Result<()>,
    ) -> Result<DataDir> {
        let locks = paths.lock()?;
        set_aside::finish(&paths)?;
        check(&paths)?;

        let DataPaths { data, logs, .. } = &paths;
        let path = data.join(IDENTITY);
        let mut identity = match DirectoryIdentity::load(&path)? {
            Some(identity) => identity,
            None => {
                let identity = DirectoryIdentity::generate(server_id, wall_ms);
                // Save the extent first. An identity without an extent would look like the
                // directory of an older release, which must contain a log.
                LogExtentRecord::default().save(data)?;
                identity.save(&path)?;
                identity
            }
        };

        if identity.server_id == 0 && server_id != 0 {
            // A standalone server has become a member.
            identity.server_id = server_id;
            identity.save(&path)?;
        }
        if identity.server_id != server_id && server_id != 0 {
            let detail = format!(
                "this directory belongs to server {}, but myid is {server_id}; set the right \
                 dataDir or myid. To keep the data under new IDs, first stop all members. Run \
                 `zk-agent recover` on the member with the newest data and `zk-agent set-aside` \
                 on the others, then start all members",
                identity.server_id
            );
            return Err(DiskError::InvalidMetadata { path, detail });
        }

        if paths.has_separate_log() && !exists(&logs.join(IDENTITY))? {
            identity.save(&logs.join(IDENTITY))?;
        }
        if exists(&logs.join(WAS_CUT))? {
            // The operator has discarded transactions that this file records as committed.
            remove(&data.join(PROVENANCE))?;
        }
        remove_temporaries(data)?;
        remove_temporaries(logs)?;
        Ok(DataDir { paths, identity, locks })
    }

    /// Like [`DataDir::open`], but waits for the lock. A server that was killed may hold the lock
    /// until its last write returns.
    ///
    /// Makes at most [`LOCK_ATTEMPTS`] attempts and calls `pause` between them. `prepare` runs
    /// after the directories are locked and before they are checked.
    pub fn open_waiting(
        data_dir: &Path,
        log_dir: Option<&Path>,
        server_id: i64,
        wall_ms: i64,
        prepare: impl Fn(&DataPaths) -> Result<()>,
        mut pause: impl FnMut(),
    ) -> Result<DataDir> {
        let check = |paths: &DataPaths| {
            paths.check_not_replaced()?;
            prepare(paths)?;
            check_directories(paths)
        };
        let open =
            || DataDir::open_checked(DataPaths::new(data_dir, log_dir), server_id, wall_ms, check);
        for attempt in 1..LOCK_ATTEMPTS {
            match open() {
                Err(DiskError::Locked { path }) => {
                    if attempt == 1 {
                        log::warn!("disk: waiting_for_lock file={}", path.display());
                    }
                    pause();
                }
                other => return other,
            }
        }
        open()
    }

    pub fn paths(&self) -> &DataPaths {
        &self.paths
    }

    /// Returns the directory that contains the snapshots and metadata files.
    pub fn data(&self) -> &Path {
        &self.paths.data
    }

    /// Returns the directory that contains the log segments.
    pub fn logs(&self) -> &Path {
        &self.paths.logs
    }

    pub fn identity(&self) -> &DirectoryIdentity {
        &self.identity
    }

    /// Durably records the last zxid that was imported from ZooKeeper's files.
    pub fn save_imported(&mut self, zxid: Zxid) -> Result<()> {
        self.save(DirectoryIdentity { imported_zxid: Some(zxid), ..self.identity.clone() })
    }

    /// Durably records that the current data is no longer based on ZooKeeper's files.
    pub(crate) fn end_import(&mut self) -> Result<()> {
        let ended_import = self.identity.imported_zxid;
        if ended_import.is_none() {
            return Ok(());
        }
        self.save(DirectoryIdentity { imported_zxid: None, ended_import, ..self.identity.clone() })
    }

    /// Durably records the ensemble ID. `agreed` means that all voters have stored it.
    pub fn save_ensemble(&mut self, id: u128, agreed: bool) -> Result<()> {
        self.save(DirectoryIdentity { ensemble: Some((id, agreed)), ..self.identity.clone() })
    }

    fn save(&mut self, identity: DirectoryIdentity) -> Result<()> {
        identity.save(&self.paths.identity_path())?;
        self.identity = identity;
        Ok(())
    }

    /// Recreates the identity and lock files if another program has removed them.
    pub(crate) fn restore_removed_files(&mut self) -> Result<()> {
        for dir in [&self.paths.data, &self.paths.logs] {
            if !exists(&dir.join(IDENTITY))? {
                self.identity.save(&dir.join(IDENTITY))?;
            }
            if !exists(&dir.join(LOCK))? {
                self.locks.retain(FileLock::is_linked);
                self.locks.push(lock(dir)?);
            }
        }
        Ok(())
    }

    pub fn epochs_path(&self) -> PathBuf {
        self.paths.epochs_path()
    }
}

/// Lists the log segments in `dir`, sorted by serial number. A missing directory is treated as
/// empty.
pub fn list_segments(dir: &Path) -> Result<Vec<(u64, PathBuf)>> {
    list(dir, LOG_PREFIX)
}

/// Lists the snapshots in `dir`, sorted by zxid. A missing directory is treated as empty.
pub fn list_snapshots(dir: &Path) -> Result<Vec<(Zxid, PathBuf)>> {
    let files = list(dir, SNAPSHOT_PREFIX)?;
    Ok(files.into_iter().map(|(zxid, path)| (Zxid(zxid as i64), path)).collect())
}

/// Lists the obsolete segments that are available for reuse.
pub fn list_spares(dir: &Path) -> Result<Vec<PathBuf>> {
    Ok(list(dir, SPARE_PREFIX)?.into_iter().map(|(_, path)| path).collect())
}

/// Removes spares until `bytes` have been freed, and returns the size of the removed files.
///
/// The oldest spare stays, because the log can continue in it on a full disk. The log may be
/// running, in which case it skips the spares that are gone.
pub fn shed_spares(dir: &Path, bytes: u64) -> Result<u64> {
    let mut freed_bytes = 0;
    for spare in list_spares(dir)?.iter().skip(1).rev() {
        if freed_bytes >= bytes {
            break;
        }
        freed_bytes += spare.metadata().map_or(0, |file| file.len());
        remove(spare)?;
    }
    Ok(freed_bytes)
}

pub fn segment_path(dir: &Path, serial: u64) -> PathBuf {
    dir.join(format!("{LOG_PREFIX}{serial:016x}"))
}

pub fn spare_path(dir: &Path, serial: u64) -> PathBuf {
    dir.join(format!("{SPARE_PREFIX}{serial:016x}"))
}

pub fn snapshot_path(dir: &Path, zxid: Zxid) -> PathBuf {
    dir.join(format!("{SNAPSHOT_PREFIX}{:016x}", zxid.0))
}

pub(crate) fn list(dir: &Path, prefix: &str) -> Result<Vec<(u64, PathBuf)>> {
    let entries = match fs::read_dir(dir) {
        Ok(entries) => entries,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        Err(error) => return Err(error).context("list", dir),
    };
    let mut files = Vec::new();
    for entry in entries {
        let entry = entry.context("list", dir)?;
        if let Some(number) =
            entry.file_name().to_str().and_then(|name| parse_file_number(name, prefix))
        {
            files.push((number, entry.path()));
        }
    }
    files.sort();
    Ok(files)
}

/// Removes the temporary files that interrupted writes have left behind.
pub(crate) fn remove_temporaries(dir: &Path) -> Result<()> {
    for entry in fs::read_dir(dir).context("list", dir)? {
        let entry = entry.context("list", dir)?;
        if entry.file_name().to_string_lossy().starts_with(TEMPORARY_PREFIX) {
            fs::remove_file(entry.path()).context("remove", &entry.path())?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;
    use crate::disk::error::EXIT_LOCKED;

    #[test]
    fn a_directory_is_locked_and_keeps_its_identity() {
        let temp = tempfile::tempdir().unwrap();
        let dir = temp.path().join("data");
        let first = DataDir::open(&dir, None, 1, 5).unwrap();
        assert!(matches!(DataDir::open(&dir, None, 1, 6), Err(DiskError::Locked { .. })));
        let identity = first.identity().clone();
        fs::write(dir.join("zk-agent/tmp-x"), b"").unwrap();
        drop(first);
        let again = DataDir::open(&dir, None, 1, 7).unwrap();
        assert_eq!(again.identity(), &identity);
        assert!(!dir.join("zk-agent/tmp-x").exists());
        drop(again);
        let error = DataDir::open(&dir, None, 2, 8).unwrap_err();
        assert!(error.to_string().contains("belongs to server 1"), "{error}");
    }

    #[test]
    fn other_users_lose_their_access_and_the_group_keeps_it() {
        let temp = tempfile::tempdir().unwrap();
        let [data, logs] = ["data", "logs"].map(|name| temp.path().join(name));
        let subdirectories = [&data, &logs].map(|dir| dir.join("zk-agent"));
        for dir in &subdirectories {
            fs::create_dir_all(dir).unwrap();
            fs::set_permissions(dir, fs::Permissions::from_mode(0o2775)).unwrap();
        }
        DataDir::open(&data, Some(&logs), 1, 5).unwrap();
        for dir in subdirectories {
            assert_eq!(dir.metadata().unwrap().permissions().mode() & 0o7777, 0o2770);
        }
    }

    #[test]
    fn a_lock_that_is_held_for_a_moment_is_waited_for() {
        let temp = tempfile::tempdir().unwrap();
        let dir = temp.path().join("data");
        let mut held = Some(DataDir::open(&dir, None, 1, 5).unwrap());
        let mut pauses = 0;
        let opened = DataDir::open_waiting(
            &dir,
            None,
            1,
            5,
            |_| Ok(()),
            || {
                pauses += 1;
                if pauses == 3 {
                    held = None;
                }
            },
        );
        let _held_again = opened.unwrap();
        assert_eq!(pauses, 3);
        let mut pauses = 0;
        let error =
            DataDir::open_waiting(&dir, None, 1, 5, |_| Ok(()), || pauses += 1).unwrap_err();
        assert_eq!((pauses, error.exit_code()), (LOCK_ATTEMPTS - 1, EXIT_LOCKED));
    }

    #[test]
    fn logs_of_another_data_directory_are_refused() {
        let temp = tempfile::tempdir().unwrap();
        let [dir, other, logs] = ["a", "b", "logs"].map(|name| temp.path().join(name));
        drop(DataDir::open(&dir, Some(&logs), 1, 5).unwrap());
        drop(DataDir::open(&other, None, 1, 5).unwrap());
        let error = DataDir::open(&other, Some(&logs), 1, 5).unwrap_err();
        assert!(error.to_string().contains("dataLogDir"), "{error}");
        drop(DataDir::open(&dir, Some(&logs), 1, 5).unwrap());
    }

    #[test]
    fn only_names_of_zk_agent_are_listed() {
        let temp = tempfile::tempdir().unwrap();
        let dir = temp.path().join("data");
        fs::create_dir_all(&dir).unwrap();
        for name in ["log-0000000000000002", "log-000000000000000a", "log-2", "log-x", "snap"] {
            fs::write(dir.join(name), b"").unwrap();
        }
        fs::write(snapshot_path(&dir, Zxid::new(1, 2)), b"").unwrap();
        let serials: Vec<u64> =
            list_segments(&dir).unwrap().iter().map(|segment| segment.0).collect();
        assert_eq!(serials, [2, 10]);
        assert_eq!(list_snapshots(&dir).unwrap()[0].0, Zxid::new(1, 2));
    }
}
