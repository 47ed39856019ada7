//! Synchronizes a learner with its leader, from the DIFF, TRUNC or SNAP packet until UPTODATE.

use std::collections::VecDeque;

use zk_wire::{Op, Zxid};

use super::proposal::ReceivedProposal;
use super::{Learner, LearnerPhase};
use crate::config::Config;
use crate::effect::LogLevel;
use crate::load::StateLoader;
use crate::log_events::FOLLOWING;
use crate::members::EnsembleMembership;
use crate::replica::ensemble::context::{
    PacketError, PacketResult, RoleContext, RoleResult, leave, refuse,
};
use crate::replica::ensemble::membership;
use crate::replica::ensemble::peers::PeerState;
use crate::zab::epoch::first_zxid;
use crate::zab::extension;
use crate::zab::packet::{QuorumPacket, kind};
use crate::zab::snapshot_stream::{SnapshotReceiver, TransferProgress};

/// While a received snapshot is being written, the shell stops reading at this many buffered bytes,
/// or at `Config::pending_bytes_max`. The leader keeps the rest, so the learner never has to log
/// more than this in one step.
const SLICE_BYTES_MAX: usize = 8 << 20;
/// The maximum size of the buffered proposals, beyond which the learner disconnects. Only a leader
/// that proposes without committing can reach it.
const BUFFERED_BYTES_MAX: usize = 256 << 20;

#[derive(Debug)]
pub(super) struct CatchUpState {
    /// The zxid of the received snapshot, or `Zxid::NONE` if there is none.
    snapshot: Zxid,
    /// The earliest time at which further progress is reported to the leader.
    next_report_ms: i64,
    /// The newest proposal that has arrived.
    newest: Option<Zxid>,
    /// The zxid through which the history is known to be committed.
    committed: Zxid,
    /// The proposals that have not been logged yet, oldest first.
    ///
    /// A proposal is logged when it is committed or when the learner enters the epoch. Nothing is
    /// logged until a received snapshot is on disk, because the log still belongs to the old
    /// history.
    buffered: VecDeque<(Zxid, Op, Box<[u8]>)>,
    buffered_bytes: usize,
    /// The membership from NEWLEADER, which becomes active with UPTODATE.
    offered: Option<EnsembleMembership>,
}

impl CatchUpState {
    pub fn new() -> CatchUpState {
        CatchUpState {
            snapshot: Zxid::NONE,
            next_report_ms: i64::MAX,
            newest: None,
            committed: Zxid::NONE,
            buffered: VecDeque::new(),
            buffered_bytes: 0,
            offered: None,
        }
    }
}

impl Learner {
    /// Handles the DIFF, TRUNC or SNAP packet that starts synchronization.
    pub(super) fn on_sync_start(
        &mut self,
        replica: &mut RoleContext,
        packet: &QuorumPacket<'_>,
    ) -> PacketResult {
        self.catch_up.next_report_ms = replica.now_ms() + extension::PING_MS;
        let kind = packet.kind;
        let zxid = packet.zxid;
        let logged = replica.pipeline.logged();
        let is_verified = self.leader_runs_agent() || self.sets_aside;
        if kind != kind::DIFF && zxid < replica.peers.provenance.floor() && !is_verified {
            return self.leave_diverged(replica);
        }

        self.store_membership(replica)?;
        self.phase = match kind {
            kind::SNAP => LearnerPhase::Receiving(
                Box::new(SnapshotReceiver::new(StateLoader::new(replica.cx.config))),
                zxid,
            ),
            _ if self.needs_snapshot(replica) => {
                return refuse(format!("received packet {kind}, but this server needs a snapshot"));
            }
            kind::DIFF => {
                // The entire local log is a prefix of the leader's history.
                self.catch_up.committed = logged;
                self.store_lineage(replica);
                LearnerPhase::Syncing
            }
            _ if zxid > logged => {
                return refuse(format!("received a TRUNC to {zxid}, but the log ends at {logged}"));
            }
            _ => LearnerPhase::Truncating(zxid),
        };

        if kind != kind::DIFF {
            replica.clients.close_held(
                &mut replica.cx,
                "this server's data is being replaced by the leader's",
            );
        }
        match self.phase {
            LearnerPhase::Receiving(..) => replica.release_tree(),
            LearnerPhase::Truncating(cut) => replica.reload(Some(cut)),
            _ => {}
        }

        let method_name = match kind {
            kind::DIFF => "DIFF",
            kind::TRUNC => "TRUNC",
            _ => "SNAP",
        };
        let line =
            format!("ensemble: syncing kind={kind} by={method_name} zxid={zxid} from={logged}");
        replica.cx.log(LogLevel::Info, line);
        Ok(())
    }

