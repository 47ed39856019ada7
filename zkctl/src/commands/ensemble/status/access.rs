//! Collects the facts about certificates, revocations and the access that clients have.

use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::path::Path;

use zk_config::applications::is_writable_by_anyone;
use zk_secure::certificate::CertificateInfo;
use zk_status::diagnosis::{
    CertificateFacts, ClientPortFailure, EnsembleFacts, HostFacts, MemberState, Rejection, Renewal,
};

use crate::base::failure::Result;
use crate::base::parallel::in_parallel;
use crate::commands::ensemble::certificates::{next_ca_dir, with_installed_revocations};
use crate::commands::ensemble::issued_record::IssuedRecord;
use crate::commands::ensemble::members::ManagedMember;
use crate::commands::ensemble::stores::{self, KEY_STORE, trust_stores};
use crate::commands::ensemble::{expiry, revocation};
use crate::commands::tls::authority;
use crate::commands::tls::crl::CrlFile;
use crate::output::printer::print_notice;
use crate::session::client_session::{ClientSession, ConnectOptions, DEFAULT_SERVERS};
use crate::session::connect_diagnosis::with_short_timeout;
use crate::session::context::CommandContext;
use crate::session::four_letter::{FourLetterError, FourLetterResponse, ask};

/// How long the command waits for the ACL of the root, which it can do without.
const ROOT_TIMEOUT_MS: u64 = 3000;

/// Returns the facts about a member's host, if its probe has run.
pub fn host_of<'a>(
    facts: &'a mut EnsembleFacts,
    member: &ManagedMember,
) -> Option<&'a mut HostFacts> {
    let is_same = |id: Option<i64>| id.is_none_or(|id| id == member.listed.id);
    facts.members.iter_mut().find(|known| is_same(known.id))?.host.as_mut()?.as_mut().ok()
}

/// Adds the certificates that the ensemble and the caller depend on.
pub fn add_certificates(
    facts: &mut EnsembleFacts,
    own_file: Option<&Path>,
    members: &[ManagedMember],
) -> Result<()> {
    let confs = Vec::from_iter(members.iter().map(|member| member.conf.clone()));
    facts.certificates = expiry::certificates_in_use(&confs)?;
    let Some(path) = own_file else { return Ok(()) };
    facts.is_rotating_ca =
        path.parent().is_some_and(|dir| next_ca_dir(dir).join("ca.pem").exists());
    if path.metadata().is_err_and(|error| error.kind() == ErrorKind::NotFound) {
        print_notice(&format!(
            "warning: your certificate {} is missing; copy the CA's directory from another \
             administrator. If it is lost, run zkctl ensemble rotate-ca start",
            path.display()
        ));
    }
    // A store with a password is not checked.
    let Ok(own) = authority::read(path) else { return Ok(()) };
    let mut certificate = expiry::facts_of("you", &own);
    certificate.own_file = Some(path.display().to_string());
    if is_from_retired_ca(&own, members) {
        certificate.rejection = Some(Rejection::UntrustedCa);
    } else if with_installed_revocations(CrlFile::empty(&own.issuer_der), members)?.contains(&own) {
        certificate.rejection = Some(Rejection::Revoked);
    }
    facts.certificates.push(certificate);
    Ok(())
}

/// Returns whether a certificate is from a CA of zkctl that no member trusts. Another CA may be
/// trusted through a chain, and a store that a job cannot read may contain any CA.
fn is_from_retired_ca(own: &CertificateInfo, members: &[ManagedMember]) -> bool {
    let admits = |ca: &CertificateInfo| ca.subject_der == own.issuer_der || ca.key == own.key;
    let rejects = |member: &ManagedMember| {
        let stores = trust_stores(&member.conf);
        !stores.is_empty()
            && stores.iter().all(|trusted| !trusted.is_empty() && !trusted.iter().any(admits))
    };
    authority::is_zkctl_ca(&own.issuer) && members.iter().all(rejects)
}

