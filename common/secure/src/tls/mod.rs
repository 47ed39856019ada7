//! TLS over rustls, between the caller's nonblocking socket and the caller's plaintext.
//!
//! Nothing in here opens a socket, starts a thread or reads a file. Clocks are read only to check
//! certificates and to time handshakes. [`Settings`] hold the certificates and the choices of the
//! operator; a [`Server`] or a [`Client`] is built from them once and opens a [`TlsStream`] for each
//! connection.
//!
//! An idle connection keeps no buffer. What the other side sends costs bounded memory: 64 KB for a
//! handshake, then one record. There is no renegotiation and no early data (0-RTT).

mod queue;
mod outcome;
mod stats;
mod error;
mod settings;
mod verify;
mod engine;
mod stream;
mod ends;
mod trial;

pub use ends::{Client, Refusal, Server};
pub use error::Error;
pub use outcome::Outcome;
pub use settings::{Ciphers, ClientCertificates, Names, Protocols, Settings};
pub use stats::Stats;
pub use stream::TlsStream;
pub use trial::trial;
