//! Writes to a segment file synchronously, bypassing the page cache where possible.
//!
//! With `O_DIRECT` and `O_DSYNC`, a write takes one system call and one or two device requests. It
//! causes no page faults and leaves no dirty pages to flush. If the filesystem or device does not
//! support direct I/O, writes go through the page cache, and `O_DSYNC` still makes them durable
//! before they return. With `forceSync=no`, neither flag is used.

use std::fs::File;
use std::io::{self, Seek};
use std::os::unix::fs::{FileExt, MetadataExt, OpenOptionsExt};
use std::path::Path;
use std::sync::Once;

use crate::disk::files::temporary_path;
use crate::sys::file::{
    disable_copy_on_write, disable_direct_io, disable_readahead, drop_cache, first_hole,
    lacks_entry, sync_dir,
};

/// The alignment of direct writes, both in memory and in the file. It is a multiple of all common
/// logical block sizes. A device with larger blocks rejects these writes.
pub const BLOCK_BYTES: usize = 4096;

/// A preallocated segment file that is open for writing.
#[derive(Debug)]
pub struct LogFile {
    file: File,
    /// The parent directory, used to check after each write that the file still exists.
    dir: File,
    direct: bool,
    pub(super) force_sync: bool,
    /// The blocks from this offset on may never have been written.
    pub(super) unwritten_from: u64,
}

impl LogFile {
    /// Opens a preallocated file, falling back to buffered I/O if direct I/O is unsupported.
    ///
    /// Without `force_sync`, writes may stay in the page cache until [`LogFile::sync`] is called.
    pub fn open(path: &Path, force_sync: bool) -> io::Result<LogFile> {
        let dir = File::open(path.parent().expect("a segment has a directory"))?;
        let mut options = File::options();
        options.read(true).write(true);
        if !force_sync {
            let file = options.open(path)?;
            return Ok(LogFile { file, dir, direct: false, force_sync, unwritten_from: u64::MAX });
        }

        let (file, direct) = match options.custom_flags(libc::O_DSYNC | libc::O_DIRECT).open(path) {
            Err(error) if is_direct_io_unsupported(&error) => {
                log_cache_fallback(&error);
                (options.custom_flags(libc::O_DSYNC).open(path)?, false)
            }
            opened => (opened?, true),
        };
        // Cached pages hide unwritten blocks, and direct writes would have to drop them one by one.
        drop_cache(&file, 0, 0);
        let unwritten_from = first_hole(&file).unwrap_or(0);
        Ok(LogFile { file, dir, direct, force_sync, unwritten_from })
    }

    /// Writes all of `bytes`. With `force_sync`, they are durable when this returns. The offset,
    /// length and memory address must be multiples of [`BLOCK_BYTES`].
    ///
    /// # Errors
    /// Fails if `pwrite` or `fdatasync` fails. The contents of the disk are then unknown, and the
    /// page cache cannot be trusted.
    pub fn write(&mut self, bytes: &[u8], offset: u64) -> io::Result<()> {
        let mut result = self.file.write_all_at(bytes, offset);
        if let Err(error) = &result
            && self.direct
            && is_direct_io_unsupported(error)
        {
            log_cache_fallback(error);
            disable_direct_io(&self.file)?;
            self.direct = false;
            // Repeat the entire write, because it is unknown how much of it succeeded.
            result = self.file.write_all_at(bytes, offset);
        }
        result.inspect_err(|_| self.drop_cached_pages())?;

        let end = offset + bytes.len() as u64;
        if end > self.unwritten_from {
            // A failing filesystem may report success without marking the blocks as written. An
            // extra sync detects that. Direct writes need it too, because a filesystem may silently
            // route them through the page cache.
            self.file.sync_data().inspect_err(|_| self.drop_cached_pages())?;
            self.unwritten_from = end;
        }
        Ok(())
    }

    /// Returns whether another program has removed or renamed the file, which would lose its
    /// contents.
    pub fn was_removed(&self, path: &Path) -> bool {
        path.file_name().is_some_and(|name| lacks_entry(&self.dir, name))
    }

