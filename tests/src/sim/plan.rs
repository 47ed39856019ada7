//! What a run is made of. Each seed draws its own ensemble, workload and subset of faults: a fault
//! that never stops hides those that need a quiet moment.

use zk_core::LocalSessions;

use crate::rng::Rng;

/// A kind of fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Fault {
    /// A process ends; the page cache stays.
    Crash,
    /// A process ends between two effects of one step.
    CrashMidStep,
    /// A machine loses power: what is not synced may be lost, torn or there.
    Power,
    /// All machines lose power at once.
    PowerAll,
    /// The newest leader's process ends.
    CrashLeader,
    /// A leader's process ends while it sends its database, or right after.
    CrashInSnap,
    /// Some members restart one after the other.
    Rolling,
    /// Two servers do not hear each other.
    Cut,
    /// One of them does not hear the other.
    CutOneWay,
    /// One server receives nothing, or nothing that it sends arrives.
    Isolate,
    /// The newest leader and the others do not hear each other; some clients stay with it.
    IsolateLeader,
    /// The ensemble falls into two halves.
    Halves,
    /// The network is whole again.
    Mend,
    /// A connection between servers breaks.
    Reset,
    /// It breaks, and one of the two does not notice: a second one comes beside it.
    HalfOpen,
    /// A server is paused.
    Pause,
    /// A client's connection breaks.
    Hangup,
    /// A disk is slow for a while.
    SlowDisk,
    /// A sync fails, and the process ends.
    FailedSync,
    /// A disk is full for a while.
    FullDisk,
    /// A bit of durable data flips while the server is down.
    BitFlip,
    /// A wall clock jumps.
    ClockJump,
    /// A server loses its disk.
    Wipe,
    /// A client asks for another configuration: servers join, leave, or change their role.
    Reconfig,
    /// A disk does nothing for longer than the longest session lives, then goes on.
    HungDisk,
    /// A disk refuses some of what is asked of it, once or for a while.
    Refusal,
    /// A disk has no free space for the next database that its server receives, for a while.
    NoRoom,
    /// The next log that is cut has a damaged record.
    DamagedCut,
    /// A server shows the certificate of another one, or a client's, for a while.
    WrongCertificate,
    /// The list is edited in the files, and members restart or reload in any order.
    EditList,
    /// The operator asks for another list or another leader.
    Order,
    /// The files of one server, or of most, are damaged.
    Damage,
    /// A member is started without its server lines.
    Standalone,
    /// One server, a quorum or all go back to a disk image or a backup.
    Restore,
    /// The ensemble is recovered from one server's data.
    Recover,
    /// A server starts without its log.
    LostLog,
    /// A server's tree changes without a txn.
    WrongTree,
    /// A server stops in order, and hands its connections to the next process.
    Restart,
    /// The newest leader does so.
    RestartLeader,
    /// A learner's connection to its leader breaks.
    Flap,
    /// A client gives its connection up, and its server does not notice.
    Abandon,
    /// While another list is proposed, one of its voters gets a file in which it has no vote.
    EditInOrder,
    /// One peer port of a server silently drops new connections.
    Firewall,
    /// Servers get new addresses, or one is put behind NAT.
    MoveHost,
    /// Another server runs on a copy of a member's disk.
    CopyDisk,
}

/// What the operator does in a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Story {
    /// Nothing.
    None,
    /// Lists change, and files are damaged.
    Changes,
    /// The same, and histories fork.
    Forks,
    /// One tree becomes false.
    FalseTree,
}

impl Fault {
    /// Every kind.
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

    /// The kinds that a [`Story`] is made of.
    const OF_OPERATORS: &[Fault] =
        Fault::ALL.split_at(KINDS_WITHOUT_HOLDS).0.split_at(MACHINE_KINDS).1;

    /// The kinds that are aimed at held clients.
    const OF_HOLDS: &[Fault] = &[Fault::Restart, Fault::RestartLeader, Fault::Flap, Fault::Abandon];

    /// Whether the operator causes it.
    pub fn is_of_operator(self) -> bool {
        matches!(self, Fault::EditInOrder | Fault::MoveHost | Fault::CopyDisk)
            || Fault::OF_OPERATORS.contains(&self)
    }

