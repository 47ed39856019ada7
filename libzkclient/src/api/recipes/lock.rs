//! Implements fair locks, read-write locks and semaphores.

use std::sync::Arc;
use std::time::Duration;

use zk_wire::Code;

use super::contender::{LockContender, OwnContender, list_contenders, sorted_contenders};
use super::holding::{Holding, LockMonitor};
use super::waiting::{RetryDeadline, WatchWaiter};
use crate::api::client::Client;
use crate::error::{Error, Result};

/// The contenders that prevent a client from acquiring the lock.
enum LockBlocker {
    /// No contender is in the way, so the lock is acquired.
    Nothing,
    /// The client must wait for the contender with this name to leave.
    One(String),
    /// The client must wait for any earlier contender to leave.
    AnyEarlier,
}

/// A guard for an acquired lock or semaphore permit.
///
/// The lock is released when you call `release` or drop the guard, when the session ends, or when
/// the process dies.
#[derive(Debug)]
#[must_use = "the lock or permit is released when this value is dropped"]
pub struct Held {
    client: Client,
    node: Option<OwnContender>,
    token: i64,
    monitor: Arc<LockMonitor>,
}

impl Held {
    fn new(client: &Client, node: OwnContender) -> Held {
        let monitor = LockMonitor::start(client, &node);
        Held { client: client.clone(), token: node.token, monitor, node: Some(node) }
    }

    /// Returns the fencing token, which you should pass to the protected resource with each
    /// request.
    ///
    /// The token is the znode's czxid, so it is larger for every later holder of any lock in the
    /// ensemble.
    pub fn token(&self) -> i64 {
        self.token
    }

    /// Returns the path of the holder's znode.
    pub fn path(&self) -> &str {
        self.node.as_ref().map_or("", |node| &node.path)
    }

    /// Returns whether the lock is still held.
    pub fn holding(&self) -> Holding {
        self.monitor.holding()
    }

    /// Calls `listener` with the new state when [`Held::holding`] changes.
    ///
    /// Stop exclusive work at [`Holding::Suspect`]: a client that cannot reach a server does not
    /// learn that its session has expired. [`Holding::Lost`] is final. If the lock is already
    /// suspect or lost, the listener gets that state first. Releasing the lock is not reported.
    ///
    /// The listener replaces any previous one. It runs on the library's callback thread and must
    /// not block. Outside a callback, replacing the listener and releasing or dropping the lock
    /// wait for a running listener to return, so do not hold a mutex that the listener needs.
    ///
    /// # Errors
    ///
    /// Fails with [`Error::Closing`] if the client is closed, or [`Error::Forked`] after a fork.
    pub fn on_change(&self, listener: impl Fn(Holding) + Send + Sync + 'static) -> Result<()> {
        Arc::clone(&self.monitor).listen(Arc::new(listener))
    }

    /// Releases the lock and waits for the server's confirmation.
    ///
    /// # Errors
    ///
    /// Fails if the znode cannot be deleted. The lock may then remain held until the session ends.
    pub fn release(mut self) -> Result<()> {
        self.monitor.stop_listening();
        match self.node.take() {
            Some(node) => node.delete(&self.client),
            None => Ok(()),
        }
    }
}

impl Drop for Held {
    fn drop(&mut self) {
        if let Some(node) = self.node.take() {
            self.monitor.stop_listening();
            node.delete_later(&self.client);
        }
    }
}

/// Joins the wait queue, and waits until `blocker` reports that no contender is in the way.
fn acquire_in_order(
    client: &Client,
    dir: &str,
    label: &str,
    data: &[u8],
    wait: Option<Duration>,
    blocker: impl Fn(&[LockContender], usize) -> LockBlocker,
) -> Result<Option<Held>> {
    let deadline = RetryDeadline::new(wait);
    let node = OwnContender::create(client, dir, label, data, deadline)?;
    let acquired = loop {
        match wait_for_turn(client, dir, &node, deadline, &blocker) {
            // Sessions do not expire while the ensemble is down, so keep the place in the queue.
            Err(Error::Timeout { .. }) if !deadline.has_passed() => {}
            acquired => break acquired,
        }
    };

    match acquired {
        Ok(true) => Ok(Some(Held::new(client, node))),
        Ok(false) => {
            node.delete(client)?;
            Ok(None)
        }
        Err(error) => {
            node.delete_later(client);
            Err(error)
        }
    }
}

