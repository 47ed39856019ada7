//! Extends the timeouts of a synchronization for as long as it makes progress.
//!
//! Sending or writing a large snapshot can take longer than `initLimit`, and a retry would take
//! just as long. Only completed work counts as progress, so a stalled disk or link still times out.

use super::learner_handler::LearnerStage;
use super::{Leader, LeaderPhase, LearnerHandler};
use crate::ids::PeerId;
use crate::replica::ensemble::context::RoleContext;
use crate::replica::ensemble::peers::QuorumTimeouts;
use crate::zab::packet::kind;

impl Leader {
    /// Handles a slice of the leader's own snapshot.
    pub(super) fn on_snapshot_slice(&mut self, replica: &mut RoleContext) {
        self.on_cursor_advanced();
        // A waiting learner must get the cursor before the next snapshot can take it.
        if !replica.pipeline.tree().is_snapshot_running() {
            self.synchronize_waiting(replica);
        }
    }

    /// Records progress for the learners that are waiting for the tree's snapshot cursor.
    pub(super) fn on_cursor_advanced(&mut self) {
        for learner in self.learners.values_mut() {
            learner.has_sync_progress |= learner.stage.awaits_sync();
        }
    }

    /// Extends the timeouts that depend on the progress made in the past half tick.
    pub(super) fn extend_sync_timeouts(&mut self, replica: &mut RoleContext) {
        let awaits_quorum = self.phase == LeaderPhase::Synchronizing;
        for peer in self.peers_where(|learner| !learner.serves()) {
            let learner = self.learner_mut(peer);
            let has_progress = std::mem::take(&mut learner.has_sync_progress);
            if has_progress && !learner.stage.awaits_leader() {
                learner.pings.reset_silence();
            }
            let is_voter = replica.peers.electorate().counts(learner.sid);
            // Until a quorum has formed, the leader's own deadline limits the wait.
            if has_progress || (awaits_quorum && learner.stage.awaits_leader()) {
                self.keep_alive(replica, peer);
            }
            if has_progress && awaits_quorum && is_voter {
                self.deadlines.restart_phase(replica);
            }
        }
    }

    /// Disconnects the voters that have gone silent while a new leader is waiting for its quorum.
    /// This must be called once per half tick.
    ///
    /// Other servers do not join a leader without a quorum, so one voter's progress must not hide
    /// the failure of another.
    pub(super) fn drop_silent_voters(&mut self, replica: &mut RoleContext) {
        if self.phase != LeaderPhase::Synchronizing {
            return;
        }
        let limits = replica.peers.limits;
        for peer in self.peers_where(|learner| replica.peers.electorate().counts(learner.sid)) {
            let learner = self.learner_mut(peer);
            let limit_ms = silence_ms_max(learner, limits);
            if learner.pings.count_silence() > 2 * (limit_ms / limits.tick_ms) {
                self.drop_learner(replica, peer, "the learner is lagging or not responding");
            }
        }
    }

    /// Extends the timeouts at both ends of a connection on which the leader has nothing to send.
    /// In the other stages, the transferred data extends them, unless the learner has stopped
    /// reading to store its snapshot.
    fn keep_alive(&mut self, replica: &mut RoleContext, peer: PeerId) {
        let learner = &self.learners[&peer];
        let is_idle = learner.stage.awaits_leader() || learner.stage == LearnerStage::Offered;
        // ZooKeeper does not expect a ping before UPTODATE.
        if is_idle && learner.runs_agent {
            replica.cx.send_packet(peer, kind::PING, replica.pipeline.logged(), None);
            self.extend_timeout(replica.peers.limits, peer);
        } else if learner.stage == LearnerStage::SendingChunk {
            self.extend_timeout(replica.peers.limits, peer);
        }
    }
}

/// Returns how long a new leader lets a voter stay silent.
fn silence_ms_max(learner: &LearnerHandler, limits: QuorumTimeouts) -> i64 {
    let is_pinged = learner.stage.awaits_leader() && learner.runs_agent;
    if is_pinged { limits.sync_ms.min(limits.init_ms) } else { limits.init_ms }
}
