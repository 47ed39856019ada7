//! One session as a state machine: bytes, addresses and time in; bytes, actions and outcomes out.
//!
//! Has no socket, clock, thread or resolver. The caller moves the bytes, carries out each [`Ask`]
//! and delivers each [`Outcome`]. Replies are matched first in, first out; a reply out of order
//! closes the connection. Each completion is returned exactly once, in an outcome or in the error
//! of [`Session::submit`].
//!
//! `T` is the completion of a request, `W` a watcher. Time is monotonic milliseconds. The same
//! calls give the same bytes and outcomes.

pub mod hosts;
pub mod watches;
mod failure;
mod connection;
mod queue;
mod sasl;
mod receive;
#[cfg(test)]
mod tests;

use std::collections::{BTreeSet, VecDeque};
use std::hash::Hash;
use std::net::SocketAddr;
use std::ops::Range;

use zk_wire::connect::PASSWORD_BYTES;
use zk_wire::{Code, Op, Zxid};

use crate::error::{Error, Result};
use crate::session::hosts::HostList;
use crate::session::watches::{WatchKind, Watches};
use crate::state::State;
use failure::ConnectFailures;
pub use failure::{ConnectFailure, ConnectFailure as Setback, REQUEST_BYTES_DEFAULT};
use queue::Pending;
pub use receive::KEEPER_REFUSES;
pub use sasl::Proof;

/// The output buffer capacity that an idle session keeps.
const OUT_BYTES_KEPT: usize = 4096;

/// The data needed to resume a session on another connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Identity {
    /// The id that the server gave; 0 before there is one.
    pub id: i64,
    /// The password that the server gave, 16 bytes.
    pub password: Vec<u8>,
    /// The newest zxid seen in a reply.
    pub last_zxid: Zxid,
}

impl Identity {
    /// The identity of a session that does not exist yet.
    pub fn new() -> Identity {
        Identity { id: 0, password: vec![0; PASSWORD_BYTES], last_zxid: Zxid::ZERO }
    }
}

impl Default for Identity {
    fn default() -> Identity {
        Identity::new()
    }
}

/// How a session behaves.
#[derive(Clone, Debug)]
pub struct Config {
    /// The session timeout to ask for, in ms; the server may grant another.
    pub timeout_ms: i32,
    /// The session to resume; `Identity::new()` for a new one.
    pub identity: Identity,
    /// Whether to accept a read-only server.
    pub read_only: bool,
    /// Whether an expired session is replaced by a new one, with its watches and identities.
    pub recreate: bool,
    /// Whether requests that were never sent fail with the connection, as in Apache's clients; else
    /// they wait for the next one.
    pub fail_unsent: bool,
    /// Whether the servers are tried in random order.
    pub shuffle: bool,
    /// The seed for that order.
    pub seed: u64,
    /// Most requests that may wait for a reply.
    pub pending_max: usize,
    /// Most bytes of requests that are not sent yet.
    pub queued_bytes_max: usize,
    /// Largest reply that is accepted, in bytes. No memory is reserved for a length alone.
    pub reply_bytes_max: usize,
    /// How long one attempt to connect may take, in ms; 0 for two thirds of the timeout.
    pub connect_timeout_ms: u64,
    /// The xid of the first request; it grows by one and never becomes negative.
    pub first_xid: i32,
    /// Whether each connection authenticates by SASL before anything else is sent on it.
    pub sasl: bool,
}

