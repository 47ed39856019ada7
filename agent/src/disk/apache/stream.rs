//! Reads jute fields from a possibly compressed stream, and computes ZooKeeper's running Adler-32
//! checksum.
//!
//! Memory is allocated only for data that has been read, never based on a length field alone.

use std::fs::File;
use std::io::{self, BufReader, Read};
use std::path::Path;

use simd_adler32::Adler32;

use super::file_names::SnapshotCompression;

/// The number of bytes to read at a time.
const CHUNK_BYTES: usize = 1 << 20;
/// The maximum size of a string or buffer, which is larger than any server accepts.
const FIELD_BYTES_MAX: usize = 256 << 20;
/// The maximum decompressed size of a Snappy block. Writers normally use 32 KiB.
const BLOCK_BYTES_MAX: usize = 64 << 20;

const SNAPPY_MAGIC: &[u8; 8] = b"\x82SNAPPY\0";
const GZIP_MAGIC: &[u8; 2] = b"\x1f\x8b";

/// A reader of jute fields that maintains a running checksum.
pub struct JuteStream<R> {
    inner: R,
    buffer: Vec<u8>,
    offset: usize,
    checksummed_bytes: usize,
    adler: Adler32,
    consumed: u64,
}

impl<R: Read> JuteStream<R> {
    pub fn new(inner: R) -> JuteStream<R> {
        let adler = Adler32::new();
        JuteStream {
            inner,
            buffer: Vec::new(),
            offset: 0,
            checksummed_bytes: 0,
            adler,
            consumed: 0,
        }
    }

    /// Returns the number of decompressed bytes consumed so far.
    pub fn position(&self) -> u64 {
        self.consumed
    }

    /// Returns the Adler-32 checksum of all bytes consumed so far.
    pub fn checksum(&mut self) -> i64 {
        self.adler.write(&self.buffer[self.checksummed_bytes..self.offset]);
        self.checksummed_bytes = self.offset;
        i64::from(self.adler.finish())
    }

    /// Consumes and returns exactly `bytes` bytes.
    ///
    /// # Errors
    /// Returns `UnexpectedEof` if the stream ends first.
    pub fn take(&mut self, bytes: usize) -> io::Result<&[u8]> {
        while self.buffer.len() - self.offset < bytes {
            if self.fill(bytes)? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }
        self.offset += bytes;
        self.consumed += bytes as u64;
        Ok(&self.buffer[self.offset - bytes..self.offset])
    }

    /// Reads more data into the buffer. The buffer grows in proportion to the data actually read,
    /// however large `wanted` is.
    fn fill(&mut self, wanted: usize) -> io::Result<usize> {
        if self.offset == self.buffer.len() || self.buffer.len() >= CHUNK_BYTES {
            self.checksum();
            self.buffer.drain(..self.offset);
            self.offset = 0;
            self.checksummed_bytes = 0;
        }
        let more = CHUNK_BYTES.max(self.buffer.len().min(wanted));
        self.inner.by_ref().take(more as u64).read_to_end(&mut self.buffer)
    }

    /// Reads a big-endian `i32`.
    pub fn int(&mut self) -> io::Result<i32> {
        Ok(i32::from_be_bytes(self.take(4)?.try_into().expect("the slice has 4 bytes")))
    }

    /// Reads a big-endian `i64`.
    pub fn long(&mut self) -> io::Result<i64> {
        Ok(i64::from_be_bytes(self.take(8)?.try_into().expect("the slice has 8 bytes")))
    }

    /// Reads a length-prefixed string or buffer. Returns `None` for a null value.
    ///
    /// # Errors
    /// Returns `InvalidData` if the length is out of range, and `UnexpectedEof` if the stream ends
    /// first.
    pub fn field(&mut self) -> io::Result<Option<&[u8]>> {
        match self.int()? {
            -1 => Ok(None),
            length => {
                match usize::try_from(length).ok().filter(|bytes| *bytes <= FIELD_BYTES_MAX) {
                    Some(bytes) => self.take(bytes).map(Some),
                    None => Err(invalid_data(format!("a length of {length} is out of range"))),
                }
            }
        }
    }

    /// Returns the rest of the stream without consuming it.
    ///
    /// # Errors
    /// Returns `InvalidData` if more than `max` bytes remain.
    pub fn peek_rest(&mut self, max: usize) -> io::Result<Vec<u8>> {
        while self.buffer.len() - self.offset <= max {
            if self.fill(max)? == 0 {
                let rest = self.buffer[self.offset..].to_vec();
                return Ok(rest);
            }
        }
        Err(invalid_data(format!("more than {max} bytes follow the end marker")))
    }
}

/// Creates an `InvalidData` error.
pub fn invalid_data(detail: String) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, detail)
}

/// Opens a file and returns a reader that decompresses it.
///
/// # Errors
/// Returns `InvalidData` if the file is not in the expected compression format.
pub fn open(path: &Path, compression: SnapshotCompression) -> io::Result<Box<dyn Read>> {
    let file = File::open(path)?;
    crate::sys::file::advise_sequential(&file);
    match compression {
        SnapshotCompression::Plain => Ok(Box::new(file)),
        SnapshotCompression::Gzip => {
            let mut reader = BufReader::with_capacity(CHUNK_BYTES / 4, file);
            if !io::BufRead::fill_buf(&mut reader)?.starts_with(GZIP_MAGIC) {
                return Err(invalid_data("the file is not in gzip format".into()));
            }
            Ok(Box::new(flate2::bufread::MultiGzDecoder::new(reader)))
        }
        SnapshotCompression::Snappy => Ok(Box::new(SnappyBlocks::new(BufReader::new(file))?)),
    }
}

