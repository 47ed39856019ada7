//! Implements `ensemble add-user` and `ensemble remove-user`, which run `zkctl user` on each host.
//!
//! The first user and any change of administrators take effect only at a restart. A marker file
//! records that this restart is due, because a repeated job finds the users already changed.

use std::collections::BTreeMap;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

use zk_config::names::SASL_USERS;
use zk_secure::sasl::digest::user_lines;
use zkclient::Sasl;

use super::affected_clients::{AffectedClients, SessionFate, logged_in_as};
use super::args::{AddEnsembleUserArgs, EnsembleUserArgs};
use super::credentials::ADMINISTRATOR;
use super::job::EnsembleJob;
use super::members::{self, AvailableMembers, ManagedMember, query, zkctl};
use super::restart::{RollingRestart, SettingChanges};
use super::{checks, stores};
use crate::base::failure::{Result, exit, refuse};
use crate::commands::tls::authority::{self, KEY_MODE};
use crate::commands::user::is_superuser_key;
use crate::ensemble::remote::RemoteHost;
use crate::output::printer::print_notice;

const RESTART_MARKER: &str = "/run/zkctl-users-need-restart";

/// Adds a user or changes a password on every member.
pub fn add(job: &mut EnsembleJob<'_>, args: &AddEnsembleUserArgs) -> Result<()> {
    let name = &args.user.name;
    let members = members::reach_all(job)?;
    let mut edits = Vec::new();
    for member in &members {
        // `zkctl user add` makes these changes, and chooses the exact keys and values.
        let mut next = member.conf.document.clone();
        let is_super = list(member.remote())?.get(name) == Some(&true);
        if args.is_super && !is_super {
            next.set("superUser", name);
        }
        if next.value(SASL_USERS).is_none() {
            next.set(SASL_USERS, "users");
        }
        edits.push((&member.conf, next));
    }
    let mut needs_restart = edits.iter().any(|(conf, next)| conf.document != *next);
    checks::confirm_edits(job, edits)?;
    let password = if job.args.dry_run { String::new() } else { args.password.read()? };
    needs_restart |= is_restart_due(&members)?;
    let restart = needs_restart
        .then(|| RollingRestart::prepare(job, &members, SettingChanges::default()))
        .transpose()?;
    let is_own_directory = |ca| stores::certificates(&members[0], &[&ca]).is_ok();
    let has_password_file = name == ADMINISTRATOR
        && authority::read(&args.dir.join("ca.pem")).is_ok_and(is_own_directory);
    let mut changing = Vec::new();
    for member in members.iter().filter(|member| member.conf.document.value(SASL_USERS).is_some()) {
        if passwords(member)?.get(name).is_some_and(|previous| *previous != password) {
            changing.push(member);
        }
    }

    let clients =
        AffectedClients::announce(job, changing, SessionFate::Resumable, logged_in_as(name))?;
    for member in &members {
        job.step(member.name(), &format!("save the user {name}"), |_| {
            if needs_restart {
                mark_restart_due(member)?;
            }
            add_on_host(member.remote(), name, &password, args.is_super)?;
            if needs_restart { Ok(()) } else { member.reload() }
        })?;
    }
    if has_password_file {
        let file = args.dir.join(format!("{ADMINISTRATOR}.pw"));
        job.step(file.display(), "save the password", |_| {
            // The members already have the new password, and the directory may be read-only.
            if let Err(failure) = authority::write(&file, &format!("{password}\n"), KEY_MODE, true)
            {
                checks::warn(name, &format!("{failure}; save the new password there yourself"));
            }
            Ok(())
        })?;
    }
    complete(job, &members, restart)?;
    clients.confirm_gone(job);
    job.finish(&format!("{name} can log in on every member."))
}

/// Adds a user to one host's files.
pub fn add_on_host(remote: &RemoteHost, name: &str, password: &str, is_super: bool) -> Result<()> {
    let mut words = vec!["user", "add"];
    if is_super {
        words.push("--super");
    }
    words.extend(["--", name]);
    remote.run(&zkctl(&words), format!("{password}\n").as_bytes()).map(drop)
}

