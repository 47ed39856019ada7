//! Implements `ensemble secure finish`, which takes access away from anonymous clients.

use std::collections::BTreeSet;
use std::path::Path;

use zk_wire::acl::perms;
use zk_wire::properties::PropertiesDocument;
use zk_wire::{Acl, Code};

use super::{advertised, lockouts, preconditions, start};
use crate::base::failure::{Result, refuse};
use crate::commands::ensemble::args::SecureEnsembleArgs;
use crate::commands::ensemble::credentials::ADMINISTRATOR;
use crate::commands::ensemble::job::EnsembleJob;
use crate::commands::ensemble::members::ManagedMember;
use crate::commands::ensemble::new_host::{self, ADMIN_ADDRESS, ADMIN_SWITCH};
use crate::commands::ensemble::restart::{RollingRestart, SettingChanges};
use crate::commands::ensemble::rolling_change::{RollingChange, members_to_advance};
use crate::commands::ensemble::secured_setup::{
    self, ACCESS_SETTINGS, PLAINTEXT_KEYS, PROTECTED_ZNODES,
};
use crate::commands::ensemble::{application, checks};
use crate::output::printer::printable;
use crate::session::client_session::ClientSession;
use crate::session::context::child;

/// The settings of the admin port that keep their values, because they may restrict access to it.
const KEPT_KEYS: [&str; 2] = [ADMIN_SWITCH, ADMIN_ADDRESS];
/// The number of top-level znodes that are examined for the job's warnings. The rest are skipped.
const TOP_LEVEL_ZNODES_MAX: usize = 100;

pub fn finish(job: &mut EnsembleJob<'_, '_>, args: &SecureEnsembleArgs) -> Result<()> {
    let dir = &args.issuer.dir;
    let members = preconditions::reach_checked(job, dir)?;
    if !start::is_complete(&members, args.port)? {
        return refuse("not all members use TLS yet; first run zkctl ensemble secure start");
    }
    let servers: Vec<_> = members.iter().map(|member| member.client_address(true)).collect();
    job.ctx.target = secured_setup::as_administrator(job, dir, &servers.join(","))?;
    let outdated = outdated_members(&members)?;
    let session = ClientSession::open(&job.ctx.target)?;
    let tree = TreeAccess::read(&session)?;
    session.close()?;

    if !outdated.is_empty() {
        lockouts::check(job, &members)?;
        check_hosts(&outdated)?;
    }
    if !outdated.is_empty() || tree.needs_protection {
        confirm(job, &outdated, &tree)?;
    }
    if !outdated.is_empty() {
        close_plaintext_ports(job, dir, &servers, &members, &outdated)?;
    }
    let has_own_acl = tree.root_acl != Acl::open()
        && tree.root_acl.iter().any(|entry| entry.perms != perms::READ);
    let description =
        if has_own_acl { "keep its own ACL" } else { "allow only administrators to write" };
    job.step("/", description, |job| {
        job.retry("/", |job| secured_setup::protect_root(job, dir, &servers.join(",")))
    })?;

    let mut summary = "The ensemble is secured.".to_owned();
    if has_own_acl && application::is_writable_by_anyone(&tree.root_acl) {
        summary += "\nEvery client that can log in can still create top-level znodes. To end that, \
                    run: zkctl acl set / world:anyone:r";
    }
    if !tree.open_subtrees.is_empty() {
        summary += &format!(
            "\nEvery client that can log in can still write to {}.\n\
             Once all instances of an application create private znodes, run: zkctl acl set -R \
             PATH x509:CN=NAME:cdrwa",
            printable(&tree.open_subtrees.join(", "))
        );
    }
    job.finish(&summary)
}

/// Returns the members that need a restart. A plaintext port may be defined only in the membership.
fn outdated_members(members: &[ManagedMember]) -> Result<Vec<&ManagedMember>> {
    let changed = members_to_advance(members, &with_access_control)?;
    let is_changed = |id| changed.iter().any(|member| member.listed.id == id);
    let outdated = members
        .iter()
        .filter(|member| member.endpoints.plain.is_some() || is_changed(member.listed.id));
    Ok(outdated.collect())
}

/// Who can write to the top of the tree.
#[derive(Default)]
struct TreeAccess {
    /// Whether the job would change the ACL of `/` or of a znode of the servers.
    needs_protection: bool,
    root_acl: Vec<Acl>,
    /// The top-level znodes that could be containers. Servers do not tell clients which ones are.
    possible_containers: Vec<String>,
    open_subtrees: Vec<String>,
    /// The ephemeral top-level znodes, which their owners could not create again.
    ephemerals: Vec<String>,
}

