//! Examines the members' hosts over SSH.
//!
//! The first call to a host reads its configuration, and the second call runs the probe and reads
//! the files that the configuration names. The functions that interpret those files then find the
//! results already fetched.

use zk_config::names::SASL_USERS;
use zk_status::ServerMode;
use zk_status::diagnosis::{ConfiguredMember, EnsembleFacts, MemberFacts, MemberState, QuorumRule};

use super::access::{self, host_of};
use super::probe::{self, ProbeOutput};
use crate::base::failure::{Result, refuse};
use crate::base::parallel::in_parallel;
use crate::base::zoo_cfg::SERVICE_CONFIG;
use crate::commands::ensemble::job::EnsembleJob;
use crate::commands::ensemble::members::{
    self, AvailableMembers, ListedMember, ManagedMember, ROOT_SCRIPT,
};
use crate::commands::ensemble::stores::{self, CRL_FILE, KEY_STORE, TRUST_STORE};
use crate::commands::ensemble::upgrade::{InstalledVersion, VERSION_SCRIPT};
use crate::commands::ensemble::{issued_record, users};
use crate::commands::tls::authority::now_s;
use crate::ensemble::remote::{RemoteHost, SshArgs, is_this_host};
use crate::ensemble::remote_config::{RemoteConfig, file_script};
use crate::ensemble::survey::EnsembleSurvey;
use crate::session::four_letter::host;

/// Returns the facts about the members and their hosts, and the result of reading the members'
/// files. `named` has the answers of the servers in the context or `-s`.
///
/// # Errors
/// Fails if the caller has no SSH access to the members.
pub fn examine(
    job: &mut EnsembleJob<'_>,
    named: &EnsembleSurvey,
) -> Result<(EnsembleFacts, Result<()>)> {
    let names = Vec::from_iter(named.members.iter().map(|server| host(named.host_of(server))));
    let ssh = &job.args.remote;
    // Hosts that are down use up their timeouts at the same time, and only once. Each failure is
    // kept for the next script on that host.
    in_parallel(&names, |name| log_in(ssh, name, *name == names[0]).is_ok());

    let (listed, is_standalone) = match members::list_even_if_stopped(job) {
        Ok(listed) => (listed, false),
        Err(_) if members::configured_on(job, names[0])?.is_empty() && names.len() == 1 => {
            let host = names[0].to_owned();
            (vec![ListedMember { host, is_voter: true, ..ListedMember::default() }], true)
        }
        Err(failure) => return Err(failure),
    };
    let (mut facts, mut members) = probe_hosts(job, &listed)?;
    if job.args.remote.ssh.is_none() {
        check_ssh_access(&facts)?;
    }
    if is_standalone {
        facts.quorum_rule = QuorumRule::Unknown;
        facts.members[0].id = None;
    }
    add_answers(&mut facts, named);

    // A host that has been reinstalled has no users or certificates to compare.
    members.retain(|member| is_standalone || !member.configured.is_empty());
    let own_file = job.ctx.certificate.clone();
    // An unreadable file fails the command, but must not hide the other findings.
    let results = [
        members.iter().try_for_each(|member| add_files(&mut facts, member)),
        access::add_certificates(&mut facts, own_file.as_deref(), &members),
        access::add_revocations(&mut facts, own_file.as_deref(), &members),
    ];
    access::add_client_view(&mut facts, job.ctx, &members);
    Ok((facts, results.into_iter().collect()))
}

/// Fails if the command runs on a serving member that can log in to no other. Members rarely have
/// SSH access to each other, so that is no fault, and the client ports know more.
fn check_ssh_access(facts: &EnsembleFacts) -> Result<()> {
    let mut examined = facts.members.iter().filter(|member| member.host_facts().is_some());
    let is_only_local = examined.all(|member| {
        is_this_host(&member.name) && matches!(member.state, MemberState::Serving(_))
    });
    let mut members = facts.members.iter();
    match members.find_map(|member| Some((member, member.host.as_ref()?.as_ref().err()?))) {
        Some((member, reason)) if is_only_local => refuse(format!("{}: {reason}", member.name)),
        _ => Ok(()),
    }
}

/// Makes the first call to a host, unless it has been made already.
fn log_in(ssh: &SshArgs, name: &str, lists_members: bool) -> Result<RemoteHost> {
    let mut scripts = vec![members::access_script(), RemoteConfig::read_script(SERVICE_CONFIG)];
    scripts.extend(lists_members.then(members::list_script));
    let remote = ssh.host(name)?;
    remote.prefetch(ROOT_SCRIPT, &scripts)?;
    Ok(remote)
}

