//! Turns writes into transactions by validating, encoding, logging and queuing them.
//!
//! All transactions that originate on this server are created here, including internal ones.

use zk_wire::ensemble::Ensemble;
use zk_wire::header::RequestHeader;
use zk_wire::jute::Reader;
use zk_wire::multi::SubRequests;
use zk_wire::request::{
    CreateRequest, PathVersionRequest, ReconfigRequest, RestoreRequest, SetAclRequest,
    SetDataRequest,
};
use zk_wire::{Code, DecodeError, Id, Op, Writer, Zxid};

use super::CommitPipeline;
use super::sequencer::{TxnRole, TxnSequencer};
use crate::bugs::{self, PlantedBug};
use crate::config::{Config, ZOOKEEPER_REQUEST_BYTES_MAX};
use crate::effect::{Effect, LogLevel};
use crate::ids::PeerId;
use crate::log_events::SOFT_QUOTA;
use crate::pending::UnappliedWrite;
use crate::replica::context::StepContext;
use crate::request::prepare::TxnPreparer;
use crate::session::auth::PermissionCache;
use crate::session::table::SessionEntry;
use crate::time::Now;
use crate::tree::weight;
use crate::trouble::TroubleExample;
use crate::txn::{RESUME_XID, TxnHeader, encode_digest};
use crate::zab::packet;

/// The transaction size that is allowed even if `jute.maxbuffer` is small.
const TXN_BYTES_MIN: usize = 16 << 20;
/// The amount by which a peer packet may exceed `jute.maxbuffer` in every ZooKeeper release,
/// regardless of `jute.maxbuffer.extrasize`.
const ZOOKEEPER_EXTRA_BYTES_MIN: usize = 1024;
/// The space reserved for a transaction's fixed-size fields and digest.
const SPARE_BYTES: usize = 512;
/// The minimum interval between warnings about oversized transactions.
const WARNING_INTERVAL_MS: i64 = 60_000;

/// A write request's header, session and credentials. The body is passed separately.
pub struct WriteRequest<'a> {
    /// The request. Its `client` is `None` if a learner forwarded it or the server itself issued
    /// it.
    pub request: UnappliedWrite,
    pub session: i64,
    pub ids: &'a [Id],
    /// The error for an ephemeral create, if the session is not allowed to own ephemerals.
    pub ephemeral_error: Option<Code>,
}

impl WriteRequest<'static> {
    /// Creates a write that needs no authentication.
    pub fn new(request: UnappliedWrite, session: i64) -> WriteRequest<'static> {
        WriteRequest { request, session, ids: &[], ephemeral_error: None }
    }

    pub(super) fn internal(op: Op, session: i64, now: Now) -> WriteRequest<'static> {
        WriteRequest::new(UnappliedWrite::new(None, RequestHeader { xid: 0, op }, now), session)
    }
}

/// The result of preparing a write.
pub(super) enum PrepareOutcome {
    /// The transaction body has been encoded. `digest` is false if no digest may be appended.
    Body { digest: bool },
    /// The write produces an error transaction.
    Error(Code),
    /// The write produces no transaction.
    Nothing,
}

fn prepare(
    preparer: &mut TxnPreparer<'_>,
    op: Op,
    is_keeper: bool,
    mut body: Reader<'_>,
    out: &mut Vec<u8>,
) -> PrepareOutcome {
    let mut request = body.clone();
    let body = &mut body;
    let result = match op {
        Op::CREATE | Op::CREATE2 | Op::CREATE_CONTAINER => {
            CreateRequest::decode(body).map(|request| preparer.create(op, &request, out))
        }
        Op::CREATE_TTL => {
            CreateRequest::decode_ttl(body).map(|request| preparer.create(op, &request, out))
        }
        Op::DELETE => {
            PathVersionRequest::decode(body).map(|request| preparer.delete(&request, out))
        }
        Op::SET_DATA => {
            SetDataRequest::decode(body).map(|request| preparer.set_data(&request, out))
        }
        Op::SET_ACL => SetAclRequest::decode(body).map(|request| preparer.set_acl(&request, out)),
        Op::RESTORE_ZNODE => {
            TxnHeader::set_op(out, Op::MULTI);
            RestoreRequest::decode(body).map(|request| preparer.restore(&request, out))
        }
        Op::MULTI => {
            match preparer.multi(SubRequests::new(body.clone()).with_keeper(is_keeper), out) {
                // In ZooKeeper, a malformed multi consumes a zxid unless it has a null list.
                Err(DecodeError::Null { .. }) => return PrepareOutcome::Nothing,
                decoded => Ok(decoded.unwrap_or(Err(Code::MARSHALLING_ERROR))),
            }
        }
        other => unreachable!("{other:?} is not a client write"),
    };
    match result {
        Ok(Ok(())) => PrepareOutcome::Body { digest: true },
        Ok(Err(code)) => {
            // Every write except a multi begins with its path.
            let path = if op == Op::MULTI { None } else { request.string("path").ok() };
            preparer.note_error(code, path.as_deref().unwrap_or(""));
            PrepareOutcome::Error(code)
        }
        Err(_) => PrepareOutcome::Nothing,
    }
}

