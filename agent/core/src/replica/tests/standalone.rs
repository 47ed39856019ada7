//! Tests of a standalone replica, with scripted events and checks on the resulting effects.

use std::net::{IpAddr, Ipv4Addr};

use zk_wire::connect::{ConnectRequest, ConnectResponse, session_password};
use zk_wire::header::{ReplyHeader, RequestHeader, xid};
use zk_wire::jute::Reader;
use zk_wire::request::{encode_create, encode_path_int, encode_path_watch, flags};
use zk_wire::{Acl, Code, Op, Writer, Zxid, frame};

use super::effect_rules::checked_step;
use crate::config::Config;
use crate::effect::Effect;
use crate::event::Event;
use crate::ids::ConnId;
use crate::load::StateLoader;
use crate::replica::Replica;
use crate::session::table::EXPIRING_MAX;
use crate::session_key::SessionKeys;
use crate::time::Now;
use crate::trouble::Trouble;

/// The session timeout that the driver's clients request.
pub(super) const TIMEOUT_MS: i64 = 10_000;

/// A standalone replica with an in-memory disk. It records everything that is sent and logged.
pub(super) struct StandaloneDriver {
    pub(super) replica: Replica,
    pub(super) now: Now,
    pub(super) sent: Vec<(ConnId, Vec<u8>)>,
    pub(super) closed: Vec<ConnId>,
    pub(super) refusals: Vec<Trouble>,
    pub(super) tokens: Vec<Vec<u8>>,
    pub(super) log: Vec<(Zxid, Vec<u8>)>,
    pub(super) pieces: Vec<Vec<u8>>,
    pub(super) snapshot: Option<Zxid>,
    pub(super) session_keys: SessionKeys,
    pub(super) is_disk_stalled: bool,
}

impl StandaloneDriver {
    pub(super) fn new(config: Config) -> StandaloneDriver {
        let now = Now { mono_ms: 1_000, wall_ms: 1_700_000_000_000 };
        let recovered = StateLoader::new(&config).finish();
        StandaloneDriver {
            replica: Replica::new(config, recovered, now),
            now,
            sent: Vec::new(),
            closed: Vec::new(),
            refusals: Vec::new(),
            tokens: Vec::new(),
            log: Vec::new(),
            pieces: Vec::new(),
            snapshot: None,
            session_keys: SessionKeys::default(),
            is_disk_stalled: false,
        }
    }

    pub(super) fn step(&mut self, event: Event<'_>) {
        let effects = checked_step(&mut self.replica, self.now, event);
        let mut durable = None;
        for effect in &effects.list {
            match effect {
                Effect::Append { zxid, txn } => {
                    self.log.push((*zxid, effects.bytes[txn.clone()].to_vec()));
                    durable = Some(*zxid);
                }
                Effect::Send { conn, frames } => {
                    let mut rest = &effects.bytes[frames.clone()];
                    while let frame::FrameStatus::Frame { length } = frame::peek(rest, usize::MAX) {
                        self.sent.push((*conn, rest[4..4 + length].to_vec()));
                        rest = &rest[4 + length..];
                    }
                    assert!(rest.is_empty());
                }
                Effect::Close { conn } => self.closed.push(*conn),
                Effect::ClientRefused { cause, .. } => self.refusals.push(*cause),
                Effect::Authenticate { token, .. } => {
                    self.tokens.push(effects.bytes[token.clone()].to_vec());
                }
                Effect::SaveSessionKeys { keys } => self.session_keys = **keys,
                Effect::SnapshotBegin { zxid, .. } => self.snapshot = Some(*zxid),
                Effect::SnapshotBytes { piece, .. } => {
                    self.pieces.push(effects.bytes[piece.clone()].to_vec());
                }
                Effect::Pause { .. }
                | Effect::Resume { .. }
                | Effect::SetServing { .. }
                | Effect::Log { .. }
                | Effect::Audit(_) => {}
                other => panic!("a standalone server produced the unexpected effect {other:?}"),
            }
        }
        if !self.is_disk_stalled
            && let Some(zxid) = durable
        {
            self.step(Event::Durable { zxid });
        }
    }

