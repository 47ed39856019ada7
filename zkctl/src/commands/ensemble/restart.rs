//! Restarts the members one at a time, and reverts a change that a server does not survive.
//!
//! A host keeps its old configuration in `zoo.cfg.before-restart` until its server has passed the
//! checks, so that a repeated job can still revert the change of an interrupted one.

use std::collections::BTreeMap;

use zk_config::keys::{self, is_membership_key};
use zk_config::names::{
    CLIENT_PORT, DATA_DIR, DATA_LOG_DIR, DYNAMIC_CONFIG_FILE, SECURE_CLIENT_PORT,
};
use zk_wire::Code;
use zk_wire::properties::{PropertiesDocument, is_secret};

use super::args::RestartArgs;
use super::checks;
use super::job::{EnsembleJob, refuse};
use super::members::{self, ListedMember, ManagedMember, command_line, zkctl};
use crate::base::failure::{CommandFailure, Result};
use crate::commands::safe_to_stop::CANNOT_REJOIN_FIELD;
use crate::ensemble::remote_config::RemoteConfig;
use crate::ensemble::rollout::restart_rank;
use crate::ensemble::servers::CONFIG_ZNODE;
use crate::output::printer::print_notice;
use crate::session::client_session::ClientSession;

/// Runs `ensemble restart`.
pub fn restart(job: &mut EnsembleJob<'_, '_>, args: &RestartArgs) -> Result<()> {
    let changes = SettingChanges::from_args(args)?;
    let changes_port =
        changes.0.iter().any(|(key, _)| key == CLIENT_PORT || key == SECURE_CLIENT_PORT);
    let is_reloadable = changes.is_reloadable();
    let members = members::reach_all(job)?;
    for key in &args.unset {
        if members.iter().all(|member| member.conf.document.value(key).is_none()) {
            checks::warn(key, "no member has this setting");
        }
    }
    let restart = RollingRestart::prepare(job, &members, changes)?;
    if changes_port {
        print_notice(
            "after a port change, update your context and the clients' connection strings",
        );
    }
    if is_reloadable {
        print_notice(
            "this job restarts every member, although a reload can usually apply this change; to \
             reload instead, edit zoo.cfg and run systemctl reload zk-agent on each member",
        );
    }
    restart.run(job)?;
    job.finish("All members have restarted and are in sync.")
}

/// The keys to change, each with its new value or with `None` to remove it.
#[derive(Default)]
pub struct SettingChanges(Vec<(String, Option<String>)>);

impl SettingChanges {
    fn from_args(args: &RestartArgs) -> Result<SettingChanges> {
        let mut changes: Vec<_> = args.unset.iter().map(|key| (key.clone(), None)).collect();
        for setting in &args.set {
            let (key, value) = setting
                .split_once('=')
                .ok_or_else(|| CommandFailure::usage("--set needs the form KEY=VALUE"))?;
            changes.push((key.trim().to_owned(), Some(value.trim().to_owned())));
        }
        for (key, value) in &changes {
            let is_allowed = |c: char| c.is_ascii_alphanumeric() || "._-".contains(c);
            let reason = if key.is_empty() || !key.chars().all(is_allowed) {
                "is not the name of a setting"
            } else if is_membership_key(key) || key == DYNAMIC_CONFIG_FILE {
                "changes the membership; use zkctl ensemble add-member or remove-member"
            } else if key == DATA_DIR || key == DATA_LOG_DIR {
                "would leave the data behind; use zk-agent move-data on each host"
            } else if is_secret(key) && value.is_some() {
                "is a secret, which other users can see in an argument; edit each member's file"
            } else {
                continue;
            };
            return Err(CommandFailure::usage(format!("{key:?} {reason}")));
        }
        Ok(SettingChanges(changes))
    }

    /// Returns whether there are changes, and all of them are to settings that a reload applies.
    fn is_reloadable(&self) -> bool {
        !self.0.is_empty()
            && self.0.iter().all(|(name, _)| keys::find(name).is_some_and(|key| key.reloads))
    }

