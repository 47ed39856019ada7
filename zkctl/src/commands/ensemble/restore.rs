//! Implements `ensemble restore`, which replaces the data of all members with a backup.
//!
//! No server starts until one member has the backup's data and all others are empty. The members
//! keep their IDs, roles and settings, and their old data is set aside.
//!
//! While the job runs, the file `restore-in-progress` next to that one member's `zoo.cfg` has the
//! line `EPOCH ZXID TIME_MS`, with the new epoch and the backup's last transaction. A repeated job
//! keeps all data from that epoch or a later one, because clients may already have written to it.

use std::path::{Path, PathBuf};

use serde_json::Value;
use zk_config::names::{DATA_DIR, LOGIN_REQUIREMENTS};
use zk_status::markers::ERROR_PREFIX;
use zk_wire::{Acl, Zxid};

use super::application_record::{ApplicationRecord, has_private_subtrees};
use super::args::RestoreEnsembleArgs;
use super::checks;
use super::job::EnsembleJob;
use super::members::{self, ManagedMember, command_line, query};
use super::new_host::{self, SUMMARY_COMMAND};
use crate::base::failure::{CommandFailure, Result, misuse, refuse};
use crate::base::quoting::sh_quoted;
use crate::commands::cluster::{RECOVERY_EPOCH_INCREASE, StoredDataSummary};
use crate::output::acl_text;
use crate::output::printer::date;

pub const PROGRESS_FILE: &str = "restore-in-progress";
/// Stops the optional socket unit, which would start the server for the next client.
const STOP_SOCKET: &str = "systemctl stop zk-agent.socket 2> /dev/null || true";
/// Starts the socket unit if it is enabled. systemd refuses that while the server is running.
const START_SOCKET: &str = "systemctl is-active --quiet zk-agent || \
    ! systemctl is-enabled --quiet zk-agent.socket || systemctl start zk-agent.socket";
/// For an ensemble that requires a login but lacks the secured setup, whose applications may need
/// the open ACL.
const OPEN_ROOT_WARNING: &str = "the backup has an open ACL on /, so every application will be \
    able to create top-level znodes and delete empty ones; unless an application needs that, run \
    these commands afterward with this ensemble's context: zkctl acl set / world:anyone:r && \
    zkctl acl set /zookeeper world:anyone:r && zkctl acl set /zookeeper/quota world:anyone:r";

/// A backup, and the voter on which it is restored.
struct BackupSource<'a> {
    member: &'a ManagedMember,
    /// The file on this host, if the backup has to be copied to the member.
    local_file: Option<PathBuf>,
    /// The path on the member, as a word for the shell.
    path: String,
}

