//! The tree of znodes: finding, reading, and the changes that a txn makes.
//!
//! Permissions, versions and quotas were checked when the txn was made. Changes follow Apache's
//! rules for replay, so a txn that a snapshot already holds may be applied again. Every change
//! updates the digest.

use std::collections::{BTreeMap, BTreeSet};

use zk_wire::{Code, Op, StatPersisted, Zxid, path};

use super::acl_table::AclTable;
use super::arena::Arena;
use super::compact::CompactSet;
use super::digest::{crc_of, digested, node_digest};
use super::index::PathIndex;
use super::quota::Quotas;
use super::slab::Slab;
use super::snapshot::Cursor;
use super::znode::{CONTAINER_OWNER, Kind, NIL, NULL_DATA, ROOT, Znode};
use crate::hash::hash;
use crate::txn::CreateTxn;

/// The tree.
#[derive(Debug)]
pub struct DataTree {
    pub(super) seed: u64,
    pub(super) nodes: Slab,
    pub(super) index: PathIndex,
    pub(super) arena: Arena,
    /// The lists that znodes name by number.
    pub acls: AclTable,
    pub(super) ephemerals: BTreeMap<i64, CompactSet>,
    pub(super) ephemeral_count: usize,
    /// Containers and TTL znodes.
    pub(super) reapable: BTreeSet<u32>,
    /// While a snapshot is loaded: the parents whose children are not in order.
    pub(super) unordered: BTreeSet<u32>,
    /// TTL znodes that it has ever held.
    pub(super) ttls_seen: u64,
    /// The quotas.
    pub quotas: Quotas,
    pub(super) digest: u64,
    pub(super) content_bytes: u64,
    /// The part of `content_bytes` that does not count toward the weight.
    pub(super) shared_path_bytes: u64,
    pub(super) emulate_353: bool,
    pub(super) cursor: Cursor,
    pub(super) last_zxid: Zxid,
    /// True while txns are applied that a fuzzy snapshot may hold already.
    pub replaying: bool,
}

impl DataTree {
    /// An empty tree without a root, for a loader.
    pub fn bare(seed: u64, emulate_353: bool) -> DataTree {
        DataTree {
            seed,
            nodes: Slab::default(),
            index: PathIndex::default(),
            arena: Arena::default(),
            acls: AclTable::default(),
            ephemerals: BTreeMap::new(),
            ephemeral_count: 0,
            reapable: BTreeSet::new(),
            unordered: BTreeSet::new(),
            ttls_seen: 0,
            quotas: Quotas::default(),
            digest: 0,
            content_bytes: 1,
            shared_path_bytes: 0,
            emulate_353,
            cursor: Cursor::default(),
            last_zxid: Zxid::ZERO,
            replaying: false,
        }
    }

    /// The tree of a fresh database: the root and the three reserved znodes.
    pub fn fresh(seed: u64, emulate_353: bool) -> DataTree {
        let mut tree = DataTree::bare(seed, emulate_353);
        let zero = StatPersisted::default();
        let mut config = Vec::new();
        let read = zk_wire::Acl::new(zk_wire::perms::READ, "world", "anyone");
        zk_wire::Acl::encode_list(&[read], &mut config);
        let config = tree.acls.intern(&config);
        let config_stat = StatPersisted { aversion: -1, ..zero };
        for (path, acl, stat) in [
            ("", super::acl_table::OPEN, zero),
            ("/zookeeper", super::acl_table::OPEN, zero),
            ("/zookeeper/quota", super::acl_table::OPEN, zero),
            ("/zookeeper/config", config, config_stat),
        ] {
            tree.load(path, Some(b""), acl, &stat).expect("parents come first");
        }
        tree
    }

    /// The zxid of the last txn applied.
    pub fn last_zxid(&self) -> Zxid {
        self.last_zxid
    }

    /// Records that a txn was applied completely.
    pub fn applied(&mut self, zxid: Zxid) {
        self.last_zxid = self.last_zxid.max(zxid);
    }

