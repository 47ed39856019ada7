//! The `stat` command, which prints a znode's metadata.

use serde_json::json;

use crate::base::failure::Result;
use crate::output::printer::{OutputFormat, stat_fields, znode_kind};
use crate::session::context::CommandContext;
use crate::tree::znode::print_stat;

/// Prints the stat of a znode.
#[derive(Clone, Debug, clap::Args)]
pub struct StatArgs {
    /// The znode
    pub path: String,
}

pub fn stat(ctx: &mut CommandContext, args: &StatArgs) -> Result<()> {
    let path = ctx.path(&args.path)?;
    let stat = ctx.conn()?.stat(&path)?;
    if ctx.printer.output == OutputFormat::Table {
        return print_stat(ctx, &stat);
    }
    let mut fields = stat_fields(&stat);
    fields.insert("kind".to_owned(), json!(znode_kind(&stat)));
    ctx.printer.record(fields)
}
