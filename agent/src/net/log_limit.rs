//! Rate-limits log messages about refused clients and servers.
//!
//! A refused host may reconnect several times a second, so each message about it is logged only
//! once a minute.

use std::collections::{HashSet, VecDeque};
use std::fmt::Display;
use std::net::{IpAddr, SocketAddr};

use log::Level;

/// The minimum interval between identical messages about a host.
const INTERVAL_MS: i64 = 60_000;
/// The maximum number of distinct messages about clients that are logged per minute.
const CLIENTS_MAX: usize = 1024;

/// A host and a message about that host.
type MessageKey = (IpAddr, String);

/// A rate limiter that remembers the messages logged in the last minute.
#[derive(Debug)]
pub struct RepeatedLogLimiter {
    recent: HashSet<MessageKey>,
    /// The entries of `recent` with their times, oldest first, so that expiring them needs no
    /// search.
    logged_ms: VecDeque<(MessageKey, i64)>,
    lines_max: usize,
}

impl RepeatedLogLimiter {
    /// Creates a limiter that allows `lines_max` distinct messages per minute, so that remote hosts
    /// cannot flood the log.
    pub fn new(lines_max: usize) -> RepeatedLogLimiter {
        RepeatedLogLimiter { recent: HashSet::new(), logged_ms: VecDeque::new(), lines_max }
    }

    /// Creates a limiter for messages about clients.
    pub fn for_clients() -> RepeatedLogLimiter {
        RepeatedLogLimiter::new(CLIENTS_MAX)
    }

    /// Returns whether this message about `host` may be logged now, and records it if so.
    pub fn is_due(&mut self, host: IpAddr, text: &str, now_ms: i64) -> bool {
        while let Some((line, at_ms)) = self.logged_ms.front()
            && now_ms - at_ms >= INTERVAL_MS
        {
            self.recent.remove(line);
            self.logged_ms.pop_front();
        }

        if self.recent.len() >= self.lines_max {
            return false;
        }
        let line = (host.to_canonical(), text.to_owned());
        let is_due = self.recent.insert(line.clone());
        if is_due {
            self.logged_ms.push_back((line, now_ms));
        }
        is_due
    }

    /// Returns `Warn` if the message may be logged now, or `Debug` if it is rate-limited.
    pub fn level(&mut self, host: IpAddr, text: &str, now_ms: i64) -> Level {
        if self.is_due(host, text, now_ms) { Level::Warn } else { Level::Debug }
    }

    /// Logs an event about a client, with at most one warning per minute for each address.
    pub fn warn(&mut self, event: &str, peer: SocketAddr, reason: impl Display, now_ms: i64) {
        let level = self.level(peer.ip(), "", now_ms);
        log::log!(level, "{event} peer={peer} reason=\"{reason}\"");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_about_a_host_comes_once_a_minute_and_many_hosts_fill_no_log() {
        let mut limit = RepeatedLogLimiter::new(64);
        let host = IpAddr::from([10, 0, 0, 1]);
        let due = [0, 59_999, 60_000].map(|now_ms| limit.is_due(host, "a", now_ms));
        assert_eq!(due, [true, false, true]);
        assert!(limit.is_due(host, "b", 60_000), "another reason is logged at once");
        let more = (0..1000).filter(|index| limit.is_due(host, &index.to_string(), 60_001)).count();
        assert_eq!(more, 62);
        let later =
            (0..1000).filter(|index| limit.is_due(host, &index.to_string(), 120_000)).count();
        assert_eq!(later, 2, "only messages that are a minute old should expire");
    }
}
