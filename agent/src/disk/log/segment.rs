//! Defines the format of log segments, and buffers writes to the current one. A segment is a
//! fixed-size file that contains a header and records.
//!
//! ```text
//!    0  8 bytes  "zkag.log"
//!    8  u32      format, 1
//!   12  u32      0
//!   16  u64      serial number
//!   24  u64      random salt, which changes whenever the file is recycled
//!   32  u64      size of the file in bytes
//!   40  u128     ID of the data directory
//!   56  u32      crc32c of the preceding 56 bytes
//! 4096  records, back to back
//! ```
//! The header has its own page. It is durable before the first record is written, and does not
//! change until the file is recycled.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::PathBuf;

use zk_wire::Zxid;

use super::log_file::{BLOCK_BYTES, LogFile};
use super::record::{u32_at, u64_at};
use crate::disk::source::ByteSource;

/// The offset of the first record.
pub const RECORDS_START: u64 = 4096;
/// The size of the header, excluding padding.
pub const HEADER_BYTES: usize = 60;
/// The size of the first segment in a new directory. It is small to keep the first startup fast.
pub const SEGMENT_BYTES_MIN: u64 = 1 << 20;
/// The size at which new segments stop growing.
pub const SEGMENT_BYTES_MAX: u64 = 64 << 20;

/// For writes of at least this size, zero-filling in advance costs more than the metadata update
/// that it avoids.
pub const LARGE_WRITE_BYTES: usize = 256 << 10;

const MAGIC: &[u8; 8] = b"zkag.log";
const FORMAT: u32 = 1;
/// The usual size of the write buffer, which must be a multiple of the block size.
const BUFFER_BYTES: usize = 1 << 20;
/// The size to which the buffer grows for a large batch. An even larger batch takes several writes,
/// and waits for the disk in each of them.
const BUFFER_BYTES_MAX: usize = 16 << 20;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SegmentHeader {
    /// The segment's sequence number in the log.
    pub serial: u64,
    /// A random value that is included in every record's CRC. Its low half is never 0.
    pub salt: u64,
    /// The file size in bytes.
    pub size: u64,
    /// The ID of the data directory.
    pub directory_id: u128,
}

/// The reason why a segment header is invalid.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum HeaderError {
    #[error("the file has {size} bytes, too few for a header")]
    TooShort { size: u64 },
    #[error("this is not a log segment: the first eight bytes are wrong")]
    WrongMagic,
    #[error("the header checksum does not match")]
    WrongChecksum,
    /// The segment was written by another release. This is not treated as damage.
    #[error("format {0} is not supported by this version")]
    UnknownFormat(u32),
    /// The header is intact, but the file has been truncated or extended.
    #[error("the file has {size} bytes instead of {}", .header.size)]
    WrongSize { size: u64, header: SegmentHeader },
    /// The header does not match the file name, for example because the segment was recycled while
    /// it was being copied.
    #[error(
        "this segment belongs elsewhere: the serial number in its header does not match its name"
    )]
    WrongSerial,
}

impl SegmentHeader {
    pub fn encode(&self) -> [u8; HEADER_BYTES] {
        assert_ne!(self.salt as u32, 0, "the tag of a segment is never 0");
        let mut out = [0u8; HEADER_BYTES];
        out[..8].copy_from_slice(MAGIC);
        out[8..12].copy_from_slice(&FORMAT.to_le_bytes());
        out[16..24].copy_from_slice(&self.serial.to_le_bytes());
        out[24..32].copy_from_slice(&self.salt.to_le_bytes());
        out[32..40].copy_from_slice(&self.size.to_le_bytes());
        out[40..56].copy_from_slice(&self.directory_id.to_le_bytes());
        let crc = crc32c::crc32c(&out[..56]);
        out[56..].copy_from_slice(&crc.to_le_bytes());
        out
    }

