//! What the loop measures for operators: turns, commits, traffic, elections and slow requests.
//!
//! Only the loop writes here, so nothing takes a lock. All tables are bounded, and allocate only until
//! they are full. A request costs two counters, a txn one more, and a turn one more reading of the clock.

pub mod commits;
pub mod hot;
pub mod phases;
pub mod traffic;
pub mod slow;
pub mod long_lists;

use zk_core::histogram::Histogram;
use zk_core::measures::SlowWrite;
use zk_core::replica::ZabPhase;
use zk_core::{Now, Replica};
use zk_wire::Zxid;

use crate::disk::log::writer::LogStats;
use crate::disk::recovery::load::Loaded;
use crate::net::Clients;
use crate::sys::clock;
use commits::Commits;
use phases::Phases;
use slow::{SlowLog, SlowRequest};
use traffic::Traffic;

/// The snapshots for the disk.
#[derive(Debug, Default)]
pub struct Snapshots {
    /// When the running one began, `Now::mono_ms`.
    pub began_ms: i64,
    /// How long they took.
    pub took_ms: Histogram,
    /// The newest one of this process.
    pub newest: Option<Zxid>,
    /// Those that could not be written.
    pub failures: u64,
}

/// All measurements of the loop.
#[derive(Debug, Default)]
pub struct Meters {
    /// Requests by operation, path and client.
    pub traffic: Traffic,
    /// Znodes with too many children.
    pub long_lists: long_lists::LongLists,
    /// The stages of txns.
    pub commits: Commits,
    /// Elections, and the time without a leader.
    pub phases: Phases,
    /// The latest slow requests.
    pub slow: SlowLog,
    pub snapshots: Snapshots,
    /// How long the start took.
    pub started: Loaded,
    /// From the end of the poll to the end of the turn.
    pub turn_us: Histogram,
    /// The same for each read: its reply has been handed to the kernel by then.
    pub read_us: Histogram,
    /// Syncs of the log.
    pub sync_us: Histogram,
    /// Pieces of work for the admin port.
    pub admin_us: Histogram,
    /// Turns that began much too late, by how late they were.
    pub stall_ms: Histogram,
    /// When this turn began, on the clock of `Now::mono_ms`.
    pub began_us: i64,
    /// Frames of clients in this turn.
    pub frames: u64,
    /// Reads since the start.
    pub reads: u64,
    /// The core's count of the frames that are no reads, after the last turn.
    non_reads: u64,
    log: LogStats,
}

impl Meters {
    /// The meters of a server that has loaded its data.
    pub fn new(started: Loaded) -> Meters {
        Meters { started, ..Meters::default() }
    }

    /// The log has reported txns as durable.
    pub fn on_durable(&mut self, zxid: Zxid, log: LogStats) {
        self.commits.on_durable(zxid, self.began_us);
        let before = std::mem::replace(&mut self.log, log);
        // A log that was opened again counts from 0.
        if log.syncs > before.syncs && log.sync_us >= before.sync_us {
            let syncs = log.syncs - before.syncs;
            self.sync_us.add_times(((log.sync_us - before.sync_us) / syncs) as i64, syncs);
        }
    }

    /// Measures a turn.
    #[inline]
    pub fn end_turn(&mut self, core: &mut Replica, clients: &Clients, now: Now) {
        let ended_us = clock::mono_us();
        self.turn_us.add(ended_us - self.began_us);

        let counts = &core.measures().counts;
        let non_reads = counts.writes + counts.connects;
        let new_non_reads =
            non_reads.saturating_sub(std::mem::replace(&mut self.non_reads, non_reads));
        let reads = std::mem::take(&mut self.frames).saturating_sub(new_non_reads);
        if reads > 0 {
            self.reads += reads;
            self.read_us.add_times(ended_us - self.began_us, reads);
        }
        if let Some(write) = core.measures().slowest.take() {
            self.add_slow_write(write, core, clients, now);
        }

        let phase = core.phase();
        if self.phases.is_new(phase) {
            self.phases.enter(phase, core.role(), now.mono_ms);
            self.commits.set_role(core.role(), phase == ZabPhase::Broadcast);
        }
        if self.commits.are_pending() {
            self.commits.on_applied(core.tree().last_zxid(), ended_us);
        }

        self.traffic.pass_time(now.mono_ms);
        self.traffic.take_written(&mut core.measures().written);
    }

    #[cold]
    fn add_slow_write(
        &mut self,
        write: SlowWrite,
        core: &mut Replica,
        clients: &Clients,
        now: Now,
    ) {
        let arrived_us = write.arrived_ms * 1000;
        let now_us = self.began_us;
        let (logged_us, durable_us) = self.commits.times_of(write.zxid).unwrap_or((now_us, now_us));
        let stages_us = [
            ("leader", logged_us - arrived_us),
            ("log", durable_us - logged_us),
            ("quorum", now_us - durable_us),
        ];
        let request = SlowRequest::of(write.conn, write.op, core, clients, now);
        self.slow.add(request, &core.measures().slowest_path, &stages_us, now.mono_ms);
    }
}
