//! A table that assigns small integer keys to values and releases memory as it empties.
//!
//! A new value always gets the lowest free number. This lets the end of the table drain after many
//! removals, and makes the numbers independent of the order in which values were removed.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::ops::{Index, IndexMut};

/// The table never shrinks below this capacity.
const CAPACITY_MIN: usize = 256;

/// A table of values that are identified by slot number. Indexing a free slot panics.
#[derive(Debug)]
pub struct SlotTable<T> {
    /// The values. The last slot is always occupied.
    slots: Vec<Option<T>>,
    /// All free slot numbers. This may include stale numbers past the end of `slots`.
    free: BinaryHeap<Reverse<u32>>,
    used: usize,
}

impl<T> Default for SlotTable<T> {
    fn default() -> SlotTable<T> {
        SlotTable { slots: Vec::new(), free: BinaryHeap::new(), used: 0 }
    }
}

impl<T> SlotTable<T> {
    /// Returns the number of values.
    pub fn used(&self) -> usize {
        self.used
    }

    /// Returns an exclusive upper bound for the slot numbers in use.
    pub fn end(&self) -> usize {
        self.slots.len()
    }

    /// Adds a value, and returns its number.
    pub fn insert(&mut self, value: T) -> u32 {
        self.used += 1;
        match self.free.pop() {
            Some(Reverse(number)) if (number as usize) < self.slots.len() => {
                self.slots[number as usize] = Some(value);
                number
            }
            _ => {
                self.free.clear();
                self.slots.push(Some(value));
                (self.slots.len() - 1) as u32
            }
        }
    }

    /// Removes and returns a value. Panics if the slot is free.
    pub fn remove(&mut self, number: u32) -> T {
        let value = self.slots[number as usize].take().expect("the slot is occupied");
        self.used -= 1;
        if (number as usize) + 1 < self.slots.len() {
            self.free.push(Reverse(number));
            return value;
        }
        let end = self.slots.iter().rposition(Option::is_some).map_or(0, |last| last + 1);
        self.slots.truncate(end);
        if self.slots.capacity() > 4 * end.max(CAPACITY_MIN) {
            self.slots.shrink_to(2 * end.max(CAPACITY_MIN));
            self.free.retain(|Reverse(number)| (*number as usize) < end);
            self.free.shrink_to(CAPACITY_MIN);
        }
        value
    }

    #[inline]
    pub fn get(&self, number: u32) -> Option<&T> {
        self.slots.get(number as usize)?.as_ref()
    }

    #[inline]
    pub fn get_mut(&mut self, number: u32) -> Option<&mut T> {
        self.slots.get_mut(number as usize)?.as_mut()
    }

    /// Iterates over the slot numbers and values in ascending order.
    pub fn iter(&self) -> impl Iterator<Item = (u32, &T)> {
        (0..).zip(&self.slots).filter_map(|(number, slot)| Some((number, slot.as_ref()?)))
    }
}

impl<T> Index<u32> for SlotTable<T> {
    type Output = T;

    #[inline]
    fn index(&self, number: u32) -> &T {
        self.get(number).expect("the slot is occupied")
    }
}

impl<T> IndexMut<u32> for SlotTable<T> {
    #[inline]
    fn index_mut(&mut self, number: u32) -> &mut T {
        self.get_mut(number).expect("the slot is occupied")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::hash::SeededRng;
    use std::collections::BTreeSet;

    #[test]
    fn a_value_gets_the_lowest_free_number() {
        let mut slots = SlotTable::default();
        let mut model = BTreeSet::new();
        let mut rng = SeededRng::new(1);
        for _ in 0..20_000 {
            let number = rng.below(40) as u32;
            if model.remove(&number) {
                assert_eq!(slots.remove(number), number);
            } else {
                let lowest = (0..).find(|number| model.insert(*number)).unwrap();
                assert_eq!(slots.insert(lowest), lowest);
            }
            assert!(slots.iter().map(|(number, _)| number).eq(model.iter().copied()));
            assert_eq!(slots.used(), model.len());
        }
    }

    #[test]
    fn memory_returns_in_whichever_order_many_leave() {
        for stride in [1, 7919, 49_999] {
            let mut slots = SlotTable::default();
            for value in 0..=50_000 {
                assert_eq!(slots.insert(value), value);
            }
            for turn in 0..50_000 {
                slots.remove(1 + turn * stride % 50_000);
            }
            assert_eq!((slots.end(), slots.insert(1)), (1, 1));
            assert!(slots.slots.capacity() + slots.free.capacity() <= 8 * CAPACITY_MIN, "{stride}");
        }
    }
}
