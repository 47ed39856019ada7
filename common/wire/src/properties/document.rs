//! Edits individual keys in a properties file while preserving the rest of the file.
//!
//! Unedited lines keep their exact bytes, whatever their encoding. A byte order mark is removed,
//! because ZooKeeper would treat it as part of the first key. New values are written as escaped
//! ASCII.

use super::{
    NaturalLines, PropertyEntry, ends_with_open_backslash, latin_1, strip_byte_order_mark, trimmed,
};

/// The editable contents of a properties file such as `zoo.cfg`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PropertiesDocument {
    lines: Vec<LogicalLine>,
}

/// An entry with its continuations, a comment, or an empty line.
#[derive(Clone, Debug, PartialEq, Eq)]
struct LogicalLine {
    /// The original text including the line ending, with one character for each byte of the file.
    text: String,
    /// The key and value, or `None` for a comment or blank line.
    entry: Option<(String, String)>,
}

impl LogicalLine {
    fn content(&self) -> &str {
        let text = self.text.strip_suffix('\n').unwrap_or(&self.text);
        text.strip_suffix('\r').unwrap_or(text)
    }

    fn has(&self, predicate: impl Fn(&str) -> bool) -> bool {
        self.entry.as_ref().is_some_and(|(key, _)| predicate(key))
    }
}

impl PropertiesDocument {
    /// Parses the contents of a file.
    ///
    /// # Errors
    /// Fails on a file that the server could not parse either. The message suggests a fix.
    pub fn parse(bytes: &[u8]) -> Result<PropertiesDocument, String> {
        let body = strip_byte_order_mark(bytes)
            .map_err(|error| format!("the file {error}; save it as UTF-8"))?;
        let text = latin_1(body);
        let mut input = NaturalLines { rest: &text, line: 0 };
        let mut lines = Vec::new();
        while !input.rest.is_empty() {
            let start = input.rest;
            let entry =
                input.entry().map_err(|error| format!("{error}; write \\\\ for a backslash"))?;
            let entry = entry.map(trimmed).map(|PropertyEntry { key, value, .. }| (key, value));
            lines.push(LogicalLine {
                text: start[..start.len() - input.rest.len()].to_owned(),
                entry,
            });
        }
        Ok(PropertiesDocument { lines })
    }

    /// Returns the contents of the file, including any edits.
    pub fn bytes(&self) -> Vec<u8> {
        self.lines.iter().flat_map(|line| line.text.chars()).map(|c| c as u8).collect()
    }

    /// Returns the keys and values in file order, including duplicates.
    pub fn entries(&self) -> impl Iterator<Item = (&str, &str)> {
        self.lines.iter().flat_map(|line| &line.entry).map(|(key, value)| (&**key, &**value))
    }

    /// Returns the last value of `key`, or `None` if the key is missing or that value is empty.
    pub fn value(&self, key: &str) -> Option<&str> {
        let (_, value) = self.entries().filter(|(name, _)| *name == key).last()?;
        Some(value).filter(|value| !value.is_empty())
    }

    /// Returns the value of `key` as a path. It is decoded as UTF-8 if possible, since most editors
    /// use that encoding.
    pub fn path(&self, key: &str) -> Option<String> {
        let value = self.value(key)?;
        let bytes: Option<Vec<u8>> = value.chars().map(|c| u8::try_from(c).ok()).collect();
        bytes.and_then(|bytes| String::from_utf8(bytes).ok()).or_else(|| Some(value.to_owned()))
    }

    /// Returns whether the value of `key` is `true`, ignoring case.
    pub fn is_on(&self, key: &str) -> bool {
        self.value(key).is_some_and(|value| value.eq_ignore_ascii_case("true"))
    }

    /// Removes the entries whose keys match `predicate`.
    pub fn remove(&mut self, predicate: impl Fn(&str) -> bool) {
        self.lines.retain(|line| !line.has(&predicate));
    }

