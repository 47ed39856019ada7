//! Submits client writes and syncs to the local pipeline or, on a learner, to the leader.

use zk_wire::header::RequestHeader;
use zk_wire::jute::Reader;
use zk_wire::multi::{SubRequest, SubRequests};
use zk_wire::request::{CreateRequest, PathVersionRequest, SetAclRequest, SetDataRequest};
use zk_wire::{Code, Op, Writer};

use super::keeper::inspect_write;
use super::request::RequestFrame;
use super::upstream::{ClientEventContext, UpstreamRole};
use super::{ClientManager, write_window};
use crate::audit::AuditedRequest;
use crate::conn::{ClientConn, QueuedRequest};
use crate::ids::ConnId;
use crate::pending::UnappliedWrite;
use crate::replica::context::StepContext;
use crate::replica::pipeline::WriteRequest;
use crate::request::prepare::CONFIG_PATH;
use crate::request::tracked_membership::with_plaintext_addresses;
use crate::tree::quota;
use crate::zab::packet;

impl ClientManager {
    /// Submits a write immediately, even if earlier requests are waiting. The reply is still sent
    /// in request order.
    pub(super) fn write(
        &mut self,
        server: &mut ClientEventContext,
        id: ConnId,
        frame: RequestFrame<'_>,
    ) {
        let RequestFrame { header, body, .. } = frame.clone();
        let op = header.op;
        server.cx.metrics.counts.writes += 1;
        if !server.pipeline.has_disk_space() {
            self.refuse(server.cx, server.pipeline, id, header, Code::SYSTEM_ERROR);
            if op == Op::CLOSE_SESSION {
                self.close(server.cx, id);
            }
            return;
        }

        let mut keeper = None;
        if self.conns[id].is_keeper {
            match inspect_write(server.cx, id, &frame) {
                Ok(multi) => keeper = multi,
                Err(code) => {
                    self.refuse(server.cx, server.pipeline, id, header, code);
                    return;
                }
            }
        }
        if self.try_defer_create(server, id, &frame) {
            return;
        }

        let ephemeral_error = self.check_ephemerals(server, id, frame.clone());
        let conn = &self.conns[id];
        let ClientConn { session, ref ids, .. } = *conn;
        let mut request = unapplied_write(server.cx, conn, &frame);
        let bulk_cost = write_window::bulk_cost(conn, op, frame.bytes.len());
        request.bulk_cost = bulk_cost;
        request.keeper = keeper;

        let tracks_membership =
            op == Op::RECONFIG && conn.uses_tls && self.watches.get(id, CONFIG_PATH) != 0;
        let completed = if tracks_membership {
            with_plaintext_addresses(server.pipeline.tree(), body.clone())
        } else {
            None
        };
        let body = completed.as_deref().map_or(body, Reader::new);

        let rejected = if !server.upstream.txn_role().forwards() {
            let write = WriteRequest { request, session, ids, ephemeral_error };
            let malformed = self.prepare_write(server, write, body).err();
            malformed.map(|request| (request, Code::MARSHALLING_ERROR))
        } else if let Err(code) = check_for_leader(op, body.clone(), server.upstream) {
            Some((request, code))
        } else {
            // The leader reports an ephemeral create from a local session as an expired session, so
            // remember the error that the client should see.
            request.refused = ephemeral_error;
            server.upstream.forward(server.cx, request, session, ids, body.rest());
            self.conns[id].note_write(body.rest().len());
            None
        };

        let Some((request, code)) = rejected else {
            self.write_window.on_submitted(bulk_cost, server.cx.now.mono_ms);
            self.conns[id].waiting.push_back(QueuedRequest::Write);
            return;
        };
        if let Some(audited) = request.audited {
            server.cx.effects.audit(audited.entries(session, None));
        }
        self.refuse(server.cx, server.pipeline, id, header, code);
    }

    /// Submits the write of a local client to this server's pipeline. Returns the request as an
    /// error if its body is malformed.
    #[inline(always)]
    pub(super) fn prepare_write(
        &self,
        server: &mut ClientEventContext,
        write: WriteRequest<'_>,
        body: Reader<'_>,
    ) -> Result<(), UnappliedWrite> {
        let op = write.request.op;
        let refused =
            self.session_error(server.cx.config, server.pipeline, op, write.session, None);
        server.pipeline.write(server.cx, server.upstream, write, body, refused)
    }

    /// Submits a createSession transaction for the connection's session.
    pub(super) fn create_session(&self, server: &mut ClientEventContext, id: ConnId) {
        let ClientConn { client, session, timeout_ms, ref ids, .. } = self.conns[id];
        let header = RequestHeader { xid: 0, op: Op::CREATE_SESSION };
        let request = UnappliedWrite::new(Some(client), header, server.cx.now);
        if server.upstream.txn_role().forwards() {
            server.upstream.forward(server.cx, request, session, ids, &timeout_ms.to_be_bytes());
        } else {
            let write = WriteRequest::new(request, session);
            server.pipeline.create_session(server.cx, server.upstream, write, timeout_ms);
        }
    }