impl Default for Config {
    fn default() -> Config {
        Config {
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
pub enum Ask {
    /// Connect to this address; the answer is `on_connected` or `on_disconnected`.
    Dial(SocketAddr),
    /// Close the connection, or give up making it; there is no answer.
    HangUp,
    /// Look the names of the servers up; the answer is `on_addresses`, with none when it failed.
    Resolve,
    /// Ask this server on a separate connection whether it accepts writes (`isro`); the answer is
    /// `on_probed`.
    Probe(SocketAddr),
    /// Compute the client's response to a SASL token; the answer is `on_proof`. The first token of
    /// a connection is empty, because the client begins; `None` is the server's null token.
    Token(Option<Vec<u8>>),
}

/// A result or event for the owner of the session.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome<T, W> {
    /// The server has answered.
    Reply {
        /// The request's completion.
        done: T,
        /// The zxid in the header.
        zxid: Zxid,
        /// The result code: `Code::OK` or the server's error.
        code: Code,
        /// The record's range in the bytes of the last `on_bytes`.
        body: Range<usize>,
    },
    /// The request has failed without a reply.
    Failed {
        /// The request's completion.
        done: T,
        /// Why.
        error: Error,
    },
    /// A watched znode has changed.
    Event {
        /// Its watchers, each once.
        watchers: Vec<W>,
        /// What happened.
        kind: i32,
        /// The state in the event: 3, or 5 from a read-only server.
        state: i32,
        /// The zxid in the header; -1 when the server sends none.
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
pub struct Extra<W> {
    /// When the caller gives up, in ms; `u64::MAX` for never.
    pub deadline_ms: u64,
    /// A watch to register when the request succeeds.
    pub watch: Option<Box<(WatchWish, String, W)>>,
}

impl<W> Default for Extra<W> {
    fn default() -> Extra<W> {
        Extra { deadline_ms: u64::MAX, watch: None }
    }
}

/// Which watch a request sets when it succeeds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WatchWish {
    /// get.
    Data,
    /// exists: on data when the znode is there, else on its creation.
    DataOrExist,
    /// getChildren.
    Children,
    /// addWatch.
    Persistent,
    /// addWatch, recursive.
    Recursive,
}

/// A request's number, from 1, for `cancel`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Ticket(pub u64);

/// What a session has done since it was opened.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counters {
    /// Requests that were submitted, pings and handshakes not counted.
    pub requests: u64,
    /// Replies that were matched to a request.
    pub replies: u64,
    /// Watch events.
    pub events: u64,
    /// Connections on which the session was established.
    pub connects: u64,
    /// Attempts to connect.
    pub dials: u64,
}

struct AuthEntry<T> {
    scheme: String,
    auth: Vec<u8>,
    done: Option<T>,
}

/// The state machine.
pub struct Session<T, W> {
    config: Config,
    identity: Identity,
    /// Whether `identity` comes from a writable server. Ids from a read-only server are valid only
    /// there.
    has_global_id: bool,
    state: State,
    timeout_ms: i32,
    hosts: HostList,
    /// The server that is connected or being connected.
    address: Option<SocketAddr>,
    /// The server to try when `retry_ms` comes.
    planned: Option<SocketAddr>,
    retry_ms: u64,
    resolving: bool,
    attempt_ms: u64,
    heard_ms: u64,
    sent_ms: u64,
    probe_ms: u64,
    probe_wait_ms: u64,
    probed: usize,
    out: Vec<u8>,
    out_at: usize,
    /// Bytes that were ever put into `out` on this connection.
    stream_bytes: u64,
    pending: VecDeque<Pending<T, W>>,
    waiting: VecDeque<Pending<T, W>>,
    /// The frames of `waiting`, concatenated.
    queued: Vec<u8>,
    /// The number and the bytes of those in `waiting` that were given up, and are never sent.
    canceled_count: usize,
    /// The number of bytes that the canceled requests still occupy in `queued`.
    canceled_bytes: usize,
    auths: Vec<AuthEntry<T>>,
    /// Indices into `auths`, in the order of the packets that have no answer.
    auth_pending: VecDeque<usize>,
    watches: Watches<W>,
    /// The deadline in ms and the number of each request that still waits for a reply.
    deadlines: BTreeSet<(u64, u64)>,
    /// While SASL is under way: whether the server is a read-only one.
    authenticating: Option<bool>,
    /// Whether SASL has succeeded on an earlier connection.
    was_authenticated: bool,
    next_xid: i32,
    next_seq: u64,
    closing: Option<Option<T>>,
    close_ms: u64,
    asks: VecDeque<Ask>,
    outcomes: Vec<Outcome<T, W>>,
    counters: Counters,
    failures: ConnectFailures,
}

impl<T, W: Clone + Eq + Hash> Session<T, W> {
    /// A session that knows no server yet: give it some with `on_addresses`.
    pub fn new(config: Config) -> Session<T, W> {
        let has_global_id = config.identity.id != 0;
        Session {
            identity: config.identity.clone(),
            has_global_id,
            state: State::NotConnected,
            timeout_ms: config.timeout_ms.max(1),
            hosts: HostList::new(config.seed, config.shuffle),
            address: None,
            planned: None,
            retry_ms: u64::MAX,
            resolving: false,
            attempt_ms: 0,
            heard_ms: 0,
            sent_ms: 0,
            probe_ms: u64::MAX,
            probe_wait_ms: 0,
            probed: 0,
            out: Vec::new(),
            out_at: 0,
            stream_bytes: 0,
            pending: VecDeque::new(),
            waiting: VecDeque::new(),
            queued: Vec::new(),
            canceled_count: 0,
            canceled_bytes: 0,
            auths: Vec::new(),
            auth_pending: VecDeque::new(),
            watches: Watches::default(),
            deadlines: BTreeSet::new(),
            authenticating: None,
            was_authenticated: false,
            next_xid: config.first_xid.max(1),
            next_seq: 1,
            closing: None,
            close_ms: u64::MAX,
            asks: VecDeque::new(),
            outcomes: Vec::new(),
            counters: Counters::default(),
            failures: ConnectFailures::default(),
            config,
        }
    }

    /// The data needed to resume the session.
    pub fn identity(&self) -> &Identity {
        &self.identity
    }

    /// The session's state.
    pub fn state(&self) -> State {
        self.state
    }

    /// The timeout that was asked for, or once connected the one that the server granted, in ms.
    pub fn timeout_ms(&self) -> i32 {
        self.timeout_ms
    }

    /// The server that is connected or being connected.
    pub fn address(&self) -> Option<SocketAddr> {
        self.address
    }

    /// The registered watches.
    pub fn watches(&self) -> &Watches<W> {
        &self.watches
    }

    /// The registered watches, for local changes.
    pub fn watches_mut(&mut self) -> &mut Watches<W> {
        &mut self.watches
    }

    /// The session's statistics.
    pub fn counters(&self) -> Counters {
        self.counters
    }

    /// Requests without an answer, sent or not.
    pub fn outstanding(&self) -> usize {
        self.pending.len() + self.waiting.len() - self.canceled_count
    }

    /// The next action to carry out.
    pub fn next_ask(&mut self) -> Option<Ask> {
        self.asks.pop_front()
    }

    /// Whether there is an outcome to take.
    pub fn has_outcomes(&self) -> bool {
        !self.outcomes.is_empty()
    }

    /// Appends all outcomes to `to`. Must be called before the next `on_bytes`, because their
    /// ranges refer to the bytes of the last one.
    pub fn take_outcomes(&mut self, outcomes: &mut Vec<Outcome<T, W>>) {
        outcomes.append(&mut self.outcomes);
    }

    /// Bytes to be sent.
    pub fn output(&self) -> &[u8] {
        &self.out[self.out_at..]
    }

    /// Marks `count` bytes of the output as sent.
    pub fn sent(&mut self, count: usize) {
        self.out_at += count;
        assert!(self.out_at <= self.out.len(), "more bytes sent than there were");
        if self.out_at == self.out.len() {
            self.out.clear();
            self.out_at = 0;
            // Release the memory of a burst.
            self.out.shrink_to(OUT_BYTES_KEPT);
        }
    }

    /// Fails if requests can no longer be submitted.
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

    /// Adds an identity, now and on every connection to come. `done` gets the server's answer.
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
        let bytes = queue::append(&mut self.out, zk_wire::header::xid::AUTH, Op::AUTH, |out| {
            zk_wire::request::encode_auth(out, scheme, auth)
        });
        self.stream_bytes += bytes as u64;
        self.sent_ms = now_ms;
        self.auth_pending.push_back(index);
    }

    /// Ends the session. Earlier requests are still answered. When the server has confirmed the
    /// close, or `wait_ms` has passed, or there is no connection, the remaining requests fail with
    /// `Error::Closing` and [`Outcome::Closed`] is the last outcome. A second close is an error.
    pub fn close(&mut self, now_ms: u64, wait_ms: u64, done: Option<T>) -> Result<()> {
        if self.closing.is_some() || self.state == State::Closed {
            return Err(Error::Closing);
        }
        self.closing = Some(done);
        if !self.state.is_connected() {
            self.finish_close();
            return Ok(());
        }
        self.close_ms = now_ms.saturating_add(wait_ms);
        let xid = self.take_xid();
        self.send_internal(now_ms, xid, Op::CLOSE_SESSION, |_| ());
        Ok(())
    }

    /// Fails everything that has no answer yet, as Apache's C client does before it closes.
    pub fn abandon(&mut self, error: &Error) {
        self.fail_all(|_| error.clone());
    }

    fn finish_close(&mut self) {
        self.fail_all(|_| Error::Closing);
        if self.address.take().is_some() {
            self.asks.push_back(Ask::HangUp);
        }
        self.clear_connection();
        self.state = State::Closed;
        self.retry_ms = u64::MAX;
        self.close_ms = u64::MAX;
        self.watches.clear();
        let done = self.closing.take().flatten();
        self.outcomes.push(Outcome::Closed { done });
    }

    fn kind_of(wish: WatchWish, code: Code) -> Option<WatchKind> {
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
