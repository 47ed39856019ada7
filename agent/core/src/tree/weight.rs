//! Computes the tree's weight, a conservative estimate of its memory usage in bytes.
//!
//! Unlike the memory usage of the process, the weight is the same on every member and decreases
//! with every deletion.

use super::data_tree::DataTree;
use super::znode::{Znode, ZnodeKind};

/// The fixed cost of a znode: its slot, a wide entry, an index entry and block padding.
const ZNODE_BYTES: u64 = 136;
/// The bytes of a parent's path that its children are not charged for. Snapshots and transfers
/// buffer the full paths of some znodes, so anything beyond this length counts for each child.
const SHARED_PATH_BYTES_MAX: usize = 1024;

/// Estimates the memory of `znodes` znodes that are charged for `bytes` bytes of paths and data.
/// An eighth is added, because the sizes of blocks are rounded up.
pub fn of(znodes: u64, bytes: u64) -> u64 {
    znodes * ZNODE_BYTES + bytes + bytes / 8
}

/// Returns how many bytes of a znode's path do not count, because only its name is stored.
///
/// Two kinds of znodes count with their full paths. The paths of a session's ephemerals are copied
/// when they are listed or deleted, and the quota table stores paths from below `/zookeeper`.
pub fn shared_path_bytes(path: &[u8], name_bytes: usize, is_ephemeral: bool) -> usize {
    if is_ephemeral || path.starts_with(b"/zookeeper/") {
        return 0;
    }
    (path.len() - name_bytes).min(SHARED_PATH_BYTES_MAX)
}

impl DataTree {
    /// Returns the weight of all znodes and their ACLs.
    pub fn weight(&self) -> u64 {
        of(self.len() as u64, self.content_bytes - self.shared_path_bytes) + self.acls.weight()
    }

    /// Returns [`shared_path_bytes`] for a stored znode. The result is constant for its lifetime.
    #[inline]
    pub(super) fn shared_path_bytes_of(&self, node: &Znode, path: &[u8]) -> u64 {
        let kind = ZnodeKind::from_owner(node.stat.ephemeral_owner, self.emulate_353);
        let is_ephemeral = matches!(kind, ZnodeKind::Ephemeral(_));
        shared_path_bytes(path, node.name_length as usize, is_ephemeral) as u64
    }
}

#[cfg(test)]
mod tests {
    use zk_wire::{StatPersisted, Zxid};

    use super::*;
    use crate::tree::acl_table::OPEN;

    /// Returns the weight of one child of `parent`, and checks that deleting it frees that weight.
    fn child_weight(parent: &str, ephemeral_owner: i64) -> u64 {
        let mut tree = DataTree::fresh(1, false);
        tree.load(parent, None, OPEN, &StatPersisted::default()).unwrap();
        let before = tree.weight();
        let path = format!("{parent}/child-01");
        let stat = StatPersisted { ephemeral_owner, ..StatPersisted::default() };
        tree.load(&path, None, OPEN, &stat).unwrap();
        let added = tree.weight() - before;
        tree.delete(&path, Zxid(1)).unwrap();
        assert_eq!(tree.weight(), before);
        added
    }

    #[test]
    fn a_parent_path_counts_only_where_it_is_copied() {
        let parent = format!("/{}", "p".repeat(500));
        assert_eq!(child_weight(&parent, 0), child_weight("/p", 0));
        assert!(child_weight(&parent, 7) > of(1, 500));
        assert!(child_weight(&format!("/zookeeper/quota{parent}"), 0) > of(1, 500));
        assert!(child_weight(&format!("/{}", "p".repeat(100_000)), 0) > 100_000);
    }
}
