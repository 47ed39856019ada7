//! Tests a repair under a ZooKeeper leader, which still counts the acknowledgments of a
//! disconnected follower.

use zk_core::StoredEpochs;
use zk_core::zab::notification;
use zk_core::zab::packet::kind;
use zk_wire::Zxid;

use super::peer_harness::{PeerHarness, create_txn};

/// A follower acknowledges a transaction, is damaged, installs a database without that transaction
/// and crashes. The leader may still commit it with the old acknowledgment, so the follower must
/// not vote.
pub(super) fn repair_outlasts_an_old_acknowledgement() {
    let epochs = StoredEpochs { accepted: 1, current: 1 };
    let committed = Zxid::new(1, 1);
    let acknowledged = Zxid::new(1, 2);
    let log = [(committed, "/a"), (acknowledged, "/x")]
        .map(|(zxid, path)| (zxid, create_txn(zxid, path, None)));
    let mut stage = PeerHarness::with_log(1, 3, epochs, &log);
    stage.restart_damaged();
    for has_received_it in [false, true] {
        let leader = stage.become_follower(1);
        stage.send_packet(leader, kind::SNAP, committed, None);
        stage.send(leader, &database_of(epochs, &log[..1]));
        stage.send_packet(leader, kind::NEWLEADER, Zxid::new(1, 0), Some(&[]));
        stage.send_packet(leader, kind::UPTODATE, Zxid::NONE, None);
        assert!(stage.serves, "{:?}", stage.lines);
        if has_received_it {
            stage.send_packet(leader, kind::PROPOSAL, acknowledged, Some(&log[1].1));
        }
        stage.send_packet(leader, kind::PING, acknowledged, None);
        stage.restart();
        let link = stage.vote_link(2);
        let heard = notification::decode(1, &stage.bytes_to(link)[4..]).expect("a notification");
        let expected = if has_received_it { acknowledged } else { Zxid::NONE };
        assert_eq!(heard.vote.zxid, expected, "wrong vote after the repair");
    }
}

/// Returns the bytes that a leader with the given log sends after SNAP.
fn database_of(epochs: StoredEpochs, log: &[(Zxid, Vec<u8>)]) -> Vec<u8> {
    let leader = PeerHarness::with_log(3, 3, epochs, log);
    let config = leader.replica.as_ref().expect("the server is running").config();
    let mut tree = leader.disk.load(config).expect("its log is valid").tree;
    let mut stream = Vec::new();
    tree.transfer_begin(&[], &mut stream);
    while !tree.transfer_slice(1 << 16, &mut stream) {}
    stream
}
