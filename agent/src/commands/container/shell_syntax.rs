//! Splits a shell script into commands and words, without running it.
//!
//! Quotes, escapes and comments are removed. Parameter expansions stay in their words, and `$?`
//! stands for the unknown result of a nested command. Any text is accepted.

use std::mem;
use std::ops::Range;

/// A simple command, or the elements of an array.
#[derive(Debug, Default)]
pub struct ShellCommand {
    pub words: Vec<String>,
    /// The variable whose assignment encloses this command. It is empty if there is none, or if the
    /// command only supplies the value of a Java option.
    pub target: String,
}

impl ShellCommand {
    /// Returns each word without any leading `NAME=`, paired with the variable that receives it.
    pub fn assigned_words(&self) -> Vec<(&str, &str)> {
        let mut assigned = Vec::new();
        let mut target = self.target.as_str();
        for word in &self.words {
            let (name, value) = assignment(word).unwrap_or((target, word.as_str()));
            target = name;
            assigned.push((name, value));
        }
        assigned
    }

    /// Returns whether the command mentions the variable `name` other than to expand it or to
    /// assign `value` to it.
    pub fn may_change(&self, name: &str, value: &str) -> bool {
        let unchanged = format!("{name}={value}");
        self.words.iter().filter(|word| **word != unchanged).any(|word| {
            word.match_indices(name).any(|(start, _)| {
                let before = &word[..start];
                let after = &word[start + name.len()..];
                let is_in_longer_name =
                    before.ends_with(is_name_character) || after.starts_with(is_name_character);
                let is_braced_expansion =
                    before.ends_with("${") && (after.starts_with('}') || after.starts_with(":-"));
                !(is_in_longer_name || is_braced_expansion || before.ends_with('$'))
            })
        })
    }
}

/// The state of the tokenizer at one level of nesting.
#[derive(Default)]
struct NestingLevel {
    command: ShellCommand,
    word: String,
    quote: Option<char>,
    /// The character that returns to the enclosing level.
    closer: Option<char>,
    /// The number of unclosed `${`, inside which `#` starts no comment.
    open_expansions: usize,
}

impl NestingLevel {
    fn end_word(&mut self) {
        if !self.word.is_empty() {
            self.command.words.push(mem::take(&mut self.word));
        }
    }

    fn take_command(&mut self) -> ShellCommand {
        self.end_word();
        ShellCommand {
            words: mem::take(&mut self.command.words),
            target: self.command.target.clone(),
        }
    }

    /// Returns whether the word so far ends where the value of a Java option begins.
    fn awaits_option_value(&self) -> bool {
        let text = assignment(&self.word).map_or(self.word.as_str(), |(_, value)| value);
        let option =
            text.rsplit(char::is_whitespace).next().unwrap_or_default().trim_end_matches('$');
        ["-Xms", "-Xmx"].contains(&option) || (option.starts_with("-D") && option.ends_with('='))
    }

    /// Starts a nested level, and returns the enclosing level.
    fn enter(&mut self, closer: char) -> NestingLevel {
        let is_option_value = self.awaits_option_value();
        self.word.push_str(if self.word.ends_with('$') { "?" } else { "$?" });
        let words = self.command.words.iter().chain([&self.word]);
        let assigned = words.rev().map(String::as_str).find_map(assignment);
        let target = assigned.map_or(self.command.target.as_str(), |(name, _)| name);
        let target = if is_option_value { String::new() } else { target.to_owned() };
        let command = ShellCommand { words: Vec::new(), target };
        mem::replace(
            self,
            NestingLevel { command, closer: Some(closer), ..NestingLevel::default() },
        )
    }
}

