//! Manages the connections to and from other servers on the election and quorum ports.
//!
//! This module transfers bytes for the core without interpreting them. Each connection has an ID
//! that is never reused. Its last event is exactly one `Closed`, even if it could not be
//! established. No call blocks, because host names are resolved on worker threads.

mod bind;
pub mod hosts;
pub mod exchange;
mod output;
mod link;
mod unreachable;
pub mod reachability;
mod dial;
mod rebind;
mod tls;
mod authenticate;

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::net::SocketAddr;
use std::os::fd::BorrowedFd;

use mio::event::Event;
use mio::{Interest, Registry, Token};
use zk_core::{PeerId, Port};

use crate::net::Listener;
use crate::net::log_limit::LogLimit;
use crate::net::resolver::Resolver;
use crate::net::stream::{Stream, reset_on_close};
use crate::settings::PeerSettings;
use crate::worker::Wake;
use authenticate::Authenticator;
pub use authenticate::SILENCE_MS;
pub use bind::bind;
pub use link::PeerCertificate;
use link::{Link, Phase};
use reachability::ReachabilityChecks;
use rebind::Moves;
use tls::Secure;
pub use unreachable::DialFailure;
use unreachable::Unreachable;

/// The first poll token for peers. Clients use lower tokens.
pub const TOKENS: usize = 1 << 40;
/// The maximum number of listening sockets.
const LISTENERS_MAX: usize = 64;
/// A peer's connection is closed if its queued output would exceed this size.
pub const OUTPUT_BYTES_MAX: usize = 256 << 20;
/// The maximum number of incoming connections. Additional ones are reset.
pub const ACCEPTED_MAX: usize = 256;
/// How long an incoming connection may take to send its first byte.
pub const FIRST_BYTE_MS: i64 = 10_000;
/// How long a closing connection may take to send its remaining output.
pub const FLUSH_MS: i64 = 2000;
/// The size of the read buffer that all connections share.
const BUFFER_BYTES: usize = 64 << 10;
/// The maximum number of distinct messages about remote hosts that are logged per minute.
const LOGGED_LINES_MAX: usize = 64;
/// The number of reads allowed in one turn for each ready connection.
const READS_PER_TURN: usize = 8;

/// An event for the core.
#[derive(Debug, PartialEq, Eq)]
pub enum PeerEvent<'a> {
    /// The peer has presented this certificate. `Accepted` or `Connected` follows.
    Certified(PeerId, PeerCertificate),
    /// An incoming connection was accepted on this port.
    Accepted(PeerId, Port),
    /// An outgoing connection was established.
    Connected(PeerId),
    /// Bytes were received.
    Bytes(PeerId, &'a [u8]),
    /// A connection was closed or could not be established.
    Closed(PeerId),
}

/// All connections to other servers.
#[derive(Debug)]
pub struct Peers {
    registry: Registry,
    listeners: Vec<(Port, Listener)>,
    /// The state for rebinding the listeners when this server's addresses change.
    moves: Moves,
    links: BTreeMap<PeerId, Link>,
    accepted: usize,
    next_accepted: u64,
    /// Whether reaching [`ACCEPTED_MAX`] has already been logged.
    full: bool,
    resolver: Resolver<Lookup>,
    dialed_hosts: BTreeMap<String, dial::DialedHost>,
    connect_ms: i64,
    keepalive: bool,
    /// The output limit for each peer, which is below [`OUTPUT_BYTES_MAX`] if memory is limited.
    output_bytes_max: usize,
    events: VecDeque<PeerEvent<'static>>,
    ready: VecDeque<PeerId>,
    dirty: Vec<PeerId>,
    drained: Vec<PeerId>,
    buffer: Vec<u8>,
    reads_left: usize,
    /// The earliest deadline of any connection or listener, in monotonic time.
    due_ms: i64,
    /// The addresses whose last dial failed, and why.
    unreachable: Unreachable,
    /// The periodic checks that the other voters accept connections.
    pub reachability: ReachabilityChecks,
    /// The rate limit for log messages about incoming connections.
    lines: LogLimit,
    /// The TLS state, or `None` if all connections use plaintext.
    secure: Option<Box<Secure>>,
    /// The SASL state, or `None` if SASL between servers is disabled.
    sasl: Option<Box<Authenticator>>,
}

/// The purpose of a name lookup.
#[derive(Debug)]
enum Lookup {
    /// Resolving a peer's host in order to connect to it.
    Peer(String),
    /// Resolving one of this server's addresses in order to listen on it.
    Listen(Port, (String, u16)),
}

/// Returns a connection's poll token. Rotating the ID's highest bit to the lowest position keeps
/// the tokens of incoming connections small.
fn token_of(peer: PeerId) -> Token {
    Token(TOKENS + LISTENERS_MAX + peer.0.rotate_left(1) as usize)
}

