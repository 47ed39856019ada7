//! Manages the connections to and from other servers on the election and quorum ports.
//!
//! This module transfers bytes for the core without interpreting them. Each connection has an ID
//! that is never reused. Its last event is exactly one `Closed`, even if it could not be
//! established. No call blocks, because host names are resolved on worker threads.

mod bind;
pub mod hosts;
pub mod sasl_exchange;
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
use zk_core::{PeerId, PeerPort};

use crate::net::PortListener;
use crate::net::log_limit::RepeatedLogLimiter;
use crate::net::resolver::NameResolver;
use crate::net::stream::{SocketStream, reset_on_close};
use crate::settings::PeerSettings;
use crate::worker::WakeFn;
use authenticate::PeerAuthenticator;
pub use authenticate::SILENCE_MS;
pub use bind::bind;
pub use link::PeerCertificate;
use link::{LinkPhase, PeerLink};
use reachability::ReachabilityChecks;
use rebind::RebindState;
use tls::PeerTls;
pub use unreachable::DialFailure;
use unreachable::UnreachablePeers;

/// The first poll token for peers. Clients use lower tokens.
pub const FIRST_PEER_TOKEN: usize = 1 << 40;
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
const READS_PER_TURN: usize = 2;
/// The number that applies after a turn has left input unread, so that a learner with busy clients
/// does not fall behind.
const READS_PER_TURN_BEHIND: usize = 8;

/// An event for the core.
#[derive(Debug, PartialEq, Eq)]
pub enum PeerEvent<'a> {
    /// The peer has presented this certificate. `Accepted` or `Connected` follows.
    Certified(PeerId, PeerCertificate),
    /// An incoming connection was accepted on this port.
    Accepted(PeerId, PeerPort),
    /// An outgoing connection was established.
    Connected(PeerId),
    /// Bytes were received.
    Bytes(PeerId, &'a [u8]),
    /// A connection was closed or could not be established.
    Closed(PeerId),
}

/// All connections to other servers.
#[derive(Debug)]
pub struct PeerConnections {
    registry: Registry,
    listeners: Vec<(PeerPort, PortListener)>,
    /// The state for rebinding the listeners when this server's addresses change.
    rebind: RebindState,
    links: BTreeMap<PeerId, PeerLink>,
    accepted: usize,
    next_accepted: u64,
    /// Whether reaching [`ACCEPTED_MAX`] has already been logged.
    has_logged_full: bool,
    resolver: NameResolver<LookupPurpose>,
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
    /// Whether the last turn left input unread.
    is_behind: bool,
    /// The earliest deadline of any connection or listener, in monotonic time.
    due_ms: i64,
    /// The addresses whose last dial failed, and why.
    unreachable: UnreachablePeers,
    /// The periodic checks that the other voters accept connections.
    pub reachability: ReachabilityChecks,
    /// The rate limit for log messages about incoming connections.
    log_limit: RepeatedLogLimiter,
    /// The TLS state, or `None` if all connections use plaintext.
    tls: Option<Box<PeerTls>>,
    /// The SASL state, or `None` if SASL between servers is disabled.
    sasl: Option<Box<PeerAuthenticator>>,
}

/// The purpose of a name lookup.
#[derive(Debug)]
enum LookupPurpose {
    /// Resolving a peer's host in order to connect to it.
    Peer(String),
    /// Resolving one of this server's addresses in order to listen on it.
    Listen(PeerPort, (String, u16)),
}

/// Returns a connection's poll token. Rotating the ID's highest bit to the lowest position keeps
/// the tokens of incoming connections small.
fn token_of(peer: PeerId) -> Token {
    Token(FIRST_PEER_TOKEN + LISTENERS_MAX + peer.0.rotate_left(1) as usize)
}

impl PeerConnections {
    /// Creates an empty connection table and registers the listeners. `wake` must interrupt the
    /// poll that `registry` belongs to.
    ///
    /// # Errors
    /// Fails if a listener cannot be registered or the registry cannot be cloned.
    pub fn new(
        settings: &PeerSettings,
        mut listeners: Vec<(PeerPort, PortListener)>,
        registry: &Registry,
        wake: &WakeFn,
    ) -> io::Result<PeerConnections> {
        for (index, (_, listener)) in listeners.iter_mut().enumerate() {
            registry.register(
                listener.source(),
                Token(FIRST_PEER_TOKEN + index),
                Interest::READABLE,
            )?;
        }
        Ok(PeerConnections {
            registry: registry.try_clone()?,
            listeners,
            rebind: RebindState::new(settings),
            links: BTreeMap::new(),
            accepted: 0,
            next_accepted: PeerId::ACCEPTED,
            has_logged_full: false,
            tls: PeerTls::new(settings.tls.as_ref(), wake),
            sasl: PeerAuthenticator::new(settings.sasl.as_ref(), wake),
            resolver: NameResolver::new(wake),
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
            is_behind: false,
            due_ms: i64::MAX,
            unreachable: UnreachablePeers::default(),
            reachability: ReachabilityChecks::new(wake),
            log_limit: RepeatedLogLimiter::new(LOGGED_LINES_MAX),
        })
    }

