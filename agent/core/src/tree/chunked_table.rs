//! A table of numbered entries whose memory follows the number of entries in use.
//!
//! Entries are grouped in chunks, so the table grows without copying them. An entry keeps its
//! number for life, because other tables refer to it. A chunk with many free entries is therefore
//! *packed*: it stores only its used entries, and finds them by counting bits in a bitmap.

use std::collections::VecDeque;
use std::hint::cold_path;

/// The number of entries in a chunk.
pub(super) const CHUNK: usize = 1024;
const WORDS: usize = CHUNK / 64;
/// This many sparse chunks stay as they are, because they are likely to be filled again soon.
const SPARSE_CHUNKS_KEPT: usize = 16;

/// Returns whether so few of the stored entries are used that packing them is worthwhile.
pub(super) fn is_sparse(used: usize, stored: usize) -> bool {
    used * 8 < stored * 7
}

/// Some of a chunk's entries, in the order of their numbers.
#[derive(Debug)]
struct PackedEntries<T> {
    entries: Vec<T>,
    /// A bitmap of the offsets that are in `entries`.
    offsets: [u64; WORDS],
    /// The number of bits that are set before each word of `offsets`.
    ranks: [u16; WORDS],
}

impl<T> PackedEntries<T> {
    fn with_capacity(count: usize) -> PackedEntries<T> {
        PackedEntries { entries: Vec::with_capacity(count), offsets: [0; WORDS], ranks: [0; WORDS] }
    }

    #[inline(always)]
    fn rank(&self, offset: usize) -> usize {
        let earlier = self.offsets[offset / 64] & ((1 << (offset % 64)) - 1);
        usize::from(self.ranks[offset / 64]) + earlier.count_ones() as usize
    }

    #[inline(always)]
    fn position(&self, offset: usize) -> Option<usize> {
        has_bit(&self.offsets, offset).then(|| self.rank(offset))
    }

    fn insert(&mut self, offset: usize, entry: T) {
        if self.entries.len() == self.entries.capacity() {
            self.entries.reserve_exact(self.entries.len() / 8 + 8);
        }
        self.entries.insert(self.rank(offset), entry);
        self.offsets[offset / 64] |= 1 << (offset % 64);
        for rank in &mut self.ranks[offset / 64 + 1..] {
            *rank += 1;
        }
    }
}

#[inline(always)]
fn has_bit(bitmap: &[u64; WORDS], offset: usize) -> bool {
    bitmap[offset / 64] >> (offset % 64) & 1 != 0
}

fn set_bits(bitmap: &[u64; WORDS]) -> impl Iterator<Item = usize> {
    (0..CHUNK).filter(|offset| has_bit(bitmap, *offset))
}

#[derive(Debug)]
struct ChunkState<T> {
    /// A bitmap of the offsets that are in use.
    used: [u64; WORDS],
    used_count: usize,
    /// Whether the chunk is in the queue of sparse chunks.
    is_queued: bool,
    /// The entries of a packed chunk. This is empty for any other chunk.
    packed: PackedEntries<T>,
}

/// A table that assigns numbers to entries, and reuses the numbers of removed entries.
#[derive(Debug)]
pub(super) struct ChunkedTable<T> {
    /// The entries of each chunk, or `None` if it is packed. These pointers are separate from
    /// `states` so that they stay in the CPU cache.
    chunks: Vec<Option<Box<[T; CHUNK]>>>,
    states: Vec<ChunkState<T>>,
    /// The value of every free entry.
    blank: T,
    /// The chunks that have free entries. New entries go into the last one.
    available: Vec<u32>,
    /// The chunks that have become sparse, oldest first.
    sparse: VecDeque<u32>,
    preallocated: Vec<Box<[T; CHUNK]>>,
    /// The number of entries that occupy memory, whether or not they are used.
    stored: usize,
    len: u32,
    end: u32,
}

impl<T: Copy> ChunkedTable<T> {
    pub fn new(blank: T) -> ChunkedTable<T> {
        ChunkedTable {
            chunks: Vec::new(),
            states: Vec::new(),
            blank,
            available: Vec::new(),
            sparse: VecDeque::new(),
            preallocated: Vec::new(),
            stored: 0,
            len: 0,
            end: 0,
        }
    }

    /// Returns the number of entries in use.
    pub fn len(&self) -> u32 {
        self.len
    }

