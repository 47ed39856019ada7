//! A consistent snapshot at one zxid, taken while the tree goes on changing.
//!
//! A cursor walks over the tree's slots, a slice at a time. A znode that is about to change before
//! the cursor has reached it is written first, and a new one is skipped. So every znode is written
//! once, in its state at the beginning. That costs one byte in each znode: the generation of its
//! last snapshot.
//!
//! ```text
//! piece  = tag u8, records to the end of the piece
//! 'H'      format u32 (1), zxid i64, digest u64, slots u32, znodes u32
//! 'S'      { session i64, timeout_ms i32 }*
//! 'A'      { number u32, length u32, jute vector<ACL> }*
//! 'N'      { number, parent, acl, crc, name length, data length u32 (-1 null), stat 60, name, data }*
//! 'E'      znodes u32
//! ```

use zk_wire::jute::Reader;
use zk_wire::{StatPersisted, Writer, Zxid};

use super::data_tree::DataTree;
use super::digest::digested;
use super::znode::{NIL, NULL_DATA, ROOT, Znode};
use crate::hash::hash;

const FORMAT: i32 = 1;
/// Bytes of a znode's record before its name.
const FIXED_BYTES: usize = 24 + StatPersisted::BYTES;
/// Slots that one slice passes at most. They may be free, and then add no bytes to it.
pub(super) const SLICE_SLOTS_MAX: u32 = 1 << 16;

/// Where a running snapshot is.
#[derive(Debug, Default)]
pub struct Cursor {
    generation: u8,
    /// A generation since which every znode has got its mark. It is never the next one.
    oldest: u8,
    pub(super) active: bool,
    /// For a learner, in Apache's form.
    pub(super) wire: bool,
    pub(super) at: u32,
    pub(super) end: u32,
    taken: u32,
    /// Znodes that changed before the cursor came to them.
    pub(super) images: Vec<u8>,
}

impl Cursor {
    /// The mark of znodes that the running snapshot has written, or need not write.
    pub fn generation(&self) -> u8 {
        self.generation
    }

    /// The snapshot is complete, so every znode has its mark.
    pub(super) fn finish(&mut self) {
        (self.active, self.oldest, self.images) = (false, self.generation, Vec::new());
    }

    pub(super) fn begin(&mut self, end: u32, wire: bool) {
        assert!(!self.active, "a snapshot begins while one runs");
        self.generation = self.generation.wrapping_add(1);
        self.active = true;
        self.wire = wire;
        self.at = 0;
        self.end = end;
        self.taken = 0;
    }
}

impl DataTree {
    /// Begins a snapshot of the current state. `emit` gets each piece that comes before the znodes.
    pub fn snapshot_begin(
        &mut self,
        sessions: impl Iterator<Item = (i64, i32)>,
        mut emit: impl FnMut(&[u8]),
    ) -> Zxid {
        self.cursor.begin(self.nodes.slots(), false);
        let mut piece = vec![b'H'];
        piece.put_int(FORMAT);
        piece.put_long(self.last_zxid.0);
        piece.put_long(self.digest as i64);
        piece.put_int(self.nodes.slots() as i32);
        piece.put_int(self.nodes.len() as i32);
        emit(&piece);
        piece.clear();
        piece.push(b'S');
        for (session, timeout_ms) in sessions {
            piece.put_long(session);
            piece.put_int(timeout_ms);
        }
        emit(&piece);
        piece.clear();
        piece.push(b'A');
        for (number, bytes) in self.acls.iter() {
            piece.put_int(number as i32);
            piece.put_buffer(Some(bytes));
        }
        emit(&piece);
        self.last_zxid
    }

    /// Whether a snapshot runs.
    pub fn snapshot_runs(&self) -> bool {
        self.cursor.active
    }

    /// Gives the snapshot up.
    pub fn snapshot_abort(&mut self) {
        self.cursor.active = false;
        self.cursor.images = Vec::new();
        // Znodes beyond the cursor keep older marks. Only when the next snapshot would take one of
        // those for its own, after 255 in a row were given up, is the whole slab visited.
        if self.cursor.generation.wrapping_add(1) == self.cursor.oldest {
            for number in 0..self.nodes.slots() {
                self.nodes.slot_mut(number).generation = self.cursor.generation;
            }
            self.cursor.finish();
        }
    }

    /// Writes about `bytes_max` more bytes to `out`, or fewer where slots are free; true at the end.
    pub fn snapshot_slice(&mut self, bytes_max: usize, out: &mut Vec<u8>) -> bool {
        assert!(self.cursor.active && !self.cursor.wire, "a slice is asked for and none runs");
        let start = out.len();
        out.push(b'N');
        out.append(&mut self.cursor.images);
        let generation = self.cursor.generation;
        let end = self.cursor.end.min(self.cursor.at.saturating_add(SLICE_SLOTS_MAX));
        while self.cursor.at < end && out.len() - start < bytes_max {
            let number = self.cursor.at;
            self.cursor.at += 1;
            let slot = self.nodes.slot(number);
            if slot.is_live() && slot.generation != generation {
                encode(number, &self.nodes.get(number), self.content(number), out);
                self.nodes.slot_mut(number).generation = generation;
                self.cursor.taken += 1;
            }
        }
        self.cursor.at == self.cursor.end
    }

