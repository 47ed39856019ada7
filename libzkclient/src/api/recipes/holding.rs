//! Defines [`Held`], and the blocking wait that turns a contender into a holder.

use std::time::{Duration, Instant};

use zk_wire::Code;

use super::acquire_error::AcquireError;
use super::contender::{Contender, ContenderState, Grant};
use super::session_check::SessionCheck;
use super::waiting::{CLEANUP_WAIT_MS, STEP_LIMIT, request_wait_min};
use crate::api::call::join;
use crate::api::client::{Client, RecipeHandle};
use crate::api::multi::Write;
use crate::coordination::{LockKind, RecipeStatus};
use crate::error::{Error, Result};
use crate::runtime::states::{AwaitedState, States};
use crate::state::State;

/// The status of an acquired lock, permit or leadership.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Holding {
    /// The lock is held, as far as the client knows. The server's view may differ for up to the
    /// session timeout, so only a fencing token guarantees exclusive access.
    Held,
    /// The connection is lost. The lock is held until the session expires, but a disconnected
    /// client cannot detect the expiry. Stop any work that must be exclusive.
    Suspect,
    /// The lock is lost, because the session expired or another client deleted the znode.
    Lost,
}

/// A guard for an acquired lock or semaphore permit.
///
/// The lock is released when you call `release` or drop the guard, when the session ends, or when
/// the process dies.
#[derive(Debug)]
#[must_use = "the lock or permit is released when this value is dropped"]
pub struct Held {
    pub(crate) recipe: RecipeHandle,
    grant: Grant,
}

impl Held {
    pub(crate) fn new(contender: Contender, grant: Grant) -> Held {
        Held { recipe: contender.recipe, grant }
    }

    /// Works like `acquire`, but fails if the wait runs out.
    pub(super) fn hold(
        client: &Client,
        path: &str,
        kind: LockKind,
        data: &[u8],
        wait: Option<Duration>,
    ) -> std::result::Result<Held, AcquireError> {
        let held = Held::acquire(client, path, kind, data, wait)?;
        held.ok_or_else(|| match wait {
            Some(wait) => AcquireError::after_wait(path, wait),
            // Without a time limit, the wait ends empty only if the contender is closed.
            None => AcquireError::new(path, Error::Closing),
        })
    }

    /// Opens a contender and waits for it. Returns `None` if the wait runs out.
    pub(crate) fn acquire(
        client: &Client,
        path: &str,
        kind: LockKind,
        data: &[u8],
        wait: Option<Duration>,
    ) -> std::result::Result<Option<Held>, AcquireError> {
        let without_step = |error| AcquireError::new(path, error);
        client.check_may_block().map_err(without_step)?;
        if client.state() == State::ReadOnly {
            return Err(without_step(Error::Server(Code::NOT_READ_ONLY)));
        }
        let started = Instant::now();
        let session_check = SessionCheck::new(client);
        let contender = Contender::open(client, path, kind, data).map_err(without_step)?;
        let recipe = &contender.recipe;
        // Even the shortest wait must be able to acquire a free lock.
        if wait != Some(Duration::ZERO) {
            wait_while_server_answers(recipe, started);
        } else if is_joining(&recipe.wait_while(started, client.call_timeout(), is_joining)) {
            let maybe_executed = client.state().is_connected();
            let waited_ms = client.call_timeout_ms();
            return Err(without_step(Error::Timeout { waited_ms, maybe_executed }));
        }

        let status = recipe.wait_while(started, wait, |status| {
            !matches!(status, RecipeStatus::Held { .. } | RecipeStatus::Failed { .. })
        });
        if let RecipeStatus::Failed { error, step, .. } = status {
            if error == Error::Server(Code::NO_NODE) {
                session_check.run(client).map_err(without_step)?;
            }
            return Err(AcquireError::at_step(step, error));
        }
        if let ContenderState::Held(grant) = ContenderState::new(status, client.chroot()) {
            return Ok(Some(Held::new(contender, grant)));
        }
        recipe.close_within(Duration::from_millis(CLEANUP_WAIT_MS));
        Ok(None)
    }

    /// Returns the fencing token, which you should pass to the protected resource with each
    /// request.
    ///
    /// The token is the znode's czxid, so it is larger for every later holder of any lock in the
    /// ensemble.
    pub fn token(&self) -> i64 {
        self.grant.token()
    }

    /// Returns the path of the holder's znode.
    pub fn path(&self) -> &str {
        self.grant.path()
    }

    /// Returns an operation that makes a commit depend on this lock. See [`Grant::check`].
    pub fn check(&self) -> Write<'_> {
        self.grant.check()
    }

    /// Returns whether the lock is still held. A forked child does not hold its parent's locks.
    pub fn holding(&self) -> Holding {
        let client = self.recipe.client();
        if client.check_same_process().is_err() {
            return Holding::Lost;
        }
        // Session watchers may ask before the holder has read its znode on the new connection.
        let state = client.state();
        if state.is_final() || matches!(self.recipe.status(), RecipeStatus::Failed { .. }) {
            Holding::Lost
        } else if state == State::Connected {
            Holding::Held
        } else {
            Holding::Suspect
        }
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
        let path = join(self.recipe.client().chroot(), self.path()).into();
        let known = RecipeStatus::Held { token: self.token(), path };
        self.recipe.listen(Some(known), move |status| listener(Holding::new(status)))
    }

    /// Returns the changes of the lock's state, for `async` code.
    ///
    /// The first state is always [`Holding::Suspect`] or [`Holding::Lost`], and arrives immediately
    /// if the lock is already in doubt. To stop exclusive work in time, run it in a `select!` with
    /// [`States::recv`].
    pub fn states(&self) -> States<Holding> {
        self.recipe.states(Some(Holding::Held), Holding::new)
    }

    /// Releases the lock and waits for the server's confirmation.
    ///
    /// # Errors
    ///
    /// Fails if the server refuses the delete, the session has ended, or the confirmation does not
    /// arrive in time. After a timeout, [`Error::InCallback`] or the `SYSTEM_ERROR` of a full disk,
    /// the delete continues in the background.
    pub fn release(self) -> Result<()> {
        self.recipe.close()
    }
}

impl Holding {
    fn new(status: RecipeStatus) -> Holding {
        match status {
            RecipeStatus::Held { .. } => Holding::Held,
            RecipeStatus::Suspect => Holding::Suspect,
            _ => Holding::Lost,
        }
    }
}

impl AwaitedState for Holding {
    fn is_interruption(&self) -> bool {
        *self != Holding::Held
    }
}

fn is_joining(status: &RecipeStatus) -> bool {
    *status == RecipeStatus::Joining
}

/// Waits for a contender to learn its position in the queue, for as long as replies keep arriving.
fn wait_while_server_answers(recipe: &RecipeHandle, started: Instant) {
    let client = recipe.client();
    while started.elapsed() < STEP_LIMIT {
        let replies = client.counters().replies;
        let status = recipe.wait_while(Instant::now(), Some(request_wait_min(client)), is_joining);
        if !is_joining(&status) || client.counters().replies == replies {
            return;
        }
    }
}
