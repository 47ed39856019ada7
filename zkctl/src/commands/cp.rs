//! The `cp` command, which copies a subtree.

use crate::base::failure::Result;
use crate::session::context::Context;
use crate::tree::copy::{Copy, close_other, other, print_counts, survey, transfer};

pub fn cp(ctx: &mut Context<'_>, args: &Copy) -> Result<()> {
    let from = ctx.conn()?;
    let to = other(ctx, args.to_servers.as_ref())?;
    let (counters, _) = survey(ctx, &from, args)?;
    let counts = transfer(ctx, &from, &to, args, counters)?;
    close_other(args.to_servers.as_ref(), to)?;
    print_counts(ctx, counts)
}
