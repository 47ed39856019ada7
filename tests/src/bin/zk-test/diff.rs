//! `zk-test diff` runs the differential test from the command line.
//!
//! To reproduce a difference, pass the seed and the mode from its transcript. The exit code is 0 if
//! the servers agree, 1 if they differ, and 2 for a usage error.

use std::process::ExitCode;
use std::time::{Instant, UNIX_EPOCH};

use zk_tests::diff::plan::EpisodeMode;
use zk_tests::diff::run::{DiffSetup, PIPELINE, QUOTA, run};
use zk_tests::server::ServerKind;
use zk_tests::tools::ZooKeeperRelease;

#[derive(clap::Args)]
pub struct DiffArgs {
    /// Random seed (defaults to the current time)
    #[arg(long)]
    seed: Option<u64>,
    /// Number of requests to send
    #[arg(long, default_value_t = 100_000)]
    requests: u64,
    /// Restart both servers with an empty database after this many requests
    #[arg(long, value_name = "N")]
    episode: Option<u64>,
    /// Use this mode for every episode: pipeline or quota
    #[arg(long, value_parser = parse_mode)]
    mode: Option<EpisodeMode>,
    /// Stop after finding this many kinds of differences
    #[arg(long, value_name = "N")]
    kinds: Option<usize>,
    /// Server whose replies are considered correct: ours, apache, apache39 or apache38
    #[arg(long, value_name = "KIND", value_parser = parse_server_kind)]
    reference: Option<ServerKind>,
    /// Server under test: ours, apache, apache39 or apache38
    #[arg(long, value_name = "KIND", value_parser = parse_server_kind)]
    subject: Option<ServerKind>,
    /// Print the number of replies for each operation and error code
    #[arg(long)]
    coverage: bool,
}

fn parse_server_kind(name: &str) -> Result<ServerKind, &'static str> {
    match name {
        "ours" => Ok(ServerKind::Ours),
        "apache" => Ok(ServerKind::Apache(ZooKeeperRelease::Current)),
        "apache39" => Ok(ServerKind::Apache(ZooKeeperRelease::LATEST_39)),
        "apache38" => Ok(ServerKind::Apache(ZooKeeperRelease::LATEST_38)),
        _ => Err("expected ours, apache, apache39 or apache38"),
    }
}

fn parse_mode(name: &str) -> Result<EpisodeMode, &'static str> {
    match name {
        "pipeline" => Ok(PIPELINE),
        "quota" => Ok(QUOTA),
        _ => Err("expected pipeline or quota"),
    }
}

pub fn main(args: &DiffArgs) -> ExitCode {
    let now_ms = UNIX_EPOCH.elapsed().map_or(1, |elapsed| elapsed.as_millis() as u64);
    let defaults = DiffSetup::new(args.seed.unwrap_or(now_ms), args.requests);
    let setup = DiffSetup {
        reference: args.reference.unwrap_or(defaults.reference),
        subject: args.subject.unwrap_or(defaults.subject),
        kinds_max: args.kinds.unwrap_or(defaults.kinds_max),
        mode: args.mode,
        episode: args.episode.unwrap_or(defaults.episode),
        ..defaults
    };

    println!("seed {} requests {}", setup.seed, setup.requests);
    let started = Instant::now();
    let outcome = run(&setup);

    for (kind, (count, transcript)) in &outcome.differences {
        println!("--- {kind} ({count} times)\n{transcript}");
    }
    if args.coverage {
        for (key, count) in &outcome.coverage {
            println!("{count:8} {key}");
        }
    }
    println!(
        "{} requests, {} lines compared, {} kinds of differences, {:.1} s",
        outcome.requests,
        outcome.lines,
        outcome.differences.len(),
        started.elapsed().as_secs_f64()
    );
    if outcome.differences.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}
