//! Copies the data of a running or stopped server into a backup that a server can start from.
//!
//! The source is read without a lock, up to a committed zxid. If the server purges files in the
//! meantime, the read is retried. The copy is read back and verified before it gets its final name,
//! so a backup with that name is always complete.

use std::fs;
use std::io::{self, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};

use zk_core::start::count_client_znodes;
use zk_core::{Config, LoadedState};
use zk_wire::Zxid;

use super::state_export::{load_snapshot, write_state};
use super::stored_state::{self, BACKUP_PREFIX, StoredState, is_backup_name, newest_time_ms};
use crate::disk::apache::export::ExportDirectory;
use crate::disk::directory::identity::DirectoryIdentity;
use crate::disk::directory::paths::{DataPaths, timestamped_name};
use crate::disk::error::{DiskError, IoErrorContext, Result};
use crate::disk::files::create_dirs;
use crate::disk::recovery::recover::has_never_caught_up;
use crate::disk::recovery::restore;
use crate::sys::file::{space, sync_dir};

/// The name prefix of a backup that is still being written or is being removed.
const UNFINISHED_PREFIX: &str = ".unfinished-";

/// The name prefix of a backup of an earlier state. It differs from the usual prefix so that such a
/// backup is never mistaken for the latest one.
const PAST_PREFIX: &str = "past-";

/// The source, destination and retention settings of a backup.
#[derive(Clone, Debug)]
pub struct BackupOptions<'a> {
    pub data_dir: &'a Path,
    pub log_dir: &'a Path,
    /// The last transaction that is known to be committed, or `None` to copy the entire log.
    pub through: Option<Zxid>,
    /// The directory that contains the backups.
    pub to: &'a Path,
    /// The number of backups to keep (at least 1), or `None` to keep all of them.
    pub keep: Option<usize>,
    /// The current Unix time, which becomes part of the backup's name.
    pub now_ms: i64,
    /// Whether a serving server has confirmed that the data is up to date. Only a standalone server
    /// is up to date without that.
    pub is_confirmed: bool,
}

/// A summary of a completed backup.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BackupSummary {
    /// The backup's directory, which can be used as a `dataDir`.
    pub path: PathBuf,
    /// The last transaction in the backup.
    pub zxid: Zxid,
    pub znodes: usize,
    /// Older backups that were removed.
    pub removed: Vec<PathBuf>,
    /// The server ID, if the server was a member of an ensemble.
    pub member_id: Option<i64>,
}

/// Backs up the latest state, or `past` if it is given, and then removes the oldest backups in
/// excess of `options.keep`.
///
/// The backup of a member that may be outdated removes nothing, and is dated by its newest
/// transaction. It therefore ranks below any backup with newer data.
///
/// # Errors
/// Fails if the source is unreadable or inconsistent, or if the copy cannot be written and read
/// back. Older backups are kept in that case.
pub fn write_backup(
    options: &BackupOptions<'_>,
    past: Option<StoredState>,
    config: &Config,
) -> Result<BackupSummary> {
    let prefix = if past.is_some() { PAST_PREFIX } else { BACKUP_PREFIX };
    let may_be_outdated = past.is_none() && !options.is_confirmed;
    let (StoredState { recovered, last_txn, .. }, member_id) = load_source(options, past, config)?;
    let outdated_ms = (may_be_outdated && member_id.is_some())
        .then(|| newest_time_ms(&recovered, last_txn.as_deref()).clamp(0, options.now_ms));
    let zxid = recovered.tree.last_zxid();
    create_dirs(options.to).context("create", options.to)?;
    clear_unfinished(options.to);

    let time_ms = outdated_ms.unwrap_or(options.now_ms);
    let name = format!("{}-{:x}", timestamped_name(prefix, time_ms), zxid.0);
    let path = options.to.join(&name);
    let znodes = recovered.tree.len();
    if path.is_dir() {
        // An existing backup with the same timestamp and zxid should already contain this state.
        check_copy(&path, recovered, || load_snapshot(&path, config))?;
    } else {
        check_space(options, &recovered)?;
        let staging = options.to.join(format!("{UNFINISHED_PREFIX}{}-{name}", std::process::id()));
        let _cleanup = UnfinishedBackup(&staging);
        let export = ExportDirectory::create(&staging, zxid).context("write", &staging)?;
        let file = export.snapshot_file().context("write", &staging)?;
        write_state(&recovered, false, &file).context("write", &staging)?;
        let finished = export.finish(&file, last_txn.as_deref(), recovered.epochs, member_id);
        finished.context("write", &staging)?;
        check_copy(&staging, recovered, || load_snapshot(&staging, config))?;
        if let Some(time_ms) = outdated_ms {
            // Checks of a backup's age look at this time.
            let modified = UNIX_EPOCH + Duration::from_millis(time_ms.unsigned_abs());
            let dated = fs::File::open(&staging).and_then(|dir| dir.set_modified(modified));
            dated.context("set the time of", &staging)?;
        }
        fs::rename(&staging, &path).context("rename the new backup to", &path)?;
    }
    sync_dir(options.to).context("sync", options.to)?;

    let removed = match options.keep {
        Some(keep) if outdated_ms.is_none() => prune(options.to, keep, &name)?,
        _ => Vec::new(),
    };
    Ok(BackupSummary { path, zxid, znodes, removed, member_id })
}

