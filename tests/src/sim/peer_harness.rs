//! Runs a single server against peers that a test scripts at the byte level. Tests use this for
//! messages from other versions, unusual packet orders, partial messages and unresponsive peers.
//!
//! The server uses a simulated disk without delays, and time advances only on request. The
//! simulator's invariants are not checked here, so each test makes its own assertions.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::rc::Rc;

use zk_core::provenance::RepairPhase;
use zk_core::txn::{Txn, TxnHeader, encode_create};
use zk_core::zab::election::{ElectionState, Vote};
use zk_core::zab::notification;
use zk_core::zab::packet::{self, PROTOCOL, kind};
use zk_core::{Config, Effect, Effects, Event, Now, PeerId, PeerPort, Replica, StoredEpochs};
use zk_wire::{Acl, Op, Writer, Zxid};

use super::disk::{CrashKind, DiskJob, SimDisk};
use super::{SimPlan, config};
use crate::rng::Rng;

/// The type, zxid and data of a quorum packet that the server sent.
pub type SentPacket = (i32, Zxid, Option<Vec<u8>>);

/// A server under test, with the output that it has sent to its scripted peers.
pub struct PeerHarness {
    me: i64,
    config: Config,
    /// The replica, or `None` while the process is stopped.
    pub replica: Option<Replica>,
    pub disk: SimDisk,
    now: Now,
    effects: Effects,
    sent: BTreeMap<PeerId, Vec<u8>>,
    dialed: VecDeque<(PeerId, i64, PeerPort)>,
    closed: BTreeSet<PeerId>,
    next_accepted: u64,
    /// Whether the server is serving clients.
    pub serves: bool,
    /// The messages that the server has logged.
    pub lines: Vec<String>,
}

/// Encodes a transaction that creates a znode, with an optional digest.
pub fn create_txn(zxid: Zxid, path: &str, digest: Option<u64>) -> Vec<u8> {
    let mut out = Vec::new();
    let session = 7;
    let cxid = zxid.counter() as i32;
    let time_ms = 1_700_000_000_000;
    TxnHeader { session, cxid, zxid, time_ms, op: Op::CREATE }.encode(&mut out);
    let mut acl = Vec::new();
    Acl::encode_list(&Acl::open(), &mut acl);
    encode_create(&mut out, Op::CREATE, path, Some(b"x"), &acl, false, 1, -1);
    if let Some(digest) = digest {
        zk_core::txn::encode_digest(&mut out, digest);
    }
    assert!(Txn::decode(&out).is_ok(), "the script encoded an invalid transaction");
    out
}

impl PeerHarness {
    /// Starts server `me` of an ensemble with `count` voters on an empty disk.
    pub fn new(me: i64, count: usize) -> PeerHarness {
        PeerHarness::with_log(me, count, StoredEpochs::default(), &[])
    }

    /// Starts a server like `new`, but with the given epochs and log on its disk.
    pub fn with_log(
        me: i64,
        count: usize,
        epochs: StoredEpochs,
        log: &[(Zxid, Vec<u8>)],
    ) -> PeerHarness {
        let config = config(&SimPlan::quiet(count, 0), me as usize - 1, 1);
        let mut stage = PeerHarness {
            me,
            config,
            replica: None,
            disk: SimDisk::new(1),
            now: Now { mono_ms: 1, wall_ms: 1_700_000_000_000 },
            effects: Effects::new(),
            sent: BTreeMap::new(),
            dialed: VecDeque::new(),
            closed: BTreeSet::new(),
            next_accepted: PeerId::ACCEPTED,
            serves: false,
            lines: Vec::new(),
        };

        for (zxid, txn) in log {
            stage.disk.append(*zxid, Rc::from(&txn[..]));
        }
        stage.disk.sync(0);
        stage.disk.push(0, DiskJob::Epochs(epochs));
        while stage.disk.finish(&stage.config).is_some() {}
        stage.start();
        stage
    }

