//! Makes the next segment before it is needed, and recycles or removes old ones.
//!
//! It runs on a worker, so that neither the loop nor the log waits for allocation, zeros or directory
//! syncs. A segment gets its final name only when all its bytes are durable, and is used only when the name
//! is too. A full disk is noticed here, while the current segment still has free space.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use zk_wire::Zxid;

use super::log_file::LogFile;
use super::scan::{SegmentFile, part_above};
use super::segment::{Header, RECORDS_START, SEGMENT_BYTES_MAX, SegmentInfo};
use super::zeros::{Pace, fill};
use crate::disk::directory::layout::{segment_path, spare_path, temporary_path};
use crate::disk::error::Context;
use crate::disk::files::remove;
use crate::sys::file::{is_full, random_u64, sync_dir};
use crate::worker::{Task, Wake, Worker};

/// Time between two attempts to write on a full disk.
pub const RETRY: Duration = Duration::from_secs(1);
/// Used-up segments that are kept for the next ones, beside [`Release::spare_bytes`].
const SPARES_MAX: usize = 2;

/// A segment without records, durable under its final name.
#[derive(Debug)]
pub struct EmptySegment {
    /// Where it is.
    pub path: PathBuf,
    /// Open for the log.
    pub file: LogFile,
    pub header: Header,
}

/// What may go after a purge of snapshots.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Release {
    /// The segments that hold no txn above this one.
    pub through: Zxid,
    /// Files remain that only the history needs. While they do, the disk does not count as full.
    pub has_history: bool,
    /// Room for more spares than usual.
    pub spare_bytes: u64,
    /// Only one spare is kept, so that a snapshot finds room.
    pub is_scarce: bool,
}

/// A directory of segments, with the options that all of them share.
#[derive(Clone, Debug)]
pub struct SegmentDir {
    /// The directory.
    pub dir: PathBuf,
    /// Goes into each header.
    pub cluster: u128,
    /// Whether a record is on the disk when its write returns (`forceSync`).
    pub force_sync: bool,
}

impl SegmentDir {
    /// Makes a segment of at least `size` bytes.
    ///
    /// # Errors
    /// An error of the operating system. Nothing is left behind.
    pub fn make(&self, serial: u64, size: u64, pace: &Pace) -> io::Result<EmptySegment> {
        let path = segment_path(&self.dir, serial);
        let temporary = temporary_path(&path);
        let header = self.header(serial, size.next_multiple_of(RECORDS_START))?;
        let made = fill(&temporary, &header, pace).and_then(|zeros_end| {
            let mut file = LogFile::open(&temporary, self.force_sync)?;
            // A filesystem that compresses reports zeros as holes.
            file.unwritten_from = zeros_end;
            fs::rename(&temporary, &path)?;
            sync_dir(&self.dir)?;
            Ok(file)
        });
        match made {
            Ok(file) => Ok(EmptySegment { path, file, header }),
            Err(error) => {
                let _ = fs::remove_file(&temporary);
                Err(error)
            }
        }
    }

    /// Makes the first segment of a history. On a full disk it recycles a spare, because the space
    /// of spares is not freed before there is a log.
    ///
    /// # Errors
    /// As [`SegmentDir::make`].
    pub fn begin(
        &self,
        serial: u64,
        size: u64,
        spares: &mut Vec<PathBuf>,
    ) -> io::Result<EmptySegment> {
        self.or_used_up(self.make(serial, size, &Pace::default()), serial, spares)
    }

    fn or_used_up(
        &self,
        made: io::Result<EmptySegment>,
        serial: u64,
        spares: &mut Vec<PathBuf>,
    ) -> io::Result<EmptySegment> {
        match made {
            Err(error) if is_full(&error) => {
                let spare = spares.pop().ok_or(error)?;
                self.recycle(&spare, serial).inspect_err(|_| spares.push(spare))
            }
            made => made,
        }
    }

    /// The unused segment from before the last stop, if it is still there: a start on a full disk
    /// leaves it.
    fn left(&self, serial: u64, size: u64) -> Option<EmptySegment> {
        let path = segment_path(&self.dir, serial);
        let header = SegmentFile::open(&path).ok()?.ok()?.header;
        let fits = header.serial == serial && header.cluster == self.cluster && header.size >= size;
        let file = fits.then(|| LogFile::open(&path, self.force_sync).ok())??;
        Some(EmptySegment { path, file, header })
    }

    /// Recycles a used-up segment. The new salt invalidates its old records.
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

