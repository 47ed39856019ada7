//! What the tree will look like once the pending txns are applied.
//!
//! A write is checked against the tree plus these changes, so that pipelined writes see each other.
//! A change is dropped when its txn is applied, or when its multi fails.

use std::collections::{BTreeSet, HashMap, VecDeque};
use std::hash::{BuildHasherDefault, Hasher};

use zk_wire::{StatPersisted, Zxid};

use crate::tree::DataTree;

/// Above this many records, their memory is freed when no change is pending.
const RECORDS_KEPT_MAX: usize = 32_768;

/// A znode as it will be.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct View {
    /// False if a delete is pending.
    pub exists: bool,
    /// Its stat.
    pub stat: StatPersisted,
    /// Number of its children.
    pub children: u32,
    /// Number of its ACL.
    pub acl: u32,
    /// Bytes of its data.
    pub data_bytes: usize,
    /// CRC-32 of path and data.
    pub crc: u32,
}

#[derive(Debug, Default)]
struct Record {
    path: String,
    hash: u64,
    zxid: Zxid,
    view: View,
    /// Next record under the same hash, as number + 1.
    next: u32,
    /// Entries of the queue that name this record.
    entries: u32,
}

/// The keys are hashes already.
#[derive(Debug, Default)]
struct Ready(u64);

impl Hasher for Ready {
    fn finish(&self) -> u64 {
        self.0
    }
    fn write(&mut self, _: &[u8]) {
        unreachable!("only u64 keys are used");
    }
    fn write_u64(&mut self, hash: u64) {
        self.0 = hash;
    }
}

/// The pending changes.
#[derive(Debug, Default)]
pub struct Outstanding {
    records: Vec<Record>,
    free: Vec<u32>,
    /// Hash of the path to the first record under it, as number + 1.
    heads: HashMap<u64, u32, BuildHasherDefault<Ready>>,
    /// One entry for each change, in zxid order.
    queue: VecDeque<(Zxid, u32)>,
    /// The tree's digest after the newest change, while there is one.
    digest: Option<u64>,
    undo: Vec<(u32, Option<(Zxid, View)>)>,
    recording: bool,
    /// Owners and records of the ephemerals that the changes through `owners_through` leave, and
    /// stale pairs. It is brought up to date only when a session closes, so other writes pay nothing.
    owners: BTreeSet<(i64, u32)>,
    owners_through: Zxid,
}

impl Outstanding {
    /// The number of changes.
    pub fn len(&self) -> usize {
        self.queue.len()
    }

    /// True when no change is pending.
    pub fn is_empty(&self) -> bool {
        self.queue.is_empty()
    }

    fn find(&self, path: &str, hash: u64) -> Option<u32> {
        if self.heads.is_empty() {
            return None;
        }
        let mut link = self.heads.get(&hash).copied()?;
        while link != 0 {
            let record = &self.records[link as usize - 1];
            if record.path == path {
                return Some(link - 1);
            }
            link = record.next;
        }
        None
    }

    /// A znode as it will be; `None` when it does not exist then.
    pub fn view(&self, tree: &DataTree, path: &str) -> Option<View> {
        let path = if path == "/" { "" } else { path };
        let hash = tree.hash(path);
        if let Some(index) = self.find(path, hash) {
            return Some(self.records[index as usize].view).filter(|view| view.exists);
        }
        let node = tree.node(tree.find_hashed(path, hash)?);
        Some(View {
            exists: true,
            stat: node.persisted(),
            children: node.children,
            acl: node.acl,
            data_bytes: node.data_bytes(),
            crc: node.crc,
        })
    }

    /// Records the state that a txn will give a znode.
    pub fn put(&mut self, tree: &DataTree, path: &str, zxid: Zxid, view: View) {
        let path = if path == "/" { "" } else { path };
        let hash = tree.hash(path);
        let (index, before) = match self.find(path, hash) {
            Some(index) => {
                let record = &mut self.records[index as usize];
                let before = (record.zxid, record.view);
                record.zxid = zxid;
                record.view = view;
                (index, Some(before))
            }
            None => (self.enter(path, hash, zxid, view), None),
        };
        if self.recording {
            self.undo.push((index, before));
        }
        self.records[index as usize].entries += 1;
        self.queue.push_back((zxid, index));
    }

    fn enter(&mut self, path: &str, hash: u64, zxid: Zxid, view: View) -> u32 {
        let index = self.free.pop().unwrap_or_else(|| {
            self.records.push(Record::default());
            (self.records.len() - 1) as u32
        });
        let head = self.heads.entry(hash).or_insert(0);
        let next = std::mem::replace(head, index + 1);
        let record = &mut self.records[index as usize];
        // The string keeps its memory from one use to the next.
        record.path.clear();
        record.path.push_str(path);
        record.hash = hash;
        record.zxid = zxid;
        record.view = view;
        record.next = next;
        index
    }

    fn leave(&mut self, index: u32) {
        let Record { hash, next, .. } = self.records[index as usize];
        let head = self.heads.get_mut(&hash).expect("every record is listed under its hash");
        if *head == index + 1 {
            *head = next;
            if next == 0 {
                self.heads.remove(&hash);
            }
        } else {
            let mut link = *head;
            while self.records[link as usize - 1].next != index + 1 {
                link = self.records[link as usize - 1].next;
                assert!(link != 0, "a record is missing from its chain");
            }
            self.records[link as usize - 1].next = next;
        }
        self.free.push(index);
    }

