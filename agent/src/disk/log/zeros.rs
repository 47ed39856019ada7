//! Fills a new segment with zeros, so that the log's writes change no metadata.
//!
//! Zeros double what the disk must write. For a large write that costs more than the metadata, so they wait
//! while the log's writes are large. A segment that is needed too soon goes without the rest. That pays
//! only with direct writes, which can bring zeros along later.

use std::fs::File;
use std::io;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::Path;
use std::sync::LazyLock;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering::Relaxed};
use std::time::{Duration, Instant};

use super::log_file::{BLOCK_BYTES, is_refusal};
use super::segment::{HEADER_BYTES, Header, LARGE_WRITE_BYTES};
use crate::sys::file::{allocate, write_in_place};

/// Bytes of one background write while the log is active. A write of the log may have to wait for it.
pub const YIELDING_BYTES: usize = 128 << 10;
/// The log counts as active for this long after a write.
pub const ACTIVE_AFTER_WRITE: Duration = Duration::from_millis(200);
/// Zeros written at once while the log is idle.
const ZEROS_BYTES: usize = 1 << 20;
/// The time between two looks at the log while zeros wait.
const PAUSE: Duration = Duration::from_millis(5);
/// The zeros of the next segment are complete when this percentage of the current one is used.
const COMPLETE_AT_PERCENT: u64 = 80;
/// No zeros are written for this long after a large write of the log.
const AFTER_LARGE_WRITE: Duration = Duration::from_millis(50);

/// The state of the log that decides when zeros are written.
#[derive(Debug, Default)]
pub struct Pace {
    /// Other work waits for the thread.
    is_hurried: AtomicBool,
    /// The log waits for the segment.
    is_needed: AtomicBool,
    is_closing: AtomicBool,
    /// The log's writes bypass the page cache.
    is_direct: AtomicBool,
    /// The largest write that the log has begun since the last look.
    write_bytes: AtomicUsize,
    /// How much of the current segment is used.
    used_percent: AtomicU64,
}

impl Pace {
    /// Lets the zeros run ahead of the log, until the segment is taken.
    pub fn hurry(&self) {
        self.is_hurried.store(true, Relaxed);
    }

    /// Ends all waiting, because the log is being closed.
    pub fn close(&self) {
        self.is_closing.store(true, Relaxed);
    }

    /// Records that the log waits for the segment, or has taken it.
    pub fn set_needed(&self, is_needed: bool) {
        self.is_hurried.store(is_needed, Relaxed);
        self.is_needed.store(is_needed, Relaxed);
        self.used_percent.store(0, Relaxed);
    }

    /// The log begins a write.
    pub fn on_write(&self, bytes: usize, is_direct: bool, used_percent: u64) {
        self.is_direct.store(is_direct, Relaxed);
        self.used_percent.store(used_percent, Relaxed);
        self.write_bytes.fetch_max(bytes, Relaxed);
    }

    fn is_urgent(&self) -> bool {
        self.is_needed.load(Relaxed) || self.is_closing.load(Relaxed)
    }
}

/// Spaces the writes of one segment's zeros.
struct ZeroFillPacer<'p> {
    pace: &'p Pace,
    size: u64,
    /// The log can use the segment without the remaining zeros.
    is_allocated: bool,
    piece_began: Instant,
    active_until: Instant,
    large_until: Instant,
}

impl ZeroFillPacer<'_> {
    fn new(pace: &Pace, size: u64, is_allocated: bool) -> ZeroFillPacer<'_> {
        let now = Instant::now();
        ZeroFillPacer {
            pace,
            size,
            is_allocated,
            piece_began: now,
            active_until: now,
            large_until: now,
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
        }
        now < self.active_until && !self.pace.is_urgent()
    }

    fn should_wait(&mut self, offset: u64) -> bool {
        let is_ahead = offset * COMPLETE_AT_PERCENT
            > self.size * self.pace.used_percent.load(Relaxed)
            && !self.pace.is_hurried.load(Relaxed);
        self.is_log_active() && (is_ahead || Instant::now() < self.large_until)
    }

    /// Waits until the piece at this offset may be written, and returns its size. Returns `None` if the
    /// log takes the segment as it is.
    fn next_piece(&mut self, offset: u64) -> Option<usize> {
        if self.is_log_active() {
            std::thread::sleep(self.piece_began.elapsed());
        }
        if offset > 0 && self.is_allocated && self.pace.is_direct.load(Relaxed) {
            while self.should_wait(offset) {
                std::thread::sleep(PAUSE);
            }
            if self.pace.is_urgent() {
                return None;
            }
        }
        self.piece_began = Instant::now();
        let bytes = if self.is_log_active() { YIELDING_BYTES } else { ZEROS_BYTES };
        Some((self.size - offset).min(bytes as u64) as usize)
    }

    /// Calls `write` with the offset and size of each piece, and returns where they end.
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