impl CommitPipeline {
    /// Creates the transaction for a client's write, or an error transaction if `refused` is set.
    ///
    /// # Errors
    /// Returns the request if its body is malformed and its client is connected to this server. A
    /// malformed forwarded write produces an error transaction instead, because the learner expects
    /// exactly one transaction for each write.
    pub fn write(
        &mut self,
        cx: &mut StepContext,
        sequencer: &mut dyn TxnSequencer,
        write: WriteRequest<'_>,
        body: Reader<'_>,
        refused: Option<Code>,
    ) -> Result<(), UnappliedWrite> {
        let op = write.request.op;
        let is_keeper = write.request.keeper.is_some();
        let forwarded = write.request.client.is_none();
        let refused = refused.or_else(|| sequencer.check_size(cx, body.rest().len()));
        if op == Op::RECONFIG {
            return self.reconfig(cx, sequencer, write, body, refused);
        }
        if op == Op::CLOSE_SESSION && refused.is_none() {
            self.end_session(cx, sequencer, write);
            return Ok(());
        }

        self.make_txn(cx, sequencer, write, |preparer, out| {
            let prepared = match refused {
                Some(code) => PrepareOutcome::Error(code),
                None => prepare(preparer, op, is_keeper, body, out),
            };
            match prepared {
                PrepareOutcome::Nothing if forwarded => {
                    PrepareOutcome::Error(Code::MARSHALLING_ERROR)
                }
                prepared => prepared,
            }
        })
    }

    fn reconfig(
        &mut self,
        cx: &mut StepContext,
        sequencer: &mut dyn TxnSequencer,
        write: WriteRequest<'_>,
        mut body: Reader<'_>,
        refused: Option<Code>,
    ) -> Result<(), UnappliedWrite> {
        // Session errors take precedence. The learner could mistake any other error for the reply
        // to a write on the session's next connection.
        if let Some(code @ (Code::SESSION_MOVED | Code::SESSION_EXPIRED)) = refused
            && write.request.client.is_none()
        {
            return self.make_reconfig(cx, sequencer, write, Err(code));
        }

        let planned = match ReconfigRequest::decode(&mut body) {
            Err(_) if write.request.client.is_some() => return Err(write.request),
            Err(_) => Err(Code::MARSHALLING_ERROR),
            Ok(_) if !cx.config.reconfig_enabled => Err(Code::RECONFIG_DISABLED),
            Ok(request) => match refused {
                Some(code) => Err(code),
                None => sequencer.plan_members(cx.config, &request),
            },
        };
        self.make_reconfig(cx, sequencer, write, planned)
    }

    /// Creates the transaction for a reconfig that an operator has requested.
    pub fn reconfigure(
        &mut self,
        cx: &mut StepContext,
        sequencer: &mut dyn TxnSequencer,
        next: Ensemble,
    ) {
        let write = WriteRequest {
            ids: &[Id::new("super", "")],
            ..WriteRequest::internal(Op::RECONFIG, 0, cx.now)
        };
        self.make_reconfig(cx, sequencer, write, Ok(next))
            .expect("a reconfig always produces a transaction");
    }

    fn make_reconfig(
        &mut self,
        cx: &mut StepContext,
        sequencer: &mut dyn TxnSequencer,
        write: WriteRequest<'_>,
        planned: Result<Ensemble, Code>,
    ) -> Result<(), UnappliedWrite> {
        let first_effect = cx.effects.list.len();
        let mut next = None;
        self.make_txn(cx, sequencer, write, |preparer, out| {
            match planned.and_then(|membership| preparer.reconfig(membership, out)) {
                Ok(members) => next = Some(members),
                Err(code) => return PrepareOutcome::Error(code),
            }
            PrepareOutcome::Body { digest: true }
        })?;
        if let Some(next) = next {
            sequencer.on_reconfig(cx, next, first_effect);
        }
        Ok(())
    }

