//! The `diff` command, which compares two subtrees.

use serde_json::json;

use crate::base::failure::{Result, refuse};
use crate::session::context::CommandContext;
use crate::tree::compare::{DifferenceKind, differences, load_subtree};
use crate::tree::copy::{close_destination, open_destination};

/// Compares two subtrees.
#[derive(Clone, Debug, clap::Args)]
pub struct DiffArgs {
    /// The first subtree
    pub left: String,
    /// The second subtree
    pub right: String,
    /// Read the second subtree from these servers
    #[arg(long, value_name = "SERVERS")]
    pub to_servers: Option<String>,
    /// Compare ACLs too
    #[arg(long)]
    pub acl: bool,
    /// Include ephemeral znodes
    #[arg(long)]
    pub ephemerals: bool,
}

pub fn diff(ctx: &mut CommandContext<'_>, args: &DiffArgs) -> Result<()> {
    let left = ctx.path(&args.left)?;
    let right = ctx.path(&args.right)?;
    let left_conn = ctx.conn()?;
    let right_conn = open_destination(ctx, args.to_servers.as_ref())?;
    let left_nodes = load_subtree(ctx, &left_conn, &left, args.acl, args.ephemerals)?;
    let changes = differences(ctx, left_nodes, (&right_conn, &right), args.acl, args.ephemerals)?;
    close_destination(args.to_servers.as_ref(), right_conn)?;

    if changes.is_empty() {
        return ctx.printer.list(Vec::new());
    }
    let count = changes.len();
    let rows = changes.into_iter().map(|difference| {
        let kind = match difference.kind {
            DifferenceKind::Added => "added",
            DifferenceKind::Removed => "removed",
            DifferenceKind::Data => "data",
            DifferenceKind::Acl => "acl",
            DifferenceKind::Mode => "mode",
        };
        let path = if difference.relative.is_empty() { "." } else { &difference.relative };
        vec![json!(kind), json!(path), difference.left, difference.right]
    });
    ctx.printer.rows(&["what", "path", "left", "right"], rows.collect())?;
    refuse(format!("diff {left} {right}: {count} differences"))
}