    fn header(&self, serial: u64, size: u64) -> io::Result<Header> {
        // The tag is the low half, and a tag of zeros would fit empty space.
        let salt = random_u64()? | 1;
        Ok(Header { serial, salt, size, cluster: self.cluster })
    }
}

/// The handle of the thread, shared by the loop and the log's thread.
pub struct SegmentAllocator {
    worker: Worker<Allocation>,
    flags: Arc<Flags>,
}

#[derive(Default)]
struct Flags {
    full: AtomicBool,
    wants_room: AtomicBool,
    pace: Pace,
}

enum Order {
    /// Make a segment: its serial number and least size.
    Make(u64, u64),
    /// The log continues in this segment.
    Used(SegmentInfo),
    First(Zxid),
    Release(Release),
    Close,
}

impl SegmentAllocator {
    /// Starts the thread. `segments`: those that exist, the current one last. `spares`: used-up ones.
    ///
    /// # Errors
    /// When no thread can be started.
    pub fn start(
        site: SegmentDir,
        segments: Vec<SegmentInfo>,
        spares: Vec<PathBuf>,
        wake: &Wake,
    ) -> io::Result<SegmentAllocator> {
        let flags = Arc::<Flags>::default();
        let task = Allocation {
            site,
            segments,
            spares,
            flags: flags.clone(),
            retry: None,
            has_history: false,
            closing: false,
        };
        Ok(SegmentAllocator { worker: Worker::start("zk-log-next", task, wake)?, flags })
    }

    /// Whether the last attempt to make the next segment failed.
    pub fn is_full(&self) -> bool {
        self.flags.full.load(Ordering::Acquire)
    }

    /// Whether the history must make room for the next segment. It is true once for each attempt.
    pub fn take_need_for_room(&self) -> bool {
        let flag = &self.flags.wants_room;
        flag.load(Ordering::Relaxed) && flag.swap(false, Ordering::Relaxed)
    }

    /// Requests the next segment; once before each [`SegmentAllocator::take`].
    pub fn request(&self, serial: u64, size: u64) {
        self.worker.order(Order::Make(serial, size));
    }

    /// When the thread writes its zeros.
    pub fn pace(&self) -> &Pace {
        &self.flags.pace
    }

    /// Waits for segment `serial` with at least `size` bytes; `None` when the log is being closed
    /// and the disk is full.
    pub fn take(&self, serial: u64, size: u64) -> Option<EmptySegment> {
        self.pace().set_needed(true);
        loop {
            let ready = self.worker.wait_for_report()?;
            assert_eq!(ready.header.serial, serial, "segments are made in order");
            if ready.header.size >= size {
                let (size, path) = (ready.header.size, ready.path.clone());
                self.worker.order(Order::Used(SegmentInfo { serial, first: None, size, path }));
                self.pace().set_needed(false);
                return Some(ready);
            }
            // A larger segment replaces the one that is too small, under the same name.
            self.request(serial, size);
        }
    }

    /// Records the first txn of the current segment.
    pub fn note_first(&self, zxid: Zxid) {
        self.worker.order(Order::First(zxid));
    }

    /// Recycles or removes old segments.
    pub fn release(&self, release: Release) {
        self.worker.order(Order::Release(release));
    }

    /// From now on [`SegmentAllocator::take`] does not wait for free space.
    pub fn close(&self) {
        self.pace().hurry();
        self.worker.order(Order::Close);
    }
}

/// The task of the thread.
struct Allocation {
    site: SegmentDir,
    segments: Vec<SegmentInfo>,
    spares: Vec<PathBuf>,
    flags: Arc<Flags>,
    /// When to try again to make a segment, with its serial number and size.
    retry: Option<(Instant, u64, u64)>,
    has_history: bool,
    closing: bool,
}

impl Task for Allocation {
    type Order = Order;
    /// The requested segment; `None` when the log is being closed and the disk is full.
    type Report = Option<EmptySegment>;

    fn on_order(&mut self, order: Order) -> Option<Self::Report> {
        match order {
            Order::Make(serial, size) => return self.attempt(serial, size),
            Order::Used(segment) => self.segments.push(segment),
            Order::First(zxid) => _ = self.segments.last_mut()?.first.get_or_insert(zxid),
            Order::Release(release) => {
                self.release(release);
                // A segment that waits for room may have it now.
                return self.on_deadline();
            }
            Order::Close => {
                self.closing = true;
                return self.retry.take().map(|_| None);
            }
        }
        None
    }

    fn deadline(&self) -> Option<Instant> {
        self.retry.map(|(at, ..)| at)
    }

