//! Applies committed transactions to the tree and the session table in zxid order.

use std::borrow::Cow;

use zk_wire::multi::{encode_end, encode_error, encode_header};
use zk_wire::{Code, Op, Writer, Zxid};

use super::CommitPipeline;
use super::sequencer::TxnRole;
use crate::audit::AuditEntry;
use crate::bugs::{self, PlantedBug};
use crate::effect::{Effect, LogLevel};
use crate::load::replay;
use crate::log_events::DIGEST_MISMATCH;
use crate::pending::{PendingTxn, UnappliedWrite};
use crate::replica::context::StepContext;
use crate::session::table::{ENDING_TIMEOUT_MS, SessionEntry};
use crate::tree::{DataTree, ZnodePrefetcher};
use crate::txn::{Txn, TxnBody, TxnHeader};
use crate::zab::message::DigestComparison;

/// The interval, in zxids, at which the tree digest is recorded for the `hash` command.
const DIGEST_EVERY: i64 = 128;
/// The maximum number of recorded digests. The oldest is dropped first.
const DIGESTS_MAX: usize = 1024;

/// A change to a znode that can trigger watches.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ZnodeChange {
    Created,
    Deleted,
    DataChanged,
}

/// A listener that is notified of changes to the tree.
pub trait TreeListener {
    fn before_delete(&mut self, tree: &DataTree, path: &str);

    /// Reports a change immediately after it was made. `acl` is the index of the znode's ACL.
    fn fire(
        &mut self,
        cx: &mut StepContext,
        tree: &DataTree,
        zxid: Zxid,
        change: ZnodeChange,
        path: &str,
        acl: u32,
    );
}

/// The buffer of pending transactions, taken from the queue while the committed ones are applied.
/// No transaction can be created until the batch ends.
pub struct ApplyBatch {
    pub bytes: Vec<u8>,
    through: Zxid,
    /// The number of upcoming transactions whose znodes have already been prefetched.
    prefetched: usize,
}

impl CommitPipeline {
    /// Starts a batch of committed transactions. Returns `None` if no transaction is pending, or
    /// if the tree has been released.
    pub fn begin_batch(&mut self, cx: &StepContext, role: TxnRole) -> Option<ApplyBatch> {
        if self.pending.is_empty() || !self.has_tree() {
            return None;
        }
        let through = if self.committed <= self.durable {
            self.committed
        } else if matches!(role, TxnRole::Leading | TxnRole::Following)
            && !bugs::on(PlantedBug::WaitsForOwnDisk)
        {
            self.advance_past_disk(cx)
        } else {
            self.durable
        };
        Some(ApplyBatch { bytes: self.pending.take_bytes(), through, prefetched: 0 })
    }

    /// Removes the next transaction from the batch. The caller must apply it immediately.
    pub fn next_in_batch(&mut self, batch: &mut ApplyBatch) -> Option<PendingTxn> {
        if batch.prefetched == 0 {
            let mut warmer = ZnodePrefetcher::new(&self.tree);
            batch.prefetched = self.pending.prefetch(batch.through, &batch.bytes, &mut warmer);
            warmer.finish();
        }
        batch.prefetched = batch.prefetched.saturating_sub(1);
        self.pending.pop_through(batch.through)
    }

    pub fn end_batch(&mut self, batch: ApplyBatch) {
        self.pending.put_bytes(batch.bytes);
    }

    /// Applies a transaction, writes the reply body to `reply`, and returns the result code.
    pub fn apply(
        &mut self,
        cx: &mut StepContext,
        role: TxnRole,
        txn: &Txn<'_>,
        request: &UnappliedWrite,
        watchers: &mut impl TreeListener,
        reply: &mut Vec<u8>,
    ) -> Code {
        let header = &txn.header;
        let zxid = txn.header.zxid;
        let code = TxnApplier { pipeline: self, cx, role, header, request, watchers, reply }
            .apply_body(&txn.body);
        if cx.config.audit {
            self.audit(cx, role, txn, request);
        }
        self.tree.expect_mut().mark_applied(zxid);
        self.outstanding.remove_applied(zxid);

        if txn.digest.is_some_and(|digest| digest != self.tree.digest()) {
            assert!(
                role != TxnRole::Standalone,
                "the tree digest does not match transaction {zxid}"
            );
            if cx.config.digest_enabled {
                self.on_digest_mismatch(cx, role, zxid);
            }
        }
        if role == TxnRole::Following
            && cx.config.digest_enabled
            && let Some(digest) = txn.digest
            && zxid >= self.compare_from
            && !bugs::on(PlantedBug::WrongTreeReady)
        {
            self.comparison =
                DigestComparison { zxid, difference: self.tree.digest().wrapping_sub(digest) };
        }

        // While catching up, the tree may come from a fuzzy snapshot, so its digest is meaningless.
        if zxid.0 % DIGEST_EVERY == 0 && cx.config.digest_enabled && role != TxnRole::CatchingUp {
            if self.digests.len() == DIGESTS_MAX {
                self.digests.pop_front();
            }
            self.digests.push_back((zxid, self.tree.digest()));
        }
        code
    }

