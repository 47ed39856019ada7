//! Preallocates memory for a tree that is being loaded.
//!
//! Page faults account for a third of the time needed to load a snapshot. The loader therefore only
//! reserves its next chunks, and the shell faults them in on another thread.

use super::arena::CHUNK_BYTES;
use super::chunked_table::CHUNK;
use super::data_tree::DataTree;
use super::slab::ZnodeSlot;

/// The maximum number of chunks of each kind to preallocate at once.
const CHUNKS_MAX: usize = 16;

/// Memory chunks for the arena and the slab, which are either all reserved or all initialized.
#[derive(Debug, Default)]
pub struct PreallocatedChunks {
    values: Vec<Vec<u8>>,
    slots: Vec<Vec<ZnodeSlot>>,
}

impl PreallocatedChunks {
    /// Initializes every chunk, which makes the kernel allocate its pages.
    pub fn fill(&mut self) {
        for chunk in &mut self.values {
            chunk.resize(CHUNK_BYTES, 0);
        }
        for chunk in &mut self.slots {
            chunk.resize(CHUNK, ZnodeSlot::FREE);
        }
    }
}

impl DataTree {
    /// Moves `chunks` into the tree and runs `load`. Then reserves as many new chunks as `load`
    /// used, which the caller must fill before the next call.
    pub fn with_preallocated<T>(
        &mut self,
        chunks: &mut PreallocatedChunks,
        load: impl FnOnce(&mut Self) -> T,
    ) -> T {
        for chunk in chunks.values.drain(..) {
            self.arena.add_preallocated(chunk);
        }
        for chunk in chunks.slots.drain(..) {
            self.nodes.add_preallocated(chunk);
        }

        let values_before = self.arena.chunks_in_use();
        let slots_before = self.nodes.chunks_in_use();
        let result = load(self);

        let values = (self.arena.chunks_in_use() - values_before).min(CHUNKS_MAX);
        let slots = (self.nodes.chunks_in_use() - slots_before).min(CHUNKS_MAX);
        // Packed chunks do not use preallocated memory, which must not pile up.
        let slots = slots.min(CHUNKS_MAX.saturating_sub(self.nodes.preallocated_count()));
        chunks.values.resize_with(values, || Vec::with_capacity(CHUNK_BYTES));
        chunks.slots.resize_with(slots, || Vec::with_capacity(CHUNK));
        result
    }

    /// Frees the preallocated chunks that were not used.
    pub(super) fn free_preallocated(&mut self) {
        self.arena.free_preallocated();
        self.nodes.free_preallocated();
    }
}

#[cfg(test)]
mod tests {
    use zk_wire::{StatPersisted, Zxid};

    use super::*;
    use crate::tree::acl_table::OPEN;
    use crate::tree::snapshot_assembly::SnapshotAssembler;

    /// Goal: preallocation does not affect the loaded tree, and leaves no unused memory behind.
    #[test]
    fn a_stock_is_used_and_its_rest_is_freed() {
        let mut tree = DataTree::fresh(1, false);
        let mut pieces = Vec::new();
        for number in 0..10_000 {
            let data = vec![number as u8; number % 100];
            tree.load(&format!("/{number}"), Some(&data), OPEN, &StatPersisted::default()).unwrap();
        }
        tree.snapshot_begin(std::iter::empty(), |piece| pieces.push(piece.to_vec()));
        let mut is_last = false;
        let mut piece = Vec::new();
        while !is_last {
            is_last = tree.snapshot_slice(300_000, &mut piece);
            pieces.push(std::mem::take(&mut piece));
        }
        tree.snapshot_end(&mut piece);
        pieces.push(piece);
        let mut copy = DataTree::empty(2, false);
        let mut assembly = SnapshotAssembler::default();
        let mut stock = PreallocatedChunks::default();
        let mut filled = (0, 0);
        for piece in &pieces {
            stock.fill();
            filled = (filled.0 + stock.values.len(), filled.1 + stock.slots.len());
            copy.with_preallocated(&mut stock, |copy| assembly.add_piece(copy, piece)).unwrap();
        }
        assert_eq!(filled, (tree.arena.chunks_in_use(), tree.nodes.chunks_in_use()));
        assert_eq!(copy.arena.bytes(), tree.arena.bytes());
        for path in (0..10_000).map(|number| format!("/{number}")) {
            assert_eq!(copy.data(copy.find(&path).unwrap()), tree.data(tree.find(&path).unwrap()));
        }
    }

    /// Goal: a high-numbered znode that is written first, because it changed during the snapshot,
    /// does not double the slab's memory.
    #[test]
    fn a_high_number_in_the_first_piece_reserves_little() {
        let mut tree = DataTree::fresh(1, false);
        let count = 2 * CHUNKS_MAX * CHUNK;
        for number in 1..=count {
            tree.load(&format!("/{number}"), None, OPEN, &StatPersisted::default()).unwrap();
        }
        let mut copy = DataTree::empty(2, false);
        let mut assembly = SnapshotAssembler::default();
        tree.snapshot_begin(std::iter::empty(), |piece| {
            assembly.add_piece(&mut copy, piece).unwrap()
        });
        tree.set_data(&format!("/{count}"), None, 1, Zxid(1), 0).unwrap();
        let mut stock = PreallocatedChunks::default();
        let mut piece = Vec::new();
        tree.snapshot_slice(1000, &mut piece);
        copy.with_preallocated(&mut stock, |copy| assembly.add_piece(copy, &piece)).unwrap();
        assert!(copy.nodes.slots() as usize > count && stock.slots.len() <= CHUNKS_MAX);
    }
}
