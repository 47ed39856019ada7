//! A process is trusted as a member only after a probe has reached it at that member's address.

use zk_wire::Zxid;

use super::testbed::{TestEnsemble, voters};
use crate::Replica;
use crate::event::Event;
use crate::ids::PeerPort;
use crate::leader_command::LeaderCommand;
use crate::members::Sid;

/// A host that is in no membership, and on which no server runs at first.
const SPARE: Sid = 9;

/// Starts a copy of a running member on the spare host.
fn start_clone(bed: &mut TestEnsemble, sid: Sid) {
    let mut config = bed.nodes[&sid].config.clone();
    config.ensemble.as_mut().unwrap().startup_nonce += 1_000;
    let clone = Replica::new(config, bed.nodes[&sid].recover(), bed.now);
    bed.add_server(SPARE, voters(&[1, 2, 3]));
    bed.nodes.get_mut(&SPARE).unwrap().replica = Some(clone);
}

#[test]
fn a_clone_of_a_running_member_is_reported_and_does_not_serve() {
    let mut bed = TestEnsemble::of(&[1, 2, 3]);
    start_clone(&mut bed, 2);
    bed.advance_time(3_000);

    assert_eq!(bed.count_lines(1, "duplicate_ignored server=2"), 1, "{}", bed.logs());
    assert!(bed.nodes[&2].serves && !bed.nodes[&SPARE].serves, "{}", bed.logs());
}

/// Goal: serving members still answer a known clone, so that its own log names the mistake.
/// Method: the clone has the highest ID, so the members keep the connections that it opens.
#[test]
fn a_known_clone_still_finds_the_leader_and_learns_why_it_is_refused() {
    let mut bed = TestEnsemble::of(&[1, 2, 3]);
    bed.command(1, &LeaderCommand::TransferLeadership(1)).unwrap();
    bed.advance_time(1_000);
    start_clone(&mut bed, 3);
    bed.advance_time(3_000);
    assert_eq!(bed.count_lines(1, "duplicate_ignored server=3"), 1, "{}", bed.logs());

    bed.nodes.get_mut(&SPARE).unwrap().lines.clear();
    bed.advance_time(15_000);
    assert!(bed.count_lines(SPARE, "two servers have the id 3") > 0, "{}", bed.logs());
    assert!(bed.nodes[&3].serves && !bed.nodes[&SPARE].serves, "{}", bed.logs());
}

/// Goal: servers with arbitrary IDs cannot make a member use more and more memory.
#[test]
fn only_the_processes_of_members_are_tracked() {
    let mut bed = TestEnsemble::of(&[1, 2, 3]);
    bed.crash(1);
    bed.nodes.get_mut(&1).unwrap().stored().startup_nonce += 1_000;
    bed.start(1);
    bed.add_server(4, voters(&[1, 2, 3, 4]));
    bed.deliver();
    let now_ms = bed.now.mono_ms;
    for (sid, is_tracked) in [(1, true), (4, false)] {
        let process = bed.peers(sid).voting.trailer.process;
        assert_eq!(bed.peers(3).voting.probes.is_newcomer(sid, process.id, now_ms), is_tracked);
    }
}

#[test]
fn an_edit_that_removes_the_leader_waits_until_the_leader_reaches_its_sender() {
    let mut bed = TestEnsemble::with(&[1, 2], |config| config.reconfig_enabled = false);
    bed.add_server(SPARE, voters(&[1, 2]));
    bed.route = |sid, port| if (sid, port) == (1, PeerPort::Election) { SPARE } else { sid };
    bed.crash(1);
    bed.nodes.get_mut(&1).unwrap().stored().startup_nonce += 1_000;
    bed.start(1);
    bed.advance_time(5_000);
    bed.step(1, Event::MembershipReloaded { members: &voters(&[1]) });
    bed.advance_time(2_000);
    assert_eq!((bed.leader(), bed.members(1)), (Some(2), vec![1, 2]), "{}", bed.logs());

    bed.route = |sid, _| sid;
    bed.advance_time(3_000);
    assert_eq!((bed.leader(), bed.members(1)), (Some(1), vec![1]), "{}", bed.logs());
}

#[test]
fn a_member_that_a_recovery_has_replaced_does_not_follow_a_designated_leader() {
    let mut bed = TestEnsemble::of(&[1, 2, 3]);
    bed.peers(1).voting.trailer.recovery = Zxid::new(50, 0);
    bed.crash(2);
    bed.start(2);
    bed.peers(2).voting.designated = Some(3);
    bed.advance_time(1_000);
    assert_eq!(bed.count_lines(2, "now runs at the address of server 1"), 1, "{}", bed.logs());
    assert!(!bed.nodes[&2].serves, "{}", bed.logs());
}
