//! cluster status: whether each member serves, and whether it may be stopped.
//!
//! The members are read from the ensemble. Without a quorum there is no session for that: then they
//! are read from this host's settings, or only the servers of -s are shown.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use serde_json::{Value, json};
use zk_wire::ensemble::Ensemble;

use crate::client_addresses::ClientAddresses;
use crate::cluster::{CONFIG, limit, parse_config};
use crate::conn::addresses;
use crate::context::Context;
use crate::failure::{Failure, Result, exit};
use crate::no_session::quorum_is_lost;
use crate::quorum::is_quorum;
use crate::safe::{Status, ask_all};
use crate::{host, zoo_cfg};

/// Time limit for one answer.
const ANSWER: Duration = Duration::from_secs(3);

/// The configuration that the ensemble of -s has.
pub fn configuration(ctx: &mut Context<'_>) -> Result<Ensemble> {
    let (data, _) = ctx.conn()?.get(CONFIG, false)?;
    parse_config(&data.unwrap_or_default())?.ok_or_else(|| {
        let what = format!(
            "cluster: {} is standalone; set up an ensemble with cluster init",
            ctx.target.servers
        );
        Failure::new(exit::NO, what)
    })
}

/// Each member's id, and where this call reaches it; `named` are the servers of -s.
fn members(ensemble: &Ensemble, named: &[String]) -> Vec<(i64, String)> {
    let places = ClientAddresses::new(named);
    ensemble.servers.iter().map(|(id, server)| (*id, places.of(server))).collect()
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
        let members = members(ensemble, named);
        members.iter().any(|(_, address)| named.iter().any(|named| same(named, address)))
    }))
}

/// cluster status
pub fn status(ctx: &mut Context<'_>) -> Result<()> {
    let named = addresses(&ctx.target.servers)?;
    let lost = quorum_is_lost(&named, limit(ctx));
    let ensemble = match lost {
        false => Some(configuration(ctx)?),
        true => of_file(Path::new(zoo_cfg::PACKAGED), &named).unwrap_or_else(|failure| {
            eprintln!("zkctl: only the servers of -s are shown: {failure}");
            None
        }),
    };
    let all = match &ensemble {
        Some(ensemble) => members(ensemble, &named),
        None => (0..).zip(named).collect(),
    };
    let said = ask_all(&all.iter().collect::<Vec<_>>(), ANSWER);
    ctx.go_on()?;
    let serving = said.iter().filter(|(_, said)| matches!(said, Status::Serves { .. }));
    let serving: BTreeSet<i64> = serving.map(|(id, _)| *id).collect();
    let rows = said.iter().zip(&all).map(|((id, said), (_, address))| {
        let mut others = serving.clone();
        others.remove(id);
        let (shown, role, spared) = match &ensemble {
            Some(ensemble) => {
                let observer = ensemble.servers[id].observer;
                let role = if observer { "observer" } else { "participant" };
                (json!(id), json!(role), is_quorum(ensemble, &others))
            }
            None => (Value::Null, Value::Null, false),
        };
        let (mode, zxid, remark) = match said {
            Status::Serves { mode, zxid, remark } => {
                (json!(mode), json!(crate::output::hex(*zxid)), json!(remark))
            }
            Status::Not(why) => (Value::Null, Value::Null, json!(why)),
        };
        vec![shown, role, json!(address), mode, zxid, json!(spared), remark]
    });
    let columns = ["id", "role", "client", "mode", "zxid", "may_stop", "remark"];
    ctx.printer.rows(&columns, rows.collect())?;
    let count = format!("{} of {} members serve", serving.len(), all.len());
    match serving.len() == all.len() {
        true => Ok(()),
        false if lost => {
            Err(Failure::new(exit::NO_QUORUM, format!("cluster: there is no quorum: {count}")))
        }
        false => Err(Failure::new(exit::NO, format!("cluster: {count}"))),
    }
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
