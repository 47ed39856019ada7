//! Reads the variables that ZooKeeper's start scripts, such as `java.env`, assign.
//!
//! A script is never run. It may contain comments, assignments, `export`, and the
//! `HARMLESS_COMMANDS`. Words may use quotes, backslashes, `$NAME`, `${NAME}` and
//! `${NAME:-text}`, with the same meaning as in bash. Reading stops at any other syntax, because
//! skipping it could lose an option. Unlike in bash, a carriage return also ends a line.
//!
//! An error never quotes the script, which may contain passwords.

use std::collections::{BTreeMap, BTreeSet};

use crate::keys::SERVER_PROPERTY_PREFIXES;

/// The scripts that ZooKeeper's `zkEnv.sh` runs from the configuration directory, in order.
pub const SCRIPTS: [&str; 2] = ["zookeeper-env.sh", "java.env"];

/// Stands for a part of a value that the files do not show. No text file contains this character.
pub const UNKNOWN: &str = "\0";

/// The commands that cannot set an option, as long as their output is not redirected.
const HARMLESS_COMMANDS: [&str; 5] = ["echo", "mkdir", "true", "ulimit", "umask"];

/// The limit on the text that the variables in one script expand to. Reading stops at the limit.
const EXPANDED_BYTES_MAX: usize = 4 << 20;

/// The characters that end an unquoted word.
const WORD_ENDS: &str = " \t\n;";

/// A line that cannot be interpreted. The caller adds the remedy.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{location}: {problem}")]
pub struct ScriptError {
    /// The line on which the command or assignment starts, as `FILE:LINE`.
    pub location: String,
    pub problem: ScriptProblem,
}

/// The reason why a line cannot be interpreted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ScriptProblem {
    #[error("this is a command, a condition or an unquoted value with spaces")]
    Command,
    #[error("this use of `{0}` is not supported")]
    Syntax(char),
    #[error("a quote is not closed")]
    OpenQuote,
    #[error("the variables expand to more than 4 MiB")]
    TooLarge,
    #[error("a Java option is not valid UTF-8")]
    Encoding,
    #[error("a ZooKeeper option is in an unknown variable, or has stray characters before its -D")]
    MisplacedOption,
}

/// The variables that result from reading scripts.
#[derive(Clone, Debug, Default)]
pub struct ShellVariables {
    inherited: BTreeMap<String, String>,
    /// The value of all other variables, which is either empty or [`UNKNOWN`].
    unset_value: &'static str,
    assigned: BTreeMap<String, String>,
    /// The location and text of each assignment, in order.
    history: Vec<(String, String)>,
}

impl ShellVariables {
    /// Starts from an environment. Any other variable expands to `unset_value`.
    pub fn new(inherited: BTreeMap<String, String>, unset_value: &'static str) -> ShellVariables {
        ShellVariables { inherited, unset_value, ..ShellVariables::default() }
    }

    /// Applies the assignments in the script `text`. The name `file` is used in locations.
    ///
    /// # Errors
    /// Fails at the first command that is not understood. Earlier assignments stay in effect.
    pub fn read(&mut self, file: &str, text: &str) -> Result<(), ScriptError> {
        let text = with_line_feeds(text);
        let mut reader = ScriptReader { rest: &text, variables: self, expanded_bytes: 0 };
        let mut line = 1;
        while !reader.rest.is_empty() {
            let start = reader.rest;
            let location = format!("{file}:{line}");
            reader.command(&location).map_err(|problem| ScriptError { location, problem })?;
            line += start[..start.len() - reader.rest.len()].matches('\n').count();
        }
        Ok(())
    }

    /// Assigns a variable. `location` has the form `FILE:LINE`.
    pub fn set(&mut self, location: &str, name: &str, value: &str) {
        self.history.push((location.to_owned(), value.to_owned()));
        self.assigned.insert(name.to_owned(), value.to_owned());
    }

    /// Returns the text that `$name` expands to.
    pub fn get(&self, name: &str) -> &str {
        self.find(name).unwrap_or(self.unset_value)
    }

    /// Returns whether a variable has been assigned, rather than inherited.
    pub fn is_assigned(&self, name: &str) -> bool {
        self.assigned.contains_key(name)
    }

