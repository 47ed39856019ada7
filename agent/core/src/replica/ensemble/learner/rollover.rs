//! Moves a serving learner into its leader's next epoch. See `leader/rollover.rs` for the protocol.

use super::discovery::terms_of;
use super::{Learner, Phase};
use crate::effect::Level;
use crate::log_events::FOLLOWING;
use crate::replica::ensemble::context::{Host, PacketResult, refuse};
use crate::zab::packet::{Packet, kind};

/// A learner's current step in a rollover. Each variant contains the next epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Rollover {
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
    pub(super) fn on_next_epoch(&mut self, host: &mut Host, packet: &Packet<'_>) -> PacketResult {
        let epochs = host.peers.epochs.saved;
        let epoch = packet.zxid.epoch();
        match (packet.kind, &self.phase) {
            (kind::LEADERINFO, Phase::Serving(None)) if epoch > epochs.accepted => {
                self.terms = terms_of(packet)?;
                self.phase = Phase::Serving(Some(Rollover::Promising(epoch)));
                host.save_epochs(epoch, epochs.current);
            }
            (kind::NEWLEADER, Phase::Serving(step)) if *step == Some(Rollover::Promised(epoch)) => {
                self.phase = Phase::Serving(Some(Rollover::Flushing(epoch)));
                self.enter_next_if_flushed(host);
            }
            (kind, phase) => {
                return refuse(format!(
                    "unexpected packet {kind} for epoch {epoch} in phase {phase:?} with {epochs:?}"
                ));
            }
        }
        Ok(())
    }

    pub(super) fn enter_next_if_flushed(&mut self, host: &mut Host) {
        if let Phase::Serving(Some(Rollover::Flushing(epoch))) = self.phase
            && host.pipeline.is_all_durable()
        {
            self.phase = Phase::Serving(Some(Rollover::Entering(epoch)));
            self.take_lineage(host);
            host.save_epochs(host.peers.epochs.saved.accepted, epoch);
        }
    }

    pub(super) fn on_rollover_saved(&mut self, host: &mut Host, step: Option<Rollover>) {
        match step {
            Some(Rollover::Promising(epoch)) => {
                self.phase = Phase::Serving(Some(Rollover::Promised(epoch)));
                self.send_ack_epoch(host, host.pipeline.logged(), host.peers.epochs.saved.current);
            }
            Some(Rollover::Entering(epoch)) => {
                self.phase = Phase::Serving(None);
                self.epoch = epoch;
                host.peers.voting.election.established(epoch);
                self.ack_leader(host);
                host.cx.log(Level::Info, format!("{FOLLOWING} epoch={epoch}"));
            }
            step => unreachable!("no epoch write is pending in rollover step {step:?}"),
        }
    }
}
