//! Tests a member that was down for so long that the leader no longer caches what it has missed.
//!
//! Goal: the member catches up from the leader's log on disk, and has the same data as the others.
//! Method: while the member is down, write more than the leader caches. The leader's log messages
//! show how the member caught up. Then compare the trees, zxids and digests of all members.

use std::fs;
use std::os::unix::fs::FileExt;

use zk_tests::ensemble::{TestEnsemble, compare};
use zk_tests::fixture::RawSession;
use zk_tests::record;
use zk_tests::server::ServerKind;
use zk_tests::tools::ZooKeeperRelease;
use zk_wire::{Code, Op};

/// The size and number of the writes, which add up to twice the size of the cache.
const DATA_BYTES: usize = 64 << 10;
const WRITES: usize = 1_000;
/// The number of requests in flight at once.
const AT_ONCE: usize = 20;

/// Overwrites a few znodes many times.
fn write_much(conn: &mut RawSession, data_bytes: usize) {
    for number in 0..AT_ONCE {
        conn.create(&format!("/big{number}"), 0);
    }
    for round in 0..WRITES / AT_ONCE {
        let data = vec![round as u8; data_bytes];
        let set = |number| record::set_data(&format!("/big{number}"), Some(&data), -1);
        let sent: Vec<i32> =
            (0..AT_ONCE).map(|number| conn.send(Op::SET_DATA, &set(number))).collect();
        for xid in sent {
            let reply = conn.receive();
            assert_eq!((reply.header.xid, reply.header.code), (xid, Code::OK));
        }
    }
}

/// Starts members of the given kinds, and stops the last one during many writes. Returns the
/// leader's log messages about synchronizing that member when it returns.
fn away_and_back(kinds: [ServerKind; 3], lines: &[&str], data_bytes: usize) -> String {
    let voters = kinds.map(|kind| (kind, "participant"));
    // The leader must keep its only follower even if the large writes stall the disk.
    let lines = [lines, &["initLimit=30", "syncLimit=30"]].concat();
    let mut ensemble = TestEnsemble::start(&voters, &lines);
    ensemble.wait_serving(3);
    // The member must share a transaction with the others, so that its log is a prefix of theirs.
    RawSession::open(ensemble.address(2)).create("/before", 0);
    let places = [0, 1, 2].map(|at| ensemble.address(at));
    compare::assert_equal_trees(&places);
    ensemble.servers[2].kill();
    let leader = ensemble.wait_serving(2);
    write_much(&mut RawSession::open(ensemble.address(leader)), data_bytes);
    let from = ensemble.servers[leader].output().len();
    ensemble.respawn(2);
    ensemble.wait_serving(3);
    compare::assert_equal(&places);
    RawSession::open(ensemble.address(2)).create("/behind", 0);
    let said = ensemble.output_since(leader, from);
    let about = said.lines().filter(|line| line.contains("syncing server=3 "));
    about.collect::<Vec<_>>().join("\n")
}

#[test]
fn a_member_that_is_far_behind_catches_up_from_the_log_on_disk() {
    let ours = [ServerKind::Ours; 3];
    let said = away_and_back(ours, &["snapshotSizeFactor=0"], DATA_BYTES);
    assert!(said.contains("by=DIFF") && said.contains("log=disk"), "{said}");
    assert!(!said.contains("by=SNAP"), "{said}");
}

#[test]
fn a_short_log_is_sent_also_for_a_small_database() {
    let said = away_and_back([ServerKind::Ours; 3], &[], DATA_BYTES / 2);
    assert!(said.contains("log=disk") && !said.contains("by=SNAP"), "{said}");
}

/// The log is sixty times as large as the database.
#[test]
fn a_long_log_is_not_sent_for_a_small_database() {
    let said = away_and_back([ServerKind::Ours; 3], &[], DATA_BYTES);
    assert!(said.contains("by=SNAP") && !said.contains("log=disk"), "{said}");
}

/// Goal: a member that has released its only good tree returns with all data, without a restart.
/// Method: its log is damaged after startup, and a directory blocks the received snapshot.
#[test]
fn a_member_that_cannot_reload_its_files_after_a_failed_transfer_repairs_itself() {
    let voters = [(ServerKind::Ours, "participant"); 3];
    let lines = ["snapshotSizeFactor=-1", "initLimit=30", "syncLimit=30"];
    let mut ensemble = TestEnsemble::start(&voters, &lines);
    ensemble.wait_serving(3);
    RawSession::open(ensemble.address(2)).create("/before", 0);
    ensemble.servers[2].kill();
    let leader = ensemble.wait_serving(2);
    write_much(&mut RawSession::open(ensemble.address(leader)), DATA_BYTES / 4);

    ensemble.servers[..2].iter().for_each(|server| server.signal("STOP"));
    let from = ensemble.servers[2].output().len();
    ensemble.respawn(2);
    ensemble.wait_until("reading the log", |ensemble| {
        ensemble.output_since(2, from).contains("start: serving")
    });
    let data = ensemble.data_dir(2).join("zk-agent");
    let paths_starting_with = |prefix: &str| -> Vec<_> {
        let entries = fs::read_dir(&data).unwrap().map(Result::unwrap);
        let matching =
            entries.filter(|entry| entry.file_name().to_string_lossy().starts_with(prefix));
        matching.map(|entry| entry.path()).collect()
    };
    for segment in paths_starting_with("log-") {
        let file = fs::File::options().write(true).open(segment).unwrap();
        file.write_all_at(b"damaged", 20).unwrap();
    }
    fs::create_dir(data.join("received")).unwrap();
    ensemble.servers[..2].iter().for_each(|server| server.signal("CONT"));

    ensemble.servers[2].wait_line("disk: not_reloaded");
    fs::remove_dir(data.join("received")).unwrap();
    ensemble.wait_serving(3);
    compare::assert_equal(&[0, 1, 2].map(|at| ensemble.address(at)));
    assert_eq!(paths_starting_with("damaged-").len(), 1);
}

#[test]
#[ignore = "needs Apache ZooKeeper"]
fn zookeeper_learners_catch_up_from_the_log_on_disk() {
    for release in [ZooKeeperRelease::Debian38, ZooKeeperRelease::Current] {
        let kinds = [ServerKind::Ours, ServerKind::Ours, ServerKind::Apache(release)];
        let said = away_and_back(kinds, &["snapshotSizeFactor=0"], DATA_BYTES);
        assert!(said.contains("by=DIFF") && said.contains("log=disk"), "{said}");
        assert!(!said.contains("by=SNAP"), "{said}");
    }
}
