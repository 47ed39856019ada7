//! Determines each member's state from its own response and from the leader's report.

use serde_json::{Value, json};
use zk_wire::Zxid;
use zk_wire::ensemble::{Ensemble, Server};

use crate::base::failure::{Failure, Result, exit};
use crate::base::zoo_cfg;
use crate::ensemble::admin::{Client, Report};
use crate::ensemble::client_addresses::{joined, plain};
use crate::ensemble::member_probe::{Seen, ServerFault, Status, Survey};
use crate::ensemble::stores;
use crate::session::client_session::SERVERS;
use crate::session::context::Context;

/// Names the target servers for use in a message. Without `-s`, no address is shown, because the
/// response may have come from the local socket of a server with a different client port.
pub fn named<'a>(ctx: &'a Context<'_>) -> &'a str {
    if ctx.target.servers == SERVERS { "this host's server" } else { &ctx.target.servers }
}

/// Returns the failure for running an ensemble command against a standalone server.
pub fn standalone(ctx: &Context<'_>) -> Failure {
    let servers = named(ctx);
    let remedy = "set up an ensemble with cluster init, or select a member with -s";
    Failure::new(exit::NO, format!("{servers} is standalone; {remedy}"))
}

/// Queries the members, and corrects their states using the leader's view.
///
/// The correction is needed because zkctl may be unable to reach a member's client port, and
/// because a member may not have noticed yet that it is partitioned.
pub fn states(survey: &Survey, list: &Ensemble, report: Option<&Report>) -> Vec<Seen> {
    let mut members = survey.members(list);
    let Some(report) = report else { return members };
    for Seen { id, status, address, .. } in &mut members {
        let is_own = *id == report.id;
        let is_synced = report.synced.as_ref().map(|ids| ids.contains(id));
        *status = match (&*status, is_synced.or(is_own.then_some(report.serves)), &report.trouble) {
            (.., Some(trouble)) if is_own => Status::Not(ServerFault::Unhealthy(trouble.clone())),
            (Status::Silent(_), Some(true), _) => {
                *address = plain(&list.servers[id]);
                let mode = report.mode_of(*id);
                Status::Serves { mode, zxid: Zxid(report.zxid), reported: None }
            }
            (Status::Silent(_), ..) if is_own => Status::Not(ServerFault::NotServing),
            (Status::Serves { .. }, Some(false), _) => Status::Not(ServerFault::NotSynced),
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
pub fn survey(ctx: &Context<'_>, own: Option<&(Client, Report)>) -> Result<Survey> {
    let as_member = || {
        if ctx.target.tls.is_some() {
            return None;
        }
        let (client, report) = own?;
        // Use the effective settings, because the membership may list a plaintext port that the
        // server has disabled.
        let (config, endpoints) = zoo_cfg::reported(&client.settings().ok()?)?;
        let port = endpoints.tls_only()?.port.to_string();
        let host = &report.list.as_ref()?.servers.values().next()?.addresses[0].host;
        let survey = Survey::new(ctx).ok()?.with_tls(stores::client_tls(&config).ok()??).ok()?;
        Some(survey.near(&[joined(host, &port)]))
    };
    match as_member() {
        Some(survey) => Ok(survey),
        None => Survey::new(ctx),
    }
}

pub fn role(server: &Server) -> Value {
    json!(if server.observer { "observer" } else { "participant" })
}
