//! The loop's side of the connections to other servers. A standalone server uses none of it.

use zk_core::measures::Sizes;
use zk_core::{Effect, Event, Now};

use crate::admin::ensemble::EnsembleInfo;
use crate::net::{Clients, PeerEvent, Peers};
use crate::server::{Parts, Server};
use crate::service::systemd::Systemd;

/// Other servers are not read while the log lags by this many times the limit for clients. So the
/// ensemble continues while clients wait.
const PEERS_QUEUED_FACTOR: usize = 4;
/// How often in a turn the core may refill a drained connection.
const REFILLS_PER_TURN: usize = 8;

/// What the effects of an ensemble need.
pub(super) struct Ensemble<'a> {
    pub peers: Option<&'a mut Peers>,
    pub info: Option<&'a mut EnsembleInfo>,
    pub systemd: &'a mut Systemd,
    pub clients: &'a mut Clients,
}

impl Ensemble<'_> {
    /// Carries out an effect that only a server of an ensemble has.
    pub fn carry_out(self, effect: Effect, bytes: &[u8], now: Now) {
        let peers = self.peers.expect("only a server with peers has such effects");
        match effect {
            Effect::SendPeer { peer, bytes: range } => peers.send(peer, &bytes[range]),
            Effect::Dial { peer, addresses, port } => {
                peers.dial(peer, addresses, port, now.mono_ms);
            }
            Effect::ClosePeer { peer } => peers.close(peer, now.mono_ms),
            Effect::Serve { on } => {
                log::info!("server: serves={on}");
                self.clients.set_served(on);
                if let Some(info) = self.info {
                    info.since_ms = now.mono_ms;
                    info.proposals = Sizes::default();
                }
                self.systemd.status_is_due();
            }
            other => unreachable!("{other:?} is carried out by the loop"),
        }
    }
}

impl Server {
    fn peers_are_held(&self) -> bool {
        self.parts.disk.queued_bytes() > PEERS_QUEUED_FACTOR * self.log_queued_bytes_max()
    }

    /// Whether a connection to another server needs work now.
    #[inline]
    pub(super) fn peers_have_work(&self) -> bool {
        match &self.parts.peers {
            Some(peers) => peers.has_work(self.now.mono_ms, self.peers_are_held()),
            None => false,
        }
    }

    /// Reads from the other servers, each up to its share of the turn.
    #[inline]
    pub(super) fn serve_peers(&mut self) {
        let Some(peers) = &mut self.parts.peers else { return };
        peers.begin_turn(self.now.mono_ms);
        let held = self.peers_are_held();
        loop {
            let Parts { peers, core, .. } = &mut self.parts;
            let Some(peer_event) = peers.as_mut().and_then(|peers| peers.next(held)) else {
                return;
            };
            let event = match &peer_event {
                PeerEvent::Proven(peer, shown) => {
                    let (subject, names) = (shown.subject.as_str(), &shown.names[..]);
                    Event::PeerProven { peer: *peer, subject, names }
                }
                PeerEvent::Accepted(peer, port) => Event::PeerAccepted { peer: *peer, port: *port },
                PeerEvent::Connected(peer) => Event::PeerConnected { peer: *peer },
                PeerEvent::Bytes(peer, bytes) => Event::PeerBytes { peer: *peer, bytes },
                PeerEvent::Closed(peer) => Event::PeerClosed { peer: *peer },
            };
            self.stepped = self.now;
            core.step(self.now, event, &mut self.effects);
            self.carry_out();
        }
    }

    /// Flushes the connections to other servers, and lets the core refill the drained ones.
    #[inline]
    pub(super) fn flush_peers(&mut self) {
        if self.parts.peers.is_none() {
            return;
        }
        for _ in 0..REFILLS_PER_TURN {
            let Some(peers) = &mut self.parts.peers else { return };
            peers.flush();
            let mut refilled = false;
            while let Some(peer) = self.parts.peers.as_mut().and_then(|peers| peers.pop_drained()) {
                refilled = true;
                self.step(Event::PeerDrained { peer });
            }
            if !refilled {
                return;
            }
        }
    }
}
