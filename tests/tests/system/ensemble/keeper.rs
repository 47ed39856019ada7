//! ClickHouse Keeper's operations in an ensemble. The simulator covers the exact timing of holds.

use zk_tests::ensemble::{TestEnsemble, TestMember, compare};
use zk_tests::fixture::RawSession;
use zk_tests::keeper::{self, ENABLED, all_writes, filtered_list, multi_code, write_all};
use zk_tests::raw::new_session;
use zk_tests::server::ServerKind;
use zk_tests::wait;
use zk_wire::connect::ConnectRequest;
use zk_wire::{Code, Op};

/// Starts three members, and returns them with the index of a follower.
fn three(lines: &[&str]) -> (TestEnsemble, usize) {
    let members = TestMember::all(&[(ServerKind::Ours, "participant"); 3]);
    let mut ensemble = TestEnsemble::start_with(&members, |_, options| {
        options.managed().line("agent.holdMs=60000").lines(lines)
    });
    let leader = ensemble.wait_serving(3);
    (ensemble, (leader + 1) % 3)
}

#[test]
fn a_leader_without_the_setting_accepts_the_operations_of_keeper_connections_only() {
    let (mut ensemble, follower) = three(&[]);
    let mut earlier = RawSession::open(ensemble.address(follower));
    ensemble.servers[follower].terminate();
    ensemble.servers[follower].configure(ENABLED);
    ensemble.servers[follower].respawn();
    ensemble.wait_serving(3);
    ensemble.servers[follower].wait_line("agent.keeperFeatures has changed");
    earlier.raw.assert_closed();

    let mut ordinary = RawSession::open(ensemble.address(follower));
    assert_eq!(multi_code(&mut ordinary, &all_writes("/a")), Code::MARSHALLING_ERROR);
    write_all(&mut keeper::open(ensemble.address(follower)), "/a");
    compare::assert_equal_trees(&[0, 1, 2].map(|index| ensemble.address(index)));
}

#[test]
fn a_keeper_connection_survives_a_rolling_restart() {
    let (mut ensemble, follower) = three(&[ENABLED]);
    let mut session = keeper::open(ensemble.address(follower));
    for index in 0..3 {
        ensemble.restart_keeping_config(index);
        ensemble.wait_serving(3);
        write_all(&mut session, &format!("/{index}"));
    }
}

#[test]
fn a_conditional_create_upgrades_a_local_session_and_is_audited() {
    let (ensemble, _) = three(&[
        ENABLED,
        "localSessionsEnabled=true",
        "localSessionsUpgradingEnabled=true",
        "audit.enable=true",
    ]);
    for (index, server) in ensemble.servers.iter().enumerate() {
        let mut session = keeper::open(server.address());
        write_all(&mut session, &format!("/{index}"));
        let path = format!("/{index}/owned");
        assert_eq!(session.stat(&path).ephemeral_owner, session.session.session_id);
        assert!(server.wait_line(&path).contains("ephemeral"));
    }
}

#[test]
fn a_read_only_server_offers_the_flags() {
    let (mut ensemble, _) = three(&[ENABLED, "readonlymode.enabled=true"]);
    ensemble.servers[1].kill();
    ensemble.servers[2].kill();
    let handshake = ConnectRequest { read_only: Some(true), ..new_session(30_000) };
    let mut session = wait::value("a read-only session", || {
        RawSession::with_handshake(ensemble.address(0), &handshake)
    });
    session.ok(Op::GET_DATA, &keeper::flags_record());
    let (op, record) = filtered_list("/", false, 1);
    session.ok(op, &record);
    assert_eq!(multi_code(&mut session, &all_writes("/a")), Code::NOT_READ_ONLY);
}
