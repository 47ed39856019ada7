//! Implements `cluster init`, which makes the local server a member of a new or recovered ensemble.
//!
//! Only one host can contribute existing znodes. It is the first host with znodes on which the
//! command runs.

use std::time::Duration;

use zk_status::MemberStatus;
use zk_wire::ensemble::{Ensemble, hosts_checksum};

use super::args::ClusterInitArgs;
use super::change::{DataDirAction, RECONFIG_ENABLED, ServerChange, enable_service};
use super::local_server::{LocalServerConfig, StoredDataSummary};
use super::peers::{self, RECOVERY_EPOCH_INCREASE, RunningPeer, is_just_recovered};
use super::secured_root;
use super::security_check::check_against_peers;
use crate::base::failure::{Result, exit, fail_with, refuse};
use crate::base::zoo_cfg;
use crate::commands::safe_to_stop;
use crate::output::printer::date;
use crate::session::context::CommandContext;

/// How long the last host waits for the first election, to report its result.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(10);

/// Configures and starts the local server as one of the given hosts.
pub fn init(ctx: &mut CommandContext, args: &ClusterInitArgs) -> Result<()> {
    let local = LocalServerConfig::read(ctx, &args.local)?;
    let set_aside = args.set_aside || local.is_unused_with_new_log_dir()?;
    let args = &ClusterInitArgs { set_aside, ..args.clone() };
    let (membership, id) = args.ports.membership(&args.hosts, args.id, local.allows_plaintext())?;
    // Query the peers before reading the local data. In the other order, a server that synchronizes
    // in between would appear to be out of date.
    let peers = peers::find_running(ctx, &local, &membership, Some(id), true)?;
    compare_memberships(ctx, &membership, &peers)?;
    if !local.serves_as_member() {
        for warning in check_against_peers(&local, &peers)? {
            ctx.print_progress(&warning);
        }
    }

    let stored = local.own_data(args.set_aside)?;
    let data = match &local.membership {
        Some(old) => member_data_action(args, &local, (old, &membership, id), &stored, &peers)?,
        None => DataDirAction::Keep,
    };
    // Data in epoch 0 has never been part of an ensemble, regardless of the configuration.
    let has_standalone_data =
        local.membership.is_none() || (stored.zxid.epoch() == 0 && !local.serves_as_member());
    let data = match data {
        DataDirAction::Keep if has_standalone_data => {
            standalone_data_action(args, id, &stored, &peers)?
        }
        data => data,
    };

    let is_listed = local.membership.as_ref().is_some_and(|old| old.same_members(&membership));
    let mut change = ServerChange::member(&local, &membership, id, data);
    if is_listed && change.data == DataDirAction::Keep {
        change.settings = local.settings.clone();
    }
    if args.reconfig && !change.settings.is_on(RECONFIG_ENABLED) {
        change.settings.set(RECONFIG_ENABLED, "true");
    }
    change.check(&local)?;

    if change.data == DataDirAction::Keep
        && !args.keep_data
        && let Some(RunningPeer { host, .. }) = possibly_recovered_peer(&stored, &peers)
    {
        return refuse(format!(
            "{host} is running but does not report its zxid, so it may have been recovered, and \
             this host's data may be outdated; make sure that its client port is reachable, and \
             add --ca and --cert if that port requires TLS. If nobody has run cluster recover, \
             add --keep-data"
        ));
    }

    if change.data == DataDirAction::Keep
        && !args.local.dry_run
        && local.running().is_some_and(|state| state.is_member)
    {
        // Avoid an unnecessary restart, which could break the quorum.
        if change.settings == local.settings {
            enable_service(&local)?;
            if !has_recovered_data(&stored, &peers) {
                local.wait(Duration::ZERO)?;
            }
            let text = format!(
                "server {id} is already running with this membership; nothing was changed. To \
                 apply other configuration changes, reload or restart the server"
            );
            ctx.print_progress(&text);
            return Ok(());
        }
        check_restart(ctx, &local, &membership)?;
    }

    let Some(local) = change.apply(ctx, &local)? else { return Ok(()) };
    if has_standalone_data && stored.znodes <= 0 {
        secured_root::protect_if_new(ctx, &local, &membership, &peers)?;
    }
    let contribution =
        if has_standalone_data && change.data == DataDirAction::Keep && stored.znodes > 0 {
            format!(" with its {} znodes", stored.znodes)
        } else {
            String::new()
        };
    let is_last = !peers.is_empty() && peers.len() + 1 == membership.servers.len();
    let text = if is_last && !has_recovered_data(&stored, &peers) && local.wait(ELECTION_TIMEOUT)? {
        " and is serving; see zkctl cluster status"
    } else {
        "; start the others, then run: zkctl wait --quorum"
    };
    ctx.print_progress(&format!("server {id} has started{contribution}{text}"));
    Ok(())
}

