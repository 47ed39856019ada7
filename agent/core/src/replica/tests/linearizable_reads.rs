//! With `agent.linearizableReads`, a read waits for a sync that is sent after it.
//!
//! Method: server 3 leads, and the test delays the packets for a server or stalls its disk.

use zk_wire::request::{encode_create, encode_path_watch};
use zk_wire::{Acl, Code, Op};

use super::testbed::{CONN, NEW_SESSION, TestEnsemble};
use crate::config::Config;
use crate::event::Event;
use crate::ids::ConnId;
use crate::members::Sid;

const FOLLOWER: Sid = 1;
const OTHER: Sid = 2;
const LEADER: Sid = 3;
const FOUND: Option<Code> = Some(Code::OK);
const MISSING: Option<Code> = Some(Code::NO_NODE);

/// Returns three servers that each have a client with a session.
fn ensemble_with(change: fn(&mut Config)) -> TestEnsemble {
    let mut bed = TestEnsemble::with(&[FOLLOWER, OTHER, LEADER], move |config| {
        config.linearizable_reads = true;
        change(config);
    });
    assert_eq!(bed.leader(), Some(LEADER));
    for sid in [FOLLOWER, OTHER, LEADER] {
        bed.create(sid, &format!("/opened-by-{sid}"));
    }
    bed
}

fn ensemble() -> TestEnsemble {
    ensemble_with(|_| {})
}

fn read(bed: &mut TestEnsemble, sid: Sid, op: Op) -> i32 {
    bed.request(sid, op, |out| encode_path_watch(out, "/a", false))
}

#[test]
fn a_lagging_follower_returns_stale_data_only_without_the_setting() {
    let mut bed = ensemble_with(|config| config.linearizable_reads = false);
    bed.delayed.insert(FOLLOWER);
    bed.create(OTHER, "/a");
    let xid = read(&mut bed, FOLLOWER, Op::EXISTS);
    assert_eq!(bed.answer(FOLLOWER, xid), MISSING);

    for op in [Op::EXISTS, Op::GET_DATA, Op::GET_CHILDREN, Op::GET_CHILDREN2, Op::GET_ACL] {
        let mut bed = ensemble();
        bed.delayed.insert(FOLLOWER);
        bed.create(OTHER, "/a");
        let xid = read(&mut bed, FOLLOWER, op);
        assert_eq!(bed.answer(FOLLOWER, xid), None, "{op:?}");
        bed.release(FOLLOWER);
        assert_eq!(bed.answer(FOLLOWER, xid), FOUND, "{op:?}");
        assert_eq!(bed.replica(FOLLOWER).conn_status(CONN).unwrap().outstanding, 0);
    }
}

/// Goal: reads share a sync, but never one that is already in flight.
/// Method: the leader answers the first two syncs before a write, and the shared one after it.
#[test]
fn reads_behind_two_syncs_share_the_next_one() {
    let mut bed = ensemble();
    bed.delayed.insert(FOLLOWER);
    let before = [(); 4].map(|()| read(&mut bed, FOLLOWER, Op::EXISTS));
    bed.create(OTHER, "/a");
    let after = read(&mut bed, FOLLOWER, Op::EXISTS);
    bed.release(FOLLOWER);
    assert_eq!(before.map(|xid| bed.answer(FOLLOWER, xid)), [MISSING, MISSING, FOUND, FOUND]);
    assert_eq!(bed.answer(FOLLOWER, after), FOUND);
}

#[test]
fn reads_that_share_a_sync_are_answered_before_their_session_closes() {
    let mut bed = ensemble();
    bed.delayed.insert(FOLLOWER);
    let reads = [(); 4].map(|()| read(&mut bed, FOLLOWER, Op::EXISTS));
    let close = bed.request(FOLLOWER, Op::CLOSE_SESSION, |_| {});
    bed.release(FOLLOWER);
    assert_eq!(reads.map(|xid| bed.answer(FOLLOWER, xid)), [MISSING; 4]);
    assert_eq!(bed.answer(FOLLOWER, close), Some(Code::OK));
}

#[test]
fn a_leader_asks_a_quorum_for_a_read_but_not_for_a_ping() {
    let mut bed = ensemble();
    bed.delayed.extend([FOLLOWER, OTHER]);
    bed.request(LEADER, Op::PING, |_| {});
    assert_eq!(bed.answer(LEADER, zk_wire::header::xid::PING), Some(Code::OK));
    let xid = read(&mut bed, LEADER, Op::EXISTS);
    assert_eq!(bed.answer(LEADER, xid), None);
    bed.release(OTHER);
    assert_eq!(bed.answer(LEADER, xid), MISSING);
}

