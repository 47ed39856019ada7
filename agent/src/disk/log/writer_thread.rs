//! Implements the thread that writes the log, and the state that it shares with the event loop's
//! [handle](super::writer).

use std::collections::VecDeque;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};
use std::sync::{Arc, Condvar, Mutex, MutexGuard};
use std::time::{Duration, Instant};

use zk_wire::Zxid;

use super::allocator::{DIRECTORY_REMOVED, DISK_FULL_RETRY, EmptySegment, SegmentAllocator};
use super::busy_timer::BusyTimer;
use super::log_file::LogFile;
use super::record::{self, RecordKind};
use super::segment::{ActiveSegment, SEGMENT_BYTES_MAX, SEGMENT_BYTES_MIN, SegmentHeader};
use crate::disk::directory::log_extent::LogExtentRecorder;
use crate::disk::error::DiskError;
use crate::log_events::{DISK_FULL, DISK_HAS_SPACE, FILES_REMOVED};
use crate::sys::file::is_full;
use crate::worker::WakeFn;

/// The idle time after which a mark record is written.
pub const IDLE_MARK_DELAY: Duration = Duration::from_millis(50);
/// If the next segment cannot be created, writes are rejected once the current segment has less
/// free space than this.
const RESERVE_BYTES: u64 = 4 << 20;
/// The maximum number of buffers to keep for reuse.
const POOL_MAX: usize = 8;
/// The maximum capacity of a buffer that is kept for reuse.
const POOLED_BYTES_MAX: usize = 1 << 20;

/// The state that the event loop and the log thread share.
#[derive(Debug, Default)]
pub(super) struct SharedLogState {
    pub state: Mutex<BatchQueue>,
    pub work: Condvar,
    pub durable: AtomicI64,
    pub failed: AtomicBool,
    /// Whether a write to the current segment is waiting for disk space or for its directory.
    pub is_blocked: AtomicBool,
    /// Whether the latest such wait was for the directory.
    pub lacks_directory: AtomicBool,
    /// Whether the thread has been asked to check that its files still exist.
    pub should_check_files: AtomicBool,
    /// The last zxid whose record another program has destroyed, or 0.
    pub lost_through: AtomicI64,
    pub queued_bytes: AtomicU64,
    pub free_bytes: AtomicU64,
    pub reserve_bytes: AtomicU64,
    pub syncs: AtomicU64,
    pub sync_us: AtomicU64,
    pub busy: BusyTimer,
}

#[derive(Debug, Default)]
pub(super) struct BatchQueue {
    pub queue: VecDeque<Vec<u8>>,
    pub pool: Vec<Vec<u8>>,
    pub idle: bool,
    pub stop: bool,
    pub error: Option<DiskError>,
}

impl SharedLogState {
    pub fn new(last: Zxid, segment: &ActiveSegment) -> SharedLogState {
        SharedLogState {
            durable: AtomicI64::new(last.0),
            free_bytes: AtomicU64::new(segment.free_bytes()),
            reserve_bytes: AtomicU64::new(reserve(&segment.header)),
            ..SharedLogState::default()
        }
    }

    pub fn lock(&self) -> MutexGuard<'_, BatchQueue> {
        self.state.lock().expect("no thread panics while it holds this lock")
    }
}

fn reserve(header: &SegmentHeader) -> u64 {
    RESERVE_BYTES.min(header.size / 2)
}

/// Clamps the size of the next segment to the allowed range.
pub(super) fn next_size(size: u64) -> u64 {
    size.clamp(SEGMENT_BYTES_MIN, SEGMENT_BYTES_MAX)
}

