//! The `set` command, which replaces a znode's data.

use zk_wire::{Acl, Stat};
use zkclient::Mode;

use crate::base::failure::{Result, misuse};
use crate::session::client_session::ClientSession;
use crate::session::context::CommandContext;
use crate::tree::znode::{DataArgs, create_parents, print_stat, version};

/// Sets the data of a znode.
#[derive(Clone, Debug, clap::Args)]
pub struct SetArgs {
    /// The znode
    pub path: String,
    #[command(flatten)]
    pub data: DataArgs,
    /// Change the znode only if it still has this version
    #[arg(short = 'v', long, allow_negative_numbers = true, value_parser = version)]
    pub version: Option<i32>,
    /// Create the znode and its parents if they are missing
    #[arg(short = 'p', long, conflicts_with = "version")]
    pub parents: bool,
    /// Print the updated metadata (stat)
    #[arg(short = 's', long)]
    pub stat: bool,
}

pub fn set(ctx: &mut CommandContext, args: &SetArgs) -> Result<()> {
    let path = ctx.path(&args.path)?;
    let Some(data) = args.data.read(ctx.cwd.is_some())? else {
        return misuse(format!(
            "set {path}: no data was specified; pass it after the path, or use --file FILE"
        ));
    };

    let conn = ctx.conn()?;
    let stat = match conn.set(&path, Some(&data), args.version.unwrap_or(-1)) {
        Err(failure) if failure.is_no_node() && args.parents => create(&conn, &path, &data)?,
        result => result?,
    };
    if args.stat || ctx.printer.is_json() {
        print_stat(ctx, &stat)?;
    }
    Ok(())
}

/// Creates the znode with its data in one request, so that no client ever sees it empty. Missing
/// parents are created first.
fn create(conn: &ClientSession, path: &str, data: &[u8]) -> Result<Stat> {
    create_parents(conn, path)?;
    match conn.create(path, Some(data), &Acl::open(), Mode::Persistent) {
        Err(failure) if failure.is_node_exists() => conn.set(path, Some(data), -1),
        created => created.and_then(|_| conn.stat(path)),
    }
}
