//! A member that has lost its leader holds its clients: they stay connected, and get no byte.
//!
//! ```text
//! Waiting --UPTODATE, sends a sync--> Syncing --SYNC--> Confirmed --all is applied--> released
//! ```
//!
//! Meanwhile the next leader's history is applied as usual. Its replies and watch events are taken out of
//! the effects at the end of each step, and kept until the release. If that history is lost again, the
//! state is replaced, and all connections are closed. `agent/core/README.md` has the argument.

use std::collections::{BTreeMap, VecDeque};

use zk_wire::jute::Reader;
use zk_wire::{Op, Zxid};

use super::forwarded::{Forwarded, ForwardedWrite};
use super::request::{Frame, expect};
use super::upstream::ServerContext;
use super::write::check_for_leader;
use super::{Clients, OFF};
use crate::bugs::{self, Bug};
use crate::conn::{Conn, Phase, SessionScope, Waiting};
use crate::effect::{Effect, Level};
use crate::ids::{Client, ConnId};
use crate::log_events::{CLIENTS_HELD, CLIENTS_RELEASED};
use crate::pending::Request;
use crate::replica::cx::Cx;
use crate::replica::pipeline::{Pipeline, Write};
use crate::txn::TxnHeader;

/// Bytes of replies and events that are kept for all held connections. One that needs more is closed.
const OUTPUT_BYTES_MAX: usize = 64 << 20;
/// Bytes of the requests that wait, and of the replies that they are expected to get. The release executes
/// them in one step, so they must fit into the queue of a link.
const REQUEST_BYTES_MAX: usize = 32 << 20;
/// The time that a session has left when its hold ends, in ms. The Java client sleeps for up to a
/// second before it connects again.
const RECONNECT_MS: i64 = 1_200;
const TOO_MANY_REQUESTS: &str = "too many requests wait";
const TIMED_OUT: &str = "agent.holdMs, or the time that the session timeout allows, has passed \
                            since the last contact with a leader";

/// What a member knows of the leader under which it has served.
#[derive(Clone, Copy, Debug)]
pub struct Contact {
    /// Its epoch. This leader has logged every resume.
    pub epoch: i64,
    /// At this time it had a quorum, and knew which sessions were active here.
    pub confirmed_ms: i64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    /// This server follows no established leader.
    Waiting,
    Syncing,
    /// The leader has renewed the active sessions. A write without a txn through this zxid will get none.
    Confirmed(Zxid),
}

/// What waits for one connection.
#[derive(Debug, Default)]
pub(super) struct Held {
    pub output: Vec<u8>,
    /// The frames that have arrived during the hold. The first one pauses the connection.
    pub parked: VecDeque<Waiting>,
}

#[derive(Debug)]
pub(super) struct Hold {
    /// Its time stays that of the beginning; its epoch is the newest one that was joined.
    pub contact: Contact,
    stage: Stage,
    /// Every connection that has a session and is not closing.
    pub conns: BTreeMap<ConnId, Held>,
    /// When each of them is closed, the earliest last.
    due: Vec<(i64, Client)>,
    unanswered: Forwarded,
    output_bytes: usize,
    /// What may still be added to the waiting requests.
    request_bytes_left: usize,
    began_ms: i64,
    /// The number of connections at the beginning.
    count: usize,
    /// Why the last connections were closed.
    reason: Option<&'static str>,
}

/// When a connection's hold ends. Clients ping after a third of their timeout, and give up after two.
pub(super) fn due_ms(contact: Contact, hold_ms: i64, conn: &Conn) -> i64 {
    let third_ms = i64::from(conn.timeout_ms) / 3;
    contact.confirmed_ms.saturating_add(hold_ms.min(third_ms).min(2 * third_ms - RECONNECT_MS))
}

impl Hold {
    pub fn deadline_ms(&self) -> i64 {
        self.due.last().map_or(i64::MAX, |(at_ms, _)| *at_ms)
    }

    pub fn forget(&mut self, id: ConnId) {
        self.output_bytes -= self.conns.remove(&id).map_or(0, |held| held.output.len());
    }

