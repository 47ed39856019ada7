//! Keeps ZooKeeper from starting on files that zk-agent has imported.
//!
//! After a switch, those files lack every later write. ZooKeeper would serve them without a
//! warning, for example if a container's image is changed back.

use std::io::Write;
use std::path::Path;

use zk_config::stored_data::{
    DirectoryRole, GUARD_NOTE_FILE, GUARD_PAUSED_FILE, StoredDataFormat, ZOOKEEPER_GUARD,
    guard_note,
};

use super::super::directory::paths::DataPaths;
use super::super::error::{DiskError, Result};
use super::super::files::{exists, make_dir, write};

/// Adds the guard to a `version-2` directory, unless it is already there.
pub fn add(dir: &Path) -> Result<()> {
    let guard = dir.join(ZOOKEEPER_GUARD);
    if exists(&guard)? {
        return Ok(());
    }
    make_dir(&guard)?;
    let note = guard_note("ZooKeeper", "zk-agent");
    write(&guard.join(GUARD_NOTE_FILE), |file| file.write_all(note.as_bytes()))
}

/// Fails if zk-agent's own files are gone, and it would import the guarded files a second time.
pub fn check_is_first_import(data_dir: &Path, paths: &DataPaths) -> Result<()> {
    let guard = paths.zookeeper_data.join(ZOOKEEPER_GUARD);
    if StoredDataFormat::of(DirectoryRole::Data, data_dir) != StoredDataFormat::ZooKeeper
        || StoredDataFormat::of(DirectoryRole::Log, &paths.log_dir) == StoredDataFormat::ZkAgent
        || !exists(&guard)?
        || exists(&guard.join(GUARD_PAUSED_FILE))?
    {
        return Ok(());
    }
    Err(DiskError::Refused {
        detail: format!(
            "{} is missing or empty, and the files in {} lack every write since zk-agent imported \
             them",
            paths.data.display(),
            paths.zookeeper_data.display()
        ),
        remedy: format!(
            "restore a backup, or run `zk-agent set-aside` so that a member fetches its data from \
             the leader. To accept the outdated files, remove {}",
            guard.display()
        ),
    })
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn a_guard_explains_itself_and_is_never_rewritten() {
        let dir = tempfile::tempdir().unwrap();
        let note = dir.path().join(ZOOKEEPER_GUARD).join(GUARD_NOTE_FILE);
        add(dir.path()).unwrap();
        assert!(fs::read_to_string(&note).unwrap().starts_with("zk-agent has replaced ZooKeeper"));
        fs::write(&note, "earlier").unwrap();
        add(dir.path()).unwrap();
        assert_eq!(fs::read_to_string(&note).unwrap(), "earlier");
    }
}
