//! Validates certificate chains for all TLS servers and clients.
//!
//! The rules follow ZooKeeper on Java 25, and `docs/reference/tls-and-authentication.md` lists
//! where they are stricter. webpki has different rules, so it is used only to verify signatures. A
//! chain is untrusted input, so both its length and the number of signature checks are bounded.

mod error;
mod signature;
mod names;
mod parsed_certificate;
mod revocation;
mod path;

use std::collections::HashMap;

use rustls::pki_types::CertificateDer;

use crate::certificate::{self, CertificateInfo, MalformedField};
pub use error::{CertificateWithdrawal, ChainError, ChainErrorKind};
use parsed_certificate::ParsedCertificate;
use path::CertificatePathSearch;
use revocation::REVOKED;
pub use revocation::RevocationList;
pub use signature::{SignatureAlgorithms, SignedData, is_valid_signature};

/// The maximum number of certificates in a chain. Java has the same limit.
const CHAIN_MAX: usize = 10;

/// The role of the peer whose certificate is being validated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TlsPeerRole {
    /// The peer initiated the connection.
    Client,
    /// The peer accepted the connection.
    Server,
}

/// A set of trusted certificates and revocation lists.
#[derive(Debug, Default)]
pub struct TrustStore {
    by_subject: HashMap<names::NormalizedName, Vec<ParsedCertificate>>,
    crls: Vec<RevocationList>,
    /// The subjects of the trusted certificates that `crls` revoke. Every addition updates them.
    revoked_anchors: Vec<names::NormalizedName>,
    clients_are_hosts: bool,
    issuer_signatures: signature::VerifiedSignatures,
}

impl TrustStore {
    /// Adds a trusted certificate and returns its contents. A CA certificate is also trusted as an
    /// issuer.
    ///
    /// # Errors
    ///
    /// Fails if the certificate is malformed.
    pub fn add(&mut self, certificate: &[u8]) -> Result<&CertificateInfo, MalformedField> {
        let parsed = ParsedCertificate::read(certificate)?;
        let subject = parsed.subject.clone();
        self.by_subject.entry(subject.clone()).or_default().push(parsed);
        self.update_revoked_anchors();
        let same_subject = self.with_subject(&subject);
        Ok(&same_subject[same_subject.len() - 1].info)
    }

    /// Adds a revocation list, which applies to all later checks.
    pub fn add_crl(&mut self, list: RevocationList) {
        self.crls.push(list);
        self.update_revoked_anchors();
    }

    /// Applies name constraints to a client's common name as they apply to a server's.
    pub fn treat_clients_as_hosts(&mut self) {
        self.clients_are_hosts = true;
    }

