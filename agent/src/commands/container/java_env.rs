//! Checks the shell scripts that `zkServer.sh` would run from the configuration directory.
//!
//! The container does not run these scripts, so it refuses to start if it would lack a security
//! feature that they enable.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use super::applied_settings::AppliedSettings;
use super::mounted_file;
use crate::settings::keys::{self, key_from_option};

const SCRIPTS: [&str; 2] = ["zookeeper-env.sh", "java.env"];
const REMEDY: &str = "copy its -D options to the environment variable SERVER_JVMFLAGS";

/// The ways in which a script can refer to the configuration directory.
const DIRECTORY_PREFIXES: [&str; 4] =
    ["$ZOOCFGDIR/", "${ZOOCFGDIR}/", "$ZOO_CONF_DIR/", "${ZOO_CONF_DIR}/"];

/// The shell keywords that can precede a command.
const KEYWORDS: [&str; 7] = ["if", "then", "elif", "else", "do", "{", "!"];

/// Compares the scripts in `directory`, and the files that they include, with the settings. Returns
/// a warning for each.
///
/// # Errors
/// Fails if a script enables a security feature that the server would lack, or cannot be examined.
pub fn check(directory: &Path, applied: &AppliedSettings) -> Result<Vec<String>, String> {
    let mut warnings = Vec::new();
    let mut pending = Vec::from(SCRIPTS.map(|name| directory.join(name)));
    let mut visited = BTreeSet::new();
    while let Some(script) = pending.pop() {
        if !visited.insert(script.clone()) {
            continue;
        }
        let Some(text) = mounted_file::read(&script)? else { continue };
        let name = script.display();
        for (index, line) in text.lines().enumerate() {
            let Some(included) = included_files(line, directory) else {
                return Err(format!(
                    "{name}:{}: cannot tell which file this line sources; use the file's absolute \
                     path, or remove the line and {REMEDY}",
                    index + 1
                ));
            };
            pending.extend(included);
        }

        let words = server_words(&text);
        let mut ignored = Vec::new();
        for (option, value) in keys::defined_properties(&words) {
            let key = key_from_option(option);
            if applied.lacks(key, value) {
                return Err(format!(
                    "{name} sets {key}, but the container does not run this script; {REMEDY}"
                ));
            }
            if keys::find(key).is_some() && applied.value(key) != Some(value) {
                ignored.push(key);
            }
        }
        warnings.push(if ignored.is_empty() {
            format!("{name} has no effect: the container does not run this script")
        } else {
            format!("{name} has no effect; to set {}, {REMEDY}", ignored.join(", "))
        });
    }
    Ok(warnings)
}

/// Returns the files that a line sources or reads with `cat`, or `None` if the path of a sourced
/// file is known only at run time.
fn included_files(line: &str, directory: &Path) -> Option<Vec<PathBuf>> {
    let code: Vec<_> = line.split_whitespace().take_while(|word| !word.starts_with('#')).collect();
    let code = code.join(" ").replace(['"', '\''], "").replace('`', "$(");
    let mut files = Vec::new();
    for command in code.split([';', '&', '|', '(', ')']) {
        let mut words = command.split_whitespace().skip_while(|word| KEYWORDS.contains(word));
        match (words.next(), words.next()) {
            (Some("." | "source"), Some(path)) => files.push(resolve(path, directory)?),
            // A closing backtick has left a dollar sign after the path.
            (Some("cat"), Some(path)) => {
                files.extend(resolve(path.trim_end_matches('$'), directory))
            }
            _ => {}
        }
    }
    Some(files)
}

/// Returns the file that a shell word names, if that does not depend on the shell's state.
fn resolve(word: &str, directory: &Path) -> Option<PathBuf> {
    let relative = DIRECTORY_PREFIXES.into_iter().find_map(|prefix| word.strip_prefix(prefix));
    let path = relative.unwrap_or(word);
    let is_anchored = relative.is_some() || path.starts_with('/');
    (is_anchored && !path.contains(['$', '*', '?', '\\'])).then(|| directory.join(path))
}

/// Returns the words of a script, without comments, quotes or client-only options.
fn server_words(script: &str) -> String {
    let mut words = Vec::new();
    let mut is_for_client = false;
    for line in script.lines() {
        for word in line.split_whitespace().take_while(|word| !word.starts_with('#')) {
            let unquoted = word.replace(['"', '\'', '\\', ';'], "");
            let value = match unquoted.split_once('=') {
                Some((variable, value)) if !variable.starts_with('-') => {
                    is_for_client = variable.trim_end_matches('+') == "CLIENT_JVMFLAGS";
                    value
                }
                _ => unquoted.as_str(),
            };
            if !is_for_client {
                words.push(value.to_owned());
            }
        }
    }
    words.join(" ")
}
