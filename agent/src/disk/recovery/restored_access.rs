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

#[cfg(test)]
mod tests {
    use zk_config::applications::owner_entry;
    use zk_core::Config;
    use zk_wire::perms;

    use super::*;
    use crate::testing::{set_acl, state_with};

    #[test]
    fn open_and_missing_application_paths_are_closed_and_other_acls_are_kept() {
        let dir = tempfile::tempdir().unwrap();
        let record = dir.path().join("application-paths");
        std::fs::write(&record, "app 1 /app /closed /missing\ndamaged\n").unwrap();
        let mut tree = state_with(&Config::default(), &["/app", "/closed", "/other"]).tree;
        let closed = vec![Acl::new(perms::ALL, "sasl", "ann")];
        set_acl(&mut tree, "/closed", &closed);

        let warnings = close_open_znodes(&mut tree, &record, 5).unwrap();
        let [damaged, changed] = &warnings[..] else { panic!("{warnings:?}") };
        assert!(damaged.starts_with("skipping the damaged line 2 of"), "{damaged}");
        assert!(changed.contains("leaves /, /app, /zookeeper, /zookeeper/quota open"), "{changed}");
        assert_eq!(close_open_znodes(&mut tree, &record, 6).unwrap(), warnings[..1]);

        let read_only = vec![Acl::new(perms::READ, "world", "anyone")];
        for (path, acl, version) in [
            ("/", read_only.clone(), 1),
            ("/zookeeper/quota", read_only, 1),
            ("/app", vec![owner_entry("app")], 1),
            ("/missing", vec![owner_entry("app")], 0),
            ("/closed", closed, 1),
            ("/other", Acl::open(), 0),
        ] {
            let node = tree.node(tree.find(path).unwrap());
            assert_eq!(
                (tree.acls.list(node.acl), node.stat.aversion),
                (&acl[..], version),
                "{path}"
            );
        }
    }
}
