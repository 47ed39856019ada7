//! An in-memory ensemble for scripted tests. Messages arrive instantly and in order, and the test
//! controls the clock.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::{IpAddr, Ipv4Addr};

use zk_wire::connect::ConnectRequest;
use zk_wire::header::{ReplyHeader, RequestHeader};
use zk_wire::jute::Reader;
use zk_wire::request::{ReconfigRequest, encode_create};
use zk_wire::{Acl, Code, Op, Writer, Zxid, frame};

use super::effect_rules::checked_step;
use super::extra_client::ExtraClient;
use crate::audit::AuditEntry;
use crate::config::{Config, EmptyDiskPolicy, EnsembleConfig};
use crate::effect::{Effect, Effects};
use crate::event::Event;
use crate::ids::{ConnId, PeerId, PeerPort, StoredEpochs};
use crate::load::{LoadedState, StateLoader};
use crate::members::{EnsembleMembership, Sid};
use crate::provenance::RepairPhase;
use crate::replica::ensemble::peers::PeerState;
use crate::txn_cache::LogChunk;
use crate::zab::epoch::first_zxid;
use crate::zab::packet::{self, PROTOCOL, QuorumPacket, kind};
use crate::{Now, Replica};

pub const CONN: ConnId = ConnId(0);
/// The handshake of a client that requests a new session.
pub(super) const NEW_SESSION: ConnectRequest<'static> = ConnectRequest {
    protocol_version: 0,
    last_zxid_seen: 0,
    timeout_ms: 20_000,
    session_id: 0,
    password: None,
    read_only: Some(false),
};

/// A network event that is waiting to be delivered to a server.
#[derive(Clone, Debug)]
enum NetworkEvent {
    Accepted(PeerId, PeerPort),
    Connected(PeerId),
    Bytes(PeerId, Vec<u8>),
    Drained(PeerId),
    Closed(PeerId),
}

/// A server with its disk and one client.
pub(super) struct TestServer {
    pub replica: Option<Replica>,
    pub config: Config,
    pub epochs: StoredEpochs,
    pub log: Vec<(Zxid, Vec<u8>)>,
    /// The zxid and pieces of the last snapshot received from a leader.
    pub base: Option<(Zxid, Vec<Vec<u8>>)>,
    writing: Option<(Zxid, bool, Vec<Vec<u8>>)>,
    /// Reads of the log fail beyond this zxid.
    pub log_damaged_after: Zxid,
    /// Whether the next reload reports that the files are unusable.
    pub fails_next_reload: bool,
    pub serves: bool,
    opened: bool,
    /// Whether the default client's handshake has been answered.
    connected: bool,
    xid: i32,
    /// The result code of each reply to the default client, keyed by xid.
    pub answers: BTreeMap<i32, Code>,
    /// The clients other than the default client.
    pub extra_clients: BTreeMap<ConnId, ExtraClient>,
    /// The connections from which the server has asked not to read.
    pub paused: BTreeSet<ConnId>,
    /// The bytes sent on connections that lead to no server, such as to a peer that a test plays.
    pub unlinked_output: BTreeMap<PeerId, Vec<u8>>,
    pub lines: Vec<String>,
    pub audit_log: Vec<AuditEntry>,
    /// How often the server has asked to keep the files that a snapshot replaces.
    pub times_set_aside: usize,
}

impl TestServer {
    pub fn stored(&mut self) -> &mut EnsembleConfig {
        self.config.ensemble.as_mut().unwrap()
    }

    pub fn recover(&self) -> LoadedState {
        let mut loader = StateLoader::new(&self.config);
        if let Some((zxid, pieces)) = &self.base {
            for piece in pieces {
                loader.load_piece(piece).unwrap();
            }
            loader.snapshot_end(*zxid).unwrap();
        }
        for (zxid, txn) in &self.log {
            loader.replay_txn(*zxid, txn).unwrap();
        }
        let mut recovered = loader.finish();
        recovered.epochs = self.epochs;
        recovered
    }

