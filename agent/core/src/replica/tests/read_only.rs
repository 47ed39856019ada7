//! Read-only mode: when it begins, which clients it serves, and when it ends.

use zk_wire::connect::{ConnectRequest, ConnectResponse, session_password};
use zk_wire::request::encode_create;
use zk_wire::{Acl, Code, Op};

use super::testbed::{NEW_SESSION, TestEnsemble, withhold_new_leader};
use crate::config::LocalSessionMode;
use crate::event::Event;
use crate::ids::ConnId;
use crate::log_events::READ_ONLY;
use crate::replica::ServerRole;

const ANN: ConnId = ConnId(1);
const BEN: ConnId = ConnId(2);

/// Creates a znode on three servers led by server 3, and then stops servers 2 and 3.
fn alone(sessions: LocalSessionMode) -> TestEnsemble {
    let mut bed = TestEnsemble::with(&[1, 2, 3], move |config| {
        config.local_sessions = sessions;
        config.read_only_after_ms = Some(2_000);
    });
    let xid = bed.create(1, "/a");
    assert_eq!(bed.answer(1, xid), Some(Code::OK), "{}", bed.logs());
    for sid in [2, 3] {
        bed.crash(sid);
    }
    bed.deliver();
    bed
}

fn role(bed: &TestEnsemble) -> ServerRole {
    bed.nodes[&1].replica.as_ref().unwrap().role()
}

fn greet(bed: &mut TestEnsemble, conn: ConnId, session: (i64, &[u8]), read_only: Option<bool>) {
    let request = ConnectRequest {
        timeout_ms: 6_000,
        session_id: session.0,
        password: Some(session.1),
        read_only,
        ..NEW_SESSION
    };
    bed.connect_client(1, conn, &request);
    bed.deliver();
}

fn greeted(bed: &TestEnsemble, conn: ConnId) -> Option<ConnectResponse> {
    bed.nodes[&1].extra_clients[&conn].connect_response.clone()
}

fn closed(bed: &TestEnsemble, conn: ConnId) -> bool {
    bed.nodes[&1].extra_clients[&conn].closed
}

#[test]
fn read_only_mode_begins_after_a_delay_and_ends_with_an_election() {
    for sessions in [LocalSessionMode::Off, LocalSessionMode::On] {
        let mut bed = alone(sessions);
        assert_eq!(role(&bed), ServerRole::Looking, "{}", bed.logs());
        bed.advance_time(1_900);
        assert_eq!(role(&bed), ServerRole::Looking, "{}", bed.logs());
        greet(&mut bed, ANN, (0, &[]), Some(true));
        assert!(closed(&bed, ANN) && greeted(&bed, ANN).is_none());
        bed.advance_time(200);
        assert_eq!(role(&bed), ServerRole::ReadOnly, "{}", bed.logs());
        // A client that does not accept read-only mode gets no session.
        for would_write in [Some(false), None] {
            greet(&mut bed, ANN, (0, &[]), would_write);
            assert!(closed(&bed, ANN) && greeted(&bed, ANN).is_none());
        }
        greet(&mut bed, ANN, (0, &[]), Some(true));
        let ann = greeted(&bed, ANN).expect("an answer");
        assert!(ann.session_id >> 56 == 1 && ann.read_only == Some(true) && !closed(&bed, ANN));
        bed.advance_time(1_000);
        bed.start(2);
        bed.advance_time(3_000);
        assert!(bed.leader().is_some(), "{}", bed.logs());
        assert!(closed(&bed, ANN), "{}", bed.logs());
        assert_ne!(role(&bed), ServerRole::ReadOnly);
        // The session has ended with read-only mode.
        greet(&mut bed, BEN, (ann.session_id, &ann.password), Some(true));
        let refused = greeted(&bed, BEN).expect("an answer");
        assert_eq!((refused.session_id, refused.read_only), (0, Some(false)));
    }
}

/// Without a leader this server cannot know whether a global session is alive.
#[test]
fn read_only_mode_neither_renews_nor_closes_a_global_session() {
    let mut bed = alone(LocalSessionMode::On);
    bed.advance_time(2_100);
    assert_eq!(role(&bed), ServerRole::ReadOnly, "{}", bed.logs());
    let id = 0x0200_0000_0000_0007;
    greet(&mut bed, ANN, (id, &session_password(id)), Some(true));
    assert!(closed(&bed, ANN) && greeted(&bed, ANN).is_none(), "{}", bed.logs());
}

