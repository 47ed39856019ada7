//! Synchronizes a learner from the log on disk when it is too far behind for the in-memory cache.
//!
//! The shell reads the log in chunks, each after the previous chunk has been written to the socket.
//! The first chunk shows whether the learner's log is a prefix of the leader's. If the log is
//! missing or unreadable, the learner receives a snapshot instead.

use zk_wire::Zxid;

use super::Leader;
use super::learner_handler::LearnerStage;
use crate::effect::{Effect, LogLevel};
use crate::ids::PeerId;
use crate::replica::ensemble::context::RoleContext;
use crate::txn_cache::LogChunk;
use crate::zab::packet::{self, kind};

/// The number of transaction bytes to read in one chunk.
const CHUNK_BYTES: usize = 256 << 10;
/// The size of a znode in a transferred snapshot, excluding its path and data.
const ZNODE_BYTES: u64 = 76;
/// The log size, as a multiple of the cache size, below which the log is always preferred to a
/// snapshot. A learner that receives a snapshot has to disconnect its clients.
const SHORT_LOG_FACTOR: u64 = 5;

/// The part of the transaction log that this leader has failed to read. Learners that need this
/// part receive a snapshot instead.
#[derive(Debug)]
pub(super) struct LogReadFailures {
    newest: Zxid,
}

impl LogReadFailures {
    pub(super) const NONE: Self = Self { newest: Zxid::NONE };

    fn record(&mut self, position: Zxid) {
        self.newest = self.newest.max(position);
    }

    /// Returns whether every failed read started before `position`.
    pub(super) fn are_all_before(&self, position: Zxid) -> bool {
        self.newest < position
    }
}

impl Leader {
    /// Asks the shell to read the chunk of the log that follows a learner's position.
    pub(super) fn read_log(
        &mut self,
        replica: &mut RoleContext,
        peer: PeerId,
        stage: LearnerStage,
    ) {
        let after = self.learners[&peer].position;
        let through = replica.pipeline.applied().min(replica.pipeline.durable());
        self.move_to(replica.peers, peer, stage, after);
        replica.cx.push(Effect::ReadLog { peer, after, through, bytes_max: CHUNK_BYTES });
    }

    pub(super) fn on_log_read(
        &mut self,
        replica: &mut RoleContext,
        peer: PeerId,
        after: Zxid,
        chunk: Option<&LogChunk>,
    ) {
        let Some(learner) = self.learners.get(&peer).filter(|learner| learner.position == after)
        else {
            return;
        };
        let chunk = chunk.and_then(|chunk| Some((chunk, chunk.txns().next()?.0)));
        match (learner.stage, chunk) {
            (LearnerStage::ReadingFirst, _) => self.on_first_chunk(replica, peer, after, chunk),
            (LearnerStage::ReadingNext, Some((chunk, first)))
                if follows_directly(chunk, first, after) =>
            {
                self.send_chunk(replica, peer, chunk);
            }
            (LearnerStage::ReadingNext, _) => {
                self.log_failures.record(after);
                self.drop_learner(replica, peer, "the rest of the log cannot be read");
            }
            _ => {}
        }
    }

    /// Chooses the synchronization method. `chunk` is paired with the zxid of its first
    /// transaction.
    fn on_first_chunk(
        &mut self,
        replica: &mut RoleContext,
        peer: PeerId,
        after: Zxid,
        chunk: Option<(&LogChunk, Zxid)>,
    ) {
        let target = self.sync_target(replica.pipeline);
        let sid = self.learners[&peer].sid;
        // Under steady writes, another snapshot would leave its holder just as far behind again.
        let has_snapshot = self.snapshot_holders.contains(&sid);
        let chunk = chunk.filter(|(chunk, _)| has_snapshot || is_worth_sending(replica, chunk));
        let method = chunk.and_then(|(chunk, first)| match chunk.before? {
            // The first zxid of an epoch never appears in a log.
            before if before == after || after.counter() == 0 => {
                Some((chunk, "DIFF", kind::DIFF, target))
            }
            before if first.epoch() == after.epoch() => Some((chunk, "TRUNC", kind::TRUNC, before)),
            _ => None,
        });
        let Some((chunk, method_name, kind, zxid)) = method else {
            let learner = self.learner_mut(peer);
            learner.stage = LearnerStage::LogUseless;
            // The learner had no pings to answer while the log was being read.
            learner.pings.reset_silence();
            self.synchronize(replica, peer);
            return;
        };

        let line = format!(
            "ensemble: syncing server={sid} by={method_name} from={after} to={target} log=disk"
        );
        replica.cx.log(LogLevel::Info, line);
        replica.cx.metrics.counts.diff_syncs += 1;
        replica.cx.send_packet(peer, kind, zxid, None);
        self.send_chunk(replica, peer, chunk);
    }

    fn send_chunk(&mut self, replica: &mut RoleContext, peer: PeerId, chunk: &LogChunk) {
        let (last, _) = chunk.txns().last().expect("empty chunks are never sent");
        replica.cx.send_peer(peer, |out| {
            for (zxid, txn) in chunk.txns() {
                packet::put_committed(zxid, txn, out);
            }
        });
        self.move_to(replica.peers, peer, LearnerStage::SendingChunk, last);
    }
}

/// Returns whether the rest of the log is small enough to send, either in absolute terms or
/// relative to a snapshot (`snapshotSizeFactor`).
fn is_worth_sending(replica: &RoleContext, chunk: &LogChunk) -> bool {
    let tree = replica.pipeline.tree();
    let database_bytes = tree.content_bytes() + tree.len() as u64 * ZNODE_BYTES;
    let permille = replica.cx.config.log_sync_permille.map(u64::from);
    let is_short = chunk.bytes_above < SHORT_LOG_FACTOR * replica.cx.config.cache_bytes_max as u64;
    permille.is_some_and(|permille| {
        is_short || permille == 0 || chunk.bytes_above <= database_bytes / 1000 * permille
    })
}

/// Returns whether a chunk that begins with the transaction `first` directly follows `after`.
fn follows_directly(chunk: &LogChunk, first: Zxid, after: Zxid) -> bool {
    chunk.before == Some(after) || (after.counter() == 0 && first.0 == after.0 + 1)
}
