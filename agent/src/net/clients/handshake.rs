//! Performs TLS handshakes with clients, before their connections are reported to the core.
//!
//! The event loop does the I/O, and worker threads do the cryptography.
//!
//! When thousands of clients connect at once, their first bytes stay in the kernel until a worker
//! is free, and handshakes that have already started take priority. This keeps each turn short.

use std::collections::VecDeque;
use std::io::{ErrorKind, Write};
use std::net::{IpAddr, SocketAddr};

use zk_core::refusal::Cause;
use zk_secure::identity::ClientId;
use zk_secure::tls::{Outcome, Server};

use super::Clients;
use super::hostname_verification::{Origins, Verdict};
use crate::net::certificates::InUse;
use crate::net::clients::conn::{Conn, Entry};
use crate::net::clients::framing::{BadLength, NO_TLS};
use crate::net::log_limit::LogLimit;
use crate::net::stream::{Shaken, Stream, reset_on_close};
use crate::settings::{PortKind, SecureSettings};
use crate::worker::{Pool, Wake};

/// The maximum number of handshake threads. One CPU is always left for the event loop.
const THREADS_MAX: usize = 4;
/// The maximum number of handshake steps that can be pending, or be started in one turn. Additional
/// clients have to wait.
const STEPS_MAX: usize = 32;

/// A client whose handshake is complete.
#[derive(Debug)]
pub struct Opened {
    pub slot: u32,
    pub peer: IpAddr,
    /// The client's `x509` identity, if it presented a certificate that contains one.
    pub certificate: Option<String>,
}

/// The state of TLS handshakes with clients.
#[derive(Debug)]
pub struct Handshakes {
    tls: Server,
    /// The part of a certificate that is used as the client's identity.
    ids: ClientId,
    /// The maximum number of concurrent handshakes.
    handshakes_max: usize,
    /// The number of handshakes in progress.
    shaking: usize,
    /// Whether to refuse handshakes while the server is not serving clients.
    drops_early: bool,
    /// Whether handshakes are currently being refused.
    shut: bool,
    /// The slot and generation of each client that is ready for its next handshake step.
    knocking: VecDeque<(u32, u32)>,
    /// The handshake threads. Each result includes the slot and generation of its connection.
    helpers: Pool<(u32, u32, Shaken)>,
    origins: Origins,
    opened: Vec<Opened>,
    log_limit: LogLimit,
}

impl Handshakes {
    pub fn new(secure: &SecureSettings, tls: Server, wake: &Wake) -> Handshakes {
        let cpus = std::thread::available_parallelism().map_or(1, usize::from);
        Handshakes {
            tls,
            ids: secure.ids.clone(),
            handshakes_max: secure.handshakes_max.unwrap_or(usize::MAX),
            shaking: 0,
            drops_early: secure.drops_early,
            shut: false,
            knocking: VecDeque::new(),
            origins: Origins::new(secure.stores.checks_hosts, wake),
            helpers: Pool::new("handshakes", (cpus - 1).clamp(1, THREADS_MAX), wake),
            opened: Vec::new(),
            log_limit: LogLimit::for_clients(),
        }
    }

    /// Returns whether a client is waiting and the workers have capacity for another step.
    fn has_work(&self) -> bool {
        !self.knocking.is_empty() && self.helpers.pending() < STEPS_MAX
    }

    /// Returns the `x509` identity of a client that has completed its handshake.
    ///
    /// # Errors
    /// Fails if the client's certificate is malformed.
    fn id_of(&mut self, conn: &Conn, now_ms: i64) -> Result<Option<String>, String> {
        let Some(leaf) = conn.place.certificate() else { return Ok(None) };
        match (self.ids.of(leaf), &self.ids) {
            (Ok(id), _) => Ok(Some(id)),
            (Err(reason), ClientId::Subject) => {
                Err(format!("cannot read the client's certificate: {reason}"))
            }
            (Err(reason), ClientId::Alternative(_)) => {
                self.log_limit.warn("net: client_without_id", conn.peer, reason, now_ms);
                Ok(None)
            }
        }
    }
}

impl Clients {
    /// Enables TLS for clients.
    pub fn enable_tls(&mut self, tls: Handshakes) {
        self.tls = Some(Box::new(tls));
    }