    /// Reads and validates the header. The inner error describes an invalid header.
    pub fn read(source: &dyn ByteSource) -> io::Result<Result<SegmentHeader, HeaderError>> {
        let size = source.size()?;
        if size < RECORDS_START {
            return Ok(Err(HeaderError::TooShort { size }));
        }
        let mut bytes = [0u8; HEADER_BYTES];
        source.read_at(0, &mut bytes)?;
        if &bytes[..8] != MAGIC {
            return Ok(Err(HeaderError::WrongMagic));
        }
        if u32_at(&bytes, 56) != crc32c::crc32c(&bytes[..56]) {
            return Ok(Err(HeaderError::WrongChecksum));
        }
        let format = u32_at(&bytes, 8);
        if format != FORMAT {
            return Ok(Err(HeaderError::UnknownFormat(format)));
        }

        let header = SegmentHeader {
            serial: u64_at(&bytes, 16),
            salt: u64_at(&bytes, 24),
            size: u64_at(&bytes, 32),
            directory_id: u128::from_le_bytes(
                bytes[40..56].try_into().expect("the slice has 16 bytes"),
            ),
        };
        if header.size != size {
            return Ok(Err(HeaderError::WrongSize { size, header }));
        }
        Ok(Ok(header))
    }
}

/// The information needed to decide whether a segment can be purged.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SegmentInfo {
    pub serial: u64,
    /// The zxid that precedes the segment's first transaction, or `None` while the segment is
    /// empty.
    pub after: Option<Zxid>,
    /// The file size in bytes. It is 0 if the header is damaged, which prevents recycling.
    pub size: u64,
    pub path: PathBuf,
}

/// Memory that starts at a block boundary, as direct I/O requires.
#[derive(Debug)]
struct AlignedBuffer(Box<[u8]>);

impl AlignedBuffer {
    fn new(len: usize) -> AlignedBuffer {
        AlignedBuffer(vec![0; len + BLOCK_BYTES].into_boxed_slice())
    }

    fn len(&self) -> usize {
        self.0.len() - BLOCK_BYTES
    }

    fn blocks(&mut self) -> &mut [u8] {
        let start = self.0.as_ptr().align_offset(BLOCK_BYTES);
        let len = self.len();
        &mut self.0[start..start + len]
    }
}

/// The segment that is currently being written, together with its write buffer.
///
/// The file is written in whole blocks. The buffer starts with the last partially filled block, so
/// a batch needs only one write. That write contains the block's existing bytes, the new records,
/// and zero padding up to the next block boundary.
#[derive(Debug)]
pub struct ActiveSegment {
    pub header: SegmentHeader,
    pub path: PathBuf,
    pub(super) file: LogFile,
    buffer: AlignedBuffer,
    /// The file offset of the buffer's first byte.
    start: u64,
    /// The number of record bytes in the buffer, including those already written.
    filled: usize,
    /// Whether the buffer contains unwritten records.
    pending: bool,
}

impl ActiveSegment {
    /// Prepares to append records to a segment, starting at `offset`.
    ///
    /// # Errors
    /// Fails if the block that contains `offset` cannot be read.
    pub fn open(
        path: PathBuf,
        file: LogFile,
        header: SegmentHeader,
        offset: u64,
    ) -> io::Result<ActiveSegment> {
        assert!(
            offset >= RECORDS_START && offset <= header.size,
            "offset {offset} is outside the records of a {}-byte segment",
            header.size
        );
        assert_eq!(offset % 8, 0, "records are aligned");
        let mut buffer = AlignedBuffer::new(BUFFER_BYTES);
        let start = offset - offset % BLOCK_BYTES as u64;
        let filled = (offset - start) as usize;
        if filled > 0 {
            File::open(&path)?.read_exact_at(&mut buffer.blocks()[..filled], start)?;
        }
        Ok(ActiveSegment { header, path, file, buffer, start, filled, pending: false })
    }

    /// Switches to the start of another segment, reusing the buffer.
    pub fn switch_to(&mut self, path: PathBuf, file: LogFile, header: SegmentHeader) {
        assert!(!self.pending, "buffered records must be written before switching segments");
        self.path = path;
        self.file = file;
        self.header = header;
        self.start = RECORDS_START;
        self.filled = 0;
    }

    /// Returns the file offset of the next record.
    pub fn next_offset(&self) -> u64 {
        self.start + self.filled as u64
    }

    pub fn free_bytes(&self) -> u64 {
        self.header.size - self.next_offset()
    }

    /// Copies sealed records into the buffer, and returns how many bytes fit. Call [`Self::write`]
    /// before appending the rest.
    pub fn append(&mut self, records: &[u8]) -> usize {
        assert!(
            records.len() as u64 <= self.free_bytes(),
            "{} bytes do not fit in the segment",
            records.len()
        );
        let needed = (self.filled + records.len()).min(BUFFER_BYTES_MAX);
        // Writes that do not wait for the disk gain nothing from a larger buffer.
        if needed > self.buffer.len() && self.file.force_sync {
            self.replace_buffer(needed.next_power_of_two());
        }
        let accepted = &records[..records.len().min(self.buffer.len() - self.filled)];
        self.buffer.blocks()[self.filled..][..accepted.len()].copy_from_slice(accepted);
        self.filled += accepted.len();
        self.pending |= !accepted.is_empty();
        accepted.len()
    }

