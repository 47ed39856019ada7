//! Reads the JVM options from the scripts next to ZooKeeper's `zoo.cfg`.
//!
//! ZooKeeper's `bin/zkEnv.sh` sources `zookeeper-env.sh` and `java.env` at startup, and Debian's
//! wrapper sources `environment`. This module never runs those scripts. It parses their
//! assignments, quotes and variable references instead. Conditions, command substitutions and
//! unknown variables are recorded as unresolved values, so that no option is silently lost.

use std::collections::BTreeMap;
use std::iter::Peekable;
use std::str::Chars;

use zk_config::keys::SERVER_PROPERTY_PREFIXES;

/// The variables that contain JVM options, in order of increasing precedence.
///
/// `zkServer.sh` puts `SERVER_JVMFLAGS` before `JVMFLAGS`. The other variables are read by the JVM
/// itself, or by Debian's and Kafka's wrappers.
const OPTION_VARIABLES: &[&str] = &[
    "JAVA_TOOL_OPTIONS",
    "JDK_JAVA_OPTIONS",
    "JAVA_OPTS",
    "SERVER_JVMFLAGS",
    "JVMFLAGS",
    "KAFKA_OPTS",
    "EXTRA_ARGS",
    UNIT_COMMAND,
    "_JAVA_OPTIONS",
];

/// A pseudo-variable for the options on a systemd unit's command line.
const UNIT_COMMAND: &str = "ExecStart";

/// The delimiters of a placeholder, which embeds the index of an unresolved part in a value.
/// Scripts do not contain these control characters.
const PLACEHOLDER: (char, char) = ('\u{1}', '\u{2}');

/// A part of a value that cannot be determined without running the script.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnresolvedValue {
    /// The source location, as `FILE:LINE`.
    pub location: String,
    /// The unresolved text as it appears in the script.
    pub text: String,
    /// An explanation with a suggested fix.
    pub reason: &'static str,
}

impl std::fmt::Display for UnresolvedValue {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}: {}: {}", self.location, self.text, self.reason)
    }
}

/// The shell variables that result from reading the start scripts.
#[derive(Clone, Debug, Default)]
pub struct ScriptEnvironment {
    variables: BTreeMap<String, String>,
    unresolved: Vec<UnresolvedValue>,
    /// The location (`FILE:LINE`) and value of each assignment.
    assigned: Vec<(String, String)>,
}

/// The token that terminates a shell command.
#[derive(Clone, Copy, PartialEq, Eq)]
enum CommandTerminator {
    File,
    Next,
    /// An `&&` or `||`, which makes the next command conditional.
    Condition,
}

struct ScriptLexer<'a> {
    file: &'a str,
    line: usize,
    remaining: Peekable<Chars<'a>>,
}

impl ScriptLexer<'_> {
    fn next(&mut self) -> Option<char> {
        let next = self.remaining.next();
        self.line += usize::from(next == Some('\n'));
        next
    }

    fn until(&mut self, end: char) -> String {
        std::iter::from_fn(|| self.next().filter(|c| *c != end)).collect()
    }

    /// Reads up to the matching bracket; the opening one is already consumed.
    fn between(&mut self, open: char, close: char) -> String {
        let mut depth = 1;
        let mut text = String::new();
        while let Some(c) = self.next() {
            depth += i32::from(c == open) - i32::from(c == close);
            if depth == 0 {
                break;
            }
            text.push(c);
        }
        text
    }
}

fn is_name(text: &str) -> bool {
    let mut chars = text.chars();
    chars.next().is_some_and(|c| c.is_ascii_alphabetic() || c == '_')
        && chars.all(|c| c.is_ascii_alphanumeric() || c == '_')
}

/// Parses `NAME=value` or `NAME+=value` into the name, whether it appends, and the value.
fn assignment(word: &str) -> Option<(&str, bool, &str)> {
    let (name, value) = word.split_once('=')?;
    let appends = name.ends_with('+');
    let name = name.strip_suffix('+').unwrap_or(name);
    is_name(name).then_some((name, appends, value))
}

