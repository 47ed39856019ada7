//! A queue, first in first out or by priority.
//!
//! ```text
//! QUEUE/entry-100-0000000007               an item: priority and number
//! QUEUE/claims/entry-100-0000000007        its claim: ephemeral, one name for all workers
//! QUEUE/claims/entry-100-0000000007-by-ID  the proof of that claim: ephemeral, a unique name
//! ```
//!
//! A claim is created and deleted in one transaction with its proof, and a new claim deletes the
//! proofs of earlier ones. So a worker that has lost its claim cannot delete that of another.

use std::time::Duration;

use zk_wire::{Acl, Code};

use super::contender::{id, make_path};
use super::waiting::{Deadline, Waiter, delete_later};
use crate::api::calls::Mode;
use crate::api::client::Client;
use crate::api::multi::{Outcome, Write};
use crate::error::{Error, Result};

/// A queue of small items, kept in persistent znodes, which outlive all sessions.
///
/// `take` removes an item before it returns it. Delivery is at most once: the item is lost if the
/// consumer dies before it is done, or if the connection is lost before the reply (the error
/// reports that). `claim` returns an item and removes it when it is done. Delivery is at least
/// once: another consumer gets the item if the claimer dies or its session expires; the token grows
/// with every claim. Use only one of the two on a queue. Items of equal priority leave in order of
/// arrival.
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

/// Largest priority number; 0 leaves first.
pub const PRIORITY_MAX: u16 = 999;

/// The child of the queue that holds the claims.
const CLAIMS: &str = "claims";

impl Queue {
    /// A queue at a path, which is created when needed.
    pub fn new(client: &Client, path: &str) -> Queue {
        Queue { client: client.clone(), dir: path.to_owned() }
    }

    /// Adds an item of the default priority (100). If the connection is lost before the reply, the
    /// error reports that it may have been added; there is no automatic retry.
    pub fn put(&self, data: &[u8]) -> Result<()> {
        self.put_with(data, 100)
    }

    /// Adds an item of a priority, 0 (leaves first) to 999.
    pub fn put_with(&self, data: &[u8], priority: u16) -> Result<()> {
        if priority > PRIORITY_MAX {
            let reason = format!("{priority}; give 0 to {PRIORITY_MAX}");
            return Err(Error::argument("priority", reason));
        }
        let path = format!("{}/entry-{priority:03}-", self.dir);
        loop {
            match self.client.create(&path, data, Mode::PersistentSequential) {
                Ok(_) => return Ok(()),
                Err(Error::Server(Code::NO_NODE)) => self.make(&self.dir)?,
                Err(error) => return Err(error),
            }
        }
    }

    /// A queue is not a container: it would vanish whenever it is empty.
    fn make(&self, path: &str) -> Result<()> {
        make_path(&self.client, zk_wire::path::parent(path).unwrap_or_default())?;
        match Deadline::of_step().retry(|| self.client.create(path, b"", Mode::Persistent)) {
            Ok(_) | Err(Error::Server(Code::NODE_EXISTS)) => Ok(()),
            Err(error) => Err(error),
        }
    }

    fn entries(names: Vec<String>) -> Vec<String> {
        let mut entries: Vec<_> =
            names.into_iter().filter(|name| name.starts_with("entry-")).collect();
        entries.sort();
        entries
    }

    /// Number of items, claimed ones included.
    pub fn len(&self) -> Result<usize> {
        match self.client.children(&self.dir, false) {
            Ok(names) => Ok(Queue::entries(names).len()),
            Err(Error::Server(Code::NO_NODE)) => Ok(0),
            Err(error) => Err(error),
        }
    }

    /// Whether there is no item.
    pub fn is_empty(&self) -> Result<bool> {
        Ok(self.len()? == 0)
    }

    /// Takes the first item off the queue; waits for one for at most `wait` (`None`: no limit). At
    /// most once: see [`Queue`].
    pub fn take(&self, wait: Option<Duration>) -> Result<Option<Vec<u8>>> {
        let deadline = Deadline::new(wait);
        self.first(deadline, |path, _| {
            let (data, stat) = match deadline.retry(|| self.client.get(path, false)) {
                Err(Error::Server(Code::NO_NODE)) => return Ok(None),
                result => result?,
            };
            match self.client.delete(path, stat.version) {
                Ok(()) => Ok(Some(data.unwrap_or_default())),
                Err(Error::Server(Code::NO_NODE | Code::BAD_VERSION)) => Ok(None),
                Err(error) => Err(error),
            }
        })
    }

    /// Claims the first unclaimed item; waits for one for at most `wait`. At least once: see
    /// [`Queue`].
    pub fn claim(&self, wait: Option<Duration>) -> Result<Option<Claimed>> {
        let claim_id = id();
        let deadline = Deadline::new(wait);
        self.first(deadline, |path, claims| self.try_claim(path, &claim_id, claims, deadline))
    }

