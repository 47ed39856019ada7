//! The kind of each znode. Its owner decides, unless that is a session whose id looks like a TTL.

use std::collections::BTreeMap;

use super::data_tree::DataTree;
use super::znode::Kind;

impl DataTree {
    /// Kind of a znode.
    pub fn kind(&self, number: u32) -> Kind {
        self.kind_by(number, self.nodes.get(number).stat.ephemeral_owner)
    }

    /// A stat as a client sees it.
    #[inline]
    pub fn stat(&self, number: u32) -> zk_wire::Stat {
        let node = self.nodes.get(number);
        node.stat(self.kind_by(number, node.stat.ephemeral_owner))
    }

    /// Whether a number, which may be free by now, is that of an ephemeral of this session.
    pub fn is_ephemeral_of(&self, number: u32, session: i64) -> bool {
        self.node(number).live && self.kind(number) == Kind::Ephemeral(session)
    }

    /// Whether it has held a TTL znode since it was loaded.
    pub fn has_had_ttl(&self) -> bool {
        self.ttls_seen > 0
    }

    #[inline]
    pub(super) fn kind_by(&self, number: u32, owner: i64) -> Kind {
        match Kind::of(owner, self.emulate_353) {
            Kind::Ttl(_) if !self.reapable.contains(&number) => Kind::Ephemeral(owner),
            kind => kind,
        }
    }

    /// Gives the sessions of a snapshot their ephemerals where the owner looks like a TTL, as the session
    /// ids of Apache's server 255 can.
    pub fn claim(&mut self, sessions: &BTreeMap<i64, i32>) {
        let owners = self.reapable().map(|number| (number, self.node(number).stat.ephemeral_owner));
        let owned: Vec<_> = owners.filter(|(_, owner)| sessions.contains_key(owner)).collect();
        for (number, session) in owned {
            self.claim_one(number, session);
        }
    }

    pub(super) fn claim_one(&mut self, number: u32, session: i64) {
        if let Kind::Ttl(_) = self.kind_by(number, session) {
            self.reapable.remove(&number);
            self.ttls_seen -= 1;
            self.ephemerals.entry(session).or_default().add(number, 1);
            self.ephemeral_count += 1;
        }
    }
}
