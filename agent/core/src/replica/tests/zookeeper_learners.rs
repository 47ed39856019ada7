//! A leader synchronizes a ZooKeeper follower, and answers its syncs and session revalidations in
//! order, and only once the answer is committed.
//!
//! Method: the test plays server 1, which supports no extension. Server 3 leads.

use zk_wire::{Op, Reader, Writer, Zxid};

use super::testbed::{ScriptedPeer, TestEnsemble, withhold_introduction};
use crate::config::Config;
use crate::event::Event;
use crate::ids::{ConnId, PeerId, PeerPort};
use crate::replica::ServerRole;
use crate::zab::epoch::first_zxid;
use crate::zab::packet::{PROTOCOL, QuorumPacket, kind};

const PEER: PeerId = PeerId(PeerId::ACCEPTED + 1_000);
const FOLLOWER: ScriptedPeer = ScriptedPeer { server: 3, peer: PEER };
const UNKNOWN_SESSION: i64 = 7;

fn send(bed: &mut TestEnsemble, kind: i32, zxid: Zxid, data: Option<&[u8]>) {
    FOLLOWER.send(bed, kind, zxid, data);
}

/// Returns an ensemble that the ZooKeeper follower has joined, and a session of server 2.
fn joined() -> (TestEnsemble, i64) {
    joined_with(|_| {})
}

fn joined_with(change: fn(&mut Config)) -> (TestEnsemble, i64) {
    let mut bed = TestEnsemble::with(&[1, 2, 3], change);
    let session = bed.open_session(2, ConnId(1), 20_000);
    bed.crash(1);
    bed.deliver();

    let mut info = Vec::new();
    info.put_long(1);
    info.put_int(PROTOCOL);
    bed.step(3, Event::PeerAccepted { peer: PEER, port: PeerPort::Quorum });
    send(&mut bed, kind::FOLLOWERINFO, first_zxid(1), Some(&info));
    send(&mut bed, kind::ACKEPOCH, Zxid::new(1, 1), Some(&(-1i32).to_be_bytes()));
    send(&mut bed, kind::ACK, first_zxid(1), None);
    assert_eq!(bed.count_lines(3, "serving server=1"), 2, "{}", bed.logs());
    (bed, session)
}

fn revalidate(bed: &mut TestEnsemble, session: i64) {
    let mut request = Vec::new();
    request.put_long(session);
    request.put_int(20_000);
    send(bed, kind::REVALIDATE, Zxid::NONE, Some(&request));
}

/// Returns each session that the leader has answered for, and whether it is alive.
fn answers(bed: &TestEnsemble) -> Vec<(i64, bool)> {
    let mut answers = Vec::new();
    let mut bytes = &bed.nodes[&3].unlinked_output[&PEER][..];
    while let Some((packet, length)) = QuorumPacket::decode_prefix(bytes).unwrap() {
        assert_ne!(packet.kind, kind::MESSAGE, "ZooKeeper does not know this packet");
        if packet.kind == kind::REVALIDATE {
            let mut answer = Reader::new(packet.data.unwrap());
            answers.push((answer.long("session").unwrap(), answer.boolean("valid").unwrap()));
        }
        bytes = &bytes[length..];
    }
    answers
}

#[test]
fn an_unknown_session_is_refused_at_once() {
    let (mut bed, _) = joined();
    revalidate(&mut bed, UNKNOWN_SESSION);
    assert_eq!(answers(&bed), [(UNKNOWN_SESSION, false)]);
}

#[test]
fn a_resume_or_a_close_delays_its_answer_and_the_later_ones() {
    for is_alive in [true, false] {
        let (mut bed, session) = joined();
        bed.slow.insert(2);
        if !is_alive {
            bed.step(3, Event::EndSession { session });
        }
        revalidate(&mut bed, session);
        revalidate(&mut bed, UNKNOWN_SESSION);
        assert!(answers(&bed).is_empty());
        bed.resume_disk(2);
        assert_eq!(answers(&bed), [(session, is_alive), (UNKNOWN_SESSION, false)]);
    }
}

#[test]
fn a_resume_is_answered_at_once_if_resumes_are_not_logged() {
    let (mut bed, session) = joined_with(|config| config.hold_ms = 0);
    revalidate(&mut bed, session);
    assert_eq!(answers(&bed), [(session, true)]);
}

#[test]
fn a_session_does_not_expire_while_its_resume_waits_for_a_commit() {
    let (mut bed, session) =
        joined_with(|config| config.ensemble.as_mut().unwrap().sync_ticks = 30);
    bed.slow.insert(2);
    revalidate(&mut bed, session);
    bed.advance_time(25_000);
    bed.resume_disk(2);
    assert_eq!(answers(&bed), [(session, true)], "{}", bed.logs());
}

fn forward_sync(bed: &mut TestEnsemble, session: i64) {
    let mut request = Vec::new();
    request.put_long(session);
    request.put_int(1);
    request.put_int(Op::SYNC.0);
    request.put_string("/");
    send(bed, kind::REQUEST, Zxid::NONE, Some(&request));
}

