//! Creates the next log segment before it is needed, and recycles or removes old segments.
//!
//! The work runs on its own thread, so that neither the event loop nor the log writer waits for
//! allocation, zero-filling or directory syncs. A segment gets its final name only once its
//! contents are durable, and is used only once that name is durable. Allocating ahead also detects
//! a full disk while the current segment still has free space.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant};

use zk_secure::process::random_u64;
use zk_wire::Zxid;

use super::allowance::{LogSpaceAllowance, segment_after, unsaved_bytes};
use super::cursor::SegmentFile;
use super::log_file::LogFile;
use super::segment::{RECORDS_START, SEGMENT_BYTES_MIN, SegmentHeader, SegmentInfo};
use super::zero_fill::{LogActivity, create_zeroed};
use crate::disk::directory::layout::{segment_path, spare_path, temporary_path};
use crate::disk::error::IoErrorContext;
use crate::disk::files::{is_purged, remove};
use crate::log_events::{DISK_FULL, DISK_HAS_SPACE, FILES_REMOVED, SEGMENT_NOT_CREATED};
use crate::sys::file::{is_full, space, sync_dir};
use crate::worker::{WakeFn, WorkerTask, WorkerThread};

/// The delay between attempts to write to a full disk.
pub const DISK_FULL_RETRY: Duration = Duration::from_secs(1);
pub(super) const DIRECTORY_REMOVED: &str =
    "the log directory was removed; recreate it so that the server can save its state there";

/// A segment that is durable under its final name but has no records yet.
#[derive(Debug)]
pub struct EmptySegment {
    pub path: PathBuf,
    pub file: LogFile,
    pub header: SegmentHeader,
}

/// A directory of segments, with the options that all of them share.
#[derive(Clone, Debug)]
pub struct SegmentDir {
    pub dir: PathBuf,
    /// The data directory's ID, which is written to every segment header.
    pub directory_id: u128,
    /// Whether a record is on the disk when its write returns (`forceSync`).
    pub force_sync: bool,
}

impl SegmentDir {
    /// Creates a segment of at least `size` bytes. The temporary file is removed on failure.
    pub fn create(&self, serial: u64, size: u64, pace: &LogActivity) -> io::Result<EmptySegment> {
        let path = segment_path(&self.dir, serial);
        let temporary = temporary_path(&path);
        let header = self.header(serial, size.next_multiple_of(RECORDS_START))?;
        let created = create_zeroed(&temporary, &header, pace).and_then(|zeros_end| {
            let mut file = LogFile::open(&temporary, self.force_sync)?;
            // Override the detected offset, because compressing filesystems report zeros as holes.
            file.unwritten_from = zeros_end;
            fs::rename(&temporary, &path)?;
            sync_dir(&self.dir)?;
            Ok(file)
        });
        match created {
            Ok(file) => Ok(EmptySegment { path, file, header }),
            Err(error) => {
                let _ = fs::remove_file(&temporary);
                Err(error)
            }
        }
    }

    /// Creates the first segment of a new log. If the disk is full, this recycles a spare instead,
    /// because spares are not deleted until the log is open.
    pub fn create_first(
        &self,
        serial: u64,
        size: u64,
        spares: &mut Vec<PathBuf>,
    ) -> io::Result<EmptySegment> {
        self.recycle_if_full(self.create(serial, size, &LogActivity::default()), serial, spares)
    }

    fn recycle_if_full(
        &self,
        created: io::Result<EmptySegment>,
        serial: u64,
        spares: &mut Vec<PathBuf>,
    ) -> io::Result<EmptySegment> {
        match created {
            Err(error) if is_full(&error) => {
                discard_unusable(spares, SEGMENT_BYTES_MIN);
                let spare = spares.pop().ok_or(error)?;
                self.recycle(&spare, serial).inspect_err(|_| spares.push(spare))
            }
            created => created,
        }
    }

    /// Opens an unused segment from the previous run, if it is large enough. Recovery leaves such a
    /// segment in place when the disk is full.
    fn open_unused(&self, serial: u64, size: u64) -> Option<EmptySegment> {
        let path = segment_path(&self.dir, serial);
        let header = SegmentFile::open(&path).ok()?.ok()?.header;
        if header.serial != serial || header.directory_id != self.directory_id || header.size < size
        {
            return None;
        }
        let file = LogFile::open(&path, self.force_sync).ok()?;
        Some(EmptySegment { path, file, header })
    }

