//! Provides the blocking forms of fair locks, read-write locks and semaphores.

use std::time::Duration;

use super::acquire_error::AcquireError;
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
/// use zkclient::recipes::{FOREVER, Lock, NO_WAIT};
///
/// let lock = Lock::new(&client, "/locks/report");
/// let held = lock.hold(FOREVER)?;
/// println!("the fencing token is {}", held.token());
/// assert!(lock.hold(NO_WAIT).unwrap_err().timed_out);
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

    /// Waits up to `wait` for the lock.
    ///
    /// The limit also applies during an outage, but a very short one is extended to allow one
    /// second for a connection and three seconds for each reply of the first attempt.
    ///
    /// A `wait` of `None` means no limit. Zero makes one attempt within the client's call timeout.
    /// In a callback or an event loop, use a [`Contender`](super::Contender) instead.
    ///
    /// The lock is released when the result is dropped, so the compiler warns if you discard it:
    ///
    /// ```compile_fail
    /// #[deny(unused_must_use)]
    /// fn work(lock: &zkclient::recipes::Lock) -> zkclient::Result<()> {
    ///     lock.hold(zkclient::recipes::NO_WAIT)?;
    ///     Ok(())
    /// }
    /// ```
    ///
    /// # Errors
    ///
    /// Fails with [`AcquireError::timed_out`] set if `wait` runs out, and with `NO_NODE` if another
    /// client deletes this client's znode while it is waiting. The [common errors](Client#errors)
    /// also apply.
    pub fn hold(&self, wait: Option<Duration>) -> std::result::Result<Held, AcquireError> {
        self.hold_as(b"", wait)
    }

    /// Waits like [`Lock::hold`], and stores `data` in the znode to identify the holder.
    ///
    /// # Errors
    ///
    /// See [`Lock::hold`].
    pub fn hold_as(
        &self,
        data: &[u8],
        wait: Option<Duration>,
    ) -> std::result::Result<Held, AcquireError> {
        Held::hold(&self.client, &self.dir, LockKind::Exclusive, data, wait)
    }
}

/// A lock that allows any number of readers or one writer.
///
/// It is granted in order of arrival, so a waiting writer blocks later readers. A [`Lock`] on the
/// same path counts as a writer. Failures are handled in the same way as for a [`Lock`].
///
/// ```
/// # let (_doc, client) = include!(concat!(env!("CARGO_MANIFEST_DIR"), "/doctest.rs"));
/// use zkclient::recipes::{NO_WAIT, RwLock};
///
/// let lock = RwLock::new(&client, "/locks/table");
/// let _readers = [lock.hold_read(NO_WAIT)?, lock.hold_read(NO_WAIT)?];
/// assert!(lock.hold_write(NO_WAIT).unwrap_err().timed_out);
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

    /// Waits up to `wait` for shared access.
    ///
    /// # Errors
    ///
    /// See [`Lock::hold`].
    pub fn hold_read(&self, wait: Option<Duration>) -> std::result::Result<Held, AcquireError> {
        Held::hold(&self.client, &self.dir, LockKind::Read, b"", wait)
    }

    /// Waits up to `wait` for exclusive access.
    ///
    /// # Errors
    ///
    /// See [`Lock::hold`].
    pub fn hold_write(&self, wait: Option<Duration>) -> std::result::Result<Held, AcquireError> {
        Held::hold(&self.client, &self.dir, LockKind::Write, b"", wait)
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
/// let _permits = [uploads.hold(NO_WAIT)?, uploads.hold(NO_WAIT)?];
/// assert!(uploads.hold(NO_WAIT).unwrap_err().timed_out);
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

    /// Waits up to `wait` for a permit.
    ///
    /// # Errors
    ///
    /// See [`Lock::hold`].
    pub fn hold(&self, wait: Option<Duration>) -> std::result::Result<Held, AcquireError> {
        Held::hold(&self.client, &self.dir, LockKind::Semaphore(self.permits), b"", wait)
    }
}
