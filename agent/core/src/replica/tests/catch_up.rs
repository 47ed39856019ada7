//! Tests that learners catch up without losing any transaction that they have acknowledged.

use zk_wire::request::encode_create;
use zk_wire::{Acl, Code, Op, Zxid};

use super::testbed::{TestEnsemble, line, withhold_new_leader};
use crate::effect::Effect;
use crate::event::Event;
use crate::log_events::{LOOKING, SNAPSHOT_TAKEN};
use crate::members::{EnsembleMembership, Sid};
use crate::replica::ZabPhase;
use crate::zab::extension::PING_MS;
use crate::zab::packet::{self, kind};

/// Returns the newest zxid on a server's disk, in its log or in a received snapshot.
fn on_disk(bed: &TestEnsemble, sid: Sid) -> Zxid {
    let node = &bed.nodes[&sid];
    let logged = node.log.last().map_or(Zxid::ZERO, |(zxid, _)| *zxid);
    logged.max(node.base.as_ref().map_or(Zxid::ZERO, |(zxid, _)| *zxid))
}

/// Its log is of no use to the next leader: it asks for the whole database.
fn wants_database(bed: &mut TestEnsemble, sid: Sid) {
    bed.peers(sid).attempts.needs_snapshot = true;
}

/// Goal: a database that takes the place of a learner's log holds what the learner acknowledged,
/// though the leader's own disk lags and it has not applied that yet.
#[test]
fn a_database_holds_what_is_committed() {
    // The leader has no cache space to apply transactions before they are on its disk.
    let mut bed = TestEnsemble::with(&[1, 2, 3], |config| config.cache_bytes_max = 1);
    assert_eq!(bed.leader(), Some(3));
    bed.create(1, "/a");
    bed.slow.insert(3);
    bed.create(1, "/b");
    let promised = on_disk(&bed, 1);
    assert!(bed.has(1, "/b") && bed.has(2, "/b") && !bed.has(3, "/b"), "two of three have it");
    bed.crash(1);
    bed.start(1);
    wants_database(&mut bed, 1);
    bed.advance_time(700);
    assert!(on_disk(&bed, 1) >= promised, "it has lost what it acknowledged: {}", bed.logs());
    assert!(!bed.nodes[&1].serves, "it waits for the leader's disk");
    bed.resume_disk(3);
    bed.advance_time(700);
    let (zxid, _) = bed.nodes[&1].base.as_ref().expect("it was sent the database");
    assert!(*zxid >= promised, "the database stands at {zxid}");
    let xid = bed.create(1, "/c");
    assert_eq!(bed.answer(1, xid), Some(Code::OK), "{}", bed.logs());
}

/// Goal: the same while a new leader brings its quorum up, and has not applied all of its log.
#[test]
fn a_database_of_a_new_leader_holds_its_whole_log() {
    let mut bed = TestEnsemble::of(&[1, 2, 3, 4, 5]);
    bed.create(4, "/a");
    bed.slow.insert(5);
    bed.delayed.extend([1, 2, 3]);
    bed.create(4, "/b");
    assert!(!bed.has(4, "/b"), "one of five has it");
    let logged = on_disk(&bed, 4);
    bed.crash(5);
    bed.drop_delayed();
    wants_database(&mut bed, 1);
    for sid in 1..=3 {
        // They notice only by a timeout that the leader is gone.
        bed.release(sid);
    }
    bed.advance_time(10_000);
    assert_eq!(bed.leader(), Some(4), "{}", bed.logs());
    let (zxid, _) = bed.nodes[&1].base.as_ref().expect("it was sent the database");
    assert_eq!(*zxid, logged, "{}", bed.logs());
    assert!(bed.has(1, "/b") && bed.nodes[&1].serves);
}

/// Creates three servers that cache two transactions and are led by server 3. Server 1 stops and
/// misses many writes. `permille` limits how much log may be sent, relative to the database size.
fn one_is_away(permille: Option<u32>) -> TestEnsemble {
    let mut bed = TestEnsemble::of(&[1, 2, 3]);
    for sid in 1..=3 {
        bed.crash(sid);
        let config = &mut bed.nodes.get_mut(&sid).unwrap().config;
        config.cache_txns_min = 2;
        config.cache_bytes_max = 0;
        config.cache_pinned_bytes_max = 1_000;
        config.log_sync_permille = permille;
    }
    (1..=3).for_each(|sid| bed.start(sid));
    bed.advance_time(1_000);
    assert_eq!(bed.leader(), Some(3), "{}", bed.logs());
    for number in 0..5 {
        bed.create(1, &format!("/a{number}"));
    }
    bed.crash(1);
    for number in 0..40 {
        let xid = bed.create(2, &format!("/b{number}"));
        assert_eq!(bed.answer(2, xid), Some(Code::OK));
    }
    bed
}

fn how(bed: &TestEnsemble, sid: Sid) -> Vec<String> {
    let word = format!("syncing server={sid} ");
    let lines = bed.nodes[&3].lines.iter().filter(|line| line.contains(&word));
    lines.cloned().collect()
}

