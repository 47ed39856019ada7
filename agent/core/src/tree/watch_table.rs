//! Stores the watches of all connections.
//!
//! The table is indexed in both directions. Each watched path has a set of connections, with the
//! watch types stored as marks, and each connection has a set of paths. An additional watcher on a
//! path adds one value to each set, or 8 to 16 bytes in total.
//!
//! Watches end when their connection closes. They are neither persisted nor replicated.

use super::compact_set::CompactSet;
use super::index::PathIndex;
use crate::hash::{PrefixHasher, hash};
use crate::ids::ConnId;
use crate::slots::SlotTable;

/// The index is rebuilt to free memory when it drops to this many paths, provided that it once had
/// at least eight times as many.
const REINDEXED_PATHS: usize = 1024;

/// The bit flags for the watch types.
pub mod mark {
    /// A one-shot watch set by getData or exists.
    pub const DATA: u32 = 1;
    /// A one-shot watch set by getChildren.
    pub const CHILD: u32 = 2;
    /// A persistent watch on a znode's data and children.
    pub const PERSISTENT: u32 = 4;
    /// A persistent watch on a whole subtree. It does not receive child list events.
    pub const RECURSIVE: u32 = 8;
    /// The watch types that fire when a znode's data changes.
    pub const ON_DATA: u32 = DATA | PERSISTENT | RECURSIVE;
    pub const ALL: u32 = 15;
}

#[derive(Debug)]
struct WatchedPath {
    path: Box<str>,
    watchers: CompactSet,
}

/// The numbers of data watches and child watches.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DataAndChildWatchCounts {
    pub data: usize,
    pub child: usize,
}

#[derive(Debug, Default)]
struct WatchCountsByType {
    counts: DataAndChildWatchCounts,
    recursive: usize,
}

impl WatchCountsByType {
    /// Updates the totals after a connection's marks on one path have changed.
    fn count(&mut self, before: u32, after: u32) {
        self.counts.data = self.counts.data + data_marks(after) - data_marks(before);
        self.counts.child = self.counts.child + child_marks(after) - child_marks(before);
        let recursive = |marks| usize::from(marks & mark::RECURSIVE != 0);
        self.recursive = self.recursive + recursive(after) - recursive(before);
    }
}

/// The watches on this server, indexed by path and by connection.
#[derive(Debug, Default)]
pub struct WatchTable {
    seed: u64,
    /// The watched paths. Every entry has at least one watcher.
    entries: SlotTable<WatchedPath>,
    index: PathIndex,
    /// The peak number of paths since the index was built. The index never shrinks by itself.
    paths_peak: usize,
    by_conn: Vec<CompactSet>,
    totals: WatchCountsByType,
    /// For each connection, the last round in which it was notified.
    notified_round: Vec<u32>,
    round: u32,
    scratch: Vec<ConnId>,
}

fn data_marks(marks: u32) -> usize {
    (marks & mark::ON_DATA).count_ones() as usize
}

fn child_marks(marks: u32) -> usize {
    (marks & (mark::CHILD | mark::PERSISTENT)).count_ones() as usize
}

impl WatchTable {
    /// Creates an empty table that hashes paths with `seed`.
    pub fn new(seed: u64) -> WatchTable {
        WatchTable { seed, ..WatchTable::default() }
    }

    pub fn is_empty(&self) -> bool {
        self.totals.counts == DataAndChildWatchCounts::default()
    }

    /// Returns the watch counts. A persistent watch counts as both a data and a child watch.
    pub fn counts(&self) -> DataAndChildWatchCounts {
        self.totals.counts
    }

    fn find(&self, path: &str) -> Option<u32> {
        let entries = &self.entries;
        self.index.find(hash(self.seed, path.as_bytes()), |number| *entries[number].path == *path)
    }

    /// Adds watches for a connection. Adding a watch that already exists has no effect.
    pub fn add(&mut self, conn: ConnId, path: &str, marks: u32) {
        let number = self.find(path).unwrap_or_else(|| self.insert_path(path));
        let before = self.entries[number].watchers.add(conn.0, marks);
        self.totals.count(before, before | marks);
        if before == 0 {
            let conn_index = conn.0 as usize;
            if self.by_conn.len() <= conn_index {
                self.by_conn.resize_with(conn_index + 1, CompactSet::default);
            }
            self.by_conn[conn_index].add(number, 1);
        }
    }

    fn insert_path(&mut self, path: &str) -> u32 {
        let entry = WatchedPath { path: path.into(), watchers: CompactSet::default() };
        let number = self.entries.insert(entry);
        self.index.insert(hash(self.seed, path.as_bytes()), number);
        self.paths_peak = self.paths_peak.max(self.entries.used());
        number
    }

