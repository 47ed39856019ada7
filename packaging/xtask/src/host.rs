//! Wrappers for running commands and accessing files, whose errors name the program or path.

use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

pub fn run(command: &mut Command) -> Result<(), String> {
    let name = command.get_program().to_string_lossy().into_owned();
    let status = command.status().map_err(|error| format!("{name}: {error}"))?;
    if status.success() { Ok(()) } else { Err(format!("{name}: {status}")) }
}

/// Runs a command and returns its standard output.
pub fn output(command: &mut Command) -> Result<String, String> {
    let name = command.get_program().to_string_lossy().into_owned();
    let output = command.stderr(Stdio::inherit()).output();
    let output = output.map_err(|error| format!("{name}: {error}"))?;
    if !output.status.success() {
        return Err(format!("{name}: {}", output.status));
    }
    String::from_utf8(output.stdout).map_err(|error| format!("{name}: {error}"))
}

/// Creates a directory and any missing parents.
pub fn create_dir_all(path: &Path) -> Result<(), String> {
    std::fs::create_dir_all(path).map_err(|error| format!("{}: {error}", path.display()))
}

pub fn read(path: &Path) -> Result<String, String> {
    std::fs::read_to_string(path).map_err(|error| format!("{}: {error}", path.display()))
}

fn create_parent(path: &Path) -> Result<(), String> {
    create_dir_all(path.parent().expect("a file has a directory"))
}

/// Writes a file, after creating its directory.
pub fn write(path: &Path, contents: &(impl AsRef<[u8]> + ?Sized)) -> Result<(), String> {
    create_parent(path)?;
    std::fs::write(path, contents).map_err(|error| format!("{}: {error}", path.display()))
}

/// Copies a file, after creating the directory of the copy.
pub fn copy(from: &Path, to: &Path) -> Result<(), String> {
    create_parent(to)?;
    let copied = std::fs::copy(from, to);
    copied.map(|_| ()).map_err(|error| format!("{} to {}: {error}", from.display(), to.display()))
}

/// Creates or replaces a symbolic link.
pub fn symlink(folder: &Path, to: &str, name: &str) -> Result<(), String> {
    let link = folder.join(name);
    create_parent(&link)?;
    // The link may not exist yet.
    let _ = std::fs::remove_file(&link);
    std::os::unix::fs::symlink(to, &link).map_err(|error| format!("{}: {error}", link.display()))
}

pub fn rename(from: &Path, to: &Path) -> Result<(), String> {
    std::fs::rename(from, to)
        .map_err(|error| format!("{} to {}: {error}", from.display(), to.display()))
}

pub fn set_mode(path: &Path, mode: u32) -> Result<(), String> {
    std::fs::set_permissions(path, std::fs::Permissions::from_mode(mode))
        .map_err(|error| format!("{}: {error}", path.display()))
}

pub fn size_bytes(path: &Path) -> Result<u64, String> {
    let metadata = path.metadata().map_err(|error| format!("{}: {error}", path.display()))?;
    Ok(metadata.len())
}

pub fn absolute(path: &Path) -> Result<PathBuf, String> {
    std::path::absolute(path).map_err(|error| format!("{}: {error}", path.display()))
}

/// Returns the regular files in a directory, sorted by name.
pub fn files(folder: &Path) -> Result<Vec<PathBuf>, String> {
    let entries = std::fs::read_dir(folder).map_err(|e| format!("{}: {e}", folder.display()))?;
    let mut files: Vec<PathBuf> = entries.filter_map(|entry| Some(entry.ok()?.path())).collect();
    files.retain(|file| file.is_file());
    files.sort();
    Ok(files)
}

/// Returns the files in a directory that have the extension `kind`, sorted by name.
pub fn files_of_kind(folder: &Path, kind: &str) -> Result<Vec<PathBuf>, String> {
    let mut found = files(folder)?;
    found.retain(|file| file.extension().is_some_and(|extension| extension == kind));
    Ok(found)
}

/// Returns everything below a directory in sorted order, without following symbolic links.
pub fn entries_below(directory: &Path) -> Result<Vec<PathBuf>, String> {
    let describe = |error| format!("{}: {error}", directory.display());
    let mut found = Vec::new();
    for entry in directory.read_dir().map_err(describe)? {
        let entry = entry.map_err(describe)?;
        if entry.file_type().map_err(describe)?.is_dir() {
            found.extend(entries_below(&entry.path())?);
        }
        found.push(entry.path());
    }
    found.sort();
    Ok(found)
}

/// A temporary directory that is removed on drop. Each build keeps its intermediate files in its
/// own directory, so that builds can run in parallel.
pub struct WorkDir(PathBuf);

impl WorkDir {
    /// Creates a work directory inside cargo's target directory.
    pub fn new(target: &Path, name: &str) -> Result<WorkDir, String> {
        WorkDir::at(target.join(format!("xtask/{name}-{}", std::process::id())))
    }

    /// Creates a work directory at the given path, which no other process may use.
    pub fn at(folder: PathBuf) -> Result<WorkDir, String> {
        self::create_dir_all(&folder)?;
        Ok(WorkDir(folder))
    }

    pub fn path(&self) -> &Path {
        &self.0
    }
}

impl Drop for WorkDir {
    fn drop(&mut self) {
        // A leftover directory is harmless, so errors are ignored.
        let _ = std::fs::remove_dir_all(&self.0);
    }
}
