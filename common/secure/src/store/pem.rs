//! Parses PEM files, which contain base64 blocks between BEGIN and END lines. Other text is
//! ignored.
//!
//! Any line ending and indentation is accepted. A block may begin on the line on which another
//! ends, as happens when files without a final line break are concatenated.

use base64::Engine;
use base64::alphabet::STANDARD;
use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};

use super::StoreError;

const BEGIN: &[u8] = b"-----BEGIN ";
const DASHES: &[u8] = b"-----";
const ENCRYPTION_HEADER: &[u8] = b"DEK-Info:";
/// The maximum length of a block's label. A BEGIN line with a longer label is ignored.
const LABEL_BYTES_MAX: usize = 64;

const BASE64: GeneralPurpose = GeneralPurpose::new(
    &STANDARD,
    GeneralPurposeConfig::new()
        .with_decode_padding_mode(DecodePaddingMode::Indifferent)
        .with_decode_allow_trailing_bits(true),
);

pub struct PemBlock<'a> {
    /// The label from the BEGIN line, such as `CERTIFICATE`.
    pub label: &'a str,
    body: &'a [u8],
    /// The number of the BEGIN line, starting at 1.
    line: usize,
    is_terminated: bool,
}

impl PemBlock<'_> {
    /// Returns the value of the `DEK-Info` header and the data after it. Only keys that use
    /// OpenSSL's legacy encryption have this header.
    fn encryption(&self) -> Option<(&str, &[u8])> {
        let rest = self.body[find(self.body, ENCRYPTION_HEADER)? + ENCRYPTION_HEADER.len()..]
            .trim_ascii_start();
        let (value, rest) = rest.split_at(rest.iter().position(u8::is_ascii_whitespace)?);
        Some((std::str::from_utf8(value).ok()?, rest))
    }

    /// Returns the cipher and IV from the `DEK-Info` header, if there is one.
    pub fn cipher(&self) -> Option<&str> {
        self.encryption().map(|(value, _)| value)
    }

    /// Decodes the block's base64 content.
    pub fn decode(&self) -> Result<Vec<u8>, StoreError> {
        let damaged = || StoreError::DamagedBlock { kind: self.label.to_owned(), line: self.line };
        let body = self.encryption().map_or(self.body, |(_, rest)| rest);
        let text: Vec<u8> =
            body.iter().copied().filter(|byte| !byte.is_ascii_whitespace()).collect();
        if !self.is_terminated || text.is_empty() {
            return Err(damaged());
        }
        BASE64.decode(text).map_err(|_| damaged())
    }
}

/// Returns whether the input contains a BEGIN line.
pub fn is_pem(bytes: &[u8]) -> bool {
    find(bytes, BEGIN).is_some()
}

/// Returns whether the input contains a BEGIN line in UTF-16, which [`blocks`] would skip.
pub fn has_utf16_block(bytes: &[u8]) -> bool {
    find(bytes, b"-\0B\0E\0G\0I\0N").is_some()
}

/// Returns all blocks in file order.
pub fn blocks(bytes: &[u8]) -> Vec<PemBlock<'_>> {
    let mut blocks = Vec::new();
    let mut rest = bytes;
    let mut line = 1;
    while let Some(start) = find(rest, BEGIN) {
        line += count_lines(&rest[..start]);
        rest = &rest[start + BEGIN.len()..];
        let Some((label, after)) = split_label(rest) else { continue };
        // Base64 contains no dashes, so the next run of dashes should start the END line.
        let length = find(after, DASHES).unwrap_or(after.len());
        let (body, end) = after.split_at(length);
        let is_terminated = end
            .strip_prefix(b"-----END ")
            .and_then(|end| end.strip_prefix(label.as_bytes()))
            .is_some_and(|end| end.starts_with(DASHES));
        blocks.push(PemBlock { label, body, line, is_terminated });
        line += count_lines(body);
        rest = end;
    }
    blocks
}

/// Splits the text after `BEGIN` into the label and everything after the closing dashes.
fn split_label(rest: &[u8]) -> Option<(&str, &[u8])> {
    let start = &rest[..rest.len().min(LABEL_BYTES_MAX + DASHES.len())];
    let length = find(start, DASHES)?;
    let kind = std::str::from_utf8(&rest[..length]).ok()?;
    if kind.contains('\n') {
        return None;
    }
    Some((kind, &rest[length + DASHES.len()..]))
}

fn count_lines(bytes: &[u8]) -> usize {
    bytes.iter().filter(|byte| **byte == b'\n').count()
}

fn find(bytes: &[u8], text: &[u8]) -> Option<usize> {
    bytes.windows(text.len()).position(|window| window == text)
}
