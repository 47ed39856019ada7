//! Implements `ensemble create`, which turns unused hosts into a secured ensemble.
//!
//! The servers require TLS and a login from their first start as members. A repeated job recognizes
//! the members that it has already configured by their CA and settings, and keeps their data.

use std::path::Path;

use zk_config::names::{
    CLIENT_PORT, CLIENT_PORT_ADDRESS, DATA_DIR, DATA_LOG_DIR, SECURE_CLIENT_PORT,
};
use zk_wire::properties::PropertiesDocument;
use zkclient::Tls;

use super::application::protect;
use super::args::CreateEnsembleArgs;
use super::certificates::X509_SUPERUSER;
use super::credentials::{ADMINISTRATOR, client_subject, host_subject, stored_password};
use super::issued_record::IssuedRecord;
use super::job::{EnsembleJob, refuse};
use super::members::{self, configured_hosts, is_same_host, zkctl};
use super::stores::{CRL_FILE, KEY_STORE, TRUST_STORE};
use super::{checks, expiry, new_host, users};
use crate::base::failure::{CommandFailure, Result};
use crate::base::host;
use crate::commands::context::{self, ContextOptions};
use crate::commands::quota;
use crate::commands::tls::authority::{self, CertificateAuthority, DEFAULT_DAYS};
use crate::commands::tls::crl::CrlFile;
use crate::commands::user::is_superuser_key;
use crate::ensemble::client_addresses::join_host_port;
use crate::ensemble::remote::{SshArgs, is_this_host};
use crate::ensemble::remote_config::RemoteConfig;
use crate::session::client_session::ClientSession;

const TLS_PORT: u16 = 2281;
/// The quorum and election ports that `cluster init` configures.
const PEER_PORTS: [u16; 2] = [2888, 3888];

/// Creates the ensemble, and saves a context for its administrator.
pub fn create(job: &mut EnsembleJob<'_, '_>, args: &CreateEnsembleArgs) -> Result<()> {
    let dir = &args.issuer.dir;
    let mut subjects = vec![client_subject(dir, ADMINISTRATOR)?];
    for name in &args.hosts {
        if subjects.iter().any(|subject| subject.name.eq_ignore_ascii_case(name)) {
            let message = format!("{name} is listed twice, or is the administrator's name");
            return Err(CommandFailure::usage(message));
        }
        subjects.push(host_subject(dir, name)?);
    }
    let options = context_options(args)?;
    if context::conflicts(&args.name, &options)? {
        return refuse(format!(
            "the context {} is already in use; give a new ensemble its own --name and --dir",
            args.name
        ));
    }
    confirm_shared_ca(job, args)?;
    let mut hosts = Vec::new();
    for name in &args.hosts {
        let conf = members::read_host(job, name)?;
        check_host(job, &conf, args)?;
        hosts.push(conf);
    }
    let names: Vec<_> = args.hosts.iter().map(String::as_str).collect();
    for (index, conf) in hosts.iter().enumerate() {
        let addresses = checks::resolve_names(&conf.remote, &names)?;
        if addresses.get(index).is_some_and(|own| own.is_loopback())
            && addresses.iter().any(|address| !address.is_loopback())
            && !new_host::has_membership(&conf.document)
            && !secured_settings(conf, args).is_on(new_host::LISTEN_ON_ALL)
        {
            return refuse(format!(
                "{} maps its own name to a loopback address, where the members cannot reach it; \
                 correct its /etc/hosts, or remove {} from {}",
                conf.remote.name,
                new_host::LISTEN_ON_ALL,
                conf.path
            ));
        }
        checks::check_routes(&conf.remote, &names, &PEER_PORTS)?;
        checks::check_route_from_here(&conf.remote.name, TLS_PORT)?;
    }

    job.step(&dir.display().to_string(), "create the CA and the credentials", |_| {
        let authority = CertificateAuthority::open_or_create(dir)?;
        for subject in &subjects {
            authority.issue_unless_valid(subject, args.issuer.days.unwrap_or(DEFAULT_DAYS))?;
        }
        CrlFile::open(&authority)?.save(&authority).map(drop)
    })?;
    for conf in hosts.iter().filter(|conf| !new_host::has_membership(&conf.document)) {
        job.step(&conf.remote.name, "install the certificate, users and settings", |_| {
            configure(conf, args)
        })?;
    }
    for (id, conf) in (1..).zip(&hosts) {
        job.step(&conf.remote.name, &format!("start server {id} and its timers"), |_| {
            let id_option = format!("--id={id}");
            let mut words = vec!["cluster", "init", &id_option];
            words.extend(args.hosts.iter().map(String::as_str));
            conf.remote.execute(&zkctl(&words))?;
            new_host::enable_units(&conf.remote)
        })?;
    }
    job.step("/", "allow only administrators to write", |job| {
        for conf in &hosts {
            members::wait_until_synced(job, &conf.remote)?;
        }
        // Using every member also proves that the administrator can log in to each.
        args.hosts.iter().try_for_each(|name| job.retry(name, |job| protect_root(job, dir, name)))
    })?;
    checks::confirm_new_members(job, &Vec::from_iter(hosts.iter().map(|conf| &conf.remote)))?;
    let mut is_default = false;
    job.step("contexts", &format!("save the context {:?}", args.name), |_| {
        let SshArgs { ssh, sudo, .. } = &args.job.remote;
        let for_jobs = context::job_options(ssh.as_deref(), *sudo, dir.to_str());
        is_default = context::save(&args.name, [options, for_jobs].concat())?;
        Ok(())
    })?;
    let selection = if is_default { String::new() } else { format!(" --context {}", args.name) };
    let own = dir.join(format!("{ADMINISTRATOR}.pem"));
    let reminder = expiry::reminder(&own, &format!("zkctl{selection} ensemble renew"));
    job.finish(&format!(
        "The ensemble is serving. Keep a safe copy of {}, which holds the CA's key.\n\
         {reminder}Next, run: zkctl{selection} ensemble add-app NAME",
        dir.display()
    ))
}

