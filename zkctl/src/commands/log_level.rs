//! The `log-level` command, which shows or changes a running server's log level.

use crate::base::failure::Result;
use crate::ensemble::admin::client::{AdminClient, ServerRows};
use crate::session::context::CommandContext;

/// Shows the log level, or sets it until the server's next reload or restart.
#[derive(Clone, Debug, clap::Args)]
pub struct LogLevelArgs {
    /// The new level; omit it to print the current one
    #[arg(value_parser = ["off", "error", "warn", "info", "debug", "trace"])]
    pub level: Option<String>,
}

pub fn log_level(ctx: &mut CommandContext, args: &LogLevelArgs) -> Result<()> {
    let (method, path, fields, columns): (_, _, &[&str], &[&str]) = match &args.level {
        None => ("GET", "/api/status".to_owned(), &["log_level"], &["server", "level"]),
        Some(level) => (
            "POST",
            format!("/api/log-level?level={level}"),
            &["level", "before"],
            &["server", "level", "before"],
        ),
    };
    let results = ServerRows::collect(&AdminClient::for_command(ctx, false)?, |client| {
        let response = client.json(method, &path)?;
        if !response[fields[0]].is_string() {
            return Err(client.unexpected_response(&path));
        }
        Ok(vec![fields.iter().map(|name| response[*name].clone()).collect()])
    });
    results.print(ctx, columns)
}
