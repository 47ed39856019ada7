//! Derives the ensemble, workload and fault kinds of a run from its seed. Each run uses only a
//! subset of the faults, because constant faults would hide bugs that need a quiet period.

use zk_core::LocalSessionMode;

use super::key_use::KeyUse;
use crate::rng::Rng;

/// A kind of fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SimFault {
    /// A process crashes, but the page cache survives.
    Crash,
    /// A process crashes between two effects of one step.
    CrashMidStep,
    /// A machine loses power. Unsynced writes may be lost, torn or intact.
    Power,
    /// All machines lose power at once.
    PowerAll,
    /// The newest leader crashes.
    CrashLeader,
    /// A leader crashes during or right after a snapshot transfer.
    CrashInSnap,
    /// Some members restart one after the other.
    Rolling,
    /// Traffic between two servers is blocked in both directions.
    Cut,
    /// Traffic between two servers is blocked in one direction.
    CutOneWay,
    /// A server's incoming traffic, outgoing traffic or both are blocked.
    Isolate,
    /// The newest leader is partitioned from the other servers, possibly along with some clients.
    IsolateLeader,
    /// The ensemble is partitioned into two sides.
    Halves,
    /// All partitions heal.
    Mend,
    /// A connection between servers breaks.
    Reset,
    /// A connection between servers breaks, but only one side notices and reconnects.
    HalfOpen,
    /// A server is paused.
    Pause,
    /// A client's connection breaks.
    Hangup,
    /// A disk is slow for a while.
    SlowDisk,
    /// A disk sync fails, and the process exits.
    FailedSync,
    /// A disk is full for a while.
    FullDisk,
    /// A bit of durable data flips while the server is down.
    BitFlip,
    /// A wall clock jumps.
    ClockJump,
    /// A server loses its disk.
    Wipe,
    /// A client requests a reconfig that adds or removes servers, or changes their roles.
    Reconfig,
    /// A disk hangs for longer than the maximum session timeout and then resumes.
    HungDisk,
    /// Some disk operations fail, either once or for a while.
    Refusal,
    /// The disks temporarily lack the space for a snapshot from the leader.
    NoRoom,
    /// The next log truncation encounters a damaged record.
    DamagedCut,
    /// A server temporarily presents another server's or a client's certificate.
    WrongCertificate,
    /// The membership is edited in the configuration files, and members restart or reload in any
    /// order.
    EditList,
    /// The operator requests a membership change or a leader change.
    Order,
    /// The data files of one server or of a majority are damaged.
    Damage,
    /// A member is started without its `server.N` lines.
    Standalone,
    /// One server, a quorum or all servers are restored from a disk image or a backup.
    Restore,
    /// The ensemble is recovered from one server's data.
    Recover,
    /// A server starts without its log.
    LostLog,
    /// A server's tree changes without a transaction.
    WrongTree,
    /// A server restarts gracefully and hands its connections to the new process.
    Restart,
    /// The newest leader restarts gracefully.
    RestartLeader,
    /// A learner's connection to its leader breaks.
    Flap,
    /// A client abandons its connection without the server noticing.
    Abandon,
    /// A voter in a proposed membership is made an observer in its own configuration file.
    EditInOrder,
    /// One peer port of a server silently drops new connections.
    Firewall,
    /// Servers get new addresses, or one is put behind NAT.
    MoveHost,
    /// Another server runs on a copy of a member's disk.
    CopyDisk,
}

/// The category of operator actions in a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OperatorActivity {
    /// The operator does not intervene.
    None,
    /// The membership changes, and files are damaged.
    Changes,
    /// Histories diverge, in addition to the membership changes and file damage.
    Forks,
    /// One server's tree is corrupted.
    FalseTree,
}

