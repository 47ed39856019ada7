//! A copy of a subtree in memory, kept up to date by one persistent recursive watch.
//!
//! This module connects a [`CacheState`] to a client and to the application's listeners.

use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use zk_wire::Stat;

use super::cache_state::{
    CacheEvent, CacheNotification, CacheRead, CacheState, CacheStatus, ReadPurpose,
};
use super::cache_tree::Cached;
use super::waiting::{RetryDeadline, is_unanswered};
use crate::api::calls::{self, AddWatchMode};
use crate::api::client::{Client, Watcher, WatcherRole, deadline, wait};
use crate::api::convenience::none_if_missing;
use crate::error::{Error, Result};
use crate::runtime::listener::ListenerSlot;
use crate::runtime::states::States;
use crate::runtime::sync::{Condvar, Mutex, MutexGuard};
use crate::runtime::tasks::wake_task;
use crate::state::{State, WatchEvent};

const WATCH_MODE: AddWatchMode = AddWatchMode::PersistentRecursive;

/// How long a read waits for a first load that is about to end. Another answer from the server
/// would prolong that load.
const CATCH_UP_WAIT: Duration = Duration::from_secs(2);

/// A znode and the sorted names of its children, or `None` if the znode does not exist.
type NodeWithChildren = Option<(Cached, Vec<String>)>;

/// An in-memory copy of a subtree, which can be read without contacting the server.
///
/// The cache lags behind the server by the time that it needs to read the changes. While the client
/// is disconnected, the cache is not updated and [`Cache::is_current`] returns false. The subtree is
/// read again after the client reconnects.
///
/// Changes to a znode are seen in order, but some may be skipped. If the session expires and is not
/// recreated, the cache keeps its last contents. Subtrees that the client may not read are omitted,
/// but an unreadable root makes the cache fail with `NO_AUTH`.
///
/// # Unknown answers
///
/// A cache does not report a znode as absent because it is still loading. Until the first load has
/// finished, a read of one znode asks the server. [`Cache::paths`], [`Cache::len`] and
/// [`Cache::is_empty`] wait for that load, so do not call them with a mutex that a callback needs.
/// A read fails with:
///
/// - [`Error::CacheNotReady`] if the call timeout runs out, or if it cannot wait because it runs in
///   a callback or on a [`Driver`](crate::Driver). The listener for changes runs after the load.
/// - The error of [`CacheStatus::Failed`] if the cache has failed, and does not have the znode.
/// - [`Error::BadArgument`] if the path is outside the cached subtree.
/// - `NO_AUTH` if the load was not allowed to read the znode. The server does not report an
///   unreadable znode that is created after the load, so such a znode appears to be absent.
///
/// # Lifetime
///
/// Dropping the cache removes the watch, and its listeners are never called again. Outside a
/// callback, the drop waits for a running listener, so do not hold a mutex that a listener needs.
///
/// ```
/// # let (_doc, client) = include!(concat!(env!("CARGO_MANIFEST_DIR"), "/doctest.rs"));
/// client.create_all("/config/color")?;
/// client.write("/config/color", "blue")?;
/// let config = zkclient::recipes::Cache::new(&client, "/config")?;
/// assert_eq!(config.children("/config")?, ["color"]);
/// assert_eq!(*config.get("/config/color")?.unwrap().data.unwrap(), *b"blue");
/// # Ok::<(), zkclient::Error>(())
/// ```
#[must_use = "the cache is closed when this value is dropped"]
pub struct Cache {
    shared: Arc<CacheShared>,
}

impl Cache {
    /// Starts caching the znode at `path` and its descendants, without blocking. The znode does not
    /// have to exist yet.
    ///
    /// `listener` receives every change of the contents, and `status_listener` every change of
    /// [`Cache::status`], which is initially [`CacheStatus::Stale`]. Both run as callbacks of the
    /// client. You can call this function in a callback and with a [`Driver`](crate::Driver).
    ///
    /// # Errors
    ///
    /// Fails if the path is invalid, the session has ended or the process has forked. Later errors
    /// are reported as [`CacheStatus::Failed`].
    pub fn open(
        client: &Client,
        path: &str,
        listener: impl Fn(&CacheEvent) + Send + Sync + 'static,
        status_listener: impl Fn(&CacheStatus) + Send + Sync + 'static,
    ) -> Result<Cache> {
        Cache::open_with_messages(client, path, listener, move |status, _| status_listener(status))
    }

