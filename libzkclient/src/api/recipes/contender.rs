//! Defines [`Contender`], which waits for a lock or a leadership without blocking a thread.

use crate::api::call::strip;
use crate::api::client::{Client, RecipeHandle};
use crate::api::convenience::ANY_VERSION;
use crate::api::multi::Write;
use crate::coordination::{LockKind, RecipeCommand, RecipeStatus};
use crate::error::{Error, Result};
use crate::runtime::clock::random_id;
use crate::runtime::states::{AwaitedState, States};

/// A place in the queue of a lock, a semaphore or an election.
///
/// A contender needs no thread, and can be used in callbacks and with a [`Driver`](crate::Driver).
/// It waits through outages without a time limit, and keeps its place for as long as its session
/// lives. Dropping it leaves the queue or releases the lock in the background.
///
/// All contenders of a lock must be allowed to read each other's znodes.
///
/// ```
/// # let (_doc, client) = include!(concat!(env!("CARGO_MANIFEST_DIR"), "/doctest.rs"));
/// use zkclient::recipes::{Contender, ContenderState, LockKind};
///
/// let contender = Contender::open(&client, "/scheduler", LockKind::Exclusive, b"host-1")?;
/// let (sender, states) = std::sync::mpsc::channel();
/// contender.on_change(move |state| drop(sender.send(state)))?;
/// for state in states {
///     match state {
///         ContenderState::Held(grant) => {
///             println!("leading in term {}", grant.token());
/// #           break;
///         }
///         ContenderState::Lost(_) => contender.rejoin()?,
///         _ => println!("not leading"),
///     }
/// }
/// # Ok::<(), zkclient::Error>(())
/// ```
#[derive(Debug)]
#[must_use = "the contender leaves the queue when this value is dropped"]
pub struct Contender {
    pub(crate) recipe: RecipeHandle,
}

/// The state of a [`Contender`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ContenderState {
    /// The contender is joining the queue or waiting in it.
    Waiting,
    /// The contender holds the lock, as far as the client knows.
    Held(Grant),
    /// The holder's connection is lost, so its session may expire unnoticed. Stop any work that
    /// must be exclusive.
    Suspect,
    /// The contender has left the queue, and stays out until you call [`Contender::rejoin`].
    ///
    /// The reason is [`Error::SessionExpired`], `NO_NODE` if another client deleted the znode, or
    /// the error of a request, such as `NO_AUTH`. [`Contender::reason`] adds the details.
    Lost(Error),
}

/// One period of holding a lock.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Grant {
    token: i64,
    path: String,
}

impl Contender {
    /// Joins the queue of the lock at `path`, and returns immediately.
    ///
    /// `data` is stored in the contender's znode. In an election, it is the candidate's name.
    ///
    /// # Errors
    ///
    /// Fails if the path is invalid, a semaphore has no permits, the session has ended, or the
    /// process has forked.
    pub fn open(client: &Client, path: &str, kind: LockKind, data: &[u8]) -> Result<Contender> {
        if path == "/" {
            return Err(Error::argument(
                "path",
                "the root cannot be a lock; choose a znode below it",
            ));
        }
        let path = client.server_path(path, false)?;
        let id = random_id();
        RecipeHandle::open(client, |engine, session| engine.contend(session, &path, kind, data, id))
            .map(|recipe| Contender { recipe })
    }

    /// Returns the current state.
    pub fn state(&self) -> ContenderState {
        ContenderState::new(self.recipe.status_in_this_process(), self.recipe.client().chroot())
    }

    /// Explains why the contender is lost, or why it is waiting for a connection. Returns `None` if
    /// neither is the case.
    ///
    /// The text for a failure names the operation and its path, including the chroot.
    pub fn reason(&self) -> Option<String> {
        self.recipe.explain(&self.recipe.status_in_this_process())
    }

    /// Calls `listener` with the current state, and then whenever the state changes.
    ///
    /// A state that ends before the listener can run is skipped. The rules of
    /// [`Held::on_change`](super::Held::on_change) for threads and lifetimes apply.
    ///
    /// # Errors
    ///
    /// Fails with [`Error::Closing`] if the client is closed, or [`Error::Forked`] after a fork.
    pub fn on_change(
        &self,
        listener: impl Fn(ContenderState) + Send + Sync + 'static,
    ) -> Result<()> {
        let chroot = self.recipe.client().chroot().to_owned();
        self.recipe.listen(None, move |status| listener(ContenderState::new(status, &chroot)))
    }

    /// Returns the current state and all later ones, for `async` code.
    ///
    /// [`ContenderState::Suspect`] and [`ContenderState::Lost`] are never skipped, so you can stop
    /// the leader's work at every new state, and start it at [`ContenderState::Held`].
    pub fn states(&self) -> States<ContenderState> {
        let chroot = self.recipe.client().chroot().to_owned();
        self.recipe.states(None, move |status| ContenderState::new(status, &chroot))
    }

    /// Joins the end of the queue with a new znode and token, if the state is
    /// [`ContenderState::Lost`]. Call it once your previous work has stopped.
    ///
    /// If it is called repeatedly, the attempts slow down to one every two seconds.
    ///
    /// # Errors
    ///
    /// Fails if the session has ended and is not [recreated](crate::Settings::recreate), or after a
    /// fork.
    pub fn rejoin(&self) -> Result<()> {
        self.recipe.command(RecipeCommand::Rejoin)
    }

    /// Leaves the queue or releases the lock, and waits for the server's confirmation.
    ///
    /// # Errors
    ///
    /// See [`Held::release`](super::Held::release).
    pub fn release(self) -> Result<()> {
        self.recipe.close()
    }
}

impl ContenderState {
    pub(crate) fn new(status: RecipeStatus, chroot: &str) -> ContenderState {
        match status {
            RecipeStatus::Joining | RecipeStatus::Blocked => ContenderState::Waiting,
            RecipeStatus::Held { token, path } => {
                ContenderState::Held(Grant { token, path: strip(chroot, path.to_string()) })
            }
            RecipeStatus::Suspect => ContenderState::Suspect,
            RecipeStatus::Failed { error, .. } => ContenderState::Lost(error),
            _ => ContenderState::Lost(Error::Closing),
        }
    }
}

impl AwaitedState for ContenderState {
    fn is_interruption(&self) -> bool {
        matches!(self, ContenderState::Suspect | ContenderState::Lost(_))
    }
}

impl Grant {
    /// Returns the fencing token, which is larger for every later holder.
    pub fn token(&self) -> i64 {
        self.token
    }

    /// Returns the path of the holder's znode.
    pub fn path(&self) -> &str {
        &self.path
    }

    /// Returns an operation that makes [`Client::commit`] fail with `NO_NODE` once the lock
    /// is gone. Put it before the writes that only the holder may make.
    pub fn check(&self) -> Write<'_> {
        Write::Check(&self.path, ANY_VERSION)
    }
}
