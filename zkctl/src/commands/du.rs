//! du: adds up the znodes and bytes of subtrees.

use serde_json::json;

use crate::base::failure::Result;
use crate::output::progress::Progress;
use crate::session::context::Context;
use crate::tree::listing::start;
use crate::tree::walk;

/// Adds up the znodes and bytes of each child's subtree, the largest first.
#[derive(Clone, Debug, clap::Args)]
pub struct Du {
    /// The znode
    #[arg(default_value = "")]
    pub path: String,
    /// Show only the N largest subtrees
    #[arg(short = 'l', long, default_value_t = 50, value_name = "N")]
    pub limit: usize,
}

pub fn du(ctx: &mut Context<'_>, args: &Du) -> Result<()> {
    let path = start(ctx, &args.path)?;
    let conn = ctx.conn()?;
    let mut sums: Vec<(String, u64, u64)> = Vec::new();
    let mut total = (0u64, 0u64);
    let progress = Progress::start(ctx.shows_progress(), "counting", 0);
    let denied = walk::visit_seen(&conn, &path, usize::MAX, |visit| {
        ctx.go_on()?;
        progress.add(1);
        let bytes = visit.stat.data_length.max(0) as u64;
        total = (total.0 + 1, total.1 + bytes);
        if visit.depth == 1 {
            sums.push((visit.path.clone(), 0, 0));
        }
        if let (Some(sum), true) = (sums.last_mut(), visit.depth > 0) {
            sum.1 += 1;
            sum.2 += bytes;
        }
        Ok(())
    })?;
    drop(progress);
    sums.sort_by(|a, b| (b.2, b.1, &a.0).cmp(&(a.2, a.1, &b.0)));
    sums.truncate(args.limit);
    sums.push((path, total.0, total.1));
    let rows =
        sums.into_iter().map(|(path, nodes, bytes)| vec![json!(bytes), json!(nodes), json!(path)]);
    ctx.printer.rows(&["bytes", "znodes", "path"], rows.collect())?;
    denied.check("du")
}
