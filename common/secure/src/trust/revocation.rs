//! Parses and applies certificate revocation lists (CRLs) of version 1 or 2.
//!
//! Lists are supplied by the operator, so they apply even when they are out of date, and regardless
//! of their distribution point. A list covers all keys of the CA that it names (RFC 5280, 6.3.3).
//! Its signature is used only to distinguish two root CAs with the same name.

use std::collections::HashSet;
use std::sync::Once;

use super::names::NormalizedName;
use super::parsed_certificate::{AUTHORITY_KEY_ID, AuthorityId, ParsedCertificate};
use super::signature::SignedData;
use crate::certificate::der::DerReader;
use crate::certificate::{CRL_FIELD, CrlFields, MalformedField, extensions, printable};

/// The problem that an error reports for a revoked certificate.
pub(super) const REVOKED: &str = "was revoked by its issuer; replace it";

const ISSUING_DISTRIBUTION_POINT: &[u8] = &[85, 29, 28];
/// Serial numbers up to this length may come from a counter, so two CAs can issue the same one.
const COUNTER_BYTES_MAX: usize = 3;

/// The revocation list of one CA.
#[derive(Debug)]
pub struct RevocationList {
    signed: SignedData,
    issuer: NormalizedName,
    authority: AuthorityId,
    serials: HashSet<Vec<u8>>,
    ambiguity_warning: Once,
}

impl RevocationList {
    /// Parses a DER-encoded revocation list.
    ///
    /// # Errors
    ///
    /// Fails if the list is malformed or has an unsupported critical extension, as delta and
    /// indirect CRLs do.
    pub fn read(bytes: &[u8]) -> Result<RevocationList, String> {
        match RevocationList::parse(bytes) {
            Ok((list, true)) => Ok(list),
            Ok(_) => Err(
                "it has an unsupported critical extension, so it may be a delta or indirect CRL"
                    .into(),
            ),
            Err(MalformedField { field }) => Err(format!("the {field} is damaged")),
        }
    }

    /// Parses a list, and also returns whether all of its critical extensions are supported.
    fn parse(bytes: &[u8]) -> Result<(RevocationList, bool), MalformedField> {
        let signed = SignedData::read(bytes, CRL_FIELD)?;
        let fields = CrlFields::read(bytes)?;
        let issuer = NormalizedName::read(fields.issuer)?;

        let mut serials = HashSet::new();
        let mut is_understood = true;
        fields.for_each_entry(|entry| {
            serials.insert(entry.serial.to_vec());
            if let Some(list) = entry.extensions {
                is_understood &= extensions(list)?.iter().all(|extension| !extension.is_critical);
            }
            Ok(())
        })?;

        let mut authority = AuthorityId::default();
        if let Some(list) = fields.extensions {
            for extension in extensions(list)? {
                match extension.oid {
                    AUTHORITY_KEY_ID => {
                        authority = AuthorityId::read(DerReader::new(extension.value))?
                    }
                    ISSUING_DISTRIBUTION_POINT => {}
                    _ => is_understood &= !extension.is_critical,
                }
            }
        }
        Ok((
            RevocationList { signed, issuer, authority, serials, ambiguity_warning: Once::new() },
            is_understood,
        ))
    }

    pub(super) fn has_serial(&self, serial: &[u8]) -> bool {
        self.serials.contains(serial)
    }

    /// Returns whether this list revokes a certificate. `anchors` are the trusted certificates
    /// whose subject matches the certificate's issuer.
    pub(super) fn revokes(
        &self,
        certificate: &ParsedCertificate,
        anchors: &[ParsedCertificate],
    ) -> bool {
        if !self.has_serial(&certificate.serial) || self.issuer != certificate.issuer {
            return false;
        }

        let may_be_coincidence = certificate.serial.len() <= COUNTER_BYTES_MAX
            && self.is_from_another_root(certificate, anchors);
        if may_be_coincidence {
            self.ambiguity_warning.call_once(|| {
                log::warn!(
                    "certificates: crl_not_applied certificate={:?} issuer={:?} (the serial \
                     number appears in a CRL from another root CA with the same name; to revoke \
                     this certificate, add a CRL signed by the key that issued it)",
                    printable(&certificate.info.subject),
                    printable(&certificate.info.issuer),
                );
            });
        }
        !may_be_coincidence
    }

    /// Returns whether a trusted root issued the certificate but a different key signed this list.
    /// In that case, there is no way to tell whether both keys belong to the same CA.
    fn is_from_another_root(
        &self,
        certificate: &ParsedCertificate,
        anchors: &[ParsedCertificate],
    ) -> bool {
        let signed_list = |ca: &ParsedCertificate| self.signed.is_signed_by(&ca.info.key);
        let key_ids =
            self.authority.key.as_ref().zip(certificate.extensions.authority.key.as_ref());
        let mut roots = anchors.iter().filter(|ca| ca.is_self_issued());
        roots.any(|root| certificate.signed.is_signed_by(&root.info.key) && !signed_list(root))
            && (key_ids.is_some_and(|(list_key, certificate_key)| list_key != certificate_key)
                || anchors.iter().any(signed_list))
    }
}
