//! The event loop: each turn polls, passes every event to the core, and carries out the core's
//! effects in order.
//!
//! The only place where disk, sockets and core meet. It decides the order and the amount of work in
//! a turn; it decides nothing about the protocol.
//!
//! Each part owns its state, and knows neither the loop nor when it runs. Its `deadline_ms` is the
//! time at which it has work, or [`AT_ONCE`]. [`Server`] connects the parts: `events` feeds the core,
//! `effects` hands out its results, and `operations` serves signals and operators.

mod core;
mod sasl;
mod clients;
mod members;
mod peers;
mod manager;
mod reload;
mod operators;
mod effects;
mod events;
mod snapshots;
mod operations;
mod restart;

use std::io;
use std::time::Duration;

use mio::{Events, Poll, Registry, Token};
use zk_core::{Event, Now};

use crate::disk::Disk;
use crate::log_events::SERVER_STALLED;
use crate::net::peers::TOKENS;
use crate::service::memory;
use crate::sys::clock;

pub use self::core::Core;
pub use clients::ClientSide;
pub use manager::{Manager, keep_sockets};
pub use members::Membership;
pub use operators::Operators;
pub use peers::PeerSide;
pub use reload::Reloader;

const LISTENER: Token = Token(0);
const SIGNALS: Token = Token(1);
/// The token of the waker that other threads use.
pub const DISK: Token = Token(2);
const SECURE: Token = Token(3);
const CLIENTS: usize = 4;

/// The deadline of a part that has work now.
const AT_ONCE: i64 = i64::MIN;
/// The deadline of a part that waits for nothing.
const NEVER: i64 = i64::MAX;
/// The longest timeout of the poll, in ms.
const POLL_MS_MAX: i64 = 1000;
/// A turn that begins this much later than planned counts as a stall of this process, in ms.
const STALL_MS: i64 = 500;
/// How long a stopping server waits for pending writes and replies, in ms.
const STOP_MS: i64 = 4000;
/// How long it waits for the commits of other servers' writes, if it hands its clients over.
const SETTLE_MS: i64 = 1000;
/// How long it then waits for clients to take their replies. The next process sends the rest.
const FLUSH_MS: i64 = 250;
/// Up to this many clients are flushed before the other servers.
const REPLIES_FIRST_MAX: usize = 4;
/// Bytes handed to the log and not yet on disk above which clients are not read.
const LOG_QUEUED_BYTES_MAX: usize = 64 << 20;
/// Other servers are not read while the log lags by this many times the limit for clients. So the
/// ensemble continues while clients wait.
const PEERS_QUEUED_FACTOR: usize = 4;

/// Why the loop ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum End {
    /// A signal stopped the server.
    Stopped,
    /// A second signal stopped it without waiting.
    StoppedAtOnce,
    DiskFailed(String),
}

/// The running server.
pub struct Server {
    poll: Poll,
    core: Core,
    disk: Disk,
    clients: ClientSide,
    /// `None` for a standalone server.
    peers: Option<PeerSide>,
    memory: memory::Watch,
    manager: Manager,
    reloader: Reloader,
    operators: Operators,
    now: Now,
    /// Txns were appended in this turn.
    appended: bool,
    end: Option<End>,
}

impl Server {
    /// Registers the parts with the poll that the disk's waker was made with.
    pub fn new(
        poll: Poll,
        (core, disk, memory): (Core, Disk, memory::Watch),
        (mut clients, peers): (ClientSide, Option<PeerSide>),
        (manager, reloader, operators): (Manager, Reloader, Operators),
    ) -> io::Result<Server> {
        clients.ports.register(poll.registry(), LISTENER, SECURE)?;
        manager.register(poll.registry())?;
        Ok(Server {
            poll,
            core,
            disk,
            clients,
            peers,
            memory,
            manager,
            reloader,
            operators,
            now: clock::now(),
            appended: false,
            end: None,
        })
    }

