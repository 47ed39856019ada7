//! Builds a tree from the pieces of a snapshot, whose format is described in [`super::snapshot`].

use std::fmt;

use zk_wire::jute::{DecodeError, Reader};
use zk_wire::{StatPersisted, Zxid};

use super::chunked_table::is_sparse;
use super::data_tree::DataTree;
use super::index::IndexBuilder;
use super::snapshot::{FIXED_BYTES, FORMAT};
use super::znode::{NIL, NULL_DATA, ROOT, Znode};
use crate::hash::hash;

/// The contents of a snapshot's first piece.
#[derive(Clone, Copy, Debug, Default)]
pub struct SnapshotHeader {
    /// The last transaction that the snapshot includes.
    pub zxid: Zxid,
    digest: u64,
    slots: u32,
    znodes: u32,
}

/// The state that is needed to rebuild a tree while a snapshot is being read.
#[derive(Debug, Default)]
pub struct SnapshotAssembler {
    head: Option<SnapshotHeader>,
    /// The ID and timeout of each session, with timeouts in milliseconds.
    pub sessions: Vec<(i64, i32)>,
    acls: std::collections::BTreeMap<u32, u32>,
    ended: bool,
    /// A bitmap of the znodes that are known to be reachable from the root.
    attached: Vec<u64>,
    attached_count: u32,
    /// A cache of parent paths, indexed by the low bits of the znode number.
    paths: Vec<(u32, String)>,
    path: Vec<u8>,
    /// The reachable znodes that `link_batch` has not processed yet, with parents first.
    batch: Vec<u32>,
    /// The path hashes of the znodes in `batch`.
    hashes: Vec<u64>,
    index: IndexBuilder,
}

/// The number of parent paths that are cached while a snapshot is being read.
const CACHED_PATHS: usize = 4096;
/// The number of znodes that are linked at once. A batch of this size stays in the CPU cache.
const BATCH_ZNODES_MAX: usize = 128;

/// The reason why a snapshot's pieces do not form a valid tree.
#[derive(Debug)]
pub enum SnapshotAssemblyError {
    Decode(DecodeError),
    EmptyPiece,
    PieceOutOfOrder(char),
    UnknownPiece(char),
    UnsupportedFormat(i32),
    TruncatedZnode,
    ZnodeOutOfRange { number: u32, parent: u32, slots: u32 },
    InvalidZnode(u32),
    UnknownAcl { number: u32, acl: u32 },
    DuplicateZnode(u32),
    WrongZnodeCount { actual: usize, expected: u32 },
    MissingRoot,
    MissingParent { number: u32, parent: u32 },
    ParentCycle(u32),
    WrongDigest { actual: u64, expected: u64 },
}

impl fmt::Display for SnapshotAssemblyError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Decode(error) => write!(f, "cannot decode a snapshot block: {error}"),
            Self::EmptyPiece => f.write_str("the snapshot contains an empty block"),
            Self::PieceOutOfOrder(tag) => write!(f, "snapshot block {tag:?} is out of order"),
            Self::UnknownPiece(tag) => write!(f, "unknown snapshot block {tag:?}"),
            Self::UnsupportedFormat(format) => write!(
                f,
                "unsupported snapshot format {format}; this release reads format {FORMAT}"
            ),
            Self::TruncatedZnode => f.write_str("a znode record is truncated"),
            Self::ZnodeOutOfRange { number, parent, slots } => write!(
                f,
                "znode {number} or its parent {parent} is outside the snapshot's {slots} slots"
            ),
            Self::InvalidZnode(number) => write!(f, "znode {number} has an invalid name or parent"),
            Self::UnknownAcl { number, acl } => {
                write!(f, "znode {number} refers to unknown ACL {acl}")
            }
            Self::DuplicateZnode(number) => {
                write!(f, "znode {number} appears twice in the snapshot")
            }
            Self::WrongZnodeCount { actual, expected } => write!(
                f,
                "the snapshot contains {actual} znodes, but its header specifies {expected}"
            ),
            Self::MissingRoot => f.write_str("the snapshot has no root znode"),
            Self::MissingParent { number, parent } => {
                write!(f, "parent {parent} of znode {number} is missing")
            }
            Self::ParentCycle(number) => write!(f, "the ancestors of znode {number} form a cycle"),
            Self::WrongDigest { actual, expected } => write!(
                f,
                "the tree digest is {actual:#x}, but the snapshot specifies {expected:#x}"
            ),
        }
    }
}

impl std::error::Error for SnapshotAssemblyError {}

impl From<DecodeError> for SnapshotAssemblyError {
    fn from(error: DecodeError) -> SnapshotAssemblyError {
        SnapshotAssemblyError::Decode(error)
    }
}

