//! Splits text into arguments as Java does, and expands Java's option files.
//!
//! The `java` launcher defines the syntax of `@file`. The JVM reads `-XX:VMOptionsFile=file` like
//! `JAVA_TOOL_OPTIONS`, with quotes but without escapes. Some input that would stop Java, such as
//! an unmatched quote or a nested `@file`, is accepted here so that its settings are not lost.

use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use crate::text;

/// The limit on option files in one argument list, which also ends a cycle. The next file is
/// reported as unreadable, and the rest are skipped.
const FILES_MAX: usize = 32;

/// Replaces each reference to an option file with the arguments in that file. Also returns the
/// files that could not be read. `resolve` maps a path as written to the path to open.
pub fn expand_option_files(
    arguments: &[String],
    resolve: impl Fn(&Path) -> PathBuf,
) -> (Vec<String>, Vec<(PathBuf, io::Error)>) {
    let mut expanded = Vec::new();
    let mut unreadable = Vec::new();
    let mut pending: Vec<String> = arguments.iter().rev().cloned().collect();
    let mut file_count = 0;
    while let Some(argument) = pending.pop() {
        let Some(path) = option_file(&argument).map(PathBuf::from) else {
            expanded.push(argument);
            continue;
        };
        file_count += 1;
        if file_count <= FILES_MAX {
            match read_option_file(&resolve(&path), argument.starts_with('@')) {
                Ok(contents) => pending.extend(contents.into_iter().rev()),
                Err(error) => unreadable.push((path, error)),
            }
        } else if file_count == FILES_MAX + 1 {
            unreadable.push((path, io::Error::other("too many option files")));
        }
    }
    (expanded, unreadable)
}

/// Returns the path in `@path` or `-XX:VMOptionsFile=path`. In Java, `@@` is a literal `@`.
pub fn option_file(argument: &str) -> Option<&str> {
    let path = argument.strip_prefix('@').filter(|path| !path.is_empty() && !path.starts_with('@'));
    path.or(argument.strip_prefix("-XX:VMOptionsFile="))
}

fn read_option_file(path: &Path, is_argument_file: bool) -> io::Result<Vec<String>> {
    let metadata = fs::metadata(path)?;
    // Reading a pipe could block, and Docker mounts a directory in place of a missing file.
    if !metadata.is_file() && !path.ends_with("dev/null") {
        return Err(io::Error::new(ErrorKind::NotFound, "not a regular file"));
    }
    if metadata.len() == 0 {
        return Ok(Vec::new());
    }
    let text = text::read_lossy(path)?;
    if is_argument_file {
        return Ok(split_arguments(&text, true));
    }
    // The JVM rejects comments here. An option that is commented out must still not take effect.
    let lines: Vec<_> = text.lines().filter(|line| !line.trim_start().starts_with('#')).collect();
    Ok(split_jvm_options(&lines.join("\n")))
}

/// Splits a value such as `JAVA_TOOL_OPTIONS`. If a quote is unmatched, all quotes are literal, so
/// that it cannot hide the options after it.
pub fn split_jvm_options(text: &str) -> Vec<String> {
    match split_at_unquoted_whitespace(text, false) {
        (words, None) => words,
        (_, Some(_)) => text.split_whitespace().map(str::to_owned).collect(),
    }
}

/// Splits `text` at unquoted whitespace. With `is_file`, this follows the syntax of Java argument
/// files, which also allows comments, and escapes inside quotes.
pub fn split_arguments(text: &str, is_file: bool) -> Vec<String> {
    split_at_unquoted_whitespace(text, is_file).0
}

/// Returns the words, and the quote that is still open at the end of `text`.
fn split_at_unquoted_whitespace(text: &str, is_file: bool) -> (Vec<String>, Option<char>) {
    let mut words = Vec::new();
    let mut word: Option<String> = None;
    let mut quote = None;
    let mut chars = text.chars().peekable();
    while let Some(c) = chars.next() {
        match (c, quote) {
            ('\n' | '\r', Some(_)) if is_file => {
                quote = None;
                words.extend(word.take());
            }
            ('\\', Some(_)) if is_file => match chars.next() {
                Some('\n' | '\r') | None => while chars.next_if(|c| c.is_whitespace()).is_some() {},
                Some(c) => {
                    let control = "nrtf".find(c).map(|index| ['\n', '\r', '\t', '\x0c'][index]);
                    word.get_or_insert_default().push(control.unwrap_or(c));
                }
            },
            (c, Some(open)) if c == open => quote = None,
            ('"' | '\'', None) => quote = Some(c),
            // Java discards a word that is directly followed by a comment.
            ('#', None) if is_file => {
                word = None;
                chars.find(|c| matches!(c, '\n' | '\r'));
            }
            (c, None) if c.is_whitespace() => words.extend(word.take()),
            (c, _) => word.get_or_insert_default().push(c),
        }
    }
    words.extend(word);
    (words, quote)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_argument_file_has_comments_and_escapes() {
        let text = "# -Dno=1\r\n-Da=\"x # y\" -Db=c:\\d # -Dno=2\n\"-Dc=1\\\n   2\\\\\"\n";
        assert_eq!(split_arguments(text, true), ["-Da=x # y", "-Db=c:\\d", "-Dc=12\\"]);
    }
}