impl<'a> BackupSource<'a> {
    fn find(backup: &str, members: &'a [ManagedMember]) -> Result<BackupSource<'a>> {
        let mut voters = members.iter().filter(|member| member.listed.is_voter);
        if Path::new(backup).is_file() {
            let member = voters.next().expect("a membership has a voter");
            let path = "./0*".to_owned();
            return Ok(BackupSource { member, local_file: Some(backup.into()), path });
        }
        let on_member = backup.split_once(":/").and_then(|(host, path)| {
            let member =
                voters.find(|member| member.listed.is_on(host.trim_matches(['[', ']'])))?;
            Some(BackupSource { member, local_file: None, path: sh_quoted(&format!("/{path}")) })
        });
        on_member.ok_or_else(|| {
            CommandFailure::usage(format!(
                "{backup} is neither a file on this host nor MEMBER:/PATH for a voting member"
            ))
        })
    }

    /// Runs `zk-agent recover` on the backup with further options, and summarizes the backup.
    ///
    /// The summary's warning has everything that the command printed on standard error, because the
    /// JSON lacks the warning about its choice among several backups.
    fn recover(&self, options: &str) -> Result<StoredDataSummary> {
        let conf = sh_quoted(&self.member.conf.path);
        let script = format!(
            "zk-agent recover --json --config {conf} --from {} {options} 2> log || \
             {{ cat log >&2; exit 1; }}; cat log",
            self.path
        );
        let output = self.member.remote().run_with_files(self.local_file.as_slice(), &script)?;
        let output = String::from_utf8_lossy(&output);
        let mut lines = output.lines().filter(|line| !line.is_empty());
        let json: Value =
            serde_json::from_str(lines.next().unwrap_or_default()).unwrap_or_default();
        let Some(mut summary) = StoredDataSummary::from_json(&json) else {
            let name = self.member.name();
            return refuse(format!("{name}: unexpected output from zk-agent recover"));
        };
        let warnings: Vec<&str> = lines
            .map(|line| line.trim_start_matches(ERROR_PREFIX).trim_start_matches("warning: "))
            .collect();
        if !warnings.is_empty() {
            summary.warning = Some(warnings.join("; "));
        }
        Ok(summary)
    }

    /// Restores the backup, and prints any warning that the `dry_run` did not have. That run may
    /// have seen an outdated record of the applications' paths.
    fn restore(&self, epoch: i64, dry_run: &StoredDataSummary) -> Result<()> {
        let warning = self.recover(&format!("--epoch {epoch}"))?.warning;
        if let Some(warning) = warning.filter(|new| dry_run.warning.as_ref() != Some(new)) {
            checks::warn(self.member.name(), &warning);
        }
        Ok(())
    }

    /// Returns whether the backup gives an ensemble that requires a login an open root.
    fn opens_root(&self) -> bool {
        LOGIN_REQUIREMENTS.iter().any(|key| self.member.conf.document.is_on(key))
            && self.has_open_root().unwrap_or_else(|failure| {
                checks::warn("cannot read the backup's ACL of /", &failure.message);
                false
            })
    }

    /// Returns whether `/` has the open ACL in the backup. The job has no credentials with which it
    /// could ask the servers.
    fn has_open_root(&self) -> Result<bool> {
        let script = format!(
            "zk-agent snapshot --export --path / {} 2> log | head -n 1 | grep . || \
             {{ cat log >&2; false; }}",
            self.path
        );
        let output = self.member.remote().run_with_files(self.local_file.as_slice(), &script)?;
        let root: Value = serde_json::from_slice(&output).unwrap_or_default();
        Ok(root["path"] == "/" && root["acl"] == acl_text::to_json(&Acl::open()))
    }
}

/// What a member has on its disk before the job changes anything.
struct MemberState {
    /// The last transaction of the member's data, or `None` if the data cannot be read.
    zxid: Option<Zxid>,
    /// The highest epoch that the member has seen, including in data that was set aside.
    highest_epoch: i64,
    /// The contents of [`PROGRESS_FILE`], which are empty if there is no such file.
    progress: String,
}

impl MemberState {
    fn read(member: &ManagedMember) -> Result<MemberState> {
        let data = summarize(member)?;
        let progress = member.remote().read_file(&member.conf.sibling_path(PROGRESS_FILE))?;
        Ok(MemberState {
            zxid: data.as_ref().map(|data| data.zxid),
            highest_epoch: data.map_or(0, |data| data.epoch),
            progress: String::from_utf8_lossy(&progress).into_owned(),
        })
    }

    fn has_reached(&self, epoch: i64) -> bool {
        self.zxid.is_some_and(|zxid| zxid.epoch() >= epoch)
    }
}

/// The decision about which data to keep. Members are identified by their position in the list.
#[derive(Debug, PartialEq, Eq)]
struct RestorePlan {
    /// The epoch of the restored data.
    epoch: i64,
    /// The member on which an interrupted job has restored the backup, if this job continues it.
    resumed_from: Option<usize>,
    /// The members whose data is replaced.
    outdated: Vec<usize>,
    /// The outdated members that are not empty. They may have served their old data since an
    /// interruption.
    with_old_data: Vec<usize>,
}

#[derive(Debug, PartialEq, Eq)]
enum RestoreRefusal {
    /// This member has the record of an interrupted restore of another backup.
    OtherBackup { holder: usize },
    /// `--epoch` is not above the highest epoch of the members and the backup.
    UsedEpoch { wanted: i64, highest: i64 },
}

impl RestorePlan {
    /// Decides whether to continue an interrupted restore, or to discard all data. `backup_id` is
    /// the text that follows the epoch in this backup's [`PROGRESS_FILE`].
    fn decide(
        members: &[MemberState],
        backup_id: &str,
        backup_epoch: i64,
        wanted_epoch: Option<i64>,
    ) -> std::result::Result<RestorePlan, RestoreRefusal> {
        let mut resumed = None;
        for (index, MemberState { progress, .. }) in members.iter().enumerate() {
            let reached_epoch = progress
                .split_once(' ')
                .and_then(|(epoch, _)| epoch.parse::<i64>().ok())
                .filter(|epoch| members.iter().any(|member| member.has_reached(*epoch)));
            let Some(epoch) = reached_epoch else { continue };
            if !progress.ends_with(backup_id) {
                return Err(RestoreRefusal::OtherBackup { holder: index });
            }
            if wanted_epoch.is_none_or(|wanted| wanted == epoch) {
                resumed = Some((epoch, index));
            }
        }

        let highest =
            members.iter().map(|member| member.highest_epoch).fold(backup_epoch, i64::max);
        let epoch = match (resumed, wanted_epoch) {
            (Some((epoch, _)), _) => epoch,
            (None, Some(wanted)) if wanted <= highest => {
                return Err(RestoreRefusal::UsedEpoch { wanted, highest });
            }
            (None, wanted) => wanted.unwrap_or(highest + RECOVERY_EPOCH_INCREASE),
        };
        let outdated = (0..members.len()).filter(|index| !members[*index].has_reached(epoch));
        let with_old_data =
            outdated.clone().filter(|index| members[*index].zxid != Some(Zxid::ZERO));
        Ok(RestorePlan {
            epoch,
            resumed_from: resumed.map(|(_, index)| index),
            outdated: outdated.collect(),
            with_old_data: with_old_data.collect(),
        })
    }

