//! A copy of a subtree in memory, kept up to date by one persistent recursive watch.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use zk_wire::watch::event;
use zk_wire::{Code, Stat};

use super::waiting::RetryDeadline;
use crate::api::calls::{self, AddWatchMode};
use crate::api::client::{Client, Watcher};
use crate::error::{Error, Result};
use crate::runtime::sync::{Condvar, Mutex, MutexGuard};
use crate::state::{State, WatchEvent};

/// A cached copy of a znode.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cached {
    /// The znode's data, or `None` for null data.
    pub data: Option<Arc<[u8]>>,
    /// The znode's stat as of its last data change. The child counts may be out of date.
    pub stat: Stat,
}

/// A change to the contents of a cache.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CacheEvent {
    /// A znode was created, or its data changed.
    Changed(String, Cached),
    /// A znode was deleted.
    Removed(String),
    /// The whole subtree was read, for the first time or after a lost connection.
    Ready,
}

type CacheListener = Box<dyn Fn(&CacheEvent) + Send + Sync>;

/// An in-memory copy of a subtree, which can be read without contacting the server.
///
/// The cache lags behind the server by the connection's latency. While the client is disconnected,
/// the cache is not updated and [`Cache::is_current`] returns false. The subtree is read again
/// after the client reconnects.
///
/// Changes to a znode are seen in order, but some may be skipped. If the session expires and is not
/// recreated, the cache keeps its last contents. Dropping the cache removes the watch.
///
/// ```
/// # let (_doc, client) = include!(concat!(env!("CARGO_MANIFEST_DIR"), "/doctest.rs"));
/// use std::time::Duration;
///
/// client.create_all("/config/color")?;
/// client.write("/config/color", "blue")?;
/// let config = zkclient::recipes::Cache::new(&client, "/config")?;
/// assert!(config.wait_ready(Duration::from_secs(30))?);
/// assert_eq!(config.children("/config"), ["color"]);
/// assert_eq!(*config.get("/config/color").unwrap().data.unwrap(), *b"blue");
/// # Ok::<(), zkclient::Error>(())
/// ```
#[must_use = "the cache is closed when this value is dropped"]
pub struct Cache {
    shared: Arc<CacheShared>,
    watcher: Watcher,
    observer: Watcher,
}

struct CacheShared {
    client: Client,
    root: String,
    state: Mutex<CacheState>,
    ready: Condvar,
    listener: CacheListener,
}

#[derive(Default)]
struct CacheState {
    /// The cached znodes by path, each with the generation in which it was last seen.
    nodes: BTreeMap<String, (Cached, u64)>,
    /// A counter that identifies the current or most recent full read of the subtree.
    generation: u64,
    /// The number of znodes that the current full read is still waiting for.
    pending_reads: usize,
    is_current: bool,
    /// The error that left the cache incomplete. It is cleared when the next full read begins.
    error: Option<Error>,
    closed: bool,
}

