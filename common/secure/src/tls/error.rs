//! Translates TLS failures into messages that tell the local operator the cause and a fix.

use std::io;

use rustls::pki_types::UnixTime;
use rustls::{AlertDescription, CertificateError, PeerIncompatible};

use crate::certificate::{CertificateInfo, printable};
use crate::trust::{ChainError, ChainErrorKind};

use super::outcome::Outcome;

const KEYS_EXHAUSTED: &str = "the keys of this connection have encrypted as many records as \
     TLSv1.2 allows; connect again, or enable TLSv1.3, which renews keys";

/// A TLS connection failure. Its `Display` output is one line that gives the cause and a fix.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{text}")]
pub struct Error {
    text: String,
    pub(super) outcome: Outcome,
    keys_exhausted: bool,
}

impl Error {
    /// Returns whether the peer sent plaintext, which means that it is not using TLS.
    pub fn is_plain_text(&self) -> bool {
        self.outcome == Outcome::PlainText
    }

    /// Returns whether the peer's certificate does not have the expected host name.
    pub fn is_name_mismatch(&self) -> bool {
        self.outcome == Outcome::Name
    }

    /// Returns whether this side closed a healthy connection because its keys reached their usage
    /// limit.
    pub fn has_used_up_keys(&self) -> bool {
        self.keys_exhausted
    }

    pub(super) fn new(text: impl Into<String>) -> Error {
        Error::with_outcome(text.into(), Outcome::Protocol)
    }

    fn with_outcome(text: String, outcome: Outcome) -> Error {
        Error { text, outcome, keys_exhausted: false }
    }

    pub(super) fn plain_text() -> Error {
        let text = "the peer sends plain text on a TLS connection; enable TLS on the peer, or \
             use the plaintext port";
        Error::with_outcome(text.to_owned(), Outcome::PlainText)
    }

    /// Returns whether the ClientHello lacked the signature algorithms extension, which was
    /// introduced in TLS 1.2.
    pub(super) fn is_legacy_client_hello(error: &rustls::Error) -> bool {
        let reason = PeerIncompatible::SignatureAlgorithmsExtensionRequired;
        matches!(error, rustls::Error::PeerIncompatible(actual) if *actual == reason)
    }

    /// Converts a rustls error, adding advice for the operator.
    pub(super) fn from_rustls(error: &rustls::Error) -> Error {
        use rustls::Error as RustlsError;
        let text = match error {
            RustlsError::InvalidCertificate(CertificateError::Other(inner)) => {
                // Our verifier already built a detailed error while it had access to the
                // certificate.
                match inner.0.downcast_ref::<Error>() {
                    Some(error) => return error.clone(),
                    None => format!("the peer's certificate was rejected: {inner}"),
                }
            }
            RustlsError::AlertReceived(alert) => alert_text(*alert),
            RustlsError::NoCertificatesPresented => {
                "the client presented no certificate, but this server requires one; give the \
                 client a key store. If it already has one, run `zkctl tls check` to verify that \
                 its key is supported and its issuer is trusted"
                    .to_owned()
            }
            RustlsError::PeerIncompatible(reason) => incompatible_text(reason),
            RustlsError::InvalidMessage(_) | RustlsError::InappropriateMessage { .. } => format!(
                "the peer sent a damaged TLS message ({error}); check any proxies between the \
                 two hosts"
            ),
            RustlsError::DecryptError => {
                "a TLS record was damaged in transit; check any proxies between the two hosts"
                    .to_owned()
            }
            RustlsError::EncryptError => KEYS_EXHAUSTED.to_owned(),
            RustlsError::FailedToGetCurrentTime => {
                "the system clock is set to a date before 1970; correct it".to_owned()
            }
            error => format!("TLS failed: {error}; see the peer's log"),
        };
        let keys_exhausted = matches!(error, rustls::Error::EncryptError);
        Error { text, outcome: Outcome::from_rustls(error), keys_exhausted }
    }

    /// Creates the error for a server certificate that does not match the requested name.
    pub(super) fn name_mismatch(info: &CertificateInfo, server_name: &str) -> Error {
        let subject = quoted(&info.subject);
        let server_name = quoted(server_name);
        let names = names_text(info);
        let text = format!("the certificate of {subject} does not match {server_name}: it {names}");
        Error::with_outcome(text, Outcome::Name)
    }
}

