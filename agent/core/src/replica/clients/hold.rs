//! Holds clients while a member has no leader. They stay connected but receive no output.
//!
//! ```text
//! Waiting --UPTODATE, sends a sync--> Syncing --SYNC--> Confirmed --all is applied--> released
//! ```
//!
//! During a hold, the new leader's transactions are applied as usual. The resulting replies and
//! watch events are removed from the effects at the end of each step and buffered until the
//! release. If those transactions are later rolled back, the state is replaced and all connections
//! are closed. The design notes in `agent/core` explain why this is safe.

use std::collections::{BTreeMap, VecDeque};

use zk_wire::jute::Reader;
use zk_wire::{Op, Zxid};

use super::forwarded::{ForwardedWrite, ForwardedWrites};
use super::pause::PauseReason;
use super::request::{RequestFrame, estimate_reply_bytes};
use super::upstream::ClientEventContext;
use super::write::check_for_leader;
use super::{ClientManager, OFF};
use crate::bugs::{self, PlantedBug};
use crate::conn::{ClientConn, ConnPhase, QueuedRequest, SessionScope};
use crate::effect::{Effect, LogLevel};
use crate::ids::{ClientHandle, ConnId};
use crate::log_events::{CLIENTS_HELD, CLIENTS_RELEASED};
use crate::pending::UnappliedWrite;
use crate::replica::context::StepContext;
use crate::replica::pipeline::{CommitPipeline, WriteRequest};
use crate::txn::TxnHeader;

/// The limit on buffered output for all held connections together. A connection that would exceed
/// it is closed.
const OUTPUT_BYTES_MAX: usize = 64 << 20;
/// The limit on the size of waiting requests plus their estimated replies. They are all executed in
/// one step when the hold ends, so they must fit into the send queue of a peer link.
const REQUEST_BYTES_MAX: usize = 32 << 20;
/// The time that a client must have left to reconnect when its hold times out. The Java client
/// sleeps for up to a second before it reconnects.
const RECONNECT_MS: i64 = 1_200;
const SYNCHRONIZED: &str = "a member that has joined or established an epoch has its tree";
const TOO_MANY_REQUESTS: &str = "too many requests are waiting";
const TIMED_OUT: &str =
    "no leader was reached within agent.holdMs, or the client is about to time out";

/// A member's last confirmed contact with the leader under which it served clients.
#[derive(Clone, Copy, Debug)]
pub struct LeaderContact {
    /// The leader's epoch. That leader logged every session resume.
    pub epoch: i64,
    /// The last time at which the leader had a quorum and knew this member's active sessions.
    pub confirmed_ms: i64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum HoldStage {
    /// This server has not joined an established leader yet.
    Waiting,
    /// This server has reported its active sessions and is waiting for the reply to its sync.
    Syncing,
    /// The leader has renewed the active sessions. A write that has no transaction up to this zxid
    /// will never get one.
    Confirmed(Zxid),
}

/// The buffered output and input of a held connection.
#[derive(Debug, Default)]
pub(super) struct HeldConnection {
    pub output: Vec<u8>,
    /// The frames received during the hold. The connection is paused after the first one.
    pub parked: VecDeque<QueuedRequest>,
}

#[derive(Debug)]
pub(super) struct ClientHold {
    /// The time of the last leader contact before the hold, with the epoch most recently joined.
    pub contact: LeaderContact,
    stage: HoldStage,
    /// Every connection that has a session and is not closing.
    pub conns: BTreeMap<ConnId, HeldConnection>,
    /// The deadline of each connection, sorted so that the earliest is last.
    deadlines: Vec<(i64, ClientHandle)>,
    unanswered: ForwardedWrites,
    output_bytes: usize,
    /// The remaining budget for waiting requests and their estimated replies.
    request_bytes_left: usize,
    began_ms: i64,
    /// The number of connections when the hold began.
    initial_count: usize,
    /// The most recent reason for closing a held connection.
    reason: Option<&'static str>,
}

/// Returns the time at which a held connection must be closed. Clients ping after one third of
/// their session timeout and disconnect after two thirds.
pub(super) fn hold_deadline_ms(contact: LeaderContact, hold_ms: i64, conn: &ClientConn) -> i64 {
    let third_ms = i64::from(conn.timeout_ms) / 3;
    contact.confirmed_ms.saturating_add(hold_ms.min(third_ms).min(2 * third_ms - RECONNECT_MS))
}

impl ClientHold {
    pub fn deadline_ms(&self) -> i64 {
        self.deadlines.last().map_or(i64::MAX, |(at_ms, _)| *at_ms)
    }