    fn remove_path(&mut self, number: u32) {
        let entry = self.entries.remove(number);
        self.index.remove(hash(self.seed, entry.path.as_bytes()), number);
        if self.entries.used() == REINDEXED_PATHS && self.paths_peak >= 8 * REINDEXED_PATHS {
            self.index = PathIndex::default();
            self.paths_peak = REINDEXED_PATHS;
            for (number, entry) in self.entries.iter() {
                self.index.insert(hash(self.seed, entry.path.as_bytes()), number);
            }
        }
    }

    /// Returns the types of watches that a connection has on exactly this path.
    pub fn get(&self, conn: ConnId, path: &str) -> u32 {
        self.find(path).map_or(0, |number| self.entries[number].watchers.get(conn.0))
    }

    /// Removes a connection's watches of the given types from a path.
    pub fn remove(&mut self, conn: ConnId, path: &str, marks: u32) {
        if let Some(number) = self.find(path) {
            self.take(number, conn, marks);
        }
    }

    fn take(&mut self, number: u32, conn: ConnId, marks: u32) {
        let watchers = &mut self.entries[number].watchers;
        let before = watchers.remove(conn.0, marks);
        let empty = watchers.is_empty();
        self.totals.count(before, before & !marks);
        if before & !marks == 0 && before != 0 {
            self.by_conn[conn.0 as usize].remove(number, 1);
        }
        if empty {
            self.remove_path(number);
        }
    }

    /// Removes all of a connection's watches.
    pub fn drop_conn(&mut self, conn: ConnId) {
        let Some(paths) = self.by_conn.get_mut(conn.0 as usize).map(std::mem::take) else { return };
        // Visiting the paths in hash order would cause cache misses for almost all of them.
        let mut numbers: Vec<u32> = paths.iter().map(|(number, _)| number).collect();
        numbers.sort_unstable();
        for number in numbers {
            let watchers = &mut self.entries[number].watchers;
            let before = watchers.remove(conn.0, mark::ALL);
            let empty = watchers.is_empty();
            self.totals.count(before, 0);
            if empty {
                self.remove_path(number);
            }
        }
    }

    /// Starts a notification round. Within a round, `fire` returns each connection at most once.
    pub fn begin_round(&mut self) {
        self.round = self.round.wrapping_add(1);
        if self.round == 0 {
            self.notified_round.fill(0);
            self.round = 1;
        }
    }

    /// Returns the connections to notify about `path`, in ascending order.
    ///
    /// These are the connections with a watch on `path` whose type is in `exact`. If `ancestors` is
    /// set, recursive watches on ancestors match too. Connections that were already returned in
    /// this round are skipped, and matching one-shot watches are removed.
    pub fn fire(&mut self, path: &str, exact: u32, ancestors: bool) -> &[ConnId] {
        self.scratch.clear();
        if let Some(number) = self.find(path) {
            self.collect_watchers(number, exact);
            let one_shot = exact & (mark::DATA | mark::CHILD);
            self.consume(number, one_shot);
        }
        if ancestors && self.totals.recursive > 0 && path.len() > 1 {
            let mut prefixes = PrefixHasher::new(self.seed);
            for (end, _) in path.match_indices('/') {
                let ancestor = if end == 0 { "/" } else { &path[..end] };
                let is_match = |number| *self.entries[number].path == *ancestor;
                if let Some(number) = self.index.find(prefixes.hash(ancestor.as_bytes()), is_match)
                {
                    self.collect_watchers(number, mark::RECURSIVE);
                }
            }
        }
        self.scratch.sort_unstable();
        &self.scratch
    }

    fn collect_watchers(&mut self, number: u32, marks: u32) {
        for (conn, conn_marks) in self.entries[number].watchers.iter() {
            let conn_index = conn as usize;
            if conn_marks & marks == 0 {
                continue;
            }
            if self.notified_round.len() <= conn_index {
                self.notified_round.resize(conn_index + 1, 0);
            }
            if self.notified_round[conn_index] != self.round {
                self.notified_round[conn_index] = self.round;
                self.scratch.push(ConnId(conn));
            }
        }
    }

    fn consume(&mut self, number: u32, one_shot: u32) {
        let watchers = &mut self.entries[number].watchers;
        let mut former_watchers = Vec::new();
        watchers.remove_from_all(one_shot, |conn, before| {
            self.totals.count(before, before & !one_shot);
            if before & !one_shot == 0 {
                former_watchers.push(conn);
            }
        });
        // Visiting the connections in hash order would cause cache misses for almost all of them.
        former_watchers.sort_unstable();
        for conn in former_watchers {
            self.by_conn[conn as usize].remove(number, 1);
        }
        if watchers.is_empty() {
            self.remove_path(number);
        }
    }

