//! Defines the interface through which stored data reaches the core's loader, a tool or a test.

use std::ops::Range;

use zk_core::LoadError;
use zk_core::tree::preallocation::PreallocatedChunks;
use zk_wire::{StatPersisted, Zxid};

/// Consecutive pieces of a zk-agent snapshot.
#[derive(Debug, Default)]
pub struct SnapshotBatch {
    /// The concatenated pieces.
    pub bytes: Vec<u8>,
    /// The range of each piece within `bytes`.
    pub pieces: Vec<Range<usize>>,
    /// Preallocated memory for the znodes in these pieces.
    pub preallocated: PreallocatedChunks,
}

/// Receives the state that is read from disk. The default methods ignore their input.
pub trait ReplayTarget {
    /// Receives the next pieces of a zk-agent snapshot.
    fn pieces(&mut self, _batch: &mut SnapshotBatch) -> Result<(), LoadError> {
        Ok(())
    }

    /// Receives a session from a ZooKeeper snapshot.
    fn session(&mut self, _id: i64, _timeout_ms: i32) {}

    /// Receives an entry from a ZooKeeper snapshot's ACL table. The list is a Jute `vector<ACL>`.
    fn acl(&mut self, _id: i64, _list: &[u8]) -> Result<(), LoadError> {
        Ok(())
    }

    /// Receives a znode from a ZooKeeper snapshot. Parents come before their children, and the root
    /// has an empty path.
    ///
    /// An ACL ID of -1 grants all permissions to `world:anyone`. Other IDs are defined by `acl` or
    /// by a later transaction.
    fn znode(
        &mut self,
        _path: &str,
        _data: Option<&[u8]>,
        _acl_id: i64,
        _stat: &StatPersisted,
    ) -> Result<(), LoadError> {
        Ok(())
    }

    /// Sets the zxid from which digests can be compared. A ZooKeeper snapshot may already include
    /// changes up to that zxid, so earlier digests do not match.
    fn compare_digests_from(&mut self, _zxid: Zxid) {}

    /// Signals the end of a snapshot in either format.
    fn snapshot_end(&mut self, _zxid: Zxid) -> Result<(), LoadError> {
        Ok(())
    }

    /// Discards everything received from a damaged snapshot, before an older one is tried.
    fn reset(&mut self) {}

    /// Receives the next transaction after the snapshot, including its header and digest.
    fn txn(&mut self, zxid: Zxid, bytes: &[u8]) -> Result<(), LoadError>;
}
