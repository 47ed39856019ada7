//! Derives the ensemble, workload and fault kinds of a run from its seed. Each run uses only a
//! subset of the faults, because constant faults would hide bugs that need a quiet period.

use zk_core::LocalSessions;

use crate::rng::Rng;

/// A kind of fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Fault {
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
pub enum Story {
    /// The operator does not intervene.
    None,
    /// The membership changes, and files are damaged.
    Changes,
    /// Histories diverge, in addition to the membership changes and file damage.
    Forks,
    /// One server's tree is corrupted.
    FalseTree,
}

impl Fault {
    /// All fault kinds. Their order determines the plan that each seed produces.
    pub const ALL: [Fault; 45] = [
        Fault::Crash,
        Fault::CrashMidStep,
        Fault::Power,
        Fault::PowerAll,
        Fault::CrashLeader,
        Fault::CrashInSnap,
        Fault::Rolling,
        Fault::Cut,
        Fault::CutOneWay,
        Fault::Isolate,
        Fault::IsolateLeader,
        Fault::Halves,
        Fault::Mend,
        Fault::Reset,
        Fault::HalfOpen,
        Fault::Pause,
        Fault::Hangup,
        Fault::SlowDisk,
        Fault::FailedSync,
        Fault::FullDisk,
        Fault::BitFlip,
        Fault::ClockJump,
        Fault::Wipe,
        Fault::Reconfig,
        Fault::HungDisk,
        Fault::Refusal,
        Fault::NoRoom,
        Fault::DamagedCut,
        Fault::WrongCertificate,
        Fault::EditList,
        Fault::Order,
        Fault::Damage,
        Fault::Standalone,
        Fault::Restore,
        Fault::Recover,
        Fault::LostLog,
        Fault::WrongTree,
        Fault::Restart,
        Fault::RestartLeader,
        Fault::Flap,
        Fault::Abandon,
        Fault::EditInOrder,
        Fault::Firewall,
        Fault::MoveHost,
        Fault::CopyDisk,
    ];

    /// The fault kinds from which operator actions are chosen.
    const OF_OPERATORS: &[Fault] =
        Fault::ALL.split_at(KINDS_WITHOUT_HOLDS).0.split_at(MACHINE_KINDS).1;

    /// The fault kinds that exercise held clients.
    const OF_HOLDS: &[Fault] = &[Fault::Restart, Fault::RestartLeader, Fault::Flap, Fault::Abandon];

    /// Returns whether this fault is an operator action.
    pub fn is_of_operator(self) -> bool {
        matches!(self, Fault::EditInOrder | Fault::MoveHost | Fault::CopyDisk)
            || Fault::OF_OPERATORS.contains(&self)
    }

    /// Returns the name used in reports.
    pub fn name(self) -> &'static str {
        match self {
            Fault::Crash => "crash",
            Fault::CrashMidStep => "crash between effects",
            Fault::Power => "power loss",
            Fault::PowerAll => "power loss of all",
            Fault::CrashLeader => "crash of the leader",
            Fault::CrashInSnap => "crash behind a database",
            Fault::Rolling => "rolling restart",
            Fault::Cut => "cut",
            Fault::CutOneWay => "cut one way",
            Fault::Isolate => "isolated server",
            Fault::IsolateLeader => "isolated leader",
            Fault::Halves => "partition",
            Fault::Mend => "mend",
            Fault::Reset => "reset",
            Fault::HalfOpen => "half-open connection",
            Fault::Pause => "pause",
            Fault::Hangup => "client hangup",
            Fault::SlowDisk => "slow disk",
            Fault::FailedSync => "failed sync",
            Fault::FullDisk => "full disk",
            Fault::BitFlip => "bit flip",
            Fault::ClockJump => "clock jump",
            Fault::Wipe => "wiped disk",
            Fault::Reconfig => "reconfiguration",
            Fault::HungDisk => "hung disk",
            Fault::Refusal => "refusing disk",
            Fault::NoRoom => "no room for a database",
            Fault::DamagedCut => "cut over a damaged log",
            Fault::WrongCertificate => "wrong certificate",
            Fault::EditList => "edited list",
            Fault::Order => "order",
            Fault::Damage => "damaged files",
            Fault::Standalone => "member runs standalone",
            Fault::Restore => "restore",
            Fault::Recover => "recovery",
            Fault::LostLog => "lost log",
            Fault::WrongTree => "false tree",
            Fault::Restart => "restart",
            Fault::RestartLeader => "restart of the leader",
            Fault::Flap => "reset of a learner",
            Fault::Abandon => "abandoned connection",
            Fault::EditInOrder => "edit during an order",
            Fault::Firewall => "unreachable port",
            Fault::MoveHost => "moved host",
            Fault::CopyDisk => "copied disk",
        }
    }
}

