//! Simulated ensembles under faults, some hundred seeds of them.
//!
//! `cargo run -p zk-tests -- sim SEED 1 -v` shows one run in full.

use zk_tests::search_size::search_size;
use zk_tests::sim::plan::{OperatorActivity, SimFault, SimPlan};
use zk_tests::sim::{EventCounts, HOLD_EVENTS, SimWorld, trial};

/// Runs a seed that has once failed. Holds would make it another run.
fn passes(seed: u64) {
    let failure = trial::run_plan(SimPlan::without_holds(seed), seed, false).result.err();
    assert_eq!(failure.map(|failure| failure.text), None);
}

/// Runs a seed that has once failed with [`SimPlan::with_all_faults`].
fn passes_with_all_faults(seed: u64) {
    let failure = trial::run_plan(SimPlan::with_all_faults(seed), seed, false).result.err();
    assert_eq!(failure.map(|failure| failure.text), None);
}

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

/// Goal: a leader is elected although a joiner stood for election once, and a server with an empty
/// disk, which does not know the joiner, heard a vote for it.
#[test]
fn a_vote_for_a_joiner_blocks_no_election() {
    if let Err(failure) =
        trial::run_plan(SimPlan::without_operator(4_034_332), 4_034_332, false).result
    {
        panic!("{}", failure.text);
    }
}

/// Goal: an old member that runs during a recovery gets no quorum from empty ones, and reports why it
/// does not join.
#[test]
fn an_old_member_stays_out_of_a_recovery() {
    for seed in [100_019, 102_253, 102_996, 213_481, 217_956, 1_138_702, 2_098_132] {
        passes(seed);
    }
}

#[test]
fn an_old_server_learns_of_a_recovery_from_a_server_that_is_not_a_member() {
    assert_eq!(trial::run(92, false).result.err().map(|failure| failure.text), None);
}

/// Goal: the simulated operator gives no order to a replaced leader that has just woken up.
#[test]
fn an_order_waits_for_a_single_leader() {
    passes(2_094_040);
}

#[test]
fn a_leader_does_not_wait_for_a_joiner_that_returns_as_an_observer() {
    let seed = 3_400_015_109;
    let failure =
        trial::run_plan(SimPlan::without_holds(seed).with_holds(seed), seed, false).result.err();
    assert_eq!(failure.map(|failure| failure.text), None);
}

#[test]
fn an_order_does_not_count_on_a_follower_that_becomes_an_observer() {
    passes(3_034_528);
}

/// Goal: a server may start from a database that was complete just before its process ended.
#[test]
fn a_second_database_may_have_a_lower_zxid() {
    passes(3_063_106);
}

#[test]
fn a_list_from_before_a_restore_keeps_no_member_out() {
    passes(302_364);
}

/// Goal: a learner at the first zxid of an epoch gets the transactions with lower zxids that its
/// leader has since written as a standalone server.
#[test]
fn a_learner_gets_the_txns_of_a_standalone_period() {
    for seed in [1_123_911, 1_171_289] {
        passes(seed);
    }
}

/// Goal: a member that joins a restored leader just before that makes an id is not refused later.
#[test]
fn a_member_that_was_admitted_gets_the_new_id() {
    passes(4_147_676);
}

/// Goal: a member from a backup, with transactions of an epoch that is led a second time, is not
/// sent TRUNC.
#[test]
fn a_tail_from_a_backup_is_not_truncated() {
    passes(5_067_289);
}

#[test]
fn an_old_member_that_returns_during_a_rollover_keeps_its_txns() {
    passes_with_all_faults(3_700_079_694);
}

#[test]
fn the_operator_does_not_list_the_only_voter_as_an_observer() {
    passes(4_167_642);
}

/// Goal: a client that returns to a deposed leader does not read past its own write.
#[test]
fn a_deposed_leader_lets_no_client_return() {
    let failure = trial::run_plan(SimPlan::deposed_leaders(), 381, false).result.err();
    assert_eq!(failure.map(|failure| failure.text), None);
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

/// The list shrinks to one voter, whose disk must not be wiped: that would be the loss of a quorum.
#[test]
fn the_only_voter_of_a_proposed_list_keeps_its_disk() {
    for seed in [4_100_242_977, 4_100_393_414] {
        passes_with_all_faults(seed);
    }
}

/// A client that has been silent for its whole timeout sends a request while its expiry is proposed.
#[test]
fn an_expiring_session_gets_no_watch_event() {
    passes_with_all_faults(700_948);
}

/// A client falls silent just after the upgrade of its local session, and gets a watch event much later.
#[test]
fn a_late_watch_event_does_not_renew_an_upgraded_session() {
    passes_with_all_faults(5_046_394);
}

/// The leader extends all sessions while its connection to its only follower is half-open.
#[test]
fn a_leader_that_cannot_hear_its_only_follower_has_no_quorum() {
    passes_with_all_faults(7_301_658);
}

/// A leader ignores the requests of an expiring session, and then discards the expiry with its
/// rollover.
#[test]
fn a_session_that_survives_its_expiry_skips_no_reply() {
    passes_with_all_faults(9_115_419);
}
