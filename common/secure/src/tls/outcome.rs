//! How a handshake has ended, in the few classes that metrics have. The log has the exact reason.

use rustls::{AlertDescription as Alert, Error as RustlsError};

/// How a handshake has ended, whichever side refused the other.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// It has succeeded.
    Ok,
    /// The client showed no certificate, and one is required.
    NoCertificate,
    /// A certificate is not trusted: an unknown issuer, revoked, or refused without a reason.
    UnknownCa,
    /// A certificate has expired, or is not valid yet.
    Expired,
    /// A certificate does not name the host.
    Name,
    /// A certificate was issued for another purpose.
    Usage,
    /// Nothing in common, damaged records, or the other side ended the connection.
    Protocol,
    /// This side stopped waiting.
    Timeout,
    /// The other side does not speak TLS.
    PlainText,
}

impl Outcome {
    /// All of them, each with its label in metrics.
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

    /// The class of an error of rustls.
    pub(super) fn of(error: &RustlsError) -> Outcome {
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
