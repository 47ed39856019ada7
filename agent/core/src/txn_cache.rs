//! Buffers transactions for synchronizing learners.
//!
//! Recent transactions come from an in-memory cache. Older ones are read from the log in chunks.

use std::collections::VecDeque;
use std::ops::Range;

use zk_wire::Zxid;

use crate::config::Config;

/// The size of a cache chunk. A larger transaction gets a chunk of its own.
const CHUNK_BYTES: usize = 64 << 10;

/// The location of a cached transaction.
#[derive(Debug)]
struct CachedTxn {
    zxid: Zxid,
    /// The chunk's sequence number since the cache was created, modulo 2^32.
    chunk: u32,
    bytes: Range<u32>,
}

/// A cache of the most recently applied transactions, with no gaps within an epoch. The bytes are
/// stored in chunks, so that the cache can grow and evict entries without copying them.
#[derive(Debug)]
pub struct TxnCache {
    /// The minimum number of transactions to keep, as long as they fit in `few_bytes_max`.
    txns_min: usize,
    few_bytes_max: usize,
    /// The size above which the oldest transactions are normally evicted.
    bytes_max: usize,
    /// The size limit while a learner still needs the oldest transaction.
    pinned_bytes_max: usize,
    entries: VecDeque<CachedTxn>,
    /// The encoded transactions. Every chunk contains at least one that is still cached.
    chunks: VecDeque<Vec<u8>>,
    /// The sequence number of the oldest chunk.
    first_chunk: u32,
    /// The total size of the cached transactions.
    bytes: usize,
    /// The zxid immediately before the oldest cached transaction.
    before: Zxid,
    /// The zxid after which a synchronizing learner still needs every transaction.
    pinned: Option<Zxid>,
}

impl TxnCache {
    /// Returns the memory allocated for the encoded transactions.
    pub fn memory_bytes(&self) -> usize {
        self.chunks.iter().map(Vec::capacity).sum()
    }

    /// Creates an empty cache for the transactions that follow `before`.
    pub fn new(config: &Config, before: Zxid) -> TxnCache {
        TxnCache {
            txns_min: config.cache_txns_min,
            few_bytes_max: config.cache_few_bytes_max,
            bytes_max: config.cache_bytes_max,
            pinned_bytes_max: config.cache_pinned_bytes_max,
            entries: VecDeque::new(),
            chunks: VecDeque::new(),
            first_chunk: 0,
            bytes: 0,
            before,
            pinned: None,
        }
    }

    /// Returns an empty cache with the same limits, for the transactions that follow `before`.
    pub fn emptied(&self, before: Zxid) -> TxnCache {
        let entries = VecDeque::new();
        let chunks = VecDeque::new();
        TxnCache { entries, chunks, bytes: 0, before, pinned: None, ..*self }
    }

    /// Protects the transactions after `zxid` from eviction, up to `pinned_bytes_max`.
    pub fn pin(&mut self, zxid: Option<Zxid>) {
        self.pinned = zxid;
    }

    /// Returns whether a synchronizing learner prevents the cache from shrinking.
    pub fn is_pinned(&self) -> bool {
        self.pinned.is_some()
    }

    fn is_too_long(&self) -> bool {
        let oldest = self.entries.front().map(|entry| entry.zxid);
        let is_pinned = self.pinned.is_some_and(|pin| oldest.is_some_and(|oldest| oldest > pin));
        let bytes_max = if is_pinned {
            self.pinned_bytes_max
        } else if self.entries.len() <= self.txns_min {
            self.few_bytes_max
        } else {
            self.bytes_max
        };
        self.bytes > bytes_max
    }

    /// Evicts transactions down to the normal size limit, even if only a few remain. Does nothing
    /// while a learner is synchronizing.
    pub fn shrink(&mut self) {
        while !self.is_pinned() && self.entries.len() > 1 && self.bytes > self.bytes_max {
            self.drop_oldest();
        }
    }

    /// Clears the cache and prepares it for the transactions that follow `before`.
    pub fn reset(&mut self, before: Zxid) {
        *self = self.emptied(before);
    }

    /// Returns the zxid immediately before the oldest cached transaction. A learner that has
    /// reached this zxid can catch up from the cache alone.
    pub fn before(&self) -> Zxid {
        self.before
    }

    /// Returns the zxid of the newest transaction.
    pub fn last(&self) -> Zxid {
        self.entries.back().map_or(self.before, |entry| entry.zxid)
    }

