//! Random access to the log and to snapshots: a memory-mapped file, or an image of one in a test.
//! Bytes are copied into a [`Window`] before they are checked, because a file may change meanwhile.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use crate::sys::file::{never_read_ahead, will_read};
use crate::sys::map::Map;

/// Bytes read at once.
const CHUNK_BYTES: usize = 256 << 10;
/// Reads up to this size, such as that of a header, do not use the map: one call is cheaper.
const UNMAPPED_BYTES_MAX: usize = 4096;
/// Bytes that the kernel is asked to fetch ahead.
const AHEAD_BYTES: u64 = 4 << 20;

/// Something with a length that can be read at any offset.
pub trait Source: Send + Sync {
    /// Bytes in it.
    ///
    /// # Errors
    /// An error of the operating system.
    fn size(&self) -> io::Result<u64>;

    /// Fills the buffer from an offset on.
    ///
    /// # Errors
    /// An error of the operating system; `UnexpectedEof` when there are too few bytes.
    fn read_at(&self, offset: u64, into: &mut [u8]) -> io::Result<()>;
}

/// A file that is read through a read-only memory map, which is made at the first long read.
pub struct MappedFile {
    /// Where it was opened.
    pub path: PathBuf,
    /// The open file.
    pub file: File,
    map: OnceLock<Option<Map>>,
    reads_ahead: bool,
}

impl MappedFile {
    /// Opens a file for reading.
    ///
    /// # Errors
    /// Those of `open`.
    pub fn open(path: &Path) -> io::Result<MappedFile> {
        Ok(MappedFile::new(File::open(path)?, path))
    }

    /// Wraps a file that was opened at `path`.
    pub fn new(file: File, path: &Path) -> MappedFile {
        MappedFile { path: path.to_owned(), file, map: OnceLock::new(), reads_ahead: true }
    }

    /// From now on, the kernel is asked only for the bytes that are being read.
    pub fn limit_read_ahead(&mut self) {
        self.reads_ahead = false;
        never_read_ahead(&self.file);
    }
}

impl Source for MappedFile {
    fn size(&self) -> io::Result<u64> {
        self.file.size()
    }

    fn read_at(&self, offset: u64, into: &mut [u8]) -> io::Result<()> {
        // Long reads are sequential: the disk can fetch the next bytes meanwhile. The hint walks all
        // cached pages of its range, so it is repeated only when half of that has been read.
        let end = offset + into.len() as u64;
        let half = AHEAD_BYTES / 2;
        let is_first = self.map.get().is_none();
        if !self.reads_ahead {
            // Pages that are already requested start no read-ahead when they are touched.
            will_read(&self.file, offset, into.len() as u64);
        } else if into.len() >= CHUNK_BYTES / 2 && (is_first || offset / half != end / half) {
            will_read(&self.file, end, AHEAD_BYTES);
        }

        if into.len() > UNMAPPED_BYTES_MAX
            && let Some(map) = self.map.get_or_init(|| Map::new(&self.file, &self.path).ok())
            && map.read_at(offset, into).is_ok()
        {
            return Ok(());
        }
        // Where the map fails, `pread` either succeeds or returns the exact error.
        Source::read_at(&self.file, offset, into)
    }
}

impl Source for File {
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

impl<S: Source + ?Sized> Source for &S {
    fn size(&self) -> io::Result<u64> {
        (**self).size()
    }

    fn read_at(&self, offset: u64, into: &mut [u8]) -> io::Result<()> {
        (**self).read_at(offset, into)
    }
}

impl Source for Vec<u8> {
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

/// A buffer that moves over a source, mostly forwards.
pub struct Window<'a> {
    source: Box<dyn Source + 'a>,
    size: u64,
    chunk_bytes: usize,
    start: u64,
    buffer: Vec<u8>,
}

impl<'a> Window<'a> {
    /// Begins with an empty buffer.
    ///
    /// # Errors
    /// When the size cannot be read.
    pub fn new(source: impl Source + 'a) -> io::Result<Window<'a>> {
        Window::with_chunks(source, CHUNK_BYTES)
    }

    /// As [`Window::new`], but reads less at once, to get a single record.
    ///
    /// # Errors
    /// When the size cannot be read.
    pub fn with_chunks(source: impl Source + 'a, chunk_bytes: usize) -> io::Result<Window<'a>> {
        let size = source.size()?;
        Ok(Window { source: Box::new(source), size, chunk_bytes, start: 0, buffer: Vec::new() })
    }

    /// Bytes of the source.
    pub fn size(&self) -> u64 {
        self.size
    }

    /// The bytes of a range; `None` when it reaches beyond the end. Never allocates more than the
    /// source holds.
    ///
    /// # Errors
    /// An error while reading.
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
            // If the read fails, the buffer counts as empty.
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
        let mut window = Window::new(&bytes).unwrap();
        for (offset, count) in [(0, 32), (CHUNK_BYTES - 16, 64), (5, CHUNK_BYTES + 7), (3, 1)] {
            let view = window.view(offset as u64, count).unwrap().unwrap();
            assert_eq!(view, &bytes[offset..offset + count]);
        }
        assert!(window.view(bytes.len() as u64 - 4, 5).unwrap().is_none());
        assert!(window.view(u64::MAX, 5).unwrap().is_none());
    }
}
