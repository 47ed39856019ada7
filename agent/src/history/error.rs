//! The errors that a history search can return.

use std::io::ErrorKind;
use std::path::PathBuf;

use zk_wire::Zxid;

use super::moment::HistoryMoment;
use super::segments::HistoryGap;
use crate::disk::DiskError;

#[derive(Debug)]
pub enum HistoryError {
    /// The requested moment predates the history, which begins after zxid `base`.
    TooEarly {
        moment: HistoryMoment,
        base: Zxid,
        begins_ms: i64,
    },
    /// The requested zxid is higher than the server's last zxid.
    TooLate {
        zxid: Zxid,
        last: Zxid,
    },
    /// The exact tree before this zxid cannot be reconstructed from the files.
    Inexact(Zxid),
    /// The files in this directory are missing a transaction that the ensemble has just committed.
    NotCurrent(PathBuf),
    /// The answer depends on transactions that this server never received.
    InGap(HistoryGap),
    /// The caller canceled the search.
    Stopped,
    Disk(DiskError),
}

pub type Result<T> = std::result::Result<T, HistoryError>;

impl HistoryError {
    /// Returns whether the error was caused by damaged or missing data.
    pub fn is_damage(&self) -> bool {
        matches!(self, HistoryError::Disk(error) if error.is_damage())
    }

    /// Returns whether the user lacks permission to read the files.
    pub fn is_denied(&self) -> bool {
        matches!(self, HistoryError::Disk(DiskError::Io { error, .. })
            if error.kind() == ErrorKind::PermissionDenied)
    }
}

impl From<DiskError> for HistoryError {
    fn from(error: DiskError) -> HistoryError {
        HistoryError::Disk(error)
    }
}

impl std::fmt::Display for HistoryError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            HistoryError::TooEarly { moment, base, begins_ms } => write!(
                f,
                "{moment} is earlier than the history, which begins at {}, after zxid {base}; \
                 agent.historyHours and agent.historyMaxMb control how much is kept",
                HistoryMoment::Time(*begins_ms)
            ),
            HistoryError::TooLate { zxid, last } => {
                write!(
                    f,
                    "{zxid} is after this server's newest zxid, {last}; specify an earlier zxid"
                )
            }
            HistoryError::Inexact(zxid) => write!(
                f,
                "cannot reconstruct the exact tree before {zxid} from this server's files; ask \
                 another member"
            ),
            HistoryError::NotCurrent(dir) => write!(
                f,
                "{} belongs to a different ensemble than the one in --servers, or its server is \
                 lagging or not serving; run this command on a healthy member, or pass --data-dir \
                 to use these files anyway",
                dir.display()
            ),
            HistoryError::InGap(gap) => gap.fmt(f),
            HistoryError::Stopped => {
                f.write_str("the search took too long; specify a zxid instead of a time")
            }
            HistoryError::Disk(error) if self.is_denied() => {
                write!(f, "{error}; run the command with sudo")
            }
            // Omit the usual advice to cut the log, which would discard all newer transactions.
            HistoryError::Disk(error) if error.is_damage() => {
                write!(f, "{}; ask another member, or choose a different zxid range", error.cause())
            }
            HistoryError::Disk(error) => error.fmt(f),
        }
    }
}

impl std::error::Error for HistoryError {}
