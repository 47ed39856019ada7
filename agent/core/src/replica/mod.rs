//! The entry point of the core. [`Replica::step`] handles one event and produces its effects.
//!
//! The replica dispatches each event to one of three components, which own all state. `ensemble`
//! depends on `clients`, and both depend on `pipeline`. The lower components access the server's
//! role only through a trait: `TxnSequencer` for the pipeline and `UpstreamRole` for the clients.
//!
//! A standalone server uses the same `clients` and `pipeline`, and commits each transaction as soon
//! as it is durable.

mod context;
mod rate_limit;
mod pipeline;
mod clients;
mod ensemble;
mod status;
mod export;
mod restart;
mod prefetch;
#[cfg(test)]
mod tests;

use zk_wire::{Op, Zxid};

use crate::bugs::{self, PlantedBug};
use crate::config::Config;
use crate::effect::Effects;
use crate::event::Event;
use crate::ids::ConnId;
use crate::leader_command::LeaderCommand;
use crate::load::LoadedState;
use crate::metrics::CoreMetrics;
use crate::time::Now;

use clients::forwarded::ForwardedWrites;
use clients::{ClientEventContext, ClientManager, LeaderContact, UpstreamRole};
pub use clients::{ConnStatus, KeySource, PasswordState, ServerStats, is_write, saved_identities};
use context::StepContext;
use ensemble::EnsembleMember;
pub use ensemble::{
    DataProblem, EnsembleOverview, LeadingStatus, LearnerStatus, ServerRole, VoterAddresses,
    ZabPhase,
};
use pipeline::{CommitPipeline, TxnRole};
pub use status::{ReplicaStatus, SessionStatus};

/// The state machine of one server. It has no access to clocks, disks or the network.
#[derive(Debug)]
pub struct Replica {
    config: Config,
    pipeline: CommitPipeline,
    clients: ClientManager,
    /// The replication state, or `None` on a standalone server.
    ensemble: Option<Box<EnsembleMember>>,
    metrics: CoreMetrics,
}

impl Replica {
    /// Creates a replica from the state recovered from disk. All session timeouts restart now.
    pub fn new(config: Config, recovered: LoadedState, now: Now) -> Replica {
        let LoadedState { tree, sessions, epochs, txn_cache, txns_replayed, .. } = recovered;
        let mut pipeline = CommitPipeline::new(&config, tree, sessions, txns_replayed, now);
        let member = config.ensemble.as_ref();
        let ensemble = member.map(|member| {
            Box::new(EnsembleMember::new(&config, member, epochs, txn_cache, &mut pipeline, now))
        });
        let is_refusing = ensemble.as_deref().is_some_and(EnsembleMember::refuses_clients);
        let clients = ClientManager::new(&config, is_refusing, now);
        let metrics = CoreMetrics::default();
        Replica { config, pipeline, clients, ensemble, metrics }
    }

