//! Implements `ensemble secure start`, which adds TLS and takes no access away from any client.
//!
//! It adds no user, because a server with users rejects the SASL logins that it used to ignore.

use std::path::Path;

use zk_config::hosts::is_wildcard;
use zk_config::names::{CLIENT_PORT_ADDRESS, SECURE_CLIENT_PORT, SECURE_CLIENT_PORT_ADDRESS};
use zk_wire::properties::PropertiesDocument;

use super::{advertised, preconditions};
use crate::base::failure::{Result, refuse};
use crate::commands::context;
use crate::commands::ensemble::args::SecureEnsembleArgs;
use crate::commands::ensemble::issued_record::IssuedRecord;
use crate::commands::ensemble::job::EnsembleJob;
use crate::commands::ensemble::members::{ManagedMember, refuses_sessions};
use crate::commands::ensemble::restart::{RollingRestart, SettingChanges};
use crate::commands::ensemble::rolling_change::members_to_advance;
use crate::commands::ensemble::secured_setup::{self, TLS_FILES};
use crate::commands::ensemble::stores::{self, TRUST_STORE};
use crate::commands::ensemble::tls_rounds;
use crate::commands::ensemble::{checks, new_host};
use crate::commands::tls::config_state::QuorumTlsStep;
use crate::ensemble::client_addresses::join_host_port;
use crate::session::client_session::ClientSession;

/// Returns whether a member has a TLS port, and keeps its plaintext port for local tools.
fn serves_only_tls_remotely(member: &ManagedMember) -> bool {
    let settings = &member.conf.document;
    settings.value(SECURE_CLIENT_PORT).is_some()
        && matches!(settings.value(CLIENT_PORT_ADDRESS), Some("127.0.0.1" | "::1" | "localhost"))
}

pub fn start(job: &mut EnsembleJob<'_>, args: &SecureEnsembleArgs) -> Result<()> {
    let dir = &args.issuer.dir;
    let members = preconditions::reach_checked(job, dir)?;
    let names: Vec<_> = members.iter().map(ManagedMember::name).collect();
    let subjects = secured_setup::subjects(dir, &names)?;
    let mut servers = Vec::new();
    for member in &members {
        let port = tls_port(member, args.port);
        check_host(member, dir, port)?;
        servers.push(join_host_port(member.name(), port));
    }
    let options = secured_setup::context_options(dir, &servers)?;
    let context_name = choose_context(job, args, &options)?;
    let mut restart = None;
    if !is_complete(&members, args.port)? {
        secured_setup::confirm_shared_ca(job, dir, &names)?;
        let edits = members.iter().map(|member| {
            let conf = &member.conf;
            (conf, with_tls(member, &conf.document, QuorumTlsStep::TlsOnly, args.port))
        });
        checks::confirm_edits(job, edits)?;
        // Each restart is followed by a login like that of the existing clients.
        if !members.iter().any(serves_only_tls_remotely) {
            job.ctx.target = job.ctx.target.for_plain_port(&job.ctx.target.servers);
        }
        // The server cannot judge the settings until their files exist.
        let changes = SettingChanges::default();
        restart = Some(RollingRestart::prepare_with_unchecked_settings(job, &members, changes)?);
    }

    secured_setup::create_credentials(job, &args.issuer, &subjects)?;
    for member in &members {
        job.step(member.name(), "install the certificate, and start the timers", |_| {
            for ending in TLS_FILES {
                if stores::paths(&member.conf, ending).is_empty() {
                    secured_setup::install_tls_file(&member.conf, dir, ending)?;
                }
            }
            IssuedRecord::merged(dir, &[])?.install(&member.conf)?;
            new_host::enable_units(member.remote())
        })?;
    }
    if let Some(restart) = restart {
        let edit = |member: &_, settings: &_, step| with_tls(member, settings, step, args.port);
        // This needs the administrator's TLS port, and takes effect in the next round.
        let withdraw = |job: &mut EnsembleJob<'_>| {
            Ok(advertised::misdirects_tls_clients(job, &members, dir, &servers)?
                && advertised::withdraw(job, &members, dir, &servers)?)
        };
        tls_rounds::run(job, &restart, &members, edit, withdraw)?;
    }
    if !job.args.dry_run {
        for (member, address) in members.iter().zip(&servers) {
            let target = secured_setup::as_administrator(job, dir, address)?;
            job.retry(member.name(), |job| {
                if refuses_sessions(job, &member.conf)? {
                    return Ok(());
                }
                ClientSession::open(&target)?.close()
            })?;
        }
    }
    let zkctl = secured_setup::save_context(job, &context_name, dir, options)?;
    let reminder = secured_setup::renewal_reminder(dir, &zkctl);
    let mut next_steps = format!("Next, for each application, run: {zkctl} ensemble add-app NAME");
    if members.iter().any(|member| member.endpoints.plain.is_some()) {
        next_steps += &format!("\nWhen all clients use TLS, run: {zkctl} ensemble secure finish");
    }
    job.finish(&format!(
        "The members accept TLS clients. Keep a safe copy of {}, which holds the CA's key.\n\
         {reminder}{next_steps}",
        dir.display()
    ))
}

