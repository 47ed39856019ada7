//! The timers of a leader and its learners: pings, timeouts and the leader's periodic checks.

use zk_wire::request::encode_path_watch;
use zk_wire::{Code, Op, Zxid};

use super::testbed::{ScriptedPeer, TestEnsemble, voters, withhold_introduction};
use crate::event::Event;
use crate::members::Sid;
use crate::zab::epoch::first_zxid;
use crate::zab::message::ExtensionMessage;
use crate::zab::packet::{self, kind};

/// Returns an ensemble that server 3 leads, and a connection that server 1 has just opened.
fn connected() -> (TestEnsemble, ScriptedPeer) {
    let mut bed = TestEnsemble::of(&[1, 2, 3]);
    bed.create(3, "/opens-the-session");
    bed.crash(1);
    bed.deliver();
    let follower = ScriptedPeer::learner_of(&mut bed, 3);
    (bed, follower)
}

/// Returns an ensemble in which server 1 is an up-to-date ZooKeeper follower.
fn joined() -> (TestEnsemble, ScriptedPeer) {
    let (mut bed, follower) = connected();
    follower.introduce(&mut bed, 1, 1);
    follower.promise(&mut bed, -1, Zxid::new(1, 2));
    follower.send(&mut bed, kind::ACK, first_zxid(1), None);
    assert_eq!(follower.take_packets(&mut bed).pop(), Some((kind::UPTODATE, Zxid::NONE)));
    (bed, follower)
}

#[test]
fn a_zookeeper_follower_is_pinged_twice_per_tick() {
    let (mut bed, follower) = joined();
    bed.advance_time(2_000);
    assert_eq!(follower.take_packets(&mut bed), [(kind::PING, Zxid::new(1, 2)); 4]);
}

#[test]
fn a_follower_whose_packet_is_still_arriving_is_not_silent() {
    let (mut bed, follower) = joined();
    follower.send(&mut bed, kind::ACK, first_zxid(1), None);
    let mut request = Vec::new();
    packet::put(kind::REQUEST, Zxid::NONE, Some(&[0; 100]), &mut request);
    for bytes in request.chunks(5).take(6) {
        follower.send_bytes(&mut bed, bytes);
        bed.advance_time(1_000);
    }
    assert!(follower.is_connected(&mut bed), "{}", bed.logs());
    bed.advance_time(4_000);
    assert!(!follower.is_connected(&mut bed), "{}", bed.logs());
}

/// Method: `initLimit` and `syncLimit` add up to eight seconds.
#[test]
fn each_packet_of_a_late_handshake_gives_the_learner_another_sync_limit() {
    let (mut bed, follower) = connected();
    bed.advance_time(7_500);
    follower.introduce(&mut bed, 1, 1);
    bed.advance_time(2_500);
    follower.promise(&mut bed, -1, Zxid::new(1, 2));
    bed.advance_time(2_500);
    assert!(follower.is_connected(&mut bed), "{}", bed.logs());
}

#[test]
fn a_follower_that_answers_pings_is_dropped_if_it_omits_the_last_acknowledgment() {
    for (acked, stays) in [(Zxid::new(1, 4), true), (Zxid::new(1, 3), false)] {
        let (mut bed, follower) = joined();
        bed.create(3, "/a");
        bed.create(3, "/b");
        follower.send(&mut bed, kind::ACK, acked, None);
        for _ in 0..5 {
            follower.send(&mut bed, kind::PING, acked, Some(&[]));
            bed.advance_time(1_000);
        }
        assert_eq!(follower.is_connected(&mut bed), stays, "{}", bed.logs());
    }
}

#[test]
fn a_leader_whose_lease_has_expired_pings_its_quorum_to_answer_a_read() {
    let mut bed = TestEnsemble::of(&[1, 2, 3]);
    bed.create(3, "/a");
    bed.now.mono_ms += 8_000;
    bed.delayed.extend([1, 2]);
    let xid = bed.request(3, Op::EXISTS, |out| encode_path_watch(out, "/a", false));
    assert_eq!(bed.answer(3, xid), None);
    bed.release(1);
    assert_eq!(bed.answer(3, xid), Some(Code::OK), "{}", bed.logs());
}

