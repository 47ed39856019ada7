//! `zk-test chaos` injects faults into real servers.
//!
//! Start it with `tests/faults/chaos/run.sh`, which creates the namespaces that it needs.

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::{Duration, SystemTime};

use zk_tests::chaos::compare::programs::TestSubject;
use zk_tests::chaos::compare::schedule::FaultSchedule;
use zk_tests::chaos::compare::trial;
use zk_tests::chaos::plain_reads;
use zk_tests::chaos::run::{ChaosOptions, run};

#[derive(clap::Args)]
pub struct ChaosArgs {
    /// Number of servers
    #[arg(long, default_value_t = 3)]
    servers: usize,
    /// Duration of the run
    #[arg(long, default_value_t = 60)]
    seconds: u64,
    /// Random seed (defaults to the current time)
    #[arg(long)]
    seed: Option<u64>,
    /// Run one trial of `zk-test compare` on this ensemble: zookeeper, previous or build
    #[arg(long, requires = "output", value_parser = parse_subject)]
    ensemble: Option<TestSubject>,
    /// Directory for the results of the trial
    #[arg(long, value_name = "DIR")]
    output: Option<PathBuf>,
    /// Check reads without a sync with Porcupine, with this value of agent.linearizableReads
    #[arg(long, value_name = "true|false", conflicts_with = "ensemble")]
    plain_reads: Option<bool>,
}

fn parse_subject(name: &str) -> Result<TestSubject, &'static str> {
    TestSubject::named(name).ok_or("expected zookeeper, previous or build")
}

pub fn main(args: &ChaosArgs) -> ExitCode {
    let now = SystemTime::UNIX_EPOCH.elapsed().expect("the clock should be later than 1970");
    let seed = args.seed.unwrap_or(now.as_secs());
    let options = ChaosOptions {
        seed,
        duration: Duration::from_secs(args.seconds),
        servers: args.servers,
        binary: std::env::var_os("ZK_AGENT_BIN")
            .map(PathBuf::from)
            .expect("ZK_AGENT_BIN is not set; start this test with tests/faults/chaos/run.sh"),
        python: std::env::var_os("KAZOO_VENV").map(|venv| Path::new(&venv).join("bin/python")),
    };

    if let (Some(subject), Some(output)) = (args.ensemble, &args.output) {
        trial::run(&FaultSchedule::new(seed, args.servers), subject, output);
        return ExitCode::SUCCESS;
    }

    if let Some(is_setting_on) = args.plain_reads {
        plain_reads::run(&options, is_setting_on);
        return ExitCode::SUCCESS;
    }

    // A failed check panics. Catch the panic to print the options that reproduce the run.
    match std::panic::catch_unwind(|| run(&options)) {
        Ok(summary) => println!("chaos: {summary:?}"),
        Err(_) => {
            println!("chaos: FAILED with --seed {seed} --servers {}", options.servers);
            return ExitCode::FAILURE;
        }
    }
    ExitCode::SUCCESS
}
