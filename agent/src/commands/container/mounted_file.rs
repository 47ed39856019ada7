//! Finds optional configuration files, without mistaking an inaccessible file for a missing one.
//!
//! Other images run as another user, or change the owner at startup. ZooKeeper may therefore have
//! read security settings from a file that this container cannot read.

use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::path::Path;

use nix::unistd::geteuid;
use zk_config::text;

/// Returns whether `path` is a regular file.
///
/// # Errors
/// Fails if the file is unreadable and not empty, or if its directory is inaccessible.
pub fn exists(path: &Path) -> Result<bool, String> {
    Ok(readable_size(path)?.is_some())
}

/// Returns the text of a script, which is empty if the file is missing.
///
/// # Errors
/// Fails if the file or its directory is unreadable, or if the file is not text.
pub fn read(path: &Path) -> Result<String, String> {
    if matches!(readable_size(path)?, None | Some(0)) {
        return Ok(String::new());
    }
    text::read_lossy(path).map_err(|error| format!("{}: {error}", path.display()))
}

/// Returns the file size in bytes, or `None` if `path` is missing or is not a regular file.
fn readable_size(path: &Path) -> Result<Option<u64>, String> {
    let size_bytes = match fs::metadata(path) {
        Ok(metadata) => metadata.is_file().then_some(metadata.len()),
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => {
            None
        }
        Err(error) => return Err(read_error(path, &error)),
    };
    if size_bytes > Some(0) {
        File::open(path).map_err(|error| read_error(path, &error))?;
    }
    Ok(size_bytes)
}

fn read_error(path: &Path, error: &io::Error) -> String {
    format!(
        "cannot read {}, which may contain security settings: {error}; run `chown -R {}` on the \
         mounted file or directory, or remove the mount",
        path.display(),
        geteuid()
    )
}

/// Returns whether two paths are equal once their links are resolved.
pub fn is_same_path(left: &Path, right: &Path) -> bool {
    let resolve = |path: &Path| path.canonicalize().unwrap_or_else(|_| path.to_owned());
    resolve(left) == resolve(right)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_regular_file_exists_and_a_broken_path_is_not_taken_for_a_missing_file() {
        let temp = tempfile::tempdir().unwrap();
        fs::write(temp.path().join("script"), "A=b").unwrap();
        fs::write(temp.path().join("empty"), "").unwrap();
        for (name, is_file, text) in [
            ("script", true, "A=b"),
            ("empty", true, ""),
            ("missing", false, ""),
            ("script/below", false, ""),
            (".", false, ""),
        ] {
            let path = temp.path().join(name);
            assert_eq!((exists(&path), read(&path)), (Ok(is_file), Ok(text.to_owned())), "{name}");
        }

        let link = temp.path().join("loop");
        std::os::unix::fs::symlink(&link, &link).unwrap();
        assert!(exists(&link).is_err() && read(&link).is_err());
    }
}