fn is_whole(bed: &mut TestEnsemble) {
    assert!(bed.nodes[&1].serves, "{}", bed.logs());
    assert!((0..40).all(|number| bed.has(1, &format!("/b{number}"))));
    let digest = |sid| bed.nodes[&sid].replica.as_ref().unwrap().tree().digest();
    assert_eq!(digest(1), digest(3));
    let xid = bed.create(1, "/c");
    assert_eq!(bed.answer(1, xid), Some(Code::OK));
}

/// Goal: a learner that lacks more than the cache holds is sent the log on disk, while writes
/// continue.
#[test]
fn the_log_on_disk_brings_a_learner_up() {
    let mut bed = one_is_away(Some(0));
    bed.start(1);
    for number in 0..40 {
        bed.create(2, &format!("/d{number}"));
        bed.advance_time(5);
    }
    bed.advance_time(1_000);
    is_whole(&mut bed);
    let story = how(&bed, 1);
    let last = story.last().expect("it was brought up");
    assert!(last.contains("by=DIFF") && last.ends_with("log=disk"), "{story:?}");
    assert!(bed.nodes[&1].base.is_none(), "it was sent the database");
}

/// Goal: a log that is longer than its share of the database is not sent.
#[test]
fn a_long_log_gives_way_to_the_database() {
    for (permille, log) in [(None, false), (Some(1), false), (Some(1_000_000), true)] {
        let mut bed = one_is_away(permille);
        bed.start(1);
        bed.advance_time(2_000);
        is_whole(&mut bed);
        assert_eq!(bed.nodes[&1].base.is_none(), log, "{}", bed.logs());
    }
}

/// Goal: if the log is unreadable, at once or half way, the database is sent.
#[test]
fn a_log_that_cannot_be_read_gives_way_to_the_database() {
    for damaged_at in [0, 9] {
        let mut bed = one_is_away(Some(0));
        let node = bed.nodes.get_mut(&3).unwrap();
        node.log_damaged_after = match damaged_at {
            0 => Zxid::ZERO,
            txns => node.log[node.log.len() - 40 + txns].0,
        };
        bed.start(1);
        bed.advance_time(5_000);
        is_whole(&mut bed);
        let story = how(&bed, 1);
        assert!(story.last().unwrap().contains("by=SNAP"), "{story:?}");
        assert_eq!(story.iter().any(|line| line.contains("log=disk")), damaged_at > 0);
    }
}

/// Goal: a learner that is sent the database also gets the writes meanwhile, though memory cannot
/// hold them: from the log, or without a log by another database.
#[test]
fn much_is_written_while_the_database_is_sent() {
    for damaged in [false, true] {
        let mut bed = one_is_away(None);
        bed.stuck.insert(3);
        bed.start(1);
        bed.advance_time(500);
        assert!(how(&bed, 1).iter().any(|line| line.contains("by=SNAP")), "{}", bed.logs());
        for number in 0..40 {
            let xid = bed.create(2, &format!("/e{number}"));
            assert_eq!(bed.answer(2, xid), Some(Code::OK));
        }
        if damaged {
            bed.nodes.get_mut(&3).unwrap().log_damaged_after = Zxid::ZERO;
        }
        bed.release(3);
        bed.advance_time(5_000);
        is_whole(&mut bed);
        assert!((0..40).all(|number| bed.has(1, &format!("/e{number}"))), "{}", bed.logs());
    }
}

/// Goal: a learner can shorten its log before all of a long DIFF is on its disk, where it may not fit.
#[test]
fn a_learner_takes_a_snapshot_while_it_catches_up() {
    let mut bed = TestEnsemble::of(&[1, 2, 3]);
    bed.create(2, "/a");
    bed.crash(1);
    bed.create(2, "/b");
    bed.start(1);
    bed.slow.insert(1);
    bed.advance_time(700);
    assert!(!bed.nodes[&1].serves, "{}", bed.logs());
    bed.step(1, Event::SnapshotRequested);
    let is_taken = bed.nodes[&1].lines.iter().any(|line| line.starts_with("snapshot: taken"));
    assert!(is_taken, "{}", bed.logs());
    bed.resume_disk(1);
    bed.advance_time(700);
    assert!(bed.nodes[&1].serves && bed.has(1, "/b"), "{}", bed.logs());
}

/// A duration that is well above the sum of the test ensemble's `initLimit` and `syncLimit`.
const SLOW_SECONDS: i64 = 15;
/// The test ensemble's `initLimit`.
const INIT_SECONDS: i64 = 5;

/// Writes one znode of a server's snapshot per second for `SLOW_SECONDS`, and then the rest.
fn write_snapshot_slowly(bed: &mut TestEnsemble, sid: Sid) {
    for _ in 0..SLOW_SECONDS {
        bed.step(sid, Event::SnapshotSlice { bytes_max: 2 });
        bed.advance_time(1_000);
    }
    assert!(bed.replica(sid).tree().is_snapshot_running(), "the snapshot ended too early");
    bed.step(sid, Event::SnapshotSlice { bytes_max: usize::MAX });
    bed.deliver();
}

