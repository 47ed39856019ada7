//! Appends transactions to the log in batches, with one sync for each batch.
//!
//! The event loop encodes records into a buffer and submits it once per turn. The log thread takes
//! all buffers that arrived during its previous write, and writes them together. A transaction is
//! reported as durable only after that write has returned. A failed write is fatal, and nothing is
//! written after it. Buffers are reused, so the steady state needs no allocation.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::thread::JoinHandle;
use std::time::Duration;

use zk_wire::Zxid;

use super::allocator::{DIRECTORY_REMOVED, EmptySegment, SegmentAllocator, SegmentDir};
use super::allowance::LogSpaceAllowance;
use super::log_file::LogFile;
use super::record::{self, RecordKind};
use super::segment::{ActiveSegment, SEGMENT_BYTES_MIN, SegmentHeader, SegmentInfo};
use super::writer_event::LogWriterEvent;
pub use super::writer_thread::IDLE_MARK_DELAY;
use super::writer_thread::{LogThread, SharedLogState, next_size};
use crate::disk::directory::layout::{DataDir, list_spares};
use crate::disk::directory::log_extent::LogExtentRecorder;
use crate::disk::directory::paths::DataPaths;
use crate::disk::error::{DiskError, IoErrorContext, Result};
use crate::worker::WakeFn;

const STACK_BYTES: usize = 128 << 10;

/// The state of the log after recovery, from which the writer resumes.
#[derive(Clone, Debug)]
pub struct RecoveredLogState {
    /// The directories in which to record the log's extent, if any.
    pub paths: Option<DataPaths>,
    pub segment_dir: SegmentDir,
    /// The zxid of the state that was loaded before the log was replayed, usually from a snapshot.
    pub base: Zxid,
    /// The newest transaction in the log or snapshot. All transactions up to it are durable.
    pub last: Zxid,
    /// The path, header and next record offset of the segment to append to, or `None` to start a
    /// new segment.
    pub current: Option<(PathBuf, SegmentHeader, u64)>,
    /// All existing segments in order, ending with the current one.
    pub segments: Vec<SegmentInfo>,
    /// Obsolete segments that are available for reuse.
    pub spares: Vec<PathBuf>,
    /// The [rationed space](LogSpaceAllowance::rationed_bytes) until the first purge.
    pub rationed_bytes: u64,
}

impl RecoveredLogState {
    /// Returns the state of a log in `dir` that has no segments yet and starts after `base`.
    pub(crate) fn empty(dir: &DataDir, base: Zxid) -> Result<RecoveredLogState> {
        let directory_id = dir.identity().directory_id;
        Ok(RecoveredLogState {
            paths: Some(dir.paths().clone()),
            segment_dir: SegmentDir { dir: dir.logs().to_owned(), directory_id, force_sync: true },
            base,
            last: base,
            current: None,
            segments: Vec::new(),
            spares: list_spares(dir.logs())?,
            rationed_bytes: 0,
        })
    }
}

/// Cumulative statistics from the log thread.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub struct LogStats {
    /// The number of completed syncs.
    pub syncs: u64,
    /// The total duration of all syncs, in microseconds.
    pub sync_us: u64,
}

/// An error from closing the log.
#[derive(Debug, thiserror::Error)]
pub enum LogCloseError {
    /// The log thread failed to write or sync a segment.
    #[error(transparent)]
    Write(DiskError),
    /// The disk had no space for the transactions after `durable`.
    #[error("no free space on the disk for the transactions after {durable}")]
    DiskFull { durable: Zxid },
    /// A [fault](LogWriter::fault) kept the transactions after `durable` from being written.
    #[error("the transactions after {durable} were not written: {fault}")]
    Blocked { durable: Zxid, fault: String },
}

/// The event loop's handle to the log thread.
pub struct LogWriter {
    shared: Arc<SharedLogState>,
    allocator: Arc<SegmentAllocator>,
    thread: Option<JoinHandle<()>>,
    draft: Vec<u8>,
    appended: Zxid,
    reported: Zxid,
    space: bool,
    failure_reported: bool,
}