    /// Sets `key` to `value`, replacing its first entry and removing any duplicates. A new key is
    /// appended to the file. The key must not require escaping.
    pub fn set(&mut self, key: &str, value: &str) {
        let text = format!("{key}={}{}", escaped(value), self.line_end());
        let line = LogicalLine { text, entry: Some((key.to_owned(), value.to_owned())) };
        let first = self.lines.iter().position(|line| line.has(|name| name == key));
        self.remove(|name| name == key);
        match first {
            Some(index) => self.lines.insert(index, line),
            None => self.push(line),
        }
    }

    /// Returns whether the file has a line that equals `comment`.
    pub fn has_comment(&self, comment: &str) -> bool {
        self.lines.iter().any(|line| line.content() == comment)
    }

    /// Appends `comment`, which must be a single line of ASCII that starts with `#`.
    pub fn add_comment(&mut self, comment: &str) {
        self.push(LogicalLine { text: format!("{comment}{}", self.line_end()), entry: None });
    }

    /// Removes every line that equals `comment`.
    pub fn remove_comment(&mut self, comment: &str) {
        self.lines.retain(|line| line.content() != comment);
    }

    fn line_end(&self) -> &'static str {
        let is_windows = self.lines.first().is_some_and(|line| line.text.ends_with("\r\n"));
        if is_windows { "\r\n" } else { "\n" }
    }

    fn push(&mut self, line: LogicalLine) {
        let end = self.line_end();
        if let Some(last) = self.lines.last_mut() {
            if !last.text.ends_with('\n') {
                last.text.push_str(if last.text.ends_with('\r') { "\n" } else { end });
            }
            // Add a blank line so that the trailing backslash does not join the new line to the
            // previous value.
            if last.entry.is_some() && ends_with_open_backslash(last.content()) {
                last.text.push_str(end);
            }
        }
        self.lines.push(line);
    }
}

fn escaped(value: &str) -> String {
    let unit = |unit: u16| match unit {
        0x5c => "\\\\".to_owned(),
        0x20..=0x7e => char::from(unit as u8).to_string(),
        other => format!("\\u{other:04x}"),
    };
    value.encode_utf16().map(unit).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::properties::parse_bytes;

    #[test]
    fn a_file_stays_as_it_was_saved() {
        let mut file = PropertiesDocument::parse(
            b"\xef\xbb\xbfa : 1\r\n# gr\xfc\r\nb=\\\r\n 2\r\nc=/\xc3\xbc",
        )
        .unwrap();
        assert_eq!((file.value("a"), file.path("c").as_deref()), (Some("1"), Some("/\u{fc}")));
        file.remove(|key| key == "b");
        file.set("d", "x\ny");
        assert_eq!(file.bytes(), b"a : 1\r\n# gr\xfc\r\nc=/\xc3\xbc\r\nd=x\\u000ay\r\n");
        assert!(PropertiesDocument::parse(b"\xff\xfea\0").unwrap_err().contains("UTF-16"));
    }

    /// Goal: setting one key never changes how the other keys are parsed, whatever the file
    /// contains.
    #[test]
    fn an_edit_changes_only_its_key() {
        let alphabet = b"aab=:\\\\ \t\n\n\r#\xfc";
        let read = |bytes: &[u8]| -> (Vec<_>, Vec<_>) {
            let entries = parse_bytes(bytes).unwrap().into_iter();
            entries.map(|entry| (entry.key, entry.value)).partition(|(key, _)| key == "a")
        };
        let mut state = 1u64;
        for _ in 0..20_000 {
            let bytes = [(); 12].map(|()| {
                state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
                alphabet[(state >> 33) as usize % alphabet.len()]
            });
            let mut file = PropertiesDocument::parse(&bytes).unwrap();
            assert_eq!(file.bytes(), bytes);
            let value = "=\n\u{1f600}\\";
            file.set("a", value);
            let expected = (vec![("a".to_owned(), value.to_owned())], read(&bytes).1);
            assert_eq!(read(&file.bytes()), expected, "{bytes:?}");
        }
    }
}
