//! The measurement of a large tree, on a small one.

use std::time::Duration;

use zk_tests::bench::size::{new_learner, standalone};

/// Goal: the measurement works, with a number of znodes that fills no batch.
#[test]
fn a_small_tree_is_measured() {
    let report = standalone(20_050, 250);
    assert!(report.online_bytes > report.empty_bytes + 20_050 * 100, "{report:?}");
    assert!(report.snapshot.write > Duration::ZERO, "{report:?}");
    assert!(new_learner(250).took > Duration::ZERO);
}
