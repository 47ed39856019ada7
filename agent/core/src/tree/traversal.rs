//! Read-only operations on many znodes: traversal, counting and prefetching.

use super::data_tree::DataTree;
use super::znode::{NIL, ROOT};
use crate::hash::hash;

/// The number of wide entries that can be scanned for the cost of visiting one child, which usually
/// causes a cache miss.
const WIDES_PER_CHILD: u32 = 8;
/// The number of one-byte slot markers that can be zeroed for the cost of visiting one child.
const SLOTS_PER_CHILD: u32 = 256;

impl DataTree {
    /// Returns the paths of a session's ephemeral znodes in arbitrary order.
    pub fn ephemerals_of(&self, session: i64) -> Vec<String> {
        let Some(set) = self.ephemerals.get(&session) else { return Vec::new() };
        let mut numbers: Vec<u32> = set.iter().map(|(number, _)| number).collect();
        // Visiting the znodes in hash order would cause cache misses for almost all of them.
        numbers.sort_unstable();
        numbers.into_iter().map(|number| self.path(number)).collect()
    }

    /// Returns how many ephemeral znodes a session owns, and an iterator over them.
    pub fn owned_by(&self, session: i64) -> (usize, impl Iterator<Item = u32> + '_) {
        let set = self.ephemerals.get(&session);
        let entries = set.into_iter().flat_map(|set| set.iter());
        (set.map_or(0, |set| set.len()), entries.map(|(number, _)| number))
    }

    /// Returns an exclusive upper bound for znode numbers.
    pub fn slots(&self) -> u32 {
        self.nodes.slots()
    }

    /// Returns the znodes in `count` slots starting at `first`, and the slot to continue from, if
    /// any. An incremental scan sees a znode exactly once if it exists throughout the scan.
    pub fn in_slots(
        &self,
        first: u32,
        count: u32,
    ) -> (impl Iterator<Item = u32> + '_, Option<u32>) {
        let end = first.saturating_add(count).min(self.nodes.slots());
        let live = (first..end).filter(|number| self.nodes.slot(*number).is_live());
        (live, (end < self.nodes.slots()).then_some(end))
    }

    /// Returns the memory usage of the slab, the arena and the path index, in that order.
    pub fn memory_bytes(&self) -> [usize; 3] {
        [self.nodes.bytes(), self.arena.bytes(), self.index.bytes()]
    }

    /// Visits every znode with its path, parents before children. The root's path is empty.
    pub fn walk(&self, mut visit: impl FnMut(&str, u32)) {
        let mut path = String::new();
        let mut stack = vec![(ROOT, 0)];
        while let Some((number, parent_length)) = stack.pop() {
            path.truncate(parent_length);
            if number != ROOT {
                path.push('/');
                path.push_str(self.name(number));
            }
            visit(&path, number);
            let path_length = path.len();
            stack.extend(self.children(number).map(|child| (child, path_length)));
        }
    }

    /// Counts a znode's descendants. This avoids recursion, because the tree may be very deep.
    pub fn descendants(&self, number: u32) -> u64 {
        if number == ROOT {
            return self.len() as u64 - 1;
        }
        let full_scan_cost =
            self.nodes.wide_count() / WIDES_PER_CHILD + self.slots() / SLOTS_PER_CHILD;
        let mut count = 0;
        let mut stack = vec![number];
        while let Some(parent) = stack.pop() {
            count += u64::from(self.nodes.get(parent).children);
            if count > u64::from(full_scan_cost) {
                return self.descendants_by_parents(number);
            }
            stack.extend(
                self.children(parent).filter(|child| self.nodes.get(*child).first_child != NIL),
            );
        }
        count
    }

    /// Counts the descendants of `top` by scanning all parents in the tree, skipping the leaves.
    fn descendants_by_parents(&self, top: u32) -> u64 {
        const UNKNOWN: u8 = 0;
        const OUTSIDE: u8 = 1;
        const INSIDE: u8 = 2;

        // Remember for each znode whether it is inside the subtree.
        let mut locations = vec![UNKNOWN; self.slots() as usize];
        locations[ROOT as usize] = OUTSIDE;
        locations[top as usize] = INSIDE;

        let mut count = 0;
        let mut unresolved = Vec::new();
        for (parent, children) in self.nodes.parents() {
            let mut ancestor = parent;
            while locations[ancestor as usize] == UNKNOWN {
                unresolved.push(ancestor);
                ancestor = self.nodes.slot(ancestor).parent;
            }
            let location = locations[ancestor as usize];
            for number in unresolved.drain(..) {
                locations[number as usize] = location;
            }
            if location == INSIDE {
                count += u64::from(children);
            }
        }
        count
    }
}