    fn try_claim(
        &self,
        path: &str,
        claim_id: &str,
        claims: &[String],
        deadline: Deadline,
    ) -> Result<Option<Claimed>> {
        let name = zk_wire::path::name(path);
        let claims_dir = format!("{}/{CLAIMS}", self.dir);
        let candidates = &claims[claims.partition_point(|other| other.as_str() < name)..];
        if candidates.first().is_some_and(|other| other == name) {
            return Ok(None);
        }

        // A proof outlives its claim only if somebody has deleted the claim by hand.
        let stale = candidates.iter().take_while(|other| other.starts_with(name));
        let stale: Vec<String> = stale.map(|other| format!("{claims_dir}/{other}")).collect();
        let claim = format!("{claims_dir}/{name}");
        let proof = format!("{claims_dir}/{name}-by-{claim_id}");
        let acl = Acl::open();
        let data = Some(claim_id.as_bytes());
        let create = |path| Write::Create { path, data, acl: &acl, mode: Mode::Ephemeral };
        // The check prevents a stale claim on an item that is already done.
        let mut writes = vec![Write::Check(path, -1), create(&claim), create(&proof)];
        writes.extend(stale.iter().map(|path| Write::Delete(path, -1)));

        // From here on an error drops the claim, which returns the item to the queue if it was made.
        let mut claimed = Claimed {
            client: self.client.clone(),
            entry: path.to_owned(),
            claim: Some([proof.clone(), claim.clone()]),
            token: 0,
            data: Vec::new(),
        };
        let mut attempts = 0;
        let outcomes = deadline.retry(|| {
            attempts += 1;
            self.client.multi(&writes)
        })?;
        let is_refused = attempts == 1 && outcomes.first() != Some(&Outcome::Checked);

        // After a lost reply the claim is refused for being there; the proof shows whose it is.
        let proof_stat = if is_refused {
            Err(Error::Server(Code::NO_NODE))
        } else {
            deadline.retry(|| self.client.exists(&proof, false))
        };
        if let Err(Error::Server(Code::NO_NODE)) = proof_stat {
            claimed.claim = None;
            let [Outcome::Failed(_), Outcome::Failed(Code::NO_NODE), ..] = outcomes[..] else {
                return Ok(None);
            };
            self.make(&claims_dir)?;
            return self.try_claim(path, claim_id, claims, deadline);
        }

        claimed.token = proof_stat?.czxid;
        claimed.data = deadline.retry(|| self.client.get(path, false))?.0.unwrap_or_default();
        Ok(Some(claimed))
    }

    /// Tries the items in order. `attempt` gets a path and the sorted children of `CLAIMS`.
    fn first<T>(
        &self,
        deadline: Deadline,
        attempt: impl Fn(&str, &[String]) -> Result<Option<T>>,
    ) -> Result<Option<T>> {
        loop {
            let mut waiter = Waiter::new(&self.client, deadline);
            // The watches are set before the attempts, so that no later change is missed. A claim
            // that ends frees its item.
            let claims = match waiter.children(&format!("{}/{CLAIMS}", self.dir)) {
                Err(Error::Server(Code::NO_NODE)) => None,
                claims => Some(claims?),
            };
            let names = match waiter.children(&self.dir) {
                Err(Error::Server(Code::NO_NODE)) => {
                    self.make(&self.dir)?;
                    continue;
                }
                names => names?,
            };
            if claims.is_none() && names.iter().any(|name| name == CLAIMS) {
                // It was created between the two lists, and is not watched.
                continue;
            }

            let mut claims = claims.unwrap_or_default();
            claims.sort();
            for name in Queue::entries(names) {
                if let Some(item) = attempt(&format!("{}/{name}", self.dir), &claims)? {
                    return Ok(Some(item));
                }
            }
            if !waiter.wait() {
                return Ok(None);
            }
        }
    }
}

/// An item that was claimed. Dropped without `done`, it goes back to the queue.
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
    /// The item's data.
    pub fn data(&self) -> &[u8] {
        &self.data
    }

    /// A number that is larger for every later claim, of this item and of any other.
    pub fn token(&self) -> i64 {
        self.token
    }

    /// Removes the item. NONODE means that the claim was lost, usually with its session, and that
    /// another consumer has or gets the item: the work may be done twice.
    pub fn done(mut self) -> Result<()> {
        let Some([proof, claim]) = &self.claim else { return Ok(()) };
        // The proof is deleted in the same transaction, so that a lost claim removes nothing.
        let writes = [proof, claim, &self.entry].map(|path| Write::Delete(path, -1));
        let outcomes = self.client.multi(&writes)?;
        self.claim = None;

        for outcome in outcomes {
            match outcome {
                Outcome::Failed(Code::OK | Code::RUNTIME_INCONSISTENCY) | Outcome::Deleted => {}
                Outcome::Failed(code) => return Err(Error::Server(code)),
                other => return Err(Error::Protocol(format!("{other:?} for a delete"))),
            }
        }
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