    /// Returns the next few transactions from the log, or `None` if that part is damaged.
    fn read_log(&self, after: Zxid, through: Zxid) -> Option<LogChunk> {
        let below = self.log.iter().rfind(|(zxid, _)| *zxid <= after);
        let above = self.log.iter().filter(|(zxid, _)| *zxid > after && *zxid <= through);
        let bytes_above = above.clone().map(|(_, txn)| txn.len() as u64).sum();
        let mut chunk = LogChunk::new(below.map(|(zxid, _)| *zxid), bytes_above);
        for (zxid, txn) in above.take(3) {
            chunk.push(*zxid, txn);
        }
        (after < self.log_damaged_after).then_some(chunk)
    }

    fn receive(&mut self, conn: ConnId, mut frames: &[u8]) {
        if conn != CONN {
            self.extra_clients.entry(conn).or_default().receive(frames);
            return;
        }
        while let frame::FrameStatus::Frame { length } = frame::peek(frames, usize::MAX) {
            let header = ReplyHeader::decode(&mut Reader::new(&frames[4..4 + length]));
            if let Ok(header) = header
                && self.connected
            {
                self.answers.insert(header.xid, header.code);
            }
            self.connected = true;
            frames = &frames[4 + length..];
        }
    }

    /// Completes the snapshot that is being written and returns its zxid.
    fn publish(&mut self) -> Zxid {
        let (zxid, replaces, pieces) = self.writing.take().expect("a snapshot is in progress");
        if replaces {
            self.log.clear();
            self.base = Some((zxid, pieces));
        }
        zxid
    }
}

/// The completion of an effect, which is reported back to the server as an event.
enum EffectCompletion {
    Epochs(StoredEpochs),
    Slice,
    Taken(Zxid),
    Failed,
    Closed(ConnId),
    Read(PeerId, Zxid, Option<LogChunk>),
    Reloaded,
}

/// All servers, and the network between them.
pub(super) struct TestEnsemble {
    pub nodes: BTreeMap<Sid, TestServer>,
    pub now: Now,
    in_flight: VecDeque<(Sid, NetworkEvent)>,
    pub links: BTreeMap<(Sid, PeerId), (Sid, PeerId)>,
    /// The host names in each server's certificate. Servers without an entry do not use TLS.
    pub certificates: BTreeMap<Sid, Vec<String>>,
    next_accepted: u64,
    /// Servers whose log syncs are stalled.
    pub slow: BTreeSet<Sid>,
    /// Servers whose snapshots only advance when the test requests a slice.
    pub slow_snapshots: BTreeSet<Sid>,
    /// Servers whose epoch writes and reloads only complete when the test reports it.
    pub slow_files: BTreeSet<Sid>,
    /// Servers that have no disk space for a snapshot.
    pub full: BTreeSet<Sid>,
    /// Servers whose incoming network events are delayed.
    pub delayed: BTreeSet<Sid>,
    /// Servers that get no `PeerDrained`.
    pub stuck: BTreeSet<Sid>,
    /// A function that returns the server that really answers at the address of another.
    pub route: fn(Sid, PeerPort) -> Sid,
    /// A function that edits the bytes that a server sends to its peers.
    pub edit_sent: fn(Sid, &mut Vec<u8>),
    waiting: Vec<(Sid, NetworkEvent)>,
    /// A function that adjusts the settings of each new server.
    change: Box<dyn Fn(&mut Config)>,
}

/// Returns the `server.N` line for a server at its default address.
pub(super) fn line(sid: Sid, role: &str) -> String {
    format!("server.{sid}=h{sid}:1:2:{role};0.0.0.0:3")
}

/// Returns a membership with version 0 in which all the given servers are voters.
pub(super) fn voters(sids: &[Sid]) -> EnsembleMembership {
    let lines: Vec<String> = sids.iter().map(|sid| line(*sid, "participant")).collect();
    EnsembleMembership::parse(&lines.join("\n")).unwrap()
}

impl TestEnsemble {
    /// Starts an ensemble of the given servers and waits for it to elect a leader.
    pub fn of(sids: &[Sid]) -> TestEnsemble {
        TestEnsemble::with(sids, |_| {})
    }

