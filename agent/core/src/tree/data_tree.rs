//! The tree of znodes, and the methods that look up and read znodes.
//!
//! A znode is identified by its number, which is its position in the slab. The modules declared
//! after this one add further methods to [`DataTree`], including all that modify znodes.

use std::collections::{BTreeMap, BTreeSet};

use zk_wire::Zxid;

use super::acl_table::AclTable;
use super::arena::BlockArena;
use super::compact_set::CompactSet;
use super::index::PathIndex;
use super::quota_table::QuotaTable;
use super::slab::ZnodeSlab;
use super::snapshot_cursor::SnapshotCursor;
use super::znode::{NIL, NULL_DATA, ROOT, Znode};
use crate::hash::hash;

/// The in-memory tree of znodes, with its indexes and derived totals.
#[derive(Debug)]
pub struct DataTree {
    pub(super) seed: u64,
    pub(super) nodes: ZnodeSlab,
    pub(super) index: PathIndex,
    pub(super) arena: BlockArena,
    pub acls: AclTable,
    pub(super) ephemerals: BTreeMap<i64, CompactSet>,
    pub(super) ephemeral_count: usize,
    /// The container and TTL znodes, which the server may delete automatically.
    pub(super) reapable: BTreeSet<u32>,
    /// The parents whose children must be sorted after a snapshot has been loaded.
    pub(super) unordered: BTreeSet<u32>,
    /// The number of TTL znodes that this tree has ever contained.
    pub(super) ttls_seen: u64,
    pub quotas: QuotaTable,
    pub(super) digest: u64,
    pub(super) content_bytes: u64,
    /// The part of `content_bytes` that does not count toward the weight.
    pub(super) shared_path_bytes: u64,
    pub(super) emulate_353: bool,
    pub(super) cursor: SnapshotCursor,
    /// The next slot to check, if compaction is moving the blocks out of sparse chunks.
    pub(super) compaction_slot: Option<u32>,
    /// The lowest memory usage since a write last paid for its growth with compaction.
    pub(super) compacted_bytes: usize,
    pub(super) last_zxid: Zxid,
    /// Whether the transactions being applied may already be part of a fuzzy snapshot.
    pub replaying: bool,
}

impl DataTree {
    /// Creates a tree without any znodes, not even the root, for loading a snapshot.
    pub fn empty(seed: u64, emulate_353: bool) -> DataTree {
        DataTree {
            seed,
            nodes: ZnodeSlab::default(),
            index: PathIndex::default(),
            arena: BlockArena::default(),
            acls: AclTable::default(),
            ephemerals: BTreeMap::new(),
            ephemeral_count: 0,
            reapable: BTreeSet::new(),
            unordered: BTreeSet::new(),
            ttls_seen: 0,
            quotas: QuotaTable::default(),
            digest: 0,
            content_bytes: 1,
            shared_path_bytes: 0,
            emulate_353,
            cursor: SnapshotCursor::default(),
            compaction_slot: None,
            compacted_bytes: 0,
            last_zxid: Zxid::ZERO,
            replaying: false,
        }
    }

    /// Returns the zxid of the last applied transaction.
    pub fn last_zxid(&self) -> Zxid {
        self.last_zxid
    }

    /// Records that a transaction has been fully applied.
    pub fn mark_applied(&mut self, zxid: Zxid) {
        self.last_zxid = self.last_zxid.max(zxid);
    }

    /// Returns the tree digest, as defined by ZooKeeper's digest version 2.
    pub fn digest(&self) -> u64 {
        self.digest
    }

    /// Returns the number of znodes. Unlike ZooKeeper, this counts the root only once.
    pub fn len(&self) -> usize {
        self.nodes.len()
    }

    pub fn is_empty(&self) -> bool {
        self.nodes.is_empty()
    }

    /// Returns the total size of all paths and data, matching ZooKeeper's `approximate_data_size`.
    pub fn content_bytes(&self) -> u64 {
        self.content_bytes
    }

    pub fn ephemeral_count(&self) -> usize {
        self.ephemeral_count
    }

    /// Iterates over the ephemeral znodes, grouped by session in ascending order of session ID.
    pub fn ephemerals_by_session(
        &self,
    ) -> impl Iterator<Item = (i64, impl Iterator<Item = u32> + '_)> + '_ {
        self.ephemerals
            .iter()
            .map(|(session, set)| (*session, set.iter().map(|(number, _)| number)))
    }

    /// Iterates over the container and TTL znodes.
    pub fn reapable(&self) -> impl Iterator<Item = u32> + '_ {
        self.reapable.iter().copied()
    }

    /// Returns a copy of a znode's metadata.
    #[inline(always)]
    pub fn node(&self, number: u32) -> Znode {
        self.nodes.get(number)
    }

    /// Returns the last component of a znode's path. The root's name is empty.
    #[inline]
    pub fn name(&self, number: u32) -> &str {
        std::str::from_utf8(self.name_bytes(number)).expect("names are UTF-8")
    }

