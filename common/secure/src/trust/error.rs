//! Defines the error for a rejected certificate chain.

use std::fmt;

use crate::certificate::{Info, Malformed, printable};

/// The category of a validation error, which is used in metrics.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// No valid path leads to the trust store, or a certificate is revoked.
    Untrusted,
    /// A certificate has expired, or is not valid yet.
    Dates,
    /// The certificate was issued for a different purpose.
    Usage,
}

/// A chain validation error. Its `Display` output is one line that names the certificate, the cause
/// and a fix.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fault {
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
        let text = format!("the peer's certificate was rejected: {error}");
        Fault { kind: Kind::Untrusted, text }
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(&self.text)
    }
}

impl std::error::Error for Fault {}
