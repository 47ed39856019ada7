//! Provides the blocking forms of fair locks, read-write locks and semaphores.

use std::time::Duration;

use super::holding::Held;
use crate::api::client::Client;
use crate::coordination::LockKind;
use crate::error::Result;

/// An exclusive lock that is granted in order of arrival. A release wakes only the next waiter.
///
/// The holder's znode is ephemeral. If the holder dies or loses its connection, the next waiter
/// gets the lock when the holder's session expires. A holder that was paused for longer than the
/// session timeout does not know that it has lost the lock, so protect resources with the fencing
/// token.
///
/// ```
/// # let (_doc, client) = include!(concat!(env!("CARGO_MANIFEST_DIR"), "/doctest.rs"));
/// use zkclient::recipes::{Lock, NO_WAIT};
///
/// let lock = Lock::new(&client, "/locks/report");
/// let held = lock.hold()?;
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

    /// Waits for the lock without a time limit.
    ///
    /// The lock is released when the result is dropped, so the compiler warns if you discard it:
    ///
    /// ```compile_fail
    /// #[deny(unused_must_use)]
    /// fn work(lock: &zkclient::recipes::Lock) -> zkclient::Result<()> {
    ///     lock.hold()?;
    ///     Ok(())
    /// }
    /// ```
    ///
    /// # Errors
    ///
    /// See [`Lock::acquire`].
    pub fn hold(&self) -> Result<Held> {
        Held::hold(&self.client, &self.dir, LockKind::Exclusive, b"")
    }

    /// Waits up to `wait` to acquire the lock, and returns `None` on timeout.
    ///
    /// The limit also applies during an outage, but a very short one is extended to allow one
    /// second for a connection and three seconds for each reply of the first attempt.
    ///
    /// A `wait` of `None` means no limit. Zero makes one attempt within the client's call timeout.
    /// In a callback or an event loop, use a [`Contender`](super::Contender) instead.
    ///
    /// To wait without a limit, prefer [`Lock::hold`]. `lock.acquire(FOREVER)?;` releases the lock
    /// immediately, and the compiler does not warn about a discarded `Option`.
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
        Held::acquire(&self.client, &self.dir, LockKind::Exclusive, data, wait)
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

    /// Waits for shared access without a time limit.
    ///
    /// # Errors
    ///
    /// See [`Lock::acquire`].
    pub fn hold_read(&self) -> Result<Held> {
        Held::hold(&self.client, &self.dir, LockKind::Read, b"")
    }

    /// Waits for exclusive access without a time limit.
    ///
    /// # Errors
    ///
    /// See [`Lock::acquire`].
    pub fn hold_write(&self) -> Result<Held> {
        Held::hold(&self.client, &self.dir, LockKind::Write, b"")
    }

    /// Waits up to `wait` for shared access, and returns `None` on timeout.
    ///
    /// # Errors
    ///
    /// See [`Lock::acquire`].
    pub fn read(&self, wait: Option<Duration>) -> Result<Option<Held>> {
        Held::acquire(&self.client, &self.dir, LockKind::Read, b"", wait)
    }

    /// Waits up to `wait` for exclusive access, and returns `None` on timeout.
    ///
    /// # Errors
    ///
    /// See [`Lock::acquire`].
    pub fn write(&self, wait: Option<Duration>) -> Result<Option<Held>> {
        Held::acquire(&self.client, &self.dir, LockKind::Write, b"", wait)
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
    /// Fails with [`Error::BadArgument`](crate::Error::BadArgument) if `permits` is zero.
    pub fn new(client: &Client, path: &str, permits: usize) -> Result<Semaphore> {
        LockKind::Semaphore(permits).check()?;
        Ok(Semaphore { client: client.clone(), dir: path.to_owned(), permits })
    }

    /// Waits for a permit without a time limit.
    ///
    /// # Errors
    ///
    /// See [`Lock::acquire`].
    pub fn hold(&self) -> Result<Held> {
        Held::hold(&self.client, &self.dir, LockKind::Semaphore(self.permits), b"")
    }

    /// Waits up to `wait` for a permit, and returns `None` on timeout.
    ///
    /// # Errors
    ///
    /// See [`Lock::acquire`].
    pub fn acquire(&self, wait: Option<Duration>) -> Result<Option<Held>> {
        Held::acquire(&self.client, &self.dir, LockKind::Semaphore(self.permits), b"", wait)
    }
}
