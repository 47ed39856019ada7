//! A list of revoked certificates, of version 1 or 2.
//!
//! The operator has supplied it, so it is believed: also when it is out of date, and whatever
//! distribution point it names. Its signature only tells two CAs of the same name apart.

use std::collections::HashSet;

use super::names::Name;
use super::parsed::{AuthorityId, Parsed};
use super::signature::Signed;
use crate::certificate::der::{self, Reader};
use crate::certificate::{Malformed, extensions};

const FIELD: &str = "list of revoked certificates";
const ISSUING_DISTRIBUTION_POINT: &[u8] = &[85, 29, 28];
const AUTHORITY_ID: &[u8] = &[85, 29, 35];

/// A list of one CA.
#[derive(Debug)]
pub struct List {
    signed: Signed,
    issuer: Name,
    authority: AuthorityId,
    serials: HashSet<Vec<u8>>,
}

impl List {
    /// Reads one from DER.
    ///
    /// # Errors
    /// With the cause: it is damaged, or has only changes, or entries of other CAs.
    pub fn read(bytes: &[u8]) -> Result<List, String> {
        match List::parse(bytes) {
            Ok((list, true)) => Ok(list),
            Ok(_) => Err("it has a critical extension, as a delta or an indirect list has".into()),
            Err(Malformed { field }) => Err(format!("the {field} is damaged")),
        }
    }

    /// Also returns whether all that is critical is understood.
    fn parse(bytes: &[u8]) -> Result<(List, bool), Malformed> {
        let signed = Signed::read(bytes, FIELD)?;
        let mut fields = Reader::new(&signed.content).inside(der::SEQUENCE, FIELD)?;
        fields.optional(der::INTEGER, "version")?;
        fields.body(der::SEQUENCE, "signature algorithm")?;
        let issuer = Name::read(fields.element(der::SEQUENCE, "issuer")?.whole)?;
        while matches!(fields.next_tag(), Some(0x17 | 0x18)) {
            fields.any("date")?;
        }
        let (mut serials, mut authority) = (HashSet::new(), AuthorityId::default());
        let mut entries = Reader::new(fields.optional(der::SEQUENCE, FIELD)?.unwrap_or(&[]));
        let mut is_understood = true;
        while !entries.is_empty() {
            let mut entry = entries.inside(der::SEQUENCE, FIELD)?;
            serials.insert(entry.body(der::INTEGER, "serial number")?.to_vec());
            entry.any("date")?;
            if !entry.is_empty() {
                is_understood &=
                    extensions(entry.any(FIELD)?.whole)?.iter().all(|it| !it.is_critical);
            }
        }
        let own = fields.optional(der::context(0), FIELD)?;
        for extension in own.map_or(Ok(Vec::new()), extensions)? {
            match extension.oid {
                AUTHORITY_ID => authority = AuthorityId::read(Reader::new(extension.value))?,
                ISSUING_DISTRIBUTION_POINT => {}
                _ => is_understood &= !extension.is_critical,
            }
        }
        if !fields.is_empty() {
            return Err(Malformed { field: FIELD });
        }
        Ok((List { signed, issuer, authority, serials }, is_understood))
    }

    /// Whether it revokes a certificate. `namesakes`: the trusted certificates with its issuer's name.
    pub(super) fn revokes(
        &self,
        it: &Parsed,
        issuer: Option<&Parsed>,
        namesakes: &[Parsed],
    ) -> bool {
        if !self.serials.contains(&it.serial) || self.issuer != it.issuer {
            return false;
        }
        if issuer.is_some_and(|issuer| self.signed.is_by(&issuer.info.key)) {
            return true;
        }
        let ids = self.authority.key.as_ref().zip(it.more.authority.key.as_ref());
        let is_another =
            |ca: &Parsed| self.signed.is_by(&ca.info.key) && !it.signed.is_by(&ca.info.key);
        ids.is_none_or(|(own, named)| own == named) && !namesakes.iter().any(is_another)
    }
}
