//! Errors from loading a store. Each message is a single line that states the cause and a fix, and
//! the caller prefixes it with the file path.

use super::{BYTES_MAX, CRL_BYTES_MAX, ROUNDS_MAX};
use crate::certificate::{MalformedField, UnsupportedAlgorithm, printable};

/// An error from loading a key store, trust store or revocation list.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum StoreError {
    /// The file has this size, which exceeds `BYTES_MAX`.
    #[error(
        "the store has {0} bytes, which exceeds the limit of {BYTES_MAX}; remove unneeded entries"
    )]
    TooLarge(usize),
    /// The file is not in JKS, PKCS#12 or PEM format.
    #[error("the file is not in JKS, PKCS12 or PEM format; use one of these formats")]
    UnknownFormat,
    /// The file has a PEM block in UTF-16, as Windows PowerShell writes or appends it.
    #[error("the file contains UTF-16 text; save it as UTF-8")]
    Utf16,
    /// The file is a single DER-encoded certificate rather than a store.
    #[error(
        "the file is a single DER-encoded certificate; convert it: openssl x509 -inform der -in \
         OLD -out NEW.pem"
    )]
    BareCertificate,
    /// The store uses the unsupported JCEKS format.
    #[error("the JCEKS format is not supported; convert it: {CONVERT} -srcstoretype JCEKS")]
    Jceks,
    /// The store uses the unsupported BCFKS format.
    #[error(
        "the BCFKS format is not supported; convert it: {CONVERT} -srcstoretype BCFKS \
         -providerpath BC-FIPS.jar -providerclass \
         org.bouncycastle.jcajce.provider.BouncyCastleFipsProvider"
    )]
    Bcfks,
    /// The password is wrong, or the store is corrupt. The two cases cannot be distinguished.
    #[error("the password is wrong, or the file is damaged; check the password")]
    WrongPassword,
    /// A field has an invalid encoding.
    #[error("the {} is damaged; copy or create the file again", .0.field)]
    Damaged(#[from] MalformedField),
    /// The PEM block that starts at `line` is unterminated or is not valid base64.
    #[error(
        "the {} block that starts on line {line} is damaged; copy it again, including its BEGIN \
         and END lines",
        printable(.kind)
    )]
    DamagedBlock { kind: String, line: usize },
    /// The key store contains no private key.
    #[error(
        "no private key found; add one, or check that this is the key store and not the trust \
         store"
    )]
    NoKey,
    /// The key store contains no certificate for its private key.
    #[error("found no certificate for the private key; add its certificate chain")]
    NoCertificate,
    /// The trust store contains no trusted certificate.
    #[error("no trusted certificate found; add the CA certificate (keytool -importcert)")]
    NothingTrusted,
    /// The file contains no revocation list.
    #[error(
        "no PEM-encoded revocation list found; if the file is in DER format, convert it: openssl \
         crl -inform der -in OLD -out NEW.pem"
    )]
    NoRevocationList,
    /// A file of revocation lists exceeds [`CRL_BYTES_MAX`].
    #[error(
        "the file exceeds the limit of {} MiB; include only the newest list of each trusted CA",
        CRL_BYTES_MAX >> 20
    )]
    RevocationListTooLarge,
    /// A PEM file of revocation lists also contains DER data.
    #[error(
        "the file mixes PEM and DER data; convert each DER list before you add it: openssl crl \
         -inform der -in OLD -out NEW.pem"
    )]
    MixedRevocationLists,
    /// The key's certificate uses an unsupported algorithm.
    #[error("{problem}; the certificate's subject is {}", printable(.subject))]
    Certificate { subject: String, problem: UnsupportedAlgorithm },
    /// The private key cannot be read or used.
    #[error(transparent)]
    Key(#[from] KeyError),
}

/// An error from loading a private key or another encrypted part of a store.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum KeyError {
    /// The key is encrypted, but no password was given.
    #[error("the private key is encrypted; set the password of the key store")]
    NoPassword,
    /// The key has a different password than the store that contains it.
    #[error(
        "the password opens the store but not the private key in it; give both the same password: \
         keytool -keypasswd, or keytool -importkeystore into a new store"
    )]
    DifferentPassword,
    /// The encryption scheme with this name or object identifier is not supported.
    #[error(
        "the encryption scheme {} is not supported; to convert a PEM key, run `openssl pkcs8 \
         -topk8 -in OLD -out NEW.pem`. To convert a store, run `{CONVERT}`",
        printable(.0)
    )]
    Encryption(String),
    /// This number of password hashing rounds would exceed the limit.
    #[error(
        "{0} rounds of password hashing exceed the limit ({ROUNDS_MAX}); export the store again \
         with fewer rounds: openssl pkcs12 -export -iter 100000"
    )]
    TooManyRounds(u64),
    /// The key does not match the certificate with this subject.
    #[error(
        "the private key does not belong to the certificate of {}; put the key's certificate \
         first, or add the matching key to the store",
        printable(.subject)
    )]
    CertificateMismatch { subject: String },
    /// The key's type or size is not supported.
    #[error(
        "the private key {}, which is not supported; create a new key that uses P-256 or 2048-bit \
         RSA",
        printable(.0)
    )]
    Unsupported(String),
}

/// The command that converts a store of another type to PKCS#12.
const CONVERT: &str = "keytool -importkeystore -srckeystore OLD -destkeystore NEW.p12 \
                       -deststoretype PKCS12";
