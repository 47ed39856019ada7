//! Barriers: a gate that one client opens, and a double barrier that a group enters and leaves
//! together.

use std::sync::Arc;
use std::time::Duration;

use zk_wire::Code;

use super::waiting::{
    CLEANUP_WAIT_MS, RetryDeadline, WatchWaiter, create_container, ensure_znode, is_request_lost,
    is_unanswered, remove_unused_watch,
};
use crate::api::calls::{self, Mode};
use crate::api::client::Client;
use crate::api::convenience::none_if_missing;
use crate::coordination::lock_queue::format_id;
use crate::error::{Error, Result};
use crate::runtime::clock::random_id;
use crate::runtime::sync::{Mutex, locked};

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
        ensure_znode(&self.client, &self.path, Mode::Persistent, RetryDeadline::default_for_step())
    }

    /// Removes the barrier, which releases all waiting clients.
    ///
    /// # Errors
    ///
    /// Returns the error of a failed request, such as [`Error::SessionExpired`].
    pub fn remove(&self) -> Result<()> {
        let deadline = RetryDeadline::default_for_step();
        none_if_missing(deadline.retry(|| self.client.delete(&self.path, -1))).map(drop)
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
                Err(error) => return deadline.or_timed_out(Err(error), false),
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
    needs_cleanup: Arc<Mutex<bool>>,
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
        let own = format!("{path}/{}", format_id(random_id()));
        Ok(DoubleBarrier {
            client: client.clone(),
            dir: path.to_owned(),
            count,
            own,
            needs_cleanup: Arc::default(),
        })
    }

    /// Enters the barrier and waits for the other participants to enter. On timeout, this leaves
    /// the barrier and returns false.
    ///
    /// # Errors
    ///
    /// Returns the error of a failed request, such as [`Error::SessionExpired`].
    pub fn enter(&self, wait: Option<Duration>) -> Result<bool> {
        let deadline = RetryDeadline::new(wait);
        let entered = deadline.or_timed_out(self.join_and_wait(deadline), false);
        match entered {
            Ok(true) => {}
            Ok(false) => self.withdraw()?,
            Err(_) => self.clean_up_later(),
        }
        entered
    }

    fn ready_path(&self) -> String {
        format!("{}/{READY}", self.dir)
    }

    fn join_and_wait(&self, deadline: RetryDeadline) -> Result<bool> {
        // In an outage, this fails before there is anything to clean up.
        create_container(&self.client, &self.dir, deadline)?;
        *locked(&self.needs_cleanup) = true;
        // The names are fixed, so a retry after a lost reply finds its own znode.
        ensure_znode(&self.client, &self.own, Mode::Ephemeral, deadline)?;
        let ready = self.ready_path();
        loop {
            let mut waiter = WatchWaiter::new(&self.client, deadline);
            match waiter.exists_or_watch_creation(&ready) {
                Err(Error::Server(Code::NO_NODE)) => {}
                result => return result.map(|_| true),
            }
            let names = deadline.run(&self.client, || calls::children(&self.dir, false))?;
            if names.iter().filter(|name| *name != READY).count() >= self.count {
                ensure_znode(&self.client, &ready, Mode::Ephemeral, deadline)?;
                return Ok(true);
            }
            if !waiter.wait() {
                return Ok(false);
            }
        }
    }

    /// Deletes this participant's znode after a timeout, without waiting for a connection.
    fn withdraw(&self) -> Result<()> {
        if !self.client.state().is_connected() {
            self.clean_up_later();
            return Ok(());
        }
        remove_unused_watch(&self.client, &self.ready_path());
        let deleted = self.client.run_with(calls::delete(&self.own, -1), None, CLEANUP_WAIT_MS);
        match self.on_delete_result(deleted) {
            Err(error) if is_unanswered(&error) => Ok(()),
            result => result,
        }
    }

    /// Continues in the background if this participant's znode could not be deleted.
    fn on_delete_result(&self, result: Result<()>) -> Result<()> {
        match result {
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
        if std::mem::take(&mut *locked(&self.needs_cleanup)) {
            delete_unless_reentered(&self.client, &self.own, &self.needs_cleanup);
        }
    }

    /// Leaves the barrier and waits for all other participants to leave. Returns false on timeout.
    ///
    /// # Errors
    ///
    /// Returns the error of a failed request, such as [`Error::SessionExpired`].
    pub fn leave(&self, wait: Option<Duration>) -> Result<bool> {
        let deadline = RetryDeadline::new(wait);
        deadline.or_timed_out(self.leave_and_wait(deadline), false)
    }

    fn leave_and_wait(&self, deadline: RetryDeadline) -> Result<bool> {
        self.on_delete_result(deadline.run(&self.client, || calls::delete(&self.own, -1)))?;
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

/// Deletes a participant's znode in the background. Retries stop when the participant enters again,
/// because they would delete the new entry.
fn delete_unless_reentered(client: &Client, path: &str, needs_cleanup: &Arc<Mutex<bool>>) {
    // The flag stays locked until the request is queued, so a later create follows the delete.
    let has_reentered = locked(needs_cleanup);
    if *has_reentered {
        return;
    }
    let retry_client = client.clone();
    let retry_path = path.to_owned();
    let needs_cleanup = needs_cleanup.clone();
    client.start_background(calls::delete(path, -1), None, move |result| {
        if result.is_err_and(|error| is_request_lost(&error)) {
            delete_unless_reentered(&retry_client, &retry_path, &needs_cleanup);
        }
    });
}
