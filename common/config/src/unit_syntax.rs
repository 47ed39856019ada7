//! Parses systemd's unit files and environment files, as `systemd.syntax(7)` and `systemd.exec(5)`
//! describe them.
//!
//! Neither is a shell script. An environment file expands no variables, and its values may contain
//! spaces without quotes.

use crate::shell::{ScriptError, ScriptProblem, UNKNOWN, with_line_feeds};

/// A `key=value` line in a unit or an environment file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnitAssignment {
    /// The line on which the assignment starts, as `FILE:LINE`.
    pub location: String,
    pub key: String,
    pub value: String,
}

/// Returns the assignments in the `[Service]` section of a unit or a drop-in.
pub fn service_settings(file: &str, text: &str) -> Vec<UnitAssignment> {
    let text = with_line_feeds(text);
    let lines = text.lines().map(str::trim).zip(1..);
    let mut lines = lines.filter(|(line, _)| !line.starts_with(['#', ';']));
    let mut is_service = false;
    let mut settings = Vec::new();
    while let Some((first, number)) = lines.next() {
        let mut line = first.to_owned();
        // Two backslashes are an escape, and do not continue the line.
        while line.bytes().rev().take_while(|byte| *byte == b'\\').count() % 2 == 1 {
            line.pop();
            line.push(' ');
            line.push_str(lines.next().map_or("", |(more, _)| more));
        }
        if line.starts_with('[') {
            is_service = line == "[Service]";
        } else if is_service && let Some((key, value)) = line.split_once('=') {
            settings.push(UnitAssignment {
                location: format!("{file}:{number}"),
                key: key.trim().to_owned(),
                value: value.trim().to_owned(),
            });
        }
    }
    settings
}

/// Splits a setting at unquoted whitespace. A rare escape such as `\x41` becomes [`UNKNOWN`].
///
/// # Errors
/// Fails if a quote is not closed.
pub fn split_words(text: &str) -> Result<Vec<String>, ScriptProblem> {
    let mut words = Vec::new();
    let mut word: Option<String> = None;
    let mut quote = None;
    let mut characters = text.chars();
    while let Some(character) = characters.next() {
        match (character, quote) {
            ('\\', _) => match characters.next() {
                Some(escaped @ ('\\' | '"' | '\'')) => word.get_or_insert_default().push(escaped),
                _ => word.get_or_insert_default().push_str(UNKNOWN),
            },
            ('"' | '\'', None) => quote = Some(character),
            _ if quote == Some(character) => quote = None,
            (_, None) if character.is_ascii_whitespace() => words.extend(word.take()),
            _ => word.get_or_insert_default().push(character),
        }
    }
    words.extend(word);
    if quote.is_some() { Err(ScriptProblem::OpenQuote) } else { Ok(words) }
}

/// Returns the variables in an environment file.
///
/// # Errors
/// Fails if a quote is not closed, because the value would swallow all later variables.
pub fn environment_file(file: &str, text: &str) -> Result<Vec<UnitAssignment>, ScriptError> {
    let text = with_line_feeds(text);
    let mut lines = text.split_inclusive('\n').zip(1..);
    let mut variables = Vec::new();
    while let Some((line, number)) = lines.next() {
        let is_comment = line.trim_start().starts_with(['#', ';']);
        let Some((key, first)) = line.split_once('=').filter(|_| !is_comment) else { continue };
        let location = format!("{file}:{number}");
        let more = lines.by_ref().flat_map(|(line, _)| line.chars());
        let Some(value) = environment_value(first.chars().chain(more)) else {
            return Err(ScriptError { location, problem: ScriptProblem::OpenQuote });
        };
        variables.push(UnitAssignment { location, key: key.trim().to_owned(), value });
    }
    Ok(variables)
}

/// Consumes a value and the line break after it. Returns `None` if a quote is not closed.
fn environment_value(mut characters: impl Iterator<Item = char>) -> Option<String> {
    let mut value = String::new();
    let mut quote = None;
    // Quotes are literal once unquoted text has begun.
    let mut is_unquoted = false;
    // The length of the value without its trailing unquoted blanks.
    let mut length = 0;
    while let Some(character) = characters.next() {
        match (character, quote) {
            ('\n', None) => break,
            (' ' | '\t', None) => {
                value.extend(is_unquoted.then_some(character));
                continue;
            }
            ('"' | '\'', None) if !is_unquoted => quote = Some(character),
            _ if quote == Some(character) => quote = None,
            ('\\', None | Some('"')) => match characters.next() {
                None | Some('\n') => {}
                Some(escaped) if quote.is_none() || "\"\\`$".contains(escaped) => {
                    value.push(escaped);
                }
                Some(other) => value.extend(['\\', other]),
            },
            _ => value.push(character),
        }
        is_unquoted |= quote.is_none() && !matches!(character, '"' | '\'');
        length = value.len();
    }
    value.truncate(length);
    quote.is_none().then_some(value)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shown(assignments: &[UnitAssignment]) -> Vec<String> {
        let show =
            |entry: &UnitAssignment| format!("{} {}={}", entry.location, entry.key, entry.value);
        assignments.iter().map(show).collect()
    }

    #[test]
    fn an_environment_file_follows_the_rules_of_systemd() {
        let text = "# A=it's\n; B=\"\n A = -Xmx1g  \"b\" $C # d \nB=\"1\n  2 \\\n3\\\"\\d\"\n\
                    no assignment\nC='a\\\nb' \"c\" d 'e'\nD=a\\\nb\\ \nE=";
        let expected = [
            "f:3 A=-Xmx1g  \"b\" $C # d",
            "f:4 B=1\n  2 3\"\\d",
            "f:8 C=a\\\nbcd 'e'",
            "f:10 D=ab ",
            "f:12 E=",
        ];
        for ending in ["\n", "\r\n"] {
            let variables = environment_file("f", &text.replace('\n', ending)).unwrap();
            assert_eq!(shown(&variables), expected);
        }
        assert_eq!(environment_file("f", "A=1\nB='2\nC=3\n").unwrap_err().location, "f:2");
    }

    #[test]
    fn only_the_service_section_of_a_unit_is_read() {
        let text = "A=0\n[Service]\nA=1 \\\n# comment\n 2\nB=\\\\\nC = 3\n[Install]\nD=4\n";
        for ending in ["\n", "\r\n", "\r"] {
            let settings = service_settings("f", &text.replace('\n', ending));
            assert_eq!(shown(&settings), ["f:3 A=1  2", "f:6 B=\\\\", "f:7 C=3"]);
        }
    }

    #[test]
    fn a_setting_is_split_at_unquoted_whitespace() {
        let words = split_words(r#""A=1 \"2\"" B='3 4'  C=\x41"#).unwrap();
        assert_eq!(words, ["A=1 \"2\"", "B=3 4", &format!("C={UNKNOWN}41")]);
        assert_eq!(split_words("A='1"), Err(ScriptProblem::OpenQuote));
    }
}
