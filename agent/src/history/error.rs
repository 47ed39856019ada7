//! The errors that a history search can return.

use std::io::ErrorKind;
use std::path::PathBuf;

use zk_wire::Zxid;

use super::moment::HistoryMoment;
use super::segments::HistoryGap;
use crate::disk::DiskError;

#[derive(Debug, thiserror::Error)]
pub enum HistoryError {
    /// The requested moment predates the history, which begins after zxid `base`.
    #[error(
        "{moment} is earlier than the history, which begins at {}, after zxid {base}; \
         agent.historyHours and agent.historyMaxMb control how much is kept",
        HistoryMoment::Time(*.begins_ms)
    )]
    TooEarly { moment: HistoryMoment, base: Zxid, begins_ms: i64 },
    /// The requested zxid is higher than the server's last zxid.
    #[error("{zxid} is after this server's newest zxid, {last}; specify an earlier zxid")]
    TooLate { zxid: Zxid, last: Zxid },
    /// The exact tree before this zxid cannot be reconstructed from the files.
    #[error(
        "cannot reconstruct the exact tree before {0} from this server's files; ask another member"
    )]
    Inexact(Zxid),
    /// The files in this directory are missing a transaction that the ensemble has just committed.
    #[error(
        "{} belongs to a different ensemble than the one in --servers, or its server is lagging or \
         not serving; run this command on a healthy member, or pass --data-dir to use these files \
         anyway",
        .0.display()
    )]
    NotCurrent(PathBuf),
    /// The answer depends on transactions that this server never received.
    #[error(transparent)]
    InGap(HistoryGap),
    /// The caller canceled the search.
    #[error("the search took too long; specify a zxid instead of a time")]
    Stopped,
    #[error("{}", self.describe_disk_error(.0))]
    Disk(#[from] DiskError),
}

pub type Result<T> = std::result::Result<T, HistoryError>;

impl HistoryError {
    fn describe_disk_error(&self, error: &DiskError) -> String {
        if self.is_denied() {
            format!("{error}; run the command with sudo")
        } else if error.is_damage() {
            // Omit the usual advice to cut the log, which would discard all newer transactions.
            format!("{}; ask another member, or choose a different zxid range", error.cause())
        } else {
            error.to_string()
        }
    }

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