    /// Opens a connection without sending its handshake.
    pub(super) fn open(&mut self, conn: u32, certificate: Option<&str>) {
        let peer = IpAddr::V4(Ipv4Addr::LOCALHOST);
        self.step(Event::ClientOpened { conn: ConnId(conn), peer, certificate });
    }

    /// Sends a handshake, and returns the response if there is one.
    pub(super) fn greet(
        &mut self,
        conn: u32,
        session_id: i64,
        password: Option<&[u8]>,
    ) -> Option<ConnectResponse> {
        let request = ConnectRequest {
            protocol_version: 0,
            last_zxid_seen: 0,
            timeout_ms: TIMEOUT_MS as i32,
            session_id,
            password,
            read_only: Some(false),
        };
        let mut bytes = Vec::new();
        request.encode(&mut bytes);
        let earlier = self.sent.len();
        self.step(Event::ClientRequest { conn: ConnId(conn), frame: &bytes });
        let (_, reply) = self.sent.split_off(earlier).pop()?;
        Some(ConnectResponse::decode(&mut Reader::new(&reply)).unwrap())
    }

    pub(super) fn connect(&mut self, conn: u32) -> i64 {
        self.open(conn, None);
        self.greet(conn, 0, None).expect("the handshake is answered").session_id
    }

    /// Resumes a session with the password from ZooKeeper's formula. Returns whether it succeeded.
    pub(super) fn resume(&mut self, conn: u32, session: i64) -> bool {
        let response = self.greet(conn, session, Some(&session_password(session)));
        response.is_some_and(|response| response.session_id == session)
    }

    /// Advances the clock, and ticks only when the replica asks for it.
    pub(super) fn advance_time(&mut self, ms: i64) {
        let end_ms = self.now.mono_ms + ms;
        while self.now.mono_ms < end_ms {
            let due_ms = self.replica.deadline(self.now).max(self.now.mono_ms + 1);
            let next_ms = due_ms.min(end_ms);
            self.now.wall_ms += next_ms - self.now.mono_ms;
            self.now.mono_ms = next_ms;
            if due_ms <= end_ms {
                self.step(Event::Tick);
            }
        }
    }

    /// Sends a request, and returns the result code and the body of its reply.
    pub(super) fn call(
        &mut self,
        conn: u32,
        op: Op,
        body: impl FnOnce(&mut Vec<u8>),
    ) -> (Code, Vec<u8>) {
        self.request(conn, 1, op, body);
        let (to, reply) = self.sent.pop().expect("the request is answered");
        assert_eq!(to, ConnId(conn));
        let mut reader = Reader::new(&reply);
        (ReplyHeader::decode(&mut reader).unwrap().code, reader.rest().to_vec())
    }

    pub(super) fn request(&mut self, conn: u32, xid: i32, op: Op, body: impl FnOnce(&mut Vec<u8>)) {
        let mut bytes = Vec::new();
        RequestHeader { xid, op }.encode(&mut bytes);
        body(&mut bytes);
        self.step(Event::ClientRequest { conn: ConnId(conn), frame: &bytes });
    }

    pub(super) fn create(&mut self, conn: u32, xid: i32, path: &str, flags: i32) {
        self.request(conn, xid, Op::CREATE, |out| {
            encode_create(out, path, Some(b"x"), &Acl::open(), flags, None);
        });
    }

    /// Reports that the newest transaction is on disk.
    pub(super) fn sync_disk(&mut self) {
        let (zxid, _) = *self.log.last().expect("a transaction was logged");
        self.step(Event::Durable { zxid });
    }

