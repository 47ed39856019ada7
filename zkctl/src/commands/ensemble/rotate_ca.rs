//! Implements `ensemble rotate-ca`, which replaces the CA without needing its key.
//!
//! The new CA stays in the subdirectory `next` until all members have switched to it. Every member
//! trusts the new CA before any presents a new certificate, and every member presents one before
//! any stops trusting the old CA.

use std::fs;
use std::path::Path;

use zk_secure::certificate;

use super::affected_clients::{AffectedClients, SessionFate};
use super::args::{IssuerArgs, RotateCaArgs, RotationPhase};
use super::certificates::{
    self, PREVIOUS_CA, next_ca_dir, unrevoked_subjects, with_installed_revocations,
};
use super::checks;
use super::issued_record::IssuedRecord;
use super::job::EnsembleJob;
use super::members::{self, ManagedMember};
use super::revocation::administrator;
use super::session_passwords;
use super::stores::{self, KEY_STORE, TRUST_STORE, decode_certificates, encode_pem};
use crate::base::durable_file::create_dirs;
use crate::base::failure::{Result, refuse};
use crate::base::host;
use crate::base::host::invalid_file;
use crate::commands::tls::authority::{self, CertificateAuthority, CertificateSubject};
use crate::commands::tls::crl::CrlFile;
use crate::commands::tls::validate_name;
use crate::output::printer::cell;

/// A trust store on a member's host.
struct InstalledTrustStore<'a> {
    member: &'a ManagedMember,
    path: String,
    certificates: Vec<Vec<u8>>,
}

impl<'a> InstalledTrustStore<'a> {
    /// Reads the trust stores that contain `ca`.
    fn trusting(members: &'a [ManagedMember], ca: &Vec<u8>) -> Result<Vec<Self>> {
        let mut trust_stores = Vec::new();
        for member in members {
            for path in stores::paths(&member.conf, TRUST_STORE) {
                let bytes = member.remote().read_file(&path)?;
                let certificates = decode_certificates(&bytes);
                if certificates.is_empty() || str::from_utf8(&bytes).is_err() {
                    return refuse(format!(
                        "{}: {path} is not a PEM trust store; convert it first",
                        member.name()
                    ));
                }
                if certificates.contains(ca) {
                    trust_stores.push(InstalledTrustStore { member, path, certificates });
                }
            }
        }
        Ok(trust_stores)
    }

    fn save(&self) -> Result<()> {
        let text = encode_pem("CERTIFICATE", &self.certificates);
        self.member.remote().install(&self.path, text.as_bytes())
    }
}

/// Runs one phase of the rotation.
pub fn rotate(job: &mut EnsembleJob<'_>, args: &RotateCaArgs) -> Result<()> {
    let members = members::reach_all(job)?;
    members.iter().try_for_each(stores::check_separate)?;
    if let Some(undo) = checks::describe_certificate_undo(&members, &args.issuer.dir) {
        job.confirm(&undo)?;
    }
    match args.phase {
        RotationPhase::Start => start(job, &args.issuer, &members),
        RotationPhase::Finish => {
            stores::confirm_crl_settings(job, &members)?;
            finish(job, &args.issuer, &members)
        }
    }
}