    /// Starts an ensemble with settings adjusted by `change` and waits for it to elect a leader.
    pub fn with(sids: &[Sid], change: impl Fn(&mut Config) + 'static) -> TestEnsemble {
        let mut bed = TestEnsemble {
            nodes: BTreeMap::new(),
            now: Now { mono_ms: 1, wall_ms: 1_700_000_000_000 },
            in_flight: VecDeque::new(),
            links: BTreeMap::new(),
            certificates: BTreeMap::new(),
            next_accepted: PeerId::ACCEPTED,
            slow: BTreeSet::new(),
            slow_snapshots: BTreeSet::new(),
            slow_files: BTreeSet::new(),
            full: BTreeSet::new(),
            delayed: BTreeSet::new(),
            stuck: BTreeSet::new(),
            route: |sid, _| sid,
            edit_sent: |_, _| (),
            waiting: Vec::new(),
            change: Box::new(change),
        };
        for sid in sids {
            bed.add_server(*sid, voters(sids));
        }
        bed.advance_time(1_000);
        assert!(bed.leader().is_some(), "no leader was elected: {}", bed.logs());
        bed
    }

    /// Adds and starts a server with an empty disk and the given membership.
    pub fn add_server(&mut self, sid: Sid, members: EnsembleMembership) {
        let ensemble = EnsembleConfig {
            me: sid,
            members,
            proposed: None,
            init_ticks: 5,
            sync_ticks: 3,
            settle_ms: 25,
            stored_membership: None,
            provenance: Default::default(),
            ensemble_id: Default::default(),
            startup_nonce: 100 + sid as u128,
            is_list_shared: false,
            empty_disk: EmptyDiskPolicy::Votes,
        };
        let mut config = Config {
            session_tag: sid as u8,
            tick_ms: 1_000,
            reconfig_enabled: true,
            skip_acl: true,
            ensemble: Some(ensemble),
            ..Config::default()
        };
        (self.change)(&mut config);

        let node = TestServer {
            replica: None,
            config,
            epochs: StoredEpochs::default(),
            log: Vec::new(),
            base: None,
            writing: None,
            log_damaged_after: Zxid(i64::MAX),
            fails_next_reload: false,
            serves: false,
            opened: false,
            connected: false,
            xid: 0,
            answers: BTreeMap::new(),
            extra_clients: BTreeMap::new(),
            paused: BTreeSet::new(),
            unlinked_output: BTreeMap::new(),
            lines: Vec::new(),
            audit_log: Vec::new(),
            times_set_aside: 0,
        };
        self.nodes.insert(sid, node);
        self.start(sid);
    }

    /// Starts a server from its disk. Like a real server, it does not start if it is missing from
    /// its own membership.
    pub fn start(&mut self, sid: Sid) {
        let now = self.now;
        let node = self.nodes.get_mut(&sid).unwrap();
        if !node.config.ensemble.as_ref().unwrap().members.servers.contains_key(&sid) {
            return;
        }
        node.replica = Some(Replica::new(node.config.clone(), node.recover(), now));
        self.step(sid, Event::Tick);
    }

    /// Starts a removed server with the latest membership plus its own entry, as an operator would.
    pub fn start_with_latest_membership(&mut self, sid: Sid) {
        let lists = self.nodes.values().filter(|node| node.replica.is_some());
        let lists = lists.map(|node| &node.config.ensemble.as_ref().unwrap().members);
        let newest = lists.max_by_key(|members| members.version).expect("a server is running");
        let mut text = newest.with_version(0).text;
        text.push_str(&format!("\n{}", line(sid, "participant")));
        let ensemble = self.nodes.get_mut(&sid).unwrap().config.ensemble.as_mut().unwrap();
        ensemble.members = EnsembleMembership::parse(&text).unwrap();
        ensemble.proposed = None;
        self.start(sid);
    }

    /// Kills a server without losing any data on its disk.
    pub fn crash(&mut self, sid: Sid) {
        let node = self.nodes.get_mut(&sid).unwrap();
        node.replica = None;
        node.serves = false;
        node.opened = false;
        node.connected = false;
        node.extra_clients.clear();
        node.writing = None;
        self.in_flight.retain(|(to, _)| *to != sid);
        self.waiting.retain(|(to, _)| *to != sid);
        let is_own_end = |end: &&(Sid, PeerId)| end.0 == sid;
        for end in self.links.keys().filter(is_own_end).copied().collect::<Vec<_>>() {
            self.disconnect(end);
        }
    }

