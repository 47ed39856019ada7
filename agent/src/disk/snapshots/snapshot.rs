//! Writes and reads snapshot files, which consist of a header, opaque pieces from the core, and a
//! trailer.
//!
//! All integers are little-endian:
//! ```text
//! header   8 bytes "zkag.snp" | u32 format, 1 | u32 flags: 1 pieces are snappy blocks | u64 zxid |
//!          u64 salt | u128 cluster id | u32 crc32c of the 48 bytes before
//! piece    u32 n, not 0 | u32 length when uncompressed | u32 crc | n bytes
//! trailer  u32 0 | u32 32 | u32 crc | u64 pieces | u64 bytes uncompressed | u64 zxid |
//!          8 bytes "zkag.end"; the file ends here
//! ```
//! The CRC-32C of each piece and of the trailer covers the salt, the number of preceding pieces,
//! both lengths and the payload. A snapshot is written under a temporary name and synced before it
//! is durably renamed. Any snapshot with its final name was therefore complete when it was written.

use std::fs::{self, File};
use std::io::{self, BufWriter, Write};
use std::path::{Path, PathBuf};

use zk_core::LoadError;
use zk_secure::process::random_u64;
use zk_wire::Zxid;

use crate::disk::directory::layout::{snapshot_path, temporary_path};
use crate::disk::log::record::{u32_at, u64_at};
use crate::disk::log::zero_fill::{YIELDING_BYTES, yielding_pause};
use crate::disk::source::{ByteSource, MappedFile, ReadWindow};
use crate::sys::file::{finish_writeback, start_writeback, sync_dir};

/// The maximum uncompressed size of a piece.
pub const PIECE_BYTES_MAX: usize = 1 << 30;

const MAGIC: &[u8; 8] = b"zkag.snp";
const END: &[u8; 8] = b"zkag.end";
const FORMAT: u32 = 1;
const FLAG_SNAPPY: u32 = 1;
const HEADER_BYTES: usize = 52;
const PIECE_HEAD_BYTES: usize = 12;
const TRAILER_BYTES: usize = 32;
/// The amount of dirty data at which writeback starts. A larger backlog would delay the log's
/// syncs.
const PACE_BYTES: u64 = 2 << 20;
const BUFFER_BYTES: usize = 256 << 10;

/// A snapshot that is being written.
#[derive(Debug)]
pub struct SnapshotFile {
    path: PathBuf,
    temporary: PathBuf,
    out: BufWriter<File>,
    zxid: Zxid,
    salt: u64,
    pieces: u64,
    raw_bytes: u64,
    offset: u64,
    flushed_offset: u64,
    /// Whether to flush in small chunks with pauses in between, so that log writes are not delayed.
    pub yields: bool,
}

impl SnapshotFile {
    /// Starts writing a snapshot in `dir`, under a temporary name.
    pub fn create(dir: &Path, zxid: Zxid, cluster: u128) -> io::Result<SnapshotFile> {
        SnapshotFile::create_as(snapshot_path(dir, zxid), zxid, cluster)
    }

    /// Like [`Self::create`], but uses `path` as the final name.
    pub fn create_as(path: PathBuf, zxid: Zxid, cluster: u128) -> io::Result<SnapshotFile> {
        let temporary = temporary_path(&path);
        let salt = random_u64();
        let mut header = [0u8; HEADER_BYTES];
        header[..8].copy_from_slice(MAGIC);
        header[8..12].copy_from_slice(&FORMAT.to_le_bytes());
        header[16..24].copy_from_slice(&zxid.0.to_le_bytes());
        header[24..32].copy_from_slice(&salt.to_le_bytes());
        header[32..48].copy_from_slice(&cluster.to_le_bytes());
        let crc = crc32c::crc32c(&header[..48]);
        header[48..].copy_from_slice(&crc.to_le_bytes());

        let mut out = BufWriter::with_capacity(BUFFER_BYTES, File::create(&temporary)?);
        out.write_all(&header)?;
        Ok(SnapshotFile {
            path,
            temporary,
            out,
            zxid,
            salt,
            pieces: 0,
            raw_bytes: 0,
            offset: HEADER_BYTES as u64,
            flushed_offset: 0,
            yields: false,
        })
    }

    /// Appends a piece, unless it is empty. After an error, the snapshot must be discarded.
    ///
    /// # Panics
    /// Panics if the piece is larger than [`PIECE_BYTES_MAX`].
    pub fn write_piece(&mut self, raw: &[u8]) -> io::Result<()> {
        assert!(raw.len() <= PIECE_BYTES_MAX, "a block of {} bytes is too large", raw.len());
        if raw.is_empty() {
            return Ok(());
        }
        self.write_frame(raw.len() as u32, raw.len() as u32, raw)?;
        self.pieces += 1;
        self.raw_bytes += raw.len() as u64;
        self.pace()
    }