/// Returns how often a server has left its role.
fn role_exits(bed: &TestEnsemble, sid: Sid) -> usize {
    bed.nodes[&sid].lines.iter().filter(|line| line.starts_with(LOOKING)).count()
}

/// Goal: a learner stays connected while it writes a snapshot for longer than the timeouts.
#[test]
fn a_learner_may_write_a_snapshot_slowly() {
    let mut bed = one_is_away(None);
    bed.slow_snapshots.insert(1);
    bed.start(1);
    bed.advance_time(500);
    let exits = role_exits(&bed, 1);
    write_snapshot_slowly(&mut bed, 1);
    assert_eq!(role_exits(&bed, 1), exits, "{}", bed.logs());
    is_whole(&mut bed);
}

/// Method: the transfer takes less than one interval, and the first interval begins at its end.
#[test]
fn a_learner_that_writes_a_received_snapshot_reports_once_per_interval() {
    let mut bed = one_is_away(None);
    bed.stuck.insert(3);
    bed.slow_snapshots.insert(1);
    bed.start(1);
    bed.advance_time(PING_MS / 2);
    assert_eq!(bed.count_lines(1, "by=SNAP"), 1, "{}", bed.logs());
    assert!(!bed.replica(1).pipeline.is_writing_received_snapshot());
    bed.release(3);

    for (elapsed_ms, reports) in [(PING_MS - 1, false), (1, true)].repeat(2) {
        bed.now.mono_ms += elapsed_ms;
        let effects = bed.effects_of(1, Event::SnapshotSlice { bytes_max: 2 });
        let sends = effects.iter().any(|effect| matches!(effect, Effect::SendPeer { .. }));
        assert_eq!(sends, reports, "{effects:?}");
    }
}

/// Goal: a learner stays connected for as long as the end of the history keeps arriving.
///
/// Method: NEWLEADER is withheld, and the test then delivers a proposal in pieces.
#[test]
fn the_last_transactions_may_arrive_slowly() {
    let mut bed = TestEnsemble::of(&[1, 2, 3]);
    bed.create(2, "/a");
    bed.crash(1);
    bed.edit_sent = withhold_new_leader;
    bed.start(1);
    bed.advance_time(1_000);
    assert_eq!(bed.replica(1).phase(), ZabPhase::Synchronization);
    let peer = *bed.peers(1).inbox.keys().next().expect("the learner is connected");

    bed.delayed.insert(1);
    let mut proposal = Vec::new();
    packet::put(kind::PROPOSAL, Zxid::ZERO, Some(&[0; 100]), &mut proposal);
    for bytes in proposal.chunks(5).take(SLOW_SECONDS as usize) {
        bed.step(1, Event::PeerBytes { peer, bytes });
        bed.advance_time(1_000);
    }
    assert!(bed.links.contains_key(&(1, peer)), "{}", bed.logs());
    bed.advance_time(SLOW_SECONDS * 1_000);
    assert!(!bed.links.contains_key(&(1, peer)), "{}", bed.logs());
}

/// Goal: a learner times out once its snapshot stops making progress.
#[test]
fn a_learner_whose_snapshot_stalls_times_out() {
    let mut bed = one_is_away(None);
    bed.slow_snapshots.insert(1);
    bed.start(1);
    bed.advance_time(1_000);
    let exits = role_exits(&bed, 1);
    bed.step(1, Event::SnapshotSlice { bytes_max: 2 });
    bed.advance_time(SLOW_SECONDS * 1_000);
    assert_eq!(role_exits(&bed, 1), exits + 1, "{}", bed.logs());
}

/// Goal: a learner stays connected while the leader writes a long snapshot of its own, and is
/// synchronized as soon as that snapshot ends.
#[test]
fn a_learner_waits_for_a_slow_snapshot_of_the_leader() {
    let mut bed = one_is_away(None);
    bed.slow_snapshots.insert(3);
    bed.step(3, Event::SnapshotRequested);
    bed.start(1);
    bed.advance_time(500);
    assert!(!bed.nodes[&1].serves, "{}", bed.logs());
    let exits = role_exits(&bed, 1);
    write_snapshot_slowly(&mut bed, 3);
    assert_eq!(role_exits(&bed, 1), exits, "{}", bed.logs());
    is_whole(&mut bed);
}

/// Returns five servers, of which 1 and 2 are down and need a snapshot. The snapshot has about
/// `2 * SLOW_SECONDS` slices.
fn two_need_snapshots() -> TestEnsemble {
    two_need_snapshots_among(&[1, 2, 3, 4, 5])
}

