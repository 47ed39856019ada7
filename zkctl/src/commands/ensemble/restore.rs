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
use zk_config::names::DATA_DIR;
use zk_wire::tool_output::ERROR_PREFIX;

use super::args::RestoreEnsembleArgs;
use super::checks;
use super::job::{EnsembleJob, refuse};
use super::members::{self, ManagedMember, command_line, query};
use super::new_host::{self, SUMMARY_COMMAND};
use crate::base::failure::{CommandFailure, Result};
use crate::base::quoting::sh_quoted;
use crate::commands::cluster::{RECOVERY_EPOCH_INCREASE, StoredDataSummary};
use crate::output::printer::date;

const PROGRESS_FILE: &str = "restore-in-progress";
/// Stops the optional socket unit, which would start the server for the next client.
const STOP_SOCKET: &str = "systemctl stop zk-agent.socket 2> /dev/null || true";
/// Starts the socket unit if it is enabled. systemd refuses that while the server is running.
const START_SOCKET: &str = "systemctl is-active --quiet zk-agent || \
    ! systemctl is-enabled --quiet zk-agent.socket || systemctl start zk-agent.socket";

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
            return Ok(BackupSource {
                member,
                local_file: Some(backup.into()),
                path: "./0*".to_owned(),
            });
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
            return refuse(format!(
                "{}: unexpected output from zk-agent recover",
                self.member.name()
            ));
        };
        let warnings: Vec<&str> = lines
            .map(|line| line.trim_start_matches(ERROR_PREFIX).trim_start_matches("warning: "))
            .collect();
        if !warnings.is_empty() {
            summary.warning = Some(warnings.join("; "));
        }
        Ok(summary)
    }
}

/// Restores the backup, or finishes an interrupted restore of the same backup.
pub fn restore(job: &mut EnsembleJob<'_, '_>, args: &RestoreEnsembleArgs) -> Result<()> {
    let members = members::reach(job, members::list_even_if_stopped(job)?)?;
    let source = BackupSource::find(&args.backup, &members)?;
    let backup = source.recover("--dry-run")?;
    if let Some(warning) = &backup.warning {
        checks::warn(source.member.name(), warning);
    }
    let mut stored = Vec::new();
    for member in &members {
        check_can_start(member, &members)?;
        stored.push(summarize(member)?);
    }
    let progress_file = source.member.conf.sibling_path(PROGRESS_FILE);
    let backup_id = format!(" {} {}\n", backup.zxid, backup.time_ms);
    let data_epoch = |data: &Option<StoredDataSummary>| data.as_ref().map(|data| data.zxid.epoch());
    let mut progress_holders = Vec::new();
    let mut resumed = None;
    for member in &members {
        let progress = member.remote().read_file(&member.conf.sibling_path(PROGRESS_FILE))?;
        let progress = String::from_utf8_lossy(&progress);
        if !progress.is_empty() {
            progress_holders.push(member);
        }
        let reached_epoch = progress
            .split_once(' ')
            .and_then(|(epoch, _)| epoch.parse::<i64>().ok())
            .filter(|epoch| stored.iter().any(|data| data_epoch(data) >= Some(*epoch)));
        let Some(epoch) = reached_epoch else { continue };
        if !progress.ends_with(&backup_id) {
            return refuse_other_backup(member);
        }
        if args.epoch.is_none_or(|wanted| wanted == epoch) {
            resumed = Some((epoch, member));
        }
    }
    let resumed_epoch = resumed.map(|(epoch, _)| epoch);
    let epoch = match resumed_epoch {
        Some(epoch) => epoch,
        None => new_epoch(args, &backup, &stored)?,
    };
    let outdated = members.iter().zip(&stored).filter(|(_, data)| data_epoch(data) < Some(epoch));
    let outdated: Vec<_> = outdated.map(|(member, _)| member).collect();
    if !outdated.is_empty() {
        job.confirm(&format!(
            "restoring {} znodes as of {} discards all later writes on {} and ends all sessions. \
             First stop the clients, and shut down any former members",
            backup.recoverable_znodes,
            date(backup.time_ms),
            Vec::from_iter(outdated.iter().map(|member| member.name())).join(", ")
        ))?;
    }

    for member in &outdated {
        job.step(member.name(), "stop the server", |_| stop(member))?;
    }
    let is_restored_on = |member: &ManagedMember| {
        resumed_epoch.is_none() && member.listed.id == source.member.listed.id
    };
    if resumed_epoch.is_none() {
        // The new epoch could make an earlier record look like that of an unfinished restore.
        for member in &progress_holders {
            job.step(member.name(), "delete the record of an earlier restore", |_| {
                delete_progress(member)
            })?;
        }
        job.step(source.member.name(), &format!("restore the backup in epoch {epoch}"), |_| {
            source
                .member
                .remote()
                .install(&progress_file, format!("{epoch}{backup_id}").as_bytes())?;
            source.recover(&format!("--epoch {epoch}")).map(drop)
        })?;
    }
    for member in outdated.iter().filter(|member| !is_restored_on(member)) {
        job.step(member.name(), "set the old data aside", |_| {
            member.remote().execute(&command_line(&[
                "zk-agent",
                "set-aside",
                "--config",
                &member.conf.path,
            ]))
        })?;
    }
    let first = resumed.map_or(source.member, |(_, member)| member);
    start_all(job, &members, first)?;
    if !job.args.dry_run {
        confirm_restored(first, epoch)?;
    }
    // A failure here must not invite another run, which might find no record of this one.
    if !job.args.dry_run
        && let Err(failure) = delete_progress(first)
    {
        let file = first.conf.sibling_path(PROGRESS_FILE);
        checks::warn(&failure.message, &format!("delete {file} there"));
    }
    job.finish(match resumed_epoch {
        None => "The backup is restored, and all members are in sync. Start the clients.",
        Some(_) => {
            "The interrupted restore is finished, and any writes since then are kept. Start \
             the clients. To discard those writes instead, run this command again."
        }
    })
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

fn new_epoch(
    args: &RestoreEnsembleArgs,
    backup: &StoredDataSummary,
    stored: &[Option<StoredDataSummary>],
) -> Result<i64> {
    let highest =
        stored.iter().flatten().fold(backup.epoch, |highest, data| highest.max(data.epoch));
    match args.epoch {
        Some(epoch) if epoch <= highest => Err(CommandFailure::usage(format!(
            "--epoch {epoch}: a member or the backup has already reached epoch {highest}; specify a \
             higher one"
        ))),
        epoch => Ok(epoch.unwrap_or(highest + RECOVERY_EPOCH_INCREASE)),
    }
}

/// Starts the member that has the data, and then the others. Waits until all are in sync.
fn start_all(
    job: &mut EnsembleJob<'_, '_>,
    members: &[ManagedMember],
    first: &ManagedMember,
) -> Result<()> {
    let others = members.iter().filter(|member| member.listed.id != first.listed.id);
    for member in [first].into_iter().chain(others) {
        job.step(member.name(), "start the server", |_| {
            member.remote().execute(START_SOCKET)?;
            members::control_server(member.remote(), "start")
        })?;
    }
    if job.args.dry_run {
        return Ok(());
    }
    members.iter().try_for_each(|member| members::wait_until_synced(job, member.remote()))
}
