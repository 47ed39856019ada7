//! Performs TLS handshakes with clients, before their connections are reported to the core.
//!
//! The event loop does the I/O, and worker threads do the cryptography.
//!
//! When thousands of clients connect at once, their first bytes stay in the kernel until a worker
//! is free. This keeps each turn short.

use std::io::{ErrorKind, Write};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use zk_core::trouble::Trouble;
use zk_secure::identity::ClientIdSource;
use zk_secure::tls::{Outcome, TlsServer};

use super::ClientTable;
use super::client_certificates::ClientCertificate;
use super::handshake_queue::HandshakeQueue;
use super::hostname_verification::{HostnameVerdict, HostnameVerifier};
use super::readmission::TlsReadmission;
use super::threads::find_connection;
use crate::net::certificates::LoadedCertificates;
use crate::net::clients::conn::{ClientConnection, HandshakeStage};
use crate::net::clients::framing::{InvalidFrameLength, NO_TLS_ALERT};
use crate::net::log_limit::RepeatedLogLimiter;
use crate::net::stream::{HandshakeStepResult, SocketStream, reset_on_close};
use crate::settings::{ClientTlsSettings, PortTlsMode};
use crate::worker::{ThreadPool, WakeFn};

/// The maximum number of handshake threads. One CPU is always left for the event loop.
const THREADS_MAX: usize = 4;
/// The maximum number of handshake steps that can be pending, or be started in one turn. Additional
/// clients have to wait.
const STEPS_MAX: usize = 32;

/// A client whose handshake is complete.
#[derive(Debug)]
pub struct OpenedClient {
    pub slot: u32,
    pub peer: IpAddr,
    /// The client's `x509` identity, if it presented a certificate that contains one.
    pub certificate: Option<String>,
    /// This is false for a plaintext client of a port that accepts both.
    pub uses_tls: bool,
}

/// The state of TLS handshakes with clients.
#[derive(Debug)]
pub struct ClientHandshakes {
    tls: TlsServer,
    /// The part of a certificate that is used as the client's identity.
    ids: ClientIdSource,
    /// The maximum number of concurrent handshakes.
    handshakes_max: usize,
    /// The number of handshakes in progress.
    in_progress: usize,
    /// Whether to refuse handshakes while the server is not serving clients.
    drops_early: bool,
    /// Whether handshakes are currently being refused.
    is_refusing: bool,
    ready: HandshakeQueue,
    /// The handshake threads. Each result includes the slot and generation of its connection.
    workers: ThreadPool<(u32, u32, HandshakeStepResult)>,
    hostname_verifier: HostnameVerifier,
    opened: Vec<OpenedClient>,
    log_limit: RepeatedLogLimiter,
}

impl ClientHandshakes {
    pub fn new(secure: &ClientTlsSettings, tls: TlsServer, wake: &WakeFn) -> ClientHandshakes {
        let cpus = std::thread::available_parallelism().map_or(1, usize::from);
        ClientHandshakes {
            tls,
            ids: secure.ids.clone(),
            handshakes_max: secure.handshakes_max.unwrap_or(usize::MAX),
            in_progress: 0,
            drops_early: secure.drops_early,
            is_refusing: false,
            ready: HandshakeQueue::default(),
            hostname_verifier: HostnameVerifier::new(secure.stores.checks_hosts, wake),
            workers: ThreadPool::new("handshakes", (cpus - 1).clamp(1, THREADS_MAX), wake),
            opened: Vec::new(),
            log_limit: RepeatedLogLimiter::for_clients(),
        }
    }

    /// Returns whether a client is waiting and the workers have capacity for another step.
    fn has_work(&self) -> bool {
        !self.ready.is_empty() && self.workers.pending() < STEPS_MAX
    }

