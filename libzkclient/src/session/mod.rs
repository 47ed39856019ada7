//! Implements the client side of the session protocol as a state machine without I/O.
//!
//! The session has no sockets, clocks, threads or resolver. Its caller transfers the bytes,
//! performs each [`IoAction`] and delivers each [`SessionOutcome`]. Replies are matched to requests
//! in order, and an out-of-order reply closes the connection. Each completion is returned exactly
//! once, either in an outcome or in the error from [`Session::submit`].
//!
//! `T` is the type of a request's completion, and `W` is the watcher type. Times are monotonic
//! milliseconds. The same sequence of calls always produces the same bytes and outcomes.

pub mod hosts;
pub mod watches;
mod deadlines;
mod logging;
mod failure;
mod attempt;
mod give_up;
mod stats;
mod connection;
mod queue;
mod sasl;
mod receive;
#[cfg(test)]
mod tests;

use std::collections::VecDeque;
use std::hash::Hash;
use std::net::SocketAddr;
use std::ops::Range;

use zk_wire::connect::PASSWORD_BYTES;
use zk_wire::{Code, Op, Zxid};

use crate::error::{Error, Result};
use crate::session::hosts::HostList;
use crate::session::watches::{WatchKind, WatchRegistry};
use crate::state::State;
use attempt::AttemptHistory;
pub(crate) use attempt::LateHandshake;
use deadlines::DeadlineSet;
use failure::ConnectFailures;
pub use failure::{ConnectFailure, REQUEST_BYTES_DEFAULT};
use give_up::GiveUpState;
use logging::SessionLog;
use queue::PendingRequest;
pub(crate) use queue::QueueLimitPolicy;
pub use receive::KEEPER_REFUSES;
pub use sasl::SaslProgress;
pub use stats::Stats;

/// The output buffer capacity that an idle session keeps.
const OUT_BYTES_KEPT: usize = 4096;

/// The data needed to resume a session on another connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Identity {
    /// The session ID assigned by the server, or 0 if none has been assigned yet.
    pub id: i64,
    /// The 16-byte session password assigned by the server.
    pub password: Vec<u8>,
    /// The newest zxid seen in a reply.
    pub last_zxid: Zxid,
}

impl Identity {
    /// Returns an empty identity, which requests a new session.
    pub fn new() -> Identity {
        Identity { id: 0, password: vec![0; PASSWORD_BYTES], last_zxid: Zxid::ZERO }
    }
}

impl Default for Identity {
    fn default() -> Identity {
        Identity::new()
    }
}

/// The configuration of a session.
#[derive(Clone, Debug)]
pub struct SessionConfig {
    /// The requested session timeout in milliseconds. The server may grant a different value.
    pub timeout_ms: i32,
    /// The session to resume, or `Identity::new()` to create a new session.
    pub identity: Identity,
    /// Whether to accept a read-only server.
    pub read_only: bool,
    /// Whether to replace an expired session with a new one that has the same watches and
    /// credentials.
    pub recreate: bool,
    /// Whether unsent requests fail when the connection is lost, as in ZooKeeper's clients.
    /// Otherwise, they wait for the next connection.
    pub fail_unsent: bool,
    /// Whether the servers are tried in random order.
    pub shuffle: bool,
    /// The random seed for the server order and retry jitter.
    pub seed: u64,
    /// The maximum number of requests that can be waiting for a reply.
    pub pending_max: usize,
    /// The maximum total size of unsent requests, in bytes.
    pub queued_bytes_max: usize,
    /// The maximum size of a reply, in bytes. Memory is only allocated as the data arrives.
    pub reply_bytes_max: usize,
    /// The timeout for one connection attempt in milliseconds, or 0 to derive it from the session
    /// timeout.
    pub connect_timeout_ms: u64,
    /// The xid of the first request. Later xids count up from it and wrap around to 1.
    pub first_xid: i32,
    /// Whether to authenticate with SASL on each connection before sending any request.
    pub sasl: bool,
}

