//! Answers a create of an existing znode as a linearizable read, without a transaction.
//!
//! ```text
//! would fail here --> deferred --the sync is confirmed, and it would still fail--> NODEEXISTS
//!                        +-------any other result, a later write, or a hold------> ordinary write
//! ```
//!
//! No other server knows about a deferred create, so submitting it is the same as if it had arrived
//! late. It must always be submitted before the next write of its connection.

use zk_wire::jute::Reader;
use zk_wire::{Code, Op};

use super::ClientManager;
use super::forwarded::ForwardedWrites;
use super::request::RequestFrame;
use super::upstream::ClientEventContext;
use super::write::unapplied_write;
use crate::bugs::{self, PlantedBug};
use crate::conn::{ClientConn, DeferredCreate, QueuedRequest, SessionScope};
use crate::ids::ConnId;
use crate::replica::pipeline::{TxnRole, WriteRequest};

/// A larger create is submitted as an ordinary write. This limits the copy that a connection keeps,
/// and leaves the checks for oversized writes to the leader.
const BODY_BYTES_MAX: usize = 64 << 10;

impl ClientManager {
    /// Defers a write if it is a single create that is expected to fail with `NODEEXISTS`.
    ///
    /// Returns false if the caller must submit the write. The connection then has no deferred
    /// create that the write could overtake.
    #[inline(always)]
    pub(super) fn try_defer_create(
        &mut self,
        server: &mut ClientEventContext,
        id: ConnId,
        frame: &RequestFrame<'_>,
    ) -> bool {
        let conn = &mut self.conns[id];
        if !conn.waiting.is_empty() {
            conn.is_pipelining = true;
            if conn.deferred_create.is_some() && !bugs::on(PlantedBug::CreateOvertaken) {
                self.stop_deferring(server, id);
            }
            return false;
        }

        // After one pipeline, this write probably begins the next, and a sync would be wasted.
        let was_pipelining = std::mem::take(&mut conn.is_pipelining);
        !was_pipelining
            && matches!(
                frame.header.op,
                Op::CREATE | Op::CREATE2 | Op::CREATE_CONTAINER | Op::CREATE_TTL
            )
            && server.pipeline.is_path_taken(frame.body.clone())
            && self.defer_if_failing(server, id, frame)
    }

    #[inline(never)]
    fn defer_if_failing(
        &mut self,
        server: &mut ClientEventContext,
        id: ConnId,
        frame: &RequestFrame<'_>,
    ) -> bool {
        let conn = &mut self.conns[id];
        let body = frame.body.rest();
        let identity_count = conn.ids.len();
        let role = server.upstream.txn_role();
        let is_eligible = !server.cx.config.logs_failed_creates
            && (!role.forwards() || server.upstream.leader_runs_agent())
            && conn.scope == SessionScope::Global
            && conn.throttled == 0
            && body.len() <= BODY_BYTES_MAX;
        if !is_eligible || !fails_as_existing(server, conn, identity_count, frame.header.op, body) {
            return false;
        }

        let request = unapplied_write(server.cx, conn, frame);
        conn.note_write(body.len());
        conn.waiting.push_back(QueuedRequest::Write);
        if role == TxnRole::Standalone || bugs::on(PlantedBug::CreateFailsUnsynced) {
            self.fail_unlogged(server, id, &request, Code::NODE_EXISTS);
            return true;
        }

        let create = DeferredCreate { request, identity_count, body: body.into() };
        conn.deferred_create = Some(Box::new(create));
        self.begin_own_sync(server, id);
        true
    }

    /// Answers or submits a deferred create after its sync has been confirmed.
    pub(super) fn decide_create(
        &mut self,
        server: &mut ClientEventContext,
        id: ConnId,
        create: DeferredCreate,
    ) {
        let conn = &self.conns[id];
        if !server.pipeline.has_disk_space() {
            self.fail_unlogged(server, id, &create.request, Code::SYSTEM_ERROR);
        } else if fails_as_existing(
            server,
            conn,
            create.identity_count,
            create.request.op,
            &create.body,
        ) {
            self.fail_unlogged(server, id, &create.request, Code::NODE_EXISTS);
        } else {
            self.submit_create(server, id, create);
        }
    }

    /// Submits a connection's deferred create without waiting for its sync.
    #[cold]
    fn stop_deferring(&mut self, server: &mut ClientEventContext, id: ConnId) {
        let conn = &mut self.conns[id];
        if let Some(create) = conn.deferred_create.take() {
            conn.syncs_passed += 1;
            self.submit_create(server, id, *create);
        }
    }

    fn submit_create(&self, server: &mut ClientEventContext, id: ConnId, create: DeferredCreate) {
        let DeferredCreate { request, identity_count, body } = create;
        let session = self.conns[id].session;
        let ids = &self.conns[id].ids[..identity_count];
        if server.upstream.txn_role().forwards() {
            server.upstream.forward(server.cx, request, session, ids, &body);
            return;
        }

        let write = WriteRequest { request, session, ids, ephemeral_error: None };
        self.prepare_write(server, write, Reader::new(&body))
            .expect("the create was decoded before it was deferred");
    }

    /// Adds a connection's deferred create to the writes that are sent when the hold ends, as if it
    /// had been forwarded and lost.
    pub(super) fn hold_deferred_create(&mut self, id: ConnId, unanswered: &mut ForwardedWrites) {
        let conn = &mut self.conns[id];
        if let Some(create) = conn.deferred_create.take() {
            let DeferredCreate { request, identity_count, body } = *create;
            unanswered.push(conn.session, request, identity_count, &body);
        }
    }
}

/// Returns whether this server's applied state answers a connection's create with `NODEEXISTS`.
fn fails_as_existing(
    server: &mut ClientEventContext,
    conn: &ClientConn,
    identity_count: usize,
    op: Op,
    body: &[u8],
) -> bool {
    if conn.has_moved || server.pipeline.session_error(conn.session, None, || false).is_some() {
        return false;
    }
    let ids = &conn.ids[..identity_count];
    let is_mixed = server.upstream.has_zookeeper_member();
    server.pipeline.create_finds_znode(server.cx.config, op, Reader::new(body), ids, is_mixed)
}