    /// Returns the certificate and identity of a client that has completed its handshake.
    ///
    /// # Errors
    /// Fails if the certificate is malformed, or was withdrawn while the handshake was in progress.
    fn identify(
        &mut self,
        conn: &mut ClientConnection,
        now_ms: i64,
    ) -> Result<Option<ClientCertificate>, (Outcome, String)> {
        let Some(stream) = conn.owner.stream().and_then(|stream| stream.tls()) else {
            return Ok(None);
        };
        let chain = stream.certificates().unwrap_or_default();
        let Some(leaf) = chain.first() else { return Ok(None) };
        // The handshake used the trust store and revocation lists that were loaded when it began.
        self.tls.check_stream(stream).map_err(|error| (Outcome::UnknownCa, error.to_string()))?;

        let unreadable = |reason: String| {
            (Outcome::Name, format!("cannot read the client's certificate: {reason}"))
        };
        let id = match (self.ids.extract_id(leaf), &self.ids) {
            (Ok(id), _) => Some(id),
            (Err(reason), ClientIdSource::Subject) => return Err(unreadable(reason.to_string())),
            (Err(reason), ClientIdSource::AltName(_)) => {
                self.log_limit.warn("net: client_without_id", conn.peer, reason, now_ms);
                None
            }
        };
        let certificate = ClientCertificate::read(chain.into(), id);
        certificate.map(Some).map_err(|error| unreadable(error.to_string()))
    }
}

impl ClientTable {
    /// Enables TLS for clients.
    pub fn enable_tls(&mut self, tls: ClientHandshakes) {
        self.tls = Some(Box::new(tls));
    }

    /// Replaces the certificates used for new connections.
    pub fn set_certificates(&mut self, new: &LoadedCertificates) {
        if let Some(tls) = &mut self.tls {
            tls.tls = new.server.clone();
            tls.hostname_verifier.is_enabled = new.stores.checks_hosts;
        }
    }

    /// Returns the endpoint that admits new clients, or `None` if no port accepts TLS.
    pub fn tls_server(&self) -> Option<TlsServer> {
        Some(self.tls.as_ref()?.tls.clone())
    }

    /// Returns the checks for connections from the previous process, or `None` if no port accepts
    /// TLS.
    pub fn tls_readmission(&self) -> Option<TlsReadmission> {
        let tls = self.tls.as_ref()?;
        let checks_hosts = tls.hostname_verifier.is_enabled;
        Some(TlsReadmission::new(tls.tls.clone(), tls.ids.clone(), checks_hosts))
    }

    /// Records whether the server is currently serving clients.
    pub fn set_serving(&mut self, is_serving: bool) {
        if let Some(tls) = &mut self.tls {
            tls.is_refusing = tls.drops_early && !is_serving;
        }
    }

    /// Returns whether a new client may proceed. If its port accepts TLS, this also counts the
    /// client toward the limit on concurrent handshakes.
    pub(super) fn admits_handshake(&mut self, kind: PortTlsMode, peer: SocketAddr) -> bool {
        if kind == PortTlsMode::Plain {
            return true;
        }
        let Some(tls) = &mut self.tls else { return false };
        if tls.is_refusing && kind == PortTlsMode::Secure {
            self.refusals.add(peer, Trouble::Unavailable, "this server has no quorum");
            return false;
        }

        let admitted = tls.in_progress < tls.handshakes_max;
        if admitted {
            tls.in_progress += 1;
        } else {
            self.counters.handshakes_exceeded += 1;
            let reason = "too many TLS handshakes are in progress; see \
                          netty.server.outstandingHandshake.limit";
            self.refusals.add(peer, Trouble::HandshakeLimit, reason);
        }
        admitted
    }

    /// Logs an invalid frame length. If the client attempted a TLS handshake, also sends it an
    /// alert.
    pub fn refuse_stream(&mut self, slot: u32, error: InvalidFrameLength, is_first: bool) {
        let is_tls = is_first && error.is_tls();
        self.note_refusal(
            slot,
            if is_tls { Trouble::TlsOnPlainPort } else { Trouble::Malformed },
            error,
        );
        if is_tls {
            self.send_now(slot, &NO_TLS_ALERT);
        }
    }

