//! A znode as a value: what the slab returns and takes.
//!
//! Name and data are one block of the arena. Siblings are chained, so that a child costs its parent
//! nothing.

use zk_wire::{Stat, StatPersisted};

use super::arena::Block;

/// Number of the root.
pub const ROOT: u32 = 0;
/// No znode.
pub const NIL: u32 = u32::MAX;
/// `data_length` of null data.
pub const NULL_DATA: u32 = u32::MAX;

/// `ephemeral_owner` of a container.
pub const CONTAINER_OWNER: i64 = i64::MIN;
/// Upper byte of the owner of a TTL znode.
const TTL_MARK: u64 = 0xff << 56;
/// Largest TTL in ms.
pub const TTL_MAX_MS: i64 = (1 << 40) - 1;

/// A znode's kind, which is encoded in its owner.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// It stays until a client deletes it.
    Persistent,
    /// Belongs to this session.
    Ephemeral(i64),
    /// It is deleted after its last child.
    Container,
    /// It is deleted when it has no children and was not changed for this many ms.
    Ttl(i64),
}

impl Kind {
    /// Reads an owner. `emulate_353` also takes the encoding of 3.5.3 for TTL.
    pub fn of(owner: i64, emulate_353: bool) -> Kind {
        let bits = owner as u64;
        match owner {
            0 => Kind::Persistent,
            CONTAINER_OWNER => Kind::Container,
            _ if bits >> 40 == TTL_MARK >> 40 => Kind::Ttl((bits & 0xff_ffff_ffff) as i64),
            _ if emulate_353 && owner < 0 => Kind::Ttl((bits & 0xff_ffff_ffff) as i64),
            session => Kind::Ephemeral(session),
        }
    }

    /// The owner of a TTL znode.
    pub fn ttl_owner(ttl_ms: i64) -> i64 {
        debug_assert!((1..=TTL_MAX_MS).contains(&ttl_ms));
        (TTL_MARK | ttl_ms as u64) as i64
    }
}

/// A znode.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Znode {
    /// The stat as snapshots and txns know it. Its owner may be a mark; see [`Kind`].
    pub stat: StatPersisted,
    /// Number in the ACL table.
    pub acl: u32,
    pub parent: u32,
    /// Next sibling.
    pub next: u32,
    pub prev: u32,
    pub first_child: u32,
    pub children: u32,
    /// Name, then data.
    pub block: Block,
    pub name_length: u32,
    /// `NULL_DATA` for null.
    pub data_length: u32,
    /// CRC-32 of path and data, from which the digest continues with the stat.
    pub crc: u32,
    /// Snapshot that has taken or need not take this znode.
    pub generation: u8,
    pub live: bool,
}

impl Znode {
    /// A live znode with this stat that is not linked to any other yet and has neither name nor data.
    #[inline]
    pub fn alone(stat: &StatPersisted, parent: u32, acl: u32) -> Znode {
        Znode {
            stat: *stat,
            acl,
            parent,
            next: NIL,
            prev: NIL,
            first_child: NIL,
            children: 0,
            block: Block::NONE,
            name_length: 0,
            data_length: NULL_DATA,
            crc: 0,
            generation: 0,
            live: true,
        }
    }

    /// Bytes of data; 0 for null.
    #[inline]
    pub fn data_bytes(&self) -> usize {
        if self.data_length == NULL_DATA { 0 } else { self.data_length as usize }
    }

    /// Bytes of the block.
    #[inline]
    pub fn block_bytes(&self) -> usize {
        self.name_length as usize + self.data_bytes()
    }

    /// The stat as snapshots and txns know it.
    #[inline]
    pub fn persisted(&self) -> StatPersisted {
        self.stat
    }

    /// The stat as a client sees it.
    #[inline]
    pub fn stat(&self, kind: Kind) -> Stat {
        client_stat(&self.stat, self.data_bytes(), self.children, kind)
    }
}

/// Makes a client's stat of a stored one.
#[inline]
pub fn client_stat(stored: &StatPersisted, data_bytes: usize, children: u32, kind: Kind) -> Stat {
    let ephemeral_owner = match kind {
        Kind::Ephemeral(session) => session,
        _ => 0,
    };
    Stat {
        czxid: stored.czxid,
        mzxid: stored.mzxid,
        ctime_ms: stored.ctime_ms,
        mtime_ms: stored.mtime_ms,
        version: stored.version,
        cversion: stored.cversion.wrapping_mul(2).wrapping_sub(children as i32),
        aversion: stored.aversion,
        ephemeral_owner,
        data_length: data_bytes as i32,
        num_children: children as i32,
        pzxid: stored.pzxid,
    }
}
