//! Determines whether a znode is persistent, ephemeral, a container or a TTL znode.
//!
//! The kind is encoded in the znode's owner field, but some session IDs look like an encoded TTL.

use std::collections::BTreeMap;

use super::data_tree::DataTree;
use super::znode::ZnodeKind;

impl DataTree {
    pub fn kind(&self, number: u32) -> ZnodeKind {
        self.kind_with_owner(number, self.nodes.get(number).stat.ephemeral_owner)
    }

    /// Returns a znode's stat in the form that is sent to clients.
    #[inline]
    pub fn stat(&self, number: u32) -> zk_wire::Stat {
        let node = self.nodes.get(number);
        node.stat(self.kind_with_owner(number, node.stat.ephemeral_owner))
    }

    /// Returns whether `number` is an ephemeral znode of `session`. The slot may have been freed.
    pub fn is_ephemeral_of(&self, number: u32, session: i64) -> bool {
        self.node(number).live && self.kind(number) == ZnodeKind::Ephemeral(session)
    }

    /// Returns whether the tree has contained a TTL znode at any time since it was loaded.
    pub fn has_had_ttl(&self) -> bool {
        self.ttls_seen > 0
    }

    #[inline]
    pub(super) fn kind_with_owner(&self, number: u32, owner: i64) -> ZnodeKind {
        match ZnodeKind::from_owner(owner, self.emulate_353) {
            ZnodeKind::Ttl(_) if !self.reapable.contains(&number) => ZnodeKind::Ephemeral(owner),
            kind => kind,
        }
    }

    /// Reclassifies apparent TTL znodes as ephemeral if their owner is one of `sessions`. Session
    /// IDs issued by a ZooKeeper server with ID 255 can look like an encoded TTL.
    pub fn reclassify_ephemerals(&mut self, sessions: &BTreeMap<i64, i32>) {
        let owners = self.reapable().map(|number| (number, self.node(number).stat.ephemeral_owner));
        let owned: Vec<_> = owners.filter(|(_, owner)| sessions.contains_key(owner)).collect();
        for (number, session) in owned {
            self.reclassify_ephemeral(number, session);
        }
    }

    pub(super) fn reclassify_ephemeral(&mut self, number: u32, session: i64) {
        if let ZnodeKind::Ttl(_) = self.kind_with_owner(number, session) {
            self.reapable.remove(&number);
            self.ttls_seen -= 1;
            self.ephemerals.entry(session).or_default().add(number, 1);
            self.ephemeral_count += 1;
        }
    }
}
