//! Determines how far a `zoo.cfg` has moved from plaintext to TLS.

use zk_config::names::SECURE_CLIENT_PORT;
use zk_wire::properties::PropertiesDocument;

pub const SSL_QUORUM: &str = "sslQuorum";
pub const PORT_UNIFICATION: &str = "portUnification";
pub const CLIENT_PORT_KEY_STORE: &str = "ssl.keyStore.location";
pub const QUORUM_KEY_STORE: &str = "ssl.quorum.keyStore.location";

/// The extent to which a server uses TLS with the other members.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum QuorumTlsStep {
    /// The server uses only plaintext.
    Plain,
    /// The server connects in plaintext, but also accepts TLS.
    AcceptsTls,
    /// The server connects with TLS, but also accepts plaintext.
    ConnectsWithTls,
    /// The server uses only TLS.
    TlsOnly,
}

impl QuorumTlsStep {
    pub fn of(settings: &PropertiesDocument) -> QuorumTlsStep {
        match (settings.is_on(SSL_QUORUM), settings.is_on(PORT_UNIFICATION)) {
            (false, false) => QuorumTlsStep::Plain,
            (false, true) => QuorumTlsStep::AcceptsTls,
            (true, true) => QuorumTlsStep::ConnectsWithTls,
            (true, false) => QuorumTlsStep::TlsOnly,
        }
    }
}

/// Returns the client port that accepts only TLS.
pub fn secure_port(settings: &PropertiesDocument) -> Option<&str> {
    settings.value(SECURE_CLIENT_PORT).filter(|port| *port != "0")
}

/// Returns whether any client port accepts TLS.
pub fn has_client_tls(settings: &PropertiesDocument) -> bool {
    secure_port(settings).is_some() || settings.is_on("client.portUnification")
}