    /// Returns whether `path` no longer refers to this file, for example because its directory was
    /// renamed. This check is too expensive to run on every write.
    pub fn was_replaced(&self, path: &Path) -> bool {
        match (self.file.metadata(), path.metadata()) {
            (Ok(open), Ok(named)) => (open.dev(), open.ino()) != (named.dev(), named.ino()),
            (_, named) => named.is_err_and(|error| error.kind() == io::ErrorKind::NotFound),
        }
    }

    /// Returns whether another program has truncated the file. Later writes may have extended the
    /// file again, but they never restore its header.
    pub fn was_truncated(&self, path: &Path, size: u64) -> bool {
        let mut first = [0; 8];
        let read = File::open(path).and_then(|file| {
            disable_readahead(&file);
            file.read_exact_at(&mut first, 0)
        });
        let lacks_header = read.is_ok() && first == [0; 8];
        self.file.metadata().is_ok_and(|open| open.is_file() && (open.len() < size || lacks_header))
    }

    /// Durably copies a removed file back to `path` and switches to the copy. This can be retried
    /// after an error.
    pub fn restore(&mut self, path: &Path) -> io::Result<()> {
        disable_direct_io(&self.file)?;
        self.direct = false;
        self.file.rewind()?;

        let temporary = temporary_path(path);
        let mut copy = File::create(&temporary)?;
        disable_copy_on_write(&copy);
        if let Err(error) = io::copy(&mut self.file, &mut copy).and_then(|_| copy.sync_all()) {
            let _ = std::fs::remove_file(&temporary);
            return Err(error);
        }

        let restored = LogFile::open(&temporary, self.force_sync)?;
        std::fs::rename(&temporary, path)?;
        *self = restored;
        sync_dir(path.parent().expect("a segment has a directory"))
    }

    /// Returns whether writes bypass the page cache.
    pub fn is_direct(&self) -> bool {
        self.direct
    }

    /// Makes all writes durable. Does nothing with `force_sync`, because they already are.
    ///
    /// # Errors
    /// Fails if `fdatasync` fails, which is fatal.
    pub fn sync(&mut self) -> io::Result<()> {
        if self.force_sync {
            return Ok(());
        }
        self.file.sync_data().inspect_err(|_| self.drop_cached_pages())
    }

    /// Evicts the file from the page cache after an error. The kernel marks pages as clean even if
    /// it failed to write them, and recovery must not mistake them for the contents of the disk.
    fn drop_cached_pages(&self) {
        drop_cache(&self.file, 0, 0);
    }
}

/// Returns whether the error means that direct writes are unsupported, at least with this
/// alignment.
pub fn is_direct_io_unsupported(error: &io::Error) -> bool {
    matches!(error.raw_os_error(), Some(libc::EINVAL | libc::EOPNOTSUPP))
}

fn log_cache_fallback(error: &io::Error) {
    static LOGGED: Once = Once::new();
    LOGGED.call_once(|| {
        log::info!(
            "disk: the log is written through the page cache and synced after each write, because \
             direct I/O is not supported error=\"{error}\""
        );
    });
}

#[cfg(test)]
mod tests {
    use tempfile::TempDir;

    use super::*;

    /// Fills `buffer`, and returns an aligned index that is followed by at least two blocks.
    fn aligned(buffer: &mut Vec<u8>, fill: u8) -> usize {
        *buffer = vec![fill; 3 * BLOCK_BYTES];
        buffer.as_ptr().align_offset(BLOCK_BYTES)
    }

    fn zeros(dir: &TempDir) -> std::path::PathBuf {
        let path = dir.path().join("file");
        std::fs::write(&path, vec![0u8; 4 * BLOCK_BYTES]).unwrap();
        File::open(&path).unwrap().sync_all().unwrap();
        path
    }

