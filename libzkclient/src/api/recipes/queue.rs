//! Implements a distributed FIFO queue with optional priorities.
//!
//! ```text
//! QUEUE/entry-100-0000000007               an item: priority and number
//! QUEUE/claims/entry-100-0000000007        its claim: ephemeral, one name for all workers
//! QUEUE/claims/entry-100-0000000007-by-ID  the proof of that claim: ephemeral, a unique name
//! ```
//!
//! A claim and its proof are always created and deleted in the same transaction, and a new claim
//! deletes the proofs of earlier claims. This prevents a worker that has lost its claim from
//! deleting another worker's claim.

use std::collections::HashSet;
use std::time::Duration;

use zk_wire::Code;

use super::queue_index::QueueIndex;
use super::queue_listing::{CLAIMS, QueueListing, UnclaimedItem};
use super::waiting::{RetryDeadline, WatchWaiter, delete_later, ensure_znode, is_unanswered};
use crate::api::calls::{self, Mode};
use crate::api::client::Client;
use crate::api::convenience::none_if_missing;
use crate::api::multi::{CommitError, Outcome, Write, multi};
use crate::coordination::lock_queue::format_id;
use crate::error::{Error, Result};
use crate::runtime::clock::random_id;

/// A queue of small items, kept in persistent znodes, which outlive all sessions.
///
/// Items of equal priority are delivered in order of arrival. There are two ways to consume items,
/// and both skip an item that is claimed. Their average cost does not depend on the queue's length.
///
/// `take` removes an item before returning it, so delivery is at most once. The item is lost if the
/// consumer dies before processing it, or if the connection is lost before the reply. In the second
/// case, the call returns an error.
///
/// `claim` leaves the item in the queue until the consumer marks it as done, so delivery is at
/// least once. If the consumer dies or its session expires, another consumer gets the item with a
/// larger fencing token.
///
/// ```
/// # let (_doc, client) = include!(concat!(env!("CARGO_MANIFEST_DIR"), "/doctest.rs"));
/// use zkclient::recipes::{NO_WAIT, Queue};
///
/// let queue = Queue::new(&client, "/jobs");
/// queue.put(b"resize 7.png")?;
/// while let Some(job) = queue.claim(NO_WAIT)? {
///     assert_eq!(job.data(), b"resize 7.png");
///     job.done()?;
/// }
/// assert!(queue.is_empty()?);
/// # Ok::<(), zkclient::Error>(())
/// ```
#[derive(Clone, Debug)]
pub struct Queue {
    client: Client,
    dir: String,
}

/// The largest priority value. Items with lower values are delivered first.
pub const PRIORITY_MAX: u16 = 999;

impl Queue {
    /// Returns a handle for the queue at `path`. The znode is created on demand.
    pub fn new(client: &Client, path: &str) -> Queue {
        Queue { client: client.clone(), dir: path.to_owned() }
    }

    /// Adds an item with the default priority of 100.
    ///
    /// # Errors
    ///
    /// Fails with one of the [common errors](Client#errors). The request is not retried after a
    /// connection loss, because the item may already have been added.
    pub fn put(&self, data: &[u8]) -> Result<()> {
        self.put_with(data, 100)
    }

    /// Adds an item with a priority from 0 to 999. Items with lower values are delivered first.
    ///
    /// # Errors
    ///
    /// Fails with [`Error::BadArgument`] if the priority is out of range. The errors of
    /// [`Queue::put`] also apply.
    pub fn put_with(&self, data: &[u8], priority: u16) -> Result<()> {
        if priority > PRIORITY_MAX {
            let reason = format!("must be between 0 and {PRIORITY_MAX}, not {priority}");
            return Err(Error::argument("priority", reason));
        }
        let path = format!("{}/entry-{priority:03}-", self.dir);
        loop {
            match self.client.create(&path, data, Mode::PersistentSequential) {
                Ok(_) => return Ok(()),
                Err(Error::Server(Code::NO_NODE)) => {
                    self.ensure_znode(&self.dir, RetryDeadline::default_for_step())?;
                }
                Err(error) => return Err(error),
            }
        }
    }

