//! Begins the next epoch without an election, before the zxid's counter runs out.
//!
//! All learners must be ours and up to date. First every follower acknowledges the last txn of the
//! old epoch, so that the histories are equal. Then the leader repeats the steps of a new leader on
//! the open connections: it stores the epoch, a quorum promises it (LEADERINFO, ACKEPOCH), it
//! enters the epoch, and a quorum enters it (NEWLEADER, ACK). Writes meanwhile get zxids of the
//! next epoch, and are logged and proposed when that is established. If a step fails the leader
//! steps down, and those writes were never logged.
//!
//! Apache's learners cannot do this. With one of them the leader steps down before the counter
//! ends.

use std::collections::BTreeSet;

use zk_wire::Zxid;

use super::follower::Stage;
use super::lineage::lineage_with;
use super::{Follower, Leader};
use crate::effect::{Effect, Level};
use crate::ids::PeerId;
use crate::log_events::LEADING;
use crate::members::Sid;
use crate::replica::ensemble::host::{Host, PacketResult, RoleResult, leave, refuse};
use crate::replica::pipeline::Pipeline;
use crate::zab::epoch::first_zxid;
use crate::zab::extension;
use crate::zab::packet::{Packet, kind};

/// How long a follower may take to acknowledge the old epoch's txns, in ms.
const DRAIN_MS: i64 = 1_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum RolloverStep {
    /// The old epoch's txns are committed, and acknowledged by every follower.
    Draining,
    /// The epoch is being stored as the accepted one.
    Promising,
    /// Learners promise it.
    Promised,
    /// It is being stored as the current one.
    Entering,
    /// Learners enter it.
    Offered,
}

#[derive(Debug)]
pub(super) struct Rollover {
    epoch: i64,
    /// The last zxid of the old epoch.
    last: Zxid,
    step: RolloverStep,
    /// When the step must have ended.
    due_ms: i64,
    begun_ms: i64,
    /// The servers that have completed the step, the leader included.
    done: BTreeSet<Sid>,
}

impl Rollover {
    pub fn deadline_ms(&self) -> i64 {
        self.due_ms
    }
}

impl Leader {
    /// The first zxid of the epoch that is about to begin.
    pub fn next_epoch(&self) -> Option<Zxid> {
        self.rollover.as_ref().map(|rollover| first_zxid(rollover.epoch))
    }

    /// The end of the history. Writes that wait for the next epoch are not a part of it yet: no
    /// learner has them, and their epoch has no branch. After a restore a learner may have other
    /// txns with their zxids.
    pub(super) fn last_proposed(&self, pipeline: &Pipeline) -> Zxid {
        self.rollover.as_ref().map_or(pipeline.logged(), |rollover| rollover.last)
    }

    /// Whether an ACK is for the next epoch, or for the present one from a learner that came late.
    pub(super) fn is_epoch_ack(&self, zxid: Zxid) -> bool {
        zxid == self.next_epoch().unwrap_or_else(|| first_zxid(self.epoch))
    }

    /// Begins a rollover if one is due. If none is possible, steps down before the counter ends.
    pub(super) fn check_counter(&mut self, host: &mut Host) -> RoleResult {
        let counter = host.pipeline.logged().counter();
        let limit = host.cx.config.epoch_txns_max;
        // Until a new leader serves, the counter is that of the epoch before.
        let is_due = counter > limit && self.serves() && self.rollover.is_none();
        // Half of the rest is more than any leader proposes between two checks.
        if is_due
            && !self.begin_rollover(host, self.epoch + 1)
            && counter > limit + (u32::MAX - limit) / 2
        {
            return leave("the counter of the epoch is nearly spent");
        }
        Ok(())
    }

    /// Returns false if no rollover is possible now. The leader must serve, and have none running.
    pub(super) fn begin_rollover(&mut self, host: &mut Host, epoch: i64) -> bool {
        let is_ready = |learner: &Follower| {
            let can_follow = learner.supports(extension::EPOCHS)
                && learner.serves()
                && learner.entered == self.epoch;
            can_follow || learner.stage <= Stage::Introduced
        };
        let is_busy = host.peers.known().proposed.is_some() || host.peers.stopping;
        if is_busy || epoch > i64::from(i32::MAX) || !self.learners.values().all(is_ready) {
            return false;
        }

        let now_ms = host.now_ms();
        self.rollover = Some(Rollover {
            epoch,
            last: host.pipeline.logged(),
            step: RolloverStep::Draining,
            due_ms: now_ms + DRAIN_MS,
            begun_ms: now_ms,
            done: BTreeSet::new(),
        });
        self.continue_rollover(host);
        true
    }

    /// Takes the next step if this one is complete.
    pub(super) fn continue_rollover(&mut self, host: &mut Host) {
        let Some(rollover) = &mut self.rollover else { return };
        let epoch = rollover.epoch;
        let last = rollover.last;
        let has_quorum = host.peers.electorate().is_quorum(&rollover.done);
        let mut followers = self.learners.values().filter(|learner| learner.acknowledges());
        let is_drained = host.pipeline.applied() == last && host.pipeline.durable() == last;

        let (step, current) = match rollover.step {
            RolloverStep::Draining if is_drained && followers.all(|learner| learner.has(last)) => {
                (RolloverStep::Promising, host.peers.epochs.saved.current)
            }
            RolloverStep::Promised if has_quorum => {
                let lineage = lineage_with(host, epoch, last);
                host.peers.custody.set_lineage(&mut host.cx, lineage);
                (RolloverStep::Entering, epoch)
            }
            RolloverStep::Offered if has_quorum => {
                self.finish_rollover(host);
                return;
            }
            _ => return,
        };
        rollover.step = step;
        rollover.due_ms = host.now_ms() + host.peers.limits.sync_ms;
        host.save_epochs(epoch, current);
    }

