//! Defines [`Client`], a thread-safe session handle with blocking and callback-based calls.
//!
//! The client validates paths and prepends the chroot. Callbacks run one at a time and in order on
//! the library's callback thread. A blocking call inside a callback fails, because it would stall
//! all other callbacks.

mod settings;
mod delivery;
mod open;
mod explain;
mod auth;
mod background;
mod watch_removal;
mod close;
mod coordinator;
mod recipe_handle;

use std::any::Any;
use std::borrow::Cow;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::time::{Duration, Instant};

use zk_secure::process::ProcessIdentity;
use zk_wire::header::ReplyHeader;
use zk_wire::{Acl, Op};

use crate::api::call::{Call, Encode, join};
use crate::error::{Error, Result};
use crate::runtime::clock;
use crate::runtime::dispatch;
use crate::runtime::handle::Handle;
use crate::runtime::resolver::ResolvedServer;
use crate::runtime::sync::locked;
use crate::session::hosts::ConnectString;
use crate::session::{Counters, Identity, QueueLimitPolicy, RequestOptions, Stats, Ticket};
use crate::state::State;
use coordinator::Coordinator;
use delivery::OwnedReply;
pub(crate) use delivery::wait;
pub use delivery::{ClientKind, ReplyHandler, ReplyWaiter};
pub use open::ClientBuilder;
pub(crate) use recipe_handle::RecipeHandle;
pub(crate) use settings::WatcherRole;
pub use settings::{Settings, Watcher};

/// The maximum time to wait for the server to confirm a close, in milliseconds.
pub const CLOSE_WAIT_MS: u64 = 3000;

/// A session with a ZooKeeper-compatible ensemble.
///
/// Clones share the session. Dropping the last clone closes the session in the background.
///
/// # Errors
///
/// Each method documents its specific errors. Names such as `NO_NODE` refer to the
/// [`Code`](crate::Code) in an [`Error::Server`]. In addition, these errors are common to all
/// requests:
///
/// - [`Error::BadArgument`] if a path is invalid.
/// - [`Error::Server`] if the server rejects the request, for example with `NO_AUTH`.
/// - [`Error::ConnectionLoss`] or [`Error::Timeout`] if no reply arrives.
/// - [`Error::SessionExpired`], [`Error::AuthFailed`] or [`Error::Closing`] if the session ended.
/// - [`Error::Busy`] if too many requests are outstanding.
/// - [`Error::InCallback`] for a blocking call in a callback or on a [`Driver`](crate::Driver).
/// - [`Error::Forked`] if the client was inherited from a parent process.
/// - [`Error::Protocol`] or [`Error::Decode`] if the reply is malformed.
///
/// Check [`Error::maybe_executed`] before you retry a write.
#[derive(Clone)]
pub struct Client {
    shared: Arc<ClientShared>,
}

struct ClientShared {
    handle: Arc<Handle<ClientKind>>,
    call_timeout_ms: AtomicU64,
    default_acl: Vec<Acl>,
    process: ProcessIdentity,
    /// The indexes of long queues. Their type belongs to the recipes, which are a higher layer.
    queue_indexes: OnceLock<Box<dyn Any + Send + Sync>>,
}

/// A weak reference to a client, which does not keep the session open.
#[derive(Clone)]
pub struct WeakClient(Weak<ClientShared>);

impl WeakClient {
    /// Returns the client, or `None` if it was dropped.
    pub fn upgrade(&self) -> Option<Client> {
        self.0.upgrade().map(|shared| Client { shared })
    }

    /// Returns the session state, or `Closed` if the client was dropped.
    pub fn state(&self) -> State {
        self.upgrade().map_or(State::Closed, |client| client.state())
    }
}

impl Client {
    /// Converts this client into a weak reference that does not keep the session open.
    pub fn downgrade(self) -> WeakClient {
        WeakClient(Arc::downgrade(&self.shared))
    }

    /// Returns how long a call waits for its reply, in milliseconds. Zero means no limit.
    pub fn call_timeout_ms(&self) -> u64 {
        self.shared.call_timeout_ms.load(Ordering::Relaxed)
    }

    /// Returns how long a call waits for its reply, or `None` if there is no limit.
    pub(crate) fn call_timeout(&self) -> Option<Duration> {
        let timeout_ms = self.call_timeout_ms();
        (timeout_ms > 0).then(|| Duration::from_millis(timeout_ms))
    }

    /// Changes the timeout of later calls for all clones. This is public only for zkctl's shell.
    #[doc(hidden)]
    pub fn set_call_timeout_ms(&self, timeout_ms: u64) {
        self.shared.call_timeout_ms.store(timeout_ms, Ordering::Relaxed);
    }

