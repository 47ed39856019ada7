//! A memory-efficient hash set for collections that are usually tiny but occasionally huge.
//!
//! Each 32-bit slot stores a key in its upper bits and flags, called marks, in its lower bits. The
//! table uses open addressing and grows by 50% when it is 7/8 full, so a large set needs 4 to 7
//! bytes per key. An empty set does not allocate.
//!
//! The hash function of a large set depends on the table size. Otherwise, adding or removing keys
//! in the order of [`CompactSet::iter`] would cluster them as the table is resized, and every
//! operation would have to probe the whole cluster.

/// The number of low bits in a slot that store the marks.
pub const MARK_BITS: u32 = 4;
const MARK_MASK: u32 = (1 << MARK_BITS) - 1;
/// The largest key that fits in a slot.
pub const KEY_MAX: u32 = (u32::MAX >> MARK_BITS) - 1;
const SLOTS_MIN: usize = 4;

/// A set of keys, each of which has at least one mark.
#[derive(Debug, Default)]
pub struct CompactSet {
    /// The hash table. Keys are stored incremented by one, so that 0 means an empty slot.
    slots: Box<[u32]>,
    used: u32,
}

/// Tables smaller than this have short probe sequences regardless of the insertion order.
const LARGE_SLOTS_MIN: usize = 2048;
/// 2^32 divided by the golden ratio. This multiplier spreads consecutive keys most evenly.
const GOLDEN: u32 = 0x9e37_79b1;

/// Alternative multipliers that spread keys almost as well as `GOLDEN`, because their continued
/// fractions contain only the terms 1 and 2.
const FACTORS: [u32; 256] = {
    let mut factors = [0; 256];
    let mut index = 0;
    while index < factors.len() {
        let mut terms = (index as u64 + 1).wrapping_mul(0xd6e8_feb8_6659_fd93) >> 32 | 1 << 32;
        let mut fraction = 0u128;
        while terms > 1 {
            fraction = (1 << 96) / (((1 + terms as u128 % 2) << 48) + fraction);
            terms /= 2;
        }
        factors[index] = (fraction >> 16) as u32 | 1;
        index += 1;
    }
    factors
};

/// Returns the first slot to probe for `key` in a table with `count` slots.
fn home(key: u32, count: usize) -> usize {
    let factor = match count {
        ..LARGE_SLOTS_MIN => GOLDEN,
        _ => FACTORS[((count as u32).wrapping_mul(GOLDEN) >> 24) as usize],
    };
    ((u64::from(key.wrapping_mul(factor)) * count as u64) >> 32) as usize
}

fn key_of(slot: u32) -> u32 {
    (slot >> MARK_BITS) - 1
}

impl CompactSet {
    pub fn len(&self) -> usize {
        self.used as usize
    }

    pub fn is_empty(&self) -> bool {
        self.used == 0
    }

    fn find(&self, key: u32) -> Option<usize> {
        let count = self.slots.len();
        if count == 0 {
            return None;
        }
        let mut index = home(key, count);
        for _ in 0..count {
            match self.slots[index] {
                0 => return None,
                slot if key_of(slot) == key => return Some(index),
                _ => index = if index + 1 == count { 0 } else { index + 1 },
            }
        }
        None
    }

    /// Returns the marks of a key, or 0 if the key is absent.
    pub fn get(&self, key: u32) -> u32 {
        self.find(key).map_or(0, |index| self.slots[index] & MARK_MASK)
    }

    /// Adds marks to a key and returns its previous marks.
    pub fn add(&mut self, key: u32, marks: u32) -> u32 {
        assert!(key <= KEY_MAX, "key {key} is too large for a compact set");
        assert!(marks != 0 && marks <= MARK_MASK, "marks {marks} are out of range");
        if let Some(index) = self.find(key) {
            let before = self.slots[index] & MARK_MASK;
            self.slots[index] |= marks;
            return before;
        }
        self.grow();
        self.place(((key + 1) << MARK_BITS) | marks);
        self.used += 1;
        0
    }

    fn place(&mut self, slot: u32) {
        let count = self.slots.len();
        let mut index = home(key_of(slot), count);
        while self.slots[index] != 0 {
            index = if index + 1 == count { 0 } else { index + 1 };
        }
        self.slots[index] = slot;
    }

    fn grow(&mut self) {
        let used = self.used as usize;
        let count = self.slots.len();
        let fits = if count <= 1 { used < count } else { (used + 1) * 8 <= count * 7 };
        if !fits {
            self.resize(if used == 0 { 1 } else { (count * 3 / 2).max(SLOTS_MIN) });
        }
    }

    fn resize(&mut self, count: usize) {
        let old = std::mem::replace(&mut self.slots, vec![0; count].into_boxed_slice());
        for slot in old.iter().filter(|slot| **slot != 0) {
            self.place(*slot);
        }
    }

