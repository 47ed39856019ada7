//! Defines [`Handle`], which ties a session to its connection and makes it usable from any thread.
//!
//! If no request is outstanding, the caller writes to the socket itself, which saves waking another
//! thread. Otherwise the reactor writes the requests of several callers together. Replies are
//! passed to the handle's [`ApiFrontend`] with no lock held.

mod connection;
mod lookup;
mod tls_reload;

use std::hash::Hash;
use std::io;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Weak};

use zk_wire::Op;

use crate::error::Error;
use crate::runtime::clock::now_ms;
use crate::runtime::reactor::{ReactorHandle, ReactorTask, TaskContext, WakeReason};
use crate::runtime::resolver::{self, LookupProgress, ResolvedServer};
use crate::runtime::security::{ClientSecurity, SaslExchange};
use crate::runtime::sync::{Mutex, MutexGuard};
use crate::runtime::transport::Transport;
use crate::session::{
    IoAction, LateHandshake, QueueLimitPolicy, RequestOptions, Session, SessionConfig,
    SessionOutcome, Ticket,
};
use crate::state::State;
use tls_reload::TlsReloadState;

/// The API-specific part of a handle, which delivers replies and events to the application.
pub trait ApiFrontend: Send + Sync + Sized + 'static {
    /// The completion of a request.
    type Done: Send;
    /// The receiver of watch events.
    type Watcher: Clone + Eq + Hash + Send;

    /// The text that follows the error for a server whose certificate has another host name.
    const NAME_MISMATCH_REMEDY: &'static str = "";

    /// Delivers outcomes in order. Their ranges refer to `bytes`.
    ///
    /// This is called on the reactor's thread with no lock held, and never concurrently for the
    /// same handle.
    fn deliver(&self, bytes: &[u8], outcomes: &mut Vec<SessionOutcome<Self::Done, Self::Watcher>>);

    /// Logs why the session could not be established. This is called once per reason, under the
    /// same conditions as `deliver`.
    fn note(&self, wake_reason: &str) {
        log::warn!("session: {wake_reason}");
    }

    /// Called after the session has closed a connection itself and its outcomes were delivered.
    /// A move to another server produces no state outcome, so this is the only sign of it.
    fn on_hang_up(&self) {}

    /// Called at the end of each turn, under the same conditions as `deliver`. Returns the time by
    /// which the frontend needs another turn.
    fn on_turn(&self, _handle: &Handle<Self>) -> u64 {
        u64::MAX
    }

    /// Returns whether to defer writes because this thread is running one of the handle's
    /// callbacks. `Handle::flush` runs after each batch of callbacks and sends their requests
    /// together.
    fn holds_back(&self) -> bool {
        false
    }
}

/// The slot number of a handle that has not been added to its reactor yet.
const NO_SLOT: usize = usize::MAX;

struct HandleState<K: ApiFrontend> {
    session: Session<K::Done, K::Watcher>,
    security: ClientSecurity,
    tls_reload: TlsReloadState,
    servers: Vec<ResolvedServer>,
    /// The servers whose addresses the session is using. This differs from `servers` while a lookup
    /// is pending. It is only maintained for TLS and SASL, which need the host names.
    active_servers: Vec<ResolvedServer>,
    /// Whether the caller has just resolved the host names, so the next lookup can be skipped.
    looked_up: bool,
    /// The ID of the latest DNS lookup. Results of older lookups are ignored.
    lookup_id: u64,
    /// The ID and the results of a lookup, until the next turn applies them.
    lookup_progress: Option<(u64, LookupProgress)>,
    /// Whether a lookup of `servers` has finished. If so, a name without addresses is an unknown
    /// host.
    has_lookup_result: bool,
    transport: Option<Transport>,
    /// The host of the latest connection attempt, as written in the connection string.
    host: String,
    /// The ID of the latest connection. Results for older connections are ignored.
    connection_id: u64,
    exchange: Option<SaslExchange>,
    /// TLS and SASL failures that have prevented a session, newest last. Cleared when the session
    /// is established.
    failures: Vec<String>,
    /// Messages to log once the lock is released.
    to_log: Vec<String>,
    /// Whether to call [`ApiFrontend::on_hang_up`] once the lock is released.
    has_hung_up: bool,
    /// Whether the warning about a server without SASL has been logged.
    logged_no_sasl: bool,
    /// The bytes received so far of an incomplete frame.
    partial_frame: Vec<u8>,
    probe: Option<ReadWriteServerProbe>,
    /// The connections of abandoned attempts that may still be answered, at most one per address.
    late_handshakes: Vec<(LateHandshake, Transport)>,
    /// Whether a reactor turn has been requested and has not run yet.
    dirty: bool,
    /// When the reactor's timer for this handle is due, in ms.
    due_ms: u64,
}

