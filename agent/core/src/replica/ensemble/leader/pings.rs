//! Runs the leader's timers, which ping the learners, disconnect unresponsive ones and detect the
//! loss of the quorum.

use std::collections::{BTreeSet, VecDeque};

use zk_wire::Zxid;
use zk_wire::jute::Reader;

use super::broadcast::AwaitedAck;
use super::{Leader, LearnerHandler};
use crate::effect::Effect;
use crate::ids::PeerId;
use crate::members::Sid;
use crate::replica::context::StepContext;
use crate::replica::ensemble::context::{PacketResult, RoleContext, RoleResult, leave};
use crate::replica::ensemble::peers::QuorumTimeouts;
use crate::replica::pipeline::CommitPipeline;
use crate::zab::extension;
use crate::zab::packet::{self, QuorumPacket, kind};

/// The leader's periodic timers. All times are on the monotonic clock.
#[derive(Debug)]
pub(super) struct LeaderTimers {
    /// The number of half ticks since the election. All learners are pinged every half tick.
    half_ticks: i64,
    next_half_tick_ms: i64,
    /// The number of the latest round of pings.
    round: u64,
    round_began_ms: i64,
    /// The time at which the leader next pings its zk-agent learners and checks its own disk.
    next_check_ms: i64,
    /// The zxid at which the leader's disk is stuck behind a quorum of followers, and the time at
    /// which that was first noticed.
    lagging: Option<(Zxid, i64)>,
    /// The last time at which all sessions were extended because no quorum was answering.
    sessions_extended_ms: i64,
}

impl LeaderTimers {
    pub fn new(now_ms: i64) -> LeaderTimers {
        LeaderTimers {
            half_ticks: 0,
            next_half_tick_ms: now_ms,
            round: 0,
            round_began_ms: now_ms,
            next_check_ms: now_ms,
            lagging: None,
            sessions_extended_ms: now_ms,
        }
    }

    pub fn round(&self) -> u64 {
        self.round
    }

    pub fn round_began_ms(&self) -> i64 {
        self.round_began_ms
    }

    pub fn tick(&self) -> i64 {
        self.half_ticks / 2
    }

    /// Returns the time since which the leader's disk has been stuck behind a quorum of followers.
    pub fn lagging_since_ms(&self) -> Option<i64> {
        self.lagging.map(|(_, since_ms)| since_ms)
    }

    pub fn deadline_ms(&self) -> i64 {
        self.next_half_tick_ms.min(self.next_check_ms)
    }
}

/// The timeout and the outstanding pings of one learner. All times are on the monotonic clock.
#[derive(Debug)]
pub(super) struct PingState {
    /// The tick by which the learner must send its next packet.
    deadline_tick: i64,
    last_packet_ms: i64,
    /// How long a new leader has seen neither a packet from this voter nor progress in sending to
    /// it. Counting half ticks keeps a stall of the leader from being blamed on the voter.
    silent_half_ticks: i64,
    /// The round and the send time of each unanswered ping, oldest first.
    unanswered: VecDeque<(u64, i64)>,
    answered_round: u64,
    answered_ms: i64,
}

impl PingState {
    pub fn new(deadline_tick: i64, now_ms: i64) -> PingState {
        PingState {
            deadline_tick,
            last_packet_ms: 0,
            silent_half_ticks: 0,
            unanswered: VecDeque::new(),
            answered_round: 0,
            answered_ms: now_ms,
        }
    }

    pub fn on_packet(&mut self, now_ms: i64) {
        self.last_packet_ms = now_ms;
        self.reset_silence();
    }

    pub fn reset_silence(&mut self) {
        self.silent_half_ticks = 0;
    }

    /// Records the end of a half tick, and returns the number of complete half ticks of silence.
    pub fn count_silence(&mut self) -> i64 {
        let complete = self.silent_half_ticks;
        self.silent_half_ticks += 1;
        complete
    }

    pub fn on_sent(&mut self, round: u64, now_ms: i64) {
        self.unanswered.push_back((round, now_ms));
    }

    pub fn last_packet_ms(&self) -> i64 {
        self.last_packet_ms
    }

    pub fn unanswered_count(&self) -> usize {
        self.unanswered.len()
    }

    /// Returns whether the learner has sent nothing since `time_ms`, although it owed a reply then.
    fn is_silent_since(&self, time_ms: i64) -> bool {
        self.last_packet_ms <= time_ms
            && self.unanswered.front().is_some_and(|(_, sent_ms)| *sent_ms <= time_ms)
    }

    /// Returns the latest round that the learner has answered.
    pub fn answered_round(&self) -> u64 {
        self.answered_round
    }

    /// Returns the send time of the latest answered ping, or the time at which the learner
    /// connected if it has not answered one yet.
    pub fn answered_ms(&self) -> i64 {
        self.answered_ms
    }
}

