//! From one epoch to the next without an election.

use zk_wire::connect::ConnectRequest;
use zk_wire::{Code, Op, Zxid};

use super::testbed::{NEW_SESSION, TestEnsemble, line};
use crate::event::Event;
use crate::ids::ConnId;
use crate::members::{EnsembleMembership, Sid};
use crate::zab::packet::kind;

/// Creates three servers that are led by server 3 and allow only a few transactions per epoch.
fn short_epochs() -> TestEnsemble {
    let mut bed = TestEnsemble::of(&[1, 2, 3]);
    for sid in 1..=3 {
        bed.crash(sid);
        bed.nodes.get_mut(&sid).unwrap().config.epoch_txns_max = 10;
    }
    (1..=3).for_each(|sid| bed.start(sid));
    bed.advance_time(1_000);
    assert_eq!(epochs(&bed), [2; 3], "{}", bed.logs());
    bed
}

fn epochs(bed: &TestEnsemble) -> [i64; 3] {
    [1, 2, 3].map(|sid| bed.nodes[&sid].epochs.current)
}

fn logged(bed: &TestEnsemble, sid: Sid) -> Zxid {
    bed.nodes[&sid].log.last().unwrap().0
}

fn lines(bed: &TestEnsemble, text: &str) -> usize {
    let all = bed.nodes.values().flat_map(|node| &node.lines);
    all.filter(|line| line.contains(text)).count()
}

/// Goal: epochs change while clients write and read, without an election and without a closed
/// connection.
#[test]
fn epochs_change_while_everybody_is_served() {
    let mut bed = short_epochs();
    let mut asked = Vec::new();
    for number in 0..200 {
        for sid in 1..=3 {
            asked.push((sid, bed.create(sid, &format!("/{sid}-{number}"))));
        }
        bed.advance_time(20);
    }
    bed.advance_time(500);
    assert!(asked.iter().all(|(sid, xid)| bed.answer(*sid, *xid) == Some(Code::OK)));
    assert_eq!(lines(&bed, "looking for a leader"), 0, "{}", bed.logs());
    let [first, ..] = epochs(&bed);
    assert!(first > 10, "{first}");
    assert_eq!(epochs(&bed), [first; 3]);
    let digest = |sid| bed.nodes[&sid].replica.as_ref().unwrap().tree().digest();
    assert!((1..=2).all(|sid| digest(sid) == digest(3) && logged(&bed, sid) == logged(&bed, 3)));
    bed.crash(3);
    bed.advance_time(1_000);
    assert_eq!(epochs(&bed)[..2], [first + 1; 2], "the next election builds on that");
}

/// Goal: what is written while the epoch changes waits for it, and is there once it has.
#[test]
fn writes_wait_for_the_next_epoch() {
    let mut bed = short_epochs();
    for number in 0..12 {
        bed.create(3, &format!("/a{number}"));
    }
    bed.slow.insert(3);
    let last = bed.create(2, "/last-of-the-epoch");
    bed.advance_time(300);
    let xid = bed.create(1, "/b");
    let other = bed.create(3, "/c");
    assert_eq!(bed.answer(2, last), Some(Code::OK));
    assert_eq!(bed.answer(1, xid), None, "the leader's disk is behind");
    assert!(logged(&bed, 1).epoch() == 2 && logged(&bed, 3).epoch() == 2);
    bed.resume_disk(3);
    assert_eq!(bed.answer(1, xid), Some(Code::OK), "{}", bed.logs());
    assert_eq!(bed.answer(3, other), Some(Code::OK));
    // A session, and two znodes.
    assert_eq!(logged(&bed, 1), Zxid::new(3, 3));
    assert_eq!(lines(&bed, "looking for a leader"), 0);
}

