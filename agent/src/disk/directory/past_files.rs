//! Manages past files, which are snapshots and segments that a leader's snapshot has replaced. Only
//! the history feature and `zk-agent log` read them.
//!
//! ```text
//! past-<zxid>-snapshot-<zxid>     the first zxid is the last transaction known to be committed
//! past-<zxid>-log-<serial>
//! ```
//! These names prevent recovery, truncation and learner catch-up from mistaking the files for part
//! of the current log. Earlier releases ignore them.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use zk_wire::Zxid;

use super::layout::{list, spare_path};
use super::paths::{DataPaths, LOG_PREFIX, SNAPSHOT_PREFIX};
use crate::disk::error::{IoErrorContext, Result};
use crate::disk::files::{file_names, remove};
use crate::sys::file::sync_dir;

const PREFIX: &str = "past-";

/// The files that were replaced when a leader's snapshot was installed.
#[derive(Clone, Debug)]
pub struct SupersededFiles {
    /// The last transaction known to be committed. The files may also contain later, uncommitted
    /// transactions.
    pub through: Zxid,
    pub snapshots: Vec<(Zxid, PathBuf)>,
    pub segments: Vec<(u64, PathBuf)>,
}

fn prefix(through: Zxid) -> String {
    format!("{PREFIX}{:016x}-", through.0)
}

/// Splits the name of a past file into its last committed zxid and its original name.
pub fn parse_name(name: &str) -> Option<(Zxid, &str)> {
    let (digits, former) = name.strip_prefix(PREFIX)?.split_once('-')?;
    Some((Zxid(i64::from_str_radix(digits, 16).ok()?), former))
}

/// Lists the groups of past files, oldest first.
pub fn list_past(paths: &DataPaths) -> Result<Vec<SupersededFiles>> {
    let all = [file_names(&paths.data)?, file_names(&paths.logs)?].concat();
    let ends: BTreeSet<Zxid> = all.iter().filter_map(|name| Some(parse_name(name)?.0)).collect();
    let files_of = |through| {
        let snapshots = list(&paths.data, &(prefix(through) + SNAPSHOT_PREFIX))?;
        let snapshots = snapshots.into_iter().map(|(zxid, path)| (Zxid(zxid as i64), path));
        let segments = list(&paths.logs, &(prefix(through) + LOG_PREFIX))?;
        Ok(SupersededFiles { through, snapshots: snapshots.collect(), segments })
    };
    ends.into_iter().map(files_of).collect()
}

/// Renames a snapshot or segment to mark it as a past file. The caller must sync the directory.
pub(crate) fn keep_as_past(path: &Path, through: Zxid) -> Result<()> {
    let name = path.file_name().expect("a listed file has a name").to_string_lossy();
    fs::rename(path, path.with_file_name(prefix(through) + &name)).context("rename", path)
}

/// Removes all past files. Call this when the current data no longer descends from them.
pub(crate) fn remove_past(paths: &DataPaths) -> Result<()> {
    remove_all(list_past(paths)?)
}

/// Removes all past files to make space for a new log, and returns whether there were any.
///
/// The newest segment becomes a spare, because another program may take the freed space at once.
pub(crate) fn recycle_past(paths: &DataPaths) -> Result<bool> {
    let mut past = list_past(paths)?;
    let has_files = !past.is_empty();
    let newest = past.iter_mut().rev().find_map(|files| files.segments.pop());
    remove_all(past)?;
    if let Some((serial, path)) = newest {
        // The rename can fail on btrfs, where it needs free space.
        fs::rename(&path, spare_path(&paths.logs, serial)).or_else(|_| remove(&path))?;
        sync_dir(&paths.logs).context("sync", &paths.logs)?;
    }
    Ok(has_files)
}

fn remove_all(past: Vec<SupersededFiles>) -> Result<()> {
    for SupersededFiles { snapshots, segments, .. } in past {
        for (_, path) in snapshots {
            remove(&path)?;
        }
        for (_, path) in segments {
            remove(&path)?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::directory::layout::{list_segments, list_spares};
    use crate::disk::testing::{TestLog, recover_all};
    use crate::sys::file::DIRECTORY_SYNCS;

    #[test]
    fn recycling_leaves_one_spare_and_the_current_log() {
        let home = tempfile::tempdir().unwrap();
        let (dir, recovery, _) = recover_all(home.path()).unwrap();
        drop(TestLog::start(recovery));
        let current = list_segments(dir.logs()).unwrap();
        assert!(!recycle_past(dir.paths()).unwrap());

        for (through, name) in
            [(5, SNAPSHOT_PREFIX), (5, LOG_PREFIX), (9, LOG_PREFIX), (12, SNAPSHOT_PREFIX)]
        {
            let name = format!("{}{name}{through:016x}", prefix(Zxid(through)));
            fs::write(dir.data().join(name), "old").unwrap();
        }
        assert!(recycle_past(dir.paths()).unwrap());
        assert!(list_past(dir.paths()).unwrap().is_empty());
        assert_eq!(list_spares(dir.logs()).unwrap(), [spare_path(dir.logs(), 9)]);
        assert_eq!(list_segments(dir.logs()).unwrap(), current);
    }

    /// Goal: a power cut cannot bring back the old name of a segment that has a new header.
    #[test]
    fn the_rename_of_a_recycled_past_segment_is_synced() {
        let home = tempfile::tempdir().unwrap();
        let paths = DataPaths::new(home.path(), None);
        fs::create_dir_all(&paths.logs).unwrap();
        let name = format!("{}{LOG_PREFIX}{:016x}", prefix(Zxid(5)), 1);
        fs::write(paths.logs.join(name), "old").unwrap();
        let earlier_syncs = DIRECTORY_SYNCS.get();
        assert!(recycle_past(&paths).unwrap());
        assert_eq!(DIRECTORY_SYNCS.get(), earlier_syncs + 1);
    }
}