    /// Creates `path` as a persistent znode. A container would be deleted whenever it became empty.
    fn ensure_znode(&self, path: &str, deadline: RetryDeadline) -> Result<()> {
        ensure_znode(&self.client, path, Mode::Persistent, deadline)
    }

    /// Returns the number of items, including claimed items.
    ///
    /// # Errors
    ///
    /// Fails with one of the [common errors](Client#errors).
    pub fn len(&self) -> Result<usize> {
        let deadline = RetryDeadline::default_for_step();
        let index = QueueIndex::current(&self.client, &self.dir, deadline)?;
        if let Some(length) = index.and_then(|index| index.read(QueueListing::len)) {
            return Ok(length);
        }
        let names =
            none_if_missing(deadline.run(&self.client, || calls::children(&self.dir, false)))?;
        Ok(QueueListing::new(names.unwrap_or_default(), None).len())
    }

    /// Returns whether the queue contains no items.
    ///
    /// # Errors
    ///
    /// Fails with one of the [common errors](Client#errors).
    pub fn is_empty(&self) -> Result<bool> {
        Ok(self.len()? == 0)
    }

    /// Removes and returns the first unclaimed item, waiting up to `wait` for one to arrive.
    ///
    /// Returns `None` on timeout. Delivery is at most once, as described for [`Queue`]. To avoid
    /// losing an item, the request that removes it is limited by the call timeout, not by `wait`.
    ///
    /// # Errors
    ///
    /// Fails with one of the [common errors](Client#errors). If [`Error::maybe_executed`] is true,
    /// an item may have been lost.
    pub fn take(&self, wait: Option<Duration>) -> Result<Option<Vec<u8>>> {
        let deadline = RetryDeadline::new(wait);
        let mut may_have_lost_item = false;
        let taken = self.first_available(deadline, |item| {
            let path = format!("{}/{}", self.dir, item.name);
            loop {
                let (data, stat) = match deadline.run(&self.client, || calls::get(&path, false)) {
                    Err(Error::Server(Code::NO_NODE)) => return Ok(None),
                    result => result?,
                };
                match self.delete_unless_claimed(item, &path, stat.version) {
                    Ok(is_deleted) => return Ok(is_deleted.then(|| data.unwrap_or_default())),
                    Err(Error::Server(Code::NO_NODE)) => return Ok(None),
                    Err(Error::Server(Code::BAD_VERSION)) if deadline.is_overdue() => {
                        return Ok(None);
                    }
                    Err(Error::Server(Code::BAD_VERSION)) => {}
                    Err(error) => {
                        may_have_lost_item = error.maybe_executed();
                        if may_have_lost_item || !is_unanswered(&error) || deadline.has_passed() {
                            return Err(error);
                        }
                    }
                }
            }
        });
        if may_have_lost_item { taken } else { deadline.or_timed_out(taken, None) }
    }

    /// Deletes an item, or returns false if it is claimed.
    ///
    /// A transaction can check that a znode is absent only by creating and deleting it. That znode
    /// is the claim, or the parent of all claims if no worker has created it yet.
    fn delete_unless_claimed(
        &self,
        item: &UnclaimedItem,
        path: &str,
        version: i32,
    ) -> Result<bool> {
        let claims_dir = format!("{}/{CLAIMS}", self.dir);
        let claim = format!("{claims_dir}/{}", item.name);
        let mut has_claims_znode = item.has_claims_znode;
        loop {
            let absent = if has_claims_znode { &claim } else { &claims_dir };
            let acl = self.client.default_acl();
            let writes = [
                Write::Delete(path, version),
                Write::Create { path: absent, data: None, acl, mode: Mode::Persistent },
                Write::Delete(absent, -1),
            ];
            let Err(failure) = self.client.commit(&writes) else { return Ok(true) };
            match (failure.index, failure.error.code()) {
                (None | Some(0), _) => return Err(failure.error),
                (_, Code::NODE_EXISTS) if has_claims_znode => return Ok(false),
                (_, Code::NODE_EXISTS) => has_claims_znode = true,
                (_, Code::NO_NODE) if has_claims_znode => has_claims_znode = false,
                // An ACL or a quota forbids the check, so the consumer must rely on its listing.
                _ => return self.client.delete(path, version).map(|()| true),
            }
        }
    }

