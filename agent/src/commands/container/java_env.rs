//! Checks the shell scripts that `zkServer.sh` would run from the configuration directory.
//!
//! The container does not run these scripts, so it refuses to start if it would lack a security
//! feature that they enable.

use std::collections::{BTreeSet, VecDeque};
use std::path::{Path, PathBuf};

use super::applied_settings::ConfigWithJavaOptions;
use super::script_includes::{self, FileUse};
use super::{EnvVariables, mounted_file};
use crate::settings::keys::{self, key_from_option};

const SCRIPTS: [&str; 2] = ["zookeeper-env.sh", "java.env"];
const REMEDY: &str = "copy its -D options to the environment variable SERVER_JVMFLAGS";

/// Compares the scripts in `directory`, and the files that they include, with the settings. Returns
/// a warning for each.
///
/// # Errors
/// Fails if a script enables a security feature that the server would lack, or cannot be examined.
pub fn check(
    directory: &Path,
    applied: &ConfigWithJavaOptions,
    variables: &EnvVariables,
) -> Result<Vec<String>, String> {
    let mut warnings = Vec::new();
    let mut variables = variables.clone();
    for name in ["ZOOCFGDIR", "ZOO_CONF_DIR"] {
        variables.insert(name.to_owned(), directory.display().to_string());
    }
    let mut pending = VecDeque::from(SCRIPTS.map(|name| (directory.join(name), FileUse::Script)));
    let mut visited = BTreeSet::new();
    while let Some((script, usage)) = pending.pop_front() {
        if !visited.insert((script.clone(), usage)) {
            continue;
        }
        let text = match mounted_file::read(&script) {
            Ok(Some(text)) => text,
            Err(error) if usage != FileUse::OtherData => return Err(error),
            Ok(None) | Err(_) => continue,
        };
        let name = script.display();
        let includes = if usage == FileUse::Script {
            script_includes::find(&text, &mut variables)
        } else {
            Vec::new()
        };
        for (path, usage) in includes {
            let is_known = path.starts_with('/') && !path.contains('$');
            let file_name = path.rsplit('/').next().unwrap_or_default();
            let files =
                matching_files(&directory.join(if is_known { path.as_str() } else { file_name }));
            if !is_known {
                let problem = format!("{name}: cannot determine the location of an included file");
                if usage == FileUse::ServerFlags && !files.iter().any(|file| file.is_file()) {
                    return Err(format!(
                        "{problem}; use its absolute path, or remove the line and {REMEDY}"
                    ));
                }
                warnings.push(format!("{problem}; looked only in {}", directory.display()));
            }
            pending.extend(files.into_iter().map(|file| (file, usage)));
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

/// Expands the wildcards `*` and `?` in a path.
fn matching_files(path: &Path) -> Vec<PathBuf> {
    let (Some(parent), Some(name)) = (path.parent(), path.file_name()) else {
        return vec![path.to_owned()];
    };
    let mut files = Vec::new();
    for directory in matching_files(parent) {
        match directory.read_dir() {
            Ok(entries) if name.to_string_lossy().contains(['*', '?']) => files.extend(
                entries
                    .flatten()
                    .filter(|entry| {
                        matches_glob(name.as_encoded_bytes(), entry.file_name().as_encoded_bytes())
                    })
                    .map(|entry| entry.path()),
            ),
            _ => files.push(directory.join(name)),
        }
    }
    files
}

fn matches_glob(pattern: &[u8], name: &[u8]) -> bool {
    match pattern {
        [] => name.is_empty(),
        [b'*', rest @ ..] => (0..=name.len()).any(|start| matches_glob(rest, &name[start..])),
        [expected, rest @ ..] => name.split_first().is_some_and(|(first, tail)| {
            (*expected == b'?' || expected == first) && matches_glob(rest, tail)
        }),
    }
}

/// Returns the words of a script, without comments, quotes or client-only options.
fn server_words(script: &str) -> String {
    let mut words = Vec::new();
    let mut is_for_client = false;
    for line in script.lines() {
        for word in line.split_whitespace().take_while(|word| !word.starts_with('#')) {
            let unquoted = word.replace(['"', '\'', '\\', ';'], "");
            let value = match script_includes::assignment(&unquoted) {
                Some((variable, value)) => {
                    is_for_client = variable == "CLIENT_JVMFLAGS";
                    value
                }
                None => unquoted.as_str(),
            };
            if !is_for_client {
                words.push(value.to_owned());
            }
        }
    }
    words.join(" ")
}
