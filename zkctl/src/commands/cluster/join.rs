//! Adds the local server to a running ensemble, for `cluster join` and `cluster replace ID`.
//!
//! The server first follows the leader without voting, and is then promoted through its admin
//! socket. If zkctl is allowed to reconfigure the ensemble as a client, it sends a reconfig request
//! instead, which also works with ZooKeeper servers.

use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::net::UdpSocket;

use zk_status::PlaintextPortExposure;
use zk_wire::Code;
use zk_wire::ensemble::{Ensemble, HostPort, MemberSpec};

use super::args::JoinArgs;
use super::change::{DataDirAction, RECONFIG_ENABLED, ServerChange, enable_service};
use super::leader_requests::{free_id, no_such_member, reconfig};
use super::local_server::{LocalServerConfig, is_loopback, is_wildcard, wait_timeout};
use super::peers::{find_member_id, share_a_member};
use super::security_check::{check_client_security, check_quorum_settings};
use crate::base::failure::{CommandFailure, Result, exit, fail, fail_with, misuse, refuse};
use crate::base::quoting::sh_quoted;
use crate::base::zoo_cfg::set_client_port;
use crate::base::{host, zoo_cfg};
use crate::ensemble::member_probe::{MemberProber, ObservedMember, serving};
use crate::ensemble::member_states::standalone_failure;
use crate::ensemble::remote::RemoteHost;
use crate::ensemble::servers::{CONFIG_ZNODE, configuration, replace_membership};
use crate::session::client_session::addresses;
use crate::session::context::CommandContext;
use crate::session::four_letter;

/// The ID and addresses with which this host joins the ensemble.
#[derive(Clone)]
struct JoiningMember {
    id: i64,
    server: MemberSpec,
    /// The plaintext port, which `server` may omit.
    plain_port: Option<HostPort>,
    /// The ID of the failed member that this host replaces.
    dead: Option<i64>,
}

impl JoiningMember {
    /// Returns `membership` with this host added and the failed member removed.
    fn added_to(&self, membership: &Ensemble) -> Ensemble {
        let mut membership = membership.clone();
        if let Some(dead) = &self.dead {
            membership.servers.remove(dead);
            for map in [&mut membership.groups, &mut membership.weights] {
                let inherited = map.remove(dead);
                map.extend(inherited.map(|value| (self.id, value)));
            }
        }
        let own = membership.servers.entry(self.id).or_insert_with(|| self.server.clone());
        own.observer = self.server.observer;
        membership
    }
}

/// Joins the ensemble, replacing the member `dead` if one is given.
pub fn join(ctx: &mut CommandContext, args: &JoinArgs, dead: Option<i64>) -> Result<()> {
    let local = LocalServerConfig::read(ctx, &args.local)?;
    let set_aside = args.set_aside || local.is_unused_with_new_log_dir()?;
    let args = &JoinArgs { set_aside, ..args.clone() };
    let membership = active_membership(ctx)?;
    let observed = MemberProber::new(ctx)?.members(&membership);
    let is_tls_only = ctx.target.tls().is_some() && !has_plain_port(&membership, &observed);
    let is_plain = gets_plain_port(&local, is_tls_only);
    let joining = plan_member(args, &local, &membership, &observed, dead, is_plain)?;
    let id = joining.id;
    let new_membership = joining.added_to(&membership);

    check_address(&local, &joining.server.addresses[0].host)?;
    check_client_security(ctx, &local, is_tls_only)?;
    check_quorum_settings(&local, &observed)?;
    let refusal = check_reconfig_permission(ctx, id).err();
    let code = refusal.as_ref().and_then(|failure| failure.code);
    let is_permitted = refusal.is_none();
    if let Some(refusal) = refusal
        && (new_membership != membership || code.is_none())
    {
        check_socket(&local, &observed, refusal)?;
    }

    let mut change =
        plan_change(&local, &new_membership, &joining, data_action(args, &local, &membership, id)?);
    adopt_timing(&mut change, &local, &observed);
    match code {
        Some(Code::RECONFIG_DISABLED) => change.settings.remove(|key| key == RECONFIG_ENABLED),
        _ => change.settings.set(RECONFIG_ENABLED, "true"),
    }
    change.check(&local)?;
    if !is_permitted
        && !args.local.dry_run
        && !membership.servers.contains_key(&id)
        && local.checks_names()
    {
        request_admission(args, &membership, &observed, &joining)?;
    }

    let is_listed_in = |own: &Ensemble| find_member_id(own, &joining.server) == Some(id);
    let follows =
        change.data == DataDirAction::Keep && local.membership.as_ref().is_some_and(is_listed_in);
    let local = if follows && !args.local.dry_run && local.serves_as_member() {
        enable_service(&local)?;
        Some(local)
    } else {
        change.apply(ctx, &local)?
    };
    let Some(local) = local else { return Ok(()) };
    if new_membership != membership {
        if is_permitted {
            join_by_reconfig(ctx, &joining)?;
        } else {
            join_by_socket(ctx, &local, &joining)?;
        }
    }
    local.wait_until_serving(ctx)?;

    let role = if joining.server.observer { "an observer alongside" } else { "one of" };
    let instead =
        joining.dead.map(|dead| format!(", in place of server {dead}")).unwrap_or_default();
    let voters = new_membership.voters().count();
    ctx.print_progress(&format!("server {id} is serving as {role} {voters} voters{instead}"));
    ctx.print_progress(
        "only the membership was copied; make sure that the other settings match on all members",
    );
    if new_membership != membership && !local.settings.is_on(RECONFIG_ENABLED) {
        ctx.print_progress(super::save_membership::SAVE_LIST_HINT);
    }
    Ok(())
}

