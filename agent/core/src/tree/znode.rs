//! The unpacked form of a znode's metadata, which is passed to and from the slab.
//!
//! A znode's name and data share one block in the arena. Siblings form a linked list, so a parent
//! needs no additional memory for each child.

use zk_wire::{Stat, StatPersisted};

use super::arena::BlockHandle;

/// The znode number of the root.
pub const ROOT: u32 = 0;
/// A znode number that refers to no znode.
pub const NIL: u32 = u32::MAX;
/// The `data_length` of a znode whose data is null.
pub const NULL_DATA: u32 = u32::MAX;

/// The `ephemeral_owner` of a container znode.
pub const CONTAINER_OWNER: i64 = i64::MIN;
/// The top byte of a TTL znode's `ephemeral_owner`.
const TTL_MARK: u64 = 0xff << 56;
/// The largest TTL that fits in the owner field.
pub const TTL_MAX_MS: i64 = (1 << 40) - 1;

/// A znode's kind, which is encoded in its owner.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ZnodeKind {
    /// The znode exists until a client deletes it.
    Persistent,
    /// The znode is deleted when the given session ends.
    Ephemeral(i64),
    /// The znode is deleted after its last child has been deleted.
    Container,
    /// The znode is deleted once it has no children and has not changed for this many milliseconds.
    Ttl(i64),
}

impl ZnodeKind {
    /// Decodes an owner field. With `emulate_353`, ZooKeeper 3.5.3's TTL encoding is accepted too.
    pub fn from_owner(owner: i64, emulate_353: bool) -> ZnodeKind {
        let bits = owner as u64;
        match owner {
            0 => ZnodeKind::Persistent,
            CONTAINER_OWNER => ZnodeKind::Container,
            _ if bits >> 40 == TTL_MARK >> 40 => ZnodeKind::Ttl((bits & 0xff_ffff_ffff) as i64),
            _ if emulate_353 && owner < 0 => ZnodeKind::Ttl((bits & 0xff_ffff_ffff) as i64),
            session => ZnodeKind::Ephemeral(session),
        }
    }

    /// Encodes a TTL as an owner field.
    pub fn ttl_owner(ttl_ms: i64) -> i64 {
        debug_assert!((1..=TTL_MAX_MS).contains(&ttl_ms));
        (TTL_MARK | ttl_ms as u64) as i64
    }
}

/// A znode's metadata and its links to other znodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Znode {
    /// The stat as it is stored in snapshots. Its owner field also encodes the [`ZnodeKind`].
    pub stat: StatPersisted,
    /// The position of the znode's ACL in the ACL table.
    pub acl: u32,
    pub parent: u32,
    /// The next sibling.
    pub next: u32,
    pub prev: u32,
    pub first_child: u32,
    pub children: u32,
    /// The arena block that contains the name, followed by the data.
    pub block: BlockHandle,
    pub name_length: u32,
    /// The data length, or `NULL_DATA` if the data is null.
    pub data_length: u32,
    /// The CRC-32 of the path and data, which is the first step of the znode's digest.
    pub crc: u32,
    /// The generation of the last snapshot that wrote this znode or began before it was created.
    pub generation: u8,
    pub live: bool,
}

impl Znode {
    /// Creates a znode with no name, data, siblings or children.
    #[inline]
    pub fn unlinked(stat: &StatPersisted, parent: u32, acl: u32) -> Znode {
        Znode {
            stat: *stat,
            acl,
            parent,
            next: NIL,
            prev: NIL,
            first_child: NIL,
            children: 0,
            block: BlockHandle::NONE,
            name_length: 0,
            data_length: NULL_DATA,
            crc: 0,
            generation: 0,
            live: true,
        }
    }

    /// Returns the data length, treating null data as empty.
    #[inline]
    pub fn data_bytes(&self) -> usize {
        if self.data_length == NULL_DATA { 0 } else { self.data_length as usize }
    }

    /// Returns the combined length of the name and data.
    #[inline]
    pub fn block_bytes(&self) -> usize {
        self.name_length as usize + self.data_bytes()
    }

    /// Returns the stat as it is stored in snapshots.
    #[inline]
    pub fn persisted(&self) -> StatPersisted {
        self.stat
    }

    /// Returns the stat in the form that is sent to clients.
    #[inline]
    pub fn stat(&self, kind: ZnodeKind) -> Stat {
        client_stat(&self.stat, self.data_bytes(), self.children, kind)
    }
}

/// Converts a stored stat to the form that is sent to clients.
#[inline]
pub fn client_stat(
    stored: &StatPersisted,
    data_bytes: usize,
    children: u32,
    kind: ZnodeKind,
) -> Stat {
    let ephemeral_owner = match kind {
        ZnodeKind::Ephemeral(session) => session,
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
