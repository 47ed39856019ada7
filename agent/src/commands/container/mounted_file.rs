//! Finds optional configuration files, without mistaking an inaccessible file for a missing one.
//!
//! Other images run as another user, or change the owner at startup. ZooKeeper may therefore have
//! read security settings from a file that this container cannot read.

use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::path::Path;

use nix::unistd::geteuid;

/// Returns whether `path` is a regular file.
///
/// # Errors
/// Fails if the file is unreadable and not empty, or if its directory is inaccessible.
pub fn exists(path: &Path) -> Result<bool, String> {
    let Some(size_bytes) = regular_file_size(path)? else { return Ok(false) };
    if size_bytes > 0 {
        File::open(path).map_err(|error| read_error(path, &error))?;
    }
    Ok(true)
}

/// Returns the text of a file, or `None` if it is missing or empty.
///
/// # Errors
/// Fails if the file or its directory is unreadable.
pub fn read(path: &Path) -> Result<Option<String>, String> {
    if matches!(regular_file_size(path)?, None | Some(0)) {
        return Ok(None);
    }
    let bytes = fs::read(path).map_err(|error| read_error(path, &error))?;
    Ok(Some(String::from_utf8_lossy(&bytes).trim_start_matches('\u{feff}').to_owned()))
}

/// Returns the file size in bytes, or `None` if `path` is missing or is not a regular file.
fn regular_file_size(path: &Path) -> Result<Option<u64>, String> {
    match fs::metadata(path) {
        Ok(metadata) => Ok(metadata.is_file().then_some(metadata.len())),
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => {
            Ok(None)
        }
        Err(error) => Err(read_error(path, &error)),
    }
}

fn read_error(path: &Path, error: &io::Error) -> String {
    format!(
        "cannot read {}, which may contain security settings: {error}; run `chown -R {}` on the \
         mounted file or directory, or remove the mount",
        path.display(),
        geteuid()
    )
}
