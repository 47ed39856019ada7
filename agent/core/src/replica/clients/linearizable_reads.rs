//! Makes reads linearizable by treating each one as a sync that carries the read's frame.
//!
//! A read is answered only after a quorum has confirmed the leader later than the read arrived, and
//! this server has applied everything that was committed before then. No clock is involved. Like a
//! sync, a read is also confirmed by a later write of its connection, and by the end of a hold.
//!
//! Confirmations arrive in bursts, and the shell cannot pace replies that it did not ask for. This
//! module therefore limits how many reads wait, and how many are answered between two ticks.

use zk_wire::Zxid;

use super::ClientManager;
use super::pause::PauseReason;
use super::request::{RequestFrame, estimate_reply_bytes};
use super::upstream::ClientEventContext;
use crate::conn::{ClientConn, QueuedRequest};
use crate::ids::ConnId;
use crate::request::cost::result_cost;

/// While this many syncs and reads are unanswered on a server, a connection is paused after each
/// read. The limit keeps pings and acknowledgments from queuing behind a flood of them.
const UNANSWERED_SYNCS_MAX: usize = 16_384;
/// Once answers have cost this much, the remaining confirmed reads wait for the next tick, which is
/// due as soon as the shell has room for replies.
const ANSWER_COST_MAX: usize = 1 << 20;
/// The cost of answering a read, excluding its result.
const ANSWER_COST: usize = 256;

impl ClientManager {
    /// Queues a read, and starts the sync that confirms it.
    #[inline(never)]
    pub(super) fn read_after_sync(
        &mut self,
        server: &mut ClientEventContext,
        id: ConnId,
        frame: &RequestFrame<'_>,
    ) {
        let conn = &mut self.conns[id];
        // A write that has already been answered must not inflate the estimate.
        conn.note_write(0);
        let reply_bytes = estimate_reply_bytes(conn, server.pipeline, frame);
        conn.outstanding += u32::from(frame.header.xid > 0);
        conn.park_until_confirmed(frame.bytes, reply_bytes);

        // The connection resumes with its next reply, so it is paused before the sync can finish.
        let unanswered = server.upstream.unconfirmed_syncs() + self.confirmed_syncs.len();
        // A later write would confirm a costly read regardless of the limit on answers.
        let is_admitted = self.admit_estimated_read(id, frame.header.op, reply_bytes);
        if unanswered >= UNANSWERED_SYNCS_MAX || !is_admitted {
            self.pause(server.cx, id, PauseReason::Overload);
        }
        self.pause_if_needed(server.cx, server.pipeline, id);

        let ClientConn { client, session, .. } = self.conns[id];
        server.upstream.confirm_read(server.cx, server.pipeline, client, session);
        self.answer_synced(server);
    }

    /// Answers the requests that a confirmation has unblocked, and records their cost.
    pub(super) fn answer_confirmed_reads(&mut self, server: &mut ClientEventContext, id: ConnId) {
        let bytes_before = server.cx.effects.bytes.len();
        let scanned_before = server.cx.metrics.scanned_znodes;
        self.drain(server.cx, server.pipeline, id);
        let output_bytes = server.cx.effects.bytes.len() - bytes_before;
        let scanned_znodes = server.cx.metrics.scanned_znodes - scanned_before;
        self.answer_cost += ANSWER_COST + result_cost(output_bytes, scanned_znodes);
    }

    /// Confirms the reads that a connection sent before a hold, subject to the limit on answers.
    pub(super) fn confirm_held_reads(&mut self, server: &mut ClientEventContext, id: ConnId) {
        let conn = &self.conns[id];
        let reads = conn.waiting.iter().filter(|read| matches!(read, QueuedRequest::Sync(..)));
        self.confirmed_syncs.extend(reads.map(|_| (Zxid::ZERO, conn.client)));
        self.release_syncs(server);
    }

    /// Returns whether confirmed reads have to wait for [`ClientManager::continue_reads`].
    #[inline]
    pub(super) fn are_reads_postponed(&self) -> bool {
        self.answer_cost >= ANSWER_COST_MAX
    }

    pub fn set_reply_room(&mut self, has_room: bool) {
        self.has_reply_room = has_room;
    }

    /// Restarts the cost limit, and answers the reads that it has postponed.
    pub fn continue_reads(&mut self, server: &mut ClientEventContext) {
        if !self.has_reply_room {
            return;
        }
        let were_postponed = self.are_reads_postponed();
        self.answer_cost = 0;
        if were_postponed {
            self.release_syncs(server);
        }
    }
}
