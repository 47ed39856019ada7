//! Interrupts a slow snapshot transfer if other voters could complete the quorum instead.
//!
//! The leader sends one snapshot at a time and cannot know in advance which learner is fastest.
//! The time limit doubles after each interruption, so that a transfer of any length eventually
//! completes. Waiting learners are served in connection order, so an interrupted learner goes last.

use super::Leader;
use super::learner_handler::LearnerStage;
use crate::members::{Electorate, Sid};
use crate::replica::ensemble::context::RoleContext;

/// The number of interruptions after which the time limit stops growing, to prevent an overflow.
const DOUBLINGS_MAX: u32 = 16;

impl Leader {
    /// Disconnects the snapshot's receiver if it has delayed the quorum for too long. This must be
    /// called once per half tick.
    pub(super) fn rotate_snapshot_receiver(&mut self, replica: &mut RoleContext) {
        let synced = self
            .ids_with_leader(|learner| learner.follows() && learner.stage >= LearnerStage::Synced);
        if replica.peers.electorate().is_quorum(&synced) {
            replica.peers.attempts.interrupted_transfers = 0;
            return;
        }
        let Some(peer) = replica.pipeline.snapshot_receiver() else { return };
        if !self.has_alternative_to(self.learners[&peer].sid, &replica.peers.electorate()) {
            return;
        }

        let limits = replica.peers.limits;
        let doublings = replica.peers.attempts.interrupted_transfers.min(DOUBLINGS_MAX);
        let half_ticks_max = (2 * (limits.init_ms / limits.tick_ms)) << doublings;
        let receiver = self.learner_mut(peer);
        receiver.quorum_delay_half_ticks += 1;
        if receiver.quorum_delay_half_ticks > half_ticks_max {
            let reason = format!(
                "the snapshot for server {} is delaying the quorum, so another server goes first",
                receiver.sid
            );
            replica.peers.attempts.interrupted_transfers += 1;
            self.drop_learner(replica, peer, &reason);
        }
    }

    /// Returns whether a voter is waiting and a quorum could form without `receiver`.
    fn has_alternative_to(&self, receiver: Sid, electorate: &Electorate<'_>) -> bool {
        let is_voter_waiting = self.learners.values().any(|learner| {
            learner.follows() && learner.stage.awaits_sync() && electorate.counts(learner.sid)
        });
        let others = self.ids_with_leader(|learner| learner.follows() && learner.sid != receiver);
        is_voter_waiting && electorate.is_quorum(&others)
    }
}
