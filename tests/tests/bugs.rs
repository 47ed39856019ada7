//! Known bugs, each switched on in the simulator: what each of them breaks.
//!
//! Runs with `--features bugs` only. `zk-test sim --bugs 1 10000` shows what finds each first.

use zk_core::bugs::{ALL, PlantedBug, named, switch};
use zk_tests::drive::expansion;
use zk_tests::drive::model::TreeChange;
use zk_tests::history::RecordedRequest;
use zk_tests::sim::plan::{SimFault, SimPlan};
use zk_tests::sim::scenarios::SCENARIOS;
use zk_tests::sim::{CopyKind, SimWorld, trial};

/// Each bug with the invariant that must catch it; `core` is an assertion of the replica itself.
const FOUND: &[(&str, &str)] = &[
    ("3911", "i13_promises_are_on_disk"),
    ("4643", "i13_promises_are_on_disk"),
    ("4646", "i13_promises_are_on_disk"),
    ("4785", "i13_promises_are_on_disk"),
    ("4925", "i23_committed_log_is_the_tail"),
    ("2845", "i14_votes_are_true"),
    ("4394", "i28_nothing_is_out_of_phase"),
    ("4685", "i15_newleader_is_acknowledged_first"),
    ("2872", "i13_promises_are_on_disk"),
    ("3104", "i16_commits_follow_proposals"),
    ("3701", "i19_nothing_is_left_above_a_cut"),
    ("2355", "i07_equal_trees"),
    ("2846", "i28_nothing_is_out_of_phase"),
    ("4882", "i42_files_stay_behind_the_log"),
    ("floor-ahead-of-log", "i42_files_stay_behind_the_log"),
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
    ("commit-out-of-order", "i16_commits_follow_proposals"),
    ("session-reused", "i26_client_promises"),
    ("watch-lost", "i26_client_promises"),
    ("event-behind-reply", "i26_client_promises"),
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
    ("reply-of-another", "i26_client_promises"),
    ("return-overtakes", "i26_client_promises"),
    ("ending-forgotten", "i26_client_promises"),
    ("released-unsynced", "i26_client_promises"),
    ("released-unapplied", "i26_client_promises"),
    ("resume-unlogged", "i40_moved_clients_are_not_released"),
    ("held-answered", "i37_held_clients_get_nothing"),
    ("held-from-loss", "i38_holds_end_in_time"),
    ("answers-without-lease", "i39_answered_sessions_live"),
    ("adopted-above", "i26_client_promises"),
    ("watch-not-kept", "i26_client_promises"),
    ("observer-keeps-leader", "i29_every_request_ends"),
    ("standalone-unmarked", "i40_moved_clients_are_not_released"),
    ("tree-kept", "i53_one_tree_at_a_time"),
    ("released-tree-votes", "i54_a_released_tree_is_not_used"),
    ("stale-list-counts", "i47_files_undo_no_request"),
    ("late-report-counts", "i47_files_undo_no_request"),
    ("minority-replaces-voters", "i46_a_minority_replaces_no_voter"),
    ("foreign-list-serves", "i48_foreign_lists_refuse_clients"),
    ("keeper-not-handed-over", "i26_client_promises"),
    ("keeper-positions-lost", "i26_client_promises"),
    ("read-trusts-lease", "i26_client_promises"),
    ("read-shares-sync", "i26_client_promises"),
    ("read-unapplied", "i26_client_promises"),
    ("wrong-password-closes", "i58_guesses_have_no_effect"),
    ("formula-kept", "i58_guesses_have_no_effect"),
    ("key-issued-early", "i59_passwords_stay_valid"),
];

/// The bugs that [`SimWorld::client_moves_unseen`] finds, with its argument and the invariant.
const FOUND_BY_SCRIPT: &[(&str, bool, &str)] = &[
    ("closed-sent-again", false, "i26_client_promises"),
    ("epoch-unchecked", true, "i40_moved_clients_are_not_released"),
];

