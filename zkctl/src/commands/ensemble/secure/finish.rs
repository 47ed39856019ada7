//! Implements `ensemble secure finish`, which takes access away from anonymous clients, and makes
//! the applications' subtrees private.

use std::collections::BTreeSet;
use std::path::Path;

use zk_config::applications::{PROTECTED_ZNODES, is_writable_by_anyone};
use zk_config::names::{ADMIN_SWITCH, PRIVATE_SUBTREES};
use zk_wire::Acl;
use zk_wire::acl::perms;
use zk_wire::properties::PropertiesDocument;

use super::subtrees::{self, TopLevelZnodes};
use super::{advertised, lockouts, preconditions, start};
use crate::base::failure::{Result, refuse};
use crate::commands::ensemble::application_record::{self, ApplicationRecord};
use crate::commands::ensemble::args::SecureEnsembleArgs;
use crate::commands::ensemble::checks;
use crate::commands::ensemble::credentials::ADMINISTRATOR;
use crate::commands::ensemble::job::EnsembleJob;
use crate::commands::ensemble::members::ManagedMember;
use crate::commands::ensemble::new_host::{self, ADMIN_ADDRESS};
use crate::commands::ensemble::restart::{RollingRestart, SettingChanges};
use crate::commands::ensemble::rolling_change::{RollingChange, SettingsEdit, members_to_advance};
use crate::commands::ensemble::secured_setup::{self, ACCESS_SETTINGS, PLAINTEXT_KEYS};
use crate::commands::ensemble::session_passwords;
use crate::output::printer::printable;
use crate::session::client_session::ClientSession;

/// The settings of the admin port that keep their values, because they may restrict access to it.
const KEPT_KEYS: [&str; 2] = [ADMIN_SWITCH, ADMIN_ADDRESS];
/// The number of open or ephemeral top-level znodes that the job names. The rest are skipped.
const NAMED_ZNODES_MAX: usize = 100;

pub fn finish(job: &mut EnsembleJob<'_>, args: &SecureEnsembleArgs) -> Result<()> {
    let dir = &args.issuer.dir;
    let members = preconditions::reach_checked(job, dir)?;
    if !start::is_complete(&members, args.port)? {
        return refuse("not all members use TLS yet; first run zkctl ensemble secure start");
    }
    let servers: Vec<_> = members.iter().map(|member| member.client_address(true)).collect();
    job.ctx.target = secured_setup::as_administrator(job, dir, &servers.join(","))?;
    let outdated = outdated_members(&members, &with_private_subtrees)?;
    let unsecured = outdated_members(&members, &with_access_control)?;
    for member in &members {
        application_record::check_support(&member.conf, "first run zkctl ensemble upgrade")?;
    }
    let edits = outdated
        .iter()
        .map(|member| (&member.conf, with_private_subtrees(member, &member.conf.document)));
    checks::confirm_edits(job, edits)?;
    if !unsecured.is_empty() {
        lockouts::check(job, &members)?;
        lockouts::warn_of_plaintext_use(&members);
        check_hosts(&unsecured)?;
    }

    let mut record = ApplicationRecord::merged(&members)?;
    let session = ClientSession::open(&job.ctx.target)?;
    let top_level = TopLevelZnodes::read(&session)?;
    top_level.adopt_applications(dir, &mut record.paths);
    let root = RootAccess::read(&session)?;
    let mut changes = describe_restart(&unsecured);
    changes.extend(root.describe_change(&top_level));
    let to_close = Vec::from_iter(top_level.to_close(&record.paths).into_keys());
    if !to_close.is_empty() {
        changes.push(format!("close {} to other applications", to_close.join(", ")));
    }
    let enables_setting =
        members.iter().any(|member| !member.conf.document.is_on(PRIVATE_SUBTREES));
    if enables_setting {
        changes.push(format!("make each top-level znode protect its subtree ({PRIVATE_SUBTREES})"));
    }
    if !changes.is_empty() {
        let logins = subtrees::known_logins(dir, &members)?;
        top_level.warn_of_access(&session, &record.paths, &logins, enables_setting);
    }
    session.close()?;
    if !changes.is_empty() {
        let blind_spot = "cannot see all probes or clients that connect only occasionally, and it ";
        let blind_spot = if unsecured.is_empty() { "" } else { blind_spot };
        job.confirm(&format!("the job {blind_spot}will {}", changes.join("; ")))?;
    }

    record.publish(job)?;
    if !outdated.is_empty() {
        restart_secured(job, dir, &servers, &members, &outdated)?;
    }
    // Passwords have crossed the plaintext port. The root is protected only after this step, so an
    // interrupted job repeats it.
    if !unsecured.is_empty() || root.needs_protection {
        session_passwords::replace_key(job, &members)?;
    }
    let description =
        if root.has_own_acl() { "keep its own ACL" } else { "allow only administrators to write" };
    job.step("/", description, |job| {
        job.retry("/", |job| secured_setup::protect_root(job, dir, &servers.join(",")))
    })?;
    // Until now, a container could disappear, and a client could create a top-level znode.
    let session = ClientSession::open(&job.ctx.target)?;
    let top_level = TopLevelZnodes::read(&session)?;
    top_level.close(job, &session, &record.paths)?;
    session.close()?;
    job.finish(&summary(&root, &top_level.unclaimed(&record.paths)))
}

