//! Implements `zhandle_t`, which wraps a runtime handle with the state that ZooKeeper's C API
//! needs.
//!
//! In the multithreaded library, all handles share the process's I/O and callback threads. In the
//! single-threaded library, each handle has its own reactor, which the application drives. No lock
//! is held while an application callback runs.

use std::ffi::{CString, c_char, c_int, c_void};
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicPtr, AtomicU8, Ordering};
use std::sync::{Arc, OnceLock, PoisonError, Weak};

use zk_secure::process::ProcessIdentity;

use super::abi::{self, ClientId, LogFn, WatcherFn, ZHandle, rc};
use super::completion::{
    self, CallbackJob, CompletionActions, CompletionCallback, CompletionFn, ReplyCell,
    ReplyRecipient, WatchSelector, WatcherCallback,
};
use super::engine::{ExternalLoop, IoEngine};
use super::log;
use super::open::{self, InitArguments};
use super::paths;
use crate::error::Error;
use crate::runtime::dispatch::CallbackLane;
use crate::runtime::handle::{ApiFrontend, Handle};
use crate::runtime::sync::{Mutex, MutexGuard};
use crate::runtime::threads;
use crate::session::SessionOutcome;
use crate::session::watches::WatchKind;
use crate::state::State;

/// The maximum time to wait for the server to confirm a close. ZooKeeper's client allows 3000 ms to
/// send the request and 1500 ms for the reply.
const CLOSE_WAIT_MS: u64 = 4500;

/// Ignores all events. This is the default watcher if the application does not provide one.
pub extern "C" fn nobody(_: *const ZHandle, _: c_int, _: c_int, _: *const c_char, _: *mut c_void) {}

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// A `clientid_t` that can be updated in place while the application holds a pointer to it.
#[repr(C)]
#[derive(Default)]
struct AtomicClientId {
    id: AtomicI64,
    password: [AtomicU8; 16],
}

/// The adapter through which the runtime delivers replies and events to a [`CompatClient`].
pub struct CompatFrontend {
    zoo: Weak<CompatClient>,
    lane: Option<Arc<CallbackLane>>,
    running: Arc<AtomicBool>,
}

impl ApiFrontend for CompatFrontend {
    type Done = CompletionActions;
    type Watcher = WatcherCallback;

    const NAME_MISMATCH_REMEDY: &'static str = "; connect with one of the certificate's names, \
        or set the environment variable ZKC_VERIFY_HOSTNAME=false";

    fn deliver(
        &self,
        bytes: &[u8],
        outcomes: &mut Vec<SessionOutcome<CompletionActions, WatcherCallback>>,
    ) {
        if let Some(zoo) = self.zoo.upgrade() {
            zoo.deliver(bytes, outcomes);
        }
    }

    fn note(&self, reason: &str) {
        if let Some(zoo) = self.zoo.upgrade()
            && log::enabled(log::WARN)
        {
            log::message(zoo.log(), log::WARN, line!(), "check_events", reason);
        }
    }

    fn holds_back(&self) -> bool {
        match &self.lane {
            Some(lane) => lane.is_current(),
            None => self.running.load(Ordering::Relaxed),
        }
    }
}

/// The client that a `zhandle_t` pointer refers to.
#[repr(C)]
pub struct CompatClient {
    /// Always -1. The handle of ZooKeeper's older clients began with the socket, and Perl's
    /// `ZooKeeper` module closes that number after a fork.
    no_socket: c_int,
    core: OnceLock<Arc<Handle<CompatFrontend>>>,
    engine: IoEngine,
    chroot: Vec<u8>,
    id: AtomicClientId,
    watcher: Mutex<WatcherFn>,
    context: AtomicPtr<c_void>,
    log: Mutex<Option<LogFn>>,
    closing: AtomicBool,
    /// The slot on which `zookeeper_close` waits for the session to end.
    close_waiter: Mutex<Option<Arc<ReplyCell>>>,
    /// The process that created the handle.
    process: ProcessIdentity,
}