impl TreeAccess {
    fn read(session: &ClientSession) -> Result<TreeAccess> {
        session.sync("/")?;
        let mut tree = TreeAccess { root_acl: session.get_acl("/")?.0, ..TreeAccess::default() };
        for path in PROTECTED_ZNODES {
            tree.needs_protection |= session.get_acl(path)?.0 == Acl::open();
        }
        let names = BTreeSet::from_iter(session.children("/", false)?.0);
        for name in names.iter().filter(|name| *name != "zookeeper").take(TOP_LEVEL_ZNODES_MAX) {
            let path = child("/", name);
            let (acl, stat) = match session.get_acl(&path) {
                Err(failure) if failure.code == Some(Code::NO_NODE) => continue,
                result => result?,
            };
            if stat.ephemeral_owner != 0 {
                tree.ephemerals.push(path);
                continue;
            }
            // The server deletes a container once its last child is gone.
            if stat.num_children > 0 && stat.data_length == 0 {
                tree.possible_containers.push(path.clone());
            }
            if application::is_writable_by_anyone(&acl) {
                tree.open_subtrees.push(path);
            }
        }
        Ok(tree)
    }
}

/// Warns about the admin ports that will be unavailable, and about other ways to get access.
fn check_hosts(members: &[&ManagedMember]) -> Result<()> {
    for member in members {
        let conf = &member.conf;
        let next = with_access_control(member, &conf.document);
        new_host::check_ports(conf, &next, [])?;
        for (key, usual) in ACCESS_SETTINGS {
            if let Some(kept) = next.value(key).filter(|kept| !kept.eq_ignore_ascii_case(usual)) {
                let warning = format!(
                    "keeps {key}={kept}; if zkctl backup and zkctl sessions cannot reach its admin \
                     port, run zkctl ensemble restart --set {key}={usual}"
                );
                checks::warn(member.name(), &warning);
            }
        }
        let grants = secured_setup::existing_grants(conf)?;
        if !grants.is_empty() {
            checks::warn(
                member.name(),
                &format!("keeps giving access through {}", grants.join(", ")),
            );
        }
    }
    Ok(())
}

/// Asks before the changes, because a client that is not connected right now cannot be seen.
fn confirm(
    job: &EnsembleJob<'_, '_>,
    outdated: &[&ManagedMember],
    tree: &TreeAccess,
) -> Result<()> {
    let mut changes = Vec::new();
    let plain = outdated.iter().filter_map(|member| member.endpoints.plain.as_ref());
    for port in BTreeSet::from_iter(plain.map(|endpoint| endpoint.port)) {
        changes.push(format!("close port {port}"));
    }
    if !outdated.is_empty() {
        changes.push("require a certificate or a SASL login".to_owned());
        if outdated.iter().any(|member| preconditions::needs_administrator(member)) {
            changes.push("reject the SASL logins of unknown users".to_owned());
        }
        changes.push(
            "secure the admin port with HTTPS and client certificates, and open it on all \
             addresses unless the settings restrict it"
                .to_owned(),
        );
        changes.push("enforce quotas, even exceeded ones (see zkctl quota list)".to_owned());
    }
    if tree.needs_protection && tree.root_acl != Acl::open() {
        changes.push("protect /zookeeper".to_owned());
    } else if tree.needs_protection {
        changes.push(
            "protect the root, so that creating or deleting a top-level znode fails with NoAuth, \
             even if the znode exists"
                .to_owned(),
        );
        for path in &tree.ephemerals {
            let warning = "its owner cannot create this ephemeral znode again below a protected \
                           root; to keep that possible, first give / its own ACL with zkctl \
                           acl set";
            checks::warn(&printable(path), warning);
        }
        if !tree.possible_containers.is_empty() {
            let warning = "Curator's recipes create their parents as containers, which disappear \
                           when they are empty and cannot be created again below a protected \
                           root; if that applies, first run zkctl create PATH/keep, or, if PATH \
                           itself is the lock, run zkctl create PATH once it has disappeared";
            checks::warn(&printable(&tree.possible_containers.join(", ")), warning);
        }
    }
    job.confirm(&format!(
        "the job cannot see probes or clients that connect only occasionally, and it will {}",
        changes.join("; ")
    ))
}

/// Adds the administrator's user, and restarts the `outdated` members without a plaintext port.
fn close_plaintext_ports(
    job: &mut EnsembleJob<'_, '_>,
    dir: &Path,
    servers: &[String],
    members: &[ManagedMember],
    outdated: &[&ManagedMember],
) -> Result<()> {
    let restart =
        RollingRestart::prepare_with_unchecked_settings(job, members, SettingChanges::default())?;
    for member in outdated.iter().filter(|member| preconditions::needs_administrator(member)) {
        job.step(member.name(), &format!("save the user {ADMINISTRATOR}"), |_| {
            secured_setup::add_administrator(member.remote(), dir)
        })?;
    }
    // A member's line may have been given its port again since the first phase.
    advertised::withdraw(job, members, dir, servers)?;
    let description = "accept only TLS clients that log in, restart";
    restart.apply(job, outdated.to_vec(), description, &with_access_control)
}

fn with_access_control(_: &ManagedMember, settings: &PropertiesDocument) -> PropertiesDocument {
    let mut next = settings.clone();
    next.remove(|key| PLAINTEXT_KEYS.contains(&key));
    for (key, value) in ACCESS_SETTINGS {
        if settings.value(key).is_none_or(|old| old != value && !KEPT_KEYS.contains(&key)) {
            next.set(key, value);
        }
    }
    next
}
