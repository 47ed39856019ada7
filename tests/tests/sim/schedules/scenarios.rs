//! The schedules that also serve to find planted bugs.

use zk_tests::sim::scenarios::SCENARIOS;

#[test]
fn each_scenario_passes() {
    let failed =
        SCENARIOS.iter().filter(|(scenario, ..)| std::panic::catch_unwind(scenario).is_err());
    assert_eq!(Vec::from_iter(failed.map(|(_, bug, _)| *bug)), []);
}
