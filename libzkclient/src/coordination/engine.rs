//! Runs all contenders and registrations of one session.
//!
//! Every method first compares the session with its previous state, and requests are submitted
//! only while it is connected to a writable server. A request that was meant for one session is
//! therefore never sent in the next, and a read-only server never grants a lock.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::hash::Hash;
use std::sync::Arc;

use zk_wire::watch::event;
use zk_wire::{Acl, Code};

use super::backoff::Backoff;
use super::contender::ContenderMachine;
use super::lock_queue::LockKind;
use super::machine::{RecipeCommand, RecipeId, RecipeMachine, RecipeStatus};
use super::registration::RegistrationMachine;
use super::request::{
    Operation, RecipeReply, RecipeRequest, WatchKey, WatchType, is_missing, is_temporary,
};
use super::watches::{WatchUsers, is_watched};
use crate::error::{Error, Result};
use crate::session::{QueueLimitPolicy, RequestOptions, Session, Ticket};
use crate::state::State;

/// The maximum number of requests in flight, not counting the deletes of closed recipes. Further
/// recipes wait for their turn. The session's queue limits do not apply, because no caller could
/// retry these requests.
const IN_FLIGHT_MAX: usize = 128;

/// The contenders and registrations of a session.
///
/// Pass the session's replies and events to the engine in order. After any call, and whenever the
/// session's state may have changed, call [`RecipeEngine::advance`].
pub struct RecipeEngine<T, W> {
    /// Creates a completion by which the caller recognizes the engine's replies.
    completion: Box<dyn Fn() -> T + Send>,
    /// The watcher by which the caller recognizes the engine's events.
    watcher: W,
    acl: Vec<Acl>,
    chroot_length: usize,
    recipes: BTreeMap<RecipeId, Box<Recipe>>,
    next_id: u64,
    /// The recipes that may need a request, in the order in which they get their turn.
    ready: VecDeque<RecipeId>,
    /// The recipes that are backing off, each with the time of its next attempt.
    delayed: BTreeSet<(u64, RecipeId)>,
    in_flight: VecDeque<SentRequest>,
    watch_users: WatchUsers,
    /// The session that owns the recipes' znodes, from its first writable connection to its end.
    session_id: Option<i64>,
    /// The number of the current connection, if its server is writable.
    connection: Option<u64>,
    has_ended: bool,
    /// The number of recipes whose status is `Held`.
    holder_count: usize,
    changes: Vec<(RecipeId, RecipeStatus)>,
}

struct Recipe {
    machine: Box<dyn RecipeMachine>,
    /// The status that was last added to `changes`.
    status: Option<RecipeStatus>,
    /// The request whose reply the machine gets. Replies to its earlier requests are ignored.
    awaited: Option<Ticket>,
    /// Whether the recipe is in the `ready` queue.
    is_ready: bool,
    watches: Vec<WatchKey>,
    backoff: Backoff,
    /// Whether the next request follows one that was lost or refused for a temporary reason.
    is_retry: bool,
    /// Whether the server refused the latest request for lack of disk space or memory.
    waits_for_space: bool,
    is_closed: bool,
    /// The result that a close reports.
    cleanup: Result<()>,
}

struct SentRequest {
    request: RecipeRequest,
    ticket: Ticket,
    sender: Option<RecipeId>,
    connection: Option<u64>,
}

impl<T, W: Clone + Eq + Hash> RecipeEngine<T, W> {
    /// Creates an engine whose znodes get `acl`. It never creates `chroot` or its ancestors.
    pub fn new(
        completion: impl Fn() -> T + Send + 'static,
        watcher: W,
        acl: Vec<Acl>,
        chroot: &str,
    ) -> RecipeEngine<T, W> {
        RecipeEngine {
            completion: Box::new(completion),
            watcher,
            acl,
            chroot_length: chroot.len(),
            recipes: BTreeMap::new(),
            next_id: 0,
            ready: VecDeque::new(),
            delayed: BTreeSet::new(),
            in_flight: VecDeque::new(),
            watch_users: WatchUsers::default(),
            session_id: None,
            connection: None,
            has_ended: false,
            holder_count: 0,
            changes: Vec::new(),
        }
    }

