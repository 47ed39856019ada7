//! Measures failover and recovery times: `zk-test failover [ROUNDS [ZNODES]]`.
//!
//! Three servers run on loopback with `ZNODES` znodes of 100 bytes each. The first part kills,
//! terminates or pauses the leader, and measures the time until another server acknowledges a
//! write. The second part restarts a follower with intact data, an empty disk, a damaged log or a
//! wrong tree. It measures the time until that follower serves again, and the leader's write
//! latency in the meantime.
//!
//! This is a benchmark rather than a test, so its results depend on the machine and the build.

use std::process::ExitCode;
use std::time::{Duration, Instant};

use crate::ensemble::TestEnsemble;
use crate::fixture::RawSession;
use crate::record;
use crate::server::ServerKind;
use zk_wire::{Code, Op};

/// The way in which the leader is made to fail.
#[derive(Clone, Copy, Debug)]
enum LeaderFailure {
    Kill,
    Stop,
    Terminate,
}

/// The state of a follower's data when it restarts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum FollowerDiskState {
    Intact,
    Wiped,
    Damaged,
    WrongTree,
}

/// Fails the leader and returns the milliseconds until the first acknowledged write.
fn measure_failover(ensemble: &mut TestEnsemble, failure: LeaderFailure, number: usize) -> f64 {
    // Let the ensemble settle: no server is catching up, pings are answered, and the stopped leader
    // knows that it no longer leads.
    let mut leader = ensemble.wait_serving(3);
    loop {
        std::thread::sleep(Duration::from_millis(1500));
        let now = ensemble.wait_serving(3);
        if now == leader {
            break;
        }
        leader = now;
    }

    match failure {
        LeaderFailure::Kill => ensemble.servers[leader].signal("KILL"),
        LeaderFailure::Stop => ensemble.servers[leader].signal("STOP"),
        LeaderFailure::Terminate => ensemble.servers[leader].signal("TERM"),
    }
    let others: Vec<usize> = (0..3).filter(|index| *index != leader).collect();
    let took = ensemble.first_write(&others, &format!("/{failure:?}-{number}"));

    match failure {
        LeaderFailure::Stop => ensemble.servers[leader].signal("CONT"),
        LeaderFailure::Kill | LeaderFailure::Terminate => {
            ensemble.servers[leader].kill();
            ensemble.servers[leader].respawn();
        }
    }
    took.as_secs_f64() * 1000.0
}

/// Creates the znodes in groups of 1,000 per parent.
pub(super) fn create_znodes(ensemble: &mut TestEnsemble, znodes: usize) {
    let leader = ensemble.wait_serving(3);
    let mut conn = RawSession::open(ensemble.address(leader));
    for parent in 0..znodes.div_ceil(1000) {
        conn.send(Op::CREATE, &record::create(&format!("/{parent}"), b"", 0));
        for child in 0..1000 {
            conn.send(Op::CREATE, &record::create(&format!("/{parent}/{child}"), &[7; 100], 0));
        }
        for _ in 0..=1000 {
            assert_eq!(conn.receive().header.code, Code::OK, "creating a znode failed");
        }
    }
}

/// Restarts a follower. Prints how long it takes to serve the correct tree, and the leader's write
/// latency during that time.
fn measure_recovery(ensemble: &mut TestEnsemble, disk: FollowerDiskState, number: usize) {
    let leader = ensemble.wait_serving(3);
    let follower = (leader + 1) % 3;
    let path = format!("/{disk:?}-{number}");
    ensemble.first_write(&[follower], &path);
    match disk {
        FollowerDiskState::Intact | FollowerDiskState::Wiped => ensemble.servers[follower].kill(),
        // Without a clean shutdown, the damaged transaction could be mistaken for a torn write.
        FollowerDiskState::Damaged | FollowerDiskState::WrongTree => {
            let _ = ensemble.servers[follower].terminate();
        }
    }
    match disk {
        FollowerDiskState::Intact => {}
        FollowerDiskState::Wiped => ensemble.wipe(follower),
        FollowerDiskState::Damaged | FollowerDiskState::WrongTree => {
            let _ = ensemble.falsify(follower, &path, disk != FollowerDiskState::Damaged);
        }
    }

    let repairs = |ensemble: &TestEnsemble| {
        ensemble.servers[follower].output().matches("repair: done").count()
    };
    let expected_repairs = repairs(ensemble)
        + usize::from(matches!(disk, FollowerDiskState::Damaged | FollowerDiskState::WrongTree));
    let mut conn = RawSession::open(ensemble.address(leader));
    conn.call(Op::CREATE, &record::create("/back", b"", 0));
    let mut latencies_ms = Vec::new();
    let started = Instant::now();
    ensemble.servers[follower].respawn();
    let set = record::set_data("/back", Some(&[7; 100]), -1);
    loop {
        let sent = Instant::now();
        assert_eq!(conn.code(Op::SET_DATA, &set), Code::OK);
        latencies_ms.push(sent.elapsed().as_secs_f64() * 1000.0);
        if latencies_ms.len() % 16 == 0
            && repairs(ensemble) == expected_repairs
            && ensemble.mode(follower).is_some()
        {
            break;
        }
    }

    let total_ms = started.elapsed().as_millis();
    latencies_ms.sort_by(f64::total_cmp);
    let median = latencies_ms[latencies_ms.len() / 2];
    let worst = latencies_ms[latencies_ms.len() - 1];
    println!("back {number}, {disk:?}: {total_ms} ms; writes p50 {median:.2} worst {worst:.1} ms");
}

pub fn main(rounds: usize, znodes: usize) -> ExitCode {
    let voter = (ServerKind::Ours, "participant");
    let mut ensemble = TestEnsemble::start(&[voter, voter, voter], &[]);
    create_znodes(&mut ensemble, znodes);
    for failure in [LeaderFailure::Kill, LeaderFailure::Terminate, LeaderFailure::Stop] {
        let mut took: Vec<f64> =
            (0..rounds).map(|number| measure_failover(&mut ensemble, failure, number)).collect();
        took.sort_by(f64::total_cmp);
        let last = took.len() - 1;
        println!(
            "{failure:?}: min {:.0} p50 {:.0} max {:.0} ms",
            took[0],
            took[last / 2],
            took[last]
        );
    }

    for number in 0..rounds.min(3) {
        // A server repairs itself at most once a day. Wiping its disk resets that limit.
        for disk in [
            FollowerDiskState::Intact,
            FollowerDiskState::Wiped,
            FollowerDiskState::Damaged,
            FollowerDiskState::Wiped,
            FollowerDiskState::WrongTree,
        ] {
            measure_recovery(&mut ensemble, disk, number);
        }
    }
    ExitCode::SUCCESS
}