#[test]
fn an_incomplete_database_is_not_served_in_read_only_mode() {
    let mut bed = alone(LocalSessionMode::On);
    bed.replica(1).pipeline.assume_fuzzy();
    bed.advance_time(5_000);
    assert_eq!(role(&bed), ServerRole::Looking, "{}", bed.logs());
    bed.start(2);
    bed.advance_time(3_000);
    assert!(bed.leader().is_some(), "{}", bed.logs());
    bed.crash(2);
    bed.advance_time(3_500);
    assert_eq!(role(&bed), ServerRole::ReadOnly, "it was whole in between: {}", bed.logs());
}

#[test]
fn a_stopping_server_does_not_serve_in_read_only_mode() {
    for after_ms in [500, 2_500] {
        let mut bed = alone(LocalSessionMode::On);
        bed.advance_time(after_ms);
        bed.step(1, Event::Stopping);
        bed.step(1, Event::Stopped);
        assert_eq!(role(&bed), ServerRole::Looking, "{}", bed.logs());
        bed.advance_time(5_000);
        assert_eq!(role(&bed), ServerRole::Looking, "{}", bed.logs());
    }
}

#[test]
fn writes_and_syncs_are_refused_in_read_only_mode() {
    let mut bed = alone(LocalSessionMode::On);
    bed.advance_time(2_500);
    let zxid = bed.nodes[&1].replica.as_ref().unwrap().tree().last_zxid();
    greet(&mut bed, ANN, (0, &[]), Some(true));
    let writes = [
        Op::SYNC,
        Op::CREATE,
        Op::CREATE2,
        Op::CREATE_TTL,
        Op::CREATE_CONTAINER,
        Op::DELETE,
        Op::SET_DATA,
        Op::SET_ACL,
        Op::MULTI,
        Op::RECONFIG,
    ];
    for (xid, op) in (1..).zip(writes) {
        bed.send(1, ANN, xid, op, &[]);
    }
    bed.send(1, ANN, 20, Op::EXISTS, b"\0\0\0\x02/a\0");
    bed.send(1, ANN, -2, Op::PING, &[]);
    bed.send(1, ANN, 21, Op::CLOSE_SESSION, &[]);
    let replies = &bed.nodes[&1].extra_clients[&ANN].replies;
    assert!(replies.iter().all(|reply| reply.zxid == zxid));
    let (refused, done) = replies.split_at(writes.len());
    assert!(refused.iter().all(|reply| reply.code == Code::NOT_READ_ONLY), "{refused:?}");
    let xids: Vec<i32> = done.iter().map(|reply| reply.xid).collect();
    assert_eq!(xids, [20, -2, 21]);
    assert!(done.iter().all(|reply| reply.code == Code::OK) && closed(&bed, ANN));
    assert_eq!(bed.nodes[&1].replica.as_ref().unwrap().pipeline.logged(), zxid);
}

/// The tree may be stale, so it does not prove that the znode still exists.
#[test]
fn a_create_of_an_existing_znode_is_refused() {
    let mut bed = alone(LocalSessionMode::Off);
    bed.advance_time(2_500);
    greet(&mut bed, ANN, (0, &[]), Some(true));
    let mut create = Vec::new();
    encode_create(&mut create, "/a", None, &Acl::open(), 0, None);
    bed.send(1, ANN, 1, Op::CREATE, &create);
    assert_eq!(bed.nodes[&1].extra_clients[&ANN].replies[0].code, Code::NOT_READ_ONLY);
}

