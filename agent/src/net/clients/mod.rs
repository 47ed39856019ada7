//! The table of client connections, with the queues of those to be read and those to be flushed.
//!
//! A client's number is its slot. A slot whose connection has ended is used again only after
//! [`Clients::release`], so that the core never confuses two clients. The queues outlast that, so
//! they name a connection by its slot and its generation.

pub mod client_port;
pub mod batch;
pub mod throttle;
pub mod refusals;
pub mod queue;
pub mod mailbox;
pub mod io_thread;
pub mod pause;
pub mod conn;
mod counters;
mod origin;
mod threads;
mod handshake;
mod held;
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

/// Bytes queued for all clients above which each one must stay below the soft limit.
pub const OUTPUT_TOTAL_BYTES: usize = 1 << 30;
/// Bytes of unfinished frames of all clients; the one that needs more is closed.
pub const INPUT_TOTAL_BYTES: usize = 256 << 20;
/// Requests of one client that are handled in one turn.
pub const REQUESTS_PER_TURN_MAX: usize = 1024;
/// Clients that are read before the first of them is served.
pub const BATCHES_MAX: usize = 16;
/// Size of each of the buffers that all connections read into.
const SHARED_BYTES: usize = 64 << 10;

/// All clients.
#[derive(Debug)]
pub struct Clients {
    limits: ClientLimits,
    output_total_max: usize,
    input_total_max: usize,
    /// Slots at most, from the limit of open files.
    descriptors_max: usize,
    /// Boxed, so that the table grows without a long copy and a free slot costs 8 bytes.
    slots: Vec<Option<Box<Conn>>>,
    free: Vec<u32>,
    live: usize,
    generation: u32,
    per_ip: HashMap<IpAddr, u32>,
    ready: VecDeque<ClientId>,
    /// Clients that have hung up, and wait to be moved to `ready`.
    parting: VecDeque<ClientId>,
    /// Clients that wait for a reply which is queued.
    dirty: Vec<ClientId>,
    /// Other clients with queued output, and those that are to be closed.
    later: VecDeque<ClientId>,
    held: held::Held,
    budget: budget::OutputBudget,
    /// With the address, if the connection has ended before the core closed it.
    gone: Vec<(u32, Option<SocketAddr>)>,
    /// Deadlines for the handshake or the last flush: time, slot, generation. Sorted, because all
    /// timeouts are equal.
    deadlines: VecDeque<(i64, u32, u32)>,
    /// As many as batches at once; the one used last comes first.
    shared: Vec<Vec<u8>>,
    spares: Spares,
    input_bytes: usize,
    /// Bytes in the connections' queues. The threads count their own.
    output_bytes: usize,
    large_bytes: usize,
    /// TLS handshakes; `None` when no port accepts TLS.
    tls: Option<Box<Handshakes>>,
    /// Why clients were refused.
    pub refusals: Refusals,
    /// The network threads; `None` when the loop drives all sockets.
    pub threads: Option<Box<Threads>>,
    /// Metrics for operators.
    pub counters: Counters,
    /// Probability with which the throttle drops handshakes, from 0 to 1, for operators.
    pub drop_probability: f64,
}

impl Clients {
    /// No clients yet. `descriptors_max`: connections that the limit of open files allows.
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
            held: held::Held::default(),
            budget: budget::OutputBudget::default(),
            gone: Vec::new(),
            deadlines: VecDeque::new(),
            // The kernel provides the pages at first use, so an idle server pays for none.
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

    /// Bounds what is queued for all clients, and unfinished frames of all, in bytes.
    pub fn bound(&mut self, output_bytes: usize, input_bytes: usize) {
        self.output_total_max = output_bytes;
        self.input_total_max = input_bytes;
    }

    /// The current limits; some may be changed while clients are connected.
    pub fn limits_mut(&mut self) -> &mut ClientLimits {
        &mut self.limits
    }

    /// The current limits.
    pub fn limits(&self) -> &ClientLimits {
        &self.limits
    }

