//! What the clients know of the server's role.

use zk_wire::{Code, Id, Zxid};

use crate::ids::{Client, PeerId};
use crate::pending::Request;
use crate::replica::cx::Cx;
use crate::replica::pipeline::{Pipeline, Sequencer};
use crate::txn::TxnHeader;

/// The role that a client's writes and syncs depend on.
pub trait Upstream: Sequencer {
    /// On a learner: sends a write or a sync to the leader.
    fn forward(&mut self, cx: &mut Cx<'_>, request: Request, session: i64, ids: &[Id], body: &[u8]);

    /// On a learner: asks the leader whether the session of a returning client is alive.
    fn revalidate(&mut self, cx: &mut Cx<'_>, client: Client, session: i64, timeout_ms: i32);

    /// On a leader: asks a quorum to confirm that this server still leads.
    fn begin_sync(&mut self, cx: &mut Cx<'_>, pipeline: &Pipeline, client: Client);

    /// On a leader: the next client whose sync is confirmed.
    fn next_synced(&mut self, cx: &mut Cx<'_>, pipeline: &Pipeline) -> Option<Client>;

    /// A txn is about to be applied. Returns the forwarded write that it comes from, if there is one.
    fn on_applying(&mut self, header: &TxnHeader, txn: &[u8]) -> Option<Request>;

    /// On a learner: the next forwarded write that the leader has refused without a txn of its own.
    fn next_refused(&mut self, applied: Zxid) -> Option<(Request, Zxid, Code)>;

    /// On a leader: a session has ended, and these learners have asked about it.
    fn on_session_ended(&mut self, cx: &mut Cx<'_>, session: i64, learners: &[PeerId]);
}
