//! Runs a chaos test, which injects faults under load and checks that writes resume after each
//! repair.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use super::cluster::ChaosCluster;
use super::net::BlockMode;
use super::recipes::KazooRecipes;
use super::settings::DrawnSettings;
use crate::ensemble::load::{self, RecordedWorkload, ServerAccess, WorkloadPlan};
use crate::ensemble::{committed_log, compare};
use crate::history::{
    CheckSummary, CheckedGuarantees, RecordedEvent, global_sessions, remove_local_closes,
};
use crate::rng::Rng;
use crate::scratch::ScratchDir;
use crate::wait;

/// How much earlier than its timeout a session may expire. A server reports client activity to the
/// leader twice per tick, and may fail before it does so.
const EXPIRY_SLACK_MS: i64 = 3_000;

/// A kind of fault to inject.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum ChaosFault {
    KillLeader,
    KillSome,
    KillAll,
    RestartLeader,
    RestartSome,
    Pause,
    PauseLeader,
    Isolate,
    IsolateLeader,
    Split,
    OneWay,
    Bridge,
    Links,
    Reset,
    Clients,
    Delay,
    Truncate,
    Garbage,
    FullDisk,
    PowerCut,
    PowerCutAll,
    /// Replaces both kinds of power cut if the servers run with `forceSync=no`.
    UnsyncedPowerCut,
    Wipe,
}

impl ChaosFault {
    /// Returns whether a server loses acknowledged writes. No other fault may occur then, because
    /// that server needs a working quorum to get its data back.
    fn loses_data(self) -> bool {
        matches!(self, ChaosFault::UnsyncedPowerCut | ChaosFault::Wipe)
    }
}

const FAULTS: [(u32, ChaosFault); 22] = [
    (3, ChaosFault::KillLeader),
    (3, ChaosFault::KillSome),
    (1, ChaosFault::KillAll),
    (3, ChaosFault::RestartLeader),
    (4, ChaosFault::RestartSome),
    (2, ChaosFault::Pause),
    (2, ChaosFault::PauseLeader),
    (2, ChaosFault::Isolate),
    (3, ChaosFault::IsolateLeader),
    (2, ChaosFault::Split),
    (3, ChaosFault::OneWay),
    (2, ChaosFault::Bridge),
    (2, ChaosFault::Links),
    (2, ChaosFault::Reset),
    (1, ChaosFault::Clients),
    (2, ChaosFault::Delay),
    (3, ChaosFault::Truncate),
    (3, ChaosFault::Garbage),
    (2, ChaosFault::FullDisk),
    (3, ChaosFault::PowerCut),
    (1, ChaosFault::PowerCutAll),
    (1, ChaosFault::Wipe),
];

/// The parameters of a chaos run.
#[derive(Clone, Debug)]
pub struct ChaosOptions {
    /// The seed that determines the settings, the faults, their targets and their durations.
    pub seed: u64,
    /// How long to keep injecting faults.
    pub duration: Duration,
    pub servers: usize,
    /// The server executable.
    pub binary: PathBuf,
    /// A Python interpreter with kazoo installed. Without one, kazoo's recipes are skipped.
    pub python: Option<PathBuf>,
}

struct ChaosRun {
    cluster: ChaosCluster,
    load: RecordedWorkload,
    recipes: Option<KazooRecipes>,
    rng: Rng,
    counts: BTreeMap<ChaosFault, u32>,
    slowest_recovery: (Duration, Vec<ChaosFault>),
}

