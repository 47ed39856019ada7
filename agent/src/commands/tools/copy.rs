//! Copies the data of a running or stopped server into a directory that a server can start from.
//!
//! Only reads, takes no lock, and stops at a committed zxid. It starts again if files are purged
//! meanwhile. The copy is read back and compared before it gets its final name, so that name means
//! it is complete.

use std::fs;
use std::io::{self, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use zk_core::{Config, Recovered};
use zk_wire::Zxid;

use super::state::{load_snapshot, write_state};
use super::stored::{self, PREFIX, Stored, is_backup};
use crate::disk::apache::export::Export;
use crate::disk::directory::folders::{Folders, dated};
use crate::disk::directory::identity::Identity;
use crate::disk::error::{Context, DiskError, Result};
use crate::disk::files::create_dirs;
use crate::disk::recovery::restore;
use crate::sys::file::{space, sync_dir};

/// The prefix of a directory that is incomplete, or about to be removed.
const UNFINISHED_PREFIX: &str = ".unfinished-";

/// A backup of a past state has another prefix, so that it is never taken for the newest one.
const PAST_PREFIX: &str = "past-";

/// What to copy, and where to.
#[derive(Clone, Debug)]
pub struct Wanted<'a> {
    /// As in zoo.cfg.
    pub data_dir: &'a Path,
    /// As in zoo.cfg.
    pub log_dir: &'a Path,
    /// The newest txn that is known to be committed; `None` copies the whole log.
    pub through: Option<Zxid>,
    /// Where backups are.
    pub to: &'a Path,
    /// Backups that stay, at least 1; `None` for all.
    pub keep: Option<usize>,
    /// Goes into the name, in ms since 1970.
    pub now_ms: i64,
}

/// A finished backup.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Backup {
    /// The directory, for `dataDir`.
    pub path: PathBuf,
    /// The newest txn in it.
    pub zxid: Zxid,
    pub znodes: usize,
    /// Older backups that were removed.
    pub removed: Vec<PathBuf>,
    /// The server id, if the server was a member of an ensemble.
    pub member: Option<i64>,
}

/// Makes a backup of the newest state or of a `past` one, and removes the oldest ones beyond `keep`.
///
/// # Errors
/// When the files cannot be read or contradict themselves, or the copy cannot be written or read back;
/// older backups stay then.
pub fn backup(options: &Wanted<'_>, past: Option<Stored>, config: &Config) -> Result<Backup> {
    let prefix = if past.is_some() { PAST_PREFIX } else { PREFIX };
    let (Stored { recovered, txn, .. }, member) = load_source(options, past, config)?;
    let zxid = recovered.tree.last_zxid();
    create_dirs(options.to).context("make", options.to)?;
    clear_unfinished(options.to);

    let name = format!("{}-{:x}", dated(prefix, options.now_ms), zxid.0);
    let path = options.to.join(&name);
    let znodes = recovered.tree.len();
    if path.is_dir() {
        // A backup of the same second and the same zxid must hold this state already.
        check_copy(&path, recovered, || load_snapshot(&path, config))?;
    } else {
        check_space(options, &recovered)?;
        let staging = options.to.join(format!("{UNFINISHED_PREFIX}{}-{name}", std::process::id()));
        let _cleanup = UnfinishedBackup(&staging);
        let export = Export::create(&staging, zxid).context("write", &staging)?;
        let file = export.snapshot_file().context("write", &staging)?;
        write_state(&recovered, false, &file).context("write", &staging)?;
        let finished = export.finish(&file, txn.as_deref(), recovered.epochs, member);
        finished.context("write", &staging)?;
        check_copy(&staging, recovered, || load_snapshot(&staging, config))?;
        fs::rename(&staging, &path).context("rename the new backup to", &path)?;
    }
    sync_dir(options.to).context("sync", options.to)?;

    let removed = match options.keep {
        Some(keep) => prune(options.to, keep, &name)?,
        None => Vec::new(),
    };
    Ok(Backup { path, zxid, znodes, removed, member })
}

/// Removes the directory of a backup that failed before it got its final name.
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

/// Refuses a backup that would fill the server's own volume, which would cost the server its history.
fn check_space(options: &Wanted<'_>, state: &Recovered) -> Result<()> {
    let device = |dir: &Path| dir.metadata().ok().map(|metadata| metadata.dev());
    if ![options.data_dir, options.log_dir].map(device).contains(&device(options.to)) {
        return Ok(());
    }

    // Some file systems report no size.
    let Ok((free_bytes, 1..)) = space(options.to) else { return Ok(()) };
    let mut needed = ByteCounter(0);
    write_state(state, false, &mut needed).context("write", options.to)?;
    if needed.0 <= free_bytes {
        return Ok(());
    }
    let reason = format!(
        "it needs {} bytes, and the server's volume has {free_bytes} free; use another volume",
        needed.0
    );
    Err(io::Error::new(io::ErrorKind::StorageFull, reason)).context("write a backup to", options.to)
}