/// A guard that removes the staging directory if the backup fails before it is renamed.
struct UnfinishedBackup<'a>(&'a Path);

impl Drop for UnfinishedBackup<'_> {
    fn drop(&mut self) {
        // If the removal fails, the next backup tries again.
        let _ = fs::remove_dir_all(self.0);
    }
}

struct ByteCounter(u64);

impl Write for ByteCounter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0 += bytes.len() as u64;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Returns the size of `state` as a snapshot in ZooKeeper's format.
pub fn snapshot_bytes(state: &LoadedState) -> io::Result<u64> {
    let mut counter = ByteCounter(0);
    write_state(state, false, &mut counter)?;
    Ok(counter.0)
}

/// Rejects a backup that would fill the server's own volume, because the server would then purge
/// its history to free disk space.
fn check_space(options: &BackupOptions<'_>, state: &LoadedState) -> Result<()> {
    let device = |dir: &Path| dir.metadata().ok().map(|metadata| metadata.dev());
    if ![options.data_dir, options.log_dir].map(device).contains(&device(options.to)) {
        return Ok(());
    }

    // Some file systems report no size.
    let Ok((free_bytes, 1..)) = space(options.to) else { return Ok(()) };
    let needed = snapshot_bytes(state).context("write", options.to)?;
    if needed <= free_bytes {
        return Ok(());
    }
    let reason = format!(
        "the backup needs {needed} bytes, but the server's volume has only {free_bytes} free; \
         use another volume"
    );
    Err(io::Error::new(io::ErrorKind::StorageFull, reason)).context("write a backup to", options.to)
}

/// Writes a backup to `out` as a single file, in the same format as `zkctl backup`. The backup is
/// verified in memory before anything is written.
pub fn stream_backup(
    options: &BackupOptions<'_>,
    past: Option<StoredState>,
    config: &Config,
    out: &mut dyn Write,
) -> Result<BackupSummary> {
    let (StoredState { recovered, .. }, member_id) = load_source(options, past, config)?;
    let zxid = recovered.tree.last_zxid();
    let znodes = recovered.tree.len();
    let path = options.to;
    let mut bytes = Vec::new();
    write_state(&recovered, config.digest_enabled, &mut bytes).context("write", path)?;
    check_copy(path, recovered, || {
        restore::load(&bytes[..], config)
            .map_err(|error| DiskError::Replay { path: path.to_owned(), detail: error.to_string() })
    })?;

    out.write_all(&bytes).and_then(|()| out.flush()).context("write the backup to", path)?;
    Ok(BackupSummary { path: path.to_owned(), zxid, znodes, removed: Vec::new(), member_id })
}

/// Loads the backup with `load`, and checks that it matches `original`.
fn check_copy(
    dir: &Path,
    original: LoadedState,
    load: impl FnOnce() -> Result<LoadedState>,
) -> Result<()> {
    // The closure consumes each state, so that only one tree is in memory at a time.
    let summary =
        |state: LoadedState| (state.tree.digest(), state.tree.len(), state.sessions.len());
    let expected = summary(original);
    if summary(load()?) != expected {
        return Err(DiskError::refused(
            format!("the backup in {} does not match the source data", dir.display()),
            "check the backup disk; older backups are unchanged",
        ));
    }
    Ok(())
}

