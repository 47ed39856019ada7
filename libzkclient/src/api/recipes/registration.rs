//! Defines [`Registration`], an ephemeral znode that comes back after a session expiry.

use crate::api::client::{Client, RecipeHandle};
use crate::coordination::{RecipeCommand, RecipeStatus};
use crate::error::{Error, Result};
use crate::runtime::states::{AwaitedState, States};

/// An ephemeral znode that lists a service instance for as long as the instance runs.
///
/// The znode and its missing parents are created again if they are deleted. With
/// [`recreate`](crate::Settings::recreate), the same happens after a session expiry. Data that
/// another client overwrites is restored. Use a [`Cache`](super::Cache) of the parent to discover
/// the other instances.
///
/// A registration needs no thread, and can be used in callbacks and with a
/// [`Driver`](crate::Driver). Dropping it deletes the znode in the background.
///
/// ```
/// # let (_doc, client) = include!(concat!(env!("CARGO_MANIFEST_DIR"), "/doctest.rs"));
/// use zkclient::recipes::{Registration, RegistrationState};
///
/// let registration = Registration::open(&client, "/services/api/host-1", b"host-1:8080")?;
/// let (sender, states) = std::sync::mpsc::channel();
/// registration.on_change(move |state| drop(sender.send(state)))?;
/// assert_eq!(states.recv(), Ok(RegistrationState::Registered));
/// assert_eq!(client.list("/services/api")?, ["host-1"]);
/// # Ok::<(), zkclient::Error>(())
/// ```
#[derive(Debug)]
#[must_use = "the znode is deleted when this value is dropped"]
pub struct Registration {
    pub(crate) recipe: RecipeHandle,
}

/// The state of a [`Registration`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum RegistrationState {
    /// The znode exists and belongs to this session.
    Registered,
    /// The znode may be missing, because the connection is lost or the znode is being created.
    /// A registration starts in this state.
    Suspect,
    /// The path belongs to another session, as after a quick restart. The registration leaves that
    /// znode alone, and creates its own when the path is free.
    Conflict,
    /// The registration has stopped and deletes its znode. This state is final.
    ///
    /// The reason is the end of the session, or the error of a request, such as `NO_AUTH`.
    Failed(Error),
}

impl Registration {
    /// Starts keeping an ephemeral znode with `data` at `path`, and returns immediately.
    ///
    /// # Errors
    ///
    /// Fails if the path is invalid, the session has ended, or the process has forked.
    pub fn open(client: &Client, path: &str, data: &[u8]) -> Result<Registration> {
        if path == "/" {
            return Err(Error::argument(
                "path",
                "the root cannot be ephemeral; choose a znode below it",
            ));
        }
        let path = client.server_path(path, false)?;
        RecipeHandle::open(client, |engine, session| engine.register(session, &path, data))
            .map(|recipe| Registration { recipe })
    }

    /// Returns the current state.
    pub fn state(&self) -> RegistrationState {
        RegistrationState::new(self.recipe.status_in_this_process())
    }

    /// Explains why the registration has failed, or why it is waiting for a connection. See
    /// [`Contender::reason`](super::Contender::reason).
    pub fn reason(&self) -> Option<String> {
        self.recipe.explain(&self.recipe.status_in_this_process())
    }

    /// Calls `listener` with the current state unless that is [`RegistrationState::Suspect`], and
    /// then whenever the state changes.
    ///
    /// The rules of [`Contender::on_change`](super::Contender::on_change) apply.
    ///
    /// # Errors
    ///
    /// Fails with [`Error::Closing`] if the client is closed, or [`Error::Forked`] after a fork.
    pub fn on_change(
        &self,
        listener: impl Fn(RegistrationState) + Send + Sync + 'static,
    ) -> Result<()> {
        let known = Some(RecipeStatus::Suspect);
        self.recipe.listen(known, move |status| listener(RegistrationState::new(status)))
    }

    /// Returns the current state and all later ones, for `async` code.
    pub fn states(&self) -> States<RegistrationState> {
        self.recipe.states(None, |status| {
            if status.is_closed() {
                RegistrationState::Failed(Error::Closing)
            } else {
                RegistrationState::new(status)
            }
        })
    }

    /// Changes the znode's data in the background. After an outage, only the latest value is
    /// written.
    ///
    /// # Errors
    ///
    /// Returns the reason if the registration has failed.
    pub fn set_data(&self, data: &[u8]) -> Result<()> {
        if let RegistrationState::Failed(error) = self.state() {
            return Err(error);
        }
        self.recipe.command(RecipeCommand::SetData(data.into()))
    }

    /// Deletes the znode, and waits for the server's confirmation.
    ///
    /// # Errors
    ///
    /// See [`Held::release`](super::Held::release).
    pub fn close(self) -> Result<()> {
        self.recipe.close()
    }
}

impl RegistrationState {
    pub(crate) fn new(status: RecipeStatus) -> RegistrationState {
        match status {
            RecipeStatus::Registered => RegistrationState::Registered,
            RecipeStatus::Blocked => RegistrationState::Conflict,
            RecipeStatus::Failed { error, .. } => RegistrationState::Failed(error),
            _ => RegistrationState::Suspect,
        }
    }
}

impl AwaitedState for RegistrationState {
    fn is_interruption(&self) -> bool {
        *self != RegistrationState::Registered
    }
}
