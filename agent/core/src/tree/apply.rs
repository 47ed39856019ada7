//! Applies transactions to the tree, and inserts the znodes of a ZooKeeper snapshot.
//!
//! Permissions, versions and quotas were already checked when the transaction was prepared.
//! Changes follow ZooKeeper's replay rules, so it is safe to apply a transaction that a snapshot
//! already contains. Every change updates the tree digest.

use zk_wire::{Code, Op, StatPersisted, Zxid, path};

use super::data_tree::DataTree;
use super::digest::{crc_of, is_digested, node_digest};
use super::znode::{CONTAINER_OWNER, NIL, NULL_DATA, ROOT, Znode, ZnodeKind};
use crate::txn::CreateTxn;

impl DataTree {
    /// Creates the tree of a new database, with the root and the three reserved znodes.
    pub fn fresh(seed: u64, emulate_353: bool) -> DataTree {
        let mut tree = DataTree::empty(seed, emulate_353);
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
            tree.load(path, Some(b""), acl, &stat).expect("parents are inserted first");
        }
        tree
    }

    /// Inserts a znode from a ZooKeeper snapshot. Its parent must already exist.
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
            ..Znode::unlinked(stat, parent, acl)
        };

        let number = self.nodes.insert(&node);
        if parent != NIL {
            self.index.insert(self.hash(path), number);
            self.link(parent, number);
        }
        self.register_znode(number, &node, path.as_bytes());
        self.pay_for_growth();
        number
    }

    /// Adds a znode to the tree digest, the size totals and the auxiliary tables.
    #[inline]
    pub(super) fn register_znode(&mut self, number: u32, node: &Znode, path: &[u8]) {
        if is_digested(path) {
            self.digest = self.digest.wrapping_add(node_digest(node.crc, &node.stat));
        }
        match ZnodeKind::from_owner(node.stat.ephemeral_owner, self.emulate_353) {
            ZnodeKind::Persistent => {}
            ZnodeKind::Ephemeral(session) => {
                self.ephemerals.entry(session).or_default().add(number, 1);
                self.ephemeral_count += 1;
            }
            kind @ (ZnodeKind::Container | ZnodeKind::Ttl(_)) => {
                self.ttls_seen += u64::from(matches!(kind, ZnodeKind::Ttl(_)));
                self.reapable.insert(number);
            }
        }
        self.acls.acquire(node.acl);
        self.content_bytes += (path.len() + node.data_bytes()) as u64;
        self.shared_path_bytes += self.shared_path_bytes_of(node, path);
    }

    /// Applies a create transaction. If the znode already exists, which can happen during replay,
    /// only its ACL and its parent's stat are updated.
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
            Op::CREATE_TTL => ZnodeKind::ttl_owner(txn.ttl_ms.clamp(1, super::znode::TTL_MAX_MS)),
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
            self.reclassify_ephemeral(number, session);
        }

        let bytes = txn.data.map_or(0, <[u8]>::len);
        self.quota_created(&txn.path);
        self.adjust_quota_usage(&txn.path, 1, bytes as i64);
        Ok(number)
    }

    /// Applies a delete transaction and returns the deleted znode's ACL number. The parent's stat
    /// is updated even if the znode does not exist.
    pub fn delete(&mut self, path: &str, zxid: Zxid) -> Result<u32, Code> {
        let parent_path = path::parent(path).ok_or(Code::NO_NODE)?;
        let parent = self.find(parent_path).ok_or(Code::NO_NODE)?;
        if zxid.0 > self.nodes.get(parent).stat.pzxid {
            self.change(parent, parent_path, |node| node.stat.pzxid = zxid.0);
        }

        let number = self.find(path).ok_or(Code::NO_NODE)?;
        if number == ROOT {
            // No server generates this transaction, but a log file is untrusted input.
            return Err(Code::BAD_ARGUMENTS);
        }
        let children = self.nodes.get(number).children;
        if children > 0 {
            // A fuzzy ZooKeeper snapshot may contain children that later transactions create.
            assert!(self.replaying, "a transaction deletes a znode that has {children} children");
            self.delete_descendants(number, path, zxid);
        }

        self.save_for_snapshot(number);
        let node = self.nodes.get(number);
        if is_digested(path) {
            self.digest = self.digest.wrapping_sub(node_digest(node.crc, &node.stat));
        }
        let data_bytes = node.data_bytes();
        match self.kind_with_owner(number, node.stat.ephemeral_owner) {
            ZnodeKind::Persistent => {}
            ZnodeKind::Ephemeral(session) => self.disown(session, number),
            ZnodeKind::Container | ZnodeKind::Ttl(_) => {
                self.reapable.remove(&number);
            }
        }
        self.acls.release(node.acl);
        self.index.remove(self.hash(path), number);
        self.unlink(number);
        self.arena.free(node.block, node.block_bytes());
        self.nodes.remove(number);

        self.content_bytes -= (path.len() + data_bytes) as u64;
        self.shared_path_bytes -= self.shared_path_bytes_of(&node, path.as_bytes());
        self.adjust_quota_usage(path, -1, -(data_bytes as i64));
        self.quota_deleted(path);
        self.pay_for_growth();
        Ok(node.acl)
    }

    /// Deletes all descendants of a znode, deepest first.
    fn delete_descendants(&mut self, number: u32, path: &str, zxid: Zxid) {
        let mut descendants: Vec<u32> = self.children(number).collect();
        let mut index = 0;
        while index < descendants.len() {
            let children: Vec<u32> = self.children(descendants[index]).collect();
            descendants.extend(children);
            index += 1;
        }
        for child in descendants.into_iter().rev() {
            let path = self.path(child);
            self.delete(&path, zxid).expect("each descendant is deleted only once");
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

    /// Applies a setData transaction. `version` is the znode's version after the change.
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
        self.adjust_quota_usage(path, 0, bytes as i64 - before as i64);
        Ok(number)
    }

    /// Applies a setACL transaction. `version` is the ACL version after the change.
    pub fn set_acl(&mut self, path: &str, acl: &[u8], version: i32) -> Result<u32, Code> {
        let number = self.find(path).ok_or(Code::NO_NODE)?;
        let acl = self.acls.intern(acl);
        self.set_acl_number(number, acl);
        self.change(number, path, |node| node.stat.aversion = version);
        Ok(number)
    }
}