    /// A txn was applied: its changes are in the tree now.
    pub fn settle(&mut self, zxid: Zxid) {
        while let Some((change_zxid, index)) = self.queue.front().copied() {
            if change_zxid > zxid {
                break;
            }
            self.queue.pop_front();
            // A later change of the same znode keeps the record.
            let record = &mut self.records[index as usize];
            record.entries -= 1;
            if record.entries == 0 {
                assert_eq!(
                    record.zxid, change_zxid,
                    "the last change of a znode is the one it shows"
                );
                self.leave(index);
            }
        }

        if self.queue.is_empty() {
            self.digest = None;
            if self.records.len() > RECORDS_KEPT_MAX {
                *self = Outstanding::default();
            }
        }
    }

    /// The tree's digest once all pending txns are applied.
    pub fn digest(&self, tree: &DataTree) -> u64 {
        self.digest.unwrap_or_else(|| tree.digest())
    }

    /// Sets that digest. It is forgotten when no change is pending.
    pub fn set_digest(&mut self, digest: u64) {
        if !self.queue.is_empty() {
            self.digest = Some(digest);
        }
    }

    /// Sets the point to which `rollback` returns.
    pub fn record(&mut self) {
        self.undo.clear();
        self.recording = true;
    }

    /// Keeps the changes since `record`.
    pub fn commit(&mut self) {
        self.undo.clear();
        self.recording = false;
    }

    /// Undoes the changes since `record`.
    pub fn rollback(&mut self) {
        self.recording = false;
        while let Some((index, before)) = self.undo.pop() {
            let entry = self.queue.pop_back().expect("each change has an entry");
            assert_eq!(entry.1, index, "changes are taken back in order");
            self.records[index as usize].entries -= 1;
            match before {
                Some((zxid, view)) => {
                    let record = &mut self.records[index as usize];
                    record.zxid = zxid;
                    record.view = view;
                }
                None => self.leave(index),
            }
        }
    }

    /// The session's ephemerals that pending txns create (true), and some that they delete (false).
    /// No change of the newest txn may follow.
    pub fn ephemerals(&mut self, session: i64) -> impl Iterator<Item = (&str, bool)> + '_ {
        if self.owners.len() > 2 * self.queue.len() {
            self.owners = BTreeSet::new();
            self.owners_through = Zxid::ZERO;
        }

        let known = self.queue.partition_point(|(zxid, _)| *zxid <= self.owners_through);
        for (zxid, index) in self.queue.range(known..) {
            let view = &self.records[*index as usize].view;
            if view.exists && view.stat.ephemeral_owner != 0 {
                self.owners.insert((view.stat.ephemeral_owner, *index));
            }
            self.owners_through = *zxid;
        }

        let records = &self.records;
        self.owners.range((session, 0)..=(session, u32::MAX)).filter_map(move |(_, index)| {
            let record = &records[*index as usize];
            let owned = record.entries > 0 && record.view.stat.ephemeral_owner == session;
            owned.then_some((record.path.as_str(), record.view.exists))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn view(version: i32) -> View {
        let stat = StatPersisted { version, ..StatPersisted::default() };
        View { exists: true, stat, ..View::default() }
    }

    #[test]
    fn changes_stack_settle_and_roll_back() {
        let tree = DataTree::fresh(1, false);
        let mut changes = Outstanding::default();
        changes.put(&tree, "/a", Zxid(1), view(1));
        changes.put(&tree, "/a", Zxid(2), view(2));
        changes.record();
        changes.put(&tree, "/a", Zxid(3), view(3));
        changes.put(&tree, "/b", Zxid(3), view(9));
        changes.put(&tree, "/b", Zxid(3), View::default());
        assert_eq!(changes.view(&tree, "/b"), None);
        changes.rollback();
        assert_eq!(changes.view(&tree, "/a").unwrap().stat.version, 2);
        assert_eq!(changes.view(&tree, "/b"), None);
        changes.settle(Zxid(1));
        assert_eq!(changes.view(&tree, "/a").unwrap().stat.version, 2);
        changes.settle(Zxid(2));
        assert_eq!(changes.view(&tree, "/a"), None);
        assert!(changes.is_empty());
        changes.put(&tree, "/a", Zxid(4), view(1));
        changes.put(&tree, "/a", Zxid(4), view(2));
        changes.settle(Zxid(4));
        assert!(changes.is_empty() && changes.heads.is_empty());
    }

    #[test]
    fn many_sessions_find_their_pending_ephemerals_and_leave_no_memory_behind() {
        let tree = DataTree::fresh(1, false);
        let mut changes = Outstanding::default();
        let owned_by = |ephemeral_owner| View {
            stat: StatPersisted { ephemeral_owner, ..view(0).stat },
            ..view(0)
        };
        let last = RECORDS_KEPT_MAX as i64 + 1;
        for session in 1..=last {
            let path = format!("/{session}");
            changes.put(&tree, &path, Zxid(session), owned_by(session));
            assert!(changes.ephemerals(session).eq([(&*path, true)]));
        }
        changes.settle(Zxid(1));
        changes.put(&tree, "/2", Zxid(last + 1), owned_by(3));
        assert_eq!([1, 2, 3].map(|session| changes.ephemerals(session).count()), [0, 0, 2]);
        changes.settle(Zxid(last));
        assert!(changes.ephemerals(3).eq([("/2", true)]));
        assert_eq!(changes.owners.len(), 1);
        changes.settle(Zxid(last + 1));
        assert_eq!(changes.records.capacity(), 0);
    }
}
