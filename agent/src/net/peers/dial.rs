//! Dials all addresses of a server at once; the first to answer becomes the connection.
//!
//! A server may be reached over several networks, of which any may be down, and a lookup may be
//! slow, so no attempt waits for another. Names are looked up again for each dial.

use std::io::ErrorKind;
use std::net::SocketAddr;

use log::Level;
use mio::Interest;
use mio::net::TcpStream;
use zk_core::{PeerId, Port};

use super::link::{Dialing, Link, Phase};
use super::unreachable::REFUSED;
use super::{Lookup, Peers, token_of};
use crate::net::stream::Stream;
use crate::net::{resolver, socket_activation};
use crate::sys::clock;

/// Addresses that are tried at the same time; the others when one of these has failed.
const TRIES_MAX: usize = 8;
/// A server that is away for less than this may only be starting or restarting, in ms.
const ABSENCE_MS_USUAL: i64 = 5_000;

impl Dialing {
    fn add(&mut self, addresses: Vec<SocketAddr>) {
        for address in addresses {
            if !self.seen.contains(&address) {
                self.seen.push(address);
                self.rest.push_back(address);
            }
        }
    }
}

impl Peers {
    /// Connects to a server over whichever of its addresses answers first.
    pub fn dial(&mut self, peer: PeerId, names: Vec<(String, u16)>, port: Port, now_ms: i64) {
        let due_ms = now_ms + self.connect_ms;
        self.links.insert(peer, Link::dialed(port, due_ms));
        self.wake_by(due_ms);
        let mut dialing = Dialing { names: names.clone(), ..Dialing::default() };
        for name in names {
            if let Some(addresses) = resolver::literals(std::slice::from_ref(&name)) {
                dialing.add(addresses);
            } else {
                match self.resolver.ask(Lookup::Peer(peer), name) {
                    Ok(()) => dialing.lookups += 1,
                    Err(e) => log::error!("peers: resolver_failed error={e}"),
                }
            }
        }
        if let Some(link) = self.links.get_mut(&peer) {
            link.dialing = dialing;
        }
        self.try_on(peer);
    }

    /// Why the last dial of this address failed, if it did.
    pub fn why_unreachable(&self, place: &(String, u16)) -> Option<&str> {
        self.unreachable.why(place)
    }

    /// Records and logs a failed dial.
    pub(super) fn note_unreachable(&mut self, peer: PeerId, why: &str) {
        let Some(link) = self.links.get(&peer) else { return };
        let now_ms = clock::now().mono_ms;
        for place in &link.dialing.names {
            if let Some(for_ms) = self.unreachable.note(place, why, now_ms) {
                let ((host, number), port) = (place, socket_activation::name_of(link.port));
                let level = if for_ms < ABSENCE_MS_USUAL { Level::Info } else { Level::Warn };
                log::log!(
                    level,
                    "peers: not_reached port={port} address={host}:{number} reason=\"{why}\" \
                     for_s={}",
                    for_ms / 1000
                );
            }
        }
    }

    /// A name was looked up.
    pub(super) fn on_resolved(&mut self, peer: PeerId, addresses: Vec<SocketAddr>) {
        let waits = |link: &&mut Link| link.phase == Phase::Dialing;
        let Some(link) = self.links.get_mut(&peer).filter(waits) else { return };
        if addresses.is_empty() {
            log::debug!("peers: no_address peer={peer}");
        }
        link.dialing.lookups -= 1;
        link.dialing.add(addresses);
        self.try_on(peer);
    }

    /// Starts as many attempts as allowed; gives up when none is left.
    fn try_on(&mut self, peer: PeerId) {
        let Some(link) = self.links.get_mut(&peer) else { return };
        let dialing = &mut link.dialing;
        while dialing.tries.len() < TRIES_MAX
            && let Some(address) = dialing.rest.pop_front()
        {
            let mut socket = match TcpStream::connect(address) {
                Ok(socket) => socket,
                Err(error) => {
                    dialing.failed = Some(error.kind());
                    continue;
                }
            };
            let both = Interest::READABLE | Interest::WRITABLE;
            // All attempts share one token, so an event checks each of them.
            if self.registry.register(&mut socket, token_of(peer), both).is_ok() {
                dialing.tries.push((address, socket));
            }
        }
        if dialing.tries.is_empty() && dialing.lookups == 0 {
            let why = match dialing.failed {
                None => "no such host",
                Some(ErrorKind::ConnectionRefused) => REFUSED,
                Some(ErrorKind::TimedOut) => "timeout",
                Some(_) => "unreachable",
            };
            self.note_unreachable(peer, why);
            self.drop_link(peer);
        }
    }

    /// Checks whether an attempt has succeeded or failed.
    pub(super) fn look_if_connected(&mut self, peer: PeerId) {
        let Some(link) = self.links.get_mut(&peer) else { return };
        let dialing = &mut link.dialing;
        let failed = &mut dialing.failed;
        dialing.tries.retain(|(_, socket)| match state_of(socket) {
            State::Failed(why) => {
                *failed = Some(why);
                false
            }
            _ => true,
        });
        let there = dialing.tries.iter().position(|(_, socket)| state_of(socket) == State::There);
        let Some(at) = there else { return self.try_on(peer) };
        let (address, socket) = dialing.tries.swap_remove(at);
        // This closes the other attempts.
        let dialed = std::mem::take(&mut link.dialing);
        link.stream = Some(Stream::new(socket, self.keepalive));
        link.awaits_writable = true;
        link.address = Some(address);
        link.set_timeout(self.connect_ms);
        let by_tls = self.secure.as_ref().is_some_and(|secure| secure.dials);
        if by_tls || self.sasl.as_ref().is_some_and(|sasl| sasl.dials) {
            link.dialing.names = dialed.names;
        } else {
            self.unreachable.forget(&dialed.names);
        }
        match by_tls {
            true => self.begin_handshake(peer),
            false => self.let_in(peer, None),
        }
    }
}

/// How far an attempt is.
#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    UnderWay,
    There,
    Failed(ErrorKind),
}

fn state_of(socket: &TcpStream) -> State {
    match socket.take_error() {
        Ok(None) => match (socket.peer_addr(), socket.local_addr()) {
            // Dialing a local port without a listener can connect the socket to itself.
            (Ok(there), Ok(here)) if there != here => State::There,
            (Err(e), _) if e.kind() == ErrorKind::NotConnected => State::UnderWay,
            _ => State::Failed(ErrorKind::ConnectionRefused),
        },
        Ok(Some(e)) | Err(e) => State::Failed(e.kind()),
    }
}