    /// Restarts a server as if it had begun to repair itself.
    pub fn restart_for_repair(&mut self, sid: Sid) {
        self.crash(sid);
        let member = self.nodes.get_mut(&sid).unwrap().config.ensemble.as_mut().unwrap();
        member.provenance.repair = Some(RepairPhase::Fetching);
        self.start(sid);
    }

    fn disconnect(&mut self, end: (Sid, PeerId)) {
        if let Some((to, peer)) = self.links.remove(&end) {
            self.links.remove(&(to, peer));
            self.in_flight.push_back((to, NetworkEvent::Closed(peer)));
        }
    }

    pub fn step(&mut self, sid: Sid, event: Event<'_>) {
        let Some(node) = self.nodes.get_mut(&sid) else { return };
        let Some(replica) = &mut node.replica else { return };
        let Effects { list, bytes } = checked_step(replica, self.now, event);

        let mut done = VecDeque::new();
        for effect in list {
            self.carry_out(sid, effect, &bytes, &mut done);
        }

        for done in done {
            match done {
                EffectCompletion::Epochs(_) | EffectCompletion::Reloaded
                    if self.slow_files.contains(&sid) => {}
                EffectCompletion::Epochs(epochs) => self.step(sid, Event::EpochsSaved { epochs }),
                EffectCompletion::Slice if self.slow_snapshots.contains(&sid) => {}
                EffectCompletion::Slice => {
                    self.step(sid, Event::SnapshotSlice { bytes_max: usize::MAX })
                }
                EffectCompletion::Taken(zxid) => self.step(sid, Event::SnapshotTaken { zxid }),
                EffectCompletion::Failed => self.step(sid, Event::SnapshotFailed),
                EffectCompletion::Read(peer, after, chunk) => {
                    let chunk = chunk.as_ref();
                    self.step(sid, Event::LogRead { peer, after, chunk });
                }
                EffectCompletion::Closed(conn) => self.step(sid, Event::ClientClosed { conn }),
                EffectCompletion::Reloaded => {
                    let node = self.nodes.get_mut(&sid).unwrap();
                    let needs_repair = std::mem::take(&mut node.fails_next_reload);
                    let mut recovered =
                        Some(Box::new(LoadedState { needs_repair, ..node.recover() }));
                    self.step(sid, Event::StateReloaded { recovered: &mut recovered });
                }
            }
        }
        self.sync_disk(sid);
    }

    /// Makes a log durable, unless its disk is slow.
    fn sync_disk(&mut self, sid: Sid) {
        let node = self.nodes.get_mut(&sid).unwrap();
        let newest = node.log.last().map_or(Zxid::ZERO, |(zxid, _)| *zxid);
        if self.slow.contains(&sid) {
            return;
        }
        if node.replica.as_ref().is_some_and(|replica| replica.pipeline.durable() < newest) {
            self.step(sid, Event::Durable { zxid: newest });
        }
    }