    /// Recycles an obsolete segment. The new salt invalidates its old records.
    fn recycle(&self, spare: &Path, serial: u64) -> io::Result<EmptySegment> {
        let file = File::options().read(true).write(true).open(spare)?;
        let header = self.header(serial, file.metadata()?.len())?;
        file.write_all_at(&header.encode(), 0)?;
        file.sync_all()?;
        let file = LogFile::open(spare, self.force_sync)?;
        let path = segment_path(&self.dir, serial);
        fs::rename(spare, &path)?;
        sync_dir(&self.dir)?;
        Ok(EmptySegment { path, file, header })
    }

    fn header(&self, serial: u64, size: u64) -> io::Result<SegmentHeader> {
        // The low half of the salt is the record tag. A tag of 0 would match unused space.
        let salt = random_u64() | 1;
        Ok(SegmentHeader { serial, salt, size, directory_id: self.directory_id })
    }
}

/// A handle to the allocator thread, shared by the event loop and the log thread.
pub struct SegmentAllocator {
    worker: WorkerThread<SegmentAllocatorTask>,
    flags: Arc<SegmentAllocatorFlags>,
}

#[derive(Default)]
struct SegmentAllocatorFlags {
    is_failing: AtomicBool,
    needs_space: AtomicBool,
    waits_for_snapshot: AtomicBool,
    pace: LogActivity,
    /// The reason why the next segment cannot be created, unless that is a lack of space.
    fault: Mutex<Option<String>>,
}

impl SegmentAllocatorFlags {
    fn fault(&self) -> MutexGuard<'_, Option<String>> {
        self.fault.lock().expect("no thread panics while it holds this lock")
    }
}

#[derive(Clone, Copy)]
struct SegmentRequest {
    serial: u64,
    /// The size to use if the space budget allows it.
    preferred_bytes: u64,
    min_bytes: u64,
}

enum SegmentAllocatorCommand {
    Create(SegmentRequest),
    ExpectSnapshot(bool),
    /// The log writer has switched to this segment.
    InUse(SegmentInfo),
    SetBase(Zxid),
    Release(LogSpaceAllowance),
    Close,
}

impl SegmentAllocator {
    /// Starts the allocator thread. `segments` lists the existing segments and ends with the
    /// current one. `allowed` applies until the first [`Self::release`].
    pub fn start(
        segment_dir: SegmentDir,
        segments: Vec<SegmentInfo>,
        spares: Vec<PathBuf>,
        allowed: LogSpaceAllowance,
        wake: &WakeFn,
    ) -> io::Result<SegmentAllocator> {
        // A restart must not take another ration without a snapshot.
        let last_ration = segments
            .last()
            .filter(|current| current.after >= Some(allowed.newest_snapshot))
            .map(|current| (allowed.newest_snapshot, current.serial));
        let flags = Arc::<SegmentAllocatorFlags>::default();
        let task = SegmentAllocatorTask {
            segment_dir,
            segments,
            spares,
            flags: flags.clone(),
            retry: None,
            allowed,
            expects_snapshot: false,
            last_ration,
            closing: false,
        };
        Ok(SegmentAllocator { worker: WorkerThread::start("zk-log-next", task, wake)?, flags })
    }

    /// Returns whether the last attempt to create the next segment failed.
    pub fn is_failing(&self) -> bool {
        self.flags.is_failing.load(Ordering::Acquire)
    }

    /// Returns the cause and remedy if that attempt failed for a reason other than a full disk.
    pub fn fault(&self) -> Option<String> {
        self.flags.fault().clone()
    }

    /// Returns whether the next segment has to wait until a snapshot has freed disk space.
    pub fn waits_for_snapshot(&self) -> bool {
        self.flags.waits_for_snapshot.load(Ordering::Relaxed)
    }

    /// Returns whether the log needs a purge to free disk space, and clears the request.
    pub fn take_space_request(&self) -> bool {
        let flag = &self.flags.needs_space;
        flag.load(Ordering::Relaxed) && flag.swap(false, Ordering::Relaxed)
    }