impl CacheShared {
    fn lock_state(&self) -> MutexGuard<'_, CacheState> {
        self.state.lock().expect("the cache lock should not be poisoned")
    }

    /// Reads the whole subtree again, and removes the znodes that are not found.
    fn read_all(self: &Arc<CacheShared>) {
        let generation = {
            let mut state = self.lock_state();
            state.generation += 1;
            state.pending_reads = 0;
            state.is_current = false;
            state.error = None;
            state.generation
        };
        self.read(self.root.clone(), generation, true);
    }

    /// Reads a znode, including its subtree if `recursive` is set.
    ///
    /// Replies and events arrive in order, so the last message about a znode is always the newest.
    fn read(self: &Arc<CacheShared>, path: String, generation: u64, recursive: bool) {
        if recursive {
            self.lock_state().pending_reads += 1;
        }
        let shared = self.clone();
        let owned_path = path.clone();
        let started = self.client.start_with(calls::get(&path, false), None, 0, move |data| {
            shared.on_data(&owned_path, data, generation, recursive);
        });
        if let Err(error) = started {
            self.fail(error);
        }
    }

    fn on_data(
        self: &Arc<CacheShared>,
        path: &str,
        data: Result<calls::Data>,
        generation: u64,
        recursive: bool,
    ) {
        let exists = match data {
            Ok((data, stat)) => {
                let cached = Cached { data: data.map(Arc::from), stat };
                self.put(path, cached);
                true
            }
            Err(Error::Server(Code::NO_NODE)) => {
                self.remove(path);
                false
            }
            // Subtrees that the client is not allowed to read are omitted.
            Err(Error::Server(Code::NO_AUTH)) => true,
            // The whole subtree is read again after the client reconnects.
            Err(Error::ConnectionLoss { .. } | Error::Timeout { .. }) => return,
            Err(error) => {
                self.fail(error);
                return;
            }
        };
        if !recursive {
            return;
        }
        if !exists {
            self.on_znode_read(generation);
            return;
        }

        let shared = self.clone();
        let owned_path = path.to_owned();
        let call = calls::children(path, false);
        let started = self.client.start_with(call, None, 0, move |names| {
            match names {
                Ok(names) if shared.lock_state().generation == generation => {
                    let base = if owned_path == "/" { "" } else { owned_path.as_str() };
                    for name in names {
                        shared.read(format!("{base}/{name}"), generation, true);
                    }
                }
                Ok(_) | Err(Error::Server(_)) => {}
                Err(Error::ConnectionLoss { .. } | Error::Timeout { .. }) => return,
                Err(error) => {
                    shared.fail(error);
                    return;
                }
            }
            shared.on_znode_read(generation);
        });
        if let Err(error) = started {
            self.fail(error);
        }
    }

    fn put(&self, path: &str, cached: Cached) {
        let changed = {
            let mut state = self.lock_state();
            let generation = state.generation;
            match state.nodes.get_mut(path) {
                // Do not report a znode that was neither modified nor recreated.
                Some((existing, last_seen))
                    if (existing.stat.czxid, existing.stat.mzxid)
                        == (cached.stat.czxid, cached.stat.mzxid) =>
                {
                    *last_seen = generation;
                    existing.stat = cached.stat;
                    false
                }
                _ => {
                    state.nodes.insert(path.to_owned(), (cached.clone(), generation));
                    true
                }
            }
        };
        if changed {
            (self.listener)(&CacheEvent::Changed(path.to_owned(), cached));
        }
    }

    fn remove(&self, path: &str) {
        let was_cached = self.lock_state().nodes.remove(path).is_some();
        if was_cached {
            (self.listener)(&CacheEvent::Removed(path.to_owned()));
        }
    }

    /// Records that a full read has finished with one znode. Once the read is complete, this
    /// removes the cached znodes that it did not find.
    fn on_znode_read(&self, generation: u64) {
        let deleted: Vec<String> = {
            let mut state = self.lock_state();
            if state.generation != generation {
                return;
            }
            state.pending_reads -= 1;
            if state.pending_reads > 0 {
                return;
            }
            let unseen = state.nodes.iter().filter(|(_, (_, last_seen))| *last_seen != generation);
            unseen.map(|(path, _)| path.clone()).collect()
        };

        // Remove children before their parents, which is the order in which they were deleted.
        for path in deleted.iter().rev() {
            self.remove(path);
        }
        self.lock_state().is_current = true;
        self.ready.notify_all();
        (self.listener)(&CacheEvent::Ready);
    }

    fn fail(&self, error: Error) {
        let mut state = self.lock_state();
        state.error = Some(error);
        state.is_current = false;
        drop(state);
        self.ready.notify_all();
    }

    fn on_event(self: &Arc<CacheShared>, change: &WatchEvent) {
        if self.lock_state().closed {
            return;
        }
        match change {
            WatchEvent::Session(State::Connected | State::ReadOnly) => self.read_all(),
            WatchEvent::Session(State::Expired) => self.fail(Error::SessionExpired),
            WatchEvent::Session(State::AuthFailed) => self.fail(Error::AuthFailed),
            WatchEvent::Session(_) => self.lock_state().is_current = false,
            WatchEvent::Node { kind: event::DELETED, path, .. } => self.remove(path),
            WatchEvent::Node { path, .. } => {
                let generation = self.lock_state().generation;
                self.read(path.clone(), generation, false);
            }
        }
    }
}

