//! Loads key stores, trust stores and revocation lists in ZooKeeper's formats: JKS, PKCS#12 and
//! PEM.
//!
//! The format is detected from the content, never from the file name. The caller reads the file and
//! adds its path to any error. Anything that rustls or ring would reject later is reported here as
//! an error or warning. Files are untrusted input, so the work spent on a corrupt file is bounded.
//!
//! Password hashing can take seconds, so do not load a store on a thread that serves clients.

mod error;
mod ber;
mod cipher;
mod key;
mod pem;
mod jks;
mod pkcs12;

use std::collections::HashSet;
use std::fmt;

use rustls::pki_types::{
    CertificateDer, CertificateRevocationListDer, PrivateKeyDer, PrivatePkcs1KeyDer,
    PrivatePkcs8KeyDer, PrivateSec1KeyDer, UnixTime,
};

use crate::certificate::{self, CertificateInfo, UnsupportedAlgorithm, der, printable};
use crate::trust::{SignedData, TrustStore};
use cipher::HashingBudget;
pub use error::{KeyError, StoreError};

/// The maximum size of a store file.
pub const BYTES_MAX: usize = 4 << 20;
/// The maximum size of a file of revocation lists, which is enough for about a million entries.
pub const CRL_BYTES_MAX: usize = 64 << 20;
/// The warning for a PKCS#12 trust store that was written by OpenSSL. `zkctl migrate` searches
/// for this text.
pub const NO_TRUST_ATTRIBUTE_WARNING: &str = "Java would trust none of its certificates, but they \
    are trusted here; import the intended certificates with keytool -importcert, or use a PEM file";

/// The maximum number of password hashing rounds per store, which amounts to a few seconds of CPU
/// time.
const ROUNDS_MAX: u64 = 10_000_000;

/// The maximum length of the certificate chain that is sent to a peer.
const CHAIN_MAX: usize = 10;
/// The maximum number of certificates that are tried when looking for a leaf or an issuer.
const CANDIDATES_MAX: usize = 64;
/// The maximum number of keys that are tried in one store.
const KEYS_MAX: usize = 16;

/// The certificate and key of a server or client.
pub struct TlsIdentity {
    /// The leaf certificate, followed by as many of its issuers as the store contains.
    pub chain: Vec<CertificateDer<'static>>,
    /// The key, in a form that ring accepts.
    pub key: PrivateKeyDer<'static>,
}

impl Clone for TlsIdentity {
    fn clone(&self) -> TlsIdentity {
        TlsIdentity { chain: self.chain.clone(), key: self.key.clone_key() }
    }
}

impl fmt::Debug for TlsIdentity {
    /// Omits the private key, because the output may be logged.
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let subject = self.chain.first().and_then(|leaf| certificate::subject(leaf).ok());
        out.debug_struct("TlsIdentity").field("subject", &subject).finish_non_exhaustive()
    }
}

/// The contents of a store, together with any single-line warnings from loading it.
#[derive(Clone, Debug)]
pub struct LoadedStore<T> {
    pub value: T,
    pub warnings: Vec<String>,
    /// The subset of `warnings` about certificates that were left out of a trust store.
    pub skipped: Vec<String>,
}

enum StoreFormat {
    Jks,
    Pkcs12,
    Pem,
}

/// Returns the file extension from which ZooKeeper recognizes the format of this store.
pub fn file_extension(bytes: &[u8]) -> Option<&'static str> {
    Some(match detect_format(bytes).ok()? {
        StoreFormat::Jks => "jks",
        StoreFormat::Pkcs12 => "p12",
        StoreFormat::Pem => "pem",
    })
}

