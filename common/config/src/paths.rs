//! `dataDir` and `dataLogDir` as paths.
//!
//! Reads directories, never creates one. A path with an obvious mistake, such as a comment after
//! it, would start a new, empty directory. It is refused unless it already holds data.

use std::path::{Path, PathBuf};

use crate::stored_data::{AGENT_SUBDIRECTORY, ZOOKEEPER_SUBDIRECTORY};
use crate::values::{Refusal, Values};

/// The subdirectories that hold a database: Apache's and ours.
const DATABASES: [&str; 2] = [ZOOKEEPER_SUBDIRECTORY, AGENT_SUBDIRECTORY];

/// The directory that a key names; none when it isn't given or empty.
///
/// # Errors
/// If the path has an obvious mistake, or if both its encodings name a directory with data.
pub fn directory(values: &Values, key: &str) -> Result<Option<PathBuf>, Refusal> {
    let Some(text) = values.text(key).filter(|text| !text.is_empty()) else { return Ok(None) };
    let text = match as_utf8(text) {
        None => text.to_owned(),
        Some(utf8) => match (has_data(&utf8), has_data(text)) {
            (true, true) => {
                let reason = format!("both {utf8:?} and {text:?}, as Java reads it, hold data");
                let remedy = "move away the one that does not belong to this server".to_owned();
                return Err(values.refuse(key, &reason, remedy));
            }
            (false, true) => {
                values.warn(key, format!("is {text:?}, as Java reads it: data is there"));
                text.to_owned()
            }
            (_, false) => utf8,
        },
    };
    if let Some((why, remedy)) = slip(&text) {
        // A `myid` in the directory shows that the path is intended.
        if !has_data(&text) && !Path::new(&text).join("myid").exists() {
            let reason = format!("the directory would be {text:?}: {why}");
            return Err(values.refuse(key, &reason, remedy.to_owned()));
        }
        values.warn(key, format!("is the directory {text:?}, because it holds data, but {why}"));
    }
    if Path::new(&text).is_relative() {
        values.warn(key, "is relative to the working directory");
    }
    Ok(Some(PathBuf::from(text)))
}

/// Returns the file that a key names. The name is decoded as UTF-8, unless a file exists under the
/// name that Java would read.
pub fn file(values: &Values, key: &str) -> Option<PathBuf> {
    let text = values.text(key).filter(|text| !text.is_empty())?;
    match as_utf8(text) {
        Some(utf8) if !Path::new(text).exists() => Some(utf8.into()),
        _ => Some(text.into()),
    }
}

/// Decodes a value that was read as ISO-8859-1 again as UTF-8, which editors write. Returns `None`
/// if it is ASCII or not valid UTF-8.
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

/// Returns an obvious mistake in a path, and the remedy.
pub fn slip(path: &str) -> Option<(&'static str, &'static str)> {
    const COMMENTS: [&str; 3] = [" #", " //", " ;"];
    const QUOTES: [char; 6] = ['"', '\'', '`', '\u{201c}', '\u{201d}', '\u{201e}'];
    let unseen = |c: char| {
        let joins = matches!(c, '\u{ad}' | '\u{200b}'..='\u{200f}' | '\u{2060}' | '\u{feff}');
        c.is_control() || joins || (c.is_whitespace() && c != ' ')
    };
    let bytes = path.as_bytes();
    Some(if COMMENTS.iter().any(|mark| path.contains(mark)) {
        ("a comment can't follow a value", "put the comment on a line of its own")
    } else if path.contains(unseen) {
        ("it contains an invisible character", "type the path again")
    } else if path.starts_with(QUOTES) || path.ends_with(QUOTES) {
        ("quotes would be part of the path", "leave them out")
    } else if path.ends_with([';', ',']) {
        ("the last character would be part of the path", "leave it out")
    } else if path.starts_with('~') {
        ("~ is not expanded here", "write the home directory in full")
    } else if path.contains('$') || path.contains("{{") || has_windows_variable(path) {
        ("variables are not replaced", "write the path in full")
    } else if path.starts_with(['=', ':']) {
        ("it begins with a second = or :", "write one = between key and path")
    } else if path.contains("://") {
        ("it is a URL", "write the path alone, from the first / on")
    } else if bytes.len() > 1 && bytes[0].is_ascii_alphabetic() && bytes[1] == b':' {
        ("it is a Windows path", "write a path of this system, such as /var/lib/zk-agent")
    } else {
        return None;
    })
}

/// `%NAME%` somewhere in it.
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
            assert!(slip(path).is_some(), "{path:?}");
        }
        for path in
            ["/srv/my data", "/srv/zk#1", "/srv/données", "/srv/100%", "zk", "/srv/a-b_c.d+e"]
        {
            assert_eq!(slip(path), None, "{path:?}");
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