/// Writes a backup to `out` as one file, like that of `zkctl backup`. It is checked in memory first.
///
/// # Errors
/// As [`backup`].
pub fn stream(
    options: &Wanted<'_>,
    past: Option<Stored>,
    config: &Config,
    out: &mut dyn Write,
) -> Result<Backup> {
    let (Stored { recovered, .. }, member) = load_source(options, past, config)?;
    let zxid = recovered.tree.last_zxid();
    let znodes = recovered.tree.len();
    let path = options.to;
    let mut bytes = Vec::new();
    write_state(&recovered, config.digest_enabled, &mut bytes).context("write", path)?;
    let refuse = |detail| DiskError::Replay { path: path.to_owned(), detail };
    check_copy(path, recovered, || restore::load(&bytes[..], config).map_err(refuse))?;

    out.write_all(&bytes).and_then(|()| out.flush()).context("write the backup to", path)?;
    Ok(Backup { path: path.to_owned(), zxid, znodes, removed: Vec::new(), member })
}

/// Reads the backup in `dir`, and compares it with the state that it must hold.
fn check_copy(
    dir: &Path,
    original: Recovered,
    load: impl FnOnce() -> Result<Recovered>,
) -> Result<()> {
    // This drops each state, so only one tree is in memory at a time.
    let summary = |state: Recovered| (state.tree.digest(), state.tree.len(), state.sessions.len());
    let expected = summary(original);
    if summary(load()?) != expected {
        return Err(refusal(
            format!("{} is not what was written", dir.display()),
            "check that disk; older backups are unchanged",
        ));
    }
    Ok(())
}

fn refusal(detail: String, remedy: &str) -> DiskError {
    DiskError::Refused { detail, remedy: remedy.to_owned() }
}

/// Returns the state, and the server's id if it is a member.
fn load_source(
    options: &Wanted<'_>,
    past: Option<Stored>,
    config: &Config,
) -> Result<(Stored, Option<i64>)> {
    let folders = Folders::new(options.data_dir, Some(options.log_dir));
    let Some(identity) = Identity::load(&folders.identity_path())? else {
        return Err(refusal(
            format!("{} holds no data of zk-agent", options.data_dir.display()),
            "name the settings of a server that has run",
        ));
    };
    let stored = match past {
        Some(past) => past,
        None => stored::of_folders(&folders, options.through, config)?.whole()?,
    };
    Ok((stored, (identity.server_id > 0).then_some(identity.server_id)))
}

fn names(dir: &Path) -> io::Result<Vec<String>> {
    let mut names = Vec::new();
    for entry in fs::read_dir(dir)? {
        names.extend(entry?.file_name().into_string().ok());
    }
    names.sort();
    Ok(names)
}

/// Removes the oldest backups, and never the one that was just made.
fn prune(dir: &Path, keep: usize, new_backup: &str) -> Result<Vec<PathBuf>> {
    let all = names(dir).context("list", dir)?;
    let backups: Vec<&String> = all.iter().filter(|name| is_backup(name)).collect();
    let mut removed = Vec::new();
    for name in &backups[..backups.len().saturating_sub(keep.max(1))] {
        if *name == new_backup {
            continue;
        }
        let path = dir.join(name);
        // Half a backup must not look like one, should this be interrupted.
        let renamed = dir.join(format!("{UNFINISHED_PREFIX}{}-{name}", std::process::id()));
        fs::rename(&path, &renamed).context("remove", &path)?;
        fs::remove_dir_all(&renamed).context("remove", &renamed)?;
        removed.push(path);
    }
    Ok(removed)
}

/// Removes unfinished directories of processes that have ended; another backup may be running.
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
        assert!(is_backup("zk-20260706T100101Z-700000003"));
        for other in
            ["zk-20260706T100101Z-", "zk-2026", "zk-20260706T100101Z", "version-2", "zk-agent"]
        {
            assert!(!is_backup(other), "{other}");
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
        // A clock that went back: the one just made is the oldest by its name.
        let removed = prune(dir, 2, &name(1)).unwrap();
        assert_eq!(removed, [dir.join(name(2)), dir.join(name(3))]);
        assert_eq!(names(dir).unwrap(), ["a-2019".to_owned(), name(1), name(4), name(5)]);
    }
}
