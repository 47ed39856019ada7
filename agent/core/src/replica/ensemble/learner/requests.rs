//! Forwards the writes, syncs and session revalidations of a learner's clients to the leader.

use std::collections::VecDeque;

use zk_wire::header::RequestHeader;
use zk_wire::jute::Reader;
use zk_wire::{Code, Id, Op, Writer, Zxid};

use super::proposal::ReceivedProposal;
use super::syncs::ForwardedSyncs;
use super::{Learner, LearnerHandle, LearnerPhase};
use crate::bugs::{self, PlantedBug};
use crate::ids::ClientHandle;
use crate::pending::{ENTRIES_KEPT, UnappliedWrite};
use crate::replica::clients::forwarded::{ForwardedWrites, put_request};
use crate::replica::clients::{ClientEventContext, LeaderContact, UpstreamRole};
use crate::replica::context::StepContext;
use crate::replica::ensemble::context::{PacketResult, RoleContext};
use crate::replica::pipeline::{CommitPipeline, TxnRole, TxnSequencer};
use crate::session_key::KeyProgress;
use crate::txn::{TxnBody, TxnHeader};
use crate::zab::extension;
use crate::zab::message::ExtensionMessage;
use crate::zab::packet::{self, QuorumPacket, kind};

/// The latest time at which the leader had a quorum and knew this server's active sessions.
#[derive(Debug)]
pub(super) struct LeaderConfirmation {
    at_ms: i64,
}

impl LeaderConfirmation {
    pub fn new(now_ms: i64) -> LeaderConfirmation {
        LeaderConfirmation { at_ms: now_ms }
    }
}

/// The requests that the leader has not answered yet. Each queue has its oldest entry first.
#[derive(Debug, Default)]
pub(super) struct ForwardedRequests {
    writes: ForwardedWrites,
    /// The error transactions from a ZooKeeper leader that reuse the previous zxid. They may belong
    /// to clients of any server.
    refusals: VecDeque<(TxnHeader, Code)>,
    syncs: ForwardedSyncs,
    revalidations: VecDeque<(i64, ClientHandle)>,
}

impl ForwardedRequests {
    pub fn is_empty(&self) -> bool {
        self.writes.is_empty() && self.syncs.is_empty()
    }

    /// Releases the excess capacity that is left after a burst of requests.
    pub fn shrink(&mut self) {
        if self.is_empty() && self.revalidations.is_empty() {
            self.writes.shrink();
            self.syncs.shrink();
            self.revalidations.shrink_to(ENTRIES_KEPT);
        }
    }
}

impl TxnSequencer for LearnerHandle<'_> {
    fn txn_role(&self) -> TxnRole {
        if self.learner.serves() { TxnRole::Following } else { TxnRole::CatchingUp }
    }

    fn has_zookeeper_member(&self) -> bool {
        self.peers.zookeeper_member().is_some()
    }
}

