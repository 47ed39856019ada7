//! How recipes wait: for a watch, and for a connection after a lost request or reply.

use std::sync::mpsc::{Receiver, channel};
use std::time::{Duration, Instant};

use zk_wire::Stat;

use crate::api::client::{Client, Watcher};
use crate::api::multi::{Write, multi};
use crate::error::{Error, Result};
use crate::session::watches::WatchKind;

/// How long a recipe waits between two attempts after a lost connection.
const RETRY_PAUSE: Duration = Duration::from_millis(50);
/// How long a step is repeated that has no time limit from its caller.
const STEP_LIMIT: Duration = Duration::from_secs(30);

/// Whether a request or its reply was lost. A server that falls silent ends its requests with a timeout.
pub(super) fn is_lost(error: &Error) -> bool {
    matches!(error, Error::ConnectionLoss { .. } | Error::Timeout { maybe_executed: true, .. })
}

/// The deadline of a wait; `None` for no limit.
#[derive(Clone, Copy, Debug)]
pub(super) struct Deadline(Option<Instant>);

impl Deadline {
    pub(super) fn new(wait: Option<Duration>) -> Deadline {
        Deadline(wait.map(|wait| Instant::now() + wait))
    }

    /// For a step without a limit from its caller.
    pub(super) fn of_step() -> Deadline {
        Deadline::new(Some(STEP_LIMIT))
    }

    pub(super) fn is_over(self) -> bool {
        self.0.is_some_and(|end| Instant::now() >= end)
    }

    /// Repeats a call that is lost, until the deadline. It must be safe to repeat.
    pub(super) fn retry<T>(self, mut call: impl FnMut() -> Result<T>) -> Result<T> {
        loop {
            match call() {
                Err(error) if is_lost(&error) && !self.is_over() => std::thread::sleep(RETRY_PAUSE),
                result => return result,
            }
        }
    }
}

/// One wait for some watches. It also ends when the session changes its state or is closed, and leaves
/// no watcher behind.
pub(super) struct Waiter<'a> {
    client: &'a Client,
    deadline: Deadline,
    watcher: Watcher,
    events: Receiver<()>,
    paths: Vec<String>,
}

impl<'a> Waiter<'a> {
    pub(super) fn new(client: &'a Client, deadline: Deadline) -> Waiter<'a> {
        let (sender, events) = channel();
        // The receiver is gone once the wait is over.
        let watcher = Watcher::new(move |_| _ = sender.send(()));
        client.observe(watcher.clone());
        Waiter { client, deadline, watcher, events, paths: Vec::new() }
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

    /// Waits until something has happened; returns false at the deadline.
    pub(super) fn wait(self) -> bool {
        match self.deadline.0 {
            None => self.events.recv().is_ok(),
            Some(end) => end
                .checked_duration_since(Instant::now())
                .is_some_and(|remaining| self.events.recv_timeout(remaining).is_ok()),
        }
    }
}

impl Drop for Waiter<'_> {
    fn drop(&mut self) {
        self.client.unobserve(&self.watcher);
        // The server keeps one watch for each path, whose event reaches nobody.
        for path in self.paths.iter().flat_map(|path| self.client.full(path, false)) {
            self.client.handle().change(|_, session| {
                for kind in [WatchKind::Data, WatchKind::Exist, WatchKind::Children] {
                    session.watches_mut().forget(kind, &path, Some(&self.watcher));
                }
            });
        }
    }
}

/// Deletes znodes in one transaction, without waiting, and repeats that while it is lost. The end of the
/// session ends that too, and removes its ephemerals.
pub(super) fn delete_later(client: &Client, paths: Vec<String>) {
    let retry_client = client.clone();
    let retry_paths = paths.clone();
    let writes: Vec<_> = paths.iter().map(|path| Write::Delete(path, -1)).collect();
    // This fails only if the session has ended.
    let _ = client.start_with(multi(&writes), None, 0, move |result| {
        if result.is_err_and(|error| is_lost(&error)) {
            delete_later(&retry_client, retry_paths);
        }
    });
}