/// A separate connection that asks another server whether it accepts writes.
struct ReadWriteServerProbe {
    transport: Transport,
    address: SocketAddr,
    asked: bool,
}

/// A thread-safe session together with its connection.
pub struct Handle<K: ApiFrontend> {
    /// The API-specific state.
    pub kind: K,
    inner: Mutex<HandleState<K>>,
    shared: Arc<ReactorHandle>,
    slot: AtomicUsize,
    weak_self: Weak<Handle<K>>,
}

impl<K: ApiFrontend> Handle<K> {
    /// Creates a handle, which stays inactive until `begin` is called. Set `looked_up` if the host
    /// names have already been resolved.
    pub fn prepare(
        shared: Arc<ReactorHandle>,
        config: SessionConfig,
        servers: Vec<ResolvedServer>,
        looked_up: bool,
        security: ClientSecurity,
        kind: K,
    ) -> Arc<Handle<K>> {
        let inner = HandleState {
            session: Session::new(SessionConfig { sasl: security.has_sasl(), ..config }),
            security,
            tls_reload: TlsReloadState::new(now_ms()),
            servers,
            active_servers: Vec::new(),
            looked_up,
            lookup_id: 0,
            lookup_progress: None,
            has_lookup_result: looked_up,
            transport: None,
            host: String::new(),
            connection_id: 0,
            exchange: None,
            failures: Vec::new(),
            to_log: Vec::new(),
            has_hung_up: false,
            logged_no_sasl: false,
            partial_frame: Vec::new(),
            probe: None,
            late_handshakes: Vec::new(),
            dirty: false,
            due_ms: 0,
        };
        Arc::new_cyclic(|itself| Handle {
            kind,
            inner: Mutex::new(inner),
            shared,
            slot: AtomicUsize::new(NO_SLOT),
            weak_self: itself.clone(),
        })
    }

    /// Adds the handle to its reactor, which opens the session in its next turn.
    pub fn begin(self: &Arc<Handle<K>>) {
        self.shared.add(self.clone());
    }

    fn inner(&self) -> MutexGuard<'_, HandleState<K>> {
        self.inner.lock().expect("the handle lock should not be poisoned")
    }

    /// Reads the session under the lock.
    pub fn with<R>(&self, read: impl FnOnce(&Session<K::Done, K::Watcher>) -> R) -> R {
        read(&self.inner().session)
    }

    /// Returns the latest TLS or SASL failure that prevented the session from connecting.
    pub fn trouble(&self) -> Option<String> {
        self.inner().failures.last().cloned()
    }

    /// Changes the session, and schedules a turn to act on the change.
    pub fn change<R>(&self, change: impl FnOnce(u64, &mut Session<K::Done, K::Watcher>) -> R) -> R {
        let mut inner = self.inner();
        let result = change(now_ms(), &mut inner.session);
        self.request_turn(&mut inner, true);
        result
    }

    /// Changes the session's requests or watches. The caller arranges for the output to be written.
    pub(crate) fn change_without_turn<R>(
        &self,
        change: impl FnOnce(u64, &mut Session<K::Done, K::Watcher>) -> R,
    ) -> R {
        change(now_ms(), &mut self.inner().session)
    }

    fn request_turn(&self, inner: &mut HandleState<K>, wake: bool) {
        let slot = self.slot.load(Ordering::Acquire);
        // A handle without a slot is still waiting for its first turn, which does all pending work.
        if slot != NO_SLOT && !std::mem::replace(&mut inner.dirty, true) {
            self.shared.dirty(slot, wake);
        }
    }

    /// Submits a request and arranges for it to be written.
    ///
    /// # Errors
    ///
    /// See [`Session::submit`].
    pub fn submit(
        &self,
        op: Op,
        body: impl FnOnce(&mut Vec<u8>),
        options: RequestOptions<K::Watcher>,
        done: K::Done,
    ) -> Result<Ticket, (Error, K::Done)> {
        self.submit_with(op, body, options, QueueLimitPolicy::Enforced, done)
    }

    /// Submits a request like [`Handle::submit`], optionally ignoring the queue limits.
    pub(crate) fn submit_with(
        &self,
        op: Op,
        body: impl FnOnce(&mut Vec<u8>),
        options: RequestOptions<K::Watcher>,
        limits: QueueLimitPolicy,
        done: K::Done,
    ) -> Result<Ticket, (Error, K::Done)> {
        let now_ms = now_ms();
        let deadline_ms = options.deadline_ms;
        let mut inner = self.inner();
        let was_idle = inner.session.outstanding() == 0 && inner.session.output().is_empty();
        let ticket = inner.session.submit_with(now_ms, op, body, options, limits, done)?;

        let connected = inner.session.state().is_connected();
        if self.kind.holds_back() {
            // Output is flushed after the callback batch. Also schedule a flush by the reactor, in
            // case a callback blocks.
            if connected {
                self.request_turn(&mut inner, false);
            }
        } else if connected && was_idle {
            inner.write_out();
            if !inner.session.output().is_empty() {
                self.request_turn(&mut inner, true);
            }
        } else if connected {
            self.request_turn(&mut inner, true);
        }

        if deadline_ms < inner.due_ms {
            self.request_turn(&mut inner, true);
        }
        Ok(ticket)
    }

    /// Writes the requests that callbacks have submitted.
    pub fn flush(&self) {
        let mut inner = self.inner();
        if inner.session.state().is_connected() {
            inner.write_out();
        }
    }

    /// Cancels a request. See [`Session::cancel`].
    pub fn cancel(&self, ticket: Ticket) -> bool {
        self.change(|_, session| session.cancel(ticket))
    }

    /// Replaces the server list. If the names are already resolved, any switch to another server
    /// takes effect before the next request.
    pub fn set_servers(&self, mut servers: Vec<ResolvedServer>, looked_up: bool) {
        let mut inner = self.inner();
        // A host that is in both lists but is currently unresolved keeps its old addresses.
        for server in servers.iter_mut().filter(|server| server.addresses.is_empty()) {
            if let Some(previous) = inner.servers.iter().find(|old| old.host == server.host) {
                server.addresses.clone_from(&previous.addresses);
            }
        }

        let is_resolved = looked_up || !resolver::has_names(&servers);
        inner.servers = servers;
        inner.has_lookup_result = looked_up;
        // Invalidate any lookup in flight, because it is for the old list.
        inner.lookup_id += 1;
        if is_resolved && inner.session.state() != State::NotConnected {
            inner.update_addresses(now_ms());
        } else {
            // Either the first turn has not run yet, or the names still have to be resolved.
            inner.looked_up = is_resolved;
            inner.session.look_up_again();
        }
        self.request_turn(&mut inner, true);
    }

    /// Drops the socket without notifying the server.
    ///
    /// A forked child uses this, because it must neither end its parent's session nor keep the
    /// connection alive.
    pub fn disown(&self) {
        // Another thread may have held the lock at the time of the fork. In that case, the socket
        // stays open.
        if let Ok(mut inner) = self.inner.try_lock() {
            inner.transport = None;
            inner.late_handshakes.clear();
            inner.probe = None;
        }
    }
}

