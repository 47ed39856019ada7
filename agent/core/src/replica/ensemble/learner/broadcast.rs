//! The learner's broadcast phase: logging and acknowledging proposals, and applying commits.

use std::collections::VecDeque;

use zk_wire::{Op, Writer, Zxid};

use super::Learner;
use super::proposal::{ReceivedProposal, next_leader};
use crate::members::Sid;
use crate::replica::ensemble::context::{
    PacketResult, RoleContext, RoleResult, leave, leave_routinely, refuse,
};
use crate::replica::ensemble::membership;
use crate::txn::TxnBody;
use crate::zab::extension;
use crate::zab::message::ExtensionMessage;
use crate::zab::packet::{self, QuorumPacket, kind};

/// The proposals and commits that a learner has not finished processing.
#[derive(Debug, Default)]
pub(super) struct BroadcastState {
    /// The logged proposals to acknowledge once they are durable, oldest first.
    to_ack: VecDeque<Zxid>,
    /// Whether commits have arrived since transactions were last applied. Always false between
    /// steps.
    has_new_commits: bool,
    /// Whether the server has stopped logging proposals because it is shutting down.
    is_draining: bool,
    /// A committed zxid that waits for the local disk, and the time at which that was noticed.
    unapplied: Option<(Zxid, i64)>,
}

impl BroadcastState {
    pub fn ack_when_durable(&mut self, zxid: Zxid) {
        self.to_ack.push_back(zxid);
    }

    pub fn is_draining(&self) -> bool {
        self.is_draining
    }
}

impl Learner {
    pub(super) fn on_broadcast(
        &mut self,
        replica: &mut RoleContext,
        packet: &QuorumPacket<'_>,
    ) -> PacketResult {
        if replica.peers.stopping && self.skip_during_shutdown(replica, packet) {
            return Ok(());
        }
        match packet.kind {
            kind::PROPOSAL if !self.observer => self.on_proposal(replica, packet),
            kind::INFORM | kind::INFORMANDACTIVATE if self.observer => {
                self.on_proposal(replica, packet)
            }
            // An observer may still receive proposals at the end of its synchronization.
            kind::PROPOSAL | kind::INFORM | kind::INFORMANDACTIVATE | kind::UPTODATE => Ok(()),
            kind::COMMIT | kind::COMMITANDACTIVATE => self.on_commit(replica, packet),
            kind::PING => self.on_ping(replica, packet),
            kind::REVALIDATE => self.on_revalidated(replica, packet),
            kind::SYNC => {
                self.on_synced(replica);
                Ok(())
            }
            kind::LEADERINFO | kind::NEWLEADER => self.on_next_epoch(replica, packet),
            kind::MESSAGE => {
                self.on_message(replica, ExtensionMessage::decode(packet.data.unwrap_or_default())?)
            }
            kind => refuse(format!("unexpected packet {kind} from the leader while serving")),
        }
    }

    /// Returns whether a server that is shutting down should ignore `packet`.
    ///
    /// Once its own writes have been answered, the server only handles pings and the commits of
    /// proposals that it has already logged. The next process then loads exactly the state that the
    /// clients have seen.
    #[cold]
    fn skip_during_shutdown(&mut self, replica: &RoleContext, packet: &QuorumPacket<'_>) -> bool {
        let is_txn = matches!(packet.kind, kind::PROPOSAL | kind::INFORM | kind::INFORMANDACTIVATE);
        let may_hold = replica.cx.config.hold_ms > 0 && self.contact().is_some();
        self.broadcast.is_draining |= is_txn && may_hold && self.requests.is_empty();
        match packet.kind {
            kind::PING => false,
            kind::COMMIT | kind::COMMITANDACTIVATE if packet.zxid <= replica.pipeline.logged() => {
                false
            }
            _ => self.broadcast.is_draining,
        }
    }

    fn on_proposal(
        &mut self,
        replica: &mut RoleContext,
        packet: &QuorumPacket<'_>,
    ) -> PacketResult {
        let proposal = ReceivedProposal::read(packet)?;
        let logged = replica.pipeline.logged();
        let zxid = proposal.zxid;
        if proposal.repeats(logged) {
            self.on_repeated(replica, &proposal);
            return Ok(());
        }
        if zxid <= logged {
            return refuse(format!("transaction {zxid} is proposed again"));
        }
        proposal.check_follows(logged, self.epoch)?;

        self.record_reconfig(replica, &proposal)?;
        replica.pipeline.log_proposal(
            &mut replica.cx,
            zxid,
            proposal.txn.header.op,
            proposal.bytes,
        );
        if self.observer {
            replica.pipeline.commit(zxid);
            self.apply(replica);
        } else {
            self.broadcast.ack_when_durable(zxid);
        }
        Ok(Learner::activate(replica, zxid, proposal.leader)?)
    }