    pub(super) fn headers(&mut self) -> Vec<(u32, i32, i64, Code)> {
        let sent = std::mem::take(&mut self.sent);
        let header = |bytes: &[u8]| ReplyHeader::decode(&mut Reader::new(bytes)).unwrap();
        sent.iter()
            .map(|(conn, bytes)| {
                let ReplyHeader { xid, zxid, code } = header(bytes);
                (conn.0, xid, zxid.0, code)
            })
            .collect()
    }
}

#[test]
fn a_write_is_answered_when_it_is_durable_and_reads_keep_their_place() {
    let mut driver = StandaloneDriver::new(Config::default());
    driver.connect(0);
    driver.is_disk_stalled = true;
    driver.create(0, 1, "/a", 0);
    driver.request(0, 2, Op::GET_DATA, |out| {
        out.put_string("/a");
        out.put_boolean(false);
    });
    driver.create(0, 3, "/a/b", 0);
    driver.create(0, 4, "/a", 0);
    driver.request(0, 5, Op::PING, |_| {});
    assert!(driver.sent.is_empty(), "nothing is durable yet");
    driver.step(Event::Durable { zxid: Zxid(2) });
    assert_eq!(driver.headers(), [(0, 1, 2, Code::OK), (0, 2, 2, Code::OK)]);
    driver.step(Event::Durable { zxid: Zxid(4) });
    let exists = (0, 4, 4, Code::NODE_EXISTS);
    assert_eq!(driver.headers(), [(0, 3, 3, Code::OK), exists, (0, -2, 4, Code::OK)]);
}

#[test]
fn an_event_comes_before_the_reply_that_shows_the_change() {
    let mut driver = StandaloneDriver::new(Config::default());
    driver.connect(0);
    driver.connect(1);
    driver.request(1, 1, Op::EXISTS, |out| {
        out.put_string("/a");
        out.put_boolean(true);
    });
    driver.request(0, 1, Op::GET_CHILDREN, |out| {
        out.put_string("/");
        out.put_boolean(true);
    });
    driver.sent.clear();
    driver.create(0, 2, "/a", 0);
    let ok = Code::OK;
    assert_eq!(driver.headers(), [(1, -1, 3, ok), (0, -1, 3, ok), (0, 2, 3, ok)]);
    driver.create(0, 3, "/b", 0);
    assert_eq!(driver.headers(), [(0, 3, 4, ok)], "one-shot watches fire once");
}

#[test]
fn a_session_that_is_silent_expires_with_its_ephemerals() {
    let mut driver = StandaloneDriver::new(Config::default());
    driver.connect(0);
    driver.create(0, 1, "/e", 1);
    for _ in 0..20 {
        driver.now.mono_ms += 1_000;
        driver.step(Event::Tick);
    }
    assert_eq!(driver.closed, [ConnId(0)]);
    assert_eq!(driver.replica.status().sessions, 0);
    assert!(driver.replica.tree().find("/e").is_none());
}

/// Goal: many sessions expire completely, and never more than one batch of transactions is pending.
/// Method: the disk is held back while time passes from deadline to deadline.
#[test]
fn many_sessions_expire_in_batches() {
    let mut driver = StandaloneDriver::new(Config::default());
    let count = 3 * EXPIRING_MAX;
    for conn in 0..count as u32 {
        driver.connect(conn);
    }
    driver.is_disk_stalled = true;
    for batches in 1..=3 {
        for _ in 0..30 {
            driver.now.mono_ms = driver.replica.deadline(driver.now).max(driver.now.mono_ms);
            driver.step(Event::Tick);
        }
        assert_eq!(driver.log.len(), count + batches * EXPIRING_MAX);
        assert!(driver.replica.deadline(driver.now) > driver.now.mono_ms, "the loop would spin");
        driver.step(Event::Durable { zxid: driver.log.last().unwrap().0 });
    }
    assert_eq!((driver.closed.len(), driver.replica.status().sessions), (count, 0));
}