    /// Stores the leader's membership with the data, regardless of the local configuration file.
    fn store_membership(&self, replica: &mut RoleContext) -> PacketResult {
        if let Some(text) = self.terms.as_ref().and_then(|terms| terms.membership.as_ref()) {
            let PeerState { members, voting, .. } = replica.peers;
            if members.adopt_from_leader(
                &mut replica.cx,
                voting,
                membership::parse(text.as_bytes())?,
            ) {
                replica.update_config_znode();
            }
        }
        replica.store_membership();
        self.check_role(replica)
    }

    /// Stores the leader's lineage. This must happen after the log has become a prefix of the
    /// leader's history, and before any more transactions are logged.
    pub(super) fn store_lineage(&self, replica: &mut RoleContext) {
        let RoleContext { cx, peers, pipeline, .. } = replica;
        match &self.terms {
            Some(terms) => peers.provenance.set_lineage(cx, terms.lineage.clone()),
            None => peers.provenance.keep_lineage_through(cx, pipeline.logged()),
        }
    }

    /// Continues synchronization after the state has been reloaded from the truncated log.
    pub(super) fn on_truncated(&mut self, replica: &mut RoleContext) -> RoleResult {
        let LearnerPhase::Truncating(target) = self.phase else { return Ok(()) };
        let last = replica.pipeline.logged();
        let entered = replica.peers.epochs.saved.current;
        // The first zxid of an epoch has no transaction. A server that has entered the epoch has
        // all earlier transactions.
        let has_epoch = target.counter() == 0 && last < target && target.epoch() <= entered;
        if last != target && !has_epoch {
            // There is no snapshot old enough for the truncation. Keep the data until the leader's
            // snapshot replaces it, because it may contain transactions that this server has
            // acknowledged.
            replica.peers.attempts.needs_snapshot = true;
            return leave(format!(
                "the log cannot be truncated to {target} and still ends at {last}"
            ));
        }

        self.phase = LearnerPhase::Syncing;
        self.catch_up.committed = last;
        self.store_lineage(replica);
        self.process_packets(replica)
    }

    /// Processes the next bytes of a snapshot transfer, and returns how many of them were consumed.
    pub(super) fn on_snapshot_bytes(
        &mut self,
        replica: &mut RoleContext,
        bytes: &[u8],
    ) -> Result<usize, PacketError> {
        let LearnerPhase::Receiving(mut receiver, zxid) =
            std::mem::replace(&mut self.phase, LearnerPhase::Syncing)
        else {
            unreachable!("the caller has checked the phase");
        };
        let progress =
            receiver.feed(bytes).map_err(|error| PacketError::Close(error.to_string()))?;
        let TransferProgress::Complete(used) = progress else {
            self.phase = LearnerPhase::Receiving(receiver, zxid);
            return Ok(bytes.len());
        };

        self.catch_up.snapshot = zxid;
        self.catch_up.next_report_ms = replica.now_ms() + extension::PING_MS;
        self.catch_up.committed = zxid;
        let mut recovered = receiver.finish();
        recovered.tree.mark_applied(zxid);
        replica.peers.provenance.on_snapshot_received(
            &mut replica.cx,
            replica.pipeline.logged(),
            self.sets_aside,
        );
        replica.install(recovered);

        let attempts = &mut replica.peers.attempts;
        attempts.snapshot_sender = Some(self.leader);
        attempts.needs_snapshot = false;
        attempts.lineage = self.terms.as_ref().map(|terms| terms.lineage.clone());
        attempts.sets_aside = self.sets_aside;
        replica.pipeline.write_received_snapshot(&mut replica.cx);
        Ok(used)
    }