/// Goal: writes that wait for the next epoch are not yet part of the history. After a restore, an
/// old member may have different transactions with the same zxids, and keeps them.
#[test]
fn a_member_with_another_next_epoch_keeps_its_txns() {
    let [mut before, mut restored] = [short_epochs(), short_epochs()];
    for bed in [&mut before, &mut restored] {
        (0..12).for_each(|number| _ = bed.create(3, &format!("/a{number}")));
    }
    before.advance_time(300);
    before.create(3, "/kept");
    before.advance_time(2_000);
    before.crash(1);
    let last = logged(&before, 1);
    assert_eq!(last, Zxid::new(3, 1));
    restored.crash(1);
    restored.nodes.insert(1, before.nodes.remove(&1).unwrap());
    restored.slow.insert(3);
    restored.create(3, "/last-of-the-epoch");
    restored.advance_time(300);
    restored.create(3, "/other");
    restored.start(1);
    restored.advance_time(300);
    assert_eq!(restored.nodes[&3].epochs.current, 2);
    restored.resume_disk(3);
    restored.advance_time(2_000);
    assert!(restored.has(2, "/other") && restored.has(1, "/kept"), "{}", restored.logs());
    assert!(lines(&restored, "keeps its files and does not join") > 0, "{}", restored.logs());
}

/// Goal: whenever the leader fails during the change, the ensemble continues with every
/// acknowledged write.
#[test]
fn a_leader_may_go_at_any_moment_of_it() {
    for held in [&[][..], &[1], &[2], &[1, 2]] {
        for back in [false, true] {
            let mut bed = short_epochs();
            for number in 0..12 {
                bed.create(3, &format!("/a{number}"));
            }
            bed.delayed.extend(held);
            bed.advance_time(400);
            let xid = bed.create(3, "/b");
            let answered = bed.answer(3, xid) == Some(Code::OK);
            assert_eq!(answered, held.len() < 2, "{held:?} {}", bed.logs());
            bed.crash(3);
            for sid in held {
                bed.release(*sid);
            }
            if back {
                bed.start(3);
            }
            bed.advance_time(12_000);
            assert!(bed.leader().is_some(), "{held:?} {}", bed.logs());
            assert!((1..=2).all(|sid| bed.has(sid, "/a11")));
            assert!(!answered || (1..=2).all(|sid| bed.has(sid, "/b")), "{}", bed.logs());
            assert_eq!(bed.has(1, "/b"), bed.has(2, "/b"));
            let xid = bed.create(1, "/c");
            assert_eq!(bed.answer(1, xid), Some(Code::OK), "{}", bed.logs());
        }
    }
}

/// Goal: a follower that delays the change is dropped. Without a quorum the leader steps down, and
/// the waiting writes are not in its log.
#[test]
fn nobody_holds_it_up_for_long() {
    let mut bed = short_epochs();
    for number in 0..12 {
        bed.create(3, &format!("/a{number}"));
    }
    bed.slow.insert(1);
    let last = bed.create(3, "/b");
    assert_eq!(bed.answer(3, last), Some(Code::OK));
    bed.advance_time(2_000);
    assert_eq!(
        lines(&bed, "the follower is delaying the rollover to the next epoch"),
        1,
        "{}",
        bed.logs()
    );
    assert_eq!(bed.nodes[&3].epochs.current, 3);
    let xid = bed.create(3, "/c");
    assert_eq!(bed.answer(3, xid), Some(Code::OK));
    bed.resume_disk(1);
    bed.advance_time(2_000);
    assert!(bed.has(1, "/c"));

    let mut bed = short_epochs();
    for number in 0..12 {
        bed.create(3, &format!("/a{number}"));
    }
    bed.delayed.extend([1, 2]);
    bed.advance_time(300);
    let xid = bed.create(3, "/b");
    let end = logged(&bed, 3);
    bed.advance_time(1_200);
    assert!(bed.nodes[&3].serves);
    bed.advance_time(4_000);
    assert!(!bed.nodes[&3].serves && bed.answer(3, xid).is_none(), "{}", bed.logs());
    assert_eq!(logged(&bed, 3), end, "what waited was never logged");
    bed.release(1);
    bed.release(2);
    bed.advance_time(6_000);
    assert!((1..=3).all(|sid| bed.nodes[&sid].serves && !bed.has(sid, "/b")));
}