    fn applied_to(&self, settings: &PropertiesDocument) -> PropertiesDocument {
        let mut settings = settings.clone();
        for (key, value) in &self.0 {
            match value {
                Some(value) => settings.set(key, value),
                None => settings.remove(|existing| existing == key),
            }
        }
        settings
    }

    fn describe_restart(&self) -> String {
        let changes = self.0.iter().map(|(key, value)| match value {
            Some(value) => format!("set {key}={value}, "),
            None => format!("remove {key}, "),
        });
        changes.collect::<String>() + "restart"
    }
}

/// Returns a member's new settings. Applying it to its own result must change nothing.
pub type SettingsEdit<'a> = &'a dyn Fn(&ManagedMember, &PropertiesDocument) -> PropertiesDocument;

/// A rolling restart that has passed its checks.
pub struct RollingRestart<'a> {
    members: &'a [ManagedMember],
    changes: SettingChanges,
    /// Whether the job has an administrator's rights, which a restart must not take away.
    is_administrator: bool,
    /// Whether there are enough voters to keep a quorum while one of them restarts.
    can_keep_quorum: bool,
    /// The members that their peers cannot connect to. They restart first, because the change may
    /// repair them, and no other member could rejoin until then.
    unreachable_ids: Vec<i64>,
}

impl<'a> RollingRestart<'a> {
    /// Checks the new configuration on every host, and checks that the job can log in.
    pub fn prepare(
        job: &mut EnsembleJob<'_, '_>,
        members: &'a [ManagedMember],
        changes: SettingChanges,
    ) -> Result<RollingRestart<'a>> {
        let changed =
            members.iter().map(|member| (&member.conf, changes.applied_to(&member.conf.document)));
        checks::check_settings(&changed.collect::<Vec<_>>())?;
        Self::prepare_with_unchecked_settings(job, members, changes)
    }

    /// Like [`Self::prepare`], for a job that replaces the program that judges the configuration.
    pub fn prepare_with_unchecked_settings(
        job: &mut EnsembleJob<'_, '_>,
        members: &'a [ManagedMember],
        changes: SettingChanges,
    ) -> Result<RollingRestart<'a>> {
        let Some(leader) = members.iter().find(|member| member.listed.is_leader) else {
            return refuse("the ensemble has no leader; see zkctl cluster status");
        };
        let unreachable = checks::unreachable_members(leader.remote())?;
        for (id, fault) in &unreachable {
            checks::warn(&format!("server {id}"), &format!("it {fault}"));
        }
        // An interrupted job may have left one member with a setting that rejects the login.
        let serving = members.iter().filter(|member| member.listed.is_serving);
        let is_administrator = serving
            .map(|member| log_in(job, member))
            .max_by_key(|login| login.as_ref().ok().copied())
            .expect("the leader is serving")
            .map_err(|failure| failure.with_context("a restart needs a context that can log in"))?;
        let can_keep_quorum = members.iter().filter(|member| member.listed.is_voter).count() >= 3;
        if !can_keep_quorum {
            job.confirm("with fewer than three voters, each restart interrupts the service")?;
        }
        let unreachable_ids = unreachable.into_keys().collect();
        Ok(RollingRestart { members, changes, is_administrator, can_keep_quorum, unreachable_ids })
    }

    /// Restarts every member, and stops at the first one that fails.
    pub fn run(&self, job: &mut EnsembleJob<'_, '_>) -> Result<()> {
        let edit = |_: &ManagedMember, settings: &_| self.changes.applied_to(settings);
        self.apply(job, Vec::from_iter(self.members), &self.changes.describe_restart(), &edit)
    }

    /// Restarts some of the members, with `edit` in place of the prepared changes.
    pub fn apply(
        &self,
        job: &mut EnsembleJob<'_, '_>,
        members: Vec<&ManagedMember>,
        description: &str,
        edit: SettingsEdit<'_>,
    ) -> Result<()> {
        let mut interrupted = BTreeMap::new();
        for member in &members {
            if let Some(previous) = interrupted_change(member, edit)? {
                interrupted.insert(member.listed.id, previous);
            }
        }
        let first_ids = Vec::from_iter(interrupted.keys().copied());
        self.for_each_of(job, members, &first_ids, description, |job, member| {
            self.change(job, member, edit, interrupted.remove(&member.listed.id))
        })
    }

    /// Runs a step for one member at a time, as soon as that member is safe to stop. The members
    /// that may be down come first, including `first_ids`, and the leader comes last.
    pub fn for_each(
        &self,
        job: &mut EnsembleJob<'_, '_>,
        first_ids: &[i64],
        description: &str,
        change: impl FnMut(&mut EnsembleJob<'_, '_>, &ManagedMember) -> Result<()>,
    ) -> Result<()> {
        self.for_each_of(job, Vec::from_iter(self.members), first_ids, description, change)
    }

    fn for_each_of(
        &self,
        job: &mut EnsembleJob<'_, '_>,
        mut remaining: Vec<&ManagedMember>,
        first_ids: &[i64],
        description: &str,
        mut change: impl FnMut(&mut EnsembleJob<'_, '_>, &ManagedMember) -> Result<()>,
    ) -> Result<()> {
        while !remaining.is_empty() {
            let leader_id = job.retry("ensemble", |job| self.leader(job))?.id;
            remaining.sort_by_key(|member| {
                let ListedMember { id, is_serving, .. } = member.listed;
                let may_be_down =
                    !is_serving || first_ids.contains(&id) || self.unreachable_ids.contains(&id);
                restart_rank(may_be_down, id == leader_id)
            });
            let member = remaining.remove(0);
            job.step(member.name(), description, |job| {
                self.wait_until_safe(job, member)?;
                change(job, member)
            })?;
        }
        Ok(())
    }

    fn leader(&self, job: &EnsembleJob<'_, '_>) -> Result<ListedMember> {
        let hosts: Vec<_> = self.members.iter().map(|member| member.name().to_owned()).collect();
        match members::list_from(job, &hosts)?.into_iter().find(|member| member.is_leader) {
            Some(leader) => Ok(leader),
            None => refuse("there is no leader"),
        }
    }

    fn change(
        &self,
        job: &mut EnsembleJob<'_, '_>,
        member: &ManagedMember,
        edit: SettingsEdit<'_>,
        previous: Option<PropertiesDocument>,
    ) -> Result<()> {
        let is_resumed = previous.is_some();
        let mut conf = member.conf.read_again()?;
        let previous = previous.unwrap_or_else(|| conf.document.clone());
        let next = edit(member, &conf.document);
        if next == previous {
            wait_until_able_to_rejoin(job, member)?;
            return self.restart_server(job, member);
        }

        let backup = backup_path(&conf);
        let remove_backup = command_line(&["rm", "-f", &backup]);
        member.remote().install(&backup, &previous.bytes())?;
        conf.write(&next)?;
        // The new file decides, because the change may remove the obstacle. After an interruption,
        // the server may already use that file, and must be able to reach the rollback below.
        if !is_resumed && let Err(failure) = wait_until_able_to_rejoin(job, member) {
            conf.write(&previous)?;
            member.remote().execute(&remove_backup)?;
            return Err(failure);
        }
        let Err(failure) = self.restart_server(job, member) else {
            return member.remote().execute(&remove_backup);
        };

        job.ctx.check_interrupt()?;
        job.report(member.name(), "restore the previous configuration, restart")?;
        let reverted = conf.write(&previous).and_then(|()| {
            self.wait_until_safe(job, member)?;
            self.restart_server(job, member)?;
            member.remote().execute(&remove_backup)
        });
        refuse(match reverted {
            Ok(()) => {
                format!("{failure}; {} is running with its previous configuration", member.name())
            }
            Err(second) => format!("{failure}; reverting to {backup} also failed: {second}"),
        })
    }

    /// Waits until the other members can keep a quorum without this one.
    pub fn wait_until_safe(
        &self,
        job: &mut EnsembleJob<'_, '_>,
        member: &ManagedMember,
    ) -> Result<()> {
        if !self.can_keep_quorum {
            return Ok(());
        }
        let check = zkctl(&["safe-to-stop", "--wait=2", &format!("--id={}", member.listed.id)]);
        job.retry(member.name(), |job| {
            job.args.remote.host(&self.leader(job)?.host)?.execute(&check)
        })
        .or_else(|failure| {
            refuse(format!("restarting {} could break the quorum: {failure}", member.name()))
        })
    }

    fn restart_server(&self, job: &mut EnsembleJob<'_, '_>, member: &ManagedMember) -> Result<()> {
        members::control_server(member.remote(), "restart")?;
        self.confirm_back(job, member)
    }

    /// Waits until a restarted member is in sync and accepts the job's login.
    pub fn confirm_back(
        &self,
        job: &mut EnsembleJob<'_, '_>,
        member: &ManagedMember,
    ) -> Result<()> {
        members::wait_until_synced(job, member.remote())?;
        // The restart may have changed the client port.
        let restarted = ManagedMember::read(job, member.listed.clone())?;
        let is_administrator = job.retry(member.name(), |job| log_in(job, &restarted))?;
        if self.is_administrator && !is_administrator {
            return refuse(format!("{} no longer accepts you as an administrator", member.name()));
        }
        Ok(())
    }
}