    fn carry_out(
        &mut self,
        sid: Sid,
        effect: Effect,
        bytes: &[u8],
        done: &mut VecDeque<EffectCompletion>,
    ) {
        let node = self.nodes.get_mut(&sid).unwrap();
        match effect {
            Effect::Append { zxid, txn } => node.log.push((zxid, bytes[txn].to_vec())),
            Effect::Send { conn, frames } => node.receive(conn, &bytes[frames]),
            Effect::Close { conn } if conn != CONN => {
                node.extra_clients.entry(conn).or_default().closed = true;
                done.push_back(EffectCompletion::Closed(conn));
            }
            Effect::Close { conn } => {
                node.opened = false;
                node.connected = false;
                done.push_back(EffectCompletion::Closed(conn));
            }
            Effect::SetServing { on } => node.serves = on,
            Effect::Log { line, .. } => node.lines.push(line),
            Effect::Audit(entry) => node.audit_log.push(*entry),
            Effect::SaveEpochs { epochs } => {
                node.epochs = epochs;
                done.push_back(EffectCompletion::Epochs(epochs));
            }
            Effect::SaveSessionKeys { keys } => node.config.session_keys = *keys,
            Effect::SaveEnsembleId { cluster } => node.stored().ensemble_id = cluster,
            Effect::SaveMembership { list } => node.stored().stored_membership = Some(*list),
            Effect::SaveProvenance { provenance, .. } => node.stored().provenance = *provenance,
            Effect::MembershipProposed { members } => node.stored().proposed = Some(*members),
            Effect::MembershipActivated { members, kept } if kept => {
                node.stored().members = *members
            }
            Effect::ReadLog { peer, after, through, .. } => {
                done.push_back(EffectCompletion::Read(peer, after, node.read_log(after, through)));
            }
            Effect::ReloadState { cut } => {
                let durable = node.replica.as_ref().map(|replica| replica.pipeline.durable());
                let cut = cut.or(durable.filter(|_| self.slow.contains(&sid)));
                node.log.retain(|(zxid, _)| cut.is_none_or(|cut| *zxid <= cut));
                done.push_back(EffectCompletion::Reloaded);
            }
            Effect::SnapshotBegin { zxid, replaces } => {
                node.writing = Some((zxid, replaces, Vec::new()));
                done.push_back(EffectCompletion::Slice);
            }
            Effect::SnapshotBytes { piece, last } => {
                let (_, _, pieces) = node.writing.as_mut().expect("a snapshot is in progress");
                pieces.push(bytes[piece].to_vec());
                if !last {
                    done.push_back(EffectCompletion::Slice);
                } else if self.full.contains(&sid) {
                    done.push_back(EffectCompletion::Failed);
                } else {
                    done.push_back(EffectCompletion::Taken(node.publish()));
                }
            }
            Effect::SnapshotAbandon => node.writing = None,
            Effect::Dial { peer, addresses, port } => self.dial((sid, peer), &addresses, port),
            Effect::SendPeer { peer, bytes: range } => {
                if let Some((to, remote)) = self.links.get(&(sid, peer)).copied() {
                    let mut sent = bytes[range].to_vec();
                    (self.edit_sent)(sid, &mut sent);
                    self.in_flight.push_back((to, NetworkEvent::Bytes(remote, sent)));
                    self.in_flight.push_back((sid, NetworkEvent::Drained(peer)));
                } else {
                    node.unlinked_output.entry(peer).or_default().extend(&bytes[range]);
                }
            }
            Effect::ClosePeer { peer } => self.disconnect((sid, peer)),
            Effect::Pause { conn, .. } => node.paused.extend([conn]),
            Effect::Resume { conn } => node.paused.retain(|paused| *paused != conn),
            Effect::MembershipActivated { .. } => {}
            Effect::ClientRefused { .. } => {}
            Effect::SetDataAside => node.times_set_aside += 1,
            Effect::RepairFinished => {}
            other => panic!("server {sid} produced the unexpected effect {other:?}"),
        }
    }

    /// Connects two servers. A host name consists of `h`, the server ID and an optional letter.
    fn dial(&mut self, from: (Sid, PeerId), addresses: &[(String, u16)], port: PeerPort) {
        let resolve = |(host, _): &(String, u16)| {
            let sid = host.trim_matches(|c: char| c.is_alphabetic()).parse::<Sid>().ok()?;
            let node = self.nodes.get(&sid).filter(|node| node.replica.is_some())?;
            let own = &node.config.ensemble.as_ref().unwrap().members.servers;
            // A server that was removed from the membership keeps its address.
            let own = own.get(&sid).is_none_or(|own| own.quorum[0].0 == *host);
            own.then_some((self.route)(sid, port)).filter(|to| self.nodes[to].replica.is_some())
        };
        let Some(to) = addresses.iter().find_map(resolve) else {
            self.in_flight.push_back((from.0, NetworkEvent::Closed(from.1)));
            return;
        };

        self.next_accepted += 1;
        let remote = (to, PeerId(self.next_accepted));
        self.links.insert(from, remote);
        self.links.insert(remote, from);
        self.in_flight.push_back((to, NetworkEvent::Accepted(remote.1, port)));
        self.in_flight.push_back((from.0, NetworkEvent::Connected(from.1)));
    }

