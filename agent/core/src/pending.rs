//! Txns that are logged and not yet applied, oldest first, with the bytes that will be applied.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;

use zk_wire::header::RequestHeader;
use zk_wire::{Code, Op, Reader, Zxid};

use crate::audit::Audited;
use crate::ids::Client;
use crate::time::Now;
use crate::tree::Warmer;
use crate::txn::TxnHeader;

/// Entries whose memory an empty queue keeps.
pub(crate) const ENTRIES_KEPT: usize = 4096;

/// Bytes of txns whose znodes are prefetched together. Many more would push the first out of the cache.
const PREFETCH_BYTES: usize = 6 << 10;
/// Txns up to this size do not count as large.
const SMALL_BYTES_MAX: usize = 1024;

/// A write whose txn is not applied yet.
#[derive(Clone, Debug)]
pub struct Request {
    /// The client to answer, if it is connected to this server.
    pub client: Option<Client>,
    /// The xid of the reply.
    pub xid: i32,
    /// The operation that was requested.
    pub op: Op,
    /// When it arrived, on the monotonic clock.
    pub arrived_ms: i64,
    /// Its record for the audit log.
    pub audited: Option<Box<Audited>>,
    /// The error to return in place of the txn's, if that is an error txn.
    pub refused: Option<Code>,
}

impl Request {
    /// A request that arrives now.
    pub fn new(client: Option<Client>, header: RequestHeader, now: Now) -> Request {
        let RequestHeader { xid, op } = header;
        Request { client, xid, op, arrived_ms: now.mono_ms, audited: None, refused: None }
    }
}

/// A txn that is not applied yet.
#[derive(Clone, Debug)]
pub struct Pending {
    /// Its zxid.
    pub zxid: Zxid,
    /// The write that it comes from.
    pub request: Request,
    /// Its place among the queue's bytes.
    pub bytes: Range<usize>,
}

/// The queue.
#[derive(Debug, Default)]
pub struct PendingQueue {
    entries: VecDeque<Pending>,
    /// Bytes of all entries, in order; those before `head` are of entries that are gone.
    bytes: Vec<u8>,
    head: usize,
    /// The entries that open or close a session, by session and zxid.
    session_ops: BTreeMap<(i64, Zxid), Op>,
    /// Their sessions, by zxid.
    session_of: BTreeMap<Zxid, i64>,
    /// Zxid and size of each large txn that no larger one follows. The first ones may have been applied.
    large: VecDeque<(Zxid, usize)>,
}

impl PendingQueue {
    /// The number of txns.
    pub fn len(&self) -> usize {
        self.entries.len()
    }

    /// The bytes of the txns.
    pub fn bytes(&self) -> usize {
        let ends = self.entries.front().zip(self.entries.back());
        ends.map_or(0, |(first, last)| last.bytes.end - first.bytes.start)
    }

    /// True when everything is applied.
    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// Adds a txn at the end.
    pub fn push(&mut self, zxid: Zxid, request: Request, txn: &[u8]) {
        // Dropping the front when it is the larger half keeps the cost at one move a byte.
        if self.head > 64 << 10 && self.head * 2 > self.bytes.len() {
            self.bytes.drain(..self.head);
            for entry in &mut self.entries {
                entry.bytes = entry.bytes.start - self.head..entry.bytes.end - self.head;
            }
            self.head = 0;
        }

        if is_session_op(request.op) {
            let session = i64::from_be_bytes(*txn.first_chunk().expect("a txn has a header"));
            self.session_ops.insert((session, zxid), request.op);
            self.session_of.insert(zxid, session);
        }
        if txn.len() > SMALL_BYTES_MAX {
            self.note_large(zxid, txn.len());
        }

        let start = self.bytes.len();
        self.bytes.extend_from_slice(txn);
        self.entries.push_back(Pending { zxid, request, bytes: start..self.bytes.len() });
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

    /// The bytes of the largest txn; 0 if all are small.
    pub fn largest_bytes(&self) -> usize {
        self.large.get(self.first_large()).map_or(0, |(_, size)| *size)
    }

    /// The zxids, oldest first.
    pub fn zxids(&self) -> impl Iterator<Item = Zxid> + Clone + '_ {
        self.entries.iter().map(|entry| entry.zxid)
    }

    /// The txns, oldest first.
    pub fn txns(&self) -> impl Iterator<Item = (Zxid, &[u8])> + Clone {
        self.entries.iter().map(|entry| (entry.zxid, &self.bytes[entry.bytes.clone()]))
    }

