//! Simulated ensembles under faults, some hundred seeds of them.
//!
//! `cargo run -p zk-tests -- sim SEED 1 -v` shows one run in full.

use zk_tests::search_size::search_size;
use zk_tests::sim::plan::{OperatorActivity, SimFault, SimPlan};
use zk_tests::sim::{EventCounts, HOLD_EVENTS, SimWorld, trial};

/// Goal: after any faults, no acknowledged write is lost, servers never disagree, clients get
/// correct replies, and an ensemble recovers once it is healthy again.
/// Method: simulate ensembles of 1 to 7 voters and up to 2 observers, with clients that move, sleep
/// and watch. Each seed has its own subset of the faults. Invariants are checked after every step,
/// and the clients' history is compared with the committed transactions at the end.
#[test]
fn random_ensembles_keep_their_promises() {
    let mut counts = EventCounts::default();
    let mut reads = 0;
    let mut watches = 0;
    let mut unknown = 0;
    let mut unlogged_creates = 0;
    let scale = search_size(1, 4);
    let occurrences_min = search_size(1, 11);
    let plain = (1..=50 * scale as u64).map(|seed| {
        (SimPlan::without_operator(seed).with_holds(seed).with_other_hosts(seed), seed)
    });
    let operated = (1..)
        .map(|seed| (SimPlan::from_seed(seed), seed))
        .filter(|it| it.0.operator_activity != OperatorActivity::None);
    for (plan, seed) in plain.chain(operated.take(50 * scale)) {
        let outcome = trial::run_plan(plan, seed, false);
        match outcome.result {
            Ok(summary) => {
                reads += summary.reads;
                watches += summary.watches;
                unknown += summary.unknown;
                unlogged_creates += summary.unlogged_creates;
            }
            Err(failure) => panic!("{}\n{}", failure.text, failure.trace.join("\n")),
        }
        counts.add(&outcome.counts);
    }
    println!("{reads} reads, {watches} watch events, {unknown} unknown calls, {:?}", counts.0);
    // These runs seldom truncate logs or send snapshots. The schedules in `disks` cover both.
    let rare = [SimFault::NoRoom, SimFault::DamagedCut];
    for fault in SimFault::ALL.into_iter().filter(|fault| !rare.contains(fault)) {
        let came = counts.0.get(fault.name()).copied().unwrap_or(0);
        assert!(came >= occurrences_min, "{} hardly came: {:?}", fault.name(), counts.0);
    }
    assert!(HOLD_EVENTS.iter().all(|event| counts.0[event] >= occurrences_min), "{:?}", counts.0);
    for event in ["scheduled snapshot", "replaced snapshot", "log waited for a snapshot"] {
        assert!(counts.0.contains_key(event), "{event}: {:?}", counts.0);
    }
    assert!(reads > 2_500 * scale && watches > 250 * scale && unknown > 25 * scale);
    assert!(unlogged_creates > 25 * scale, "{unlogged_creates} creates failed without a zxid");
}

/// Goal: Keeper's operations return correct results across holds, resent writes and restarts.
#[test]
fn keeper_clients_get_correct_replies() {
    let mut counts = EventCounts::default();
    for seed in 1..=search_size(12, 100) {
        let outcome = trial::run_plan(SimPlan::keeper_clients(seed), seed, false);
        assert_eq!(outcome.result.err().map(|failure| failure.text), None);
        counts.add(&outcome.counts);
    }
    assert!(counts.0["forwarded Keeper multi"] > 100, "{:?}", counts.0);
}

/// Goal: no guess resumes a session, and no client loses its session when the key changes.
#[test]
fn only_its_client_can_resume_a_session() {
    let mut counts = EventCounts::default();
    for seed in 1..=search_size(12, 300) {
        let outcome = trial::run_plan(SimPlan::changing_keys(seed), seed, false);
        assert_eq!(outcome.result.err().map(|failure| failure.text), None);
        counts.add(&outcome.counts);
    }
    for event in ["password guessed", "passwords changed"] {
        assert!(counts.0[event] > 50, "{event}: {:?}", counts.0);
    }
}

/// Goal: every read is linearizable with the setting on, also across holds and restarts.
#[test]
fn reads_are_linearizable_with_the_setting() {
    let mut reads = 0;
    for seed in 1..=search_size(3, 50) {
        for plan in [SimPlan::held_clients(seed), SimPlan::without_operator(seed).with_holds(seed)]
        {
            let plan = SimPlan { linearizable_reads: true, read_only: false, ..plan };
            match trial::run_plan(plan, seed, false).result {
                Ok(summary) => reads += summary.reads,
                Err(failure) => panic!("{}\n{}", failure.text, failure.trace.join("\n")),
            }
        }
    }
    assert!(reads > 100, "only {reads} reads were checked");
}

/// Goal: the same seed reproduces the same run, byte for byte.
#[test]
fn the_same_seed_reproduces_the_same_run() {
    for seed in [7, 51, 2332] {
        let run = || {
            let mut world = SimWorld::new(SimPlan::from_seed(seed), seed);
            world.run();
            let trace: Vec<String> = world.trace.iter().cloned().collect();
            (world.fingerprint, world.steps(), world.now_ms(), trace)
        };
        assert_eq!(run(), run(), "seed {seed}");
    }
    let other = |seed| trial::run(seed, false).fingerprint;
    assert_ne!(other(7), other(8), "what differs must be seen to differ");
}

/// Goal: an idle server does no work, so its event loop can sleep until something happens.
#[test]
fn an_idle_ensemble_handles_few_events() {
    let mut plan = SimPlan::quiet(3, 1);
    plan.think_ms = 1_000_000;
    let mut world = SimWorld::new(plan, 1);
    world.run_for(5_000);
    let before = world.steps();
    world.run_for(10_000);
    let steps = world.steps() - before;
    // The limit allows for ticks, and for a few pings and replies per second for three learners.
    assert!(steps < 10 * 120, "{steps} steps in ten seconds of idleness");
}