    /// The digest of the tree (version 2).
    pub fn digest(&self) -> u64 {
        self.digest
    }

    /// Znodes, the root once.
    pub fn len(&self) -> usize {
        self.nodes.len()
    }

    /// Never: there is a root.
    pub fn is_empty(&self) -> bool {
        self.nodes.is_empty()
    }

    /// Bytes of paths and data, as Apache counts `approximate_data_size`.
    pub fn content_bytes(&self) -> u64 {
        self.content_bytes
    }

    /// Frees memory that deleted ephemerals have needed.
    pub fn shrink(&mut self) {
        self.nodes.shrink();
    }

    /// Number of ephemeral znodes.
    pub fn ephemeral_count(&self) -> usize {
        self.ephemeral_count
    }

    /// The sessions that own ephemerals, ascending, with the numbers of those.
    pub fn owners(&self) -> impl Iterator<Item = (i64, impl Iterator<Item = u32> + '_)> + '_ {
        self.ephemerals.iter().map(|(session, set)| (*session, set.iter().map(|(n, _)| n)))
    }

    /// Containers and TTL znodes.
    pub fn reapable(&self) -> impl Iterator<Item = u32> + '_ {
        self.reapable.iter().copied()
    }

    /// A stat as a client sees it.
    #[inline]
    pub fn stat(&self, number: u32) -> zk_wire::Stat {
        let node = self.nodes.get(number);
        node.stat(self.kind_by(number, node.stat.ephemeral_owner))
    }

    /// A copy of a znode.
    #[inline(always)]
    pub fn node(&self, number: u32) -> Znode {
        self.nodes.get(number)
    }

    /// The name of a znode within its parent; the root has none.
    #[inline]
    pub fn name(&self, number: u32) -> &str {
        std::str::from_utf8(self.name_bytes(number)).expect("names are UTF-8")
    }

    /// The name as bytes, which saves the check that it is UTF-8.
    #[inline(always)]
    pub fn name_bytes(&self, number: u32) -> &[u8] {
        let (block, length) = self.nodes.name(number);
        self.arena.get(block, length)
    }

    /// The data of a znode.
    #[inline]
    pub fn data(&self, number: u32) -> Option<&[u8]> {
        let node = self.nodes.get(number);
        if node.data_length == NULL_DATA {
            return None;
        }
        Some(&self.arena.get(node.block, node.block_bytes())[node.name_length as usize..])
    }

    /// Name and data, which are adjacent in memory.
    pub(super) fn content(&self, number: u32) -> &[u8] {
        let node = self.nodes.get(number);
        self.arena.get(node.block, node.block_bytes())
    }

