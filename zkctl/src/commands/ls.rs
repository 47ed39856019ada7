//! The `ls` command, which lists a znode's children.

use serde_json::json;

use crate::base::error_messages;
use crate::base::failure::Result;
use crate::output::printer::remark;
use crate::session::context::{Context, child};
use crate::tree::listing::{long, start};
use crate::tree::walk::{self, Denied};

/// The number of stat requests that `ls -l` sends before it waits for the replies.
const STAT_BATCH_SIZE: usize = 256;

/// Lists the children of a znode.
#[derive(Clone, Debug, clap::Args)]
pub struct Ls {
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

pub fn ls(ctx: &mut Context<'_>, args: &Ls) -> Result<()> {
    let path = start(ctx, &args.path)?;
    let conn = ctx.conn()?;
    let mut denied = Denied::default();
    let names: Vec<String> = if args.recursive {
        let mut paths = Vec::new();
        denied = walk::visit_all(&conn, &path, usize::MAX, |step| {
            ctx.go_on()?;
            paths.push(step.place().0.to_owned());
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
        let mut uncounted = Denied::default();
        let denied = if args.recursive { &mut uncounted } else { &mut denied };
        let mut rows = Vec::new();
        for names in names.chunks(STAT_BATCH_SIZE) {
            ctx.go_on()?;
            let requests = names.iter().map(|name| conn.start_stat(&full_path(name)));
            let requests = requests.collect::<Result<Vec<_>>>()?;
            for (name, request) in names.iter().zip(requests) {
                rows.extend(long(ctx, name, request.wait(), denied)?);
            }
        }
        let columns = ["name", "kind", "bytes", "version", "children", "modified", "owner"];
        ctx.printer.rows(&columns, rows)?;
    } else {
        ctx.printer.list(names.iter().map(|name| json!(name)).collect())?;
    }

    if !args.recursive
        && let Some(warning) = error_messages::long_list(&path, &names)
    {
        remark(&warning);
    }
    if args.stat {
        let stat = conn.stat(&path)?;
        crate::tree::znode::print_stat(ctx, &stat)?;
    }
    denied.check("ls")
}
