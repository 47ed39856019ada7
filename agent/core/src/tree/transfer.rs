//! Encodes the database in ZooKeeper's snapshot format, for learners, backups and exports.
//!
//! A transfer runs incrementally, using the same cursor as snapshots. The format requires parents
//! to precede their children, so any unsent ancestors of a znode are written first. Those ancestors
//! are unchanged since the transfer began, because a change would have sent them.

use zk_wire::Writer;

use super::acl_table::OPEN;
use super::data_tree::DataTree;
use super::snapshot_cursor::SLICE_SLOTS_MAX;
use super::znode::{NIL, ROOT};

/// The signature that ZooKeeper expects at the end of a database transfer.
pub const SIGNATURE: &[u8] = b"BenWasHere";
/// The size of the end marker, which consists of the length-prefixed path `/` and signature.
pub const END_BYTES: usize = 5 + 4 + SIGNATURE.len();
/// The ID that ZooKeeper uses for the open ACL.
const OPEN_ACL: i64 = -1;
const NULL_ACL: [u8; 4] = [0xff; 4];
const EMPTY_ACL: [u8; 4] = [0; 4];

impl DataTree {
    /// Encodes the sessions, ACLs and znodes in one pass, without the end marker.
    ///
    /// # Errors
    /// Returns the first error from `write`, which is not called again after it has failed.
    pub fn export<E>(
        &self,
        sessions: &[(i64, i32)],
        mut write: impl FnMut(&[u8]) -> Result<(), E>,
    ) -> Result<(), E> {
        let mut buffer = Vec::new();
        self.put_tables(sessions, &mut buffer);
        write(&buffer)?;

        let mut stack = vec![ROOT];
        while let Some(number) = stack.pop() {
            buffer.clear();
            self.put_znode(number, &mut buffer);
            write(&buffer)?;
            stack.extend(self.children(number));
        }
        Ok(())
    }

    /// Starts a transfer of the current state by writing the sessions and ACLs.
    pub fn transfer_begin(&mut self, sessions: &[(i64, i32)], out: &mut Vec<u8>) {
        self.cursor.begin(self.nodes.slots(), true);
        self.put_tables(sessions, out);
    }

    fn put_tables(&self, sessions: &[(i64, i32)], out: &mut Vec<u8>) {
        out.put_int(sessions.len() as i32);
        for (session, timeout_ms) in sessions {
            out.put_long(*session);
            out.put_int(*timeout_ms);
        }
        let count = self.acls.iter().filter(|(number, _)| *number != OPEN).count();
        out.put_int(count as i32);
        for (number, list) in self.acls.iter().filter(|(number, _)| *number != OPEN) {
            out.put_long(i64::from(number));
            // ZooKeeper cannot read a null ACL. An empty ACL has the same meaning.
            out.extend_from_slice(if list == NULL_ACL { &EMPTY_ACL[..] } else { list });
        }
    }

    /// Writes roughly `bytes_max` more bytes, including at least one znode if any remain. Returns
    /// `true` once the end marker has been written.
    ///
    /// Saved znodes come first, and can enlarge the slice to about `FULL_PIECE_BYTES`.
    pub fn transfer_slice(&mut self, bytes_max: usize, out: &mut Vec<u8>) -> bool {
        assert!(self.cursor.active && self.cursor.is_transfer, "no database transfer is running");
        if let Some(piece) = self.cursor.pop_piece() {
            out.extend_from_slice(&piece);
            return false;
        }

        let start = out.len();
        out.append(&mut self.cursor.saved_znodes);
        let scan_limit = self.cursor.position.saturating_add(SLICE_SLOTS_MAX);
        while self.cursor.position < self.cursor.end && out.len() - start < bytes_max {
            // Never return an empty slice. The shell would not report it as sent, so the transfer
            // would stall.
            if self.cursor.position >= scan_limit && out.len() > start {
                break;
            }
            let number = self.cursor.position;
            self.cursor.position += 1;
            if self.nodes.slot(number).is_live() {
                self.put_with_parents(number, out);
            }
        }

        if self.cursor.position < self.cursor.end {
            return false;
        }
        self.cursor.finish();
        out.put_string("/");
        out.put_buffer(Some(SIGNATURE));
        true
    }

    /// Writes a znode and its ancestors, skipping any that have already been sent.
    pub(super) fn put_with_parents(&mut self, number: u32, out: &mut Vec<u8>) {
        let generation = self.cursor.generation();
        let is_sent = |tree: &DataTree, current| {
            current == NIL || tree.nodes.slot(current).generation == generation
        };
        if is_sent(self, number) {
            return;
        }

        // The parent has usually been sent already, in which case this does not allocate.
        let mut unsent_ancestors = Vec::new();
        let mut current = self.nodes.slot(number).parent;
        while !is_sent(self, current) {
            unsent_ancestors.push(current);
            current = self.nodes.slot(current).parent;
        }
        for number in unsent_ancestors.into_iter().rev().chain([number]) {
            self.put_znode(number, out);
            self.nodes.slot_mut(number).generation = generation;
        }
    }