impl<K: ApiFrontend> Handle<K> {
    /// Reads until the socket is drained, and delivers the outcomes. No lock is held during
    /// delivery, because a callback may submit requests.
    fn read(&self, turn: &mut TaskContext<'_>, closed: bool) {
        loop {
            let mut inner = self.inner();
            if inner.session.has_outcomes() {
                // Another thread has changed the session since the last turn. Deliver those
                // outcomes first.
                self.deliver(inner, &[]);
                continue;
            }

            // The session may have left this connection, and begun an attempt that has no socket
            // yet. The end of the old connection must not count as the failure of that attempt.
            let state = inner.session.state();
            if state != State::Associating && !state.is_connected() {
                return;
            }
            let Some(transport) = &mut inner.transport else { return };
            let read = transport.read(turn.buffer);
            let is_drained = match read {
                Ok(count) => transport.is_drained(count, turn.buffer.len()),
                Err(_) => true,
            };
            let count = match read {
                Ok(0) => {
                    inner.hang_up(turn);
                    inner.session.on_disconnected(turn.now_ms);
                    return;
                }
                Ok(count) => count,
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => return,
                Err(error) => {
                    inner.fail(turn, &error);
                    return;
                }
            };

            let mut tail = std::mem::take(&mut inner.partial_frame);
            if tail.is_empty() {
                let bytes = &turn.buffer[..count];
                let consumed = inner.on_bytes(turn.now_ms, bytes);
                inner.partial_frame = bytes[consumed..].to_vec();
                self.deliver(inner, bytes);
            } else {
                tail.extend_from_slice(&turn.buffer[..count]);
                let consumed = inner.on_bytes(turn.now_ms, &tail);
                if consumed == 0 {
                    inner.partial_frame = tail;
                    self.deliver(inner, &[]);
                } else {
                    inner.partial_frame = tail[consumed..].to_vec();
                    self.deliver(inner, &tail);
                }
            }

            // Any bytes that arrive later will trigger a new readiness event.
            if is_drained && !closed {
                return;
            }
        }
    }

