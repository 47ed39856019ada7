//! cluster status and members: whether each member serves, and whether it may be stopped.
//!
//! The members are read from the local socket, or else by a session. Without a quorum there is no
//! session: then they are read from this host's settings, or only the servers of -s are shown.

use std::path::Path;

use serde_json::{Value, json};
use zk_wire::ensemble::{Ensemble, Server};
use zk_wire::properties::Document;

use crate::admin::{Client, Report, local_report};
use crate::client_addresses::{ClientAddresses, joined, plain};
use crate::cluster::{configuration, limit};
use crate::conn::{SERVERS, addresses};
use crate::context::Context;
use crate::failure::{Failure, Result, exit};
use crate::health::certificate_remark;
use crate::no_session::quorum_is_lost;
use crate::output::{Output, hex, remark};
use crate::quorum::is_quorum;
use crate::safe::NOT_SYNCED;
use crate::survey::{Seen, Status, Survey, UNHEALTHY, in_parallel, serving};
use crate::{host, tls, zoo_cfg};

/// The servers of `-s`. Without that option the socket may have answered, whatever the client port is.
fn named<'a>(ctx: &'a Context<'_>) -> &'a str {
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
            (.., Some(trouble)) if is_own => Status::Not(format!("{UNHEALTHY}{trouble}")),
            (Status::Silent(_), Some(true), _) => {
                *address = plain(&list.servers[id]);
                let mode = report.mode_of(*id).to_owned();
                Status::Serves { mode, zxid: report.zxid, said: Default::default() }
            }
            (Status::Silent(_), ..) if is_own => Status::Not("does not serve".to_owned()),
            (Status::Serves { .. }, Some(false), _) => Status::Not(NOT_SYNCED.to_owned()),
            _ => continue,
        };
    }
    members
}

/// The way to the members. If this host's server has no plain port and the command has no certificate, they
/// are asked with the server's own, provided that it can be read without a password of the settings.
pub fn survey(ctx: &Context<'_>, own: Option<&(Client, Report)>) -> Result<Survey> {
    let as_member = || {
        let (client, report) = own.filter(|_| ctx.target.tls.is_none())?;
        // The list may name a plain port that the server has closed.
        let settings = Document::parse(client.settings().ok()?.as_bytes()).ok()?;
        let port = settings
            .value("secureClientPort")
            .filter(|_| settings.value("clientPort").is_none())?;
        let host = &report.list.as_ref()?.servers.values().next()?.addresses[0].host;
        let survey = Survey::new(ctx).ok()?.with_tls(tls::as_client(&settings).ok()??).ok()?;
        Some(survey.near(&[joined(host, port)]))
    };
    as_member().map_or_else(|| Survey::new(ctx), Ok)
}

fn role(server: &Server) -> Value {
    json!(if server.observer { "observer" } else { "participant" })
}

/// Whether two addresses of servers are the same one.
fn same(one: &str, other: &str) -> bool {
    let (Some(one), Some(other)) = (one.rsplit_once(':'), other.rsplit_once(':')) else {
        return false;
    };
    let here = |host: &str| host == "localhost" || host::is_here(host);
    one.1 == other.1 && (one.0 == other.0 || here(one.0) && here(other.0))
}

/// The ensemble of the settings, if the servers of the call belong to it.
fn of_file(conf: &Path, named: &[String]) -> Result<Option<Ensemble>> {
    if !conf.exists() {
        return Ok(None);
    }
    Ok(zoo_cfg::members(conf)?.filter(|ensemble| {
        let places = ClientAddresses::new(named);
        ensemble.servers.values().any(|it| named.iter().any(|named| same(named, &places.of(it))))
    }))
}

