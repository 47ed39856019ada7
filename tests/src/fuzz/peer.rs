//! A fuzz target for traffic from other servers on election and quorum connections.
//!
//! The first input byte selects one of three servers, and the rest encodes a sequence of events for
//! it. The seed inputs are recordings from a working ensemble. The network and the clock are
//! simulated, and disk operations complete immediately.

use std::collections::{BTreeSet, HashMap, VecDeque};
use std::net::{IpAddr, Ipv4Addr};

use zk_core::{
    Config, ConnId, Effect, Effects, EmptyDiskPolicy, EnsembleConfig, EnsembleMembership, Event,
    Now, PeerId, PeerPort, Replica,
};
use zk_wire::Op;
use zk_wire::header::RequestHeader;

use super::seeds;
use crate::record;
use crate::sim::disk::SimDisk;

const SERVER_COUNT: usize = 3;
/// The limit on disk operations after one event. Reaching it indicates an infinite loop.
const DISK_OPERATIONS_MAX: usize = 1000;
/// The lowest number that refers to an outgoing connection in the input.
const FIRST_DIALED: u8 = 128;

/// The unit in which tick events advance the clock.
const TICK_MS: i64 = 50;

const ACCEPT_ELECTION: u8 = 0;
const ACCEPT_QUORUM: u8 = 1;
const CONNECTED: u8 = 2;
const BYTES: u8 = 3;
const CLOSED: u8 = 4;
const TICK: u8 = 5;
const CLIENT: u8 = 6;
const KINDS: u8 = 7;

/// A network operation that a server has requested.
enum NetworkAction {
    Dial(PeerId, usize, PeerPort),
    Send(PeerId, Vec<u8>),
    Close(PeerId),
}

/// A replica with a simulated disk.
struct FuzzedServer {
    config: Config,
    replica: Replica,
    disk: SimDisk,
    now: Now,
    serving: bool,
    clients: BTreeSet<u32>,
    closing: Vec<u32>,
    out: Vec<NetworkAction>,
}

impl FuzzedServer {
    fn new(number: usize) -> FuzzedServer {
        let lines =
            Vec::from_iter((0..SERVER_COUNT).map(|server| crate::sim::server_line(server, false)));
        let config = Config {
            session_tag: number as u8,
            tick_ms: 1000,
            session_timeout_min_ms: 2_000,
            session_timeout_max_ms: 20_000,
            ensemble: Some(EnsembleConfig {
                me: number as i64,
                members: EnsembleMembership::parse(&lines.join("\n")).expect("invalid membership"),
                proposed: None,
                init_ticks: 10,
                sync_ticks: 5,
                settle_ms: 25,
                stored_membership: None,
                provenance: Default::default(),
                ensemble_id: Default::default(),
                startup_nonce: 1,
                is_list_shared: false,
                empty_disk: EmptyDiskPolicy::Votes,
            }),
            ..Config::default()
        };

        let now = Now { mono_ms: 1_000, wall_ms: 1_700_000_000_000 };
        let disk = SimDisk::new(1);
        let recovered = disk.load(&config).expect("cannot load an empty disk");
        let replica = Replica::new(config.clone(), recovered, now);
        let mut server = FuzzedServer {
            config,
            replica,
            disk,
            now,
            serving: false,
            clients: BTreeSet::new(),
            closing: Vec::new(),
            out: Vec::new(),
        };
        server.handle(Event::Tick);
        server
    }

    /// Delivers an event and completes all disk operations that result from it.
    fn handle(&mut self, event: Event<'_>) {
        self.step(event);
        for _ in 0..DISK_OPERATIONS_MAX {
            if self.disk.wants_sync() {
                self.disk.sync(0);
            }
            for number in std::mem::take(&mut self.closing) {
                self.clients.remove(&number);
                self.step(Event::ClientClosed { conn: ConnId(number) });
            }
            match self.disk.finish(&self.config) {
                Some(done) => done.deliver(|event| self.step(event)),
                None if self.replica.has_snapshot_slices() => {
                    self.step(Event::SnapshotSlice { bytes_max: 10_000 });
                }
                None => return,
            }
        }
        panic!("the replica keeps requesting disk operations");
    }

