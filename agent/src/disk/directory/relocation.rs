//! Moves the files of a stopped server to a new `dataDir` or `dataLogDir`.
//!
//! During a move, every directory contains a `moving` marker file that prevents a server from
//! starting. The marker in the new data directory is written first and removed last. The old
//! directories keep their `identity` files, so that a server with the old settings refuses to start
//! instead of starting empty.
//!
//! On a full disk, the marker is an empty file. An empty marker exists only while another directory
//! has a complete one.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::fs;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use super::completeness::{MOVING, check_directories};
use super::identity::{DirectoryIdentity, replace_file};
use super::layout::{list_segments, list_snapshots, remove_temporaries, shed_spares};
use super::log_extent::{EXTENT, GENERATION, LogExtentRecord, WAS_CUT};
use super::paths::{
    DataPaths, EPOCHS, IDENTITY, LOCK, LOG_PREFIX, SNAPSHOT_PREFIX, SPARE_PREFIX, is_same_dir, lock,
};
use super::set_aside;
use crate::disk::error::{DiskError, IoErrorContext, Result};
use crate::disk::files::{
    TEMPORARY_PREFIX, copy, copy_owner, exists, file_names, make_dir, move_all, remove,
};
use crate::sys::file::{space, sync_dir};

/// Moves the files to `new`. Returns their previous location, or `None` if they are already in
/// place.
///
/// `data_dir` is the old `dataDir`, if that setting has changed. `log_dir` is the old `dataLogDir`,
/// which defaults to the path recorded at the last startup.
///
/// # Errors
/// Fails if a server is running, the old directories are incomplete, or the new directories contain
/// other data.
pub fn move_data(
    new: &DataPaths,
    data_dir: Option<&Path>,
    log_dir: Option<&Path>,
) -> Result<Option<DataPaths>> {
    new.check_not_replaced()?;
    let unfinished = find_interrupted_move(new, data_dir, log_dir)?;
    let old = match unfinished.clone() {
        Some((old, _)) => old,
        None => match find_source(new, data_dir.unwrap_or(&new.data_dir), log_dir)? {
            Some(old) => old,
            None => return Ok(None),
        },
    };

    for (dir, model) in [
        (&new.data_dir, &old.data_dir),
        (&new.log_dir, &old.log_dir),
        (&new.data, &old.data),
        (&new.logs, &old.logs),
    ] {
        make_like(dir, model)?;
    }

    let mut locked_dirs: Vec<&Path> = Vec::new();
    let mut locks = Vec::new();
    for dir in [&new.data, &new.logs, &old.data, &old.logs] {
        if !locked_dirs.iter().any(|other| is_same_dir(other, dir)) {
            locks.push(lock(dir)?);
            locked_dirs.push(dir);
        }
    }
    // A failed attempt to start the server as root may have created the new directories.
    for dir in [&new.data, &new.logs] {
        copy_owner(dir, &old.data)?;
        copy_owner(&dir.join(LOCK), dir)?;
    }

    let intent = encode_marker(&old, new)?;
    if unfinished.is_none() {
        check_target(&old, new)?;
        shed_spares(&old.logs, u64::MAX)?;
        check_space(&old, new)?;
        record_extent(&old)?;
    }
    if unfinished.is_some_and(|(_, is_revert)| is_revert) {
        // Keep the existing markers. They also describe the reverse move, and the disk may be too
        // full to write new ones.
        remove_temporaries(&old.data)?;
        remove_temporaries(&old.logs)?;
    } else {
        write_markers(&locked_dirs, &intent)?;
    }

    move_files(&old, new)?;
    locked_dirs
        .sort_by_key(|dir| dir.join(MOVING).metadata().is_ok_and(|marker| marker.len() == 0));
    for dir in locked_dirs.iter().rev() {
        remove(&dir.join(MOVING))?;
    }
    Ok(Some(old))
}

/// Records where the log is, so that a server with the old settings notices that it is gone.
fn record_extent(old: &DataPaths) -> Result<()> {
    let stored = LogExtentRecord::load(&old.data)?;
    let was_recorded = stored.is_some();
    match stored
        .unwrap_or(LogExtentRecord { has_log: true, ..LogExtentRecord::default() })
        .save_in(old)
    {
        // A copy-on-write file system needs space even to overwrite a sector.
        Err(error) if error.is_full() && was_recorded => Ok(()),
        saved => saved,
    }
}

/// Creates a `moving` marker in each of the locked directories.
fn write_markers(dirs: &[&Path], intent: &[u8]) -> Result<()> {
    let mut full = Vec::new();
    for dir in dirs {
        match replace_file(&dir.join(MOVING), intent) {
            Err(error) if error.is_full() && full.len() + 1 < dirs.len() => full.push(dir),
            written => written?,
        }
    }
    for dir in full {
        let marker = dir.join(MOVING);
        if !exists(&marker)? {
            // A hard link to the empty lock file needs neither a new block nor a new inode.
            fs::hard_link(dir.join(LOCK), &marker).context("create", &marker)?;
        }
        sync_dir(dir).context("sync", dir)?;
    }
    Ok(())
}

