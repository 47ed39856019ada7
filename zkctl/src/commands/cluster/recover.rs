//! Implements `cluster recover`, which creates a new ensemble from local data or a backup.
//!
//! A partitioned member is indistinguishable from a failed one, so the operator must confirm that
//! all unreachable members are shut down.

use std::ffi::OsString;
use std::path::Path;

use tempfile::NamedTempFile;
use zk_wire::Zxid;
use zk_wire::ensemble::Ensemble;

use super::args::RecoverArgs;
use super::change::{DataDirAction, RECONFIG_ENABLED, ServerChange, confirm};
use super::local_server::{LocalServerConfig, StoredDataSummary};
use super::peers::{self, RECOVERY_EPOCH_INCREASE, RunningPeer};
use crate::base::failure::{Result, misuse, refuse};
use crate::base::host::file_failure;
use crate::output::printer::{date, print_notice, printable};
use crate::session::context::CommandContext;

/// Recovers the data in a higher epoch, and starts the local server on it.
pub fn recover(ctx: &mut CommandContext, args: &RecoverArgs) -> Result<()> {
    let local = LocalServerConfig::read(ctx, &args.local)?;
    let new = if args.hosts.is_empty() {
        None
    } else {
        Some(args.ports.membership(&args.hosts, args.id, local.allows_plaintext())?)
    };
    let reads_stdin = args.from.as_deref() == Some(Path::new("-"));
    let piped = if reads_stdin { Some(spool_stdin(&local)?) } else { None };
    let from = piped.as_ref().map(NamedTempFile::path).or(args.from.as_deref());
    let options: Vec<OsString> = match from {
        Some(path) => vec!["--from".into(), path.into()],
        None => Vec::new(),
    };
    let with_epoch =
        |epoch: i64| [&options[..], &["--epoch".into(), epoch.to_string().into()]].concat();
    let stored = local.summarize_data(&args.epoch.map_or(options.clone(), with_epoch))?;

    let peer_epoch_max = check_peers(ctx, args, &local, new.as_ref(), &stored)?;
    let epoch = args.epoch.unwrap_or(peer_epoch_max.max(stored.epoch) + RECOVERY_EPOCH_INCREASE);
    if epoch <= peer_epoch_max {
        return misuse(format!(
            "--epoch {epoch}: a member has already reached epoch {peer_epoch_max}; specify a \
             higher one"
        ));
    }

    let options = with_epoch(epoch);
    let mut change = match &new {
        Some((membership, id)) => {
            ServerChange::member(&local, membership, *id, DataDirAction::Recover(options))
        }
        None => ServerChange::standalone(&local, None, DataDirAction::Recover(options)),
    };
    if args.hosts.len() == 1 {
        change.settings.set("standaloneEnabled", "false");
    }
    change.check_repair(&local)?;

    if let Some(warning) = &stored.warning {
        print_notice(&format!("warning: {}", printable(warning)));
    }
    let StoredDataSummary { zxid, recoverable_znodes: znodes, time_ms, .. } = stored;
    print_notice(&format!(
        "recovering {znodes} client znodes as of zxid {zxid}, {}: later writes are lost, and so \
         are all sessions",
        date(time_ms)
    ));
    if local.membership.is_some() || new.is_some() {
        // After a recovery with one host, `cluster init` could restart the old quorum.
        let command = if args.hosts.len() == 1 { "reset" } else { "init" };
        print_notice(&format!(
            "unreachable old members must stay shut down until you run cluster {command} on them, \
             because a quorum of them would serve the old data. Old ZooKeeper servers must never \
             be restarted"
        ));
    }
    if !args.yes && !args.local.dry_run {
        confirm(false)?;
        // Check again, because the operator may have taken a long time to answer.
        check_peers(ctx, args, &local, new.as_ref(), &stored)?;
    }

    let Some(local) = change.apply(ctx, &local)? else { return Ok(()) };
    if args.hosts.len() < 2 {
        local.wait_until_serving(ctx)?;
        let next = if args.hosts.is_empty() {
            "to form an ensemble, run zkctl cluster init here first, and then on the other hosts"
        } else {
            "add the other hosts with zkctl ensemble add-member or zkctl cluster join"
        };
        ctx.print_progress(&format!(
            "the server is serving on its own in epoch {epoch} or later; {next}"
        ));
        return Ok(());
    }
    let mut words = [args.hosts.clone(), args.ports.non_default_options()].concat();
    if local.settings.is_on(RECONFIG_ENABLED) {
        words.push("--reconfig".to_owned());
    }
    let next = format!("on each of the other hosts, run: zkctl cluster init {}", words.join(" "));
    ctx.print_progress(&format!("the server has started in epoch {epoch}; {next}"));
    Ok(())
}