impl CompatClient {
    /// Creates a handle and starts connecting. On failure, returns an `errno` value.
    pub fn open(settings: &InitArguments<'_>) -> Result<Arc<CompatClient>, c_int> {
        threads::inherit_signal_mask();
        log::set_threaded(settings.threaded);
        let host = settings.host.unwrap_or(b"");
        open::say_hello(settings, host);
        let (servers, chroot) = paths::parse_servers(host).ok_or(libc::EINVAL)?;
        let security = open::security(settings)?;
        let servers = open::look_up(servers)?;

        let (engine, shared) = IoEngine::new(settings.threaded)?;
        let zoo = Arc::new(CompatClient {
            no_socket: -1,
            core: OnceLock::new(),
            engine,
            chroot,
            id: AtomicClientId::default(),
            watcher: Mutex::new(settings.watcher.unwrap_or(nobody)),
            context: AtomicPtr::new(settings.context),
            log: Mutex::new(settings.log),
            closing: AtomicBool::new(false),
            close_waiter: Mutex::new(None),
            process: ProcessIdentity::current(),
        });

        let frontend = zoo.frontend();
        let core =
            Handle::prepare(shared, open::config(settings), servers, true, security, frontend);
        // This cannot fail, because the cell was just created.
        let _ = zoo.core.set(core.clone());
        core.begin();
        Ok(zoo)
    }

    fn frontend(self: &Arc<CompatClient>) -> CompatFrontend {
        let zoo = Arc::downgrade(self);
        match &self.engine {
            IoEngine::Threads { lane, .. } => {
                CompatFrontend { zoo, lane: Some(lane.clone()), running: Arc::default() }
            }
            IoEngine::ExternalLoop(event_loop) => {
                CompatFrontend { zoo, lane: None, running: event_loop.running.clone() }
            }
        }
    }

    /// Returns a new reference to the handle at `pointer`, or `None` if the pointer is NULL.
    pub fn enter(pointer: *const CompatClient) -> Option<Arc<CompatClient>> {
        if pointer.is_null() {
            return None;
        }
        // SAFETY: the C API requires a pointer from `zookeeper_init` that has not been closed. A
        // concurrent close drops only the application's reference, not the one added here.
        unsafe { Arc::increment_strong_count(pointer) };
        // SAFETY: this takes ownership of the reference that was added above.
        Some(unsafe { Arc::from_raw(pointer) })
    }

    /// Drops the application's reference to the handle.
    fn release(pointer: *const CompatClient) {
        // SAFETY: this is the reference that `zookeeper_init` returned. The `closing` flag ensures
        // that it is released only once.
        drop(unsafe { Arc::from_raw(pointer) });
    }

    /// Returns the underlying runtime handle.
    pub fn core(&self) -> &Arc<Handle<CompatFrontend>> {
        self.core.get().expect("the runtime handle is set before `open` returns")
    }

    /// Returns the chroot, which is empty if the connection string has none.
    pub fn chroot(&self) -> &[u8] {
        &self.chroot
    }

    /// Returns the handle's log callback, if it has one.
    pub fn log(&self) -> Option<LogFn> {
        *locked(&self.log)
    }

    /// Sets the handle's log callback. `None` selects the process-wide log stream.
    pub fn set_log(&self, log: Option<LogFn>) {
        *locked(&self.log) = log;
    }

    /// Returns the default watcher, paired with the current context.
    pub fn default_watcher(&self) -> WatcherCallback {
        WatcherCallback { function: *locked(&self.watcher), context: self.context() }
    }

    /// Replaces the default watcher and returns the previous one.
    pub fn set_watcher(&self, watcher: WatcherFn) -> WatcherFn {
        std::mem::replace(&mut *locked(&self.watcher), watcher)
    }

    /// Returns the context that is passed to the default watcher.
    pub fn context(&self) -> *mut c_void {
        self.context.load(Ordering::Acquire)
    }

    /// Sets the context that is passed to the default watcher.
    pub fn set_context(&self, context: *mut c_void) {
        self.context.store(context, Ordering::Release);
    }

    /// Returns the connection state, using the values of ZooKeeper's C client.
    pub fn state(&self) -> c_int {
        match self.core().with(|session| session.state()) {
            State::Closed => abi::state::DISCONNECTED,
            state => state as c_int,
        }
    }

