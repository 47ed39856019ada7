//! Counts each refusal of a client, and logs it once a minute for each address and reason.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::net::SocketAddr;

use log::Level;
use zk_core::refusal::Cause;

use crate::log_events::OUTPUT_OVERFLOW;
use crate::net::log_limit::LogLimit;
use crate::sys::clock;

/// The refusals since the start.
#[derive(Debug)]
pub struct Refusals {
    counts: BTreeMap<Cause, u64>,
    lines: LogLimit,
}

impl Default for Refusals {
    fn default() -> Refusals {
        Refusals {
            counts: Cause::ALL.map(|cause| (cause, 0)).into(),
            lines: LogLimit::for_clients(),
        }
    }
}

impl Refusals {
    /// Notes one. `reason` may hold the client's text.
    #[cold]
    pub fn add(&mut self, peer: SocketAddr, cause: Cause, reason: impl Display) {
        *self.counts.entry(cause).or_default() += 1;
        let reason = reason.to_string();
        let level = match self.lines.level(peer.ip(), &kind(cause, &reason), clock::now().mono_ms) {
            // Every election and every start refuses some clients so.
            Level::Warn if matches!(cause, Cause::Ahead | Cause::Unavailable) => Level::Info,
            level => level,
        };
        let event = match cause {
            Cause::Sasl => "sasl: client_refused",
            Cause::LoginRequired => "client: login_required",
            Cause::Overflow => OUTPUT_OVERFLOW,
            _ => "net: client_refused",
        };
        log::log!(level, "{event} peer={peer} reason=\"{reason}\"");
    }

    /// The number of each cause, by its name.
    pub fn counts(&self) -> impl Iterator<Item = (&'static str, u64)> {
        self.counts.iter().map(|(cause, count)| (cause.name(), *count))
    }
}

/// Our own words in a reason. A client must not get more lines by changing its name or its numbers.
fn kind(cause: Cause, reason: &str) -> String {
    let is_theirs =
        |it: char| it == '"' || it.is_ascii_digit() || (it == ':' && cause == Cause::Sasl);
    let first = reason.split(is_theirs).next().unwrap_or("");
    // A refusal of a certificate has its cause after the subjects.
    let last = reason.rsplit_once('"').filter(|_| cause != Cause::Sasl).map_or("", |it| it.1);
    first.to_owned() + last.split(|it: char| is_theirs(it) || it == ':').next().unwrap_or("")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn causes_are_told_apart_and_names_are_not() {
        let of = |reason| kind(Cause::Sasl, reason);
        assert_eq!(of("wrong password: ann"), of("wrong password: \"bob"));
        assert_ne!(of("wrong password: ann"), of("no such user: ann"));
        let of = |name, what| kind(Cause::Late, &format!("the certificate of \"{name}\" {what}"));
        assert_eq!(of("ann", "expired on 2020"), of("b\"ob", "expired on 2021"));
        assert_ne!(of("ann", "is revoked"), of("ann", "has an unknown issuer"));
    }
}
