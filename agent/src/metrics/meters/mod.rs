//! The event loop's measurements of turns, commits, traffic, elections and slow requests.
//!
//! Only the event loop updates these values, so no locks are needed. All tables are bounded. The
//! overhead is two counter updates per request, one more per transaction, and one extra clock read
//! per turn.

pub mod commits;
pub mod hot_keys;
pub mod phases;
pub mod traffic;
pub mod slow_requests;
pub mod long_lists;
mod client_bytes;
mod slowness;

use zk_core::histogram::Histogram;
use zk_core::metrics::SlowWrite;
use zk_core::replica::ZabPhase;
use zk_core::{Now, Replica};
use zk_wire::Zxid;

use crate::disk::log::writer::LogStats;
use crate::disk::recovery::load::LoadSummary;
use crate::net::ClientTable;
use crate::sys::clock;
use client_bytes::ClientBytesMeter;
use commits::CommitMeter;
use phases::ZabPhaseMeter;
use slow_requests::{SlowLog, SlowRequest};
use slowness::{LatencyWindow, SLOW_SYNC_US, SLOW_WRITE_US};
use traffic::TrafficMeter;

/// Statistics for the snapshots that are written to disk.
#[derive(Debug, Default)]
pub struct SnapshotMeter {
    /// The monotonic time at which the current snapshot started.
    pub began_ms: i64,
    /// The durations of completed snapshots.
    pub took_ms: Histogram,
    /// The zxid of the newest snapshot that this process has written.
    pub newest: Option<Zxid>,
    /// The number of snapshots that could not be written.
    pub failures: u64,
    /// The reason why the latest snapshot could not be written, if it failed.
    pub last_error: Option<String>,
}

/// All measurements taken by the event loop.
#[derive(Debug, Default)]
pub struct LoopMeters {
    /// Request counts by operation, path and client.
    pub traffic: TrafficMeter,
    pub client_bytes: ClientBytesMeter,
    pub long_lists: long_lists::LongChildListMonitor,
    pub commits: CommitMeter,
    /// The durations of elections and of periods without a leader.
    pub phases: ZabPhaseMeter,
    pub slow: SlowLog,
    pub snapshots: SnapshotMeter,
    /// The time taken to load the data at startup.
    pub startup: LoadSummary,
    /// The duration of each turn, measured from when polling returns.
    pub turn_us: Histogram,
    /// The latency of each read. This is the duration of its turn, by the end of which the reply
    /// has been passed to the kernel.
    pub read_us: Histogram,
    /// The time for which each request was left unread for the sake of other clients.
    pub backpressure_us: Histogram,
    /// The duration of each transaction log sync.
    pub sync_us: Histogram,
    /// The duration of each admin query.
    pub admin_us: Histogram,
    /// The delay of each turn that started much later than scheduled.
    pub stall_ms: Histogram,
    /// The monotonic time at which the current turn started.
    pub turn_started_us: i64,
    /// The number of client frames received in the current turn.
    pub frames: u64,
    /// The number of reads since startup.
    pub reads: u64,
    /// The core's count of writes and connect requests at the end of the previous turn.
    non_reads: u64,
    log: LogStats,
    recent_syncs: LatencyWindow,
    recent_writes: LatencyWindow,
}

impl LoopMeters {
    /// Creates the meters once the server has loaded its data.
    pub fn new(startup: LoadSummary) -> LoopMeters {
        LoopMeters { startup, ..LoopMeters::default() }
    }

    /// Records that the transaction log is durable up to and including `zxid`.
    pub fn on_durable(&mut self, zxid: Zxid, log: LogStats) {
        self.commits.on_durable(zxid, self.turn_started_us);
        let before = std::mem::replace(&mut self.log, log);
        // The log's counters restart from zero when it is reopened.
        if log.syncs > before.syncs && log.sync_us >= before.sync_us {
            let syncs = log.syncs - before.syncs;
            self.sync_us.add_times(((log.sync_us - before.sync_us) / syncs) as i64, syncs);
        }
    }

    /// Records the measurements for the turn that is ending.
    #[inline]
    pub fn end_turn(&mut self, core: &mut Replica, clients: &ClientTable, now: Now) {
        let ended_us = clock::mono_us();
        self.turn_us.add(ended_us - self.turn_started_us);

        let counts = &core.metrics().counts;
        let non_reads = counts.writes + counts.connects;
        let new_non_reads =
            non_reads.saturating_sub(std::mem::replace(&mut self.non_reads, non_reads));
        let reads = std::mem::take(&mut self.frames).saturating_sub(new_non_reads);
        if reads > 0 {
            self.reads += reads;
            self.read_us.add_times(ended_us - self.turn_started_us, reads);
        }
        if let Some(write) = core.metrics().slowest.take() {
            self.add_slow_write(write, core, clients, now);
        }

        let phase = core.phase();
        if self.phases.is_new(phase) {
            self.phases.enter(phase, core.role(), now.mono_ms);
            self.commits.set_role(core.role(), phase == ZabPhase::Broadcast);
        }
        if self.commits.has_pending() {
            self.commits.on_applied(core.tree().last_zxid(), ended_us);
        }

        if self.traffic.advance_time(now.mono_ms) {
            self.client_bytes.rotate(clients);
            self.recent_syncs.rotate(&self.sync_us);
            self.recent_writes.rotate(&self.commits.total_us);
        }
        self.traffic.drain_write_samples(&mut core.metrics().written);
    }

    /// Returns the 99th percentile of the recent log syncs, if they were slow.
    pub fn slow_sync_ms(&self) -> Option<u64> {
        self.recent_syncs.slow_p99_ms(&self.sync_us, SLOW_SYNC_US)
    }

    /// Returns the 99th percentile of the recent commits, if they were slow.
    pub fn slow_write_ms(&self) -> Option<u64> {
        self.recent_writes.slow_p99_ms(&self.commits.total_us, SLOW_WRITE_US)
    }

    #[cold]
    fn add_slow_write(
        &mut self,
        write: SlowWrite,
        core: &mut Replica,
        clients: &ClientTable,
        now: Now,
    ) {
        let arrived_us = write.arrived_ms * 1000;
        let now_us = self.turn_started_us;
        let times_us = write.zxid.and_then(|zxid| self.commits.times_of(zxid));
        let (logged_us, durable_us) = times_us.unwrap_or((now_us, now_us));
        let stages_us = [
            ("leader", logged_us - arrived_us),
            ("log", durable_us - logged_us),
            ("quorum", now_us - durable_us),
        ];
        let request = SlowRequest::new(write.conn, write.op, core, clients, now);
        self.slow.add(request, &core.metrics().slowest_path, &stages_us, now.mono_ms);
    }
}
