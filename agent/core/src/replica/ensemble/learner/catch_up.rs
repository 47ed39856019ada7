//! Synchronizes a learner with its leader, from the DIFF, TRUNC or SNAP packet until UPTODATE.

use std::collections::VecDeque;

use zk_wire::{Op, Zxid};

use super::proposal::Proposal;
use super::{Learner, Phase};
use crate::effect::{Effect, Level};
use crate::load::Loader;
use crate::log_events::FOLLOWING;
use crate::members::Members;
use crate::replica::ensemble::context::{Host, PacketResult, RoleResult, Stop, leave, refuse};
use crate::replica::ensemble::membership;
use crate::replica::ensemble::peers::Peers;
use crate::zab::epoch::first_zxid;
use crate::zab::packet::{Packet, kind};
use crate::zab::snapshot_stream::{Progress, Receiver};

/// The maximum size of the buffered proposals, beyond which the learner disconnects. It exceeds the
/// amount that a leader caches for a learner and sends at once.
const BUFFERED_BYTES_MAX: usize = 256 << 20;

#[derive(Debug)]
pub(super) struct CatchUp {
    /// The zxid of the received snapshot, or `Zxid::NONE` if there is none.
    snapshot: Zxid,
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
    offered: Option<Members>,
}

impl CatchUp {
    pub fn new() -> CatchUp {
        CatchUp {
            snapshot: Zxid::NONE,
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
    pub(super) fn on_method(&mut self, host: &mut Host, packet: &Packet<'_>) -> PacketResult {
        let kind = packet.kind;
        let zxid = packet.zxid;
        let logged = host.pipeline.logged();
        let is_verified = self.terms.is_some() || self.sets_aside;
        if kind != kind::DIFF && zxid < host.peers.custody.floor() && !is_verified {
            return self.keep_history(host);
        }

        self.store_list(host)?;
        self.phase = match kind {
            kind::SNAP => {
                Phase::Receiving(Box::new(Receiver::new(Loader::new(host.cx.config))), zxid)
            }
            _ if self.needs_database(host) => {
                return refuse(format!("received packet {kind}, but this server needs a snapshot"));
            }
            kind::DIFF => {
                // The entire local log is a prefix of the leader's history.
                self.catch_up.committed = logged;
                self.take_lineage(host);
                Phase::Syncing
            }
            _ if zxid > logged => {
                return refuse(format!("received a TRUNC to {zxid}, but the log ends at {logged}"));
            }
            _ => {
                host.peers.reloading = true;
                host.pipeline.abandon_snapshot(&mut host.cx);
                host.cx.push(Effect::Reload { cut: Some(zxid) });
                Phase::Truncating(zxid)
            }
        };

        if kind != kind::DIFF {
            host.clients
                .close_held(&mut host.cx, "this server's data is being replaced by the leader's");
        }

        let method_name = match kind {
            kind::DIFF => "DIFF",
            kind::TRUNC => "TRUNC",
            _ => "SNAP",
        };
        let line =
            format!("ensemble: syncing kind={kind} by={method_name} zxid={zxid} from={logged}");
        host.cx.log(Level::Info, line);
        Ok(())
    }

    /// Stores the leader's membership with the data, regardless of the local configuration file.
    fn store_list(&self, host: &mut Host) -> PacketResult {
        if let Some(text) = self.terms.as_ref().and_then(|terms| terms.list.as_ref()) {
            let Peers { members, voting, .. } = host.peers;
            if members.take(&mut host.cx, voting, membership::parse(text.as_bytes())?) {
                host.show_members();
            }
        }
        host.store_list();
        self.check_role(host)
    }

    /// Stores the leader's lineage. This must happen after the log has become a prefix of the
    /// leader's history, and before any more transactions are logged.
    pub(super) fn take_lineage(&self, host: &mut Host) {
        let Host { cx, peers, pipeline, .. } = host;
        match &self.terms {
            Some(terms) => peers.custody.set_lineage(cx, terms.lineage.clone()),
            None => peers.custody.keep_lineage_through(cx, pipeline.logged()),
        }
    }

    /// Continues synchronization after the state has been reloaded from the truncated log.
    pub(super) fn on_truncated(&mut self, host: &mut Host) -> RoleResult {
        let Phase::Truncating(target) = self.phase else { return Ok(()) };
        let last = host.pipeline.logged();
        let entered = host.peers.epochs.saved.current;
        // The first zxid of an epoch has no transaction. A server that has entered the epoch has
        // all earlier transactions.
        let has_epoch = target.counter() == 0 && last < target && target.epoch() <= entered;
        if last != target && !has_epoch {
            // There is no snapshot old enough for the truncation. Keep the data until the leader's
            // snapshot replaces it, because it may contain transactions that this server has
            // acknowledged.
            host.peers.attempts.needs_database = true;
            return leave(format!(
                "the log cannot be truncated to {target} and still ends at {last}"
            ));
        }

        self.phase = Phase::Syncing;
        self.catch_up.committed = last;
        self.take_lineage(host);
        self.take_packets(host)
    }

    /// Processes the next bytes of a snapshot transfer, and returns how many of them were consumed.
    pub(super) fn on_database(&mut self, host: &mut Host, bytes: &[u8]) -> Result<usize, Stop> {
        let Phase::Receiving(mut receiver, zxid) =
            std::mem::replace(&mut self.phase, Phase::Syncing)
        else {
            unreachable!("the caller has checked the phase");
        };
        let progress = receiver.take(bytes).map_err(|error| Stop::Close(error.to_string()))?;
        let Progress::Complete(used) = progress else {
            self.phase = Phase::Receiving(receiver, zxid);
            return Ok(bytes.len());
        };

        self.catch_up.snapshot = zxid;
        self.catch_up.committed = zxid;
        let mut recovered = receiver.finish();
        recovered.tree.applied(zxid);
        host.pipeline.abandon_snapshot(&mut host.cx);
        host.peers.custody.on_database_received(
            &mut host.cx,
            host.pipeline.logged(),
            self.sets_aside,
        );
        host.install(recovered);

        let attempts = &mut host.peers.attempts;
        attempts.sender = Some(self.leader);
        attempts.needs_database = false;
        attempts.lineage = self.terms.as_ref().map(|terms| terms.lineage.clone());
        attempts.sets_aside = self.sets_aside;
        host.pipeline.write_received(&mut host.cx);
        Ok(used)
    }

    pub(super) fn on_database_written(&mut self, host: &mut Host) {
        self.log_committed(host);
        self.enter_if_flushed(host);
    }

    /// Handles a proposal that arrives before UPTODATE.
    pub(super) fn on_history(&mut self, host: &mut Host, packet: &Packet<'_>) -> PacketResult {
        let proposal = Proposal::read(packet)?;
        let state = &mut self.catch_up;
        let zxid = proposal.zxid;
        let last = state.newest.unwrap_or(host.pipeline.logged());
        if zxid <= state.snapshot {
            // A ZooKeeper leader starts forwarding proposals before it reads the snapshot's zxid,
            // so the snapshot may already contain this transaction.
            return Ok(());
        }
        if proposal.repeats(last) {
            self.on_repeated(host, &proposal);
            return Ok(());
        }
        proposal.check_follows(last, self.epoch)?;

        state.newest = Some(zxid);
        state.buffered.push_back((zxid, proposal.txn.header.op, proposal.bytes.into()));
        state.buffered_bytes += proposal.bytes.len();
        if state.buffered_bytes > BUFFERED_BYTES_MAX {
            // Once the snapshot is on disk, the next connection continues from there.
            return refuse("too many proposals arrived while the snapshot was being written");
        }

        self.note_reconfig(host, &proposal)?;
        if packet.kind != kind::PROPOSAL {
            self.commit_history(host, zxid)?;
            return Ok(Learner::activate(host, zxid, proposal.leader)?);
        }
        if matches!(self.phase, Phase::Offered) {
            self.log_buffered(host);
        }
        Ok(())
    }

    /// Handles a commit that arrives before UPTODATE.
    pub(super) fn commit_history(&mut self, host: &mut Host, zxid: Zxid) -> PacketResult {
        let state = &mut self.catch_up;
        if zxid <= state.committed {
            return Ok(());
        }
        if zxid <= host.pipeline.logged() && !host.pipeline.writes_received() {
            state.committed = zxid;
            host.pipeline.commit(zxid);
            self.apply(host);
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
        self.log_committed(host);
        Ok(())
    }

    fn log_committed(&mut self, host: &mut Host) {
        let state = &mut self.catch_up;
        while !host.pipeline.writes_received()
            && state.buffered.front().is_some_and(|(zxid, ..)| *zxid <= state.committed)
            && let Some((zxid, op, txn)) = state.buffered.pop_front()
        {
            state.buffered_bytes -= txn.len();
            host.pipeline.log_proposal(&mut host.cx, zxid, op, &txn);
            host.pipeline.commit(zxid);
        }
        self.apply(host);
    }

    pub(super) fn on_new_leader(&mut self, host: &mut Host, packet: &Packet<'_>) -> PacketResult {
        if packet.zxid != first_zxid(self.epoch) {
            return refuse(format!(
                "received a NEWLEADER of zxid {}, but expected epoch {}",
                packet.zxid, self.epoch
            ));
        }
        self.phase = Phase::Flushing;
        let text = packet.data.filter(|data| data.len() > 1 && self.takes_lists(host));
        match text.map(membership::parse) {
            Some(Ok(members)) => {
                self.catch_up.offered = Some(members.clone());
                host.peers.members.propose(&mut host.cx, &mut host.peers.voting, members);
            }
            // ZooKeeper also continues if it cannot parse the membership.
            Some(Err(reason)) => {
                host.cx.log(Level::Error, format!("ensemble: offer_unreadable {reason}"))
            }
            None => {}
        }
        self.enter_if_flushed(host);
        Ok(())
    }

    /// Stores the new epoch as the current epoch once NEWLEADER has arrived and the history is on
    /// disk.
    pub(super) fn enter_if_flushed(&mut self, host: &mut Host) {
        let is_flushed = host.pipeline.is_all_durable() && !host.pipeline.writes_received();
        if matches!(self.phase, Phase::Flushing) && is_flushed {
            self.phase = Phase::Entering;
            host.save_epochs(host.peers.epochs.saved.accepted, self.epoch);
        }
    }

    pub(super) fn on_entered(&mut self, host: &mut Host) {
        self.phase = Phase::Offered;
        self.ack_leader(host);
        self.log_buffered(host);
    }

    /// Logs the buffered proposals, which have not been committed yet.
    fn log_buffered(&mut self, host: &mut Host) {
        self.catch_up.buffered_bytes = 0;
        for (zxid, op, txn) in std::mem::take(&mut self.catch_up.buffered) {
            host.pipeline.log_proposal(&mut host.cx, zxid, op, &txn);
            if !self.observer {
                self.broadcast.ack_when_durable(zxid);
            }
        }
    }

    pub(super) fn on_up_to_date(&mut self, host: &mut Host) -> PacketResult {
        if let Some(members) = self.catch_up.offered.take() {
            let changes_role = host.activate(members, None);
            host.show_members();
            if changes_role {
                return refuse("the leader's membership changes this server's role or its leader");
            }
        }

        self.phase = Phase::Serving(None);
        self.restart_timeout(host);
        self.ack_leader(host);
        host.peers.attempts.pause_ms = 0;
        host.peers.attempts.desertions = 0;
        host.peers.attempts.unreached = 0;
        host.peers.voting.election.established(self.epoch);
        host.pipeline.compare_from(first_zxid(self.epoch));
        self.send_file(host);

        // A quorum now has the history, including the transactions that were already in the local
        // log.
        host.pipeline.commit(self.catch_up.committed);
        self.apply(host);
        host.pipeline.on_caught_up();
        host.pipeline.sessions_mut().collect_touches();

        let leader = self.leader;
        let epoch = self.epoch;
        let zxid = host.pipeline.applied();
        host.cx.log(Level::Info, format!("{FOLLOWING} leader={leader} epoch={epoch} zxid={zxid}"));
        self.serve_clients(host);
        Ok(())
    }
}
