//! Fills new segments with zeros, so that log writes do not have to update filesystem metadata.
//!
//! Zero-filling doubles the amount of data written. For large writes, that costs more than the
//! metadata updates, so filling pauses while the log's writes are large. If the log is about to
//! need the segment, the rest of it is left unfilled. Both shortcuts apply only with direct I/O,
//! where the log writer can add the missing zeros later.

use std::fs::File;
use std::io;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::Path;
use std::sync::LazyLock;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering::Relaxed};
use std::time::{Duration, Instant};

use super::log_file::{BLOCK_BYTES, is_direct_io_unsupported};
use super::segment::{HEADER_BYTES, LARGE_WRITE_BYTES, SegmentHeader};
use crate::sys::file::{allocate, disable_copy_on_write};

/// The size of a background write while the log is active. It is small because a log write may have
/// to wait for it.
pub const YIELDING_BYTES: usize = 128 << 10;
/// The time after a write during which the log is considered active.
pub const ACTIVE_AFTER_WRITE: Duration = Duration::from_millis(200);
/// The size of each write of zeros while the log is idle.
const ZEROS_BYTES: usize = 1 << 20;
/// The polling interval while zero-filling is paused.
const PAUSE: Duration = Duration::from_millis(5);
/// Zero-filling is paced to finish when this percentage of the current segment is used.
const COMPLETE_AT_PERCENT: u64 = 80;
/// Zero-filling ends when the current segment has space for about this many more log writes.
/// Syncing and renaming the next segment waits for the disk about half as often, so it finishes in
/// time however slow the disk is.
const WRITES_AHEAD: u64 = 16;
/// The time for which zero-filling pauses after a large log write.
const AFTER_LARGE_WRITE: Duration = Duration::from_millis(50);
/// The pause between the pieces of a fill that large writes have postponed, while the log is idle.
/// Catching up at full speed would take the disk and the CPU from the requests that follow.
const POSTPONED_PAUSE: Duration = Duration::from_millis(20);
/// The longest pause after a background write. Without a limit, a disk stall would be followed by
/// an equally long pause, during which the log may need the next segment.
const YIELDING_PAUSE_MAX: Duration = Duration::from_millis(100);

/// Returns how long to leave the disk to the log after a background write that took `write_time`.
pub fn yielding_pause(write_time: Duration) -> Duration {
    write_time.min(YIELDING_PAUSE_MAX)
}

/// Shared information about the log's activity, used to throttle zero-filling.
#[derive(Debug, Default)]
pub struct LogActivity {
    /// Whether other work is waiting for the allocator thread.
    is_hurried: AtomicBool,
    /// Whether the log writer is waiting for the segment.
    is_needed: AtomicBool,
    is_closing: AtomicBool,
    /// Whether log writes bypass the page cache.
    is_direct: AtomicBool,
    /// The size of the largest log write since the last poll.
    write_bytes: AtomicUsize,
    /// The percentage of the current segment that is used.
    used_percent: AtomicU64,
    /// A moving sum of the sizes of about the last `WRITES_AHEAD` log writes.
    recent_bytes: AtomicU64,
    /// Whether the current segment has less space left than `recent_bytes`.
    is_ending: AtomicBool,
}

impl LogActivity {
    /// Lets zero-filling run ahead of the log's progress until the segment is taken.
    pub fn hurry(&self) {
        self.is_hurried.store(true, Relaxed);
    }

    /// Disables throttling because the log is closing.
    pub fn close(&self) {
        self.is_closing.store(true, Relaxed);
    }

    /// Records whether the log writer is waiting for the segment.
    pub fn set_needed(&self, is_needed: bool) {
        self.is_hurried.store(is_needed, Relaxed);
        self.is_needed.store(is_needed, Relaxed);
        self.used_percent.store(0, Relaxed);
        self.is_ending.store(false, Relaxed);
    }