impl ScriptEnvironment {
    /// Creates an environment that contains only `ZOOCFGDIR`, the configuration directory.
    pub fn new(conf_dir: &str) -> ScriptEnvironment {
        let variables = BTreeMap::from([("ZOOCFGDIR".to_owned(), conf_dir.to_owned())]);
        ScriptEnvironment { variables, ..ScriptEnvironment::default() }
    }

    /// Applies the assignments in a script, which can refer to variables from earlier scripts.
    pub fn read(&mut self, file: &str, text: &str) {
        let mut lexer = ScriptLexer { file, line: 1, remaining: text.chars().peekable() };
        let mut depth = 0;
        let mut end = CommandTerminator::Next;
        while end != CommandTerminator::File {
            let after_condition = end == CommandTerminator::Condition;
            let location = format!("{file}:{}", lexer.line);
            let (words, terminator) = self.command(&mut lexer);
            end = terminator;
            self.apply_command(&location, &words, after_condition, &mut depth);
        }
    }

    /// Sets a variable from a systemd unit. Specifiers such as `%d` are recorded as unresolved.
    pub fn set(&mut self, location: &str, name: &str, value: &str) {
        const SPECIFIER: &str = "systemd expands this specifier at startup; migrate while the \
                                 server is running";
        let mut parts = value.split('%');
        let mut text = parts.next().unwrap_or_default().to_owned();
        for part in parts {
            text = text + &self.record_unresolved(location, "%".to_owned(), SPECIFIER) + part;
        }
        self.assigned.push((location.to_owned(), text.clone()));
        self.variables.insert(name.to_owned(), text);
    }

    /// Extracts the Java options and variable references from a unit's command line.
    pub fn set_command(&mut self, location: &str, words: &[String]) {
        let words = words.iter().flat_map(|word| word.split_whitespace());
        let words: Vec<&str> =
            words.filter(|word| word.starts_with(['$', '@']) || word.starts_with("-D")).collect();
        let file = location.rsplit_once(':').map_or(location, |(file, _)| file);
        let line = location[file.len()..].trim_start_matches(':').parse().unwrap_or(1);
        let text = words.join(" ");
        let value =
            self.quoted(&mut ScriptLexer { file, line, remaining: text.chars().peekable() });
        self.set(location, UNIT_COMMAND, &value);
    }

    /// Returns the JVM options in order of increasing precedence.
    ///
    /// Options files are reported as unresolved. So are ZooKeeper options in variables that no
    /// known start script reads.
    pub fn options(&mut self) -> Vec<String> {
        const UNRESOLVED: &str = "the files do not show which options apply; migrate while the \
                                  server is running";
        let words = |text: &String| text.split_whitespace().map(str::to_owned).collect::<Vec<_>>();
        let known = OPTION_VARIABLES.iter().filter_map(|name| self.variables.get(*name));
        let is_file =
            |word: &String| word.starts_with('@') || word.starts_with("-XX:VMOptionsFile=");
        let (mut unresolved_words, mut options): (Vec<_>, Vec<_>) =
            known.flat_map(words).partition(is_file);

        let others = self.variables.iter().filter(|(name, _)| *name != "CLIENT_JVMFLAGS");
        let is_server_option =
            |word: &String| server_option_prefixes().any(|prefix| word.starts_with(&prefix));
        let others = others.flat_map(|(_, text)| words(text)).filter(is_server_option);
        unresolved_words.extend(others.filter(|word| !options.contains(word)));
        for word in unresolved_words {
            let name = word.split_inclusive('=').next().unwrap_or_default();
            let location = self.location_of(name).unwrap_or_default().to_owned();
            let source_text = self.display_value(name.trim_end_matches('='));
            options.push(self.record_unresolved(&location, source_text, UNRESOLVED));
        }
        options
    }