fn summary(root: &RootAccess, open_subtrees: &[&str]) -> String {
    let mut summary = "The ensemble is secured.".to_owned();
    if root.has_own_acl() && is_writable_by_anyone(&root.acl) {
        summary += "\nEvery client that can log in can still create top-level znodes. To end that, \
                    run: zkctl acl set / world:anyone:r";
    }
    if !open_subtrees.is_empty() {
        let named = &open_subtrees[..open_subtrees.len().min(NAMED_ZNODES_MAX)];
        summary += &format!(
            "\nEvery client that can log in can still write to {}.\n\
             To give such a znode to an application, run zkctl ensemble add-app NAME with all of \
             its paths, and repeat this job.",
            printable(&named.join(", "))
        );
    }
    summary
}

/// Returns the members that need a restart. A plaintext port may be defined only in the membership.
fn outdated_members<'a>(
    members: &'a [ManagedMember],
    edit: SettingsEdit<'_, ManagedMember>,
) -> Result<Vec<&'a ManagedMember>> {
    let changed = members_to_advance(members, edit)?;
    let is_changed = |id| changed.iter().any(|member| member.listed.id == id);
    let outdated = members
        .iter()
        .filter(|member| member.endpoints.plain.is_some() || is_changed(member.listed.id));
    Ok(outdated.collect())
}

/// Who can write to the root.
struct RootAccess {
    acl: Vec<Acl>,
    /// Whether the job would change the ACL of `/` or of a znode of the servers.
    needs_protection: bool,
}

impl RootAccess {
    fn read(session: &ClientSession) -> Result<RootAccess> {
        let mut root = RootAccess { acl: session.get_acl("/")?.0, needs_protection: false };
        for path in PROTECTED_ZNODES {
            root.needs_protection |= session.get_acl(path)?.0 == Acl::open();
        }
        Ok(root)
    }

    fn has_own_acl(&self) -> bool {
        self.acl != Acl::open() && self.acl.iter().any(|entry| entry.perms != perms::READ)
    }

    /// Describes the change for the confirmation, and warns about the znodes that it affects.
    fn describe_change(&self, top_level: &TopLevelZnodes) -> Option<String> {
        if self.acl != Acl::open() {
            return self.needs_protection.then(|| "protect /zookeeper".to_owned());
        }
        for path in top_level.ephemerals().take(NAMED_ZNODES_MAX) {
            let warning = "its owner cannot create this ephemeral znode again below a protected \
                           root; to keep that possible, first give / its own ACL with zkctl \
                           acl set";
            checks::warn(&printable(path), warning);
        }
        let change = "protect the root, so that only administrators can create or delete a \
                      top-level znode";
        Some(change.to_owned())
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
            let grants = grants.join(", ");
            checks::warn(member.name(), &format!("keeps giving access through {grants}"));
        }
    }
    Ok(())
}

/// Describes the changes to the members that still admit anonymous clients.
fn describe_restart(outdated: &[&ManagedMember]) -> Vec<String> {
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
    changes
}

/// Adds the administrator's user, and restarts the `outdated` members without a plaintext port.
fn restart_secured(
    job: &mut EnsembleJob<'_>,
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
    advertised::withdraw(job, members, dir, servers)?;
    let description = if outdated.iter().any(|member| member.endpoints.plain.is_some()) {
        "accept only TLS clients that log in, restart"
    } else {
        "apply the settings of the secured setup, restart"
    };
    restart.apply(job, outdated.to_vec(), description, &with_private_subtrees)
}

fn with_private_subtrees(
    member: &ManagedMember,
    settings: &PropertiesDocument,
) -> PropertiesDocument {
    let mut next = with_access_control(member, settings);
    if !next.is_on(PRIVATE_SUBTREES) {
        next.set(PRIVATE_SUBTREES, "true");
    }
    next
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
