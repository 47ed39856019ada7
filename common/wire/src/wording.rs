//! Wording that the messages of the server and of the command line share.

use std::borrow::Cow;

/// What Rust writes between the text of a system error and its number.
const ERRNO: &str = " (os error ";

/// Labels the single line that replaces a four-letter word's answer if that would be too large.
/// The label is part of the protocol, whereas the reason after it may change.
pub const REFUSED_LABEL: &str = "Refused: ";

/// Whether the answer to a four-letter word is a refusal with [`REFUSED_LABEL`].
pub fn is_refusal(answer: &str) -> bool {
    answer.starts_with(REFUSED_LABEL) && answer.lines().count() == 1
}

/// A message without the numbers of system errors: their text means the same.
pub fn without_errno(message: &str) -> Cow<'_, str> {
    let Some((first, rest)) = message.split_once(ERRNO) else { return Cow::Borrowed(message) };
    let mut plain = first.to_owned();
    for part in rest.split(ERRNO) {
        let after_digits = part.trim_start_matches(|c: char| c.is_ascii_digit());
        match after_digits.strip_prefix(')') {
            Some(after) if after_digits.len() < part.len() => plain.push_str(after),
            _ => plain.extend([ERRNO, part]),
        }
    }
    Cow::Owned(plain)
}

/// A server's text for a terminal: control characters, and those that reverse the direction of
/// text, are written as in JSON (`\u001b`).
pub fn printable(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for c in text.chars() {
        if c.is_control() || matches!(c, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}') {
            escaped.push_str(&format!("\\u{:04x}", u32::from(c)));
        } else {
            escaped.push(c);
        }
    }
    escaped
}

/// Like [`printable`], but keeps tabs and the ends of lines.
pub fn harmless(text: &str) -> String {
    let line = |line: &str| line.split('\t').map(printable).collect::<Vec<_>>().join("\t");
    text.replace("\r\n", "\n").split('\n').map(line).collect::<Vec<_>>().join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_numbers_of_system_errors_are_removed() {
        let two = "a: in use (os error 98); b: denied (os error 13)";
        assert_eq!(without_errno(two), "a: in use; b: denied");
        for kept in ["", "plain", "x (os error )", "x (os error 5", "x (os error five)"] {
            assert_eq!(without_errno(kept), kept);
        }
    }
}