    pub fn forget(&mut self, id: ConnId) {
        self.output_bytes -= self.conns.remove(&id).map_or(0, |held| held.output.len());
    }

    /// Moves client output from the effects, starting at `first_effect`, into the hold's buffers.
    /// Returns the connections whose output did not fit.
    fn buffer_output(&mut self, cx: &mut StepContext, first_effect: usize) -> Vec<ConnId> {
        let list = &mut cx.effects.list;
        let bytes = &cx.effects.bytes;
        let hold_start = list[first_effect..]
            .iter()
            .rposition(|effect| *effect == Effect::SetServing { on: false });
        let is_output = |effect: &mut Effect| matches!(effect, Effect::Send { .. });
        let mut overflowed = Vec::new();
        for effect in list.extract_if(first_effect + hold_start.unwrap_or(0).., is_output) {
            let Effect::Send { conn, frames } = effect else { continue };
            if self.output_bytes + frames.len() > OUTPUT_BYTES_MAX {
                overflowed.push(conn);
            } else if let Some(held) = self.conns.get_mut(&conn) {
                self.output_bytes += frames.len();
                held.output.extend_from_slice(&bytes[frames]);
            }
        }
        overflowed
    }

    fn report(&self, cx: &mut StepContext) {
        if self.initial_count == 0 {
            return;
        }
        let count = self.conns.len();
        let held_ms = cx.now.mono_ms - self.began_ms;
        let closed = self.initial_count - count;
        cx.metrics.hold_us.add(held_ms * 1000);
        cx.metrics.counts.held_released += count as u64;
        cx.metrics.counts.held_closed += closed as u64;

        let mut line =
            format!("{CLIENTS_RELEASED} count={count} closed={closed} held_ms={held_ms}");
        if let Some(reason) = self.reason {
            line += &format!(" reason={reason:?}");
        }
        let are_all_closed = count == 0 && self.reason.is_some();
        cx.log(if are_all_closed { LogLevel::Warn } else { LogLevel::Info }, line);
    }
}

impl ClientManager {
    /// Returns whether [`ClientManager::continue_hold`] must be called at the end of this step.
    #[inline]
    pub fn has_hold(&self) -> bool {
        self.hold.is_some()
    }

    /// Returns whether any connection is held.
    #[inline]
    pub fn are_held(&self) -> bool {
        self.hold.as_ref().is_some_and(|hold| !hold.conns.is_empty())
    }

    pub(super) fn is_held(&self, id: ConnId) -> bool {
        self.hold.as_ref().is_some_and(|hold| hold.conns.contains_key(&id))
    }

    /// Holds or disconnects the clients after the server has left its role.
    ///
    /// Clients can be held only if the previous leader logged session resumes. `unanswered`
    /// contains the writes that were forwarded to that leader.
    pub fn on_role_ended(
        &mut self,
        cx: &mut StepContext,
        pipeline: &mut CommitPipeline,
        contact: Option<LeaderContact>,
        mut unanswered: ForwardedWrites,
    ) {
        let may_hold = self.are_served() && cx.config.hold_ms > 0;
        match (&mut self.hold, contact) {
            (Some(hold), _) => hold.stage = HoldStage::Waiting,
            (None, Some(mut contact)) if may_hold => {
                if bugs::on(PlantedBug::HeldFromLoss) {
                    contact.confirmed_ms = cx.now.mono_ms;
                }
                cx.push(Effect::SetServing { on: false });
                let conns = self.close_all_but_settled(cx);
                if !conns.is_empty() {
                    cx.log(LogLevel::Info, format!("{CLIENTS_HELD} count={}", conns.len()));
                }
                for id in conns.keys() {
                    self.hold_deferred_create(*id, &mut unanswered);
                }
                self.begin_hold(cx, contact, conns, unanswered);
            }
            _ => {
                self.stop_serving(cx, pipeline);
                return;
            }
        }

        self.locals.clear();
        self.confirmed_syncs.clear();
        pipeline.forget_role();
        self.reattach_held_sessions(pipeline);
    }

