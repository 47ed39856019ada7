//! How the ensemble recovers when a server's process ends.

use zk_wire::Zxid;

use super::testbed::TestEnsemble;
use crate::event::Event;
use crate::zab::packet::{self, kind};

/// Whether there is a new leader 10 ms after the old one has crashed; one follows in any case.
fn is_replaced_at_once(among_apache: bool) -> bool {
    let mut bed = TestEnsemble::of(&[1, 2, 3]);
    bed.advance_time(1_000);
    assert_eq!(bed.leader(), Some(3));
    for sid in [1, 2] {
        bed.peers(sid).implementations.record(3, !among_apache);
    }
    bed.crash(3);
    bed.advance_time(10);
    let at_once = bed.leader().is_some();
    bed.advance_time(50);
    assert_eq!(bed.leader(), Some(2), "{}", bed.logs());
    at_once
}

#[test]
fn the_survivors_do_not_wait_for_the_vote_of_a_server_that_is_down() {
    assert!(is_replaced_at_once(false));
}

#[test]
fn the_wait_stays_while_a_member_is_apaches() {
    assert!(!is_replaced_at_once(true));
}

#[test]
fn a_leader_whose_packet_is_still_arriving_is_not_silent() {
    let mut bed = TestEnsemble::of(&[1, 2, 3]);
    let to_leader = bed.links.iter().filter(|(here, there)| (here.0, there.0) == (1, 3));
    let peers: Vec<_> = to_leader.map(|(here, _)| here.1).collect();
    let peer = *peers.iter().find(|peer| bed.peers(1).inbox.contains_key(peer)).unwrap();
    let mut long = Vec::new();
    packet::put(kind::PING, Zxid::ZERO, Some(&[0; 100]), &mut long);
    bed.delayed.insert(1);
    for bytes in long.chunks(5).take(10) {
        bed.step(1, Event::PeerBytes { peer, bytes });
        bed.advance_time(200);
    }
    assert!(bed.nodes[&1].serves, "{}", bed.logs());
}

#[test]
fn sessions_survive_while_the_quorum_depends_on_a_synchronizing_follower() {
    check_sessions_survive(|bed| bed.crash(2));
}

#[test]
fn sessions_survive_if_the_other_follower_fails_without_closing_its_connection() {
    check_sessions_survive(|bed| bed.nodes.get_mut(&2).unwrap().replica = None);
}

#[test]
fn repeated_stalls_of_a_follower_do_not_keep_a_silent_session_alive() {
    let mut bed = TestEnsemble::with(&[1, 2, 3], |config| config.session_timeout_max_ms = 6_000);
    bed.create(3, "/opens-the-session");
    bed.crash(1);
    for _ in 0..10 {
        bed.delayed.insert(2);
        let frozen = bed.nodes.get_mut(&2).unwrap().replica.take();
        bed.advance_time(3_000);
        bed.nodes.get_mut(&2).unwrap().replica = frozen;
        bed.release(2);
        bed.advance_time(1_000);
    }
    assert_eq!(bed.replica(3).leading_epoch(), Some(1), "{}", bed.logs());
    assert_eq!(bed.replica(3).sessions().count(), 0, "{}", bed.logs());
}

/// Makes follower 2 fail while follower 1 is synchronizing.
fn check_sessions_survive(fail: fn(&mut TestEnsemble)) {
    let mut bed = TestEnsemble::with(&[1, 2, 3], |config| {
        config.session_timeout_max_ms = 6_000;
        config.ensemble.as_mut().unwrap().init_ticks = 20;
    });
    bed.create(3, "/opens-the-session");
    bed.crash(1);
    bed.create(3, "/missed");
    bed.slow.insert(1);
    bed.start(1);
    bed.advance_time(1_000);

    fail(&mut bed);
    bed.advance_time(10_000);
    assert_eq!(bed.leader(), Some(3), "{}", bed.logs());
    assert!(!bed.nodes[&1].serves);

    bed.resume_disk(1);
    bed.advance_time(5_000);
    assert_eq!(bed.replica(3).sessions().count(), 1, "{}", bed.logs());
    bed.advance_time(3_000);
    assert_eq!(bed.replica(3).sessions().count(), 0, "the silent session must still expire");
}

/// Returns an ensemble with a `syncLimit` of 10 s, and a silent session with a timeout of 20 s.
fn with_silent_session(sids: &[i64]) -> TestEnsemble {
    let mut bed =
        TestEnsemble::with(sids, |config| config.ensemble.as_mut().unwrap().sync_ticks = 10);
    bed.create(1, "/opens-the-session");
    bed
}

/// Freezes the leader for a while. Returns whether another server has taken over in that time.
fn freeze_leader(bed: &mut TestEnsemble, duration_ms: i64) -> bool {
    let leader = bed.leader().unwrap();
    bed.delayed.insert(leader);
    let frozen = bed.nodes.get_mut(&leader).unwrap().replica.take();
    bed.advance_time(duration_ms);
    let is_replaced = bed.leader().is_some();
    bed.nodes.get_mut(&leader).unwrap().replica = frozen;
    bed.release(leader);
    bed.advance_time(3_000);
    is_replaced
}

#[test]
fn repeated_network_interruptions_do_not_keep_a_silent_session_alive() {
    for sids in [&[1, 2][..], &[1, 2, 3], &[1, 2, 3, 4, 5]] {
        for (outage_ms, pause_ms) in [(2_000, 12_000), (2_000, 5_000), (5_000, 15_000)] {
            let mut bed = with_silent_session(sids);
            for _ in 0..60_000 / (outage_ms + pause_ms) {
                bed.delayed.extend(sids);
                bed.advance_time(outage_ms);
                for sid in sids {
                    bed.release(*sid);
                }
                bed.advance_time(pause_ms);
            }
            assert_eq!(bed.replica(1).sessions().count(), 0, "{outage_ms} ms: {}", bed.logs());
        }
    }
}

#[test]
fn only_a_recent_false_alarm_delays_a_failover() {
    let mut bed = with_silent_session(&[1, 2, 3]);
    assert!(freeze_leader(&mut bed, 11_000));
    assert!(freeze_leader(&mut bed, 2_000), "an outage beyond syncLimit is no false alarm");
    assert!(!freeze_leader(&mut bed, 2_000), "{}", bed.logs());
    bed.advance_time(60_000);
    assert!(freeze_leader(&mut bed, 2_000), "{}", bed.logs());
}

#[test]
fn an_interruption_of_one_follower_does_not_delay_the_first_failover() {
    let mut bed = with_silent_session(&[1, 2, 3]);
    bed.delayed.insert(1);
    bed.advance_time(5_000);
    bed.release(1);
    bed.advance_time(3_000);
    assert!(bed.nodes[&1].serves, "{}", bed.logs());
    assert!(freeze_leader(&mut bed, 2_000), "{}", bed.logs());
}
