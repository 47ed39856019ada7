//! Keeps ZooKeeper from starting on files that zk-agent has imported.
//!
//! After a switch, those files lack every later write. ZooKeeper would serve them without a
//! warning, for example if a container's image is changed back.

use std::io::Write;
use std::path::Path;

use zk_config::stored_data::{GUARD_NOTE_FILE, ZOOKEEPER_GUARD, guard_note};

use super::super::error::Result;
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