    /// Claims the first unclaimed item, waiting up to `wait` for one to arrive.
    ///
    /// Returns `None` on timeout. Delivery is at least once, as described for [`Queue`].
    ///
    /// # Errors
    ///
    /// Returns the error of a failed request, such as [`Error::SessionExpired`], or `NO_AUTH` if
    /// the server denies the claim.
    pub fn claim(&self, wait: Option<Duration>) -> Result<Option<Claimed>> {
        let claim_id = format_id(random_id());
        let deadline = RetryDeadline::new(wait);
        let claimed =
            self.first_available(deadline, |item| self.try_claim(item, &claim_id, deadline));
        deadline.or_timed_out(claimed, None)
    }

    fn try_claim(
        &self,
        item: &UnclaimedItem,
        claim_id: &str,
        deadline: RetryDeadline,
    ) -> Result<Option<Claimed>> {
        let name = &item.name;
        let path = &format!("{}/{name}", self.dir);
        let claims_dir = format!("{}/{CLAIMS}", self.dir);
        let stale = item.stale_proofs.iter().map(|proof| format!("{claims_dir}/{proof}"));
        let stale: Vec<String> = stale.collect();
        let claim = format!("{claims_dir}/{name}");
        let proof = format!("{claims_dir}/{name}-by-{claim_id}");
        let acl = self.client.default_acl();
        let data = Some(claim_id.as_bytes());
        let create = |path| Write::Create { path, data, acl, mode: Mode::Ephemeral };
        // The check prevents a stale claim on an item that is already done.
        let mut writes = vec![Write::Check(path, -1), create(&claim), create(&proof)];
        writes.extend(stale.iter().map(|path| Write::Delete(path, -1)));

        // Create the guard first, so that any error below releases a claim that was made.
        let mut claimed = Claimed {
            client: self.client.clone(),
            entry: path.to_owned(),
            claim: Some([proof.clone(), claim.clone()]),
            token: 0,
            data: Vec::new(),
        };
        let mut attempts = 0;
        let outcomes = deadline.run(&self.client, || {
            attempts += 1;
            multi(&writes)
        })?;
        let is_refused = attempts == 1 && outcomes.first() != Some(&Outcome::Checked);

        // A retry after a lost reply fails if the first attempt created the claim. The proof shows
        // whether the claim belongs to this client.
        let proof_stat = if is_refused {
            Err(Error::Server(Code::NO_NODE))
        } else {
            deadline.run(&self.client, || calls::exists(&proof, false))
        };
        if let Err(Error::Server(Code::NO_NODE)) = proof_stat {
            claimed.claim = None;
            check_not_denied(&outcomes)?;
            let [Outcome::Failed(_), Outcome::Failed(Code::NO_NODE), ..] = outcomes[..] else {
                return Ok(None);
            };
            self.ensure_znode(&claims_dir, deadline)?;
            return self.try_claim(item, claim_id, deadline);
        }

        claimed.token = proof_stat?.czxid;
        claimed.data =
            deadline.run(&self.client, || calls::get(path, false))?.0.unwrap_or_default();
        Ok(Some(claimed))
    }