#[test]
fn a_confirmed_read_waits_until_earlier_commits_are_applied() {
    // The follower cannot apply anything ahead of its disk.
    let mut bed = ensemble_with(|config| config.cache_bytes_max = 1);
    bed.slow.insert(FOLLOWER);
    bed.create(OTHER, "/a");
    let xid = read(&mut bed, FOLLOWER, Op::EXISTS);
    assert_eq!(bed.answer(FOLLOWER, xid), None);
    bed.resume_disk(FOLLOWER);
    assert_eq!(bed.answer(FOLLOWER, xid), FOUND);
}

#[test]
fn a_read_sees_only_the_earlier_writes_of_its_connection() {
    for sid in [FOLLOWER, LEADER] {
        let mut bed = ensemble();
        bed.delayed.insert(sid);
        let before = read(&mut bed, sid, Op::EXISTS);
        bed.create(sid, "/a");
        let after = read(&mut bed, sid, Op::EXISTS);
        bed.release(sid);
        bed.advance_time(5);
        assert_eq!([before, after].map(|xid| bed.answer(sid, xid)), [MISSING, FOUND]);
    }
}

#[test]
fn a_read_is_answered_under_the_next_leader() {
    let mut bed = ensemble();
    bed.delayed.insert(LEADER);
    let xids = [FOLLOWER, OTHER].map(|sid| read(&mut bed, sid, Op::EXISTS));
    bed.crash(LEADER);
    bed.advance_time(1_000);
    assert_eq!(bed.answer(FOLLOWER, xids[0]), MISSING, "{}", bed.logs());
    assert_eq!(bed.answer(OTHER, xids[1]), MISSING, "{}", bed.logs());
}

#[test]
fn an_unanswered_read_is_handed_to_the_next_process() {
    let mut bed = ensemble();
    bed.delayed.insert(LEADER);
    read(&mut bed, FOLLOWER, Op::EXISTS);
    bed.step(FOLLOWER, Event::Stopping);
    bed.step(FOLLOWER, Event::HandingOver);

    let now = bed.now;
    let mut state = Vec::new();
    bed.replica(FOLLOWER).hand_over_conn(now, CONN, &mut state).unwrap();
    let mut body = Vec::new();
    encode_path_watch(&mut body, "/a", false);
    assert!(state.windows(body.len()).any(|bytes| bytes == body));
}

/// Goal: waiting reads count with their replies, and one burst of confirmations is answered in
/// several steps.
#[test]
fn large_replies_pause_the_client_and_are_spread_over_ticks() {
    let mut bed = ensemble_with_large_znode();
    bed.delayed.insert(FOLLOWER);
    let xids = [(); 3].map(|()| read(&mut bed, FOLLOWER, Op::GET_DATA));
    assert!(!bed.nodes[&FOLLOWER].paused.contains(&CONN));
    assert!((0..12).any(|_| {
        read(&mut bed, FOLLOWER, Op::GET_DATA);
        bed.nodes[&FOLLOWER].paused.contains(&CONN)
    }));

    bed.release(FOLLOWER);
    assert_eq!(xids.map(|xid| bed.answer(FOLLOWER, xid)), [FOUND, FOUND, None]);
    bed.advance_time(5);
    assert_eq!(xids.map(|xid| bed.answer(FOLLOWER, xid)), [FOUND; 3]);
    assert!(!bed.nodes[&FOLLOWER].paused.contains(&CONN));
}

fn ensemble_with_large_znode() -> TestEnsemble {
    let mut bed = ensemble();
    let data = vec![0; 600 << 10];
    bed.request(OTHER, Op::CREATE, |out| {
        encode_create(out, "/a", Some(&data[..]), &Acl::open(), 0, None)
    });
    bed
}

#[test]
fn postponed_reads_wait_until_the_shell_has_room_for_replies() {
    let mut bed = ensemble_with_large_znode();
    bed.replica(FOLLOWER).set_reply_room(false);
    let xids = [(); 3].map(|()| read(&mut bed, FOLLOWER, Op::GET_DATA));
    bed.advance_time(20);
    assert_eq!(xids.map(|xid| bed.answer(FOLLOWER, xid)), [FOUND, FOUND, None]);
    let now = bed.now;
    assert!(bed.replica(FOLLOWER).deadline(now) > now.mono_ms);

    bed.replica(FOLLOWER).set_reply_room(true);
    bed.advance_time(5);
    assert_eq!(xids.map(|xid| bed.answer(FOLLOWER, xid)), [FOUND; 3]);
}