    /// Returns the location of the first assignment whose value contains `text`.
    pub fn location_of(&self, text: &str) -> Option<&str> {
        self.assigned
            .iter()
            .find(|(_, value)| value.contains(text))
            .map(|(location, _)| location.as_str())
    }

    /// Returns the first unresolved part of a value, if any.
    pub fn first_unresolved(&self, text: &str) -> Option<&UnresolvedValue> {
        let (_, rest) = text.split_once(PLACEHOLDER.0)?;
        self.unresolved.get(rest.split(PLACEHOLDER.1).next()?.parse::<usize>().ok()?)
    }

    /// Formats a value for display, replacing each placeholder with the script's original text.
    pub fn display_value(&self, text: &str) -> String {
        let mut shown = text.to_owned();
        while let Some(unresolved) = self.first_unresolved(&shown) {
            let Some(from) = shown.find(PLACEHOLDER.0) else { break };
            let Some(to) = shown.find(PLACEHOLDER.1) else { break };
            shown.replace_range(from..to + PLACEHOLDER.1.len_utf8(), &unresolved.text);
        }
        shown
    }

    /// Records an unresolved part, and returns its placeholder.
    fn record_unresolved(&mut self, location: &str, text: String, reason: &'static str) -> String {
        self.unresolved.push(UnresolvedValue { location: location.to_owned(), text, reason });
        format!("{}{}{}", PLACEHOLDER.0, self.unresolved.len() - 1, PLACEHOLDER.1)
    }

    /// Reads the next command, and returns its expanded words and its terminator.
    fn command(&mut self, lexer: &mut ScriptLexer<'_>) -> (Vec<String>, CommandTerminator) {
        let mut words: Vec<String> = Vec::new();
        let mut word: Option<String> = None;
        let end = loop {
            let Some(c) = lexer.next() else { break CommandTerminator::File };
            match c {
                '\\' => match lexer.next() {
                    None | Some('\n') => {}
                    Some(c) => word.get_or_insert_default().push(c),
                },
                '\'' => word.get_or_insert_default().push_str(&lexer.until('\'')),
                '"' => {
                    let text = self.quoted(lexer);
                    word.get_or_insert_default().push_str(&text);
                }
                '$' | '`' => {
                    let text = self.expand(c, lexer);
                    word.get_or_insert_default().push_str(&text);
                }
                '#' if word.is_none() => {
                    lexer.until('\n');
                    break CommandTerminator::Next;
                }
                '\n' | ';' | '(' | ')' => break CommandTerminator::Next,
                '&' | '|' if lexer.remaining.next_if_eq(&c).is_some() => {
                    break CommandTerminator::Condition;
                }
                '&' | '|' => break CommandTerminator::Next,
                c if c.is_whitespace() => words.extend(word.take()),
                c => word.get_or_insert_default().push(c),
            }
        };
        words.extend(word);
        (words, end)
    }

    /// Reads and expands the text up to the closing double quote.
    fn quoted(&mut self, lexer: &mut ScriptLexer<'_>) -> String {
        let mut text = String::new();
        while let Some(c) = lexer.next().filter(|c| *c != '"') {
            match c {
                '\\' => match lexer.next() {
                    None | Some('\n') => {}
                    Some(c) if "\"\\$`".contains(c) => text.push(c),
                    Some(c) => text.extend(['\\', c]),
                },
                '$' | '`' => text.push_str(&self.expand(c, lexer)),
                c => text.push(c),
            }
        }
        text
    }

