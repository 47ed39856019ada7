//! A leader can name its successor, which then leads without an election.

use zk_wire::Zxid;

use super::testbed::TestEnsemble;
use crate::event::Event;
use crate::log_events::ELECTED;
use crate::provenance::RepairPhase;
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
