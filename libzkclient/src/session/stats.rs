//! Reports a session's activity, for the application's metrics.

use std::hash::Hash;

use super::{Counters, Session};

/// Statistics about a client since it was opened, across all of its sessions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Stats {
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
    /// The number of sessions that have expired, on the server or after `give_up_after_ms`.
    pub expiries: u64,
    /// The time since a server last granted the session or sent a reply or an event, or `None` if
    /// no server has. Replies to pings are included.
    pub since_last_reply_ms: Option<u64>,
}

impl<T, W: Clone + Eq + Hash> Session<T, W> {
    /// Returns the statistics at the given time.
    pub(crate) fn stats(&self, now_ms: u64) -> Stats {
        let Counters { requests, replies, events, connects, dials } = self.counters;
        let since_last_reply_ms =
            self.last_reply_ms.map(|reply_ms| now_ms.saturating_sub(reply_ms));
        Stats {
            requests,
            replies,
            events,
            connects,
            dials,
            expiries: self.expiries,
            since_last_reply_ms,
        }
    }
}
