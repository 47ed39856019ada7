//! Rebinds this server's peer ports while it is running.
//!
//! This is needed after a reconfig, when the server's host name resolves to a new address, or when
//! an address was unavailable at startup. Established connections stay open, and the old listener
//! stays open until a new one is bound. A failed bind is retried every second with a fresh lookup.

use std::io;
use std::net::SocketAddr;

use mio::{Interest, Token};
use zk_core::PeerPort;

use super::bind::{listen_endpoints, wildcard_address};
use super::unreachable::{DialFailure, UnreachablePeers};
use super::{FIRST_PEER_TOKEN, LISTENERS_MAX, LookupPurpose, PeerConnections};
use crate::log_events::BIND_FAILED;
use crate::net::resolver::LookupTarget;
use crate::net::{PortListener, resolver, socket_activation};
use crate::settings::PeerSettings;

/// The interval between attempts to bind a port.
const RETRY_INTERVAL_MS: i64 = 1000;
/// The interval between lookups of a host name that this server listens on.
const LOOKUP_INTERVAL_MS: i64 = 5000;

/// The reason why a listener could not be opened.
#[derive(Debug, thiserror::Error)]
enum RebindError {
    #[error("no such host")]
    UnknownHost,
    #[error("too many listening addresses")]
    TooManyListeners,
    #[error(transparent)]
    Io(io::Error),
}

/// The current and the desired addresses of the listeners.
#[derive(Debug)]
pub(super) struct RebindState {
    listen_on_all: bool,
    /// The configured address of each listener, in the same order as the listeners.
    endpoints: Vec<LookupTarget>,
    wanted: Vec<(PeerPort, LookupTarget)>,
    /// The addresses whose host names are being resolved.
    resolving: Vec<(PeerPort, LookupTarget)>,
    /// The time at which to resolve and bind the desired addresses again.
    due_ms: Option<i64>,
    /// Whether a listener has been opened or closed since this flag was last taken.
    moved: bool,
    /// The recent bind failures, used to rate-limit their log messages.
    failures: UnreachablePeers,
}

impl RebindState {
    /// Creates the state for the listeners that were bound at startup.
    pub fn new(settings: &PeerSettings) -> RebindState {
        let listen_on_all = settings.listen_on_all;
        let endpoints = listen_endpoints(&settings.election, listen_on_all)
            .chain(listen_endpoints(&settings.quorum, listen_on_all));
        RebindState {
            listen_on_all,
            endpoints: endpoints.cloned().collect(),
            wanted: Vec::new(),
            resolving: Vec::new(),
            due_ms: None,
            moved: false,
            failures: UnreachablePeers::default(),
        }
    }

    /// Returns whether a listener has been opened or closed since the last call.
    pub fn take_moved(&mut self) -> bool {
        std::mem::take(&mut self.moved)
    }

    fn is_same_endpoint(&self, a: &LookupTarget, b: &LookupTarget) -> bool {
        a.1 == b.1 && (self.listen_on_all || a.0 == b.0)
    }
}

/// Returns whether a listener's host name now resolves to different addresses. During a DNS outage,
/// the local host name may resolve to nothing or to a loopback address, so those results are
/// ignored.
fn has_moved(listener: &PortListener, addresses: &[SocketAddr]) -> bool {
    let bound = listener.address().ip().to_canonical();
    let is_usable = |new: &SocketAddr| bound.is_loopback() || !new.ip().is_loopback();
    !listener.is_from_socket_unit()
        && !bound.is_unspecified()
        && addresses.first().is_some_and(is_usable)
        && addresses.iter().all(|address| address.ip().to_canonical() != bound)
}

impl PeerConnections {
    /// Switches the listeners to these addresses as soon as they can be bound.
    pub fn listen_at(&mut self, election: &[LookupTarget], quorum: &[LookupTarget]) {
        let listen_on_all = self.rebind.listen_on_all;
        let endpoints_for = |port, names: &[LookupTarget]| -> Vec<(PeerPort, LookupTarget)> {
            listen_endpoints(names, listen_on_all)
                .map(|endpoint| (port, endpoint.clone()))
                .collect()
        };
        self.rebind.wanted = endpoints_for(PeerPort::Election, election);
        self.rebind.wanted.extend(endpoints_for(PeerPort::Quorum, quorum));
        self.rebind.due_ms = Some(0);
        self.wake_by(0);
    }

    /// Binds any missing listeners, and closes the listeners that they replace.
    pub(super) fn rebind_listeners(&mut self, now_ms: i64) {
        if self.rebind.due_ms.is_none_or(|due_ms| due_ms > now_ms) {
            return;
        }
        self.rebind.due_ms = None;
        for (port, endpoint) in self.rebind.wanted.clone() {
            if self.rebind.resolving.contains(&(port, endpoint.clone())) {
                continue;
            }
            if self.rebind.listen_on_all {
                let wildcard = wildcard_address(endpoint.1);
                self.ensure_listening(port, endpoint, &[wildcard], now_ms);
            } else if let Some(literal) = resolver::parse_literal(&endpoint) {
                self.ensure_listening(port, endpoint, &[literal], now_ms);
            } else {
                let lookup = LookupPurpose::Listen(port, endpoint.clone());
                match self.resolver.start_lookup(lookup, endpoint.clone()) {
                    Ok(()) => self.rebind.resolving.push((port, endpoint)),
                    Err(error) => {
                        self.retry_bind_later(port, &endpoint, &error.to_string(), now_ms)
                    }
                }
            }
        }
    }