fn two_need_snapshots_among(sids: &[Sid]) -> TestEnsemble {
    let mut bed = TestEnsemble::with(sids, |config| {
        config.cache_txns_min = 2;
        config.cache_bytes_max = 0;
        config.log_sync_permille = None;
    });
    bed.create(4, "/a");
    bed.crash(1);
    bed.crash(2);
    let value = vec![0; 64 << 10];
    for number in 0..2 * SLOW_SECONDS {
        bed.request(4, Op::CREATE, |out| {
            encode_create(out, &format!("/b{number}"), Some(&value[..]), &Acl::open(), 0, None)
        });
    }
    bed
}

/// Goal: a quorum forms even if one of its members needs a transfer that outlasts `initLimit`.
///
/// Method: of five servers, 4 leads, 3 is up to date, and 1 receives one slice per second.
#[test]
fn a_new_leader_waits_for_a_slow_transfer() {
    let mut bed = two_need_snapshots();
    bed.crash(5);
    bed.stuck.insert(4);
    bed.deliver();
    bed.start(1);
    bed.advance_time(2_000);

    let peer = bed.replica(4).pipeline.snapshot_receiver().expect("the transfer has begun");
    let exits = [1, 3, 4].map(|sid| role_exits(&bed, sid));
    for _ in 0..SLOW_SECONDS {
        bed.step(4, Event::PeerDrained { peer });
        bed.advance_time(1_000);
    }
    assert_eq!(bed.leader(), None, "the transfer ended too early");
    bed.release(4);
    bed.advance_time(2_000);
    assert_eq!([1, 3, 4].map(|sid| role_exits(&bed, sid)), exits, "{}", bed.logs());
    assert!(bed.nodes[&1].serves && bed.has(1, "/b0"), "{}", bed.logs());
}

/// Starts server 1 and then server 2. Their transfers only advance in `send_slices`.
fn start_both_receivers(bed: &mut TestEnsemble, leader: Sid) {
    bed.stuck.insert(leader);
    bed.deliver();
    bed.start(1);
    bed.advance_time(2_000);
    bed.start(2);
    bed.advance_time(1_000);
    assert!(bed.replica(leader).pipeline.snapshot_receiver().is_some(), "{}", bed.logs());
}

/// Sends one slice per second to the current receiver, or all slices at once if it is `fast`.
fn send_slices(bed: &mut TestEnsemble, leader: Sid, fast: Option<Sid>, seconds: i64) {
    for _ in 0..seconds {
        while let Some(peer) = bed.replica(leader).pipeline.snapshot_receiver() {
            let (receiver, _) = bed.links[&(leader, peer)];
            bed.step(leader, Event::PeerDrained { peer });
            if fast != Some(receiver) {
                break;
            }
        }
        bed.advance_time(1_000);
    }
}

fn interrupted_transfers(bed: &TestEnsemble, leader: Sid) -> usize {
    bed.nodes[&leader].lines.iter().filter(|line| line.contains("delaying the quorum")).count()
}

/// Goal: a new leader does not wait for a slow voter if a fast voter can complete the quorum. The
/// slow voter joins afterward.
#[test]
fn a_fast_voter_overtakes_a_slow_transfer() {
    let mut bed = two_need_snapshots();
    bed.crash(5);
    start_both_receivers(&mut bed, 4);
    let exits = [2, 3, 4].map(|sid| role_exits(&bed, sid));
    send_slices(&mut bed, 4, Some(2), 10);
    assert!(bed.nodes[&2].serves && !bed.nodes[&1].serves, "{}", bed.logs());

    send_slices(&mut bed, 4, None, 3 * SLOW_SECONDS);
    assert!(bed.nodes[&1].serves && bed.has(1, "/b0"), "{}", bed.logs());
    assert_eq!(interrupted_transfers(&bed, 4), 1, "{}", bed.logs());
    assert_eq!([2, 3, 4].map(|sid| role_exits(&bed, sid)), exits, "{}", bed.logs());
}

/// Goal: a leader that needs a snapshot to free disk space interrupts a transfer only if writes
/// outpace it. The snapshot precedes the next transfer, and both learners join afterward.
///
/// Method: with seven servers, the followers can commit while the leader's log is stalled.
#[test]
fn an_overdue_snapshot_interrupts_only_an_outpaced_transfer() {
    for is_log_stalled in [false, true] {
        let mut bed = two_need_snapshots_among(&[1, 2, 3, 4, 5, 6, 7]);
        let leader = bed.leader().unwrap();
        start_both_receivers(&mut bed, leader);
        send_slices(&mut bed, leader, None, 1);
        bed.create(4, "/small");
        let before = snapshots_taken(&bed, leader);
        bed.step(leader, Event::SnapshotOverdue);
        assert_eq!(snapshots_taken(&bed, leader), before, "{}", bed.logs());

        let value = vec![7; 256 << 10];
        bed.request(4, Op::CREATE, |out| {
            encode_create(out, "/large", Some(&value[..]), &Acl::open(), 0, None)
        });
        if is_log_stalled {
            // The cache size also limits how far the tree can be ahead of the log.
            bed.replica(leader).config.cache_bytes_max = 1 << 20;
            bed.slow.insert(leader);
        }
        bed.create(4, "/last");
        bed.step(leader, Event::SnapshotOverdue);
        bed.resume_disk(leader);
        assert_eq!(snapshots_taken(&bed, leader), before + 1, "{}", bed.logs());

        bed.release(leader);
        bed.advance_time(10_000);
        assert!(bed.has(1, "/last") && bed.has(2, "/last"), "{}", bed.logs());
    }
}

