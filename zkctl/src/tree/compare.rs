//! Compares subtrees, possibly across ensembles, for `diff` and `mv`.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use crate::base::failure::Result;
use crate::output::acl_text;
use crate::output::encoding::data_preview;
use crate::session::client_session::ClientSession;
use crate::session::context::CommandContext;
use crate::tree::subtree::{ZnodeRecord, read};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DifferenceKind {
    Added,
    Removed,
    Data,
    Acl,
    Mode,
}

#[derive(Clone, Debug)]
pub struct ZnodeDifference {
    pub kind: DifferenceKind,
    pub relative: String,
    pub left: Value,
    pub right: Value,
}

/// Reads a whole subtree into memory, keyed by relative path.
pub fn load_subtree(
    ctx: &CommandContext<'_>,
    conn: &ClientSession,
    root: &str,
    with_acl: bool,
    with_ephemerals: bool,
) -> Result<BTreeMap<String, ZnodeRecord>> {
    let mut nodes = BTreeMap::new();
    read(conn, root, with_acl, with_ephemerals, |node| {
        ctx.check_interrupt()?;
        nodes.insert(node.relative.clone(), node);
        Ok(())
    })?;
    Ok(nodes)
}

/// Compares the subtree in `old` with the live subtree at `root`, and returns the differences
/// sorted by path.
pub fn differences(
    ctx: &CommandContext<'_>,
    mut old: BTreeMap<String, ZnodeRecord>,
    (conn, root): (&ClientSession, &str),
    with_acl: bool,
    with_ephemerals: bool,
) -> Result<Vec<ZnodeDifference>> {
    let mut differences = Vec::new();
    let preview = |node: &ZnodeRecord| match &node.data {
        Some(data) => json!(data_preview(data, 80)),
        None => Value::Null,
    };
    let mut push = |kind, relative: &str, left, right| {
        differences.push(ZnodeDifference { kind, relative: relative.to_owned(), left, right });
    };

    read(conn, root, with_acl, with_ephemerals, |node| {
        ctx.check_interrupt()?;
        let relative = node.relative.as_str();
        let Some(before) = old.remove(relative) else {
            push(DifferenceKind::Added, relative, Value::Null, preview(&node));
            return Ok(());
        };
        if before.data != node.data {
            push(DifferenceKind::Data, relative, preview(&before), preview(&node));
        }
        if before.mode != node.mode {
            let name = |node: &ZnodeRecord| json!(format!("{:?}", node.mode));
            push(DifferenceKind::Mode, relative, name(&before), name(&node));
        }
        if with_acl && before.acl != node.acl {
            push(
                DifferenceKind::Acl,
                relative,
                acl_text::to_json(&before.acl),
                acl_text::to_json(&node.acl),
            );
        }
        Ok(())
    })?;

    for node in old.values() {
        push(DifferenceKind::Removed, &node.relative, preview(node), Value::Null);
    }
    differences.sort_by(|a, b| a.relative.cmp(&b.relative));
    Ok(differences)
}