    /// Requests a purge because a write ran out of disk space.
    pub fn request_space(&self) {
        self.flags.needs_space.store(true, Ordering::Relaxed);
    }

    /// Requests the next segment. Call this once before each [`SegmentAllocator::take`].
    pub fn request(&self, serial: u64, size: u64) {
        let min_bytes = size.min(SEGMENT_BYTES_MIN);
        self.worker.submit(SegmentAllocatorCommand::Create(SegmentRequest {
            serial,
            preferred_bytes: size,
            min_bytes,
        }));
    }

    /// Sets whether an upcoming snapshot will release old segments. If so, the allocator waits for
    /// the snapshot instead of using its reserved space or reporting a full disk.
    pub fn expect_snapshot(&self, is_expected: bool) {
        self.worker.submit(SegmentAllocatorCommand::ExpectSnapshot(is_expected));
    }

    /// Returns the shared state that throttles zero-filling.
    pub fn log_activity(&self) -> &LogActivity {
        &self.flags.pace
    }

    /// Waits until segment `serial` is ready with at least `size` bytes. Returns `None` if the log
    /// is closing and the disk is full.
    pub fn take(&self, serial: u64, size: u64) -> Option<EmptySegment> {
        self.log_activity().set_needed(true);
        loop {
            let segment = self.worker.wait_for_report()?;
            assert_eq!(segment.header.serial, serial, "segments are created in order");
            if segment.file.was_replaced(&segment.path)
                || segment.file.was_truncated(&segment.path, segment.header.size)
            {
                log::warn!("{FILES_REMOVED} file={} (it was still unused)", segment.path.display());
            } else if segment.header.size >= size {
                let size = segment.header.size;
                let path = segment.path.clone();
                self.worker.submit(SegmentAllocatorCommand::InUse(SegmentInfo {
                    serial,
                    after: None,
                    size,
                    path,
                }));
                self.log_activity().set_needed(false);
                return Some(segment);
            }
            // The segment is too small or was removed, so create another one with the same name.
            let preferred_bytes = segment.header.size;
            drop(segment);
            self.worker.submit(SegmentAllocatorCommand::Create(SegmentRequest {
                serial,
                preferred_bytes,
                min_bytes: size,
            }));
        }
    }

    /// Records the zxid that precedes the first transaction of the current segment.
    pub fn set_segment_base(&self, zxid: Zxid) {
        self.worker.submit(SegmentAllocatorCommand::SetBase(zxid));
    }

    /// Recycles or removes old segments.
    pub fn release(&self, allowance: LogSpaceAllowance) {
        self.worker.submit(SegmentAllocatorCommand::Release(allowance));
    }

    /// Stops [`SegmentAllocator::take`] from waiting for free space, so that the log can close.
    pub fn close(&self) {
        self.log_activity().close();
        self.worker.submit(SegmentAllocatorCommand::Close);
    }
}

/// The state of the allocator thread.
struct SegmentAllocatorTask {
    segment_dir: SegmentDir,
    segments: Vec<SegmentInfo>,
    spares: Vec<PathBuf>,
    flags: Arc<SegmentAllocatorFlags>,
    /// A request that failed, and the time at which to retry it.
    retry: Option<(Instant, SegmentRequest)>,
    allowed: LogSpaceAllowance,
    expects_snapshot: bool,
    /// The newest snapshot when a segment last took rationed space, and that segment's serial.
    last_ration: Option<(Zxid, u64)>,
    closing: bool,
}

impl WorkerTask for SegmentAllocatorTask {
    type Request = SegmentAllocatorCommand;
    /// The requested segment, or `None` if the log is closing and the disk is full.
    type Report = Option<EmptySegment>;

    fn on_request(&mut self, command: SegmentAllocatorCommand) -> Option<Self::Report> {
        match command {
            SegmentAllocatorCommand::Create(request) => return self.attempt(request),
            SegmentAllocatorCommand::ExpectSnapshot(is_expected) => {
                self.expects_snapshot = is_expected;
                return self.on_deadline();
            }
            SegmentAllocatorCommand::InUse(segment) => self.segments.push(segment),
            SegmentAllocatorCommand::SetBase(zxid) => {
                self.segments.last_mut()?.after.get_or_insert(zxid);
            }
            SegmentAllocatorCommand::Release(allowance) => {
                self.release(allowance);
                // The release may have freed enough space for a pending request.
                return self.on_deadline();
            }
            SegmentAllocatorCommand::Close => {
                self.closing = true;
                self.expects_snapshot = false;
                return self.on_deadline();
            }
        }
        None
    }

