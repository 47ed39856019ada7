//! Manages the client ports, client connections and admission control for the event loop.

use mio::event::Event;
use mio::{Registry, Token};
use zk_core::Now;
use zk_core::trouble::Trouble;

use super::sasl::SaslAuthenticator;
use super::{AT_ONCE, FIRST_CLIENT_TOKEN, LISTENER_TOKEN, NEVER, SECURE_LISTENER_TOKEN};
use crate::net::certificates::{CertificateWatcher, LoadedCertificates};
use crate::net::clients::batch::ReadBatch;
use crate::net::clients::framing::{self, ClientInput, XidWidth};
use crate::net::clients::throttle::ConnectionThrottle;
use crate::net::clients::wide_xids::WideConnections;
use crate::net::ports::AcceptedClient;
use crate::net::{ClientListeners, ClientTable};
use crate::settings::admission::AdmissionFingerprint;
use crate::settings::{PortTlsMode, ServerSettings};
use crate::sys::clock;
use crate::worker::WakeFn;

/// The server is busy while more than this many clients are ready.
const BUSY_CLIENTS_MIN: usize = 128;
/// The maximum number of connections accepted in one turn. Each new connection sends several
/// requests, so a burst should wait in the kernel's backlog rather than delay existing clients.
const ACCEPTS_PER_TURN_MAX: usize = 16;
/// The lower accept limit that applies while the server is busy.
const ACCEPTS_WHEN_BUSY_MAX: usize = 8;

/// The components that sit between the clients and the core.
pub struct ClientFrontend {
    pub(super) ports: ClientListeners,
    pub(super) table: ClientTable,
    pub(super) sasl: SaslAuthenticator,
    pub(super) wide: WideConnections,
    /// The certificate watcher, or `None` if no client port accepts TLS.
    certificates: Option<CertificateWatcher>,
    /// Whether the certificates have been replaced since the open connections were last checked.
    has_new_certificates: bool,
    /// The settings under which this process admits TLS connections.
    pub(super) tls_admission: AdmissionFingerprint,
    /// Whether the main port, whose address the membership lists, also accepts TLS.
    pub(super) is_unified: bool,
    throttle: ConnectionThrottle,
    /// The state of the random number generator that chooses which handshakes the throttle drops.
    rng_state: u64,
    /// A scratch buffer that is empty between turns and is kept to avoid reallocation.
    pub(super) batches: Vec<(u32, ReadBatch)>,
}

impl ClientFrontend {
    /// Creates the frontend. `table` must not contain any connections yet.
    pub fn new(
        settings: &ServerSettings,
        ports: ClientListeners,
        table: ClientTable,
        certificates: Option<CertificateWatcher>,
        wake: &WakeFn,
    ) -> ClientFrontend {
        let now = clock::now();
        ClientFrontend {
            tls_admission: AdmissionFingerprint::of_tls(settings, &ports.tls_addresses()),
            ports,
            table,
            sasl: SaslAuthenticator::new(settings.sasl.clone(), wake),
            wide: WideConnections::default(),
            certificates,
            has_new_certificates: false,
            is_unified: settings.client_kind == PortTlsMode::Either,
            throttle: ConnectionThrottle::new(settings.throttle.clone(), now.mono_ms),
            rng_state: now.wall_ms as u64 | 1,
            batches: Vec::new(),
        }
    }

    pub(super) fn deadline_ms(&self, now_ms: i64, may_read: bool) -> i64 {
        let table = &self.table;
        let has_work = (may_read && table.ready_count() > 0)
            || table.has_closed()
            || table.dirty_count() > 0
            || table.has_handshakes()
            || self.sasl.has_verified()
            || self.ports.has_work(now_ms);
        if has_work {
            return AT_ONCE;
        }
        let certificates_ms =
            self.certificates.as_ref().map_or(NEVER, CertificateWatcher::deadline_ms);
        certificates_ms
            .min(table.deadline_ms().unwrap_or(NEVER))
            .min(self.ports.deadline_ms().unwrap_or(NEVER))
    }

    /// Notifies the network threads that the loop has returned from its poll.
    pub(super) fn on_woken(&mut self, is_stall: bool, now_ms: i64) {
        if let Some(threads) = &mut self.table.threads {
            threads.on_woken();
            if is_stall {
                threads.catch_up(now_ms);
            }
        }
    }

    #[inline]
    pub(super) fn on_event(&mut self, event: &Event) {
        match event.token() {
            LISTENER_TOKEN => self.ports.main.on_ready(),
            SECURE_LISTENER_TOKEN => self.ports.on_secure_ready(),
            Token(token) => self.table.on_event((token - FIRST_CLIENT_TOKEN) as u32, event),
        }
    }

    /// Returns whether the network threads are still reading data that arrived during a stall.
    pub(super) fn threads_are_catching_up(&self, now_ms: i64) -> bool {
        self.table.threads.as_ref().is_some_and(|threads| threads.are_catching_up(now_ms))
    }