    /// Frees the memory that a large batch has needed, unless records are waiting to be written.
    pub fn shrink_buffer(&mut self) {
        if self.buffer.len() > BUFFER_BYTES && !self.pending {
            self.replace_buffer(BUFFER_BYTES);
        }
    }

    fn replace_buffer(&mut self, len: usize) {
        let mut old = std::mem::replace(&mut self.buffer, AlignedBuffer::new(len));
        self.buffer.blocks()[..self.filled].copy_from_slice(&old.blocks()[..self.filled]);
    }

    /// Writes the buffered records. They are durable when this returns, unless `forceSync` is off.
    ///
    /// # Errors
    /// If the write fails, the records stay buffered, so the call can be retried when the disk is
    /// full. All other errors are fatal.
    pub fn write(&mut self) -> io::Result<()> {
        if !self.pending {
            return Ok(());
        }
        let remaining = usize::try_from(self.header.size - self.start).unwrap_or(usize::MAX);
        let mut end = self.filled.next_multiple_of(BLOCK_BYTES).min(remaining);
        let lacks_zeros = self.start + end as u64 > self.file.unwritten_from;
        if lacks_zeros && end < LARGE_WRITE_BYTES && self.file.is_direct() {
            // The rest of the segment is not zero-filled. Pad this write to speed up the next ones.
            end = BUFFER_BYTES.min(remaining);
        }

        let blocks = self.buffer.blocks();
        blocks[self.filled..end].fill(0);
        self.file.write(&blocks[..end], self.start)?;
        let full_block_bytes = self.filled - self.filled % BLOCK_BYTES;
        blocks.copy_within(full_block_bytes..self.filled, 0);
        self.start += full_block_bytes as u64;
        self.filled -= full_block_bytes;
        self.pending = false;
        Ok(())
    }

    /// Restores the size and header of a truncated file. The truncated records are not recovered.
    pub fn restore_size(&mut self) -> io::Result<()> {
        let file = File::options().write(true).open(&self.path)?;
        file.write_all_at(&self.header.encode(), 0)?;
        file.set_len(self.header.size)?;
        self.file.unwritten_from = 0;
        file.sync_all()
    }

