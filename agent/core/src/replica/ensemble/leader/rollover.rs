//! Starts the next epoch without an election before the zxid counter overflows.
//!
//! All learners must run zk-agent and be up to date. First, every follower acknowledges the last
//! transaction of the old epoch, so that all histories are equal. The leader then repeats the steps
//! of a new leader over the existing connections: it stores the epoch, a quorum promises to follow
//! it (LEADERINFO, ACKEPOCH), the leader enters it, and a quorum enters it (NEWLEADER, ACK).
//!
//! Writes that arrive in the meantime get zxids in the next epoch, but are not logged or proposed
//! until that epoch is established. If a step fails, the leader steps down and discards them.
//!
//! ZooKeeper learners do not support rollovers. If one is connected, the leader steps down instead.

use std::collections::BTreeSet;

use zk_wire::Zxid;

use super::learner_handler::LearnerStage;
use super::lineage::lineage_with;
use super::{Leader, LearnerHandler};
use crate::effect::{Effect, LogLevel};
use crate::ids::PeerId;
use crate::log_events::LEADING;
use crate::members::Sid;
use crate::replica::ensemble::context::{PacketResult, RoleContext, RoleResult, leave, refuse};
use crate::replica::pipeline::CommitPipeline;
use crate::zab::epoch::first_zxid;
use crate::zab::packet::{QuorumPacket, kind};

/// How long a follower may take to acknowledge the transactions of the old epoch.
const DRAIN_MS: i64 = 1_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum RolloverStep {
    /// The leader is waiting for every follower to acknowledge the old epoch's transactions.
    Draining,
    /// The leader is storing the new epoch as its accepted epoch.
    Promising,
    /// The leader is waiting for a quorum to promise to follow the new epoch.
    Promised,
    /// The leader is storing the new epoch as its current epoch.
    Entering,
    /// The leader is waiting for a quorum to enter the new epoch.
    Offered,
}

#[derive(Debug)]
pub(super) struct EpochRollover {
    epoch: i64,
    /// The last zxid of the old epoch.
    last: Zxid,
    step: RolloverStep,
    /// The deadline for the current step.
    due_ms: i64,
    begun_ms: i64,
    /// The servers that have completed the current step, including the leader.
    done: BTreeSet<Sid>,
}

impl EpochRollover {
    pub fn deadline_ms(&self) -> i64 {
        self.due_ms
    }
}

impl Leader {
    /// Returns the first zxid of the next epoch if a rollover is in progress.
    pub fn next_epoch(&self) -> Option<Zxid> {
        self.rollover.as_ref().map(|rollover| first_zxid(rollover.epoch))
    }

    /// Returns the zxid at which the leader's history ends.
    ///
    /// This excludes writes that are waiting for the next epoch, because no learner has them and
    /// their epoch is not in the lineage yet. After a restore, a learner may even have different
    /// transactions with the same zxids.
    pub(super) fn last_proposed(&self, pipeline: &CommitPipeline) -> Zxid {
        self.rollover.as_ref().map_or(pipeline.logged(), |rollover| rollover.last)
    }

    /// Returns whether an ACK acknowledges an epoch rather than a proposal. A slow learner may send
    /// such an ACK after the rollover has finished.
    pub(super) fn is_epoch_ack(&self, zxid: Zxid) -> bool {
        zxid == self.next_epoch().unwrap_or_else(|| first_zxid(self.epoch))
    }

    /// Starts a rollover if one is due. If that is not possible, steps down before the counter
    /// overflows.
    pub(super) fn check_counter(&mut self, replica: &mut RoleContext) -> RoleResult {
        let counter = replica.pipeline.logged().counter();
        let limit = replica.cx.config.epoch_txns_max;
        // Until a new leader is serving, the counter belongs to the previous epoch.
        let is_due = counter > limit && self.serves() && self.rollover.is_none();
        // Half of the remaining range is more than any leader can propose between two checks.
        if is_due
            && !self.begin_rollover(replica, self.epoch + 1)
            && counter > limit + (u32::MAX - limit) / 2
        {
            return leave("the zxid counter of this epoch is nearly exhausted");
        }
        Ok(())
    }

    /// Starts a rollover to `epoch`, or returns false if that is not possible now. The leader must
    /// be serving, and no other rollover may be in progress.
    pub(super) fn begin_rollover(&mut self, replica: &mut RoleContext, epoch: i64) -> bool {
        let is_ready = |learner: &LearnerHandler| {
            let can_follow =
                learner.runs_agent && learner.serves() && learner.entered_epoch == self.epoch;
            can_follow || learner.stage <= LearnerStage::Introduced
        };
        let is_busy = replica.peers.known().proposed.is_some() || replica.peers.stopping;
        if is_busy || epoch > i64::from(i32::MAX) || !self.learners.values().all(is_ready) {
            return false;
        }

        let now_ms = replica.now_ms();
        self.rollover = Some(EpochRollover {
            epoch,
            last: replica.pipeline.logged(),
            step: RolloverStep::Draining,
            due_ms: now_ms + DRAIN_MS,
            begun_ms: now_ms,
            done: BTreeSet::new(),
        });
        self.continue_rollover(replica);
        true
    }