/// The plan of a seed. Bugs that take thousands of ordinary seeds get more of what they need: a fixed seed
/// would be another run after each change of the core.
fn plan_for(bug: &str, seed: u64) -> SimPlan {
    let faulty = |faults: &[SimFault]| SimPlan {
        faults: faults.to_vec(),
        faults_ms: 20_000,
        fault_every_ms: 300,
        ..SimPlan::quiet(3, 0)
    };
    match bug {
        "ephemerals-of-others" => {
            SimPlan { clients: 5, pipeline: 8, think_ms: 5, ..faulty(&[SimFault::SlowDisk]) }
        }
        "empty-disk-votes" => {
            let faults = [
                SimFault::Wipe,
                SimFault::Wipe,
                SimFault::Cut,
                SimFault::Mend,
                SimFault::CrashLeader,
            ];
            SimPlan { wipes: true, ..faulty(&faults) }
        }
        "3104" | "tree-kept" | "released-tree-votes" => {
            let faults =
                [SimFault::Crash, SimFault::CrashInSnap, SimFault::CrashLeader, SimFault::Reset];
            SimPlan { from_log: true, snapshot_txns: 20, think_ms: 20, ..faulty(&faults) }
        }
        "epoch-below-version" => {
            let needs = [SimFault::Order, SimFault::Restore];
            let fits = |plan: &SimPlan| needs.iter().all(|fault| plan.faults.contains(fault));
            (seed * 1_000..).map(SimPlan::from_seed).find(fits).expect("some plans have both")
        }
        "ending-forgotten" => {
            let faults = [SimFault::CrashLeader, SimFault::Abandon, SimFault::Hangup];
            SimPlan {
                in_slices: true,
                reconnects_often: true,
                clients: 5,
                think_ms: 10,
                ..faulty(&faults)
            }
        }
        "standalone-unmarked" => {
            let fits =
                |plan: &SimPlan| plan.voters == 1 && plan.faults.contains(&SimFault::Standalone);
            (seed * 1_000..).map(SimPlan::from_seed).find(fits).expect("some plans have one voter")
        }
        "released-unsynced" | "released-unapplied" | "resume-unlogged" | "adopted-above" => {
            SimPlan::held_clients(seed)
        }
        "read-trusts-lease" | "read-shares-sync" | "read-unapplied" => SimPlan {
            linearizable_reads: true,
            waits_for_disk: true,
            clients: 5,
            readers: 2,
            pipeline: 8,
            think_ms: 5,
            late_one_in: 3,
            faults_ms: 5_000,
            ..faulty(&[SimFault::SlowDisk])
        },
        "formula-kept" | "key-issued-early" => SimPlan::changing_keys(seed),
        _ if bug.starts_with("keeper-") => SimPlan::keeper_clients(seed),
        _ => SimPlan::from_seed(seed),
    }
}

type Schedule = fn(u64) -> SimWorld;

/// Bugs that lose a write while members join, with the schedule that finds each.
const FOUND_WITH_JOINERS: &[(&str, Schedule, &str)] = &[
    ("empty-joiner-counts", SimWorld::joiner_loses_its_disk, "i11_primary_integrity"),
    ("new-list-truncated", SimWorld::joiner_loses_its_disk, "i12_durability"),
    ("new-list-unstored", SimWorld::write_follows_a_reconfig, "i12_durability"),
];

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
        let finds = |seed: &u64| {
            let outcome = trial::run_with(bug, plan_for(name, *seed), *seed, false);
            outcome.result.is_err_and(|failure| failure.invariant == *invariant)
        };
        match (1..=SEEDS_MAX).find(finds) {
            Some(seed) => println!("{name}: seed {seed}"),
            None => missing.push((name, invariant)),
        }
    }
    drop(std::panic::take_hook());
    assert!(missing.is_empty(), "not found within {SEEDS_MAX} seeds: {missing:?}");
}

#[test]
fn the_write_of_a_client_that_has_moved_is_found() {
    for (name, is_unlogged, invariant) in FOUND_BY_SCRIPT {
        switch(named(name));
        let run =
            std::panic::catch_unwind(|| SimWorld::client_moves_unseen(*is_unlogged).conclude());
        let text = run.expect_err(name).downcast::<String>().expect("a message");
        assert!(text.starts_with(invariant), "{name}: {text}");
    }
}

#[test]
fn a_move_to_a_standalone_server_is_found() {
    switch(Some(PlantedBug::StandaloneUnmarked));
    for writes in [0, 1] {
        let run =
            std::panic::catch_unwind(|| drop(SimWorld::client_moves_to_standalone(writes, 0)));
        let text = run.expect_err("a release").downcast::<String>().expect("a message");
        assert!(text.starts_with("i40_"), "{writes}: {text}");
    }
}

