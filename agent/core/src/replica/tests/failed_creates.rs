//! Goal: a single create of an existing znode fails without a transaction, but only if an ordinary
//! write could have had the same result.
//!
//! Method: a server's incoming packets are delayed, so that the state changes while a create waits
//! for its sync. Server 3 leads.

use zk_wire::connect::{ConnectRequest, session_password};
use zk_wire::request::{encode_create, encode_path_int, encode_path_watch, encode_set_acl, flags};
use zk_wire::{Acl, Code, Op, Writer, Zxid, perms};

use super::standalone::StandaloneDriver;
use super::testbed::{NEW_SESSION, TestEnsemble};
use crate::config::{Config, LocalSessionMode};
use crate::event::Event;
use crate::ids::ConnId;
use crate::members::Sid;
use crate::time::Now;

const FOLLOWER: Sid = 1;
const OTHER: Sid = 2;
const LEADER: Sid = 3;
const EXISTS: Option<Code> = Some(Code::NODE_EXISTS);
const OK: Option<Code> = Some(Code::OK);

/// Starts three servers that have the znode `/a` and one client each.
fn ensemble_with(change: fn(&mut Config)) -> TestEnsemble {
    let mut bed = TestEnsemble::with(&[FOLLOWER, OTHER, LEADER], change);
    assert_eq!(bed.leader(), Some(LEADER));
    bed.create(FOLLOWER, "/a");
    bed.create(OTHER, "/other");
    bed.create(LEADER, "/leader");
    bed
}

fn ensemble() -> TestEnsemble {
    ensemble_with(|config| config.skip_acl = false)
}

/// Starts a standalone server with two clients, and creates `/a` at zxid 3.
fn standalone(config: Config) -> StandaloneDriver {
    let mut driver = StandaloneDriver::new(config);
    driver.connect(0);
    driver.connect(1);
    driver.create(0, 1, "/a", 0);
    assert_eq!(driver.headers(), [(0, 1, 3, Code::OK)]);
    driver
}

fn txn_count(bed: &TestEnsemble) -> usize {
    bed.nodes[&LEADER].log.len()
}

fn delete(bed: &mut TestEnsemble, sid: Sid) -> i32 {
    bed.request(sid, Op::DELETE, |out| encode_path_int(out, "/a", -1))
}

fn exists(bed: &mut TestEnsemble, sid: Sid) -> i32 {
    bed.request(sid, Op::EXISTS, |out| encode_path_watch(out, "/a", false))
}

fn session_at(bed: &mut TestEnsemble, sid: Sid) -> i64 {
    bed.replica(sid).conn_status(ConnId(0)).unwrap().session
}

#[test]
fn the_failure_needs_a_sync_but_no_disk() {
    for sid in [FOLLOWER, LEADER] {
        let mut bed = ensemble();
        let txns = txn_count(&bed);
        let writes = bed.replica(sid).metrics().counts.writes;
        bed.slow.extend([FOLLOWER, OTHER, LEADER]);
        bed.delayed.insert(sid);
        let xids = [bed.create(sid, "/a"), exists(&mut bed, sid)];
        assert_eq!(xids.map(|xid| bed.answer(sid, xid)), [None, None]);
        bed.release(sid);
        assert_eq!(xids.map(|xid| bed.answer(sid, xid)), [EXISTS, OK]);
        assert_eq!(txn_count(&bed), txns);
        assert_eq!(bed.replica(sid).metrics().counts.writes, writes + 1);
        assert_eq!(bed.replica(sid).conn_status(ConnId(0)).unwrap().outstanding, 0);
    }
}

#[test]
fn the_test_switch_and_local_sessions_log_the_failure() {
    for mut bed in [
        ensemble_with(|config| config.logs_failed_creates = true),
        ensemble_with(|config| config.local_sessions = LocalSessionMode::On),
    ] {
        let txns = txn_count(&bed);
        let xid = bed.create(FOLLOWER, "/a");
        assert_eq!(bed.answer(FOLLOWER, xid), EXISTS);
        assert_eq!(txn_count(&bed), txns + 1);
    }
}

#[test]
fn a_create_succeeds_if_the_sync_reveals_a_delete() {
    let mut bed = ensemble();
    bed.delayed.insert(FOLLOWER);
    delete(&mut bed, OTHER);
    let xids = [
        bed.create(FOLLOWER, "/a"),
        bed.request(FOLLOWER, Op::SYNC, |out| out.put_string("/")),
        exists(&mut bed, FOLLOWER),
    ];
    bed.release(FOLLOWER);
    assert_eq!(xids.map(|xid| bed.answer(FOLLOWER, xid)), [OK; 3]);
}

#[test]
fn the_acl_is_checked_again_with_the_original_identities() {
    let mut bed = ensemble();
    bed.delayed.insert(FOLLOWER);
    let read_only = [Acl::new(perms::READ, "world", "anyone")];
    bed.request(OTHER, Op::SET_ACL, |out| encode_set_acl(out, "/", &read_only, -1));
    let xid = bed.create(FOLLOWER, "/a");
    bed.step(FOLLOWER, Event::ClientTrusted { conn: ConnId(0) });
    bed.release(FOLLOWER);
    assert_eq!(bed.answer(FOLLOWER, xid), Some(Code::NO_AUTH));
}

