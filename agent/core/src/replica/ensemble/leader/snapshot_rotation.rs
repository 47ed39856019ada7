//! Interrupts a slow snapshot transfer if other voters could complete the quorum instead, or if
//! the transfer keeps the leader from freeing disk space or memory.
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
        if self.has_quorum_without_transfer(replica) {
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

    /// Disconnects the snapshot's receiver so that the leader can take its own snapshot.
    ///
    /// This only applies to a learner that receives data more slowly than clients write it, and
    /// so could not keep up anyway. A faster learner might never join if it had to start over.
    pub(super) fn on_snapshot_overdue(&mut self, replica: &mut RoleContext) {
        let Some(peer) = replica.pipeline.snapshot_receiver() else { return };
        let can_commit = self.serves() && self.has_quorum_without_transfer(replica);
        if !can_commit || !replica.pipeline.is_transfer_outpaced() {
            return;
        }
        let reason = format!(
            "the log has filled the disk during the slow transfer to server {}; add disk space or \
             reduce the write load",
            self.learners[&peer].sid
        );
        // This comes first, because dropping the learner would start the next learner's transfer.
        replica.pipeline.replace_transfer_with_snapshot(&mut replica.cx);
        self.drop_learner(replica, peer, &reason);
    }

    /// Disconnects the snapshot's receiver if clients change znodes faster than it receives their
    /// previous states, and those no longer fit into memory.
    pub(super) fn drop_outpaced_receiver(&mut self, replica: &mut RoleContext) {
        if replica.pipeline.has_saved_too_much(replica.cx.config)
            && let Some(peer) = replica.pipeline.snapshot_receiver()
        {
            let reason = format!(
                "writes have filled the memory during the slow transfer to server {}; raise the \
                 memory limit or reduce the write load",
                self.learners[&peer].sid
            );
            self.drop_learner(replica, peer, &reason);
        }
    }

    fn has_quorum_without_transfer(&self, replica: &RoleContext) -> bool {
        let synced = self
            .ids_with_leader(|learner| learner.follows() && learner.stage >= LearnerStage::Synced);
        replica.peers.electorate().is_quorum(&synced)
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