    /// Closes the connections that cannot be held, and returns the others.
    fn close_all_but_settled(&mut self, cx: &mut StepContext) -> BTreeMap<ConnId, HeldConnection> {
        let mut conns = BTreeMap::new();
        self.listings.clear();
        for id in self.conns.ids() {
            let Some(conn) = self.conns.get_mut(id) else { continue };
            let is_settled = matches!(conn.phase, ConnPhase::Open | ConnPhase::Listing)
                && conn.scope == SessionScope::Global
                && conn.throttled == 0
                && !conn.has_moved
                && !conn.has_ignored_request;
            if !is_settled {
                self.close(cx, id);
                continue;
            }

            let mut held = HeldConnection::default();
            if conn.phase == ConnPhase::Listing {
                // The listing restarts after the release.
                conn.phase = ConnPhase::Open;
                conn.waiting_bytes = 0;
                held.parked = std::mem::take(&mut conn.waiting);
            }
            conns.insert(id, held);
        }
        conns
    }

    pub(super) fn begin_hold(
        &mut self,
        cx: &mut StepContext,
        contact: LeaderContact,
        conns: BTreeMap<ConnId, HeldConnection>,
        unanswered: ForwardedWrites,
    ) {
        let open = conns.keys().map(|id| &self.conns[*id]);
        let mut deadlines: Vec<_> = open
            .map(|conn| (hold_deadline_ms(contact, cx.config.hold_ms, conn), conn.client))
            .collect();
        deadlines.sort_by_key(|(at_ms, _)| std::cmp::Reverse(*at_ms));
        let bytes_max = REQUEST_BYTES_MAX.min(cx.config.pending_bytes_max);
        let left = bytes_max.checked_sub(unanswered.bytes());

        self.service = OFF;
        self.hold = Some(Box::new(ClientHold {
            contact,
            stage: HoldStage::Waiting,
            initial_count: conns.len(),
            output_bytes: conns.values().map(|held| held.output.len()).sum(),
            request_bytes_left: left.unwrap_or(0),
            conns,
            deadlines,
            unanswered,
            began_ms: cx.now.mono_ms,
            reason: None,
        }));
        if left.is_none() {
            self.close_held(cx, TOO_MANY_REQUESTS);
        }
    }

    pub(super) fn held_ids(&self) -> Vec<ConnId> {
        self.hold.iter().flat_map(|hold| hold.conns.keys().copied()).collect()
    }

    fn reattach_held_sessions(&self, pipeline: &mut CommitPipeline) {
        for id in self.held_ids() {
            if let Some(session) = pipeline.sessions_mut().find_mut(self.conns[id].session) {
                session.owner = Some(id);
            }
        }
    }

    /// Closes all held connections.
    pub fn close_held(&mut self, cx: &mut StepContext, reason: &'static str) {
        for id in self.held_ids() {
            self.close_one_held(cx, id, reason);
        }
    }

    pub(super) fn close_one_held(
        &mut self,
        cx: &mut StepContext,
        id: ConnId,
        reason: &'static str,
    ) {
        if let Some(hold) = self.hold.as_mut().filter(|hold| hold.conns.contains_key(&id)) {
            hold.reason = Some(reason);
            self.close(cx, id);
        }
    }

    /// Checks whether the hold can continue in `epoch`, which this server is about to join or lead.
    ///
    /// Every leader since the start of the hold must have logged session resumes. `previous`, if
    /// known, is an earlier epoch such that no clients were served between it and `epoch`.
    pub fn on_epoch(
        &mut self,
        cx: &mut StepContext,
        epoch: i64,
        previous: Option<i64>,
        logs_resumes: bool,
    ) {
        let Some(known) = self.hold.as_ref().map(|hold| hold.contact.epoch) else { return };
        let is_next = (0..=1).contains(&epoch.saturating_sub(known)) || previous == Some(known);
        if !logs_resumes {
            let reason = "the leader runs ZooKeeper, or has agent.holdMs=0";
            self.close_held(cx, reason);
        } else if !is_next && !bugs::on(PlantedBug::EpochUnchecked) {
            self.close_held(cx, "this server has missed a leader change");
        }
    }

