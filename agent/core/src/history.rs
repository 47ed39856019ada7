//! Txns for learners: the newest applied ones in memory, and pieces of the log on disk.

use std::collections::VecDeque;
use std::ops::Range;

use zk_wire::Zxid;

use crate::config::Config;

/// Bytes of a chunk, unless one txn is larger.
const CHUNK_BYTES: usize = 64 << 10;

/// A txn, and where its bytes are.
#[derive(Debug)]
struct Entry {
    zxid: Zxid,
    /// Chunks are counted from the first that the window ever had, modulo 2^32.
    chunk: u32,
    bytes: Range<u32>,
}

/// A window over the newest applied txns, without gaps inside an epoch. Their bytes are in chunks, so
/// that the window moves and grows without copying them.
#[derive(Debug)]
pub struct History {
    /// Txns that are kept at least, as far as `few_bytes_max` allows.
    txns_min: usize,
    few_bytes_max: usize,
    /// Above this many bytes, older txns are dropped.
    bytes_max: usize,
    /// The limit while a learner needs the oldest txn.
    pinned_bytes_max: usize,
    entries: VecDeque<Entry>,
    /// Each holds at least one of the entries' txns.
    chunks: VecDeque<Vec<u8>>,
    /// The number of the oldest chunk.
    first_chunk: u32,
    /// Bytes of the entries' txns.
    bytes: usize,
    /// The txn before the oldest one that is kept.
    before: Zxid,
    /// A learner that is being brought up has everything up to here.
    pinned: Option<Zxid>,
}

impl History {
    /// Bytes of memory for the txns.
    pub fn memory_bytes(&self) -> usize {
        self.chunks.iter().map(Vec::capacity).sum()
    }

    /// A window that begins after this txn.
    pub fn new(config: &Config, before: Zxid) -> History {
        History {
            txns_min: config.history_txns_min,
            few_bytes_max: config.history_few_bytes_max,
            bytes_max: config.history_bytes_max,
            pinned_bytes_max: config.history_pinned_bytes_max,
            entries: VecDeque::new(),
            chunks: VecDeque::new(),
            first_chunk: 0,
            bytes: 0,
            before,
            pinned: None,
        }
    }

    /// An empty window with the same limits, which begins after this txn.
    pub fn emptied(&self, before: Zxid) -> History {
        let entries = VecDeque::new();
        let chunks = VecDeque::new();
        History { entries, chunks, bytes: 0, before, pinned: None, ..*self }
    }

    /// Keeps the txns after this one for a learner, within a limit.
    pub fn pin(&mut self, zxid: Option<Zxid>) {
        self.pinned = zxid;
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

    /// Empties the window, which then begins after this txn.
    pub fn reset(&mut self, before: Zxid) {
        *self = self.emptied(before);
    }

    /// The txn before the oldest one that is kept: a learner that has it lacks nothing else.
    pub fn before(&self) -> Zxid {
        self.before
    }

    /// The newest txn.
    pub fn last(&self) -> Zxid {
        self.entries.back().map_or(self.before, |entry| entry.zxid)
    }

    /// The zxids, oldest first.
    pub fn zxids(&self) -> impl DoubleEndedIterator<Item = Zxid> + '_ {
        self.entries.iter().map(|entry| entry.zxid)
    }

    /// Adds a txn that was applied.
    pub fn push(&mut self, zxid: Zxid, txn: &[u8]) {
        let last = self.last();
        assert!(zxid > last, "txn {zxid} is applied after {last}");
        let next = zxid.epoch() > last.epoch() || zxid.0 == last.0 + 1;
        assert!(next || self.entries.is_empty(), "no txn between {last} and {zxid} was applied");

        if self.chunks.back().is_none_or(|last| last.capacity() - last.len() < txn.len()) {
            if let Some(last) = self.chunks.back_mut() {
                // Otherwise txns of about half a chunk would leave half of the memory unused.
                last.shrink_to(last.len() + CHUNK_BYTES / 16);
            }
            self.chunks.push_back(Vec::with_capacity(txn.len().max(CHUNK_BYTES)));
        }
        let chunk = self.first_chunk.wrapping_add(self.chunks.len() as u32 - 1);
        let last = self.chunks.back_mut().expect("there is a chunk with room");
        let start = last.len() as u32;
        last.extend_from_slice(txn);
        self.entries.push_back(Entry { zxid, chunk, bytes: start..last.len() as u32 });
        self.bytes += txn.len();

        while self.entries.len() > 1 && self.is_too_long() {
            self.drop_oldest();
        }
    }

    /// Adds a replayed txn. After a gap the window begins again.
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

