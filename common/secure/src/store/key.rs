//! Converts a private key to the form that ring accepts, and checks it against its certificate.
//!
//! Java omits the public key from elliptic curve keys, but ring requires it. OpenSSL writes keys in
//! three different formats. Every key is therefore parsed and re-encoded as PKCS#8.

use rustls::pki_types::{PrivateKeyDer, PrivatePkcs8KeyDer};

use super::{KeyError, StoreError};
use crate::certificate::der::{self, DerReader};
use crate::certificate::{CertificateInfo, MalformedField, oid};
use crate::crypto::signing_key;

const FIELD: &str = "private key";

/// Re-encodes a key for ring. Fails if the key does not match the certificate, or if either one is
/// unsupported.
pub fn convert_and_check(
    key: &PrivateKeyDer<'_>,
    leaf: &CertificateInfo,
) -> Result<PrivateKeyDer<'static>, StoreError> {
    if let Some(problem) = leaf.problem {
        return Err(StoreError::Certificate { subject: leaf.subject.clone(), problem });
    }

    let public = PublicKey::read(&leaf.key)?;
    let mismatch = || KeyError::CertificateMismatch { subject: leaf.subject.clone() };
    let ConvertedKey { kind, pkcs8 } = to_pkcs8(key, &public)?.ok_or_else(mismatch)?;
    let converted = PrivateKeyDer::from(PrivatePkcs8KeyDer::from(pkcs8));
    let signer = match signing_key(&converted) {
        Ok(signer) => signer,
        // ring rejects an EC key whose private and public parts do not match. The public part may
        // have been copied from the certificate.
        Err(_) if kind == oid::EC => return Err(mismatch().into()),
        Err(_) => return Err(rsa_rejection(&converted).into()),
    };

    // Compare only the key type and bits, because the parameters may be encoded differently.
    let derived = signer.public_key().ok_or(MalformedField { field: FIELD })?;
    let derived = PublicKey::read(&derived)?;
    if derived.kind != public.kind || derived.bits != public.bits {
        return Err(mismatch().into());
    }
    Ok(converted)
}

/// Explains why ring rejected a non-EC key. ring exposes the reason only as a string.
fn rsa_rejection(key: &PrivateKeyDer<'_>) -> KeyError {
    let reason = ring::signature::RsaKeyPair::from_pkcs8(key.secret_der()).err();
    KeyError::Unsupported(match reason.map(|reason| reason.to_string()).as_deref() {
        Some("TooLarge") => "has more than 4096 bits".to_owned(),
        Some("TooSmall") => "has fewer than 2048 bits".to_owned(),
        Some(reason) => format!("has inconsistent parameters ({reason})"),
        None => "has an unknown format".to_owned(),
    })
}

struct PublicKey<'a> {
    kind: &'a [u8],
    /// The curve's object identifier, or an empty slice if this is not an EC key.
    curve: &'a [u8],
    bits: &'a [u8],
}

impl<'a> PublicKey<'a> {
    fn read(der: &'a [u8]) -> Result<PublicKey<'a>, MalformedField> {
        let mut reader = DerReader::new(der).nested(der::SEQUENCE, "public key")?;
        let mut algorithm = reader.nested(der::SEQUENCE, "public key")?;
        let kind = algorithm.body(der::OID, "public key")?;
        let curve = algorithm.optional(der::OID, "public key")?.unwrap_or_default();
        Ok(PublicKey { kind, curve, bits: reader.bit_string("public key")? })
    }
}

/// A key in the form that ring accepts.
struct ConvertedKey<'a> {
    /// The object identifier of the key type.
    kind: &'a [u8],
    pkcs8: Vec<u8>,
}

