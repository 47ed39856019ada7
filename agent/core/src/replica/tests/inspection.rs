//! Shortcuts for playing a client, a peer or an operator of a test ensemble, and for inspecting the
//! result.

use zk_wire::connect::{ConnectRequest, session_password};
use zk_wire::header::xid;
use zk_wire::request::{encode_create, encode_path_watch};
use zk_wire::{Acl, Code, Op, Zxid};

use super::extra_client::ExtraClient;
use super::testbed::{NEW_SESSION, TestEnsemble};
use crate::effect::{Effect, Effects};
use crate::event::Event;
use crate::ids::{ConnId, PeerId};
use crate::leader_command::{LeaderCommand, LeaderCommandResult};
use crate::members::Sid;
use crate::txn::TxnHeader;
use crate::zab::packet;

/// Encodes a transaction without a digest.
pub(super) fn encode_txn(session: i64, zxid: Zxid, op: Op, body: &[u8]) -> Vec<u8> {
    let mut txn = Vec::new();
    TxnHeader { session, cxid: 0, zxid, time_ms: 0, op }.encode(&mut txn);
    txn.extend_from_slice(body);
    txn
}

impl TestEnsemble {
    /// Returns how many of a server's log messages contain `text`.
    pub fn count_lines(&self, sid: Sid, text: &str) -> usize {
        self.nodes[&sid].lines.iter().filter(|line| line.contains(text)).count()
    }

    pub fn client(&self, sid: Sid, conn: ConnId) -> &ExtraClient {
        &self.nodes[&sid].extra_clients[&conn]
    }

    /// Connects an additional client with a new session, and returns the session ID.
    pub fn open_session(&mut self, sid: Sid, conn: ConnId, timeout_ms: i32) -> i64 {
        self.connect_client(sid, conn, &ConnectRequest { timeout_ms, ..NEW_SESSION });
        self.deliver();
        self.client(sid, conn).connect_response.as_ref().expect("the server is serving").session_id
    }

    /// Sends the handshake that resumes a session, without delivering the resulting packets.
    pub fn resume_session(&mut self, sid: Sid, conn: ConnId, session_id: i64) {
        let password = session_password(session_id);
        let request = ConnectRequest { session_id, password: Some(&password), ..NEW_SESSION };
        self.connect_client(sid, conn, &request);
    }

    /// Sends a create from an additional client, and delivers the resulting packets.
    pub fn send_create(&mut self, sid: Sid, conn: ConnId, path: &str, flags: i32) {
        let mut body = Vec::new();
        encode_create(&mut body, path, None, &Acl::open(), flags, None);
        self.send(sid, conn, 1, Op::CREATE, &body);
        self.deliver();
    }

    /// Sends a read of `path` from an additional client, without delivering any packets.
    pub fn send_read(&mut self, sid: Sid, conn: ConnId, op: Op, path: &str, watch: bool) {
        let mut body = Vec::new();
        encode_path_watch(&mut body, path, watch);
        self.send(sid, conn, 1, op, &body);
    }

    /// Sends a ping from an additional client, without delivering any packets.
    pub fn send_ping(&mut self, sid: Sid, conn: ConnId) {
        self.send(sid, conn, xid::PING, Op::PING, &[]);
    }

    /// Creates a znode with `bytes` bytes of data through a server's default client.
    pub fn create_sized(&mut self, sid: Sid, path: &str, bytes: usize) {
        self.request(sid, Op::CREATE, |out| {
            encode_create(out, path, Some(&vec![0; bytes]), &Acl::open(), 0, None);
        });
    }

    /// Returns the xid and result of each reply that an additional client has received.
    pub fn results(&self, sid: Sid, conn: ConnId) -> Vec<(i32, Code)> {
        self.client(sid, conn).replies.iter().map(|reply| (reply.xid, reply.code)).collect()
    }

    /// Passes an event to a server, and returns the effects instead of carrying them out.
    pub fn effects_of(&mut self, sid: Sid, event: Event<'_>) -> Vec<Effect> {
        let now = self.now;
        let mut effects = Effects::new();
        self.replica(sid).step(now, event, &mut effects);
        effects.list
    }

    /// Makes a server close a connection, as if the shell then took long to close the socket.
    pub fn begin_closing(&mut self, sid: Sid, conn: ConnId) {
        let effects = self.effects_of(sid, Event::ClientRequest { conn, frame: &[] });
        assert!(effects.contains(&Effect::Close { conn }), "{effects:?}");
    }

    /// Injects the proposal that answers the request `cxid` of a session.
    pub fn inject_proposal(
        &mut self,
        sid: Sid,
        zxid: Zxid,
        (session, cxid): (i64, i32),
        op: Op,
        body: &[u8],
    ) {
        let mut txn = Vec::new();
        TxnHeader { session, cxid, zxid, time_ms: 0, op }.encode(&mut txn);
        txn.extend_from_slice(body);
        self.inject_packet(sid, packet::kind::PROPOSAL, zxid, Some(&txn));
    }

    /// Returns a learner's connection to its leader, or a leader's oldest connection to a learner.
    pub fn quorum_link(&mut self, sid: Sid) -> PeerId {
        *self.peers(sid).inbox.keys().next().expect("the server has a quorum connection")
    }

    /// Passes a packet to a server as if it had arrived on [`TestEnsemble::quorum_link`].
    pub fn inject_packet(&mut self, sid: Sid, kind: i32, zxid: Zxid, data: Option<&[u8]>) {
        let peer = self.quorum_link(sid);
        let mut bytes = Vec::new();
        packet::put(kind, zxid, data, &mut bytes);
        self.step(sid, Event::PeerBytes { peer, bytes: &bytes });
    }

    /// Sends an operator's command through a server, and returns the answer.
    pub fn command(&mut self, sid: Sid, order: &LeaderCommand) -> LeaderCommandResult {
        let newest = self.peers(sid).command_results.keys().next_back().copied();
        let number = newest.map_or(0, |newest| newest + 1);
        self.step(sid, Event::LeaderCommand { number, order });
        self.deliver();
        self.replica(sid).command_result(number).expect("the leader answers").clone()
    }
}
