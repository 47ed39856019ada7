//! Locks, read-write locks and semaphores, all first come, first served.

use std::sync::Arc;
use std::time::Duration;

use zk_wire::Code;

use super::contender::{Contender, OwnNode, in_order, line};
use super::holding::{HoldMonitor, Holding};
use super::waiting::{Deadline, Waiter};
use crate::api::client::Client;
use crate::error::{Error, Result};

/// What a contender waits for.
enum LockBlocker {
    /// Nothing: it may acquire.
    Nothing,
    /// The contender with this name.
    One(String),
    /// Any contender before it.
    AnyEarlier,
}

/// Something that was acquired: released by `release`, by being dropped, by the end of the session
/// and by the death of the process.
#[derive(Debug)]
#[must_use = "the lock or permit is released when this value is dropped"]
pub struct Held {
    client: Client,
    node: Option<OwnNode>,
    token: i64,
    monitor: Arc<HoldMonitor>,
}

impl Held {
    fn new(client: &Client, node: OwnNode) -> Held {
        let monitor = HoldMonitor::start(client, &node);
        Held { client: client.clone(), token: node.token, monitor, node: Some(node) }
    }

    /// The fencing token: the czxid of the znode, which is larger for every later holder of any
    /// lock of the ensemble. Pass it to the resource with each request.
    pub fn token(&self) -> i64 {
        self.token
    }

    /// The path of the holder's znode.
    pub fn path(&self) -> &str {
        self.node.as_ref().map_or("", |node| &node.path)
    }

    /// Whether it is still held.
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
    /// Fails with [`Error::Closing`] if the client is closed, and [`Error::Forked`] after a fork.
    pub fn on_change(&self, listener: impl Fn(Holding) + Send + Sync + 'static) -> Result<()> {
        Arc::clone(&self.monitor).listen(Arc::new(listener))
    }

    /// Releases it and waits for the confirmation. After an error it may be held until the session
    /// ends.
    pub fn release(mut self) -> Result<()> {
        self.monitor.stop_listening();
        match self.node.take() {
            Some(node) => node.leave(&self.client),
            None => Ok(()),
        }
    }
}

impl Drop for Held {
    fn drop(&mut self) {
        if let Some(node) = self.node.take() {
            self.monitor.stop_listening();
            node.leave_later(&self.client);
        }
    }
}

/// Joins the line and waits until `blocker` lets this contender acquire.
fn acquire_in_order(
    client: &Client,
    dir: &str,
    label: &str,
    data: &[u8],
    wait: Option<Duration>,
    blocker: impl Fn(&[Contender], usize) -> LockBlocker,
) -> Result<Option<Held>> {
    let deadline = Deadline::new(wait);
    let node = OwnNode::take(client, dir, label, data, deadline)?;
    let acquired = loop {
        match wait_for_turn(client, dir, &node, deadline, &blocker) {
            // No session expires while the ensemble is down, so the place in the line is kept.
            Err(Error::Timeout { .. }) if !deadline.is_over() => {}
            acquired => break acquired,
        }
    };

    match acquired {
        Ok(true) => Ok(Some(Held::new(client, node))),
        Ok(false) => {
            node.leave(client)?;
            Ok(None)
        }
        Err(error) => {
            node.leave_later(client);
            Err(error)
        }
    }
}

fn wait_for_turn(
    client: &Client,
    dir: &str,
    node: &OwnNode,
    deadline: Deadline,
    blocker: impl Fn(&[Contender], usize) -> LockBlocker,
) -> Result<bool> {
    loop {
        let contenders = deadline.retry(|| line(client, dir))?;
        let Some(position) = contenders.iter().position(|contender| contender.name == node.name)
        else {
            return Err(missing_node_error(client, node));
        };

        let mut waiter = Waiter::new(client, deadline);
        match blocker(&contenders, position) {
            LockBlocker::Nothing => return Ok(true),
            _ if deadline.is_over() => return Ok(false),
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
                if in_order(names) != contenders {
                    continue;
                }
            }
        }
        if !waiter.wait() {
            return Ok(false);
        }
    }
}

