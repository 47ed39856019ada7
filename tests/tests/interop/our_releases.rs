//! Upgrades from the previous release and back, under a service manager and with clients on every
//! member.
//!
//! Goal: no connection is closed, no write is lost or repeated, and no client is left waiting.

use std::time::Duration;

use zk_tests::crowd::{ClientCrowd, CrowdStats};
use zk_tests::ensemble::{TestEnsemble, TestMember, compare};
use zk_tests::raw::{framed, request};
use zk_tests::reconfig::{DynamicEnsemble, open_as_super};
use zk_tests::record;
use zk_tests::server::ServerKind;
use zk_wire::{Code, Op};

#[test]
fn connections_survive_an_upgrade_and_a_rollback() {
    let members = TestMember::all(&[(ServerKind::Previous, "participant"); 3]);
    let mut ensemble = TestEnsemble::start_with(&members, |_, it| it.managed());
    ensemble.wait_serving(3);
    let addresses = [0, 1, 2].map(|at| ensemble.address(at));
    let crowd = ClientCrowd::start(&addresses, 60, Duration::from_millis(50));
    crowd.take();
    let closed = [ServerKind::Ours, ServerKind::Ours, ServerKind::Previous].map(|kind| {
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
        (0..3).map(|after| (leader + after) % 3).map(restart).sum::<usize>()
    });
    drop(crowd);
    // The test harness shows this only if an assertion fails.
    println!("{}", ensemble.output());
    compare::assert_equal_trees(&addresses);
    ensemble.assert_no_mismatch();
    assert_eq!(closed, [0; 3], "connections closed in the upgrade, a restart and the rollback");
}

/// A write that is proposed just after a reconfig is committed with a transaction that changes
/// nothing.
#[test]
fn the_previous_release_follows_a_leader_that_commits_a_write_after_a_reconfig() {
    let kinds = [ServerKind::Previous, ServerKind::Previous, ServerKind::Ours];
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