    /// Iterates over the cached zxids, oldest first.
    pub fn zxids(&self) -> impl DoubleEndedIterator<Item = Zxid> + '_ {
        self.entries.iter().map(|entry| entry.zxid)
    }

    /// Appends an applied transaction, evicting old transactions if the cache is full.
    pub fn push(&mut self, zxid: Zxid, txn: &[u8]) {
        let last = self.last();
        assert!(zxid > last, "transaction {zxid} was applied out of order, after {last}");
        let is_next = zxid.epoch() > last.epoch() || zxid.0 == last.0 + 1;
        assert!(
            is_next || self.entries.is_empty(),
            "transactions are missing between {last} and {zxid}"
        );

        if self.chunks.back().is_none_or(|last| last.capacity() - last.len() < txn.len()) {
            if let Some(last) = self.chunks.back_mut() {
                // Without this, transactions just over half a chunk in size would waste nearly half
                // of the memory.
                last.shrink_to(last.len() + CHUNK_BYTES / 16);
            }
            self.chunks.push_back(Vec::with_capacity(txn.len().max(CHUNK_BYTES)));
        }
        let chunk = self.first_chunk.wrapping_add(self.chunks.len() as u32 - 1);
        let last = self.chunks.back_mut().expect("a chunk was added if none existed");
        let start = last.len() as u32;
        last.extend_from_slice(txn);
        self.entries.push_back(CachedTxn { zxid, chunk, bytes: start..last.len() as u32 });
        self.bytes += txn.len();

        while self.entries.len() > 1 && self.is_too_long() {
            self.drop_oldest();
        }
    }

    /// Appends a replayed transaction, clearing the cache first if there is a gap.
    pub fn push_replayed(&mut self, zxid: Zxid, txn: &[u8]) {
        let last = self.last();
        if zxid <= last || (zxid.epoch() == last.epoch() && zxid.0 != last.0 + 1) {
            self.reset(Zxid(zxid.0 - 1));
        }
        self.push(zxid, txn);
    }

    fn drop_oldest(&mut self) {
        let Some(oldest) = self.entries.pop_front() else { return };
        self.before = oldest.zxid;
        self.bytes -= oldest.bytes.len();
        if self.entries.front().is_none_or(|next| next.chunk != oldest.chunk) {
            self.chunks.pop_front();
            self.first_chunk = self.first_chunk.wrapping_add(1);
        }
    }

    /// Iterates over the transactions after `zxid`, oldest first.
    pub fn after(&self, zxid: Zxid) -> impl Iterator<Item = (Zxid, &[u8])> {
        let from = self.entries.partition_point(|entry| entry.zxid <= zxid);
        self.entries.range(from..).map(|CachedTxn { zxid, chunk, bytes }| {
            let chunk = &self.chunks[chunk.wrapping_sub(self.first_chunk) as usize];
            (*zxid, &chunk[bytes.start as usize..bytes.end as usize])
        })
    }

    /// Returns the newest transaction at or before `zxid`, or `None` if `zxid` predates the cache.
    pub fn at_or_below(&self, zxid: Zxid) -> Option<Zxid> {
        let end = self.entries.partition_point(|entry| entry.zxid <= zxid);
        match end.checked_sub(1) {
            Some(index) => Some(self.entries[index].zxid),
            None => (zxid >= self.before).then_some(self.before),
        }
    }
}

/// Consecutive transactions that were read from the log on disk, oldest first.
#[derive(Debug)]
pub struct LogChunk {
    /// The last transaction before this chunk, or `None` if the log does not go back that far.
    pub before: Option<Zxid>,
    /// An upper estimate of the log size from this chunk onward. Only the first chunk needs it.
    pub bytes_above: u64,
    entries: Vec<(Zxid, Range<usize>)>,
    bytes: Vec<u8>,
}

impl LogChunk {
    pub fn new(before: Option<Zxid>, bytes_above: u64) -> LogChunk {
        LogChunk { before, bytes_above, entries: Vec::new(), bytes: Vec::new() }
    }

    pub fn push(&mut self, zxid: Zxid, txn: &[u8]) {
        let start = self.bytes.len();
        self.bytes.extend_from_slice(txn);
        self.entries.push((zxid, start..self.bytes.len()));
    }

    /// Returns the total size of the transactions.
    pub fn bytes(&self) -> usize {
        self.bytes.len()
    }