    /// Iterates over the watched paths, each with its watchers and their watch types.
    pub fn iter(&self) -> impl Iterator<Item = (&str, impl Iterator<Item = (ConnId, u32)> + '_)> {
        self.entries.iter().map(|(number, _)| self.entry(number as usize))
    }

    /// Returns the number of entries, including free entries.
    pub fn entries(&self) -> usize {
        self.entries.end()
    }

    /// Returns an entry's path and its watchers with their watch types. A free entry is empty.
    pub fn entry(&self, number: usize) -> (&str, impl Iterator<Item = (ConnId, u32)> + '_) {
        let entry = self.entries.get(number as u32);
        let watchers = entry.into_iter().flat_map(|entry| entry.watchers.iter());
        (entry.map_or("", |entry| &entry.path), watchers.map(|(conn, marks)| (ConnId(conn), marks)))
    }

    /// Returns how many paths a connection watches, and an iterator over the paths and watch types.
    pub fn of_conn(&self, conn: ConnId) -> (usize, impl Iterator<Item = (&str, u32)>) {
        let set = self.by_conn.get(conn.0 as usize);
        let paths = set.into_iter().flat_map(CompactSet::iter).map(move |(number, _)| {
            let WatchedPath { path, watchers } = &self.entries[number];
            (&**path, watchers.get(conn.0))
        });
        (set.map_or(0, CompactSet::len), paths)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_shot_goes_persistent_stays_each_is_told_once() {
        let mut table = WatchTable::new(1);
        let a = ConnId(1);
        let b = ConnId(2);
        table.add(a, "/x", mark::DATA | mark::PERSISTENT);
        table.add(a, "/", mark::RECURSIVE);
        table.add(b, "/x", mark::CHILD);
        assert_eq!(table.counts(), DataAndChildWatchCounts { data: 3, child: 2 });
        table.begin_round();
        let exact = mark::DATA | mark::PERSISTENT | mark::RECURSIVE;
        assert_eq!(table.fire("/x", exact, true), [a]);
        assert_eq!(table.fire("/x", mark::CHILD | mark::PERSISTENT, false), [b]);
        assert_eq!(table.get(a, "/x"), mark::PERSISTENT);
        assert_eq!(table.get(b, "/x"), 0);
        table.drop_conn(a);
        assert_eq!(table.counts(), DataAndChildWatchCounts::default());
        table.begin_round();
        assert!(table.fire("/x/y", exact, true).is_empty());
        assert_eq!(table.iter().count(), 0);
    }

    const MANY: u32 = 20_000;

    /// Goal: watchers that register again in notification order do not cluster in the hash table.
    #[test]
    fn watchers_that_return_are_found_in_a_few_steps() {
        let mut table = WatchTable::new(1);
        for conn in 0..MANY {
            table.add(ConnId(conn), "/x", mark::DATA);
        }
        table.begin_round();
        let reached = table.fire("/x", mark::DATA, false).to_vec();
        assert!(reached.len() == MANY as usize && table.is_empty());
        for conn in &reached[..reached.len() / 4] {
            table.add(*conn, "/x", mark::DATA);
        }
        assert!(table.entries[0].watchers.longest_search() < 16);
    }

    /// Goal: a connection's paths do not cluster when they reuse the numbers of freed entries.
    #[test]
    fn paths_that_return_are_found_in_a_few_steps() {
        let mut table = WatchTable::new(1);
        let conn = ConnId(0);
        for n in 0..MANY {
            table.add(conn, &format!("/{n}"), mark::DATA);
        }
        table.add(ConnId(1), "/last", mark::DATA);
        table.drop_conn(conn);
        for n in 0..MANY / 4 {
            table.add(conn, &format!("/{n}"), mark::DATA);
        }
        assert!(table.by_conn[0].longest_search() < 16);
    }

    #[test]
    fn entries_and_index_shrink_when_many_have_left() {
        let mut table = WatchTable::new(1);
        for n in 0..MANY {
            table.add(ConnId(n), &format!("/{n}"), mark::DATA);
        }
        let most_bytes = table.index.bytes();
        for conn in 1..MANY {
            table.drop_conn(ConnId(conn));
        }
        assert_eq!((table.entries(), table.get(ConnId(0), "/0")), (1, mark::DATA));
        assert!(table.index.bytes() < most_bytes / 4, "{}", table.index.bytes());
    }
}
