//! Handles the writes, syncs and session revalidations that learners forward for their clients.
//!
//! The leader answers a sync only when a quorum has confirmed its leadership since the sync was
//! sent.

use std::collections::VecDeque;

use zk_wire::header::RequestHeader;
use zk_wire::jute::Reader;
use zk_wire::{Code, Op, Writer, Zxid};

use super::{Leader, LeaderHandle};
use crate::bugs::{self, PlantedBug};
use crate::config::LocalSessionMode;
use crate::ids::{ClientHandle, PeerId};
use crate::pending::UnappliedWrite;
use crate::replica::clients::{ClientEventContext, is_write};
use crate::replica::context::StepContext;
use crate::replica::ensemble::context::{PacketResult, RoleContext};
use crate::replica::ensemble::peers::PeerState;
use crate::replica::pipeline::{CommitPipeline, WriteRequest};
use crate::zab::extension;
use crate::zab::message::ExtensionMessage;
use crate::zab::packet::{QuorumPacket, kind};

/// While this many rounds of pings are unconfirmed, further syncs wait and then share one round.
/// This keeps a flood of syncs from filling the links with pings.
const UNCONFIRMED_ROUNDS_MAX: u64 = 64;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SyncRequestOrigin {
    Learner(PeerId),
    Client(ClientHandle),
}

#[derive(Clone, Copy, Debug)]
struct PendingSync {
    from: SyncRequestOrigin,
    /// The newest proposal at the time when the sync arrived.
    after: Zxid,
    /// The round of pings that confirms the sync, or 0 if no round is needed.
    round: u64,
}

/// The sync requests that the leader has not answered yet, oldest first.
#[derive(Debug, Default)]
pub(super) struct PendingSyncs {
    queue: VecDeque<PendingSync>,
    /// The latest round of pings that a sync has needed. It may not have begun yet.
    needed_round: u64,
}

impl PendingSyncs {
    pub fn len(&self) -> usize {
        self.queue.len()
    }

    pub fn is_empty(&self) -> bool {
        self.queue.is_empty()
    }

    pub fn remove_learner(&mut self, peer: PeerId) {
        self.queue.retain(|sync| sync.from != SyncRequestOrigin::Learner(peer));
    }
}

impl Leader {
    /// Handles a forwarded write or sync. Every write becomes exactly one transaction.
    pub(super) fn on_request(
        &mut self,
        replica: &mut RoleContext,
        peer: PeerId,
        packet: &QuorumPacket<'_>,
    ) -> PacketResult {
        if replica.peers.stopping {
            // The request is retried under the next leader.
            return Ok(());
        }

        let mut body = Reader::new(packet.data.ok_or("received a request without a body")?);
        let session = body.long("REQUEST.session")?;
        let xid = body.int("REQUEST.cxid")?;
        let op = Op(body.int("REQUEST.type")?);
        let is_keeper = op == extension::KEEPER_MULTI;
        let op = if is_keeper { Op::MULTI } else { op };
        // A sync without a session comes from the learner itself, so it is not a client request.
        if session != 0 {
            self.learner_mut(peer).traffic.count_request();
        }
        if op == Op::SYNC {
            self.on_sync(replica, peer);
            return Ok(());
        }

        let RoleContext { cx, peers, pipeline, clients } = replica;
        let mut request = UnappliedWrite::new(None, RequestHeader { xid, op }, cx.now);
        request.keeper = is_keeper.then(Box::default);
        // An unknown session is local to the learner and cannot own ephemeral znodes.
        let may_create = matches!(
            op,
            Op::CREATE | Op::CREATE2 | Op::CREATE_CONTAINER | Op::CREATE_TTL | Op::MULTI
        );
        let is_local = may_create
            && cx.config.local_sessions != LocalSessionMode::Off
            && pipeline.sessions().find(session).is_none()
            && !pipeline.pending().opens_session(session);
        let ephemeral_error = is_local.then_some(Code::SESSION_EXPIRED);
        let write = WriteRequest { request, session, ids: &packet.auth, ephemeral_error };

        let owner = self.owner(peer);
        let upstream = &mut LeaderHandle { leader: self, peers };
        if op == Op::CREATE_SESSION {
            let write = WriteRequest::new(write.request, session);
            pipeline.create_session(cx, upstream, write, body.int("createSession.timeout")?);
            return Ok(());
        }
        let refused = if is_write(op) {
            clients.session_error(cx.config, pipeline, op, session, Some(owner))
        } else {
            Some(Code::UNIMPLEMENTED)
        };
        pipeline
            .write(cx, upstream, write, body, refused)
            .expect("a forwarded write always becomes a transaction");
        Ok(())
    }

