//! Barriers: a gate that one client opens, and a double barrier that a group enters and leaves
//! together.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use zk_wire::Code;

use super::contender::ensure_container;
use super::waiting::{RetryDeadline, WatchWaiter, delete_later};
use crate::api::calls::Mode;
use crate::api::client::Client;
use crate::error::{Error, Result};

/// A barrier that blocks clients for as long as its znode exists.
///
/// The znode is persistent: if the client that set it dies, the barrier stays until another client
/// removes it.
///
/// ```
/// # let (_doc, client) = include!(concat!(env!("CARGO_MANIFEST_DIR"), "/doctest.rs"));
/// use zkclient::recipes::{Barrier, NO_WAIT};
///
/// let maintenance = Barrier::new(&client, "/maintenance");
/// maintenance.set()?;
/// assert!(!maintenance.wait(NO_WAIT)?);
/// maintenance.remove()?;
/// assert!(maintenance.wait(NO_WAIT)?);
/// # Ok::<(), zkclient::Error>(())
/// ```
#[derive(Clone, Debug)]
pub struct Barrier {
    client: Client,
    path: String,
}

impl Barrier {
    /// Returns a handle for the barrier at `path`, without setting it.
    pub fn new(client: &Client, path: &str) -> Barrier {
        Barrier { client: client.clone(), path: path.to_owned() }
    }

    /// Sets the barrier, unless it is already set.
    ///
    /// # Errors
    ///
    /// Returns the error of a failed request, such as [`Error::SessionExpired`].
    pub fn set(&self) -> Result<()> {
        let deadline = RetryDeadline::default_for_step();
        loop {
            match deadline.retry(|| self.client.create(&self.path, b"", Mode::Persistent)) {
                Ok(_) | Err(Error::Server(Code::NODE_EXISTS)) => return Ok(()),
                Err(Error::Server(Code::NO_NODE)) => {
                    ensure_container(
                        &self.client,
                        zk_wire::path::parent(&self.path).unwrap_or_default(),
                    )?;
                }
                Err(error) => return Err(error),
            }
        }
    }

