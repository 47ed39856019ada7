//! Converts the subset of BER that occurs in key stores to DER.
//!
//! Bouncy Castle and NSS write PKCS#12 files with indefinite lengths, where an end marker follows
//! the content. They may also split octet strings into chunks. The DER reader supports neither
//! form.

use crate::certificate::MalformedField;
use crate::certificate::der::{self, DerReader};

/// The maximum nesting depth of elements. Real key stores have fewer than ten levels.
const DEPTH_MAX: usize = 24;

const CONSTRUCTED: u8 = 0x20;
/// The length byte of an element that is terminated by an end-of-contents marker.
const INDEFINITE_LENGTH: u8 = 0x80;
const END_OF_CONTENTS: &[u8] = &[0, 0];
const MALFORMED: MalformedField = MalformedField { field: "key store" };

/// Converts the first element of `bytes` to DER.
pub fn to_der(mut bytes: &[u8]) -> Result<Vec<u8>, MalformedField> {
    let mut out = Vec::with_capacity(bytes.len());
    convert_element(&mut bytes, DEPTH_MAX, &mut out)?;
    Ok(out)
}

/// Concatenates consecutive octet strings.
pub fn join_octet_strings(pieces: &[u8]) -> Result<Vec<u8>, MalformedField> {
    let mut reader = DerReader::new(pieces);
    let mut out = Vec::with_capacity(pieces.len());
    while !reader.is_empty() {
        out.extend_from_slice(reader.body(der::OCTET_STRING, MALFORMED.field)?);
    }
    Ok(out)
}

/// Consumes one BER element from `rest`, and appends its DER encoding to `out`.
fn convert_element(
    rest: &mut &[u8],
    depth_left: usize,
    out: &mut Vec<u8>,
) -> Result<(), MalformedField> {
    let depth_left = depth_left.checked_sub(1).ok_or(MALFORMED)?;
    let tag = *rest.first().ok_or(MALFORMED)?;
    let mut content = Vec::new();
    if rest.get(1) == Some(&INDEFINITE_LENGTH) && tag & CONSTRUCTED != 0 {
        *rest = &rest[2..];
        while !rest.starts_with(END_OF_CONTENTS) {
            convert_element(rest, depth_left, &mut content)?;
        }
        *rest = &rest[END_OF_CONTENTS.len()..];
    } else {
        let mut reader = DerReader::new(rest);
        let element = reader.next_element(MALFORMED.field)?;
        *rest = &rest[element.encoded.len()..];
        if tag & CONSTRUCTED == 0 {
            out.extend_from_slice(element.encoded);
            return Ok(());
        }
        let mut inner = element.body;
        while !inner.is_empty() {
            convert_element(&mut inner, depth_left, &mut content)?;
        }
    }

    if tag == der::OCTET_STRING | CONSTRUCTED {
        out.extend(der::write(der::OCTET_STRING, &[&join_octet_strings(&content)?]));
    } else {
        out.extend(der::write(tag, &[&content]));
    }
    Ok(())
}
