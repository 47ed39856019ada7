//! Classifies handshake results into a few categories for metrics. The exact reason is only logged.

use rustls::{AlertDescription as Alert, Error as RustlsError};

/// The result of a handshake. Failures are classified in the same way regardless of which side
/// rejected the other.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The handshake succeeded.
    Ok,
    /// A client certificate is required, but none was presented.
    NoCertificate,
    /// A certificate has an unknown issuer, was revoked, or was rejected without a specific reason.
    UnknownCa,
    /// A certificate has expired, or is not valid yet.
    Expired,
    /// A certificate does not match the host name.
    Name,
    /// A certificate was issued for another purpose.
    Usage,
    /// Negotiation failed, a record was corrupt, or the peer closed the connection.
    Protocol,
    /// This side abandoned the handshake before it completed.
    Timeout,
    /// The peer is not using TLS.
    PlainText,
}

impl Outcome {
    /// Every outcome, paired with its metric label.
    pub const ALL: [(Outcome, &str); 9] = [
        (Outcome::Ok, "ok"),
        (Outcome::NoCertificate, "no_certificate"),
        (Outcome::UnknownCa, "unknown_ca"),
        (Outcome::Expired, "expired"),
        (Outcome::Name, "name"),
        (Outcome::Usage, "usage"),
        (Outcome::Protocol, "protocol"),
        (Outcome::Timeout, "timeout"),
        (Outcome::PlainText, "plain_text"),
    ];

    /// Classifies a rustls error.
    pub(super) fn from_rustls(error: &RustlsError) -> Outcome {
        match error {
            RustlsError::NoCertificatesPresented => Outcome::NoCertificate,
            RustlsError::InvalidCertificate(_) => Outcome::UnknownCa,
            RustlsError::AlertReceived(alert) => match *alert {
                Alert::CertificateRequired => Outcome::NoCertificate,
                Alert::CertificateExpired => Outcome::Expired,
                Alert::UnrecognisedName => Outcome::Name,
                Alert::UnsupportedCertificate => Outcome::Usage,
                Alert::UnknownCA
                | Alert::BadCertificate
                | Alert::CertificateRevoked
                | Alert::CertificateUnknown => Outcome::UnknownCa,
                _ => Outcome::Protocol,
            },
            _ => Outcome::Protocol,
        }
    }
}