    /// Calls `attempt` on each unclaimed item in order until it returns a value, waiting for changes
    /// if necessary.
    fn first_available<T>(
        &self,
        deadline: RetryDeadline,
        mut attempt: impl FnMut(&UnclaimedItem) -> Result<Option<T>>,
    ) -> Result<Option<T>> {
        let mut try_in_order =
            |first_unclaimed: &dyn Fn(&HashSet<String>) -> Option<UnclaimedItem>| {
                // Each search starts at the head, where an index may have gained an urgent item.
                let mut tried = HashSet::new();
                while let Some(item) = first_unclaimed(&tried) {
                    let result = attempt(&item)?;
                    // Faster consumers could win every remaining item.
                    if result.is_some() || deadline.is_overdue() {
                        return Ok(result);
                    }
                    tried.insert(item.name);
                }
                Ok::<_, Error>(None)
            };

        if let Some(index) = QueueIndex::current(&self.client, &self.dir, deadline)? {
            let result = try_in_order(&|tried| index.read(|it| it.first_unclaimed(tried))?)?;
            if result.is_some() || deadline.is_overdue() {
                return Ok(result);
            }
        }
        loop {
            let mut waiter = WatchWaiter::new(&self.client, deadline);
            let listing = self.list_and_watch(&mut waiter, deadline)?;
            let result = try_in_order(&|tried| listing.first_unclaimed(tried))?;
            if result.is_some() || !waiter.wait() {
                return Ok(result);
            }
        }
    }

    /// Lists and watches the items. The claims are watched too, because releasing a claim makes its
    /// item available.
    fn list_and_watch(
        &self,
        waiter: &mut WatchWaiter<'_>,
        deadline: RetryDeadline,
    ) -> Result<QueueListing> {
        let names = loop {
            match none_if_missing(waiter.children(&self.dir))? {
                Some(names) => break names,
                None => self.ensure_znode(&self.dir, deadline)?,
            }
        };
        let mut claims = None;
        if names.iter().any(|name| name == CLAIMS) {
            claims = none_if_missing(waiter.children(&format!("{}/{CLAIMS}", self.dir)))?;
        }
        Ok(QueueListing::new(names, claims))
    }
}

/// Fails if the server rejected a claim for a reason that competing consumers cannot cause.
fn check_not_denied(outcomes: &[Outcome]) -> Result<()> {
    let expected = [Code::OK, Code::RUNTIME_INCONSISTENCY, Code::NO_NODE, Code::NODE_EXISTS];
    for outcome in outcomes {
        if let Outcome::Failed(code) = outcome
            && !expected.contains(code)
        {
            return Err(Error::Server(*code));
        }
    }
    Ok(())
}

/// A claimed queue item. If it is dropped without calling `done`, it returns to the queue.
#[derive(Debug)]
#[must_use = "the item returns to the queue when this value is dropped"]
pub struct Claimed {
    client: Client,
    entry: String,
    /// The paths of the proof and of the claim; `None` once the server has answered `done`.
    claim: Option<[String; 2]>,
    token: i64,
    data: Vec<u8>,
}

impl Claimed {
    /// Returns the item's data.
    pub fn data(&self) -> &[u8] {
        &self.data
    }

    /// Returns the fencing token, which is larger for every later claim of any item.
    pub fn token(&self) -> i64 {
        self.token
    }

    /// Marks the item as processed and removes it from the queue.
    ///
    /// # Errors
    ///
    /// Fails with `NO_NODE` if the claim was lost, usually because the session expired. Another
    /// consumer then gets the item, so the work may be done twice. The
    /// [common errors](Client#errors) also apply.
    pub fn done(mut self) -> Result<()> {
        let Some([proof, claim]) = &self.claim else { return Ok(()) };
        // The proof is deleted in the same transaction, so that a lost claim removes nothing.
        let writes = [proof, claim, &self.entry].map(|path| Write::Delete(path, -1));
        let result = self.client.commit(&writes);
        // If the request itself has failed, the claim may still exist, so the drop must release it.
        if !matches!(result, Err(CommitError { index: None, .. })) {
            self.claim = None;
        }
        result?;
        Ok(())
    }
}

impl Drop for Claimed {
    fn drop(&mut self) {
        if let Some(paths) = self.claim.take() {
            delete_later(&self.client, paths.into());
        }
    }
}
