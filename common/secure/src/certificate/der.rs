//! The encoding of certificates and key stores: tag, length, value.
//!
//! A reader borrows from its bytes and only moves forward. Lengths must be definite and must fit
//! into the input, so a length field alone never causes an allocation.

use super::Malformed;

pub const BOOLEAN: u8 = 0x01;
pub const INTEGER: u8 = 0x02;
pub const BITS: u8 = 0x03;
pub const OCTETS: u8 = 0x04;
pub const NULL: u8 = 0x05;
pub const OID: u8 = 0x06;
pub const SEQUENCE: u8 = 0x30;
pub const SET: u8 = 0x31;

/// The tag of a constructed, context-specific element: `[number]`.
pub const fn context(number: u8) -> u8 {
    0xa0 | number
}

#[derive(Clone, Copy, Debug)]
pub struct Element<'a> {
    pub tag: u8,
    /// The content, after tag and length.
    pub body: &'a [u8],
    /// The element with its tag and length.
    pub whole: &'a [u8],
}

/// Reads elements one after the other.
#[derive(Clone, Debug)]
pub struct Reader<'a> {
    rest: &'a [u8],
}

impl<'a> Reader<'a> {
    /// A reader of the elements in `bytes`.
    pub fn new(bytes: &'a [u8]) -> Reader<'a> {
        Reader { rest: bytes }
    }

    /// True after the last element.
    pub fn is_empty(&self) -> bool {
        self.rest.is_empty()
    }

    /// The tag of the next element.
    pub fn next_tag(&self) -> Option<u8> {
        self.rest.first().copied()
    }

    /// The next element, whatever its tag. `field` names it in the error.
    pub fn any(&mut self, field: &'static str) -> Result<Element<'a>, Malformed> {
        let malformed = Malformed { field };
        let [tag, first, rest @ ..] = self.rest else { return Err(malformed) };
        // Tags above 30 take more than one byte. No field that is read here has one.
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
        let whole = &self.rest[..self.rest.len() - after.len()];
        self.rest = after;
        Ok(Element { tag: *tag, body, whole })
    }

    /// All elements that are left.
    pub fn all(mut self, field: &'static str) -> Result<Vec<Element<'a>>, Malformed> {
        let mut elements = Vec::new();
        while !self.is_empty() {
            elements.push(self.any(field)?);
        }
        Ok(elements)
    }

    /// The next element, which must have this tag.
    pub fn element(&mut self, tag: u8, field: &'static str) -> Result<Element<'a>, Malformed> {
        if self.next_tag() != Some(tag) {
            return Err(Malformed { field });
        }
        self.any(field)
    }

    /// The body of the next element, which must have this tag.
    pub fn body(&mut self, tag: u8, field: &'static str) -> Result<&'a [u8], Malformed> {
        Ok(self.element(tag, field)?.body)
    }

    /// The body of the next element if it has this tag.
    pub fn optional(
        &mut self,
        tag: u8,
        field: &'static str,
    ) -> Result<Option<&'a [u8]>, Malformed> {
        match self.next_tag() {
            Some(next) if next == tag => Ok(Some(self.any(field)?.body)),
            _ => Ok(None),
        }
    }

    /// A reader of the content of the next element, which must have this tag.
    pub fn inside(&mut self, tag: u8, field: &'static str) -> Result<Reader<'a>, Malformed> {
        Ok(Reader::new(self.body(tag, field)?))
    }

    /// A whole number from 0 to 2^63 - 1.
    pub fn number(&mut self, field: &'static str) -> Result<u64, Malformed> {
        let body = self.body(INTEGER, field)?;
        if body.is_empty() || body.len() > 8 || body[0] & 0x80 != 0 {
            return Err(Malformed { field });
        }
        Ok(body.iter().fold(0, |sum, digit| sum << 8 | u64::from(*digit)))
    }

    /// The bytes of a bit string, which must have no unused bits.
    pub fn bits(&mut self, field: &'static str) -> Result<&'a [u8], Malformed> {
        match self.body(BITS, field)? {
            [0, bytes @ ..] => Ok(bytes),
            _ => Err(Malformed { field }),
        }
    }
}

/// Writes an element.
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

/// An object identifier with dots, from the body of its element.
pub fn dotted(body: &[u8]) -> Result<String, Malformed> {
    const MALFORMED: Malformed = Malformed { field: "object identifier" };
    let mut out = String::new();
    let mut arc: u128 = 0;
    if body.last().is_none_or(|last| last & 0x80 != 0) {
        return Err(MALFORMED);
    }

    for byte in body {
        // Ids made of a UUID have an arc of 128 bits; none in use is longer.
        if arc >> 121 != 0 {
            return Err(MALFORMED);
        }
        arc = arc << 7 | u128::from(byte & 0x7f);
        if byte & 0x80 != 0 {
            continue;
        }
        if out.is_empty() {
            // The first number holds two arcs.
            let top = (arc / 40).min(2);
            out = format!("{top}.{}", arc - top * 40);
        } else {
            out.push_str(&format!(".{arc}"));
        }
        arc = 0;
    }
    Ok(out)
}
