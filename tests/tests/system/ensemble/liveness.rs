//! Tests guarantees that only zk-agent ensembles give when a disk is empty, a leader hangs, or a
//! leader is stopped.

use std::thread::sleep;
use std::time::{Duration, Instant};

use zk_tests::ensemble::TestEnsemble;
use zk_tests::fixture::RawSession;
use zk_tests::record;
use zk_tests::server::ServerKind;
use zk_wire::{Code, Op};

const VOTER: (ServerKind, &str) = (ServerKind::Ours, "participant");
/// Longer than any election takes.
const ELECTION: Duration = Duration::from_secs(3);

fn three() -> TestEnsemble {
    TestEnsemble::start(&[VOTER, VOTER, VOTER], &[])
}

fn nobody_serves(ensemble: &TestEnsemble) {
    let begun = Instant::now();
    while begun.elapsed() < ELECTION {
        for at in 0..ensemble.servers.len() {
            assert_eq!(ensemble.mode(at), None, "server {}", at + 1);
        }
        sleep(Duration::from_millis(50));
    }
}

/// Goal: a server whose disk was replaced does not help to elect a server that lacks acknowledged
/// writes.
#[test]
fn a_server_with_a_replaced_disk_does_not_elect_a_lagging_member() {
    let mut ensemble = three();
    let leader = ensemble.wait_serving(3);
    let lagging = (leader + 1) % 3;
    let replaced = (leader + 2) % 3;
    RawSession::open(ensemble.address(leader)).create("/before", 0);
    ensemble.servers[lagging].kill();
    RawSession::open(ensemble.address(leader)).create("/acknowledged", 0);
    ensemble.servers[leader].kill();
    ensemble.servers[replaced].kill();
    ensemble.wipe(replaced);
    ensemble.servers[lagging].respawn();
    ensemble.servers[replaced].respawn();
    nobody_serves(&ensemble);
    ensemble.servers[replaced].wait_line(&format!("waiting missing=[{}]", leader + 1));

    ensemble.servers[leader].respawn();
    assert_eq!(ensemble.wait_serving(3), leader);
    let mut conn = RawSession::open(ensemble.address(replaced));
    conn.ok(Op::SYNC, &record::path("/"));
    conn.stat("/acknowledged");
    // The server has synchronized, so its vote is valid again.
    ensemble.servers[lagging].kill();
    RawSession::open(ensemble.address(replaced)).create("/again", 0);
}

/// Goal: empty servers wait for each other, unless the operator declares the ensemble new. That
/// declaration applies only once.
#[test]
fn a_new_ensemble_waits_for_all_servers_unless_declared_new() {
    let mut ensemble = three();
    ensemble.servers[2].kill();
    for at in 0..2 {
        ensemble.servers[at].kill();
        ensemble.wipe(at);
        ensemble.servers[at].respawn();
    }
    nobody_serves(&ensemble);
    for at in 0..2 {
        ensemble.servers[at].kill();
        std::fs::write(ensemble.data_dir(at).join("initialize"), "").expect("a test can write");
        ensemble.servers[at].respawn();
    }
    ensemble.wait_serving(2);
    assert!((0..2).all(|at| !ensemble.data_dir(at).join("initialize").exists()));
}

/// Goal: followers abandon a hung leader long before `syncLimit` (ten seconds here). The former
/// leader follows when it resumes, and no acknowledged write is missing.
#[test]
fn a_hung_leader_is_replaced_quickly_and_follows_when_it_resumes() {
    let mut ensemble = three();
    let leader = ensemble.wait_serving(3);
    let others = [(leader + 1) % 3, (leader + 2) % 3];
    RawSession::open(ensemble.address(leader)).create("/before", 0);
    ensemble.servers[leader].signal("STOP");
    let took = ensemble.first_write(&others, "/after");
    ensemble.servers[leader].signal("CONT");
    println!("hung leader: first write after {} ms", took.as_millis());
    assert!(
        ensemble.output().contains("the leader stopped responding while this server was serving"),
        "{}",
        ensemble.output()
    );
    let follows =
        |ensemble: &mut TestEnsemble| ensemble.mode(leader).as_deref() == Some("follower");
    ensemble.wait_until("the old leader to follow", follows);
    for at in 0..3 {
        let mut conn = RawSession::open(ensemble.address(at));
        conn.ok(Op::SYNC, &record::path("/"));
        conn.stat("/before");
        conn.stat("/after");
    }
}

