//! Applying a transaction answers its client, and keeps a member's tree comparable to the leader's.
//!
//! Method: server 3 leads. Where packets are injected, the test takes its place for server 1.

use zk_wire::request::{encode_create, encode_path, encode_path_int, flags};
use zk_wire::{Acl, Code, Op, Writer, multi};

use super::standalone::StandaloneDriver;
use super::testbed::TestEnsemble;
use crate::config::Config;
use crate::effect::{Effect, Effects};
use crate::event::Event;
use crate::ids::ConnId;
use crate::log_events::DIGEST_MISMATCH;
use crate::members::Sid;
use crate::replica::context::StepContext;
use crate::replica::pipeline::TxnRole;
use crate::replica::{DataProblem, Replica};
use crate::txn::{Txn, encode_digest};
use crate::zab::packet::kind;

const CLIENT: ConnId = ConnId(1);

fn encode(write: impl FnOnce(&mut Vec<u8>)) -> Vec<u8> {
    let mut bytes = Vec::new();
    write(&mut bytes);
    bytes
}

/// Goal: a write confirms the syncs before it, unless its result may belong to another connection.
/// Method: the leader answers only the write. ZooKeeper may do so with the previous zxid.
#[test]
fn the_result_of_a_write_confirms_earlier_syncs_unless_the_session_is_lost() {
    for reuses_zxid in [false, true] {
        for (code, is_lost) in
            [(Code::NO_NODE, false), (Code::SESSION_MOVED, true), (Code::SESSION_EXPIRED, true)]
        {
            let mut bed = TestEnsemble::of(&[1, 2, 3]);
            let session = bed.open_session(1, CLIENT, 20_000);
            bed.delayed.insert(3);
            bed.send(1, CLIENT, 1, Op::SYNC, &encode(|out| encode_path(out, "/")));
            bed.send(1, CLIENT, 2, Op::DELETE, &encode(|out| encode_path_int(out, "/a", -1)));

            let zxid = bed.replica(1).status().logged.next().unwrap();
            let error = code.0.to_be_bytes();
            if reuses_zxid {
                bed.inject_proposal(1, zxid, (session + 1, 1), Op::ERROR, &error);
            }
            bed.inject_proposal(1, zxid, (session, 2), Op::ERROR, &error);
            assert_eq!(bed.results(1, CLIENT), []);
            bed.inject_packet(1, kind::COMMIT, zxid, None);

            let expected = if is_lost { vec![] } else { vec![(1, Code::OK), (2, code)] };
            assert_eq!(bed.results(1, CLIENT), expected, "{code}, reuses_zxid={reuses_zxid}");
            assert_eq!(bed.client(1, CLIENT).closed, is_lost);
        }
    }
}

#[test]
fn an_operation_that_does_not_fit_the_tree_is_an_error_in_the_reply_to_its_multi() {
    let mut bed = TestEnsemble::of(&[1, 2, 3]);
    let session = bed.open_session(1, CLIENT, 20_000);
    let request = encode(|out| {
        multi::encode_header(out, Op::DELETE.0, false, -1);
        encode_path_int(out, "/missing", -1);
        multi::encode_end(out);
    });
    bed.send(1, CLIENT, 1, Op::MULTI, &request);

    let txn = encode(|out| {
        out.put_int(1);
        out.put_int(Op::DELETE.0);
        out.put_buffer(Some(&encode(|out| out.put_string("/missing"))));
    });
    let zxid = bed.replica(1).status().logged.next().unwrap();
    bed.inject_proposal(1, zxid, (session, 1), Op::MULTI, &txn);
    bed.inject_packet(1, kind::COMMIT, zxid, None);
    let expected = encode(|out| {
        multi::encode_error(out, Code::NO_NODE);
        multi::encode_end(out);
    });
    assert_eq!(bed.client(1, CLIENT).last_body, expected);
}

#[test]
fn a_restore_is_answered_like_a_create() {
    let mut bed = TestEnsemble::of(&[1, 2, 3]);
    bed.open_session(1, CLIENT, 20_000);
    let request = encode(|out| {
        encode_create(out, "/a", None, &Acl::open(), flags::PERSISTENT, Some(-1));
        // The version and the sequence counter follow.
        out.put_int(5);
        out.put_int(0);
    });
    bed.send(1, CLIENT, 1, Op::RESTORE_ZNODE, &request);
    bed.deliver();
    assert_eq!(bed.results(1, CLIENT), [(1, Code::OK)]);
    assert_eq!(bed.client(1, CLIENT).last_body, encode(|out| out.put_string("/a")));
}

