//! `zk-test sim` runs the ensemble simulator on a range of seeds.
//!
//! The same seed always produces the same run. The final report shows the simulated time, the speed
//! of the simulation, and how often each fault was injected.

use std::process::ExitCode;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use zk_tests::history::CheckSummary;
use zk_tests::sim::trial::{self, TrialOutcome};
use zk_tests::sim::{EventCounts, HOLD_EVENTS, SimFault, SimPlan};

#[derive(clap::Args)]
pub struct SimArgs {
    /// Print every event
    #[arg(short = 'v')]
    verbose: bool,
    /// Number of threads
    #[arg(short = 'j', default_value_t = 1)]
    threads: usize,
    /// Enable a planted bug and stop at the first seed that exposes it (needs the `bugs` feature)
    #[arg(long, value_name = "NAME")]
    bug: Option<String>,
    /// Like --bug, but for each planted bug in turn
    #[arg(long = "bugs")]
    all_bugs: bool,
    /// Use ClickHouse Keeper's operations in every run
    #[arg(long)]
    keeper: bool,
    /// First seed
    seed: u64,
    /// Number of consecutive seeds to run
    #[arg(default_value_t = 1)]
    count: u64,
}

impl SimArgs {
    fn plan(&self, seed: u64) -> SimPlan {
        if self.keeper { SimPlan::keeper_clients(seed) } else { SimPlan::from_seed(seed) }
    }
}

/// The results of all seeds.
#[derive(Default)]
struct SimulationReport {
    simulated_ms: i64,
    steps: u64,
    failed: u64,
    /// The sum over all seeds, so that the order in which threads finish does not matter.
    fingerprint: u64,
    summary: CheckSummary,
    counts: EventCounts,
}

impl SimulationReport {
    fn add(&mut self, seed: u64, outcome: &TrialOutcome, print_trace: bool) {
        self.simulated_ms += outcome.simulated_ms;
        self.steps += outcome.steps;
        self.fingerprint = self.fingerprint.wrapping_add(outcome.fingerprint.0);
        self.counts.add(&outcome.counts);
        match &outcome.result {
            Ok(summary) => self.summary += *summary,
            Err(failure) => {
                self.failed += 1;
                if print_trace {
                    for line in &failure.trace {
                        println!("  {line}");
                    }
                }
                println!("seed {seed} fails: {}", failure.text);
            }
        }
    }

    fn print(&self, count: u64, real_s: f64) {
        let simulated_s = self.simulated_ms as f64 / 1e3;
        let totals = &self.summary;
        println!(
            "{count} seeds, {} failed, {simulated_s:.0} s simulated, {} steps, \
             {:.0} times real time",
            self.failed,
            self.steps,
            simulated_s / real_s
        );
        println!(
            "clients: {} calls ({} unknown), {} reads and {} watch events held against {} txns",
            totals.calls, totals.unknown, totals.reads, totals.watches, totals.txns
        );
        println!(
            "search: {} operations of some of the runs have an order that fits, {} znodes given up",
            totals.searched, totals.undecided
        );
        let faults: Vec<String> =
            self.counts.0.iter().map(|(kind, count)| format!("{kind} {count}")).collect();
        println!("faults: {}", faults.join(", "));
        println!("fingerprint of all effects: {:016x}", self.fingerprint);
    }
}

fn run(args: &SimArgs) -> bool {
    let started = Instant::now();
    let next_seed = AtomicU64::new(args.seed);
    let end = args.seed + args.count;
    let report = Mutex::new(SimulationReport::default());
    std::thread::scope(|scope| {
        for _ in 0..args.threads.max(1) {
            scope.spawn(|| {
                loop {
                    let seed = next_seed.fetch_add(1, Ordering::Relaxed);
                    if seed >= end {
                        break;
                    }
                    let outcome = trial::run_plan(args.plan(seed), seed, args.verbose);
                    let mut report = report.lock().expect("each trial catches its own panics");
                    report.add(seed, &outcome, args.count == 1);
                }
            });
        }
    });

    let report = report.into_inner().expect("each trial catches its own panics");
    report.print(args.count, started.elapsed().as_secs_f64());

    let missing: Vec<&str> = SimFault::ALL
        .iter()
        .map(|fault| fault.name())
        .chain(HOLD_EVENTS)
        .filter(|name| !report.counts.0.contains_key(name))
        .collect();
    // Only long searches must cover every fault: about 1% of searches with 1,000 seeds miss the
    // rarest one.
    if args.count >= 3_000 && !args.keeper && !missing.is_empty() {
        println!("these faults were never injected: {missing:?}");
        return false;
    }
    report.failed == 0
}

#[cfg(feature = "bugs")]
fn find_planted_bugs(args: &SimArgs) -> Result<bool, String> {
    use zk_core::bugs::{ALL, named};
    let selected = match &args.bug {
        Some(name) => vec![named(name).ok_or_else(|| format!("unknown planted bug {name}"))?],
        None => ALL.iter().map(|(bug, ..)| *bug).collect(),
    };
    let mut all_found = true;
    for (bug, name, text) in ALL.iter().filter(|(bug, ..)| selected.contains(bug)) {
        let seeds = args.seed..args.seed + args.count;
        let first_failure = seeds.clone().find_map(|seed| {
            let plan = args.plan(seed);
            let failure = trial::run_with(*bug, plan, seed, args.verbose).result.err()?;
            Some((seed, failure))
        });
        all_found &= first_failure.is_some();
        match first_failure {
            Some((seed, failure)) => {
                println!("{name}\t{seed}\t{}\t{text}", failure.invariant);
                if args.bug.is_some() {
                    for line in &failure.trace {
                        println!("  {line}");
                    }
                    println!("{}", failure.text);
                }
            }
            None => println!("{name}\tnot found in {seeds:?}\t\t{text}"),
        }
    }
    Ok(all_found)
}

#[cfg(not(feature = "bugs"))]
fn find_planted_bugs(_: &SimArgs) -> Result<bool, String> {
    Err("this build has no planted bugs; rebuild with --features bugs".to_owned())
}

pub fn main(args: &SimArgs) -> ExitCode {
    // Silence the panic hook, because the report already includes each panic message.
    std::panic::set_hook(Box::new(|_| {}));

    let passed = if args.bug.is_some() || args.all_bugs {
        find_planted_bugs(args).unwrap_or_else(|error| {
            eprintln!("zk-test sim: {error}");
            false
        })
    } else {
        run(args)
    };
    if passed { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}
