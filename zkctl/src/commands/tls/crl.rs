//! A CA's certificate revocation list (CRL, RFC 5280 section 5), in the PEM file `revoked.crl`.
//!
//! This file is the only record of revocations, so entries are never removed and a damaged file is
//! never overwritten. Its name must not end in `.pem`: every release reads those as certificates.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use rcgen::{CertificateRevocationListParams, KeyIdMethod, RevokedCertParams, SerialNumber};
use zk_secure::certificate::der::{self, Reader};
use zk_secure::certificate::{self, Info, Malformed};
use zk_secure::store;

use super::authority::{Authority, DAY, PUBLIC_MODE, failed, now_s, write};
use super::serials::CertificateSerial;
use crate::base::failure::Result;

/// The certificates that one CA has revoked.
pub struct RevocationList {
    issuer_der: Vec<u8>,
    /// When each certificate was revoked, in seconds since 1970.
    revoked_at_s: BTreeMap<CertificateSerial, i64>,
}

impl RevocationList {
    /// Reads a CA's list, which is empty if the CA has never revoked a certificate.
    pub fn open(authority: &Authority) -> Result<RevocationList> {
        let issuer_der = authority.info().subject_der.clone();
        match RevocationList::read(authority.dir())? {
            None => Ok(RevocationList { issuer_der, revoked_at_s: BTreeMap::new() }),
            Some(list) if list.issuer_der == issuer_der => Ok(list),
            Some(_) => {
                let reason = "this CRL belongs to another CA; move it out of the directory";
                Err(failed(&path(authority.dir()), reason))
            }
        }
    }

    /// Adds a certificate. One that is already listed keeps its revocation time.
    pub fn add(&mut self, serial: CertificateSerial) {
        self.revoked_at_s.entry(serial).or_insert_with(now_s);
    }

    /// Returns whether one of this CA's certificates is listed.
    pub fn contains(&self, certificate: &Info) -> bool {
        self.revoked_at_s.contains_key(&CertificateSerial::of(certificate))
    }

    /// Signs the list and replaces its file atomically.
    pub fn save(&self, authority: &Authority) -> Result<PathBuf> {
        let entries = self.revoked_at_s.iter().map(|(serial, at_s)| RevokedCertParams {
            serial_number: SerialNumber::from_slice(&serial.0),
            revocation_time: system_time(*at_s).into(),
            reason_code: None,
            invalidity_date: None,
        });
        let now = SystemTime::now();
        // Adding the length makes the number grow even between two revocations in one second.
        let number = now_s().unsigned_abs() + self.revoked_at_s.len() as u64;
        let params = CertificateRevocationListParams {
            this_update: now.into(),
            // The CA's key is kept offline, so the list must not need periodic signing.
            next_update: system_time(authority.info().not_after).max(now + DAY).into(),
            crl_number: number.into(),
            issuing_distribution_point: None,
            revoked_certs: entries.collect(),
            key_identifier_method: KeyIdMethod::Sha256,
        };
        let path = path(authority.dir());
        let signed = params.signed_by(authority.issuer()).and_then(|list| list.pem());
        write(&path, &signed.map_err(|error| failed(&path, error))?, PUBLIC_MODE, true)?;
        Ok(path)
    }

    fn read(dir: &Path) -> Result<Option<RevocationList>> {
        let path = path(dir);
        let bytes = match std::fs::read(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            result => result.map_err(|error| failed(&path, error))?,
        };
        let damaged = |cause: &dyn Display| {
            failed(&path, format!("the CRL is damaged ({cause}); restore it from a server's copy"))
        };
        let lists = store::revoked(&bytes).map_err(|error| damaged(&error))?;
        let [list] = lists.as_slice() else {
            return Err(failed(&path, "the file contains several CRLs; keep only this CA's CRL"));
        };
        RevocationList::decode(list).map(Some).map_err(|error| damaged(&error.field))
    }

    fn decode(bytes: &[u8]) -> std::result::Result<RevocationList, Malformed> {
        let mut signed = Reader::new(bytes).inside(der::SEQUENCE, "envelope")?;
        let mut fields = signed.inside(der::SEQUENCE, "content")?;
        fields.optional(der::INTEGER, "version")?;
        fields.body(der::SEQUENCE, "signature algorithm")?;
        let issuer_der = fields.element(der::SEQUENCE, "issuer")?.whole.to_vec();
        for field in ["thisUpdate", "nextUpdate"] {
            certificate::date(fields.any(field)?, field)?;
        }
        let mut entries = Reader::new(fields.optional(der::SEQUENCE, "entries")?.unwrap_or(&[]));
        let mut revoked_at_s = BTreeMap::new();
        while !entries.is_empty() {
            let mut entry = entries.inside(der::SEQUENCE, "entry")?;
            let serial = CertificateSerial(entry.body(der::INTEGER, "serial number")?.to_vec());
            revoked_at_s.insert(serial, certificate::date(entry.any("date")?, "date")?);
        }
        fields.optional(der::context(0), "extensions")?;
        if !fields.is_empty() {
            return Err(Malformed { field: "content" });
        }
        Ok(RevocationList { issuer_der, revoked_at_s })
    }
}

/// Returns the path of the CRL in `dir`, if there is one and it revokes the certificate.
pub fn revoking_file(dir: &Path, certificate: &Info) -> Result<Option<PathBuf>> {
    let is_revoked = RevocationList::read(dir)?.is_some_and(|list| {
        list.issuer_der == certificate.issuer_der && list.contains(certificate)
    });
    Ok(is_revoked.then(|| path(dir)))
}

fn path(dir: &Path) -> PathBuf {
    dir.join("revoked.crl")
}

fn system_time(unix_s: i64) -> SystemTime {
    SystemTime::UNIX_EPOCH + Duration::from_secs(unix_s.max(0).unsigned_abs())
}
