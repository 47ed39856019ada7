//! Encodes a very long list of children or ephemerals in slices while the tree keeps changing.
//!
//! The result reflects the tree at the time of the last slice. New children are appended, so the
//! cursor eventually reaches them, and entries for deleted znodes are removed at the end. A session
//! cannot create ephemerals while its read is waiting.

use zk_wire::Writer;
use zk_wire::header::ReplyHeader;

use crate::tree::DataTree;
use crate::tree::znode::NIL;

/// The space reserved before the first entry for the frame length, reply header and entry count.
const HEAD_BYTES: usize = 4 + ReplyHeader::BYTES + 4;
/// The maximum size of a list. A longer one would leave no space in the frame for the rest of the
/// reply.
pub const LIST_BYTES_MAX: usize = 2000 << 20;

/// The set of znodes to list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ListingSource {
    /// The children of a znode. The index becomes `NIL` if the znode is deleted.
    Children(u32),
    /// A session's ephemerals whose paths start with the given prefix.
    Ephemerals(i64, String),
}

/// A partially encoded list. It allocates no buffers until the first slice is encoded.
#[derive(Debug)]
pub struct IncrementalListing {
    pub source: ListingSource,
    /// The last child that is encoded and still exists, or `NIL`.
    last: u32,
    /// The ephemerals that have not been visited yet.
    remaining: Vec<u32>,
    /// The encoded entries, preceded by [`HEAD_BYTES`] of reserved space.
    bytes: Vec<u8>,
    /// The offset of each znode's entry, or 0 if it has none, indexed by znode.
    offsets: Vec<u32>,
    /// The offsets of entries whose znodes have been deleted.
    holes: Vec<u32>,
    /// The number of entries, excluding deleted ones.
    count: i32,
}

impl IncrementalListing {
    pub fn new(source: ListingSource) -> IncrementalListing {
        IncrementalListing {
            source,
            last: NIL,
            remaining: Vec::new(),
            bytes: Vec::new(),
            offsets: Vec::new(),
            holes: Vec::new(),
            count: 0,
        }
    }

    /// Visits up to `znodes` more znodes. Returns true if the list is complete or too long for a
    /// frame.
    pub fn advance(&mut self, tree: &DataTree, znodes: usize) -> bool {
        if self.bytes.is_empty() {
            self.bytes = vec![0; HEAD_BYTES];
            self.offsets = vec![0; tree.slots() as usize];
            if let ListingSource::Ephemerals(session, _) = self.source {
                self.remaining.extend(tree.owned_by(session).1);
            }
        }

        for _ in 0..znodes {
            if self.bytes.len() > LIST_BYTES_MAX || self.add_next(tree).is_none() {
                return true;
            }
        }
        false
    }

    /// Visits the next znode. Returns `None` at the end of the list.
    fn add_next(&mut self, tree: &DataTree) -> Option<()> {
        let offset = self.bytes.len() as u32;
        let number = match &self.source {
            ListingSource::Children(NIL) => return None,
            ListingSource::Children(parent) => {
                let next = match self.last {
                    NIL => tree.node(*parent).first_child,
                    last => tree.node(last).next,
                };
                if next == NIL {
                    return None;
                }
                self.last = next;
                self.bytes.put_buffer(Some(tree.name_bytes(next)));
                next
            }
            ListingSource::Ephemerals(session, prefix) => {
                let number = self.remaining.pop()?;
                if !tree.is_ephemeral_of(number, *session) {
                    return Some(());
                }
                let path = tree.path(number);
                if !path.starts_with(prefix) {
                    return Some(());
                }
                self.bytes.put_string(&path);
                number
            }
        };

        if self.offsets.len() <= number as usize {
            self.offsets.resize(number as usize + 1, 0);
        }
        self.offsets[number as usize] = offset;
        self.count += 1;
        Some(())
    }

