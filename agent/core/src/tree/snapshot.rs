//! Takes a consistent snapshot at one zxid while the tree continues to change.
//!
//! A cursor scans the tree's slots one slice at a time. If a znode is about to change before the
//! cursor reaches it, its old state is written immediately. New znodes are skipped. Each znode is
//! therefore written exactly once, as it was when the snapshot began. To track this, every znode
//! stores the one-byte generation of the last snapshot that covered it.
//!
//! ```text
//! piece  = tag u8, records to the end of the piece
//! 'H'      format u32 (1), zxid i64, digest u64, slots u32, znodes u32
//! 'S'      { session i64, timeout_ms i32 }*
//! 'A'      { number u32, length u32, jute vector<ACL> }*
//! 'N'      { number, parent, acl, crc, name length, data length u32 (-1 null),
//!            stat (60 bytes), name, data }*
//! 'E'      znodes u32
//! ```

use zk_wire::{StatPersisted, Writer, Zxid};

use super::data_tree::DataTree;
use super::snapshot_cursor::{FULL_PIECE_BYTES, SLICE_SLOTS_MAX};
use super::znode::Znode;

pub(super) const FORMAT: i32 = 1;
/// The size of the fixed part of a znode record, which precedes the name.
pub(super) const FIXED_BYTES: usize = 24 + StatPersisted::BYTES;

impl DataTree {
    /// Starts a snapshot of the current state, passing the header, sessions and ACLs to `emit`.
    pub fn snapshot_begin(
        &mut self,
        sessions: impl Iterator<Item = (i64, i32)>,
        mut emit: impl FnMut(&[u8]),
    ) -> Zxid {
        self.cursor.begin(self.nodes.slots(), false);

        let mut piece = vec![b'H'];
        piece.put_int(FORMAT);
        piece.put_long(self.last_zxid.0);
        piece.put_long(self.digest as i64);
        piece.put_int(self.nodes.slots() as i32);
        piece.put_int(self.nodes.len() as i32);
        emit(&piece);

        piece.clear();
        piece.push(b'S');
        for (session, timeout_ms) in sessions {
            piece.put_long(session);
            piece.put_int(timeout_ms);
        }
        emit(&piece);

        piece.clear();
        piece.push(b'A');
        for (number, bytes) in self.acls.iter() {
            if piece.len() >= FULL_PIECE_BYTES {
                emit(&piece);
                piece.clear();
                piece.push(b'A');
            }
            piece.put_int(number as i32);
            piece.put_buffer(Some(bytes));
        }
        emit(&piece);
        self.last_zxid
    }

    /// Returns whether a snapshot or a database transfer is in progress.
    pub fn is_snapshot_running(&self) -> bool {
        self.cursor.active
    }

    /// Returns the size of the previous states that the running snapshot has yet to write.
    #[inline]
    pub fn saved_bytes(&self) -> usize {
        self.cursor.saved_bytes
    }

    /// Cancels the running snapshot or database transfer.
    pub fn snapshot_abort(&mut self) {
        self.cursor.active = false;
        self.cursor.saved_znodes = Vec::new();
        while self.cursor.pop_piece().is_some() {}
        // Znodes that the cursor did not reach keep their older generations. After 255 consecutive
        // aborts, the counter would wrap around to one of those generations, so only then do we
        // have to update every slot.
        if self.cursor.generation.wrapping_add(1) == self.cursor.oldest {
            for number in 0..self.nodes.slots() {
                if self.nodes.slot(number).is_live() {
                    self.nodes.slot_mut(number).generation = self.cursor.generation;
                }
            }
            self.cursor.finish();
        }
    }

    /// Writes up to roughly `bytes_max` more bytes to `out`. Returns `true` for the last slice.
    ///
    /// Saved znodes come first, and can enlarge the slice to about `FULL_PIECE_BYTES`.
    pub fn snapshot_slice(&mut self, bytes_max: usize, out: &mut Vec<u8>) -> bool {
        assert!(self.cursor.active && !self.cursor.is_transfer, "no snapshot is running");
        let start = out.len();
        out.push(b'N');
        if let Some(piece) = self.cursor.pop_piece() {
            out.extend_from_slice(&piece);
            return false;
        }
        out.append(&mut self.cursor.saved_znodes);

        let generation = self.cursor.generation;
        let end = self.cursor.end.min(self.cursor.position.saturating_add(SLICE_SLOTS_MAX));
        while self.cursor.position < end && out.len() - start < bytes_max {
            let number = self.cursor.position;
            self.cursor.position += 1;
            let slot = self.nodes.slot(number);
            if slot.is_live() && slot.generation != generation {
                encode(number, &self.nodes.get(number), self.content(number), out);
                self.nodes.slot_mut(number).generation = generation;
                self.cursor.znodes_written += 1;
            }
        }
        self.cursor.position == self.cursor.end
    }

    /// Writes the end piece. Must be called immediately after the last slice.
    pub fn snapshot_end(&mut self, out: &mut Vec<u8>) {
        assert!(
            self.cursor.active && self.cursor.saved_znodes.is_empty(),
            "the snapshot is not running or has unwritten znodes"
        );
        self.cursor.finish();
        out.push(b'E');
        out.put_int(self.cursor.znodes_written as i32);
    }

