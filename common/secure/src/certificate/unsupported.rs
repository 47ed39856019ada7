//! Detects key and signature algorithms that Java accepts but this crate does not support.

use super::MalformedField;
use super::der::{self, DerReader};
use super::oid;

/// The object identifiers of MD5 with RSA, and of SHA-1 with RSA, DSA and ECDSA.
const WEAK_SIGNATURES: &[&[u8]] = &[
    &[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 1, 4],
    &[0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 1, 1, 5],
    &[0x2a, 0x86, 0x48, 0xce, 0x38, 4, 3],
    &[0x2a, 0x86, 0x48, 0xce, 0x3d, 4, 1],
];

const RSA_BITS_MIN: usize = 2048;

/// An algorithm that makes a certificate unusable. The `Display` output suggests a fix.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum UnsupportedAlgorithm {
    /// The signature uses SHA-1 or MD5.
    #[error(
        "the certificate is signed with SHA-1 or MD5, which are not accepted; reissue it with \
         SHA-256 (openssl x509 -req -sha256)"
    )]
    WeakSignature,
    /// An RSA key with fewer than 2048 bits.
    #[error("the certificate has an RSA key of only {0} bits, {UNSUPPORTED_KEY}")]
    RsaBits(usize),
    /// An RSA key that is restricted to RSASSA-PSS.
    #[error("the certificate has an RSASSA-PSS key, {UNSUPPORTED_KEY}")]
    RsaPss,
    /// An elliptic curve key with an unsupported curve or encoding, which the string describes.
    #[error("the certificate has an EC key {0}, {UNSUPPORTED_KEY}")]
    Curve(&'static str),
    /// A key type other than RSA, ECDSA and Ed25519.
    #[error("the certificate has a key type other than RSA, ECDSA and Ed25519, {UNSUPPORTED_KEY}")]
    KeyType,
}

impl UnsupportedAlgorithm {
    /// Returns whether the key itself is unsupported, which also makes every certificate that it
    /// signed unusable.
    pub fn affects_key(self) -> bool {
        self != UnsupportedAlgorithm::WeakSignature
    }
}

const UNSUPPORTED_KEY: &str =
    "which is not supported; create a new key that uses P-256 or 2048-bit RSA";

/// Checks a certificate's key and then its signature algorithm, and returns the first problem.
///
/// The arguments are the bodies of the SubjectPublicKeyInfo and the AlgorithmIdentifier.
pub fn find(key: &[u8], algorithm: &[u8]) -> Result<Option<UnsupportedAlgorithm>, MalformedField> {
    let signature = DerReader::new(algorithm).body(der::OID, "signature algorithm")?;
    let problem = key_problem(key)?;
    if problem.is_none() && WEAK_SIGNATURES.contains(&signature) {
        return Ok(Some(UnsupportedAlgorithm::WeakSignature));
    }
    Ok(problem)
}

fn key_problem(key: &[u8]) -> Result<Option<UnsupportedAlgorithm>, MalformedField> {
    const FIELD: &str = "public key";
    let mut reader = DerReader::new(key);
    let mut algorithm = reader.nested(der::SEQUENCE, FIELD)?;
    let kind = algorithm.body(der::OID, FIELD)?;
    let bits = reader.bit_string(FIELD)?;

    Ok(match kind {
        oid::RSA => {
            let mut numbers = DerReader::new(bits).nested(der::SEQUENCE, FIELD)?;
            let modulus = numbers.body(der::INTEGER, FIELD)?;
            let zero_bytes = modulus.iter().take_while(|byte| **byte == 0).count();
            let zero_bits = modulus.get(zero_bytes).map_or(0, |byte| byte.leading_zeros() as usize);
            let size = (modulus.len() - zero_bytes) * 8 - zero_bits;
            (size < RSA_BITS_MIN).then_some(UnsupportedAlgorithm::RsaBits(size))
        }
        oid::EC => match algorithm.next_element(FIELD)? {
            curve if curve.tag != der::OID => {
                Some(UnsupportedAlgorithm::Curve("with explicit curve parameters"))
            }
            curve if ![oid::P256, oid::P384, oid::P521].contains(&curve.body) => {
                Some(UnsupportedAlgorithm::Curve("on a curve other than P-256, P-384 and P-521"))
            }
            _ if bits.first() != Some(&4) => {
                Some(UnsupportedAlgorithm::Curve("in compressed form"))
            }
            _ => None,
        },
        oid::ED25519 => None,
        oid::RSA_PSS => Some(UnsupportedAlgorithm::RsaPss),
        _ => Some(UnsupportedAlgorithm::KeyType),
    })
}