impl SnapshotAssembler {
    /// Returns the snapshot's header, or `None` if no piece has been read yet.
    pub fn head(&self) -> Option<SnapshotHeader> {
        self.head
    }

    /// Adds the next piece to `tree`, which must start out empty. An error leaves it unusable.
    pub fn add_piece(
        &mut self,
        tree: &mut DataTree,
        bytes: &[u8],
    ) -> Result<(), SnapshotAssemblyError> {
        let (tag, rest) = bytes.split_first().ok_or(SnapshotAssemblyError::EmptyPiece)?;
        let mut reader = Reader::new(rest);
        if self.ended || (self.head.is_none() != (*tag == b'H')) {
            return Err(SnapshotAssemblyError::PieceOutOfOrder(char::from(*tag)));
        }

        match tag {
            b'H' => self.read_header(&mut reader),
            b'S' => {
                while !reader.is_empty() {
                    let session = reader.long("session")?;
                    self.sessions.push((session, reader.int("timeout")?));
                }
                Ok(())
            }
            b'A' => {
                while !reader.is_empty() {
                    let number = reader.int("acl number")? as u32;
                    let list = reader.buffer("acl list")?.unwrap_or(&[]);
                    zk_wire::request::AclList::scan(&mut Reader::new(list))?;
                    self.acls.insert(number, tree.acls.intern(list));
                }
                Ok(())
            }
            b'N' => self.read_znodes(tree, rest),
            b'E' => {
                self.ended = true;
                let count = reader.int("znodes")? as u32;
                self.finish(tree, count)
            }
            other => Err(SnapshotAssemblyError::UnknownPiece(char::from(*other))),
        }
    }

    /// Returns whether the last piece has been read.
    pub fn is_complete(&self) -> bool {
        self.ended
    }

    fn read_header(&mut self, reader: &mut Reader<'_>) -> Result<(), SnapshotAssemblyError> {
        let format = reader.int("format")?;
        if format != FORMAT {
            return Err(SnapshotAssemblyError::UnsupportedFormat(format));
        }
        let head = SnapshotHeader {
            zxid: Zxid(reader.long("zxid")?),
            digest: reader.long("digest")? as u64,
            slots: reader.int("slots")? as u32,
            znodes: reader.int("znodes")? as u32,
        };
        self.index = IndexBuilder::new(head.znodes.min(1 << 28) as usize);
        self.paths = vec![(ROOT, String::new()); CACHED_PATHS];
        self.head = Some(head);
        Ok(())
    }

    fn read_znodes(
        &mut self,
        tree: &mut DataTree,
        mut rest: &[u8],
    ) -> Result<(), SnapshotAssemblyError> {
        let SnapshotHeader { slots, znodes, .. } = self.head.expect("the header is read first");
        let packs = is_sparse(znodes as usize, slots as usize);
        while !rest.is_empty() {
            let (fixed, after) = rest
                .split_first_chunk::<FIXED_BYTES>()
                .ok_or(SnapshotAssemblyError::TruncatedZnode)?;
            let (words, _) = fixed.as_chunks();
            let [number, parent, acl, crc, name_length, data_length] =
                std::array::from_fn(|index| u32::from_be_bytes(words[index]));
            let stat =
                StatPersisted::from_bytes(fixed.last_chunk().expect("the record ends with a stat"));
            let data_bytes = if data_length == NULL_DATA { 0 } else { data_length as usize };
            let bytes = name_length as usize + data_bytes;
            let (content, remaining) =
                after.split_at_checked(bytes).ok_or(SnapshotAssemblyError::TruncatedZnode)?;
            rest = remaining;

            if number >= slots || (parent >= slots && parent != NIL) {
                return Err(SnapshotAssemblyError::ZnodeOutOfRange { number, parent, slots });
            }
            let name = &content[..name_length as usize];
            let is_valid_name = name.iter().all(|byte| byte.is_ascii() && *byte != b'/')
                || std::str::from_utf8(name).is_ok_and(|name| !name.contains('/'));
            let is_root = number == ROOT;
            if !is_valid_name || name.is_empty() != is_root || (parent == NIL) != is_root {
                return Err(SnapshotAssemblyError::InvalidZnode(number));
            }
            let Some(&acl) = self.acls.get(&acl) else {
                return Err(SnapshotAssemblyError::UnknownAcl { number, acl });
            };

            let block = tree.arena.alloc(bytes);
            tree.arena.get_mut(block, bytes).copy_from_slice(content);
            let node = Znode {
                block,
                name_length,
                data_length,
                crc,
                ..Znode::unlinked(&stat, parent, acl)
            };
            if !tree.nodes.insert_at(number, &node, packs) {
                return Err(SnapshotAssemblyError::DuplicateZnode(number));
            }
            // Parents usually precede their children. `attach_rest` handles the exceptions.
            if is_root || self.is_attached(parent) {
                self.attach(tree, number);
            }
        }
        Ok(())
    }

