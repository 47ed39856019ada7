//! cluster status: whether each member serves, and whether it may be stopped.
//!
//! The members are read from the local socket, or else by a session. Without a quorum there is no
//! session: then they are read from this host's settings, or only the servers of -s are shown.

use std::path::Path;

use serde_json::{Value, json};
use zk_wire::ensemble::Ensemble;
use zk_wire::status::ServerMode;

use crate::base::failure::{Failure, Result, exit};
use crate::base::{host, zoo_cfg};
use crate::commands::health::certificate_remark;
use crate::ensemble::admin::local_report;
use crate::ensemble::client_addresses::ClientAddresses;
use crate::ensemble::reachability::PeerReachability;
use crate::ensemble::servers::{configuration, limit};
use crate::ensemble::states::{role, standalone, states, survey};
use crate::ensemble::survey::{Seen, Status, in_parallel, serving};
use crate::output::printer::{hex, remark};
use crate::session::conn::addresses;
use crate::session::context::Context;
use crate::session::no_session::quorum_is_lost;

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
            Seen { id: 0, address: Some(address.clone()), status, info: None }
        }),
    };
    ctx.go_on()?;
    let reachability = PeerReachability::of(&all, report.as_ref());
    let columns = ["id", "role", "client", "mode", "zxid", "may_stop", "remark"];
    ctx.printer.rows(
        &columns,
        all.iter().map(|it| row(it, &all, list.as_ref(), &reachability)).collect(),
    )?;
    ctx.printer.flush()?;
    report.iter().flat_map(|report| &report.warnings).for_each(|text| remark(text));
    let serving = all.iter().filter(|seen| seen.status.mode().is_some()).count();
    let count = format!("{serving} of {} members serve", all.len());
    match serving == all.len() {
        true => all.iter().try_for_each(|Seen { id, .. }| match reachability.fault(*id) {
            Some(fault) => Err(Failure::new(exit::NO, format!("cluster: server {id} {fault}"))),
            None => Ok(()),
        }),
        false if lost && (report.is_none() || serving == 0) => {
            let is_silent = |seen: &Seen| matches!(seen.status, Status::Silent(_));
            if report.is_some() && all.iter().any(is_silent) {
                remark(
                    "members that are not reached from here may still serve: ask on one of them, or \
                     with -s and --ca if they accept only TLS",
                );
            }
            let running = all.iter().filter(|seen| !is_silent(seen)).count();
            let count = shortfall(running, all.len(), list.as_ref());
            Err(Failure::new(exit::NO_QUORUM, format!("cluster: there is no quorum: {count}")))
        }
        false => Err(Failure::new(exit::NO, format!("cluster: {count}"))),
    }
}

fn shortfall(running: usize, all: usize, list: Option<&Ensemble>) -> String {
    match list {
        None => format!("{running} of the {all} servers of -s run, and none serves"),
        Some(list) if list.hierarchical => format!("{running} of {all} members run"),
        Some(list) => {
            let needed = list.servers.values().filter(|it| !it.observer).count() / 2 + 1;
            let cause = match running < needed {
                true => "",
                false => {
                    "; one without data votes only when all have answered, so start the others, or \
                     see zkctl cluster recover"
                }
            };
            format!("{running} of {all} members run, and {needed} voters are needed{cause}")
        }
    }
}

fn row(
    member: &Seen,
    all: &[Seen],
    list: Option<&Ensemble>,
    reachability: &PeerReachability,
) -> Vec<Value> {
    let mut others = serving(all);
    others.remove(&member.id);
    if let Some(list) = list
        && member.status.is_leader()
    {
        let staying = Vec::from_iter(list.voters().filter(|id| others.contains(id)));
        others.retain(|id| reachability.fault_after_stop(*id, &staying).is_none());
    }
    let (id, role, spared) = match list {
        Some(list) => (json!(member.id), role(&list.servers[&member.id]), list.is_quorum(&others)),
        None => (Value::Null, Value::Null, false),
    };
    let (zxid, remark) = match &member.status {
        // A member that only the leader has reported has no zxid of its own.
        Status::Serves { zxid, reported, .. } => {
            let certificate = reported.as_deref().and_then(certificate_remark);
            let remark = reachability.fault(member.id).or(certificate);
            (json!(reported.is_some().then(|| hex(zxid.0))), json!(remark))
        }
        other => (Value::Null, json!(other.fault())),
    };
    let mode = member.status.mode().map(ServerMode::name);
    vec![id, role, json!(member.address), json!(mode), zxid, json!(spared), remark]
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
