//! Interprets the settings whose values are paths, such as `dataDir` and `dataLogDir`.
//!
//! An obvious mistake in a path, such as a trailing comment, would make the server start with a
//! new, empty directory. Such a path is rejected unless it already holds data. This module never
//! creates a directory.

use std::path::{Path, PathBuf};

use crate::stored_data::{AGENT_SUBDIRECTORY, ZOOKEEPER_SUBDIRECTORY};
use crate::values::{SettingError, SettingValues};

/// The subdirectories in which ZooKeeper and zk-agent store their data.
const DATABASES: [&str; 2] = [ZOOKEEPER_SUBDIRECTORY, AGENT_SUBDIRECTORY];

/// Returns the directory named by `key`, or `None` if the value is missing or empty.
///
/// # Errors
/// Fails if the path has an obvious mistake, or if decoding it as UTF-8 and as ISO-8859-1 gives two
/// directories that both hold data.
pub fn directory(values: &SettingValues, key: &str) -> Result<Option<PathBuf>, SettingError> {
    let Some(text) = values.text(key).filter(|text| !text.is_empty()) else { return Ok(None) };
    let text = match as_utf8(text) {
        None => text.to_owned(),
        Some(utf8) => match (has_data(&utf8), has_data(text)) {
            (true, true) => {
                let reason =
                    format!("both {utf8:?} and {text:?} (the path as Java decodes it) hold data");
                let remedy = "rename or move the directory that does not belong to this server";
                return Err(values.refuse(key, &reason, remedy));
            }
            (false, true) => {
                let warning = format!(
                    "is read as {text:?} (the path as Java decodes it), because that directory \
                     holds data"
                );
                values.warn(key, warning);
                text.to_owned()
            }
            (_, false) => utf8,
        },
    };
    if let Some((mistake, remedy)) = find_mistake(&text) {
        // A `myid` in the directory shows that the path is intended.
        if !has_data(&text) && !Path::new(&text).join("myid").exists() {
            let reason = format!("the directory would be {text:?}: {mistake}");
            return Err(values.refuse(key, &reason, remedy));
        }
        values.warn(
            key,
            format!(
                "is used literally as {text:?} because that directory holds data, but {mistake}"
            ),
        );
    }
    if Path::new(&text).is_relative() {
        values.warn(key, "is relative to the working directory");
    }
    Ok(Some(PathBuf::from(text)))
}

/// Returns the file that a key names. The name is decoded as UTF-8, unless a file exists under the
/// name that Java would read.
pub fn file(values: &SettingValues, key: &str) -> Option<PathBuf> {
    let text = values.text(key).filter(|text| !text.is_empty())?;
    match as_utf8(text) {
        Some(utf8) if !Path::new(text).exists() => Some(utf8.into()),
        _ => Some(text.into()),
    }
}

/// Reinterprets a value that was read as ISO-8859-1 as UTF-8, which most editors write. Returns
/// `None` if the value is plain ASCII or is not valid UTF-8.
pub fn as_utf8(text: &str) -> Option<String> {
    if text.is_ascii() {
        return None;
    }
    let bytes: Option<Vec<u8>> = text.chars().map(|c| u8::try_from(c).ok()).collect();
    String::from_utf8(bytes?).ok()
}

fn has_data(path: &str) -> bool {
    DATABASES.iter().any(|name| Path::new(path).join(name).exists())
}

/// Looks for an obvious mistake in `path`, and returns a description and a suggested fix.
pub fn find_mistake(path: &str) -> Option<(&'static str, &'static str)> {
    const COMMENTS: [&str; 3] = [" #", " //", " ;"];
    const QUOTES: [char; 6] = ['"', '\'', '`', '\u{201c}', '\u{201d}', '\u{201e}'];
    let is_invisible = |c: char| {
        let is_format = matches!(c, '\u{ad}' | '\u{200b}'..='\u{200f}' | '\u{2060}' | '\u{feff}');
        c.is_control() || is_format || (c.is_whitespace() && c != ' ')
    };
    let bytes = path.as_bytes();
    Some(if COMMENTS.iter().any(|mark| path.contains(mark)) {
        ("a comment can't follow a value", "put the comment on a line of its own")
    } else if path.contains(is_invisible) {
        ("it contains an invisible character", "type the path again")
    } else if path.starts_with(QUOTES) || path.ends_with(QUOTES) {
        ("quotes would be part of the path", "remove the quotes")
    } else if path.ends_with([';', ',']) {
        ("the last character would be part of the path", "remove it")
    } else if path.starts_with('~') {
        ("~ is not expanded here", "write the home directory in full")
    } else if path.contains('$') || path.contains("{{") || has_windows_variable(path) {
        ("variables are not expanded", "write the path in full")
    } else if path.starts_with(['=', ':']) {
        ("it begins with a second = or :", "use a single = between the key and the path")
    } else if path.contains("://") {
        ("it is a URL", "use a plain path without the URL scheme")
    } else if bytes.len() > 1 && bytes[0].is_ascii_alphabetic() && bytes[1] == b':' {
        ("it is a Windows path", "use a Unix path, such as /var/lib/zk-agent")
    } else {
        return None;
    })
}

/// Returns whether `path` contains a Windows-style variable such as `%APPDATA%`.
fn has_windows_variable(path: &str) -> bool {
    let parts: Vec<&str> = path.split('%').collect();
    let name =
        |part: &&str| !part.is_empty() && part.chars().all(|c| c.is_ascii_alphabetic() || c == '_');
    parts.len() > 2 && parts[1..parts.len() - 1].iter().any(name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mistakes_are_told_from_odd_names() {
        for path in [
            "/var/lib/zk   # fast",
            "/var/lib/zk // fast",
            "/var/lib/zk\u{a0}",
            "/var/lib/zk\t# fast",
            "\"/var/lib/zk\"",
            "/var/lib/zk;",
            "~/zk",
            "$HOME/zk",
            "/srv/${NAME}/zk",
            "/srv/{{ zk_dir }}",
            "%APPDATA%/zk",
            "C:/zk",
            "C:zkdata",
            "file:///var/lib/zk",
            "=/var/lib/zk",
        ] {
            assert!(find_mistake(path).is_some(), "{path:?}");
        }
        for path in
            ["/srv/my data", "/srv/zk#1", "/srv/données", "/srv/100%", "zk", "/srv/a-b_c.d+e"]
        {
            assert_eq!(find_mistake(path), None, "{path:?}");
        }
    }

    #[test]
    fn utf8_is_seen_through_latin_1() {
        let latin1 = |text: &str| text.bytes().map(char::from).collect::<String>();
        assert_eq!(as_utf8(&latin1("/srv/größe")).as_deref(), Some("/srv/größe"));
        assert_eq!(as_utf8("/srv/größe"), None, "it is ISO-8859-1 indeed, or was escaped");
        assert_eq!(as_utf8("/srv/ж"), None);
        assert_eq!(as_utf8("/srv/plain"), None);
    }
}