    /// Closes a session without sending a reply to any client.
    pub fn end_session(&mut self, server: &mut ClientEventContext, session: i64) {
        if let Some(owner) = self.locals.table.remove(session).and_then(|local| local.owner) {
            self.close(server.cx, owner);
        }

        let alive =
            server.pipeline.sessions().find(session).is_some_and(|session| !session.closing);
        if !alive || !self.are_served() || !server.pipeline.has_disk_space() {
            return;
        }
        if server.upstream.txn_role().forwards() {
            let header = RequestHeader { xid: 0, op: Op::CLOSE_SESSION };
            let request = UnappliedWrite::new(None, header, server.cx.now);
            server.upstream.forward(server.cx, request, session, &[], &[]);
        } else {
            server.pipeline.close_session(server.cx, server.upstream, session);
        }
    }

    /// Forwards a sync that this learner needs in order to serve a client.
    pub(super) fn forward_own_sync(&self, server: &mut ClientEventContext, id: ConnId) {
        let ClientConn { client, session, .. } = self.conns[id];
        let header = RequestHeader { xid: 0, op: Op::SYNC };
        let request = UnappliedWrite::new(Some(client), header, server.cx.now);
        let mut path = Vec::new();
        path.put_string("/");
        server.upstream.forward(server.cx, request, session, &[], &path);
    }

    /// Starts a sync that a member needs in order to answer a client's request.
    pub(super) fn begin_own_sync(&mut self, server: &mut ClientEventContext, id: ConnId) {
        if server.upstream.txn_role().forwards() {
            self.forward_own_sync(server, id);
        } else {
            server.upstream.begin_sync(server.cx, server.pipeline, self.conns[id].client);
            self.answer_synced(server);
        }
    }

    /// Starts a sync in an ensemble. The reply waits until a quorum has confirmed the leader.
    pub(super) fn sync(
        &mut self,
        server: &mut ClientEventContext,
        id: ConnId,
        frame: &RequestFrame<'_>,
    ) {
        let conn = &mut self.conns[id];
        conn.park_until_confirmed(frame.bytes, 0);
        if server.upstream.txn_role().forwards() {
            let request = UnappliedWrite::new(Some(conn.client), frame.header, server.cx.now);
            server.upstream.forward(server.cx, request, conn.session, &conn.ids, frame.body.rest());
        } else {
            server.upstream.begin_sync(server.cx, server.pipeline, conn.client);
            self.answer_synced(server);
        }
    }
}

/// Collects the details that are needed to answer and audit a client's write.
#[inline(always)]
pub(super) fn unapplied_write(
    cx: &StepContext,
    conn: &ClientConn,
    frame: &RequestFrame<'_>,
) -> UnappliedWrite {
    let mut request = UnappliedWrite::new(Some(conn.client), frame.header, cx.now);
    if cx.config.audit {
        // As in ZooKeeper, the server that the client is connected to writes the audit log.
        request.audited =
            AuditedRequest::from_request(request.op, frame.body.clone(), &conn.ids, conn.peer);
    }
    request
}

/// Checks that a write can safely be forwarded to the leader.
///
/// The write must fit into a packet, and the leader must support the operation. Two kinds of write
/// are also refused to protect ZooKeeper members. A malformed body makes a ZooKeeper leader propose
/// an error with an already committed zxid, after which it stops committing. Certain quota values
/// make ZooKeeper servers exit when they are committed.
pub(super) fn check_for_leader(
    op: Op,
    mut body: Reader<'_>,
    upstream: &dyn UpstreamRole,
) -> Result<(), Code> {
    let has_zookeeper_member = upstream.has_zookeeper_member();
    if body.rest().len() > packet::DATA_BYTES_MAX {
        return Err(Code::BAD_ARGUMENTS);
    }

    let check_quota = |path: Option<&str>, data: Option<&[u8]>| match path {
        Some(path) if has_zookeeper_member && quota::crashes_zookeeper(path, data) => {
            Err(Code::BAD_ARGUMENTS)
        }
        _ => Ok(()),
    };
    let check_create =
        |request: CreateRequest<'_>| check_quota(request.path.as_deref(), request.data);
    let check_set_data =
        |request: SetDataRequest<'_>| check_quota(request.path.as_deref(), request.data);

    let reader = &mut body;
    let checked = match op {
        Op::CREATE | Op::CREATE2 | Op::CREATE_CONTAINER => {
            CreateRequest::decode(reader).map(check_create)
        }
        Op::CREATE_TTL => CreateRequest::decode_ttl(reader).map(check_create),
        Op::RESTORE_ZNODE if !upstream.leader_runs_agent() => {
            return Err(Code::UNIMPLEMENTED);
        }
        Op::DELETE => PathVersionRequest::decode(reader).map(|_| Ok(())),
        Op::SET_DATA => SetDataRequest::decode(reader).map(check_set_data),
        Op::SET_ACL => SetAclRequest::decode(reader).map(|_| Ok(())),
        Op::MULTI if has_zookeeper_member => {
            let mut requests = SubRequests::new(body);
            // A malformed multi is harmless because its error transaction gets a new zxid.
            while let Ok(Some(request)) = requests.read_next() {
                match request {
                    SubRequest::Create(_, request) => check_create(request)?,
                    SubRequest::SetData(request) => check_set_data(request)?,
                    _ => {}
                }
            }
            return Ok(());
        }
        _ => return Ok(()),
    };
    checked.unwrap_or(Err(Code::MARSHALLING_ERROR))
}
