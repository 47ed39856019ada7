//! The `ls` command, which lists a znode's children.

use serde_json::json;

use crate::base::error_messages;
use crate::base::failure::Result;
use crate::output::printer::print_notice;
use crate::session::context::{CommandContext, child};
use crate::tree::listing::{listing_root, long_row};
use crate::tree::walk::{self, UnreadableZnodes};

/// The number of stat requests that `ls -l` sends before it waits for the replies.
const STAT_BATCH_SIZE: usize = 256;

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

pub fn ls(ctx: &mut CommandContext<'_>, args: &LsArgs) -> Result<()> {
    let path = listing_root(ctx, &args.path)?;
    let conn = ctx.conn()?;
    let mut denied = UnreadableZnodes::default();
    let names: Vec<String> = if args.recursive {
        let mut paths = Vec::new();
        denied = walk::visit_all(&conn, &path, usize::MAX, |step| {
            ctx.check_interrupt()?;
            paths.push(step.path_and_depth().0.to_owned());
            Ok(())
        })?;
        paths.into_iter().skip(1).collect()
    } else {
        conn.children(&path, false)?.0
    };

    if args.long {
        let full_path =
            |name: &String| if args.recursive { name.clone() } else { child(&path, name) };
        // A recursive walk has already counted the unreadable znodes.
        let mut uncounted = UnreadableZnodes::default();
        let denied = if args.recursive { &mut uncounted } else { &mut denied };
        let mut rows = Vec::new();
        for names in names.chunks(STAT_BATCH_SIZE) {
            ctx.check_interrupt()?;
            let requests = names.iter().map(|name| conn.start_stat(&full_path(name)));
            let requests = requests.collect::<Result<Vec<_>>>()?;
            for (name, request) in names.iter().zip(requests) {
                rows.extend(long_row(ctx, name, request.wait(), denied)?);
            }
        }
        let columns = ["name", "kind", "bytes", "version", "children", "modified", "owner"];
        ctx.printer.rows(&columns, rows)?;
    } else {
        ctx.printer.list(names.iter().map(|name| json!(name)).collect())?;
    }

    if !args.recursive
        && let Some(warning) = error_messages::large_child_list_warning(&path, &names)
    {
        print_notice(&warning);
    }
    if args.stat {
        let stat = conn.stat(&path)?;
        crate::tree::znode::print_stat(ctx, &stat)?;
    }
    denied.check("ls")
}