    /// Adds a contender for the lock at `path`.
    ///
    /// # Errors
    ///
    /// Fails if the session has ended, or if a semaphore has no permits.
    pub fn contend(
        &mut self,
        session: &Session<T, W>,
        path: &str,
        kind: LockKind,
        data: &[u8],
        random_id: u128,
    ) -> Result<RecipeId> {
        kind.check()?;
        let machine = ContenderMachine::new(path, self.chroot_length, kind, data, random_id);
        self.add(session, Box::new(machine))
    }

    /// Adds a registration.
    ///
    /// # Errors
    ///
    /// Fails if the session has ended.
    pub fn register(
        &mut self,
        session: &Session<T, W>,
        path: &str,
        data: &[u8],
    ) -> Result<RecipeId> {
        self.add(session, Box::new(RegistrationMachine::new(path, self.chroot_length, data)))
    }

    fn add(
        &mut self,
        session: &Session<T, W>,
        machine: Box<dyn RecipeMachine>,
    ) -> Result<RecipeId> {
        self.observe(session);
        session.usable()?;
        let id = RecipeId(self.next_id);
        self.next_id += 1;
        let recipe = Recipe {
            machine,
            status: None,
            awaited: None,
            is_ready: false,
            watches: Vec::new(),
            backoff: Backoff::default(),
            is_retry: false,
            waits_for_space: false,
            is_closed: false,
            cleanup: Ok(()),
        };
        self.recipes.insert(id, Box::new(recipe));
        self.update(id, |_| ());
        Ok(id)
    }

    /// Passes a command to a recipe, unless the recipe is closed.
    ///
    /// # Errors
    ///
    /// Fails if the session has ended, but a close still takes effect.
    pub fn command(
        &mut self,
        now_ms: u64,
        session: &mut Session<T, W>,
        id: RecipeId,
        command: RecipeCommand,
    ) -> Result<()> {
        self.observe(session);
        if self.recipes.get(&id).is_none_or(|recipe| recipe.is_closed) {
            return Ok(());
        }
        if matches!(command, RecipeCommand::Close) {
            self.close(now_ms, session, id);
        } else if !self.has_ended {
            self.update(id, |recipe| recipe.machine.on_command(command));
        }
        session.usable()
    }

    /// Closes a recipe. Its delete is submitted at once, so that it precedes the application's next
    /// request and the exit of the process.
    fn close(&mut self, now_ms: u64, session: &mut Session<T, W>, id: RecipeId) {
        let was_deleting = self.next_delete(id).is_some();
        self.update(id, |recipe| {
            recipe.is_closed = true;
            recipe.waits_for_space = false;
            recipe.machine.on_command(RecipeCommand::Close);
        });
        if let Some(delete) = self.next_delete(id)
            && !was_deleting
            && self.connection.is_some()
        {
            self.submit(now_ms, session, Some(id), delete);
        }
    }

    fn next_delete(&self, id: RecipeId) -> Option<RecipeRequest> {
        let request = self.recipes.get(&id)?.machine.next_request();
        request.filter(|request| request.operation == Operation::Delete)
    }

    /// Handles the code and body of the reply to the engine's oldest request, or `None` if that
    /// request failed without a reply.
    pub fn on_reply(&mut self, session: &mut Session<T, W>, reply: Option<(Code, &[u8])>) {
        self.observe(session);
        let sent = self.in_flight.pop_front().expect("each completion belongs to a request");
        let Some(id) = sent.sender else { return };
        let request = &sent.request;
        // A reply describes the past if its connection has ended in the meantime.
        let result = match reply {
            Some(_) if sent.connection != self.connection => None,
            Some((Code::OK, body)) => Some(request.decode_reply(body)),
            Some((code, _)) if !is_temporary(code) => Some(Err(Error::Server(code))),
            _ => None,
        };

        if let Some(watch) = request.watch() {
            if let (Some(Ok(_)), Some(recipe)) = (&result, self.recipes.get_mut(&id)) {
                if self.watch_users.add(watch.clone(), id) {
                    recipe.watches.push(watch);
                }
            } else {
                self.watch_users.release_if_unused(watch);
            }
        }

        self.update(id, |recipe| {
            if recipe.awaited == Some(sent.ticket) {
                recipe.on_result(session, request, result);
            }
        });
    }

