//! A server closes the connection of a peer that violates the quorum protocol, but accepts the
//! unusual packet orders of a ZooKeeper leader.
//!
//! Method: server 3 leads, and the test injects packets into its connection with server 1.

use zk_wire::{Code, Op, Writer, Zxid};

use super::inspection::encode_txn;
use super::testbed::{
    ScriptedPeer, TestEnsemble, TestServer, withhold_introduction, withhold_new_leader,
};
use crate::event::Event;
use crate::ids::{PeerId, PeerPort};
use crate::members::Sid;
use crate::replica::{DataProblem, ServerRole, ZabPhase};
use crate::zab::epoch::first_zxid;
use crate::zab::message::ExtensionMessage;
use crate::zab::packet::{self, PROTOCOL, QuorumPacket, kind};

const FOLLOWER: Sid = 1;
const LEADER: Sid = 3;
/// The last transaction of [`serving`], and the two zxids after it.
const LAST: Zxid = Zxid(0x1_0000_0002);
const NEXT: Zxid = Zxid(0x1_0000_0003);
const AFTER_NEXT: Zxid = Zxid(0x1_0000_0004);

fn serving() -> TestEnsemble {
    let mut bed = TestEnsemble::of(&[FOLLOWER, 2, LEADER]);
    bed.create(2, "/a");
    assert_eq!(bed.replica(FOLLOWER).status().logged, LAST);
    bed
}

/// Returns an ensemble whose follower has received a DIFF, but not the NEWLEADER after it.
fn synchronizing() -> TestEnsemble {
    let mut bed = serving();
    bed.crash(FOLLOWER);
    bed.edit_sent = withhold_new_leader;
    bed.start(FOLLOWER);
    bed.advance_time(500);
    bed.edit_sent = |_, _| ();
    assert_eq!(bed.replica(FOLLOWER).phase(), ZabPhase::Synchronization);
    bed
}

fn delete_txn(zxid: Zxid) -> Vec<u8> {
    let mut path = Vec::new();
    path.put_string("/a");
    encode_txn(1, zxid, Op::DELETE, &path)
}

/// Checks that server `sid` has closed a connection for `reason`, and that the ensemble recovers.
fn check_closed(bed: &mut TestEnsemble, sid: Sid, reason: &str) {
    let is_report = |line: &String| line.contains("closed peer") && line.contains(reason);
    assert!(bed.nodes[&sid].lines.iter().any(is_report), "{reason}: {}", bed.logs());
    bed.advance_time(3_000);
    let xid = bed.create(FOLLOWER, "/a/b");
    assert_eq!(bed.answer(FOLLOWER, xid), Some(Code::OK), "{reason}: {}", bed.logs());
}

#[test]
fn a_serving_follower_refuses_invalid_packets() {
    let next_epoch = Zxid::new(2, 1);
    let report = ExtensionMessage::Active(0, Vec::new()).encode();
    for (kind, zxid, data, reason) in [
        (kind::COMMIT, NEXT, None, "received a COMMIT of"),
        (kind::PROPOSAL, NEXT, None, "without a transaction"),
        (kind::PROPOSAL, NEXT, Some(vec![0; 3]), "cannot be decoded"),
        (kind::PROPOSAL, NEXT, Some(delete_txn(AFTER_NEXT)), "mismatched zxids"),
        (kind::PROPOSAL, LAST, Some(delete_txn(LAST)), "is proposed again"),
        (kind::PROPOSAL, AFTER_NEXT, Some(delete_txn(AFTER_NEXT)), "out of sequence"),
        (kind::PROPOSAL, next_epoch, Some(delete_txn(next_epoch)), "newer than the leader's"),
        (kind::DIFF, LAST, None, "unexpected packet"),
        (kind::MESSAGE, Zxid::NONE, Some(report), "only a learner may send"),
    ] {
        let mut bed = serving();
        bed.inject_packet(FOLLOWER, kind, zxid, data.as_deref());
        check_closed(&mut bed, FOLLOWER, reason);
    }
}