    /// Iterates over the transactions, oldest first.
    pub fn txns(&self) -> impl Iterator<Item = (Zxid, &[u8])> {
        self.entries.iter().map(|(zxid, range)| (*zxid, &self.bytes[range.clone()]))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TXNS_MIN: usize = 500;
    const BYTES_MAX: usize = 32 << 20;

    fn cache_after(zxid: Zxid) -> TxnCache {
        TxnCache::new(&Config::default(), zxid)
    }

    #[test]
    fn eviction_keeps_the_cached_transactions_contiguous() {
        let mut cache = cache_after(Zxid::new(1, 4));
        let txn = vec![7u8; 40_000];
        for counter in 5..3000 {
            cache.push(Zxid::new(1, counter), &txn);
        }
        assert_eq!(cache.last(), Zxid::new(1, 2999));
        assert!(cache.before() > Zxid::new(1, 4));
        let kept: Vec<Zxid> = cache.after(cache.before()).map(|(zxid, _)| zxid).collect();
        assert_eq!(kept.len() as u32, 2999 - cache.before().counter());
        assert!(kept.len() >= TXNS_MIN && kept.len() * 40_000 <= BYTES_MAX);
        assert!(cache.after(Zxid::new(1, 2998)).all(|(_, bytes)| bytes == &txn[..]));
        assert_eq!(cache.after(Zxid::new(1, 2998)).count(), 1);
    }

    /// Goal: the transactions that a synchronizing learner needs stay cached, up to the limit.
    #[test]
    fn pinned_transactions_stay_cached_up_to_the_limit() {
        let mut cache = cache_after(Zxid::new(1, 4));
        let txn = vec![7u8; 400_000];
        cache.pin(Some(Zxid::new(1, 9)));
        for counter in 5..300 {
            cache.push(Zxid::new(1, counter), &txn);
        }
        assert_eq!(cache.before(), Zxid::new(1, 9));
        for counter in 300..1000 {
            cache.push(Zxid::new(1, counter), &txn);
        }
        assert!(cache.before() > Zxid::new(1, 9), "pinned transactions are limited too");
        assert!(cache.entries.len() * 400_000 <= cache.pinned_bytes_max);
        cache.pin(None);
        cache.push(Zxid::new(1, 1000), &txn);
        assert_eq!(cache.entries.len(), Config::default().cache_few_bytes_max / 400_000);
    }

    #[test]
    fn shrinking_evicts_large_transactions_unless_a_learner_needs_them() {
        let mut cache = TxnCache::new(&Config::default(), Zxid::new(1, 0));
        for counter in 1..=20 {
            cache.push(Zxid::new(1, counter), &vec![7; 1 << 20]);
        }
        cache.pin(Some(Zxid::new(1, 0)));
        cache.shrink();
        assert_eq!(cache.before(), Zxid::new(1, 0));
        cache.pin(None);
        cache.shrink();
        assert_eq!(cache.before(), Zxid::new(1, 12));
        assert_eq!(cache.memory_bytes(), 8 << 20);
    }

    /// Goal: the size limit applies even to a few large transactions, and their memory is freed.
    #[test]
    fn few_large_txns_are_bounded_in_bytes() {
        let mut cache = cache_after(Zxid::new(1, 0));
        let large = vec![7u8; 1_000_000];
        let small = [7u8; 100];
        for counter in 1..400 {
            cache.push(Zxid::new(1, counter), &large);
            let kept: usize = cache.after(cache.before()).map(|(_, txn)| txn.len()).sum();
            assert!(
                kept <= Config::default().cache_few_bytes_max
                    && cache.memory_bytes() <= Config::default().cache_few_bytes_max
            );
        }
        assert_eq!(cache.entries.len(), Config::default().cache_few_bytes_max / 1_000_000);
        for counter in 400..400 + 2 * TXNS_MIN as u32 {
            cache.push(Zxid::new(1, counter), &small);
        }
        assert!(cache.memory_bytes() <= BYTES_MAX + CHUNK_BYTES, "{}", cache.memory_bytes());
        assert!(cache.entries.len() >= TXNS_MIN);
        // A transaction that exceeds the limit by itself is kept until the next one arrives.
        let next = Zxid(cache.last().0 + 1);
        cache.push(next, &vec![7u8; Config::default().cache_few_bytes_max + 1]);
        assert_eq!(cache.zxids().collect::<Vec<_>>(), [next]);
    }

    /// Goal: transactions of all sizes are returned intact, and memory usage stays near the limit.
    #[test]
    fn transactions_of_all_sizes_are_returned_intact_with_little_overhead() {
        let config = Config { cache_bytes_max: 4 << 20, cache_txns_min: 1, ..Config::default() };
        let mut cache = TxnCache::new(&config, Zxid::ZERO);
        cache.first_chunk = u32::MAX - 300;
        let sizes = [100, 33_000, 33_000, 1, CHUNK_BYTES, 44, CHUNK_BYTES + 1];
        let txn = |zxid: Zxid| vec![zxid.0 as u8; sizes[zxid.0 as usize % sizes.len()]];
        for zxid in (1..500).map(Zxid) {
            cache.push(zxid, &txn(zxid));
            assert!(cache.memory_bytes() <= 9 << 19, "{}", cache.memory_bytes());
        }
        assert!(cache.after(Zxid::ZERO).count() > 100);
        assert!(cache.after(Zxid::ZERO).all(|(zxid, bytes)| bytes == txn(zxid)));
    }

    #[test]
    fn a_new_epoch_follows_any_counter() {
        let mut cache = cache_after(Zxid::ZERO);
        cache.push(Zxid::new(1, 1), b"a");
        cache.push(Zxid::new(3, 1), b"b");
        assert_eq!(cache.at_or_below(Zxid::new(2, 9)), Some(Zxid::new(1, 1)));
        assert_eq!(cache.at_or_below(Zxid::new(3, 1)), Some(Zxid::new(3, 1)));
        assert_eq!(cache.at_or_below(Zxid::ZERO), Some(Zxid::ZERO));
        assert_eq!(cache.at_or_below(Zxid::NONE), None);
    }

    #[test]
    #[should_panic(expected = "transactions are missing between")]
    fn a_gap_stops_the_server() {
        let mut cache = cache_after(Zxid::ZERO);
        cache.push(Zxid::new(1, 1), b"a");
        cache.push(Zxid::new(1, 3), b"b");
    }
}
