//! Encodes and decodes request bodies, as defined in `zookeeper.jute`. Decoded requests borrow from
//! the frame.

use std::borrow::Cow;

use crate::acl::Acl;
use crate::jute::{Reader, Result, Writer};

/// An ACL that has been validated but not decoded. Most requests reuse a known ACL, so the server
/// first looks up the raw bytes in its ACL table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AclList<'a>(&'a [u8]);

impl<'a> AclList<'a> {
    /// Advances the reader past an ACL and captures its bytes, including the entry count.
    pub fn scan(reader: &mut Reader<'a>) -> Result<AclList<'a>> {
        let start = reader.rest();
        let before = reader.position();
        for _ in 0..reader.count("vector<ACL>")?.unwrap_or(0) {
            reader.int("ACL.perms")?;
            reader.buffer("Id.scheme")?;
            reader.buffer("Id.id")?;
        }
        Ok(AclList(&start[..reader.position() - before]))
    }

    /// Returns the encoded ACL exactly as it was received.
    pub fn bytes(&self) -> &'a [u8] {
        self.0
    }

    /// Returns whether the ACL is null, as opposed to empty.
    pub fn is_null(&self) -> bool {
        self.0 == [0xff; 4]
    }

    /// Decodes the entries. A null ACL yields an empty list.
    pub fn decode(&self) -> Vec<Acl> {
        let list = Acl::decode_list(&mut Reader::new(self.0)).expect("checked by scan");
        list.unwrap_or_default()
    }
}

/// The body of a `create`, `create2`, `createContainer` or `createTTL` request.
#[derive(Clone, Debug)]
pub struct CreateRequest<'a> {
    /// The znode's path, or the path prefix for a sequential znode. A null path is preserved as
    /// `None`, because it causes a different error than an invalid path.
    pub path: Option<Cow<'a, str>>,
    pub data: Option<&'a [u8]>,
    pub acl: AclList<'a>,
    /// The create mode, which is one of the constants in [`flags`].
    pub flags: i32,
    /// The znode's time to live, or -1 if the request has no TTL field.
    pub ttl_ms: i64,
}

/// The values of a create request's flags, which match ZooKeeper's `CreateMode`.
pub mod flags {
    /// The znode exists until it is explicitly deleted.
    pub const PERSISTENT: i32 = 0;
    /// The znode is deleted when its session ends.
    pub const EPHEMERAL: i32 = 1;
    /// The znode is persistent, and a sequence number is appended to its name.
    pub const PERSISTENT_SEQUENTIAL: i32 = 2;
    /// The znode is ephemeral, and a sequence number is appended to its name.
    pub const EPHEMERAL_SEQUENTIAL: i32 = 3;
    /// The znode is deleted after its last child is deleted.
    pub const CONTAINER: i32 = 4;
    /// The znode is deleted once it has no children and has not changed for its time to live.
    pub const PERSISTENT_TTL: i32 = 5;
    /// Like `PERSISTENT_TTL`, with a sequence number appended to the name.
    pub const PERSISTENT_SEQUENTIAL_TTL: i32 = 6;
}