    /// Goal: a reader sees each write immediately even if it has cached the file, with or without
    /// direct I/O.
    #[test]
    fn a_reader_with_the_pages_cached_sees_what_is_written() {
        let dir = tempfile::tempdir().unwrap();
        let path = zeros(&dir);
        let reader = File::open(&path).unwrap();
        for force_sync in [true, false] {
            let mut file = LogFile::open(&path, force_sync).unwrap();
            for round in 1..=20u8 {
                let mut seen = vec![0u8; 4 * BLOCK_BYTES];
                reader.read_exact_at(&mut seen, 0).unwrap();
                let mut buffer = Vec::new();
                let from = aligned(&mut buffer, round);
                let blocks = &buffer[from..from + 2 * BLOCK_BYTES];
                file.write(blocks, BLOCK_BYTES as u64).unwrap();
                reader.read_exact_at(&mut seen, 0).unwrap();
                assert_eq!(seen[BLOCK_BYTES..3 * BLOCK_BYTES], *blocks);
                assert_eq!(seen[3 * BLOCK_BYTES..], [0; BLOCK_BYTES]);
            }
            file.sync().unwrap();
        }
    }

    /// Goal: falling back from direct I/O loses neither data nor durability.
    /// Method: write at an unaligned address and offset, which direct I/O rejects.
    #[test]
    fn a_refused_write_goes_through_the_page_cache_and_is_synced_still() {
        let dir = crate::disk::testing::dir_on_disk();
        let path = zeros(&dir);
        let mut file = LogFile::open(&path, true).unwrap();
        let was_direct = file.direct;
        file.write(&[7; 100], 33).unwrap();
        assert!(!file.direct);
        let flags = crate::sys::file::flags(&file.file).unwrap();
        assert_eq!(flags & libc::O_DSYNC, libc::O_DSYNC, "direct before: {was_direct}");
        assert_eq!(flags & libc::O_DIRECT, 0);
        file.write(&[8; 100], 133).unwrap();
        let bytes = std::fs::read(&path).unwrap();
        assert_eq!((&bytes[33..133], &bytes[133..233]), (&[7u8; 100][..], &[8u8; 100][..]));
        assert_eq!((bytes[32], bytes[233]), (0, 0));
    }

    /// Method: open a file in procfs, which does not support direct I/O.
    #[test]
    fn a_file_that_cannot_be_opened_for_direct_writes_is_opened_without() {
        let file = LogFile::open(Path::new("/proc/self/comm"), true).unwrap();
        assert!(!file.direct);
        let flags = crate::sys::file::flags(&file.file).unwrap();
        assert_eq!(flags & (libc::O_DSYNC | libc::O_DIRECT), libc::O_DSYNC);
    }

    #[test]
    fn a_write_that_the_disk_cannot_take_is_an_error() {
        let mut file = LogFile::open(Path::new("/dev/full"), true).unwrap();
        let mut buffer = Vec::new();
        let from = aligned(&mut buffer, 1);
        let error = file.write(&buffer[from..from + BLOCK_BYTES], 0).unwrap_err();
        assert_eq!(error.raw_os_error(), Some(libc::ENOSPC));
    }

    /// Goal: a restarted server knows where the zero-filled blocks end, even after recovery has
    /// read the file.
    #[test]
    fn unwritten_blocks_are_found_when_the_file_is_opened() {
        const WRITTEN: u64 = 2 << 20;
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("file");
        let file = File::create(&path).unwrap();
        file.set_len(2 * WRITTEN).unwrap();
        crate::sys::file::allocate(&file, 2 * WRITTEN).unwrap();
        file.write_all_at(&vec![1; WRITTEN as usize], 0).unwrap();
        file.sync_all().unwrap();
        std::fs::read(&path).unwrap();
        assert_eq!(LogFile::open(&path, true).unwrap().unwritten_from, WRITTEN);
    }

    /// Method: write to `/dev/null`, which accepts every write and rejects every sync.
    #[test]
    fn only_a_write_into_unwritten_blocks_needs_a_sync_to_succeed() {
        let mut file = LogFile::open(Path::new("/dev/null"), true).unwrap();
        file.unwritten_from = BLOCK_BYTES as u64;
        file.write(&[1; BLOCK_BYTES], 0).unwrap();
        file.write(&[1; 2 * BLOCK_BYTES], 0).unwrap_err();
        assert_eq!(file.unwritten_from, BLOCK_BYTES as u64);
    }
}
