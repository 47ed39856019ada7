//! What the pipeline knows of the server's role.

use std::ops::Range;

use zk_wire::ensemble::Ensemble;
use zk_wire::request::ReconfigRequest;
use zk_wire::{Code, Zxid};

use crate::members::Members;
use crate::replica::cx::Cx;

/// What the server does with txns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Duty {
    /// It makes and commits them by itself.
    Standalone,
    /// It makes them, and a quorum commits them.
    Leads,
    /// It receives the leader's history. An Apache leader's snapshot is fuzzy: it may already hold
    /// some of the txns that follow it.
    CatchesUp,
    /// It receives them from the leader, and serves clients.
    Follows,
    /// It has no leader.
    Looks,
}

impl Duty {
    /// Whether writes go to a leader.
    pub fn forwards(self) -> bool {
        matches!(self, Duty::CatchesUp | Duty::Follows)
    }
}

/// The role that orders and publishes the txns of this server.
pub trait Sequencer {
    fn duty(&self) -> Duty;

    /// The first zxid of the epoch that the leader is about to begin. Meanwhile new txns get zxids
    /// of that epoch, and are neither logged nor proposed.
    fn next_epoch(&self) -> Option<Zxid>;

    /// Sends a new txn to the followers. `txn` is a range of the effects' bytes.
    fn propose(&mut self, cx: &mut Cx<'_>, zxid: Zxid, txn: Range<usize>);

    /// Whether a member runs Apache's server, or may do so.
    fn has_apache_member(&self) -> bool;

    /// The error for a request that is too large for a member.
    fn check_size(&mut self, cx: &mut Cx<'_>, body_bytes: usize) -> Option<Code>;

    /// The configuration that a reconfig leads to, or the reason for refusing it.
    fn plan_members(&self, cx: &Cx<'_>, request: &ReconfigRequest<'_>) -> Result<Ensemble, Code>;

    /// A reconfig has become a txn. The configuration must be stored before effect number `at`.
    fn on_reconfig(&mut self, cx: &mut Cx<'_>, members: Members, at: usize);
}
