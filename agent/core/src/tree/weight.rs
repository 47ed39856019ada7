//! The tree's weight: an estimate from above of its memory, in bytes.
//!
//! Unlike the memory of the process, it is the same on every member and falls with each delete.

use super::data_tree::DataTree;

/// A wide slot, an entry of the index, and the rounding of a small block.
const ZNODE_BYTES: u64 = 136;

/// Estimates the memory of `znodes` znodes whose paths and data have `bytes` bytes. An eighth is added,
/// because the sizes of blocks are rounded up.
pub fn of(znodes: u64, bytes: u64) -> u64 {
    znodes * ZNODE_BYTES + bytes + bytes / 8
}

impl DataTree {
    /// The weight of all znodes and their ACLs.
    pub fn weight(&self) -> u64 {
        of(self.len() as u64, self.content_bytes()) + self.acls.weight()
    }
}
