//! Reconfiguration when a server has lost, or missed, what the others know of it.

use zk_wire::{Code, Zxid};

use super::testbed::{Testbed, line, voters};
use crate::members::Sid;

fn serve(room: &Testbed, sids: &[Sid]) -> bool {
    sids.iter().all(|sid| room.nodes[sid].serves)
}

/// Goal: the only voter proposes a second one and loses that txn with its power; the new one has it. The
/// first leads all the same: without it nothing was acknowledged.
#[test]
fn a_proposed_configuration_goes_with_its_txn() {
    let mut room = Testbed::of(&[1]);
    room.enter(2, voters(&[1, 2]));
    room.pass(1_000);
    assert!(serve(&room, &[1, 2]), "{}", room.story());
    // Its client has a session before the disk is slow.
    room.create(1, "/s");
    room.slow.insert(1);
    let xid = room.reconfigure(1, &[line(2, "participant")], "");
    assert_eq!(room.answer(1, xid), None);
    room.crash(1);
    let node = room.nodes.get_mut(&1).unwrap();
    let proposed = node.config.ensemble.as_ref().unwrap().proposed.as_ref().unwrap().version;
    assert_eq!(node.log.pop().unwrap().0, Zxid(proposed));
    room.slow.clear();
    room.start(1);
    room.pass(20_000);
    assert!(serve(&room, &[1, 2]), "{}", room.story());
    assert_eq!((room.members(1), room.members(2)), (vec![1], vec![1]));
    let xid = room.create(2, "/a");
    assert_eq!(room.answer(2, xid), Some(Code::OK), "{}", room.story());
}

/// Goal: a server that was removed, and is started with an old list, leads no ensemble together with one
/// that missed the change.
#[test]
fn who_was_removed_makes_no_second_ensemble() {
    let mut room = Testbed::of(&[1, 2, 3]);
    room.enter(4, voters(&[1, 2, 3, 4]));
    room.pass(1_000);
    room.crash(1);
    let xid = room.reconfigure(2, &[line(4, "participant")], "3");
    assert_eq!(room.answer(2, xid), Some(Code::OK), "{}", room.story());
    room.pass(2_000);
    (2..=4).for_each(|sid| room.crash(sid));
    let ensemble = room.nodes.get_mut(&3).unwrap().config.ensemble.as_mut().unwrap();
    (ensemble.members, ensemble.proposed) = (voters(&[1, 2, 3]), None);
    room.start(3);
    room.start(1);
    room.pass(20_000);
    assert!(!room.nodes[&1].serves && !room.nodes[&3].serves, "{}", room.story());
    room.start(2);
    room.start(4);
    room.pass(20_000);
    assert!(serve(&room, &[1, 2, 3, 4]), "{}", room.story());
    assert!((1..=4).all(|sid| room.members(sid) == [1, 2, 4]), "{}", room.story());
}

/// Goal: a log can be cut to the beginning of an epoch, which has no txn of its own.
#[test]
fn a_log_is_cut_to_where_an_epoch_begins() {
    let mut room = Testbed::of(&[1, 2, 3]);
    room.create(3, "/a");
    room.crash(3);
    room.pass(8_000);
    let leader = room.leader().unwrap();
    let follower = 3 - leader;
    room.start(3);
    room.pass(3_000);
    // The first txn of the epoch is in one other log, and nobody knows it.
    room.held.extend([follower, 3]);
    room.create(leader, "/b");
    room.held.insert(leader);
    room.release(follower);
    let logged = room.nodes[&follower].log.last().unwrap().0;
    assert_eq!(logged.counter(), 1, "{}", room.story());
    room.crash(follower);
    room.lose_held();
    room.held.clear();
    room.start(follower);
    room.pass(500);
    let told = |text: &str| room.nodes[&follower].lines.iter().any(|line| line.contains(text));
    assert!(told("kind=14") && !told("cannot be cut"), "{}", room.story());
    room.pass(8_000);
    assert!(serve(&room, &[follower, leader]), "{}", room.story());
}

/// Goal: a server without a vote that has promised an epoch above the leader's is let in at once, whether the
/// epoch has txns or not, and no election is needed for it.
#[test]
fn a_newer_promise_of_a_server_without_a_vote_begins_a_new_epoch() {
    for txns in [0, 3] {
        let mut room = Testbed::of(&[1, 2, 3]);
        for number in 0..txns {
            room.create(1, &format!("/{number}"));
        }
        let looked = |room: &Testbed| {
            let lines = room.nodes.values().take(3).flat_map(|node| &node.lines);
            lines.filter(|line| line.contains("looking for a leader")).count()
        };
        let before = looked(&room);
        room.enter(4, voters(&[1, 2, 3, 4]));
        room.crash(4);
        room.nodes.get_mut(&4).unwrap().epochs.accepted = 9;
        room.start(4);
        room.pass(5_000);
        assert!(serve(&room, &[1, 2, 3, 4]), "{txns} txns: {}", room.story());
        assert_eq!(
            (room.nodes[&1].epochs.current, looked(&room)),
            (10, before),
            "{}",
            room.story()
        );
    }
}

/// Goal: the only voter has proposed a second one, and lost what it wrote after that. The second has it, and no
/// quorum can: the first leads, and the second cuts it off.
#[test]
fn a_new_voter_cuts_off_what_no_quorum_can_have() {
    let mut room = Testbed::of(&[1]);
    room.enter(2, voters(&[1, 2]));
    room.pass(1_000);
    room.create(1, "/s");
    room.slow.insert(2);
    let xid = room.reconfigure(1, &[line(2, "participant")], "");
    let kept = room.nodes[&1].log.last().unwrap().0;
    room.create(1, "/lost");
    room.create(1, "/lost-too");
    assert_eq!(room.answer(1, xid), None, "the second voter has acknowledged nothing");
    room.crash(1);
    let log = &mut room.nodes.get_mut(&1).unwrap().log;
    log.retain(|(zxid, _)| *zxid <= kept);
    assert!(room.nodes[&2].log.last().unwrap().0 > kept, "{}", room.story());
    room.slow.clear();
    room.hurry(2);
    room.start(1);
    room.pass(30_000);
    assert!(serve(&room, &[1, 2]), "{}", room.story());
    let xid = room.create(2, "/a");
    assert_eq!(room.answer(2, xid), Some(Code::OK), "{}", room.story());
    let digest = |sid| room.nodes[&sid].replica.as_ref().unwrap().tree().digest();
    assert_eq!(digest(1), digest(2));
}
