//! Implements `ensemble restart`, and the rolling restart of the packaged service.

use zk_config::keys::{self, is_membership_key};
use zk_config::names::{
    CLIENT_PORT, DATA_DIR, DATA_LOG_DIR, DYNAMIC_CONFIG_FILE, SECURE_CLIENT_PORT,
};
use zk_wire::Code;
use zk_wire::properties::{PropertiesDocument, is_secret};

use super::args::RestartArgs;
use super::checks;
use super::job::EnsembleJob;
use super::members::{self, ListedMember, ManagedMember, zkctl};
use super::rolling_change::{ConfiguredServer, RollingChange};
use crate::base::failure::{Result, misuse, refuse};
use crate::commands::safe_to_stop::CANNOT_REJOIN_FIELD;
use crate::ensemble::remote_config::RemoteConfig;
use crate::ensemble::servers::CONFIG_ZNODE;
use crate::output::printer::print_notice;
use crate::session::client_session::ClientSession;

/// Runs `ensemble restart`.
pub fn restart(job: &mut EnsembleJob<'_>, args: &RestartArgs) -> Result<()> {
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
            let Some((key, value)) = setting.split_once('=') else {
                return misuse("--set needs the form KEY=VALUE");
            };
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
            return misuse(format!("{key:?} {reason}"));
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

impl ConfiguredServer for ManagedMember {
    fn id(&self) -> i64 {
        self.listed.id
    }

    fn conf(&self) -> &RemoteConfig {
        &self.conf
    }
}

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
        job: &mut EnsembleJob<'_>,
        members: &'a [ManagedMember],
        changes: SettingChanges,
    ) -> Result<RollingRestart<'a>> {
        let changed =
            members.iter().map(|member| (&member.conf, changes.applied_to(&member.conf.document)));
        let changed = Vec::from_iter(changed);
        checks::check_settings(&changed)?;
        checks::confirm_edits(job, changed)?;
        Self::prepare_with_unchecked_settings(job, members, changes)
    }

    /// Like [`Self::prepare`], for a job that replaces the program that judges the configuration.
    pub fn prepare_with_unchecked_settings(
        job: &mut EnsembleJob<'_>,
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
            .filter_map(|member| log_in(job, member).transpose())
            .max_by_key(|login| login.as_ref().ok().copied())
            .unwrap_or(Ok(false))
            .map_err(|failure| failure.with_context("a restart needs a context that can log in"))?;
        let can_keep_quorum = members.iter().filter(|member| member.listed.is_voter).count() >= 3;
        if !can_keep_quorum {
            job.confirm("with fewer than three voters, each restart interrupts the service")?;
        }
        let unreachable_ids = unreachable.into_keys().collect();
        Ok(RollingRestart { members, changes, is_administrator, can_keep_quorum, unreachable_ids })
    }

    /// Restarts every member, and stops at the first one that fails.
    pub fn run(&self, job: &mut EnsembleJob<'_>) -> Result<()> {
        let edit = |_: &ManagedMember, settings: &_| self.changes.applied_to(settings);
        self.apply(job, Vec::from_iter(self.members), &self.changes.describe_restart(), &edit)
    }

    fn leader(&self, job: &EnsembleJob<'_>) -> Result<ListedMember> {
        let hosts: Vec<_> = self.members.iter().map(|member| member.name().to_owned()).collect();
        let leader = members::list_from(job, &hosts)?.into_iter().find(|member| member.is_leader);
        leader.map_or_else(|| refuse("there is no leader"), Ok)
    }

    /// Waits until a restarted member is in sync and accepts the job's login.
    pub fn confirm_back(&self, job: &mut EnsembleJob<'_>, member: &ManagedMember) -> Result<()> {
        members::wait_until_synced(job, member.remote())?;
        // The restart may have changed the client port.
        let restarted = ManagedMember::read(job, member.listed.clone())?;
        let is_administrator = job.retry(member.name(), |job| log_in(job, &restarted))?;
        if self.is_administrator && is_administrator == Some(false) {
            return refuse(format!("{} no longer accepts you as an administrator", member.name()));
        }
        Ok(())
    }
}

impl RollingChange for RollingRestart<'_> {
    type Member = ManagedMember;

    fn leader_id(&self, job: &mut EnsembleJob<'_>) -> Result<Option<i64>> {
        Ok(Some(job.retry("ensemble", |job| self.leader(job))?.id))
    }

    fn may_be_down(&self, member: &ManagedMember) -> bool {
        !member.listed.is_serving || self.unreachable_ids.contains(&member.listed.id)
    }

    fn wait_until_safe(&self, job: &mut EnsembleJob<'_>, member: &ManagedMember) -> Result<()> {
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

    fn restart_server(&self, job: &mut EnsembleJob<'_>, member: &ManagedMember) -> Result<()> {
        members::control_server(member.remote(), "restart")?;
        self.confirm_back(job, member)
    }

    /// Asks the member itself, because the leader cannot see its files.
    fn wait_until_able_to_rejoin(
        &self,
        job: &mut EnsembleJob<'_>,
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
}

/// Logs in to one member, and returns whether the session has an administrator's rights. Returns
/// `None` for a leader that refuses all sessions.
fn log_in(job: &EnsembleJob<'_>, member: &ManagedMember) -> Result<Option<bool>> {
    if members::refuses_sessions(job, &member.conf)? {
        return Ok(None);
    }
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
    Ok(Some(is_administrator))
}
