//! A follower's sync waits for other servers only if that follower and its leader are no quorum.
//!
//! Method: the sync and its answer are the only packets that the leader and server 1 get.

use zk_wire::{Code, Op, Writer};

use super::testbed::TestEnsemble;
use crate::event::Event;
use crate::members::Sid;
use crate::provenance::RepairPhase;

fn sync(bed: &mut TestEnsemble) -> i32 {
    bed.request(1, Op::SYNC, |out| out.put_string("/"))
}

fn answer_after_one_round_trip(sids: &[Sid]) -> Option<Code> {
    let mut bed = TestEnsemble::of(sids);
    let leader = bed.leader().unwrap();
    bed.create(1, "/opens-the-session");
    bed.delayed.extend(sids.iter().filter(|sid| **sid != leader));
    let xid = sync(&mut bed);
    bed.delayed.insert(leader);
    bed.release(1);
    let answer = bed.answer(1, xid);
    sids.iter().for_each(|sid| bed.release(*sid));
    assert_eq!(bed.answer(1, xid), Some(Code::OK));
    answer
}

#[test]
fn two_of_three_confirm_a_sync_and_two_of_more_do_not() {
    assert_eq!(answer_after_one_round_trip(&[1, 2, 3]), Some(Code::OK));
    assert_eq!(answer_after_one_round_trip(&[1, 2, 3, 4]), None);
    assert_eq!(answer_after_one_round_trip(&[1, 2, 3, 4, 5]), None);
}

#[test]
fn a_member_has_ended_its_repair_when_it_answers_a_sync() {
    let mut bed = TestEnsemble::of(&[1, 2, 3]);
    bed.create(2, "/a");
    bed.restart_for_repair(1);
    while !bed.nodes[&1].serves {
        bed.advance_time(1);
    }
    assert_eq!(bed.peers(1).provenance.repair(), Some(RepairPhase::CatchingUp));
    let xid = sync(&mut bed);
    assert_eq!((bed.answer(1, xid), bed.peers(1).provenance.repair()), (Some(Code::OK), None));
}

const LEADER: Sid = 3;

/// Sends a sync to the leader, and lets a millisecond pass. Returns the xid, and whether a tick was
/// due.
fn sync_on_the_leader(bed: &mut TestEnsemble) -> (i32, bool) {
    let xid = bed.request(LEADER, Op::SYNC, |out| out.put_string("/"));
    bed.now.mono_ms += 1;
    let now = bed.now;
    let is_due = bed.replica(LEADER).deadline(now) <= now.mono_ms;
    if is_due {
        bed.step(LEADER, Event::Tick);
        bed.deliver();
    }
    (xid, is_due)
}

/// Goal: a sync needs one round of pings that began after it, even if other rounds are running.
/// Method: the followers get the pings for two syncs but not for a third, and then their replies
/// reach the leader.
#[test]
fn concurrent_syncs_on_the_leader_take_one_round_trip() {
    let mut bed = TestEnsemble::of(&[1, 2, LEADER]);
    bed.create(LEADER, "/opens-the-session");
    bed.delayed.insert(LEADER);
    let early = [(); 2].map(|()| sync_on_the_leader(&mut bed).0);
    bed.delayed.extend([1, 2]);
    let (late, _) = sync_on_the_leader(&mut bed);

    bed.release(LEADER);
    assert_eq!(early.map(|xid| bed.answer(LEADER, xid)), [Some(Code::OK); 2]);
    assert_eq!(bed.answer(LEADER, late), None);
    bed.release(1);
    assert_eq!(bed.answer(LEADER, late), Some(Code::OK));
}

#[test]
fn a_flood_of_syncs_starts_a_limited_number_of_rounds() {
    let mut bed = TestEnsemble::of(&[1, 2, LEADER]);
    bed.create(LEADER, "/opens-the-session");
    bed.delayed.extend([1, 2]);
    let syncs = [(); 200].map(|()| sync_on_the_leader(&mut bed));
    let ticks = syncs.iter().filter(|(_, was_due)| *was_due).count();
    // A few ticks are for other timers.
    assert!((60..70).contains(&ticks), "{ticks} ticks were due");

    bed.release(1);
    bed.advance_time(5);
    assert!(syncs.iter().all(|(xid, _)| bed.answer(LEADER, *xid) == Some(Code::OK)));
}

#[test]
fn overlapping_rounds_begin_a_millisecond_apart() {
    let mut bed = TestEnsemble::of(&[1, 2, LEADER]);
    bed.create(LEADER, "/opens-the-session");
    bed.delayed.extend([1, 2]);
    for _ in 0..2 {
        bed.request(LEADER, Op::SYNC, |out| out.put_string("/"));
    }
    let now = bed.now;
    assert_eq!(bed.replica(LEADER).deadline(now), now.mono_ms + 1);
}

/// Method: the first sync waits for a write, so the second one has to wait for the next round.
#[test]
fn a_single_voter_answers_a_sync_in_the_tick_that_begins_its_round() {
    let mut bed = TestEnsemble::of(&[1]);
    bed.create(1, "/opens-the-session");
    bed.slow.insert(1);
    bed.create(1, "/a");
    let xids = [(); 2].map(|()| sync(&mut bed));
    bed.resume_disk(1);
    bed.step(1, Event::Tick);
    assert_eq!(xids.map(|xid| bed.answer(1, xid)), [Some(Code::OK); 2]);
}
