//! Real servers with `agent.linearizableReads`. The simulator covers the exact interleavings.

use std::time::Duration;

use zk_tests::ensemble::{TestEnsemble, TestMember};
use zk_tests::fixture::RawSession;
use zk_tests::raw::new_session;
use zk_tests::record;
use zk_tests::server::ServerKind;
use zk_tests::tools::ZooKeeperRelease;
use zk_wire::watch::event;
use zk_wire::{Code, Op};

const ENABLED: &str = "agent.linearizableReads=true";
const VOTER: (ServerKind, &str) = (ServerKind::Ours, "participant");
const OBSERVER: (ServerKind, &str) = (ServerKind::Ours, "observer");

/// Starts three voters and an observer. Returns them with the leader's index and a session on each.
fn four() -> (TestEnsemble, usize, Vec<RawSession>) {
    let members = TestMember::all(&[VOTER, VOTER, VOTER, OBSERVER]);
    let mut ensemble = TestEnsemble::start_with(&members, |_, options| {
        options.managed().line("agent.holdMs=60000").line(ENABLED)
    });
    let leader = ensemble.wait_serving(4);
    let open = |index| {
        RawSession::with_handshake(ensemble.address(index), &new_session(40_000))
            .expect("a session")
    };
    let sessions = (0..4).map(open).collect();
    (ensemble, leader, sessions)
}

#[test]
fn every_member_confirms_its_reads_and_sets_their_watches() {
    let (ensemble, leader, mut sessions) = four();
    sessions[leader].create("/a", 0);
    for version in 1..=50 {
        sessions[leader].ok(Op::SET_DATA, &record::set_data("/a", None, -1));
        assert_eq!(sessions[version as usize % 4].stat("/a").version, version);
    }

    let mut writer = sessions.remove(leader);
    ensemble.servers[leader].signal("STOP");
    for session in &mut sessions {
        session.send(Op::GET_DATA, &record::path_watch("/a", true));
    }
    for session in &mut sessions {
        let reply = session.receive_within(Duration::from_millis(50));
        assert!(reply.is_err(), "a read was answered without the leader");
    }
    ensemble.servers[leader].signal("CONT");
    for session in &mut sessions {
        assert_eq!(session.receive().header.code, Code::OK);
    }

    writer.ok(Op::SET_DATA, &record::set_data("/a", None, -1));
    for session in &mut sessions {
        session.stat("/a");
        assert_eq!(session.event_kinds_and_paths(), [(event::DATA_CHANGED, "/a".to_owned())]);
    }
}

#[test]
fn a_rolling_restart_under_pipelined_reads_closes_no_connection() {
    const IN_FLIGHT: usize = 500;
    let (mut ensemble, _, mut sessions) = four();
    let read = record::path_watch("/", false);
    for index in 0..4 {
        for session in &mut sessions {
            for _ in 0..IN_FLIGHT {
                session.send(Op::EXISTS, &read);
            }
        }
        ensemble.restart_keeping_config(index);
        ensemble.wait_serving(4);
        for session in &mut sessions {
            for _ in 0..IN_FLIGHT {
                assert_eq!(session.receive().header.code, Code::OK);
            }
        }
    }
}

#[test]
#[ignore = "needs Apache ZooKeeper"]
fn a_member_under_a_zookeeper_leader_answers_reads_and_warns() {
    let zookeeper = (ServerKind::Apache(ZooKeeperRelease::Current), "participant");
    let mut ensemble = TestEnsemble::start(&[zookeeper, zookeeper, OBSERVER], &[ENABLED]);
    ensemble.wait_serving(3);
    let mut session = RawSession::open(ensemble.address(2));
    session.create("/a", 0);
    assert_eq!(session.stat("/a").version, 0);
    let status = zk_tests::four_letter::try_ask(ensemble.address(2), "self").expect("an answer");
    assert!(status.contains("despite agent.linearizableReads"), "{status}");
}