/// Re-encodes a key as PKCS#8. Returns `None` if it cannot match `public` because their curves
/// differ.
fn to_pkcs8<'a>(
    key: &'a PrivateKeyDer<'_>,
    public: &PublicKey<'_>,
) -> Result<Option<ConvertedKey<'a>>, StoreError> {
    let mut reader = match key {
        PrivateKeyDer::Pkcs1(key) => {
            let pkcs8 = pkcs8(oid::RSA, &NULL, key.secret_pkcs1_der());
            return Ok(Some(ConvertedKey { kind: oid::RSA, pkcs8 }));
        }
        PrivateKeyDer::Sec1(key) => {
            let converted = ec_to_pkcs8(key.secret_sec1_der(), None, public)?;
            return Ok(converted.map(|pkcs8| ConvertedKey { kind: oid::EC, pkcs8 }));
        }
        key => DerReader::new(key.secret_der()).nested(der::SEQUENCE, FIELD)?,
    };

    reader.integer(FIELD)?;
    let mut algorithm = reader.nested(der::SEQUENCE, FIELD)?;
    let kind = algorithm.body(der::OID, FIELD)?;
    let content = reader.body(der::OCTET_STRING, FIELD)?;
    let converted = match kind {
        oid::RSA => Some(pkcs8(kind, &NULL, content)),
        oid::EC => {
            let curve = algorithm.element(der::OID, "curve of the private key")?;
            ec_to_pkcs8(content, Some(curve.body), public)?
        }
        oid::ED25519 => Some(pkcs8(kind, &[], content)),
        oid::RSA_PSS => return Err(unsupported("has the type RSASSA-PSS")),
        _ => return Err(unsupported("has a type other than RSA, ECDSA and Ed25519")),
    };
    Ok(converted.map(|pkcs8| ConvertedKey { kind, pkcs8 }))
}

const NULL: [u8; 2] = [der::NULL, 0];

fn unsupported(cause: &str) -> StoreError {
    KeyError::Unsupported(cause.to_owned()).into()
}

/// Re-encodes an EC key as PKCS#8, taking the public key from the certificate if it is missing.
fn ec_to_pkcs8(
    content: &[u8],
    curve: Option<&[u8]>,
    public: &PublicKey<'_>,
) -> Result<Option<Vec<u8>>, StoreError> {
    let mut reader = DerReader::new(content).nested(der::SEQUENCE, FIELD)?;
    reader.integer(FIELD)?;
    let secret = reader.body(der::OCTET_STRING, FIELD)?;
    let named_curve = match reader.optional(der::context(0), FIELD)? {
        Some(parameters) => DerReader::new(parameters).optional(der::OID, FIELD)?,
        None => None,
    };
    let embedded_public = match reader.optional(der::context(1), FIELD)? {
        Some(bits) => Some(DerReader::new(bits).bit_string(FIELD)?),
        None => None,
    };

    let curve = curve.or(named_curve).unwrap_or(public.curve);
    let size: usize = match curve {
        oid::P256 => 32,
        oid::P384 => 48,
        oid::P521 => 66,
        _ => return Err(unsupported("is on a curve other than P-256, P-384 and P-521")),
    };
    if curve != public.curve {
        return Ok(None);
    }

    // Some programs omit leading zeros and others add one, so normalize the length.
    let secret = &secret[secret.iter().take_while(|byte| **byte == 0).count()..];
    let zeros = size.checked_sub(secret.len()).ok_or(MalformedField { field: FIELD })?;
    let secret = der::write(der::OCTET_STRING, &[&vec![0; zeros], secret]);
    let bits = der::write(der::BIT_STRING, &[&[0], embedded_public.unwrap_or(public.bits)]);
    let version = [der::INTEGER, 1, 1];
    let content =
        der::write(der::SEQUENCE, &[&version, &secret, &der::write(der::context(1), &[&bits])]);
    Ok(Some(pkcs8(oid::EC, &der::write(der::OID, &[curve]), &content)))
}

fn pkcs8(kind: &[u8], parameters: &[u8], content: &[u8]) -> Vec<u8> {
    let algorithm = der::write(der::SEQUENCE, &[&der::write(der::OID, &[kind]), parameters]);
    let version = [der::INTEGER, 1, 0];
    der::write(der::SEQUENCE, &[&version, &algorithm, &der::write(der::OCTET_STRING, &[content])])
}
