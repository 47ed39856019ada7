//! Utilities for commands that list znodes.

use std::rc::Rc;

use serde_json::{Value, json};
use zk_wire::{Acl, Stat};

use crate::base::failure::{Result, exit};
use crate::output::printer::{OutputFormat, date, hex, znode_kind};
use crate::session::client_session::ClientSession;
use crate::session::context::CommandContext;
use crate::tree::pipeline::pipelined;
use crate::tree::walk::{SubtreeWalk, UnreadableZnodes, Znode};

/// Resolves the path to list. It defaults to the working znode in the shell, and to the root
/// elsewhere.
pub fn listing_root(ctx: &CommandContext, argument: &str) -> Result<String> {
    match (argument, &ctx.cwd) {
        ("", None) => Ok("/".to_owned()),
        _ => ctx.path(argument),
    }
}

/// Returns each znode of a subtree with its ACL, parents first.
pub fn acls(
    conn: &ClientSession,
    root: &str,
) -> impl Iterator<Item = Result<(Rc<Znode>, Vec<Acl>)>> {
    let znodes = SubtreeWalk::new(conn, root).require_readable();
    let started = pipelined(znodes, |_| 0, |znode| conn.start_get_acl(&znode.path));
    started.filter_map(|started| match started.map(|(znode, reply)| (reply.wait(), znode)) {
        Ok((Ok((acl, _)), znode)) => Some(Ok((znode, acl))),
        Ok((Err(failure), znode)) if failure.is_no_node() && znode.depth > 0 => None,
        Ok((Err(failure), _)) | Err(failure) => Some(Err(failure)),
    })
}

/// Returns a znode's row for `ls -l`, or `None` if the znode has been deleted.
pub fn long_row(
    ctx: &CommandContext,
    name: &str,
    stat: Result<Stat>,
    denied: &mut UnreadableZnodes,
) -> Result<Option<Vec<Value>>> {
    let stat = match stat {
        Ok(stat) => stat,
        Err(failure) if failure.is_no_node() => return Ok(None),
        Err(failure) if failure.exit_code == exit::NO_AUTH => {
            denied.add(&failure);
            let unknown = std::iter::repeat_n(Value::Null, 6);
            return Ok(Some(std::iter::once(json!(name)).chain(unknown).collect()));
        }
        Err(failure) => return Err(failure),
    };
    let kind = znode_kind(&stat);
    let owner = if kind == "ephemeral" { json!(hex(stat.ephemeral_owner)) } else { Value::Null };
    let is_table = ctx.printer.output == OutputFormat::Table;
    let time = if is_table { json!(date(stat.mtime_ms)) } else { json!(stat.mtime_ms) };
    Ok(Some(vec![
        json!(name),
        json!(kind),
        json!(stat.data_length),
        json!(stat.version),
        json!(stat.num_children),
        time,
        owner,
    ]))
}
