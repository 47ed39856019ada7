//! Decides which requests are better left in their sockets for now.
//!
//! The core handles every request that it gets, so these decisions never affect a result.

use zk_wire::Op;

use super::request::RequestFrame;
use super::{ClientManager, write_window};
use crate::config::Config;
use crate::conn::{WAITING_BYTES_MAX, WAITING_MAX};
use crate::ids::ConnId;
use crate::replica::pipeline::CommitPipeline;
use crate::request::estimate::ReplySizeEstimator;

/// A read is large if its expected reply exceeds this size. Smaller reads are queued, so that the
/// client's later writes do not have to wait for a round trip.
const LARGE_REPLY_BYTES: usize = 128 << 10;
/// The expected replies that the connections with large reads may have queued in total. One commit
/// can release all of them, which takes a few milliseconds.
const QUEUED_REPLY_BYTES_MAX: usize = 8 << 20;
/// The part of that limit that connections may use to exceed their own limit. The rest stays free,
/// so that one busy connection does not stop the large reads of the others.
const BORROWED_BYTES_MAX: usize = QUEUED_REPLY_BYTES_MAX / 2;

impl ClientManager {
    #[inline]
    pub fn is_write_window_full(&self) -> bool {
        self.write_window.is_full()
    }

    pub fn is_bulk_write(&self, id: ConnId, op: Op, bytes: usize) -> bool {
        self.conns.get(id).is_some_and(|conn| write_window::bulk_cost(conn, op, bytes) > 0)
    }

    #[inline]
    pub fn admit_read(&mut self, pipeline: &CommitPipeline, id: ConnId, frame: &[u8]) -> bool {
        let would_queue = self.conns.get(id).is_some_and(|conn| !conn.waiting.is_empty());
        !would_queue || !self.are_served() || self.admit_queued_read(pipeline, id, frame)
    }

    fn admit_queued_read(&mut self, pipeline: &CommitPipeline, id: ConnId, frame: &[u8]) -> bool {
        let Some(RequestFrame { header, body, .. }) = RequestFrame::decode(frame) else {
            return true;
        };
        let mut reply_bytes = 0;
        if ReplySizeEstimator::has_variable_size(header.op) {
            let mut estimator = self.conns[id].reply_estimator(pipeline.tree());
            estimator.bytes_max = LARGE_REPLY_BYTES;
            reply_bytes = estimator.reply_bytes(header.op, body);
        }
        self.admit_estimated_read(id, header.op, reply_bytes)
    }

    /// Returns false if a queued read with this expected reply is too costly to have further
    /// requests queued with it.
    pub(super) fn admit_estimated_read(&mut self, id: ConnId, op: Op, reply_bytes: usize) -> bool {
        // A count has a tiny reply, so no limit on bytes would bound the znodes that a step scans.
        op != Op::GET_ALL_CHILDREN_NUMBER
            && (reply_bytes <= LARGE_REPLY_BYTES
                || self.admit_large_read(id, QUEUED_REPLY_BYTES_MAX))
    }

    /// Returns whether a connection has so many waiting requests that it must be paused.
    ///
    /// A connection may exceed `WAITING_BYTES_MAX` by borrowing from the limit that large reads
    /// share. The reply to a read that follows a large write is expected to be as large as the
    /// write. Without borrowing, a connection could therefore queue only a few such reads per
    /// commit, even on an idle server.
    #[inline]
    pub(super) fn is_queue_full(&mut self, config: &Config, id: ConnId) -> bool {
        let conn = &self.conns[id];
        if conn.waiting.len() + conn.throttled > WAITING_MAX {
            return true;
        }
        if conn.waiting_bytes <= WAITING_BYTES_MAX {
            return false;
        }
        // During a hold, the server keeps its clients connected only if their requests fit in
        // `pending_bytes_max`.
        let borrowed_bytes_max = BORROWED_BYTES_MAX.min(config.pending_bytes_max / 2);
        !self.admit_large_read(id, borrowed_bytes_max)
    }

    /// Returns whether the queues of `id` and of the other large readers total less than `bytes_max`.
    #[cold]
    fn admit_large_read(&mut self, id: ConnId, bytes_max: usize) -> bool {
        let queued_bytes = |id: &ConnId| self.conns.get(*id).map_or(0, |conn| conn.waiting_bytes);
        self.large_readers.retain(|reader| queued_bytes(reader) > LARGE_REPLY_BYTES);
        let others = self.large_readers.iter().filter(|reader| **reader != id);
        if others.chain([&id]).map(queued_bytes).sum::<usize>() >= bytes_max {
            return false;
        }
        if !self.large_readers.contains(&id) {
            self.large_readers.push(id);
        }
        true
    }
}