    /// Returns the location of the first assignment whose value contains `text`.
    pub fn location_of(&self, text: &str) -> Option<&str> {
        let (location, _) = self.history.iter().find(|(_, value)| value.contains(text))?;
        Some(location)
    }

    /// Returns the words that have been assigned to the variables `names`, in that order.
    pub fn java_options(&self, names: &[&str]) -> Vec<&str> {
        let values = names.iter().filter_map(|name| self.assigned.get(*name));
        values.flat_map(|value| value.split_whitespace()).collect()
    }

    /// Checks that [`Self::java_options`] returns every option that is meant for the server.
    ///
    /// # Errors
    /// Fails if an option is garbled, or is only in a variable that another script might pass on.
    pub fn check_java_options(&self, names: &[&str]) -> Result<(), ScriptError> {
        let refuse = |word: &str, problem| {
            let location = self.location_of(word).unwrap_or_default().to_owned();
            Err(ScriptError { location, problem })
        };
        let options = self.java_options(names);
        if let Some(word) = options.iter().find(|word| word.contains(char::REPLACEMENT_CHARACTER)) {
            return refuse(word, ScriptProblem::Encoding);
        }

        let passed = options.into_iter().filter(|word| word.starts_with("-D"));
        let used: BTreeSet<&str> = passed.chain(self.java_options(&["CLIENT_JVMFLAGS"])).collect();
        // The hyphen is left out, because a word processor may have replaced it.
        let markers = SERVER_PROPERTY_PREFIXES.map(|prefix| format!("D{prefix}"));
        for word in self.assigned.values().flat_map(|value| value.split_whitespace()) {
            if markers.iter().any(|marker| word.contains(marker)) && !used.contains(word) {
                return refuse(word, ScriptProblem::MisplacedOption);
            }
        }
        Ok(())
    }

    fn find(&self, name: &str) -> Option<&str> {
        self.assigned.get(name).or(self.inherited.get(name)).map(String::as_str)
    }
}

/// Replaces the line endings of other systems with line feeds.
pub(crate) fn with_line_feeds(text: &str) -> String {
    text.replace("\r\n", "\n").replace('\r', "\n")
}

/// The position in a script.
struct ScriptReader<'a> {
    rest: &'a str,
    variables: &'a mut ShellVariables,
    expanded_bytes: usize,
}

impl<'a> ScriptReader<'a> {
    /// Reads one command, which may be empty, and the character that ends it.
    fn command(&mut self, location: &str) -> Result<(), ScriptProblem> {
        if self.has_word() {
            let start = self.rest;
            let program = self.name();
            if !self.is_at_word_end() {
                self.rest = start;
                self.assignments(location, false)?;
            } else if program == "export" {
                self.assignments(location, true)?;
            } else {
                self.skip_arguments(&program)?;
            }
        } else if self.peek() == Some(';') {
            return Err(ScriptProblem::Syntax(';'));
        }
        self.next();
        Ok(())
    }

    /// Reads words of the form `NAME=text` or `NAME+=text`. After `export`, a name may stand alone.
    fn assignments(&mut self, location: &str, is_export: bool) -> Result<(), ScriptProblem> {
        let mut pending = Vec::new();
        while self.has_word() {
            let name = self.name();
            if !(is_export && self.is_at_word_end()) {
                let appends = self.skip('+');
                if name.is_empty() || !self.skip('=') {
                    return Err(ScriptProblem::Command);
                }
                pending.push((name, appends, self.word()?));
            }
            // All arguments of `export` are expanded before the first one is assigned.
            if !is_export || !self.has_word() {
                for (name, appends, text) in pending.drain(..) {
                    let value = if appends { self.expand(&name)? + &text } else { text };
                    self.variables.set(location, &name, &value);
                }
            }
        }
        Ok(())
    }

    fn skip_arguments(&mut self, program: &str) -> Result<(), ScriptProblem> {
        if program != "set" && !HARMLESS_COMMANDS.contains(&program) {
            return Err(ScriptProblem::Command);
        }
        while self.has_word() {
            let argument = self.word()?;
            // Other arguments of `set` could replace those of zkServer.sh, or change the syntax.
            let flags = argument.strip_prefix(['-', '+']).unwrap_or("?");
            if program == "set" && !flags.chars().all(|flag| "aeux".contains(flag)) {
                return Err(ScriptProblem::Command);
            }
        }
        Ok(())
    }

