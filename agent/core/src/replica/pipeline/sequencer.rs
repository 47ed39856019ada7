//! The interface through which the pipeline uses the server's current role.

use std::ops::Range;

use zk_wire::ensemble::Ensemble;
use zk_wire::request::ReconfigRequest;
use zk_wire::{Code, Zxid};

use crate::config::Config;
use crate::members::Members;
use crate::replica::context::Cx;

/// The server's role in creating and applying transactions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Duty {
    /// The server creates and commits transactions on its own.
    Standalone,
    /// The server creates transactions, and a quorum commits them.
    Leads,
    /// The server is receiving the transactions that it missed. A snapshot from a ZooKeeper leader
    /// is fuzzy, so the tree may already include some of them.
    CatchesUp,
    /// The server is catching up while it holds its clients. Its tree is consistent.
    Rejoins,
    /// The server receives transactions from the leader and serves clients.
    Follows,
    /// The server has no leader.
    Looks,
}

impl Duty {
    /// Returns whether writes are forwarded to a leader.
    pub fn forwards(self) -> bool {
        matches!(self, Duty::CatchesUp | Duty::Rejoins | Duty::Follows)
    }

    /// Returns whether incoming transactions may be old and carry digests from earlier leaders.
    pub fn receives_history(self) -> bool {
        matches!(self, Duty::CatchesUp | Duty::Rejoins)
    }
}

/// The role-specific part of ordering and proposing transactions. The default implementations suit
/// a server without peers.
pub trait Sequencer {
    fn duty(&self) -> Duty;

    /// Returns the first zxid of the next epoch during a rollover. New transactions then get zxids
    /// from that epoch, but are not logged or proposed until it begins.
    fn next_epoch(&self) -> Option<Zxid> {
        None
    }

    /// Proposes a transaction to the followers. The range refers to the effects buffer.
    fn propose(&mut self, _: &mut Cx, _: Zxid, _txn: Range<usize>) {}

    /// Returns whether any member may be running ZooKeeper.
    fn has_apache_member(&self) -> bool {
        false
    }

    /// Returns whether resuming a session is logged as a transaction.
    fn logs_resumes(&self) -> bool {
        false
    }

    /// Returns whether closing a session may be split into several transactions.
    fn all_know_endings(&self) -> bool {
        true
    }

    /// Returns whether a create2 in a multi is logged as a create.
    fn hides_create2(&self, _: &Config) -> bool {
        false
    }

    /// Returns an error code if the request is too large for one of the members.
    fn check_size(&mut self, _: &mut Cx, _body_bytes: usize) -> Option<Code> {
        None
    }

    /// Returns the membership that a reconfig would produce, or the error that rejects it.
    fn plan_members(&self, _: &Config, _: &ReconfigRequest<'_>) -> Result<Ensemble, Code> {
        Err(Code::UNIMPLEMENTED)
    }

    /// Handles a new reconfig transaction. Its membership must be stored before the effect at the
    /// given index is carried out.
    fn on_reconfig(&mut self, _: &mut Cx, _: Members, _effect_index: usize) {}
}

/// This implementation serves a standalone server, or a member that has no leader.
impl Sequencer for Duty {
    fn duty(&self) -> Duty {
        *self
    }
}
