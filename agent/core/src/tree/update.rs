//! Updates a single znode in place, keeping the tree digest and any running snapshot consistent.

use super::data_tree::DataTree;
use super::digest::{crc_of, is_digested, node_digest};
use super::znode::{NULL_DATA, Znode};

impl DataTree {
    /// Modifies a znode's metadata and updates the tree digest. A running snapshot still gets the
    /// znode's previous state.
    pub(super) fn change(&mut self, number: u32, path: &str, change: impl FnOnce(&mut Znode)) {
        self.save_for_snapshot(number);
        let mut node = self.nodes.get(number);
        let is_in_digest = is_digested(path);
        if is_in_digest {
            self.digest = self.digest.wrapping_sub(node_digest(node.crc, &node.stat));
        }
        change(&mut node);
        if is_in_digest {
            self.digest = self.digest.wrapping_add(node_digest(node.crc, &node.stat));
        }
        self.nodes.put(number, &node);
    }

    /// Replaces a znode's data, and applies `change` to its metadata in the same update.
    pub(super) fn replace_data(
        &mut self,
        number: u32,
        path: &str,
        data: Option<&[u8]>,
        change: impl FnOnce(&mut Znode),
    ) {
        let crc = crc_of(path, data);
        let bytes = data.unwrap_or(&[]);
        self.save_for_snapshot(number);
        let node = self.nodes.get(number);
        let name_length = node.name_length as usize;
        let old = node.block;
        let old_bytes = node.block_bytes();
        let new_bytes = name_length + bytes.len();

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
        self.pay_for_growth();
    }

    pub(super) fn set_acl_number(&mut self, number: u32, acl: u32) {
        self.save_for_snapshot(number);
        let before = self.nodes.get(number);
        self.nodes.put(number, &Znode { acl, ..before });
        self.acls.acquire(acl);
        self.acls.release(before.acl);
    }
}
