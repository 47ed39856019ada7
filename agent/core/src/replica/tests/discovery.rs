//! How an elected leader gathers its quorum, whom it admits, and how a learner finds its leader.

use zk_wire::{Code, Writer, Zxid};

use super::testbed::{ScriptedPeer, TestEnsemble, line, voters, withhold_introduction};
use crate::event::Event;
use crate::ids::{EnsembleId, PeerPort};
use crate::log_events::{ELECTED, LEADING, LOOKING};
use crate::members::{EnsembleMembership, Sid};
use crate::provenance::{LearnerDataClaim, ProcessIdentity};
use crate::replica::{ServerRole, ZabPhase};
use crate::zab::election::ElectionState;
use crate::zab::epoch::first_zxid;
use crate::zab::extension;
use crate::zab::message::put_claim;
use crate::zab::packet::{PROTOCOL, kind};

/// Restarts all servers. The last one is elected, but the others never introduce themselves to it.
fn elect_again(bed: &mut TestEnsemble) {
    let sids = Vec::from_iter(bed.nodes.keys().copied());
    sids.iter().for_each(|sid| bed.crash(*sid));
    bed.slow.clear();
    bed.edit_sent = withhold_introduction;
    sids.iter().for_each(|sid| bed.start(*sid));
    bed.advance_time(100);
    assert_eq!(bed.replica(1).overview().unwrap().leader, sids.last().copied(), "{}", bed.logs());
}

fn elected(sids: &[Sid]) -> TestEnsemble {
    let mut bed = TestEnsemble::of(sids);
    elect_again(&mut bed);
    bed
}

/// Connects a ZooKeeper follower that has accepted epoch 1.
fn introduce(bed: &mut TestEnsemble, leader: Sid, sid: Sid) -> ScriptedPeer {
    let follower = ScriptedPeer::learner_of(bed, leader);
    follower.introduce(bed, sid, 1);
    follower
}

#[test]
fn a_new_epoch_is_above_every_epoch_that_the_quorum_has_accepted() {
    let mut bed = elected(&[1, 2, 3]);
    let follower = ScriptedPeer::learner_of(&mut bed, 3);
    follower.introduce(&mut bed, 1, 7);
    assert_eq!(follower.take_packets(&mut bed), [(kind::LEADERINFO, first_zxid(8))]);
    assert_eq!(bed.nodes[&3].epochs.accepted, 8);
}

#[test]
fn a_leader_does_not_use_an_epoch_that_its_lineage_skips() {
    let mut bed = TestEnsemble::of(&[1]);
    bed.crash(1);
    let node = bed.nodes.get_mut(&1).unwrap();
    let epochs = node.epochs;
    node.stored().provenance.lineage.skip_epoch(epochs, Zxid::ZERO);
    bed.start(1);
    bed.advance_time(100);
    assert_eq!(bed.replica(1).leading_epoch(), Some(3), "{}", bed.logs());
}

#[test]
fn each_voter_that_connects_renews_the_wait_for_the_next_one() {
    let mut bed = elected(&[1, 2, 3, 4, 5]);
    bed.advance_time(1_500);
    introduce(&mut bed, 5, 1);
    for (elapsed_ms, exits) in [(1_900, 0), (200, 1)] {
        bed.advance_time(elapsed_ms);
        assert_eq!(
            bed.count_lines(5, "no quorum connected to it in time"),
            exits,
            "{}",
            bed.logs()
        );
    }
}

/// Method: the leader has already waited in vain once, so its second wait is four seconds long.
#[test]
fn a_leader_waits_less_for_a_voter_that_has_started_another_election() {
    for has_left in [false, true] {
        let mut bed = elected(&[1, 2]);
        bed.advance_time(2_500);
        assert_eq!(bed.count_lines(2, LOOKING), 1, "{}", bed.logs());
        if has_left {
            ScriptedPeer::leader_of(&mut bed, 1).close(&mut bed);
        }
        bed.advance_time(2_100);
        assert_eq!(bed.count_lines(2, LOOKING), 1 + usize::from(has_left), "{}", bed.logs());
    }
}

#[test]
fn a_leader_names_the_phase_that_has_timed_out() {
    let mut bed = elected(&[1, 2, 3]);
    introduce(&mut bed, 3, 1);
    bed.advance_time(5_000);
    let reason = "\"no quorum within initLimit, in phase EpochAck\"";
    assert_eq!(bed.count_lines(3, reason), 1, "{}", bed.logs());
}

#[test]
fn a_timeout_is_not_blamed_on_an_empty_voter_unless_the_membership_is_changing() {
    let mut bed = elected(&[1, 2, 3, 4, 5]);
    let [empty, _] = [1, 2].map(|sid| introduce(&mut bed, 5, sid));
    empty.promise(&mut bed, 0, Zxid::ZERO);
    bed.advance_time(5_000);
    let reason = "\"no quorum within initLimit, in phase EpochAck\"";
    assert_eq!(bed.count_lines(5, reason), 1, "{}", bed.logs());
}

