//! Stores the metadata of all znodes in numbered 56-byte slots.
//!
//! A slot is large enough for a persistent znode with typical lengths and timestamps that has never
//! had children or an ACL change. Any other znode is *wide*: it also gets a 56-byte entry in a
//! second table, which it keeps until it is deleted. Both representations are lossless.

use zk_wire::StatPersisted;

use super::arena::BlockHandle;
use super::chunked_table::{CHUNK, ChunkedTable};
use super::znode::{NIL, NULL_DATA, Znode};

// These values of `ZnodeSlot::form` are markers rather than data lengths.
const FORM_NULL_DATA: u16 = u16::MAX - 2;
const FORM_WIDE: u16 = u16::MAX - 1;
const FORM_FREE: u16 = u16::MAX;
/// Names of at least this length store their actual length in the wide entry.
const LONG_NAME: u8 = u8::MAX;
/// The number of timestamp bits that a slot stores above the low 32. This covers 1970 to 2109.
const TIME_BITS: u32 = 10;
const TIME_MASK: u32 = (1 << TIME_BITS) - 1;
/// The number of bits that a slot has for the ACL number.
const ACL_BITS: u32 = 32 - 2 * TIME_BITS;

/// The packed fields of a znode. The public fields have the same meaning as in [`Znode`], whether
/// or not the znode is wide.
#[derive(Clone, Copy, Debug)]
pub struct ZnodeSlot {
    pub czxid: i64,
    mzxid: i64,
    /// The lower halves of ctime and mtime.
    times: [u32; 2],
    version: i32,
    /// The ACL number and the upper bits of mtime and ctime. For a wide znode, this is the index of
    /// its wide entry instead.
    rest: u32,
    crc: u32,
    pub block: BlockHandle,
    pub parent: u32,
    /// The next sibling.
    pub next: u32,
    pub prev: u32,
    /// The data length, or one of the `FORM_*` markers.
    form: u16,
    name_length: u8,
    pub generation: u8,
}

/// The additional fields of a znode that does not fit in a slot.
#[derive(Clone, Copy, Debug, Default)]
pub struct ZnodeOverflowFields {
    pzxid: i64,
    owner: i64,
    /// The upper halves of ctime and mtime.
    times: [u32; 2],
    cversion: i32,
    aversion: i32,
    acl: u32,
    name_length: u32,
    data_length: u32,
    /// The oldest child.
    pub first_child: u32,
    pub children: u32,
}

const _: () = assert!(size_of::<ZnodeSlot>() == 56 && size_of::<ZnodeOverflowFields>() == 56);

impl ZnodeSlot {
    pub(super) const FREE: ZnodeSlot = ZnodeSlot {
        czxid: 0,
        mzxid: 0,
        times: [0; 2],
        version: 0,
        rest: 0,
        crc: 0,
        block: BlockHandle::NONE,
        parent: NIL,
        next: NIL,
        prev: NIL,
        form: FORM_FREE,
        name_length: 0,
        generation: 0,
    };

    /// Returns whether the slot contains a znode.
    #[inline]
    pub fn is_live(&self) -> bool {
        self.form != FORM_FREE
    }

    /// Loads the slot into the CPU cache by reading its first and last bytes.
    #[inline]
    pub fn touch(&self) -> u64 {
        self.czxid as u64 ^ u64::from(self.generation)
    }

    /// Unpacks a znode that is not wide into an equivalent wide entry.
    #[inline(always)]
    fn widened(&self) -> ZnodeOverflowFields {
        ZnodeOverflowFields {
            pzxid: self.czxid,
            owner: 0,
            times: [self.rest & TIME_MASK, self.rest >> TIME_BITS & TIME_MASK],
            cversion: 0,
            aversion: 0,
            acl: self.rest >> (2 * TIME_BITS),
            name_length: self.name_length.into(),
            data_length: if self.form == FORM_NULL_DATA { NULL_DATA } else { self.form.into() },
            first_child: NIL,
            children: 0,
        }
    }
}

