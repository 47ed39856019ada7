//! Whose data a directory holds, which server is which, and where servers find each other.

use std::net::SocketAddr;
use std::path::Path;

use zk_tests::ensemble::{TestEnsemble, TestMember, compare};
use zk_tests::fixture::RawSession;
use zk_tests::four_letter;
use zk_tests::ports::free_address;
use zk_tests::server::{ServerKind, TestServer};

const VOTER: (ServerKind, &str) = (ServerKind::Ours, "participant");

fn agreed(ensemble: &mut TestEnsemble) -> String {
    let id = |server: &TestServer| {
        let output = server.output();
        let line = output.lines().find_map(|line| line.split_once("ensemble: id="));
        line.map(|(_, id)| id.trim().to_owned())
    };
    ensemble.wait_until("agreeing on an id", |all| all.servers.iter().all(|s| id(s).is_some()));
    let ids: Vec<Option<String>> = ensemble.servers.iter().map(id).collect();
    assert!(ids.iter().all(|id| *id == ids[0]), "{ids:?}");
    ids.into_iter().flatten().next().expect("looked at just now")
}

fn copy(from: &Path, to: &Path) {
    std::fs::create_dir_all(to).expect("a test may write");
    for entry in std::fs::read_dir(from).expect("a folder") {
        let path = entry.expect("an entry").path();
        std::fs::copy(&path, to.join(path.file_name().expect("a name"))).expect("a file");
    }
}

/// Goal: a member that starts on the data of another ensemble is refused, and both sides log the
/// two IDs and the remedy. The other members continue. The member joins once its directory is
/// empty.
#[test]
fn data_of_another_ensemble_is_refused() {
    let start = || TestEnsemble::start(&[VOTER; 3], &[]);
    let mut ours = start();
    let mut theirs = start();
    ours.wait_serving(3);
    theirs.wait_serving(3);
    let our_id = agreed(&mut ours);
    let their_id = agreed(&mut theirs);
    assert_ne!(our_id, their_id);
    let mut conn = RawSession::open(theirs.address(0));
    for number in 0..20 {
        conn.create(&format!("/theirs{number}"), 0);
    }
    theirs.servers.iter_mut().for_each(TestServer::kill);
    ours.servers[2].kill();
    ours.wipe(2);
    copy(&theirs.data_dir(2).join("zk-agent"), &ours.data_dir(2).join("zk-agent"));
    let from: Vec<usize> = ours.servers.iter().map(|server| server.output().len()).collect();
    ours.respawn(2);
    let refused = |all: &TestEnsemble, at: usize| {
        let printed = all.output_since(at, from[at]);
        let of = |line: &&str| line.contains(&our_id) && line.contains(&their_id);
        printed.lines().any(|line| of(&line) && line.contains("dataDir"))
    };
    ours.wait_until("being refused", |all| refused(all, 2) && (refused(all, 0) || refused(all, 1)));
    ours.wait_until("the others going on", |all| {
        (0..2).all(|at| all.mode(at).is_some()) && all.mode(2).is_none()
    });
    RawSession::open(ours.address(0)).create("/ours", 0);
    ours.servers[2].kill();
    ours.wipe(2);
    ours.respawn(2);
    ours.wait_serving(3);
    compare::assert_equal_trees(&[0, 1, 2].map(|at| ours.address(at)));
    assert_eq!(agreed(&mut ours), our_id);
}

/// Goal: a member whose `myid` is not that with which its directory was used does not start, and
/// names both ids.
#[test]
fn another_myid_is_refused() {
    let mut ensemble = TestEnsemble::start(&[VOTER; 3], &[]);
    ensemble.wait_serving(3);
    // The other process's ports are free, so that its server line is not the cause.
    ensemble.servers[1].kill();
    ensemble.servers[2].kill();
    std::fs::write(ensemble.data_dir(1).join("myid"), b"3\n").expect("a test may write");
    let from = ensemble.servers[1].output().len();
    ensemble.servers[1].respawn();
    let said = "this directory belongs to server 2, but myid is 3; set the right dataDir or myid";
    ensemble.wait_until("being refused", |all| all.output_since(1, from).contains(said));
    ensemble.wait_until("the end of the process", |all| !all.servers[1].is_running());
}

