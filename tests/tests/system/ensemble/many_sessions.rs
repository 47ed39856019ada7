//! Some hundred sessions on real servers whose leader is killed. Nothing is timed.

use std::time::Duration;

use zk_tests::bench::many_sessions::{self, ManySessionsPlan};

/// Goal: no session, ephemeral or watch is lost, at voters or at an observer.
/// Method: a process takes so few connections that the load needs three, and an observer.
#[test]
fn many_sessions_outlive_their_leader() {
    let plan = ManySessionsPlan {
        program: env!("CARGO_BIN_EXE_zk-test").into(),
        sessions: 300,
        timeout_ms: 120_000,
        per_process: Some(100),
        nice: false,
        vanishes: false,
        rest: Duration::ZERO,
    };
    let report = many_sessions::run(&plan);
    assert_eq!((report.processes, report.observers, report.memory.len()), (3, 1, 3));
    assert_eq!(report.lost, [0; 3], "sessions, ephemerals, watches");
}
