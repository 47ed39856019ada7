//! The failure of a server's connection to another member.
//!
//! ```text
//! Unreachable 3: election port: connection refused
//! Unreachable 3 code: refused
//! ```
//!
//! The previous release reads and writes only the first line, including the name of the port.

use std::collections::BTreeMap;
use std::fmt;

use zk_wire::wording::printable;

use crate::lines::{LabeledLines, write_optional};

/// A connection to another member that could not be made.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LinkFailure {
    pub port: LinkPort,
    /// This is `None` if the server's release has no codes.
    pub cause: Option<LinkCause>,
    /// The cause in words.
    pub detail: String,
}

/// The ports of a member, in the order of its `server.N` line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LinkPort {
    Quorum,
    Election,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LinkCause {
    Refused,
    Timeout,
    NoRoute,
    UnknownHost,
    /// The connection was made, but TLS or SASL has failed.
    Handshake,
}

impl LinkPort {
    pub fn name(self) -> &'static str {
        match self {
            LinkPort::Quorum => "quorum port",
            LinkPort::Election => "election port",
        }
    }
}

impl LinkCause {
    fn code(self) -> &'static str {
        match self {
            LinkCause::Refused => "refused",
            LinkCause::Timeout => "timeout",
            LinkCause::NoRoute => "no_route",
            LinkCause::UnknownHost => "unknown_host",
            LinkCause::Handshake => "handshake",
        }
    }
}

impl LinkFailure {
    pub fn is(&self, cause: LinkCause) -> bool {
        self.cause == Some(cause)
    }

    /// Returns the failures with the given label, by the ID of the other member.
    pub(crate) fn parse_all(lines: &LabeledLines<'_>, label: &str) -> BTreeMap<i64, LinkFailure> {
        use LinkCause::{Handshake, NoRoute, Refused, Timeout, UnknownHost};
        let failures = lines.map::<i64>(label).into_iter().map(|(id, text)| {
            let (name, detail) = text.split_once(':').unwrap_or(("", &text));
            let is_quorum = name == LinkPort::Quorum.name();
            let port = if is_quorum { LinkPort::Quorum } else { LinkPort::Election };
            let code = lines.text(&format!("{label} {id} code"));
            let causes = [Refused, Timeout, NoRoute, UnknownHost, Handshake];
            let cause = causes.into_iter().find(|cause| code == Some(cause.code()));
            (id, LinkFailure { port, cause, detail: detail.trim_start().to_owned() })
        });
        failures.collect()
    }

    pub(crate) fn write_all(
        out: &mut impl fmt::Write,
        label: &str,
        failures: &BTreeMap<i64, LinkFailure>,
    ) -> fmt::Result {
        for (id, failure) in failures {
            writeln!(out, "{label} {id}: {}", printable(&failure.to_string()))?;
            write_optional(out, &format!("{label} {id} code"), failure.cause.map(LinkCause::code))?;
        }
        Ok(())
    }
}

impl fmt::Display for LinkFailure {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{}: {}", self.port.name(), self.detail)
    }
}
