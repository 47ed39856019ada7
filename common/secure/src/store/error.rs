//! Why a store cannot be used. Each text is one line with the cause and the remedy; the caller puts
//! the path of the file before it.

use std::fmt;

use crate::certificate::{Malformed, Problem, printable};

/// Why a key store, a trust store or a list of revoked certificates is refused.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StoreError {
    /// More bytes than `BYTES_MAX`.
    TooLarge(usize),
    /// Neither JKS nor PKCS12 nor PEM.
    UnknownFormat,
    /// One certificate in DER, without a store around it.
    BareCertificate,
    /// A store of the type JCEKS.
    Jceks,
    /// A store of the type BCFKS.
    Bcfks,
    /// The password does not open the store, or bytes of the store have changed.
    WrongPassword,
    /// A field with an invalid encoding.
    Damaged(Malformed),
    /// A PEM block that does not end or does not hold base64, and the line in which it begins.
    DamagedBlock { kind: String, line: usize },
    /// A key store without a private key.
    NoKey,
    /// A key store without a certificate for its key.
    NoCertificate,
    /// A trust store without a certificate that is trusted.
    NothingTrusted,
    /// A file without a list of revoked certificates.
    NothingRevoked,
    /// The certificate of the key cannot be used.
    Certificate { subject: String, problem: Problem },
    /// The private key cannot be read or used.
    Key(KeyError),
}

/// Why a private key, or another encrypted part of a store, cannot be read or used.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KeyError {
    /// The key is encrypted, and there is no password.
    NoPassword,
    /// The password opens the store, but not the key in it.
    PasswordOfItsOwn,
    /// An encryption that is not supported, by its name or object identifier.
    Encryption(String),
    /// More rounds of password hashing than the limit.
    Rounds(u64),
    /// The key is not that of the certificate with this subject.
    OfAnother { subject: String },
    /// The key is of a kind or size that is not supported.
    Unsupported(String),
}

impl From<Malformed> for StoreError {
    fn from(malformed: Malformed) -> StoreError {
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
                "{bytes} bytes are more than a store may have ({}); keep only what is needed in it",
                super::BYTES_MAX
            ),
            StoreError::UnknownFormat => {
                out.write_str("the content is neither jks nor pkcs12 nor pem; name a file of these")
            }
            StoreError::BareCertificate => out.write_str(
                "the file holds one certificate in der; convert it: openssl x509 -inform der -in \
                 OLD -out NEW.pem",
            ),
            StoreError::Jceks => {
                write!(
                    out,
                    "the type jceks is not supported; convert it: {CONVERT} -srcstoretype JCEKS"
                )
            }
            StoreError::Bcfks => write!(
                out,
                "the type bcfks is not supported; convert it: {CONVERT} -srcstoretype BCFKS \
                 -providerpath BC-FIPS.jar -providerclass \
                 org.bouncycastle.jcajce.provider.BouncyCastleFipsProvider"
            ),
            StoreError::WrongPassword => {
                out.write_str("the password is wrong, or the file is damaged; check the password")
            }
            StoreError::Damaged(Malformed { field }) => {
                write!(out, "the {field} is damaged; copy or create the file again")
            }
            StoreError::DamagedBlock { kind, line } => write!(
                out,
                "the block {} that begins in line {line} is damaged; copy it again from its begin \
                 line to its end line",
                printable(kind)
            ),
            StoreError::NoKey => out.write_str(
                "no private key found; add it, or name the key store and not the trust store",
            ),
            StoreError::NoCertificate => {
                out.write_str("no certificate for the private key found; add its certificate chain")
            }
            StoreError::NothingTrusted => out.write_str(
                "no trusted certificate found; add the certificate of the authority (keytool \
                 -importcert)",
            ),
            StoreError::NothingRevoked => out.write_str(
                "no revocation list in pem found; convert it: openssl crl -inform der -in OLD -out \
                 NEW.pem",
            ),
            StoreError::Certificate { subject, problem } => {
                write!(out, "{problem}; its subject is {}", printable(subject))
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
            KeyError::PasswordOfItsOwn => out.write_str(
                "the password opens the store but not the private key in it; give both the same \
                 password: keytool -keypasswd, or keytool -importkeystore into a new store",
            ),
            KeyError::Encryption(name) => write!(
                out,
                "the encryption {} is not supported; for a pem key: openssl pkcs8 -topk8 -in OLD \
                 -out NEW.pem; for another store: {CONVERT}",
                printable(name)
            ),
            KeyError::Rounds(rounds) => write!(
                out,
                "{rounds} rounds of password hashing exceed the limit ({}); write the store \
                 again with fewer: openssl pkcs12 -export -iter 100000",
                super::ROUNDS_MAX
            ),
            KeyError::OfAnother { subject } => write!(
                out,
                "the private key does not belong to the certificate of {}; put the certificate of \
                 the key first, or the right key into the store",
                printable(subject)
            ),
            KeyError::Unsupported(cause) => write!(
                out,
                "the private key {}, which is not supported; create a new key on the curve P-256 \
                 or of the kind RSA with 2048 bits",
                printable(cause)
            ),
        }
    }
}
