//! Dispatches client requests, answers reads, and sends replies in request order.

use std::collections::VecDeque;

use zk_wire::header::{ReplyHeader, RequestHeader, xid};
use zk_wire::jute::Reader;
use zk_wire::request::SetWatchesRequest;
use zk_wire::{Code, Op, Zxid, frame};

use super::Clients;
use super::upstream::{ServerContext, Upstream};
use crate::bugs::{self, Bug};
use crate::conn::{Conn, Handshake, Phase, SessionScope, Waiting, letters};
use crate::effect::Effect;
use crate::ids::ConnId;
use crate::refusal::Cause;
use crate::replica::context::Cx;
use crate::replica::pipeline::{Duty, Pipeline};
use crate::request::estimate::Estimate;
use crate::request::read::{Read, Refused};

/// Once a step has produced this much output, an unexpectedly large reply closes its connection.
const STEP_BYTES_MAX: usize = 32 << 20;
/// A reply is unexpectedly large if it exceeds its estimate by more than this.
const UNEXPECTED_BYTES_MIN: usize = 16 << 10;

fn is_read(op: Op) -> bool {
    matches!(
        op,
        Op::EXISTS
            | Op::GET_DATA
            | Op::GET_ACL
            | Op::GET_CHILDREN
            | Op::GET_CHILDREN2
            | Op::SYNC
            | Op::PING
            | Op::CHECK_WATCHES
            | Op::REMOVE_WATCHES
            | Op::MULTI_READ
            | Op::SET_WATCHES
            | Op::SET_WATCHES2
            | Op::GET_EPHEMERALS
            | Op::GET_ALL_CHILDREN_NUMBER
            | Op::ADD_WATCH
            | Op::WHO_AM_I
    )
}

/// Returns whether `op` is a write that clients may request.
///
/// This excludes deleteContainer and createSession, which would let a client bypass ACLs and choose
/// its own session ID.
pub fn is_write(op: Op) -> bool {
    matches!(
        op,
        Op::CREATE
            | Op::CREATE2
            | Op::CREATE_CONTAINER
            | Op::CREATE_TTL
            | Op::RESTORE_ZNODE
            | Op::DELETE
            | Op::SET_DATA
            | Op::SET_ACL
            | Op::MULTI
            | Op::RECONFIG
            | Op::CLOSE_SESSION
    )
}

fn needs_quorum(op: Op, upstream: &dyn Upstream) -> bool {
    op == Op::SYNC && upstream.duty() != Duty::Standalone && !bugs::on(Bug::SyncLocal)
}

fn may_read_now(conn: &Conn) -> bool {
    conn.waiting.is_empty() || bugs::on(Bug::ReadOvertakes)
}

/// Estimates the size of the reply to a request that has to wait. If the request is a write,
/// records its size for later estimates.
#[inline]
pub(super) fn expect(conn: &mut Conn, pipeline: &Pipeline, frame: &Frame<'_>) -> usize {
    if is_write(frame.header.op) {
        conn.note_write(frame.bytes.len());
    }
    if !Estimate::varies(frame.header.op) {
        return 0;
    }
    let write_bytes = conn.write_bytes.max(pipeline.pending().largest_bytes());
    let estimate = Estimate { tree: pipeline.tree(), session: conn.session, write_bytes };
    estimate.of(frame.header.op, frame.body.clone())
}

/// A request frame with its header decoded.
#[derive(Clone)]
pub(super) struct Frame<'a> {
    pub header: RequestHeader,
    pub body: Reader<'a>,
    /// The entire request, including the header.
    pub bytes: &'a [u8],
}

impl Frame<'_> {
    pub fn decode(bytes: &[u8]) -> Option<Frame<'_>> {
        let mut body = Reader::new(bytes);
        Some(Frame { header: RequestHeader::decode(&mut body).ok()?, body, bytes })
    }
}