/// Goal: a session ends in time though nothing else happens. Method: time passes from deadline to
/// deadline.
#[test]
fn a_silent_session_expires_on_an_idle_server() {
    let config = Config::default();
    let tick_ms = i64::from(config.tick_ms);
    let mut driver = StandaloneDriver::new(config);
    driver.connect(0);
    let begun_ms = driver.now.mono_ms;
    while driver.closed.is_empty() {
        driver.now.mono_ms = driver.replica.deadline(driver.now).max(driver.now.mono_ms + 1);
        driver.step(Event::Tick);
    }
    let took_ms = driver.now.mono_ms - begun_ms;
    assert!((10_000..=10_000 + tick_ms).contains(&took_ms), "{took_ms} ms");
}

/// Goal: a client that gets a reply may rely on its session for a whole timeout. Method: a session
/// expires, and sends a request before its end is on disk.
#[test]
fn a_session_that_expires_is_not_answered_any_more() {
    let mut driver = StandaloneDriver::new(Config::default());
    driver.connect(1);
    driver.now.mono_ms += 1_000;
    driver.step(Event::Tick);
    driver.is_disk_stalled = true;
    while driver.log.len() < 2 {
        driver.now.mono_ms += 1_000;
        driver.step(Event::Tick);
    }
    driver.sent.clear();
    driver.request(1, 1, Op::EXISTS, |out| encode_path_watch(out, "/", false));
    driver.request(1, xid::PING, Op::PING, |_| {});
    assert_eq!((driver.sent.len(), driver.closed.len()), (0, 0));
    let last = driver.log.last().expect("its end is on its way").0;
    driver.step(Event::Durable { zxid: last });
    assert_eq!(driver.closed, [ConnId(1)]);
}

/// Goal: a closing session deletes its ephemerals, and no znode that has replaced one.
#[test]
fn a_session_takes_nothing_with_it_that_is_not_its_own() {
    let mut driver = StandaloneDriver::new(Config::default());
    driver.connect(0);
    driver.connect(1);
    let delete = |driver: &mut StandaloneDriver, path: &str| {
        driver.request(0, 9, Op::DELETE, |out| {
            out.put_string(path);
            out.put_int(-1);
        });
    };
    for path in ["/kept", "/others", "/own"] {
        driver.create(0, 1, path, 1);
    }
    driver.is_disk_stalled = true;
    delete(&mut driver, "/kept");
    driver.create(0, 2, "/kept", 0);
    delete(&mut driver, "/others");
    driver.create(1, 3, "/others", 1);
    driver.request(0, 4, Op::CLOSE_SESSION, |_| {});
    let zxid = driver.log.last().unwrap().0;
    driver.step(Event::Durable { zxid });
    let tree = driver.replica.tree();
    let found = ["/kept", "/others", "/own"].map(|path| tree.find(path).is_some());
    assert_eq!(found, [true, true, false]);
}

#[test]
fn an_export_keeps_up_with_the_log() {
    let mut driver = StandaloneDriver::new(Config::default());
    driver.connect(0);
    let value = vec![7; 10_000];
    let mut out = Vec::new();
    for number in 0..30 {
        if number == 20 {
            driver.replica.begin_export(&mut out).unwrap();
        }
        driver.request(0, number + 1, Op::CREATE, |out| {
            encode_create(out, &format!("/n{number}"), Some(&value[..]), &Acl::open(), 0, None);
        });
    }

    for expected_bytes in [100_000..120_000, 1..20_000] {
        out.clear();
        assert_eq!(driver.replica.export_slice(1_000, &mut out), Some(false));
        assert!(expected_bytes.contains(&out.len()), "the slice has {} bytes", out.len());
    }
}