fn start(job: &mut EnsembleJob<'_>, issuer: &IssuerArgs, members: &[ManagedMember]) -> Result<()> {
    let bundle = issuer.dir.join("ca.pem");
    let next_dir = next_ca_dir(&issuer.dir);
    if !bundle.exists() {
        fetch_lost_ca(job, &issuer.dir, &members[0])?;
        if job.args.dry_run {
            return job.finish("");
        }
    }
    let old_info = authority::read(&bundle)?;
    let mut record = IssuedRecord::merged(&issuer.dir, members)?;
    let revoked = with_installed_revocations(CrlFile::unverified(&issuer.dir)?, members)?;
    let mut subjects = unrevoked_subjects(&issuer.dir, &revoked)?;
    let mut elsewhere = clients_of_other_copies(&record, &revoked, members);
    for member in members {
        for installed in stores::certificates(member, &[&old_info])? {
            record.add(&installed.info);
            elsewhere.push(installed.subject()?);
        }
    }
    certificates::add_subjects(&mut subjects, elsewhere);
    let old_ca = first_certificate(&bundle)?;
    let trust_stores = InstalledTrustStore::trusting(members, &old_ca)?;

    let mut new_ca = Vec::new();
    job.step(next_dir.display(), "create the new CA and certificates", |_| {
        let next = CertificateAuthority::open_or_create(&next_dir)?;
        new_ca = first_certificate(&next.path())?;
        if new_ca == old_ca {
            return refuse("a rotation is unfinished; run zkctl ensemble rotate-ca finish");
        }
        for subject in &subjects {
            next.issue_unless_valid(subject, record.days(&next, &subject.name, issuer.days))?;
        }
        let both = [old_ca, new_ca.clone()];
        host::write(&next_dir.join(PREVIOUS_CA), &encode_pem("CERTIFICATE", &both[..1]))?;
        host::write(&bundle, &encode_pem("CERTIFICATE", &both))
    })?;
    for mut trust_store in trust_stores {
        job.step(trust_store.member.name(), "trust both CAs", |_| {
            // The record lets other copies of the directory tell a rotation from an unrelated CA.
            // It keeps the old certificates, so that a revocation recognizes their connections.
            record.install(&trust_store.member.conf)?;
            IssuedRecord::merged(&next_dir, &[])?.install(&trust_store.member.conf)?;
            if !trust_store.certificates.contains(&new_ca) {
                trust_store.certificates.push(new_ca.clone());
            }
            trust_store.save()?;
            trust_store.member.reload()
        })?;
    }
    checks::confirm_in_sync(job, members)?;
    job.finish(&format!(
        "Give each client {} and its certificate from {}. Then run: zkctl ensemble \
         rotate-ca finish",
        bundle.display(),
        next_dir.display()
    ))
}

/// Begins a new directory with the certificate of the CA that a member's certificate comes from.
fn fetch_lost_ca(job: &mut EnsembleJob<'_>, dir: &Path, member: &ManagedMember) -> Result<()> {
    if let Some(existing) = job.ctx.certificate.as_deref().and_then(Path::parent)
        && existing.join("ca.key").exists()
        && let Ok(ca) = authority::read(&existing.join("ca.pem"))
        && stores::certificates(member, &[&ca]).is_ok()
    {
        return refuse(format!(
            "{} has no CA, but {} has one; select it with --dir",
            dir.display(),
            existing.display()
        ));
    }
    let mut own = Vec::new();
    for path in stores::paths(&member.conf, KEY_STORE) {
        own.extend(stores::read_certificates(member.remote(), &path)?);
    }
    let mut trusted = Vec::new();
    for path in stores::paths(&member.conf, TRUST_STORE) {
        trusted.extend(decode_certificates(&member.remote().read_file(&path)?));
    }
    let Some(ca) = trusted.into_iter().find(|encoded| {
        certificate::read(encoded)
            .is_ok_and(|ca| own.iter().any(|own| own.issuer_der == ca.subject_der))
    }) else {
        return refuse(format!("{} has no PEM certificate and CA to replace", member.name()));
    };
    job.confirm(&format!(
        "{} has no CA, so it counts as lost, and every client will need new files. If you still \
         have the directory, select it with --dir instead",
        dir.display()
    ))?;
    job.step(
        dir.display(),
        &format!("copy the old CA's certificate from {}", member.name()),
        |_| {
            create_dirs(dir, 0o750).map_err(|error| invalid_file(dir, error))?;
            host::write(&dir.join("ca.pem"), &encode_pem("CERTIFICATE", &[ca]))
        },
    )
}

/// Returns the clients that have access, although this copy of the CA's directory may have no
/// current certificate for them.
fn clients_of_other_copies(
    record: &IssuedRecord,
    revoked: &CrlFile,
    members: &[ManagedMember],
) -> Vec<CertificateSubject> {
    let mut subjects = certificates::recorded_clients(record, revoked);
    // An ensemble that an earlier release has created may have no record.
    if let Some(Ok(name)) = administrator(&members[0]).map(validate_name) {
        subjects.push(CertificateSubject::client(name));
    }
    subjects
}