    /// Handles one event and appends its effects to `effects` in order.
    ///
    /// The same state and event always produce the same effects.
    #[inline(never)] // `tests/bench/instructions` measures this symbol.
    pub fn step(&mut self, now: Now, event: Event<'_>, effects: &mut Effects) {
        let Replica { config, pipeline, clients, ensemble, metrics } = self;
        let first_effect = effects.list.len();
        let cx = &mut StepContext { now, config, effects, metrics };
        pipeline.sessions_mut().advance(now);
        clients.advance(now);

        match event {
            Event::ClientRequest { conn, frame } => {
                with_server(cx, pipeline, ensemble, |server| clients.on_frame(server, conn, frame));
            }
            Event::ClientOpened { conn, peer, certificate } => {
                clients.on_opened(cx, conn, peer, certificate);
            }
            Event::ClientUsesTls { conn } => clients.on_uses_tls(conn),
            Event::ClientTrusted { conn } => clients.on_trusted(cx, conn),
            Event::ClientLoggedIn { conn, user } => clients.on_logged_in(cx, conn, user),
            Event::ClientAuthenticated { conn, step } => {
                clients.on_authenticated(cx, pipeline, conn, step);
            }
            Event::ClientOversized { conn, head } => clients.on_oversized(cx, pipeline, conn, head),
            Event::ClientUnread { conn } => clients.on_client_unread(cx, pipeline, conn),
            Event::ClientClosed { conn } => {
                with_server(cx, pipeline, ensemble, |server| clients.on_closed(server, conn));
            }
            Event::EndSession { session } => {
                with_server(cx, pipeline, ensemble, |server| clients.end_session(server, session));
            }
            Event::DiskSpace { available } => pipeline.on_disk_space(cx, available),
            Event::TreeLimitChanged { bytes_max } => config.tree_bytes_max = bytes_max,
            Event::SettingsReloaded {
                hold_ms,
                logs_authors,
                enforce_quota,
                requests_certificates,
            } => {
                config.requests_certificates = requests_certificates;
                config.hold_ms = hold_ms;
                config.logs_authors = logs_authors;
                config.enforce_quota = enforce_quota;
            }
            Event::ConnectionsAdopted { head, conns } => self.on_adopted(now, head, conns, effects),
            Event::HandingOver if ensemble.is_none() => {
                let contact = LeaderContact { epoch: 0, confirmed_ms: now.mono_ms };
                clients.on_role_ended(cx, pipeline, Some(contact), ForwardedWrites::default());
            }
            Event::SnapshotSlice { bytes_max } => self.on_snapshot_slice(now, bytes_max, effects),
            Event::SnapshotRequested if may_snapshot(pipeline, clients, ensemble) => {
                pipeline.begin_snapshot_if_idle(cx)
            }
            Event::SnapshotRequested => {}
            Event::SnapshotLost => pipeline.on_snapshot_lost(),
            Event::SnapshotOverdue if pipeline.snapshot_receiver().is_none() => {}
            Event::SnapshotTaken { zxid } => {
                let was_received = pipeline.on_snapshot_taken(cx, zxid);
                if was_received && let Some(ensemble) = ensemble {
                    ensemble.step(cx, pipeline, clients, event);
                }
            }
            Event::SnapshotFailed => {
                let was_received = pipeline.on_snapshot_failed(now);
                if was_received && let Some(ensemble) = ensemble {
                    ensemble.step(cx, pipeline, clients, event);
                }
            }
            Event::LeaderCommand { order: &LeaderCommand::ChangeSessionKey(choice), .. }
                if ensemble.is_none() =>
            {
                clients.change_own_key(cx, pipeline, choice);
            }
            Event::Stopping
            | Event::Stopped
            | Event::LogStuck
            | Event::LeaderCommand { .. }
            | Event::MembershipReloaded { .. }
                if ensemble.is_none() => {}
            Event::Durable { zxid } => self.on_durable(now, zxid, effects),
            Event::Tick => self.on_tick(now, effects),
            other => {
                let Some(member) = ensemble else { panic!("a standalone server got {other:?}") };
                member.step(cx, pipeline, clients, other);
                with_server(cx, pipeline, ensemble, |server| clients.release_throttled(server));
                // A catch-up with a full log has no further tick or sync until it times out.
                if !clients.are_served() {
                    begin_snapshot_if_due(cx, pipeline, clients, ensemble);
                }
            }
        }

        self.end_step(now, first_effect, effects);
    }

    /// Withholds the output that clients must not get yet, and checks the invariants.
    #[inline(always)]
    fn end_step(&mut self, now: Now, first_effect: usize, effects: &mut Effects) {
        let Replica { config, pipeline, clients, ensemble, metrics } = self;
        let cx = &mut StepContext { now, config, effects, metrics };
        if clients.has_hold() {
            with_server(cx, pipeline, ensemble, |server| {
                clients.continue_hold(server, first_effect)
            });
        }
        if ensemble.is_some()
            && clients.must_enforce_leases(now.mono_ms, &cx.effects.list[first_effect..])
        {
            with_server(cx, pipeline, ensemble, |server| {
                clients.enforce_leases(server, first_effect)
            });
        }

        pipeline.check();
        clients.check(pipeline);
    }

