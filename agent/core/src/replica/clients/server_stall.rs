//! Keeps the sessions of waiting clients alive during a stall, such as one caused by a slow disk.
//!
//! Time spent waiting for this server does not count against a client's session timeout. Clients
//! with no request in progress get no such extension.

use zk_wire::Zxid;

use super::ClientManager;
use super::lease::trust_ms;
use crate::bugs::{self, PlantedBug};
use crate::conn::{ConnPhase, HandshakeState};
use crate::replica::context::StepContext;
use crate::replica::pipeline::CommitPipeline;

/// The interval between checks. The server is stalled if requests are waiting at two consecutive
/// checks and nothing was applied in between.
const CHECK_MS: i64 = 250;

#[derive(Debug, Default)]
pub(super) struct ServerStallDetector {
    next_check_ms: i64,
    /// The applied zxid at the last check, if requests were waiting then.
    waiting_at: Option<Zxid>,
}

impl ClientManager {
    /// Returns when [`ClientManager::check_for_stall`] must next run. `is_busy` indicates whether
    /// writes or syncs are in progress.
    pub fn stall_deadline_ms(&self, is_busy: bool) -> i64 {
        if is_busy || self.stall.waiting_at.is_some() { self.stall.next_check_ms } else { i64::MAX }
    }

    pub fn check_for_stall(
        &mut self,
        cx: &mut StepContext,
        pipeline: &mut CommitPipeline,
        is_busy: bool,
    ) {
        if cx.now.mono_ms < self.stall.next_check_ms {
            return;
        }
        self.stall.next_check_ms = cx.now.mono_ms + CHECK_MS;
        let waiting_at = is_busy.then_some(pipeline.applied());
        let before = std::mem::replace(&mut self.stall.waiting_at, waiting_at);
        if !is_busy || before != waiting_at || bugs::on(PlantedBug::WaitCounted) {
            return;
        }

        // If only this server is stalled, the others keep working. A dead client must then not keep
        // its locks for the duration of the stall.
        let is_local_stall = pipeline.applied() < pipeline.committed();
        for id in self.conns.ids() {
            let Some(conn) = self.conns.get(id) else { continue };
            if is_local_stall && conn.lease.heard_ms + trust_ms(conn) < cx.now.mono_ms {
                continue;
            }
            if conn.phase == ConnPhase::Opening && conn.handshake == HandshakeState::Accepted {
                // Answer the handshake early, because the client cannot ping until then and would
                // abandon its session. Its requests still wait for the writes from its earlier
                // connections.
                if self.touch(pipeline, id) {
                    self.answer_alive(cx, pipeline, id);
                }
            } else if !conn.waiting.is_empty() || conn.throttled > 0 {
                self.on_unread(pipeline, id);
            }
        }
    }
}