    /// Returns the server's ID.
    pub fn me(&self) -> i64 {
        self.me
    }

    /// Starts the server from the data on its disk.
    pub fn start(&mut self) {
        let recovered = self.disk.load(&self.config).expect("the data on disk is valid");
        self.replica = Some(Replica::new(self.config.clone(), recovered, self.now));
        self.step(Event::Tick);
    }

    /// Simulates a power loss and starts the server again.
    pub fn restart(&mut self) {
        self.replica = None;
        self.disk
            .crash(CrashKind::Power, &mut Rng::new(1))
            .expect("recovery finds all durable records");
        self.sent.clear();
        self.dialed.clear();
        self.serves = false;
        self.start();
    }

    /// Restarts the server on damaged files, so that it begins a repair.
    pub fn restart_damaged(&mut self) {
        self.disk.is_damaged = true;
        let member = self.config.ensemble.as_mut().expect("there is an ensemble");
        member.provenance.begin_repair(RepairPhase::Waiting, self.now.wall_ms);
        self.restart();
    }

    /// Gives the server one event and carries out its effects.
    pub fn step(&mut self, event: Event<'_>) {
        let replica = self.replica.as_mut().expect("the server is running");
        let mut effects = std::mem::take(&mut self.effects);
        replica.step(self.now, event, &mut effects);
        for effect in &effects.list {
            if !self.disk.carry_out_at_once(effect, &effects.bytes) {
                self.carry_out(effect, &effects.bytes);
            }
        }
        effects.clear();
        self.effects = effects;

        if self.disk.wants_sync() {
            self.disk.sync(0);
        }
        while let Some(done) = self.disk.finish(&self.config) {
            done.deliver(|event| self.step(event));
        }
        while self.replica.as_ref().is_some_and(Replica::has_snapshot_slices) {
            self.step(Event::SnapshotSlice { bytes_max: 1 << 16 });
        }
    }

    fn carry_out(&mut self, effect: &Effect, bytes: &[u8]) {
        match effect {
            Effect::Dial { peer, addresses, port } => {
                let host = addresses.first().and_then(|(host, _)| host.strip_prefix("host"));
                let sid = host
                    .and_then(|number| number.parse().ok())
                    .expect("simulated hosts are named hostN");
                self.dialed.push_back((*peer, sid, *port));
            }
            Effect::SendPeer { peer, bytes: range } => {
                self.sent.entry(*peer).or_default().extend_from_slice(&bytes[range.clone()]);
            }
            Effect::ClosePeer { peer } => {
                self.closed.insert(*peer);
            }
            Effect::SaveProvenance { provenance, .. } => {
                let member = self.config.ensemble.as_mut().expect("there is an ensemble");
                member.provenance = (**provenance).clone();
            }
            Effect::SetServing { on } => self.serves = *on,
            Effect::Log { line, .. } => self.lines.push(line.clone()),
            // This harness has no clients or membership changes.
            _ => {}
        }
    }

    /// Advances the clock by `ms` and fires the server's timers.
    pub fn run_for(&mut self, ms: i64) {
        let until_ms = self.now.mono_ms + ms;
        while self.now.mono_ms < until_ms {
            let due_ms = self.replica.as_ref().expect("the server is running").deadline(self.now);
            let next_ms = due_ms.clamp(self.now.mono_ms + 1, until_ms);
            self.now.wall_ms += next_ms - self.now.mono_ms;
            self.now.mono_ms = next_ms;
            self.step(Event::Tick);
        }
    }

    /// Opens a connection from a peer to one of the server's ports.
    pub fn connect(&mut self, port: PeerPort) -> PeerId {
        self.next_accepted += 1;
        let peer = PeerId(self.next_accepted);
        self.step(Event::PeerAccepted { peer, port });
        peer
    }

