//! Stores znode names and data in fixed-size blocks, avoiding the allocator's per-block overhead.
//!
//! Each 64 KiB chunk contains blocks of one size class. Classes are 8 bytes apart up to 1 KiB, and
//! above that there are eight classes for each doubling. Blocks larger than 16 KiB are allocated
//! individually. Freed memory is reused by the next allocation, or released by `compaction`, which
//! also *evacuates* sparse chunks by moving their blocks into the gaps of other chunks.

use std::cmp::Reverse;

pub(super) const CHUNK_BYTES: usize = 64 << 10;
const UNIT: usize = 8;
const CHUNK_UNITS: u32 = (CHUNK_BYTES / UNIT) as u32;
const SMALL_MAX: usize = 16 << 10;
const LARGE_BIT: u32 = 1 << 31;
/// The number of chunks that a handle can address, which hold 16 GiB. When all of them are in use,
/// small blocks are also allocated individually.
const CHUNKS_MAX: usize = (LARGE_BIT / CHUNK_UNITS) as usize;
/// The amount of unused memory that compaction leaves for reuse.
const UNUSED_BYTES_KEPT: usize = 2 << 20;
const NO_BLOCK: u32 = u32::MAX;

/// A handle to a block in the arena.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BlockHandle(u32);

impl BlockHandle {
    /// The zero-length block, which uses no memory.
    pub const NONE: BlockHandle = BlockHandle(NO_BLOCK);
}

#[derive(Debug, Default)]
struct ArenaChunk {
    bytes: Box<[u8]>,
    class: u16,
    /// The number of blocks in use.
    live: u32,
    /// The head of the free list, as an offset in multiples of `UNIT` bytes.
    free: u32,
    /// The index of the first block that has never been allocated.
    first_unused: u32,
    /// The chunk's position in its class's list of available chunks, if it is in that list.
    position: Option<u32>,
    /// Whether the chunk's blocks are being moved. It then takes no new ones.
    is_evacuating: bool,
}

#[derive(Debug, Default)]
struct SizeClass {
    blocks_per_chunk: usize,
    /// The chunks that take new blocks. The last one is filled first.
    available: Vec<u32>,
    /// The number of free blocks in those chunks.
    free_blocks: usize,
}

impl SizeClass {
    /// Returns how many chunks the class could do without.
    fn surplus_chunks(&self) -> usize {
        self.free_blocks.checked_div(self.blocks_per_chunk).unwrap_or(0)
    }
}

/// An allocator that groups blocks by size class.
#[derive(Debug, Default)]
pub struct BlockArena {
    chunks: Vec<ArenaChunk>,
    classes: Vec<SizeClass>,
    /// The indexes of the chunks that have no memory.
    spare: Vec<u32>,
    large: Vec<Box<[u8]>>,
    large_free: Vec<u32>,
    /// The memory of empty chunks and freed large blocks. Freeing it right away would make a
    /// transaction that deletes much data take a long time.
    unused: Vec<Box<[u8]>>,
    unused_bytes: usize,
    /// The total size of all chunks, large blocks and unused memory.
    bytes: usize,
}

/// Returns the size class and block size for a length in `1..=SMALL_MAX`.
fn class_of(length: usize) -> (usize, usize) {
    if length <= 1024 {
        let class = length.div_ceil(UNIT);
        return (class, class * UNIT);
    }
    // Above 1 KiB, each doubling is divided into eight classes.
    let doubling = (length - 1).ilog2() - 10;
    let step = 128usize << doubling;
    let steps = (length - (1024 << doubling)).div_ceil(step);
    (128 + doubling as usize * 8 + steps, (1024 << doubling) + steps * step)
}

