//! The `rm` command, and its zkCli.sh equivalents `delete` and `deleteall`.

use std::io::IsTerminal;

use serde_json::json;

use crate::base::failure::{CommandFailure, Result, exit, misuse};
use crate::base::host::ask_confirmation;
use crate::output::printer::FailureCollector;
use crate::output::progress::start_progress;
use crate::session::context::CommandContext;
use crate::tree::znode::version;
use crate::tree::{deletion, walk};

/// By default, `rm -R` asks for confirmation before it deletes more than this many znodes.
const REMOVE_LIMIT: usize = 100;

/// Deletes znodes.
#[derive(Clone, Debug, clap::Args)]
pub struct RmArgs {
    /// The znodes
    #[arg(required = true)]
    pub paths: Vec<String>,
    /// Also delete all descendants
    #[arg(short = 'R', short_alias = 'r', long)]
    pub recursive: bool,
    /// Delete the znode only if it still has this version
    #[arg(short = 'v', long, conflicts_with = "recursive")]
    #[arg(allow_negative_numbers = true, value_parser = version)]
    pub version: Option<i32>,
    /// Ignore znodes that do not exist
    #[arg(short = 'f', long)]
    pub force: bool,
    /// Do not ask for confirmation
    #[arg(short = 'y', long)]
    pub yes: bool,
    /// Ask for confirmation before deleting more than N znodes
    #[arg(long, default_value_t = REMOVE_LIMIT, value_name = "N")]
    pub limit: usize,
    /// Print what would be deleted, without deleting anything
    #[arg(short = 'n', long)]
    pub dry_run: bool,
}

/// Deletes a znode that has no children.
#[derive(Clone, Debug, clap::Args)]
pub struct DeleteArgs {
    /// The znode
    pub path: String,
    /// Delete the znode only if it still has this version
    #[arg(short = 'v', allow_negative_numbers = true, value_parser = version)]
    pub version: Option<i32>,
}

pub fn delete(ctx: &mut CommandContext, args: &DeleteArgs) -> Result<()> {
    let path = ctx.path(&args.path)?;
    ctx.conn()?.delete(&path, args.version.unwrap_or(-1))
}

pub fn rm(ctx: &mut CommandContext, args: &RmArgs) -> Result<()> {
    let roots = args.paths.iter().map(|path| ctx.path(path)).collect::<Result<Vec<_>>>()?;
    if roots.iter().any(|path| path == "/") {
        return misuse("rm /: the root cannot be deleted; specify its children instead");
    }

    let conn = ctx.conn()?;
    let mut targets = Vec::new();
    let mut failures = FailureCollector::default();
    for path in &roots {
        ctx.check_interrupt()?;
        let result = match (args.recursive, args.dry_run) {
            (true, _) => walk::paths(&conn, path),
            (false, true) => Ok(vec![path.clone()]),
            (false, false) => conn.delete(path, args.version.unwrap_or(-1)).map(|()| Vec::new()),
        };
        match result {
            Ok(paths) => targets.extend(paths),
            Err(failure) if failure.is_no_node() && args.force => {}
            Err(failure) => failures.record(failure)?,
        }
    }

    if args.dry_run {
        ctx.printer.list(targets.iter().map(|path| json!(path)).collect())?;
    } else if !targets.is_empty() {
        if targets.len() > args.limit && !args.yes {
            confirm(&roots, targets.len())?;
        }
        let progress = start_progress(ctx.shows_progress(), "deleting", targets.len() as u64);
        let deleted =
            deletion::delete(&conn, deletion::children_first(&targets), &progress, &|| {
                ctx.check_interrupt()
            })?;
        if ctx.printer.is_json() {
            ctx.printer.value(&json!({ "deleted": deleted }))?;
        }
    }
    failures.finish()
}

/// Asks the user to confirm the deletion. Fails if standard input is not a terminal.
fn confirm(roots: &[String], count: usize) -> Result<()> {
    let paths = roots.join(" ");
    let unconfirmed = |reason: &str| {
        let message = format!(
            "rm -R {paths}: deleting {count} znodes {reason}; use --yes to delete them, or -n to \
             list them"
        );
        CommandFailure::new(exit::UNCONFIRMED, message)
    };
    if !std::io::stdin().is_terminal() {
        return Err(unconfirmed("requires confirmation, but there is no terminal"));
    }

    let question = match roots {
        [root] => format!("Delete {root} and the {} znodes below it?", count - 1),
        _ => format!("Delete {paths} and all their descendants ({count} znodes)?"),
    };
    if ask_confirmation(&question)? { Ok(()) } else { Err(unconfirmed("was not confirmed")) }
}
