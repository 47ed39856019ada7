//! Generates passwords, and keeps the names of hosts and clients apart.

use std::path::Path;

use zk_secure::process::random_u64;

use crate::base::failure::{Result, refuse};
use crate::commands::tls::authority::{self, CertificateSubject, KEY_MODE};
use crate::commands::tls::{names_and_addresses, validate_name};
use crate::session::secure;

/// The administrator's user name, and the common name of the administrator's certificate.
pub const ADMINISTRATOR: &str = "admin";

/// Returns the password in a file, which is first created with 128 random bits if it is missing.
pub fn stored_password(path: &Path) -> Result<String> {
    if !path.exists() {
        let line = format!("{:016x}{:016x}\n", random_u64(), random_u64());
        authority::write(path, &line, KEY_MODE, false)?;
    }
    secure::password(Some(path))
}

/// Returns the subject for a host's certificate from the CA in `dir`.
pub fn host_subject(dir: &Path, host: &str) -> Result<CertificateSubject> {
    let name = validate_name(host)?;
    check_name(dir, CertificateSubject { name, hosts: names_and_addresses(host), is_server: true })
}

/// Returns the subject for a client's certificate from the CA in `dir`.
pub fn client_subject(dir: &Path, name: &str) -> Result<CertificateSubject> {
    check_name(dir, CertificateSubject::client(validate_name(name)?))
}

/// Fails if a client and a host would share a name, because the client could then act as a member.
fn check_name(dir: &Path, subject: CertificateSubject) -> Result<CertificateSubject> {
    if !dir.join("ca.pem").exists() {
        return Ok(subject);
    }
    for (other, _) in authority::issued(dir)? {
        let mut names = other.hosts.iter().chain([&other.name]);
        if other.is_server != subject.is_server
            && names.any(|name| name.eq_ignore_ascii_case(&subject.name))
        {
            let holder = if other.is_server { "host" } else { "client" };
            return refuse(format!(
                "{} is the name of a {holder}; choose another name",
                subject.name
            ));
        }
    }
    Ok(subject)
}
