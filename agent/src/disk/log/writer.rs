//! The log writer: one sync for each batch, and a report when the batch is durable.
//!
//! The loop drafts records into a buffer and hands it over once a turn; the thread takes all
//! buffers that have come in while it was writing, and writes them as one piece that is durable
//! when the call returns. Nothing is reported durable before the write that covers it has returned.
//! A failed write is fatal: nothing is written after it. Buffers are recycled; there is no
//! allocation once warm.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::thread::JoinHandle;
use std::time::Duration;

use zk_wire::Zxid;

use super::allocator::{EmptySegment, Release, SegmentAllocator, SegmentDir};
use super::log_file::LogFile;
use super::record::{self, Kind};
use super::report::Report;
use super::segment::{Header, SEGMENT_BYTES_MIN, Segment, SegmentInfo};
pub use super::writer_thread::IDLE;
use super::writer_thread::{LogThread, SharedLogState, next_size};
use crate::disk::directory::extent::Recorder;
use crate::disk::directory::folders::Folders;
use crate::disk::error::{Context, Result};
use crate::worker::Wake;

/// The thread's stack in bytes.
const STACK_BYTES: usize = 128 << 10;

/// Where recovery left the log.
#[derive(Debug)]
pub struct LogPosition {
    /// Where the extent of the log is recorded.
    pub folders: Option<Folders>,
    /// Where segments are made.
    pub site: SegmentDir,
    /// The state that was loaded before the log: usually that of a snapshot.
    pub base: Zxid,
    /// The newest txn there is, in the log or a snapshot; everything up to it is durable.
    pub last: Zxid,
    /// The segment to continue in: its file, header and the offset of the next record. `None`: a
    /// new one is begun.
    pub current: Option<(PathBuf, Header, u64)>,
    /// All segments that exist, by serial number, the current one last.
    pub segments: Vec<SegmentInfo>,
    /// Used-up segments.
    pub spares: Vec<PathBuf>,
}

/// Statistics of the log's thread.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub struct LogStats {
    /// Synced writes that returned.
    pub syncs: u64,
    /// Time they took in all, in µs.
    pub sync_us: u64,
}

