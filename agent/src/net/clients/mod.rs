//! Manages the table of client connections, and schedules them for reading and flushing.
//!
//! A client is identified by its slot in the table. The slot of a closed connection is reused only
//! after [`Clients::release`], so the core never confuses two clients. Queue entries can outlive a
//! connection, so they contain its generation as well as its slot.

pub mod framing;
pub mod batch;
pub mod throttle;
pub mod refusals;
pub mod queue;
pub mod mailbox;
pub mod io_thread;
pub mod pause;
pub mod conn;
mod counters;
mod hostname_verification;
mod threads;
mod handshake;
mod liveness;
mod close;
mod budget;
mod output;
mod restart;

use std::collections::{HashMap, VecDeque};
use std::net::{IpAddr, SocketAddr};
use zk_core::refusal::Cause;

use mio::event::Event;
use mio::{Interest, Registry, Token};

use crate::net::clients::batch::Batch;
use crate::net::clients::conn::{Conn, Entry, Place, READ_DIRECT_BYTES};
use crate::net::clients::io_thread::ClientId;
use crate::net::clients::pause::PauseReason;
use crate::net::clients::queue::Spares;
use crate::net::clients::refusals::Refusals;
use crate::net::ports::Arrival;
use crate::net::stream::reset_on_close;
use crate::settings::{ClientLimits, PortKind};

pub use counters::Counters;
pub use handshake::{Handshakes, Opened};
pub use threads::Threads;

/// The limit on the total output of all clients. While it is exceeded, clients above the soft limit
/// are disconnected.
pub const OUTPUT_TOTAL_BYTES: usize = 1 << 30;
/// The limit on the total size of incomplete frames. A client that exceeds it is disconnected.
pub const INPUT_TOTAL_BYTES: usize = 256 << 20;
/// The maximum number of requests from one client that are handled in one turn.
pub const REQUESTS_PER_TURN_MAX: usize = 1024;
/// The maximum number of clients that are read before their requests are handled.
pub const BATCHES_MAX: usize = 16;
/// The size of each shared read buffer.
const SHARED_BYTES: usize = 64 << 10;

/// The table of all client connections.
#[derive(Debug)]
pub struct Clients {
    limits: ClientLimits,
    output_total_max: usize,
    input_total_max: usize,
    /// The number of connections that the open file limit allows.
    descriptors_max: usize,
    /// The connections are boxed so that growing the table is cheap and a free slot takes 8 bytes.
    slots: Vec<Option<Box<Conn>>>,
    free: Vec<u32>,
    live: usize,
    generation: u32,
    per_ip: HashMap<IpAddr, u32>,
    ready: VecDeque<ClientId>,
    /// Clients that have hung up and are waiting to be moved to `ready`.
    parting: VecDeque<ClientId>,
    /// Clients that are waiting for a queued reply. They are flushed first.
    dirty: Vec<ClientId>,
    /// The low-priority flush queue, for clients that have other output or are being closed.
    later: VecDeque<ClientId>,
    held: liveness::Held,
    budget: budget::OutputBudget,
    /// Closed connections that have not been reported to the core. An entry includes the client's
    /// address if the connection ended before the core closed it.
    gone: Vec<(u32, Option<SocketAddr>)>,
    /// The deadlines for handshakes and final flushes, as `(time, slot, generation)`. The queue is
    /// sorted because all entries use the same timeout.
    deadlines: VecDeque<(i64, u32, u32)>,
    /// A stack of read buffers, one for each batch that can exist at the same time.
    shared: Vec<Vec<u8>>,
    spares: Spares,
    input_bytes: usize,
    /// The total size of the connections' output queues, excluding output on network threads.
    output_bytes: usize,
    large_bytes: usize,
    /// The TLS handshake state, or `None` if no port accepts TLS.
    tls: Option<Box<Handshakes>>,
    pub refusals: Refusals,
    /// The network threads, or `None` if the event loop performs all socket I/O.
    pub threads: Option<Box<Threads>>,
    pub counters: Counters,
    /// The connection throttle's current drop probability, from 0 to 1, for use in metrics.
    pub drop_probability: f64,
}