impl Peers {
    /// Creates an empty connection table and registers the listeners. `wake` must interrupt the
    /// poll that `registry` belongs to.
    ///
    /// # Errors
    /// Fails if a listener cannot be registered or the registry cannot be cloned.
    pub fn new(
        settings: &PeerSettings,
        mut listeners: Vec<(Port, Listener)>,
        registry: &Registry,
        wake: &Wake,
    ) -> io::Result<Peers> {
        for (index, (_, listener)) in listeners.iter_mut().enumerate() {
            registry.register(listener.source(), Token(TOKENS + index), Interest::READABLE)?;
        }
        Ok(Peers {
            registry: registry.try_clone()?,
            listeners,
            moves: Moves::new(settings),
            links: BTreeMap::new(),
            accepted: 0,
            next_accepted: PeerId::ACCEPTED,
            full: false,
            secure: Secure::new(settings.tls.as_ref(), wake),
            sasl: Authenticator::new(settings.sasl.as_ref(), wake),
            resolver: Resolver::new(wake),
            dialed_hosts: BTreeMap::new(),
            connect_ms: settings.connect_timeout_ms,
            keepalive: settings.tcp_keepalive,
            output_bytes_max: OUTPUT_BYTES_MAX,
            events: VecDeque::new(),
            ready: VecDeque::new(),
            dirty: Vec::new(),
            drained: Vec::new(),
            buffer: vec![0; BUFFER_BYTES],
            reads_left: 0,
            due_ms: i64::MAX,
            unreachable: Unreachable::default(),
            reachability: ReachabilityChecks::new(wake),
            lines: LogLimit::new(LOGGED_LINES_MAX),
        })
    }

    /// Sets the output limit for each peer, up to [`OUTPUT_BYTES_MAX`].
    pub fn bound(&mut self, output_bytes: usize) {
        self.output_bytes_max = output_bytes.min(OUTPUT_BYTES_MAX);
    }

    /// Returns the amount of output that this server has queued for its leader.
    pub fn bytes_for_leader(&self) -> usize {
        let to_leader = |link: &&Link| !link.accepted && link.port == Port::Quorum;
        self.links.values().filter(to_leader).map(Link::queued_bytes).sum()
    }

    /// Returns the number of connections, including those still being established.
    pub fn count(&self) -> usize {
        self.links.len()
    }

    /// Handles a readiness event for a peer connection or listener.
    pub fn on_event(&mut self, token: usize, event: &Event) {
        let index = token - TOKENS;
        if index < LISTENERS_MAX {
            if let Some((_, listener)) = self.listeners.get_mut(index) {
                listener.on_ready();
            }
            return;
        }

        let peer = PeerId(((index - LISTENERS_MAX) as u64).rotate_right(1));
        let Some(link) = self.links.get_mut(&peer) else { return };
        match link.phase {
            Phase::Dialing => self.look_if_connected(peer),
            Phase::Undecided | Phase::Shaking | Phase::Computing => self.go_on(peer),
            Phase::Authenticating => self.go_on_authenticating(peer),
            Phase::Open | Phase::Closing => {
                let unblocked = event.is_writable() && std::mem::take(&mut link.io.blocked);
                if link.io.on_event(event) {
                    self.make_ready(peer);
                }
                if unblocked {
                    self.make_dirty(peer);
                }
            }
        }
    }

    fn make_ready(&mut self, peer: PeerId) {
        if self.links.get_mut(&peer).is_some_and(|link| link.io.enter_ready()) {
            self.ready.push_back(peer);
        }
    }

    fn make_dirty(&mut self, peer: PeerId) {
        if self.links.get_mut(&peer).is_some_and(|link| link.io.enter_dirty()) {
            self.dirty.push(peer);
        }
    }

    fn wake_by(&mut self, due_ms: i64) {
        self.due_ms = self.due_ms.min(due_ms);
    }

    fn forget(&mut self, peer: PeerId) {
        if self.links.remove(&peer).is_some_and(|link| link.accepted) {
            self.accepted -= 1;
            self.full = false;
        }
    }

    /// Removes a connection and reports it to the core as closed.
    fn drop_link(&mut self, peer: PeerId) {
        self.forget(peer);
        self.events.push_back(PeerEvent::Closed(peer));
    }

    /// Queues bytes for a peer, to be sent by [`PeerConnections::flush`].
    pub fn send(&mut self, peer: PeerId, bytes: &[u8]) {
        let Some(link) = self.links.get_mut(&peer) else { return };
        if link.phase == Phase::Closing || link.broken || bytes.is_empty() {
            return;
        }

        let queued = link.queued_bytes();
        if queued + bytes.len() > self.output_bytes_max {
            let address = link.address.map_or(String::new(), |address| address.to_string());
            log::warn!("peers: overflow peer={peer} address={address} queued={queued}");
            self.drop_link(peer);
            return;
        }

        if link.phase == Phase::Authenticating {
            self.hold(peer, bytes);
            return;
        }
        link.output.push(bytes);
        link.sends += 1;
        link.owes_drained = true;
        self.make_dirty(peer);
    }

