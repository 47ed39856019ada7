//! Implements `ensemble add-user` and `ensemble remove-user`, which run `zkctl user` on each host.
//!
//! The first user and any change of administrators take effect only at a restart. A marker file
//! records that this restart is due, because a repeated job finds the users already changed.

use std::collections::BTreeMap;

use zk_config::names::SASL_USERS;
use zkclient::Sasl;

use super::args::{AddEnsembleUserArgs, EnsembleUserArgs};
use super::checks;
use super::job::{EnsembleJob, refuse};
use super::members::{self, ManagedMember, query, zkctl};
use super::restart::{RollingRestart, SettingChanges};
use crate::base::failure::Result;
use crate::ensemble::remote::RemoteHost;
use crate::output::printer::print_notice;

const RESTART_MARKER: &str = "/run/zkctl-users-need-restart";

/// Adds a user or changes a password on every member.
pub fn add(job: &mut EnsembleJob<'_, '_>, args: &AddEnsembleUserArgs) -> Result<()> {
    let name = &args.user.name;
    let members = members::reach_all(job)?;
    let mut needs_restart = false;
    for member in &members {
        let is_super = list(member.remote())?.get(name) == Some(&true);
        needs_restart |= args.is_super && !is_super;
        needs_restart |= member.conf.document.value(SASL_USERS).is_none();
    }
    let password = if job.args.dry_run { String::new() } else { args.password.read()? };
    apply(job, &members, needs_restart, &format!("save the user {name}"), |member| {
        add_on_host(member.remote(), name, &password, args.is_super)
    })?;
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

/// Removes a user from every member that has it.
pub fn remove(job: &mut EnsembleJob<'_, '_>, args: &EnsembleUserArgs) -> Result<()> {
    let name = &args.name;
    let members = members::reach_all(job)?;
    let mut needs_restart = false;
    let mut holders = Vec::new();
    for member in &members {
        let mut users = list(member.remote())?;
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
    if holders.is_empty() {
        print_notice(&format!("no member has a user named {name}"));
    }
    apply(job, &members, needs_restart, &format!("remove the user {name}"), |member| {
        if holders.contains(&member.listed.id) {
            member.remote().execute(&zkctl(&["user", "remove", "--", name]))?;
        }
        Ok(())
    })?;
    job.finish(&format!("{name} is not in any member's users file."))
}

/// Returns a host's users, and whether each is an administrator.
pub fn list(remote: &RemoteHost) -> Result<BTreeMap<String, bool>> {
    query(remote, &zkctl(&["user", "list"]), |rows| {
        let rows = rows.as_array()?.iter();
        rows.map(|row| Some((row["user"].as_str()?.to_owned(), row["super"].as_bool()?))).collect()
    })
}

/// Changes the users of every member, and then reloads or restarts the servers.
fn apply(
    job: &mut EnsembleJob<'_, '_>,
    members: &[ManagedMember],
    mut needs_restart: bool,
    description: &str,
    change: impl Fn(&ManagedMember) -> Result<()>,
) -> Result<()> {
    for member in members {
        needs_restart |= member.remote().has_file(RESTART_MARKER)?;
    }
    let restart = needs_restart
        .then(|| RollingRestart::prepare(job, members, SettingChanges::default()))
        .transpose()?;
    for member in members {
        job.step(member.name(), description, |_| {
            if needs_restart {
                member.remote().execute(&format!("touch {RESTART_MARKER}"))?;
            }
            change(member)?;
            if needs_restart { Ok(()) } else { member.reload() }
        })?;
    }
    let Some(restart) = restart else { return checks::confirm_in_sync(job, members) };
    restart.run(job)?;
    if !job.args.dry_run {
        for member in members {
            member.remote().execute(&format!("rm -f {RESTART_MARKER}"))?;
        }
    }
    Ok(())
}
