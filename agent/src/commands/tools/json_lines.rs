//! Writes znodes in the JSON Lines format that `zkctl export` produces and `zkctl import` reads.

use std::io::{self, IsTerminal, Write};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use zk_config::open_access::OpenAccess;
use zk_core::tree::{DataTree, ZnodeKind};
use zk_wire::wording::printable;
use zk_wire::{Acl, perms};

use crate::json::{Json, object};
use crate::service::logging::print_message;

/// Ends a failed export with the same error line as `zkctl export`, so that importing the partial
/// output fails.
pub fn mark_incomplete() {
    if !io::stdout().is_terminal() {
        // Ignore a write error here, so that the original error is reported.
        let _ = writeln!(io::stdout(), r#"{{"error":"this export is incomplete"}}"#);
    }
}

/// A subtree to export.
pub struct ExportedSubtree<'a> {
    pub tree: &'a DataTree,
    pub root: u32,
    /// Whether the ancestors of `root` are written too, except for `/`.
    pub with_ancestors: bool,
    pub has_private_subtrees: bool,
}

impl ExportedSubtree<'_> {
    /// Writes parents before their children, and siblings sorted by name. Ephemeral znodes are
    /// skipped, and an export of `/` omits `/zookeeper`.
    pub fn write(&self, out: &mut dyn Write) -> io::Result<()> {
        let tree = self.tree;
        let mut access = OpenAccess::new(self.has_private_subtrees);
        let top = tree.path(self.root);
        for number in top.match_indices('/').skip(1).filter_map(|(end, _)| tree.find(&top[..end])) {
            if self.with_ancestors {
                write_znode(tree, number, &mut access, out)?;
            } else {
                let acl = tree.acls.list(tree.node(number).acl);
                access.visit(&tree.path(number), Acl::granted_to_anyone(acl));
            }
        }

        let reserved = tree.find("/zookeeper");
        let mut stack = vec![self.root];
        while let Some(number) = stack.pop() {
            write_znode(tree, number, &mut access, out)?;
            let start = stack.len();
            stack.extend(tree.children(number).filter(|child| Some(*child) != reserved));
            stack[start..].sort_by(|a, b| tree.name(*b).cmp(tree.name(*a)));
        }
        out.flush()
    }
}

/// Writes one znode, unless it is ephemeral.
fn write_znode(
    tree: &DataTree,
    number: u32,
    access: &mut OpenAccess,
    out: &mut dyn Write,
) -> io::Result<()> {
    let mode = match tree.kind(number) {
        ZnodeKind::Ephemeral(_) => return Ok(()),
        ZnodeKind::Persistent => object! {},
        ZnodeKind::Container => object! { "mode": "container" },
        ZnodeKind::Ttl(ms) => object! { "mode": "ttl", "ttl": ms },
    };
    let data = match tree.data(number) {
        None => object! { "data": None::<&str> },
        Some(bytes) => match str::from_utf8(bytes) {
            Ok(text) => object! { "data": text },
            Err(_) => object! { "data64": STANDARD.encode(bytes) },
        },
    };
    let format_entry = |entry: &Acl| {
        format!("{}:{}:{}", entry.id.scheme(), entry.id.id(), perms::letters(entry.perms))
    };
    let entries = tree.acls.list(tree.node(number).acl);
    let mut acl = object! { "acl": Json::list(entries.iter().map(format_entry)) };
    let path = tree.path(number);
    if let Some(effective) = access.visit_restricted(&path, Acl::granted_to_anyone(entries)) {
        acl = acl.and(object! { "anyone": perms::letters(effective) });
    }

    // The stored cversion counts only child creations, so it equals the sequence counter.
    let stat = tree.node(number).persisted();
    if stat.cversion < 0 {
        let path = printable(&path);
        print_message(&format!(
            "warning: the sequence counter of {path} has overflowed and is left out"
        ));
    }
    let numbers = [("version", stat.version), ("counter", stat.cversion.max(0))];
    let numbers = Json::map(numbers.into_iter().filter(|(_, number)| *number != 0));

    let line = object! { "path": path }.and(data).and(mode).and(acl).and(numbers);
    writeln!(out, "{}", printable(&line.compact()))
}