    /// Works like [`Cache::open`], but also passes the message of a failure to `status_listener`.
    pub(crate) fn open_with_messages(
        client: &Client,
        path: &str,
        listener: impl Fn(&CacheEvent) + Send + Sync + 'static,
        status_listener: impl Fn(&CacheStatus, Option<String>) + Send + Sync + 'static,
    ) -> Result<Cache> {
        let cache = Cache { shared: CacheShared::new(client, path, listener, status_listener)? };
        // The observer is added first, so that it sees every state after the checks below.
        client.observe_with_moves(cache.shared.observer.clone());
        client.handle().with(|session| session.usable())?;
        if client.state().is_connected() {
            cache.shared.ensure_watch();
        }
        Ok(cache)
    }

    /// Starts caching the znode at `path` and its descendants. The znode does not have to exist
    /// yet.
    ///
    /// This waits until the watch is set. In a callback or with a [`Driver`](crate::Driver), it
    /// behaves like [`Cache::open`] instead.
    ///
    /// # Errors
    ///
    /// Fails if the watch cannot be set. See [`Client::watch`].
    pub fn new(client: &Client, path: &str) -> Result<Cache> {
        Cache::with_listener(client, path, |_| ())
    }

    /// Starts caching a subtree like [`Cache::new`], and calls `listener` for every change.
    ///
    /// The listener runs on the library's callback thread, in the order in which the cache changes.
    ///
    /// # Errors
    ///
    /// See [`Cache::new`].
    pub fn with_listener(
        client: &Client,
        path: &str,
        listener: impl Fn(&CacheEvent) + Send + Sync + 'static,
    ) -> Result<Cache> {
        if client.check_may_block().is_err() {
            return Cache::open(client, path, listener, |_| ());
        }

        let shared = CacheShared::new(client, path, listener, |_, _| ())?;
        let cache = Cache { shared: shared.clone() };
        shared.lock_state().begin_watch();
        client.observe_with_moves(shared.observer.clone());
        RetryDeadline::default_for_step()
            .retry(|| client.watch(path, WATCH_MODE, shared.watcher.clone()))?;
        let start_load = move || shared.update(|state| state.on_watch_result(Ok(())));
        client.handle().kind.queue_callback(start_load);
        Ok(cache)
    }

    /// Waits up to `wait` for the whole subtree to be read. Returns false on timeout.
    ///
    /// # Errors
    ///
    /// Returns the error of [`CacheStatus::Failed`], such as `NO_AUTH`, [`Error::SessionExpired`]
    /// or [`Error::Closing`]. Fails with [`Error::InCallback`] if it would have to wait in a
    /// callback or on a [`Driver`](crate::Driver).
    pub fn wait_ready(&self, wait: Duration) -> Result<bool> {
        self.shared.client.check_same_process()?;
        let started = Instant::now();
        let mut state = self.shared.lock_state();
        loop {
            match state.status() {
                CacheStatus::Current => return Ok(true),
                CacheStatus::Failed(error) => return Err(error.clone()),
                CacheStatus::Stale => {}
            }
            let remaining = wait.saturating_sub(started.elapsed());
            if remaining.is_zero() {
                return Ok(false);
            }
            self.shared.client.check_may_block()?;
            let waited = self.shared.progressed.wait_timeout(state, remaining);
            state = waited.expect("the cache lock should not be poisoned").0;
        }
    }

    /// Returns whether the cache is current, is stale or has failed. In a forked child, an
    /// inherited cache has failed with [`Error::Forked`].
    pub fn status(&self) -> CacheStatus {
        match self.shared.client.check_same_process() {
            Ok(()) => self.shared.lock_state().status().clone(),
            Err(error) => CacheStatus::Failed(error),
        }
    }

    /// Returns the current status and all later ones, for `async` code. To follow the contents as
    /// well, wake your task from the listener of [`Cache::open`].
    pub fn states(&self) -> States<CacheStatus> {
        match self.shared.client.check_same_process() {
            Ok(()) => self.shared.lock_state().states(),
            Err(error) => States::once(CacheStatus::Failed(error)),
        }
    }

    /// Explains why the cache has failed, or why it is waiting for a connection. Returns `None` if
    /// neither is the case.
    pub fn reason(&self) -> Option<String> {
        self.status_with_reason().1
    }

