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
use zk_secure::certificate::{self, CertificateInfo, CrlFields, MalformedField};
use zk_secure::store;
use zk_secure::trust::SignedData;

use super::authority::{self, CertificateAuthority, CertificateSubject, DAY, PUBLIC_MODE, now_s};
use super::serials::CertificateSerial;
use crate::base::failure::Result;
use crate::base::host::invalid_file;

/// The certificates that one CA has revoked.
pub struct CrlFile {
    issuer_der: Vec<u8>,
    /// The revocation time of each certificate, in seconds since the Unix epoch.
    revoked_at_s: BTreeMap<CertificateSerial, i64>,
}

impl CrlFile {
    /// Returns an empty list for the CA with this DER-encoded name.
    pub fn empty(issuer_der: &[u8]) -> CrlFile {
        CrlFile { issuer_der: issuer_der.to_vec(), revoked_at_s: BTreeMap::new() }
    }

    /// Reads a CA's list, which is empty if the CA has never revoked a certificate.
    pub fn open(authority: &CertificateAuthority) -> Result<CrlFile> {
        let issuer_der = authority.info().subject_der.clone();
        match CrlFile::read(authority.dir())? {
            None => Ok(CrlFile::empty(&issuer_der)),
            Some((list, signed)) if list.issuer_der == issuer_der => {
                check_signature(&signed, authority)?;
                Ok(list)
            }
            Some(_) => {
                let reason = "this CRL belongs to another CA; move it out of the directory";
                Err(invalid_file(&path(authority.dir()), reason))
            }
        }
    }

    /// Reads the list in `dir` without the CA's key, and without verifying its signature.
    pub fn unverified(dir: &Path) -> Result<CrlFile> {
        let issuer_der = authority::read(&dir.join("ca.pem"))?.subject_der;
        let stored = CrlFile::read(dir)?.filter(|(list, _)| list.issuer_der == issuer_der);
        let revoked_at_s = stored.map(|(list, _)| list.revoked_at_s).unwrap_or_default();
        Ok(CrlFile { issuer_der, revoked_at_s })
    }

    /// Counts the revoked certificates in the contents of a `crlFile`, or returns `None` if it is
    /// invalid.
    pub fn count_entries(bytes: &[u8]) -> Option<usize> {
        let lists = store::load_crls(bytes).ok()?;
        lists.iter().map(|list| Some(CrlFile::decode(list).ok()?.revoked_at_s.len())).sum()
    }

    /// Adds the entries of a DER-encoded list. Returns `false` if it is not a list of this CA.
    pub fn merge(&mut self, encoded: &[u8]) -> bool {
        match CrlFile::decode(encoded) {
            Ok(other) if other.issuer_der == self.issuer_der => {
                self.revoked_at_s.extend(other.revoked_at_s);
                true
            }
            _ => false,
        }
    }

    /// Adds a certificate. If it is already listed, its revocation time is kept.
    pub fn add(&mut self, serial: CertificateSerial) {
        self.revoked_at_s.entry(serial).or_insert_with(now_s);
    }

    /// Returns whether one of this CA's certificates is listed.
    pub fn contains(&self, certificate: &CertificateInfo) -> bool {
        self.has_serial(&CertificateSerial::of(certificate))
    }

    pub fn has_serial(&self, serial: &CertificateSerial) -> bool {
        self.revoked_at_s.contains_key(serial)
    }

    pub fn serials(&self) -> impl Iterator<Item = &CertificateSerial> {
        self.revoked_at_s.keys()
    }

    /// Signs the list and replaces its file atomically.
    pub fn save(&self, authority: &CertificateAuthority) -> Result<PathBuf> {
        let entries = self.revoked_at_s.iter().map(|(serial, at_s)| RevokedCertParams {
            serial_number: SerialNumber::from_slice(&serial.0),
            revocation_time: system_time(*at_s).into(),
            reason_code: None,
            invalidity_date: None,
        });
        let now = SystemTime::now();
        // Add the entry count, so that the CRL number increases even within the same second.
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
        let text = signed.map_err(|error| invalid_file(&path, error))?;
        authority::update(&path, &text, PUBLIC_MODE)?;
        Ok(path)
    }