    /// Records that this server now follows the established leader of `epoch`.
    ///
    /// Returns true if clients are held, in which case the caller must report the active sessions
    /// and send a sync.
    pub fn on_joined(
        &mut self,
        cx: &mut StepContext,
        pipeline: &mut CommitPipeline,
        epoch: i64,
    ) -> bool {
        let Some(hold) = &mut self.hold else {
            self.begin_serving(cx, pipeline.tree_presence().expect(SYNCHRONIZED));
            return false;
        };
        hold.contact.epoch = epoch;
        let is_early = bugs::on(PlantedBug::ReleasedUnsynced);
        hold.stage = if is_early { HoldStage::Confirmed(Zxid::ZERO) } else { HoldStage::Syncing };
        for id in self.held_ids() {
            if self.conns[id].lease.has_unconfirmed_activity() || bugs::on(PlantedBug::HeldRenewed)
            {
                self.touch(pipeline, id);
            }
        }
        self.are_held()
    }

    /// Schedules the release of the clients for when `zxid` has been applied. This is called when
    /// the sync after joining is answered, or when this server becomes the leader.
    pub fn on_confirmed(&mut self, cx: &mut StepContext, pipeline: &CommitPipeline, zxid: Zxid) {
        if let Some(hold) = &mut self.hold {
            let is_early = bugs::on(PlantedBug::ReleasedUnapplied);
            hold.stage = HoldStage::Confirmed(if is_early { Zxid::ZERO } else { zxid });
        } else if self.is_off() {
            self.begin_serving(cx, pipeline.tree_presence().expect(SYNCHRONIZED));
        }
    }

    /// Removes and returns the held write that produced a transaction, if any.
    #[cold]
    pub(super) fn take_held_write(&mut self, txn: &TxnHeader) -> Option<UnappliedWrite> {
        self.hold.as_mut()?.unanswered.take_write(txn)
    }

    /// Parks a frame from a held connection. Returns false if the connection is not held.
    #[cold]
    pub(super) fn park_held(
        &mut self,
        cx: &mut StepContext,
        pipeline: &CommitPipeline,
        id: ConnId,
        bytes: &[u8],
    ) -> bool {
        let Some(hold) = &mut self.hold else { return false };
        let Some(held) = hold.conns.get_mut(&id) else { return false };
        let conn = &mut self.conns[id];
        let frame = RequestFrame::decode(bytes);
        let reply_bytes =
            frame.as_ref().map_or(0, |frame| estimate_reply_bytes(conn, pipeline, frame));
        let Some(left) = hold.request_bytes_left.checked_sub(bytes.len() + reply_bytes) else {
            self.close_one_held(cx, id, TOO_MANY_REQUESTS);
            return true;
        };

        hold.request_bytes_left = left;
        held.parked.push_back(QueuedRequest::Frame(bytes.into(), reply_bytes));
        self.pause(cx, id, PauseReason::Hold);
        true
    }

    /// Buffers a step's output, closes connections that have timed out, and releases the clients if
    /// possible. `first_effect` is the index of the step's first effect.
    #[cold]
    pub fn continue_hold(&mut self, server: &mut ClientEventContext, first_effect: usize) {
        let Some(hold) = &mut self.hold else { return };
        if !bugs::on(PlantedBug::HeldAnswered) {
            for id in hold.buffer_output(server.cx, first_effect) {
                self.close_one_held(server.cx, id, "too much output is buffered");
            }
        }

        while let Some(hold) = &mut self.hold
            && let Some((_, client)) =
                hold.deadlines.pop_if(|(at_ms, _)| *at_ms <= server.cx.now.mono_ms)
        {
            if self.conns.find_client(client).is_some() {
                self.close_one_held(server.cx, client.conn, TIMED_OUT);
            }
        }

        let is_over = |hold: &mut Box<ClientHold>| {
            hold.conns.is_empty()
                || matches!(
                    hold.stage,
                    HoldStage::Confirmed(zxid) if zxid <= server.pipeline.applied()
                )
        };
        if let Some(hold) = self.hold.take_if(is_over) {
            self.release(server, *hold);
        }
    }

