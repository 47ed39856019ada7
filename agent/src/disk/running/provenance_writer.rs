//! Writes the `provenance`, `members` and `session-keys` files on a background thread, retrying
//! every second while the disk is full.

use std::collections::BTreeMap;
use std::io::Write;
use std::path::PathBuf;
use std::time::Instant;

use crate::disk::directory::provenance::{EncodedFile, MEMBERS, PROVENANCE};
use crate::disk::directory::session_keys::SESSION_KEYS;
use crate::disk::error::{IoErrorContext, Result};
use crate::disk::files::{exists, write_with_mode};
use crate::disk::log::allocator::DISK_FULL_RETRY;
use crate::worker::{WakeFn, WorkerTask, WorkerThread};

/// The files to write, each with its latest contents.
#[derive(Clone, Default)]
struct PendingFiles {
    contents: BTreeMap<&'static str, Vec<u8>>,
    /// Whether transactions and epochs must wait for these files.
    is_urgent: bool,
}

#[derive(Clone)]
struct ProvenanceTask(PathBuf);

impl ProvenanceTask {
    fn write(&self, files: &PendingFiles) -> Result<()> {
        files.contents.iter().try_for_each(|(name, bytes)| {
            let mode = if *name == SESSION_KEYS { 0o600 } else { 0o666 };
            write_with_mode(&self.0.join(name), mode, |file| file.write_all(bytes))
        })
    }
}

impl WorkerTask for ProvenanceTask {
    type Request = PendingFiles;
    type Report = Result<()>;

    fn on_request(&mut self, files: PendingFiles) -> Option<Result<()>> {
        Some(self.write(&files))
    }
}

/// The event loop's handle to the thread that writes the files.
pub struct ProvenanceWriter {
    task: ProvenanceTask,
    /// The worker thread, started on the first write.
    thread: Option<WorkerThread<ProvenanceTask>>,
    wake: WakeFn,
    running: Option<PendingFiles>,
    waiting: Option<PendingFiles>,
    /// The latest contents of each file, kept so that it can be recreated.
    newest: BTreeMap<&'static str, Vec<u8>>,
    /// The time of the next attempt, set while the disk is full.
    retry_at: Option<Instant>,
}

impl ProvenanceWriter {
    /// Creates a writer for the files in `dir`. `wake` is called when a write has finished.
    pub fn new(dir: PathBuf, wake: WakeFn) -> Result<ProvenanceWriter> {
        let mut newest = BTreeMap::new();
        for name in [PROVENANCE, MEMBERS, SESSION_KEYS] {
            let path = dir.join(name);
            if exists(&path)? {
                newest.insert(name, std::fs::read(&path).context("read", &path)?);
            }
        }
        Ok(ProvenanceWriter {
            task: ProvenanceTask(dir),
            thread: None,
            wake,
            running: None,
            waiting: None,
            newest,
            retry_at: None,
        })
    }

    /// Queues all files again, because another program may have removed them.
    pub(super) fn restore_removed_files(&mut self) {
        self.waiting.get_or_insert_default().contents.clone_from(&self.newest);
    }

    /// Queues a file for the next [`Self::advance`].
    pub fn save(&mut self, (name, bytes): EncodedFile, is_urgent: bool) {
        let files = self.waiting.get_or_insert_default();
        self.newest.insert(name, bytes.clone());
        files.contents.insert(name, bytes);
        files.is_urgent |= is_urgent;
    }

    /// Returns whether all queued files have been written.
    #[inline]
    pub fn is_idle(&self) -> bool {
        self.running.is_none() && self.waiting.is_none()
    }

    /// Returns whether transactions and epochs must wait for a pending write.
    #[inline]
    pub fn is_urgent(&self) -> bool {
        self.running.iter().chain(&self.waiting).any(|files| files.is_urgent)
    }

    /// Takes the result of a write, and starts the next one.
    ///
    /// # Errors
    /// Returns any I/O error other than a full disk.
    pub fn advance(&mut self) -> Result<()> {
        if let Some(result) = self.thread.as_ref().and_then(WorkerThread::next_report)
            && let Err(error) = self.on_written(result)
            && !error.is_full()
        {
            return Err(error);
        }

        let is_due = self.running.is_none()
            && self.retry_at.is_none_or(|retry_at| retry_at <= Instant::now());
        if is_due && let Some(files) = self.waiting.take() {
            let thread = match self.thread.take() {
                Some(thread) => thread,
                None => WorkerThread::start("zk-provenance", self.task.clone(), &self.wake)
                    .context("start a thread for", &self.task.0)?,
            };
            thread.submit(files.clone());
            self.thread = Some(thread);
            self.running = Some(files);
        }
        Ok(())
    }

    /// Writes all queued files and blocks until they are durable. After an error, they stay queued.
    pub fn flush(&mut self) -> Result<()> {
        if let (Some(thread), Some(_)) = (&self.thread, &self.running) {
            self.on_written(thread.wait_for_report())?;
        }
        let Some(files) = self.waiting.take() else { return Ok(()) };
        let result = self.task.write(self.running.insert(files));
        self.on_written(result)
    }

    pub(super) fn waits_for_space(&self) -> bool {
        self.retry_at.is_some()
    }

    fn on_written(&mut self, result: Result<()>) -> Result<()> {
        let mut files = self.running.take().unwrap_or_default();
        let was_full = self.retry_at.take().is_some();
        match &result {
            Ok(()) if was_full => log::info!("disk: has_room_again for=provenance"),
            Ok(()) => {}
            Err(error) => {
                if error.is_full() && !was_full {
                    log::error!(
                        "disk: waits_for_room for=provenance error=\"{error}\" (free some space)"
                    );
                }
                let newer = self.waiting.take().unwrap_or_default();
                files.contents.extend(newer.contents);
                files.is_urgent |= newer.is_urgent;
                self.waiting = Some(files);
                self.retry_at = Some(Instant::now() + DISK_FULL_RETRY);
            }
        }
        result
    }
}
