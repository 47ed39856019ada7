//! Implements `zk-test many-sessions`, which measures the cost of reconnecting many sessions after
//! the leader of three `$ZK_AGENT_BIN` servers is killed. The command exits with code 1 if a
//! session, an ephemeral znode or a watch is lost.
//!
//! The times are reported but not checked, because they depend on the machine and the build.

use std::num::NonZeroUsize;
use std::process::ExitCode;
use std::time::Duration;

use crate::bench::many_sessions::{self, ManySessionsPlan, ManySessionsReport};

#[derive(clap::Args)]
pub struct ManySessionsArgs {
    /// Number of sessions
    #[arg(long, default_value = "100000")]
    sessions: NonZeroUsize,
    /// Session timeout
    #[arg(long, default_value_t = 30_000, value_parser = clap::value_parser!(i32).range(1..))]
    timeout_ms: i32,
    /// Run the load at the lowest priority, so that the probe measures only the servers
    #[arg(long)]
    nice: bool,
    /// Let the sessions expire at the end instead of closing them
    #[arg(long)]
    vanish: bool,
    /// Maximum number of connections per process (derived from the open file limit by default)
    #[arg(long, value_name = "N")]
    per_process: Option<NonZeroUsize>,
    /// Idle time before the final memory measurement
    #[arg(long, default_value_t = 5_000)]
    rest_ms: u64,
    /// Run as a worker process with these arguments
    #[arg(long, hide = true, num_args = 1.., allow_hyphen_values = true)]
    worker: Vec<String>,
}

fn latencies(ascending: &[Duration]) -> String {
    let Some(last) = ascending.len().checked_sub(1) else { return "none".to_owned() };
    format!("p99 {:.1?}, worst {:.1?}", ascending[last * 99 / 100], ascending[last])
}

fn print(plan: &ManySessionsPlan, report: &ManySessionsReport) {
    println!("{} sessions in {} processes, on 3 voters", plan.sessions, report.processes);
    if report.observers > 0 {
        let observers = report.observers;
        println!("and {observers} observers, because two voters cannot hold so many connections");
    }
    let [sessions, ephemerals, watches] = report.lost;
    println!("lost: {sessions} sessions, {ephemerals} ephemerals, {watches} watches");
    if let Some(outage) = report.outage {
        println!("leader killed to the probe's next write, which no row counts: {outage:.1?}");
    }
    for phase in &report.phases {
        println!(
            "{}: all done in {:.2?}, busiest loop {:.2?} of CPU; probe's reads {}; writes {}",
            phase.name,
            phase.time.end - phase.time.start,
            phase.loop_cpu,
            latencies(&phase.reads),
            latencies(&phase.writes)
        );
    }
    for memory in &report.memory {
        let [before, peak, after] =
            [memory.before, memory.peak, memory.after].map(|bytes| bytes as f64 / 1e6);
        let id = memory.server;
        println!(
            "server {id}: resident {before:.1} MB before, {peak:.1} at most, {after:.1} after"
        );
    }
}

pub fn main(args: &ManySessionsArgs) -> ExitCode {
    if !args.worker.is_empty() {
        many_sessions::worker::run(&args.worker);
        return ExitCode::SUCCESS;
    }

    let plan = ManySessionsPlan {
        program: std::env::current_exe().expect("cannot locate the running executable"),
        sessions: args.sessions.get(),
        timeout_ms: args.timeout_ms,
        per_process: args.per_process.map(NonZeroUsize::get),
        nice: args.nice,
        vanishes: args.vanish,
        rest: Duration::from_millis(args.rest_ms),
    };
    let report = many_sessions::run(&plan);
    print(&plan, &report);
    if report.lost == [0; 3] { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}