    /// Queues a learner's sync.
    ///
    /// A follower accepts the reply only while it still follows this leader, which confirms the
    /// leadership just as a ping reply would. So if the two servers form a quorum, no round of
    /// pings is needed.
    fn on_sync(&mut self, replica: &mut RoleContext, peer: PeerId) {
        let from = SyncRequestOrigin::Learner(peer);
        let learner = &self.learners[&peer];
        // A follower that is repairing itself needs a ping to finish the repair.
        let can_confirm = learner.acknowledges() && learner.is_settled();
        let confirms = |sid| sid == self.me || (can_confirm && sid == learner.sid);
        if replica.peers.electorate().has_quorum(confirms) || bugs::on(PlantedBug::SyncOfMinority) {
            self.syncs.queue.push_back(PendingSync {
                from,
                after: replica.pipeline.logged(),
                round: 0,
            });
        } else {
            self.begin_sync(&mut replica.cx, replica.pipeline, from);
        }
        self.answer_syncs(replica);
    }

    /// Handles REVALIDATE, which a learner sends when a client tries to resume its session.
    pub(super) fn on_revalidate(
        &mut self,
        replica: &mut RoleContext,
        peer: PeerId,
        packet: &QuorumPacket<'_>,
    ) -> PacketResult {
        let mut body =
            Reader::new(packet.data.ok_or("received a revalidation request without a session ID")?);
        let session = body.long("REVALIDATE.session")?;
        let timeout_ms = body.int("REVALIDATE.timeout")?;
        let is_alive = match replica.pipeline.sessions().find(session) {
            Some(entry) => !entry.closing,
            None => replica.pipeline.pending().opens_session(session),
        };
        if !is_alive {
            self.refuse_resume(replica, peer, session);
            return Ok(());
        }
        if !self.trusts_password_check(replica, peer, session) {
            self.answer_revalidate(&mut replica.cx, peer, session, false);
            return Ok(());
        }

        let sessions = replica.pipeline.sessions_mut();
        let slot = sessions.renew(session, timeout_ms);
        sessions.touch(slot, session, timeout_ms);
        sessions.find_mut(session).expect("the session was just renewed").learner =
            Some(self.owner(peer));

        replica.clients.close_owner(&mut replica.cx, replica.pipeline, session);
        self.announce_move(&mut replica.cx, session, Some(peer));
        let upstream = &mut LeaderHandle { leader: self, peers: replica.peers };
        replica.pipeline.raise_session_timeout(&mut replica.cx, upstream, session, timeout_ms);
        self.on_resumed_at(replica, peer, session);
        Ok(())
    }

    /// Tells the other learners that a session has moved. They must know this before they receive a
    /// transaction from the session's new connection.
    pub fn announce_move(&self, cx: &mut StepContext, session: i64, to: Option<PeerId>) {
        for (peer, learner) in &self.learners {
            if Some(*peer) != to && learner.serves() && learner.runs_agent {
                cx.send_message(*peer, &ExtensionMessage::Moved(session));
            }
        }
    }

    pub fn answer_revalidate(
        &self,
        cx: &mut StepContext,
        peer: PeerId,
        session: i64,
        is_alive: bool,
    ) {
        if self.learners.contains_key(&peer) {
            let mut answer = Vec::new();
            answer.put_long(session);
            answer.put_boolean(is_alive);
            cx.send_packet(peer, kind::REVALIDATE, Zxid::NONE, Some(&answer));
        }
    }

