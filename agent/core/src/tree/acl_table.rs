//! Access control lists, each kept once and named by a number.
//!
//! A list is found by its jute bytes, so a create with a known list decodes nothing. The open list
//! (world:anyone, all permissions) is number 0, and always exists.

use std::collections::BTreeMap;

use zk_wire::Acl;
use zk_wire::jute::Reader;

use super::grants::Grants;

/// Lists of up to this many entries get no index.
pub const FEW: usize = 8;
/// Number of the open list.
pub const OPEN: u32 = 0;

#[derive(Debug)]
struct Entry {
    bytes: Box<[u8]>,
    list: Vec<Acl>,
    grants: Option<Box<Grants>>,
    /// Znodes that have it.
    uses: u64,
}

impl Entry {
    /// Its memory: the bytes twice, and the decoded list.
    fn weight(&self) -> u64 {
        (3 * self.bytes.len() + 128 * (self.list.len() + 1)) as u64
    }
}

/// The table.
#[derive(Debug)]
pub struct AclTable {
    entries: Vec<Option<Entry>>,
    by_bytes: BTreeMap<Box<[u8]>, u32>,
    free: Vec<u32>,
    open_bytes: Vec<u8>,
    /// Of the lists that znodes have.
    weight: u64,
}

impl Default for AclTable {
    fn default() -> AclTable {
        let mut open_bytes = Vec::new();
        Acl::encode_list(&Acl::open(), &mut open_bytes);
        let mut table = AclTable {
            entries: Vec::new(),
            by_bytes: BTreeMap::new(),
            free: Vec::new(),
            open_bytes: open_bytes.clone(),
            weight: 0,
        };
        let number = table.insert(&open_bytes);
        assert_eq!(number, OPEN, "the open list is the first one");
        table
    }
}

impl AclTable {
    /// The number of a list given as jute bytes of the whole vector.
    pub fn intern(&mut self, bytes: &[u8]) -> u32 {
        if bytes == self.open_bytes {
            return OPEN;
        }
        match self.by_bytes.get(bytes) {
            Some(number) => *number,
            None => self.insert(bytes),
        }
    }

    fn insert(&mut self, bytes: &[u8]) -> u32 {
        let list = Acl::decode_list(&mut Reader::new(bytes)).expect("the list was scanned before");
        let list = list.unwrap_or_default();
        let grants = (list.len() > FEW).then(|| Box::new(Grants::of(&list)));
        let entry = Entry { bytes: bytes.into(), list, grants, uses: 0 };
        let number = match self.free.pop() {
            Some(number) => {
                self.entries[number as usize] = Some(entry);
                number
            }
            None => {
                self.entries.push(Some(entry));
                (self.entries.len() - 1) as u32
            }
        };
        self.by_bytes.insert(bytes.into(), number);
        number
    }

    fn entry(&self, number: u32) -> &Entry {
        self.entries[number as usize].as_ref().expect("the number of a list that is in use")
    }

    /// The entries of a list.
    pub fn list(&self, number: u32) -> &[Acl] {
        &self.entry(number).list
    }

    /// The index of a long list.
    pub fn grants(&self, number: u32) -> Option<&Grants> {
        self.entry(number).grants.as_deref()
    }

    /// The jute bytes of a list.
    pub fn bytes(&self, number: u32) -> &[u8] {
        &self.entry(number).bytes
    }

    /// Counts one more znode with this list.
    pub fn hold(&mut self, number: u32) {
        let entry = self.entries[number as usize].as_mut().expect("a list in use");
        if entry.uses == 0 {
            self.weight += entry.weight();
        }
        entry.uses += 1;
    }

    /// Counts one less. Only `sweep` drops unused lists, because a pending txn may hold the number.
    pub fn release(&mut self, number: u32) {
        let entry = self.entries[number as usize].as_mut().expect("a list in use");
        assert!(entry.uses > 0, "ACL list {number} is released more often than held");
        entry.uses -= 1;
        if entry.uses == 0 {
            self.weight -= entry.weight();
        }
    }

    /// Bytes of memory for the lists that znodes have.
    pub fn weight(&self) -> u64 {
        self.weight
    }

    /// What that grows by when one more znode has this list.
    pub fn added_weight(&self, number: u32) -> u64 {
        let entry = self.entry(number);
        if entry.uses == 0 { entry.weight() } else { 0 }
    }

    /// Number of lists that are kept.
    pub fn len(&self) -> usize {
        self.by_bytes.len()
    }

    /// Never: the open list is always there.
    pub fn is_empty(&self) -> bool {
        false
    }

    /// Drops the lists that no znode has. No txn may be pending.
    pub fn sweep(&mut self) {
        for number in 1..self.entries.len() {
            if let Some(entry) = self.entries[number].take_if(|entry| entry.uses == 0) {
                self.by_bytes.remove(&entry.bytes);
                self.free.push(number as u32);
            }
        }
    }

    /// A list that znodes have, or an empty one for a number that is free; `None` above all numbers.
    pub fn in_use(&self, number: usize) -> Option<&[Acl]> {
        let entry = self.entries.get(number)?.as_ref().filter(|entry| entry.uses > 0);
        Some(entry.map_or(&[], |entry| &entry.list))
    }

    /// The lists that znodes have, with their numbers.
    pub fn iter(&self) -> impl Iterator<Item = (u32, &[u8])> + '_ {
        self.entries.iter().enumerate().filter_map(|(number, entry)| {
            let entry = entry.as_ref().filter(|entry| entry.uses > 0)?;
            Some((number as u32, &*entry.bytes))
        })
    }
}
