//! Reads line-based input files for commands such as `import`, `multi` and `reconfig`.
//!
//! The files are often edited by hand, so a byte order mark and LF, CRLF or CR line endings are all
//! accepted. Invalid UTF-8 and unknown JSON fields are reported with their line number.

use std::io::{BufRead, Read};

use serde_json::{Map, Value};

use crate::base::failure::{CommandFailure, Result, exit};
use crate::base::suggest;

/// The maximum line length, which fits the largest znode data in base64 plus its path and ACL.
const LINE_BYTES_MAX: u64 = 400 << 20;

/// Returns the name to use for an input file in messages.
pub fn file_name(argument: &str) -> &str {
    if argument == "-" { "standard input" } else { argument }
}

/// Calls `on_line` with each trimmed line, skipping blank lines and `#` comments. If `on_line`
/// returns a usage error, the line number is added to its message.
pub fn for_each_line(
    mut input: impl BufRead,
    mut on_line: impl FnMut(&str) -> Result<()>,
) -> Result<()> {
    let mut bytes = Vec::new();
    let mut line_number = 0u64;
    loop {
        bytes.clear();
        let read = input.by_ref().take(LINE_BYTES_MAX + 1).read_until(b'\n', &mut bytes);
        if read.map_err(|error| CommandFailure::new(exit::FAILED, error.to_string()))? == 0 {
            return Ok(());
        }
        if bytes.len() as u64 > LINE_BYTES_MAX {
            let message = format!("longer than {LINE_BYTES_MAX} bytes; write one znode per line");
            return Err(CommandFailure::usage(message)
                .with_context(format_args!("line {}", line_number + 1)));
        }

        let text = match (line_number, &bytes[..]) {
            (0, [0xef, 0xbb, 0xbf, text @ ..]) => text,
            (0, [0xff, 0xfe, ..] | [0xfe, 0xff, ..] | [0, 1..=255, ..] | [1..=255, 0, ..]) => {
                return Err(CommandFailure::usage("the text is UTF-16; save it as UTF-8"));
            }
            (_, text) => text,
        };
        let text = text.strip_suffix(b"\n").unwrap_or(text);

        for line in text.strip_suffix(b"\r").unwrap_or(text).split(|byte| *byte == b'\r') {
            line_number += 1;
            let result = match std::str::from_utf8(line).map(str::trim) {
                Ok(line) if line.is_empty() || line.starts_with('#') => Ok(()),
                Ok(line) => on_line(line),
                Err(error) => Err(CommandFailure::usage(format!(
                    "byte {} is not UTF-8; save the file as UTF-8, and write binary data as data64",
                    error.valid_up_to() + 1
                ))),
            };
            result.map_err(|failure| match (failure.exit_code, failure.code) {
                (exit::USAGE, None) => failure.with_context(format_args!("line {line_number}")),
                _ => failure,
            })?;
        }
    }
}

/// Parses a line as a JSON object, rejecting fields that are not in `known`.
pub fn parse_object(line: &str, known: &[&str]) -> Result<Map<String, Value>> {
    if line.starts_with('[') {
        return Err(CommandFailure::usage(
            "expected an object but found a JSON array; write one object per line (jq -c '.[]')",
        ));
    }
    if !line.starts_with('{') {
        let message = r#"not a JSON object; a line looks like {"path":"/a","data":"text"}"#;
        return Err(CommandFailure::usage(message));
    }

    let object: Map<String, Value> = serde_json::from_str(line).map_err(|error| {
        if error.is_eof() {
            return CommandFailure::usage(
                "the JSON object is incomplete; write it on one line (jq -c .)",
            );
        }
        // Drop the parser's line number, which is always 1.
        let text = error.to_string();
        let reason = text.split(" at line ").next().unwrap_or(&text);
        CommandFailure::usage(format!("invalid JSON at column {}: {reason}", error.column()))
    })?;

    match object.keys().find(|name| !known.contains(&name.as_str())) {
        None => Ok(object),
        Some(name) => Err(CommandFailure::usage(match nearest(name, known) {
            Some(suggestion) => format!("unknown field {name:?}; did you mean {suggestion}?"),
            None => format!("unknown field {name:?}; the fields are {}", known.join(", ")),
        })),
    }
}

/// Suggests a known field for a misspelled name or a common synonym.
fn nearest<'a>(name: &str, known: &[&'a str]) -> Option<&'a str> {
    let name = match name.trim().to_lowercase().as_str() {
        "value" | "content" | "text" => "data",
        "key" | "name" | "znode" => "path",
        _ => name.trim(),
    };
    suggest::nearest(name, known.iter().copied())
}

/// Returns the value of a string field, or `None` if the field is missing.
pub fn string_field<'a>(object: &'a Map<String, Value>, name: &str) -> Result<Option<&'a str>> {
    match object.get(name) {
        None => Ok(None),
        Some(Value::String(text)) => Ok(Some(text)),
        Some(_) => Err(CommandFailure::usage(format!(
            "the field `{name}` is not a string; put it in quotes"
        ))),
    }
}

/// Returns the value of an integer field, or `None` if the field is missing.
pub fn int_field(object: &Map<String, Value>, name: &str) -> Result<Option<i64>> {
    let not_an_integer = || {
        CommandFailure::usage(format!("the field `{name}` is not an integer; write only digits"))
    };
    object.get(name).map(|value| value.as_i64().ok_or_else(not_an_integer)).transpose()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lines(bytes: &[u8]) -> Result<Vec<String>> {
        let mut lines = Vec::new();
        for_each_line(bytes, |line| match line {
            "wrong" => Err(CommandFailure::usage("no")),
            _ => {
                lines.push(line.to_owned());
                Ok(())
            }
        })?;
        Ok(lines)
    }

    #[test]
    fn files_as_people_save_them_give_the_same_lines() {
        for text in ["a\nb", "\u{feff}a\r\nb\r\n", "a\rb\r", " a \n\n# c\nb\n"] {
            assert_eq!(lines(text.as_bytes()).unwrap(), ["a", "b"], "{text:?}");
        }
    }

    #[test]
    fn errors_name_the_line() {
        for text in ["a\n\nwrong", "a\r\n\r\nwrong\r\n", "a\r\rwrong"] {
            assert_eq!(lines(text.as_bytes()).unwrap_err().message, "line 3: no");
        }
        assert!(lines(b"a\nb\xe4").unwrap_err().message.starts_with("line 2: byte 2 is not UTF-8"));
        assert!(lines(b"\xff\xfea\0").unwrap_err().message.contains("UTF-16"));
    }
}