    /// Returns whether the handle was inherited from a parent process through a fork.
    pub fn is_foreign(&self) -> bool {
        self.process != ProcessIdentity::current()
    }

    /// Returns whether the current thread is running one of this handle's callbacks.
    pub fn in_callback(&self) -> bool {
        match &self.engine {
            IoEngine::Threads { lane, .. } => lane.is_current(),
            IoEngine::ExternalLoop(event_loop) => event_loop.running.load(Ordering::Relaxed),
        }
    }

    /// Returns a pointer to the session's ID and password, which is valid for as long as the
    /// handle.
    pub fn client_id(&self) -> *const ClientId {
        if !self.is_foreign() {
            let identity = self.core().with(|session| session.identity().clone());
            for (cell, byte) in self.id.password.iter().zip(&identity.password) {
                cell.store(*byte, Ordering::Relaxed);
            }
            self.id.id.store(identity.id, Ordering::Relaxed);
        }
        std::ptr::from_ref(&self.id).cast()
    }

    /// Replaces the server list, which must not be empty or include a chroot.
    pub fn set_servers(&self, text: &[u8]) -> c_int {
        if text.contains(&b'/') {
            return rc::BAD_ARGUMENTS;
        }
        let Some((servers, _)) = paths::parse_servers(text) else { return rc::BAD_ARGUMENTS };
        if servers.is_empty() {
            return rc::BAD_ARGUMENTS;
        }
        let servers = match open::look_up(servers) {
            Ok(servers) => servers,
            Err(errno) => {
                super::memory::set_errno(errno);
                return rc::SYSTEM_ERROR;
            }
        };
        self.core().set_servers(servers, true);
        rc::OK
    }

    /// Removes the selected watches from the client, without contacting the server.
    pub fn forget(&self, unwatch: &WatchSelector) {
        self.core().change(|_, session| {
            for kind in watch_kinds(unwatch.kind) {
                session.watches_mut().forget(kind, &unwatch.path, unwatch.watcher.as_ref());
            }
        });
    }

    /// Returns whether the client has any of the selected watches.
    pub fn has_watch(&self, unwatch: &WatchSelector) -> bool {
        self.core().with(|session| {
            let watcher = unwatch.watcher.as_ref();
            watch_kinds(unwatch.kind)
                .any(|kind| session.watches().holds(kind, &unwatch.path, watcher))
        })
    }

    /// Delivers replies and events. Blocked callers are woken immediately, and callbacks are
    /// queued.
    fn deliver(
        self: &Arc<CompatClient>,
        bytes: &[u8],
        outcomes: &mut Vec<SessionOutcome<CompletionActions, WatcherCallback>>,
    ) {
        let mut jobs = Vec::new();
        let mut closed = false;
        for outcome in outcomes.drain(..) {
            match outcome {
                SessionOutcome::Reply { done, code, body, .. } => {
                    jobs.extend(self.complete_request(done, code.0, &bytes[body]));
                }
                SessionOutcome::Failed { done, error } => {
                    jobs.extend(self.complete_request(done, error.code().0, &[]));
                }
                SessionOutcome::Event { watchers, kind, state, path, .. } => {
                    let path = paths::strip_chroot(&self.chroot, path.as_bytes());
                    let path = CString::new(path).unwrap_or_default();
                    jobs.push(CallbackJob::Event { kind, state, path, watchers });
                }
                SessionOutcome::State { state, watchers } => {
                    jobs.extend(self.session_event(state, watchers));
                }
                SessionOutcome::Closed { .. } => closed = true,
            }
        }

        match &self.engine {
            IoEngine::Threads { lane, .. } => {
                if !jobs.is_empty() {
                    let zoo = self.clone();
                    lane.push(Box::new(move || zoo.run_jobs(jobs)));
                }
                if closed {
                    let zoo = self.clone();
                    lane.push(Box::new(move || zoo.finish_close()));
                }
            }
            IoEngine::ExternalLoop(event_loop) => {
                event_loop.has_new_jobs.fetch_or(!jobs.is_empty(), Ordering::Relaxed);
                event_loop.is_closed.fetch_or(closed, Ordering::Relaxed);
                locked(&event_loop.jobs).extend(jobs);
            }
        }
    }

