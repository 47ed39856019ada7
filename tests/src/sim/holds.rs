//! Checks the invariants for clients that are held during an election or a restart.
//!
//! Invariant 26 separately checks that their requests execute once and in order, and that their
//! watches fire.

use std::collections::{BTreeMap, BTreeSet};

use zk_core::replica::ServerRole;
use zk_core::{ConnId, Effect};

use super::SimWorld;
use super::invariants::{InvariantResult, broken};

/// The hold-related events that a long search must exercise in addition to the faults.
pub const HOLD_EVENTS: [&str; 3] =
    ["connection released", "write sent again", "connection adopted"];

/// A period during which a server is not serving.
#[derive(Debug)]
struct ServicePause {
    since_ms: i64,
    epoch: i64,
    /// The time at which the server last started to lead or follow.
    joined_ms: i64,
    /// The connections that the core has not closed, with their sessions and timeouts.
    conns: BTreeMap<u32, (i64, i64)>,
}

/// A connection that has begun to execute requests.
#[derive(Debug)]
pub(super) struct OpenedConnection {
    pub at_ms: i64,
    pub server: usize,
    pub conn: u32,
    /// The server's epoch at that time.
    pub epoch: i64,
}

#[derive(Debug, Default)]
pub(super) struct HoldObserver {
    pauses: BTreeMap<usize, ServicePause>,
    /// The connections that the core has closed, by server.
    closed: BTreeSet<(usize, u32)>,
    /// Each epoch's leader, and when it was established.
    epochs: BTreeMap<i64, (usize, i64)>,
    /// The handshakes of each session.
    opened: BTreeMap<i64, Vec<OpenedConnection>>,
    /// Connections whose handshake is answered but whose requests wait, with the calls made on
    /// them.
    pub parked_calls: BTreeMap<(usize, u32), Vec<u64>>,
    /// The time at which each parked call stopped waiting.
    pub parked_until_ms: BTreeMap<u64, i64>,
    /// The time at which the client received the handshake response on each connection.
    answered_ms: BTreeMap<(usize, u32), i64>,
}

impl HoldObserver {
    pub fn on_closed(&mut self, server: usize, conn: u32) {
        self.closed.insert((server, conn));
    }

    pub fn on_answered(&mut self, server: usize, conn: u32, now_ms: i64) {
        self.parked_calls.insert((server, conn), Vec::new());
        self.answered_ms.insert((server, conn), now_ms);
    }

    pub fn on_opened(&mut self, session: i64, opened: OpenedConnection) {
        // A partitioned server may open a connection long after its client has made a newer one.
        let handshakes = self.opened.entry(session).or_default();
        handshakes.push(opened);
        handshakes.sort_by_key(|opened| self.answered_ms[&(opened.server, opened.conn)]);
    }

    pub fn on_log(&mut self, server: usize, line: &str, now_ms: i64) {
        let joins =
            line.starts_with("ensemble: following") || line.starts_with("ensemble: leading");
        if joins
            && !line.contains("took_ms")
            && let Some(pause) = self.pauses.get_mut(&server)
        {
            pause.joined_ms = now_ms;
        }
    }

    /// Invariant 40: a held connection is not released if its client resumed the session elsewhere
    /// before the server found a new leader. Otherwise its requests would execute after those of
    /// the newer connection. Epochs older than the resume are exempt, because a leader that is
    /// established by delayed acknowledgments cannot commit anything.
    fn i40_moved_clients_are_not_released(
        &self,
        server: usize,
        epoch: i64,
        pause: &ServicePause,
    ) -> InvariantResult {
        for (conn, (session, _)) in &pause.conns {
            let handshakes = self.opened.get(session).into_iter().flatten();
            let mut later = handshakes
                .skip_while(|opened| (opened.server, opened.conn) != (server, *conn))
                .skip(1);
            if let Some(OpenedConnection { at_ms, .. }) =
                later.find(|opened| opened.at_ms < pause.joined_ms && opened.epoch <= epoch)
            {
                let text = format!(
                    "S{} released session {session:#x}, which moved at {at_ms} ms",
                    server + 1
                );
                return Err(broken("i40_moved_clients_are_not_released", text));
            }
        }
        Ok(())
    }

    /// Returns when a different server first succeeded the leader of `epoch`.
    fn successor_ms(&self, epoch: i64) -> Option<i64> {
        let (leader, _) = self.epochs.get(&epoch)?;
        let later = self.epochs.range(epoch + 1..).map(|(_, leadership)| leadership);
        later.filter(|(server, _)| server != leader).map(|(_, at_ms)| *at_ms).min()
    }
}

impl SimWorld {
    /// Records that a server has stopped serving in this step.
    pub(super) fn on_pause(&mut self, server: usize) {
        let state = &self.servers[server];
        let session_of = |conn: &u32| {
            let status = state.replica.as_ref()?.conn_status(ConnId(*conn))?;
            Some((*conn, (status.session, i64::from(status.timeout_ms))))
        };
        let conns = state.conns.keys().filter_map(session_of).collect();
        let pause = ServicePause {
            since_ms: self.now_ms,
            epoch: state.disk.epochs().current,
            joined_ms: 0,
            conns,
        };
        self.holds.pauses.insert(server, pause);
    }

