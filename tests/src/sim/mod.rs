//! A deterministic, single-threaded simulation of an ensemble with its disks, network and clients.
//!
//! The simulator runs the server's real `Replica` and wire formats, and injects random faults. It
//! checks the [`invariants`] after every step, and compares the clients' replies with the committed
//! log at the end. It uses no real clocks, threads or files, so a seed always produces the same
//! run.

pub mod key_use;
pub mod plan;
mod fingerprint;
mod requests;
mod mirror;
pub mod recorder;
mod workload;
mod keeper_client;
pub mod client;
pub mod disk;
mod net;
pub mod invariants;
mod planted;
mod connections;
mod holds;
mod leases;
mod restarts;
mod peer_links;
mod snapshots;
mod released_trees;
mod passwords;
mod host;
mod client_driver;
mod faults;
mod disk_faults;
mod tls;
mod operator;
pub mod client_history;
mod reaping;
mod at_rest;
mod run;
pub mod script;
mod session_moves;
mod joiners;
mod stalls;
pub mod peer_harness;
mod repairs;
mod key_changes;
pub mod scenarios;
pub mod trial;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use zk_core::config::EmptyDiskPolicy;
use zk_core::{
    Config, Effects, EnsembleConfig, EnsembleMembership, LocalSessionMode, Now, Replica,
};
use zk_wire::Zxid;

use crate::rng::Rng;
use client::{ClientWorkload, ReconnectStyle, SimClient};
use disk::SimDisk;
pub use fingerprint::EffectFingerprint;
pub use holds::HOLD_EVENTS;
use invariants::{InvariantMonitor, InvariantViolation};
use net::{SimEndpoint, SimNetwork, SimPacket};
pub use operator::CopyKind;
pub use plan::{OperatorActivity, SimFault, SimPlan};
use recorder::HistoryRecorder;

/// The number of recent trace lines to keep.
const TRACE_LINES: usize = 400;

/// The longest session timeout that servers grant, in ms.
const SESSION_MS_MAX: i32 = 20_000;