impl Cache {
    /// Starts caching the znode at `path` and its descendants. The znode does not have to exist
    /// yet.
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
        let shared = Arc::new(CacheShared {
            client: client.clone(),
            root: path.to_owned(),
            state: Mutex::default(),
            ready: Condvar::new(),
            listener: Box::new(listener),
        });

        let weak = Arc::downgrade(&shared);
        let watcher = Watcher::new(move |event| {
            if let Some(shared) = weak.upgrade() {
                shared.on_event(event);
            }
        });
        // The watch is set before the first read, so that no change is missed.
        let mode = AddWatchMode::PersistentRecursive;
        RetryDeadline::default_for_step().retry(|| client.watch(path, mode, watcher.clone()))?;

        // Ordinary watchers are not notified when the client is closed, so add an observer.
        let weak = Arc::downgrade(&shared);
        let observer = Watcher::new(move |event| {
            if let (WatchEvent::Session(State::Closed), Some(shared)) = (event, weak.upgrade()) {
                shared.fail(Error::Closing);
            }
        });
        client.observe(observer.clone());

        shared.read_all();
        Ok(Cache { shared, watcher, observer })
    }

    /// Waits up to `wait` for the whole subtree to be read. Returns false on timeout.
    ///
    /// # Errors
    ///
    /// Returns the error that interrupted the read, such as [`Error::SessionExpired`] or
    /// [`Error::Closing`].
    pub fn wait_ready(&self, wait: Duration) -> Result<bool> {
        let deadline = Instant::now() + wait;
        let mut state = self.shared.lock_state();
        loop {
            if let Some(error) = &state.error {
                return Err(error.clone());
            }
            if state.is_current {
                return Ok(true);
            }
            let remaining = deadline.saturating_duration_since(Instant::now());
            if remaining.is_zero() {
                return Ok(false);
            }
            let waited = self.shared.ready.wait_timeout(state, remaining);
            state = waited.expect("the cache lock should not be poisoned").0;
        }
    }

    /// Returns whether the cache is up to date, meaning that the subtree was read on the current
    /// connection.
    pub fn is_current(&self) -> bool {
        self.shared.lock_state().is_current
    }

    /// Returns the cached znode at `path`, if there is one.
    pub fn get(&self, path: &str) -> Option<Cached> {
        self.shared.lock_state().nodes.get(path).map(|(cached, _)| cached.clone())
    }

    /// Returns the sorted names of a znode's cached children.
    pub fn children(&self, path: &str) -> Vec<String> {
        let prefix = if path == "/" { "/".to_owned() } else { format!("{path}/") };
        let state = self.shared.lock_state();
        let descendants = state.nodes.range(prefix.clone()..).map(|(path, _)| path);
        descendants
            .take_while(|path| path.starts_with(&prefix))
            .map(|path| &path[prefix.len()..])
            .filter(|name| !name.is_empty() && !name.contains('/'))
            .map(str::to_owned)
            .collect()
    }

    /// Returns the sorted paths of all cached znodes.
    pub fn paths(&self) -> Vec<String> {
        self.shared.lock_state().nodes.keys().cloned().collect()
    }

    /// Returns the number of cached znodes.
    pub fn len(&self) -> usize {
        self.shared.lock_state().nodes.len()
    }

    /// Returns whether the cache contains no znodes.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }
}

impl Drop for Cache {
    fn drop(&mut self) {
        self.shared.lock_state().closed = true;
        let CacheShared { client, root, .. } = &*self.shared;
        client.unwatch_later(root, AddWatchMode::PersistentRecursive, &self.watcher);
        client.unobserve(&self.observer);
    }
}