    /// Writes the trailer and makes the snapshot durable under its final name. The temporary file
    /// is removed on failure.
    pub fn finish(mut self) -> io::Result<()> {
        let result = self.complete();
        if result.is_err() {
            self.discard();
        }
        result
    }

    /// Removes the unfinished file.
    pub fn discard(self) {
        let _ = fs::remove_file(&self.temporary);
    }

    fn complete(&mut self) -> io::Result<()> {
        let mut trailer = [0u8; TRAILER_BYTES];
        trailer[..8].copy_from_slice(&self.pieces.to_le_bytes());
        trailer[8..16].copy_from_slice(&self.raw_bytes.to_le_bytes());
        trailer[16..24].copy_from_slice(&self.zxid.0.to_le_bytes());
        trailer[24..].copy_from_slice(END);
        self.write_frame(0, TRAILER_BYTES as u32, &trailer)?;
        self.out.flush()?;
        self.out.get_ref().sync_all()?;
        fs::rename(&self.temporary, &self.path)?;
        sync_dir(self.path.parent().expect("a snapshot path has a parent directory"))
    }

    fn write_frame(&mut self, stored: u32, raw: u32, bytes: &[u8]) -> io::Result<()> {
        let mut head = [0u8; PIECE_HEAD_BYTES];
        head[..4].copy_from_slice(&stored.to_le_bytes());
        head[4..8].copy_from_slice(&raw.to_le_bytes());
        let crc = crc_of(self.salt, self.pieces, &head[..8], bytes);
        head[8..].copy_from_slice(&crc.to_le_bytes());
        self.out.write_all(&head)?;
        self.out.write_all(bytes)?;
        self.offset += (PIECE_HEAD_BYTES + bytes.len()) as u64;
        Ok(())
    }

    /// Limits dirty pages by starting writeback of the latest chunk and waiting for the previous
    /// one.
    fn pace(&mut self) -> io::Result<()> {
        while self.yields && self.offset - self.flushed_offset >= YIELDING_BYTES as u64 {
            self.out.flush()?;
            let began = std::time::Instant::now();
            // Flush only whole pages, because a partially filled page would be written twice.
            self.flushed_offset -= self.flushed_offset % YIELDING_BYTES as u64;
            finish_writeback(self.out.get_ref(), self.flushed_offset, YIELDING_BYTES as u64)?;
            self.flushed_offset += YIELDING_BYTES as u64;
            std::thread::sleep(yielding_pause(began.elapsed()));
        }

        if self.offset - self.flushed_offset < PACE_BYTES {
            return Ok(());
        }
        self.out.flush()?;
        let file = self.out.get_ref();
        start_writeback(file, self.flushed_offset, self.offset - self.flushed_offset)?;
        if let Some(before) = self.flushed_offset.checked_sub(PACE_BYTES) {
            // Leave the written pages in the page cache to speed up the next startup.
            finish_writeback(file, before, PACE_BYTES)?;
        }
        self.flushed_offset = self.offset;
        Ok(())
    }
}

fn crc_of(salt: u64, index: u64, lengths: &[u8], bytes: &[u8]) -> u32 {
    let mut prefix = [0u8; 24];
    prefix[..8].copy_from_slice(&salt.to_le_bytes());
    prefix[8..16].copy_from_slice(&index.to_le_bytes());
    prefix[16..].copy_from_slice(lengths);
    crc32c::crc32c_append(crc32c::crc32c(&prefix), bytes)
}

/// An error from reading a snapshot.
#[derive(Debug, thiserror::Error)]
pub enum SnapshotError {
    #[error("cannot be read: {0}")]
    Io(#[from] io::Error),
    /// The file is damaged or incomplete.
    #[error("offset {offset}: {detail}")]
    Corrupt {
        /// The offset of the damage.
        offset: u64,
        detail: String,
    },
    /// The file is intact, but it belongs to another directory.
    #[error("{0}")]
    Refused(String),
    /// The file is intact, but the core rejected its contents.
    #[error("{0}")]
    Load(LoadError),
}

/// Reads a snapshot sequentially and verifies all of its checksums.
pub struct SnapshotReader<'a> {
    window: ReadWindow<'a>,
    zxid: Zxid,
    salt: u64,
    directory_id: u128,
    compressed: bool,
    offset: u64,
    pieces: u64,
    raw_bytes: u64,
    unpacked: Vec<u8>,
    ended: bool,
}