/// Returns the error that a reconfig from this client would get.
///
/// Both probes specify a nonexistent version, so they change nothing. The second probe is needed
/// because a reconfig checks the version before the ACL, whereas a write checks the ACL first.
fn check_reconfig_permission(ctx: &mut CommandContext, id: i64) -> Result<()> {
    let interpret = |failure: CommandFailure| match failure.code {
        Some(Code::BAD_VERSION | Code::RECONFIG_IN_PROGRESS) => Ok(()),
        Some(code) => Err(CommandFailure::from_server_code("reconfig", "", code)),
        None => Err(failure),
    };
    reconfig(ctx, None, Some(id), i64::MAX).map(drop).or_else(interpret)?;
    ctx.conn()?.set(CONFIG_ZNODE, None, i32::MIN).map(drop).or_else(interpret)
}

/// Fetches the active membership, replacing wildcard addresses with the host given by `-s`.
fn active_membership(ctx: &mut CommandContext) -> Result<Ensemble> {
    let mut membership = configuration(ctx)?.ok_or_else(|| standalone_failure(ctx))?;
    let named = addresses(&ctx.target.servers)?;
    let peer_addresses = membership.servers.values_mut().flat_map(|server| &mut server.addresses);
    // A member may use a wildcard address in its own `server.N` line.
    for address in peer_addresses.filter(|address| is_wildcard(&address.host)) {
        let [only] = &named[..] else {
            return misuse(
                "a member lists itself as 0.0.0.0, so its address must be taken from -s; specify \
                 only one server with -s",
            );
        };
        four_letter::host(only).clone_into(&mut address.host);
    }
    Ok(membership)
}

/// Returns whether any serving member accepts clients without TLS.
///
/// A member's own report takes precedence, because the membership can omit an open port or list a
/// closed one. The membership is used only for ZooKeeper servers and for members on loopback.
fn has_plain_port(membership: &Ensemble, observed: &[ObservedMember]) -> bool {
    let serving = Vec::from_iter(observed.iter().filter(|member| member.status.mode().is_some()));
    let asked = if serving.is_empty() { observed.iter().collect() } else { serving };
    asked.iter().any(|member| {
        let listed = &membership.servers[&member.id];
        match member.info.as_ref().map(|info| info.plain_port) {
            Some(PlaintextPortExposure::Open) => true,
            Some(PlaintextPortExposure::Closed) => false,
            Some(PlaintextPortExposure::Loopback) if !is_loopback(&listed.addresses[0].host) => {
                false
            }
            _ => listed.client.is_some(),
        }
    })
}

/// Returns whether the new member should have a plaintext port. In a TLS-only ensemble, the
/// package's default loopback port is closed rather than exposed to the network.
fn gets_plain_port(local: &LocalServerConfig<'_>, is_tls_only: bool) -> bool {
    if is_tls_only && local.secure_port().is_some() {
        local.plain_port().is_some_and(|endpoint| !is_loopback(&endpoint.host))
    } else {
        local.allows_plaintext()
    }
}