/// Finds the revocations that a member lacks, and a rotation that another administrator has begun.
pub fn add_revocations(
    facts: &mut EnsembleFacts,
    own_file: Option<&Path>,
    members: &[ManagedMember],
) -> Result<()> {
    let first_certificate = |member: &ManagedMember| {
        let path = stores::paths(&member.conf, KEY_STORE).pop_first()?;
        stores::read_certificates(member.remote(), &path).ok()?.into_iter().next()
    };
    let Some(own) = members.iter().find_map(first_certificate) else { return Ok(()) };
    let mut record = IssuedRecord::new(&own.issuer);
    for member in members {
        record.add_host(&member.conf)?;
    }
    let is_recorded = |ca: &&CertificateInfo| record.has_issuer(&ca.subject);
    facts.is_rotating_ca |=
        trust_stores(&members[0].conf).iter().any(|cas| cas.iter().filter(is_recorded).count() > 1);

    let in_effect = with_installed_revocations(CrlFile::empty(&own.issuer_der), members)?;
    // A tool that rewrites the configuration leaves the file of revocations behind.
    let mut issued = CrlFile::empty(&own.issuer_der);
    for member in members {
        let path = member.conf.sibling_path("revoked.crl");
        stores::merge_revocations(member.remote(), &path, &mut issued)?;
    }
    let local = own_file.and_then(|path| std::fs::read(path.with_file_name("revoked.crl")).ok());
    for encoded in zk_secure::store::load_crls(&local.unwrap_or_default()).unwrap_or_default() {
        issued.merge(&encoded);
    }
    let ineffective =
        Vec::from_iter(issued.serials().filter(|serial| !in_effect.has_serial(serial)).cloned());

    let holders = |serials: &[_]| {
        let recorded = record.certificates().filter(|entry| serials.contains(&entry.serial));
        (!serials.is_empty()).then(|| BTreeSet::from_iter(recorded.map(|entry| entry.name.clone())))
    };
    for member in members {
        let missed = revocation::missing_on(member, &in_effect, &own.issuer_der)?;
        if let Some(host) = host_of(facts, member) {
            host.missed_revocations = holders(&missed);
            host.ineffective_revocations = holders(&ineffective);
        }
    }
    Ok(())
}

/// Tries the serving members' client ports from this host, and reads the ACL of the root.
pub fn add_client_view(facts: &mut EnsembleFacts, ctx: &CommandContext, members: &[ManagedMember]) {
    // A connection that fails because of a certificate would say nothing about the port.
    let is_rejected = |certificate: &&CertificateFacts| {
        certificate.rejection.is_some() || certificate.not_after_s < facts.now_s
    };
    let rejected = Vec::from_iter(facts.certificates.iter().filter(is_rejected));
    let has_rejected_certificate =
        rejected.iter().any(|known| known.own_file.is_some() || known.renewal == Renewal::RotateCa);
    // Without a context, the command has neither the members' addresses nor credentials.
    if ctx.target.servers == DEFAULT_SERVERS || has_rejected_certificate {
        return;
    }
    let target = &ctx.target;
    let is_serving = |member: &&ManagedMember| {
        let mut all = facts.members.iter();
        all.any(|known| {
            known.name == member.name() && matches!(known.state, MemberState::Serving(_))
        })
    };
    let is_usable = |member: &&ManagedMember| match target.tls() {
        Some(_) => rejected.iter().all(|known| known.holder != member.name()),
        None => member.endpoints.plain.is_some(),
    };
    let serving = Vec::from_iter(members.iter().filter(is_serving).filter(is_usable));
    let addresses =
        Vec::from_iter(serving.iter().map(|member| member.client_address(target.tls().is_some())));
    let results = in_parallel(&target.endpoints(&addresses), |endpoint| {
        match ask(&with_short_timeout(endpoint), "srvr") {
            FourLetterResponse::Unreachable(cause) => Err(ClientPortFailure {
                is_refused: matches!(cause, FourLetterError::Refused(_)),
                detail: format!("{}: {cause}", endpoint.address),
            }),
            _ => Ok(()),
        }
    });
    let reached = addresses.iter().zip(&results).filter(|(_, result)| result.is_ok());
    let reached = Vec::from_iter(reached.map(|(address, _)| address.as_str()));
    if !reached.is_empty() && target.tls().is_some() {
        let servers = reached.join(",");
        let options =
            ConnectOptions { servers, call_timeout_ms: ROOT_TIMEOUT_MS, ..target.clone() };
        facts.is_root_open = is_root_open(&options).unwrap_or(false);
    }
    for (member, result) in serving.iter().zip(results) {
        if let Some(known) = facts.members.iter_mut().find(|known| known.name == member.name()) {
            known.client_port_failure = result.err();
        }
    }
}

fn is_root_open(options: &ConnectOptions) -> Result<bool> {
    let session = ClientSession::open(options)?;
    let (acl, _) = session.get_acl("/")?;
    session.close()?;
    Ok(is_writable_by_anyone(&acl))
}
