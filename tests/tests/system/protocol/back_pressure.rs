//! Back-pressure slows a client, and costs it neither its session nor its connection.

use std::time::{Duration, Instant};

use zk_tests::fixture::{self, RawSession};
use zk_tests::raw::{framed, new_session, request};
use zk_tests::server::{NO_SYNC, TestServer};
use zk_tests::{record, wait};
use zk_wire::{Code, Op};

const TIMEOUT_MS: i32 = 4000;

fn with_short_session() -> (TestServer, RawSession) {
    let server =
        fixture::server_with(|it| it.lines(&["tickTime=200", "maxSessionTimeout=60000", NO_SYNC]));
    let mut conn =
        RawSession::with_handshake(server.address(), &new_session(TIMEOUT_MS)).expect("an answer");
    conn.create("/mine", 1);
    (server, conn)
}

/// Repeats something for longer than the session's timeout.
fn outlast_the_session(mut step: impl FnMut()) {
    let until = Instant::now() + Duration::from_millis(TIMEOUT_MS as u64 + 1500);
    while Instant::now() < until {
        step();
        std::thread::sleep(Duration::from_millis(150));
    }
}

fn ask_for_much(conn: &mut RawSession) -> usize {
    conn.ok(Op::CREATE, &record::create("/large", &vec![0; 1_000_000], 0));
    (0..40).map(|_| conn.send(Op::GET_DATA, &record::path_watch("/large", false))).count()
}

#[test]
fn a_client_that_pings_keeps_its_session_while_its_output_waits() {
    let (_server, mut conn) = with_short_session();
    let mut replies = ask_for_much(&mut conn);
    outlast_the_session(|| {
        conn.send(Op::PING, &[]);
        replies += 1;
    });
    (0..replies).for_each(|_| assert_eq!(conn.receive().header.code, Code::OK));
    conn.stat("/mine");
}

#[test]
fn a_client_that_neither_reads_nor_pings_expires() {
    let (server, mut conn) = with_short_session();
    let mut watcher = RawSession::open(server.address());
    watcher.ok(Op::EXISTS, &record::path_watch("/mine", true));
    ask_for_much(&mut conn);
    assert_eq!(watcher.wait_event().path, "/mine");
}

#[test]
fn a_large_list_and_then_an_event_both_arrive() {
    let server = fixture::server();
    let mut writer = RawSession::open(server.address());
    writer.create("/q", 0);
    for _ in 0..300 {
        writer.create(&format!("/q/{}", "n".repeat(100_000)), 2);
    }
    let mut reader = RawSession::open(server.address());
    reader.send(Op::GET_CHILDREN, &record::path_watch("/q", true));
    let watch =
        || zk_tests::four_letter::ask(server.address(), "mntr").contains("zk_watch_count\t1");
    wait::until("the list is on its way", watch);
    writer.create("/q/new", 0);
    writer.stat("/q/new");
    assert!(reader.receive().record.len() > 30_000_000);
    assert_eq!(reader.wait_event().path, "/q");
}

/// ZooKeeper renews a session only for complete requests.
#[test]
fn a_request_that_arrives_slowly_keeps_its_session() {
    let (server, mut conn) = with_short_session();
    if server.kind().is_apache() {
        return;
    }
    let frame = framed(&request(9, Op::SET_DATA, &record::set_data("/mine", Some(&[0; 999]), -1)));
    let mut rest = &frame[..];
    outlast_the_session(|| conn.raw.send(rest.split_off(..10).unwrap()));
    conn.raw.send(rest);
    assert_eq!(conn.receive().header.code, Code::OK);
}

#[test]
fn watches_that_are_too_many_end_the_connection() {
    let server = fixture::server();
    let mut conn = RawSession::open(server.address());
    // Only the head is sent: the server does not wait for the rest.
    conn.raw.send(&[&2_000_000i32.to_be_bytes()[..], &request(-8, Op::SET_WATCHES, &[])].concat());
    conn.raw.assert_closed();
}

/// ZooKeeper closes the connection each time.
#[test]
fn a_client_that_repeats_too_large_a_request_is_slowed_down() {
    let server = fixture::server();
    if server.kind().is_apache() {
        return;
    }
    let mut conn = RawSession::open(server.address());
    let began = Instant::now();
    for _ in 0..4 {
        let code = conn.code(Op::CREATE, &record::create("/a", &vec![0; 1_200_000], 0));
        assert_eq!(code, Code::CONNECTION_LOSS);
    }
    assert!(began.elapsed() >= Duration::from_millis(700), "{:?}", began.elapsed());
    conn.create("/a", 0);
}
