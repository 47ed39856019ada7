//! Defines access control lists (ACLs) and their wire encoding.

use crate::jute::{DecodeError, Reader, Result, Writer};

/// The permission bits (`ZooDefs.Perms`).
pub mod perms {
    /// Permission to read a znode's data and list its children.
    pub const READ: i32 = 1;
    /// Permission to change a znode's data.
    pub const WRITE: i32 = 2;
    /// Permission to create children.
    pub const CREATE: i32 = 4;
    /// Permission to delete children.
    pub const DELETE: i32 = 8;
    /// Permission to change a znode's ACL.
    pub const ADMIN: i32 = 16;
    /// All permissions combined.
    pub const ALL: i32 = 31;

    /// The letter for each permission, in the order in which ZooKeeper prints them.
    pub const LETTERS: [(char, i32); 5] =
        [('c', CREATE), ('d', DELETE), ('r', READ), ('w', WRITE), ('a', ADMIN)];

    /// Formats permission bits as letters, such as `cdrwa`.
    pub fn letters(perms: i32) -> String {
        LETTERS.iter().filter(|(_, bit)| perms & bit != 0).map(|(letter, _)| *letter).collect()
    }
}

/// An identity within an authentication scheme. A field is `None` if it was null on the wire.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Id {
    /// The name of the scheme, such as `world`, `auth`, `digest`, `ip`, `sasl`, `x509` or `super`.
    pub scheme: Option<String>,
    /// The identifier, whose format depends on the scheme.
    pub id: Option<String>,
}

impl Id {
    /// Creates an identity, such as `Id::new("ip", "10.0.0.1")`.
    pub fn new(scheme: &str, id: &str) -> Id {
        Id { scheme: Some(scheme.to_owned()), id: Some(id.to_owned()) }
    }

    /// Returns the scheme, or an empty string if it is null.
    pub fn scheme(&self) -> &str {
        self.scheme.as_deref().unwrap_or("")
    }

    /// Returns the identifier, or an empty string if it is null.
    pub fn id(&self) -> &str {
        self.id.as_deref().unwrap_or("")
    }

    /// Decodes an identity from its wire format.
    pub fn decode(reader: &mut Reader<'_>) -> Result<Id> {
        Ok(Id {
            scheme: reader.ustring("Id.scheme")?.map(|text| text.into_owned()),
            id: reader.ustring("Id.id")?.map(|text| text.into_owned()),
        })
    }

    /// Appends the identity to `out` in its wire format.
    pub fn encode(&self, out: &mut Vec<u8>) {
        out.put_ustring(self.scheme.as_deref());
        out.put_ustring(self.id.as_deref());
    }
}

/// An entry in an access control list, which grants permissions to one identity.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Acl {
    /// A combination of the bits in [`perms`]. Unknown bits are preserved.
    pub perms: i32,
    /// The identity that is granted the permissions.
    pub id: Id,
}

impl Acl {
    /// Creates an entry that grants `perms` to the identity `scheme:id`.
    pub fn new(perms: i32, scheme: &str, id: &str) -> Acl {
        Acl { perms, id: Id::new(scheme, id) }
    }

    /// Returns an ACL that grants all permissions to `world:anyone`, like ZooKeeper's
    /// `OPEN_ACL_UNSAFE`.
    pub fn open() -> Vec<Acl> {
        vec![Acl::new(perms::ALL, "world", "anyone")]
    }

    /// Returns whether this is a `world:anyone` entry.
    pub fn is_for_anyone(&self) -> bool {
        self.id.scheme() == "world" && self.id.id() == "anyone"
    }

    /// Returns the permissions that an ACL grants to every client. As in ZooKeeper, an empty ACL
    /// grants all of them.
    pub fn granted_to_anyone(list: &[Acl]) -> i32 {
        let initial = if list.is_empty() { perms::ALL } else { 0 };
        list.iter().filter(|acl| acl.is_for_anyone()).fold(initial, |all, acl| all | acl.perms)
    }

    /// Decodes a single entry from its wire format.
    pub fn decode(reader: &mut Reader<'_>) -> Result<Acl> {
        Ok(Acl { perms: reader.int("ACL.perms")?, id: Id::decode(reader)? })
    }

    /// Appends the entry to `out` in its wire format.
    pub fn encode(&self, out: &mut Vec<u8>) {
        out.put_int(self.perms);
        self.id.encode(out);
    }

    /// Decodes a list of entries. Returns `None` if the list is null.
    pub fn decode_list(reader: &mut Reader<'_>) -> Result<Option<Vec<Acl>>> {
        let Some(count) = reader.count("vector<ACL>")? else { return Ok(None) };
        // An entry takes at least 12 bytes, for the permissions and two string lengths.
        let mut list = Vec::with_capacity(reader.capacity(count, 12));
        for _ in 0..count {
            list.push(Acl::decode(reader)?);
        }
        Ok(Some(list))
    }

    /// Decodes a list of entries, and fails if the list is null.
    pub fn decode_some(reader: &mut Reader<'_>) -> Result<Vec<Acl>> {
        Acl::decode_list(reader)?.ok_or(DecodeError::Null { field: "vector<ACL>" })
    }

    /// Appends a list of entries to `out`, preceded by their count.
    pub fn encode_list(list: &[Acl], out: &mut Vec<u8>) {
        out.put_int(i32::try_from(list.len()).expect("an ACL has fewer than 2^31 entries"));
        for acl in list {
            acl.encode(out);
        }
    }
}
