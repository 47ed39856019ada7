//! Stores the time of the latest backup, so that its metric survives a restart.
//!
//! The file `last-backup` contains the Unix time in milliseconds as a decimal number. Only the
//! metric depends on it, so a missing or damaged file means that the time is unknown.

use std::io::Write;
use std::path::{Path, PathBuf};

use crate::disk::directory::paths::DataPaths;
use crate::disk::files;
use crate::worker::{ThreadPool, WakeFn};

const FILE_NAME: &str = "last-backup";

/// The file with the backup time. A worker thread writes it, because the disk may be slow.
pub struct BackupTimeFile {
    path: PathBuf,
    saved_ms: Option<i64>,
    writer: ThreadPool<()>,
}

impl BackupTimeFile {
    pub fn load(data_dir: &Path, wake: &WakeFn) -> BackupTimeFile {
        let path = DataPaths::new(data_dir, None).data.join(FILE_NAME);
        let saved_ms =
            std::fs::read_to_string(&path).ok().and_then(|text| text.trim().parse().ok());
        BackupTimeFile { path, saved_ms, writer: ThreadPool::new("backup-time", 1, wake) }
    }

    /// Returns the time that was loaded or most recently passed to the worker.
    pub fn saved_ms(&self) -> Option<i64> {
        self.saved_ms
    }

    /// Starts writing a changed time, unless a write is in progress. Call this once per turn. A
    /// failure is logged, and the next backup tries again.
    pub fn save(&mut self, time_ms: i64) {
        let is_writing = self.writer.pending() > 0 && self.writer.next_result().is_none();
        if is_writing || self.saved_ms == Some(time_ms) {
            return;
        }
        self.saved_ms = Some(time_ms);
        let path = self.path.clone();
        let write = move || {
            files::write(&path, |file| writeln!(file, "{time_ms}")).unwrap_or_else(log_failure)
        };
        self.writer.run(write).unwrap_or_else(log_failure);
    }
}

fn log_failure(error: impl std::fmt::Display) {
    log::warn!("admin: backup_time_not_saved reason=\"{error}\"");
}