    /// Takes all output for clients out of the effects from number `first` on. Returns the connections
    /// for which there is no room.
    fn keep_output(&mut self, cx: &mut Cx, first_effect: usize) -> Vec<ConnId> {
        let list = &mut cx.effects.list;
        let bytes = &cx.effects.bytes;
        let hold_start =
            list[first_effect..].iter().rposition(|effect| *effect == Effect::Serve { on: false });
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

    fn report(&self, cx: &mut Cx) {
        if self.count == 0 {
            return;
        }
        let count = self.conns.len();
        let held_ms = cx.now.mono_ms - self.began_ms;
        let closed = self.count - count;
        cx.measures.hold_us.add(held_ms * 1000);
        cx.measures.counts.held_released += count as u64;
        cx.measures.counts.held_closed += closed as u64;

        let mut line =
            format!("{CLIENTS_RELEASED} count={count} closed={closed} held_ms={held_ms}");
        if let Some(reason) = self.reason {
            line += &format!(" reason={reason:?}");
        }
        let are_all_closed = count == 0 && self.reason.is_some();
        cx.log(if are_all_closed { Level::Warn } else { Level::Info }, line);
    }
}

impl Clients {
    /// Whether [`Clients::continue_hold`] must end this step.
    #[inline]
    pub fn has_hold(&self) -> bool {
        self.hold.is_some()
    }

    /// Whether any connection is held.
    #[inline]
    pub fn are_held(&self) -> bool {
        self.hold.as_ref().is_some_and(|hold| !hold.conns.is_empty())
    }

    pub(super) fn is_held(&self, id: ConnId) -> bool {
        self.hold.as_ref().is_some_and(|hold| hold.conns.contains_key(&id))
    }

