//! Verifies the signatures of certificates, revocation lists and handshakes.

use std::collections::HashSet;
use std::sync::{Mutex, MutexGuard};

use rustls::pki_types::SignatureVerificationAlgorithm;
use sha2::{Digest, Sha256};

use crate::certificate::MalformedField;
use crate::certificate::der::{self, DerReader};
use crate::crypto::signature_algorithms;

/// The maximum number of remembered signatures. All are forgotten when it is reached.
const REMEMBERED_MAX: usize = 256;

/// The candidate algorithms for verifying a signature.
pub type SignatureAlgorithms<'a> = &'a [&'static dyn SignatureVerificationAlgorithm];

/// Returns whether a signature is valid for `key`, a SubjectPublicKeyInfo. Uses the first algorithm
/// that supports the key's type.
pub fn is_valid_signature(
    algorithms: SignatureAlgorithms<'_>,
    key: &[u8],
    message: &[u8],
    signature: &[u8],
) -> bool {
    let Ok((kind, bits)) = key_parts(key) else { return false };
    let matching =
        algorithms.iter().find(|algorithm| algorithm.public_key_alg_id().as_ref() == kind);
    matching.is_some_and(|algorithm| algorithm.verify_signature(bits, message, signature).is_ok())
}

/// Splits a SubjectPublicKeyInfo into its algorithm and its key bits.
fn key_parts(key: &[u8]) -> Result<(&[u8], &[u8]), MalformedField> {
    let mut key = DerReader::new(key).nested(der::SEQUENCE, "public key")?;
    Ok((key.body(der::SEQUENCE, "public key")?, key.bit_string("public key")?))
}

/// The signed content of a certificate or revocation list, together with its signature.
#[derive(Debug, PartialEq, Eq)]
pub struct SignedData {
    /// The signed bytes, including their DER tag and length.
    pub content: Vec<u8>,
    /// The body of the AlgorithmIdentifier.
    pub algorithm: Vec<u8>,
    signature: Vec<u8>,
}

impl SignedData {
    pub fn read(bytes: &[u8], field: &'static str) -> Result<SignedData, MalformedField> {
        let mut outer = DerReader::new(bytes);
        let mut parts = outer.nested(der::SEQUENCE, field)?;
        let signed = SignedData {
            content: parts.element(der::SEQUENCE, field)?.encoded.to_vec(),
            algorithm: parts.body(der::SEQUENCE, "signature algorithm")?.to_vec(),
            signature: parts.bit_string("signature")?.to_vec(),
        };
        if outer.is_empty() && parts.is_empty() {
            Ok(signed)
        } else {
            Err(MalformedField { field })
        }
    }

    fn algorithms(&self) -> Vec<&'static dyn SignatureVerificationAlgorithm> {
        let supported = signature_algorithms().all.iter().copied();
        supported
            .filter(|algorithm| algorithm.signature_alg_id().as_ref() == self.algorithm)
            .collect()
    }

    pub fn is_signed_by(&self, key: &[u8]) -> bool {
        is_valid_signature(&self.algorithms(), key, &self.content, &self.signature)
    }

    /// Returns the name of the signature algorithm if it is unsupported.
    pub fn unsupported_algorithm(&self) -> Option<String> {
        if !self.algorithms().is_empty() {
            return None;
        }
        let oid = DerReader::new(&self.algorithm).body(der::OID, "").and_then(der::format_oid);
        Some(match oid.as_deref().unwrap_or("an unknown algorithm") {
            "1.2.840.113549.1.1.10" => {
                "RSASSA-PSS with a salt length that differs from the hash length".into()
            }
            other => other.to_owned(),
        })
    }
}

/// Remembers valid signatures on the certificates of intermediate CAs, which many peers share.
///
/// Only the arithmetic is skipped. Dates, constraints and revocations are checked every time.
#[derive(Debug, Default)]
pub(super) struct VerifiedSignatures {
    /// A hash of everything that each result depends on.
    hashes: Mutex<HashSet<[u8; 32]>>,
}

impl VerifiedSignatures {
    /// Returns the same result as [`SignedData::is_signed_by`].
    pub fn is_signed_by(&self, signed: &SignedData, key: &[u8]) -> bool {
        let mut hasher = Sha256::new();
        for part in [&signed.content[..], &signed.algorithm, &signed.signature, key] {
            hasher.update(part.len().to_be_bytes());
            hasher.update(part);
        }
        let hash: [u8; 32] = hasher.finalize().into();
        if self.hashes().contains(&hash) {
            return true;
        }
        if !signed.is_signed_by(key) {
            return false;
        }

        let mut hashes = self.hashes();
        if hashes.len() == REMEMBERED_MAX {
            hashes.clear();
        }
        hashes.insert(hash);
        true
    }

    fn hashes(&self) -> MutexGuard<'_, HashSet<[u8; 32]>> {
        self.hashes.lock().expect("no thread panics while it holds this lock")
    }
}
