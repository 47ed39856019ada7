//! Counts refused clients, and logs each combination of address and reason once a minute.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::net::SocketAddr;

use log::Level;
use zk_core::trouble::{RecentTrouble, Trouble, TroubleExample};

use crate::log_events::OUTPUT_OVERFLOW;
use crate::net::log_limit::RepeatedLogLimiter;
use crate::sys::clock;

/// The refusals since startup, and the rate limit for logging them.
#[derive(Debug)]
pub struct RefusalLog {
    /// The number of refusals for each label of the metric.
    counts: BTreeMap<&'static str, u64>,
    log_limit: RepeatedLogLimiter,
    pub recent: RecentTrouble,
}

impl Default for RefusalLog {
    fn default() -> RefusalLog {
        let labels = Trouble::ALL.iter().filter_map(|kind| kind.description().refusal_label);
        RefusalLog {
            counts: labels.map(|label| (label, 0)).collect(),
            log_limit: RepeatedLogLimiter::for_clients(),
            recent: RecentTrouble::default(),
        }
    }
}

impl RefusalLog {
    /// Counts and logs a refusal. `reason` may contain text supplied by the client.
    #[cold]
    pub fn add(&mut self, peer: SocketAddr, cause: Trouble, reason: impl Display) {
        let label = cause.description().refusal_label.expect("every refusal has a label");
        *self.counts.entry(label).or_default() += 1;
        let now_ms = clock::now().mono_ms;
        let reason = reason.to_string();
        let key = rate_limit_key(cause, &reason);
        let level = match self.log_limit.level(peer.ip(), &key, now_ms) {
            // These refusals are expected during every election and at startup.
            Level::Warn if matches!(cause, Trouble::Ahead | Trouble::Unavailable) => Level::Info,
            level => level,
        };
        let event = match cause {
            Trouble::Sasl => "sasl: client_refused",
            Trouble::LoginRequired => "client: login_required",
            Trouble::Overflow => OUTPUT_OVERFLOW,
            _ => "net: client_refused",
        };
        log::log!(level, "{event} peer={peer} reason=\"{reason}\"");
        let client = Some(peer.ip().to_string());
        self.recent.add(cause, now_ms, TroubleExample { path: None, client, detail: Some(reason) });
    }

    /// Returns the name and the count of each cause.
    pub fn counts(&self) -> impl Iterator<Item = (&'static str, u64)> {
        self.counts.iter().map(|(label, count)| (*label, *count))
    }
}

/// Returns the fixed part of a reason, so that a client cannot bypass the log rate limit by varying
/// the names or numbers in it.
fn rate_limit_key(cause: Trouble, reason: &str) -> String {
    let starts_client_text = |character: char| {
        character == '"'
            || character.is_ascii_digit()
            || (character == ':' && cause == Trouble::Sasl)
    };
    let prefix = reason.split(starts_client_text).next().unwrap_or("");
    // In a certificate error, the cause follows the quoted subjects.
    let suffix = match reason.rsplit_once('"') {
        Some((_, after_quote)) if cause != Trouble::Sasl => after_quote,
        _ => "",
    };
    let mut suffix_parts =
        suffix.split(|character: char| starts_client_text(character) || character == ':');
    prefix.to_owned() + suffix_parts.next().unwrap_or("")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::logged;

    #[test]
    fn causes_are_told_apart_and_names_are_not() {
        let key = |reason| rate_limit_key(Trouble::Sasl, reason);
        assert_eq!(key("wrong password: ann"), key("wrong password: \"bob"));
        assert_ne!(key("wrong password: ann"), key("no such user: ann"));
        let key = |name, problem| {
            rate_limit_key(Trouble::Tls, &format!("the certificate of \"{name}\" {problem}"))
        };
        assert_eq!(key("ann", "expired on 2020"), key("b\"ob", "expired on 2021"));
        assert_ne!(key("ann", "is revoked"), key("ann", "has an unknown issuer"));
    }

    #[test]
    fn a_repeated_refusal_is_counted_each_time_but_logged_once() {
        for (cause, event) in [
            (Trouble::Sasl, "WARN sasl: client_refused"),
            (Trouble::LoginRequired, "WARN client: login_required"),
            (Trouble::Overflow, "WARN net: overflow"),
            (Trouble::ConnectionLimit, "WARN net: client_refused"),
            (Trouble::Ahead, "INFO net: client_refused"),
            (Trouble::Unavailable, "INFO net: client_refused"),
        ] {
            let mut refusals = RefusalLog::default();
            let lines = logged(|| {
                for number in 1..=3 {
                    refusals.add(([127, 0, 0, 1], number).into(), cause, format!("try {number}"));
                }
            });
            assert_eq!(lines, [format!("{event} peer=127.0.0.1:1 reason=\"try 1\"")]);
            let counts = Vec::from_iter(refusals.counts().filter(|(_, count)| *count > 0));
            assert_eq!(counts, [(cause.description().refusal_label.unwrap(), 3)]);
        }
    }
}
