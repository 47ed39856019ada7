//! Parses JAAS files, which configure users, passwords and Kerberos keytabs for Java programs.
//!
//! ```text
//! Server {                                                        // a section
//!     org.apache.zookeeper.server.auth.DigestLoginModule required // a module and its flag
//!     user_super="adminsecret"                                    // options
//!     user_bob="bobsecret";
//! };
//! ```
//!
//! The grammar follows Java 25. Syntax that Java rejects is accepted if its meaning is clear, but
//! causes a warning, because the file is often shared with Java programs. Option values may be
//! passwords, so they never appear in errors, warnings or `Debug` output.

mod sections;

use std::collections::HashMap;

pub use sections::{JaasFile, JaasSection, LoginModule, SaslMechanism, config_path};

/// The maximum number of warnings per file. Further warnings are discarded.
const WARNINGS_MAX: usize = 20;

/// Returns whether a character is blank or invisible even though Java treats it as a letter.
fn is_invisible(char: char) -> bool {
    let has_no_width = matches!(char, '\u{200b}'..='\u{200f}' | '\u{2060}' | '\u{feff}');
    has_no_width || (char.is_whitespace() && !char.is_ascii())
}

/// An error in a JAAS file. The caller adds the file name when reporting it.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("line {line}, column {column}: {message}")]
pub struct JaasError {
    /// The line number, starting at 1.
    pub line: usize,
    /// The column in characters, starting at 1.
    pub column: usize,
    /// A description of the problem and how to fix it.
    pub message: String,
}

/// Parses a JAAS file. `property` resolves `${name}` references, which Java looks up in its system
/// properties. U+FFFD stands for bytes that could not be decoded, and is allowed only in comments.
pub fn parse(text: &str, property: &dyn Fn(&str) -> Option<String>) -> Result<JaasFile, JaasError> {
    read(text, property, ParseMode::Java).or_else(|_| read(text, property, ParseMode::Lenient))
}

/// The way in which the parser interprets typos.
///
/// Java accepts some typos, but gives them a meaning that the author did not intend. Java's
/// interpretation takes precedence if the entire file can be parsed that way.
#[derive(Clone, Copy, PartialEq)]
enum ParseMode {
    Java,
    Lenient,
}

fn read(
    text: &str,
    property: &dyn Fn(&str) -> Option<String>,
    mode: ParseMode,
) -> Result<JaasFile, JaasError> {
    let mut parser = JaasParser {
        mode,
        rest: text,
        position: SourcePosition { line: 1, column: 1 },
        token: JaasToken::End,
        token_position: SourcePosition { line: 1, column: 1 },
        warnings: Vec::new(),
        property,
    };

    parser.next(ExpectedToken::Any)?;
    let mut sections: Vec<JaasSection> = Vec::new();
    while parser.token != JaasToken::End {
        let position = parser.token_position;
        let section = parser.section()?;
        if sections.iter().any(|known| known.name == section.name) {
            let name = super::sanitize(&section.name);
            return Err(position.error(format!("section {name} appears twice; remove one of them")));
        }
        sections.push(section);
    }
    Ok(JaasFile { sections, warnings: parser.warnings })
}

#[derive(Clone, Copy)]
struct SourcePosition {
    line: usize,
    column: usize,
}

impl SourcePosition {
    fn error(self, message: impl Into<String>) -> JaasError {
        JaasError { line: self.line, column: self.column, message: message.into() }
    }
}

#[derive(Clone, PartialEq)]
enum JaasToken {
    Word(String),
    /// One of `{ } ; = ,`.
    Symbol(char),
    End,
}

/// The kind of token that the parser expects next.
#[derive(Clone, Copy, PartialEq)]
enum ExpectedToken {
    Any,
    /// An option value. A leading slash starts a path here, as in `keyTab=/etc/zookeeper.keytab`,
    /// although it starts a comment everywhere else.
    Value,
}

struct JaasParser<'a> {
    mode: ParseMode,
    rest: &'a str,
    position: SourcePosition,
    /// The current token, not yet consumed.
    token: JaasToken,
    token_position: SourcePosition,
    warnings: Vec<String>,
    property: &'a dyn Fn(&str) -> Option<String>,
}