    /// Expands a variable or a command substitution; `sign` is already consumed.
    fn expand(&mut self, sign: char, lexer: &mut ScriptLexer<'_>) -> String {
        const PROGRAM: &str = "the value comes from a command that runs at startup; replace the \
                               command with its output";
        const ELSEWHERE: &str = "the variable is not set in these files; replace it with its value";
        let location = format!("{}:{}", lexer.file, lexer.line);
        let (name, default) = match (sign, lexer.remaining.peek().copied()) {
            ('`', _) => {
                let source_text = format!("`{}`", lexer.until('`'));
                return self.record_unresolved(&location, source_text, PROGRAM);
            }
            (_, Some('(')) => {
                lexer.next();
                let source_text = format!("$({})", lexer.between('(', ')'));
                return self.record_unresolved(&location, source_text, PROGRAM);
            }
            (_, Some('{')) => {
                lexer.next();
                let text = lexer.between('{', '}');
                match text.split_once(":-").or_else(|| text.split_once('-')) {
                    Some((name, default)) => (name.to_owned(), Some(default.to_owned())),
                    None => (text, None),
                }
            }
            _ => {
                let name = std::iter::from_fn(|| {
                    lexer.remaining.next_if(|c| c.is_ascii_alphanumeric() || *c == '_')
                });
                (name.collect::<String>(), None)
            }
        };

        match (self.variables.get(&name), default) {
            (Some(value), _) if !value.is_empty() => value.clone(),
            (_, Some(default)) if !default.contains(['$', '`']) => default,
            (Some(_), None) => String::new(),
            // `JVMFLAGS="$JVMFLAGS ..."` is common even when the variable is unset.
            (None, None) if OPTION_VARIABLES.contains(&name.as_str()) => String::new(),
            (None, None) if name.is_empty() => sign.to_string(),
            _ => self.record_unresolved(&location, format!("${name}"), ELSEWHERE),
        }
    }

    /// Applies a command's assignments. `depth` counts the open conditions and loops.
    fn apply_command(
        &mut self,
        location: &str,
        words: &[String],
        is_conditional: bool,
        depth: &mut usize,
    ) {
        const CONDITION: &str =
            "the variable is set conditionally or in a loop; set it unconditionally";
        const OTHER_FILE: &str =
            "this command may set options; set them directly in this file instead";
        let mut words = words.iter().map(String::as_str).peekable();
        let mut exports = false;
        while let Some(word) = words.peek() {
            match *word {
                "if" | "while" | "until" | "{" => *depth += 1,
                "then" | "else" | "elif" | "do" | "!" => {}
                "export" | "readonly" | "declare" | "typeset" => exports = true,
                "for" | "case" | "select" | "function" => {
                    *depth += 1;
                    return;
                }
                "fi" | "done" | "esac" | "}" => {
                    *depth = depth.saturating_sub(1);
                    return;
                }
                "." | "source" | "eval" => {
                    let source_text = words.collect::<Vec<_>>().join(" ");
                    let unresolved = self.record_unresolved(location, source_text, OTHER_FILE);
                    self.add("JVMFLAGS", &unresolved);
                    return;
                }
                _ => break,
            }
            words.next();
        }

        let words: Vec<Option<_>> = words.map(assignment).collect();
        if !exports && words.contains(&None) {
            // Assignments before a program's name apply only to that program.
            return;
        }
        for (name, appends, value) in words.into_iter().flatten() {
            self.assigned.push((location.to_owned(), value.to_owned()));
            if is_conditional || *depth > 0 {
                let unresolved = self.record_unresolved(location, name.to_owned(), CONDITION);
                let is_server_option =
                    server_option_prefixes().any(|prefix| value.contains(&prefix));
                let variable =
                    if is_server_option && name != "CLIENT_JVMFLAGS" { "JVMFLAGS" } else { name };
                self.add(variable, &unresolved);
            } else if appends {
                self.variables.entry(name.to_owned()).or_default().push_str(value);
            } else {
                self.variables.insert(name.to_owned(), value.to_owned());
            }
        }
    }

    fn add(&mut self, name: &str, word: &str) {
        let value = self.variables.entry(name.to_owned()).or_default();
        value.push(' ');
        value.push_str(word);
    }
}

