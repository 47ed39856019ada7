//! The commit pipeline, which owns the tree, the sessions and the pending transactions.
//!
//! A transaction is first logged, and then becomes durable and committed in either order. It is
//! applied once it is committed, subject to the limits in `apply_ahead.rs`. It does not manage
//! connections or peers.

mod tree_slot;
mod sequencer;
mod authors;
mod write;
mod create_check;
mod session_close;
mod apply_ahead;
mod apply;
mod snapshots;
mod reaper;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use zk_wire::header::RequestHeader;
use zk_wire::{Op, Zxid};

use super::context::StepContext;
use super::rate_limit::LogRateLimit;
use crate::bugs::{self, PlantedBug};
use crate::config::Config;
use crate::effect::{Effect, LogLevel};
use crate::log_events::{LOG_FULL, LOG_HAS_SPACE};
use crate::members::EnsembleMembership;
use crate::pending::{PendingQueue, UnappliedWrite};
use crate::request::OutstandingChanges;
use crate::request::prepare::CONFIG_PATH;
use crate::session::SessionTable;
use crate::time::Now;
use crate::tree::DataTree;
use crate::zab::message::DigestComparison;

pub use apply::{TreeListener, ZnodeChange};
pub use sequencer::{TxnRole, TxnSequencer};
use tree_slot::TreeSlot;
pub use tree_slot::{TreePresence, TreeSize};
pub use write::WriteRequest;

/// The replicated state and the transactions that are about to change it.
///
/// The invariants `durable <= logged` and `applied <= committed` always hold.
#[derive(Debug)]
pub struct CommitPipeline {
    /// The tree as of the last applied transaction, unless it has been released.
    tree: TreeSlot,
    /// Whether the tree is known to be consistent. A leader's snapshot may be fuzzy, so this is
    /// false from its arrival until this server has caught up.
    consistent: bool,
    sessions: SessionTable,
    /// Sessions whose closeSession was proposed before their createSession was applied.
    closed_early: BTreeSet<i64>,
    /// All transactions that are logged but not yet applied.
    pending: PendingQueue,
    /// The changes from pending transactions that this server prepared. It is empty whenever
    /// `pending` is empty.
    outstanding: OutstandingChanges,
    /// The newest logged zxid. It decreases only if the state is replaced or an epoch rollover
    /// fails.
    logged: Zxid,
    /// The newest zxid on this server's disk. It decreases only if the state is replaced.
    durable: Zxid,
    /// The newest zxid on the disks of a quorum. It decreases only if the state is replaced.
    committed: Zxid,
    ahead: apply_ahead::ApplyAheadWindow,
    /// Whether there is disk space for the log. Without it, this server creates no transactions.
    has_disk_space: bool,
    /// Tree digests recorded at regular intervals, oldest first.
    digests: VecDeque<(Zxid, u64)>,
    /// Whether a digest mismatch has been logged. It is logged only once.
    mismatch_logged: bool,
    /// Limits the warnings about transactions that are too large.
    size_warnings: LogRateLimit,
    comparison: DigestComparison,
    /// The first zxid included in `comparison`. Older transactions carry digests from earlier
    /// leaders.
    compare_from: Zxid,
    authors: authors::AuthorEncoder,
    ending: session_close::SessionCleanup,
    snapshots: snapshots::SnapshotScheduler,
    reaper: reaper::ZnodeReaper,
}

impl CommitPipeline {
    /// Creates a pipeline from recovered state. `replayed` is the number of transactions logged
    /// since the last snapshot.
    pub fn new(
        config: &Config,
        tree: DataTree,
        recovered_sessions: BTreeMap<i64, i32>,
        replayed: u64,
        now: Now,
    ) -> CommitPipeline {
        let mut sessions = SessionTable::new(config.tick_ms);
        sessions.advance(now);
        sessions.replace(recovered_sessions);

        // A ZooKeeper snapshot may contain ephemerals whose session is unknown. Add such sessions
        // so that they expire and their ephemerals are deleted, unless the client reconnects.
        for (session, _) in tree.ephemerals_by_session() {
            if sessions.find(session).is_none() {
                sessions.add(session, config.session_timeout_min_ms);
            }
        }

        let last = tree.last_zxid();
        CommitPipeline {
            tree: TreeSlot::new(tree),
            consistent: true,
            sessions,
            closed_early: BTreeSet::new(),
            pending: PendingQueue::default(),
            outstanding: OutstandingChanges::default(),
            logged: last,
            durable: last,
            committed: last,
            ahead: apply_ahead::ApplyAheadWindow::default(),
            has_disk_space: true,
            digests: VecDeque::new(),
            mismatch_logged: false,
            size_warnings: LogRateLimit::default(),
            comparison: DigestComparison::default(),
            compare_from: Zxid::ZERO,
            authors: authors::AuthorEncoder::default(),
            ending: session_close::SessionCleanup::default(),
            snapshots: snapshots::SnapshotScheduler::new(config, replayed),
            reaper: reaper::ZnodeReaper::default(),
        }
    }

