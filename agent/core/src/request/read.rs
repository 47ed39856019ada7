//! Answers reads from the tree, and sets watches.
//!
//! A read encodes its result directly after the reply header. It changes no state except watches.

use std::borrow::Cow;
use std::cell::Cell;
use std::collections::VecDeque;

use zk_wire::jute::Reader;
use zk_wire::multi::{SubRequest, SubRequests, encode_end, encode_error, encode_header};
use zk_wire::request::{PathIntRequest, PathWatchRequest, SetWatchesRequest, decode_path};
use zk_wire::watch::{encode_event, event};
use zk_wire::{Code, DecodeError, Id, Op, Stat, Writer, Zxid, frame, header, perms};

use super::listing::{IncrementalListing, LIST_BYTES_MAX, ListingSource};
use super::prepare::CONFIG_PATH;
use super::tracked_membership::without_plaintext_addresses;
use crate::config::Config;
use crate::ids::ConnId;
use crate::session::auth::{PermissionCache, permitted, user_name};
use crate::tree::watch_table::mark;
use crate::tree::{DataTree, WatchTable};

/// The outcome of a read that did not succeed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReadRefusal {
    /// The error code for the reply header.
    pub code: Code,
    /// Whether the body that was written so far is sent with the error.
    pub keep_body: bool,
}

impl ReadRefusal {
    /// Signals that the read is deferred because it is waiting for a cached child list. Retry it
    /// when the list is complete.
    pub const DEFERRED: ReadRefusal = ReadRefusal { code: Code::OK, keep_body: false };

    /// Creates an error whose reply has no body, which is the common case.
    pub fn new(code: Code) -> ReadRefusal {
        ReadRefusal { code, keep_body: false }
    }
}

impl From<DecodeError> for ReadRefusal {
    fn from(_: DecodeError) -> ReadRefusal {
        ReadRefusal::new(Code::MARSHALLING_ERROR)
    }
}

impl From<Code> for ReadRefusal {
    fn from(code: Code) -> ReadRefusal {
        ReadRefusal::new(code)
    }
}

pub(super) type ReadResult = Result<(), ReadRefusal>;

/// The state needed to answer one read.
#[derive(Debug)]
pub struct ReadHandler<'a> {
    pub config: &'a Config,
    pub tree: &'a DataTree,
    pub watches: &'a mut WatchTable,
    pub cache: &'a mut ChildrenCache,
    /// The client's identities.
    pub ids: &'a [Id],
    pub conn: ConnId,
    /// Whether the client's connection uses TLS.
    pub uses_tls: bool,
    pub session: i64,
    /// Counts the znodes that were visited for a result, which may be much shorter.
    pub scanned_znodes: &'a Cell<usize>,
    /// The cached results of permission checks. It is set only for a read of several znodes, which
    /// is never deferred.
    pub permissions: Option<&'a mut PermissionCache>,
}