/// Goal: a snapshot that a transfer has postponed needs no further log writes, which would use up
/// the disk space that is reserved for it.
#[test]
fn a_postponed_snapshot_starts_while_the_log_is_stalled() {
    let mut bed = two_need_snapshots_among(&[1, 2, 3, 4, 5, 6, 7]);
    let leader = bed.leader().unwrap();
    start_both_receivers(&mut bed, leader);
    bed.step(leader, Event::SnapshotRequested);

    bed.replica(leader).config.cache_bytes_max = 1 << 20;
    bed.slow.insert(leader);
    let value = vec![7; 256 << 10];
    bed.request(4, Op::CREATE, |out| {
        encode_create(out, "/large", Some(&value[..]), &Acl::open(), 0, None)
    });
    assert!(bed.has(4, "/large"), "{}", bed.logs());

    let before = snapshots_taken(&bed, leader);
    bed.step(leader, Event::SnapshotOverdue);
    bed.deliver();
    assert_eq!(snapshots_taken(&bed, leader), before + 1, "{}", bed.logs());
    bed.resume_disk(leader);
    assert!(bed.has(leader, "/large"), "{}", bed.logs());
}

#[test]
fn a_leader_with_a_stalled_log_starts_a_postponed_snapshot_before_it_steps_down() {
    let mut bed = two_need_snapshots_among(&[1, 2, 3, 4, 5, 6, 7]);
    let leader = bed.leader().unwrap();
    start_both_receivers(&mut bed, leader);
    bed.step(leader, Event::SnapshotRequested);
    bed.slow.insert(leader);
    bed.create(4, "/last");

    let exits = role_exits(&bed, leader);
    let before = snapshots_taken(&bed, leader);
    send_slices(&mut bed, leader, None, INIT_SECONDS);
    assert!(role_exits(&bed, leader) > exits, "{}", bed.logs());
    assert_eq!(snapshots_taken(&bed, leader), before + 1, "{}", bed.logs());
}

fn snapshots_taken(bed: &TestEnsemble, sid: Sid) -> usize {
    bed.nodes[&sid].lines.iter().filter(|line| line.contains(SNAPSHOT_TAKEN)).count()
}

/// Returns whether a new leader steps down if its up-to-date voter, server 3, stays silent for
/// `seconds` during a slow transfer.
fn steps_down_with_a_silent_voter(bed: &mut TestEnsemble, seconds: i64) -> bool {
    bed.crash(5);
    bed.stuck.insert(4);
    bed.deliver();
    bed.start(1);
    bed.advance_time(2_000);
    assert!(bed.replica(4).pipeline.snapshot_receiver().is_some(), "{}", bed.logs());
    let exits = role_exits(bed, 4);
    // The connection of server 3 stays open.
    bed.nodes.get_mut(&3).unwrap().replica = None;
    send_slices(bed, 4, None, seconds);
    role_exits(bed, 4) > exits
}

#[test]
fn a_new_leader_notices_a_silent_voter_during_a_slow_transfer() {
    let mut bed = two_need_snapshots();
    assert!(steps_down_with_a_silent_voter(&mut bed, INIT_SECONDS), "{}", bed.logs());
}

#[test]
fn a_new_leader_notices_a_silent_voter_that_waits_for_a_snapshot() {
    let mut bed = two_need_snapshots();
    bed.crash(5);
    start_both_receivers(&mut bed, 4);
    bed.crash(3);
    let exits = role_exits(&bed, 4);
    send_slices(&mut bed, 4, None, 2 * INIT_SECONDS);
    assert_eq!(role_exits(&bed, 4), exits, "{}", bed.logs());

    bed.nodes.get_mut(&2).unwrap().replica = None;
    send_slices(&mut bed, 4, None, INIT_SECONDS);
    assert!(role_exits(&bed, 4) > exits, "{}", bed.logs());
}

#[test]
fn a_new_leader_notices_a_silent_voter_that_was_writing_its_snapshot() {
    let mut bed = two_need_snapshots();
    bed.slow_snapshots.insert(1);
    bed.crash(5);
    start_both_receivers(&mut bed, 4);
    bed.crash(3);
    let exits = role_exits(&bed, 4);
    send_slices(&mut bed, 4, Some(1), 1);
    assert_eq!(role_exits(&bed, 4), exits, "{}", bed.logs());

    bed.nodes.get_mut(&1).unwrap().replica = None;
    send_slices(&mut bed, 4, None, INIT_SECONDS + 2);
    assert!(role_exits(&bed, 4) > exits, "{}", bed.logs());
}