impl SimFault {
    /// All fault kinds. Their order determines the plan that each seed produces.
    pub const ALL: [SimFault; 45] = [
        SimFault::Crash,
        SimFault::CrashMidStep,
        SimFault::Power,
        SimFault::PowerAll,
        SimFault::CrashLeader,
        SimFault::CrashInSnap,
        SimFault::Rolling,
        SimFault::Cut,
        SimFault::CutOneWay,
        SimFault::Isolate,
        SimFault::IsolateLeader,
        SimFault::Halves,
        SimFault::Mend,
        SimFault::Reset,
        SimFault::HalfOpen,
        SimFault::Pause,
        SimFault::Hangup,
        SimFault::SlowDisk,
        SimFault::FailedSync,
        SimFault::FullDisk,
        SimFault::BitFlip,
        SimFault::ClockJump,
        SimFault::Wipe,
        SimFault::Reconfig,
        SimFault::HungDisk,
        SimFault::Refusal,
        SimFault::NoRoom,
        SimFault::DamagedCut,
        SimFault::WrongCertificate,
        SimFault::EditList,
        SimFault::Order,
        SimFault::Damage,
        SimFault::Standalone,
        SimFault::Restore,
        SimFault::Recover,
        SimFault::LostLog,
        SimFault::WrongTree,
        SimFault::Restart,
        SimFault::RestartLeader,
        SimFault::Flap,
        SimFault::Abandon,
        SimFault::EditInOrder,
        SimFault::Firewall,
        SimFault::MoveHost,
        SimFault::CopyDisk,
    ];

    /// The fault kinds from which operator actions are chosen.
    const OF_OPERATORS: &[SimFault] =
        SimFault::ALL.split_at(KINDS_WITHOUT_HOLDS).0.split_at(MACHINE_KINDS).1;

    /// The fault kinds that exercise held clients.
    const OF_HOLDS: &[SimFault] =
        &[SimFault::Restart, SimFault::RestartLeader, SimFault::Flap, SimFault::Abandon];

    /// Returns whether this fault is an operator action.
    pub fn is_operator_action(self) -> bool {
        matches!(self, SimFault::EditInOrder | SimFault::MoveHost | SimFault::CopyDisk)
            || SimFault::OF_OPERATORS.contains(&self)
    }

    /// Returns the name used in reports.
    pub fn name(self) -> &'static str {
        match self {
            SimFault::Crash => "crash",
            SimFault::CrashMidStep => "crash between effects",
            SimFault::Power => "power loss",
            SimFault::PowerAll => "power loss of all",
            SimFault::CrashLeader => "crash of the leader",
            SimFault::CrashInSnap => "crash behind a database",
            SimFault::Rolling => "rolling restart",
            SimFault::Cut => "cut",
            SimFault::CutOneWay => "cut one way",
            SimFault::Isolate => "isolated server",
            SimFault::IsolateLeader => "isolated leader",
            SimFault::Halves => "partition",
            SimFault::Mend => "mend",
            SimFault::Reset => "reset",
            SimFault::HalfOpen => "half-open connection",
            SimFault::Pause => "pause",
            SimFault::Hangup => "client hangup",
            SimFault::SlowDisk => "slow disk",
            SimFault::FailedSync => "failed sync",
            SimFault::FullDisk => "full disk",
            SimFault::BitFlip => "bit flip",
            SimFault::ClockJump => "clock jump",
            SimFault::Wipe => "wiped disk",
            SimFault::Reconfig => "reconfiguration",
            SimFault::HungDisk => "hung disk",
            SimFault::Refusal => "refusing disk",
            SimFault::NoRoom => "no room for a database",
            SimFault::DamagedCut => "cut over a damaged log",
            SimFault::WrongCertificate => "wrong certificate",
            SimFault::EditList => "edited list",
            SimFault::Order => "order",
            SimFault::Damage => "damaged files",
            SimFault::Standalone => "member runs standalone",
            SimFault::Restore => "restore",
            SimFault::Recover => "recovery",
            SimFault::LostLog => "lost log",
            SimFault::WrongTree => "false tree",
            SimFault::Restart => "restart",
            SimFault::RestartLeader => "restart of the leader",
            SimFault::Flap => "reset of a learner",
            SimFault::Abandon => "abandoned connection",
            SimFault::EditInOrder => "edit during an order",
            SimFault::Firewall => "unreachable port",
            SimFault::MoveHost => "moved host",
            SimFault::CopyDisk => "copied disk",
        }
    }
}

