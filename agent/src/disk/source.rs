//! Provides random access to segments and snapshots, using memory-mapped files or in-memory test
//! data.
//!
//! Bytes are copied into a [`ReadWindow`] before they are verified, because a file may change
//! concurrently.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use crate::sys::file::{advise_will_need, disable_readahead};
use crate::sys::mmap::FileMapping;

/// The default size of each read.
const CHUNK_BYTES: usize = 256 << 10;
/// Reads up to this size bypass the memory map, because a single system call is cheaper.
const UNMAPPED_BYTES_MAX: usize = 4096;
/// The number of bytes that the kernel is asked to read ahead.
const AHEAD_BYTES: u64 = 4 << 20;

/// A sequence of bytes that can be read at any offset.
pub trait ByteSource: Send + Sync {
    /// Returns the total size in bytes.
    fn size(&self) -> io::Result<u64>;

    /// Fills `into` with the bytes that start at `offset`.
    ///
    /// # Errors
    /// Returns `UnexpectedEof` if the range extends past the end.
    fn read_at(&self, offset: u64, into: &mut [u8]) -> io::Result<()>;
}

/// A file that is read through a read-only memory map. The map is created on the first large read.
pub struct MappedFile {
    pub path: PathBuf,
    pub file: File,
    map: OnceLock<Option<FileMapping>>,
    reads_ahead: bool,
}

impl MappedFile {
    pub fn open(path: &Path) -> io::Result<MappedFile> {
        Ok(MappedFile::new(File::open(path)?, path))
    }

    pub fn new(file: File, path: &Path) -> MappedFile {
        MappedFile { path: path.to_owned(), file, map: OnceLock::new(), reads_ahead: true }
    }

    /// Disables read-ahead, so that the kernel fetches only the requested bytes.
    pub fn limit_read_ahead(&mut self) {
        self.reads_ahead = false;
        disable_readahead(&self.file);
    }
}

impl ByteSource for MappedFile {
    fn size(&self) -> io::Result<u64> {
        self.file.size()
    }

    fn read_at(&self, offset: u64, into: &mut [u8]) -> io::Result<()> {
        // Large reads are sequential, so ask the kernel to prefetch. The hint walks all cached
        // pages in its range, so it is repeated only after half of that range has been read.
        let end = offset + into.len() as u64;
        let half = AHEAD_BYTES / 2;
        let is_first = self.map.get().is_none();
        if !self.reads_ahead {
            // Accessing pages that were requested explicitly does not trigger read-ahead.
            advise_will_need(&self.file, offset, into.len() as u64);
        } else if into.len() >= CHUNK_BYTES / 2 && (is_first || offset / half != end / half) {
            advise_will_need(&self.file, end, AHEAD_BYTES);
        }

        if into.len() > UNMAPPED_BYTES_MAX
            && let Some(map) =
                self.map.get_or_init(|| FileMapping::new(&self.file, &self.path).ok())
            && map.read_at(offset, into).is_ok()
        {
            return Ok(());
        }
        // If the mapped read failed, `pread` either succeeds or returns the exact error.
        ByteSource::read_at(&self.file, offset, into)
    }
}

impl ByteSource for File {
    fn size(&self) -> io::Result<u64> {
        Ok(self.metadata()?.len())
    }

    fn read_at(&self, offset: u64, into: &mut [u8]) -> io::Result<()> {
        self.read_exact_at(into, offset).map_err(|error| match error.kind() {
            io::ErrorKind::UnexpectedEof => io::Error::new(error.kind(), "the file was shortened"),
            _ => error,
        })
    }
}

impl<S: ByteSource + ?Sized> ByteSource for &S {
    fn size(&self) -> io::Result<u64> {
        (**self).size()
    }

    fn read_at(&self, offset: u64, into: &mut [u8]) -> io::Result<()> {
        (**self).read_at(offset, into)
    }
}

impl ByteSource for Vec<u8> {
    fn size(&self) -> io::Result<u64> {
        Ok(self.len() as u64)
    }

    fn read_at(&self, offset: u64, into: &mut [u8]) -> io::Result<()> {
        let from = usize::try_from(offset).map_err(|_| io::ErrorKind::UnexpectedEof)?;
        let bytes = self.get(from..).and_then(|rest| rest.get(..into.len()));
        into.copy_from_slice(bytes.ok_or(io::ErrorKind::UnexpectedEof)?);
        Ok(())
    }
}

/// A sliding buffer over a [`ByteSource`], optimized for reading forward.
pub struct ReadWindow<'a> {
    source: Box<dyn ByteSource + 'a>,
    size: u64,
    chunk_bytes: usize,
    start: u64,
    buffer: Vec<u8>,
}

impl<'a> ReadWindow<'a> {
    pub fn new(source: impl ByteSource + 'a) -> io::Result<ReadWindow<'a>> {
        ReadWindow::with_chunks(source, CHUNK_BYTES)
    }

    /// Like [`Self::new`], but with a custom read size. A small size is faster for reading a single
    /// record.
    pub fn with_chunks(
        source: impl ByteSource + 'a,
        chunk_bytes: usize,
    ) -> io::Result<ReadWindow<'a>> {
        let size = source.size()?;
        Ok(ReadWindow { source: Box::new(source), size, chunk_bytes, start: 0, buffer: Vec::new() })
    }

    /// Returns the size of the source in bytes.
    pub fn size(&self) -> u64 {
        self.size
    }

    /// Returns the bytes in the given range, or `None` if the range extends past the end. The
    /// buffer never grows larger than the source.
    pub fn view(&mut self, offset: u64, bytes: usize) -> io::Result<Option<&[u8]>> {
        let Some(end) = offset.checked_add(bytes as u64).filter(|end| *end <= self.size) else {
            return Ok(None);
        };
        let buffered = self.start..self.start + self.buffer.len() as u64;
        if offset < buffered.start || end > buffered.end {
            let kept =
                if buffered.contains(&offset) { (buffered.end - offset) as usize } else { 0 };
            let from = self.buffer.len() - kept;
            self.buffer.copy_within(from.., 0);
            let length = (bytes.max(self.chunk_bytes) as u64).min(self.size - offset);
            self.buffer.resize(length as usize, 0);
            // Invalidate the buffer first, in case the read fails.
            self.start = u64::MAX - length;
            self.source.read_at(offset + kept as u64, &mut self.buffer[kept..])?;
            self.start = offset;
        }
        let from = (offset - self.start) as usize;
        Ok(Some(&self.buffer[from..from + bytes]))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_window_reads_across_its_buffer_and_stops_at_the_end() {
        let bytes: Vec<u8> = (0..CHUNK_BYTES * 2 + 100).map(|i| (i % 251) as u8).collect();
        let mut window = ReadWindow::new(&bytes).unwrap();
        for (offset, count) in [(0, 32), (CHUNK_BYTES - 16, 64), (5, CHUNK_BYTES + 7), (3, 1)] {
            let view = window.view(offset as u64, count).unwrap().unwrap();
            assert_eq!(view, &bytes[offset..offset + count]);
        }
        assert!(window.view(bytes.len() as u64 - 4, 5).unwrap().is_none());
        assert!(window.view(u64::MAX, 5).unwrap().is_none());
    }
}
