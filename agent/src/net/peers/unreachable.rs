//! Addresses of other servers that could not be reached, and why. They are logged at growing
//! intervals, because a server that is down is dialed several times a second.

use std::collections::BTreeMap;
use std::fmt;
use std::io::ErrorKind;

use crate::net::resolver::HostPort;

/// Addresses that are remembered: more than an ensemble has.
const PLACES_MAX: usize = 512;
/// The first pause between two lines about the same address and reason, in ms; it doubles each
/// time.
const PAUSE_MS: i64 = 5_000;
/// The longest of these pauses, in ms.
const PAUSE_MS_MAX: i64 = 600_000;

/// A server that is needed is dialed more often than this, in ms.
const DIALS_GAP_MS: i64 = 5_000;

/// Why a connection to another server could not be established.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DialFailure {
    UnknownHost,
    /// The host answers, but nothing listens on the port.
    Refused,
    Timeout,
    NoRoute,
    /// Another failure, such as one of TLS or SASL, with its message.
    Other(String),
}

impl DialFailure {
    /// Classifies the error of a failed TCP connection attempt.
    pub fn from_connect_error(kind: ErrorKind) -> DialFailure {
        match kind {
            ErrorKind::ConnectionRefused => DialFailure::Refused,
            ErrorKind::TimedOut => DialFailure::Timeout,
            _ => DialFailure::NoRoute,
        }
    }

    /// Returns the cause for status reports. Log lines use the shorter `Display` form.
    pub fn description(&self) -> String {
        match self {
            DialFailure::Refused => "connection refused".to_owned(),
            DialFailure::NoRoute => "no route to host".to_owned(),
            other => other.to_string(),
        }
    }
}

impl fmt::Display for DialFailure {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(match self {
            DialFailure::UnknownHost => "no such host",
            DialFailure::Refused => "refused",
            DialFailure::Timeout => "timeout",
            DialFailure::NoRoute => "unreachable",
            DialFailure::Other(message) => message.as_str(),
        })
    }
}

/// The addresses whose last dial failed.
#[derive(Debug, Default)]
pub struct Unreachable {
    places: BTreeMap<HostPort, Failure>,
}

#[derive(Debug)]
struct Failure {
    why: DialFailure,
    since_ms: i64,
    last_ms: i64,
    next_line_ms: i64,
    pause_ms: i64,
}

impl Unreachable {
    /// Why an address could not be reached when it was last tried, if so.
    pub fn why(&self, place: &HostPort) -> Option<&DialFailure> {
        self.places.get(place).map(|failure| &failure.why)
    }

    /// Records a failed dial. When a log line is due, returns for how long the address has been
    /// unreachable, in ms.
    pub fn note(&mut self, place: &HostPort, why: &DialFailure, now_ms: i64) -> Option<i64> {
        if self.places.len() >= PLACES_MAX {
            self.places.clear();
        }
        let failure = self.places.entry(place.clone()).or_insert_with(|| Failure {
            why: why.clone(),
            since_ms: now_ms,
            last_ms: now_ms,
            next_line_ms: now_ms,
            pause_ms: PAUSE_MS,
        });
        // Nobody has dialed for a while, so the server may have been there meanwhile.
        if now_ms - std::mem::replace(&mut failure.last_ms, now_ms) > DIALS_GAP_MS
            && *why == DialFailure::Refused
        {
            failure.since_ms = now_ms;
        }
        if failure.why != *why {
            why.clone_into(&mut failure.why);
            (failure.next_line_ms, failure.pause_ms) = (now_ms, PAUSE_MS);
        }
        if now_ms < failure.next_line_ms {
            return None;
        }
        failure.next_line_ms = now_ms + failure.pause_ms;
        failure.pause_ms = (failure.pause_ms * 2).min(PAUSE_MS_MAX);
        Some(now_ms - failure.since_ms)
    }

    /// A server was reached at one of its addresses.
    pub fn forget(&mut self, places: &[HostPort]) {
        self.places.retain(|place, _| !places.contains(place));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_come_at_growing_intervals_and_at_once_for_another_reason() {
        let (mut away, place) = (Unreachable::default(), ("h2".to_owned(), 3888));
        let mut lines = Vec::new();
        for now_ms in (0..100_000).step_by(100) {
            let why = if now_ms < 50_000 { DialFailure::Refused } else { DialFailure::UnknownHost };
            if away.note(&place, &why, now_ms).is_some() {
                lines.push(now_ms);
            }
        }
        assert_eq!(lines, [0, 5_000, 15_000, 35_000, 50_000, 55_000, 65_000, 85_000]);
        assert_eq!(away.why(&place), Some(&DialFailure::UnknownHost));
        away.forget(std::slice::from_ref(&place));
        assert_eq!(away.why(&place), None);
        assert_eq!(
            [0, 13_000].map(|now_ms| away.note(&place, &DialFailure::Refused, now_ms)),
            [Some(0); 2]
        );
    }
}