    /// Handles an event for the engine's watcher. `kind` is the protocol's event type.
    pub fn on_event(&mut self, session: &Session<T, W>, kind: i32, path: &str) {
        self.observe(session);
        let fired: &[WatchType] = match kind {
            event::DELETED => &[WatchType::Data, WatchType::Children],
            event::CHILDREN_CHANGED => &[WatchType::Children],
            _ => &[WatchType::Data],
        };
        let path: Arc<str> = path.into();
        for watch_type in fired {
            let watch = (path.clone(), *watch_type);
            for id in self.watch_users.take_users(&watch) {
                self.update(id, |recipe| {
                    recipe.watches.retain(|other| *other != watch);
                    recipe.machine.on_event(&path, kind == event::DELETED);
                });
            }
        }
    }

    /// Submits the requests that are due, and returns the status changes since the previous call.
    pub fn advance(
        &mut self,
        now_ms: u64,
        session: &mut Session<T, W>,
    ) -> Vec<(RecipeId, RecipeStatus)> {
        self.observe(session);
        while self.deadline_ms() <= now_ms
            && let Some((_, id)) = self.delayed.pop_first()
        {
            self.update(id, |_| ());
        }
        while self.in_flight.len() < IN_FLIGHT_MAX {
            if let Some(watch) = self.watch_users.take_unused() {
                self.remove_watch(now_ms, session, watch);
            } else if self.connection.is_some()
                && let Some(id) = self.ready.pop_front()
            {
                self.continue_recipe(now_ms, session, id);
            } else {
                break;
            }
        }
        session.set_holds_lock(self.holder_count > 0);
        std::mem::take(&mut self.changes)
    }

    /// Returns the time by which `advance` must be called, or `u64::MAX` if there is no timer.
    pub fn deadline_ms(&self) -> u64 {
        self.delayed.first().map_or(u64::MAX, |(due_ms, _)| *due_ms)
    }

    fn continue_recipe(&mut self, now_ms: u64, session: &mut Session<T, W>, id: RecipeId) {
        let Some(recipe) = self.recipes.get_mut(&id) else { return };
        recipe.is_ready = false;
        if recipe.awaited.is_some() {
            return;
        }
        let Some(request) = recipe.machine.next_request() else { return };
        if request.needs_backoff() || recipe.is_retry {
            let due_ms = recipe.backoff.due_ms();
            if now_ms < due_ms {
                self.delayed.insert((due_ms, id));
                return;
            }
            recipe.backoff.on_attempt(now_ms);
        }
        self.submit(now_ms, session, Some(id), request);
    }

    fn remove_watch(&mut self, now_ms: u64, session: &mut Session<T, W>, watch: WatchKey) {
        // The reply to such a request either adds a user or releases the watch again.
        if self.in_flight.iter().any(|sent| sent.request.watch().as_ref() == Some(&watch)) {
            return;
        }
        let (path, watch_type) = watch;
        let was_set = session.watches_mut().forget(watch_type.table(), &path, Some(&self.watcher));
        // The server discards the watches of a connection that has ended.
        if was_set && self.connection.is_some() && !is_watched(session, &path) {
            self.submit(now_ms, session, None, Operation::RemoveWatch(watch_type).on(path));
        }
    }

    fn submit(
        &mut self,
        now_ms: u64,
        session: &mut Session<T, W>,
        sender: Option<RecipeId>,
        request: RecipeRequest,
    ) {
        let watch = request.watch().map(|(path, watch_type)| {
            Box::new((watch_type.wish(), path.to_string(), self.watcher.clone()))
        });
        let ticket = session
            .submit_with(
                now_ms,
                request.op(),
                |out| request.encode(out, &self.acl),
                RequestOptions { watch, ..RequestOptions::default() },
                QueueLimitPolicy::Exempt,
                (self.completion)(),
            )
            .map_err(|(error, _)| error)
            .expect("a usable session accepts requests that are exempt from its limits");
        if let Some(recipe) = sender.and_then(|id| self.recipes.get_mut(&id)) {
            recipe.awaited = Some(ticket);
        }
        self.in_flight.push_back(SentRequest {
            request,
            ticket,
            sender,
            connection: self.connection,
        });
    }