    /// The server has left its role. Its clients are held if it has served under a leader that logs
    /// resumes. `unanswered` are the writes that it has sent to that leader.
    pub fn on_role_ended(
        &mut self,
        cx: &mut Cx,
        pipeline: &mut Pipeline,
        contact: Option<Contact>,
        unanswered: Forwarded,
    ) {
        let may_hold = self.are_served() && cx.config.hold_ms > 0;
        match (&mut self.hold, contact) {
            (Some(hold), _) => hold.stage = Stage::Waiting,
            (None, Some(mut contact)) if may_hold => {
                if bugs::on(Bug::HeldFromLoss) {
                    contact.confirmed_ms = cx.now.mono_ms;
                }
                cx.push(Effect::Serve { on: false });
                let conns = self.close_all_but_settled(cx);
                if !conns.is_empty() {
                    cx.log(Level::Info, format!("{CLIENTS_HELD} count={}", conns.len()));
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
        self.own_held_sessions(pipeline);
    }

    /// Closes the connections that cannot be held, and returns the others.
    fn close_all_but_settled(&mut self, cx: &mut Cx) -> BTreeMap<ConnId, Held> {
        let mut conns = BTreeMap::new();
        self.listings.clear();
        for id in self.conns.ids() {
            let Some(conn) = self.conns.get_mut(id) else { continue };
            let is_settled = matches!(conn.phase, Phase::Open | Phase::Listing)
                && conn.scope == SessionScope::Global
                && conn.throttled == 0
                && !conn.has_moved;
            if !is_settled {
                self.close(cx, id);
                continue;
            }

            let mut held = Held::default();
            if conn.phase == Phase::Listing {
                // Its list is begun again after the release.
                conn.phase = Phase::Open;
                conn.waiting_bytes = 0;
                held.parked = std::mem::take(&mut conn.waiting);
            }
            conns.insert(id, held);
        }
        conns
    }

    pub(super) fn begin_hold(
        &mut self,
        cx: &mut Cx,
        contact: Contact,
        conns: BTreeMap<ConnId, Held>,
        unanswered: Forwarded,
    ) {
        let open = conns.keys().map(|id| &self.conns[*id]);
        let mut due: Vec<_> =
            open.map(|conn| (due_ms(contact, cx.config.hold_ms, conn), conn.client)).collect();
        due.sort_by_key(|(at_ms, _)| std::cmp::Reverse(*at_ms));
        let bytes_max = REQUEST_BYTES_MAX.min(cx.config.pending_bytes_max);
        let left = bytes_max.checked_sub(unanswered.bytes());

        self.service = OFF;
        self.hold = Some(Box::new(Hold {
            contact,
            stage: Stage::Waiting,
            count: conns.len(),
            output_bytes: conns.values().map(|held| held.output.len()).sum(),
            request_bytes_left: left.unwrap_or(0),
            conns,
            due,
            unanswered,
            began_ms: cx.now.mono_ms,
            reason: None,
        }));
        if left.is_none() {
            self.close_held(cx, TOO_MANY_REQUESTS);
        }
    }

    fn held_ids(&self) -> Vec<ConnId> {
        self.hold.iter().flat_map(|hold| hold.conns.keys().copied()).collect()
    }

    fn own_held_sessions(&self, pipeline: &mut Pipeline) {
        for id in self.held_ids() {
            if let Some(session) = pipeline.sessions_mut().find_mut(self.conns[id].session) {
                session.owner = Some(id);
            }
        }
    }

    /// Closes all held connections.
    pub fn close_held(&mut self, cx: &mut Cx, reason: &'static str) {
        for id in self.held_ids() {
            self.close_one_held(cx, id, reason);
        }
    }

    pub(super) fn close_one_held(&mut self, cx: &mut Cx, id: ConnId, reason: &'static str) {
        if let Some(hold) = self.hold.as_mut().filter(|hold| hold.conns.contains_key(&id)) {
            hold.reason = Some(reason);
            self.close(cx, id);
        }
    }

    /// This server is about to lead or to follow `epoch`. No client was served between the epoch `before`
    /// and it. The hold goes on only if every leader since its beginning has logged the resumes.
    pub fn on_epoch(&mut self, cx: &mut Cx, epoch: i64, previous: Option<i64>, logs_resumes: bool) {
        let Some(known) = self.hold.as_ref().map(|hold| hold.contact.epoch) else { return };
        let is_next = (0..=1).contains(&epoch.saturating_sub(known)) || previous == Some(known);
        if !logs_resumes {
            self.close_held(cx, "the leader is Apache's, is older, or has agent.holdMs=0");
        } else if !is_next && !bugs::on(Bug::EpochUnchecked) {
            self.close_held(cx, "this server has missed a leader");
        }
    }

    /// This server follows the established leader of `epoch`. Returns true if its clients are held. Then it
    /// must report the active sessions and send a sync.
    pub fn on_joined(&mut self, cx: &mut Cx, pipeline: &mut Pipeline, epoch: i64) -> bool {
        let Some(hold) = &mut self.hold else {
            self.begin_serving(cx);
            return false;
        };
        hold.contact.epoch = epoch;
        let is_early = bugs::on(Bug::ReleasedUnsynced);
        hold.stage = if is_early { Stage::Confirmed(Zxid::ZERO) } else { Stage::Syncing };
        for id in self.held_ids() {
            if self.conns[id].lease.has_unconfirmed_activity() || bugs::on(Bug::HeldRenewed) {
                self.touch(pipeline, id);
            }
        }
        self.are_held()
    }

    /// That sync is answered, or this server has become the leader. Clients are served when the txns
    /// through `zxid` are applied.
    pub fn on_confirmed(&mut self, cx: &mut Cx, zxid: Zxid) {
        if let Some(hold) = &mut self.hold {
            let is_early = bugs::on(Bug::ReleasedUnapplied);
            hold.stage = Stage::Confirmed(if is_early { Zxid::ZERO } else { zxid });
        } else if self.is_off() {
            self.begin_serving(cx);
        }
    }

    /// The held write that a txn comes from.
    #[cold]
    pub(super) fn take_held_write(&mut self, txn: &TxnHeader) -> Option<Request> {
        self.hold.as_mut()?.unanswered.take_write(txn)
    }

    /// Parks the frame of a held connection. Returns false for any other connection.
    #[cold]
    pub(super) fn park_held(
        &mut self,
        cx: &mut Cx,
        pipeline: &Pipeline,
        id: ConnId,
        bytes: &[u8],
    ) -> bool {
        let Some(hold) = &mut self.hold else { return false };
        let Some(held) = hold.conns.get_mut(&id) else { return false };
        let conn = &mut self.conns[id];
        let frame = Frame::decode(bytes);
        let reply_bytes = frame.as_ref().map_or(0, |frame| expect(conn, pipeline, frame));
        let Some(left) = hold.request_bytes_left.checked_sub(bytes.len() + reply_bytes) else {
            self.close_one_held(cx, id, TOO_MANY_REQUESTS);
            return true;
        };

        hold.request_bytes_left = left;
        held.parked.push_back(Waiting::Frame(bytes.into(), reply_bytes));
        self.pause(cx, id);
        true
    }

    /// Ends each step of a hold. `first` is the number of the step's first effect.
    #[cold]
    pub fn continue_hold(&mut self, server: &mut ServerContext, first_effect: usize) {
        let Some(hold) = &mut self.hold else { return };
        if !bugs::on(Bug::HeldAnswered) {
            for id in hold.keep_output(server.cx, first_effect) {
                self.close_one_held(server.cx, id, "too many replies and watch events wait");
            }
        }

        while let Some(hold) = &mut self.hold
            && let Some((_, client)) = hold.due.pop_if(|(at_ms, _)| *at_ms <= server.cx.now.mono_ms)
        {
            if self.conns.of(client).is_some() {
                self.close_one_held(server.cx, client.conn, TIMED_OUT);
            }
        }

        let is_over = |hold: &mut Box<Hold>| {
            hold.conns.is_empty()
                || matches!(hold.stage, Stage::Confirmed(zxid) if zxid <= server.pipeline.applied())
        };
        if let Some(hold) = self.hold.take_if(is_over) {
            self.release(server, *hold);
        }
    }

    fn release(&mut self, server: &mut ServerContext, mut hold: Hold) {
        if hold.stage != Stage::Waiting {
            self.begin_serving(server.cx);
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
            self.send_again(server, write, body);
        }

        for (id, held) in hold.conns {
            // Its syncs have arrived before the one that ended the hold was sent.
            let conn = &mut self.conns[id];
            conn.syncs_passed = 0;
            for waiting in &mut conn.waiting {
                waiting.confirm();
            }
            self.drain(server.cx, server.pipeline, id);
            self.take_parked(server, id, held.parked);
        }
    }

    /// Closes the connections that wait for a write whose body is not kept: one that this server has made
    /// a txn of as the leader, and has not logged.
    fn close_unanswerable(&mut self, cx: &mut Cx, hold: &mut Hold) {
        let mut resendable: BTreeMap<ConnId, usize> = BTreeMap::new();
        for client in hold.unanswered.requests().filter_map(|request| request.client) {
            if self.conns.of(client).is_some() {
                *resendable.entry(client.conn).or_default() += 1;
            }
        }

        hold.conns.retain(|id, _| {
            let conn = &self.conns[*id];
            let writes =
                conn.waiting.iter().filter(|waiting| matches!(waiting, Waiting::Write)).count();
            let can_resend_all = writes == resendable.get(id).copied().unwrap_or(0);
            if !can_resend_all {
                hold.reason = Some("a write was lost with this server's leadership");
                self.close(cx, *id);
            }
            can_resend_all
        });
    }

    /// Hands a write to the new leader, which may be this server. If that would refuse it without a txn,
    /// its connection is closed.
    fn send_again(
        &mut self,
        server: &mut ServerContext,
        ForwardedWrite { session, mut request, ids, .. }: ForwardedWrite,
        body: &[u8],
    ) {
        let conn = request.client.and_then(|client| self.conns.of(client));
        let Some(id) = conn.filter(|conn| conn.phase == Phase::Open).map(|conn| conn.client.conn)
        else {
            if bugs::on(Bug::ClosedSentAgain) && request.op != Op::CREATE_SESSION {
                request.client = None;
                server.upstream.forward(server.cx, request, session, &[], body);
            }
            return;
        };

        server.cx.measures.counts.writes_sent_again += 1;
        let op = request.op;
        let ids = &self.conns[id].ids[..ids];
        let reader = Reader::new(body);
        let is_submitted = if !server.pipeline.disk_has_room() {
            false
        } else if server.upstream.duty().forwards() {
            let is_valid = check_for_leader(op, reader, server.upstream).is_ok();
            if is_valid {
                server.upstream.forward(server.cx, request, session, ids, body);
            }
            is_valid
        } else {
            let refused = self.session_error(server.cx.config, server.pipeline, op, session, None);
            let write = Write { request, session, ids, no_ephemerals: None };
            server.pipeline.write(server.cx, server.upstream, write, reader, refused).is_ok()
        };
        if !is_submitted {
            self.close(server.cx, id);
        }
    }
}
