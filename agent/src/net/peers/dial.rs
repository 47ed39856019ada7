//! Connects to a peer by trying all of its addresses in parallel and using the first that answers.
//!
//! A peer may be reachable over several networks. Any of them can be down and DNS can be slow, so
//! no attempt waits for another. Host names are resolved again for each connection. If a lookup is
//! slow, the host's last known addresses are tried as well.

use std::io::{self, ErrorKind};
use std::net::SocketAddr;

use log::Level;
use mio::Interest;
use mio::net::TcpStream;
use zk_core::{PeerId, PeerPort};

use super::link::{DialState, LinkPhase, PeerLink};
use super::unreachable::DialFailure;
use super::{LookupPurpose, PeerConnections, token_of};
use crate::log_events::PEER_NOT_REACHED;
use crate::net::stream::SocketStream;
use crate::net::{resolver, socket_activation};
use crate::sys::clock;

/// The maximum number of addresses tried at the same time. The others wait until an attempt fails.
const ATTEMPTS_MAX: usize = 8;
/// The outage duration after which a warning is logged. Until then, the peer may just be
/// restarting.
const OUTAGE_WARNING_MS: i64 = 5_000;
/// How long to wait for a lookup before trying the last known addresses. They are not tried
/// immediately because they may now belong to another host.
pub(super) const SLOW_LOOKUP_MS: i64 = 300;

/// The DNS state of a host that this server has dialed.
#[derive(Debug, Default)]
pub(super) struct DialedHost {
    /// Whether a lookup is running. All dials share it, so a slow name server causes no backlog.
    pub is_resolving: bool,
    /// The result of the last successful lookup.
    pub addresses: Vec<SocketAddr>,
}

impl DialState {
    fn add(&mut self, addresses: &[SocketAddr], port: u16) {
        for mut address in addresses.iter().copied() {
            address.set_port(port);
            if !self.seen.contains(&address) {
                self.seen.push(address);
                self.untried.push_back(address);
            }
        }
    }
}

impl PeerConnections {
    /// Connects to a server over whichever of its addresses answers first.
    pub fn dial(&mut self, peer: PeerId, names: Vec<(String, u16)>, port: PeerPort, now_ms: i64) {
        let due_ms = now_ms + self.connect_ms;
        self.links.insert(peer, PeerLink::dialed(port, due_ms));
        self.wake_by(due_ms);

        let mut dialing = DialState { names: names.clone(), ..DialState::default() };
        for name in names {
            if let Some(address) = resolver::parse_literal(&name) {
                dialing.add(&[address], name.1);
            } else {
                match self.resolve(&name.0) {
                    Ok(()) => dialing.lookups.push(name),
                    Err(error) => log::error!("peers: resolver_failed error={error}"),
                }
            }
        }

        if !dialing.lookups.is_empty() {
            dialing.fallback_ms = Some(now_ms + SLOW_LOOKUP_MS);
            self.wake_by(now_ms + SLOW_LOOKUP_MS);
        }
        if let Some(link) = self.links.get_mut(&peer) {
            link.dialing = dialing;
        }
        self.start_attempts(peer);
    }

    /// Returns the error from the last attempt to connect to this address, if it failed.
    pub fn last_dial_failure(&self, endpoint: &(String, u16)) -> Option<&DialFailure> {
        self.unreachable.last_failure(endpoint)
    }

    /// Like [`Self::last_dial_failure`], but only while this server is still trying the address.
    pub fn recent_dial_failure(
        &self,
        endpoint: &(String, u16),
        now_ms: i64,
    ) -> Option<&DialFailure> {
        self.unreachable.recent_failure(endpoint, now_ms)
    }

    /// Records and logs a failed dial.
    pub(super) fn record_dial_failure(&mut self, peer: PeerId, failure: &DialFailure) {
        let Some(link) = self.links.get(&peer) else { return };
        let now_ms = clock::now().mono_ms;
        for endpoint in &link.dialing.names {
            if let Some(outage_ms) = self.unreachable.record(endpoint, failure, now_ms) {
                let (host, port_number) = endpoint;
                let port = socket_activation::port_name(link.port);
                let level = if outage_ms < OUTAGE_WARNING_MS { Level::Info } else { Level::Warn };
                log::log!(
                    level,
                    "{PEER_NOT_REACHED} port={port} address={host}:{port_number} \
                     reason=\"{failure}\" for_s={}",
                    outage_ms / 1000
                );
            }
        }
    }

    fn resolve(&mut self, host: &str) -> io::Result<()> {
        let known = self.dialed_hosts.entry(host.to_owned()).or_default();
        if !known.is_resolving {
            self.resolver
                .start_lookup(LookupPurpose::Peer(host.to_owned()), (host.to_owned(), 0))?;
            known.is_resolving = true;
        }
        Ok(())
    }

    fn dials_with_lookups(&self) -> Vec<PeerId> {
        let is_waiting =
            |link: &PeerLink| link.phase == LinkPhase::Dialing && !link.dialing.lookups.is_empty();
        self.links.iter().filter(|(_, link)| is_waiting(link)).map(|(peer, _)| *peer).collect()
    }