impl Leader {
    /// Resets a learner's timeout to `syncLimit` ticks. A learner that is not serving yet keeps the
    /// rest of `initLimit` if that is longer.
    pub(super) fn extend_timeout(&mut self, limits: QuorumTimeouts, peer: PeerId) {
        let deadline_tick = self.clock.tick() + limits.sync_ms / limits.tick_ms;
        let learner = self.learner_mut(peer);
        if learner.serves() || deadline_tick > learner.pings.deadline_tick {
            learner.pings.deadline_tick = deadline_tick;
        }
    }

    /// Returns the IDs of the leader and of the serving followers that have not timed out.
    pub(super) fn up_to_date(&self) -> BTreeSet<Sid> {
        self.ids_with_leader(|learner| {
            learner.acknowledges() && learner.pings.deadline_tick >= self.clock.tick()
        })
    }

    /// Starts a new round by pinging every serving learner.
    pub(super) fn begin_round(&mut self, cx: &mut StepContext, pipeline: &CommitPipeline) {
        self.clock.round += 1;
        self.clock.round_began_ms = cx.now.mono_ms;
        self.ping(cx, pipeline, |_| true);
    }

    fn ping(
        &mut self,
        cx: &mut StepContext,
        pipeline: &CommitPipeline,
        predicate: impl Fn(&LearnerHandler) -> bool,
    ) {
        let bytes = cx.encode(|out| packet::put(kind::PING, pipeline.logged(), None, out));
        for (peer, learner) in
            self.learners.iter_mut().filter(|(_, learner)| learner.serves() && predicate(learner))
        {
            learner.pings.on_sent(self.clock.round, cx.now.mono_ms);
            learner.queued.add(1, cx.now.mono_ms);
            cx.push(Effect::SendPeer { peer: *peer, bytes: bytes.clone() });
        }
    }

    /// Handles a ping reply, which lists the sessions that have been active on the learner.
    pub(super) fn on_ping_reply(
        &mut self,
        replica: &mut RoleContext,
        peer: PeerId,
        packet: &QuorumPacket<'_>,
    ) -> PacketResult {
        let mut reader = Reader::new(packet.data.unwrap_or_default());
        let mut active_sessions = Vec::new();
        while !reader.is_empty() {
            active_sessions.push((reader.long("PING.session")?, reader.int("PING.timeout")?));
        }
        replica.pipeline.sessions_mut().touch_reported(active_sessions);

        let learner = self.learner_mut(peer);
        if let Some((round, sent_ms)) = learner.pings.unanswered.pop_front() {
            learner.pings.answered_round = round;
            learner.pings.answered_ms = sent_ms;
            learner.ensemble_id.on_ping_reply();
        }
        self.answer_syncs(replica);
        Ok(())
    }

    pub(super) fn on_tick(&mut self, replica: &mut RoleContext) -> RoleResult {
        let now_ms = replica.now_ms();
        if now_ms >= self.round_due_ms(replica.peers) {
            self.begin_round(&mut replica.cx, replica.pipeline);
            self.answer_syncs(replica);
        }

        if now_ms >= self.clock.next_check_ms {
            self.clock.next_check_ms = now_ms + extension::PING_MS;
            if self.serves() {
                self.check_disk(replica)?;
                self.ping(&mut replica.cx, replica.pipeline, |learner| learner.runs_agent);
                self.send_confirmations(replica);
                self.renew_revalidating_sessions(replica);
                self.agree_on_id(replica);
                self.advance_session_keys(replica);
                self.warn_of_empty_quorum(replica);
                self.apply_file_edits(replica);
                self.yield_to_serving_voter(replica)?;
                self.probe_missing_voters(replica);
                self.compare_trees(replica)?;
            }
            // A local snapshot may have finished and released the snapshot cursor.
            self.synchronize_waiting(replica);
            self.check_counter(replica)?;
        }

        self.on_rollover_tick(replica)?;
        self.check_deadlines(replica)?;

        if now_ms < self.clock.next_half_tick_ms {
            return Ok(());
        }
        self.clock.next_half_tick_ms = now_ms + (replica.peers.limits.tick_ms / 2).max(1);
        self.clock.half_ticks += 1;
        self.extend_sync_timeouts(replica);
        self.drop_silent_voters(replica);
        self.rotate_snapshot_receiver(replica);
        if self.serves() { self.on_half_tick(replica) } else { Ok(()) }
    }

