//! Parses a znode's create mode from flags or from JSON input.

use serde_json::{Map, Value};
use zkclient::calls::Mode;

use crate::base::failure::{Result, misuse};
use crate::base::input_lines::{int_field, string_field};

/// Returns the create mode for a command's flags. The caller must reject flags that conflict.
pub fn mode_from_flags(
    ttl_ms: Option<i64>,
    is_container: bool,
    is_ephemeral: bool,
    is_sequential: bool,
) -> Mode {
    match (ttl_ms, is_container, is_ephemeral, is_sequential) {
        (Some(ms), .., true) => Mode::TtlSequential(ms),
        (Some(ms), .., false) => Mode::Ttl(ms),
        (None, true, ..) => Mode::Container,
        (None, false, true, true) => Mode::EphemeralSequential,
        (None, false, true, false) => Mode::Ephemeral,
        (None, false, false, true) => Mode::PersistentSequential,
        (None, false, false, false) => Mode::Persistent,
    }
}

/// Converts a mode name and an optional TTL into a create mode.
pub fn parse_mode(name: &str, ttl_ms: Option<i64>) -> Result<Mode> {
    Ok(match (name, ttl_ms) {
        ("persistent", None) => Mode::Persistent,
        ("persistent", Some(ms)) | ("ttl", Some(ms)) => Mode::Ttl(ms),
        ("sequential", Some(ms)) => Mode::TtlSequential(ms),
        ("sequential", None) => Mode::PersistentSequential,
        ("ephemeral", None) => Mode::Ephemeral,
        ("ephemeral-sequential", None) => Mode::EphemeralSequential,
        ("container", None) => Mode::Container,
        ("ttl", None) => {
            return misuse("mode `ttl` requires a `ttl` field, in milliseconds");
        }
        ("ephemeral" | "ephemeral-sequential" | "container", Some(_)) => {
            return misuse(format!("mode `{name}` does not support a TTL; remove the `ttl` field"));
        }
        _ => {
            return misuse(format!(
                "unknown mode {name:?}; use persistent, ephemeral, sequential, \
                 ephemeral-sequential, container or ttl"
            ));
        }
    })
}

/// Reads the create mode from the `mode` and `ttl` fields of a JSON object.
pub fn mode_from_json(object: &Map<String, Value>) -> Result<Mode> {
    parse_mode(string_field(object, "mode")?.unwrap_or("persistent"), int_field(object, "ttl")?)
}
