//! Finds the files that a shell script sources or reads, without running it.

use super::EnvVariables;

/// The words that can precede a command or an assignment.
const KEYWORDS: [&str; 9] = ["if", "then", "elif", "else", "do", "{", "!", "export", "readonly"];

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
pub fn find(script: &str, variables: &mut EnvVariables) -> Vec<(String, FileUse)> {
    let lines: Vec<_> = script
        .lines()
        .filter_map(|line| line.trim().split(" #").next())
        .filter(|line| !line.starts_with('#'))
        .collect();
    let code = lines.join("\n").replace("\\\n", " ").replace(['"', '\''], "").replace('<', " < ");
    let mut files = Vec::new();
    let mut target = String::new();
    for (outer, command) in commands(&code) {
        if let Some((name, _)) = outer.split_whitespace().rev().find_map(assignment) {
            name.clone_into(&mut target);
        }
        let words: Vec<_> =
            command.split_whitespace().skip_while(|word| KEYWORDS.contains(word)).collect();
        let (paths, usage) = match words.as_slice() {
            ["." | "source", path, ..] => (std::slice::from_ref(path), FileUse::Script),
            ["cat" | "<", paths @ ..] if !outer.is_empty() && feeds_server(&target, &code) => {
                (paths, FileUse::ServerFlags)
            }
            ["cat" | "<", paths @ ..] => (paths, FileUse::OtherData),
            ["for", name, "in", values @ ..] => {
                variables.insert((*name).to_owned(), expand(&values.join(" "), variables));
                continue;
            }
            _ => {
                for (name, value) in words.iter().copied().map_while(assignment) {
                    name.clone_into(&mut target);
                    variables.insert(name.to_owned(), expand(value, variables));
                }
                continue;
            }
        };
        for word in paths
            .iter()
            .take_while(|word| !word.contains('>'))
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

/// Returns the commands in execution order, each after the start of the commands that enclose it.
fn commands(code: &str) -> Vec<(String, String)> {
    let mut commands = Vec::new();
    let mut outer: Vec<String> = Vec::new();
    let mut current = String::new();
    let mut is_in_backticks = false;
    for character in code.chars().chain(['\n']) {
        is_in_backticks ^= character == '`';
        if character == '(' || (character == '`' && is_in_backticks) {
            outer.push(format!("{}$?", current.trim_end_matches('$')));
            current.clear();
        } else if ";&|\n)`".contains(character) {
            commands.push((outer.join(" "), std::mem::take(&mut current)));
            if matches!(character, ')' | '`') {
                current = outer.pop().unwrap_or_default();
            }
        } else {
            current.push(character);
        }
    }
    commands
}

/// Splits `NAME=value` or `NAME+=value`. An option such as `-Dkey=value` is not an assignment.
pub fn assignment(word: &str) -> Option<(&str, &str)> {
    let (name, value) = word.split_once('=')?;
    (!name.starts_with('-')).then_some((name.trim_end_matches('+'), value))
}

/// Returns whether a variable holds the server's options, or is a whole word among them.
pub fn feeds_server(variable: &str, code: &str) -> bool {
    let is_flags = |name: &str| name.ends_with("JVMFLAGS") && name != "CLIENT_JVMFLAGS";
    let reference = format!("${variable}");
    let mut target = "";
    is_flags(variable)
        || code.split([' ', '\t', '\n', ';']).any(|word| {
            let (name, value) = assignment(word).unwrap_or((target, word));
            target = name;
            is_flags(name) && value.replace(['{', '}'], "") == reference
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
