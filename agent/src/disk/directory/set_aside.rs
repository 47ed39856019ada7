//! Sets a server's data aside, and optionally installs new files in its place.
//!
//! The old files move into `zk-agent/aside-TIME/` under their own directory, so they stay on the
//! same filesystem. The server never deletes them. The intent is first saved in the `set-aside`
//! file, so that the next process to lock the directory can finish an interrupted operation.

use std::fs;
use std::os::unix::fs::{DirBuilderExt, symlink};
use std::path::{Path, PathBuf};

use zk_config::stored_data::ZOOKEEPER_GUARD;

use super::identity::{MetadataFields, append_checksum, read_metadata_file, replace_file};
use super::log_extent::{LogExtentRecord, generation_of};
use super::paths::{
    AGENT_DIR, DataPaths, LOCK, LOG_PREFIX, SPARE_PREFIX, ZOOKEEPER_DIR, parse_file_number,
    timestamped_name,
};
use crate::disk::error::{IoErrorContext, Result};
use crate::disk::files::{exists, file_names, make_dir, move_all, remove};

const PREFIX: &str = "aside-";
const INTENT: &str = "set-aside";
/// The directory in which new files are staged before they are installed.
pub const PREPARED: &str = "prepared";
const TITLE: &str = "zk-agent set-aside";
const REMEDY: &str = "remove the file, and repeat the command that was interrupted";

/// Sets aside all of a server's data except `myid`.
///
/// Returns the subdirectory of `data_dir` that contains the old files, or `None` if there were no
/// files. The files in `log_dir` move to a subdirectory of `log_dir` with the same name.
///
/// # Errors
/// Returns [`DiskError::Locked`](crate::disk::DiskError::Locked) if the directory is in use, even
/// by this process.
pub fn set_aside(data_dir: &Path, log_dir: Option<&Path>, wall_ms: i64) -> Result<Option<PathBuf>> {
    let paths = DataPaths::new(data_dir, log_dir);
    let _locks = paths.lock()?;
    let earlier = finish(&paths)?;
    Ok(swap_data(&paths, wall_ms, |_| Ok(()))?.or(earlier))
}

/// Sets the data aside and installs the files that `prepare` writes to the given staging directory.
///
/// The caller must have locked the directories and finished any earlier operation.
pub(crate) fn swap_data(
    paths: &DataPaths,
    wall_ms: i64,
    prepare: impl FnOnce(&Path) -> Result<()>,
) -> Result<Option<PathBuf>> {
    paths.check_not_replaced()?;
    super::completeness::check_no_move(paths)?;
    let prepared = paths.data.join(PREPARED);
    if exists(&prepared)? {
        fs::remove_dir_all(&prepared).context("remove", &prepared)?;
    }
    // Spares contain nothing that the old data needs, and the new data may need their space.
    for name in file_names(&paths.logs)? {
        if parse_file_number(&name, SPARE_PREFIX).is_some() {
            remove(&paths.logs.join(name))?;
        }
    }
    make_dir(&prepared)?;
    prepare(&prepared)?;
    save_intent(paths, paths.unused_timestamp(PREFIX, wall_ms), "out")?;
    finish(paths)
}

fn save_intent(paths: &DataPaths, time_ms: i64, step: &str) -> Result<()> {
    replace_file(
        &paths.data.join(INTENT),
        &append_checksum(format!("{TITLE}\ntime_ms={time_ms}\nstep={step}\n")),
    )
}

/// Returns whether an operation to set the data aside was interrupted.
pub fn is_unfinished(paths: &DataPaths) -> Result<bool> {
    exists(&paths.data.join(INTENT))
}

/// Carries out the saved intent, if any, and returns the directory that received the old files. The
/// caller must have locked the directories.
pub(crate) fn finish(paths: &DataPaths) -> Result<Option<PathBuf>> {
    let path = paths.data.join(INTENT);
    let Some(text) = read_metadata_file(&path)? else { return Ok(None) };
    let fields = MetadataFields::parse(&path, &text, TITLE, REMEDY)?;
    let time_ms = fields.number("time_ms", 10)?;
    let [data, logs] =
        [&paths.data, &paths.logs].map(|dir| dir.join(timestamped_name(PREFIX, time_ms)));

    if fields.get("step") == Some("out") {
        for (agent_dir, zookeeper_dir, aside) in [
            (&paths.logs, &paths.zookeeper_logs, &logs),
            (&paths.data, &paths.zookeeper_data, &data),
        ] {
            // Without its guard, ZooKeeper could start empty in this directory.
            let is_data = |name: &str| name != ZOOKEEPER_GUARD;
            if file_names(zookeeper_dir)?.iter().any(|name| is_data(name)) {
                make_dir(aside)?;
            }
            move_all(zookeeper_dir, &aside.join(ZOOKEEPER_DIR), is_data)?;
            // A mount point or a guarded directory cannot be removed, but it holds no data now.
            let _ = fs::remove_dir(zookeeper_dir);
            move_all(agent_dir, aside, |name| name != LOCK && name != INTENT)?;
        }
        // The `initialize` file would let the member vote immediately, although it has no data.
        move_all(&paths.log_dir, &logs, |name| name == "initialize")?;
        save_intent(paths, time_ms, "in")?;
    }

    let prepared = paths.data.join(PREPARED);
    if exists(&prepared)? {
        move_all(&prepared, &paths.data, |_| true)?;
        fs::remove_dir(&prepared).context("remove", &prepared)?;
    }
    remove(&path)?;
    Ok([data, logs].into_iter().find(|aside| aside.is_dir()))
}

