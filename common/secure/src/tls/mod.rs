//! Provides TLS over the caller's nonblocking sockets, using rustls.
//!
//! This module never opens a socket, starts a thread or reads a file. It reads clocks only to check
//! certificates and to time handshakes. `TlsConfig` contains the certificates and options. A
//! `TlsServer` or `TlsClient` is built from it once, and then creates a [`TlsStream`] for each
//! connection.
//!
//! An idle connection holds no buffers. Memory for incoming data is limited to 64 KB during the
//! handshake and to one record afterward. Renegotiation and early data (0-RTT) are not supported.

mod queue;
mod nonblocking;
mod outcome;
mod stats;
mod error;
mod settings;
mod verify;
mod traffic_keys;
mod record_layer;
mod engine;
mod stream;
mod endpoint;
mod trial_handshake;

pub use endpoint::{AdmittedClient, TlsClient, TlsConfigError, TlsServer};
pub use engine::CertificateChain;
pub use error::Error;
pub use outcome::Outcome;
pub use record_layer::SavedRecordLayer;
pub use rustls::pki_types::CertificateDer;
pub use settings::{
    CipherSuites, ClientCertificatePolicy, HostnameVerification, TlsConfig, TlsVersions,
};
pub use stats::{AtomicTimestamp, TlsStats};
pub use stream::{SavedTlsBuffers, SavedTlsStream, TlsStream};
pub use traffic_keys::SavedKeys;
pub use trial_handshake::{trial, trial_between};
