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
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::{Duration, Instant};

use super::log_file::{BLOCK_BYTES, is_refusal};
use super::segment::{HEADER_BYTES, Header, LARGE_WRITE_BYTES};
use crate::sys::file::{allocate, write_in_place};

/// Zeros written between two pauses.
const ZEROS_BYTES: usize = 1 << 20;
/// Pause after each `ZEROS_BYTES`, so that the log's syncs are not delayed.
const PAUSE: Duration = Duration::from_millis(3);
/// No zeros are written for this long after a large write of the log.
const AFTER_LARGE_WRITE: Duration = Duration::from_millis(50);

/// The state of the log that decides when zeros are written.
#[derive(Debug, Default)]
pub struct Pace {
    /// The log will need the segment soon.
    is_hurried: AtomicBool,
    /// The log waits for it.
    is_needed: AtomicBool,
    /// Its writes bypass the page cache.
    is_direct: AtomicBool,
    /// It has begun a large write since the last look.
    has_large_write: AtomicBool,
}

impl Pace {
    /// Ends the short pauses, until the segment is taken.
    pub fn hurry(&self) {
        self.is_hurried.store(true, Relaxed);
    }

    /// Records that the log waits for the segment, or has taken it.
    pub fn set_needed(&self, is_needed: bool) {
        self.is_hurried.store(is_needed, Relaxed);
        self.is_needed.store(is_needed, Relaxed);
    }

    /// The log begins a write.
    pub fn on_write(&self, bytes: usize, is_direct: bool) {
        self.is_direct.store(is_direct, Relaxed);
        if is_direct && bytes >= LARGE_WRITE_BYTES {
            self.has_large_write.store(true, Relaxed);
        }
    }

    fn pause(&self) {
        if !self.is_hurried.load(Relaxed) {
            std::thread::sleep(PAUSE);
        }
    }

    /// Waits while the log's writes are large. Returns false if the log takes the segment as it is.
    fn wait_for_turn(&self) -> bool {
        let mut until = Instant::now();
        while !(self.is_needed.load(Relaxed) && self.is_direct.load(Relaxed)) {
            if self.has_large_write.swap(false, Relaxed) {
                until = Instant::now() + AFTER_LARGE_WRITE;
            }
            if Instant::now() >= until {
                return true;
            }
            std::thread::sleep(PAUSE);
        }
        false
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
    let goes_on = || {
        pace.pause();
        !is_allocated || pace.wait_for_turn()
    };
    let end =
        match open_direct(path).and_then(|direct| zeros_direct(&direct, header.size, &goes_on)) {
            Err(error) if is_refusal(&error) => {
                zeros_cached(&file, header.size, &|| pace.pause())?;
                header.size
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
fn zeros_direct(file: &File, size: u64, goes_on: &dyn Fn() -> bool) -> io::Result<u64> {
    // Never written and never freed, so it takes no memory.
    static ZEROS: LazyLock<Vec<u8>> = LazyLock::new(|| vec![0; ZEROS_BYTES + BLOCK_BYTES]);
    let zeros = &ZEROS[ZEROS.as_ptr().align_offset(BLOCK_BYTES)..];
    for at in (0..size).step_by(ZEROS_BYTES) {
        if at > 0 && !goes_on() {
            return Ok(at);
        }
        file.write_all_at(&zeros[..(size - at).min(ZEROS_BYTES as u64) as usize], at)?;
    }
    Ok(size)
}

/// Writes zeros through the page cache, a block at a time. The cache keeps the bytes of one call in
/// one folio, and a sync writes whole folios: after larger calls, so would each sync of a record.
fn zeros_cached(file: &File, size: u64, pause: &dyn Fn()) -> io::Result<()> {
    for at in (0..size).step_by(BLOCK_BYTES) {
        if at > 0 && at % ZEROS_BYTES as u64 == 0 {
            file.sync_data()?;
            pause();
        }
        file.write_all_at(&[0; BLOCK_BYTES], at)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    /// Goal: both ways of writing zeros reach every byte and no further, and pause between portions.
    #[test]
    fn zeros_cover_the_whole_segment() {
        const SIZE: usize = 2 * ZEROS_BYTES + 3 * BLOCK_BYTES;
        let dir = tempfile::tempdir().unwrap();
        let (path, pauses) = (dir.path().join("file"), std::cell::Cell::new(0));
        let pause = || pauses.set(pauses.get() + 1);
        for direct in [true, false] {
            fs::write(&path, vec![0xee; SIZE + 1]).unwrap();
            let cached = File::options().write(true).open(&path).unwrap();
            match open_direct(&path) {
                Ok(file) if direct => {
                    let goes_on = || {
                        pause();
                        true
                    };
                    assert_eq!(zeros_direct(&file, SIZE as u64, &goes_on).unwrap(), SIZE as u64);
                }
                _ => zeros_cached(&cached, SIZE as u64, &pause).unwrap(),
            }
            let first_other = fs::read(&path).unwrap().iter().position(|byte| *byte != 0);
            assert_eq!((first_other, pauses.take()), (Some(SIZE), 2), "direct: {direct}");
        }
    }

    #[test]
    fn zeros_are_left_out_only_if_a_direct_log_needs_the_segment() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("file");
        let header = Header { serial: 1, salt: 1, size: 3 * ZEROS_BYTES as u64, cluster: 1 };
        let end_after = |write_bytes, is_direct, is_needed| {
            let pace = Pace::default();
            pace.on_write(write_bytes, is_direct);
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