    pub fn deliver(&mut self) {
        let mut count = 0;
        while let Some((sid, mail)) = self.in_flight.pop_front() {
            count += 1;
            assert!(
                count < 100_000,
                "the servers never stop exchanging messages: {mail:?} to {sid} {}",
                self.logs()
            );
            let stuck = matches!(mail, NetworkEvent::Drained(_)) && self.stuck.contains(&sid);
            if stuck || self.delayed.contains(&sid) {
                self.waiting.push((sid, mail));
                continue;
            }
            if let NetworkEvent::Accepted(peer, _) | NetworkEvent::Connected(peer) = mail {
                self.show_certificate(sid, peer);
            }
            match mail {
                NetworkEvent::Accepted(peer, port) => {
                    self.step(sid, Event::PeerAccepted { peer, port })
                }
                NetworkEvent::Connected(peer) => self.step(sid, Event::PeerConnected { peer }),
                NetworkEvent::Bytes(peer, bytes) => {
                    self.step(sid, Event::PeerBytes { peer, bytes: &bytes });
                }
                NetworkEvent::Drained(peer) => self.step(sid, Event::PeerDrained { peer }),
                NetworkEvent::Closed(peer) => {
                    self.links.remove(&(sid, peer));
                    self.step(sid, Event::PeerClosed { peer });
                }
            }
        }
    }

    /// Delivers the network events that were delayed for a server.
    pub fn release(&mut self, sid: Sid) {
        self.delayed.remove(&sid);
        self.stuck.remove(&sid);
        let waiting = std::mem::take(&mut self.waiting);
        // Delayed events must arrive before any that were sent later.
        let (mut now, later): (Vec<_>, Vec<_>) =
            waiting.into_iter().partition(|(to, _)| *to == sid);
        self.waiting = later;
        now.extend(std::mem::take(&mut self.in_flight));
        self.in_flight = now.into();
        self.deliver();
    }

    /// Ends a server's disk stall and syncs its log.
    pub fn resume_disk(&mut self, sid: Sid) {
        self.slow.remove(&sid);
        self.sync_disk(sid);
        self.deliver();
    }

    /// Discards all delayed network events.
    pub fn drop_delayed(&mut self) {
        self.waiting.clear();
    }

    /// Advances the clock, firing timers and delivering messages along the way.
    pub fn advance_time(&mut self, ms: i64) {
        let end_ms = self.now.mono_ms + ms;
        self.deliver();
        while self.now.mono_ms < end_ms {
            self.now.mono_ms += 5;
            self.now.wall_ms += 5;
            let due = self.nodes.iter().filter(|(_, node)| self.is_due(node));
            let due: Vec<Sid> = due.map(|(sid, _)| *sid).collect();
            for sid in due {
                self.step(sid, Event::Tick);
            }
            self.deliver();
        }
    }

    fn is_due(&self, node: &TestServer) -> bool {
        // Like the real event loop, every server wakes up at least once per second.
        let wakes = self.now.mono_ms % 1_000 < 5;
        node.replica
            .as_ref()
            .is_some_and(|replica| wakes || replica.deadline(self.now) <= self.now.mono_ms)
    }

    /// Returns the established leader with the highest epoch.
    pub fn leader(&self) -> Option<Sid> {
        let leads = |(sid, node): (&Sid, &TestServer)| {
            Some((node.replica.as_ref()?.leading_epoch()?, *sid))
        };
        self.nodes.iter().filter_map(leads).max().map(|(_, sid)| sid)
    }