    /// Skips blanks and a comment, and returns whether the command has another word.
    fn has_word(&mut self) -> bool {
        while self.skip(' ') || self.skip('\t') {}
        if self.peek() == Some('#') {
            self.rest = self.rest.trim_start_matches(|character| character != '\n');
        }
        !self.is_at_word_end()
    }

    fn word(&mut self) -> Result<String, ScriptProblem> {
        let mut word = String::new();
        while let Some(character) = self.next_if(|next| !WORD_ENDS.contains(next)) {
            match character {
                '\'' => word += self.literal_until('\'')?,
                '"' => word += &self.double_quoted()?,
                '\\' => word.push(self.next().unwrap_or('\\')),
                '$' if matches!(self.peek(), Some('\'' | '"')) => {
                    return Err(ScriptProblem::Syntax('$'));
                }
                '$' => word += &self.variable()?,
                '`' | '(' | ')' | '<' | '>' | '|' | '&' | '{' | '~' => {
                    return Err(ScriptProblem::Syntax(character));
                }
                _ => word.push(character),
            }
        }
        Ok(word)
    }

    fn double_quoted(&mut self) -> Result<String, ScriptProblem> {
        let mut text = String::new();
        loop {
            match self.next_if(|_| true).ok_or(ScriptProblem::OpenQuote)? {
                '"' => return Ok(text),
                '\\' if self.rest.starts_with(['"', '\\', '$', '`']) => text.extend(self.next()),
                '$' => text += &self.variable()?,
                '`' => return Err(ScriptProblem::Syntax('`')),
                character => text.push(character),
            }
        }
    }

    /// Expands the text after a dollar sign.
    fn variable(&mut self) -> Result<String, ScriptProblem> {
        let unsupported = Err(ScriptProblem::Syntax('$'));
        let is_braced = self.skip('{');
        let name = self.name();
        if name.is_empty() {
            let is_special = |next: char| next.is_ascii_digit() || "([@*#?$!-".contains(next);
            let is_literal = !is_braced && !self.peek().is_some_and(is_special);
            return if is_literal { Ok("$".to_owned()) } else { unsupported };
        }
        if !is_braced || self.skip('}') {
            return self.expand(&name);
        }

        if !(self.skip(':') && self.skip('-')) {
            return unsupported;
        }
        let default = self.literal_until('}')?;
        let unquoted = default.strip_prefix('"').and_then(|rest| rest.strip_suffix('"'));
        let default = unquoted.unwrap_or(default);
        if default.contains(['"', '\'', '\\', '$', '`', '(', '{', '~']) {
            return unsupported;
        }
        match self.variables.find(&name) {
            None | Some("") => Ok(default.to_owned()),
            Some(_) => self.expand(&name),
        }
    }

    fn expand(&mut self, name: &str) -> Result<String, ScriptProblem> {
        let value = self.variables.get(name);
        self.expanded_bytes += value.len();
        if self.expanded_bytes > EXPANDED_BYTES_MAX {
            return Err(ScriptProblem::TooLarge);
        }
        Ok(value.to_owned())
    }

    /// Reads the name of a variable or a command. It is empty if no name starts here.
    fn name(&mut self) -> String {
        let mut name = String::new();
        while let Some(character) = self.next_if(|next| {
            next == '_' || next.is_ascii_alphabetic() || next.is_ascii_digit() && !name.is_empty()
        }) {
            name.push(character);
        }
        name
    }