    /// Records the start of a log write at `offset` in a segment of `size` bytes.
    pub fn on_write(&self, bytes: usize, is_direct: bool, offset: u64, size: u64) {
        self.is_direct.store(is_direct, Relaxed);
        self.used_percent.store(offset * 100 / size, Relaxed);
        self.write_bytes.fetch_max(bytes, Relaxed);

        let earlier_bytes = self.recent_bytes.load(Relaxed);
        let recent_bytes = earlier_bytes - earlier_bytes / WRITES_AHEAD + bytes as u64;
        self.recent_bytes.store(recent_bytes, Relaxed);
        self.is_ending.store(offset + bytes as u64 + recent_bytes > size, Relaxed);
    }

    fn is_urgent(&self) -> bool {
        self.is_needed.load(Relaxed) || self.is_closing.load(Relaxed)
    }
}

/// Throttles the zero-filling of one segment.
struct ZeroFillPacer<'p> {
    pace: &'p LogActivity,
    size: u64,
    /// Whether the file is preallocated, so that the log can use it before it is completely filled.
    is_allocated: bool,
    piece_began: Instant,
    active_until: Instant,
    large_until: Instant,
    was_postponed: bool,
}

impl ZeroFillPacer<'_> {
    fn new(pace: &LogActivity, size: u64, is_allocated: bool) -> ZeroFillPacer<'_> {
        let now = Instant::now();
        ZeroFillPacer {
            pace,
            size,
            is_allocated,
            piece_began: now,
            active_until: now,
            large_until: now,
            was_postponed: false,
        }
    }

    fn is_log_active(&mut self) -> bool {
        let now = Instant::now();
        let write_bytes = self.pace.write_bytes.swap(0, Relaxed);
        if write_bytes > 0 {
            self.active_until = now + ACTIVE_AFTER_WRITE;
        }
        if write_bytes >= LARGE_WRITE_BYTES {
            self.large_until = now + AFTER_LARGE_WRITE;
            self.was_postponed = true;
        }
        now < self.active_until && !self.pace.is_urgent()
    }

    /// Returns whether the log needs the segment now, or will within a few writes.
    fn is_due(&mut self) -> bool {
        self.pace.is_urgent() || (self.is_log_active() && self.pace.is_ending.load(Relaxed))
    }

    fn should_wait(&mut self, offset: u64) -> bool {
        let is_ahead = offset * COMPLETE_AT_PERCENT
            > self.size * self.pace.used_percent.load(Relaxed)
            && !self.pace.is_hurried.load(Relaxed);
        self.is_log_active() && (is_ahead || Instant::now() < self.large_until)
    }

    /// Waits until the piece at `offset` may be written, and returns its size. Returns `None` if
    /// the log or a purge cannot wait for the rest to be filled.
    fn next_piece(&mut self, offset: u64) -> Option<usize> {
        if self.is_log_active() {
            std::thread::sleep(yielding_pause(self.piece_began.elapsed()));
        }
        let mut is_paced = false;
        if offset > 0 && self.is_allocated && self.pace.is_direct.load(Relaxed) {
            while self.should_wait(offset) && !self.is_due() {
                std::thread::sleep(PAUSE);
            }
            if self.is_due() {
                return None;
            }
            is_paced = self.was_postponed && !self.is_log_active();
            if is_paced {
                if self.pace.is_hurried.load(Relaxed) {
                    return None;
                }
                std::thread::sleep(POSTPONED_PAUSE);
            }
        }
        self.piece_began = Instant::now();
        let bytes = if self.is_log_active() || is_paced { YIELDING_BYTES } else { ZEROS_BYTES };
        Some((self.size - offset).min(bytes as u64) as usize)
    }

    /// Calls `write` with the offset and size of each piece, and returns the offset reached.
    fn run(mut self, write: impl Fn(u64, usize) -> io::Result<()>) -> io::Result<u64> {
        let mut offset = 0;
        while offset < self.size
            && let Some(bytes) = self.next_piece(offset)
        {
            write(offset, bytes)?;
            offset += bytes as u64;
        }
        Ok(offset)
    }
}

