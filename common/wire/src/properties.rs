//! Parses the Java properties format, including comments, continuation lines and escapes.
//!
//! The format is used for `zoo.cfg` and for the dynamic configuration, both on disk and between
//! servers. This module does not interpret the values. Memory use is proportional to the input
//! size.

mod document;

use std::fmt;

pub use document::PropertiesDocument;

/// A `key=value` entry in a properties file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PropertyEntry {
    pub key: String,
    /// The value, including any trailing whitespace.
    pub value: String,
    /// The 1-based number of the line on which the entry starts.
    pub line: usize,
}

/// The error for a `\u` that is not followed by four hexadecimal digits. As in Java, it makes the
/// entire file invalid.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BadEscape {
    /// The 1-based number of the line on which the entry starts.
    pub line: usize,
}

impl fmt::Display for BadEscape {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "line {}: \\u needs four hexadecimal digits", self.line)
    }
}

/// Returns whether the value of `key` is a secret that must never be printed.
pub fn is_secret(key: &str) -> bool {
    let key = key.to_ascii_lowercase();
    // Match loosely, because a misspelled key appears in messages and its value is still a secret.
    ["passw", "pasw", "passphrase", "superdigest"].iter().any(|part| key.contains(part))
}

/// Strips the UTF-8 byte order mark that editors on Windows add.
///
/// # Errors
/// Fails if the file is UTF-16, which is also common on Windows. None of its keys would be
/// recognized if it were read byte by byte.
pub fn strip_byte_order_mark(bytes: &[u8]) -> Result<&[u8], &'static str> {
    match bytes {
        [0xef, 0xbb, 0xbf, text @ ..] => Ok(text),
        [0xff, 0xfe, ..] | [0xfe, 0xff, ..] | [0, 1..=255, ..] | [1..=255, 0, ..] => {
            Err("is UTF-16")
        }
        text => Ok(text),
    }
}

/// Parses `text` and returns its entries in order. Duplicates are kept, and by convention the last
/// one wins.
pub fn parse(text: &str) -> Result<Vec<PropertyEntry>, BadEscape> {
    let mut entries = Vec::new();
    let mut lines = NaturalLines { rest: text, line: 0 };
    while !lines.rest.is_empty() {
        entries.extend(lines.entry()?);
    }
    Ok(entries)
}

/// Parses a file as ISO-8859-1, as the server does, and trims the keys and values.
pub fn parse_bytes(bytes: &[u8]) -> Result<Vec<PropertyEntry>, BadEscape> {
    Ok(parse(&latin_1(bytes))?.into_iter().map(trimmed).collect())
}

fn latin_1(bytes: &[u8]) -> String {
    bytes.iter().copied().map(char::from).collect()
}

/// Trims the key and value like Java's `String.trim`, which removes all characters up to U+0020.
fn trimmed(entry: PropertyEntry) -> PropertyEntry {
    let trim = |text: &str| text.trim_matches(|c| c <= ' ').to_owned();
    PropertyEntry { key: trim(&entry.key), value: trim(&entry.value), ..entry }
}

/// A cursor over the physical lines of a file, which Java's specification calls natural lines.
struct NaturalLines<'a> {
    rest: &'a str,
    line: usize,
}

impl<'a> NaturalLines<'a> {
    /// Parses the next line and its continuation lines. Returns `None` for a comment or blank line.
    fn entry(&mut self) -> Result<Option<PropertyEntry>, BadEscape> {
        let first = self.next().unwrap_or_default().trim_start_matches(is_blank);
        let line = self.line;
        if first.is_empty() || first.starts_with(['#', '!']) {
            return Ok(None);
        }

        let mut logical = first.to_owned();
        while ends_with_open_backslash(&logical) {
            logical.pop();
            match self.next() {
                Some(more) => logical.push_str(more.trim_start_matches(is_blank)),
                None => break,
            }
        }

        let (key, value) = split(&logical);
        let key = unescape(key).ok_or(BadEscape { line })?;
        let value = unescape(value).ok_or(BadEscape { line })?;
        Ok(Some(PropertyEntry { key, value, line }))
    }

    fn next(&mut self) -> Option<&'a str> {
        if self.rest.is_empty() {
            return None;
        }
        self.line += 1;
        let end = self.rest.find(['\n', '\r']).unwrap_or(self.rest.len());
        let (line, rest) = self.rest.split_at(end);
        let ends = ["\r\n", "\r", "\n"].into_iter();
        self.rest = ends.filter_map(|end| rest.strip_prefix(end)).next().unwrap_or("");
        Some(line)
    }
}

fn is_blank(c: char) -> bool {
    matches!(c, ' ' | '\t' | '\x0c')
}

fn ends_with_open_backslash(line: &str) -> bool {
    line.bytes().rev().take_while(|&b| b == b'\\').count() % 2 == 1
}

