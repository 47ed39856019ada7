//! Implements `ensemble renew`, and provides what the jobs that issue certificates share.

use std::path::{Path, PathBuf};

use super::args::RenewEverywhereArgs;
use super::checks;
use super::issued_record::{IssuedCertificate, IssuedRecord};
use super::job::EnsembleJob;
use super::members::{self, ManagedMember};
use super::stores::{self, InstalledCertificate};
use crate::base::failure::{Result, refuse};
use crate::base::host;
use crate::commands::tls::authority::{self, CertificateAuthority, CertificateSubject, now_s};
use crate::commands::tls::crl::CrlFile;
use crate::output::printer::print_notice;

/// The setting that names the subject of the administrator's certificate.
pub const X509_SUPERUSER: &str = "X509AuthenticationProvider.superUser";
/// The copy of the old CA's certificate that a rotation leaves in the new CA's directory.
pub const PREVIOUS_CA: &str = "previous-ca.crt";

/// Returns the directory that holds the new CA during a rotation.
pub fn next_ca_dir(dir: &Path) -> PathBuf {
    dir.join("next")
}

/// Fails during a CA rotation, whose end would undo a change to the clients of the old CA.
pub fn check_no_rotation(dir: &Path) -> Result<()> {
    if next_ca_dir(dir).exists() {
        return refuse("the CA is being rotated; first run zkctl ensemble rotate-ca finish");
    }
    Ok(())
}

/// Adds the members' revocations to `list`, because the CA's directory may be an outdated copy.
pub fn with_installed_revocations(mut list: CrlFile, members: &[ManagedMember]) -> Result<CrlFile> {
    for member in members {
        list = stores::with_revocations_of(&member.conf, list)?;
    }
    Ok(list)
}

/// Returns the subjects in `dir` whose current certificates are not revoked.
pub fn unrevoked_subjects(dir: &Path, revoked: &CrlFile) -> Result<Vec<CertificateSubject>> {
    let mut subjects = Vec::new();
    for (subject, _) in authority::issued(dir)? {
        if !revoked.contains(&authority::read(&dir.join(format!("{}.pem", subject.name)))?) {
            subjects.push(subject);
        }
    }
    Ok(subjects)
}

/// Returns the clients whose newest recorded certificate is valid. Another copy of the CA's
/// directory may have issued it.
pub fn recorded_clients(record: &IssuedRecord, revoked: &CrlFile) -> Vec<CertificateSubject> {
    let valid = record
        .newest_of_clients()
        .filter(|client| client.not_after_s > now_s() && !revoked.has_serial(&client.serial));
    valid.map(IssuedCertificate::subject).collect()
}

/// Adds the subjects whose names are not in the list yet.
pub fn add_subjects(
    subjects: &mut Vec<CertificateSubject>,
    more: impl IntoIterator<Item = CertificateSubject>,
) {
    for subject in more {
        if !subjects.iter().any(|known| known.name == subject.name) {
            subjects.push(subject);
        }
    }
}

/// Replaces one of a member's certificates with the CA's current certificate for the same name.
pub fn install(
    member: &ManagedMember,
    installed: &InstalledCertificate,
    authority: &CertificateAuthority,
) -> Result<()> {
    let text = host::read(&authority.file_of(&installed.subject()?.name))?;
    member.remote().install(&installed.path, text.as_bytes())?;
    member.reload()
}

/// Reissues certificates, and installs those that belong to members.
pub fn renew(job: &mut EnsembleJob<'_>, args: &RenewEverywhereArgs) -> Result<()> {
    let dir = &args.issuer.dir;
    let authority = CertificateAuthority::open(dir)?;
    let available = members::reach_available(job)?;
    let members = &available.members;
    let mut record = IssuedRecord::merged(dir, members)?;
    let is_selected = |name: &String| args.names.is_empty() || args.names.contains(name);
    let mut subjects;
    let recorded;
    if args.names.is_empty() {
        let revoked = with_installed_revocations(CrlFile::unverified(dir)?, members)?;
        subjects = unrevoked_subjects(dir, &revoked)?;
        recorded = recorded_clients(&record, &revoked);
    } else {
        subjects = authority::issued(dir)?.into_iter().map(|(subject, _)| subject).collect();
        recorded = record.newest_of_clients().map(IssuedCertificate::subject).collect();
    }
    // Another copy of the directory may have issued a client's certificate.
    add_subjects(&mut subjects, recorded);
    let mut installations = Vec::new();
    for member in members {
        for installed in stores::certificates(member, &[authority.info()])? {
            let subject = installed.subject()?;
            record.add(&installed.info);
            if is_selected(&subject.name) {
                stores::check_separate(member)?;
                installations.push((member, installed));
            }
            add_subjects(&mut subjects, [subject]);
        }
    }
    subjects.retain(|subject| is_selected(&subject.name));
    let is_known = |name: &str| {
        subjects.iter().any(|subject| subject.name == name)
            || available.missed_hosts().any(|host| host == name)
    };
    if let Some(unknown) = args.names.iter().find(|name| !is_known(name)) {
        let dir = dir.display();
        return refuse(format!("{dir} has no certificate for {unknown}; check the name and --dir"));
    }
    for host in available.missed_hosts() {
        let is_installed = |name: &str| {
            installations.iter().any(|(_, own)| own.info.subject == format!("CN={name}"))
        };
        let own = subjects
            .iter()
            .position(|subject| subject.covers(host) && !is_installed(&subject.name));
        let name = own.map_or(host.to_owned(), |index| subjects.remove(index).name);
        if is_selected(&name) {
            job.leave(format!(
                "{host} keeps its old certificate until you run zkctl ensemble renew {name}"
            ));
        }
    }

    if !subjects.is_empty() {
        let names: Vec<_> = subjects.iter().map(|subject| subject.name.as_str()).collect();
        job.step(dir.display(), &format!("renew {}", names.join(", ")), |_| {
            subjects.iter().try_for_each(|subject| {
                let days = record.days(&authority, &subject.name, args.issuer.days);
                authority.issue(subject, days, true).map(drop)
            })
        })?;
        record.publish(job, dir, members)?;
    }
    for (member, installed) in installations {
        job.step(member.name(), "install the new certificate", |_| {
            install(member, &installed, &authority)
        })?;
    }
    checks::confirm_in_sync(job, members)?;
    // A question would stop unattended renewals, and let the certificates expire.
    if let Some(undo) = checks::describe_certificate_undo(members, dir) {
        print_notice(&format!("warning: {undo}"));
    }
    let dir = dir.display();
    if subjects.iter().all(|subject| subject.is_server) {
        return job.finish("The certificates are renewed.");
    }
    job.finish(&format!("The certificates are renewed. Give each client its new file from {dir}."))
}
