//! Reads lines from the terminal, with line editing, history, and completion of commands and paths.

use std::io::IsTerminal;
use std::path::PathBuf;

use rustyline::completion::{Completer, Pair};
use rustyline::error::ReadlineError;
use rustyline::history::DefaultHistory;
use rustyline::{Editor, ExternalPrinter, Helper, Highlighter, Hinter, Validator};
use zkclient::{Client, calls};

use crate::base::failure::{CommandFailure, Result};
use crate::base::quoting::{quoted, split};
use crate::output::printer::{print_error, printable};
use crate::output::style::format_thousands;
use crate::session::context::join;

/// The maximum number of lines in the command history.
const HISTORY_MAX: usize = 2000;

/// The maximum number of completions to list. The common prefix is still computed from all matches.
const CANDIDATES_MAX: usize = 200;

/// The request timeout is divided by this number during completion, which blocks keyboard input.
const COMPLETION_DIVISOR: u64 = 3;

/// Words that suggest that a line contains a password. Such lines are not saved in the history.
const SECRET_MARKERS: [&str; 3] = ["addauth", "--auth", "--user"];

/// An interactive line editor that saves its history on drop.
pub struct LineEditor(Editor<ShellCompleter, DefaultHistory>);

/// The state needed to complete commands and paths.
#[derive(Default, Helper, Hinter, Highlighter, Validator)]
struct ShellCompleter {
    client: Option<Client>,
    cwd: String,
    /// The name of each command, with the names of its subcommands.
    commands: Vec<(String, Vec<String>)>,
}

/// Returns whether commands are being read from a terminal.
pub fn is_interactive() -> bool {
    std::io::stdin().is_terminal()
}

fn terminal_failure(error: ReadlineError) -> CommandFailure {
    CommandFailure::failed(format!("terminal error: {error}"))
}

fn history_file() -> Option<PathBuf> {
    Some(PathBuf::from(std::env::var_os("HOME")?).join(".zkctl_history"))
}

impl LineEditor {
    /// Creates the editor and loads the history. `commands` lists the commands and subcommands to
    /// complete.
    pub fn open(commands: Vec<(String, Vec<String>)>) -> Result<LineEditor> {
        let config = rustyline::Config::builder()
            .max_history_size(HISTORY_MAX)
            .and_then(|config| config.history_ignore_dups(true))
            .map_err(terminal_failure)?
            .completion_type(rustyline::CompletionType::List)
            .completion_prompt_limit(CANDIDATES_MAX + 1)
            .build();
        let mut editor = Editor::with_config(config).map_err(terminal_failure)?;
        editor.set_helper(Some(ShellCompleter { commands, ..ShellCompleter::default() }));
        if let Some(file) = history_file() {
            // The history file does not exist on the first run.
            let _ = editor.load_history(&file);
        }
        Ok(LineEditor(editor))
    }

    /// Returns a printer that writes above the line being edited, if the terminal supports that.
    pub fn external_printer(&mut self) -> Option<impl ExternalPrinter + Send + use<>> {
        self.0.create_external_printer().ok()
    }

    /// Reads a line. Returns an empty line after Ctrl-C, and `None` after Ctrl-D.
    pub fn read(
        &mut self,
        text: &str,
        client: Option<Client>,
        cwd: &str,
    ) -> Result<Option<String>> {
        let completer =
            self.0.helper_mut().expect("the completer is set when the editor is created");
        completer.client = client;
        completer.cwd = cwd.to_owned();
        let read = self.0.readline(&printable(text));
        // Drop the completer's client, which would otherwise keep a lost session open.
        self.0.helper_mut().expect("the completer is set when the editor is created").client = None;

        let line = match read {
            Ok(line) => line,
            Err(ReadlineError::Interrupted) => String::new(),
            Err(ReadlineError::Eof) => return Ok(None),
            Err(error) => return Err(terminal_failure(error)),
        };
        if !line.trim().is_empty() && !SECRET_MARKERS.iter().any(|word| line.contains(word)) {
            self.0.add_history_entry(&line).map_err(terminal_failure)?;
        }
        Ok(Some(line))
    }
}

impl Drop for LineEditor {
    fn drop(&mut self) {
        if let Some(file) = history_file()
            && let Err(error) = self.0.save_history(&file)
        {
            print_error(&format!("cannot save the history to {}: {error}", file.display()));
        }
    }
}

impl Completer for ShellCompleter {
    type Candidate = Pair;

    fn complete(
        &self,
        line: &str,
        pos: usize,
        _: &rustyline::Context<'_>,
    ) -> rustyline::Result<(usize, Vec<Pair>)> {
        Ok(self.candidates(&line[..pos]))
    }
}