    /// Returns a connection's remote address, its number of queued bytes and its number of sends.
    pub fn stats_of(&self, peer: PeerId) -> Option<(Option<SocketAddr>, usize, u64)> {
        self.links.get(&peer).map(|link| (link.address, link.queued_bytes(), link.sends))
    }

    /// Returns the remote address of the connection that appears as `name` in log messages.
    pub fn address_of(&self, name: &str) -> Option<SocketAddr> {
        self.links.iter().find(|(peer, _)| peer.to_string() == name)?.1.address
    }

    /// Closes a connection once its output is sent, or after [`FLUSH_MS`].
    pub fn close(&mut self, peer: PeerId, now_ms: i64) {
        if self.close_after_authentication(peer) {
            return;
        }
        let Some(link) = self.links.get_mut(&peer) else { return };
        match link.phase {
            Phase::Closing => {}
            Phase::Open => {
                link.phase = Phase::Closing;
                link.early.clear();
                link.due_ms = now_ms + FLUSH_MS;
                self.wake_by(now_ms + FLUSH_MS);
                self.make_dirty(peer);
            }
            _ => self.drop_link(peer),
        }
    }

    /// Starts a turn by processing worker results, accepting connections and handling timeouts.
    pub fn begin_turn(&mut self, now_ms: i64) {
        while let Some((lookup, addresses)) = self.resolver.next_found() {
            match lookup {
                Lookup::Peer(host) => self.on_resolved(&host, &addresses),
                Lookup::Listen(port, endpoint) => {
                    self.on_place_found(port, endpoint, &addresses, now_ms);
                }
            }
        }
        if self.secure.is_some() {
            self.shake_hands(now_ms);
        }
        self.take_sasl_results();

        self.bind_moved(now_ms);
        for index in 0..self.listeners.len() {
            self.accept(index, now_ms);
        }
        if now_ms >= self.due_ms {
            self.expire(now_ms);
        }
        self.reads_left = self.ready.len() * READS_PER_TURN;
    }

    fn accept(&mut self, index: usize, now_ms: i64) {
        while self.listeners[index].1.has_work(now_ms) {
            let (port, listener) = &mut self.listeners[index];
            let port = *port;
            let (mut socket, address) = match listener.accept(now_ms) {
                Ok(Some(accepted)) => accepted,
                Ok(None) => return,
                Err(error) => {
                    log::warn!("peers: accept_failed error={error}");
                    return;
                }
            };
            if self.accepted >= ACCEPTED_MAX {
                if !std::mem::replace(&mut self.full, true) {
                    log::warn!("peers: full connections={} refused={address}", self.accepted);
                }
                reset_on_close(&socket);
                continue;
            }

            let peer = PeerId(self.next_accepted);
            self.next_accepted += 1;
            let token = token_of(peer);
            if let Err(error) = self.registry.register(&mut socket, token, Interest::READABLE) {
                log::warn!("peers: register_failed error={error}");
                continue;
            }

            let stream = Stream::new(socket, self.keepalive);
            let mut link = Link::accepted(stream, address, port, now_ms + FIRST_BYTE_MS);
            link.set_timeout(self.connect_ms);
            self.links.insert(peer, link);
            self.accepted += 1;
            self.wake_by(now_ms + FIRST_BYTE_MS);
            if self.secure.is_none() {
                self.let_in(peer, None);
            }
        }
    }

    fn expire(&mut self, now_ms: i64) {
        let overdue = self.links.iter().filter(|(_, link)| link.due_ms <= now_ms);
        let expired: Vec<PeerId> = overdue.map(|(peer, _)| *peer).collect();
        for peer in expired {
            if self.links.get(&peer).is_some_and(Link::is_arriving) {
                self.give_up_late(peer);
            } else {
                self.drop_link(peer);
            }
        }

        let due_ms = self.links.values().map(|link| link.due_ms).min().unwrap_or(i64::MAX);
        self.due_ms = due_ms.min(self.moves_due_ms());
        self.bypass_slow_lookups(now_ms);
    }

    /// Returns the next event for the core in this turn. No connection is read while `is_paused` is
    /// set.
    pub fn next(&mut self, is_paused: bool) -> Option<PeerEvent<'_>> {
        while let Some(event) = self.events.pop_front() {
            // The core may have closed an outgoing connection since its event was queued.
            let is_known = |peer| self.links.get(peer).is_some_and(Link::is_known_to_core);
            if !matches!(&event, PeerEvent::Connected(peer) if !is_known(peer)) {
                return Some(event);
            }
        }

