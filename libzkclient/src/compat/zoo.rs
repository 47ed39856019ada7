//! `zhandle_t`: a handle of this library, plus the state that Apache's API needs.
//!
//! With threads, the reactor and the callbacks of the process serve all handles; without them, each
//! handle has a reactor of its own that the program drives. No lock is held while the program is
//! called.

use std::collections::VecDeque;
use std::ffi::{CString, c_char, c_int, c_void};
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicPtr, AtomicU8, AtomicU32, Ordering};
use std::sync::{Arc, Once, OnceLock, PoisonError, Weak};

use super::abi::{self, ClientId, LogFn, WatcherFn, ZHandle, rc};
use super::completion::{self, Call, Completion, Done, Job, Shape, Slot, Unwatch, Watcher};
use super::log::{self, Line};
use super::open::{self, Settings};
use super::paths;
use crate::error::Error;
use crate::runtime::dispatch::Lane;
use crate::runtime::handle::{Handle, Kind};
use crate::runtime::reactor::Reactor;
use crate::runtime::sync::{Mutex, MutexGuard};
use crate::runtime::worker::Lease;
use crate::session::Outcome;
use crate::session::watches::WatchKind;
use crate::state::State;

/// Longest wait for the server to confirm a close, in ms: Apache's 3000 to send it and 1500 for the
/// answer.
const CLOSE_WAIT_MS: u64 = 4500;

/// The number of forks that led to this process: a parent's handle is unusable in the child.
static FORK_COUNT: AtomicU32 = AtomicU32::new(0);

extern "C" fn count_fork() {
    FORK_COUNT.fetch_add(1, Ordering::Relaxed);
}

/// The default watcher if the program gives none.
pub extern "C" fn nobody(_: *const ZHandle, _: c_int, _: c_int, _: *const c_char, _: *mut c_void) {}

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// What runs the I/O and the callbacks.
enum IoEngine {
    /// Threads of the library.
    Threads { lane: Arc<Lane>, _lease: Lease },
    /// The program's own loop.
    ExternalLoop(ExternalLoop),
}

struct ExternalLoop {
    reactor: Mutex<Reactor>,
    jobs: Mutex<VecDeque<Job>>,
    /// Whether callbacks are running further down on the stack.
    running: Arc<AtomicBool>,
    /// Whether the last turn produced callbacks, and whether it lost the connection.
    has_new_jobs: AtomicBool,
    lost_connection: AtomicBool,
    is_closed: AtomicBool,
}

/// `clientid_t`, at a stable address.
#[repr(C)]
#[derive(Default)]
struct AtomicClientId {
    id: AtomicI64,
    password: [AtomicU8; 16],
}

/// The core's side of a handle.
pub struct Port {
    zoo: Weak<Zoo>,
    lane: Option<Arc<Lane>>,
    running: Arc<AtomicBool>,
}

impl Kind for Port {
    type Done = Done;
    type Watcher = Watcher;

    fn deliver(&self, bytes: &[u8], outcomes: &mut Vec<Outcome<Done, Watcher>>) {
        if let Some(zoo) = self.zoo.upgrade() {
            zoo.deliver(bytes, outcomes);
        }
    }

    fn note(&self, reason: &str) {
        if let Some(zoo) = self.zoo.upgrade()
            && log::enabled(log::WARN)
        {
            zoo.say(log::WARN, line!(), "check_events", reason.to_owned());
        }
    }

    fn holds_back(&self) -> bool {
        match &self.lane {
            Some(lane) => lane.is_current(),
            None => self.running.load(Ordering::Relaxed),
        }
    }
}

/// `zhandle_t`.
pub struct Zoo {
    core: OnceLock<Arc<Handle<Port>>>,
    engine: IoEngine,
    chroot: Vec<u8>,
    id: AtomicClientId,
    watcher: Mutex<WatcherFn>,
    context: AtomicPtr<c_void>,
    log: Mutex<Option<LogFn>>,
    closing: AtomicBool,
    /// The caller that waits for the close to finish.
    close_waiter: Mutex<Option<Arc<Slot>>>,
    fork_count: u32,
}