/// cluster status
pub fn status(ctx: &mut Context<'_>) -> Result<()> {
    let (named, own) = (addresses(&ctx.target.servers)?, local_report(ctx)?);
    let survey = survey(ctx, own.as_ref())?;
    let mut report = own.map(|(_, report)| report);
    // An election is waited for.
    let lost = match &mut report {
        Some(report) if report.serves || report.trouble.is_some() => !report.serves,
        Some(report) => !host::wait_for(survey.limit(), || {
            if let Ok(Some((_, newer))) = local_report(ctx) {
                *report = newer;
            }
            report.serves
        }),
        None => quorum_is_lost(&named, limit(ctx)),
    };
    let list = match &report {
        Some(report) => Some(report.list.clone().ok_or_else(|| standalone(ctx))?),
        None if !lost => Some(configuration(ctx)?.ok_or_else(|| standalone(ctx))?),
        None => of_file(Path::new(zoo_cfg::PACKAGED), &named).unwrap_or_else(|failure| {
            eprintln!("zkctl: only the servers of -s are shown: {failure}");
            None
        }),
    };
    let all = match &list {
        Some(list) => states(&survey, list, report.as_ref()),
        None => in_parallel(&named, |address| {
            let status = survey.ask(address).status;
            Seen { id: 0, address: Some(address.clone()), status, facts: None }
        }),
    };
    ctx.go_on()?;
    let columns = ["id", "role", "client", "mode", "zxid", "may_stop", "remark"];
    ctx.printer.rows(&columns, all.iter().map(|it| row(it, &all, list.as_ref())).collect())?;
    ctx.printer.flush()?;
    report.iter().flat_map(|report| &report.warnings).for_each(|text| remark(text));
    let serving = all.iter().filter(|seen| seen.status.mode().is_some()).count();
    let count = format!("{serving} of {} members serve", all.len());
    match serving == all.len() {
        true => Ok(()),
        false if lost && (report.is_none() || serving == 0) => {
            let is_silent = |seen: &Seen| matches!(seen.status, Status::Silent(_));
            if report.is_some() && all.iter().any(is_silent) {
                remark(
                    "members that are not reached from here may still serve: ask on one of them, or \
                     with -s and --ca if they accept only TLS",
                );
            }
            Err(Failure::new(exit::NO_QUORUM, format!("cluster: there is no quorum: {count}")))
        }
        false => Err(Failure::new(exit::NO, format!("cluster: {count}"))),
    }
}

fn row(member: &Seen, all: &[Seen], list: Option<&Ensemble>) -> Vec<Value> {
    let mut others = serving(all);
    others.remove(&member.id);
    let (id, role, spared) = match list {
        Some(list) => (json!(member.id), role(&list.servers[&member.id]), is_quorum(list, &others)),
        None => (Value::Null, Value::Null, false),
    };
    let (zxid, remark) = match &member.status {
        // A member that only the leader has reported has no zxid of its own.
        Status::Serves { zxid, said, .. } => {
            (json!((!said.is_empty()).then(|| hex(*zxid))), json!(certificate_remark(said)))
        }
        other => (Value::Null, json!(other.fault())),
    };
    vec![id, role, json!(member.address), json!(member.status.mode()), zxid, json!(spared), remark]
}

/// members
pub fn members(ctx: &mut Context<'_>) -> Result<()> {
    let own = local_report(ctx)?;
    let survey = survey(ctx, own.as_ref())?;
    let report = own.map(|(_, report)| report);
    let list = match &report {
        Some(report) => report.list.clone(),
        None => configuration(ctx)?,
    };
    let Some(list) = list else {
        if !ctx.printer.json() {
            eprintln!("zkctl: {} is standalone and has no member list", named(ctx));
        }
        return ctx.printer.rows(&["id"], Vec::new());
    };
    let rows = states(&survey, &list, report.as_ref()).into_iter().map(|seen| {
        let mode = match &seen.status {
            Status::Serves { mode, .. } => mode,
            Status::Not(why) => why.trim_start_matches("is "),
            Status::Silent(_) if seen.address.is_none() => "unknown: no address for clients",
            Status::Silent(_) => "not reached",
        };
        let server = &list.servers[&seen.id];
        let quorum = server.addresses.iter();
        let quorum = quorum.map(|a| format!("{}:{}:{}", a.host, a.quorum_port, a.election_port));
        vec![json!(seen.id), role(server), quorum.collect(), json!(seen.address), json!(mode)]
    });
    if ctx.printer.output == Output::Table {
        ctx.printer.line(&format!("configuration {:x}", list.version))?;
    }
    ctx.printer.rows(&["id", "role", "quorum", "client", "mode"], rows.collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_settings_of_another_ensemble_are_passed_over() {
        let folder = tempfile::tempdir().unwrap();
        let conf = folder.path().join("zoo.cfg");
        host::write(&conf, "dataDir=/d\nserver.1=a:1:2;2181\nserver.2=b:1:2;2181\n").unwrap();
        let of = |named: &str| of_file(&conf, &[named.to_owned()]).unwrap();
        assert_eq!(of("b:2181").map(|ensemble| ensemble.servers.len()), Some(2));
        assert_eq!(of("c:2181"), None);
        folder.close().unwrap();
        assert_eq!(of("b:2181"), None, "a host without a server");
    }

    #[test]
    fn addresses_of_this_host_are_one() {
        assert!(same("localhost:1", "127.0.0.1:1") && same("zk1:1", "zk1:1"));
        assert!(!same("localhost:1", "127.0.0.1:2") && !same("zk1:1", "zk2:1"));
    }
}
