//! Connections with ClickHouse's `use_xid_64`. These tests never run against ZooKeeper.

use std::net::SocketAddr;

use zk_agent::handover::state::HandoverState;
use zk_tests::certificates::TestAuthority;
use zk_tests::ensemble::{TestEnsemble, TestMember};
use zk_tests::fixture::RawSession;
use zk_tests::keeper::{ENABLED, all_writes, flags_record, wide_handshake};
use zk_tests::ports::free_address;
use zk_tests::raw::{RawConnection, framed, new_session};
use zk_tests::scratch::ScratchDir;
use zk_tests::server::{ServerKind, TestServer, TestServerOptions};
use zk_tests::tunnel::{TlsTunnel, settings};
use zk_tests::{four_letter, record};
use zk_wire::connect::ConnectResponse;
use zk_wire::{Code, Op, Reader};

const SESSION_MS: i32 = 40_000;
const THREADS: [&str; 2] = ["ioThreads=1", "ioThreads=2"];
/// The xids around these values include every special xid in their low 32 bits.
const BOUNDARIES: [i64; 3] = [1 << 31, 1 << 32, 1 << 62];
const WATCH_XID: i64 = -1;
const PING_XID: i64 = -2;
const AUTH_XID: i64 = -4;
const CLOSE_XID: i64 = i64::MAX;

fn options(lines: &[&str]) -> TestServerOptions {
    with_wide_xids(TestServerOptions::new(ServerKind::Ours)).lines(lines)
}

fn with_wide_xids(options: TestServerOptions) -> TestServerOptions {
    options.managed().lines(&[ENABLED, "agent.holdMs=60000"])
}

fn request(xid: i64, op: Op, record: &[u8]) -> Vec<u8> {
    framed(&[&xid.to_be_bytes()[..], &op.0.to_be_bytes(), record].concat())
}

fn get(path: &str) -> Vec<u8> {
    record::path_watch(path, false)
}

struct WideClient {
    raw: RawConnection,
    session: ConnectResponse,
}

impl WideClient {
    fn open(address: SocketAddr) -> WideClient {
        let mut raw = RawConnection::open(address);
        raw.send(&wide_handshake(SESSION_MS, false));
        WideClient::await_session(raw)
    }

    fn await_session(mut raw: RawConnection) -> WideClient {
        let response = raw.frame().expect("the server refused the handshake");
        let session = ConnectResponse::decode(&mut Reader::new(&response)).unwrap();
        assert_eq!((session.protocol_version, session.timeout_ms), (11, SESSION_MS));
        WideClient { raw, session }
    }

    /// Asserts that the next frame has this xid and code, and returns its record.
    #[track_caller]
    fn expect(&mut self, xid: i64, code: Code) -> Vec<u8> {
        let frame = self.raw.frame().expect("the server closed the connection");
        let mut reader = Reader::new(&frame);
        let actual_xid = reader.long("xid").unwrap();
        reader.long("zxid").unwrap();
        assert_eq!((actual_xid, Code(reader.int("err").unwrap())), (xid, code));
        reader.rest().to_vec()
    }

    #[track_caller]
    fn ok(&mut self, xid: i64, op: Op, record: &[u8]) -> Vec<u8> {
        self.raw.send(&request(xid, op, record));
        self.expect(xid, Code::OK)
    }

    /// Sends writes, reads and syncs with the xids around `boundary`, without waiting.
    fn send_pipeline(&mut self, boundary: i64) {
        let requests = pipeline(boundary).map(|(xid, op, record)| request(xid, op, &record));
        self.raw.send(&Vec::from_iter(requests).concat());
    }

    #[track_caller]
    fn expect_pipeline(&mut self, boundary: i64) {
        for (xid, _, _) in pipeline(boundary) {
            self.expect(xid, Code::OK);
        }
    }

    #[track_caller]
    fn cross_boundaries(&mut self) {
        for boundary in BOUNDARIES {
            self.send_pipeline(boundary);
            self.expect_pipeline(boundary);
        }
    }
}

