//! Reads line-based input files for commands such as `import`, `multi` and `reconfig`.
//!
//! The files are often edited by hand, so LF, CRLF and CR line endings are all accepted. They may
//! be too large for `zk_config::text`, so they are decoded as a stream, in the same encodings.
//! Invalid bytes and unknown JSON fields are reported with their line number.

use std::io::BufRead;

use encoding_rs::{DecoderResult, UTF_8};
use serde_json::{Map, Value};

use crate::base::failure::{CommandFailure, Result, exit, misuse};
use crate::base::suggest;

/// The maximum line length, which fits the largest znode data in base64 plus its path and ACL.
const LINE_BYTES_MAX: usize = 400 << 20;
/// The amount of text that is decoded at a time.
const PIECE_BYTES: usize = 64 << 10;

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
    let mut decoder = UTF_8.new_decoder();
    let mut piece = String::with_capacity(PIECE_BYTES);
    let mut pending = String::new();
    let mut line_number = 0;
    let line_error = |number: usize, reason: &str| {
        Err(CommandFailure::usage(reason).with_context(format_args!("line {number}")))
    };
    loop {
        let bytes = input.fill_buf().map_err(|error| CommandFailure::failed(error.to_string()))?;
        let is_last = bytes.is_empty();
        piece.clear();
        let (result, count) =
            decoder.decode_to_string_without_replacement(bytes, &mut piece, is_last);
        input.consume(count);
        if line_number == 0 && pending.is_empty() && piece.bytes().take(2).any(|byte| byte == 0) {
            return line_error(1, "the text is UTF-16 without a BOM; save it as UTF-8");
        }

        let is_malformed = matches!(result, DecoderResult::Malformed(..));
        if is_last && !is_malformed {
            piece.push('\n');
        }
        let complete_bytes = piece.rfind('\n').map_or(0, |index| pending.len() + index + 1);
        pending.push_str(&piece);
        for line in pending[..complete_bytes].lines().flat_map(|line| line.split('\r')) {
            line_number += 1;
            let line = line.trim();
            if !line.is_empty() && !line.starts_with('#') {
                on_line(line).map_err(|failure| match (failure.exit_code, failure.code) {
                    (exit::USAGE, None) => failure.with_context(format_args!("line {line_number}")),
                    _ => failure,
                })?;
            }
        }
        pending.drain(..complete_bytes);

        if is_malformed {
            let reason = "not valid UTF-8; save the file as UTF-8, and write binary data as data64";
            return line_error(line_number + pending.split('\r').count(), reason);
        } else if pending.len() > LINE_BYTES_MAX {
            let reason = format!("longer than {LINE_BYTES_MAX} bytes; write one znode per line");
            return line_error(line_number + 1, &reason);
        } else if is_last {
            return Ok(());
        }
    }
}

/// Parses a line as a JSON object, rejecting fields that are not in `known`.
pub fn parse_object(line: &str, known: &[&str]) -> Result<Map<String, Value>> {
    if line.starts_with('[') {
        return misuse(
            "expected an object but found a JSON array; write one object per line (jq -c '.[]')",
        );
    }
    if !line.starts_with('{') {
        let message = r#"not a JSON object; a line looks like {"path":"/a","data":"text"}"#;
        return misuse(message);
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
        Some(name) => misuse(match nearest(name, known) {
            Some(suggestion) => format!("unknown field {name:?}; did you mean {suggestion}?"),
            None => format!("unknown field {name:?}; the fields are {}", known.join(", ")),
        }),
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
        Some(_) => misuse(format!("the field `{name}` is not a string; put it in quotes")),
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
        for bytes in [&b"a\nb\xe4"[..], b"a\rb\xe4c\n", b"a\r\n\xe4\n"] {
            assert!(lines(bytes).unwrap_err().message.starts_with("line 2: not valid UTF-8"));
        }
        assert!(lines(b"a\0\n\0").unwrap_err().message.contains("UTF-16"));
    }

    #[test]
    fn characters_and_lines_may_span_reads() {
        let long = "ä".repeat(PIECE_BYTES);
        let text = format!("\u{feff}größe\r\n{long}\r\nend");
        let utf16: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
        for bytes in [text.as_bytes(), &utf16] {
            assert_eq!(lines(bytes).unwrap(), ["größe", &long, "end"]);
            let mut lengths = Vec::new();
            let result = for_each_line(std::io::BufReader::with_capacity(1, bytes), |line| {
                lengths.push(line.len());
                Ok(())
            });
            assert_eq!((result, lengths), (Ok(()), vec![7, long.len(), 3]));
        }
    }
}