    /// Describes the result of this plan for members with these names.
    fn summary(&self, names: &[&str]) -> String {
        if self.resumed_from.is_none() {
            return "The backup is restored, and all members are in sync. Start the clients."
                .to_owned();
        }
        if self.with_old_data.is_empty() {
            return "The interrupted restore is finished, and any writes since then are kept. Start \
                    the clients. To discard those writes instead, run this command again."
                .to_owned();
        }
        let names = Vec::from_iter(self.with_old_data.iter().map(|index| names[*index]));
        format!(
            "The interrupted restore is finished. The old data on {} is set aside, together with \
             any writes to it since the interruption. Start the clients.",
            names.join(", ")
        )
    }
}

/// Restores the backup, or finishes an interrupted restore of the same backup.
pub fn restore(job: &mut EnsembleJob<'_>, args: &RestoreEnsembleArgs) -> Result<()> {
    let members = members::reach(job, members::list_even_if_stopped(job)?)?;
    let source = BackupSource::find(&args.backup, &members)?;
    let backup = source.recover("--dry-run")?;
    if let Some(warning) = &backup.warning {
        checks::warn(source.member.name(), warning);
    }
    let applications = ApplicationRecord::merged(&members)?;
    let closes_root = applications.exists() && has_private_subtrees(&source.member.conf)?;
    let opens_root = !closes_root && source.opens_root();
    let mut states = Vec::new();
    for member in &members {
        check_can_start(member, &members)?;
        states.push(MemberState::read(member)?);
    }
    let progress_file = source.member.conf.sibling_path(PROGRESS_FILE);
    let backup_id = format!(" {} {}\n", backup.zxid, backup.time_ms);
    let plan = match RestorePlan::decide(&states, &backup_id, backup.epoch, args.epoch) {
        Ok(plan) => plan,
        Err(RestoreRefusal::OtherBackup { holder }) => {
            return refuse_other_backup(&members[holder]);
        }
        Err(RestoreRefusal::UsedEpoch { wanted, highest }) => {
            return misuse(format!(
                "--epoch {wanted}: a member or the backup has already reached epoch {highest}; \
                 specify a higher one"
            ));
        }
    };
    let epoch = plan.epoch;
    let resumed = plan.resumed_from.map(|index| &members[index]);
    let outdated = Vec::from_iter(plan.outdated.iter().map(|index| &members[*index]));
    if opens_root {
        job.confirm(OPEN_ROOT_WARNING)?;
    }
    if !outdated.is_empty() {
        job.confirm(&format!(
            "restoring {} znodes as of {} discards all later writes on {} and ends all sessions. \
             First stop the clients, and shut down any former members",
            backup.recoverable_znodes,
            date(backup.time_ms),
            Vec::from_iter(outdated.iter().map(|member| member.name())).join(", ")
        ))?;
    }

    if closes_root {
        applications.publish(job)?;
    }
    for member in &outdated {
        job.step(member.name(), "stop the server", |_| stop(member))?;
    }
    let is_restored_on =
        |member: &ManagedMember| resumed.is_none() && member.listed.id == source.member.listed.id;
    if resumed.is_none() {
        // The new epoch could make an earlier record look like that of an unfinished restore.
        for (member, _) in
            members.iter().zip(&states).filter(|(_, state)| !state.progress.is_empty())
        {
            job.step(member.name(), "delete the record of an earlier restore", |_| {
                delete_progress(member)
            })?;
        }
        job.step(source.member.name(), &format!("restore the backup in epoch {epoch}"), |_| {
            let progress = format!("{epoch}{backup_id}");
            source.member.remote().install(&progress_file, progress.as_bytes())?;
            source.restore(epoch, &backup)
        })?;
    }
    for member in outdated.iter().filter(|member| !is_restored_on(member)) {
        job.step(member.name(), "set the old data aside", |_| {
            member.remote().execute(&new_host::set_aside_script(&member.conf))
        })?;
    }
    let first = resumed.unwrap_or(source.member);
    start_all(job, &members, first)?;
    if !job.args.dry_run {
        confirm_restored(first, epoch)?;
        // A failure here must not invite another run, which might find no record of this one.
        if let Err(failure) = delete_progress(first) {
            let file = first.conf.sibling_path(PROGRESS_FILE);
            checks::warn(&failure.message, &format!("delete {file} there"));
        }
    }
    job.finish(&plan.summary(&Vec::from_iter(members.iter().map(ManagedMember::name))))
}

fn delete_progress(member: &ManagedMember) -> Result<()> {
    member.remote().execute(&command_line(&["rm", "-f", &member.conf.sibling_path(PROGRESS_FILE)]))
}

fn refuse_other_backup<T>(holder: &ManagedMember) -> Result<T> {
    refuse(format!(
        "the restore of another backup was interrupted, and clients may have written since; to \
         finish it, name that backup's own file, or to discard those writes, first delete {} on {}",
        holder.conf.sibling_path(PROGRESS_FILE),
        holder.name()
    ))
}

/// Fails if a member could not join the others with only its configuration files.
fn check_can_start(member: &ManagedMember, members: &[ManagedMember]) -> Result<()> {
    if !member.is_configured_with(members.iter().map(|member| &member.listed)) {
        return refuse(format!(
            "the configuration of {} has another membership; run zkctl cluster save-list there, or \
             correct its server lines",
            member.name()
        ));
    }
    member.conf.check(&member.conf.document).map(drop)
}

/// Stops a member, and prepares its directories if they were lost together with the data.
fn stop(member: &ManagedMember) -> Result<()> {
    member.remote().execute(STOP_SOCKET)?;
    members::control_server(member.remote(), "stop")?;

    let settings = &member.conf.document;
    let mut script = vec!["umask 022".to_owned()];
    for directory in new_host::custom_directories(settings) {
        let mut steps = new_host::create_directory_script(&directory);
        let quoted = sh_quoted(&directory);
        if settings.path(DATA_DIR) == Some(directory) {
            steps = format!("{steps} && echo {} > {quoted}/myid", member.listed.id);
        }
        script.push(format!(
            "if ! ls -I lost+found {quoted} 2> /dev/null | grep .; then {steps}; fi"
        ));
    }
    member.remote().execute(&script.join(" && "))
}

/// Fails if the server has started with other data than the job has restored.
fn confirm_restored(member: &ManagedMember, epoch: i64) -> Result<()> {
    if summarize(member)?.is_some_and(|data| data.zxid.epoch() < epoch) {
        return refuse(format!(
            "{} has started with its old data, probably because its data disk was not mounted \
             during the restore; keep the clients stopped",
            member.name()
        ));
    }
    Ok(())
}

/// Summarizes a member's data. Returns `None` if the data cannot be read.
fn summarize(member: &ManagedMember) -> Result<Option<StoredDataSummary>> {
    let script = format!("{SUMMARY_COMMAND} {} || echo null", sh_quoted(&member.conf.path));
    query(member.remote(), &script, |json| match json {
        Value::Null => Some(None),
        json => StoredDataSummary::from_json(&json).map(Some),
    })
}

/// Starts the member that has the data, and then the others. Waits until all are in sync.
fn start_all(
    job: &mut EnsembleJob<'_>,
    members: &[ManagedMember],
    first: &ManagedMember,
) -> Result<()> {
    let others = members.iter().filter(|member| member.listed.id != first.listed.id);
    for member in [first].into_iter().chain(others) {
        job.step(member.name(), "start the server", |_| {
            member.remote().execute(START_SOCKET)?;
            members::control_server(member.remote(), "enable --now")
        })?;
    }
    if job.args.dry_run {
        return Ok(());
    }
    members.iter().try_for_each(|member| members::wait_until_synced(job, member.remote()))
}

#[cfg(test)]
mod tests {
    use super::*;

