//! The commit pipeline: the tree, the sessions, and the txns on their way to them.
//!
//! A txn is logged, then becomes durable and committed in either order. It is applied once it is
//! committed, within the limits of `ahead.rs`. The pipeline knows nothing of connections or peers.

mod sequencer;
mod authors;
mod write;
mod ending;
mod ahead;
mod apply;
mod snapshots;
mod reaper;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use zk_wire::header::RequestHeader;
use zk_wire::{Op, Zxid};

use super::cx::Cx;
use super::rate_limit::LogRateLimit;
use crate::config::Config;
use crate::effect::{Effect, Level};
use crate::log_events::{LOG_FULL, LOG_HAS_SPACE};
use crate::members::Members;
use crate::pending::{PendingQueue, Request};
use crate::request::Outstanding;
use crate::request::prepare::CONFIG_PATH;
use crate::session::SessionTable;
use crate::time::Now;
use crate::tree::DataTree;
use crate::zab::message::Comparison;

pub use apply::{Change, Watchers};
pub use sequencer::{Duty, Sequencer};
pub use write::Write;

/// The replicated state. Always: durable ≤ logged, and applied ≤ committed.
#[derive(Debug)]
pub struct Pipeline {
    /// The applied state; its last zxid is the last applied one.
    tree: DataTree,
    /// False from the arrival of a leader's snapshot, which may be fuzzy, until this server serves.
    consistent: bool,
    sessions: SessionTable,
    /// Sessions whose closeSession was made before their createSession was applied.
    closed_early: BTreeSet<i64>,
    /// The txns after the last applied one, through `logged`, without gaps.
    pending: PendingQueue,
    /// What the pending txns that this server made will change. Empty while `pending` is.
    outstanding: Outstanding,
    /// The newest txn. It falls only when the state is replaced or a rollover fails.
    logged: Zxid,
    /// All txns through this one are on this server's disk. It falls only when the state is replaced.
    durable: Zxid,
    /// All txns through this one are on the disks of a quorum. It falls only when the state is replaced.
    committed: Zxid,
    ahead: ahead::AheadOfDisk,
    /// While false, this server makes no txns.
    disk_has_room: bool,
    /// The tree's digest at regular zxids, oldest first.
    digests: VecDeque<(Zxid, u64)>,
    /// A difference from the leader's tree is logged only once.
    mismatch_logged: bool,
    /// Limits the warnings about transactions that are too large.
    size_warnings: LogRateLimit,
    comparison: Comparison,
    /// Older txns have the digests of earlier leaders, and are not part of a comparison.
    compare_from: Zxid,
    authors: authors::Authors,
    ending: ending::Ending,
    snapshots: snapshots::Snapshots,
    reaper: reaper::Reaper,
}

impl Pipeline {
    /// `replayed`: the number of txns in the log after the last snapshot.
    pub fn new(
        config: &Config,
        tree: DataTree,
        recovered_sessions: BTreeMap<i64, i32>,
        replayed: u64,
        now: Now,
    ) -> Pipeline {
        let mut sessions = SessionTable::new(config.tick_ms, config.session_tag, now);
        sessions.advance(now);
        sessions.replace(recovered_sessions);

        // Apache's snapshots may hold ephemerals of an unknown session. That session is added, so that
        // it expires with them unless its client returns.
        for (session, _) in tree.owners() {
            if sessions.find(session).is_none() {
                sessions.add(session, config.session_timeout_min_ms);
            }
        }

        let last = tree.last_zxid();
        Pipeline {
            tree,
            consistent: true,
            sessions,
            closed_early: BTreeSet::new(),
            pending: PendingQueue::default(),
            outstanding: Outstanding::default(),
            logged: last,
            durable: last,
            committed: last,
            ahead: ahead::AheadOfDisk::default(),
            disk_has_room: true,
            digests: VecDeque::new(),
            mismatch_logged: false,
            size_warnings: LogRateLimit::default(),
            comparison: Comparison::default(),
            compare_from: Zxid::ZERO,
            authors: authors::Authors::default(),
            ending: ending::Ending::default(),
            snapshots: snapshots::Snapshots::new(config, replayed),
            reaper: reaper::Reaper::default(),
        }
    }

    /// Asserts what must hold between two steps.
    pub fn check(&self) {
        let applied = self.applied();
        let idle = self.pending.is_empty();
        assert!(self.durable <= self.logged, "durable before it was logged: {:?}", self.durable);
        assert!(applied <= self.committed, "applied before it was committed: {applied:?}");
        assert!(!idle || self.outstanding.is_empty(), "changes are outstanding without a txn");
        assert!(!idle || applied == self.logged, "logged txns are neither applied nor pending");
    }

