//! Applies committed transactions and answers the writes and syncs that were waiting for them.

use zk_wire::header::{ReplyHeader, RequestHeader};
use zk_wire::{Code, Op, Writer, Zxid};

use super::ClientManager;
use super::upstream::ClientEventContext;
use crate::bugs::{self, PlantedBug};
use crate::conn::{ClientConn, ConnPhase, QueuedRequest, op_abbreviation};
use crate::ids::{ClientHandle, ConnId};
use crate::metrics::{MULTI_PATHS_MAX, SlowWrite, WriteSampler};
use crate::pending::UnappliedWrite;
use crate::replica::context::StepContext;
use crate::replica::pipeline::{CommitPipeline, TxnRole};
use crate::session::table::ENDING_TIMEOUT_MS;
use crate::txn::{Txn, TxnBody};

impl ClientManager {
    /// Applies the committed transactions. Returns false if no transaction was pending.
    pub fn apply_committed(&mut self, server: &mut ClientEventContext) -> bool {
        let Some(mut batch) = server.pipeline.begin_batch(server.cx, server.upstream.txn_role())
        else {
            return false;
        };
        let mut role = server.upstream.txn_role();
        let mut body = std::mem::take(&mut self.scratch);
        let is_held = self.are_held();
        if is_held && role == TxnRole::CatchingUp {
            role = TxnRole::Rejoining;
        }

        // New sessions are opened after the batch, because their parked requests may create
        // transactions.
        let mut created = Vec::new();
        while let Some(pending) = server.pipeline.next_in_batch(&mut batch) {
            let bytes = &batch.bytes[pending.bytes];
            let mut request = pending.request;
            let txn = Txn::decode(bytes).expect("a transaction is validated before it is logged");
            let session = txn.header.session;
            let zxid = pending.zxid;
            if role != TxnRole::Standalone {
                request = self.find_request(server, &txn, bytes, request);
            }

            body.clear();
            let code = server.pipeline.apply(server.cx, role, &txn, &request, self, &mut body);
            record_metrics(server.cx, role, &txn, &request);
            self.write_window.on_applied(txn.header.op, bytes.len(), txn.header.time_ms);

            match txn.body {
                TxnBody::CreateSession(_)
                    if self.end_upgrade(server.cx, server.pipeline, session) => {}
                TxnBody::CreateSession(ENDING_TIMEOUT_MS) => {
                    self.on_session_ending(server.cx, server.pipeline, &request, session);
                }
                TxnBody::Multi(ref list) if request.op == Op::RESTORE_ZNODE => {
                    // restoreZnode has the same reply format as create.
                    body.clear();
                    let path = list.first().and_then(|(_, create)| first_path(create));
                    body.put_string(path.unwrap_or(""));
                    self.reply(server.cx, server.pipeline, &request, zxid, code, &body);
                }
                _ if request.op == Op::CREATE_SESSION => {
                    created.extend(request.client.zip(server.pipeline.sessions().slot(session)));
                    self.stats.record_reply(server.cx.now, request.arrived_ms);
                }
                TxnBody::Error(_) if is_held && txn.is_resume() && request.client.is_none() => {
                    self.on_resume_applied(server.cx, server.pipeline, session);
                }
                TxnBody::Error(_) => {
                    let code = request.refused.unwrap_or(code);
                    self.reply(server.cx, server.pipeline, &request, zxid, code, &body);
                }
                _ => self.reply(server.cx, server.pipeline, &request, zxid, code, &body),
            }

            if matches!(txn.body, TxnBody::CloseSession(_)) {
                self.on_session_ended(server, session);
            }
            if role.forwards() {
                self.answer_refused(server);
            }
        }

        server.pipeline.end_batch(batch);
        self.write_window.adjust();
        self.scratch = body;
        for (client, slot) in created {
            self.on_session_created(server, client, slot);
        }
        self.release_syncs(server);
        true
    }

