//! Defines the error for a rejected certificate chain.

use std::fmt;

use crate::certificate::{CertificateInfo, MalformedField, printable};

/// The category of a validation error, which is used in metrics.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ChainErrorKind {
    /// No valid path leads to the trust store, or a certificate is revoked.
    Untrusted,
    /// A certificate has expired, or is not valid yet.
    Dates,
    /// The certificate was issued for a different purpose.
    Usage,
}

/// A chain validation error. Its `Display` output is one line that names the certificate, the cause
/// and a fix.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{text}")]
pub struct ChainError {
    pub kind: ChainErrorKind,
    text: String,
}

/// The reason why an open connection may no longer use its certificate.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CertificateWithdrawal {
    /// A revocation list rejects the certificate or one of its issuers.
    #[error(transparent)]
    Revoked(ChainError),
    /// The trust store no longer has the certificate or its CA.
    #[error(transparent)]
    Untrusted(ChainError),
}

impl ChainError {
    pub(super) fn new(
        leaf: &CertificateInfo,
        kind: ChainErrorKind,
        problem: impl fmt::Display,
    ) -> ChainError {
        ChainError {
            kind,
            text: format!("the certificate of \"{}\" {problem}", printable(&leaf.subject)),
        }
    }
}

impl From<MalformedField> for ChainError {
    fn from(error: MalformedField) -> ChainError {
        let text = format!("the peer's certificate was rejected: {error}");
        ChainError { kind: ChainErrorKind::Untrusted, text }
    }
}
