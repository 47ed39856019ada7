//! The tree's weight: an estimate from above of its memory, in bytes.
//!
//! Unlike the memory of the process, it is the same on every member and falls with each delete.

use super::data_tree::DataTree;

/// A wide slot, an entry of the index, and the rounding of a small block.
const ZNODE_BYTES: u64 = 136;

/// The weight of some znodes with so many bytes of paths and data. Blocks grow in eighths.
pub fn of(znodes: u64, bytes: u64) -> u64 {
    znodes * ZNODE_BYTES + bytes + bytes / 8
}

impl DataTree {
    /// The weight of all znodes and their ACLs.
    pub fn weight(&self) -> u64 {
        of(self.len() as u64, self.content_bytes()) + self.acls.weight()
    }
}
