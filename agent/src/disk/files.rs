//! Creates, copies, moves and removes files durably. Every operation can safely be repeated after
//! an interruption.
//!
//! If the process runs as root, new files get the same owner as their parent directory.

use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, lchown};
use std::path::{Path, PathBuf};

use super::error::{DiskError, IoErrorContext, Result};
use crate::sys::file::sync_dir;

/// The file name prefix of files that are still being written.
pub const TEMPORARY_PREFIX: &str = "tmp-";

/// Returns the path under which a file is written before it is renamed to `path`.
pub fn temporary_path(path: &Path) -> PathBuf {
    let name = path.file_name().expect("a data file path ends in a file name").to_string_lossy();
    path.with_file_name(format!("{TEMPORARY_PREFIX}{name}"))
}

fn parent(path: &Path) -> &Path {
    path.parent().filter(|dir| !dir.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

fn sync_parent(path: &Path) -> Result<()> {
    sync_dir(parent(path)).context("sync", parent(path))
}

/// Returns whether `path` exists. Unlike [`Path::exists`], this reports I/O errors.
pub(crate) fn exists(path: &Path) -> Result<bool> {
    path.try_exists().context("find", path)
}

/// Returns whether a listed file has since been removed, as a running server may do at any time.
pub(crate) fn is_purged(path: &Path) -> bool {
    path.symlink_metadata().is_err_and(|error| error.kind() == ErrorKind::NotFound)
}

/// Returns the sorted names of the files in `dir`, excluding subdirectories. A missing directory is
/// treated as empty.
pub(crate) fn file_names(dir: &Path) -> Result<Vec<String>> {
    let entries = match fs::read_dir(dir) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
        other => other.context("list", dir)?,
    };
    let mut names = Vec::new();
    for entry in entries {
        let entry = entry.context("list", dir)?;
        if !entry.file_type().is_ok_and(|kind| kind.is_dir()) {
            names.extend(entry.file_name().into_string());
        }
    }
    names.sort();
    Ok(names)
}

/// Returns the user and group that own `path`, if the process runs as root and the owner is not
/// root.
fn other_owner(path: &Path) -> Result<Option<(u32, u32)>> {
    if !nix::unistd::geteuid().is_root() {
        return Ok(None);
    }
    let metadata = path.metadata().context("find", path)?;
    Ok((metadata.uid() != 0).then(|| (metadata.uid(), metadata.gid())))
}

/// Gives `path` the same owner as `model`. Does nothing unless the process runs as root.
pub(crate) fn copy_owner(path: &Path, model: &Path) -> Result<()> {
    let Some((user, group)) = other_owner(model)? else { return Ok(()) };
    match lchown(path, Some(user), Some(group)) {
        // In a container or on NFS, root may not be allowed to change ownership.
        Err(error) if matches!(error.raw_os_error(), Some(libc::EPERM | libc::EINVAL)) => Ok(()),
        other => other.context("change the owner of", path),
    }
}

/// Durably creates a directory and its missing parents, all owned by the current user.
pub(crate) fn create_dirs(dir: &Path) -> io::Result<()> {
    let is_missing = |dir: &&Path| !dir.as_os_str().is_empty() && !dir.exists();
    let missing: Vec<&Path> = dir.ancestors().take_while(is_missing).collect();
    fs::create_dir_all(dir)?;
    missing.into_iter().try_for_each(|created| sync_dir(parent(created)))
}

/// Durably creates a directory and its missing parents. The directory gets its parent's owner.
pub(crate) fn make_dir(dir: &Path) -> Result<()> {
    if dir.is_dir() {
        return Ok(());
    }
    create_dirs(dir).context("create", dir)?;
    copy_owner(dir, parent(dir))?;
    sync_parent(dir)
}

/// Replaces a file atomically and durably, by writing a temporary file and renaming it. The
/// temporary file is removed on failure.
pub(crate) fn write(path: &Path, fill: impl FnOnce(&mut File) -> io::Result<()>) -> Result<()> {
    write_with_mode(path, 0o666, fill)
}

/// Like [`write()`], but creates the file with the permissions `mode`, subject to the umask.
pub(crate) fn write_with_mode(
    path: &Path,
    mode: u32,
    fill: impl FnOnce(&mut File) -> io::Result<()>,
) -> Result<()> {
    let temporary = temporary_path(path);
    let mut options = File::options();
    options.write(true).create(true).truncate(true).mode(mode);
    if other_owner(parent(path))?.is_some() {
        // The directory's owner could otherwise use a symlink to make root overwrite any file.
        options.custom_flags(libc::O_NOFOLLOW);
    }

    let mut file = options.open(&temporary).context("create", &temporary)?;
    let written = copy_owner(&temporary, parent(path))
        .and_then(|()| fill(&mut file).context("write", &temporary))
        .and_then(|()| publish(&file, path));
    if written.is_err() && !temporary.is_symlink() {
        // Ignore a failed cleanup, because the original error is more useful.
        let _ = fs::remove_file(&temporary);
    }
    written
}

/// Syncs a file that was written at its [`temporary_path`], and durably renames it to `path`.
pub(crate) fn publish(file: &File, path: &Path) -> Result<()> {
    let temporary = temporary_path(path);
    file.sync_all().context("sync", &temporary)?;
    fs::rename(&temporary, path).context("rename", &temporary)?;
    sync_parent(path)
}

/// Copies a file with its permissions and modification time. Does nothing if the file does not
/// exist.
pub(crate) fn copy(from: &Path, to: &Path) -> Result<()> {
    let mut source = match File::open(from) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
        other => other.context("open", from)?,
    };
    write(to, |file| {
        let metadata = source.metadata()?;
        file.set_permissions(metadata.permissions())?;
        io::copy(&mut source, file)?;
        // The age of the history is derived from this time. Some filesystems do not allow setting
        // it, which only makes the history expire later.
        let _ = file.set_modified(metadata.modified()?);
        Ok(())
    })
}

