//! Brings a learner to the leader's history, by DIFF, TRUNC or SNAP.
//!
//! ```text
//! Connected --its id--> Introduced --LEADERINFO--> EpochSent --ACKEPOCH--> Promised
//!                                                                             |
//!      +------------------------------+---------------------------------------+
//!      | memory has what it lacks     | the log may have it                   | otherwise
//!      | DIFF or TRUNC                v                                       v SNAP
//!      |                        ReadingFirst ------> LogUseless ------> SendingDatabase
//!      |                              | DIFF or TRUNC                         |
//!      |                              v                                       |
//!      |       ReadingNext <---> SendingPiece <-------------------------------+
//!      |                              | memory has the rest
//!      v                              v
//!      +---- the rest, NEWLEADER ---> Offered --ACK--> Synced --UPTODATE--> Serving
//! ```
//!
//! A learner waits in `Promised` or `LogUseless` while the tree's snapshot cursor is in use.

use zk_wire::Zxid;

use super::follower::Stage;
use super::{Leader, Phase};
use crate::bugs::{self, Bug};
use crate::effect::Level;
use crate::ids::PeerId;
use crate::provenance::Verdict;
use crate::replica::ensemble::host::Host;
use crate::replica::ensemble::peers::Peers;
use crate::replica::pipeline::Pipeline;
use crate::zab::epoch::first_zxid;
use crate::zab::extension;
use crate::zab::packet::{self, kind};

enum SyncMethod {
    /// The learner is sent the txns after its last one.
    Diff,
    /// It truncates its log to this zxid, and is sent the txns after that.
    Trunc(Zxid),
    /// The log on disk decides.
    Log,
    Snap,
}

fn truncate_to(zxid: Zxid) -> SyncMethod {
    if bugs::on(Bug::TailKept) { SyncMethod::Diff } else { SyncMethod::Trunc(zxid) }
}

/// The zxid after which txns follow a database that ends at `last`.
fn after_database(last: Zxid, top: Zxid) -> Zxid {
    match () {
        () if bugs::on(Bug::Zk3104) => top,
        () if bugs::on(Bug::TxnTwice) && last.counter() > 1 => Zxid(last.0 - 1),
        () => last,
    }
}

impl Leader {
    /// The zxid to which a learner is brought now. A committed txn is history even while this
    /// server's own disk lags: no learner may truncate it.
    pub(super) fn top(&self, pipeline: &Pipeline) -> Zxid {
        match self.serves() {
            true if bugs::on(Bug::CommittedCutOff) => pipeline.applied(),
            true => pipeline.committed(),
            false => pipeline.logged(),
        }
    }

    fn method(&self, host: &Host, peer: PeerId) -> SyncMethod {
        let (follower, history) = (&self.learners[&peer], &host.peers.history);
        let (position, top) = (follower.position, self.top(host.pipeline));
        let begins_epoch = position.counter() == 0;
        if follower.verdict != Verdict::Continues {
            return SyncMethod::Snap;
        }
        if position >= top {
            return if position == top || begins_epoch {
                SyncMethod::Diff
            } else {
                truncate_to(top)
            };
        }
        if position < history.before() {
            let may_read = host.cx.config.log_sync_permille.is_some()
                && follower.stage != Stage::LogUseless
                && position > Zxid::ZERO.max(self.unreadable);
            return if may_read { SyncMethod::Log } else { SyncMethod::Snap };
        }
        let unapplied = host.pipeline.pending().zxids().take_while(|zxid| *zxid <= top);
        let before = unapplied.clone().filter(|zxid| *zxid <= position).last();
        let before = before.or(history.at_or_below(position));
        if before == Some(position) || begins_epoch {
            return SyncMethod::Diff;
        }
        let mut later = history.after(position).map(|(zxid, _)| zxid).chain(unapplied);
        let next = later.find(|zxid| *zxid > position);
        match before {
            // Without a later txn, the learner's only surplus is the end of its last epoch.
            Some(before) if next.unwrap_or(before).epoch() == position.epoch() => {
                truncate_to(before)
            }
            _ => SyncMethod::Snap,
        }
    }

    pub(super) fn bring_up_waiting(&mut self, host: &mut Host) {
        if self.phase >= Phase::Synchronizing {
            for peer in self.peers_where(|f| matches!(f.stage, Stage::Promised | Stage::LogUseless))
            {
                self.bring_up(host, peer);
            }
        }
    }

    pub(super) fn bring_up(&mut self, host: &mut Host, peer: PeerId) {
        if self.rollover.is_some() {
            return;
        }
        let (top, follower) = (self.top(host.pipeline), &self.learners[&peer]);
        let (sid, position) = (follower.sid, follower.position);
        let (kind, zxid, from, by) = match self.method(host, peer) {
            SyncMethod::Diff => (kind::DIFF, top.max(position), position, "DIFF"),
            SyncMethod::Trunc(to) => (kind::TRUNC, to, to, "TRUNC"),
            SyncMethod::Log => return self.read_log(host, peer, Stage::ReadingFirst),
            SyncMethod::Snap => return self.send_database(host, peer),
        };
        let line = format!("ensemble: syncing server={sid} by={by} from={position} to={top}");
        host.cx.log(Level::Info, line);
        host.cx.measures.counts.diffs += 1;
        host.cx.send_packet(peer, kind, zxid, None);
        self.offer(host, peer, from);
    }

