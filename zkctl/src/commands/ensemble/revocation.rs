//! Implements `ensemble revoke`, which takes effect on every member that it can reach.

use std::collections::BTreeSet;
use std::path::PathBuf;

use serde_json::Value;
use zk_secure::certificate::CertificateInfo;

use super::affected_clients::{AffectedClients, SessionFate, sessions_after_closing};
use super::args::RevokeEverywhereArgs;
use super::certificates::{X509_SUPERUSER, check_no_rotation, with_installed_revocations};
use super::issued_record::IssuedRecord;
use super::job::EnsembleJob;
use super::members::{self, AvailableMembers, ManagedMember};
use super::stores::{self, CRL_FILE};
use super::{checks, newer_ca};
use crate::base::failure::{CommandFailure, Result, exit, refuse};
use crate::commands::tls::authority::{self, CertificateAuthority};
use crate::commands::tls::crl::CrlFile;
use crate::commands::tls::revoke::find_serials;
use crate::commands::tls::serials::{CertificateSerial, issued_to};
use crate::output::printer::cell;

/// Revokes certificates, and installs the revocation list on every member.
pub fn revoke(job: &mut EnsembleJob<'_>, args: &RevokeEverywhereArgs) -> Result<()> {
    check_no_rotation(&args.dir)?;
    let authority = CertificateAuthority::open(&args.dir)?;
    let available = members::reach_available(job)?;
    let revocation =
        Revocation::prepare(&authority, &available, &args.certificates, args.superseded)?;
    for host in available.missed_hosts() {
        if revocation.names.contains(host) {
            job.confirm(&format!(
                "{host} is a member, and may be unable to rejoin with its certificate"
            ))?;
        }
    }
    revocation.confirm_own_certificate(job)?;
    stores::confirm_crl_settings(job, &available.members)?;
    revocation.run(job)?;
    checks::confirm_in_sync(job, &available.members)?;
    job.finish("The certificates are revoked.")
}

/// A reason why a client that uses a revoked name is still connected.
enum RemainingConnection {
    /// The client should have lost its access. The text describes the work that is left.
    Unfinished(String),
    /// The client probably does not use a certificate that the job revokes.
    Doubtful(String),
}

/// A revocation that has passed its checks.
pub struct Revocation<'a> {
    authority: &'a CertificateAuthority,
    available: &'a AvailableMembers,
    /// The reachable members whose files do not allow the job to install the list.
    skipped: Vec<(&'a ManagedMember, CommandFailure)>,
    record: IssuedRecord,
    /// All revoked certificates, including the new ones.
    list: CrlFile,
    /// The holders of the certificates that this job revokes.
    names: BTreeSet<String>,
    /// The holders that must be left without any valid certificate.
    banned_names: BTreeSet<String>,
}

impl<'a> Revocation<'a> {
    /// Finds the certificates of `targets`, which are names or files. Fails if revoking them would
    /// lock out a member or the administrator.
    pub fn prepare(
        authority: &'a CertificateAuthority,
        available: &'a AvailableMembers,
        targets: &[String],
        only_superseded: bool,
    ) -> Result<Revocation<'a>> {
        let members = &available.members;
        let mut record = IssuedRecord::merged(authority.dir(), members)?;
        let mut list = CrlFile::open(authority)?;
        let mut installed = Vec::new();
        let mut skipped: Vec<(&ManagedMember, CommandFailure)> = Vec::new();
        for member in members {
            let (certificates, mut fault) = match stores::certificates(member, &[authority.info()])
            {
                // The member has no certificate that this CA could revoke.
                Err(failure) if failure.exit_code == exit::CHECK_FAILED => {
                    (Vec::new(), Some(failure))
                }
                certificates => (certificates?, None),
            };
            for certificate in certificates {
                record.add(&certificate.info);
                installed.push((member, certificate));
            }
            for path in stores::paths(&member.conf, CRL_FILE) {
                fault =
                    fault.or(stores::merge_revocations(member.remote(), &path, &mut list).err());
            }
            skipped.extend(fault.map(|failure| (member, failure)));
        }
        if !skipped.is_empty() && skipped.len() == members.len() {
            return Err(skipped.remove(0).1);
        }
        let mut serials = BTreeSet::new();
        for target in targets {
            let recorded = record.certificates().filter(|entry| entry.name == *target);
            serials.extend(recorded.map(|entry| entry.serial.clone()));
            match find_serials(authority, target) {
                // Only another copy of the directory knows this name.
                Err(failure)
                    if failure.exit_code == exit::USAGE && record.newest(target).is_some() => {}
                found => serials.extend(found?),
            }
        }
        let holders = record.certificates().filter(|entry| serials.contains(&entry.serial));
        let names: BTreeSet<_> = holders.map(|entry| entry.name.clone()).collect();
        if only_superseded {
            for name in &names {
                serials.remove(&newest_in_this_copy(authority, &record, name)?);
            }
        }
        if serials.is_empty() {
            return refuse("no certificate has been superseded; first run zkctl ensemble renew");
        }
        for serial in serials {
            list.add(serial);
        }