impl Clients {
    /// Creates an empty table. `descriptors_max` is the number of connections that the open file
    /// limit allows.
    pub fn new(limits: ClientLimits, descriptors_max: usize) -> Clients {
        Clients {
            limits,
            output_total_max: OUTPUT_TOTAL_BYTES,
            input_total_max: INPUT_TOTAL_BYTES,
            descriptors_max,
            slots: Vec::new(),
            free: Vec::new(),
            live: 0,
            generation: 0,
            per_ip: HashMap::new(),
            ready: VecDeque::new(),
            parting: VecDeque::new(),
            dirty: Vec::new(),
            later: VecDeque::new(),
            held: liveness::Held::default(),
            budget: budget::OutputBudget::default(),
            gone: Vec::new(),
            deadlines: VecDeque::new(),
            // The kernel allocates pages on first use, so these buffers cost an idle server no
            // memory.
            shared: (0..BATCHES_MAX).map(|_| vec![0; SHARED_BYTES]).collect(),
            spares: Spares::default(),
            input_bytes: 0,
            output_bytes: 0,
            large_bytes: 0,
            tls: None,
            threads: None,
            refusals: Refusals::default(),
            counters: Counters::default(),
            drop_probability: 0.0,
        }
    }

    /// Sets the limits on the total queued output and the total incomplete input of all clients.
    pub fn bound(&mut self, output_bytes: usize, input_bytes: usize) {
        self.output_total_max = output_bytes;
        self.input_total_max = input_bytes;
    }

    /// Returns the limits for modification. Some of them may change while clients are connected.
    pub fn limits_mut(&mut self) -> &mut ClientLimits {
        &mut self.limits
    }

    pub fn limits(&self) -> &ClientLimits {
        &self.limits
    }

    /// Returns the number of open connections.
    pub fn count(&self) -> usize {
        self.live
    }

    /// Returns the number of slots, including free ones.
    pub fn slots(&self) -> u32 {
        self.slots.len() as u32
    }

    /// Returns the connection in `slot`, if it is open.
    pub fn get(&self, slot: u32) -> Option<&Conn> {
        self.slots.get(slot as usize)?.as_deref()
    }

    fn get_mut(&mut self, slot: u32) -> Option<&mut Conn> {
        self.slots.get_mut(slot as usize)?.as_deref_mut()
    }

    /// Iterates over the open connections and their slots.
    pub fn iter(&self) -> impl Iterator<Item = (u32, &Conn)> {
        let slots = self.slots.iter().enumerate();
        slots.filter_map(|(slot, conn)| Some((slot as u32, conn.as_deref()?)))
    }

    /// Adds an accepted connection to the table, or resets it if it exceeds a limit.
    ///
    /// Returns the slot if the client connected to a plaintext port. On a port that accepts TLS,
    /// [`Clients::next_opened`] returns the slot after the handshake.
    pub fn admit(
        &mut self,
        (mut socket, peer, kind): Arrival,
        registry: &Registry,
        now: zk_core::Now,
        token_base: usize,
    ) -> Option<u32> {
        let host_connections = self.per_ip.get(&peer.ip()).copied().unwrap_or(0);
        let is_at_limit = |max: u32, count: usize| max > 0 && count >= max as usize;
        let limit = if self.live >= self.descriptors_max {
            Some("the server has run out of file descriptors; raise its open file limit")
        } else if is_at_limit(self.limits.connections_max, self.live) {
            Some("the server has reached maxCnxns connections; raise that limit")
        } else if is_at_limit(self.limits.connections_per_ip_max, host_connections as usize) {
            Some(
                "the client's host has reached maxClientCnxns connections; close some, or raise \
                 that limit",
            )
        } else {
            None
        };
        if let Some(reason) = limit {
            self.refusals.add(peer, Cause::Connections, reason);
        }
        if limit.is_some() || !self.admits_handshake(kind, peer) {
            self.counters.rejected += 1;
            reset_on_close(&socket);
            return None;
        }

        let slot = self.free.pop().unwrap_or(self.slots.len() as u32);
        let interests = Interest::READABLE | Interest::WRITABLE;
        if let Err(error) =
            registry.register(&mut socket, Token(token_base + slot as usize), interests)
        {
            let reason = format_args!("cannot poll the socket: {error}");
            self.refusals.add(peer, Cause::Connections, reason);
            self.counters.rejected += 1;
            if (slot as usize) < self.slots.len() {
                self.free.push(slot);
            }
            return None;
        }

        self.generation = self.generation.wrapping_add(1);
        self.budget.limit_buffers(&socket);
        let keepalive = self.limits.tcp_keepalive;
        let mut conn = Conn::new(socket, peer, self.generation, now.wall_ms, keepalive);
        conn.entry = match kind {
            PortKind::Plain => Entry::Done,
            PortKind::Either => Entry::Undecided,
            PortKind::Secure => Entry::Shaking,
        };
        self.deadlines.push_back((now.mono_ms + self.limits.handshake_ms, slot, conn.generation));

        if slot as usize == self.slots.len() {
            self.slots.push(None);
        }
        self.slots[slot as usize] = Some(Box::new(conn));
        self.live += 1;
        *self.per_ip.entry(peer.ip()).or_insert(0) += 1;
        (kind == PortKind::Plain).then_some(slot)
    }