    fn is_attached(&self, number: u32) -> bool {
        let word = self.attached.get(number as usize / 64).copied().unwrap_or(0);
        word >> (number % 64) & 1 != 0
    }

    /// Records that a znode is reachable from the root.
    #[inline]
    fn attach(&mut self, tree: &mut DataTree, number: u32) {
        let word = number as usize / 64;
        if self.attached.len() <= word {
            self.attached.resize(word + 1, 0);
        }
        self.attached[word] |= 1 << (number % 64);
        self.attached_count += 1;
        if number == ROOT {
            tree.register_znode(ROOT, &tree.node(ROOT), b"");
            return;
        }
        self.batch.push(number);
        if self.batch.len() == BATCH_ZNODES_MAX {
            self.link_batch(tree);
        }
    }

    /// Links the batched znodes to their parents and adds them to the tree's tables.
    ///
    /// Computing hashes and digests reads bytes that were just written, which stalls the CPU until
    /// all earlier writes finish. That work therefore runs in a separate loop, which avoids writes
    /// that would miss the cache.
    fn link_batch(&mut self, tree: &mut DataTree) {
        for number in &self.batch {
            let node = tree.node(*number);
            let (cached_parent, path) = &mut self.paths[node.parent as usize % CACHED_PATHS];
            if *cached_parent != node.parent {
                *cached_parent = node.parent;
                *path =
                    if *cached_parent == ROOT { String::new() } else { tree.path(*cached_parent) };
            }
            self.path.clear();
            self.path.extend_from_slice(path.as_bytes());
            self.path.push(b'/');
            self.path.extend_from_slice(tree.name_bytes(*number));
            tree.register_znode(*number, &node, &self.path);
            self.hashes.push(hash(tree.seed, &self.path));
        }

        for (number, hash) in self.batch.drain(..).zip(self.hashes.drain(..)) {
            tree.link(tree.nodes.slot(number).parent, number);
            tree.note_order(number);
            self.index.push(hash, number);
        }
    }

    fn finish(&mut self, tree: &mut DataTree, count: u32) -> Result<(), SnapshotAssemblyError> {
        let head = self.head.expect("the header is read first");
        if count != head.znodes || tree.nodes.len() != head.znodes as usize {
            return Err(SnapshotAssemblyError::WrongZnodeCount {
                actual: tree.nodes.len(),
                expected: head.znodes,
            });
        }
        if tree.nodes.slots() == 0 || !tree.nodes.slot(ROOT).is_live() {
            return Err(SnapshotAssemblyError::MissingRoot);
        }

        if self.attached_count < head.znodes {
            self.attach_rest(tree)?;
        }
        self.link_batch(tree);
        tree.index = std::mem::take(&mut self.index).finish();
        tree.nodes.finish_loading();
        tree.free_preallocated();
        tree.compacted_bytes = tree.allocated_bytes();

        if tree.digest != head.digest {
            return Err(SnapshotAssemblyError::WrongDigest {
                actual: tree.digest,
                expected: head.digest,
            });
        }
        tree.last_zxid = head.zxid;
        self.paths = Vec::new();
        Ok(())
    }

    /// Attaches the znodes that preceded their parents in the snapshot, working down from the
    /// nearest attached ancestor.
    fn attach_rest(&mut self, tree: &mut DataTree) -> Result<(), SnapshotAssemblyError> {
        let mut unattached = Vec::new();
        for start in 0..tree.nodes.slots() {
            let mut number = start;
            while tree.nodes.slot(start).is_live() && !self.is_attached(number) {
                unattached.push(number);
                let parent = tree.nodes.slot(number).parent;
                if parent >= tree.nodes.slots() || !tree.nodes.slot(parent).is_live() {
                    return Err(SnapshotAssemblyError::MissingParent { number, parent });
                }
                if unattached.len() > tree.nodes.len() {
                    return Err(SnapshotAssemblyError::ParentCycle(start));
                }
                number = parent;
            }
            while let Some(number) = unattached.pop() {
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
        let mut head = Vec::new();
        let mut piece = Vec::new();
        tree.snapshot_begin(std::iter::empty(), |piece| head.push(piece.to_vec()));
        assert!(tree.snapshot_slice(1 << 20, &mut piece));
        let loads = |piece: &[u8]| {
            let mut copy = DataTree::empty(2, false);
            let mut assembly = SnapshotAssembler::default();
            for piece in &head {
                assembly.add_piece(&mut copy, piece).unwrap();
            }
            assembly.add_piece(&mut copy, piece).is_ok()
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