    /// Validates a peer's certificate chain at the Unix time `now_s`, and returns the contents of
    /// the leaf certificate.
    ///
    /// # Errors
    ///
    /// Fails if the chain is not trusted. The error explains why and suggests a fix.
    pub fn check(
        &self,
        leaf: &[u8],
        intermediates: &[CertificateDer<'_>],
        role: TlsPeerRole,
        now_s: i64,
    ) -> Result<CertificateInfo, ChainError> {
        self.check_path(leaf, intermediates, role, Some(now_s))
    }

    fn check_path(
        &self,
        leaf: &[u8],
        intermediates: &[CertificateDer<'_>],
        role: TlsPeerRole,
        now_s: Option<i64>,
    ) -> Result<CertificateInfo, ChainError> {
        let leaf = ParsedCertificate::read(leaf)?;
        if intermediates.len() >= CHAIN_MAX {
            let text = "was sent with more than 9 other certificates; send only its issuers";
            return Err(ChainError::new(&leaf.info, ChainErrorKind::Untrusted, text));
        }
        let intermediates: Result<Vec<ParsedCertificate>, _> =
            intermediates.iter().map(|der| ParsedCertificate::read(der)).collect();
        CertificatePathSearch::new(self, &intermediates?, role, now_s).run(&leaf)?;
        Ok(leaf.info)
    }

    /// Checks that the chain of an open connection is neither revoked nor distrusted. Expiry alone
    /// withdraws nothing, and neither does an empty chain.
    ///
    /// `admitted_by` is a store that has accepted the chain. If this store has kept that store's
    /// anchors for the chain, no signature has to be verified.
    ///
    /// # Errors
    ///
    /// Fails if the connection must be closed.
    pub fn check_withdrawal(
        &self,
        chain: &[CertificateDer<'_>],
        role: TlsPeerRole,
        now_s: i64,
        admitted_by: Option<&TrustStore>,
    ) -> Result<(), CertificateWithdrawal> {
        let Some((leaf, issuers)) = chain.split_first() else { return Ok(()) };
        self.check_revocation(chain, role, now_s).map_err(CertificateWithdrawal::Revoked)?;
        if admitted_by.is_some_and(|previous| self.keeps_anchors_for(chain, previous)) {
            return Ok(());
        }
        let checked = self.check_path(leaf, issuers, role, None);
        checked.map(drop).map_err(CertificateWithdrawal::Untrusted)
    }

    /// Returns whether this store has every anchor of `previous` at which the chain could end.
    fn keeps_anchors_for(&self, chain: &[CertificateDer<'_>], previous: &TrustStore) -> bool {
        let keeps = |name: &names::NormalizedName| {
            previous.with_subject(name).iter().all(|anchor| self.has_anchor(anchor))
        };
        std::ptr::eq(self, previous)
            || chain.iter().all(|der| {
                ParsedCertificate::read(der)
                    .is_ok_and(|parsed| keeps(&parsed.subject) && keeps(&parsed.issuer))
            })
    }

    fn has_anchor(&self, certificate: &ParsedCertificate) -> bool {
        let anchors = self.with_subject(&certificate.subject);
        anchors.iter().any(|anchor| anchor.signed == certificate.signed)
    }

    /// Checks that no revocation list rejects a chain that was valid earlier. The chain may since
    /// have expired or lost its trust anchor.
    ///
    /// # Errors
    ///
    /// Fails if the leaf is revoked, or if an issuer is revoked and the chain is not valid without
    /// it. That issuer may be in the chain or in the trust store.
    pub fn check_revocation(
        &self,
        chain: &[CertificateDer<'_>],
        role: TlsPeerRole,
        now_s: i64,
    ) -> Result<(), ChainError> {
        if self.crls.is_empty() {
            return Ok(());
        }
        for der in chain {
            // Comparing serial numbers first avoids parsing the certificates of thousands of clients.
            let serial = certificate::fields(der)?.serial;
            if self.revoked_anchors.is_empty()
                && !self.crls.iter().any(|list| list.has_serial(serial))
            {
                continue;
            }

            let parsed = ParsedCertificate::read(der)?;
            let problem = if self.is_revoked(&parsed) {
                REVOKED.to_owned()
            } else if self.revoked_anchors.contains(&parsed.issuer) {
                format!("has an issuer whose certificate {REVOKED}")
            } else {
                continue;
            };
            return match self.check(&chain[0], &chain[1..], role, now_s) {
                Ok(_) => Ok(()),
                Err(_) => Err(ChainError::new(&parsed.info, ChainErrorKind::Untrusted, problem)),
            };
        }
        Ok(())
    }

    fn update_revoked_anchors(&mut self) {
        if self.crls.is_empty() {
            return;
        }
        let anchors = self.by_subject.values().flatten();
        let revoked = anchors.filter(|anchor| self.is_revoked(anchor));
        self.revoked_anchors = revoked.map(|anchor| anchor.subject.clone()).collect();
    }

    fn is_revoked(&self, certificate: &ParsedCertificate) -> bool {
        let anchors = self.with_subject(&certificate.issuer);
        self.crls.iter().any(|list| list.revokes(certificate, anchors))
    }

    fn with_subject(&self, subject: &names::NormalizedName) -> &[ParsedCertificate] {
        self.by_subject.get(subject).map_or(&[], Vec::as_slice)
    }
}

#[cfg(test)]
mod tests;
