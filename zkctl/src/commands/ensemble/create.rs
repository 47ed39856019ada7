//! Implements `ensemble create`, which turns unused hosts into a secured ensemble.
//!
//! The servers require TLS and a login from their first start as members. A repeated job recognizes
//! the members that it has already configured by their CA and settings, and keeps their data.

use std::time::Duration;

use zk_config::names::{DATA_DIR, DATA_LOG_DIR, PRIVATE_SUBTREES, SECURE_CLIENT_PORT};
use zk_wire::properties::PropertiesDocument;

use super::application_record;
use super::args::{CreateEnsembleArgs, TLS_PORT};
use super::checks;
use super::issued_record::IssuedRecord;
use super::job::EnsembleJob;
use super::members::{self, configured_hosts, is_same_host, zkctl};
use super::new_host::{self, LISTEN_ON_ALL};
use super::secured_setup::{self, ACCESS_SETTINGS, PLAINTEXT_KEYS, TLS_FILES};
use crate::base::failure::{Result, refuse};
use crate::commands::context;
use crate::ensemble::client_addresses::join_host_port;
use crate::ensemble::remote_config::RemoteConfig;
use crate::session::four_letter::connect;

/// The quorum and election ports that `cluster init` configures.
const PEER_PORTS: [u16; 2] = [2888, 3888];
/// How long to wait for a program that may be listening on a host's own address.
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);

