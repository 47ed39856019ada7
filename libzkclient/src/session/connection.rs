//! Manages the session's connection lifecycle, including reconnects, server switches and timeouts.

use std::hash::Hash;
use std::io::ErrorKind;
use std::net::SocketAddr;

use log::Level;
use zk_wire::connect::ConnectRequest;
use zk_wire::header::xid;
use zk_wire::{Op, frame};

use super::{ConnectFailure, Identity, IoAction, Session, SessionOutcome};
use crate::error::Error;
use crate::state::State;

/// The maximum delay after all servers have been tried. The normal delay is one sixtieth of the
/// session timeout, as in ZooKeeper's C client.
const RETRY_MS_MAX: u64 = 1000;

/// The minimum retry delay, which keeps a tiny session timeout from causing a busy loop.
const RETRY_MS_MIN: u64 = 20;

/// The initial interval between probes for a writable server, as in ZooKeeper's client.
const PROBE_MS_MIN: u64 = 200;

/// The maximum interval between probes for a writable server, as in ZooKeeper's client.
const PROBE_MS_MAX: u64 = 60_000;

impl<T, W: Clone + Eq + Hash> Session<T, W> {
    /// Starts the session by asking for the addresses of the servers. Call it once.
    pub fn open(&mut self) {
        assert_eq!(self.state, State::NotConnected, "a session can only be opened once");
        self.ask_resolve();
    }

    fn ask_resolve(&mut self) {
        if !self.resolving {
            self.resolving = true;
            self.actions.push_back(IoAction::Resolve);
        }
    }

    /// Handles the result of a DNS lookup.
    ///
    /// Names that failed to resolve are omitted, and an empty list keeps the known addresses. The
    /// session switches servers if its server was removed, or to balance the load.
    pub fn on_addresses(&mut self, now_ms: u64, addresses: Vec<SocketAddr>) {
        self.resolving = false;
        self.use_addresses(now_ms, addresses);
        self.has_partial_addresses = false;
    }

    /// Starts using the addresses that a slow lookup has found so far. `on_addresses` must follow.
    pub(crate) fn on_partial_addresses(&mut self, now_ms: u64, addresses: Vec<SocketAddr>) {
        if !addresses.is_empty() {
            self.has_partial_addresses = true;
            self.use_addresses(now_ms, addresses);
        }
    }

    fn use_addresses(&mut self, now_ms: u64, addresses: Vec<SocketAddr>) {
        if self.state.is_final() {
            return;
        }
        // A name that resolves late is not a new server, so it is no reason to balance the load.
        let must_stay = self.has_partial_addresses
            && self.address.is_some_and(|current| addresses.contains(&current));
        let movable = if must_stay { None } else { self.address };
        let must_switch = !addresses.is_empty() && self.hosts.set(addresses, movable);
        if must_stay
            && self.state.is_connected()
            && let Some(current) = self.address
        {
            self.hosts.connected(current);
        }
        match self.state {
            State::NotConnected | State::Disconnected if self.retry_address.is_none() => {
                self.connect_to_next(now_ms);
            }
            State::Connecting | State::Associating | State::Connected | State::ReadOnly
                if must_switch =>
            {
                self.switch_server(now_ms, None);
            }
            _ => {}
        }
    }

    /// Requests a new lookup because the server list has changed.
    pub fn look_up_again(&mut self) {
        // Ask even if a lookup is in flight, because that lookup is for the old list.
        self.resolving = true;
        self.actions.push_back(IoAction::Resolve);
    }

    /// Moves the session to another server without notifying the watchers. Requests that are in
    /// flight fail.
    fn switch_server(&mut self, now_ms: u64, target: Option<SocketAddr>) {
        if self.state.is_connected() {
            let reason = match target {
                Some(_) => "a writable server is available",
                None => "the server list changed",
            };
            self.log_event(Level::Info, "disconnected", reason);
        }
        self.failures.on_server_switch();
        self.actions.push_back(IoAction::HangUp);
        self.fail_sent(|maybe_executed| Error::ConnectionLoss { maybe_executed });
        self.clear_connection();
        self.state = State::Disconnected;
        match target {
            Some(address) => self.connect_to(now_ms, address),
            None => self.connect_to_next(now_ms),
        }
    }