    /// Reads the list in `dir` and its signature, without verifying the signature.
    fn read(dir: &Path) -> Result<Option<(CrlFile, SignedData)>> {
        let path = path(dir);
        let bytes = match std::fs::read(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            result => result.map_err(|error| invalid_file(&path, error))?,
        };
        let damaged = |cause: &dyn Display| {
            let reason = format!("the CRL is damaged ({cause}); restore it from a server's copy");
            invalid_file(&path, reason)
        };
        let lists = store::load_crls(&bytes).map_err(|error| damaged(&error))?;
        let [list] = lists.as_slice() else {
            let reason = "the file contains several CRLs; keep only this CA's CRL";
            return Err(invalid_file(&path, reason));
        };
        let signed = SignedData::read(list, "envelope").map_err(|error| damaged(&error.field))?;
        let list = CrlFile::decode(list).map_err(|error| damaged(&error.field))?;
        Ok(Some((list, signed)))
    }

    fn decode(bytes: &[u8]) -> std::result::Result<CrlFile, MalformedField> {
        let fields = CrlFields::read(bytes)?;
        let mut list = CrlFile::empty(fields.issuer);
        fields.for_each_entry(|entry| {
            let time_s = certificate::parse_time(entry.date, "date")?;
            list.revoked_at_s.insert(CertificateSerial(entry.serial.to_vec()), time_s);
            Ok(())
        })?;
        Ok(list)
    }
}

impl CertificateAuthority {
    /// Issues a certificate, unless the subject has one that is neither expired nor revoked.
    pub fn issue_unless_valid(&self, subject: &CertificateSubject, days: u32) -> Result<PathBuf> {
        let file = self.file_of(&subject.name);
        if file.exists() {
            let current = authority::read(&file)?;
            if self.has_issued(&current)
                && current.not_after > now_s()
                && !CrlFile::open(self)?.contains(&current)
            {
                return Ok(file);
            }
        }
        self.issue(subject, days, true)
    }
}

/// Returns the path of the CRL in `dir`, if there is one and it revokes the certificate.
pub fn revoking_file(dir: &Path, certificate: &CertificateInfo) -> Result<Option<PathBuf>> {
    let is_revoked = CrlFile::read(dir)?.is_some_and(|(list, _)| {
        list.issuer_der == certificate.issuer_der && list.contains(certificate)
    });
    Ok(is_revoked.then(|| path(dir)))
}

/// Detects damage that still decodes, such as a changed serial number.
///
/// Any key in `ca.pem` is accepted, because the list may predate a rotation of the CA's key.
fn check_signature(signed: &SignedData, authority: &CertificateAuthority) -> Result<()> {
    let ca_path = authority.path();
    let bytes = std::fs::read(&ca_path).map_err(|error| invalid_file(&ca_path, error))?;
    let trusted = store::load_trusted(&bytes, "").map_err(|error| invalid_file(&ca_path, error))?;
    for encoded in &trusted.value {
        if certificate::read(encoded).is_ok_and(|ca| signed.is_signed_by(&ca.key)) {
            return Ok(());
        }
    }
    let reason = "the CRL is damaged or was signed by a key that is not in ca.pem; restore it \
                  from a server's copy, or move it out of the directory if that key is retired";
    Err(invalid_file(&path(authority.dir()), reason))
}

fn path(dir: &Path) -> PathBuf {
    dir.join("revoked.crl")
}

fn system_time(unix_s: i64) -> SystemTime {
    SystemTime::UNIX_EPOCH + Duration::from_secs(unix_s.max(0).unsigned_abs())
}

#[cfg(test)]
mod tests {
    use base64::Engine;
    use base64::engine::general_purpose::STANDARD;
    use zk_secure::certificate::der;

    use super::*;

    const UTC_TIME: u8 = 0x17;
    const GENERALIZED_TIME: u8 = 0x18;
    const SEED_COUNT: u64 = 20_000;

    fn element(tag: u8, body: &[u8]) -> Vec<u8> {
        let mut bytes = vec![tag];
        if body.len() >= 0x80 {
            bytes.push(0x81);
        }
        bytes.push(u8::try_from(body.len()).unwrap());
        bytes.extend_from_slice(body);
        bytes
    }

    fn sequence(elements: &[Vec<u8>]) -> Vec<u8> {
        element(der::SEQUENCE, &elements.concat())
    }