/// Chooses this host's ID, addresses and role, reusing its existing membership entry if possible.
fn plan_member(
    args: &JoinArgs,
    local: &LocalServerConfig<'_>,
    membership: &Ensemble,
    observed: &[ObservedMember],
    dead: Option<i64>,
    is_plain: bool,
) -> Result<JoiningMember> {
    let mut server = args.ports.server(&args.host.clone().unwrap_or_else(host::name), is_plain)?;
    // The membership may refer to this host by IP address or by a fully qualified name.
    let line_in = |membership: &Ensemble| {
        let is_here = |known: &MemberSpec| {
            let known = &known.addresses[0];
            let own = &server.addresses[0];
            args.host.is_none()
                && known.quorum_port == own.quorum_port
                && host::is_local_host(&known.host)
        };
        let id = find_member_id(membership, &server).or_else(|| {
            membership.servers.iter().find(|(_, known)| is_here(known)).map(|(id, _)| *id)
        })?;
        Some((id, membership.servers[&id].clone()))
    };
    let related = local.membership.as_ref().filter(|own| share_a_member(own, local.id, membership));
    let former = related.and_then(line_in);
    let listed = line_in(membership);
    let serving = serving(observed);

    let id = match &listed {
        Some((id, _)) if args.id.is_some_and(|given| given != *id) => {
            let message = format!("this host is already server {id} of the ensemble; omit --id");
            return fail_with(exit::EXISTS, message);
        }
        Some((id, _)) if serving.contains(id) && local.id != Some(*id) => {
            let message =
                format!("server {id} is already serving at this address; check --host and --ports");
            return fail_with(exit::EXISTS, message);
        }
        Some((id, _)) => *id,
        None => {
            // With `reconfigEnabled`, a removed member no longer appears in its own configuration.
            let unlisted = |id: &i64| related.is_some_and(|own| !own.servers.contains_key(id));
            let former = former.as_ref().map(|(id, _)| *id).or(local.id.filter(unlisted));
            let former = former.filter(|id| !membership.servers.contains_key(id));
            free_id(membership, args.id.or(former), observed)?
        }
    };

    if let Some((_, known)) = listed.clone().or(former) {
        server.addresses = known.addresses;
        if listed.is_some() && server.client.is_some() && known.client.is_some() {
            server.client = known.client;
        }
    }
    server.observer = replaces_observer(membership, &serving, id, dead)? || args.observer;
    let dead = dead.filter(|dead| *dead != id && membership.servers.contains_key(dead));
    let plain_port = server.client.clone();
    // Curator's TLS clients would switch to the only client address in the membership.
    if local.secure_port().is_some()
        && membership.servers.values().all(|known| known.client.is_none())
    {
        server.client = None;
    }
    let joining = JoiningMember { id, server, plain_port, dead };
    joining.added_to(membership).complete(&zoo_cfg::RULES).map_err(|reason| {
        let remedy = "edit the membership in the members' configuration files instead";
        CommandFailure::new(exit::CHECK_FAILED, format!("{reason}; {remedy}"))
    })?;
    Ok(joining)
}

/// Returns whether the member `dead` is an observer. Fails if server `id` cannot replace it.
fn replaces_observer(
    membership: &Ensemble,
    serving: &BTreeSet<i64>,
    id: i64,
    dead: Option<i64>,
) -> Result<bool> {
    Ok(match dead.map(|dead| (dead, membership.servers.get(&dead))) {
        None => false,
        Some((dead, Some(_))) if dead != id && serving.contains(&dead) => {
            return refuse(format!(
                "server {dead} is still serving; stop it, or use cluster join and cluster remove"
            ));
        }
        Some((dead, Some(_))) if dead != id && membership.voters().any(|voter| voter == id) => {
            let message = format!(
                "this host is already server {id}; run this command on the new host, or shrink \
                 the ensemble with: zkctl cluster remove {dead}"
            );
            return fail_with(exit::EXISTS, message);
        }
        Some((_, Some(line))) => line.observer,
        // An earlier run of this command has already replaced the member.
        Some((_, None)) if serving.contains(&id) => membership.servers[&id].observer,
        Some((dead, None)) => return Err(no_such_member(membership, dead)),
    })
}

/// Fails if the server would be unable to listen on `host`.
fn check_address(local: &LocalServerConfig<'_>, host: &str) -> Result<()> {
    let is_bound = !local.args.dry_run && !local.settings.is_on("quorumListenOnAllIPs");
    let is_elsewhere = |error: std::io::Error| error.kind() == ErrorKind::AddrNotAvailable;
    if is_bound && UdpSocket::bind((host, 0)).is_err_and(is_elsewhere) {
        return fail(format!(
            "{host} is not an address of this host; correct --host, or run this command there"
        ));
    }
    Ok(())
}

