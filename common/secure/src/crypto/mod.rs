//! Provides the public-key algorithms for all TLS servers and clients.
//!
//! ring implements most of them. RustCrypto's crates add the ones that Java has and ring lacks:
//! the curve P-521, and ECDSA with SHA-512.

mod verification;
mod secp521r1;

use std::sync::Arc;

use rustls::crypto::ring::sign::any_supported_type;
use rustls::pki_types::PrivateKeyDer;
use rustls::sign::SigningKey;

pub use secp521r1::P521Group;
use secp521r1::P521Key;
pub use verification::signature_algorithms;

/// Loads a private key for signing handshakes.
pub fn signing_key(key: &PrivateKeyDer<'_>) -> Result<Arc<dyn SigningKey>, rustls::Error> {
    match P521Key::from_pkcs8(key.secret_der()) {
        Ok(key) => Ok(Arc::new(key)),
        Err(_) => any_supported_type(key),
    }
}
