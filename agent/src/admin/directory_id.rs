//! Lets a command that reads a data directory recognize the server that holds it, and report a backup.
//!
//! Backup jobs have read-only access to the directory and no login, so they use the word `self`. The
//! answer has a line `Directory: ID`. A request that ends with the backup token reports a good backup.

use std::os::unix::fs::MetadataExt;

use crate::disk::directory::folders::Folders;
use crate::disk::directory::identity::Identity;

/// The two halves of the random ID in a data directory's `identity` file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DirectoryId {
    /// Includes the inode number, so that a copy of the directory has another value.
    public: u64,
    /// The server never sends this half, so knowing it proves access to the files.
    pub backup_token: i64,
}

impl DirectoryId {
    /// Returns `None` if the directory has no readable identity.
    pub fn read(folders: &Folders) -> Option<DirectoryId> {
        let random = Identity::load(&folders.identity_path()).ok()??.cluster;
        let inode = folders.data.metadata().ok()?.ino();
        Some(DirectoryId { public: random as u64 ^ inode, backup_token: (random >> 64) as i64 })
    }

    /// Returns the ID as it appears in the answer to `self`.
    pub fn public_id(&self) -> String {
        format!("{:016x}", self.public)
    }
}
