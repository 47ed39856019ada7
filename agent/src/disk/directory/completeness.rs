//! Checks that a server's files are complete, so that it never starts with partial data. This
//! module does not modify any file.
//!
//! The checks compare the contents of the directories, not their paths. They cannot detect that all
//! directories were emptied, or that all were restored to the same earlier point in time.

use std::path::Path;

use zk_wire::Zxid;

use super::identity::DirectoryIdentity;
use super::log_extent::{EXTENT, GENERATION, LogExtentRecord, WAS_CUT, generation_of, mount_depth};
use super::paths::{
    DataPaths, EPOCHS, IDENTITY, LOCK, LOG_PREFIX, REWRITE, SNAPSHOT_PREFIX, is_guarded,
};
use crate::disk::error::{DiskError, Result};
use crate::disk::files::{exists, file_names};

/// The name of the marker file that exists in every affected directory during a move.
pub const MOVING: &str = zk_config::stored_data::AGENT_GUARD;

const MOVE: &str = "`zk-agent move-data --config FILE";

fn has_prefix(names: &[String], prefix: &str) -> bool {
    names.iter().any(|name| name.starts_with(prefix))
}

fn refuse(detail: String, remedy: String) -> Result<()> {
    Err(DiskError::Inconsistent { detail, remedy })
}

/// Fails if a move into or out of these directories is unfinished.
pub(crate) fn check_no_move(paths: &DataPaths) -> Result<()> {
    let is_marked = |dir: &Path| Result::Ok(exists(&dir.join(MOVING))? && !is_guarded(dir));
    if !is_marked(&paths.data)? && !is_marked(&paths.logs)? {
        return Ok(());
    }
    let detail = format!("a data move involving {} was interrupted", paths.data_dir.display());
    refuse(
        detail,
        format!(
            "repeat {MOVE}` with the new settings, or with the old settings to revert the move"
        ),
    )
}

/// Checks that neither directory is missing, unexpectedly empty, outdated or from another server.
pub fn check_directories(paths: &DataPaths) -> Result<()> {
    check_no_move(paths)?;
    let data = file_names(&paths.data)?;
    let logs = file_names(&paths.logs)?;
    let extent = LogExtentRecord::load(&paths.data)?;
    let is_split = paths.has_separate_log();
    let Some(identity) = DirectoryIdentity::load(&paths.identity_path())? else {
        let was_used = [SNAPSHOT_PREFIX, LOG_PREFIX].iter().any(|prefix| has_prefix(&data, prefix))
            || [LOG_PREFIX, IDENTITY].iter().any(|prefix| has_prefix(&logs, prefix))
            || extent.is_some_and(|extent| extent.has_log);
        return if was_used { refuse_missing_data(paths) } else { check_not_inner_dir(paths) };
    };

    let path = paths.logs.join(IDENTITY);
    if is_split
        && DirectoryIdentity::load(&path)?
            .is_some_and(|log_identity| log_identity.directory_id != identity.directory_id)
    {
        let detail = "these logs belong to another data directory; set the right dataLogDir".into();
        return Err(DiskError::InvalidMetadata { path, detail });
    }

    let has_data_files =
        |names| [EXTENT, SNAPSHOT_PREFIX, EPOCHS].iter().any(|prefix| has_prefix(names, prefix));
    if has_data_files(&logs) && !has_data_files(&data) && has_prefix(&data, LOG_PREFIX) {
        let detail = format!(
            "dataDir {} contains the log, and dataLogDir contains the other data files",
            paths.data_dir.display()
        );
        return refuse(detail, "swap the two settings".into());
    }
    if has_prefix(&logs, GENERATION) && !has_prefix(&data, EXTENT) {
        return refuse_missing_data(paths);
    }

    let is_rewritten = has_prefix(&data, REWRITE);
    let had_log = match &extent {
        Some(extent) => extent.has_log,
        // Older releases created a segment at first startup, unless the import of ZooKeeper's files
        // failed.
        None if is_rewritten || has_prefix(&logs, "cut-log-") => false,
        None => {
            has_data_files(&data)
                || identity.imported_zxid.is_some()
                || file_names(&paths.zookeeper_data)?.is_empty()
        }
    };
    if had_log && !has_prefix(&logs, LOG_PREFIX) && !has_prefix(&logs, WAS_CUT) {
        let previous_dir = has_prefix(&data, LOG_PREFIX).then_some(paths.data_dir.as_path());
        let previous_dir =
            extent.as_ref().and_then(|extent| extent.log_dir.as_deref()).or(previous_dir);
        return refuse_missing_log(
            paths,
            previous_dir.filter(|previous_dir| *previous_dir != paths.log_dir),
        );
    }

    match (extent, generation_of(&paths.logs)?) {
        (Some(extent), Some(generation)) if generation != extent.generation && !is_rewritten => {
            refuse(
                format!(
                    "the log in {} does not match the snapshots in {}: one of them is an old copy",
                    paths.logs.display(),
                    paths.data.display()
                ),
                format!(
                    "set dataDir and dataLogDir to the values used at the last startup; {}",
                    lost_files_remedy(paths)
                ),
            )
        }
        _ => Ok(()),
    }
}