    pub(super) fn clear_connection(&mut self) {
        self.address = None;
        self.out = Vec::new();
        self.out_offset = 0;
        self.stream_bytes = 0;
        self.pending.clear();
        self.exempt_count = self.waiting.iter().filter(|pending| pending.is_exempt).count();
        self.auth_pending.clear();
        self.probe_ms = u64::MAX;
    }

    fn connect_to_next(&mut self, now_ms: u64) {
        match self.hosts.take_next() {
            Some((address, false)) => self.connect_to(now_ms, address),
            other => {
                // All addresses have been tried, or there are none. Wait, then resolve the names
                // again.
                self.retry_address = other.map(|(address, _)| address);
                self.state = State::Disconnected;
                self.retry_ms = now_ms + self.retry_wait_ms();
            }
        }
    }

    fn retry_wait_ms(&mut self) -> u64 {
        let base = (self.timeout_ms as u64 / 60).clamp(RETRY_MS_MIN, RETRY_MS_MAX);
        // Add jitter, so that clients that lost the same server do not all reconnect at once.
        base + self.hosts.chance().below(base as usize / 4 + 1) as u64
    }

    fn connect_to(&mut self, now_ms: u64, address: SocketAddr) {
        self.retry_address = None;
        self.retry_ms = u64::MAX;
        self.state = State::Connecting;
        self.address = Some(address);
        self.attempt_started_ms = now_ms;
        self.failures.saw_other_protocol = false;
        self.counters.dials += 1;
        self.actions.push_back(IoAction::Dial(address));
    }

    /// Makes the next connection attempt skip one server in the list.
    pub fn skip_server(&mut self) {
        self.hosts.skip();
    }

    /// Starts the session handshake once the requested connection is established.
    pub fn on_connected(&mut self, now_ms: u64) {
        if self.state != State::Connecting {
            return;
        }
        self.state = State::Associating;
        self.last_received_ms = now_ms;
        self.last_sent_ms = now_ms;
        self.authenticating = None;
        let session_id = if self.has_global_id { self.identity.id } else { 0 };
        let frame_start = frame::begin(&mut self.out);
        ConnectRequest {
            protocol_version: 0,
            last_zxid_seen: self.identity.last_zxid.0,
            timeout_ms: self.timeout_ms,
            session_id,
            password: Some(&self.identity.password),
            read_only: Some(self.config.read_only),
        }
        .encode(&mut self.out);
        frame::end(&mut self.out, frame_start);
        self.stream_bytes += (self.out.len() - frame_start) as u64;
    }

    /// Marks the session as established. Then sends the credentials, the watches and the queued
    /// requests, in that order.
    pub(super) fn on_established(&mut self, now_ms: u64, read_only: bool) {
        let address = self.address.expect("a connection has an address");
        self.hosts.connected(address);
        self.counters.connects += 1;
        self.last_reply_ms = Some(now_ms);
        self.last_answered_ms = now_ms;
        self.failures.on_established();
        self.give_up.on_contact(now_ms);
        self.state = if read_only { State::ReadOnly } else { State::Connected };
        self.log_connected();
        if read_only {
            self.probe_wait_ms = PROBE_MS_MIN;
            self.probe_ms = now_ms + PROBE_MS_MIN;
        }

        for index in 0..self.auths.len() {
            self.send_auth(now_ms, index);
        }
        let watches = std::mem::take(&mut self.watches);
        for (request, needs_v2) in watches.again(self.watches_zxid()) {
            let op = if needs_v2 { Op::SET_WATCHES2 } else { Op::SET_WATCHES };
            self.send_internal(now_ms, xid::SET_WATCHES, op, |out| request.encode(out, needs_v2));
        }
        self.watches = watches;
        if self.watches.is_empty() {
            self.give_up.on_watches_restored();
        }

        self.send_waiting(now_ms);
        self.notify(self.state);
    }

    pub(super) fn notify(&mut self, state: State) {
        let watchers = self.watches.everyone();
        self.outcomes.push(SessionOutcome::State { state, watchers });
    }

    /// Handles a connection that was closed or could not be established.
    pub fn on_disconnected(&mut self, now_ms: u64) {
        self.log_disconnected("the server closed the connection");
        self.record_failure(ConnectFailure::Closed);
        self.drop_connection(now_ms);
    }