    /// Runs turns until the server is stopped or the disk fails.
    pub fn run(&mut self) -> io::Result<End> {
        let mut events = Events::with_capacity(1024);
        loop {
            self.turn(&mut events)?;
            if let Some(end) = self.end.take() {
                return Ok(end);
            }
        }
    }

    pub fn turn(&mut self, events: &mut Events) -> io::Result<()> {
        self.poll(events)?;
        self.take_disk_reports();
        self.take_reloaded();
        self.disk.purge_if_due(self.now.mono_ms);

        self.serve_peers();
        if self.may_serve() {
            self.clients.table.take_reports();
        }
        self.accept_clients();
        self.serve_clients();
        self.release_closed_clients();
        self.report_unread_clients();

        self.pass_time();
        self.stop_if_due();
        self.begin_snapshot_if_due();
        self.slice_snapshot();
        self.authenticate_clients();

        self.disk.submit();
        self.appended = false;
        // A few replies go before the packets for other servers, which saves latency. Many would
        // delay proposals.
        if self.clients.table.dirty_count() <= REPLIES_FIRST_MAX {
            self.clients.table.flush_dirty();
        }
        self.flush_peers();
        self.clients.table.flush_dirty();
        self.clients.table.check_budget(self.now.mono_ms);

        self.notify_manager();
        self.operators.meters.end_turn(&mut self.core.replica, &self.clients.table, self.now);
        self.answer_query();
        self.end_if_stopped();
        Ok(())
    }

    /// For tests: the poll's registry, and the disk.
    pub fn registry_and_disk(&mut self) -> (&Registry, &mut Disk) {
        (self.poll.registry(), &mut self.disk)
    }

    /// Closes the ports for HTTP, the network threads and the log, in this order.
    pub fn close(self) {
        let systemd = self.manager.release_signals();
        drop(self.operators);
        drop(self.clients.table.threads);
        systemd.closing();
        drop(self.disk);
        // Freeing a million znodes one by one would only delay the end.
        std::mem::forget(self.core);
    }

    fn poll(&mut self, events: &mut Events) -> io::Result<()> {
        let timeout_ms = self.wait_ms();
        let wait_ms = if timeout_ms > 0 && self.may_sleep() { timeout_ms } else { 0 };
        let due_ms = self.now.mono_ms + wait_ms;
        let polled = self.poll.poll(events, Some(Duration::from_millis(wait_ms as u64)));
        // For example after SIGSTOP; no socket has been polled yet.
        let interrupted =
            polled.as_ref().is_err_and(|error| error.kind() == io::ErrorKind::Interrupted);
        if interrupted {
            events.clear();
        } else {
            polled?;
        }

        (self.now, self.operators.meters.began_us) = clock::now_and_us();
        let late_ms = self.now.mono_ms - due_ms;
        self.clients.on_woken(late_ms > STALL_MS, self.now.mono_ms);
        if late_ms > STALL_MS {
            log::warn!("{SERVER_STALLED} late_ms={late_ms}");
            self.operators.meters.stall_ms.add(late_ms);
            self.core.on_stall();
        }

        for event in events.iter() {
            match event.token() {
                SIGNALS => self.take_signals(),
                DISK => {}
                Token(token) if token >= TOKENS => {
                    if let Some(peers) = &mut self.peers {
                        peers.links.on_event(token, event);
                    }
                }
                _ => self.clients.on_event(event),
            }
        }

        if self.manager.signals_failed() {
            self.take_signals();
        }
        if self.core.is_after_stall() && events.is_empty() && !interrupted && self.has_read_all() {
            self.core.end_stall();
        }
        Ok(())
    }