/// Removes a file, if it exists.
pub(crate) fn remove(path: &Path) -> Result<()> {
    match fs::remove_file(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        other => other.context("remove", path).and_then(|()| sync_parent(path)),
    }
}

/// Moves the matching files into the directory `to`, which is created if necessary and may be on
/// another filesystem.
pub(crate) fn move_all(from: &Path, to: &Path, should_move: impl Fn(&str) -> bool) -> Result<()> {
    for name in file_names(from)?.iter().filter(|name| should_move(name)) {
        make_dir(to)?;
        let old = from.join(name);
        let new = to.join(name);
        match fs::rename(&old, &new) {
            Err(error) if error.kind() == ErrorKind::CrossesDevices => {
                copy(&old, &new)?;
                remove(&old)?;
            }
            other => other.context("move", &old)?,
        }
    }
    // Sync even if nothing was moved, because an earlier attempt may have stopped before syncing.
    for dir in [to, from] {
        if exists(dir)? {
            sync_dir(dir).context("sync", dir)?;
        }
    }
    Ok(())
}

/// Unwraps the underlying I/O error, for callers that add the file name themselves.
pub(crate) fn io_error(error: DiskError) -> io::Error {
    match error {
        DiskError::Io { error, .. } => error,
        other => io::Error::other(other.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failed_write_leaves_only_the_old_file() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("file");
        fs::write(&path, "old").unwrap();
        write(&path, |_| Err(ErrorKind::StorageFull.into())).unwrap_err();
        assert_eq!(file_names(dir.path()).unwrap(), ["file"]);
        assert_eq!(fs::read(path).unwrap(), b"old");
    }

    #[test]
    fn a_copy_keeps_the_modification_time() {
        let dir = tempfile::tempdir().unwrap();
        let [from, to] = ["from", "to"].map(|name| dir.path().join(name));
        let time = std::time::UNIX_EPOCH + std::time::Duration::from_secs(1_700_000_000);
        fs::write(&from, "data").unwrap();
        File::open(&from).unwrap().set_modified(time).unwrap();
        copy(&from, &to).unwrap();
        assert_eq!(to.metadata().unwrap().modified().unwrap(), time);
    }
}
