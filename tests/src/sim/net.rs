//! Simulates network connections, packet delays and partitions.
//!
//! Packets are ordered within a connection but not across connections. A partition silently blocks
//! data, closes and refusals. As with TCP, blocked packets arrive late if the partition heals while
//! the connection still exists.

use std::collections::{BTreeMap, BTreeSet};

use zk_core::{PeerId, PeerPort};

use crate::rng::Rng;

/// One endpoint of a peer or client connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SimEndpoint {
    pub server: usize,
    pub boot: u64,
    pub peer: PeerId,
}

/// A packet in flight.
#[derive(Clone, Debug)]
pub enum SimPacket {
    Accepted(PeerPort),
    Connected,
    Bytes(Vec<u8>),
    Drained,
    /// The local kernel reports that the connection has failed.
    Closed,
    /// The remote host closes or resets the connection. A partition blocks this packet.
    RemoteClosed,
    /// The kernel repeats a connection request that got no answer.
    Redial(DialAttempt),
    ToServer(u32, Vec<u8>),
    Gone(u32),
    /// The server is not reading from a client connection because of backpressure.
    Unread(u32),
    ToClient(usize, u32, Vec<u8>),
    ClientClosed(usize, u32),
}

/// A connection request in progress.
#[derive(Clone, Copy, Debug)]
pub struct DialAttempt {
    pub server: usize,
    pub port: PeerPort,
    /// The number of earlier requests that got no answer.
    pub retries: usize,
}

/// The state of the simulated network.
#[derive(Debug)]
pub struct SimNetwork {
    /// The packets in flight and their receivers, keyed by arrival time and sequence number.
    in_flight: BTreeMap<(i64, u64), (SimEndpoint, SimPacket)>,
    order: u64,
    pub links: BTreeMap<SimEndpoint, SimEndpoint>,
    /// The destination port of each connection, stored under both endpoints.
    pub ports: BTreeMap<SimEndpoint, PeerPort>,
    /// The arrival time of the latest packet for each endpoint, which keeps streams in order.
    last_arrival_ms: BTreeMap<SimEndpoint, i64>,
    /// Blocked directions: (sender, receiver).
    pub cut: BTreeSet<(usize, usize)>,
    /// Ports behind a firewall that drops connection requests. Established connections keep
    /// working.
    pub firewalled: Vec<(usize, PeerPort)>,
    /// Hosts without power. They do not even refuse connections.
    pub powered_off: BTreeSet<usize>,
    /// Packets that wait for a partition to heal or for a host to boot, by receiver.
    blocked: BTreeMap<SimEndpoint, Vec<SimPacket>>,
    /// The endpoints whose connection request has not been answered yet.
    pub dialing: BTreeSet<SimEndpoint>,
    /// The endpoints that have lost data and can no longer receive anything from their peer.
    pub deaf: BTreeSet<SimEndpoint>,
    /// The endpoints with a pending `Drained` notification.
    draining: BTreeSet<SimEndpoint>,
    /// The time until that notification arrives, which sets the speed of a snapshot transfer.
    pub drain_delay_ms: i64,
    next_accepted: u64,
    late_one_in: usize,
}

impl SimNetwork {
    /// Creates a network in which one in `late_one_in` packets is delayed.
    pub fn new(late_one_in: usize) -> SimNetwork {
        SimNetwork {
            in_flight: BTreeMap::new(),
            order: 0,
            links: BTreeMap::new(),
            ports: BTreeMap::new(),
            last_arrival_ms: BTreeMap::new(),
            cut: BTreeSet::new(),
            firewalled: Vec::new(),
            powered_off: BTreeSet::new(),
            blocked: BTreeMap::new(),
            dialing: BTreeSet::new(),
            deaf: BTreeSet::new(),
            draining: BTreeSet::new(),
            drain_delay_ms: 1,
            next_accepted: PeerId::ACCEPTED,
            late_one_in,
        }
    }

    /// Returns when the next packet arrives, or `i64::MAX` if none is in flight.
    pub fn next_ms(&self) -> i64 {
        self.in_flight.first_key_value().map_or(i64::MAX, |((arrival_ms, _), _)| *arrival_ms)
    }

    /// Removes and returns the next packet that is due by `now_ms`.
    pub fn pop(&mut self, now_ms: i64) -> Option<(SimEndpoint, SimPacket)> {
        let entry = self.in_flight.first_entry()?;
        if entry.key().0 > now_ms {
            return None;
        }
        let (to, packet) = entry.remove();
        if matches!(packet, SimPacket::Drained) {
            self.draining.remove(&to);
        }
        Some((to, packet))
    }