    /// The txns after this zxid, oldest first. The earlier ones are not walked over.
    pub fn txns_after(&self, zxid: Zxid) -> impl Iterator<Item = (Zxid, &[u8])> + Clone {
        self.entries_after(zxid).map(|entry| (entry.zxid, &self.bytes[entry.bytes.clone()]))
    }

    /// The queue entries after this zxid, oldest first.
    pub fn entries_after(&self, zxid: Zxid) -> impl Iterator<Item = &Pending> + Clone {
        self.entries.range(self.entries.partition_point(|entry| entry.zxid <= zxid)..)
    }

    /// Whether a pending txn creates the session, and no later one closes it.
    pub fn opens_session(&self, session: i64) -> bool {
        self.session_ops_of(session).next() == Some(Op::CREATE_SESSION)
    }

    /// Whether pending txns create the session and then close it.
    pub fn opens_and_closes_session(&self, session: i64) -> bool {
        let mut ops = self.session_ops_of(session);
        ops.next() == Some(Op::CLOSE_SESSION) && ops.any(|op| op == Op::CREATE_SESSION)
    }

    /// The txns that open or close a session, newest first.
    fn session_ops_of(&self, session: i64) -> impl Iterator<Item = Op> {
        let all = (session, Zxid(i64::MIN))..=(session, Zxid(i64::MAX));
        self.session_ops.range(all).rev().map(|(_, op)| *op)
    }

    /// An entry has left the queue.
    #[inline]
    fn remove_from_session_index(&mut self, entry: &Pending) {
        if is_session_op(entry.request.op) {
            let session = self.session_of.remove(&entry.zxid).expect("it was listed");
            self.session_ops.remove(&(session, entry.zxid));
        }
    }

    /// No client waits for these txns any more.
    pub fn forget_clients(&mut self) {
        for entry in &mut self.entries {
            entry.request.client = None;
        }
    }

    /// Drops the txns above this one: they were never logged.
    pub fn truncate(&mut self, zxid: Zxid) {
        while self.entries.back().is_some_and(|entry| entry.zxid > zxid) {
            let entry = self.entries.pop_back().expect("there is one");
            self.bytes.truncate(entry.bytes.start);
            self.remove_from_session_index(&entry);
        }
    }

    /// Takes the oldest txn if its zxid is at most this.
    pub fn pop_through(&mut self, zxid: Zxid) -> Option<Pending> {
        if self.entries.front()?.zxid > zxid {
            return None;
        }
        let entry = self.entries.pop_front()?;
        self.head = entry.bytes.end;
        self.remove_from_session_index(&entry);
        Some(entry)
    }

    /// Prefetches the znodes of the oldest txns, at most through this zxid, and returns the number of those
    /// txns. `bytes` are those of [`PendingQueue::take_bytes`].
    pub fn warm(&self, zxid: Zxid, bytes: &[u8], prefetcher: &mut Warmer<'_>) -> usize {
        let is_next = |entry: &&Pending| {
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

    /// Takes the bytes out while entries are applied; `put_bytes` returns them.
    pub fn take_bytes(&mut self) -> Vec<u8> {
        std::mem::take(&mut self.bytes)
    }

    /// Takes the bytes back.
    pub fn put_bytes(&mut self, bytes: Vec<u8>) {
        assert!(self.bytes.is_empty(), "txns were queued while others were applied");
        self.bytes = bytes;
        if self.entries.is_empty() {
            self.bytes.clear();
            self.head = 0;
            // One large txn must not hold its memory for ever.
            self.bytes.shrink_to(1 << 20);
            self.entries.shrink_to(ENTRIES_KEPT);
        }
    }
}

fn is_session_op(op: Op) -> bool {
    matches!(op, Op::CREATE_SESSION | Op::CLOSE_SESSION)
}

/// An error txn has no path; looking up what is read instead does no harm.
fn prefetch_path(body: &[u8], prefetcher: &mut Warmer<'_>) {
    if let Ok(Some(path)) = Reader::new(body).buffer("path") {
        prefetcher.add(path);
    }
}

fn prefetch_multi(body: &[u8], prefetcher: &mut Warmer<'_>) {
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

    /// Txns of these sessions, with zxids from 1.
    fn queue(txns: impl IntoIterator<Item = (i64, Op)>) -> PendingQueue {
        let mut queue = PendingQueue::default();
        for (zxid, (session, op)) in (1..).zip(txns) {
            let request = Request::new(None, RequestHeader { xid: 0, op }, Now::default());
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
