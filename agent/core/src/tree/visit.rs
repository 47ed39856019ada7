//! Going through many znodes at once, without changing any.

use super::data_tree::DataTree;
use super::znode::{NIL, ROOT};
use crate::hash::hash;

/// A walk over children may cost a cache miss for each. Reading this many wide znodes costs about as much,
const WIDES_PER_CHILD: u32 = 8;
/// and so does clearing a byte for this many slots.
const SLOTS_PER_CHILD: u32 = 256;

impl DataTree {
    /// Paths of a session's ephemerals, in no particular order.
    pub fn ephemerals_of(&self, session: i64) -> Vec<String> {
        let Some(set) = self.ephemerals.get(&session) else { return Vec::new() };
        let mut numbers: Vec<u32> = set.iter().map(|(number, _)| number).collect();
        // In the order of the set, nearly every znode would cost cache misses.
        numbers.sort_unstable();
        numbers.into_iter().map(|number| self.path(number)).collect()
    }

    /// The numbers of a session's ephemerals, and how many there are.
    pub fn owned_by(&self, session: i64) -> (usize, impl Iterator<Item = u32> + '_) {
        let set = self.ephemerals.get(&session);
        let entries = set.into_iter().flat_map(|set| set.iter());
        (set.map_or(0, |set| set.len()), entries.map(|(number, _)| number))
    }

    /// A number above those of all znodes.
    pub fn slots(&self) -> u32 {
        self.nodes.slots()
    }

    /// The znodes in some slots, and the next slot if there are more. A walk in such pieces sees each znode
    /// once that exists from its beginning to its end.
    pub fn in_slots(
        &self,
        first: u32,
        count: u32,
    ) -> (impl Iterator<Item = u32> + '_, Option<u32>) {
        let end = first.saturating_add(count).min(self.nodes.slots());
        let live = (first..end).filter(|number| self.nodes.slot(*number).is_live());
        (live, (end < self.nodes.slots()).then_some(end))
    }

    /// Bytes of memory: of the znodes' slots, of their names and data, and of the path index.
    pub fn memory_bytes(&self) -> [usize; 3] {
        [self.nodes.bytes(), self.arena.bytes(), self.index.bytes()]
    }

    /// Every znode with its path, parents before their children; the root's path is empty.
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

    /// Number of znodes below this one, without recursion: the tree may be deep.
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

    /// The same from all parents of the tree, which visits no znode without children.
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

/// Prefetches the znodes of some paths. A look-up has three dependent cache misses; those of
/// several look-ups overlap.
pub struct Warmer<'t> {
    tree: &'t DataTree,
    hashes: [u64; PREFETCH_BATCH],
    count: usize,
}

/// Look-ups at once; a processor has no more loads in flight.
const PREFETCH_BATCH: usize = 32;

impl<'t> Warmer<'t> {
    /// Warms this tree. Nothing is done for the last paths before `finish`.
    pub fn new(tree: &'t DataTree) -> Warmer<'t> {
        Warmer { tree, hashes: [0; PREFETCH_BATCH], count: 0 }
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

    /// Touches what was added since the last time.
    pub fn finish(mut self) {
        // A lone look-up has nothing to overlap with.
        if self.count > 1 {
            self.touch();
        }
    }

    /// The loads that miss have short loops of their own. A processor runs only a few hundred instructions
    /// ahead, and not beyond a branch that it has guessed wrong.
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
    use crate::hash::Rng;
    use crate::tree::acl_table::OPEN;

    #[test]
    fn both_ways_count_the_same_descendants() {
        let mut tree = DataTree::fresh(1, false);
        let mut rng = Rng::new(1);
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
