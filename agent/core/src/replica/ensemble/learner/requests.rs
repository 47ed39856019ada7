//! What a learner asks of its leader for its clients: writes, syncs, and whether a session is alive.

use std::collections::VecDeque;

use zk_wire::jute::Reader;
use zk_wire::{Code, Id, Op, Writer, Zxid};

use super::proposal::Proposal;
use super::{Following, Learner, Phase};
use crate::bugs::{self, Bug};
use crate::ids::Client;
use crate::pending::Request;
use crate::replica::clients::Upstream;
use crate::replica::cx::Cx;
use crate::replica::ensemble::host::{Host, PacketResult};
use crate::replica::pipeline::{Duty, Sequencer};
use crate::txn::{Body, TxnHeader};
use crate::zab::extension;
use crate::zab::packet::{self, Packet, kind};

/// Entries whose memory an empty queue keeps.
const ENTRIES_KEPT: usize = 4096;

/// The requests that the leader has not answered, each kind oldest first.
#[derive(Debug, Default)]
pub(super) struct Requests {
    /// Writes with their sessions. The leader makes one txn of each, in this order.
    writes: VecDeque<(i64, Request)>,
    /// An Apache leader's errors without a zxid of their own, for the clients of all servers.
    refusals: VecDeque<(TxnHeader, Code)>,
    syncs: VecDeque<Client>,
    revalidations: VecDeque<(i64, Client)>,
}

impl Requests {
    pub fn is_empty(&self) -> bool {
        self.writes.is_empty() && self.syncs.is_empty()
    }

    /// Frees the memory that many clients have needed.
    pub fn shrink(&mut self) {
        if self.is_empty() && self.revalidations.is_empty() {
            self.writes.shrink_to(ENTRIES_KEPT);
            self.syncs.shrink_to(ENTRIES_KEPT);
            self.revalidations.shrink_to(ENTRIES_KEPT);
        }
    }

    /// The oldest write, if this is its txn. A closeSession may also come from an earlier connection.
    /// Any other late write of one is refused with SESSIONMOVED, which only closes the connection here.
    fn take_write(&mut self, txn: &TxnHeader) -> Option<Request> {
        let (session, request) = self.writes.front()?;
        let is_own = (*session, request.xid) == (txn.session, txn.cxid)
            // The first of several txns that end a session is a createSession.
            && (matches!(txn.op, Op::ERROR | Op::CREATE_SESSION)
                || (txn.op == Op::CLOSE_SESSION) == (request.op == Op::CLOSE_SESSION));
        is_own.then(|| self.writes.pop_front())?.map(|(_, request)| request)
    }
}

impl Sequencer for Following<'_> {
    fn duty(&self) -> Duty {
        if self.learner.serves() { Duty::Follows } else { Duty::CatchesUp }
    }

    fn has_apache_member(&self) -> bool {
        self.peers.apache_member().is_some()
    }
}

impl Upstream for Following<'_> {
    fn forward(&mut self, cx: &mut Cx, request: Request, session: i64, ids: &[Id], body: &[u8]) {
        let mut data = Vec::with_capacity(16 + body.len());
        data.put_long(session);
        data.put_int(request.xid);
        data.put_int(request.op.0);
        data.extend_from_slice(body);
        cx.send_peer(self.learner.peer, |out| {
            packet::put_for(kind::REQUEST, Zxid::NONE, &data, ids, out)
        });
        match request.op {
            Op::SYNC => self.learner.requests.syncs.extend(request.client),
            _ => self.learner.requests.writes.push_back((session, request)),
        }
    }

    fn leader_has_operations(&self) -> bool {
        self.learner.extensions & extension::OPERATIONS != 0
    }

    fn revalidate(&mut self, cx: &mut Cx, client: Client, session: i64, timeout_ms: i32) {
        self.learner.requests.revalidations.push_back((session, client));
        let mut data = Vec::new();
        data.put_long(session);
        data.put_int(timeout_ms);
        cx.send_packet(self.learner.peer, kind::REVALIDATE, Zxid::NONE, Some(&data));
    }

    fn next_refused(&mut self, applied: Zxid) -> Option<(Request, Zxid, Code)> {
        let requests = &mut self.learner.requests;
        loop {
            let (header, code) = *requests.refusals.front().filter(|(it, _)| it.zxid <= applied)?;
            requests.refusals.pop_front();
            if let Some(request) = requests.take_write(&header) {
                return Some((request, header.zxid, code));
            }
        }
    }

    fn on_applying(&mut self, header: &TxnHeader, txn: &[u8]) -> Option<Request> {
        if self.learner.keeps_history() {
            self.peers.history.push(header.zxid, txn);
        }
        self.learner.requests.take_write(header)
    }
}

impl Learner {
    fn keeps_history(&self) -> bool {
        self.serves() || !bugs::on(Bug::Zk4925)
    }

    /// An Apache leader has proposed an error with the zxid of the txn before. It changes nothing and is
    /// not logged, but the leader commits nothing more until it is acknowledged.
    pub(super) fn on_repeated(&mut self, host: &mut Host, proposal: &Proposal<'_>) {
        if let Body::Error(code) = proposal.txn.body {
            self.requests.refusals.push_back((proposal.txn.header, code));
        }
        if matches!(self.phase, Phase::Offered | Phase::Serving(_)) && !self.observer {
            match proposal.zxid {
                zxid if zxid > host.pipeline.durable() => self.to_ack.push_back(zxid),
                zxid => host.cx.send_packet(self.peer, kind::ACK, zxid, None),
            }
        }
        host.clients.answer_refused(
            &mut host.cx,
            host.pipeline,
            &mut Following { learner: self, peers: host.peers },
        );
    }

    pub(super) fn on_synced(&mut self, host: &mut Host) {
        if let Some(client) = self.requests.syncs.pop_front() {
            let up = &mut Following { learner: self, peers: host.peers };
            host.clients.on_sync_confirmed(&mut host.cx, host.pipeline, up, client);
        }
    }

    pub(super) fn on_revalidated(&mut self, host: &mut Host, packet: &Packet<'_>) -> PacketResult {
        let mut answer = Reader::new(packet.data.ok_or("a revalidation without an answer")?);
        let (session, alive) =
            (answer.long("REVALIDATE.session")?, answer.boolean("REVALIDATE.valid")?);
        let waiting = &mut self.requests.revalidations;
        let at = waiting.iter().position(|(asked, _)| *asked == session);
        if let Some((_, client)) = at.and_then(|at| waiting.remove(at)) {
            let up = &mut Following { learner: self, peers: host.peers };
            host.clients.on_revalidated(&mut host.cx, host.pipeline, up, client, session, alive);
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
        let (mut requests, client) = (Requests::default(), Client { conn: ConnId(0), serial: 1 });
        requests.revalidations.extend((0..20_000).map(|session| (session, client)));
        requests.revalidations.clear();
        requests.shrink();
        assert!(requests.revalidations.capacity() <= ENTRIES_KEPT);
    }
}