    fn deadline(&self) -> Option<Instant> {
        self.retry.map(|(retry_at, ..)| retry_at)
    }

    fn on_deadline(&mut self) -> Option<Self::Report> {
        let (_, request) = self.retry.take()?;
        self.attempt(request)
    }
}

impl SegmentAllocatorTask {
    /// Removes obsolete segments, keeping the newest ones as spares.
    ///
    /// Segments are removed durably and oldest first, so that the serial numbers never have a gap.
    /// After a failure, the remaining segments are kept until the next call.
    fn release(&mut self, allowance: LogSpaceAllowance) {
        self.allowed = allowance;
        let mut spare_bytes = 0;
        self.spares.retain(|spare| {
            let size = file_bytes(spare);
            let fits = spare_bytes + size <= allowance.spare_bytes;
            if fits {
                spare_bytes += size;
            } else {
                remove_spare(spare);
            }
            fits
        });

        let count = segment_after(&self.segments, allowance.through);
        spare_bytes += self.segments[..count].iter().map(|segment| segment.size).sum::<u64>();
        for _ in 0..count {
            let SegmentInfo { serial, path, size, .. } = &self.segments[0];
            let spare = spare_path(&self.segment_dir.dir, *serial);
            let is_wanted = *size > 0 && spare_bytes <= allowance.spare_bytes;
            spare_bytes -= size;
            // The rename can fail on btrfs, where it needs free space. The file is then removed.
            if is_wanted && fs::rename(path, &spare).is_ok() {
                self.spares.push(spare);
            }
            let dir = &self.segment_dir.dir;
            if let Err(error) = remove(path).and_then(|()| sync_dir(dir).context("sync", dir)) {
                log::warn!("disk: {error}");
                return;
            }
            self.segments.remove(0);
        }
    }

    fn attempt(&mut self, request: SegmentRequest) -> Option<Option<EmptySegment>> {
        let SegmentRequest { serial, preferred_bytes, min_bytes } = request;
        let size = preferred_bytes.min(self.allowed.segment_bytes_max).max(min_bytes);
        let created = match self.reuse(serial, size) {
            Some(segment) => Some(segment),
            None if self.expects_snapshot && self.would_take_reserve(size) => None,
            None => self.make(serial, size, min_bytes),
        };
        let waits_for_snapshot = created.is_none() && self.expects_snapshot;
        self.flags.waits_for_snapshot.store(waits_for_snapshot, Ordering::Relaxed);
        if created.is_some() && self.flags.is_failing.swap(false, Ordering::AcqRel) {
            *self.flags.fault() = None;
            log::info!("{DISK_HAS_SPACE} for the next log segment again");
        }
        if created.is_none() && !self.closing {
            self.retry = Some((Instant::now() + DISK_FULL_RETRY, request));
            return None;
        }
        Some(created)
    }

    fn would_take_reserve(&self, size: u64) -> bool {
        self.lacks_space(size + self.allowed.snapshot_reserve_bytes)
    }

    /// Returns whether a segment would take the last space for a snapshot. This is measured here,
    /// because queued transactions can use up new space before the next purge has seen it.
    fn would_displace_snapshot(&self, size: u64) -> bool {
        let Some(snapshot) = self.allowed.next_snapshot else { return false };
        let log_bytes = unsaved_bytes(&self.segments, self.allowed.newest_snapshot);
        self.free_bytes().is_some_and(|free| snapshot.is_displaced(size, log_bytes, free))
    }

    fn lacks_space(&self, bytes: u64) -> bool {
        self.free_bytes().is_some_and(|free| free < bytes)
    }

    /// Returns the free space of the log's volume, or `None` if the filesystem does not report it.
    fn free_bytes(&self) -> Option<u64> {
        let (free, total) = space(&self.segment_dir.dir).ok()?;
        (total > 0).then_some(free)
    }