    fn literal_until(&mut self, end: char) -> Result<&'a str, ScriptProblem> {
        let (text, rest) = self.rest.split_once(end).ok_or(ScriptProblem::OpenQuote)?;
        self.rest = rest;
        Ok(text)
    }

    fn is_at_word_end(&mut self) -> bool {
        self.peek().is_none_or(|next| WORD_ENDS.contains(next))
    }

    fn skip(&mut self, expected: char) -> bool {
        self.next_if(|next| next == expected).is_some()
    }

    fn next_if(&mut self, is_wanted: impl Fn(char) -> bool) -> Option<char> {
        if is_wanted(self.peek()?) { self.next() } else { None }
    }

    /// Joins continued lines, and returns the next character without consuming it.
    fn peek(&mut self) -> Option<char> {
        self.rest = self.rest.trim_start_matches("\\\n");
        self.rest.chars().next()
    }

    /// Consumes one character, even if it starts a line continuation.
    fn next(&mut self) -> Option<char> {
        let mut characters = self.rest.chars();
        let next = characters.next();
        self.rest = characters.as_str();
        next
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NAMES: [&str; 2] = ["SERVER_JVMFLAGS", "JVMFLAGS"];

    fn options(script: &str) -> Result<String, ScriptError> {
        let inherited = [("ZOOCFGDIR", "/conf"), ("JVMFLAGS", "")];
        let inherited = inherited.map(|(name, value)| (name.to_owned(), value.to_owned()));
        let mut variables = ShellVariables::new(inherited.into(), UNKNOWN);
        variables.read("java.env", script)?;
        variables.check_java_options(&NAMES)?;
        Ok(variables.java_options(&NAMES).join(" "))
    }

    #[test]
    fn an_ordinary_script_is_read_with_any_line_ending() {
        let script = "#!/bin/sh\n# JVMFLAGS=-Dno=1 gr\u{fffd}\nset -eu\nulimit -n 8192\n\
            HEAP=1g; export PATH=$JAVA_HOME/bin:$PATH\n\
            export JVMFLAGS=\"-Xmx$HEAP \\\n  -Da=8 $JVMFLAGS\"   # -Dno=2\n\
            SERVER_JVMFLAGS=\"-Db=yes\n-Dc=${ZOOCFGDIR}/jaas.conf\"\n\
            SERVER_JVMFLAGS+=' -De=$HOME' JVMFLAGS=$JVMFLAGS\\ -Df=${NONE:-7}\\\n8\n\
            BOTH=-Djute.maxbuffer=1; CLIENT_JVMFLAGS=$BOTH\nexport SERVER_JVMFLAGS";
        for ending in ["\n", "\r\n", "\r"] {
            let expected = "-Db=yes -Dc=/conf/jaas.conf -De=$HOME -Xmx1g -Da=8 -Df=78";
            assert_eq!(options(&script.replace('\n', ending)).unwrap(), expected, "{ending:?}");
        }
    }

    #[test]
    fn an_unset_variable_is_marked() {
        assert_eq!(options("A=$B; JVMFLAGS=-Da=$A").unwrap(), format!("-Da={UNKNOWN}"));
    }

    #[test]
    fn anything_else_is_refused_with_its_line_and_without_its_text() {
        use ScriptProblem::*;
        for (line, problem) in [
            ("if true; then JVMFLAGS=hidden; fi", Command),
            ("[ -f /hidden ] && JVMFLAGS=-Da=1", Command),
            (". /hidden", Command),
            ("source /hidden", Command),
            ("cd /hidden", Command),
            ("set -- start hidden.cfg", Command),
            ("JVMFLAGS=-Xmx1g -Da=hidden", Command),
            ("JVMFLAGS = hidden", Command),
            ("JVMFLAGS=\"-Da=$(cat /hidden)\"", Syntax('$')),
            ("JVMFLAGS=${A:+hidden}", Syntax('$')),
            ("JVMFLAGS=${A:-$hidden}", Syntax('$')),
            ("A=hidden;;", Syntax(';')),
            ("JVMFLAGS=`hidden`", Syntax('`')),
            ("echo hidden >> zoo.cfg", Syntax('>')),
            ("JVMFLAGS=\"hidden\nA=b", OpenQuote),
            ("JVMFLAGS=-Da=hidden\u{fffd}", Encoding),
            ("OWN=-Dzookeeper.a=hidden", MisplacedOption),
            ("JVMFLAGS=\u{201c}-Dzookeeper.a=hidden\u{201d}", MisplacedOption),
            ("JVMFLAGS=\u{2013}Dzookeeper.a=hidden", MisplacedOption),
            (&format!("A=hidden{}", ";A=$A$A".repeat(64)), TooLarge),
        ] {
            let error = options(&format!("B='\n'\n\n{line}\n")).expect_err(line);
            assert_eq!(error, ScriptError { location: "java.env:4".to_owned(), problem }, "{line}");
            assert!(!error.to_string().contains("hidden"), "{error}");
        }
    }
}