fn pipeline(boundary: i64) -> impl Iterator<Item = (i64, Op, Vec<u8>)> {
    let operations = [
        (Op::CREATE, record::create("/item", b"", 2)),
        (Op::GET_DATA, get("/")),
        (Op::GET_CHILDREN2, get("/")),
        (Op::SYNC, record::path("/")),
        (Op::SET_DATA, record::set_data("/", Some(b"x"), -1)),
    ];
    let xids = boundary - 20..boundary + 20;
    xids.zip(operations.into_iter().cycle()).map(|(xid, (op, record))| (xid, op, record))
}

#[test]
fn replies_repeat_xids_beyond_32_bits() {
    for line in [THREADS[0], THREADS[1], "request_throttle_max_requests=1"] {
        let server = TestServer::start(options(&[line]));
        let mut client = WideClient::open(server.address());
        client.ok(1, Op::GET_DATA, &flags_record());
        client.cross_boundaries();
        client.ok(1 << 33, Op::MULTI, &record::multi(&all_writes("/keeper-writes")));

        // The second listing comes from the cache that both kinds of connection share.
        let expected = RawSession::open(server.address()).ok(Op::GET_CHILDREN2, &get("/"));
        assert_eq!(client.ok(1 << 34, Op::GET_CHILDREN2, &get("/")), expected);
    }
}

#[test]
fn special_xids_keep_their_meaning() {
    let server = TestServer::start(options(&[]));
    let mut client = WideClient::open(server.address());
    let mut narrow = RawSession::open(server.address());
    client.ok(AUTH_XID, Op::AUTH, &record::auth("digest", b"ann:secret"));
    client.ok(PING_XID, Op::PING, &[]);
    client.raw.send(&request(1 << 40, Op::PING, &[]));
    client.expect(PING_XID, Code::OK);

    // Both watchers share one encoded event.
    client.ok(0xffff_ffff, Op::GET_CHILDREN, &record::path_watch("/", true));
    narrow.ok(Op::GET_CHILDREN, &record::path_watch("/", true));
    client.raw.send(&request(0xffff_fffe, Op::CREATE, &record::create("/ephemeral", b"", 1)));
    assert!(client.expect(WATCH_XID, Code::OK).ends_with(&record::path("/")));
    client.expect(0xffff_fffe, Code::OK);
    assert_eq!(narrow.events().len(), 1);

    client.ok(CLOSE_XID, Op::CLOSE_SESSION, &[]);
    client.raw.assert_closed();
    assert_eq!(narrow.code(Op::EXISTS, &get("/ephemeral")), Code::NO_NODE);
}

#[test]
fn the_handshake_may_arrive_in_pieces_and_with_requests() {
    let server = TestServer::start(options(&[]));
    let bytes =
        [wide_handshake(SESSION_MS, false), request(1 << 32, Op::EXISTS, &get("/"))].concat();
    for split in [0, 4, 7, 8, 49, 50, 58] {
        let mut raw = RawConnection::open(server.address());
        raw.send(&bytes[..split]);
        four_letter::mode(server.address());
        raw.send(&bytes[split..]);
        WideClient::await_session(raw).expect(1 << 32, Code::OK);
    }
}

#[test]
fn a_refused_handshake_names_its_cause() {
    let cases = [
        (TestServerOptions::new(ServerKind::Ours), false, "use_xid_64 needs agent.keeperFeatures"),
        (options(&[]), true, "use_compression is not supported"),
    ];
    for (options, is_compressed, reason) in cases {
        let server = TestServer::start(options);
        let mut raw = RawConnection::open(server.address());
        raw.send(&wide_handshake(SESSION_MS, is_compressed));
        raw.assert_closed();
        server.wait_line(reason);
    }
}