/// The ensemble, workload and faults of one simulation run.
#[derive(Clone, Debug)]
pub struct SimPlan {
    pub voters: usize,
    pub observers: usize,
    /// The number of servers outside the initial membership, which may join later.
    pub spares: usize,
    /// Whether clients may reconfigure the ensemble.
    pub reconfigs: bool,
    /// Whether the transaction cache is so small that learners catch up from the log on disk.
    pub from_log: bool,
    /// Whether servers wait for their own disk before applying a transaction, as they do at the
    /// apply-ahead limit.
    pub waits_for_disk: bool,
    /// The approximate number of transactions after which the next epoch begins.
    pub epoch_txns_max: u32,
    /// Whether ephemeral znodes are deleted, and children are listed, only one at a time.
    pub in_slices: bool,
    /// Whether voters are grouped in pairs, with a majority of groups forming a quorum.
    pub groups: bool,
    pub clients: usize,
    /// Whether the last client mirrors the tree using a persistent watch.
    pub mirrors: bool,
    /// The number of clients that send only reads and syncs.
    pub readers: usize,
    /// The maximum number of outstanding requests per client.
    pub pipeline: usize,
    /// The mean delay between a client's requests.
    pub think_ms: usize,
    /// The session timeout that clients request.
    pub timeout_ms: i32,
    /// The duration of the fault phase.
    pub faults_ms: i64,
    /// The mean interval between faults, or 0 to disable faults.
    pub fault_every_ms: usize,
    /// The fault kinds to inject. Repeating a kind makes it more likely.
    pub faults: Vec<SimFault>,
    /// One packet in N is late by up to 80 ms.
    pub late_one_in: usize,
    /// The number of transactions between snapshots.
    pub snapshot_txns: u32,
    /// Whether the shell's snapshot schedule runs, as it does unless `snapCount` is set.
    pub schedules_snapshots: bool,
    /// Whether members may lose their disks. If so, an empty server consults its peers before it
    /// votes.
    pub wipes: bool,
    /// Whether new sessions are local.
    pub local_sessions: LocalSessionMode,
    /// Whether a server without a leader serves reads. Every second client accepts such a server.
    pub read_only: bool,
    /// Whether every second client waits indefinitely and never disconnects on its own.
    pub patient: bool,
    /// Whether clients often reconnect with writes in flight and sometimes read replies slowly.
    /// Some restart their xids, as kazoo does, and others send requests before the handshake
    /// completes.
    pub reconnects_often: bool,
    /// Whether servers use quorum TLS with host name verification.
    pub uses_quorum_tls: bool,
    pub operator_activity: OperatorActivity,
    /// The number of episodes with edited configuration files that follow the fault phase.
    pub file_episodes: usize,
    /// The value of `agent.holdMs`.
    pub hold_ms: i64,
    /// Whether transactions record their author.
    pub logs_authors: bool,
    /// The servers with `agent.holdMs=0`. Like other server versions, they do not log session
    /// resumes when they lead.
    pub never_hold: Vec<usize>,
    /// Whether most clients use ClickHouse Keeper's operations.
    pub keeper_features: bool,
    /// The servers that run without `agent.keeperFeatures` even so.
    pub without_keeper: Vec<usize>,
    /// The value of `agent.linearizableReads`.
    pub linearizable_reads: bool,
    /// The use of session keys, or `None` for a run without keys in which nobody guesses passwords.
    pub session_keys: Option<KeyUse>,
}

/// The first N kinds of faults are drawn from a seed's first random stream. Later kinds have a
/// stream of their own, so that adding a kind does not change the runs that do not use it.
const FIRST_KINDS: usize = 24;
/// The number of fault kinds that precede the operator actions in `SimFault::ALL`.
const MACHINE_KINDS: usize = 29;
/// The number of fault kinds that precede the hold-related faults in `SimFault::ALL`.
const KINDS_WITHOUT_HOLDS: usize = 37;