    pub fn begin_sync(
        &mut self,
        cx: &mut StepContext,
        pipeline: &CommitPipeline,
        from: SyncRequestOrigin,
    ) {
        let round = self.clock.round() + 1;
        self.syncs.queue.push_back(PendingSync { from, after: pipeline.logged(), round });
        self.syncs.needed_round = round;
        // Concurrent syncs wait for a tick, and share its round.
        if self.syncs.len() == 1 {
            self.begin_round(cx, pipeline);
        }
    }

    /// Returns the time at which to begin a round of pings for the syncs that still need one.
    ///
    /// Overlapping rounds begin a millisecond apart. With a round in every turn, a flood of syncs
    /// on a fast network would lose about a third of its throughput.
    pub(super) fn round_due_ms(&self, peers: &PeerState) -> i64 {
        let round = self.clock.round();
        if self.syncs.needed_round <= round {
            return i64::MAX;
        }
        match round.saturating_sub(self.confirmed_round(peers)) {
            0 => 0,
            1..UNCONFIRMED_ROUNDS_MAX => self.clock.round_began_ms() + 1,
            _ => i64::MAX,
        }
    }

    /// Answers the confirmed syncs whose preceding transactions have been applied.
    pub(super) fn answer_syncs(&mut self, replica: &mut RoleContext) {
        let upstream = &mut LeaderHandle { leader: self, peers: replica.peers };
        let server =
            &mut ClientEventContext { cx: &mut replica.cx, pipeline: replica.pipeline, upstream };
        replica.clients.answer_synced(server);
        replica.clients.release_syncs(server);
    }

    /// Returns the next local client whose sync is complete, after answering the learners' syncs
    /// that precede it in the queue.
    pub fn next_synced(
        &mut self,
        cx: &mut StepContext,
        pipeline: &CommitPipeline,
        peers: &PeerState,
    ) -> Option<ClientHandle> {
        loop {
            let first = *self.syncs.queue.front()?;
            if first.round > self.confirmed_round(peers) || first.after > pipeline.applied() {
                return None;
            }
            self.syncs.queue.pop_front();
            match first.from {
                SyncRequestOrigin::Learner(peer) => {
                    cx.send_packet(peer, kind::SYNC, Zxid::ZERO, None)
                }
                SyncRequestOrigin::Client(client) => return Some(client),
            }
        }
    }

    /// Returns the latest round of pings that a quorum has answered.
    pub(super) fn confirmed_round(&self, peers: &PeerState) -> u64 {
        let round = self.clock.round();
        if bugs::on(PlantedBug::SyncUnconfirmed) {
            return round + 1;
        }
        self.reached_by_quorum(&peers.electorate(), round, |learner| learner.pings.answered_round())
            .unwrap_or(0)
    }

    /// Answers the learners' syncs that arrived before the newly committed transaction `last` was
    /// proposed. The quorum that acknowledged `last` also confirms these syncs.
    ///
    /// ZooKeeper learners match replies to requests by their order, so each SYNC must be sent
    /// between the commits of earlier and later proposals. `sent` is the last commit that has been
    /// sent so far, and the function returns its new value.
    pub(super) fn answer_syncs_before(
        &mut self,
        replica: &mut RoleContext,
        mut sent: Zxid,
        last: Zxid,
    ) -> Zxid {
        let mut syncs = std::mem::take(&mut self.syncs.queue);
        syncs.retain(|sync| match sync.from {
            SyncRequestOrigin::Learner(peer) if sync.after < last => {
                if sync.after > sent {
                    self.send_commits(replica, sent, sync.after, -1);
                    sent = sync.after;
                }
                replica.cx.send_packet(peer, kind::SYNC, Zxid::ZERO, None);
                false
            }
            _ => true,
        });
        self.syncs.queue = syncs;
        sent
    }
}
