//! Stores the watches that a session has registered.
//!
//! There is one table for each [`WatchKind`], as in other ZooKeeper clients. Paths include the
//! chroot. Entries are ordered by path and then by registration, which keeps the session's output
//! deterministic.

use std::borrow::Cow;
use std::collections::{BTreeMap, HashSet};
use std::hash::Hash;

use zk_wire::request::SetWatchesRequest;
use zk_wire::watch::event;

/// The kind of a watch, which determines the table that stores it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum WatchKind {
    /// A one-time watch set by `get`, or by `exists` on an existing znode.
    Data,
    /// A one-time watch set by `exists` on a missing znode.
    Exist,
    /// A one-time watch set by `children`.
    Children,
    /// A persistent watch on the data and children of one znode.
    Persistent,
    /// A persistent watch on a znode and all its descendants.
    Recursive,
}

pub(crate) const KINDS: [WatchKind; 5] = [
    WatchKind::Data,
    WatchKind::Exist,
    WatchKind::Children,
    WatchKind::Persistent,
    WatchKind::Recursive,
];

/// The maximum total size of the paths in one `setWatches` request, as in ZooKeeper's Java client.
/// Larger sets are split, because a server may reject requests over 1 MiB.
const SET_WATCHES_BYTES_MAX: usize = 128 << 10;

/// A map from each path to its watchers, in order of registration.
type WatchersByPath<W> = BTreeMap<String, Vec<W>>;

/// All watches of a handle.
#[derive(Debug)]
pub struct WatchRegistry<W> {
    tables: [WatchersByPath<W>; 5],
}

impl<W> Default for WatchRegistry<W> {
    fn default() -> WatchRegistry<W> {
        WatchRegistry { tables: Default::default() }
    }
}

impl<W: Clone + Eq + Hash> WatchRegistry<W> {
    /// Adds a watcher, unless it is already registered for this path and kind.
    pub fn add(&mut self, kind: WatchKind, path: &str, watcher: W) {
        let table = &mut self.tables[kind as usize];
        match table.get_mut(path) {
            Some(list) if list.contains(&watcher) => {}
            Some(list) => list.push(watcher),
            None => {
                table.insert(path.to_owned(), vec![watcher]);
            }
        }
    }

    /// Returns the distinct watchers to notify of an event, and removes the one-time watches that
    /// fired.
    ///
    /// Child, exists and data watchers come first, in the same order as in ZooKeeper's C client.
    /// They are followed by persistent watchers, and then by recursive watchers from the root down.
    pub fn fire(&mut self, kind: i32, path: &str) -> Vec<W> {
        let one_time_kinds: &[WatchKind] = match kind {
            event::CREATED | event::DATA_CHANGED => &[WatchKind::Exist, WatchKind::Data],
            event::CHILDREN_CHANGED => &[WatchKind::Children],
            event::DELETED => &[WatchKind::Children, WatchKind::Exist, WatchKind::Data],
            _ => return Vec::new(),
        };
        let mut watchers = DistinctList::default();
        for kind in one_time_kinds {
            for watcher in self.tables[*kind as usize].remove(path).unwrap_or_default() {
                watchers.add(watcher);
            }
        }

        watchers.add_all(self.tables[WatchKind::Persistent as usize].get(path));
        let recursive = &self.tables[WatchKind::Recursive as usize];
        // A recursive watcher gets an event for each child instead.
        if kind != event::CHILDREN_CHANGED && !recursive.is_empty() {
            watchers.add_all(recursive.get("/"));
            for (index, _) in path.match_indices('/').skip(1) {
                watchers.add_all(recursive.get(&path[..index]));
            }
            if path != "/" {
                watchers.add_all(recursive.get(path));
            }
        }
        watchers.list
    }

    /// Returns whether `watcher` has a watch of this kind on `path`. `None` matches any watcher.
    pub fn holds(&self, kind: WatchKind, path: &str, watcher: Option<&W>) -> bool {
        self.tables[kind as usize]
            .get(path)
            .is_some_and(|list| watcher.is_none_or(|watcher| list.contains(watcher)))
    }

    /// Removes `watcher` from a watch, or all its watchers for `None`. Returns whether any were
    /// removed.
    pub fn forget(&mut self, kind: WatchKind, path: &str, watcher: Option<&W>) -> bool {
        self.retain(kind, path, |other| watcher.is_some_and(|watcher| watcher != other))
    }

    /// Removes the watchers that `keep` rejects from a watch. Returns whether any were removed.
    pub(super) fn retain(
        &mut self,
        kind: WatchKind,
        path: &str,
        keep: impl FnMut(&W) -> bool,
    ) -> bool {
        let table = &mut self.tables[kind as usize];
        let Some(list) = table.get_mut(path) else { return false };
        let before = list.len();
        list.retain(keep);
        let was_removed = before != list.len();
        if list.is_empty() {
            table.remove(path);
        }
        was_removed
    }

    /// Returns all distinct watchers, in the order in which ZooKeeper's client notifies them of
    /// session events.
    pub fn everyone(&self) -> Vec<W> {
        let mut watchers = DistinctList::default();
        for kind in [
            WatchKind::Children,
            WatchKind::Exist,
            WatchKind::Data,
            WatchKind::Persistent,
            WatchKind::Recursive,
        ] {
            for list in self.tables[kind as usize].values() {
                watchers.add_all(Some(list));
            }
        }
        watchers.list
    }