    /// Saves a znode's state for the running snapshot. Must be called before the znode changes.
    #[inline]
    pub(super) fn save_for_snapshot(&mut self, number: u32) {
        if self.cursor.active && self.nodes.slot(number).generation != self.cursor.generation {
            let mut images = std::mem::take(&mut self.cursor.saved_znodes);
            if images.len() >= FULL_PIECE_BYTES {
                self.cursor.push_piece(std::mem::take(&mut images));
            }
            if self.cursor.is_transfer {
                self.put_with_parents(number, &mut images);
                self.cursor.saved_znodes = images;
                return;
            }
            encode(number, &self.nodes.get(number), self.content(number), &mut images);
            self.cursor.saved_znodes = images;
            self.cursor.znodes_written += 1;
            self.nodes.slot_mut(number).generation = self.cursor.generation;
        }
    }
}

fn encode(number: u32, node: &Znode, content: &[u8], out: &mut Vec<u8>) {
    let words = [number, node.parent, node.acl, node.crc, node.name_length, node.data_length];
    out.extend_from_slice(words.map(u32::to_be_bytes).as_flattened());
    node.persisted().encode(out);
    out.extend_from_slice(content);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tree::acl_table::OPEN;
    use crate::tree::snapshot_assembly::SnapshotAssembler;

    fn tree_of(znodes: u32) -> DataTree {
        let mut tree = DataTree::fresh(1, false);
        for number in 0..znodes {
            tree.load(&format!("/{number}"), None, OPEN, &StatPersisted::default()).unwrap();
        }
        tree
    }

    /// Takes a snapshot, verifies it by loading it, and returns the number of slices.
    fn round_trip(tree: &mut DataTree) -> usize {
        round_trip_during(tree, |_| {})
    }

    /// Like `round_trip`, but applies `change` to the tree before the first slice.
    fn round_trip_during(tree: &mut DataTree, change: impl FnOnce(&mut DataTree)) -> usize {
        let mut copy = DataTree::empty(2, false);
        let mut assembly = SnapshotAssembler::default();
        let mut take = |piece: &[u8]| {
            assert!(piece.len() < 2 * FULL_PIECE_BYTES, "a piece has {} bytes", piece.len());
            assembly.add_piece(&mut copy, piece).unwrap();
        };
        tree.snapshot_begin(std::iter::empty(), &mut take);
        change(tree);
        let mut slices = 0;
        let mut last = false;
        let mut piece = Vec::new();
        while !last {
            last = tree.snapshot_slice(1 << 20, &mut piece);
            take(&std::mem::take(&mut piece));
            slices += 1;
        }
        tree.snapshot_end(&mut piece);
        take(&piece);
        slices
    }

    /// Goal: aborting a snapshot does not scan the znodes, and a snapshot is complete no matter how
    /// many were aborted before it.
    #[test]
    fn snapshots_that_were_given_up_leave_no_gap() {
        let mut tree = tree_of(20);
        for aborted in [1, 254, 255, 256, 510, 511, 0] {
            let mark = tree.node(23).generation;
            for _ in 0..aborted {
                tree.snapshot_begin(std::iter::empty(), |_| {});
                assert!(!tree.snapshot_slice(100, &mut Vec::new()));
                tree.snapshot_abort();
            }
            assert!(aborted >= 255 || tree.node(23).generation == mark, "after {aborted}");
            round_trip(&mut tree);
        }
    }

    /// Goal: deleting a lot of data between two slices does not produce an oversized piece, and an
    /// aborted snapshot leaves no saved znodes behind for the next one.
    #[test]
    fn saved_znodes_are_split_into_pieces() {
        let mut tree = tree_of(0);
        let data = vec![7; FULL_PIECE_BYTES / 4];
        for number in 0..30 {
            tree.load(&format!("/{number}"), Some(&data), OPEN, &StatPersisted::default()).unwrap();
        }
        tree.snapshot_begin(std::iter::empty(), |_| {});
        for number in 0..10 {
            tree.delete(&format!("/{number}"), Zxid(1)).unwrap();
        }
        tree.snapshot_abort();

        round_trip_during(&mut tree, |tree| {
            for number in 10..25 {
                tree.delete(&format!("/{number}"), Zxid(2)).unwrap();
            }
        });
    }

    #[test]
    fn acls_are_split_into_pieces() {
        let mut tree = tree_of(0);
        let hash = "x".repeat(FULL_PIECE_BYTES / 100);
        for number in 0..300 {
            // The list has one entry, which grants all permissions.
            let mut list: Vec<u8> = Vec::new();
            list.put_int(1);
            list.put_int(31);
            list.put_string("digest");
            list.put_string(&format!("user{number}:{hash}"));
            let acl = tree.acls.intern(&list);
            tree.load(&format!("/{number}"), None, acl, &StatPersisted::default()).unwrap();
        }
        round_trip(&mut tree);
    }

    /// Goal: a single slice does not scan the whole slab, even if most slots are free.
    #[test]
    fn free_slots_end_a_slice() {
        let mut tree = tree_of(SLICE_SLOTS_MAX);
        for number in 1..SLICE_SLOTS_MAX {
            tree.delete(&format!("/{number}"), Zxid(1)).unwrap();
        }
        assert_eq!(round_trip(&mut tree), 2);
        let mut out = Vec::new();
        tree.transfer_begin(&[], &mut out);
        assert!(!tree.transfer_slice(1 << 20, &mut out) && tree.transfer_slice(1 << 20, &mut out));
    }
}