    /// For reports.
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

/// What a run is made of.
#[derive(Clone, Debug)]
pub struct Plan {
    pub voters: usize,
    pub observers: usize,
    /// Servers that the first configuration does not name; they join by a reconfig, if at all.
    pub spares: usize,
    /// The ensemble may be changed by its clients.
    pub reconfigs: bool,
    /// Learners are brought up from the log on disk.
    pub from_log: bool,
    /// Servers apply nothing ahead of their disks, as if they had reached the limit for that.
    pub waits_for_disk: bool,
    /// The approximate number of txns after which the next epoch begins.
    pub epoch_txns_max: u32,
    /// A session with two ephemerals ends in several txns, and two children are listed in slices.
    pub in_slices: bool,
    /// Voters are grouped by threes, and a quorum is a majority of groups.
    pub groups: bool,
    pub clients: usize,
    /// The last of them keeps a copy of the tree by watches.
    pub mirrors: bool,
    /// How many of them only read and sync.
    pub readers: usize,
    /// Requests that a client has under way at most.
    pub pipeline: usize,
    /// Mean pause between two requests of a client, in ms.
    pub think_ms: usize,
    /// Session timeout that clients ask for, in ms.
    pub timeout_ms: i32,
    /// Simulated time of the part with faults, in ms.
    pub faults_ms: i64,
    /// How often a fault comes, mean in ms; 0 for never.
    pub fault_every_ms: usize,
    /// The kinds that come.
    pub faults: Vec<Fault>,
    /// One packet in N is late by up to 80 ms.
    pub late_one_in: usize,
    /// Txns after which servers take snapshots.
    pub snapshot_txns: u32,
    /// A member may lose its disk; then empty disks ask before they vote.
    pub wipes: bool,
    /// Whether new sessions are local.
    pub local_sessions: LocalSessions,
    /// A server without a leader serves reads, and every second client accepts that.
    pub read_only: bool,
    /// Every second client waits for ever: it never times out or closes a connection by itself.
    pub patient: bool,
    /// Clients often leave with writes in flight. Some then begin their xids again, as kazoo does; the
    /// others send before their handshake is answered. All read their replies late at times.
    pub restless: bool,
    /// Servers connect by TLS and have to show certificates for their hosts.
    pub certified: bool,
    /// What the operator does.
    pub story: Story,
    /// `agent.holdMs`.
    pub hold_ms: i64,
    /// Txns name their author. Their length changes a run, so the seeds of fixed tests have none.
    pub logs_authors: bool,
    /// Servers for which that is 0. As leaders they log no resumes, like those of other versions.
    pub never_hold: Vec<usize>,
}

/// The first N kinds of faults are drawn from a seed's first random stream. Later kinds have a
/// stream of their own, so that adding a kind does not change the runs that do not use it.
const FIRST_KINDS: usize = 24;
/// The kinds before those of operators.
const MACHINE_KINDS: usize = 29;
/// The kinds before those that are aimed at held clients.
const KINDS_WITHOUT_HOLDS: usize = 37;

impl Plan {
    /// The plan of a seed.
    pub fn of(seed: u64) -> Plan {
        let mut plan = match Rng::new(seed ^ 0x4e1d).one_in(8) {
            true => Plan::held_clients(seed),
            false => Plan::without_holds(seed).with_holds(seed).with_edits_in_orders(seed),
        };
        if Rng::new(seed ^ 0xf17e).one_in(4) {
            plan.faults.push(Fault::Firewall);
        }
        Plan { logs_authors: seed % 5 == 3, ..plan.with_other_hosts(seed) }
    }

    /// In some runs disks are copied. Hosts also move, unless other faults write their first addresses.
    pub fn with_other_hosts(mut self, seed: u64) -> Plan {
        if !self.certified && !self.is_witnessed() && Rng::new(seed ^ 0xc0b1).one_in(3) {
            self.faults.push(Fault::CopyDisk);
            if self.story == Story::None && !self.reconfigs {
                self.faults.push(Fault::MoveHost);
            }
        }
        self
    }

    /// In every third run with changing lists, the operator also edits files while an order is pending.
    fn with_edits_in_orders(mut self, seed: u64) -> Plan {
        let changes_lists = matches!(self.story, Story::Changes | Story::Forks);
        if changes_lists && Rng::new(seed ^ 0xed17).one_in(3) {
            self.faults.extend(std::iter::repeat_n(Fault::EditInOrder, 1 + self.faults.len() / 6));
        }
        self
    }

