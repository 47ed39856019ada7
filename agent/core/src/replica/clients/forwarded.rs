//! The writes that a learner has sent to its leader, until their txns are applied.
//!
//! The leader makes one txn of each, in this order. Their bodies are kept, so that those which a lost
//! leader did not commit can be sent to the next one.

use std::collections::VecDeque;

use zk_wire::{Op, Writer};

use crate::pending::{ENTRIES_KEPT, Request};
use crate::txn::TxnHeader;

/// Bytes whose memory an empty queue keeps.
const BYTES_KEPT: usize = 1 << 20;
/// The bytes of answered writes are removed from a queue that is not empty when there are this many.
const ANSWERED_BYTES_MIN: usize = 64 << 10;
/// Session, xid and opcode.
const HEAD_BYTES: usize = 16;

#[derive(Debug)]
pub struct ForwardedWrite {
    pub session: i64,
    pub request: Request,
    /// How many identities its connection had. Later ones do not count for it.
    pub ids: usize,
    bytes: usize,
}

/// Oldest first.
#[derive(Debug, Default)]
pub struct Forwarded {
    writes: VecDeque<ForwardedWrite>,
    /// The data of their packets, from `first` on.
    bytes: Vec<u8>,
    first: usize,
}

/// Writes the data of a REQUEST.
pub fn put_request(session: i64, xid: i32, op: Op, body: &[u8], out: &mut Vec<u8>) {
    out.put_long(session);
    out.put_int(xid);
    out.put_int(op.0);
    out.extend_from_slice(body);
}

impl Forwarded {
    pub fn is_empty(&self) -> bool {
        self.writes.is_empty()
    }

    pub fn bytes(&self) -> usize {
        self.bytes.len() - self.first
    }

    /// Adds a write, and returns the data of its REQUEST.
    pub fn push(&mut self, session: i64, request: Request, ids: usize, body: &[u8]) -> &[u8] {
        // Dropping the front when it is the larger half keeps the cost at one move a byte.
        if self.writes.is_empty() || self.first > ANSWERED_BYTES_MIN.max(self.bytes.len() / 2) {
            self.bytes.drain(..std::mem::take(&mut self.first));
        }
        let start = self.bytes.len();
        put_request(session, request.xid, request.op, body, &mut self.bytes);
        let bytes = HEAD_BYTES + body.len();
        self.writes.push_back(ForwardedWrite { session, request, ids, bytes });
        &self.bytes[start..]
    }

    /// The oldest write, if this is its txn. A closeSession may also come from an earlier connection.
    /// Any other late write of one is refused with SESSIONMOVED, which only closes the connection here.
    pub fn take_write(&mut self, txn: &TxnHeader) -> Option<Request> {
        let ForwardedWrite { session, request, .. } = self.writes.front()?;
        let is_own = (*session, request.xid) == (txn.session, txn.cxid)
            // The first of several txns that end a session is a createSession.
            && (matches!(txn.op, Op::ERROR | Op::CREATE_SESSION)
                || (txn.op == Op::CLOSE_SESSION) == (request.op == Op::CLOSE_SESSION));
        if !is_own {
            return None;
        }
        self.pop().map(|(write, _)| write.request)
    }

    /// The oldest write, with its body.
    pub fn pop(&mut self) -> Option<(ForwardedWrite, &[u8])> {
        let write = self.writes.pop_front()?;
        let start = self.first + HEAD_BYTES;
        self.first += write.bytes;
        Some((write, &self.bytes[start..self.first]))
    }

    pub fn requests(&self) -> impl Iterator<Item = &Request> {
        self.writes.iter().map(|write| &write.request)
    }

    /// Frees the memory that many clients have needed.
    pub fn shrink(&mut self) {
        if self.is_empty() {
            self.bytes.drain(..std::mem::take(&mut self.first));
            self.bytes.shrink_to(BYTES_KEPT);
            self.writes.shrink_to(ENTRIES_KEPT);
        }
    }
}
