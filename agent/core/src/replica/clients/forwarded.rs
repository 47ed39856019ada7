//! Tracks the writes that a learner has forwarded until their transactions are applied.
//!
//! The leader turns each write into exactly one transaction, in order. The request bodies are kept
//! so that uncommitted writes can be resent if the leader changes.

use std::collections::VecDeque;

use zk_wire::{Op, Writer};

use crate::pending::{ENTRIES_KEPT, UnappliedWrite};
use crate::txn::TxnHeader;

/// The buffer capacity that an empty queue retains.
const BYTES_KEPT: usize = 1 << 20;
/// A non-empty queue is compacted only after answered writes occupy this many bytes.
const ANSWERED_BYTES_MIN: usize = 64 << 10;
/// The size of the session ID, xid and opcode that precede each request body.
const HEAD_BYTES: usize = 16;

#[derive(Debug)]
pub struct ForwardedWrite {
    pub session: i64,
    pub request: UnappliedWrite,
    /// The number of identities that the connection had when it sent the write. Identities added
    /// later must not authorize it.
    pub identity_count: usize,
    bytes: usize,
}

/// A queue of forwarded writes, oldest first.
#[derive(Debug, Default)]
pub struct ForwardedWrites {
    writes: VecDeque<ForwardedWrite>,
    /// The packet payloads of the writes, starting at offset `first`.
    bytes: Vec<u8>,
    first: usize,
}

/// Encodes the payload of a REQUEST packet.
pub fn put_request(session: i64, xid: i32, op: Op, body: &[u8], out: &mut Vec<u8>) {
    out.put_long(session);
    out.put_int(xid);
    out.put_int(op.0);
    out.extend_from_slice(body);
}

impl ForwardedWrites {
    pub fn is_empty(&self) -> bool {
        self.writes.is_empty()
    }

    pub fn bytes(&self) -> usize {
        self.bytes.len() - self.first
    }

    /// Adds a write and returns the payload for its REQUEST packet.
    pub fn push(
        &mut self,
        session: i64,
        request: UnappliedWrite,
        identity_count: usize,
        body: &[u8],
    ) -> &[u8] {
        // Compacting only when half of the buffer is unused keeps the amortized cost constant.
        if self.writes.is_empty() || self.first > ANSWERED_BYTES_MIN.max(self.bytes.len() / 2) {
            self.bytes.drain(..std::mem::take(&mut self.first));
        }
        let start = self.bytes.len();
        put_request(session, request.xid, request.op, body, &mut self.bytes);
        let bytes = HEAD_BYTES + body.len();
        self.writes.push_back(ForwardedWrite { session, request, identity_count, bytes });
        &self.bytes[start..]
    }

    /// Removes and returns the oldest write if `txn` was produced by it.
    ///
    /// Writes are matched by session and xid, but a late write from an earlier connection of the
    /// session can have the same xid. A late closeSession is recognized by its operation. Any other
    /// late write fails with SESSIONMOVED, so mistaking it for this write only closes the current
    /// connection.
    pub fn take_write(&mut self, txn: &TxnHeader) -> Option<UnappliedWrite> {
        let ForwardedWrite { session, request, .. } = self.writes.front()?;
        let is_own = (*session, request.xid) == (txn.session, txn.cxid)
            // A session close that takes several transactions starts with a createSession.
            && (matches!(txn.op, Op::ERROR | Op::CREATE_SESSION)
                || (txn.op == Op::CLOSE_SESSION) == (request.op == Op::CLOSE_SESSION));
        if !is_own {
            return None;
        }
        self.pop().map(|(write, _)| write.request)
    }

    /// Removes the oldest write and returns it with its body.
    pub fn pop(&mut self) -> Option<(ForwardedWrite, &[u8])> {
        let write = self.writes.pop_front()?;
        let start = self.first + HEAD_BYTES;
        self.first += write.bytes;
        Some((write, &self.bytes[start..self.first]))
    }

    pub fn requests(&self) -> impl Iterator<Item = &UnappliedWrite> {
        self.writes.iter().map(|write| &write.request)
    }

    /// Releases excess capacity if the queue is empty.
    pub fn shrink(&mut self) {
        if self.is_empty() {
            self.bytes.drain(..std::mem::take(&mut self.first));
            self.bytes.shrink_to(BYTES_KEPT);
            self.writes.shrink_to(ENTRIES_KEPT);
        }
    }
}

#[cfg(test)]
mod tests {
    use zk_wire::header::RequestHeader;

    use super::*;
    use crate::time::Now;

    #[test]
    fn a_queue_that_never_empties_reuses_its_buffer() {
        let mut writes = ForwardedWrites::default();
        for xid in 0..1_000 {
            let header = RequestHeader { xid, op: Op::SET_DATA };
            let request = UnappliedWrite::new(None, header, Now { mono_ms: 0, wall_ms: 0 });
            writes.push(1, request, 0, &[xid as u8; 1_000]);
            if xid > 0 {
                assert_eq!(writes.pop().unwrap().1, [(xid - 1) as u8; 1_000]);
            }
        }
        assert!(writes.bytes.len() < 2 * ANSWERED_BYTES_MIN, "{} bytes", writes.bytes.len());
    }

    #[test]
    fn an_empty_queue_releases_the_memory_of_a_burst() {
        let mut writes = ForwardedWrites::default();
        let header = RequestHeader { xid: 1, op: Op::SET_DATA };
        let request = UnappliedWrite::new(None, header, Now::default());
        writes.push(1, request, 0, &vec![0; 2 * BYTES_KEPT]);
        writes.pop();
        writes.shrink();
        assert!(writes.bytes.capacity() <= BYTES_KEPT, "{} bytes", writes.bytes.capacity());
    }
}
