//! Saves the epochs on a background thread. The syncs must not block the event loop, because
//! clients may be connected when a leader starts a new epoch without an election.
//!
//! If the disk is full, the write is retried every second. Nothing is reported until it succeeds,
//! so the server never acknowledges an epoch that is not on disk.

use std::path::PathBuf;
use std::time::Instant;

use zk_core::StoredEpochs;

use crate::disk::directory::identity::{load_epochs, save_epochs};
use crate::disk::error::{DiskError, Result};
use crate::disk::log::allocator::DISK_FULL_RETRY;
use crate::worker::{ThreadPool, WakeFn};

/// The event loop's handle to the thread that saves the epochs.
pub struct EpochWriter {
    path: PathBuf,
    pool: ThreadPool<(StoredEpochs, Result<()>)>,
    /// The result of a write that ran on the event loop because no thread could be started.
    inline: Option<(StoredEpochs, Result<()>)>,
    wake: WakeFn,
    /// The epochs that are waiting for disk space, and the time of the next attempt.
    waiting: Option<(StoredEpochs, Instant)>,
    has_logged_full_disk: bool,
    /// The file's current contents, or `None` during a write.
    saved: Option<StoredEpochs>,
}

impl EpochWriter {
    /// Creates a writer for the file at `path`. `wake` is called when a report is available.
    pub fn new(path: PathBuf, wake: WakeFn) -> Result<EpochWriter> {
        let pool = ThreadPool::new("zk-epochs", 1, &wake);
        let saved = load_epochs(&path)?;
        Ok(EpochWriter {
            saved,
            path,
            pool,
            inline: None,
            wake,
            waiting: None,
            has_logged_full_disk: false,
        })
    }

    /// Starts saving the epochs. Only one save may be in progress at a time.
    pub fn save(&mut self, epochs: StoredEpochs) {
        self.saved = None;
        let path = self.path.clone();
        let save = move || (epochs, save_epochs(&path, epochs));
        if self.pool.run(save.clone()).is_err() {
            self.inline = Some(save());
            (self.wake)();
        }
    }

    /// Returns the result of the save once it has finished. Call this at least once per second,
    /// because it also drives the retries on a full disk.
    pub fn next_report(&mut self) -> Option<Result<StoredEpochs>> {
        if let Some((epochs, _)) = self.waiting.take_if(|(_, retry_at)| *retry_at <= Instant::now())
        {
            self.save(epochs);
        }
        match self.inline.take().or_else(|| self.pool.next_result())? {
            (epochs, Ok(())) => {
                if std::mem::take(&mut self.has_logged_full_disk) {
                    log::info!("disk: has_room_again for=epochs");
                }
                self.saved = Some(epochs);
                Some(Ok(epochs))
            }
            (epochs, Err(error)) if error.is_full() => {
                self.wait_for_space(epochs, &error);
                None
            }
            (_, Err(error)) => Some(Err(error)),
        }
    }

    pub(super) fn waits_for_space(&self) -> bool {
        self.has_logged_full_disk
    }

    /// Recreates the file if another program has removed it. Blocks until the file is durable.
    pub(super) fn restore_removed_file(&self) -> Result<()> {
        match self.saved {
            Some(epochs) if !self.path.exists() => save_epochs(&self.path, epochs),
            _ => Ok(()),
        }
    }

    fn wait_for_space(&mut self, epochs: StoredEpochs, error: &DiskError) {
        if !std::mem::replace(&mut self.has_logged_full_disk, true) {
            log::error!(
                "disk: waits_for_room for=epochs accepted={} current={} error=\"{error}\" (this \
                 server cannot join the new epoch until the file is written; free some space)",
                epochs.accepted,
                epochs.current
            );
        }
        self.waiting = Some((epochs, Instant::now() + DISK_FULL_RETRY));
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::time::Duration;

    use super::*;
    use crate::disk::directory::identity::load_epochs;
    use crate::testing::TEST_TIMEOUT;

    fn wait(writer: &mut EpochWriter) -> Result<StoredEpochs> {
        let deadline = Instant::now() + TEST_TIMEOUT;
        loop {
            if let Some(report) = writer.next_report() {
                return report;
            }
            assert!(Instant::now() < deadline, "no report");
            std::thread::sleep(Duration::from_millis(5));
        }
    }

    /// Goal: on a full disk, the epochs are reported as saved only after space becomes available.
    /// Method: link the temporary file to `/dev/full`, where every write fails with ENOSPC.
    #[test]
    fn epochs_wait_for_room() {
        let test = tempfile::tempdir().unwrap();
        let temporary = test.path().join("tmp-epochs");
        std::os::unix::fs::symlink("/dev/full", &temporary).unwrap();
        let mut writer = EpochWriter::new(test.path().join("epochs"), Arc::new(|| ())).unwrap();
        let epochs = StoredEpochs { accepted: 7, current: 6 };
        writer.save(epochs);
        let deadline = Instant::now() + TEST_TIMEOUT;
        while writer.waiting.is_none() {
            assert!(
                writer.next_report().is_none(),
                "the epochs were reported although the disk is full"
            );
            assert!(Instant::now() < deadline, "the full disk was not noticed");
        }
        assert!(!test.path().join("epochs").exists());
        std::fs::remove_file(&temporary).unwrap();
        assert_eq!(wait(&mut writer).unwrap(), epochs);
        assert_eq!(load_epochs(&test.path().join("epochs")).unwrap(), Some(epochs));
    }

    #[test]
    fn another_error_than_a_full_disk_is_reported() {
        let test = tempfile::tempdir().unwrap();
        let mut writer =
            EpochWriter::new(test.path().join("missing/epochs"), Arc::new(|| ())).unwrap();
        writer.save(StoredEpochs { accepted: 1, current: 1 });
        assert!(wait(&mut writer).is_err());
    }
}
