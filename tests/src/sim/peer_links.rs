//! Carries out the effects that open, write to and close connections between simulated servers.

use zk_core::zab::extension::KEEPER_MULTI;
use zk_core::zab::packet::kind;
use zk_core::{Effect, PeerId, PeerPort};

use super::net::{DialAttempt, SimEndpoint, SimPacket};
use super::{SimFault, SimServer, SimWorld, planted};

/// How long each connection request waits for an answer, in ms. The sum is the default
/// `cnxTimeout`.
const DIAL_WAITS_MS: [i64; 3] = [1_000, 2_000, 2_000];

/// The location of the opcode in a REQUEST packet.
const REQUEST_OP: std::ops::Range<usize> = 28..32;

impl SimWorld {
    /// Counts the multis with ClickHouse Keeper's operations that a learner forwards.
    fn count_keeper_multis(&mut self, bytes: &[u8]) {
        if !self.plan.keeper_features {
            return;
        }
        for (kind, packet) in planted::split(bytes).0 {
            if kind == kind::REQUEST
                && packet.get(REQUEST_OP) == Some(&KEEPER_MULTI.0.to_be_bytes())
            {
                self.counts.count("forwarded Keeper multi");
            }
        }
    }

    pub(super) fn carry_out_on_net(&mut self, server: usize, effect: &Effect, bytes: &[u8]) {
        if self.pass_to_copy(server, effect, bytes) {
            return;
        }
        let boot = self.servers[server].boots;
        let end = |peer: PeerId| SimEndpoint { server, boot, peer };
        match effect {
            Effect::Dial { peer, addresses, port } => self.dial(end(*peer), addresses, *port),
            Effect::SendPeer { peer, bytes: range } => {
                let from = end(*peer);
                let Some(other) = self.net.links.get(&from).copied() else { return };
                self.i31_strangers_hear_nothing(from, other, &bytes[range.clone()]);
                let port = self.net.ports[&from];
                let SimServer { disk, serving, .. } = &self.servers[server];
                let sent = planted::in_sent(&bytes[range.clone()], *serving, disk);
                let result = self.monitor.on_sent(from, other, port, &sent, disk);
                self.require(result);

                let received = planted::in_received(&sent);
                if port == PeerPort::Quorum {
                    self.count_keeper_multis(&received);
                }
                let mut rest = &received[..];
                // Split the bytes at arbitrary points, as TCP may.
                while !rest.is_empty() {
                    let whole = rest.len() == 1 || !self.rng.one_in(8);
                    let count = if whole { rest.len() } else { 1 + self.rng.below(rest.len() - 1) };
                    let (now, later) = rest.split_at(count);
                    let packet = SimPacket::Bytes(now.to_vec());
                    self.net.send(&mut self.rng, self.now_ms, true, other, packet);
                    rest = later;
                }
                let breaks = self.plan.faults.contains(&SimFault::CrashInSnap)
                    && self.now_ms < self.faults_end_ms;
                if breaks && self.monitor.sends_database(&other) && self.rng.one_in(5) {
                    self.counts.count(SimFault::CrashInSnap.name());
                    self.servers[server].effects_until_crash = Some(self.rng.below(3));
                }
                // The remote host resets a connection that it no longer knows.
                if !self.net.links.contains_key(&other) && self.net.can_reach(server, other.server)
                {
                    self.net.send(&mut self.rng, self.now_ms, true, from, SimPacket::RemoteClosed);
                }
                // Only the accepting side sends databases, and only those need this event.
                if port == PeerPort::Quorum && peer.0 >= PeerId::ACCEPTED {
                    self.net.drained(self.now_ms, from);
                }
            }
            Effect::ClosePeer { peer } => {
                let from = end(*peer);
                self.net.dialing.remove(&from);
                if let Some(other) = self.net.links.get(&from).copied() {
                    self.net.forget(from);
                    self.net.send(&mut self.rng, self.now_ms, true, other, SimPacket::RemoteClosed);
                }
            }
            other => unreachable!("{other:?} is not a network effect"),
        }
    }

    fn dial(&mut self, from: SimEndpoint, addresses: &[(String, u16)], port: PeerPort) {
        let Some(server) = self.resolve(from.server, addresses) else {
            self.net.send(&mut self.rng, self.now_ms, false, from, SimPacket::Closed);
            return;
        };
        self.net.dialing.insert(from);
        self.try_dial(from, DialAttempt { server, port, retries: 0 });
    }

    pub(super) fn try_dial(&mut self, from: SimEndpoint, attempt: DialAttempt) {
        let DialAttempt { server: to, port, retries } = attempt;
        let now_ms = self.now_ms;
        if !self.net.dialing.remove(&from) {
            return;
        }
        let Some(wait_ms) = DIAL_WAITS_MS.get(retries) else {
            self.net.schedule(now_ms, from, SimPacket::Closed);
            return;
        };
        if !self.net.answers_dial(from.server, to, port) {
            self.net.dialing.insert(from);
            let retry = SimPacket::Redial(DialAttempt { retries: retries + 1, ..attempt });
            self.net.schedule(now_ms + wait_ms, from, retry);
            return;
        }

        if self.servers[to].replica.is_none() || self.servers[to].is_standalone {
            self.net.send(&mut self.rng, now_ms, false, from, SimPacket::Closed);
            return;
        }
        let other = self.net.connect(from, to, self.servers[to].boots, port);
        self.monitor.on_dial(from, other, port);
        self.net.send(&mut self.rng, now_ms, true, other, SimPacket::Accepted(port));
        self.net.send(&mut self.rng, now_ms, true, from, SimPacket::Connected);
    }
}