    /// Handles the result of resolving an address that this server should listen on.
    pub(super) fn on_listen_address_resolved(
        &mut self,
        port: PeerPort,
        endpoint: LookupTarget,
        addresses: &[SocketAddr],
        now_ms: i64,
    ) {
        let resolved = (port, endpoint);
        self.rebind.resolving.retain(|resolving| *resolving != resolved);
        // The desired addresses may have changed during the lookup.
        if self.rebind.wanted.contains(&resolved) {
            self.ensure_listening(port, resolved.1, addresses, now_ms);
            self.schedule_rebind(now_ms + LOOKUP_INTERVAL_MS);
        }
    }

    fn schedule_rebind(&mut self, due_ms: i64) {
        self.rebind.due_ms = Some(self.rebind_due_ms().min(due_ms));
        self.wake_by(due_ms);
    }

    fn listener_at(&self, port: PeerPort, endpoint: &LookupTarget) -> Option<usize> {
        let mut open = self.rebind.endpoints.iter().zip(&self.listeners);
        open.position(|(bound, (listener_port, listener))| {
            *listener_port == port
                && self.rebind.is_same_endpoint(bound, endpoint)
                && !listener.is_closed()
        })
    }

    fn close_listener(&mut self, index: usize) {
        let (port, listener) = &mut self.listeners[index];
        log::info!("peers: closed port={port:?} address={}", listener.address());
        listener.deregister_and_close(&self.registry);
        self.rebind.moved = true;
    }

    fn close_unwanted(&mut self, should_close: impl Fn(PeerPort, &PortListener) -> bool) {
        for index in 0..self.listeners.len() {
            let (port, listener) = &self.listeners[index];
            let mut wanted =
                self.rebind.wanted.iter().filter(|(listener_port, _)| listener_port == port);
            let is_wanted = wanted.any(|(_, endpoint)| {
                self.rebind.is_same_endpoint(endpoint, &self.rebind.endpoints[index])
            });
            if !is_wanted && !listener.is_closed() && should_close(*port, listener) {
                self.close_listener(index);
            }
        }
    }

    /// Ensures that the server listens on one of the `addresses` that `endpoint` resolves to.
    fn ensure_listening(
        &mut self,
        port: PeerPort,
        endpoint: LookupTarget,
        addresses: &[SocketAddr],
        now_ms: i64,
    ) {
        let old = self.listener_at(port, &endpoint);
        if old.is_none_or(|index| has_moved(&self.listeners[index].1, addresses)) {
            let bound = match addresses.first() {
                Some(address) => self.bind_at(port, &endpoint, *address),
                None => Err(RebindError::UnknownHost),
            };
            if let Err(error) = bound {
                self.retry_bind_later(port, &endpoint, &error.to_string(), now_ms);
                return;
            }
            if let Some(index) = old {
                self.close_listener(index);
            }
        }
        self.close_unwanted(|listener_port, _| listener_port == port);
    }

    fn retry_bind_later(
        &mut self,
        port: PeerPort,
        endpoint: &LookupTarget,
        reason: &str,
        now_ms: i64,
    ) {
        let failure = DialFailure::Other(reason.to_owned());
        if self.rebind.failures.record(endpoint, &failure, now_ms).is_some() {
            let (host, port_number) = endpoint;
            let port = socket_activation::port_name(port);
            log::error!(
                "{BIND_FAILED} port={port} address={host}:{port_number} error=\"{reason}\" \
                 (retrying every second)"
            );
        }
        self.schedule_rebind(now_ms + RETRY_INTERVAL_MS);
    }

    fn bind_at(
        &mut self,
        port: PeerPort,
        endpoint: &LookupTarget,
        address: SocketAddr,
    ) -> Result<(), RebindError> {
        let free = self.listeners.iter().position(|(_, listener)| listener.is_closed());
        let index = free.unwrap_or(self.listeners.len());
        if index >= LISTENERS_MAX {
            return Err(RebindError::TooManyListeners);
        }

        let mut bound = PortListener::bind(address, None);
        if bound.as_ref().is_err_and(|error| error.kind() == io::ErrorKind::AddrInUse) {
            self.close_unwanted(|_, old| old.address().port() == address.port());
            bound = PortListener::bind(address, None);
        }
        let mut listener = bound.map_err(RebindError::Io)?;
        let registered = self.registry.register(
            listener.source(),
            Token(FIRST_PEER_TOKEN + index),
            Interest::READABLE,
        );
        registered.map_err(RebindError::Io)?;

        log::info!("peers: listening port={port:?} address={}", listener.address());
        self.rebind.moved = true;
        if index == self.listeners.len() {
            self.listeners.push((port, listener));
            self.rebind.endpoints.push(endpoint.clone());
        } else {
            self.listeners[index] = (port, listener);
            self.rebind.endpoints[index] = endpoint.clone();
        }
        Ok(())
    }

    /// Returns the time of the next attempt to bind a port.
    pub(super) fn rebind_due_ms(&self) -> i64 {
        self.rebind.due_ms.unwrap_or(i64::MAX)
    }
}
