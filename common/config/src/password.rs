//! Reads files that contain a single password.
//!
//! Different options treat different parts of such a file as the password, and existing key stores
//! and ACLs depend on each of these rules. The caller therefore chooses a [`PasswordFilePart`]. The
//! rules agree for an ordinary one-line file. Errors and warnings never contain any part of the
//! password.

use std::io;
use std::path::Path;

use crate::text;

/// The part of a file that is used as the password.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PasswordFilePart {
    FirstLine,
    /// Everything except the line endings at the end of the file.
    AllLines,
    /// Like `AllLines`, but the exact bytes are used, including a byte order mark.
    AllLinesWithMark,
    /// Everything except one final line ending, as in ZooKeeper's `passwordPath` settings.
    UpToLastLineEnding,
}

impl PasswordFilePart {
    fn of(self, contents: &[u8]) -> &[u8] {
        match self {
            Self::FirstLine => {
                trim_end(contents.split(|byte| *byte == b'\n').next().unwrap_or_default(), b"\r")
            }
            Self::AllLines | Self::AllLinesWithMark => trim_end(contents, b"\r\n"),
            Self::UpToLastLineEnding => {
                trim_end(contents.strip_suffix(b"\n").unwrap_or(contents), b"\r")
            }
        }
    }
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
        text::read_bytes(path).map(PasswordFile)
    }

    /// Returns the password, which may be empty.
    pub fn bytes(&self, extent: PasswordFilePart) -> Vec<u8> {
        match extent {
            PasswordFilePart::AllLinesWithMark => extent.of(&self.0).to_vec(),
            _ => extent.of(text::decode_unchecked(&self.0).0.as_bytes()).to_vec(),
        }
    }

    /// Returns the password as text.
    ///
    /// # Errors
    /// Fails if the password has invalid bytes. The rest of the file may have any.
    pub fn text(&self, extent: PasswordFilePart) -> io::Result<String> {
        let password = String::from_utf8_lossy(&self.bytes(extent)).into_owned();
        if password.contains(char::REPLACEMENT_CHARACTER) {
            text::decode(&self.0)?;
        }
        Ok(password)
    }

    /// Returns a warning if the password includes something that is easy to overlook in an editor.
    pub fn warning(&self, extent: PasswordFilePart) -> Option<&'static str> {
        let password = self.bytes(extent);
        if encoding_rs::Encoding::for_bom(&password).is_some() {
            Some("the file begins with a byte order mark, which is used as part of the credential")
        } else if password.contains(&b'\n') || password.contains(&b'\r') {
            Some("the file has an extra line, which is used as part of the password")
        } else {
            None
        }
    }

    /// Returns the password for a key store. This is the first line of the file, unless the `opens`
    /// callback accepts a password that spans several lines.
    ///
    /// # Errors
    /// Fails if the first line is not valid text, and `opens` accepts no reading of the file.
    pub fn store_password(&self, opens: impl Fn(&str) -> bool) -> io::Result<String> {
        use PasswordFilePart::{AllLines, FirstLine, UpToLastLineEnding};
        let lossy = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        let first_line = lossy(&self.bytes(FirstLine));
        let is_text = !first_line.contains(['\0', char::REPLACEMENT_CHARACTER]);

        // Java reads any file as UTF-8, so a store may have been created with that reading.
        let mut readings: Vec<String> = [UpToLastLineEnding, AllLines, FirstLine]
            .into_iter()
            .flat_map(|extent| [lossy(&self.bytes(extent)), lossy(extent.of(&self.0))])
            .filter(|password| *password != first_line || !is_text)
            .collect();
        readings.dedup();
        match readings.into_iter().find(|password| opens(password)) {
            Some(password) => Ok(password),
            None if is_text => Ok(first_line),
            None => text::decode(&self.0).map(|_| first_line),
        }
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
            assert_eq!(file.store_password(|password| password == actual).unwrap(), actual);
        }
    }

    #[test]
    fn utf_16_is_decoded_except_for_a_digest() {
        let contents = b"\xff\xfep\0\xe4\0\r\0\n\0";
        let file = PasswordFile::new(contents.into());
        assert_eq!(file.text(FirstLine).unwrap(), "pä");
        assert_eq!(file.text(AllLines).unwrap(), "pä");
        assert_eq!(file.store_password(|password| password == "pä").unwrap(), "pä");
        assert_eq!(file.bytes(AllLinesWithMark), contents);
        assert!(file.warning(AllLinesWithMark).unwrap().contains("byte order mark"));
    }

    #[test]
    fn invalid_bytes_matter_only_in_the_password() {
        let file = PasswordFile::new(b"pw\n# gr\xf6\xdfe\n".into());
        assert_eq!(file.text(FirstLine).unwrap(), "pw");
        assert_eq!(file.store_password(|_| false).unwrap(), "pw");
        assert!(file.text(AllLines).unwrap_err().to_string().contains("line 2 is not valid UTF-8"));
    }

    #[test]
    fn a_store_password_that_is_not_text_must_open_the_store() {
        for (contents, as_java_reads_it) in [
            (&b"p\xe4\n"[..], "p\u{fffd}"),
            (b"p\0w\0", "p\0w\0"),
            (b"\xff\xfep", "\u{fffd}\u{fffd}p"),
        ] {
            let file = PasswordFile::new(contents.into());
            let opens = |password: &str| password == as_java_reads_it;
            assert_eq!(file.store_password(opens).unwrap(), as_java_reads_it);
            assert!(file.store_password(|_| false).unwrap_err().to_string().contains("UTF-8"));
        }
    }
}
