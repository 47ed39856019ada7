//! Opens, authenticates, writes to and closes the connection of a handle.

use std::io;
use std::net::SocketAddr;
use std::sync::atomic::Ordering;

use mio::{Registry, Token};
use zk_secure::sasl::ClientStep;

use super::{ApiFrontend, Handle, HandleState, ReadWriteServerProbe};
use crate::runtime::clock::now_ms;
use crate::runtime::reactor::{SaslStepResult, TaskContext, WakeReason};
use crate::runtime::threads;
use crate::runtime::transport::Transport;
use crate::session::SaslProgress;
use crate::state::State;

/// The maximum number of failure reasons that are remembered to avoid duplicate log messages. Once
/// the limit is reached, a new reason replaces the most recent one, which may then be logged again.
const FAILURES_MAX: usize = 16;

impl<K: ApiFrontend> HandleState<K> {
    /// Writes as much as the socket accepts. The next read reports any error.
    pub(super) fn write_out(&mut self) {
        let Some(transport) = &mut self.transport else { return };
        while !self.session.output().is_empty() {
            match transport.write(self.session.output()) {
                Ok(count) if count > 0 => self.session.sent(count),
                _ => break,
            }
        }
        transport.flush();
    }

    pub(super) fn hang_up(&mut self, turn: &TaskContext<'_>) {
        if let Some(transport) = self.transport.take() {
            transport.hang_up(turn.registry);
        }
        self.partial_frame = Vec::new();
        self.exchange = None;
        self.tls_reload.cancel_dial();
    }

    /// Handles a connection that broke or could not be established.
    pub(super) fn fail(&mut self, turn: &TaskContext<'_>, error: &io::Error) {
        match error.get_ref() {
            Some(reason) => {
                let tls_error = reason.downcast_ref::<zk_secure::tls::Error>();
                let is_mismatch = tls_error.is_some_and(zk_secure::tls::Error::is_name_mismatch);
                let remedy = if is_mismatch { K::NAME_MISMATCH_REMEDY } else { "" };
                self.record_failure(format!("{}: {reason}{remedy}", self.host));
            }
            None => log::debug!("session: the connection has failed: {error}"),
        }
        self.hang_up(turn);
        self.session.on_failed(turn.now_ms, error.kind());
    }

    /// Records why the session could not be established. Each reason is logged only once, because
    /// connection attempts are frequent.
    pub(super) fn record_failure(&mut self, reason: String) {
        match self.failures.iter().position(|known| *known == reason) {
            Some(index) => {
                self.failures.remove(index);
            }
            None => self.to_log.push(reason.clone()),
        }
        if self.failures.len() >= FAILURES_MAX {
            self.failures.pop();
        }
        self.failures.push(reason);
    }

    /// Returns the host from the connection string that resolves to this address.
    fn host_of(&self, address: SocketAddr) -> String {
        match self.active_servers.iter().find(|server| server.addresses.contains(&address)) {
            Some(server) => server.host.host.clone(),
            None => address.ip().to_string(),
        }
    }

    fn connect(
        &self,
        registry: &Registry,
        token: Token,
        address: SocketAddr,
    ) -> io::Result<Transport> {
        let tls = self.security.seal(&self.host_of(address))?;
        let mut transport = Transport::connect(address, tls)?;
        transport.register(registry, token)?;
        Ok(transport)
    }

    pub(super) fn dial(&mut self, turn: &TaskContext<'_>, address: SocketAddr) {
        self.host = self.host_of(address);
        self.connection_id += 1;
        match self.connect(turn.registry, turn.token, address) {
            Ok(transport) => self.transport = Some(transport),
            Err(error) => self.fail(turn, &error),
        }
    }

    /// Keeps the connection open if its handshake is about to time out, but may still be answered.
    pub(super) fn keep_late_handshake(&mut self, now_ms: u64) {
        if let Some(late) = self.session.late_handshake(now_ms)
            && self.partial_frame.is_empty()
            && self.late_handshakes.iter().all(|(other, _)| other.address != late.address)
            && let Some(transport) = self.transport.take()
        {
            self.late_handshakes.push((late, transport));
        }
    }