/// Waits while a serving member finds that it could not rejoin with its current files, which the
/// leader cannot see. Release 0.2.0 does not make this check, and so never delays the restart.
pub fn wait_until_able_to_rejoin(
    job: &mut EnsembleJob<'_, '_>,
    member: &ManagedMember,
) -> Result<()> {
    job.retry(member.name(), |_| {
        let verdict = members::own_stop_verdict(member.remote())?;
        if verdict[CANNOT_REJOIN_FIELD] == true {
            let reason = verdict["reason"].as_str().unwrap_or_default();
            return refuse(format!("{} is not safe to restart: {reason}", member.name()));
        }
        Ok(())
    })
}

/// Returns the members whose servers are not yet known to run with the result of `edit`.
pub fn members_to_advance<'a>(
    members: &'a [ManagedMember],
    edit: SettingsEdit<'_>,
) -> Result<Vec<&'a ManagedMember>> {
    let mut outdated = Vec::new();
    for member in members {
        let settings = &member.conf.document;
        if edit(member, settings) != *settings
            || interrupted_change(member, edit)?.is_some_and(|previous| previous != *settings)
        {
            outdated.push(member);
        }
    }
    Ok(outdated)
}

/// Returns whether a job was interrupted while it changed a member's settings.
pub fn was_interrupted(member: &ManagedMember) -> Result<bool> {
    member.remote().has_file(&backup_path(&member.conf))
}