    /// Writes the last piece, after the last slice.
    pub fn snapshot_end(&mut self, out: &mut Vec<u8>) {
        assert!(
            self.cursor.active && self.cursor.images.is_empty(),
            "the snapshot is not at its end"
        );
        self.cursor.finish();
        out.push(b'E');
        out.put_int(self.cursor.taken as i32);
    }

    /// Must be called before a znode changes: a running snapshot writes its old state.
    #[inline]
    pub(super) fn take_image(&mut self, number: u32) {
        if self.cursor.active && self.nodes.slot(number).generation != self.cursor.generation {
            let mut images = std::mem::take(&mut self.cursor.images);
            if self.cursor.wire {
                self.put_with_parents(number, &mut images);
                self.cursor.images = images;
                return;
            }
            encode(number, &self.nodes.get(number), self.content(number), &mut images);
            self.cursor.images = images;
            self.cursor.taken += 1;
            self.nodes.slot_mut(number).generation = self.cursor.generation;
        }
    }
}

fn encode(number: u32, node: &Znode, content: &[u8], out: &mut Vec<u8>) {
    let words = [number, node.parent, node.acl, node.crc, node.name_length, node.data_length];
    out.extend_from_slice(words.map(u32::to_be_bytes).as_flattened());
    node.persisted().encode(out);
    out.extend_from_slice(content);
}

/// The head of a snapshot.
#[derive(Clone, Copy, Debug, Default)]
pub struct Head {
    /// Its zxid.
    pub zxid: Zxid,
    digest: u64,
    slots: u32,
    znodes: u32,
}

/// Puts the pieces of a snapshot together again.
#[derive(Debug, Default)]
pub struct Assembly {
    head: Option<Head>,
    /// Sessions and their timeouts in ms.
    pub sessions: Vec<(i64, i32)>,
    acls: std::collections::BTreeMap<u32, u32>,
    ended: bool,
    /// A bit for each znode that is connected to the root.
    attached: Vec<u64>,
    attached_count: u32,
    digest: u64,
    /// Paths of parents, by the lower bits of their numbers.
    paths: Vec<(u32, String)>,
    path: Vec<u8>,
    /// Entries that are not in the index yet.
    entries: Vec<(u64, u32)>,
}

/// Parents whose paths are kept while a snapshot is read.
const PATHS: usize = 4096;
/// Entries whose index slots are prefetched together.
const ENTRIES: usize = 64;

type Loaded<T> = Result<T, String>;

fn field<T>(read: zk_wire::jute::Result<T>) -> Loaded<T> {
    read.map_err(|error| format!("snapshot piece: {error}"))
}

impl Assembly {
    /// The head, after the first piece.
    pub fn head(&self) -> Option<Head> {
        self.head
    }

    /// Adds the next piece to a bare tree. After an error the tree is unusable.
    pub fn piece(&mut self, tree: &mut DataTree, bytes: &[u8]) -> Loaded<()> {
        let (tag, rest) = bytes.split_first().ok_or("an empty snapshot piece")?;
        let mut reader = Reader::new(rest);
        if self.ended || (self.head.is_none() != (*tag == b'H')) {
            return Err(format!("snapshot piece {:?} out of order", char::from(*tag)));
        }
        match tag {
            b'H' => self.take_head(tree, &mut reader),
            b'S' => {
                while !reader.is_empty() {
                    let session = field(reader.long("session"))?;
                    self.sessions.push((session, field(reader.int("timeout"))?));
                }
                Ok(())
            }
            b'A' => {
                while !reader.is_empty() {
                    let number = field(reader.int("acl number"))? as u32;
                    let list = field(reader.buffer("acl list"))?.unwrap_or(&[]);
                    let mut check = Reader::new(list);
                    field(zk_wire::request::AclList::scan(&mut check))?;
                    self.acls.insert(number, tree.acls.intern(list));
                }
                Ok(())
            }
            b'N' => self.take_znodes(tree, rest),
            b'E' => {
                self.ended = true;
                let count = field(reader.int("znodes"))? as u32;
                self.finish(tree, count)
            }
            other => Err(format!("unknown snapshot piece {:?}", char::from(*other))),
        }
    }

    /// Whether the last piece has arrived, and the snapshot is consistent.
    pub fn is_complete(&self) -> bool {
        self.ended
    }

