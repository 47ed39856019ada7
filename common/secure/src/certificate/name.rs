//! Formats distinguished names as Java does, to produce the IDs of the `x509` ACL scheme.
//!
//! These strings are stored in ACLs and compared byte for byte, so all of Java's quirks must be
//! reproduced. Components appear in reverse order, only a few attributes have a keyword, and string
//! values are decoded as in Java 25.

use super::MalformedField;
use super::der::{self, DerReader};

/// The object identifiers and keywords of the attributes that Java prints by keyword.
const KEYWORDS: &[(&[u8], &str)] = &[
    (&[85, 4, 3], "CN"),
    (&[85, 4, 6], "C"),
    (&[85, 4, 7], "L"),
    (&[85, 4, 8], "ST"),
    (&[85, 4, 9], "STREET"),
    (&[85, 4, 10], "O"),
    (&[85, 4, 11], "OU"),
    (&[0x09, 0x92, 0x26, 0x89, 0x93, 0xf2, 0x2c, 0x64, 1, 25], "DC"),
    (&[0x09, 0x92, 0x26, 0x89, 0x93, 0xf2, 0x2c, 0x64, 1, 1], "UID"),
];

/// Returns whether Java prints this attribute by keyword rather than by object identifier.
pub fn has_keyword(oid: &[u8]) -> bool {
    KEYWORDS.iter().any(|(known, _)| *known == oid)
}

/// Formats a DER-encoded name as Java does. An empty name produces an empty string.
pub fn print(name: &[u8]) -> Result<String, MalformedField> {
    let mut parts = Vec::new();
    let mut sequence = DerReader::new(name).nested(der::SEQUENCE, "name")?;
    while !sequence.is_empty() {
        let mut set = sequence.nested(der::SET, "name component")?;
        let mut attributes = Vec::new();
        while !set.is_empty() {
            attributes.push(format_attribute(set.nested(der::SEQUENCE, "name attribute")?)?);
        }
        parts.push(attributes.join("+"));
    }
    parts.reverse();
    Ok(parts.join(","))
}

fn format_attribute(mut reader: DerReader<'_>) -> Result<String, MalformedField> {
    let oid = reader.body(der::OID, "name attribute type")?;
    let value = reader.next_element("name attribute value")?;
    let keyword = KEYWORDS.iter().find(|(known, _)| *known == oid).map(|(_, keyword)| *keyword);
    match (keyword, decode_string(value)) {
        (Some(keyword), Some(text)) => Ok(format!("{keyword}={}", escape(&text))),
        (Some(keyword), None) => Ok(format!("{keyword}=#{}", super::hex(value.encoded))),
        (None, _) => Ok(format!("{}=#{}", der::format_oid(oid)?, super::hex(value.encoded))),
    }
}

/// Returns the text of a value, or `None` if Java prints its type in hexadecimal.
fn decode_string(value: der::DerElement<'_>) -> Option<String> {
    match value.tag {
        // UTF8String.
        0x0c => Some(decode_utf8_like_java(value.body)),
        // PrintableString, T61String, IA5String and GeneralString are read as ISO-8859-1.
        0x13 | 0x14 | 0x16 | 0x1b => Some(value.body.iter().copied().map(char::from).collect()),
        // BMPString.
        0x1e => {
            let unit = |pair: &[u8]| pair.try_into().map_or(0xfffd, u16::from_be_bytes);
            Some(String::from_utf16_lossy(&Vec::from_iter(value.body.chunks(2).map(unit))))
        }
        _ => None,
    }
}

/// Decodes UTF-8, replacing invalid sequences with U+FFFD as Java does.
///
/// For an encoded UTF-16 surrogate (ED, then A0 to BF, then a third byte), Java emits a single
/// replacement character, whereas Rust would emit one per byte.
fn decode_utf8_like_java(mut bytes: &[u8]) -> String {
    let mut normalized = Vec::with_capacity(bytes.len());
    while let [first, rest @ ..] = bytes {
        let (byte, after) = match rest {
            [0xa0..=0xbf, 0x80..=0xbf, after @ ..] if *first == 0xed => (0xff, after),
            [0xa0..=0xbf, after @ ..] if *first == 0xed => (0xff, after),
            after => (*first, after),
        };
        normalized.push(byte);
        bytes = after;
    }
    String::from_utf8_lossy(&normalized).into_owned()
}

fn escape(value: &str) -> String {
    let is_space = |c: char| c == ' ' || c == '\r';
    let start = value.len() - value.trim_start_matches(is_space).len();
    let end = value.trim_end_matches(is_space).len();
    let mut out = String::with_capacity(value.len());
    for (index, c) in value.char_indices() {
        match c {
            '\0' => {
                out.push_str("\\00");
                continue;
            }
            ',' | '+' | '<' | '>' | '#' | ';' | '"' | '\\' | '=' => out.push('\\'),
            _ if index < start || index >= end => out.push('\\'),
            _ => {}
        }
        out.push(c);
    }
    out
}