#[test]
fn a_synchronizing_follower_refuses_invalid_packets() {
    for (kind, zxid, data, reason) in [
        (kind::COMMIT, NEXT, None, "the next proposal is"),
        (kind::PROPOSAL, AFTER_NEXT, Some(delete_txn(AFTER_NEXT)), "out of sequence"),
        (kind::NEWLEADER, first_zxid(2), None, "expected epoch 1"),
        (kind::UPTODATE, Zxid::NONE, None, "unexpected packet"),
    ] {
        let mut bed = synchronizing();
        bed.inject_packet(FOLLOWER, kind, zxid, data.as_deref());
        check_closed(&mut bed, FOLLOWER, reason);
    }
}

#[test]
fn a_leader_refuses_invalid_packets() {
    for (kind, data, reason) in [
        (kind::REQUEST, None, "without a body"),
        (kind::REVALIDATE, None, "without a session ID"),
        (kind::FOLLOWERINFO, None, "unexpected packet"),
        (kind::MESSAGE, Some(ExtensionMessage::Repair.encode()), "only a leader may send"),
    ] {
        let mut bed = serving();
        bed.inject_packet(LEADER, kind, Zxid::NONE, data.as_deref());
        check_closed(&mut bed, LEADER, reason);
    }
}

#[test]
fn a_leader_refuses_invalid_introductions() {
    for (sid, protocol, membership_version, reason) in [
        (4, PROTOCOL + 1, 0, "speaks protocol 0x10001"),
        (4, PROTOCOL, i64::MAX, "has a newer membership"),
        (LEADER, PROTOCOL, 0, "this server already uses this id"),
    ] {
        let mut info = Vec::new();
        info.put_long(sid);
        info.put_int(protocol);
        info.put_long(membership_version);
        let mut bytes = Vec::new();
        packet::put(kind::FOLLOWERINFO, Zxid::ZERO, Some(&info), &mut bytes);

        let mut bed = serving();
        let peer = PeerId(PeerId::ACCEPTED + 1_000);
        bed.step(LEADER, Event::PeerAccepted { peer, port: PeerPort::Quorum });
        bed.step(LEADER, Event::PeerBytes { peer, bytes: &bytes });
        check_closed(&mut bed, LEADER, reason);
    }
}

#[test]
fn a_looking_server_limits_the_learners_that_wait_for_it() {
    let mut bed = serving();
    bed.crash(2);
    bed.crash(LEADER);
    bed.deliver();
    for number in 1_000..1_100 {
        let peer = PeerId(PeerId::ACCEPTED + number);
        bed.step(FOLLOWER, Event::PeerAccepted { peer, port: PeerPort::Quorum });
    }
    assert_eq!(bed.peers(FOLLOWER).inbox.len(), 64);

    let peer = bed.quorum_link(FOLLOWER);
    for (bytes, waiting) in [(&vec![0; 64 << 10], 64), (&vec![0], 63)] {
        bed.step(FOLLOWER, Event::PeerBytes { peer, bytes });
        assert_eq!(bed.peers(FOLLOWER).inbox.len(), waiting);
    }
}

/// Goal: an uncommitted proposal that precedes NEWLEADER is logged once the epoch is entered. The
/// leader may need this follower's acknowledgment to commit it.
#[test]
fn a_proposal_before_newleader_is_logged_after_it() {
    let mut bed = synchronizing();
    bed.inject_packet(FOLLOWER, kind::PROPOSAL, NEXT, Some(&delete_txn(NEXT)));
    assert_eq!(bed.replica(FOLLOWER).status().logged, LAST);
    bed.inject_packet(FOLLOWER, kind::NEWLEADER, first_zxid(1), None);
    assert_eq!(bed.replica(FOLLOWER).status().logged, NEXT, "{}", bed.logs());
    assert!(bed.has(FOLLOWER, "/a"), "the proposal is not committed yet");
}