    fn take_head(&mut self, tree: &mut DataTree, reader: &mut Reader<'_>) -> Loaded<()> {
        let format = field(reader.int("format"))?;
        if format != FORMAT {
            return Err(format!("snapshot format {format}, this version reads {FORMAT}"));
        }
        let head = Head {
            zxid: Zxid(field(reader.long("zxid"))?),
            digest: field(reader.long("digest"))? as u64,
            slots: field(reader.int("slots"))? as u32,
            znodes: field(reader.int("znodes"))? as u32,
        };
        tree.index.reserve(head.znodes.min(1 << 28) as usize);
        self.head = Some(head);
        Ok(())
    }

    fn take_znodes(&mut self, tree: &mut DataTree, mut rest: &[u8]) -> Loaded<()> {
        const SHORT: &str = "a znode ends too early";
        let slots = self.head.expect("checked before").slots;
        while !rest.is_empty() {
            let (fixed, after) = rest.split_first_chunk::<FIXED_BYTES>().ok_or(SHORT)?;
            let (words, _) = fixed.as_chunks();
            let [number, parent, acl, crc, name_length, data_length] =
                std::array::from_fn(|at| u32::from_be_bytes(words[at]));
            let stat = field(StatPersisted::decode(&mut Reader::new(&fixed[24..])))?;
            let data_bytes = if data_length == NULL_DATA { 0 } else { data_length as usize };
            let bytes = name_length as usize + data_bytes;
            let content;
            (content, rest) = after.split_at_checked(bytes).ok_or(SHORT)?;
            if number >= slots || (parent >= slots && parent != NIL) {
                return Err(format!("znode {number} below {parent} of {slots} slots"));
            }
            let name = &content[..name_length as usize];
            let named = name.iter().all(|byte| byte.is_ascii() && *byte != b'/')
                || std::str::from_utf8(name).is_ok_and(|name| !name.contains('/'));
            if !named || name.is_empty() != (number == ROOT) || (parent == NIL) != (number == ROOT)
            {
                return Err(format!("znode {number} has no proper name or parent"));
            }
            let given = acl;
            let acl = self.acls.get(&given).copied();
            let acl = acl.ok_or_else(|| format!("znode {number}: unknown ACL {given}"))?;
            let block = tree.arena.alloc(bytes);
            tree.arena.get_mut(block, bytes).copy_from_slice(content);
            let node =
                Znode { block, name_length, data_length, crc, ..Znode::alone(&stat, parent, acl) };
            if !tree.nodes.insert_at(number, &node) {
                return Err(format!("znode {number} comes twice"));
            }
            // As a rule parents come first, and all of the znode is in the cache now.
            if number == ROOT || self.is_attached(parent) {
                self.attach(tree, number);
            }
        }
        Ok(())
    }

    fn is_attached(&self, number: u32) -> bool {
        let word = self.attached.get(number as usize / 64).copied().unwrap_or(0);
        word >> (number % 64) & 1 != 0
    }

    /// Links a znode to its parent, which is connected to the root, and adds it to all tables.
    fn attach(&mut self, tree: &mut DataTree, number: u32) {
        let word = number as usize / 64;
        if self.attached.len() <= word {
            self.attached.resize(word + 1, 0);
        }
        self.attached[word] |= 1 << (number % 64);
        self.attached_count += 1;
        self.path.clear();
        if number != ROOT {
            let parent = tree.nodes.slot(number).parent;
            tree.link(parent, number);
            tree.note_order(number);
            self.paths.resize_with(PATHS, || (ROOT, String::new()));
            let (kept, path) = &mut self.paths[parent as usize % PATHS];
            if *kept != parent {
                *kept = parent;
                *path = if parent == ROOT { String::new() } else { tree.path(parent) };
            }
            self.path.extend_from_slice(path.as_bytes());
            self.path.push(b'/');
            self.path.extend_from_slice(tree.name_bytes(number));
            self.entries.push((hash(tree.seed, &self.path), number));
            if self.entries.len() == ENTRIES {
                self.enter(tree);
            }
        }
        tree.enroll(number, self.path.len());
        if digested(&self.path) {
            self.digest = self.digest.wrapping_add(tree.digest_of(number));
        }
    }

    fn enter(&mut self, tree: &mut DataTree) {
        let touched = self.entries.iter().fold(0, |all, (hash, _)| all ^ tree.index.touch(*hash));
        std::hint::black_box(touched);
        for (hash, number) in self.entries.drain(..) {
            tree.index.insert(hash, number);
        }
    }