    /// Connections that are open.
    pub fn count(&self) -> usize {
        self.live
    }

    /// The number of slots, used and free.
    pub fn slots(&self) -> u32 {
        self.slots.len() as u32
    }

    /// A connection, if it is open.
    pub fn get(&self, slot: u32) -> Option<&Conn> {
        self.slots.get(slot as usize)?.as_deref()
    }

    fn get_mut(&mut self, slot: u32) -> Option<&mut Conn> {
        self.slots.get_mut(slot as usize)?.as_deref_mut()
    }

    /// All open connections with their slots.
    pub fn iter(&self) -> impl Iterator<Item = (u32, &Conn)> {
        let slots = self.slots.iter().enumerate();
        slots.filter_map(|(slot, conn)| Some((slot as u32, conn.as_deref()?)))
    }

    /// Adds an accepted connection, or refuses it with a reset. Returns its slot on a plain port;
    /// on a port with TLS [`Clients::next_opened`] returns it later.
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
            Some("the server has no descriptor left; raise its limit of open files")
        } else if is_at_limit(self.limits.connections_max, self.live) {
            Some("the server has maxCnxns connections; raise that limit")
        } else if is_at_limit(self.limits.connections_per_ip_max, host_connections as usize) {
            Some("its host has maxClientCnxns connections; close some, or raise that limit")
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

    /// Handles an event of the poll.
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

    /// How many clients wait to be served. Those that have hung up count as one.
    pub fn ready_count(&self) -> usize {
        self.ready.len() + usize::from(!self.parting.is_empty())
    }

    /// The client whose turn it is.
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

    /// Reads once from a client. `None`: it is gone or may not be served.
    pub fn receive(&mut self, slot: u32) -> Option<Batch> {
        let conn = self.slots.get_mut(slot as usize)?.as_mut()?;
        if !conn.has_work() {
            return None;
        }

        // Serve the backlog before reading more, or it would grow with every turn.
        let has_backlog = conn.backlog;
        let own = has_backlog || conn.partial.len() >= READ_DIRECT_BYTES;
        let (mut bytes, start) = if own {
            // Grow by the bytes received at most, never by an announced length.
            let start = conn.partial.len();
            let mut bytes = std::mem::take(&mut conn.partial);
            if !has_backlog {
                bytes.resize(start + start.min(SHARED_BYTES), 0);
            }
            (bytes, start)
        } else {
            let mut bytes = self.shared.pop().expect("no more batches than buffers");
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

    /// Takes a batch back: what was not used is kept for the next time.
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

    /// Whether a whole frame fits the limit of large requests, if there is one.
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
        let reason = "the unfinished large requests of all clients take too much memory; see \
            largeRequestMaxBytes and the memory limit";
        self.note_refusal(slot, Cause::TooLarge, reason);
    }

    /// Counts and logs that a client is refused. It does not close the connection.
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

    /// Whether the unfinished frame of a client fits the limits of all clients together.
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

    /// Counts a four-letter word of a client, which is not read any more.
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

    /// Resets the counters that Apache's server shows as gauges.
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

    /// Whether a client's requests may be handled now.
    #[inline]
    pub fn is_served(&self, slot: u32) -> bool {
        !self.is_budget_exhausted() && self.get(slot).is_some_and(Conn::is_served)
    }

    /// Frees the memory that the tables needed for clients that have left.
    pub fn shrink(&mut self) {
        self.per_ip.shrink_to_fit();
        self.deadlines.shrink_to_fit();
        self.spares = Spares::default();
    }

    /// Whether something is still to be sent.
    pub fn has_output(&self) -> bool {
        self.buffered_bytes().1 > 0
    }

    /// Bytes of unfinished input and of unsent output of all clients.
    pub fn buffered_bytes(&self) -> (usize, usize) {
        let handed_off = self.threads.as_deref().map_or(0, Threads::count_unsent);
        (self.input_bytes, self.output_bytes + handed_off)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::settings::{Source, load};

    /// Goal: what was queued for a client does not count for the next one of its slot.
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