    /// Returns the status and the reason that belongs to it.
    pub(crate) fn status_with_reason(&self) -> (CacheStatus, Option<String>) {
        let client = &self.shared.client;
        if let Err(error) = client.check_same_process() {
            let message = format!("watch {}: {error}", self.shared.root);
            return (CacheStatus::Failed(error), Some(message));
        }
        let state = self.shared.lock_state();
        let status = state.status().clone();
        let message = state.failure_message();
        drop(state);
        (status, message.or_else(|| client.why_not_connected()))
    }

    /// Returns whether the cache is up to date, meaning that the subtree was read on the current
    /// connection.
    pub fn is_current(&self) -> bool {
        self.status() == CacheStatus::Current
    }

    /// Returns the cached znode at `path`, or `None` if it does not exist.
    ///
    /// # Errors
    ///
    /// Fails if the [answer is unknown](Cache#unknown-answers).
    pub fn get(&self, path: &str) -> Result<Option<Cached>> {
        self.check_covers(path)?;
        if let Some(answer) = self.read_while_loading(path) {
            return Ok(answer?.map(|(node, _)| node));
        }
        Ok(self.shared.lock_state().nodes_at(path)?.get(path).cloned())
    }

    /// Returns the sorted names of a znode's cached children. A missing znode has none.
    ///
    /// # Errors
    ///
    /// Fails if the [answer is unknown](Cache#unknown-answers).
    pub fn children(&self, path: &str) -> Result<Vec<String>> {
        self.check_covers(path)?;
        if let Some(answer) = self.read_while_loading(path) {
            return Ok(answer?.map(|(_, names)| names).unwrap_or_default());
        }
        Ok(self.shared.lock_state().nodes_at(path)?.children(path))
    }

    /// Returns a znode and the sorted names of its children, as of the same moment.
    ///
    /// # Errors
    ///
    /// Fails if the [answer is unknown](Cache#unknown-answers).
    pub fn get_with_children(&self, path: &str) -> Result<Option<(Cached, Vec<String>)>> {
        self.check_covers(path)?;
        if let Some(answer) = self.read_while_loading(path) {
            return answer;
        }
        let state = self.shared.lock_state();
        let nodes = state.nodes_at(path)?;
        Ok(nodes.get(path).map(|node| (node.clone(), nodes.children(path))))
    }

    /// Returns the name and term of the leader of an election in the cached subtree.
    ///
    /// Returns `None` if there is no leader, or if the cache is not current. To follow the leader,
    /// call this whenever either listener runs. The client must be allowed to read the znodes of
    /// all candidates, because the server does not report changes to other znodes.
    pub fn leader(&self, election_path: &str) -> Option<(Vec<u8>, i64)> {
        self.shared.client.check_same_process().ok()?;
        let state = self.shared.lock_state();
        let leader = state.first_contender(election_path)?;
        Some((leader.data.as_deref().unwrap_or_default().to_vec(), leader.stat.czxid))
    }

    /// Returns the sorted paths of all cached znodes.
    ///
    /// # Errors
    ///
    /// Fails if the [answer is unknown](Cache#unknown-answers).
    pub fn paths(&self) -> Result<Vec<String>> {
        let root = &self.shared.root;
        Ok(self.loaded_state()?.nodes_at(root)?.iter().map(|(path, _)| path.clone()).collect())
    }

    /// Returns the number of cached znodes.
    ///
    /// # Errors
    ///
    /// Fails if the [answer is unknown](Cache#unknown-answers).
    pub fn len(&self) -> Result<usize> {
        let root = &self.shared.root;
        Ok(self.loaded_state()?.nodes_at(root)?.iter().len())
    }

    /// Returns whether the cache contains no znodes.
    ///
    /// # Errors
    ///
    /// Fails if the [answer is unknown](Cache#unknown-answers).
    pub fn is_empty(&self) -> Result<bool> {
        Ok(self.len()? == 0)
    }

    fn check_covers(&self, path: &str) -> Result<()> {
        let CacheShared { client, root, .. } = &*self.shared;
        client.server_path(path, false)?;
        if !zk_wire::path::is_inside(root, path) {
            let reason = format!("{path:?} is outside the cache of {root}");
            return Err(Error::argument("path", reason));
        }
        Ok(())
    }

