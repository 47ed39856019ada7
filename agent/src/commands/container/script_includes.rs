//! Finds the files that a shell script sources or reads, without running it.

use super::EnvVariables;
use super::shell_syntax::{ShellCommand, assignment};

/// The words that can precede a command or an assignment.
const KEYWORDS: [&str; 9] = ["if", "then", "elif", "else", "do", "{", "!", "export", "readonly"];

/// The commands with which scripts read all or part of a file.
const TEXT_FILTERS: [&str; 9] =
    ["awk", "cat", "cut", "egrep", "grep", "head", "paste", "sed", "tail"];

/// The kernel's files from which scripts calculate a heap size. They cannot contain Java options.
const MEMORY_FILES: [&str; 4] = ["memory.max", "memory.high", "memory.limit_in_bytes", "meminfo"];

/// What a script does with a file.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum FileUse {
    Script,
    ServerFlags,
    OtherData,
}

/// Returns the included paths, with a `$` for each unknown part. Adds the script's assignments to
/// `variables`.
pub fn find(script: &[ShellCommand], variables: &mut EnvVariables) -> Vec<(String, FileUse)> {
    let mut files = Vec::new();
    let client_only = client_only_variable(script);
    for command in script {
        if client_only == Some(command.target.as_str()) {
            continue;
        }
        let words: Vec<_> = command
            .words
            .iter()
            .map(String::as_str)
            .skip_while(|word| KEYWORDS.contains(word))
            .collect();
        let (paths, usage) = match words.as_slice() {
            ["." | "source", path, ..] => (std::slice::from_ref(path), FileUse::Script),
            ["cat" | "<", paths @ ..] if feeds_server(&command.target, script) => {
                (paths, FileUse::ServerFlags)
            }
            ["cat" | "<", paths @ ..] => (paths, FileUse::OtherData),
            ["for", name, "in", values @ ..] => {
                variables.insert((*name).to_owned(), expand(&values.join(" "), variables));
                continue;
            }
            _ => {
                let inputs = input_files(&words, variables);
                files.extend(inputs.into_iter().map(|path| (path, FileUse::OtherData)));
                for (name, value) in words.iter().copied().map_while(assignment) {
                    variables.insert(name.to_owned(), expand(value, variables));
                }
                continue;
            }
        };
        for word in paths
            .iter()
            .take_while(|word| !word.contains('>') && **word != "<<")
            .filter(|word| !word.starts_with(['-', '<']))
        {
            for path in expand(word, variables).split_whitespace() {
                let file_name = path.rsplit('/').next().unwrap_or_default();
                let is_size = usage == FileUse::ServerFlags && MEMORY_FILES.contains(&file_name);
                files.push((path.to_owned(), if is_size { FileUse::OtherData } else { usage }));
            }
        }
    }
    files
}

/// Returns the paths that a text filter or an input redirection may read. An operand can also be a
/// regular expression, so a path must be absolute or start with an unknown directory.
fn input_files(words: &[&str], variables: &EnvVariables) -> Vec<String> {
    let program = words.iter().find(|word| assignment(word).is_none());
    let program_name = program.and_then(|path| path.rsplit('/').next());
    let is_filter = program_name.is_some_and(|name| TEXT_FILTERS.contains(&name));
    let mut paths = Vec::new();
    for (previous, word) in words.iter().zip(words.iter().skip(1)) {
        let is_operand = is_filter && Some(word) != program && !previous.ends_with('>');
        if is_operand || *previous == "<" {
            paths.extend(expand(word, variables).split_whitespace().map(str::to_owned));
        }
    }
    paths.retain(|path| is_resolved(path) || path.starts_with("$?/"));
    paths
}

/// Returns whether a path is absolute and contains no unknown variable.
pub fn is_resolved(path: &str) -> bool {
    path.starts_with('/') && !path.contains('$')
}

/// Returns the variable that holds only the client's options, unless the server gets them too.
pub fn client_only_variable(script: &[ShellCommand]) -> Option<&'static str> {
    Some("CLIENT_JVMFLAGS").filter(|variable| !feeds_server(variable, script))
}

/// Returns whether a variable holds the server's options, or is a whole word among them.
pub fn feeds_server(variable: &str, script: &[ShellCommand]) -> bool {
    let is_flags = |name: &str| name.ends_with("JVMFLAGS") && name != "CLIENT_JVMFLAGS";
    let reference = format!("${variable}");
    is_flags(variable)
        || script.iter().flat_map(ShellCommand::assigned_words).any(|(name, value)| {
            is_flags(name)
                && value.split_whitespace().any(|word| word.replace(['{', '}'], "") == reference)
        })
}

/// Expands `~`, `$NAME`, `${NAME}` and `${NAME:-default}`.
pub fn expand(word: &str, variables: &EnvVariables) -> String {
    let word =
        word.strip_prefix("~/").map_or_else(|| word.to_owned(), |rest| format!("$HOME/{rest}"));
    let mut parts = word.split('$');
    let mut expanded = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let end = part
            .find(|character: char| !character.is_alphanumeric() && !"_?".contains(character))
            .unwrap_or(part.len());
        let braced = part.strip_prefix('{').and_then(|rest| rest.split_once('}'));
        let (reference, rest) = braced.unwrap_or_else(|| part.split_at(end));
        let (name, default) = reference.split_once(":-").unwrap_or((reference, "$?"));
        expanded.push_str(variables.get(name).map_or(default, String::as_str));
        expanded.push_str(rest);
    }
    expanded
}