/// The state owned by the log thread.
pub(super) struct LogThread {
    pub shared: Arc<SharedLogState>,
    pub allocator: Arc<SegmentAllocator>,
    pub wake: WakeFn,
    pub segment: ActiveSegment,
    pub force_sync: bool,
    /// Whether the current segment has a transaction, in which case the allocator knows its base
    /// zxid.
    pub has_records: bool,
    /// The last transaction that was appended to the segment.
    pub copied: Zxid,
    /// The last durable transaction, which is the watermark for new records.
    pub synced: Zxid,
    /// The last transaction that is already followed by a mark or was recovered at startup.
    pub marked: Zxid,
    pub recorder: Option<LogExtentRecorder>,
    /// The time that the current sync has spent waiting for disk space.
    pub waited: Duration,
}

/// The reason why the log thread exits early.
enum LogThreadExit {
    Failed(DiskError),
    /// The log was closed while the thread was waiting for disk space.
    Stopped,
}

impl LogThread {
    pub fn run(mut self) {
        match self.work() {
            Ok(()) | Err(LogThreadExit::Stopped) => {}
            Err(LogThreadExit::Failed(error)) => {
                self.shared.lock().error = Some(error);
                self.shared.failed.store(true, Ordering::Release);
                (self.wake)();
            }
        }
    }

    fn work(&mut self) -> Result<(), LogThreadExit> {
        let mut batches = VecDeque::new();
        let mut used: Vec<Vec<u8>> = Vec::new();
        while self.wait(&mut batches, &mut used) {
            let bytes: usize = batches.iter().map(Vec::len).sum();
            if bytes > 0 {
                self.allocator.log_activity().on_write(
                    bytes,
                    self.segment.file.is_direct(),
                    self.segment.next_offset(),
                    self.segment.header.size,
                );
            }
            for mut batch in batches.drain(..) {
                self.copy(&mut batch)?;
                used.push(batch);
            }

            self.shared.free_bytes.store(self.segment.free_bytes(), Ordering::Release);
            if bytes > 0 {
                self.sync()?;
                self.shared.queued_bytes.fetch_sub(bytes as u64, Ordering::AcqRel);
                (self.wake)();
            } else {
                self.write_mark()?;
                self.segment.shrink_buffer();
            }

            if self.shared.should_check_files.swap(false, Ordering::AcqRel) {
                self.check_segment()?;
                if let Some(recorder) = &self.recorder {
                    recorder.restore_removed_files();
                }
            }
            self.record_extent();
        }

        self.check_segment()?;
        self.sync_now()?;
        self.record_extent();
        self.write_mark()
    }

    fn record_extent(&self) {
        if let Some(recorder) = &self.recorder {
            recorder.record(self.synced);
        }
    }

    /// Takes all queued batches. If there are none, waits until a batch arrives or a mark or file
    /// check is due. Returns `false` if the thread should stop.
    fn wait(&self, batches: &mut VecDeque<Vec<u8>>, used: &mut Vec<Vec<u8>>) -> bool {
        let mut state = self.shared.lock();
        for mut buffer in used.drain(..) {
            if state.pool.len() < POOL_MAX && buffer.capacity() <= POOLED_BYTES_MAX {
                buffer.clear();
                state.pool.push(buffer);
            }
        }

        while state.queue.is_empty() && !self.shared.should_check_files.load(Ordering::Acquire) {
            if state.stop {
                return false;
            }
            self.shared.busy.end();
            state.idle = true;
            if self.force_sync && self.synced > self.marked {
                let waited = self
                    .shared
                    .work
                    .wait_timeout_while(state, IDLE_MARK_DELAY, |state| state.idle && !state.stop);
                state = waited.expect("the lock is not poisoned").0;
                break;
            }
            state = self.shared.work.wait(state).expect("the lock is not poisoned");
        }

        state.idle = false;
        std::mem::swap(&mut state.queue, batches);
        self.shared.busy.begin();
        true
    }