#[test]
fn the_size_limit_does_not_count_the_wider_xid() {
    let server = TestServer::start(options(&["jute.maxbuffer=10000"]));
    let mut client = WideClient::open(server.address());
    let overhead = 8 + record::set_data("/", Some(b""), -1).len();
    let write = |bytes: usize| record::set_data("/", Some(&vec![7; bytes - overhead]), -1);
    client.ok(1 << 31, Op::SET_DATA, &write(10_000));

    // The first piece ends between the xid and the opcode.
    let oversized = request(0xffff_fff8, Op::SET_DATA, &write(10_001));
    client.raw.send(&oversized[..12]);
    four_letter::mode(server.address());
    client.raw.send(&oversized[12..]);
    client.expect(0xffff_fff8, Code::CONNECTION_LOSS);
    client.cross_boundaries();

    client.raw.send(&framed(&[0; 11]));
    client.raw.assert_closed();
    server.wait_line("the request has no header");
}

#[test]
fn a_long_pipeline_is_paused_rather_than_closed() {
    let server = TestServer::start(options(&[]));
    let mut client = WideClient::open(server.address());
    let xids = (1 << 32) - 25_000..(1 << 32) + 25_000;
    let requests = xids.clone().map(|xid| match xid % 10_000 {
        0 => request(xid, Op::SET_DATA, &record::set_data("/", None, -1)),
        _ => request(xid, Op::SYNC, &record::path("/")),
    });
    client.raw.send(&Vec::from_iter(requests).concat());
    for xid in xids {
        client.expect(xid, Code::OK);
    }
}

#[test]
fn a_narrow_client_can_follow_a_wide_one_in_its_slot() {
    let server = TestServer::start(options(&[]));
    let WideClient { raw, session } = WideClient::open(server.address());
    drop(raw);
    server.wait_line("client_lost");
    RawSession::reattach(server.address(), &session, SESSION_MS).unwrap().stat("/");
}

/// Goal: a connection keeps its width, its watch and a partially received xid through restarts.
#[test]
fn a_connection_survives_restarts_with_and_without_tls() {
    let dir = ScratchDir::new("wide-xids");
    let ca = TestAuthority::new(dir.path(), "ca");
    let tls = settings(&ca.path(), Some(&ca.issue_client("clickhouse")));
    for threads in THREADS {
        let secure = free_address();
        let mut server = TestServer::start(options(&[
            threads,
            &format!("secureClientPort={}", secure.port()),
            &format!("secureClientPortAddress={}", secure.ip()),
            &format!("ssl.keyStore.location={}", ca.issue_server("server").display()),
            &format!("ssl.trustStore.location={}", ca.path().display()),
        ]));
        let tunnel = TlsTunnel::new(secure, &tls);
        let mut clients = [server.address(), tunnel.address()].map(WideClient::open);
        for split in [2, 6, 10, 14] {
            let path = format!("/{split}");
            let watch = request(1 << 32, Op::EXISTS, &record::path_watch(&path, true));
            let read = request(0xffff_fffe, Op::EXISTS, &get("/"));
            for client in &mut clients {
                client.raw.send(&[&watch[..], &read[..split]].concat());
                client.expect(1 << 32, Code::NO_NODE);
            }
            server.terminate();
            server.restart();
            RawSession::open(server.address()).create(&path, 0);
            for client in &mut clients {
                client.expect(WATCH_XID, Code::OK);
                client.raw.send(&read[split..]);
                client.expect(0xffff_fffe, Code::OK);
                client.cross_boundaries();
            }
        }
    }
}