/// Goal: a snapshot holds the state at its zxid, whatever changes while it is written, and with the
/// log above it gives the state of now.
#[test]
fn a_snapshot_stands_at_one_zxid_while_writes_go_on() {
    let config = Config::default();
    let mut driver = StandaloneDriver::new(config.clone());
    driver.connect(0);
    for n in 0..300 {
        driver.create(0, n, &format!("/n{n}"), n % 2);
    }
    let digest = driver.replica.tree().digest();
    driver.step(Event::SnapshotRequested);
    let at = driver.snapshot.expect("a snapshot has begun");
    for n in 0..300 {
        driver.step(Event::SnapshotSlice { bytes_max: 200 });
        let path = format!("/n{}", (n * 7) % 300);
        let op = if n % 3 == 0 { Op::DELETE } else { Op::SET_DATA };
        driver.request(0, 1000 + n, op, |out| {
            out.put_string(&path);
            if op == Op::SET_DATA {
                out.put_buffer(Some(format!("other {n}").as_bytes()));
            }
            out.put_int(-1);
        });
        driver.create(0, 2000 + n, &format!("/new{n}"), 0);
    }
    while driver.replica.has_snapshot_slices() {
        driver.step(Event::SnapshotSlice { bytes_max: 200 });
    }
    let mut loader = StateLoader::new(&config);
    for piece in &driver.pieces {
        loader.load_piece(piece).expect("our own snapshot loads");
    }
    loader.snapshot_end(at).unwrap();
    for (zxid, txn) in driver.log.iter().filter(|(zxid, _)| *zxid > at) {
        loader.replay_txn(*zxid, txn).unwrap();
    }
    let recovered = loader.finish();
    assert_ne!(recovered.tree.digest(), digest);
    assert_eq!(recovered.tree.digest(), driver.replica.tree().digest());
    assert_eq!(recovered.mismatches, None);
    assert_eq!(recovered.tree.len(), driver.replica.tree().len());
    assert_eq!(recovered.tree.content_bytes(), driver.replica.tree().content_bytes());
    assert_eq!(recovered.sessions.len(), 1);
}

#[test]
fn the_log_alone_gives_the_tree_and_a_failed_multi_changes_nothing() {
    let config = Config::default();
    let mut driver = StandaloneDriver::new(config.clone());
    driver.connect(0);
    driver.create(0, 1, "/q-", 2);
    driver.request(0, 2, Op::MULTI, |out| {
        zk_wire::multi::encode_header(out, Op::CREATE.0, false, -1);
        encode_create(out, "/q-", None, &Acl::open(), 2, None);
        zk_wire::multi::encode_header(out, Op::DELETE.0, false, -1);
        out.put_string("/missing");
        out.put_int(-1);
        zk_wire::multi::encode_end(out);
    });
    driver.create(0, 3, "/q-", 2);
    assert!(driver.replica.tree().find("/q-0000000001").is_some());
    assert!(driver.replica.tree().find("/q-0000000002").is_none());
    let mut loader = StateLoader::new(&config);
    for (zxid, txn) in &driver.log {
        loader.replay_txn(*zxid, txn).unwrap();
    }
    let recovered = loader.finish();
    assert_eq!(recovered.mismatches, None);
    assert_eq!(recovered.tree.digest(), driver.replica.tree().digest());
}

/// The bytes of zab.md's golden log: createSession, create of an ephemeral, closeSession.
#[test]
fn txns_match_zookeeper_to_the_byte() {
    let mut loader = StateLoader::new(&Config::default());
    let hex = |text: &str| -> Vec<u8> {
        let text: String = text.split_whitespace().collect();
        let digits = |at: usize| u8::from_str_radix(&text[at..at + 2], 16).unwrap();
        (0..text.len()).step_by(2).map(digits).collect()
    };
    let session = "0100000000000001 00000000 0000000100000001 0000018bcfe56800 fffffff6 00007530
        00000002 0000000051c6d660";
    let create = "0100000000000001 00000001 0000000100000002 0000018bcfe56801 00000001
        00000002 2f61 00000001 78 00000001 0000001f 00000005 776f726c64 00000006 616e796f6e65 01
        00000001 00000002 000000019c98d1c4";
    let close = "0100000000000001 00000000 0000000100000003 0000018bcfe56802 fffffff5
        00000001 00000002 2f61  00000002 00000000b9a74ca4";
    for (counter, text) in [(1, session), (2, create), (3, close)] {
        loader.replay_txn(Zxid::new(1, counter), &hex(text)).unwrap();
    }
    let recovered = loader.finish();
    assert_eq!(recovered.mismatches, None, "the digests are those of Apache's server");
    assert_eq!(recovered.tree.digest(), 0xb9a7_4ca4);
}