/// Goal: no write can follow a costly read and confirm it ahead of its turn.
#[test]
fn a_costly_first_read_pauses_its_connection() {
    let mut bed = ensemble_with_large_znode();
    let conns = Vec::from_iter((1..=14).map(ConnId));
    for conn in &conns {
        bed.connect_client(FOLLOWER, *conn, &NEW_SESSION);
    }
    bed.deliver();

    let mut body = Vec::new();
    encode_path_watch(&mut body, "/a", false);
    bed.send(FOLLOWER, CONN, 100, Op::GET_ALL_CHILDREN_NUMBER, &body);
    for conn in &conns {
        bed.send(FOLLOWER, *conn, 1, Op::GET_DATA, &body);
    }
    // The 14th reply exceeds the limit for large reads.
    let paused = &bed.nodes[&FOLLOWER].paused;
    assert!(paused.len() == 2 && paused.contains(&CONN) && paused.contains(&ConnId(14)));

    bed.advance_time(200);
    assert!(bed.nodes[&FOLLOWER].paused.is_empty());
}

/// Goal: the number of unanswered syncs is limited, even if no connection reaches its own limit.
#[test]
fn a_flood_of_reads_pauses_its_clients() {
    const READS: i32 = 4_000;
    let mut body = Vec::new();
    encode_path_watch(&mut body, "/a", false);
    let conns = [1, 2, 3, 4, 5].map(ConnId);
    let mut bed = ensemble();
    for conn in conns {
        bed.connect_client(FOLLOWER, conn, &NEW_SESSION);
    }
    bed.deliver();
    for conn in conns {
        for xid in 1..=READS {
            bed.send(FOLLOWER, conn, xid, Op::EXISTS, &body);
        }
    }
    assert_eq!(Vec::from_iter(bed.nodes[&FOLLOWER].paused.iter().copied()), [ConnId(5)]);

    bed.advance_time(200);
    let node = &bed.nodes[&FOLLOWER];
    assert!(conns.iter().all(|conn| node.extra_clients[conn].replies.len() == READS as usize));
    assert!(node.paused.is_empty());
}

#[test]
fn a_read_only_server_answers_reads_and_warns() {
    let mut bed = ensemble_with(|config| config.read_only_after_ms = Some(2_000));
    let now = bed.now;
    assert!(bed.replica(FOLLOWER).warnings(now).is_empty());
    bed.crash(OTHER);
    bed.crash(LEADER);
    bed.advance_time(3_000);
    let now = bed.now;
    let warnings = bed.replica(FOLLOWER).warnings(now);
    assert!(warnings.iter().any(|text| text.contains("read-only mode")), "{warnings:?}");

    let conn = ConnId(1);
    let handshake = zk_wire::connect::ConnectRequest { read_only: Some(true), ..NEW_SESSION };
    bed.connect_client(FOLLOWER, conn, &handshake);
    let mut body = Vec::new();
    encode_path_watch(&mut body, "/", false);
    bed.send(FOLLOWER, conn, 1, Op::EXISTS, &body);
    assert_eq!(bed.nodes[&FOLLOWER].extra_clients[&conn].replies[0].code, Code::OK);
}

#[test]
fn a_tick_answers_postponed_reads_only_if_there_is_room_for_replies() {
    for sid in [FOLLOWER, LEADER] {
        let mut bed = ensemble_with_large_znode();
        bed.replica(sid).set_reply_room(false);
        bed.delayed.insert(sid);
        let xids = [(); 3].map(|()| read(&mut bed, sid, Op::GET_DATA));
        bed.release(sid);
        for (has_room, last) in [(false, None), (true, FOUND)] {
            bed.replica(sid).set_reply_room(has_room);
            bed.step(sid, Event::Tick);
            bed.advance_time(10);
            assert_eq!(xids.map(|xid| bed.answer(sid, xid)), [FOUND, FOUND, last], "server {sid}");
        }
    }
}

/// Goal: a postponed read is confirmed once, so no confirmation is left over for a later read.
#[test]
fn a_hold_neither_releases_a_postponed_read_nor_confirms_a_later_one() {
    let mut bed = ensemble_with_large_znode();
    bed.replica(FOLLOWER).set_reply_room(false);
    let [_, _, postponed] = [(); 3].map(|()| read(&mut bed, FOLLOWER, Op::GET_DATA));
    bed.crash(LEADER);
    bed.advance_time(500);
    assert_eq!((bed.leader(), bed.answer(FOLLOWER, postponed)), (Some(OTHER), None));

    bed.delayed.insert(OTHER);
    let later = read(&mut bed, FOLLOWER, Op::EXISTS);
    bed.replica(FOLLOWER).set_reply_room(true);
    bed.advance_time(10);
    assert_eq!([postponed, later].map(|xid| bed.answer(FOLLOWER, xid)), [FOUND, None]);
}
