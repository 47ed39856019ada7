//! Ports of this server that move when the ensemble is reconfigured or its name gets a new address, or
//! whose address was missing at startup.
//!
//! Connections to the old port stay open, and so does the old port until a new one is bound. A port that
//! cannot be bound is tried again every second, with a new lookup of its name on the resolver's threads.

use std::io;
use std::net::SocketAddr;

use mio::{Interest, Token};
use zk_core::Port;

use super::bind::{all_addresses, places};
use super::unreachable::{DialFailure, Unreachable};
use super::{LISTENERS_MAX, Lookup, Peers, TOKENS};
use crate::log_events::BIND_FAILED;
use crate::net::resolver::HostPort;
use crate::net::{Listener, resolver, socket_activation};
use crate::settings::PeerSettings;

/// Time between two attempts to bind a port, in ms.
const PAUSE_MS: i64 = 1000;
/// Time between two lookups of a name at which this server listens, in ms.
const LOOKUP_PAUSE_MS: i64 = 5000;

/// Where this server listens, and where it should.
#[derive(Debug)]
pub(super) struct Moves {
    everywhere: bool,
    /// The addresses of the listeners, in their order.
    places: Vec<HostPort>,
    wanted: Vec<(Port, HostPort)>,
    /// Addresses whose names are being looked up.
    asked: Vec<(Port, HostPort)>,
    /// When to look up and bind the wanted addresses again.
    due_ms: Option<i64>,
    /// A listener was opened or closed.
    moved: bool,
    /// Spaces out the lines about addresses that cannot be bound.
    failures: Unreachable,
}

impl Moves {
    /// What is bound at the start.
    pub fn new(settings: &PeerSettings) -> Moves {
        let everywhere = settings.listen_on_all;
        let places =
            places(&settings.election, everywhere).chain(places(&settings.quorum, everywhere));
        Moves {
            everywhere,
            places: places.cloned().collect(),
            wanted: Vec::new(),
            asked: Vec::new(),
            due_ms: None,
            moved: false,
            failures: Unreachable::default(),
        }
    }

    /// Whether a listener was opened or closed since the last call.
    pub fn take_moved(&mut self) -> bool {
        std::mem::take(&mut self.moved)
    }

    fn same(&self, a: &HostPort, b: &HostPort) -> bool {
        a.1 == b.1 && (self.everywhere || a.0 == b.0)
    }
}

/// Whether a listener's name now has other addresses. While DNS fails, a host's own name may have none,
/// or only a loopback address; the listener stays then.
fn has_moved(listener: &Listener, addresses: &[SocketAddr]) -> bool {
    let bound = listener.address().ip().to_canonical();
    let is_usable = |new: &SocketAddr| bound.is_loopback() || !new.ip().is_loopback();
    !listener.is_passed()
        && !bound.is_unspecified()
        && addresses.first().is_some_and(is_usable)
        && addresses.iter().all(|address| address.ip().to_canonical() != bound)
}

impl Peers {
    /// Listens at exactly these addresses, as soon as they can be bound.
    pub fn listen_at(&mut self, election: &[HostPort], quorum: &[HostPort]) {
        let everywhere = self.moves.everywhere;
        let of = |port, names: &[HostPort]| -> Vec<(Port, HostPort)> {
            places(names, everywhere).map(|place| (port, place.clone())).collect()
        };
        self.moves.wanted = of(Port::Election, election);
        self.moves.wanted.extend(of(Port::Quorum, quorum));
        self.moves.due_ms = Some(0);
        self.wake_by(0);
    }

    /// Binds the missing listeners, and closes those that they replace.
    pub(super) fn bind_moved(&mut self, now_ms: i64) {
        if self.moves.due_ms.is_none_or(|due_ms| due_ms > now_ms) {
            return;
        }
        self.moves.due_ms = None;
        for (port, place) in self.moves.wanted.clone() {
            if self.moves.asked.contains(&(port, place.clone())) {
                continue;
            }
            if self.moves.everywhere {
                self.try_at(port, place.clone(), &[all_addresses(place.1)], now_ms);
            } else if let Some(literal) = resolver::literals(std::slice::from_ref(&place)) {
                self.try_at(port, place, &literal, now_ms);
            } else {
                let wants = Lookup::Listen(port, place.clone());
                match self.resolver.ask(wants, place.clone()) {
                    Ok(()) => self.moves.asked.push((port, place)),
                    Err(error) => self.try_later(port, &place, &error.to_string(), now_ms),
                }
            }
        }
    }

