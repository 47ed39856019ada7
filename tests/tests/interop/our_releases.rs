//! Upgrades from our earlier servers and back, under a service manager and with clients on every member.
//!
//! Goal: no session ends, no write is lost or repeated, and no client is left waiting. Connections stay open
//! where both versions can hand them over.

use std::time::Duration;

use zk_tests::crowd::{Crowd, Noticed};
use zk_tests::ensemble::{Ensemble, Member, compare};
use zk_tests::server::Kind;

/// Returns how many connections were closed in the upgrade, in two more rolling restarts, and on the way back.
fn up_and_down(earlier: Kind) -> [usize; 4] {
    let members = Member::all(&[(earlier, "participant"); 3]);
    let mut ensemble = Ensemble::start_with(&members, |_, it| it.managed());
    ensemble.wait_serving(3);
    let addresses = [0, 1, 2].map(|at| ensemble.address(at));
    let crowd = Crowd::start(&addresses, 60, Duration::from_millis(50));
    crowd.take();
    let closed = [Kind::Ours, Kind::Ours, Kind::Ours, earlier].map(|kind| {
        // The leader goes first, so that each version leads the other.
        let leader = ensemble.wait_serving(3);
        let restart = |at: usize| {
            ensemble.servers[at].install(kind);
            ensemble.restart_as_left(at);
            ensemble.wait_serving(3);
            let noticed = Noticed::sum(&crowd.take());
            assert!(noticed.errors.is_empty(), "{noticed}\n{}", ensemble.output());
            noticed.closed
        };
        (0..3).map(|after| (leader + after) % 3).map(restart).sum()
    });
    drop(crowd);
    compare::assert_equal_trees(&addresses);
    ensemble.assert_no_mismatch();
    closed
}

#[test]
fn connections_are_kept_once_no_member_is_of_a_release() {
    for release in ["6a5aeec", "2b9fb30"] {
        let closed = up_and_down(Kind::Earlier(release));
        assert!(closed[0] >= 60 && closed[2] == 0 && closed[3] >= 60, "{release}: {closed:?}");
    }
}

#[test]
fn connections_are_handed_over_from_and_to_the_first_version_of_format_1() {
    assert_eq!(up_and_down(Kind::Earlier("15c105d")), [0; 4]);
}
