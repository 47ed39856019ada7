//! The interface between the files and the core's loader, which tools and tests replace.

use std::ops::Range;

use zk_core::tree::stock::Stock;
use zk_wire::{StatPersisted, Zxid};

/// Consecutive pieces of one of our snapshots.
#[derive(Debug, Default)]
pub struct Batch {
    /// All of them.
    pub bytes: Vec<u8>,
    /// Where each of them is in `bytes`.
    pub pieces: Vec<Range<usize>>,
    /// Memory for their znodes.
    pub stock: Stock,
}

/// Receives the state that is read from the files. A method that is not implemented ignores its
/// input. An error is one line about the invalid input.
pub trait Replay {
    /// The next pieces of one of our snapshots.
    fn pieces(&mut self, _batch: &mut Batch) -> Result<(), String> {
        Ok(())
    }

    /// A session of an Apache snapshot.
    fn session(&mut self, _id: i64, _timeout_ms: i32) {}

    /// An entry of the ACL table of an Apache snapshot; the list is a jute `vector<ACL>`.
    fn acl(&mut self, _id: i64, _list: &[u8]) -> Result<(), String> {
        Ok(())
    }

    /// A znode of an Apache snapshot, parents first; the root has the empty path. The ACL id is -1
    /// for `world:anyone` with all permissions; any other is defined by `acl` or by a later txn.
    fn znode(
        &mut self,
        _path: &str,
        _data: Option<&[u8]>,
        _acl_id: i64,
        _stat: &StatPersisted,
    ) -> Result<(), String> {
        Ok(())
    }

    /// An Apache snapshot may contain effects of txns up to this one, so earlier digests differ.
    fn compare_digests_from(&mut self, _zxid: Zxid) {}

    /// The snapshot, ours or Apache's, is complete.
    fn snapshot_end(&mut self, _zxid: Zxid) -> Result<(), String> {
        Ok(())
    }

    /// Discards everything: the snapshot was damaged, and an older one follows.
    fn reset(&mut self) {}

    /// The next txn after the snapshot: header, record and digest.
    fn txn(&mut self, zxid: Zxid, bytes: &[u8]) -> Result<(), String>;
}