        while self.reads_left > 0 && !is_paused {
            let peer = self.ready.pop_front()?;
            self.reads_left -= 1;
            let Some(link) = self.links.get_mut(&peer) else { continue };
            link.io.in_ready = false;
            if let Some(count) = link.take_early(&mut self.buffer) {
                if link.is_open() {
                    link.due_ms = i64::MAX;
                }
                self.make_ready(peer);
                return Some(PeerEvent::Bytes(peer, &self.buffer[..count]));
            }
            if link.phase == Phase::Authenticating {
                continue;
            }

            let Some(count) = link.read(&mut self.buffer) else {
                self.note_end(peer);
                self.forget(peer);
                return Some(PeerEvent::Closed(peer));
            };
            if link.accepted && link.is_open() && count > 0 {
                if link.due_ms != i64::MAX
                    && let Some(reason) = tls::why_unexpected(link, &self.buffer[..count])
                {
                    self.note_refused(peer, reason);
                    self.forget(peer);
                    return Some(PeerEvent::Closed(peer));
                }
                link.due_ms = i64::MAX;
            }
            if count > 0 && !link.dialing.names.is_empty() {
                self.unreachable.forget(&std::mem::take(&mut link.dialing.names));
            }

            let is_open = link.is_open();
            if link.io.readable {
                self.make_ready(peer);
            }
            if is_open && count > 0 {
                return Some(PeerEvent::Bytes(peer, &self.buffer[..count]));
            }
        }
        None
    }

    /// Writes the queued output of all connections.
    pub fn flush(&mut self) {
        let mut dirty = std::mem::take(&mut self.dirty);
        for &peer in &dirty {
            self.flush_one(peer);
        }
        dirty.clear();
        debug_assert!(self.dirty.is_empty(), "flushing must not schedule another flush");
        self.dirty = dirty;
    }

    fn flush_one(&mut self, peer: PeerId) {
        let Some(link) = self.links.get_mut(&peer) else { return };
        link.io.in_dirty = false;
        if link.broken || link.is_arriving() {
            return;
        }
        match link.send(&self.registry, token_of(peer)) {
            Ok(true) if link.phase == Phase::Closing => {
                // Closing a socket with unread input sends a reset, which would discard the output.
                // Keep reading until the peer closes its side.
                if !std::mem::replace(&mut link.shut, true) {
                    link.end();
                    link.io.readable = true;
                    self.make_ready(peer);
                }
            }
            Ok(true) => {
                if std::mem::take(&mut link.owes_drained) {
                    self.drained.push(peer);
                }
            }
            Ok(false) => link.io.blocked = true,
            Err(_) => {
                link.broken = true;
                link.io.readable = true;
                link.output.clear();
                self.make_ready(peer);
            }
        }
    }

    /// Takes a connection whose output has all been sent since the last call.
    pub fn pop_drained(&mut self) -> Option<PeerId> {
        loop {
            let peer = self.drained.pop()?;
            if self.links.get(&peer).is_some_and(Link::is_open) {
                return Some(peer);
            }
        }
    }

    /// Returns whether there is work to do immediately. Pending input is ignored while `is_paused`
    /// is set.
    pub fn has_work(&self, now_ms: i64, is_paused: bool) -> bool {
        !self.events.is_empty()
            || (!self.ready.is_empty() && !is_paused)
            || !self.dirty.is_empty()
            || !self.drained.is_empty()
            || self.listeners.iter().any(|(_, listener)| listener.has_work(now_ms))
    }

    /// Returns the monotonic time by which the next turn must start.
    pub fn deadline_ms(&self) -> i64 {
        let accepts = self.listeners.iter().filter_map(|(_, listener)| listener.deadline_ms());
        let secure = self.secure.as_ref().map(|secure| secure.deadline_ms());
        accepts.chain(secure).fold(self.due_ms, i64::min)
    }

    /// Returns a port's listening sockets for the service manager to keep, excluding socket units.
    pub fn own_fds(&self, port: Port) -> impl Iterator<Item = BorrowedFd<'_>> {
        let listeners =
            self.listeners.iter().filter(move |(listener_port, _)| *listener_port == port);
        listeners.filter_map(|(_, listener)| listener.own_fd())
    }

    /// Returns whether a listener has been opened or closed since the last call.
    pub fn take_moved(&mut self) -> bool {
        self.moves.take_moved()
    }

    /// Returns the address of each listener.
    pub fn addresses(&self) -> impl Iterator<Item = (Port, SocketAddr)> + '_ {
        self.listeners.iter().map(|(port, listener)| (*port, listener.address()))
    }
}

#[cfg(test)]
mod tests;
#[cfg(test)]
mod sasl_tests;
