//! The learner's broadcast phase: logging and acknowledging proposals, and applying commits.

use std::collections::VecDeque;

use zk_wire::{Op, Writer, Zxid};

use super::Learner;
use super::proposal::{ReceivedProposal, next_leader};
use crate::members::Sid;
use crate::replica::ensemble::context::{
    PacketResult, RoleContext, RoleResult, leave_routinely, refuse,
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
        host: &mut RoleContext,
        packet: &QuorumPacket<'_>,
    ) -> PacketResult {
        if host.peers.stopping && self.skip_during_shutdown(host, packet) {
            return Ok(());
        }
        match packet.kind {
            kind::PROPOSAL if !self.observer => self.on_proposal(host, packet),
            kind::INFORM | kind::INFORMANDACTIVATE if self.observer => {
                self.on_proposal(host, packet)
            }
            // An observer may still receive proposals at the end of its synchronization.
            kind::PROPOSAL | kind::INFORM | kind::INFORMANDACTIVATE | kind::UPTODATE => Ok(()),
            kind::COMMIT | kind::COMMITANDACTIVATE => self.on_commit(host, packet),
            kind::PING => self.on_ping(host, packet),
            kind::REVALIDATE => self.on_revalidated(host, packet),
            kind::SYNC => {
                self.on_synced(host);
                Ok(())
            }
            kind::LEADERINFO | kind::NEWLEADER => self.on_next_epoch(host, packet),
            kind::MESSAGE => {
                self.on_message(host, ExtensionMessage::decode(packet.data.unwrap_or_default())?)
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
    fn skip_during_shutdown(&mut self, host: &RoleContext, packet: &QuorumPacket<'_>) -> bool {
        let is_txn = matches!(packet.kind, kind::PROPOSAL | kind::INFORM | kind::INFORMANDACTIVATE);
        let may_hold = host.cx.config.hold_ms > 0 && self.contact().is_some();
        self.broadcast.is_draining |= is_txn && may_hold && self.requests.is_empty();
        match packet.kind {
            kind::PING => false,
            kind::COMMIT | kind::COMMITANDACTIVATE if packet.zxid <= host.pipeline.logged() => {
                false
            }
            _ => self.broadcast.is_draining,
        }
    }

    fn on_proposal(&mut self, host: &mut RoleContext, packet: &QuorumPacket<'_>) -> PacketResult {
        let proposal = ReceivedProposal::read(packet)?;
        let logged = host.pipeline.logged();
        let zxid = proposal.zxid;
        if proposal.repeats(logged) {
            self.on_repeated(host, &proposal);
            return Ok(());
        }
        if zxid <= logged {
            return refuse(format!("transaction {zxid} is proposed again"));
        }
        proposal.check_follows(logged, self.epoch)?;

        self.record_reconfig(host, &proposal)?;
        host.pipeline.log_proposal(&mut host.cx, zxid, proposal.txn.header.op, proposal.bytes);
        if self.observer {
            host.pipeline.commit(zxid);
            self.apply(host);
        } else {
            self.broadcast.ack_when_durable(zxid);
        }
        Ok(Learner::activate(host, zxid, proposal.leader)?)
    }

    /// Handles COMMIT or COMMITANDACTIVATE, both before and after UPTODATE.
    pub(super) fn on_commit(
        &mut self,
        host: &mut RoleContext,
        packet: &QuorumPacket<'_>,
    ) -> PacketResult {
        let leader =
            if packet.kind == kind::COMMITANDACTIVATE { Some(next_leader(packet)?) } else { None };
        let zxid = packet.zxid;
        let committed = host.pipeline.committed();
        if !self.serves() {
            self.commit_history(host, zxid)?;
        } else if zxid > committed {
            let expected =
                host.pipeline.pending().txns_after(committed).next().map(|(next, _)| next);
            if expected != Some(zxid) {
                return refuse(format!("received a COMMIT of {zxid}, but expected {expected:?}"));
            }
            host.pipeline.commit(zxid);
            self.broadcast.has_new_commits = true;
            if leader.is_some() {
                self.apply_new_commits(host);
            }
        }
        Ok(Learner::activate(host, zxid, leader)?)
    }

    /// Applies consecutive commits as one batch, so that their CPU cache misses overlap.
    pub(super) fn apply_new_commits(&mut self, host: &mut RoleContext) {
        if std::mem::take(&mut self.broadcast.has_new_commits) {
            self.apply(host);
        }
    }

    /// Acknowledges the proposals that have become durable. A ZooKeeper leader needs an ACK for
    /// each proposal, while a zk-agent leader treats ACKs as cumulative.
    pub(super) fn on_durable(&mut self, host: &mut RoleContext) {
        let to_ack = &mut self.broadcast.to_ack;
        let count = to_ack.iter().take_while(|zxid| **zxid <= host.pipeline.durable()).count();
        if count > 0 {
            let implied = if self.terms.is_some() { count - 1 } else { 0 };
            host.cx.send_peer(self.peer, |out| {
                for zxid in to_ack.drain(..count).skip(implied) {
                    packet::put(kind::ACK, zxid, None, out);
                }
            });
        }

        self.enter_if_flushed(host);
        self.enter_next_if_flushed(host);
        self.apply(host);
    }

    /// Replies to a ping with the recently active sessions. A ping from a zk-agent leader may also
    /// carry the ensemble ID.
    fn on_ping(&mut self, host: &mut RoleContext, packet: &QuorumPacket<'_>) -> PacketResult {
        if let Some(id) = packet.data.and_then(extension::read_cluster)
            && host.peers.id.yields_to(id)
        {
            host.peers.save_id(&mut host.cx, id);
        }

        let mut active = Vec::new();
        for (session, timeout_ms) in host.clients.take_active_sessions(&host.cx, host.pipeline) {
            active.put_long(session);
            active.put_int(timeout_ms);
        }
        host.cx.send_packet(self.peer, kind::PING, packet.zxid, Some(&active));

        self.requests.shrink();
        self.end_repair_if_caught_up(host, packet.zxid);
        if host.pipeline.comparison().difference != 0 {
            self.send_comparison(host);
        }
        self.check_role(host)
    }

    /// Returns whether this server accepts memberships from its leader.
    pub(super) fn accepts_memberships(&self, host: &RoleContext) -> bool {
        host.cx.config.reconfig_enabled || self.terms.is_some()
    }

    /// Stores the membership that a reconfig proposes. This must happen before the transaction is
    /// logged.
    pub(super) fn record_reconfig(
        &self,
        host: &mut RoleContext,
        proposal: &ReceivedProposal<'_>,
    ) -> PacketResult {
        if proposal.txn.header.op == Op::RECONFIG
            && self.accepts_memberships(host)
            && let TxnBody::SetData(_, text, _) = proposal.txn.body
        {
            let members = membership::parse(text.unwrap_or_default())?;
            if members.version > host.peers.known().committed.version {
                host.peers.members.propose(&mut host.cx, &mut host.peers.voting, members);
            }
        }
        Ok(())
    }

    /// Activates the proposed membership if the committed transaction `zxid` is its reconfig. Only
    /// the commit of a reconfig names the next `leader`.
    pub(super) fn activate(host: &mut RoleContext, zxid: Zxid, leader: Option<Sid>) -> RoleResult {
        let proposed = host.peers.known().proposed.as_ref();
        let next = proposed.filter(|next| leader.is_some() && next.version == zxid.0).cloned();
        if next.is_some_and(|next| host.activate(next, leader)) {
            host.peers.voting.designated = leader;
            return leave_routinely("the membership has changed");
        }
        Ok(())
    }
}