fn require_path(path: Option<Cow<'_, str>>) -> Result<Cow<'_, str>, ReadRefusal> {
    path.ok_or(ReadRefusal::new(Code::MARSHALLING_ERROR))
}

impl ReadHandler<'_> {
    /// Answers a read. After an `Err`, the bytes that were added to `out` may be incomplete.
    #[inline]
    pub fn answer(&mut self, op: Op, reader: &mut Reader<'_>, out: &mut Vec<u8>) -> ReadResult {
        match op {
            Op::GET_DATA => self.get_data(&PathWatchRequest::decode(reader)?, out),
            Op::EXISTS => self.exists(&PathWatchRequest::decode(reader)?, out),
            Op::GET_CHILDREN => self.get_children(&PathWatchRequest::decode(reader)?, false, out),
            Op::GET_CHILDREN2 => self.get_children(&PathWatchRequest::decode(reader)?, true, out),
            Op::PING => Ok(()),
            Op::SYNC => {
                out.put_ustring(decode_path(reader)?.as_deref());
                Ok(())
            }
            Op::GET_ACL => self.get_acl(&require_path(decode_path(reader)?)?, out),
            Op::GET_ALL_CHILDREN_NUMBER => {
                let path = require_path(decode_path(reader)?)?;
                let number = self.find_readable(&path)?;
                // If the path is "" rather than "/", ZooKeeper counts "/" as a descendant.
                let count = self.tree.descendants(number) + u64::from(path.is_empty());
                self.record_scan(count as usize);
                out.put_int(count as i32);
                Ok(())
            }
            Op::GET_EPHEMERALS => {
                self.get_ephemerals(decode_path(reader)?.as_deref().unwrap_or(""), out)
            }
            Op::WHO_AM_I => {
                // ZooKeeper returns these in hash order. Sorting is deterministic and likewise puts
                // a digest identity before the IP address.
                let mut identities: Vec<_> =
                    self.ids.iter().map(|id| (id.scheme(), user_name(id))).collect();
                identities.sort_unstable();
                out.put_int(identities.len() as i32);
                for (scheme, user) in identities {
                    out.put_string(scheme);
                    out.put_string(user);
                }
                Ok(())
            }
            Op::CHECK_WATCHES => {
                self.check_or_remove_watches(&PathIntRequest::decode(reader)?, false)
            }
            Op::REMOVE_WATCHES => {
                self.check_or_remove_watches(&PathIntRequest::decode(reader)?, true)
            }
            Op::ADD_WATCH => {
                let request = PathIntRequest::decode(reader)?;
                let marks = match request.number {
                    0 => mark::PERSISTENT,
                    1 => mark::RECURSIVE,
                    _ => return Err(ReadRefusal::new(Code::MARSHALLING_ERROR)),
                };
                self.watches.add(self.conn, &request.path, marks);
                out.put_int(0);
                Ok(())
            }
            Op::MULTI_READ => {
                let permissions = Some(&mut PermissionCache::default());
                ReadHandler { watches: self.watches, cache: self.cache, permissions, ..*self }
                    .multi_read(reader, out)
            }
            other => unreachable!("{other:?} is not a read"),
        }
    }

    #[inline]
    fn check_permission(&mut self, number: u32, required: i32) -> ReadResult {
        let tree = self.tree;
        let node = tree.node(number);
        self.check_acl(node.acl, tree.acls_upward(node.parent), required)
    }

    /// Checks that the client may read the child of a znode that it is known to be able to read.
    #[inline]
    pub(super) fn check_child_readable(&mut self, child: u32) -> ReadResult {
        self.check_acl(self.tree.node(child).acl, [], perms::READ)
    }

    #[inline]
    fn check_acl(
        &mut self,
        acl: u32,
        ancestors: impl IntoIterator<Item = u32>,
        required: i32,
    ) -> ReadResult {
        let acls = &self.tree.acls;
        let is_permitted = match &mut self.permissions {
            Some(cache) => cache.check(self.config, acls, acl, ancestors, required, self.ids),
            None => permitted(self.config, acls, acl, ancestors, required, self.ids),
        };
        if is_permitted { Ok(()) } else { Err(ReadRefusal::new(Code::NO_AUTH)) }
    }

    pub(super) fn record_scan(&self, znodes: usize) {
        self.scanned_znodes.update(|scanned| scanned.saturating_add(znodes));
    }

    /// Looks up a znode and checks that the client may read it.
    #[inline]
    pub(super) fn find_readable(&mut self, path: &str) -> Result<u32, ReadRefusal> {
        let number = self.tree.find(path).ok_or(ReadRefusal::new(Code::NO_NODE))?;
        self.check_permission(number, perms::READ)?;
        Ok(number)
    }

    pub(super) fn exists(
        &mut self,
        request: &PathWatchRequest<'_>,
        out: &mut Vec<u8>,
    ) -> ReadResult {
        let path = require_path(request.path.clone())?;
        if path.contains('\0') {
            return Err(ReadRefusal::new(Code::BAD_ARGUMENTS));
        }
        let znode = self.tree.find(&path);
        if let Some(number) = znode {
            self.check_permission(number, perms::READ)?;
        }
        if request.watch {
            self.watches.add(self.conn, &path, mark::DATA);
        }
        self.tree.stat(znode.ok_or(ReadRefusal::new(Code::NO_NODE))?).encode(out);
        Ok(())
    }

    #[inline]
    pub(super) fn get_data(
        &mut self,
        request: &PathWatchRequest<'_>,
        out: &mut Vec<u8>,
    ) -> ReadResult {
        let path = request.path.as_deref().ok_or(ReadRefusal::new(Code::MARSHALLING_ERROR))?;
        let number = self.find_readable(path)?;
        if request.watch {
            self.watches.add(self.conn, path, mark::DATA);
            if self.uses_tls
                && path == CONFIG_PATH
                && let Some(text) = without_plaintext_addresses(self.tree)
            {
                out.put_string(&text);
                Stat { data_length: text.len() as i32, ..self.tree.stat(number) }.encode(out);
                return Ok(());
            }
        }
        out.put_buffer(self.tree.data(number));
        self.tree.stat(number).encode(out);
        Ok(())
    }

    pub(super) fn get_children(
        &mut self,
        request: &PathWatchRequest<'_>,
        with_stat: bool,
        out: &mut Vec<u8>,
    ) -> ReadResult {
        let path = request.path.as_deref().ok_or(ReadRefusal::new(Code::MARSHALLING_ERROR))?;
        let number = self.find_readable(path)?;
        match self.tree.node(number).children as usize {
            count if count > self.config.listed_at_once_max && self.permissions.is_none() => {
                self.put_long_list(ListingSource::Children(number), out)?;
            }
            ..CACHED_FROM => encode_children(self.tree, number, out),
            _ => self.cache.put_children(self.tree, number, out),
        }
        check_length(out)?;
        if request.watch {
            self.watches.add(self.conn, path, mark::CHILD);
        }
        if with_stat {
            self.tree.stat(number).encode(out);
        }
        Ok(())
    }

    fn get_ephemerals(&mut self, prefix: &str, out: &mut Vec<u8>) -> ReadResult {
        // Match Java's `String.trim`, which strips all characters up to U+0020.
        let prefix =
            if matches!(prefix.trim_matches(|c| c <= ' '), "" | "/") { "" } else { prefix };
        if self.tree.owned_by(self.session).0 > self.config.listed_at_once_max {
            self.put_long_list(ListingSource::Ephemerals(self.session, prefix.to_owned()), out)?;
        } else {
            let mut paths = self.tree.ephemerals_of(self.session);
            self.record_scan(paths.len());
            paths.retain(|path| path.starts_with(prefix));
            out.put_strings(&paths);
        }
        check_length(out)
    }

    /// Writes the completed listing for `source`, or starts one and defers the read.
    #[cold]
    fn put_long_list(&mut self, source: ListingSource, out: &mut Vec<u8>) -> ReadResult {
        let Some(listing) =
            self.cache.long_listing.take().filter(|listing| listing.source == source)
        else {
            self.cache.long_listing = Some(IncrementalListing::new(source));
            return Err(ReadRefusal::DEFERRED);
        };
        listing.put(out);
        Ok(())
    }

    fn get_acl(&mut self, path: &str, out: &mut Vec<u8>) -> ReadResult {
        let number = self.tree.find(path).ok_or(ReadRefusal::new(Code::NO_NODE))?;
        self.check_permission(number, perms::READ | perms::ADMIN)?;
        let acl = self.tree.node(number).acl;
        if self.check_permission(number, perms::ADMIN).is_ok() {
            out.extend_from_slice(self.tree.acls.bytes(acl));
        } else {
            let list = self.tree.acls.list(acl);
            out.put_int(list.len() as i32);
            for entry in list {
                out.put_int(entry.perms);
                out.put_ustring(entry.id.scheme.as_deref());
                // Hide the hash, which could be used to guess the password.
                match (entry.id.scheme(), entry.id.id().split_once(':')) {
                    ("digest", Some((user, _))) => out.put_string(&format!("{user}:x")),
                    _ => out.put_ustring(entry.id.id.as_deref()),
                }
            }
        }
        self.tree.stat(number).encode(out);
        Ok(())
    }

    /// Answers checkWatches, or removeWatches if `remove` is true.
    fn check_or_remove_watches(
        &mut self,
        request: &PathIntRequest<'_>,
        remove: bool,
    ) -> ReadResult {
        let marks = match request.number {
            1 => mark::CHILD,
            2 => mark::DATA,
            3 => mark::ALL,
            4 => mark::PERSISTENT,
            5 => mark::RECURSIVE,
            _ => return Err(ReadRefusal::new(Code::MARSHALLING_ERROR)),
        };
        if self.watches.get(self.conn, &request.path) & marks == 0 {
            return Err(ReadRefusal::new(Code::NO_WATCHER));
        }
        if remove {
            self.watches.remove(self.conn, &request.path, marks);
        }
        Ok(())
    }

    fn multi_read(&mut self, reader: &mut Reader<'_>, out: &mut Vec<u8>) -> ReadResult {
        let mut subs = SubRequests::new(reader.clone());
        let mut requests = Vec::new();
        while let Some(sub) = subs.read_next()? {
            requests.push(sub);
        }
        check_multi_read_ops(self.config, requests.len())?;
        if requests.first().is_some_and(|sub| !sub.is_read()) {
            // ZooKeeper decodes the writes and then fails, replying with an empty result list.
            encode_end(out);
            return Err(ReadRefusal { code: Code::MARSHALLING_ERROR, keep_body: true });
        }

        let end_max = out.len() + multi_reply_bytes_max(self.config);
        let mut result_bytes = 0;
        for sub in requests {
            if out.len() > end_max {
                return Err(ReadRefusal::new(Code::BAD_ARGUMENTS));
            }
            if sub.path().is_none() {
                // ZooKeeper fails on a null path and replies with the results so far.
                encode_end(out);
                return Err(ReadRefusal { code: Code::MARSHALLING_ERROR, keep_body: true });
            }

            let start = out.len();
            let (op, mut request) = match sub {
                SubRequest::GetData(request) => (Op::GET_DATA, request),
                SubRequest::GetChildren(request) => (Op::GET_CHILDREN, request),
                _ => unreachable!("the decoder rejects a multi that mixes reads and writes"),
            };
            request.watch = false;
            encode_header(out, op.0, false, 0);
            let answer = if op == Op::GET_DATA {
                self.get_data(&request, out)
            } else {
                self.get_children(&request, false, out)
            };
            if let Err(ReadRefusal { code, .. }) = answer {
                out.truncate(start);
                encode_error(out, code);
            } else if let Some(bytes_max) = self.config.multi_read_bytes_max {
                result_bytes += self.counted_bytes(op, &request);
                if result_bytes > bytes_max {
                    // ZooKeeper sends the earlier results with this error.
                    out.truncate(start);
                    encode_end(out);
                    return Err(ReadRefusal { code: Code::BAD_ARGUMENTS, keep_body: true });
                }
            }
        }
        encode_end(out);
        Ok(())
    }

    /// Returns the size of a read's result as ZooKeeper counts it for `multiRead.maxResponseBytes`.
    /// It counts only data and child names, and measures a name in UTF-16 code units.
    #[cold]
    fn counted_bytes(&self, op: Op, request: &PathWatchRequest<'_>) -> usize {
        let tree = self.tree;
        let Some(number) = request.path.as_deref().and_then(|path| tree.find(path)) else {
            return 0;
        };
        if op == Op::GET_DATA {
            tree.node(number).data_bytes()
        } else {
            tree.children(number).map(|child| 4 + tree.name(child).encode_utf16().count()).sum()
        }
    }

    /// Restores a client's watches for setWatches or setWatches2. A watch whose znode has changed
    /// fires immediately instead. Returns the number of events written and the result, which is an
    /// error if a list is null.
    ///
    /// If the caller may not read a znode that has changed, its watch is consumed without an event,
    /// as it would have been had the caller stayed connected.
    pub fn set_watches(
        &mut self,
        request: &SetWatchesRequest<'_>,
        out: &mut Vec<u8>,
    ) -> (u64, ReadResult) {
        let mut events = 0;
        let mut permissions = PermissionCache::default();
        for (list_index, list) in request.lists.iter().enumerate() {
            let Some(list) = list else {
                return (events, Err(ReadRefusal::new(Code::MARSHALLING_ERROR)));
            };
            for path in list {
                let Some(path) = path else {
                    // Only the first three lists are looked up in the tree.
                    if list_index < 3 {
                        return (events, Err(ReadRefusal::new(Code::MARSHALLING_ERROR)));
                    }
                    let marks = if list_index == 3 { mark::PERSISTENT } else { mark::RECURSIVE };
                    self.watches.add(self.conn, "\0", marks);
                    continue;
                };
                match self.check_missed_event(list_index, path, request.relative_zxid) {
                    Ok(marks) => self.watches.add(self.conn, path, marks),
                    Err(_) if !self.may_notify(path, &mut permissions) => {}
                    Err(kind) => {
                        put_event(out, Zxid::NONE, kind, path);
                        events += 1;
                    }
                }
            }
        }
        (events, Ok(()))
    }

    /// Returns whether the client may receive a missed event. A deleted znode has no ACL to check.
    fn may_notify(&self, path: &str, permissions: &mut PermissionCache) -> bool {
        self.tree.find(path).is_none_or(|number| {
            let node = self.tree.node(number);
            let ancestors = self.tree.acls_upward(node.parent);
            permissions.check(
                self.config,
                &self.tree.acls,
                node.acl,
                ancestors,
                perms::READ,
                self.ids,
            )
        })
    }

    /// Returns the watch type to restore, or `Err` with the event that the watch has missed.
    ///
    /// The request's lists contain, in order, data, exists, child, persistent and recursive
    /// watches.
    fn check_missed_event(&self, list_index: usize, path: &str, since: i64) -> Result<u32, i32> {
        let node = self.tree.find(path).map(|znode| self.tree.node(znode));
        match (list_index, node) {
            (0 | 2, None) => Err(event::DELETED),
            (0, Some(node)) if node.stat.mzxid > since => Err(event::DATA_CHANGED),
            (1, Some(_)) => Err(event::CREATED),
            (2, Some(node)) if node.stat.pzxid > since => Err(event::CHILDREN_CHANGED),
            (0 | 1, _) => Ok(mark::DATA),
            (2, _) => Ok(mark::CHILD),
            (3, _) => Ok(mark::PERSISTENT),
            _ => Ok(mark::RECURSIVE),
        }
    }
}