    /// Handles a connection failure like `on_disconnected`, and records the kind of I/O error.
    pub fn on_failed(&mut self, now_ms: u64, kind: ErrorKind) {
        self.log_disconnected(kind);
        match kind {
            ErrorKind::ConnectionReset | ErrorKind::BrokenPipe => {
                self.record_failure(ConnectFailure::Closed)
            }
            kind => self.record_failure(ConnectFailure::Failed(kind)),
        }
        self.drop_connection(now_ms);
    }

    fn drop_connection(&mut self, now_ms: u64) {
        if self.address.take().is_some() {
            self.on_connection_lost(now_ms, |maybe_executed| Error::ConnectionLoss {
                maybe_executed,
            });
        }
    }

    /// Closes the connection from this side.
    pub(super) fn hang_up(&mut self, now_ms: u64, error: impl Fn(bool) -> Error) {
        self.address = None;
        self.actions.push_back(IoAction::HangUp);
        self.on_connection_lost(now_ms, error);
    }

    fn on_connection_lost(&mut self, now_ms: u64, error: impl Fn(bool) -> Error) {
        if self.closing.is_some() {
            // The server disconnected after `closeSession` was sent. Treat that as confirmation.
            self.finish_close();
            return;
        }
        if self.state.is_connected() {
            self.notify(State::Connecting);
        } else {
            self.on_attempt_failed();
        }
        self.state = State::Disconnected;
        self.fail_sent(error);
        self.clear_connection();
        // The cause of the disconnection may also have changed the DNS records.
        self.ask_resolve();
        self.connect_to_next(now_ms);
    }

    /// Handles the server's report that the session has expired.
    pub(super) fn on_expired(&mut self, now_ms: u64) {
        self.log_event(Level::Warn, "expired", "the server no longer knows the session");
        if let Some(address) = self.address.take() {
            // The server did respond, so the next round of attempts starts with the following
            // server.
            self.hosts.connected(address);
        }
        self.give_up.on_contact(now_ms);
        self.expire(now_ms);
    }

    /// Ends the session as expired, and starts a new one if `recreate` is set.
    pub(super) fn expire(&mut self, now_ms: u64) {
        self.expiries += 1;
        self.end(State::Expired, &Error::SessionExpired);
        if self.config.recreate && self.state == State::Expired {
            // Keep the watches, so that the new session reports changes since the last zxid.
            let last_zxid = self.identity.last_zxid;
            self.identity = Identity { last_zxid, ..Identity::new() };
            self.has_global_id = false;
            self.timeout_ms = self.config.timeout_ms.max(1);
            self.state = State::Disconnected;
            self.connect_to_next(now_ms);
        }
    }

    /// Ends the session because authentication failed.
    pub(super) fn on_auth_failed(&mut self) {
        let reason = if self.failures.lacks_login {
            "the server requires a login"
        } else {
            "the credentials were rejected or could not be used"
        };
        self.log_event(Level::Error, "authentication failed", reason);
        self.fail_auths(&|_| Error::AuthFailed);
        self.end(State::AuthFailed, &Error::AuthFailed);
    }

    /// Ends the session by notifying all watchers, failing all requests and completing any pending
    /// close.
    fn end(&mut self, state: State, error: &Error) {
        self.address = None;
        self.actions.push_back(IoAction::HangUp);
        self.state = state;
        self.notify(state);
        self.fail_all(|_| error.clone());
        self.clear_connection();
        if self.closing.is_some() {
            self.finish_close();
        }
    }

    /// Handles the result of a probe for a writable server.
    pub fn on_probed(&mut self, now_ms: u64, address: SocketAddr, is_writable: bool) {
        if self.state == State::ReadOnly && is_writable {
            self.switch_server(now_ms, Some(address));
        }
    }

    /// Returns how long a server may stay silent before the client disconnects. This is two thirds
    /// of the session timeout, which leaves one third to find another server.
    pub(super) fn read_timeout_ms(&self) -> u64 {
        (self.timeout_ms as u64 * 2 / 3).max(1)
    }

    /// Sets whether the client holds a lock, which it must stop trusting before the session can
    /// expire.
    pub(crate) fn set_holds_lock(&mut self, holds_lock: bool) {
        self.holds_lock = holds_lock;
    }