    /// Txns above this one, oldest first.
    pub fn after(&self, zxid: Zxid) -> impl Iterator<Item = (Zxid, &[u8])> {
        let from = self.entries.partition_point(|entry| entry.zxid <= zxid);
        self.entries.range(from..).map(|Entry { zxid, chunk, bytes }| {
            let chunk = &self.chunks[chunk.wrapping_sub(self.first_chunk) as usize];
            (*zxid, &chunk[bytes.start as usize..bytes.end as usize])
        })
    }

    /// The newest txn at or below this one, as far as the window knows.
    pub fn at_or_below(&self, zxid: Zxid) -> Option<Zxid> {
        let end = self.entries.partition_point(|entry| entry.zxid <= zxid);
        match end.checked_sub(1) {
            Some(index) => Some(self.entries[index].zxid),
            None => (zxid >= self.before).then_some(self.before),
        }
    }
}

/// Txns of the log on disk, oldest first and without gaps.
#[derive(Debug)]
pub struct LogPiece {
    /// The log's last txn before the piece; `None` if the log begins later.
    pub before: Option<Zxid>,
    /// In a first piece: the bytes of the log from here to its end, or a little more.
    pub bytes_above: u64,
    entries: Vec<(Zxid, Range<usize>)>,
    bytes: Vec<u8>,
}

impl LogPiece {
    /// An empty piece after this txn.
    pub fn new(before: Option<Zxid>, bytes_above: u64) -> LogPiece {
        LogPiece { before, bytes_above, entries: Vec::new(), bytes: Vec::new() }
    }

    /// Adds a txn.
    pub fn push(&mut self, zxid: Zxid, txn: &[u8]) {
        let start = self.bytes.len();
        self.bytes.extend_from_slice(txn);
        self.entries.push((zxid, start..self.bytes.len()));
    }

    /// Bytes of its txns.
    pub fn bytes(&self) -> usize {
        self.bytes.len()
    }

    /// Its txns.
    pub fn txns(&self) -> impl Iterator<Item = (Zxid, &[u8])> {
        self.entries.iter().map(|(zxid, range)| (*zxid, &self.bytes[range.clone()]))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TXNS_MIN: usize = 500;
    const BYTES_MAX: usize = 32 << 20;

    fn cache_after(zxid: Zxid) -> History {
        History::new(&Config::default(), zxid)
    }

    #[test]
    fn the_window_moves_and_stays_contiguous() {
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

    /// Goal: the txns that a learner needs stay while it is brought up, within a limit.
    #[test]
    fn what_stands_above_a_pin_stays() {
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
        assert!(cache.before() > Zxid::new(1, 9), "the bound holds for everybody");
        assert!(cache.entries.len() * 400_000 <= cache.pinned_bytes_max);
        cache.pin(None);
        cache.push(Zxid::new(1, 1000), &txn);
        assert_eq!(cache.entries.len(), Config::default().history_few_bytes_max / 400_000);
    }

    /// Goal: a few large txns are limited too, and their memory is freed.
    #[test]
    fn few_large_txns_are_bounded_in_bytes() {
        let mut cache = cache_after(Zxid::new(1, 0));
        let large = vec![7u8; 1_000_000];
        let small = [7u8; 100];
        for counter in 1..400 {
            cache.push(Zxid::new(1, counter), &large);
            let kept: usize = cache.after(cache.before()).map(|(_, txn)| txn.len()).sum();
            assert!(
                kept <= Config::default().history_few_bytes_max
                    && cache.memory_bytes() <= Config::default().history_few_bytes_max
            );
        }
        assert_eq!(cache.entries.len(), Config::default().history_few_bytes_max / 1_000_000);
        for counter in 400..400 + 2 * TXNS_MIN as u32 {
            cache.push(Zxid::new(1, counter), &small);
        }
        assert!(cache.memory_bytes() <= BYTES_MAX + CHUNK_BYTES, "{}", cache.memory_bytes());
        assert!(cache.entries.len() >= TXNS_MIN);
        // One that is above the bound by itself stays until the next one comes.
        let next = Zxid(cache.last().0 + 1);
        cache.push(next, &vec![7u8; Config::default().history_few_bytes_max + 1]);
        assert_eq!(cache.zxids().collect::<Vec<_>>(), [next]);
    }

    /// Goal: txns of all sizes come back as they were, and memory stays close to the limit.
    #[test]
    fn txns_of_all_sizes_come_back_and_waste_little() {
        let config =
            Config { history_bytes_max: 4 << 20, history_txns_min: 1, ..Config::default() };
        let mut cache = History::new(&config, Zxid::ZERO);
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
    #[should_panic(expected = "no txn between")]
    fn a_gap_stops_the_server() {
        let mut cache = cache_after(Zxid::ZERO);
        cache.push(Zxid::new(1, 1), b"a");
        cache.push(Zxid::new(1, 3), b"b");
    }
}