    /// Handles COMMIT or COMMITANDACTIVATE, both before and after UPTODATE.
    pub(super) fn on_commit(
        &mut self,
        replica: &mut RoleContext,
        packet: &QuorumPacket<'_>,
    ) -> PacketResult {
        let leader =
            if packet.kind == kind::COMMITANDACTIVATE { Some(next_leader(packet)?) } else { None };
        let zxid = packet.zxid;
        let committed = replica.pipeline.committed();
        if !self.serves() {
            self.commit_history(replica, zxid)?;
        } else if zxid > committed {
            let expected =
                replica.pipeline.pending().txns_after(committed).next().map(|(next, _)| next);
            if expected != Some(zxid) {
                return refuse(format!("received a COMMIT of {zxid}, but expected {expected:?}"));
            }
            replica.pipeline.commit(zxid);
            self.broadcast.has_new_commits = true;
            if leader.is_some() {
                self.apply_new_commits(replica);
            }
        }
        Ok(Learner::activate(replica, zxid, leader)?)
    }

    /// Applies consecutive commits as one batch, so that their CPU cache misses overlap.
    pub(super) fn apply_new_commits(&mut self, replica: &mut RoleContext) {
        if std::mem::take(&mut self.broadcast.has_new_commits) {
            self.apply(replica);
        }
    }

    /// Acknowledges the proposals that have become durable. A ZooKeeper leader needs an ACK for
    /// each proposal, while a zk-agent leader treats ACKs as cumulative.
    pub(super) fn on_durable(&mut self, replica: &mut RoleContext) {
        let to_ack = &mut self.broadcast.to_ack;
        let count = to_ack.iter().take_while(|zxid| **zxid <= replica.pipeline.durable()).count();
        if count > 0 {
            let implied = if self.terms.is_some() { count - 1 } else { 0 };
            replica.cx.send_peer(self.peer, |out| {
                for zxid in to_ack.drain(..count).skip(implied) {
                    packet::put(kind::ACK, zxid, None, out);
                }
            });
        }

        self.enter_if_flushed(replica);
        self.enter_next_if_flushed(replica);
        self.apply(replica);
    }

    /// Replies to a ping with the recently active sessions. A ping from a zk-agent leader may also
    /// carry the ensemble ID.
    fn on_ping(&mut self, replica: &mut RoleContext, packet: &QuorumPacket<'_>) -> PacketResult {
        if let Some((id, _)) = packet.data.and_then(extension::split_ensemble_id)
            && replica.peers.id.yields_to(id)
        {
            replica.peers.save_id(&mut replica.cx, id);
        }

        let mut active = Vec::new();
        for (session, timeout_ms) in
            replica.clients.take_active_sessions(&replica.cx, replica.pipeline)
        {
            active.put_long(session);
            active.put_int(timeout_ms);
        }
        replica.cx.send_packet(self.peer, kind::PING, packet.zxid, Some(&active));

        self.requests.shrink();
        self.end_repair_if_caught_up(replica, packet.zxid);
        if replica.pipeline.comparison().difference != 0 {
            self.send_comparison(replica);
        }
        self.check_apply_lag(replica)?;
        self.check_role(replica)
    }

    /// Ends the role if a commit has waited for the local disk for `syncLimit`, so that clients
    /// move to a server with current data. The leader cannot detect this on an observer.
    fn check_apply_lag(&mut self, replica: &RoleContext) -> RoleResult {
        let applied = replica.pipeline.applied();
        let committed = replica.pipeline.committed();
        let now_ms = replica.now_ms();
        let unapplied = &mut self.broadcast.unapplied;
        unapplied.take_if(|(zxid, _)| *zxid <= applied);
        if applied < committed {
            let (_, since_ms) = *unapplied.get_or_insert((committed, now_ms));
            if now_ms - since_ms >= replica.peers.limits.sync_ms {
                return leave(
                    "committed writes have waited for this server's log for syncLimit; check \
                     whether its disk is slow or full",
                );
            }
        }
        Ok(())
    }

    /// Returns whether this server accepts memberships from its leader.
    pub(super) fn accepts_memberships(&self, replica: &RoleContext) -> bool {
        replica.cx.config.reconfig_enabled || self.leader_runs_agent()
    }

    /// Stores the membership that a reconfig proposes. This must happen before the transaction is
    /// logged.
    pub(super) fn record_reconfig(
        &self,
        replica: &mut RoleContext,
        proposal: &ReceivedProposal<'_>,
    ) -> PacketResult {
        if proposal.txn.header.op == Op::RECONFIG
            && self.accepts_memberships(replica)
            && let TxnBody::SetData(_, text, _) = proposal.txn.body
        {
            let members = membership::parse(text.unwrap_or_default())?;
            if members.version > replica.peers.known().committed.version {
                replica.peers.members.propose(&mut replica.cx, &mut replica.peers.voting, members);
            }
        }
        Ok(())
    }

    /// Activates the proposed membership if the committed transaction `zxid` is its reconfig. Only
    /// the commit of a reconfig names the next `leader`.
    pub(super) fn activate(
        replica: &mut RoleContext,
        zxid: Zxid,
        leader: Option<Sid>,
    ) -> RoleResult {
        let proposed = replica.peers.known().proposed.as_ref();
        let next = proposed.filter(|next| leader.is_some() && next.version == zxid.0).cloned();
        if next.is_some_and(|next| replica.activate(next, leader)) {
            replica.peers.voting.designated = leader;
            return leave_routinely("the membership has changed");
        }
        Ok(())
    }
}