    pub(super) fn on_rollover_saved(&mut self, host: &mut Host) {
        let Some(rollover) = &mut self.rollover else { return };
        let (step, kind) = match rollover.step {
            RolloverStep::Promising => (RolloverStep::Promised, kind::LEADERINFO),
            RolloverStep::Entering => (RolloverStep::Offered, kind::NEWLEADER),
            step => unreachable!("epochs were saved in {step:?}"),
        };
        rollover.step = step;
        rollover.done = [self.me].into();

        let Rollover { epoch, last, .. } = *rollover;
        for (peer, learner) in self.learners.iter().filter(|(_, learner)| learner.serves()) {
            let data = match step {
                RolloverStep::Promised => {
                    self.leader_info(host, learner, lineage_with(host, epoch, last))
                }
                _ => host.peers.known().committed.text.clone().into_bytes(),
            };
            host.cx.send_packet(*peer, kind, first_zxid(epoch), Some(&data));
        }
        self.continue_rollover(host);
    }

    /// A learner has promised the next epoch (ACKEPOCH) or has entered it (ACK).
    pub(super) fn on_rollover_ack(
        &mut self,
        host: &mut Host,
        peer: PeerId,
        packet: &Packet<'_>,
    ) -> PacketResult {
        let learner = self.follower(peer);
        let zxid = packet.zxid;
        let step = if packet.kind == kind::ACKEPOCH {
            RolloverStep::Promised
        } else {
            RolloverStep::Offered
        };
        if step == RolloverStep::Offered {
            learner.entered = zxid.epoch();
        }
        let sid = learner.sid;

        // If the step is another one by now, a quorum has answered before this learner.
        if let Some(Rollover { last, done, .. }) =
            self.rollover.as_mut().filter(|rollover| rollover.step == step)
        {
            // In an epoch without a txn a learner's log ends before the epoch's first zxid.
            let has_same_history = zxid == *last || (last.counter() == 0 && zxid < *last);
            if step == RolloverStep::Promised && !has_same_history {
                return refuse(format!("its log ends at {zxid}, not {last}"));
            }
            done.insert(sid);
        }
        self.continue_rollover(host);
        Ok(())
    }

    /// The next epoch is established: the writes that have waited are logged and proposed.
    fn finish_rollover(&mut self, host: &mut Host) {
        let Some(Rollover { epoch, last, begun_ms, .. }) = self.rollover.take() else { return };
        self.epoch = epoch;
        host.pipeline.begin_epoch(first_zxid(epoch));
        host.peers.voting.election.established(epoch);

        let took_ms = host.now_ms() - begun_ms;
        let waited = host.pipeline.pending().len();
        let line =
            format!("{LEADING} epoch={epoch} history={last} took_ms={took_ms} waited={waited}");
        host.cx.log(Level::Info, line);

        for peer in self.peers_where(Follower::serves) {
            host.cx.send_packet(peer, kind::UPTODATE, Zxid::NONE, None);
        }
        for (zxid, txn) in host.pipeline.pending().txns() {
            let txn = host.cx.encode(|out| out.extend_from_slice(txn));
            host.cx.push(Effect::Append { zxid, txn: txn.clone() });
            self.propose(&mut host.cx, zxid, txn);
        }

        self.send_epoch_to_waiting(host);
        self.on_applied(host);
    }

    /// The leader steps down: the writes that have waited for the next epoch are dropped.
    pub fn abandon_rollover(&self, pipeline: &mut Pipeline) {
        if let Some(rollover) = &self.rollover {
            pipeline.discard_after(rollover.last);
        }
    }

    pub(super) fn on_rollover_tick(&mut self, host: &mut Host) -> RoleResult {
        let now_ms = host.now_ms();
        let Some(rollover) = self.rollover.as_mut().filter(|rollover| now_ms >= rollover.due_ms)
        else {
            return Ok(());
        };
        let Rollover { epoch, last, step, begun_ms, .. } = *rollover;
        if step != RolloverStep::Draining {
            return leave(format!("epoch {epoch} did not begin in {step:?}"));
        }

        rollover.due_ms = now_ms + DRAIN_MS;
        for peer in self.peers_where(|learner| learner.acknowledges() && !learner.has(last)) {
            self.drop_learner(host, peer, "it holds up the next epoch");
        }

        // New learners wait for the next epoch, so they cannot restore a lost quorum.
        let has_quorum = host.peers.electorate().is_quorum(&self.up_to_date());
        if !has_quorum || now_ms - begun_ms > host.peers.limits.sync_ms {
            return leave("the old epoch's last txns are not committed in time");
        }
        self.continue_rollover(host);
        Ok(())
    }
}