/// Goal: as in ZooKeeper, no znode gets a TTL unless TTLs are enabled. ZooKeeper would delete such
/// a znode.
#[test]
fn a_ttl_needs_the_switch() {
    for (ttl_znodes, expected) in [(false, Code::UNIMPLEMENTED), (true, Code::OK)] {
        let mut driver = StandaloneDriver::new(Config { ttl_znodes, ..Config::default() });
        driver.connect(0);
        driver.request(0, 1, Op::CREATE_TTL, |out| {
            encode_create(out, "/lease", None, &Acl::open(), flags::PERSISTENT_TTL, Some(60_000));
        });
        assert_eq!(driver.headers(), [(0, 1, 2, expected)]);
        assert_eq!(driver.replica.tree().find("/lease").is_some(), ttl_znodes);
    }
}

/// Goal: the next snapshot begins when the disk has reported what became of the last one. Its last
/// piece may be given to the disk long before.
#[test]
fn one_snapshot_at_a_time() {
    let mut driver = StandaloneDriver::new(Config { snapshot_txns: 20, ..Config::default() });
    driver.connect(0);
    let write = |driver: &mut StandaloneDriver, from: i32| {
        for n in from..from + 30 {
            driver.create(0, n, &format!("/n{n}"), 0);
            driver.step(Event::SnapshotSlice { bytes_max: usize::MAX });
        }
    };
    write(&mut driver, 0);
    let first = driver.snapshot.take().expect("a snapshot is due");
    write(&mut driver, 100);
    assert_eq!(driver.snapshot, None, "the first one is not on disk yet");
    driver.step(Event::SnapshotTaken { zxid: first });
    write(&mut driver, 200);
    assert!(driver.snapshot.take().is_some_and(|second| second > first));
}

/// Sends the handshake that resumes a session on connection 1.
fn resume(driver: &mut StandaloneDriver, session_id: i64, timeout_ms: i32) {
    let conn = ConnId(1);
    let password = session_password(session_id);
    let request = ConnectRequest {
        protocol_version: 0,
        last_zxid_seen: 0,
        timeout_ms,
        session_id,
        password: Some(&password),
        read_only: Some(false),
    };
    let mut frame = Vec::new();
    request.encode(&mut frame);
    driver.step(Event::ClientOpened { conn, peer: Ipv4Addr::LOCALHOST.into(), certificate: None });
    driver.step(Event::ClientRequest { conn, frame: &frame });
}

#[test]
fn a_resumed_session_gets_a_longer_timeout_once_it_is_durable() {
    let mut driver = StandaloneDriver::new(Config::default());
    let session = driver.connect(0);
    driver.is_disk_stalled = true;
    resume(&mut driver, session, 30_000);
    assert_eq!((driver.sent.len(), driver.log.len()), (0, 2));
    driver.sync_disk();
    let response = ConnectResponse::decode(&mut Reader::new(&driver.sent[0].1)).unwrap();
    assert_eq!(response.timeout_ms, 30_000);
}

/// Goal: a stall lets only the handshake overtake the writes of the previous connection.
#[test]
fn a_resumed_session_waits_for_its_earlier_writes() {
    let mut driver = StandaloneDriver::new(Config::default());
    let session = driver.connect(0);
    driver.is_disk_stalled = true;
    driver.create(0, 1, "/a", 0);
    resume(&mut driver, session, 10_000);
    driver.request(1, 1, Op::EXISTS, |out| encode_path_watch(out, "/a", false));
    for (wait_ms, frames) in [(0, 0), (249, 0), (1, 1)] {
        driver.now.mono_ms += wait_ms;
        driver.step(Event::Tick);
        assert_eq!(driver.sent.len(), frames);
    }
    driver.sent.clear();
    driver.sync_disk();
    assert_eq!(driver.headers(), [(1, 1, 2, Code::OK)]);
}

