//! Schedules snapshots and streams them to the disk, a learner or an operator.

use zk_wire::Zxid;

use super::CommitPipeline;
use crate::bugs::{self, PlantedBug};
use crate::config::Config;
use crate::effect::{Effect, LogLevel};
use crate::hash::SeededRng;
use crate::ids::PeerId;
use crate::log_events::SNAPSHOT_TAKEN;
use crate::replica::context::StepContext;
use crate::time::Now;

/// The bounds of the exponential backoff after a failed snapshot. The first delay is short because
/// files kept for the history feature are deleted immediately to free space.
const RETRY_MS_MIN: i64 = 1000;
const RETRY_MS_MAX: i64 = 60_000;
/// The size of the slices in which a snapshot is sent to a learner.
const SLICE_BYTES: usize = 64 << 10;
/// The size up to which an export's slices grow. Beyond that, the export falls behind the log.
const EXPORT_SLICE_BYTES_MAX: i64 = 1 << 20;
/// A log slows startup noticeably once it exceeds `LONG_LOG_BYTES` plus `LONG_LOG_BYTES_PER_ZNODE`
/// for each znode. Each transaction counts as its size plus `TXN_BYTES`.
const LONG_LOG_BYTES: u64 = 4 << 20;
const LONG_LOG_BYTES_PER_ZNODE: u64 = 16;
const TXN_BYTES: u64 = 128;

/// The snapshot in progress. A disk snapshot remains in progress after its last piece has been
/// encoded, until the shell reports the result.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ActiveSnapshot {
    None,
    ToDisk,
    /// A snapshot from the leader is being written. It replaces the log and all other snapshots.
    Received,
    /// A snapshot is being sent to a learner, or to an operator if `peer` is `None`. `disk_busy` is
    /// true while the result of the previous disk snapshot is still outstanding.
    Sending {
        peer: Option<PeerId>,
        disk_busy: bool,
    },
}

/// The reason why a requested snapshot has not started yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum SnapshotDelay {
    /// The log has to catch up with the tree.
    Log,
    /// A transfer or export was using the tree's cursor.
    Transfer,
}

/// An amount of transaction log data.
#[derive(Clone, Copy, Debug, Default)]
struct LogAmount {
    txns: u64,
    bytes: u64,
}

#[derive(Debug)]
pub(super) struct SnapshotScheduler {
    running: ActiveSnapshot,
    delay: Option<SnapshotDelay>,
    /// Whether a transfer was interrupted for a snapshot that has not started yet.
    is_overdue: bool,
    /// The bytes logged minus the bytes sent since the last transfer or export began.
    transfer_deficit_bytes: i64,
    /// The zxid of the last snapshot that was written.
    last: Zxid,
    /// The amount logged since the last snapshot began.
    logged: LogAmount,
    /// The next snapshot is due when either of these limits is exceeded.
    limits: LogAmount,
    /// The earliest time at which a failed snapshot is retried.
    retry_at_ms: Option<i64>,
    /// The retry delay to use after the next failure.
    retry_ms: i64,
    rng: SeededRng,
}

impl SnapshotScheduler {
    pub fn new(config: &Config, replayed: u64) -> SnapshotScheduler {
        let mut rng = SeededRng::new(config.seed);
        SnapshotScheduler {
            running: ActiveSnapshot::None,
            delay: None,
            is_overdue: false,
            transfer_deficit_bytes: 0,
            last: Zxid::NONE,
            logged: LogAmount { txns: replayed, bytes: 0 },
            limits: draw_limits(config, &mut rng),
            retry_at_ms: None,
            retry_ms: RETRY_MS_MIN,
            rng,
        }
    }

    pub fn record_txn(&mut self, txn_bytes: usize) {
        self.logged.txns += 1;
        self.logged.bytes += txn_bytes as u64;
        self.transfer_deficit_bytes += txn_bytes as i64;
    }

    pub fn deadline_ms(&self) -> i64 {
        self.retry_at_ms.unwrap_or(i64::MAX)
    }