fn wait_for_turn(
    client: &Client,
    dir: &str,
    node: &OwnContender,
    deadline: RetryDeadline,
    blocker: impl Fn(&[LockContender], usize) -> LockBlocker,
) -> Result<bool> {
    loop {
        let contenders = deadline.retry(|| list_contenders(client, dir))?;
        let Some(position) = contenders.iter().position(|contender| contender.name == node.name)
        else {
            return Err(missing_node_error(client, node));
        };

        let mut waiter = WatchWaiter::new(client, deadline);
        match blocker(&contenders, position) {
            LockBlocker::Nothing => return Ok(true),
            _ if deadline.has_passed() => return Ok(false),
            LockBlocker::One(name) => {
                let path = format!("{dir}/{name}");
                match waiter.exists(&path) {
                    Err(Error::Server(Code::NO_NODE)) => continue,
                    Err(error) => return Err(error),
                    Ok(_) => {}
                }
            }
            LockBlocker::AnyEarlier => {
                // The watch is set together with this list, so any later departure triggers it.
                let names = waiter.children(dir)?;
                if sorted_contenders(names) != contenders {
                    continue;
                }
            }
        }
        if !waiter.wait() {
            return Ok(false);
        }
    }
}

/// Returns the error to report when the client's own contender znode has disappeared.
fn missing_node_error(client: &Client, node: &OwnContender) -> Error {
    if client.identity().id == node.session && !client.state().is_final() {
        Error::Server(Code::NO_NODE)
    } else {
        Error::SessionExpired
    }
}

/// Implements exclusive locking, in which each contender waits for the one just before it.
fn predecessor(contenders: &[LockContender], position: usize) -> LockBlocker {
    match contenders[..position].last() {
        Some(previous) => LockBlocker::One(previous.name.clone()),
        None => LockBlocker::Nothing,
    }
}

/// An exclusive lock that is granted in order of arrival. A release wakes only the next waiter.
///
/// The holder's znode is ephemeral. If the holder dies or loses its connection, the next waiter
/// gets the lock when the holder's session expires. A holder that was paused for longer than the
/// session timeout does not know that it has lost the lock, so protect resources with the fencing
/// token.
///
/// ```
/// # let (_doc, client) = include!(concat!(env!("CARGO_MANIFEST_DIR"), "/doctest.rs"));
/// use zkclient::recipes::{FOREVER, Lock, NO_WAIT};
///
/// let lock = Lock::new(&client, "/locks/report");
/// let held = lock.acquire(FOREVER)?.expect("there is no time limit");
/// println!("the fencing token is {}", held.token());
/// assert!(lock.acquire(NO_WAIT)?.is_none());
/// held.release()?;
/// # Ok::<(), zkclient::Error>(())
/// ```
#[derive(Clone, Debug)]
pub struct Lock {
    client: Client,
    dir: String,
}

impl Lock {
    /// Returns a handle for the lock at `path`. The znode is created on demand and deleted
    /// automatically.
    pub fn new(client: &Client, path: &str) -> Lock {
        Lock { client: client.clone(), dir: path.to_owned() }
    }

    /// Waits up to `wait` to acquire the lock, and returns `None` on timeout.
    ///
    /// A `wait` of `None` means no limit, and zero acquires the lock only if it is free. Do not
    /// call this from a callback.
    ///
    /// Keep the result in a variable. `lock.acquire(FOREVER)?;` releases the lock immediately, and
    /// the compiler does not warn about a discarded `Option`.
    ///
    /// # Errors
    ///
    /// Fails with `NO_NODE` if another client deletes this client's znode while it is waiting. The
    /// [common errors](Client#errors) also apply.
    pub fn acquire(&self, wait: Option<Duration>) -> Result<Option<Held>> {
        self.acquire_as(b"", wait)
    }

