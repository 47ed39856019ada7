//! Ports of this server that move when the ensemble is reconfigured, or whose address was missing at
//! the start.
//!
//! Connections to the old port stay open. A port that cannot be bound is tried again every second,
//! with a new lookup of its name on the resolver's threads.

use std::net::SocketAddr;

use mio::{Interest, Token};
use zk_core::Port;

use super::bind::{all_addresses, places};
use super::unreachable::Unreachable;
use super::{LISTENERS_MAX, Lookup, Peers, TOKENS};
use crate::net::resolver::HostPort;
use crate::net::{Listener, resolver, socket_activation};
use crate::settings::PeerSettings;

/// Time between two attempts to bind a port, in ms.
const PAUSE_MS: i64 = 1000;

/// Where this server listens, and where it should.
#[derive(Debug)]
pub(super) struct Moves {
    everywhere: bool,
    /// The addresses of the listeners, in their order.
    places: Vec<HostPort>,
    wanted: Vec<(Port, HostPort)>,
    /// Addresses whose names are being looked up.
    asked: Vec<(Port, HostPort)>,
    /// When to try again to bind the wanted addresses; `None` while all are bound.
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

    /// Closes the listeners that are no longer wanted, and binds the missing ones.
    pub(super) fn bind_moved(&mut self, now_ms: i64) {
        if self.moves.due_ms.is_none_or(|due_ms| due_ms > now_ms) {
            return;
        }
        let (moves, mut moved) = (&self.moves, false);
        for (place, (port, listener)) in moves.places.iter().zip(&mut self.listeners) {
            let wanted = moves.wanted.iter().any(|(p, w)| p == port && moves.same(w, place));
            if !wanted && !listener.is_closed() {
                log::info!("peers: closed port={port:?} address={}", listener.address());
                listener.leave(&self.registry);
                moved = true;
            }
        }
        self.moves.moved |= moved;
        self.moves.due_ms = None;
        for (port, place) in self.moves.wanted.clone() {
            if self.listens_at(port, &place) || self.moves.asked.contains(&(port, place.clone())) {
                continue;
            }
            if self.moves.everywhere {
                self.try_at(port, place.clone(), Some(all_addresses(place.1)), now_ms);
            } else if let Some(literal) = resolver::literals(std::slice::from_ref(&place)) {
                self.try_at(port, place, literal.first().copied(), now_ms);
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
        if self.moves.wanted.contains(&found) && !self.listens_at(port, &found.1) {
            self.try_at(port, found.1, addresses.first().copied(), now_ms);
        }
    }

    fn listens_at(&self, port: Port, place: &HostPort) -> bool {
        let mut open = self.moves.places.iter().zip(&self.listeners);
        open.any(|(p, (of, l))| *of == port && self.moves.same(p, place) && !l.is_closed())
    }

    fn try_at(&mut self, port: Port, place: HostPort, address: Option<SocketAddr>, now_ms: i64) {
        let bound = match address {
            Some(address) => self.bind_at(port, &place, address),
            None => Err("no such host".to_owned()),
        };
        if let Err(why) = bound {
            self.try_later(port, &place, &why, now_ms);
        }
    }

    fn try_later(&mut self, port: Port, place: &HostPort, why: &str, now_ms: i64) {
        if self.moves.failures.note(place, why, now_ms).is_some() {
            let ((host, number), port) = (place, socket_activation::name_of(port));
            log::error!(
                "peers: bind_failed port={port} address={host}:{number} error=\"{why}\" (it is tried \
                 again every second)"
            );
        }
        self.moves.due_ms = Some(now_ms + PAUSE_MS);
        self.wake_by(now_ms + PAUSE_MS);
    }

    fn bind_at(&mut self, port: Port, place: &HostPort, address: SocketAddr) -> Result<(), String> {
        let free = self.listeners.iter().position(|(_, listener)| listener.is_closed());
        let at = free.unwrap_or(self.listeners.len());
        if at >= LISTENERS_MAX {
            return Err("too many places to listen".to_owned());
        }
        let mut listener = Listener::bind(address, None).map_err(|error| error.to_string())?;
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