    /// Reads a znode from the server during the first load. Returns `None` if the cache must answer.
    ///
    /// Waiting for the load could deadlock, because it runs on the callback thread, where another
    /// listener may need a mutex that the caller holds.
    fn read_while_loading(&self, path: &str) -> Option<Result<NodeWithChildren>> {
        let client = &self.shared.client;
        let is_loading = || self.shared.lock_state().awaits_first_load();
        if !is_loading() || client.check_may_block().is_err() {
            return None;
        }
        self.wait_for_catch_up();
        if !is_loading() {
            return None;
        }

        let deadline = match deadline(client.call_timeout_ms()) {
            Some(end) => RetryDeadline::Overall { end },
            None => RetryDeadline::Unlimited,
        };
        match none_if_missing(read_from_server(client, path, deadline)) {
            Err(error) if is_unanswered(&error) || matches!(error, Error::Busy { .. }) => None,
            answer => {
                let mut state = self.shared.lock_state();
                if !state.awaits_first_load() {
                    return None;
                }
                state.on_early_answer();
                Some(answer)
            }
        }
    }

    fn wait_for_catch_up(&self) {
        let until = Some(Instant::now() + CATCH_UP_WAIT);
        let mut state = self.shared.lock_state();
        while state.is_catching_up() {
            let Some(relocked) = wait(&self.shared.progressed, state, until) else { return };
            state = relocked;
        }
    }

    /// Waits for the first load if the caller may block.
    fn loaded_state(&self) -> Result<MutexGuard<'_, CacheState>> {
        let CacheShared { client, progressed, .. } = &*self.shared;
        let mut state = self.shared.lock_state();
        if state.awaits_first_load() && client.check_may_block().is_ok() {
            let until = deadline(client.call_timeout_ms());
            while state.awaits_first_load() {
                state = wait(progressed, state, until).ok_or(Error::CacheNotReady)?;
            }
        }
        Ok(state)
    }
}

impl Drop for Cache {
    fn drop(&mut self) {
        let CacheShared { client, root, watcher, observer, listener, .. } = &*self.shared;
        // After a fork, the mutexes may belong to a thread that no longer exists.
        if client.check_same_process().is_err() {
            return;
        }
        listener.replace(None);
        let mut state = self.shared.lock_state();
        state.end(Error::Closing);
        state.subscribers.end();
        drop(state);
        self.shared.wake_tasks();
        client.unwatch_later(root, WATCH_MODE, watcher);
        client.unobserve(observer);
    }
}

/// The part of a cache that its callbacks use. Watchers and requests hold weak references to it,
/// so that a dropped cache does not keep the session open.
struct CacheShared {
    client: Client,
    root: String,
    /// Receives the changes of znodes.
    watcher: Watcher,
    /// Receives the states of the session, even before the watch is set.
    observer: Watcher,
    /// This mutex is never locked while a listener runs or a request is submitted.
    state: Mutex<CacheState>,
    /// Signals the end of a load or a new status.
    progressed: Condvar,
    listener: ListenerSlot<CacheNotification>,
}

impl CacheShared {
    fn new(
        client: &Client,
        root: &str,
        listener: impl Fn(&CacheEvent) + Send + Sync + 'static,
        status_listener: impl Fn(&CacheStatus, Option<String>) + Send + Sync + 'static,
    ) -> Result<Arc<CacheShared>> {
        client.check_same_process()?;
        client.server_path(root, false)?;
        let notify = move |notification: &CacheNotification| match notification {
            CacheNotification::Event(event) => listener(event),
            CacheNotification::Status(status, message) => status_listener(status, message.clone()),
        };
        Ok(Arc::new_cyclic(|weak| CacheShared {
            client: client.clone(),
            root: root.to_owned(),
            watcher: weak_watcher(weak.clone(), CacheShared::on_znode_event),
            observer: weak_watcher(weak.clone(), CacheShared::on_session_event),
            state: Mutex::new(CacheState::new(root)),
            progressed: Condvar::new(),
            listener: ListenerSlot::new(Some(Arc::new(notify))),
        }))
    }

