//! Upgrades from our earlier servers and back, under a service manager and with clients on every member.
//!
//! Goal: no session ends, no write is lost or repeated, and no client is left waiting. Connections stay open
//! where both versions can hand them over.

use std::time::Duration;

use zk_tests::crowd::{ClientCrowd, CrowdStats};
use zk_tests::ensemble::{TestEnsemble, TestMember, compare};
use zk_tests::raw::{framed, request};
use zk_tests::reconfig::{DynamicEnsemble, open_as_super};
use zk_tests::server::ServerKind;
use zk_tests::{record, releases};
use zk_wire::{Code, Op};

/// The releases that close their connections when they restart.
const WITHOUT_HANDOVER: [&str; 2] = ["6a5aeec", "2b9fb30"];

/// Returns how many connections were closed in the upgrade, in two more rolling restarts, and in
/// the rollback.
fn up_and_down(earlier: ServerKind) -> [usize; 4] {
    let members = TestMember::all(&[(earlier, "participant"); 3]);
    let mut ensemble = TestEnsemble::start_with(&members, |_, it| it.managed());
    ensemble.wait_serving(3);
    let addresses = [0, 1, 2].map(|at| ensemble.address(at));
    let crowd = ClientCrowd::start(&addresses, 60, Duration::from_millis(50));
    crowd.take();
    let closed = [ServerKind::Ours, ServerKind::Ours, ServerKind::Ours, earlier].map(|kind| {
        // The leader goes first, so that each version leads the other.
        let leader = ensemble.wait_serving(3);
        let restart = |at: usize| {
            ensemble.servers[at].install(kind);
            ensemble.restart_keeping_config(at);
            ensemble.wait_serving(3);
            let noticed = CrowdStats::sum(&crowd.take());
            assert!(noticed.errors.is_empty(), "{noticed}\n{}", ensemble.output());
            noticed.closed
        };
        (0..3).map(|after| (leader + after) % 3).map(restart).sum()
    });
    drop(crowd);
    // The test harness shows this only if the caller's assertion fails.
    println!("{}", ensemble.output());
    compare::assert_equal_trees(&addresses);
    ensemble.assert_no_mismatch();
    closed
}

#[test]
fn connections_survive_an_upgrade_and_a_rollback() {
    for release in releases::all().into_iter().filter(|release| !WITHOUT_HANDOVER.contains(release))
    {
        assert_eq!(up_and_down(ServerKind::Earlier(release)), [0; 4], "{release}");
    }
}

#[test]
fn connections_are_kept_once_every_member_can_hand_them_over() {
    for release in WITHOUT_HANDOVER {
        let closed = up_and_down(ServerKind::Earlier(release));
        assert!(closed[0] >= 60 && closed[2] == 0 && closed[3] >= 60, "{release}: {closed:?}");
    }
}

#[test]
fn connections_are_handed_over_from_and_to_the_first_version_of_format_1() {
    assert_eq!(up_and_down(ServerKind::Earlier("15c105d")), [0; 4]);
}

/// A write that is proposed just after a reconfig is committed with a transaction that changes
/// nothing.
#[test]
fn releases_follow_a_leader_that_commits_a_write_after_a_reconfig() {
    for pair in releases::all().windows(2) {
        write_after_reconfig([
            ServerKind::Earlier(pair[0]),
            ServerKind::Earlier(pair[1]),
            ServerKind::Ours,
        ]);
    }
}

fn write_after_reconfig(kinds: [ServerKind; 3]) {
    let mut ensemble = DynamicEnsemble::start(kinds, &[]);
    while let Some(sid) = ensemble.leader().filter(|sid| *sid != 3) {
        ensemble.servers.get_mut(&sid).unwrap().kill();
        ensemble.wait_until("another leader", |it| it.leader().is_some());
        ensemble.servers.get_mut(&sid).unwrap().respawn();
        ensemble.wait_until("its return", |it| it.mode(sid).is_some());
    }
    ensemble.spawn(ServerKind::Ours, 4, "participant");
    ensemble.wait_until("the new server", |it| it.mode(4).is_some());
    let mut conn = open_as_super(ensemble.address(3)).unwrap();
    let change = record::reconfig(Some(&ensemble.line(4, "participant")));
    let create = record::create("/after", b"", 0);
    let both = [request(8, Op::RECONFIG, &change), request(9, Op::CREATE, &create)];
    conn.raw.send(&both.map(|body| framed(&body)).concat());
    let [changed, created] = [conn.receive().header, conn.receive().header];
    assert_eq!([changed.code, created.code], [Code::OK; 2]);
    conn.create("/later", 0);
    assert_eq!(conn.stat("/later").czxid, conn.stat("/after").czxid + 2, "a txn is between them");
    compare::assert_equal_trees(&[1, 2, 3, 4].map(|sid| ensemble.address(sid)));
}