    /// Releases the lock, writes the log messages and delivers the outcomes. The messages come
    /// first, because an application may exit as soon as it learns of an expiry.
    fn deliver(&self, mut inner: MutexGuard<'_, HandleState<K>>, bytes: &[u8]) {
        let notes = std::mem::take(&mut inner.to_log);
        let messages = inner.session.take_log();
        let mut outcomes = Vec::new();
        inner.session.take_outcomes(&mut outcomes);
        drop(inner);

        for note in &notes {
            self.kind.note(note);
        }
        for (level, message) in messages {
            log::log!(level, "{message}");
        }
        if !outcomes.is_empty() {
            self.kind.deliver(bytes, &mut outcomes);
        }
    }

    /// Performs the session's actions, writes its output and delivers its outcomes until no work
    /// remains. Returns the next deadline, or `None` if the session is closed.
    fn run_until_idle(&self, turn: &mut TaskContext<'_>) -> Option<u64> {
        loop {
            let mut inner = self.inner();
            inner.dirty = false;
            inner.apply_lookup_progress(turn.now_ms);
            self.perform_actions(turn, &mut inner);
            if let Some(address) = inner.tls_reload.take_ready_dial(turn.now_ms) {
                inner.dial(turn, address);
                // An attempt that fails immediately leads to further actions.
                continue;
            }
            inner.write_out();
            if !inner.session.awaits_new_session() {
                for (_, transport) in inner.late_handshakes.drain(..) {
                    transport.hang_up(turn.registry);
                }
            }

            let has_hung_up = std::mem::take(&mut inner.has_hung_up);
            let has_messages = !inner.to_log.is_empty() || inner.session.has_log();
            if !inner.session.has_outcomes() && !has_messages && !has_hung_up {
                let closed = inner.session.state() == State::Closed;
                if closed {
                    inner.hang_up(turn);
                    inner.probe = None;
                    return None;
                }
                inner.due_ms = inner.session.deadline_ms().min(inner.tls_reload.deadline_ms());
                return Some(inner.due_ms);
            }

            self.deliver(inner, &[]);
            if has_hung_up {
                self.kind.on_hang_up();
            }
        }
    }

    /// Performs the I/O actions that the session has requested.
    fn perform_actions(&self, turn: &mut TaskContext<'_>, inner: &mut HandleState<K>) {
        while let Some(action) = inner.session.next_ask() {
            match action {
                IoAction::HangUp => {
                    inner.hang_up(turn);
                    inner.has_hung_up = true;
                }
                IoAction::Dial(address) => {
                    inner.hang_up(turn);
                    self.reload_and_dial(turn, inner, address);
                }
                IoAction::Probe(address) => {
                    // Probes are repeated, so this one does not wait for the files.
                    self.start_tls_reload(turn.now_ms, inner);
                    inner.begin_probe(turn, address);
                }
                IoAction::Resolve => self.resolve(turn, inner),
                IoAction::Token(token) => self.run_sasl_step(turn, inner, token),
            }
        }
    }
}

impl<K: ApiFrontend> ReactorTask for Handle<K> {
    fn placed(&self, slot: usize) {
        self.slot.store(slot, Ordering::Release);
    }

    fn turn(&self, turn: &mut TaskContext<'_>, wake_reason: WakeReason) -> Option<u64> {
        // Another thread may have made the session switch servers. Apply that first, because a
        // readiness event would then refer to the old connection.
        if !matches!(wake_reason, WakeReason::Start) {
            self.perform_actions(turn, &mut self.inner());
        }

        match wake_reason {
            // A handle may have been closed before its first turn.
            WakeReason::Start => {
                let mut inner = self.inner();
                if inner.session.usable().is_ok() {
                    inner.session.open();
                }
            }
            WakeReason::Ready { readable, closed } => {
                let mut inner = self.inner();
                let readable = inner.resume_answered_handshake(turn) || readable;
                if inner.session.state() == State::Connecting {
                    match inner.transport.as_mut().map(Transport::connected) {
                        Some(Ok(true)) => inner.session.on_connected(turn.now_ms),
                        Some(Err(error)) => inner.fail(turn, &error),
                        Some(Ok(false)) | None => {}
                    }
                }
                // While connecting, all bytes belong to the TLS handshake.
                let is_connected = inner.session.state() != State::Connecting;
                let has_more = inner.transport.as_ref().is_some_and(Transport::has_more);
                drop(inner);
                if is_connected && (readable || has_more) {
                    self.read(turn, closed);
                }
            }
            WakeReason::Probe => self.inner().advance_probe(turn),
            WakeReason::Dirty => {}
            WakeReason::Timer => {
                let mut inner = self.inner();
                if turn.now_ms >= inner.session.deadline_ms() {
                    inner.keep_late_handshake(turn.now_ms);
                    inner.session.on_timer(turn.now_ms);
                }
            }
            WakeReason::Token(step_result) => self.inner().on_sasl_step(turn.now_ms, *step_result),
        }
        let due_ms = self.run_until_idle(turn)?;
        Some(due_ms.min(self.kind.on_turn(self)))
    }
}