#[test]
fn a_transaction_records_its_author_unless_the_history_is_off() {
    for (logs_authors, author) in [(true, Some("127.0.0.1")), (false, None)] {
        let mut driver = StandaloneDriver::new(Config { logs_authors, ..Config::default() });
        driver.connect(0);
        driver.create(0, 1, "/a", 0);
        assert_eq!(Txn::decode(&driver.log[1].1).unwrap().author(), author);
    }
}

#[test]
fn the_limit_on_applying_ahead_counts_only_what_is_not_on_disk_yet() {
    let mut bed = TestEnsemble::with(&[1, 2, 3], |config| config.cache_bytes_max = 1_000);
    for round in 0..3 {
        bed.slow.insert(1);
        for (name, is_applied) in [("within", true), ("beyond", false)] {
            let path = format!("/{name}{round}");
            bed.create_sized(2, &path, 600);
            assert_eq!(bed.has(1, &path), is_applied, "{path}");
        }
        bed.resume_disk(1);
    }
}

#[test]
fn a_tree_from_a_snapshot_may_be_applied_ahead_by_the_full_limit() {
    let mut bed = TestEnsemble::with(&[1, 2, 3], |config| {
        config.cache_bytes_max = 1_000;
        config.cache_txns_min = 1;
        config.log_sync_permille = None;
    });
    bed.slow.insert(1);
    for path in ["/a", "/b", "/c"] {
        bed.create_sized(2, path, 600);
    }
    bed.step(1, Event::DiskSpace { available: false });
    bed.step(1, Event::LogStuck);
    bed.step(1, Event::LogStuck);
    bed.step(1, Event::DiskSpace { available: true });
    bed.advance_time(1_500);
    assert_eq!(bed.count_lines(1, "by=SNAP"), 1, "{}", bed.logs());
    bed.create_sized(2, "/d", 600);
    assert!(bed.has(1, "/d"), "{}", bed.logs());
}

/// Goal: a server that becomes a voter has stored the new membership before a later commit.
#[test]
fn a_write_during_a_reconfig_is_followed_by_an_empty_transaction() {
    let mut bed = TestEnsemble::of(&[1, 2, 3]);
    bed.open_session(3, CLIENT, 20_000);
    bed.create(3, "/opens-the-session");
    bed.slow.extend([1, 2, 3]);
    bed.reconfigure(3, &[], "1");
    bed.send_create(3, CLIENT, "/a", 0);
    (1..=3).for_each(|sid| bed.resume_disk(sid));
    assert_eq!(bed.results(3, CLIENT), [(1, Code::OK)]);
    let last = Txn::decode(&bed.nodes[&2].log.last().unwrap().1).unwrap();
    assert_eq!((last.header.op, last.header.session), (Op::ERROR, 0));
}

#[test]
fn a_reload_abandons_the_running_snapshot() {
    let mut bed = TestEnsemble::of(&[1, 2, 3]);
    bed.create(2, "/saved");
    bed.slow_snapshots.insert(1);
    bed.step(1, Event::SnapshotRequested);
    bed.slow.insert(1);
    bed.create(2, "/applied-ahead");
    bed.step(1, Event::DiskSpace { available: false });
    bed.step(1, Event::LogStuck);
    let effects = bed.effects_of(1, Event::LogStuck);
    assert!(effects.contains(&Effect::ReloadState { cut: None }), "{effects:?}");
    assert!(effects.contains(&Effect::SnapshotAbandon), "{effects:?}");
}

/// Restarts an ensemble in which one server has `/parent/wrong` instead of `/parent/right`.
fn with_wrong_tree(wrong: Sid, repair: bool) -> TestEnsemble {
    let mut bed = TestEnsemble::with(&[1, 2, 3], move |config| config.repair = repair);
    bed.create(2, "/parent");
    bed.create(2, "/parent/right");
    let (_, txn) = bed.nodes.get_mut(&wrong).unwrap().log.last_mut().unwrap();
    let start = txn.windows(5).position(|bytes| bytes == b"right").unwrap();
    txn[start..start + 5].copy_from_slice(b"wrong");
    // Enough children make the list worth caching.
    for number in 0..130 {
        bed.create(2, &format!("/parent/{number}"));
    }
    (1..=3).for_each(|sid| bed.crash(sid));
    (1..=3).for_each(|sid| bed.start(sid));
    bed.advance_time(1_000);
    assert_eq!(bed.leader(), Some(3), "{}", bed.logs());
    bed
}