    /// Removes a znode from the list. Once encoding has started, this must be called before any
    /// znode is deleted.
    pub fn forget(&mut self, tree: &DataTree, number: u32) {
        if let Some(offset @ 1..) = self.offsets.get_mut(number as usize).map(std::mem::take) {
            self.holes.push(offset);
            self.count -= 1;
        }
        if self.last == number {
            let node = tree.node(number);
            self.last = if tree.node(node.parent).first_child == number { NIL } else { node.prev };
        }
        if self.source == ListingSource::Children(number) {
            self.source = ListingSource::Children(NIL);
        }
    }

    /// Writes the complete list.
    pub fn put(mut self, out: &mut Vec<u8>) {
        // Do not compact a truncated list. It must stay over the limit so that the read is refused.
        if self.bytes.len() <= LIST_BYTES_MAX {
            self.close_holes();
        }
        out.put_int(self.count);
        if out.len() == HEAD_BYTES {
            // The output contains only this reply, so swap in our buffer instead of copying it.
            self.bytes[..HEAD_BYTES].copy_from_slice(out);
            *out = self.bytes;
        } else {
            out.extend_from_slice(&self.bytes[HEAD_BYTES..]);
        }
    }

    fn close_holes(&mut self) {
        self.holes.sort_unstable();
        let bytes = &mut self.bytes;
        let mut removed = 0;
        for (index, hole) in self.holes.iter().map(|hole| *hole as usize).enumerate() {
            let prefix = bytes[hole..].first_chunk().expect("every entry starts with its length");
            let length = 4 + u32::from_be_bytes(*prefix);
            let end = self.holes.get(index + 1).map_or(bytes.len(), |next| *next as usize);
            bytes.copy_within(hole + length as usize..end, hole - removed);
            removed += length as usize;
        }
        bytes.truncate(bytes.len() - removed);
    }
}

#[cfg(test)]
mod tests {
    use zk_wire::{Reader, StatPersisted, Zxid};

    use super::*;
    use crate::hash::SeededRng;
    use crate::tree::acl_table::OPEN;

    /// Goal: the list matches the final state of the tree, regardless of changes between slices.
    #[test]
    fn a_list_in_slices_is_that_of_its_end() {
        for seed in 0..300 {
            let mut tree = DataTree::fresh(seed, false);
            let mut rng = SeededRng::new(seed);
            let parent = tree.load("/p", None, OPEN, &StatPersisted::default()).unwrap();
            let of_children = seed % 2 == 0;
            let source = if of_children {
                ListingSource::Children(parent)
            } else {
                ListingSource::Ephemerals(7, "/p/1".to_owned())
            };
            let mut listing = IncrementalListing::new(source);
            for step in 0.. {
                let path = format!("/p/{}", rng.below(25));
                if let Some(number) = tree.find(&path) {
                    listing.forget(&tree, number);
                    tree.delete(&path, Zxid(1)).unwrap();
                } else {
                    let ephemeral_owner = if step < 60 { 7 } else { 8 };
                    let stat = StatPersisted { ephemeral_owner, ..StatPersisted::default() };
                    tree.load(&path, None, OPEN, &stat).unwrap();
                }
                if step >= 60 && listing.advance(&tree, rng.below(3) as usize) {
                    break;
                }
            }

            let before = if seed % 3 == 0 { HEAD_BYTES - 4 } else { 1 };
            let mut out = vec![9; before];
            listing.put(&mut out);
            assert_eq!(out[..before], vec![9; before]);
            let mut reader = Reader::new(&out[before..]);
            let mut listed = reader.strings("list").unwrap().unwrap();
            assert!(reader.is_empty(), "seed {seed}");

            let mut expected: Vec<_> =
                tree.children(parent).map(|child| tree.name(child).to_owned()).collect();
            if !of_children {
                expected = tree.ephemerals_of(7);
                expected.retain(|path| path.starts_with("/p/1"));
                expected.sort();
                listed.sort();
            }
            assert_eq!(listed, expected, "seed {seed}");
        }
    }
}