impl Clients {
    pub fn on_frame(&mut self, server: &mut ServerContext, id: ConnId, bytes: &[u8]) {
        let Some(conn) = self.conns.get_mut(id).filter(|conn| conn.phase != Phase::Closing) else {
            return;
        };
        if conn.sasl_xid.is_some() {
            let reason = "the client sent a request while its SASL token was being verified";
            self.reject(server.cx, id, Cause::Malformed, reason);
            return;
        }

        conn.stats.received += 1;
        conn.lease.heard_ms = server.cx.now.mono_ms;
        if self.hold.is_some() {
            self.on_frame_in_hold(server, id, bytes);
            return;
        }
        if matches!(conn.phase, Phase::Opening | Phase::Listing) {
            let reply_bytes =
                Frame::decode(bytes).map_or(0, |frame| expect(conn, server.pipeline, &frame));
            conn.park(bytes, reply_bytes);
            self.on_unread(server.pipeline, id);
            self.pause_if_needed(server.cx, server.pipeline, id);
            return;
        }

        self.stats.received += 1;
        match conn.phase {
            Phase::Fresh => self.on_connect(server, id, bytes),
            _ => self.on_request(server, id, bytes),
        }
    }

    #[cold]
    fn on_frame_in_hold(&mut self, server: &mut ServerContext, id: ConnId, bytes: &[u8]) {
        if !self.park_held(server.cx, server.pipeline, id, bytes) {
            self.stats.received += 1;
            self.on_connect(server, id, bytes);
        }
    }

    pub(super) fn on_request(&mut self, server: &mut ServerContext, id: ConnId, bytes: &[u8]) {
        let Some(frame) = Frame::decode(bytes) else {
            self.reject(server.cx, id, Cause::Malformed, "the request has no header");
            return;
        };
        match frame.header.op {
            Op::AUTH => {
                self.on_auth(server.cx, id, frame.header, frame.body);
                return;
            }
            Op::SASL => {
                self.on_sasl(server.cx, id, frame.header.xid, frame.body);
                return;
            }
            _ => {}
        }

        let conn = &self.conns[id];
        let enforced = &server.cx.config.enforced_schemes;
        let has_identity = |scheme: &String| conn.ids.iter().any(|id| id.scheme() == scheme);
        if !enforced.is_empty() && !enforced.iter().any(has_identity) {
            let code = Code::SESSION_CLOSED_REQUIRE_SASL_AUTH;
            self.answer(server.cx, id, frame.header, Zxid::ZERO, code, &[]);
            let schemes = server.cx.config.enforced_schemes.join(" or ");
            let reason = format!("the client must authenticate with {schemes}");
            self.reject(server.cx, id, Cause::LoginRequired, reason);
            return;
        }

        if conn.phase != Phase::Open || !self.touch(server.pipeline, id) {
            return;
        }
        if self.must_throttle(server.cx, server.pipeline) {
            self.throttle(server.cx, server.pipeline, id, &frame, None);
            return;
        }
        self.execute(server, id, frame);
    }

    /// Handles the requests that were parked while a connection was not open.
    pub(super) fn take_parked(
        &mut self,
        server: &mut ServerContext,
        id: ConnId,
        parked: VecDeque<Waiting>,
    ) {
        for waiting in parked {
            let Waiting::Frame(bytes, expected) = waiting else { continue };
            match self.conns[id].phase {
                Phase::Listing => self.conns[id].park(&bytes, expected),
                Phase::Open => {
                    let start = server.cx.effects.bytes.len();
                    self.stats.received += 1;
                    self.on_request(server, id, &bytes);
                    self.check_expected(server.cx, id, start, expected + bytes.len());
                }
                _ => break,
            }
        }
        self.resume_if_possible(server.cx, server.pipeline, id);
    }

    /// Handles a request that has passed the throttle.
    #[inline]
    pub(super) fn execute(&mut self, server: &mut ServerContext, id: ConnId, frame: Frame<'_>) {
        let header @ RequestHeader { xid, op } = frame.header;
        // closeSession is allowed because all sessions on a read-only server are local.
        if self.are_read_only() && (op == Op::SYNC || is_write(op) && op != Op::CLOSE_SESSION) {
            let zxid = server.pipeline.applied();
            self.answer(server.cx, id, header, zxid, Code::NOT_READ_ONLY, &[]);
            return;
        }

        let conn = &mut self.conns[id];
        if needs_quorum(op, server.upstream) {
            conn.outstanding += u32::from(xid > 0);
            self.sync(server, id, &frame);
        } else if is_read(op) {
            if may_read_now(conn) {
                self.read(server.cx, server.pipeline, id, frame);
                return;
            }
            conn.outstanding += u32::from(xid > 0);
            let reply_bytes = expect(conn, server.pipeline, &frame);
            conn.park(frame.bytes, reply_bytes);
        } else if op == Op::CLOSE_SESSION && conn.scope == SessionScope::Local {
            self.close_local(server.cx, server.pipeline, id, &frame);
            return;
        } else if is_write(op) {
            conn.outstanding += u32::from(xid > 0);
            self.write(server, id, frame);
        } else {
            self.answer(server.cx, id, header, Zxid::NONE, Code::UNIMPLEMENTED, &[]);
            let reason = format!("the requested operation {} is unknown", header.op.0);
            self.reject(server.cx, id, Cause::Malformed, reason);
            return;
        }
        self.pause_if_needed(server.cx, server.pipeline, id);
    }