    fn release(&mut self, server: &mut ClientEventContext, mut hold: ClientHold) {
        if hold.stage != HoldStage::Waiting {
            self.begin_serving(server.cx, server.pipeline.tree_presence().expect(SYNCHRONIZED));
        }
        self.close_unanswerable(server.cx, &mut hold);
        hold.report(server.cx);

        for (id, held) in hold.conns.iter().filter(|(_, held)| !held.output.is_empty()) {
            let start = server.cx.encode(|out| out.extend_from_slice(&held.output)).start;
            server.cx.effects.send(*id, start);
        }
        while let Some((write, body)) = hold.unanswered.pop()
            && !hold.conns.is_empty()
        {
            self.resend_write(server, write, body);
        }

        for (id, held) in hold.conns {
            // The sync that ended the hold was sent after these syncs arrived, so it confirms them.
            let conn = &mut self.conns[id];
            conn.syncs_passed = 0;
            if server.cx.config.linearizable_reads {
                self.confirm_held_reads(server, id);
            } else {
                for waiting in &mut conn.waiting {
                    waiting.confirm();
                }
            }
            self.drain(server.cx, server.pipeline, id);
            self.handle_parked(server, id, held.parked);
        }
    }

    /// Closes the connections that are waiting for a write that cannot be resent.
    ///
    /// This happens if this server, as the leader, turned the write into a transaction but never
    /// logged it. The request body is no longer available then.
    fn close_unanswerable(&mut self, cx: &mut StepContext, hold: &mut ClientHold) {
        let mut resendable: BTreeMap<ConnId, usize> = BTreeMap::new();
        for client in hold.unanswered.requests().filter_map(|request| request.client) {
            if self.conns.find_client(client).is_some() {
                *resendable.entry(client.conn).or_default() += 1;
            }
        }

        hold.conns.retain(|id, _| {
            let conn = &self.conns[*id];
            let writes = conn
                .waiting
                .iter()
                .filter(|waiting| matches!(waiting, QueuedRequest::Write))
                .count();
            let can_resend_all = writes == resendable.get(id).copied().unwrap_or(0);
            if !can_resend_all {
                hold.reason = Some("a write was lost when this server stopped leading");
                self.close(cx, *id);
            }
            can_resend_all
        });
    }

    /// Resubmits a write to the new leader, which may be this server. Closes the connection if the
    /// write would be refused without a transaction.
    fn resend_write(
        &mut self,
        server: &mut ClientEventContext,
        ForwardedWrite { session, mut request, identity_count, .. }: ForwardedWrite,
        body: &[u8],
    ) {
        let conn = request.client.and_then(|client| self.conns.find_client(client));
        let Some(id) =
            conn.filter(|conn| conn.phase == ConnPhase::Open).map(|conn| conn.client.conn)
        else {
            if bugs::on(PlantedBug::ClosedSentAgain) && request.op != Op::CREATE_SESSION {
                request.client = None;
                server.upstream.forward(server.cx, request, session, &[], body);
            }
            return;
        };

        if bugs::on(PlantedBug::KeeperPositionsLost) {
            request.keeper = request.keeper.map(|_| Box::default());
        }
        server.cx.metrics.counts.writes_resent += 1;
        let op = request.op;
        let ids = &self.conns[id].ids[..identity_count];
        let reader = Reader::new(body);
        let is_submitted = if !server.pipeline.has_disk_space() {
            false
        } else if server.upstream.txn_role().forwards() {
            let is_valid = check_for_leader(op, reader, server.upstream).is_ok();
            if is_valid {
                server.upstream.forward(server.cx, request, session, ids, body);
            }
            is_valid
        } else {
            let write = WriteRequest { request, session, ids, ephemeral_error: None };
            self.prepare_write(server, write, reader).is_ok()
        };
        if !is_submitted {
            self.close(server.cx, id);
        }
    }
}
