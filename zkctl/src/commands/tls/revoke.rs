//! Implements `tls revoke`, which adds certificates to the CA's revocation list.
//!
//! The list is replaced atomically, so a run revokes either all of the certificates or none.

use std::collections::BTreeSet;
use std::path::Path;

use serde_json::json;

use super::args::RevokeArgs;
use super::authority::{self, CertificateAuthority};
use super::crl::CrlFile;
use super::serials::{self, CertificateSerial};
use crate::base::failure::{Result, misuse};
use crate::base::host::invalid_file;
use crate::output::printer::print_notice;
use crate::session::context::CommandContext;

/// Revokes the certificates, and prints their serial numbers.
pub fn run(ctx: &mut CommandContext, args: &RevokeArgs) -> Result<()> {
    let authority = CertificateAuthority::open(&args.dir)?;
    let mut list = CrlFile::open(&authority)?;
    let mut rows = Vec::new();
    for target in &args.certificates {
        for serial in find_serials(&authority, target)? {
            rows.push(vec![json!(target), json!(serial.to_string())]);
            list.add(serial);
        }
    }
    let path = list.save(&authority)?;
    ctx.printer.rows(&["revoked", "serial"], rows)?;
    print_notice(&format!(
        "install {} on every server as ssl.crlFile and ssl.quorum.crlFile; a server then closes \
         the connections and ends the sessions that use a revoked certificate",
        path.display()
    ));
    Ok(())
}

/// Returns all serial numbers issued to the name `target`. If there are none, treats `target` as
/// the path of a certificate.
pub fn find_serials(
    authority: &CertificateAuthority,
    target: &str,
) -> Result<BTreeSet<CertificateSerial>> {
    let dir = authority.dir();
    let recorded = serials::issued_to(dir, target);
    let mut serial_numbers =
        BTreeSet::from_iter(recorded.map_err(|error| invalid_file(&serials::path(dir), error))?);
    let current = authority.file_of(target);
    if !target.contains('/') && current.exists() {
        serial_numbers.insert(serial_in_file(authority, &current)?);
    }
    serial_numbers.extend(serials_with_common_name(authority, target)?);
    if serial_numbers.is_empty() {
        if !Path::new(target).exists() {
            return misuse(format!(
                "tls revoke {target}: {} has no certificate with this name, and there is no such \
                 file",
                dir.display()
            ));
        }
        serial_numbers.insert(serial_in_file(authority, Path::new(target))?);
    }
    Ok(serial_numbers)
}

/// Finds the certificates with a given common name in the CA's directory, regardless of file name.
fn serials_with_common_name(
    authority: &CertificateAuthority,
    name: &str,
) -> Result<Vec<CertificateSerial>> {
    let dir = authority.dir();
    let subject = format!("CN={name}");
    let mut serial_numbers = Vec::new();
    for entry in std::fs::read_dir(dir).map_err(|error| invalid_file(dir, error))? {
        let path = entry.map_err(|error| invalid_file(dir, error))?.path();
        if path.is_file()
            && let Ok(certificate) = authority::read(&path)
            && certificate.subject == subject
            && authority.has_issued(&certificate)
        {
            serial_numbers.push(serial_in_file(authority, &path)?);
        }
    }
    Ok(serial_numbers)
}

fn serial_in_file(authority: &CertificateAuthority, path: &Path) -> Result<CertificateSerial> {
    let certificate = authority::read(path)?;
    if certificate.subject_der == authority.info().subject_der {
        return Err(invalid_file(path, "a CA cannot revoke itself; rotate the CA instead"));
    }
    if !authority.has_issued(&certificate) {
        let reason = "another CA issued this certificate; select that CA with --dir";
        return Err(invalid_file(path, reason));
    }
    Ok(CertificateSerial::of(&certificate))
}