    /// Seals the records of a batch and appends them, switching segments when necessary.
    fn copy(&mut self, batch: &mut [u8]) -> Result<(), LogThreadExit> {
        let mut start = 0;
        let mut end = 0;
        while end < batch.len() {
            let bytes = record::drafted_bytes(&batch[end..]);
            let pending = (end - start) as u64;
            if pending + bytes as u64 > self.segment.free_bytes() {
                self.append(&batch[start..end])?;
                start = end;
                self.change_segment(bytes as u64)?;
                continue;
            }
            let record = &mut batch[end..end + bytes];
            self.copied = record::drafted_zxid(record);
            let offset = self.segment.next_offset() + pending;
            record::seal(record, self.segment.header.salt, offset, self.synced);
            if !self.has_records {
                self.has_records = true;
                self.allocator.set_segment_base(self.synced);
            }
            end += bytes;
        }
        self.append(&batch[start..])
    }

    fn append(&mut self, mut records: &[u8]) -> Result<(), LogThreadExit> {
        loop {
            records = &records[self.segment.append(records)..];
            if records.is_empty() {
                return Ok(());
            }
            self.write()?;
        }
    }

    /// Writes the segment's buffer, retrying while the disk is full. Copy-on-write filesystems such
    /// as btrfs need free space even to write to preallocated blocks.
    fn write(&mut self) -> Result<(), LogThreadExit> {
        while let Err(error) = self.segment.write() {
            if !is_full(&error) {
                return Err(failed("write", &self.segment.path, error));
            }
            self.wait_to_retry(&error)?;
        }
        self.restore_while(LogFile::was_removed)?;
        if self.shared.is_blocked.load(Ordering::Relaxed) {
            self.shared.is_blocked.store(false, Ordering::Release);
            log::info!("{DISK_HAS_SPACE} for the log again");
            (self.wake)();
        }
        Ok(())
    }

    fn check_segment(&mut self) -> Result<(), LogThreadExit> {
        self.restore_while(LogFile::was_replaced)?;
        while self.segment.file.was_truncated(&self.segment.path, self.segment.header.size) {
            match self.segment.restore_size() {
                Err(error) if is_full(&error) => self.wait_to_retry(&error)?,
                Err(error) => return Err(failed("restore", &self.segment.path, error)),
                Ok(()) => {
                    log::error!(
                        "{FILES_REMOVED} file={} (it was truncated, so the server writes a new \
                         snapshot; exclude this directory from cleanup jobs)",
                        self.segment.path.display()
                    );
                    self.shared.lost_through.store(self.copied.0, Ordering::Release);
                    (self.wake)();
                }
            }
        }
        self.write()
    }

    /// Restores the segment file while `is_lost` returns `true`, so that writes to a deleted file
    /// are never acknowledged.
    ///
    /// If the entire directory is gone, this waits instead of recreating it, because the operator
    /// may have intended to reset the server.
    fn restore_while(
        &mut self,
        is_lost: fn(&LogFile, &std::path::Path) -> bool,
    ) -> Result<(), LogThreadExit> {
        while is_lost(&self.segment.file, &self.segment.path) {
            match self.segment.file.restore(&self.segment.path) {
                Ok(()) => log::error!(
                    "{FILES_REMOVED} file={} (the segment has been restored; exclude this \
                     directory from cleanup jobs)",
                    self.segment.path.display()
                ),
                Err(error) if is_full(&error) || error.kind() == std::io::ErrorKind::NotFound => {
                    self.wait_to_retry(&error)?;
                }
                Err(error) => return Err(failed("restore", &self.segment.path, error)),
            }
        }
        Ok(())
    }

