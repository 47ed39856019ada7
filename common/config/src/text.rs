//! Turns the files that users write into text.
//!
//! A file is UTF-8, or UTF-16 if it starts with a UTF-16 byte order mark. The mark is not part of
//! the text, and no other encoding is guessed. Properties files do not use this module, because
//! ZooKeeper must read them the same way.
//!
//! Like those of `std::fs`, the errors do not name the file. They never contain any of its text.

use std::borrow::Cow;
use std::fs::File;
use std::io::{self, ErrorKind, Read};
use std::path::Path;

/// The size limit for a text file. Larger files are rejected.
const FILE_BYTES_MAX: u64 = 16 << 20;

/// Reads a text file.
///
/// # Errors
/// Fails if the file cannot be read, is too large, or is rejected by [`decode`].
pub fn read(path: &Path) -> io::Result<String> {
    decode(&read_bytes(path)?)
}

/// Reads a text file whose comments may be in another encoding. See [`decode_lossy`].
///
/// # Errors
/// Fails if the file cannot be read, is too large, or contains NUL characters.
pub fn read_lossy(path: &Path) -> io::Result<String> {
    decode_lossy(&read_bytes(path)?)
}

/// Decodes the contents of a text file.
///
/// # Errors
/// Fails with [`ErrorKind::InvalidData`] if the file has invalid bytes or NUL characters.
pub fn decode(bytes: &[u8]) -> io::Result<String> {
    let (text, has_invalid_bytes) = decode_unchecked(bytes);
    if has_invalid_bytes {
        let valid = text.split(char::REPLACEMENT_CHARACTER).next().unwrap_or_default();
        let line = valid.split('\n').count();
        return Err(invalid(format!("line {line} is not valid UTF-8; save the file as UTF-8")));
    }
    reject_nul(text)
}

/// Like [`decode`], but replaces invalid bytes with U+FFFD. The caller must reject that character
/// in the values that it uses.
///
/// # Errors
/// Fails with [`ErrorKind::InvalidData`] if the file has NUL characters.
pub fn decode_lossy(bytes: &[u8]) -> io::Result<String> {
    reject_nul(decode_unchecked(bytes).0)
}

/// Returns the text, and whether invalid bytes were replaced in it.
pub(crate) fn decode_unchecked(bytes: &[u8]) -> (Cow<'_, str>, bool) {
    let (text, _, has_invalid_bytes) = encoding_rs::UTF_8.decode(bytes);
    (text, has_invalid_bytes)
}

pub(crate) fn read_bytes(path: &Path) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    File::open(path)?.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > FILE_BYTES_MAX {
        let size_mib = FILE_BYTES_MAX >> 20;
        return Err(invalid(format!("the file is larger than {size_mib} MiB; check its path")));
    }
    Ok(bytes)
}

/// UTF-16 without a byte order mark is often valid UTF-8, in which no name would be recognized.
fn reject_nul(text: Cow<'_, str>) -> io::Result<String> {
    if text.contains('\0') {
        let reason = "the file contains NUL bytes and may be UTF-16 without a BOM";
        return Err(invalid(format!("{reason}; save it as UTF-8")));
    }
    Ok(text.into_owned())
}

fn invalid(message: String) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, message)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_byte_order_mark_selects_the_encoding_and_is_dropped() {
        let marked = "\u{feff}größe\r\n";
        let utf16 = |unit: fn(u16) -> [u8; 2]| marked.encode_utf16().flat_map(unit).collect();
        let files: [Vec<u8>; 4] =
            ["größe\r\n".into(), marked.into(), utf16(u16::to_le_bytes), utf16(u16::to_be_bytes)];
        for bytes in files {
            assert_eq!(decode(&bytes).unwrap(), "größe\r\n");
            assert_eq!(decode_lossy(&bytes).unwrap(), "größe\r\n");
        }
    }

    #[test]
    fn invalid_bytes_are_located_or_replaced() {
        let latin_1 = b"a\n# gr\xf6\xdfe\n";
        let message = decode(latin_1).unwrap_err().to_string();
        assert_eq!(message, "line 2 is not valid UTF-8; save the file as UTF-8");
        assert_eq!(decode_lossy(latin_1).unwrap(), "a\n# gr\u{fffd}\u{fffd}e\n");
    }

    #[test]
    fn utf_16_without_a_mark_is_rejected() {
        for result in [decode(b"a\0=\0"), decode_lossy(b"\0a\0=")] {
            assert!(result.unwrap_err().to_string().contains("UTF-16 without a BOM"));
        }
    }

    #[test]
    fn an_endless_file_is_rejected() {
        let error = read(Path::new("/dev/zero")).unwrap_err();
        assert_eq!(error.to_string(), "the file is larger than 16 MiB; check its path");
    }
}
