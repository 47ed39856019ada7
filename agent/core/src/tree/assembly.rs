//! Builds a tree from the pieces of a snapshot, whose format is described in [`super::snapshot`].

use zk_wire::jute::Reader;
use zk_wire::{StatPersisted, Zxid};

use super::data_tree::DataTree;
use super::index::IndexBuilder;
use super::snapshot::{FIXED_BYTES, FORMAT};
use super::znode::{NIL, NULL_DATA, ROOT, Znode};
use crate::hash::hash;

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
    /// Paths of parents, by the lower bits of their numbers.
    paths: Vec<(u32, String)>,
    path: Vec<u8>,
    /// The znodes that are connected to the root, parents first, until [`Assembly::enter`] takes them.
    arrived: Vec<u32>,
    /// The hashes of their paths.
    hashes: Vec<u64>,
    index: IndexBuilder,
}

/// Parents whose paths are kept while a snapshot is read.
const PATHS: usize = 4096;
/// Znodes that are entered together. They are still in the processor's cache then.
const ARRIVED_MAX: usize = 128;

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
            b'H' => self.take_head(&mut reader),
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

    fn take_head(&mut self, reader: &mut Reader<'_>) -> Loaded<()> {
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
        self.index = IndexBuilder::new(head.znodes.min(1 << 28) as usize);
        self.paths = vec![(ROOT, String::new()); PATHS];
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
            let stat =
                StatPersisted::from_bytes(fixed.last_chunk().expect("it ends with the stat"));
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
            // As a rule parents come first.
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

    /// Notes that a znode is connected to the root.
    #[inline]
    fn attach(&mut self, tree: &mut DataTree, number: u32) {
        let word = number as usize / 64;
        if self.attached.len() <= word {
            self.attached.resize(word + 1, 0);
        }
        self.attached[word] |= 1 << (number % 64);
        self.attached_count += 1;
        if number == ROOT {
            return tree.enroll(ROOT, &tree.node(ROOT), b"");
        }
        self.arrived.push(number);
        if self.arrived.len() == ARRIVED_MAX {
            self.enter(tree);
        }
    }

    /// Links the znodes that have arrived to their parents, and adds them to all tables.
    ///
    /// Hashes and digests read what was written just before, and the processor then waits for all
    /// earlier writes. So they have a loop of their own, without writes to distant memory.
    fn enter(&mut self, tree: &mut DataTree) {
        for number in &self.arrived {
            let node = tree.node(*number);
            let (kept, path) = &mut self.paths[node.parent as usize % PATHS];
            if *kept != node.parent {
                *kept = node.parent;
                *path = if *kept == ROOT { String::new() } else { tree.path(*kept) };
            }
            self.path.clear();
            self.path.extend_from_slice(path.as_bytes());
            self.path.push(b'/');
            self.path.extend_from_slice(tree.name_bytes(*number));
            tree.enroll(*number, &node, &self.path);
            self.hashes.push(hash(tree.seed, &self.path));
        }
        for (number, hash) in self.arrived.drain(..).zip(self.hashes.drain(..)) {
            tree.link(tree.nodes.slot(number).parent, number);
            tree.note_order(number);
            self.index.push(hash, number);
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
        tree.index = std::mem::take(&mut self.index).finish();
        tree.nodes.link_free();
        tree.drop_stock();
        if tree.digest != head.digest {
            return Err(format!("the tree's digest is {:#x}, not {:#x}", tree.digest, head.digest));
        }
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
}