    /// Records the connections of a server that have begun to execute requests.
    pub(super) fn follow_handshakes(&mut self, server: usize) {
        let state = &self.servers[server];
        let parked = self.holds.parked_calls.range((server, 0)..(server + 1, 0));
        let opened = parked.filter_map(|((_, conn), _)| match &state.replica {
            Some(replica) => {
                let status = replica.conn_status(ConnId(*conn))?;
                status.is_open.then_some((*conn, status.session))
            }
            // The response was in flight during a restart. Only open connections are handed over.
            None => Some((*conn, self.clients[*state.conns.get(conn)?].session)),
        });

        for (conn, session) in Vec::from_iter(opened) {
            let calls = self.holds.parked_calls.remove(&(server, conn)).unwrap_or_default();
            self.holds.parked_until_ms.extend(calls.into_iter().map(|call| (call, self.now_ms)));
            let epoch = state.disk.epochs().current;
            self.holds
                .on_opened(session, OpenedConnection { at_ms: self.now_ms, server, conn, epoch });
        }
    }

    /// Records the connections that have begun to execute requests and were closed in the same
    /// step, so that they were never seen to be open.
    pub(super) fn follow_brief_connections(&mut self, server: usize, effects: &[Effect]) {
        let has_reply = |closed: ConnId| {
            effects
                .iter()
                .any(|effect| matches!(effect, Effect::Send { conn, .. } if *conn == closed))
        };
        for effect in effects {
            if let Effect::Close { conn } = *effect
                && has_reply(conn)
                && let Some(calls) = self.holds.parked_calls.remove(&(server, conn.0))
            {
                self.holds
                    .parked_until_ms
                    .extend(calls.into_iter().map(|call| (call, self.now_ms)));
            }
        }
    }

    /// Updates the hold state after a step, and checks any connections that were released.
    pub(super) fn follow_holds(&mut self, server: usize) {
        let state = &mut self.servers[server];
        let holds = &mut self.holds;
        let Some(replica) = &mut state.replica else { return };
        if let Some(epoch) = replica.leading_epoch() {
            holds.epochs.entry(epoch).or_insert((server, self.now_ms));
        }

        let Some(pause) = holds.pauses.get_mut(&server) else { return };
        let is_open =
            |conn: &u32| state.conns.contains_key(conn) && !holds.closed.contains(&(server, *conn));
        pause.conns.retain(|conn, _| is_open(conn));
        if state.serving {
            for _ in pause.conns.keys() {
                self.counts.count(HOLD_EVENTS[0]);
            }
            let pause = holds.pauses.remove(&server).expect("the pause was looked up above");
            let resent = std::mem::take(&mut replica.metrics().counts.writes_resent);
            for _ in 0..resent {
                self.counts.count(HOLD_EVENTS[1]);
            }
            let epoch = state.disk.epochs().current;
            self.require(self.holds.i40_moved_clients_are_not_released(server, epoch, &pause));
        }
    }

    /// Invariant 37: a server that is not serving sends nothing to its clients. `later` contains
    /// the step's remaining effects, which the replica's role already reflects.
    pub(super) fn i37_held_clients_get_nothing(
        &self,
        server: usize,
        later: &[Effect],
    ) -> InvariantResult {
        let state = &self.servers[server];
        let ends_read_only = |effect: &Effect| match effect {
            Effect::Log { line, .. } => line.ends_with("read-only mode has ended"),
            _ => false,
        };
        if state.serving
            || later.iter().any(ends_read_only)
            || state.replica.as_ref().is_none_or(|replica| replica.role() == ServerRole::ReadOnly)
        {
            return Ok(());
        }
        Err(broken(
            "i37_held_clients_get_nothing",
            format!("S{} sent data to a client while not serving", server + 1),
        ))
    }

    /// Invariant 38: a hold lasts no longer than `agent.holdMs` or a third of the session timeout.
    /// It is measured from the loss of the leader or the election of a successor, whichever came
    /// first.
    pub(super) fn i38_holds_end_in_time(&self) -> InvariantResult {
        for (server, pause) in &self.holds.pauses {
            let state = &self.servers[*server];
            if state.replica.is_none() {
                continue;
            }

            let lost_ms = match self.holds.successor_ms(pause.epoch) {
                Some(successor_ms) if !self.plan.is_witnessed() => successor_ms,
                _ => i64::MAX,
            };
            let runnable_ms = pause.since_ms.max(state.paused_until_ms).max(state.started_ms);
            for (conn, (_, timeout_ms)) in &pause.conns {
                let due_ms = pause.since_ms.min(lost_ms) + state.config.hold_ms.min(timeout_ms / 3);
                if self.now_ms > due_ms.max(runnable_ms) + 1 {
                    let text = format!("S{} holds connection {conn} after {due_ms}", server + 1);
                    return Err(broken("i38_holds_end_in_time", text));
                }
            }
        }
        Ok(())
    }
}
