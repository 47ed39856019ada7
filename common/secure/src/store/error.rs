//! Errors from loading a store. Each message is a single line that states the cause and a fix, and
//! the caller prefixes it with the file path.

use std::fmt;

use crate::certificate::{MalformedField, UnsupportedAlgorithm, printable};

/// An error from loading a key store, trust store or revocation list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StoreError {
    /// The file has this size, which exceeds `BYTES_MAX`.
    TooLarge(usize),
    /// The file is not in JKS, PKCS#12 or PEM format.
    UnknownFormat,
    /// The file is a single DER-encoded certificate rather than a store.
    BareCertificate,
    /// The store uses the unsupported JCEKS format.
    Jceks,
    /// The store uses the unsupported BCFKS format.
    Bcfks,
    /// The password is wrong, or the store is corrupt. The two cases cannot be distinguished.
    WrongPassword,
    /// A field has an invalid encoding.
    Damaged(MalformedField),
    /// The PEM block that starts at `line` is unterminated or is not valid base64.
    DamagedBlock { kind: String, line: usize },
    /// The key store contains no private key.
    NoKey,
    /// The key store contains no certificate for its private key.
    NoCertificate,
    /// The trust store contains no trusted certificate.
    NothingTrusted,
    /// The file contains no revocation list.
    NoRevocationList,
    /// A file of revocation lists exceeds [`CRL_BYTES_MAX`](super::CRL_BYTES_MAX).
    RevocationListTooLarge,
    /// A PEM file of revocation lists also contains DER data.
    MixedRevocationLists,
    /// The key's certificate uses an unsupported algorithm.
    Certificate { subject: String, problem: UnsupportedAlgorithm },
    /// The private key cannot be read or used.
    Key(KeyError),
}

/// An error from loading a private key or another encrypted part of a store.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KeyError {
    /// The key is encrypted, but no password was given.
    NoPassword,
    /// The key has a different password than the store that contains it.
    DifferentPassword,
    /// The encryption scheme with this name or object identifier is not supported.
    Encryption(String),
    /// This number of password hashing rounds would exceed the limit.
    TooManyRounds(u64),
    /// The key does not match the certificate with this subject.
    CertificateMismatch { subject: String },
    /// The key's type or size is not supported.
    Unsupported(String),
}

impl From<MalformedField> for StoreError {
    fn from(malformed: MalformedField) -> StoreError {
        StoreError::Damaged(malformed)
    }
}

impl From<KeyError> for StoreError {
    fn from(error: KeyError) -> StoreError {
        StoreError::Key(error)
    }
}

impl std::error::Error for StoreError {}
impl std::error::Error for KeyError {}

/// The command that converts a store of another type to PKCS#12.
const CONVERT: &str = "keytool -importkeystore -srckeystore OLD -destkeystore NEW.p12 \
                       -deststoretype PKCS12";

impl fmt::Display for StoreError {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            StoreError::TooLarge(bytes) => write!(
                out,
                "the store has {bytes} bytes, which exceeds the limit of {}; remove unneeded \
                 entries",
                super::BYTES_MAX
            ),
            StoreError::UnknownFormat => out.write_str(
                "the file is not in JKS, PKCS12 or PEM format; use one of these formats",
            ),
            StoreError::BareCertificate => out.write_str(
                "the file is a single DER-encoded certificate; convert it: openssl x509 -inform \
                 der -in OLD -out NEW.pem",
            ),
            StoreError::Jceks => {
                write!(
                    out,
                    "the JCEKS format is not supported; convert it: {CONVERT} -srcstoretype JCEKS"
                )
            }
            StoreError::Bcfks => write!(
                out,
                "the BCFKS format is not supported; convert it: {CONVERT} -srcstoretype BCFKS \
                 -providerpath BC-FIPS.jar -providerclass \
                 org.bouncycastle.jcajce.provider.BouncyCastleFipsProvider"
            ),
            StoreError::WrongPassword => {
                out.write_str("the password is wrong, or the file is damaged; check the password")
            }
            StoreError::Damaged(MalformedField { field }) => {
                write!(out, "the {field} is damaged; copy or create the file again")
            }
            StoreError::DamagedBlock { kind, line } => write!(
                out,
                "the {} block that starts on line {line} is damaged; copy it again, including \
                 its BEGIN and END lines",
                printable(kind)
            ),
            StoreError::NoKey => out.write_str(
                "no private key found; add one, or check that this is the key store and not the \
                 trust store",
            ),
            StoreError::NoCertificate => {
                out.write_str("found no certificate for the private key; add its certificate chain")
            }
            StoreError::NothingTrusted => out.write_str(
                "no trusted certificate found; add the CA certificate (keytool -importcert)",
            ),
            StoreError::RevocationListTooLarge => write!(
                out,
                "the file exceeds the limit of {} MiB; include only the newest list of each \
                 trusted CA",
                super::CRL_BYTES_MAX >> 20
            ),
            StoreError::MixedRevocationLists => out.write_str(
                "the file mixes PEM and DER data; convert each DER list before you add it: \
                 openssl crl -inform der -in OLD -out NEW.pem",
            ),
            StoreError::NoRevocationList => out.write_str(
                "no PEM-encoded revocation list found; if the file is in DER format, convert it: \
                 openssl crl -inform der -in OLD -out NEW.pem",
            ),
            StoreError::Certificate { subject, problem } => {
                write!(out, "{problem}; the certificate's subject is {}", printable(subject))
            }
            StoreError::Key(error) => error.fmt(out),
        }
    }
}

impl fmt::Display for KeyError {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            KeyError::NoPassword => {
                out.write_str("the private key is encrypted; set the password of the key store")
            }
            KeyError::DifferentPassword => out.write_str(
                "the password opens the store but not the private key in it; give both the same \
                 password: keytool -keypasswd, or keytool -importkeystore into a new store",
            ),
            KeyError::Encryption(name) => write!(
                out,
                "the encryption scheme {} is not supported; to convert a PEM key, run `openssl \
                 pkcs8 -topk8 -in OLD -out NEW.pem`. To convert a store, run `{CONVERT}`",
                printable(name)
            ),
            KeyError::TooManyRounds(rounds) => write!(
                out,
                "{rounds} rounds of password hashing exceed the limit ({}); export the store \
                 again with fewer rounds: openssl pkcs12 -export -iter 100000",
                super::ROUNDS_MAX
            ),
            KeyError::CertificateMismatch { subject } => write!(
                out,
                "the private key does not belong to the certificate of {}; put the key's \
                 certificate first, or add the matching key to the store",
                printable(subject)
            ),
            KeyError::Unsupported(cause) => write!(
                out,
                "the private key {}, which is not supported; create a new key that uses P-256 \
                 or 2048-bit RSA",
                printable(cause)
            ),
        }
    }
}