fn finish(job: &mut EnsembleJob<'_>, issuer: &IssuerArgs, members: &[ManagedMember]) -> Result<()> {
    let next_dir = next_ca_dir(&issuer.dir);
    let previous = next_dir.join(PREVIOUS_CA);
    if !previous.exists() {
        return refuse("no rotation is in progress; begin one with zkctl ensemble rotate-ca start");
    }
    let next = CertificateAuthority::open(&next_dir)?;
    let old_info = authority::read(&previous)?;
    let old_ca = first_certificate(&previous)?;
    let new_ca = first_certificate(&next.path())?;
    let mut trust_stores = InstalledTrustStore::trusting(members, &old_ca)?;
    if let Some(outdated) = trust_stores.iter().find(|store| !store.certificates.contains(&new_ca))
    {
        return refuse(format!(
            "{} does not trust the new CA yet; run zkctl ensemble rotate-ca start again",
            outdated.member.name()
        ));
    }
    let mut installations = Vec::new();
    for member in members {
        for installed in stores::certificates(member, &[&old_info, next.info()])? {
            installations.push((member, installed));
        }
    }
    job.confirm("clients that still use the old files will be disconnected and unable to connect")?;

    for (member, installed) in installations {
        job.step(member.name(), "install the new certificate", |_| {
            let subject = installed.subject()?;
            let previous_s = installed.info.not_after - installed.info.not_before;
            let days = issuer.days.unwrap_or(next.renewal_days(previous_s));
            let prepared = authority::read(&next.issue_unless_valid(&subject, days)?)?;
            // The member may have been given further names since the rotation started.
            if prepared.dns_names != installed.info.dns_names
                || prepared.addresses != installed.info.addresses
            {
                next.issue(&subject, days, true)?;
            }
            certificates::install(member, &installed, &next)
        })?;
    }
    IssuedRecord::merged(&next_dir, members)?.publish(job, &next_dir, members)?;
    let mut list = CrlFile::open(&next)?;
    let clients = announce_old_clients(job, &issuer.dir, &old_info.subject, members)?;
    // A finished rotation cannot be repeated, so stop here if the clients could not be listed.
    job.check_complete()?;
    // Each member closes the links that were opened with old certificates. If the followers rejoin
    // one at a time and the leader comes last, no election is needed.
    let mut ordered = Vec::from_iter(members);
    ordered.sort_by_key(|member| member.listed.is_leader);
    for member in ordered {
        job.step(member.name(), "stop trusting the old CA", |_| {
            for store in
                trust_stores.iter_mut().filter(|store| store.member.name() == member.name())
            {
                store.certificates.retain(|certificate| *certificate != old_ca);
                store.save()?;
            }
            let file = list.save(&next)?;
            stores::install_revocations(member, &mut list, &file)
        })?;
        checks::confirm_in_sync(job, std::slice::from_ref(member))?;
    }
    checks::confirm_in_sync(job, members)?;
    clients.confirm_gone(job);
    session_passwords::replace_key(job, members)?;
    let dir = issuer.dir.display().to_string();
    job.step(&dir, "replace the old CA and certificates", |_| promote(&next_dir, &issuer.dir))?;
    job.finish(&format!(
        "The CA is replaced. Give each client {dir}/ca.pem, which no longer has the old CA."
    ))
}

/// Names the clients that are connected with a certificate from the old CA.
fn announce_old_clients<'a>(
    job: &mut EnsembleJob<'_>,
    dir: &Path,
    old_subject: &str,
    members: &'a [ManagedMember],
) -> Result<AffectedClients<'a>> {
    let record = IssuedRecord::merged(dir, members)?;
    AffectedClients::announce(job, members, SessionFate::Resumable, |session| {
        let certificate = &session["certificate"];
        // Release 0.4.0 does not report the issuer.
        let recorded = || record.issuer_of(certificate["serial"].as_str()?);
        let issuer = certificate["issuer"].as_str().or_else(recorded)?;
        (issuer == old_subject).then(|| cell(&certificate["subject"]))
    })
}

/// Moves the new CA's files to `dir`. The source stays complete until all files have been copied.
fn promote(next_dir: &Path, dir: &Path) -> Result<()> {
    for entry in fs::read_dir(next_dir).map_err(|error| invalid_file(next_dir, error))? {
        let entry = entry?;
        let source = entry.path();
        let target = dir.join(entry.file_name());
        let text = host::read(&source)?;
        authority::keep_access(&target, |previous| {
            let model = if previous.is_some() { &target } else { &source };
            host::write_like(&target, text.as_bytes(), model)
        })?;
    }
    let discarded = tempfile::tempdir_in(dir).map_err(|error| invalid_file(dir, error))?;
    fs::rename(next_dir, discarded.path()).map_err(|error| invalid_file(next_dir, error))
}

fn first_certificate(path: &Path) -> Result<Vec<u8>> {
    let first = decode_certificates(host::read(path)?.as_bytes()).into_iter().next();
    first.ok_or_else(|| invalid_file(path, "the file contains no certificate"))
}