    /// Sends a packet; if `streamed`, it arrives after earlier packets to the same end.
    pub fn send(
        &mut self,
        rng: &mut Rng,
        now_ms: i64,
        streamed: bool,
        to: SimEndpoint,
        packet: SimPacket,
    ) {
        let late = rng.one_in(self.late_one_in);
        let mut arrival_ms = now_ms + 1 + if late { rng.below(80) } else { rng.below(3) } as i64;
        if streamed {
            let last = self.last_arrival_ms.entry(to).or_insert(0);
            arrival_ms = arrival_ms.max(*last);
            *last = arrival_ms;
        }
        self.schedule(arrival_ms, to, packet);
    }

    /// Delays all further stream packets for an endpoint until at least `until_ms`.
    pub fn delay_stream(&mut self, to: SimEndpoint, until_ms: i64) {
        let last = self.last_arrival_ms.entry(to).or_insert(0);
        *last = until_ms.max(*last);
    }

    /// Schedules a packet to arrive at an exact time.
    pub fn schedule(&mut self, arrival_ms: i64, to: SimEndpoint, packet: SimPacket) {
        self.order += 1;
        self.in_flight.insert((arrival_ms, self.order), (to, packet));
    }

    /// Notifies an endpoint that all of its output has been sent.
    pub fn drained(&mut self, now_ms: i64, to: SimEndpoint) {
        if self.draining.insert(to) {
            self.schedule(now_ms + self.drain_delay_ms, to, SimPacket::Drained);
        }
    }

    /// Returns whether packets from `from` can reach `to`.
    pub fn can_reach(&self, from: usize, to: usize) -> bool {
        !self.cut.contains(&(from, to))
    }

    /// Returns whether a connection request from `from` gets an answer, which may be a refusal.
    pub fn answers_dial(&self, from: usize, to: usize, port: PeerPort) -> bool {
        self.can_reach(from, to)
            && self.can_reach(to, from)
            && !self.powered_off.contains(&to)
            && !self.firewalled.contains(&(to, port))
    }

    /// Returns a packet for a server's connection if it arrives now, and otherwise keeps it for
    /// later.
    pub fn pass_or_block(&mut self, to: SimEndpoint, packet: SimPacket) -> Option<SimPacket> {
        if !matches!(packet, SimPacket::Bytes(_) | SimPacket::RemoteClosed) {
            return Some(packet);
        }
        let from = self.links.get(&to)?.server;
        if self.deaf.contains(&to) {
            return None;
        }
        let needs_host =
            matches!(packet, SimPacket::RemoteClosed) && self.powered_off.contains(&from);
        if self.can_reach(from, to.server) && !needs_host && !self.blocked.contains_key(&to) {
            return Some(packet);
        }
        self.blocked.entry(to).or_default().push(packet);
        None
    }

    /// Removes the blocked packets for retransmission, in their original order.
    pub fn take_blocked(&mut self) -> Vec<(SimEndpoint, SimPacket)> {
        let blocked = std::mem::take(&mut self.blocked).into_iter();
        blocked
            .flat_map(|(to, packets)| packets.into_iter().map(move |packet| (to, packet)))
            .collect()
    }

    /// Opens a connection and returns the accepting endpoint.
    pub fn connect(
        &mut self,
        from: SimEndpoint,
        to: usize,
        boot: u64,
        port: PeerPort,
    ) -> SimEndpoint {
        self.next_accepted += 1;
        let other = SimEndpoint { server: to, boot, peer: PeerId(self.next_accepted) };
        self.links.insert(from, other);
        self.links.insert(other, from);
        self.ports.insert(from, port);
        self.ports.insert(other, port);
        other
    }

    /// Returns the local and remote endpoints of all connections of a server process.
    pub fn links_of(&self, server: usize, boot: u64) -> Vec<(SimEndpoint, SimEndpoint)> {
        let ends = self.links.iter();
        let ends = ends.filter(|(end, _)| end.server == server && end.boot == boot);
        ends.map(|(end, other)| (*end, *other)).collect()
    }

    /// Removes the state of a closed endpoint.
    pub fn forget(&mut self, end: SimEndpoint) {
        self.links.remove(&end);
        self.ports.remove(&end);
        self.deaf.remove(&end);
        self.blocked.remove(&end);
        self.last_arrival_ms.remove(&end);
    }
}