    /// Updates the handshake count if a connection was closed during its handshake.
    pub(super) fn forget_handshake(&mut self, conn: &ClientConnection) {
        if conn.stage != HandshakeStage::Done
            && let Some(tls) = &mut self.tls
        {
            tls.in_progress -= 1;
        }
    }

    /// Returns the number of handshakes in progress.
    pub fn handshakes(&self) -> usize {
        self.tls.as_ref().map_or(0, |tls| tls.in_progress)
    }

    /// Returns whether [`ClientTable::advance_handshakes`] has work to do without waiting for an
    /// event.
    pub fn has_handshakes(&self) -> bool {
        self.tls.as_deref().is_some_and(ClientHandshakes::has_work)
    }

    /// Processes the workers' results, and starts the next step for a limited number of handshakes.
    pub fn advance_handshakes(&mut self, now_ms: i64) {
        while let Some(step_result) = self.tls.as_mut().and_then(|tls| tls.workers.next_result()) {
            self.on_handshake_step(step_result, now_ms);
        }
        while let Some(verdict) =
            self.tls.as_mut().and_then(|tls| tls.hostname_verifier.next_verdict())
        {
            self.finish_handshake(verdict, now_ms);
        }

        if let Some(tls) = &mut self.tls {
            tls.ready.discard_closed(|client| find_connection(&mut self.slots, client).is_none());
        }
        for _ in 0..STEPS_MAX {
            let tls = self.tls.as_mut().filter(|tls| tls.has_work());
            let Some(client) = tls.and_then(|tls| tls.ready.pop()) else {
                break;
            };
            self.read_handshake(client, now_ms);
        }
    }

    /// Takes the next client that has completed its handshake.
    pub fn next_opened(&mut self) -> Option<OpenedClient> {
        self.tls.as_mut()?.opened.pop()
    }

    /// Handles a socket that has become readable or writable during its handshake.
    pub(super) fn on_handshake_ready(&mut self, slot: u32) {
        let Some(tls) = &mut self.tls else { return };
        let Some(conn) = self.slots.get_mut(slot as usize).and_then(Option::as_mut) else { return };
        let Some(stream) = conn.owner.stream() else { return };
        if conn.stage == HandshakeStage::Detecting {
            match stream.begins_with_tls() {
                Ok(Some(true)) => conn.stage = HandshakeStage::Handshaking,
                Ok(Some(false)) => {
                    if conn.peer.ip().is_loopback() {
                        self.counters.plain_local += 1;
                    } else {
                        self.counters.plain_remote += 1;
                    }
                    self.open(slot, None);
                    return;
                }
                Ok(None) => return,
                Err(_) => {
                    self.drop_now(slot);
                    return;
                }
            }
        }

        if conn.stage == HandshakeStage::Handshaking {
            conn.stage = HandshakeStage::Queued;
            match stream.tls() {
                Some(_) => tls.ready.push_started((slot, conn.generation)),
                None => tls.ready.push_new((slot, conn.generation)),
            }
        }
    }

    /// Reads a client's handshake data and passes it to a worker.
    fn read_handshake(&mut self, client @ (slot, _): (u32, u32), now_ms: i64) {
        let Some(tls) = &mut self.tls else { return };
        let Some(conn) = find_connection(&mut self.slots, client) else { return };
        conn.stage = HandshakeStage::Handshaking;
        let Some(stream) = conn.owner.stream() else { return };
        if stream.tls().is_none() {
            stream.set_tls(Box::new(tls.tls.open_for_handover()));
        }

        let (socket, Some(tls_stream)) = stream.parts() else { return };
        let received = tls_stream.flush(socket).and_then(|()| tls_stream.fetch(socket));
        match received {
            Err(error) if error.kind() == ErrorKind::WouldBlock => {
                conn.io.blocked = stream.has_tls_output();
            }
            Ok(1..) => self.start_handshake_step(slot, now_ms),
            _ => self.drop_now(slot),
        }
    }