    /// The timeout of the next poll, in ms.
    fn wait_ms(&self) -> i64 {
        let now_ms = self.now.mono_ms;
        let clients_ms = self.clients.deadline_ms(now_ms, self.may_serve());
        if clients_ms <= now_ms || self.disk.snapshots.wanted_bytes() > 0 {
            return 0;
        }

        let paused = self.peers_are_held();
        let due_ms = clients_ms
            .min(self.core.deadline_ms())
            .min(self.peers.as_ref().map_or(NEVER, |peers| peers.deadline_ms(now_ms, paused)))
            .min(self.manager.deadline_ms())
            .min(self.manager.stopping_ms().map_or(NEVER, |since_ms| {
                let deadlines = [FLUSH_MS, SETTLE_MS, STOP_MS].map(|ms| since_ms + ms);
                deadlines.into_iter().find(|at_ms| *at_ms > now_ms).unwrap_or(AT_ONCE)
            }))
            .min(self.operators.deadline_ms());
        due_ms.clamp(now_ms, now_ms + POLL_MS_MAX) - now_ms
    }

    /// Whether the network threads let the loop sleep. From here on they wake it.
    fn may_sleep(&self) -> bool {
        let Some(threads) = &self.clients.table.threads else { return true };
        // A stopping server ends as soon as the threads have sent the last reply.
        threads.may_sleep(self.may_serve()) && !(self.manager.is_stopping() && self.is_finished())
    }

    fn has_read_all(&self) -> bool {
        let now_ms = self.now.mono_ms;
        let paused = self.peers_are_held();
        self.clients.table.ready_count() == 0
            && !self.clients.threads_catch_up(now_ms)
            && !self.peers.as_ref().is_some_and(|peers| peers.links.has_work(now_ms, paused))
    }

    /// While the log or the leader is far behind, no client is served: its requests would only wait.
    /// The same applies while there is no memory for more replies.
    fn may_serve(&self) -> bool {
        let bytes_max = self.memory.queue_bytes();
        self.disk.queued_bytes() < self.log_queued_bytes_max()
            && self.peers.as_ref().is_none_or(|peers| peers.links.bytes_for_leader() < bytes_max)
            && !self.clients.table.is_budget_exhausted()
            && !self.manager.is_stopping()
    }

    fn peers_are_held(&self) -> bool {
        self.disk.queued_bytes() > PEERS_QUEUED_FACTOR * self.log_queued_bytes_max()
    }

    fn log_queued_bytes_max(&self) -> usize {
        LOG_QUEUED_BYTES_MAX.min(self.memory.queue_bytes())
    }

    fn has_failed(&self) -> bool {
        matches!(self.end, Some(End::DiskFailed(_)))
    }

    fn step(&mut self, event: Event<'_>) {
        self.core.step(self.now, event);
        self.carry_out();
    }

    /// Whether everything appended is durable, every reply is sent, and the followers can elect
    /// another leader; or whether the time for that is over.
    fn is_finished(&self) -> bool {
        let elapsed_ms =
            self.manager.stopping_ms().map_or(0, |since_ms| self.now.mono_ms - since_ms);
        let replica = &self.core.replica;
        let hands_over = self.manager.hands_over();
        let is_sent = !self.clients.table.has_output() || (hands_over && elapsed_ms >= FLUSH_MS);
        let is_settled = !hands_over || replica.is_settled() || elapsed_ms >= SETTLE_MS;
        (self.disk.queued_bytes() == 0 && is_sent && is_settled && replica.is_idle())
            || elapsed_ms >= STOP_MS
    }

    /// Ends a stopping server when it is finished, or its time is over.
    fn end_if_stopped(&mut self) {
        let Some(stopping_ms) = self.manager.stopping_ms() else { return };
        if self.disk.queued_bytes() == 0 {
            // The last report may have arrived after this turn's reports were taken.
            self.take_disk_reports();
            self.clients.table.flush_dirty();
        }

        if self.end.is_none() && self.is_finished() {
            let hands_over = self.manager.hands_over();
            self.step(if hands_over { Event::HandingOver } else { Event::Stopped });
            self.flush_peers();
            self.clients.table.flush_all();
            if let Some(peers) = &mut self.peers {
                peers.close();
            }
            if hands_over {
                self.hand_over(stopping_ms);
                self.clients.table.flush_all();
            }
            self.end = Some(End::Stopped);
        }
    }
}