    /// Pauses before the next attempt, after the disk was found full or the directory missing.
    fn wait_to_retry(&mut self, error: &std::io::Error) -> Result<(), LogThreadExit> {
        let lacks_directory = !is_full(error);
        if !lacks_directory {
            self.allocator.request_space();
        }
        self.shared.lacks_directory.store(lacks_directory, Ordering::Release);
        if !self.shared.is_blocked.swap(true, Ordering::AcqRel) {
            let path = self.segment.path.display();
            if lacks_directory {
                log::error!("{FILES_REMOVED} file={path} ({DIRECTORY_REMOVED})");
            } else {
                log::error!("{DISK_FULL} to write the log file={path} error=\"{error}\"");
            }
            (self.wake)();
        }
        // Waiting for free space does not count as a hung write.
        self.shared.busy.end();
        let state = self.shared.lock();
        if state.stop {
            return Err(LogThreadExit::Stopped);
        }
        let start = Instant::now();
        drop(
            self.shared
                .work
                .wait_timeout(state, DISK_FULL_RETRY)
                .expect("the lock is not poisoned"),
        );
        self.waited += start.elapsed();
        self.shared.busy.begin();
        Ok(())
    }

    /// Syncs the current segment and switches to the next one. The watermark of the new segment's
    /// first record then proves that the old segment was complete.
    fn change_segment(&mut self, record_bytes: u64) -> Result<(), LogThreadExit> {
        let old = self.segment.header;
        self.check_segment()?;
        self.sync_now()?;
        self.shared.durable.store(self.synced.0, Ordering::Release);
        self.shared.free_bytes.store(0, Ordering::Release);
        (self.wake)();

        let size = super::segment::RECORDS_START + record_bytes;
        // Waiting for a segment does not count as a hung write.
        self.shared.busy.end();
        let next = self.allocator.take(old.serial + 1, size).ok_or(LogThreadExit::Stopped)?;
        self.shared.busy.begin();

        let EmptySegment { path, file, header } = next;
        self.segment.switch_to(path, file, header);
        self.has_records = false;
        self.allocator.request(header.serial + 1, next_size(header.size * 2));
        self.shared.reserve_bytes.store(reserve(&header), Ordering::Release);
        self.shared.free_bytes.store(self.segment.free_bytes(), Ordering::Release);
        Ok(())
    }

    fn sync(&mut self) -> Result<(), LogThreadExit> {
        if self.force_sync {
            self.sync_now()?;
        } else {
            self.write()?;
        }
        self.shared.durable.store(self.copied.0, Ordering::Release);
        Ok(())
    }

    fn sync_now(&mut self) -> Result<(), LogThreadExit> {
        let start = Instant::now();
        self.waited = Duration::ZERO;
        self.write()?;
        self.segment.sync().map_err(|error| failed("write", &self.segment.path, error))?;
        self.synced = self.copied;
        // Waiting for free space does not count as a slow sync.
        let elapsed_us = start.elapsed().saturating_sub(self.waited).as_micros() as u64;
        self.shared.syncs.fetch_add(1, Ordering::Relaxed);
        self.shared.sync_us.fetch_add(elapsed_us, Ordering::Relaxed);
        Ok(())
    }

    /// Appends a mark record to the synced log, which proves to recovery that the last batch was
    /// durable. Does nothing while the log ends with unsynced transactions.
    fn write_mark(&mut self) -> Result<(), LogThreadExit> {
        if self.synced != self.copied {
            return Ok(());
        }
        let mut mark = Vec::new();
        record::draft(&mut mark, RecordKind::Mark, self.synced, &[]);
        let fits = mark.len() as u64 <= self.segment.free_bytes();
        if fits && self.synced > self.marked && self.has_records {
            let offset = self.segment.next_offset();
            record::seal(&mut mark, self.segment.header.salt, offset, self.synced);
            self.append(&mark)?;
            self.write()?;
            self.segment.sync().map_err(|error| failed("write", &self.segment.path, error))?;
            self.shared.free_bytes.store(self.segment.free_bytes(), Ordering::Release);
        }
        self.marked = self.synced;
        Ok(())
    }
}

fn failed(what: &'static str, path: &std::path::Path, error: std::io::Error) -> LogThreadExit {
    LogThreadExit::Failed(DiskError::Io { what, path: path.to_owned(), error })
}