#[test]
fn a_client_that_watches_a_znode_and_its_parent_gets_both_events() {
    let mut driver = StandaloneDriver::new(Config::default());
    driver.connect(0);
    driver.request(0, 1, Op::EXISTS, |out| encode_path_watch(out, "/a", true));
    driver.request(0, 2, Op::GET_CHILDREN, |out| encode_path_watch(out, "/", true));
    driver.sent.clear();
    driver.create(0, 3, "/a", 0);
    let xids = [xid::NOTIFICATION, xid::NOTIFICATION, 3];
    assert_eq!(driver.headers(), xids.map(|xid| (0, xid, 2, Code::OK)));
}

/// Goal: the name of a sequential znode depends on pending creates, so only a write can decide it.
#[test]
fn a_sequential_create_skips_a_taken_name_after_a_pending_create() {
    let mut driver = StandaloneDriver::new(Config::default());
    driver.connect(0);
    driver.connect(1);
    driver.create(0, 1, "/q", 0);
    driver.create(0, 2, "/q0000000002", 0);
    driver.is_disk_stalled = true;
    driver.create(0, 3, "/other", 0);
    driver.create(1, 1, "/q", 2);
    driver.sync_disk();
    assert!(driver.replica.tree().find("/q0000000003").is_some());
}

/// Returns a server on which connection 0 has begun to list the three children of `/p`.
fn during_long_listing() -> StandaloneDriver {
    let mut driver = StandaloneDriver::new(Config { listed_at_once_max: 2, ..Config::default() });
    driver.connect(0);
    driver.connect(1);
    for path in ["/p", "/p/a", "/p/b", "/p/c"] {
        driver.create(1, 1, path, 0);
    }
    driver.sent.clear();
    driver.request(0, 1, Op::GET_CHILDREN, |out| encode_path_watch(out, "/p", false));
    assert!(driver.sent.is_empty());
    driver
}

/// Checks that connection 1 gets the expected children of `/p` within a few ticks.
fn check_children(driver: &mut StandaloneDriver, expected: &[&str]) {
    driver.sent.clear();
    driver.request(1, 2, Op::GET_CHILDREN, |out| encode_path_watch(out, "/p", false));
    (0..10).for_each(|_| driver.step(Event::Tick));
    let mut body = Vec::new();
    body.put_strings(expected);
    let (conn, reply) = driver.sent.pop().expect("the listing is answered");
    assert_eq!((conn, &reply[ReplyHeader::BYTES..]), (ConnId(1), &body[..]));
}

#[test]
fn the_listing_of_a_closed_connection_does_not_block_the_next_one() {
    let mut driver = during_long_listing();
    driver.step(Event::ClientClosed { conn: ConnId(0) });
    check_children(&mut driver, &["a", "b", "c"]);
}

#[test]
fn a_listing_that_has_become_short_is_not_reused_for_a_later_read() {
    let mut driver = during_long_listing();
    driver.request(1, 1, Op::DELETE, |out| encode_path_int(out, "/p/c", -1));
    (0..10).for_each(|_| driver.step(Event::Tick));
    driver.create(1, 1, "/p/d", 0);
    check_children(&mut driver, &["a", "b", "d"]);
}

#[test]
fn a_ping_that_waits_for_a_listing_renews_the_session() {
    let mut driver = during_long_listing();
    for _ in 0..5 {
        driver.now.mono_ms += 1_000;
        driver.request(0, xid::PING, Op::PING, |_| {});
    }
    let session = driver.replica.sessions_from(false, 0).next().unwrap();
    assert!(session.expires_in_ms >= 10_000, "{session:?}");
}
