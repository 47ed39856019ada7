//! Connects a client's [`RecipeEngine`] to its session and to the application's threads.
//!
//! The engine gets its replies on the reactor's thread, so a slow callback never delays a lock.
//! The mutexes are locked in this order: the coordinator, then the session or a recipe's status.
//! No application code runs while one of them is locked.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::task::Waker;

use super::delivery::{ClientKind, ReplyHandler, ReplyWaiter};
use super::settings::WatcherRole;
use super::{Client, Watcher};
use crate::coordination::{RecipeCommand, RecipeEngine, RecipeId, RecipeStatus};
use crate::error::Result;
use crate::runtime::handle::Handle;
use crate::runtime::listener::ListenerSlot;
use crate::runtime::states::StateSubscribers;
use crate::runtime::sync::{Condvar, Mutex, locked};
use crate::runtime::tasks::wake_task;
use crate::session::{Session, SessionOutcome};

pub(crate) type ClientEngine = RecipeEngine<ReplyHandler, Watcher>;
pub(crate) type ClientSession = Session<ReplyHandler, Watcher>;

/// The contenders and registrations of one client.
pub(super) struct Coordinator {
    /// The completion that marks the engine's requests. No thread waits on it.
    reply_marker: Arc<ReplyWaiter>,
    /// The watcher that marks the engine's events.
    event_marker: Watcher,
    state: Mutex<CoordinatorState>,
}

struct CoordinatorState {
    engine: ClientEngine,
    recipes: BTreeMap<RecipeId, Arc<PublishedStatus>>,
    /// The recipes whose listeners are called in the reactor's next turn.
    unreported: BTreeSet<RecipeId>,
    /// Keeps the session open until the last recipe has deleted its znode.
    client: Option<Client>,
}

/// A recipe's status as the application sees it.
pub(super) struct PublishedStatus {
    pub(super) status: Mutex<RecipeStatus>,
    pub(super) changed: Condvar,
    pub(super) listener: ListenerSlot<RecipeStatus>,
    /// Lock this only while `status` is locked, so that a new stream misses no change.
    pub(super) subscribers: Mutex<StateSubscribers<RecipeStatus>>,
}

impl Coordinator {
    pub(super) fn new(client: &Client) -> Coordinator {
        let reply_marker = Arc::new(ReplyWaiter::default());
        let event_marker = Watcher::with_role(WatcherRole::Recipe, |_| ());
        let marker = reply_marker.clone();
        let engine = RecipeEngine::new(
            move || ReplyHandler::Wait(marker.clone()),
            event_marker.clone(),
            client.default_acl().to_vec(),
            client.chroot(),
        );
        let state = CoordinatorState {
            engine,
            recipes: BTreeMap::new(),
            unreported: BTreeSet::new(),
            client: None,
        };
        Coordinator { reply_marker, event_marker, state: Mutex::new(state) }
    }

    /// Starts the recipe that `add` adds to the engine.
    pub(super) fn open(
        &self,
        client: &Client,
        add: impl FnOnce(&mut ClientEngine, &ClientSession) -> Result<RecipeId>,
    ) -> Result<(RecipeId, Arc<PublishedStatus>)> {
        self.call(client, |state, _, session| {
            let id = add(&mut state.engine, session)?;
            let published = Arc::new(PublishedStatus {
                status: Mutex::new(RecipeStatus::Joining),
                changed: Condvar::new(),
                listener: ListenerSlot::new(None),
                subscribers: Mutex::new(StateSubscribers::new()),
            });
            state.recipes.insert(id, published.clone());
            // A client without threads cannot finish any cleanup after its driver is dropped.
            if client.handle().kind.lane.is_some() {
                state.client = Some(client.clone());
            }
            Ok((id, published))
        })
    }

    pub(super) fn command(
        &self,
        client: &Client,
        id: RecipeId,
        command: RecipeCommand,
    ) -> Result<()> {
        self.call(client, |state, now_ms, session| {
            state.engine.command(now_ms, session, id, command)
        })
    }

    /// Arranges for a recipe's listener to get the current status.
    pub(super) fn report_later(&self, client: &Client, id: RecipeId) {
        self.call(client, |state, _, _| state.unreported.insert(id));
    }

