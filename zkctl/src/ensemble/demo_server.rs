//! Finds the files of a demo server from its client address, wherever the demo's directory is.
//!
//! A path that a server reports is used only if it leads to a demo that belongs to this user.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use crate::ensemble::admin::{Client, Report};
use crate::ensemble::servers::limit;
use crate::session::conn::addresses;
use crate::session::context::Context;
use crate::session::four_letter::{Answer, ask, fields};

/// The first line of a demo server's configuration file.
pub const HEADING: &str = "# Made by zkctl demo up.";

/// Returns the configuration file of the first demo server in `-s` that is serving.
pub fn config_file(ctx: &Context<'_>) -> Option<PathBuf> {
    let servers = addresses(&ctx.target.servers).ok()?;
    servers.iter().find_map(|server| config_file_of(ctx, server))
}

/// Returns the admin socket of the same server, and the server's report.
pub fn report(ctx: &Context<'_>) -> Option<(Client, Report)> {
    let client = Client::of_socket(&config_file(ctx)?.with_file_name("admin.sock"), limit(ctx));
    let report = client.report().ok()??;
    Some((client, report))
}

fn config_file_of(ctx: &Context<'_>, server: &str) -> Option<PathBuf> {
    let ("localhost" | "127.0.0.1", port) = server.rsplit_once(':')? else { return None };
    let Answer::Text(answer) = ask(server, "conf", limit(ctx)) else { return None };
    // The server reports DIRECTORY/data/version-2.
    let file = Path::new(fields(&answer).get("dataDir")?).ancestors().nth(2)?.join("zoo.cfg");
    let user = nix::unistd::geteuid().as_raw();
    if file.symlink_metadata().ok()?.uid() != user {
        return None;
    }
    let text = std::fs::read_to_string(&file).ok()?;
    let has_port = text.lines().any(|line| line.rsplit([':', '=']).next() == Some(port));
    (text.starts_with(HEADING) && has_port).then_some(file)
}
