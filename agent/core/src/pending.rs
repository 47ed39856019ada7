//! The queue of transactions that have been logged but not yet applied.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;

use zk_wire::header::RequestHeader;
use zk_wire::{Code, Op, Reader, Zxid};

use crate::audit::AuditedRequest;
use crate::ids::ClientHandle;
use crate::time::Now;
use crate::tree::ZnodePrefetcher;
use crate::txn::TxnHeader;

/// The capacity that the queue keeps when it becomes empty.
pub(crate) const ENTRIES_KEPT: usize = 4096;

/// The total size of the transactions whose znodes are prefetched together. A much larger batch
/// would evict its own first znodes from the CPU cache.
const PREFETCH_BYTES: usize = 6 << 10;
/// Transactions up to this size are ignored when tracking the largest pending transaction.
const SMALL_BYTES_MAX: usize = 1024;

/// A write request whose transaction has not been applied yet.
#[derive(Clone, Debug)]
pub struct UnappliedWrite {
    /// The client to answer, if it is connected to this server.
    pub client: Option<ClientHandle>,
    /// The xid of the reply.
    pub xid: i32,
    /// The operation that was requested.
    pub op: Op,
    /// The monotonic time at which the request arrived.
    pub arrived_ms: i64,
    /// The space that the request takes in this server's write window.
    pub bulk_cost: u32,
    /// The request's details for the audit log.
    pub audited: Option<Box<AuditedRequest>>,
    /// The error code to return instead of the logged code if the transaction is an error.
    pub refused: Option<Code>,
    /// Set if the request is a multi that contains ClickHouse Keeper's operations.
    pub keeper: Option<Box<KeeperMulti>>,
}

impl UnappliedWrite {
    pub fn new(client: Option<ClientHandle>, header: RequestHeader, now: Now) -> UnappliedWrite {
        let RequestHeader { xid, op } = header;
        UnappliedWrite {
            client,
            xid,
            op,
            arrived_ms: now.mono_ms,
            bulk_cost: 0,
            audited: None,
            refused: None,
            keeper: None,
        }
    }
}

/// The details of a Keeper multi that its reply needs and its transaction does not record.
#[derive(Clone, Debug, Default)]
pub struct KeeperMulti {
    /// The positions of the create-if-not-exists operations, in ascending order. Only the client's
    /// server fills them in.
    pub conditional_creates: Vec<usize>,
}

/// A transaction that has not been applied yet.
#[derive(Clone, Debug)]
pub struct PendingTxn {
    pub zxid: Zxid,
    /// The request that produced the transaction.
    pub request: UnappliedWrite,
    /// The transaction's location in the queue's byte buffer.
    pub bytes: Range<usize>,
}

/// The pending transactions in zxid order.
#[derive(Debug, Default)]
pub struct PendingQueue {
    entries: VecDeque<PendingTxn>,
    /// The encoded transactions. The bytes before `head` belong to entries that have been removed.
    bytes: Vec<u8>,
    head: usize,
    /// The entries that open or close a session, by session and zxid.
    session_ops: BTreeMap<(i64, Zxid), Op>,
    /// The session of each entry in `session_ops`, by zxid.
    session_of: BTreeMap<Zxid, i64>,
    /// The zxid and size of each large transaction that is larger than all later ones. Entries at
    /// the front may already have been applied.
    large: VecDeque<(Zxid, usize)>,
}

impl PendingQueue {
    pub fn len(&self) -> usize {
        self.entries.len()
    }

    /// Returns the total size of the pending transactions.
    pub fn bytes(&self) -> usize {
        let ends = self.entries.front().zip(self.entries.back());
        ends.map_or(0, |(first, last)| last.bytes.end - first.bytes.start)
    }

    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    pub fn push(&mut self, zxid: Zxid, request: UnappliedWrite, txn: &[u8]) {
        // Compact only when over half of the buffer is unused, so that the amortized cost is at
        // most one move per byte.
        if self.head > 64 << 10 && self.head * 2 > self.bytes.len() {
            self.bytes.drain(..self.head);
            for entry in &mut self.entries {
                entry.bytes = entry.bytes.start - self.head..entry.bytes.end - self.head;
            }
            self.head = 0;
        }

        if is_session_op(request.op) {
            let session =
                i64::from_be_bytes(*txn.first_chunk().expect("transactions have headers"));
            self.session_ops.insert((session, zxid), request.op);
            self.session_of.insert(zxid, session);
        }
        if txn.len() > SMALL_BYTES_MAX {
            self.note_large(zxid, txn.len());
        }

        let start = self.bytes.len();
        self.bytes.extend_from_slice(txn);
        self.entries.push_back(PendingTxn { zxid, request, bytes: start..self.bytes.len() });
    }

