//! The record of issued certificates that the members keep for all copies of the CA's directory.
//!
//! The file `issued-certificates` is next to `zoo.cfg`, and the server never reads it. A job merges
//! the members' files with its own directory, and never removes an entry. Each line has the form
//!
//!     SERIAL NAME host|client NOT_BEFORE NOT_AFTER ISSUER
//!
//! with a hexadecimal serial number and Unix times. The times are 0 if only `issued.txt` knows the
//! certificate.

use std::collections::BTreeSet;
use std::fmt;
use std::path::Path;

use zk_secure::certificate::CertificateInfo;

use super::checks;
use super::job::EnsembleJob;
use super::members::ManagedMember;
use crate::base::failure::Result;
use crate::base::host::invalid_file;
use crate::commands::tls::authority::{self, CertificateAuthority, CertificateSubject};
use crate::commands::tls::serials::{self, CertificateSerial};
use crate::commands::tls::validate_name;
use crate::ensemble::remote_config::RemoteConfig;

pub const FILE_NAME: &str = "issued-certificates";

/// One line of the record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IssuedCertificate {
    pub serial: CertificateSerial,
    /// The common name, which is also a valid file name.
    pub name: String,
    pub is_host: bool,
    pub not_before_s: i64,
    pub not_after_s: i64,
    issuer: String,
}

/// The certificates of all CAs that the ensemble has used. Queries consider only one of these CAs.
#[derive(Clone)]
pub struct IssuedRecord {
    issuer: String,
    /// The entries in the order in which they were recorded, each with a different serial number.
    entries: Vec<IssuedCertificate>,
}

impl IssuedCertificate {
    /// Returns the subject with which a client's certificate can be issued again.
    pub fn subject(&self) -> CertificateSubject {
        CertificateSubject::client(self.name.clone())
    }

    fn parse(line: &str) -> Option<IssuedCertificate> {
        let mut fields = line.splitn(6, ' ');
        Some(IssuedCertificate {
            serial: CertificateSerial::from_hex(fields.next()?)?,
            name: validate_name(fields.next()?).ok()?,
            is_host: fields.next()? == "host",
            not_before_s: fields.next()?.parse::<u32>().ok()?.into(),
            not_after_s: fields.next()?.parse::<u32>().ok()?.into(),
            issuer: fields.next()?.to_owned(),
        })
    }
}

impl fmt::Display for IssuedCertificate {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let IssuedCertificate { serial, name, not_before_s, not_after_s, issuer, .. } = self;
        let kind = if self.is_host { "host" } else { "client" };
        write!(out, "{serial} {name} {kind} {not_before_s} {not_after_s} {issuer}")
    }
}

impl IssuedRecord {
    /// Returns an empty record for the CA with this subject.
    pub fn new(issuer: &str) -> IssuedRecord {
        IssuedRecord { issuer: issuer.to_owned(), entries: Vec::new() }
    }

    /// Merges the members' records with the CA's directory `dir`.
    pub fn merged(dir: &Path, members: &[ManagedMember]) -> Result<IssuedRecord> {
        let mut record = IssuedRecord::new(&authority::read(&dir.join("ca.pem"))?.subject);
        for member in members {
            record.add_host(&member.conf)?;
        }
        record.add_directory(dir)?;
        Ok(record)
    }

    /// Adds the entries in a host's file, and returns that file's contents.
    pub fn add_host(&mut self, conf: &RemoteConfig) -> Result<Vec<u8>> {
        let path = conf.sibling_path(FILE_NAME);
        let bytes = conf.remote.read_file(&path)?;
        let text = zk_config::text::decode_unchecked(&bytes).0;
        for (number, line) in (1..).zip(text.lines()) {
            match IssuedCertificate::parse(line.trim()) {
                Some(entry) => self.insert(entry),
                None if line.trim().is_empty() => {}
                // The other members have the same entry, and a revocation must not be held up.
                None => checks::warn(
                    &conf.remote.name,
                    &format!("skipping the damaged line {number} of {path}"),
                ),
            }
        }
        Ok(bytes)
    }

    /// Adds the certificates that a copy of the CA's directory has issued.
    pub fn add_directory(&mut self, dir: &Path) -> Result<()> {
        let history =
            serials::all(dir).map_err(|error| invalid_file(&serials::path(dir), error))?;
        for (serial, name) in history.into_iter().filter(|(_, name)| validate_name(name).is_ok()) {
            let issuer = self.issuer.clone();
            self.insert(IssuedCertificate {
                serial,
                name,
                is_host: false,
                not_before_s: 0,
                not_after_s: 0,
                issuer,
            });
        }
        for entry in std::fs::read_dir(dir).map_err(|error| invalid_file(dir, error))? {
            let path = entry.map_err(|error| invalid_file(dir, error))?.path();
            if path.extension().is_some_and(|extension| extension == "pem")
                && let Ok(info) = authority::read(&path)
            {
                self.add(&info);
            }
        }
        Ok(())
    }