    pub fn create_session(
        &mut self,
        cx: &mut StepContext,
        sequencer: &mut dyn TxnSequencer,
        write: WriteRequest<'_>,
        timeout_ms: i32,
    ) {
        let result = self.make_txn(cx, sequencer, write, |_, out| {
            out.put_int(timeout_ms);
            PrepareOutcome::Body { digest: true }
        });
        result.expect("createSession always produces a transaction");
    }

    /// Logs the timeout that a reconnecting client has negotiated, if it exceeds the logged
    /// one. Both zk-agent and ZooKeeper apply a repeated createSession by updating the timeout.
    pub fn raise_session_timeout(
        &mut self,
        cx: &mut StepContext,
        sequencer: &mut dyn TxnSequencer,
        session: i64,
        timeout_ms: i32,
    ) {
        let is_longer = self
            .sessions
            .find(session)
            .is_some_and(|entry| !entry.closing && timeout_ms > entry.logged_timeout_ms);
        // A pending createSession may have an even longer timeout, which must not be lowered.
        if is_longer && !self.pending.opens_session(session) && self.has_disk_space {
            let header = RequestHeader { xid: RESUME_XID, op: Op::CREATE_SESSION };
            let write = WriteRequest::new(UnappliedWrite::new(None, header, cx.now), session);
            self.create_session(cx, sequencer, write, timeout_ms);
        }
    }

    /// Logs a transaction for a resumed session, if this server is a leader that logs resumes.
    pub fn log_resume(
        &mut self,
        cx: &mut StepContext,
        sequencer: &mut dyn TxnSequencer,
        session: i64,
    ) {
        if sequencer.logs_resumes() && !bugs::on(PlantedBug::ResumeUnlogged) {
            self.make_resume(cx, sequencer, session);
        }
    }

    /// Logs a transaction that has no effect on either zk-agent or ZooKeeper. It is encoded as the
    /// resume of a nonexistent session.
    pub fn log_no_op(&mut self, cx: &mut StepContext, sequencer: &mut dyn TxnSequencer) {
        self.make_resume(cx, sequencer, 0);
    }

    fn make_resume(
        &mut self,
        cx: &mut StepContext,
        sequencer: &mut dyn TxnSequencer,
        session: i64,
    ) {
        let header = RequestHeader { xid: RESUME_XID, op: Op::ERROR };
        let write = WriteRequest::new(UnappliedWrite::new(None, header, cx.now), session);
        let result =
            self.make_txn(cx, sequencer, write, |_, _| PrepareOutcome::Error(Code::SESSION_MOVED));
        result.expect("a resume always produces a transaction");
    }

    /// Returns the error for a write whose session has ended or moved to another server.
    ///
    /// `learner` is the server that forwarded the write, if any. `may_be_local` is called only if
    /// the session is unknown here.
    pub fn session_error(
        &mut self,
        session: i64,
        learner: Option<PeerId>,
        may_be_local: impl FnOnce() -> bool,
    ) -> Option<Code> {
        let Some(entry) = self.sessions.find_mut(session) else {
            // A quorum may have committed the session before this server has applied it.
            let known = may_be_local() || self.pending.opens_session(session);
            return (!known).then_some(Code::SESSION_EXPIRED);
        };
        if refuses_writes(entry) {
            return Some(Code::SESSION_EXPIRED);
        }
        if entry.is_unclaimed() {
            entry.learner = learner;
        }
        (entry.learner != learner).then_some(Code::SESSION_MOVED)
    }

