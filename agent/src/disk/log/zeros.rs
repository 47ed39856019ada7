//! Fills a new segment with zeros, so that the log's writes change no metadata.

use std::fs::File;
use std::io;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::Path;
use std::sync::LazyLock;

use super::log_file::{BLOCK_BYTES, is_refusal};
use super::segment::{HEADER_BYTES, Header};
use crate::sys::file::{allocate, write_in_place};

/// Zeros written between two pauses.
const ZEROS_BYTES: usize = 1 << 20;

pub fn fill(path: &Path, header: &Header, pause: &dyn Fn()) -> io::Result<()> {
    let file = File::options().read(true).write(true).create(true).truncate(true).open(path)?;
    write_in_place(&file);
    allocate(&file, header.size)?;
    match open_direct(path).and_then(|direct| zeros_direct(&direct, header.size, pause)) {
        Err(error) if is_refusal(&error) => zeros_cached(&file, header.size, pause)?,
        other => other?,
    }
    // A whole block, so that the kernel need not read it first.
    let mut first = [0u8; BLOCK_BYTES];
    first[..HEADER_BYTES].copy_from_slice(&header.encode());
    file.write_all_at(&first, 0)?;
    // This also makes the zeros durable, and the filesystem's record that their blocks are written.
    file.sync_all()
}

fn open_direct(path: &Path) -> io::Result<File> {
    File::options().write(true).custom_flags(libc::O_DIRECT).open(path)
}

/// Writes zeros past the page cache, which saves allocating, filling and dropping its pages.
fn zeros_direct(file: &File, size: u64, pause: &dyn Fn()) -> io::Result<()> {
    // Never written and never freed, so it takes no memory.
    static ZEROS: LazyLock<Vec<u8>> = LazyLock::new(|| vec![0; ZEROS_BYTES + BLOCK_BYTES]);
    let zeros = &ZEROS[ZEROS.as_ptr().align_offset(BLOCK_BYTES)..];
    for at in (0..size).step_by(ZEROS_BYTES) {
        if at > 0 {
            pause();
        }
        file.write_all_at(&zeros[..(size - at).min(ZEROS_BYTES as u64) as usize], at)?;
    }
    Ok(())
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
                Ok(file) if direct => zeros_direct(&file, SIZE as u64, &pause).unwrap(),
                _ => zeros_cached(&cached, SIZE as u64, &pause).unwrap(),
            }
            let first_other = fs::read(&path).unwrap().iter().position(|byte| *byte != 0);
            assert_eq!((first_other, pauses.take()), (Some(SIZE), 2), "direct: {direct}");
        }
    }
}