#[test]
fn read_only_sessions_are_local_and_global_sessions_do_not_expire() {
    let mut bed = alone(LocalSessionMode::Off);
    let replica = bed.nodes[&1].replica.as_ref().unwrap();
    let (session, _) = replica.sessions().next().expect("the first client's");
    bed.advance_time(2_500);
    let password = zk_wire::connect::session_password(session);
    greet(&mut bed, ANN, (session, &password), Some(true));
    assert!(closed(&bed, ANN) && greeted(&bed, ANN).is_none(), "no answer is no refusal");
    // Local sessions can be resumed, and they expire.
    greet(&mut bed, ANN, (0, &[]), Some(true));
    let ann = greeted(&bed, ANN).expect("an answer");
    bed.advance_time(4_000);
    greet(&mut bed, BEN, (ann.session_id, &ann.password), Some(true));
    assert_eq!(greeted(&bed, BEN).map(|again| again.session_id), Some(ann.session_id));
    assert!(closed(&bed, ANN) && !closed(&bed, BEN));
    bed.advance_time(8_000);
    assert!(closed(&bed, BEN), "{}", bed.logs());
    greet(&mut bed, ANN, (ann.session_id, &ann.password), Some(true));
    // Only a server with a leader reports that a session has expired.
    assert!(closed(&bed, ANN) && greeted(&bed, ANN).is_none(), "{}", bed.logs());
    // Without a leader no global session expires.
    assert!(bed.nodes[&1].replica.as_ref().unwrap().knows_session(session));
}

#[test]
fn read_only_mode_does_not_begin_while_a_server_synchronizes() {
    let mut bed = alone(LocalSessionMode::On);
    bed.edit_sent = withhold_new_leader;
    bed.start(2);
    bed.advance_time(3_000);
    assert_eq!(bed.count_lines(1, READ_ONLY), 0, "{}", bed.logs());
}

/// Goal: a snapshot may be fuzzy, so it is served only together with the transactions after it.
#[test]
fn a_snapshot_from_an_unfinished_synchronization_is_not_served() {
    let mut bed = TestEnsemble::with(&[1, 2, 3], |config| {
        config.read_only_after_ms = Some(500);
        config.cache_txns_min = 1;
        config.cache_bytes_max = 0;
        config.log_sync_permille = None;
    });
    bed.crash(1);
    for path in ["/a", "/b", "/c"] {
        bed.create(2, path);
    }
    bed.slow_snapshots.insert(1);
    bed.start(1);
    bed.advance_time(300);
    bed.delayed.insert(3);
    bed.slow_snapshots.clear();
    bed.step(1, Event::SnapshotSlice { bytes_max: usize::MAX });
    assert!(bed.has(1, "/c") && !bed.nodes[&1].serves, "{}", bed.logs());

    bed.crash(2);
    bed.crash(3);
    bed.advance_time(2_000);
    assert_eq!(role(&bed), ServerRole::Looking);
    assert_eq!(bed.count_lines(1, "not read-only"), 1, "{}", bed.logs());
}

#[test]
fn a_read_only_handshake_does_not_wait_for_an_uncommitted_transaction() {
    let mut bed = TestEnsemble::with(&[1, 2, 3], |config| config.read_only_after_ms = Some(500));
    bed.create(2, "/opens-the-session");
    bed.slow.extend([2, 3]);
    bed.create(2, "/uncommitted");
    bed.crash(2);
    bed.crash(3);
    bed.advance_time(1_000);
    greet(&mut bed, ANN, (0, &[]), Some(true));
    let ann = greeted(&bed, ANN).unwrap();
    greet(&mut bed, BEN, (ann.session_id, &ann.password), Some(true));
    assert_eq!(greeted(&bed, BEN).map(|again| again.session_id), Some(ann.session_id));
}

#[test]
fn a_read_only_server_does_not_throttle_behind_a_write_that_cannot_commit() {
    let mut bed = TestEnsemble::with(&[1, 2, 3], |config| {
        config.read_only_after_ms = Some(500);
        config.throttle_requests_max = 1;
    });
    bed.create(3, "/opens-the-session");
    bed.delayed.extend([1, 2]);
    bed.create(3, "/uncommitted");
    (1..=2).for_each(|sid| bed.crash(sid));
    bed.advance_time(8_000);
    let conn = ConnId(1);
    bed.connect_client(3, conn, &ConnectRequest { read_only: Some(true), ..NEW_SESSION });
    bed.send_read(3, conn, Op::EXISTS, "/", false);
    assert_eq!(bed.results(3, conn), [(1, Code::OK)], "{}", bed.logs());
}