    /// Returns an exclusive upper bound for all numbers that have ever been used.
    pub fn end(&self) -> u32 {
        self.end
    }

    /// Returns the memory that the entries occupy.
    pub fn bytes(&self) -> usize {
        self.stored * size_of::<T>()
    }

    /// Iterates over the stored entries, some of which may be blank.
    pub fn stored_entries(&self) -> impl Iterator<Item = &T> {
        self.chunks.iter().zip(&self.states).flat_map(|(chunk, state)| match chunk {
            Some(entries) => &entries[..],
            None => &state.packed.entries[..],
        })
    }

    /// Returns an entry, which is blank if it is free. The packed case is inlined too, because a
    /// call would keep the compiler from merging repeated lookups.
    #[inline(always)]
    pub fn get(&self, number: u32) -> &T {
        let index = number as usize / CHUNK;
        let offset = number as usize % CHUNK;
        if let Some(entries) = &self.chunks[index] {
            return &entries[offset];
        }
        cold_path();
        let packed = &self.states[index].packed;
        packed.position(offset).map_or(&self.blank, |position| &packed.entries[position])
    }

    /// Returns an entry that is in use.
    #[inline(always)]
    pub fn get_mut(&mut self, number: u32) -> &mut T {
        let index = number as usize / CHUNK;
        let offset = number as usize % CHUNK;
        if let Some(entries) = &mut self.chunks[index] {
            return &mut entries[offset];
        }
        cold_path();
        let packed = &mut self.states[index].packed;
        let position = packed.position(offset).expect("the entry is in use");
        &mut packed.entries[position]
    }

    /// Marks a free entry as used, and returns its number.
    #[inline]
    pub fn allocate(&mut self) -> u32 {
        if self.available.is_empty() {
            self.available.push(self.chunks.len() as u32);
            self.add_chunk();
        }
        let index = self.available[self.available.len() - 1] as usize;
        if self.chunks[index].is_none() {
            self.unpack(index);
        }
        let state = &self.states[index];
        let word = state.used.iter().position(|word| *word != u64::MAX).expect("it is available");
        let offset = word * 64 + state.used[word].trailing_ones() as usize;
        if state.used_count + 1 == CHUNK {
            self.available.pop();
        }
        self.mark_used(index, offset)
    }

    /// Marks the given entry of a table that is being loaded as used, or returns `false` if it
    /// already is. With `packs`, its chunk stays packed for as long as it is sparse.
    #[inline]
    pub fn allocate_at(&mut self, number: u32, packs: bool) -> bool {
        let index = number as usize / CHUNK;
        let offset = number as usize % CHUNK;
        while self.chunks.len() <= index {
            self.add_chunk();
        }
        let state = &mut self.states[index];
        if has_bit(&state.used, offset) {
            return false;
        }
        if self.chunks[index].is_none() {
            if packs && is_sparse(state.used_count, CHUNK) {
                state.packed.insert(offset, self.blank);
                self.stored += 1;
            } else {
                self.unpack(index);
            }
        }
        self.mark_used(index, offset);
        true
    }

    /// Makes the entries that [`Self::allocate_at`] has skipped available, lowest number first.
    pub fn finish_loading(&mut self) {
        let indexes = (0..self.states.len() as u32).rev();
        self.available =
            indexes.filter(|index| self.states[*index as usize].used_count < CHUNK).collect();
        for index in 0..self.states.len() {
            self.queue_if_sparse(index);
        }
    }

    fn add_chunk(&mut self) {
        self.chunks.push(None);
        let packed = PackedEntries::with_capacity(0);
        self.states.push(ChunkState { used: [0; WORDS], used_count: 0, is_queued: false, packed });
    }

    #[inline]
    fn mark_used(&mut self, index: usize, offset: usize) -> u32 {
        let state = &mut self.states[index];
        state.used[offset / 64] |= 1 << (offset % 64);
        state.used_count += 1;
        let number = (index * CHUNK + offset) as u32;
        self.len += 1;
        self.end = self.end.max(number + 1);
        number
    }

    /// Frees an entry that is in use.
    pub fn remove(&mut self, number: u32) {
        *self.get_mut(number) = self.blank;
        let index = number as usize / CHUNK;
        let state = &mut self.states[index];
        if state.used_count == CHUNK {
            self.available.push(index as u32);
        }
        state.used[number as usize % CHUNK / 64] &= !(1 << (number % 64));
        state.used_count -= 1;
        self.len -= 1;
        self.queue_if_sparse(index);
    }