    /// Waits up to `wait_ms` milliseconds for the session to connect. Zero means no limit.
    ///
    /// # Errors
    ///
    /// Fails with [`Error::NoSession`] if TLS or SASL prevented the connection, and otherwise with
    /// [`Error::Timeout`] when the time is up. It also fails if the session has ended, inside a
    /// callback, or after a fork.
    pub fn wait_connected(&self, wait_ms: u64) -> Result<()> {
        self.check_may_block()?;
        let until = deadline(wait_ms);
        let kind = &self.shared.handle.kind;
        let mut state = locked(&kind.state);
        loop {
            match *state {
                State::Connected | State::ReadOnly => return Ok(()),
                // With `recreate`, an expired session connects again.
                State::Expired | State::AuthFailed | State::Closed => {
                    drop(state);
                    let usable = self.shared.handle.with(|session| session.usable());
                    usable.map_err(|error| self.with_security_failure(error))?;
                    state = locked(&kind.state);
                }
                _ => {}
            }
            state = wait(&kind.state_changed, state, until).ok_or_else(|| {
                let timeout = Error::Timeout { waited_ms: wait_ms, maybe_executed: false };
                self.with_security_failure(timeout)
            })?;
        }
    }

    /// Adds the cause to an error if a TLS or SASL failure prevented the session from connecting.
    pub(crate) fn with_security_failure(&self, error: Error) -> Error {
        match self.shared.handle.trouble() {
            Some(why) if !matches!(error, Error::Closing) => {
                Error::NoSession { code: error.code(), why }
            }
            _ => error,
        }
    }

    pub(crate) fn check_same_process(&self) -> Result<()> {
        if self.shared.process != ProcessIdentity::current() {
            return Err(Error::Forked);
        }
        Ok(())
    }

    pub(crate) fn check_may_block(&self) -> Result<()> {
        self.check_same_process()?;
        if dispatch::in_callback() || self.shared.handle.kind.lane.is_none() {
            return Err(Error::InCallback);
        }
        Ok(())
    }

    /// Returns the current session state.
    pub fn state(&self) -> State {
        self.shared.handle.with(|session| session.state())
    }

    /// Returns the data needed to resume the session, in this process or another.
    pub fn identity(&self) -> Identity {
        self.shared.handle.with(|session| session.identity().clone())
    }

    /// Returns the negotiated session timeout in milliseconds, or the requested timeout if the
    /// client has not connected yet.
    pub fn session_timeout_ms(&self) -> i32 {
        self.shared.handle.with(|session| session.timeout_ms())
    }

    /// Returns the address of the server that the client is connected or connecting to.
    pub fn server(&self) -> Option<SocketAddr> {
        self.shared.handle.with(|session| session.address())
    }

    /// Returns the client's statistics.
    pub fn stats(&self) -> Stats {
        self.shared.handle.with(|session| session.stats(clock::now_ms()))
    }

    /// Returns the request and connection counters, which [`Client::stats`] also includes.
    pub fn counters(&self) -> Counters {
        self.shared.handle.with(|session| session.counters())
    }

    /// Returns the number of calls that are waiting for a reply.
    pub fn outstanding(&self) -> usize {
        self.shared.handle.with(|session| session.outstanding())
    }

    /// Returns the chroot that is prepended to every path, or an empty string if there is none.
    pub fn chroot(&self) -> &str {
        &self.shared.handle.kind.chroot
    }

    /// Returns the ACL for znodes that are created without one. This is the open ACL unless
    /// [`ClientBuilder::default_acl`] was set.
    pub fn default_acl(&self) -> &[Acl] {
        &self.shared.default_acl
    }

    /// Replaces the server list. The client may switch servers to keep the load balanced.
    ///
    /// # Errors
    ///
    /// Fails with [`Error::BadArgument`] if `servers` is malformed or contains a chroot, or with
    /// [`Error::Forked`] after a fork.
    pub fn set_servers(&self, servers: &str) -> Result<()> {
        self.check_same_process()?;
        let parsed = ConnectString::parse(servers)?;
        if !parsed.chroot.is_empty() {
            return Err(Error::argument("servers", "a chroot cannot be changed; omit the chroot"));
        }
        let servers = parsed.hosts.into_iter().map(ResolvedServer::new).collect();
        self.handle().set_servers(servers, false);
        Ok(())
    }