    /// Asserts the invariants that must hold between steps.
    pub fn check(&self) {
        let applied = self.applied();
        let idle = self.pending.is_empty();
        assert!(self.durable <= self.logged, "{:?} is durable but was never logged", self.durable);
        assert!(applied <= self.committed, "{applied:?} was applied before it was committed");
        assert!(
            !idle || self.outstanding.is_empty(),
            "uncommitted changes outlived their transaction"
        );
        assert!(
            !idle || applied == self.logged,
            "a logged transaction is neither applied nor pending"
        );
    }

    /// Returns the tree, or its stand-in if it has been released.
    pub fn tree(&self) -> &DataTree {
        &self.tree
    }

    #[inline]
    pub fn has_tree(&self) -> bool {
        !self.tree.is_released()
    }

    /// Returns the proof that voting and serving need, or `None` if the tree has been released.
    pub fn tree_presence(&self) -> Option<TreePresence<'_>> {
        self.tree.presence()
    }

    pub fn tree_size(&self) -> TreeSize {
        self.tree.size()
    }

    pub fn sessions(&self) -> &SessionTable {
        &self.sessions
    }

    pub fn sessions_mut(&mut self) -> &mut SessionTable {
        &mut self.sessions
    }

    pub fn pending(&self) -> &PendingQueue {
        &self.pending
    }

    pub fn digests(&self) -> impl Iterator<Item = (Zxid, u64)> + '_ {
        self.digests.iter().copied()
    }

    pub fn comparison(&self) -> DigestComparison {
        self.comparison
    }

    /// Records how much this tree's digest differs from the digest that a quorum agrees on.
    pub fn set_digest_difference(&mut self, difference: u64) {
        self.comparison.difference = difference;
    }

    pub fn compare_from(&mut self, zxid: Zxid) {
        self.compare_from = zxid;
    }

    pub fn logged(&self) -> Zxid {
        self.logged
    }

    pub fn durable(&self) -> Zxid {
        self.durable
    }

    pub fn committed(&self) -> Zxid {
        self.committed
    }

    pub fn applied(&self) -> Zxid {
        self.tree.last_zxid()
    }

    pub fn is_all_durable(&self) -> bool {
        self.durable == self.logged
    }

    pub fn has_disk_space(&self) -> bool {
        self.has_disk_space
    }

    /// Returns whether the log is full, and transactions of the tree in memory are waiting for it.
    pub fn waits_for_space(&self) -> bool {
        !self.has_disk_space && !self.is_all_durable() && self.has_tree()
    }

    /// Returns whether the tree contains transactions that are not on this server's disk.
    pub fn is_ahead_of_disk(&self) -> bool {
        self.applied() > self.durable
    }

    pub fn is_consistent(&self) -> bool {
        self.consistent
    }

    pub fn on_durable(&mut self, zxid: Zxid) {
        // The zxid comes from our own log writer, so an invalid value is a bug rather than bad
        // input.
        assert!(
            zxid >= self.durable,
            "the durable zxid moved back to {zxid:?} from {:?}",
            self.durable
        );
        assert!(zxid <= self.logged, "{zxid:?} is durable but was never logged");
        self.durable = zxid;
        self.ahead.on_durable(zxid);
    }

    pub fn on_disk_space(&mut self, cx: &mut StepContext, available: bool) {
        match (std::mem::replace(&mut self.has_disk_space, available), available) {
            (false, true) => {
                cx.log(LogLevel::Info, format!("{LOG_HAS_SPACE}: writes are accepted"))
            }
            (true, false) => cx.log(
                LogLevel::Error,
                format!(
                    "{LOG_FULL}: writes and new sessions are refused until the preceding disk \
                     error is resolved"
                ),
            ),
            _ => {}
        }
    }

    /// Marks all transactions up to and including `zxid` as committed.
    pub fn commit(&mut self, zxid: Zxid) {
        self.committed = self.committed.max(zxid);
    }

    /// Logs a transaction that the leader has proposed.
    pub fn log_proposal(&mut self, cx: &mut StepContext, zxid: Zxid, op: Op, txn: &[u8]) {
        self.enqueue(zxid, UnappliedWrite::new(None, RequestHeader { xid: 0, op }, cx.now), txn);
        let txn = cx.encode(|out| out.extend_from_slice(txn));
        cx.push(Effect::Append { zxid, txn });
    }

    fn enqueue(&mut self, zxid: Zxid, request: UnappliedWrite, txn: &[u8]) {
        assert!(zxid > self.logged, "{zxid} was logged out of order, after {}", self.logged);
        self.logged = zxid;
        self.pending.push(zxid, request, txn);
        self.snapshots.record_txn(txn.len());
    }

    /// Advances to the first zxid of a new epoch, which has no transaction. All earlier
    /// transactions must be applied and durable.
    pub fn begin_epoch(&mut self, first: Zxid) {
        assert!(
            self.applied() <= self.durable,
            "the epoch at {first} began before the log was synced"
        );
        self.logged = self.logged.max(first);
        self.durable = first;
        self.committed = first;
        self.tree.expect_mut().mark_applied(first);
    }

    /// Discards the transactions after `last`, which were prepared for an epoch that never began.
    pub fn discard_after(&mut self, last: Zxid) {
        self.pending.truncate(last);
        self.logged = last;
    }

    /// Marks the tree as consistent and restarts all session timeouts, once this server has caught
    /// up with the leader.
    pub fn on_caught_up(&mut self) {
        self.consistent = true;
        self.sessions.restart_timeouts();
    }

    /// Detaches the pending transactions from their clients when this server stops serving.
    pub fn forget_clients(&mut self) {
        self.pending.forget_clients();
        self.forget_role();
    }

    /// Discards the session and transaction state that was specific to the previous role.
    pub fn forget_role(&mut self) {
        self.outstanding = OutstandingChanges::default();
        self.sessions.detach_all();
        self.closed_early.clear();
        self.snapshots.stop_waiting_for_log();
        self.ending = session_close::SessionCleanup::default();
    }

    /// Frees the tree until [`CommitPipeline::install`] provides another one. No stored data
    /// changes, and neither do the logged and durable zxids.
    pub fn release_tree(&mut self, cx: &mut StepContext) {
        self.abandon_snapshot(cx);
        if !bugs::on(PlantedBug::TreeKept) {
            self.tree.release(cx.config);
        }
    }

    /// Replaces the tree and the sessions, and discards all pending transactions.
    pub fn install(&mut self, tree: DataTree, sessions: BTreeMap<i64, i32>) {
        let last = tree.last_zxid();
        self.logged = last;
        self.durable = last;
        self.committed = last;
        self.ahead = apply_ahead::ApplyAheadWindow::default();
        self.tree = TreeSlot::new(tree);
        self.sessions.replace(sessions);
        self.pending = PendingQueue::default();
        self.outstanding = OutstandingChanges::default();
        self.digests.clear();
        self.comparison = DigestComparison::default();
        self.mismatch_logged = false;
        self.reaper.candidates.clear();
    }

    /// Writes the active membership to `/zookeeper/config` without a transaction.
    ///
    /// This is needed at startup, after receiving a snapshot, and when a membership arrives with
    /// NEWLEADER or during an election. A released tree is skipped, because the next tree gets the
    /// membership when it is installed.
    pub fn update_config_znode(&mut self, members: &EnsembleMembership, now: Now) {
        let Some(tree) = self.tree.get_mut() else { return };
        let text = members.text.as_bytes();
        let zxid = Zxid(members.version);
        let result = tree.set_data(CONFIG_PATH, Some(text), -1, zxid, now.wall_ms);
        result.expect("the loader always creates /zookeeper/config");
    }

    pub fn compact(&mut self, work_bytes: usize) -> bool {
        self.tree.get_mut().is_some_and(|tree| tree.compact(work_bytes))
    }

    /// Frees unused ACLs, unless a pending transaction or a snapshot may still need them.
    pub fn sweep_acls(&mut self) {
        if let Some(tree) = self.tree.get_mut()
            && self.pending.is_empty()
            && tree.acls.len() > 1
            && !tree.is_snapshot_running()
        {
            tree.acls.sweep();
        }
    }

    /// Returns when the pipeline next needs a `Tick` event. Sessions and znodes expire only if
    /// `makes_txns` is true.
    pub fn deadline_ms(&self, now: Now, makes_txns: bool) -> i64 {
        let deadline_ms = self.snapshots.deadline_ms();
        let deadline_ms = deadline_ms.min(self.sessions.clock_update_due_ms().unwrap_or(i64::MAX));
        if !makes_txns || !self.has_disk_space {
            return deadline_ms;
        }
        if self.due_ending().is_some() {
            return now.mono_ms;
        }
        let expiry_ms = self.sessions.next_due_ms().map_or(i64::MAX, |ms| now.mono_ms + ms);
        deadline_ms.min(expiry_ms).min(self.reaper.deadline_ms(now))
    }
}

#[cfg(test)]
impl CommitPipeline {
    pub fn assume_fuzzy(&mut self) {
        self.consistent = false;
    }

    pub fn found_by_reaper(&mut self) -> &mut VecDeque<(u32, i64)> {
        &mut self.reaper.candidates
    }
}