impl BlockArena {
    /// Returns the arena's memory usage in bytes.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Allocates a block of at least `length` bytes. The block may contain stale data.
    pub fn alloc(&mut self, length: usize) -> BlockHandle {
        if length == 0 {
            return BlockHandle::NONE;
        }
        if length > SMALL_MAX {
            return self.alloc_large(length);
        }

        let (class, size) = class_of(length);
        if self.classes.len() <= class {
            self.classes.resize_with(class + 1, SizeClass::default);
        }
        let number = match self.classes[class].available.last() {
            Some(number) => *number,
            // Allocate the full size, because the block may be reused for any length in its class.
            None if self.chunks_in_use() == CHUNKS_MAX => return self.alloc_large(size),
            None => self.open_chunk(class, size),
        };

        let chunk = &mut self.chunks[number as usize];
        let offset = if chunk.free != NO_BLOCK {
            let offset = chunk.free;
            let start = offset as usize * UNIT;
            let next: [u8; 4] =
                chunk.bytes[start..start + 4].try_into().expect("the slice has four bytes");
            chunk.free = u32::from_le_bytes(next);
            offset
        } else {
            chunk.first_unused += 1;
            (chunk.first_unused - 1) * (size / UNIT) as u32
        };

        chunk.live += 1;
        let class = &mut self.classes[class];
        class.free_blocks -= 1;
        if chunk.live as usize == class.blocks_per_chunk {
            chunk.position = None;
            class.available.pop();
        }
        BlockHandle(number * CHUNK_UNITS + offset)
    }

    fn open_chunk(&mut self, class: usize, size: usize) -> u32 {
        let number = self.spare.pop().unwrap_or_else(|| {
            self.chunks.push(ArenaChunk::default());
            (self.chunks.len() - 1) as u32
        });
        assert!((number as usize) < CHUNKS_MAX, "a handle cannot address chunk {number}");
        // The rest of a chunk of large blocks would waste up to a fifth of its memory.
        let length = if size > 1024 { CHUNK_BYTES / size * size } else { CHUNK_BYTES };
        self.chunks[number as usize] = ArenaChunk {
            bytes: self.obtain_memory(length),
            class: class as u16,
            free: NO_BLOCK,
            position: Some(0),
            ..ArenaChunk::default()
        };
        let class = &mut self.classes[class];
        class.blocks_per_chunk = length / size;
        class.free_blocks += class.blocks_per_chunk;
        class.available.push(number);
        number
    }

    /// Reuses unused memory, or first frees an equal amount, so that the arena grows only if it has
    /// none.
    fn obtain_memory(&mut self, length: usize) -> Box<[u8]> {
        let mut memory = None;
        let mut taken_bytes = 0;
        while taken_bytes < length
            && let Some(unused) = self.take_unused()
        {
            taken_bytes += unused.len();
            memory = Some(unused).filter(|unused| unused.len() == length);
        }
        self.bytes += length;
        memory.unwrap_or_else(|| vec![0; length].into_boxed_slice())
    }

    fn add_unused(&mut self, memory: Box<[u8]>) {
        self.unused_bytes += memory.len();
        self.unused.push(memory);
    }

    fn take_unused(&mut self) -> Option<Box<[u8]>> {
        let memory = self.unused.pop()?;
        self.unused_bytes -= memory.len();
        self.bytes -= memory.len();
        Some(memory)
    }

    /// Frees one piece of unused memory, unless little is left. Returns its size.
    pub(super) fn free_next_unused(&mut self) -> usize {
        if self.unused_bytes <= UNUSED_BYTES_KEPT {
            return 0;
        }
        self.take_unused().map_or(0, |memory| memory.len())
    }

    pub(super) fn add_preallocated(&mut self, bytes: Vec<u8>) {
        assert_eq!(bytes.len(), CHUNK_BYTES, "a preallocated chunk must be filled before use");
        self.bytes += CHUNK_BYTES;
        self.add_unused(bytes.into());
    }

    pub(super) fn free_preallocated(&mut self) {
        while self.take_unused().is_some() {}
    }

    pub(super) fn chunks_in_use(&self) -> usize {
        self.chunks.len() - self.spare.len()
    }