/// Goal: a connection never skips a reply, even if its session survives an expiry.
///
/// Method: a session expires during a rollover, so the leader ignores the client's next request.
/// The leader then loses its followers, discards the expiry and is elected again. A client that has
/// sent nothing in the meantime keeps its connection.
#[test]
fn a_connection_with_an_ignored_request_is_not_held() {
    let [silent, ordinary, oversized] = [1, 2, 3].map(ConnId);
    let mut bed = short_epochs();
    for conn in [silent, ordinary, oversized] {
        bed.connect_client(3, conn, &ConnectRequest { timeout_ms: 10_000, ..NEW_SESSION });
    }
    bed.advance_time(9_800);
    bed.slow.insert(3);
    for number in 0..12 {
        bed.create(3, &format!("/a{number}"));
    }
    bed.advance_time(1_500);
    assert_eq!(lines(&bed, "session: expired"), 3, "{}", bed.logs());

    bed.send(3, ordinary, 1, Op::WHO_AM_I, &[]);
    let head = [1, Op::SET_DATA.0].map(i32::to_be_bytes).concat();
    bed.step(3, Event::ClientOversized { conn: oversized, head: &head });
    bed.crash(1);
    bed.crash(2);
    bed.advance_time(600);
    bed.resume_disk(3);
    bed.start(1);
    bed.start(2);
    bed.advance_time(1_000);

    let outcomes = [silent, ordinary, oversized].map(|conn| {
        bed.send(3, conn, 2, Op::WHO_AM_I, &[]);
        bed.advance_time(100);
        let client = &bed.nodes[&3].extra_clients[&conn];
        (client.replies.len(), client.closed)
    });
    assert_eq!(outcomes, [(1, false), (0, true), (0, true)], "{}", bed.logs());
}

/// Goal: a server that has promised a newer epoch to a forgotten leader is admitted by a rollover.
#[test]
fn a_voter_that_has_promised_more_disturbs_nobody() {
    let mut bed = TestEnsemble::of(&[1, 2, 3]);
    bed.crash(1);
    bed.create(2, "/before");
    bed.nodes.get_mut(&1).unwrap().epochs.accepted = 7;
    bed.start(1);
    bed.advance_time(1_000);
    assert_eq!(epochs(&bed), [8; 3], "{}", bed.logs());
    assert!(bed.nodes[&1].serves && bed.has(1, "/before"));
    assert_eq!(lines(&bed, "accepted a newer epoch"), 0, "{}", bed.logs());
    let xid = bed.create(1, "/after");
    assert_eq!(bed.answer(1, xid), Some(Code::OK));
}

/// Goal: a new leader does not step down for the counter of the epoch before, however long its followers take.
#[test]
fn a_leader_is_elected_after_a_spent_counter() {
    let mut bed = TestEnsemble::of(&[1, 2, 3]);
    bed.create(3, "/a");
    (1..=3).for_each(|sid| bed.crash(sid));
    for (zxid, txn) in bed.nodes.values_mut().flat_map(|node| &mut node.log) {
        zxid.0 += 0xff90_0000;
        // In the header the zxid follows the session and the cxid.
        txn[12..20].copy_from_slice(&zxid.0.to_be_bytes());
    }
    (1..=3).for_each(|sid| bed.start(sid));
    bed.advance_time(10);
    bed.delayed.extend([1, 2]);
    bed.advance_time(300);
    (1..=2).for_each(|sid| bed.release(sid));
    bed.advance_time(1_000);
    assert_eq!(lines(&bed, "nearly exhausted"), 0, "{}", bed.logs());
    assert_eq!(bed.leader(), Some(3), "{}", bed.logs());
}

