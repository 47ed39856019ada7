//! diff: compares two subtrees.

use serde_json::json;

use crate::base::failure::{Failure, Result, exit};
use crate::session::context::Context;
use crate::tree::copy::{Kind, close_other, differences, other, side};

/// Compares two subtrees.
#[derive(Clone, Debug, clap::Args)]
pub struct Diff {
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

pub fn diff(ctx: &mut Context<'_>, args: &Diff) -> Result<()> {
    let (left, right) = (ctx.path(&args.left)?, ctx.path(&args.right)?);
    let one = ctx.conn()?;
    let two = other(ctx, args.to_servers.as_ref())?;
    let old = side(ctx, &one, &left, args.acl, args.ephemerals)?;
    let found = differences(ctx, old, (&two, &right), args.acl, args.ephemerals)?;
    close_other(args.to_servers.as_ref(), two)?;
    if found.is_empty() {
        return ctx.printer.list(Vec::new()).map(|_| ());
    }
    let count = found.len();
    let rows = found.into_iter().map(|difference| {
        let sign = match difference.kind {
            Kind::Added => "added",
            Kind::Removed => "removed",
            Kind::Data => "data",
            Kind::Acl => "acl",
            Kind::Mode => "mode",
        };
        let path = if difference.relative.is_empty() { "." } else { &difference.relative };
        vec![json!(sign), json!(path), difference.left, difference.right]
    });
    ctx.printer.rows(&["what", "path", "left", "right"], rows.collect())?;
    Err(Failure::new(exit::NO, format!("diff {left} {right}: {count} differences")))
}
