//! Has committed txns applied, and answers the writes and syncs that waited for them.

use zk_wire::header::{ReplyHeader, RequestHeader};
use zk_wire::{Code, Op, Writer, Zxid};

use super::Clients;
use super::upstream::ServerContext;
use crate::bugs::{self, Bug};
use crate::conn::{Conn, Phase, Waiting, letters};
use crate::ids::Client;
use crate::measures::{MULTI_PATHS_MAX, SlowWrite, Written};
use crate::pending::Request;
use crate::replica::cx::Cx;
use crate::replica::pipeline::{Duty, Pipeline};
use crate::session::table::ENDING_TIMEOUT_MS;
use crate::txn::{Body, Txn};

impl Clients {
    /// Applies the committed txns. Returns false if no txn was pending.
    pub fn apply_committed(&mut self, server: &mut ServerContext) -> bool {
        let Some(mut batch) = server.pipeline.begin_batch(server.cx, server.upstream.duty()) else {
            return false;
        };
        let mut duty = server.upstream.duty();
        let mut body = std::mem::take(&mut self.scratch);
        let is_held = self.are_held();
        if is_held && duty == Duty::CatchesUp {
            duty = Duty::Rejoins;
        }

        // The requests that these clients have sent meanwhile may make txns, so they wait for the end.
        let mut created = Vec::new();
        while let Some(pending) = server.pipeline.next_of(&mut batch) {
            let bytes = &batch.bytes[pending.bytes];
            let mut request = pending.request;
            let txn = Txn::decode(bytes).expect("a txn is checked before it is logged");
            let session = txn.header.session;
            let zxid = pending.zxid;
            if duty != Duty::Standalone {
                request = self.request_of(server, &txn, bytes, request);
            }

            body.clear();
            let code = server.pipeline.apply(server.cx, duty, &txn, &request, self, &mut body);
            record_metrics(server.cx, duty, &txn, &request);

            match txn.body {
                Body::CreateSession(_) if self.end_upgrade(server.cx, server.pipeline, session) => {
                }
                Body::CreateSession(ENDING_TIMEOUT_MS) => {
                    self.on_session_ending(server.cx, server.pipeline, &request, session);
                }
                Body::Multi(ref list) if request.op == Op::RESTORE_ZNODE => {
                    // The reply is that of a create.
                    body.clear();
                    let path = list.first().and_then(|(_, create)| first_path(create));
                    body.put_string(path.unwrap_or(""));
                    self.reply(server.cx, server.pipeline, &request, zxid, code, &body);
                }
                _ if request.op == Op::CREATE_SESSION => {
                    created.extend(request.client.zip(server.pipeline.sessions().slot(session)));
                    self.stats.answered(server.cx.now, request.arrived_ms);
                }
                Body::Error(_) if is_held && txn.is_resume() && request.client.is_none() => {
                    self.on_resume_applied(server.cx, server.pipeline, session);
                }
                Body::Error(_) => {
                    let code = request.refused.unwrap_or(code);
                    self.reply(server.cx, server.pipeline, &request, zxid, code, &body);
                }
                _ => self.reply(server.cx, server.pipeline, &request, zxid, code, &body),
            }

            if matches!(txn.body, Body::CloseSession(_)) {
                self.on_session_ended(server, session);
            }
            if duty.forwards() {
                self.answer_refused(server);
            }
        }

        server.pipeline.end_batch(batch);
        self.scratch = body;
        for (client, slot) in created {
            self.on_session_created(server, client, slot);
        }
        self.release_syncs(server);
        true
    }

    /// The request of a txn that is about to be applied in an ensemble: a forwarded one with its session and xid,
    /// or else the one that it was `proposed` with. The syncs before that request are answered.
    #[inline]
    fn request_of(
        &mut self,
        server: &mut ServerContext,
        txn: &Txn<'_>,
        bytes: &[u8],
        proposed: Request,
    ) -> Request {
        let mut forwarded = server.upstream.on_applying(&txn.header, bytes);
        if self.are_held() {
            forwarded = self.take_held_write(&txn.header).or(forwarded);
        }
        if let Some(request) = &forwarded {
            self.close_if_overtaken(server.cx, server.pipeline, request, &txn.body);
        }
        let request = forwarded.unwrap_or(proposed);
        self.pass_syncs(server.cx, server.pipeline, request.client);
        request
    }

