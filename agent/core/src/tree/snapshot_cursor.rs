//! Tracks the progress of a snapshot or of a database transfer to a learner.

use std::collections::VecDeque;

/// The maximum number of slots to scan for one slice. A byte limit alone is not enough, because
/// free slots produce no output.
pub(super) const SLICE_SLOTS_MAX: u32 = 1 << 16;
/// The size at which ACLs and saved znodes continue in another piece. A snapshot file limits the
/// size of each piece, and a leader must send each piece before the learner's timeout expires.
pub(super) const FULL_PIECE_BYTES: usize = 1 << 20;

/// The progress of the running snapshot or database transfer.
#[derive(Debug, Default)]
pub struct SnapshotCursor {
    pub(super) generation: u8,
    /// The oldest generation that any znode can have. The next generation must not equal it.
    pub(super) oldest: u8,
    pub(super) active: bool,
    /// Whether the output is a database transfer in ZooKeeper's format.
    pub(super) is_transfer: bool,
    pub(super) position: u32,
    pub(super) end: u32,
    pub(super) znodes_written: u32,
    /// The encoded previous states of znodes that changed before the cursor reached them.
    pub(super) saved_znodes: Vec<u8>,
    /// Earlier contents of `saved_znodes` that each fill a slice, oldest first.
    saved_pieces: VecDeque<Box<[u8]>>,
    /// The total size of `saved_pieces`.
    pub(super) saved_bytes: usize,
}

impl SnapshotCursor {
    /// Returns the generation of znodes that the running snapshot has written or must skip.
    pub fn generation(&self) -> u8 {
        self.generation
    }

    pub(super) fn push_piece(&mut self, piece: Vec<u8>) {
        self.saved_bytes += piece.len();
        self.saved_pieces.push_back(piece.into_boxed_slice());
    }

    pub(super) fn pop_piece(&mut self) -> Option<Box<[u8]>> {
        self.saved_pieces.pop_front().inspect(|piece| self.saved_bytes -= piece.len())
    }

    /// Deactivates the cursor. Every znode must have the current generation by now.
    pub(super) fn finish(&mut self) {
        self.active = false;
        self.oldest = self.generation;
        self.saved_znodes = Vec::new();
    }

    pub(super) fn begin(&mut self, end: u32, wire: bool) {
        assert!(!self.active, "a snapshot is already running");
        self.generation = self.generation.wrapping_add(1);
        self.active = true;
        self.is_transfer = wire;
        self.position = 0;
        self.end = end;
        self.znodes_written = 0;
    }
}