    fn complete_request(
        &self,
        done: CompletionActions,
        rc: c_int,
        body: &[u8],
    ) -> Option<CallbackJob> {
        if rc == rc::OK
            && let Some(unwatch) = done.unwatch
        {
            self.forget(&unwatch);
        }
        match done.completion {
            ReplyRecipient::Blocking(slot) => {
                slot.set(rc, body);
                None
            }
            ReplyRecipient::Callback(call) => {
                Some(CallbackJob::Completion { call, rc, body: body.to_vec() })
            }
        }
    }

    fn session_event(
        &self,
        state: State,
        mut watchers: Vec<WatcherCallback>,
    ) -> Option<CallbackJob> {
        if state == State::Closed {
            return None;
        }
        self.log_state(state);
        if let IoEngine::ExternalLoop(event_loop) = &self.engine {
            event_loop.lost_connection.fetch_or(state == State::Connecting, Ordering::Relaxed);
        }

        let default = self.default_watcher();
        watchers.retain(|watcher| *watcher != default);
        watchers.push(default);
        let path = CString::default();
        Some(CallbackJob::Event { kind: abi::SESSION_EVENT, state: state as c_int, path, watchers })
    }

    fn log_state(&self, state: State) {
        let level = if state == State::Connecting { log::ERROR } else { log::INFO };
        if !log::enabled(level) {
            return;
        }

        let (id, timeout_ms, address) = self
            .core()
            .with(|session| (session.identity().id, session.timeout_ms(), session.address()));
        let server = address.map_or("none".to_owned(), |address| address.to_string());
        let text = match state {
            State::Connected | State::ReadOnly => format!(
                "session establishment complete on server {server}, sessionId={id:#x}, \
                 negotiated timeout={timeout_ms}"
            ),
            State::Connecting => "connection to the server is lost".to_owned(),
            state => format!("session {id:#x}: {state}"),
        };
        log::message(self.log(), level, line!(), "check_events", &text);
    }

    /// Queues a completion that needs no reply from the server.
    pub fn call_later(self: &Arc<CompatClient>, function: CompletionFn, data: *const c_void) {
        let call = CompletionCallback { function, data };
        let job = CallbackJob::Completion { call, rc: rc::OK, body: Vec::new() };
        match &self.engine {
            IoEngine::Threads { lane, .. } => {
                let zoo = self.clone();
                lane.push(Box::new(move || zoo.run_jobs(vec![job])));
            }
            IoEngine::ExternalLoop(event_loop) => {
                locked(&event_loop.jobs).push_back(job);
                // An empty change wakes the event loop, so that the job runs promptly.
                self.core().change(|_, _| ());
            }
        }
    }

    /// Runs the application's callbacks, and then sends any requests that they made.
    fn run_jobs(&self, jobs: Vec<CallbackJob>) {
        for job in jobs {
            completion::deliver(std::ptr::from_ref(self).cast(), &self.chroot, job);
        }
        self.core().flush();
    }

    /// Completes a close in the multithreaded library. This is the last job that runs for a handle.
    fn finish_close(self: Arc<CompatClient>) {
        let waiting = locked(&self.close_waiter).take();
        match waiting {
            Some(slot) => {
                drop(self);
                slot.set(rc::OK, &[]);
            }
            // The handle was closed from a callback, so no caller is waiting to release it.
            None => CompatClient::release(Arc::as_ptr(&self)),
        }
    }

    /// Implements `zookeeper_close`, which ends the session and releases the handle.
    pub fn close(pointer: *const CompatClient) -> c_int {
        let Some(zoo) = CompatClient::enter(pointer) else { return rc::BAD_ARGUMENTS };
        if zoo.closing.swap(true, Ordering::AcqRel) {
            return rc::INVALID_STATE;
        }
        if zoo.is_foreign() {
            zoo.core().disown();
            CompatClient::release(pointer);
            return rc::OK;
        }

        if log::enabled(log::DEBUG) {
            let id = zoo.core().with(|session| session.identity().id);
            let text = format!("Closing session {id:#x}");
            log::message(zoo.log(), log::DEBUG, line!(), "zookeeper_close", &text);
        }
        match &zoo.engine {
            IoEngine::Threads { .. } if zoo.in_callback() => zoo.end_session(),
            IoEngine::Threads { .. } => {
                let slot = Arc::new(ReplyCell::default());
                *locked(&zoo.close_waiter) = Some(slot.clone());
                zoo.end_session();
                drop(zoo);
                slot.wait();
                CompatClient::release(pointer);
            }
            IoEngine::ExternalLoop(_) if zoo.in_callback() => {}
            IoEngine::ExternalLoop(_) => zoo.close_external_loop(),
        }
        rc::OK
    }