    /// Makes everything that was appended durable.
    ///
    /// # Errors
    /// Fails if `pwrite` or `fdatasync` fails, which is fatal.
    pub fn sync(&mut self) -> io::Result<()> {
        self.write()?;
        self.file.sync()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::log::allocator::SegmentDir;

    fn append(segment: &mut ActiveSegment, mut records: &[u8]) {
        while !records.is_empty() {
            match segment.append(records) {
                0 => segment.write().unwrap(),
                taken => records = &records[taken..],
            }
        }
    }

    /// Goal: for any batch size and restart position, the file contains the written records, padded
    /// with zeros to a block boundary. Records that are only buffered do not appear in it.
    #[test]
    fn batches_of_all_sizes_land_back_to_back_in_whole_blocks() {
        const SIZE: usize = 4 << 20;
        for force_sync in [true, false] {
            let temp = tempfile::tempdir().unwrap();
            let segment_dir =
                SegmentDir { dir: temp.path().to_owned(), directory_id: 1, force_sync };
            let created = segment_dir.create(1, SIZE as u64, &Default::default()).unwrap();
            let old = vec![0xee; SIZE - RECORDS_START as usize];
            let former = File::options().write(true).open(&created.path).unwrap();
            former.write_all_at(&old, RECORDS_START).unwrap();
            former.sync_all().unwrap();
            let mut image = std::fs::read(&created.path).unwrap();
            let path = created.path.clone();
            let header = created.header;
            let mut segment =
                ActiveSegment::open(created.path, created.file, header, RECORDS_START).unwrap();
            let sizes = [8, 4080, 8, 8, 4096, 5000, BUFFER_BYTES, BUFFER_BYTES + 8, 3 * 4096, 96];
            for (round, bytes) in sizes.into_iter().enumerate() {
                let at = segment.next_offset() as usize;
                let records = vec![round as u8 + 1; bytes];
                let (first, second) = records.split_at(bytes / 16 * 8);
                append(&mut segment, first);
                append(&mut segment, second);
                if bytes < 4096 {
                    assert!(std::fs::read(&path).unwrap() == image, "written too early");
                }
                segment.sync().unwrap();
                image[at..at + bytes].copy_from_slice(&records);
                image[at + bytes..(at + bytes).next_multiple_of(BLOCK_BYTES)].fill(0);
                assert!(std::fs::read(&path).unwrap() == image, "round {round}");
                assert_eq!(segment.next_offset() as usize, at + bytes);
                if round % 3 == 2 {
                    let file = LogFile::open(&path, force_sync).unwrap();
                    let at = segment.next_offset();
                    segment = ActiveSegment::open(path.clone(), file, header, at).unwrap();
                }
            }
            let rest = vec![0xff; segment.free_bytes() as usize];
            append(&mut segment, &rest);
            segment.sync().unwrap();
            assert_eq!((segment.free_bytes(), segment.next_offset() as usize), (0, SIZE));
            assert!(std::fs::read(&path).unwrap().ends_with(&rest));
            assert_eq!(std::fs::metadata(&path).unwrap().len() as usize, SIZE);
        }
    }

    #[test]
    fn a_large_batch_takes_one_write_and_its_memory_is_freed() {
        let temp = tempfile::tempdir().unwrap();
        let segment_dir =
            SegmentDir { dir: temp.path().to_owned(), directory_id: 1, force_sync: true };
        let created = segment_dir.create(1, 4 << 20, &Default::default()).unwrap();
        let mut segment =
            ActiveSegment::open(created.path, created.file, created.header, RECORDS_START).unwrap();
        let batches = [vec![1; 104], vec![2; 3 * BUFFER_BYTES], vec![3; 200]];
        for records in &batches {
            assert_eq!(segment.append(records), records.len());
            segment.shrink_buffer();
            segment.sync().unwrap();
            segment.shrink_buffer();
            assert_eq!(segment.buffer.len(), BUFFER_BYTES);
        }
        let image = std::fs::read(&segment.path).unwrap();
        assert!(image[RECORDS_START as usize..].starts_with(&batches.concat()));
    }

    #[test]
    fn a_header_is_read_back_and_every_flipped_bit_is_seen() {
        let header = SegmentHeader { serial: 7, salt: 0x1_0000_0001, size: 8192, directory_id: 9 };
        let mut image = vec![0u8; 8192];
        image[..HEADER_BYTES].copy_from_slice(&header.encode());
        assert_eq!(SegmentHeader::read(&image).unwrap(), Ok(header));
        for bit in 0..HEADER_BYTES * 8 {
            image[bit / 8] ^= 1 << (bit % 8);
            assert!(SegmentHeader::read(&image).unwrap().is_err(), "bit {bit}");
            image[bit / 8] ^= 1 << (bit % 8);
        }
        image.truncate(4096);
        assert!(SegmentHeader::read(&image).unwrap().unwrap_err().to_string().contains("8192"));
        assert!(SegmentHeader::read(&Vec::new()).unwrap().is_err());
    }

    #[test]
    fn a_small_write_into_unwritten_blocks_brings_zeros_and_a_large_one_does_not() {
        const KIB: u64 = 1024;
        let temp = crate::disk::testing::dir_on_disk();
        let segment_dir =
            SegmentDir { dir: temp.path().to_owned(), directory_id: 1, force_sync: true };
        let mut created = segment_dir.create(1, 2048 * KIB, &Default::default()).unwrap();
        created.file.unwritten_from = RECORDS_START;
        let mut segment =
            ActiveSegment::open(created.path, created.file, created.header, RECORDS_START).unwrap();
        let mut expected = Vec::new();
        for (kib, end_kib) in [(301, 308), (1, 308), (10, 1328), (1000, 1328), (20, 2048)] {
            let records = vec![kib as u8; (kib * KIB) as usize];
            append(&mut segment, &records);
            segment.sync().unwrap();
            assert_eq!(segment.file.unwritten_from, end_kib * KIB, "after {kib} KiB");
            expected.extend(records);
        }
        expected.resize((2048 * KIB - RECORDS_START) as usize, 0);
        assert!(std::fs::read(&segment.path).unwrap()[RECORDS_START as usize..] == expected);
    }
}
