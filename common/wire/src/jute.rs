//! Implements Jute, ZooKeeper's serialization format. It uses big-endian integers and
//! length-prefixed strings, and has no field tags.
//!
//! Memory use is bounded by the input size, because lengths and counts are checked against the
//! remaining input before anything is allocated.
//!
//! Strings are decoded as UTF-8, with malformed sequences replaced by U+FFFD. As in ZooKeeper, they
//! are encoded as CESU-8, which encodes each UTF-16 code unit separately.

use std::borrow::Cow;

/// An error from decoding a record. Each variant names the field that could not be decoded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DecodeError {
    /// The input ended before the field was complete.
    End { field: &'static str },
    /// The field's length prefix is less than -1.
    Length { field: &'static str, length: i32 },
    /// A required field is null.
    Null { field: &'static str },
    /// The field's value is out of range.
    Value { field: &'static str, value: i64 },
}

impl std::fmt::Display for DecodeError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            DecodeError::End { field } => write!(f, "{field}: unexpected end of input"),
            DecodeError::Length { field, length } => write!(f, "{field}: invalid length {length}"),
            DecodeError::Null { field } => write!(f, "{field}: must not be null"),
            DecodeError::Value { field, value } => write!(f, "{field}: invalid value {value}"),
        }
    }
}

impl std::error::Error for DecodeError {}

pub type Result<T> = std::result::Result<T, DecodeError>;

/// A cursor that decodes Jute values from a byte slice.
///
/// The `field` argument of each method is the name that is reported if decoding fails.
#[derive(Clone, Debug)]
pub struct Reader<'a> {
    bytes: &'a [u8],
    at: usize,
}

impl<'a> Reader<'a> {
    #[inline]
    pub fn new(bytes: &'a [u8]) -> Reader<'a> {
        Reader { bytes, at: 0 }
    }

    /// Returns the number of bytes read so far.
    pub fn position(&self) -> usize {
        self.at
    }

    /// Returns the bytes that have not been read yet.
    #[inline]
    pub fn rest(&self) -> &'a [u8] {
        &self.bytes[self.at..]
    }