    /// Withdraws a snapshot that is waiting for the log, so that the tree can advance again.
    pub fn stop_waiting_for_log(&mut self) {
        self.delay.take_if(|delay| *delay == SnapshotDelay::Log);
    }

    /// Marks the disk snapshot as finished. Returns whether it had been received from the leader.
    fn end_on_disk(&mut self) -> bool {
        let next = match self.running {
            ActiveSnapshot::Sending { peer, .. } => {
                ActiveSnapshot::Sending { peer, disk_busy: false }
            }
            _ => ActiveSnapshot::None,
        };
        std::mem::replace(&mut self.running, next) == ActiveSnapshot::Received
    }
}

/// Picks random limits between 50% and 100% of the configured values, so that the servers do not
/// all take snapshots at the same time.
fn draw_limits(config: &Config, rng: &mut SeededRng) -> LogAmount {
    let mut draw = |half: u64| if half == 0 { u64::MAX } else { half + rng.below(half) };
    LogAmount {
        txns: draw(u64::from(config.snapshot_txns.max(2)) / 2),
        bytes: draw(config.snapshot_log_bytes / 2),
    }
}

impl CommitPipeline {
    pub fn is_snapshot_due(&self) -> bool {
        let SnapshotScheduler { logged, limits, retry_at_ms, .. } = self.snapshots;
        let exceeds_limit = logged.txns > limits.txns || logged.bytes > limits.bytes;
        (exceeds_limit && retry_at_ms.is_none()) || self.is_snapshot_waiting()
    }

    /// Returns whether a snapshot is waiting for the log or for the tree's cursor.
    ///
    /// The tree must not advance past the disk in the meantime. To catch up with it, the log might
    /// need the disk space that is reserved for the snapshot.
    pub(super) fn is_snapshot_waiting(&self) -> bool {
        self.snapshots.delay.is_some()
    }

    /// Returns whether a transfer or export has postponed a snapshot that has not started yet.
    pub fn is_snapshot_postponed(&self) -> bool {
        self.snapshots.delay == Some(SnapshotDelay::Transfer)
    }

    fn snapshot_waits_for_log(&self) -> bool {
        self.snapshots.delay == Some(SnapshotDelay::Log)
    }

    pub fn has_long_log(&self) -> bool {
        let LogAmount { txns, bytes } = self.snapshots.logged;
        let bytes_max = LONG_LOG_BYTES + LONG_LOG_BYTES_PER_ZNODE * self.tree.len() as u64;
        txns.saturating_mul(TXN_BYTES).saturating_add(bytes) > bytes_max
    }

    /// Returns whether the last snapshot contains every applied transaction.
    pub fn is_tree_saved(&self) -> bool {
        self.snapshots.last == self.applied()
    }

    pub fn is_writing_snapshot(&self) -> bool {
        self.snapshots.running == ActiveSnapshot::ToDisk || self.snapshot_waits_for_log()
    }

    pub fn end_snapshot_pause(&mut self, now: Now) {
        self.snapshots.retry_at_ms.take_if(|at_ms| now.mono_ms >= *at_ms);
    }

    /// Starts a snapshot of the applied state, unless one is in progress or nothing has changed.
    ///
    /// A snapshot that is ahead of the log would leave a gap in the log after a power failure. If
    /// the tree is ahead, it therefore stops advancing, and the snapshot waits for the disk to
    /// catch up.
    pub fn begin_snapshot_if_idle(&mut self, cx: &mut StepContext) {
        let is_useful = self.snapshots.running == ActiveSnapshot::None && !self.is_tree_saved();
        let is_ahead = self.is_ahead_of_disk() && !bugs::on(PlantedBug::Zk4882);
        self.snapshots.delay = match self.snapshots.running {
            ActiveSnapshot::Sending { disk_busy: false, .. } => Some(SnapshotDelay::Transfer),
            _ if is_useful && is_ahead => Some(SnapshotDelay::Log),
            _ => None,
        };
        if is_useful && !is_ahead {
            self.begin_snapshot(cx, ActiveSnapshot::ToDisk);
        }
    }

    /// Starts writing the newly installed snapshot from the leader to disk.
    pub fn write_received_snapshot(&mut self, cx: &mut StepContext) {
        self.consistent = false;
        self.begin_snapshot(cx, ActiveSnapshot::Received);
    }