    #[cold]
    fn audit(&self, cx: &mut StepContext, role: TxnRole, txn: &Txn<'_>, request: &UnappliedWrite) {
        let TxnHeader { session, op, .. } = txn.header;
        if let Some(audited) = &request.audited {
            cx.effects.audit(audited.entries(session, Some(&txn.body)));
        }
        if role == TxnRole::Leading && op == Op::RECONFIG && session == 0 {
            cx.push(Effect::Audit(Box::new(AuditEntry::reconfig())));
        }

        let is_ending = |entry: &SessionEntry| entry.timeout_ms == ENDING_TIMEOUT_MS;
        if let TxnBody::Multi(list) = &txn.body
            && role != TxnRole::CatchingUp
            && self.sessions.find(session).is_some_and(is_ending)
        {
            for (_, body) in list {
                let TxnBody::Delete(path) = body else { continue };
                cx.push(Effect::Audit(Box::new(AuditEntry::ephemeral(session, path))));
            }
        }
    }

    /// Reports that this tree differs from the leader's. The server cannot tell which is correct.
    #[cold]
    fn on_digest_mismatch(&mut self, cx: &mut StepContext, role: TxnRole, zxid: Zxid) {
        cx.metrics.counts.mismatches += u64::from(!role.is_catching_up());
        if !role.is_catching_up() && !std::mem::replace(&mut self.mismatch_logged, true) {
            let line = format!(
                "{DIGEST_MISMATCH} zxid={zxid}: this server's tree differs from the leader's"
            );
            cx.log(LogLevel::Error, line);
        }
    }
}

/// The state needed to apply one transaction.
struct TxnApplier<'a, 'cx, W> {
    pipeline: &'a mut CommitPipeline,
    cx: &'a mut StepContext<'cx>,
    role: TxnRole,
    header: &'a TxnHeader,
    request: &'a UnappliedWrite,
    watchers: &'a mut W,
    reply: &'a mut Vec<u8>,
}

impl<W: TreeListener> TxnApplier<'_, '_, W> {
    fn apply_body(&mut self, body: &TxnBody<'_>) -> Code {
        let CommitPipeline { tree, sessions, closed_early, .. } = self.pipeline;
        match body {
            TxnBody::CreateSession(timeout_ms) => {
                let session = self.header.session;
                sessions.add(session, *timeout_ms);
                if closed_early.remove(&session) {
                    sessions.find_mut(session).expect("the session was just added").closing = true;
                }
            }
            TxnBody::Error(code) => return *code,
            _ if self.role == TxnRole::CatchingUp => {
                let tree = tree.expect_mut();
                tree.replaying = true;
                replay(tree, self.header, body);
                tree.replaying = false;
            }
            TxnBody::CloseSession(_) if keeps_ephemerals(self.role) => {}
            TxnBody::CloseSession(paths) => self.close_session(paths.as_deref()),
            TxnBody::Multi(list) => return self.apply_multi(list),
            TxnBody::Check(_) => {}
            TxnBody::Create(_)
            | TxnBody::Delete(_)
            | TxnBody::SetData(..)
            | TxnBody::SetAcl(..) => {
                if let Err(code) = self.apply_change(self.header.op, body) {
                    return self.skip(code);
                }
            }
        }
        Code::OK
    }

    /// Handles a transaction that cannot be applied to the tree.
    ///
    /// If this server prepared the transaction, that is a bug. If it came from the leader, the
    /// trees differ. The transaction is then skipped, as it is during log replay and on ZooKeeper
    /// learners, so that the same log always produces the same tree.
    #[cold]
    fn skip(&mut self, code: Code) -> Code {
        let zxid = self.header.zxid;
        assert!(
            self.role.forwards(),
            "transaction {zxid} was valid when it was prepared, but now fails with {code}"
        );
        self.pipeline.on_digest_mismatch(self.cx, self.role, zxid);
        code
    }

