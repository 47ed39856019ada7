//! The `du` command, which shows the znode count and data size of subtrees.

use serde_json::json;

use crate::base::failure::Result;
use crate::output::progress::start_progress;
use crate::session::context::CommandContext;
use crate::tree::listing::listing_root;
use crate::tree::walk::{SubtreeWalk, UnreadableZnodes};

/// Shows the znode count and data size of each child's subtree, largest first.
#[derive(Clone, Debug, clap::Args)]
pub struct DuArgs {
    /// The znode
    #[arg(default_value = "")]
    pub path: String,
    /// Show only the N largest subtrees
    #[arg(short = 'l', long, default_value_t = 50, value_name = "N")]
    pub limit: usize,
}

/// The number of znodes in a subtree and the size of their data.
struct SubtreeUsage {
    path: String,
    znodes: u64,
    bytes: u64,
}

impl SubtreeUsage {
    fn new(path: &str) -> SubtreeUsage {
        SubtreeUsage { path: path.to_owned(), znodes: 0, bytes: 0 }
    }

    fn add_znode(&mut self, bytes: u64) {
        self.znodes += 1;
        self.bytes += bytes;
    }
}

pub fn du(ctx: &mut CommandContext, args: &DuArgs) -> Result<()> {
    let path = listing_root(ctx, &args.path)?;
    let conn = ctx.conn()?;

    let mut subtrees: Vec<SubtreeUsage> = Vec::new();
    let mut total = SubtreeUsage::new(&path);
    let progress = start_progress(ctx.shows_progress(), "counting", 0);
    let mut denied = UnreadableZnodes::default();
    for znode in denied.skip_in(SubtreeWalk::new(&conn, &path)) {
        ctx.check_interrupt()?;
        let znode = znode?;
        progress.inc(1);
        let bytes = znode.data_bytes() as u64;
        total.add_znode(bytes);
        if znode.depth == 1 {
            subtrees.push(SubtreeUsage::new(&znode.path));
        }
        if znode.depth > 0
            && let Some(subtree) = subtrees.last_mut()
        {
            subtree.add_znode(bytes);
        }
    }
    drop(progress);

    subtrees.sort_by(|a, b| {
        b.bytes.cmp(&a.bytes).then(b.znodes.cmp(&a.znodes)).then_with(|| a.path.cmp(&b.path))
    });
    subtrees.truncate(args.limit);
    subtrees.push(total);
    let rows = subtrees
        .iter()
        .map(|usage| vec![json!(usage.bytes), json!(usage.znodes), json!(usage.path)]);
    ctx.printer.rows(&["bytes", "znodes", "path"], rows.collect())?;
    denied.check("du")
}