    /// Switches to a late handshake whose answer has begun to arrive. Returns whether there is one.
    pub(super) fn resume_answered_handshake(&mut self, turn: &TaskContext<'_>) -> bool {
        let mut is_resumed = false;
        for (late, mut transport) in std::mem::take(&mut self.late_handshakes) {
            let mut first_byte = [0];
            match transport.read(&mut first_byte) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                    self.late_handshakes.push((late, transport));
                }
                Ok(1) if !is_resumed && self.session.on_late_answer(turn.now_ms, late) => {
                    self.hang_up(turn);
                    self.host = self.host_of(late.address);
                    self.connection_id += 1;
                    self.transport = Some(transport);
                    self.partial_frame = first_byte.to_vec();
                    is_resumed = true;
                }
                _ => transport.hang_up(turn.registry),
            }
        }
        is_resumed
    }

    pub(super) fn begin_probe(&mut self, turn: &TaskContext<'_>, address: SocketAddr) {
        if let Some(probe) = self.probe.take() {
            probe.transport.hang_up(turn.registry);
        }
        let connected = self.connect(turn.registry, Token(turn.token.0 + 1), address);
        self.probe = connected.ok().map(|transport| ReadWriteServerProbe {
            transport,
            address,
            asked: false,
        });
    }

    /// Advances the `isro` probe, to which a server replies with `rw`, `ro` or nothing.
    pub(super) fn advance_probe(&mut self, turn: &TaskContext<'_>) {
        let Some(probe) = &mut self.probe else { return };
        let mut answer = [0u8; 16];
        let is_writable = match probe.transport.connected() {
            Ok(false) => return,
            Err(_) => false,
            Ok(true) => {
                if !probe.asked {
                    probe.asked = true;
                    // Four bytes fit into an empty socket buffer, unless the connection is broken.
                    let _ = probe.transport.write(b"isro");
                }
                match probe.transport.read(&mut answer) {
                    Ok(count) => answer[..count].starts_with(b"rw"),
                    Err(error) if error.kind() == io::ErrorKind::WouldBlock => return,
                    Err(_) => false,
                }
            }
        };

        let probe = self.probe.take().expect("the probe was checked above");
        probe.transport.hang_up(turn.registry);
        self.session.on_probed(turn.now_ms, probe.address, is_writable);
    }

    /// Passes received bytes to the session and returns how many were consumed.
    pub(super) fn on_bytes(&mut self, now_ms: u64, bytes: &[u8]) -> usize {
        let consumed = self.session.on_bytes(now_ms, bytes);
        if self.session.is_unproven() {
            self.record_failure(format!("{}: {}", self.host, self.security.refusal()));
        } else if self.session.state().is_connected() && !self.failures.is_empty() {
            self.failures = Vec::new();
        }
        consumed
    }

    /// Passes the result of a SASL step to the session.
    pub(super) fn on_sasl_step(&mut self, now_ms: u64, step_result: SaslStepResult) {
        let is_stale = step_result.connection != self.connection_id || self.transport.is_none();
        if is_stale || self.session.state() != State::Associating {
            return;
        }

        self.exchange = Some(step_result.exchange);
        let progress = match step_result.step {
            ClientStep::Continue(token) => SaslProgress::Token(token),
            ClientStep::Done => SaslProgress::Done,
            // The server accepted the client without authentication, as ZooKeeper does when SASL is
            // not configured. The server still decides what the client may do.
            ClientStep::Refused(reason) if step_result.was_null => {
                if !std::mem::replace(&mut self.logged_no_sasl, true) {
                    self.to_log.push(format!("{}: continuing without SASL: {reason}", self.host));
                }
                SaslProgress::Done
            }
            ClientStep::Refused(reason) => {
                self.record_failure(format!("{}: {reason}", self.host));
                SaslProgress::Failed
            }
        };
        self.session.on_proof(now_ms, progress);
    }
}

impl<K: ApiFrontend> Handle<K> {
    /// Explains for each server why the session is not connected, or returns `None` if it is
    /// connected.
    pub fn why_not_connected(&self) -> Option<String> {
        let inner = self.inner();
        if inner.session.state().is_connected() {
            return None;
        }
        if let Some(failure) = inner.failures.last() {
            return Some(failure.clone());
        }
        if let Err(error) = inner.session.usable() {
            return Some(error.to_string());
        }

        let reasons = inner.servers.iter().map(|server| {
            let mut reasons: Vec<String> = Vec::new();
            for address in &server.addresses {
                let reason = match inner.session.failure(*address) {
                    None => continue,
                    Some(_) if inner.session.has_just_dialed(now_ms(), *address) => {
                        "connecting".to_owned()
                    }
                    Some(failure) => failure.to_string(),
                };
                if !reasons.contains(&reason) {
                    reasons.push(reason);
                }
            }
            let reason = match (server.addresses.is_empty(), inner.has_lookup_result) {
                (true, true) => "unknown host (check the name and the DNS)".to_owned(),
                (true, false) => "the DNS lookup has not finished".to_owned(),
                _ if reasons.is_empty() => "not tried yet".to_owned(),
                _ => reasons.join(", or "),
            };
            format!("{}: {reason}", server.host)
        });
        Some(reasons.collect::<Vec<_>>().join("; "))
    }

    /// Computes the response to a SASL token from the server.
    ///
    /// Kerberos may have to contact the KDC, so its steps run on a short-lived thread.
    pub(super) fn run_sasl_step(
        &self,
        turn: &TaskContext<'_>,
        inner: &mut HandleState<K>,
        token: Option<Vec<u8>>,
    ) {
        let exchange = inner.exchange.take().or_else(|| inner.security.exchange(&inner.host));
        let Some(mut exchange) = exchange else { return };
        let connection = inner.connection_id;
        let is_slow = exchange.is_slow();
        let work = move || {
            let was_null = token.is_none();
            let token = token.unwrap_or_default();
            let step = exchange.step(&token);
            SaslStepResult { connection, exchange, was_null, step }
        };
        if !is_slow {
            inner.on_sasl_step(turn.now_ms, work());
            return;
        }

        let shared = self.shared.clone();
        let slot = self.slot.load(Ordering::Acquire);
        let Some(handle) = self.weak_self.upgrade() else { return };
        let spawned = threads::spawn("zkc-sasl", move || {
            shared.answer(slot, handle, WakeReason::Token(Box::new(work())));
        });
        if let Err(error) = spawned {
            // The connection attempt times out, and the session tries again.
            log::error!("session: cannot start a thread for kerberos, trying again: {error}");
        }
    }
}