fn detect_format(bytes: &[u8]) -> Result<StoreFormat, StoreError> {
    if bytes.len() > BYTES_MAX {
        return Err(StoreError::TooLarge(bytes.len()));
    }

    // Skip the tag and length of the outer sequence. The length may be in short or long form.
    let content = match bytes {
        [der::SEQUENCE, long @ 0x80..=0x84, rest @ ..] => rest.get(usize::from(long & 0x7f)..),
        [der::SEQUENCE, _, rest @ ..] => Some(rest),
        _ => None,
    };
    match (bytes, content.unwrap_or_default()) {
        ([0xfe, 0xed, 0xfe, 0xed, ..], _) => Ok(StoreFormat::Jks),
        ([0xce, 0xce, 0xce, 0xce, ..], _) => Err(StoreError::Jceks),
        (_, [der::INTEGER, 1, 3, ..]) => Ok(StoreFormat::Pkcs12),
        // A PEM file may begin with the character `0`, which is also the tag of a sequence.
        _ if pem::is_pem(bytes) => Ok(StoreFormat::Pem),
        _ if pem::has_utf16_block(bytes) => Err(StoreError::Utf16),
        _ if certificate::subject(bytes).is_ok() => Err(StoreError::BareCertificate),
        (_, [der::SEQUENCE, ..]) => Err(StoreError::Bcfks),
        _ => Err(StoreError::UnknownFormat),
    }
}

/// Reads the certificate and key from a key store.
pub fn load_identity(bytes: &[u8], password: &str) -> Result<LoadedStore<TlsIdentity>, StoreError> {
    identity_within(bytes, password, ROUNDS_MAX)
}

/// Reads the trusted certificates from a trust store, removing duplicates.
pub fn load_trusted(
    bytes: &[u8],
    password: &str,
) -> Result<LoadedStore<Vec<CertificateDer<'static>>>, StoreError> {
    trusted_within(bytes, password, ROUNDS_MAX)
}

/// Reads the revocation lists from a PEM file.
pub fn load_crls(bytes: &[u8]) -> Result<Vec<CertificateRevocationListDer<'static>>, StoreError> {
    if bytes.len() > CRL_BYTES_MAX {
        return Err(StoreError::RevocationListTooLarge);
    }
    // Text between the blocks is ignored, but skipping a list would admit revoked certificates.
    if pem::is_pem(bytes) && contains_der(bytes) {
        return Err(StoreError::MixedRevocationLists);
    }
    if pem::has_utf16_block(bytes) {
        return Err(StoreError::Utf16);
    }
    let blocks = pem::blocks(bytes).into_iter().filter(|block| block.label == "X509 CRL");
    let lists = blocks.map(|block| block.decode().map(CertificateRevocationListDer::from));
    let lists: Vec<_> = lists.collect::<Result<_, _>>()?;
    if lists.is_empty() { Err(StoreError::NoRevocationList) } else { Ok(lists) }
}

/// Looks for a short sequence that starts with an OID, as the issuer name of every CRL has. The tag
/// of an OID is a control character, which does not occur in text.
fn contains_der(bytes: &[u8]) -> bool {
    bytes.windows(3).any(|window| matches!(window, [der::SEQUENCE, _, der::OID]))
}

/// Runs every store parser on the input. This is the entry point for fuzzing.
///
/// Password hashing is limited to keep each run short. The checksum of a JKS store is recomputed,
/// because mutated input would otherwise never reach the parser.
pub fn read_any(bytes: &[u8], password: &str) {
    const FEW_ROUNDS: u64 = 5000;
    let content = &bytes[..bytes.len().saturating_sub(jks::CHECKSUM_BYTES)];
    let input = match detect_format(bytes) {
        Ok(StoreFormat::Jks) => [content, &jks::store_checksum(content, password)].concat(),
        _ => bytes.to_vec(),
    };

    let identity = identity_within(&input, password, FEW_ROUNDS);
    let trusted = trusted_within(&input, password, FEW_ROUNDS);
    // Operators see these errors, so exercise their formatting too.
    let errors = [identity.err(), trusted.err(), load_crls(bytes).err()];
    for error in errors.iter().flatten() {
        assert!(!error.to_string().contains('\n'));
    }
}