    /// Runs the next handshake step on a worker thread.
    fn start_handshake_step(&mut self, slot: u32, now_ms: i64) {
        let Some(tls) = &mut self.tls else { return };
        let Some(conn) = self.slots.get_mut(slot as usize).and_then(Option::as_mut) else { return };
        let Some(stream) = conn.owner.stream() else { return };
        let Some(step) = stream.take_handshake_step() else { return };
        conn.stage = HandshakeStage::Computing;
        let generation = conn.generation;
        if let Err(error) = tls.workers.run(move || (slot, generation, step())) {
            log::error!("net: no_helper error=\"{error}\" at_ms={now_ms}");
            reset_on_close(stream.socket());
            self.drop_now(slot);
        }
    }

    /// Handles the result of a handshake step.
    fn on_handshake_step(&mut self, step_result: (u32, u32, HandshakeStepResult), now_ms: i64) {
        let (slot, generation, (tls_stream, result)) = step_result;
        let Some(tls) = &mut self.tls else { return };
        let Some(conn) = find_connection(&mut self.slots, (slot, generation)) else { return };
        let Some(stream) = conn.owner.stream() else { return };

        stream.set_tls(tls_stream);
        conn.stage = HandshakeStage::Handshaking;
        // If the send buffer is full, the remaining bytes are sent after the next writable event.
        conn.io.blocked = stream.flush().is_err();

        let checked = match result {
            Ok(false) => {
                self.on_handshake_ready(slot);
                return;
            }
            Ok(true) => tls.hostname_verifier.check(slot, conn),
            Err(error) => Err(error.to_string()),
        };
        match checked {
            Ok(false) => conn.stage = HandshakeStage::Computing,
            checked => self.finish_handshake(
                HostnameVerdict { slot, generation, result: checked.map(drop) },
                now_ms,
            ),
        }
    }

    /// Admits or refuses a client whose handshake is complete.
    fn finish_handshake(&mut self, verdict: HostnameVerdict, now_ms: i64) {
        let HostnameVerdict { slot, generation, result } = verdict;
        let Some(tls) = &mut self.tls else { return };
        let Some(conn) = find_connection(&mut self.slots, (slot, generation)) else { return };
        let result = result.map_err(|reason| (Outcome::Name, reason));
        let result = result.and_then(|()| tls.identify(conn, now_ms));
        if let Some((_, Some(tls_stream))) = conn.owner.stream().map(SocketStream::parts) {
            // If the TLS layer rejected the handshake, it has already counted the failure.
            tls_stream
                .count_as(result.as_ref().map_or_else(|(outcome, _)| *outcome, |_| Outcome::Ok));
        }

        match result {
            Ok(certificate) => self.open(slot, certificate),
            Err((_, reason)) => {
                self.refusals.add(conn.peer, Trouble::Tls, reason);
                self.drop_now(slot);
            }
        }
    }

    /// Queues an admitted client to be reported to the core.
    fn open(&mut self, slot: u32, certificate: Option<ClientCertificate>) {
        let Some(tls) = &mut self.tls else { return };
        let Some(conn) = self.slots.get_mut(slot as usize).and_then(Option::as_mut) else { return };
        tls.in_progress -= 1;
        let id = certificate.as_ref().and_then(|certificate| certificate.id.clone());
        let uses_tls = matches!(conn.owner.stream().map(SocketStream::parts), Some((_, Some(_))));
        tls.opened.push(OpenedClient { slot, peer: conn.peer.ip(), certificate: id, uses_tls });
        conn.certificate =
            certificate.map(|certificate| self.certificates.add(Arc::new(certificate)));
        conn.stage = HandshakeStage::Done;
        // Data that arrived together with the last handshake message will not trigger another
        // event.
        conn.io.readable = true;
        self.schedule_read(slot);
    }
}