    /// Handles a readiness event for a client's socket.
    pub fn on_event(&mut self, slot: u32, event: &Event) {
        let Some(conn) = self.get_mut(slot) else { return };
        if conn.io.on_event(event) {
            if conn.entry != Entry::Done {
                self.knock(slot);
                return;
            }
            conn.liveness.was_active = true;
            if conn.io.hung_up && conn.io.enter_ready() {
                let generation = conn.generation;
                self.parting.push_back((slot, generation));
            }
            self.make_ready(slot);
        }
        if event.is_writable() {
            self.on_writable(slot);
        }
    }

    fn on_writable(&mut self, slot: u32) {
        let Some(conn) = self.get_mut(slot) else { return };
        if std::mem::take(&mut conn.io.blocked) {
            match conn.entry {
                Entry::Done => self.make_dirty(slot),
                _ => self.knock(slot),
            }
        }
    }

    fn make_ready(&mut self, slot: u32) {
        let Some(conn) = self.get_mut(slot) else { return };
        if conn.has_work() && conn.io.enter_ready() {
            let generation = conn.generation;
            self.ready.push_back((slot, generation));
        }
    }

    /// Returns the number of clients waiting to be served. All clients that have hung up count as
    /// one.
    pub fn ready_count(&self) -> usize {
        self.ready.len() + usize::from(!self.parting.is_empty())
    }

    /// Takes the next client to serve from the ready queue.
    pub fn pop_ready(&mut self) -> Option<u32> {
        loop {
            let client = self.ready.pop_front()?;
            if let Some(threads) = &mut self.threads {
                threads.unserved = threads.unserved.saturating_sub(1);
            }
            if let Some(conn) = threads::find(&mut self.slots, client) {
                conn.io.in_ready = false;
                return Some(client.0);
            }
        }
    }

