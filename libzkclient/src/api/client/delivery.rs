//! Delivers replies and events to users of the Rust API.
//!
//! The reactor thread wakes blocked callers directly. Everything else is delivered through
//! callbacks, which run in order of arrival on the handle's callback queue (its lane).

use std::collections::HashSet;
use std::sync::{Arc, OnceLock, Weak};
use std::time::Instant;

use zk_wire::{Code, Zxid};

use super::Coordinator;
use super::settings::{Watcher, WatcherRole};
use crate::api::call::strip;
use crate::error::{Error, Result};
use crate::runtime::dispatch::{self, CallbackLane};
use crate::runtime::handle::{ApiFrontend, Handle};
use crate::runtime::sync::{Condvar, Mutex, MutexGuard, locked};
use crate::runtime::worker::WorkerLease;
use crate::session::SessionOutcome;
use crate::state::{State, WatchEvent};

/// Returns the body of a reply, or the server's error.
pub(super) fn reply_body(code: Code, body: &[u8]) -> Result<&[u8]> {
    if code == Code::OK { Ok(body) } else { Err(Error::Server(code)) }
}

/// A callback that receives the encoded body of a successful reply, or the error.
pub(super) type ReplyCallback = Box<dyn FnOnce(Result<&[u8]>) + Send>;

/// The receiver of a reply.
pub enum ReplyHandler {
    /// A thread that is blocked until the reply arrives.
    Wait(Arc<ReplyWaiter>),
    /// A callback that is invoked with the reply.
    Then(ReplyCallback),
}

/// The zxid, result code and body of a reply, copied for a blocked thread.
pub(super) type OwnedReply = Result<(Zxid, Code, Vec<u8>)>;

/// The slot on which a thread waits for its reply.
#[derive(Default)]
pub struct ReplyWaiter {
    answer: Mutex<Option<OwnedReply>>,
    answered: Condvar,
}

impl ReplyWaiter {
    fn set(&self, answer: OwnedReply) {
        *locked(&self.answer) = Some(answer);
        self.answered.notify_one();
    }

    pub(super) fn take(&self, deadline: Option<Instant>) -> Option<OwnedReply> {
        let mut answer = locked(&self.answer);
        loop {
            if let Some(answer) = answer.take() {
                return Some(answer);
            }
            answer = wait(&self.answered, answer, deadline)?;
        }
    }
}

/// Waits on a condition variable. Returns `None` if the deadline has already passed.
pub(crate) fn wait<'a, T>(
    condition: &Condvar,
    guard: MutexGuard<'a, T>,
    deadline: Option<Instant>,
) -> Option<MutexGuard<'a, T>> {
    const NOT_POISONED: &str = "the client lock should not be poisoned";
    match deadline {
        None => Some(condition.wait(guard).expect(NOT_POISONED)),
        Some(deadline) => {
            let remaining = deadline.checked_duration_since(Instant::now())?;
            Some(condition.wait_timeout(guard, remaining).expect(NOT_POISONED).0)
        }
    }
}

/// The state of a handle that is specific to the Rust API.
pub struct ClientKind {
    pub(super) chroot: String,
    pub(super) watcher: Option<Watcher>,
    /// Internal watchers of the session state. Unlike other watchers, they also receive `Closed`.
    pub(super) observers: Mutex<HashSet<Watcher>>,
    /// The observers that are also notified when the client leaves its server for another one.
    pub(super) move_observers: Mutex<HashSet<Watcher>>,
    /// The contenders and registrations, once the first one is opened.
    pub(super) coordinator: OnceLock<Box<Coordinator>>,
    /// Whether an expired session is replaced.
    pub(super) recreates: bool,
    /// The queue for callbacks. If this is `None`, callbacks run on the reactor's thread.
    pub(super) lane: Option<Arc<CallbackLane>>,
    pub(super) lease: Mutex<Option<WorkerLease>>,
    pub(super) state: Mutex<State>,
    pub(super) state_changed: Condvar,
    pub(super) handle: OnceLock<Weak<Handle<ClientKind>>>,
}

impl ClientKind {
    fn deliver_one(&self, bytes: &[u8], outcome: SessionOutcome<ReplyHandler, Watcher>) {
        match outcome {
            SessionOutcome::State { state, .. } => self.notify_observers(state),
            SessionOutcome::Closed { .. } => self.notify_observers(State::Closed),
            _ => {}
        }

        match outcome {
            SessionOutcome::Reply { done: ReplyHandler::Then(then), code, body, .. } => {
                then(reply_body(code, &bytes[body]));
            }
            SessionOutcome::Failed { done: ReplyHandler::Then(then), error } => then(Err(error)),
            SessionOutcome::Event { watchers, kind, path, zxid, .. } => {
                let path = strip(&self.chroot, path);
                let event = WatchEvent::Node { kind, path, zxid };
                for watcher in &watchers {
                    (watcher.0)(&event);
                }
            }
            SessionOutcome::State { state, watchers } => {
                let event = WatchEvent::Session(state);
                for watcher in &watchers {
                    (watcher.0)(&event);
                }
                if let Some(default) = &self.watcher
                    && !watchers.contains(default)
                {
                    (default.0)(&event);
                }
            }
            SessionOutcome::Closed { done: Some(ReplyHandler::Then(then)) } => {
                then(Ok(&[]));
                self.release_lease();
            }
            SessionOutcome::Closed { done: None } => self.release_lease(),
            // A blocked caller releases the lease itself, so that it can join the library's
            // threads.
            SessionOutcome::Closed { done: Some(ReplyHandler::Wait(wait)) } => {
                wait.set(Ok((Zxid::ZERO, Code::OK, Vec::new())));
            }
            SessionOutcome::Reply { done: ReplyHandler::Wait(wait), zxid, code, body } => {
                wait.set(Ok((zxid, code, bytes[body].to_vec())));
            }
            SessionOutcome::Failed { done: ReplyHandler::Wait(wait), error } => {
                wait.set(Err(error))
            }
        }
    }