fn problem(bed: &mut TestEnsemble, sid: Sid) -> Option<DataProblem> {
    bed.replica(sid).data_problem().map(|(problem, _)| problem)
}

/// Returns whether a new client of server 1 sees the wrong child.
fn lists_wrong_child(bed: &mut TestEnsemble, conn: ConnId) -> bool {
    bed.open_session(1, conn, 20_000);
    bed.send_read(1, conn, Op::GET_CHILDREN, "/parent", false);
    assert_eq!(bed.results(1, conn), [(1, Code::OK)]);
    bed.client(1, conn).last_body.windows(5).any(|bytes| bytes == b"wrong")
}

/// Injects a transaction with a wrong digest, and commits it if requested.
fn inject_wrong_digest(bed: &mut TestEnsemble, sid: Sid, is_committed: bool) {
    let zxid = bed.replica(sid).status().logged.next().unwrap();
    let body = encode(|out| {
        out.put_int(20_000);
        encode_digest(out, 1);
    });
    bed.inject_proposal(sid, zxid, (7, 0), Op::CREATE_SESSION, &body);
    if is_committed {
        bed.inject_packet(sid, kind::COMMIT, zxid, None);
    }
}

#[test]
fn a_repair_leaves_no_trace_of_the_wrong_tree() {
    let mut bed = with_wrong_tree(1, true);
    assert!(lists_wrong_child(&mut bed, CLIENT));
    for number in 0..128 {
        bed.create(2, &format!("/{number}"));
    }
    assert_eq!(problem(&mut bed, 1), Some(DataProblem::WrongTree));
    assert_eq!(bed.replica(1).digests().count(), 1);

    bed.advance_time(3_000);
    assert_eq!(problem(&mut bed, 1), None, "{}", bed.logs());
    assert_eq!(bed.replica(1).digests().count(), 0);
    assert!(!lists_wrong_child(&mut bed, ConnId(2)));
    inject_wrong_digest(&mut bed, 1, true);
    assert_eq!(bed.count_lines(1, DIGEST_MISMATCH), 2, "a new mismatch is logged again");
}

#[test]
fn only_the_outvoted_leader_reports_a_wrong_tree() {
    let mut bed = with_wrong_tree(3, false);
    bed.create(2, "/a");
    bed.advance_time(3_000);
    assert_ne!(bed.leader(), Some(3));
    let problems = [1, 2, 3].map(|sid| problem(&mut bed, sid));
    assert_eq!(problems, [None, None, Some(DataProblem::WrongTree)], "{}", bed.logs());
}

#[test]
fn a_digest_of_an_earlier_leader_is_no_evidence_of_a_wrong_tree() {
    let mut bed = TestEnsemble::of(&[1, 2, 3]);
    bed.create(2, "/a");
    bed.delayed.insert(3);
    for sid in [1, 2] {
        inject_wrong_digest(&mut bed, sid, false);
    }
    bed.crash(3);
    bed.advance_time(500);
    assert!(bed.nodes[&1].serves && bed.replica(1).knows_session(7), "{}", bed.logs());
    assert_eq!(problem(&mut bed, 1), None);
}

#[test]
fn a_committed_reconfig_waits_for_the_local_disk() {
    // Server 5 leads.
    for sid in [2, 5] {
        let mut bed = TestEnsemble::of(&[1, 2, 3, 4, 5]);
        bed.create(sid, "/opens-the-session");
        bed.slow.insert(sid);
        let xid = bed.reconfigure(sid, &[], "1");
        assert_eq!(bed.answer(sid, xid), None, "server {sid}");
        bed.resume_disk(sid);
        assert_eq!(bed.answer(sid, xid), Some(Code::OK), "server {sid}");
    }
}

#[test]
fn nothing_is_applied_to_a_released_tree() {
    let mut driver = StandaloneDriver::new(Config::default());
    driver.connect(0);
    driver.is_disk_stalled = true;
    driver.create(0, 1, "/a", 0);
    let now = driver.now;
    let Replica { config, pipeline, metrics, .. } = &mut driver.replica;
    let cx = &mut StepContext { now, config, effects: &mut Effects::new(), metrics };
    pipeline.release_tree(cx);
    assert!(pipeline.begin_batch(cx, TxnRole::CatchingUp).is_none());
}