/// Removes a user from every reachable member that has it.
pub fn remove(job: &mut EnsembleJob<'_>, args: &EnsembleUserArgs) -> Result<()> {
    let name = &args.name;
    let available = members::reach_available(job)?;
    let members = &available.members;
    let mut needs_restart = is_restart_due(members)?;
    let consequence = format!("admits {name} until you repeat this job");
    let mut readable = Vec::new();
    let mut holders = Vec::new();
    for member in members {
        let mut users = match list(member.remote()) {
            Ok(users) => users,
            Err(failure) => {
                job.leave(format!("{} {consequence} ({failure})", member.name()));
                continue;
            }
        };
        readable.push(member);
        let Some(is_super) = users.remove(name) else { continue };
        if is_super && !users.values().any(|is_super| *is_super) {
            return refuse(format!(
                "{name} is the last administrator among the users of {}; first add another with \
                 zkctl ensemble add-user --super",
                member.name()
            ));
        }
        needs_restart |= is_super;
        holders.push(member.listed.id);
    }
    if matches!(&job.ctx.target.sasl, Some(Sasl::Digest { user, .. }) if user == name) {
        return refuse(format!("this command logs in as {name}; run it as another user"));
    }
    let edits = members.iter().map(|member| {
        let settings = &member.conf.document;
        let mut next = settings.clone();
        next.remove(|key| is_superuser_key(key) && settings.value(key) == Some(name));
        (&member.conf, next)
    });
    checks::confirm_edits(job, edits)?;
    if holders.is_empty() && available.missed.is_empty() && readable.len() == members.len() {
        print_notice(&format!("no member has a user named {name}"));
    }
    let restart =
        if needs_restart { prepare_restart_after_removal(job, &available)? } else { None };

    let clients = AffectedClients::announce(job, members, SessionFate::Ended, logged_in_as(name))?;
    for member in readable {
        job.step_or_leave(member.name(), &format!("remove the user {name}"), &consequence, |_| {
            if needs_restart {
                mark_restart_due(member)?;
            }
            if holders.contains(&member.listed.id) {
                member.remote().execute(&zkctl(&["user", "remove", "--", name]))?;
            }
            // This withdraws the login at once, even if a restart follows or is impossible.
            member.reload()
        })?;
    }
    for host in available.missed_hosts() {
        job.leave(format!("{host} {consequence}"));
    }
    clients.confirm_gone(job);
    complete(job, members, restart)?;
    job.finish(&format!("{name} is not in any member's users file."))
}

/// Returns a host's users, and whether each is an administrator.
pub fn list(remote: &RemoteHost) -> Result<BTreeMap<String, bool>> {
    query(remote, &zkctl(&["user", "list"]), |rows| {
        let rows = rows.as_array()?.iter();
        rows.map(|row| Some((row["user"].as_str()?.to_owned(), row["super"].as_bool()?))).collect()
    })
}

/// Prepares the restart that removes an administrator's name from the settings, or records why it has to wait.
fn prepare_restart_after_removal<'a>(
    job: &mut EnsembleJob<'_>,
    available: &'a AvailableMembers,
) -> Result<Option<RollingRestart<'a>>> {
    let prepared = match available.missed_hosts().next() {
        Some(host) => refuse(format!("{host} is unreachable")),
        None => RollingRestart::prepare(job, &available.members, SettingChanges::default()),
    };
    match prepared {
        Err(failure) if failure.exit_code != exit::UNCONFIRMED => {
            job.leave(format!(
                "the members cannot restart now ({failure}), so a new user with that name would be \
                 an administrator until you repeat this job"
            ));
            Ok(None)
        }
        prepared => prepared.map(Some),
    }
}

fn is_restart_due(members: &[ManagedMember]) -> Result<bool> {
    for member in members {
        if member.remote().has_file(RESTART_MARKER)? {
            return Ok(true);
        }
    }
    Ok(false)
}

fn mark_restart_due(member: &ManagedMember) -> Result<()> {
    member.remote().execute(&format!("touch {RESTART_MARKER}"))
}

/// Restarts the members if that is due, and confirms that they are in sync.
fn complete(
    job: &mut EnsembleJob<'_>,
    members: &[ManagedMember],
    restart: Option<RollingRestart<'_>>,
) -> Result<()> {
    let Some(restart) = restart else { return checks::confirm_in_sync(job, members) };
    restart.run(job)?;
    if !job.args.dry_run {
        for member in members {
            member.remote().execute(&format!("rm -f {RESTART_MARKER}"))?;
        }
    }
    Ok(())
}

/// Returns the password of each user in a member's users file.
pub fn passwords(member: &ManagedMember) -> Result<BTreeMap<String, String>> {
    let text = member.conf.read_named_file(SASL_USERS)?;
    let lines = user_lines(&text);
    let users = lines.filter(|line| !line.starts_with('#')).filter_map(|line| line.split_once(':'));
    Ok(users.map(|(name, password)| (name.to_owned(), password.to_owned())).collect())
}

/// Returns a checksum of each user's password on a member, which is valid only in this process.
pub fn password_checksums(member: &ManagedMember) -> Result<BTreeMap<String, u64>> {
    let hasher = BuildHasherDefault::<DefaultHasher>::default();
    let users = passwords(member)?.into_iter();
    Ok(users.map(|(name, password)| (name, hasher.hash_one(password))).collect())
}