/// Returns the facts from each host's probe, and the members whose configuration could be read.
fn probe_hosts(
    job: &mut EnsembleJob<'_>,
    listed: &[ListedMember],
) -> Result<(EnsembleFacts, Vec<ManagedMember>)> {
    let ssh = &job.args.remote;
    let logins = in_parallel(listed, |member| log_in(ssh, &member.host, false));
    let hosts = Vec::from_iter(listed.iter().zip(logins));
    let reachable =
        hosts.iter().filter(|(_, login)| login.is_ok()).map(|(member, _)| (*member).clone());
    let AvailableMembers { members, missed } = AvailableMembers::reach(job, reachable.collect())?;

    let examined = in_parallel(&hosts, |(member, login)| {
        let mut facts = probe::listed_facts(member);
        let managed = members.iter().find(|managed| managed.listed.id == member.id);
        let result =
            login.clone().and_then(|remote| probe_host(&mut facts, &remote, managed, listed));
        if let Err(failure) = result {
            let reason = failure.message.strip_prefix(&format!("{}: ", member.host));
            facts.host = Some(Err(reason.unwrap_or(&failure.message).to_owned()));
        }
        if let Some((_, failure)) = missed.iter().find(|(missed, _)| missed.id == member.id)
            && let Some(Ok(host)) = &mut facts.host
        {
            host.config_error.get_or_insert_with(|| failure.message.clone());
        }
        facts
    });

    let has_groups = |member: &ManagedMember| {
        member.conf.document.entries().any(|(key, _)| key.starts_with("group."))
    };
    let quorum_rule = QuorumRule::known(members.iter().any(has_groups));
    let facts =
        EnsembleFacts { members: examined, quorum_rule, now_s: now_s(), ..Default::default() };
    Ok((facts, members))
}

fn probe_host(
    facts: &mut MemberFacts,
    remote: &RemoteHost,
    managed: Option<&ManagedMember>,
    listed: &[ListedMember],
) -> Result<()> {
    let conf = managed.map(|member| &member.conf);
    let script = probe::script(conf, listed);
    let mut scripts = conf.map(file_scripts).unwrap_or_default();
    // The probe comes last, because it ends by reading the clock.
    scripts.extend([VERSION_SCRIPT.to_owned(), script.clone()]);
    remote.prefetch(ROOT_SCRIPT, &scripts)?;

    ProbeOutput(&remote.output(&script)?).add_to(facts, now_s());
    let Some(Ok(host)) = &mut facts.host else { return Ok(()) };
    if host.installed_version.is_some() {
        let installed = InstalledVersion::read(remote)?;
        host.runs_installed_version = installed.has_process.then_some(installed.is_running);
    }
    host.configured = managed.map(|member| {
        let lines = member.configured.iter().map(|line| {
            let ListedMember { id, host, peer_ports, is_voter, .. } = line.clone();
            (id, ConfiguredMember { is_observer: !is_voter, host, peer_ports })
        });
        lines.collect()
    });
    Ok(())
}

/// Returns the scripts that read a member's users, certificates and revocations.
fn file_scripts(conf: &RemoteConfig) -> Vec<String> {
    let mut files = stores::paths(conf, CRL_FILE);
    files.extend(conf.document.path(SASL_USERS));
    files.extend(["revoked.crl", issued_record::FILE_NAME].map(|name| conf.sibling_path(name)));
    let stores = &stores::paths(conf, KEY_STORE) | &stores::paths(conf, TRUST_STORE);
    let certificates = stores.iter().map(|path| stores::certificates_script(path));
    certificates.chain(files.iter().map(|path| file_script(path))).collect()
}

/// Adds the client port's answer for each member whose host probe returned no report, such as a
/// ZooKeeper member.
fn add_answers(facts: &mut EnsembleFacts, named: &EnsembleSurvey) {
    for answer in named.facts().members {
        let MemberState::Serving(mode) = answer.state else { continue };
        let is_same = |member: &&mut MemberFacts| {
            members::is_same_host(&member.name, host(&answer.name)) && member.report.is_none()
        };
        let Some(member) = facts.members.iter_mut().find(is_same) else { continue };
        if mode != ServerMode::Standalone || member.id.is_none() {
            *member = MemberFacts {
                id: member.id,
                name: member.name.clone(),
                is_observer: member.is_observer,
                peer_ports: member.peer_ports,
                host: member.host.take(),
                ..answer
            };
        }
    }
}

/// Adds the facts in the files beside a member's configuration.
fn add_files(facts: &mut EnsembleFacts, member: &ManagedMember) -> Result<()> {
    let Some(host) = host_of(facts, member) else { return Ok(()) };
    host.skips_acls = member.conf.document.value("skipACL") == Some("yes");
    host.users = Some(users::password_checksums(member)?);
    Ok(())
}
