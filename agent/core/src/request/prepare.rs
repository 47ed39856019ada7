//! Checks a write, and turns it into the body of a txn or into an error.
//!
//! The order of the checks is that of Apache's PrepRequestProcessor: the first that fails decides
//! the error. A write that passes records its changes in [`Outstanding`], and cannot fail later.

use std::collections::{BTreeMap, BTreeSet};

use zk_wire::ensemble::Ensemble;
use zk_wire::multi::{SubRequest, SubRequests};
use zk_wire::request::{CreateRequest, PathVersionRequest, SetAclRequest, SetDataRequest, flags};
use zk_wire::{Acl, Code, DecodeError, Id, Op, StatPersisted, Writer, Zxid, path, perms};

use super::outstanding::{Outstanding, View};
use crate::bugs::{self, Bug};
use crate::config::Config;
use crate::measures::by_namespace;
use crate::members::Members;
use crate::session::auth::{Permits, fix_up};
use crate::tree::acl_table::OPEN;
use crate::tree::digest::{crc_of, digested, node_digest};
use crate::tree::quota::{Verdict, breaks_apache};
use crate::tree::znode::{CONTAINER_OWNER, TTL_MAX_MS};
use crate::tree::{DataTree, Kind, weight};
use crate::txn;

/// The znode that holds the ensemble's configuration.
pub const CONFIG_PATH: &str = "/zookeeper/config";
/// Paths that cannot be deleted.
const RESERVED: [&str; 4] = ["/", "/zookeeper", "/zookeeper/quota", CONFIG_PATH];
/// One part in this many of the tree's limit is kept for small writes, so that locks and registrations go
/// on after a client has filled the tree with large values.
const KEPT_FOR_SMALL_WRITES: u64 = 20;
/// The most weight that a small write adds.
const SMALL_WRITE_BYTES_MAX: u64 = 1024;

/// Everything that a write is checked against, and the resulting digest.
#[derive(Debug)]
pub struct Preparer<'a> {
    /// Switches.
    pub config: &'a Config,
    /// The state; only its table of ACL lists is added to.
    pub tree: &'a mut DataTree,
    /// The pending changes.
    pub outstanding: &'a mut Outstanding,
    /// Identities of the caller.
    pub ids: &'a [Id],
    /// Session of the caller; 0 for the server itself.
    pub session: i64,
    /// The zxid that the txn will have.
    pub zxid: Zxid,
    /// Its time, wall clock in ms.
    pub time_ms: i64,
    /// Digest of the tree after everything prepared so far.
    pub digest: u64,
    /// Whether a soft limit was exceeded.
    pub soft_quota: bool,
    /// Counts the writes that a hard quota refuses, by namespace.
    pub quota_refusals: &'a mut BTreeMap<String, u64>,
    /// The error for creating an ephemeral, if the caller may not have any.
    pub no_ephemerals: Option<Code>,
    /// A member of the ensemble may be Apache's.
    pub apache: bool,
    /// A create2 in a multi is logged as a create; see [`txn::WAS_CREATE2`].
    pub hides_create2: bool,
    /// The weight that is left below the tree's limit.
    pub room_bytes: u64,
    /// The weight that this write has added so far.
    pub added_bytes: u64,
    /// The length of the output at which the txn would be larger than a member accepts.
    pub end_max: usize,
    /// Whether the write is refused for that.
    pub is_too_large: bool,
    /// What the caller was found to be permitted.
    pub permits: Permits,
}

type PrepareResult = Result<(), Code>;

/// The version after this one: 32 bits, and never -1.
fn next_version(version: i32) -> i32 {
    match version.wrapping_add(1) {
        -1 => 0,
        next => next,
    }
}

fn check_version(current: i32, expected: i32) -> PrepareResult {
    if expected != -1 && expected != current { Err(Code::BAD_VERSION) } else { Ok(()) }
}