/// Packs a znode into a slot's `form` and `rest` fields. Returns `None` if it does not fit.
#[inline(always)]
fn narrow(node: &Znode) -> Option<(u16, u32)> {
    let stat = &node.stat;
    let form = match node.data_length {
        NULL_DATA => FORM_NULL_DATA,
        length => u16::try_from(length).ok().filter(|length| *length < FORM_NULL_DATA)?,
    };
    let fits = stat.pzxid == stat.czxid
        && stat.ephemeral_owner == 0
        && stat.cversion | stat.aversion == 0
        && (node.first_child, node.children) == (NIL, 0)
        && (upper(stat.ctime_ms) | upper(stat.mtime_ms)) <= TIME_MASK
        && node.acl >> ACL_BITS == 0
        && node.name_length < LONG_NAME.into();
    let times = upper(stat.mtime_ms) << TIME_BITS | upper(stat.ctime_ms);
    fits.then_some((form, node.acl << (2 * TIME_BITS) | times))
}

#[inline(always)]
fn upper(time_ms: i64) -> u32 {
    (time_ms >> 32) as u32
}

/// The metadata of all znodes, indexed by znode number.
#[derive(Debug)]
pub struct ZnodeSlab {
    slots: ChunkedTable<ZnodeSlot>,
    wides: ChunkedTable<ZnodeOverflowFields>,
}

impl Default for ZnodeSlab {
    fn default() -> ZnodeSlab {
        let slots = ChunkedTable::new(ZnodeSlot::FREE);
        let wides = ChunkedTable::new(ZnodeOverflowFields::default());
        ZnodeSlab { slots, wides }
    }
}

impl ZnodeSlab {
    /// Returns the number of znodes.
    pub fn len(&self) -> usize {
        self.slots.len() as usize
    }

    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns the number of slots, including free slots. All znode numbers are less than this.
    pub fn slots(&self) -> u32 {
        self.slots.end()
    }

    /// Returns the number of wide znodes.
    pub fn wide_count(&self) -> u32 {
        self.wides.len()
    }

