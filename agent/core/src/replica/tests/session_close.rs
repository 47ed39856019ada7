//! The end of a session deletes and audits its ephemeral znodes, in several transactions if needed.

use zk_wire::request::flags;
use zk_wire::{Code, Op};

use super::inspection::encode_txn;
use super::testbed::TestEnsemble;
use crate::audit::AuditEntry;
use crate::config::LocalSessionMode;
use crate::event::Event;
use crate::ids::ConnId;
use crate::leader_command::LeaderCommand;

/// Returns an ensemble that deletes one ephemeral per transaction until five are left.
fn ensemble() -> TestEnsemble {
    TestEnsemble::with(&[1, 2, 3], |config| {
        config.ephemerals_per_txn_max = 5;
        config.audit = true;
    })
}

/// Opens a session on server 1 that owns the ephemerals `/0` to `/{count - 1}`.
fn session_with_ephemerals(bed: &mut TestEnsemble, conn: ConnId, count: usize) -> i64 {
    let session = bed.open_session(1, conn, 20_000);
    for number in 0..count {
        bed.send_create(1, conn, &format!("/{number}"), flags::EPHEMERAL);
    }
    session
}

#[test]
fn every_server_audits_each_deleted_ephemeral_once() {
    for count in [2, 9] {
        let mut bed = ensemble();
        let session = session_with_ephemerals(&mut bed, ConnId(1), count);
        bed.nodes.values_mut().for_each(|node| node.audit_log.clear());
        bed.step(2, Event::EndSession { session });
        bed.advance_time(100);

        let entry = |number: usize| AuditEntry::ephemeral(session, &format!("/{number}"));
        let expected = Vec::from_iter((0..count).map(entry));
        for node in bed.nodes.values_mut() {
            node.audit_log.sort_by_key(|entry| entry.path.clone());
            assert_eq!(node.audit_log, expected);
        }
        assert!(bed.client(1, ConnId(1)).closed);
    }
}

/// Goal: other writes never queue behind more than one transaction of a large session.
#[test]
fn each_transaction_of_a_close_waits_for_the_previous_one() {
    let mut bed = ensemble();
    let session = session_with_ephemerals(&mut bed, ConnId(1), 20);
    bed.step(3, Event::EndSession { session });
    bed.deliver();
    bed.slow.extend([1, 2, 3]);
    bed.advance_time(100);
    let now = bed.now;
    assert_eq!(bed.replica(3).status().outstanding, 1);
    assert!(bed.replica(3).deadline(now) > now.mono_ms, "the event loop would spin");

    (1..=3).for_each(|sid| bed.resume_disk(sid));
    bed.advance_time(200);
    assert!(!bed.replica(3).knows_session(session));
}

/// Goal: a leader does not continue with the znodes that it had listed in an earlier epoch. Their
/// numbers may not even exist in its current tree.
#[test]
fn an_interrupted_close_does_not_delay_a_later_one() {
    let mut bed = ensemble();
    let interrupted = session_with_ephemerals(&mut bed, ConnId(1), 100);
    bed.step(3, Event::EndSession { session: interrupted });
    bed.advance_time(20);
    for leader in [2, 3] {
        bed.command(1, &LeaderCommand::TransferLeadership(leader)).unwrap();
        bed.advance_time(1_500);
        assert_eq!(bed.leader(), Some(leader), "{}", bed.logs());
    }
    assert!(!bed.replica(3).knows_session(interrupted));

    // The new ephemerals must not reuse the numbers of the old ones.
    for number in 0..100 {
        bed.create(2, &format!("/persistent{number}"));
    }
    let session = session_with_ephemerals(&mut bed, ConnId(2), 10);
    bed.step(3, Event::EndSession { session });
    bed.advance_time(100);
    assert!(!bed.replica(3).knows_session(session));
}

#[test]
fn an_operator_can_end_a_local_session() {
    let mut bed = TestEnsemble::with(&[1], |config| config.local_sessions = LocalSessionMode::On);
    let session = bed.open_session(1, ConnId(1), 20_000);
    bed.step(1, Event::EndSession { session });
    assert!(bed.client(1, ConnId(1)).closed);
    assert_eq!(bed.replica(1).status().local_sessions, 0);
}

/// Goal: an ephemeral znode is deleted even if the recovered data lacks its session, as a ZooKeeper
/// snapshot may.
#[test]
fn an_ephemeral_without_a_session_expires() {
    let mut bed = TestEnsemble::of(&[1]);
    session_with_ephemerals(&mut bed, ConnId(1), 1);
    bed.crash(1);
    let log = &mut bed.nodes.get_mut(&1).unwrap().log;
    let (zxid, _) = log[0];
    log[0].1 = encode_txn(0, zxid, Op::ERROR, &Code::NO_NODE.0.to_be_bytes());
    bed.start(1);
    assert!(bed.has(1, "/0"));
    bed.advance_time(8_000);
    assert!(!bed.has(1, "/0"), "{}", bed.logs());
}

#[test]
fn no_transaction_ends_a_session_that_is_unknown_or_whose_server_has_a_full_disk() {
    let mut bed = TestEnsemble::of(&[1]);
    let session = bed.open_session(1, ConnId(1), 20_000);
    bed.step(1, Event::EndSession { session: session + 1 });
    bed.step(1, Event::DiskSpace { available: false });
    bed.step(1, Event::EndSession { session });
    assert_eq!(bed.nodes[&1].log.len(), 1);
}

#[test]
fn a_client_is_disconnected_before_it_can_see_a_part_of_its_ephemerals() {
    let mut bed = ensemble();
    let session = session_with_ephemerals(&mut bed, ConnId(1), 9);
    bed.step(3, Event::EndSession { session });
    bed.deliver();
    assert!(bed.client(1, ConnId(1)).closed);
    assert_eq!(bed.replica(1).status().ephemerals, 9);
}

#[test]
fn a_close_that_lists_no_paths_still_deletes_the_ephemerals() {
    let mut bed = TestEnsemble::with(&[1, 2, 3], |config| config.close_session_paths = false);
    let session = session_with_ephemerals(&mut bed, ConnId(1), 2);
    bed.step(3, Event::EndSession { session });
    bed.deliver();
    assert_eq!([1, 2, 3].map(|sid| bed.replica(sid).status().ephemerals), [0; 3]);
}

#[test]
fn a_close_in_several_transactions_is_answered_after_the_last_and_ignores_later_requests() {
    let mut bed = ensemble();
    let conn = ConnId(1);
    let session = session_with_ephemerals(&mut bed, conn, 8);
    bed.send(1, conn, 2, Op::CLOSE_SESSION, &[]);
    bed.deliver();
    bed.send_read(1, conn, Op::EXISTS, "/", false);
    assert_eq!(bed.results(1, conn).len(), 8);
    assert!(!bed.client(1, conn).closed);
    bed.advance_time(200);
    assert_eq!(bed.results(1, conn)[8..], [(2, Code::OK)]);
    assert!(bed.client(1, conn).closed && !bed.replica(1).knows_session(session));
}