/// Returns the path and contents of the marker that describes an interrupted move, if any.
fn read_marker(new: &DataPaths, named: &DataPaths) -> Result<Option<(PathBuf, Vec<u8>)>> {
    if !exists(&new.data.join(MOVING))? && !exists(&new.logs.join(MOVING))? {
        return Ok(None);
    }
    for dir in [&new.data, &new.logs, &named.data, &named.logs] {
        let path = dir.join(MOVING);
        if exists(&path)? {
            let bytes = fs::read(&path).context("read", &path)?;
            if !bytes.is_empty() {
                return Ok(Some((path, bytes)));
            }
        }
    }
    refuse(
        format!(
            "a move from {} was interrupted, and the source disk was too full to record the \
             destination",
            new.data_dir.display()
        ),
        "finish the move with the new settings, or revert the move by passing its destination to \
         --from",
    )
}

fn refuse<T>(detail: String, remedy: &str) -> Result<T> {
    Err(DiskError::refused(detail, remedy))
}

/// Encodes the old and new directories as four NUL-separated paths.
fn encode_marker(old: &DataPaths, new: &DataPaths) -> Result<Vec<u8>> {
    let mut paths = Vec::new();
    for dir in [&old.data_dir, &old.log_dir, &new.data_dir, &new.log_dir] {
        paths.push(dir.canonicalize().context("find", dir)?.as_os_str().as_bytes().to_vec());
    }
    Ok(paths.join(&0))
}

/// Looks for an interrupted move. Returns the directories to move from, and whether that reverts
/// the original move.
fn find_interrupted_move(
    new: &DataPaths,
    data_dir: Option<&Path>,
    log_dir: Option<&Path>,
) -> Result<Option<(DataPaths, bool)>> {
    let named = DataPaths::new(data_dir.unwrap_or(&new.data_dir), log_dir);
    let Some((path, bytes)) = read_marker(new, &named)? else { return Ok(None) };

    let dirs: Vec<PathBuf> =
        bytes.split(|byte| *byte == 0).map(|dir| OsStr::from_bytes(dir).into()).collect();
    let [old_data, old_logs, data, logs] = &dirs[..] else {
        return refuse(format!("{} is damaged", path.display()), "copy it from the old directory");
    };
    let from = DataPaths::new(old_data, Some(old_logs));
    let to = DataPaths::new(data, Some(logs));
    let is_mounted =
        [&from.data, &from.logs, &to.data, &to.logs].iter().all(|dir| dir.join(LOCK).exists());
    for (source, target, is_revert) in [(&from, &to, false), (&to, &from, true)] {
        if is_mounted
            && is_same_dir(&target.data, &new.data)
            && is_same_dir(&target.logs, &new.logs)
        {
            return Ok(Some((source.clone(), is_revert)));
        }
    }
    refuse(
        format!(
            "a move from {old_data:?} and {old_logs:?} to dataDir {data:?} and dataLogDir \
             {logs:?} was interrupted"
        ),
        "mount all four directories, then finish the move with the new settings or revert it with \
         the old settings",
    )
}

/// Returns the old directories, or `None` if the files are already in the new ones.
fn find_source(
    new: &DataPaths,
    data_dir: &Path,
    log_dir: Option<&Path>,
) -> Result<Option<DataPaths>> {
    const REMEDY: &str =
        "specify the old dataDir with --from, and the old dataLogDir with --from-log";
    let data = DataPaths::new(data_dir, None).data;
    let source_id = directory_id(&data)?;
    if source_id.is_none() {
        return refuse(format!("{} contains no zk-agent data", data_dir.display()), REMEDY);
    }

    let recorded = LogExtentRecord::load(&data)?.and_then(|extent| extent.log_dir);
    // Older releases do not record the log's location. If the log is not in dataDir, assume that
    // dataLogDir has not changed.
    let log_is_in_place = list_segments(&data)?.is_empty() && !exists(&data.join(EXTENT))?;
    let fallback = log_is_in_place.then_some(new.log_dir.as_path());
    let old = DataPaths::new(data_dir, log_dir.or(recorded.as_deref()).or(fallback));
    if set_aside::is_unfinished(&old)? {
        return refuse(
            format!("a command that sets aside the data in {} was interrupted", data_dir.display()),
            "repeat that command first",
        );
    }
    match check_directories(&old) {
        Ok(()) if is_same_dir(&old.data, &new.data) && is_same_dir(&old.logs, &new.logs) => {
            Ok(None)
        }
        Ok(()) => Ok(Some(old)),
        Err(error @ DiskError::Io { .. }) => Err(error),
        Err(_) if directory_id(&new.data)? == source_id && check_directories(new).is_ok() => {
            Ok(None)
        }
        Err(error) => refuse(error.cause(), REMEDY),
    }
}