fn identity_within(
    bytes: &[u8],
    password: &str,
    rounds_max: u64,
) -> Result<LoadedStore<TlsIdentity>, StoreError> {
    let mut budget = HashingBudget::new(rounds_max);
    match detect_format(bytes)? {
        StoreFormat::Jks => {
            let store = jks::read(bytes, password)?;
            choose_key(&store.keys, |key| {
                let secret = PrivatePkcs8KeyDer::from(key.decrypt(password)?).into();
                let warnings = multiple_keys_warning(store.keys.len(), &key.alias);
                build_identity(&secret, &key.chain, warnings)
            })
        }
        StoreFormat::Pkcs12 => {
            let store = pkcs12::read(bytes, password, &mut budget)?;
            choose_key(&store.keys, |key| {
                let secret = store.private_key(key, password, &mut budget)?;
                let secret = PrivatePkcs8KeyDer::from(secret).into();
                let id = key.attributes.key_id.as_ref();
                let has_key_id = |attributes: &pkcs12::BagAttributes| {
                    id.is_some() && attributes.key_id.as_ref() == id
                };

                // Java may store a CA certificate first, so the order does not identify the leaf.
                // Start with the certificates that carry the key's ID.
                let mut entries: Vec<_> = store.certificates.iter().collect();
                entries.sort_by_key(|(_, attributes)| !has_key_id(attributes));
                let mut certificates: Vec<&[u8]> =
                    entries.iter().map(|(der, _)| der.as_slice()).collect();
                move_leaf_first(&secret, &mut certificates);
                let warnings = multiple_keys_warning(store.keys.len(), &key.attributes.name);
                build_identity(&secret, &certificates, warnings)
            })
        }
        StoreFormat::Pem => {
            let blocks = pem::blocks(bytes);
            let (secret, warnings) = pem_key(&blocks, password, &mut budget)?;
            let certificates = pem_certificates(&blocks)?;
            let certificates: Vec<&[u8]> = certificates.iter().map(Vec::as_slice).collect();
            build_identity(&secret, &certificates, warnings)
        }
    }
}

/// The preference order for the keys in a key store, from best to worst.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum KeyRank {
    Valid,
    OutsideValidity,
    Unusable,
}

impl KeyRank {
    fn of(identity: &TlsIdentity) -> KeyRank {
        match certificate::read(&identity.chain[0]) {
            Ok(leaf) if is_current(&leaf) => KeyRank::Valid,
            Ok(_) => KeyRank::OutsideValidity,
            Err(_) => KeyRank::Unusable,
        }
    }
}

fn is_current(certificate: &CertificateInfo) -> bool {
    (certificate.not_before..=certificate.not_after).contains(&(UnixTime::now().as_secs() as i64))
}

/// Returns the highest-ranked key, preferring the first in a tie. If no key is usable, returns the
/// first key's error.
fn choose_key<Key>(
    keys: &[Key],
    open: impl FnMut(&Key) -> Result<LoadedStore<TlsIdentity>, StoreError>,
) -> Result<LoadedStore<TlsIdentity>, StoreError> {
    let mut fallbacks = Vec::new();
    for opened in keys.iter().take(KEYS_MAX).map(open) {
        match opened.as_ref().map_or(KeyRank::Unusable, |loaded| KeyRank::of(&loaded.value)) {
            KeyRank::Valid => return opened,
            rank => fallbacks.push((rank, opened)),
        }
    }
    let (_, best) = fallbacks.into_iter().min_by_key(|(rank, _)| *rank).ok_or(StoreError::NoKey)?;
    best
}

fn multiple_keys_warning(keys: usize, name: &str) -> Vec<String> {
    if keys <= 1 {
        return Vec::new();
    }
    vec![format!("the key store holds {keys} private keys; {} is used", printable(name))]
}