#[test]
fn a_write_that_only_the_new_list_has_is_found() {
    for (name, schedule, invariant) in FOUND_WITH_JOINERS {
        switch(named(name));
        let run = |seed| std::panic::catch_unwind(|| drop(schedule(seed))).err();
        let text = (1..=30).find_map(run).expect("a loss").downcast::<String>().expect("a message");
        assert!(text.starts_with(invariant), "{name}: {text}");
    }
}

#[test]
fn a_sync_that_another_connection_confirms_is_found() {
    switch(Some(PlantedBug::SyncOfAnother));
    for write in [
        RecordedRequest::Change(TreeChange::Delete("/none".to_owned(), -1)),
        RecordedRequest::Close,
    ] {
        let run = std::panic::catch_unwind(|| {
            SimWorld::late_write_meets_a_sync(&write, &write, false).conclude()
        });
        let text = run.expect_err("a stale read").downcast::<String>().expect("a message");
        assert!(text.contains("Sync: GetData"), "{write:?}: {text}");
    }
}

#[test]
fn each_scenario_fails_without_its_rule() {
    for (scenario, bug, expected) in SCENARIOS {
        switch(None);
        scenario();
        switch(Some(*bug));
        let Err(failure) = std::panic::catch_unwind(scenario) else { panic!("{bug:?} passes") };
        let formatted = failure.downcast_ref::<String>().map(String::as_str);
        let text = formatted.or(failure.downcast_ref::<&str>().copied()).expect("a message");
        assert!(text.contains(expected), "{bug:?}: {text}");
    }
}

#[test]
fn each_rule_of_membership_is_needed() {
    fn fails(bug: PlantedBug, message: &str, schedule: impl FnOnce() + std::panic::UnwindSafe) {
        switch(Some(bug));
        let panic = std::panic::catch_unwind(schedule).expect_err(message);
        let text = panic.downcast_ref::<String>().map(String::as_str);
        let text = text.or(panic.downcast_ref::<&str>().copied()).expect("a message");
        assert!(text.starts_with(message), "{bug:?}: {text}");
    }
    for kind in [CopyKind::Alone, CopyKind::SameLine, CopyKind::Recovered] {
        fails(PlantedBug::CopyTrusted, "i45_", || {
            SimWorld::copy_runs_beside_the_ensemble(0, kind, true)
        });
    }
    fails(
        PlantedBug::FileAddressesIgnored,
        "it does not join",
        SimWorld::member_joins_from_behind_nat,
    );
    fails(PlantedBug::AnyRecoveryStops, "i51_", SimWorld::i51_only_a_successor_stops_members);
    fails(PlantedBug::RecoveryIgnored, "i51_", SimWorld::i51_only_a_successor_stops_members);
    for variant in [false, true] {
        fails(PlantedBug::ReconfigUnchecked, "it leads without", || {
            SimWorld::only_voter_lacks_the_reconfig(variant)
        });
        fails(PlantedBug::RecoveryIgnored, "the old members serve", || {
            SimWorld::old_members_return(variant)
        });
        fails(PlantedBug::ForeignListAdopted, "the old membership", || {
            SimWorld::old_member_has_a_newer_membership(variant)
        });
    }
}

/// The simulator's requests are small, so this bug has a search of its own.
#[test]
fn a_txn_above_the_limit_is_found() {
    switch(Some(PlantedBug::TxnUnbounded));
    assert!((1..=20).any(|seed| expansion::run(seed).is_err()));
}

/// Goal: no switch is forgotten.
#[test]
fn every_switch_is_in_the_table() {
    let missing: Vec<&str> = ALL
        .iter()
        .map(|(_, name, _)| *name)
        .filter(|name| FOUND.iter().all(|(found, ..)| found != name))
        .filter(|name| FOUND_BY_SCRIPT.iter().all(|(found, ..)| found != name))
        .filter(|name| SCENARIOS.iter().all(|(_, bug, _)| named(name) != Some(*bug)))
        .filter(|name| named(name) != Some(PlantedBug::SyncOfAnother))
        .filter(|name| FOUND_WITH_JOINERS.iter().all(|(found, ..)| found != name))
        .collect();
    assert!(missing.is_empty(), "{missing:?}");
    assert!(FOUND.len() >= 25);
}