    /// Sets the output limit for each peer, up to [`OUTPUT_BYTES_MAX`].
    pub fn set_output_limit(&mut self, output_bytes: usize) {
        self.output_bytes_max = output_bytes.min(OUTPUT_BYTES_MAX);
    }

    /// Returns the amount of output that this server has queued for its leader.
    pub fn bytes_for_leader(&self) -> usize {
        let to_leader = |link: &&PeerLink| !link.accepted && link.port == PeerPort::Quorum;
        self.links.values().filter(to_leader).map(PeerLink::queued_bytes).sum()
    }

    /// Returns the number of connections, including those still being established.
    pub fn count(&self) -> usize {
        self.links.len()
    }

    /// Handles a readiness event for a peer connection or listener.
    pub fn on_event(&mut self, token: usize, event: &Event) {
        let index = token - FIRST_PEER_TOKEN;
        if index < LISTENERS_MAX {
            if let Some((_, listener)) = self.listeners.get_mut(index) {
                listener.on_ready();
            }
            return;
        }

        let peer = PeerId(((index - LISTENERS_MAX) as u64).rotate_right(1));
        let Some(link) = self.links.get_mut(&peer) else { return };
        match link.phase {
            LinkPhase::Dialing => self.check_attempts(peer),
            LinkPhase::Detecting | LinkPhase::Handshaking | LinkPhase::Computing => {
                self.continue_handshake(peer)
            }
            LinkPhase::Authenticating => self.continue_authentication(peer),
            LinkPhase::Open | LinkPhase::Closing => {
                let unblocked = event.is_writable() && std::mem::take(&mut link.io.blocked);
                if link.io.on_event(event) {
                    self.schedule_read(peer);
                }
                if unblocked {
                    self.schedule_flush(peer);
                }
            }
        }
    }

    fn schedule_read(&mut self, peer: PeerId) {
        if self.links.get_mut(&peer).is_some_and(|link| link.io.enter_ready()) {
            self.ready.push_back(peer);
        }
    }

    fn schedule_flush(&mut self, peer: PeerId) {
        if self.links.get_mut(&peer).is_some_and(|link| link.io.enter_dirty()) {
            self.dirty.push(peer);
        }
    }

    fn wake_by(&mut self, due_ms: i64) {
        self.due_ms = self.due_ms.min(due_ms);
    }

    fn remove_link(&mut self, peer: PeerId) {
        if self.links.remove(&peer).is_some_and(|link| link.accepted) {
            self.accepted -= 1;
            self.has_logged_full = false;
        }
    }

    /// Removes a connection and reports it to the core as closed.
    fn drop_link(&mut self, peer: PeerId) {
        self.remove_link(peer);
        self.events.push_back(PeerEvent::Closed(peer));
    }