        for (member, certificate) in installed {
            if list.contains(&certificate.info) {
                return refuse_in_use(member.name(), &certificate.subject()?.name);
            }
            if let Some(name) = administrator(member).filter(|name| names.contains(*name)) {
                check_administrator(authority, &record, &list, name)?;
            }
        }
        let banned = targets.iter().filter(|target| !only_superseded && names.contains(*target));
        let banned_names = banned.cloned().collect();
        Ok(Revocation { authority, available, skipped, record, list, names, banned_names })
    }

    /// Asks before the job's own context loses its last valid certificate.
    fn confirm_own_certificate(&self, job: &EnsembleJob<'_>) -> Result<()> {
        let Some(path) = &job.ctx.certificate else { return Ok(()) };
        // The file may be a key store with a password, which this CA did not write.
        let Ok(own) = authority::read(path) else { return Ok(()) };
        if !self.authority.has_issued(&own)
            || !self.list.contains(&own)
            || CrlFile::open(self.authority)?.contains(&own)
        {
            return Ok(());
        }
        let name = own.subject.trim_start_matches("CN=");
        let consequence = format!("your own commands use {}, which", path.display());
        if self.record.newest(name).is_some_and(|newest| !self.list.has_serial(&newest.serial)) {
            checks::warn(name, &format!("{consequence} is superseded; switch to the newest file"));
            return Ok(());
        }
        job.confirm(&format!(
            "{consequence} would be revoked; to keep your access, first issue another \
             certificate with zkctl tls client, and select it with zkctl context set --cert"
        ))
    }

    /// Installs the list on each reachable member, and records the work that is left.
    pub fn run(mut self, job: &mut EnsembleJob<'_>) -> Result<()> {
        let file = save_list(job, self.authority, &self.list)?;
        let members = &self.available.members;
        let clients = AffectedClients::announce(job, members, SessionFate::Ended, |session| {
            let certificate = &session["certificate"];
            self.is_revoked(certificate).then(|| cell(&certificate["subject"]))
        })?;
        let consequence = "admits the revoked certificates until you repeat this job";
        let mut updated = Vec::new();
        for member in members {
            let skipped =
                self.skipped.iter().find(|(other, _)| other.listed.id == member.listed.id);
            if let Some((_, failure)) = skipped {
                job.leave(format!("{} {consequence} ({failure})", member.name()));
                continue;
            }
            job.step_or_leave(member.name(), "install the revocation list", consequence, |_| {
                stores::install_revocations(member, &mut self.list, &file)?;
                updated.push(member);
                self.record.install(&member.conf)
            })?;
        }
        for host in self.available.missed_hosts() {
            job.leave(format!("{host} {consequence}"));
        }
        self.report_newer_ca(job);
        clients.confirm_gone(job);
        for member in updated.into_iter().filter(|member| member.listed.is_serving) {
            match self.remaining_client(job, member) {
                Ok(None) => {}
                Ok(Some(work)) => job.leave(work),
                Err(failure) => {
                    job.leave(format!("the connections could not be checked ({failure})"))
                }
            }
        }
        Ok(())
    }

    /// Reports that another copy of the directory may have begun to replace the CA. Every client
    /// then has a second certificate, which this CA cannot revoke.
    fn report_newer_ca(&self, job: &mut EnsembleJob<'_>) {
        let own = self.authority.info();
        for member in &self.available.members {
            let newer = newer_ca::trusted_by(member, own).into_iter();
            let is_rotation = |ca: &CertificateInfo| self.record.has_issuer(&ca.subject);
            let Some(ca) = newer.max_by_key(is_rotation) else { continue };

            let problem = format!(
                "trusts a newer CA ({}), whose certificates {} cannot revoke",
                ca.subject,
                self.authority.dir().display()
            );
            let remedy =
                "repeat this job in the copy that rotated the CA once the rotation is finished";
            if is_rotation(&ca) {
                job.leave(format!("{} {problem}, so {remedy}", member.name()));
            } else {
                // The CA is unrelated, or an earlier release began a rotation without recording it.
                checks::warn(member.name(), &format!("{problem}; if it replaces yours, {remedy}"));
            }
            return;
        }
    }

    /// Describes a client that is still connected although it should have lost its access.
    fn remaining_client(
        &self,
        job: &EnsembleJob<'_>,
        member: &ManagedMember,
    ) -> Result<Option<String>> {
        let is_revoked = |session: &Value| self.is_revoked(&session["certificate"]);
        let sessions = sessions_after_closing(job, member, is_revoked)?;
        let mut warnings = BTreeSet::new();
        for session in sessions {
            let certificate = &session["certificate"];
            let subject = certificate["subject"].as_str().unwrap_or("a client");
            let connected = format!("{subject} is still connected to {}", member.name());
            if self.is_revoked(certificate) {
                return Ok(Some(format!("{connected}, so run zkctl ensemble restart")));
            }
            if let Some(serial) = certificate["serial"].as_str()
                && let Some(name) = subject.strip_prefix("CN=")
                && self.names.contains(name)
            {
                match self.explain_connection(member, name, serial) {
                    Some(RemainingConnection::Unfinished(work)) => {
                        return Ok(Some(format!("{connected} {work}")));
                    }
                    Some(RemainingConnection::Doubtful(doubt)) => {
                        warnings.insert(format!("{subject} is still connected {doubt}"));
                    }
                    None => {}
                }
            }
        }
        for warning in warnings {
            checks::warn(member.name(), &warning);
        }
        Ok(None)
    }

    /// Explains a connection of `name` whose certificate is not in the list. Returns `None` if the
    /// job was not asked to close it.
    ///
    /// Release 0.4.0 does not report a certificate's issuer, so this infers it from the record and
    /// from the CAs that the member trusts. Only that release keeps a replaced CA's connections.
    fn explain_connection(
        &self,
        member: &ManagedMember,
        name: &str,
        serial: &str,
    ) -> Option<RemainingConnection> {
        use RemainingConnection::{Doubtful, Unfinished};

        let own_ca = self.authority.info().subject.as_str();
        let issuer = self.record.issuer_of(serial);
        if issuer == Some(own_ca) {
            return None;
        }
        let is_banned = self.banned_names.contains(name);
        let trusted = stores::client_ca_subjects(member);
        if let Some(issuer) = issuer {
            if !trusted.iter().any(|ca| ca == issuer) {
                return Some(Unfinished(format!(
                    "with a certificate from a replaced CA ({issuer}), so run zkctl ensemble \
                     restart"
                )));
            }
            return is_banned.then(|| {
                Unfinished(format!(
                    "with a certificate from another CA ({issuer}), so repeat this job with that \
                     CA's directory"
                ))
            });
        }

        let unrecorded = format!("with the unrecorded serial number {serial}");
        let unrelated_ca = trusted.iter().find(|ca| *ca != own_ca && !self.record.has_issuer(ca));
        let remedy = "repeat this job with that certificate's file or in the copy of the \
                      directory that issued it";
        is_banned.then(|| match unrelated_ca {
            Some(ca) => Doubtful(format!(
                "{unrecorded}, presumably from another trusted CA ({ca}), and keeps its access; if \
                 zkctl issued that certificate, {remedy}"
            )),
            None => Unfinished(format!("{unrecorded}, so {remedy}, or rotate the CA")),
        })
    }

    /// Returns whether the list has a certificate from the output of `zkctl sessions`.
    fn is_revoked(&self, certificate: &Value) -> bool {
        let Some(reported) = certificate["serial"].as_str() else { return false };
        self.list.serials().any(|serial| serial.is_reported_as(reported))
    }
}