fn directory_id(dir: &Path) -> Result<Option<u128>> {
    Ok(DirectoryIdentity::load(&dir.join(IDENTITY))?.map(|identity| identity.directory_id))
}

/// Creates `dir` with the same owner and permissions as `model`, unless it already exists.
fn make_like(dir: &Path, model: &Path) -> Result<()> {
    if exists(dir)? || !exists(model)? {
        return Ok(());
    }
    make_dir(dir)?;
    copy_owner(dir, model)?;
    let mode = model.metadata().context("find", model)?.permissions();
    fs::set_permissions(dir, mode).context("change the mode of", dir)
}

/// Checks that the move would neither overwrite files nor mix the data of two servers.
fn check_target(old: &DataPaths, new: &DataPaths) -> Result<()> {
    const REMEDY: &str = "choose an empty directory; if a server has started there by mistake, \
                          run `zk-agent set-aside` with the new settings first";
    let source_id = directory_id(&old.data)?;
    for (from, to, prefixes) in [
        (&old.data, &new.data, &[SNAPSHOT_PREFIX, EXTENT, EPOCHS, MOVING][..]),
        (&old.logs, &new.logs, &[LOG_PREFIX, MOVING]),
    ] {
        let is_foreign = directory_id(to)?.is_some_and(|id| Some(id) != source_id);
        let has_data = file_names(to)?.iter().any(|name| has_any_prefix(name, prefixes));
        if !is_same_dir(from, to) && (is_foreign || has_data) {
            return refuse(format!("{} already contains data", to.display()), REMEDY);
        }
    }
    if needs_zookeeper_files(old)? {
        let detail = format!(
            "{} has no snapshot yet, so it still depends on ZooKeeper's files in version-2",
            old.data.display()
        );
        return refuse(detail, "start the server once with the old settings");
    }
    Ok(())
}

/// Checks that the destination filesystems have enough free space.
fn check_space(old: &DataPaths, new: &DataPaths) -> Result<()> {
    let device = |dir: &Path| dir.metadata().map(|metadata| metadata.dev()).context("find", dir);
    let mut needed = BTreeMap::new();
    for (from, to, is_log) in [(&old.logs, &new.logs, true), (&old.data, &new.data, false)] {
        if device(from)? == device(to)? {
            continue;
        }
        let files = file_names(from)?.into_iter().filter(|name| is_log_file(name) == is_log);
        let bytes: &mut u64 = needed.entry(device(to)?).or_default();
        *bytes +=
            files.filter_map(|name| Some(from.join(name).metadata().ok()?.len())).sum::<u64>();
        let (free, _) = space(to).context("find the free space of", to)?;
        if *bytes > free {
            let detail =
                format!("{} has {free} bytes free, but the move needs {bytes}", to.display());
            return refuse(
                detail,
                "nothing was moved; free some disk space, or restore the previous settings",
            );
        }
    }
    Ok(())
}

fn needs_zookeeper_files(old: &DataPaths) -> Result<bool> {
    if !list_snapshots(&old.data)?.is_empty() {
        return Ok(false);
    }
    let identity = DirectoryIdentity::load(&old.identity_path())?;
    if identity.is_some_and(|identity| identity.imported_zxid.is_some()) {
        return Ok(true);
    }
    Ok(list_segments(&old.logs)?.is_empty() && !file_names(&old.zookeeper_data)?.is_empty())
}

fn has_any_prefix(name: &str, prefixes: &[&str]) -> bool {
    prefixes.iter().any(|prefix| name.starts_with(prefix))
}

fn is_log_file(name: &str) -> bool {
    let name = super::past_files::parse_name(name).map_or(name, |(_, former)| former);
    has_any_prefix(name, &[LOG_PREFIX, SPARE_PREFIX, "cut-log-", "tail-", GENERATION, WAS_CUT])
}

fn move_files(old: &DataPaths, new: &DataPaths) -> Result<()> {
    if !is_same_dir(&old.logs, &new.logs) {
        if !exists(&new.logs.join(IDENTITY))? {
            copy(&old.identity_path(), &new.logs.join(IDENTITY))?;
        }
        move_all(&old.logs, &new.logs, is_log_file)?;
    }
    if !is_same_dir(&old.data, &new.data) {
        copy(&old.identity_path(), &new.identity_path())?;
        let [myid, new_myid] = [old, new].map(|paths| paths.data_dir.join("myid"));
        if exists(&myid)? && !exists(&new_myid)? {
            copy(&myid, &new_myid)?;
            copy_owner(&new_myid, &myid)?;
        }
        let stays = |name: &str| has_any_prefix(name, &[LOCK, MOVING, IDENTITY, TEMPORARY_PREFIX]);
        move_all(&old.data, &new.data, |name| !is_log_file(name) && !stays(name))?;
    }
    if let Some(mut extent) = LogExtentRecord::load(&new.data)? {
        extent.save_in(new)?;
    }
    Ok(())
}
