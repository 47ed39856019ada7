//! `zk-test compare` injects the same faults into ZooKeeper, the previous release and this build.
//!
//! Start it with `tests/faults/chaos/compare.sh`. See the README next to that script for details.

use std::path::PathBuf;
use std::process::ExitCode;

use zk_tests::chaos::compare::campaign::ComparisonCampaign;
use zk_tests::chaos::compare::programs::TestSubject;
use zk_tests::chaos::compare::results::ResultStore;
use zk_tests::chaos::compare::schedule::FaultSchedule;
use zk_tests::program;

#[derive(clap::Args)]
pub struct CompareArgs {
    /// Directory in which results are stored
    #[arg(long, value_name = "DIR")]
    results: PathBuf,
    /// Seed of the first fault schedule
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Number of fault schedules
    #[arg(long, default_value_t = 40, value_parser = clap::value_parser!(u64).range(1..))]
    schedules: u64,
    /// Number of servers (defaults to 3 for odd seeds and 5 for even seeds)
    #[arg(long, value_name = "3|5", value_parser = parse_server_count)]
    servers: Option<usize>,
    /// Number of trials to run in parallel
    #[arg(long, default_value_t = 2)]
    jobs: u32,
    /// Ensembles to run, or `none` to report stored results only
    #[arg(long, default_value = "zookeeper,previous,build", value_parser = parse_subjects)]
    run: SubjectList,
}

#[derive(Clone)]
struct SubjectList(Vec<TestSubject>);

fn parse_subjects(text: &str) -> Result<SubjectList, &'static str> {
    if text == "none" {
        return Ok(SubjectList(Vec::new()));
    }
    let subjects: Option<Vec<_>> = text.split(',').map(TestSubject::named).collect();
    subjects.map(SubjectList).ok_or("expected none, or a subset of zookeeper,previous,build")
}

fn parse_server_count(text: &str) -> Result<usize, &'static str> {
    match text.parse::<usize>() {
        Ok(count @ (3 | 5)) => Ok(count),
        _ => Err("expected 3 or 5"),
    }
}

pub fn main(args: &CompareArgs) -> ExitCode {
    let schedule = |seed: u64| {
        let default_servers = if seed % 2 == 1 { 3 } else { 5 };
        FaultSchedule::new(seed, args.servers.unwrap_or(default_servers))
    };
    let campaign = ComparisonCampaign {
        store: ResultStore::new(&args.results, &program::agent_binary()),
        schedules: (args.seed..args.seed + args.schedules).map(schedule).collect(),
    };
    campaign.run(&args.run.0, args.jobs);
    if campaign.report() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}
