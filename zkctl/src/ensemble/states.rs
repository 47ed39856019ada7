//! The state of each member, from its own answer and from the leader's report.

use serde_json::{Value, json};
use zk_wire::Zxid;
use zk_wire::ensemble::{Ensemble, Server};

use crate::base::failure::{Failure, Result, exit};
use crate::base::zoo_cfg;
use crate::ensemble::admin::{Client, Report};
use crate::ensemble::client_addresses::{joined, plain};
use crate::ensemble::stores;
use crate::ensemble::survey::{Seen, ServerFault, Status, Survey};
use crate::session::conn::SERVERS;
use crate::session::context::Context;

/// The servers of `-s`. Without that option the socket may have answered, whatever the client port is.
pub fn named<'a>(ctx: &'a Context<'_>) -> &'a str {
    if ctx.target.servers == SERVERS { "this host's server" } else { &ctx.target.servers }
}

/// The failure of a command for ensembles on a standalone server.
pub fn standalone(ctx: &Context<'_>) -> Failure {
    let servers = named(ctx);
    let remedy = "set up an ensemble with cluster init, or name a member with -s";
    Failure::new(exit::NO, format!("{servers} is standalone; {remedy}"))
}

/// Asks the members, and corrects their answers by what the leader knows: a client port may be
/// closed to this command, and a member may not have noticed that it is cut off.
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

/// The way to the members. If this host's server has no plain port and the command has no certificate, they
/// are asked with the server's own, provided that it can be read without a password of the settings.
pub fn survey(ctx: &Context<'_>, own: Option<&(Client, Report)>) -> Result<Survey> {
    let as_member = || {
        if ctx.target.tls.is_some() {
            return None;
        }
        let (client, report) = own?;
        // The list may name a plain port that the server has closed.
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