/// The number of times that each fault or notable event occurred, by name.
#[derive(Clone, Debug, Default)]
pub struct EventCounts(pub BTreeMap<&'static str, u64>);

impl EventCounts {
    fn count(&mut self, kind: &'static str) {
        self.count_more(kind, 1);
    }

    fn count_more(&mut self, kind: &'static str, by: u64) {
        *self.0.entry(kind).or_default() += by;
    }

    /// Adds the counts from another run.
    pub fn add(&mut self, other: &EventCounts) {
        for (kind, count) in &other.0 {
            *self.0.entry(kind).or_default() += count;
        }
    }
}

struct SimServer {
    config: Config,
    replica: Option<Replica>,
    disk: SimDisk,
    /// The snapshot schedule of the running process, if the plan uses one.
    snapshots: Option<snapshots::ScheduledSnapshots>,
    serving: bool,
    conns: BTreeMap<u32, usize>,
    next_conn: u32,
    traffic: connections::ConnectionObserver,
    /// The time until which the process is suspended.
    paused_until_ms: i64,
    /// Packets that arrived during the pause.
    queued_packets: VecDeque<(SimEndpoint, SimPacket)>,
    /// Transactions that a planted bug keeps out of the log.
    withheld: Vec<(Zxid, Vec<u8>)>,
    restart_at_ms: Option<i64>,
    /// The graceful restart in progress, from the stop signal until the next startup.
    restart: Option<restarts::GracefulRestart>,
    started_ms: i64,
    boots: u64,
    /// The offset of the server's wall clock from the simulated time.
    wall_ms: i64,
    /// The time at which the replica needs its next tick.
    due_ms: i64,
    /// The number of effects that remain before an injected crash.
    effects_until_crash: Option<usize>,
    disk_full_until_ms: i64,
    disk_slow_until_ms: i64,
    /// The time until which the disk hangs, or 0 if it is working.
    disk_hangs_until_ms: i64,
    /// The name in the wrong certificate that the server presents, and the time when that fault
    /// ends.
    wrong_certificate: Option<(String, i64)>,
    /// Whether the server starts without its `server.N` lines.
    is_standalone: bool,
}

impl SimServer {
    fn member(&mut self) -> &mut EnsembleConfig {
        self.config.ensemble.as_mut().expect("the server is in an ensemble")
    }
}

/// The complete state of a simulation.
pub struct SimWorld {
    plan: SimPlan,
    seed: u64,
    now_ms: i64,
    rng: Rng,
    servers: Vec<SimServer>,
    clients: Vec<SimClient>,
    net: SimNetwork,
    /// The (client, server) pairs that are partitioned from each other.
    client_partitions: BTreeSet<(usize, usize)>,
    /// The endpoints whose peer presented a wrong certificate, with the name in that certificate.
    untrusted_peers: BTreeMap<SimEndpoint, String>,
    /// The endpoints that have been sent a probe.
    probed_ends: BTreeSet<SimEndpoint>,
    effects: Effects,
    pub monitor: InvariantMonitor,
    /// The recorded client requests and replies.
    pub record: HistoryRecorder,
    operator: operator::SimOperator,
    holds: holds::HoldObserver,
    sessions: leases::SessionObserver,
    passwords: passwords::PasswordObserver,
    next_fault_ms: i64,
    faults_end_ms: i64,
    /// Whether the fault phase is over.
    healed: bool,
    /// The time since which all servers have been serving after the fault phase.
    healthy_since_ms: Option<i64>,
    /// Servers that a rolling restart has yet to restart.
    rolling: VecDeque<usize>,
    /// The time of the last step of the rolling restart.
    rolls_at_ms: i64,
    /// The most recent trace lines, oldest first.
    pub trace: VecDeque<String>,
    pub counts: EventCounts,
    /// Whether to print the trace and all client events.
    pub verbose: bool,
    /// The number of recorded client events that have been printed.
    printed: usize,
    /// A hash of all effects so far.
    pub fingerprint: EffectFingerprint,
    steps: u64,
}

/// Returns the `server.N` configuration line for a server.
pub fn server_line(server: usize, observer: bool) -> String {
    let number = server + 1;
    let role = if observer { "observer" } else { "participant" };
    format!("server.{number}=host{number}:2888:3888:{role};0.0.0.0:2181")
}

/// Returns the initial membership of a plan.
pub fn members(plan: &SimPlan) -> EnsembleMembership {
    let mut lines =
        Vec::from_iter((0..plan.voters + plan.observers).map(|n| server_line(n, n >= plan.voters)));
    if plan.groups {
        let sids = Vec::from_iter((1..=plan.voters).map(|sid| sid.to_string()));
        lines.extend(
            sids.chunks(2).enumerate().map(|(n, sids)| format!("group.{n}={}", sids.join(":"))),
        );
    }
    EnsembleMembership::parse(&lines.join("\n")).expect("the server lines are valid")
}

/// Returns the membership that a joining server is configured with: the members plus itself. Every
/// second joiner starts as a voter until it learns the active membership.
fn joiner_membership(members: &EnsembleMembership, server: usize) -> EnsembleMembership {
    let text = members.with_version(0).text;
    let lines = text.lines().filter(|line| !line.starts_with("version="));
    let mut lines: Vec<String> = lines.map(str::to_owned).collect();
    let has_other_voter = members.voters().any(|sid| sid != server as i64 + 1);
    lines.push(server_line(server, has_other_voter && server.is_multiple_of(2)));
    EnsembleMembership::parse(&lines.join("\n")).expect("the server lines are valid")
}

fn config(plan: &SimPlan, server: usize, seed: u64) -> Config {
    let mut members = members(plan);
    if server >= plan.voters + plan.observers {
        members = joiner_membership(&members, server);
    }
    Config {
        cache_txns_min: if plan.from_log { 4 } else { 500 },
        cache_bytes_max: if plan.from_log || plan.waits_for_disk { 0 } else { 32 << 20 },
        cache_pinned_bytes_max: if plan.from_log { 300 } else { 128 << 20 },
        epoch_txns_max: plan.epoch_txns_max,
        ephemerals_per_txn_max: if plan.in_slices { 1 } else { usize::MAX },
        listed_at_once_max: if plan.in_slices { 1 } else { usize::MAX },
        // Half of the seeds send a snapshot instead, and the writes during the transfer overflow
        // the transaction cache.
        log_sync_permille: (plan.from_log && seed.is_multiple_of(2)).then_some(0),
        session_tag: (server + 1) as u8,
        seed: seed ^ server as u64,
        hold_ms: if plan.never_hold.contains(&server) { 0 } else { plan.hold_ms },
        logs_authors: plan.logs_authors,
        keeper_features: plan.keeper_features && !plan.without_keeper.contains(&server),
        linearizable_reads: plan.linearizable_reads,
        tick_ms: 1000,
        session_timeout_min_ms: 2_000,
        session_timeout_max_ms: SESSION_MS_MAX,
        snapshot_txns: if plan.schedules_snapshots { u32::MAX } else { plan.snapshot_txns },
        container_check_ms: 7_000,
        container_never_used_ms: 9_000,
        local_sessions: plan.local_sessions,
        read_only_after_ms: plan.read_only.then_some(2_000),
        reconfig_enabled: plan.reconfigs,
        // With ACL checks enabled, only an administrator could request a reconfig.
        skip_acl: plan.reconfigs,
        ensemble: Some(EnsembleConfig {
            me: server as i64 + 1,
            members,
            proposed: None,
            init_ticks: 10,
            sync_ticks: 5,
            settle_ms: 25,
            stored_membership: None,
            provenance: Default::default(),
            ensemble_id: Default::default(),
            startup_nonce: 1 + server as u128,
            // Lets the simulated operator shrink the ensemble to a minority.
            is_list_shared: true,
            empty_disk: if plan.wipes {
                EmptyDiskPolicy::WaitsForAllVotes
            } else {
                EmptyDiskPolicy::Votes
            },
        }),
        ..Config::default()
    }
}

fn client(plan: &SimPlan, number: usize) -> SimClient {
    let last = plan.clients - 1;
    let habit = if plan.is_witnessed() {
        ClientWorkload::Appends
    } else if plan.mirrors && number == last && last > 0 {
        ClientWorkload::Mirrors
    } else if number > 0 && number <= plan.readers {
        // Client 0 is never a reader, so that every run has writes.
        ClientWorkload::Reads
    } else {
        ClientWorkload::All
    };

    let mut client = SimClient::new(number, plan.timeout_ms, habit);
    client.accepts_read_only = plan.read_only && number % 2 == 1;
    client.uses_local_sessions = plan.local_sessions != LocalSessionMode::Off;
    client.keeper.is_enabled = plan.keeper_features && number != 3;
    client.keeper.may_be_refused = !plan.without_keeper.is_empty();
    client.patient = plan.patient && number.is_multiple_of(2);
    client.reconnect_style =
        if !plan.reconnects_often || habit != ClientWorkload::All || client.patient {
            ReconnectStyle::Rare
        } else if number % 3 == 2 && !client.accepts_read_only {
            ReconnectStyle::Eager
        } else {
            ReconnectStyle::ResetsXids
        };
    client
}

impl SimWorld {
    /// Creates a simulation whose servers are about to start on empty disks.
    pub fn new(plan: SimPlan, seed: u64) -> SimWorld {
        let clients = (0..plan.clients).map(|number| client(&plan, number));
        let server = |number| SimServer {
            config: config(&plan, number, seed),
            replica: None,
            disk: SimDisk::new(seed ^ (number as u64) << 32),
            snapshots: None,
            serving: false,
            conns: BTreeMap::new(),
            next_conn: 0,
            traffic: Default::default(),
            paused_until_ms: 0,
            queued_packets: VecDeque::new(),
            withheld: Vec::new(),
            // A spare that joins without a reconfig is started by the script.
            restart_at_ms: (plan.reconfigs
                || plan.operator_activity != OperatorActivity::None
                || number < plan.servers() - plan.spares)
                .then_some(1),
            restart: None,
            started_ms: 0,
            boots: 0,
            wall_ms: 1_700_000_000_000,
            due_ms: i64::MAX,
            effects_until_crash: None,
            disk_full_until_ms: 0,
            disk_slow_until_ms: 0,
            disk_hangs_until_ms: 0,
            wrong_certificate: None,
            is_standalone: false,
        };

        let count = plan.servers();
        SimWorld {
            seed,
            now_ms: 1,
            rng: Rng::new(seed),
            clients: clients.collect(),
            servers: (0..count).map(server).collect(),
            net: SimNetwork::new(plan.late_one_in),
            client_partitions: BTreeSet::new(),
            untrusted_peers: BTreeMap::new(),
            probed_ends: BTreeSet::new(),
            effects: Effects::new(),
            monitor: InvariantMonitor::new(
                members(&plan),
                count,
                plan.is_witnessed(),
                plan.reconnects_often,
            ),
            record: HistoryRecorder::default(),
            operator: Default::default(),
            holds: Default::default(),
            sessions: Default::default(),
            passwords: Default::default(),
            next_fault_ms: i64::MAX,
            faults_end_ms: 0,
            healed: false,
            healthy_since_ms: None,
            rolling: VecDeque::new(),
            rolls_at_ms: 0,
            trace: VecDeque::new(),
            counts: EventCounts::default(),
            verbose: false,
            printed: 0,
            fingerprint: EffectFingerprint(seed),
            steps: 0,
            plan,
        }
    }

    /// Returns the disk and last applied zxid of each server that is serving.
    pub fn serving_disks(&self) -> impl Iterator<Item = (&SimDisk, Zxid)> {
        let serving = self.servers.iter().filter(|server| server.serving);
        serving
            .filter_map(|server| Some((&server.disk, server.replica.as_ref()?.tree().last_zxid())))
    }

    /// Returns the current simulated time.
    pub fn now_ms(&self) -> i64 {
        self.now_ms
    }

    /// Returns the total number of events that the replicas have handled.
    pub fn steps(&self) -> u64 {
        self.steps
    }

    fn now_of(&self, server: usize) -> Now {
        Now { mono_ms: self.now_ms, wall_ms: self.servers[server].wall_ms + self.now_ms }
    }

    fn note(&mut self, line: impl FnOnce() -> String) {
        let line = format!("{:>8} {}", self.now_ms, line());
        if self.verbose {
            println!("{line}");
        }
        if self.trace.len() >= TRACE_LINES {
            self.trace.pop_front();
        }
        self.trace.push_back(line);
    }

    /// Unwraps the result of an invariant check, and fails the run on a violation.
    fn require<T>(&self, result: Result<T, InvariantViolation>) -> T {
        match result {
            Ok(value) => value,
            Err(broken) => self.fail(broken),
        }
    }

    fn fail(&self, broken: InvariantViolation) -> ! {
        let InvariantViolation { name, text } = broken;
        let seed = self.seed;
        let step = self.steps;
        let now_ms = self.now_ms;
        panic!("{name}: seed {seed}, step {step}, at {now_ms} ms: {text}");
    }

    /// Returns the time of the next scheduled event.
    fn next_ms(&self) -> i64 {
        let mut next_ms = self.net.next_ms().min(self.next_fault_ms);
        for server in &self.servers {
            let own = match &server.replica {
                None => server.restart_at_ms.unwrap_or(i64::MAX),
                Some(_) => {
                    let until = [server.disk_full_until_ms, server.disk_hangs_until_ms];
                    let disk_ms = server.disk.next_ms().max(until[0]).max(until[1]);
                    let full_ms =
                        until.into_iter().filter(|end_ms| *end_ms > 0).min().unwrap_or(i64::MAX);
                    let held_ms = if server.queued_packets.is_empty() { i64::MAX } else { 0 };
                    let due_ms = disk_ms.min(server.due_ms).min(full_ms).min(held_ms);
                    due_ms.max(server.paused_until_ms)
                }
            };
            next_ms = next_ms.min(own);
        }

        for client in &self.clients {
            next_ms = next_ms.min(client.next_ms);
            if client.pending_count() > 0 {
                next_ms = next_ms.min(client.reply_deadline_ms.saturating_add(1));
            }
        }
        next_ms.max(self.now_ms + 1)
    }

    /// Advances the clock to the next event, but not beyond `until_ms`, and runs everything that is
    /// due.
    pub fn advance(&mut self, until_ms: i64) {
        self.now_ms = self.next_ms().min(until_ms);
        self.record.now_ms = self.now_ms;
        self.require(self.i38_holds_end_in_time());

        for server in 0..self.servers.len() {
            if self.servers[server].paused_until_ms <= self.now_ms {
                for (to, packet) in std::mem::take(&mut self.servers[server].queued_packets) {
                    self.deliver(to, packet);
                }
            }
        }
        while let Some((to, packet)) = self.net.pop(self.now_ms) {
            self.deliver(to, packet);
        }

        for server in 0..self.servers.len() {
            self.tick_server(server);
        }
        for client in 0..self.clients.len() {
            self.drive_client(client);
        }

        self.witness_if_due();
        let ends = self.i29_every_request_ends();
        self.require(ends);
        let expire = self.i41_silent_sessions_expire();
        self.require(expire);
        if self.verbose {
            self.print_record();
        }
    }

    /// Prints the clients' requests and replies since the last call.
    fn print_record(&mut self) {
        // The record shrinks when an expiry reported by a deposed leader is discarded.
        self.printed = self.printed.min(self.record.entries.len());
        for entry in &self.record.entries[self.printed..] {
            println!("{:>8}   {:x?}", entry.at_ms, entry.event);
        }
        self.printed = self.record.entries.len();
    }

    /// Runs the simulation for `ms` without injecting new faults.
    pub fn run_for(&mut self, ms: i64) {
        let until_ms = self.now_ms + ms;
        while self.now_ms < until_ms {
            self.advance(until_ms);
        }
    }

    /// Runs the simulation until a condition is true. Returns false if that takes longer than `ms`.
    pub fn run_until(&mut self, ms: i64, mut condition: impl FnMut(&SimWorld) -> bool) -> bool {
        let until_ms = self.now_ms + ms;
        while !condition(self) {
            if self.now_ms >= until_ms {
                return false;
            }
            self.advance(until_ms);
        }
        true
    }
}