    /// Sends the txns after `from`, which must all be in memory, and NEWLEADER.
    fn offer(&mut self, host: &mut Host, peer: PeerId, from: Zxid) {
        let (top, kept) = (self.top(host.pipeline), host.peers.history.before());
        assert!(
            from >= kept.min(top),
            "{peer} lacks txns after {from}; memory begins after {kept}"
        );
        let was_database = self.learners[&peer].stage == Stage::SendingDatabase;
        let from = if was_database { after_database(from, top) } else { from };
        // A serving leader sends a proposed configuration with its txn, after UPTODATE.
        let known = host.peers.known();
        let members = if self.serves() { &known.committed } else { known.newest() };
        let members = match self.learners[&peer].supports(extension::PROVENANCE) {
            true => members,
            false => &host.peers.members.disguised(members),
        };
        let txns = txns_after(host.peers, host.pipeline, from).take_while(|(zxid, _)| *zxid <= top);
        host.cx.send_peer(peer, |out| {
            txns.for_each(|(zxid, txn)| packet::put_committed(zxid, txn, out));
            packet::put(
                kind::NEWLEADER,
                first_zxid(self.epoch),
                Some(members.text.as_bytes()),
                out,
            );
        });
        self.move_to(host.peers, peer, Stage::Offered, top);
    }

    /// Begins to send the database, unless the snapshot cursor is in use or committed txns are not
    /// applied yet. The database replaces the learner's log, and the txns after it may never
    /// arrive, so it must hold everything that the learner has acknowledged.
    fn send_database(&mut self, host: &mut Host, peer: PeerId) {
        host.pipeline.end_export();
        if host.pipeline.tree().snapshot_runs() {
            return;
        }
        if !self.serves() && host.pipeline.is_all_durable() {
            // This is the history that the server leads with. A start also applies the whole log.
            host.pipeline.commit(host.pipeline.logged());
            self.apply(host);
        }
        let (zxid, sid) = (host.pipeline.applied(), self.learners[&peer].sid);
        if zxid >= self.top(host.pipeline) {
            host.cx.log(Level::Info, format!("ensemble: syncing server={sid} by=SNAP to={zxid}"));
            host.cx.measures.counts.databases += 1;
            host.cx.send_packet(peer, kind::SNAP, zxid, None);
            host.pipeline.begin_sending(&mut host.cx, peer);
            self.move_to(host.peers, peer, Stage::SendingDatabase, zxid);
        }
    }

    /// The network has taken everything that was sent to a learner.
    pub(super) fn on_drained(&mut self, host: &mut Host, peer: PeerId) {
        let Some(follower) = self.learners.get_mut(&peer) else { return };
        let (stage, queued) = (follower.stage, std::mem::take(&mut follower.queued));
        host.cx.measures.add_drained(follower.sid, queued, host.cx.now.mono_ms);
        if (Stage::ReadingFirst..Stage::Offered).contains(&stage) {
            self.extend_time(host.peers.limits, peer);
        }
        if stage == Stage::SendingPiece {
            self.send_rest(host, peer);
        } else if stage == Stage::SendingDatabase && host.pipeline.send_slice(&mut host.cx, peer) {
            // More may have been written meanwhile than memory keeps.
            self.send_rest(host, peer);
            self.bring_up_waiting(host);
        }
    }

    /// Continues from memory if that has all further txns, or else from the log.
    fn send_rest(&mut self, host: &mut Host, peer: PeerId) {
        match self.learners[&peer].position {
            position if position >= host.peers.history.before() => self.offer(host, peer, position),
            _ => self.read_log(host, peer, Stage::ReadingNext),
        }
    }

    pub(super) fn move_to(
        &mut self,
        peers: &mut Peers,
        peer: PeerId,
        stage: Stage,
        position: Zxid,
    ) {
        let follower = self.follower(peer);
        (follower.stage, follower.position) = (stage, position);
        self.pin_history(peers);
    }

    /// Keeps the txns in memory that learners which are being brought up will need next.
    pub(super) fn pin_history(&self, peers: &mut Peers) {
        let stages = Stage::ReadingFirst..Stage::Serving;
        let catching_up = self.learners.values().filter(|f| stages.contains(&f.stage));
        peers.history.pin(catching_up.map(|f| f.position).min());
    }

    /// Sends UPTODATE, and the txns that were made since NEWLEADER.
    pub(super) fn let_serve(&mut self, host: &mut Host, peer: PeerId) {
        let follower = &self.learners[&peer];
        let (sid, observer, position) = (follower.sid, follower.observer, follower.position);
        if position < host.peers.history.before() {
            return self.drop_learner(host, peer, "it took too long to catch up");
        }
        let (txns, committed) =
            (txns_after(host.peers, host.pipeline, position), host.pipeline.committed());
        host.cx.send_peer(peer, |out| {
            packet::put(kind::UPTODATE, Zxid::NONE, None, out);
            txns.for_each(|(zxid, txn)| match (observer, zxid <= committed) {
                (true, true) => packet::put_inform(zxid, txn, self.me, out),
                (true, false) => {}
                (false, true) => packet::put_both(zxid, txn, self.me, out),
                (false, false) => packet::put(kind::PROPOSAL, zxid, Some(txn), out),
            });
        });
        let line =
            format!("ensemble: serving server={sid} observer={observer} from={}", follower.acked);
        host.cx.log(Level::Info, line);
        self.move_to(host.peers, peer, Stage::Serving, position);
    }
}

/// The applied and the pending txns after `from`.
fn txns_after<'a>(
    peers: &'a Peers,
    pipeline: &'a Pipeline,
    from: Zxid,
) -> impl Iterator<Item = (Zxid, &'a [u8])> {
    peers.history.after(from).chain(pipeline.pending().txns().filter(move |(zxid, _)| *zxid > from))
}
