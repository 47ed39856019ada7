//! Delays output to clients whose lease is too short, and asks for the lease to be renewed.
//!
//! A member runs this check at the end of every step, so no response can bypass it. A delayed
//! connection is paused. It either resumes when its lease is renewed, or is closed early enough for
//! its client to find another server.

use std::collections::BTreeMap;

use zk_wire::header::xid;

use super::ClientManager;
use super::lease::trust_ms;
use super::upstream::ClientEventContext;
use crate::bugs::{self, PlantedBug};
use crate::conn::{ClientConn, ConnPhase, SessionScope};
use crate::effect::Effect;
use crate::ids::ConnId;
use crate::replica::context::StepContext;
use crate::replica::pipeline::CommitPipeline;
use crate::trouble::Trouble;
use crate::zab::extension::HUNG_MS;

/// The limit on delayed output for all connections together. A connection that would exceed it is
/// closed.
const DELAYED_BYTES_MAX: usize = 64 << 20;
/// The interval at which delayed connections are checked if no confirmation arrives.
const CHECK_MS: i64 = 50;
/// The minimum time to wait for a confirmation. It matters after this process has stalled, when the
/// last confirmation is already old.
const WAIT_MS_MIN: i64 = 300;
const NO_CONTACT: &str =
    "this server has lost contact with a quorum; check the network between the servers";
const TOO_MANY_BYTES: &str =
    "too many responses are queued while this server is out of contact with a quorum";

#[derive(Debug)]
struct DelayedOutput {
    frames: Vec<u8>,
    /// Whether the frames contain anything other than watch events.
    has_response: bool,
    close_at_ms: i64,
}

#[derive(Debug, Default)]
pub(super) struct DelayedConnections {
    outputs: BTreeMap<ConnId, DelayedOutput>,
    bytes: usize,
    next_check_ms: i64,
}

impl DelayedConnections {
    #[inline]
    pub fn contains(&self, id: ConnId) -> bool {
        self.outputs.contains_key(&id)
    }

    pub fn frames_of(&self, id: ConnId) -> &[u8] {
        self.outputs.get(&id).map_or(&[], |output| &output.frames)
    }

    pub fn take_frames(&mut self, id: ConnId) -> Vec<u8> {
        let frames = self.outputs.remove(&id).map(|output| output.frames).unwrap_or_default();
        self.bytes -= frames.len();
        frames
    }

    pub fn deadline_ms(&self) -> i64 {
        if self.outputs.is_empty() { i64::MAX } else { self.next_check_ms }
    }
}

/// Returns whether the frames contain anything other than watch events.
fn has_response(mut frames: &[u8]) -> bool {
    while let Some((length, rest)) = frames.split_first_chunk() {
        if !rest.starts_with(&xid::NOTIFICATION.to_be_bytes()) {
            return true;
        }
        frames = &rest[u32::from_be_bytes(*length) as usize..];
    }
    false
}

/// Returns whether the current leader will keep the session alive for as long as the client would
/// trust it after a response sent now.
#[inline]
fn is_renewed(conn: &ClientConn, now_ms: i64) -> bool {
    now_ms + trust_ms(conn) <= conn.lease.expires_ms || bugs::on(PlantedBug::AnswersUnreported)
}

impl ClientManager {
    /// Returns whether [`ClientManager::enforce_leases`] must run after a step with these effects.
    #[inline]
    pub fn must_enforce_leases(&self, now_ms: i64, effects: &[Effect]) -> bool {
        let lacks_lease = |effect: &Effect| {
            let Effect::Send { conn, .. } = effect else { return false };
            self.conns.get(*conn).is_some_and(|conn| {
                conn.scope == SessionScope::Global
                    && !(self.lease.covers(conn, now_ms) && is_renewed(conn, now_ms))
            })
        };
        !self.delayed.outputs.is_empty()
            || self.lease.is_required
                && (self.lease.awaits_sync() || effects.iter().any(lacks_lease))
    }

    /// Delays the step's output where necessary, and sends delayed output whose lease has been
    /// renewed. `first_effect` is the index of the step's first effect.
    #[cold]
    pub fn enforce_leases(&mut self, server: &mut ClientEventContext, first_effect: usize) {
        let now_ms = server.cx.now.mono_ms;
        let confirmed_ms = server.upstream.quorum_confirmed_ms(now_ms);
        if let Some(confirmed_ms) = confirmed_ms {
            self.lease.advance(confirmed_ms, now_ms);
        }
        // A leader that does not serve yet must not renew leases. It has not applied its whole log,
        // which may end the session.
        let is_leading = confirmed_ms.is_some();
        self.finish_synced_report(server.cx, server.pipeline);

        let delayed_before = self.delayed.outputs.len();
        for effect in server.cx.effects.list.split_off(first_effect) {
            self.pass_or_delay(server.cx, server.pipeline, is_leading, effect);
        }
        let has_new_delay = self.delayed.outputs.len() > delayed_before;

        let is_check_due =
            std::mem::take(&mut self.lease.has_advanced) || now_ms >= self.delayed.next_check_ms;
        if is_check_due {
            self.delayed.next_check_ms = now_ms + CHECK_MS;
            self.check_delayed(server.cx, server.pipeline, is_leading);
        }

        if !(has_new_delay || is_check_due) || self.delayed.outputs.is_empty() || !self.are_served()
        {
            return;
        }
        if is_leading {
            server.upstream.ping_quorum(server.cx, server.pipeline);
        } else if !self.lease.awaits_sync() {
            let active = self.begin_synced_report(server.cx, server.pipeline);
            server.upstream.report_and_sync(server.cx, active);
        }
    }