/// Whether a znode without children is to be deleted: a container that had children or was unused
/// for the configured time, or a TTL znode that was not changed for its TTL.
pub fn is_due(kind: Kind, cversion: i32, age_ms: i64, config: &Config) -> bool {
    let never_used_ms = config.container_never_used_ms;
    match kind {
        Kind::Container if cversion > 0 => true,
        Kind::Container => never_used_ms != 0 && age_ms > never_used_ms,
        Kind::Ttl(ttl_ms) => has_expired(age_ms, ttl_ms),
        _ => false,
    }
}

impl Preparer<'_> {
    pub(super) fn view(&self, path: &str) -> Option<View> {
        self.outstanding.view(self.tree, path)
    }

    #[inline(always)]
    fn permit(&mut self, view: &View, required: i32) -> PrepareResult {
        if self.permits.check(self.config, &self.tree.acls, view.acl, required, self.ids) {
            Ok(())
        } else {
            Err(Code::NO_AUTH)
        }
    }

    /// Records a change and updates the digest.
    pub(super) fn put(&mut self, path: &str, before: Option<&View>, after: View) {
        if self.config.digest_enabled && digested(path) {
            if let Some(before) = before {
                self.digest = self.digest.wrapping_sub(node_digest(before.crc, &before.stat));
            }
            if after.exists {
                self.digest = self.digest.wrapping_add(node_digest(after.crc, &after.stat));
            }
        }
        self.outstanding.put(self.tree, path, self.zxid, after);
    }

    /// Refuses the write if `bytes` more would make its txn too large for a member.
    #[inline]
    pub(super) fn check_size(&mut self, out: &[u8], bytes: usize) -> PrepareResult {
        self.is_too_large |= out.len() + bytes > self.end_max;
        if self.is_too_large { Err(Code::BAD_ARGUMENTS) } else { Ok(()) }
    }

    /// The number of the ACL that is stored for a requested one.
    fn acl(&mut self, requested: &zk_wire::request::AclList<'_>, out: &[u8]) -> Result<u32, Code> {
        if requested.bytes() == self.tree.acls.bytes(OPEN) {
            return Ok(OPEN);
        }
        let room = self.end_max.saturating_sub(out.len());
        let list = fix_up(self.config, &requested.decode(), self.ids, room)
            .inspect_err(|code| self.is_too_large |= *code == Code::BAD_ARGUMENTS)?;
        let mut bytes = Vec::new();
        Acl::encode_list(&list, &mut bytes);
        Ok(self.tree.acls.intern(&bytes))
    }

    /// The create family. `op` decides what is stored, the flags decide about suffix and owner.
    pub fn create(
        &mut self,
        op: Op,
        request: &CreateRequest<'_>,
        out: &mut Vec<u8>,
    ) -> PrepareResult {
        check_flags(self.allows_ttl(), op, request)?;
        let ephemeral = matches!(request.flags, flags::EPHEMERAL | flags::EPHEMERAL_SEQUENTIAL);
        if ephemeral && let Some(code) = self.no_ephemerals {
            return Err(code);
        }
        // Apache's server fails at a null path here, and the request counts as malformed.
        let requested = request.path.as_deref().ok_or(Code::MARSHALLING_ERROR)?;
        if !requested.contains('/') || requested.contains('\0') {
            return Err(Code::BAD_ARGUMENTS);
        }

        let acl = self.acl(&request.acl, out)?;
        let parent_path = path::parent(requested).expect("there is a slash");
        let parent = self.view(parent_path).ok_or(Code::NO_NODE)?;
        self.permit(&parent, perms::CREATE)?;

        let numbered;
        let path: &str = if is_sequential(request.flags) {
            numbered = format!("{requested}{:010}", parent.stat.cversion);
            &numbered
        } else {
            requested
        };
        path::check(path).map_err(|_| Code::BAD_ARGUMENTS)?;
        self.check_quota_text(path, request.data)?;
        if self.view(path).is_some() {
            return Err(Code::NODE_EXISTS);
        }
        if let Kind::Ephemeral(_) = self.kind(parent_path, &parent) {
            return Err(Code::NO_CHILDREN_FOR_EPHEMERALS);
        }

        let data_bytes = request.data.map_or(0, <[u8]>::len);
        self.check_quota(path, 1, data_bytes as i64)?;
        self.check_size(out, path.len() + data_bytes + self.tree.acls.bytes(acl).len())?;
        let shared = weight::shared_path_bytes(path.as_bytes(), path::name(path).len(), ephemeral);
        let added = weight::of(1, (path.len() - shared + data_bytes) as u64);
        self.take_room(added + self.tree.acls.added_weight(acl))?;

        let next_cversion = parent.stat.cversion.wrapping_add(1);
        let list = self.tree.acls.bytes(acl);
        txn::encode_create(
            out,
            op,
            path,
            request.data,
            list,
            ephemeral,
            next_cversion,
            request.ttl_ms,
        );

        let ephemeral_owner = match op {
            Op::CREATE_CONTAINER => CONTAINER_OWNER,
            Op::CREATE_TTL => Kind::ttl_owner(request.ttl_ms),
            _ if ephemeral => self.session,
            _ => 0,
        };
        let stat = StatPersisted {
            czxid: self.zxid.0,
            mzxid: self.zxid.0,
            pzxid: self.zxid.0,
            ctime_ms: self.time_ms,
            mtime_ms: self.time_ms,
            ephemeral_owner,
            ..StatPersisted::default()
        };
        let crc = crc_of(path, request.data);
        self.put(path, None, View { exists: true, stat, children: 0, acl, data_bytes, crc });

        let mut after = parent;
        after.children += 1;
        // At 2^31 - 1 the count stays where it is, as it does when the txn is applied.
        if next_cversion > parent.stat.cversion {
            after.stat.cversion = next_cversion;
            after.stat.pzxid = self.zxid.0;
        }
        self.put(parent_path, Some(&parent), after);
        Ok(())
    }

    /// See [`DataTree::claim`] for owners that only look like a TTL.
    fn kind(&self, path: &str, view: &View) -> Kind {
        let owner = view.stat.ephemeral_owner;
        let kind = Kind::of(owner, self.config.emulate_353_ttl);
        let Kind::Ttl(_) = kind else { return kind };
        let is_same_znode = |number: &u32| self.tree.node(*number).stat.czxid == view.stat.czxid;
        match self.tree.find(path).filter(is_same_znode) {
            Some(number) => self.tree.kind(number),
            // Its create is pending.
            None if self.allows_ttl() && owner != self.session => kind,
            None => Kind::Ephemeral(owner),
        }
    }

    fn allows_ttl(&self) -> bool {
        self.config.ttl_znodes || (self.config.ttl_if_present && self.tree.has_had_ttl())
    }

    fn check_quota(&mut self, path: &str, count: i64, bytes: i64) -> PrepareResult {
        if !self.config.enforce_quota {
            return Ok(());
        }
        match self.tree.check_quota(path, count, bytes) {
            Verdict::Within => Ok(()),
            Verdict::Soft => {
                self.soft_quota = true;
                Ok(())
            }
            Verdict::Hard => {
                if let Some(count) = by_namespace(self.quota_refusals, path) {
                    *count += 1;
                }
                Err(Code::QUOTA_EXCEEDED)
            }
        }
    }

    /// Refuses growth beyond the memory limit, with the error of a full disk.
    fn take_room(&mut self, bytes: u64) -> PrepareResult {
        self.added_bytes += bytes;
        let kept_bytes = match self.added_bytes {
            0..=SMALL_WRITE_BYTES_MAX => 0,
            _ => self.config.tree_bytes_max / KEPT_FOR_SMALL_WRITES,
        };
        let fits = self.added_bytes + kept_bytes <= self.room_bytes;
        if fits { Ok(()) } else { Err(Code::SYSTEM_ERROR) }
    }

    /// Refuses a quota that would make an Apache member exit, while there may be such a member.
    fn check_quota_text(&self, path: &str, data: Option<&[u8]>) -> PrepareResult {
        if self.apache && breaks_apache(path, data) { Err(Code::BAD_ARGUMENTS) } else { Ok(()) }
    }

    /// delete.
    pub fn delete(&mut self, request: &PathVersionRequest<'_>, out: &mut Vec<u8>) -> PrepareResult {
        let path = request.path.as_deref().ok_or(Code::MARSHALLING_ERROR)?;
        if !path.contains('/') || path.contains('\0') || RESERVED.contains(&path) {
            return Err(Code::BAD_ARGUMENTS);
        }
        let parent_path = path::parent(path).expect("there is a slash");
        let parent = self.view(parent_path).ok_or(Code::NO_NODE)?;
        self.permit(&parent, perms::DELETE)?;
        let view = self.view(path).ok_or(Code::NO_NODE)?;
        check_version(view.stat.version, request.version)?;
        if view.children > 0 {
            return Err(Code::NOT_EMPTY);
        }

        out.put_string(path);
        self.put_delete(path, &view);
        Ok(())
    }

    /// Records a delete, and the change of the parent.
    pub(super) fn put_delete(&mut self, path: &str, view: &View) {
        self.put(path, Some(view), View { exists: false, ..*view });
        let parent_path = path::parent(path).expect("only the root has no parent");
        let parent = self.view(parent_path).expect("a znode has a parent");
        let mut after = parent;
        after.children -= 1;
        after.stat.pzxid = after.stat.pzxid.max(self.zxid.0);
        self.put(parent_path, Some(&parent), after);
    }

    /// deleteContainer, which only the server itself asks for.
    pub fn reap(&mut self, path: &str, out: &mut Vec<u8>) -> PrepareResult {
        assert!(!RESERVED.contains(&path), "a reserved znode is no container");
        let view = self.view(path).ok_or(Code::NO_NODE)?;
        if view.children > 0 {
            return Err(Code::NOT_EMPTY);
        }
        // A pending txn may have changed it since it was found.
        let stat = &view.stat;
        let age_ms = self.time_ms - view.stat.mtime_ms;
        if !is_due(self.kind(path, &view), stat.cversion, age_ms, self.config) {
            return Err(Code::BAD_VERSION);
        }

        out.put_string(path);
        self.put_delete(path, &view);
        Ok(())
    }

    /// setData.
    pub fn set_data(&mut self, request: &SetDataRequest<'_>, out: &mut Vec<u8>) -> PrepareResult {
        let path = request.path.as_deref().unwrap_or("");
        path::check(path).map_err(|_| Code::BAD_ARGUMENTS)?;
        let view = self.view(path).ok_or(Code::NO_NODE)?;
        self.permit(&view, perms::WRITE)?;
        self.check_quota_text(path, request.data)?;
        let data_bytes = request.data.map_or(0, <[u8]>::len);
        self.check_quota(path, 0, data_bytes as i64 - view.data_bytes as i64)?;
        check_version(view.stat.version, request.version)?;
        self.check_size(out, path.len() + data_bytes)?;
        self.take_room(weight::of(0, data_bytes.saturating_sub(view.data_bytes) as u64))?;

        let mut after = view;
        after.stat.version = next_version(view.stat.version);
        after.stat.mzxid = self.zxid.0;
        after.stat.mtime_ms = self.time_ms;
        after.data_bytes = data_bytes;
        after.crc = crc_of(path, request.data);

        out.put_string(path);
        out.put_buffer(request.data);
        out.put_int(after.stat.version);
        self.put(path, Some(&view), after);
        Ok(())
    }

    /// reconfig, after the list was checked. Returns the configuration, with its version.
    pub fn reconfig(&mut self, mut next: Ensemble, out: &mut Vec<u8>) -> Result<Members, Code> {
        let view = self.view(CONFIG_PATH).ok_or(Code::NO_NODE)?;
        self.permit(&view, perms::WRITE)?;

        next.version = self.zxid.0;
        let members = Members::of(&next);
        let data = Some(members.text.as_bytes());
        let mut after = view;
        after.stat.version = -1;
        after.stat.mzxid = self.zxid.0;
        after.stat.mtime_ms = self.time_ms;
        after.data_bytes = members.text.len();
        after.crc = crc_of(CONFIG_PATH, data);

        out.put_string(CONFIG_PATH);
        out.put_buffer(data);
        out.put_int(after.stat.version);
        self.put(CONFIG_PATH, Some(&view), after);
        Ok(members)
    }

    /// setACL.
    pub fn set_acl(&mut self, request: &SetAclRequest<'_>, out: &mut Vec<u8>) -> PrepareResult {
        let path = &*request.path;
        path::check(path).map_err(|_| Code::BAD_ARGUMENTS)?;
        let acl = self.acl(&request.acl, out)?;
        let view = self.view(path).ok_or(Code::NO_NODE)?;
        self.permit(&view, perms::ADMIN)?;
        check_version(view.stat.aversion, request.version)?;
        self.check_size(out, path.len() + self.tree.acls.bytes(acl).len())?;
        self.take_room(self.tree.acls.added_weight(acl))?;

        let mut after = view;
        after.stat.aversion = next_version(view.stat.aversion);
        after.acl = acl;

        out.put_string(path);
        out.extend_from_slice(self.tree.acls.bytes(acl));
        out.put_int(after.stat.aversion);
        self.put(path, Some(&view), after);
        Ok(())
    }

    /// The check of a multi.
    fn check(&mut self, request: &PathVersionRequest<'_>, out: &mut Vec<u8>) -> PrepareResult {
        let path = request.path.as_deref().unwrap_or("");
        path::check(path).map_err(|_| Code::BAD_ARGUMENTS)?;
        let view = self.view(path).ok_or(Code::NO_NODE)?;
        self.permit(&view, perms::READ)?;
        check_version(view.stat.version, request.version)?;
        out.put_string(path);
        out.put_int(next_version(view.stat.version));
        Ok(())
    }

    /// multi: all of it or nothing. Writes the body in either case. An inner error is one that
    /// Apache's server attributes to no operation; then nothing was changed.
    pub fn multi(
        &mut self,
        mut subs: SubRequests<'_>,
        out: &mut Vec<u8>,
    ) -> Result<PrepareResult, DecodeError> {
        let mut requests = Vec::new();
        while let Some(sub) = subs.read_next()? {
            requests.push(sub);
        }
        if requests.iter().any(|sub| sub.is_read() || sub.path().is_none()) {
            return Ok(Err(Code::MARSHALLING_ERROR));
        }
        Ok(self.all_or_nothing(&requests, out))
    }

    fn all_or_nothing(&mut self, requests: &[SubRequest<'_>], out: &mut Vec<u8>) -> PrepareResult {
        let digest = self.digest;
        let start = out.len();
        out.put_int(requests.len() as i32);
        self.outstanding.record();

        let mut has_failed = false;
        for sub in requests {
            if has_failed {
                encode_sub_error(Code::RUNTIME_INCONSISTENCY, out);
                continue;
            }
            let part_start = out.len();
            // Type and length are filled in after the body.
            out.extend_from_slice(&[0; 8]);
            match self.sub(sub, out) {
                Ok(op) => {
                    let length = (out.len() - part_start - 8) as i32;
                    out[part_start..part_start + 4].copy_from_slice(&op.0.to_be_bytes());
                    out[part_start + 4..part_start + 8].copy_from_slice(&length.to_be_bytes());
                }
                Err(Code::MARSHALLING_ERROR) => {
                    self.outstanding.rollback();
                    self.digest = digest;
                    return Err(Code::MARSHALLING_ERROR);
                }
                Err(code) => {
                    out.truncate(part_start);
                    encode_sub_error(code, out);
                    has_failed = true;
                }
            }
        }

        assert!(out.len() > start, "a multi has at least its count");
        let size_check = self.check_size(out, 0);
        if has_failed || size_check.is_err() {
            self.outstanding.rollback();
            self.digest = digest;
        } else {
            self.outstanding.commit();
        }
        size_check
    }

    fn sub(&mut self, sub: &SubRequest<'_>, out: &mut Vec<u8>) -> Result<Op, Code> {
        match sub {
            SubRequest::Create(Op::CREATE2, request) if self.hides_create2 => {
                self.create(Op::CREATE, request, out)?;
                out.extend_from_slice(&txn::WAS_CREATE2);
                Ok(Op::CREATE)
            }
            SubRequest::Create(op, request) => self.create(*op, request, out).map(|()| *op),
            SubRequest::Delete(request) => self.delete(request, out).map(|()| Op::DELETE),
            SubRequest::SetData(request) => self.set_data(request, out).map(|()| Op::SET_DATA),
            SubRequest::Check(request) => self.check(request, out).map(|()| Op::CHECK),
            SubRequest::GetData(_) | SubRequest::GetChildren(_) => {
                unreachable!("reads were refused when the multi was decoded")
            }
        }
    }

    /// closeSession: all ephemerals of the session are deleted under one zxid. Returns whether
    /// their paths are listed. Without the list no digest may follow, because a reader would take
    /// it for the list.
    pub fn close_session(&mut self, out: &mut Vec<u8>) -> bool {
        let mut paths: BTreeSet<String> =
            self.tree.ephemerals_of(self.session).into_iter().collect();
        for (path, exists) in self.outstanding.ephemerals(self.session) {
            if exists {
                paths.insert(path.to_owned());
            } else {
                paths.remove(path);
            }
        }
        // A pending txn may have replaced one of its ephemerals with another session's znode.
        paths.retain(|path| self.view(path).is_some_and(|view| is_owned(&view, self.session)));

        for path in &paths {
            let view = self.view(path).expect("an ephemeral under way or there exists");
            self.put_delete(path, &view);
        }

        let bytes: usize = paths.iter().map(|path| path.len() + 4).sum();
        // Servers read no string table above their packet limit, so a longer list is left out.
        let bytes_max = self.config.request_bytes_max.min(self.end_max - out.len());
        if !self.config.close_session_paths || bytes > bytes_max {
            return false;
        }
        let paths: Vec<String> = paths.into_iter().collect();
        out.put_strings(&paths);
        true
    }
}

