//! A learner receives its leader's history: from DIFF, TRUNC or SNAP to UPTODATE.

use std::collections::VecDeque;

use zk_wire::{Op, Zxid};

use super::proposal::Proposal;
use super::{Learner, Phase};
use crate::effect::{Effect, Level};
use crate::load::Loader;
use crate::log_events::FOLLOWING;
use crate::members::Members;
use crate::replica::ensemble::host::{Host, PacketResult, RoleResult, Stop, leave, refuse};
use crate::replica::ensemble::membership;
use crate::replica::ensemble::peers::Peers;
use crate::zab::epoch::first_zxid;
use crate::zab::packet::{Packet, kind};
use crate::zab::stream::{Progress, Receiver};

/// Bytes of proposals that may wait in memory. It is more than a leader keeps in memory for a
/// learner, and sends at once.
const BUFFERED_BYTES_MAX: usize = 256 << 20;

#[derive(Debug)]
pub(super) struct CatchUp {
    /// The zxid of the database that was received, or NONE.
    snapshot: Zxid,
    /// The newest proposal that has arrived.
    newest: Option<Zxid>,
    /// The history through this zxid is committed.
    committed: Zxid,
    /// Proposals that are not logged yet, oldest first. One is logged when it is committed or the
    /// epoch is entered, but never before a received database is on disk: until then the log is
    /// another history's.
    buffered: VecDeque<(Zxid, Op, Box<[u8]>)>,
    buffered_bytes: usize,
    /// The configuration of NEWLEADER, which comes into force with UPTODATE.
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
    /// DIFF, TRUNC or SNAP.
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
                return refuse(format!("packet {kind}, where only a database is of use"));
            }
            kind::DIFF => {
                // The whole log is a part of the leader's history.
                self.catch_up.committed = logged;
                self.take_lineage(host);
                Phase::Syncing
            }
            _ if zxid > logged => {
                return refuse(format!("TRUNC to {zxid}, the log ends at {logged}"));
            }
            _ => {
                host.peers.reloading = true;
                host.pipeline.abandon_snapshot(&mut host.cx);
                host.cx.push(Effect::Reload { cut: Some(zxid) });
                Phase::Truncating(zxid)
            }
        };

        if kind != kind::DIFF {
            host.clients.close_held(&mut host.cx, "the state is replaced by the leader's");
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

    /// The list that is stored with the leader's data is the leader's, whatever this server's file
    /// has.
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

    /// The log is a part of the leader's history now, whose lineage is stored before its further
    /// txns.
    pub(super) fn take_lineage(&self, host: &mut Host) {
        let Host { cx, peers, pipeline, .. } = host;
        match &self.terms {
            Some(terms) => peers.custody.set_lineage(cx, terms.lineage.clone()),
            None => peers.custody.keep_lineage_through(cx, pipeline.logged()),
        }
    }

    /// The state was loaded from the truncated log.
    pub(super) fn on_truncated(&mut self, host: &mut Host) -> RoleResult {
        let Phase::Truncating(target) = self.phase else { return Ok(()) };
        let last = host.pipeline.logged();
        let entered = host.peers.epochs.saved.current;
        // An epoch's first zxid has no txn. A server that has entered the epoch has all txns before
        // it.
        let has_epoch = target.counter() == 0 && last < target && target.epoch() <= entered;
        if last != target && !has_epoch {
            // No older snapshot exists. The data stays until a database replaces it on disk,
            // because it may hold txns that this server has acknowledged.
            host.peers.attempts.needs_database = true;
            return leave(format!("the log cannot be cut to {target}, it ends at {last}"));
        }

        self.phase = Phase::Syncing;
        self.catch_up.committed = last;
        self.take_lineage(host);
        self.take_packets(host)
    }

    /// Takes bytes of the database, and returns how many of them belong to it.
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

    /// A proposal before UPTODATE.
    pub(super) fn on_history(&mut self, host: &mut Host, packet: &Packet<'_>) -> PacketResult {
        let proposal = Proposal::read(packet)?;
        let state = &mut self.catch_up;
        let zxid = proposal.zxid;
        let last = state.newest.unwrap_or(host.pipeline.logged());
        if zxid <= state.snapshot {
            // An Apache leader begins to forward proposals before it reads its database's zxid.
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
            // The next connection continues from the database, once that is on disk.
            return refuse("too many proposals have arrived while the database is written");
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

    /// A commit before UPTODATE.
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
            return refuse(format!("COMMIT of {zxid}, the next proposal is {next:?}"));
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
            return refuse(format!("NEWLEADER of {}, not of {}", packet.zxid, self.epoch));
        }
        self.phase = Phase::Flushing;
        let text = packet.data.filter(|data| data.len() > 1 && self.takes_lists(host));
        match text.map(membership::parse) {
            Some(Ok(members)) => {
                self.catch_up.offered = Some(members.clone());
                host.peers.members.propose(&mut host.cx, &mut host.peers.voting, members);
            }
            // Apache's servers also go on without it.
            Some(Err(reason)) => {
                host.cx.log(Level::Error, format!("ensemble: offer_unreadable {reason}"))
            }
            None => {}
        }
        self.enter_if_flushed(host);
        Ok(())
    }

    /// After NEWLEADER: stores the epoch as the current one when the history is on disk.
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

    /// Logs the proposals that are not committed yet.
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
                return refuse("its configuration changes this server's role or leader");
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

        // A quorum has the history, including what was in this log before.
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
