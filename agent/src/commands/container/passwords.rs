//! Removes variables with passwords from the process's environment.
//!
//! Its user can read the initial environment of a process. Once the settings are written, these
//! variables are not needed, so the process executes itself again without them.

use std::io::Error;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;

use zk_wire::properties::is_secret;

use super::Variables;

/// Executes this program again with `config` if a variable holds a password. Returns `None` if none
/// does, or the error of `exec`.
pub fn hide_passwords(variables: &Variables, config: &Path) -> Option<Error> {
    let names = secrets(variables);
    (!names.is_empty()).then(|| execute_again(config, &names))
}

/// Replaces this process by a server with `config`, without the variables `names`.
pub fn execute_again(config: &Path, names: &[&str]) -> Error {
    // Use the real path: the kernel names a process after its last part.
    let program = match std::env::current_exe() {
        Ok(program) => program,
        Err(error) => return error,
    };
    let mut command = Command::new(program);
    command.arg("--config").arg(config);
    for name in names {
        command.env_remove(name);
    }
    command.exec()
}

/// The variables of the container that hold a password, by their name or as a line of the settings.
fn secrets(variables: &Variables) -> Vec<&str> {
    // The path of a list may well have the word "secret" in it.
    let is_ours =
        |name: &str| name.starts_with("ZOO") || ["KAFKA_OPTS", "EXTRA_ARGS"].contains(&name);
    let ours = variables.iter().filter(|(name, _)| is_ours(name) && *name != "ZOO_SERVERS");
    let found = ours.filter(|(name, value)| is_secret(&name.replace('_', "")) || is_secret(value));
    found.map(|(name, _)| name.as_str()).collect()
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
