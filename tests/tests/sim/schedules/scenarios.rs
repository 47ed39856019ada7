//! Runs the simulator's scripted scenarios, most of which also serve to find planted bugs.

use zk_tests::sim::SimWorld;
use zk_tests::sim::scenarios::SCENARIOS;

#[test]
fn each_scenario_passes() {
    let failed =
        SCENARIOS.iter().filter(|(scenario, ..)| std::panic::catch_unwind(scenario).is_err());
    assert_eq!(Vec::from_iter(failed.map(|(_, bug, _)| *bug)), []);
}

#[test]
fn an_overdue_snapshot_interrupts_a_slow_transfer_without_losing_writes() {
    for seed in 1..=12 {
        SimWorld::snapshot_interrupts_a_transfer(seed).conclude();
    }
}

#[test]
fn sessions_survive_while_the_quorum_waits_for_a_silent_follower() {
    for seed in 1..=12 {
        SimWorld::quorum_waits_for_a_silent_follower(seed).conclude();
    }
}
