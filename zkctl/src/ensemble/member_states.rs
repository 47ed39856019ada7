//! Determines each member's state from its own response and from the leader's report.

use serde_json::{Value, json};
use zk_wire::Zxid;
use zk_wire::ensemble::{Ensemble, MemberSpec};

use crate::base::failure::{CommandFailure, Result, exit};
use crate::base::zoo_cfg;
use crate::ensemble::admin::{AdminClient, EnsembleReport};
use crate::ensemble::client_addresses::{join_host_port, plaintext_address};
use crate::ensemble::member_probe::{MemberProber, ObservedMember, ServerFault, ServingState};
use crate::ensemble::tls_stores;
use crate::session::client_session::DEFAULT_SERVERS;
use crate::session::context::CommandContext;

/// Names the target servers for use in a message. Without `-s`, no address is shown, because the
/// response may have come from the local socket of a server with a different client port.
pub fn target_description(ctx: &CommandContext) -> &str {
    if ctx.target.servers == DEFAULT_SERVERS { "this host's server" } else { &ctx.target.servers }
}

/// Returns the failure for running an ensemble command against a standalone server.
pub fn standalone_failure(ctx: &CommandContext) -> CommandFailure {
    let servers = target_description(ctx);
    let remedy = "set up an ensemble with cluster init, or select a member with -s";
    CommandFailure::new(exit::CHECK_FAILED, format!("{servers} is standalone; {remedy}"))
}

/// Queries the members, and corrects their states using the leader's view.
///
/// The correction is needed because zkctl may be unable to reach a member's client port, and
/// because a member may not have noticed yet that it is partitioned.
pub fn states(
    prober: &MemberProber,
    membership: &Ensemble,
    report: Option<&EnsembleReport>,
) -> Vec<ObservedMember> {
    let mut members = prober.members(membership);
    let Some(report) = report else { return members };
    for ObservedMember { id, status, address, .. } in &mut members {
        let is_own = *id == report.id;
        // A leader with a stalled disk omits itself from `synced`, but is still the leader.
        let is_leader = report.leader == Some(*id);
        let is_synced = report.synced.as_ref().map(|ids| is_leader || ids.contains(id));
        let is_synced = is_synced.or(is_own.then_some(report.is_serving));
        *status = match (&*status, is_synced, &report.data_problem) {
            (.., Some(data_problem)) if is_own => {
                ServingState::Faulty(ServerFault::Unhealthy(data_problem.clone()))
            }
            (ServingState::Unreachable(_), Some(true), _) => {
                *address = plaintext_address(&membership.servers[id]);
                let mode = report.mode_of(*id);
                ServingState::Serving { mode, zxid: Zxid(report.zxid), reported: None }
            }
            (ServingState::Unreachable(_), ..) if is_own => {
                ServingState::Faulty(ServerFault::NotServing)
            }
            // A second leader must stay visible.
            (ServingState::Serving { .. }, Some(false), _) if !status.is_leader() => {
                ServingState::Faulty(ServerFault::NotSynced)
            }
            _ => continue,
        };
    }
    members
}

/// Creates the prober for querying the members.
///
/// If the local server accepts only TLS and the command has no TLS options, the server's own
/// certificate is used. That works only if its key store can be opened without a password from the
/// configuration file.
pub fn member_prober(
    ctx: &CommandContext,
    own: Option<&(AdminClient, EnsembleReport)>,
) -> Result<MemberProber> {
    let as_member = || {
        if ctx.target.tls().is_some() {
            return None;
        }
        let (client, report) = own?;
        // Use the effective settings, because the membership may list a plaintext port that the
        // server has disabled.
        let (config, endpoints) = zoo_cfg::parse_reported(&client.settings().ok()?)?;
        let port = endpoints.tls_only()?.port.to_string();
        let host = &report.membership.as_ref()?.servers.values().next()?.addresses[0].host;
        let prober =
            MemberProber::new(ctx).ok()?.with_tls(tls_stores::client_tls(&config).ok()??).ok()?;
        Some(prober.with_candidates(&[join_host_port(host, &port)]))
    };
    match as_member() {
        Some(prober) => Ok(prober),
        None => MemberProber::new(ctx),
    }
}

pub fn role(server: &MemberSpec) -> Value {
    json!(if server.observer { "observer" } else { "participant" })
}
