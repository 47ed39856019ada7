//! The interface through which the pipeline uses the server's current role.

use std::ops::Range;

use zk_wire::ensemble::Ensemble;
use zk_wire::request::ReconfigRequest;
use zk_wire::{Code, Zxid};

use crate::config::Config;
use crate::members::EnsembleMembership;
use crate::replica::context::StepContext;

/// The server's role in creating and applying transactions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TxnRole {
    /// The server creates and commits transactions on its own.
    Standalone,
    /// The server creates transactions, and a quorum commits them.
    Leading,
    /// The server is receiving the transactions that it missed. A snapshot from a ZooKeeper leader
    /// is fuzzy, so the tree may already include some of them.
    CatchingUp,
    /// The server is catching up while it holds its clients. Its tree is consistent.
    Rejoining,
    /// The server receives transactions from the leader and serves clients.
    Following,
    /// The server has no leader.
    Looking,
}

impl TxnRole {
    /// Returns whether writes are forwarded to a leader.
    pub fn forwards(self) -> bool {
        matches!(self, TxnRole::CatchingUp | TxnRole::Rejoining | TxnRole::Following)
    }

    /// Returns whether incoming transactions may be old and carry digests from earlier leaders.
    pub fn is_catching_up(self) -> bool {
        matches!(self, TxnRole::CatchingUp | TxnRole::Rejoining)
    }
}

/// The role-specific part of ordering and proposing transactions. The default implementations suit
/// a server without peers.
pub trait TxnSequencer {
    fn txn_role(&self) -> TxnRole;

    /// Returns the first zxid of the next epoch during a rollover. New transactions then get zxids
    /// from that epoch, but are not logged or proposed until it begins.
    fn next_epoch(&self) -> Option<Zxid> {
        None
    }

    /// Proposes a transaction to the followers. The range refers to the effects buffer.
    fn propose(&mut self, _: &mut StepContext, _: Zxid, _txn: Range<usize>) {}

    /// Returns whether any member may be running ZooKeeper.
    fn has_zookeeper_member(&self) -> bool {
        false
    }

    /// Returns whether resuming a session is logged as a transaction.
    fn logs_resumes(&self) -> bool {
        false
    }

    /// Returns whether closing a session may be split into several transactions.
    fn can_split_session_close(&self) -> bool {
        true
    }

    /// Returns whether a create2 in a multi is logged as a create.
    fn hides_create2(&self, _: &Config) -> bool {
        false
    }

    /// Returns an error code if the request is too large for one of the members.
    fn check_size(&mut self, _: &mut StepContext, _body_bytes: usize) -> Option<Code> {
        None
    }

    /// Returns the membership that a reconfig would produce, or the error that rejects it.
    fn plan_members(&self, _: &Config, _: &ReconfigRequest<'_>) -> Result<Ensemble, Code> {
        Err(Code::UNIMPLEMENTED)
    }

    /// Handles a new reconfig transaction. Its membership must be stored before the effect at the
    /// given index is carried out.
    fn on_reconfig(&mut self, _: &mut StepContext, _: EnsembleMembership, _effect_index: usize) {}
}

/// This implementation serves a standalone server, or a member that has no leader.
impl TxnSequencer for TxnRole {
    fn txn_role(&self) -> TxnRole {
        *self
    }
}
