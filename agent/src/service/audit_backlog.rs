//! Keeps the audit entries that the log's reader has not accepted yet, in order.
//!
//! The event loop delays its clients' writes while the backlog [is full](AuditBacklog::is_full), so
//! the backlog is normally small. It cannot delay the removal of ephemeral znodes, which other
//! members also cause. The entries that exceed the memory limit therefore go to an unlinked file.
//!
//! ```text
//! overflow file = (length: u32, little-endian | entry)*
//! ```

use std::collections::VecDeque;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use crate::sys::file;

/// The size from which the server delays new writes. It is small because a crash loses the backlog.
const FULL_BYTES: usize = 256 << 10;
/// The size from which further entries go to the overflow file.
const MEMORY_BYTES_MAX: usize = 8 << 20;
/// The name that the overflow file has between its creation and its immediate removal.
const OVERFLOW_NAME: &str = "audit-backlog.tmp";
const LENGTH_BYTES: usize = size_of::<u32>();

/// A queue of encoded audit entries.
#[derive(Debug, Default)]
pub struct AuditBacklog {
    /// The oldest entries.
    memory: VecDeque<Vec<u8>>,
    memory_bytes: usize,
    /// The entries after those in `memory`. The file exists only while it has unread entries.
    overflow: Option<OverflowFile>,
    /// The directory for the overflow file, or `None` during startup.
    pub directory: Option<PathBuf>,
}

impl AuditBacklog {
    pub fn is_empty(&self) -> bool {
        self.memory.is_empty() && self.overflow.is_none()
    }

    /// Returns whether new writes have to wait.
    pub fn is_full(&self) -> bool {
        self.memory_bytes >= FULL_BYTES || self.overflow.is_some()
    }

    /// Appends an entry.
    ///
    /// # Errors
    /// Fails if the entry fits neither in memory nor on the disk.
    pub fn push(&mut self, entry: Vec<u8>) -> io::Result<()> {
        if self.overflow.is_none() && self.memory_bytes < MEMORY_BYTES_MAX {
            self.push_to_memory(entry);
            return Ok(());
        }

        let directory = self.directory.as_deref().ok_or(io::ErrorKind::NotFound)?;
        // The transaction log needs the disk more, so take at most half of the free space.
        let used_bytes = self.overflow.as_ref().map_or(0, |overflow| overflow.end);
        if file::space(directory)?.0 <= used_bytes {
            return Err(io::ErrorKind::StorageFull.into());
        }
        if let Some(overflow) = &mut self.overflow {
            return overflow.push(&entry);
        }
        let mut overflow = OverflowFile::create(directory)?;
        overflow.push(&entry)?;
        self.overflow = Some(overflow);
        Ok(())
    }

    /// Offers the oldest entry to `write`, and removes it if `write` returns true. Returns whether
    /// an entry was removed.
    ///
    /// # Errors
    /// Fails if the overflow file cannot be read. Its entries are then discarded.
    pub fn deliver_one(&mut self, write: impl FnOnce(&[u8]) -> bool) -> io::Result<bool> {
        if self.memory.is_empty()
            && let Some(mut overflow) = self.overflow.take()
        {
            self.push_to_memory(overflow.pop()?);
            self.overflow = Some(overflow).filter(|overflow| overflow.start < overflow.end);
        }

        let Some(entry) = self.memory.front().filter(|entry| write(entry)) else {
            return Ok(false);
        };
        self.memory_bytes -= entry.len();
        self.memory.pop_front();
        Ok(true)
    }

    fn push_to_memory(&mut self, entry: Vec<u8>) {
        self.memory_bytes += entry.len();
        self.memory.push_back(entry);
    }
}

/// A file whose unread entries lie between the offsets `start` and `end`.
#[derive(Debug)]
struct OverflowFile {
    file: File,
    start: u64,
    end: u64,
}

impl OverflowFile {
    fn create(directory: &Path) -> io::Result<OverflowFile> {
        let path = directory.join(OVERFLOW_NAME);
        let file = File::options()
            .read(true)
            .write(true)
            .create(true)
            .truncate(true)
            .mode(0o600)
            .open(&path)?;
        fs::remove_file(path)?;
        Ok(OverflowFile { file, start: 0, end: 0 })
    }

    fn push(&mut self, entry: &[u8]) -> io::Result<()> {
        let record = [&(entry.len() as u32).to_le_bytes(), entry].concat();
        self.file.write_all_at(&record, self.end)?;
        self.end += record.len() as u64;
        Ok(())
    }

