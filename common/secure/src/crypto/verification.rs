//! The algorithms that verify the signatures of certificates, revocation lists and handshakes.

use std::sync::LazyLock;

use ecdsa::Signature;
use ecdsa::elliptic_curve::{Curve, FieldBytes};
use ecdsa::hazmat::verify_prehashed;
use p256::NistP256;
use p384::NistP384;
use p521::NistP521;
use ring::digest::{self, SHA256, SHA384, SHA512};
use rustls::SignatureScheme;
use rustls::crypto::WebPkiSupportedAlgorithms;
use rustls::pki_types::alg_id::{self, ECDSA_SHA256, ECDSA_SHA384, ECDSA_SHA512};
use rustls::pki_types::{AlgorithmIdentifier, InvalidSignature, SignatureVerificationAlgorithm};

/// The combinations of curve and hash that ring lacks. P-521 comes first, because TLS 1.3 uses only
/// the first algorithm of a signature scheme.
static EXTRA_ALGORITHMS: [EcdsaAlgorithm; 5] = [
    EcdsaAlgorithm { curve: NamedCurve::P521, hash: &SHA512, id: ECDSA_SHA512 },
    EcdsaAlgorithm { curve: NamedCurve::P521, hash: &SHA384, id: ECDSA_SHA384 },
    EcdsaAlgorithm { curve: NamedCurve::P521, hash: &SHA256, id: ECDSA_SHA256 },
    EcdsaAlgorithm { curve: NamedCurve::P384, hash: &SHA512, id: ECDSA_SHA512 },
    EcdsaAlgorithm { curve: NamedCurve::P256, hash: &SHA512, id: ECDSA_SHA512 },
];

type AlgorithmRef = &'static dyn SignatureVerificationAlgorithm;

/// Returns all supported algorithms, and the ones that each TLS signature scheme allows.
pub fn signature_algorithms() -> WebPkiSupportedAlgorithms {
    static ALGORITHMS: LazyLock<WebPkiSupportedAlgorithms> = LazyLock::new(extend_ring);
    *ALGORITHMS
}

#[allow(deprecated, reason = "post-quantum signatures would need another library")]
fn extend_ring() -> WebPkiSupportedAlgorithms {
    let builtin = rustls::crypto::ring::default_provider().signature_verification_algorithms;
    let added = || EXTRA_ALGORITHMS.iter().map(|algorithm| algorithm as AlgorithmRef);
    let added_for = |id| added().filter(move |algorithm| algorithm.signature_alg_id() == id);

    let mut mapping = Vec::new();
    for (scheme, algorithms) in builtin.mapping {
        // In TLS 1.2, a scheme determines the hash but not the curve.
        let other_curves = added_for(algorithms[0].signature_alg_id());
        mapping.push((*scheme, leak(algorithms.iter().copied().chain(other_curves))));
    }
    // This scheme is offered last, so that a peer with a choice uses ring's faster algorithms.
    mapping.push((SignatureScheme::ECDSA_NISTP521_SHA512, leak(added_for(ECDSA_SHA512))));

    let all = leak(builtin.all.iter().copied().chain(added()));
    WebPkiSupportedAlgorithms { all, mapping: mapping.leak() }
}

/// Leaks a table, because rustls requires a static lifetime. Each table is built once per process.
fn leak(algorithms: impl Iterator<Item = AlgorithmRef>) -> &'static [AlgorithmRef] {
    Vec::from_iter(algorithms).leak()
}

#[derive(Debug)]
enum NamedCurve {
    P256,
    P384,
    P521,
}

#[derive(Debug)]
struct EcdsaAlgorithm {
    curve: NamedCurve,
    hash: &'static digest::Algorithm,
    id: AlgorithmIdentifier,
}

impl SignatureVerificationAlgorithm for EcdsaAlgorithm {
    fn verify_signature(
        &self,
        key: &[u8],
        message: &[u8],
        signature: &[u8],
    ) -> Result<(), InvalidSignature> {
        // A generic function would need more lines of trait bounds than of code.
        macro_rules! verify_on {
            ($curve:ty) => {{
                let key = ecdsa::elliptic_curve::PublicKey::<$curve>::from_sec1_bytes(key);
                let point = key.map_err(|_| InvalidSignature)?.to_projective();
                let hash = hash_to_field::<$curve>(self.hash, message);
                Signature::<$curve>::from_der(signature)
                    .and_then(|signature| verify_prehashed(&point, &hash, &signature))
                    .map_err(|_| InvalidSignature)
            }};
        }
        match self.curve {
            NamedCurve::P256 => verify_on!(NistP256),
            NamedCurve::P384 => verify_on!(NistP384),
            NamedCurve::P521 => verify_on!(NistP521),
        }
    }

    fn public_key_alg_id(&self) -> AlgorithmIdentifier {
        match self.curve {
            NamedCurve::P256 => alg_id::ECDSA_P256,
            NamedCurve::P384 => alg_id::ECDSA_P384,
            NamedCurve::P521 => alg_id::ECDSA_P521,
        }
    }

    fn signature_alg_id(&self) -> AlgorithmIdentifier {
        self.id
    }
}

/// Hashes a message, and truncates or zero-extends the hash to the size of the curve.
///
/// `ecdsa::hazmat::bits2field` does the same, but rejects SHA-256 with P-521, which is OpenSSL's
/// default for such a key.
pub fn hash_to_field<C: Curve>(hash: &'static digest::Algorithm, message: &[u8]) -> FieldBytes<C> {
    let mut field = FieldBytes::<C>::default();
    let length = hash.output_len().min(field.len());
    let padding = field.len() - length;
    field[padding..].copy_from_slice(&digest::digest(hash, message).as_ref()[..length]);
    field
}