    fn on_deadline(&mut self) -> Option<Self::Report> {
        let (_, serial, size) = self.retry.take()?;
        self.attempt(serial, size)
    }
}

impl Allocation {
    /// The oldest segment goes first, durably, so that the serial numbers never have a hole. The newest
    /// become spares. After a failure the rest stays until the next release.
    fn release(&mut self, release: Release) {
        self.has_history = release.has_history;
        let usual = if release.is_scarce { 1 } else { SPARES_MAX };
        let spares_max = usual + (release.spare_bytes / SEGMENT_BYTES_MAX) as usize;
        let excess = self.spares.len().saturating_sub(spares_max);
        self.spares.drain(..excess).for_each(|spare| remove_spare(&spare));
        let firsts: Vec<_> = self.segments.iter().map(|segment| segment.first).collect();
        for left in (1..=part_above(&firsts, release.through)).rev() {
            let SegmentInfo { serial, path, size, .. } = &self.segments[0];
            let spare = spare_path(&self.site.dir, *serial);
            let is_wanted = *size > 0 && self.spares.len() + left <= spares_max;
            // On btrfs a rename needs free space.
            if is_wanted && fs::rename(path, &spare).is_ok() {
                self.spares.push(spare);
            }
            let dir = &self.site.dir;
            if let Err(error) = remove(path).and_then(|()| sync_dir(dir).context("sync", dir)) {
                return log::warn!("disk: {error}");
            }
            self.segments.remove(0);
        }
    }

    fn attempt(&mut self, serial: u64, size: u64) -> Option<Option<EmptySegment>> {
        let made = self.make_or_recycle(serial, size);
        let wants_room = self.has_history && made.as_ref().is_err_and(is_full);
        self.flags.wants_room.store(wants_room, Ordering::Relaxed);
        match (&made, self.flags.full.swap(made.is_err() && !wants_room, Ordering::AcqRel)) {
            (Ok(_), true) => log::info!("disk: there is room for the next log segment again"),
            (Err(error), false) if !wants_room => {
                log::error!("disk: no room for the next log segment error=\"{error}\"");
            }
            _ => {}
        }
        if made.is_err() && !self.closing {
            self.retry = Some((Instant::now() + RETRY, serial, size));
            return None;
        }
        Some(made.ok())
    }

    fn make_or_recycle(&mut self, serial: u64, size: u64) -> io::Result<EmptySegment> {
        if let Some(ready) = self.site.left(serial, size) {
            return Ok(ready);
        }
        self.spares.retain(|spare| {
            let large = fs::metadata(spare).is_ok_and(|meta| meta.len() >= size);
            if !large {
                remove_spare(spare);
            }
            large
        });
        if !self.spares.is_empty() {
            let spare = self.spares.remove(0);
            match self.site.recycle(&spare, serial) {
                Ok(ready) => return Ok(ready),
                Err(error) => {
                    log::warn!("disk: cannot recycle {} error=\"{error}\"", spare.display())
                }
            }
        }
        self.site.make(serial, size, &self.flags.pace)
    }
}

