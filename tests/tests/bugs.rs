//! Known bugs, each switched on in the simulator: what each of them breaks.
//!
//! Runs with `--features bugs` only. `zk-test sim --bugs 1 10000` shows what finds each first.

use zk_core::bugs::{ALL, named};
use zk_tests::sim::trial;

/// Each bug with the invariant that must catch it; `core` is an assertion of the replica itself.
const FOUND: &[(&str, &str)] = &[
    ("3911", "i13_promises_are_on_disk"),
    ("4643", "i13_promises_are_on_disk"),
    ("4646", "i13_promises_are_on_disk"),
    ("4785", "i13_promises_are_on_disk"),
    ("4925", "i23_committed_log_is_the_tail"),
    ("2845", "i14_votes_are_true"),
    ("4837", "i19_nothing_is_left_above_a_cut"),
    ("4394", "i28_nothing_is_out_of_phase"),
    ("3642", "i14_votes_are_true"),
    ("4685", "i15_newleader_is_acknowledged_first"),
    ("2872", "i13_promises_are_on_disk"),
    ("3104", "i16_commits_follow_proposals"),
    ("3701", "i19_nothing_is_left_above_a_cut"),
    ("1208", "i26_client_promises"),
    ("2355", "i07_equal_trees"),
    ("2846", "i28_nothing_is_out_of_phase"),
    ("4882", "core"),
    ("2959", "i17_a_quorum_commits"),
    ("1549", "i14_votes_are_true"),
    ("1412", "i26_client_promises"),
    ("ack-before-sync", "i13_promises_are_on_disk"),
    ("commit-alone", "i17_a_quorum_commits"),
    ("half-is-quorum", "i02_one_leader"),
    ("promise-in-memory", "i13_promises_are_on_disk"),
    ("epoch-reused", "i27_everything_comes_together"),
    ("serves-early", "i02_one_leader"),
    ("tail-kept", "i12_durability"),
    ("sync-local", "i26_client_promises"),
    ("sync-unconfirmed", "i26_client_promises"),
    ("commit-out-of-order", "i16_commits_follow_proposals"),
    ("session-reused", "i26_client_promises"),
    ("watch-lost", "i26_client_promises"),
    ("event-behind-reply", "i26_client_promises"),
    ("seen-ignored", "i26_client_promises"),
    ("multi-in-part", "i26_client_promises"),
    ("read-overtakes", "i26_client_promises"),
    ("request-dropped", "i24_requests_are_answered_in_order"),
    ("committed-cut-off", "i12_durability"),
    ("ephemerals-of-others", "i26_client_promises"),
    ("empty-disk-votes", "i02_one_leader"),
    ("txn-twice", "i16_commits_follow_proposals"),
    ("ttl-ignored", "i26_client_promises"),
    ("zxids-trusted", "i32_one_history_is_served"),
    ("floor-ignored", "i33_what_was_served_stays"),
    ("file-trusted", "i32_one_history_is_served"),
    ("member-runs-alone", "i32_one_history_is_served"),
    ("short-log-served", "i33_what_was_served_stays"),
    ("epoch-below-version", "i35_a_list_comes_into_force"),
    ("wrong-tree-ready", "i36_a_false_tree_is_repaired"),
    ("vote-in-repair", "i14_votes_are_true"),
    ("files-moved-first", "i34_repairs_need_a_quorum"),
    ("leader-always-right", "i34_repairs_need_a_quorum"),
];

/// Seeds that are tried first, for the bugs that few seeds find.
const RARE: [(&str, u64); 2] = [("ephemerals-of-others", 4545), ("empty-disk-votes", 4961)];

/// Seeds within which each must be found.
const SEEDS_MAX: u64 = 10_000;

/// Goal: the simulator finds what it is there to find.
/// Method: each bug is on for one seed after the other, until its invariant fires.
#[test]
fn each_known_bug_is_found() {
    std::panic::set_hook(Box::new(|_| {}));
    let mut missing = Vec::new();
    for (name, invariant) in FOUND {
        let bug = named(name).expect("the table names known bugs");
        let first = RARE.iter().filter(|(rare, _)| rare == name).map(|(_, seed)| *seed);
        let mut failures = first
            .chain(1..=SEEDS_MAX)
            .filter_map(|seed| trial::run_with(bug, seed, false).result.err());
        if !failures.any(|failure| failure.invariant == *invariant) {
            missing.push((name, invariant));
        }
    }
    drop(std::panic::take_hook());
    assert!(missing.is_empty(), "not found within {SEEDS_MAX} seeds: {missing:?}");
}

/// Goal: no switch is forgotten.
#[test]
fn every_switch_is_in_the_table() {
    let missing: Vec<&str> = ALL
        .iter()
        .map(|(_, name, _)| *name)
        .filter(|name| FOUND.iter().all(|(found, ..)| found != name))
        .collect();
    assert!(missing.is_empty(), "{missing:?}");
    assert!(FOUND.len() >= 25);
}