/// Goal: a follower ignores the proposal and the commit of a transaction that its snapshot has.
#[test]
fn a_transaction_may_arrive_again_after_the_snapshot() {
    let mut bed = serving();
    let (_, txn) = bed.nodes[&LEADER].log.last().unwrap().clone();
    bed.crash(FOLLOWER);
    bed.slow_snapshots.insert(FOLLOWER);
    bed.start(FOLLOWER);
    bed.peers(FOLLOWER).attempts.needs_snapshot = true;
    bed.advance_time(500);
    assert!(bed.replica(FOLLOWER).has_snapshot_slices(), "{}", bed.logs());

    bed.inject_packet(FOLLOWER, kind::PROPOSAL, LAST, Some(&txn));
    bed.inject_packet(FOLLOWER, kind::COMMIT, LAST, None);
    bed.slow_snapshots.clear();
    bed.step(FOLLOWER, Event::SnapshotSlice { bytes_max: usize::MAX });
    bed.deliver();
    assert!(bed.nodes[&FOLLOWER].serves && bed.has(FOLLOWER, "/a"), "{}", bed.logs());
    assert_eq!(bed.count_lines(FOLLOWER, "closed peer"), 0, "{}", bed.logs());
}

#[test]
fn a_proposal_between_newleader_and_uptodate_is_logged_at_once() {
    let mut bed = synchronizing();
    bed.inject_packet(FOLLOWER, kind::NEWLEADER, first_zxid(1), None);
    bed.inject_packet(FOLLOWER, kind::PROPOSAL, NEXT, Some(&delete_txn(NEXT)));
    assert_eq!(bed.replica(FOLLOWER).status().logged, NEXT, "{}", bed.logs());
}

/// Goal: during synchronization, an error that repeats a zxid is skipped, and INFORM commits.
#[test]
fn the_history_may_contain_a_repeated_zxid_and_an_inform() {
    let mut bed = synchronizing();
    let error = encode_txn(1, LAST, Op::ERROR, &Code::MARSHALLING_ERROR.0.to_be_bytes());
    bed.inject_packet(FOLLOWER, kind::PROPOSAL, LAST, Some(&error));
    bed.inject_packet(FOLLOWER, kind::INFORM, NEXT, Some(&delete_txn(NEXT)));
    assert_eq!(bed.replica(FOLLOWER).status().zxid, NEXT, "{}", bed.logs());
}

/// Goal: a certificate is checked on the quorum port too, even if it is valid for another member.
/// Method: a certificate changes after the election connections have been established.
#[test]
fn neither_end_of_a_quorum_connection_accepts_the_certificate_of_another_member() {
    for impostor in [FOLLOWER, LEADER] {
        let mut bed = serving();
        for sid in [FOLLOWER, 2, LEADER] {
            let host = if sid == impostor { 2 } else { sid };
            bed.certificates.insert(sid, vec![format!("h{host}")]);
        }
        bed.inject_packet(FOLLOWER, kind::DIFF, LAST, None);
        bed.advance_time(1_000);
        assert!(!bed.nodes[&FOLLOWER].serves, "{}", bed.logs());
        let role = bed.replica(LEADER).role();
        assert!(matches!(role, ServerRole::Leading(status) if status.learners == 1), "{role:?}");
    }
}

/// Restarts the follower after `prepare` has changed its disk. It then promises to follow a
/// scripted ZooKeeper leader in epoch 3.
fn promised(prepare: impl FnOnce(&mut TestServer)) -> (TestEnsemble, ScriptedPeer) {
    let mut bed = serving();
    bed.crash(FOLLOWER);
    prepare(bed.nodes.get_mut(&FOLLOWER).unwrap());
    bed.edit_sent = withhold_introduction;
    bed.start(FOLLOWER);
    bed.advance_time(100);
    let leader = ScriptedPeer::leader_of(&mut bed, FOLLOWER);
    leader.announce_epoch(&mut bed, 3);
    assert!(matches!(leader.take_packets(&mut bed)[..], [(kind::ACKEPOCH, _)]), "{}", bed.logs());
    (bed, leader)
}