    /// Accepts the server's connection to a peer, if it is dialing one.
    pub fn accept_dial(&mut self, sid: i64, port: PeerPort) -> Option<PeerId> {
        let index = self.dialed.iter().position(|call| (call.1, call.2) == (sid, port))?;
        let (peer, ..) = self.dialed.remove(index)?;
        self.step(Event::PeerConnected { peer });
        Some(peer)
    }

    /// Reports to the server that a peer has disconnected or is unreachable.
    pub fn hang_up(&mut self, peer: PeerId) {
        self.step(Event::PeerClosed { peer });
    }

    /// Refuses the server's pending connection attempts to a peer and returns their number.
    pub fn refuse_dials(&mut self, sid: i64) -> usize {
        let (refused, others): (VecDeque<_>, VecDeque<_>) =
            std::mem::take(&mut self.dialed).into_iter().partition(|call| call.1 == sid);
        self.dialed = others;
        let count = refused.len();
        for (peer, ..) in refused {
            self.step(Event::PeerClosed { peer });
        }
        count
    }

    /// Returns whether the server has closed a connection.
    pub fn is_closed(&self, peer: PeerId) -> bool {
        self.closed.contains(&peer)
    }

    /// Sends bytes from a peer to the server, unless the connection is closed.
    pub fn send(&mut self, peer: PeerId, bytes: &[u8]) {
        if !self.is_closed(peer) {
            self.step(Event::PeerBytes { peer, bytes });
        }
    }

    /// Sends a quorum packet from a peer to the server.
    pub fn send_packet(&mut self, peer: PeerId, kind: i32, zxid: Zxid, data: Option<&[u8]>) {
        let mut out = Vec::new();
        packet::put(kind, zxid, data, &mut out);
        self.send(peer, &out);
    }

    /// Takes the bytes that the server has sent to a peer since the last call.
    pub fn bytes_to(&mut self, peer: PeerId) -> Vec<u8> {
        self.sent.remove(&peer).unwrap_or_default()
    }

    /// Takes the packets that the server has sent to a peer. Skips pings and stops after a SNAP.
    pub fn take_packets(&mut self, peer: PeerId) -> Vec<SentPacket> {
        let bytes = self.bytes_to(peer);
        let mut rest = &bytes[..];
        let mut packets = Vec::new();
        while let Ok(Some((decoded, length))) = packet::QuorumPacket::decode_prefix(rest) {
            rest = &rest[length..];
            if decoded.kind != kind::PING {
                packets.push((decoded.kind, decoded.zxid, decoded.data.map(<[u8]>::to_vec)));
            }
            if decoded.kind == kind::SNAP {
                break;
            }
        }
        packets
    }

    /// Takes the packets that the server has sent to a peer, and returns only their types and
    /// zxids.
    pub fn kinds(&mut self, peer: PeerId) -> Vec<(i32, Zxid)> {
        self.take_packets(peer).into_iter().map(|(kind, zxid, _)| (kind, zxid)).collect()
    }

    /// Encodes the first message that a server sends on an election connection.
    pub fn initial(sid: i64) -> Vec<u8> {
        let mut out = Vec::new();
        out.put_long(-65536);
        out.put_long(sid);
        out.put_string(&format!("host{sid}:3888"));
        out
    }

    /// Opens an election connection between a peer and the server.
    ///
    /// # Panics
    /// Panics if the server has the higher ID but has not tried to connect.
    pub fn vote_link(&mut self, sid: i64) -> PeerId {
        if sid > self.me {
            let peer = self.connect(PeerPort::Election);
            self.send(peer, &PeerHarness::initial(sid));
            return peer;
        }
        let call = self.accept_dial(sid, PeerPort::Election);
        call.expect("the server with the higher ID opens the connection")
    }

    /// Encodes a notification in the current format. The older formats are prefixes of it.
    pub fn notification(&self, state: ElectionState, vote: Vote) -> Vec<u8> {
        let members = &self.config.ensemble.as_ref().expect("there is an ensemble").members;
        let mut out = Vec::new();
        notification::put(state, vote, &members.text, &mut out);
        out
    }