/// The ensemble, workload and faults of one simulation run.
#[derive(Clone, Debug)]
pub struct Plan {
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
    pub faults: Vec<Fault>,
    /// One packet in N is late by up to 80 ms.
    pub late_one_in: usize,
    /// The number of transactions between snapshots.
    pub snapshot_txns: u32,
    /// Whether members may lose their disks. If so, an empty server consults its peers before it
    /// votes.
    pub wipes: bool,
    /// Whether new sessions are local.
    pub local_sessions: LocalSessions,
    /// Whether a server without a leader serves reads. Every second client accepts such a server.
    pub read_only: bool,
    /// Whether every second client waits indefinitely and never disconnects on its own.
    pub patient: bool,
    /// Whether clients often reconnect with writes in flight and sometimes read replies slowly.
    /// Some restart their xids, as kazoo does, and others send requests before the handshake
    /// completes.
    pub restless: bool,
    /// Whether servers use quorum TLS with host name verification.
    pub certified: bool,
    pub story: Story,
    /// The value of `agent.holdMs`.
    pub hold_ms: i64,
    /// Whether transactions record their author. Regression seeds disable this, because longer
    /// transactions would change their runs.
    pub logs_authors: bool,
    /// The servers with `agent.holdMs=0`. Like other server versions, they do not log session
    /// resumes when they lead.
    pub never_hold: Vec<usize>,
}

/// The first N kinds of faults are drawn from a seed's first random stream. Later kinds have a
/// stream of their own, so that adding a kind does not change the runs that do not use it.
const FIRST_KINDS: usize = 24;
/// The number of fault kinds that precede the operator actions in `Fault::ALL`.
const MACHINE_KINDS: usize = 29;
/// The number of fault kinds that precede the hold-related faults in `Fault::ALL`.
const KINDS_WITHOUT_HOLDS: usize = 37;

impl Plan {
    /// Derives a plan from a seed.
    pub fn of(seed: u64) -> Plan {
        let mut plan = if Rng::new(seed ^ 0x4e1d).one_in(8) {
            Plan::held_clients(seed)
        } else {
            Plan::without_holds(seed).with_holds(seed).with_edits_in_orders(seed)
        };
        if Rng::new(seed ^ 0xf17e).one_in(4) {
            plan.faults.push(Fault::Firewall);
        }
        Plan { logs_authors: seed % 5 == 3, ..plan.with_other_hosts(seed) }
    }

    /// Adds copied disks to some runs. Also adds host moves, unless other faults would restore the
    /// original addresses.
    pub fn with_other_hosts(mut self, seed: u64) -> Plan {
        if !self.certified && !self.is_witnessed() && Rng::new(seed ^ 0xc0b1).one_in(3) {
            self.faults.push(Fault::CopyDisk);
            if self.story == Story::None && !self.reconfigs {
                self.faults.push(Fault::MoveHost);
            }
        }
        self
    }

    /// Adds file edits during pending reconfigs to a third of the runs with membership changes.
    fn with_edits_in_orders(mut self, seed: u64) -> Plan {
        let changes_lists = matches!(self.story, Story::Changes | Story::Forks);
        if changes_lists && Rng::new(seed ^ 0xed17).one_in(3) {
            self.faults.extend(std::iter::repeat_n(Fault::EditInOrder, 1 + self.faults.len() / 6));
        }
        self
    }

    /// Returns a plan with busy clients whose servers lose their leader often, but usually briefly.
    pub fn held_clients(seed: u64) -> Plan {
        let mut rng = Rng::new(seed ^ 0x4e1e);
        let mut faults = vec![Fault::Flap, Fault::Abandon, Fault::Mend];
        let others = [Fault::CrashLeader, Fault::Isolate, Fault::SlowDisk, Fault::Pause];
        let others = Fault::OF_HOLDS.iter().chain(&others);
        faults.extend(others.filter(|_| rng.one_in(2)));
        let voters = *rng.pick(&[3, 3, 5]);
        Plan {
            faults,
            faults_ms: 10_000,
            fault_every_ms: *rng.pick(&[100, 300]),
            clients: 5,
            mirrors: rng.one_in(2),
            pipeline: *rng.pick(&[1, 8]),
            think_ms: *rng.pick(&[10, 40]),
            timeout_ms: *rng.pick(&[2_000, 8_000, 20_000]),
            late_one_in: *rng.pick(&[20, 200]),
            restless: rng.one_in(3),
            hold_ms: 60_000,
            waits_for_disk: seed.is_multiple_of(2),
            never_hold: (0..voters).filter(|_| seed.is_multiple_of(3) && rng.one_in(3)).collect(),
            ..Plan::quiet(voters, usize::from(rng.one_in(4)))
        }
    }