#[test]
fn a_session_that_has_moved_or_ended_gets_no_answer() {
    for has_moved in [false, true] {
        let mut bed = ensemble();
        let session = session_at(&mut bed, FOLLOWER);
        bed.delayed.insert(FOLLOWER);
        if has_moved {
            let password = session_password(session);
            let request =
                ConnectRequest { session_id: session, password: Some(&password), ..NEW_SESSION };
            bed.connect_client(OTHER, ConnId(1), &request);
        } else {
            bed.step(LEADER, Event::EndSession { session });
        }
        bed.deliver();
        let xid = bed.create(FOLLOWER, "/a");
        bed.release(FOLLOWER);
        assert_eq!(bed.answer(FOLLOWER, xid), None);
        assert!(bed.replica(FOLLOWER).conn_status(ConnId(0)).is_none());
    }
}

#[test]
fn a_session_that_begins_to_close_during_the_sync_gets_no_answer() {
    let mut bed = ensemble();
    let session = session_at(&mut bed, LEADER);
    bed.slow.extend([FOLLOWER, OTHER]);
    bed.delayed.insert(LEADER);
    let xid = bed.create(LEADER, "/a");
    bed.step(LEADER, Event::EndSession { session });
    bed.release(LEADER);
    bed.resume_disk(FOLLOWER);
    assert_eq!(bed.answer(LEADER, xid), None);
    assert!(bed.replica(LEADER).conn_status(ConnId(0)).is_none());
}

#[test]
fn a_pipeline_does_not_wait_for_the_sync() {
    for sid in [FOLLOWER, LEADER] {
        let mut bed = ensemble();
        let txns = txn_count(&bed);
        bed.delayed.insert(sid);
        let xids = [bed.create(sid, "/a"), exists(&mut bed, sid), delete(&mut bed, sid)];
        assert_eq!(txn_count(&bed), txns + 2, "both writes are proposed immediately");
        bed.release(sid);
        assert_eq!(xids.map(|xid| bed.answer(sid, xid)), [EXISTS, OK, OK]);

        // The first create may begin another pipeline. The second follows a single write.
        for _ in 0..2 {
            let xid = bed.create(sid, "/other");
            assert_eq!(bed.answer(sid, xid), EXISTS);
            assert_eq!(txn_count(&bed), txns + 3);
        }
    }
}

#[test]
fn an_abandoned_sync_does_not_confirm_a_later_one() {
    let mut bed = ensemble();
    bed.delayed.insert(FOLLOWER);
    bed.create(FOLLOWER, "/a");
    let write = bed.create(FOLLOWER, "/b");
    bed.delayed.insert(LEADER);
    let sync = bed.request(FOLLOWER, Op::SYNC, |out| out.put_string("/"));
    bed.release(FOLLOWER);
    assert_eq!([write, sync].map(|xid| bed.answer(FOLLOWER, xid)), [OK, None]);
    bed.release(LEADER);
    assert_eq!(bed.answer(FOLLOWER, sync), OK);
}

#[test]
fn a_deferred_create_survives_an_election() {
    let mut bed = ensemble();
    bed.delayed.insert(LEADER);
    let creates = [FOLLOWER, OTHER].map(|sid| (sid, bed.create(sid, "/a")));
    bed.crash(LEADER);
    bed.advance_time(1_500);
    assert_eq!(creates.map(|(sid, xid)| bed.answer(sid, xid)), [EXISTS; 2], "{}", bed.logs());
}

#[test]
fn a_stopping_server_waits_for_the_answer() {
    for sid in [FOLLOWER, LEADER] {
        let mut bed = ensemble();
        bed.delayed.insert(sid);
        let xid = bed.create(sid, "/a");
        bed.step(sid, Event::Stopping);
        assert!(!bed.replica(sid).is_idle());
        bed.release(sid);
        assert_eq!(bed.answer(sid, xid), EXISTS);
        assert!(bed.replica(sid).is_idle());
    }
}

