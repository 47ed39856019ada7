//! Defines storage errors and the messages that operators see for them.

use std::io;
use std::path::{Path, PathBuf};

use zk_wire::Zxid;

/// The exit code after a failed write, sync or memory-mapped read (`EX_IOERR`). The disk cannot be
/// trusted, but a restart may help.
pub const EXIT_DISK: i32 = crate::sys::mmap::EXIT_IO;

/// The exit code if another process has locked the directory. A later restart may succeed.
pub const EXIT_LOCKED: i32 = 1;

/// The exit code if the stored data is rejected (`EX_CONFIG`). Restarting does not help until an
/// operator has fixed the problem.
pub const EXIT_REFUSED: i32 = 78;

/// An error from an operation on the data directory.
#[derive(Debug, thiserror::Error)]
pub enum DiskError {
    /// A system call failed.
    #[error("cannot {what} {path}: {error}")]
    Io {
        /// The failed action, which completes the message "cannot {what} PATH".
        what: &'static str,
        path: PathBuf,
        error: io::Error,
    },
    /// Another process has locked the directory.
    #[error("{}; stop that process or set another dataDir", self.cause())]
    Locked {
        /// The lock file.
        path: PathBuf,
    },
    /// The directory belongs to another server or version, or one of its metadata files is invalid.
    #[error("{path}: {detail}")]
    InvalidMetadata {
        path: PathBuf,
        /// A description of the problem, including the suggested fix.
        detail: String,
    },
    /// Data that was durably written has since been corrupted.
    #[error("{}; restore the file from a copy{}", self.cause(), cut_advice(.path, *.offset))]
    Corrupt {
        path: PathBuf,
        /// The offset of the damaged record or piece.
        offset: u64,
        /// The last transaction before the damage.
        last_good: Zxid,
        detail: String,
    },
    /// Files are missing or contradict each other.
    #[error("{detail}; {remedy}")]
    Inconsistent {
        detail: String,
        /// The suggested fix.
        remedy: String,
    },
    /// An operator's command cannot be carried out, for example because an argument is wrong.
    #[error("{detail}; {remedy}")]
    Refused {
        detail: String,
        /// The suggested fix.
        remedy: String,
    },
    /// The segments or snapshots are so damaged that the state cannot be rebuilt.
    #[error("{detail}; {remedy}")]
    Damaged {
        detail: String,
        /// The suggested fix for a standalone server.
        remedy: String,
    },
    /// The core rejected the stored data.
    #[error("{path} cannot be loaded: {detail}")]
    Replay {
        /// The file that contains the rejected data.
        path: PathBuf,
        /// The reason that the core gave.
        detail: String,
    },
}

impl DiskError {
    /// Returns a [`DiskError::Refused`].
    pub fn refused(detail: String, remedy: &str) -> DiskError {
        DiskError::Refused { detail, remedy: remedy.to_owned() }
    }

    /// Returns the exit code for a process that fails with this error.
    pub fn exit_code(&self) -> i32 {
        match self {
            DiskError::Io { .. } => EXIT_DISK,
            DiskError::Locked { .. } => EXIT_LOCKED,
            _ => EXIT_REFUSED,
        }
    }

    /// Returns whether the disk is full, in which case the operation can be retried.
    pub fn is_full(&self) -> bool {
        matches!(self, DiskError::Io { error, .. } if crate::sys::file::is_full(error))
    }

    /// Returns whether a file was not found, for example because it has just been purged.
    pub fn is_missing_file(&self) -> bool {
        matches!(self, DiskError::Io { error, .. } if error.kind() == io::ErrorKind::NotFound)
    }

    /// Returns whether a listed file has since been removed, even if a new file now has its name.
    /// A broken symbolic link was not removed.
    pub fn is_purged_file(&self) -> bool {
        self.is_missing_file()
            && matches!(self, DiskError::Io { path, .. } if path.exists() || !path.is_symlink())
    }

    /// Returns whether the log or the snapshots are damaged, which a member can repair by fetching
    /// the leader's data.
    ///
    /// This excludes I/O errors, incomplete or mismatched directories, and damage to metadata files
    /// or ZooKeeper's files.
    pub fn is_damage(&self) -> bool {
        match self {
            DiskError::Corrupt { path, .. } | DiskError::Replay { path, .. } => is_segment(path),
            DiskError::Damaged { .. } => true,
            _ => false,
        }
    }

    /// Returns whether the files are damaged, incomplete or contradictory.
    pub fn is_unusable_data(&self) -> bool {
        self.is_damage() || matches!(self, DiskError::Inconsistent { .. })
    }

    /// Describes the problem without suggesting a fix. The exception is
    /// [`DiskError::InvalidMetadata`], whose advice applies to any server.
    pub fn cause(&self) -> String {
        match self {
            DiskError::Locked { path } => {
                format!(
                    "{} is locked: another zk-agent is using this data directory",
                    path.display()
                )
            }
            DiskError::Corrupt { path, offset, last_good, detail } => format!(
                "{} is damaged at offset {offset}: {detail}; everything up to zxid {last_good} is \
                 intact",
                path.display()
            ),
            DiskError::Inconsistent { detail, .. }
            | DiskError::Refused { detail, .. }
            | DiskError::Damaged { detail, .. } => detail.clone(),
            DiskError::Io { .. } | DiskError::InvalidMetadata { .. } | DiskError::Replay { .. } => {
                self.to_string()
            }
        }
    }
}

fn is_segment(path: &Path) -> bool {
    path.file_name().is_some_and(|name| name.to_string_lossy().contains("log-"))
}

/// Only zk-agent's segments can be truncated. ZooKeeper's files are never modified.
fn cut_advice(path: &Path, offset: u64) -> String {
    if !is_segment(path) {
        return String::new();
    }
    let path = path.display();
    format!(", or discard the rest of the log with `zk-agent log --cut {offset} {path}`")
}

pub type Result<T> = std::result::Result<T, DiskError>;

/// Adds the failed action and the file path to an I/O error.
pub(crate) trait IoErrorContext<T> {
    /// Wraps the error so that its message reads "cannot {what} PATH".
    fn context(self, what: &'static str, path: &Path) -> Result<T>;
}

impl<T> IoErrorContext<T> for io::Result<T> {
    fn context(self, what: &'static str, path: &Path) -> Result<T> {
        self.map_err(|error| DiskError::Io { what, path: path.to_owned(), error })
    }
}