    fn step(&mut self, event: Event<'_>) {
        let mut effects = Effects::new();
        self.replica.step(self.now, event, &mut effects);
        let bytes = &effects.bytes;
        for effect in &effects.list {
            if self.disk.carry_out_at_once(effect, bytes) {
                continue;
            }
            match effect {
                Effect::Dial { peer, addresses, port } => {
                    let host = addresses.first().map_or("", |(host, _)| host);
                    let to = host.strip_prefix("host").and_then(|number| number.parse().ok());
                    self.out.push(NetworkAction::Dial(*peer, to.unwrap_or(0), *port));
                }
                Effect::SendPeer { peer, bytes: range } => {
                    self.out.push(NetworkAction::Send(*peer, bytes[range.clone()].to_vec()));
                }
                Effect::ClosePeer { peer } => self.out.push(NetworkAction::Close(*peer)),
                Effect::SetServing { on } => self.serving = *on,
                Effect::Close { conn } => self.closing.push(conn.0),
                _ => {}
            }
        }
    }

    fn tick(&mut self, ms: i64) {
        self.now.mono_ms += ms;
        self.now.wall_ms += ms;
        self.handle(Event::Tick);
    }

    /// Delivers a frame from a client, opening the client's connection first if necessary.
    fn client(&mut self, number: u32, frame: &[u8]) {
        let conn = ConnId(number);
        if self.clients.insert(number) {
            self.handle(Event::ClientOpened {
                conn,
                peer: IpAddr::V4(Ipv4Addr::LOCALHOST),
                certificate: None,
            });
        }
        self.handle(Event::ClientRequest { conn, frame });
    }
}

/// Checks that a server survives any sequence of events, stops serving once all peers have
/// disconnected, and leaves data that can be loaded.
pub fn peer_stream(input: &[u8]) {
    let Some((me, rest)) = input.split_first() else { return };
    let mut server = FuzzedServer::new(1 + usize::from(*me) % SERVER_COUNT);
    for peer in replay(&mut server, rest) {
        server.handle(Event::PeerClosed { peer });
    }
    for _ in 0..30 {
        server.tick(1_000);
    }
    assert!(!server.serving, "the server is still serving without a quorum");
    server.disk.load(&server.config).expect("cannot load the durable data");
}

/// Replays the encoded events, skipping any that are impossible in the current state. Returns the
/// connections that are still open.
fn replay(server: &mut FuzzedServer, mut rest: &[u8]) -> BTreeSet<PeerId> {
    let mut open = BTreeSet::new();
    let mut used = BTreeSet::new();
    let mut dialed = Vec::new();
    apply_network_effects(server, &mut dialed, &mut open);
    while let Some(([kind, conn, high, low], tail)) = rest.split_first_chunk::<4>() {
        let length = usize::from(u16::from_be_bytes([*high, *low]));
        let (bytes, tail) = tail.split_at(length.min(tail.len()));
        rest = tail;

        let peer = match conn.checked_sub(FIRST_DIALED) {
            Some(index) => dialed.get(usize::from(index)).copied(),
            None => Some(PeerId(PeerId::ACCEPTED + u64::from(*conn))),
        };
        let Some(peer) = peer else { continue };
        let accepted = *conn < FIRST_DIALED;
        match kind % KINDS {
            kind @ (ACCEPT_ELECTION | ACCEPT_QUORUM) if accepted && used.insert(peer) => {
                let port =
                    if kind == ACCEPT_ELECTION { PeerPort::Election } else { PeerPort::Quorum };
                open.insert(peer);
                server.handle(Event::PeerAccepted { peer, port });
            }
            CONNECTED if !accepted && used.insert(peer) => {
                open.insert(peer);
                server.handle(Event::PeerConnected { peer });
            }
            BYTES if open.contains(&peer) => server.handle(Event::PeerBytes { peer, bytes }),
            CLOSED if open.remove(&peer) || (!accepted && used.insert(peer)) => {
                server.handle(Event::PeerClosed { peer });
            }
            TICK => server.tick(i64::from(*conn) * TICK_MS),
            CLIENT if server.serving => server.client(u32::from(*conn), bytes),
            _ => {}
        }
        apply_network_effects(server, &mut dialed, &mut open);
    }
    open
}

