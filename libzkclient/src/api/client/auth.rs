//! Adds credentials to a client's session.

use std::sync::Arc;

use super::delivery::{ReplyHandler, ReplyWaiter};
use super::{Client, deadline};
use crate::error::{Error, Result};

impl Client {
    /// Adds credentials to the session and waits for the server to accept them.
    ///
    /// For the `digest` scheme, `auth` is `user:password`. The credentials are sent again on every
    /// new connection.
    ///
    /// # Errors
    ///
    /// Fails with [`Error::AuthFailed`] if the server rejects the credentials, which also ends the
    /// session. The [common errors](Client#errors) also apply.
    pub fn auth(&self, scheme: &str, auth: &[u8]) -> Result<()> {
        self.check_may_block()?;
        let wait = Arc::new(ReplyWaiter::default());
        self.add_auth(scheme, auth, Some(ReplyHandler::Wait(wait.clone())))?;
        let waited_ms = self.call_timeout_ms();
        let answer = wait.take(deadline(waited_ms));
        answer.unwrap_or(Err(Error::Timeout { waited_ms, maybe_executed: true })).map(drop)
    }

    /// Adds credentials like [`Client::auth`], but passes the result to `then` instead of blocking.
    ///
    /// # Errors
    ///
    /// Fails without calling `then` if the session has ended or the process has forked.
    pub fn start_auth(
        &self,
        scheme: &str,
        auth: &[u8],
        then: impl FnOnce(Result<()>) + Send + 'static,
    ) -> Result<()> {
        let done = ReplyHandler::Then(Box::new(move |answer| then(answer.map(|_| ()))));
        self.add_auth(scheme, auth, Some(done))
    }

    fn add_auth(&self, scheme: &str, auth: &[u8], done: Option<ReplyHandler>) -> Result<()> {
        self.check_same_process()?;
        let added =
            self.shared.handle.change(|now, session| session.add_auth(now, scheme, auth, done));
        added.map_err(|(error, _)| error)
    }
}
