//! The write window fills and opens in every role.

use zk_wire::Op;
use zk_wire::request::encode_set_data;

use super::testbed::{CONN, TestEnsemble};
use crate::members::Sid;

const FOLLOWER: Sid = 1;
const LEADER: Sid = 3;

/// Stalls all disks, and sends large writes until the server's window is full.
fn fill_window(bed: &mut TestEnsemble, sid: Sid) {
    bed.create(sid, "/a");
    bed.slow.extend([1, 2, 3]);
    bed.create(sid, "/pending");
    assert!(!bed.replica(sid).is_write_window_full());
    let value = vec![0; 500_000];
    for _ in 0..30 {
        bed.request(sid, Op::SET_DATA, |out| encode_set_data(out, "/a", Some(&value), -1));
        if bed.replica(sid).is_write_window_full() {
            return;
        }
    }
    panic!("the window of server {sid} never filled");
}

#[test]
fn a_window_counts_only_the_unanswered_writes_of_its_own_clients() {
    for (flooded, other) in [(FOLLOWER, LEADER), (LEADER, FOLLOWER)] {
        let mut bed = TestEnsemble::of(&[1, 2, 3]);
        for _ in 0..2 {
            fill_window(&mut bed, flooded);
            assert!(!bed.replica(other).is_write_window_full());
            for sid in [1, 2, 3] {
                bed.resume_disk(sid);
            }
        }
    }
}

#[test]
fn a_full_window_opens_when_the_leader_is_lost() {
    let mut bed = TestEnsemble::of(&[1, 2, 3]);
    fill_window(&mut bed, FOLLOWER);
    bed.crash(LEADER);
    bed.advance_time(100);
    assert!(!bed.replica(FOLLOWER).is_write_window_full());
}

/// Goal: a quiet client whose writes pile up behind a flood does not have to wait for the window.
#[test]
fn ten_small_writes_in_progress_are_not_bulk_writes() {
    let mut bed = TestEnsemble::of(&[1, 2, 3]);
    bed.create(FOLLOWER, "/a");
    bed.slow.extend([1, 2, 3]);
    for is_bulk in [false, true] {
        for _ in 0..10 {
            bed.request(FOLLOWER, Op::SET_DATA, |out| encode_set_data(out, "/a", None, -1));
        }
        assert_eq!(bed.replica(FOLLOWER).is_bulk_write(CONN, Op::SET_DATA, 100), is_bulk);
    }
}

/// Sends up to eight bulk writes while the window has space, and commits them after 5 ms. Returns
/// their number.
fn flood_round(bed: &mut TestEnsemble) -> usize {
    bed.slow.extend([1, 2, 3]);
    let value = vec![0; 70_000];
    let mut count = 0;
    while count < 8 && !bed.replica(FOLLOWER).is_write_window_full() {
        bed.request(FOLLOWER, Op::SET_DATA, |out| encode_set_data(out, "/", Some(&value), -1));
        count += 1;
    }
    bed.now.mono_ms += 5;
    (1..=3).for_each(|sid| bed.resume_disk(sid));
    count
}

/// Returns an ensemble in which a flood has enlarged the follower's window.
fn flooded() -> TestEnsemble {
    let mut bed = TestEnsemble::of(&[1, 2, 3]);
    bed.create(FOLLOWER, "/opens-the-session");
    let counts = [(); 5].map(|()| flood_round(&mut bed));
    // An idle window accepts the first round as a burst.
    assert!(counts[1] < 8 && counts[4] == 8, "{counts:?}");
    bed
}

#[test]
fn a_flooded_window_probes_when_the_time_in_the_transactions_calls_for_it() {
    let mut bed = flooded();
    bed.now.wall_ms += 5_000;
    assert_eq!([(); 4].map(|()| flood_round(&mut bed)), [8, 1, 1, 8]);
}

#[test]
fn a_window_starts_small_under_a_new_leader() {
    let mut bed = flooded();
    bed.crash(LEADER);
    bed.advance_time(500);
    assert_eq!(flood_round(&mut bed), 1);
}