/// Returns whether the only problem is an empty `dataLogDir` at its usual path, which happens when
/// the log disk is replaced.
pub fn has_new_log_disk(paths: &DataPaths) -> Result<bool> {
    let extent = LogExtentRecord::load(&paths.data)?.unwrap_or_default();
    if !extent.has_log {
        return Ok(false);
    }
    let Some(recorded) = extent.log_dir else { return Ok(false) };
    let Some(identity) = DirectoryIdentity::load(&paths.identity_path())? else {
        return Ok(false);
    };
    // An interrupted repair may already have written the identity file to the new disk.
    let log_identity = DirectoryIdentity::load(&paths.logs.join(IDENTITY))?;
    Ok(std::path::absolute(&paths.log_dir).is_ok_and(|path| path == recorded)
        && mount_depth(&recorded) >= extent.mount_depth
        && file_names(&paths.logs)?.iter().all(|name| name == LOCK || name == IDENTITY)
        && log_identity
            .is_none_or(|log_identity| log_identity.directory_id == identity.directory_id)
        && !exists(&paths.data.join(MOVING))?)
}

/// Fails if `dataDir` points to the `zk-agent` subdirectory instead of its parent.
fn check_not_inner_dir(paths: &DataPaths) -> Result<()> {
    if !matches!(DirectoryIdentity::load(&paths.data_dir.join(IDENTITY)), Ok(Some(_))) {
        return Ok(());
    }
    refuse(
        format!(
            "{} contains a server's data files directly instead of in a subdirectory",
            paths.data_dir.display()
        ),
        format!("correct dataDir, or move the files into {}", paths.data.display()),
    )
}

fn refuse_missing_data(paths: &DataPaths) -> Result<()> {
    refuse(
        format!(
            "the `identity` or `extent` file is missing from {}, but {} contains files from an \
             earlier run",
            paths.data.display(),
            paths.logs.display()
        ),
        format!(
            "mount or correct dataDir. If you changed that setting, run {MOVE} --from \
             OLD_DATADIR`. To start without any data, run `zk-agent set-aside --config FILE`; {}",
            lost_files_remedy(paths)
        ),
    )
}

fn refuse_missing_log(paths: &DataPaths, previous_dir: Option<&Path>) -> Result<()> {
    let (place, option) = match previous_dir {
        Some(previous_dir) => (format!(" in {}", previous_dir.display()), ""),
        None => (String::new(), " --from-log OLD_DATALOGDIR"),
    };
    refuse(
        format!("{} holds no log, but this server had one{place}", paths.logs.display()),
        format!(
            "mount or correct dataLogDir. If you changed that setting, run {MOVE}{option}`; {}",
            lost_files_remedy(paths)
        ),
    )
}

/// Returns the advice for an operator who cannot restore the missing files.
pub fn lost_files_remedy(paths: &DataPaths) -> String {
    format!(
        "if the files are lost, run `zkctl cluster replace` on a member, or continue with only \
         this server's remaining data: `zk-agent recover --config FILE --from {}`",
        paths.data_dir.display()
    )
}

/// Returns the zxid that the stored data must reach. If the server is running, call this before
/// reading the log.
pub fn stored_zxid(paths: &DataPaths) -> Result<Zxid> {
    if exists(&paths.logs.join(WAS_CUT))? || exists(&paths.data.join(REWRITE))? {
        return Ok(Zxid::ZERO);
    }
    Ok(LogExtentRecord::load(&paths.data)?.unwrap_or_default().zxid)
}

/// Checks that the loaded data, which ends at `last`, reaches the [`stored_zxid`].
///
/// `saw_damage` means that the missing transactions may have been in a damaged record or snapshot.
pub fn check_end(paths: &DataPaths, last: Zxid, stored: Zxid, saw_damage: bool) -> Result<()> {
    if last >= stored {
        return Ok(());
    }
    let reason = if saw_damage {
        "are damaged"
    } else {
        "are missing, or the log is an old copy, which can happen if a running server's files \
         were copied"
    };
    let detail = format!(
        "this server has stored transactions up to {stored}, but its snapshots and the log in {} \
         end at {last}: files {reason}",
        paths.logs.display()
    );
    let remedy = format!(
        "restore the correct files, or fix dataLogDir. If an earlier release has run here after a \
         downgrade, remove only the `extent` and `generation` files; {}",
        lost_files_remedy(paths)
    );
    if saw_damage { Err(DiskError::Damaged { detail, remedy }) } else { refuse(detail, remedy) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unmounted_log_disk_is_not_a_new_one() {
        let home = tempfile::tempdir().unwrap();
        let paths = DataPaths::new(&home.path().join("data"), Some(&home.path().join("log")));
        for dir in [&paths.data, &paths.logs] {
            std::fs::create_dir_all(dir).unwrap();
        }
        DirectoryIdentity::generate(1, 0).save(&paths.identity_path()).unwrap();
        LogExtentRecord::start_generation(&paths, Zxid(1), true).unwrap();
        std::fs::remove_dir_all(&paths.logs).unwrap();
        assert!(has_new_log_disk(&paths).unwrap());

        let mut extent = LogExtentRecord::load(&paths.data).unwrap().unwrap();
        extent.mount_depth += 1;
        extent.save(&paths.data).unwrap();
        assert!(!has_new_log_disk(&paths).unwrap());
    }
}