impl<'a> CreateRequest<'a> {
    /// Decodes a `CreateRequest`, which has no TTL field.
    pub fn decode(reader: &mut Reader<'a>) -> Result<CreateRequest<'a>> {
        Ok(CreateRequest {
            path: reader.ustring("CreateRequest.path")?,
            data: reader.buffer("CreateRequest.data")?,
            acl: AclList::scan(reader)?,
            flags: reader.int("CreateRequest.flags")?,
            ttl_ms: -1,
        })
    }

    /// Decodes a `CreateTTLRequest`.
    pub fn decode_ttl(reader: &mut Reader<'a>) -> Result<CreateRequest<'a>> {
        let mut request = CreateRequest::decode(reader)?;
        request.ttl_ms = reader.long("CreateTTLRequest.ttl")?;
        Ok(request)
    }
}

/// The body of a `restoreZnode` request, which extends `createTTL` with two counters.
#[derive(Clone, Debug)]
pub struct RestoreRequest<'a> {
    /// The znode to recreate. Its TTL is -1 if it has none.
    pub create: CreateRequest<'a>,
    /// The data version that the restored znode starts with.
    pub version: i32,
    /// The sequence number for the znode's next sequential child.
    pub counter: i32,
}

impl<'a> RestoreRequest<'a> {
    pub fn decode(reader: &mut Reader<'a>) -> Result<RestoreRequest<'a>> {
        Ok(RestoreRequest {
            create: CreateRequest::decode_ttl(reader)?,
            version: reader.int("RestoreZnodeRequest.version")?,
            counter: reader.int("RestoreZnodeRequest.counter")?,
        })
    }
}

/// Writes a `CreateRequest`, or a `CreateTTLRequest` if `ttl_ms` is set.
pub fn encode_create(
    out: &mut Vec<u8>,
    path: &str,
    data: Option<&[u8]>,
    acl: &[Acl],
    flags: i32,
    ttl_ms: Option<i64>,
) {
    out.put_string(path);
    out.put_buffer(data);
    Acl::encode_list(acl, out);
    out.put_int(flags);
    if let Some(ttl_ms) = ttl_ms {
        out.put_long(ttl_ms);
    }
}

/// The body of a `delete` request, or of a `check` operation in a multi.
#[derive(Clone, Debug)]
pub struct PathVersionRequest<'a> {
    /// The znode's path. A null path decodes as `None` and is rejected later.
    pub path: Option<Cow<'a, str>>,
    /// The expected version of the znode, or -1 to match any version.
    pub version: i32,
}

impl<'a> PathVersionRequest<'a> {
    /// Decodes a `DeleteRequest` or `CheckVersionRequest`.
    pub fn decode(reader: &mut Reader<'a>) -> Result<PathVersionRequest<'a>> {
        Ok(PathVersionRequest {
            path: reader.ustring("DeleteRequest.path")?,
            version: reader.int("DeleteRequest.version")?,
        })
    }
}

/// The body of an `exists`, `getData`, `getChildren` or `getChildren2` request.
#[derive(Clone, Debug)]
pub struct PathWatchRequest<'a> {
    /// The znode's path. A null path decodes as `None`, which some operations reject later.
    pub path: Option<Cow<'a, str>>,
    /// Whether to set a one-shot watch.
    pub watch: bool,
}

impl<'a> PathWatchRequest<'a> {
    #[inline]
    pub fn decode(reader: &mut Reader<'a>) -> Result<PathWatchRequest<'a>> {
        Ok(PathWatchRequest {
            path: reader.ustring("GetDataRequest.path")?,
            watch: reader.boolean("GetDataRequest.watch")?,
        })
    }
}

/// The body of a `setData` request.
#[derive(Clone, Debug)]
pub struct SetDataRequest<'a> {
    /// The znode's path. A null path decodes as `None` and is rejected later.
    pub path: Option<Cow<'a, str>>,
    /// The new data. Null data (`None`) is distinct from empty data.
    pub data: Option<&'a [u8]>,
    /// The expected version of the znode, or -1 to match any version.
    pub version: i32,
}

impl<'a> SetDataRequest<'a> {
    #[inline]
    pub fn decode(reader: &mut Reader<'a>) -> Result<SetDataRequest<'a>> {
        Ok(SetDataRequest {
            path: reader.ustring("SetDataRequest.path")?,
            data: reader.buffer("SetDataRequest.data")?,
            version: reader.int("SetDataRequest.version")?,
        })
    }
}

/// The body of a `setACL` request.
#[derive(Clone, Debug)]
pub struct SetAclRequest<'a> {
    /// The znode's path. A null path decodes as an empty one, since both are invalid.
    pub path: Cow<'a, str>,
    pub acl: AclList<'a>,
    /// The expected ACL version of the znode, or -1 to match any version.
    pub version: i32,
}

impl<'a> SetAclRequest<'a> {
    pub fn decode(reader: &mut Reader<'a>) -> Result<SetAclRequest<'a>> {
        Ok(SetAclRequest {
            path: reader.ustring("SetACLRequest.path")?.unwrap_or(Cow::Borrowed("")),
            acl: AclList::scan(reader)?,
            version: reader.int("SetACLRequest.version")?,
        })
    }
}

/// Decodes a request body that contains only a path, as used by `getACL`, `sync`,
/// `getAllChildrenNumber`, `getEphemerals` and `deleteContainer`.
pub fn decode_path<'a>(reader: &mut Reader<'a>) -> Result<Option<Cow<'a, str>>> {
    reader.ustring("path")
}

