//! Implements `zk-agent backup`, which copies a server's data up to its last committed transaction.

use std::io::{IsTerminal, stdout};
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use nix::errno::Errno;
use nix::sys::stat::{Mode, umask};
use nix::unistd::{fsync, getegid};
use zk_config::private_output::close_stdout_to_others;
use zk_wire::Zxid;

use crate::admin::directory_id::BackupOutcome;
use crate::commands::backup_upload::RcloneRemote;
use crate::commands::history::state_before;
use crate::commands::server_query::{committed_log, report_backup, storage_problem};
use crate::commands::tools::backup_writer::{
    BackupOptions, BackupSummary, stream_backup, write_backup,
};
use crate::commands::tools::run::ToolError;
use crate::disk::directory::layout::list_segments;
use crate::disk::directory::paths::DataPaths;
use crate::disk::error::IoErrorContext;
use crate::disk::log::committed::CommittedLog;
use crate::history::HistoryMoment;
use crate::service::logging::print_message;
use crate::settings::offline::OfflineToolSettings;
use crate::sys::clock;

/// Writes a backup into the directory `to`, or to standard output if `to` is `-`, and returns the
/// text to print.
///
/// The backup contains the latest state, unless `before` selects an earlier state. With a
/// `remote`, the backup is reported to the server only after it has been uploaded.
pub fn run(
    settings: &OfflineToolSettings,
    to: &Path,
    keep: Option<usize>,
    before: Option<HistoryMoment>,
    remote: Option<&RcloneRemote>,
) -> Result<String, ToolError> {
    let to_stdout = to == Path::new("-");
    if to_stdout && (keep.is_some() || remote.is_some() || stdout().is_terminal()) {
        return Err(ToolError::Usage(
            "--to - needs a file or a pipe as standard output, and cannot be used with --keep or \
             --upload"
                .into(),
        ));
    }

    if to_stdout {
        close_stdout_to_others().map_err(|error| ToolError::Usage(error.to_string()))?;
    }

    // Backups of a replaced server would look current, and displace the last useful ones.
    DataPaths::new(&settings.data_dir, Some(&settings.log_dir)).check_not_replaced()?;

    // A backup contains all data regardless of ACLs, so its file permissions must be at least as
    // strict as those of the transaction log.
    let inherited_umask = umask(Mode::S_IRWXG | Mode::S_IRWXO);
    if group_can_read_log(settings, to) {
        umask(inherited_umask | Mode::S_IWGRP | Mode::S_IRWXO);
    }

    let past_state = before.map(|moment| state_before(settings, moment)).transpose()?;
    let is_newest = past_state.is_none();
    let committed = if is_newest { committed_log(settings) } else { None };
    let is_incomplete = committed.is_some_and(|log| log.warning().is_some());
    let problem = committed.and_then(|_| storage_problem(settings));
    let options = BackupOptions {
        data_dir: &settings.data_dir,
        log_dir: &settings.log_dir,
        through: committed.map(|log| log.through),
        to,
        // A backup that is known to be incomplete must not displace others.
        keep: if is_incomplete { None } else { keep },
        now_ms: clock::now().wall_ms,
        is_confirmed: committed.is_some() && !is_incomplete && problem.is_none(),
    };
    let backup = if to_stdout {
        let written = stream_backup(&options, past_state, &settings.core, &mut stdout().lock())?;
        sync_stdout().context("sync", Path::new("standard output"))?;
        written
    } else {
        write_backup(&options, past_state, &settings.core)?
    };

    let uploaded = remote.map(|remote| remote.upload(&backup)).transpose();
    if uploaded.is_err() && committed.is_some() {
        report_backup(settings, BackupOutcome::UploadFailed);
    }
    let uploaded = uploaded?;

    let BackupSummary { path, zxid, znodes, removed, member_id } = backup;
    if is_newest {
        match staleness_warning(problem, committed, member_id, zxid) {
            Some(warning) => {
                let is_kept = keep.is_some() && removed.is_empty();
                let kept = if is_kept { "; no older backup was removed" } else { "" };
                print_message(&format!("warning: {warning}{kept}"));
            }
            None if committed.is_some() => report_backup(settings, BackupOutcome::Stored),
            None => {}
        }
    }

    let mut text = format!("backup={} zxid={zxid} znodes={znodes}\n", path.display());
    if to_stdout {
        print_message(text.trim_end());
        text.clear();
    }
    if let Some(object) = uploaded {
        text.push_str(&format!("uploaded={object}\n"));
    }
    for path in removed {
        text.push_str(&format!("removed={}\n", path.display()));
    }
    Ok(text)
}

