//! zk-test many-sessions: measures what many sessions cost three servers of `$ZK_AGENT_BIN` when their leader is
//! killed and all clients return. Ends with 1 when a session, an ephemeral or a watch is lost.
//!
//! The times are a measurement to look at, not a test: they hold for the machine and the build.

use std::process::ExitCode;
use std::time::Duration;

use crate::bench::many_sessions::{self, Plan, Report};

const USAGE: &str = "usage: zk-test many-sessions [OPTION]...
  --sessions N      the size of the load; 100000 by default
  --timeout-ms MS   the timeout of its sessions; 30000 by default
  --nice            run the load at the lowest priority, so that the probe measures the servers
  --vanish          at the end let the sessions expire, instead of closing them
  --per-process N   the most connections in one process; by default what open files allow
  --rest-ms MS      idle time before the last reading of memory; 5000 by default";

fn plan(arguments: &[String]) -> Option<Plan> {
    let mut plan = Plan {
        program: std::env::current_exe().ok()?,
        sessions: 100_000,
        timeout_ms: 30_000,
        per_process: None,
        nice: false,
        vanishes: false,
        rest: Duration::from_secs(5),
    };
    let mut arguments = arguments.iter();
    while let Some(name) = arguments.next() {
        let mut number = || arguments.next()?.parse::<i32>().ok().filter(|number| *number > 0);
        match name.as_str() {
            "--sessions" => plan.sessions = number()? as usize,
            "--timeout-ms" => plan.timeout_ms = number()?,
            "--nice" => plan.nice = true,
            "--vanish" => plan.vanishes = true,
            "--per-process" => plan.per_process = Some(number()? as usize),
            "--rest-ms" => plan.rest = Duration::from_millis(number()? as u64),
            _ => return None,
        }
    }
    Some(plan)
}

fn latencies(ascending: &[Duration]) -> String {
    let Some(last) = ascending.len().checked_sub(1) else { return "none".to_owned() };
    format!("p99 {:.1?}, worst {:.1?}", ascending[last * 99 / 100], ascending[last])
}

fn print(plan: &Plan, report: &Report) {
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
    for it in &report.stretches {
        println!(
            "{}: all done in {:.2?}, busiest loop {:.2?} of CPU; probe's reads {}; writes {}",
            it.name,
            it.time.end - it.time.start,
            it.loop_cpu,
            latencies(&it.reads),
            latencies(&it.writes)
        );
    }
    for it in &report.memory {
        let [before, peak, after] = [it.before, it.peak, it.after].map(|bytes| bytes as f64 / 1e6);
        let id = it.server;
        println!(
            "server {id}: resident {before:.1} MB before, {peak:.1} at most, {after:.1} after"
        );
    }
}

pub fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(2).collect();
    if arguments.first().is_some_and(|first| first == "--worker") {
        many_sessions::worker::run(&arguments[1..]);
        return ExitCode::SUCCESS;
    }
    let Some(plan) = plan(&arguments) else {
        eprintln!("{USAGE}");
        return ExitCode::from(2);
    };
    let report = many_sessions::run(&plan);
    print(&plan, &report);
    ExitCode::from(u8::from(report.lost != [0; 3]))
}
