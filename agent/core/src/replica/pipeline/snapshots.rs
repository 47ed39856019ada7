//! When a snapshot is due, and where the running one goes: to the disk, a learner or an operator.

use zk_wire::Zxid;

use super::Pipeline;
use crate::bugs::{self, Bug};
use crate::config::Config;
use crate::effect::{Effect, Level};
use crate::hash::Rng;
use crate::ids::PeerId;
use crate::log_events::SNAPSHOT_TAKEN;
use crate::replica::cx::Cx;
use crate::time::Now;

/// The pause after a failed snapshot doubles between these. The first is short, because the history
/// makes room at once.
const RETRY_MS_MIN: i64 = 1000;
const RETRY_MS_MAX: i64 = 60_000;
/// Bytes of the database that are handed to the network at once.
const SLICE_BYTES: usize = 64 << 10;
/// A log is long when it exceeds `LONG_LOG_BYTES` plus `LONG_LOG_BYTES_PER_ZNODE` for each znode.
/// Each txn counts with its size plus `TXN_BYTES`. Replaying a long log is a large part of a start.
const LONG_LOG_BYTES: u64 = 4 << 20;
const LONG_LOG_BYTES_PER_ZNODE: u64 = 16;
const TXN_BYTES: u64 = 128;

/// The running snapshot. One for the disk runs until the disk reports its result, which is later than
/// its last piece.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Running {
    None,
    ToDisk,
    /// A leader's database is written. It replaces the log and all other snapshots.
    Received,
    /// To a learner, or without a `peer` to an operator. `disk_busy`: the disk has all pieces of the
    /// snapshot before, and has not reported yet.
    Sending {
        peer: Option<PeerId>,
        disk_busy: bool,
    },
}

/// An amount of transaction log data.
#[derive(Clone, Copy, Debug, Default)]
struct LogAmount {
    txns: u64,
    bytes: u64,
}

#[derive(Debug)]
pub(super) struct Snapshots {
    running: Running,
    /// The next snapshot begins as soon as the log has caught up with the tree.
    pub waits_for_log: bool,
    /// The zxid of the last snapshot that was written.
    last: Zxid,
    /// Txns that were logged since the last snapshot began, and their bytes.
    logged: LogAmount,
    /// The next snapshot is due above one of these numbers.
    limits: LogAmount,
    /// After a failure no snapshot is due until this time.
    retry_at_ms: Option<i64>,
    /// The pause after the next failure.
    retry_ms: i64,
    rng: Rng,
}

impl Snapshots {
    pub fn new(config: &Config, replayed: u64) -> Snapshots {
        let mut rng = Rng::new(config.seed);
        Snapshots {
            running: Running::None,
            waits_for_log: false,
            last: Zxid::NONE,
            logged: LogAmount { txns: replayed, bytes: 0 },
            limits: draw_limits(config, &mut rng),
            retry_at_ms: None,
            retry_ms: RETRY_MS_MIN,
            rng,
        }
    }

    pub fn count(&mut self, txn_bytes: usize) {
        self.logged.txns += 1;
        self.logged.bytes += txn_bytes as u64;
    }

    pub fn deadline_ms(&self) -> i64 {
        self.retry_at_ms.unwrap_or(i64::MAX)
    }

    /// The disk has reported its snapshot. Returns whether that was a received database.
    fn end_on_disk(&mut self) -> bool {
        let next = match self.running {
            Running::Sending { peer, .. } => Running::Sending { peer, disk_busy: false },
            _ => Running::None,
        };
        std::mem::replace(&mut self.running, next) == Running::Received
    }
}

/// Draws limits between half of the settings and all of them, so that servers do not take their
/// snapshots at the same time.
fn draw_limits(config: &Config, rng: &mut Rng) -> LogAmount {
    let mut draw = |half: u64| if half == 0 { u64::MAX } else { half + rng.below(half) };
    LogAmount {
        txns: draw(u64::from(config.snapshot_txns.max(2)) / 2),
        bytes: draw(config.snapshot_log_bytes / 2),
    }
}

impl Pipeline {
    pub fn is_snapshot_due(&self) -> bool {
        let Snapshots { logged, limits, retry_at_ms, .. } = self.snapshots;
        let exceeds_limit = logged.txns > limits.txns || logged.bytes > limits.bytes;
        (exceeds_limit && retry_at_ms.is_none()) || self.snapshot_waits_for_log()
    }

    pub(super) fn snapshot_waits_for_log(&self) -> bool {
        self.snapshots.waits_for_log
    }

    pub fn has_long_log(&self) -> bool {
        let LogAmount { txns, bytes } = self.snapshots.logged;
        let bytes_max = LONG_LOG_BYTES + LONG_LOG_BYTES_PER_ZNODE * self.tree.len() as u64;
        txns.saturating_mul(TXN_BYTES).saturating_add(bytes) > bytes_max
    }

    pub fn writes_snapshot(&self) -> bool {
        self.snapshots.running == Running::ToDisk || self.snapshot_waits_for_log()
    }

    pub fn end_snapshot_pause(&mut self, now: Now) {
        self.snapshots.retry_at_ms.take_if(|at_ms| now.mono_ms >= *at_ms);
    }

    /// Begins a snapshot of the applied state, unless one runs or nothing has changed.
    ///
    /// A snapshot ahead of the log would leave a gap in the log after a power loss. So if the tree is
    /// ahead, it stops there, and the snapshot stays due until the disk has caught up.
    pub fn begin_snapshot_if_idle(&mut self, cx: &mut Cx) {
        let is_useful =
            self.snapshots.running == Running::None && self.snapshots.last != self.applied();
        let is_ahead = self.applied() > self.durable && !bugs::on(Bug::Zk4882);
        self.snapshots.waits_for_log = is_useful && is_ahead;
        if is_useful && !is_ahead {
            self.begin_snapshot(cx, Running::ToDisk);
        }
    }