    /// Sends a peer's vote, truncated to the first `bytes` bytes of the notification.
    pub fn vote(&mut self, peer: PeerId, state: ElectionState, vote: Vote, bytes: usize) {
        let encoded = self.notification(state, vote);
        let mut frame = Vec::new();
        frame.put_buffer(Some(&encoded[..bytes.min(encoded.len())]));
        self.send(peer, &frame);
    }

    /// Makes the server, which must have ID 1, follow server 3. Returns the quorum connection once
    /// the server has sent FOLLOWERINFO and ACKEPOCH.
    ///
    /// # Panics
    /// Panics if the server does not connect or does not accept the epoch.
    pub fn become_follower(&mut self, epoch: i64) -> PeerId {
        assert_eq!(self.me, 1);
        let vote = Vote { leader: 3, zxid: Zxid::ZERO, round: 1, epoch };
        for (sid, state) in [(2, ElectionState::Following), (3, ElectionState::Leading)] {
            let link = self.vote_link(sid);
            self.vote(link, state, vote, usize::MAX);
        }

        self.run_for(300);
        let leader =
            self.accept_dial(3, PeerPort::Quorum).expect("the server connects to its leader");
        assert_eq!(self.take_packets(leader)[0].0, kind::FOLLOWERINFO);
        let base = Zxid::new(epoch as i32, 0);
        self.send_packet(leader, kind::LEADERINFO, base, Some(&PROTOCOL.to_be_bytes()));
        let promise = self.kinds(leader);
        assert_eq!(promise.last().map(|(kind, _)| *kind), Some(kind::ACKEPOCH), "{promise:?}");
        leader
    }

    /// Makes the peers elect the server, which must have the highest ID. Returns the election
    /// connections.
    pub fn become_leader(&mut self) -> Vec<PeerId> {
        let links: Vec<PeerId> = (1..self.me).map(|sid| self.vote_link(sid)).collect();
        self.elect(&links, 1);
        links
    }

    /// Makes all peers vote for the server in the given round.
    pub fn elect(&mut self, links: &[PeerId], round: i64) {
        let epoch = self.disk.epochs().current;
        // A former leader's zxid is at least the beginning of its epoch.
        let zxid = self.disk.durable_last().max(Zxid::new(epoch as i32, 0));
        let vote = Vote { leader: self.me, zxid, round, epoch };
        for link in links {
            self.vote(*link, ElectionState::Looking, vote, usize::MAX);
        }
        self.run_for(300);
    }

    /// Connects a follower with the given disk state and makes it accept the server's epoch. `info`
    /// is the result of `learner_info`.
    ///
    /// # Panics
    /// Panics if the server does not send LEADERINFO.
    pub fn follower(&mut self, last: Zxid, epochs: StoredEpochs, info: &[u8]) -> PeerId {
        let peer = self.connect(PeerPort::Quorum);
        let accepted = Zxid::new(epochs.accepted as i32, 0);
        self.send_packet(peer, kind::FOLLOWERINFO, accepted, Some(info));
        let replies = self.kinds(peer);
        assert_eq!(
            replies.first().map(|(kind, _)| *kind),
            Some(kind::LEADERINFO),
            "{:?}",
            self.lines
        );
        let current = (epochs.current as i32).to_be_bytes();
        self.send_packet(peer, kind::ACKEPOCH, last, Some(&current));
        peer
    }
}

/// Encodes a FOLLOWERINFO payload: the server ID, protocol version and membership version. The
/// result is truncated to `bytes` (8, 12 or 20).
pub fn learner_info(sid: i64, bytes: usize) -> Vec<u8> {
    let mut out = Vec::new();
    out.put_long(sid);
    out.put_int(PROTOCOL);
    out.put_long(0);
    out.truncate(bytes);
    out
}