/// The loop's handle of the log.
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
    /// Opens or makes the current segment and starts the threads.
    ///
    /// - `force_sync`: false gives up durability (`forceSync=no`): a txn counts as durable once it
    ///   is in the page cache.
    /// - `wake`: called by the threads whenever there may be something in `take_reports`; it must
    ///   not block.
    ///
    /// # Errors
    /// When the segment cannot be opened or made, or no thread started.
    pub fn start(position: LogPosition, force_sync: bool, wake: Wake) -> Result<LogWriter> {
        let LogPosition {
            folders,
            site: mut segment_dir,
            last,
            current,
            mut segments,
            mut spares,
            ..
        } = position;
        segment_dir.force_sync = force_sync;
        let dir = segment_dir.dir.clone();
        let segment = match current {
            Some((path, header, offset)) => {
                let file = LogFile::open(&path, force_sync).context("open", &path)?;
                Segment::open(path, file, header, offset).context("read the log in", &dir)?
            }
            None => {
                let serial = segments.last().map_or(1, |segment| segment.serial + 1);
                let created = segment_dir.begin(serial, SEGMENT_BYTES_MIN, &mut spares);
                let EmptySegment { path, file, header } =
                    created.context("make a segment in", &dir)?;
                let size = header.size;
                segments.push(SegmentInfo { serial, after: None, size, path: path.clone() });
                let offset = super::segment::RECORDS_START;
                Segment::open(path, file, header, offset).context("open a segment in", &dir)?
            }
        };

        let recorder = match folders {
            Some(folders) => Recorder::start(&folders, last)?,
            None => None,
        };
        let has_records = segments.last().is_some_and(|segment| segment.after.is_some());
        let allocator = SegmentAllocator::start(segment_dir, segments, spares, &wake);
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

    /// Adds a txn to this turn's batch. Nothing is written before [`LogWriter::submit`].
    ///
    /// # Panics
    /// When the zxid is not above the one before: the log never goes back.
    #[inline]
    pub fn append(&mut self, zxid: Zxid, txn: &[u8]) {
        assert!(zxid > self.appended, "txn {zxid} after {}", self.appended);
        self.appended = zxid;
        record::draft(&mut self.draft, Kind::Txn, zxid, txn);
    }

    /// Hands the turn's batch to the thread; does nothing when it is empty.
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
            // A thread that never wakes up counts as hung, too.
            self.shared.busy.begin();
        }
        drop(state);
        if was_idle {
            self.shared.work.notify_one();
        }
    }

    /// Forgets what was appended and not submitted.
    pub fn discard(&mut self) {
        self.draft.clear();
    }

    /// Bytes that were handed over, or will be with this turn, and are not durable yet.
    pub fn queued_bytes(&self) -> u64 {
        self.shared.queued_bytes.load(Ordering::Acquire) + self.draft.len() as u64
    }

    /// Whether more txns should be handed over: false when the disk is full and the current
    /// segment nearly so. Cheap; counts what was appended in this turn.
    pub fn has_space(&self) -> bool {
        if self.shared.is_out_of_space.load(Ordering::Acquire) {
            return false;
        }
        if !self.allocator.is_full() {
            return true;
        }
        let free = self.shared.free_bytes.load(Ordering::Acquire);
        let reserve = self.shared.reserve_bytes.load(Ordering::Acquire);
        // Once refused, the answer stays until there is a next segment.
        self.space && free.saturating_sub(self.queued_bytes()) >= reserve
    }

    /// Appends the reports since the last call, oldest first.
    pub fn take_reports(&mut self, reports: &mut Vec<Report>) {
        let durable = Zxid(self.shared.durable.load(Ordering::Acquire));
        if durable > self.reported {
            self.reported = durable;
            reports.push(Report::Durable(durable));
        }
        let space = self.has_space();
        if space != self.space {
            self.space = space;
            reports.push(Report::Space(space));
        }
        if self.shared.failed.load(Ordering::Acquire) && !self.failure_reported {
            self.failure_reported = true;
            let error = self.shared.lock().error.clone().unwrap_or_default();
            reports.push(Report::Failed { error });
        }
    }

    /// Recycles or removes old segments, in the background.
    pub fn purge(&self, release: Release) {
        self.allocator.release(release);
    }

    /// See [`SegmentAllocator::expect_snapshot`].
    pub fn expect_snapshot(&self, is_expected: bool) {
        self.allocator.expect_snapshot(is_expected);
    }

    /// Finishes the next segment early, because a purge waits behind it.
    pub fn hurry(&self) {
        self.allocator.pace().hurry();
    }

    /// Restores the current segment and the extent, if another program has removed them.
    pub fn check_files(&self) {
        let _state = self.shared.lock();
        self.shared.should_check_files.store(true, Ordering::Release);
        self.shared.work.notify_one();
    }

    /// The zxid that a snapshot must reach, because another program has truncated the log.
    pub fn lost_through(&self) -> Zxid {
        Zxid(self.shared.lost_through.load(Ordering::Acquire))
    }

    /// Whether a purge must make room for the next segment.
    pub fn take_need_for_room(&self) -> bool {
        self.allocator.take_need_for_room()
    }

    /// Bytes of the newest segment without records.
    pub fn free_bytes(&self) -> u64 {
        self.shared.free_bytes.load(Ordering::Acquire)
    }

    /// The duration of the thread's current write in ms; 0 when it is idle or waits for free space.
    pub fn busy_ms(&self) -> i64 {
        self.shared.busy.ms()
    }

    /// The statistics so far.
    pub fn stats(&self) -> LogStats {
        LogStats {
            syncs: self.shared.syncs.load(Ordering::Relaxed),
            sync_us: self.shared.sync_us.load(Ordering::Relaxed),
        }
    }

    /// Writes and syncs everything that was appended, leaves a mark that nothing is missing, and
    /// ends the threads.
    ///
    /// # Errors
    /// When the last write or sync failed, or there was no free space for it.
    pub fn close(mut self) -> std::result::Result<(), String> {
        self.submit();
        self.stop();
        let durable = Zxid(self.shared.durable.load(Ordering::Acquire));
        match self.shared.lock().error.take() {
            Some(error) => Err(error),
            None if durable < self.appended => {
                Err(format!("no free space on the disk for the txns after {durable}"))
            }
            None => Ok(()),
        }
    }

    fn stop(&mut self) {
        let mut state = self.shared.lock();
        state.stop = true;
        drop(state);
        self.shared.work.notify_one();
        // The thread may wait for a segment that does not come.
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