/// Goal: two slow voters do not interrupt each other forever.
///
/// Method: a transfer takes 30 seconds, so it exceeds the limits of 5, 10 and 20 seconds.
#[test]
fn one_of_two_slow_transfers_completes() {
    let mut bed = two_need_snapshots();
    bed.crash(5);
    start_both_receivers(&mut bed, 4);
    send_slices(&mut bed, 4, None, 6 * SLOW_SECONDS);
    assert_eq!(bed.leader(), Some(4), "{}", bed.logs());
    assert_eq!(interrupted_transfers(&bed, 4), 3, "{}", bed.logs());
    assert_eq!(bed.peers(4).attempts.interrupted_transfers, 0);
}

/// Goal: a transfer is not interrupted if every possible quorum includes its receiver.
#[test]
fn a_transfer_that_the_quorum_needs_is_not_interrupted() {
    let mut bed = two_need_snapshots();
    bed.crash(5);
    start_both_receivers(&mut bed, 4);
    bed.crash(3);
    send_slices(&mut bed, 4, Some(2), 3 * SLOW_SECONDS);
    assert_eq!(bed.leader(), Some(4), "{}", bed.logs());
    assert_eq!(interrupted_transfers(&bed, 4), 0, "{}", bed.logs());
}

/// Goal: a serving leader interrupts a slow transfer only when it can no longer commit.
#[test]
fn a_serving_leader_interrupts_a_transfer_to_regain_its_quorum() {
    let mut bed = two_need_snapshots();
    start_both_receivers(&mut bed, 5);
    send_slices(&mut bed, 5, Some(2), 10);
    assert_eq!(interrupted_transfers(&bed, 5), 0, "{}", bed.logs());

    bed.crash(3);
    send_slices(&mut bed, 5, Some(2), 10);
    assert_eq!(interrupted_transfers(&bed, 5), 1, "{}", bed.logs());
    assert!(bed.nodes[&2].serves && !bed.nodes[&1].serves, "{}", bed.logs());
}

/// Goal: an observer cannot occupy the snapshot cursor while the leader lacks a quorum.
///
/// Method: observer 4 connects while leader 3 is waiting for voter 1 to write its snapshot.
#[test]
fn an_observer_receives_its_snapshot_after_the_quorum_has_formed() {
    let mut bed = TestEnsemble::with(&[1, 2, 3, 4], |config| {
        let voters = [1, 2, 3].map(|sid| line(sid, "participant")).join("\n");
        let members = format!("{voters}\n{}", line(4, "observer"));
        config.ensemble.as_mut().unwrap().members = EnsembleMembership::parse(&members).unwrap();
        config.cache_txns_min = 2;
        config.cache_bytes_max = 0;
        config.log_sync_permille = None;
    });
    bed.create(3, "/a");
    bed.crash(1);
    bed.crash(4);
    for number in 0..40 {
        bed.create(3, &format!("/b{number}"));
    }
    bed.crash(2);
    bed.advance_time(2_000);
    bed.slow_snapshots.insert(1);
    bed.start(1);
    bed.advance_time(1_000);
    bed.start(4);
    bed.advance_time(2_000);
    assert_eq!(bed.leader(), None, "{}", bed.logs());
    assert_eq!(bed.replica(4).phase(), ZabPhase::Synchronization);
    assert!(!bed.has(4, "/b0"), "{}", bed.logs());

    bed.step(1, Event::SnapshotSlice { bytes_max: usize::MAX });
    bed.advance_time(1_000);
    assert!(bed.nodes[&4].serves && bed.has(4, "/b0"), "{}", bed.logs());
}

/// Goal: the progress of the leader's own snapshot does not hide the loss of its quorum.
#[test]
fn a_silent_waiting_learner_does_not_keep_the_leader_serving() {
    let mut bed = one_is_away(None);
    bed.slow_snapshots.insert(3);
    bed.step(3, Event::SnapshotRequested);
    bed.start(1);
    bed.advance_time(500);
    assert_eq!(bed.replica(1).phase(), ZabPhase::Synchronization);
    // Server 1 loses power, so its connection is not closed.
    bed.nodes.get_mut(&1).unwrap().replica = None;
    bed.crash(2);
    write_snapshot_slowly(&mut bed, 3);
    assert_eq!(bed.leader(), None, "{}", bed.logs());
}

/// Goal: the progress of a transfer keeps both its receiver and a waiting learner connected.
///
/// Method: like ZooKeeper, neither learner sends pings before it is serving.
#[test]
fn a_serving_leader_keeps_two_learners_during_a_slow_transfer() {
    let mut bed = two_need_snapshots();
    bed.edit_sent = |sid, bytes| {
        if sid <= 2 && bytes.starts_with(&kind::PING.to_be_bytes()) {
            bytes.clear();
        }
    };
    start_both_receivers(&mut bed, 5);
    let exits = [1, 2].map(|sid| role_exits(&bed, sid));
    send_slices(&mut bed, 5, None, SLOW_SECONDS);
    assert!(!bed.nodes[&1].serves, "the transfer ended too early");
    assert_eq!([1, 2].map(|sid| role_exits(&bed, sid)), exits, "{}", bed.logs());
}