    /// Returns whether a snapshot from the leader is still being written.
    pub fn is_writing_received_snapshot(&self) -> bool {
        self.snapshots.running == ActiveSnapshot::Received
    }

    fn begin_snapshot(&mut self, cx: &mut StepContext, running: ActiveSnapshot) {
        let Some(tree) = self.tree.get_mut() else { return };
        let snapshots = &mut self.snapshots;
        snapshots.running = running;
        snapshots.delay = None;
        snapshots.is_overdue = false;
        snapshots.logged = LogAmount::default();
        snapshots.limits = draw_limits(cx.config, &mut snapshots.rng);

        let zxid = tree.last_zxid();
        let replaces = running == ActiveSnapshot::Received;
        cx.push(Effect::SnapshotBegin { zxid, replaces });
        tree.snapshot_begin(self.sessions.iter(), |piece| {
            let piece = cx.encode(|out| out.extend_from_slice(piece));
            cx.push(Effect::SnapshotBytes { piece, last: false });
        });
    }

    /// Cancels the disk snapshot because the state is about to be replaced.
    pub fn abandon_snapshot(&mut self, cx: &mut StepContext) {
        if self.tree.is_snapshot_running() {
            self.tree.expect_mut().snapshot_abort();
        }
        if std::mem::replace(&mut self.snapshots.running, ActiveSnapshot::None)
            != ActiveSnapshot::None
        {
            cx.push(Effect::SnapshotAbandon);
        }
    }

    /// Returns whether the previous states that the running snapshot or transfer has saved exceed
    /// the rest of the tree's budget by a 32nd of the memory limit.
    #[inline]
    pub fn has_saved_too_much(&self, config: &Config) -> bool {
        // Only the tree's budget follows a limit that is set while the server is running.
        let budget_share = usize::try_from(config.tree_bytes_max / 8).unwrap_or(usize::MAX);
        let allowed_bytes = config.pending_bytes_max.saturating_mul(2).min(budget_share);
        let excess_bytes = self.tree.saved_bytes().saturating_sub(allowed_bytes) as u64;
        excess_bytes > 0 && self.tree.weight() + excess_bytes > config.tree_bytes_max
    }

    /// Returns whether the disk snapshot has pieces left to encode.
    pub fn has_snapshot_pieces(&self) -> bool {
        self.tree.is_snapshot_running()
            && !matches!(self.snapshots.running, ActiveSnapshot::Sending { .. })
    }

    pub fn on_snapshot_slice(&mut self, cx: &mut StepContext, bytes_max: usize) {
        if !self.has_snapshot_pieces() {
            return;
        }
        let mut last = false;
        let piece = cx.encode(|out| last = self.tree.expect_mut().snapshot_slice(bytes_max, out));
        cx.push(Effect::SnapshotBytes { piece, last: false });
        if last {
            let piece = cx.encode(|out| self.tree.expect_mut().snapshot_end(out));
            cx.push(Effect::SnapshotBytes { piece, last: true });
        }
    }

    /// Records a successful snapshot. Returns whether it had been received from the leader.
    pub fn on_snapshot_taken(&mut self, cx: &mut StepContext, zxid: Zxid) -> bool {
        self.snapshots.last = zxid;
        self.snapshots.retry_ms = RETRY_MS_MIN;
        cx.log(LogLevel::Info, format!("{SNAPSHOT_TAKEN} zxid={zxid}"));
        self.snapshots.end_on_disk()
    }

    /// Schedules a retry of a failed snapshot. Returns whether it had been received from the
    /// leader.
    pub fn on_snapshot_failed(&mut self, now: Now) -> bool {
        if self.has_snapshot_pieces() {
            self.tree.expect_mut().snapshot_abort();
        }
        self.snapshots.retry_at_ms = Some(now.mono_ms + self.snapshots.retry_ms);
        self.snapshots.retry_ms = RETRY_MS_MAX.min(2 * self.snapshots.retry_ms);
        self.snapshots.logged.txns = self.snapshots.limits.txns + 1;
        self.snapshots.end_on_disk()
    }

