//! Maintains each znode's children as a doubly linked list, oldest first.
//!
//! The API guarantees no order, but some applications rely on this one. The first child's `prev`
//! points to the last child, while the last child's `next` is `NIL`.

use super::data_tree::DataTree;
use super::slab::ZnodeSlot;
use super::znode::NIL;

impl DataTree {
    /// Makes a znode the last child of its parent.
    #[inline]
    pub(super) fn link(&mut self, parent: u32, child: u32) {
        let wide = self.nodes.wide_mut(parent);
        wide.children += 1;
        if wide.first_child == NIL {
            wide.first_child = child;
            self.nodes.slot_mut(child).prev = child;
        } else {
            let first = wide.first_child;
            let last = std::mem::replace(&mut self.nodes.slot_mut(first).prev, child);
            self.nodes.slot_mut(last).next = child;
            self.nodes.slot_mut(child).prev = last;
        }
        self.nodes.slot_mut(child).next = NIL;
    }

    pub(super) fn unlink(&mut self, child: u32) {
        let ZnodeSlot { parent, prev, next, .. } = *self.nodes.slot(child);
        let wide = self.nodes.wide_mut(parent);
        wide.children -= 1;
        let first = wide.first_child;
        if first == child {
            wide.first_child = next;
        } else {
            self.nodes.slot_mut(prev).next = next;
        }
        self.nodes.slot_mut(if next == NIL { first } else { next }).prev = prev;
    }

    /// Marks the parent for [`DataTree::order_children`] if `child` was loaded after a younger
    /// sibling. Snapshots can contain znodes in any order.
    pub(super) fn note_order(&mut self, child: u32) {
        let slot = self.nodes.slot(child);
        if self.nodes.slot(slot.prev).czxid >= slot.czxid && self.age(slot.prev) > self.age(child) {
            self.unordered.insert(slot.parent);
        }
    }

    /// Returns a key that sorts older znodes first. Znodes created by the same multi compare equal
    /// unless their names have sequence numbers.
    fn age(&self, child: u32) -> (i64, Option<[u8; 10]>) {
        let suffix = self.name_bytes(child).last_chunk::<10>().copied();
        let sequence = suffix.filter(|suffix| suffix.iter().all(u8::is_ascii_digit));
        (self.nodes.slot(child).czxid, sequence)
    }

    /// Sorts children into creation order after a snapshot has been loaded.
    pub fn order_children(&mut self) {
        let mut children = Vec::new();
        for parent in std::mem::take(&mut self.unordered) {
            children.extend(self.children(parent).map(|child| (self.age(child), child)));
            children.sort_by_key(|(age, _)| *age);
            let wide = self.nodes.wide_mut(parent);
            wide.first_child = NIL;
            wide.children = 0;
            for (_, child) in children.drain(..) {
                self.link(parent, child);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use zk_wire::{StatPersisted, Zxid};

    use super::*;
    use crate::hash::SeededRng;
    use crate::tree::acl_table::OPEN;
    use crate::{Config, StateLoader};

    fn names(tree: &DataTree) -> Vec<String> {
        tree.children(tree.find("/p").unwrap()).map(|child| tree.path(child)).collect()
    }

    /// Goal: children stay in creation order when slots are reused and when a snapshot is loaded.
    #[test]
    fn children_come_oldest_first() {
        let mut tree = DataTree::fresh(1, false);
        let mut model = Vec::new();
        let mut rng = SeededRng::new(1);
        tree.load("/p", None, OPEN, &StatPersisted::default()).unwrap();
        for czxid in 1..600 {
            if rng.below(5) < 2 && !model.is_empty() {
                let path: String = model.remove(rng.below(model.len() as u64) as usize);
                tree.delete(&path, Zxid(czxid)).unwrap();
            } else {
                // Up to four znodes share a zxid, as if one multi had created them.
                model.push(format!("/p/{}-{czxid:010}", rng.below(1 << 40)));
                let stat = StatPersisted { czxid: czxid / 4, ..StatPersisted::default() };
                tree.load(&model[model.len() - 1], None, OPEN, &stat).unwrap();
            }
            assert_eq!(names(&tree), model);
        }
        let mut loader = StateLoader::new(&Config::default());
        let mut piece = Vec::new();
        tree.snapshot_begin(std::iter::empty(), |piece| loader.load_piece(piece).unwrap());
        assert!(tree.snapshot_slice(1 << 20, &mut piece));
        loader.load_piece(&std::mem::take(&mut piece)).unwrap();
        tree.snapshot_end(&mut piece);
        loader.load_piece(&piece).unwrap();
        loader.snapshot_end(Zxid::ZERO).unwrap();
        assert_eq!(names(&loader.finish().tree), model);
    }
}
