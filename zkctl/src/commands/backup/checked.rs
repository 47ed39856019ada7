//! Checks a backup while it passes: its first bytes, and its last checksum, which covers all bytes before.

use std::io::{self, Write};

use simd_adler32::Adler32;

const MAGIC: &[u8] = b"ZKSN";
/// Apache's server may pack a snapshot, by gzip or snappy. Only a server can check those.
const COMPRESSED_MAGICS: [&[u8]; 2] = [b"\x1f\x8b", b"\x82SNA"];
/// A snapshot ends with a checksum of eight bytes and these.
const END_MARKER: &[u8] = b"\0\0\0\x01/";
const TRAILER_BYTES: usize = 8 + END_MARKER.len();
/// First bytes that are kept: enough for a server's error.
const HEAD_BYTES_MAX: usize = 1024;

/// Passes a snapshot on. The last bytes follow only when they fit, and anything else is not passed on.
pub struct Checked<W> {
    inner: W,
    adler: Adler32,
    tail: Vec<u8>,
    /// The first bytes.
    pub head: Vec<u8>,
    /// Bytes so far.
    pub bytes: u64,
    /// The error of `to`, so that a full disk is not taken for a lost connection.
    pub error: Option<io::Error>,
}

impl<W: Write> Checked<W> {
    pub fn new(inner: W) -> Checked<W> {
        Checked {
            inner,
            adler: Adler32::new(),
            tail: Vec::new(),
            head: Vec::new(),
            bytes: 0,
            error: None,
        }
    }

    fn is_compressed(&self) -> bool {
        COMPRESSED_MAGICS.iter().any(|magic| self.head.starts_with(magic))
    }

    /// What is wrong with the bytes, once all have been written.
    pub fn fault(&self) -> Option<&'static str> {
        if self.is_compressed() {
            return None;
        }
        if !self.head.starts_with(MAGIC) {
            return Some("is not a backup");
        }

        let trailer = [&u64::from(self.adler.finish()).to_be_bytes()[..], END_MARKER].concat();
        (self.tail != trailer).then_some("is damaged or cut off: its checksum does not match")
    }

    /// Writes the last bytes.
    pub fn finish(mut self) -> io::Result<W> {
        self.inner.write_all(&self.tail)?;
        self.inner.flush()?;
        Ok(self.inner)
    }
}

impl<W: Write> Write for Checked<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.head.extend(bytes.iter().take(HEAD_BYTES_MAX - self.head.len()));
        self.tail.extend_from_slice(bytes);
        self.bytes += bytes.len() as u64;

        let ready_bytes = self.tail.len().saturating_sub(TRAILER_BYTES);
        if self.head.starts_with(MAGIC) || self.is_compressed() {
            self.adler.write(&self.tail[..ready_bytes]);
            self.inner
                .write_all(&self.tail[..ready_bytes])
                .map_err(|error| self.error.insert(error).kind())?;
        }
        self.tail.drain(..ready_bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
