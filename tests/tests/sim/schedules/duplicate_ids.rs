//! Tests two processes with the same server ID. The active process stays connected, the new one is
//! refused, and a server that reconnects is not mistaken for a duplicate.

use zk_core::StoredEpochs;
use zk_core::zab::election::{ElectionState, Vote};
use zk_core::zab::extension::{self, Marker, MarkerError};
use zk_core::zab::packet::{PROTOCOL, kind};
use zk_core::{EnsembleId, PeerId, PeerPort};
use zk_tests::sim::peer_harness::{PeerHarness, SentPacket, learner_info};
use zk_wire::Zxid;

const NEW: StoredEpochs = StoredEpochs { accepted: 0, current: 0 };

fn info(sid: i64) -> Vec<u8> {
    let mut info = learner_info(sid, 20);
    extension::put_marker(EnsembleId::default(), &mut info);
    zk_core::zab::message::put_claim(0, &Default::default(), &mut info);
    info
}

/// Starts server 3 as the leader, with server 1 as its follower.
fn led() -> (PeerHarness, PeerId) {
    let mut stage = PeerHarness::new(3, 3);
    stage.become_leader();
    let peer = stage.follower(Zxid::ZERO, NEW, &info(1));
    stage.kinds(peer);
    stage.send_packet(peer, kind::ACK, Zxid::new(1, 0), None);
    assert!(stage.serves, "{:?}", stage.lines);
    (stage, peer)
}

/// Another process claims to be server 1. Returns its connection and the answer.
fn comes(stage: &mut PeerHarness, info: &[u8]) -> (PeerId, Vec<SentPacket>) {
    let peer = stage.connect(PeerPort::Quorum);
    stage.send_packet(peer, kind::FOLLOWERINFO, Zxid::ZERO, Some(info));
    let heard = stage.take_packets(peer);
    (peer, heard)
}

fn is_told(stage: &PeerHarness) -> bool {
    stage
        .lines
        .iter()
        .any(|line| line.contains("two servers have the id 1") && line.contains("myid"))
}

/// Goal: while a follower is active, a second process with its ID is refused. A zk-agent process
/// receives the reason, and a ZooKeeper process is only disconnected.
#[test]
fn a_second_process_is_refused() {
    let (mut stage, first) = led();
    for (info, is_ours) in [(info(1), true), (learner_info(1, 20), false)] {
        stage.lines.clear();
        stage.run_for(900);
        stage.send_packet(first, kind::PING, Zxid::ZERO, Some(&[]));
        let (second, heard) = comes(&mut stage, &info);
        assert!(stage.is_closed(second) && is_told(&stage), "{:?}", stage.lines);
        assert!(!stage.is_closed(first) && stage.serves);
        match &heard[..] {
            [(kind::LEADERINFO, Zxid::ZERO, Some(data))] if is_ours => {
                assert_eq!(Marker::decode(&data[4..]), Err(MarkerError::Duplicate));
            }
            said => assert!(said.is_empty() && !is_ours, "{said:?}"),
        }
    }
}

/// Goal: a reconnecting server is accepted at once if its old connection is closed, and after a
/// second of silence if that connection is half-open.
#[test]
fn a_reconnecting_server_is_accepted() {
    let (mut stage, first) = led();
    stage.hang_up(first);
    let (second, heard) = comes(&mut stage, &info(1));
    assert_eq!(heard.first().map(|said| said.0), Some(kind::LEADERINFO), "{:?}", stage.lines);
    assert!(Marker::decode(&heard[0].2.as_ref().expect("a marker")[4..]).is_ok());
    stage.run_for(1_000);
    let (third, heard) = comes(&mut stage, &info(1));
    assert_eq!(heard.first().map(|said| said.0), Some(kind::LEADERINFO), "{:?}", stage.lines);
    assert!(stage.is_closed(second) && !stage.is_closed(third) && !is_told(&stage));
}

/// Goal: a refused server logs the reason, waits, and then tries again.
#[test]
fn a_refused_server_logs_the_reason_and_retries() {
    let mut stage = PeerHarness::new(1, 3);
    let vote = Vote { leader: 3, zxid: Zxid::ZERO, round: 1, epoch: 1 };
    let links = [(2, ElectionState::Following), (3, ElectionState::Leading)]
        .map(|(sid, state)| (stage.vote_link(sid), state));
    let said = |stage: &mut PeerHarness| {
        links.iter().for_each(|(link, state)| stage.vote(*link, *state, vote, usize::MAX));
        stage.run_for(100);
        stage.accept_dial(3, PeerPort::Quorum)
    };
    let leader = said(&mut stage).expect("it follows");
    let mut refusal = PROTOCOL.to_be_bytes().to_vec();
    extension::put_refusal(&mut refusal);
    stage.send_packet(leader, kind::LEADERINFO, Zxid::ZERO, Some(&refusal));
    assert!(stage.is_closed(leader) && is_told(&stage), "{:?}", stage.lines);
    assert_eq!(stage.disk.epochs(), NEW, "nothing is promised");
    assert_eq!(said(&mut stage), None, "it waits");
    stage.run_for(200);
    let leader = said(&mut stage).expect("it tries again");
    assert_eq!(stage.take_packets(leader)[0].0, kind::FOLLOWERINFO);
}
