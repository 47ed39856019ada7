//! Runs the event loop. Each turn polls for I/O, passes the events to the core, and carries out the
//! core's effects in order.
//!
//! This is the only module that connects the disk, the sockets and the core. It decides the order
//! and amount of work in a turn, but makes no protocol decisions.
//!
//! Each component owns its state and is independent of the loop. Its `deadline_ms` method returns
//! the time when it next has work, or `AT_ONCE`. `RunningServer` connects the components: `events`
//! and `requests` feed the core, `effects` dispatches its output, and `control` handles signals and
//! admin requests.

mod core;
mod sasl;
mod clients;
mod credentials;
mod membership;
mod peers;
mod lifecycle;
mod reload;
mod admin_frontend;
mod effects;
mod events;
mod requests;
mod snapshots;
mod withdrawal;
mod control;
mod restart;

use std::io;
use std::time::Duration;

use mio::{Events, Poll, Registry, Token};
use zk_core::{Event, Now};

use crate::disk::DiskService;
use crate::log_events::SERVER_STALLED;
use crate::net::peers::FIRST_PEER_TOKEN;
use crate::service::memory;
use crate::sys::clock;

pub use self::core::CoreDriver;
pub use admin_frontend::AdminFrontend;
pub use clients::ClientFrontend;
pub use lifecycle::{ServiceLifecycle, store_listeners};
pub use membership::MembershipUpdater;
pub use peers::PeerFrontend;
pub use reload::SettingsReloader;

const LISTENER_TOKEN: Token = Token(0);
const SIGNAL_TOKEN: Token = Token(1);
/// The token of the waker that other threads use.
pub const WAKER_TOKEN: Token = Token(2);
const SECURE_LISTENER_TOKEN: Token = Token(3);
const FIRST_CLIENT_TOKEN: usize = 4;

/// The deadline of a component that has work to do immediately.
const AT_ONCE: i64 = i64::MIN;
/// The deadline of a component that has no scheduled work.
const NEVER: i64 = i64::MAX;
const POLL_MS_MAX: i64 = 1000;
/// The process is considered to have stalled if a turn begins this much later than planned.
const STALL_MS: i64 = 500;
/// How long shutdown waits for pending writes and replies.
const STOP_MS: i64 = 4000;
/// How long a handover waits for other servers' writes to commit.
const SETTLE_MS: i64 = 1000;
/// How long a handover waits for clients to read their replies. The next process sends the rest.
const FLUSH_MS: i64 = 250;
/// Clients are flushed before peers if at most this many clients have pending output.
const REPLIES_FIRST_MAX: usize = 4;
/// The server stops reading from clients while this many bytes are waiting to be logged.
const LOG_QUEUED_BYTES_MAX: usize = 64 << 20;
/// The server stops reading from peers when the log backlog reaches this multiple of the limit for
/// clients. The higher limit lets replication continue while clients wait.
const PEERS_QUEUED_FACTOR: usize = 4;

/// The reason why the event loop exited.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LoopExit {
    /// A signal stopped the server.
    Stopped,
    /// A second signal stopped the server without waiting for a clean shutdown.
    StoppedImmediately,
    DiskFailed(String),
}

/// The event loop and all the components of a running server.
pub struct RunningServer {
    poll: Poll,
    core: CoreDriver,
    disk: DiskService,
    clients: ClientFrontend,
    /// The connections to other members, or `None` for a standalone server.
    peers: Option<PeerFrontend>,
    memory: memory::MemoryMonitor,
    lifecycle: ServiceLifecycle,
    reloader: SettingsReloader,
    admin: AdminFrontend,
    withdrawals: withdrawal::WithdrawalState,
    now: Now,
    /// Whether any transaction was appended to the log in this turn.
    appended: bool,
    exit_reason: Option<LoopExit>,
}

impl RunningServer {
    /// Registers the components with `poll`, which must be the poll that the disk's waker uses.
    pub fn new(
        poll: Poll,
        (core, disk, memory): (CoreDriver, DiskService, memory::MemoryMonitor),
        (mut clients, peers): (ClientFrontend, Option<PeerFrontend>),
        (lifecycle, reloader, admin): (ServiceLifecycle, SettingsReloader, AdminFrontend),
    ) -> io::Result<RunningServer> {
        clients.ports.register(poll.registry(), LISTENER_TOKEN, SECURE_LISTENER_TOKEN)?;
        lifecycle.register(poll.registry())?;
        Ok(RunningServer {
            withdrawals: withdrawal::WithdrawalState::new(&clients),
            poll,
            core,
            disk,
            clients,
            peers,
            memory,
            lifecycle,
            reloader,
            admin,
            now: clock::now(),
            appended: false,
            exit_reason: None,
        })
    }