    /// Starts the next step of the rollover if the current step is complete.
    pub(super) fn continue_rollover(&mut self, replica: &mut RoleContext) {
        let Some(rollover) = &mut self.rollover else { return };
        let epoch = rollover.epoch;
        let last = rollover.last;
        let has_quorum = replica.peers.electorate().is_quorum(&rollover.done);
        let mut followers = self.learners.values().filter(|learner| learner.acknowledges());
        let is_drained = replica.pipeline.applied() == last && replica.pipeline.durable() == last;

        let (step, current) = match rollover.step {
            RolloverStep::Draining
                if is_drained && followers.all(|learner| learner.has_on_disk(last)) =>
            {
                (RolloverStep::Promising, replica.peers.epochs.saved.current)
            }
            RolloverStep::Promised if has_quorum => {
                let lineage = lineage_with(replica, epoch, last);
                replica.peers.provenance.set_lineage(&mut replica.cx, lineage);
                (RolloverStep::Entering, epoch)
            }
            RolloverStep::Offered if has_quorum => {
                self.finish_rollover(replica);
                return;
            }
            _ => return,
        };
        rollover.step = step;
        rollover.due_ms = replica.now_ms() + replica.peers.limits.sync_ms;
        replica.save_epochs(epoch, current);
    }

    pub(super) fn on_rollover_saved(&mut self, replica: &mut RoleContext) {
        let Some(rollover) = &mut self.rollover else { return };
        let (step, kind) = match rollover.step {
            RolloverStep::Promising => (RolloverStep::Promised, kind::LEADERINFO),
            RolloverStep::Entering => (RolloverStep::Offered, kind::NEWLEADER),
            step => unreachable!("no epoch write is pending in rollover step {step:?}"),
        };
        rollover.step = step;
        rollover.done = [self.me].into();

        let EpochRollover { epoch, last, .. } = *rollover;
        for (peer, learner) in self.learners.iter().filter(|(_, learner)| learner.serves()) {
            let data = match step {
                RolloverStep::Promised => {
                    self.leader_info(replica, learner, lineage_with(replica, epoch, last))
                }
                _ => replica.peers.known().committed.text.clone().into_bytes(),
            };
            replica.cx.send_packet(*peer, kind, first_zxid(epoch), Some(&data));
        }
        self.continue_rollover(replica);
    }

    /// Records that a learner has promised to follow the next epoch (ACKEPOCH) or has entered it
    /// (ACK).
    pub(super) fn on_rollover_ack(
        &mut self,
        replica: &mut RoleContext,
        peer: PeerId,
        packet: &QuorumPacket<'_>,
    ) -> PacketResult {
        let learner = self.learner_mut(peer);
        let zxid = packet.zxid;
        let step = if packet.kind == kind::ACKEPOCH {
            RolloverStep::Promised
        } else {
            RolloverStep::Offered
        };
        if step == RolloverStep::Offered {
            learner.entered_epoch = zxid.epoch();
        }
        let sid = learner.sid;

        // The rollover may be past this step already if a quorum answered before this learner did.
        if let Some(EpochRollover { last, done, .. }) =
            self.rollover.as_mut().filter(|rollover| rollover.step == step)
        {
            // If the old epoch has no transactions, a learner's log ends before its first zxid.
            let has_same_history = zxid == *last || (last.counter() == 0 && zxid < *last);
            if step == RolloverStep::Promised && !has_same_history {
                return refuse(format!("the learner's log ends at {zxid} instead of {last}"));
            }
            done.insert(sid);
        }
        self.continue_rollover(replica);
        Ok(())
    }

    /// Establishes the next epoch, then logs and proposes the writes that were waiting for it.
    fn finish_rollover(&mut self, replica: &mut RoleContext) {
        let Some(EpochRollover { epoch, last, begun_ms, .. }) = self.rollover.take() else {
            return;
        };
        self.epoch = epoch;
        replica.pipeline.begin_epoch(first_zxid(epoch));
        replica.peers.voting.election.on_established(epoch);

        let took_ms = replica.now_ms() - begun_ms;
        let waited = replica.pipeline.pending().len();
        let line =
            format!("{LEADING} epoch={epoch} history={last} took_ms={took_ms} waited={waited}");
        replica.cx.log(LogLevel::Info, line);

        for peer in self.peers_where(LearnerHandler::serves) {
            replica.cx.send_packet(peer, kind::UPTODATE, Zxid::NONE, None);
        }
        for (zxid, txn) in replica.pipeline.pending().txns() {
            let txn = replica.cx.encode(|out| out.extend_from_slice(txn));
            replica.cx.push(Effect::Append { zxid, txn: txn.clone() });
            self.propose(&mut replica.cx, zxid, txn);
        }

        self.send_epoch_to_waiting(replica);
        self.on_applied(replica);
    }

    /// Discards the writes that were waiting for the next epoch. Called when the leader steps down.
    pub fn abandon_rollover(&self, pipeline: &mut CommitPipeline) {
        if let Some(rollover) = &self.rollover {
            pipeline.discard_after(rollover.last);
        }
    }

    pub(super) fn on_rollover_tick(&mut self, replica: &mut RoleContext) -> RoleResult {
        let now_ms = replica.now_ms();
        let Some(rollover) = self.rollover.as_mut().filter(|rollover| now_ms >= rollover.due_ms)
        else {
            return Ok(());
        };
        let EpochRollover { epoch, last, step, begun_ms, .. } = *rollover;
        if step != RolloverStep::Draining {
            return leave(format!("the rollover to epoch {epoch} timed out in step {step:?}"));
        }

        rollover.due_ms = now_ms + DRAIN_MS;
        for peer in self.peers_where(|learner| learner.acknowledges() && !learner.has_on_disk(last))
        {
            self.drop_learner(
                replica,
                peer,
                "the follower is delaying the rollover to the next epoch",
            );
        }

        // New learners wait for the next epoch, so they cannot restore a lost quorum.
        let has_quorum = replica.peers.electorate().is_quorum(&self.up_to_date());
        if !has_quorum || now_ms - begun_ms > replica.peers.limits.sync_ms {
            return leave("the last transactions of the old epoch were not committed in time");
        }
        self.continue_rollover(replica);
        Ok(())
    }
}
