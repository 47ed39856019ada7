//! A sharded hash table that maps path hashes to entry numbers.
//!
//! Each 8-byte slot stores 32 bits of the hash and the number. Paths are not stored, so the caller
//! has to compare them. A shard uses open addressing and grows by 50% when it is 7/8 full. An entry
//! therefore needs 8 to 14 bytes, and an insertion rehashes at most 1/256 of the table. A shard
//! is halved when it is less than a third full.

const SHARD_BITS: u32 = 8;
const SLOTS_MIN: usize = 8;

/// A map from path hashes to the numbers of znodes or watched paths.
#[derive(Debug)]
pub struct PathIndex {
    shards: Vec<IndexShard>,
}

#[derive(Debug, Default)]
struct IndexShard {
    /// Each slot contains `hash << 32 | (number + 1)`, or 0 if it is empty.
    slots: Vec<u64>,
    used: usize,
}

fn slot_of(hash: u64, number: u32) -> u64 {
    (hash << 32) | (u64::from(number) + 1)
}

fn home(slot: u64, slots: usize) -> usize {
    (((slot >> 32) * slots as u64) >> 32) as usize
}

impl IndexShard {
    fn insert(&mut self, slot: u64) {
        if (self.used + 1) * 8 > self.slots.len() * 7 {
            self.resize((self.slots.len() * 3 / 2).max(SLOTS_MIN));
        }
        self.place(slot);
        self.used += 1;
    }

    fn place(&mut self, slot: u64) {
        let count = self.slots.len();
        let mut position = home(slot, count);
        while self.slots[position] != 0 {
            position = if position + 1 == count { 0 } else { position + 1 };
        }
        self.slots[position] = slot;
    }

    fn resize(&mut self, count: usize) {
        let old = std::mem::replace(&mut self.slots, vec![0; count]);
        for slot in old.into_iter().filter(|slot| *slot != 0) {
            self.place(slot);
        }
    }

    /// Removes an entry and shifts later entries back, so that no probe sequence is cut short.
    fn remove_at(&mut self, mut hole: usize) {
        let count = self.slots.len();
        let mut position = hole;
        loop {
            position = if position + 1 == count { 0 } else { position + 1 };
            let slot = self.slots[position];
            if slot == 0 {
                break;
            }
            let home = home(slot, count);
            let can_fill_hole =
                (position + count - home) % count >= (position + count - hole) % count;
            if can_fill_hole {
                self.slots[hole] = slot;
                hole = position;
            }
        }
        self.slots[hole] = 0;
        self.used -= 1;
        if count > SLOTS_MIN && self.used * 3 < count {
            self.resize((count / 2).max(SLOTS_MIN));
        }
    }
}

impl Default for PathIndex {
    fn default() -> PathIndex {
        let mut shards = Vec::new();
        shards.resize_with(1 << SHARD_BITS, IndexShard::default);
        PathIndex { shards }
    }
}

impl PathIndex {
    /// Returns the index's memory usage in bytes.
    pub fn bytes(&self) -> usize {
        self.shards.iter().map(|shard| size_of_val(&shard.slots[..])).sum()
    }

    fn shard(hash: u64) -> usize {
        (hash >> (64 - SHARD_BITS)) as usize
    }

    /// Adds an entry, which must not be in the index yet.
    pub fn insert(&mut self, hash: u64, number: u32) {
        self.shards[PathIndex::shard(hash)].insert(slot_of(hash, number));
    }

    /// Returns the first number with this hash for which `is_match` returns true.
    #[inline]
    pub fn find(&self, hash: u64, mut is_match: impl FnMut(u32) -> bool) -> Option<u32> {
        let shard = &self.shards[PathIndex::shard(hash)];
        let count = shard.slots.len();
        if count == 0 {
            return None;
        }
        let short_hash = hash as u32;
        let mut position = home(hash << 32, count);
        loop {
            let slot = shard.slots[position];
            if slot == 0 {
                return None;
            }
            if (slot >> 32) as u32 == short_hash {
                let number = (slot as u32).wrapping_sub(1);
                if is_match(number) {
                    return Some(number);
                }
            }
            position = if position + 1 == count { 0 } else { position + 1 };
        }
    }

