//! One run: starts the servers, loads them, samples them from outside, and evaluates.
//!
//! Every call has a time limit of its own. A deadline for the whole program backs them up, so that a
//! run also ends when one of them is faulty.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use super::load::{self, CLIENTS, Shared};
use super::probe::{self, Latencies};
use super::tree;
use super::watch::Watch;
use crate::ensemble::Ensemble;
use crate::rng::Rng;
use crate::server::{Kind, Server};

/// The shortest run that gives enough samples, with one each second.
pub const SECONDS_MIN: u64 = 20;

/// What making the znodes, the last answers and the removal of the files may take beside the run.
const OVERHEAD_MAX: Duration = Duration::from_secs(480);

/// What is run.
#[derive(Clone, Debug)]
pub struct Options {
    /// How long the load lasts.
    pub seconds: u64,
    /// Znodes that are there all the time.
    pub znodes: usize,
    /// The number of servers.
    pub servers: usize,
    /// The random seed of the clients.
    pub seed: u64,
}

/// Runs, and prints what it measures.
///
/// # Errors
/// What grew, or what went wrong.
///
/// # Panics
/// When the servers do not start; with their output.
pub fn run(options: &Options) -> Result<(), String> {
    println!("soak: {options:?}");
    // Several snapshots fall into a run of a minute; a large tree keeps the default.
    let snapshots = format!("snapCount={}", (options.znodes / 5).clamp(2000, 100_000));
    let members = vec![(Kind::Ours, "participant"); options.servers];
    // The default history would still grow at the end of a short run.
    let mut ensemble = Ensemble::start(&members, &[&snapshots, "agent.historyMaxMb=64"]);
    ensemble.wait_until("all servers serve", |ensemble| {
        (0..options.servers).all(|index| ensemble.mode(index).is_some())
    });
    set_deadline(&ensemble, Duration::from_secs(options.seconds) + OVERHEAD_MAX);

    let addresses: Vec<SocketAddr> = ensemble.servers.iter().map(Server::address).collect();
    let mut rng = Rng::new(options.seed);
    tree::fill(addresses[0], options.znodes, CLIENTS, &mut rng)?;

    let shared = Arc::new(Shared::default());
    let latencies = Arc::new(Latencies::default());
    let load_state = Arc::clone(&shared);
    let probe_state = Arc::clone(&shared);
    let probe_address = addresses[0];
    let probe_latencies = Arc::clone(&latencies);
    let znodes = options.znodes;
    let threads = [
        std::thread::spawn(move || load::run(&load_state, &addresses, znodes, rng)),
        std::thread::spawn(move || probe::run(&probe_state, probe_address, &probe_latencies)),
    ];

    let mut sampler = Watch::new(&mut ensemble, &shared, &latencies);
    let sampled = sampler.run(options.seconds);
    shared.stop.store(true, Ordering::Relaxed);
    for thread in threads {
        thread.join().map_err(|_| "a client was given an answer that it cannot read")?;
    }

    sampled?;
    let grown = sampler.evaluate()?;
    println!("soak: {} connections lost", shared.lost.load(Ordering::Relaxed));
    if grown.is_empty() { Ok(()) } else { Err(format!("grown:\n  {}", grown.join("\n  "))) }
}

/// Ends the program, its servers and their files after this time, whatever any thread waits for.
fn set_deadline(ensemble: &Ensemble, limit: Duration) {
    let servers: Vec<(String, PathBuf)> = ensemble
        .servers
        .iter()
        .map(|server| (server.pid().to_string(), server.home().to_owned()))
        .collect();
    std::thread::spawn(move || {
        std::thread::sleep(limit);
        println!("soak: FAILED: it did not end within {limit:?}");
        for (pid, home) in servers {
            let _ = Command::new("kill").arg("-KILL").arg(pid).status();
            let _ = std::fs::remove_dir_all(home);
        }
        std::process::exit(1);
    });
}