/// Checks that the admin socket can be used in place of a rejected reconfig. Otherwise, returns
/// `refusal` with a suggested fix.
fn check_socket(
    local: &LocalServerConfig<'_>,
    observed: &[ObservedMember],
    refusal: CommandFailure,
) -> Result<()> {
    let older =
        observed.iter().find(|member| member.status.mode().is_some() && member.info.is_none());
    let remedy = match (older, &local.socket) {
        _ if refusal.code.is_none() => return Err(refusal),
        (Some(ObservedMember { id, .. }), _) => {
            format!("upgrade server {id} to this version of zk-agent")
        }
        (None, None) => format!("set agent.adminSocket in {}", local.args.conf.display()),
        (None, Some(_)) => return Ok(()),
    };
    Err(CommandFailure { message: format!("{refusal}; or {remedy}"), ..refusal })
}

/// Decides what to do with the local data. A former member keeps its data, which the leader then
/// validates. Discarding any other znodes requires `--set-aside`.
fn data_action(
    args: &JoinArgs,
    local: &LocalServerConfig<'_>,
    membership: &Ensemble,
    id: i64,
) -> Result<DataDirAction> {
    let stored = local.own_data(args.set_aside)?;
    let is_related =
        local.membership.as_ref().is_some_and(|own| share_a_member(own, local.id, membership));
    let is_same = is_related && local.id == Some(id);
    let was_member = stored.zxid.epoch() > 0;
    let running = local.running();
    let serves = running.as_ref().is_some_and(|state| state.is_member && state.is_serving);
    let is_standalone = running.is_some_and(|state| !state.is_member);
    let has_ensemble_data = was_member && !is_standalone;

    if serves && is_same {
        return Ok(DataDirAction::Keep);
    }
    if serves && !is_related {
        return refuse(
            "this host is serving in another ensemble; remove it from that ensemble, \
                       then run zkctl cluster reset",
        );
    }
    if args.set_aside {
        return Ok(DataDirAction::SetAside);
    }
    if is_same && has_ensemble_data {
        return Ok(DataDirAction::Keep);
    }
    if stored.znodes <= 0 {
        let is_stale = was_member || local.id.is_some_and(|own| own != id);
        return Ok(if is_stale { DataDirAction::SetAside } else { DataDirAction::Keep });
    }

    let znodes = stored.znodes;
    refuse(if has_ensemble_data {
        format!(
            "this host has {znodes} znodes from an ensemble; if you are rejoining that ensemble, \
             add --set-aside to fetch its data again. Otherwise, save them first with zk-agent \
             backup"
        )
    } else {
        format!(
            "this host has {znodes} znodes of its own; save them with zkctl export, and add \
             --set-aside"
        )
    })
}

fn plan_change(
    local: &LocalServerConfig<'_>,
    new_membership: &Ensemble,
    joining: &JoiningMember,
    data: DataDirAction,
) -> ServerChange {
    let mut own = new_membership.clone();
    own.servers.insert(joining.id, joining.server.clone());
    let mut change = ServerChange::member(local, &own, joining.id, data);
    // The active membership lacks this client port and may later be written to the configuration
    // file, so store the port under its own keys.
    if let (None, Some(client)) = (&new_membership.servers[&joining.id].client, &joining.plain_port)
    {
        set_client_port(&mut change.settings, client);
    }
    if own.voters().count() == 1 {
        change.settings.set("standaloneEnabled", "false");
    }
    change
}

/// Gives the new member the ensemble's value for each timing setting that its own file lacks.
fn adopt_timing(
    change: &mut ServerChange,
    local: &LocalServerConfig<'_>,
    observed: &[ObservedMember],
) {
    let reported = observed.iter().find_map(|member| member.info.as_ref()?.diagnostics.as_ref());
    for key in ["tickTime", "initLimit", "syncLimit"] {
        if local.settings.value(key).is_none()
            && let Some(value) = reported.and_then(|own| own.settings.get(key))
        {
            change.settings.set(key, value);
        }
    }
}

