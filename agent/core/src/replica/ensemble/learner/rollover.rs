//! Moves a serving learner into its leader's next epoch. See `leader/rollover.rs` for the protocol.

use super::{Learner, LearnerPhase};
use crate::effect::LogLevel;
use crate::log_events::FOLLOWING;
use crate::replica::ensemble::context::{PacketResult, RoleContext, refuse};
use crate::zab::message::JoinTerms;
use crate::zab::packet::{QuorumPacket, kind};

/// A learner's current step in a rollover. Each variant contains the next epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LearnerRollover {
    /// The epoch is being stored as the accepted one.
    Promising(i64),
    Promised(i64),
    /// NEWLEADER has arrived, and the log is not on disk yet.
    Flushing(i64),
    /// The epoch is being stored as the current one.
    Entering(i64),
}

impl Learner {
    /// Handles a LEADERINFO or NEWLEADER packet that arrives while the learner is serving.
    pub(super) fn on_next_epoch(
        &mut self,
        replica: &mut RoleContext,
        packet: &QuorumPacket<'_>,
    ) -> PacketResult {
        let epochs = replica.peers.epochs.saved;
        let epoch = packet.zxid.epoch();
        match (packet.kind, &self.phase) {
            (kind::LEADERINFO, LearnerPhase::Serving(None)) if epoch > epochs.accepted => {
                let marker = self.check_marker(replica, packet)?;
                self.terms = marker.map(|marker| JoinTerms::decode(marker.records)).transpose()?;
                self.phase = LearnerPhase::Serving(Some(LearnerRollover::Promising(epoch)));
                replica.save_epochs(epoch, epochs.current);
            }
            (kind::NEWLEADER, LearnerPhase::Serving(step))
                if *step == Some(LearnerRollover::Promised(epoch)) =>
            {
                self.phase = LearnerPhase::Serving(Some(LearnerRollover::Flushing(epoch)));
                self.enter_next_if_flushed(replica);
            }
            (kind, phase) => {
                return refuse(format!(
                    "unexpected packet {kind} for epoch {epoch} in phase {phase:?} with {epochs:?}"
                ));
            }
        }
        Ok(())
    }

    pub(super) fn enter_next_if_flushed(&mut self, replica: &mut RoleContext) {
        if let LearnerPhase::Serving(Some(LearnerRollover::Flushing(epoch))) = self.phase
            && replica.pipeline.is_all_durable()
        {
            self.phase = LearnerPhase::Serving(Some(LearnerRollover::Entering(epoch)));
            self.store_lineage(replica);
            replica.save_epochs(replica.peers.epochs.saved.accepted, epoch);
        }
    }

    pub(super) fn on_rollover_saved(
        &mut self,
        replica: &mut RoleContext,
        step: Option<LearnerRollover>,
    ) {
        match step {
            Some(LearnerRollover::Promising(epoch)) => {
                self.phase = LearnerPhase::Serving(Some(LearnerRollover::Promised(epoch)));
                self.send_ack_epoch(
                    replica,
                    replica.pipeline.logged(),
                    replica.peers.epochs.saved.current,
                );
            }
            Some(LearnerRollover::Entering(epoch)) => {
                self.phase = LearnerPhase::Serving(None);
                self.epoch = epoch;
                replica.peers.voting.election.on_established(epoch);
                self.ack_leader(replica);
                replica.cx.log(LogLevel::Info, format!("{FOLLOWING} epoch={epoch}"));
            }
            step => unreachable!("no epoch write is pending in rollover step {step:?}"),
        }
    }
}