    /// Returns the maximum number of connections to accept in this turn.
    pub(super) fn accepts_max(&self) -> usize {
        if self.table.ready_count() > BUSY_CLIENTS_MIN {
            ACCEPTS_WHEN_BUSY_MAX
        } else {
            ACCEPTS_PER_TURN_MAX
        }
    }

    /// Adds a new connection and returns its slot. Returns `None` if the connection was rejected or
    /// has to complete a TLS handshake first.
    pub(super) fn admit(
        &mut self,
        accepted: AcceptedClient,
        registry: &Registry,
        now: Now,
    ) -> Option<u32> {
        self.table.admit(accepted, registry, now, FIRST_CLIENT_TOKEN)
    }

    /// Reloads the certificates if their files have changed.
    #[inline]
    pub(super) fn check_certificate_files(&mut self, now_ms: i64) {
        if let Some(new) = self.certificates.as_mut().and_then(|files| files.check_files(now_ms)) {
            self.table.set_certificates(new);
            self.has_new_certificates = true;
        }
    }

    /// Returns whether the certificates or the users have been replaced since the last call.
    #[inline]
    pub(super) fn take_new_credentials(&mut self) -> bool {
        std::mem::take(&mut self.has_new_certificates) | std::mem::take(&mut self.sasl.is_replaced)
    }

    /// Parses a client's next item, which is converted in `buffer` if the client has wide xids.
    /// Returns `None` if the connection must be closed.
    #[inline]
    pub(super) fn next_input<'a>(
        &mut self,
        slot: u32,
        batch: &'a mut ReadBatch,
        length_max: usize,
        buffer: &'a mut Vec<u8>,
    ) -> Option<ClientInput<'a>> {
        let is_first = batch.is_first();
        let (input, width) = batch.next(length_max);
        if width == XidWidth::Narrow {
            return Some(input);
        }
        let narrowed = self.wide.narrow(slot, input, is_first, buffer);
        if narrowed.is_err() {
            let reason = "the client has too many unanswered requests";
            self.table.note_refusal(slot, Trouble::Overflow, reason);
        }
        narrowed.ok()
    }

    pub(super) fn admits_handshake(&mut self, slot: u32, frame: &[u8], now_ms: i64) -> bool {
        // Xorshift is sufficient, because an attacker gains nothing by predicting the drops.
        self.rng_state ^= self.rng_state << 13;
        self.rng_state ^= self.rng_state >> 7;
        self.rng_state ^= self.rng_state << 17;
        let chance = (self.rng_state >> 11) as f64 / (1u64 << 53) as f64;

        let renewal = framing::resumes_session(frame);
        let admitted = self.throttle.admits(renewal, now_ms, chance);
        if !admitted {
            self.table.counters.rejected += 1;
            let reason = "too many clients are requesting sessions; see connection_throttle_tokens";
            self.table.note_refusal(slot, Trouble::SessionRate, reason);
        }
        self.table.drop_probability = self.throttle.drop_probability();
        admitted
    }

    pub(super) fn refuse_oversized(
        &mut self,
        slot: u32,
        length: i32,
        limit: usize,
        is_keeper: bool,
    ) {
        let (name, remedy) = if is_keeper {
            ("the limit for ClickHouse", "lower its max_block_size, or raise jute.maxbuffer")
        } else {
            (
                "jute.maxbuffer",
                "send smaller requests, or raise that limit on all servers and clients",
            )
        };
        let reason = format_args!(
            "the client's request has {length} bytes, but {name} is {limit}; {remedy}"
        );
        self.table.note_refusal(slot, Trouble::TooLarge, reason);
        self.table.on_oversized_request(slot);
    }

    /// Applies the reloadable client settings, and appends any messages for the operator to
    /// `changes`.
    pub(super) fn reload(&mut self, new: &ServerSettings, changes: &mut Vec<String>) {
        changes.extend(self.sasl.replace(new.sasl.clone()));
        self.tls_admission.record_client_auth(new);
        let limits = self.table.limits_mut();
        limits.connections_per_ip_max = new.limits.connections_per_ip_max;
        limits.connections_max = new.limits.connections_max;
        let in_use = new.secure.as_ref().and_then(LoadedCertificates::for_clients);
        if let Some((certificates, new)) = self.certificates.as_mut().zip(in_use) {
            if let Err(error) = certificates.replace(new) {
                changes.push(error.to_string());
            }
            self.table.set_certificates(certificates.in_use());
            self.has_new_certificates = true;
        }
    }

    /// Stops accepting connections, so that new clients can try another server immediately. If the
    /// service manager owns the listening socket, they wait for the next process instead.
    pub(super) fn on_stopping(&mut self, registry: &Registry) {
        self.ports.deregister_and_close(registry);
        if let Some(threads) = &mut self.table.threads {
            threads.on_stopping();
        }
    }
}