#[test]
fn a_zookeeper_leader_cannot_discard_transactions_that_the_follower_has_served() {
    for kind in [kind::TRUNC, kind::SNAP] {
        let (mut bed, leader) = promised(|node| node.stored().provenance.floor = LAST);
        leader.send(&mut bed, kind, Zxid::new(1, 1), None);
        let problem = bed.replica(FOLLOWER).data_problem().map(|(problem, _)| problem);
        assert_eq!(problem, Some(DataProblem::Diverged), "{}", bed.logs());
        assert!(bed.has(FOLLOWER, "/a") && !leader.is_connected(&mut bed));
    }
}

#[test]
fn a_follower_requests_a_snapshot_if_its_log_lacks_the_target_of_a_truncation() {
    let later = Zxid::new(2, 1);
    let (mut bed, leader) = promised(|node| node.log.push((later, delete_txn(later))));
    leader.send(&mut bed, kind::TRUNC, NEXT, None);
    assert!(!leader.is_connected(&mut bed), "{}", bed.logs());

    bed.advance_time(500);
    let leader = ScriptedPeer::leader_of(&mut bed, FOLLOWER);
    leader.announce_epoch(&mut bed, 3);
    assert_eq!(leader.take_packets(&mut bed), [(kind::ACKEPOCH, Zxid::NONE)]);
}

#[test]
fn a_slow_truncation_does_not_count_as_silence_of_the_leader() {
    let (mut bed, leader) = promised(|node| node.log.push((NEXT, delete_txn(NEXT))));
    bed.slow_files.insert(FOLLOWER);
    leader.send(&mut bed, kind::TRUNC, LAST, None);
    leader.send(&mut bed, kind::NEWLEADER, first_zxid(3), None);
    bed.advance_time(4_000);

    bed.slow_files.clear();
    let recovered = &mut Some(Box::new(bed.nodes[&FOLLOWER].recover()));
    bed.step(FOLLOWER, Event::StateReloaded { recovered });
    bed.advance_time(4_000);
    assert_eq!(leader.take_packets(&mut bed), [(kind::ACK, first_zxid(3))]);
    assert!(leader.is_connected(&mut bed), "{}", bed.logs());
}

/// Goal: a ZooKeeper leader gets every acknowledgment that it waits for, and none too early.
#[test]
fn a_follower_acknowledges_each_step_to_a_zookeeper_leader() {
    let (mut bed, leader) = promised(|_| {});
    let epoch_ack = (kind::ACK, first_zxid(3));
    let error = |zxid| encode_txn(1, zxid, Op::ERROR, &Code::MARSHALLING_ERROR.0.to_be_bytes());
    leader.send(&mut bed, kind::DIFF, LAST, None);
    leader.send(&mut bed, kind::PROPOSAL, NEXT, Some(&delete_txn(NEXT)));
    leader.send(&mut bed, kind::NEWLEADER, first_zxid(3), None);
    assert_eq!(leader.take_packets(&mut bed), [epoch_ack, (kind::ACK, NEXT)]);
    leader.send(&mut bed, kind::PROPOSAL, NEXT, Some(&error(NEXT)));
    assert_eq!(leader.take_packets(&mut bed), [(kind::ACK, NEXT)]);
    leader.send(&mut bed, kind::UPTODATE, Zxid::NONE, None);
    assert_eq!(leader.take_packets(&mut bed), [epoch_ack]);

    bed.slow.insert(FOLLOWER);
    let zxid = Zxid::new(3, 1);
    for _ in 0..2 {
        leader.send(&mut bed, kind::PROPOSAL, zxid, Some(&error(zxid)));
    }
    assert_eq!(leader.take_packets(&mut bed), []);
    bed.resume_disk(FOLLOWER);
    assert_eq!(leader.take_packets(&mut bed), [(kind::ACK, zxid); 2]);
}