    fn pass_or_delay(
        &mut self,
        cx: &mut StepContext,
        pipeline: &mut CommitPipeline,
        is_leading: bool,
        effect: Effect,
    ) {
        let (id, frames) = match &effect {
            Effect::Send { conn, frames } => (*conn, &cx.effects.bytes[frames.clone()]),
            Effect::Resume { conn } if self.delayed.contains(*conn) => {
                self.keep_paused(*conn);
                return;
            }
            _ => {
                cx.push(effect);
                return;
            }
        };

        let is_response = has_response(frames);
        let is_delayed = self.delayed.contains(id);
        if self.conns[id].phase == ConnPhase::Closing {
            let has_overflowed = is_delayed && self.delayed.frames_of(id).is_empty();
            if has_overflowed {
                return;
            }
            // A final response, such as the reply to closeSession, needs no lease because it does
            // not make the client trust its session.
            if is_response || !is_delayed {
                self.send_delayed(cx, id);
                cx.push(effect);
                return;
            }
        }

        if !is_delayed && self.try_lease(cx, pipeline, is_leading, id, is_response) {
            cx.push(effect);
            return;
        }
        if self.delayed.bytes + frames.len() > DELAYED_BYTES_MAX {
            // Leave an empty entry so that later frames are dropped too. Otherwise the client would
            // see a gap in its output.
            self.delayed.take_frames(id);
            self.delayed_output(cx, id);
            self.reject(cx, id, Trouble::Overflow, TOO_MANY_BYTES);
            return;
        }

        self.delayed.bytes += frames.len();
        let output = self.delayed_output(cx, id);
        output.frames.extend_from_slice(frames);
        output.has_response |= is_response;
        if !is_delayed {
            self.pause_for_lease(cx, id);
        }
    }

    fn delayed_output(&mut self, cx: &StepContext, id: ConnId) -> &mut DelayedOutput {
        // This deadline leaves the client about a third of its timeout to reach the next leader.
        let give_up_ms = self.lease.advanced_ms + trust_ms(&self.conns[id]).max(HUNG_MS);
        self.delayed.outputs.entry(id).or_insert(DelayedOutput {
            frames: Vec::new(),
            has_response: false,
            close_at_ms: give_up_ms.max(cx.now.mono_ms + WAIT_MS_MIN),
        })
    }

    /// Returns whether output may be sent to a connection now, renewing its session if necessary.
    fn try_lease(
        &mut self,
        cx: &StepContext,
        pipeline: &mut CommitPipeline,
        is_leading: bool,
        id: ConnId,
        is_response: bool,
    ) -> bool {
        let now_ms = cx.now.mono_ms;
        let conn = &self.conns[id];
        if conn.scope != SessionScope::Global || !self.lease.is_required {
            return true;
        }

        // A watch event alone must not keep the session of a silent client alive.
        let is_pinging = conn.lease.heard_ms >= now_ms - i64::from(conn.timeout_ms) / 3;
        let is_unreported = !is_leading && is_pinging && conn.lease.has_unconfirmed_activity();
        // A watch event also must not make a client trust a session that has already expired.
        let is_closing =
            || pipeline.sessions().find(conn.session).is_some_and(|session| session.closing);
        if !is_renewed(conn, now_ms) && (is_response || is_unreported || is_closing()) {
            let is_alive = self.touch(pipeline, id);
            if !is_alive || !is_leading {
                return false;
            }
            let conn = &mut self.conns[id];
            conn.lease.renew(now_ms, conn.timeout_ms);
        }
        self.lease.covers(&self.conns[id], now_ms)
    }

    fn check_delayed(
        &mut self,
        cx: &mut StepContext,
        pipeline: &mut CommitPipeline,
        is_leading: bool,
    ) {
        let ids: Vec<ConnId> = self.delayed.outputs.keys().copied().collect();
        for id in ids {
            let DelayedOutput { has_response, close_at_ms, .. } = self.delayed.outputs[&id];
            if self.conns[id].phase == ConnPhase::Closing {
                self.delayed.take_frames(id);
            } else if self.are_served()
                && self.try_lease(cx, pipeline, is_leading, id, has_response)
            {
                self.send_delayed(cx, id);
                self.resume_if_possible(cx, pipeline, id);
            } else if cx.now.mono_ms >= close_at_ms {
                self.delayed.take_frames(id);
                self.reject(cx, id, Trouble::Unavailable, NO_CONTACT);
            }
        }
    }

    fn send_delayed(&mut self, cx: &mut StepContext, id: ConnId) {
        let frames = self.delayed.take_frames(id);
        if !frames.is_empty() {
            let frames = cx.encode(|out| out.extend_from_slice(&frames));
            cx.push(Effect::Send { conn: id, frames });
        }
    }
}
