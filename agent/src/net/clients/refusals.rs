//! Counts refused clients, and logs each combination of address and reason once a minute.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::net::SocketAddr;

use log::Level;
use zk_core::refusal::RefusalCause;

use crate::log_events::OUTPUT_OVERFLOW;
use crate::net::log_limit::RepeatedLogLimiter;
use crate::sys::clock;

/// How long the server warns after a connection limit has refused a client.
const LIMIT_WARNING_MS: i64 = 60_000;

/// A refusal because of a limit on the number of connections.
#[derive(Clone, Copy, Debug)]
pub struct LimitRefusal {
    pub peer: SocketAddr,
    /// The limit that was reached, and the remedy.
    pub reason: &'static str,
    pub at_ms: i64,
}

impl LimitRefusal {
    /// Returns the warning, which does not name the client.
    pub fn warning(&self) -> String {
        format!("connections were refused in the last minute, because {}", self.reason)
    }
}

/// The number of refusals since startup, and the rate limit for logging them.
#[derive(Debug)]
pub struct RefusalLog {
    counts: BTreeMap<RefusalCause, u64>,
    log_limit: RepeatedLogLimiter,
    last_at_limit: Option<LimitRefusal>,
}

impl Default for RefusalLog {
    fn default() -> RefusalLog {
        RefusalLog {
            counts: RefusalCause::ALL.map(|cause| (cause, 0)).into(),
            log_limit: RepeatedLogLimiter::for_clients(),
            last_at_limit: None,
        }
    }
}

impl RefusalLog {
    /// Counts and logs a refusal. `reason` may contain text supplied by the client.
    #[cold]
    pub fn add(&mut self, peer: SocketAddr, cause: RefusalCause, reason: impl Display) {
        *self.counts.entry(cause).or_default() += 1;
        let reason = reason.to_string();
        let key = rate_limit_key(cause, &reason);
        let level = match self.log_limit.level(peer.ip(), &key, clock::now().mono_ms) {
            // These refusals are expected during every election and at startup.
            Level::Warn if matches!(cause, RefusalCause::Ahead | RefusalCause::Unavailable) => {
                Level::Info
            }
            level => level,
        };
        let event = match cause {
            RefusalCause::Sasl => "sasl: client_refused",
            RefusalCause::LoginRequired => "client: login_required",
            RefusalCause::Overflow => OUTPUT_OVERFLOW,
            _ => "net: client_refused",
        };
        log::log!(level, "{event} peer={peer} reason=\"{reason}\"");
    }

    /// Counts and logs a refusal at a connection limit, and remembers it for a warning.
    #[cold]
    pub fn add_at_limit(&mut self, refusal: LimitRefusal) {
        self.add(refusal.peer, RefusalCause::Connections, refusal.reason);
        self.last_at_limit = Some(refusal);
    }

    /// Returns the latest refusal at a connection limit, if it is recent enough for a warning.
    pub fn recent_at_limit(&self, now_ms: i64) -> Option<LimitRefusal> {
        self.last_at_limit.filter(|refusal| now_ms - refusal.at_ms < LIMIT_WARNING_MS)
    }

    /// Returns the name and the count of each cause.
    pub fn counts(&self) -> impl Iterator<Item = (&'static str, u64)> {
        self.counts.iter().map(|(cause, count)| (cause.name(), *count))
    }
}

/// Returns the fixed part of a reason, so that a client cannot bypass the log rate limit by varying
/// the names or numbers in it.
fn rate_limit_key(cause: RefusalCause, reason: &str) -> String {
    let starts_client_text = |character: char| {
        character == '"'
            || character.is_ascii_digit()
            || (character == ':' && cause == RefusalCause::Sasl)
    };
    let prefix = reason.split(starts_client_text).next().unwrap_or("");
    // In a certificate error, the cause follows the quoted subjects.
    let suffix = match reason.rsplit_once('"') {
        Some((_, after_quote)) if cause != RefusalCause::Sasl => after_quote,
        _ => "",
    };
    let mut suffix_parts =
        suffix.split(|character: char| starts_client_text(character) || character == ':');
    prefix.to_owned() + suffix_parts.next().unwrap_or("")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn causes_are_told_apart_and_names_are_not() {
        let key = |reason| rate_limit_key(RefusalCause::Sasl, reason);
        assert_eq!(key("wrong password: ann"), key("wrong password: \"bob"));
        assert_ne!(key("wrong password: ann"), key("no such user: ann"));
        let key = |name, problem| {
            rate_limit_key(RefusalCause::Late, &format!("the certificate of \"{name}\" {problem}"))
        };
        assert_eq!(key("ann", "expired on 2020"), key("b\"ob", "expired on 2021"));
        assert_ne!(key("ann", "is revoked"), key("ann", "has an unknown issuer"));
    }
}