impl ShellCompleter {
    /// Returns the offset of the last word in `line`, and the completions for that word.
    fn candidates(&self, line: &str) -> (usize, Vec<Pair>) {
        let (offset, word) = last_word(line);
        let before: Vec<&str> = line[..offset].split_whitespace().collect();
        let names: Vec<&String> = match before[..] {
            [] | ["help" | "?"] => self.commands.iter().map(|(name, _)| name).collect(),
            [first] => {
                let command = self.commands.iter().filter(|(name, _)| name == first);
                command.flat_map(|(_, subcommands)| subcommands).collect()
            }
            _ => Vec::new(),
        };
        if !names.is_empty() {
            let matching = names.into_iter().filter(|name| name.starts_with(&word));
            let pair =
                |name: &String| Pair { display: name.clone(), replacement: format!("{name} ") };
            return (offset, matching.map(pair).collect());
        }

        let client = match &self.client {
            Some(client) if !word.starts_with('-') => client,
            _ => return (offset, Vec::new()),
        };
        let (parent_prefix, prefix) = word.split_at(word.rfind('/').map_or(0, |offset| offset + 1));
        let parent = join(&self.cwd, parent_prefix);
        let limit_ms = client.call_timeout_ms().div_ceil(COMPLETION_DIVISOR);
        // Ignore errors, because printing them would disrupt the line being edited.
        let names = client.run_with(calls::children(&parent, false), None, limit_ms);
        (offset, path_candidates(parent_prefix, prefix, names.unwrap_or_default()))
    }
}

/// Returns the offset of the last word in `line`, and that word without its quotes.
fn last_word(line: &str) -> (usize, String) {
    let whitespace = line.char_indices().filter(|(_, c)| c.is_whitespace());
    let starts = whitespace.map(|(offset, c)| offset + c.len_utf8()).rev();
    // Quoted or escaped whitespace does not end a word. A word starts at an offset only if
    // appending a character there would change the word count.
    let count = |text: &str| split(text).ok().map(|words| words.len());
    let is_start = |offset: &usize| {
        let before = count(&line[..*offset]);
        before.is_some() && before != count(&format!("{}x", &line[..*offset]))
    };
    let offset = starts.into_iter().find(is_start).unwrap_or(0);
    let closed =
        ["", "\"", "'"].iter().find_map(|end| split(&format!("{}{end}", &line[offset..])).ok());
    (offset, closed.and_then(|mut words| words.pop()).unwrap_or_default())
}

/// Returns the path completions for the child `names` that start with `prefix`.
///
/// The editor inserts the common prefix of the replacements. Since the list may be truncated, every
/// replacement is set to the common prefix of all matching names.
fn path_candidates(parent_prefix: &str, prefix: &str, mut names: Vec<String>) -> Vec<Pair> {
    // Skip names with control characters, because the editor would print them unescaped.
    names.retain(|name| name.starts_with(prefix) && printable(name) == *name);
    names.sort_unstable();
    let (Some(first), Some(last)) = (names.first(), names.last()) else { return Vec::new() };

    let shared = first.chars().zip(last.chars()).take_while(|(a, b)| a == b).map(|(c, _)| c);
    let word: String = parent_prefix.chars().chain(shared).collect();
    let mut replacement = if word.is_empty() { word } else { quoted(&word) };
    if names.len() > 1 && replacement.ends_with('"') {
        // Leave the quote open, because the name is still incomplete.
        replacement.pop();
    }

    let count = names.len();
    if count > CANDIDATES_MAX {
        names.truncate(CANDIDATES_MAX);
        names.insert(0, format!("({CANDIDATES_MAX} of {})", format_thousands(count as u64)));
    }
    names.into_iter().map(|display| Pair { display, replacement: replacement.clone() }).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commands_are_completed() {
        let command = |name: &str, subcommands: &[&str]| {
            (name.to_owned(), subcommands.iter().map(|name| (*name).to_owned()).collect())
        };
        let commands = vec![command("acl", &["set"]), command("get", &[]), command("getAcl", &[])];
        let completer = ShellCompleter { commands, ..ShellCompleter::default() };
        let candidates = |line| -> Vec<String> {
            completer.candidates(line).1.into_iter().map(|pair| pair.replacement).collect()
        };
        assert_eq!(candidates("ge"), ["get ", "getAcl "]);
        assert_eq!(
            (candidates("help a"), candidates("acl s")),
            (vec!["acl ".into()], vec!["set ".into()])
        );
        assert!(candidates("get /a").is_empty(), "nothing is known without a session");
    }

    #[test]
    fn the_last_word_may_be_quoted() {
        for (line, offset, word) in [
            ("ls ", 3, ""),
            ("ls /a", 3, "/a"),
            ("ls \"/a b", 3, "/a b"),
            ("ls '/a b'/c", 3, "/a b/c"),
            ("cp \"x y\" /a\\ b", 9, "/a b"),
        ] {
            assert_eq!(last_word(line), (offset, word.to_owned()), "{line}");
        }
    }

    #[test]
    fn names_that_are_not_listed_count_for_the_common_beginning() {
        let names = || (0..100_000).map(|index| format!("node-{index:06}")).collect::<Vec<_>>();
        let candidates = path_candidates("/big/", "n", names());
        assert_eq!((candidates.len(), candidates[0].display.as_str()), (201, "(200 of 100,000)"));
        assert!(candidates.iter().all(|pair| pair.replacement == "/big/node-0"));
        let with_spaces = || vec!["a b1".to_owned(), "a b2".to_owned()];
        assert_eq!(path_candidates("/", "a", with_spaces())[0].replacement, "\"/a b");
        assert_eq!(path_candidates("/", "a b2", with_spaces())[0].replacement, "\"/a b2\"");
    }
}
