//! Provides the deadlines, retries and watch-based waiting that the recipes share.

use std::sync::mpsc::{Receiver, channel};
use std::time::{Duration, Instant};

use zk_wire::{Code, Stat};

use crate::api::blocking::remove_server_watch;
use crate::api::call::{Call, Encode};
use crate::api::calls::{self, Mode, WatcherType};
use crate::api::client::{Client, ReplyHandler, Watcher, WatcherRole};
use crate::api::multi::{Write, multi};
use crate::api::parents::create_path;
use crate::coordination::is_watched;
use crate::error::{Error, Result};
use crate::session::watches::WatchKind;

/// How long a recipe waits between two attempts after a lost connection.
const RETRY_PAUSE: Duration = Duration::from_millis(50);
/// How long to retry a step for which the caller gave no time limit.
pub(super) const STEP_LIMIT: Duration = Duration::from_secs(30);
/// The time that a connected server gets for each reply, even if the caller's wait ends sooner.
const REPLY_WAIT_MIN: Duration = Duration::from_secs(3);
/// The corresponding time for a client that is not connected.
const CONNECTION_WAIT_MIN: Duration = Duration::from_secs(1);
/// How long a client that has timed out waits for the deletion of its znode. The deletion then
/// continues in the background.
pub(super) const CLEANUP_WAIT_MS: u64 = 1000;

/// Returns the minimum timeout of a request. Without it, a caller that polls with a short wait
/// would never succeed over a slow link.
pub(super) fn request_wait_min(client: &Client) -> Duration {
    if client.state().is_connected() { REPLY_WAIT_MIN } else { CONNECTION_WAIT_MIN }
}

/// Returns whether a request or its reply was lost. This includes timeouts, which is how requests
/// to an unresponsive server fail.
pub(super) fn is_request_lost(error: &Error) -> bool {
    matches!(error, Error::ConnectionLoss { .. } | Error::Timeout { maybe_executed: true, .. })
}

/// Returns whether a request was lost, or timed out before it could be sent.
pub(super) fn is_unanswered(error: &Error) -> bool {
    matches!(error, Error::ConnectionLoss { .. } | Error::Timeout { .. })
}

/// The time limit of a blocking operation that consists of several requests.
#[derive(Clone, Copy, Debug)]
pub(super) enum RetryDeadline {
    /// Each request is limited by the call timeout, and lost requests are retried until `end`.
    PerRequest { end: Instant },
    /// The operation stops at `end`, except that each request gets its minimum timeout.
    Overall { end: Instant },
    /// The operation waits through any outage.
    Unlimited,
}

impl RetryDeadline {
    /// Returns the deadline for a `wait` argument. A wait of zero allows a single attempt.
    pub(super) fn new(wait: Option<Duration>) -> RetryDeadline {
        let now = Instant::now();
        match wait.and_then(|wait| now.checked_add(wait)) {
            None => RetryDeadline::Unlimited,
            Some(end) if end == now => RetryDeadline::PerRequest { end },
            Some(end) => RetryDeadline::Overall { end },
        }
    }

    /// Returns the default deadline for a step that has no time limit from the caller.
    pub(super) fn default_for_step() -> RetryDeadline {
        RetryDeadline::PerRequest { end: Instant::now() + STEP_LIMIT }
    }

    fn end(self) -> Option<Instant> {
        match self {
            RetryDeadline::PerRequest { end } | RetryDeadline::Overall { end } => Some(end),
            RetryDeadline::Unlimited => None,
        }
    }

    pub(super) fn has_passed(self) -> bool {
        self.end().is_some_and(|end| Instant::now() >= end)
    }

    /// Returns whether a limited wait has ended, and the time for one more reply has passed too.
    pub(super) fn is_overdue(self) -> bool {
        matches!(self, RetryDeadline::Overall { end } if end.elapsed() >= REPLY_WAIT_MIN)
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

    /// Retries `request` like [`RetryDeadline::retry`], and passes it the timeout in milliseconds
    /// that keeps it within the deadline.
    fn retry_with_timeout<T>(
        self,
        client: &Client,
        mut request: impl FnMut(u64) -> Result<T>,
    ) -> Result<T> {
        self.retry(|| match self {
            RetryDeadline::PerRequest { .. } => request(client.call_timeout_ms()),
            RetryDeadline::Unlimited => request(0),
            RetryDeadline::Overall { end } => {
                let remaining = end.saturating_duration_since(Instant::now());
                let timeout = remaining.max(request_wait_min(client));
                request(u64::try_from(timeout.as_nanos().div_ceil(1_000_000)).unwrap_or(u64::MAX))
            }
        })
    }

    /// Runs an idempotent call within the deadline. `call` builds it for each attempt.
    pub(super) fn run<'a, R, E: Encode>(
        self,
        client: &Client,
        mut call: impl FnMut() -> Call<'a, R, E>,
    ) -> Result<R> {
        self.retry_with_timeout(client, |timeout_ms| client.run_with(call(), None, timeout_ms))
    }