    /// Begins to write the leader's database, which was installed just now.
    pub fn write_received(&mut self, cx: &mut Cx) {
        self.consistent = false;
        self.begin_snapshot(cx, Running::Received);
    }

    /// Whether a received database is not on disk yet.
    pub fn writes_received(&self) -> bool {
        self.snapshots.running == Running::Received
    }

    fn begin_snapshot(&mut self, cx: &mut Cx, running: Running) {
        let snapshots = &mut self.snapshots;
        snapshots.running = running;
        snapshots.logged = LogAmount::default();
        snapshots.limits = draw_limits(cx.config, &mut snapshots.rng);

        let zxid = self.tree.last_zxid();
        let replaces = running == Running::Received;
        cx.push(Effect::SnapshotBegin { zxid, replaces });
        self.tree.snapshot_begin(self.sessions.iter(), |piece| {
            let piece = cx.encode(|out| out.extend_from_slice(piece));
            cx.push(Effect::SnapshotBytes { piece, last: false });
        });
    }

    /// Gives up the snapshot for the disk, because the state is about to be replaced.
    pub fn abandon_snapshot(&mut self, cx: &mut Cx) {
        if self.tree.snapshot_runs() {
            self.tree.snapshot_abort();
        }
        if std::mem::replace(&mut self.snapshots.running, Running::None) != Running::None {
            cx.push(Effect::SnapshotAbandon);
        }
    }

    /// Whether a snapshot for the disk has more pieces.
    pub fn has_snapshot_pieces(&self) -> bool {
        self.tree.snapshot_runs() && !matches!(self.snapshots.running, Running::Sending { .. })
    }

    pub fn on_snapshot_slice(&mut self, cx: &mut Cx, bytes_max: usize) {
        if !self.has_snapshot_pieces() {
            return;
        }
        let mut last = false;
        let piece = cx.encode(|out| last = self.tree.snapshot_slice(bytes_max, out));
        cx.push(Effect::SnapshotBytes { piece, last: false });
        if last {
            let piece = cx.encode(|out| self.tree.snapshot_end(out));
            cx.push(Effect::SnapshotBytes { piece, last: true });
        }
    }

    /// Returns whether the snapshot was a received database.
    pub fn on_snapshot_taken(&mut self, cx: &mut Cx, zxid: Zxid) -> bool {
        self.snapshots.last = zxid;
        self.snapshots.retry_ms = RETRY_MS_MIN;
        cx.log(Level::Info, format!("{SNAPSHOT_TAKEN} zxid={zxid}"));
        self.snapshots.end_on_disk()
    }

    /// Returns whether the snapshot was a received database.
    pub fn on_snapshot_failed(&mut self, now: Now) -> bool {
        if self.has_snapshot_pieces() {
            self.tree.snapshot_abort();
        }
        self.snapshots.retry_at_ms = Some(now.mono_ms + self.snapshots.retry_ms);
        self.snapshots.retry_ms = RETRY_MS_MAX.min(2 * self.snapshots.retry_ms);
        self.snapshots.logged.txns = self.snapshots.limits.txns + 1;
        self.snapshots.end_on_disk()
    }

    pub fn on_snapshot_lost(&mut self) {
        self.snapshots.last = Zxid::NONE;
    }

    /// The learner to which the database is being sent.
    pub fn database_receiver(&self) -> Option<PeerId> {
        match self.snapshots.running {
            Running::Sending { peer, .. } => peer,
            _ => None,
        }
    }

    /// Begins to send the database to a learner. The tree's snapshot cursor must be free.
    pub fn begin_sending(&mut self, cx: &mut Cx, peer: PeerId) {
        cx.send_peer(peer, |out| self.begin_wire(Some(peer), out));
    }

    /// The same for an operator.
    pub fn begin_export(&mut self, out: &mut Vec<u8>) {
        self.begin_wire(None, out);
    }

    fn begin_wire(&mut self, peer: Option<PeerId>, out: &mut Vec<u8>) {
        let disk_busy = self.snapshots.running != Running::None;
        self.snapshots.running = Running::Sending { peer, disk_busy };
        let sessions: Vec<(i64, i32)> = self.sessions.iter().collect();
        self.tree.wire_begin(&sessions, out);
    }

    fn exports(&self) -> bool {
        matches!(self.snapshots.running, Running::Sending { peer: None, .. })
    }

    /// Writes the operator's next slice. Returns whether it was the last one; `None` if no export runs.
    pub fn export_slice(&mut self, bytes_max: usize, out: &mut Vec<u8>) -> Option<bool> {
        if !self.exports() {
            return None;
        }
        let last = self.tree.wire_slice(bytes_max, out);
        if last {
            self.end_sending();
        }
        Some(last)
    }

    pub fn end_export(&mut self) {
        if self.exports() {
            self.end_sending();
        }
    }

    /// Sends the next slice of the database. Returns whether it was the last one.
    pub fn send_slice(&mut self, cx: &mut Cx, peer: PeerId) -> bool {
        let mut last = false;
        cx.send_peer(peer, |out| last = self.tree.wire_slice(SLICE_BYTES, out));
        if last {
            self.end_sending();
        }
        last
    }

    /// Stops sending the database, if it is being sent.
    pub fn end_sending(&mut self) {
        let Running::Sending { disk_busy, .. } = self.snapshots.running else { return };
        self.snapshots.running = if disk_busy { Running::ToDisk } else { Running::None };
        if self.tree.snapshot_runs() {
            self.tree.snapshot_abort();
        }
    }
}