    /// Returns the request for a transaction that a member is about to apply, and answers the
    /// syncs that precede it.
    ///
    /// This is the forwarded write with the same session and xid if there is one, or else
    /// `proposed`.
    #[inline]
    fn find_request(
        &mut self,
        server: &mut ClientEventContext,
        txn: &Txn<'_>,
        bytes: &[u8],
        proposed: UnappliedWrite,
    ) -> UnappliedWrite {
        let mut forwarded = server.upstream.on_applying(&txn.header, bytes);
        if self.are_held() {
            forwarded = self.take_held_write(&txn.header).or(forwarded);
        }
        if let Some(request) = &forwarded {
            self.close_if_overtaken(server.cx, server.pipeline, request, &txn.body);
        }
        let request = forwarded.unwrap_or(proposed);
        self.confirm_earlier_syncs(server.cx, server.pipeline, request.client);
        request
    }

    /// Closes a connection if its earlier syncs cannot safely be treated as confirmed.
    ///
    /// A transaction that ends a connection may come from another connection of the same session
    /// that used the same xid. It may then be older than the syncs that precede `request`, so it
    /// does not confirm them. Unless the leader has already confirmed all of those syncs, the
    /// connection is closed without answering them.
    fn close_if_overtaken(
        &mut self,
        cx: &mut StepContext,
        pipeline: &CommitPipeline,
        request: &UnappliedWrite,
        body: &TxnBody<'_>,
    ) {
        let Some(conn) = request.client.and_then(|client| self.conns.find_client(client)) else {
            return;
        };
        let ends_connection =
            conn.has_moved || request.op == Op::CLOSE_SESSION || has_lost_session(body);
        if !ends_connection || bugs::on(PlantedBug::SyncOfAnother) {
            return;
        }

        let earlier =
            conn.waiting.iter().take_while(|waiting| !matches!(waiting, QueuedRequest::Write));
        let Some(last_sync) = earlier
            .filter(|waiting| matches!(waiting, QueuedRequest::Sync(..)))
            .count()
            .checked_sub(1)
        else {
            return;
        };
        let due = self.confirmed_syncs.iter().take_while(|(zxid, _)| *zxid <= pipeline.applied());
        let mut own_syncs = due.filter(|(_, client)| *client == conn.client);
        if own_syncs.nth(conn.syncs_passed as usize + last_sync).is_none() {
            let id = conn.client.conn;
            self.close(cx, id);
        }
    }

    /// Answers a connection's oldest write with an error that has no transaction.
    pub(super) fn fail_unlogged(
        &mut self,
        server: &mut ClientEventContext,
        id: ConnId,
        request: &UnappliedWrite,
        code: Code,
    ) {
        if let Some(audited) = &request.audited {
            server.cx.effects.audit(audited.entries(self.conns[id].session, None));
        }
        record_write_metrics(server.cx, None, &TxnBody::Error(code), request);
        let zxid = server.pipeline.applied();
        self.reply(server.cx, server.pipeline, request, zxid, code, &[]);
    }

    /// Answers a write, and then the reads that waited for it.
    fn reply(
        &mut self,
        cx: &mut StepContext,
        pipeline: &CommitPipeline,
        request: &UnappliedWrite,
        zxid: Zxid,
        code: Code,
        body: &[u8],
    ) {
        self.write_window.on_answered(request, cx.now.mono_ms);
        let conn = request.client.and_then(|client| self.conns.find_client(client));
        let Some(conn) = conn.filter(|conn| conn.phase == ConnPhase::Open) else { return };
        let id = conn.client.conn;
        let first = conn.waiting.pop_front();
        assert!(
            matches!(first, Some(QueuedRequest::Write)),
            "expected a write at the head of the queue, found {first:?}"
        );
        conn.outstanding -= u32::from(request.xid > 0);
        if code == Code::SESSION_MOVED || conn.has_moved && request.op != Op::CLOSE_SESSION {
            // The client is already connected to another server, and needs no reply.
            self.close(cx, id);
            return;
        }

        // ZooKeeper's `cons` command shows no operation name for a failed write.
        let op = if code == Code::OK { op_abbreviation(request.op) } else { "NA" };
        let header = ReplyHeader { xid: request.xid, zxid, code };
        self.send_reply(cx, id, header, body, (op, request.arrived_ms));
        self.drain(cx, pipeline, id);
    }