    /// Iterates over the number and child count of each znode that has children. Free entries are
    /// skipped because their child count is 0.
    pub fn parents(&self) -> impl Iterator<Item = (u32, u32)> + '_ {
        let wides = self.wides.stored_entries().filter(|wide| wide.children > 0);
        wides.map(|wide| (self.slot(wide.first_child).parent, wide.children))
    }

    /// Returns the memory usage of all slots and wide entries, including free ones.
    #[inline]
    pub fn bytes(&self) -> usize {
        self.slots.bytes() + self.wides.bytes()
    }

    /// Returns a slot, which may be free.
    #[inline(always)]
    pub fn slot(&self, number: u32) -> &ZnodeSlot {
        self.slots.get(number)
    }

    #[inline(always)]
    pub fn slot_mut(&mut self, number: u32) -> &mut ZnodeSlot {
        self.slots.get_mut(number)
    }

    /// Returns a znode's block and the length of the name at the start of that block.
    #[inline(always)]
    pub fn name(&self, number: u32) -> (BlockHandle, usize) {
        let slot = self.slot(number);
        match slot.name_length {
            LONG_NAME => (slot.block, self.wides.get(slot.rest).name_length as usize),
            length => (slot.block, length.into()),
        }
    }

    /// Unpacks the znode in a slot, which may be free. This is always inlined, so that callers pay
    /// only for the fields that they read.
    #[inline(always)]
    pub fn get(&self, number: u32) -> Znode {
        let slot = self.slot(number);
        let wide = if slot.form == FORM_WIDE { *self.wides.get(slot.rest) } else { slot.widened() };
        let time = |index: usize| i64::from(wide.times[index]) << 32 | i64::from(slot.times[index]);
        Znode {
            stat: StatPersisted {
                czxid: slot.czxid,
                mzxid: slot.mzxid,
                ctime_ms: time(0),
                mtime_ms: time(1),
                version: slot.version,
                cversion: wide.cversion,
                aversion: wide.aversion,
                ephemeral_owner: wide.owner,
                pzxid: wide.pzxid,
            },
            acl: wide.acl,
            parent: slot.parent,
            next: slot.next,
            prev: slot.prev,
            first_child: wide.first_child,
            children: wide.children,
            block: slot.block,
            name_length: wide.name_length,
            data_length: wide.data_length,
            crc: slot.crc,
            generation: slot.generation,
            live: slot.is_live(),
        }
    }

    /// Stores a znode in a slot, allocating a wide entry if necessary.
    #[inline(always)]
    pub fn put(&mut self, number: u32, node: &Znode) {
        let ZnodeSlot { form, rest, .. } = *self.slot(number);
        let (form, rest) = match narrow(node) {
            Some(narrow) if form != FORM_WIDE => narrow,
            _ => {
                let entry = if form == FORM_WIDE { rest } else { self.wides.allocate() };
                *self.wides.get_mut(entry) = ZnodeOverflowFields {
                    pzxid: node.stat.pzxid,
                    owner: node.stat.ephemeral_owner,
                    times: [upper(node.stat.ctime_ms), upper(node.stat.mtime_ms)],
                    cversion: node.stat.cversion,
                    aversion: node.stat.aversion,
                    acl: node.acl,
                    name_length: node.name_length,
                    data_length: node.data_length,
                    first_child: node.first_child,
                    children: node.children,
                };
                (FORM_WIDE, entry)
            }
        };
        *self.slot_mut(number) = ZnodeSlot {
            czxid: node.stat.czxid,
            mzxid: node.stat.mzxid,
            times: [node.stat.ctime_ms as u32, node.stat.mtime_ms as u32],
            version: node.stat.version,
            rest,
            crc: node.crc,
            block: node.block,
            parent: node.parent,
            next: node.next,
            prev: node.prev,
            form,
            name_length: u8::try_from(node.name_length).unwrap_or(LONG_NAME),
            generation: node.generation,
        };
    }

    /// Returns a znode's wide entry, making the znode wide if necessary. The znode must exist.
    #[inline]
    pub fn wide_mut(&mut self, number: u32) -> &mut ZnodeOverflowFields {
        if self.slot(number).form != FORM_WIDE {
            let entry = self.wides.allocate();
            let wide = self.slot(number).widened();
            *self.wides.get_mut(entry) = wide;
            let slot = self.slot_mut(number);
            slot.form = FORM_WIDE;
            slot.rest = entry;
        }
        self.wides.get_mut(self.slots.get(number).rest)
    }

    /// Stores a znode in a free slot and returns its number.
    #[inline]
    pub fn insert(&mut self, node: &Znode) -> u32 {
        let number = self.slots.allocate();
        self.put(number, node);
        number
    }

    /// Stores a znode in the given slot, or returns `false` if that slot is occupied. Set `packs`
    /// if many slots will stay free. Call `finish_loading` after the last znode.
    #[inline]
    pub fn insert_at(&mut self, number: u32, node: &Znode, packs: bool) -> bool {
        let is_free = self.slots.allocate_at(number, packs);
        if is_free {
            self.put(number, node);
        }
        is_free
    }

    /// Makes the slots that `insert_at` has skipped available.
    pub fn finish_loading(&mut self) {
        self.slots.finish_loading();
    }

    pub(super) fn add_preallocated(&mut self, free_slots: Vec<ZnodeSlot>) {
        self.slots.add_preallocated(free_slots);
    }

    pub(super) fn free_preallocated(&mut self) {
        self.slots.free_preallocated();
    }

    /// Returns the memory usage of the slots, in chunks.
    pub(super) fn chunks_in_use(&self) -> usize {
        self.slots.bytes() / size_of::<[ZnodeSlot; CHUNK]>()
    }

    pub(super) fn preallocated_count(&self) -> usize {
        self.slots.preallocated_count()
    }

    /// Frees some of the memory of deleted znodes. Returns the number of bytes that this has
    /// processed, which is 0 only if there is nothing to do.
    pub(super) fn pack_next(&mut self, is_needed: bool) -> usize {
        self.slots.pack_next(is_needed) + self.wides.pack_next(is_needed)
    }

    pub fn remove(&mut self, number: u32) {
        let slot = self.slots.get(number);
        assert!(slot.is_live(), "znode {number} was freed twice");
        if slot.form == FORM_WIDE {
            self.wides.remove(slot.rest);
        }
        self.slots.remove(number);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::hash::SeededRng;

    fn usual() -> Znode {
        let czxid = 0x7_0000_0003;
        let ctime_ms = 1_790_000_000_000;
        let mzxid = i64::MAX;
        let mtime_ms = (1 << 42) - 1;
        let stat = StatPersisted { czxid, pzxid: czxid, mzxid, ctime_ms, mtime_ms, ..zero() };
        let stat = StatPersisted { version: -2, ..stat };
        Znode { name_length: 254, data_length: 65_532, ..Znode::unlinked(&stat, 7, 4095) }
    }

    fn zero() -> StatPersisted {
        StatPersisted::default()
    }

    /// Sets one field to a value at or next to a power of two, or to its negative.
    fn vary(node: &mut Znode, rng: &mut SeededRng) {
        let bits = [0, 8, 12, 16, 31, 32, 42, 63][rng.below(8) as usize];
        let value = (1i64 << bits).wrapping_add(rng.below(7) as i64 - 4);
        let value = if rng.below(4) == 0 { value.wrapping_neg() } else { value };
        match rng.below(14) {
            0 => node.stat.czxid = value,
            1 => node.stat.mzxid = value,
            2 => node.stat.pzxid = value,
            3 => node.stat.ctime_ms = value,
            4 => node.stat.mtime_ms = value,
            5 => node.stat.ephemeral_owner = value,
            6 => node.stat.version = value as i32,
            7 => node.stat.cversion = value as i32,
            8 => node.stat.aversion = value as i32,
            9 => node.acl = value as u32,
            10 => node.first_child = value as u32,
            11 => node.children = value as u32,
            12 => node.name_length = value as u32,
            _ => node.data_length = value as u32,
        }
    }

    #[test]
    fn a_usual_znode_needs_only_its_slot() {
        let mut slab = ZnodeSlab::default();
        slab.insert(&usual());
        slab.insert(&Znode { data_length: NULL_DATA, ..usual() });
        assert_eq!(slab.wide_count(), 0);
    }

    /// Goal: both representations preserve every value, and wide entries are reused.
    /// Method: change random fields one at a time, and compare the slab with unpacked copies.
    #[test]
    fn every_value_comes_back_exactly() {
        let mut slab = ZnodeSlab::default();
        let mut rng = SeededRng::new(1);
        let mut copies: Vec<Znode> = vec![usual(); 3000];
        for node in &copies {
            slab.insert(node);
        }
        for _ in 0..200_000 {
            let number = rng.below(copies.len() as u64) as u32;
            let copy = &mut copies[number as usize];
            assert_eq!(slab.get(number), *copy);
            assert_eq!(slab.name(number).1, copy.name_length as usize);
            match rng.below(8) {
                0 => {
                    copy.children ^= 1;
                    slab.wide_mut(number).children ^= 1;
                }
                1..=3 => {
                    vary(copy, &mut rng);
                    slab.put(number, copy);
                }
                _ => {
                    slab.remove(number);
                    assert!(!slab.get(number).live);
                    *copy = usual();
                    vary(copy, &mut rng);
                    assert_eq!(slab.insert(copy), number);
                }
            }
        }
        assert!(slab.bytes() <= 3 * CHUNK * 2 * 56, "{} bytes", slab.bytes());
    }

    #[test]
    fn skipped_slots_are_used_from_the_lowest_on() {
        let mut slab = ZnodeSlab::default();
        assert!(slab.insert_at(3, &usual(), false) && slab.insert_at(1, &usual(), false));
        assert!(!slab.insert_at(3, &usual(), false));
        slab.finish_loading();
        assert_eq!([(); 3].map(|()| slab.insert(&usual())), [0, 2, 4]);
    }
}