impl Default for SessionConfig {
    fn default() -> SessionConfig {
        SessionConfig {
            timeout_ms: 30_000,
            identity: Identity::new(),
            read_only: false,
            recreate: false,
            fail_unsent: false,
            shuffle: true,
            seed: 0,
            pending_max: 1 << 20,
            queued_bytes_max: 256 << 20,
            reply_bytes_max: i32::MAX as usize,
            connect_timeout_ms: 0,
            first_xid: 1,
            sasl: false,
        }
    }
}

/// An action that the session asks its caller to carry out.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum IoAction {
    /// Connect to this address, then call `on_connected` or `on_disconnected`.
    Dial(SocketAddr),
    /// Close the connection or abort the connection attempt. No response is expected.
    HangUp,
    /// Resolve the server names, then call `on_addresses`. Pass an empty list if the lookup failed.
    Resolve,
    /// Ask this server on a separate connection whether it accepts writes (`isro`), then call
    /// `on_probed`.
    Probe(SocketAddr),
    /// Compute the response to a SASL token, then call `on_proof`.
    ///
    /// The first token of a connection is empty, because the client speaks first. `None` means that
    /// the server sent a null token.
    Token(Option<Vec<u8>>),
}

/// A result or event for the owner of the session.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SessionOutcome<T, W> {
    /// The server has answered.
    Reply {
        /// The request's completion.
        done: T,
        /// The zxid in the header.
        zxid: Zxid,
        /// The result code: `Code::OK` or the server's error.
        code: Code,
        /// The position of the reply body in the bytes that were last passed to `on_bytes`.
        body: Range<usize>,
    },
    /// The request has failed without a reply.
    Failed {
        /// The request's completion.
        done: T,
        /// The cause of the failure.
        error: Error,
    },
    /// A watched znode has changed.
    Event {
        /// The watchers to notify, without duplicates.
        watchers: Vec<W>,
        /// The protocol's event type code.
        kind: i32,
        /// The connection state code in the event, which is 3, or 5 if the server is read-only.
        state: i32,
        /// The zxid in the header, or -1 if the server did not send one.
        zxid: i64,
        /// The path, including the chroot.
        path: String,
    },
    /// A change of the session's state that is reported to watchers.
    State {
        /// The new state.
        state: State,
        /// All registered watchers, without the caller's default watcher.
        watchers: Vec<W>,
    },
    /// The session is closed, and this is the last outcome.
    Closed {
        /// The completion that was passed to `close`.
        done: Option<T>,
    },
}

/// The options of a request.
#[derive(Clone, Debug)]
pub struct RequestOptions<W> {
    /// The time at which the request times out, or `u64::MAX` for no timeout.
    pub deadline_ms: u64,
    /// A watch to register when the request succeeds.
    pub watch: Option<Box<(WatchWish, String, W)>>,
}

impl<W> Default for RequestOptions<W> {
    fn default() -> RequestOptions<W> {
        RequestOptions { deadline_ms: u64::MAX, watch: None }
    }
}

/// The kind of watch that a request sets when it succeeds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WatchWish {
    /// A data watch, set by `getData`.
    Data,
    /// A watch set by `exists`. It watches the data if the znode exists, and otherwise its
    /// creation.
    DataOrExist,
    /// A child watch, set by `getChildren`.
    Children,
    /// A persistent watch, set by `addWatch`.
    Persistent,
    /// A persistent recursive watch, set by `addWatch`.
    Recursive,
}

impl WatchWish {
    /// Returns the kind of one-time watch that a read operation can set.
    pub(crate) fn of_read(op: Op) -> WatchWish {
        match op {
            Op::GET_DATA => WatchWish::Data,
            Op::EXISTS => WatchWish::DataOrExist,
            Op::GET_CHILDREN | Op::GET_CHILDREN2 => WatchWish::Children,
            _ => unreachable!("{op:?} is not a read that sets a watch"),
        }
    }
}

