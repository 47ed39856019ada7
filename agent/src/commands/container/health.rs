//! Implements `zk-agent container health`, which runs `zkctl health` against the local server.
//!
//! A TLS port may require a client certificate, so a TLS-only server is checked over its Unix
//! socket.

use std::env;
use std::io::Error;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::Command;

use super::applied_settings::ConfigWithJavaOptions;
use super::selected_file::ConfigSelection;
use super::{EnvVariables, directories, java_env, preserved_variables};

const SOCKET: &str = "health.sock";

/// The variable for the directory in which the server creates its Unix sockets.
pub const RUNTIME_DIRECTORY: &str = "RUNTIME_DIRECTORY";

/// Replaces this process with `zkctl health`. Returns only if that fails.
pub fn execute_health_check(variables: &EnvVariables) -> Error {
    let mut variables = preserved_variables::restore(variables);
    // A script that cannot be applied has already stopped the server.
    let target = java_env::apply(&mut variables).ok().and_then(|_| target_options(&variables));
    let program = match env::current_exe() {
        Ok(program) => program,
        Err(error) => return error,
    };
    Command::new(program.with_file_name("zkctl"))
        .args(["health", "--timeout", "4"])
        .args(target.into_iter().flatten())
        .exec()
}

/// Returns the options that select the server, or `None` to leave the choice to zkctl.
pub fn target_options(variables: &EnvVariables) -> Option<[String; 2]> {
    if ["ZKCTL_SERVERS", "ZKCTL_CONTEXT", "ZKCTL_CONFIG"]
        .iter()
        .any(|name| variables.contains_key(*name))
    {
        return None;
    }
    let file = ConfigSelection::find(variables).ok()?.file;
    let file = file.or_else(|| directories::generated_file(variables))?;
    let applied = ConfigWithJavaOptions::read(&file, variables)?;
    let Some(plain) = applied.client_endpoints()?.plain else {
        let directory = configured_runtime_directory(variables)
            .or_else(|| fallback_runtime_directory(&applied, variables))?;
        let socket = directory.join(SOCKET);
        return Some(["--admin".to_owned(), socket.display().to_string()]);
    };
    let server = match plain.host.as_str() {
        "::" | "0.0.0.0" => format!("localhost:{}", plain.port),
        host if host.contains(':') => format!("[{host}]:{}", plain.port),
        host => format!("{host}:{}", plain.port),
    };
    Some(["--servers".to_owned(), server])
}

/// Returns a directory for the sockets of a TLS-only server that has no runtime directory.
///
/// The data directory is writable even with a read-only root file system. So is `/dev/shm`, but all
/// containers of a pod share it, and would gain access to the admin socket.
pub fn fallback_runtime_directory(
    applied: &ConfigWithJavaOptions,
    variables: &EnvVariables,
) -> Option<PathBuf> {
    if configured_runtime_directory(variables).is_some()
        || applied.client_endpoints()?.plain.is_some()
    {
        return None;
    }
    let [data, _] = applied.directories()?;
    Some(data.join("run"))
}

fn configured_runtime_directory(variables: &EnvVariables) -> Option<PathBuf> {
    env::split_paths(variables.get(RUNTIME_DIRECTORY).filter(|value| !value.is_empty())?).next()
}