    /// Runs turns until the server is stopped or the disk fails.
    pub fn run(&mut self) -> io::Result<LoopExit> {
        let mut events = Events::with_capacity(1024);
        loop {
            self.turn(&mut events)?;
            if let Some(end) = self.exit_reason.take() {
                return Ok(end);
            }
        }
    }

    pub fn turn(&mut self, events: &mut Events) -> io::Result<()> {
        self.poll(events)?;
        self.take_disk_reports();
        self.take_reloaded();
        self.disk.purge_if_due(self.core.replica.tree().weight(), self.now.mono_ms);

        self.serve_peers();
        self.end_withdrawn_sessions();
        if self.may_serve() {
            self.clients.table.take_reports();
        }
        self.accept_clients();
        self.serve_clients();
        self.release_closed_clients();
        self.report_unread_clients();

        self.report_reply_room();
        self.run_timers();
        self.stop_if_due();
        self.begin_snapshot_if_due();
        self.slice_snapshot();
        self.authenticate_clients();

        self.disk.submit();
        self.appended = false;
        // Sending a few replies before the peer packets reduces latency, but sending many would
        // delay proposals.
        if self.clients.table.dirty_count() <= REPLIES_FIRST_MAX {
            self.clients.table.flush_dirty();
        }
        self.flush_peers();
        self.clients.table.flush_dirty();
        self.clients.table.check_budget(self.now.mono_ms);

        if self.lifecycle.audit.write_backlog() {
            self.clients.table.resume_audited_writers();
        }
        self.run_periodic_tasks();
        self.admin.meters.end_turn(&mut self.core.replica, &self.clients.table, self.now);
        self.answer_query();
        self.admin.save_backup_time();
        self.finish_shutdown_if_ready();
        Ok(())
    }

    /// Gives tests access to the poll registry and the disk.
    pub fn registry_and_disk(&mut self) -> (&Registry, &mut DiskService) {
        (self.poll.registry(), &mut self.disk)
    }

    /// Shuts down the HTTP ports, the network threads and the transaction log, in that order.
    pub fn close(self) {
        let systemd = self.lifecycle.release_signals();
        drop(self.admin);
        drop(self.clients.table.threads);
        systemd.closing();
        drop(self.disk);
        // Freeing millions of znodes one by one would only delay the exit.
        std::mem::forget(self.core);
    }

    fn poll(&mut self, events: &mut Events) -> io::Result<()> {
        self.report_reply_room();
        let timeout_ms = self.wait_ms();
        let wait_ms = if timeout_ms > 0 && self.may_sleep() { timeout_ms } else { 0 };
        let due_ms = self.now.mono_ms + wait_ms;
        let polled = self.poll.poll(events, Some(Duration::from_millis(wait_ms as u64)));
        // An interrupted poll, for example after SIGSTOP, says nothing about the sockets.
        let interrupted =
            polled.as_ref().is_err_and(|error| error.kind() == io::ErrorKind::Interrupted);
        if interrupted {
            events.clear();
        } else {
            polled?;
        }

        (self.now, self.admin.meters.turn_started_us) = clock::now_and_us();
        let late_ms = self.now.mono_ms - due_ms;
        self.clients.on_woken(late_ms > STALL_MS, self.now.mono_ms);
        if late_ms > STALL_MS {
            log::warn!("{SERVER_STALLED} late_ms={late_ms}");
            self.admin.meters.stall_ms.add(late_ms);
            self.core.on_stall(late_ms, self.now);
        }

        for event in events.iter() {
            match event.token() {
                SIGNAL_TOKEN => self.take_signals(),
                WAKER_TOKEN => {}
                Token(token) if token >= FIRST_PEER_TOKEN => {
                    if let Some(peers) = &mut self.peers {
                        peers.links.on_event(token, event);
                    }
                }
                _ => self.clients.on_event(event),
            }
        }

        if self.lifecycle.signals.failed() {
            self.take_signals();
        }
        if self.core.is_after_stall() && events.is_empty() && !interrupted && self.has_read_all() {
            self.core.end_stall();
        }
        Ok(())
    }

    /// Returns the timeout for the next poll.
    fn wait_ms(&self) -> i64 {
        let now_ms = self.now.mono_ms;
        let clients_ms = self.clients.deadline_ms(now_ms, self.may_serve());
        if clients_ms <= now_ms || self.has_due_writer() || self.disk.snapshots.wanted_bytes() > 0 {
            return 0;
        }

        let paused = self.peers_are_paused();
        let due_ms = clients_ms
            .min(self.core.deadline_ms())
            .min(self.peers.as_ref().map_or(NEVER, |peers| peers.deadline_ms(now_ms, paused)))
            .min(self.memory.deadline_ms())
            .min(self.lifecycle.deadline_ms())
            .min(self.lifecycle.audit.deadline_ms(now_ms))
            .min(self.lifecycle.stopping_since_ms().map_or(NEVER, |since_ms| {
                let deadlines = [FLUSH_MS, SETTLE_MS, STOP_MS].map(|ms| since_ms + ms);
                deadlines.into_iter().find(|at_ms| *at_ms > now_ms).unwrap_or(AT_ONCE)
            }))
            .min(self.admin.deadline_ms());
        due_ms.clamp(now_ms, now_ms + POLL_MS_MAX) - now_ms
    }

