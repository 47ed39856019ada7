//! Reads configuration files and classifies the errors that occur when reading them.

use std::path::Path;
use std::{fs, io};

use zk_wire::properties::strip_byte_order_mark;
use zk_wire::properties::{PropertyEntry, parse_bytes};

use crate::values::{ErrorScope, SettingError, SettingOrigin};

/// The size limit for a configuration file. Larger files are rejected.
const FILE_BYTES_MAX: u64 = 1 << 20;

fn refuse_file(path: &Path, label: &str, reason: String, remedy: &str) -> SettingError {
    SettingOrigin::WholeFile(path.to_owned()).refuse(label, &reason, remedy)
}

const SAVE_AS_UTF8: &str = "save it as UTF-8";

/// Parses the contents of a file into entries. Error messages refer to the file as `label`.
pub fn parse(path: &Path, label: &str, bytes: &[u8]) -> Result<Vec<PropertyEntry>, SettingError> {
    let text = strip_byte_order_mark(bytes);
    let bytes = text.map_err(|error| refuse_file(path, label, error.to_owned(), SAVE_AS_UTF8))?;
    let remedy = "write \\\\ for a backslash";
    parse_bytes(bytes).map_err(|error| refuse_file(path, label, error.to_string(), remedy))
}

/// Returns whether a read error may be temporary, because it is caused by a disk, a mount or a
/// resource limit rather than by the configuration.
pub fn is_transient(error: &io::Error) -> bool {
    use io::ErrorKind::{
        InvalidData, InvalidFilename, IsADirectory, NotADirectory, NotFound, PermissionDenied,
    };
    let permanent =
        [NotFound, PermissionDenied, IsADirectory, NotADirectory, InvalidFilename, InvalidData];
    !permanent.contains(&error.kind())
}

/// Describes why a key or certificate file cannot be read, and suggests a fix for permission
/// errors.
pub fn describe_read_error(error: &io::Error) -> String {
    match error.kind() {
        io::ErrorKind::PermissionDenied => format!(
            "{error}; let the server's user read it (for a package installation, use chgrp \
             zk-agent and chmod g+r)"
        ),
        _ => error.to_string(),
    }
}

/// Returns whether a read error affects the whole host or possibly only the current process.
pub fn error_scope(path: &Path, error: &io::Error) -> ErrorScope {
    let is_denied = error.kind() == io::ErrorKind::PermissionDenied;
    if is_denied || path.starts_with("/run/credentials") {
        ErrorScope::Process
    } else {
        ErrorScope::Host
    }
}

/// Reads and parses a file. Error messages refer to the file as `label`.
pub fn read_entries(path: &Path, label: &str) -> Result<Vec<PropertyEntry>, SettingError> {
    let refuse = |reason: String, remedy: &str| refuse_file(path, label, reason, remedy);
    let read_error = |error: io::Error| match error.kind() {
        io::ErrorKind::NotFound => refuse("there is no such file".to_owned(), "correct its path"),
        _ => refuse(error.to_string(), "make sure that the file exists and is readable")
            .transient(is_transient(&error)),
    };

    let length = fs::metadata(path).map(|meta| meta.len()).map_err(read_error)?;
    if length > FILE_BYTES_MAX {
        return Err(refuse(
            format!("the file is too large ({length} bytes)"),
            "check that the path points to a configuration file",
        ));
    }
    let bytes = fs::read(path).map_err(read_error)?;
    parse(path, label, &bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn marks_of_utf8_are_skipped_and_utf16_is_named() {
        let parsed = |bytes: &[u8]| parse(Path::new("zoo.cfg"), "config file", bytes);
        let entry = PropertyEntry { key: "a".into(), value: "1".into(), line: 1 };
        assert_eq!(parsed(b"\xef\xbb\xbfa=1\r\n"), Ok(vec![entry]));
        assert_eq!(parsed(b""), Ok(Vec::new()));
        for utf16 in [&b"\xff\xfea\0=\0"[..], b"\xfe\xff\0a\0=", b"a\0=\0", b"\0a\0="] {
            let refusal = parsed(utf16).unwrap_err().to_string();
            assert_eq!(refusal, "zoo.cfg: config file: is UTF-16; save it as UTF-8");
        }
    }
}