#[test]
fn a_new_leader_gives_a_stalled_transfer_all_of_init_limit() {
    let mut bed = two_need_snapshots();
    bed.crash(5);
    bed.stuck.insert(4);
    bed.deliver();
    bed.start(1);
    for _ in 0..100 {
        if bed.replica(4).pipeline.snapshot_receiver().is_none() {
            bed.advance_time(20);
        }
    }
    let receiver = bed.replica(4).pipeline.snapshot_receiver().expect("the transfer has begun");
    bed.advance_time(INIT_SECONDS * 1_000 - 600);
    assert_eq!(bed.replica(4).pipeline.snapshot_receiver(), Some(receiver), "{}", bed.logs());
}

#[test]
fn a_serving_leader_gives_a_silent_follower_all_of_sync_limit() {
    let mut bed = TestEnsemble::with(&[1, 2, 3], |config| {
        config.ensemble.as_mut().unwrap().sync_ticks = 10;
    });
    bed.nodes.get_mut(&1).unwrap().replica = None;
    for (elapsed_ms, drops) in [(9_000, 0), (3_000, 1)] {
        bed.advance_time(elapsed_ms);
        assert_eq!(bed.count_lines(3, "lagging or not responding"), drops, "{}", bed.logs());
    }
}

#[test]
fn a_learner_starts_over_at_once_if_the_rest_of_the_log_is_damaged() {
    let mut bed = TestEnsemble::with(&[1, 2, 3], |config| {
        config.cache_txns_min = 2;
        config.cache_bytes_max = 0;
        config.log_sync_permille = Some(0);
    });
    bed.create(2, "/a");
    bed.crash(1);
    for number in 0..10 {
        bed.create(2, &format!("/b{number}"));
    }
    bed.nodes.get_mut(&3).unwrap().log_damaged_after = Zxid::new(1, 5);
    bed.start(1);
    bed.advance_time(1_000);
    assert!(bed.nodes[&1].serves && bed.has(1, "/b9"), "{}", bed.logs());
}

/// Goal: a crash cannot leave a received snapshot together with branches of the old lineage that
/// the snapshot may not contain.
/// Method: server 1 has entered epoch 2, but has no transaction from it.
#[test]
fn a_received_snapshot_first_drops_the_branches_beyond_the_log() {
    let mut bed = TestEnsemble::of(&[1, 2, 3, 4, 5]);
    bed.create(3, "/a");
    bed.crash(5);
    bed.advance_time(1_000);
    let stored_epoch = |bed: &TestEnsemble| {
        let lineage = &bed.nodes[&1].config.ensemble.as_ref().unwrap().provenance.lineage;
        lineage.branch_of(Zxid::new(2, 1)).map(|branch| branch.first.epoch())
    };
    assert_eq!(stored_epoch(&bed), Some(2));

    bed.crash(1);
    bed.slow_snapshots.insert(1);
    bed.start(1);
    wants_database(&mut bed, 1);
    bed.advance_time(1_000);
    assert!(bed.replica(1).has_snapshot_slices(), "{}", bed.logs());
    assert_ne!(stored_epoch(&bed), Some(2));
}

#[test]
fn a_waiting_learner_gets_its_snapshot_as_soon_as_the_leader_has_applied_all_commits() {
    let mut bed = TestEnsemble::with(&[1, 2, 3], |config| config.cache_bytes_max = 1);
    bed.slow.insert(3);
    bed.create(1, "/a");
    bed.crash(1);
    bed.start(1);
    wants_database(&mut bed, 1);
    bed.advance_time(700);
    assert!(!bed.nodes[&1].serves, "{}", bed.logs());
    bed.resume_disk(3);
    assert!(bed.nodes[&1].serves, "{}", bed.logs());
}

#[test]
fn a_new_leader_applies_its_uncommitted_tail_for_the_snapshot_that_its_quorum_needs() {
    let mut bed = one_is_away(None);
    bed.slow.insert(3);
    bed.create(2, "/tail");
    assert!(!bed.has(2, "/tail"));
    bed.crash(3);
    bed.start(1);
    bed.advance_time(1_000);
    assert_eq!(bed.leader(), Some(2), "{}", bed.logs());
    assert_eq!(bed.nodes[&1].base.as_ref().map(|(zxid, _)| *zxid), Some(on_disk(&bed, 2)));
}

#[test]
fn the_next_transfer_begins_as_soon_as_the_previous_one_ends() {
    let mut bed = two_need_snapshots();
    start_both_receivers(&mut bed, 5);
    bed.release(5);
    assert!(bed.nodes[&1].serves && bed.nodes[&2].serves, "{}", bed.logs());
}