fn is_sequential(create_flags: i32) -> bool {
    use flags::{EPHEMERAL_SEQUENTIAL, PERSISTENT_SEQUENTIAL, PERSISTENT_SEQUENTIAL_TTL};
    matches!(create_flags, PERSISTENT_SEQUENTIAL | EPHEMERAL_SEQUENTIAL | PERSISTENT_SEQUENTIAL_TTL)
}

fn has_expired(age_ms: i64, ttl_ms: i64) -> bool {
    age_ms > ttl_ms || bugs::on(Bug::TtlIgnored)
}

fn is_owned(view: &View, session: i64) -> bool {
    view.stat.ephemeral_owner == session || bugs::on(Bug::EphemeralsOfOthers)
}

fn encode_sub_error(code: Code, out: &mut Vec<u8>) {
    out.put_int(Op::ERROR.0);
    out.put_int(4);
    out.put_int(code.0);
}

/// Checks flags and TTL, which comes before all other checks.
fn check_flags(allows_ttl: bool, op: Op, request: &CreateRequest<'_>) -> PrepareResult {
    let ttl = match request.flags {
        flags::PERSISTENT..=flags::CONTAINER => false,
        flags::PERSISTENT_TTL | flags::PERSISTENT_SEQUENTIAL_TTL => true,
        _ => return Err(Code::BAD_ARGUMENTS),
    };
    if ttl && !allows_ttl {
        return Err(Code::UNIMPLEMENTED);
    }
    // A createTTL without a TTL flag breaks Apache's server when it is applied: refused here.
    let fits = if ttl { (1..=TTL_MAX_MS).contains(&request.ttl_ms) } else { request.ttl_ms < 0 };
    if !fits || (op == Op::CREATE_TTL && !ttl) { Err(Code::BAD_ARGUMENTS) } else { Ok(()) }
}