/// Runs a chaos test and returns a summary of the checks.
///
/// # Panics
/// Panics if a check fails. The seed is printed when the run starts.
pub fn run(options: &ChaosOptions) -> CheckSummary {
    println!("chaos: seed {} with {} servers", options.seed, options.servers);
    let home = ScratchDir::new("chaos");
    let seed = options.seed;
    let count = options.servers;
    let settings = DrawnSettings::new(seed);
    let binary = options.binary.clone();
    let mut cluster =
        ChaosCluster::start(home.path(), count, settings, seed, binary, options.duration);
    cluster.wait_serving();

    let addresses: Vec<_> =
        cluster.numbers().map(|number| cluster.node(number).address()).collect();
    let recipes = options.python.as_deref();
    let recipes = recipes.map(|python| {
        KazooRecipes::start(
            python,
            home.path(),
            &addresses,
            seed,
            cluster.settings.request_bytes_max(),
        )
    });
    let addresses = addresses.into_iter().map(|address| (address, ServerAccess::All)).collect();
    let create2_in_multi = true;
    let plan = WorkloadPlan { readers: 5, writers: 2, timeout_ms: 8_000, seed, create2_in_multi };
    let load = RecordedWorkload::start(addresses, plan);

    let rng = Rng::new(seed);
    let counts = BTreeMap::new();
    let slowest_recovery = (Duration::ZERO, Vec::new());
    let mut run = ChaosRun { cluster, load, recipes, rng, counts, slowest_recovery };
    let end = Instant::now() + options.duration;
    while Instant::now() < end {
        run.run_round();
    }
    run.finish()
}

impl ChaosRun {
    /// Injects up to three faults, repairs them, and waits for writes to resume.
    fn run_round(&mut self) {
        let mut faults: Vec<ChaosFault> = Vec::new();
        for _ in 0..*self.rng.weighted(&[(5, 1), (2, 2), (1, 3)]) {
            let fault = match *self.rng.weighted(&FAULTS) {
                ChaosFault::PowerCut | ChaosFault::PowerCutAll
                    if !self.cluster.settings.syncs() =>
                {
                    ChaosFault::UnsyncedPowerCut
                }
                fault => fault,
            };
            if faults.first().is_some_and(|first| first.loses_data() || fault.loses_data()) {
                continue;
            }
            faults.push(fault);
            *self.counts.entry(fault).or_default() += 1;
            self.inject(fault);
            self.wait_up_to_ms(600);
        }

        self.wait_up_to_ms(3_000);
        self.cluster.assert_alive();
        if let Some(recipes) = &mut self.recipes {
            recipes.assert_alive();
        }

        self.cluster.heal();
        let healed = Instant::now();
        if !self.load.wait_for_writes(10, || self.cluster.save_logs_if_due()) {
            panic!("no progress after {faults:?}\n{}", self.cluster.output());
        }
        if healed.elapsed() > self.slowest_recovery.0 {
            self.slowest_recovery = (healed.elapsed(), faults);
        }
        if self.rng.one_in(4) {
            self.cluster.wait_serving();
        }
    }

    fn wait_up_to_ms(&mut self, max_ms: usize) {
        let end = Instant::now() + Duration::from_millis(self.rng.below(max_ms) as u64);
        loop {
            self.cluster.save_logs_if_due();
            let remaining = end.saturating_duration_since(Instant::now());
            if remaining.is_zero() {
                return;
            }
            std::thread::sleep(remaining.min(Duration::from_millis(50)));
        }
    }

    fn random_server(&mut self) -> usize {
        1 + self.rng.below(self.cluster.count())
    }

    fn leader(&mut self) -> usize {
        let random_server = self.random_server();
        self.cluster.leader().unwrap_or(random_server)
    }

    /// Returns a random, nonempty subset of the servers.
    fn random_servers(&mut self) -> Vec<usize> {
        let mut chosen: Vec<usize> = self.cluster.numbers().collect();
        chosen.retain(|_| self.rng.one_in(2));
        if chosen.is_empty() { vec![self.random_server()] } else { chosen }
    }