/// The body of a `checkWatches`, `removeWatches` or `addWatch` request.
#[derive(Clone, Debug)]
pub struct PathIntRequest<'a> {
    /// The watched path. A null path decodes as U+0000, which matches no znode.
    pub path: Cow<'a, str>,
    /// The watcher type, or the watch mode in an `addWatch` request.
    pub number: i32,
}

impl<'a> PathIntRequest<'a> {
    pub fn decode(reader: &mut Reader<'a>) -> Result<PathIntRequest<'a>> {
        Ok(PathIntRequest {
            path: reader.ustring("AddWatchRequest.path")?.unwrap_or(Cow::Borrowed("\0")),
            number: reader.int("AddWatchRequest.mode")?,
        })
    }
}

/// The body of a `setWatches` or `setWatches2` request, which restores a client's watches after it
/// reconnects.
///
/// Null lists and paths decode as `None`. They are invalid, but the entries before them still take
/// effect.
#[derive(Clone, Debug, Default)]
pub struct SetWatchesRequest<'a> {
    /// The newest zxid that the client has seen.
    pub relative_zxid: i64,
    /// The paths of the data, exists, child, persistent and persistent recursive watches, in that
    /// order. The last two lists are empty in a `setWatches` request.
    pub lists: [Option<Vec<Option<Cow<'a, str>>>>; 5],
}

impl<'a> SetWatchesRequest<'a> {
    /// Decodes a `setWatches` body, or a `setWatches2` body if `with_persistent` is true.
    pub fn decode(reader: &mut Reader<'a>, with_persistent: bool) -> Result<SetWatchesRequest<'a>> {
        let relative_zxid = reader.long("SetWatches.relativeZxid")?;
        let mut lists = [None, None, None, Some(Vec::new()), Some(Vec::new())];
        for list in lists.iter_mut().take(if with_persistent { 5 } else { 3 }) {
            *list = reader.ustrings("SetWatches.watches")?;
        }
        Ok(SetWatchesRequest { relative_zxid, lists })
    }
}

/// The body of an `auth` request. The scheme and the credentials may be null.
#[derive(Clone, Debug)]
pub struct AuthPacket<'a> {
    /// The packet type, which servers ignore.
    pub kind: i32,
    pub scheme: Option<Cow<'a, str>>,
    /// The credentials, such as `user:password` for the `digest` scheme.
    pub auth: Option<&'a [u8]>,
}

impl<'a> AuthPacket<'a> {
    pub fn decode(reader: &mut Reader<'a>) -> Result<AuthPacket<'a>> {
        Ok(AuthPacket {
            kind: reader.int("AuthPacket.type")?,
            scheme: reader.ustring("AuthPacket.scheme")?,
            auth: reader.buffer("AuthPacket.auth")?,
        })
    }
}

/// A request to change the ensemble's membership. Fields that do not apply are `None`.
#[derive(Clone, Debug)]
pub struct ReconfigRequest<'a> {
    /// A comma-separated list of `server.N=...` lines to add.
    pub joining: Option<Cow<'a, str>>,
    /// A comma-separated list of server IDs to remove.
    pub leaving: Option<Cow<'a, str>>,
    /// A complete membership that replaces the current one.
    pub members: Option<Cow<'a, str>>,
    /// The expected version of the current membership, or -1 to match any version.
    pub config_id: i64,
}

impl<'a> ReconfigRequest<'a> {
    /// Decodes a request from its wire format.
    pub fn decode(reader: &mut Reader<'a>) -> Result<ReconfigRequest<'a>> {
        Ok(ReconfigRequest {
            joining: reader.ustring("ReconfigRequest.joiningServers")?,
            leaving: reader.ustring("ReconfigRequest.leavingServers")?,
            members: reader.ustring("ReconfigRequest.newMembers")?,
            config_id: reader.long("ReconfigRequest.curConfigId")?,
        })
    }
}

/// Writes a request body that contains only a path.
pub fn encode_path(out: &mut Vec<u8>, path: &str) {
    out.put_string(path);
}

/// Writes a path followed by an integer. This is the body of `delete`, `check`, `addWatch`,
/// `checkWatches` and `removeWatches`.
pub fn encode_path_int(out: &mut Vec<u8>, path: &str, number: i32) {
    out.put_string(path);
    out.put_int(number);
}

/// Writes the body of an `exists`, `getData`, `getChildren` or `getChildren2` request.
pub fn encode_path_watch(out: &mut Vec<u8>, path: &str, watch: bool) {
    out.put_string(path);
    out.put_boolean(watch);
}

/// Writes the body of a `setData` request.
pub fn encode_set_data(out: &mut Vec<u8>, path: &str, data: Option<&[u8]>, version: i32) {
    out.put_string(path);
    out.put_buffer(data);
    out.put_int(version);
}

/// Writes the body of a `setACL` request.
pub fn encode_set_acl(out: &mut Vec<u8>, path: &str, acl: &[Acl], version: i32) {
    out.put_string(path);
    Acl::encode_list(acl, out);
    out.put_int(version);
}

/// Writes the body of an `auth` request.
pub fn encode_auth(out: &mut Vec<u8>, scheme: &str, auth: &[u8]) {
    out.put_int(0);
    out.put_string(scheme);
    out.put_buffer(Some(auth));
}

impl SetWatchesRequest<'_> {
    /// Writes a `setWatches` body, or a `setWatches2` body if `with_persistent` is true.
    pub fn encode(&self, out: &mut Vec<u8>, with_persistent: bool) {
        out.put_long(self.relative_zxid);
        for list in self.lists.iter().take(if with_persistent { 5 } else { 3 }) {
            match list {
                None => out.put_int(-1),
                Some(list) => {
                    out.put_int(list.len() as i32);
                    for path in list {
                        out.put_ustring(path.as_deref());
                    }
                }
            }
        }
    }
}

impl ReconfigRequest<'_> {
    /// Appends the request to `out` in its wire format.
    pub fn encode(&self, out: &mut Vec<u8>) {
        out.put_ustring(self.joining.as_deref());
        out.put_ustring(self.leaving.as_deref());
        out.put_ustring(self.members.as_deref());
        out.put_long(self.config_id);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn watches_go_out_as_they_came_in() {
        let request = SetWatchesRequest {
            relative_zxid: 7,
            lists: [
                Some(vec![Some("/a".into()), None]),
                None,
                Some(vec![]),
                Some(vec![]),
                Some(vec![Some("/b".into()), Some("/c".into())]),
            ],
        };
        let mut out = Vec::new();
        request.encode(&mut out, true);
        let back = SetWatchesRequest::decode(&mut Reader::new(&out), true).unwrap();
        assert_eq!(back.relative_zxid, 7);
        assert_eq!(back.lists, request.lists);
        assert!(SetWatchesRequest::decode(&mut Reader::new(&out[..out.len() - 1]), true).is_err());
    }

    #[test]
    fn an_acl_list_is_walked_and_then_read() {
        let mut out = Vec::new();
        Acl::encode_list(&Acl::open(), &mut out);
        out.push(9);
        let mut reader = Reader::new(&out);
        let list = AclList::scan(&mut reader).unwrap();
        assert_eq!(reader.rest(), [9]);
        assert_eq!(list.decode(), Acl::open());
        let null = [0xff; 4];
        assert!(AclList::scan(&mut Reader::new(&null)).unwrap().is_null());
        let huge = [0x7f, 0xff, 0xff, 0xff, 0, 0, 0, 1];
        assert!(AclList::scan(&mut Reader::new(&huge)).is_err());
    }

    #[test]
    fn the_ttl_follows_the_flags() {
        let mut out = Vec::new();
        encode_create(&mut out, "/a", None, &Acl::open(), flags::PERSISTENT_TTL, Some(50));
        let request = CreateRequest::decode_ttl(&mut Reader::new(&out)).unwrap();
        assert_eq!((request.flags, request.ttl_ms, request.data), (5, 50, None));
    }
}