/// Loads znodes into the CPU cache in batches. Each lookup causes three dependent cache misses, but
/// the misses of different lookups can overlap.
pub struct ZnodePrefetcher<'t> {
    tree: &'t DataTree,
    hashes: [u64; PREFETCH_BATCH],
    count: usize,
}

/// The number of lookups in a batch. A CPU cannot keep more loads than this in flight.
const PREFETCH_BATCH: usize = 32;

impl<'t> ZnodePrefetcher<'t> {
    /// Creates a prefetcher for `tree`. Call `finish` to process the final, partial batch.
    pub fn new(tree: &'t DataTree) -> ZnodePrefetcher<'t> {
        ZnodePrefetcher { tree, hashes: [0; PREFETCH_BATCH], count: 0 }
    }

    /// Adds a path, which need not exist.
    #[inline]
    pub fn add(&mut self, path: &[u8]) {
        self.hashes[self.count] = hash(self.tree.seed, path);
        self.count += 1;
        if self.count == PREFETCH_BATCH {
            self.touch();
        }
    }

    /// Prefetches the remaining paths.
    pub fn finish(mut self) {
        // A single lookup has nothing to overlap with.
        if self.count > 1 {
            self.touch();
        }
    }

    /// Prefetches the current batch. Each kind of load has its own short loop, because a CPU runs
    /// only a few hundred instructions ahead and cannot get past a mispredicted branch.
    fn touch(&mut self) {
        let tree = self.tree;
        let hashes = &self.hashes[..std::mem::take(&mut self.count)];
        let mut sum = hashes.iter().fold(0, |sum, hash| sum ^ tree.index.touch(*hash));
        let numbers = &mut [ROOT; PREFETCH_BATCH][..hashes.len()];
        for (number, hash) in numbers.iter_mut().zip(hashes) {
            *number = tree.index.guess(*hash).unwrap_or(ROOT);
        }
        sum = numbers.iter().fold(sum, |sum, number| sum ^ tree.nodes.slot(*number).touch());
        let contents = &mut [&[][..]; PREFETCH_BATCH][..hashes.len()];
        for (content, number) in contents.iter_mut().zip(numbers) {
            *content = tree.content(*number);
        }
        for content in contents.iter().filter(|content| !content.is_empty()) {
            sum ^= u64::from(content[0] ^ content[content.len() / 2] ^ content[content.len() - 1]);
        }
        std::hint::black_box(sum);
    }
}

#[cfg(test)]
mod tests {
    use zk_wire::{StatPersisted, Zxid};

    use super::*;
    use crate::hash::SeededRng;
    use crate::tree::acl_table::OPEN;

    #[test]
    fn both_ways_count_the_same_descendants() {
        let mut tree = DataTree::fresh(1, false);
        let mut rng = SeededRng::new(1);
        let mut paths = vec!["/zookeeper".to_owned()];
        tree.delete("/zookeeper/config", Zxid(1)).unwrap();
        tree.delete("/zookeeper/quota", Zxid(1)).unwrap();
        for name in 0..900 {
            let at = rng.below(paths.len() as u64) as usize;
            if at > 0 && name % 3 == 0 && tree.node(tree.find(&paths[at]).unwrap()).children == 0 {
                tree.delete(&paths.swap_remove(at), Zxid(1)).unwrap();
            } else {
                paths.push(format!("{}/{name}", paths[at]));
                tree.load(&paths[paths.len() - 1], None, OPEN, &StatPersisted::default()).unwrap();
            }
        }
        for path in &paths {
            let number = tree.find(path).unwrap();
            let prefix = format!("{path}/");
            let count = paths.iter().filter(|path| path.starts_with(&prefix)).count() as u64;
            assert_eq!([tree.descendants(number), tree.descendants_by_parents(number)], [count; 2]);
        }
        assert_eq!(tree.descendants(ROOT), paths.len() as u64);
    }
}