    /// Returns the number of watched paths. A path is counted once for each kind of watch on it.
    pub fn len(&self) -> usize {
        self.tables.iter().map(BTreeMap::len).sum()
    }

    /// Returns whether there are no watches.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Removes all watches.
    pub fn clear(&mut self) {
        self.tables = Default::default();
    }

    /// Returns the requests that restore all watches on a new connection, split to fit the server's
    /// size limit.
    ///
    /// The flag is true if a request needs `setWatches2`, which older servers do not support.
    pub fn again(&self, relative_zxid: i64) -> Vec<(SetWatchesRequest<'_>, bool)> {
        let empty_request = || SetWatchesRequest {
            relative_zxid,
            lists: std::array::from_fn(|_| Some(Vec::new())),
        };
        let mut requests = Vec::new();
        let mut request = empty_request();
        let mut bytes = 0;
        let mut needs_v2 = false;
        for (index, kind) in KINDS.iter().enumerate() {
            for path in self.tables[*kind as usize].keys() {
                if bytes > 0 && bytes + path.len() > SET_WATCHES_BYTES_MAX {
                    requests.push((std::mem::replace(&mut request, empty_request()), needs_v2));
                    bytes = 0;
                    needs_v2 = false;
                }
                let list = request.lists[index].as_mut().expect("all lists are initialized");
                list.push(Some(Cow::Borrowed(path.as_str())));
                bytes += path.len() + 4;
                needs_v2 |= matches!(kind, WatchKind::Persistent | WatchKind::Recursive);
            }
        }
        if bytes > 0 {
            requests.push((request, needs_v2));
        }
        requests
    }
}

/// A list that ignores duplicates and preserves insertion order.
struct DistinctList<W> {
    list: Vec<W>,
    seen: HashSet<W>,
}

impl<W> Default for DistinctList<W> {
    fn default() -> DistinctList<W> {
        DistinctList { list: Vec::new(), seen: HashSet::new() }
    }
}

impl<W: Clone + Eq + Hash> DistinctList<W> {
    fn add(&mut self, watcher: W) {
        // Most events have a single watcher, so avoid allocating the set until there is a second.
        if self.list.is_empty() {
            self.list.push(watcher);
            return;
        }
        if self.seen.is_empty() {
            self.seen.insert(self.list[0].clone());
        }
        if self.seen.insert(watcher.clone()) {
            self.list.push(watcher);
        }
    }

    fn add_all(&mut self, list: Option<&Vec<W>>) {
        for watcher in list.into_iter().flatten() {
            self.add(watcher.clone());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_event_reaches_its_tables_once() {
        let mut watches = WatchRegistry::default();
        watches.add(WatchKind::Data, "/a", 1);
        watches.add(WatchKind::Data, "/a", 1);
        watches.add(WatchKind::Exist, "/a", 2);
        watches.add(WatchKind::Children, "/a", 3);
        watches.add(WatchKind::Persistent, "/a", 1);
        watches.add(WatchKind::Recursive, "/", 4);
        watches.add(WatchKind::Recursive, "/a", 5);
        assert_eq!(watches.everyone(), [3, 2, 1, 4, 5]);
        assert_eq!(watches.fire(event::CHILDREN_CHANGED, "/a"), [3, 1]);
        assert_eq!(watches.fire(event::DATA_CHANGED, "/a"), [2, 1, 4, 5]);
        assert_eq!(watches.fire(event::DELETED, "/a"), [1, 4, 5]);
        assert_eq!(watches.fire(event::CREATED, "/a/b"), [4, 5]);
        assert_eq!(watches.fire(event::CREATED, "/ab"), [4]);
        assert_eq!(watches.fire(event::CREATED, "/"), [4]);
        assert_eq!(watches.fire(99, "/a"), []);
        assert_eq!(watches.len(), 3);
    }

    #[test]
    fn watchers_are_forgotten_one_by_one_or_all() {
        let mut watches = WatchRegistry::default();
        watches.add(WatchKind::Data, "/a", 1);
        watches.add(WatchKind::Data, "/a", 2);
        assert!(!watches.forget(WatchKind::Data, "/a", Some(&3)));
        assert!(watches.forget(WatchKind::Data, "/a", Some(&1)));
        assert!(!watches.holds(WatchKind::Data, "/a", Some(&1)));
        assert!(watches.holds(WatchKind::Data, "/a", None));
        assert!(watches.forget(WatchKind::Data, "/a", None));
        assert!(watches.is_empty());
    }

    #[test]
    fn watches_are_left_again_in_pieces() {
        let mut watches = WatchRegistry::default();
        for number in 0..20_000 {
            watches.add(WatchKind::Children, &format!("/a/path/of/some/length/{number}"), 1);
        }
        watches.add(WatchKind::Recursive, "/r", 1);
        let requests = watches.again(7);
        assert!(requests.len() > 4);
        let mut paths = 0;
        for (index, (request, needs_v2)) in requests.iter().enumerate() {
            assert_eq!((request.relative_zxid, *needs_v2), (7, index + 1 == requests.len()));
            let mut out = Vec::new();
            request.encode(&mut out, *needs_v2);
            assert!(out.len() < SET_WATCHES_BYTES_MAX + 200, "{}", out.len());
            paths += request.lists.iter().flatten().map(Vec::len).sum::<usize>();
        }
        assert_eq!(paths, 20_001);
        assert!(WatchRegistry::<u8>::default().again(1).is_empty());
    }
}