/// Refuses a list that is too long for a frame.
fn check_length(out: &[u8]) -> ReadResult {
    if out.len() > LIST_BYTES_MAX { Err(ReadRefusal::new(Code::BAD_ARGUMENTS)) } else { Ok(()) }
}

/// Refuses a read-only multi that has more operations than `multiRead.maxOps` allows.
pub(super) fn check_multi_read_ops(config: &Config, ops: usize) -> ReadResult {
    if config.multi_read_ops_max.is_some_and(|ops_max| ops > ops_max) {
        Err(ReadRefusal::new(Code::BAD_ARGUMENTS))
    } else {
        Ok(())
    }
}

/// Returns the reply size limit of a read-only multi. The multi is refused if operations remain
/// after its results have exceeded this size.
pub fn multi_reply_bytes_max(config: &Config) -> usize {
    let value_bytes_max = config.request_bytes_max.max(1 << 20);
    affordable_reply_bytes(config).clamp(4 * value_bytes_max, 32 * value_bytes_max)
}

/// Returns a sixteenth of the memory limit. The shell may need two more copies of a reply.
pub(super) fn affordable_reply_bytes(config: &Config) -> usize {
    config.pending_bytes_max.saturating_mul(4)
}

/// Writes the frame of a watch event.
pub fn put_event(out: &mut Vec<u8>, zxid: Zxid, kind: i32, path: &str) {
    let at = frame::begin(out);
    let xid = header::xid::NOTIFICATION;
    header::ReplyHeader { xid, zxid, code: Code::OK }.encode(out);
    encode_event(kind, path, out);
    frame::end(out, at);
}