impl LogWriter {
    /// Opens or creates the current segment, and starts the background threads.
    ///
    /// Without `force_sync` (`forceSync=no`), a transaction is reported as durable as soon as it is
    /// in the page cache. The threads call `wake` whenever a report may be available, and it must
    /// not block.
    ///
    /// # Errors
    /// Fails if the segment cannot be opened or created, or if a thread cannot be started.
    pub fn start(position: RecoveredLogState, force_sync: bool, wake: WakeFn) -> Result<LogWriter> {
        let RecoveredLogState {
            paths,
            mut segment_dir,
            last,
            current,
            mut segments,
            mut spares,
            base,
            rationed_bytes,
        } = position;
        segment_dir.force_sync = force_sync;
        let dir = segment_dir.dir.clone();
        let segment = match current {
            Some((path, header, offset)) => {
                let file = LogFile::open(&path, force_sync).context("open", &path)?;
                ActiveSegment::open(path, file, header, offset).context("read the log in", &dir)?
            }
            None => {
                let serial = segments.last().map_or(1, |segment| segment.serial + 1);
                let created = segment_dir.create_first(serial, SEGMENT_BYTES_MIN, &mut spares);
                let EmptySegment { path, file, header } =
                    created.context("create a segment in", &dir)?;
                let size = header.size;
                segments.push(SegmentInfo { serial, after: None, size, path: path.clone() });
                let offset = super::segment::RECORDS_START;
                ActiveSegment::open(path, file, header, offset)
                    .context("open a segment in", &dir)?
            }
        };

        let recorder = paths.map(|paths| LogExtentRecorder::start(&paths, last)).transpose()?;
        let has_records = segments.last().is_some_and(|segment| segment.after.is_some());
        let allowed =
            LogSpaceAllowance { rationed_bytes, newest_snapshot: base, ..Default::default() };
        let allocator = SegmentAllocator::start(segment_dir, segments, spares, allowed, &wake);
        let allocator = Arc::new(allocator.context("start a thread for", &dir)?);
        allocator.request(segment.header.serial + 1, next_size(segment.header.size));

        let shared = Arc::new(SharedLogState::new(last, &segment));
        let worker = LogThread {
            shared: Arc::clone(&shared),
            allocator: Arc::clone(&allocator),
            wake,
            segment,
            force_sync,
            has_records,
            copied: last,
            synced: last,
            marked: last,
            recorder,
            waited: Duration::ZERO,
        };
        let thread = std::thread::Builder::new()
            .name("zk-log".into())
            .stack_size(STACK_BYTES)
            .spawn(move || worker.run())
            .context("start a thread for", &dir)?;

        Ok(LogWriter {
            shared,
            allocator,
            thread: Some(thread),
            draft: Vec::new(),
            appended: last,
            reported: last,
            space: true,
            failure_reported: false,
        })
    }

    /// Adds a transaction to this turn's batch. Nothing is written until [`LogWriter::submit`] is
    /// called.
    ///
    /// # Panics
    /// Panics if `zxid` is not greater than the previous zxid.
    #[inline]
    pub fn append(&mut self, zxid: Zxid, txn: &[u8]) {
        assert!(zxid > self.appended, "zxid {zxid} must be greater than {}", self.appended);
        self.appended = zxid;
        record::draft(&mut self.draft, RecordKind::Txn, zxid, txn);
    }

    /// Passes this turn's batch to the log thread, unless it is empty.
    pub fn submit(&mut self) {
        if self.draft.is_empty() {
            return;
        }
        self.shared.queued_bytes.fetch_add(self.draft.len() as u64, Ordering::AcqRel);
        let mut state = self.shared.lock();
        let empty = state.pool.pop().unwrap_or_default();
        state.queue.push_back(std::mem::replace(&mut self.draft, empty));
        let was_idle = std::mem::replace(&mut state.idle, false);
        if was_idle {
            // Start the timer here, so that a thread that never wakes up is also detected as hung.
            self.shared.busy.begin();
        }
        drop(state);
        if was_idle {
            self.shared.work.notify_one();
        }
    }

    /// Discards the transactions that were appended but not submitted.
    pub fn discard(&mut self) {
        self.draft.clear();
    }

    /// Returns the number of bytes that have been appended but are not yet durable.
    pub fn queued_bytes(&self) -> u64 {
        self.shared.queued_bytes.load(Ordering::Acquire) + self.draft.len() as u64
    }

    /// Returns whether the log can accept more transactions. It cannot if the disk is full and the
    /// current segment is nearly full. The check is cheap and includes this turn's batch.
    pub fn has_space(&self) -> bool {
        if self.shared.is_blocked.load(Ordering::Acquire) {
            return false;
        }
        if !self.allocator.is_failing() {
            return true;
        }
        let free = self.shared.free_bytes.load(Ordering::Acquire);
        let reserve = self.shared.reserve_bytes.load(Ordering::Acquire);
        // Once the log has reported that it is full, it stays full until the next segment is ready.
        self.space && free.saturating_sub(self.queued_bytes()) >= reserve
    }

    /// Returns the cause and remedy if something other than a full disk keeps the log from growing.
    pub fn fault(&self) -> Option<String> {
        if self.shared.is_blocked.load(Ordering::Acquire) {
            let lacks_directory = self.shared.lacks_directory.load(Ordering::Acquire);
            return lacks_directory.then(|| DIRECTORY_REMOVED.to_owned());
        }
        self.allocator.fault()
    }

    /// Appends all new reports to `reports`, oldest first.
    pub fn take_reports(&mut self, reports: &mut Vec<LogWriterEvent>) {
        let durable = Zxid(self.shared.durable.load(Ordering::Acquire));
        if durable > self.reported {
            self.reported = durable;
            reports.push(LogWriterEvent::Durable(durable));
        }
        let space = self.has_space();
        if space != self.space {
            self.space = space;
            reports.push(LogWriterEvent::Space(space));
        }
        if self.shared.failed.load(Ordering::Acquire) && !self.failure_reported {
            self.failure_reported = true;
            let error =
                self.shared.lock().error.as_ref().map(ToString::to_string).unwrap_or_default();
            reports.push(LogWriterEvent::Failed { error });
        }
    }