#[test]
fn a_rollover_continues_as_soon_as_the_last_disk_has_caught_up() {
    for slow in [1, 3] {
        let mut bed = short_epochs();
        bed.slow.insert(slow);
        for number in 0..12 {
            bed.create(2, &format!("/{number}"));
        }
        bed.advance_time(300);
        assert_eq!(epochs(&bed), [2; 3], "{}", bed.logs());
        bed.resume_disk(slow);
        assert_eq!(epochs(&bed), [3; 3], "{}", bed.logs());
    }
}

#[test]
fn a_leader_steps_down_if_no_quorum_completes_a_step_of_the_rollover() {
    let stall_disks: fn(&mut TestEnsemble) = |bed| bed.slow.extend([1, 2]);
    let drop_promises: fn(&mut TestEnsemble) = |bed| {
        bed.edit_sent = |_, bytes| {
            if bytes.starts_with(&kind::ACKEPOCH.to_be_bytes()) {
                bytes.clear();
            }
        };
    };
    for (fault, reason) in
        [(stall_disks, "were not committed in time"), (drop_promises, "timed out in step Promised")]
    {
        let mut bed = short_epochs();
        bed.create(3, "/opens-the-session");
        fault(&mut bed);
        for number in 0..12 {
            bed.create(3, &format!("/{number}"));
        }
        bed.advance_time(3_500);
        assert_eq!(lines(&bed, reason), 1, "{}", bed.logs());
    }
}

fn exhaust_epoch(bed: &mut TestEnsemble, sid: Sid) {
    for number in 0..12 {
        bed.create(sid, &format!("/{number}"));
    }
    bed.advance_time(300);
}

#[test]
fn a_single_voter_rolls_over_without_waiting_for_anybody() {
    let mut bed = TestEnsemble::with(&[1], |config| config.epoch_txns_max = 10);
    exhaust_epoch(&mut bed, 1);
    assert_eq!(bed.replica(1).leading_epoch(), Some(2), "{}", bed.logs());
}

#[test]
fn an_observer_enters_the_next_epoch_once_its_log_is_on_disk() {
    let mut bed = TestEnsemble::with(&[1, 2, 3], |config| {
        let lines = [line(1, "observer"), line(2, "participant"), line(3, "participant")];
        let members = EnsembleMembership::parse(&lines.join("\n")).unwrap();
        config.ensemble.as_mut().unwrap().members = members;
        config.epoch_txns_max = 10;
    });
    bed.slow.insert(1);
    exhaust_epoch(&mut bed, 3);
    assert_eq!(epochs(&bed), [1, 2, 2], "{}", bed.logs());
    bed.resume_disk(1);
    assert_eq!(epochs(&bed), [2; 3], "{}", bed.logs());
}

#[test]
fn a_promise_with_a_different_last_zxid_does_not_count() {
    let mut bed = short_epochs();
    bed.edit_sent = |_, bytes| {
        if bytes.starts_with(&kind::ACKEPOCH.to_be_bytes()) {
            bytes[4..12].copy_from_slice(&Zxid::new(2, 1).0.to_be_bytes());
        }
    };
    exhaust_epoch(&mut bed, 3);
    assert_eq!(lines(&bed, "the learner's log ends at"), 2, "{}", bed.logs());
    assert_eq!(bed.nodes[&3].epochs.current, 2);
}

/// Goal: writes do not wait indefinitely for a leader whose disk is too slow to finish the old
/// epoch, even if it makes steady progress and the followers are up to date.
#[test]
fn a_leader_whose_own_disk_delays_the_rollover_steps_down_after_sync_limit() {
    let mut bed = short_epochs();
    bed.create(3, "/opens-the-session");
    let durable = logged(&bed, 3);
    bed.slow.insert(3);
    for number in 0..12 {
        bed.create(3, &format!("/{number}"));
    }
    for half_seconds in 1..=9 {
        bed.step(3, Event::Durable { zxid: Zxid(durable.0 + half_seconds) });
        bed.advance_time(500);
        if lines(&bed, "were not committed in time") > 0 {
            assert!(half_seconds >= 6, "{}", bed.logs());
            return;
        }
    }
    panic!("the leader is still waiting: {}", bed.logs());
}