    fn inject(&mut self, fault: ChaosFault) {
        match fault {
            ChaosFault::KillLeader => self.kill_leader(),
            ChaosFault::KillSome => {
                for number in self.random_servers() {
                    self.cluster.node(number).kill();
                }
            }
            ChaosFault::KillAll => {
                for number in self.cluster.numbers() {
                    self.cluster.node(number).kill();
                }
            }
            ChaosFault::RestartLeader => {
                let leader = self.leader();
                self.cluster.restart(leader);
            }
            ChaosFault::RestartSome => {
                for number in self.random_servers() {
                    self.cluster.restart(number);
                }
            }
            ChaosFault::Pause => {
                let number = self.random_server();
                self.cluster.node(number).signal("STOP");
            }
            ChaosFault::PauseLeader => {
                let leader = self.leader();
                self.cluster.node(leader).signal("STOP");
            }
            ChaosFault::Delay | ChaosFault::Truncate | ChaosFault::Garbage => {
                self.inject_proxy_fault(fault)
            }
            ChaosFault::FullDisk => {
                let number = self.random_server();
                self.cluster.node(number).disk.fill();
            }
            ChaosFault::PowerCut => {
                let number = self.random_server();
                self.cut_power(&[number]);
            }
            ChaosFault::PowerCutAll => {
                let all: Vec<usize> = self.cluster.numbers().collect();
                self.cut_power(&all);
            }
            ChaosFault::UnsyncedPowerCut => self.cut_unsynced_power(),
            ChaosFault::Wipe => self.wipe(),
            _ => self.partition(fault),
        }
    }

    fn kill_leader(&mut self) {
        let leader = self.leader();
        self.cluster.node(leader).kill();
    }

    /// Cuts the power to the servers' disks, and kills their processes shortly afterward.
    fn cut_power(&mut self, numbers: &[usize]) {
        for &number in numbers {
            self.cluster.node(number).disk.cut_power();
        }
        self.wait_up_to_ms(50);
        for number in numbers {
            self.cluster.node(*number).kill();
            self.cluster.node(*number).disk.power_on();
        }
    }

    /// Cuts one server's power, and starts it once the others have committed writes without it.
    fn cut_unsynced_power(&mut self) {
        self.cluster.wait_serving();
        let number = self.random_server();
        self.cut_power(&[number]);
        let has_progress = self.load.wait_for_writes(100, || self.cluster.save_logs_if_due());
        assert!(has_progress, "no progress without server {number}\n{}", self.cluster.output());
        self.cluster.revive(number);
        self.cluster.wait_serving();
    }

    /// Wipes one server's disk once all servers are healthy and have its data.
    fn wipe(&mut self) {
        self.cluster.heal();
        self.cluster.wait_serving();
        let number = self.random_server();
        self.cluster.node(number).kill();
        self.cluster.save_log(number);
        self.cluster.node(number).wipe();
        self.cluster.revive(number);
    }

    fn inject_proxy_fault(&mut self, fault: ChaosFault) {
        for (from, to) in self.cluster.net.pairs() {
            if self.rng.one_in(2) {
                continue;
            }
            let faults = self.cluster.net.faults(from, to);
            match fault {
                ChaosFault::Delay => {
                    let max_ms = *self.rng.weighted(&[(2, 5), (2, 50), (1, 400)]);
                    faults.delay_ms.store(max_ms, Ordering::Relaxed);
                }
                ChaosFault::Truncate => {
                    let bytes = 1 + self.rng.below(20_000) as i64;
                    faults.close_after_bytes.store(bytes, Ordering::Relaxed);
                }
                _ => faults.garbage.store(true, Ordering::Relaxed),
            }
        }
    }

