//! Atomic and durable file writes.
//!
//! The contents go to a temporary file in the same directory, which gets its final owner and mode
//! before any data is written. The file is then synced and renamed, and the directory is synced.

use std::fs::{DirBuilder, File, Metadata, Permissions};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt, PermissionsExt, fchown};
use std::path::{Path, PathBuf};

use tempfile::NamedTempFile;

/// The ownership and permissions of a new file.
#[derive(Clone, Copy, Debug)]
pub enum FileAccess<'a> {
    /// The given mode, restricted by the umask.
    Mode(u32),
    /// Read and write access for the owner, and read access for the group with the given ID.
    Group(u32),
    /// The owner, group and mode of another file.
    Like(&'a Metadata),
}

impl FileAccess<'_> {
    pub const PRIVATE: FileAccess<'static> = FileAccess::Mode(0o600);
    pub const UMASK: FileAccess<'static> = FileAccess::Mode(0o666);
}

/// The action to take if the destination already exists.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IfExists {
    Replace,
    Fail,
}

/// A file that is being written. It is removed on drop unless it was committed.
pub struct PendingFile {
    temporary: NamedTempFile,
    path: PathBuf,
    if_exists: IfExists,
}

impl PendingFile {
    pub fn create(
        path: &Path,
        access: FileAccess<'_>,
        if_exists: IfExists,
    ) -> io::Result<PendingFile> {
        if if_exists == IfExists::Fail && path.symlink_metadata().is_ok() {
            return Err(nix::errno::Errno::EEXIST.into());
        }

        let mode = if let FileAccess::Mode(mode) = access { mode } else { 0o600 };
        let open = |path: &Path| File::options().write(true).create_new(true).mode(mode).open(path);
        let temporary =
            tempfile::Builder::new().prefix(".zkctl-part-").make_in(parent(path), open)?;

        let file = temporary.as_file();
        match access {
            FileAccess::Mode(_) => {}
            FileAccess::Group(group) => {
                fchown(file, None, Some(group))?;
                file.set_permissions(Permissions::from_mode(0o640))?;
            }
            FileAccess::Like(model) => {
                fchown(file, Some(model.uid()), Some(model.gid()))?;
                file.set_permissions(model.permissions())?;
            }
        }
        Ok(PendingFile { temporary, path: path.to_owned(), if_exists })
    }

    pub fn file(&self) -> &File {
        self.temporary.as_file()
    }

    /// Syncs the file, renames it to its final path, and syncs the directory.
    pub fn commit(self) -> io::Result<()> {
        self.file().sync_all()?;
        let renamed = match self.if_exists {
            IfExists::Replace => self.temporary.persist(&self.path),
            IfExists::Fail => match self.temporary.persist_noclobber(&self.path) {
                // Some network file systems support neither an exclusive rename nor hard links.
                Err(refused) if self.path.symlink_metadata().is_err() => {
                    refused.file.persist(&self.path)
                }
                renamed => renamed,
            },
        };
        let file = renamed?;

        match File::open(parent(&self.path)) {
            Ok(dir) => sync(&dir),
            // A directory may be writable without being readable.
            Err(_) => Ok(nix::unistd::syncfs(&file)?),
        }
    }
}

/// Writes `bytes` to `path` atomically and durably.
pub fn write_file(
    path: &Path,
    bytes: &[u8],
    access: FileAccess<'_>,
    if_exists: IfExists,
) -> io::Result<()> {
    let pending = PendingFile::create(path, access, if_exists)?;
    pending.file().write_all(bytes)?;
    pending.commit()
}

/// Durably creates a directory and its missing parents. The umask applies to `mode`.
pub fn create_dirs(dir: &Path, mode: u32) -> io::Result<()> {
    let is_missing = |dir: &&Path| !dir.as_os_str().is_empty() && !dir.exists();
    let missing: Vec<&Path> = dir.ancestors().take_while(is_missing).collect();
    DirBuilder::new().recursive(true).mode(mode).create(dir)?;
    for created in missing {
        sync(&File::open(parent(created))?)?;
    }
    Ok(())
}

/// Syncs a directory that another program has written, including its files and its entry in the
/// parent directory.
pub fn sync_directory(dir: &Path) -> io::Result<()> {
    for entry in dir.read_dir()? {
        let entry = entry?;
        if entry.file_type()?.is_file() {
            sync(&File::open(entry.path())?)?;
        }
    }
    sync(&File::open(dir)?)?;
    sync(&File::open(parent(dir))?)
}

/// Syncs a file, ignoring the error if it cannot be synced. Pipes cannot be synced, and neither can
/// directories on some file systems.
pub fn sync(file: &File) -> io::Result<()> {
    match file.sync_all() {
        Err(error) if matches!(error.kind(), ErrorKind::InvalidInput | ErrorKind::Unsupported) => {
            Ok(())
        }
        synced => synced,
    }
}

/// Returns the directory that contains `path`, or `.` for a bare file name.
pub fn parent(path: &Path) -> &Path {
    path.parent().filter(|dir| *dir != Path::new("")).unwrap_or(Path::new("."))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_appears_only_when_committed_and_replaces_nothing_unasked() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("file");
        let begin = || PendingFile::create(&path, FileAccess::UMASK, IfExists::Fail).unwrap();
        drop(begin());
        let slower = begin();
        assert!(!path.exists());
        write_file(&path, b"first", FileAccess::PRIVATE, IfExists::Fail).unwrap();
        assert_eq!(slower.commit().unwrap_err().kind(), ErrorKind::AlreadyExists);
        assert_eq!(std::fs::read(&path).unwrap(), b"first");
        assert_eq!(path.metadata().unwrap().mode() & 0o777, 0o600);
        assert_eq!(dir.path().read_dir().unwrap().count(), 1);
    }
}
