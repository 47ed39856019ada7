//! Tracks the changes that pending transactions will make to the tree.
//!
//! A write is validated against the tree plus these changes, so pipelined writes see each other. A
//! change is dropped when its transaction is applied or its multi fails.

use std::collections::{BTreeMap, BTreeSet, HashMap, VecDeque};
use std::hash::{BuildHasherDefault, Hasher};

use zk_wire::{StatPersisted, Zxid, path};

use crate::tree::DataTree;

/// If more records than this have been allocated, they are freed as soon as no change is pending.
const RECORDS_KEPT_MAX: usize = 32_768;

/// The state that a znode will have after all pending transactions are applied.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PendingZnodeState {
    /// False if a delete is pending.
    pub exists: bool,
    pub stat: StatPersisted,
    /// The number of children.
    pub children: u32,
    /// The index of the znode's ACL in the ACL table.
    pub acl: u32,
    pub data_bytes: usize,
    /// The CRC-32 of the path and data.
    pub crc: u32,
}

#[derive(Debug, Default)]
struct ChangeRecord {
    path: String,
    hash: u64,
    zxid: Zxid,
    view: PendingZnodeState,
    /// The one-based index of the next record with the same hash, or 0 at the end of the chain.
    next: u32,
    /// The number of queue entries that refer to this record.
    entries: u32,
}

/// A hasher that passes its input through, for keys that are already hashes.
#[derive(Debug, Default)]
struct PassThroughHasher(u64);

impl Hasher for PassThroughHasher {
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

/// The changes from transactions that are prepared but not yet applied, indexed by path.
#[derive(Debug, Default)]
pub struct OutstandingChanges {
    records: Vec<ChangeRecord>,
    free: Vec<u32>,
    /// Maps a path hash to the one-based index of the first record in its chain.
    heads: HashMap<u64, u32, BuildHasherDefault<PassThroughHasher>>,
    /// One entry for each change, in zxid order.
    queue: VecDeque<(Zxid, u32)>,
    /// The tree digest after the newest change, or `None` if no change is pending.
    digest: Option<u64>,
    undo: Vec<(u32, Option<(Zxid, PendingZnodeState)>)>,
    recording: bool,
    /// The owner and record index of each pending ephemeral, up to `owners_through`. It may contain
    /// stale entries. It is updated only when a session closes, so it adds no cost to other writes.
    owners: BTreeSet<(i64, u32)>,
    owners_through: Zxid,
    /// The length of each path whose ACL a pending transaction replaces, with the last such zxid.
    /// For all other lengths, a znode in the tree has its future ACL. It may contain stale entries.
    replaced_acls: BTreeMap<usize, Zxid>,
}

impl OutstandingChanges {
    /// Returns the number of pending changes.
    pub fn len(&self) -> usize {
        self.queue.len()
    }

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

    /// Returns the state of a znode after all pending changes, or `None` if it will not exist.
    pub fn view(&self, tree: &DataTree, path: &str) -> Option<PendingZnodeState> {
        let path = if path == "/" { "" } else { path };
        let hash = tree.hash(path);
        if let Some(index) = self.find(path, hash) {
            return Some(self.records[index as usize].view).filter(|view| view.exists);
        }
        let node = tree.node(tree.find_hashed(path, hash)?);
        Some(PendingZnodeState {
            exists: true,
            stat: node.persisted(),
            children: node.children,
            acl: node.acl,
            data_bytes: node.data_bytes(),
            crc: node.crc,
        })
    }