    /// A txn that ends a connection may be that of another connection of the session, with the same xid. Then it
    /// may be older than the syncs before this request, and confirms none of them. Unless the leader has
    /// answered them all before it, the connection is closed without their replies.
    fn close_if_overtaken(
        &mut self,
        cx: &mut Cx,
        pipeline: &Pipeline,
        request: &Request,
        body: &Body<'_>,
    ) {
        let Some(conn) = request.client.and_then(|client| self.conns.of(client)) else { return };
        let ends_connection =
            conn.has_moved || request.op == Op::CLOSE_SESSION || has_lost_session(body);
        if !ends_connection || bugs::on(Bug::SyncOfAnother) {
            return;
        }

        let earlier = conn.waiting.iter().take_while(|waiting| !matches!(waiting, Waiting::Write));
        let Some(last_sync) =
            earlier.filter(|waiting| matches!(waiting, Waiting::Sync(_))).count().checked_sub(1)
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

    /// Answers a write, and then the reads that waited for it.
    fn reply(
        &mut self,
        cx: &mut Cx,
        pipeline: &Pipeline,
        request: &Request,
        zxid: Zxid,
        code: Code,
        body: &[u8],
    ) {
        let conn = request.client.and_then(|client| self.conns.of(client));
        let Some(conn) = conn.filter(|conn| conn.phase == Phase::Open) else { return };
        let id = conn.client.conn;
        let first = conn.waiting.pop_front();
        assert!(matches!(first, Some(Waiting::Write)), "{first:?} is not answered before a write");
        conn.outstanding -= u32::from(request.xid > 0);
        if code == Code::SESSION_MOVED || conn.has_moved && request.op != Op::CLOSE_SESSION {
            // The client is already connected to another server, and needs no reply.
            self.close(cx, id);
            return;
        }

        // Apache's `cons` shows no operation for a failed write.
        let op = if code == Code::OK { letters(request.op) } else { "NA" };
        let header = ReplyHeader { xid: request.xid, zxid, code };
        self.send_reply(cx, id, header, body, (op, request.arrived_ms));
        self.drain(cx, pipeline, id);
    }

    /// A session is about to lose its ephemerals in several txns. Its connection stays only to get the
    /// reply to its closeSession after the last of them.
    #[cold]
    fn on_session_ending(
        &mut self,
        cx: &mut Cx,
        pipeline: &Pipeline,
        request: &Request,
        session: i64,
    ) {
        let owner = pipeline.sessions().find(session).and_then(|entry| entry.owner);
        let Some(&Conn { client, phase, .. }) = owner.and_then(|id| self.conns.get(id)) else {
            return;
        };
        if phase == Phase::Open && (request.client, request.op) == (Some(client), Op::CLOSE_SESSION)
        {
            self.drop_requests(client.conn, Phase::Ending);
            let header = RequestHeader { xid: request.xid, op: request.op };
            self.conns[client.conn].waiting.push_back(Waiting::Refused(header, Code::OK));
        } else if phase != Phase::Ending {
            self.close(cx, client.conn);
        }
    }

    fn on_session_ended(&mut self, server: &mut ServerContext, session: i64) {
        if self.opens_locally(server.cx.config) && server.upstream.duty() != Duty::CatchesUp {
            self.locals.note_end(session);
        }
        let Some(ended) = server.pipeline.sessions_mut().remove(session) else { return };
        if let Some(id) = ended.owner {
            if let Some(conn) = self.conns.get_mut(id).filter(|conn| conn.phase == Phase::Ending) {
                conn.phase = Phase::Open;
                self.drain(server.cx, server.pipeline, id);
            }
            self.close(server.cx, id);
        }
        server.upstream.on_session_ended(server.cx, session, &ended.asked);
    }

    /// Answers the writes that an Apache leader has refused without a txn of their own.
    pub fn answer_refused(&mut self, server: &mut ServerContext) {
        while let Some((request, zxid, code)) =
            server.upstream.next_refused(server.pipeline.applied())
        {
            self.close_if_overtaken(server.cx, server.pipeline, &request, &Body::Error(code));
            self.pass_syncs(server.cx, server.pipeline, request.client);
            self.reply(server.cx, server.pipeline, &request, zxid, code, &[]);
        }
    }

    /// On a leader: answers the syncs that a quorum has confirmed. Handshakes are left to
    /// [`Clients::release_syncs`], because their first requests may be syncs again.
    pub fn answer_synced(&mut self, server: &mut ServerContext) {
        while let Some(client) = server.upstream.next_synced(server.cx, server.pipeline) {
            match self.conns.of(client).map(|conn| conn.phase) {
                Some(Phase::Opening) => self.confirmed_syncs.push_back((Zxid::ZERO, client)),
                _ => self.finish_sync(server.cx, server.pipeline, client),
            }
        }
    }

    /// On a learner: the leader has confirmed a sync. It is answered when everything is applied that is
    /// committed now.
    pub fn on_sync_confirmed(&mut self, server: &mut ServerContext, client: Client) {
        self.confirmed_syncs.push_back((server.pipeline.committed(), client));
        self.release_syncs(server);
    }

    /// Answers the confirmed syncs and handshakes whose txns are applied.
    pub fn release_syncs(&mut self, server: &mut ServerContext) {
        while let Some(&(zxid, client)) = self.confirmed_syncs.front()
            && zxid <= server.pipeline.applied()
        {
            self.confirmed_syncs.pop_front();
            match self.conns.of(client).map(|conn| conn.phase) {
                Some(Phase::Opening) => self.on_session_ready(server, client.conn),
                _ => self.finish_sync(server.cx, server.pipeline, client),
            }
        }
    }

    fn finish_sync(&mut self, cx: &mut Cx, pipeline: &Pipeline, client: Client) {
        let Some(conn) = self.conns.of(client) else { return };
        if conn.syncs_passed > 0 {
            conn.syncs_passed -= 1;
            return;
        }
        // Only the oldest unconfirmed sync is affected.
        for waiting in &mut conn.waiting {
            if waiting.confirm() {
                break;
            }
        }
        self.drain(cx, pipeline, client.conn);
    }

    /// A client's write is about to be applied, perhaps before its earlier syncs are confirmed. A quorum
    /// has acknowledged the write after they arrived, and that confirms them too. They and the reads
    /// between them are answered now, while the write is not visible yet.
    fn pass_syncs(&mut self, cx: &mut Cx, pipeline: &Pipeline, client: Option<Client>) {
        let Some(conn) = client.and_then(|client| self.conns.of(client)) else { return };
        let earlier =
            conn.waiting.iter_mut().take_while(|waiting| !matches!(waiting, Waiting::Write));
        let passed: u32 = earlier.map(|waiting| u32::from(waiting.confirm())).sum();
        if passed > 0 {
            conn.syncs_passed += passed;
            let id = conn.client.conn;
            self.drain(cx, pipeline, id);
        }
    }
}

/// Whether a txn shows that its session has moved, ended or begun to end.
fn has_lost_session(body: &Body<'_>) -> bool {
    match body {
        Body::Multi(list) => list.iter().any(|(_, body)| has_lost_session(body)),
        Body::Error(code) => matches!(*code, Code::SESSION_MOVED | Code::SESSION_EXPIRED),
        _ => matches!(body, Body::CreateSession(ENDING_TIMEOUT_MS)),
    }
}

/// Times a txn that was applied just now, and the write that it comes from.
#[inline]
fn record_metrics(cx: &mut Cx, duty: Duty, txn: &Txn<'_>, request: &Request) {
    if !duty.receives_history() {
        cx.measures.propagation_ms.add(cx.now.wall_ms.saturating_sub(txn.header.time_ms));
    }

    let Some(client) = request.client else { return };
    let &Request { op, arrived_ms, .. } = request;
    cx.measures.write_ms.add(cx.now.mono_ms - arrived_ms);
    if cx.measures.written.is_due() {
        record_written_bytes(&mut cx.measures.written, &txn.body);
    }
    if cx.config.slow_request_ms.is_some_and(|ms| cx.now.mono_ms - arrived_ms >= ms) {
        let write = SlowWrite { conn: client.conn, op, zxid: txn.header.zxid, arrived_ms };
        cx.measures.add_slow(write, first_path(&txn.body).unwrap_or(""));
    }
}

/// As in Apache's server, a new ACL does not count.
#[cold]
fn record_written_bytes(written: &mut Written, body: &Body<'_>) {
    match body {
        Body::Create(txn) => written.add(&txn.path, txn.data.map_or(0, <[u8]>::len)),
        Body::SetData(path, data, _) => written.add(path, data.map_or(0, <[u8]>::len)),
        Body::Delete(path) => written.add(path, 0),
        Body::Multi(list) if !list.iter().any(|(_, body)| matches!(body, Body::Error(_))) => {
            for (_, body) in list.iter().take(MULTI_PATHS_MAX) {
                record_written_bytes(written, body);
            }
        }
        _ => {}
    }
}

fn first_path<'b>(body: &'b Body<'_>) -> Option<&'b str> {
    match body {
        Body::Create(txn) => Some(&txn.path),
        Body::Delete(path) | Body::SetData(path, ..) | Body::SetAcl(path, ..) => Some(path),
        Body::Multi(list) => list.iter().find_map(|(_, body)| first_path(body)),
        _ => None,
    }
}
