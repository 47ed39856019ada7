//! Tests reconfiguration when a server has lost or missed a membership change.

use zk_wire::{Code, Zxid};

use super::testbed::{TestEnsemble, line, voters};
use crate::members::Sid;

fn serve(bed: &TestEnsemble, sids: &[Sid]) -> bool {
    sids.iter().all(|sid| bed.nodes[sid].serves)
}

/// Goal: the only voter still leads after it proposes a second voter and loses that transaction in
/// a power failure. This is safe because nothing was acknowledged without it.
#[test]
fn a_proposed_membership_is_discarded_if_its_transaction_is_lost() {
    let mut bed = TestEnsemble::of(&[1]);
    bed.add_server(2, voters(&[1, 2]));
    bed.advance_time(1_000);
    assert!(serve(&bed, &[1, 2]), "{}", bed.logs());
    // The client opens its session before the disk becomes slow.
    bed.create(1, "/s");
    bed.slow.insert(1);
    let xid = bed.reconfigure(1, &[line(2, "participant")], "");
    assert_eq!(bed.answer(1, xid), None);
    bed.crash(1);
    let node = bed.nodes.get_mut(&1).unwrap();
    let proposed = node.config.ensemble.as_ref().unwrap().proposed.as_ref().unwrap().version;
    assert_eq!(node.log.pop().unwrap().0, Zxid(proposed));
    bed.slow.clear();
    bed.start(1);
    bed.advance_time(20_000);
    assert!(serve(&bed, &[1, 2]), "{}", bed.logs());
    assert_eq!((bed.members(1), bed.members(2)), (vec![1], vec![1]));
    let xid = bed.create(2, "/a");
    assert_eq!(bed.answer(2, xid), Some(Code::OK), "{}", bed.logs());
}

/// Goal: a removed server that starts with an old membership does not form an ensemble with a
/// server that missed the change.
#[test]
fn a_removed_server_cannot_form_a_second_ensemble() {
    let mut bed = TestEnsemble::of(&[1, 2, 3]);
    bed.add_server(4, voters(&[1, 2, 3, 4]));
    bed.advance_time(1_000);
    bed.crash(1);
    let xid = bed.reconfigure(2, &[line(4, "participant")], "3");
    assert_eq!(bed.answer(2, xid), Some(Code::OK), "{}", bed.logs());
    bed.advance_time(2_000);
    (2..=4).for_each(|sid| bed.crash(sid));
    let ensemble = bed.nodes.get_mut(&3).unwrap().config.ensemble.as_mut().unwrap();
    (ensemble.members, ensemble.proposed) = (voters(&[1, 2, 3]), None);
    bed.start(3);
    bed.start(1);
    bed.advance_time(20_000);
    assert!(!bed.nodes[&1].serves && !bed.nodes[&3].serves, "{}", bed.logs());
    bed.start(2);
    bed.start(4);
    bed.advance_time(20_000);
    assert!(serve(&bed, &[1, 2, 3, 4]), "{}", bed.logs());
    assert!((1..=4).all(|sid| bed.members(sid) == [1, 2, 4]), "{}", bed.logs());
}

/// Goal: a log can be truncated to the start of an epoch, whose zxid belongs to no transaction.
#[test]
fn a_log_can_be_truncated_to_the_start_of_an_epoch() {
    let mut bed = TestEnsemble::of(&[1, 2, 3]);
    bed.create(3, "/a");
    bed.crash(3);
    bed.advance_time(8_000);
    let leader = bed.leader().unwrap();
    let follower = 3 - leader;
    bed.start(3);
    bed.advance_time(3_000);
    // Only one other server has the epoch's first transaction.
    bed.delayed.extend([follower, 3]);
    bed.create(leader, "/b");
    bed.delayed.insert(leader);
    bed.release(follower);
    let logged = bed.nodes[&follower].log.last().unwrap().0;
    assert_eq!(logged.counter(), 1, "{}", bed.logs());
    bed.crash(follower);
    bed.drop_delayed();
    bed.delayed.clear();
    bed.start(follower);
    bed.advance_time(500);
    let told = |text: &str| bed.nodes[&follower].lines.iter().any(|line| line.contains(text));
    assert!(told("kind=14") && !told("cannot be truncated"), "{}", bed.logs());
    bed.advance_time(8_000);
    assert!(serve(&bed, &[follower, leader]), "{}", bed.logs());
}

/// Goal: a non-voting server that has accepted a higher epoch than the leader's joins at once,
/// without an election, whether or not the epoch has transactions.
#[test]
fn a_non_voter_with_a_higher_accepted_epoch_causes_a_new_epoch() {
    for txns in [0, 3] {
        let mut bed = TestEnsemble::of(&[1, 2, 3]);
        for number in 0..txns {
            bed.create(1, &format!("/{number}"));
        }
        let looked = |bed: &TestEnsemble| {
            let lines = bed.nodes.values().take(3).flat_map(|node| &node.lines);
            lines.filter(|line| line.contains("looking for a leader")).count()
        };
        let before = looked(&bed);
        bed.add_server(4, voters(&[1, 2, 3, 4]));
        bed.crash(4);
        bed.nodes.get_mut(&4).unwrap().epochs.accepted = 9;
        bed.start(4);
        bed.advance_time(5_000);
        assert!(serve(&bed, &[1, 2, 3, 4]), "{txns} txns: {}", bed.logs());
        assert_eq!((bed.nodes[&1].epochs.current, looked(&bed)), (10, before), "{}", bed.logs());
    }
}

/// Goal: the only voter proposes a second voter, and then loses its later transactions. The second
/// server has them, but no quorum can. The first server leads, and the second truncates its log.
#[test]
fn a_new_voter_truncates_transactions_that_no_quorum_can_have() {
    let mut bed = TestEnsemble::of(&[1]);
    bed.add_server(2, voters(&[1, 2]));
    bed.advance_time(1_000);
    bed.create(1, "/s");
    bed.slow.insert(2);
    let xid = bed.reconfigure(1, &[line(2, "participant")], "");
    let kept = bed.nodes[&1].log.last().unwrap().0;
    bed.create(1, "/lost");
    bed.create(1, "/lost-too");
    assert_eq!(bed.answer(1, xid), None, "the second voter has acknowledged nothing");
    bed.crash(1);
    let log = &mut bed.nodes.get_mut(&1).unwrap().log;
    log.retain(|(zxid, _)| *zxid <= kept);
    assert!(bed.nodes[&2].log.last().unwrap().0 > kept, "{}", bed.logs());
    bed.slow.clear();
    bed.resume_disk(2);
    bed.start(1);
    bed.advance_time(30_000);
    assert!(serve(&bed, &[1, 2]), "{}", bed.logs());
    let xid = bed.create(2, "/a");
    assert_eq!(bed.answer(2, xid), Some(Code::OK), "{}", bed.logs());
    let digest = |sid| bed.nodes[&sid].replica.as_ref().unwrap().tree().digest();
    assert_eq!(digest(1), digest(2));
}