    /// Busy clients whose servers lose their leader all the time, mostly for a moment.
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

    /// Lets servers hold their clients, in seven of eight runs, and adds faults that make them do so.
    pub fn with_holds(mut self, seed: u64) -> Plan {
        let mut rng = Rng::new(seed ^ 0x401d);
        self.hold_ms = *rng.pick(&[0, 500, 3_000, 3_000, 3_000, 3_000, 3_000, 60_000]);
        if rng.one_in(6) {
            self.never_hold = (0..self.servers()).filter(|_| rng.one_in(3)).collect();
        }
        self.faults.extend(Fault::OF_HOLDS.iter().filter(|_| rng.one_in(3)));
        self
    }

    /// Every second seed has an operator.
    pub fn without_holds(seed: u64) -> Plan {
        let (mut plan, mut rng) = (Plan::without_operator(seed), Rng::new(seed ^ 0x0be7));
        let (story, kinds) = match rng.below(16) {
            0..=2 => (Story::Changes, &Fault::OF_OPERATORS[..3]),
            3..=6 => (Story::Forks, &Fault::OF_OPERATORS[..7]),
            7 => (Story::FalseTree, &[Fault::WrongTree][..]),
            8 | 9 => return Plan { restless: true, ..plan },
            10 | 11 => return Plan { restless: true, in_slices: true, ..plan },
            12 | 13 => return Plan { in_slices: true, ..plan },
            _ => return plan,
        };
        (plan.story, plan.wipes, plan.groups, plan.certified) = (story, true, false, false);
        plan.voters = plan.voters.clamp(if story == Story::FalseTree { 3 } else { 1 }, 5);
        (plan.observers, plan.fault_every_ms) =
            (plan.observers.min(1), plan.fault_every_ms.max(600));
        plan.spares = rng.below(4).min(6 - plan.voters - plan.observers);
        if plan.is_witnessed() {
            plan.reconfigs = rng.one_in(2);
            plan.faults.retain(|fault| !matches!(fault, Fault::Reconfig | Fault::Wipe));
            (plan.mirrors, plan.read_only, plan.think_ms) = (false, false, plan.think_ms.max(150));
        }
        // Most jobs begin in a whole ensemble, which a cut network never is.
        plan.faults.retain(|_| rng.one_in(2));
        let weight = 1 + plan.faults.len() / 4;
        let chosen =
            kinds.iter().filter(|_| kinds.len() == 1 || rng.one_in(2)).chain([&Fault::Mend]);
        plan.faults.extend(chosen.flat_map(|kind| std::iter::repeat_n(*kind, weight)));
        plan
    }

    /// Whether the run is verified by its znodes, because a zxid does not name one state.
    pub fn is_witnessed(&self) -> bool {
        matches!(self.story, Story::Forks | Story::FalseTree)
    }

    /// Three servers mostly, up to seven, and up to two observers.
    pub fn without_operator(seed: u64) -> Plan {
        let mut rng = Rng::new(seed ^ 0x5eed);
        let voters = *rng.pick(&[1, 2, 3, 3, 3, 3, 3, 3, 4, 5, 5, 5, 6, 7]);
        let keep = *rng.pick(&[1, 2, 2, 3]);
        let (first, later) = Fault::ALL[..MACHINE_KINDS].split_at(FIRST_KINDS);
        let mut faults = first.to_vec();
        faults.retain(|_| rng.below(4) < keep);
        let mut apart = Rng::new(seed ^ 0xd15c);
        let (troubled, patient) = (apart.one_in(2), apart.one_in(3));
        faults.extend(later.iter().filter(|_| troubled && apart.one_in(2)));
        let certified = apart.one_in(3);
        let observers = if voters < 6 { *rng.pick(&[0, 0, 0, 1, 2]) } else { 0 };
        let groups = voters >= 5 && rng.one_in(4);
        // Hierarchical quorums cannot be changed in steps.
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
            // A server that is in no configuration yet has no host there.
            certified: certified && !reconfigs,
            story: Story::None,
            hold_ms: 0,
            logs_authors: false,
            never_hold: Vec::new(),
        }
    }

    /// All servers, the spares included.
    pub fn servers(&self) -> usize {
        self.voters + self.observers + self.spares
    }

    /// Three servers whose leader is often cut off, while their clients often connect again.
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

    /// A quiet ensemble: what a scripted schedule begins with.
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
