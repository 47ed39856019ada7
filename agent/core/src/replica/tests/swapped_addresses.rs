//! A server is never mistaken for the member whose address it has taken over.

use super::testbed::TestEnsemble;
use crate::event::Event;
use crate::ids::PeerPort;

#[test]
fn a_learner_does_not_follow_a_leader_under_another_id() {
    let mut bed = TestEnsemble::of(&[1, 2, 3]);
    bed.route = |sid, port| if (sid, port) == (2, PeerPort::Quorum) { 3 } else { sid };
    bed.peers(1).voting.designated = Some(2);
    let peer = *bed.peers(1).inbox.keys().next().unwrap();
    let (_, remote) = bed.links[&(1, peer)];
    bed.step(3, Event::PeerClosed { peer: remote });
    bed.step(1, Event::PeerClosed { peer });
    bed.advance_time(3_000);
    assert!(bed.logs().contains("server 3 answers at the address of server 2"), "{}", bed.logs());
    assert!(bed.nodes[&1].serves, "{}", bed.logs());
    assert_eq!(bed.peers(1).voting.election.current().leader, 3);
}

/// Method: restart all servers in every order while two names resolve to each other's host.
#[test]
fn all_servers_return_once_their_addresses_are_correct() {
    let swaps: [fn(i64, PeerPort) -> i64; 3] = [
        |sid, _| [2, 1, 3][sid as usize - 1],
        |sid, _| [1, 3, 2][sid as usize - 1],
        |sid, _| [3, 2, 1][sid as usize - 1],
    ];
    for swap in swaps {
        for order in [[1, 2, 3], [1, 3, 2], [2, 1, 3], [2, 3, 1], [3, 1, 2], [3, 2, 1]] {
            let mut bed = TestEnsemble::of(&[1, 2, 3]);
            for sid in order {
                bed.crash(sid);
            }
            bed.route = swap;
            for sid in order {
                bed.start(sid);
                bed.advance_time(20);
            }
            bed.advance_time(5_000);
            bed.route = |sid, _| sid;
            bed.advance_time(15_000);
            assert!(bed.nodes.values().all(|node| node.serves), "{order:?}: {}", bed.logs());
        }
    }
}