impl SimPlan {
    /// Derives a plan from a seed.
    pub fn from_seed(seed: u64) -> SimPlan {
        let mut plan = SimPlan::with_all_faults(seed);
        plan.schedules_snapshots = Rng::new(seed ^ 0x5c4e).one_in(2);
        plan.linearizable_reads = Rng::new(seed ^ 0x11ea).one_in(4);
        if !plan.is_witnessed() {
            let always = Some(KeyUse::Always);
            let uses = [None, None, Some(KeyUse::Never), Some(KeyUse::Mostly), always, always];
            plan.session_keys = *Rng::new(seed ^ 0x9a55).pick(&uses);
        }
        if plan.operator_activity != OperatorActivity::None {
            plan.file_episodes = *Rng::new(seed ^ 0xf11e).pick(&[0, 0, 1, 2]);
        } else if Rng::new(seed ^ 0xc11c).one_in(3) {
            return plan.with_keeper(seed);
        }
        plan
    }

    /// Returns a plan with Keeper's operations. It concentrates on holds if the seed's usual plan
    /// would not check the clients' replies.
    pub fn keeper_clients(seed: u64) -> SimPlan {
        let plan = SimPlan::from_seed(seed);
        let plan = if plan.is_witnessed() { SimPlan::held_clients(seed) } else { plan };
        plan.with_keeper(seed)
    }

    fn with_keeper(self, seed: u64) -> SimPlan {
        let mut rng = Rng::new(seed ^ 0xc11d);
        let without_keeper = if rng.one_in(3) {
            (0..self.servers()).filter(|_| rng.one_in(3)).collect()
        } else {
            Vec::new()
        };
        SimPlan { keeper_features: true, without_keeper, ..self }
    }

    /// Returns a plan that may have any fault, but none of the options that `from_seed` adds.
    pub fn with_all_faults(seed: u64) -> SimPlan {
        let mut plan = if Rng::new(seed ^ 0x4e1d).one_in(8) {
            SimPlan::held_clients(seed)
        } else {
            SimPlan::without_holds(seed).with_holds(seed).with_edits_in_orders(seed)
        };
        if Rng::new(seed ^ 0xf17e).one_in(4) {
            plan.faults.push(SimFault::Firewall);
        }
        SimPlan { logs_authors: seed % 5 == 3, ..plan.with_other_hosts(seed) }
    }

    /// Adds copied disks to some runs. Also adds host moves, unless other faults would restore the
    /// original addresses.
    pub fn with_other_hosts(mut self, seed: u64) -> SimPlan {
        if !self.uses_quorum_tls && !self.is_witnessed() && Rng::new(seed ^ 0xc0b1).one_in(3) {
            self.faults.push(SimFault::CopyDisk);
            if self.operator_activity == OperatorActivity::None && !self.reconfigs {
                self.faults.push(SimFault::MoveHost);
            }
        }
        self
    }

    /// Adds file edits during pending reconfigs to a third of the runs with membership changes.
    fn with_edits_in_orders(mut self, seed: u64) -> SimPlan {
        let changes_lists =
            matches!(self.operator_activity, OperatorActivity::Changes | OperatorActivity::Forks);
        if changes_lists && Rng::new(seed ^ 0xed17).one_in(3) {
            self.faults
                .extend(std::iter::repeat_n(SimFault::EditInOrder, 1 + self.faults.len() / 6));
        }
        self
    }

    /// Returns a plan with busy clients whose servers lose their leader often, but usually briefly.
    pub fn held_clients(seed: u64) -> SimPlan {
        let mut rng = Rng::new(seed ^ 0x4e1e);
        let mut faults = vec![SimFault::Flap, SimFault::Abandon, SimFault::Mend];
        let others =
            [SimFault::CrashLeader, SimFault::Isolate, SimFault::SlowDisk, SimFault::Pause];
        let others = SimFault::OF_HOLDS.iter().chain(&others);
        faults.extend(others.filter(|_| rng.one_in(2)));
        let voters = *rng.pick(&[3, 3, 5]);
        SimPlan {
            faults,
            faults_ms: 10_000,
            fault_every_ms: *rng.pick(&[100, 300]),
            clients: 5,
            mirrors: rng.one_in(2),
            pipeline: *rng.pick(&[1, 8]),
            think_ms: *rng.pick(&[10, 40]),
            timeout_ms: *rng.pick(&[2_000, 8_000, 20_000]),
            late_one_in: *rng.pick(&[20, 200]),
            reconnects_often: rng.one_in(3),
            hold_ms: 60_000,
            waits_for_disk: seed.is_multiple_of(2),
            never_hold: (0..voters).filter(|_| seed.is_multiple_of(3) && rng.one_in(3)).collect(),
            ..SimPlan::quiet(voters, usize::from(rng.one_in(4)))
        }
    }