    fn finish(&mut self, tree: &mut DataTree, count: u32) -> Loaded<()> {
        let head = self.head.expect("checked before");
        if count != head.znodes || tree.nodes.len() != head.znodes as usize {
            let have = tree.nodes.len();
            return Err(format!(
                "{have} znodes where the head of the snapshot has {}",
                head.znodes
            ));
        }
        if tree.nodes.slots() == 0 || !tree.nodes.slot(ROOT).is_live() {
            return Err("the snapshot has no root".to_owned());
        }
        if self.attached_count < head.znodes {
            self.attach_rest(tree)?;
        }
        self.enter(tree);
        tree.nodes.link_free();
        if self.digest != head.digest {
            return Err(format!("the tree's digest is {:#x}, not {:#x}", self.digest, head.digest));
        }
        tree.digest = self.digest;
        tree.last_zxid = head.zxid;
        self.paths = Vec::new();
        Ok(())
    }

    /// Links the znodes that came before their parents, from the first ancestor that is connected.
    fn attach_rest(&mut self, tree: &mut DataTree) -> Loaded<()> {
        let mut above = Vec::new();
        for start in 0..tree.nodes.slots() {
            let mut number = start;
            while tree.nodes.slot(start).is_live() && !self.is_attached(number) {
                above.push(number);
                let parent = tree.nodes.slot(number).parent;
                if parent >= tree.nodes.slots() || !tree.nodes.slot(parent).is_live() {
                    return Err(format!("znode {number}: its parent {parent} is not there"));
                }
                if above.len() > tree.nodes.len() {
                    return Err(format!("znode {start} hangs on itself, not on the root"));
                }
                number = parent;
            }
            while let Some(number) = above.pop() {
                self.attach(tree, number);
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tree::acl_table::OPEN;

    fn tree_of(znodes: u32) -> DataTree {
        let mut tree = DataTree::fresh(1, false);
        for number in 0..znodes {
            tree.load(&format!("/{number}"), None, OPEN, &StatPersisted::default()).unwrap();
        }
        tree
    }

    /// Takes a snapshot and loads it, which fails if a znode is missing. Returns the number of slices.
    fn round_trip(tree: &mut DataTree) -> usize {
        let (mut copy, mut assembly) = (DataTree::bare(2, false), Assembly::default());
        let mut take = |piece: &[u8]| assembly.piece(&mut copy, piece).unwrap();
        tree.snapshot_begin(std::iter::empty(), &mut take);
        let (mut slices, mut last, mut piece) = (0, false, Vec::new());
        while !last {
            last = tree.snapshot_slice(1 << 20, &mut piece);
            take(&std::mem::take(&mut piece));
            slices += 1;
        }
        tree.snapshot_end(&mut piece);
        take(&piece);
        slices
    }

    /// Goal: giving a snapshot up does not visit the znodes, and the next one is complete however many
    /// were given up before it.
    #[test]
    fn snapshots_that_were_given_up_leave_no_gap() {
        let mut tree = tree_of(20);
        for given_up in [1, 254, 255, 256, 510, 511, 0] {
            let mark = tree.node(23).generation;
            for _ in 0..given_up {
                tree.snapshot_begin(std::iter::empty(), |_| {});
                assert!(!tree.snapshot_slice(100, &mut Vec::new()));
                tree.snapshot_abort();
            }
            assert!(given_up >= 255 || tree.node(23).generation == mark, "after {given_up}");
            round_trip(&mut tree);
        }
    }

    #[test]
    fn a_record_that_is_cut_or_has_a_bad_name_is_refused() {
        let mut tree = DataTree::fresh(1, false);
        tree.load("/äb", Some(b"x"), OPEN, &StatPersisted::default()).unwrap();
        let (mut head, mut piece) = (Vec::new(), Vec::new());
        tree.snapshot_begin(std::iter::empty(), |piece| head.push(piece.to_vec()));
        assert!(tree.snapshot_slice(1 << 20, &mut piece));
        let loads = |piece: &[u8]| {
            let (mut copy, mut assembly) = (DataTree::bare(2, false), Assembly::default());
            head.iter().for_each(|piece| assembly.piece(&mut copy, piece).unwrap());
            assembly.piece(&mut copy, piece).is_ok()
        };
        assert!(loads(&piece));
        let end = piece.len();
        assert!((1..FIXED_BYTES + 4).all(|cut| !loads(&piece[..end - cut])));
        for name in [b"a/b", b"a\xffb"] {
            piece[end - 4..end - 1].copy_from_slice(name);
            assert!(!loads(&piece));
        }
    }

    /// Goal: after many deletions a slice does not walk over the whole slab.
    #[test]
    fn free_slots_end_a_slice() {
        let mut tree = tree_of(SLICE_SLOTS_MAX);
        for number in 1..SLICE_SLOTS_MAX {
            tree.delete(&format!("/{number}"), Zxid(1)).unwrap();
        }
        assert_eq!(round_trip(&mut tree), 2);
        let mut out = Vec::new();
        tree.wire_begin(&[], &mut out);
        assert!(!tree.wire_slice(1 << 20, &mut out) && tree.wire_slice(1 << 20, &mut out));
    }
}