/// Creates and syncs a segment file. Returns the offset from which its blocks are allocated but not
/// zero-filled.
pub fn create_zeroed(path: &Path, header: &SegmentHeader, pace: &LogActivity) -> io::Result<u64> {
    let file = File::options().read(true).write(true).create(true).truncate(true).open(path)?;
    disable_copy_on_write(&file);
    allocate(&file, header.size)?;
    // If the filesystem does not support preallocation, only writing zeros reserves the space.
    let is_allocated = file.metadata()?.len() == header.size;
    let pacer = ZeroFillPacer::new(pace, header.size, is_allocated);
    let end = match open_direct(path).and_then(|direct| write_zeros_direct(&direct, pacer)) {
        Err(error) if is_direct_io_unsupported(&error) => {
            write_zeros_cached(&file, ZeroFillPacer::new(pace, header.size, false))?
        }
        other => other?,
    };

    // Write a whole block, so that the kernel does not have to read it first.
    let mut first = [0u8; BLOCK_BYTES];
    first[..HEADER_BYTES].copy_from_slice(&header.encode());
    file.write_all_at(&first, 0)?;
    // This also syncs the zeros and the metadata that marks their blocks as written.
    file.sync_all()?;
    Ok(end)
}

fn open_direct(path: &Path) -> io::Result<File> {
    File::options().write(true).custom_flags(libc::O_DIRECT).open(path)
}

/// Writes zeros with direct I/O, which avoids allocating, filling and evicting cache pages. Returns
/// the offset reached.
fn write_zeros_direct(file: &File, pacer: ZeroFillPacer<'_>) -> io::Result<u64> {
    // This buffer is never modified or freed, so it uses no physical memory.
    static ZEROS: LazyLock<Vec<u8>> = LazyLock::new(|| vec![0; ZEROS_BYTES + BLOCK_BYTES]);
    let zeros = &ZEROS[ZEROS.as_ptr().align_offset(BLOCK_BYTES)..];
    pacer.run(|offset, bytes| file.write_all_at(&zeros[..bytes], offset))
}