    /// Replaces the certificates used for new connections.
    pub fn show_certificates(&mut self, new: &InUse) {
        if let Some(tls) = &mut self.tls {
            tls.tls = new.server.clone();
            tls.origins.is_enabled = new.stores.checks_hosts;
        }
    }

    /// Records whether the server is currently serving clients.
    pub fn set_served(&mut self, is_serving: bool) {
        if let Some(tls) = &mut self.tls {
            tls.shut = tls.drops_early && !is_serving;
        }
    }

    /// Returns whether a new client may proceed. If its port accepts TLS, this also counts the
    /// client toward the limit on concurrent handshakes.
    pub(super) fn admits_handshake(&mut self, kind: PortKind, peer: SocketAddr) -> bool {
        if kind == PortKind::Plain {
            return true;
        }
        let Some(tls) = &mut self.tls else { return false };
        if tls.shut && kind == PortKind::Secure {
            self.refusals.add(peer, Cause::Unavailable, "this server has no quorum");
            return false;
        }

        let admitted = tls.shaking < tls.handshakes_max;
        if admitted {
            tls.shaking += 1;
        } else {
            self.counters.handshakes_exceeded += 1;
            let reason = "too many TLS handshakes are in progress; see \
                          netty.server.outstandingHandshake.limit";
            self.refusals.add(peer, Cause::Connections, reason);
        }
        admitted
    }

    /// Logs an invalid frame length. If the client attempted a TLS handshake, also sends it an
    /// alert.
    pub fn refuse_stream(&mut self, slot: u32, error: BadLength, is_first: bool) {
        let is_tls = is_first && error.is_tls();
        self.note_refusal(slot, if is_tls { Cause::Tls } else { Cause::Malformed }, error);
        if is_tls {
            self.send_now(slot, &NO_TLS);
        }
    }

    /// Updates the handshake count if a connection was closed during its handshake.
    pub(super) fn forget_handshake(&mut self, conn: &Conn) {
        if conn.entry != Entry::Done
            && let Some(tls) = &mut self.tls
        {
            tls.shaking -= 1;
        }
    }

    /// Returns the number of handshakes in progress.
    pub fn handshakes(&self) -> usize {
        self.tls.as_ref().map_or(0, |tls| tls.shaking)
    }

    /// Returns whether [`Clients::advance_handshakes`] has work to do without waiting for an event.
    pub fn has_handshakes(&self) -> bool {
        self.tls.as_deref().is_some_and(Handshakes::has_work)
    }

    /// Processes the workers' results, and starts the next step for a limited number of handshakes.
    pub fn shake_hands(&mut self, now_ms: i64) {
        while let Some(step_result) = self.tls.as_mut().and_then(|tls| tls.helpers.next_result()) {
            self.take_back(step_result, now_ms);
        }
        while let Some(verdict) = self.tls.as_mut().and_then(|tls| tls.origins.next_verdict()) {
            self.decide(verdict, now_ms);
        }

        for _ in 0..STEPS_MAX {
            let tls = self.tls.as_mut().filter(|tls| tls.has_work());
            let Some(client) = tls.and_then(|tls| tls.knocking.pop_front()) else {
                break;
            };
            self.hear(client, now_ms);
        }
    }

    /// Takes the next client that has completed its handshake.
    pub fn next_opened(&mut self) -> Option<Opened> {
        self.tls.as_mut()?.opened.pop()
    }