    /// The children of a znode, oldest first.
    pub fn children(&self, number: u32) -> impl Iterator<Item = u32> + '_ {
        let first = self.nodes.get(number).first_child;
        std::iter::successors(Some(first).filter(|n| *n != NIL), |n| {
            Some(self.nodes.slot(*n).next).filter(|n| *n != NIL)
        })
    }

    /// The path of a znode; the root is "/".
    pub fn path(&self, number: u32) -> String {
        if number == ROOT {
            return "/".to_owned();
        }
        let (mut chain, mut at) = (Vec::new(), number);
        while at != ROOT {
            chain.push(at);
            at = self.nodes.slot(at).parent;
        }
        let mut path = String::new();
        for at in chain.into_iter().rev() {
            path.push('/');
            path.push_str(self.name(at));
        }
        path
    }

    /// A path's hash in the tables of this crate.
    #[inline]
    pub fn hash(&self, path: &str) -> u64 {
        hash(self.seed, path.as_bytes())
    }

    /// Finds a znode. "" and "/" are the root.
    #[inline]
    pub fn find(&self, path: &str) -> Option<u32> {
        self.find_hashed(path, self.hash(path))
    }

    /// Finds a znode by path and the hash of it.
    #[inline]
    pub fn find_hashed(&self, path: &str, hash: u64) -> Option<u32> {
        if path.len() <= 1 {
            return matches!(path, "" | "/").then_some(ROOT);
        }
        self.index.find(hash, |number| self.has_path(number, path.as_bytes()))
    }

    /// Compares from the last component up: the ancestors are few and mostly in the cache.
    #[inline]
    fn has_path(&self, mut number: u32, path: &[u8]) -> bool {
        let mut rest = path;
        while number != ROOT {
            let name = self.name_bytes(number);
            match rest.split_at_checked(rest.len().wrapping_sub(name.len())) {
                Some(([above @ .., b'/'], last)) if is_same(last, name) => rest = above,
                _ => return false,
            }
            number = self.nodes.slot(number).parent;
        }
        rest.is_empty()
    }

    /// Inserts a znode of an Apache snapshot. Parents come first.
    pub fn load(
        &mut self,
        path: &str,
        data: Option<&[u8]>,
        acl: u32,
        stat: &StatPersisted,
    ) -> Result<u32, Code> {
        if path.is_empty() || path == "/" {
            if !self.nodes.is_empty() {
                return Err(Code::NODE_EXISTS);
            }
            return Ok(self.insert(NIL, "", "", data, acl, stat));
        }
        let parent = path::parent(path).and_then(|parent| self.find(parent));
        let parent = parent.ok_or(Code::NO_NODE)?;
        if self.find(path).is_some() {
            return Err(Code::NODE_EXISTS);
        }
        let number = self.insert(parent, path, path::name(path), data, acl, stat);
        self.note_order(number);
        Ok(number)
    }

    fn insert(
        &mut self,
        parent: u32,
        path: &str,
        name: &str,
        data: Option<&[u8]>,
        acl: u32,
        stat: &StatPersisted,
    ) -> u32 {
        let bytes = data.unwrap_or(&[]);
        let block = self.arena.alloc(name.len() + bytes.len());
        let content = self.arena.get_mut(block, name.len() + bytes.len());
        content[..name.len()].copy_from_slice(name.as_bytes());
        content[name.len()..].copy_from_slice(bytes);
        let node = Znode {
            block,
            name_length: name.len() as u32,
            data_length: data.map_or(NULL_DATA, |data| data.len() as u32),
            crc: crc_of(path, data),
            generation: self.cursor.generation(),
            ..Znode::alone(stat, parent, acl)
        };
        let number = self.nodes.insert(&node);
        if parent != NIL {
            self.index.insert(self.hash(path), number);
            self.link(parent, number);
        }
        self.enroll(number, &node, path.as_bytes());
        number
    }

    /// Adds a znode to the digest and to the tables beside the tree.
    #[inline]
    pub(super) fn enroll(&mut self, number: u32, node: &Znode, path: &[u8]) {
        if digested(path) {
            self.digest = self.digest.wrapping_add(node_digest(node.crc, &node.stat));
        }
        let (owner, acl, data_bytes) = (node.stat.ephemeral_owner, node.acl, node.data_bytes());
        match Kind::of(owner, self.emulate_353) {
            Kind::Persistent => {}
            Kind::Ephemeral(session) => {
                self.ephemerals.entry(session).or_default().add(number, 1);
                self.ephemeral_count += 1;
            }
            kind @ (Kind::Container | Kind::Ttl(_)) => {
                self.ttls_seen += u64::from(matches!(kind, Kind::Ttl(_)));
                self.reapable.insert(number);
            }
        }
        self.acls.hold(acl);
        self.content_bytes += (path.len() + data_bytes) as u64;
        self.shared_path_bytes += self.shared_path_bytes_of(node, path);
    }

    /// Changes a znode's fields; keeps the digest and lets a running snapshot take the old state.
    fn change(&mut self, number: u32, path: &str, change: impl FnOnce(&mut Znode)) {
        self.take_image(number);
        let mut node = self.nodes.get(number);
        let counts = digested(path);
        if counts {
            self.digest = self.digest.wrapping_sub(node_digest(node.crc, &node.stat));
        }
        change(&mut node);
        if counts {
            self.digest = self.digest.wrapping_add(node_digest(node.crc, &node.stat));
        }
        self.nodes.put(number, &node);
    }

    /// Applies a create. If on replay the znode exists, only its parent's stat and its ACL are
    /// corrected.
    pub fn create(
        &mut self,
        txn: &CreateTxn<'_>,
        session: i64,
        zxid: Zxid,
        time_ms: i64,
    ) -> Result<u32, Code> {
        let acl = self.acls.intern(txn.acl.bytes());
        let parent_path = path::parent(&txn.path).ok_or(Code::NO_NODE)?;
        let parent = self.find(parent_path).ok_or(Code::NO_NODE)?;
        let existing = self.find(&txn.path);
        if let Some(number) = existing {
            self.set_acl_number(number, acl);
        }
        let cversion = match txn.parent_cversion {
            -1 => self.nodes.get(parent).stat.cversion.wrapping_add(1),
            given => given,
        };
        if cversion > self.nodes.get(parent).stat.cversion {
            self.change(parent, parent_path, |node| {
                node.stat.cversion = cversion;
                node.stat.pzxid = node.stat.pzxid.max(zxid.0);
            });
        }
        if existing.is_some() {
            return Err(Code::NODE_EXISTS);
        }
        let ephemeral_owner = match txn.op {
            Op::CREATE_CONTAINER => CONTAINER_OWNER,
            Op::CREATE_TTL => Kind::ttl_owner(txn.ttl_ms.clamp(1, super::znode::TTL_MAX_MS)),
            _ if txn.ephemeral => session,
            _ => 0,
        };
        let stat = StatPersisted {
            czxid: zxid.0,
            mzxid: zxid.0,
            pzxid: zxid.0,
            ctime_ms: time_ms,
            mtime_ms: time_ms,
            ephemeral_owner,
            ..StatPersisted::default()
        };
        let name = path::name(&txn.path);
        let number = self.insert(parent, &txn.path, name, txn.data, acl, &stat);
        if txn.ephemeral {
            self.claim_one(number, session);
        }
        let bytes = txn.data.map_or(0, <[u8]>::len);
        self.quota_created(&txn.path);
        self.account(&txn.path, 1, bytes as i64);
        Ok(number)
    }

    /// Applies a delete, and returns the znode's ACL number. The parent changes also if the znode
    /// is missing.
    pub fn delete(&mut self, path: &str, zxid: Zxid) -> Result<u32, Code> {
        let parent_path = path::parent(path).ok_or(Code::NO_NODE)?;
        let parent = self.find(parent_path).ok_or(Code::NO_NODE)?;
        if zxid.0 > self.nodes.get(parent).stat.pzxid {
            self.change(parent, parent_path, |node| node.stat.pzxid = zxid.0);
        }
        let number = self.find(path).ok_or(Code::NO_NODE)?;
        if number == ROOT {
            // No server makes such a txn, but a log file may hold anything.
            return Err(Code::BAD_ARGUMENTS);
        }
        let children = self.nodes.get(number).children;
        if children > 0 {
            // A snapshot of Apache's may hold children that later txns create again.
            assert!(self.replaying, "a txn deletes a znode with {children} children");
            self.prune(number, path, zxid);
        }
        self.take_image(number);
        let node = self.nodes.get(number);
        if digested(path) {
            self.digest = self.digest.wrapping_sub(node_digest(node.crc, &node.stat));
        }
        let (owner, acl, block) = (node.stat.ephemeral_owner, node.acl, node.block);
        let (data_bytes, block_bytes) = (node.data_bytes(), node.block_bytes());
        match self.kind_by(number, owner) {
            Kind::Persistent => {}
            Kind::Ephemeral(session) => self.disown(session, number),
            Kind::Container | Kind::Ttl(_) => {
                self.reapable.remove(&number);
            }
        }
        self.acls.release(acl);
        self.index.remove(self.hash(path), number);
        self.unlink(number);
        self.arena.free(block, block_bytes);
        self.nodes.remove(number);
        self.content_bytes -= (path.len() + data_bytes) as u64;
        self.shared_path_bytes -= self.shared_path_bytes_of(&node, path.as_bytes());
        self.account(path, -1, -(data_bytes as i64));
        self.quota_deleted(path);
        Ok(acl)
    }

    /// Deletes what is below a znode, deepest first.
    fn prune(&mut self, number: u32, path: &str, zxid: Zxid) {
        let mut order: Vec<u32> = self.children(number).collect();
        let mut at = 0;
        while at < order.len() {
            let below: Vec<u32> = self.children(order[at]).collect();
            order.extend(below);
            at += 1;
        }
        for child in order.into_iter().rev() {
            let path = self.path(child);
            self.delete(&path, zxid).expect("the child was there just now");
        }
        debug_assert_eq!(self.find(path), Some(number));
    }

    fn disown(&mut self, session: i64, number: u32) {
        let set = self.ephemerals.get_mut(&session).expect("the owner of an ephemeral is known");
        set.remove(number, 1);
        if set.is_empty() {
            self.ephemerals.remove(&session);
        }
        self.ephemeral_count -= 1;
    }

    /// Applies a setData with the resulting version.
    pub fn set_data(
        &mut self,
        path: &str,
        data: Option<&[u8]>,
        version: i32,
        zxid: Zxid,
        time_ms: i64,
    ) -> Result<u32, Code> {
        let number = self.find(path).ok_or(Code::NO_NODE)?;
        let before = self.nodes.get(number).data_bytes();
        self.replace_data(number, path, data, |node| {
            node.stat.version = version;
            node.stat.mzxid = zxid.0;
            node.stat.mtime_ms = time_ms;
        });
        let bytes = data.map_or(0, <[u8]>::len);
        self.account(path, 0, bytes as i64 - before as i64);
        Ok(number)
    }

    /// Puts other data into a znode and changes its fields with it.
    pub(super) fn replace_data(
        &mut self,
        number: u32,
        path: &str,
        data: Option<&[u8]>,
        change: impl FnOnce(&mut Znode),
    ) {
        let crc = crc_of(path, data);
        let bytes = data.unwrap_or(&[]);
        self.take_image(number);
        let node = self.nodes.get(number);
        let name_length = node.name_length as usize;
        let (old, old_bytes, new_bytes) =
            (node.block, node.block_bytes(), name_length + bytes.len());
        let mut block = old;
        if !self.arena.same_size(old_bytes, new_bytes) {
            block = self.arena.alloc(new_bytes);
            let name = self.arena.get(old, name_length).to_vec();
            self.arena.get_mut(block, new_bytes)[..name_length].copy_from_slice(&name);
            self.arena.free(old, old_bytes);
        }
        self.arena.get_mut(block, new_bytes)[name_length..].copy_from_slice(bytes);
        self.content_bytes = self.content_bytes + new_bytes as u64 - old_bytes as u64;
        self.change(number, path, |node| {
            node.block = block;
            node.data_length = data.map_or(NULL_DATA, |data| data.len() as u32);
            node.crc = crc;
            change(node);
        });
    }

    /// Applies a setACL with the resulting version.
    pub fn set_acl(&mut self, path: &str, acl: &[u8], version: i32) -> Result<u32, Code> {
        let number = self.find(path).ok_or(Code::NO_NODE)?;
        let acl = self.acls.intern(acl);
        self.set_acl_number(number, acl);
        self.change(number, path, |node| node.stat.aversion = version);
        Ok(number)
    }

    fn set_acl_number(&mut self, number: u32, acl: u32) {
        self.take_image(number);
        let before = self.nodes.get(number);
        self.nodes.put(number, &Znode { acl, ..before });
        self.acls.hold(acl);
        self.acls.release(before.acl);
    }
}

/// Compares two names of one length. Most are so short that a call of `memcmp` would cost more.
#[inline(always)]
fn is_same(a: &[u8], b: &[u8]) -> bool {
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
    use super::*;

    /// Goal: a znode is not taken for one whose path has the same hash.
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
