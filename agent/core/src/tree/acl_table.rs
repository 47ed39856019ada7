//! Interns ACLs, so that each distinct ACL is stored once and znodes refer to it by number.
//!
//! ACLs are looked up by their jute encoding, so creating a znode with a known ACL requires no
//! decoding. The open ACL (`world:anyone` with all permissions) always exists.

use std::collections::BTreeMap;

use zk_wire::Acl;
use zk_wire::jute::Reader;

use super::permission_index::PermissionIndex;

/// ACLs with at most this many entries are searched linearly instead of being indexed.
pub const UNINDEXED_ENTRIES_MAX: usize = 8;
/// The table position of the open ACL.
pub const OPEN: u32 = 0;

#[derive(Debug)]
struct InternedAcl {
    bytes: Box<[u8]>,
    list: Vec<Acl>,
    grants: Option<Box<PermissionIndex>>,
    granted_to_anyone: i32,
    /// The number of znodes that use this ACL.
    uses: u64,
}

impl InternedAcl {
    /// Estimates the memory used by the decoded ACL and the two copies of its encoding.
    fn weight(&self) -> u64 {
        (3 * self.bytes.len() + 128 * (self.list.len() + 1)) as u64
    }
}

/// A reference-counted table of distinct ACLs.
#[derive(Debug)]
pub struct AclTable {
    entries: Vec<Option<InternedAcl>>,
    by_bytes: BTreeMap<Box<[u8]>, u32>,
    free: Vec<u32>,
    open_bytes: Vec<u8>,
    /// The estimated memory usage of the ACLs that are in use, in bytes.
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
        assert_eq!(number, OPEN, "the open ACL must be the first entry");
        table
    }
}

impl AclTable {
    /// Returns the number assigned to a jute-encoded ACL, adding the ACL if it is new.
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
        let list = Acl::decode_list(&mut Reader::new(bytes)).expect("the ACL was validated");
        let list = list.unwrap_or_default();
        let grants =
            (list.len() > UNINDEXED_ENTRIES_MAX).then(|| Box::new(PermissionIndex::new(&list)));
        let granted_to_anyone = Acl::granted_to_anyone(&list);
        let entry = InternedAcl { bytes: bytes.into(), list, grants, granted_to_anyone, uses: 0 };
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

    fn entry(&self, number: u32) -> &InternedAcl {
        self.entries[number as usize].as_ref().expect("the ACL is in the table")
    }

    /// Returns the decoded entries of an ACL.
    pub fn list(&self, number: u32) -> &[Acl] {
        &self.entry(number).list
    }

    /// Returns the permission index of an ACL, or `None` if the ACL is too short to need one.
    pub fn grants(&self, number: u32) -> Option<&PermissionIndex> {
        self.entry(number).grants.as_deref()
    }

    /// Returns the permissions of an ACL's `world:anyone` entries.
    pub fn granted_to_anyone(&self, number: u32) -> i32 {
        self.entry(number).granted_to_anyone
    }

    /// Returns the jute encoding of an ACL.
    pub fn bytes(&self, number: u32) -> &[u8] {
        &self.entry(number).bytes
    }

    /// Increments the reference count of an ACL.
    pub fn acquire(&mut self, number: u32) {
        let entry = self.entries[number as usize].as_mut().expect("the ACL is in the table");
        if entry.uses == 0 {
            self.weight += entry.weight();
        }
        entry.uses += 1;
    }

    /// Decrements the reference count of an ACL. An unused ACL is kept until `sweep` runs, because
    /// a pending transaction may still refer to it.
    pub fn release(&mut self, number: u32) {
        let entry = self.entries[number as usize].as_mut().expect("the ACL is in the table");
        assert!(entry.uses > 0, "ACL {number} was released more often than it was acquired");
        entry.uses -= 1;
        if entry.uses == 0 {
            self.weight -= entry.weight();
        }
    }

    /// Returns the estimated memory usage of the ACLs that are in use, in bytes.
    pub fn weight(&self) -> u64 {
        self.weight
    }

    /// Returns how much the table's weight would grow if one more znode used this ACL.
    pub fn added_weight(&self, number: u32) -> u64 {
        let entry = self.entry(number);
        if entry.uses == 0 { entry.weight() } else { 0 }
    }

    /// Returns the number of stored ACLs, including unused ACLs that have not been swept yet.
    pub fn len(&self) -> usize {
        self.by_bytes.len()
    }

    /// Returns `false`, because the table always contains the open ACL.
    pub fn is_empty(&self) -> bool {
        false
    }

    /// Removes the ACLs that no znode uses. Must not be called while a transaction is pending.
    pub fn sweep(&mut self) {
        for number in 1..self.entries.len() {
            if let Some(entry) = self.entries[number].take_if(|entry| entry.uses == 0) {
                self.by_bytes.remove(&entry.bytes);
                self.free.push(number as u32);
            }
        }
    }

    /// Returns the entries of an ACL, or an empty slice if no znode uses it. Returns `None` if
    /// `number` is past the end of the table.
    pub fn in_use(&self, number: usize) -> Option<&[Acl]> {
        let entry = self.entries.get(number)?.as_ref().filter(|entry| entry.uses > 0);
        Some(entry.map_or(&[], |entry| &entry.list))
    }

    /// Iterates over the number and encoding of each ACL that is in use.
    pub fn iter(&self) -> impl Iterator<Item = (u32, &[u8])> + '_ {
        self.entries.iter().enumerate().filter_map(|(number, entry)| {
            let entry = entry.as_ref().filter(|entry| entry.uses > 0)?;
            Some((number as u32, &*entry.bytes))
        })
    }
}