/// The first create is deferred when the server begins to stop. The second arrives during the
/// handover, so the next process answers it.
#[test]
fn creates_are_answered_across_a_handover() {
    let mut bed = ensemble();
    let conn = ConnId(1);
    bed.connect_client(FOLLOWER, conn, &NEW_SESSION);
    bed.deliver();
    let txns = txn_count(&bed);
    let mut create = Vec::new();
    encode_create(&mut create, "/a", None, &Acl::open(), flags::PERSISTENT, None);

    bed.send(FOLLOWER, conn, 1, Op::CREATE, &create);
    bed.step(FOLLOWER, Event::Stopping);
    bed.deliver();
    bed.step(FOLLOWER, Event::HandingOver);
    bed.send(FOLLOWER, conn, 2, Op::CREATE, &create);
    let head = bed.replica(FOLLOWER).hand_over(0).unwrap();
    let mut state = Vec::new();
    let now = Now { mono_ms: 0, wall_ms: 0 };
    bed.replica(FOLLOWER).hand_over_conn(now, conn, &mut state).unwrap();

    let client = bed.nodes.get_mut(&FOLLOWER).unwrap().extra_clients.remove(&conn).unwrap();
    assert_eq!(client.replies.len(), 1);
    bed.crash(FOLLOWER);
    bed.start(FOLLOWER);
    bed.nodes.get_mut(&FOLLOWER).unwrap().extra_clients.insert(conn, client);
    let conns = [(conn, state.as_slice())];
    bed.step(FOLLOWER, Event::ConnectionsAdopted { head: &head, conns: &conns });
    bed.advance_time(1_500);

    let replies = &bed.nodes[&FOLLOWER].extra_clients[&conn].replies;
    let results: Vec<_> = replies.iter().map(|reply| (reply.xid, reply.code)).collect();
    assert_eq!(results, [(1, Code::NODE_EXISTS), (2, Code::NODE_EXISTS)], "{}", bed.logs());
    assert_eq!(txn_count(&bed), txns);
}

#[test]
fn the_audit_entries_match_those_of_a_logged_failure() {
    for sid in [FOLLOWER, LEADER] {
        let mut unlogged = ensemble_with(|config| config.audit = true);
        let mut logged = ensemble_with(|config| {
            config.audit = true;
            config.logs_failed_creates = true;
        });
        unlogged.create(sid, "/a");
        logged.create(sid, "/a");
        assert_eq!(txn_count(&unlogged) + 1, txn_count(&logged));
        assert!(!unlogged.nodes[&sid].audit_log.last().unwrap().success);
        for (member, server) in &unlogged.nodes {
            assert_eq!(server.audit_log, logged.nodes[member].audit_log);
        }
    }
}

#[test]
fn a_full_disk_refuses_the_create() {
    let mut bed = ensemble();
    bed.delayed.insert(FOLLOWER);
    let deferred = bed.create(FOLLOWER, "/a");
    bed.step(FOLLOWER, Event::DiskSpace { available: false });
    bed.release(FOLLOWER);
    let xids = [deferred, bed.create(FOLLOWER, "/a")];
    assert_eq!(xids.map(|xid| bed.answer(FOLLOWER, xid)), [Some(Code::SYSTEM_ERROR); 2]);
}

#[test]
fn only_node_exists_is_answered_without_a_zxid() {
    let open = Acl::open();
    for (op, mode, acl, data_bytes, zxid, code) in [
        (Op::CREATE, flags::PERSISTENT, &open[..], 1, 3, Code::NODE_EXISTS),
        (Op::CREATE2, flags::EPHEMERAL, &open[..], 1, 3, Code::NODE_EXISTS),
        (Op::CREATE_CONTAINER, flags::CONTAINER, &open[..], 1, 3, Code::NODE_EXISTS),
        (Op::CREATE_TTL, flags::PERSISTENT_TTL, &open[..], 1, 3, Code::NODE_EXISTS),
        (Op::CREATE, flags::PERSISTENT, &open[..], 64 << 10, 4, Code::NODE_EXISTS),
        (Op::CREATE, flags::PERSISTENT_SEQUENTIAL, &open[..], 1, 4, Code::OK),
        (Op::CREATE, 99, &open[..], 1, 4, Code::BAD_ARGUMENTS),
        (Op::CREATE, flags::PERSISTENT, &open[..0], 1, 4, Code::INVALID_ACL),
    ] {
        let mut driver = standalone(Config::default());
        let data = vec![0; data_bytes];
        let ttl_ms = (op == Op::CREATE_TTL).then_some(1_000);
        driver.request(0, 2, op, |out| encode_create(out, "/a", Some(&data), acl, mode, ttl_ms));
        assert_eq!(driver.headers(), [(0, 2, zxid, code)], "{op:?} with flags {mode}");
    }
}

#[test]
fn a_create_follows_a_pending_delete() {
    let mut driver = standalone(Config::default());
    driver.is_disk_stalled = true;
    driver.request(0, 2, Op::DELETE, |out| encode_path_int(out, "/a", -1));
    driver.create(1, 1, "/a", 0);
    driver.step(Event::Durable { zxid: Zxid(5) });
    assert_eq!(driver.headers(), [(0, 2, 4, Code::OK), (1, 1, 5, Code::OK)]);
}

#[test]
fn the_create_waits_in_the_throttle() {
    let mut driver = standalone(Config { throttle_requests_max: 1, ..Config::default() });
    driver.is_disk_stalled = true;
    driver.create(0, 2, "/b", 0);
    driver.create(1, 1, "/a", 0);
    assert!(driver.sent.is_empty());
    driver.step(Event::Durable { zxid: Zxid(4) });
    assert_eq!(driver.headers(), [(0, 2, 4, Code::OK), (1, 1, 4, Code::NODE_EXISTS)]);
}