fn tls_address(host: &str) -> String {
    join_host_port(host, &TLS_PORT.to_string())
}

fn context_options(args: &CreateEnsembleArgs) -> Result<ContextOptions> {
    // On a member, commands use the admin socket only if the context names just the local server.
    let local = args.hosts.iter().find(|name| is_this_host(name));
    let hosts = local.map_or(&args.hosts[..], std::slice::from_ref);
    let servers: Vec<_> = hosts.iter().map(|name| tls_address(name)).collect();
    let dir = std::path::absolute(&args.issuer.dir)?;
    Ok(vec![
        ("servers".to_owned(), servers.join(",")),
        ("ca".to_owned(), dir.join("ca.pem").display().to_string()),
        ("cert".to_owned(), dir.join(format!("{ADMINISTRATOR}.pem")).display().to_string()),
    ])
}

/// Checks that a host is unused, or that an earlier run of this job has made it a member.
fn check_host(
    job: &EnsembleJob<'_, '_>,
    conf: &RemoteConfig,
    args: &CreateEnsembleArgs,
) -> Result<()> {
    let local_ca = args.issuer.dir.join("ca.pem");
    let ca = if local_ca.exists() { host::read(&local_ca)? } else { String::new() };
    let has_ca = conf.has_ca(&conf.sibling_path("ca.pem"), ca.as_bytes())?;
    let next = secured_settings(conf, args);
    let has_settings = next.entries().all(|(key, _)| next.value(key) == conf.document.value(key));
    let configured = configured_hosts(&conf.document)?;
    let has_hosts = configured.len() == args.hosts.len()
        && configured.iter().zip(&args.hosts).all(|(one, other)| is_same_host(one, other));
    if has_ca && has_settings && has_hosts {
        return Ok(());
    }
    new_host::check(conf, &next)?;
    new_host::check_ports(conf, &next, PEER_PORTS)?;
    confirm_existing_access(job, conf)
}

/// Asks before reusing the CA and the administrator's password of another ensemble.
fn confirm_shared_ca(job: &EnsembleJob<'_, '_>, args: &CreateEnsembleArgs) -> Result<()> {
    let dir = &args.issuer.dir;
    if !dir.join("ca.pem").exists() {
        return Ok(());
    }
    for (subject, _) in authority::issued(dir)? {
        if subject.is_server && !args.hosts.contains(&subject.name) {
            return job.confirm(&format!(
                "{} is also used by {}, so both ensembles would accept the same credentials \
                 unless you choose another --dir",
                dir.display(),
                subject.name
            ));
        }
    }
    Ok(())
}