    /// Loads the first slots to probe for `hash` into the CPU cache.
    #[inline]
    pub fn touch(&self, hash: u64) -> u64 {
        let slots = &self.shards[PathIndex::shard(hash)].slots;
        let position = home(hash << 32, slots.len());
        // A probe sequence often continues into the next cache line.
        slots.get(position).unwrap_or(&0) ^ slots.get(position + 4).unwrap_or(&0)
    }

    /// Returns the first number with this hash. It may belong to a different path.
    #[inline]
    pub fn guess(&self, hash: u64) -> Option<u32> {
        self.find(hash, |_| true)
    }

    /// Removes an entry. Panics if the entry is not in the index.
    pub fn remove(&mut self, hash: u64, number: u32) {
        let shard = &mut self.shards[PathIndex::shard(hash)];
        let slot = slot_of(hash, number);
        let count = shard.slots.len();
        assert!(count > 0, "cannot remove an entry from an empty shard");
        let mut position = home(slot, count);
        while shard.slots[position] != slot {
            assert!(shard.slots[position] != 0, "the entry to remove is not in the index");
            position = if position + 1 == count { 0 } else { position + 1 };
        }
        shard.remove_at(position);
    }
}

/// Builds an index in bulk, one shard at a time. A single shard fits in the CPU cache, whereas
/// inserting into a large index directly would cause a cache miss for every entry.
#[derive(Debug, Default)]
pub struct IndexBuilder {
    /// The entries of each shard. Each allocation is later reused for that shard's table.
    lists: Vec<Vec<u64>>,
    slots: usize,
}

impl IndexBuilder {
    /// Creates a builder with capacity for `entries` evenly distributed entries.
    pub fn new(entries: usize) -> IndexBuilder {
        // Leave some headroom, because hashes are not distributed perfectly evenly.
        let mean = entries >> SHARD_BITS;
        let slots = (mean + mean / 16 + 8) * 8 / 7;
        let lists = (0..1 << SHARD_BITS).map(|_| Vec::with_capacity(slots)).collect();
        IndexBuilder { lists, slots }
    }

    /// Adds an entry, which must not have been added before.
    #[inline]
    pub fn push(&mut self, hash: u64, number: u32) {
        self.lists[PathIndex::shard(hash)].push(slot_of(hash, number));
    }

    pub fn finish(self) -> PathIndex {
        let mut entries = Vec::new();
        let fill = |mut slots: Vec<u64>| {
            entries.append(&mut slots);
            slots.resize(self.slots, 0);
            let mut shard = IndexShard { slots, used: 0 };
            for slot in entries.drain(..) {
                shard.insert(slot);
            }
            shard
        };
        PathIndex { shards: self.lists.into_iter().map(fill).collect() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::hash::{SeededRng, hash};
    use std::collections::BTreeMap;

    /// Goal: a shard that gets far more than its share grows, and an empty one can be used.
    #[test]
    fn a_built_index_has_all_entries() {
        let hash_of = |number: u32| hash(9, &number.to_le_bytes()) & 0x0300_0000_ffff_ffff;
        let mut builder = IndexBuilder::new(5000);
        for number in 0..5000 {
            builder.push(hash_of(number), number);
        }
        let mut index = builder.finish();
        for number in 0..5000 {
            assert!(index.find(hash_of(number), |candidate| candidate == number).is_some());
        }
        assert_eq!(index.guess(u64::MAX), None);
        index.insert(u64::MAX, 7);
        assert_eq!(index.guess(u64::MAX), Some(7));
    }

    /// Goal: the table agrees with a plain map under random insertions and removals.
    #[test]
    fn agrees_with_a_map() {
        let mut index = PathIndex::default();
        let mut model: BTreeMap<u32, u64> = BTreeMap::new();
        let mut rng = SeededRng::new(3);
        for _ in 0..200_000 {
            let number = rng.below(20_000) as u32;
            // Mask most of the hash to force long probe sequences.
            let h = hash(9, &number.to_le_bytes()) & 0xff00_0000_0fff_0000;
            if model.remove(&number).is_some() {
                index.remove(h, number);
            } else {
                index.insert(h, number);
                model.insert(number, h);
            }
            let probe = rng.below(20_000) as u32;
            let h = hash(9, &probe.to_le_bytes()) & 0xff00_0000_0fff_0000;
            let found = index.find(h, |n| n == probe);
            assert_eq!(found, model.contains_key(&probe).then_some(probe));
        }
    }
}
