//! Closes a client's session, either on request or when the last clone is dropped.

use std::sync::Arc;

use zk_secure::process::ProcessIdentity;

use super::delivery::{ReplyHandler, ReplyWaiter};
use super::{CLOSE_WAIT_MS, Client, ClientShared};
use crate::error::Result;

impl Client {
    /// Closes the session for all clones, which removes its ephemeral znodes and watches.
    ///
    /// Earlier calls are answered first. This waits up to three seconds for the server to confirm
    /// the close, and then for all callbacks to finish. Inside a callback, it returns without
    /// waiting.
    ///
    /// # Errors
    ///
    /// Fails with [`Error::Closing`](crate::Error::Closing) if the client is already closed, or
    /// [`Error::Forked`](crate::Error::Forked) after a fork.
    pub fn close(&self) -> Result<()> {
        if let Err(error) = self.check_same_process() {
            self.shared.handle.disown();
            return Err(error);
        }
        if self.check_may_block().is_err() {
            return self.start_close(|| ());
        }

        let wait = Arc::new(ReplyWaiter::default());
        let done = Some(ReplyHandler::Wait(wait.clone()));
        self.shared.handle.change(|now, session| session.close(now, CLOSE_WAIT_MS, done))?;
        let answer = wait.take(None).expect("a wait without a deadline cannot time out");
        self.shared.handle.kind.release_lease();
        answer.map(|_| ())
    }

    /// Closes the session without blocking, and runs `then` as the client's last callback.
    ///
    /// # Errors
    ///
    /// See [`Client::close`].
    pub fn start_close(&self, then: impl FnOnce() + Send + 'static) -> Result<()> {
        self.check_same_process()?;
        let done = Some(ReplyHandler::Then(Box::new(move |_| then())));
        self.shared.handle.change(|now, session| session.close(now, CLOSE_WAIT_MS, done))
    }

    /// Returns whether a clone of this client exists, for example in a recipe.
    pub(crate) fn has_clones(&self) -> bool {
        Arc::strong_count(&self.shared) > 1
    }

    /// Closes the client in its reactor's next turn, without notifying the server.
    pub(crate) fn close_locally(&self) {
        self.shared.handle.change(|_, session| session.close_locally());
    }
}

impl Drop for ClientShared {
    fn drop(&mut self) {
        if self.process != ProcessIdentity::current() {
            self.handle.disown();
            return;
        }
        // An error means that the session is already closed.
        let _ = self.handle.change(|now, session| session.close(now, CLOSE_WAIT_MS, None));
    }
}
