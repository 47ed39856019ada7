//! Checks that sessions expire neither too early nor too late under any fault.

use std::collections::{BTreeMap, BTreeSet};

use zk_core::replica::{ServerRole, SessionStatus};
use zk_core::session::table::ENDING_TIMEOUT_MS;
use zk_core::txn::{Txn, TxnBody};
use zk_core::{ConnId, Effect, PeerPort, Replica};
use zk_wire::header::xid;

use super::SimWorld;
use super::invariants::{InvariantResult, broken};

/// The interval between two checks of the leader's session deadlines, in ms.
const CHECK_MS: i64 = 100;
/// How long a report of client activity may take to reach the leader when no client is held.
const REPORT_MS: i64 = 1_500;

#[derive(Debug, Default)]
pub(super) struct SessionObserver {
    /// For each session, the time until which the client assumes that it is alive, and the server
    /// whose response caused that assumption.
    trusted: BTreeMap<i64, (i64, usize)>,
    /// When a server last received a frame of each session, on each connection. A late frame on an
    /// abandoned connection does not show that the client pings on its current one.
    heard_ms: BTreeMap<(i64, usize, ConnId), i64>,
    /// The last time that each session's client was active or waiting for a response.
    active_ms: BTreeMap<i64, i64>,
    /// The last time that the leader changed or lacked a quorum, or that a fault could delay a
    /// report to it.
    disturbed_ms: i64,
    epoch: Option<i64>,
    next_check_ms: i64,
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

impl SimWorld {
    /// Returns the ID and timeout of a connection's session, if the session is global.
    fn global_session(&self, server: usize, conn: ConnId) -> Option<(i64, i64)> {
        let replica = self.servers[server].replica.as_ref()?;
        let status = replica.conn_status(conn)?;
        replica.knows_session(status.session).then_some((status.session, status.timeout_ms.into()))
    }

    pub(super) fn observe_request(&mut self, server: usize, conn: ConnId) {
        if let Some((session, _)) = self.global_session(server, conn) {
            self.sessions.heard_ms.insert((session, server, conn), self.now_ms);
        }
        // A request on a local session also counts as activity, since it may upgrade the session.
        let replica = self.servers[server].replica.as_ref();
        if let Some(status) = replica.and_then(|replica| replica.conn_status(conn)) {
            self.sessions.active_ms.insert(status.session, self.now_ms);
        }
    }

    /// Records that a server sends `frames` to a client. `later` contains the step's remaining
    /// effects.
    pub(super) fn observe_output(
        &mut self,
        server: usize,
        conn: ConnId,
        frames: &[u8],
        later: &[Effect],
    ) {
        let Some((session, timeout_ms)) = self.global_session(server, conn) else { return };
        let is_response = has_response(frames);
        if is_response {
            self.sessions.active_ms.insert(session, self.now_ms);
        }

        let is_connected =
            self.clients.iter().any(|client| client.connection == Some((server, conn.0)))
                && !later.contains(&Effect::Close { conn });
        // A watch event promises nothing to a client that has stopped sending pings.
        let heard_ms = self.sessions.heard_ms.get(&(session, server, conn));
        let pings = heard_ms.is_some_and(|heard_ms| self.now_ms - heard_ms <= timeout_ms / 3);
        if is_connected && self.servers[server].serving && (is_response || pings) {
            self.sessions.trusted.insert(session, (self.now_ms + timeout_ms * 2 / 3, server));
        }
    }

    /// Invariant 39: a session lives for two thirds of its timeout after the last response from any
    /// read-write server. Only then does a client library report that the connection is lost.
    pub(super) fn i39_answered_sessions_live(&self) -> InvariantResult {
        let mut ending = BTreeSet::new();
        for proposed in self.monitor.served_zxids.iter().map(|zxid| &self.monitor.proposed[zxid]) {
            let Txn { header, body, .. } =
                Txn::decode(&proposed.txn).expect("served transactions are valid");
            let ends = matches!(
                body,
                TxnBody::CloseSession(_) | TxnBody::CreateSession(ENDING_TIMEOUT_MS)
            );
            // No client uses the xid 0.
            let expires = ends && ending.insert(header.session) && header.cxid == 0;
            if let Some((trusted_ms, server)) = self.sessions.trusted.get(&header.session)
                && expires
                && proposed.at_ms < *trusted_ms
            {
                let text = format!(
                    "{:#x} expired at {}, but a response from S{} guaranteed it until {trusted_ms}",
                    header.session,
                    proposed.at_ms,
                    server + 1
                );
                return Err(broken("i39_answered_sessions_live", text));
            }
        }
        Ok(())
    }