/// Returns the configuration that an interrupted run of the same edit has replaced.
fn interrupted_change(
    member: &ManagedMember,
    edit: SettingsEdit<'_>,
) -> Result<Option<PropertiesDocument>> {
    let bytes = member.remote().read_file(&backup_path(&member.conf))?;
    let previous = PropertiesDocument::parse(&bytes).ok();
    Ok(previous.filter(|previous| edit(member, previous).bytes() == member.conf.document.bytes()))
}

fn backup_path(conf: &RemoteConfig) -> String {
    format!("{}.before-restart", conf.path)
}

/// Logs in to one member, and returns whether the session has an administrator's rights.
fn log_in(job: &EnsembleJob<'_, '_>, member: &ManagedMember) -> Result<bool> {
    let mut target = job.ctx.target.clone();
    target.servers = member.client_address(target.tls().is_some());
    let session = ClientSession::open(&target)?;
    // Only an administrator passes this znode's ACL. The impossible version prevents the write.
    let is_administrator = match session.set(CONFIG_ZNODE, None, i32::MIN) {
        Err(failure) if failure.code == Some(Code::NO_AUTH) => false,
        Err(failure) if failure.code != Some(Code::BAD_VERSION) => return Err(failure),
        _ => true,
    };
    session.close()?;
    Ok(is_administrator)
}