/// Members with several addresses in each line; `place` makes them from a server's ports.
fn with_places(lines: &[&str], place: impl Fn(&[SocketAddr]) -> String) -> TestEnsemble {
    let list =
        [1, 2, 3].map(|id| format!("server.{id}={}", place(&[(); 4].map(|()| free_address()))));
    TestEnsemble::start_with(&TestMember::all(&[VOTER; 3]), |_, mut options| {
        options.config.retain(|line| !line.starts_with("server."));
        options.config.extend(list.clone());
        options.lines(lines)
    })
}

/// Goal: members find each other over whichever address of a line works, when the first is a name that
/// is not there, and when there are two.
#[test]
fn any_address_of_a_line_will_do() {
    let all = ["multiAddress.enabled=true", "quorumListenOnAllIPs=true"];
    let named = with_places(&all, |ports| {
        let quorum = ports[0].port();
        let election = ports[1].port();
        format!("no.such.host.invalid:{quorum}:{election}|127.0.0.1:{quorum}:{election}")
    });
    let several = with_places(&all[..1], |ports| {
        let ports: Vec<u16> = ports.iter().map(SocketAddr::port).collect();
        format!("127.0.0.2:{}:{}|127.0.0.1:{}:{}", ports[0], ports[1], ports[2], ports[3])
    });
    for mut ensemble in [named, several] {
        ensemble.wait_serving(3);
        RawSession::open(ensemble.address(0)).create("/a", 0);
        compare::assert_equal_trees(&[0, 1, 2].map(|at| ensemble.address(at)));
    }
}

/// Goal: a second process with the id of a member that serves is refused, both sides log that with
/// the remedy, and no other server or client notices; a member that was killed comes back without
/// being taken for one; when the member has gone, the other may have its place.
#[test]
fn a_second_process_with_one_id_is_refused() {
    let mut ensemble = TestEnsemble::start(&[VOTER; 3], &[]);
    ensemble.wait_serving(3);
    let leader = ensemble.leader().expect("somebody leads");
    let member = (leader + 1) % 3;
    ensemble.servers[member].kill();
    ensemble.respawn(member);
    ensemble.wait_serving(3);
    let text = format!("two servers have the id {}", member + 1);
    assert!(!ensemble.output().contains(&text), "{}", ensemble.output());
    // The first election may take several attempts.
    let lost_leader = "looking for a leader reason=\"the leader";
    let losses_before = ensemble.output_since(member, 0).matches(lost_leader).count();
    let mut conn = RawSession::open(ensemble.address(member));
    let mut list = ensemble.members.clone();
    list[member] = TestMember::new(member + 1, ServerKind::Ours);
    let twin = list[member].spawn(&list, |options| options);
    let says =
        |output: &str| output.lines().any(|line| line.contains(&text) && line.contains("myid"));
    ensemble.wait_until("the refusal", |all| {
        says(&twin.output()) && says(&all.servers[leader].output())
    });
    for number in 0..50 {
        conn.create(&format!("/n{number}"), 0);
    }
    assert_eq!(ensemble.leader(), Some(leader));
    assert_eq!(ensemble.output_since(member, 0).matches(lost_leader).count(), losses_before);
    assert!(!ensemble.output_since(member, 0).contains("history has diverged"));
    assert!(!ensemble.output_since(member, 0).contains("the elected leader is not in"));
    ensemble.servers[member].kill();
    ensemble.wait_until("the other in its place", |_| {
        four_letter::mode(twin.address()).as_deref() == Some("follower")
    });
}