    /// Invariant 41: while the leader stays the same and has a quorum, nothing renews the session
    /// of a silent client.
    pub(super) fn i41_silent_sessions_expire(&mut self) -> InvariantResult {
        let now_ms = self.now_ms;
        for client in self.clients.iter().filter(|client| client.pending_count() > 0) {
            self.sessions.active_ms.insert(client.session, now_ms);
        }
        if self.leader_lacks_quorum() || self.quorum_needs_half_open_link() {
            self.sessions.disturbed_ms = now_ms;
        }
        if now_ms < self.sessions.next_check_ms || self.plan.is_witnessed() {
            return Ok(());
        }

        self.sessions.next_check_ms = now_ms + CHECK_MS;
        let leader = self.newest_leader().and_then(|server| self.servers[server].replica.as_ref());
        let epoch = leader.and_then(Replica::leading_epoch);
        if std::mem::replace(&mut self.sessions.epoch, epoch) != epoch || self.delays_reports() {
            self.sessions.disturbed_ms = now_ms;
        }

        let Some(leader) = leader else { return Ok(()) };
        for SessionStatus { id, timeout_ms, expires_in_ms, .. } in
            leader.sessions_from(false, i64::MIN)
        {
            let active_ms = *self.sessions.active_ms.entry(id).or_insert(now_ms);
            let silent_ms = now_ms - active_ms.max(self.sessions.disturbed_ms);
            let timeout_ms = i64::from(timeout_ms);
            // A hold may postpone the report by a third of the timeout.
            let slack_ms = timeout_ms / 3 + REPORT_MS + i64::from(leader.config().tick_ms);
            if timeout_ms > 0 && silent_ms + expires_in_ms > timeout_ms + slack_ms {
                let text = format!("{id:#x}: silent for {silent_ms} ms, {expires_in_ms} ms left");
                return Err(broken("i41_silent_sessions_expire", text));
            }
        }
        Ok(())
    }

    fn leader_lacks_quorum(&self) -> bool {
        let leader = self.newest_leader().and_then(|server| self.servers[server].replica.as_ref());
        let role = leader.map(Replica::role);
        matches!(role, Some(ServerRole::Leading(status)) if status.lacks_quorum)
    }

    /// Returns whether the leader has a quorum only if it counts a follower that it cannot hear.
    fn quorum_needs_half_open_link(&self) -> bool {
        if self.net.deaf.is_empty() {
            return false;
        }
        let Some(leader) = self.newest_leader() else { return false };
        let mut heard = BTreeSet::from([leader as i64 + 1]);
        for (end, other) in self.net.links_of(leader, self.servers[leader].boots) {
            if self.net.ports[&end] == PeerPort::Quorum && !self.net.deaf.contains(&end) {
                heard.insert(other.server as i64 + 1);
            }
        }
        !self.monitor.newest_members().is_quorum(&heard)
    }

    /// Returns whether a current fault could delay requests or session reports.
    fn delays_reports(&self) -> bool {
        let is_slow = |server: &super::SimServer| {
            let ends_ms = [
                server.paused_until_ms,
                server.disk_slow_until_ms,
                server.disk_hangs_until_ms,
                server.disk_full_until_ms,
            ];
            server.replica.is_none() || ends_ms.iter().any(|end_ms| *end_ms > self.now_ms)
        };
        !self.net.cut.is_empty()
            || self.servers.iter().any(is_slow)
            || (0..self.servers.len()).any(|server| self.is_log_waiting(server))
    }
}