impl UpstreamRole for LearnerHandle<'_> {
    fn forward(
        &mut self,
        cx: &mut StepContext,
        request: UnappliedWrite,
        session: i64,
        ids: &[Id],
        body: &[u8],
    ) {
        // The leader must receive each client's requests in their order.
        self.learner.send_shared_sync(cx);

        let Learner { peer, requests, .. } = self.learner;
        let mut payload = Vec::new();
        let data = if request.op == Op::SYNC {
            requests.syncs.on_sent(request.client);
            put_request(session, request.xid, request.op, body, &mut payload);
            &payload
        } else if request.keeper.is_some() {
            put_request(session, request.xid, extension::KEEPER_MULTI, body, &mut payload);
            requests.writes.push(session, request, ids.len(), body);
            &payload
        } else {
            requests.writes.push(session, request, ids.len(), body)
        };
        cx.send_peer(*peer, |out| packet::put_with_auth(kind::REQUEST, Zxid::NONE, data, ids, out));
    }

    fn confirm_read(
        &mut self,
        cx: &mut StepContext,
        _: &CommitPipeline,
        client: ClientHandle,
        session: i64,
    ) {
        self.learner.requests.syncs.add_read(client, session);
        if self.learner.requests.syncs.has_room() {
            self.learner.send_shared_sync(cx);
        }
    }

    fn report_and_sync(&mut self, cx: &mut StepContext, active: Vec<(i64, i32)>) {
        cx.send_message(self.learner.peer, &ExtensionMessage::Active(cx.now.mono_ms, active));
        let request = UnappliedWrite::new(None, RequestHeader { xid: 0, op: Op::SYNC }, cx.now);
        let mut path = Vec::new();
        path.put_string("/");
        self.forward(cx, request, 0, &[], &path);
    }

    fn report_key_progress(&mut self, cx: &mut StepContext, progress: KeyProgress) {
        cx.send_message(self.learner.peer, &ExtensionMessage::KeyProgress(progress));
    }

    fn leader_runs_agent(&self) -> bool {
        self.learner.leader_runs_agent()
    }

    fn unconfirmed_syncs(&self) -> usize {
        self.learner.requests.syncs.len()
    }

    fn revalidate(
        &mut self,
        cx: &mut StepContext,
        client: ClientHandle,
        session: i64,
        timeout_ms: i32,
    ) {
        self.learner.requests.revalidations.push_back((session, client));
        let mut data = Vec::new();
        data.put_long(session);
        data.put_int(timeout_ms);
        cx.send_packet(self.learner.peer, kind::REVALIDATE, Zxid::NONE, Some(&data));
    }

    fn next_refused(&mut self, applied: Zxid) -> Option<(UnappliedWrite, Zxid, Code)> {
        let requests = &mut self.learner.requests;
        loop {
            let (header, code) =
                *requests.refusals.front().filter(|(header, _)| header.zxid <= applied)?;
            requests.refusals.pop_front();
            if let Some(request) = requests.writes.take_write(&header) {
                return Some((request, header.zxid, code));
            }
        }
    }

    fn on_applying(&mut self, header: &TxnHeader, txn: &[u8]) -> Option<UnappliedWrite> {
        if self.learner.keeps_history() {
            self.peers.txn_cache.push(header.zxid, txn);
        }
        self.learner.requests.writes.take_write(header)
    }
}

impl Learner {
    fn keeps_history(&self) -> bool {
        self.serves() || !bugs::on(PlantedBug::Zk4925)
    }

    /// Handles an error transaction that a ZooKeeper leader has proposed with the previous zxid.
    ///
    /// The transaction changes nothing and is not logged, but the leader commits nothing more until
    /// it is acknowledged.
    pub(super) fn on_repeated(
        &mut self,
        replica: &mut RoleContext,
        proposal: &ReceivedProposal<'_>,
    ) {
        if let TxnBody::Error(code) = proposal.txn.body {
            self.requests.refusals.push_back((proposal.txn.header, code));
        }
        if matches!(self.phase, LearnerPhase::Offered | LearnerPhase::Serving(_)) && !self.observer
        {
            if proposal.zxid > replica.pipeline.durable() {
                self.broadcast.ack_when_durable(proposal.zxid);
            } else {
                replica.cx.send_packet(self.peer, kind::ACK, proposal.zxid, None);
            }
        }
        let upstream = &mut LearnerHandle { learner: self, peers: replica.peers };
        let server =
            &mut ClientEventContext { cx: &mut replica.cx, pipeline: replica.pipeline, upstream };
        replica.clients.answer_refused(server);
    }

    /// Returns the latest confirmed contact with the leader, or `None` unless this server is
    /// serving under a leader that logs resumes.
    pub fn contact(&self) -> Option<LeaderContact> {
        let contact = LeaderContact { epoch: self.epoch, confirmed_ms: self.confirmation.at_ms };
        (self.serves() && self.logs_resumes).then_some(contact)
    }

    pub fn into_unanswered(self) -> ForwardedWrites {
        self.requests.writes
    }

