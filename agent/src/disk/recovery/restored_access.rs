//! Closes the znodes that a backup leaves open, before a server with the secured setup serves them.

use std::path::Path;

use zk_config::applications::{ApplicationPaths, PROTECTED_ZNODES, closed_acl, read_only_acl};
use zk_core::tree::DataTree;
use zk_core::txn::CreateTxn;
use zk_wire::request::AclList;
use zk_wire::{Acl, Op, Reader};

use crate::disk::error::{IoErrorContext, Result};

/// Protects the root, and closes or creates the paths in the file `record`. Returns warnings that
/// describe the changes.
pub fn close_open_znodes(tree: &mut DataTree, record: &Path, now_ms: i64) -> Result<Vec<String>> {
    let mut applications = ApplicationPaths::default();
    let damaged = applications.merge(&std::fs::read(record).context("read", record)?);
    let describe = |number| format!("skipping the damaged line {number} of {}", record.display());
    let mut warnings = Vec::from_iter(damaged.into_iter().map(describe));

    let mut closed = Vec::new();
    for path in PROTECTED_ZNODES {
        closed.extend(replace_acl(tree, path, read_only_acl).then_some(path));
    }
    for (path, private) in applications.private_acls() {
        if tree.find(path).is_none() {
            create(tree, path, &private, now_ms);
        }
        closed.extend(replace_acl(tree, path, |acl| closed_acl(acl, &private)).then_some(path));
    }
    if !closed.is_empty() {
        closed.sort_unstable();
        warnings.push(format!(
            "the backup leaves {} open to every client, so the restored data gets the ACLs of the \
             secured setup there",
            closed.join(", ")
        ));
    }
    Ok(warnings)
}

/// Gives an existing znode the ACL that `next` returns, if any. Returns whether it did.
fn replace_acl(
    tree: &mut DataTree,
    path: &str,
    next: impl FnOnce(&[Acl]) -> Option<Vec<Acl>>,
) -> bool {
    let node = tree.node(tree.find(path).expect("the znode is reserved or has been created"));
    let Some(acl) = next(tree.acls.list(node.acl)) else { return false };
    let version = node.stat.aversion.saturating_add(1);
    tree.set_acl(path, &encode(&acl), version).expect("the znode was just found");
    true
}

fn create(tree: &mut DataTree, path: &str, acl: &[Acl], now_ms: i64) {
    let acl = encode(acl);
    let txn = CreateTxn {
        op: Op::CREATE,
        path: path.into(),
        data: Some(b""),
        acl: AclList::scan(&mut Reader::new(&acl)).expect("the ACL was just encoded"),
        ephemeral: false,
        parent_cversion: -1,
        ttl_ms: 0,
    };
    tree.create(&txn, 0, tree.last_zxid(), now_ms).expect("the top-level znode is missing");
}

fn encode(acl: &[Acl]) -> Vec<u8> {
    let mut bytes = Vec::new();
    Acl::encode_list(acl, &mut bytes);
    bytes
}