#[test]
fn sync_limit_applies_to_a_zookeeper_leader_from_uptodate_on() {
    let (mut bed, leader) = promised(|_| {});
    leader.send(&mut bed, kind::DIFF, LAST, None);
    leader.send(&mut bed, kind::NEWLEADER, first_zxid(3), None);
    leader.send(&mut bed, kind::UPTODATE, Zxid::NONE, None);
    for (elapsed_ms, serves) in [(2_900, true), (200, false)] {
        bed.advance_time(elapsed_ms);
        assert_eq!(bed.nodes[&FOLLOWER].serves, serves, "{}", bed.logs());
    }
}

#[test]
fn a_commit_between_newleader_and_uptodate_is_applied_at_once() {
    let (mut bed, leader) = promised(|_| {});
    leader.send(&mut bed, kind::DIFF, LAST, None);
    leader.send(&mut bed, kind::NEWLEADER, first_zxid(3), None);
    leader.send(&mut bed, kind::PROPOSAL, NEXT, Some(&delete_txn(NEXT)));
    leader.send(&mut bed, kind::COMMIT, NEXT, None);
    assert_eq!(bed.replica(FOLLOWER).status().zxid, NEXT, "{}", bed.logs());
}

/// Returns a follower that has logged `NEXT`, and the bytes that commit it.
fn awaiting_commit() -> (TestEnsemble, ScriptedPeer, Vec<u8>) {
    let mut bed = serving();
    let leader = ScriptedPeer::leader_of(&mut bed, FOLLOWER);
    bed.create(2, "/b");
    let (_, txn) = bed.nodes[&LEADER].log.last().unwrap().clone();
    leader.send(&mut bed, kind::PROPOSAL, NEXT, Some(&txn));
    assert_eq!(leader.take_packets(&mut bed), [(kind::ACK, NEXT)]);
    let mut commit = Vec::new();
    packet::put(kind::COMMIT, NEXT, None, &mut commit);
    (bed, leader, commit)
}

#[test]
fn a_commit_is_applied_before_the_next_packet_of_its_batch_is_answered() {
    let (mut bed, leader, mut batch) = awaiting_commit();
    packet::put(kind::MESSAGE, Zxid::NONE, Some(&ExtensionMessage::Compare.encode()), &mut batch);
    leader.send_bytes(&mut bed, &batch);
    let bytes = leader.take_bytes(&mut bed);
    let (reply, _) = QuorumPacket::decode_prefix(&bytes).unwrap().unwrap();
    let reply = ExtensionMessage::decode(reply.data.unwrap()).unwrap();
    assert!(matches!(reply, ExtensionMessage::Compared(compared, _) if compared.zxid == NEXT));
}

#[test]
fn a_commit_is_applied_even_if_the_next_commit_of_its_batch_is_invalid() {
    let (mut bed, leader, mut batch) = awaiting_commit();
    packet::put(kind::COMMIT, AFTER_NEXT, None, &mut batch);
    leader.send_bytes(&mut bed, &batch);
    assert!(bed.has(FOLLOWER, "/b") && !leader.is_connected(&mut bed), "{}", bed.logs());
}

#[test]
fn a_server_checks_the_certificate_at_the_election_port_that_it_dials() {
    let mut bed = serving();
    bed.certificates.insert(FOLLOWER, vec!["h2".to_owned()]);
    bed.crash(LEADER);
    bed.start(LEADER);
    bed.advance_time(1_000);
    let linked = bed.replica(LEADER).overview().unwrap().linked;
    assert!(linked.contains(&2) && !linked.contains(&FOLLOWER), "{linked:?}");
}