    /// Performs one read from a client. Returns `None` if it is disconnected, paused or has no
    /// input.
    pub fn receive(&mut self, slot: u32) -> Option<Batch> {
        let conn = self.slots.get_mut(slot as usize)?.as_mut()?;
        if !conn.has_work() {
            return None;
        }

        // Handle the backlog before reading more, or it could grow with every turn.
        let has_backlog = conn.backlog;
        let own = has_backlog || conn.partial.len() >= READ_DIRECT_BYTES;
        let (mut bytes, start) = if own {
            // At most double the buffer, so that a false frame length cannot cause a large
            // allocation.
            let start = conn.partial.len();
            let mut bytes = std::mem::take(&mut conn.partial);
            if !has_backlog {
                bytes.resize(start + start.min(SHARED_BYTES), 0);
            }
            (bytes, start)
        } else {
            let mut bytes = self.shared.pop().expect("there is a shared buffer for every batch");
            let start = conn.partial.len();
            bytes[..start].copy_from_slice(&conn.partial);
            conn.partial = Vec::new();
            (bytes, start)
        };
        self.input_bytes -= start;
        conn.backlog = false;
        conn.flush.awaits_reply = true;

        let mut end = start;
        let mut ended = false;
        if conn.io.readable && !has_backlog {
            let read = match &mut conn.place {
                Place::Loop(stream) => stream.read(&mut bytes[start..], &mut conn.io),
                Place::Thread(_) => Ok(Some(0)),
            };
            match read {
                Ok(Some(0)) | Err(_) => ended = true,
                Ok(Some(count)) => end += count,
                Ok(None) => {}
            }
        }

        let framing = conn.framing;
        let is_handed_off = conn.place.is_handed_off();
        self.counters.bytes_received += (end - start) as u64;
        Some(Batch { bytes, at: 0, end, own, framing, frames: 0, missing: 0, ended, is_handed_off })
    }

    /// Finishes a batch, and stores its unprocessed bytes in the connection for the next turn.
    pub fn finish(&mut self, slot: u32, mut batch: Batch) {
        let unprocessed = batch.end - batch.at;
        let Some(conn) = self.slots.get_mut(slot as usize).and_then(Option::as_mut) else {
            self.give_back(batch);
            return;
        };
        conn.framing = batch.framing;
        conn.received += batch.frames as u64;
        self.counters.packets_received += batch.frames as u64;
        if batch.frames > 0 {
            self.large_bytes -= std::mem::take(&mut conn.large_bytes);
        }

        conn.backlog = unprocessed > 0 && batch.missing == 0;
        if unprocessed > 0 {
            if batch.own {
                batch.bytes.truncate(batch.end);
                batch.bytes.drain(..batch.at);
                conn.partial = std::mem::take(&mut batch.bytes);
            } else {
                conn.partial = batch.bytes[batch.at..batch.end].to_vec();
            }
        }
        self.input_bytes += unprocessed;

        if let Some(threads) = &mut self.threads
            && !batch.ended
        {
            match &mut conn.place {
                Place::Loop(_) => threads.hand_off(slot, conn),
                Place::Thread(handed_off) if !conn.backlog => threads.credit(slot, handed_off),
                Place::Thread(_) => {}
            }
        }

        let ended = batch.ended;
        let missing = batch.missing;
        let has_tls_output = conn.place.owes();
        if conn.is_within_frame() && !conn.backlog {
            self.hold(slot);
        }
        self.give_back(batch);

        if ended {
            self.counters.dropped += 1;
            self.drop_now(slot);
        } else if unprocessed > 0 && missing > 0 && !self.input_is_affordable(slot) {
            self.refuse_large(slot);
            self.drop_now(slot);
        } else {
            if has_tls_output {
                self.make_dirty(slot);
            }
            self.make_ready(slot);
        }
    }

    /// Returns whether a complete frame fits within the limit on large requests, and records a
    /// refusal if it does not.
    #[inline]
    pub fn admits_large(&mut self, slot: u32, length: usize) -> bool {
        let Some(threshold) = self.limits.large_request_bytes else { return true };
        if length <= threshold {
            return true;
        }
        let reserved = self.get_mut(slot).map_or(0, |conn| conn.large_bytes);
        let admitted = self.large_bytes - reserved + length <= self.limits.large_requests_bytes_max;
        if !admitted {
            self.refuse_large(slot);
        }
        admitted
    }

    fn refuse_large(&mut self, slot: u32) {
        self.counters.large_rejected += 1;
        let reason = "partially received large requests are using too much memory; check \
                      largeRequestMaxBytes and the memory limit";
        self.note_refusal(slot, Cause::TooLarge, reason);
    }

    /// Counts and logs the refusal of a client, without closing its connection.
    pub fn note_refusal(&mut self, slot: u32, cause: Cause, reason: impl std::fmt::Display) {
        if let Some(peer) = self.get(slot).map(|conn| conn.peer) {
            self.refusals.add(peer, cause, reason);
        }
    }

