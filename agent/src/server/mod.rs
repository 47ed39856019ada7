//! The event loop: each turn polls, passes every event to the core, and carries out the core's
//! effects in order.
//!
//! The only place where disk, sockets and core meet. It decides the order and the amount of work in
//! a turn; it decides nothing about the protocol.

mod admin;
mod disk;
mod members;
mod peers;
mod effects;
mod manager;
mod users;
mod reload;
mod sasl;

use std::io;
use std::os::fd::AsRawFd;
use std::time::Duration;

use mio::unix::SourceFd;
use mio::{Events, Interest, Poll, Token};
use zk_core::refusal::Cause;
use zk_core::replica::ConnStatus;
use zk_core::{ConnId, Effect, Effects, Event, Now, Replica};

use crate::admin::Info;
use crate::admin::port::Listening;
use crate::disk::Disk;
use crate::metrics::meters::Meters;
use crate::net::certificates::Certificates;
use crate::net::clients::batch::Batch;
use crate::net::clients::client_port;
use crate::net::clients::throttle::Throttle;
use crate::net::peers::TOKENS;
use crate::net::{Clients, Item, Peers, Ports};
use crate::service::audit::AuditLog;
use crate::service::memory;
use crate::service::systemd::Systemd;
use crate::settings::{PortKind, Whitelist};
use crate::sys::clock;
use crate::sys::signal::Signals;

pub use manager::keep_sockets;
pub use members::Membership;
pub use reload::Reloader;
pub use sasl::Sasl;

const LISTENER: Token = Token(0);
const SIGNALS: Token = Token(1);
/// The token of the waker that other threads use.
pub const DISK: Token = Token(2);
const SECURE: Token = Token(3);
const CLIENTS: usize = 4;

/// The longest timeout of the poll, in ms.
const POLL_MS_MAX: i64 = 1000;
/// A turn that begins this much later than planned counts as a stall of this process, in ms.
const STALL_MS: i64 = 500;
/// Turns after a stall in which clients are read before the core gets a tick.
const STALL_TURNS_MAX: u32 = 256;
/// Clients that are served in one turn. Peers and the disk have their turn before the next ones.
const CLIENTS_PER_TURN_MAX: usize = 128;
/// A client whose socket a network thread drives counts as this fraction of one.
const HANDED_OFF_PER_CLIENT: usize = 8;
/// Connections that are accepted in one turn. Each brings several requests, so a burst of clients that
/// connects at once waits in the kernel and not in front of the connected clients.
const ACCEPTS_PER_TURN_MAX: usize = 16;
/// The same while more clients wait than a turn serves.
const ACCEPTS_WHEN_BUSY_MAX: usize = 8;
/// Up to this many clients are flushed before the other servers.
const REPLIES_FIRST_MAX: usize = 4;
/// Bytes handed to the log and not yet on disk above which clients are not read.
const LOG_QUEUED_BYTES_MAX: usize = 64 << 20;
/// Bytes of effects after which they are carried out within a client's batch.
const EFFECT_BYTES_MAX: usize = 256 << 10;
/// Bytes of a snapshot that are asked for in one turn.
const SNAPSHOT_SLICE_BYTES: usize = 32 << 10;
/// How long a stopping server waits for pending writes and replies, in ms.
const STOP_MS: i64 = 4000;

/// Why the loop ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum End {
    /// A signal stopped the server.
    Stopped,
    /// A second signal stopped it without waiting.
    StoppedAtOnce,
    /// The disk failed.
    DiskFailed(String),
}

