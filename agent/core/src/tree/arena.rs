//! Stores znode names and data in fixed-size blocks, avoiding the allocator's per-block overhead.
//!
//! Each 64 KiB chunk contains blocks of one size class. Classes are 8 bytes apart up to 1 KiB, and
//! above that there are eight classes for each doubling. Blocks larger than 16 KiB are allocated
//! individually. An empty chunk returns to a pool and can be reused for any class.

pub(super) const CHUNK_BYTES: usize = 64 << 10;
const UNIT: usize = 8;
const CHUNK_UNITS: u32 = (CHUNK_BYTES / UNIT) as u32;
const SMALL_MAX: usize = 16 << 10;
const LARGE_BIT: u32 = 1 << 31;
/// The number of chunks that a handle can address, which hold 16 GiB. When all of them are in use,
/// small blocks are also allocated individually.
const CHUNKS_MAX: usize = (LARGE_BIT / CHUNK_UNITS) as usize;
/// The maximum number of empty chunks that keep their memory for reuse.
const SPARE_CHUNKS_MAX: usize = 16;
const NO_BLOCK: u32 = u32::MAX;

/// A handle to a block in the arena.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BlockHandle(u32);

impl BlockHandle {
    /// The zero-length block, which uses no memory.
    pub const NONE: BlockHandle = BlockHandle(NO_BLOCK);
}

#[derive(Debug)]
struct ArenaChunk {
    bytes: Box<[u8]>,
    class: u16,
    /// The number of blocks in use.
    live: u32,
    /// The head of the free list, as an offset in multiples of `UNIT` bytes.
    free: u32,
    /// The index of the first block that has never been allocated.
    first_unused: u32,
    /// Whether the chunk is in its class's list of chunks with free blocks.
    is_available: bool,
}

/// An allocator that groups blocks by size class.
#[derive(Debug, Default)]
pub struct BlockArena {
    chunks: Vec<ArenaChunk>,
    /// For each size class, the chunks that may have free blocks.
    available: Vec<Vec<u32>>,
    /// The indexes of the empty chunks.
    spare: Vec<u32>,
    large: Vec<Box<[u8]>>,
    large_free: Vec<u32>,
    /// The total size of all chunks and large blocks.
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
        if self.available.len() <= class {
            self.available.resize_with(class + 1, Vec::new);
        }
        let number = match self.available[class].last() {
            Some(number) => *number,
            // Allocate the full size, because the block may be reused for any length in its class.
            None if self.chunks_in_use() == CHUNKS_MAX => return self.alloc_large(size),
            None => self.open_chunk(class),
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
        if chunk.free == NO_BLOCK && (chunk.first_unused as usize + 1) * size > CHUNK_BYTES {
            chunk.is_available = false;
            self.available[class].pop();
        }
        BlockHandle(number * CHUNK_UNITS + offset)
    }

    fn open_chunk(&mut self, class: usize) -> u32 {
        let number = self.spare.pop().unwrap_or_else(|| self.add_chunk(Box::default()));
        assert!((number as usize) < CHUNKS_MAX, "a handle cannot address chunk {number}");
        let chunk = &mut self.chunks[number as usize];
        if chunk.bytes.is_empty() {
            chunk.bytes = vec![0; CHUNK_BYTES].into_boxed_slice();
            self.bytes += CHUNK_BYTES;
        }
        chunk.class = class as u16;
        chunk.live = 0;
        chunk.free = NO_BLOCK;
        chunk.first_unused = 0;
        chunk.is_available = true;
        self.available[class].push(number);
        number
    }

    fn add_chunk(&mut self, bytes: Box<[u8]>) -> u32 {
        self.bytes += bytes.len();
        let chunk = ArenaChunk {
            bytes,
            class: 0,
            live: 0,
            free: NO_BLOCK,
            first_unused: 0,
            is_available: false,
        };
        self.chunks.push(chunk);
        (self.chunks.len() - 1) as u32
    }

    pub(super) fn add_preallocated(&mut self, bytes: Vec<u8>) {
        assert_eq!(bytes.len(), CHUNK_BYTES, "a preallocated chunk must be filled before use");
        if self.chunks.len() < CHUNKS_MAX {
            let number = self.add_chunk(bytes.into());
            self.spare.push(number);
        }
    }

    pub(super) fn free_preallocated(&mut self) {
        for number in &self.spare {
            self.bytes -= std::mem::take(&mut self.chunks[*number as usize].bytes).len();
        }
    }

    pub(super) fn chunks_in_use(&self) -> usize {
        self.chunks.len() - self.spare.len()
    }

    fn alloc_large(&mut self, length: usize) -> BlockHandle {
        let bytes = vec![0; length].into_boxed_slice();
        self.bytes += length;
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
            self.bytes -= std::mem::take(&mut self.large[number as usize]).len();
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

        if !chunk.is_available {
            chunk.is_available = true;
            self.available[class].push(number);
        }
        if chunk.live == 0 {
            self.retire(number, class);
        }
    }

    /// Returns an empty chunk to the pool, unless no other chunk in its class has free blocks.
    fn retire(&mut self, number: u32, class: usize) {
        let list = &mut self.available[class];
        if list.len() == 1 {
            return;
        }
        // Recently used chunks are at the end, so the search from there is usually short.
        let Some(position) = list.iter().rposition(|chunk| *chunk == number) else { return };
        list.swap_remove(position);
        let chunk = &mut self.chunks[number as usize];
        chunk.is_available = false;
        if self.spare.len() >= SPARE_CHUNKS_MAX {
            self.bytes -= std::mem::take(&mut chunk.bytes).len();
        }
        self.spare.push(number);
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
        for _ in 1..CHUNKS_MAX {
            arena.add_chunk(Box::default());
        }
        let in_last_chunk = arena.alloc(8);
        arena.get_mut(in_last_chunk, 8).fill(1);
        arena.add_preallocated(vec![0; CHUNK_BYTES]);

        let individual = arena.alloc(9);
        assert!(arena.same_size(9, 16));
        arena.get_mut(individual, 16).fill(2);
        assert_eq!(arena.get(in_last_chunk, 8), [1; 8]);
        assert_eq!(arena.get(individual, 16), [2; 16]);
        arena.free(individual, 16);
        assert_eq!(arena.bytes(), CHUNK_BYTES);
    }
}
