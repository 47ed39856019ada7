//! Reads files that contain a single password.
//!
//! Different options treat different parts of such a file as the password, and existing key stores
//! and ACLs depend on each of these rules. The caller therefore chooses a [`PasswordFilePart`]. The
//! rules agree for an ordinary one-line file. Errors and warnings never contain any part of the
//! password.

use std::fs::File;
use std::io::{self, ErrorKind, Read};
use std::path::Path;

/// The size limit for a password file. Larger files are rejected.
const FILE_BYTES_MAX: u64 = 1 << 20;
const BYTE_ORDER_MARK: &[u8] = "\u{feff}".as_bytes();

/// The part of a file that is used as the password.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PasswordFilePart {
    FirstLine,
    /// Everything except the line endings at the end of the file.
    AllLines,
    /// Like `AllLines`, but a byte order mark is part of the password.
    AllLinesWithMark,
    /// Everything except one final line ending, as in ZooKeeper's `passwordPath` settings.
    UpToLastLineEnding,
}

/// The contents of a password file.
pub struct PasswordFile(Vec<u8>);

impl PasswordFile {
    /// Wraps contents that came from elsewhere, such as standard input.
    pub fn new(contents: Vec<u8>) -> PasswordFile {
        PasswordFile(contents)
    }

    /// Reads the password file at `path`.
    ///
    /// # Errors
    /// Fails if the file cannot be read or is too large.
    pub fn read(path: &Path) -> io::Result<PasswordFile> {
        let mut contents = Vec::new();
        File::open(path)?.take(FILE_BYTES_MAX + 1).read_to_end(&mut contents)?;
        if contents.len() as u64 > FILE_BYTES_MAX {
            return Err(io::Error::new(
                ErrorKind::InvalidData,
                "the file is too large for a password",
            ));
        }
        Ok(PasswordFile(contents))
    }

    /// Returns the password, which may be empty.
    pub fn bytes(&self, extent: PasswordFilePart) -> &[u8] {
        let unmarked = self.0.strip_prefix(BYTE_ORDER_MARK).unwrap_or(&self.0);
        match extent {
            PasswordFilePart::FirstLine => {
                trim_end(unmarked.split(|byte| *byte == b'\n').next().unwrap_or_default(), b"\r")
            }
            PasswordFilePart::AllLines => trim_end(unmarked, b"\r\n"),
            PasswordFilePart::AllLinesWithMark => trim_end(&self.0, b"\r\n"),
            PasswordFilePart::UpToLastLineEnding => {
                trim_end(unmarked.strip_suffix(b"\n").unwrap_or(unmarked), b"\r")
            }
        }
    }

    /// Returns the password as text.
    ///
    /// # Errors
    /// Fails if the password is not valid UTF-8.
    pub fn text(&self, extent: PasswordFilePart) -> io::Result<String> {
        String::from_utf8(self.bytes(extent).to_vec())
            .map_err(|_| io::Error::new(ErrorKind::InvalidData, "the file is not valid UTF-8"))
    }

    /// Returns a warning if the password includes something that is easy to overlook in an editor.
    pub fn warning(&self, extent: PasswordFilePart) -> Option<&'static str> {
        let password = self.bytes(extent);
        if password.contains(&b'\n') || password.contains(&b'\r') {
            Some("the file has an extra line, which is used as part of the password")
        } else if password.starts_with(BYTE_ORDER_MARK) {
            Some("the file begins with a byte order mark, which is used as part of the credential")
        } else {
            None
        }
    }

    /// Returns the password for a key store. This is the first line of the file, unless the `opens`
    /// callback accepts a password that spans several lines.
    pub fn store_password(&self, opens: impl Fn(&str) -> bool) -> String {
        let text = |extent| String::from_utf8_lossy(self.bytes(extent)).into_owned();
        let first_line = text(PasswordFilePart::FirstLine);
        let longer = [PasswordFilePart::UpToLastLineEnding, PasswordFilePart::AllLines].map(text);
        let accepted =
            longer.into_iter().find(|password| *password != first_line && opens(password));
        accepted.unwrap_or(first_line)
    }
}

fn trim_end<'a>(bytes: &'a [u8], unwanted: &[u8]) -> &'a [u8] {
    let last = bytes.iter().rposition(|byte| !unwanted.contains(byte));
    &bytes[..last.map_or(0, |index| index + 1)]
}

#[cfg(test)]
mod tests {
    use super::PasswordFilePart::{AllLines, AllLinesWithMark, FirstLine, UpToLastLineEnding};
    use super::*;

    #[test]
    fn each_extent_selects_its_part_and_warns_of_hidden_characters() {
        for (contents, passwords) in [
            ("pw", ["pw"; 4]),
            ("pw\n", ["pw"; 4]),
            ("pw\r\n", ["pw"; 4]),
            ("pw\r", ["pw"; 4]),
            ("pw\n\n", ["pw", "pw", "pw", "pw\n"]),
            ("pw\n  \n", ["pw", "pw\n  ", "pw\n  ", "pw\n  "]),
            ("\u{feff}pw\n", ["pw", "pw", "\u{feff}pw", "pw"]),
        ] {
            let file = PasswordFile::new(contents.into());
            let extents = [FirstLine, AllLines, AllLinesWithMark, UpToLastLineEnding];
            for (extent, password) in extents.into_iter().zip(passwords) {
                assert_eq!(file.text(extent).unwrap(), password, "{contents:?} {extent:?}");
                assert_eq!(file.warning(extent).is_some(), password != "pw", "{contents:?}");
            }
        }
    }

    #[test]
    fn a_store_opens_with_any_reading_of_the_file() {
        let file = PasswordFile::new(" pw \nx\n\n".into());
        for actual in [" pw ", " pw \nx", " pw \nx\n"] {
            assert_eq!(file.store_password(|password| password == actual), actual);
        }
    }
}
