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
        (set.map_or(0, |set| set.len()), set.into_iter().flat_map(|set| set.iter()).map(|(n, _)| n))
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
        let (mut path, mut stack) = (String::new(), vec![(ROOT, 0)]);
        while let Some((number, above)) = stack.pop() {
            path.truncate(above);
            if number != ROOT {
                path.push('/');
                path.push_str(self.name(number));
            }
            visit(&path, number);
            let below = path.len();
            stack.extend(self.children(number).map(|child| (child, below)));
        }
    }

    /// Number of znodes below this one, without recursion: the tree may be deep.
    pub fn descendants(&self, number: u32) -> u64 {
        if number == ROOT {
            return self.len() as u64 - 1;
        }
        let (mut count, mut stack) = (0, vec![number]);
        while let Some(at) = stack.pop() {
            count += u64::from(self.nodes.get(at).children);
            if count
                > u64::from(
                    self.nodes.wide_count() / WIDES_PER_CHILD + self.slots() / SLOTS_PER_CHILD,
                )
            {
                return self.descendants_by_parents(number);
            }
            stack.extend(self.children(at).filter(|n| self.nodes.get(*n).first_child != NIL));
        }
        count
    }

    /// The same from all parents of the tree, which visits no znode without children.
    fn descendants_by_parents(&self, top: u32) -> u64 {
        // By number: 0 if it is not known yet whether a parent is below `top`, 1 if not, and 2 if so.
        let (mut known, mut chain) = (vec![0u8; self.slots() as usize], Vec::new());
        (known[ROOT as usize], known[top as usize]) = (1, 2);
        let below = self.nodes.parents().filter(|(parent, _)| {
            let mut at = *parent;
            while known[at as usize] == 0 {
                chain.push(at);
                at = self.nodes.slot(at).parent;
            }
            let found = known[at as usize];
            chain.drain(..).for_each(|at| known[at as usize] = found);
            found == 2
        });
        below.map(|(_, children)| u64::from(children)).sum()
    }
}

/// Prefetches the znodes of some paths. A look-up has three dependent cache misses; those of
/// several look-ups overlap.
pub struct Warmer<'t> {
    tree: &'t DataTree,
    hashes: [u64; SIDE_BY_SIDE],
    count: usize,
}

/// Look-ups at once; a processor has no more loads in flight.
const SIDE_BY_SIDE: usize = 32;

impl<'t> Warmer<'t> {
    /// Warms this tree. Nothing is done for the last paths before `finish`.
    pub fn new(tree: &'t DataTree) -> Warmer<'t> {
        Warmer { tree, hashes: [0; SIDE_BY_SIDE], count: 0 }
    }

    /// Adds a path, which need not exist.
    #[inline]
    pub fn add(&mut self, path: &[u8]) {
        self.hashes[self.count] = hash(self.tree.seed, path);
        self.count += 1;
        if self.count == SIDE_BY_SIDE {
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
        let (tree, hashes) = (self.tree, &self.hashes[..std::mem::take(&mut self.count)]);
        let mut sum = hashes.iter().fold(0, |sum, hash| sum ^ tree.index.touch(*hash));
        let numbers = &mut [ROOT; SIDE_BY_SIDE][..hashes.len()];
        for (number, hash) in numbers.iter_mut().zip(hashes) {
            *number = tree.index.guess(*hash).unwrap_or(ROOT);
        }
        sum = numbers.iter().fold(sum, |sum, number| sum ^ tree.nodes.slot(*number).touch());
        let contents = &mut [&[][..]; SIDE_BY_SIDE][..hashes.len()];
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
        let (mut tree, mut rng) = (DataTree::fresh(1, false), Rng::new(1));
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
            let (number, prefix) = (tree.find(path).unwrap(), format!("{path}/"));
            let count = paths.iter().filter(|it| it.starts_with(&prefix)).count() as u64;
            assert_eq!([tree.descendants(number), tree.descendants_by_parents(number)], [count; 2]);
        }
        assert_eq!(tree.descendants(ROOT), paths.len() as u64);
    }
}
