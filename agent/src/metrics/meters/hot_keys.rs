//! Finds the most frequent keys in a stream using bounded memory.
//!
//! This is the Space-Saving algorithm by Metwally, Agrawal and El Abbadi. It always finds a key
//! that accounts for more than 1/256 of the traffic. The reported counts start when a key enters
//! the table, so they are never overestimated.

/// The maximum number of keys tracked per period.
const KEYS_MAX: usize = 256;

/// The read and write counts for one key.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KeyCounts<K> {
    pub key: K,
    pub reads: u64,
    pub writes: u64,
}

#[derive(Debug, Default)]
struct PeriodKeyCounts<K> {
    /// The hash and rank of each key. The rank is the key's count plus the counts of the keys that
    /// it evicted.
    ranks: Vec<(u64, u64)>,
    /// The counts for each entry of `ranks`. Any extra entries are unused, and are kept so that
    /// their allocations can be reused.
    hits: Vec<KeyCounts<K>>,
}

/// The most frequent keys of the current and previous periods.
#[derive(Debug, Default)]
pub struct HotKeys<K> {
    current: PeriodKeyCounts<K>,
    previous: PeriodKeyCounts<K>,
}

impl<K: Clone + Default> HotKeys<K> {
    /// Counts `weight` requests for the key with this hash. `store` writes the key if it is new.
    pub fn add(&mut self, hash: u64, is_write: bool, weight: u64, store: impl FnOnce(&mut K)) {
        let PeriodKeyCounts { ranks, hits } = &mut self.current;
        let index = ranks.iter().position(|(key_hash, _)| *key_hash == hash).unwrap_or_else(|| {
            if ranks.len() < KEYS_MAX {
                ranks.push((hash, 0));
                hits.resize_with(hits.len().max(ranks.len()), KeyCounts::default);
            }
            let index = ranks
                .iter()
                .enumerate()
                .min_by_key(|(_, rank)| rank.1)
                .map_or(0, |(index, _)| index);
            ranks[index].0 = hash;
            hits[index].reads = 0;
            hits[index].writes = 0;
            store(&mut hits[index].key);
            index
        });
        ranks[index].1 += weight;
        if is_write {
            hits[index].writes += weight;
        } else {
            hits[index].reads += weight;
        }
    }

    /// Starts a new period and discards the older of the two existing periods.
    pub fn rotate(&mut self) {
        std::mem::swap(&mut self.current, &mut self.previous);
        self.current.ranks.clear();
    }

    /// Returns the entries of both periods, so a key may appear twice.
    pub fn entries(&self) -> Vec<KeyCounts<K>> {
        let periods = [&self.previous, &self.current].into_iter();
        periods.flat_map(|period| &period.hits[..period.ranks.len()]).cloned().collect()
    }
}

/// Merges duplicate keys and returns the `count` most frequent ones in descending order.
pub fn hottest<K: Ord>(mut hits: Vec<KeyCounts<K>>, count: usize) -> Vec<KeyCounts<K>> {
    hits.sort_by(|a, b| a.key.cmp(&b.key));
    hits.dedup_by(|later, first| {
        let is_same = later.key == first.key;
        if is_same {
            first.reads += later.reads;
            first.writes += later.writes;
        }
        is_same
    });
    hits.sort_by_key(|hit| std::cmp::Reverse(hit.reads + hit.writes));
    hits.truncate(count);
    hits
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_hot_key_is_found_among_many_others_and_is_forgotten_after_two_periods() {
        let mut hot = HotKeys::<u64>::default();
        for number in 1..=100_000 {
            let key = if number % 100 == 0 { 0 } else { number };
            hot.add(key, number % 200 == 0, 1, |stored| *stored = key);
            if number == 50_000 {
                hot.rotate();
            }
        }
        assert_eq!(hot.entries().len(), 2 * KEYS_MAX);
        assert_eq!(hottest(hot.entries(), 1), [KeyCounts { key: 0, reads: 500, writes: 500 }]);
        hot.rotate();
        hot.rotate();
        assert_eq!(hot.entries(), []);
    }
}
