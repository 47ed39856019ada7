//! Synchronizes a learner with the leader's history, using DIFF, TRUNC or SNAP.
//!
//! ```text
//! Connected --its id--> Introduced --LEADERINFO--> EpochSent --ACKEPOCH--> Promised
//!                                                                             |
//!      +------------------------------+---------------------------------------+
//!      | the cache covers the gap     | the log may cover the gap             | otherwise
//!      | DIFF or TRUNC                v                                       v SNAP
//!      |                        ReadingFirst ------> LogUseless ------> SendingDatabase
//!      |                              | DIFF or TRUNC                         |
//!      |                              v                                       |
//!      |       ReadingNext <---> SendingChunk <-------------------------------+
//!      |                              | memory has the rest
//!      v                              v
//!      +---- the rest, NEWLEADER ---> Offered --ACK--> Synced --UPTODATE--> Serving
//! ```
//!
//! A learner waits in `Promised` or `LogUseless` while the tree's snapshot cursor is in use.

use zk_wire::Zxid;

use super::learner_handler::LearnerStage;
use super::{Leader, LeaderPhase};
use crate::bugs::{self, PlantedBug};
use crate::effect::LogLevel;
use crate::ids::PeerId;
use crate::provenance::SyncVerdict;
use crate::replica::ensemble::context::RoleContext;
use crate::replica::ensemble::peers::PeerState;
use crate::replica::pipeline::CommitPipeline;
use crate::zab::epoch::first_zxid;
use crate::zab::packet::{self, kind};

enum SyncMethod {
    /// The learner receives the transactions that follow its last one.
    Diff,
    /// The learner truncates its log to this zxid and receives the later transactions.
    Trunc(Zxid),
    /// The leader must read its log from disk to choose a method.
    Log,
    Snap,
}

fn truncate_to(zxid: Zxid) -> SyncMethod {
    if bugs::on(PlantedBug::TailKept) { SyncMethod::Diff } else { SyncMethod::Trunc(zxid) }
}

/// Returns the zxid from which synchronization continues after a snapshot that ends at `last`. This
/// is `last` itself unless a planted bug is enabled.
fn resume_after_snapshot(last: Zxid, target: Zxid) -> Zxid {
    if bugs::on(PlantedBug::Zk3104) {
        target
    } else if bugs::on(PlantedBug::TxnTwice) && last.counter() > 1 {
        Zxid(last.0 - 1)
    } else {
        last
    }
}

impl Leader {
    /// Returns the zxid to which learners are currently synchronized.
    ///
    /// This includes committed transactions that have not reached the leader's own disk, because no
    /// learner may truncate them.
    pub(super) fn sync_target(&self, pipeline: &CommitPipeline) -> Zxid {
        if !self.serves() {
            pipeline.logged()
        } else if bugs::on(PlantedBug::CommittedCutOff) {
            pipeline.applied()
        } else {
            pipeline.committed()
        }
    }

    fn choose_sync_method(&self, replica: &RoleContext, peer: PeerId) -> SyncMethod {
        let learner = &self.learners[&peer];
        let history = &replica.peers.txn_cache;
        let position = learner.position;
        let target = self.sync_target(replica.pipeline);
        let begins_epoch = position.counter() == 0;
        if learner.verdict != SyncVerdict::Continues {
            return SyncMethod::Snap;
        }
        if position >= target {
            return if position == target || begins_epoch {
                SyncMethod::Diff
            } else {
                truncate_to(target)
            };
        }
        if position < history.before() {
            let may_read = replica.cx.config.log_sync_permille.is_some()
                && learner.stage != LearnerStage::LogUseless
                && position > Zxid::ZERO
                && self.log_failures.are_all_before(position);
            return if may_read { SyncMethod::Log } else { SyncMethod::Snap };
        }

        let unapplied = replica.pipeline.pending().zxids().take_while(|zxid| *zxid <= target);
        let before = unapplied.clone().filter(|zxid| *zxid <= position).last();
        let before = before.or(history.at_or_below(position));
        if before == Some(position) || begins_epoch {
            return SyncMethod::Diff;
        }

        let mut later = history.after(position).map(|(zxid, _)| zxid).chain(unapplied);
        let next = later.find(|zxid| *zxid > position);
        match before {
            // If there is no later transaction, the learner's extra transactions are all at the end
            // of its last epoch.
            Some(before) if next.unwrap_or(before).epoch() == position.epoch() => {
                truncate_to(before)
            }
            _ => SyncMethod::Snap,
        }
    }