/// Asks before keeping the users and administrators from a host's earlier use.
fn confirm_existing_access(job: &EnsembleJob<'_, '_>, conf: &RemoteConfig) -> Result<()> {
    let mut grants = Vec::new();
    for name in users::list(&conf.remote)?.keys().filter(|name| *name != ADMINISTRATOR) {
        grants.push(format!("the user {name:?}"));
    }
    for (key, value) in conf.document.entries() {
        let is_other_administrator = is_superuser_key(key) && value != ADMINISTRATOR;
        let grants_access = ["superDigest", "superPassword", "skipACL", "auth.login.config"]
            .iter()
            .any(|ending| key.ends_with(ending));
        if is_other_administrator || grants_access {
            grants.push(format!("the setting {key}"));
        }
    }
    if grants.is_empty() {
        return Ok(());
    }
    job.confirm(&format!(
        "{} would keep giving access through {}",
        conf.remote.name,
        grants.join(", ")
    ))
}

fn secured_settings(conf: &RemoteConfig, args: &CreateEnsembleArgs) -> PropertiesDocument {
    let mut settings = conf.document.clone();
    settings.remove(|key| [CLIENT_PORT, CLIENT_PORT_ADDRESS, "portUnification"].contains(&key));
    for (key, directory) in [(DATA_DIR, &args.data_dir), (DATA_LOG_DIR, &args.log_dir)] {
        if let Some(directory) = directory {
            settings.set(key, directory);
        }
    }
    settings.set(SECURE_CLIENT_PORT, &TLS_PORT.to_string());
    settings.set("sslQuorum", "true");
    // Debian maps a host's own name to 127.0.1.1, where the other members cannot reach it. A member
    // that an earlier release has configured must still be recognized without this setting.
    if !new_host::has_membership(&settings) && settings.value(new_host::LISTEN_ON_ALL).is_none() {
        settings.set(new_host::LISTEN_ON_ALL, "true");
    }
    for prefix in ["ssl.", "ssl.quorum."] {
        for (ending, file) in tls_files(conf) {
            settings.set(&format!("{prefix}{ending}"), &conf.sibling_path(&file));
        }
    }
    // A client needs a certificate or a SASL login. The digest scheme would accept any password.
    settings.set("ssl.clientAuth", "want");
    settings.set("enforce.auth.enabled", "true");
    settings.set("enforce.auth.schemes", "sasl,x509");
    settings.set(X509_SUPERUSER, &format!("CN={ADMINISTRATOR}"));
    settings.set("enforceQuota", "true");
    // The administrator diagnoses all members through their admin ports.
    settings.set("admin.enableServer", "true");
    settings.set("admin.serverAddress", "0.0.0.0");
    settings.set("admin.forceHttps", "true");
    settings.set("admin.needClientAuth", "true");
    settings
}

/// Returns the files that a host gets from the CA's directory, with the endings of their keys.
fn tls_files(conf: &RemoteConfig) -> [(&'static str, String); 3] {
    [
        (TRUST_STORE, "ca.pem".to_owned()),
        (KEY_STORE, format!("{}.pem", conf.remote.name)),
        (CRL_FILE, "revoked.crl".to_owned()),
    ]
}

fn configure(conf: &RemoteConfig, args: &CreateEnsembleArgs) -> Result<()> {
    let dir = &args.issuer.dir;
    for (_, file) in tls_files(conf) {
        conf.remote.install(&conf.sibling_path(&file), host::read(&dir.join(&file))?.as_bytes())?;
    }
    IssuedRecord::merged(dir, &[])?.install(conf)?;
    let password = stored_password(&dir.join(format!("{ADMINISTRATOR}.pw")))?;
    users::add_on_host(&conf.remote, ADMINISTRATOR, &password, true)?;
    let mut conf = conf.read_again()?;
    let next = secured_settings(&conf, args);
    new_host::configure(&mut conf, &next)
}

fn protect_root(job: &EnsembleJob<'_, '_>, dir: &Path, host: &str) -> Result<()> {
    let certificate = Some(dir.join(format!("{ADMINISTRATOR}.pem")).into());
    let mut target = job.ctx.target.clone();
    target.servers = tls_address(host);
    let target = target.with_tls(Tls { certificate, ..Tls::new(dir.join("ca.pem")) })?;
    let session = ClientSession::open(&target)?;
    for path in ["/", "/zookeeper", quota::ROOT] {
        protect(&session, path)?;
    }
    session.close()
}