/// Warns about peers that are running with a different membership.
///
/// Fails if such a peer was just recovered, because it would mistake this host for the member with
/// the same ID in its own membership. Also fails if a peer is serving recovered data standalone,
/// because the other hosts could form a quorum without that data.
fn compare_memberships(
    ctx: &CommandContext,
    membership: &Ensemble,
    peers: &[RunningPeer],
) -> Result<()> {
    if let Some(RunningPeer { host, .. }) =
        peers.iter().find(|peer| peer.is_standalone_with_ensemble_data())
    {
        return refuse(format!(
            "{host} is running standalone with data from a recovery or an ensemble; run this \
             command there first, or discard that data with zkctl cluster reset"
        ));
    }

    let own_checksum = hosts_checksum(
        membership.servers.iter().map(|(id, server)| (*id, &*server.addresses[0].host)),
    );
    let differs = |status: &&MemberStatus| {
        !status.is_standalone() && status.hosts.is_some_and(|sum| sum != own_checksum)
    };
    let newest = peers.iter().filter_map(RunningPeer::any_status).map(|info| info.last_txn).max();
    for peer @ RunningPeer { host, is_serving, .. } in peers {
        let Some(&MemberStatus { last_txn, .. }) = peer.any_status().filter(differs) else {
            continue;
        };
        if is_just_recovered(last_txn) && !is_serving && Some(last_txn) == newest {
            return refuse(format!(
                "{host} was recovered with other hosts in its membership; specify the same hosts \
                 here, or run zkctl cluster recover there again with the host list from this \
                 command"
            ));
        }
        let remedy = if *is_serving {
            "to add this host to its ensemble, use zkctl cluster join"
        } else {
            "specify the same hosts in the same order everywhere"
        };
        ctx.print_progress(&format!("{host} is running with a different membership; {remedy}"));
    }
    Ok(())
}

fn check_restart(
    ctx: &CommandContext,
    local: &LocalServerConfig<'_>,
    membership: &Ensemble,
) -> Result<()> {
    let Some(report) = local.report().filter(|report| report.is_serving) else { return Ok(()) };
    let verdict =
        safe_to_stop::verdict_from_report(&local.prober(ctx, membership)?, &report, report.id);
    // With fewer than three voters, no restart can preserve the quorum, so allow it anyway.
    if verdict.safe || report.membership.is_some_and(|membership| membership.voters().count() < 3) {
        return Ok(());
    }
    refuse(format!("it is not safe to restart: {}", verdict.reason()))
}

/// Decides what to do with data that this host stored as a standalone server.
fn standalone_data_action(
    args: &ClusterInitArgs,
    id: i64,
    stored: &StoredDataSummary,
    peers: &[RunningPeer],
) -> Result<DataDirAction> {
    if args.set_aside {
        return Ok(DataDirAction::SetAside);
    }
    if stored.znodes <= 0 {
        return Ok(DataDirAction::Keep);
    }

    let conflict = |peer: &RunningPeer| match &peer.status {
        Some(info) if info.znodes > 0 => Some(format!("has {} of its own", info.znodes)),
        _ if peer.is_serving => Some("is already serving in an ensemble".to_owned()),
        Some(info) if info.zxid.epoch() > 0 => Some("has data from an ensemble".to_owned()),
        None if id != 1 => Some("is running but does not report whether it has znodes".to_owned()),
        _ => None,
    };
    let Some((peer, reason)) = peers.iter().find_map(|peer| Some((peer, conflict(peer)?))) else {
        return Ok(DataDirAction::Keep);
    };
    // Never suggest resetting an ensemble member or a recovered server.
    let is_new =
        !peer.is_serving && peer.status.as_ref().is_some_and(|info| info.zxid.epoch() == 0);
    refuse(format!(
        "this host has {} znodes, and {} {reason}; only one host can contribute data. Save this \
         host's znodes with zkctl export and add --set-aside{}",
        stored.znodes,
        peer.host,
        if is_new { ", or run zkctl cluster reset there" } else { "" }
    ))
}

