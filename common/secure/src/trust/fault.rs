//! Why a chain is refused.

use std::fmt;

use crate::certificate::{Info, Malformed, printable};

/// The class of a refusal, for metrics.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// No valid path leads to the trust store, or a certificate is revoked.
    Untrusted,
    /// A certificate has expired, or is not valid yet.
    Dates,
    /// It was issued for another purpose.
    Usage,
}

/// A refusal. `Display` is one line with the certificate, the cause and the remedy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fault {
    /// Its class.
    pub kind: Kind,
    text: String,
}

impl Fault {
    pub(super) fn of(leaf: &Info, kind: Kind, problem: impl fmt::Display) -> Fault {
        Fault {
            kind,
            text: format!("the certificate of \"{}\" {problem}", printable(&leaf.subject)),
        }
    }
}

impl From<Malformed> for Fault {
    fn from(error: Malformed) -> Fault {
        let text = format!("the other side's certificate is refused: {error}");
        Fault { kind: Kind::Untrusted, text }
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(&self.text)
    }
}

impl std::error::Error for Fault {}