fn remove_spare(spare: &Path) {
    if let Err(error) = fs::remove_file(spare) {
        log::warn!("disk: cannot remove {} error=\"{error}\"", spare.display());
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::testing::no_wake;

    fn site(dir: &tempfile::TempDir) -> SegmentDir {
        SegmentDir { dir: dir.path().to_owned(), cluster: 5, force_sync: true }
    }

    #[test]
    fn a_segment_that_cannot_be_removed_leaves_no_hole() {
        let dir = tempfile::tempdir().unwrap();
        let path = |serial| segment_path(dir.path(), serial);
        fs::create_dir(path(1)).unwrap();
        (2..=6).for_each(|serial| fs::write(path(serial), b"").unwrap());
        let info = |serial| SegmentInfo {
            serial,
            first: Some(Zxid(serial as i64)),
            size: 0,
            path: path(serial),
        };
        let allocator = SegmentAllocator::start(
            site(&dir),
            (1..=6).map(info).collect(),
            Vec::new(),
            &no_wake(),
        )
        .unwrap();
        for through in [Zxid(3), Zxid(5)] {
            allocator.release(Release { through, ..Release::default() });
        }
        allocator.request(7, 1 << 19);
        allocator.take(7, 1 << 19).unwrap();
        assert!((1..=7).all(|serial| path(serial).exists()));
    }

    #[test]
    fn a_segment_is_made_grown_and_recycled() {
        let dir = tempfile::tempdir().unwrap();
        let site = site(&dir);
        let first = site.make(1, 1 << 20, &Pace::default()).unwrap();
        assert_eq!(SegmentFile::open(&first.path).unwrap().unwrap().header, first.header);
        let info = SegmentInfo { serial: 1, first: Some(Zxid(1)), size: 1 << 20, path: first.path };
        let allocator =
            SegmentAllocator::start(site.clone(), vec![info], Vec::new(), &no_wake()).unwrap();
        allocator.request(2, 1 << 20);
        let second = allocator.take(2, 3 << 20).unwrap();
        assert_eq!(second.header.size, 3 << 20);
        allocator.note_first(Zxid(9));
        allocator.release(Release { through: Zxid(7), ..Release::default() });
        allocator.request(3, 1 << 19);
        let third = allocator.take(3, 1 << 19).unwrap();
        assert_ne!(third.header.size, 1 << 20, "segment 1 holds txn 8 and must stay");
        allocator.note_first(Zxid(10));
        allocator.release(Release { through: Zxid(9), ..Release::default() });
        // The thread handles the release first, so it recycles one of the two released segments.
        allocator.request(4, 1 << 19);
        let fourth = allocator.take(4, 1 << 19).unwrap();
        assert!([1 << 20, 3 << 20].contains(&fourth.header.size), "{:?}", fourth.header);
        assert_ne!(fourth.header.salt, first.header.salt);
        drop(allocator);
        assert!(!segment_path(&site.dir, 1).exists());
    }

    #[test]
    fn a_segment_that_is_left_in_its_place_is_the_next_one() {
        let dir = tempfile::tempdir().unwrap();
        let site = site(&dir);
        let made = site.make(2, 1 << 20, &Pace::default()).unwrap();
        let allocator =
            SegmentAllocator::start(site.clone(), Vec::new(), Vec::new(), &no_wake()).unwrap();
        allocator.request(2, 1 << 20);
        assert_eq!(allocator.take(2, 1 << 20).unwrap().header, made.header);
        drop(allocator);
        let larger =
            SegmentAllocator::start(site.clone(), Vec::new(), Vec::new(), &no_wake()).unwrap();
        larger.request(2, 2 << 20);
        assert_eq!(larger.take(2, 2 << 20).unwrap().header.size, 2 << 20);
        drop(larger);
    }

    #[test]
    fn a_history_begins_on_a_full_disk_in_a_segment_that_was_used_up() {
        let dir = tempfile::tempdir().unwrap();
        let site = site(&dir);
        let used = site.make(3, 1 << 20, &Pace::default()).unwrap();
        let spare = spare_path(&site.dir, 3);
        fs::rename(&used.path, &spare).unwrap();
        let failed = |code| Err(io::Error::from_raw_os_error(code));
        let mut spares = vec![spare.clone()];
        assert!(site.or_used_up(failed(libc::EIO), 1, &mut spares).is_err());
        assert!(spare.exists(), "a disk that fails is not a full one");
        let begun = site.or_used_up(failed(libc::ENOSPC), 1, &mut spares).unwrap();
        assert_eq!((begun.header.serial, begun.path), (1, segment_path(&site.dir, 1)));
        assert_ne!(begun.header.salt, used.header.salt, "old records must not fit");
        assert!(spares.is_empty() && !spare.exists());
        assert!(is_full(&site.or_used_up(failed(libc::ENOSPC), 1, &mut spares).unwrap_err()));
    }

    #[test]
    fn a_segment_that_does_not_fit_leaves_nothing_behind() {
        let dir = tempfile::tempdir().unwrap();
        let site = site(&dir);
        assert!(site.make(1, 1 << 60, &Pace::default()).is_err());
        assert_eq!(fs::read_dir(&site.dir).unwrap().count(), 0);
    }

    #[test]
    fn fewer_spares_are_kept_while_room_is_scarce() {
        for (is_scarce, spares) in [(false, 2), (true, 1)] {
            let dir = tempfile::tempdir().unwrap();
            let segments = (1..=5).map(|serial| {
                let path = site(&dir).make(serial, 1 << 16, &Pace::default()).unwrap().path;
                SegmentInfo { serial, first: Some(Zxid(serial as i64)), size: 1 << 16, path }
            });
            let allocator =
                SegmentAllocator::start(site(&dir), segments.collect(), Vec::new(), &no_wake())
                    .unwrap();
            allocator.release(Release { through: Zxid(5), is_scarce, ..Release::default() });
            // This waits for the release, and renames one of the spares.
            allocator.request(6, 1 << 16);
            allocator.take(6, 1 << 16).unwrap();
            assert_eq!(fs::read_dir(&dir).unwrap().count(), 1 + spares);
        }
    }
}
