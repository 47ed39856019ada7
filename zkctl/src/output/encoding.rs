//! Converts znode data to and from text, hex dumps, base64 and JSON.
//!
//! In JSON, UTF-8 data is stored in the `data` field. Other data is base64-encoded in `data64`.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Map, Value, json};

use crate::base::failure::{CommandFailure, misuse};

/// The display format for znode data.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, clap::ValueEnum)]
pub enum DataFormat {
    /// The exact bytes for a file or pipe. A terminal shows text as is, and binary data as a hex
    /// dump.
    #[default]
    Auto,
    /// Text followed by a newline. Invalid UTF-8 is replaced with U+FFFD.
    Text,
    /// The exact bytes, without a trailing newline.
    Raw,
    /// A hex dump.
    Hex,
    /// Base64.
    Base64,
    /// Indented JSON. The command fails if the data is not valid JSON.
    Json,
}

pub fn to_base64(bytes: &[u8]) -> String {
    STANDARD.encode(bytes)
}

/// Decodes base64, ignoring surrounding whitespace.
pub fn from_base64(text: &str) -> Result<Vec<u8>, CommandFailure> {
    STANDARD
        .decode(text.trim())
        .map_err(|error| CommandFailure::usage(format!("{text:?} is not valid base64: {error}")))
}

/// Formats a hex dump. Each line shows an offset, followed by 16 bytes in hex and in ASCII.
pub fn hex_dump(bytes: &[u8]) -> String {
    let mut out = String::new();
    for (line, chunk) in bytes.chunks(16).enumerate() {
        out.push_str(&format!("{:08x} ", line * 16));
        for index in 0..16 {
            if index == 8 {
                out.push(' ');
            }
            match chunk.get(index) {
                Some(byte) => out.push_str(&format!(" {byte:02x}")),
                None => out.push_str("   "),
            }
        }
        let to_ascii =
            |byte: &u8| if (0x20..0x7f).contains(byte) { char::from(*byte) } else { '.' };
        let text: String = chunk.iter().map(to_ascii).collect();
        out.push_str(&format!("  |{text}|\n"));
    }
    out
}

/// Adds znode data to a JSON object, as `data` if it is UTF-8 or null, and as `data64` otherwise.
pub fn put_data(object: &mut Map<String, Value>, data: Option<&[u8]>) {
    put_data_as(object, "data", data);
}

/// Works like [`put_data`], with the fields `name` and `name64`.
pub fn put_data_as(object: &mut Map<String, Value>, name: &str, data: Option<&[u8]>) {
    match data.map(std::str::from_utf8).transpose() {
        Ok(text) => object.insert(name.to_owned(), json!(text)),
        Err(_) => object.insert(format!("{name}64"), json!(data.map(to_base64))),
    };
}

/// Reads znode data from a JSON object. A missing field is treated as null data.
pub fn data_from_json(object: &Map<String, Value>) -> Result<Option<Vec<u8>>, CommandFailure> {
    match (object.get("data"), object.get("data64")) {
        (Some(_), Some(_)) => misuse("the fields `data` and `data64` are both set; keep one"),
        (None | Some(Value::Null), None) => Ok(None),
        (Some(Value::String(text)), None) => Ok(Some(text.clone().into_bytes())),
        (None, Some(Value::String(text))) => from_base64(text).map(Some),
        (data, data64) => {
            let value = data.or(data64).map(ToString::to_string).unwrap_or_default();
            misuse(format!("data {value} is not a string; put it in quotes"))
        }
    }
}

/// Returns a one-line preview of the first `chars_max` characters of `data`.
pub fn data_preview(data: &[u8], chars_max: usize) -> String {
    let Ok(text) = std::str::from_utf8(data) else {
        return format!("({} bytes, no text)", data.len());
    };
    let mut out: String =
        text.chars().take(chars_max).collect::<String>().escape_debug().to_string();
    if text.chars().nth(chars_max).is_some() {
        out.push_str("...");
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn data_goes_through_json() {
        for data in [None, Some(&b""[..]), Some(b"text \"x\""), Some(&[0, 0xff, 0xfe])] {
            let mut object = Map::new();
            put_data(&mut object, data);
            assert_eq!(data_from_json(&object).unwrap().as_deref(), data, "{object:?}");
        }
        let wrong: Value = json!({"data": 5});
        assert!(data_from_json(wrong.as_object().unwrap()).is_err());
        let both: Value = json!({"data": "a", "data64": "YQ=="});
        assert!(data_from_json(both.as_object().unwrap()).is_err());
    }

    #[test]
    fn dumps_have_sixteen_bytes_a_line() {
        let dump = hex_dump(b"0123456789abcdefg\x01");
        let lines: Vec<&str> = dump.lines().collect();
        assert_eq!(
            lines[0],
            "00000000  30 31 32 33 34 35 36 37  38 39 61 62 63 64 65 66  |0123456789abcdef|"
        );
        assert!(lines[1].starts_with("00000010  67 01 ") && lines[1].ends_with("|g.|"), "{dump}");
    }

    #[test]
    fn long_data_is_cut_and_binary_data_is_counted() {
        assert_eq!(data_preview(b"abcdef", 3), "abc...");
        assert_eq!(data_preview(b"a\nb", 10), "a\\nb");
        assert_eq!(data_preview(&[0xff, 0xfe], 10), "(2 bytes, no text)");
    }
}