/// Makes the file of a segment, durably. Returns the offset from which its blocks are only allocated.
///
/// # Errors
/// An error of the operating system.
pub fn fill(path: &Path, header: &Header, pace: &Pace) -> io::Result<u64> {
    let file = File::options().read(true).write(true).create(true).truncate(true).open(path)?;
    write_in_place(&file);
    allocate(&file, header.size)?;
    // Where the filesystem cannot allocate ahead, only the zeros take the space.
    let is_allocated = file.metadata()?.len() == header.size;
    let pacer = ZeroFillPacer::new(pace, header.size, is_allocated);
    let end = match open_direct(path).and_then(|direct| write_zeros_direct(&direct, pacer)) {
        Err(error) if is_refusal(&error) => {
            write_zeros_cached(&file, ZeroFillPacer::new(pace, header.size, false))?
        }
        other => other?,
    };

    // A whole block, so that the kernel need not read it first.
    let mut first = [0u8; BLOCK_BYTES];
    first[..HEADER_BYTES].copy_from_slice(&header.encode());
    file.write_all_at(&first, 0)?;
    // This also makes the zeros durable, and the filesystem's record that their blocks are written.
    file.sync_all()?;
    Ok(end)
}

fn open_direct(path: &Path) -> io::Result<File> {
    File::options().write(true).custom_flags(libc::O_DIRECT).open(path)
}

/// Writes zeros past the page cache, which saves allocating, filling and dropping its pages.
/// Returns where they end.
fn write_zeros_direct(file: &File, pacer: ZeroFillPacer<'_>) -> io::Result<u64> {
    // Never written and never freed, so it takes no memory.
    static ZEROS: LazyLock<Vec<u8>> = LazyLock::new(|| vec![0; ZEROS_BYTES + BLOCK_BYTES]);
    let zeros = &ZEROS[ZEROS.as_ptr().align_offset(BLOCK_BYTES)..];
    pacer.run(|offset, bytes| file.write_all_at(&zeros[..bytes], offset))
}

/// Writes zeros through the page cache, a block at a time. The cache keeps the bytes of one call in
/// one folio, and a sync writes whole folios: after larger calls, so would each sync of a record.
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

    /// Goal: both ways of writing zeros reach every byte and no further.
    #[test]
    fn zeros_cover_the_whole_segment() {
        const SIZE: usize = 2 * ZEROS_BYTES + 3 * BLOCK_BYTES;
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("file");
        for direct in [true, false] {
            fs::write(&path, vec![0xee; SIZE + 1]).unwrap();
            let cached = File::options().write(true).open(&path).unwrap();
            let pace = Pace::default();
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
    fn zeros_stay_just_ahead_of_an_active_log() {
        let pace = Pace::default();
        let mut pacer = ZeroFillPacer::new(&pace, 100 << 20, true);
        assert!(!pacer.should_wait(99 << 20), "the log is idle");
        for (at_mib, waits) in [(49, false), (51, true)] {
            pace.on_write(100, true, 40);
            assert_eq!(pacer.should_wait(at_mib << 20), waits);
        }
    }

    #[test]
    fn zeros_are_left_out_only_if_a_direct_log_needs_the_segment() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("file");
        let header = Header { serial: 1, salt: 1, size: 3 * ZEROS_BYTES as u64, cluster: 1 };
        let end_after = |write_bytes, is_direct, is_needed| {
            let pace = Pace::default();
            pace.on_write(write_bytes, is_direct, 0);
            pace.set_needed(is_needed);
            let end = fill(&path, &header, &pace).unwrap();
            assert_eq!(Header::read(&fs::read(&path).unwrap()).unwrap(), Ok(header));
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
}