/// Returns a warning if a backup that ends at `zxid` may differ from the ensemble's latest state.
fn staleness_warning(
    storage_problem: Option<String>,
    committed: Option<CommittedLog>,
    member_id: Option<i64>,
    zxid: Zxid,
) -> Option<String> {
    if let Some(warning) = committed.and_then(|log| log.warning()) {
        return Some(warning);
    }
    let member = member_id?;
    if committed.is_none() {
        return Some(format!(
            "server {member} is not serving or cannot be reached, so its latest transactions up \
             to {zxid} may not be committed, and it may lack committed transactions after {zxid}"
        ));
    }
    // A member that cannot write its log stops applying transactions, while the others continue.
    let problem = storage_problem?;
    Some(format!(
        "server {member} is unhealthy ({problem}), so the backup may lack committed transactions \
         after {zxid}; back up another member"
    ))
}

/// Syncs standard output if it is redirected to a file.
fn sync_stdout() -> std::io::Result<()> {
    match fsync(stdout()) {
        Err(Errno::EINVAL | Errno::EROFS | Errno::EOPNOTSUPP) => Ok(()),
        synced => Ok(synced?),
    }
}

/// Returns whether the group that will own a backup in `to` can already read the transaction log.
fn group_can_read_log(settings: &OfflineToolSettings, to: &Path) -> bool {
    let to = Path::new(".").join(to);
    let Some(existing) = to.ancestors().find_map(|dir| dir.canonicalize().ok()) else {
        return false;
    };
    let group = match existing.metadata() {
        Ok(metadata) if metadata.mode() & libc::S_ISGID != 0 => metadata.gid(),
        _ => getegid().as_raw(),
    };

    let logs = DataPaths::new(&settings.data_dir, Some(&settings.log_dir)).logs;
    let newest = list_segments(&logs).unwrap_or_default().pop();
    let Some(segment) = newest.and_then(|(_, path)| path.canonicalize().ok()) else { return false };
    let can_enter = |dir: &Path| {
        dir.metadata().is_ok_and(|metadata| {
            let execute_bit = if metadata.gid() == group { libc::S_IXGRP } else { libc::S_IXOTH };
            metadata.mode() & execute_bit != 0
        })
    };
    // A common ancestor directory restricts access to the backup and the log equally.
    segment
        .metadata()
        .is_ok_and(|metadata| metadata.gid() == group && metadata.mode() & libc::S_IRGRP != 0)
        && segment.ancestors().skip(1).all(|dir| existing.starts_with(dir) || can_enter(dir))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_members_backup_is_suspect_unless_its_server_is_serving_and_healthy() {
        let temp = tempfile::tempdir().unwrap();
        let log = CommittedLog::wait_for(&DataPaths::new(temp.path(), None), Zxid::ZERO);
        for (problem, committed, member_id, expected) in [
            (None, Some(log), Some(2), None),
            (None, None, None, None),
            (Some("full"), Some(log), None, None),
            (None, None, Some(2), Some("server 2 is not serving or cannot be reached")),
            (Some("full"), Some(log), Some(2), Some("server 2 is unhealthy (full)")),
        ] {
            let warning =
                staleness_warning(problem.map(str::to_owned), committed, member_id, Zxid(1));
            assert_eq!(warning.as_deref().and_then(|text| text.split(',').next()), expected);
        }
    }
}