    /// Iterates over the ACLs that a znode's ancestors will have after all pending changes, from the
    /// parent up to the top-level znode. The znode must exist then.
    ///
    /// From the first ancestor that is in the tree, this follows links instead of hashing paths.
    pub fn ancestor_acls<'a>(
        &'a self,
        tree: &'a DataTree,
        mut path: &'a str,
    ) -> impl Iterator<Item = u32> + 'a {
        let mut stored = None;
        std::iter::from_fn(move || {
            path = path::parent(path).filter(|parent| parent.len() > 1)?;
            let number = stored.or_else(|| tree.find(path));
            let node = number.map(|number| tree.node(number));
            stored = node.map(|node| node.parent);
            Some(match node {
                Some(node) if !self.replaced_acls.contains_key(&path.len()) => node.acl,
                _ => self.view(tree, path).expect("a znode has a parent").acl,
            })
        })
    }

    /// Notes that the transaction `zxid` sets a znode's ACL. [`Self::put`] must follow.
    pub fn note_replaced_acl(&mut self, path: &str, zxid: Zxid) {
        self.replaced_acls.insert(path.len(), zxid);
    }

    /// Records the state that a znode will have after the transaction `zxid`.
    pub fn put(&mut self, tree: &DataTree, path: &str, zxid: Zxid, view: PendingZnodeState) {
        let path = if path == "/" { "" } else { path };
        let hash = tree.hash(path);
        let (index, before) = match self.find(path, hash) {
            Some(index) => {
                let record = &mut self.records[index as usize];
                let before = (record.zxid, record.view);
                record.zxid = zxid;
                record.view = view;
                // The znode may have been deleted, and created again with another ACL.
                if before.1.acl != view.acl {
                    self.note_replaced_acl(path, zxid);
                }
                (index, Some(before))
            }
            None => (self.insert_record(path, hash, zxid, view), None),
        };
        if self.recording {
            self.undo.push((index, before));
        }
        self.records[index as usize].entries += 1;
        self.queue.push_back((zxid, index));
    }

    fn insert_record(&mut self, path: &str, hash: u64, zxid: Zxid, view: PendingZnodeState) -> u32 {
        let index = self.free.pop().unwrap_or_else(|| {
            self.records.push(ChangeRecord::default());
            (self.records.len() - 1) as u32
        });
        let head = self.heads.entry(hash).or_insert(0);
        let next = std::mem::replace(head, index + 1);
        let record = &mut self.records[index as usize];
        // Reuse the string's allocation.
        record.path.clear();
        record.path.push_str(path);
        record.hash = hash;
        record.zxid = zxid;
        record.view = view;
        record.next = next;
        index
    }

    fn remove_record(&mut self, index: u32) {
        let ChangeRecord { hash, next, .. } = self.records[index as usize];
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

    /// Drops the changes up to and including `zxid`, which have now been applied to the tree.
    pub fn remove_applied(&mut self, zxid: Zxid) {
        while let Some((change_zxid, index)) = self.queue.front().copied() {
            if change_zxid > zxid {
                break;
            }
            self.queue.pop_front();
            // Keep the record if a later change to the same znode is pending.
            let record = &mut self.records[index as usize];
            record.entries -= 1;
            if record.entries == 0 {
                assert_eq!(
                    record.zxid, change_zxid,
                    "a record must reflect the latest change to its znode"
                );
                self.remove_record(index);
            }
        }

        if !self.replaced_acls.is_empty() {
            self.replaced_acls.retain(|_, last| *last > zxid);
        }
        if self.queue.is_empty() {
            self.digest = None;
            if self.records.len() > RECORDS_KEPT_MAX {
                *self = OutstandingChanges::default();
            }
        }
    }

    /// Returns the digest that the tree will have once all pending transactions are applied.
    pub fn digest(&self, tree: &DataTree) -> u64 {
        self.digest.unwrap_or_else(|| tree.digest())
    }

    /// Records the tree digest after the newest change. Does nothing if no change is pending.
    pub fn set_digest(&mut self, digest: u64) {
        if !self.queue.is_empty() {
            self.digest = Some(digest);
        }
    }

    /// Sets a savepoint to which `rollback` can return.
    pub fn set_savepoint(&mut self) {
        self.undo.clear();
        self.recording = true;
    }

    /// Keeps the changes made since the savepoint.
    pub fn commit(&mut self) {
        self.undo.clear();
        self.recording = false;
    }

    /// Undoes the changes made since the savepoint.
    pub fn rollback(&mut self) {
        self.recording = false;
        while let Some((index, before)) = self.undo.pop() {
            let entry = self.queue.pop_back().expect("each change has an entry");
            assert_eq!(entry.1, index, "changes must be undone in reverse order");
            self.records[index as usize].entries -= 1;
            match before {
                Some((zxid, view)) => {
                    let record = &mut self.records[index as usize];
                    record.zxid = zxid;
                    record.view = view;
                }
                None => self.remove_record(index),
            }
        }
    }

    /// Returns the session's ephemerals that have pending changes, each with whether it will exist.
    /// The result includes all pending creates, but not necessarily all pending deletes.
    ///
    /// No further change may be added to the newest transaction after this call.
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

    fn view(version: i32) -> PendingZnodeState {
        let stat = StatPersisted { version, ..StatPersisted::default() };
        PendingZnodeState { exists: true, stat, ..PendingZnodeState::default() }
    }

    #[test]
    fn changes_stack_settle_and_roll_back() {
        let tree = DataTree::fresh(1, false);
        let mut changes = OutstandingChanges::default();
        changes.put(&tree, "/a", Zxid(1), view(1));
        changes.put(&tree, "/a", Zxid(2), view(2));
        changes.set_savepoint();
        changes.put(&tree, "/a", Zxid(3), view(3));
        changes.put(&tree, "/b", Zxid(3), view(9));
        changes.put(&tree, "/b", Zxid(3), PendingZnodeState::default());
        assert_eq!(changes.view(&tree, "/b"), None);
        changes.rollback();
        assert_eq!(changes.view(&tree, "/a").unwrap().stat.version, 2);
        assert_eq!(changes.view(&tree, "/b"), None);
        changes.remove_applied(Zxid(1));
        assert_eq!(changes.view(&tree, "/a").unwrap().stat.version, 2);
        changes.remove_applied(Zxid(2));
        assert_eq!(changes.view(&tree, "/a"), None);
        assert!(changes.is_empty());
        changes.put(&tree, "/a", Zxid(4), view(1));
        changes.put(&tree, "/a", Zxid(4), view(2));
        changes.remove_applied(Zxid(4));
        assert!(changes.is_empty() && changes.heads.is_empty());
    }

    #[test]
    fn many_sessions_find_their_pending_ephemerals_and_leave_no_memory_behind() {
        let tree = DataTree::fresh(1, false);
        let mut changes = OutstandingChanges::default();
        let owned_by = |ephemeral_owner| PendingZnodeState {
            stat: StatPersisted { ephemeral_owner, ..view(0).stat },
            ..view(0)
        };
        let last = RECORDS_KEPT_MAX as i64 + 1;
        for session in 1..=last {
            let path = format!("/{session}");
            changes.put(&tree, &path, Zxid(session), owned_by(session));
            assert!(changes.ephemerals(session).eq([(&*path, true)]));
        }
        changes.remove_applied(Zxid(1));
        changes.put(&tree, "/2", Zxid(last + 1), owned_by(3));
        assert_eq!([1, 2, 3].map(|session| changes.ephemerals(session).count()), [0, 0, 2]);
        changes.remove_applied(Zxid(last));
        assert!(changes.ephemerals(3).eq([("/2", true)]));
        assert_eq!(changes.owners.len(), 1);
        changes.remove_applied(Zxid(last + 1));
        assert_eq!(changes.records.capacity(), 0);
    }
}
