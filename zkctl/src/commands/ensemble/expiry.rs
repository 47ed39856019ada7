//! Finds the certificates that an ensemble uses, and warns before they expire.
//!
//! This needs no CA directory. The clients' certificates come from the members' record.

use std::path::Path;

use zk_secure::certificate::{self, CertificateInfo};
use zk_status::diagnosis::{CertificateFacts, EnsembleFacts, Renewal, diagnose};

use super::checks;
use super::issued_record::IssuedRecord;
use super::stores::{self, KEY_STORE};
use crate::base::failure::Result;
use crate::commands::tls::authority::{self, now_s};
use crate::commands::tls::crl::CrlFile;
use crate::ensemble::remote_config::RemoteConfig;
use crate::output::printer::print_notice;

/// Describes a certificate for a diagnosis. A job can replace it only if zkctl has created its CA.
pub fn facts_of(holder: &str, info: &CertificateInfo) -> CertificateFacts {
    let renewal = if !authority::is_zkctl_ca(&info.issuer) {
        Renewal::OtherCa
    } else if info.is_ca {
        Renewal::RotateCa
    } else {
        Renewal::Renew(info.subject.trim_start_matches("CN=").to_owned())
    };
    facts(holder, info.not_before, info.not_after, renewal)
}

fn facts(holder: &str, not_before_s: i64, not_after_s: i64, renewal: Renewal) -> CertificateFacts {
    CertificateFacts {
        holder: holder.to_owned(),
        not_before_s,
        not_after_s,
        expiry_date: certificate::format_date(not_after_s),
        renewal,
        own_file: None,
        rejection: None,
    }
}

/// Returns the certificates of the members, their CA and the clients, the first to expire first.
pub fn certificates_in_use(hosts: &[RemoteConfig]) -> Result<Vec<CertificateFacts>> {
    let mut in_use = Vec::new();
    let mut own = None;
    for conf in hosts {
        for path in stores::paths(conf, KEY_STORE) {
            // A relative path or a systemd credential is left to the server's own warnings.
            let installed = stores::read_certificates(&conf.remote, &path).unwrap_or_default();
            let Some(info) = installed.into_iter().next() else { continue };
            in_use.push(facts_of(&conf.remote.name, &info));
            own = Some((conf, info));
        }
    }
    let Some((conf, own)) = own else { return Ok(in_use) };

    let mut trusted = Vec::from_iter(stores::trust_stores(conf).into_iter().flatten());
    trusted.retain(|ca| ca.subject_der == own.issuer_der);
    if let Some(ca) = trusted.iter().max_by_key(|ca| ca.not_after) {
        in_use.push(facts_of("the CA", ca));
    }

    let mut record = IssuedRecord::new(&own.issuer);
    let mut revoked = CrlFile::empty(&own.issuer_der);
    for conf in hosts {
        record.add_host(conf)?;
        revoked = stores::with_revocations_of(conf, revoked)?;
    }
    for client in record.newest_of_clients().filter(|client| !revoked.has_serial(&client.serial)) {
        let renewal = Renewal::Renew(client.name.clone());
        in_use.push(facts(&client.name, client.not_before_s, client.not_after_s, renewal));
    }
    in_use.sort_by_key(|certificate| certificate.not_after_s);
    Ok(in_use)
}

/// Warns about the certificates that are due for renewal.
pub fn warn(hosts: &[RemoteConfig]) {
    match certificates_in_use(hosts) {
        Ok(certificates) => {
            let facts = EnsembleFacts { certificates, now_s: now_s(), ..Default::default() };
            for finding in diagnose(&facts) {
                print_notice(&format!("warning: {finding}"));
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
