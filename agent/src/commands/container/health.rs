//! `zk-agent container health`: runs `zkctl health` against the server of this container.
//!
//! A TLS port may require a client certificate, so a TLS-only server is checked over its Unix socket,
//! if it has one.

use std::env;
use std::io::Error;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use zk_config::ServerConfig;
use zk_config::client::ClientEndpoints;
use zk_config::membership::{DynamicSearch, stored_id};

use super::images::Asked;
use super::{GENERATED_FILE, Variables, conf_dir, directories};
use crate::settings::{Source, keys};

const SOCKET: &str = "health.sock";

/// Replaces this process with `zkctl health`. Returns only if that fails.
pub fn execute_health_check(variables: &Variables) -> Error {
    let target = target_options(variables).into_iter().flatten();
    env::current_exe().map_or_else(std::convert::identity, |program| {
        Command::new(program.with_file_name("zkctl"))
            .args(["health", "--timeout", "4"])
            .args(target)
            .exec()
    })
}

/// Returns the options that select the server, or `None` to leave the choice to zkctl.
pub fn target_options(variables: &Variables) -> Option<[String; 2]> {
    if ["ZKCTL_SERVERS", "ZKCTL_CONTEXT", "ZKCTL_CONFIG"]
        .iter()
        .any(|it| variables.contains_key(*it))
    {
        return None;
    }
    let Some(plain) = endpoints(variables, &config_file(variables)?)?.plain else {
        let socket = Path::new(variables.get("RUNTIME_DIRECTORY")?).join(SOCKET);
        return Some(["--admin".to_owned(), socket.display().to_string()]);
    };
    let server = match plain.host.as_str() {
        "::" | "0.0.0.0" => format!("localhost:{}", plain.port),
        host if host.contains(':') => format!("[{host}]:{}", plain.port),
        host => format!("{host}:{}", plain.port),
    };
    Some(["--servers".to_owned(), server])
}

fn config_file(variables: &Variables) -> Option<PathBuf> {
    let mounted = conf_dir(variables).join("zoo.cfg");
    if mounted.is_file() {
        return Some(mounted);
    }
    let [data, _] = directories::choose(&mut Asked::by(variables, &[]).ok()?).ok()?;
    Some(data.join(GENERATED_FILE))
}

fn endpoints(variables: &Variables, file: &Path) -> Option<ClientEndpoints> {
    let overrides = keys::options(|name| variables.get(name).cloned().unwrap_or_default());
    let source = Source { file: Some(file.to_owned()), overrides, ..Source::default() };
    let config = ServerConfig::read(&source).ok()?;
    let members = config.members(DynamicSearch::Server).ok()?;
    config.client_endpoints(&members, stored_id(&config.data_dir().ok()??)).ok()
}