/// Method: connections to the quorum port of server 3 lead to server 2, which is down.
#[test]
fn a_server_that_nobody_can_reach_lets_another_server_lead() {
    let mut bed = TestEnsemble::of(&[1, 2, 3]);
    bed.route = |sid, port| if (sid, port) == (3, PeerPort::Quorum) { 2 } else { sid };
    (1..=3).for_each(|sid| bed.crash(sid));
    bed.start(1);
    bed.start(3);
    bed.advance_time(8_000);
    assert_eq!(bed.leader(), Some(1), "{}", bed.logs());
    for reason in ["no quorum connected to it in time", "did not connect to its quorum port"] {
        assert_eq!(bed.count_lines(3, reason), 1, "{}", bed.logs());
    }
}

/// Goal: a leader does not start its epoch while the missing voters of a proposed membership could
/// have committed writes together with a server that has lost its disk.
#[test]
fn an_empty_voter_does_not_stand_in_for_the_voters_of_a_proposed_membership() {
    for (epoch_of_first, phase) in [(1, ZabPhase::Synchronization), (0, ZabPhase::Discovery)] {
        let mut bed = TestEnsemble::of(&[1, 2, 3]);
        bed.create(3, "/opens-the-session");
        bed.slow.extend([1, 2, 3]);
        bed.reconfigure(3, &[line(4, "participant"), line(5, "participant")], "");
        elect_again(&mut bed);

        let [first, second] = [1, 2].map(|sid| introduce(&mut bed, 3, sid));
        first.promise(&mut bed, epoch_of_first, Zxid::ZERO);
        second.promise(&mut bed, 1, Zxid::new(1, 2));
        assert_eq!(bed.replica(3).phase(), phase, "{}", bed.logs());
        bed.advance_time(5_000);
        let reports = bed.count_lines(3, "servers [1] have no data, so servers [4, 5] may have");
        assert_eq!(reports, usize::from(epoch_of_first == 0), "{}", bed.logs());
    }
}

/// Goal: the short wait for a lost voter applies only until the leader is established.
#[test]
fn a_voter_that_leaves_after_it_has_synchronized_still_establishes_the_leader() {
    let mut bed = elected(&[1, 2, 3, 4, 5]);
    bed.advance_time(500);
    let [first, second] = [1, 2].map(|sid| introduce(&mut bed, 5, sid));
    first.promise(&mut bed, 1, Zxid::ZERO);
    second.promise(&mut bed, 1, Zxid::ZERO);
    first.send(&mut bed, kind::ACK, first_zxid(2), None);
    first.close(&mut bed);
    second.send(&mut bed, kind::ACK, first_zxid(2), None);
    bed.advance_time(600);
    assert_eq!(bed.leader(), Some(5), "{}", bed.logs());
}

#[test]
fn a_leader_that_an_inherited_reconfig_removes_steps_down_once_it_is_committed() {
    let mut bed = TestEnsemble::of(&[1, 2, 3]);
    bed.create(3, "/opens-the-session");
    bed.slow.extend([1, 2, 3]);
    bed.reconfigure(3, &[], "3");
    (1..=3).for_each(|sid| bed.crash(sid));
    bed.slow.clear();
    (1..=3).for_each(|sid| bed.start(sid));
    bed.advance_time(1_000);
    assert_eq!(bed.count_lines(3, LEADING), 2, "{}", bed.logs());
    assert_eq!(bed.count_lines(3, "requires a different leader"), 1, "{}", bed.logs());
    assert_eq!((bed.leader(), bed.members(2)), (Some(2), vec![1, 2]));
}

/// Method: the leader loses its connection to server 1, and another process claims that ID.
#[test]
fn a_leader_keeps_only_the_process_that_answers_at_a_members_address() {
    for (may_be_copy, reason) in
        [(false, "another process is running at"), (true, "has not been reached at its stored")]
    {
        let mut bed = TestEnsemble::of(&[1, 2, 3]);
        ScriptedPeer::leader_of(&mut bed, 1);
        let learners = bed.replica(3).overview().unwrap().learners;
        let peer = learners.iter().find(|learner| learner.sid == 1).unwrap().peer;
        bed.step(3, Event::PeerClosed { peer });

        let mut info = Vec::new();
        info.put_long(1);
        info.put_int(PROTOCOL);
        info.put_long(0);
        extension::put_marker(EnsembleId::default(), &mut info);
        let process = ProcessIdentity { id: 77, may_be_copy };
        put_claim(0, &LearnerDataClaim { process, ..LearnerDataClaim::default() }, &mut info);
        let copy = ScriptedPeer::learner_of(&mut bed, 3);
        copy.send(&mut bed, kind::FOLLOWERINFO, first_zxid(1), Some(&info));
        assert!(!copy.is_connected(&mut bed), "{}", bed.logs());
        assert_eq!(bed.count_lines(3, reason), 1, "{}", bed.logs());
    }
}

