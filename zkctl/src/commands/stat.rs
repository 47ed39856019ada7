//! The `stat` command, which prints a znode's metadata.

use serde_json::json;

use crate::base::failure::Result;
use crate::output::printer::{Output, kind, stat_fields};
use crate::session::context::Context;
use crate::tree::znode::print_stat;

/// Prints the stat of a znode.
#[derive(Clone, Debug, clap::Args)]
pub struct StatOf {
    /// The znode
    pub path: String,
}

pub fn stat(ctx: &mut Context<'_>, args: &StatOf) -> Result<()> {
    let path = ctx.path(&args.path)?;
    let stat = ctx.conn()?.stat(&path)?;
    if ctx.printer.output == Output::Table {
        return print_stat(ctx, &stat);
    }
    let mut fields = stat_fields(&stat);
    fields.insert("kind".to_owned(), json!(kind(&stat)));
    ctx.printer.record(fields)
}
