//! Finds the files of a demo server from its client address, wherever the demo's directory is.
//!
//! A path that a server reports is used only if it leads to a demo that belongs to this user.

use std::os::unix::fs::MetadataExt;
use std::os::unix::net::SocketAddr;
use std::path::{Path, PathBuf};

use zk_config::DEMO_HEADING;

use crate::ensemble::admin::{AdminClient, EnsembleReport};
use crate::ensemble::servers::request_timeout;
use crate::session::client_session::addresses;
use crate::session::context::CommandContext;
use crate::session::four_letter::{FourLetterResponse, ask, fields};

/// Returns the configuration file of the first demo server in `-s` that is serving.
pub fn config_file(ctx: &CommandContext) -> Option<PathBuf> {
    let servers = addresses(&ctx.target.servers).ok()?;
    servers.iter().find_map(|server| config_file_of(ctx, server))
}

/// Returns an admin client and the ensemble report for the first demo server that is serving.
pub fn report(ctx: &CommandContext) -> Option<(AdminClient, EnsembleReport)> {
    let client = AdminClient::for_socket(&socket_path(ctx)?, request_timeout(ctx));
    let report = client.report().ok()??;
    Some((client, report))
}

/// Explains why the demo has no admin socket, if its directory cannot contain one.
pub fn socket_problem(ctx: &CommandContext) -> Option<String> {
    let socket = socket_path(ctx)?;
    let problem = path_problem(&socket)?;
    Some(format!(
        "the demo has no admin socket, because the path {} {problem}; start a demo with another \
         --dir",
        socket.display()
    ))
}

fn socket_path(ctx: &CommandContext) -> Option<PathBuf> {
    Some(config_file(ctx)?.with_file_name("admin.sock"))
}

fn path_problem(socket: &Path) -> Option<&'static str> {
    // The server reads `RUNTIME_DIRECTORY` as a colon-separated list.
    if socket.to_string_lossy().contains(':') {
        return Some("contains a colon");
    }
    SocketAddr::from_pathname(socket).is_err().then_some("is too long for a socket")
}

fn config_file_of(ctx: &CommandContext, server: &str) -> Option<PathBuf> {
    let ("localhost" | "127.0.0.1", port) = server.rsplit_once(':')? else { return None };
    let FourLetterResponse::Text(answer) = ask(&ctx.target.endpoint(server), "conf") else {
        return None;
    };
    // The server reports its data directory as `DIRECTORY/data/version-2`.
    let file = Path::new(fields(&answer).get("dataDir")?).ancestors().nth(2)?.join("zoo.cfg");
    let user = nix::unistd::geteuid().as_raw();
    if file.symlink_metadata().ok()?.uid() != user {
        return None;
    }
    let text = std::fs::read_to_string(&file).ok()?;
    let has_port = text.lines().any(|line| line.rsplit([':', '=']).next() == Some(port));
    (text.starts_with(DEMO_HEADING) && has_port).then_some(file)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unusable_socket_paths_are_explained() {
        let problem = |dir: &str| path_problem(&Path::new(dir).join("admin.sock"));
        assert_eq!(problem("/demo"), None);
        assert_eq!(problem("/a:b"), Some("contains a colon"));
        assert_eq!(problem(&"x".repeat(100)), Some("is too long for a socket"));
    }
}