    fn make(&mut self, serial: u64, size: u64, min_bytes: u64) -> Option<EmptySegment> {
        let LogSpaceAllowance { stops_at_reserve, rationed_bytes, newest_snapshot, .. } =
            self.allowed;
        let smallest = min_bytes.max(SEGMENT_BYTES_MIN);
        let needs_ration = rationed_bytes > 0 && self.lacks_space(size + rationed_bytes);
        // A segment that was too small for a transaction is replaced within the same ration.
        let is_spent = self
            .last_ration
            .is_some_and(|(snapshot, taken)| snapshot == newest_snapshot && taken != serial);
        let has_ration = size <= smallest && !is_spent;
        let created = if (stops_at_reserve && self.would_take_reserve(size))
            || (needs_ration && !has_ration)
            || self.would_displace_snapshot(size)
        {
            Err(io::Error::from_raw_os_error(libc::ENOSPC))
        } else {
            self.segment_dir.create(serial, size, &self.flags.pace)
        };
        if needs_ration && created.is_ok() {
            self.last_ration = Some((newest_snapshot, serial));
        }
        let error = match created {
            Ok(segment) => return Some(segment),
            Err(error) => error,
        };

        if is_full(&error) {
            self.flags.needs_space.store(true, Ordering::Relaxed);
            if (self.allowed.has_surplus || self.expects_snapshot) && !self.closing {
                return None;
            }
            if size > smallest {
                return self.make(serial, smallest, smallest);
            }
        }
        self.report_failure(&error);
        None
    }

    /// Records that no segment can be created, and logs the cause if it is new.
    fn report_failure(&self, error: &io::Error) {
        let fault = describe_fault(&self.segment_dir.dir, error);
        let previous = std::mem::replace(&mut *self.flags.fault(), fault.clone());
        if self.flags.is_failing.swap(true, Ordering::AcqRel) && previous == fault {
            return;
        }
        match fault {
            Some(fault) => log::error!("{SEGMENT_NOT_CREATED} ({fault})"),
            None => log::error!("{DISK_FULL} for the next log segment error=\"{error}\""),
        }
    }

    /// Reuses an existing file of at least `size` bytes, which needs no additional disk space.
    fn reuse(&mut self, serial: u64, size: u64) -> Option<EmptySegment> {
        if let Some(segment) = self.segment_dir.open_unused(serial, size) {
            return Some(segment);
        }

        discard_unusable(&mut self.spares, size);
        if self.spares.is_empty() {
            return None;
        }
        let spare = self.spares.remove(0);
        match self.segment_dir.recycle(&spare, serial) {
            Ok(segment) => Some(segment),
            Err(error) => {
                // A snapshot may have just removed the spare.
                if !is_purged(&spare) {
                    log::warn!("disk: cannot recycle {} error=\"{error}\"", spare.display());
                    remove_spare(&spare);
                }
                None
            }
        }
    }
}

/// Removes each spare that is smaller than `size` or has another hard link, which may belong to a
/// backup.
fn discard_unusable(spares: &mut Vec<PathBuf>, size: u64) {
    spares.retain(|spare| {
        let is_usable =
            fs::metadata(spare).is_ok_and(|file| file.len() >= size && file.nlink() <= 1);
        if !is_usable {
            remove_spare(spare);
        }
        is_usable
    });
}

/// Returns the cause and remedy of a failure to create a segment, unless the disk is full.
fn describe_fault(dir: &Path, error: &io::Error) -> Option<String> {
    if is_full(error) {
        None
    } else if is_purged(dir) {
        Some(DIRECTORY_REMOVED.to_owned())
    } else {
        Some(format!(
            "cannot create the next log segment: {error}; check the log directory and its disk"
        ))
    }
}

fn file_bytes(path: &Path) -> u64 {
    fs::metadata(path).map_or(0, |metadata| metadata.len())
}

