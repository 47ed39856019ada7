//! Changes the members one at a time, and reverts a change that a server does not survive.
//!
//! A host keeps its old configuration in `zoo.cfg.before-restart` until its server has passed the
//! checks, so that a repeated job can still revert the change of an interrupted one.

use std::collections::BTreeMap;

use zk_wire::properties::PropertiesDocument;

use super::job::EnsembleJob;
use super::members::command_line;
use crate::base::failure::{Result, refuse};
use crate::ensemble::remote_config::RemoteConfig;

/// Returns a member's new settings. Applying it to its own result must change nothing.
pub type SettingsEdit<'a, M> = &'a dyn Fn(&M, &PropertiesDocument) -> PropertiesDocument;

/// A server whose configuration a job can change.
pub trait ConfiguredServer {
    fn id(&self) -> i64;

    /// Returns the configuration at the start of the job.
    fn conf(&self) -> &RemoteConfig;
}

/// A way to observe and restart the members, and the rolling changes that are built on it.
pub trait RollingChange {
    type Member: ConfiguredServer;

    /// Returns the leader's ID, or `None` if it is unknown.
    fn leader_id(&self, job: &mut EnsembleJob<'_>) -> Result<Option<i64>>;

    /// Returns whether a member may be missing from the quorum already.
    fn may_be_down(&self, member: &Self::Member) -> bool;

    /// Waits until the other members can keep a quorum without this one.
    fn wait_until_safe(&self, job: &mut EnsembleJob<'_>, member: &Self::Member) -> Result<()>;

    /// Waits while a member finds that it could not rejoin with its current files.
    fn wait_until_able_to_rejoin(&self, _: &mut EnsembleJob<'_>, _: &Self::Member) -> Result<()> {
        Ok(())
    }

    /// Restarts a member, and waits until it is back.
    fn restart_server(&self, job: &mut EnsembleJob<'_>, member: &Self::Member) -> Result<()>;

    /// Edits and restarts `members`, and stops at the first one that fails.
    fn apply(
        &self,
        job: &mut EnsembleJob<'_>,
        members: Vec<&Self::Member>,
        description: &str,
        edit: SettingsEdit<'_, Self::Member>,
    ) -> Result<()> {
        let mut interrupted = BTreeMap::new();
        for member in &members {
            if let Some(previous) = interrupted_change(*member, edit)? {
                interrupted.insert(member.id(), previous);
            }
        }
        let first_ids = Vec::from_iter(interrupted.keys().copied());
        self.for_each(job, members, &first_ids, description, |job, member| {
            self.change(job, member, edit, interrupted.remove(&member.id()))
        })
    }

    /// Runs a step for one member at a time, as soon as that member is safe to stop.
    ///
    /// The members that may be down come first, including `first_ids`, because no other member can
    /// be stopped until they are back. The leader comes last, so that there is only one election.
    fn for_each(
        &self,
        job: &mut EnsembleJob<'_>,
        mut remaining: Vec<&Self::Member>,
        first_ids: &[i64],
        description: &str,
        mut change: impl FnMut(&mut EnsembleJob<'_>, &Self::Member) -> Result<()>,
    ) -> Result<()> {
        while !remaining.is_empty() {
            let leader_id = self.leader_id(job)?;
            remaining.sort_by_cached_key(|member| {
                let may_be_down = first_ids.contains(&member.id()) || self.may_be_down(member);
                (!may_be_down, Some(member.id()) == leader_id)
            });
            let member = remaining.remove(0);
            job.step(&member.conf().remote.name, description, |job| {
                self.wait_until_safe(job, member)?;
                change(job, member)
            })?;
        }
        Ok(())
    }

    /// Edits and restarts one member. `previous` is the configuration that an interrupted run has
    /// already replaced.
    fn change(
        &self,
        job: &mut EnsembleJob<'_>,
        member: &Self::Member,
        edit: SettingsEdit<'_, Self::Member>,
        previous: Option<PropertiesDocument>,
    ) -> Result<()> {
        let remote = &member.conf().remote;
        let is_resumed = previous.is_some();
        let mut conf = member.conf().read_again()?;
        let previous = previous.unwrap_or_else(|| conf.document.clone());
        let next = edit(member, &conf.document);
        if next == previous {
            self.wait_until_able_to_rejoin(job, member)?;
            return self.restart_server(job, member);
        }

        let backup = backup_path(&conf);
        let remove_backup = command_line(&["rm", "-f", &backup]);
        conf.write_copy(&backup, &previous)?;
        conf.write(&next)?;
        // The new file decides, because the change may remove the obstacle. After an interruption,
        // the server may already use that file, and must be able to reach the rollback below.
        if !is_resumed && let Err(failure) = self.wait_until_able_to_rejoin(job, member) {
            conf.write(&previous)?;
            remote.execute(&remove_backup)?;
            return Err(failure);
        }
        let Err(failure) = self.restart_server(job, member) else {
            return remote.execute(&remove_backup);
        };

        job.ctx.check_interrupt()?;
        job.report(&remote.name, "restore the previous configuration, restart")?;
        if let Err(second) = conf.write(&previous) {
            return refuse(format!("{failure}; reverting to {backup} also failed: {second}"));
        }
        let restarted =
            self.wait_until_safe(job, member).and_then(|()| self.restart_server(job, member));
        let outcome = match restarted.and_then(|()| remote.execute(&remove_backup)) {
            Ok(()) => "is running with its previous configuration".to_owned(),
            Err(second) => format!(
                "has its previous configuration again, but its restart also failed: {second}"
            ),
        };
        refuse(format!("{failure}; {} {outcome}", remote.name))
    }
}

/// Returns the members whose servers are not yet known to run with the result of `edit`.
pub fn members_to_advance<'a, M: ConfiguredServer>(
    members: &'a [M],
    edit: SettingsEdit<'_, M>,
) -> Result<Vec<&'a M>> {
    let mut outdated = Vec::new();
    for member in members {
        let settings = &member.conf().document;
        if edit(member, settings) != *settings
            || interrupted_change(member, edit)?.is_some_and(|previous| previous != *settings)
        {
            outdated.push(member);
        }
    }
    Ok(outdated)
}

/// Returns whether a job was interrupted while it changed a configuration file.
pub fn was_interrupted(conf: &RemoteConfig) -> Result<bool> {
    conf.remote.has_file(&backup_path(conf))
}

/// Returns the configuration that an interrupted run of the same edit has replaced.
fn interrupted_change<M: ConfiguredServer>(
    member: &M,
    edit: SettingsEdit<'_, M>,
) -> Result<Option<PropertiesDocument>> {
    let conf = member.conf();
    let previous = PropertiesDocument::parse(&conf.remote.read_file(&backup_path(conf))?).ok();
    Ok(previous.filter(|previous| edit(member, previous).bytes() == conf.document.bytes()))
}

fn backup_path(conf: &RemoteConfig) -> String {
    format!("{}.before-restart", conf.path)
}
