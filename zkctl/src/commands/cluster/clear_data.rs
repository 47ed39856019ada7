//! Implements the commands that clear the local server's data: `cluster reset`, and `cluster
//! replace` without an ID.

use zk_wire::ensemble::Ensemble;

use super::args::{ClusterResetArgs, JoinArgs};
use super::change::{DataDirAction, LOOPBACK, ServerChange, confirm, with_active_membership};
use super::local_server::LocalServerConfig;
use super::peers::share_a_member;
use crate::base::failure::{Result, misuse, refuse};
use crate::ensemble::member_probe::serving;
use crate::ensemble::member_states::states;
use crate::ensemble::servers::configuration;
use crate::output::printer::print_notice;
use crate::session::client_session::DEFAULT_SERVERS;
use crate::session::context::CommandContext;

/// Sets this member's data aside, so that it fetches a fresh copy from the leader.
pub fn replace(ctx: &mut CommandContext, args: &JoinArgs) -> Result<()> {
    if args.id.is_some() || args.host.is_some() || args.observer {
        return misuse("--id, --host and --observer require the ID of a failed member");
    }
    let local = LocalServerConfig::read(ctx, &args.local)?;
    let membership = match local.active_membership() {
        // A stopped server's configuration file may lack members that joined later, so ask the
        // servers given by `-s`.
        Some(own) if ctx.target.servers != DEFAULT_SERVERS && local.running().is_none() => {
            let is_same_ensemble = |membership: &Ensemble| share_a_member(&own, None, membership);
            configuration(ctx).ok().flatten().filter(is_same_ensemble).or(Some(own))
        }
        own => own,
    };
    let (Some(membership), Some(id)) = (membership, local.id) else {
        return refuse(
            "this host is not configured as a member; to add it, run zkctl -s MEMBER \
                       cluster join. To replace a failed member, specify its ID and -s. To \
                       restore a backup, see zkctl cluster recover",
        );
    };
    if !membership.servers.contains_key(&id) && local.checks_names() {
        return refuse(format!(
            "server {id} was removed, and the ensemble accepts only hosts in its membership; to \
             rejoin, run zkctl -s MEMBER cluster join --set-aside"
        ));
    }

    let mut observed =
        states(&local.prober(ctx, &membership)?, &membership, local.report().as_ref());
    let own_mode =
        observed.iter().find(|member| member.id == id).and_then(|member| member.status.mode());
    let may_vote = own_mode.is_some() || local.running().is_some_and(|state| state.is_serving);
    observed.retain(|member| member.id != id);
    // The local membership may be outdated. If a leader is serving without this server, the other
    // members must have a quorum.
    let has_leader = observed.iter().any(|member| member.status.is_leader());
    if !membership.is_quorum(&serving(&observed))
        && (may_vote || !has_leader || local.socket.is_none())
    {
        let faults = observed
            .iter()
            .filter_map(|member| Some(format!("; {} {}", member.id, member.status.fault()?)));
        return refuse(format!(
            "the other members have no quorum, so this host's data may be needed{}. Make sure that \
             they are running and reachable, or specify a running member with -s. If they are \
             permanently lost, see zkctl cluster recover",
            faults.collect::<String>()
        ));
    }

    let settings = with_active_membership(&local, &membership);
    let change = ServerChange { settings, id: Some(id), data: DataDirAction::SetAside };
    change.check(&local)?;
    let Some(local) = change.apply(ctx, &local)? else { return Ok(()) };
    local.wait_until_serving(ctx)?;
    ctx.print_progress(&format!("server {id} has copied the leader's data and is serving"));
    Ok(())
}

/// Sets the local server's data aside, and restarts it as an empty standalone server.
pub fn reset(ctx: &mut CommandContext, args: &ClusterResetArgs) -> Result<()> {
    let local = LocalServerConfig::read(ctx, &args.local)?;
    // Clients of the ensemble must not find an empty server at a member's address.
    let change = ServerChange::standalone(&local, Some(LOOPBACK), DataDirAction::SetAside);
    change.check_repair(&local)?;

    print_notice(&format!(
        "the server will start empty, and its data in {} will be set aside",
        local.data_dir.display()
    ));
    if let (Some(membership), Some(id)) = (local.active_membership(), local.id)
        && membership.servers.contains_key(&id)
    {
        print_notice(&format!(
            "this host is server {id} of an ensemble, which may lose its quorum; if that ensemble \
             is still in use and includes this server, run zkctl cluster remove {id} first"
        ));
    }
    confirm(args.yes || args.local.dry_run)?;

    let Some(local) = change.apply(ctx, &local)? else { return Ok(()) };
    local.wait_until_serving(ctx)?;
    ctx.print_progress("the server is empty and standalone");
    Ok(())
}
