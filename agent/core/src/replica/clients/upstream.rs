//! What the clients know of the server's role.

use zk_wire::{Code, Id, Zxid};

use crate::ids::{Client, PeerId};
use crate::pending::Request;
use crate::replica::cx::Cx;
use crate::replica::pipeline::{Duty, Pipeline, Sequencer};
use crate::txn::TxnHeader;

/// The role that a client's writes and syncs depend on. The defaults are for a server without peers.
pub trait Upstream: Sequencer {
    /// On a learner: sends a write or a sync to the leader.
    fn forward(&mut self, _: &mut Cx, _: Request, _session: i64, _: &[Id], _body: &[u8]) {}

    /// On a learner: whether the leader knows the operations that are not Apache's.
    fn leader_has_operations(&self) -> bool {
        false
    }

    /// On a learner: asks the leader whether the session of a returning client is alive.
    fn revalidate(&mut self, _: &mut Cx, _: Client, _session: i64, _timeout_ms: i32) {}

    /// On a learner: reports active sessions with their timeouts, and sends a sync to confirm that.
    fn report_and_sync(&mut self, _: &mut Cx, _active: Vec<(i64, i32)>) {}

    /// On a leader: the last time at which a quorum is known to have followed it.
    fn quorum_confirmed_ms(&self, _now_ms: i64) -> Option<i64> {
        None
    }

    /// On a leader: pings the followers to advance that time, unless it already waits for answers.
    fn ping_quorum(&mut self, _: &mut Cx, _: &Pipeline) {}

    /// On a learner: the next forwarded write that the leader has refused without a txn of its own.
    fn next_refused(&mut self, _applied: Zxid) -> Option<(Request, Zxid, Code)> {
        None
    }

    /// A txn is about to be applied. Returns the forwarded write that it comes from, if there is one.
    fn on_applying(&mut self, _: &TxnHeader, _txn: &[u8]) -> Option<Request> {
        None
    }

    /// On a leader: asks a quorum to confirm that this server still leads.
    fn begin_sync(&mut self, _: &mut Cx, _: &Pipeline, _: Client) {}

    /// On a leader: the next client whose sync is confirmed.
    fn next_synced(&mut self, _: &mut Cx, _: &Pipeline) -> Option<Client> {
        None
    }

    /// On a leader: a client has returned to its session at this server.
    fn on_session_moved(&mut self, _: &mut Cx, _session: i64) {}

    /// On a leader: a session has ended, and these learners have asked about it.
    fn on_session_ended(&mut self, _: &mut Cx, _session: i64, _learners: &[PeerId]) {}
}

impl Upstream for Duty {}

/// The rest of the server, which the clients borrow while they handle an event.
pub struct ServerContext<'a, 'cx> {
    pub cx: &'a mut Cx<'cx>,
    pub pipeline: &'a mut Pipeline,
    pub upstream: &'a mut dyn Upstream,
}