/// Everything the loop is made of.
pub struct Parts {
    /// The core, recovered.
    pub core: Replica,
    /// Whether to take a snapshot with the first tick, to shorten the next start.
    pub wants_snapshot: bool,
    /// The disk, recovered.
    pub disk: Disk,
    /// The poll that the disk's waker was made with.
    pub poll: Poll,
    /// Where clients connect.
    pub ports: Ports,
    /// The files of the certificates for clients; `None` where no port takes TLS.
    pub certificates: Option<Certificates>,
    /// The authentication of clients.
    pub sasl: Sasl,
    /// The other servers; `None` for a standalone server.
    pub peers: Option<Box<Peers>>,
    /// The membership; `None` for a standalone server.
    pub members: Option<Membership>,
    /// The table of clients, empty.
    pub clients: Clients,
    /// The signals, blocked since before the first thread.
    pub signals: Signals,
    /// The service manager.
    pub systemd: Systemd,
    /// The audit log.
    pub audit: AuditLog,
    /// The throttle of handshakes.
    pub throttle: Throttle,
    /// Four-letter words that are answered.
    pub whitelist: Whitelist,
    /// Information for the four-letter words.
    pub info: Info,
    /// Reads the settings again.
    pub reloader: Reloader,
    /// The memory limit.
    pub memory: memory::Watch,
    /// What the loop measures.
    pub meters: Meters,
    /// The admin port; `None` if nothing listens for HTTP.
    pub admin: Option<Listening>,
}

/// The running server.
pub struct Server {
    /// What the loop works with.
    pub parts: Parts,
    effects: Effects,
    /// Empty between turns; its memory is kept.
    batches: Vec<(u32, Batch)>,
    now: Now,
    /// The time of the core's last step; its session deadlines are relative to it.
    stepped: Now,
    /// When the poll should have returned at the latest.
    due_ms: i64,
    /// The remaining turns after a stall in which the core gets no tick.
    stall_turns: u32,
    /// Txns were appended in this turn.
    appended: bool,
    /// The client port has moved.
    moved: bool,
    /// When stopping ends at the latest.
    stop_by_ms: Option<i64>,
    chance: u64,
    end: Option<End>,
}

