//! Counts each refusal of a client, and logs it once a minute for each address and reason.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::net::SocketAddr;

use log::Level;
use zk_core::refusal::Cause;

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
        // A client must not get more lines by changing its name or its numbers.
        let reason = reason.to_string();
        let words = reason.split(|it: char| it == '"' || it.is_ascii_digit()).next().unwrap_or("");
        let words = if cause == Cause::Sasl { cause.name() } else { words };
        let level = match self.lines.level(peer.ip(), words, clock::now().mono_ms) {
            // Every election and every start refuses some clients so.
            Level::Warn if matches!(cause, Cause::Ahead | Cause::Unavailable) => Level::Info,
            level => level,
        };
        let event = match cause {
            Cause::Sasl => "sasl: client_refused",
            Cause::LoginRequired => "client: login_required",
            Cause::Overflow => "net: overflow",
            _ => "net: client_refused",
        };
        log::log!(level, "{event} peer={peer} reason=\"{reason}\"");
    }

    /// The number of each cause, by its name.
    pub fn counts(&self) -> impl Iterator<Item = (&'static str, u64)> {
        self.counts.iter().map(|(cause, count)| (cause.name(), *count))
    }
}