    /// Continues the dials that were waiting for this host's addresses.
    pub(super) fn on_resolved(&mut self, host: &str, addresses: &[SocketAddr]) {
        let known = self.dialed_hosts.entry(host.to_owned()).or_default();
        known.is_resolving = false;
        if !addresses.is_empty() {
            known.addresses = addresses.to_vec();
        }

        for peer in self.dials_with_lookups() {
            let Some(PeerLink { dialing, .. }) = self.links.get_mut(&peer) else { continue };
            for (name, port) in std::mem::take(&mut dialing.lookups) {
                if name == host {
                    if addresses.is_empty() {
                        log::debug!("peers: no_address host={host} peer={peer}");
                    }
                    dialing.add(addresses, port);
                } else {
                    dialing.lookups.push((name, port));
                }
            }
            self.start_attempts(peer);
        }
    }

    /// Tries the last known addresses for each dial whose lookup is taking too long.
    pub(super) fn bypass_slow_lookups(&mut self, now_ms: i64) {
        for peer in self.dials_with_lookups() {
            let Some(PeerLink { dialing, .. }) = self.links.get_mut(&peer) else { continue };
            let Some(fallback_ms) = dialing.fallback_ms else { continue };
            if now_ms < fallback_ms {
                self.wake_by(fallback_ms);
                continue;
            }
            dialing.fallback_ms = None;
            for (host, port) in dialing.lookups.clone() {
                dialing.add(&self.dialed_hosts[&host].addresses, port);
            }
            self.start_attempts(peer);
        }
    }

    /// Starts as many connection attempts as allowed. The dial fails if there is nothing left to
    /// try.
    fn start_attempts(&mut self, peer: PeerId) {
        let Some(link) = self.links.get_mut(&peer) else { return };
        let dialing = &mut link.dialing;
        while dialing.attempts.len() < ATTEMPTS_MAX
            && let Some(address) = dialing.untried.pop_front()
        {
            let mut socket = match TcpStream::connect(address) {
                Ok(socket) => socket,
                Err(error) => {
                    dialing.failed = Some(error.kind());
                    continue;
                }
            };
            let interests = Interest::READABLE | Interest::WRITABLE;
            // All attempts share one token, so each event requires checking all of them.
            if self.registry.register(&mut socket, token_of(peer), interests).is_ok() {
                dialing.attempts.push((address, socket));
            }
        }

        if dialing.attempts.is_empty() && dialing.lookups.is_empty() {
            let failure =
                dialing.failed.map_or(DialFailure::UnknownHost, DialFailure::from_connect_error);
            self.record_dial_failure(peer, &failure);
            self.drop_link(peer);
        }
    }

    /// Checks whether an attempt has succeeded or failed.
    pub(super) fn check_attempts(&mut self, peer: PeerId) {
        let Some(link) = self.links.get_mut(&peer) else { return };
        let dialing = &mut link.dialing;
        let failed = &mut dialing.failed;
        dialing.attempts.retain(|(_, socket)| match state_of(socket) {
            ConnectAttemptState::Failed(failure) => {
                *failed = Some(failure);
                false
            }
            _ => true,
        });
        let connected = dialing
            .attempts
            .iter()
            .position(|(_, socket)| state_of(socket) == ConnectAttemptState::Connected);
        let Some(index) = connected else {
            self.start_attempts(peer);
            return;
        };

        let (address, socket) = dialing.attempts.swap_remove(index);
        // Dropping the dial state closes the sockets of the other attempts.
        let dialed = std::mem::take(&mut link.dialing);
        link.stream = Some(SocketStream::new(socket, self.keepalive));
        link.awaits_writable = true;
        link.address = Some(address);
        link.set_timeout(self.connect_ms);

        let uses_tls = self.tls.as_ref().is_some_and(|tls| tls.dials);
        if uses_tls || self.sasl.as_ref().is_some_and(|sasl| sasl.dials) {
            link.dialing.names = dialed.names;
        } else {
            self.unreachable.forget(&dialed.names);
        }
        if uses_tls {
            self.begin_handshake(peer);
        } else {
            self.authenticate_or_open(peer, None);
        }
    }
}

/// The state of a nonblocking connection attempt.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ConnectAttemptState {
    InProgress,
    Connected,
    Failed(ErrorKind),
}

fn state_of(socket: &TcpStream) -> ConnectAttemptState {
    match socket.take_error() {
        Ok(None) => match (socket.peer_addr(), socket.local_addr()) {
            // Dialing a local port without a listener can connect the socket to itself.
            (Ok(remote), Ok(local)) if remote != local => ConnectAttemptState::Connected,
            (Err(error), _) if error.kind() == ErrorKind::NotConnected => {
                ConnectAttemptState::InProgress
            }
            _ => ConnectAttemptState::Failed(ErrorKind::ConnectionRefused),
        },
        Ok(Some(error)) | Err(error) => ConnectAttemptState::Failed(error.kind()),
    }
}