    /// Makes a change for the application. Only the reactor starts timers and calls listeners.
    fn call<R>(
        &self,
        client: &Client,
        change: impl FnOnce(&mut CoordinatorState, u64, &mut ClientSession) -> R,
    ) -> R {
        let handle = client.handle();
        let result = self.advance(handle, change);
        handle.flush();
        let state = locked(&self.state);
        let has_output = handle.with(|session| !session.output().is_empty());
        if has_output || !state.unreported.is_empty() || state.engine.deadline_ms() != u64::MAX {
            handle.change(|_, _| ());
        }
        result
    }

    /// Passes the engine's replies and events to the engine, and removes them from `outcomes`.
    pub(super) fn take_outcomes(
        &self,
        handle: &Handle<ClientKind>,
        bytes: &[u8],
        outcomes: &mut Vec<SessionOutcome<ReplyHandler, Watcher>>,
    ) {
        self.advance(handle, |state, _, session| {
            outcomes.retain_mut(|outcome| match outcome {
                SessionOutcome::Reply { done, code, body, .. } if self.is_marked(done) => {
                    state.engine.on_reply(session, Some((*code, &bytes[body.clone()])));
                    false
                }
                SessionOutcome::Failed { done, .. } if self.is_marked(done) => {
                    state.engine.on_reply(session, None);
                    false
                }
                SessionOutcome::Event { watchers, kind, path, .. }
                    if watchers.contains(&self.event_marker) =>
                {
                    state.engine.on_event(session, *kind, path);
                    watchers.len() > 1
                }
                _ => true,
            });
        });
        self.report(handle);
    }

    fn is_marked(&self, done: &ReplyHandler) -> bool {
        matches!(done, ReplyHandler::Wait(waiter) if Arc::ptr_eq(waiter, &self.reply_marker))
    }

    /// Runs the engine's timers at the end of a reactor turn, and returns its next deadline.
    pub(super) fn on_turn(&self, handle: &Handle<ClientKind>) -> u64 {
        self.advance(handle, |_, _, _| ());
        handle.flush();
        self.report(handle);
        locked(&self.state).engine.deadline_ms()
    }

    /// Makes a change, submits the resulting requests and publishes the new statuses.
    fn advance<R>(
        &self,
        handle: &Handle<ClientKind>,
        change: impl FnOnce(&mut CoordinatorState, u64, &mut ClientSession) -> R,
    ) -> R {
        let mut state = locked(&self.state);
        let (result, changes) = handle.change_without_turn(|now_ms, session| {
            let result = change(&mut state, now_ms, session);
            (result, state.engine.advance(now_ms, session))
        });
        let mut wakers = Vec::new();
        for (id, status) in changes {
            wakers.extend(state.publish(id, status));
        }
        let client = if state.recipes.is_empty() { state.client.take() } else { None };
        drop(state);
        drop(client);
        for waker in wakers {
            wake_task(waker);
        }
        result
    }

    fn report(&self, handle: &Handle<ClientKind>) {
        let mut state = locked(&self.state);
        let ids = std::mem::take(&mut state.unreported);
        let recipes: Vec<_> = ids.iter().filter_map(|id| state.recipes.get(id)).cloned().collect();
        drop(state);
        for published in recipes {
            handle.kind.queue_callback(move || {
                // The status is read this late so that a lock is not reported after it was lost.
                let status = locked(&published.status).clone();
                published.listener.notify(&status);
            });
        }
    }
}

impl CoordinatorState {
    /// Stores a status, and returns the wakers of the tasks that await it.
    fn publish(&mut self, id: RecipeId, status: RecipeStatus) -> Vec<Waker> {
        let published = &self.recipes[&id];
        let has_finished = matches!(status, RecipeStatus::Closed(_));
        let wakers = published.replace(status);
        if has_finished {
            self.recipes.remove(&id);
        } else if published.listener.is_set() {
            self.unreported.insert(id);
        }
        wakers
    }
}

impl PublishedStatus {
    fn replace(&self, status: RecipeStatus) -> Vec<Waker> {
        let mut current = locked(&self.status);
        let mut subscribers = locked(&self.subscribers);
        subscribers.publish(&status);
        if status.is_closed() {
            subscribers.end();
        }
        let wakers = subscribers.take_wakers();
        *current = status;
        drop(subscribers);
        drop(current);
        self.changed.notify_all();
        wakers
    }
}
