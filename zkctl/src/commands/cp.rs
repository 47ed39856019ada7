//! The `cp` command, which copies a subtree.

use crate::base::failure::Result;
use crate::session::context::CommandContext;
use crate::tree::copy::{
    CopyArgs, close_destination, copy_subtree, open_destination, print_summary, scan_source,
};

pub fn cp(ctx: &mut CommandContext, args: &CopyArgs) -> Result<()> {
    let from = ctx.conn()?;
    let to = open_destination(ctx, args.to_servers.as_ref())?;
    let (counters, _) = scan_source(ctx, &from, args)?;
    let summary = copy_subtree(ctx, &from, &to, args, counters)?;
    close_destination(args.to_servers.as_ref(), to)?;
    print_summary(ctx, summary)
}