/// Decides what to do with the data of a host that is already configured as a member.
fn member_data_action(
    args: &ClusterInitArgs,
    local: &LocalServerConfig<'_>,
    (old, new, id): (&Ensemble, &Ensemble, i64),
    stored: &StoredDataSummary,
    peers: &[RunningPeer],
) -> Result<DataDirAction> {
    let info = peers.iter().filter_map(|peer| peer.status.as_ref());
    let epochs_ahead = info.map(|info| info.zxid.epoch() - stored.zxid.epoch()).max().unwrap_or(0);
    // Require only half of the epoch increase, because this host may have seen elections that the
    // recovered host missed.
    let is_recovered = epochs_ahead > RECOVERY_EPOCH_INCREASE / 2;
    let serves = local.serves_as_member();
    let is_dynamic = local.settings.value(zoo_cfg::DYNAMIC_CONFIG_FILE).is_some();
    let is_compatible = old.same_members(new)
        || (!is_dynamic
            && old.servers.iter().all(|(id, server)| new.servers.get(id) == Some(server)));
    // A configuration that was copied from another member has no matching data or `myid` file.
    let is_copy =
        zoo_cfg::stored_id(&local.data_dir).is_none() && stored.zxid.epoch() == 0 && !serves;
    let has_own_znodes = stored.zxid.epoch() == 0 && stored.znodes > 0;
    let is_refused = || {
        !has_recovered_data(stored, peers)
            && local.running().is_some_and(|state| state.data_problem.is_some())
    };

    let state = if serves { "it is serving in a quorum; " } else { "" };
    let newest = format!("{state}newest write: {}", date(stored.time_ms));
    let successor = if is_recovered { None } else { successor(stored, serves, peers) };
    if !args.set_aside
        && let Some(RunningPeer { host, .. }) = successor
    {
        let message = format!(
            "{host} has data from another ensemble, and this host's data may be newer ({newest}); \
             to discard it, add --set-aside and restart the clients. If you ran a recovery on that \
             host, you can instead repeat the recovery with --epoch {}",
            stored.epoch + RECOVERY_EPOCH_INCREASE
        );
        return fail_with(exit::EXISTS, message);
    }

    if is_copy || (is_compatible && has_own_znodes) {
        return Ok(DataDirAction::Keep);
    }
    let can_set_aside = if args.set_aside {
        is_recovered || successor.is_some() || (!serves && (!is_compatible || is_refused()))
    } else {
        is_recovered && !serves && !has_own_znodes && peers::share_a_member(old, local.id, new)
    };
    if can_set_aside {
        return Ok(DataDirAction::SetAside);
    }

    let conf = local.args.conf.display();
    if is_recovered {
        let message = format!(
            "{conf} lists the members of an ensemble other than the recovered one, and this host's \
             data may be newer ({newest}); to discard this data, add --set-aside"
        );
        return fail_with(exit::EXISTS, message);
    }
    if is_compatible {
        return Ok(DataDirAction::Keep);
    }
    // A mistyped membership can be corrected until the server's first election.
    if stored.epoch == 0
        && local.running().is_some_and(|state| state.is_member && !state.is_serving)
    {
        let keeps_data = has_own_znodes || local.id == Some(id);
        return Ok(if keeps_data { DataDirAction::Keep } else { DataDirAction::SetAside });
    }

    let remedy = if serves {
        "change them with cluster join and cluster remove, or start over with cluster reset"
    } else {
        "if they cannot regain a quorum, run zkctl cluster recover with these hosts to keep this \
         host's data, or cluster reset to discard it"
    };
    fail_with(exit::EXISTS, format!("{conf} already lists members; {remedy}"))
}

/// Returns whether this host was just recovered while old members are still running. The server
/// then reports that they reject it, but its data must be kept.
fn has_recovered_data(stored: &StoredDataSummary, peers: &[RunningPeer]) -> bool {
    let epochs = peers.iter().filter_map(|peer| peer.status.as_ref()).map(|info| info.zxid.epoch());
    let is_older =
        |epoch: i64| epoch > 0 && epoch < stored.zxid.epoch() - RECOVERY_EPOCH_INCREASE / 2;
    is_just_recovered(stored.zxid) && epochs.max().is_some_and(is_older)
}

/// Finds a peer whose status is unknown, so that a recovery there may have superseded this host's
/// data without being noticed.
fn possibly_recovered_peer<'a>(
    stored: &StoredDataSummary,
    peers: &'a [RunningPeer],
) -> Option<&'a RunningPeer> {
    if stored.zxid.epoch() == 0 {
        return None;
    }
    peers.iter().find(|peer| !peer.is_serving && peer.any_status().is_none())
}

/// Finds a peer whose ensemble supersedes the ensemble that this host's data belongs to.
///
/// Such a peer has a different ensemble ID, and either was just recovered or is serving while this
/// host is not. Its epoch can be lower, because a recovery cannot query stopped members.
fn successor<'a>(
    stored: &StoredDataSummary,
    serves: bool,
    peers: &'a [RunningPeer],
) -> Option<&'a RunningPeer> {
    if !serves && is_just_recovered(stored.zxid) {
        return None;
    }
    let own = stored.ensemble.as_ref()?;
    peers.iter().find(|peer| {
        peer.status.as_ref().is_some_and(|info| {
            let is_foreign = info.ensemble.as_ref().is_some_and(|id| id != own);
            is_foreign && (is_just_recovered(info.last_txn) || (peer.is_serving && !serves))
        })
    })
}

#[cfg(test)]
mod tests {
    use zk_wire::Zxid;

    use super::*;

    #[test]
    fn a_silent_peer_may_have_superseded_the_data_of_a_former_member() {
        let is_suspected = |epoch: i32, is_silent: bool| {
            let stored = StoredDataSummary { zxid: Zxid::new(epoch, 3), ..Default::default() };
            let peers = [RunningPeer {
                host: "zk1".to_owned(),
                election_address: "zk1:3888".to_owned(),
                is_serving: !is_silent,
                is_silent,
                status: None,
                foreign_status: None,
            }];
            possibly_recovered_peer(&stored, &peers).is_some()
        };
        assert!(is_suspected(1, true));
        assert!(!is_suspected(1, false));
        assert!(!is_suspected(0, true));
    }
}
