//! What the pipeline knows of the server's role.

use std::ops::Range;

use zk_wire::ensemble::Ensemble;
use zk_wire::request::ReconfigRequest;
use zk_wire::{Code, Zxid};

use crate::config::Config;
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
    /// It receives the leader's history while it holds its clients. Its tree is exact.
    Rejoins,
    /// It receives them from the leader, and serves clients.
    Follows,
    /// It has no leader.
    Looks,
}

impl Duty {
    /// Whether writes go to a leader.
    pub fn forwards(self) -> bool {
        matches!(self, Duty::CatchesUp | Duty::Rejoins | Duty::Follows)
    }

    /// Whether the txns may be old, and have the digests of earlier leaders.
    pub fn receives_history(self) -> bool {
        matches!(self, Duty::CatchesUp | Duty::Rejoins)
    }
}

/// The role that orders and publishes this server's txns. The defaults are for a server without peers.
pub trait Sequencer {
    fn duty(&self) -> Duty;

    /// The first zxid of the epoch that the leader is about to begin. Meanwhile new txns get zxids
    /// of that epoch, and are neither logged nor proposed.
    fn next_epoch(&self) -> Option<Zxid> {
        None
    }

    /// Sends a new txn, a range of the effects' bytes, to the followers.
    fn propose(&mut self, _: &mut Cx, _: Zxid, _txn: Range<usize>) {}

    /// Whether a member runs Apache's server, or may do so.
    fn has_apache_member(&self) -> bool {
        false
    }

    /// Whether a client's return to its session becomes a txn.
    fn logs_resumes(&self) -> bool {
        false
    }

    /// Whether a session may end in several txns.
    fn all_know_endings(&self) -> bool {
        true
    }

    /// Whether a create2 in a multi is logged as a create.
    fn hides_create2(&self, _: &Config) -> bool {
        false
    }

    /// The error for a request that is too large for a member.
    fn check_size(&mut self, _: &mut Cx, _body_bytes: usize) -> Option<Code> {
        None
    }

    /// The configuration that a reconfig leads to, or the reason for refusing it.
    fn plan_members(&self, _: &Config, _: &ReconfigRequest<'_>) -> Result<Ensemble, Code> {
        Err(Code::UNIMPLEMENTED)
    }

    /// A reconfig has become a txn. Its configuration must be stored before effect number `at`.
    fn on_reconfig(&mut self, _: &mut Cx, _: Members, _effect_index: usize) {}
}

/// A standalone server, or a member without a leader.
impl Sequencer for Duty {
    fn duty(&self) -> Duty {
        *self
    }
}