    fn lock_state(&self) -> MutexGuard<'_, CacheState> {
        self.state.lock().expect("the cache lock should not be poisoned")
    }

    fn wake_tasks(&self) {
        let wakers = self.lock_state().subscribers.take_wakers();
        for waker in wakers {
            wake_task(waker);
        }
    }

    fn on_znode_event(self: &Arc<CacheShared>, change: &WatchEvent) {
        if let WatchEvent::Node { kind, path, .. } = change {
            self.update(|state| state.on_znode_event(path, *kind));
        }
    }

    fn on_session_event(self: &Arc<CacheShared>, change: &WatchEvent) {
        let WatchEvent::Session(session_state) = change else { return };
        if session_state.is_connected() {
            self.ensure_watch();
        }
        self.update(|state| match session_state {
            State::Connected | State::ReadOnly => state.on_connected(),
            State::Expired if !self.client.recreates() => state.end(Error::SessionExpired),
            State::AuthFailed => state.end(Error::AuthFailed),
            State::Closed => state.end(Error::Closing),
            _ => state.on_disconnected(),
        });
    }

    /// Requests the watch, unless it is already set or requested.
    fn ensure_watch(self: &Arc<CacheShared>) {
        if !self.lock_state().begin_watch() {
            return;
        }
        let weak = Arc::downgrade(self);
        let client = self.client.clone().downgrade();
        let root = self.root.clone();
        let watcher = self.watcher.clone();
        let call = calls::add_watch(&self.root, WATCH_MODE);
        self.client.start_background(call, Some(watcher.clone()), move |result| {
            if let Some(shared) = weak.upgrade().filter(|shared| !shared.lock_state().has_ended()) {
                shared.update(|state| state.on_watch_result(result));
            } else if let Some(client) = client.upgrade() {
                // The cache was dropped before there was a watch to remove.
                client.unwatch_later(&root, WATCH_MODE, &watcher);
            }
        });
    }

    /// Changes the state, and then sends its reads and delivers its notifications. This must run
    /// as a callback of the client, which keeps both in order.
    fn update(self: &Arc<CacheShared>, change: impl FnOnce(&mut CacheState)) {
        let reads = {
            let mut state = self.lock_state();
            change(&mut state);
            state.take_reads()
        };
        for read in reads {
            self.send(read);
        }
        loop {
            let notifications = self.lock_state().take_notifications();
            if notifications.is_empty() {
                return;
            }
            self.progressed.notify_all();
            for notification in &notifications {
                if matches!(notification, CacheNotification::Status(..)) {
                    self.wake_tasks();
                }
                self.listener.notify(notification);
            }
        }
    }

    /// Sends a read. If the session has ended, nothing is sent and the observer ends the cache.
    fn send(self: &Arc<CacheShared>, read: CacheRead) {
        let path = read.path.clone();
        if read.purpose == ReadPurpose::LoadChildren {
            let then = self.reply_callback(read, CacheState::on_children);
            self.client.start_background(calls::children(&path, false), None, then);
        } else if matches!(read.purpose, ReadPurpose::RefreshStat | ReadPurpose::CatchUp) {
            let then = self.reply_callback(read, CacheState::on_stat);
            self.client.start_background(calls::exists(&path, false), None, then);
        } else {
            let then = self.reply_callback(read, CacheState::on_data);
            // A compatible server may list a name that this library refuses to send.
            match self.client.server_path(&path, false) {
                Ok(_) => self.client.start_background(calls::get(&path, false), None, then),
                Err(error) => then(Err(error)),
            }
        }
    }

    fn reply_callback<R: 'static>(
        self: &Arc<CacheShared>,
        read: CacheRead,
        on_reply: fn(&mut CacheState, CacheRead, Result<R>),
    ) -> impl FnOnce(Result<R>) + Send + use<R> {
        let weak = Arc::downgrade(self);
        move |result| {
            if let Some(shared) = weak.upgrade() {
                shared.update(|state| on_reply(state, read, result));
            }
        }
    }
}

/// Reads a znode and the sorted names of its children. The stat agrees with both.
fn read_from_server(
    client: &Client,
    path: &str,
    deadline: RetryDeadline,
) -> Result<(Cached, Vec<String>)> {
    let (data, mut stat) = deadline.run(client, || calls::get(path, false))?;
    let mut names = Vec::new();
    if stat.num_children != 0 {
        let listed;
        (names, listed) = deadline.run(client, || calls::children2(path, false))?;
        names.sort_unstable();
        let Stat { cversion, num_children, pzxid, .. } = listed;
        stat = Stat { cversion, num_children, pzxid, ..stat };
    }
    Ok((Cached { data: data.map(Arc::from), stat }, names))
}

/// Returns a watcher that calls `on_event` for as long as the cache exists.
fn weak_watcher(weak: Weak<CacheShared>, on_event: fn(&Arc<CacheShared>, &WatchEvent)) -> Watcher {
    Watcher::with_role(WatcherRole::Recipe, move |event| {
        if let Some(shared) = weak.upgrade() {
            on_event(&shared, event);
        }
    })
}
