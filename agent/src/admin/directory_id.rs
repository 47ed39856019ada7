//! Lets a command identify the server that uses a data directory, and report a backup to it.
//!
//! Backup jobs have read-only access to the directory and no credentials, so they use the
//! four-letter word `self`. Its response includes the line `Directory: ID`. A job reports a
//! backup's outcome by appending a token to its request.

use std::os::unix::fs::MetadataExt;

use crate::disk::directory::identity::DirectoryIdentity;
use crate::disk::directory::paths::DataPaths;

/// The internal route on the admin socket that replaces `self` and `srvr` for local commands, which
/// may have no certificate for the client port. It takes `directory` and optionally `backup_token`.
pub const APPLIED_ZXID_PATH: &str = "/internal/applied-zxid";

/// The result of a backup job.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BackupOutcome {
    Stored,
    UploadFailed,
}

/// The two halves of the random ID in a data directory's `identity` file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DirectoryId {
    /// The public half. It is combined with the inode number so that a copy of the directory gets a
    /// different ID.
    public: u64,
    /// The secret half. The server never sends it, so knowing it proves access to the files.
    secret: i64,
}

impl DirectoryId {
    /// Reads the ID of a data directory. Returns `None` if the `identity` file cannot be read.
    pub fn read(paths: &DataPaths) -> Option<DirectoryId> {
        let random = DirectoryIdentity::load(&paths.identity_path()).ok()??.directory_id;
        let inode = paths.data.metadata().ok()?.ino();
        Some(DirectoryId { public: random as u64 ^ inode, secret: (random >> 64) as i64 })
    }

    /// Returns the token that reports `outcome`. A server ignores a token that it does not know.
    pub fn backup_token(&self, outcome: BackupOutcome) -> i64 {
        match outcome {
            BackupOutcome::Stored => self.secret,
            BackupOutcome::UploadFailed => !self.secret,
        }
    }

    /// Returns the ID as it appears in the answer to `self`.
    pub fn public_id(&self) -> String {
        format!("{:016x}", self.public)
    }
}