    /// Handles a socket that has become readable or writable during its handshake.
    pub(super) fn knock(&mut self, slot: u32) {
        let Some(tls) = &mut self.tls else { return };
        let Some(conn) = self.slots.get_mut(slot as usize).and_then(Option::as_mut) else { return };
        let Some(stream) = conn.place.stream() else { return };
        if conn.entry == Entry::Undecided {
            match stream.begins_with_tls() {
                Ok(Some(true)) => conn.entry = Entry::Shaking,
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

        if conn.entry == Entry::Shaking {
            conn.entry = Entry::Queued;
            match stream.sealed() {
                Some(_) => tls.knocking.push_front((slot, conn.generation)),
                None => tls.knocking.push_back((slot, conn.generation)),
            }
        }
    }

    /// Reads a client's handshake data and passes it to a worker.
    fn hear(&mut self, client @ (slot, _): (u32, u32), now_ms: i64) {
        let Some(tls) = &mut self.tls else { return };
        let Some(conn) = super::threads::find(&mut self.slots, client) else { return };
        conn.entry = Entry::Shaking;
        let Some(stream) = conn.place.stream() else { return };
        if stream.sealed().is_none() {
            stream.seal(Box::new(tls.tls.open_on_probation()));
        }

        let (socket, Some(tls_stream)) = stream.parts() else { return };
        let received = tls_stream.flush(socket).and_then(|()| tls_stream.fetch(socket));
        match received {
            Err(error) if error.kind() == ErrorKind::WouldBlock => {
                conn.io.blocked = stream.owes();
            }
            Ok(1..) => self.compute(slot, now_ms),
            _ => self.drop_now(slot),
        }
    }

    /// Runs the next handshake step on a worker thread.
    fn compute(&mut self, slot: u32, now_ms: i64) {
        let Some(tls) = &mut self.tls else { return };
        let Some(conn) = self.slots.get_mut(slot as usize).and_then(Option::as_mut) else { return };
        let Some(stream) = conn.place.stream() else { return };
        let Some(step) = stream.take_handshake_step() else { return };
        conn.entry = Entry::Computing;
        let generation = conn.generation;
        if let Err(error) = tls.helpers.run(move || (slot, generation, step())) {
            log::error!("net: no_helper error=\"{error}\" at_ms={now_ms}");
            reset_on_close(stream.socket());
            self.drop_now(slot);
        }
    }

    /// Handles the result of a handshake step.
    fn take_back(&mut self, step_result: (u32, u32, Shaken), now_ms: i64) {
        let (slot, generation, (tls_stream, result)) = step_result;
        let Some(tls) = &mut self.tls else { return };
        let conn = self.slots.get_mut(slot as usize).and_then(Option::as_mut);
        let Some(conn) = conn.filter(|conn| conn.generation == generation) else { return };
        let Some(stream) = conn.place.stream() else { return };

        stream.seal(tls_stream);
        conn.entry = Entry::Shaking;
        // If the send buffer is full, the remaining bytes are sent after the next writable event.
        conn.io.blocked = stream.flush().is_err();

        let checked = match result {
            Ok(false) => {
                self.knock(slot);
                return;
            }
            Ok(true) => tls.origins.check(slot, conn),
            Err(error) => Err(error.to_string()),
        };
        match checked {
            Ok(false) => conn.entry = Entry::Computing,
            checked => self.decide(Verdict { slot, generation, result: checked.map(drop) }, now_ms),
        }
    }

    /// Admits or refuses a client whose handshake is complete.
    fn decide(&mut self, Verdict { slot, generation, result }: Verdict, now_ms: i64) {
        let Some(tls) = &mut self.tls else { return };
        let conn = self.slots.get_mut(slot as usize).and_then(Option::as_mut);
        let Some(conn) = conn.filter(|conn| conn.generation == generation) else { return };
        let result = result.and_then(|()| tls.id_of(conn, now_ms));
        if let Some((_, Some(tls_stream))) = conn.place.stream().map(Stream::parts) {
            // If the TLS layer rejected the handshake, it has already counted the failure.
            tls_stream.count_as(if result.is_ok() { Outcome::Ok } else { Outcome::Name });
        }

        match result {
            Ok(id) => self.open(slot, id),
            Err(reason) => {
                self.refusals.add(conn.peer, Cause::Tls, reason);
                self.drop_now(slot);
            }
        }
    }

    /// Queues an admitted client to be reported to the core.
    fn open(&mut self, slot: u32, certificate: Option<String>) {
        let Some(tls) = &mut self.tls else { return };
        let Some(conn) = self.slots.get_mut(slot as usize).and_then(Option::as_mut) else { return };
        tls.shaking -= 1;
        tls.opened.push(Opened { slot, peer: conn.peer.ip(), certificate });
        conn.entry = Entry::Done;
        // Data that arrived together with the last handshake message will not trigger another
        // event.
        conn.io.readable = true;
        self.make_ready(slot);
    }
}