    /// Handles the start of a session close that takes several transactions.
    ///
    /// The connection stays open only if it requested the close. It gets its reply after the last
    /// transaction.
    #[cold]
    fn on_session_ending(
        &mut self,
        cx: &mut StepContext,
        pipeline: &CommitPipeline,
        request: &UnappliedWrite,
        session: i64,
    ) {
        let owner = pipeline.sessions().find(session).and_then(|entry| entry.owner);
        let Some(&ClientConn { client, phase, .. }) = owner.and_then(|id| self.conns.get(id))
        else {
            return;
        };
        if phase == ConnPhase::Open
            && (request.client, request.op) == (Some(client), Op::CLOSE_SESSION)
        {
            self.drop_requests(client.conn, ConnPhase::Ending);
            let header = RequestHeader { xid: request.xid, op: request.op };
            self.conns[client.conn].waiting.push_back(QueuedRequest::Refused(header, Code::OK));
        } else if phase != ConnPhase::Ending {
            self.close(cx, client.conn);
        }
    }

    fn on_session_ended(&mut self, server: &mut ClientEventContext, session: i64) {
        if self.uses_local_sessions(server.cx.config)
            && server.upstream.txn_role() != TxnRole::CatchingUp
        {
            self.locals.record_ended(session);
        }
        let Some(ended) = server.pipeline.sessions_mut().remove(session) else { return };
        if let Some(id) = ended.owner {
            if let Some(conn) =
                self.conns.get_mut(id).filter(|conn| conn.phase == ConnPhase::Ending)
            {
                conn.phase = ConnPhase::Open;
                self.drain(server.cx, server.pipeline, id);
            }
            self.close(server.cx, id);
        }
        server.upstream.on_session_ended(server.cx, session, &ended.waiting_learners);
    }

    /// Answers the writes that a ZooKeeper leader refused without assigning them a new zxid.
    pub fn answer_refused(&mut self, server: &mut ClientEventContext) {
        while let Some((request, zxid, code)) =
            server.upstream.next_refused(server.pipeline.applied())
        {
            self.close_if_overtaken(server.cx, server.pipeline, &request, &TxnBody::Error(code));
            self.confirm_earlier_syncs(server.cx, server.pipeline, request.client);
            self.reply(server.cx, server.pipeline, &request, zxid, code, &[]);
        }
    }

    /// Answers the syncs that this leader's quorum has confirmed.
    ///
    /// Handshakes are left to [`ClientManager::release_syncs`], because their parked requests may
    /// include further syncs.
    pub fn answer_synced(&mut self, server: &mut ClientEventContext) {
        while let Some(client) = server.upstream.next_synced(server.cx, server.pipeline) {
            match self.conns.find_client(client).map(|conn| conn.phase) {
                Some(ConnPhase::Opening) => self.confirmed_syncs.push_back((Zxid::ZERO, client)),
                _ if self.are_reads_postponed() => {
                    self.confirmed_syncs.push_back((Zxid::ZERO, client));
                }
                _ => self.finish_sync(server, client),
            }
        }
    }

    /// Handles the leader's confirmation of a sync. The client is answered once everything
    /// committed so far has been applied.
    pub fn on_sync_confirmed(&mut self, server: &mut ClientEventContext, client: ClientHandle) {
        let is_early = bugs::on(PlantedBug::ReadUnapplied) && server.cx.config.linearizable_reads;
        let zxid = if is_early { Zxid::ZERO } else { server.pipeline.committed() };
        self.confirmed_syncs.push_back((zxid, client));
        self.release_syncs(server);
    }

    /// Answers the confirmed syncs and handshakes whose transactions have been applied.
    pub fn release_syncs(&mut self, server: &mut ClientEventContext) {
        while let Some(&(zxid, client)) = self.confirmed_syncs.front()
            && zxid <= server.pipeline.applied()
            && !self.are_reads_postponed()
        {
            self.confirmed_syncs.pop_front();
            match self.conns.find_client(client).map(|conn| conn.phase) {
                Some(ConnPhase::Opening) => self.on_session_ready(server, client.conn),
                _ => self.finish_sync(server, client),
            }
        }
    }

    fn finish_sync(&mut self, server: &mut ClientEventContext, client: ClientHandle) {
        let Some(conn) = self.conns.find_client(client) else { return };
        if conn.syncs_passed > 0 {
            conn.syncs_passed -= 1;
            return;
        }
        if let Some(create) = conn.deferred_create.take() {
            self.decide_create(server, client.conn, *create);
            return;
        }
        // Only the oldest unconfirmed sync is affected.
        for waiting in &mut conn.waiting {
            if waiting.confirm() {
                break;
            }
        }
        if server.cx.config.linearizable_reads {
            self.answer_confirmed_reads(server, client.conn);
        } else {
            self.drain(server.cx, server.pipeline, client.conn);
        }
    }