    /// Runs a call like [`RetryDeadline::run`], and sets its watch for `watcher`.
    pub(super) fn run_watching<'a, R, E: Encode>(
        self,
        client: &Client,
        watcher: &Watcher,
        call: impl Fn() -> Call<'a, R, E>,
    ) -> Result<R> {
        self.retry_with_timeout(client, |timeout_ms| {
            client.run_with(call(), Some(watcher.clone()), timeout_ms)
        })
    }

    /// Returns `timed_out` if the wait ended during a request, and otherwise `result`.
    pub(super) fn or_timed_out<T>(self, result: Result<T>, timed_out: T) -> Result<T> {
        match (self, result) {
            (RetryDeadline::Overall { .. }, Err(error)) if is_unanswered(&error) => Ok(timed_out),
            (_, result) => result,
        }
    }
}

/// Creates `path` as a container, and its missing ancestors as persistent znodes.
pub(super) fn create_container(client: &Client, path: &str, deadline: RetryDeadline) -> Result<()> {
    create_path(client, path, Mode::Container, |request| {
        deadline.retry_with_timeout(client, request)
    })
}

/// Creates the parent of `path` as a container, after the server has reported it as missing.
pub(super) fn create_parent(client: &Client, path: &str, deadline: RetryDeadline) -> Result<()> {
    match zk_wire::path::parent(path) {
        // The missing parent is the chroot, which recipes never create.
        None | Some("") => Err(Error::Server(Code::NO_NODE)),
        Some(parent) => create_container(client, parent, deadline),
    }
}

/// Creates an empty znode unless it exists. A missing parent is created as a container.
pub(super) fn ensure_znode(
    client: &Client,
    path: &str,
    mode: Mode,
    deadline: RetryDeadline,
) -> Result<()> {
    loop {
        match deadline.run(client, || calls::create(path, Some(b""), client.default_acl(), mode)) {
            Ok(_) | Err(Error::Server(Code::NODE_EXISTS)) => return Ok(()),
            Err(Error::Server(Code::NO_NODE)) => create_parent(client, path, deadline)?,
            Err(error) => return Err(error),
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
        let watcher = Watcher::with_role(WatcherRole::Recipe, move |_| _ = sender.send(()));
        client.observe(watcher.clone());
        WatchWaiter { client, deadline, watcher, events, paths: Vec::new() }
    }

    /// Reads a znode's stat, and watches the znode if it exists.
    pub(super) fn exists(&mut self, path: &str) -> Result<Stat> {
        // Unlike `exists`, `get` leaves no watch on a missing znode, whose name may never return.
        match self.watch(path, || calls::get(path, true)) {
            // Older versions of ZooKeeper allow `exists` without the READ permission.
            Err(Error::Server(Code::NO_AUTH)) => self.exists_or_watch_creation(path),
            result => result.map(|(_, stat)| stat),
        }
    }

    /// Reads a znode's stat, and watches the znode even if it is missing. If the znode is never
    /// created, the caller must use [`remove_unused_watch`].
    pub(super) fn exists_or_watch_creation(&mut self, path: &str) -> Result<Stat> {
        self.watch(path, || calls::exists(path, true))
    }

    /// Lists a znode's children, and watches them.
    pub(super) fn children(&mut self, path: &str) -> Result<Vec<String>> {
        self.watch(path, || calls::children(path, true))
    }

    fn watch<'p, R, E: Encode>(
        &mut self,
        path: &'p str,
        call: impl Fn() -> Call<'p, R, E>,
    ) -> Result<R> {
        self.paths.push(path.to_owned());
        self.deadline.run_watching(self.client, &self.watcher, call)
    }

    /// Waits for a watch event or a session state change. Returns false on timeout.
    pub(super) fn wait(self) -> bool {
        match self.deadline.end() {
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

/// Removes the server's data watch on `path` in the background, unless the session still uses it.
pub(super) fn remove_unused_watch(client: &Client, path: &str) {
    let Ok(path) = client.server_path(path, false) else { return };
    // Both steps run under one lock, so another thread cannot add a watch between them.
    client.handle().change(|now_ms, session| {
        if session.state().is_connected() && !is_watched(session, &path) {
            let done = ReplyHandler::Then(Box::new(|_| ()));
            // This fails only if the session is ending, which removes the watch too.
            let _ = remove_server_watch(session, now_ms, &path, WatcherType::Data, done);
        }
    });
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
