//! Checks a backup while it passes: its first bytes, and its last checksum, which covers all bytes before.

use std::io::{self, Write};

use simd_adler32::Adler32;

const MAGIC: &[u8] = b"ZKSN";
/// Apache's server may pack a snapshot, by gzip or snappy. Only a server can check those.
const PACKED: [&[u8]; 2] = [b"\x1f\x8b", b"\x82SNA"];
/// A snapshot ends with a checksum of eight bytes and these.
const END: &[u8] = b"\0\0\0\x01/";
const SEAL_BYTES: usize = 8 + END.len();
/// First bytes that are kept: enough for a server's error.
const HEAD_BYTES_MAX: usize = 1024;

/// Passes a snapshot on. The last bytes follow only when they fit, and anything else is not passed on.
pub struct Checked<W> {
    to: W,
    adler: Adler32,
    held: Vec<u8>,
    /// The first bytes.
    pub head: Vec<u8>,
    /// Bytes so far.
    pub bytes: u64,
    /// The error of `to`, so that a full disk is not taken for a lost connection.
    pub error: Option<io::Error>,
}

impl<W: Write> Checked<W> {
    pub fn new(to: W) -> Checked<W> {
        Checked {
            to,
            adler: Adler32::new(),
            held: Vec::new(),
            head: Vec::new(),
            bytes: 0,
            error: None,
        }
    }

    fn is_packed(&self) -> bool {
        PACKED.iter().any(|magic| self.head.starts_with(magic))
    }

    /// What is wrong with the bytes, once all have been written.
    pub fn fault(&self) -> Option<&'static str> {
        let seal = [&u64::from(self.adler.finish()).to_be_bytes()[..], END].concat();
        match self.head.starts_with(MAGIC) {
            true => {
                (self.held != seal).then_some("is damaged or cut off: its checksum does not match")
            }
            false => (!self.is_packed()).then_some("is not a backup"),
        }
    }

    /// Writes the last bytes.
    pub fn finish(mut self) -> io::Result<W> {
        self.to.write_all(&self.held).and_then(|()| self.to.flush()).map(|()| self.to)
    }
}

impl<W: Write> Write for Checked<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.head.extend(bytes.iter().take(HEAD_BYTES_MAX - self.head.len()));
        self.held.extend_from_slice(bytes);
        self.bytes += bytes.len() as u64;
        let passing = self.held.len().saturating_sub(SEAL_BYTES);
        if self.head.starts_with(MAGIC) || self.is_packed() {
            self.adler.write(&self.held[..passing]);
            self.to
                .write_all(&self.held[..passing])
                .map_err(|error| self.error.insert(error).kind())?;
        }
        self.held.drain(..passing);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
