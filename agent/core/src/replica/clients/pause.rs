//! Decides when the shell stops and resumes reading from a client.
//!
//! Only this module changes `ClientConn::paused`. A connection resumes when no [`PauseReason`]
//! applies. The reasons are derived from the current state, so they cannot become stale.
//!
//! Leases are checked separately, at the end of each step. That check pauses a connection whose
//! output it delays, and cancels any attempt to resume the connection until the output is sent.

use super::ClientManager;
use crate::effect::Effect;
use crate::ids::ConnId;
use crate::replica::context::StepContext;
use crate::replica::pipeline::CommitPipeline;

/// A reason for a connection to stay paused.
pub(super) enum PauseReason {
    /// The shell is verifying a SASL token from the client.
    SaslCheck,
    /// The server is holding its clients.
    Hold,
    /// The connection or the server has too many requests in progress.
    Overload,
}

impl ClientManager {
    /// Stops reading from a connection, unless it is already paused.
    pub(super) fn pause(&mut self, cx: &mut StepContext, id: ConnId, reason: PauseReason) {
        if !std::mem::replace(&mut self.conns[id].paused, true) {
            let is_backpressure = matches!(reason, PauseReason::Overload);
            cx.push(Effect::Pause { conn: id, is_backpressure });
        }
    }

    pub(super) fn pause_if_needed(
        &mut self,
        cx: &mut StepContext,
        pipeline: &CommitPipeline,
        id: ConnId,
    ) {
        if !self.conns[id].paused && self.is_overloaded(cx, pipeline, id) {
            self.pause(cx, id, PauseReason::Overload);
        }
    }

    /// Stops reading from a connection whose output has to wait for a lease.
    pub(super) fn pause_for_lease(&mut self, cx: &mut StepContext, id: ConnId) {
        self.conns[id].paused = true;
        cx.push(Effect::Pause { conn: id, is_backpressure: false });
    }

    /// Records that a connection is still paused because the lease check dropped its `Resume`.
    pub(super) fn keep_paused(&mut self, id: ConnId) {
        self.conns[id].paused = true;
    }

    pub(super) fn resume_if_possible(
        &mut self,
        cx: &mut StepContext,
        pipeline: &CommitPipeline,
        id: ConnId,
    ) {
        if self.conns[id].paused && self.pause_reason(cx, pipeline, id).is_none() {
            self.conns[id].paused = false;
            cx.push(Effect::Resume { conn: id });
        }
    }

    #[inline]
    fn pause_reason(
        &mut self,
        cx: &StepContext,
        pipeline: &CommitPipeline,
        id: ConnId,
    ) -> Option<PauseReason> {
        if self.conns[id].sasl_xid.is_some() {
            Some(PauseReason::SaslCheck)
        } else if self.hold.is_some() {
            Some(PauseReason::Hold)
        } else if self.is_overloaded(cx, pipeline, id) {
            Some(PauseReason::Overload)
        } else {
            None
        }
    }

    /// Returns whether the connection's queue is full, or the server's queue is full and the
    /// connection already has a request in progress.
    #[inline(always)]
    fn is_overloaded(&mut self, cx: &StepContext, pipeline: &CommitPipeline, id: ConnId) -> bool {
        let queued = pipeline.pending().len().max(self.throttled.len());
        let is_server_full = queued > cx.config.outstanding_max
            || pipeline.pending().bytes() > cx.config.pending_bytes_max;
        self.is_queue_full(cx.config, id) || (is_server_full && self.conns[id].outstanding > 0)
    }
}
