//! Implements leader election on top of the lock recipe.

use std::time::Duration;

use zk_wire::Code;

use super::acquire_error::AcquireError;
use super::holding::{Held, Holding};
use super::lock::Lock;
use super::waiting::RetryDeadline;
use crate::api::client::Client;
use crate::api::convenience::none_if_missing;
use crate::api::multi::Write;
use crate::coordination::lock_queue::sorted_contenders;
use crate::error::{Error, Result};
use crate::runtime::states::States;

/// A leader election in which candidates lead one at a time, in order of arrival.
///
/// A candidate remains the leader until it resigns, its session ends or its process dies. The next
/// candidate then takes over within the session timeout. A leader that was paused for longer than
/// that may believe that it still leads, so use the term as a fencing token.
///
/// ```
/// # let (_doc, client) = include!(concat!(env!("CARGO_MANIFEST_DIR"), "/doctest.rs"));
/// use zkclient::recipes::{Election, FOREVER};
///
/// let election = Election::new(&client, "/scheduler");
/// let leader = election.lead(b"host-1", FOREVER)?;
/// assert_eq!(election.leader()?, Some((b"host-1".to_vec(), leader.term())));
/// leader.resign()?;
/// # Ok::<(), zkclient::Error>(())
/// ```
#[derive(Clone, Debug)]
pub struct Election {
    lock: Lock,
    client: Client,
    dir: String,
}

/// A guard that represents the leadership of an election. Dropping it resigns.
#[derive(Debug)]
#[must_use = "the leader resigns when this value is dropped"]
pub struct Leader(Held);

impl Election {
    /// Returns a handle for the election at `path`. The znode is created on demand and deleted
    /// automatically.
    pub fn new(client: &Client, path: &str) -> Election {
        Election { lock: Lock::new(client, path), client: client.clone(), dir: path.to_owned() }
    }

    /// Joins the election as `name` and waits up to `wait` to become the leader.
    ///
    /// # Errors
    ///
    /// See [`Lock::hold`].
    pub fn lead(
        &self,
        name: &[u8],
        wait: Option<Duration>,
    ) -> std::result::Result<Leader, AcquireError> {
        self.lock.hold_as(name, wait).map(Leader)
    }

    /// Returns the name and term of the current leader, if there is one. The connected server may
    /// lag; call `sync` first for an up-to-date answer.
    ///
    /// # Errors
    ///
    /// Returns the error of a failed request, such as [`Error::SessionExpired`].
    pub fn leader(&self) -> Result<Option<(Vec<u8>, i64)>> {
        Ok(self.candidates(1)?.pop())
    }

    /// Returns the name and term of up to `max` candidates, starting with the leader.
    ///
    /// # Errors
    ///
    /// Returns the error of a failed request, such as [`Error::SessionExpired`].
    pub fn candidates(&self, max: usize) -> Result<Vec<(Vec<u8>, i64)>> {
        let deadline = RetryDeadline::default_for_step();
        let children = none_if_missing(deadline.retry(|| self.client.children(&self.dir, false)))?;
        let mut candidates = Vec::new();
        for contender in sorted_contenders(children.unwrap_or_default()) {
            if candidates.len() == max {
                break;
            }
            let path = format!("{}/{contender}", self.dir);
            match deadline.retry(|| self.client.get(&path, false)) {
                Ok((name, stat)) => candidates.push((name.unwrap_or_default(), stat.czxid)),
                Err(Error::Server(Code::NO_NODE)) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(candidates)
    }
}

impl From<Leader> for Held {
    /// Returns the lock through which the candidate leads. Its token is the term.
    fn from(leader: Leader) -> Held {
        leader.0
    }
}

impl Leader {
    /// Returns the term, which is larger for every later leader. Pass it as a fencing token to the
    /// resources that the leader controls.
    pub fn term(&self) -> i64 {
        self.0.token()
    }

    /// Returns the path of the leader's znode.
    pub fn path(&self) -> &str {
        self.0.path()
    }

    /// Returns an operation that makes a commit depend on this leadership. See [`Held::check`].
    pub fn check(&self) -> Write<'_> {
        self.0.check()
    }

    /// Returns whether this candidate is still the leader.
    pub fn holding(&self) -> Holding {
        self.0.holding()
    }

    /// Calls `listener` when [`Leader::holding`] changes. See [`Held::on_change`] for the rules.
    ///
    /// # Errors
    ///
    /// Fails with [`Error::Closing`] if the client is closed, or [`Error::Forked`] after a fork.
    pub fn on_change(&self, listener: impl Fn(Holding) + Send + Sync + 'static) -> Result<()> {
        self.0.on_change(listener)
    }

    /// Returns the changes of the leadership, for `async` code. See [`Held::states`].
    pub fn states(&self) -> States<Holding> {
        self.0.states()
    }

    /// Resigns, and waits for the server's confirmation.
    ///
    /// # Errors
    ///
    /// See [`Held::release`].
    pub fn resign(self) -> Result<()> {
        self.0.release()
    }
}
