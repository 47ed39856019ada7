//! Limits log lines about refused clients and servers, which reconnect several times a second: the
//! same line about a host is logged once a minute.

use std::collections::{HashSet, VecDeque};
use std::fmt::Display;
use std::net::{IpAddr, SocketAddr};

use log::Level;

/// Time between two equal lines about a host, in ms.
const INTERVAL_MS: i64 = 60_000;
/// Client addresses that are logged in a minute at most.
const CLIENTS_MAX: usize = 1024;

/// A host, and a text about it.
type MessageKey = (IpAddr, String);

/// The lines of the last minute.
#[derive(Debug)]
pub struct LogLimit {
    recent: HashSet<MessageKey>,
    /// The same lines with their times, oldest first, so that a flood of refusals causes no search.
    logged_ms: VecDeque<(MessageKey, i64)>,
    lines_max: usize,
}

impl LogLimit {
    /// Allows `lines_max` different lines a minute, so that other hosts cannot fill the log.
    pub fn new(lines_max: usize) -> LogLimit {
        LogLimit { recent: HashSet::new(), logged_ms: VecDeque::new(), lines_max }
    }

    /// The limit for lines about clients.
    pub fn for_clients() -> LogLimit {
        LogLimit::new(CLIENTS_MAX)
    }

    /// Whether a line with this text about this host may be logged now.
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

    /// WARN when the line is due, else DEBUG.
    pub fn level(&mut self, host: IpAddr, text: &str, now_ms: i64) -> Level {
        if self.is_due(host, text, now_ms) { Level::Warn } else { Level::Debug }
    }

    /// Logs an event about a client: one warning a minute for each address, whatever the reason.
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
        let mut limit = LogLimit::new(64);
        let host = IpAddr::from([10, 0, 0, 1]);
        let due = [0, 59_999, 60_000].map(|now_ms| limit.is_due(host, "a", now_ms));
        assert_eq!(due, [true, false, true]);
        assert!(limit.is_due(host, "b", 60_000), "another reason is logged at once");
        let more = (0..1000).filter(|index| limit.is_due(host, &index.to_string(), 60_001)).count();
        assert_eq!(more, 62);
        let later =
            (0..1000).filter(|index| limit.is_due(host, &index.to_string(), 120_000)).count();
        assert_eq!(later, 2, "only the lines that are a minute old make room");
    }
}