    fn stored_in(&self, index: usize) -> usize {
        if self.chunks[index].is_some() { CHUNK } else { self.states[index].packed.entries.len() }
    }

    fn is_chunk_sparse(&self, index: usize) -> bool {
        is_sparse(self.states[index].used_count, self.stored_in(index))
    }

    fn queue_if_sparse(&mut self, index: usize) {
        if !self.states[index].is_queued && self.is_chunk_sparse(index) {
            self.states[index].is_queued = true;
            self.sparse.push_back(index as u32);
        }
    }

    /// Packs the oldest sparse chunk. Returns the number of bytes that this has processed, which
    /// is 0 only if there is nothing to do.
    ///
    /// A packed entry takes longer to find, so a table that is half full is packed only if the
    /// memory `is_needed`.
    pub fn pack_next(&mut self, is_needed: bool) -> usize {
        let is_worthwhile = is_needed || 2 * (self.len as usize) < self.stored;
        if !is_worthwhile || self.sparse.len() <= SPARSE_CHUNKS_KEPT {
            return 0;
        }
        let index = self.sparse.pop_front().expect("the queue is not empty") as usize;
        self.states[index].is_queued = false;
        if self.is_chunk_sparse(index) {
            let state = &self.states[index];
            let mut packed = PackedEntries::with_capacity(state.used_count);
            for offset in set_bits(&state.used) {
                packed.insert(offset, *self.get((index * CHUNK + offset) as u32));
            }
            self.stored -= self.stored_in(index) - state.used_count;
            self.states[index].packed = packed;
            self.chunks[index] = None;
        }
        size_of::<[T; CHUNK]>()
    }

    #[cold]
    fn unpack(&mut self, index: usize) {
        let mut entries =
            self.preallocated.pop().unwrap_or_else(|| into_chunk(vec![self.blank; CHUNK]));
        let packed =
            std::mem::replace(&mut self.states[index].packed, PackedEntries::with_capacity(0));
        self.stored += CHUNK - packed.entries.len();
        for (entry, offset) in packed.entries.into_iter().zip(set_bits(&packed.offsets)) {
            entries[offset] = entry;
        }
        self.chunks[index] = Some(entries);
    }

    pub fn add_preallocated(&mut self, blank_entries: Vec<T>) {
        self.preallocated.push(into_chunk(blank_entries));
    }

    pub fn preallocated_count(&self) -> usize {
        self.preallocated.len()
    }

    pub fn free_preallocated(&mut self) {
        self.preallocated = Vec::new();
    }
}

fn into_chunk<T>(entries: Vec<T>) -> Box<[T; CHUNK]> {
    Box::try_from(entries).ok().expect("a chunk is filled before use")
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::hash::SeededRng;

    /// Goal: packing, unpacking and loading never change an entry, and free the unused memory.
    #[test]
    fn entries_keep_their_numbers_while_the_table_shrinks_and_grows() {
        let mut table = ChunkedTable::new(0u64);
        let mut model = BTreeMap::new();
        let mut rng = SeededRng::new(1);
        for kept_percent in [80, 10, 0, 50] {
            while model.len() < 100 * CHUNK {
                let number = table.allocate();
                *table.get_mut(number) = 1 + rng.below(1 << 60);
                assert_eq!(model.insert(number, *table.get(number)), None);
            }
            assert_eq!(table.end() as usize, 100 * CHUNK, "free numbers are reused");
            model.retain(|number, _| {
                let stays = rng.below(100) < kept_percent;
                if !stays {
                    table.remove(*number);
                    table.pack_next(true);
                }
                stays
            });
            assert!(table.stored <= model.len() * 8 / 7 + SPARSE_CHUNKS_KEPT * CHUNK);

            let mut loaded = ChunkedTable::new(0);
            for (number, value) in model.iter().rev() {
                assert!(loaded.allocate_at(*number, true) && !loaded.allocate_at(*number, true));
                *loaded.get_mut(*number) = *value;
            }
            loaded.finish_loading();
            assert!(loaded.stored <= model.len() * 8 / 7);
            for table in [&table, &loaded] {
                for number in 0..table.end() {
                    assert_eq!(table.get(number), model.get(&number).unwrap_or(&0));
                }
            }
            table = loaded;
        }
    }
}