    /// The name of an address to listen on was looked up.
    pub(super) fn on_place_found(
        &mut self,
        port: Port,
        place: HostPort,
        addresses: &[SocketAddr],
        now_ms: i64,
    ) {
        let found = (port, place);
        self.moves.asked.retain(|asked| *asked != found);
        // It may have been moved again meanwhile.
        if self.moves.wanted.contains(&found) {
            self.try_at(port, found.1, addresses, now_ms);
            self.look_again_by(now_ms + LOOKUP_PAUSE_MS);
        }
    }

    fn look_again_by(&mut self, due_ms: i64) {
        self.moves.due_ms = Some(self.moves_due_ms().min(due_ms));
        self.wake_by(due_ms);
    }

    fn listener_at(&self, port: Port, place: &HostPort) -> Option<usize> {
        let mut open = self.moves.places.iter().zip(&self.listeners);
        open.position(|(p, (of, l))| *of == port && self.moves.same(p, place) && !l.is_closed())
    }

    fn close_listener(&mut self, at: usize) {
        let (port, listener) = &mut self.listeners[at];
        log::info!("peers: closed port={port:?} address={}", listener.address());
        listener.leave(&self.registry);
        self.moves.moved = true;
    }

    fn close_unwanted(&mut self, is_chosen: impl Fn(Port, &Listener) -> bool) {
        for at in 0..self.listeners.len() {
            let (port, listener) = &self.listeners[at];
            let mut wanted = self.moves.wanted.iter().filter(|(of, _)| of == port);
            let is_wanted = wanted.any(|(_, place)| self.moves.same(place, &self.moves.places[at]));
            if !is_wanted && !listener.is_closed() && is_chosen(*port, listener) {
                self.close_listener(at);
            }
        }
    }

    /// Listens at one of the `addresses` of a wanted place.
    fn try_at(&mut self, port: Port, place: HostPort, addresses: &[SocketAddr], now_ms: i64) {
        let old = self.listener_at(port, &place);
        if old.is_none_or(|at| has_moved(&self.listeners[at].1, addresses)) {
            let bound = match addresses.first() {
                Some(address) => self.bind_at(port, &place, *address),
                None => Err("no such host".to_owned()),
            };
            if let Err(why) = bound {
                return self.try_later(port, &place, &why, now_ms);
            }
            if let Some(at) = old {
                self.close_listener(at);
            }
        }
        self.close_unwanted(|of, _| of == port);
    }

    fn try_later(&mut self, port: Port, place: &HostPort, why: &str, now_ms: i64) {
        if self.moves.failures.note(place, &DialFailure::Other(why.to_owned()), now_ms).is_some() {
            let ((host, number), port) = (place, socket_activation::name_of(port));
            log::error!(
                "{BIND_FAILED} port={port} address={host}:{number} error=\"{why}\" (it is tried \
                 again every second)"
            );
        }
        self.look_again_by(now_ms + PAUSE_MS);
    }

    fn bind_at(&mut self, port: Port, place: &HostPort, address: SocketAddr) -> Result<(), String> {
        let free = self.listeners.iter().position(|(_, listener)| listener.is_closed());
        let at = free.unwrap_or(self.listeners.len());
        if at >= LISTENERS_MAX {
            return Err("too many places to listen".to_owned());
        }
        let mut bound = Listener::bind(address, None);
        if bound.as_ref().is_err_and(|error| error.kind() == io::ErrorKind::AddrInUse) {
            self.close_unwanted(|_, old| old.address().port() == address.port());
            bound = Listener::bind(address, None);
        }
        let mut listener = bound.map_err(|error| error.to_string())?;
        let registered =
            self.registry.register(listener.source(), Token(TOKENS + at), Interest::READABLE);
        registered.map_err(|error| error.to_string())?;
        log::info!("peers: listening port={port:?} address={}", listener.address());
        self.moves.moved = true;
        if at == self.listeners.len() {
            self.listeners.push((port, listener));
            self.moves.places.push(place.clone());
        } else {
            self.listeners[at] = (port, listener);
            self.moves.places[at] = place.clone();
        }
        Ok(())
    }

    /// When to try again to bind a port.
    pub(super) fn moves_due_ms(&self) -> i64 {
        self.moves.due_ms.unwrap_or(i64::MAX)
    }
}