    /// Returns a znode's name as bytes, which avoids UTF-8 validation.
    #[inline(always)]
    pub fn name_bytes(&self, number: u32) -> &[u8] {
        let (block, length) = self.nodes.name(number);
        self.arena.get(block, length)
    }

    /// Returns a znode's data, or `None` if the data is null.
    #[inline]
    pub fn data(&self, number: u32) -> Option<&[u8]> {
        let node = self.nodes.get(number);
        if node.data_length == NULL_DATA {
            return None;
        }
        Some(&self.arena.get(node.block, node.block_bytes())[node.name_length as usize..])
    }

    /// Returns a znode's name followed by its data.
    pub(super) fn content(&self, number: u32) -> &[u8] {
        let node = self.nodes.get(number);
        self.arena.get(node.block, node.block_bytes())
    }

    /// Iterates over a znode's children, oldest first.
    pub fn children(&self, number: u32) -> impl Iterator<Item = u32> + '_ {
        let first = self.nodes.get(number).first_child;
        std::iter::successors(Some(first).filter(|child| *child != NIL), |child| {
            Some(self.nodes.slot(*child).next).filter(|child| *child != NIL)
        })
    }

    /// Iterates over the ACLs of a znode and its ancestors, excluding the root. These are the ACLs
    /// that can restrict the znode's children. The root's parent, `NIL`, has none.
    #[inline]
    pub fn acls_upward(&self, mut number: u32) -> impl Iterator<Item = u32> + '_ {
        std::iter::from_fn(move || {
            if number == ROOT || number == NIL {
                return None;
            }
            let node = self.nodes.get(number);
            number = node.parent;
            Some(node.acl)
        })
    }

    /// Builds the full path of a znode. The root's path is `/`.
    pub fn path(&self, number: u32) -> String {
        if number == ROOT {
            return "/".to_owned();
        }
        let mut chain = Vec::new();
        let mut current = number;
        while current != ROOT {
            chain.push(current);
            current = self.nodes.slot(current).parent;
        }
        let mut path = String::new();
        for current in chain.into_iter().rev() {
            path.push('/');
            path.push_str(self.name(current));
        }
        path
    }

    /// Hashes a path with this tree's seed.
    #[inline]
    pub fn hash(&self, path: &str) -> u64 {
        hash(self.seed, path.as_bytes())
    }

    /// Looks up a znode by path. Both `/` and the empty path refer to the root.
    #[inline]
    pub fn find(&self, path: &str) -> Option<u32> {
        self.find_hashed(path, self.hash(path))
    }

    /// Looks up a znode using a path hash that the caller has already computed.
    #[inline]
    pub fn find_hashed(&self, path: &str, hash: u64) -> Option<u32> {
        if path.len() <= 1 {
            return matches!(path, "" | "/").then_some(ROOT);
        }
        self.index.find(hash, |number| self.has_path(number, path.as_bytes()))
    }

    /// Returns whether a znode has this path, comparing components from last to first. This is
    /// cheap because a znode has few ancestors, and they are usually in the CPU cache.
    #[inline]
    fn has_path(&self, mut number: u32, path: &[u8]) -> bool {
        let mut rest = path;
        while number != ROOT {
            let name = self.name_bytes(number);
            match rest.split_at_checked(rest.len().wrapping_sub(name.len())) {
                Some(([parent_path @ .., b'/'], last)) if names_equal(last, name) => {
                    rest = parent_path
                }
                _ => return false,
            }
            number = self.nodes.slot(number).parent;
        }
        rest.is_empty()
    }
}

/// Compares two names of equal length. Most names are short enough for an inline comparison to be
/// faster than calling `memcmp`.
#[inline(always)]
fn names_equal(a: &[u8], b: &[u8]) -> bool {
    fn ends<const N: usize>(a: &[u8], b: &[u8]) -> bool {
        a.first_chunk::<N>() == b.first_chunk() && a.last_chunk::<N>() == b.last_chunk()
    }
    match a.len() {
        8..=16 => ends::<8>(a, b),
        4..=7 => ends::<4>(a, b),
        2..=3 => ends::<2>(a, b),
        _ => a == b,
    }
}

#[cfg(test)]
mod tests {
    use zk_wire::StatPersisted;

    use super::*;

    /// Goal: a hash collision cannot make a lookup return the wrong znode.
    #[test]
    fn every_byte_of_a_path_is_compared() {
        let mut tree = DataTree::fresh(1, false);
        for length in (1..20).chain(254..257) {
            let path = format!("/zookeeper/{}", "n".repeat(length));
            let number = tree.load(&path, None, 0, &StatPersisted::default()).unwrap();
            assert!(tree.has_path(number, path.as_bytes()));
            for at in 0..path.len() {
                let mut other = path.clone().into_bytes();
                assert!(!tree.has_path(number, &other[at + 1..]));
                other[at] = b'x';
                assert!(!tree.has_path(number, &other), "{at} of {path}");
            }
        }
    }
}