    fn pop(&mut self) -> io::Result<Vec<u8>> {
        let mut length = [0; LENGTH_BYTES];
        self.file.read_exact_at(&mut length, self.start)?;
        let mut entry = vec![0; u32::from_le_bytes(length) as usize];
        self.file.read_exact_at(&mut entry, self.start + LENGTH_BYTES as u64)?;
        self.start += (LENGTH_BYTES + entry.len()) as u64;
        Ok(entry)
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    /// Goal: entries keep their order through memory and the file, and memory stays bounded.
    ///
    /// Method: the reader accepts one entry in three, until twice the memory limit is waiting.
    #[test]
    fn entries_beyond_the_memory_limit_wait_on_disk_in_order() {
        const ENTRY_BYTES: usize = 4000;
        let dir = tempfile::tempdir().unwrap();
        let mut backlog =
            AuditBacklog { directory: Some(dir.path().to_owned()), ..AuditBacklog::default() };
        let entry = |number: usize| format!("{number:ENTRY_BYTES$}").into_bytes();
        let count = 3 * MEMORY_BYTES_MAX / ENTRY_BYTES;
        let mut delivered = 0;
        let mut read = |bytes: &[u8]| {
            assert!(bytes == entry(delivered), "entry {delivered} is out of order");
            delivered += 1;
            true
        };

        for number in 0..count {
            backlog.push(entry(number)).unwrap();
            assert!(backlog.memory_bytes < MEMORY_BYTES_MAX + ENTRY_BYTES);
            backlog.deliver_one(|bytes| number % 3 == 0 && read(bytes)).unwrap();
        }
        assert!(backlog.is_full() && backlog.overflow.is_some());
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 0, "the file must have no name");

        while backlog.deliver_one(&mut read).unwrap() {}
        assert_eq!(delivered, count);
        assert!(backlog.is_empty() && !backlog.is_full());
    }

    #[test]
    fn writes_wait_exactly_while_the_backlog_has_reached_its_threshold() {
        let mut backlog = AuditBacklog::default();
        backlog.push(vec![0]).unwrap();
        backlog.push(vec![0; FULL_BYTES - 2]).unwrap();
        assert!(!backlog.is_empty() && !backlog.is_full());
        backlog.push(vec![0]).unwrap();
        assert!(backlog.is_full());
        assert!(!backlog.deliver_one(|_| false).unwrap());
        assert!(backlog.is_full());
        assert!(backlog.deliver_one(|_| true).unwrap());
        assert!(!backlog.is_full());
    }

    #[test]
    fn entries_in_the_file_count_and_stay_ahead_after_memory_has_drained() {
        let dir = tempfile::tempdir().unwrap();
        let mut backlog = AuditBacklog::default();
        backlog.push(vec![0; MEMORY_BYTES_MAX]).unwrap();
        assert!(backlog.push(b"lost".to_vec()).is_err(), "there is no directory yet");

        backlog.directory = Some(dir.path().to_owned());
        backlog.push(b"first".to_vec()).unwrap();
        let mode = backlog.overflow.as_ref().unwrap().file.metadata().unwrap().permissions().mode();
        assert_eq!(mode & 0o077, 0, "entries contain client data");
        backlog.deliver_one(|_| true).unwrap();
        assert!(!backlog.is_empty() && backlog.is_full());

        backlog.push(b"second".to_vec()).unwrap();
        for expected in [&b"first"[..], b"second"] {
            assert!(!backlog.deliver_one(|_| false).unwrap());
            assert!(backlog.deliver_one(|entry| entry == expected).unwrap());
        }
        assert!(backlog.is_empty());
    }

    #[test]
    fn the_file_never_takes_more_space_than_it_leaves() {
        let dir = tempfile::tempdir().unwrap();
        let overflow = OverflowFile { end: 1 << 62, ..OverflowFile::create(dir.path()).unwrap() };
        let mut backlog = AuditBacklog {
            overflow: Some(overflow),
            directory: Some(dir.path().to_owned()),
            ..AuditBacklog::default()
        };
        assert_eq!(backlog.push(vec![0]).unwrap_err().kind(), io::ErrorKind::StorageFull);
        assert!(backlog.deliver_one(|_| true).is_err(), "the file is shorter than its entries");
        assert!(backlog.is_empty(), "an unreadable file must not delay writes forever");
    }
}
