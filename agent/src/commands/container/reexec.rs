//! Re-executes the server to change its environment.
//!
//! Other processes of the same user can read a process's initial environment, so variables that
//! contain passwords are removed once the configuration is written. A TLS-only server also gets its
//! runtime directory this way, and any server the options of `java.env`.

use std::io::Error;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;

use zk_wire::properties::is_secret;

use super::health::RUNTIME_DIRECTORY;
use super::java_env::SERVER_FLAGS;
use super::{EnvVariables, PreparedConfig, preserved_variables};

/// Re-executes this program if its environment has to change. Returns `None` if no change is
/// needed, or the error if `exec` fails.
pub fn adjust_environment(variables: &EnvVariables, prepared: &PreparedConfig) -> Option<Error> {
    let names = secrets(variables);
    if names.is_empty() && prepared.runtime_directory.is_none() && prepared.server_flags.is_none() {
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
    if let Some(flags) = &prepared.server_flags {
        command.env(SERVER_FLAGS, flags);
    }
    Some(command.exec())
}

/// Replaces this process with a server that uses `config`. Returns only if that fails.
pub fn execute_again(config: &Path) -> Error {
    match server_command(config) {
        Ok(mut command) => command.exec(),
        Err(error) => error,
    }
}

fn server_command(config: &Path) -> Result<Command, Error> {
    // Use the resolved path, because the kernel names the process after the last path component.
    let mut command = Command::new(std::env::current_exe()?);
    command.arg("--config").arg(config);
    Ok(command)
}

/// Returns the names of the variables whose name or value suggests that they contain a password.
fn secrets(variables: &EnvVariables) -> Vec<&str> {
    // `ZOO_SERVERS` is exempt, because the path of a membership file may contain the word "secret".
    let is_image_variable = |name: &str| {
        name.starts_with("ZOO")
            || preserved_variables::is_copy(name)
            || ["KAFKA_OPTS", "EXTRA_ARGS"].contains(&name)
    };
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
    fn a_preserved_copy_of_a_password_is_removed() {
        let name = "PRESERVED_ZOO_CFG_ssl_keyStore_password";
        let given = [(name.to_owned(), "ZOO_CFG_ssl.keyStore.password=x".to_owned())];
        assert_eq!(secrets(&given.into()), [name]);
    }

    #[test]
    fn passwords_are_told_by_name_and_by_key() {
        let given = [
            ("ZOO_CFG_EXTRA", "DigestAuthenticationProvider.superDigest=super:x"),
            ("ZOO_SERVER_PASSWORDS", "x"),
            ("ZOO_SERVERS", "server.1=a:1:2"),
            ("JVMFLAGS", "-Dzookeeper.ssl.keyStore.password=x"),
        ];
        let given = given.map(|(name, value)| (name.to_owned(), value.to_owned()));
        // `JVMFLAGS` must be kept, because the server itself reads it.
        assert_eq!(secrets(&given.into()), ["ZOO_CFG_EXTRA", "ZOO_SERVER_PASSWORDS"]);
    }
}
