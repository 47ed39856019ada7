//! The record of the certificates that a CA has issued, in the file `issued.txt`.
//!
//! A certificate stays valid after its file has been replaced or deleted, so revoking a name needs
//! every serial number that was issued to it. Each line has the form `SERIAL NAME`, with the serial
//! number in hexadecimal. Directories created by version 0.1.0 have no such file.

use std::fmt;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use zk_secure::certificate::CertificateInfo;

use crate::base::durable_file::{FileAccess, IfExists, write_file};

/// A certificate's serial number, as the content of its DER integer.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct CertificateSerial(pub Vec<u8>);

impl CertificateSerial {
    pub fn of(certificate: &CertificateInfo) -> CertificateSerial {
        CertificateSerial::from_hex(&certificate.serial)
            .expect("the certificate parser formats serial numbers in hexadecimal")
    }

    pub fn from_hex(text: &str) -> Option<CertificateSerial> {
        base16ct::mixed::decode_vec(text).ok().map(CertificateSerial)
    }

    /// Returns whether a server reports this serial number as `text`, which has no leading zeros.
    pub fn is_reported_as(&self, text: &str) -> bool {
        self.to_string().trim_start_matches('0') == text
    }
}

impl fmt::Display for CertificateSerial {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(&base16ct::lower::encode_string(&self.0))
    }
}

/// Returns the path of the record in a CA's directory.
pub fn path(dir: &Path) -> PathBuf {
    dir.join("issued.txt")
}

/// Adds a certificate to the record, unless it is already there.
pub fn record(dir: &Path, name: &str, certificate: &CertificateInfo) -> io::Result<()> {
    let text = read(dir)?;
    let entry = format!("{} {name}", certificate.serial);
    let mut lines: Vec<&str> = text.lines().collect();
    if lines.contains(&entry.as_str()) {
        return Ok(());
    }
    lines.push(&entry);
    let updated = lines.join("\n") + "\n";
    write_file(&path(dir), updated.as_bytes(), FileAccess::Mode(0o644), IfExists::Replace)
}

/// Returns the serial numbers that were issued to `name`. Fails if any line is damaged.
pub fn issued_to(dir: &Path, name: &str) -> io::Result<Vec<CertificateSerial>> {
    let mut serials = Vec::new();
    for (index, line) in read(dir)?.lines().enumerate() {
        let damaged = || {
            io::Error::other(format!(
                "line {} does not have the form SERIAL NAME; correct or delete it",
                index + 1
            ))
        };
        let (serial, holder) = parse_line(line).ok_or_else(damaged)?;
        if holder == name {
            serials.push(serial);
        }
    }
    Ok(serials)
}

/// Returns the serial number and name on each intact line, oldest first.
pub fn all(dir: &Path) -> io::Result<Vec<(CertificateSerial, String)>> {
    let text = read(dir)?;
    let entries = text.lines().filter_map(parse_line);
    Ok(entries.map(|(serial, name)| (serial, name.to_owned())).collect())
}

fn parse_line(line: &str) -> Option<(CertificateSerial, &str)> {
    let (serial, name) = line.trim().split_once(' ')?;
    Some((CertificateSerial::from_hex(serial)?, name))
}

fn read(dir: &Path) -> io::Result<String> {
    match std::fs::read_to_string(path(dir)) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(String::new()),
        result => result,
    }
}
