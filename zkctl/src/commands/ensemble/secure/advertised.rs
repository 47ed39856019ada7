//! Removes the plaintext client addresses from the membership.
//!
//! A member's plaintext port cannot be closed while its `server.N` line has such an address.

use std::path::Path;

use zk_config::names::DYNAMIC_CONFIG_FILE;
use zk_wire::properties::PropertiesDocument;

use crate::base::failure::Result;
use crate::base::zoo_cfg::set_client_port;
use crate::commands::ensemble::job::EnsembleJob;
use crate::commands::ensemble::members::{self, ManagedMember, refuses_sessions};
use crate::commands::ensemble::{checks, secured_setup};
use crate::ensemble::remote_config::RemoteConfig;
use crate::ensemble::servers::{CONFIG_ZNODE, parse_config, replace_membership};
use crate::session::client_session::{ClientSession, ConnectOptions};
use crate::session::event_feed::EventFeed;

const RECONFIG_ENABLED: &str = "reconfigEnabled";

/// Returns whether a member would send a Curator client from its TLS port to a plaintext port, as
/// release 0.4.0 does. The parameters are those of [`withdraw`].
pub fn misdirects_tls_clients(
    job: &mut EnsembleJob<'_>,
    members: &[ManagedMember],
    dir: &Path,
    servers: &[String],
) -> Result<bool> {
    // In a dry run, the TLS ports are still closed.
    if job.args.dry_run {
        return Ok(false);
    }
    for (member, address) in members.iter().zip(servers) {
        let target = secured_setup::as_administrator(job, dir, address)?;
        let tracked = job.retry(member.name(), |job| {
            if refuses_sessions(job, &member.conf)? {
                return Ok(None);
            }
            let session = ClientSession::open(&target)?;
            let data = session.get_watched(CONFIG_ZNODE, &EventFeed::default())?;
            session.close()?;
            parse_config(&data)
        })?;
        if tracked.unwrap_or_default().servers.values().any(|server| server.client.is_some()) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Removes the addresses, but keeps each member's plaintext port open with `clientPort`.
///
/// Returns whether there were any, in which case the members must restart afterward. `dir` holds
/// the administrator's certificate, and `servers` lists the members' TLS addresses.
pub fn withdraw(
    job: &mut EnsembleJob<'_>,
    members: &[ManagedMember],
    dir: &Path,
    servers: &[String],
) -> Result<bool> {
    let mut is_advertised = false;
    for member in members {
        let membership = members::configured_membership(&member.conf)?;
        is_advertised |= membership.servers.values().any(|server| server.client.is_some());
    }
    if !is_advertised {
        return Ok(false);
    }
    let description = "move the plaintext ports from the server.N lines to clientPort";
    job.step("ensemble", description, |job| {
        members.iter().try_for_each(update_files)?;
        if !members.iter().all(|member| member.conf.document.is_on(RECONFIG_ENABLED)) {
            return Ok(());
        }
        reconfigure(&secured_setup::as_administrator(job, dir, &servers.join(","))?)?;
        checks::confirm_in_sync(job, members)?;
        // A server that saves a membership with its own address removes `clientPort` again.
        members.iter().try_for_each(update_files)
    })?;
    Ok(true)
}

fn update_files(member: &ManagedMember) -> Result<()> {
    let mut conf = member.conf.read_again()?;
    let mut next = without_plaintext_addresses(&conf.document);
    if let Some(plain) = &member.endpoints.plain {
        set_client_port(&mut next, plain);
    }
    if next != conf.document {
        conf.write(&next)?;
    }
    // With `reconfigEnabled`, only the server writes the dynamic file.
    if let Some(path) = next.path(DYNAMIC_CONFIG_FILE)
        && !next.is_on(RECONFIG_ENABLED)
    {
        let dynamic = RemoteConfig::read(&conf.remote, &conf.sibling_path(&path))?;
        conf.remote
            .install(&dynamic.path, &without_plaintext_addresses(&dynamic.document).bytes())?;
    }
    Ok(())
}

fn reconfigure(administrator: &ConnectOptions) -> Result<()> {
    let session = ClientSession::open(administrator)?;
    session.sync(CONFIG_ZNODE)?;
    let (data, _) = session.get(CONFIG_ZNODE, false)?;
    let mut membership = parse_config(&data.unwrap_or_default())?.unwrap_or_default();
    for server in membership.servers.values_mut() {
        server.client = None;
    }
    replace_membership(&session, &membership)?;
    session.close()
}

/// Removes the plaintext address from each line `server.N=PEER;PLAINTEXT;TLS`.
fn without_plaintext_addresses(settings: &PropertiesDocument) -> PropertiesDocument {
    let mut next = settings.clone();
    for (key, _) in settings.entries().filter(|(key, _)| key.starts_with("server.")) {
        let parts: Vec<_> = settings.value(key).unwrap_or_default().split(';').collect();
        match parts[..] {
            [peer, _] => next.set(key, peer),
            [peer, plain, tls] if !plain.is_empty() => next.set(key, &format!("{peer};;{tls}")),
            _ => {}
        }
    }
    next
}