    /// Returns whether the buffer must not grow until the received snapshot has been written.
    pub fn is_buffer_full(&self, config: &Config) -> bool {
        self.catch_up.buffered_bytes >= SLICE_BYTES_MAX.min(config.pending_bytes_max)
    }

    /// Keeps both sides waiting while the received snapshot is being written. Only a zk-agent
    /// leader accepts the ping.
    pub(super) fn report_snapshot_progress(&mut self, replica: &mut RoleContext) {
        if !replica.pipeline.is_writing_received_snapshot() {
            return;
        }
        let is_full = self.is_buffer_full(replica.cx.config);
        if is_full {
            // The leader seems silent only because this server is not reading.
            self.restart_timeout(replica);
        }
        if (is_full || matches!(self.phase, LearnerPhase::Flushing)) && self.leader_runs_agent() {
            self.report_progress(replica);
        }
    }

    /// Pings the leader while its history is arriving. The leader queues the last part all at once,
    /// so it cannot see that part's progress.
    pub(super) fn report_transfer_progress(&mut self, replica: &mut RoleContext) {
        if matches!(self.phase, LearnerPhase::Receiving(..) | LearnerPhase::Syncing)
            && self.leader_runs_agent()
        {
            self.report_progress(replica);
        }
    }

    fn report_progress(&mut self, replica: &mut RoleContext) {
        let now_ms = replica.now_ms();
        if now_ms >= self.catch_up.next_report_ms {
            self.catch_up.next_report_ms = now_ms + extension::PING_MS;
            replica.cx.send_packet(self.peer, kind::PING, self.catch_up.snapshot, None);
        }
    }

    pub(super) fn on_snapshot_written(&mut self, replica: &mut RoleContext) {
        self.log_committed(replica);
        self.enter_if_flushed(replica);
    }

    /// Handles a proposal that arrives before UPTODATE.
    pub(super) fn on_sync_proposal(
        &mut self,
        replica: &mut RoleContext,
        packet: &QuorumPacket<'_>,
    ) -> PacketResult {
        let proposal = ReceivedProposal::read(packet)?;
        let state = &mut self.catch_up;
        let zxid = proposal.zxid;
        let last = state.newest.unwrap_or(replica.pipeline.logged());
        if zxid <= state.snapshot {
            // A ZooKeeper leader starts forwarding proposals before it reads the snapshot's zxid,
            // so the snapshot may already contain this transaction.
            return Ok(());
        }
        if proposal.repeats(last) {
            self.on_repeated(replica, &proposal);
            return Ok(());
        }
        proposal.check_follows(last, self.epoch)?;

        state.newest = Some(zxid);
        state.buffered.push_back((zxid, proposal.txn.header.op, proposal.bytes.into()));
        state.buffered_bytes += proposal.bytes.len();
        if state.buffered_bytes > BUFFERED_BYTES_MAX {
            return refuse("too many proposals arrived during synchronization");
        }

        self.record_reconfig(replica, &proposal)?;
        if packet.kind != kind::PROPOSAL {
            self.commit_history(replica, zxid)?;
            return Ok(Learner::activate(replica, zxid, proposal.leader)?);
        }
        if matches!(self.phase, LearnerPhase::Offered) {
            self.log_buffered(replica);
        }
        Ok(())
    }

    /// Handles a commit that arrives before UPTODATE.
    pub(super) fn commit_history(&mut self, replica: &mut RoleContext, zxid: Zxid) -> PacketResult {
        let state = &mut self.catch_up;
        if zxid <= state.committed {
            return Ok(());
        }
        if zxid <= replica.pipeline.logged() && !replica.pipeline.is_writing_received_snapshot() {
            state.committed = zxid;
            replica.pipeline.commit(zxid);
            self.apply(replica);
            return Ok(());
        }

        let index = state.buffered.partition_point(|(zxid, ..)| *zxid <= state.committed);
        let next = state.buffered.get(index).map(|(zxid, ..)| *zxid);
        if next != Some(zxid) {
            return refuse(format!(
                "received a COMMIT of {zxid}, but the next proposal is {next:?}"
            ));
        }
        state.committed = zxid;
        self.log_committed(replica);
        Ok(())
    }