    /// Removes marks from a key and returns its previous marks. A key without marks is removed.
    pub fn remove(&mut self, key: u32, marks: u32) -> u32 {
        let Some(index) = self.find(key) else { return 0 };
        let before = self.slots[index] & MARK_MASK;
        let left = before & !marks;
        if left != 0 {
            self.slots[index] = (self.slots[index] & !MARK_MASK) | left;
            return before;
        }
        self.remove_at(index);
        self.used -= 1;
        if self.used == 0 {
            self.slots = Box::default();
        } else if self.slots.len() > 64 && (self.used as usize) * 4 < self.slots.len() {
            self.resize(self.slots.len() / 2);
        }
        before
    }

    /// Removes marks from every key in one pass. Calls `on_removed` with each affected key and all
    /// of its previous marks.
    pub fn remove_from_all(&mut self, marks: u32, mut on_removed: impl FnMut(u32, u32)) {
        let before = self.used;
        for slot in self.slots.iter_mut().filter(|slot| **slot & marks != 0) {
            on_removed(key_of(*slot), *slot & MARK_MASK);
            *slot &= !marks;
            if *slot & MARK_MASK == 0 {
                *slot = 0;
                self.used -= 1;
            }
        }
        // Rehash, because the emptied slots would cut probe sequences short.
        if self.used < before {
            self.resize(self.len() * 3 / 2);
        }
    }

    fn remove_at(&mut self, mut hole: usize) {
        let count = self.slots.len();
        let mut index = hole;
        for _ in 1..count {
            index = if index + 1 == count { 0 } else { index + 1 };
            let slot = self.slots[index];
            if slot == 0 {
                break;
            }
            let home = home(key_of(slot), count);
            if (index + count - home) % count >= (index + count - hole) % count {
                self.slots[hole] = slot;
                hole = index;
            }
        }
        self.slots[hole] = 0;
    }

    /// Returns the largest distance between any key and its home slot.
    #[cfg(test)]
    pub fn longest_search(&self) -> usize {
        let count = self.slots.len();
        let used = self.slots.iter().enumerate();
        let distance =
            |(index, slot): (usize, &u32)| (index + count - home(key_of(*slot), count)) % count;
        used.filter(|(_, slot)| **slot != 0).map(distance).max().unwrap_or(0)
    }

    /// Iterates over the keys and their marks in arbitrary order.
    pub fn iter(&self) -> impl Iterator<Item = (u32, u32)> + '_ {
        self.slots.iter().filter(|slot| **slot != 0).map(|slot| (key_of(*slot), slot & MARK_MASK))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::hash::SeededRng;
    use std::collections::BTreeMap;

    /// Goal: the set behaves like an ordinary map at both small and large sizes.
    #[test]
    fn agrees_with_a_map() {
        for bound in [3u64, 40, 5000] {
            let mut set = CompactSet::default();
            let mut model = BTreeMap::<u32, u32>::new();
            let mut rng = SeededRng::new(bound);
            for _ in 0..60_000 {
                let key = rng.below(bound) as u32;
                let marks = 1 + rng.below(15) as u32;
                let before = model.get(&key).copied().unwrap_or(0);
                if rng.below(2) == 0 {
                    assert_eq!(set.add(key, marks), before);
                    model.insert(key, before | marks);
                } else {
                    assert_eq!(set.remove(key, marks), before);
                    model.insert(key, before & !marks);
                }
                model.retain(|_, marks| *marks != 0);
                assert_eq!(set.len(), model.len());
            }
            let all: BTreeMap<u32, u32> = set.iter().collect();
            assert_eq!(all, model);
        }
    }

    /// Goal: a large set never needs more than 8 bytes per key as it grows.
    #[test]
    fn a_key_costs_at_most_eight_bytes() {
        let mut set = CompactSet::default();
        for key in 0..100_000 {
            set.add(key, 1);
            assert!(set.len() < 8 || set.slots.len() * 4 <= set.len() * 8, "{key}");
        }
    }

    /// Goal: moving keys to another set in iteration order causes no clustering in either set.
    #[test]
    fn its_own_order_does_no_harm() {
        let mut set = CompactSet::default();
        let mut other = CompactSet::default();
        for key in 0..100_000 {
            set.add(key, 1);
        }
        for (done, (key, _)) in set.iter().collect::<Vec<_>>().into_iter().enumerate() {
            set.remove(key, 1);
            other.add(key, 1);
            if done % 5_000 == 0 {
                assert!(
                    set.longest_search().max(other.longest_search()) < LARGE_SLOTS_MIN,
                    "{done}"
                );
            }
        }
    }

    #[test]
    fn marks_are_taken_from_all_keys_at_once() {
        for count in [1, 2, 3, 5, 5000] {
            let mut set = CompactSet::default();
            let mut removed = BTreeMap::new();
            let marks = |key: u32| 1 + key % 3;
            for key in 0..count {
                assert_eq!(set.add(key, marks(key)), 0);
            }
            set.remove_from_all(1, |key, had| assert_eq!(removed.insert(key, had), None));
            for key in 0..count {
                assert_eq!(removed.get(&key).copied(), Some(marks(key)).filter(|had| had & 1 != 0));
                assert_eq!(set.get(key), marks(key) & 2);
            }
            assert_eq!(set.len(), set.iter().count());
            set.add(count, 1);
            set.remove_from_all(3, |_, _| {});
            assert!(set.is_empty() && set.slots.is_empty());
        }
    }
}
