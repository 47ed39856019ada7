//! Shell-style word splitting and quoting.

use std::path::Path;

pub use zk_wire::wording::sh_quoted;
use zk_wire::wording::sh_word;

use crate::base::failure::{CommandFailure, Result, misuse};

/// Splits a line into words at unquoted whitespace.
///
/// Both single and double quotes are supported. As in sh, a backslash outside quotes escapes any
/// character, and inside double quotes only `"`, `\`, `$` and the backtick.
pub fn split(line: &str) -> Result<Vec<String>> {
    let mut words = Vec::new();
    let mut word: Option<String> = None;
    let mut quote: Option<char> = None;
    let mut chars = line.chars();
    while let Some(c) = chars.next() {
        match (c, quote) {
            ('\\', Some('"')) if chars.as_str().starts_with(['"', '\\', '$', '`']) => {
                word.get_or_insert_default().extend(chars.next());
            }
            ('\\', None) => {
                let next = chars.next().ok_or_else(|| {
                    CommandFailure::usage(
                        "the line ends with a backslash; write \\\\ for a literal backslash",
                    )
                })?;
                word.get_or_insert_default().push(next);
            }
            (c, Some(open)) if c == open => quote = None,
            (c, Some(_)) => word.get_or_insert_default().push(c),
            ('"' | '\'', None) => {
                quote = Some(c);
                word.get_or_insert_default();
            }
            (c, None) if c.is_whitespace() => words.extend(word.take()),
            (c, None) => word.get_or_insert_default().push(c),
        }
    }
    match quote {
        Some(open) => misuse(format!("no closing {open}; write \\{open} for a literal quote")),
        None => {
            words.extend(word);
            Ok(words)
        }
    }
}

/// Quotes a word so that [`split`] returns it unchanged.
pub fn quoted(word: &str) -> String {
    let is_plain = |c: char| c.is_alphanumeric() || "/_-.:,@%+=*?".contains(c);
    if !word.is_empty() && word.chars().all(is_plain) {
        word.to_owned()
    } else {
        format!("\"{}\"", word.replace('\\', "\\\\").replace('"', "\\\""))
    }
}

/// Formats a path for a suggested `sh` command, with quotes only if it needs them.
pub fn sh_path(path: &Path) -> String {
    sh_word(&path.display().to_string()).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn words_are_split_as_in_a_shell() {
        assert_eq!(split("a  b\tc").unwrap(), ["a", "b", "c"]);
        assert_eq!(
            split("set /a 'x y' \"q\\\"r\" \\ z").unwrap(),
            ["set", "/a", "x y", "q\"r", " z"]
        );
        assert_eq!(split("a''b \"\"").unwrap(), ["ab", ""]);
        assert_eq!(split("'\\'").unwrap(), ["\\"]);
        assert!(split("a 'b").is_err());
        assert!(split("a\\").is_err());
        assert!(split("  ").unwrap().is_empty());
    }

    #[test]
    fn quoted_words_come_back() {
        for word in ["", "a", "a b", "a\"b", "a\\b", "/x/y-1", "ä"] {
            assert_eq!(split(&quoted(word)).unwrap(), [word]);
        }
    }

    #[test]
    fn double_quotes_keep_the_backslashes_that_sh_keeps() {
        assert_eq!(
            split(r#""^\d+\.\d+$" "C:\temp\new""#).unwrap(),
            [r"^\d+\.\d+$", r"C:\temp\new"]
        );
        assert_eq!(split(r#""\" \\ \$ \` \'""#).unwrap(), [r#"" \ $ ` \'"#]);
        assert!(split(r#""a\"#).is_err());
    }
}
