//! The leader's broadcast phase: proposing transactions, counting acknowledgments and committing.

use std::ops::Range;

use zk_wire::Zxid;

use super::{Leader, LeaderHandle, LearnerHandler};
use crate::bugs::{self, PlantedBug};
use crate::effect::Effect;
use crate::ids::PeerId;
use crate::members::{Electorate, KnownMemberships, Sid};
use crate::replica::clients::ClientEventContext;
use crate::replica::context::StepContext;
use crate::replica::ensemble::context::{PacketResult, RoleContext, RoleResult, refuse};
use crate::zab::packet::{self, kind};

/// The state that determines when the leader commits next.
#[derive(Debug)]
pub(super) struct CommitState {
    /// Whether acknowledgments have arrived since the last commit. Always false between steps.
    has_new_acks: bool,
    /// A transaction that a quorum must have before anything more is committed. See
    /// [`Leader::propose_barrier`].
    barrier: Zxid,
}

impl CommitState {
    pub fn new() -> CommitState {
        CommitState { has_new_acks: false, barrier: Zxid::ZERO }
    }

    pub fn take_new_acks(&mut self) -> bool {
        std::mem::take(&mut self.has_new_acks)
    }

    pub fn set_barrier(&mut self, zxid: Zxid) {
        self.barrier = zxid;
    }
}

/// A proposal that a follower has not acknowledged yet. Its age measures the follower's lag.
#[derive(Clone, Copy, Debug)]
pub(super) struct AwaitedAck {
    pub(super) zxid: Zxid,
    /// The time at which the leader began to wait.
    pub(super) since_ms: i64,
    /// The later of `since_ms` and the time of the follower's last acknowledgment.
    pub(super) progress_ms: i64,
}

impl AwaitedAck {
    pub(super) fn new(zxid: Zxid, now_ms: i64) -> AwaitedAck {
        AwaitedAck { zxid, since_ms: now_ms, progress_ms: now_ms }
    }
}

impl Leader {
    /// Sends a new transaction to the followers. `txn` is its range in the effect buffer.
    pub fn propose(&mut self, cx: &mut StepContext, zxid: Zxid, txn: Range<usize>) {
        let bytes = cx.encode(|out| packet::put_within(kind::PROPOSAL, zxid, txn, out));
        for (peer, learner) in
            self.learners.iter_mut().filter(|(_, learner)| learner.acknowledges())
        {
            learner.awaited_ack.get_or_insert(AwaitedAck::new(zxid, cx.now.mono_ms));
            learner.queued.add(1, cx.now.mono_ms);
            cx.push(Effect::SendPeer { peer: *peer, bytes: bytes.clone() });
        }
    }

    /// Records that a follower has all transactions through `zxid` on disk.
    pub(super) fn on_ack(
        &mut self,
        replica: &mut RoleContext,
        peer: PeerId,
        zxid: Zxid,
    ) -> PacketResult {
        let last = self.last_proposed(replica.pipeline);
        let learner = self.learner_mut(peer);
        if zxid.counter() == 0 || zxid <= learner.acked {
            return Ok(());
        }
        if zxid > last {
            return refuse(format!(
                "the follower acknowledged {zxid}, but {last} is the last proposal"
            ));
        }

        learner.acked = zxid;
        if let Some(awaited) = &mut learner.awaited_ack {
            awaited.progress_ms = replica.now_ms();
        }
        if let Some(awaited) = learner.awaited_ack.take_if(|awaited| awaited.zxid <= zxid) {
            replica.cx.metrics.add_ack(learner.sid, replica.cx.now.mono_ms - awaited.since_ms);
        }
        self.commits.has_new_acks = true;
        Ok(())
    }

    /// Returns the largest value that a quorum has reached. `own` is the leader's value, and
    /// `value_of` returns a follower's.
    pub(super) fn reached_by_quorum<T: Ord + Copy>(
        &self,
        electorate: &Electorate<'_>,
        own: T,
        value_of: impl Fn(&LearnerHandler) -> T,
    ) -> Option<T> {
        let followers = self.learners.values().filter(|learner| learner.acknowledges());
        let values =
            followers.map(|learner| (learner.sid, value_of(learner))).chain([(self.me, own)]);
        let has_reached =
            |sid, value| values.clone().any(|(server, reached)| server == sid && reached >= value);
        values.clone().fold(None, |best, (_, value)| {
            let is_better =
                Some(value) > best && electorate.has_quorum(|sid| has_reached(sid, value));
            if is_better { Some(value) } else { best }
        })
    }