    fn on_durable(&mut self, now: Now, zxid: Zxid, effects: &mut Effects) {
        let Replica { config, pipeline, clients, ensemble, metrics } = self;
        let cx = &mut StepContext { now, config, effects, metrics };
        pipeline.on_durable(zxid);
        if let Some(ensemble) = ensemble {
            ensemble.step(cx, pipeline, clients, Event::Durable { zxid });
        } else {
            // A standalone server is its own quorum.
            pipeline.commit(zxid);
            let upstream = &mut TxnRole::Standalone;
            clients.apply_committed(&mut ClientEventContext { cx, pipeline, upstream });
        }

        if pipeline.has_saved_too_much(cx.config) {
            pipeline.end_export();
        }
        with_server(cx, pipeline, ensemble, |server| clients.release_throttled(server));
        begin_snapshot_if_due(cx, pipeline, clients, ensemble);
    }

    fn on_snapshot_slice(&mut self, now: Now, bytes_max: usize, effects: &mut Effects) {
        let Replica { config, pipeline, clients, ensemble, metrics } = self;
        let cx = &mut StepContext { now, config, effects, metrics };
        let makes_progress = pipeline.has_snapshot_pieces();
        pipeline.on_snapshot_slice(cx, bytes_max);
        if makes_progress && let Some(ensemble) = ensemble {
            ensemble.step(cx, pipeline, clients, Event::SnapshotSlice { bytes_max });
        }
    }

    fn on_tick(&mut self, now: Now, effects: &mut Effects) {
        let is_busy = self.has_requests_in_progress();
        let Replica { config, pipeline, clients, ensemble, metrics } = self;
        let cx = &mut StepContext { now, config, effects, metrics };
        clients.check_for_stall(cx, pipeline, is_busy);
        with_server(cx, pipeline, ensemble, |server| {
            clients.continue_listing(server);
            clients.continue_reads(server);
            clients.move_to_current_key(server);
        });
        if let Some(ensemble) = ensemble {
            ensemble.step(cx, pipeline, clients, Event::Tick);
        }
        clients.on_tick(cx, pipeline);

        if pipeline.has_disk_space()
            && ensemble.as_ref().is_none_or(|ensemble| ensemble.leading_epoch().is_some())
        {
            let expired = with_role(ensemble, |upstream| pipeline.expire_sessions(cx, upstream));
            clients.count_expired(expired);
            with_role(ensemble, |upstream| pipeline.continue_ending(cx, upstream));
            with_role(ensemble, |upstream| pipeline.reap(cx, upstream));
        }

        pipeline.end_snapshot_pause(now);
        begin_snapshot_if_due(cx, pipeline, clients, ensemble);
        pipeline.sweep_acls();
    }

    /// Returns the monotonic time in milliseconds at which the next `Tick` event is needed.
    pub fn deadline(&self, now: Now) -> i64 {
        let ensemble = self.ensemble.as_deref();
        let own_ms =
            self.pipeline.deadline_ms(now, self.makes_txns()).min(self.clients.deadline_ms(now));
        let own_ms = own_ms.min(self.clients.stall_deadline_ms(self.has_requests_in_progress()));
        ensemble.map_or(own_ms, |ensemble| own_ms.min(ensemble.deadline_ms(&self.pipeline)))
    }

    fn makes_txns(&self) -> bool {
        self.ensemble.as_ref().is_none_or(|ensemble| ensemble.leading_epoch().is_some())
    }

    fn has_requests_in_progress(&self) -> bool {
        self.clients.are_served() && !(self.pipeline.pending().is_empty() && self.is_idle())
    }

    /// Returns whether the shell should leave bulk writes unread until earlier writes are answered.
    ///
    /// This is never the case without a leader or disk space, when requests are held or refused.
    #[inline]
    pub fn is_write_window_full(&self) -> bool {
        self.clients.is_write_window_full()
            && self.has_requests_in_progress()
            && self.pipeline.has_disk_space()
    }

    /// Returns whether the shell should leave clients and peers unread until more of the snapshot
    /// is on disk, because there is no memory for the previous states of more znodes.
    #[inline]
    pub fn is_snapshot_behind(&self) -> bool {
        self.pipeline.has_saved_too_much(&self.config) && self.pipeline.has_snapshot_pieces()
    }