    /// Creates, logs and proposes a transaction with the next zxid.
    ///
    /// # Errors
    /// Returns the request, without consuming a zxid, if `body` produces no transaction.
    pub(super) fn make_txn(
        &mut self,
        cx: &mut StepContext,
        sequencer: &mut dyn TxnSequencer,
        write: WriteRequest<'_>,
        body: impl FnOnce(&mut TxnPreparer<'_>, &mut Vec<u8>) -> PrepareOutcome,
    ) -> Result<(), UnappliedWrite> {
        let WriteRequest { request, session, ids, ephemeral_error } = write;
        let next_epoch = sequencer.next_epoch();
        let has_zookeeper_member = sequencer.has_zookeeper_member();
        let zxid = self.next_zxid(sequencer.txn_role(), next_epoch);

        let out = &mut cx.effects.bytes;
        let time_ms = cx.now.wall_ms;
        let start = out.len();
        let bytes_max = txn_bytes_max(cx.config, has_zookeeper_member);
        let header = TxnHeader { session, cxid: request.xid, zxid, time_ms, op: request.op };
        header.encode(out);

        // Assume that every pending byte is added to the tree, and that every two changes are one
        // create.
        let pending = weight::of(self.outstanding.len() as u64 / 2, self.pending.bytes() as u64);
        let mut preparer = TxnPreparer {
            end_max: start + bytes_max,
            is_too_large: false,
            permissions: PermissionCache::default(),
            available_bytes: cx.config.tree_bytes_max.saturating_sub(self.tree.weight() + pending),
            added_bytes: 0,
            digest: self.outstanding.digest(&self.tree),
            config: cx.config,
            tree: self.tree.expect_mut(),
            outstanding: &mut self.outstanding,
            ids,
            session,
            zxid,
            time_ms,
            soft_quota: false,
            trouble: None,
            quota_refusals: &mut cx.metrics.quota_refusals,
            ephemeral_error,
            has_zookeeper_member,
            hides_create2: request.op == Op::MULTI && sequencer.hides_create2(cx.config),
        };

        let prepared = body(&mut preparer, out);
        let TxnPreparer { digest, soft_quota, is_too_large, trouble, .. } = preparer;
        match prepared {
            PrepareOutcome::Nothing => {
                out.truncate(start);
                return Err(request);
            }
            PrepareOutcome::Error(code) => {
                out.truncate(start + TxnHeader::BYTES);
                TxnHeader::set_op(out, Op::ERROR);
                out.put_int(code.0);
            }
            PrepareOutcome::Body { digest: allows_digest } => {
                self.outstanding.set_digest(digest);
                if allows_digest && cx.config.digest_enabled {
                    encode_digest(out, digest);
                    self.authors.encode(cx.config, ids, has_zookeeper_member, out);
                }
            }
        }

        let txn = start..out.len();
        self.enqueue(zxid, request, &out[start..]);
        if soft_quota {
            cx.log(LogLevel::Warn, format!("{SOFT_QUOTA} is exceeded"));
        }
        if let Some(trouble) = trouble {
            let (kind, path) = *trouble;
            let path = Some(path.as_str()).filter(|path| !path.is_empty());
            cx.note_trouble(kind, TroubleExample::of_request(path, ids));
        }
        if is_too_large {
            self.warn_of_size(cx, session, bytes_max);
        }
        if next_epoch.is_none() {
            cx.push(Effect::Append { zxid, txn: txn.clone() });
            sequencer.propose(cx, zxid, txn);
        }
        Ok(())
    }

    #[inline]
    fn next_zxid(&self, role: TxnRole, next_epoch: Option<Zxid>) -> Zxid {
        assert!(
            matches!(role, TxnRole::Standalone | TxnRole::Leading),
            "a server in the role {role:?} must not create transactions"
        );
        let last = next_epoch.map_or(self.logged, |first| self.logged.max(first));
        last.next().expect("a server never reaches 2^63 transactions")
    }

    #[cold]
    fn warn_of_size(&mut self, cx: &mut StepContext, session: i64, bytes_max: usize) {
        if self.size_warnings.try_acquire(cx.now, WARNING_INTERVAL_MS) {
            let reason = "the transaction would be too large; split the multi, or use shorter ACLs";
            let line = format!("session={session:#x} txn_bytes_max={bytes_max} reason={reason:?}");
            cx.log(LogLevel::Warn, format!("session: write_refused {line}"));
        }
    }
}

/// Returns the maximum transaction size. A transaction can be larger than its request because
/// sequence numbers are appended and `auth` ACL entries are expanded.
#[inline]
pub(super) fn txn_bytes_max(config: &Config, is_mixed: bool) -> usize {
    if bugs::on(PlantedBug::TxnUnbounded) {
        return usize::MAX / 2;
    }
    if is_mixed {
        return zookeeper_txn_bytes_max(config.zookeeper_request_bytes_max);
    }
    let limit = TXN_BYTES_MIN.max(2 * config.request_bytes_max);
    if config.ensemble.is_some() { limit.min(packet::DATA_BYTES_MAX) } else { limit }
}

/// Returns the largest transaction for ZooKeeper members with the given `jute.maxbuffer`.
///
/// By default, they accept packets of twice that size. Members with a raised limit may have a tuned
/// `jute.maxbuffer.extrasize` too, so only the minimum is assumed for larger packets.
fn zookeeper_txn_bytes_max(request_bytes_max: usize) -> usize {
    let by_default = 2 * (request_bytes_max.min(ZOOKEEPER_REQUEST_BYTES_MAX) - SPARE_BYTES);
    let guaranteed = request_bytes_max + ZOOKEEPER_EXTRA_BYTES_MIN - SPARE_BYTES;
    by_default.max(guaranteed).min(packet::DATA_BYTES_MAX)
}

fn refuses_writes(session: &SessionEntry) -> bool {
    session.closing && !bugs::on(PlantedBug::Zk1208)
}