    /// Returns whether all input has been read.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.at == self.bytes.len()
    }

    #[inline]
    pub(crate) fn take<const N: usize>(&mut self, field: &'static str) -> Result<[u8; N]> {
        match self.bytes.get(self.at..).and_then(|rest| rest.first_chunk::<N>()) {
            Some(chunk) => {
                self.at += N;
                Ok(*chunk)
            }
            None => Err(DecodeError::End { field }),
        }
    }

    /// Reads a one-byte boolean. Any nonzero value is true.
    #[inline]
    pub fn boolean(&mut self, field: &'static str) -> Result<bool> {
        Ok(self.take::<1>(field)?[0] != 0)
    }

    #[inline]
    pub fn byte(&mut self, field: &'static str) -> Result<u8> {
        Ok(self.take::<1>(field)?[0])
    }

    /// Reads a big-endian 32-bit integer.
    #[inline]
    pub fn int(&mut self, field: &'static str) -> Result<i32> {
        Ok(i32::from_be_bytes(self.take(field)?))
    }

    /// Reads a big-endian 64-bit integer.
    #[inline]
    pub fn long(&mut self, field: &'static str) -> Result<i64> {
        Ok(i64::from_be_bytes(self.take(field)?))
    }

    /// Reads a length-prefixed buffer. Returns `None` for a null buffer, which has length -1.
    #[inline]
    pub fn buffer(&mut self, field: &'static str) -> Result<Option<&'a [u8]>> {
        let length = self.int(field)?;
        if length == -1 {
            return Ok(None);
        }
        let count = usize::try_from(length).map_err(|_| DecodeError::Length { field, length })?;
        match self.bytes[self.at..].get(..count) {
            Some(bytes) => {
                self.at += count;
                Ok(Some(bytes))
            }
            None => Err(DecodeError::End { field }),
        }
    }

    /// Reads a string, or returns `None` if it is null. As in Java, malformed UTF-8 becomes U+FFFD.
    #[inline]
    pub fn ustring(&mut self, field: &'static str) -> Result<Option<Cow<'a, str>>> {
        Ok(self.buffer(field)?.map(text))
    }

    /// Reads a string, and fails if it is null.
    #[inline]
    pub fn string(&mut self, field: &'static str) -> Result<Cow<'a, str>> {
        self.ustring(field)?.ok_or(DecodeError::Null { field })
    }

    /// Reads the element count of a vector. Returns `None` for a null vector, which has count -1.
    /// Other negative counts are treated as 0.
    ///
    /// The count is untrusted, so limit it with [`Self::capacity`] before allocating.
    #[inline]
    pub fn count(&mut self, field: &'static str) -> Result<Option<usize>> {
        match self.int(field)? {
            -1 => Ok(None),
            n if n < 0 => Ok(Some(0)),
            n => Ok(Some(n as usize)),
        }
    }

    /// Limits `count` to the number of elements that could fit in the remaining input, given that
    /// each takes at least `element_bytes`.
    pub fn capacity(&self, count: usize, element_bytes: usize) -> usize {
        count.min((self.bytes.len() - self.at) / element_bytes.max(1))
    }

    /// Reads a vector of strings, or returns `None` if it is null. Fails if an element is null.
    pub fn strings(&mut self, field: &'static str) -> Result<Option<Vec<Cow<'a, str>>>> {
        let Some(list) = self.ustrings(field)? else { return Ok(None) };
        let strings = list.into_iter().map(|text| text.ok_or(DecodeError::Null { field }));
        strings.collect::<Result<_>>().map(Some)
    }

    /// Reads a vector of nullable strings, or returns `None` if the vector itself is null.
    pub fn ustrings(&mut self, field: &'static str) -> Result<Option<Vec<Option<Cow<'a, str>>>>> {
        let Some(count) = self.count(field)? else { return Ok(None) };
        let mut list = Vec::with_capacity(self.capacity(count, 4));
        for _ in 0..count {
            list.push(self.ustring(field)?);
        }
        Ok(Some(list))
    }
}

/// Decodes UTF-8 as Java does, replacing each three-byte surrogate with a single U+FFFD.
pub fn text(bytes: &[u8]) -> Cow<'_, str> {
    match std::str::from_utf8(bytes) {
        Ok(text) => Cow::Borrowed(text),
        Err(_) => Cow::Owned(lossy(bytes)),
    }
}

fn lossy(mut bytes: &[u8]) -> String {
    let mut out = String::with_capacity(bytes.len());
    loop {
        match std::str::from_utf8(bytes) {
            Ok(rest) => return out + rest,
            Err(error) => {
                let (valid, invalid) = bytes.split_at(error.valid_up_to());
                out.push_str(std::str::from_utf8(valid).expect("checked by valid_up_to"));
                out.push('\u{fffd}');
                let skip = match invalid {
                    [0xed, 0xa0..=0xbf, 0x80..=0xbf, ..] => 3,
                    _ => error.error_len().unwrap_or(invalid.len()),
                };
                bytes = &invalid[skip..];
            }
        }
    }
}

/// Appends Jute-encoded values to a byte vector.
///
/// This is an extension trait for `Vec<u8>`, so that replies can be encoded directly into the send
/// buffer.
pub trait Writer {
    /// Appends a boolean as a single byte, 0 or 1.
    fn put_boolean(&mut self, value: bool);
    /// Appends a big-endian 32-bit integer.
    fn put_int(&mut self, value: i32);
    /// Appends a big-endian 64-bit integer.
    fn put_long(&mut self, value: i64);
    /// Appends a length-prefixed buffer. `None` is encoded as length -1.
    fn put_buffer(&mut self, value: Option<&[u8]>);
    /// Appends a length-prefixed string. As in ZooKeeper, code points above U+FFFF are encoded as
    /// surrogate pairs.
    fn put_string(&mut self, value: &str);
    /// Appends a nullable string. `None` is encoded as length -1.
    fn put_ustring(&mut self, value: Option<&str>);
    /// Appends the number of strings, followed by each string.
    fn put_strings<S: AsRef<str>>(&mut self, values: &[S]);
}

impl Writer for Vec<u8> {
    #[inline]
    fn put_boolean(&mut self, value: bool) {
        self.push(u8::from(value));
    }

    #[inline]
    fn put_int(&mut self, value: i32) {
        self.extend_from_slice(&value.to_be_bytes());
    }

    #[inline]
    fn put_long(&mut self, value: i64) {
        self.extend_from_slice(&value.to_be_bytes());
    }

    #[inline]
    fn put_buffer(&mut self, value: Option<&[u8]>) {
        match value {
            None => self.put_int(-1),
            Some(bytes) => {
                self.put_int(i32::try_from(bytes.len()).expect("a buffer is smaller than 2 GiB"));
                self.extend_from_slice(bytes);
            }
        }
    }

    #[inline]
    fn put_string(&mut self, value: &str) {
        if !value.is_ascii() && value.bytes().any(|b| b >= 0xf0) {
            put_cesu(self, value);
        } else {
            self.put_buffer(Some(value.as_bytes()));
        }
    }

    fn put_ustring(&mut self, value: Option<&str>) {
        match value {
            None => self.put_int(-1),
            Some(text) => self.put_string(text),
        }
    }

    fn put_strings<S: AsRef<str>>(&mut self, values: &[S]) {
        self.put_int(i32::try_from(values.len()).expect("a vector has fewer than 2^31 elements"));
        for value in values {
            self.put_string(value.as_ref());
        }
    }
}

fn put_cesu(out: &mut Vec<u8>, value: &str) {
    let start = out.len();
    out.put_int(0);
    for c in value.chars() {
        if c.len_utf16() == 1 {
            out.extend_from_slice(c.encode_utf8(&mut [0; 4]).as_bytes());
            continue;
        }
        for unit in c.encode_utf16(&mut [0; 2]).iter().map(|unit| u32::from(*unit)) {
            out.push(0xe0 | (unit >> 12) as u8);
            out.push(0x80 | ((unit >> 6) & 0x3f) as u8);
            out.push(0x80 | (unit & 0x3f) as u8);
        }
    }
    let length = i32::try_from(out.len() - start - 4).expect("a string is smaller than 2 GiB");
    out[start..start + 4].copy_from_slice(&length.to_be_bytes());
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn null_and_empty_are_two_things() {
        let mut out = Vec::new();
        out.put_buffer(None);
        out.put_buffer(Some(b""));
        let mut reader = Reader::new(&out);
        assert_eq!(reader.buffer("a").unwrap(), None);
        assert_eq!(reader.buffer("b").unwrap(), Some(&b""[..]));
        assert!(reader.is_empty());
    }

    #[test]
    fn supplementary_characters_go_out_as_surrogates_and_come_back_replaced() {
        let mut out = Vec::new();
        out.put_string("a\u{1f600}");
        assert_eq!(out, [0, 0, 0, 7, 0x61, 0xed, 0xa0, 0xbd, 0xed, 0xb8, 0x80]);
        assert_eq!(Reader::new(&out).string("s").unwrap(), "a\u{fffd}\u{fffd}");
    }

    #[test]
    fn bad_lengths_name_the_field() {
        let length = DecodeError::Length { field: "x", length: -2 };
        assert_eq!(Reader::new(&[0xff, 0xff, 0xff, 0xfe]).buffer("x"), Err(length));
        let end = DecodeError::End { field: "x" };
        assert_eq!(Reader::new(&[0x7f, 0xff, 0xff, 0xff]).buffer("x"), Err(end.clone()));
        assert_eq!(Reader::new(&[0]).int("x"), Err(end));
        assert_eq!(Reader::new(&[0x80, 0, 0, 0]).count("x"), Ok(Some(0)));
    }
}