impl<'a> SnapshotReader<'a> {
    /// Reads and validates the snapshot header.
    pub fn new(source: impl ByteSource + 'a) -> Result<SnapshotReader<'a>, SnapshotError> {
        let mut window = ReadWindow::new(source)?;
        let corrupt =
            |detail: &str| SnapshotError::Corrupt { offset: 0, detail: detail.to_owned() };
        let header = window
            .view(0, HEADER_BYTES)?
            .ok_or_else(|| corrupt("the file is too short for a header"))?;
        if &header[..8] != MAGIC {
            return Err(corrupt("this is not a snapshot: the first eight bytes are wrong"));
        }
        if u32_at(header, 48) != crc32c::crc32c(&header[..48]) {
            return Err(corrupt("the header checksum does not match"));
        }
        let format = u32_at(header, 8);
        let flags = u32_at(header, 12);
        if format != FORMAT || flags & !FLAG_SNAPPY != 0 {
            return Err(corrupt("the snapshot format is not supported by this version"));
        }

        let zxid = Zxid(u64_at(header, 16) as i64);
        let salt = u64_at(header, 24);
        let directory_id =
            u128::from_le_bytes(header[32..48].try_into().expect("the slice has 16 bytes"));
        Ok(SnapshotReader {
            window,
            zxid,
            salt,
            directory_id,
            compressed: flags & FLAG_SNAPPY != 0,
            offset: HEADER_BYTES as u64,
            pieces: 0,
            raw_bytes: 0,
            unpacked: Vec::new(),
            ended: false,
        })
    }

    /// Opens a snapshot, and checks that its header has the given zxid and directory ID.
    pub fn open(
        path: &Path,
        zxid: Zxid,
        cluster: u128,
    ) -> Result<SnapshotReader<'a>, SnapshotError> {
        let reader = SnapshotReader::new(MappedFile::open(path)?)?;
        if reader.zxid != zxid || reader.directory_id != cluster {
            let detail =
                "the zxid or directory ID in its header does not match its name and location";
            return Err(SnapshotError::Refused(detail.to_owned()));
        }
        Ok(reader)
    }

    pub fn zxid(&self) -> Zxid {
        self.zxid
    }

    /// Returns the ID of the data directory that the snapshot belongs to.
    pub fn directory_id(&self) -> u128 {
        self.directory_id
    }

    /// Returns the number of bytes read so far and the file size.
    pub fn progress(&self) -> (u64, u64) {
        (self.offset, self.window.size())
    }

    /// Returns the next piece, or `None` once the trailer has been read and verified.
    ///
    /// # Errors
    /// Fails if the file is damaged. The reader must not be used after an error.
    pub fn next_piece(&mut self) -> Result<Option<&[u8]>, SnapshotError> {
        if self.ended {
            return Ok(None);
        }

        let offset = self.offset;
        let corrupt = |detail: String| SnapshotError::Corrupt { offset, detail };
        let truncated = || corrupt("the file ends too early".to_owned());
        let head = self.window.view(offset, PIECE_HEAD_BYTES)?.ok_or_else(truncated)?;
        let stored = u32_at(head, 0);
        let raw = u32_at(head, 4);
        let crc = u32_at(head, 8);
        let mut lengths = [0u8; 8];
        lengths.copy_from_slice(&head[..8]);
        let is_trailer = stored == 0;
        let bytes = if is_trailer { TRAILER_BYTES } else { stored as usize };

        let body_offset = offset + PIECE_HEAD_BYTES as u64;
        let size = self.window.size();
        let body = self.window.view(body_offset, bytes)?.ok_or_else(truncated)?;
        if crc != crc_of(self.salt, self.pieces, &lengths, body) {
            return Err(corrupt("the checksum does not match".to_owned()));
        }
        self.offset = body_offset + bytes as u64;

        if is_trailer {
            let is_valid = u64_at(body, 0) == self.pieces
                && u64_at(body, 8) == self.raw_bytes
                && u64_at(body, 16) == self.zxid.0 as u64
                && &body[24..] == END
                && self.offset == size;
            self.ended = true;
            return if is_valid {
                Ok(None)
            } else {
                Err(corrupt("the trailer does not match the file".to_owned()))
            };
        }

        self.pieces += 1;
        self.raw_bytes += u64::from(raw);
        if !self.compressed {
            return Ok(Some(body));
        }
        if raw as usize > PIECE_BYTES_MAX {
            return Err(corrupt(format!("a block of {raw} bytes exceeds the size limit")));
        }
        self.unpacked.resize(raw as usize, 0);
        match snap::raw::Decoder::new().decompress(body, &mut self.unpacked) {
            Ok(bytes) if bytes == raw as usize => Ok(Some(&self.unpacked)),
            _ => Err(corrupt("the block cannot be decompressed".to_owned())),
        }
    }
}