/// Goal: the next process continues a partially written reply, and does not widen it again.
#[test]
fn unsent_replies_survive_a_restart() {
    for threads in THREADS {
        let mut server = TestServer::start(options(&[threads]));
        let mut client = WideClient::open(server.address());
        client.ok(1, Op::CREATE, &record::create("/large", &[7; 100_000], 0));
        let mut xids = 0xffff_fff0..0xffff_fff0;
        let mut is_unsent = false;
        while !is_unsent {
            for _ in 0..3 {
                client.raw.send(&request(xids.end, Op::GET_DATA, &get("/large")));
                xids.end += 1;
            }
            four_letter::mode(server.address());
            server.terminate();
            let stored = server.take_handover();
            let state = HandoverState::decode(stored.state.as_ref().unwrap()).unwrap();
            is_unsent = !state.conns[0].output.is_empty();
            server.restart_with(stored);
        }
        for xid in xids {
            assert_eq!(client.expect(xid, Code::OK)[4..100_004], [7; 100_000]);
        }
    }
}

/// Goal: requests that are in flight during an election or a restart get their own xids back.
#[test]
fn a_connection_survives_elections_and_restarts_of_members() {
    for line in ["agent.linearizableReads=false", "agent.linearizableReads=true"] {
        let members = TestMember::all(&[(ServerKind::Ours, "participant"); 3]);
        let mut ensemble =
            TestEnsemble::start_with(&members, |_, options| with_wide_xids(options).line(line));
        let leader = ensemble.wait_serving(3);
        let follower = (leader + 1) % 3;
        let mut client = WideClient::open(ensemble.address(follower));
        client.cross_boundaries();

        ensemble.servers[leader].signal("STOP");
        client.send_pipeline(1 << 32);
        four_letter::mode(ensemble.address(follower));
        ensemble.respawn(leader);
        client.expect_pipeline(1 << 32);

        for index in 0..3 {
            ensemble.wait_serving(3);
            client.send_pipeline(1 << 31);
            ensemble.restart_keeping_config(index);
            client.expect_pipeline(1 << 31);
        }
        ensemble.assert_no_mismatch();
    }
}

/// Goal: a request that has an alias but no reply yet is answered by the next process.
/// Method: restart a member while it holds the request because it has no quorum.
#[test]
fn a_held_request_keeps_its_xid_through_a_restart() {
    let members = TestMember::all(&[(ServerKind::Ours, "participant"); 3]);
    let mut ensemble = TestEnsemble::start_with(&members, |_, options| with_wide_xids(options));
    let leader = ensemble.wait_serving(3);
    let [follower, other] = [(leader + 1) % 3, (leader + 2) % 3];
    let mut client = WideClient::open(ensemble.address(follower));
    for index in [other, leader] {
        ensemble.servers[index].kill();
    }

    let server = &mut ensemble.servers[follower];
    server.wait_line("clients: held count=1");
    client.send_pipeline(1 << 32);
    four_letter::mode(server.address());
    server.terminate();
    ensemble.respawn(follower);
    ensemble.servers[follower].wait_line("adopted connections=1");
    ensemble.respawn(other);
    client.expect_pipeline(1 << 32);
}

/// Goal: a release without wide xids closes only the wide connection, whose session survives.
/// Method: remove the last part of the state, which such a release ignores.
#[test]
fn a_rollback_closes_only_the_wide_connection() {
    let mut server = TestServer::start(options(&[]));
    let mut wide = WideClient::open(server.address());
    wide.ok(1 << 32, Op::CREATE, &record::create("/ephemeral", b"", 1));
    let mut narrow =
        RawSession::with_handshake(server.address(), &new_session(SESSION_MS)).unwrap();
    server.terminate();

    let mut stored = server.take_handover();
    let bytes = stored.state.take().unwrap();
    let mut state = HandoverState::decode(&bytes).unwrap();
    for conn in &mut state.conns {
        if conn.xid_aliases.take().is_some() {
            conn.core.clear();
        }
    }
    let older = state.encode();
    assert!(bytes[12..].starts_with(&older[12..]), "only the last part may differ");
    stored.state = Some(older);
    server.restart_with(stored);

    assert_eq!(wide.raw.rest(), b"");
    assert_eq!(narrow.stat("/ephemeral").ephemeral_owner, wide.session.session_id);
    server.wait_line("adopted connections=1 closed=1");
}