    fn apply_multi(&mut self, list: &[(Op, TxnBody<'_>)]) -> Code {
        let failed = has_failed(list);
        let conditional_creates =
            self.request.keeper.as_ref().map_or(&[][..], |multi| &multi.conditional_creates);
        for (position, (op, body)) in list.iter().enumerate() {
            match body {
                TxnBody::Error(code) => encode_error(self.reply, *code),
                _ if failed => encode_error(self.reply, Code::OK),
                TxnBody::Check(path) if conditional_creates.binary_search(&position).is_ok() => {
                    encode_header(self.reply, Op::CREATE.0, false, 0);
                    self.reply.put_string(path);
                }
                TxnBody::Check(_) => encode_header(self.reply, Op::CHECK.0, false, 0),
                _ => {
                    // Every create whose result has a stat is reported as create2.
                    let has_stat = matches!(*op, Op::CREATE_CONTAINER | Op::CREATE_TTL);
                    let start = self.reply.len();
                    let reply_op = if has_stat { Op::CREATE2 } else { *op };
                    encode_header(self.reply, reply_op.0, false, 0);
                    if let Err(code) = self.apply_change(*op, body) {
                        self.skip(code);
                        self.reply.truncate(start);
                        encode_error(self.reply, code);
                    }
                }
            }
        }
        encode_end(self.reply);

        // Only SESSIONMOVED is reported in the reply header. Other errors appear only in the body.
        let moved =
            |(_, body): &(Op, TxnBody<'_>)| matches!(body, TxnBody::Error(Code::SESSION_MOVED));
        if list.iter().any(moved) { Code::SESSION_MOVED } else { Code::OK }
    }

    fn apply_change(&mut self, op: Op, body: &TxnBody<'_>) -> Result<(), Code> {
        let tree = self.pipeline.tree.expect_mut();
        let &TxnHeader { session, zxid, time_ms, .. } = self.header;
        let (change, path, number) = match body {
            TxnBody::Create(txn) => {
                let number = tree.create(txn, session, zxid, time_ms)?;
                self.cx.metrics.counts.ttl_created += u64::from(op == Op::CREATE_TTL);
                self.reply.put_string(&txn.path);
                (ZnodeChange::Created, &txn.path, number)
            }
            TxnBody::SetData(path, data, version) => {
                let number = tree.set_data(path, *data, *version, zxid, time_ms)?;
                if op == Op::RECONFIG {
                    self.reply.put_buffer(*data);
                }
                (ZnodeChange::DataChanged, path, number)
            }
            TxnBody::Delete(path) => return self.delete(path),
            TxnBody::SetAcl(path, acl, version) => {
                let number = tree.set_acl(path, acl.bytes(), *version)?;
                tree.stat(number).encode(self.reply);
                return Ok(());
            }
            other => unreachable!("{other:?} is not a single change"),
        };

        if op != Op::CREATE {
            tree.stat(number).encode(self.reply);
        }
        self.watchers.fire(self.cx, tree, zxid, change, path, tree.node(number).acl);
        Ok(())
    }

    fn delete(&mut self, path: &str) -> Result<(), Code> {
        let tree = self.pipeline.tree.expect_mut();
        let zxid = self.header.zxid;
        self.watchers.before_delete(tree, path);
        let acl = tree.delete(path, zxid)?;
        self.watchers.fire(self.cx, tree, zxid, ZnodeChange::Deleted, path, acl);
        Ok(())
    }

    /// Deletes the session's ephemeral znodes. `listed` contains the paths recorded in the
    /// transaction, if it has any.
    fn close_session(&mut self, listed: Option<&[Cow<'_, str>]>) {
        for path in listed.unwrap_or(&[]) {
            self.delete_ephemeral(path);
        }
        for path in self.pipeline.tree.ephemerals_of(self.header.session) {
            if listed.is_some() {
                self.skip(Code::NOT_EMPTY);
            }
            self.delete_ephemeral(&path);
        }
    }

    fn delete_ephemeral(&mut self, path: &str) {
        if let Err(code) = self.delete(path) {
            self.skip(code);
        }
        if self.cx.config.audit {
            self.cx.push(Effect::Audit(Box::new(AuditEntry::ephemeral(self.header.session, path))));
        }
    }
}

fn has_failed(multi: &[(Op, TxnBody<'_>)]) -> bool {
    multi.iter().any(|(_, body)| matches!(body, TxnBody::Error(_)))
        && !bugs::on(PlantedBug::MultiInPart)
}

fn keeps_ephemerals(role: TxnRole) -> bool {
    bugs::on(PlantedBug::Zk2355) && role.forwards()
}