    /// Starts serving clients after UPTODATE. Held clients have to wait until the leader has
    /// renewed their sessions and answered a sync.
    pub(super) fn serve_clients(&mut self, replica: &mut RoleContext) {
        self.confirmation.at_ms = replica.now_ms();
        replica.clients.begin_lease(&replica.cx, self.leader_runs_agent());
        if replica.clients.on_joined(&mut replica.cx, replica.pipeline, self.epoch) {
            let active = replica.clients.begin_synced_report(&replica.cx, replica.pipeline);
            LearnerHandle { learner: self, peers: replica.peers }
                .report_and_sync(&mut replica.cx, active);
        }
    }

    /// Records a confirmation from the leader, and replies with the active sessions.
    pub(super) fn on_confirmed(&mut self, replica: &mut RoleContext, at_ms: i64) {
        let at_ms = at_ms.min(replica.now_ms());
        self.confirmation.at_ms = self.confirmation.at_ms.max(at_ms);
        replica.clients.on_leader_confirmed(&replica.cx, at_ms);

        let active = replica.clients.take_active_sessions(&replica.cx, replica.pipeline);
        replica.cx.send_message(self.peer, &ExtensionMessage::Active(replica.now_ms(), active));
    }

    /// Sends one sync for all linearizable reads that do not have one yet.
    fn send_shared_sync(&mut self, cx: &mut StepContext) {
        let Some(session) = self.requests.syncs.take_unsent() else { return };
        let mut payload = Vec::new();
        put_request(session, 0, Op::SYNC, &[], &mut payload);
        payload.put_string("/");
        cx.send_peer(self.peer, |out| {
            packet::put_with_auth(kind::REQUEST, Zxid::NONE, &payload, &[], out);
        });
    }

    pub(super) fn on_synced(&mut self, replica: &mut RoleContext) {
        let confirmed = self.requests.syncs.on_reply();
        if self.requests.syncs.has_room() {
            self.send_shared_sync(&mut replica.cx);
        }
        for _ in 0..confirmed {
            self.finish_oldest_sync(replica);
        }
    }

    fn finish_oldest_sync(&mut self, replica: &mut RoleContext) {
        match self.requests.syncs.take_confirmed() {
            Some(client) => {
                let upstream = &mut LearnerHandle { learner: self, peers: replica.peers };
                let server = &mut ClientEventContext {
                    cx: &mut replica.cx,
                    pipeline: replica.pipeline,
                    upstream,
                };
                replica.clients.on_sync_confirmed(server, client);
            }
            None => {
                let committed = replica.pipeline.committed();
                replica.clients.on_report_synced(committed);
                replica.clients.on_confirmed(&mut replica.cx, replica.pipeline, committed);
            }
        }
    }

    pub(super) fn on_revalidated(
        &mut self,
        replica: &mut RoleContext,
        packet: &QuorumPacket<'_>,
    ) -> PacketResult {
        let mut answer =
            Reader::new(packet.data.ok_or("received a revalidation reply without a body")?);
        let session = answer.long("REVALIDATE.session")?;
        let alive = answer.boolean("REVALIDATE.valid")?;
        let waiting = &mut self.requests.revalidations;
        let index = waiting.iter().position(|(pending, _)| *pending == session);
        if let Some((_, client)) = index.and_then(|index| waiting.remove(index)) {
            let upstream = &mut LearnerHandle { learner: self, peers: replica.peers };
            let server = &mut ClientEventContext {
                cx: &mut replica.cx,
                pipeline: replica.pipeline,
                upstream,
            };
            replica.clients.on_revalidated(server, client, session, alive);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::ConnId;

    #[test]
    fn memory_returns_when_many_clients_are_answered() {
        let mut requests = ForwardedRequests::default();
        let client = ClientHandle { conn: ConnId(0), serial: 1 };
        requests.revalidations.extend((0..20_000).map(|session| (session, client)));
        requests.revalidations.clear();
        requests.shrink();
        assert!(requests.revalidations.capacity() <= ENTRIES_KEPT);
    }
}