    /// Removes the barrier, which releases all waiting clients.
    ///
    /// # Errors
    ///
    /// Returns the error of a failed request, such as [`Error::SessionExpired`].
    pub fn remove(&self) -> Result<()> {
        let deadline = RetryDeadline::default_for_step();
        match deadline.retry(|| self.client.delete(&self.path, -1)) {
            Ok(()) | Err(Error::Server(Code::NO_NODE)) => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// Waits until the barrier is removed. Returns false if the optional `wait` limit is reached
    /// first.
    ///
    /// # Errors
    ///
    /// Returns the error of a failed request, such as [`Error::SessionExpired`].
    pub fn wait(&self, wait: Option<Duration>) -> Result<bool> {
        let deadline = RetryDeadline::new(wait);
        loop {
            let mut waiter = WatchWaiter::new(&self.client, deadline);
            match waiter.exists(&self.path) {
                Err(Error::Server(Code::NO_NODE)) => return Ok(true),
                Err(error) => return Err(error),
                Ok(_) => {}
            }
            if !waiter.wait() {
                return Ok(false);
            }
        }
    }
}

/// A barrier that a fixed number of participants enter and leave together.
///
/// Each participant has an ephemeral znode. A participant that dies before the group is complete
/// must enter again. If it dies after that, it is treated as having left. Use a new path for each
/// round.
///
/// ```
/// # let (_doc, client) = include!(concat!(env!("CARGO_MANIFEST_DIR"), "/doctest.rs"));
/// use zkclient::recipes::{DoubleBarrier, FOREVER};
///
/// let take_part = || {
///     let round = DoubleBarrier::new(&client, "/rounds/1", 2)?;
///     round.enter(FOREVER)?;
///     // Both participants are here now.
///     round.leave(FOREVER)
/// };
/// std::thread::scope(|scope| {
///     let other = scope.spawn(take_part);
///     assert_eq!((take_part(), other.join().unwrap()), (Ok(true), Ok(true)));
/// });
/// # Ok::<(), zkclient::Error>(())
/// ```
#[derive(Debug)]
pub struct DoubleBarrier {
    client: Client,
    dir: String,
    count: usize,
    own: String,
    /// Whether `own` may have been created since its last background deletion.
    needs_cleanup: Arc<AtomicBool>,
}

/// The znode that signals that enough participants have entered.
const READY: &str = "ready";

impl DoubleBarrier {
    /// Returns a handle for the double barrier at `path`, for `count` participants.
    ///
    /// # Errors
    ///
    /// Fails with [`Error::BadArgument`] if `count` is zero.
    pub fn new(client: &Client, path: &str, count: usize) -> Result<DoubleBarrier> {
        if count == 0 {
            return Err(Error::argument("count", "must be at least 1, not 0"));
        }
        let own = format!("{path}/{}", super::contender::random_id());
        Ok(DoubleBarrier {
            client: client.clone(),
            dir: path.to_owned(),
            count,
            own,
            needs_cleanup: Arc::default(),
        })
    }

    fn participant_count(&self, deadline: RetryDeadline) -> Result<usize> {
        let names = deadline.retry(|| self.client.children(&self.dir, false))?;
        Ok(names.iter().filter(|name| *name != READY).count())
    }

    /// Enters the barrier and waits for the other participants to enter. On timeout, this leaves
    /// the barrier and returns false.
    ///
    /// # Errors
    ///
    /// Returns the error of a failed request, such as [`Error::SessionExpired`].
    pub fn enter(&self, wait: Option<Duration>) -> Result<bool> {
        let entered = self.join_and_wait(RetryDeadline::new(wait));
        match entered {
            Ok(true) => {}
            Ok(false) => self.delete_own_node(RetryDeadline::default_for_step())?,
            Err(_) => self.clean_up_later(),
        }
        entered
    }

    fn join_and_wait(&self, deadline: RetryDeadline) -> Result<bool> {
        ensure_container(&self.client, &self.dir)?;
        let ready = format!("{}/{READY}", self.dir);
        // The names are fixed, so a retry after a lost reply finds its own znode.
        let create = |path| match deadline.retry(|| self.client.create(path, b"", Mode::Ephemeral))
        {
            Ok(_) | Err(Error::Server(Code::NODE_EXISTS)) => Ok(()),
            Err(error) => Err(error),
        };
        self.needs_cleanup.store(true, Ordering::Relaxed);
        create(&self.own)?;
        loop {
            let mut waiter = WatchWaiter::new(&self.client, deadline);
            match waiter.exists(&ready) {
                Err(Error::Server(Code::NO_NODE)) => {}
                result => return result.map(|_| true),
            }
            if self.participant_count(deadline)? >= self.count {
                return create(&ready).map(|()| true);
            }
            if !waiter.wait() {
                return Ok(false);
            }
        }
    }

    fn delete_own_node(&self, deadline: RetryDeadline) -> Result<()> {
        match deadline.retry(|| self.client.delete(&self.own, -1)) {
            Ok(()) | Err(Error::Server(Code::NO_NODE)) => Ok(()),
            Err(error) => {
                self.clean_up_later();
                Err(error)
            }
        }
    }

    /// Deletes this participant's znode in the background. This happens once per entry, so that a
    /// caller that retries on a full queue cannot grow the queue without limit.
    fn clean_up_later(&self) {
        if self.needs_cleanup.swap(false, Ordering::Relaxed) {
            delete_later(&self.client, vec![self.own.clone()]);
        }
    }

    /// Leaves the barrier and waits for all other participants to leave. Returns false on timeout.
    ///
    /// # Errors
    ///
    /// Returns the error of a failed request, such as [`Error::SessionExpired`].
    pub fn leave(&self, wait: Option<Duration>) -> Result<bool> {
        let deadline = RetryDeadline::new(wait);
        self.delete_own_node(deadline)?;
        loop {
            let mut waiter = WatchWaiter::new(&self.client, deadline);
            let names = match waiter.children(&self.dir) {
                // The last participant has left, and the container was deleted.
                Err(Error::Server(Code::NO_NODE)) => return Ok(true),
                names => names?,
            };
            if names.iter().all(|name| name == READY) {
                return Ok(true);
            }
            if !waiter.wait() {
                return Ok(false);
            }
        }
    }
}
