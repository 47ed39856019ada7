//! One side of the comparison: a server, the sessions on it, and their replies.

use zk_wire::connect::{ConnectRequest, ConnectResponse, session_password};
use zk_wire::{Op, Reader};

use crate::diff::plan::{Handshake, Password, Request, Whom};
use crate::diff::shape::Names;
use crate::raw::{Raw, Reply, framed, request};
use crate::server::Server;
use crate::wait::DEADLINE;

/// The state of a slot.
#[derive(Debug, Default)]
struct Slot {
    session: Option<ConnectResponse>,
    raw: Option<Raw>,
}

/// What came back on a connection, made comparable.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Said {
    /// One line for each reply and event, and one for the end of the connection.
    pub lines: Vec<String>,
    /// The paths of answers to creates.
    pub created: Vec<Vec<u8>>,
    /// The newest zxid in a header.
    pub zxid: i64,
}

/// A server and its sessions.
#[derive(Debug)]
pub struct Lane {
    /// The process; it is stopped with the lane.
    pub server: Server,
    slots: Vec<Slot>,
    names: Names,
}

/// The line for a connection that the server has ended.
pub const CLOSED: &str = "closed";
/// The line for a server that does not answer.
pub const SILENT: &str = "silent";

impl Lane {
    /// A lane with `slots` slots.
    pub fn new(server: Server, slots: usize) -> Lane {
        let slots = (0..slots).map(|_| Slot::default()).collect();
        Lane { server, slots, names: Names::default() }
    }

    /// Whether the slot has a connection.
    pub fn live(&self, slot: usize) -> bool {
        self.slots[slot].raw.is_some()
    }

    /// Whether the slot has a session, connected or not.
    pub fn has_session(&self, slot: usize) -> bool {
        self.slots[slot].session.is_some()
    }

    /// Drops the connection; the session stays.
    pub fn hang_up(&mut self, slot: usize) {
        self.slots[slot].raw = None;
    }

    /// Sends requests, followed by a ping.
    pub fn send(&mut self, slot: usize, requests: &[Request]) {
        let mut bytes = Vec::new();
        for planned in requests {
            bytes.extend_from_slice(&framed(&request(planned.xid, planned.op, &planned.record)));
        }
        bytes.extend_from_slice(&framed(&request(-2, Op::PING, &[])));
        self.raw(slot).send(&bytes);
    }

    /// Sends one request, without a ping.
    pub fn send_alone(&mut self, slot: usize, request: &Request) {
        self.raw(slot).send_request(request.xid, request.op, &request.record);
    }

    fn raw(&mut self, slot: usize) -> &mut Raw {
        self.slots[slot].raw.as_mut().expect("a live slot")
    }

    /// Reads until the ping after the requests is answered, or the connection ends. `unordered`
    /// when a session ends in this step: its ephemerals go in any order, all under one zxid.
    pub fn collect(&mut self, slot: usize, requests: &[Request], unordered: bool) -> Said {
        let mut pongs = 1 + requests.iter().filter(|request| request.op == Op::PING).count();
        let mut pending_ops =
            requests.iter().filter(|request| request.op != Op::PING).map(|request| request.op);
        let mut responses = Said::default();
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

    /// Reads the answer to a request that was sent alone; then the end of the connection where the
    /// answer announces it, else the answer to another ping.
    pub fn collect_alone(&mut self, slot: usize, request: &Request) -> Said {
        let mut responses = Said::default();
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
            self.slots[slot] = Slot::default();
        }
        responses
    }

    /// The next frame; the end of the connection becomes a line.
    fn next(&mut self, slot: usize, responses: &mut Said) -> Option<Reply> {
        match self.raw(slot).frame_within(DEADLINE) {
            Ok(Some(frame)) => Some(Reply::parse(&frame)),
            result => {
                let line = if result.is_ok() { CLOSED } else { SILENT };
                responses.lines.push(line.to_owned());
                self.slots[slot].raw = None;
                None
            }
        }
    }

    fn record_reply(&mut self, op: Option<Op>, reply: &Reply, responses: &mut Said) {
        responses.zxid = responses.zxid.max(reply.header.zxid.0);
        if let (Some(Op::CREATE | Op::CREATE2), 0) = (op, reply.header.code.0)
            && let Ok(Some(path)) = Reader::new(&reply.record).buffer("path")
        {
            responses.created.push(path.to_vec());
        }
        responses.lines.push(self.names.reply(op, reply));
    }

    /// Connects and sends a handshake. A connection that the slot has is left open until
    /// [`Lane::shaken`].
    pub fn shake(&mut self, slot: usize, handshake: &Handshake) -> Raw {
        let mut raw = Raw::open(self.server.address());
        let existing = self.slots[slot].session.as_ref();
        let (id, correct_password) = match (handshake.whom, existing) {
            (Whom::Own, Some(session)) => (session.session_id, session.password.clone()),
            (Whom::Unknown, _) => (0x7777, session_password(0x7777).to_vec()),
            _ => (0, vec![0; 16]),
        };
        let password = match handshake.password {
            Password::Right => Some(correct_password.as_slice()),
            Password::Wrong => Some(&[0x5a; 16][..]),
            Password::Null => None,
            Password::Short => Some(&[1, 2, 3][..]),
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

    /// Reads the answer to a handshake, and what becomes of the slot's older connection.
    pub fn shaken(&mut self, slot: usize, handshake: &Handshake, mut raw: Raw) -> Said {
        let mut responses = Said::default();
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

        responses.lines.push(self.names.connected(&response));
        if response.session_id == 0 {
            let result = raw.frame_within(DEADLINE);
            responses.lines.push(if result == Ok(None) { CLOSED } else { SILENT }.to_owned());
        }
        if handshake.whom == Whom::Own
            && let Some(mut old) = self.slots[slot].raw.take()
        {
            let result = old.frame_within(DEADLINE);
            responses.lines.push(format!("older connection ended: {}", result == Ok(None)));
        }
        if response.session_id != 0 {
            self.slots[slot] = Slot { session: Some(response), raw: Some(raw) };
        }
        responses
    }
}