    /// Answers a read by encoding the reply directly into the effects buffer.
    #[inline]
    pub(super) fn read(&mut self, cx: &mut Cx, pipeline: &Pipeline, id: ConnId, frame: Frame<'_>) {
        let Frame { header: RequestHeader { xid, op }, mut body, bytes } = frame;
        let conn = &mut self.conns[id];
        let zxid = pipeline.applied();
        let mut read = Read {
            config: cx.config,
            tree: pipeline.tree(),
            watches: &mut self.watches,
            cache: &mut self.cache,
            ids: &conn.ids,
            conn: id,
            session: conn.session,
            permits: None,
        };

        let out = &mut cx.effects.bytes;
        let start = out.len();
        // Missed watch events must be sent before the reply to setWatches.
        let set_watches_result = matches!(op, Op::SET_WATCHES | Op::SET_WATCHES2).then(|| {
            let request = SetWatchesRequest::decode(&mut body, op == Op::SET_WATCHES2)?;
            let (events, result) = read.set_watches(&request, out);
            conn.stats.sent += events;
            self.stats.sent += events;
            result
        });

        let frame_start = frame::begin(out);
        let body_start = out.len() + ReplyHeader::BYTES;
        let reply_xid = if op == Op::PING { xid::PING } else { xid };
        ReplyHeader { xid: reply_xid, zxid, code: Code::OK }.encode(out);
        let result = set_watches_result.unwrap_or_else(|| read.answer(op, &mut body, out));
        if let Err(refused @ Refused { code, keep_body }) = result {
            if refused == Refused::LATER {
                out.truncate(start);
                self.list_later(cx, pipeline, id, bytes);
                return;
            }
            if (op, code) == (Op::MULTI_READ, Code::BAD_ARGUMENTS) {
                let reason = "the reply to a read-only multi is too large; split the multi, or \
                    raise jute.maxbuffer";
                cx.effects.list.push(Effect::Refused {
                    conn: id,
                    cause: Cause::TooLarge,
                    reason: reason.into(),
                });
            }
            if !keep_body {
                out.truncate(body_start);
            }
            out[body_start - 4..body_start].copy_from_slice(&code.0.to_be_bytes());
        }

        frame::end(out, frame_start);
        cx.measures.replies.add(out.len() - frame_start - 4);
        cx.effects.send(id, start);
        self.stats.answered(cx.now, cx.now.mono_ms);
        conn.stats.answered(cx.now, cx.now.mono_ms, letters(op), xid, zxid);
    }

    /// Sends a reply immediately, without waiting for earlier requests.
    pub(super) fn answer(
        &mut self,
        cx: &mut Cx,
        id: ConnId,
        request: RequestHeader,
        zxid: Zxid,
        code: Code,
        body: &[u8],
    ) {
        let header = ReplyHeader { xid: request.xid, zxid, code };
        self.send_reply(cx, id, header, body, (letters(request.op), cx.now.mono_ms));
    }