    fn log_committed(&mut self, replica: &mut RoleContext) {
        let state = &mut self.catch_up;
        while !replica.pipeline.is_writing_received_snapshot()
            && state.buffered.front().is_some_and(|(zxid, ..)| *zxid <= state.committed)
            && let Some((zxid, op, txn)) = state.buffered.pop_front()
        {
            state.buffered_bytes -= txn.len();
            replica.pipeline.log_proposal(&mut replica.cx, zxid, op, &txn);
            replica.pipeline.commit(zxid);
        }
        self.apply(replica);
    }

    pub(super) fn on_new_leader(
        &mut self,
        replica: &mut RoleContext,
        packet: &QuorumPacket<'_>,
    ) -> PacketResult {
        if packet.zxid != first_zxid(self.epoch) {
            return refuse(format!(
                "received a NEWLEADER of zxid {}, but expected epoch {}",
                packet.zxid, self.epoch
            ));
        }
        self.phase = LearnerPhase::Flushing;
        let text = packet.data.filter(|data| data.len() > 1 && self.accepts_memberships(replica));
        match text.map(membership::parse) {
            Some(Ok(members)) => {
                self.catch_up.offered = Some(members.clone());
                replica.peers.members.propose(&mut replica.cx, &mut replica.peers.voting, members);
            }
            // ZooKeeper also continues if it cannot parse the membership.
            Some(Err(reason)) => {
                replica.cx.log(LogLevel::Error, format!("ensemble: offer_unreadable {reason}"))
            }
            None => {}
        }
        self.enter_if_flushed(replica);
        Ok(())
    }

    /// Stores the new epoch as the current epoch once NEWLEADER has arrived and the history is on
    /// disk.
    pub(super) fn enter_if_flushed(&mut self, replica: &mut RoleContext) {
        let is_flushed =
            replica.pipeline.is_all_durable() && !replica.pipeline.is_writing_received_snapshot();
        if matches!(self.phase, LearnerPhase::Flushing) && is_flushed {
            self.phase = LearnerPhase::Entering;
            replica.save_epochs(replica.peers.epochs.saved.accepted, self.epoch);
        }
    }

    pub(super) fn on_entered(&mut self, replica: &mut RoleContext) {
        self.phase = LearnerPhase::Offered;
        self.ack_leader(replica);
        self.log_buffered(replica);
    }

    /// Logs the buffered proposals, which have not been committed yet.
    fn log_buffered(&mut self, replica: &mut RoleContext) {
        self.catch_up.buffered_bytes = 0;
        for (zxid, op, txn) in std::mem::take(&mut self.catch_up.buffered) {
            replica.pipeline.log_proposal(&mut replica.cx, zxid, op, &txn);
            if !self.observer {
                self.broadcast.ack_when_durable(zxid);
            }
        }
    }

    pub(super) fn on_up_to_date(&mut self, replica: &mut RoleContext) -> PacketResult {
        if let Some(members) = self.catch_up.offered.take() {
            let changes_role = replica.activate(members, None);
            replica.update_config_znode();
            if changes_role {
                return refuse(
                    "the membership received from the leader gives this server a different role or \
                     leader",
                );
            }
        }

        self.phase = LearnerPhase::Serving(None);
        self.restart_timeout(replica);
        self.ack_leader(replica);
        replica.peers.attempts.pause_ms = 0;
        replica.peers.attempts.desertions = 0;
        replica.peers.attempts.wins_without_quorum = 0;
        replica.peers.attempts.interrupted_transfers = 0;
        replica.peers.voting.election.on_established(self.epoch);
        replica.pipeline.compare_from(first_zxid(self.epoch));
        self.send_file(replica);

        // A quorum now has the history, including the transactions that were already in the local
        // log.
        replica.pipeline.commit(self.catch_up.committed);
        self.apply(replica);
        replica.pipeline.on_caught_up();
        replica.pipeline.sessions_mut().collect_touches();

        let leader = self.leader;
        let epoch = self.epoch;
        let zxid = replica.pipeline.applied();
        replica
            .cx
            .log(LogLevel::Info, format!("{FOLLOWING} leader={leader} epoch={epoch} zxid={zxid}"));
        self.serve_clients(replica);
        Ok(())
    }
}