/// Handles the server's network effects. Every peer accepts its bytes at once.
fn apply_network_effects(
    server: &mut FuzzedServer,
    dialed: &mut Vec<PeerId>,
    open: &mut BTreeSet<PeerId>,
) {
    while !server.out.is_empty() {
        for action in std::mem::take(&mut server.out) {
            match action {
                NetworkAction::Dial(peer, ..) => dialed.push(peer),
                NetworkAction::Close(peer) => {
                    open.remove(&peer);
                }
                NetworkAction::Send(peer, _)
                    if open.contains(&peer) && peer.0 >= PeerId::ACCEPTED =>
                {
                    server.handle(Event::PeerDrained { peer });
                }
                NetworkAction::Send(..) => {}
            }
        }
    }
}

/// A network of three servers that records the events of one server as a fuzz input.
struct RecordingNetwork {
    servers: Vec<Option<FuzzedServer>>,
    /// Maps each connection endpoint to the opposite endpoint.
    links: HashMap<(usize, PeerId), (usize, PeerId)>,
    accepted: u64,
    queue: VecDeque<(usize, u8, PeerId, Vec<u8>)>,
    me: usize,
    dialed: Vec<PeerId>,
    accepted_peers: Vec<PeerId>,
    input: Vec<u8>,
}

impl RecordingNetwork {
    fn record_event(&mut self, kind: u8, conn: u8, bytes: &[u8]) {
        let length = bytes.len().min(usize::from(u16::MAX));
        self.input.extend_from_slice(&[kind, conn]);
        self.input.extend_from_slice(&(length as u16).to_be_bytes());
        self.input.extend_from_slice(&bytes[..length]);
    }

    /// Returns the number that identifies a connection in the recording, assigning one if
    /// necessary.
    fn connection_number(&mut self, peer: PeerId) -> u8 {
        let (list, base) = if peer.0 >= PeerId::ACCEPTED {
            (&mut self.accepted_peers, 0)
        } else {
            (&mut self.dialed, FIRST_DIALED)
        };
        let index = list.iter().position(|known| *known == peer).unwrap_or_else(|| {
            list.push(peer);
            list.len() - 1
        });
        base + u8::try_from(index).expect("too many connections in the recording")
    }

    fn deliver(&mut self, to: usize, kind: u8, peer: PeerId, bytes: &[u8]) {
        let recorded_number = if to == self.me { Some(self.connection_number(peer)) } else { None };
        let Some(server) = &mut self.servers[to] else { return };
        match kind {
            ACCEPT_ELECTION => {
                server.handle(Event::PeerAccepted { peer, port: PeerPort::Election })
            }
            ACCEPT_QUORUM => server.handle(Event::PeerAccepted { peer, port: PeerPort::Quorum }),
            CONNECTED => server.handle(Event::PeerConnected { peer }),
            BYTES => server.handle(Event::PeerBytes { peer, bytes }),
            _ => server.handle(Event::PeerClosed { peer }),
        }
        if let Some(connection_number) = recorded_number {
            self.record_event(kind, connection_number, bytes);
        }
        self.flush_effects(to);
    }

    fn flush_effects(&mut self, from: usize) {
        while let Some(server) = self.servers[from].as_mut().filter(|server| !server.out.is_empty())
        {
            for action in std::mem::take(&mut server.out) {
                self.apply_effect(from, action);
            }
        }
    }

