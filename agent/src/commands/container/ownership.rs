//! Explains how to make a volume of another user writable.

use std::os::unix::fs::MetadataExt;
use std::path::Path;

use nix::errno::Errno;
use nix::unistd::{AccessFlags, access, getegid, geteuid};

/// Checks that the server may create its files in a data or log directory.
///
/// # Errors
/// A message with the owner and the remedy.
pub fn check(directory: &Path) -> Result<(), String> {
    let files = directory.join("zk-agent");
    let Some(existing) = files.ancestors().find(|it| it.exists()) else { return Ok(()) };
    match remedy(existing) {
        Some(remedy) if access(existing, AccessFlags::W_OK) == Err(Errno::EACCES) => {
            Err(format!("cannot write to {}: {remedy}", directory.display()))
        }
        _ => Ok(()),
    }
}

/// Returns the remedy if `path`, or its nearest existing parent, belongs to another user.
pub fn remedy(path: &Path) -> Option<String> {
    remedy_for(path, geteuid().as_raw(), getegid().as_raw())
}

fn remedy_for(path: &Path, user: u32, group: u32) -> Option<String> {
    // If only the root directory exists, no volume is mounted.
    let mut parents = path.ancestors().filter(|it| it.parent().is_some());
    let (existing, metadata) = parents.find_map(|it| Some((it, it.metadata().ok()?)))?;
    let owner = metadata.uid();
    (owner != user).then(|| {
        format!(
            "{} belongs to user {owner}, but the container runs as user {user}; run \
             `chown -R {user}:{group}` on the volume, or add `user: \"{owner}:{}\"` to the service",
            existing.display(),
            metadata.gid()
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_remedy_names_both_users() {
        let volume = tempfile::tempdir().unwrap();
        let path = volume.path().join("data/conf");
        let owner = geteuid().as_raw();
        assert_eq!(remedy_for(&path, owner, 7), None);
        let remedy = remedy_for(&path, owner + 1, 7).unwrap();
        assert!(remedy.contains(&format!("chown -R {}:7", owner + 1)), "{remedy}");
        assert!(remedy.contains(&format!("user: \"{owner}:")), "{remedy}");
    }
}
