//! Implements the cluster commands that the leader executes: `admit`, `remove` and `move-leader`.
//!
//! Root on a member's host sends these requests through the local admin socket. A client can also
//! remove a member with a reconfig, if the servers allow it.

use std::net::ToSocketAddrs;

use zk_config::packaged_unit::SERVICE_SOCKET;
use zk_wire::Code;
use zk_wire::ensemble::{Ensemble, MemberSpec};
use zk_wire::request::ReconfigRequest;

use super::args::{AdmitArgs, RELOAD_COMMAND, RemoveMemberArgs, SaveListArgs};
use super::change::RECONFIG_ENABLED;
use super::local_server::wait_timeout;
use super::peers::find_member_id;
use super::save_membership::{SAVE_LIST_HINT, save_membership};
use crate::base::failure::{CommandFailure, Result, exit, fail_with, refuse};
use crate::base::zoo_cfg;
use crate::ensemble::admin::{AdminClient, EnsembleReport, local_report};
use crate::ensemble::demo_server;
use crate::ensemble::member_probe::{ObservedMember, serving};
use crate::ensemble::member_states::{member_prober, standalone_failure, states};
use crate::ensemble::servers::configuration;
use crate::session::context::CommandContext;

const AS_ROOT: &str = "run this as root on a member's host, without -s";

/// Like [`local_report`], but also finds the socket of a demo server.
fn socket_report(ctx: &mut CommandContext) -> Result<Option<(AdminClient, EnsembleReport)>> {
    Ok(local_report(ctx)?.or_else(|| demo_server::report(ctx)))
}

/// Returns the local server's admin client and its status.
pub fn local_admin(ctx: &mut CommandContext) -> Result<(AdminClient, EnsembleReport)> {
    socket_report(ctx)?.ok_or_else(|| {
        let message = demo_server::socket_problem(ctx).unwrap_or_else(|| match &ctx.context_name {
            Some(name) if ctx.admin.is_none() => format!(
                "the context {name} does not select a server whose local admin socket answers; \
                 run this as root on a member's host, with --admin {SERVICE_SOCKET}"
            ),
            _ => format!("no server answers on the local admin socket; {AS_ROOT}"),
        });
        CommandFailure::new(exit::NO_AUTH, message)
    })
}

/// Returns the local member's admin client, its status and the active membership.
fn local_member(ctx: &mut CommandContext) -> Result<(AdminClient, EnsembleReport, Ensemble)> {
    let (client, report) = local_admin(ctx)?;
    let membership = report.membership.clone().ok_or_else(|| standalone_failure(ctx))?;
    Ok((client, report, membership))
}

/// Builds the error for a server ID that is not in the membership.
pub fn no_such_member(membership: &Ensemble, id: i64) -> CommandFailure {
    let ids: Vec<String> = membership.servers.keys().map(ToString::to_string).collect();
    CommandFailure::usage(format!("{id}: no such member; the member IDs are: {}", ids.join(", ")))
}

/// Chooses the ID of a new member. Unless an ID is `given`, this is higher than any ID that the
/// members know, so it cannot refer to another host in an outdated configuration file.
pub fn free_id(
    membership: &Ensemble,
    given: Option<i64>,
    observed: &[ObservedMember],
) -> Result<i64> {
    let known = observed.iter().filter_map(|member| Some(member.info.as_ref()?.id_max));
    let id = given
        .unwrap_or_else(|| known.chain(membership.servers.keys().copied()).max().unwrap_or(0) + 1);
    if membership.servers.contains_key(&id) {
        return fail_with(exit::EXISTS, format!("server {id} exists; choose another --id"));
    }
    Ok(id)
}

/// Adds a host to the membership as an observer, so that the members accept its connections.
pub fn admit(ctx: &mut CommandContext, args: &AdmitArgs) -> Result<()> {
    let (client, report, mut membership) = local_member(ctx)?;
    let is_plain = membership.servers.values().any(|server| server.client.is_some());
    let server = MemberSpec { observer: true, ..args.ports.server(&args.host, is_plain)? };
    let id = match find_member_id(&membership, &server) {
        Some(id) => id,
        None => {
            let id = free_id(&membership, args.id.or(Some(report.own_status.id_max + 1)), &[])?;
            membership.servers.insert(id, server);
            client.set_members(&membership, wait_timeout(ctx))?;
            id
        }
    };

    let host = &args.host;
    if (host.as_str(), 0).to_socket_addrs().is_err() {
        ctx.print_progress(&format!(
            "cannot resolve {host}; to remove this host from the membership, run: zkctl \
                 cluster remove {id}"
        ));
    }
    ctx.print_progress(&format!(
        "{host} is listed as server {id}; on {host}, run zkctl cluster join or zkctl cluster \
             replace"
    ));
    Ok(())
}