/// Goal: a follower that was stalled itself first reads what its leader may have sent meanwhile.
#[test]
fn a_stalled_follower_extends_its_timeout_once_between_two_packets() {
    let mut bed = TestEnsemble::of(&[1, 2, 3]);
    let leader = ScriptedPeer::leader_of(&mut bed, 1);
    let survives_stall = |bed: &mut TestEnsemble| {
        bed.now.mono_ms += 5_000;
        bed.step(1, Event::Tick);
        leader.is_connected(bed)
    };
    assert!(survives_stall(&mut bed), "{}", bed.logs());
    leader.send(&mut bed, kind::PING, Zxid::ZERO, None);
    assert!(survives_stall(&mut bed), "{}", bed.logs());
    assert!(!survives_stall(&mut bed), "{}", bed.logs());
}

fn has_warning(bed: &mut TestEnsemble, sid: Sid, text: &str) -> bool {
    let now = bed.now;
    bed.replica(sid).warnings(now).iter().any(|warning| warning.contains(text))
}

/// Goal: a slow connection attempt does not shorten `initLimit`. The timeout is shown as a warning
/// until the learner serves again.
#[test]
fn a_learner_waits_for_init_limit_after_it_has_connected_and_then_warns() {
    let mut bed = TestEnsemble::of(&[1, 2, 3]);
    bed.edit_sent = withhold_introduction;
    bed.delayed.insert(1);
    let message = ExtensionMessage::HandOver(3, false).encode();
    bed.inject_packet(1, kind::MESSAGE, Zxid::NONE, Some(&message));
    bed.advance_time(3_000);
    bed.release(1);
    ScriptedPeer::leader_of(&mut bed, 1);
    for (elapsed_ms, warns) in [(4_900, false), (200, true)] {
        bed.advance_time(elapsed_ms);
        assert_eq!(has_warning(&mut bed, 1, "waiting for the new epoch"), warns, "{}", bed.logs());
    }

    bed.edit_sent = |_, _| ();
    bed.advance_time(6_000);
    assert!(!has_warning(&mut bed, 1, "waiting for the new epoch"), "{}", bed.logs());
}

#[test]
fn the_leader_applies_an_edit_once_the_new_voter_follows_and_all_files_agree() {
    let mut bed = TestEnsemble::with(&[1, 2, 3], |config| config.reconfig_enabled = false);
    let members = &voters(&[1, 2, 3, 4]);
    bed.step(1, Event::MembershipReloaded { members });
    bed.advance_time(500);
    assert!(has_warning(&mut bed, 3, "the added voters [4] are not following"), "{}", bed.logs());

    bed.add_server(4, members.clone());
    bed.advance_time(1_000);
    assert!(has_warning(&mut bed, 3, "the servers [2, 3] have not loaded it"), "{}", bed.logs());

    bed.step(2, Event::MembershipReloaded { members });
    bed.step(3, Event::MembershipReloaded { members });
    bed.advance_time(500);
    assert_eq!(bed.members(3), [1, 2, 3, 4], "{}", bed.logs());
    assert_eq!(bed.count_lines(3, "is waiting"), 2, "{}", bed.logs());
}

/// Goal: no client can reach a server while the quorum depends on a synchronizing follower, so each
/// session gets a whole new timeout. A follower that only stalls adds just the length of its stall.
#[test]
fn sessions_are_renewed_without_a_quorum_but_only_extended_during_a_stall() {
    for (is_synced, expected_ms) in [(false, 19_000..=21_000), (true, 9_000..=11_000)] {
        let mut bed = TestEnsemble::of(&[1, 2, 3]);
        bed.create(3, "/opens-the-session");
        bed.crash(1);
        bed.advance_time(10_000);
        let follower = ScriptedPeer::learner_of(&mut bed, 3);
        follower.introduce(&mut bed, 1, 1);
        follower.promise(&mut bed, -1, Zxid::new(1, 2));
        if is_synced {
            follower.send(&mut bed, kind::ACK, first_zxid(1), None);
        }
        bed.crash(2);
        bed.advance_time(2_500);
        assert_eq!(bed.leader(), Some(3), "{}", bed.logs());
        let left_ms = bed.replica(3).sessions_from(false, i64::MIN).next().unwrap().expires_in_ms;
        assert!(expected_ms.contains(&left_ms), "{left_ms} ms are left, is_synced={is_synced}");
    }
}