impl Zoo {
    /// Makes a handle. The error is an errno.
    pub fn open(settings: &Settings<'_>) -> Result<Arc<Zoo>, c_int> {
        static AT_FORK: Once = Once::new();
        AT_FORK.call_once(|| {
            // SAFETY: the function is there as long as the process; it only adds to a number.
            unsafe { libc::pthread_atfork(None, None, Some(count_fork)) };
        });

        log::set_threaded(settings.threaded);
        let host = settings.host.unwrap_or(b"");
        open::say_hello(settings, host);
        let (servers, chroot) = paths::servers(host).ok_or(libc::EINVAL)?;
        let security = open::security(settings)?;
        let servers = open::look_up(servers)?;

        let (engine, shared) = IoEngine::new(settings.threaded)?;
        let zoo = Arc::new(Zoo {
            core: OnceLock::new(),
            engine,
            chroot,
            id: AtomicClientId::default(),
            watcher: Mutex::new(settings.watcher.unwrap_or(nobody)),
            context: AtomicPtr::new(settings.context),
            log: Mutex::new(settings.log),
            closing: AtomicBool::new(false),
            close_waiter: Mutex::new(None),
            fork_count: FORK_COUNT.load(Ordering::Relaxed),
        });

        let port = zoo.port();
        let core = Handle::prepare(shared, open::config(settings), servers, true, security, port);
        // Cannot fail: the cell is new.
        let _ = zoo.core.set(core.clone());
        core.begin();
        Ok(zoo)
    }

    fn port(self: &Arc<Zoo>) -> Port {
        let zoo = Arc::downgrade(self);
        match &self.engine {
            IoEngine::Threads { lane, .. } => {
                Port { zoo, lane: Some(lane.clone()), running: Arc::default() }
            }
            IoEngine::ExternalLoop(event_loop) => {
                Port { zoo, lane: None, running: event_loop.running.clone() }
            }
        }
    }

    /// The handle behind a pointer of the program; `None` for NULL.
    pub fn enter(pointer: *const Zoo) -> Option<Arc<Zoo>> {
        if pointer.is_null() {
            return None;
        }
        // SAFETY: the interface requires a pointer from `zookeeper_init` that is not closed; a
        // concurrent close drops only one of the two counts.
        unsafe { Arc::increment_strong_count(pointer) };
        // SAFETY: the count above is the one that is taken here.
        Some(unsafe { Arc::from_raw(pointer) })
    }

    /// Drops the program's reference.
    fn release(pointer: *const Zoo) {
        // SAFETY: the count is the one that `zookeeper_init` handed out, given back once: `closing`
        // lets only one close come here.
        drop(unsafe { Arc::from_raw(pointer) });
    }

    /// The core's handle.
    pub fn core(&self) -> &Arc<Handle<Port>> {
        self.core.get().expect("a handle has its core before anybody knows it")
    }

    /// The chroot, or nothing.
    pub fn chroot(&self) -> &[u8] {
        &self.chroot
    }

    /// Where the log of this handle goes.
    pub fn log(&self) -> Option<LogFn> {
        *locked(&self.log)
    }

    /// `zoo_set_log_callback`.
    pub fn set_log(&self, log: Option<LogFn>) {
        *locked(&self.log) = log;
    }

    /// The default watcher, with the current context.
    pub fn default_watcher(&self) -> Watcher {
        Watcher { function: *locked(&self.watcher), context: self.context() }
    }

    /// Replaces the default watcher; returns the old one.
    pub fn set_watcher(&self, watcher: WatcherFn) -> WatcherFn {
        std::mem::replace(&mut *locked(&self.watcher), watcher)
    }

    /// The context that is passed to watchers.
    pub fn context(&self) -> *mut c_void {
        self.context.load(Ordering::Acquire)
    }

    /// `zoo_set_context`.
    pub fn set_context(&self, context: *mut c_void) {
        self.context.store(context, Ordering::Release);
    }

    /// The state by Apache's numbers.
    pub fn state(&self) -> c_int {
        match self.core().with(|session| session.state()) {
            State::Closed => abi::state::DISCONNECTED,
            state => state as c_int,
        }
    }

