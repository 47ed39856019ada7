//! Sets all data of a server aside, and puts prepared files in its place if there are any.
//!
//! The files move into `zk-agent/aside-TIME/` of their own directory, so they stay on their
//! filesystem. Nothing removes that folder. The intent is saved first in the file `set-aside`, and
//! the next process that locks the directory finishes it.

use std::fs;
use std::path::{Path, PathBuf};

use super::extent::{Extent, generation_of};
use super::folders::{APACHES, Folders, LOCK, LOG_PREFIX, OURS, dated};
use super::identity::{Fields, read, replace, seal};
use crate::disk::error::{Context, Result};
use crate::disk::files::{exists, make_dir, move_all, names, remove};

const PREFIX: &str = "aside-";
const INTENT: &str = "set-aside";
/// The folder of the new files, until they are in place.
pub const PREPARED: &str = "prepared";
const TITLE: &str = "zk-agent set-aside";
const REMEDY: &str = "remove the file, and repeat the command that was interrupted";

/// Leaves a server without data; `myid` stays. Returns the folder below `data_dir` that has the old
/// files, or `None` if there were none. Those of `log_dir` get a folder of the same name there.
///
/// # Errors
/// [`DiskError::Locked`] while the directory is open, also in this process.
pub fn set_aside(data_dir: &Path, log_dir: Option<&Path>, wall_ms: i64) -> Result<Option<PathBuf>> {
    let folders = Folders::new(data_dir, log_dir);
    let _locks = folders.lock()?;
    let earlier = finish(&folders)?;
    Ok(exchange(&folders, wall_ms, |_| Ok(()))?.or(earlier))
}

/// As [`set_aside`] in locked folders without an unfinished intent. `prepare` first writes the new
/// files into the folder that it gets.
pub(crate) fn exchange(
    folders: &Folders,
    wall_ms: i64,
    prepare: impl FnOnce(&Path) -> Result<()>,
) -> Result<Option<PathBuf>> {
    super::whole::check_no_move(folders)?;
    let prepared = folders.data.join(PREPARED);
    if exists(&prepared)? {
        fs::remove_dir_all(&prepared).context("remove", &prepared)?;
    }
    make_dir(&prepared)?;
    prepare(&prepared)?;
    save_intent(folders, folders.free_time(PREFIX, wall_ms), "out")?;
    finish(folders)
}

fn save_intent(folders: &Folders, time_ms: i64, step: &str) -> Result<()> {
    replace(&folders.data.join(INTENT), &seal(format!("{TITLE}\ntime_ms={time_ms}\nstep={step}\n")))
}

/// Whether an exchange was interrupted.
pub fn is_unfinished(folders: &Folders) -> Result<bool> {
    exists(&folders.data.join(INTENT))
}

/// Carries out the saved intent in locked folders. Returns the folder that has got old files.
pub(crate) fn finish(folders: &Folders) -> Result<Option<PathBuf>> {
    let path = folders.data.join(INTENT);
    let Some(text) = read(&path)? else { return Ok(None) };
    let fields = Fields::parse(&path, &text, TITLE, REMEDY)?;
    let time_ms = fields.number("time_ms", 10)?;
    let [data, logs] = [&folders.data, &folders.logs].map(|dir| dir.join(dated(PREFIX, time_ms)));

    if fields.get("step") == Some("out") {
        for (agent_dir, zookeeper_dir, aside) in [
            (&folders.logs, &folders.apache_logs, &logs),
            (&folders.data, &folders.apache_data, &data),
        ] {
            if !names(zookeeper_dir)?.is_empty() {
                make_dir(aside)?;
            }
            move_all(zookeeper_dir, &aside.join(APACHES), |_| true)?;
            // A mount point stays, and does no harm while it is empty.
            let _ = fs::remove_dir(zookeeper_dir);
            move_all(agent_dir, aside, |name| name != LOCK && name != INTENT)?;
        }
        // With this file the emptied member would vote at once.
        move_all(&folders.log_dir, &logs, |name| name == "initialize")?;
        save_intent(folders, time_ms, "in")?;
    }

    let prepared = folders.data.join(PREPARED);
    if exists(&prepared)? {
        move_all(&prepared, &folders.data, |_| true)?;
        fs::remove_dir(&prepared).context("remove", &prepared)?;
    }
    remove(&path)?;
    Ok([data, logs].into_iter().find(|aside| aside.is_dir()))
}

/// Finds the separate log of a data directory, or of a directory that was set aside in one.
pub fn log_dir_of(dir: &Path) -> Option<PathBuf> {
    let data = Folders::named(dir, None).data.canonicalize().ok()?;
    if names(&data).ok()?.iter().any(|name| name.starts_with(LOG_PREFIX)) {
        return None;
    }
    let extent = Extent::load(&data).ok()??;
    let logs = extent.log_dir?.join(OURS);
    let has_same_generation =
        |dir: &PathBuf| generation_of(dir).ok() == Some(Some(extent.generation));
    [logs.join(data.file_name()?), logs].into_iter().find(has_same_generation)
}