/// Returns an ensemble in which server 1 is waiting for the epoch of the scripted leader.
fn awaiting_epoch() -> (TestEnsemble, ScriptedPeer) {
    let mut bed = TestEnsemble::of(&[1, 2, 3]);
    bed.crash(1);
    bed.edit_sent = withhold_introduction;
    bed.start(1);
    bed.advance_time(100);
    bed.edit_sent = |_, _| ();
    let leader = ScriptedPeer::leader_of(&mut bed, 1);
    (bed, leader)
}

#[test]
fn a_learner_makes_no_promise_for_an_epoch_before_its_accepted_one() {
    let (mut bed, leader) = awaiting_epoch();
    leader.announce_epoch(&mut bed, 0);
    assert_eq!(leader.take_packets(&mut bed), []);
    assert_eq!(bed.count_lines(1, "older than the accepted epoch 1"), 1, "{}", bed.logs());
}

#[test]
fn a_learner_ignores_a_leader_with_an_implausible_epoch_or_other_data_for_a_while() {
    let other_id = EnsembleId { id: 0xdead, agreed: true };
    for (epoch, id) in [(1 << 30, EnsembleId::default()), (1, other_id)] {
        let (mut bed, leader) = awaiting_epoch();
        let mut info = PROTOCOL.to_be_bytes().to_vec();
        if id.agreed {
            extension::put_marker(id, &mut info);
        }
        leader.send(&mut bed, kind::LEADERINFO, first_zxid(epoch), Some(&info));
        for (elapsed_ms, serves) in [(9_000, false), (4_000, true)] {
            bed.advance_time(elapsed_ms);
            assert_eq!(bed.nodes[&1].serves, serves, "{}", bed.logs());
        }
    }
}

#[test]
fn a_follower_ignores_a_server_whose_vote_comes_from_another_ensemble() {
    let mut bed = TestEnsemble::of(&[1, 2, 3]);
    bed.crash(1);
    bed.nodes.get_mut(&1).unwrap().stored().ensemble_id = EnsembleId { id: 0xdead, agreed: true };
    bed.start(1);
    bed.advance_time(500);
    let now = bed.now;
    assert_eq!([1, 3].map(|sid| bed.peers(2).voting.ignores(now, sid)), [true, false]);
}

#[test]
fn a_server_joins_no_election_while_it_is_storing_an_epoch() {
    let (mut bed, leader) = awaiting_epoch();
    let elections = bed.count_lines(1, ELECTED);
    bed.slow_files.insert(1);
    leader.announce_epoch(&mut bed, 2);
    leader.close(&mut bed);
    bed.advance_time(500);
    assert_eq!(bed.count_lines(1, ELECTED), elections, "{}", bed.logs());

    bed.slow_files.clear();
    bed.step(1, Event::EpochsSaved { epochs: bed.nodes[&1].epochs });
    bed.advance_time(1_000);
    let xid = bed.create(1, "/a");
    assert_eq!(bed.answer(1, xid), Some(Code::OK), "{}", bed.logs());
}

/// Method: the follower does not notice that its leader has closed the connection.
#[test]
fn a_learner_stops_waiting_for_a_leader_that_has_started_another_election() {
    let mut bed = elected(&[1, 2, 3]);
    let leader = ScriptedPeer::leader_of(&mut bed, 1);
    bed.advance_time(2_100);
    assert!(!leader.is_connected(&mut bed), "{}", bed.logs());
    assert_eq!(bed.count_lines(1, "has started another election"), 1, "{}", bed.logs());
}

#[test]
fn an_observer_neither_appears_as_a_follower_nor_watches_the_voters_ports() {
    let mut bed = TestEnsemble::of(&[1, 2, 3]);
    let members = format!("{}\n{}", voters(&[1, 2, 3]).text, line(4, "observer"));
    bed.add_server(4, EnsembleMembership::parse(&members).unwrap());
    bed.reconfigure(3, &[line(4, "observer")], "");
    bed.advance_time(1_000);
    assert_eq!(bed.replica(4).role(), ServerRole::Observing, "{}", bed.logs());
    assert_eq!(bed.peers(4).voting.election.state(), ElectionState::Observing);
    let watches = [1, 4].map(|sid| !bed.replica(sid).overview().unwrap().peer_ports.is_empty());
    assert_eq!(watches, [true, false]);
}