    pub(super) fn synchronize_waiting(&mut self, replica: &mut RoleContext) {
        if self.phase >= LeaderPhase::Synchronizing {
            for peer in self.peers_where(|learner| learner.stage.awaits_sync()) {
                self.synchronize(replica, peer);
            }
        }
    }

    pub(super) fn synchronize(&mut self, replica: &mut RoleContext, peer: PeerId) {
        if self.rollover.is_some() {
            return;
        }
        let target = self.sync_target(replica.pipeline);
        let learner = &self.learners[&peer];
        let sid = learner.sid;
        let position = learner.position;
        let (kind, zxid, from, method_name) = match self.choose_sync_method(replica, peer) {
            SyncMethod::Diff => (kind::DIFF, target.max(position), position, "DIFF"),
            SyncMethod::Trunc(to) => (kind::TRUNC, to, to, "TRUNC"),
            SyncMethod::Log => {
                self.read_log(replica, peer, LearnerStage::ReadingFirst);
                return;
            }
            SyncMethod::Snap => {
                self.send_snapshot(replica, peer);
                return;
            }
        };

        let line =
            format!("ensemble: syncing server={sid} by={method_name} from={position} to={target}");
        replica.cx.log(LogLevel::Info, line);
        replica.cx.metrics.counts.diff_syncs += 1;
        replica.cx.send_packet(peer, kind, zxid, None);
        self.offer(replica, peer, from);
    }

    /// Sends the transactions after `from`, followed by NEWLEADER. They must all be in memory.
    fn offer(&mut self, replica: &mut RoleContext, peer: PeerId, from: Zxid) {
        let target = self.sync_target(replica.pipeline);
        let cache_start = replica.peers.txn_cache.before();
        assert!(
            from >= cache_start.min(target),
            "{peer} needs transactions after {from}, but the cache begins after {cache_start}"
        );
        let was_database = self.learners[&peer].stage == LearnerStage::SendingDatabase;
        let from = if was_database { resume_after_snapshot(from, target) } else { from };

        self.send_session_keys(replica, peer);
        // A serving leader sends a proposed membership later, with its transaction after UPTODATE.
        let known = replica.peers.known();
        let members = if self.serves() { &known.committed } else { known.newest() };
        let members = if self.learners[&peer].runs_agent {
            members
        } else {
            &replica.peers.members.for_legacy_peer(members)
        };

        let txns = txns_after(replica.peers, replica.pipeline, from)
            .take_while(|(zxid, _)| *zxid <= target);
        replica.cx.send_peer(peer, |out| {
            for (zxid, txn) in txns {
                packet::put_committed(zxid, txn, out);
            }
            packet::put(
                kind::NEWLEADER,
                first_zxid(self.epoch),
                Some(members.text.as_bytes()),
                out,
            );
        });
        self.move_to(replica.peers, peer, LearnerStage::Offered, target);
    }

    /// Starts sending a snapshot, unless the snapshot cursor is in use or some committed
    /// transactions have not been applied yet. A non-voter also waits until the leader is serving.
    ///
    /// The snapshot replaces the learner's log, and the transactions after it may never arrive. It
    /// must therefore contain everything that the learner has acknowledged.
    fn send_snapshot(&mut self, replica: &mut RoleContext, peer: PeerId) {
        let sid = self.learners[&peer].sid;
        // Only one transfer can run at a time, so a slow non-voter could delay the quorum.
        if !self.serves() && !replica.peers.electorate().counts(sid) {
            return;
        }
        if self.serves() && replica.pipeline.is_cursor_reserved() {
            return;
        }
        replica.pipeline.end_export();
        if replica.pipeline.tree().is_snapshot_running() {
            return;
        }
        if !self.serves() && replica.pipeline.is_all_durable() {
            // The complete log is the history that this server will lead with, so it can be applied
            // now, just as it would be at startup.
            replica.pipeline.commit(replica.pipeline.logged());
            self.apply(replica);
        }

        let zxid = replica.pipeline.applied();
        if zxid >= self.sync_target(replica.pipeline) {
            replica
                .cx
                .log(LogLevel::Info, format!("ensemble: syncing server={sid} by=SNAP to={zxid}"));
            replica.cx.metrics.counts.snapshot_syncs += 1;
            replica.cx.send_packet(peer, kind::SNAP, zxid, None);
            replica.pipeline.begin_sending(&mut replica.cx, peer);
            self.move_to(replica.peers, peer, LearnerStage::SendingDatabase, zxid);
        }
    }

