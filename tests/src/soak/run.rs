//! Runs a soak test, which starts servers, samples them under load, and checks for growth.
//!
//! Every call has its own timeout. An overall deadline also ends the run if one of those timeouts
//! does not work.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use super::load::{self, CLIENTS, SoakLoadState};
use super::probe::{self, ProbeLatencies};
use super::sampler::SoakSampler;
use super::tree;
use crate::ensemble::TestEnsemble;
use crate::rng::Rng;
use crate::server::{ServerKind, TestServer};

/// The shortest duration that produces enough samples at one sample per second.
pub const SECONDS_MIN: u64 = 20;

/// The extra time allowed for creating the znodes, receiving the last replies and removing the
/// files.
const OVERHEAD_MAX: Duration = Duration::from_secs(480);

/// The parameters of a soak test.
#[derive(Clone, Debug)]
pub struct SoakOptions {
    /// How long the load lasts.
    pub seconds: u64,
    /// The number of znodes that exist throughout the run.
    pub znodes: usize,
    /// The number of servers.
    pub servers: usize,
    /// The random seed of the clients.
    pub seed: u64,
}

/// Runs a soak test and prints its measurements.
///
/// # Errors
/// Fails if a metric grew or the run could not be completed.
///
/// # Panics
/// Panics with the servers' output if they do not start.
pub fn run(options: &SoakOptions) -> Result<(), String> {
    println!("soak: {options:?}");
    // Take several snapshots even in a one-minute run. A large tree uses the default interval.
    let snapshots = format!("snapCount={}", (options.znodes / 5).clamp(2000, 100_000));
    let members = vec![(ServerKind::Ours, "participant"); options.servers];
    // With the default limit, the history would still be growing at the end of a short run.
    let mut ensemble = TestEnsemble::start(&members, &[&snapshots, "agent.historyMaxMb=64"]);
    ensemble.wait_until("all servers serve", |ensemble| {
        (0..options.servers).all(|index| ensemble.mode(index).is_some())
    });
    set_deadline(&ensemble, Duration::from_secs(options.seconds) + OVERHEAD_MAX);

    let addresses: Vec<SocketAddr> = ensemble.servers.iter().map(TestServer::address).collect();
    let mut rng = Rng::new(options.seed);
    tree::fill(addresses[0], options.znodes, CLIENTS, &mut rng)?;

    let shared = Arc::new(SoakLoadState::default());
    let latencies = Arc::new(ProbeLatencies::default());
    let load_state = Arc::clone(&shared);
    let probe_state = Arc::clone(&shared);
    let probe_address = addresses[0];
    let probe_latencies = Arc::clone(&latencies);
    let znodes = options.znodes;
    let threads = [
        std::thread::spawn(move || load::run(&load_state, &addresses, znodes, rng)),
        std::thread::spawn(move || probe::run(&probe_state, probe_address, &probe_latencies)),
    ];

    let mut sampler = SoakSampler::new(&mut ensemble, &shared, &latencies);
    let sampled = sampler.run(options.seconds);
    shared.stop.store(true, Ordering::Relaxed);
    for thread in threads {
        thread.join().map_err(|_| "a client panicked on a reply that it could not decode")?;
    }

    sampled?;
    let grown = sampler.evaluate()?;
    println!("soak: {} connections lost", shared.lost_connections.load(Ordering::Relaxed));
    if grown.is_empty() { Ok(()) } else { Err(format!("grown:\n  {}", grown.join("\n  "))) }
}

/// Starts a watchdog that kills the servers, removes their files and exits after `limit`.
fn set_deadline(ensemble: &TestEnsemble, limit: Duration) {
    let servers: Vec<(String, PathBuf)> = ensemble
        .servers
        .iter()
        .map(|server| (server.pid().to_string(), server.home().to_owned()))
        .collect();
    std::thread::spawn(move || {
        std::thread::sleep(limit);
        println!("soak: FAILED: the run did not finish within {limit:?}");
        for (pid, home) in servers {
            let _ = Command::new("kill").arg("-KILL").arg(pid).status();
            let _ = std::fs::remove_dir_all(home);
        }
        std::process::exit(1);
    });
}
