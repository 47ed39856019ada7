//! A log that was damaged while its server runs.
//!
//! Goal: a server that has to cut its log and cannot read it ends with the file's name and the remedy,
//! and removes nothing.
//! Method: a leader dies with a write that no other server has, and comes back when another one
//! leads: that write has to go. Before it hears of the others its log is damaged.

use std::fs;
use std::path::PathBuf;

use zk_tests::ensemble::TestEnsemble;
use zk_tests::fixture::RawSession;
use zk_tests::record;
use zk_tests::server::ServerKind;
use zk_wire::Op;

/// Znodes that all servers have acknowledged.
const KEPT: usize = 40;

fn place(bytes: &[u8], text: &str) -> Option<usize> {
    bytes.windows(text.len()).position(|window| window == text.as_bytes())
}

/// Runs it; what the server printed at last, and its log file before and after. `at` finds the byte
/// that changes.
fn damaged(at: impl Fn(&[u8]) -> usize) -> (String, Vec<u8>, Vec<u8>) {
    let voters = [(ServerKind::Ours, "participant"); 3];
    let mut ensemble = TestEnsemble::start(&voters, &[]);
    let old = ensemble.wait_serving(3);
    let log: PathBuf = ensemble.data_dir(old).join("zk-agent/log-0000000000000001");
    let read = || fs::read(&log).expect("the first segment");
    let mut conn = RawSession::open(ensemble.address(old));
    for number in 0..KEPT {
        conn.create(&format!("/kept{number:02}"), 0);
    }
    let others: Vec<usize> = (0..3).filter(|at| *at != old).collect();
    others.iter().for_each(|at| ensemble.servers[*at].kill());
    conn.send(Op::CREATE, &record::create("/tail", b"", 0));
    ensemble.wait_until("the write that nobody else has", |_| place(&read(), "/tail").is_some());
    ensemble.servers[old].kill();
    let from = ensemble.servers[old].output().len();
    ensemble.respawn(old);
    ensemble.wait_until("reading the log", |ensemble| {
        ensemble.output_since(old, from).contains("start: serving")
    });
    ensemble.servers[old].signal("STOP");
    others.iter().for_each(|at| ensemble.respawn(*at));
    ensemble.wait_until("serving by the others", |ensemble| {
        others.iter().all(|at| ensemble.mode(*at).is_some())
    });
    let mut bytes = read();
    let at = at(&bytes);
    bytes[at] ^= 0xff;
    let file = fs::File::options().write(true).open(&log).expect("the first segment");
    std::os::unix::fs::FileExt::write_all_at(&file, &bytes[at..=at], at as u64).expect("a write");
    ensemble.servers[old].signal("CONT");
    ensemble.wait_until("the end of the server", |ensemble| !ensemble.servers[old].is_running());
    (ensemble.output_since(old, from), bytes, read())
}

fn assert_named(output: &str) {
    let last = output.lines().last().unwrap_or_default();
    assert!(last.contains("log-0000000000000001 is damaged at offset"), "{output}");
    assert!(last.contains("repair itself at the next") && !last.contains("--cut"), "{output}");
    assert!(!output.contains("panicked"), "{output}");
}

#[test]
fn a_header_that_cannot_be_read_again_is_named() {
    let (output, before, after) = damaged(|_| 20);
    assert_named(&output);
    assert!(before == after, "the file was changed");
}

#[test]
fn damage_before_the_cut_is_named_and_nothing_acknowledged_is_wiped() {
    let in_the_middle = |bytes: &[u8]| place(bytes, "/kept05").expect("it was written") + 3;
    let (output, before, after) = damaged(in_the_middle);
    assert_named(&output);
    assert!(before == after, "the file was changed");
    let last = format!("/kept{:02}", KEPT - 1);
    assert!(place(&after, &last).is_some());
}