    #[inline]
    fn put_znode(&self, number: u32, out: &mut Vec<u8>) {
        self.put_path(number, out);
        let node = self.nodes.get(number);
        out.put_buffer(self.data(number));
        out.put_long(if node.acl == OPEN { OPEN_ACL } else { i64::from(node.acl) });
        node.stat.encode(out);
    }

    /// Writes a znode's path, filling in the components backwards. The root's path is empty.
    fn put_path(&self, number: u32, out: &mut Vec<u8>) {
        let ancestors =
            std::iter::successors(Some(number), |current| Some(self.nodes.slot(*current).parent));
        let names = ancestors
            .take_while(|current| *current != ROOT)
            .map(|current| self.name_bytes(current));
        let length: usize = names.clone().map(|name| name.len() + 1).sum();
        let start = out.len();
        out.put_int(length as i32);
        out.resize(out.len() + length, b'/');
        let mut end = out.len();
        for name in names {
            out[end - name.len()..end].copy_from_slice(name);
            end -= name.len() + 1;
        }
        if !out[end..].is_ascii() {
            // Java's encoding of some non-ASCII characters differs from UTF-8.
            out.truncate(start);
            out.put_string(&self.path(number));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::hash::SeededRng;
    use crate::tree::acl_table::OPEN;
    use crate::tree::snapshot_cursor::FULL_PIECE_BYTES;
    use zk_wire::StatPersisted;
    use zk_wire::jute::Reader;

    fn read(bytes: &[u8]) -> Vec<String> {
        let mut reader = Reader::new(bytes);
        assert_eq!(reader.int("sessions"), Ok(0));
        for _ in 0..reader.int("acls").unwrap() {
            reader.long("number").unwrap();
            zk_wire::request::AclList::scan(&mut reader).unwrap();
        }
        let mut paths = Vec::new();
        loop {
            let path = reader.string("path").unwrap().into_owned();
            if path == "/" {
                assert_eq!(reader.buffer("signature"), Ok(Some(SIGNATURE)));
                assert!(reader.is_empty());
                return paths;
            }
            reader.buffer("data").unwrap();
            reader.long("acl").unwrap();
            StatPersisted::decode(&mut reader).unwrap();
            paths.push(path);
        }
    }

    /// Goal: deleting a lot of data during a transfer does not produce an oversized slice.
    #[test]
    fn saved_znodes_are_split_into_slices() {
        let mut tree = DataTree::fresh(1, false);
        let data = vec![7; FULL_PIECE_BYTES / 4];
        let paths: Vec<String> = (0..18).map(|number| format!("/{number}")).collect();
        for path in &paths {
            tree.load(path, Some(&data), OPEN, &StatPersisted::default()).unwrap();
        }
        let mut out = Vec::new();
        tree.transfer_begin(&[], &mut out);
        for path in &paths {
            tree.delete(path, zk_wire::Zxid(1)).unwrap();
        }

        let mut is_last = false;
        while !is_last {
            let start = out.len();
            is_last = tree.transfer_slice(200, &mut out);
            let slice_bytes = out.len() - start;
            assert!(slice_bytes < 2 * FULL_PIECE_BYTES, "a slice has {slice_bytes} bytes");
        }
        let mut sent = read(&out);
        assert_eq!(sent.remove(0), "", "the root comes first");
        sent.retain(|path| !path.starts_with("/zookeeper"));
        assert_eq!(sent, paths);
    }

    /// Goal: despite concurrent changes, every znode that existed when the transfer began is sent
    /// exactly once, after its parent.
    #[test]
    fn parents_come_first_and_changes_meanwhile_do_not_show() {
        let mut rng = SeededRng::new(5);
        for round in 0..30 {
            let mut tree = DataTree::fresh(round, false);
            let stat = StatPersisted::default();
            let mut paths = vec![String::new()];
            for number in 0..300 {
                let parent = paths[rng.below(paths.len() as u64) as usize].clone();
                let path = format!("{parent}/{}{number}", ["n", "n", "ä"][number % 3]);
                tree.load(&path, Some(b"x"), OPEN, &stat).unwrap();
                paths.push(path);
            }
            let mut expected: Vec<String> = paths.clone();
            expected.extend(["/zookeeper".into(), "/zookeeper/quota".into()]);
            expected.push("/zookeeper/config".into());
            let mut out = Vec::new();
            tree.transfer_begin(&[], &mut out);
            while !tree.transfer_slice(200, &mut out) {
                let path = &paths[1 + rng.below(paths.len() as u64 - 1) as usize];
                let zxid = zk_wire::Zxid(9);
                let Some(number) = tree.find(path) else { continue };
                if tree.node(number).children == 0 && rng.below(3) == 0 {
                    tree.delete(path, zxid).unwrap();
                } else {
                    tree.set_data(path, Some(b"y"), 1, zxid, 0).unwrap();
                }
            }
            let mut sent = read(&out);
            for (at, path) in sent.iter().enumerate() {
                let parent = path.rsplit_once('/').map_or("", |(parent, _)| parent);
                assert!(path.is_empty() || sent[..at].iter().any(|p| p == parent), "{path}");
            }
            sent.sort();
            expected.sort();
            assert_eq!(sent, expected);
        }
    }
}
