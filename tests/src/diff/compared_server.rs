//! Manages the sessions on one of the two compared servers and collects their responses.

use zk_wire::connect::{ConnectRequest, ConnectResponse, session_password};
use zk_wire::{Op, Reader};

use crate::diff::normalize::ReplyNormalizer;
use crate::diff::plan::{PasswordChoice, PlannedHandshake, PlannedRequest, SessionChoice};
use crate::raw::{RawConnection, RawReply, framed, request};
use crate::server::TestServer;
use crate::wait::DEADLINE;

/// The session and connection of one simulated client.
#[derive(Debug, Default)]
struct SessionSlot {
    session: Option<ConnectResponse>,
    raw: Option<RawConnection>,
}

/// The normalized responses that one connection received during a step.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StepResponses {
    /// One line for each reply or watch event, plus one if the connection was closed.
    pub lines: Vec<String>,
    /// The paths that successful create requests returned.
    pub created: Vec<Vec<u8>>,
    /// The highest zxid in any reply header.
    pub zxid: i64,
}

/// A server and its sessions.
#[derive(Debug)]
pub struct ComparedServer {
    pub server: TestServer,
    slots: Vec<SessionSlot>,
    normalizer: ReplyNormalizer,
}

/// The line that is recorded when the server closes the connection.
pub const CLOSED: &str = "closed";
/// The line that is recorded when the server does not respond in time.
pub const SILENT: &str = "silent";

impl ComparedServer {
    /// Wraps `server` with the given number of empty session slots.
    pub fn new(server: TestServer, slots: usize, normalizer: ReplyNormalizer) -> ComparedServer {
        let slots = (0..slots).map(|_| SessionSlot::default()).collect();
        ComparedServer { server, slots, normalizer }
    }

    /// Returns whether the slot has an open connection.
    pub fn is_connected(&self, slot: usize) -> bool {
        self.slots[slot].raw.is_some()
    }

    /// Returns whether the slot has a session, which may be disconnected.
    pub fn has_session(&self, slot: usize) -> bool {
        self.slots[slot].session.is_some()
    }

    /// Closes the slot's connection but keeps its session.
    pub fn hang_up(&mut self, slot: usize) {
        self.slots[slot].raw = None;
    }

    /// Sends requests, followed by a ping.
    pub fn send(&mut self, slot: usize, requests: &[PlannedRequest]) {
        let mut bytes = Vec::new();
        for planned in requests {
            bytes.extend_from_slice(&framed(&request(planned.xid, planned.op, &planned.record)));
        }
        bytes.extend_from_slice(&framed(&request(-2, Op::PING, &[])));
        self.raw(slot).send(&bytes);
    }

    /// Sends one request, without a ping.
    pub fn send_alone(&mut self, slot: usize, request: &PlannedRequest) {
        self.raw(slot).send_request(request.xid, request.op, &request.record);
    }

    fn raw(&mut self, slot: usize) -> &mut RawConnection {
        self.slots[slot].raw.as_mut().expect("the slot is not connected")
    }

    /// Reads responses until the final ping is answered or the connection is closed.
    ///
    /// Set `unordered` if this step closes a session. Its ephemeral znodes are deleted in any order
    /// under a single zxid, so the watch events for that zxid have to be sorted.
    pub fn collect(
        &mut self,
        slot: usize,
        requests: &[PlannedRequest],
        unordered: bool,
    ) -> StepResponses {
        let mut pongs = 1 + requests.iter().filter(|request| request.op == Op::PING).count();
        let mut pending_ops =
            requests.iter().filter(|request| request.op != Op::PING).map(|request| request.op);
        let mut responses = StepResponses::default();
        let mut group_zxid = 0;
        let mut group_start = 0;
        while pongs > 0 {
            let Some(reply) = self.next(slot, &mut responses) else { break };
            let op = match reply.header.xid {
                -1 => None,
                -2 => {
                    pongs -= 1;
                    Some(Op::PING)
                }
                _ => pending_ops.next(),
            };
            self.record_reply(op, &reply, &mut responses);
            if op.is_some() || !unordered || group_zxid != reply.header.zxid.0 {
                group_zxid = reply.header.zxid.0;
                group_start = responses.lines.len() - 1;
            }
            responses.lines[group_start..].sort();
        }
        responses
    }