    fn alloc_large(&mut self, length: usize) -> BlockHandle {
        let bytes = self.obtain_memory(length);
        let number = match self.large_free.pop() {
            Some(number) => {
                self.large[number as usize] = bytes;
                number
            }
            None => {
                self.large.push(bytes);
                (self.large.len() - 1) as u32
            }
        };
        BlockHandle(number | LARGE_BIT)
    }

    /// Frees a block. `length` must be in the size class that the block was allocated with.
    pub fn free(&mut self, block: BlockHandle, length: usize) {
        if block == BlockHandle::NONE {
            return;
        }
        if block.0 & LARGE_BIT != 0 {
            let number = block.0 & !LARGE_BIT;
            let memory = std::mem::take(&mut self.large[number as usize]);
            self.add_unused(memory);
            self.large_free.push(number);
            return;
        }

        let number = block.0 / CHUNK_UNITS;
        let offset = block.0 % CHUNK_UNITS;
        let (class, _) = class_of(length);
        let chunk = &mut self.chunks[number as usize];
        assert_eq!(usize::from(chunk.class), class, "a block was freed with the wrong length");
        let start = offset as usize * UNIT;
        chunk.bytes[start..start + 4].copy_from_slice(&chunk.free.to_le_bytes());
        chunk.free = offset;
        chunk.live -= 1;

        let class = &mut self.classes[class];
        if !chunk.is_evacuating {
            class.free_blocks += 1;
            if chunk.position.is_none() {
                chunk.position = Some(class.available.len() as u32);
                class.available.push(number);
            }
        }
        if chunk.live == 0 {
            self.close_chunk(number);
        }
    }

    fn close_chunk(&mut self, number: u32) {
        let chunk = std::mem::take(&mut self.chunks[number as usize]);
        if let Some(position) = chunk.position {
            let class = &mut self.classes[usize::from(chunk.class)];
            class.free_blocks -= class.blocks_per_chunk;
            class.available.swap_remove(position as usize);
            if let Some(moved) = class.available.get(position as usize) {
                self.chunks[*moved as usize].position = Some(position);
            }
        }
        self.add_unused(chunk.bytes);
        self.spare.push(number);
    }

    /// Returns how much memory an evacuation would free.
    pub(super) fn reclaimable_bytes(&self) -> usize {
        self.classes.iter().map(SizeClass::surplus_chunks).sum::<usize>() * CHUNK_BYTES
    }

    /// Marks the emptiest chunks of each class, as far as their blocks fit into the other chunks.
    /// The caller must then relocate every block for which [`Self::is_evacuating`] is true.
    pub(super) fn begin_evacuation(&mut self) {
        for class in self.classes.iter_mut().filter(|class| class.surplus_chunks() > 0) {
            let kept = class.available.len() - class.surplus_chunks();
            let fullest_first = |number: &u32| Reverse(self.chunks[*number as usize].live);
            class.available.select_nth_unstable_by_key(kept, fullest_first);
            for (position, number) in class.available.iter().enumerate() {
                let chunk = &mut self.chunks[*number as usize];
                chunk.is_evacuating = position >= kept;
                chunk.position = (position < kept).then_some(position as u32);
                if chunk.is_evacuating {
                    class.free_blocks -= class.blocks_per_chunk - chunk.live as usize;
                }
            }
            class.available.truncate(kept);
        }
    }

    #[inline]
    pub(super) fn is_evacuating(&self, block: BlockHandle) -> bool {
        block.0 & LARGE_BIT == 0 && self.chunks[(block.0 / CHUNK_UNITS) as usize].is_evacuating
    }

    /// Moves the contents of a small block into a new one, and frees the old block.
    pub(super) fn relocate(&mut self, old: BlockHandle, length: usize) -> BlockHandle {
        let new = self.alloc(length);
        let source = (old.0 / CHUNK_UNITS) as usize;
        let start = (old.0 % CHUNK_UNITS) as usize * UNIT;
        let bytes = std::mem::take(&mut self.chunks[source].bytes);
        self.get_mut(new, length).copy_from_slice(&bytes[start..start + length]);
        self.chunks[source].bytes = bytes;
        self.free(old, length);
        new
    }