    fn partition(&mut self, fault: ChaosFault) {
        let mode = if fault == ChaosFault::Reset { BlockMode::Reset } else { BlockMode::Drop };
        let leader = self.leader();
        let random_server = self.random_server();
        let sides = self.random_servers();
        for (a, b) in self.cluster.net.pairs().into_iter().filter(|(a, b)| a < b) {
            let apart = sides.contains(&a) != sides.contains(&b);
            let net = &self.cluster.net;
            match fault {
                ChaosFault::Isolate if a == random_server || b == random_server => {
                    net.partition(a, b, mode)
                }
                ChaosFault::IsolateLeader if a == leader || b == leader => {
                    net.partition(a, b, mode)
                }
                ChaosFault::Split | ChaosFault::Reset if apart => net.partition(a, b, mode),
                // One server stays connected to both sides of the partition.
                ChaosFault::Bridge if apart && a != random_server && b != random_server => {
                    net.partition(a, b, mode)
                }
                ChaosFault::OneWay if apart && sides.contains(&a) => net.block(a, b, mode),
                ChaosFault::OneWay if apart => net.block(b, a, mode),
                ChaosFault::Links if self.rng.one_in(3) => net.partition(a, b, mode),
                _ => {}
            }
        }
        if fault == ChaosFault::Clients {
            let mode = if self.rng.one_in(2) { BlockMode::Drop } else { BlockMode::Reset };
            for &number in &sides {
                self.cluster.net.block_clients(number, mode);
            }
        }
    }

    fn finish(mut self) -> CheckSummary {
        self.cluster.heal();
        self.cluster.wait_serving();
        let addresses: Vec<_> =
            self.cluster.numbers().map(|number| self.cluster.node(number).address()).collect();
        let kazoo_sessions = self.recipes.take().map_or_else(BTreeSet::new, KazooRecipes::finish);
        self.load.settle(&addresses);

        let pairs = self.cluster.net.pairs();
        let damaged = |(from, to): &(usize, usize)| {
            self.cluster.net.faults(*from, *to).injected_count.load(Ordering::Relaxed)
        };
        let damaged: u64 = pairs.iter().map(damaged).sum();
        println!("chaos: {:?}, {damaged} connections cut or fed by the proxy", self.counts);
        println!("chaos: slowest to go on: {:?}", self.slowest_recovery);
        let adopted = self.cluster.sum_after("start: adopted connections=");
        let released = self.cluster.sum_after("clients: released count=");
        println!(
            "chaos: {adopted} connections were handed over, and {released} released from a hold"
        );
        let restarts = self.counts.get(&ChaosFault::RestartSome).copied().unwrap_or(0);
        assert!(adopted > 0 || restarts < 10, "no connection was kept in {restarts} restarts");

        let mut entries = self.load.finish();
        let promises = CheckedGuarantees {
            linearizable_sync: true,
            linearizable_reads: self.cluster.settings.has_linearizable_reads(),
            session_order: false,
            expiry_slack_ms: Some(EXPIRY_SLACK_MS),
        };
        let mut log = check_full_restart(&mut self.cluster, &addresses);
        for address in addresses {
            self.cluster.settings.check_effects(address);
        }
        if self.cluster.settings.has_local_sessions() {
            let global = global_sessions(&committed_log::committed(&log));
            remove_local_closes(&mut entries, &global);
            // Every other server reports a local session as expired.
            entries.retain(|entry| match entry.event {
                RecordedEvent::Expired { session } => global.contains(&session),
                _ => true,
            });
        }
        // Ignore the transactions of kazoo's clients, which use a separate part of the tree.
        log.retain(|_, txn| !kazoo_sessions.contains(&committed_log::session(txn)));
        load::verify(entries, &log, &promises)
    }
}

/// Stops all servers, and checks that they return with the same tree. Returns the transactions that
/// were committed before the stop.
fn check_full_restart(
    cluster: &mut ChaosCluster,
    addresses: &[SocketAddr],
) -> committed_log::TxnMap {
    let before = wait::value("the ephemeral znodes of the stopped clients expire", || {
        cluster.save_logs_if_due();
        let tree = compare::read_tree(addresses[0]).ok()?;
        tree.values().all(|(_, stat, _)| stat.ephemeral_owner == 0).then_some(tree)
    });
    let log = cluster.stop();
    cluster.heal();
    cluster.wait_serving();
    for address in addresses {
        let after = compare::read_tree(*address);
        assert!(after.as_ref() == Ok(&before), "the restart changed the tree of {address}");
    }
    log
}