    /// Reads the reply to a request that was not pipelined.
    ///
    /// After an error or a `closeSession`, this waits for the server to close the connection.
    /// Otherwise, it sends a ping to confirm that the connection is still open.
    pub fn collect_alone(&mut self, slot: usize, request: &PlannedRequest) -> StepResponses {
        let mut responses = StepResponses::default();
        let mut last_code = 0;
        while let Some(reply) = self.next(slot, &mut responses) {
            let op = (reply.header.xid != -1).then_some(request.op);
            self.record_reply(op, &reply, &mut responses);
            last_code = reply.header.code.0;
            if op.is_some() {
                break;
            }
        }
        if request.op == Op::CLOSE_SESSION {
            responses.lines.sort();
        }

        if self.slots[slot].raw.is_some() {
            if last_code == 0 && request.op != Op::CLOSE_SESSION {
                self.send(slot, &[]);
                let rest = self.collect(slot, &[], false);
                responses.lines.extend(rest.lines);
            } else if let Some(reply) = self.next(slot, &mut responses) {
                self.record_reply(Some(request.op), &reply, &mut responses);
            }
        }
        if request.op == Op::CLOSE_SESSION {
            self.slots[slot] = SessionSlot::default();
        }
        responses
    }

    /// Reads the next frame. If the connection is closed or times out, records that and returns
    /// `None`.
    fn next(&mut self, slot: usize, responses: &mut StepResponses) -> Option<RawReply> {
        match self.raw(slot).frame_within(DEADLINE) {
            Ok(Some(frame)) => Some(RawReply::parse(&frame)),
            result => {
                let line = if result.is_ok() { CLOSED } else { SILENT };
                responses.lines.push(line.to_owned());
                self.slots[slot].raw = None;
                None
            }
        }
    }

    fn record_reply(&mut self, op: Option<Op>, reply: &RawReply, responses: &mut StepResponses) {
        responses.zxid = responses.zxid.max(reply.header.zxid.0);
        if let (Some(Op::CREATE | Op::CREATE2), 0) = (op, reply.header.code.0)
            && let Ok(Some(path)) = Reader::new(&reply.record).buffer("path")
        {
            responses.created.push(path.to_vec());
        }
        responses.lines.push(self.normalizer.reply(op, reply));
    }

    /// Opens a connection and sends a handshake. The slot's previous connection stays open until
    /// the response has been read.
    pub fn send_handshake(&mut self, slot: usize, handshake: &PlannedHandshake) -> RawConnection {
        let mut raw = RawConnection::open(self.server.address());
        let existing = self.slots[slot].session.as_ref();
        let (id, correct_password) = match (handshake.session, existing) {
            (SessionChoice::Own, Some(session)) => (session.session_id, session.password.clone()),
            (SessionChoice::Unknown, _) => (0x7777, session_password(0x7777).to_vec()),
            _ => (0, vec![0; 16]),
        };
        let password = match handshake.password {
            PasswordChoice::Right => Some(correct_password.as_slice()),
            PasswordChoice::Wrong => Some(&[0x5a; 16][..]),
            PasswordChoice::Null => None,
            PasswordChoice::Short => Some(&[1, 2, 3][..]),
        };

        let mut body = Vec::new();
        ConnectRequest {
            protocol_version: handshake.version,
            last_zxid_seen: handshake.last_zxid,
            timeout_ms: handshake.timeout_ms,
            session_id: id,
            password,
            read_only: handshake.read_only,
        }
        .encode(&mut body);
        body.truncate(body.len() - handshake.cut.min(body.len()));
        raw.send_frame(&body);
        raw
    }

    /// Reads the handshake response, and records whether the server closes the slot's previous
    /// connection.
    pub fn finish_handshake(
        &mut self,
        slot: usize,
        handshake: &PlannedHandshake,
        mut raw: RawConnection,
    ) -> StepResponses {
        let mut responses = StepResponses::default();
        let response = match raw.frame_within(DEADLINE) {
            Ok(Some(frame)) => ConnectResponse::decode(&mut Reader::new(&frame)).ok(),
            Ok(None) => None,
            Err(_) => {
                responses.lines.push(SILENT.to_owned());
                return responses;
            }
        };
        let Some(response) = response else {
            responses.lines.push(CLOSED.to_owned());
            return responses;
        };

        responses.lines.push(self.normalizer.connected(&response));
        if response.session_id == 0 {
            let result = raw.frame_within(DEADLINE);
            responses.lines.push(if result == Ok(None) { CLOSED } else { SILENT }.to_owned());
        }
        if handshake.session == SessionChoice::Own
            && let Some(mut old) = self.slots[slot].raw.take()
            // After a wrong password, only ZooKeeper closes the connection, so the test closes it.
            && handshake.password == PasswordChoice::Right
        {
            let result = old.frame_within(DEADLINE);
            responses.lines.push(format!("older connection ended: {}", result == Ok(None)));
        }
        if response.session_id != 0 {
            self.slots[slot] = SessionSlot { session: Some(response), raw: Some(raw) };
        }
        responses
    }
}