    /// Adds a certificate, if this record's CA has issued it to a host or a client.
    pub fn add(&mut self, info: &CertificateInfo) {
        if info.issuer == self.issuer
            && !info.is_ca
            && let Some(Ok(name)) = info.subject.strip_prefix("CN=").map(validate_name)
        {
            self.insert(IssuedCertificate {
                serial: CertificateSerial::of(info),
                name,
                is_host: authority::is_for_host(info),
                not_before_s: info.not_before,
                not_after_s: info.not_after,
                issuer: info.issuer.clone(),
            });
        }
    }

    fn insert(&mut self, entry: IssuedCertificate) {
        match self.entries.iter_mut().find(|known| known.serial == entry.serial) {
            Some(known) if known.not_after_s == 0 && entry.not_after_s != 0 => *known = entry,
            Some(_) => {}
            None => self.entries.push(entry),
        }
    }

    /// Returns the certificates of this record's CA.
    pub fn certificates(&self) -> impl Iterator<Item = &IssuedCertificate> {
        self.entries.iter().filter(|entry| entry.issuer == self.issuer)
    }

    /// Returns whether any certificate is recorded for the CA with this subject.
    pub fn has_issuer(&self, issuer: &str) -> bool {
        self.entries.iter().any(|entry| entry.issuer == issuer)
    }

    /// Returns the subject of the CA that issued a serial number, as a server reports it.
    pub fn issuer_of(&self, reported: &str) -> Option<&str> {
        let entry = self.entries.iter().find(|entry| entry.serial.is_reported_as(reported))?;
        Some(&entry.issuer)
    }

    /// Returns the certificate that was issued to `name` last.
    pub fn newest(&self, name: &str) -> Option<&IssuedCertificate> {
        // Of the certificates from the same second, this selects the one that was recorded last.
        self.certificates()
            .filter(|entry| entry.name == name)
            .max_by_key(|entry| entry.not_before_s)
    }

    /// Returns the newest certificate of each client, if its lifetime is known.
    pub fn newest_of_clients(&self) -> impl Iterator<Item = &IssuedCertificate> {
        let names: BTreeSet<_> = self.certificates().map(|entry| &entry.name).collect();
        let newest = names.into_iter().filter_map(|name| self.newest(name));
        newest.filter(|entry| !entry.is_host && entry.not_after_s != 0)
    }

    /// Returns the lifetime for a new certificate: `days`, or else the default for a renewal.
    pub fn days(&self, authority: &CertificateAuthority, name: &str, days: Option<u32>) -> u32 {
        let previous_s =
            self.newest(name).map_or(0, |entry| entry.not_after_s - entry.not_before_s);
        days.unwrap_or_else(|| authority.renewal_days(previous_s))
    }

    /// Adds this record's entries to a host's file.
    pub fn install(&self, conf: &RemoteConfig) -> Result<()> {
        let mut merged = self.clone();
        let previous = merged.add_host(conf)?;
        let text: String = merged.entries.iter().map(|entry| format!("{entry}\n")).collect();
        if text.as_bytes() == previous {
            return Ok(());
        }
        conf.remote.install(&conf.sibling_path(FILE_NAME), text.as_bytes())
    }

    /// Records on the members the certificates that the job has just issued in `dir`.
    pub fn publish(
        &mut self,
        job: &mut EnsembleJob<'_>,
        dir: &Path,
        members: &[ManagedMember],
    ) -> Result<()> {
        self.add_directory(dir)?;
        for member in members {
            job.step(member.name(), "record the serial numbers", |_| self.install(&member.conf))?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_newest_certificate_is_found_by_its_time_and_then_by_its_position() {
        let lines = [
            "01 billing client 200 900 CN=one CA",
            "02 billing client 200 900 CN=one CA",
            "03 billing client 100 950 CN=one CA",
            "04 billing client 0 0 CN=one CA",
            "05 billing client 300 900 CN=other CA",
            "02 billing client 0 0 CN=one CA",
        ];
        let mut record = IssuedRecord::new("CN=one CA");
        for line in lines {
            record.insert(IssuedCertificate::parse(line).unwrap());
        }
        assert_eq!(record.newest("billing").unwrap().to_string(), lines[1]);
        assert_eq!(record.certificates().count(), 4);
        for line in ["0x billing client 1 2 CN=a", "01 ../up client 1 2 CN=a", "01 billing"] {
            assert_eq!(IssuedCertificate::parse(line), None, "{line}");
        }
    }
}