    #[cold]
    fn note_large(&mut self, zxid: Zxid, bytes: usize) {
        self.large.drain(..self.first_large());
        let keep = self.large.partition_point(|(earlier, size)| *earlier < zxid && *size > bytes);
        self.large.truncate(keep);
        self.large.push_back((zxid, bytes));
    }

    fn first_large(&self) -> usize {
        let oldest = self.entries.front();
        self.large.partition_point(|(zxid, _)| oldest.is_none_or(|oldest| *zxid < oldest.zxid))
    }

    /// Returns the size of the largest transaction, or 0 if none exceeds `SMALL_BYTES_MAX`.
    pub fn largest_bytes(&self) -> usize {
        self.large.get(self.first_large()).map_or(0, |(_, size)| *size)
    }

    /// Iterates over the pending zxids, oldest first.
    pub fn zxids(&self) -> impl Iterator<Item = Zxid> + Clone + '_ {
        self.entries.iter().map(|entry| entry.zxid)
    }

    /// Iterates over the encoded transactions, oldest first.
    pub fn txns(&self) -> impl Iterator<Item = (Zxid, &[u8])> + Clone {
        self.entries.iter().map(|entry| (entry.zxid, &self.bytes[entry.bytes.clone()]))
    }

    /// Iterates over the encoded transactions after `zxid`, without scanning the earlier ones.
    pub fn txns_after(&self, zxid: Zxid) -> impl Iterator<Item = (Zxid, &[u8])> + Clone {
        self.entries_after(zxid).map(|entry| (entry.zxid, &self.bytes[entry.bytes.clone()]))
    }

    /// Iterates over the entries after `zxid`, oldest first.
    pub fn entries_after(&self, zxid: Zxid) -> impl Iterator<Item = &PendingTxn> + Clone {
        self.entries.range(self.entries.partition_point(|entry| entry.zxid <= zxid)..)
    }

    /// Returns whether a pending transaction creates the session and no later one closes it.
    pub fn opens_session(&self, session: i64) -> bool {
        self.session_ops_of(session).next() == Some(Op::CREATE_SESSION)
    }

    /// Iterates over the sessions that pending transactions create.
    pub fn opening_sessions(&self) -> impl Iterator<Item = i64> {
        let creations = self.session_ops.iter().filter(|(_, op)| **op == Op::CREATE_SESSION);
        creations.map(|((session, _), _)| *session)
    }

    /// Returns whether pending transactions create the session and then close it.
    pub fn opens_and_closes_session(&self, session: i64) -> bool {
        let mut ops = self.session_ops_of(session);
        ops.next() == Some(Op::CLOSE_SESSION) && ops.any(|op| op == Op::CREATE_SESSION)
    }

    /// Iterates over the pending operations that create or close a session, newest first.
    fn session_ops_of(&self, session: i64) -> impl Iterator<Item = Op> {
        let all = (session, Zxid(i64::MIN))..=(session, Zxid(i64::MAX));
        self.session_ops.range(all).rev().map(|(_, op)| *op)
    }

    #[inline]
    fn remove_from_session_index(&mut self, entry: &PendingTxn) {
        if is_session_op(entry.request.op) {
            let session = self.session_of.remove(&entry.zxid).expect("push indexed the entry");
            self.session_ops.remove(&(session, entry.zxid));
        }
    }

    /// Detaches all requests from their clients, so that no replies are sent.
    pub fn forget_clients(&mut self) {
        for entry in &mut self.entries {
            entry.request.client = None;
        }
    }

    /// Removes the transactions after `zxid`, which never reached the log.
    pub fn truncate(&mut self, zxid: Zxid) {
        while self.entries.back().is_some_and(|entry| entry.zxid > zxid) {
            let entry = self.entries.pop_back().expect("the queue is not empty");
            self.bytes.truncate(entry.bytes.start);
            self.remove_from_session_index(&entry);
        }
    }

    /// Removes and returns the oldest transaction, unless it is newer than `zxid`.
    pub fn pop_through(&mut self, zxid: Zxid) -> Option<PendingTxn> {
        if self.entries.front()?.zxid > zxid {
            return None;
        }
        let entry = self.entries.pop_front()?;
        self.head = entry.bytes.end;
        self.remove_from_session_index(&entry);
        Some(entry)
    }

    /// Prefetches the znodes for the next batch of transactions up to `zxid`, and returns the
    /// number of transactions in the batch. `bytes` must come from [`PendingQueue::take_bytes`].
    pub fn prefetch(
        &self,
        zxid: Zxid,
        bytes: &[u8],
        prefetcher: &mut ZnodePrefetcher<'_>,
    ) -> usize {
        let is_next = |entry: &&PendingTxn| {
            entry.zxid <= zxid && entry.bytes.start <= self.head + PREFETCH_BYTES
        };
        let mut count = 0;
        for entry in self.entries.iter().take_while(is_next) {
            count += 1;
            let Some(body) = bytes[entry.bytes.clone()].get(TxnHeader::BYTES..) else {
                continue;
            };
            match entry.request.op {
                Op::SET_DATA | Op::DELETE | Op::CREATE | Op::CREATE2 => {
                    prefetch_path(body, prefetcher)
                }
                Op::MULTI => prefetch_multi(body, prefetcher),
                _ => {}
            }
        }
        count
    }

    /// Takes the byte buffer so that entries can be applied. Return it with `put_bytes`.
    pub fn take_bytes(&mut self) -> Vec<u8> {
        std::mem::take(&mut self.bytes)
    }

    /// Restores the buffer that `take_bytes` removed.
    pub fn put_bytes(&mut self, bytes: Vec<u8>) {
        assert!(self.bytes.is_empty(), "transactions were queued while others were being applied");
        self.bytes = bytes;
        if self.entries.is_empty() {
            self.bytes.clear();
            self.head = 0;
            // Do not let one large transaction keep the buffer large forever.
            self.bytes.shrink_to(1 << 20);
            self.entries.shrink_to(ENTRIES_KEPT);
        }
    }
}

