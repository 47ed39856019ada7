//! A seeded hash function for paths, and a deterministic random number generator.
//!
//! The hash uses folded multiplication on eight bytes at a time. It is not cryptographic, but
//! clients cannot precompute collisions because they do not know the seed.

const K0: u64 = 0x9e37_79b9_7f4a_7c15;
const K1: u64 = 0xd6e8_feb8_6659_fd93;

#[inline]
fn fold(a: u64, b: u64) -> u64 {
    let wide = u128::from(a) * u128::from(b);
    (wide as u64) ^ ((wide >> 64) as u64)
}

/// Hashes `bytes` with a seed. All 64 bits of the result are well distributed.
#[inline]
pub fn hash(seed: u64, bytes: &[u8]) -> u64 {
    finish(seed, absorb(seed, seed ^ K0, bytes.as_chunks().0), bytes)
}

#[inline(always)]
fn absorb(seed: u64, mut state: u64, words: &[[u8; 8]]) -> u64 {
    for word in words {
        state = fold(state ^ u64::from_le_bytes(*word), K1 ^ seed.rotate_left(17));
    }
    state
}

/// Completes a hash. `state` must already include every complete 8-byte word of `bytes`.
#[inline(always)]
fn finish(seed: u64, state: u64, bytes: &[u8]) -> u64 {
    let (_, rest) = bytes.as_chunks::<8>();
    // Read the remainder as a little-endian number. A variable-length copy would call `memcpy`.
    let last = match bytes.last_chunk() {
        Some(word) => u64::from_le_bytes(*word) >> 8 >> (56 - 8 * rest.len()),
        None => rest.iter().rfold(0, |word, byte| word << 8 | u64::from(*byte)),
    };
    fold(fold(state ^ last, K1 ^ (bytes.len() as u64)) ^ K1, K0 ^ seed)
}

/// Hashes successively longer prefixes of a byte string without rehashing the earlier bytes.
#[derive(Debug)]
pub struct PrefixHasher {
    seed: u64,
    /// The hash state after the first `words` 8-byte words.
    state: u64,
    words: usize,
}

impl PrefixHasher {
    #[inline]
    pub fn new(seed: u64) -> PrefixHasher {
        PrefixHasher { seed, state: seed ^ K0, words: 0 }
    }

    /// Returns the same value as [`hash`]. `bytes` must start with the bytes of the previous call.
    #[inline]
    pub fn hash(&mut self, bytes: &[u8]) -> u64 {
        let (words, _) = bytes.as_chunks();
        self.state = absorb(self.seed, self.state, &words[self.words..]);
        self.words = words.len();
        finish(self.seed, self.state, bytes)
    }
}

/// A deterministic xorshift generator, used for purposes such as randomizing snapshot timing.
#[derive(Clone, Debug)]
pub struct SeededRng(u64);

impl SeededRng {
    /// Creates a generator. Every seed is valid, including 0.
    pub fn new(seed: u64) -> SeededRng {
        SeededRng(hash(seed, b"rng") | 1)
    }

    /// Returns a number in `0..bound`, or 0 if `bound` is 0.
    pub fn below(&mut self, bound: u64) -> u64 {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        if bound == 0 { 0 } else { self.0 % bound }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_byte_matters_at_every_length() {
        for length in 0..26 {
            for at in 0..length {
                let mut other = vec![b'a'; length];
                other[at] = b'b';
                assert_ne!(hash(1, &other), hash(1, &vec![b'a'; length]), "{at} of {length}");
            }
        }
    }

    #[test]
    fn length_and_seed_matter() {
        assert_ne!(hash(1, b"/a"), hash(2, b"/a"));
        assert_ne!(hash(1, b"/a"), hash(1, b"/a\0"));
        assert_ne!(hash(1, b"12345678"), hash(1, b"12345678\0"));
        assert_eq!(hash(7, b"/zookeeper"), hash(7, b"/zookeeper"));
    }
}