    /// Validates a path and prefixes it with the chroot. A `sequential` path is validated with a
    /// number appended.
    pub(crate) fn server_path<'a>(&self, path: &'a str, sequential: bool) -> Result<Cow<'a, str>> {
        let checked = if sequential {
            zk_wire::path::check(&format!("{path}1"))
        } else {
            zk_wire::path::check(path)
        };
        checked.map_err(|reason| Error::argument("path", format!("{path:?}: {reason}")))?;
        Ok(join(self.chroot(), path))
    }

    fn submit<R, E: Encode>(
        &self,
        call: Call<'_, R, E>,
        watcher: Option<Watcher>,
        deadline_ms: u64,
        limits: QueueLimitPolicy,
        done: ReplyHandler,
    ) -> Result<Ticket> {
        self.check_same_process()?;
        let path = match call.path {
            Some(path) if call.absolute => Cow::Borrowed(path),
            Some(path) => self.server_path(path, call.sequential)?,
            None => Cow::Borrowed(""),
        };
        let watch = match (call.watch_kind, watcher) {
            (Some(wish), Some(watcher)) => Some(Box::new((wish, path.to_string(), watcher))),
            _ => None,
        };

        let options = RequestOptions { deadline_ms, watch };
        let chroot = self.chroot();
        let encode = call.encode;
        let body = |out: &mut Vec<u8>| encode(out, &path, chroot);
        if !call.removed_watches.is_empty() {
            // Both steps run under one lock, so a recipe cannot add a watch between them.
            return self.handle().change(|now_ms, session| {
                session.usable()?;
                let op = watch_removal::remove_locally(session, &path, call.removed_watches)?;
                let submitted = session.submit_with(now_ms, op, body, options, limits, done);
                submitted.map_err(|(error, _)| error)
            });
        }
        self.handle().submit_with(call.op, body, options, limits, done).map_err(|(error, _)| error)
    }

    fn default_watcher_if(&self, watch: bool) -> Option<Watcher> {
        // Without a default watcher the watch is still set, as the caller asked.
        watch.then(|| self.shared.handle.kind.watcher.clone().unwrap_or_else(no_op_watcher))
    }

    /// Sends a request and waits for its reply.
    ///
    /// # Errors
    ///
    /// Fails with one of the [common errors](Client#errors).
    pub fn run<R, E: Encode>(&self, call: Call<'_, R, E>) -> Result<R> {
        let watcher = self.default_watcher_if(call.sets_watch);
        self.run_watching(call, watcher)
    }

    /// Sends a request whose watch notifies `watcher`, and waits for its reply.
    ///
    /// # Errors
    ///
    /// Fails with one of the [common errors](Client#errors).
    pub fn run_watching<R, E: Encode>(
        &self,
        call: Call<'_, R, E>,
        watcher: Option<Watcher>,
    ) -> Result<R> {
        self.run_with(call, watcher, self.call_timeout_ms())
    }

    /// Runs a call like [`Client::run_watching`], with a custom timeout. Zero means no limit.
    ///
    /// # Errors
    ///
    /// Fails with one of the [common errors](Client#errors).
    pub fn run_with<R, E: Encode>(
        &self,
        call: Call<'_, R, E>,
        watcher: Option<Watcher>,
        timeout_ms: u64,
    ) -> Result<R> {
        let decode = call.decode;
        let submit = |wait| self.submit(call, watcher, u64::MAX, QueueLimitPolicy::Enforced, wait);
        let (_, code, body) = self.wait_for(timeout_ms, submit)?;
        decode(delivery::reply_body(code, &body)?, self.chroot())
    }

    /// Starts a call and passes its result to `then`, which runs exactly once on the library's
    /// callback thread.
    ///
    /// ```
    /// # let (_doc, client) = include!(concat!(env!("CARGO_MANIFEST_DIR"), "/doctest.rs"));
    /// use zkclient::{NO_WATCH, calls};
    ///
    /// let (send, answer) = std::sync::mpsc::channel();
    /// client.start(calls::children("/", NO_WATCH), move |names| drop(send.send(names)))?;
    /// assert_eq!(answer.recv().unwrap()?, ["zookeeper"]);
    /// # Ok::<(), zkclient::Error>(())
    /// ```
    ///
    /// # Errors
    ///
    /// Fails if the path is invalid, the session has ended, too many requests are outstanding, or
    /// the process has forked. In that case, nothing is sent and `then` is not called.
    pub fn start<R: 'static, E: Encode>(
        &self,
        call: Call<'_, R, E>,
        then: impl FnOnce(Result<R>) + Send + 'static,
    ) -> Result<Ticket> {
        let watcher = self.default_watcher_if(call.sets_watch);
        self.start_with(call, watcher, self.call_timeout_ms(), then)
    }

    /// Starts a call like [`Client::start`], with a custom watcher and timeout. A timeout of zero
    /// means no limit.
    ///
    /// # Errors
    ///
    /// See [`Client::start`].
    pub fn start_with<R: 'static, E: Encode>(
        &self,
        call: Call<'_, R, E>,
        watcher: Option<Watcher>,
        timeout_ms: u64,
        then: impl FnOnce(Result<R>) + Send + 'static,
    ) -> Result<Ticket> {
        let deadline_ms = match timeout_ms {
            0 => u64::MAX,
            ms => clock::now_ms().saturating_add(ms),
        };
        let done = self.decoding_callback(call.decode, then);
        self.submit(call, watcher, deadline_ms, QueueLimitPolicy::Enforced, done)
    }

    /// Returns a completion that decodes the reply and passes the result to `then`.
    fn decoding_callback<R: 'static>(
        &self,
        decode: fn(&[u8], &str) -> Result<R>,
        then: impl FnOnce(Result<R>) + Send + 'static,
    ) -> ReplyHandler {
        // The chroot never changes, and copying an empty one allocates nothing.
        let chroot: Box<str> = self.chroot().into();
        ReplyHandler::Then(Box::new(move |answer| {
            then(answer.and_then(|body| decode(body, &chroot)));
        }))
    }

    /// Waits for the request that `submit` sends, and cancels it on timeout.
    fn wait_for(
        &self,
        waited_ms: u64,
        submit: impl FnOnce(ReplyHandler) -> Result<Ticket>,
    ) -> OwnedReply {
        self.check_may_block()?;
        let wait = Arc::new(ReplyWaiter::default());
        let ticket = submit(ReplyHandler::Wait(wait.clone()))?;
        self.wait_for_reply(&wait, ticket, waited_ms)
    }

    /// Waits for a request that is already queued, and cancels it on timeout.
    pub(super) fn wait_for_reply(
        &self,
        wait: &ReplyWaiter,
        ticket: Ticket,
        waited_ms: u64,
    ) -> OwnedReply {
        if let Some(answer) = wait.take(deadline(waited_ms)) {
            return answer;
        }

        self.shared.handle.cancel(ticket);
        // Either the reply or the cancellation arrives, whichever is first.
        match wait.take(None).expect("a wait without a deadline cannot time out") {
            Err(Error::Cancelled { maybe_executed }) => {
                Err(Error::Timeout { waited_ms, maybe_executed })
            }
            answer => answer,
        }
    }

    /// Cancels a call, so that its callback receives [`Error::Cancelled`]. Returns false if the
    /// reply arrived first.
    ///
    /// # Errors
    ///
    /// Fails with [`Error::Forked`] after a fork.
    pub fn cancel(&self, ticket: Ticket) -> Result<bool> {
        self.check_same_process()?;
        Ok(self.shared.handle.cancel(ticket))
    }

    /// Sends an arbitrary request, and returns the header and body of the reply. The chroot is not
    /// applied.
    ///
    /// # Errors
    ///
    /// Fails with one of the [common errors](Client#errors), except that an error code from the
    /// server is returned in the header.
    pub fn raw(&self, op: Op, body: impl FnOnce(&mut Vec<u8>)) -> Result<(ReplyHeader, Vec<u8>)> {
        let answer = self.wait_for(self.call_timeout_ms(), |done| {
            let submitted = self.shared.handle.submit(op, body, RequestOptions::default(), done);
            submitted.map_err(|(error, _)| error)
        });
        answer.map(|(zxid, code, body)| (ReplyHeader { xid: 0, zxid, code }, body))
    }

    /// Adds a watcher that receives every later session state, including `Closed`.
    pub(crate) fn observe(&self, observer: Watcher) {
        locked(&self.shared.handle.kind.observers).insert(observer);
    }

    /// Adds a watcher like `observe`. The watcher also receives `Connecting` when a change to the
    /// server list makes the client switch servers.
    pub(crate) fn observe_with_moves(&self, observer: Watcher) {
        locked(&self.shared.handle.kind.move_observers).insert(observer.clone());
        self.observe(observer);
    }

    /// Removes a watcher that was added by `observe` or `observe_with_moves`.
    pub(crate) fn unobserve(&self, observer: &Watcher) {
        locked(&self.shared.handle.kind.observers).remove(observer);
        locked(&self.shared.handle.kind.move_observers).remove(observer);
    }

    /// Returns whether an expired session is replaced by a new one.
    pub(crate) fn recreates(&self) -> bool {
        self.shared.handle.kind.recreates
    }

    /// Returns the state that all queues of this client share.
    pub(crate) fn queue_indexes<T: Any + Default + Send + Sync>(&self) -> &T {
        let indexes = self.shared.queue_indexes.get_or_init(|| Box::new(T::default()));
        indexes.downcast_ref().expect("all callers use the same type")
    }

    /// Returns the underlying handle, which gives access to the local watch tables.
    pub(crate) fn handle(&self) -> &Arc<Handle<ClientKind>> {
        &self.shared.handle
    }
}

impl std::fmt::Debug for Client {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Client({})", self.state())
    }
}

pub(crate) fn deadline(wait_ms: u64) -> Option<Instant> {
    (wait_ms > 0).then(|| Instant::now() + Duration::from_millis(wait_ms))
}

fn no_op_watcher() -> Watcher {
    static NO_OP: OnceLock<Watcher> = OnceLock::new();
    NO_OP.get_or_init(|| Watcher::new(|_| ())).clone()
}