    /// Continues synchronization once all queued bytes have been written to a learner's socket.
    pub(super) fn on_drained(&mut self, replica: &mut RoleContext, peer: PeerId) {
        let Some(learner) = self.learners.get_mut(&peer) else { return };
        let stage = learner.stage;
        let queued = std::mem::take(&mut learner.queued);
        replica.cx.metrics.add_drained(learner.sid, queued, replica.cx.now.mono_ms);
        if (LearnerStage::ReadingFirst..LearnerStage::Offered).contains(&stage) {
            learner.has_sync_progress = true;
            self.extend_timeout(replica.peers.limits, peer);
        }
        if stage == LearnerStage::SendingDatabase {
            self.on_cursor_advanced();
        }

        if stage == LearnerStage::SendingChunk {
            self.send_rest(replica, peer);
        } else if stage == LearnerStage::SendingDatabase
            && replica.pipeline.send_slice(&mut replica.cx, peer)
        {
            self.snapshot_holders.insert(self.learners[&peer].sid);
            // Transactions that were committed during the transfer may no longer be in memory.
            self.send_rest(replica, peer);
            self.synchronize_waiting(replica);
        }
    }

    /// Sends the remaining transactions from memory if they are all cached, and otherwise from the
    /// log.
    fn send_rest(&mut self, replica: &mut RoleContext, peer: PeerId) {
        let position = self.learners[&peer].position;
        if position >= replica.peers.txn_cache.before() {
            self.offer(replica, peer, position);
        } else {
            self.read_log(replica, peer, LearnerStage::ReadingNext);
        }
    }

    pub(super) fn move_to(
        &mut self,
        peers: &mut PeerState,
        peer: PeerId,
        stage: LearnerStage,
        position: Zxid,
    ) {
        let learner = self.learner_mut(peer);
        learner.stage = stage;
        learner.position = position;
        self.pin_txn_cache(peers);
    }

    /// Prevents the cache from evicting the transactions that synchronizing learners still need.
    pub(super) fn pin_txn_cache(&self, peers: &mut PeerState) {
        let stages = LearnerStage::ReadingFirst..LearnerStage::Serving;
        let catching_up = self.learners.values().filter(|learner| stages.contains(&learner.stage));
        peers.txn_cache.pin(catching_up.map(|learner| learner.position).min());
    }

    /// Sends UPTODATE, followed by the transactions that the learner has missed since NEWLEADER.
    pub(super) fn send_up_to_date(&mut self, replica: &mut RoleContext, peer: PeerId) {
        let learner = &self.learners[&peer];
        let sid = learner.sid;
        let observer = learner.observer;
        let position = learner.position;
        if position < replica.peers.txn_cache.before() {
            self.drop_learner(replica, peer, "the learner took too long to catch up");
            return;
        }

        // The keys may have changed since NEWLEADER.
        self.send_session_keys(replica, peer);
        let txns = txns_after(replica.peers, replica.pipeline, position);
        let committed = replica.pipeline.committed();
        replica.cx.send_peer(peer, |out| {
            packet::put(kind::UPTODATE, Zxid::NONE, None, out);
            for (zxid, txn) in txns {
                match (observer, zxid <= committed) {
                    (true, true) => packet::put_inform(zxid, txn, self.me, out),
                    (true, false) => {}
                    (false, true) => packet::put_proposal_and_commit(zxid, txn, self.me, out),
                    (false, false) => packet::put(kind::PROPOSAL, zxid, Some(txn), out),
                }
            }
        });

        let line =
            format!("ensemble: serving server={sid} observer={observer} from={}", learner.acked);
        replica.cx.log(LogLevel::Info, line);
        self.snapshot_holders.remove(&sid);
        self.move_to(replica.peers, peer, LearnerStage::Serving, position);
    }
}

/// Returns the applied and pending transactions after `from`.
fn txns_after<'a>(
    peers: &'a PeerState,
    pipeline: &'a CommitPipeline,
    from: Zxid,
) -> impl Iterator<Item = (Zxid, &'a [u8])> {
    peers
        .txn_cache
        .after(from)
        .chain(pipeline.pending().txns().filter(move |(zxid, _)| *zxid > from))
}