/// Returns the common name of the administrator's certificate.
pub fn administrator(member: &ManagedMember) -> Option<&str> {
    member.conf.document.value(X509_SUPERUSER)?.strip_prefix("CN=")
}

/// Fails if `list` has the administrator's newest certificate, or the one in the CA's directory.
fn check_administrator(
    authority: &CertificateAuthority,
    record: &IssuedRecord,
    list: &CrlFile,
    name: &str,
) -> Result<()> {
    if authority::read(&authority.file_of(name)).is_ok_and(|own| list.contains(&own)) {
        newest_in_this_copy(authority, record, name)?;
        return refuse_in_use("the administrator", name);
    }
    // The record may lack the time of a certificate kept elsewhere, but `issued.txt` is in order.
    let history = issued_to(authority.dir(), name)?;
    let newest = match record.newest(name).map(|newest| &newest.serial) {
        Some(serial) if history.contains(serial) => history.last(),
        serial => serial,
    };
    if newest.is_none_or(|serial| list.has_serial(serial)) {
        return refuse_in_use("the administrator", name);
    }
    Ok(())
}

/// Returns the serial number of the newest certificate of `name`. Fails if the CA's directory has
/// another certificate, which its users would go on distributing.
fn newest_in_this_copy(
    authority: &CertificateAuthority,
    record: &IssuedRecord,
    name: &str,
) -> Result<CertificateSerial> {
    let own = authority::read(&authority.file_of(name)).map(|info| CertificateSerial::of(&info));
    match (own, record.newest(name)) {
        (Ok(own), Some(newest)) if own == newest.serial => Ok(own),
        _ => refuse(format!(
            "{} lacks the newest certificate of {name}; get {name}.pem from the copy of the \
             directory that issued it, or run zkctl ensemble renew {name}",
            authority.dir().display()
        )),
    }
}

