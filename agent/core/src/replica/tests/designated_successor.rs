//! A leader can name its successor, which then leads without an election.

use zk_wire::{Code, Zxid};

use super::testbed::{TestEnsemble, line};
use crate::event::Event;
use crate::log_events::ELECTED;
use crate::members::Sid;
use crate::provenance::RepairPhase;
use crate::replica::ServerRole;
use crate::zab::message::ExtensionMessage;
use crate::zab::packet::kind;

/// Goal: a successor that has discarded transactions does not try to lead members that have them.
#[test]
fn a_successor_that_discards_transactions_holds_an_election() {
    let mut bed = TestEnsemble::of(&[1, 2, 3]);
    bed.create(2, "/opens-the-session");
    bed.slow.insert(1);
    bed.create(2, "/applied-ahead");
    bed.step(1, Event::DiskSpace { available: false });
    bed.step(1, Event::LogStuck);

    bed.peers(1).voting.designated = Some(1);
    bed.step(1, Event::LogStuck);
    bed.advance_time(2_000);
    assert!(!bed.has(1, "/applied-ahead"), "{}", bed.logs());

    bed.step(1, Event::DiskSpace { available: true });
    bed.resume_disk(1);
    bed.advance_time(2_000);
    assert!(!bed.logs().contains(&format!("{ELECTED} leader=1")), "{}", bed.logs());
    assert!(bed.nodes[&1].serves && bed.has(1, "/applied-ahead"), "{}", bed.logs());
}

#[test]
fn a_successor_that_is_repairing_itself_does_not_lead() {
    let mut bed = TestEnsemble::of(&[1, 2, 3]);
    bed.create(2, "/a");
    bed.restart_for_repair(1);
    bed.deliver();
    assert_eq!(bed.peers(1).provenance.repair(), Some(RepairPhase::CatchingUp));

    let message = ExtensionMessage::HandOver(1, false).encode();
    bed.inject_packet(1, kind::MESSAGE, Zxid::NONE, Some(&message));
    assert_eq!(bed.count_lines(1, "cannot lead while it repairs itself"), 1, "{}", bed.logs());
}

/// Tells server 1, and nobody else, that `successor` is the next leader.
fn designate(bed: &mut TestEnsemble, successor: Sid) {
    let message = ExtensionMessage::HandOver(successor, false).encode();
    bed.inject_packet(1, kind::MESSAGE, Zxid::NONE, Some(&message));
}

#[test]
fn an_unknown_successor_causes_an_election() {
    let mut bed = TestEnsemble::of(&[1, 2, 3]);
    designate(&mut bed, 9);
    bed.advance_time(100);
    assert_eq!(bed.count_lines(1, "is not in this server's membership"), 1, "{}", bed.logs());
    assert!(bed.nodes[&1].serves, "{}", bed.logs());
}

/// Goal: each attempt has a new connection ID, so that late events cannot affect the next attempt.
#[test]
fn a_successor_that_hangs_up_is_dialed_again_until_it_counts_as_unreachable() {
    let mut bed = TestEnsemble::of(&[1, 2, 3]);
    let to_leader = bed.quorum_link(1);
    designate(&mut bed, 2);
    let first = bed.quorum_link(1);
    bed.deliver();
    bed.crash(2);
    bed.delayed.insert(1);
    bed.advance_time(100);
    let second = bed.quorum_link(1);
    assert!(to_leader < first && first < second, "{to_leader} {first} {second}");
    bed.release(1);
    bed.advance_time(500);
    assert_eq!(bed.count_lines(1, "the leader cannot be reached"), 1, "{}", bed.logs());
}

#[test]
fn a_reconfig_moves_the_followers_to_their_new_leader_or_role_at_once() {
    let mut bed = TestEnsemble::of(&[1, 2, 3, 4]);
    let xid = bed.reconfigure(1, &[line(1, "observer")], "");
    assert_eq!(bed.answer(1, xid), Some(Code::OK), "{}", bed.logs());
    assert_eq!(bed.replica(1).role(), ServerRole::Observing, "{}", bed.logs());

    bed.reconfigure(2, &[], "4");
    assert_eq!(bed.leader(), Some(2), "{}", bed.logs());
    assert_eq!(bed.replica(3).role(), ServerRole::Following, "{}", bed.logs());
}