    /// Returns the newest transaction that a quorum has on disk.
    fn durable_on_quorum(&self, electorate: &Electorate<'_>, durable: Zxid) -> Option<Zxid> {
        if bugs::on(PlantedBug::CommitAlone) {
            return Some(durable);
        }
        self.reached_by_quorum(electorate, durable, |learner| learner.acked)
    }

    /// Returns the zxid through which the leader can commit next.
    ///
    /// Transactions before a reconfig need a quorum of the old membership, and those after it need
    /// a quorum of the new one. The reconfig is committed on its own and needs both quorums.
    fn committable(
        &self,
        known: &KnownMemberships,
        durable: Zxid,
        committed: Zxid,
    ) -> Option<Zxid> {
        let is_due = |zxid: &Zxid| *zxid > committed && *zxid >= self.commits.barrier;
        let acked_by = |electorate| self.durable_on_quorum(&electorate, durable).filter(is_due);
        match known.proposed.as_ref().map(|next| next.version) {
            None => acked_by(known.electorate()),
            Some(reconfig) if committed.0 + 1 < reconfig => {
                Some(acked_by(known.committed.electorate())?.min(Zxid(reconfig - 1)))
            }
            Some(reconfig) => {
                let is_acked = acked_by(known.electorate()).is_some();
                (is_acked && durable >= Zxid(reconfig)).then_some(Zxid(reconfig))
            }
        }
    }

    /// Commits and applies the transactions that a quorum has on disk.
    pub(super) fn commit(&mut self, replica: &mut RoleContext) -> RoleResult {
        if !self.serves() {
            return self.advance(replica);
        }

        while let before = replica.pipeline.committed()
            && let Some(zxid) =
                self.committable(replica.peers.known(), replica.pipeline.durable(), before)
        {
            assert!(
                zxid <= replica.pipeline.logged(),
                "{zxid} was acknowledged but never proposed"
            );
            replica.pipeline.commit(zxid);
            let sent = self.answer_syncs_before(replica, before, zxid);
            match &replica.peers.known().proposed {
                Some(next) if next.version == zxid.0 => {
                    self.commit_reconfig(replica, sent, next.clone())?
                }
                Some(_) => self.send_commits(replica, sent, zxid, -1),
                None => {
                    self.send_commits(replica, sent, zxid, -1);
                    break;
                }
            }
        }

        self.apply(replica);
        Ok(())
    }

    /// Sends the commits that follow `before`, up to and including `last`. If one of them is a
    /// reconfig, `leader` names the next leader.
    pub(super) fn send_commits(
        &mut self,
        replica: &mut RoleContext,
        before: Zxid,
        last: Zxid,
        leader: Sid,
    ) {
        let txns =
            replica.pipeline.pending().txns_after(before).take_while(|(zxid, _)| *zxid <= last);
        // The zxids of an epoch have no gaps.
        let earlier = if before.epoch() == last.epoch() { before.counter() } else { 0 };
        let count = u64::from(last.counter().saturating_sub(earlier));

        for observers in [false, true] {
            let receivers = self
                .learners
                .iter_mut()
                .filter(|(_, learner)| learner.serves() && learner.observer == observers);
            let put = if observers { packet::put_inform } else { packet::put_commit };
            let encode = |out: &mut Vec<u8>| {
                for (zxid, txn) in txns.clone() {
                    put(zxid, txn, leader, out);
                }
            };
            let mut encoded = None;
            for (peer, learner) in receivers {
                learner.queued.add(count, replica.cx.now.mono_ms);
                let bytes = encoded.get_or_insert_with(|| replica.cx.encode(encode)).clone();
                replica.cx.push(Effect::SendPeer { peer: *peer, bytes });
            }
        }
    }

    pub(super) fn apply(&mut self, replica: &mut RoleContext) {
        let upstream = &mut LeaderHandle { leader: self, peers: replica.peers };
        let server =
            &mut ClientEventContext { cx: &mut replica.cx, pipeline: replica.pipeline, upstream };
        if replica.clients.apply_committed(server) {
            self.on_applied(replica);
        }
    }

    /// Resumes the work that was waiting for transactions to be applied.
    pub(super) fn on_applied(&mut self, replica: &mut RoleContext) {
        self.answer_syncs(replica);
        self.answer_revalidations(replica);
        if self.serves() {
            self.synchronize_waiting(replica);
            self.continue_rollover(replica);
        }
    }
}
