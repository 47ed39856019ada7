//! The chain of a znode's children, oldest first. No order is promised, but programs lean on this one.
//!
//! The last child has no `next`. The `prev` of the first child is the last one.

use super::data_tree::DataTree;
use super::slab::Slot;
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
        let Slot { parent, prev, next, .. } = *self.nodes.slot(child);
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

    /// A snapshot holds znodes in any order. Notes the parent for [`DataTree::order_children`] if a
    /// younger sibling has come before this one.
    pub(super) fn note_order(&mut self, child: u32) {
        let slot = self.nodes.slot(child);
        if self.nodes.slot(slot.prev).czxid >= slot.czxid && self.age(slot.prev) > self.age(child) {
            self.unordered.insert(slot.parent);
        }
    }

    /// Sorts older znodes first. Those of one multi are equally old, unless they have sequence numbers.
    fn age(&self, child: u32) -> (i64, Option<[u8; 10]>) {
        let suffix = self.name_bytes(child).last_chunk::<10>().copied();
        let sequence = suffix.filter(|suffix| suffix.iter().all(u8::is_ascii_digit));
        (self.nodes.slot(child).czxid, sequence)
    }

    /// Puts the children of a loaded snapshot into the order of their creation.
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
    use crate::hash::Rng;
    use crate::tree::acl_table::OPEN;
    use crate::{Config, Loader};

    fn names(tree: &DataTree) -> Vec<String> {
        tree.children(tree.find("/p").unwrap()).map(|child| tree.path(child)).collect()
    }

    /// Goal: the order is that of creation, also where slots were used again and after a snapshot.
    #[test]
    fn children_come_oldest_first() {
        let mut tree = DataTree::fresh(1, false);
        let mut model = Vec::new();
        let mut rng = Rng::new(1);
        tree.load("/p", None, OPEN, &StatPersisted::default()).unwrap();
        for czxid in 1..600 {
            if rng.below(5) < 2 && !model.is_empty() {
                let path: String = model.remove(rng.below(model.len() as u64) as usize);
                tree.delete(&path, Zxid(czxid)).unwrap();
            } else {
                // Up to four are of one multi.
                model.push(format!("/p/{}-{czxid:010}", rng.below(1 << 40)));
                let stat = StatPersisted { czxid: czxid / 4, ..StatPersisted::default() };
                tree.load(&model[model.len() - 1], None, OPEN, &stat).unwrap();
            }
            assert_eq!(names(&tree), model);
        }
        let mut loader = Loader::new(&Config::default());
        let mut piece = Vec::new();
        tree.snapshot_begin(std::iter::empty(), |piece| loader.piece(piece).unwrap());
        assert!(tree.snapshot_slice(1 << 20, &mut piece));
        loader.piece(&std::mem::take(&mut piece)).unwrap();
        tree.snapshot_end(&mut piece);
        loader.piece(&piece).unwrap();
        loader.snapshot_end(Zxid::ZERO).unwrap();
        assert_eq!(names(&loader.finish().tree), model);
    }
}
