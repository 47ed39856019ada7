//! Checks the shell scripts that `zkServer.sh` would run from the configuration directory.
//!
//! The container does not run these scripts, so it refuses to start if it would lack a security
//! feature that they enable.

use std::fs;
use std::path::Path;

use super::applied::AppliedSettings;
use crate::settings::keys::{self, key_from_option};

const SCRIPTS: [&str; 2] = ["zookeeper-env.sh", "java.env"];
const REMEDY: &str = "copy its -D options to the environment variable SERVER_JVMFLAGS";

/// Compares the scripts in `directory` with the settings, and returns a warning for each.
///
/// # Errors
/// Fails if a script enables a security feature that the server would lack.
pub fn check(directory: &Path, applied: &AppliedSettings) -> Result<Vec<String>, String> {
    let mut warnings = Vec::new();
    for script in SCRIPTS.iter().map(|name| directory.join(name)).filter(|path| path.is_file()) {
        let name = script.display();
        let bytes = match fs::read(&script) {
            Ok(bytes) => bytes,
            // ZooKeeper also starts without a script that its user cannot read.
            Err(error) => {
                warnings.push(format!(
                    "cannot read {name}: {error}; if it has security settings, {REMEDY}"
                ));
                continue;
            }
        };
        let words = server_words(&String::from_utf8_lossy(&bytes));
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