    /// Recycles or removes old segments, in the background.
    pub fn purge(&self, allowance: LogSpaceAllowance) {
        self.allocator.release(allowance);
    }

    /// See [`SegmentAllocator::expect_snapshot`].
    pub fn expect_snapshot(&self, is_expected: bool) {
        self.allocator.expect_snapshot(is_expected);
    }

    /// See [`SegmentAllocator::waits_for_snapshot`].
    pub fn waits_for_snapshot(&self) -> bool {
        self.allocator.waits_for_snapshot()
    }

    /// Speeds up the preparation of the next segment, so that a queued purge can run.
    pub fn hurry(&self) {
        self.allocator.log_activity().hurry();
    }

    /// Asks the log thread to restore the current segment and the extent if another program has
    /// removed them.
    pub fn check_files(&self) {
        let _state = self.shared.lock();
        self.shared.should_check_files.store(true, Ordering::Release);
        self.shared.work.notify_one();
    }

    /// Returns the last zxid that was lost when another program truncated the log, or 0. A new
    /// snapshot must reach this zxid.
    pub fn lost_through(&self) -> Zxid {
        Zxid(self.shared.lost_through.load(Ordering::Acquire))
    }

    /// See [`SegmentAllocator::request_space`].
    pub fn request_space(&self) {
        self.allocator.request_space();
    }

    /// Returns whether the log needs a purge to free disk space, and clears the request.
    pub fn take_space_request(&self) -> bool {
        self.allocator.take_space_request()
    }

    /// Returns the unused space in the current segment.
    pub fn free_bytes(&self) -> u64 {
        self.shared.free_bytes.load(Ordering::Acquire)
    }

    /// Returns the duration of the current write, or 0 if the thread is idle or waiting for disk
    /// space.
    pub fn busy_ms(&self) -> i64 {
        self.shared.busy.elapsed_ms()
    }

    pub fn stats(&self) -> LogStats {
        LogStats {
            syncs: self.shared.syncs.load(Ordering::Relaxed),
            sync_us: self.shared.sync_us.load(Ordering::Relaxed),
        }
    }

    /// Writes and syncs all appended transactions, adds a final mark record, and stops the threads.
    ///
    /// # Errors
    /// Fails if the remaining transactions cannot be written, for example because the disk is full.
    pub fn close(mut self) -> std::result::Result<(), LogCloseError> {
        self.submit();
        self.stop();
        let durable = Zxid(self.shared.durable.load(Ordering::Acquire));
        match self.shared.lock().error.take() {
            Some(error) => Err(LogCloseError::Write(error)),
            None if durable < self.appended => Err(match self.fault() {
                Some(fault) => LogCloseError::Blocked { durable, fault },
                None => LogCloseError::DiskFull { durable },
            }),
            None => Ok(()),
        }
    }

    fn stop(&mut self) {
        self.shared.lock().stop = true;
        self.shared.work.notify_one();
        // The log thread may be waiting for a segment that cannot be created.
        self.allocator.close();
        if let Some(Err(panic)) = self.thread.take().map(JoinHandle::join)
            && !std::thread::panicking()
        {
            std::panic::resume_unwind(panic);
        }
    }
}

impl Drop for LogWriter {
    fn drop(&mut self) {
        if self.thread.is_some() {
            self.stop();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Instant;

    use super::*;
    use crate::disk::log::segment::RECORDS_START;
    use crate::disk::log::segment_set::SegmentSet;
    use crate::disk::testing::{TestLog, recover_all};
    use crate::testing::TEST_TIMEOUT;

    /// Goal: every record follows its predecessor, even if a file check wakes the idle thread.
    ///
    /// Method: inspect the records directly, because a cursor tolerates stale marks.
    #[test]
    fn marks_are_in_sequence_with_and_without_syncs() {
        for force_sync in [true, false] {
            let temp = tempfile::tempdir().unwrap();
            let (dir, recovery, _) = recover_all(temp.path()).unwrap();
            let mut log = TestLog::start_with_sync(recovery.log, force_sync);
            let deadline = Instant::now() + TEST_TIMEOUT;
            for zxid in 1..=12 {
                log.write(zxid..=zxid, 200_000);
                for _ in 0..2 {
                    log.writer.check_files();
                    while log.writer.shared.should_check_files.load(Ordering::Acquire) {
                        assert!(Instant::now() < deadline, "the files were not checked");
                        std::thread::yield_now();
                    }
                }
            }
            log.writer.close().unwrap();

            let mut last = Zxid::ZERO;
            for segment in SegmentSet::list(dir.logs()).unwrap().segments {
                let file = segment.open().unwrap();
                let mut offset = RECORDS_START;
                while let Some(head) = file.view().head_at(offset).unwrap() {
                    assert!(head.follows(last), "{head:?} after {last}");
                    last = head.zxid;
                    offset = head.end;
                }
            }
            assert_eq!(last, Zxid(12));
        }
    }
}
