//! Signatures of certificates, lists and handshakes. ring checks them, through rustls; one kind
//! that it lacks is left to the crate `ecdsa`.

use std::sync::LazyLock;

use ecdsa::hazmat::{bits2field, verify_prehashed};
use p256::{NistP256, PublicKey};
use rustls::crypto::{WebPkiSupportedAlgorithms, ring};
use rustls::pki_types::{
    AlgorithmIdentifier, InvalidSignature, SignatureVerificationAlgorithm, alg_id,
};

use crate::certificate::Malformed;
use crate::certificate::der::{self, Reader};

/// Ways to check a signature.
pub type Algorithms<'a> = &'a [&'static dyn SignatureVerificationAlgorithm];

#[allow(deprecated, reason = "signatures against quantum computers would need another library")]
static SUPPORTED: LazyLock<WebPkiSupportedAlgorithms> =
    LazyLock::new(|| ring::default_provider().signature_verification_algorithms);

/// ECDSA on the curve P-256 with SHA-512.
#[derive(Debug)]
struct P256Sha512;

impl SignatureVerificationAlgorithm for P256Sha512 {
    fn verify_signature(
        &self,
        key: &[u8],
        message: &[u8],
        signature: &[u8],
    ) -> Result<(), InvalidSignature> {
        let key = PublicKey::from_sec1_bytes(key).map_err(|_| InvalidSignature)?.to_projective();
        let hash = ::ring::digest::digest(&::ring::digest::SHA512, message);
        let hash = bits2field::<NistP256>(hash.as_ref()).expect("longer than a scalar");
        let signature = ecdsa::Signature::<NistP256>::from_der(signature);
        signature.and_then(|it| verify_prehashed(&key, &hash, &it)).map_err(|_| InvalidSignature)
    }

    fn public_key_alg_id(&self) -> AlgorithmIdentifier {
        alg_id::ECDSA_P256
    }

    fn signature_alg_id(&self) -> AlgorithmIdentifier {
        alg_id::ECDSA_SHA512
    }
}

/// Whether a signature is valid for a SubjectPublicKeyInfo, by the algorithm that fits that key.
pub fn is_signed(algorithms: Algorithms<'_>, key: &[u8], message: &[u8], signature: &[u8]) -> bool {
    let Ok((kind, bits)) = key_parts(key) else { return false };
    let fitting = algorithms.iter().find(|it| it.public_key_alg_id().as_ref() == kind);
    fitting.is_some_and(|it| it.verify_signature(bits, message, signature).is_ok())
}

/// The algorithm and the bits of a SubjectPublicKeyInfo.
fn key_parts(key: &[u8]) -> Result<(&[u8], &[u8]), Malformed> {
    let mut key = Reader::new(key).inside(der::SEQUENCE, "public key")?;
    Ok((key.body(der::SEQUENCE, "public key")?, key.bits("public key")?))
}

/// A certificate or a list, with its signature.
#[derive(Debug, PartialEq, Eq)]
pub struct Signed {
    /// With its tag and length.
    pub content: Vec<u8>,
    /// The body of the AlgorithmIdentifier.
    pub algorithm: Vec<u8>,
    signature: Vec<u8>,
}

impl Signed {
    pub fn read(bytes: &[u8], field: &'static str) -> Result<Signed, Malformed> {
        let mut whole = Reader::new(bytes);
        let mut parts = whole.inside(der::SEQUENCE, field)?;
        let signed = Signed {
            content: parts.element(der::SEQUENCE, field)?.whole.to_vec(),
            algorithm: parts.body(der::SEQUENCE, "signature algorithm")?.to_vec(),
            signature: parts.bits("signature")?.to_vec(),
        };
        if whole.is_empty() && parts.is_empty() { Ok(signed) } else { Err(Malformed { field }) }
    }

    fn algorithms(&self) -> Vec<&'static dyn SignatureVerificationAlgorithm> {
        let all = SUPPORTED.all.iter().copied().chain([&P256Sha512 as _]);
        all.filter(|it| it.signature_alg_id().as_ref() == self.algorithm).collect()
    }

    pub fn is_by(&self, key: &[u8]) -> bool {
        is_signed(&self.algorithms(), key, &self.content, &self.signature)
    }

    /// The name of its algorithm, if that is not supported for the issuer's key.
    pub fn unsupported(&self, key: &[u8]) -> Option<String> {
        if self.algorithm == *alg_id::ECDSA_SHA512 {
            let is_p384 = key_parts(key).is_ok_and(|(kind, _)| *kind == *alg_id::ECDSA_P384);
            return is_p384.then(|| "ECDSA on P-384 with SHA-512".to_owned());
        }
        if !self.algorithms().is_empty() {
            return None;
        }
        let oid = Reader::new(&self.algorithm).body(der::OID, "").and_then(der::dotted);
        Some(match oid.as_deref().unwrap_or("an unknown algorithm") {
            "1.2.840.113549.1.1.10" => {
                "RSASSA-PSS with a salt of another length than its hash".into()
            }
            other => other.to_owned(),
        })
    }
}