    /// Queues bytes for a peer, to be sent by [`PeerConnections::flush`].
    pub fn send(&mut self, peer: PeerId, bytes: &[u8]) {
        let Some(link) = self.links.get_mut(&peer) else { return };
        if link.phase == LinkPhase::Closing || link.broken || bytes.is_empty() {
            return;
        }

        let queued = link.queued_bytes();
        if queued + bytes.len() > self.output_bytes_max {
            let address = link.address.map_or(String::new(), |address| address.to_string());
            log::warn!("peers: overflow peer={peer} address={address} queued={queued}");
            self.drop_link(peer);
            return;
        }

        if link.phase == LinkPhase::Authenticating {
            self.buffer_until_authenticated(peer, bytes);
            return;
        }
        match &mut link.stream {
            Some(stream) if link.phase == LinkPhase::Open && !link.io.blocked => {
                link.output.write_or_push(bytes, stream);
            }
            _ => link.output.push(bytes),
        }
        link.sends += 1;
        link.needs_drained_event = true;
        self.schedule_flush(peer);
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
            LinkPhase::Closing => {}
            LinkPhase::Open => {
                link.phase = LinkPhase::Closing;
                link.early_input.clear();
                link.due_ms = now_ms + FLUSH_MS;
                self.wake_by(now_ms + FLUSH_MS);
                self.schedule_flush(peer);
            }
            _ => self.drop_link(peer),
        }
    }

    /// Starts a turn by processing worker results, accepting connections and handling timeouts.
    pub fn begin_turn(&mut self, now_ms: i64) {
        while let Some((lookup, addresses)) = self.resolver.next_result() {
            match lookup {
                LookupPurpose::Peer(host) => self.on_resolved(&host, &addresses),
                LookupPurpose::Listen(port, endpoint) => {
                    self.on_listen_address_resolved(port, endpoint, &addresses, now_ms);
                }
            }
        }
        if self.tls.is_some() {
            self.advance_handshakes(now_ms);
        }
        self.take_sasl_results();

        self.rebind_listeners(now_ms);
        for index in 0..self.listeners.len() {
            self.accept(index, now_ms);
        }
        if now_ms >= self.due_ms {
            self.expire(now_ms);
        }
        let reads = if self.is_behind { READS_PER_TURN_BEHIND } else { READS_PER_TURN };
        self.reads_left = self.ready.len() * reads;
        self.is_behind = false;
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
                if !std::mem::replace(&mut self.has_logged_full, true) {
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

            let stream = SocketStream::new(socket, self.keepalive);
            let mut link = PeerLink::accepted(stream, address, port, now_ms + FIRST_BYTE_MS);
            link.set_timeout(self.connect_ms);
            self.links.insert(peer, link);
            self.accepted += 1;
            self.wake_by(now_ms + FIRST_BYTE_MS);
            if self.tls.is_none() {
                self.authenticate_or_open(peer, None);
            }
        }
    }

    fn expire(&mut self, now_ms: i64) {
        let overdue = self.links.iter().filter(|(_, link)| link.due_ms <= now_ms);
        let expired: Vec<PeerId> = overdue.map(|(peer, _)| *peer).collect();
        for peer in expired {
            if self.links.get(&peer).is_some_and(PeerLink::is_connecting) {
                self.on_connect_timeout(peer);
            } else {
                self.drop_link(peer);
            }
        }

        let due_ms = self.links.values().map(|link| link.due_ms).min().unwrap_or(i64::MAX);
        self.due_ms = due_ms.min(self.rebind_due_ms());
        self.bypass_slow_lookups(now_ms);
    }

    /// Returns the next event for the core in this turn. No connection is read while `is_paused` is
    /// set.
    pub fn next(&mut self, is_paused: bool) -> Option<PeerEvent<'_>> {
        while let Some(event) = self.events.pop_front() {
            // The core may have closed an outgoing connection since its event was queued.
            let is_known = |peer| self.links.get(peer).is_some_and(PeerLink::is_known_to_core);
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
                self.schedule_read(peer);
                return Some(PeerEvent::Bytes(peer, &self.buffer[..count]));
            }
            if link.phase == LinkPhase::Authenticating {
                continue;
            }

            let Some(count) = link.read(&mut self.buffer) else {
                self.log_late_tls_error(peer);
                self.remove_link(peer);
                return Some(PeerEvent::Closed(peer));
            };
            if link.accepted && link.is_open() && count > 0 {
                if link.due_ms != i64::MAX
                    && let Some(reason) =
                        tls::unexpected_protocol_reason(link, &self.buffer[..count])
                {
                    self.log_refusal(peer, reason);
                    self.remove_link(peer);
                    return Some(PeerEvent::Closed(peer));
                }
                link.due_ms = i64::MAX;
            }
            if count > 0 && !link.dialing.names.is_empty() {
                self.unreachable.forget(&std::mem::take(&mut link.dialing.names));
            }

            let is_open = link.is_open();
            if link.io.readable {
                self.schedule_read(peer);
            }
            if is_open && count > 0 {
                return Some(PeerEvent::Bytes(peer, &self.buffer[..count]));
            }
        }
        self.is_behind = !self.ready.is_empty();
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
        if link.broken || link.is_connecting() {
            return;
        }
        match link.send(&self.registry, token_of(peer)) {
            Ok(true) if link.phase == LinkPhase::Closing => {
                // Closing a socket with unread input sends a reset, which would discard the output.
                // Keep reading until the peer closes its side.
                if !std::mem::replace(&mut link.is_shut_down, true) {
                    link.shut_down();
                    link.io.readable = true;
                    self.schedule_read(peer);
                }
            }
            Ok(true) => {
                if std::mem::take(&mut link.needs_drained_event) {
                    self.drained.push(peer);
                }
            }
            Ok(false) => link.io.blocked = true,
            Err(_) => {
                link.broken = true;
                link.io.readable = true;
                link.output.clear();
                self.schedule_read(peer);
            }
        }
    }

    /// Takes a connection whose output has all been sent since the last call.
    pub fn pop_drained(&mut self) -> Option<PeerId> {
        loop {
            let peer = self.drained.pop()?;
            if self.links.get(&peer).is_some_and(PeerLink::is_open) {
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
        let tls_due_ms = self.tls.as_ref().map(|tls| tls.deadline_ms());
        accepts.chain(tls_due_ms).fold(self.due_ms, i64::min)
    }

    /// Returns a port's listening sockets for the service manager to keep, excluding socket units.
    pub fn own_fds(&self, port: PeerPort) -> impl Iterator<Item = BorrowedFd<'_>> {
        let listeners =
            self.listeners.iter().filter(move |(listener_port, _)| *listener_port == port);
        listeners.filter_map(|(_, listener)| listener.own_fd())
    }

    /// Returns whether a listener has been opened or closed since the last call.
    pub fn take_moved(&mut self) -> bool {
        self.rebind.take_moved()
    }

    /// Returns the address of each listener.
    pub fn addresses(&self) -> impl Iterator<Item = (PeerPort, SocketAddr)> + '_ {
        self.listeners.iter().map(|(port, listener)| (*port, listener.address()))
    }
}

#[cfg(test)]
mod tests;
#[cfg(test)]
mod sasl_tests;