    /// Acquires the lock like [`Lock::acquire`], and stores `data` in the znode to identify the
    /// holder.
    ///
    /// # Errors
    ///
    /// See [`Lock::acquire`].
    pub fn acquire_as(&self, data: &[u8], wait: Option<Duration>) -> Result<Option<Held>> {
        acquire_in_order(&self.client, &self.dir, "lock", data, wait, predecessor)
    }
}

/// A lock that allows any number of readers or one writer.
///
/// It is granted in order of arrival, so a waiting writer blocks later readers. It handles failures
/// in the same way as [`Lock`].
///
/// ```
/// # let (_doc, client) = include!(concat!(env!("CARGO_MANIFEST_DIR"), "/doctest.rs"));
/// use zkclient::recipes::{NO_WAIT, RwLock};
///
/// let lock = RwLock::new(&client, "/locks/table");
/// let readers = [lock.read(NO_WAIT)?, lock.read(NO_WAIT)?];
/// assert!(readers.iter().all(Option::is_some));
/// assert!(lock.write(NO_WAIT)?.is_none());
/// # Ok::<(), zkclient::Error>(())
/// ```
#[derive(Clone, Debug)]
pub struct RwLock {
    client: Client,
    dir: String,
}

impl RwLock {
    /// Returns a handle for the read-write lock at `path`. See [`Lock::new`].
    pub fn new(client: &Client, path: &str) -> RwLock {
        RwLock { client: client.clone(), dir: path.to_owned() }
    }

    /// Waits up to `wait` for shared access, and returns `None` on timeout.
    ///
    /// # Errors
    ///
    /// See [`Lock::acquire`].
    pub fn read(&self, wait: Option<Duration>) -> Result<Option<Held>> {
        acquire_in_order(&self.client, &self.dir, "__READ__", b"", wait, |contenders, position| {
            match contenders[..position]
                .iter()
                .rev()
                .find(|contender| contender.has_label("__WRIT__"))
            {
                None => LockBlocker::Nothing,
                Some(writer) => LockBlocker::One(writer.name.clone()),
            }
        })
    }

    /// Waits up to `wait` for exclusive access, and returns `None` on timeout.
    ///
    /// # Errors
    ///
    /// See [`Lock::acquire`].
    pub fn write(&self, wait: Option<Duration>) -> Result<Option<Held>> {
        acquire_in_order(&self.client, &self.dir, "__WRIT__", b"", wait, predecessor)
    }
}

/// A semaphore that grants a fixed number of permits in order of arrival.
///
/// All clients must specify the same number of permits. Each release wakes all waiters. The
/// semaphore handles failures in the same way as [`Lock`].
///
/// ```
/// # let (_doc, client) = include!(concat!(env!("CARGO_MANIFEST_DIR"), "/doctest.rs"));
/// use zkclient::recipes::{NO_WAIT, Semaphore};
///
/// let uploads = Semaphore::new(&client, "/uploads", 2)?;
/// let permits = [uploads.acquire(NO_WAIT)?, uploads.acquire(NO_WAIT)?];
/// assert!(permits.iter().all(Option::is_some));
/// assert!(uploads.acquire(NO_WAIT)?.is_none());
/// # Ok::<(), zkclient::Error>(())
/// ```
#[derive(Clone, Debug)]
pub struct Semaphore {
    client: Client,
    dir: String,
    permits: usize,
}

impl Semaphore {
    /// Returns a handle for the semaphore at `path`. See [`Lock::new`].
    ///
    /// # Errors
    ///
    /// Fails with [`Error::BadArgument`] if `permits` is zero.
    pub fn new(client: &Client, path: &str, permits: usize) -> Result<Semaphore> {
        if permits == 0 {
            return Err(Error::argument("permits", "must be at least 1, not 0"));
        }
        Ok(Semaphore { client: client.clone(), dir: path.to_owned(), permits })
    }

    /// Waits up to `wait` for a permit, and returns `None` on timeout.
    ///
    /// # Errors
    ///
    /// See [`Lock::acquire`].
    pub fn acquire(&self, wait: Option<Duration>) -> Result<Option<Held>> {
        let permits = self.permits;
        acquire_in_order(&self.client, &self.dir, "lease", b"", wait, |_, position| {
            if position < permits { LockBlocker::Nothing } else { LockBlocker::AnyEarlier }
        })
    }
}