    /// Returns the time at which the server has been silent for too long.
    ///
    /// Events count unless a lock is held, so that a long backlog of events on a slow link does not
    /// disconnect a client that only watches.
    fn silence_deadline_ms(&self) -> u64 {
        let since_ms = if self.holds_lock { self.last_answered_ms } else { self.last_received_ms };
        since_ms + self.read_timeout_ms()
    }

    fn ping_interval_ms(&self) -> u64 {
        (self.timeout_ms as u64 / 3).max(1)
    }

    /// Returns the time by which `on_timer` must be called.
    pub fn deadline_ms(&self) -> u64 {
        let connection_deadline_ms = match self.state {
            State::Connecting | State::Associating => self.attempt_deadline_ms(),
            State::Connected | State::ReadOnly => (self.last_sent_ms + self.ping_interval_ms())
                .min(self.silence_deadline_ms())
                .min(self.probe_ms),
            State::NotConnected | State::Disconnected => self.retry_ms,
            State::Expired | State::AuthFailed | State::Closed => u64::MAX,
        };
        let request_deadline_ms = self.deadlines.first().map_or(u64::MAX, |(due_ms, _)| due_ms);
        connection_deadline_ms
            .min(request_deadline_ms)
            .min(self.close_deadline_ms)
            .min(self.give_up_deadline_ms())
    }

    /// Handles all timers that are due.
    pub fn on_timer(&mut self, now_ms: u64) {
        while let Some((due_ms, seq)) = self.deadlines.first() {
            if due_ms > now_ms {
                break;
            }
            self.deadlines.remove((due_ms, seq));
            self.abort_request(seq, |maybe_executed, submitted_ms| {
                let waited_ms = now_ms.saturating_sub(submitted_ms);
                Error::Timeout { waited_ms, maybe_executed }
            });
        }

        if now_ms >= self.close_deadline_ms {
            self.finish_close();
            return;
        }
        if now_ms >= self.give_up_deadline_ms() {
            self.on_give_up(now_ms);
        }

        match self.state {
            State::NotConnected | State::Disconnected if now_ms >= self.retry_ms => {
                self.retry_ms = u64::MAX;
                self.ask_resolve();
                match self.retry_address.take() {
                    Some(address) => self.connect_to(now_ms, address),
                    // `on_addresses` will either connect or schedule another retry.
                    None => self.state = State::Disconnected,
                }
            }
            State::Connecting | State::Associating if now_ms >= self.attempt_deadline_ms() => {
                self.record_failure(self.stall_reason());
                self.on_attempt_timed_out();
                self.hang_up(now_ms, |maybe_executed| Error::ConnectionLoss { maybe_executed });
            }
            State::Connected | State::ReadOnly => self.on_connected_timer(now_ms),
            _ => {}
        }
    }

    fn on_connected_timer(&mut self, now_ms: u64) {
        let silence_ms = self.read_timeout_ms();
        if now_ms >= self.silence_deadline_ms() {
            let reason = if now_ms < self.last_received_ms + silence_ms {
                format!("no reply for {silence_ms} ms, only watch events")
            } else {
                format!("the server was silent for {silence_ms} ms")
            };
            self.log_disconnected(reason);
            self.hang_up(now_ms, |maybe_executed| {
                if maybe_executed {
                    Error::Timeout { waited_ms: silence_ms, maybe_executed }
                } else {
                    Error::ConnectionLoss { maybe_executed }
                }
            });
            return;
        }
        if now_ms >= self.last_sent_ms + self.ping_interval_ms() {
            self.send_internal(now_ms, xid::PING, Op::PING, |_| ());
        }
        if now_ms >= self.probe_ms {
            self.probe_wait_ms = (self.probe_wait_ms * 2).min(PROBE_MS_MAX);
            self.probe_ms = now_ms + self.probe_wait_ms;
            let addresses = self.hosts.addresses();
            let others: Vec<_> =
                addresses.iter().filter(|other| Some(**other) != self.address).collect();
            if let Some(address) = others.get(self.probe_count % others.len().max(1)) {
                self.actions.push_back(IoAction::Probe(**address));
                self.probe_count += 1;
            }
        }
    }
}