    fn give_back(&mut self, batch: Batch) {
        if batch.own {
            self.spares.keep(batch.bytes);
        } else {
            self.shared.push(batch.bytes);
        }
    }

    /// Reserves memory for a client's incomplete frame. Returns `false` if that would exceed a
    /// limit that all clients share.
    fn input_is_affordable(&mut self, slot: u32) -> bool {
        if self.input_bytes > self.input_total_max {
            return false;
        }

        let Some(threshold) = self.limits.large_request_bytes else { return true };
        let limit = self.limits.large_requests_bytes_max;
        let reserved = self.large_bytes;
        let Some(conn) = self.get_mut(slot) else { return true };
        let Some(length) = conn.partial.first_chunk() else { return true };
        let length = u32::from_be_bytes(*length) as usize;
        if length <= threshold || conn.large_bytes > 0 || !conn.framing.is_greeted() {
            return true;
        }
        if reserved + length > limit {
            return false;
        }

        conn.large_bytes = length;
        self.large_bytes += length;
        true
    }

    /// Counts a four-letter word, and stops reading from the client that sent it.
    pub fn count_word(&mut self, slot: u32) {
        self.counters.packets_received += 1;
        self.counters.words_answered += 1;
        if let Some(conn) = self.get_mut(slot) {
            conn.received += 1;
            conn.pause.insert(PauseReason::Requested);
        }
    }

    /// Resets the packet count of each client.
    pub fn reset_received(&mut self) {
        for conn in self.slots.iter_mut().flatten() {
            conn.received = 0;
        }
    }

    /// Resets the counters that ZooKeeper exposes as gauges.
    pub fn reset_counters(&mut self) {
        self.counters.packets_received = 0;
        self.counters.words_answered = 0;
        self.counters.plain_local = 0;
        self.counters.plain_remote = 0;
    }

    /// Stops or resumes reading a client's requests.
    pub fn set_paused(&mut self, slot: u32, paused: bool) {
        let Some(conn) = self.get_mut(slot) else { return };
        if paused {
            conn.pause.insert(PauseReason::Requested);
            self.hold(slot);
        } else {
            conn.pause.remove(PauseReason::Requested);
            self.make_ready(slot);
        }
    }

    /// Returns whether a client's requests may be handled now.
    #[inline]
    pub fn is_served(&self, slot: u32) -> bool {
        !self.is_budget_exhausted() && self.get(slot).is_some_and(Conn::is_served)
    }

    /// Frees the spare capacity left behind by clients that have disconnected.
    pub fn shrink(&mut self) {
        self.per_ip.shrink_to_fit();
        self.deadlines.shrink_to_fit();
        self.spares = Spares::default();
    }

    /// Returns whether any client has unsent output.
    pub fn has_output(&self) -> bool {
        self.buffered_bytes().1 > 0
    }

    /// Returns the total size of unprocessed input and the total size of unsent output.
    pub fn buffered_bytes(&self) -> (usize, usize) {
        let handed_off = self.threads.as_deref().map_or(0, Threads::count_unsent);
        (self.input_bytes, self.output_bytes + handed_off)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::settings::{Source, load};

    /// Goal: a queue entry for a closed connection does not affect the next client in its slot.
    #[test]
    fn a_client_in_a_used_slot_has_one_turn() {
        let overrides = vec![("dataDir".to_owned(), "/none".to_owned())];
        let limits = load(&Source { overrides, ..Source::default() }).unwrap().limits;
        let mut clients = Clients::new(limits, 9);
        let poll = mio::Poll::new().unwrap();
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        for is_dropped in [true, false] {
            let arrival =
                (mio::net::TcpStream::connect(address).unwrap(), address, PortKind::Plain);
            assert_eq!(clients.admit(arrival, poll.registry(), Default::default(), 0), Some(0));
            clients.get_mut(0).unwrap().io.readable = true;
            clients.make_ready(0);
            if is_dropped {
                clients.drop_now(0);
                clients.release(0);
            }
        }
        assert_eq!([clients.pop_ready(), clients.pop_ready()], [Some(0), None]);
    }
}