    /// Encodes a CRL with two entries, using placeholders for the fields that are not interpreted.
    /// A real CA would produce different bytes in each run, so a seed would not be reproducible.
    fn sample_crl() -> Vec<u8> {
        let year_2000 = element(UTC_TIME, b"000101000000Z");
        let year_2050 = element(GENERALIZED_TIME, b"20500101000000Z");
        let entries = sequence(&[
            sequence(&[element(der::INTEGER, &[1]), year_2000.clone()]),
            sequence(&[element(der::INTEGER, &[2; 20]), year_2050.clone()]),
        ]);
        let algorithm = element(der::SEQUENCE, b"algorithm");
        let content = sequence(&[
            element(der::INTEGER, &[1]),
            algorithm.clone(),
            element(der::SEQUENCE, b"issuer"),
            year_2000,
            year_2050,
            entries,
            element(der::context(0), b"extensions"),
        ]);
        sequence(&[content, algorithm, element(der::BIT_STRING, b"signature")])
    }

    /// Returns a copy of `original` with one to three random edits.
    fn mutate(original: &[u8], seed: u64) -> Vec<u8> {
        // This is Knuth's MMIX linear congruential generator.
        let mut state = seed;
        let mut random_below = |limit: usize| {
            state = state.wrapping_mul(6_364_136_223_846_793_005);
            state = state.wrapping_add(1_442_695_040_888_963_407);
            (state >> 33) as usize % limit
        };

        let mut bytes = original.to_vec();
        let edit_count = 1 + random_below(3);
        for _ in 0..edit_count {
            let offset = random_below(bytes.len());
            match random_below(4) {
                0 => bytes[offset] ^= 1_u8 << random_below(8),
                1 => bytes[offset] = random_below(256) as u8,
                2 => bytes.insert(offset, random_below(256) as u8),
                _ => {
                    bytes.remove(offset);
                }
            }
        }
        bytes
    }

    #[test]
    fn a_changed_serial_number_is_detected() {
        let dir = tempfile::tempdir().unwrap();
        let authority = CertificateAuthority::create(dir.path()).unwrap();
        let serial = [0x42_u8; 16];
        let mut list = CrlFile::open(&authority).unwrap();
        list.add(CertificateSerial(serial.to_vec()));
        let file = list.save(&authority).unwrap();
        assert_eq!(CrlFile::open(&authority).unwrap().revoked_at_s.len(), 1);

        let mut bytes = store::load_crls(&std::fs::read(&file).unwrap()).unwrap()[0].to_vec();
        let offset = bytes.windows(serial.len()).position(|window| window == serial).unwrap();
        bytes[offset] ^= 1;
        let encoded = STANDARD.encode(bytes);
        let pem = format!("-----BEGIN X509 CRL-----\n{encoded}\n-----END X509 CRL-----\n");
        std::fs::write(&file, pem).unwrap();
        assert!(CrlFile::read(dir.path()).is_ok());
        assert!(CrlFile::open(&authority).is_err());
    }

    #[test]
    fn only_a_complete_crl_is_decoded() {
        let bytes = sample_crl();
        let list = CrlFile::decode(&bytes).unwrap();
        let expected = BTreeMap::from([
            (CertificateSerial(vec![1]), 946_684_800_i64),
            (CertificateSerial(vec![2; 20]), 2_524_608_000),
        ]);
        assert_eq!(list.revoked_at_s, expected);
        assert_eq!(list.issuer_der, element(der::SEQUENCE, b"issuer"));

        for length in 0..bytes.len() {
            assert!(CrlFile::decode(&bytes[..length]).is_err(), "{length} bytes");
        }
    }

    /// Goal: a damaged CRL never makes the decoder panic.
    /// Method: decode seeded mutations of a valid CRL, and check that both outcomes occur.
    #[test]
    fn mutated_crls_do_not_cause_a_panic() {
        let original = sample_crl();
        let mut accepted_count = 0;
        for seed in 0..SEED_COUNT {
            let bytes = mutate(&original, seed);
            let is_accepted = std::panic::catch_unwind(|| CrlFile::decode(&bytes).is_ok())
                .unwrap_or_else(|_| panic!("the decoder panicked with seed {seed}"));
            accepted_count += u64::from(is_accepted);
        }
        assert!((1..SEED_COUNT).contains(&accepted_count), "{accepted_count} were accepted");
    }
}
