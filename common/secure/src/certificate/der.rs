//! Reads and writes DER, the tag-length-value encoding used by certificates and key stores.
//!
//! The reader borrows its input and only moves forward. Lengths must be definite and must fit
//! within the input, so a length field alone never causes an allocation.

use super::MalformedField;

pub const BOOLEAN: u8 = 0x01;
pub const INTEGER: u8 = 0x02;
pub const BIT_STRING: u8 = 0x03;
pub const OCTET_STRING: u8 = 0x04;
pub const NULL: u8 = 0x05;
pub const OID: u8 = 0x06;
pub const SEQUENCE: u8 = 0x30;
pub const SET: u8 = 0x31;

/// Returns the tag of the constructed, context-specific element that ASN.1 writes as `[number]`.
pub const fn context(number: u8) -> u8 {
    0xa0 | number
}

#[derive(Clone, Copy, Debug)]
pub struct DerElement<'a> {
    pub tag: u8,
    /// The content, without the tag and length.
    pub body: &'a [u8],
    /// The complete encoding, including the tag and length.
    pub encoded: &'a [u8],
}

/// A cursor over consecutive DER elements.
///
/// The `field` argument of each method describes the element in error messages.
#[derive(Clone, Debug)]
pub struct DerReader<'a> {
    rest: &'a [u8],
}

impl<'a> DerReader<'a> {
    pub fn new(bytes: &'a [u8]) -> DerReader<'a> {
        DerReader { rest: bytes }
    }

    pub fn is_empty(&self) -> bool {
        self.rest.is_empty()
    }

    /// Returns the tag of the next element without consuming it.
    pub fn next_tag(&self) -> Option<u8> {
        self.rest.first().copied()
    }

    /// Reads the next element, regardless of its tag.
    pub fn next_element(&mut self, field: &'static str) -> Result<DerElement<'a>, MalformedField> {
        let malformed = MalformedField { field };
        let [tag, first, rest @ ..] = self.rest else { return Err(malformed) };
        // Tag numbers above 30 take several bytes, but none of the fields we read uses one.
        if tag & 0x1f == 0x1f {
            return Err(malformed);
        }

        let (length, rest) = match *first {
            short @ 0..=0x7f => (usize::from(short), rest),
            long @ 0x81..=0x84 => {
                let (digits, rest) =
                    rest.split_at_checked(usize::from(long & 0x7f)).ok_or(malformed)?;
                (digits.iter().fold(0, |sum, digit| sum << 8 | usize::from(*digit)), rest)
            }
            _ => return Err(malformed),
        };

        let (body, after) = rest.split_at_checked(length).ok_or(malformed)?;
        let encoded = &self.rest[..self.rest.len() - after.len()];
        self.rest = after;
        Ok(DerElement { tag: *tag, body, encoded })
    }

    /// Reads all remaining elements.
    pub fn remaining_elements(
        mut self,
        field: &'static str,
    ) -> Result<Vec<DerElement<'a>>, MalformedField> {
        let mut elements = Vec::new();
        while !self.is_empty() {
            elements.push(self.next_element(field)?);
        }
        Ok(elements)
    }

    /// Reads the next element, which must have the given tag.
    pub fn element(
        &mut self,
        tag: u8,
        field: &'static str,
    ) -> Result<DerElement<'a>, MalformedField> {
        if self.next_tag() != Some(tag) {
            return Err(MalformedField { field });
        }
        self.next_element(field)
    }

    /// Reads the next element, which must have the given tag, and returns its body.
    pub fn body(&mut self, tag: u8, field: &'static str) -> Result<&'a [u8], MalformedField> {
        Ok(self.element(tag, field)?.body)
    }

    /// Reads the body of the next element if its tag matches. Otherwise, consumes nothing.
    pub fn optional(
        &mut self,
        tag: u8,
        field: &'static str,
    ) -> Result<Option<&'a [u8]>, MalformedField> {
        match self.next_tag() {
            Some(next) if next == tag => Ok(Some(self.next_element(field)?.body)),
            _ => Ok(None),
        }
    }

    /// Reads the next element, which must have the given tag, and returns a reader for its body.
    pub fn nested(
        &mut self,
        tag: u8,
        field: &'static str,
    ) -> Result<DerReader<'a>, MalformedField> {
        Ok(DerReader::new(self.body(tag, field)?))
    }

    /// Reads an integer between 0 and 2^63 - 1.
    pub fn integer(&mut self, field: &'static str) -> Result<u64, MalformedField> {
        let body = self.body(INTEGER, field)?;
        if body.is_empty() || body.len() > 8 || body[0] & 0x80 != 0 {
            return Err(MalformedField { field });
        }
        Ok(body.iter().fold(0, |sum, digit| sum << 8 | u64::from(*digit)))
    }

    /// Reads a bit string that has no unused bits, and returns its bytes.
    pub fn bit_string(&mut self, field: &'static str) -> Result<&'a [u8], MalformedField> {
        match self.body(BIT_STRING, field)? {
            [0, bytes @ ..] => Ok(bytes),
            _ => Err(MalformedField { field }),
        }
    }
}

/// Encodes an element whose body is the concatenation of `parts`.
pub fn write(tag: u8, parts: &[&[u8]]) -> Vec<u8> {
    let length: usize = parts.iter().map(|part| part.len()).sum();
    let mut out = vec![tag];
    if length < 0x80 {
        out.push(length as u8);
    } else {
        let digits = length.to_be_bytes();
        let digits = &digits[length.leading_zeros() as usize / 8..];
        out.push(0x80 | digits.len() as u8);
        out.extend_from_slice(digits);
    }
    for part in parts {
        out.extend_from_slice(part);
    }
    out
}

/// Formats the body of an object identifier in dotted notation, such as `2.5.4.3`.
pub fn format_oid(body: &[u8]) -> Result<String, MalformedField> {
    const MALFORMED: MalformedField = MalformedField { field: "object identifier" };
    let mut out = String::new();
    let mut arc: u128 = 0;
    if body.last().is_none_or(|last| last & 0x80 != 0) {
        return Err(MALFORMED);
    }

    for byte in body {
        // The longest arcs in use are derived from UUIDs and have 128 bits.
        if arc >> 121 != 0 {
            return Err(MALFORMED);
        }
        arc = arc << 7 | u128::from(byte & 0x7f);
        if byte & 0x80 != 0 {
            continue;
        }
        if out.is_empty() {
            // The first number encodes two arcs.
            let top = (arc / 40).min(2);
            out = format!("{top}.{}", arc - top * 40);
        } else {
            out.push_str(&format!(".{arc}"));
        }
        arc = 0;
    }
    Ok(out)
}