/// Returns the first private key in a PEM file, together with any warnings.
fn pem_key(
    blocks: &[pem::PemBlock<'_>],
    password: &str,
    budget: &mut HashingBudget,
) -> Result<(PrivateKeyDer<'static>, Vec<String>), StoreError> {
    let block = blocks.iter().find(|block| block.label.ends_with("PRIVATE KEY"));
    let block = block.ok_or(StoreError::NoKey)?;
    let is_encrypted = block.cipher().is_some() || block.label == "ENCRYPTED PRIVATE KEY";
    let mut der = block.decode()?;
    if is_encrypted && password.is_empty() {
        return Err(KeyError::NoPassword.into());
    }
    if let Some(info) = block.cipher() {
        der = cipher::decrypt_pem(info, &der, password)?;
    }

    let key = match block.label {
        "PRIVATE KEY" => PrivatePkcs8KeyDer::from(der).into(),
        "RSA PRIVATE KEY" => PrivatePkcs1KeyDer::from(der).into(),
        "EC PRIVATE KEY" => PrivateSec1KeyDer::from(der).into(),
        "ENCRYPTED PRIVATE KEY" => {
            PrivatePkcs8KeyDer::from(pkcs12::decrypt_key(&der, password, budget)?).into()
        }
        kind => return Err(KeyError::Unsupported(format!("has the type {kind}")).into()),
    };

    let mut warnings = Vec::new();
    if !is_encrypted && !password.is_empty() {
        let warning = "the key store has a password, but its private key is not encrypted";
        warnings.push(warning.to_owned());
    }
    Ok((key, warnings))
}

fn pem_certificates(blocks: &[pem::PemBlock<'_>]) -> Result<Vec<Vec<u8>>, StoreError> {
    let mut certificates = Vec::new();
    for block in blocks {
        match block.label {
            "CERTIFICATE" | "X509 CERTIFICATE" => certificates.push(block.decode()?),
            // OpenSSL appends its trust settings to the certificate, so strip them.
            "TRUSTED CERTIFICATE" => {
                let der = block.decode()?;
                let certificate =
                    der::DerReader::new(&der).element(der::SEQUENCE, "certificate")?;
                certificates.push(certificate.encoded.to_vec());
            }
            _ => {}
        }
    }
    Ok(certificates)
}

/// Moves the certificate that matches the key to the front, if there is one.
fn move_leaf_first(key: &PrivateKeyDer<'_>, certificates: &mut [&[u8]]) {
    let matches_key = |der: &&[u8]| {
        certificate::read(der).is_ok_and(|info| key::convert_and_check(key, &info).is_ok())
    };
    if let Some(index) = certificates.iter().take(CANDIDATES_MAX).position(matches_key) {
        certificates[..=index].rotate_right(1);
    }
}

/// Builds an identity from a key and its certificates. The first certificate must match the key.
fn build_identity(
    key: &PrivateKeyDer<'_>,
    certificates: &[&[u8]],
    mut warnings: Vec<String>,
) -> Result<LoadedStore<TlsIdentity>, StoreError> {
    let (leaf, others) = certificates.split_first().ok_or(StoreError::NoCertificate)?;
    let mut last = certificate::read(leaf)?;
    let key = key::convert_and_check(key, &last)?;

    let mut others: Vec<(&[u8], CertificateInfo)> =
        others.iter().filter_map(|der| Some((*der, certificate::read(der).ok()?))).collect();
    let mut chain = vec![CertificateDer::from(leaf.to_vec())];
    // TLS requires each certificate to be followed by its issuer's certificate.
    while last.issuer_der != last.subject_der && chain.len() < CHAIN_MAX {
        // A CA that has changed its key or renewed its certificate appears twice under one name.
        let signed = SignedData::read(&chain[chain.len() - 1], "certificate").ok();
        let has_signed = |ca: &CertificateInfo| {
            signed.as_ref().is_some_and(|signed| signed.is_signed_by(&ca.key))
        };
        let named =
            others.iter().enumerate().filter(|(_, (_, ca))| ca.subject_der == last.issuer_der);
        let issuer = named
            .take(CANDIDATES_MAX)
            .min_by_key(|(_, (_, ca))| (!has_signed(ca), !is_current(ca)));
        let Some((index, _)) = issuer else { break };
        let (der, info) = others.remove(index);
        if let Some(problem) = authority_problem(&info) {
            warnings.push(format!("{}: {problem}", printable(&info.subject)));
        }
        chain.push(CertificateDer::from(der.to_vec()));
        last = info;
    }
    Ok(LoadedStore { value: TlsIdentity { chain, key }, warnings, skipped: Vec::new() })
}

/// Returns the problem, if any, that invalidates every chain through this CA. A root's signature
/// algorithm is irrelevant, because its key is trusted directly.
fn authority_problem(authority: &CertificateInfo) -> Option<UnsupportedAlgorithm> {
    let is_root = authority.issuer_der == authority.subject_der;
    authority.problem.filter(|problem| problem.affects_key() || !is_root)
}

fn trusted_within(
    bytes: &[u8],
    password: &str,
    rounds_max: u64,
) -> Result<LoadedStore<Vec<CertificateDer<'static>>>, StoreError> {
    let mut warnings = Vec::new();
    let certificates = match detect_format(bytes)? {
        StoreFormat::Jks => {
            jks::read(bytes, password)?.trusted.into_iter().map(<[u8]>::to_vec).collect()
        }
        StoreFormat::Pkcs12 => {
            let store = pkcs12::read(bytes, password, &mut HashingBudget::new(rounds_max))?;
            let is_marked = store.certificates.iter().any(|(_, attributes)| attributes.is_trusted);
            if !is_marked {
                warnings.push(NO_TRUST_ATTRIBUTE_WARNING.to_owned());
            }
            pkcs12_trusted(store, is_marked)
        }
        StoreFormat::Pem => pem_certificates(&pem::blocks(bytes))?,
    };

    let mut seen = HashSet::new();
    let mut value = Vec::new();
    let mut skipped = Vec::new();
    for der in certificates {
        if !seen.insert(der.clone()) {
            continue;
        }
        let certificate = CertificateDer::from(der);
        match TrustStore::default().add(&certificate) {
            Ok(info) => {
                if let Some(problem) = authority_problem(info) {
                    warnings.push(format!("{}: {problem}", printable(&info.subject)));
                }
                value.push(certificate);
            }
            Err(error) => {
                let name = certificate::subject(&certificate);
                let name = name.map_or("a certificate".to_owned(), |name| printable(&name));
                let warning = format!("{name} is not trusted: {error}");
                warnings.push(warning.clone());
                skipped.push(warning);
            }
        }
    }

    if value.is_empty() {
        return Err(StoreError::NothingTrusted);
    }
    Ok(LoadedStore { value, warnings, skipped })
}

/// Returns the certificates that have Java's trust attribute.
///
/// Stores written by OpenSSL lack that attribute. In that case, all certificates that do not belong
/// to a private key are trusted.
fn pkcs12_trusted(store: pkcs12::Pkcs12Store, is_marked: bool) -> Vec<Vec<u8>> {
    let ids: HashSet<_> = store.keys.iter().map(|key| key.attributes.key_id.clone()).collect();
    let is_trusted = |(der, attributes): &(Vec<u8>, pkcs12::BagAttributes)| {
        if is_marked {
            return attributes.is_trusted;
        }
        // A key without an ID is assumed to belong to any certificate that is not a CA.
        let belongs_to_key = attributes.key_id.is_some() && ids.contains(&attributes.key_id);
        let is_authority = || certificate::read(der).is_ok_and(|info| info.is_ca);
        !belongs_to_key && (!ids.contains(&None) || is_authority())
    };
    store.certificates.into_iter().filter(is_trusted).map(|(der, _)| der).collect()
}

#[cfg(test)]
mod samples;
#[cfg(test)]
mod tests;