/// Returns whether every member runs with the settings of all rounds.
pub fn is_complete(members: &[ManagedMember], port: u16) -> Result<bool> {
    let edit = |member: &_, settings: &_| with_tls(member, settings, QuorumTlsStep::TlsOnly, port);
    Ok(members_to_advance(members, &edit)?.is_empty())
}

/// Returns a member's TLS port, or `new_port` if it has none yet.
fn tls_port(member: &ManagedMember, new_port: u16) -> u16 {
    member.endpoints.secure.as_ref().map_or(new_port, |endpoint| endpoint.port)
}

/// Checks that a member can take the CA and open its TLS port, and that the job can reach the port.
fn check_host(member: &ManagedMember, dir: &Path, port: u16) -> Result<()> {
    let conf = &member.conf;
    if stores::paths(conf, TRUST_STORE).is_empty() {
        secured_setup::has_ca(conf, dir)?;
    }
    if member.endpoints.secure.is_none() {
        let next = with_tls(member, &conf.document, QuorumTlsStep::AcceptsTls, port);
        new_host::check_ports(conf, &next, [])?;
    }
    checks::check_route_from_here(member.name(), port)
}

/// Returns the name under which the administrator's context is saved.
fn choose_context(
    job: &EnsembleJob<'_>,
    args: &SecureEnsembleArgs,
    options: &context::ContextOptions,
) -> Result<String> {
    let servers = &job.ctx.target.servers;
    let selection = vec![("servers".to_owned(), servers.clone())];
    // The context that has selected this ensemble would stop working with its plaintext port.
    if let Some(name) = &job.ctx.context_name
        && args.name.as_ref().is_none_or(|chosen| chosen == name)
        && !servers.contains('/')
        && !context::conflicts(name, &selection)?
    {
        return Ok(name.clone());
    }
    let name = args.name.as_deref().unwrap_or("default");
    if context::conflicts(name, options)? {
        return refuse(format!("the context {name} is already in use; choose another with --name"));
    }
    Ok(name.to_owned())
}

/// Adds the TLS settings that are missing, and advances the links between the members to `step`.
fn with_tls(
    member: &ManagedMember,
    settings: &PropertiesDocument,
    step: QuorumTlsStep,
    port: u16,
) -> PropertiesDocument {
    let path = |ending: &str| {
        let configured = stores::paths(&member.conf, ending).pop_first();
        configured.unwrap_or_else(|| secured_setup::tls_path(&member.conf, ending))
    };
    let port = tls_port(member, port);
    let mut added = secured_setup::tls_settings(path);
    added.push((SECURE_CLIENT_PORT.to_owned(), port.to_string()));
    // A member that serves clients on only one network must not become reachable on the others.
    if let Some(plain) = &member.endpoints.plain
        && !is_wildcard(&plain.host)
        && settings.value(SECURE_CLIENT_PORT).is_none()
    {
        added.push((SECURE_CLIENT_PORT_ADDRESS.to_owned(), plain.host.clone()));
    }
    let mut next = settings.clone();
    for (key, value) in added {
        if settings.value(&key).is_none() {
            next.set(&key, &value);
        }
    }
    tls_rounds::advance(&mut next, step);
    next
}