    /// Whether this process is not the one that made the handle.
    pub fn is_foreign(&self) -> bool {
        self.fork_count != FORK_COUNT.load(Ordering::Relaxed)
    }

    /// Whether this thread runs a callback of the handle.
    pub fn in_callback(&self) -> bool {
        match &self.engine {
            IoEngine::Threads { lane, .. } => lane.is_current(),
            IoEngine::ExternalLoop(event_loop) => event_loop.running.load(Ordering::Relaxed),
        }
    }

    /// The session's id and password, at an address that is valid as long as the handle.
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

    /// Replaces the list of servers.
    pub fn set_servers(&self, text: &[u8]) -> c_int {
        if text.contains(&b'/') {
            return rc::BAD_ARGUMENTS;
        }
        let Some((servers, _)) = paths::servers(text) else { return rc::BAD_ARGUMENTS };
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

    /// Forgets watches of that kind (`ZooWatcherType`).
    pub fn forget(&self, unwatch: &Unwatch) {
        self.core().change(|_, session| {
            for kind in watch_kinds(unwatch.kind) {
                session.watches_mut().forget(kind, &unwatch.path, unwatch.watcher.as_ref());
            }
        });
    }

    /// Whether there is such a watch.
    pub fn has_watch(&self, unwatch: &Unwatch) -> bool {
        self.core().with(|session| {
            let watcher = unwatch.watcher.as_ref();
            watch_kinds(unwatch.kind)
                .any(|kind| session.watches().holds(kind, &unwatch.path, watcher))
        })
    }

    /// Writes a line of the log.
    pub fn say(&self, level: c_int, line: u32, function: &'static str, text: String) {
        log::write_all(self.log(), vec![Line { level, line, function, text }]);
    }

    /// Delivers outcomes: wakes blocking callers at once, and queues callbacks.
    fn deliver(self: &Arc<Zoo>, bytes: &[u8], outcomes: &mut Vec<Outcome<Done, Watcher>>) {
        let mut jobs = Vec::new();
        let mut closed = false;
        for outcome in outcomes.drain(..) {
            match outcome {
                Outcome::Reply { done, code, body, .. } => {
                    jobs.extend(self.complete_request(done, code.0, &bytes[body]));
                }
                Outcome::Failed { done, error } => {
                    jobs.extend(self.complete_request(done, error.code().0, &[]));
                }
                Outcome::Event { watchers, kind, state, path, .. } => {
                    let path = paths::strip(&self.chroot, path.as_bytes());
                    let path = CString::new(path).unwrap_or_default();
                    jobs.push(Job::Event { kind, state, path, watchers });
                }
                Outcome::State { state, watchers } => {
                    jobs.extend(self.session_event(state, watchers));
                }
                Outcome::Closed { .. } => closed = true,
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

    fn complete_request(&self, done: Done, rc: c_int, body: &[u8]) -> Option<Job> {
        if rc == rc::OK
            && let Some(unwatch) = done.unwatch
        {
            self.forget(&unwatch);
        }
        match done.completion {
            Completion::Sync(slot) => {
                slot.set(rc, body);
                None
            }
            Completion::Call(call) => Some(Job::Done { call, rc, body: body.to_vec() }),
        }
    }

    fn session_event(&self, state: State, mut watchers: Vec<Watcher>) -> Option<Job> {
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
        Some(Job::Event {
            kind: abi::SESSION_EVENT,
            state: state as c_int,
            path: CString::default(),
            watchers,
        })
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
        self.say(level, line!(), "check_events", text);
    }

    /// Queues a completion that needs no reply from the server.
    pub fn call_later(self: &Arc<Zoo>, shape: Shape, data: *const c_void) {
        let job = Job::Done { call: Call { shape, data }, rc: rc::OK, body: Vec::new() };
        match &self.engine {
            IoEngine::Threads { lane, .. } => {
                let zoo = self.clone();
                lane.push(Box::new(move || zoo.run_jobs(vec![job])));
            }
            IoEngine::ExternalLoop(event_loop) => {
                locked(&event_loop.jobs).push_back(job);
                // The next round comes at once.
                self.core().change(|_, _| ());
            }
        }
    }

    /// Calls the program.
    fn run_jobs(&self, jobs: Vec<Job>) {
        for job in jobs {
            completion::deliver(std::ptr::from_ref(self).cast(), &self.chroot, job);
        }
        self.core().flush();
    }

    /// The last job of a handle with threads.
    fn finish_close(self: Arc<Zoo>) {
        let waiting = locked(&self.close_waiter).take();
        match waiting {
            Some(slot) => {
                drop(self);
                slot.set(rc::OK, &[]);
            }
            // Closed in a callback: no caller waits, so drop the program's reference here.
            None => Zoo::release(Arc::as_ptr(&self)),
        }
    }

    /// `zookeeper_close`.
    pub fn close(pointer: *const Zoo) -> c_int {
        let Some(zoo) = Zoo::enter(pointer) else { return rc::BAD_ARGUMENTS };
        if zoo.closing.swap(true, Ordering::AcqRel) {
            return rc::INVALID_STATE;
        }
        if zoo.is_foreign() {
            zoo.core().disown();
            Zoo::release(pointer);
            return rc::OK;
        }

        if log::enabled(log::DEBUG) {
            let id = zoo.core().with(|session| session.identity().id);
            zoo.say(log::DEBUG, line!(), "zookeeper_close", format!("Closing session {id:#x}"));
        }
        match &zoo.engine {
            IoEngine::Threads { .. } if zoo.in_callback() => zoo.end_session(),
            IoEngine::Threads { .. } => {
                let slot = Arc::new(Slot::default());
                *locked(&zoo.close_waiter) = Some(slot.clone());
                zoo.end_session();
                drop(zoo);
                slot.wait();
                Zoo::release(pointer);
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
            // Cannot fail: only one close gets here.
            let _ = session.close(now_ms, CLOSE_WAIT_MS, None);
        });
    }

    /// Ends a handle without threads; pending callbacks are called first.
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
        Zoo::release(self);
    }

    /// Runs the pending callbacks, in the program's loop.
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

    /// Runs one round of a handle without threads. Returns its descriptor, the ms until the next
    /// round, and the result code; `None` for a handle with threads.
    pub fn turn(&self) -> Option<(c_int, u64, c_int)> {
        let IoEngine::ExternalLoop(event_loop) = &self.engine else { return None };
        event_loop.has_new_jobs.store(false, Ordering::Relaxed);
        event_loop.lost_connection.store(false, Ordering::Relaxed);

        let mut reactor = locked(&event_loop.reactor);
        let failed = reactor.turn(0).is_err();
        drop(reactor);
        self.run_queued_jobs(event_loop);
        if self.closing.load(Ordering::Acquire) && !event_loop.is_closed.load(Ordering::Relaxed) {
            // A callback has closed the handle, so this call is its last user.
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

impl IoEngine {
    fn new(threaded: bool) -> Result<(IoEngine, Arc<crate::runtime::reactor::Shared>), c_int> {
        if threaded {
            let lease = Lease::take().map_err(|error| match error {
                Error::Io { errno, .. } if errno != 0 => errno,
                _ => libc::EAGAIN,
            })?;
            let lane = lease.dispatch.lane();
            let shared = lease.shared.clone();
            return Ok((IoEngine::Threads { lane, _lease: lease }, shared));
        }

        let reactor =
            Reactor::new().map_err(|error| error.raw_os_error().unwrap_or(libc::EMFILE))?;
        let shared = reactor.shared();
        let event_loop = ExternalLoop {
            reactor: Mutex::new(reactor),
            jobs: Mutex::default(),
            running: Arc::default(),
            has_new_jobs: AtomicBool::new(false),
            lost_connection: AtomicBool::new(false),
            is_closed: AtomicBool::new(false),
        };
        Ok((IoEngine::ExternalLoop(event_loop), shared))
    }
}

fn watch_kinds(kind: c_int) -> impl Iterator<Item = WatchKind> {
    const CHILD: c_int = 1;
    const DATA: c_int = 2;
    let kinds = [(DATA, WatchKind::Data), (DATA, WatchKind::Exist), (CHILD, WatchKind::Children)];
    kinds.into_iter().filter(move |(bit, _)| kind & bit != 0).map(|(_, kind)| kind)
}