/// A decoder for snappy-java's stream format, which consists of a magic number, two version fields
/// and a sequence of length-prefixed raw blocks.
struct SnappyBlocks<R> {
    inner: R,
    compressed: Vec<u8>,
    block: Vec<u8>,
    offset: usize,
}

impl<R: Read> SnappyBlocks<R> {
    fn new(mut inner: R) -> io::Result<SnappyBlocks<R>> {
        let mut header = [0u8; 16];
        inner.read_exact(&mut header)?;
        if &header[..8] != SNAPPY_MAGIC {
            return Err(invalid_data("the file is not in snappy-java format".into()));
        }
        Ok(SnappyBlocks { inner, compressed: Vec::new(), block: Vec::new(), offset: 0 })
    }

    /// Decompresses the next block. Returns `false` at the end of the stream.
    fn next_block(&mut self) -> io::Result<bool> {
        let mut length = [0u8; 4];
        let read_bytes = self.inner.read(&mut length)?;
        if read_bytes == 0 {
            return Ok(false);
        }
        self.inner.read_exact(&mut length[read_bytes..])?;
        let length = u64::from(u32::from_be_bytes(length));
        self.compressed.clear();
        if self.inner.by_ref().take(length).read_to_end(&mut self.compressed)? as u64 != length {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }

        let bytes = snap::raw::decompress_len(&self.compressed)?;
        // Snappy cannot expand a block to much more than 21 times its size, so a larger declared
        // length is invalid.
        if bytes > BLOCK_BYTES_MAX || bytes > self.compressed.len().saturating_mul(32) {
            return Err(invalid_data(format!(
                "a Snappy block has an invalid size of {bytes} bytes"
            )));
        }
        self.block.resize(bytes, 0);
        snap::raw::Decoder::new().decompress(&self.compressed, &mut self.block)?;
        self.offset = 0;
        Ok(true)
    }
}

impl<R: Read> Read for SnappyBlocks<R> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        while self.offset == self.block.len() {
            if !self.next_block()? {
                return Ok(0);
            }
        }
        let bytes = into.len().min(self.block.len() - self.offset);
        into[..bytes].copy_from_slice(&self.block[self.offset..self.offset + bytes]);
        self.offset += bytes;
        Ok(bytes)
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use std::io::Write;

    pub fn gzip(bytes: &[u8]) -> Vec<u8> {
        let mut out = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
        out.write_all(bytes).unwrap();
        out.finish().unwrap()
    }

    /// Compresses `bytes` in snappy-java's format, in blocks of 100 bytes.
    pub fn snappy(bytes: &[u8]) -> Vec<u8> {
        let mut out = SNAPPY_MAGIC.to_vec();
        out.extend_from_slice(&[0, 0, 0, 1, 0, 0, 0, 1]);
        for block in bytes.chunks(100) {
            let compressed = snap::raw::Encoder::new().compress_vec(block).unwrap();
            out.extend_from_slice(&(compressed.len() as u32).to_be_bytes());
            out.extend_from_slice(&compressed);
        }
        out
    }

    #[test]
    fn a_snappy_block_that_claims_too_much_is_refused() {
        let mut bytes = SNAPPY_MAGIC.to_vec();
        bytes.extend_from_slice(&[0, 0, 0, 1, 0, 0, 0, 1, 0, 0, 0, 6]);
        // This six-byte block declares a decompressed size of 60 MiB.
        bytes.extend_from_slice(&[0x80, 0x80, 0x80, 0x1e, 0x00, 0x61]);
        let error = io::copy(&mut SnappyBlocks::new(&bytes[..]).unwrap(), &mut io::sink());
        assert_eq!(error.unwrap_err().kind(), io::ErrorKind::InvalidData);
        let cut = &snappy(&[1; 50])[..25];
        assert!(io::copy(&mut SnappyBlocks::new(cut).unwrap(), &mut io::sink()).is_err());
    }

    #[test]
    fn the_sum_covers_what_was_read_and_no_more() {
        let bytes: Vec<u8> = (0..3_000_000u32).map(|i| (i % 253) as u8).collect();
        let mut stream = JuteStream::new(&bytes[..]);
        let mut offset = 0;
        for step in [4, 1 << 20, 77, 1_500_000, 12] {
            assert_eq!(stream.take(step).unwrap(), &bytes[offset..offset + step]);
            offset += step;
            let mut adler = Adler32::new();
            adler.write(&bytes[..offset]);
            assert_eq!(stream.checksum(), i64::from(adler.finish()));
            assert_eq!(stream.position(), offset as u64);
        }
        let left = bytes.len() - offset;
        assert!(stream.peek_rest(left - 1).is_err());
        assert_eq!(stream.peek_rest(left).unwrap(), &bytes[offset..]);
    }
}
