//! Takes the passwords of variables out of the list of processes.
//!
//! A process keeps the variables that it was started with, where its user can read them. Once the settings are
//! made of them they have no further use, so that the same process begins anew without them.

use std::io::Error;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;

use zk_wire::properties::is_secret;

use super::Variables;

/// Starts this program anew with the settings of `config`, if a variable holds a password. Returns where none
/// does, or with the reason why the program cannot be started anew.
pub fn hide_passwords(variables: &Variables, config: &Path) -> Option<Error> {
    let names = secrets(variables);
    if names.is_empty() {
        return None;
    }
    // By its own path: the system names a process after the last part of it.
    let program = match std::env::current_exe() {
        Ok(program) => program,
        Err(error) => return Some(error),
    };
    let mut command = Command::new(program);
    command.arg("--config").arg(config);
    for name in names {
        command.env_remove(name);
    }
    Some(command.exec())
}

/// The variables of the container that hold a password, by their name or as a line of the settings.
fn secrets(variables: &Variables) -> Vec<&str> {
    let ours = variables.iter().filter(|(name, _)| name.starts_with("ZOO_"));
    let found = ours.filter(|(name, value)| is_secret(name) || is_secret(value));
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