/// The minimum number of children for which the encoded list is cached.
const CACHED_FROM: usize = 64;
/// The maximum number of cached lists. The oldest is evicted first.
const CACHED_MAX: usize = 16;
/// The size above which an encoded list is not cached.
const CACHED_BYTES_MAX: usize = 1 << 20;

#[derive(Debug)]
struct CachedChildren {
    number: u32,
    /// The parent's czxid, cversion, pzxid and child count. Any change to the children alters at
    /// least one of them.
    state: (i64, i32, i64, u32),
    bytes: Vec<u8>,
}

/// A cache of large encoded child lists. Reads detect stale entries, so writes do not need to
/// invalidate them.
#[derive(Debug, Default)]
pub struct ChildrenCache {
    /// The cached lists, oldest first.
    entries: VecDeque<CachedChildren>,
    /// A new or completed listing that is being passed between a read and its caller. It is set
    /// only within a step.
    pub long_listing: Option<IncrementalListing>,
}

impl ChildrenCache {
    fn put_children(&mut self, tree: &DataTree, number: u32, out: &mut Vec<u8>) {
        let node = tree.node(number);
        let state = (node.stat.czxid, node.stat.cversion, node.stat.pzxid, node.children);
        if let Some(index) = self.entries.iter().position(|entry| entry.number == number) {
            if self.entries[index].state == state {
                out.extend_from_slice(&self.entries[index].bytes);
                return;
            }
            self.entries.remove(index);
        }

        let start = out.len();
        encode_children(tree, number, out);
        if out.len() - start > CACHED_BYTES_MAX {
            return;
        }
        if self.entries.len() == CACHED_MAX {
            self.entries.pop_front();
        }
        self.entries.push_back(CachedChildren { number, state, bytes: out[start..].to_vec() });
    }
}

fn encode_children(tree: &DataTree, number: u32, out: &mut Vec<u8>) {
    out.put_int(tree.node(number).children as i32);
    for child in tree.children(number) {
        out.put_buffer(Some(tree.name_bytes(child)));
    }
}