    /// Calls the watchers that do not run as callbacks, and removes them from `outcome`.
    fn run_immediate_watchers(&self, outcome: &mut SessionOutcome<ReplyHandler, Watcher>) {
        let is_immediate = |watcher: &Watcher| watcher.1 == WatcherRole::Immediate;
        let (watchers, event) = match outcome {
            SessionOutcome::State { watchers, state } => (watchers, WatchEvent::Session(*state)),
            SessionOutcome::Event { watchers, kind, path, zxid, .. }
                if watchers.iter().any(is_immediate) =>
            {
                let path = strip(&self.chroot, path.clone());
                (watchers, WatchEvent::Node { kind: *kind, path, zxid: *zxid })
            }
            _ => return,
        };
        for watcher in watchers.extract_if(.., |watcher| is_immediate(watcher)) {
            (watcher.0)(&event);
        }
    }

    fn notify_observers(&self, state: State) {
        // An observer may remove itself, so the lock is not held while it runs.
        let observers: Vec<Watcher> = locked(&self.observers).iter().cloned().collect();
        for observer in &observers {
            (observer.0)(&WatchEvent::Session(state));
        }
    }

    /// Runs `callback` after the callbacks of this client that are already queued.
    pub(crate) fn queue_callback(&self, callback: impl FnOnce() + Send + 'static) {
        let Some(lane) = &self.lane else {
            dispatch::inline(callback);
            return;
        };
        let Some(handle) = self.handle.get().and_then(Weak::upgrade) else { return };
        lane.push(Box::new(move || {
            callback();
            handle.flush();
        }));
    }

    pub(super) fn release_lease(&self) {
        let lease = locked(&self.lease).take();
        drop(lease);
    }

    fn set_state(&self, state: State) {
        *locked(&self.state) = state;
        self.state_changed.notify_all();
    }
}

impl ApiFrontend for ClientKind {
    type Done = ReplyHandler;
    type Watcher = Watcher;

    fn deliver(&self, bytes: &[u8], outcomes: &mut Vec<SessionOutcome<ReplyHandler, Watcher>>) {
        // The recipes come first, so that their listeners learn of a close before it completes.
        if let Some(coordinator) = self.coordinator.get()
            && let Some(handle) = self.handle.get().and_then(Weak::upgrade)
        {
            coordinator.take_outcomes(&handle, bytes, outcomes);
        }

        let mut batch = Vec::new();
        let mut has_replies = false;
        for mut outcome in outcomes.drain(..) {
            self.run_immediate_watchers(&mut outcome);
            match outcome {
                SessionOutcome::Event { ref watchers, .. } if watchers.is_empty() => {}
                // Blocked callers are woken directly, without going through the lane.
                SessionOutcome::Reply { done: ReplyHandler::Wait(_), .. }
                | SessionOutcome::Failed { done: ReplyHandler::Wait(_), .. } => {
                    self.deliver_one(bytes, outcome)
                }
                SessionOutcome::State { state, ref watchers } => {
                    self.set_state(state);
                    let is_observed = !locked(&self.observers).is_empty();
                    if !watchers.is_empty() || self.watcher.is_some() || is_observed {
                        batch.push(outcome);
                    }
                }
                SessionOutcome::Closed { ref done } => {
                    self.set_state(State::Closed);
                    let has_waiter = matches!(done, Some(ReplyHandler::Wait(_)));
                    let is_idle = self.lane.as_ref().is_none_or(|lane| lane.is_idle());
                    // Observers call the program's listeners, which must run on the lane.
                    let is_observed = !locked(&self.observers).is_empty();
                    if has_waiter && is_idle && batch.is_empty() && !is_observed {
                        self.deliver_one(bytes, outcome);
                    } else {
                        batch.push(outcome);
                    }
                }
                outcome => {
                    has_replies |= matches!(outcome, SessionOutcome::Reply { .. });
                    batch.push(outcome);
                }
            }
        }
        if batch.is_empty() {
            return;
        }

        let Some(lane) = &self.lane else {
            dispatch::inline(|| {
                for outcome in batch {
                    self.deliver_one(bytes, outcome);
                }
            });
            return;
        };
        let bytes = if has_replies { bytes.to_vec() } else { Vec::new() };
        // The upgrade succeeds because the reactor keeps the handle alive during delivery.
        let Some(handle) = self.handle.get().and_then(Weak::upgrade) else { return };
        lane.push(Box::new(move || {
            for outcome in batch {
                handle.kind.deliver_one(&bytes, outcome);
            }
            handle.flush();
        }));
    }

    fn on_hang_up(&self) {
        // Unless the client is switching servers, `deliver` has already reported a new state.
        let is_move = locked(&self.state).is_connected();
        let observers: Vec<Watcher> = locked(&self.move_observers).iter().cloned().collect();
        if is_move && !observers.is_empty() {
            let event = WatchEvent::Session(State::Connecting);
            self.queue_callback(move || {
                for observer in &observers {
                    (observer.0)(&event);
                }
            });
        }
    }

    fn on_turn(&self, handle: &Handle<ClientKind>) -> u64 {
        self.coordinator.get().map_or(u64::MAX, |coordinator| coordinator.on_turn(handle))
    }

    fn holds_back(&self) -> bool {
        self.lane.as_ref().is_some_and(|lane| lane.is_current())
    }
}