/// Saves standard input in a private file, because the backup is read twice.
fn spool_stdin(local: &LocalServerConfig<'_>) -> Result<NamedTempFile> {
    let directory =
        if local.data_dir.is_dir() { local.data_dir.clone() } else { std::env::temp_dir() };
    let saved = NamedTempFile::new_in(&directory)
        .and_then(|mut file| std::io::copy(&mut std::io::stdin(), &mut file).map(|_| file));
    saved.map_err(|error| file_failure(&directory, &error))
}

/// Checks that no old or new member makes the recovery unsafe, and returns the highest epoch that
/// any of them has accepted.
fn check_peers(
    ctx: &CommandContext,
    args: &RecoverArgs,
    local: &LocalServerConfig<'_>,
    new: Option<&(Ensemble, i64)>,
    stored: &StoredDataSummary,
) -> Result<i64> {
    let is_backup = args.from.is_some();
    if !is_backup
        && local.running().is_some_and(|state| state.is_serving && state.data_problem.is_none())
    {
        return refuse(
            "this server is serving, so it has a quorum; if the others have only just stopped, \
             try again after syncLimit has passed. To restore a backup, specify --from",
        );
    }

    // The configuration file may lack members that have joined since it was written.
    let last_active = local.id.and(stored.members.clone());
    let own = [last_active, local.active_membership(), local.membership.clone()];
    let own = own.into_iter().flatten().map(|membership| (membership, local.id, false));
    let mut asked = Vec::new();
    let mut epoch = 0;
    for (mut membership, local_id, is_from_command_line) in
        own.chain(new.map(|(membership, id)| (membership.clone(), Some(*id), true)))
    {
        membership.servers.retain(|_, server| !asked.contains(&server.addresses));
        asked.extend(membership.servers.values().map(|server| server.addresses.clone()));
        for peer in peers::find_running(ctx, local, &membership, local_id, is_from_command_line)? {
            let stop = "run systemctl stop zk-agent on all other members first";
            let is_alone = peer.is_standalone_with_ensemble_data();
            let RunningPeer { host, is_serving, status, .. } = peer;
            match status {
                _ if is_alone => {
                    return refuse(format!(
                        "{host} is already running standalone, and only one host can be recovered. \
                         To keep its data, run zkctl cluster init on {host}, then on this host. \
                         Otherwise, {stop}"
                    ));
                }
                _ if is_serving => {
                    return refuse(format!(
                        "{host} still has a quorum, so recovery is not needed. To recover from \
                         this host anyway and discard the other members' data, {stop}"
                    ));
                }
                None => {
                    return refuse(format!(
                        "{host} is running but does not report its zxid, so it may have newer \
                         data; make sure that its client port is reachable, and add --ca and \
                         --cert if that port requires TLS. To recover from this host anyway and \
                         discard the other members' data, {stop}"
                    ));
                }
                Some(info) if is_backup && info.zxid > Zxid::ZERO => {
                    return refuse(format!(
                        "{host} is running; if the backup was restored there, run zkctl cluster \
                         init here. Otherwise, {stop}"
                    ));
                }
                Some(info) if info.last_txn > stored.zxid => {
                    return refuse(format!(
                        "{host} has newer data: zxid {}, compared with {} on this host; run this \
                         command there",
                        info.last_txn, stored.zxid
                    ));
                }
                Some(info) => epoch = epoch.max(info.epoch),
            }
        }
    }

    if !is_backup && stored.zxid <= Zxid::ZERO {
        let message = "this host has no data; run this command on a surviving member, or specify \
                       --from";
        return refuse(message);
    }
    Ok(epoch)
}