impl JaasParser<'_> {
    fn section(&mut self) -> Result<JaasSection, JaasError> {
        if let (JaasToken::Symbol(mark), ParseMode::Java) = (&self.token, self.mode) {
            self.token = JaasToken::Word(mark.to_string());
            self.warn(self.token_position, "this section has no name; give it one");
        }
        let name = self.word("the name of a section")?;
        self.symbol('{', "after the name of a section")?;
        let mut modules = Vec::new();
        while self.token != JaasToken::Symbol('}') {
            modules.push(self.module()?);
        }
        self.next(ExpectedToken::Any)?;
        self.semicolon("after the closing brace of a section", |token| {
            matches!(token, JaasToken::Word(_))
        })?;
        Ok(JaasSection { name, modules })
    }

    fn module(&mut self) -> Result<LoginModule, JaasError> {
        let class = self.word("a login module class or a closing brace")?;
        let position = self.token_position;
        if class.is_empty() {
            self.warn(position, "Java requires a login module class here; add one");
        }
        let flag = self.word("required, requisite, sufficient or optional")?.to_ascii_lowercase();
        if !matches!(&*flag, "required" | "requisite" | "sufficient" | "optional") {
            let message =
                "the module class must be followed by required, requisite, sufficient or optional";
            return Err(position.error(message));
        }

        let mut options: Vec<(String, String)> = Vec::new();
        // Index the keys in `options`, because a file may define thousands of users.
        let mut indices = HashMap::new();
        loop {
            match &self.token {
                JaasToken::Word(_) => {
                    let position = self.token_position;
                    let (key, value) = self.option()?;
                    let index = *indices.entry(key.clone()).or_insert(options.len());
                    if index == options.len() {
                        options.push((key, value));
                    } else {
                        options[index].1 = value;
                        let key = super::sanitize(&key);
                        self.warn(position, format!("{key} appears twice; the last value applies"));
                    }
                }
                JaasToken::Symbol(',') => {
                    self.warn(
                        self.token_position,
                        "Java does not allow a comma between options; remove it",
                    );
                    self.next(ExpectedToken::Any)?;
                }
                _ => break,
            }
        }

        self.semicolon("after the last option of a module", |token| {
            *token == JaasToken::Symbol('}')
        })?;
        Ok(LoginModule { class, options })
    }

    fn option(&mut self) -> Result<(String, String), JaasError> {
        let key = self.word("the name of an option")?;
        if self.token != JaasToken::Symbol('=') {
            // Do not show the key: it may be the rest of a password that contains a space.
            let message = "expected = after the option name; a value with spaces needs double \
                           quotes, and a module must end with a semicolon";
            return Err(self.token_position.error(message));
        }

        self.next(if self.mode == ParseMode::Java {
            ExpectedToken::Any
        } else {
            ExpectedToken::Value
        })?;
        let position = self.token_position;
        let value = self.word("the value of an option, in double quotes")?;
        let expanded = self.expand(&key, &value).map_err(|message| position.error(message))?;
        if expanded.is_empty() && !value.is_empty() {
            self.warn(
                position,
                "Java refuses a ${…} that leaves the value empty; set the property",
            );
        }
        Ok((key, expanded))
    }

    /// Replaces `${name}` in a value. As in Java, `${{…}}` and an unclosed `${` stay unchanged.
    fn expand(&self, key: &str, value: &str) -> Result<String, String> {
        let mut expanded = String::new();
        let mut rest = value;
        while let Some((before, after)) = rest.split_once("${") {
            expanded.push_str(before);
            let end = if after.starts_with('{') { "}}" } else { "}" };
            let Some((name, remainder)) = after.split_once(end) else {
                rest = &rest[before.len()..];
                break;
            };
            if end == "}}" {
                expanded.extend(["${", name, end]);
            } else if name == "/" || name == "file.separator" {
                expanded.push('/');
            } else if let Some(value) = (self.property)(name) {
                expanded.push_str(&value);
            } else if key.starts_with("user_") || key.to_ascii_lowercase().contains("password") {
                return Err(
                    "the value contains a ${…} reference to a property that is not set".to_string()
                );
            } else {
                let name = super::sanitize(name);
                return Err(format!(
                    "${{{name}}} is not set; set this property or replace the reference with its \
                     value"
                ));
            }
            rest = remainder;
        }
        expanded.push_str(rest);
        Ok(expanded)
    }

    /// Consumes a word. `expected` describes it in the error if a different token is found.
    fn word(&mut self, expected: &str) -> Result<String, JaasError> {
        let JaasToken::Word(word) = &mut self.token else { return Err(self.unexpected(expected)) };
        let word = std::mem::take(word);
        self.next(ExpectedToken::Any)?;
        Ok(word)
    }

    fn symbol(&mut self, mark: char, place: &str) -> Result<(), JaasError> {
        if self.token != JaasToken::Symbol(mark) {
            return Err(self.unexpected(&format!("{mark} {place}")));
        }
        self.next(ExpectedToken::Any)
    }

    /// Consumes a semicolon. In lenient mode, it may be omitted at the end of the file or before a
    /// token that `can_follow` accepts.
    fn semicolon(
        &mut self,
        place: &str,
        can_follow: fn(&JaasToken) -> bool,
    ) -> Result<(), JaasError> {
        if self.token == JaasToken::Symbol(';') {
            return self.next(ExpectedToken::Any);
        }
        if self.mode == ParseMode::Java
            || (self.token != JaasToken::End && !can_follow(&self.token))
        {
            return Err(self.unexpected(&format!("; {place}")));
        }
        self.warn(self.token_position, format!("Java requires a semicolon {place}; add it"));
        Ok(())
    }

    fn unexpected(&self, expected: &str) -> JaasError {
        let found = match self.token {
            JaasToken::Word(_) => "a word".to_string(),
            JaasToken::Symbol(mark) => mark.to_string(),
            JaasToken::End => "the end of the file".to_string(),
        };
        self.token_position.error(format!("found {found} instead of {expected}"))
    }

    fn warn(&mut self, position: SourcePosition, message: impl Into<String>) {
        if self.warnings.len() < WARNINGS_MAX {
            self.warnings.push(position.error(message).to_string());
        }
    }

    /// Advances to the next token.
    fn next(&mut self, expected: ExpectedToken) -> Result<(), JaasError> {
        self.skip(expected)?;
        self.token_position = self.position;
        let Some(first) = self.rest.chars().next() else {
            self.token = JaasToken::End;
            return Ok(());
        };
        self.token = match first {
            '{' | '}' | ';' | '=' | ',' => {
                self.advance();
                JaasToken::Symbol(first)
            }
            '"' => JaasToken::Word(self.quoted()?),
            '\'' => {
                return Err(self
                    .position
                    .error("single quotes are not supported; use double quotes"));
            }
            '#' => return Err(self.position.error("a value with # needs double quotes")),
            _ => JaasToken::Word(self.bare(expected)?),
        };
        if let JaasToken::Word(word) = &self.token
            && word.contains(char::REPLACEMENT_CHARACTER)
        {
            let message = "this name or value is not valid UTF-8; save the file as UTF-8";
            return Err(self.token_position.error(message));
        }
        Ok(())
    }

    /// Skips whitespace and comments.
    fn skip(&mut self, expected: ExpectedToken) -> Result<(), JaasError> {
        loop {
            let start = self.position;
            if self.rest.starts_with("/*") {
                let end = self.rest[2..].find("*/").map(|end| end + 4);
                if end.is_none() {
                    let message = "unterminated comment; add */";
                    if self.mode == ParseMode::Lenient {
                        return Err(start.error(message));
                    }
                    self.warn(start, message);
                }
                self.advance_by(end.unwrap_or(self.rest.len()));
            } else if self.rest.starts_with("//") {
                self.skip_line();
            } else if self.rest.starts_with('/') && expected != ExpectedToken::Value {
                self.warn(start, "a slash outside double quotes begins a comment, as in Java");
                if self.mode == ParseMode::Java {
                    // Java skips the next character, even if it is a line break.
                    self.advance();
                    self.advance();
                }
                self.skip_line();
            } else if self.rest.starts_with('#') && self.token != JaasToken::Symbol('=') {
                self.warn(start, "Java does not allow # comments; use // instead");
                self.skip_line();
            } else if self.rest.starts_with(|char| char <= ' ') {
                self.advance();
            } else if let Some(char) = self.rest.chars().next().filter(|char| is_invisible(*char))
                && self.mode == ParseMode::Lenient
                && expected != ExpectedToken::Value
            {
                self.warn_of_invisible(start, char);
                self.advance_by(
                    self.rest.find(|char| !is_invisible(char)).unwrap_or(self.rest.len()),
                );
            } else {
                return Ok(());
            }
        }
    }

    fn warn_of_invisible(&mut self, position: SourcePosition, char: char) {
        let name = if char == '\u{a0}' { "no-break space" } else { "invisible character" };
        let message = format!(
            "Java reads the {name} U+{:04X} as a letter, which can hide a user or an option; \
             replace it with an ordinary space",
            u32::from(char)
        );
        self.warn(position, message);
    }

    fn skip_line(&mut self) {
        self.advance_by(self.rest.find(['\n', '\r']).unwrap_or(self.rest.len()));
    }

    /// Reads an unquoted word. Java allows only letters, digits and `. _ - $ *` in such a word.
    fn bare(&mut self, expected: ExpectedToken) -> Result<String, JaasError> {
        let start = self.position;
        let is_path = expected == ExpectedToken::Value && self.rest.starts_with('/');
        let is_end =
            |char: char| char <= ' ' || "{};=,\"'#".contains(char) || (char == '/' && !is_path);
        let end = self.rest.find(is_end).unwrap_or(self.rest.len());
        let word = self.rest[..end].to_string();
        self.advance_by(end);
        if self.rest.starts_with(['#', '\'']) {
            return Err(self.position.error("a word with # or a single quote needs double quotes"));
        }

        let is_java =
            |char: char| char >= '\u{a0}' || char.is_alphanumeric() || "._-$*".contains(char);
        if let Some(char) = word.chars().find(|char| is_invisible(*char)) {
            self.warn_of_invisible(start, char);
        } else if word.contains(['“', '”', '„', '‘', '’', '«', '»']) {
            self.warn(
                start,
                "typographic quotes become part of the word, as in Java; use straight double \
                 quotes",
            );
        } else if !word.chars().all(is_java) {
            self.warn(start, "Java accepts this word only in double quotes; add them");
        } else if word.starts_with(|char: char| char.is_ascii_digit() || "-.".contains(char)) {
            self.warn(
                start,
                "Java reads a word that starts with a digit, `-` or `.` as a number; put the word \
                 in double quotes",
            );
        }
        Ok(word)
    }

    /// Reads a double-quoted word, decoding the same escapes as Java's `StreamTokenizer`.
    fn quoted(&mut self) -> Result<String, JaasError> {
        let start = self.position;
        self.advance();
        let mut word = String::new();
        loop {
            match self.advance() {
                Some('"') => return Ok(word),
                Some('\\') => match self.advance() {
                    Some(char) => word.push(self.escaped(char)),
                    None => return Err(start.error(UNCLOSED)),
                },
                Some('\n' | '\r')
                    if self.mode == ParseMode::Java || !word.trim_end().ends_with([';', '}']) =>
                {
                    self.warn(
                        start,
                        "missing closing quote; the string is assumed to end with the line",
                    );
                    return Ok(word);
                }
                None | Some('\n' | '\r') => return Err(start.error(UNCLOSED)),
                Some(char) => word.push(char),
            }
        }
    }

    /// Decodes the escape sequence that starts with a backslash and `char`, consuming any further
    /// octal digits.
    fn escaped(&mut self, char: char) -> char {
        match char {
            'a' => '\x07',
            'b' => '\x08',
            'f' => '\x0c',
            'n' => '\n',
            'r' => '\r',
            't' => '\t',
            'v' => '\x0b',
            '0'..='7' => {
                let digits_max = if char <= '3' { 3 } else { 2 };
                let mut value = char as u8 - b'0';
                for _ in 1..digits_max {
                    let Some(digit @ b'0'..=b'7') = self.rest.bytes().next() else { break };
                    value = value * 8 + (digit - b'0');
                    self.advance();
                }
                value.into()
            }
            other => other,
        }
    }

    fn advance_by(&mut self, length: usize) {
        let rest = self.rest.len() - length;
        while self.rest.len() > rest {
            self.advance();
        }
    }

    fn advance(&mut self) -> Option<char> {
        let mut chars = self.rest.chars();
        let char = chars.next()?;
        self.rest = chars.as_str();
        match char {
            '\n' => self.position = SourcePosition { line: self.position.line + 1, column: 1 },
            _ => self.position.column += 1,
        }
        Some(char)
    }
}

const UNCLOSED: &str = "unterminated string; add a closing double quote";

#[cfg(test)]
mod tests;