    pub fn on_snapshot_lost(&mut self) {
        self.snapshots.last = Zxid::NONE;
    }

    /// Returns the learner that is currently receiving a snapshot, if any.
    pub fn snapshot_receiver(&self) -> Option<PeerId> {
        match self.snapshots.running {
            ActiveSnapshot::Sending { peer, .. } => peer,
            _ => None,
        }
    }

    /// Starts sending a snapshot to a learner. The tree's snapshot cursor must be free.
    pub fn begin_sending(&mut self, cx: &mut StepContext, peer: PeerId) {
        cx.send_peer(peer, |out| self.begin_transfer(Some(peer), out));
    }

    /// Returns whether the log has grown faster than the running transfer has advanced.
    pub fn is_transfer_outpaced(&self) -> bool {
        self.snapshots.transfer_deficit_bytes > 0
    }

    /// Ends the running transfer, and starts a disk snapshot as soon as the log allows it.
    pub fn replace_transfer_with_snapshot(&mut self, cx: &mut StepContext) {
        self.end_sending();
        self.snapshots.is_overdue = true;
        self.begin_snapshot_if_idle(cx);
    }

    /// Returns whether the snapshot that replaced a transfer is about to need the tree's cursor.
    pub fn is_cursor_reserved(&self) -> bool {
        self.snapshots.is_overdue && self.snapshot_waits_for_log() && self.has_disk_space
    }

    /// Starts exporting a snapshot for an operator. The tree's snapshot cursor must be free.
    pub fn begin_export(&mut self, out: &mut Vec<u8>) {
        self.begin_transfer(None, out);
    }

    fn begin_transfer(&mut self, peer: Option<PeerId>, out: &mut Vec<u8>) {
        let disk_busy = self.snapshots.running != ActiveSnapshot::None;
        self.snapshots.running = ActiveSnapshot::Sending { peer, disk_busy };
        self.snapshots.transfer_deficit_bytes = 0;
        let sessions: Vec<(i64, i32)> = self.sessions.iter().collect();
        self.tree.expect_mut().transfer_begin(&sessions, out);
    }

    pub fn is_exporting(&self) -> bool {
        matches!(self.snapshots.running, ActiveSnapshot::Sending { peer: None, .. })
    }

    /// Writes the next slice of the export. Returns whether it was the last one, or `None` if no
    /// export is in progress.
    pub fn export_slice(&mut self, slice_bytes: usize, out: &mut Vec<u8>) -> Option<bool> {
        if !self.is_exporting() {
            return None;
        }
        let deficit_bytes = self.snapshots.transfer_deficit_bytes.clamp(0, EXPORT_SLICE_BYTES_MAX);
        let last = self.encode_transfer_slice(slice_bytes.max(deficit_bytes as usize), out);
        if last {
            self.end_sending();
        }
        Some(last)
    }

    pub fn end_export(&mut self) {
        if self.is_exporting() {
            self.end_sending();
        }
    }

    /// Sends the next snapshot slice to a learner. Returns whether it was the last one.
    pub fn send_slice(&mut self, cx: &mut StepContext, peer: PeerId) -> bool {
        let mut last = false;
        cx.send_peer(peer, |out| last = self.encode_transfer_slice(SLICE_BYTES, out));
        if last {
            self.end_sending();
        }
        last
    }

    fn encode_transfer_slice(&mut self, bytes_max: usize, out: &mut Vec<u8>) -> bool {
        let start = out.len();
        let last = self.tree.expect_mut().transfer_slice(bytes_max, out);
        self.snapshots.transfer_deficit_bytes -= (out.len() - start) as i64;
        last
    }

    /// Ends the snapshot transfer or export, if one is in progress.
    pub fn end_sending(&mut self) {
        let ActiveSnapshot::Sending { disk_busy, .. } = self.snapshots.running else { return };
        self.snapshots.running =
            if disk_busy { ActiveSnapshot::ToDisk } else { ActiveSnapshot::None };
        if self.tree.is_snapshot_running() {
            self.tree.expect_mut().snapshot_abort();
        }
    }
}