/// Returns the state to back up, and the server's ID if it is an ensemble member.
fn load_source(
    options: &BackupOptions<'_>,
    past: Option<StoredState>,
    config: &Config,
) -> Result<(StoredState, Option<i64>)> {
    let paths = DataPaths::new(options.data_dir, Some(options.log_dir));
    let Some(identity) = DirectoryIdentity::load(&paths.identity_path())? else {
        return Err(DiskError::refused(
            format!("{} contains no zk-agent data", options.data_dir.display()),
            "specify the configuration file of a server that has been started before",
        ));
    };
    let stored = match past {
        Some(past) => past,
        None => {
            let stored = stored_state::load_directories(&paths, options.through, config)?
                .require_complete()?;
            if identity.is_member() {
                check_caught_up(&stored.recovered)?;
            }
            stored
        }
    };
    Ok((stored, (identity.server_id > 0).then_some(identity.server_id)))
}

/// Rejects the state of a new or emptied member, which would displace the good backups.
fn check_caught_up(state: &LoadedState) -> Result<()> {
    let last = state.tree.last_zxid();
    let is_from_standalone = last.epoch() == 0 && count_client_znodes(&state.tree) > 0;
    if is_from_standalone || !has_never_caught_up(state.epochs, last) {
        return Ok(());
    }
    Err(DiskError::refused(
        "this member has never caught up with a leader, so its data is empty or incomplete".into(),
        "back up another member, or try again when this one has joined a quorum",
    ))
}

fn names(dir: &Path) -> io::Result<Vec<String>> {
    let mut names = Vec::new();
    for entry in fs::read_dir(dir)? {
        names.extend(entry?.file_name().into_string().ok());
    }
    names.sort();
    Ok(names)
}

/// Removes all but the newest `keep` backups. `new_backup` is never removed.
fn prune(dir: &Path, keep: usize, new_backup: &str) -> Result<Vec<PathBuf>> {
    let all = names(dir).context("list", dir)?;
    let backups: Vec<&String> = all.iter().filter(|name| is_backup_name(name)).collect();
    let mut removed = Vec::new();
    for name in &backups[..backups.len().saturating_sub(keep.max(1))] {
        if *name == new_backup {
            continue;
        }
        let path = dir.join(name);
        // Rename first, so that an interrupted removal does not leave a partial backup under a
        // valid name.
        let renamed = dir.join(format!("{UNFINISHED_PREFIX}{}-{name}", std::process::id()));
        fs::rename(&path, &renamed).context("remove", &path)?;
        fs::remove_dir_all(&renamed).context("remove", &renamed)?;
        removed.push(path);
    }
    Ok(removed)
}

/// Removes the unfinished backups of processes that have exited. A backup that another process is
/// still writing is left alone.
fn clear_unfinished(dir: &Path) {
    for name in names(dir).unwrap_or_default() {
        let pid = name.strip_prefix(UNFINISHED_PREFIX).and_then(|rest| rest.split('-').next());
        let Some(pid) = pid.and_then(|pid| pid.parse::<u32>().ok()) else { continue };
        if pid == std::process::id() || !Path::new(&format!("/proc/{pid}")).exists() {
            // A failure only costs disk space.
            let _ = fs::remove_dir_all(dir.join(name));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_backups_look_like_one() {
        assert!(is_backup_name("zk-20260706T100101Z-700000003"));
        for other in
            ["zk-20260706T100101Z-", "zk-2026", "zk-20260706T100101Z", "version-2", "zk-agent"]
        {
            assert!(!is_backup_name(other), "{other}");
        }
    }

    #[test]
    fn the_oldest_go_and_nothing_else() {
        let temp = tempfile::tempdir().unwrap();
        let dir = temp.path();
        let name = |day: u32| format!("zk-202607{day:02}T000000Z-{day:x}");
        for day in 1..=5 {
            fs::create_dir_all(dir.join(name(day)).join("version-2")).unwrap();
        }
        fs::create_dir_all(dir.join("a-2019")).unwrap();
        fs::create_dir_all(dir.join(format!("{UNFINISHED_PREFIX}4294967294-x"))).unwrap();
        clear_unfinished(dir);
        // Simulate a clock that went backward, so that the new backup sorts as the oldest.
        let removed = prune(dir, 2, &name(1)).unwrap();
        assert_eq!(removed, [dir.join(name(2)), dir.join(name(3))]);
        assert_eq!(names(dir).unwrap(), ["a-2019".to_owned(), name(1), name(4), name(5)]);
    }
}
