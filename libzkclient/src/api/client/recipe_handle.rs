//! Defines [`RecipeHandle`], through which the application owns a contender or registration.

use std::sync::Arc;
use std::time::{Duration, Instant};

use zk_wire::Code;

use super::Client;
use super::coordinator::{ClientEngine, ClientSession, Coordinator, PublishedStatus};
use super::delivery::wait;
use crate::coordination::{RecipeCommand, RecipeId, RecipeStatus};
use crate::error::{Error, Result};
use crate::runtime::states::{AwaitedState, States};
use crate::runtime::sync::{Mutex, locked};
use crate::state::State;

/// How long an explicit close waits for a slow server, even if the call timeout is shorter.
const CONFIRMATION_WAIT: Duration = Duration::from_secs(30);

/// A running contender or registration. Dropping the handle closes it in the background.
pub(crate) struct RecipeHandle {
    client: Client,
    id: RecipeId,
    published: Arc<PublishedStatus>,
}

impl RecipeHandle {
    /// Starts the recipe that `add` adds to the client's engine.
    pub(crate) fn open(
        client: &Client,
        add: impl FnOnce(&mut ClientEngine, &ClientSession) -> Result<RecipeId>,
    ) -> Result<RecipeHandle> {
        let (id, published) = coordinator(client)?.open(client, add)?;
        Ok(RecipeHandle { client: client.clone(), id, published })
    }

    pub(crate) fn client(&self) -> &Client {
        &self.client
    }

    pub(crate) fn status(&self) -> RecipeStatus {
        locked(&self.published.status).clone()
    }

    /// Explains a failure in `status`, or else why the client is not connected.
    pub(crate) fn explain(&self, status: &RecipeStatus) -> Option<String> {
        status.failure_message().or_else(|| self.client.why_not_connected())
    }

    /// Returns the status, which is a failure in a forked child.
    pub(crate) fn status_in_this_process(&self) -> RecipeStatus {
        match self.client.check_same_process() {
            Ok(()) => self.status(),
            Err(error) => {
                RecipeStatus::Failed { error, step: "use an inherited recipe".into(), rejoins: 0 }
            }
        }
    }

    pub(crate) fn command(&self, command: RecipeCommand) -> Result<()> {
        coordinator(&self.client)?.command(&self.client, self.id, command)
    }

    /// Replaces the listener. It gets the current status, unless that is the `known` one, and then
    /// each change. `Joining` is reported as `Blocked`.
    pub(crate) fn listen(
        &self,
        known: Option<RecipeStatus>,
        listener: impl Fn(RecipeStatus) + Send + Sync + 'static,
    ) -> Result<()> {
        // The listener may free this handle before the function returns.
        let client = self.client.clone();
        let id = self.id;
        let published = self.published.clone();

        let coordinator = coordinator(&client)?;
        if client.state() == State::Closed {
            return Err(Error::Closing);
        }
        let reported = Mutex::new(known);
        published.listener.replace(Some(Arc::new(move |status: &RecipeStatus| {
            let status = match status {
                RecipeStatus::Joining => RecipeStatus::Blocked,
                status => status.clone(),
            };
            let previous = locked(&reported).replace(status.clone());
            if previous.as_ref() != Some(&status) {
                listener(status);
            }
        })));
        coordinator.report_later(&client, id);
        Ok(())
    }

    /// Returns a stream that starts with the current state, unless that is the `known` one.
    pub(crate) fn states<S: AwaitedState>(
        &self,
        known: Option<S>,
        convert: impl Fn(RecipeStatus) -> S + Send + 'static,
    ) -> States<S> {
        if self.client.check_same_process().is_err() {
            return States::once(convert(self.status_in_this_process()));
        }
        let status = locked(&self.published.status);
        let mut subscribers = locked(&self.published.subscribers);
        subscribers.subscribe(&status, known, move |status: &RecipeStatus| convert(status.clone()))
    }

    /// Removes the listener. Outside a callback, this waits for a running listener to return.
    pub(crate) fn stop_listening(&self) {
        if self.client.check_same_process().is_ok() {
            self.published.listener.replace(None);
        }
    }

    /// Returns the first status that is not `is_pending`, or the status once `limit` has passed
    /// since `started`.
    pub(crate) fn wait_while(
        &self,
        started: Instant,
        limit: Option<Duration>,
        is_pending: impl Fn(&RecipeStatus) -> bool,
    ) -> RecipeStatus {
        let deadline = limit.and_then(|limit| started.checked_add(limit));
        let mut status = locked(&self.published.status);
        while is_pending(&status) {
            match wait(&self.published.changed, status, deadline) {
                Some(guard) => status = guard,
                None => return self.status(),
            }
        }
        status.clone()
    }

    /// Closes the recipe, and waits for the server to confirm the deletion of its znode.
    pub(crate) fn close(&self) -> Result<()> {
        self.start_close()?;
        self.client.check_may_block()?;
        let started = Instant::now();
        let is_closing = |status: &RecipeStatus| matches!(status, RecipeStatus::Closing { .. });
        self.wait_while(started, self.client.call_timeout(), is_closing);
        match self.wait_while(started, Some(CONFIRMATION_WAIT), is_deleting) {
            RecipeStatus::Closed(result) => result,
            RecipeStatus::ClosePostponed => Err(Error::Server(Code::SYSTEM_ERROR)),
            _ => {
                let waited_ms = started.elapsed().as_millis() as u64;
                Err(Error::Timeout { waited_ms, maybe_executed: true })
            }
        }
    }

    /// Closes the recipe. This waits up to `limit` for the deletion of its znode, but only while
    /// the client is connected, and only where blocking is allowed.
    pub(crate) fn close_within(&self, limit: Duration) {
        if self.start_close().is_ok() && self.client.check_may_block().is_ok() {
            self.wait_while(Instant::now(), Some(limit), is_deleting);
        }
    }

    fn start_close(&self) -> Result<()> {
        self.stop_listening();
        self.command(RecipeCommand::Close)
    }
}

impl Drop for RecipeHandle {
    fn drop(&mut self) {
        // After an error, the znode has gone with its session or belongs to a parent process.
        let _ = self.start_close();
    }
}

impl std::fmt::Debug for RecipeHandle {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.status().fmt(f)
    }
}

fn is_deleting(status: &RecipeStatus) -> bool {
    *status == RecipeStatus::Closing { is_connected: true }
}

/// Returns the client's coordinator, which is created for its first recipe.
fn coordinator(client: &Client) -> Result<&Coordinator> {
    client.check_same_process()?;
    Ok(client.handle().kind.coordinator.get_or_init(|| Box::new(Coordinator::new(client))))
}