/// The files that a data directory will contain once an interrupted operation is finished.
///
/// Those files may be spread over two directories, so a temporary directory links to them.
pub(crate) struct FinishedView {
    pub paths: DataPaths,
}

impl FinishedView {
    /// Builds the view without modifying the data directory. Returns `None` if no operation is
    /// unfinished.
    pub fn build(paths: &DataPaths, wall_ms: i64) -> Result<Option<FinishedView>> {
        let intent = paths.data.join(INTENT);
        let Some(text) = read_metadata_file(&intent)? else { return Ok(None) };
        let data = paths.data.canonicalize().context("find", &paths.data)?;
        let mut sources = vec![data.join(PREPARED)];
        if MetadataFields::parse(&intent, &text, TITLE, REMEDY)?.get("step") != Some("out") {
            sources.push(data);
        }

        let links = std::env::temp_dir().join(format!("zk-agent-{}-{wall_ms}", std::process::id()));
        fs::DirBuilder::new().mode(0o700).create(&links).context("create", &links)?;
        let view = FinishedView {
            paths: DataPaths {
                zookeeper_data: links.join(ZOOKEEPER_DIR),
                zookeeper_logs: links.join(ZOOKEEPER_DIR),
                logs: links.clone(),
                data: links,
                ..paths.clone()
            },
        };
        for source in sources {
            for name in file_names(&source)?.iter().filter(|name| *name != INTENT) {
                let link = view.paths.data.join(name);
                symlink(source.join(name), &link).context("create", &link)?;
            }
        }
        Ok(Some(view))
    }
}

impl Drop for FinishedView {
    fn drop(&mut self) {
        // Leftover links in the temporary directory are harmless.
        let _ = fs::remove_dir_all(&self.paths.data);
    }
}

/// Finds the separate log directory that belongs to a data directory or an `aside-TIME` directory.
pub fn log_dir_of(dir: &Path) -> Option<PathBuf> {
    let data = DataPaths::for_reading(dir, None).data.canonicalize().ok()?;
    if file_names(&data).ok()?.iter().any(|name| name.starts_with(LOG_PREFIX)) {
        return None;
    }
    let extent = LogExtentRecord::load(&data).ok()??;
    let logs = extent.log_dir?.join(AGENT_DIR);
    let has_same_generation =
        |dir: &PathBuf| generation_of(dir).ok() == Some(Some(extent.generation));
    [logs.join(data.file_name()?), logs].into_iter().find(has_same_generation)
}

#[cfg(test)]
mod tests {
    use zk_config::stored_data::AGENT_GUARD;

    use super::*;

    #[test]
    fn zookeepers_files_are_set_aside_but_their_guard_stays() {
        let temp = tempfile::tempdir().unwrap();
        let zookeeper = temp.path().join(ZOOKEEPER_DIR);
        fs::create_dir_all(zookeeper.join(ZOOKEEPER_GUARD)).unwrap();
        assert_eq!(set_aside(temp.path(), None, 0).unwrap(), None, "a guard is not data");

        fs::write(zookeeper.join("log.1"), "").unwrap();
        let aside = set_aside(temp.path(), None, 0).unwrap().unwrap();
        assert!(zookeeper.join(ZOOKEEPER_GUARD).is_dir() && !zookeeper.join("log.1").exists());
        assert_eq!(file_names(&aside.join(ZOOKEEPER_DIR)).unwrap(), ["log.1"]);
    }

    #[test]
    fn a_rollback_guard_is_not_set_aside() {
        let temp = tempfile::tempdir().unwrap();
        let guard = temp.path().join(AGENT_DIR).join(AGENT_GUARD);
        fs::create_dir_all(&guard).unwrap();
        let error = set_aside(temp.path(), None, 0).unwrap_err().to_string();
        assert!(error.contains("rolled back to ZooKeeper"), "{error}");
        assert!(guard.is_dir());
    }
}
