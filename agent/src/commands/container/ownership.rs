//! Detects volumes that belong to another user, and explains how to make them writable.

use std::os::unix::fs::MetadataExt;
use std::path::Path;

use nix::errno::Errno;
use nix::unistd::{AccessFlags, access, getegid, geteuid};
use zk_config::stored_data::AGENT_SUBDIRECTORY;

/// Checks that the server may create its files in a data or log directory.
///
/// # Errors
/// Fails if another user owns the directory and the server cannot write to it.
pub fn check(directory: &Path) -> Result<(), String> {
    let files = directory.join(AGENT_SUBDIRECTORY);
    let Some(existing) = files.ancestors().find(|ancestor| ancestor.exists()) else {
        return Ok(());
    };
    match remedy(existing) {
        Some(remedy) if access(existing, AccessFlags::W_OK) == Err(Errno::EACCES) => {
            Err(format!("cannot write to {}: {remedy}", directory.display()))
        }
        _ => Ok(()),
    }
}

/// Returns the remedy if `path`, or its nearest existing parent, belongs to another user.
pub fn remedy(path: &Path) -> Option<String> {
    // If only the root directory exists, no volume is mounted.
    let mut parents = path.ancestors().filter(|ancestor| ancestor.parent().is_some());
    let (existing, metadata) =
        parents.find_map(|ancestor| Some((ancestor, ancestor.metadata().ok()?)))?;
    let owner = UserAndGroup { user: metadata.uid(), group: metadata.gid() };
    let server = UserAndGroup { user: geteuid().as_raw(), group: getegid().as_raw() };
    remedy_for(existing, owner, server)
}

#[derive(Clone, Copy)]
struct UserAndGroup {
    user: u32,
    group: u32,
}

fn remedy_for(path: &Path, owner: UserAndGroup, server: UserAndGroup) -> Option<String> {
    let UserAndGroup { user, group } = server;
    if owner.user == user {
        return None;
    }
    let chown = format!(
        "{} belongs to user {}, but the container runs as user {user}; run \
         `chown -R {user}:{group}` on the volume",
        path.display(),
        owner.user
    );
    // Never suggest running the server as root.
    if owner.user == 0 {
        return Some(chown);
    }
    Some(format!("{chown}, or add `user: \"{}:{}\"` to the service", owner.user, owner.group))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_remedy_suggests_running_as_the_owner_unless_that_is_root() {
        let server = UserAndGroup { user: 1000, group: 7 };
        let owned_by = |user| remedy_for(Path::new("/v"), UserAndGroup { user, group: 0 }, server);
        assert_eq!(owned_by(1000), None);
        assert!(owned_by(1001).unwrap().contains("user: \"1001:0\""));
        assert!(owned_by(0).unwrap().ends_with("`chown -R 1000:7` on the volume"));
    }
}
