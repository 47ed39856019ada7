//! Splits a certificate revocation list (CRL, RFC 5280 section 5) into its fields.
//!
//! A list may have a million entries, so they are decoded only on request.

use super::der::{self, DerElement, DerReader};
use super::{MalformedField, parse_time};

pub(crate) const CRL_FIELD: &str = "certificate revocation list";

/// The signed fields of a revocation list of version 1 or 2.
pub struct CrlFields<'a> {
    /// The DER-encoded name of the CA.
    pub issuer: &'a [u8],
    /// The `nextUpdate` time in seconds since the Unix epoch, if the list has a valid one.
    pub next_update_s: Option<i64>,
    entries: &'a [u8],
    pub(crate) extensions: Option<&'a [u8]>,
}

/// One revoked certificate.
pub struct CrlEntry<'a> {
    pub serial: &'a [u8],
    /// The revocation time, for [`parse_time`].
    pub date: DerElement<'a>,
    pub(crate) extensions: Option<&'a [u8]>,
}

impl<'a> CrlFields<'a> {
    /// Parses a DER-encoded list, without verifying its signature.
    pub fn read(list: &'a [u8]) -> Result<CrlFields<'a>, MalformedField> {
        let mut signed = DerReader::new(list).nested(der::SEQUENCE, CRL_FIELD)?;
        let mut fields = signed.nested(der::SEQUENCE, CRL_FIELD)?;
        fields.optional(der::INTEGER, "version")?;
        fields.body(der::SEQUENCE, "signature algorithm")?;
        let issuer = fields.element(der::SEQUENCE, "issuer")?.encoded;
        let mut dates = Vec::new();
        while matches!(fields.next_tag(), Some(0x17 | 0x18)) {
            dates.push(parse_time(fields.next_element("date")?, "date").ok());
        }
        let entries = fields.optional(der::SEQUENCE, CRL_FIELD)?.unwrap_or_default();
        let extensions = fields.optional(der::context(0), CRL_FIELD)?;
        if !fields.is_empty() {
            return Err(MalformedField { field: CRL_FIELD });
        }
        Ok(CrlFields {
            issuer,
            next_update_s: dates.get(1).copied().flatten(),
            entries,
            extensions,
        })
    }

    /// Calls `visit` with each entry, and stops at the first error.
    pub fn for_each_entry(
        &self,
        mut visit: impl FnMut(CrlEntry<'a>) -> Result<(), MalformedField>,
    ) -> Result<(), MalformedField> {
        let mut entries = DerReader::new(self.entries);
        while !entries.is_empty() {
            let mut entry = entries.nested(der::SEQUENCE, CRL_FIELD)?;
            let serial = entry.body(der::INTEGER, "serial number")?;
            let date = entry.next_element("date")?;
            let extensions =
                if entry.is_empty() { None } else { Some(entry.next_element(CRL_FIELD)?.encoded) };
            visit(CrlEntry { serial, date, extensions })?;
        }
        Ok(())
    }
}