    /// Sends a reply. The operation name and arrival time are used only for statistics.
    pub(super) fn send_reply(
        &mut self,
        cx: &mut Cx,
        id: ConnId,
        header: ReplyHeader,
        body: &[u8],
        (op, arrived_ms): (&'static str, i64),
    ) {
        let out = &mut cx.effects.bytes;
        let start = frame::begin(out);
        header.encode(out);
        out.extend_from_slice(body);
        frame::end(out, start);
        cx.measures.replies.add(ReplyHeader::BYTES + body.len());
        cx.effects.send(id, start);
        self.stats.answered(cx.now, arrived_ms);
        self.conns[id].stats.answered(cx.now, arrived_ms, op, header.xid, header.zxid);
    }

    /// Queues an error reply behind the connection's earlier requests, without creating a
    /// transaction.
    pub(super) fn refuse(
        &mut self,
        cx: &mut Cx,
        pipeline: &Pipeline,
        id: ConnId,
        header: RequestHeader,
        code: Code,
    ) {
        self.conns[id].waiting.push_back(Waiting::Refused(header, code));
        self.drain(cx, pipeline, id);
    }

    /// Answers a connection's waiting requests, up to its next write or unconfirmed sync.
    #[inline(always)]
    pub(super) fn drain(&mut self, cx: &mut Cx, pipeline: &Pipeline, id: ConnId) {
        // Skip the call for pipelined writes, where there is nothing to answer.
        if !matches!(self.conns[id].waiting.front(), None | Some(Waiting::Write)) {
            self.answer_waiting(cx, pipeline, id);
        }
        self.resume_if_possible(cx, pipeline, id);
    }

    #[inline(never)]
    fn answer_waiting(&mut self, cx: &mut Cx, pipeline: &Pipeline, id: ConnId) {
        while let conn = &mut self.conns[id]
            && conn.phase == Phase::Open
            && !matches!(conn.waiting.front(), Some(Waiting::Write | Waiting::Sync(_)))
        {
            match conn.waiting.pop_front() {
                Some(Waiting::Refused(header, code)) => {
                    conn.outstanding -= u32::from(header.xid > 0);
                    self.answer(cx, id, header, pipeline.applied(), code, &[]);
                }
                Some(Waiting::Frame(bytes, expected)) => {
                    let frame =
                        Frame::decode(&bytes).expect("the frame was decoded before it was queued");
                    conn.waiting_bytes -= bytes.len() + expected;
                    conn.outstanding -= u32::from(frame.header.xid > 0);
                    let start = cx.effects.bytes.len();
                    match frame.header.op {
                        Op::CLOSE_SESSION => self.answer_close(cx, pipeline, id, frame.header),
                        _ => self.read(cx, pipeline, id, frame),
                    }
                    self.check_expected(cx, id, start, expected);
                }
                _ => break,
            }
        }
    }

    /// Closes a connection whose queued reads produce much larger replies than estimated, before
    /// they exhaust memory. `start` is the offset of the latest reply in the effects buffer.
    #[inline(always)]
    pub(super) fn check_expected(
        &mut self,
        cx: &mut Cx,
        id: ConnId,
        start: usize,
        expected: usize,
    ) {
        if start > STEP_BYTES_MAX
            && cx.effects.bytes.len() - start > expected + UNEXPECTED_BYTES_MIN
        {
            let reason =
                "the replies are too large because znodes grew while the reads were queued";
            self.reject(cx, id, Cause::Overflow, reason);
        }
    }

    /// Keeps a client's session alive while the server is not processing its requests, since the
    /// client is not to blame for the silence.
    pub fn on_unread(&mut self, pipeline: &mut Pipeline, id: ConnId) {
        let has_session = |conn: &Conn| match conn.phase {
            Phase::Open | Phase::Listing => true,
            Phase::Opening => conn.handshake != Handshake::Pending,
            Phase::Fresh | Phase::Ending | Phase::Closing => false,
        };
        if self.conns.get(id).is_some_and(has_session) {
            self.touch(pipeline, id);
        }
    }

    /// Rejects a request that exceeds the size limit. The shell discards its body.
    ///
    /// ZooKeeper closes the connection in this case. We report the same error to the application
    /// but keep the connection open. The exception is a request made by the client library itself,
    /// which would ignore the error and assume that the request had succeeded.
    pub fn on_oversized(&mut self, cx: &mut Cx, pipeline: &mut Pipeline, id: ConnId, head: &[u8]) {
        let Some(conn) = self.conns.get_mut(id).filter(|conn| conn.phase != Phase::Closing) else {
            return;
        };
        conn.stats.received += 1;
        self.stats.received += 1;

        let is_from_application = |frame: &Frame<'_>| {
            frame.header.xid > 0
                && !matches!(
                    frame.header.op,
                    Op::SET_WATCHES | Op::SET_WATCHES2 | Op::AUTH | Op::SASL
                )
        };
        let is_open = conn.phase == Phase::Open && self.hold.is_none();
        let Some(frame) = Frame::decode(head).filter(|frame| is_open && is_from_application(frame))
        else {
            self.close(cx, id);
            return;
        };
        if !self.touch(pipeline, id) {
            return;
        }

        if self.must_throttle(cx, pipeline) {
            self.throttle(cx, pipeline, id, &frame, Some(Code::CONNECTION_LOSS));
            return;
        }
        self.conns[id].outstanding += u32::from(frame.header.xid > 0);
        self.refuse(cx, pipeline, id, frame.header, Code::CONNECTION_LOSS);
    }
}