#[test]
fn a_sync_is_answered_between_the_commits_of_earlier_and_later_proposals() {
    let (mut bed, session) = joined();
    bed.slow.insert(2);
    bed.send_create(2, ConnId(1), "/before", 0);
    forward_sync(&mut bed, session);
    bed.send_create(2, ConnId(1), "/after", 0);
    FOLLOWER.take_packets(&mut bed);
    let [before, after] = [Zxid::new(1, 2), Zxid::new(1, 3)];
    send(&mut bed, kind::ACK, after, None);
    let expected = [(kind::COMMIT, before), (kind::SYNC, Zxid::ZERO), (kind::COMMIT, after)];
    assert_eq!(FOLLOWER.take_packets(&mut bed), expected);
}

#[test]
fn the_syncs_of_a_follower_are_dropped_with_its_connection() {
    let (mut bed, session) = joined();
    bed.slow.insert(2);
    bed.send_create(2, ConnId(1), "/uncommitted", 0);
    forward_sync(&mut bed, session);
    let pending_syncs = |bed: &mut TestEnsemble| match bed.replica(3).role() {
        ServerRole::Leading(status) => status.pending_syncs,
        role => panic!("server 3 is {role:?}"),
    };
    assert_eq!(pending_syncs(&mut bed), 1);
    FOLLOWER.close(&mut bed);
    assert_eq!(pending_syncs(&mut bed), 0);
}

#[test]
fn an_outdated_acknowledgment_does_not_undo_a_newer_one() {
    let (mut bed, _) = joined();
    bed.slow.extend([2, 3]);
    bed.send_create(2, ConnId(1), "/a", 0);
    for zxid in [Zxid::new(1, 2), Zxid::new(1, 1), first_zxid(2)] {
        send(&mut bed, kind::ACK, zxid, None);
    }
    bed.resume_disk(3);
    assert!(bed.has(3, "/a") && FOLLOWER.is_connected(&mut bed), "{}", bed.logs());
}

/// Connects server 1, whose log ends at `last`. Returns the packets that follow its promise.
fn rejoin(bed: &mut TestEnsemble, last: Zxid) -> (ScriptedPeer, Vec<(i32, Zxid)>) {
    let follower = ScriptedPeer::learner_of(bed, 3);
    follower.introduce(bed, 1, 1);
    follower.take_packets(bed);
    follower.promise(bed, -1, last);
    (follower, follower.take_packets(bed))
}

#[test]
fn a_follower_with_transactions_of_an_unknown_epoch_is_not_told_to_discard_them() {
    let (mut bed, _) = joined();
    FOLLOWER.close(&mut bed);
    let (follower, packets) = rejoin(&mut bed, Zxid::new(5, 1));
    assert_eq!(packets, []);
    assert!(!follower.is_connected(&mut bed), "{}", bed.logs());
}

/// Goal: a follower does not wait or start over forever because the leader's log is damaged.
/// Method: the follower stores nothing, so it always reports the same zxid.
#[test]
fn a_snapshot_replaces_a_log_that_has_failed_to_read() {
    for (damaged_after, methods) in [(1, &[kind::SNAP][..]), (3, &[kind::DIFF, kind::SNAP])] {
        let (mut bed, _) = joined_with(|config| {
            config.cache_txns_min = 2;
            config.cache_bytes_max = 0;
            config.log_sync_permille = Some(0);
        });
        FOLLOWER.close(&mut bed);
        for number in 0..10 {
            bed.create(2, &format!("/{number}"));
        }
        bed.nodes.get_mut(&3).unwrap().log_damaged_after = Zxid::new(1, damaged_after);
        for method in methods {
            let (follower, packets) = rejoin(&mut bed, Zxid::new(1, 1));
            assert_eq!(packets.first().map(|(kind, _)| kind), Some(method), "{}", bed.logs());
            bed.step(3, Event::PeerDrained { peer: follower.peer });
        }
    }
}

/// Goal: a follower is never told to truncate to a transaction that it has not gone beyond.
#[test]
fn a_follower_at_the_start_of_a_later_epoch_gets_an_empty_diff() {
    let mut bed = TestEnsemble::of(&[1, 2, 3]);
    bed.create(3, "/a");
    // Epoch 2 has no transactions, and epoch 3 is not established until the follower joins.
    for sids in [&[1, 2, 3][..], &[2, 3]] {
        (1..=3).for_each(|sid| bed.crash(sid));
        if sids.len() == 2 {
            bed.edit_sent = withhold_introduction;
        }
        sids.iter().for_each(|sid| bed.start(*sid));
        bed.advance_time(1_000);
    }
    let follower = ScriptedPeer::learner_of(&mut bed, 3);
    follower.introduce(&mut bed, 1, 2);
    follower.promise(&mut bed, 1, first_zxid(2));
    let kinds = Vec::from_iter(follower.take_packets(&mut bed).into_iter().map(|(kind, _)| kind));
    assert_eq!(kinds, [kind::LEADERINFO, kind::DIFF, kind::NEWLEADER], "{}", bed.logs());
}