/// Runs `cluster admit` for this host on an existing member.
fn request_admission(
    args: &JoinArgs,
    membership: &Ensemble,
    observed: &[ObservedMember],
    joining: &JoiningMember,
) -> Result<()> {
    let mut members = serving(observed).into_iter().chain(membership.voters());
    let first = members.next().expect("a membership has at least one voter");
    let mut words = vec![joining.server.addresses[0].host.clone(), format!("--id={}", joining.id)];
    words.extend(args.ports.non_default_options());
    let script: Vec<String> = words.iter().map(|word| sh_quoted(word)).collect();
    let host = &membership.servers[&first].addresses[0].host;
    let remote = RemoteHost::new(host, args.ssh.as_deref(), args.sudo)?;
    remote.execute(&format!("zkctl cluster admit {}", script.join(" "))).map_err(|failure| {
        let message = format!(
            "the ensemble accepts only hosts in its membership, and this host could not be added \
             ({failure}). Run the following command on a member, then try again: zkctl cluster \
             admit {}",
            words.join(" ")
        );
        CommandFailure::new(exit::NO_AUTH, message)
    })
}

fn join_by_reconfig(ctx: &mut CommandContext, joining: &JoiningMember) -> Result<()> {
    let line = format!("{}={}", joining.id, joining.server);
    let mut result = Ok(());
    // Retry, because the new quorum may depend on this server, which has only just started.
    host::wait_for(wait_timeout(ctx), || {
        result = if joining.server.client.is_some() {
            reconfig(ctx, Some(&line), joining.dead, -1).map(drop)
        } else {
            // An incremental reconfig requires a client address.
            active_membership(ctx).and_then(|membership| {
                replace_membership(&*ctx.conn()?, &joining.added_to(&membership))
            })
        };
        let code = result.as_ref().err().and_then(|failure| failure.code);
        !matches!(code, Some(Code::NEW_CONFIG_NO_QUORUM | Code::RECONFIG_IN_PROGRESS))
    });
    result
}

fn join_by_socket(
    ctx: &mut CommandContext,
    local: &LocalServerConfig<'_>,
    joining: &JoiningMember,
) -> Result<()> {
    // Close the session now, because the change may trigger an election that would prevent it.
    ctx.close()?;
    local.wait_until_serving(ctx)?;
    let socket = local.socket.as_ref().expect("check_socket verified that a socket is configured");
    let report = socket.report()?.ok_or_else(|| standalone_failure(ctx))?;
    let membership = report.membership.ok_or_else(|| standalone_failure(ctx))?;
    let new_membership = joining.added_to(&membership);
    let mut others = report.synced.unwrap_or_default();
    others.remove(&joining.id);

    let observes = membership.servers.get(&joining.id).is_some_and(|own| own.observer);
    // An observer counts toward the new quorum only after its configuration file has been edited to
    // make it a voter.
    if observes && !joining.server.observer && !new_membership.is_quorum(&others) {
        for (observer, membership) in [(true, &membership), (false, &new_membership)] {
            let mut step = joining.clone();
            step.server.observer = observer;
            let local = LocalServerConfig::read(ctx, local.args)?;
            plan_change(&local, membership, &step, DataDirAction::Keep).apply(ctx, &local)?;
            local.wait_until_serving(ctx)?;
        }
    }
    socket.set_members(&new_membership, wait_timeout(ctx)).map(|_| ())
}

#[cfg(test)]
mod tests {
    use zk_status::MemberStatus;

    use super::*;
    use crate::ensemble::member_probe::ServingState;
    use crate::session::four_letter::FourLetterResponse;

    #[test]
    fn a_member_knows_better_than_the_list_whether_it_has_a_plain_port() {
        for (listed, port, is_plain) in [
            ("h:1:2", "open", true),
            ("h:1:2;3", "none", false),
            ("h:1:2;3", "loopback", false),
            ("127.0.0.2:1:2", "loopback", false),
            ("127.0.0.2:1:2;3", "loopback", true),
        ] {
            let membership =
                zoo_cfg::parse_members(&format!("server.1={listed}\n")).unwrap().unwrap();
            let report = "Id: 1\nMode: leader\nZxid: 0x1\nEpoch: 1\nZnodes: 0\nHighest id: 1\n";
            let answer = format!("{report}Plain port: {port}\n");
            let status = ServingState::from_response(&FourLetterResponse::Text(answer.clone()));
            let observed = [ObservedMember {
                id: 1,
                address: None,
                status,
                info: MemberStatus::parse(&answer),
            }];
            assert_eq!(has_plain_port(&membership, &observed), is_plain, "{listed} {port}");
        }
    }
}