    pub fn tree(&self) -> &DataTree {
        &self.tree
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

    pub fn comparison(&self) -> Comparison {
        self.comparison
    }

    /// A quorum has found by how much this tree's digest is wrong.
    pub fn set_difference(&mut self, difference: u64) {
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

    pub fn disk_has_room(&self) -> bool {
        self.disk_has_room
    }

    pub fn is_consistent(&self) -> bool {
        self.consistent
    }

    pub fn on_durable(&mut self, zxid: Zxid) {
        // A wrong report of our own log writer is a bug, not input.
        assert!(zxid >= self.durable, "the log went back to {zxid:?} from {:?}", self.durable);
        assert!(zxid <= self.logged, "durable before it was logged: {zxid:?}");
        self.durable = zxid;
        self.ahead.on_durable(zxid);
    }

    pub fn on_disk_space(&mut self, cx: &mut Cx, available: bool) {
        match (std::mem::replace(&mut self.disk_has_room, available), available) {
            (false, true) => cx.log(Level::Info, format!("{LOG_HAS_SPACE}: writes are accepted")),
            (true, false) => cx.log(
                Level::Error,
                format!(
                    "{LOG_FULL}: its disk is full, and writes and new sessions are refused \
                 until space is freed"
                ),
            ),
            _ => {}
        }
    }

    /// A quorum has all txns through this one.
    pub fn commit(&mut self, zxid: Zxid) {
        self.committed = self.committed.max(zxid);
    }

    /// Logs a txn of the leader.
    pub fn log_proposal(&mut self, cx: &mut Cx, zxid: Zxid, op: Op, txn: &[u8]) {
        self.enqueue(zxid, Request::new(None, RequestHeader { xid: 0, op }, cx.now), txn);
        let txn = cx.encode(|out| out.extend_from_slice(txn));
        cx.push(Effect::Append { zxid, txn });
    }

    fn enqueue(&mut self, zxid: Zxid, request: Request, txn: &[u8]) {
        assert!(zxid > self.logged, "{zxid} is logged after {}", self.logged);
        self.logged = zxid;
        self.pending.push(zxid, request, txn);
        self.snapshots.count(txn.len());
    }

    /// A leader's epoch begins at this zxid, which no txn has. All earlier txns are applied and durable.
    pub fn begin_epoch(&mut self, first: Zxid) {
        assert!(self.applied() <= self.durable, "epoch {first} begins ahead of the disk");
        self.logged = self.logged.max(first);
        self.durable = first;
        self.committed = first;
        self.tree.applied(first);
    }

    /// Drops the txns after `last`, which waited for an epoch that did not begin.
    pub fn discard_after(&mut self, last: Zxid) {
        self.pending.truncate(last);
        self.logged = last;
    }

    /// This server has its leader's whole history. Every session gets its full timeout.
    pub fn on_caught_up(&mut self) {
        self.consistent = true;
        self.sessions.restart();
    }

    /// This server stops serving: no client waits for the pending txns any more.
    pub fn forget_clients(&mut self) {
        self.pending.forget_clients();
        self.forget_role();
    }

    /// Drops what only the role that has ended knew of sessions and pending txns.
    pub fn forget_role(&mut self) {
        self.outstanding = Outstanding::default();
        self.sessions.disown();
        self.closed_early.clear();
        self.snapshots.waits_for_log = false;
        self.ending = ending::Ending::default();
    }

    /// Replaces the whole state.
    pub fn install(&mut self, tree: DataTree, sessions: BTreeMap<i64, i32>) {
        let last = tree.last_zxid();
        self.logged = last;
        self.durable = last;
        self.committed = last;
        self.tree = tree;
        self.sessions.replace(sessions);
        self.pending = PendingQueue::default();
        self.outstanding = Outstanding::default();
        self.digests.clear();
        self.comparison = Comparison::default();
        self.mismatch_logged = false;
        self.reaper.found.clear();
    }

    /// Writes the configuration in force to `/zookeeper/config` where no txn does so: at the start,
    /// in a received database, and when NEWLEADER or an election brings a configuration.
    pub fn show_members(&mut self, members: &Members, now: Now) {
        let text = members.text.as_bytes();
        let zxid = Zxid(members.version);
        let result = self.tree.set_data(CONFIG_PATH, Some(text), -1, zxid, now.wall_ms);
        result.expect("the loader creates this znode");
    }

    pub fn shrink(&mut self) {
        self.tree.shrink();
    }

    /// Frees the ACL lists that no znode uses, unless a pending txn or a snapshot may need them.
    pub fn sweep_acls(&mut self) {
        if self.pending.is_empty() && self.tree.acls.len() > 1 && !self.tree.snapshot_runs() {
            self.tree.acls.sweep();
        }
    }

    /// When a tick has work here. Sessions and znodes expire only on a server that `makes_txns`.
    pub fn deadline_ms(&self, now: Now, makes_txns: bool) -> i64 {
        let deadline_ms = self.snapshots.deadline_ms();
        let deadline_ms = deadline_ms.min(self.sessions.reading_due_ms().unwrap_or(i64::MAX));
        if !makes_txns || !self.disk_has_room {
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
impl Pipeline {
    pub fn assume_fuzzy(&mut self) {
        self.consistent = false;
    }

    pub fn found_by_reaper(&mut self) -> &mut VecDeque<(u32, i64)> {
        &mut self.reaper.found
    }
}