/// An identifier that can be used to cancel a request. Tickets are numbered from 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Ticket(pub u64);

/// Statistics about a session's activity since it was opened.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counters {
    /// The number of submitted requests, excluding pings and handshakes.
    pub requests: u64,
    /// The number of replies that were matched to a request.
    pub replies: u64,
    /// The number of watch events received.
    pub events: u64,
    /// The number of connections on which the session was established.
    pub connects: u64,
    /// The number of connection attempts.
    pub dials: u64,
}

struct AuthEntry<T> {
    scheme: String,
    auth: Vec<u8>,
    done: Option<T>,
}

/// The protocol state machine for one client session.
pub struct Session<T, W> {
    config: SessionConfig,
    identity: Identity,
    /// Whether `identity` comes from a writable server. A session ID from a read-only server is
    /// valid only on that server.
    has_global_id: bool,
    state: State,
    timeout_ms: i32,
    hosts: HostList,
    /// The server that the session is connected or connecting to.
    address: Option<SocketAddr>,
    /// The server to try when the retry timer fires.
    retry_address: Option<SocketAddr>,
    retry_ms: u64,
    resolving: bool,
    /// Whether `hosts` comes from a lookup that has not finished.
    has_partial_addresses: bool,
    attempt_started_ms: u64,
    last_received_ms: u64,
    /// When a part of a reply last arrived. Unlike an event, a reply proves that the server still
    /// hears the client.
    last_answered_ms: u64,
    /// Whether the client holds a lock, so that only replies keep the connection alive.
    holds_lock: bool,
    last_sent_ms: u64,
    probe_ms: u64,
    probe_wait_ms: u64,
    probe_count: usize,
    out: Vec<u8>,
    out_offset: usize,
    /// The total number of bytes added to `out` on this connection.
    stream_bytes: u64,
    /// The unanswered requests on the current connection, oldest first.
    pending: VecDeque<PendingRequest<T, W>>,
    /// The requests that are waiting for a connection.
    waiting: VecDeque<PendingRequest<T, W>>,
    /// The concatenated frames of the requests in `waiting`.
    queued: Vec<u8>,
    /// The number of requests in `waiting` that were canceled or timed out, and will not be sent.
    canceled_count: usize,
    /// The number of bytes that the canceled requests still occupy in `queued`.
    canceled_bytes: usize,
    /// The number of outstanding requests that do not count toward `pending_max`.
    exempt_count: usize,
    auths: Vec<AuthEntry<T>>,
    /// The indices in `auths` of the unanswered auth requests, in the order in which they were
    /// sent.
    auth_pending: VecDeque<usize>,
    watches: WatchRegistry<W>,
    /// The deadline and ticket of each outstanding request that has a timeout.
    deadlines: DeadlineSet,
    /// Set while a SASL exchange is in progress. The value is true if the server is read-only.
    authenticating: Option<bool>,
    /// Whether SASL has succeeded on an earlier connection.
    was_authenticated: bool,
    next_xid: i32,
    next_seq: u64,
    /// Set while a close is in progress. It contains the optional completion for the close.
    closing: Option<Option<T>>,
    close_deadline_ms: u64,
    actions: VecDeque<IoAction>,
    outcomes: Vec<SessionOutcome<T, W>>,
    counters: Counters,
    expiries: u64,
    /// When a server last established the session or sent data on an established connection.
    last_reply_ms: Option<u64>,
    failures: ConnectFailures,
    give_up: GiveUpState,
    log: SessionLog,
    attempts: AttemptHistory,
}