/// The error for a contender whose znode has disappeared.
fn missing_node_error(client: &Client, node: &OwnNode) -> Error {
    if client.identity().id == node.session && !client.state().is_final() {
        Error::Server(Code::NO_NODE)
    } else {
        Error::SessionExpired
    }
}

/// Implements exclusive locking, in which each contender waits for the one just before it.
fn predecessor(contenders: &[Contender], position: usize) -> LockBlocker {
    match contenders[..position].last() {
        Some(previous) => LockBlocker::One(previous.name.clone()),
        None => LockBlocker::Nothing,
    }
}

/// A lock: one holder at a time, first come, first served. A release wakes only the next waiter.
///
/// The znode of a holder is ephemeral. When its process dies, the next waiter gets the lock after
/// the session timeout; when its connection is lost, it holds the lock until the session expires. A
/// holder that was paused for longer does not know that it has lost it: use the token.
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
    /// A lock at a path, which is created when needed and deleted automatically.
    pub fn new(client: &Client, path: &str) -> Lock {
        Lock { client: client.clone(), dir: path.to_owned() }
    }

    /// Waits for the lock for at most `wait`: `None` means no limit, and zero takes the lock only
    /// if it is free. Returns `None` on timeout. Must not be called in a callback.
    ///
    /// Keep the result in a variable. `lock.acquire(FOREVER)?;` releases the lock immediately, and
    /// the compiler does not warn about a discarded `Option`.
    pub fn acquire(&self, wait: Option<Duration>) -> Result<Option<Held>> {
        self.acquire_as(b"", wait)
    }

    /// Like `acquire`, and stores `data` in the znode to identify the holder.
    pub fn acquire_as(&self, data: &[u8], wait: Option<Duration>) -> Result<Option<Held>> {
        acquire_in_order(&self.client, &self.dir, "lock", data, wait, predecessor)
    }
}

/// A lock for any number of readers or one writer, in order of arrival: a waiting writer blocks
/// later readers. Failures as for [`Lock`].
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
    /// A lock at a path, as for [`Lock::new`].
    pub fn new(client: &Client, path: &str) -> RwLock {
        RwLock { client: client.clone(), dir: path.to_owned() }
    }

    /// Waits for the shared lock; see [`Lock::acquire`].
    pub fn read(&self, wait: Option<Duration>) -> Result<Option<Held>> {
        acquire_in_order(&self.client, &self.dir, "__READ__", b"", wait, |contenders, position| {
            match contenders[..position].iter().rev().find(|contender| contender.is("__WRIT__")) {
                None => LockBlocker::Nothing,
                Some(writer) => LockBlocker::One(writer.name.clone()),
            }
        })
    }

    /// Waits for the exclusive lock; see [`Lock::acquire`].
    pub fn write(&self, wait: Option<Duration>) -> Result<Option<Held>> {
        acquire_in_order(&self.client, &self.dir, "__WRIT__", b"", wait, predecessor)
    }
}

/// A semaphore: at most `permits` holders, first come, first served. All users must give the same
/// number. Failures as for [`Lock`]. Each release wakes all waiters.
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
    /// A semaphore at a path, as for [`Lock::new`], of at least one permit.
    pub fn new(client: &Client, path: &str, permits: usize) -> Result<Semaphore> {
        if permits == 0 {
            return Err(Error::argument("permits", "0; give 1 or more"));
        }
        Ok(Semaphore { client: client.clone(), dir: path.to_owned(), permits })
    }

    /// Waits for a permit; see [`Lock::acquire`].
    pub fn acquire(&self, wait: Option<Duration>) -> Result<Option<Held>> {
        let permits = self.permits;
        acquire_in_order(&self.client, &self.dir, "lease", b"", wait, |_, position| {
            if position < permits { LockBlocker::Nothing } else { LockBlocker::AnyEarlier }
        })
    }
}
