//! Encodes and decodes znode metadata, both as it is sent to clients and as it is stored in
//! snapshots.

use crate::jute::{Reader, Result};

/// A znode's metadata, as reported to clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub struct Stat {
    /// The zxid of the transaction that created the znode.
    pub czxid: i64,
    /// The zxid of the transaction that last changed the data.
    pub mzxid: i64,
    /// The creation time, in milliseconds since the Unix epoch.
    pub ctime_ms: i64,
    /// The time of the last data change, in milliseconds since the Unix epoch.
    pub mtime_ms: i64,
    /// The number of times that the data has changed.
    pub version: i32,
    /// The number of times that a child was created or deleted, computed as `2 * creations -
    /// num_children`.
    pub cversion: i32,
    /// The number of times that the ACL has changed.
    pub aversion: i32,
    /// The ID of the owning session if the znode is ephemeral, and 0 otherwise.
    pub ephemeral_owner: i64,
    /// The size of the data in bytes, or 0 if the data is null.
    pub data_length: i32,
    /// The number of direct children.
    pub num_children: i32,
    /// The zxid of the transaction that last created or deleted a child.
    pub pzxid: i64,
}

impl Stat {
    /// The size of an encoded stat.
    pub const BYTES: usize = 68;

    /// Appends the stat to `out` in its wire format.
    #[inline]
    pub fn encode(&self, out: &mut Vec<u8>) {
        let mut bytes = [0u8; Stat::BYTES];
        bytes[0..8].copy_from_slice(&self.czxid.to_be_bytes());
        bytes[8..16].copy_from_slice(&self.mzxid.to_be_bytes());
        bytes[16..24].copy_from_slice(&self.ctime_ms.to_be_bytes());
        bytes[24..32].copy_from_slice(&self.mtime_ms.to_be_bytes());
        bytes[32..36].copy_from_slice(&self.version.to_be_bytes());
        bytes[36..40].copy_from_slice(&self.cversion.to_be_bytes());
        bytes[40..44].copy_from_slice(&self.aversion.to_be_bytes());
        bytes[44..52].copy_from_slice(&self.ephemeral_owner.to_be_bytes());
        bytes[52..56].copy_from_slice(&self.data_length.to_be_bytes());
        bytes[56..60].copy_from_slice(&self.num_children.to_be_bytes());
        bytes[60..68].copy_from_slice(&self.pzxid.to_be_bytes());
        out.extend_from_slice(&bytes);
    }

    /// Decodes a stat from its wire format.
    pub fn decode(reader: &mut Reader<'_>) -> Result<Stat> {
        Ok(Stat {
            czxid: reader.long("Stat.czxid")?,
            mzxid: reader.long("Stat.mzxid")?,
            ctime_ms: reader.long("Stat.ctime")?,
            mtime_ms: reader.long("Stat.mtime")?,
            version: reader.int("Stat.version")?,
            cversion: reader.int("Stat.cversion")?,
            aversion: reader.int("Stat.aversion")?,
            ephemeral_owner: reader.long("Stat.ephemeralOwner")?,
            data_length: reader.int("Stat.dataLength")?,
            num_children: reader.int("Stat.numChildren")?,
            pzxid: reader.long("Stat.pzxid")?,
        })
    }
}

/// A znode's metadata, as stored in a snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub struct StatPersisted {
    /// The zxid of the transaction that created the znode.
    pub czxid: i64,
    /// The zxid of the transaction that last changed the data.
    pub mzxid: i64,
    /// The creation time, in milliseconds since the Unix epoch.
    pub ctime_ms: i64,
    /// The time of the last data change, in milliseconds since the Unix epoch.
    pub mtime_ms: i64,
    /// The number of times that the data has changed.
    pub version: i32,
    /// The number of children ever created. Unlike [`Stat::cversion`], this does not count
    /// deletions.
    pub cversion: i32,
    /// The number of times that the ACL has changed.
    pub aversion: i32,
    /// The owning session's ID, a marker for a container or TTL znode, or 0 for any other znode.
    pub ephemeral_owner: i64,
    /// The zxid of the transaction that last created or deleted a child.
    pub pzxid: i64,
}

impl StatPersisted {
    /// The size of an encoded stat in a snapshot.
    pub const BYTES: usize = 60;

    #[inline]
    pub fn encode(&self, out: &mut Vec<u8>) {
        let mut bytes = [0u8; StatPersisted::BYTES];
        bytes[0..8].copy_from_slice(&self.czxid.to_be_bytes());
        bytes[8..16].copy_from_slice(&self.mzxid.to_be_bytes());
        bytes[16..24].copy_from_slice(&self.ctime_ms.to_be_bytes());
        bytes[24..32].copy_from_slice(&self.mtime_ms.to_be_bytes());
        bytes[32..36].copy_from_slice(&self.version.to_be_bytes());
        bytes[36..40].copy_from_slice(&self.cversion.to_be_bytes());
        bytes[40..44].copy_from_slice(&self.aversion.to_be_bytes());
        bytes[44..52].copy_from_slice(&self.ephemeral_owner.to_be_bytes());
        bytes[52..60].copy_from_slice(&self.pzxid.to_be_bytes());
        out.extend_from_slice(&bytes);
    }

    pub fn decode(reader: &mut Reader<'_>) -> Result<StatPersisted> {
        Ok(StatPersisted::from_bytes(&reader.take("StatPersisted")?))
    }

    /// Decodes the bytes written by [`Self::encode`].
    #[inline]
    pub fn from_bytes(bytes: &[u8; StatPersisted::BYTES]) -> StatPersisted {
        let long = |offset: usize| {
            i64::from_be_bytes(*bytes[offset..].first_chunk().expect("the field is in bounds"))
        };
        let int = |offset: usize| {
            i32::from_be_bytes(*bytes[offset..].first_chunk().expect("the field is in bounds"))
        };
        StatPersisted {
            czxid: long(0),
            mzxid: long(8),
            ctime_ms: long(16),
            mtime_ms: long(24),
            version: int(32),
            cversion: int(36),
            aversion: int(40),
            ephemeral_owner: long(44),
            pzxid: long(52),
        }
    }
}