/// Escapes and quotes a name from a certificate for logging.
pub(super) fn quoted(name: &str) -> String {
    format!("\"{}\"", printable(name))
}

pub(super) fn seconds(time: UnixTime) -> i64 {
    i64::try_from(time.as_secs()).unwrap_or(i64::MAX)
}

/// Describes the names in a server's certificate, and suggests how to fix the mismatch.
fn names_text(info: &CertificateInfo) -> String {
    const NAMES_MAX: usize = 8;
    let addresses = info.addresses.iter().map(ToString::to_string);
    let names: Vec<String> = info.dns_names.iter().cloned().chain(addresses).collect();
    if names.is_empty() {
        return "has no alternative names; reissue it with that name".to_owned();
    }
    let others = if names.len() > NAMES_MAX { " and others" } else { "" };
    let names = printable(&names[..names.len().min(NAMES_MAX)].join(", "));
    format!("is for {names}{others}; connect using one of these names, or reissue the certificate")
}

fn incompatible_text(reason: &PeerIncompatible) -> String {
    use PeerIncompatible as Reason;
    let text = match reason {
        Reason::Tls12NotOffered
        | Reason::Tls12NotOfferedOrEnabled
        | Reason::ServerDoesNotSupportTls12Or13
        | Reason::ServerTlsVersionIsDisabledByOurConfig
        | Reason::SignatureAlgorithmsExtensionRequired
        | Reason::SupportedVersionsExtensionRequired => {
            "protocol in common; enable TLSv1.3 or TLSv1.2 on both sides"
        }
        Reason::NoCipherSuitesInCommon => "cipher suite in common; compare ssl.ciphersuites",
        Reason::NoKxGroupsInCommon | Reason::NamedGroupsExtensionRequired => {
            "key exchange in common; enable X25519 or secp256r1 on the peer"
        }
        reason => {
            return format!(
                "the peer's TLS implementation is incompatible ({reason:?}); update it"
            );
        }
    };
    format!("the two sides have no {text}")
}

/// Explains an alert from the peer, and suggests a fix where possible.
fn alert_text(alert: AlertDescription) -> String {
    use AlertDescription as Alert;
    let text = match alert {
        Alert::CertificateRequired => {
            "it requires a certificate from this side; pass --cert to zkctl, or configure the \
             server's key store"
        }
        Alert::BadCertificate => {
            "it requires a certificate and did not receive an acceptable one; check the local key \
             store"
        }
        Alert::CertificateExpired => "the local certificate has expired; replace it",
        Alert::CertificateRevoked => "the local certificate was revoked; replace it",
        Alert::UnknownCA => {
            "its trust store does not contain the issuer of the local certificate; add the issuer \
             to that trust store"
        }
        Alert::CertificateUnknown | Alert::UnsupportedCertificate => {
            "it refuses the local certificate (issuer, dates, usage or revocation); its log has \
             the reason"
        }
        // zk-agent also sends this alert when a TLS client connects to its plaintext port.
        Alert::ProtocolVersion => {
            "no protocol in common; connect to its TLS port, or enable TLSv1.3 or TLSv1.2 on the \
             peer"
        }
        Alert::HandshakeFailure | Alert::InsufficientSecurity => {
            "no cipher suite in common, or the peer requires a certificate; compare \
             ssl.ciphersuites, and check the local key store"
        }
        Alert::AccessDenied => {
            "it denies access to the local certificate; check the peer's access rules"
        }
        Alert::UnrecognisedName => "it has no certificate for the requested host name",
        _ => "its log has the reason",
    };
    let number = u8::from(alert);
    format!("the peer closed the connection with alert {number} ({alert:?}): {text}")
}

impl From<ChainError> for Error {
    fn from(fault: ChainError) -> Error {
        let outcome = match fault.kind {
            ChainErrorKind::Untrusted => Outcome::UnknownCa,
            ChainErrorKind::Dates => Outcome::Expired,
            ChainErrorKind::Usage => Outcome::Usage,
        };
        Error::with_outcome(fault.to_string(), outcome)
    }
}

impl From<Error> for io::Error {
    fn from(error: Error) -> io::Error {
        io::Error::new(io::ErrorKind::InvalidData, error)
    }
}