impl Server {
    /// Registers everything with the poll.
    pub fn new(mut parts: Parts) -> io::Result<Server> {
        let registry = parts.poll.registry();
        parts.ports.register(registry, LISTENER, SECURE)?;
        let signals = parts.signals.as_raw_fd();
        registry.register(&mut SourceFd(&signals), SIGNALS, Interest::READABLE)?;
        let now = clock::now();
        Ok(Server {
            parts,
            effects: Effects::new(),
            batches: Vec::new(),
            now,
            stepped: now,
            due_ms: now.mono_ms,
            stall_turns: 0,
            appended: false,
            moved: false,
            stop_by_ms: None,
            chance: now.wall_ms as u64 | 1,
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

    /// One turn.
    pub fn turn(&mut self, events: &mut Events) -> io::Result<()> {
        self.poll(events)?;
        self.take_disk_reports();
        self.take_reloaded();
        self.write_members();
        self.serve_peers();
        if self.may_serve() {
            self.parts.clients.take_reports();
        }
        self.accept_clients();
        self.serve_clients();
        self.release_closed_clients();
        self.report_unread_clients();
        self.pass_time();
        self.slice_snapshot();
        self.authenticate_clients();
        self.parts.disk.submit();
        self.appended = false;
        // A few replies go before the packets for other servers, which saves latency. Many would
        // delay proposals.
        if self.parts.clients.dirty_count() <= REPLIES_FIRST_MAX {
            self.parts.clients.flush_dirty();
        }
        self.flush_peers();
        self.parts.clients.flush_dirty();
        self.notify_manager();
        let Parts { meters, core, clients, .. } = &mut self.parts;
        meters.end_turn(core, clients, self.now);
        self.answer_query();
        self.end_if_stopped();
        Ok(())
    }

    fn poll(&mut self, events: &mut Events) -> io::Result<()> {
        let wait_ms = Some(self.wait_ms()).filter(|ms| *ms > 0 && self.may_sleep()).unwrap_or(0);
        self.due_ms = self.now.mono_ms + wait_ms;
        let polled = self.parts.poll.poll(events, Some(Duration::from_millis(wait_ms as u64)));
        // For example after SIGSTOP; no socket has been polled yet.
        let interrupted =
            polled.as_ref().is_err_and(|error| error.kind() == io::ErrorKind::Interrupted);
        if interrupted {
            events.clear();
        } else {
            polled?;
        }
        (self.now, self.parts.meters.began_us) = clock::now_and_us();
        let is_stall = self.now.mono_ms > self.due_ms + STALL_MS;
        if let Some(threads) = &mut self.parts.clients.threads {
            threads.on_woken();
            if is_stall {
                threads.catch_up(self.now.mono_ms);
            }
        }
        if is_stall {
            log::warn!("server: stalled late_ms={}", self.now.mono_ms - self.due_ms);
            self.parts.meters.stall_ms.add(self.now.mono_ms - self.due_ms);
            self.stall_turns = STALL_TURNS_MAX;
        }
        for event in events.iter() {
            match event.token() {
                LISTENER => self.parts.ports.main.on_ready(),
                SECURE => self.parts.ports.on_secure_ready(),
                SIGNALS => self.take_signals(),
                DISK => {}
                Token(token) if token >= TOKENS => {
                    if let Some(peers) = &mut self.parts.peers {
                        peers.on_event(token, event);
                    }
                }
                Token(token) => self.parts.clients.on_event((token - CLIENTS) as u32, event),
            }
        }
        if self.parts.signals.failed() {
            self.take_signals();
        }
        let quiet = self.parts.clients.ready_count() == 0 && !self.peers_have_work();
        if events.is_empty() && !interrupted && quiet && !self.threads_catch_up() {
            self.stall_turns = 0;
        }
        Ok(())
    }

    /// Whether the network threads let the loop sleep. From here on they wake it.
    fn may_sleep(&self) -> bool {
        let clients = &self.parts.clients;
        let Some(threads) = &clients.threads else { return true };
        // A stopping server ends as soon as the threads have sent the last reply.
        threads.may_sleep(self.may_serve()) && (self.stop_by_ms.is_none() || !self.is_finished())
    }

    fn threads_catch_up(&self) -> bool {
        let threads = self.parts.clients.threads.as_ref();
        threads.is_some_and(|threads| threads.are_catching_up(self.now.mono_ms))
    }

    /// The timeout of the next poll, in ms.
    fn wait_ms(&self) -> i64 {
        let parts = &self.parts;
        let busy = (parts.clients.ready_count() > 0 && self.may_serve())
            || parts.clients.has_gone()
            || parts.clients.dirty_count() > 0
            || parts.clients.has_handshakes()
            || parts.sasl.has_verified()
            || self.peers_have_work()
            || parts.ports.have_work(self.now.mono_ms)
            || self.stall_turns > 0
            || parts.wants_snapshot
            || parts.admin.as_ref().is_some_and(|admin| admin.queue.may_have_more)
            || parts.disk.snapshots.wanted_bytes() > 0;
        if busy {
            return 0;
        }
        let mut due = self.now.mono_ms + POLL_MS_MAX;
        due = due.min(parts.core.deadline(self.stepped));
        due = due.min(parts.systemd.deadline_ms());
        for deadline in [parts.clients.deadline_ms(), parts.ports.deadline_ms()] {
            due = due.min(deadline.unwrap_or(due));
        }
        if let Some(peers) = &parts.peers {
            due = due.min(peers.deadline_ms());
        }
        due = due.min(parts.members.as_ref().and_then(Membership::deadline_ms).unwrap_or(due));
        due = due.min(parts.certificates.as_ref().map_or(due, Certificates::deadline_ms));
        due = due.min(self.stop_by_ms.unwrap_or(due));
        due.max(self.now.mono_ms) - self.now.mono_ms
    }

    fn accept_clients(&mut self) {
        let (mut count, now) = (0, self.now);
        let Parts { members, ports, info, poll, .. } = &mut self.parts;
        if let Some(members) = members.as_mut().filter(|_| self.stop_by_ms.is_none())
            && ports.kind != PortKind::Secure
        {
            self.moved |= members.listen(now.mono_ms, &mut ports.main, info, poll.registry());
        }
        let is_busy = self.parts.clients.ready_count() > CLIENTS_PER_TURN_MAX;
        let count_max = if is_busy { ACCEPTS_WHEN_BUSY_MAX } else { ACCEPTS_PER_TURN_MAX };
        while self.stop_by_ms.is_none()
            && self.parts.ports.have_work(now.mono_ms)
            && count < count_max
        {
            count += 1;
            let parts = &mut self.parts;
            match parts.ports.accept(now.mono_ms) {
                Ok(None) => break,
                Err(e) => log::warn!("net: accept_failed error={e}"),
                Ok(Some(arrival)) => {
                    let (registry, peer) = (parts.poll.registry(), arrival.1);
                    let slot = parts.clients.admit(arrival, registry, now, CLIENTS);
                    if let Some(slot) = slot {
                        let conn = ConnId(slot);
                        self.step(Event::ClientOpened { conn, peer: peer.ip(), certificate: None });
                    }
                }
            }
        }
        self.open_clients();
        self.parts.clients.ready_parting(count);
        self.parts.clients.expire(now.mono_ms);
    }

    /// Reports to the core the clients whose TLS handshake is complete.
    fn open_clients(&mut self) {
        let Parts { certificates, clients, .. } = &mut self.parts;
        if let Some(new) = certificates.as_mut().and_then(|c| c.look(self.now.mono_ms)) {
            clients.show_certificates(new);
        }
        clients.shake_hands(self.now.mono_ms);
        while let Some(opened) = self.parts.clients.next_opened() {
            let (conn, certificate) = (ConnId(opened.slot), opened.certificate.as_deref());
            self.step(Event::ClientOpened { conn, peer: opened.peer, certificate });
        }
    }

    /// While the log or the leader is far behind, no client is served: its requests would only wait.
    fn may_serve(&self) -> bool {
        let Parts { disk, peers, memory, .. } = &self.parts;
        disk.queued_bytes() < self.log_queued_bytes_max()
            && peers.as_ref().is_none_or(|peers| peers.bytes_for_leader() < memory.queue_bytes())
            && self.stop_by_ms.is_none()
    }

    fn log_queued_bytes_max(&self) -> usize {
        LOG_QUEUED_BYTES_MAX.min(self.parts.memory.queue_bytes())
    }

    fn serve_clients(&mut self) {
        let mut ready = self.parts.clients.ready_count();
        let mut batches = std::mem::take(&mut self.batches);
        // After a stall only a limited number of turns is left to read all clients.
        let mut share = if self.stall_turns > 0 {
            usize::MAX
        } else {
            CLIENTS_PER_TURN_MAX * HANDED_OFF_PER_CLIENT
        };
        while ready > 0 && share > 0 && self.may_serve() {
            // Read several clients first, so that the core can prefetch their znodes together.
            let count = ready.min(crate::net::clients::BATCHES_MAX);
            ready -= count;
            for _ in 0..count {
                let Some(slot) = self.parts.clients.pop_ready() else { break };
                batches.extend(self.parts.clients.receive(slot).map(|batch| (slot, batch)));
            }
            self.parts.core.warm(batches.iter().filter_map(|(_, batch)| batch.requests()));
            for (slot, batch) in batches.drain(..) {
                share = share.saturating_sub(if batch.is_handed_off {
                    1
                } else {
                    HANDED_OFF_PER_CLIENT
                });
                self.serve_client(slot, batch);
            }
        }
        self.batches = batches;
    }

    /// Handles a client's requests, up to its share of the turn.
    fn serve_client(&mut self, slot: u32, mut batch: Batch) {
        let conn = ConnId(slot);
        let length_max = self.parts.clients.limits().request_bytes_max;
        let mut seen = 0;
        while self.parts.clients.is_served(slot)
            && batch.frames() < crate::net::clients::REQUESTS_PER_TURN_MAX
        {
            let (first, mut request) = (batch.is_first(), None);
            let event = match batch.next(length_max) {
                Item::Frame(frame) => {
                    let refused = if first {
                        !self.admits_handshake(slot, frame)
                    } else {
                        !self.parts.clients.admits_large(slot, frame.len())
                    };
                    if refused {
                        batch.ended = true;
                        break;
                    }
                    request = (!first).then_some(frame);
                    Event::ClientRequest { conn, frame }
                }
                Item::Oversized(head, length) => {
                    self.note_oversized(slot, length);
                    Event::ClientOversized { conn, head }
                }
                Item::Wait(_) => break,
                Item::Word(word, mask) => {
                    self.answer_word(slot, word, mask);
                    break;
                }
                Item::Refused(why) => {
                    self.parts.clients.refuse_stream(slot, why, first);
                    batch.ended = true;
                    break;
                }
            };
            self.stepped = self.now;
            self.parts.core.step(self.now, event, &mut self.effects);
            let is_large = self.effects.bytes.len() > EFFECT_BYTES_MAX;
            if let Some(frame) = request
                && self.parts.meters.traffic.count(frame) | is_large
            {
                self.observe(conn, frame);
            }
            if is_large {
                self.carry_out();
                seen = 0;
            }
            if self.must_stop_reading(conn, &mut seen) {
                break;
            }
        }
        self.carry_out();
        self.parts.meters.frames += batch.frames() as u64;
        self.parts.clients.finish(slot, batch);
    }

    fn note_oversized(&mut self, slot: u32, length: i32) {
        let limit = self.parts.core.config().request_bytes_max;
        let reason = format_args!(
            "its request has {length} bytes, and jute.maxbuffer is {limit}; send less, or raise that \
             on all servers and clients"
        );
        self.parts.clients.note_refusal(slot, Cause::TooLarge, reason);
        self.parts.clients.slow_down(slot);
    }

    fn admits_handshake(&mut self, slot: u32, frame: &[u8]) -> bool {
        // xorshift is enough: predicting which handshakes are dropped gains nothing.
        self.chance ^= self.chance << 13;
        self.chance ^= self.chance >> 7;
        self.chance ^= self.chance << 17;
        let chance = (self.chance >> 11) as f64 / (1u64 << 53) as f64;
        let renewal = client_port::renews(frame);
        let admitted = self.parts.throttle.admits(renewal, self.now.mono_ms, chance);
        if !admitted {
            self.parts.clients.counters.rejected += 1;
            let reason = "too many clients ask for sessions; see connection_throttle_tokens";
            self.parts.clients.note_refusal(slot, Cause::Connections, reason);
        }
        self.parts.clients.drop_probability = self.parts.throttle.drop_probability();
        admitted
    }

    /// Whether the newest effects mean that the client's next request must wait.
    #[inline]
    fn must_stop_reading(&self, conn: ConnId, seen: &mut usize) -> bool {
        let new = &self.effects.list[*seen..];
        *seen = self.effects.list.len();
        new.iter().any(|effect| {
            matches!(effect, Effect::Pause { conn: c } | Effect::Close { conn: c } if *c == conn)
        })
    }

    /// Reports closed connections to the core; only then are their slots free.
    fn release_closed_clients(&mut self) {
        while let Some((slot, lost)) = self.parts.clients.pop_gone() {
            // If the session expires, only this line says whose it was.
            let status = self.parts.core.conn_status(ConnId(slot)).filter(|it| it.session != 0);
            if let Some((peer, ConnStatus { session, timeout_ms, .. })) = lost.zip(status) {
                log::info!(
                    "net: client_lost peer={peer} session={session:#x} timeout_ms={timeout_ms}"
                );
            }
            self.step(Event::ClientClosed { conn: ConnId(slot) });
            self.parts.sasl.forget(slot);
            self.parts.clients.release(slot);
        }
    }

    fn report_unread_clients(&mut self) {
        let is_reading = self.may_serve();
        for slot in self.parts.clients.take_unread(self.now.mono_ms, is_reading) {
            self.step(Event::ClientUnread { conn: ConnId(slot) });
        }
    }

    /// Sends the core a tick when one is due. After a stall the clients are read first, so that no
    /// session expires whose client has sent something meanwhile.
    fn pass_time(&mut self) {
        if self.stall_turns > 0 {
            self.stall_turns -= u32::from(!self.threads_catch_up());
        } else if std::mem::take(&mut self.parts.wants_snapshot) {
            self.step(Event::Tick);
            self.step(Event::SnapshotWanted);
        } else if self.now.mono_ms >= self.parts.core.deadline(self.stepped) {
            self.step(Event::Tick);
        }
    }

    fn slice_snapshot(&mut self) {
        let bytes_max = self.parts.disk.snapshots.wanted_bytes().min(SNAPSHOT_SLICE_BYTES);
        if bytes_max > 0 {
            self.step(Event::SnapshotSlice { bytes_max });
        }
    }

    fn has_failed(&self) -> bool {
        matches!(self.end, Some(End::DiskFailed(_)))
    }

    fn step(&mut self, event: Event<'_>) {
        self.stepped = self.now;
        self.parts.core.step(self.now, event, &mut self.effects);
        self.carry_out();
    }
}