fn is_session_op(op: Op) -> bool {
    matches!(op, Op::CREATE_SESSION | Op::CLOSE_SESSION)
}

/// Prefetches the znode whose path starts `body`. An error transaction has no path, but looking up
/// arbitrary bytes is harmless.
fn prefetch_path(body: &[u8], prefetcher: &mut ZnodePrefetcher<'_>) {
    if let Ok(Some(path)) = Reader::new(body).buffer("path") {
        prefetcher.add(path);
    }
}

fn prefetch_multi(body: &[u8], prefetcher: &mut ZnodePrefetcher<'_>) {
    let mut reader = Reader::new(body);
    let Ok(count) = reader.int("MultiTxn.count") else { return };
    for _ in 0..count {
        let Ok(op) = reader.int("Txn.type") else { return };
        let Ok(Some(inner)) = reader.buffer("Txn.data") else { return };
        if matches!(Op(op), Op::SET_DATA | Op::DELETE) {
            prefetch_path(inner, prefetcher);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Creates a queue with the given sessions and operations, numbering the zxids from 1.
    fn queue(txns: impl IntoIterator<Item = (i64, Op)>) -> PendingQueue {
        let mut queue = PendingQueue::default();
        for (zxid, (session, op)) in (1..).zip(txns) {
            let request = UnappliedWrite::new(None, RequestHeader { xid: 0, op }, Now::default());
            queue.push(Zxid(zxid), request, &session.to_be_bytes());
        }
        queue
    }

    #[test]
    fn the_ends_of_a_session_count_while_they_are_pending() {
        let create = Op::CREATE_SESSION;
        let close = Op::CLOSE_SESSION;
        let mut queue = queue([(7, create), (8, create), (8, Op::SET_DATA), (7, close)]);
        assert_eq!([7, 8, 9].map(|id| queue.opens_session(id)), [false, true, false]);
        assert_eq!([7, 8].map(|id| queue.opens_and_closes_session(id)), [true, false]);
        queue.truncate(Zxid(3));
        assert!(queue.opens_session(7));
        queue.pop_through(Zxid(1));
        assert_eq!([7, 8].map(|id| queue.opens_session(id)), [false, true]);
    }

    #[test]
    fn txns_are_found_by_zxid_and_leave_no_memory_behind() {
        let mut queue = queue((0..20_000).map(|session| (session, Op::CLOSE_SESSION)));
        let next = |zxid| queue.txns_after(Zxid(zxid)).next().map(|(zxid, _)| zxid.0);
        assert_eq!([0, 777, 20_000].map(next), [Some(1), Some(778), None]);
        let bytes = queue.take_bytes();
        while queue.pop_through(Zxid(20_000)).is_some() {}
        queue.put_bytes(bytes);
        assert!(queue.session_ops.is_empty() && queue.session_of.is_empty());
        assert!(queue.entries.capacity() <= ENTRIES_KEPT);
    }
}