fn remove_spare(spare: &Path) {
    if let Err(error) = fs::remove_file(spare)
        && error.kind() != io::ErrorKind::NotFound
    {
        log::warn!("disk: cannot remove {} error=\"{error}\"", spare.display());
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::testing::no_wake;

    fn segment_dir(dir: &tempfile::TempDir) -> SegmentDir {
        SegmentDir { dir: dir.path().to_owned(), directory_id: 5, force_sync: true }
    }

    fn start(
        dir: SegmentDir,
        segments: Vec<SegmentInfo>,
        spares: Vec<PathBuf>,
    ) -> SegmentAllocator {
        SegmentAllocator::start(dir, segments, spares, LogSpaceAllowance::default(), &no_wake())
            .unwrap()
    }

    #[test]
    fn a_segment_that_cannot_be_removed_leaves_no_hole() {
        let dir = tempfile::tempdir().unwrap();
        let path = |serial| segment_path(dir.path(), serial);
        fs::create_dir(path(1)).unwrap();
        for serial in 2..=6 {
            fs::write(path(serial), b"").unwrap();
        }
        let info = |serial| SegmentInfo {
            serial,
            after: Some(Zxid(serial as i64 - 1)),
            size: 0,
            path: path(serial),
        };
        let allocator = start(segment_dir(&dir), (1..=6).map(info).collect(), Vec::new());
        for through in [Zxid(3), Zxid(5)] {
            allocator.release(LogSpaceAllowance { through, ..LogSpaceAllowance::default() });
        }
        allocator.request(7, 1 << 19);
        allocator.take(7, 1 << 19).unwrap();
        assert!((1..=7).all(|serial| path(serial).exists()));
    }

    #[test]
    fn a_segment_is_made_grown_and_recycled() {
        let dir = tempfile::tempdir().unwrap();
        let segment_dir = segment_dir(&dir);
        let first = segment_dir.create(1, 1 << 20, &LogActivity::default()).unwrap();
        assert_eq!(SegmentFile::open(&first.path).unwrap().unwrap().header, first.header);
        let info = SegmentInfo { serial: 1, after: Some(Zxid(0)), size: 1 << 20, path: first.path };
        let allocator = start(segment_dir.clone(), vec![info], Vec::new());
        allocator.request(2, 1 << 20);
        let second = allocator.take(2, 3 << 20).unwrap();
        assert_eq!(second.header.size, 3 << 20);
        allocator.set_segment_base(Zxid(8));
        allocator.release(LogSpaceAllowance { through: Zxid(7), ..LogSpaceAllowance::default() });
        allocator.request(3, 1 << 19);
        let third = allocator.take(3, 1 << 19).unwrap();
        assert_ne!(third.header.size, 1 << 20, "segment 1 holds txn 8 and must stay");
        allocator.set_segment_base(Zxid(9));
        allocator.release(LogSpaceAllowance { through: Zxid(9), ..LogSpaceAllowance::default() });
        // The thread handles the release first, so it recycles one of the two released segments.
        allocator.request(4, 1 << 19);
        let fourth = allocator.take(4, 1 << 19).unwrap();
        assert!([1 << 20, 3 << 20].contains(&fourth.header.size), "{:?}", fourth.header);
        assert_ne!(fourth.header.salt, first.header.salt);
        drop(allocator);
        assert!(!segment_path(&segment_dir.dir, 1).exists());
    }

    #[test]
    fn a_segment_that_is_left_in_its_place_is_the_next_one() {
        let dir = tempfile::tempdir().unwrap();
        let segment_dir = segment_dir(&dir);
        let created = segment_dir.create(2, 1 << 20, &LogActivity::default()).unwrap();
        let allocator = start(segment_dir.clone(), Vec::new(), Vec::new());
        allocator.request(2, 1 << 20);
        assert_eq!(allocator.take(2, 1 << 20).unwrap().header, created.header);
        drop(allocator);
        let larger = start(segment_dir.clone(), Vec::new(), Vec::new());
        larger.request(2, 2 << 20);
        assert_eq!(larger.take(2, 2 << 20).unwrap().header.size, 2 << 20);
        drop(larger);
    }

    #[test]
    fn a_history_begins_on_a_full_disk_in_a_segment_that_was_used_up() {
        let dir = tempfile::tempdir().unwrap();
        let segment_dir = segment_dir(&dir);
        let used = segment_dir.create(3, 1 << 20, &LogActivity::default()).unwrap();
        let spare = spare_path(&segment_dir.dir, 3);
        fs::rename(&used.path, &spare).unwrap();
        let failed = |code| Err(io::Error::from_raw_os_error(code));
        let mut spares = vec![spare.clone()];
        assert!(segment_dir.recycle_if_full(failed(libc::EIO), 1, &mut spares).is_err());
        assert!(spare.exists(), "an I/O error must not be treated as a full disk");
        let begun = segment_dir.recycle_if_full(failed(libc::ENOSPC), 1, &mut spares).unwrap();
        assert_eq!((begun.header.serial, begun.path), (1, segment_path(&segment_dir.dir, 1)));
        assert_ne!(begun.header.salt, used.header.salt, "old records must become invalid");
        assert!(spares.is_empty() && !spare.exists());
        assert!(is_full(
            &segment_dir.recycle_if_full(failed(libc::ENOSPC), 1, &mut spares).unwrap_err()
        ));
    }

    #[test]
    fn a_segment_that_does_not_fit_leaves_nothing_behind() {
        let dir = tempfile::tempdir().unwrap();
        let segment_dir = segment_dir(&dir);
        assert!(segment_dir.create(1, 1 << 60, &LogActivity::default()).is_err());
        assert_eq!(fs::read_dir(&segment_dir.dir).unwrap().count(), 0);
    }

    #[test]
    fn fewer_spares_are_kept_while_room_is_scarce() {
        for (spare_bytes, spares) in [(2 << 16, 2), (1 << 16, 1)] {
            let dir = tempfile::tempdir().unwrap();
            let segments = (1..=5).map(|serial| {
                let path = segment_dir(&dir)
                    .create(serial, 1 << 16, &LogActivity::default())
                    .unwrap()
                    .path;
                SegmentInfo { serial, after: Some(Zxid(serial as i64 - 1)), size: 1 << 16, path }
            });
            let allocator = start(segment_dir(&dir), segments.collect(), Vec::new());
            allocator.release(LogSpaceAllowance {
                through: Zxid(5),
                spare_bytes,
                ..LogSpaceAllowance::default()
            });
            // This waits for the release, and renames one of the spares.
            allocator.request(6, 1 << 16);
            allocator.take(6, 1 << 16).unwrap();
            assert_eq!(fs::read_dir(&dir).unwrap().count(), 1 + spares);
        }
    }

    #[test]
    fn a_segment_with_another_hard_link_is_not_overwritten() {
        let dir = tempfile::tempdir().unwrap();
        let segment_dir = segment_dir(&dir);
        let used = segment_dir.create(1, 1 << 20, &LogActivity::default()).unwrap();
        let backup = dir.path().join("backup");
        fs::rename(&used.path, &backup).unwrap();
        let spare = spare_path(dir.path(), 1);
        let linked_spares = || {
            fs::hard_link(&backup, &spare).unwrap();
            vec![spare.clone()]
        };

        let full = Err(io::Error::from_raw_os_error(libc::ENOSPC));
        assert!(is_full(&segment_dir.recycle_if_full(full, 2, &mut linked_spares()).unwrap_err()));
        let allocator = start(segment_dir, Vec::new(), linked_spares());
        allocator.request(2, 1 << 20);
        allocator.take(2, 1 << 20).unwrap();
        assert_eq!(SegmentFile::open(&backup).unwrap().unwrap().header, used.header);
        assert!(!spare.exists());
    }

    #[test]
    fn rationed_space_gives_one_small_segment_for_each_snapshot() {
        let dir = tempfile::tempdir().unwrap();
        let allocator = start(segment_dir(&dir), Vec::new(), Vec::new());
        let ration = |zxid| {
            allocator.release(LogSpaceAllowance {
                rationed_bytes: u64::MAX / 2,
                newest_snapshot: Zxid(zxid),
                ..LogSpaceAllowance::default()
            });
        };
        for serial in 1..=2 {
            ration(serial as i64);
            allocator.request(serial, 8 << 20);
            assert_eq!(allocator.take(serial, 100).unwrap().header.size, SEGMENT_BYTES_MIN);
        }
        allocator.request(2, 8 << 20);
        assert_eq!(allocator.take(2, 2 << 20).unwrap().header.size, 2 << 20);
        allocator.request(3, 8 << 20);
        allocator.close();
        assert!(allocator.take(3, 100).is_none());
    }
}