impl<T, W: Clone + Eq + Hash> Session<T, W> {
    /// Creates a session with no server addresses. Supply them with `on_addresses`.
    pub fn new(config: SessionConfig) -> Session<T, W> {
        let has_global_id = config.identity.id != 0;
        Session {
            identity: config.identity.clone(),
            has_global_id,
            state: State::NotConnected,
            timeout_ms: config.timeout_ms.max(1),
            hosts: HostList::new(config.seed, config.shuffle),
            address: None,
            retry_address: None,
            retry_ms: u64::MAX,
            resolving: false,
            has_partial_addresses: false,
            attempt_started_ms: 0,
            last_received_ms: 0,
            last_answered_ms: 0,
            holds_lock: false,
            last_sent_ms: 0,
            probe_ms: u64::MAX,
            probe_wait_ms: 0,
            probe_count: 0,
            out: Vec::new(),
            out_offset: 0,
            stream_bytes: 0,
            pending: VecDeque::new(),
            waiting: VecDeque::new(),
            queued: Vec::new(),
            canceled_count: 0,
            canceled_bytes: 0,
            exempt_count: 0,
            auths: Vec::new(),
            auth_pending: VecDeque::new(),
            watches: WatchRegistry::default(),
            deadlines: DeadlineSet::default(),
            authenticating: None,
            was_authenticated: false,
            next_xid: config.first_xid.max(1),
            next_seq: 1,
            closing: None,
            close_deadline_ms: u64::MAX,
            actions: VecDeque::new(),
            outcomes: Vec::new(),
            counters: Counters::default(),
            expiries: 0,
            last_reply_ms: None,
            failures: ConnectFailures::default(),
            give_up: GiveUpState::default(),
            log: SessionLog::default(),
            attempts: AttemptHistory::default(),
            config,
        }
    }

    /// Returns the data needed to resume the session.
    pub fn identity(&self) -> &Identity {
        &self.identity
    }

    /// Returns the current session state.
    pub fn state(&self) -> State {
        self.state
    }

    /// Returns the negotiated session timeout, or the requested timeout before the first
    /// connection.
    pub fn timeout_ms(&self) -> i32 {
        self.timeout_ms
    }

    /// Returns the server that the session is connected or connecting to.
    pub fn address(&self) -> Option<SocketAddr> {
        self.address
    }

    /// Returns the registered watches.
    pub fn watches(&self) -> &WatchRegistry<W> {
        &self.watches
    }

    /// Returns the registered watches for modification. Changes are not sent to the server.
    pub fn watches_mut(&mut self) -> &mut WatchRegistry<W> {
        &mut self.watches
    }

    /// Returns the session's statistics.
    pub fn counters(&self) -> Counters {
        self.counters
    }

    /// Returns the number of unanswered requests, including unsent requests.
    pub fn outstanding(&self) -> usize {
        self.pending.len() + self.waiting.len() - self.canceled_count
    }

    /// Removes and returns the next action that the caller must perform.
    pub fn next_ask(&mut self) -> Option<IoAction> {
        self.actions.pop_front()
    }

    /// Returns whether any outcomes are waiting to be taken.
    pub fn has_outcomes(&self) -> bool {
        !self.outcomes.is_empty()
    }

    /// Moves all outcomes to the end of `outcomes`.
    ///
    /// Call this before the next `on_bytes`, because the ranges in the outcomes refer to the
    /// previous input.
    pub fn take_outcomes(&mut self, outcomes: &mut Vec<SessionOutcome<T, W>>) {
        outcomes.append(&mut self.outcomes);
    }

    /// Returns the bytes that are ready to be sent.
    pub fn output(&self) -> &[u8] {
        &self.out[self.out_offset..]
    }

    /// Marks `count` bytes of the output as sent.
    pub fn sent(&mut self, count: usize) {
        self.out_offset += count;
        assert!(self.out_offset <= self.out.len(), "sent more bytes than the output contains");
        if self.out_offset == self.out.len() {
            self.out.clear();
            self.out_offset = 0;
            // Release any memory that was allocated for a burst of requests.
            self.out.shrink_to(OUT_BYTES_KEPT);
        }
    }

    /// Checks that the session still accepts requests.
    ///
    /// # Errors
    ///
    /// Fails if the session is closing or closed, has expired, or failed to authenticate.
    pub fn usable(&self) -> Result<()> {
        if self.closing.is_some() {
            return Err(Error::Closing);
        }
        match self.state {
            State::Closed => Err(Error::Closing),
            State::Expired => Err(Error::SessionExpired),
            State::AuthFailed => Err(Error::AuthFailed),
            _ => Ok(()),
        }
    }