/// Removes a member, after checking that the remaining members form a quorum.
pub fn remove(ctx: &mut CommandContext, args: &RemoveMemberArgs) -> Result<()> {
    let id = args.id;
    let mut local = socket_report(ctx)?;
    let membership = match &local {
        Some((_, report)) => report.membership.clone(),
        None => configuration(ctx)?,
    };
    let mut membership = membership.ok_or_else(|| standalone_failure(ctx))?;
    // The local admin socket can still be used if `-s` names another member of the same ensemble.
    local = local.or_else(|| {
        let client = AdminClient::for_local_socket(ctx)?;
        let report = client.report().ok()??;
        (report.membership.as_ref() == Some(&membership)).then_some((client, report))
    });

    let report = local.as_ref().map(|(_, report)| report);
    let observed = states(&member_prober(ctx, local.as_ref())?, &membership, report);
    let removed = membership.servers.remove(&id).ok_or_else(|| {
        let failure = no_such_member(&membership, id);
        let next = "zkctl cluster save-list on each member";
        let message = format!("{failure}. If the member was removed just now, run {next}");
        CommandFailure { message, ..failure }
    })?;
    membership.groups.remove(&id);
    membership.weights.remove(&id);
    if membership.voters().next().is_none() {
        return refuse(format!(
            "server {id} is the only voter; to start over, run zkctl cluster reset"
        ));
    }

    let mut serving = serving(&observed);
    serving.remove(&id);
    if !args.force && !membership.is_quorum(&serving) {
        let others = membership.voters().count();
        let count = membership.voters().filter(|id| serving.contains(id)).count();
        return refuse(format!(
            "no quorum would remain: only {count} of the {others} other voters are serving; start \
             more of them. If the quorum is permanently lost, see zkctl cluster recover"
        ));
    }

    let local = local.filter(|(_, report)| report.synced.is_some());
    let host = &removed.addresses[0].host;
    let text = match &local {
        Some((client, _)) => {
            let report = client.set_members(&membership, wait_timeout(ctx))?;
            report.membership.unwrap_or_default().to_string()
        }
        None => reconfig(ctx, None, Some(id), -1).map_err(|failure| match failure.code {
            Some(code @ (Code::NO_AUTH | Code::RECONFIG_DISABLED)) => {
                let remedy = format!("run zkctl ensemble remove-member {host}, or {AS_ROOT}");
                // Enabling reconfiguration would take a restart, which neither remedy needs.
                let message = if code == Code::RECONFIG_DISABLED {
                    format!("cannot remove server {id} through a client port; {remedy}")
                } else {
                    format!("{failure}; or {remedy}")
                };
                CommandFailure { message, ..failure }
            }
            _ => failure,
        })?,
    };

    ctx.printer.line(&text)?;
    let text = format!(
        "server {id} was removed. It no longer votes but may still serve clients; stop its \
         container, or on {host}, run systemctl disable --now zk-agent zk-agent-backup.timer \
         zk-agent-verify.timer"
    );
    ctx.print_progress(&text);

    let Some((client, report)) = local else { return Ok(()) };
    let service =
        SaveListArgs { conf: zoo_cfg::SERVICE_CONFIG.into(), reload: RELOAD_COMMAND.to_owned() };
    if client.is_service_socket() && service.conf.exists() {
        if membership.servers.contains_key(&report.id)
            && let Err(failure) = save_membership(ctx, &service)
        {
            ctx.print_progress(&format!(
                "cannot update the membership in this host's configuration file: {failure}"
            ));
        }
        if !zoo_cfg::read(&service.conf).is_ok_and(|settings| settings.is_on(RECONFIG_ENABLED)) {
            ctx.print_progress(SAVE_LIST_HINT);
        }
    }
    Ok(())
}

/// Sends a reconfig request, and returns the new membership. `config_id` is the expected version of
/// the membership, or -1 for any version.
pub fn reconfig(
    ctx: &mut CommandContext,
    joining: Option<&str>,
    leaving: Option<i64>,
    config_id: i64,
) -> Result<String> {
    let leaving = leaving.map(|id| id.to_string());
    let request = ReconfigRequest {
        joining: joining.map(Into::into),
        leaving: leaving.as_deref().map(Into::into),
        members: None,
        config_id,
    };
    Ok(String::from_utf8_lossy(&ctx.conn()?.reconfig(&request)?.0).into_owned())
}

/// Transfers leadership to the given member.
pub fn move_leader(ctx: &mut CommandContext, id: i64) -> Result<()> {
    let (client, report, membership) = local_member(ctx)?;
    if !membership.servers.contains_key(&id) {
        return Err(no_such_member(&membership, id));
    }
    client.set_leader(id, wait_timeout(ctx))?;
    let when = if report.leader == Some(id) { "already" } else { "now" };
    ctx.print_progress(&format!("server {id} is {when} the leader"));
    Ok(())
}
