//! Tests the rollover to a new epoch while clients write.
//!
//! Goal: a leader begins a new epoch before its counter is exhausted. No client of any member is
//! disconnected, gets an error, or waits for long.
//! Method: limit each epoch to a few transactions. On every member, clients write sequentially,
//! each over one connection. The members' logs and the zxids of the replies show what happened.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use zk_tests::ensemble::committed_log::{LogArchive, MemberLog};
use zk_tests::ensemble::{TestEnsemble, compare};
use zk_tests::fixture::RawSession;
use zk_tests::record;
use zk_tests::server::{NO_SYNC, ServerKind, TestServer};
use zk_tests::wait::DEADLINE;
use zk_wire::{Code, Op};

/// How many epochs are gone through.
const EPOCHS: i64 = 12;

/// Writes until it is stopped. The newest epoch that it saw, and the longest wait for a reply.
fn write_on(address: SocketAddr, path: &str, ends: &AtomicBool) -> (i64, Duration) {
    let mut conn = RawSession::open(address);
    conn.create(path, 0);
    let deadline = Instant::now() + DEADLINE;
    let mut first = None;
    let mut newest = 0;
    let mut longest = Duration::ZERO;
    while !ends.load(Ordering::Relaxed) && Instant::now() < deadline {
        let began = Instant::now();
        conn.send(Op::SET_DATA, &record::set_data(path, Some(b"x"), -1));
        let reply = conn.receive_or_end().expect("nobody is let go");
        assert_eq!(reply.header.code, Code::OK);
        longest = longest.max(began.elapsed());
        newest = reply.header.zxid.0 >> 32;
        if newest >= *first.get_or_insert(newest) + EPOCHS {
            ends.store(true, Ordering::Relaxed);
        }
    }
    (newest - first.unwrap_or(newest), longest)
}

#[test]
fn epochs_change_under_clients_that_write() {
    let voter = (ServerKind::Ours, "participant");
    let all = [voter, voter, voter, (ServerKind::Ours, "observer")];
    // The leader drops a follower that needs more than a second to log the end of an epoch. The
    // epochs themselves are always synced, which must finish within `syncLimit`.
    let lines = ["agent.epochTxnsMax=300", NO_SYNC, "syncLimit=30"];
    let mut ensemble = TestEnsemble::start(&all, &lines);
    ensemble.wait_serving(4);
    let from: Vec<usize> = ensemble.servers.iter().map(|server| server.output().len()).collect();
    let ends = AtomicBool::new(false);
    let places: Vec<SocketAddr> = (0..4).map(|at| ensemble.address(at)).collect();
    let seen: Vec<(i64, Duration)> = std::thread::scope(|scope| {
        let begin = |(at, place): (usize, &SocketAddr)| {
            let place = *place;
            let ends = &ends;
            scope.spawn(move || write_on(place, &format!("/w{at}"), ends))
        };
        let all: Vec<_> = places.iter().enumerate().map(begin).collect();
        all.into_iter().map(|one| one.join().expect("a writer")).collect()
    });
    println!("epochs and longest wait of each client: {seen:?}");
    let said: String = (0..4).map(|at| ensemble.output_since(at, from[at])).collect();
    let changes = said.lines().filter(|line| line.contains("leading epoch=")).collect::<Vec<_>>();
    println!("{}", changes.join("\n"));
    let output = || ensemble.servers.iter().map(TestServer::output).collect::<String>();
    assert!(seen.iter().any(|(epochs, _)| *epochs >= EPOCHS), "{seen:?}\n{}", output());
    assert!(changes.len() as i64 >= EPOCHS && changes.iter().all(|l| l.contains("took_ms=")));
    assert!(!said.contains("looking for a leader"), "{}", output());
    compare::assert_equal(&places);
}

/// Goal: the log archive discards the proposals of a first leader that committed nothing.
///
/// Method: a real log starts in the second epoch, and no snapshot precedes it. The archive has also
/// seen a log with a proposal from the first epoch.
#[test]
fn the_archive_discards_a_first_epoch_that_committed_nothing() {
    let mut ensemble = TestEnsemble::start(&[(ServerKind::Ours, "participant"); 2], &[]);
    let first_leader = ensemble.wait_serving(2);
    ensemble.respawn(first_leader);
    let leader = ensemble.wait_serving(2);
    ensemble.first_write(&[leader], "/a");
    ensemble.servers[leader].terminate();

    let stored = MemberLog::read(&ensemble.data_dir(leader));
    let committed = stored.log.clone();
    let proposals = [(0x1_0000_0001, Vec::new())].into();
    let mut archive = LogArchive::default();
    archive.add(&MemberLog { log: proposals, base: None, has_zookeeper_files: false });
    assert_eq!(archive.finish(&[stored]), committed);
}