    fn on_half_tick(&mut self, replica: &mut RoleContext) -> RoleResult {
        let tick = self.clock.tick();
        let oldest_ms = replica.now_ms() - replica.peers.limits.sync_ms;
        let oldest_promise_ms = replica.now_ms() - replica.peers.limits.join_ms();
        let is_responsive = |learner: &LearnerHandler| {
            // The leader extends the timeout of a waiting learner without hearing from it.
            let is_silent =
                learner.stage.awaits_sync() && learner.pings.last_packet_ms < oldest_promise_ms;
            learner.pings.deadline_tick >= tick && learner.follows() && !is_silent
        };
        if self.clock.half_ticks % 2 == 0
            && !replica.peers.electorate().is_quorum(&self.ids_with_leader(is_responsive))
        {
            let connected = self.ids_with_leader(LearnerHandler::follows);
            if replica.peers.electorate().is_quorum(&connected) {
                return leave("no quorum has answered within syncLimit");
            }
            return leave(format!(
                "followers have left, and servers {connected:?} do not form a quorum"
            ));
        }

        self.extend_sessions_without_quorum(replica);
        self.start_ack_timers(replica);
        let lags = |learner: &LearnerHandler| {
            learner.awaited_ack.is_some_and(|awaited| awaited.since_ms < oldest_ms)
        };
        for peer in self.peers_where(|learner| learner.pings.deadline_tick < tick || lags(learner))
        {
            self.drop_learner(replica, peer, "the learner is lagging or not responding");
        }

        self.begin_round(&mut replica.cx, replica.pipeline);
        self.answer_syncs(replica);
        Ok(())
    }

    /// Keeps all sessions alive while the quorum depends on a synchronizing or silent follower.
    ///
    /// No server has a lease to answer clients then, so their silence does not show that they have
    /// failed. A brief reconnection extends nothing, so a flapping link keeps no session alive.
    fn extend_sessions_without_quorum(&mut self, replica: &mut RoleContext) {
        let now_ms = replica.now_ms();
        let hung_since_ms = now_ms - extension::HUNG_MS;
        let confirmed_ms = self.confirmed_ms(replica.peers, now_ms);
        let answering = self.ids_with_leader(|learner| {
            learner.acknowledges() && !learner.pings.is_silent_since(hung_since_ms)
        });
        if confirmed_ms > hung_since_ms || replica.peers.electorate().is_quorum(&answering) {
            return;
        }

        // A follower may stall repeatedly, for example for garbage collection. Adding only the
        // length of each stall lets the sessions of dead clients still expire.
        let stalled_ms = now_ms - confirmed_ms.max(self.clock.sessions_extended_ms);
        let added_ms = if self.lacks_quorum(replica.peers) { i64::MAX } else { stalled_ms };
        replica.pipeline.sessions_mut().extend_timeouts(added_ms);
        self.clock.sessions_extended_ms = now_ms;
    }

    /// Starts the acknowledgment timer of each follower that is behind and has no timer running.
    ///
    /// Normally, only a new proposal starts the timer. If a follower's disk hung after the first of
    /// two proposals, the follower would then serve stale data until the next write.
    fn start_ack_timers(&mut self, replica: &RoleContext) {
        let last = self.last_proposed(replica.pipeline);
        let owes_ack = |learner: &LearnerHandler| {
            learner.acknowledges() && last.counter() > 0 && learner.acked < last
        };
        for learner in self.learners.values_mut().filter(|learner| owes_ack(learner)) {
            learner.awaited_ack.get_or_insert(AwaitedAck::new(last, replica.now_ms()));
        }
    }

    /// Steps down if the leader's own disk makes no progress while a quorum of followers is ahead.
    ///
    /// Writes through the followers still succeed in the meantime, so the timeout is only shortened
    /// if sync requests are waiting for this disk.
    fn check_disk(&mut self, replica: &mut RoleContext) -> RoleResult {
        let durable = replica.pipeline.durable();
        let now_ms = replica.now_ms();
        let followers_acked =
            self.reached_by_quorum(&replica.peers.electorate(), Zxid::NONE, |learner| {
                learner.acked
            });
        let since =
            self.clock.lagging.filter(|(zxid, _)| *zxid == durable).unwrap_or((durable, now_ms));
        self.clock.lagging = (followers_acked > Some(durable)).then_some(since);

        let blocks_syncs =
            !self.syncs.is_empty() && replica.pipeline.applied() < replica.pipeline.committed();
        let short_limit_ms = if blocks_syncs { extension::HUNG_MS } else { i64::MAX };
        let limit_ms = replica.peers.limits.sync_ms.min(short_limit_ms);
        match self.clock.lagging {
            Some((_, since_ms)) if now_ms - since_ms > limit_ms => {
                // The log may be waiting for this snapshot, which cannot start during an election.
                // The log's backlog would then take the disk space that is reserved for it.
                if replica.pipeline.is_snapshot_postponed() {
                    replica.pipeline.replace_transfer_with_snapshot(&mut replica.cx);
                }
                leave("a quorum is waiting for this server's disk to finish a write")
            }
            _ => Ok(()),
        }
    }
}
