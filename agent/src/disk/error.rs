//! Errors of the disk, worded for operators.

use std::io;
use std::path::{Path, PathBuf};

use zk_wire::Zxid;

/// Exit code after a failed write, sync or page fault: the disk cannot be trusted (`EX_IOERR`). A
/// restart may help.
pub const EXIT_DISK: i32 = crate::sys::map::EXIT_IO;

/// Exit code while another process holds the directory: a restart may find it free.
pub const EXIT_LOCKED: i32 = 1;

/// Exit code when the data is refused as it is: a restart changes nothing, an operator must look
/// (`EX_CONFIG`).
pub const EXIT_REFUSED: i32 = 78;

/// Why the data directory cannot be used.
#[derive(Debug)]
pub enum DiskError {
    /// The operating system refused something.
    Io {
        /// What was tried, as in "cannot {what} PATH".
        what: &'static str,
        /// On which file or directory.
        path: PathBuf,
        /// The error of the operating system.
        error: io::Error,
    },
    /// Another process holds the directory.
    Locked {
        /// The lock file.
        path: PathBuf,
    },
    /// The directory belongs to another server or version, or a text file in it is invalid.
    Identity {
        /// The file concerned.
        path: PathBuf,
        /// What is wrong and what to do.
        detail: String,
    },
    /// Bytes that had been durable are not what was written.
    Corrupt {
        /// The file.
        path: PathBuf,
        /// The offset of the damaged record or piece.
        offset: u64,
        /// Everything up to this zxid is fine.
        last_good: Zxid,
        /// What is wrong with it.
        detail: String,
    },
    /// The files do not make one history.
    History {
        /// What is missing or contradicts.
        detail: String,
        /// What an operator can do.
        remedy: String,
    },
    /// An operator's command cannot be carried out, for example because an argument is wrong.
    Refused {
        detail: String,
        /// The suggested fix.
        remedy: String,
    },
    /// Our segments or snapshots are damaged so that they make no history.
    Damaged {
        /// What is damaged.
        detail: String,
        /// What the operator of a standalone server can do.
        remedy: String,
    },
    /// The core refused the data.
    Replay {
        /// The file that it came from.
        path: PathBuf,
        /// The core's reason.
        detail: String,
    },
}

impl DiskError {
    /// The exit code for a process that ends because of this.
    pub fn exit_code(&self) -> i32 {
        match self {
            DiskError::Io { .. } => EXIT_DISK,
            DiskError::Locked { .. } => EXIT_LOCKED,
            _ => EXIT_REFUSED,
        }
    }

    /// Whether the disk is merely full, so that the operation may be tried again.
    pub fn is_full(&self) -> bool {
        matches!(self, DiskError::Io { error, .. } if crate::sys::file::is_full(error))
    }

    /// Whether a file does not exist, for example because it has just been purged.
    pub fn is_missing_file(&self) -> bool {
        matches!(self, DiskError::Io { error, .. } if error.kind() == io::ErrorKind::NotFound)
    }

    /// Whether our log or snapshots are damaged, which a member may repair from the leader. False for
    /// identity, epochs, Apache's files, errors of the disk, and folders that are incomplete or mixed up.
    pub fn is_damage(&self) -> bool {
        match self {
            DiskError::Corrupt { path, .. } | DiskError::Replay { path, .. } => is_segment(path),
            DiskError::Damaged { .. } => true,
            _ => false,
        }
    }

    /// What is wrong, without the remedy. [`DiskError::Identity`] keeps its own, which suits any server.
    pub fn cause(&self) -> String {
        match self {
            DiskError::Io { what, path, error } => {
                format!("cannot {what} {}: {error}", path.display())
            }
            DiskError::Locked { path } => {
                format!(
                    "{} is locked: another zk-agent runs on this data directory",
                    path.display()
                )
            }
            DiskError::Identity { path, detail } => format!("{}: {detail}", path.display()),
            DiskError::Corrupt { path, offset, last_good, detail } => format!(
                "{} is damaged at offset {offset}: {detail}; everything up to zxid {last_good} is \
                 fine",
                path.display()
            ),
            DiskError::History { detail, .. }
            | DiskError::Refused { detail, .. }
            | DiskError::Damaged { detail, .. } => detail.clone(),
            DiskError::Replay { path, detail } => {
                format!("{} cannot be loaded: {detail}", path.display())
            }
        }
    }
}

fn is_segment(path: &Path) -> bool {
    path.file_name().is_some_and(|name| name.to_string_lossy().contains("log-"))
}

impl std::fmt::Display for DiskError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.cause())?;
        match self {
            DiskError::Locked { .. } => f.write_str("; stop it or set another dataDir"),
            // Only our own segments can be cut; Apache's files are never changed.
            DiskError::Corrupt { path, offset, .. } if is_segment(path) => write!(
                f,
                "; restore the file from a copy, or give up what follows with `zk-agent log --cut \
                 {offset} {}`",
                path.display()
            ),
            DiskError::Corrupt { .. } => f.write_str("; restore the file from a copy"),
            DiskError::History { remedy, .. }
            | DiskError::Refused { remedy, .. }
            | DiskError::Damaged { remedy, .. } => {
                write!(f, "; {remedy}")
            }
            DiskError::Io { .. } | DiskError::Identity { .. } | DiskError::Replay { .. } => Ok(()),
        }
    }
}

impl std::error::Error for DiskError {}

/// A result with a [`DiskError`].
pub type Result<T> = std::result::Result<T, DiskError>;

/// Adds to an I/O error what was tried on which file.
pub(crate) trait Context<T> {
    /// `what` completes "cannot {what} PATH".
    fn context(self, what: &'static str, path: &Path) -> Result<T>;
}

impl<T> Context<T> for io::Result<T> {
    fn context(self, what: &'static str, path: &Path) -> Result<T> {
        self.map_err(|error| DiskError::Io { what, path: path.to_owned(), error })
    }
}