    const BACKUP_ID: &str = " 0x200000007 99\n";
    const RECORD: &str = "1005 0x200000007 99\n";
    const OTHER_RECORD: &str = "1005 0x200000008 99\n";
    const OLD: Option<i32> = Some(5);
    const EMPTY: Option<i32> = Some(0);
    const RESTORED: Option<i32> = Some(1005);
    const UNREADABLE: Option<i32> = None;

    /// Decides for three members with data from these epochs. The first member has the record.
    fn decide(
        epochs: [Option<i32>; 3],
        record: &str,
        wanted_epoch: Option<i64>,
    ) -> std::result::Result<RestorePlan, RestoreRefusal> {
        let mut members = epochs.map(|epoch| MemberState {
            zxid: epoch.map(|epoch| Zxid::new(epoch, 0)),
            highest_epoch: epoch.unwrap_or(0).into(),
            progress: String::new(),
        });
        members[0].progress = record.to_owned();
        RestorePlan::decide(&members, BACKUP_ID, 2, wanted_epoch)
    }

    #[test]
    fn only_data_from_an_interrupted_restore_of_the_same_backup_is_kept() {
        let discards_all = |epoch| Ok((epoch, None, vec![0, 1, 2]));
        let resumes = |outdated: &[usize]| Ok((1005, Some(0), outdated.to_vec()));
        let used = |wanted, highest| Err(RestoreRefusal::UsedEpoch { wanted, highest });
        for (epochs, record, wanted_epoch, expected) in [
            ([OLD; 3], "", None, discards_all(1005)),
            ([OLD; 3], "", Some(6), discards_all(6)),
            ([OLD; 3], "", Some(5), used(5, 5)),
            ([UNREADABLE; 3], "", None, discards_all(1002)),
            ([EMPTY; 3], "", Some(2), used(2, 2)),
            // The job was interrupted before it restored the backup.
            ([OLD; 3], RECORD, None, discards_all(1005)),
            ([OLD; 3], OTHER_RECORD, None, discards_all(1005)),
            // The job was interrupted after it had restored the backup.
            ([RESTORED, OLD, UNREADABLE], RECORD, None, resumes(&[1, 2])),
            ([RESTORED, Some(1006), EMPTY], RECORD, Some(1005), resumes(&[2])),
            ([UNREADABLE, RESTORED, RESTORED], RECORD, None, resumes(&[0])),
            ([RESTORED; 3], RECORD, Some(2000), discards_all(2000)),
            ([RESTORED; 3], RECORD, Some(1004), used(1004, 1005)),
            ([RESTORED; 3], OTHER_RECORD, None, Err(RestoreRefusal::OtherBackup { holder: 0 })),
            // The earlier job has finished.
            ([RESTORED; 3], "", None, discards_all(2005)),
        ] {
            let decision = decide(epochs, record, wanted_epoch)
                .map(|plan| (plan.epoch, plan.resumed_from, plan.outdated));
            assert_eq!(decision, expected, "{epochs:?} {record:?} {wanted_epoch:?}");
        }
    }

    #[test]
    fn writes_are_reported_as_kept_only_if_no_member_had_its_old_data() {
        for (epochs, expected) in [
            ([RESTORED; 3], "any writes since then are kept"),
            ([RESTORED, EMPTY, EMPTY], "any writes since then are kept"),
            ([RESTORED, EMPTY, OLD], "The old data on c is set aside"),
            ([RESTORED, UNREADABLE, OLD], "The old data on b, c is set aside"),
        ] {
            let summary = decide(epochs, RECORD, None).unwrap().summary(&["a", "b", "c"]);
            assert!(summary.contains(expected), "{epochs:?}: {summary}");
        }
    }
}
