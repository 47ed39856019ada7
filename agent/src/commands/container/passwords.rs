//! Executes the server again in order to change its environment.
//!
//! Its user can read the initial environment of a process, so variables with passwords are removed
//! once the settings are written. A TLS-only server also gets a runtime directory this way.

use std::io::Error;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;

use zk_wire::properties::is_secret;

use super::health::RUNTIME_DIRECTORY;
use super::{Prepared, Variables};

/// Executes this program again if its environment has to change. Returns `None` if it does not, or
/// the error of `exec`.
pub fn adjust_environment(variables: &Variables, prepared: &Prepared) -> Option<Error> {
    let names = secrets(variables);
    if names.is_empty() && prepared.runtime_directory.is_none() {
        return None;
    }
    let mut command = match server_command(&prepared.config) {
        Ok(command) => command,
        Err(error) => return Some(error),
    };
    for name in names {
        command.env_remove(name);
    }
    if let Some(directory) = &prepared.runtime_directory {
        command.env(RUNTIME_DIRECTORY, directory);
    }
    Some(command.exec())
}

/// Replaces this process by a server with `config`.
pub fn execute_again(config: &Path) -> Error {
    match server_command(config) {
        Ok(mut command) => command.exec(),
        Err(error) => error,
    }
}

fn server_command(config: &Path) -> Result<Command, Error> {
    // Use the real path: the kernel names a process after its last part.
    let mut command = Command::new(std::env::current_exe()?);
    command.arg("--config").arg(config);
    Ok(command)
}

/// The variables of the container that hold a password, by their name or as a line of the settings.
fn secrets(variables: &Variables) -> Vec<&str> {
    // The path of a list may well have the word "secret" in it.
    let is_image_variable =
        |name: &str| name.starts_with("ZOO") || ["KAFKA_OPTS", "EXTRA_ARGS"].contains(&name);
    let candidates =
        variables.iter().filter(|(name, _)| is_image_variable(name) && *name != "ZOO_SERVERS");
    let secrets =
        candidates.filter(|(name, value)| is_secret(&name.replace('_', "")) || is_secret(value));
    secrets.map(|(name, _)| name.as_str()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn passwords_are_told_by_name_and_by_key() {
        let given = [
            ("ZOO_CFG_EXTRA", "DigestAuthenticationProvider.superDigest=super:x"),
            ("ZOO_SERVER_PASSWORDS", "x"),
            ("ZOO_SERVERS", "server.1=a:1:2"),
            ("JVMFLAGS", "-Dzookeeper.ssl.keyStore.password=x"),
        ];
        let given = given.map(|(name, value)| (name.to_owned(), value.to_owned()));
        // The last one is read by the server itself.
        assert_eq!(secrets(&given.into()), ["ZOO_CFG_EXTRA", "ZOO_SERVER_PASSWORDS"]);
    }
}
