//! Keeps a snapshot from reaching the disk before the log that precedes it.
//!
//! With `forceSync=no`, the core treats a transaction in the page cache as durable. If a snapshot
//! survived a power failure without that transaction, the log would have a gap that looks like
//! damage.

use std::fs::File;
use std::path::{Path, PathBuf};

use super::segment_set::ListedSegment;
use crate::disk::error::{IoErrorContext, Result};

/// Syncs the log from any thread, without involving the log's own thread.
#[derive(Clone, Debug, Default)]
pub struct LogBarrier {
    /// The log's directory, or `None` if the log syncs every write by itself.
    unsynced_dir: Option<PathBuf>,
}

impl LogBarrier {
    pub fn new(dir: &Path, force_sync: bool) -> LogBarrier {
        LogBarrier { unsynced_dir: (!force_sync).then(|| dir.to_owned()) }
    }

    /// Blocks until every transaction that the log has reported as durable is on stable storage.
    ///
    /// # Errors
    /// Fails if the current segment cannot be read or synced.
    pub fn sync(&self) -> Result<()> {
        let Some(dir) = &self.unsynced_dir else { return Ok(()) };
        // Each earlier segment was synced before the next one got its first record.
        let synced = ListedSegment::newest_used(dir).and_then(|segment| {
            let Some(ListedSegment { path, .. }) = segment else { return Ok(()) };
            File::open(&path).and_then(|file| file.sync_data()).context("sync", &path)
        });
        match synced {
            // The log restores and syncs a removed segment if it is still needed.
            Err(error) if error.is_missing_file() => Ok(()),
            other => other,
        }
    }
}
