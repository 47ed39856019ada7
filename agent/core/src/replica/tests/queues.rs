//! What a leader measures of its learners' queues.

use super::testbed::TestEnsemble;

/// Goal: a leader counts the packets that waited for the network, and the wait of the first one.
/// Method: the leader hears of no drained connection during five writes and 30 ms.
#[test]
fn a_queue_is_measured_when_the_network_has_emptied_it() {
    let mut bed = TestEnsemble::of(&[1, 2, 3]);
    let leader = bed.leader().unwrap();
    bed.create(leader, "/session");
    bed.replica(leader).metrics().queues.clear();
    bed.stuck.insert(leader);
    (0..5).for_each(|number| _ = bed.create(leader, &format!("/n{number}")));
    bed.advance_time(30);
    assert!(bed.replica(leader).metrics().queues.is_empty());
    bed.release(leader);
    let queues = &bed.replica(leader).metrics().queues;
    assert!(queues.len() == 2 && !queues.contains_key(&leader));
    for queue in queues.values() {
        let (packets, wait_ms) = (queue.packets.distribution(), queue.wait_ms.distribution());
        // Five proposals, their commits, and up to two pings.
        assert!(packets.count == 1 && (10..=12).contains(&packets.sum), "{packets:?}");
        assert_eq!((wait_ms.count, wait_ms.sum), (1, 30));
    }
}
