//! Tells the shell which requests are better left in their sockets for now.
//!
//! The core handles every request that it gets, so this advice never affects a result.

use zk_wire::Op;

use super::request::RequestFrame;
use super::{ClientManager, write_window};
use crate::conn::ClientConn;
use crate::ids::ConnId;
use crate::replica::pipeline::CommitPipeline;
use crate::request::estimate::ReplySizeEstimator;

/// A read is large if its expected reply exceeds this size. Smaller reads are queued, so that the
/// client's later writes do not have to wait for a round trip.
const QUEUED_REPLY_BYTES_MAX: usize = 128 << 10;

impl ClientManager {
    #[inline]
    pub fn is_write_window_full(&self) -> bool {
        self.write_window.is_full()
    }

    pub fn is_bulk_write(&self, id: ConnId, op: Op, bytes: usize) -> bool {
        self.conns.get(id).is_some_and(|conn| write_window::bulk_cost(conn, op, bytes) > 0)
    }

    #[inline]
    pub fn would_queue_large_read(
        &self,
        pipeline: &CommitPipeline,
        id: ConnId,
        frame: &[u8],
    ) -> bool {
        self.conns.get(id).is_some_and(|conn| {
            !conn.waiting.is_empty() && self.are_served() && is_large_read(pipeline, conn, frame)
        })
    }
}

fn is_large_read(pipeline: &CommitPipeline, conn: &ClientConn, frame: &[u8]) -> bool {
    let Some(RequestFrame { header, body, .. }) = RequestFrame::decode(frame) else { return false };
    if !ReplySizeEstimator::has_variable_size(header.op) {
        return header.op == Op::GET_ALL_CHILDREN_NUMBER;
    }
    let mut estimator = conn.reply_estimator(pipeline.tree());
    estimator.bytes_max = QUEUED_REPLY_BYTES_MAX;
    estimator.reply_bytes(header.op, body) > QUEUED_REPLY_BYTES_MAX
}