    /// Sends a request from a server's default client, connecting first if necessary. Returns the
    /// xid.
    pub fn request(&mut self, sid: Sid, op: Op, body: impl FnOnce(&mut Vec<u8>)) -> i32 {
        if !std::mem::replace(&mut self.nodes.get_mut(&sid).unwrap().opened, true) {
            let peer = IpAddr::V4(Ipv4Addr::LOCALHOST);
            self.step(sid, Event::ClientOpened { conn: CONN, peer, certificate: None });
            let mut bytes = Vec::new();
            NEW_SESSION.encode(&mut bytes);
            self.step(sid, Event::ClientRequest { conn: CONN, frame: &bytes });
            self.deliver();
        }

        let node = self.nodes.get_mut(&sid).unwrap();
        node.xid += 1;
        let xid = node.xid;
        let mut bytes = Vec::new();
        RequestHeader { xid, op }.encode(&mut bytes);
        body(&mut bytes);
        self.step(sid, Event::ClientRequest { conn: CONN, frame: &bytes });
        self.deliver();
        xid
    }

    /// Connects an additional client.
    pub fn connect_client(&mut self, sid: Sid, conn: ConnId, request: &ConnectRequest<'_>) {
        self.nodes.get_mut(&sid).unwrap().extra_clients.insert(conn, ExtraClient::default());
        let peer = IpAddr::V4(Ipv4Addr::LOCALHOST);
        self.step(sid, Event::ClientOpened { conn, peer, certificate: None });
        let mut bytes = Vec::new();
        request.encode(&mut bytes);
        self.step(sid, Event::ClientRequest { conn, frame: &bytes });
    }

    /// Sends a request from an additional client.
    pub fn send(&mut self, sid: Sid, conn: ConnId, xid: i32, op: Op, body: &[u8]) {
        let mut bytes = Vec::new();
        RequestHeader { xid, op }.encode(&mut bytes);
        bytes.extend_from_slice(body);
        self.step(sid, Event::ClientRequest { conn, frame: &bytes });
    }

    /// Sends a create request and returns its xid.
    pub fn create(&mut self, sid: Sid, path: &str) -> i32 {
        self.request(sid, Op::CREATE, |out| {
            encode_create(out, path, Some(b"x"), &Acl::open(), 0, None)
        })
    }

    /// Sends a reconfig request and returns its xid.
    pub fn reconfigure(&mut self, sid: Sid, joining: &[String], leaving: &str) -> i32 {
        let joining = (!joining.is_empty()).then(|| joining.join(",").into());
        let leaving = (!leaving.is_empty()).then(|| leaving.to_owned().into());
        let request = ReconfigRequest { joining, leaving, members: None, config_id: -1 };
        self.request(sid, Op::RECONFIG, |out| request.encode(out))
    }

    pub fn answer(&self, sid: Sid, xid: i32) -> Option<Code> {
        self.nodes[&sid].answers.get(&xid).copied()
    }

    pub fn replica(&mut self, sid: Sid) -> &mut Replica {
        self.nodes.get_mut(&sid).unwrap().replica.as_mut().expect("the server is running")
    }

    pub fn peers(&mut self, sid: Sid) -> &mut PeerState {
        self.replica(sid).ensemble.as_mut().unwrap().peers_mut()
    }

    /// Returns the server IDs in a running server's active membership.
    pub fn members(&self, sid: Sid) -> Vec<Sid> {
        let ensemble = self.nodes[&sid].replica.as_ref().unwrap().ensemble.as_ref().unwrap();
        ensemble.peers().known().committed.servers.keys().copied().collect()
    }

    pub fn has(&self, sid: Sid, path: &str) -> bool {
        let replica = self.nodes[&sid].replica.as_ref();
        replica.is_some_and(|replica| replica.tree().find(path).is_some())
    }

    /// Returns the log messages of all servers, for use in assertion messages.
    pub fn logs(&self) -> String {
        let format_log =
            |(sid, node): (&Sid, &TestServer)| format!("{sid}:\n  {}", node.lines.join("\n  "));
        self.nodes.iter().map(format_log).collect::<Vec<_>>().join("\n")
    }
}

/// Drops NEWLEADER and the packets after it. Use this as [`TestEnsemble::edit_sent`].
pub(super) fn withhold_new_leader(_: Sid, bytes: &mut Vec<u8>) {
    let mut offset = 0;
    while let Ok(Some((packet, length))) = QuorumPacket::decode_prefix(&bytes[offset..]) {
        if packet.kind == kind::NEWLEADER {
            bytes.truncate(offset);
            break;
        }
        offset += length;
    }
}

