//! Provides the deadlines, retries and watch-based waiting that the recipes share.

use std::sync::mpsc::{Receiver, channel};
use std::time::{Duration, Instant};

use zk_wire::Stat;

use crate::api::client::{Client, Watcher};
use crate::api::multi::{Write, multi};
use crate::error::{Error, Result};
use crate::session::watches::WatchKind;

/// How long a recipe waits between two attempts after a lost connection.
const RETRY_PAUSE: Duration = Duration::from_millis(50);
/// How long to retry a step for which the caller gave no time limit.
const STEP_LIMIT: Duration = Duration::from_secs(30);

/// Returns whether a request or its reply was lost. This includes timeouts, which is how requests
/// to an unresponsive server fail.
pub(super) fn is_request_lost(error: &Error) -> bool {
    matches!(error, Error::ConnectionLoss { .. } | Error::Timeout { maybe_executed: true, .. })
}

/// The deadline of a wait; `None` for no limit.
#[derive(Clone, Copy, Debug)]
pub(super) struct RetryDeadline(Option<Instant>);

impl RetryDeadline {
    pub(super) fn new(wait: Option<Duration>) -> RetryDeadline {
        RetryDeadline(wait.map(|wait| Instant::now() + wait))
    }

    /// Returns the default deadline for a step that has no time limit from the caller.
    pub(super) fn default_for_step() -> RetryDeadline {
        RetryDeadline::new(Some(STEP_LIMIT))
    }

    pub(super) fn has_passed(self) -> bool {
        self.0.is_some_and(|end| Instant::now() >= end)
    }

    /// Retries `call` until the deadline whenever its request or reply is lost. The call must be
    /// idempotent.
    pub(super) fn retry<T>(self, mut call: impl FnMut() -> Result<T>) -> Result<T> {
        loop {
            match call() {
                Err(error) if is_request_lost(&error) && !self.has_passed() => {
                    std::thread::sleep(RETRY_PAUSE)
                }
                result => return result,
            }
        }
    }
}

/// A one-time wait for any of several watches to fire.
///
/// The wait also ends when the session changes state or is closed. Dropping this value removes its
/// watcher.
pub(super) struct WatchWaiter<'a> {
    client: &'a Client,
    deadline: RetryDeadline,
    watcher: Watcher,
    events: Receiver<()>,
    paths: Vec<String>,
}

impl<'a> WatchWaiter<'a> {
    pub(super) fn new(client: &'a Client, deadline: RetryDeadline) -> WatchWaiter<'a> {
        let (sender, events) = channel();
        // The receiver is gone once the wait is over.
        let watcher = Watcher::new(move |_| _ = sender.send(()));
        client.observe(watcher.clone());
        WatchWaiter { client, deadline, watcher, events, paths: Vec::new() }
    }

    /// Reads a znode's stat, and watches the znode.
    pub(super) fn exists(&mut self, path: &str) -> Result<Stat> {
        self.paths.push(path.to_owned());
        self.deadline.retry(|| self.client.exists_w(path, self.watcher.clone()))
    }

    /// Lists a znode's children, and watches them.
    pub(super) fn children(&mut self, path: &str) -> Result<Vec<String>> {
        self.paths.push(path.to_owned());
        self.deadline.retry(|| self.client.children_w(path, self.watcher.clone()))
    }

    /// Waits for a watch event or a session state change. Returns false on timeout.
    pub(super) fn wait(self) -> bool {
        match self.deadline.0 {
            None => self.events.recv().is_ok(),
            Some(end) => end
                .checked_duration_since(Instant::now())
                .is_some_and(|remaining| self.events.recv_timeout(remaining).is_ok()),
        }
    }
}

impl Drop for WatchWaiter<'_> {
    fn drop(&mut self) {
        self.client.unobserve(&self.watcher);
        // Remove the watches only locally. The server keeps one watch per path, and the client
        // ignores its event.
        for path in self.paths.iter().flat_map(|path| self.client.server_path(path, false)) {
            self.client.handle().change(|_, session| {
                for kind in [WatchKind::Data, WatchKind::Exist, WatchKind::Children] {
                    session.watches_mut().forget(kind, &path, Some(&self.watcher));
                }
            });
        }
    }
}

/// Deletes znodes in a single background transaction, retrying after a connection loss.
///
/// Retries stop when the session ends, which deletes its ephemeral znodes anyway.
pub(super) fn delete_later(client: &Client, paths: Vec<String>) {
    let retry_client = client.clone();
    let retry_paths = paths.clone();
    let writes: Vec<_> = paths.iter().map(|path| Write::Delete(path, -1)).collect();
    client.start_background(multi(&writes), None, move |result| {
        if result.is_err_and(|error| is_request_lost(&error)) {
            delete_later(&retry_client, retry_paths);
        }
    });
}