    /// Returns whether the loop can sleep without missing work from the network threads. After this
    /// call, the threads wake the loop when they have more work.
    fn may_sleep(&self) -> bool {
        let Some(threads) = &self.clients.table.threads else { return true };
        // A stopping server should exit as soon as the threads have sent the last reply.
        threads.may_sleep(self.may_serve()) && !(self.lifecycle.is_stopping() && self.is_finished())
    }

    fn has_read_all(&self) -> bool {
        let now_ms = self.now.mono_ms;
        let paused = self.peers_are_paused();
        self.clients.table.ready_count() == 0
            && !self.clients.threads_are_catching_up(now_ms)
            && !self.peers.as_ref().is_some_and(|peers| peers.links.has_work(now_ms, paused))
    }

    /// Returns whether client requests should be read.
    ///
    /// Reading pauses while the log, a snapshot or the leader has a large backlog, because new
    /// requests would only queue up. It also pauses during shutdown and when there is no memory for
    /// more replies.
    fn may_serve(&self) -> bool {
        let bytes_max = self.memory.queue_bytes();
        self.disk.queued_bytes() < self.log_queued_bytes_max()
            && self.peers.as_ref().is_none_or(|peers| peers.links.bytes_for_leader() < bytes_max)
            && !self.core.replica.is_snapshot_behind()
            && !self.clients.table.is_budget_exhausted()
            && !self.lifecycle.is_stopping()
    }

    /// Keeps the core from answering postponed reads while clients have too many unread replies.
    /// That state cannot last, because the budget disconnects the clients that do not read.
    fn report_reply_room(&mut self) {
        self.core.replica.set_reply_room(!self.clients.table.is_budget_exhausted());
    }

    fn has_due_writer(&self) -> bool {
        self.clients.table.has_due_writer(self.core.replica.is_write_window_full())
            && self.may_serve()
    }

    fn peers_are_paused(&self) -> bool {
        self.disk.queued_bytes() > PEERS_QUEUED_FACTOR * self.log_queued_bytes_max()
            || self.core.replica.is_snapshot_behind()
            || self.core.replica.is_catch_up_buffer_full()
    }

    fn log_queued_bytes_max(&self) -> usize {
        LOG_QUEUED_BYTES_MAX.min(self.memory.queue_bytes())
    }

    fn has_failed(&self) -> bool {
        matches!(self.exit_reason, Some(LoopExit::DiskFailed(_)))
    }

    fn step(&mut self, event: Event<'_>) {
        self.core.step(self.now, event);
        self.carry_out();
    }

    /// Returns whether a stopping server can exit.
    ///
    /// It can exit once the log is durable, all replies are sent and the followers can elect a new
    /// leader, or when the shutdown timeout expires.
    fn is_finished(&self) -> bool {
        let elapsed_ms =
            self.lifecycle.stopping_since_ms().map_or(0, |since_ms| self.now.mono_ms - since_ms);
        let replica = &self.core.replica;
        let hands_over = self.lifecycle.hands_over();
        let is_sent = !self.clients.table.has_output() || (hands_over && elapsed_ms >= FLUSH_MS);
        let is_settled = !hands_over || replica.is_settled() || elapsed_ms >= SETTLE_MS;
        (self.disk.queued_bytes() == 0 && is_sent && is_settled && replica.is_idle())
            || elapsed_ms >= STOP_MS
    }

    /// Completes a shutdown once the pending work has finished or timed out.
    fn finish_shutdown_if_ready(&mut self) {
        let Some(stopping_ms) = self.lifecycle.stopping_since_ms() else { return };
        if self.disk.queued_bytes() == 0 {
            // The final disk report may have arrived since the beginning of this turn.
            self.take_disk_reports();
            self.clients.table.flush_dirty();
        }

        if self.exit_reason.is_none() && self.is_finished() {
            let hands_over = self.lifecycle.hands_over();
            self.step(if hands_over { Event::HandingOver } else { Event::Stopped });
            self.flush_peers();
            self.clients.table.flush_all();
            if let Some(peers) = &mut self.peers {
                peers.members.close();
            }
            if hands_over {
                self.hand_over(stopping_ms);
                self.clients.table.flush_all();
            }
            self.exit_reason = Some(LoopExit::Stopped);
        }
    }
}

#[cfg(test)]
mod tests;
