//! Verifies a backup while it is streamed, using its magic number and its trailing checksum.

use std::io::{self, Write};

use simd_adler32::Adler32;

const MAGIC: &[u8] = b"ZKSN";
/// The magic numbers of gzip and Snappy, which ZooKeeper may use to compress a snapshot. Only a
/// server can verify a compressed snapshot.
const COMPRESSED_MAGICS: [&[u8]; 2] = [b"\x1f\x8b", b"\x82SNA"];
/// The final bytes of a snapshot. They follow an eight-byte checksum of all preceding data.
const END_MARKER: &[u8] = b"\0\0\0\x01/";
const TRAILER_BYTES: usize = 8 + END_MARKER.len();
/// The number of leading bytes to keep, which is enough to hold an error response from a server.
const HEAD_BYTES_MAX: usize = 1024;

/// A writer that verifies a snapshot while forwarding it to another writer.
///
/// It withholds the trailer until `finish` is called, so a damaged snapshot never looks complete.
/// Input that does not start like a snapshot is discarded.
pub struct BackupVerifier<W> {
    inner: W,
    adler: Adler32,
    tail: Vec<u8>,
    /// The start of the input, up to `HEAD_BYTES_MAX` bytes.
    pub head: Vec<u8>,
    /// The number of bytes received so far.
    pub bytes: u64,
    /// The inner writer's error, kept so that a full disk is not mistaken for a lost connection.
    pub error: Option<io::Error>,
}

impl<W: Write> BackupVerifier<W> {
    pub fn new(inner: W) -> BackupVerifier<W> {
        BackupVerifier {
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

    /// Returns a description of the problem if the input is not a valid backup. Call this after all
    /// input has been written.
    pub fn validation_error(&self) -> Option<&'static str> {
        if self.is_compressed() {
            return None;
        }
        if !self.head.starts_with(MAGIC) {
            return Some("is not a backup");
        }

        let trailer = [&u64::from(self.adler.finish()).to_be_bytes()[..], END_MARKER].concat();
        (self.tail != trailer).then_some("is damaged or truncated: its checksum does not match")
    }

    /// Writes the withheld trailer, then flushes and returns the inner writer.
    pub fn finish(mut self) -> io::Result<W> {
        self.inner.write_all(&self.tail)?;
        self.inner.flush()?;
        Ok(self.inner)
    }
}

impl<W: Write> Write for BackupVerifier<W> {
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