/// Writes zeros through the page cache, one block at a time.
///
/// The kernel caches each write in one folio, and a sync writes whole folios. Larger writes here
/// would therefore make every later sync of a record more expensive.
fn write_zeros_cached(file: &File, pacer: ZeroFillPacer<'_>) -> io::Result<u64> {
    pacer.run(|from, bytes| {
        for offset in (from..from + bytes as u64).step_by(BLOCK_BYTES) {
            file.write_all_at(&[0; BLOCK_BYTES], offset)?;
        }
        file.sync_data()
    })
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    /// Goal: both direct and buffered zero-filling cover exactly the requested range.
    #[test]
    fn zeros_cover_the_whole_segment() {
        const SIZE: usize = 2 * ZEROS_BYTES + 3 * BLOCK_BYTES;
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("file");
        for direct in [true, false] {
            fs::write(&path, vec![0xee; SIZE + 1]).unwrap();
            let cached = File::options().write(true).open(&path).unwrap();
            let pace = LogActivity::default();
            let pacer = ZeroFillPacer::new(&pace, SIZE as u64, true);
            let end = match open_direct(&path) {
                Ok(file) if direct => write_zeros_direct(&file, pacer),
                _ => write_zeros_cached(&cached, pacer),
            };
            let first_other = fs::read(&path).unwrap().iter().position(|byte| *byte != 0);
            assert_eq!((first_other, end.unwrap()), (Some(SIZE), SIZE as u64), "direct: {direct}");
        }
    }

    #[test]
    fn a_disk_stall_does_not_cause_an_equally_long_pause() {
        assert_eq!(yielding_pause(Duration::from_millis(2)), Duration::from_millis(2));
        assert_eq!(yielding_pause(Duration::from_secs(10)), YIELDING_PAUSE_MAX);
    }

    #[test]
    fn zeros_stay_just_ahead_of_an_active_log() {
        let pace = LogActivity::default();
        let mut pacer = ZeroFillPacer::new(&pace, 100 << 20, true);
        assert!(!pacer.should_wait(99 << 20), "the log is idle");
        for (at_mib, waits) in [(49, false), (51, true)] {
            pace.on_write(100, true, 40 << 20, 100 << 20);
            assert_eq!(pacer.should_wait(at_mib << 20), waits);
        }
    }

    #[test]
    fn zeros_are_left_out_only_if_a_direct_log_needs_the_segment() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("file");
        let header =
            SegmentHeader { serial: 1, salt: 1, size: 3 * ZEROS_BYTES as u64, directory_id: 1 };
        let end_after = |write_bytes, is_direct, is_needed| {
            let pace = LogActivity::default();
            pace.on_write(write_bytes, is_direct, 0, 64 << 20);
            pace.set_needed(is_needed);
            let end = create_zeroed(&path, &header, &pace).unwrap();
            assert_eq!(SegmentHeader::read(&fs::read(&path).unwrap()).unwrap(), Ok(header));
            end
        };
        assert_eq!(end_after(LARGE_WRITE_BYTES, false, true), header.size);
        let began = Instant::now();
        assert_eq!(end_after(LARGE_WRITE_BYTES, true, false), header.size);
        assert!(began.elapsed() >= AFTER_LARGE_WRITE || open_direct(&path).is_err());
        let expected = open_direct(&path).map_or(header.size, |_| ZEROS_BYTES as u64);
        assert_eq!(end_after(LARGE_WRITE_BYTES, true, true), expected);
        assert_eq!(end_after(100, true, true), expected);
    }

    #[test]
    fn a_postponed_fill_continues_slowly_and_yields_to_a_purge() {
        let pace = LogActivity::default();
        let mut pacer = ZeroFillPacer::new(&pace, 64 << 20, true);
        pace.on_write(LARGE_WRITE_BYTES, true, 0, 64 << 20);
        let began = Instant::now();
        assert_eq!(pacer.next_piece(1 << 20), Some(YIELDING_BYTES));
        assert!(began.elapsed() >= ACTIVE_AFTER_WRITE + POSTPONED_PAUSE);
        pace.hurry();
        assert_eq!(pacer.next_piece(2 << 20), None);
    }

    /// Goal: the segment is finished while the log still has space for the writes that it makes in
    /// the meantime, but the fill is not abandoned much earlier.
    #[test]
    fn a_fill_that_is_behind_ends_a_few_writes_before_the_segment_is_needed() {
        const SIZE: u64 = 64 << 20;
        for bytes in [4_000, 100_000, 500_000] {
            let pace = LogActivity::default();
            let mut pacer = ZeroFillPacer::new(&pace, SIZE, true);
            let due_at = (0..SIZE).step_by(bytes).find(|offset| {
                pace.on_write(bytes, true, *offset, SIZE);
                pacer.is_due()
            });
            let writes_left = (SIZE - due_at.unwrap()) / bytes as u64;
            assert!((12..=20).contains(&writes_left), "{writes_left} writes of {bytes} bytes");
            pace.on_write(bytes, true, due_at.unwrap(), SIZE);
            assert_eq!(pacer.next_piece(1 << 20), None);
        }
    }

    #[test]
    fn a_single_large_write_does_not_end_the_fill() {
        let pace = LogActivity::default();
        pace.on_write(1 << 20, true, 0, 4 << 20);
        assert!(!ZeroFillPacer::new(&pace, 8 << 20, true).is_due());
    }

    #[test]
    fn a_hurry_lasts_only_until_the_segment_is_taken() {
        let pace = LogActivity::default();
        let waits = || {
            pace.on_write(100, true, 0, 64 << 20);
            ZeroFillPacer::new(&pace, 64 << 20, true).should_wait(32 << 20)
        };
        pace.hurry();
        assert!(!waits());
        pace.set_needed(true);
        pace.set_needed(false);
        assert!(waits());
    }

    #[test]
    fn a_closing_log_does_not_wait_for_the_fill() {
        let pace = LogActivity::default();
        pace.on_write(100, true, 0, 64 << 20);
        pace.close();
        assert_eq!(ZeroFillPacer::new(&pace, 64 << 20, true).next_piece(1 << 20), None);
    }
}