    /// Adds credentials for this connection and all later ones. `done` receives the server's reply.
    ///
    /// # Errors
    ///
    /// Fails if the session is no longer [usable](Self::usable), and returns `done` with the error.
    pub fn add_auth(
        &mut self,
        now_ms: u64,
        scheme: &str,
        auth: &[u8],
        done: Option<T>,
    ) -> std::result::Result<(), (Error, Option<T>)> {
        if let Err(error) = self.usable() {
            return Err((error, done));
        }
        self.counters.requests += 1;
        self.auths.push(AuthEntry { scheme: scheme.to_owned(), auth: auth.to_vec(), done });
        if self.state.is_connected() {
            self.send_auth(now_ms, self.auths.len() - 1);
        }
        Ok(())
    }

    fn send_auth(&mut self, now_ms: u64, index: usize) {
        let AuthEntry { scheme, auth, .. } = &self.auths[index];
        let bytes =
            queue::append_frame(&mut self.out, zk_wire::header::xid::AUTH, Op::AUTH, |out| {
                zk_wire::request::encode_auth(out, scheme, auth)
            });
        self.stream_bytes += bytes as u64;
        self.last_sent_ms = now_ms;
        self.auth_pending.push_back(index);
    }

    /// Closes the session after earlier requests have been answered.
    ///
    /// The close completes when the server confirms it, `wait_ms` has passed, or there is no
    /// connection. Any remaining requests then fail with `Error::Closing`, and
    /// [`SessionOutcome::Closed`] is the last outcome.
    ///
    /// # Errors
    ///
    /// Fails with [`Error::Closing`] if the session is already closing or closed.
    pub fn close(&mut self, now_ms: u64, wait_ms: u64, done: Option<T>) -> Result<()> {
        if self.closing.is_some() || self.state == State::Closed {
            return Err(Error::Closing);
        }
        self.closing = Some(done);
        if !self.state.is_connected() {
            self.finish_close();
            return Ok(());
        }
        self.close_deadline_ms = now_ms.saturating_add(wait_ms);
        let xid = self.take_xid();
        self.send_internal(now_ms, xid, Op::CLOSE_SESSION, |_| ());
        Ok(())
    }

    /// Ends the session at once without notifying the server, which lets it expire.
    pub(crate) fn close_locally(&mut self) {
        if self.state != State::Closed {
            self.finish_close();
        }
    }

    /// Fails all unanswered requests, as ZooKeeper's C client does before it closes.
    pub fn abandon(&mut self, error: &Error) {
        self.fail_all(|_| error.clone());
    }

    fn finish_close(&mut self) {
        self.log_event(log::Level::Info, "closed", "the application closed the session");
        self.fail_all(|_| Error::Closing);
        if self.address.take().is_some() {
            self.actions.push_back(IoAction::HangUp);
        }
        self.clear_connection();
        self.state = State::Closed;
        self.retry_ms = u64::MAX;
        self.close_deadline_ms = u64::MAX;
        self.watches.clear();
        let done = self.closing.take().flatten();
        self.outcomes.push(SessionOutcome::Closed { done });
    }

    fn watch_kind_for(wish: WatchWish, code: Code) -> Option<WatchKind> {
        match (wish, code) {
            (WatchWish::DataOrExist, Code::NO_NODE) => Some(WatchKind::Exist),
            (_, code) if code != Code::OK => None,
            (WatchWish::Data | WatchWish::DataOrExist, _) => Some(WatchKind::Data),
            (WatchWish::Children, _) => Some(WatchKind::Children),
            (WatchWish::Persistent, _) => Some(WatchKind::Persistent),
            (WatchWish::Recursive, _) => Some(WatchKind::Recursive),
        }
    }
}
