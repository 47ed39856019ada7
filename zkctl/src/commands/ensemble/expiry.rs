//! Finds the certificates that an ensemble uses, and warns before they expire.
//!
//! This needs no CA directory. The clients' certificates come from the members' record.

use std::path::Path;

use zk_secure::certificate::{self, CertificateInfo};

use super::checks;
use super::issued_record::IssuedRecord;
use super::stores::{self, KEY_STORE, TRUST_STORE};
use crate::base::failure::Result;
use crate::commands::tls::authority::{self, now_s};
use crate::commands::tls::crl::CrlFile;
use crate::ensemble::remote_config::RemoteConfig;

/// A certificate is due for renewal when less than one of this many parts of its lifetime is left.
const LIFETIME_PARTS: i64 = 6;

/// A certificate on which a member or a client depends.
pub struct CertificateInUse {
    /// The host or client, or `the CA`.
    pub holder: String,
    not_before_s: i64,
    pub not_after_s: i64,
    remedy: String,
}

impl CertificateInUse {
    fn new(holder: &str, info: &CertificateInfo, job_arguments: &str) -> CertificateInUse {
        let remedy = remedy(info, job_arguments);
        let CertificateInfo { not_before, not_after, .. } = *info;
        CertificateInUse {
            holder: holder.to_owned(),
            not_before_s: not_before,
            not_after_s: not_after,
            remedy,
        }
    }

    pub fn is_due(&self) -> bool {
        (self.not_after_s - now_s()) * LIFETIME_PARTS < self.not_after_s - self.not_before_s
    }

    /// Names the date of expiry and the remedy.
    pub fn describe(&self) -> String {
        let verb = if self.not_after_s < now_s() { "expired" } else { "expires" };
        let date = certificate::format_date(self.not_after_s);
        format!("its certificate {verb} on {date}; {}", self.remedy)
    }
}

/// Describes how to replace a certificate. The job applies only to a CA that zkctl has created.
pub fn remedy(info: &CertificateInfo, job_arguments: &str) -> String {
    if authority::is_zkctl_ca(&info.issuer) {
        format!("run zkctl ensemble {job_arguments}")
    } else {
        "get a new one from your CA".to_owned()
    }
}

/// Returns the certificates of the members, their CA and the clients, the first to expire first.
pub fn certificates_in_use(hosts: &[RemoteConfig]) -> Result<Vec<CertificateInUse>> {
    let mut in_use = Vec::new();
    let mut own = None;
    for conf in hosts {
        for path in stores::paths(conf, KEY_STORE) {
            // A relative path or a systemd credential is left to the server's own warnings.
            let installed = stores::read_certificates(&conf.remote, &path).unwrap_or_default();
            let Some(info) = installed.into_iter().next() else { continue };
            let renew = format!("renew {}", info.subject.trim_start_matches("CN="));
            in_use.push(CertificateInUse::new(&conf.remote.name, &info, &renew));
            own = Some((conf, info));
        }
    }
    let Some((conf, own)) = own else { return Ok(in_use) };

    let mut trusted = Vec::new();
    for path in stores::paths(conf, TRUST_STORE) {
        trusted.extend(stores::read_certificates(&conf.remote, &path).unwrap_or_default());
    }
    trusted.retain(|ca| ca.subject_der == own.issuer_der);
    if let Some(ca) = trusted.iter().max_by_key(|ca| ca.not_after) {
        in_use.push(CertificateInUse::new("the CA", ca, "rotate-ca start"));
    }

    let mut record = IssuedRecord::new(&own.issuer);
    let mut revoked = CrlFile::empty(&own.issuer_der);
    for conf in hosts {
        record.add_host(conf)?;
        revoked = stores::with_revocations_of(conf, revoked)?;
    }
    for client in record.newest_of_clients().filter(|client| !revoked.has_serial(&client.serial)) {
        in_use.push(CertificateInUse {
            holder: client.name.clone(),
            not_before_s: client.not_before_s,
            not_after_s: client.not_after_s,
            remedy: format!("run zkctl ensemble renew {}", client.name),
        });
    }
    in_use.sort_by_key(|certificate| certificate.not_after_s);
    Ok(in_use)
}

/// Warns about each certificate that is due for renewal.
pub fn warn(hosts: &[RemoteConfig]) {
    match certificates_in_use(hosts) {
        Ok(in_use) => {
            for certificate in in_use.iter().filter(|certificate| certificate.is_due()) {
                checks::warn(&certificate.holder, &certificate.describe());
            }
        }
        Err(failure) => checks::warn("cannot check when the certificates expire", &failure.message),
    }
}

/// Returns a line that names the expiry date of the certificate in `file`, and the command that
/// renews it. The line is empty if a dry run has not created the file.
pub fn reminder(file: &Path, renew_command: &str) -> String {
    let Ok(info) = authority::read(file) else { return String::new() };
    let date = certificate::format_date(info.not_after);
    format!("Renew the certificates before {date} with: {renew_command}\n")
}
