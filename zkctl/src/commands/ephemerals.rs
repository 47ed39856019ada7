//! The `ephemerals` command, which lists ephemeral znodes and the sessions that own them.

use serde_json::json;

use crate::base::failure::{CommandFailure, Result};
use crate::output::printer::{hex, znode_kind};
use crate::session::context::CommandContext;
use crate::tree::listing::listing_root;
use crate::tree::walk::{SubtreeWalk, UnreadableZnodes};

/// Lists the ephemeral znodes of all sessions.
#[derive(Clone, Debug, clap::Args)]
pub struct EphemeralsArgs {
    /// The root of the subtree
    #[arg(default_value = "")]
    pub path: String,
    /// List only the znodes that this session owns (0x...)
    #[arg(long, value_name = "ID")]
    pub session: Option<String>,
}

/// Parses a hexadecimal session ID with an optional `0x` prefix.
pub fn parse_session_id(text: &str) -> Result<i64> {
    let digits = text.strip_prefix("0x").unwrap_or(text);
    u64::from_str_radix(digits, 16).map(|id| id as i64).map_err(|_| {
        CommandFailure::usage(format!(
            "{text:?} is not a session ID; expected a hexadecimal number such as 0x100000000000001"
        ))
    })
}

pub fn ephemerals(ctx: &mut CommandContext, args: &EphemeralsArgs) -> Result<()> {
    let path = listing_root(ctx, &args.path)?;
    let session = args.session.as_deref().map(parse_session_id).transpose()?;
    let conn = ctx.conn()?;
    let mut rows = Vec::new();
    let mut denied = UnreadableZnodes::default();
    for znode in denied.skip_in(SubtreeWalk::new(&conn, &path)) {
        ctx.check_interrupt()?;
        let znode = znode?;
        let owner = znode.stat.ephemeral_owner;
        if znode_kind(&znode.stat) == "ephemeral" && session.is_none_or(|id| id == owner) {
            rows.push(vec![json!(hex(owner)), json!(znode.path)]);
        }
    }
    rows.sort_by_cached_key(|row| row[0].to_string());
    ctx.printer.rows(&["session", "path"], rows)?;
    denied.check("ephemerals")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sessions_are_hex() {
        assert_eq!(parse_session_id("0x10").unwrap(), 16);
        assert_eq!(parse_session_id("ffffffffffffffff").unwrap(), -1);
        assert!(parse_session_id("x").is_err());
    }
}