    /// Enables holds in seven out of eight runs, and adds faults that trigger them.
    pub fn with_holds(mut self, seed: u64) -> SimPlan {
        let mut rng = Rng::new(seed ^ 0x401d);
        self.hold_ms = *rng.pick(&[0, 500, 3_000, 3_000, 3_000, 3_000, 3_000, 60_000]);
        if rng.one_in(6) {
            self.never_hold = (0..self.servers()).filter(|_| rng.one_in(3)).collect();
        }
        self.faults.extend(SimFault::OF_HOLDS.iter().filter(|_| rng.one_in(3)));
        self
    }

    /// Returns a plan with holds disabled. Half of the seeds include operator actions.
    pub fn without_holds(seed: u64) -> SimPlan {
        let mut plan = SimPlan::without_operator(seed);
        let mut rng = Rng::new(seed ^ 0x0be7);
        let (story, kinds) = match rng.below(16) {
            0..=2 => (OperatorActivity::Changes, &SimFault::OF_OPERATORS[..3]),
            3..=6 => (OperatorActivity::Forks, &SimFault::OF_OPERATORS[..7]),
            7 => (OperatorActivity::FalseTree, &[SimFault::WrongTree][..]),
            8 | 9 => return SimPlan { reconnects_often: true, ..plan },
            10 | 11 => return SimPlan { reconnects_often: true, in_slices: true, ..plan },
            12 | 13 => return SimPlan { in_slices: true, ..plan },
            _ => return plan,
        };

        plan.operator_activity = story;
        plan.wipes = true;
        plan.groups = false;
        plan.uses_quorum_tls = false;
        plan.voters =
            plan.voters.clamp(if story == OperatorActivity::FalseTree { 3 } else { 1 }, 5);
        plan.observers = plan.observers.min(1);
        plan.fault_every_ms = plan.fault_every_ms.max(600);
        plan.spares = rng.below(4).min(6 - plan.voters - plan.observers);
        if plan.is_witnessed() {
            plan.reconfigs = rng.one_in(2);
            plan.faults.retain(|fault| !matches!(fault, SimFault::Reconfig | SimFault::Wipe));
            plan.mirrors = false;
            plan.read_only = false;
            plan.think_ms = plan.think_ms.max(150);
        }
        // Most operator actions need a healthy ensemble, so thin out the other faults and heal
        // partitions more often.
        plan.faults.retain(|_| rng.one_in(2));
        let weight = 1 + plan.faults.len() / 4;
        let chosen =
            kinds.iter().filter(|_| kinds.len() == 1 || rng.one_in(2)).chain([&SimFault::Mend]);
        plan.faults.extend(chosen.flat_map(|kind| std::iter::repeat_n(*kind, weight)));
        plan
    }

    /// Returns whether the run must be verified by comparing znodes, because its zxids are
    /// ambiguous.
    pub fn is_witnessed(&self) -> bool {
        matches!(self.operator_activity, OperatorActivity::Forks | OperatorActivity::FalseTree)
    }

