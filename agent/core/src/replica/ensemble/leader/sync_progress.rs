//! Extends the timeouts of a synchronization for as long as it makes progress.
//!
//! Sending or writing a large snapshot can take longer than `initLimit`, and a retry would take
//! just as long. Only completed work counts as progress, so a stalled disk or link still times out.

use super::learner_handler::LearnerStage;
use super::{Leader, LeaderPhase};
use crate::ids::PeerId;
use crate::replica::ensemble::context::RoleContext;
use crate::zab::extension;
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

    /// Extends the timeouts that depend on the progress made since the previous call.
    pub(super) fn extend_sync_timeouts(&mut self, replica: &mut RoleContext) {
        let mut has_voter_progress = false;
        for peer in self.peers_where(|learner| learner.has_sync_progress) {
            let learner = self.learner_mut(peer);
            learner.has_sync_progress = false;
            has_voter_progress |= replica.peers.electorate().counts(learner.sid);
            self.keep_alive(replica, peer);
        }

        if has_voter_progress && self.phase == LeaderPhase::Synchronizing {
            self.deadlines.restart_phase(replica);
            let limits = replica.peers.limits;
            let oldest_ms = replica.now_ms() - limits.join_ms();
            // These learners only receive UPTODATE once a quorum has synchronized.
            for peer in self.peers_where(|learner| learner.stage == LearnerStage::Synced) {
                let learner = &self.learners[&peer];
                // Earlier releases keep waiting while they are pinged, but do not answer.
                let waits_silently =
                    learner.supports(extension::PINGS) && !learner.supports(extension::CONFIRMS);
                if !waits_silently && learner.pings.last_packet_ms() < oldest_ms {
                    // Other servers do not join a leader that has silently lost its quorum.
                    self.drop_learner(replica, peer, "the learner is lagging or not responding");
                } else {
                    self.keep_alive(replica, peer);
                }
            }
        }
    }

    /// Extends the timeouts at both ends of a connection on which the leader has nothing to send.
    /// In the other stages, the transferred data extends them.
    fn keep_alive(&mut self, replica: &mut RoleContext, peer: PeerId) {
        let learner = &self.learners[&peer];
        let is_idle = learner.stage.awaits_sync()
            || matches!(learner.stage, LearnerStage::Offered | LearnerStage::Synced);
        // ZooKeeper does not expect a ping before UPTODATE.
        if is_idle && learner.supports(extension::PINGS) {
            replica.cx.send_packet(peer, kind::PING, replica.pipeline.logged(), None);
            self.extend_timeout(replica.peers.limits, peer);
        }
    }
}
