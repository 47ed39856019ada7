//! Implements `ensemble renew` and `ensemble revoke`.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use super::args::{RenewEverywhereArgs, RevokeEverywhereArgs};
use super::checks;
use super::job::{EnsembleJob, refuse};
use super::members::{self, ManagedMember};
use super::stores::{self, CRL_FILE, InstalledCertificate};
use crate::base::failure::Result;
use crate::base::host;
use crate::commands::tls::authority::{self, CertificateAuthority, CertificateSubject};
use crate::commands::tls::crl::CrlFile;
use crate::commands::tls::revoke::{find_serials, may_be_host};
use crate::commands::tls::serials::CertificateSerial;

/// The setting that names the subject of the administrator's certificate.
pub const X509_SUPERUSER: &str = "X509AuthenticationProvider.superUser";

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
        for path in stores::paths(&member.conf, CRL_FILE) {
            stores::merge_revocations(member, &path, &mut list)?;
        }
    }
    Ok(list)
}

/// Returns the subjects in `dir` whose current certificates are not revoked.
pub fn unrevoked_subjects(
    dir: &Path,
    members: &[ManagedMember],
) -> Result<Vec<CertificateSubject>> {
    let revoked = with_installed_revocations(CrlFile::unverified(dir)?, members)?;
    let mut subjects = Vec::new();
    for (subject, _) in authority::issued(dir)? {
        if !revoked.contains(&authority::read(&dir.join(format!("{}.pem", subject.name)))?) {
            subjects.push(subject);
        }
    }
    Ok(subjects)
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
pub fn renew(job: &mut EnsembleJob<'_, '_>, args: &RenewEverywhereArgs) -> Result<()> {
    let dir = &args.issuer.dir;
    let authority = CertificateAuthority::open(dir)?;
    let members = members::reach_all(job)?;
    let is_selected = |name: &String| args.names.is_empty() || args.names.contains(name);
    let mut subjects = if args.names.is_empty() {
        unrevoked_subjects(dir, &members)?
    } else {
        authority::issued(dir)?.into_iter().map(|(subject, _)| subject).collect()
    };
    let mut installations = Vec::new();
    for member in &members {
        for installed in stores::certificates(member, &[authority.info()])? {
            let subject = installed.subject()?;
            if is_selected(&subject.name) {
                stores::check_separate(member)?;
                installations.push((member, installed));
            }
            if !subjects.iter().any(|known| known.name == subject.name) {
                subjects.push(subject);
            }
        }
    }
    subjects.retain(|subject| is_selected(&subject.name));
    let names: Vec<_> = subjects.iter().map(|subject| subject.name.clone()).collect();
    let dir = dir.display().to_string();
    if let Some(unknown) = args.names.iter().find(|name| !names.contains(name)) {
        return refuse(format!("{dir} has no certificate for {unknown}; check the name and --dir"));
    }

    job.step(&dir, &format!("renew {}", names.join(", ")), |_| {
        subjects
            .iter()
            .try_for_each(|subject| authority.issue(subject, args.issuer.days, true).map(drop))
    })?;
    for (member, installed) in installations {
        job.step(member.name(), "install the new certificate", |_| {
            install(member, &installed, &authority)
        })?;
    }
    checks::confirm_in_sync(job, &members)?;
    if subjects.iter().all(|subject| subject.is_server) {
        return job.finish("The certificates are renewed.");
    }
    job.finish(&format!("The certificates are renewed. Give each client its new file from {dir}."))
}

/// Revokes certificates, and installs the revocation list on every member.
pub fn revoke(job: &mut EnsembleJob<'_, '_>, args: &RevokeEverywhereArgs) -> Result<()> {
    check_no_rotation(&args.dir)?;
    let authority = CertificateAuthority::open(&args.dir)?;
    let mut serials = BTreeSet::new();
    for target in &args.certificates {
        serials.extend(find_serials(&authority, target)?);
    }
    if args.superseded {
        for (subject, _) in authority::issued(&args.dir)? {
            let current = authority::read(&authority.file_of(&subject.name))?;
            // A copy under another file name is not a current certificate.
            if current.subject == format!("CN={}", subject.name) {
                serials.remove(&CertificateSerial::of(&current));
            }
        }
    }
    if serials.is_empty() {
        return refuse("no certificate has been superseded; first run zkctl ensemble renew");
    }
    let members = members::reach_all(job)?;
    let mut list = with_installed_revocations(CrlFile::open(&authority)?, &members)?;
    for serial in serials {
        list.add(serial);
    }
    for member in &members {
        check_not_in_use(member, &authority, &list)?;
    }

    let mut file = PathBuf::new();
    job.step(&args.dir.display().to_string(), "update the revocation list", |_| {
        file = list.save(&authority)?;
        Ok(())
    })?;
    for member in &members {
        job.step(member.name(), "install the revocation list", |_| {
            stores::install_revocations(member, &mut list, &file)
        })?;
    }
    checks::confirm_in_sync(job, &members)?;
    if args.certificates.iter().any(|target| may_be_host(&authority, target)) {
        return job.finish(
            "The certificates are revoked. To close a revoked host's links to the members, run: \
             zkctl ensemble restart",
        );
    }
    job.finish(
        "The certificates are revoked. Servers close their connections, except that release 0.2.0 \
         and earlier need a restart.",
    )
}

/// Fails if `list` would lock out a member or its administrator.
fn check_not_in_use(
    member: &ManagedMember,
    authority: &CertificateAuthority,
    list: &CrlFile,
) -> Result<()> {
    let in_use = |holder: &str, name: &str| {
        refuse(format!(
            "{holder} uses a certificate that would be revoked; run zkctl ensemble renew {name}, \
             and then zkctl ensemble revoke {name} --superseded"
        ))
    };
    for installed in stores::certificates(member, &[authority.info()])? {
        if list.contains(&installed.info) {
            return in_use(member.name(), &installed.subject()?.name);
        }
    }
    if let Some(subject) = member.conf.document.value(X509_SUPERUSER)
        && let Some(name) = subject.strip_prefix("CN=")
        && authority::read(&authority.file_of(name)).is_ok_and(|current| list.contains(&current))
    {
        return in_use("the administrator", name);
    }
    Ok(())
}