    fn apply_effect(&mut self, from: usize, action: NetworkAction) {
        match action {
            NetworkAction::Dial(peer, number, port) => {
                if from == self.me {
                    self.connection_number(peer);
                }
                let to = number.wrapping_sub(1);
                if self.servers.get(to).is_none_or(Option::is_none) {
                    self.queue.push_back((from, CLOSED, peer, Vec::new()));
                    return;
                }

                self.accepted += 1;
                let other = PeerId(PeerId::ACCEPTED + self.accepted);
                self.links.insert((from, peer), (to, other));
                self.links.insert((to, other), (from, peer));
                let accept =
                    if port == PeerPort::Election { ACCEPT_ELECTION } else { ACCEPT_QUORUM };
                self.queue.push_back((to, accept, other, Vec::new()));
                self.queue.push_back((from, CONNECTED, peer, Vec::new()));
            }
            NetworkAction::Send(peer, bytes) => {
                let Some((to, other)) = self.links.get(&(from, peer)).copied() else { return };
                self.queue.push_back((to, BYTES, other, bytes));
                let server = self.servers[from].as_mut().expect("the sender should be running");
                if peer.0 >= PeerId::ACCEPTED {
                    server.handle(Event::PeerDrained { peer });
                }
            }
            NetworkAction::Close(peer) => {
                if let Some((to, other)) = self.links.remove(&(from, peer)) {
                    self.links.remove(&(to, other));
                    self.queue.push_back((to, CLOSED, other, Vec::new()));
                }
            }
        }
    }

    /// Runs the servers for `ms` milliseconds of simulated time.
    fn advance(&mut self, ms: usize) {
        for _ in 0..ms / TICK_MS as usize {
            while let Some((to, kind, peer, bytes)) = self.queue.pop_front() {
                self.deliver(to, kind, peer, &bytes);
            }
            for index in 0..SERVER_COUNT {
                if let Some(server) = &mut self.servers[index] {
                    server.tick(TICK_MS);
                    self.flush_effects(index);
                }
            }
            self.record_event(TICK, 1, &[]);
        }
    }

    fn client(&mut self, index: usize, frames: &[Vec<u8>]) {
        for frame in frames {
            let Some(server) = &mut self.servers[index] else { return };
            server.client(0, frame);
            self.flush_effects(index);
            if index == self.me {
                self.record_event(CLIENT, 0, frame);
            }
            self.advance(100);
        }
    }
}

/// Returns the frames of a client that opens a session and performs a few writes.
fn frames() -> Vec<Vec<u8>> {
    let requests = [
        (Op::CREATE, record::create("/a", b"data", 0)),
        (Op::CREATE2, record::create("/e", b"", 3)),
        (Op::SET_DATA, record::set_data("/a", Some(b"more"), 0)),
        (Op::SYNC, record::path("/")),
    ];
    let mut frames = vec![seeds::handshake(Some(false))];
    for (xid, (op, record)) in (1..).zip(requests) {
        let mut body = Vec::new();
        RequestHeader { xid, op }.encode(&mut body);
        body.extend_from_slice(&record);
        frames.push(body);
    }
    frames
}

/// Records the events of server `me` while two servers elect a leader, clients write, and the third
/// server joins late.
fn record_scenario(me: usize) -> Vec<u8> {
    let mut network = RecordingNetwork {
        servers: (1..=SERVER_COUNT)
            .map(|number| (number != 1).then(|| FuzzedServer::new(number)))
            .collect(),
        links: HashMap::new(),
        accepted: 0,
        queue: VecDeque::new(),
        me,
        dialed: Vec::new(),
        accepted_peers: Vec::new(),
        input: vec![me as u8],
    };

    for index in 0..SERVER_COUNT {
        network.flush_effects(index);
    }
    network.advance(500);
    network.client(2, &frames());
    network.client(1, &frames());
    if me != 0 {
        network.servers[0] = Some(FuzzedServer::new(1));
        network.flush_effects(0);
    }
    network.advance(2_000);
    network.client(1, &frames()[..2]);
    assert!(
        network.servers[2].as_ref().is_some_and(|server| server.serving),
        "two servers should form a quorum"
    );
    network.input
}

/// Returns one recording from a follower and one from the leader.
pub fn corpus() -> Vec<Vec<u8>> {
    vec![record_scenario(1), record_scenario(2)]
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Goal: replaying a recording makes the server lead or follow again, so that mutations reach
    /// the later phases of the protocol.
    #[test]
    fn replaying_a_recording_makes_the_server_serve_again() {
        for input in corpus() {
            let mut server = FuzzedServer::new(1 + usize::from(input[0]));
            replay(&mut server, &input[1..]);
            assert!(server.serving, "server {} is not serving clients", input[0] + 1);
            assert!(
                server.disk.durable_log().len() >= 7,
                "the clients' writes are missing from the log"
            );
        }
    }
}