/// Splits a line into key and value at the first unescaped `=`, `:` or whitespace character.
fn split(line: &str) -> (&str, &str) {
    let mut is_escaped = false;
    let end = line.find(|c: char| {
        let ends = !is_escaped && (is_blank(c) || matches!(c, '=' | ':'));
        is_escaped = !is_escaped && c == '\\';
        ends
    });
    let (key, rest) = line.split_at(end.unwrap_or(line.len()));
    let value = rest.trim_start_matches(is_blank);
    match value.strip_prefix(['=', ':']) {
        Some(value) => (key, value.trim_start_matches(is_blank)),
        None => (key, value),
    }
}

fn unescape(text: &str) -> Option<String> {
    if !text.contains('\\') {
        return Some(text.to_owned());
    }
    // Each escape is a UTF-16 code unit, so two escapes may form a single character.
    let mut units: Vec<u16> = Vec::with_capacity(text.len());
    let mut buffer = [0; 2];
    let mut chars = text.chars();
    while let Some(c) = chars.next() {
        if c != '\\' {
            units.extend_from_slice(c.encode_utf16(&mut buffer));
            continue;
        }
        let Some(escaped) = chars.next() else { break };
        units.push(match escaped {
            't' => 9,
            'n' => 10,
            'r' => 13,
            'f' => 12,
            'u' => {
                let mut unit = 0;
                for _ in 0..4 {
                    unit = unit * 16 + chars.next()?.to_digit(16)? as u16;
                }
                unit
            }
            other => {
                units.extend_from_slice(other.encode_utf16(&mut buffer));
                continue;
            }
        });
    }
    Some(String::from_utf16_lossy(&units))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pairs(text: &str) -> Vec<(String, String, usize)> {
        let entries = parse(text).unwrap();
        entries.into_iter().map(|e| (e.key, e.value, e.line)).collect()
    }

    fn single_entry(text: &str) -> (String, String) {
        let all = pairs(text);
        assert_eq!(all.len(), 1, "{all:?}");
        (all[0].0.clone(), all[0].1.clone())
    }

    #[test]
    fn separators_and_blanks() {
        for text in ["a=b", "a = b", "  a\t:\tb", "a b", "a:b", "a   b", "a=b\r\n", "\x0ca=b\r"] {
            assert_eq!(single_entry(text), ("a".into(), "b".into()), "{text:?}");
        }
        assert_eq!(single_entry("a==b"), ("a".into(), "=b".into()));
        assert_eq!(single_entry("a = : b"), ("a".into(), ": b".into()));
        assert_eq!(single_entry("a"), ("a".into(), String::new()));
        assert_eq!(single_entry("=b"), (String::new(), "b".into()));
    }

    #[test]
    fn comments_and_empty_lines_are_not_entries() {
        assert_eq!(pairs("# a=b\n\n  ! c=d\n \t\n"), []);
        assert_eq!(single_entry("a=b # not a comment"), ("a".into(), "b # not a comment".into()));
    }

    #[test]
    fn lines_are_counted_and_duplicates_kept() {
        let text = "a=1\r\n#\r\nb=2\\\n  2\n\na=3";
        let expected = [("a", "1", 1), ("b", "22", 3), ("a", "3", 6)];
        assert_eq!(pairs(text), expected.map(|(k, v, l)| (k.to_string(), v.to_string(), l)));
    }

    #[test]
    fn continuation_needs_an_odd_number_of_backslashes() {
        assert_eq!(single_entry("a=b\\\\\n"), ("a".into(), "b\\".into()));
        assert_eq!(single_entry("a=b\\\n # c"), ("a".into(), "b# c".into()));
        assert_eq!(single_entry("a=b\\"), ("a".into(), "b".into()));
    }

    #[test]
    fn escapes() {
        assert_eq!(single_entry("a\\=b\\ c=\\u0041\\t\\q\\\\"), ("a=b c".into(), "A\tq\\".into()));
        assert_eq!(single_entry("a=\\uD83D\\uDE00"), ("a".into(), "\u{1f600}".into()));
        assert_eq!(parse("\na=\\u00g0"), Err(BadEscape { line: 2 }));
        assert_eq!(parse("a=\\u00"), Err(BadEscape { line: 1 }));
    }

    #[test]
    fn no_input_panics() {
        let alphabet: Vec<char> = "a=:\\ \tu0\n\r#!\u{fc}".chars().collect();
        let mut state = 1u64;
        for _ in 0..20_000 {
            let mut text = String::new();
            for _ in 0..12 {
                state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
                text.push(alphabet[(state >> 33) as usize % alphabet.len()]);
            }
            if let Ok(entries) = parse(&text) {
                assert!(entries.len() <= 12);
            }
        }
    }
}