fn refuse_in_use<T>(holder: &str, name: &str) -> Result<T> {
    refuse(format!(
        "{holder} uses a certificate that would be revoked; run zkctl ensemble renew {name}, and \
         then zkctl ensemble revoke {name} --superseded"
    ))
}

/// Signs a list, and returns the path of its file. The path is empty in a dry run.
fn save_list(
    job: &mut EnsembleJob<'_>,
    authority: &CertificateAuthority,
    list: &CrlFile,
) -> Result<PathBuf> {
    let mut file = PathBuf::new();
    job.step(authority.dir().display(), "update the revocation list", |_| {
        file = list.save(authority)?;
        Ok(())
    })?;
    Ok(file)
}

/// Returns the revoked serial numbers that a member's own files lack.
pub fn missing_on(
    member: &ManagedMember,
    list: &CrlFile,
    issuer_der: &[u8],
) -> Result<Vec<CertificateSerial>> {
    let own = stores::with_revocations_of(&member.conf, CrlFile::empty(issuer_der))?;
    Ok(list.serials().filter(|serial| !own.has_serial(serial)).cloned().collect())
}

/// Gives every member the revocations that it has missed.
pub fn merge_lists(
    job: &mut EnsembleJob<'_>,
    authority: &CertificateAuthority,
    members: &[ManagedMember],
) -> Result<()> {
    let mut list = with_installed_revocations(CrlFile::open(authority)?, members)?;
    let mut outdated = Vec::new();
    for member in members {
        if !missing_on(member, &list, &authority.info().subject_der)?.is_empty() {
            outdated.push(member);
        }
    }
    if outdated.is_empty() {
        return Ok(());
    }
    let file = save_list(job, authority, &list)?;
    for member in outdated {
        job.step(member.name(), "install the revocation list", |_| {
            stores::install_revocations(member, &mut list, &file)
        })?;
    }
    Ok(())
}