/// Goal: a returning follower causes no disruption. The leader and the epoch stay the same, and
/// sessions on the other servers stay connected.
#[test]
fn a_returning_follower_does_not_disrupt_the_ensemble() {
    let mut ensemble = three();
    let leader = ensemble.wait_serving(3);
    let away = (leader + 1) % 3;
    let mut conn = RawSession::open(ensemble.address(leader));
    let before = {
        let path = conn.create("/before", 0);
        conn.stat(&path).czxid
    };
    ensemble.servers[away].signal("STOP");
    sleep(ELECTION);
    ensemble.servers[away].signal("CONT");
    assert_eq!(ensemble.wait_serving(3), leader);
    ensemble.servers[away].kill();
    ensemble.servers[away].respawn();
    assert_eq!(ensemble.wait_serving(3), leader);
    let after = {
        let path = conn.create("/after", 0);
        conn.stat(&path).czxid
    };
    assert_eq!(before >> 32, after >> 32, "an epoch ended: {}", ensemble.output());
}

/// Goal: a stopping leader answers the requests that it has received, lets the other servers
/// continue at once, and exits by itself.
#[test]
fn a_stopped_leader_answers_and_hands_over() {
    let mut ensemble = three();
    let leader = ensemble.wait_serving(3);
    let others = [(leader + 1) % 3, (leader + 2) % 3];
    let mut conns: Vec<RawSession> =
        (0..3).map(|at| RawSession::open(ensemble.address(at))).collect();
    conns[leader].create("/w", 0);
    for number in 0..200 {
        let body = record::create(&format!("/w/{number}"), b"x", 0);
        conns[leader].send(Op::CREATE, &body);
    }
    // Once another server has the last write, the leader has accepted all of them.
    ensemble.wait_until("the last write", |_| {
        conns[others[0]].call(Op::EXISTS, &record::path_watch("/w/199", false)).header.code
            == Code::OK
    });
    ensemble.servers[leader].signal("TERM");
    let took = ensemble.first_write(&others, "/after");
    println!("stopped leader: first write elsewhere after {} ms", took.as_millis());
    for number in 0..200 {
        let reply = conns[leader].receive();
        assert_eq!(reply.header.code, Code::OK, "write {number}");
    }
    ensemble.wait_until("the end", |ensemble| !ensemble.servers[leader].is_running());
    let said = ensemble.servers[leader].output();
    assert!(said.contains("ensemble: handing over"), "{said}");
    let mut conn = RawSession::open(ensemble.address(others[1]));
    conn.ok(Op::SYNC, &record::path("/"));
    assert_eq!(conn.children("/w").len(), 200);
}

/// CPU time that a process has used, in ticks of 10 ms.
fn cpu_ticks(pid: u32) -> u64 {
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).expect("it runs");
    let fields: Vec<&str> = stat.rsplit(')').next().expect("fields").split_whitespace().collect();
    let number = |at: usize| fields[at].parse::<u64>().expect("a number");
    number(11) + number(12)
}

/// Goal: idle servers do no work, with or without client sessions.
#[test]
fn idle_servers_do_nothing() {
    let mut ensemble = three();
    ensemble.wait_serving(3);
    let _conns: Vec<RawSession> = (0..3).map(|at| RawSession::open(ensemble.address(at))).collect();
    let used = |ensemble: &TestEnsemble| -> Vec<u64> {
        ensemble.servers.iter().map(|server| cpu_ticks(server.pid())).collect()
    };
    let before = used(&ensemble);
    sleep(Duration::from_secs(2));
    for (before, after) in before.iter().zip(used(&ensemble)) {
        assert!(after - before < 20, "{} ms of two seconds", (after - before) * 10);
    }
}
