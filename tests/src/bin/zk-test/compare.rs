//! `zk-test compare`: the same faults on ZooKeeper, the previous release and this build.
//! `tests/faults/chaos/compare.sh` starts it, and the README beside that script describes the options.

use std::path::PathBuf;
use std::process::ExitCode;

use zk_tests::chaos::compare::campaign::ComparisonCampaign;
use zk_tests::chaos::compare::programs::TestSubject;
use zk_tests::chaos::compare::results::ResultStore;
use zk_tests::chaos::compare::schedule::FaultSchedule;
use zk_tests::program;

pub fn main() -> ExitCode {
    let mut results = None;
    let mut first_seed = 1;
    let mut count = 40;
    let mut servers = None;
    let mut jobs = 2;
    let mut subjects = TestSubject::ALL.to_vec();
    let mut arguments = std::env::args().skip(2);
    while let Some(name) = arguments.next() {
        let value = arguments.next().unwrap_or_else(|| panic!("{name} needs a value"));
        let number = || value.parse::<u64>().unwrap_or_else(|_| panic!("{name} needs a number"));
        match name.as_str() {
            "--results" => results = Some(PathBuf::from(value)),
            "--seed" => first_seed = number(),
            "--schedules" => count = number(),
            "--servers" => servers = Some(number() as usize),
            "--jobs" => jobs = number() as u32,
            "--run" if value == "none" => subjects.clear(),
            "--run" => {
                let named: Option<_> = value.split(',').map(TestSubject::named).collect();
                subjects = named.expect("--run takes none, or some of zookeeper,previous,build");
            }
            other => panic!("unknown option {other}"),
        }
    }
    assert!(matches!(servers, None | Some(3 | 5)), "--servers must be 3 or 5");
    assert!(count > 0, "--schedules must be at least 1");
    let schedule =
        |seed| FaultSchedule::new(seed, servers.unwrap_or(if seed % 2 == 1 { 3 } else { 5 }));
    let campaign = ComparisonCampaign {
        store: ResultStore::new(&results.expect("--results is required"), &program::our_binary()),
        schedules: (first_seed..first_seed + count).map(schedule).collect(),
    };
    campaign.run(&subjects, jobs);
    if campaign.report() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}
