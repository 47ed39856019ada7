//! set: replaces the data of a znode.

use std::io::Read;

use crate::base::failure::{Failure, Result};
use crate::session::context::Context;
use crate::tree::znode::{Data, print_stat, version};

/// Sets the data of a znode.
#[derive(Clone, Debug, clap::Args)]
pub struct Set {
    /// The znode
    pub path: String,
    #[command(flatten)]
    pub data: Data,
    /// Only change it if it still has this version
    #[arg(short = 'v', long, default_value_t = -1, value_name = "VERSION", hide_default_value = true, allow_negative_numbers = true, value_parser = version)]
    pub version: i32,
    /// Print the stat
    #[arg(short = 's', long)]
    pub stat: bool,
}

/// set
pub fn set(ctx: &mut Context<'_>, args: &Set) -> Result<()> {
    let path = ctx.path(&args.path)?;
    let Some(data) = args.data.read(ctx.cwd.is_some())? else {
        let what = format!("set {path}: no data; give it after the path, or --file FILE");
        return Err(Failure::usage(what));
    };
    let stat = ctx.conn()?.set(&path, Some(&data), args.version)?;
    match args.stat || ctx.printer.json() {
        true => print_stat(ctx, &stat),
        false => Ok(()),
    }
}