    /// Fails all outstanding requests and closes the session.
    fn end_session(&self) {
        self.core().change(|now_ms, session| {
            session.abandon(&Error::Closing);
            // This cannot fail, because only the first close reaches this point.
            let _ = session.close(now_ms, CLOSE_WAIT_MS, None);
        });
    }

    /// Closes a single-threaded handle, and runs its remaining callbacks before releasing it.
    fn close_external_loop(&self) {
        let IoEngine::ExternalLoop(event_loop) = &self.engine else { return };
        self.end_session();
        let deadline = std::time::Instant::now() + std::time::Duration::from_millis(CLOSE_WAIT_MS);
        while !event_loop.is_closed.load(Ordering::Relaxed) && std::time::Instant::now() < deadline
        {
            if locked(&event_loop.reactor).turn(100).is_err() {
                break;
            }
            self.run_queued_jobs(event_loop);
        }
        self.run_queued_jobs(event_loop);
        CompatClient::release(self);
    }

    /// Runs the queued callbacks on the application's thread, unless a callback is already running.
    fn run_queued_jobs(&self, event_loop: &ExternalLoop) {
        if event_loop.running.swap(true, Ordering::Relaxed) {
            return;
        }
        loop {
            let job = locked(&event_loop.jobs).pop_front();
            let Some(job) = job else { break };
            completion::deliver(std::ptr::from_ref(self).cast(), &self.chroot, job);
        }
        event_loop.running.store(false, Ordering::Relaxed);
        self.core().flush();
    }

    /// Performs pending I/O and runs callbacks for a single-threaded handle.
    ///
    /// Returns the descriptor to poll, the poll timeout in milliseconds and a result code, or
    /// `None` if the handle is multithreaded.
    pub fn turn(&self) -> Option<(c_int, u64, c_int)> {
        let IoEngine::ExternalLoop(event_loop) = &self.engine else { return None };
        event_loop.has_new_jobs.store(false, Ordering::Relaxed);
        event_loop.lost_connection.store(false, Ordering::Relaxed);

        let mut reactor = locked(&event_loop.reactor);
        let failed = reactor.turn(0).is_err();
        drop(reactor);
        self.run_queued_jobs(event_loop);
        if self.closing.load(Ordering::Acquire) && !event_loop.is_closed.load(Ordering::Relaxed) {
            // A callback called `zookeeper_close`, which left it to this function to finish
            // closing.
            self.close_external_loop();
            return Some((-1, 0, rc::OK));
        }

        let mut reactor = locked(&event_loop.reactor);
        let wait_ms = reactor.deadline_ms().saturating_sub(crate::runtime::clock::now_ms());
        let result = if self.state() < 0 {
            rc::INVALID_STATE
        } else if failed {
            rc::SYSTEM_ERROR
        } else if event_loop.lost_connection.load(Ordering::Relaxed) {
            rc::CONNECTION_LOSS
        } else if event_loop.has_new_jobs.load(Ordering::Relaxed) {
            rc::OK
        } else {
            rc::NOTHING
        };
        Some((reactor.fd(), wait_ms, result))
    }
}

/// Returns the kinds of watches that a `ZooWatcherType` value selects.
fn watch_kinds(kind: c_int) -> impl Iterator<Item = WatchKind> {
    const CHILD: c_int = 1;
    const DATA: c_int = 2;
    let kinds = [(DATA, WatchKind::Data), (DATA, WatchKind::Exist), (CHILD, WatchKind::Children)];
    kinds.into_iter().filter(move |(bit, _)| kind & bit != 0).map(|(_, kind)| kind)
}