/// Returns the commands of a script. A nested command precedes the command that encloses it.
pub fn commands(script: &str) -> Vec<ShellCommand> {
    let mut commands = Vec::new();
    let mut enclosing: Vec<NestingLevel> = Vec::new();
    let mut level = NestingLevel::default();
    let mut here_document: Range<usize> = Range::default();
    let mut characters = script.char_indices().peekable();
    while let Some((offset, character)) = characters.next() {
        match (character, level.quote) {
            // The quotes in a here-document need not be balanced.
            ('"' | '\'', None) if here_document.contains(&offset) => {}
            ('"' | '\'', None) => level.quote = Some(character),
            (_, Some(quote)) if quote == character => level.quote = None,
            (_, Some('\'')) => level.word.push(character),
            ('\\', _) => {
                let escaped = characters.next().map(|(_, next)| next);
                level.word.extend(escaped.filter(|next| *next != '\n'));
            }
            (_, None) if level.closer == Some(character) => {
                commands.push(level.take_command());
                level = enclosing.pop().unwrap_or_default();
            }
            ('`', _) => enclosing.push(level.enter('`')),
            ('(', quote) if quote.is_none() || level.word.ends_with('$') => {
                enclosing.push(level.enter(')'));
            }
            ('{', _) if level.word.ends_with('$') => {
                level.open_expansions += 1;
                level.word.push(character);
            }
            ('}', _) => {
                level.open_expansions = level.open_expansions.saturating_sub(1);
                level.word.push(character);
            }
            ('#', None) if level.word.is_empty() && level.open_expansions == 0 => {
                // In backticks, a comment also ends at the closing backtick.
                let ends = ['\n', if level.closer == Some('`') { '`' } else { '\n' }];
                while characters.next_if(|(_, next)| !ends.contains(next)).is_some() {}
            }
            (';' | '&' | '|' | '\n' | ')', None) => commands.push(level.take_command()),
            ('<', None) => {
                level.end_word();
                level.word.push('<');
                if characters.next_if(|(_, next)| *next == '<').is_some() {
                    level.word.push('<');
                    here_document = here_document_body(script, offset + 2).unwrap_or(here_document);
                }
                level.end_word();
            }
            (_, None) if character.is_whitespace() => level.end_word(),
            _ => level.word.push(character),
        }
    }
    commands.push(level.take_command());
    commands.extend(enclosing.iter_mut().rev().map(NestingLevel::take_command));
    commands
}

/// Returns the byte range of the here-document whose `<<` ends at `offset`.
fn here_document_body(script: &str, offset: usize) -> Option<Range<usize>> {
    let (header, rest) = script[offset..].split_once('\n')?;
    let word = header.trim_start_matches('-').split_whitespace().next()?;
    let delimiter = word.trim_matches(['"', '\'', '\\']);
    let start = script.len() - rest.len();
    let mut end = start;
    for line in rest.split_inclusive('\n') {
        if line.trim() == delimiter {
            return Some(start..end);
        }
        end += line.len();
    }
    None
}

/// Splits `NAME=value`, `NAME+=value` or `${NAME:=value}` at the equals sign.
pub fn assignment(word: &str) -> Option<(&str, &str)> {
    let (name, value) = word.split_once('=')?;
    let name = name.trim_start_matches("${").trim_end_matches(['+', ':']);
    (!name.is_empty() && name.chars().all(is_name_character)).then_some((name, value))
}

/// Returns the suffixes of a word that can start an argument once the shell has expanded the word,
/// such as `-Da=1}` in `${NAME:--Da=1}`.
pub fn expansion_suffixes(word: &str) -> impl Iterator<Item = &str> {
    // A slash precedes the replacement in `${NAME/old/new}`.
    word.match_indices(['$', '}', '/', '=']).map(move |(offset, syntax)| {
        let rest = &word[offset + 1..];
        if syntax != "$" {
            return rest;
        }
        let Some(braced) = rest.strip_prefix('{') else {
            return rest.strip_prefix('?').unwrap_or(rest.trim_start_matches(is_name_character));
        };
        let operator = braced
            .trim_start_matches(|character: char| {
                is_name_character(character) || "![]@*".contains(character)
            })
            .trim_start_matches(':');
        operator.strip_prefix(['-', '+']).unwrap_or_default()
    })
}

pub fn is_name_character(character: char) -> bool {
    character.is_ascii_alphanumeric() || character == '_'
}