/// Creates the ensemble, and saves a context for its administrator.
pub fn create(job: &mut EnsembleJob<'_>, args: &CreateEnsembleArgs) -> Result<()> {
    let dir = &args.issuer.dir;
    let names: Vec<_> = args.hosts.iter().map(String::as_str).collect();
    let subjects = secured_setup::subjects(dir, &names)?;
    let servers: Vec<_> = names.iter().map(|name| tls_address(name)).collect();
    let options = secured_setup::context_options(dir, &servers)?;
    if context::conflicts(&args.name, &options)? {
        return refuse(format!(
            "the context {} is already in use; give a new ensemble its own --name and --dir",
            args.name
        ));
    }
    secured_setup::confirm_shared_ca(job, dir, &names)?;
    let mut hosts = Vec::new();
    // The hosts whose members listen for each other only on their own addresses.
    let mut sharing_ports = Vec::new();
    for name in &names {
        let conf = members::read_host(job, name)?;
        new_host::check_not_zookeeper(&conf)?;
        if shares_peer_port(&conf)? {
            sharing_ports.push(*name);
        }
        hosts.push(conf);
    }
    checks::check_membership_change(&hosts)?;
    let settings = |conf: &RemoteConfig| {
        secured_settings(conf, args, !sharing_ports.contains(&conf.remote.name.as_str()))
    };
    for conf in &hosts {
        check_host(job, conf, &settings(conf), args)?;
    }
    for (index, conf) in hosts.iter().enumerate() {
        let addresses = checks::resolve_names(&conf.remote, &names)?;
        if addresses.get(index).is_some_and(|own| own.is_loopback())
            && addresses.iter().any(|address| !address.is_loopback())
            && !new_host::has_membership(&conf.document)
            && !settings(conf).is_on(LISTEN_ON_ALL)
        {
            let alternative = match conf.document.value(LISTEN_ON_ALL) {
                Some(_) => format!(", or remove {LISTEN_ON_ALL} from {}", conf.path),
                None => String::new(),
            };
            return refuse(format!(
                "{} maps its own name to a loopback address, where the members cannot reach it; \
                 correct its /etc/hosts{alternative}",
                conf.remote.name
            ));
        }
        checks::check_routes(&conf.remote, &names, &PEER_PORTS)?;
        checks::check_route_from_here(&conf.remote.name, TLS_PORT)?;
    }

    secured_setup::create_credentials(job, &args.issuer, &subjects)?;
    for conf in hosts.iter().filter(|conf| !new_host::has_membership(&conf.document)) {
        job.step(&conf.remote.name, "install the certificate, users and settings", |_| {
            for ending in TLS_FILES {
                secured_setup::install_tls_file(conf, dir, ending)?;
            }
            IssuedRecord::merged(dir, &[])?.install(conf)?;
            application_record::install_if_missing(conf)?;
            secured_setup::add_administrator(&conf.remote, dir)?;
            let mut conf = conf.read_again()?;
            let next = settings(&conf);
            new_host::configure(&mut conf, &next)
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
        for (conf, address) in hosts.iter().zip(&servers) {
            job.retry(&conf.remote.name, |job| {
                if members::refuses_sessions(job, conf)? {
                    return Ok(());
                }
                secured_setup::protect_root(job, dir, address)
            })?;
        }
        Ok(())
    })?;
    checks::confirm_new_members(job, &Vec::from_iter(hosts.iter().map(|conf| &conf.remote)))?;
    let zkctl = secured_setup::save_context(job, &args.name, dir, options)?;
    let reminder = secured_setup::renewal_reminder(dir, &zkctl);
    job.finish(&format!(
        "The ensemble is serving. Keep a safe copy of {}, which holds the CA's key.\n\
         {reminder}Next, run: {zkctl} ensemble add-app NAME",
        dir.display()
    ))
}

fn tls_address(host: &str) -> String {
    join_host_port(host, TLS_PORT)
}

/// Returns whether another program has a quorum or election port on another address of a new host.
/// The server then cannot listen on all addresses, and a warning says so.
fn shares_peer_port(conf: &RemoteConfig) -> Result<bool> {
    if new_host::has_membership(&conf.document) || conf.document.value(LISTEN_ON_ALL).is_some() {
        return Ok(false);
    }
    let name = &conf.remote.name;
    let listening = checks::listening_ports(&conf.remote)?;
    let taken: Vec<_> = PEER_PORTS.iter().filter(|port| listening.contains_key(port)).collect();
    let is_on_own_address = |port: &&u16| {
        listening[*port] || connect(&join_host_port(name, port), PROBE_TIMEOUT).is_ok()
    };
    if taken.is_empty() || taken.iter().any(is_on_own_address) {
        return Ok(false);
    }
    let warning = format!(
        "another program uses port {} on another address, so the server gets no {LISTEN_ON_ALL}; \
         never map {name} to a loopback address in its /etc/hosts",
        taken[0]
    );
    checks::warn(name, &warning);
    Ok(true)
}

/// Checks that a host is unused, or that an earlier run of this job has made it a member.
fn check_host(
    job: &EnsembleJob<'_>,
    conf: &RemoteConfig,
    next: &PropertiesDocument,
    args: &CreateEnsembleArgs,
) -> Result<()> {
    let has_ca = secured_setup::has_ca(conf, &args.issuer.dir)?;
    let has_settings = next.entries().all(|(key, _)| next.value(key) == conf.document.value(key));
    let configured = configured_hosts(&conf.document)?;
    let has_hosts = configured.len() == args.hosts.len()
        && configured.iter().zip(&args.hosts).all(|(one, other)| is_same_host(one, other));
    if has_ca && has_settings && has_hosts {
        return Ok(());
    }
    if new_host::has_membership(&conf.document) && !has_settings {
        let name = &conf.remote.name;
        return refuse(format!(
            "{name} is already configured for an ensemble; to secure that ensemble and keep its \
             data, run zkctl -s {} ensemble secure start; to use the host for a new ensemble \
             instead, set its data aside with zkctl cluster reset there",
            if name.contains(':') { format!("[{name}]") } else { name.clone() }
        ));
    }
    new_host::check(conf, next)?;
    application_record::check_support(conf, "upgrade its packages")?;
    new_host::check_ports(conf, next, PEER_PORTS)?;
    let grants = secured_setup::existing_grants(conf)?;
    if grants.is_empty() {
        return Ok(());
    }
    job.confirm(&format!(
        "{} would keep giving access through {}",
        conf.remote.name,
        grants.join(", ")
    ))
}

fn secured_settings(
    conf: &RemoteConfig,
    args: &CreateEnsembleArgs,
    can_listen_on_all: bool,
) -> PropertiesDocument {
    let mut settings = conf.document.clone();
    settings.remove(|key| PLAINTEXT_KEYS.contains(&key));
    for (key, directory) in [(DATA_DIR, &args.data_dir), (DATA_LOG_DIR, &args.log_dir)] {
        if let Some(directory) = directory {
            settings.set(key, directory);
        }
    }
    settings.set(SECURE_CLIENT_PORT, &TLS_PORT.to_string());
    settings.set("sslQuorum", "true");
    // Debian maps a host's own name to 127.0.1.1, where the other members cannot reach it. A member
    // that an earlier release has configured must still be recognized without this setting.
    if can_listen_on_all
        && !new_host::has_membership(&settings)
        && settings.value(LISTEN_ON_ALL).is_none()
    {
        settings.set(LISTEN_ON_ALL, "true");
    }
    for (key, value) in secured_setup::tls_settings(|ending| secured_setup::tls_path(conf, ending))
    {
        settings.set(&key, &value);
    }
    for (key, value) in ACCESS_SETTINGS {
        settings.set(key, value);
    }
    // On an existing member, only `secure finish` names the clients that would lose access.
    if !new_host::has_membership(&settings) {
        settings.set(PRIVATE_SUBTREES, "true");
    }
    settings
}
