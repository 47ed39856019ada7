//! Writes regular files in the ustar format of POSIX.1-1988.
//!
//! Each file consists of a 512-byte header and its contents, padded to a multiple of 512 bytes. Two
//! empty blocks end the archive. The header stores numbers as octal text and has these offsets:
//!
//! ```text
//! 0 name | 100 mode | 108 uid | 116 gid | 124 size | 136 mtime | 148 sum | 156 type | 257 magic
//! ```

use std::io::{self, Write};

const BLOCK_BYTES: usize = 512;

/// The size of the header's name field.
const NAME_BYTES_MAX: usize = 100;

/// Appends a file that only its owner may read.
pub fn append(out: &mut dyn Write, name: &str, content: &[u8], mtime_s: u64) -> io::Result<()> {
    assert!(name.len() <= NAME_BYTES_MAX, "{name} is too long for tar");
    let mut header = [0; BLOCK_BYTES];
    let mode = 0o600;
    let owner = 0;
    let bytes = content.len();
    let numbers = format!("{mode:07o}\0{owner:07o}\0{owner:07o}\0{bytes:011o}\0{mtime_s:011o}\0");

    // The checksum is computed with its own field filled with spaces.
    for (offset, text) in [(0, name), (100, &numbers), (148, "        0"), (257, "ustar\x0000")] {
        header[offset..offset + text.len()].copy_from_slice(text.as_bytes());
    }
    let checksum: u32 = header.iter().map(|byte| u32::from(*byte)).sum();
    header[148..155].copy_from_slice(format!("{checksum:06o}\0").as_bytes());

    out.write_all(&header)?;
    out.write_all(content)?;
    out.write_all(&[0; BLOCK_BYTES][..content.len().next_multiple_of(BLOCK_BYTES) - content.len()])
}

/// Writes the end-of-archive marker.
pub fn finish(out: &mut dyn Write) -> io::Result<()> {
    out.write_all(&[0; 2 * BLOCK_BYTES])
}