#[test]
fn the_receiver_of_an_outpaced_transfer_is_disconnected_at_once() {
    let mut bed = two_need_snapshots();
    start_both_receivers(&mut bed, 5);
    let exits = role_exits(&bed, 1);
    let value = vec![7; 256 << 10];
    bed.request(4, Op::CREATE, |out| {
        encode_create(out, "/large", Some(&value[..]), &Acl::open(), 0, None)
    });
    bed.step(5, Event::SnapshotOverdue);
    bed.deliver();
    assert_eq!(role_exits(&bed, 1), exits + 1, "{}", bed.logs());
}

/// Method: like ZooKeeper, the receiver sends no pings during the transfer.
#[test]
fn a_new_leader_does_not_take_the_receiver_of_a_slow_transfer_for_silent() {
    let mut bed = two_need_snapshots();
    bed.edit_sent = |sid, bytes| {
        if sid == 1 && bytes.starts_with(&kind::PING.to_be_bytes()) {
            bytes.clear();
        }
    };
    bed.crash(5);
    bed.stuck.insert(4);
    bed.start(1);
    bed.advance_time(2_000);
    let receiver = bed.replica(4).pipeline.snapshot_receiver().expect("the transfer has begun");
    send_slices(&mut bed, 4, None, 2 * INIT_SECONDS);
    assert_eq!(bed.replica(4).pipeline.snapshot_receiver(), Some(receiver), "{}", bed.logs());
}

/// Starts server 1, and commits more writes than the cache keeps while it stores its snapshot.
fn return_with_a_slow_snapshot(bed: &mut TestEnsemble) {
    bed.slow_snapshots.insert(1);
    bed.start(1);
    bed.advance_time(500);
    for number in 0..40 {
        bed.create(2, &format!("/e{number}"));
    }
    bed.slow_snapshots.clear();
    bed.step(1, Event::SnapshotSlice { bytes_max: usize::MAX });
    bed.advance_time(1_000);
}

#[test]
fn a_learner_starts_over_if_the_cache_has_lost_the_writes_since_newleader() {
    let mut bed = one_is_away(None);
    return_with_a_slow_snapshot(&mut bed);
    assert_eq!(bed.count_lines(3, "took too long to catch up"), 1, "{}", bed.logs());
    is_whole(&mut bed);
}

/// Goal: steady writes cannot make a learner with a slow disk receive one snapshot after another.
#[test]
fn a_learner_that_starts_over_after_a_snapshot_is_sent_the_log() {
    let mut bed = one_is_away(Some(1));
    return_with_a_slow_snapshot(&mut bed);
    is_whole(&mut bed);
    let story = how(&bed, 1);
    assert_eq!(story.iter().filter(|line| line.contains("by=SNAP")).count(), 1, "{story:?}");
    assert!(story.last().unwrap().ends_with("log=disk"), "{story:?}");
}

/// Goal: a learner with a full buffer stays connected while it does not read, for longer than the
/// timeouts.
///
/// Method: the leader's socket drains only until the learner's buffer is full.
#[test]
fn a_learner_stops_reading_until_its_snapshot_is_written() {
    let mut bed = one_is_away(None);
    bed.stuck.insert(3);
    bed.slow_snapshots.insert(1);
    bed.start(1);
    bed.replica(1).config.pending_bytes_max = 100;
    bed.advance_time(500);
    for number in 0..40 {
        bed.create(2, &format!("/e{number}"));
    }
    let peer = bed.replica(3).pipeline.snapshot_receiver().expect("the transfer has begun");
    assert!(!bed.replica(1).is_catch_up_buffer_full());
    bed.step(3, Event::PeerDrained { peer });
    bed.deliver();
    assert!(bed.replica(1).is_catch_up_buffer_full(), "{}", bed.logs());

    let exits = role_exits(&bed, 1);
    write_snapshot_slowly(&mut bed, 1);
    assert!(!bed.replica(1).is_catch_up_buffer_full());
    bed.release(3);
    bed.advance_time(1_000);
    assert_eq!(role_exits(&bed, 1), exits, "{}", bed.logs());
    is_whole(&mut bed);
}

#[test]
fn a_former_leader_truncates_its_tail_and_stores_the_new_lineage_in_one_attempt() {
    let mut bed = TestEnsemble::of(&[1, 2, 3]);
    bed.create(3, "/a");
    bed.delayed.extend([1, 2]);
    bed.create(3, "/lost");
    bed.drop_delayed();
    bed.delayed.clear();
    bed.crash(3);
    bed.advance_time(500);
    bed.start(3);
    bed.advance_time(500);
    assert_eq!(bed.count_lines(3, "by=TRUNC"), 1, "{}", bed.logs());
    assert!(bed.nodes[&3].serves && !bed.has(3, "/lost"), "{}", bed.logs());
    assert_eq!(role_exits(&bed, 3), 0, "{}", bed.logs());
    let lineage = |sid| &bed.nodes[&sid].config.ensemble.as_ref().unwrap().provenance.lineage;
    assert_eq!(lineage(3), lineage(2));
}
