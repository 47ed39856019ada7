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
    let metadata = match fs::metadata(path) {
        Ok(metadata) => metadata,
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => {
            return Ok(false);
        }
        Err(error) => return Err(read_error(path, &error)),
    };
    if metadata.is_file() && metadata.len() > 0 {
        File::open(path).map_err(|error| read_error(path, &error))?;
    }
    Ok(metadata.is_file())
}

/// Returns the text of a file, or `None` if it is missing or empty.
///
/// # Errors
/// Fails if the file or its directory is unreadable.
pub fn read(path: &Path) -> Result<Option<String>, String> {
    if !exists(path)? || fs::metadata(path).is_ok_and(|metadata| metadata.len() == 0) {
        return Ok(None);
    }
    let bytes = fs::read(path).map_err(|error| read_error(path, &error))?;
    Ok(Some(String::from_utf8_lossy(&bytes).into_owned()))
}

fn read_error(path: &Path, error: &io::Error) -> String {
    format!(
        "cannot read {}, which may contain security settings: {error}; run `chown -R {}` on the \
         mounted file or directory, or remove the mount",
        path.display(),
        geteuid()
    )
}