/// Returns the prefixes of the Java options that configure ZooKeeper.
fn server_option_prefixes() -> impl Iterator<Item = String> {
    SERVER_PROPERTY_PREFIXES.iter().map(|prefix| format!("-D{prefix}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> ScriptEnvironment {
        let mut scripts = ScriptEnvironment::new("/conf");
        scripts.read("java.env", text);
        scripts
    }

    #[test]
    fn options_are_read_as_a_shell_would() {
        let mut scripts = read(
            "#!/bin/sh\n# JVMFLAGS=-Dno=1\nHEAP=1g; export ZOO_LOG_DIR=/var/log\n\
             export JVMFLAGS=\"-Xmx$HEAP -Da=8 $JVMFLAGS\"   # -Dno=2\n\
             export SERVER_JVMFLAGS=\"$SERVER_JVMFLAGS -Db=yes\n-Dc=super:xQJm/s=\"\n\
             JVMFLAGS=\"${JVMFLAGS} -Dd=${ZOOCFGDIR}/jaas.conf\"\nJVMFLAGS=-Dno=3 env\n\
             SERVER_JVMFLAGS+=' -De=$HOME' JVMFLAGS=$JVMFLAGS\\ -Df=${NONE:-7}\\\n8\n",
        );
        let wanted = "-Db=yes -Dc=super:xQJm/s= -De=$HOME -Xmx1g -Da=8 -Dd=/conf/jaas.conf -Df=78";
        assert_eq!(scripts.options().join(" "), wanted);
        assert!(scripts.unresolved.is_empty(), "{:?}", scripts.unresolved);
    }

    #[test]
    fn a_script_inherits_the_variables_of_the_previous_script() {
        let mut scripts = read("JVMFLAGS=-Da=1\n");
        scripts.read("other", "JVMFLAGS=\"$JVMFLAGS -Da=2\"\n");
        assert_eq!(scripts.options(), ["-Da=1", "-Da=2"]);
    }

    #[test]
    fn values_known_only_at_run_time_are_unresolved_and_have_a_location() {
        for (text, location, source_text) in [
            ("\nJVMFLAGS=\"-Da=$SIZE\"\n", "java.env:2", "$SIZE"),
            ("JVMFLAGS=\"-Da=$(cat /x (y) )\"", "java.env:1", "$(cat /x (y) )"),
            ("JVMFLAGS=`cat /x`", "java.env:1", "`cat /x`"),
            ("if [ -f /x ]; then\n  JVMFLAGS=-Da=1\nfi", "java.env:2", "JVMFLAGS"),
            ("[ -f /x ] && JVMFLAGS=-Da=1", "java.env:1", "JVMFLAGS"),
            ("for a in 1 2; do JVMFLAGS=\"$JVMFLAGS -Da=$a\"; done", "java.env:1", "JVMFLAGS"),
            ("A=-Xmx1g\nOWN=\"-Dfoo=1 -Dzookeeper.b=2\"", "java.env:2", "-Dzookeeper.b"),
            ("JVMFLAGS=@/etc/options", "java.env:1", "@/etc/options"),
            ("X=1\n. /etc/more.env\n", "java.env:2", ". /etc/more.env"),
        ] {
            let mut scripts = read(text);
            let options = scripts.options();
            let unresolved_values: Vec<_> =
                options.iter().filter_map(|word| scripts.first_unresolved(word)).collect();
            assert_eq!(unresolved_values.len(), 1, "{text}: {options:?}");
            assert_eq!(
                (unresolved_values[0].location.as_str(), unresolved_values[0].text.as_str()),
                (location, source_text),
                "{text}"
            );
        }
        let mut scripts = read("JVMFLAGS=-Da=${A}b$C.\n");
        let options = scripts.options();
        assert_eq!(scripts.display_value(&options[0]), "-Da=$Ab$C.");
    }

    #[test]
    fn conditionals_that_set_no_option_are_ignored() {
        let mut scripts = read(
            "if [ -z \"$JAVA_HOME\" ]; then\n  JAVA_HOME=/usr/lib/jvm\nfi\n\
             case $(uname) in\nLinux) ulimit -n 8192 ;;\nesac\nJVMFLAGS=-Da=1\n",
        );
        assert_eq!(scripts.options(), ["-Da=1"]);
    }
}