    /// Returns the first `length` bytes of a block.
    #[inline(always)]
    pub fn get(&self, block: BlockHandle, length: usize) -> &[u8] {
        if block.0 & LARGE_BIT != 0 {
            return match block {
                BlockHandle::NONE => &[],
                _ => &self.large[(block.0 & !LARGE_BIT) as usize][..length],
            };
        }
        let start = (block.0 % CHUNK_UNITS) as usize * UNIT;
        &self.chunks[(block.0 / CHUNK_UNITS) as usize].bytes[start..start + length]
    }

    /// Returns the first `length` bytes of a block for writing.
    #[inline]
    pub fn get_mut(&mut self, block: BlockHandle, length: usize) -> &mut [u8] {
        if block == BlockHandle::NONE {
            return &mut [];
        }
        if block.0 & LARGE_BIT != 0 {
            return &mut self.large[(block.0 & !LARGE_BIT) as usize][..length];
        }
        let start = (block.0 % CHUNK_UNITS) as usize * UNIT;
        &mut self.chunks[(block.0 / CHUNK_UNITS) as usize].bytes[start..start + length]
    }

    /// Returns whether both lengths need the same block size, so that a block can be reused.
    #[inline]
    pub fn same_size(&self, a: usize, b: usize) -> bool {
        if a > SMALL_MAX || b > SMALL_MAX {
            return a == b;
        }
        a != 0 && b != 0 && class_of(a).0 == class_of(b).0
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::hash::SeededRng;

    #[test]
    fn classes_hold_their_lengths() {
        let mut before = 0;
        for length in 1..=SMALL_MAX {
            let (class, size) = class_of(length);
            assert!(size >= length && size % UNIT == 0, "{length} in {size}");
            assert!(size <= length + 8 || size * 8 <= length * 9 + 64, "{length} in {size}");
            assert!(class >= before);
            before = class;
        }
    }

    /// Goal: blocks never overlap, regardless of the order in which they are allocated and freed.
    #[test]
    fn random_use_keeps_every_byte() {
        let mut arena = BlockArena::default();
        let mut rng = SeededRng::new(1);
        let mut live: Vec<(BlockHandle, usize, u8)> = Vec::new();
        for round in 0..60_000u32 {
            if live.len() > 2000 || (round % 3 == 0 && !live.is_empty()) {
                let at = rng.below(live.len() as u64) as usize;
                let (block, length, mark) = live.swap_remove(at);
                assert!(arena.get(block, length).iter().all(|b| *b == mark), "{length}");
                arena.free(block, length);
            } else {
                let length = match rng.below(50) {
                    0 => rng.below(40_000) as usize,
                    _ => rng.below(300) as usize,
                };
                let block = arena.alloc(length);
                arena.get_mut(block, length).fill(round as u8);
                live.push((block, length, round as u8));
            }
        }
        for (block, length, mark) in live {
            assert!(arena.get(block, length).iter().all(|b| *b == mark));
            arena.free(block, length);
        }
        assert!(arena.chunks.iter().all(|chunk| chunk.live == 0));
    }

    #[test]
    fn small_blocks_are_allocated_individually_when_all_chunks_are_in_use() {
        let mut arena = BlockArena::default();
        arena.chunks.resize_with(CHUNKS_MAX - 1, ArenaChunk::default);
        let in_last_chunk = arena.alloc(8);
        arena.get_mut(in_last_chunk, 8).fill(1);
        arena.add_preallocated(vec![0; CHUNK_BYTES]);

        let individual = arena.alloc(9);
        assert!(arena.same_size(9, 16));
        arena.get_mut(individual, 16).fill(2);
        assert_eq!(arena.get(in_last_chunk, 8), [1; 8]);
        assert_eq!(arena.get(individual, 16), [2; 16]);
        arena.free(individual, 16);
        arena.free_preallocated();
        assert_eq!(arena.bytes(), CHUNK_BYTES);
    }
}