/// Drops FOLLOWERINFO, so that no follower joins. Use this as [`TestEnsemble::edit_sent`].
pub(super) fn withhold_introduction(_: Sid, bytes: &mut Vec<u8>) {
    if bytes.starts_with(&kind::FOLLOWERINFO.to_be_bytes()) {
        bytes.clear();
    }
}

/// The end of a quorum connection that a test plays, packet by packet.
#[derive(Clone, Copy)]
pub(super) struct ScriptedPeer {
    /// The real server at the other end.
    pub server: Sid,
    pub peer: PeerId,
}

impl ScriptedPeer {
    /// Opens a connection to the quorum port of `leader`.
    pub fn learner_of(bed: &mut TestEnsemble, leader: Sid) -> ScriptedPeer {
        bed.next_accepted += 1;
        let peer = PeerId(bed.next_accepted);
        bed.step(leader, Event::PeerAccepted { peer, port: PeerPort::Quorum });
        ScriptedPeer { server: leader, peer }
    }

    /// Takes over the leader's end of a learner's connection. Neither server notices.
    pub fn leader_of(bed: &mut TestEnsemble, learner: Sid) -> ScriptedPeer {
        let peer = *bed.peers(learner).inbox.keys().next().expect("the learner is connected");
        let other_end = bed.links.remove(&(learner, peer)).expect("the connection is open");
        bed.links.remove(&other_end);
        ScriptedPeer { server: learner, peer }
    }

    /// Sends one packet, and delivers the resulting packets between the real servers.
    pub fn send(self, bed: &mut TestEnsemble, kind: i32, zxid: Zxid, data: Option<&[u8]>) {
        let mut bytes = Vec::new();
        packet::put(kind, zxid, data, &mut bytes);
        self.send_bytes(bed, &bytes);
    }

    pub fn send_bytes(self, bed: &mut TestEnsemble, bytes: &[u8]) {
        bed.step(self.server, Event::PeerBytes { peer: self.peer, bytes });
        bed.deliver();
    }

    /// Sends the FOLLOWERINFO of a ZooKeeper server.
    pub fn introduce(self, bed: &mut TestEnsemble, sid: Sid, accepted_epoch: i64) {
        let mut info = Vec::new();
        info.put_long(sid);
        info.put_int(PROTOCOL);
        self.send(bed, kind::FOLLOWERINFO, first_zxid(accepted_epoch), Some(&info));
    }

    /// Sends ACKEPOCH.
    pub fn promise(self, bed: &mut TestEnsemble, current_epoch: i32, last: Zxid) {
        self.send(bed, kind::ACKEPOCH, last, Some(&current_epoch.to_be_bytes()));
    }

    /// Sends the LEADERINFO of a ZooKeeper server.
    pub fn announce_epoch(self, bed: &mut TestEnsemble, epoch: i64) {
        self.send(bed, kind::LEADERINFO, first_zxid(epoch), Some(&PROTOCOL.to_be_bytes()));
    }

    pub fn close(self, bed: &mut TestEnsemble) {
        bed.step(self.server, Event::PeerClosed { peer: self.peer });
    }

    pub fn is_connected(self, bed: &mut TestEnsemble) -> bool {
        bed.peers(self.server).inbox.contains_key(&self.peer)
    }

    pub fn take_bytes(self, bed: &mut TestEnsemble) -> Vec<u8> {
        let node = bed.nodes.get_mut(&self.server).unwrap();
        node.unlinked_output.remove(&self.peer).unwrap_or_default()
    }

    /// Returns the type and zxid of each packet received since the last call. A snapshot ends the
    /// list, because its contents are not packets.
    pub fn take_packets(self, bed: &mut TestEnsemble) -> Vec<(i32, Zxid)> {
        let bytes = self.take_bytes(bed);
        let mut rest = &bytes[..];
        let mut packets = Vec::new();
        while let Some((packet, length)) = QuorumPacket::decode_prefix(rest).unwrap() {
            packets.push((packet.kind, packet.zxid));
            if packet.kind == kind::SNAP {
                break;
            }
            rest = &rest[length..];
        }
        packets
    }
}