    /// Answers the syncs that precede a write which is about to be applied.
    ///
    /// A quorum acknowledged the write after those syncs arrived, which implicitly confirms them.
    /// The syncs and any reads between them must be answered now, before the write becomes visible.
    fn confirm_earlier_syncs(
        &mut self,
        cx: &mut StepContext,
        pipeline: &CommitPipeline,
        client: Option<ClientHandle>,
    ) {
        let Some(conn) = client.and_then(|client| self.conns.find_client(client)) else { return };
        let earlier =
            conn.waiting.iter_mut().take_while(|waiting| !matches!(waiting, QueuedRequest::Write));
        let passed: u32 = earlier.map(|waiting| u32::from(waiting.confirm())).sum();
        if passed > 0 {
            conn.syncs_passed += passed;
            let id = conn.client.conn;
            self.drain(cx, pipeline, id);
        }
    }
}

/// Returns whether a transaction shows that its session has moved, ended or started to end.
fn has_lost_session(body: &TxnBody<'_>) -> bool {
    match body {
        TxnBody::Multi(list) => list.iter().any(|(_, body)| has_lost_session(body)),
        TxnBody::Error(code) => matches!(*code, Code::SESSION_MOVED | Code::SESSION_EXPIRED),
        _ => matches!(body, TxnBody::CreateSession(ENDING_TIMEOUT_MS)),
    }
}

/// Records the metrics for a newly applied transaction and the write that produced it.
#[inline]
fn record_metrics(cx: &mut StepContext, role: TxnRole, txn: &Txn<'_>, request: &UnappliedWrite) {
    if !role.is_catching_up() {
        cx.metrics.propagation_ms.add(cx.now.wall_ms.saturating_sub(txn.header.time_ms));
    }
    record_write_metrics(cx, Some(txn.header.zxid), &txn.body, request);
}

/// Records the latency and size of a write, if its client is connected to this server.
#[inline(always)]
fn record_write_metrics(
    cx: &mut StepContext,
    zxid: Option<Zxid>,
    body: &TxnBody<'_>,
    request: &UnappliedWrite,
) {
    let Some(client) = request.client else { return };
    let &UnappliedWrite { op, arrived_ms, .. } = request;
    cx.metrics.write_ms.add(cx.now.mono_ms - arrived_ms);
    if cx.metrics.written.is_due() {
        record_written_bytes(&mut cx.metrics.written, body);
    }
    if cx.config.slow_request_ms.is_some_and(|ms| cx.now.mono_ms - arrived_ms >= ms) {
        let write = SlowWrite { conn: client.conn, op, zxid, arrived_ms };
        cx.metrics.add_slow(write, first_path(body).unwrap_or(""));
    }
}

/// Records the bytes written to each path. As in ZooKeeper, ACL changes are not counted.
#[cold]
fn record_written_bytes(written: &mut WriteSampler, body: &TxnBody<'_>) {
    match body {
        TxnBody::Create(txn) => written.add(&txn.path, txn.data.map_or(0, <[u8]>::len)),
        TxnBody::SetData(path, data, _) => written.add(path, data.map_or(0, <[u8]>::len)),
        TxnBody::Delete(path) => written.add(path, 0),
        TxnBody::Multi(list) if !list.iter().any(|(_, body)| matches!(body, TxnBody::Error(_))) => {
            for (_, body) in list.iter().take(MULTI_PATHS_MAX) {
                record_written_bytes(written, body);
            }
        }
        _ => {}
    }
}

fn first_path<'b>(body: &'b TxnBody<'_>) -> Option<&'b str> {
    match body {
        TxnBody::Create(txn) => Some(&txn.path),
        TxnBody::Delete(path) | TxnBody::SetData(path, ..) | TxnBody::SetAcl(path, ..) => {
            Some(path)
        }
        TxnBody::Multi(list) => list.iter().find_map(|(_, body)| first_path(body)),
        _ => None,
    }
}