    /// Returns whether the shell should leave peers unread until the received snapshot is on disk,
    /// because no transaction can be logged before that.
    #[inline]
    pub fn is_catch_up_buffer_full(&self) -> bool {
        self.pipeline.is_writing_received_snapshot()
            && self.ensemble.as_ref().is_some_and(|member| member.is_buffer_full(&self.config))
    }

    /// Returns whether the connection's next write is large or pipelined.
    #[inline]
    pub fn is_bulk_write(&self, conn: ConnId, op: Op, bytes: usize) -> bool {
        self.clients.is_bulk_write(conn, op, bytes)
    }

    /// Returns false if the shell should leave a read unread until the connection gets a reply.
    ///
    /// A commit answers the queued reads of all connections in one step, whatever they cost, so the
    /// total size of large ones is limited.
    #[inline]
    pub fn admit_read(&mut self, conn: ConnId, frame: &[u8]) -> bool {
        self.clients.admit_read(&self.pipeline, conn, frame)
    }

    /// Tells the core whether the shell has memory for more replies. While it has none, postponed
    /// linearizable reads keep waiting, and so do the syncs and handshakes behind them.
    #[inline]
    pub fn set_reply_room(&mut self, has_room: bool) {
        self.clients.set_reply_room(has_room);
    }

    /// Frees some of the memory of deleted znodes, at about the cost of copying `work_bytes`.
    /// Returns whether more may remain. Clients notice no difference.
    pub fn compact(&mut self, work_bytes: usize) -> bool {
        self.pipeline.compact(work_bytes)
    }

    /// Releases unused memory after a peak in connections or writes. Clients notice no difference.
    pub fn shrink(&mut self) {
        if let Some(ensemble) = &mut self.ensemble {
            ensemble.shrink();
        }
    }

    /// Returns true if no client of this server or its learners is waiting for a write or a sync.
    pub fn is_idle(&self) -> bool {
        match &self.ensemble {
            Some(ensemble) => ensemble.is_idle(&self.pipeline),
            None => self.pipeline.pending().is_empty(),
        }
    }
}

#[inline]
fn begin_snapshot_if_due(
    cx: &mut StepContext,
    pipeline: &mut CommitPipeline,
    clients: &ClientManager,
    ensemble: &Option<Box<EnsembleMember>>,
) {
    if pipeline.is_snapshot_due() && may_snapshot(pipeline, clients, ensemble) {
        pipeline.begin_snapshot_if_idle(cx);
    }
}

/// Returns whether a snapshot may start.
///
/// A member that is not serving takes snapshots only if its log may need the space that they free.
/// The transactions that it has missed may not all fit on its disk at once. After it has left a
/// role, it cannot take another one until its remaining transactions are on disk.
fn may_snapshot(
    pipeline: &CommitPipeline,
    clients: &ClientManager,
    ensemble: &Option<Box<EnsembleMember>>,
) -> bool {
    let has_backlog = pipeline.committed() > pipeline.durable();
    clients.are_served()
        || bugs::on(PlantedBug::ReleasedTreeSaved) && !pipeline.has_tree()
        || has_backlog && ensemble.as_deref().is_some_and(EnsembleMember::is_catching_up)
        || pipeline.waits_for_space()
            && !pipeline.is_ahead_of_disk()
            && ensemble.as_deref().is_some_and(EnsembleMember::is_flushing)
}

/// Calls `action` with the context that the clients need in the server's current role.
#[inline]
fn with_server(
    cx: &mut StepContext,
    pipeline: &mut CommitPipeline,
    ensemble: &mut Option<Box<EnsembleMember>>,
    action: impl FnOnce(&mut ClientEventContext),
) {
    with_role(ensemble, |upstream| action(&mut ClientEventContext { cx, pipeline, upstream }));
}

fn with_role<T>(
    ensemble: &mut Option<Box<EnsembleMember>>,
    action: impl FnOnce(&mut dyn UpstreamRole) -> T,
) -> T {
    match ensemble {
        Some(ensemble) => ensemble.with_role(action),
        None => action(&mut TxnRole::Standalone),
    }
}
