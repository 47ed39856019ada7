//! The interface through which client handling uses the server's current role.

use zk_wire::{Code, Id, Zxid};

use crate::ids::{ClientHandle, PeerId};
use crate::pending::UnappliedWrite;
use crate::replica::context::StepContext;
use crate::replica::pipeline::{CommitPipeline, TxnRole, TxnSequencer};
use crate::session_key::KeyProgress;
use crate::txn::TxnHeader;

/// The role-specific handling of client writes, syncs and sessions.
///
/// Most methods are implemented only by a leader or only by a learner. The default implementations
/// suit a server without peers.
pub trait UpstreamRole: TxnSequencer {
    /// Forwards a write or a sync to the leader.
    fn forward(
        &mut self,
        _: &mut StepContext,
        _: UnappliedWrite,
        _session: i64,
        _: &[Id],
        _body: &[u8],
    ) {
    }

    /// Returns whether this learner's leader runs zk-agent. Such a leader supports `restoreZnode`,
    /// announces moved sessions, and has a quorum confirm each sync.
    fn leader_runs_agent(&self) -> bool {
        false
    }

    /// Asks the leader whether the session of a reconnecting client is still alive.
    fn revalidate(
        &mut self,
        _: &mut StepContext,
        _: ClientHandle,
        _session: i64,
        _timeout_ms: i32,
    ) {
    }

    /// Reports active sessions and their timeouts to the leader, followed by a sync that confirms
    /// the report's arrival.
    fn report_and_sync(&mut self, _: &mut StepContext, _active: Vec<(i64, i32)>) {}

    /// Tells the leader which keys this learner has stored, and which sessions have moved to them.
    fn report_key_progress(&mut self, _: &mut StepContext, _: KeyProgress) {}

    /// Returns the latest time at which this leader is known to have had a quorum.
    fn quorum_confirmed_ms(&self, _now_ms: i64) -> Option<i64> {
        None
    }

    /// Pings the followers to confirm this leader's quorum, unless it is already waiting for their
    /// answers.
    fn ping_quorum(&mut self, _: &mut StepContext, _: &CommitPipeline) {}

    /// Returns the next forwarded write that the leader refused without assigning it a new zxid.
    fn next_refused(&mut self, _applied: Zxid) -> Option<(UnappliedWrite, Zxid, Code)> {
        None
    }

    /// Notifies the role that a transaction is about to be applied. Returns the forwarded write
    /// that produced the transaction, if any.
    fn on_applying(&mut self, _: &TxnHeader, _txn: &[u8]) -> Option<UnappliedWrite> {
        None
    }

    /// Asks a quorum to confirm that this server is still the leader.
    fn begin_sync(&mut self, _: &mut StepContext, _: &CommitPipeline, _: ClientHandle) {}

    /// Starts the sync that confirms a linearizable read. A learner may delay it briefly, so that
    /// several reads can share it.
    fn confirm_read(
        &mut self,
        cx: &mut StepContext,
        pipeline: &CommitPipeline,
        client: ClientHandle,
        _session: i64,
    ) {
        self.begin_sync(cx, pipeline, client);
    }

    /// Returns the number of syncs and reads that are waiting for the leader's confirmation.
    fn unconfirmed_syncs(&self) -> usize {
        0
    }

    /// Returns the next client whose sync has been confirmed by this leader's quorum.
    fn next_synced(&mut self, _: &mut StepContext, _: &CommitPipeline) -> Option<ClientHandle> {
        None
    }

    /// Notifies the leader role that a client has resumed its session on this server.
    fn on_session_moved(&mut self, _: &mut StepContext, _session: i64) {}

    /// Notifies the leader role that a session has ended, so that it can answer the learners that
    /// asked about the session.
    fn on_session_ended(&mut self, _: &mut StepContext, _session: i64, _learners: &[PeerId]) {}
}

impl UpstreamRole for TxnRole {}

/// The rest of the server, which the clients borrow while they handle an event.
pub struct ClientEventContext<'a, 'cx> {
    pub cx: &'a mut StepContext<'cx>,
    pub pipeline: &'a mut CommitPipeline,
    pub upstream: &'a mut dyn UpstreamRole,
}