    /// Tells the recipes if the connection or the session has changed.
    fn observe(&mut self, session: &Session<T, W>) {
        if self.has_ended {
            return;
        }
        let final_error = session.usable().err();
        self.has_ended = final_error.is_some();
        let is_writable = session.state() == State::Connected && !self.has_ended;
        let connection = is_writable.then(|| session.counters().connects);
        let previous = std::mem::replace(&mut self.connection, connection);
        let session_id = session.identity().id;

        if let Some(error) = final_error {
            self.on_session_end(&error, false);
        } else if self.session_id.is_some_and(|id| id != session_id) {
            self.on_session_end(&Error::SessionExpired, true);
        } else if previous != connection {
            self.update_all(|recipe| {
                if previous.is_some() {
                    recipe.machine.on_disconnected();
                }
            });
        }
        if is_writable {
            self.session_id = Some(session_id);
        }
    }

    fn on_session_end(&mut self, error: &Error, is_replaced: bool) {
        self.session_id = None;
        self.update_all(|recipe| {
            recipe.awaited = None;
            recipe.machine.on_session_end(error, is_replaced);
            recipe.cleanup = if recipe.is_closed { Err(error.clone()) } else { Ok(()) };
        });
    }

    fn update_all(&mut self, change: impl Fn(&mut Recipe)) {
        let ids: Vec<RecipeId> = self.recipes.keys().copied().collect();
        for id in ids {
            self.update(id, &change);
        }
    }

    /// Changes a recipe, and then updates its watches and its status. A recipe that has finished
    /// closing is removed.
    fn update(&mut self, id: RecipeId, change: impl FnOnce(&mut Recipe)) {
        let Some(recipe) = self.recipes.get_mut(&id) else { return };
        change(recipe);
        for watch in recipe.watches.extract_if(.., |(path, _)| !recipe.machine.needs_watch(path)) {
            self.watch_users.release(watch, id);
        }

        let status = if !recipe.is_closed {
            recipe.machine.status()
        } else if recipe.awaited.is_none() && recipe.machine.next_request().is_none() {
            RecipeStatus::Closed(recipe.cleanup.clone())
        } else if recipe.waits_for_space {
            RecipeStatus::ClosePostponed
        } else {
            RecipeStatus::Closing { is_connected: self.connection.is_some() }
        };
        let has_finished = matches!(status, RecipeStatus::Closed(_));
        if recipe.status.as_ref() != Some(&status) {
            let previous = recipe.status.replace(status.clone());
            self.holder_count += usize::from(matches!(status, RecipeStatus::Held { .. }));
            self.holder_count -= usize::from(matches!(previous, Some(RecipeStatus::Held { .. })));
            self.changes.push((id, status));
        }
        if has_finished {
            self.recipes.remove(&id);
            // Without a connection, the queue would keep one entry for each closed recipe.
            if self.ready.len() > 2 * self.recipes.len() {
                self.ready.retain(|id| self.recipes.contains_key(id));
            }
        } else if !recipe.is_ready {
            recipe.is_ready = true;
            self.ready.push_back(id);
        }
    }
}

impl Recipe {
    /// Handles the result of the awaited request, or `None` if the request was lost.
    fn on_result<T, W: Clone + Eq + Hash>(
        &mut self,
        session: &mut Session<T, W>,
        request: &RecipeRequest,
        result: Option<Result<RecipeReply<'_>>>,
    ) {
        self.awaited = None;
        self.is_retry = true;
        self.waits_for_space = false;
        match result {
            None => self.machine.on_request_lost(request),
            // zk-agent sends this code while its disk is full or its memory limit is reached.
            Some(Err(error @ Error::Server(Code::SYSTEM_ERROR)))
                if self.machine.waits_for_space(request) =>
            {
                self.waits_for_space = true;
                session.log_problem(format!("recipes: a write failed, trying again: {error}"));
            }
            Some(result) => {
                self.is_retry = false;
                if let (Operation::Delete, Err(error)) = (&request.operation, &result)
                    && !is_missing(error)
                {
                    session.log_problem(format!(
                        "recipes: a delete failed; the znode stays until the session ends: {error}"
                    ));
                    self.cleanup = Err(error.clone());
                }
                self.machine.on_reply(request, result, session.identity().id);
            }
        }
    }
}