    /// Enables holds in seven out of eight runs, and adds faults that trigger them.
    pub fn with_holds(mut self, seed: u64) -> Plan {
        let mut rng = Rng::new(seed ^ 0x401d);
        self.hold_ms = *rng.pick(&[0, 500, 3_000, 3_000, 3_000, 3_000, 3_000, 60_000]);
        if rng.one_in(6) {
            self.never_hold = (0..self.servers()).filter(|_| rng.one_in(3)).collect();
        }
        self.faults.extend(Fault::OF_HOLDS.iter().filter(|_| rng.one_in(3)));
        self
    }

    /// Returns a plan with holds disabled. Half of the seeds include operator actions.
    pub fn without_holds(seed: u64) -> Plan {
        let mut plan = Plan::without_operator(seed);
        let mut rng = Rng::new(seed ^ 0x0be7);
        let (story, kinds) = match rng.below(16) {
            0..=2 => (Story::Changes, &Fault::OF_OPERATORS[..3]),
            3..=6 => (Story::Forks, &Fault::OF_OPERATORS[..7]),
            7 => (Story::FalseTree, &[Fault::WrongTree][..]),
            8 | 9 => return Plan { restless: true, ..plan },
            10 | 11 => return Plan { restless: true, in_slices: true, ..plan },
            12 | 13 => return Plan { in_slices: true, ..plan },
            _ => return plan,
        };

        plan.story = story;
        plan.wipes = true;
        plan.groups = false;
        plan.certified = false;
        plan.voters = plan.voters.clamp(if story == Story::FalseTree { 3 } else { 1 }, 5);
        plan.observers = plan.observers.min(1);
        plan.fault_every_ms = plan.fault_every_ms.max(600);
        plan.spares = rng.below(4).min(6 - plan.voters - plan.observers);
        if plan.is_witnessed() {
            plan.reconfigs = rng.one_in(2);
            plan.faults.retain(|fault| !matches!(fault, Fault::Reconfig | Fault::Wipe));
            plan.mirrors = false;
            plan.read_only = false;
            plan.think_ms = plan.think_ms.max(150);
        }
        // Most operator actions need a healthy ensemble, so thin out the other faults and heal
        // partitions more often.
        plan.faults.retain(|_| rng.one_in(2));
        let weight = 1 + plan.faults.len() / 4;
        let chosen =
            kinds.iter().filter(|_| kinds.len() == 1 || rng.one_in(2)).chain([&Fault::Mend]);
        plan.faults.extend(chosen.flat_map(|kind| std::iter::repeat_n(*kind, weight)));
        plan
    }

    /// Returns whether the run must be verified by comparing znodes, because its zxids are
    /// ambiguous.
    pub fn is_witnessed(&self) -> bool {
        matches!(self.story, Story::Forks | Story::FalseTree)
    }

    /// Returns a plan without operator actions. It has up to seven voters, most often three, and up
    /// to two observers.
    pub fn without_operator(seed: u64) -> Plan {
        let mut rng = Rng::new(seed ^ 0x5eed);
        let voters = *rng.pick(&[1, 2, 3, 3, 3, 3, 3, 3, 4, 5, 5, 5, 6, 7]);
        let keep = *rng.pick(&[1, 2, 2, 3]);
        let (first, later) = Fault::ALL[..MACHINE_KINDS].split_at(FIRST_KINDS);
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
        let reconfigs = !groups && faults.contains(&Fault::Reconfig);
        let clients = 1 + rng.below(5);

        Plan {
            restless: false,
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
                0 => LocalSessions::On,
                1 | 2 => LocalSessions::Upgraded,
                _ => LocalSessions::Off,
            },
            read_only: rng.one_in(3),
            patient,
            // A joining server has no host in the membership to verify its certificate against.
            certified: certified && !reconfigs,
            story: Story::None,
            hold_ms: 0,
            logs_authors: false,
            never_hold: Vec::new(),
        }
    }

    /// Returns the total number of servers, including spares.
    pub fn servers(&self) -> usize {
        self.voters + self.observers + self.spares
    }

    /// Returns a plan with three servers, frequent leader partitions and frequent client
    /// reconnects.
    pub fn deposed_leaders() -> Plan {
        Plan {
            faults: [&[Fault::IsolateLeader, Fault::Mend][..], &[Fault::Hangup; 3]].concat(),
            faults_ms: 20_000,
            fault_every_ms: 300,
            readers: 1,
            think_ms: 60,
            hold_ms: 0,
            ..Plan::quiet(3, 0)
        }
    }

    /// Returns a plan without faults, which is the starting point for scripted scenarios.
    pub fn quiet(voters: usize, observers: usize) -> Plan {
        Plan {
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
            local_sessions: LocalSessions::Off,
            read_only: false,
            patient: false,
            restless: false,
            in_slices: false,
            certified: false,
            story: Story::None,
            hold_ms: 3_000,
            logs_authors: false,
            never_hold: Vec::new(),
        }
    }
}