/// Returns whether the header and trailer are intact. This is a cheap check that skips the pieces.
pub fn looks_complete(path: &Path) -> bool {
    let check = || -> Result<bool, SnapshotError> {
        let mut file = MappedFile::open(path)?;
        file.limit_read_ahead();
        let mut reader = SnapshotReader::new(file)?;
        let bytes = PIECE_HEAD_BYTES + TRAILER_BYTES;
        let Some(offset) = reader.window.size().checked_sub(bytes as u64) else { return Ok(false) };
        let Some(end) = reader.window.view(offset, bytes)? else { return Ok(false) };
        let pieces = u64_at(end, PIECE_HEAD_BYTES);
        let crc = crc_of(reader.salt, pieces, &end[..8], &end[PIECE_HEAD_BYTES..]);
        Ok(u32_at(end, 0) == 0 && u32_at(end, 8) == crc && end.ends_with(END))
    };
    check().unwrap_or(false)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn write(pieces: &[&[u8]]) -> Vec<u8> {
        let dir = tempfile::tempdir().unwrap();
        let mut file = SnapshotFile::create(dir.path(), Zxid::new(1, 5), 3).unwrap();
        for piece in pieces {
            file.write_piece(piece).unwrap();
        }
        file.finish().unwrap();
        let path = snapshot_path(dir.path(), Zxid::new(1, 5));
        assert!(looks_complete(&path));
        fs::read(&path).unwrap()
    }

    fn read(bytes: &Vec<u8>) -> Result<(Zxid, Vec<Vec<u8>>), SnapshotError> {
        let mut reader = SnapshotReader::new(bytes)?;
        let mut pieces = Vec::new();
        while let Some(piece) = reader.next_piece()? {
            pieces.push(piece.to_vec());
        }
        Ok((reader.zxid(), pieces))
    }

    #[test]
    fn pieces_come_back_in_order() {
        let large = vec![7u8; 3 << 20];
        let bytes = write(&[b"one", b"", &large, b"two"]);
        let pieces = vec![b"one".to_vec(), large, b"two".to_vec()];
        assert_eq!(read(&bytes).unwrap(), (Zxid::new(1, 5), pieces));
    }

    /// The format allows Snappy-compressed pieces, although the writer does not produce them.
    #[test]
    fn compressed_pieces_are_read() {
        let test = tempfile::tempdir().unwrap();
        let mut file = SnapshotFile::create(test.path(), Zxid(1), 3).unwrap();
        let packed = snap::raw::Encoder::new().compress_vec(&[7; 5000]).unwrap();
        file.write_frame(packed.len() as u32, 5000, &packed).unwrap();
        file.pieces = 1;
        file.raw_bytes = 5000;
        file.finish().unwrap();
        let mut bytes = fs::read(snapshot_path(test.path(), Zxid(1))).unwrap();
        bytes[12] = FLAG_SNAPPY as u8;
        let crc = crc32c::crc32c(&bytes[..48]);
        bytes[48..52].copy_from_slice(&crc.to_le_bytes());
        assert_eq!(read(&bytes).unwrap().1, [[7; 5000]]);
    }

    #[test]
    fn every_flipped_bit_and_every_shorter_file_is_refused() {
        let mut bytes = write(&[b"first piece", b"second piece"]);
        for bit in 0..bytes.len() * 8 {
            bytes[bit / 8] ^= 1 << (bit % 8);
            assert!(read(&bytes).is_err(), "bit {bit}");
            bytes[bit / 8] ^= 1 << (bit % 8);
        }
        for length in 0..bytes.len() {
            assert!(read(&bytes[..length].to_vec()).is_err(), "length {length}");
        }
        bytes.push(0);
        assert!(read(&bytes).is_err());
    }

    #[test]
    fn pieces_cannot_change_places() {
        let bytes = write(&[b"piece one", b"piece two"]);
        let mut swapped = bytes.clone();
        let first = HEADER_BYTES;
        let second = HEADER_BYTES + PIECE_HEAD_BYTES + 9;
        swapped[first..second].copy_from_slice(&bytes[second..second + 21]);
        swapped[second..second + 21].copy_from_slice(&bytes[first..second]);
        assert!(read(&swapped).is_err());
    }
}
