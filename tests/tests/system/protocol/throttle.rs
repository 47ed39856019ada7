//! Group B, rows 17 and 18: the request throttle.

use zk_tests::fixture::RawSession;
use zk_tests::raw::{framed, request};
use zk_tests::{fixture, record};
use zk_wire::{Code, Op};

const REQUESTS: i32 = 600;

fn send_flood(conn: &mut RawSession) {
    let mut bytes = Vec::new();
    for xid in 1..=REQUESTS {
        let body = request(xid, Op::SET_DATA, &record::set_data("/n", Some(b"x"), -1));
        bytes.extend_from_slice(&framed(&body));
    }
    conn.raw.send(&bytes);
}

/// Sends many writes at once. Checks the order of the replies, and counts them by result code.
fn flood(conns: &mut [RawSession]) -> (i32, i32) {
    conns.iter_mut().for_each(send_flood);
    let mut done = 0;
    let mut throttled = 0;
    for conn in conns {
        for xid in 1..=REQUESTS {
            let header = conn.receive().header;
            assert_eq!(header.xid, xid);
            match header.code {
                Code::OK => done += 1,
                Code::THROTTLED_OP => throttled += 1,
                other => panic!("{xid}: {other}"),
            }
        }
    }
    (done, throttled)
}

/// B17: with a limit of one request in flight, the other requests wait and are all executed.
#[test]
fn requests_wait_for_their_turn() {
    let server = fixture::server_with(|options| {
        options
            .property("zookeeper.request_throttle_max_requests", "1")
            .property("zookeeper.request_throttle_stall_time", "5")
    });
    let mut conns = [RawSession::open(server.address()), RawSession::open(server.address())];
    conns[0].create("/n", 0);
    assert_eq!(flood(&mut conns), (REQUESTS * 2, 0));
    assert_eq!(conns[0].stat("/n").version, REQUESTS * 2);
}

/// B17: the queued requests of a closed connection are dropped.
#[test]
fn queued_requests_are_dropped_when_their_connection_closes() {
    let server = fixture::server_with(|options| {
        options.property("zookeeper.request_throttle_max_requests", "1")
    });
    let mut conn = RawSession::open(server.address());
    conn.create("/n", 0);
    let mut gone = RawSession::open(server.address());
    send_flood(&mut gone);
    gone.receive();
    drop(gone);
    // This write is queued after the remaining requests of the closed connection.
    conn.ok(Op::SET_DATA, &record::set_data("/n", Some(b"mine"), -1));
    let (data, stat) = conn.data("/n");
    assert_eq!(data.as_deref(), Some(&b"mine"[..]), "nothing came behind");
    assert!(stat.version < REQUESTS, "everything was carried out: {}", stat.version);
}

/// B18: a request that has waited for longer than the limit is refused, without a transaction.
#[test]
fn requests_that_waited_too_long_are_refused() {
    let server = fixture::server_with(|options| {
        options
            .property("zookeeper.request_throttle_max_requests", "1")
            .property("zookeeper.throttled_op_wait_time", "1")
    });
    let mut conns = [RawSession::open(server.address()), RawSession::open(server.address())];
    conns[0].create("/n", 0);
    let (done, throttled) = flood(&mut conns);
    assert!(done > 0, "the first did not wait");
    assert!(throttled > 0, "{REQUESTS} syncs took less than 2 ms");
    assert_eq!(conns[0].stat("/n").version, done);
}