    /// Returns a plan without operator actions. It has up to seven voters, most often three, and up
    /// to two observers.
    pub fn without_operator(seed: u64) -> SimPlan {
        let mut rng = Rng::new(seed ^ 0x5eed);
        let voters = *rng.pick(&[1, 2, 3, 3, 3, 3, 3, 3, 4, 5, 5, 5, 6, 7]);
        let keep = *rng.pick(&[1, 2, 2, 3]);
        let (first, later) = SimFault::ALL[..MACHINE_KINDS].split_at(FIRST_KINDS);
        let mut faults = first.to_vec();
        faults.retain(|_| rng.below(4) < keep);

        let mut later_rng = Rng::new(seed ^ 0xd15c);
        let has_later_faults = later_rng.one_in(2);
        let patient = later_rng.one_in(3);
        faults.extend(later.iter().filter(|_| has_later_faults && later_rng.one_in(2)));
        let certified = later_rng.one_in(3);

        let observers = if voters < 6 { *rng.pick(&[0, 0, 0, 1, 2]) } else { 0 };
        let groups = voters >= 5 && rng.one_in(4);
        // Hierarchical quorums do not support incremental reconfigs.
        let reconfigs = !groups && faults.contains(&SimFault::Reconfig);
        let clients = 1 + rng.below(5);

        SimPlan {
            reconnects_often: false,
            in_slices: false,
            voters,
            observers,
            spares: if reconfigs { rng.below(3).min(7 - voters - observers) } else { 0 },
            reconfigs,
            from_log: matches!(seed % 16, 0 | 8 | 9 | 10),
            waits_for_disk: false,
            epoch_txns_max: if matches!(seed % 16, 0 | 11 | 14 | 15) { 20 } else { 0xff00_0000 },
            groups,
            clients,
            readers: rng.below(3).min(clients - 1),
            mirrors: rng.one_in(3),
            pipeline: *rng.pick(&[1, 1, 3, 8]),
            think_ms: *rng.pick(&[20, 60, 150, 400]),
            timeout_ms: *rng.pick(&[2_000, 4_000, 8_000]),
            faults_ms: *rng.pick(&[10_000, 20_000, 40_000]),
            fault_every_ms: *rng.pick(&[0, 300, 600, 1_000, 1_000, 2_000, 4_000]),
            faults,
            late_one_in: *rng.pick(&[3, 20, 20, 200]),
            snapshot_txns: *rng.pick(&[20, 60, 200]),
            wipes: rng.one_in(2),
            local_sessions: match rng.below(8) {
                0 => LocalSessionMode::On,
                1 | 2 => LocalSessionMode::Upgraded,
                _ => LocalSessionMode::Off,
            },
            read_only: rng.one_in(3),
            patient,
            // A joining server has no host in the membership to verify its certificate against.
            uses_quorum_tls: certified && !reconfigs,
            operator_activity: OperatorActivity::None,
            hold_ms: 0,
            logs_authors: false,
            file_episodes: 0,
            schedules_snapshots: false,
            never_hold: Vec::new(),
            keeper_features: false,
            without_keeper: Vec::new(),
            linearizable_reads: false,
            session_keys: None,
        }
    }

    /// Returns the total number of servers, including spares.
    pub fn servers(&self) -> usize {
        self.voters + self.observers + self.spares
    }

    /// Returns a plan without faults, which is the starting point for scripted scenarios.
    pub fn quiet(voters: usize, observers: usize) -> SimPlan {
        SimPlan {
            voters,
            observers,
            spares: 0,
            reconfigs: false,
            from_log: false,
            waits_for_disk: false,
            epoch_txns_max: 0xff00_0000,
            groups: false,
            clients: 1,
            readers: 0,
            mirrors: false,
            pipeline: 1,
            think_ms: 50,
            timeout_ms: 8_000,
            faults_ms: 0,
            fault_every_ms: 0,
            faults: Vec::new(),
            late_one_in: 1_000,
            snapshot_txns: 1_000,
            wipes: false,
            local_sessions: LocalSessionMode::Off,
            read_only: false,
            patient: false,
            reconnects_often: false,
            in_slices: false,
            uses_quorum_tls: false,
            operator_activity: OperatorActivity::None,
            hold_ms: 3_000,
            logs_authors: false,
            file_episodes: 0,
            schedules_snapshots: false,
            never_hold: Vec::new(),
            keeper_features: false,
            without_keeper: Vec::new(),
            linearizable_reads: false,
            session_keys: None,
        }
    }
}
