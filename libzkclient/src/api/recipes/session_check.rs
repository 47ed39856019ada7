//! Finds out whether a waiter's znode was deleted because its session ended.
//!
//! A server can report the deletion before it closes the connection, so the event alone looks like
//! a deletion by another client.

use std::time::Duration;

use zk_wire::Code;

use super::waiting::RetryDeadline;
use crate::api::calls;
use crate::api::client::Client;
use crate::error::{Error, Result};

/// How long a blocking check waits for a server. After that, the deletion itself is reported.
const CHECK_WAIT: Duration = Duration::from_secs(3);

/// Remembers which session a wait began in.
pub(crate) struct SessionCheck {
    expiries: u64,
}

impl SessionCheck {
    pub(crate) fn new(client: &Client) -> SessionCheck {
        SessionCheck { expiries: client.stats().expiries }
    }

    /// Sends one request, and fails if the session has ended.
    pub(super) fn run(&self, client: &Client) -> Result<()> {
        let reply = RetryDeadline::new(Some(CHECK_WAIT)).run(client, || calls::sync("/"));
        self.on_reply(client, reply)
    }

    /// Fails if the result of a request shows that the session has ended or was replaced.
    pub(crate) fn on_reply(&self, client: &Client, reply: Result<()>) -> Result<()> {
        match reply {
            Err(Error::SessionExpired | Error::AuthFailed | Error::Closing) => reply,
            Err(Error::Server(Code::SESSION_EXPIRED)) => Err(Error::SessionExpired),
            _ if client.stats().expiries > self.expiries => Err(Error::SessionExpired),
            _ => Ok(()),
        }
    }
}
