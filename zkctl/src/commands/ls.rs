//! The `ls` command, which lists a znode's children.

use serde_json::Value;
use zk_wire::path::child;

use crate::base::error_messages;
use crate::base::failure::Result;
use crate::output::printer::print_notice;
use crate::session::context::CommandContext;
use crate::tree::listing::{listing_root, long_row};
use crate::tree::pipeline::pipelined;
use crate::tree::walk::{SubtreeWalk, UnreadableZnodes, WalkStep};

/// Lists the children of a znode.
#[derive(Clone, Debug, clap::Args)]
pub struct LsArgs {
    /// The znode
    #[arg(default_value = "")]
    pub path: String,
    /// List all descendants
    #[arg(short = 'R', short_alias = 'r', long)]
    pub recursive: bool,
    /// Show kind, size, version, child count and modification time
    #[arg(short = 'l', long)]
    pub long: bool,
    /// Also print the znode's own metadata (stat)
    #[arg(short = 's', long)]
    pub stat: bool,
}

pub fn ls(ctx: &mut CommandContext, args: &LsArgs) -> Result<()> {
    let path = listing_root(ctx, &args.path)?;
    let conn = ctx.conn()?;
    let mut denied = UnreadableZnodes::default();
    let mut names = Vec::new();
    let mut rows = Vec::new();
    let mut warning = None;
    if args.recursive {
        for step in SubtreeWalk::new(&conn, &path) {
            ctx.check_interrupt()?;
            match step? {
                WalkStep::Readable(znode) if znode.depth == 0 => {}
                WalkStep::Readable(znode) if args.long => {
                    rows.extend(long_row(ctx, &znode.path, Ok(znode.stat), &mut denied)?);
                }
                WalkStep::Readable(znode) => names.push(znode.path.clone()),
                WalkStep::Denied { path, failure, .. } => {
                    rows.extend(long_row(ctx, &path, Err(failure), &mut denied)?);
                    names.push(path);
                }
            }
        }
    } else {
        names = conn.children(&path, false)?.0;
        warning = error_messages::large_child_list_warning(&path, &names);
        if args.long {
            let start_stat = |name: &&String| conn.start_stat(&child(&path, name));
            for started in pipelined(names.iter().map(Ok), |_| 0, start_stat) {
                ctx.check_interrupt()?;
                let (name, reply) = started?;
                rows.extend(long_row(ctx, name, reply.wait(), &mut denied)?);
            }
        }
    }

    if args.long {
        let columns = ["name", "kind", "bytes", "version", "children", "modified", "owner"];
        ctx.printer.rows(&columns, rows)?;
    } else {
        ctx.printer.list(names.into_iter().map(Value::String).collect())?;
    }
    if let Some(warning) = warning {
        print_notice(&warning);
    }
    if args.stat {
        let stat = conn.stat(&path)?;
        crate::tree::znode::print_stat(ctx, &stat)?;
    }
    denied.check("ls")
}
